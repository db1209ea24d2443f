//! A running `ssh`, which never outlives this process.

use std::{
    io::{self, Write},
    os::unix::process::CommandExt,
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::{Duration, Instant},
};

use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, BufReader},
    process::ChildStderr,
    sync::watch,
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{SshError, options::Prompts};
use crate::output::{screen, text::clean_line};

/// The interval at which the state of `ssh` is polled.
pub(super) const POLL: Duration = Duration::from_millis(5);
/// The time that `ssh` may take to exit, and its last messages to arrive.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest line of text. A longer one is split.
const LINE_BYTES_MAX: u64 = 4096;
/// Parts of the messages with which OpenSSH reports a refused user or host. It does not translate them.
const REFUSALS: [&str; 4] = [
    "Permission denied",
    "Too many authentication failures",
    "Authentication failed",
    "Host key verification failed",
];

/// A process of `ssh`. Dropping it ends the process, and waits for that.
pub(super) struct Process {
    ssh: Child,
    /// A shell that runs `watchdog.sh`.
    watchdog: Child,
    messages: watch::Sender<Messages>,
    reader: JoinHandle<()>,
}

/// A summary of the standard error of `ssh`. It gets a pipe, because a shared connection might keep
/// this process's own open.
#[derive(Default)]
struct Messages {
    /// True while the user sees the messages, which may be instructions for a second factor.
    are_shown: bool,
    last: Option<String>,
    refusal: Option<String>,
}

impl Process {
    pub(super) fn start(mut command: Command, prompts: Prompts) -> io::Result<Self> {
        let mut ssh = command.stderr(Stdio::piped()).spawn()?;
        let stderr = ssh.stderr.take().expect("standard error is a pipe");
        let watchdog = start_watchdog(&ssh).inspect_err(|_| kill(&mut ssh))?;
        let are_shown = prompts == Prompts::Allowed;
        let messages = watch::Sender::new(Messages { are_shown, ..Messages::default() });
        let reader = tokio::spawn(read_messages(ChildStderr::from_std(stderr)?, messages.clone()));
        Ok(Self { ssh, watchdog, messages, reader })
    }

    /// Records that `ssh` has logged in. Its messages so far do not explain a later failure.
    pub(super) fn mark_logged_in(&mut self) {
        self.messages.send_replace(Messages::default());
        if let Some(input) = &mut self.watchdog.stdin {
            input.write_all(b"\n").ok();
        }
    }

    /// Returns the exit status, if `ssh` has ended.
    pub(super) fn status(&mut self) -> Option<ExitStatus> {
        let status = self.ssh.try_wait().ok()??;
        // The system may now give the id of `ssh` to another process.
        kill(&mut self.watchdog);
        Some(status)
    }

    /// Waits for an `ssh` that is exiting, and returns the reason.
    pub(super) async fn failure(&mut self) -> SshError {
        let exit = async {
            while self.status().is_none() || !self.reader.is_finished() {
                sleep(POLL).await;
            }
        };
        timeout(EXIT_TIMEOUT, exit).await.ok();
        let status = self.status().map(|status| format!(" with {status}")).unwrap_or_default();
        match &*self.messages.borrow() {
            Messages { refusal: Some(refusal), .. } => SshError::Final(refusal.clone()),
            Messages { last: Some(last), .. } => SshError::Broken(last.clone()),
            Messages { .. } => SshError::Broken(format!("ssh has ended{status}")),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // `wait` closes the input of the watchdog, which then sends the signals.
        self.watchdog.wait().ok();
        let deadline = Instant::now() + EXIT_TIMEOUT;
        while self.status().is_none() && Instant::now() < deadline {
            thread::sleep(POLL);
        }
        kill(&mut self.ssh);
    }
}

/// Returns the next line without control characters, or `None` at the end of the stream.
pub(super) async fn read_line(stream: &mut (impl AsyncBufRead + Unpin)) -> Option<String> {
    let mut line = Vec::new();
    let length = stream.take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await.ok()?;
    (length > 0).then(|| clean_line(String::from_utf8_lossy(&line).trim_end()).into_owned())
}

async fn read_messages(stderr: ChildStderr, messages: watch::Sender<Messages>) {
    let mut stderr = BufReader::new(stderr);
    while let Some(line) = read_line(&mut stderr).await {
        if messages.borrow().are_shown {
            screen::message(&line);
        }
        messages.send_modify(|messages| {
            if REFUSALS.iter().any(|refusal| line.contains(refusal)) {
                messages.refusal = Some(line);
            } else if !line.is_empty() {
                messages.last = Some(line);
            }
        });
    }
}

fn start_watchdog(ssh: &Child) -> io::Result<Child> {
    let mut shell = Command::new("/bin/sh");
    // In a variable, the script does not fill the output of `ps`.
    shell.env("WATCHDOG", include_str!("watchdog.sh"));
    shell.args(["-c", r#"eval "$WATCHDOG""#, "antiphon-watchdog", &ssh.id().to_string()]);
    // In a group of its own, it survives Ctrl-C.
    shell.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
}

fn kill(child: &mut Child) {
    child.kill().and_then(|()| child.wait()).ok();
}
