//! The error when a lab does not start.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use antiphon_output::CommandLine;

use crate::manifest::ManifestError;
use crate::nats::NatsError;
use crate::pki::PkiError;
use crate::ports::NoPort;
use crate::process::ProcessError;

/// Returns the command that stops the lab in `dir`.
pub(crate) fn down_command(dir: &Path) -> CommandLine {
    CommandLine::new("antiphon lab down").option("--dir", dir.display())
}

/// The error when a lab does not start, or cannot be changed. All processes that were started for
/// this have ended.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UpError {
    /// A number is out of range.
    #[error("{what}: expected {least} to {most}, found {value}")]
    Number {
        /// The name of the setting.
        what: &'static str,
        /// The requested number.
        value: usize,
        /// The minimum.
        least: usize,
        /// The maximum.
        most: usize,
    },
    /// A lab already runs in the folder.
    #[error(
        "a lab already runs in {} ({processes} processes); to stop it: {}",
        dir.display(), down_command(dir)
    )]
    Running {
        /// The folder.
        dir: PathBuf,
        /// The number of its processes.
        processes: usize,
    },
    /// A file or folder cannot be written.
    #[error("cannot write {}", path.display())]
    Write {
        /// The path.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The processes cannot be listed.
    #[error("cannot list the processes of the lab in {}", dir.display())]
    List {
        /// The lab's folder.
        dir: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A certificate or token cannot be created.
    #[error(transparent)]
    Pki(#[from] PkiError),
    /// A broker did not start.
    #[error(transparent)]
    Nats(#[from] NatsError),
    /// No port is free.
    #[error(transparent)]
    Port(#[from] NoPort),
    /// A relay cannot listen on its port.
    #[error("cannot start a relay")]
    Relay(#[source] io::Error),
    /// A gateway or a group of nodes did not start.
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// The folder contains no lab.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    /// The lab has no region of this name, or no other one.
    #[error("cannot remove region {name}: {reason}")]
    Region {
        /// The name of the region.
        name: String,
        /// The reason, for people.
        reason: &'static str,
    },
    /// A command that changes the list of regions failed.
    #[error("`{command}` failed: {reason}")]
    Command {
        /// The command line.
        command: String,
        /// Its messages.
        reason: String,
    },
    /// All processes run, but the gateways did not see each other in time.
    #[error("the regions do not see each other after {limit:?}: {missing}")]
    NotWhole {
        /// The time limit.
        limit: Duration,
        /// The result of the last check.
        missing: String,
    },
}

impl UpError {
    pub(super) fn write(path: &Path, source: io::Error) -> Self {
        Self::Write { path: path.to_owned(), source }
    }
}
