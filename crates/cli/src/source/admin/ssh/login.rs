//! One login: with the bridge if the other machine runs it, and otherwise with forwarding.

use std::{path::Path, process::Stdio, time::Duration};

use antiphon_admin::{Address, AdminError, Client, SshAddress};
use antiphon_gateway::config::ADMIN_FOLDER_DEFAULT;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::{sleep, timeout},
};

use super::{
    SshError, bridge,
    forwarding::Forwarding,
    options::{Options, Prompts},
    process::{POLL, Process},
    session::{Session, Started, Transcript},
    terminal::Terminal,
};
use crate::source::admin::{ANSWER_TIMEOUT, AdminConnection};

/// The time for the bridge or `ssh` to open the socket.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// The time for a login without a terminal.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The time for a login at which the user may have to type. It is the default limit of `sshd`.
const TIMEOUT_ON_TERMINAL: Duration = Duration::from_secs(120);

/// A login to the machine of a gateway.
pub(super) enum Login {
    Bridged(Session),
    Forwarded(Forwarding, Fallback),
}

/// The findings about a machine that does not run the bridge.
#[derive(Clone)]
pub(super) struct Fallback {
    socket: String,
    /// The message for a connection that `ssh` closes, for which it reports no useful reason.
    failure: String,
}

impl Login {
    /// Logs in. With the fallback of an earlier login, does not try the bridge again.
    pub(super) async fn start(
        address: &SshAddress,
        prompts: Prompts,
        known: Option<Fallback>,
    ) -> Result<Self, SshError> {
        let terminal = if prompts == Prompts::Allowed { Terminal::open() } else { None };
        let limit = if terminal.is_some() { TIMEOUT_ON_TERMINAL } else { TIMEOUT };
        let login = async {
            let options = Options::read(address, prompts).await?;
            start_master(&options).await?;
            if let Some(fallback) = known {
                return Self::forward(&options, fallback).await;
            }
            match Session::start(&options, terminal.as_ref()).await? {
                Started::Bridge(session) => Ok(Self::Bridged(session)),
                // `sshd` would open the socket as the user, not as root.
                Started::NoBridge(transcript) if address.uses_sudo() => {
                    Err(SshError::Final(transcript.reason()))
                }
                Started::NoBridge(transcript) => {
                    Self::forward(&options, Fallback::new(address, &transcript)?).await
                }
            }
        };
        let late = |_| SshError::Broken(format!("no login within {}s", limit.as_secs()));
        timeout(limit, login).await.map_err(late)?
    }

    /// Opens a connection to the gateway.
    pub(super) async fn connect(
        &mut self,
        address: &SshAddress,
    ) -> Result<AdminConnection, SshError> {
        let late = |_| SshError::Broken(format!("no answer within {}s", OPEN_TIMEOUT.as_secs()));
        let (greeted, unanswered) = match self {
            Self::Bridged(session) => {
                let stream = timeout(OPEN_TIMEOUT, session.open(address)).await.map_err(late)??;
                let unanswered = SshError::Broken("no gateway answers on the socket".to_owned());
                (greet(stream, address).await, unanswered)
            }
            Self::Forwarded(forwarding, fallback) => {
                let stream = timeout(OPEN_TIMEOUT, forwarding.open()).await.map_err(late)??;
                (greet(stream, address).await, SshError::NoGateway(fallback.failure.clone()))
            }
        };
        match greeted {
            Ok(connection) => Ok(connection),
            Err(AdminError::Declined(reason)) => {
                Err(SshError::Final(format!("{reason}; add the user there, or use ssh+sudo://")))
            }
            Err(_) => Err(unanswered),
        }
    }

    async fn forward(options: &Options, fallback: Fallback) -> Result<Self, SshError> {
        Ok(Self::Forwarded(Forwarding::start(options, &fallback.socket).await?, fallback))
    }
}

impl Fallback {
    fn new(address: &SshAddress, transcript: &Transcript) -> Result<Self, SshError> {
        let of_host = address.socket_of_host();
        let socket = match (address.socket(), transcript.sockets().as_slice()) {
            (Some(socket), _) => socket.into(),
            (None, []) => Path::new(ADMIN_FOLDER_DEFAULT).join(of_host),
            (None, listed) => bridge::choose(listed, &of_host)?,
        };
        let socket = socket.display().to_string();
        let failure = format!(
            "{}\nForwarding cannot open {socket} there either: sshd forbids it (AllowTcpForwarding, \
             DisableForwarding), the user may not open the socket, or no gateway listens at this path",
            transcript.reason()
        );
        Ok(Self { socket, failure })
    }
}

/// Starts the shared connection that the user's settings ask for, unless it is running.
async fn start_master(options: &Options) -> Result<(), SshError> {
    let Some(mut ssh) = options.master() else { return Ok(()) };
    if options.is_shared().await {
        return Ok(());
    }
    ssh.stdin(Stdio::null()).stdout(Stdio::null());
    let mut process = Process::start(ssh, options.prompts())?;
    // The process moves to the background after the login, unless another one became the master first.
    loop {
        let status = process.status();
        let is_running = options.has_control_socket() && options.is_shared().await;
        if is_running || status.is_some_and(|status| status.success()) {
            process.mark_logged_in();
            return Ok(());
        }
        if status.is_some() {
            return Err(process.failure().await);
        }
        sleep(POLL).await;
    }
}

/// Tests that a gateway is at the other end of the stream, and that it accepts the user.
async fn greet(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    address: &SshAddress,
) -> Result<AdminConnection, AdminError> {
    let address = Address::Ssh(address.clone());
    let mut client = Client::over(stream, &address).await?;
    // A new login would not help with a gateway that hangs. The caller's own request reports it.
    timeout(ANSWER_TIMEOUT, client.probe()).await.unwrap_or(Ok(()))?;
    Ok(AdminConnection::new(client, address))
}
