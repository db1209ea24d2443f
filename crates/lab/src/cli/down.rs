//! Ends all processes of a lab.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;

use crate::running::{self, Running};
use crate::{sockets, wait};

/// Time in which processes can end by themselves. It is enough to notify their peers, but not to
/// send a full queue.
const GRACE: Duration = Duration::from_secs(3);
/// Longest time until killed processes have ended.
const KILL_LIMIT: Duration = Duration::from_secs(10);

/// The result of ending a lab.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Down {
    /// Number of processes that were ended. 0 if none ran.
    pub processes: usize,
}

/// The error when a lab cannot be ended.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DownError {
    /// The folder is missing, or the processes cannot be listed.
    #[error("cannot list the processes of the lab in {}", dir.display())]
    List {
        /// The lab's folder.
        dir: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Some processes did not end.
    #[error("some processes of the lab in {} did not end: {pids:?}", dir.display())]
    Alive {
        /// The lab's folder.
        dir: PathBuf,
        /// The ids of these processes.
        pids: Vec<u32>,
    },
    /// The folder with the sockets cannot be deleted.
    #[error("cannot remove the sockets of the lab in {}", dir.display())]
    Sockets {
        /// The lab's folder.
        dir: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
}

/// Ends all processes of the lab in `dir`, the brokers last. This includes processes that a user
/// started with the lab's configuration files. Also deletes the sockets. Other files and logs
/// remain. Calling this function again is harmless.
pub async fn down(dir: &Path) -> Result<Down, DownError> {
    let all = find(dir)?;
    end(dir, |running| !running.is_broker()).await?;
    end(dir, |_| true).await?;
    sockets::remove(dir).map_err(|source| DownError::Sockets { dir: dir.to_owned(), source })?;
    Ok(Down { processes: all.len() })
}

/// Ends the chosen processes: first with SIGTERM, then with SIGKILL.
async fn end(dir: &Path, chosen: impl Fn(&Running) -> bool) -> Result<(), DownError> {
    for (signal, limit) in [(Signal::TERM, GRACE), (Signal::KILL, KILL_LIMIT)] {
        for running in find(dir)?.into_iter().filter(&chosen) {
            running.signal(dir, signal);
        }
        let gone = async || match find(dir) {
            Ok(left) if left.iter().any(&chosen) => None,
            other => Some(other.map(drop)),
        };
        if let Some(ended) = wait::until(limit, gone).await {
            return ended;
        }
    }
    let pids = find(dir)?.iter().map(|running| running.pid).collect();
    Err(DownError::Alive { dir: dir.to_owned(), pids })
}

fn find(dir: &Path) -> Result<Vec<Running>, DownError> {
    running::find(dir).map_err(|source| DownError::List { dir: dir.to_owned(), source })
}

impl fmt::Display for Down {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.processes {
            0 => f.write_str("No processes were running."),
            1 => f.write_str("Ended 1 process."),
            count => write!(f, "Ended {count} processes."),
        }
    }
}
