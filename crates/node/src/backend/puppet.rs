//! Puppet's agent on a machine: its lock and state files, and the `puppet` program.

mod log;
mod paths;
mod simulated;
mod summary;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde::Deserialize;
use serde_json::json;
use tokio::process::Command;

use antiphon_errors::with_sources;
use antiphon_text::{Text, read_text};

use super::{ProgramError, Programs, UTF8_LOCALE};

pub(crate) use log::RunLog;
pub(crate) use paths::Layout;
use paths::{FOREIGN_VARIABLES, Locator, Paths};
pub(crate) use simulated::SimulatedPuppet;
pub(crate) use summary::Summary;

const PUPPET: &str = "puppet";

/// The folders with the program in Puppet's own packages. They are not on the `PATH` of services.
const PROGRAM_FOLDERS: &str = "/opt/puppetlabs/bin:/usr/local/bin";

/// The state of Puppet's agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PuppetState {
    /// True while a catalog is applied.
    pub(crate) applying: bool,
    /// True if the daemon is running.
    pub(crate) daemon_present: bool,
    /// The administrator's reason for disabling Puppet. `None` if it is enabled.
    pub(crate) disabled: Option<String>,
    /// The time of the last run, in seconds since 1970. 0 if there was none.
    pub(crate) last_run: u64,
    /// The reason why the time of the last run is unknown. The next run solves this.
    pub(crate) summary_fault: Option<String>,
}

/// The reason why a request to Puppet failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PuppetError {
    #[error("Already disabled")]
    AlreadyDisabled,
    #[error("Already enabled")]
    AlreadyEnabled,
    #[error("Puppet is disabled: {reason}")]
    Disabled { reason: String },
    #[error("Puppet is currently applying a catalog")]
    Applying,
    #[error(
        "`server` is not allowed: this node does not enable plugin.puppet.allow_server_override"
    )]
    ServerOverride,
    #[error("cannot access {file}")]
    File { file: String, source: std::io::Error },
    #[error("{file}: {detail}")]
    Content { file: String, detail: String },
    #[error("Puppet has never run: {file} does not exist")]
    NeverRan { file: String },
    #[error(transparent)]
    Program(#[from] ProgramError),
}

/// Puppet's agent.
#[derive(Debug)]
pub(crate) enum Puppet {
    /// The agent of the machine.
    Machine(Machine),
    /// A simulated agent.
    Simulated(SimulatedPuppet),
}

/// The agent of a machine.
#[derive(Debug)]
pub(crate) struct Machine {
    locator: Locator,
    programs: Programs,
}

/// An agent whose files have been located.
#[derive(Debug)]
pub(crate) enum Located<'a> {
    Machine(Paths),
    Simulated(&'a SimulatedPuppet),
}

impl Puppet {
    /// Creates the agent of the machine. Folders for its state and for programs can be configured.
    pub(crate) fn of_machine(state: Option<PathBuf>, path: Option<&str>) -> Self {
        let programs = Programs::of(path);
        let programs = if path.is_none() { programs.and(PROGRAM_FOLDERS) } else { programs };
        Self::Machine(Machine { locator: Locator::new(state), programs })
    }

    /// Returns true for a simulation.
    pub(crate) fn is_simulated(&self) -> bool {
        matches!(self, Self::Simulated(_))
    }

    /// Asks Puppet where its files are. The first time, this takes as long as Puppet needs to start.
    pub(crate) async fn ask_for_files(&self) {
        if let Self::Machine(machine) = self {
            machine.locator.ask(&machine.programs).await;
        }
    }

    /// Locates the agent's files. Call [`Self::ask_for_files`] first. Blocks.
    pub(crate) fn locate(&self) -> Located<'_> {
        match self {
            Self::Machine(machine) => Located::Machine(machine.locator.paths()),
            Self::Simulated(puppet) => Located::Simulated(puppet),
        }
    }

    /// Starts a run without waiting for its end. `arguments` are options of `puppet agent`, and
    /// `now` is in seconds since 1970.
    pub(crate) fn run_once(&self, arguments: &[String], now: u64) -> Result<(), PuppetError> {
        match self {
            Self::Machine(machine) => run_once(&machine.programs, arguments),
            Self::Simulated(puppet) => {
                puppet.run(arguments, now);
                Ok(())
            }
        }
    }
}

/// All methods read and write local files. `now` is in seconds since 1970.
impl Located<'_> {
    /// Returns the state of the agent.
    pub(crate) fn state(&self, now: u64) -> Result<PuppetState, PuppetError> {
        match self {
            Self::Machine(paths) => machine_state(paths),
            Self::Simulated(puppet) => Ok(puppet.state(now)),
        }
    }

    /// Disables the agent for this reason.
    pub(crate) fn disable(&self, reason: &str) -> Result<(), PuppetError> {
        match self {
            Self::Machine(paths) => disable(&paths.disabled_lock, reason),
            Self::Simulated(puppet) => puppet.disable(reason),
        }
    }

    /// Enables the agent again.
    pub(crate) fn enable(&self) -> Result<(), PuppetError> {
        match self {
            Self::Machine(paths) => enable(&paths.disabled_lock),
            Self::Simulated(puppet) => puppet.enable(),
        }
    }

    /// Returns the summary of the last run.
    pub(crate) fn summary(&self, now: u64) -> Result<Summary, PuppetError> {
        match self {
            Self::Machine(paths) => Summary::read(paths.summary()),
            Self::Simulated(puppet) => Ok(puppet.summary(now)),
        }
    }

    /// Returns the lines of the last run's log that may leave the node.
    pub(crate) fn log(&self, now: u64) -> Result<RunLog, PuppetError> {
        match self {
            Self::Machine(paths) => RunLog::read(&paths.report),
            Self::Simulated(puppet) => Ok(puppet.log(now)),
        }
    }

    /// Returns the number of resources that Puppet manages, by type.
    pub(crate) fn resource_types(&self) -> BTreeMap<String, u64> {
        match self {
            Self::Machine(paths) => resource_types(&paths.resources),
            Self::Simulated(_) => BTreeMap::new(),
        }
    }
}

/// Counts the lines of a file that lists resources, such as `concat::fragment[motd]`, by type.
fn resource_types(file: &Path) -> BTreeMap<String, u64> {
    let capitalised = |word: &str| {
        let mut letters = word.chars();
        let first = letters.next().map(|first| first.to_ascii_uppercase());
        first.into_iter().chain(letters).collect::<String>()
    };
    let mut types = BTreeMap::new();
    for line in read_text(file).map(|text| text.content).unwrap_or_default().lines() {
        let Some((kind, _)) = line.split_once('[') else { continue };
        let kind = kind.split("::").map(capitalised).collect::<Vec<_>>().join("::");
        *types.entry(kind).or_default() += 1;
    }
    types
}

/// Returns the state of the agent. An unreadable summary is not an error here: the rest of the
/// state is still useful, and the next run writes a new summary.
fn machine_state(paths: &Paths) -> Result<PuppetState, PuppetError> {
    // Puppet writes its summary before it removes its lock. If the lock were read last, a run that
    // ends in between would seem to have died without a summary.
    let applying = paths.is_applying();
    let (last_run, summary_fault) = match Summary::read(paths.summary()) {
        Ok(summary) => (summary.last_run(), None),
        Err(PuppetError::NeverRan { .. }) => (0, None),
        Err(error) => (0, Some(with_sources(&error))),
    };
    Ok(PuppetState {
        applying,
        daemon_present: paths.has_daemon(),
        disabled: disabled_reason(&paths.disabled_lock)?,
        last_run,
        summary_fault,
    })
}

fn disabled_reason(lock: &Path) -> Result<Option<String>, PuppetError> {
    #[derive(Deserialize)]
    struct Lock {
        #[serde(default)]
        disabled_message: String,
    }
    match std::fs::read(lock) {
        // Old versions of Puppet leave the file empty.
        Ok(text) => Ok(Some(
            serde_json::from_str::<Lock>(&Text::decode(&text).content)
                .map(|lock| lock.disabled_message)
                .unwrap_or_default(),
        )),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(source) => Err(file_error(lock, source)),
    }
}

fn disable(lock: &Path, reason: &str) -> Result<(), PuppetError> {
    use std::io::Write as _;
    let file = std::fs::OpenOptions::new().write(true).create_new(true).open(lock);
    match file {
        Ok(mut file) => {
            let text = json!({ "disabled_message": reason }).to_string();
            file.write_all(text.as_bytes()).map_err(|source| file_error(lock, source))
        }
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(PuppetError::AlreadyDisabled),
        Err(source) => Err(file_error(lock, source)),
    }
}

fn enable(lock: &Path) -> Result<(), PuppetError> {
    match std::fs::remove_file(lock) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::NotFound => Err(PuppetError::AlreadyEnabled),
        Err(source) => Err(file_error(lock, source)),
    }
}

fn file_error(file: &Path, source: std::io::Error) -> PuppetError {
    PuppetError::File { file: file.display().to_string(), source }
}

/// Returns a command that runs Puppet, with its messages in English.
fn puppet_command(programs: &Programs) -> Result<Command, ProgramError> {
    let mut command = programs.command(PUPPET)?;
    // In the locale C, Ruby takes all text for ASCII, and an exec fails if it prints anything else.
    command.env("LC_ALL", UTF8_LOCALE).env_remove("LANGUAGE");
    for name in FOREIGN_VARIABLES {
        command.env_remove(name);
    }
    Ok(command)
}

/// Starts a run that continues even if the request or the node ends.
fn run_once(programs: &Programs, arguments: &[String]) -> Result<(), PuppetError> {
    let mut command = puppet_command(programs)?;
    // `--verbose` overrides a `log_level` that would leave the log empty, and reveals a cached catalog.
    command.args(["agent", "--onetime", "--no-daemonize", "--color=false", "--verbose"]);
    command.args(arguments);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = command
        .spawn()
        .map_err(|source| ProgramError::Run { program: PUPPET.to_owned(), source })?;
    tokio::spawn(async move {
        if let Ok(status) = child.wait().await {
            tracing::info!(%status, "a Puppet run ended");
        }
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_files_are_those_of_puppet() {
        let folder = tempfile::tempdir().unwrap();
        let puppet = Located::Machine(Paths::around(folder.path()));
        assert_eq!(puppet.state(0).unwrap(), PuppetState::default());
        puppet.disable("change freeze").unwrap();
        let lock = std::fs::read_to_string(folder.path().join("agent_disabled.lock")).unwrap();
        assert_eq!(lock, r#"{"disabled_message":"change freeze"}"#);
        assert_eq!(puppet.state(0).unwrap().disabled.as_deref(), Some("change freeze"));
        assert!(matches!(puppet.disable("again"), Err(PuppetError::AlreadyDisabled)));
        puppet.enable().unwrap();
        assert!(matches!(puppet.enable(), Err(PuppetError::AlreadyEnabled)));
    }

    #[test]
    fn the_run_lock_counts_while_it_names_a_process_of_puppet() {
        let folder = tempfile::tempdir().unwrap();
        let lock = folder.path().join("agent_catalog_run.lock");
        let puppet = Located::Machine(Paths::around(folder.path()));
        let run = |name: &str| {
            let mut command = std::process::Command::new("/bin/sh");
            command.args(["-c", "echo; read line", name]);
            let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
            // `spawn` may return before the kernel shows the arguments of the new program.
            std::io::Read::read_exact(process.stdout.as_mut().unwrap(), &mut [0]).unwrap();
            process
        };
        for (name, applying) in [("puppet agent: applying configuration", true), ("cron", false)] {
            let mut process = run(name);
            std::fs::write(&lock, process.id().to_string()).unwrap();
            assert_eq!(puppet.state(0).unwrap().applying, applying, "{name}");
            drop(process.stdin.take());
            process.wait().unwrap();
            assert!(!puppet.state(0).unwrap().applying, "it has ended");
        }
    }

    #[test]
    fn resources_are_counted_by_type() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("resources.txt");
        std::fs::write(&file, "file[/etc/motd]\nfile[/etc/hosts]\nconcat::fragment[a]\n").unwrap();
        let types = Located::Machine(Paths::around(folder.path())).resource_types();
        let expected = [("Concat::Fragment", 1), ("File", 2)];
        assert_eq!(types, expected.map(|(kind, count)| (kind.to_owned(), count)).into());
    }

    #[test]
    fn a_broken_summary_is_named_and_hides_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        let summary = folder.path().join("last_run_summary.yaml");
        for broken in ["", "---\ntime:\n  last_run: [", "\0\0\0\0"] {
            std::fs::write(&summary, broken).unwrap();
            let state = Located::Machine(Paths::around(folder.path())).state(0).unwrap();
            assert_eq!((state.last_run, state.disabled), (0, None));
            assert!(state.summary_fault.unwrap().contains("last_run_summary.yaml"), "{broken:?}");
        }
    }
}
