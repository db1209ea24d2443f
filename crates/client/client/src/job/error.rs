//! The reasons why a job cannot be stored or continued.

use std::io;
use std::path::{Path, PathBuf};

use super::holder::Locks;

/// The reason why a stored job cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum JobError {
    /// The system has refused an operation.
    #[error("cannot {operation} {}", path.display())]
    File {
        /// The operation, as a verb.
        operation: &'static str,
        /// The file or its folder.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The content is invalid.
    #[error("{}: the stored file is damaged", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The position and the cause.
        source: serde_json::Error,
    },
    /// The file of `--except` belongs to another action.
    #[error("--except {}: the file belongs to {stored:?}, but this command is {wanted:?}", path.display())]
    OtherAction {
        /// The file.
        path: PathBuf,
        /// The action in the file.
        stored: String,
        /// The action of the command.
        wanted: String,
    },
    /// The command does not do the same as the job that it should continue.
    #[error("{option}: this command does not continue the stored job: {difference}")]
    Differs {
        /// The option that names the job, with its value.
        option: String,
        /// The difference, for people.
        difference: String,
    },
    /// Another command is using the file.
    #[error("{}: another command is using it{}", path.display(), advice_on_holder(path))]
    InUse {
        /// The file.
        path: PathBuf,
    },
    /// The job is too old to be continued.
    #[error(
        "job {name} expired at {at}, so nothing was sent; under a new name, all nodes would run the action again"
    )]
    Expired {
        /// The name of the job.
        name: String,
        /// The time, in RFC 3339 format.
        at: String,
    },
    /// No job has this name.
    #[error("there is no job {name}; to list the jobs: antiphon jobs")]
    Unknown {
        /// The requested name.
        name: String,
    },
    /// A text cannot be the name of a job.
    #[error(
        "{name:?} is not a valid job name: use at most {length_max} letters, digits, hyphens, underscores and dots, and start with a letter or digit"
    )]
    Name {
        /// The text.
        name: String,
        /// The length of the longest name.
        length_max: usize,
    },
    /// The job exceeds a limit.
    #[error("a job may have at most {max} {unit}")]
    TooLarge {
        /// The limit.
        max: u64,
        /// The things that it counts.
        unit: &'static str,
    },
    /// There is no room for a further named job.
    #[error(
        "there are already {max} named jobs that have not expired; remove some with antiphon jobs forget NAME..., but first check that nothing runs their commands any more, because that would start them again"
    )]
    TooMany {
        /// The limit.
        max: usize,
    },
    /// The system returned no random bytes for a name or a salt.
    #[error("the system returned no random bytes for a job")]
    NoRandomness,
    /// Neither `XDG_STATE_HOME` nor `HOME` is set.
    #[error("neither HOME nor XDG_STATE_HOME is set")]
    NoFolder,
    /// The job has nothing left to do, and is too old to be continued.
    #[error(
        "job {name} expired at {at}; it is finished, so nothing was sent, and you can remove its cron entry; to run the action again, use a new name"
    )]
    FinishedAndExpired {
        /// The name of the job.
        name: String,
        /// The time of its expiry, in RFC 3339 format.
        at: String,
    },
    /// The job of `--from-job` may still make nodes run its action.
    #[error("--from-job {name}: nothing was sent, because that job {reason}")]
    StillActing {
        /// The name of that job.
        name: String,
        /// The reason, for people.
        reason: String,
    },
    /// The job of `--from-job` has no node to select.
    #[error("--from-job {name}: that job has not succeeded on any node, so nothing was sent")]
    NoSuccess {
        /// The name of that job.
        name: String,
    },
}

impl JobError {
    /// Returns true if the file does not exist.
    pub(super) fn is_absent(&self) -> bool {
        matches!(self, Self::File { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }
}

/// Returns the end of the message about a locked file. The command line of the process is not shown,
/// because it may contain secrets.
fn advice_on_holder(path: &Path) -> String {
    match Locks::read().holder(path) {
        Some(process) => format!(
            " (process {process}); try again when it has ended; if it is antiphon tasks run, waiting for a task that hangs, stop it and use --timeout"
        ),
        None => "; try again when it has ended".to_owned(),
    }
}

/// Returns the function that adds the operation and its file to an error.
pub(super) fn failed(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> JobError {
    move |source| JobError::File { operation, path: path.to_owned(), source }
}
