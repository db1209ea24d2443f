//! A server process that ends when its owner is dropped.

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::wait;

/// Number of log lines in an error.
const TAIL_LINES: usize = 12;

/// The lifetime of a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Lifetime {
    /// The process ends when its [`Process`] is dropped, even by a panic. Ctrl-C on the terminal
    /// also ends it.
    #[default]
    Owned,
    /// The process has its own process group, so Ctrl-C does not reach it. It ends when its
    /// [`Process`] is dropped, unless [`Process::release`] was called.
    Detachable,
}

/// A program that writes its output to a log file. It is killed when this value is dropped.
#[derive(Debug)]
pub struct Process {
    name: String,
    program: PathBuf,
    arguments: Vec<OsString>,
    variables: Vec<(&'static str, OsString)>,
    log: PathBuf,
    lifetime: Lifetime,
    child: Option<Child>,
}

/// The error when a process does not run as expected.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProcessError {
    /// The log file cannot be opened.
    #[error("cannot write {}", path.display())]
    Log {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The program cannot be started.
    #[error("cannot start {name}: cannot run {}", program.display())]
    Start {
        /// The process.
        name: String,
        /// The program.
        program: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The process ended unexpectedly.
    #[error("{name} ended unexpectedly ({status}); last lines of {}:\n{tail}", log.display())]
    Ended {
        /// The process.
        name: String,
        /// The exit status.
        status: String,
        /// The path of its log.
        log: PathBuf,
        /// The log's last lines.
        tail: String,
    },
    /// The process runs, but is not ready in time.
    #[error("{name} {missing} after {limit:?}; last lines of {}:\n{tail}", log.display())]
    Late {
        /// The process.
        name: String,
        /// The missing condition, as a verb: "does not accept connections".
        missing: String,
        /// The time limit.
        limit: Duration,
        /// The path of its log.
        log: PathBuf,
        /// The log's last lines.
        tail: String,
    },
}

impl ProcessError {
    /// Returns true if the process ended because another program took its port. Checks the error
    /// text of the operating system, which Go and Rust programs both log.
    pub fn is_port_race(&self) -> bool {
        matches!(self, Self::Ended { tail, .. } if tail.contains("ddress already in use"))
    }
}

impl Process {
    /// Creates a process without starting it. Its output is appended to `log`.
    pub fn new(name: &str, program: &Path, arguments: Vec<OsString>, log: &Path) -> Self {
        Self {
            name: name.to_owned(),
            program: program.to_owned(),
            arguments,
            variables: Vec::new(),
            log: log.to_owned(),
            lifetime: Lifetime::Owned,
            child: None,
        }
    }

    /// Sets an environment variable for the process.
    #[must_use]
    pub fn with_variable(mut self, name: &'static str, value: impl Into<OsString>) -> Self {
        self.variables.push((name, value.into()));
        self
    }

    /// Sets the lifetime of the process.
    #[must_use]
    pub fn with_lifetime(mut self, lifetime: Lifetime) -> Self {
        self.lifetime = lifetime;
        self
    }

    /// Replaces the program from the next start on. The arguments stay the same.
    pub fn replace_program(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// Starts the process. Does nothing if it is running.
    pub fn start(&mut self) -> Result<(), ProcessError> {
        if self.is_running() {
            return Ok(());
        }
        let log = || OpenOptions::new().create(true).append(true).open(&self.log);
        let log_error = |source| ProcessError::Log { path: self.log.clone(), source };
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).envs(self.variables.iter().cloned()).stdin(Stdio::null());
        command.stdout(log().map_err(log_error)?).stderr(log().map_err(log_error)?);
        if self.lifetime == Lifetime::Detachable {
            command.process_group(0);
        }
        let child = command.spawn().map_err(|source| ProcessError::Start {
            name: self.name.clone(),
            program: self.program.clone(),
            source,
        })?;
        self.child = Some(child);
        Ok(())
    }

    /// Waits until `probe` returns a value, for at most `limit`. In errors, `missing` follows the
    /// name of the process, as in "does not accept connections".
    pub async fn ready<T>(
        &mut self,
        limit: Duration,
        missing: &str,
        mut probe: impl AsyncFnMut() -> Option<T>,
    ) -> Result<T, ProcessError> {
        let found = wait::until(limit, async || match self.ended() {
            Some(ended) => Some(Err(ended)),
            None => probe().await.map(Ok),
        });
        found.await.unwrap_or_else(|| Err(self.late(limit, missing)))
    }

    /// Returns the name of the process in messages.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the path of the log.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Returns the process id, or `None` if the process has not started or is known to have ended.
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Returns true if the process runs, even if it is paused.
    pub fn is_running(&mut self) -> bool {
        self.child.is_some() && self.status().is_none()
    }

    /// Kills the process, like `kill -9`, and waits until it has ended.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Both calls fail only if the process has already ended.
            child.kill().ok();
            child.wait().ok();
        }
    }

    /// Sends SIGTERM, like a service manager. [`Process::end`] waits until the process has ended.
    pub fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Stops the process with SIGSTOP until [`Process::resume`].
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Continues a paused process.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Waits until the process ends. Returns `None` if this takes longer than `limit`.
    pub async fn end(&mut self, limit: Duration) -> Option<ExitStatus> {
        let status = wait::until(limit, async || self.status()).await;
        if status.is_some() {
            self.child = None;
        }
        status
    }

    /// Lets the process continue after this value is dropped. Returns its process id if it was
    /// started.
    pub fn release(&mut self) -> Option<u32> {
        self.child.take().map(|child| child.id())
    }

    fn status(&mut self) -> Option<ExitStatus> {
        self.child.as_mut().and_then(|child| child.try_wait().ok().flatten())
    }

    fn signal(&self, signal: Signal) {
        let pid = self.pid().and_then(|pid| i32::try_from(pid).ok()).and_then(Pid::from_raw);
        if let Some(pid) = pid {
            // The call fails only if the process has ended. The system does not reuse the id before
            // we wait for the process.
            kill_process(pid, signal).ok();
        }
    }

    fn ended(&mut self) -> Option<ProcessError> {
        let status = match &self.child {
            None => "not started".to_owned(),
            Some(_) => self.status()?.to_string(),
        };
        let tail = tail(&self.log);
        Some(ProcessError::Ended { name: self.name.clone(), status, log: self.log.clone(), tail })
    }

    fn late(&self, limit: Duration, missing: &str) -> ProcessError {
        ProcessError::Late {
            name: self.name.clone(),
            missing: missing.to_owned(),
            limit,
            log: self.log.clone(),
            tail: tail(&self.log),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns the last lines of a text file, or an empty text if the file cannot be read.
fn tail(path: &Path) -> String {
    let text = fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().collect();
    let tail = lines.get(lines.len().saturating_sub(TAIL_LINES)..).unwrap_or_default();
    tail.iter().map(|line| format!("  {line}")).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests;
