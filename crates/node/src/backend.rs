//! The programs that agents use to manage a machine. They are found on `PATH` and run without a
//! shell.

pub(crate) mod apt;
pub(crate) mod dnf;
mod failure;
pub(crate) mod job;
pub(crate) mod jobs;
pub(crate) mod packages;
pub(crate) mod puppet;
pub(crate) mod services;
pub(crate) mod tasks;

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::PathBuf;
use std::process::Stdio;

use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::{Child, Command};

use jobs::JobError;

/// The limit in bytes for the output of a program. The rest is cut off, because a reply must fit
/// into a message.
pub(crate) const OUTPUT_BYTES_MAX: usize = 128 << 10;

/// The locale that has English messages and UTF-8, and needs no files to be generated.
pub(crate) const UTF8_LOCALE: &str = "C.UTF-8";

/// The result of a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Output {
    /// The exit code, or -1 if a signal ended the program.
    pub(crate) code: i32,
    /// Standard output, at most [`OUTPUT_BYTES_MAX`].
    pub(crate) stdout: String,
    /// Standard error, at most [`OUTPUT_BYTES_MAX`].
    pub(crate) stderr: String,
}

/// The reason why a program could not do its work.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProgramError {
    /// The program does not exist.
    #[error("{program} is not installed")]
    Missing { program: String },
    /// The program cannot be run.
    #[error("cannot run {program}")]
    Run { program: String, source: io::Error },
    /// The program would misinterpret the argument.
    #[error("{program} would misinterpret the package name {argument:?}")]
    Refused { program: String, argument: String },
    /// The program returned an error. `output` is the end of what it has printed.
    #[error("{program} failed with exit code {code}: {reason}")]
    Failed { program: String, code: i32, reason: String, output: String },
    /// The program could not be started as a job.
    #[error("cannot start {program}")]
    Job { program: String, source: JobError },
    /// The program returned something unexpected.
    #[error("unexpected output of {program}: {answer:?}")]
    Unexpected { program: String, answer: String },
}

impl Output {
    /// Returns the output, or an error if the program failed.
    pub(crate) fn success(self, program: &str) -> Result<Self, ProgramError> {
        if self.code == 0 {
            return Ok(self);
        }
        Err(ProgramError::Failed {
            program: program.to_owned(),
            code: self.code,
            reason: self.reason(),
            output: self.end(),
        })
    }
}

/// The search path for programs: a list of folders in the form of `PATH`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Programs(OsString);

impl Programs {
    /// Creates a search path from `path`, or else from the `PATH` of the process.
    pub(crate) fn of(path: Option<&str>) -> Self {
        Self(path.map(OsString::from).or_else(|| std::env::var_os("PATH")).unwrap_or_default())
    }

    /// Adds folders at the end of the search path.
    pub(crate) fn and(mut self, folders: &str) -> Self {
        if !self.0.is_empty() {
            self.0.push(":");
        }
        self.0.push(folders);
        self
    }

    /// Returns the path of a program, if it exists.
    pub(crate) fn find(&self, program: &str) -> Option<PathBuf> {
        let mut files = std::env::split_paths(&self.0).map(|folder| folder.join(program));
        files.find(|file| file.is_file())
    }

    /// Returns the path of a program, or an error that names it.
    pub(crate) fn path(&self, program: &str) -> Result<PathBuf, ProgramError> {
        self.find(program).ok_or_else(|| ProgramError::Missing { program: program.to_owned() })
    }

    /// Returns the variables for programs: the same search path, the C locale, because their output is
    /// parsed, and no questions to a user.
    pub(crate) fn environment(&self) -> Vec<(OsString, OsString)> {
        let path = ("PATH".into(), self.0.clone());
        let fixed = [
            ("LC_ALL", "C"),
            ("DEBIAN_FRONTEND", "noninteractive"),
            ("APT_LISTBUGS_FRONTEND", "none"),
            ("APT_LISTCHANGES_FRONTEND", "none"),
        ];
        let fixed = fixed.map(|(name, value)| (name.into(), value.into()));
        std::iter::once(path).chain(fixed).collect()
    }

    /// Returns a command that runs a program with these variables.
    pub(crate) fn command(&self, program: &str) -> Result<Command, ProgramError> {
        let mut command = Command::new(self.path(program)?);
        command.envs(self.environment());
        Ok(command)
    }

    /// Runs a program to its end. The program is killed if the returned future is dropped.
    pub(crate) async fn run<S: AsRef<OsStr>>(
        &self,
        program: &str,
        arguments: &[S],
    ) -> Result<Output, ProgramError> {
        let mut command = self.command(program)?;
        command.args(arguments);
        output(program, command).await
    }
}

/// Runs a prepared command to its end.
pub(crate) async fn output(program: &str, command: Command) -> Result<Output, ProgramError> {
    output_of(program, start(program, command)?).await
}

/// Starts a command whose output is to be read. The program is killed if the child is dropped.
fn start(program: &str, mut command: Command) -> Result<Child, ProgramError> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command.spawn().map_err(|source| ProgramError::Run { program: program.to_owned(), source })
}

/// Waits for the end of a program that [`start`] has started.
async fn output_of(program: &str, mut child: Child) -> Result<Output, ProgramError> {
    let failed = |source| ProgramError::Run { program: program.to_owned(), source };
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let (stdout, stderr, status) =
        tokio::join!(read_bounded(stdout), read_bounded(stderr), child.wait());
    let code = status.map_err(failed)?.code().unwrap_or(-1);
    Ok(Output { code, stdout, stderr })
}

/// Reads the whole stream, so that the program is never blocked, but keeps only the beginning.
async fn read_bounded(stream: Option<impl AsyncRead + Unpin>) -> String {
    let Some(mut stream) = stream else { return String::new() };
    let mut kept = Vec::new();
    // The buffer is on the heap, because it would otherwise enlarge every future that runs a
    // program.
    let mut buffer = vec![0; 8192];
    while let Ok(read @ 1..) = stream.read(&mut buffer).await {
        let room = OUTPUT_BYTES_MAX.saturating_sub(kept.len()).min(read);
        kept.extend_from_slice(buffer.get(..room).unwrap_or_default());
    }
    String::from_utf8_lossy(&kept).into_owned()
}
