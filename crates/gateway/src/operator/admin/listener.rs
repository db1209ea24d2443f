//! Listens for operators' connections, and finds out who connects.

use std::{
    collections::BTreeMap, net::SocketAddr, path::PathBuf, pin::Pin, sync::Arc, time::Duration,
};

use antiphon_admin::{Rights, Use};
use antiphon_identity::{CertificateDer, CredentialsError, Leaf, tls};
use rustls::ServerConfig;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream, UnixListener, UnixStream},
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;

use super::{
    Operator, WHO_MAX,
    socket::{self, Access, SocketError},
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
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Unix { listener: UnixListener, path: PathBuf, users: Arc<Users> },
    Tcp { listener: TcpListener, guard: Guard, files: Box<Files> },
}

/// The users of this machine that may connect, by name or number.
type Users = BTreeMap<String, Rights>;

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
        #[source]
        source: std::io::Error,
    },
    /// The certificate cannot be used.
    #[error("admin.tls")]
    Credentials(#[from] CredentialsError),
}

/// The certificate of the TCP listener, and the operators that may connect.
#[derive(Clone, Debug)]
pub(super) struct Guard {
    tls: Arc<ServerConfig>,
    operators: Arc<BTreeMap<String, Rights>>,
}

/// An accepted connection. Its operator has not been checked yet.
pub(super) enum Incoming {
    Unix(UnixStream, Arc<Users>),
    Tcp(TcpStream, Guard),
}

/// A stream of bytes in both directions.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl AdminListener {
    /// Starts to listen.
    ///
    /// # Errors
    /// Returns an error if the address is in use or cannot be used, or if the certificate is
    /// invalid.
    pub async fn open(
        admin: &config::Admin,
        certificates: &OwnCertificates,
    ) -> Result<Self, AdminListenError> {
        let kind = match admin {
            config::Admin::Unix { path, users } => {
                let access = if users.is_empty() { Access::Owner } else { Access::AllUsers };
                let listener = socket::listen_at(path, access)?;
                Kind::Unix { listener, path: path.clone(), users: Arc::new(users.clone()) }
            }
            config::Admin::Tcp { listen, tls, operators } => {
                let loaded = tls.credentials()?;
                let listener = TcpListener::bind(listen)
                    .await
                    .map_err(|source| AdminListenError::Listen { address: *listen, source })?;
                let tls_config = tls::admin_server_config(&loaded.credentials);
                let guard = Guard { tls: tls_config, operators: Arc::new(operators.clone()) };
                let files = (Use::Admin, tls.files.clone());
                let files = Files::new(files, &loaded, certificates.clone(), Box::new(|_| Ok(())));
                Kind::Tcp { listener, guard, files: Box::new(files) }
            }
        };
        Ok(Self { kind })
    }

    /// Returns the address if it is on TCP. The system may have chosen the port.
    #[must_use]
    pub fn address(&self) -> Option<SocketAddr> {
        match &self.kind {
            Kind::Unix { .. } => None,
            Kind::Tcp { listener, .. } => listener.local_addr().ok(),
        }
    }

    pub(super) async fn accept(&mut self) -> Incoming {
        loop {
            let incoming = match &mut self.kind {
                Kind::Unix { listener, users, .. } => {
                    let accepted = listener.accept().await;
                    accepted.map(|(stream, _)| Incoming::Unix(stream, Arc::clone(users)))
                }
                Kind::Tcp { listener, guard, files } => tokio::select! {
                    accepted = listener.accept() => {
                        accepted.map(|(stream, _)| Incoming::Tcp(stream, guard.clone()))
                    }
                    own = files.renewed() => {
                        guard.tls = tls::admin_server_config(&own);
                        continue;
                    }
                },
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

impl Drop for AdminListener {
    fn drop(&mut self) {
        if let Kind::Unix { path, .. } = &self.kind
            && let Err(error) = std::fs::remove_file(path)
        {
            tracing::debug!(%error, path = %path.display(), "cannot remove the admin socket");
        }
    }
}

impl Incoming {
    /// Returns the stream and its operator, who may have no rights. Returns `None` if the connection
    /// failed before the operator was known.
    pub(super) async fn open(self) -> Option<(Pin<Box<dyn Stream>>, Operator)> {
        match self {
            Self::Unix(stream, users) => {
                let peer = stream.peer_cred().ok()?;
                let uid = peer.uid();
                let name = users::name_of(uid);
                let rights = if uid == 0 || uid == rustix::process::geteuid().as_raw() {
                    Rights::all()
                } else {
                    rights_of(uid, name.as_deref(), &users)
                };
                let name = audit::local(&peer, name.as_deref());
                Some((Box::pin(stream), Operator { name, rights }))
            }
            Self::Tcp(stream, guard) => guard.open(stream).await,
        }
    }
}

impl Guard {
    /// Completes the TLS handshake and reads the operator's certificate. The CA may have issued
    /// certificates to many users and machines, so only those with a configured name have rights.
    async fn open(self, tcp: TcpStream) -> Option<(Pin<Box<dyn Stream>>, Operator)> {
        let handshake = TlsAcceptor::from(self.tls).accept(tcp);
        let stream = match timeout(HANDSHAKE_TIMEOUT, handshake).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => {
                tracing::warn!(%error, "TLS handshake with an operator failed");
                return None;
            }
            Err(_) => {
                tracing::warn!(timeout = ?HANDSHAKE_TIMEOUT, "TLS handshake with an operator timed out");
                return None;
            }
        };
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let names = certificate.map(names_of).unwrap_or_default();
        let known = names.iter().find_map(|name| Some((name, self.operators.get(name)?)));
        let (name, rights) = match known {
            Some((name, rights)) => (name.to_owned(), rights.clone()),
            None => (names.join(", ").chars().take(WHO_MAX).collect(), Rights::default()),
        };
        Some((Box::pin(stream), Operator { name: format!("{name} (certificate)"), rights }))
    }
}

/// Returns the rights that the configuration gives to a user of this machine. The number takes
/// precedence over the name.
fn rights_of(uid: u32, name: Option<&str>, users: &Users) -> Rights {
    let by_name = || users.get(name?);
    users.get(&uid.to_string()).or_else(by_name).cloned().unwrap_or_default()
}

fn names_of(certificate: &CertificateDer<'_>) -> Vec<String> {
    let Ok(leaf) = Leaf::parse(certificate) else { return Vec::new() };
    [leaf.common_names, leaf.dns_names, leaf.uris].concat()
}

#[cfg(test)]
mod tests {

    use antiphon_admin::Right;

    use super::*;

    #[test]
    fn users_have_the_rights_of_their_number_or_name() {
        let rights = |right: Right| Rights::from_iter([right]);
        let users: Users =
            [("ops".to_owned(), rights(Right::Change)), ("1004".to_owned(), rights(Right::Read))]
                .into();
        assert_eq!(rights_of(1001, Some("ops"), &users), rights(Right::Change));
        assert_eq!(rights_of(1004, None, &users), rights(Right::Read));
        assert_eq!(rights_of(1004, Some("ops"), &users), rights(Right::Read));
        assert!(rights_of(1005, Some("alice"), &users).is_empty());
        assert!(rights_of(1005, None, &users).is_empty());
    }
}
