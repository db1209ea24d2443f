//! Listens for operators' connections, and finds out who connects.

use std::{net::SocketAddr, path::PathBuf, pin::Pin, sync::Arc, time::Duration};

use antiphon_admin::Use;
use antiphon_host::disk;
use antiphon_https::Duplex;
use antiphon_identity::{CertificateDer, CredentialsError, IdentityError, Leaf, tls};
use rustls::ServerConfig;
use tokio::{
    net::{TcpListener, TcpStream, UnixListener, UnixStream},
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;

use super::{
    operators::{Operators, Peer},
    socket::{self, Access, SocketError},
    sudo,
};
use crate::{
    audit, config,
    credentials::{certificates::OwnCertificates, renewal::Files},
    users,
};

/// Time limit for a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after the system could not accept a connection. It has run out of file descriptors, so the
/// next attempt would fail immediately.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A listener for operators' connections. Removes the file of its Unix socket when it is dropped.
#[derive(Debug)]
pub struct AdminListener {
    socket: Option<(UnixListener, PathBuf)>,
    port: Option<Port>,
    pub(crate) operators: Operators,
}

#[derive(Debug)]
struct Port {
    listener: TcpListener,
    tls: Arc<ServerConfig>,
    files: Box<Files>,
}

/// The reason why the gateway cannot listen for operators.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminListenError {
    /// The Unix socket cannot be opened.
    #[error(transparent)]
    Socket(#[from] SocketError),
    /// The TCP address cannot be used.
    #[error("admin.listen: cannot listen on {address}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error of the system.
        source: std::io::Error,
    },
    /// The certificate cannot be used.
    #[error("admin.tls")]
    Credentials(#[from] CredentialsError),
}

/// An accepted connection. Its operator has not been checked yet.
pub(super) enum Incoming {
    Unix(UnixStream),
    Tcp(TcpStream, Arc<ServerConfig>),
}

impl AdminListener {
    /// Starts to listen.
    pub async fn open(
        admin: &config::Admin,
        certificates: &OwnCertificates,
    ) -> Result<Self, AdminListenError> {
        let (port, access) = match admin {
            config::Admin::Unix { users, .. } => (None, Access::of(users)),
            config::Admin::Tcp { listen, tls, .. } => {
                let loaded = tls.credentials()?;
                let listener = TcpListener::bind(listen)
                    .await
                    .map_err(|source| AdminListenError::Listen { address: *listen, source })?;
                let tls_config = tls::admin_server_config(&loaded.credentials);
                let files = (Use::Admin, tls.files.clone());
                let files = Files::new(files, &loaded, certificates.clone(), Box::new(|_| Ok(())));
                // The rights are those of certificates, whose names must not pass for those of users.
                (Some(Port { listener, tls: tls_config, files: Box::new(files) }), Access::Owner)
            }
        };
        let socket = match admin.socket() {
            Some(path) => Some((socket::listen_at(path, access)?, path.clone())),
            None => None,
        };
        users::preload();
        Ok(Self { socket, port, operators: Operators::new(admin) })
    }

    /// Returns the address on TCP, if there is one. The system may have chosen the port.
    pub fn address(&self) -> Option<SocketAddr> {
        self.port.as_ref()?.listener.local_addr().ok()
    }

    pub(super) async fn accept(&mut self) -> Incoming {
        loop {
            let on_socket = async { Some(self.socket.as_ref()?.0.accept().await) };
            let on_port = async { Some(self.port.as_mut()?.accept().await) };
            let incoming = tokio::select! {
                Some(accepted) = on_socket => accepted.map(|(stream, _)| Incoming::Unix(stream)),
                Some(accepted) = on_port => accepted,
            };
            match incoming {
                Ok(incoming) => return incoming,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept an operator's connection");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

impl Port {
    /// Accepts a connection, and meanwhile takes renewed certificates into use.
    async fn accept(&mut self) -> std::io::Result<Incoming> {
        loop {
            tokio::select! {
                accepted = self.listener.accept() => {
                    return Ok(Incoming::Tcp(accepted?.0, Arc::clone(&self.tls)));
                }
                own = self.files.renewed() => self.tls = tls::admin_server_config(&own),
            }
        }
    }
}

impl Drop for AdminListener {
    fn drop(&mut self) {
        if let Some((_, path)) = &self.socket
            && let Err(error) = disk::access(path, || std::fs::remove_file(path))
        {
            tracing::debug!(%error, path = %path.display(), "cannot remove the admin socket");
        }
    }
}

impl Incoming {
    /// Returns the stream and its other end. Returns `None` if the connection failed before that was
    /// known.
    pub(super) async fn open(self) -> Option<(Pin<Box<dyn Duplex>>, Peer)> {
        match self {
            Self::Unix(stream) => {
                let peer = stream.peer_cred().ok()?;
                let uid = peer.uid();
                let name = users::name_of(uid).await;
                let mut description = audit::local(&peer, name.as_deref());
                if let Some(user) = sudo::invoking_user(&stream, uid) {
                    description = format!("{description}, sudo by {user}");
                }
                Some((Box::pin(stream), Peer::User { uid, name, description }))
            }
            Self::Tcp(stream, tls) => handshake(stream, tls).await,
        }
    }
}

/// Completes the TLS handshake and reads the operator's certificate.
async fn handshake(tcp: TcpStream, tls: Arc<ServerConfig>) -> Option<(Pin<Box<dyn Duplex>>, Peer)> {
    let stream = match timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from(tls).accept(tcp)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => {
            // Health checks of load balancers present no certificate.
            match IdentityError::in_error(&error) {
                None | Some(IdentityError::NoCertificate) => {
                    tracing::debug!(%error, "TLS handshake with an operator failed");
                }
                Some(_) => tracing::warn!(%error, "TLS handshake with an operator failed"),
            }
            return None;
        }
        Err(_) => {
            tracing::debug!(timeout = ?HANDSHAKE_TIMEOUT, "TLS handshake with an operator timed out");
            return None;
        }
    };
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let names = certificate.map(names_of).unwrap_or_default();
    Some((Box::pin(stream), Peer::Certificate(names)))
}

fn names_of(certificate: &CertificateDer<'_>) -> Vec<String> {
    let Ok(leaf) = Leaf::parse(certificate) else { return Vec::new() };
    [leaf.common_names, leaf.dns_names, leaf.uris].concat()
}
