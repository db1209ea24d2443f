//! The commands that callers started. Each is a [`job`](super::job) in a folder that is named by the
//! command's handle, beside the file `about.json`.

use std::ffi::OsString;
use std::fs::{self, DirEntry, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use uuid::Uuid;

use super::Output;
use super::job::{self, Job, Progress, Running, UNFINISHED, User, UserError};

/// The limit for commands that run or whose results are kept. Beyond it, the oldest results are
/// removed.
const JOBS_MAX: usize = 500;

/// The time for which the result of a command is kept.
const KEPT: Duration = Duration::from_secs(24 * 3600);

/// The file that describes a command, and the limit for its size in bytes.
const ABOUT: (&str, u64) = ("about.json", 1 << 20);

/// The folder with the commands of one agent.
#[derive(Clone, Debug)]
pub(crate) struct Jobs(PathBuf);

/// A command to start.
#[derive(Clone, Debug)]
pub(crate) struct NewJob {
    pub(crate) caller: String,
    /// The command as its caller knows it.
    pub(crate) command: String,
    /// The program, followed by its arguments.
    pub(crate) program: Vec<OsString>,
    /// Variables in addition to those of the node.
    pub(crate) environment: Vec<(OsString, OsString)>,
    /// The user who runs the command, if it is not the node's own user.
    pub(crate) run_as: Option<String>,
}

/// A command that was started.
#[derive(Clone, Debug)]
pub(crate) struct Command {
    pub(crate) handle: Uuid,
    pub(crate) caller: String,
    pub(crate) command: String,
    pub(crate) progress: Progress,
    /// The time of its start.
    started: SystemTime,
    folder: PathBuf,
}

/// A command that was just started. It continues to run when this value is dropped.
#[derive(Debug)]
pub(crate) struct Started {
    pub(crate) handle: Uuid,
    running: Running,
    folder: PathBuf,
}

/// The reason why a command cannot be started or found.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JobError {
    #[error("{JOBS_MAX} commands are running, which is the limit")]
    TooMany,
    #[error(transparent)]
    User(#[from] UserError),
    #[error("there is no command with the handle {handle:?}")]
    Unknown { handle: String },
    #[error("cannot use the folder {}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

#[derive(Deserialize, Serialize)]
struct About {
    caller: String,
    command: String,
}

/// All methods except [`start`](Self::start) block.
impl Jobs {
    /// Uses the folder `agent` in `folder`.
    pub(crate) fn new(folder: &Path, agent: &str) -> Self {
        let folder = folder.join(agent);
        Self(std::path::absolute(&folder).unwrap_or(folder))
    }

    /// Starts a command.
    pub(crate) async fn start(&self, new: NewJob) -> Result<Started, JobError> {
        let jobs = self.clone();
        let prepared = spawn_blocking(move || jobs.prepare(new)).await;
        let (handle, job) = prepared.unwrap_or_else(|error| Err(self.error(error.into())))?;
        let folder = job.folder.clone();
        let running = job.start().map_err(|source| self.error(source))?;
        Ok(Started { handle, running, folder })
    }

    fn prepare(&self, new: NewJob) -> Result<(Uuid, Job), JobError> {
        let user = new.run_as.as_deref().map(User::find).transpose()?;
        self.make_room()?;
        let (handle, about) = (Uuid::new_v4(), About { caller: new.caller, command: new.command });
        let folder = self.folder(handle);
        let created = || -> io::Result<File> {
            let created = job::new_folder(&self.0)?;
            fs::write(created.path().join(ABOUT.0), serde_json::to_vec(&about)?)?;
            let lock = job::write_files(created.path(), &[])?;
            job::finish_folder(created, &folder, user.as_ref())?;
            Ok(lock)
        };
        let lock = created().map_err(|source| self.error(source))?;
        let NewJob { program, environment, .. } = new;
        Ok((handle, Job { folder, lock, program, environment, user }))
    }

    /// Removes the oldest results if there are too many.
    fn make_room(&self) -> Result<(), JobError> {
        let mut commands = self.all();
        commands.sort_by_key(|command| command.started);
        let surplus = (commands.len() + 1).saturating_sub(JOBS_MAX);
        let ended = commands.iter().filter(|command| command.progress != Progress::Runs);
        let removed = ended.take(surplus).filter(|command| command.remove().is_ok()).count();
        if removed < surplus { Err(JobError::TooMany) } else { Ok(()) }
    }

    /// Returns all commands. Those that ended more than a day ago are removed.
    pub(crate) fn all(&self) -> Vec<Command> {
        let entries = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let read = |entry: DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            if name.starts_with(UNFINISHED) {
                // The node was killed while it prepared a command.
                let changed = entry.metadata().and_then(|about| about.modified()).ok()?;
                if is_old(changed) {
                    fs::remove_dir_all(entry.path()).ok();
                }
                return None;
            }
            self.read(Uuid::try_parse(&name).ok()?)
        };
        entries.filter_map(read).collect()
    }

    /// Returns a command, if this caller started it.
    pub(crate) fn find(&self, handle: &str, caller: &str) -> Result<Command, JobError> {
        let found = Uuid::try_parse(handle).ok().and_then(|handle| self.read(handle));
        let unknown = || JobError::Unknown { handle: handle.to_owned() };
        found.filter(|command| command.caller == caller).ok_or_else(unknown)
    }

    fn read(&self, handle: Uuid) -> Option<Command> {
        let folder = self.folder(handle);
        let file = folder.join(ABOUT.0);
        let (about, _) = job::read(&file, 0, ABOUT.1).ok()?;
        let About { caller, command } = serde_json::from_slice(&about).ok()?;
        let started = fs::metadata(&file).and_then(|about| about.modified()).ok()?;
        let progress = job::progress(&folder).ok()?;
        let command = Command { handle, caller, command, progress, started, folder };
        let ended = match progress {
            Progress::Runs => return Some(command),
            Progress::Ended { at, .. } => at,
            Progress::Lost => started,
        };
        if is_old(ended) && command.remove().is_ok() { None } else { Some(command) }
    }

    fn folder(&self, handle: Uuid) -> PathBuf {
        self.0.join(handle.to_string())
    }

    fn error(&self, source: io::Error) -> JobError {
        JobError::Io { path: self.0.clone(), source }
    }
}

/// All methods block.
impl Command {
    /// Returns at most `bytes_max` of the output in a file (`stdout` or `stderr`), starting at
    /// `offset`, and the size of the whole output.
    pub(crate) fn output(
        &self,
        file: &str,
        offset: u64,
        bytes_max: u64,
    ) -> io::Result<(Vec<u8>, u64)> {
        job::read(&self.folder.join(file), offset, bytes_max)
    }

    /// Ends the command with SIGTERM.
    pub(crate) fn terminate(&self) -> Result<(), JobError> {
        let path = || self.folder.clone();
        job::terminate(&self.folder).map_err(|source| JobError::Io { path: path(), source })
    }

    /// Removes the result of the command.
    pub(crate) fn remove(&self) -> io::Result<()> {
        fs::remove_dir_all(&self.folder)
    }
}

/// Returns true if results of this time are no longer kept.
fn is_old(time: SystemTime) -> bool {
    SystemTime::now().duration_since(time).is_ok_and(|age| age > KEPT)
}

impl Started {
    /// Waits until the command has ended.
    pub(crate) async fn wait(&mut self) {
        self.running.wait().await;
    }

    /// Waits until the command and the processes that it started have ended, and kills those that
    /// remain after `grace`. Returns true if there were any.
    pub(crate) async fn kill_after(&mut self, grace: Duration) -> bool {
        self.running.kill_after(grace).await
    }

    /// Waits until the command has ended. Returns its exit code and the end of its output, where
    /// programs state their errors.
    pub(crate) async fn output(&mut self) -> io::Result<Output> {
        self.wait().await;
        let folder = self.folder.clone();
        let read = move || {
            let end = |name: &str| {
                let path = folder.join(name);
                let size = fs::metadata(&path)?.len();
                let kept = super::OUTPUT_BYTES_MAX as u64;
                let (text, _) = job::read(&path, size.saturating_sub(kept), kept)?;
                io::Result::Ok(String::from_utf8_lossy(&text).into_owned())
            };
            let code = match job::progress(&folder)? {
                Progress::Ended { code, .. } => i32::try_from(code).unwrap_or(-1),
                Progress::Runs | Progress::Lost => -1,
            };
            Ok(Output { code, stdout: end("stdout")?, stderr: end("stderr")? })
        };
        spawn_blocking(read).await.unwrap_or_else(|error| Err(error.into()))
    }
}
