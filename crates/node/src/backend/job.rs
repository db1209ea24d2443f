//! Programs that outlive the node. Each runs detached, with its files in a folder of its own.
//!
//! | file | content |
//! |---|---|
//! | `input` | the standard input of the program, until it starts |
//! | `lock` | a file that is locked while the program runs; after a request to stop it, until its process group has ended |
//! | `starting` | an empty file that exists until the program starts |
//! | `stdout` `stderr` `exitcode` | the output and the exit code; `exitcode` is written last |
//! | `stopped` | an empty file that exists after a request to stop the program |

mod launch;
mod user;

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;
use std::time::SystemTime;

use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpgid, kill_process_group};
use tempfile::TempDir;

pub(crate) use launch::{Job, Running, node_path};
pub(crate) use user::{User, UserError};

/// The exit code if it cannot be read.
const NO_CODE: i64 = -1;

/// The limit in bytes for a recorded exit code.
const CODE_BYTES_MAX: u64 = 32;

/// The prefix in the names of incomplete folders and files.
pub(crate) const UNFINISHED: &str = ".new-";

/// The progress of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Runs,
    Ended {
        code: i64,
        at: SystemTime,
    },
    /// The program ended, but its exit code was not recorded.
    Lost,
}

/// Creates an incomplete folder for a program in `parent`.
pub(crate) fn new_folder(parent: &Path) -> io::Result<TempDir> {
    // Programs may run as other users, who must be able to pass through this folder.
    fs::DirBuilder::new().recursive(true).mode(0o711).create(parent)?;
    let mode = fs::metadata(parent)?.permissions().mode();
    if mode & 0o011 != 0o011 {
        fs::set_permissions(parent, fs::Permissions::from_mode(mode | 0o011))?;
    }
    tempfile::Builder::new().prefix(UNFINISHED).tempdir_in(parent)
}

/// Makes the user the owner of a complete folder, and gives the folder its name. Fails if there is
/// already a folder of that name.
pub(crate) fn finish_folder(new: TempDir, folder: &Path, user: Option<&User>) -> io::Result<()> {
    if let Some(user) = user {
        user.own(new.path())?;
    }
    fs::set_permissions(new.path(), fs::Permissions::from_mode(0o750))?;
    fs::rename(new.path(), folder)?;
    // The folder was renamed, so there is nothing left to remove.
    drop(new.keep());
    Ok(())
}

/// Writes the files that exist before the start of a program. Returns the locked file.
pub(crate) fn write_files(folder: &Path, input: &[u8]) -> io::Result<File> {
    for (name, text) in [("input", input), ("starting", &[]), ("stdout", &[]), ("stderr", &[])] {
        let path = folder.join(name);
        fs::write(&path, text)?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640))?;
    }
    let lock = File::create(folder.join("lock"))?;
    lock.lock()?;
    Ok(lock)
}

/// Returns the progress of the program in a folder. If it has ended, its output is complete.
pub(crate) fn progress(folder: &Path) -> io::Result<Progress> {
    // The lock must be read first. Its holder writes the exit code before it releases the lock.
    let lock = open(&folder.join("lock"))?;
    let runs = matches!(lock.try_lock_shared(), Err(fs::TryLockError::WouldBlock));
    // A program that was stopped may have left processes that are still at work.
    if runs && folder.join("stopped").exists() {
        return Ok(Progress::Runs);
    }
    let path = folder.join("exitcode");
    let Ok(file) = open(&path) else {
        if runs {
            return Ok(Progress::Runs);
        }
        // The machine may have stopped before the program started.
        fs::remove_file(folder.join("input")).ok();
        return Ok(Progress::Lost);
    };
    let at = file.metadata()?.modified()?;
    let (text, _) = read(&path, 0, CODE_BYTES_MAX)?;
    let code = String::from_utf8_lossy(&text).trim().parse().unwrap_or(NO_CODE);
    Ok(Progress::Ended { code, at })
}

/// Returns at most `bytes_max` of a file, starting at `offset`, and the size of the whole file.
pub(crate) fn read(path: &Path, offset: u64, bytes_max: u64) -> io::Result<(Vec<u8>, u64)> {
    let mut file = open(path)?;
    let size = file.metadata()?.len();
    file.seek(SeekFrom::Start(offset))?;
    let mut text = Vec::new();
    file.take(bytes_max).read_to_end(&mut text)?;
    Ok((text, size))
}

/// Stops the program in a folder: sends SIGTERM to it and to the processes that it started, or keeps
/// it from starting. Does nothing if the program has ended.
pub(crate) fn terminate(folder: &Path) -> io::Result<()> {
    // An existing file is left alone, because the folder may belong to the user who runs the
    // program.
    let stopped = File::options().write(true).create_new(true).open(folder.join("stopped"));
    if let Err(error) = stopped
        && error.kind() != io::ErrorKind::AlreadyExists
    {
        return Err(error);
    }
    // The shell looks for `stopped` after it has removed `starting`, so it will not start the
    // program. A signal now could kill the shell before it catches SIGTERM, and lose the exit code.
    if folder.join("starting").exists() {
        return Ok(());
    }
    send_sigterm(folder)
}

/// Sends SIGTERM to the process group of the shell that runs the program in a folder.
///
/// The shell is found by its arguments. A stored process id could belong to another program by now.
fn send_sigterm(folder: &Path) -> io::Result<()> {
    for process in fs::read_dir("/proc")?.flatten() {
        let id = process.file_name().to_str().and_then(|name| name.parse().ok());
        let Some(id) = id.and_then(Pid::from_raw) else { continue };
        let arguments = fs::read(process.path().join("cmdline")).unwrap_or_default();
        if !launch::is_job(&arguments, folder) {
            continue;
        }
        match getpgid(Some(id)).and_then(|group| kill_process_group(group, Signal::TERM)) {
            // The process has ended since its arguments were read.
            Err(Errno::SRCH) => {}
            sent => return Ok(sent?),
        }
    }
    Ok(())
}

/// Opens a regular file, but does not follow links, because the folder may belong to the user who
/// ran the program.
fn open(path: &Path) -> io::Result<File> {
    let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
    let file = File::options().read(true).custom_flags(flags).open(path)?;
    match file.metadata()?.is_file() {
        true => Ok(file),
        false => Err(io::Error::other(format!("{} is not a regular file", path.display()))),
    }
}
