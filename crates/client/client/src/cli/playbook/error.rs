//! Errors of the `antiphon playbook` commands.

use std::io;
use std::path::{Path, PathBuf};

use antiphon_playbook::Mask;

use super::{Verdict, one_line};
use crate::cli::CommandError;
use crate::run::playbook::{DriveError, OriginError, Problem, StoreError};

/// The reason why a playbook command failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum PlaybookError {
    /// The playbook cannot be read.
    #[error("cannot read {}", path.display())]
    Read { path: PathBuf, source: io::Error },
    /// The playbook contains mistakes.
    #[error("{} has mistakes", path.display())]
    Wrong { path: PathBuf, problems: Vec<Problem> },
    /// The inputs are invalid.
    #[error("the inputs are invalid")]
    Inputs(Vec<String>),
    /// An input cannot be read from the source that the playbook names.
    #[error(transparent)]
    Origin(#[from] OriginError),
    /// The nodes of a node set cannot be found, or do not meet its requirements.
    #[error("node set {set}: {detail}")]
    Nodes { set: String, detail: String },
    /// A region that may have nodes of a node set was not reached.
    #[error("node set {set} may lack nodes of other regions{}", advice_to_allow(allow.as_deref()))]
    Unreached {
        set: String,
        /// The regions to allow. `None` if that would not help, because a job has no other node left.
        allow: Option<String>,
    },
    /// Nodes whose failure has stopped the job were retried, and are offline.
    #[error(
        "no step runs while these retried nodes are offline: {nodes}; rerun this command once they are back, or dismiss them if they are gone for good"
    )]
    RetriesOffline { nodes: String },
    /// The job owes the check of a wave, but has no node for it.
    #[error("no step runs, because the job owes the check of {place}, and {reason}")]
    Unchecked { place: String, reason: String },
    /// The nodes cannot be divided into waves.
    #[error("step {step:?}, rollout: {detail}")]
    Waves { step: String, detail: String },
    /// Stored runs cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The run was interrupted before it had a result.
    #[error("{source}")]
    Drive { run: String, source: DriveError },
    /// A step needs confirmation, but no user can be asked.
    #[error("step {step:?} needs confirmation, but there is no terminal: add --yes")]
    NobodyToAsk { step: String },
    /// The command does not apply to the state of the run.
    #[error("run {run} {state}")]
    Nothing { run: String, state: &'static str },
    /// Another error, whose secret inputs are masked, or to which advice was added.
    #[error("{}", lines.join("; "))]
    Reworded { lines: Vec<String>, verdict: Verdict },
    /// An error that every command may return.
    #[error(transparent)]
    Command(#[from] CommandError),
}

/// Describes a problem with its file, line and key.
pub(super) fn located(path: &Path, Problem { line, key, message }: &Problem) -> String {
    match key.as_str() {
        "" => format!("{}:{line}: {message}", path.display()),
        key => format!("{}:{line}: {key}: {message}", path.display()),
    }
}

fn advice_to_allow(regions: Option<&str>) -> String {
    regions.map_or_else(String::new, |regions| {
        format!("; to run the playbook on the other nodes, add --allow-missing-regions {regions}")
    })
}

impl From<io::Error> for PlaybookError {
    fn from(error: io::Error) -> Self {
        Self::Command(error.into())
    }
}

impl PlaybookError {
    /// Returns the error without secret inputs.
    pub(super) fn masked(self, mask: &Mask) -> Self {
        let lines = self.lines();
        let masked: Vec<_> = lines.iter().map(|line| mask.text(line)).collect();
        if masked == lines {
            self
        } else {
            Self::Reworded { lines: masked, verdict: self.verdict() }
        }
    }

    /// Returns the error of a run that has begun, because exit code 64 promises that nothing was sent.
    pub(super) fn after_sending(self) -> Self {
        if self.verdict() != Verdict::Usage {
            return self;
        }
        Self::Reworded { lines: self.lines(), verdict: Verdict::Partial }
    }

    /// Returns the error with further lines.
    pub(super) fn with_advice(self, advice: Vec<String>) -> Self {
        Self::Reworded { lines: [self.lines(), advice].concat(), verdict: self.verdict() }
    }

    /// Returns the lines to print.
    pub(super) fn lines(&self) -> Vec<String> {
        match self {
            Self::Wrong { path, problems } => {
                problems.iter().map(|problem| located(path, problem)).collect()
            }
            Self::Inputs(wrong) => wrong.iter().map(|wrong| format!("error: {wrong}")).collect(),
            Self::Drive { run, source } => {
                let next = match source {
                    DriveError::Doubt { .. } => {
                        format!(
                            "to repeat or skip that step on these nodes, add --after-crash again or --after-crash skip to: antiphon playbook resume {run}"
                        )
                    }
                    DriveError::StillRunning { .. } => {
                        format!(
                            "to wait for it again, and then continue: antiphon playbook resume {run}"
                        )
                    }
                    DriveError::Store(_)
                    | DriveError::Journal(_)
                    | DriveError::Exchange(_)
                    | DriveError::Task(_)
                    | DriveError::Paused
                    | DriveError::NobodyToAsk { .. } => {
                        format!("to continue: antiphon playbook resume {run}")
                    }
                };
                vec![format!("error: {}", one_line(source)), next]
            }
            Self::Reworded { lines, .. } => lines.clone(),
            Self::Read { .. }
            | Self::Origin(_)
            | Self::Nodes { .. }
            | Self::Unreached { .. }
            | Self::Unchecked { .. }
            | Self::RetriesOffline { .. }
            | Self::Waves { .. }
            | Self::Store(_)
            | Self::NobodyToAsk { .. }
            | Self::Nothing { .. }
            | Self::Command(_) => vec![format!("error: {}", one_line(self))],
        }
    }

    /// Returns the verdict, which determines the exit code.
    pub(super) fn verdict(&self) -> Verdict {
        match self {
            Self::Command(error) => error.verdict(),
            Self::Reworded { verdict, .. } => *verdict,
            Self::Drive { .. }
            | Self::Unreached { .. }
            | Self::Unchecked { .. }
            | Self::RetriesOffline { .. } => Verdict::Partial,
            Self::Store(
                StoreError::Running { .. }
                | StoreError::Locked { .. }
                | StoreError::LockKept { .. },
            ) => Verdict::Partial,
            Self::Read { .. }
            | Self::Wrong { .. }
            | Self::Inputs(_)
            | Self::Origin(_)
            | Self::Nodes { .. }
            | Self::Waves { .. }
            | Self::Store(_)
            | Self::NobodyToAsk { .. }
            | Self::Nothing { .. } => Verdict::Usage,
        }
    }

    pub(super) fn is_quiet(&self) -> bool {
        matches!(self, Self::Command(error) if error.is_quiet())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copied_command_does_not_decide_about_a_crash() {
        let source = DriveError::Doubt { step: "stop".to_owned(), nodes: "n1".to_owned() };
        let error = PlaybookError::Drive { run: "deploy-1a2b3c".to_owned(), source };
        let next = error.lines().pop().unwrap();
        assert!(next.ends_with(": antiphon playbook resume deploy-1a2b3c"), "{next}");
    }
}
