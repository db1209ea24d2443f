//! Set-up of a connection, from a URL to a finished log-in: TCP, INFO, TLS, CONNECT, PONG.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use antiphon_errors::with_sources;
use antiphon_https::tcp;
use bytes::Buf;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, timeout_at},
};

use super::{encrypt::encrypt, incoming::Incoming};
use crate::{
    auth::{AuthError, Login},
    config::{BrokerConfig, TlsOptions},
    port::{ServerInfo, SubscriptionId},
    protocol::{Connect, Encoder, Info, ProtocolError, ServerOp},
    servers::{Scheme, Server},
};

/// The longest time limit for a log-in. Much longer ones would overflow the clock.
const LOG_IN_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// A TCP or TLS stream.
pub(crate) type Stream = Box<dyn Duplex>;

pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A connection that is logged in.
pub(crate) struct Dialled {
    pub(crate) stream: Stream,
    /// Everything that arrived after the log-in.
    pub(crate) incoming: Incoming,
    pub(crate) info: Info,
    pub(crate) server: Server,
    /// The address of the server that answered.
    pub(crate) address: SocketAddr,
    /// The TLS settings that the connection was made with.
    pub(crate) tls: Option<TlsOptions>,
    /// The subscriptions that were already sent on it, each followed by a PING. The PONGs are in
    /// `incoming`, or still to come.
    pub(crate) subscribed: Option<Vec<SubscriptionId>>,
}

/// The reason why a connection attempt failed. The event that reports it also names the server's
/// URL.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum DialError {
    #[error("no answer in time")]
    Timeout,
    #[error("cannot look up the name")]
    Name(#[source] io::Error),
    #[error("cannot open a TCP connection")]
    Tcp(#[source] io::Error),
    #[error("the TLS handshake failed")]
    Tls(#[source] io::Error),
    #[error("the host is not a valid name for a TLS certificate")]
    ServerName(#[source] rustls_pki_types::InvalidDnsNameError),
    #[error("TLS is configured, but the server does not offer it")]
    TlsMissing,
    #[error("the server requires TLS, but TLS is not configured")]
    TlsRequired,
    #[error("the server sent plain text instead of starting TLS")]
    PlainTextAfterInfo,
    #[error("cannot log in")]
    Auth(#[from] AuthError),
    #[error("server error: {0}")]
    Refused(String),
    #[error("the connection was lost")]
    Io(#[source] io::Error),
    #[error("the server closed the connection")]
    Closed,
    /// A server that expects TLS at once sends nothing before it.
    #[error(
        "the server sent no greeting; if it has handshake_first in its TLS settings, set handshake_first for this connection too"
    )]
    NoGreeting,
    #[error("the server does not speak NATS")]
    Protocol(#[from] ProtocolError),
    #[error("unexpected message during log-in")]
    OutOfPlace,
    /// The name has several addresses, and all failed. Lists each with its reason.
    #[error("{0}")]
    Each(String),
}

impl DialError {
    /// Combines the errors of all addresses. If some accepted a TCP connection (`refused`), only
    /// their errors are reported.
    fn of_all(tcp::Failures { unreachable, refused }: tcp::Failures<Self>) -> Self {
        let unreachable =
            unreachable.into_iter().map(|(address, error)| (address, Self::Tcp(error)));
        let mut telling = if refused.is_empty() { unreachable.collect() } else { refused };
        if telling.len() == 1
            && let Some((_, error)) = telling.pop()
        {
            return error;
        }
        let each =
            telling.iter().map(|(address, error)| format!("{address}: {}", with_sources(error)));
        Self::Each(each.collect::<Vec<_>>().join("; "))
    }
}

/// The address that is tried first if a name has several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Toward {
    Any,
    /// This address, because the server was reached there.
    Same(SocketAddr),
    /// This address and no other, because the question is about its server.
    Only(SocketAddr),
    /// Any other than this address. This one is tried last, because it may lead to several servers.
    Other(SocketAddr),
}

/// Connects to one server. Each address has the configured time to connect, and the same time again
/// for the log-in.
pub(crate) async fn dial(
    server: Server,
    toward: Toward,
    config: &BrokerConfig,
) -> Result<Dialled, DialError> {
    let (place, limit) = ((server.url.host.as_str(), server.url.port), config.connect_timeout);
    let mut addresses = tcp::resolve(place, config.first, limit).await.map_err(DialError::Name)?;
    match toward {
        Toward::Any => {}
        Toward::Only(address) => addresses = [address].into(),
        Toward::Same(near) => addresses.make_contiguous().sort_by_key(|address| *address != near),
        Toward::Other(left) => addresses.make_contiguous().sort_by_key(|address| *address == left),
    }
    let attempt = |stream, address| attempt(stream, address, &server, config);
    tcp::log_in(addresses, limit, attempt).await.map_err(DialError::of_all)
}

async fn attempt(
    tcp: TcpStream,
    address: SocketAddr,
    server: &Server,
    config: &BrokerConfig,
) -> Result<Dialled, DialError> {
    // The adapter batches writes itself, so the kernel must not wait for more data.
    tcp.set_nodelay(true).map_err(DialError::Tcp)?;
    let mut tls = config.tls.clone();
    let end = Instant::now() + config.connect_timeout.min(LOG_IN_MAX);
    let (mut stream, mut incoming, mut info) = greet(tcp, server, tls.as_mut(), end).await?;
    until(end, log_in(&mut stream, &mut incoming, &mut info, config)).await?;
    let (server, subscribed) = (server.clone(), None);
    Ok(Dialled { stream, incoming, info, server, address, tls, subscribed })
}

/// Limits a part of the log-in to the time until `end`.
async fn until<T>(
    end: Instant,
    work: impl Future<Output = Result<T, DialError>>,
) -> Result<T, DialError> {
    timeout_at(end, work).await.unwrap_or(Err(DialError::Timeout))
}

/// Reads INFO, and starts TLS before or after it.
async fn greet(
    tcp: TcpStream,
    server: &Server,
    mut tls: Option<&mut TlsOptions>,
    end: Instant,
) -> Result<(Stream, Incoming, Info), DialError> {
    let mut incoming = Incoming::default();
    let mut stream: Stream = Box::new(tcp);
    if let Some(tls) = tls.as_mut().filter(|tls| tls.is_first()) {
        stream = until(end, encrypt(stream, server, tls)).await?;
        let info = until(end, read_info(&mut stream, &mut incoming)).await?;
        return Ok((stream, incoming, info));
    }
    let info = match until(end, read_info(&mut stream, &mut incoming)).await {
        Err(DialError::Timeout | DialError::Closed | DialError::Io(_)) if tls.is_some() => {
            return Err(DialError::NoGreeting);
        }
        info => info?,
    };
    let offers_tls = info.tls_required || info.tls_available || server.url.scheme == Scheme::Tls;
    match tls {
        None if info.tls_required => Err(DialError::TlsRequired),
        None => Ok((stream, incoming, info)),
        Some(_) if !offers_tls => Err(DialError::TlsMissing),
        // Plain-text bytes that an attacker inserted before TLS must not count as received over
        // TLS.
        Some(_) if !incoming.is_empty() => Err(match incoming.next_op() {
            Ok(Some(ServerOp::Error(text))) => DialError::Refused(text),
            Ok(_) | Err(_) => DialError::PlainTextAfterInfo,
        }),
        Some(tls) => Ok((until(end, encrypt(stream, server, tls)).await?, incoming, info)),
    }
}

async fn read_info(stream: &mut Stream, incoming: &mut Incoming) -> Result<Info, DialError> {
    match next_op(stream, incoming).await? {
        ServerOp::Info(info) => Ok(*info),
        ServerOp::Error(text) => Err(DialError::Refused(text)),
        ServerOp::Message(_) | ServerOp::Ping | ServerOp::Pong | ServerOp::Ok => {
            Err(DialError::OutOfPlace)
        }
    }
}

/// Sends CONNECT and two PINGs, and waits for both PONGs. The first one confirms the log-in. Before
/// the second one, the server may send an INFO with the limits of our account (nats-server,
/// `processPing` in `server/client.go`).
async fn log_in(
    stream: &mut Stream,
    incoming: &mut Incoming,
    info: &mut Info,
    config: &BrokerConfig,
) -> Result<(), DialError> {
    let auth = Arc::new(config.auth.clone());
    // Secrets may be in files, and reading them blocks.
    let loaded = tokio::task::spawn_blocking(move || auth.load()).await;
    let login = loaded.map_err(|error| DialError::Io(io::Error::other(error)))??;
    let mut out = Encoder::default();
    let signature = login.sign(info.nonce.as_deref());
    out.connect(&introduction(&login, signature.as_deref(), config));
    out.ping();
    out.ping();
    send(stream, &mut out).await?;
    let mut unanswered = 2_u8;
    while unanswered > 0 {
        match next_op(stream, incoming).await? {
            ServerOp::Pong => unanswered -= 1,
            ServerOp::Info(newer) => *info = *newer,
            ServerOp::Ping => {
                out.pong();
                send(stream, &mut out).await?;
            }
            ServerOp::Ok => {}
            ServerOp::Error(text) => return Err(DialError::Refused(text)),
            ServerOp::Message(_) => return Err(DialError::OutOfPlace),
        }
    }
    Ok(())
}

fn introduction<'a>(
    login: &'a Login,
    signature: Option<&'a str>,
    config: &'a BrokerConfig,
) -> Connect<'a> {
    Connect {
        verbose: false,
        pedantic: false,
        tls_required: config.tls.is_some(),
        name: &config.name,
        lang: "rust",
        version: env!("CARGO_PKG_VERSION"),
        protocol: 1,
        echo: config.echo,
        headers: true,
        no_responders: config.no_responders,
        user: login.user.as_deref(),
        pass: login.pass.as_deref(),
        auth_token: login.auth_token.as_deref(),
        jwt: login.jwt.as_deref(),
        nkey: login.nkey.as_deref(),
        sig: signature,
    }
}

pub(super) async fn send(stream: &mut Stream, out: &mut Encoder) -> Result<(), DialError> {
    stream.write_all_buf(out).await.map_err(DialError::Io)?;
    stream.flush().await.map_err(DialError::Io)?;
    debug_assert!(!out.has_remaining());
    Ok(())
}

pub(super) async fn next_op(
    stream: &mut Stream,
    incoming: &mut Incoming,
) -> Result<ServerOp, DialError> {
    loop {
        if let Some(op) = incoming.next_op()? {
            return Ok(op);
        }
        if stream.read_buf(incoming.room()).await.map_err(DialError::Io)? == 0 {
            return Err(DialError::Closed);
        }
    }
}

impl Dialled {
    /// Returns the description of the server for the caller.
    pub(crate) fn describe(&self) -> ServerInfo {
        let Info { server_id, server_name, version, cluster, max_payload, headers, .. } =
            &self.info;
        ServerInfo {
            url: self.server.url.to_string(),
            name: server_name.clone(),
            id: server_id.clone(),
            connection: self.info.client_id,
            version: version.clone(),
            cluster: cluster.clone(),
            max_payload: *max_payload,
            headers: *headers,
        }
    }
}
