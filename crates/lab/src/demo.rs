//! The demonstration: a fabric of three regions, in normal operation and with faults, in less than
//! a minute.
//!
//! The commands of clients and operators run as separate processes, and are printed as a user would
//! type them.

mod story;

use std::{
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    sync::Arc,
    time::Duration,
};

use serde_json::Value;

use crate::{Lab, Options, ReadyCheck, Relayed, UpError, progress::Terminal, wait};

/// Number of nodes in each region.
const NODES: usize = 10;
/// Longest time in which the fabric must find another route after a fault.
const PATIENCE: Duration = Duration::from_secs(15);
/// The file in the lab's folder with the whole output of the last command that failed.
const FAILED_OUTPUT: &str = "failed-command.log";
/// The most lines of a command's messages in an error.
const REASON_LINES: usize = 3;

/// The error when the demonstration fails.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DemoError {
    /// The lab did not start.
    #[error("cannot start or change the fabric")]
    Up(#[from] UpError),
    /// The folder for the lab cannot be created.
    #[error("cannot create a folder for the fabric")]
    Folder(#[source] std::io::Error),
    /// A command cannot be started.
    #[error("cannot run `antiphon {command}`")]
    Run {
        /// The arguments of the command.
        command: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// A command failed.
    #[error("`antiphon {command}` failed ({status}): {reason}")]
    Unexpected {
        /// The arguments of the command.
        command: String,
        /// The exit status of the command.
        status: ExitStatus,
        /// The last lines of its messages.
        reason: String,
    },
    /// A step failed. The files of the lab were kept.
    #[error("the step \"{step}\" failed (the logs are in {})", folder.display())]
    Step {
        /// The title of the step.
        step: &'static str,
        /// The folder with the logs, and with the output of a command that failed.
        folder: PathBuf,
        /// The reason.
        source: Box<DemoError>,
    },
    /// The fabric did not behave as the demonstration expects.
    #[error("{0}")]
    Failed(String),
}

/// Runs the demonstration with this `antiphon` binary, then stops all processes. Deletes the files
/// unless a step failed.
pub async fn run(program: &Path, ready: ReadyCheck) -> Result<(), DemoError> {
    let folder = std::env::temp_dir().join(format!("antiphon-demo-{}", std::process::id()));
    std::fs::create_dir_all(&folder).map_err(DemoError::Folder)?;
    let shown = tokio::select! {
        shown = show(&folder, program, ready) => shown,
        () = wait::interrupted() => Err(DemoError::Failed("interrupted".to_owned())),
    };
    if !matches!(shown, Err(DemoError::Step { .. })) {
        // The files are no longer needed, so an error is ignored.
        std::fs::remove_dir_all(&folder).ok();
    }
    shown
}

async fn show(folder: &Path, program: &Path, ready: ReadyCheck) -> Result<(), DemoError> {
    let dir = folder.join("lab");
    let mut options = Options::new(&dir, program);
    options.nodes = NODES;
    options.relayed = Relayed::Links;
    options.ready = Some(ready);
    let failed =
        |step, source| DemoError::Step { step, folder: dir.clone(), source: Box::new(source) };
    let lab = match Lab::up(&options, Arc::new(Terminal::default())).await {
        Ok(lab) => lab,
        // No process has written a log if the lab has no folder yet.
        Err(error) if !dir.exists() => return Err(error.into()),
        Err(error) => return Err(failed("Start", error.into())),
    };
    let Options { regions, ready, .. } = options;
    let mut stage = Stage { lab, program: program.to_owned(), step: "", regions, ready };
    story::tell(&mut stage).await.map_err(|error| failed(stage.step, error))
}

/// The lab, and the binary that runs the commands of clients and operators.
struct Stage {
    lab: Lab,
    program: PathBuf,
    /// The title of the current step.
    step: &'static str,
    /// The number of regions whose nodes must answer.
    regions: usize,
    /// The check that all gateways see each other.
    ready: Option<ReadyCheck>,
}

impl Stage {
    /// Runs a command and returns its output.
    async fn antiphon(&self, arguments: &[&str]) -> Result<String, DemoError> {
        let command = arguments.join(" ");
        let mut process = tokio::process::Command::new(&self.program);
        process.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
        let output = process
            .output()
            .await
            .map_err(|source| DemoError::Run { command: command.clone(), source })?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() {
            return Ok(text);
        }
        let messages = String::from_utf8_lossy(&output.stderr);
        // The reason is enough if the whole output cannot be kept.
        std::fs::write(self.lab.dir().join(FAILED_OUTPUT), format!("{text}{messages}")).ok();
        let reason = reason(&text, &messages);
        Err(DemoError::Unexpected { command, status: output.status, reason })
    }

    /// Runs a command and parses its output as JSON.
    async fn json(&self, arguments: &[&str]) -> Result<Value, DemoError> {
        let text = self.antiphon(arguments).await?;
        serde_json::from_str(&text).map_err(|error| {
            DemoError::Failed(format!(
                "`antiphon {}` printed invalid JSON: {error}",
                arguments.join(" ")
            ))
        })
    }

    fn dir(&self) -> String {
        self.lab.dir().display().to_string()
    }
}

/// Returns in one line why a command failed: the number of replies, if it printed any as JSON, and
/// its last messages.
fn reason(output: &str, messages: &str) -> String {
    let document = serde_json::from_str::<Value>(output).ok();
    let replies = document.as_ref().and_then(|document| document.get("replies")?.as_array());
    let replies = replies.map(|replies| format!("{} nodes answered", replies.len()));
    // A table ends with its verdict.
    let text = if messages.trim().is_empty() && document.is_none() { output } else { messages };
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let last = lines.iter().skip(lines.len().saturating_sub(REASON_LINES)).copied();
    let whole = format!("its output is in {FAILED_OUTPUT}");
    let parts: Vec<&str> = replies.as_deref().into_iter().chain(last).chain([&*whole]).collect();
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_command_is_explained_without_its_json() {
        let replies = vec![serde_json::json!({"sender": "n1.eu.example.net"}); 20];
        let output = format!("{:#}", serde_json::json!({ "replies": replies }));
        assert_eq!(
            reason(&output, "no node of region us answered\n"),
            "20 nodes answered; no node of region us answered; its output is in failed-command.log"
        );
        assert_eq!(reason("a\nb\n\nc\nd\n", ""), "b; c; d; its output is in failed-command.log");
    }
}
