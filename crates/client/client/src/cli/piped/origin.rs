//! Determines who writes to standard input, and therefore how long to wait for data.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Programs that start another program with their own standard input.
const WRAPPERS: [&str; 10] =
    ["sudo", "doas", "timeout", "time", "nice", "ionice", "nohup", "stdbuf", "strace", "setsid"];

/// Shells. They redirect the standard input of a command only if the user wrote `|` or `<`.
const SHELLS: [&str; 10] =
    ["sh", "bash", "dash", "zsh", "ksh", "mksh", "ash", "busybox", "fish", "tcsh"];

/// The time to wait if other commands of a script share the pipe. A list that exists when the
/// script begins arrives within this time.
const SHARED: Duration = Duration::from_millis(250);

/// The time to wait if the parent process writes to the pipe itself. It writes immediately or
/// never.
const PARENT: Duration = Duration::from_secs(2);

/// Returns how long data may still arrive on standard input.
///
/// If the parent process reads the same pipe, the pipe belongs to its script or loop. If the
/// parent has the pipe open in another way, it writes to it itself. Otherwise a shell created
/// the pipe between this command and another one, which may need any amount of time.
pub(super) fn wait_time() -> Duration {
    let ours = std::fs::read_link("/proc/self/fd/0").ok();
    let Some((ours, parent)) = ours.zip(parent()) else { return Duration::MAX };
    if std::fs::read_link(parent.join("fd/0")).is_ok_and(|theirs| theirs == ours) {
        return SHARED;
    }
    let files = std::fs::read_dir(parent.join("fd")).into_iter().flatten().flatten();
    let mut links = files.filter_map(|file| std::fs::read_link(file.path()).ok());
    if links.any(|link| link == ours) { PARENT } else { Duration::MAX }
}

/// The way in which standard input came to this command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A shell connected it to this command alone, and not to a script or loop around it.
    Redirected,
    /// It is shared with a script, or comes from another program than a shell. These often start
    /// commands with an empty pipe.
    Inherited,
    /// The parent process belongs to another user, as with `sudo -u`, so either is possible.
    Hidden,
}

impl Origin {
    pub(super) fn of_input() -> Self {
        // Other systems have no `/proc`. There too, an empty file of nodes must not mean all nodes.
        if !cfg!(target_os = "linux") {
            return Self::Redirected;
        }
        let input = |process: &Path| std::fs::read_link(process.join("fd/0"));
        let Some(parent) = parent() else { return Self::Hidden };
        match (input(Path::new("/proc/self")), input(&parent)) {
            (Ok(ours), Ok(theirs)) if ours != theirs && is_shell(&parent) => Self::Redirected,
            (_, Err(error)) if error.kind() == ErrorKind::PermissionDenied => Self::Hidden,
            _ => Self::Inherited,
        }
    }
}

fn is_shell(process: &Path) -> bool {
    let name = std::fs::read_to_string(process.join("comm")).unwrap_or_default();
    // A shell that a `#!` line started has the name of its script.
    let program = std::fs::read_link(process.join("exe")).unwrap_or_default();
    SHELLS.iter().any(|shell| name.trim() == *shell || program.ends_with(shell))
}

/// Returns the process that started this one. Skips wrappers such as `sudo`.
fn parent() -> Option<PathBuf> {
    let mut process = PathBuf::from("/proc/self");
    for _ in 0..8 {
        process = Path::new("/proc").join(parent_id(&process)?);
        let name = std::fs::read_to_string(process.join("comm")).ok()?;
        if !WRAPPERS.contains(&name.trim()) {
            return Some(process);
        }
    }
    None
}

fn parent_id(process: &Path) -> Option<String> {
    let status = std::fs::read_to_string(process.join("status")).ok()?;
    status.lines().find_map(|line| Some(line.strip_prefix("PPid:")?.trim().to_owned()))
}
