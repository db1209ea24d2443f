//! A simulation of Puppet's agent.
//!
//! A run takes two seconds. The first one that succeeds changes a resource, and later ones change
//! nothing. While the file [`ERROR_FILE`] exists, the catalog does not compile. As with a real
//! Puppet, the run then applies the cached catalog, so only its log shows the failure.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use antiphon_text::{FileKind, read_text_of};
use serde_json::{Map, Value, json};

use super::{PuppetError, PuppetState, RunLog, Summary};

/// The file in the folder for Puppet's state whose first line is the compile error.
const ERROR_FILE: &str = "puppet-error";
/// The duration of a run. Clients recognise a new run by an end that is later than its start.
const RUN_SECONDS: u64 = 2;

/// A simulated agent. It has no timer: each call states the time, in seconds since 1970.
#[derive(Debug)]
pub(crate) struct SimulatedPuppet {
    error_file: Option<PathBuf>,
    agent: Mutex<Agent>,
}

#[derive(Debug, Default)]
struct Agent {
    disabled: Option<String>,
    /// True once a run has made the catalog's only change.
    is_in_sync: bool,
    running: Option<Run>,
    last: Option<Run>,
}

#[derive(Debug)]
struct Run {
    ends_at: u64,
    environment: String,
    outcome: Outcome,
}

#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Changed,
    /// A change is due, but the run had the option `--noop`.
    Pending,
    Unchanged,
    CompileError(String),
}

impl SimulatedPuppet {
    /// Creates an agent that has never run. Without a folder for its state, no run fails.
    pub(crate) fn new(state: Option<&Path>) -> Self {
        Self { error_file: state.map(|folder| folder.join(ERROR_FILE)), agent: Mutex::default() }
    }

    pub(super) fn state(&self, now: u64) -> PuppetState {
        let agent = self.at(now);
        PuppetState {
            applying: agent.running.is_some(),
            daemon_present: true,
            disabled: agent.disabled.clone(),
            last_run: agent.last.as_ref().map_or(0, |run| run.ends_at),
            summary_fault: None,
        }
    }

    pub(super) fn disable(&self, reason: &str) -> Result<(), PuppetError> {
        let mut agent = self.lock();
        if agent.disabled.is_some() {
            return Err(PuppetError::AlreadyDisabled);
        }
        agent.disabled = Some(reason.to_owned());
        Ok(())
    }

    pub(super) fn enable(&self) -> Result<(), PuppetError> {
        self.lock().disabled.take().map(drop).ok_or(PuppetError::AlreadyEnabled)
    }

    /// Starts a run at once. Of the options of `puppet agent`, only `--noop` and `--environment`
    /// have an effect.
    pub(super) fn run(&self, arguments: &[String], now: u64) {
        let error = self.compile_error();
        let mut agent = self.at(now);
        let outcome = match error {
            Some(error) => Outcome::CompileError(error),
            None if agent.is_in_sync => Outcome::Unchanged,
            None if arguments.iter().any(|option| option == "--noop") => Outcome::Pending,
            None => Outcome::Changed,
        };
        agent.is_in_sync |= outcome == Outcome::Changed;
        let environment = arguments.iter().find_map(|option| option.strip_prefix("--environment="));
        let environment = environment.unwrap_or("production").to_owned();
        agent.running = Some(Run { ends_at: now + RUN_SECONDS, environment, outcome });
    }

    pub(super) fn summary(&self, now: u64) -> Summary {
        self.at(now).last.as_ref().map(Run::summary).unwrap_or_default()
    }

    pub(super) fn log(&self, now: u64) -> RunLog {
        self.at(now).last.as_ref().and_then(Run::log).unwrap_or_default()
    }

    fn compile_error(&self) -> Option<String> {
        let file = self.error_file.as_ref().filter(|file| file.is_file())?;
        let text = read_text_of(file, FileKind::Settings).unwrap_or_default().content;
        let line = text.lines().map(str::trim).find(|line| !line.is_empty());
        Some(line.unwrap_or("Syntax error at end of input").to_owned())
    }

    /// Returns the agent as it is at this time.
    fn at(&self, now: u64) -> MutexGuard<'_, Agent> {
        let mut agent = self.lock();
        if let Some(ended) = agent.running.take_if(|run| run.ends_at <= now) {
            agent.last = Some(ended);
        }
        agent
    }

    fn lock(&self) -> MutexGuard<'_, Agent> {
        self.agent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Run {
    fn summary(&self) -> Summary {
        let changed = u64::from(self.outcome == Outcome::Changed);
        let pending = u64::from(self.outcome == Outcome::Pending);
        let due = changed + pending;
        let resources = json!({
            "total": 42, "changed": changed, "out_of_sync": due, "failed": 0, "failed_to_restart": 0,
        });
        let time = json!({
            "total": 1.5, "config_retrieval": 0.5, "catalog_application": 1.0, "last_run": self.ends_at,
        });
        let application = json!({ "run_mode": "agent", "converged_environment": self.environment });
        let events = json!({ "failure": 0, "noop": pending, "success": changed, "total": due });
        let parts = [
            ("version", json!({ "config": "simulated" })),
            ("application", application),
            ("resources", resources),
            ("time", time),
            ("changes", json!({ "total": changed })),
            ("events", events),
        ];
        Summary::of(Map::from_iter(parts.map(|(name, part)| (name.to_owned(), part))))
    }

    fn log(&self) -> Option<RunLog> {
        let time = UNIX_EPOCH + Duration::from_secs(self.ends_at);
        let time = humantime::format_rfc3339_seconds(time).to_string();
        let line = |level: &str, message: &str| -> Value {
            json!({ "level": level, "source": "Puppet", "message": message, "time": time })
        };
        let mut lines = Vec::new();
        if let Outcome::CompileError(error) = &self.outcome {
            let cause = format!("Error 500 on SERVER: Server Error: {error}");
            lines.push(line(
                "err",
                &format!("Could not retrieve catalog from remote server: {cause}"),
            ));
        }
        lines.push(line("notice", "Applied catalog in 1.00 seconds"));
        RunLog::of(&lines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simulated_run_takes_time() {
        let puppet = SimulatedPuppet::new(None);

        puppet.run(&[], 100);

        let seen = |now| {
            let state = puppet.state(now);
            (state.applying, state.last_run, puppet.summary(now).last_run())
        };
        assert_eq!([101, 102, 200].map(seen), [(true, 0, 0), (false, 102, 102), (false, 102, 102)]);
    }

    #[test]
    fn simulated_runs_fail_until_the_error_is_removed_and_then_change_once() {
        let folder = tempfile::tempdir().unwrap();
        let puppet = SimulatedPuppet::new(Some(folder.path()));
        let run = |arguments: &[String], now| {
            puppet.run(arguments, now);
            let (summary, log) = (puppet.summary(now + 5), puppet.log(now + 5).to_reply());
            let error = log[0]["msg"].as_str().unwrap().ends_with("Unknown variable: 'prot'");
            (error, summary.resources("out_of_sync"), summary.resources("changed"))
        };

        std::fs::write(folder.path().join(ERROR_FILE), "Unknown variable: 'prot'\n").unwrap();
        assert_eq!(run(&[], 10), (true, 0, 0));
        std::fs::remove_file(folder.path().join(ERROR_FILE)).unwrap();
        assert_eq!(run(&["--noop".to_owned()], 20), (false, 1, 0));
        assert_eq!(run(&[], 30), (false, 1, 1));
        assert_eq!(run(&[], 40), (false, 0, 0));
    }
}
