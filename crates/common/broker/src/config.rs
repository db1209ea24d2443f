//! Configuration of a broker connection.

use std::{
    fmt,
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::Duration,
};

use rustls::ClientConfig;
use tokio::sync::watch;

use crate::{
    auth::Auth,
    servers::{Scheme, ServerUrl},
    srv::Srv,
};

/// Default limit for the messages that subscribers hold at once, in bytes: a few seconds of a busy
/// region's traffic.
pub const MEMORY_BYTES_DEFAULT: usize = 64 * 1024 * 1024;

/// Default capacity of each of the port's two channels, in commands and in events.
pub const QUEUE_LEN_DEFAULT: usize = 8192;

/// Default time limit for connecting to an address, and again for the log-in. The same as in
/// Choria's clients.
pub const CONNECT_TIMEOUT_DEFAULT: Duration = Duration::from_secs(2);

/// Default interval between PINGs on a live connection. The same as in Choria's clients.
pub const PING_INTERVAL_DEFAULT: Duration = Duration::from_secs(30);

/// Default first pause after every server has failed.
pub const RECONNECT_MIN_DEFAULT: Duration = Duration::from_millis(250);

/// Default longest pause after every server has failed. The same as in Choria's clients.
pub const RECONNECT_MAX_DEFAULT: Duration = Duration::from_secs(20);

/// The servers, credentials and limits of a broker connection. Created by [`BrokerConfig::new`],
/// then adjusted.
#[derive(Clone, Debug)]
pub struct BrokerConfig {
    /// The servers of one cluster, in the order in which they are tried. May be empty only if `srv`
    /// is set.
    pub servers: Vec<ServerUrl>,
    /// The SRV records that name the servers. They are looked up before each round of attempts.
    /// While they name no server, `servers` is used.
    pub srv: Option<Srv>,
    /// The TLS settings. If set, every connection uses TLS. If not, every connection is plain TCP.
    pub tls: Option<TlsOptions>,
    /// The credentials for the log-in. Secrets in files are read again at each attempt.
    pub auth: Auth,
    /// The connection's name, shown in the server's monitoring.
    pub name: String,
    /// The most bytes of messages that subscribers may hold at once; see [`crate::MemoryPermit`].
    pub memory_bytes_max: usize,
    /// The capacity of each of the port's two channels, in commands and in events.
    pub queue_len_max: usize,
    /// The index in `servers` of the server that is tried first, and of the address that is tried
    /// first if a name has several. Both wrap around. Redundant clients use different numbers, so
    /// that they do not lose the same server at once.
    pub first: usize,
    /// If true, this is one of many clients with the same settings. It then tries the servers in an
    /// order of its own, and leaves one that is about to stop after a random pause.
    pub spread: bool,
    /// The time limit for connecting to one address of a server, and again for the log-in.
    pub connect_timeout: Duration,
    /// If true, our subscriptions also receive our own messages, as in Choria's clients.
    pub echo: bool,
    /// The interval between PINGs. After two without any answer, the connection is given up.
    pub ping_interval: Duration,
    /// The first pause after every server has failed. Doubles up to `reconnect_max`, with jitter.
    pub reconnect_min: Duration,
    /// The longest pause between two attempts.
    pub reconnect_max: Duration,
    /// If true, servers that the cluster advertises in INFO are tried too.
    pub discover: bool,
    /// The interval at which a second log-in reads the server's limits, because a server does not
    /// notify connected clients when it reloads them. Off by default.
    pub limits_interval: Option<Duration>,
    /// If true, the server answers a request that has no subscriber.
    pub no_responders: bool,
}

impl BrokerConfig {
    /// Creates a configuration with the defaults of this module: plain TCP, no log-in, discovery
    /// on.
    pub fn new(servers: Vec<ServerUrl>, name: impl Into<String>) -> Self {
        Self {
            servers,
            srv: None,
            tls: None,
            auth: Auth::Anonymous,
            name: name.into(),
            memory_bytes_max: MEMORY_BYTES_DEFAULT,
            queue_len_max: QUEUE_LEN_DEFAULT,
            first: 0,
            spread: false,
            connect_timeout: CONNECT_TIMEOUT_DEFAULT,
            echo: true,
            ping_interval: PING_INTERVAL_DEFAULT,
            reconnect_min: RECONNECT_MIN_DEFAULT,
            reconnect_max: RECONNECT_MAX_DEFAULT,
            discover: true,
            limits_interval: None,
            no_responders: false,
        }
    }

    /// Sets `spread`, and starts with a random one of the addresses of a name.
    #[must_use]
    pub fn spread(self) -> Self {
        let first =
            usize::try_from(RandomState::new().hash_one(&self.name) >> 48).unwrap_or_default();
        Self { spread: true, first, ..self }
    }

    /// Checks everything that can be checked without a connection.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.servers.is_empty() && self.srv.is_none() {
            return Err(ConfigError::NoServers);
        }
        let wants_tls = |server: &&ServerUrl| server.scheme == Scheme::Tls;
        if let (None, Some(server)) = (&self.tls, self.servers.iter().find(wants_tls)) {
            return Err(ConfigError::TlsMissing { server: server.clone() });
        }
        let zero = [
            ("queue_len_max", self.queue_len_max == 0),
            ("connect_timeout", self.connect_timeout.is_zero()),
            ("ping_interval", self.ping_interval.is_zero()),
            ("reconnect_min", self.reconnect_min.is_zero()),
            ("limits_interval", self.limits_interval == Some(Duration::ZERO)),
        ];
        if let Some((key, _)) = zero.into_iter().find(|(_, is_zero)| *is_zero) {
            return Err(ConfigError::Zero { key });
        }
        if self.reconnect_max < self.reconnect_min {
            return Err(ConfigError::ReconnectOrder);
        }
        Ok(())
    }
}

/// An error in a [`BrokerConfig`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// Neither `servers` nor `srv` is set.
    #[error("servers: must not be empty")]
    NoServers,
    /// A URL requires TLS, but `tls` is not set.
    #[error("servers: {server} requires TLS, but tls is not configured")]
    TlsMissing {
        /// The URL.
        server: ServerUrl,
    },
    /// A value is zero that must not be zero.
    #[error("{key}: must not be zero")]
    Zero {
        /// The field's name.
        key: &'static str,
    },
    /// The shortest pause is longer than the longest.
    #[error("reconnect_max: must not be shorter than reconnect_min")]
    ReconnectOrder,
}

/// The TLS settings. The server's certificate must be valid for the host of its URL; the
/// [`ClientConfig`] verifies that.
#[derive(Clone)]
pub struct TlsOptions {
    config: watch::Receiver<Arc<ClientConfig>>,
    first: bool,
}

impl TlsOptions {
    /// Creates settings whose CAs and client certificate never change.
    pub fn fixed(config: Arc<ClientConfig>) -> Self {
        let (_, config) = watch::channel(config);
        Self::renewed(config)
    }

    /// Creates settings whose CAs and client certificate are renewed. Each connection uses the
    /// latest ones. When newer ones arrive, an open connection is replaced without loss.
    pub fn renewed(config: watch::Receiver<Arc<ClientConfig>>) -> Self {
        Self { config, first: false }
    }

    /// Starts TLS before the server sends INFO (`handshake_first` of nats-server).
    #[must_use]
    pub fn handshake_first(mut self) -> Self {
        self.first = true;
        self
    }

    pub(crate) fn latest(&self) -> Arc<ClientConfig> {
        self.config.borrow().clone()
    }

    /// Returns the latest settings. [`Self::superseded`] then waits for newer ones.
    pub(crate) fn take_latest(&mut self) -> Arc<ClientConfig> {
        self.config.borrow_and_update().clone()
    }

    /// Waits until there are newer settings than [`Self::take_latest`] returned. Waits forever if
    /// they can never change. Cancel-safe.
    pub(crate) async fn superseded(&mut self) {
        if self.config.changed().await.is_err() {
            std::future::pending().await
        }
    }

    pub(crate) fn is_first(&self) -> bool {
        self.first
    }
}

impl fmt::Debug for TlsOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsOptions").field("first", &self.first).finish_non_exhaustive()
    }
}
