//! Runs the bridge on the gateway's machine, and talks to it.

use std::{
    os::{fd::OwnedFd, unix::net},
    path::{Path, PathBuf},
    time::Duration,
};

use antiphon_admin::SshAddress;
use antiphon_gateway::config::ADMIN_FOLDER_DEFAULT;
use tokio::{
    io::{AsyncWriteExt, BufReader},
    net::UnixStream,
    time::timeout,
};

use super::{
    SshError,
    bridge::{CONNECTED, DENIED, FAILED, READY},
    options::Options,
    process::{Process, read_line},
    terminal::Terminal,
};

/// The line that the local `ssh` prints when the server has accepted the user.
const AUTHENTICATED: &str = "antiphon-stdio: authenticated";
/// The line that the remote shell prints before it runs the bridge.
const STARTED: &str = "antiphon-stdio: started";
/// The prompt of `sudo`.
const PASSWORD: &str = "antiphon-stdio: password";

/// The time from the authentication to the start of the remote shell. An account that may only forward
/// can have a forced command that never ends.
const SHELL_TIMEOUT: Duration = Duration::from_secs(15);
/// The most lines that are kept of other output. Further ones are ignored.
const LINES_MAX: usize = 64;
/// The exit code of `ssh` for its own errors. Other codes are those of the remote command.
const SSH_FAILED: i32 = 255;

/// A login that runs the bridge.
pub(super) struct Session {
    process: Process,
    /// The standard input and output of `ssh`, until a connection takes them.
    stream: Option<BufReader<UnixStream>>,
}

/// The result of a login that the server accepted.
pub(super) enum Started {
    Bridge(Session),
    NoBridge(Transcript),
}

/// The output of a login before the bridge is ready.
#[derive(Default)]
pub(super) struct Transcript {
    stage: Stage,
    lines: Vec<String>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Connecting,
    Authenticated,
    InShell,
}

impl Session {
    /// Logs in, and starts the bridge. With a terminal, `sudo` may ask for a password.
    pub(super) async fn start(
        options: &Options,
        terminal: Option<&Terminal>,
    ) -> Result<Started, SshError> {
        let mut transcript = Transcript::default();
        // A client of a shared connection runs no LocalCommand.
        if options.is_shared().await {
            transcript.stage = Stage::Authenticated;
        }
        let (mut process, mut stream) =
            spawn(options, &remote_command(&options.address, terminal))?;
        loop {
            let is_limited = transcript.stage == Stage::Authenticated;
            let limit = if is_limited { SHELL_TIMEOUT } else { Duration::MAX };
            let line = match timeout(limit, read_line(&mut stream)).await {
                Ok(Some(line)) => line,
                Ok(None) => break,
                Err(_) => return Ok(Started::NoBridge(transcript)),
            };
            // A profile may have printed text without a line break, so only the end is compared.
            if line.ends_with(READY) {
                process.mark_logged_in();
                return Ok(Started::Bridge(Self { process, stream: Some(stream) }));
            } else if line.ends_with(AUTHENTICATED) {
                process.mark_logged_in();
                transcript.stage = Stage::Authenticated;
            } else if line.ends_with(STARTED) {
                transcript = Transcript { stage: Stage::InShell, lines: Vec::new() };
            } else if line.ends_with(PASSWORD)
                && options.address.uses_sudo()
                && let Some(terminal) = terminal
            {
                let prompt = format!("[sudo] password for {}: ", options.address);
                stream.write_all(&terminal.read_password(&prompt).await?).await?;
            } else if !line.is_empty() && transcript.lines.len() < LINES_MAX {
                transcript.lines.push(line);
            }
        }
        let failure = process.failure().await;
        match (process.status().and_then(|status| status.code()), transcript.stage) {
            (None, _) | (Some(SSH_FAILED), Stage::Connecting | Stage::InShell) => Err(failure),
            // The remote command has ended, or the server opens no session for this user.
            (Some(_), _) => Ok(Started::NoBridge(transcript)),
        }
    }

    /// Asks the bridge to open the socket. A session carries one connection.
    pub(super) async fn open(
        &mut self,
        address: &SshAddress,
    ) -> Result<BufReader<UnixStream>, SshError> {
        let lost = || SshError::Broken("the connection was lost".to_owned());
        let mut stream = self.stream.take().ok_or_else(lost)?;
        // If `ssh` has ended, the read below finds the reason.
        stream.write_all(format!("{}\n", address.socket_of_host()).as_bytes()).await.ok();
        while let Some(line) = read_line(&mut stream).await {
            if line == CONNECTED {
                return Ok(stream);
            } else if let Some(reason) = line.strip_prefix(DENIED) {
                let advice = "use ssh+sudo://, or add the user to the gateway's [admin.rights]";
                return Err(SshError::Final(format!("{reason}; {advice}")));
            } else if let Some(reason) = line.strip_prefix(FAILED) {
                self.stream = Some(stream);
                return Err(SshError::NoGateway(reason.to_owned()));
            }
        }
        Err(self.process.failure().await)
    }
}

impl Transcript {
    /// Returns the reason why the bridge did not start.
    pub(super) fn reason(&self) -> String {
        let from_sudo = self.lines.iter().rfind(|line| line.starts_with("sudo:"));
        let line = from_sudo.or(self.lines.first());
        let reason = line.map_or("the account may not run commands", String::as_str);
        format!("cannot run `antiphon gateway stdio` there: {reason}")
    }

    /// Returns the sockets that the remote shell listed. Omits names that `ssh -L` would interpret.
    pub(super) fn sockets(&self) -> Vec<PathBuf> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        let names =
            self.lines.iter().filter(|line| line.ends_with(".sock") && line.chars().all(is_plain));
        names.map(|name| Path::new(ADMIN_FOLDER_DEFAULT).join(name)).collect()
    }
}

/// Starts `ssh`, and returns it with its standard input and output.
fn spawn(
    options: &Options,
    remote_command: &str,
) -> Result<(Process, BufReader<UnixStream>), SshError> {
    let (ours, theirs) = net::UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    let theirs = OwnedFd::from(theirs);
    let report = format!("-oLocalCommand=echo {AUTHENTICATED}");
    let mut ssh =
        options.command(&["-oClearAllForwardings=yes", "-oPermitLocalCommand=yes", &report]);
    ssh.arg(remote_command).stdin(theirs.try_clone()?).stdout(theirs);
    Ok((Process::start(ssh, options.prompts())?, BufReader::new(UnixStream::from_std(ours)?)))
}

/// Returns the command line for the user's remote shell, which need not be a POSIX shell.
fn remote_command(address: &SshAddress, terminal: Option<&Terminal>) -> String {
    let bridge = format!("antiphon gateway stdio {}", address.socket().unwrap_or_default());
    let script = match (address.uses_sudo(), terminal) {
        // The list names the socket to forward if the bridge is missing.
        (false, _) => format!("{bridge} || ls {ADMIN_FOLDER_DEFAULT}"),
        (true, None) => format!("exec sudo -n {bridge}"),
        // The prompt must be a whole line. The dot keeps the shell from removing the line break.
        (true, Some(_)) => format!(
            r#"prompt=$(echo {PASSWORD}; echo .); exec sudo -S -p "${{prompt%.}}" {bridge}"#
        ),
    };
    format!("sh -c 'exec 2>&1; echo {STARTED}; {script}'")
}
