//! TLS 1.3 over TCP, with certificates on both sides.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use antiphon_core::Endpoint;
use antiphon_https::tcp;
use antiphon_identity::{
    CertificateDer, Credentials, IdentityError, Lifetime, Names, PeerIdentity, earliest_expiry,
    tls::{RejectedPeer, link_client_config, link_server_config},
};
use futures_util::TryFutureExt as _;
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{
    net::{TcpListener, TcpSocket, TcpStream},
    sync::watch,
    time::Instant,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{
    config::LinkConfig,
    peer_certificates::PeerCertificates,
    port::Via,
    proxy::LinkProxy,
    setup_error::SetupError,
    socket::{self, LinkSocket},
    stream::{ByteStream, ErrorRecordingStream, Side, WireState, counting},
    transport::{Authenticated, Destination},
};

/// The reason why an address outside the limit is not dialled.
const NOT_ALLOWED: &str = "[link] dial_only of the dialling gateway does not list this address";

/// A transport over sockets, with certificates.
#[derive(Debug)]
pub struct TlsTransport {
    /// The listener. The caller binds it, so that a port that is in use prevents the start.
    pub listener: TcpListener,
    /// The TLS settings, which are read at each handshake. New ones apply from the next handshake
    /// on.
    pub tls: watch::Receiver<LinkTls>,
}

/// The TLS settings for a handshake. They are replaced when certificates are renewed. Cheap to
/// clone.
#[derive(Clone, Debug)]
pub struct LinkTls {
    client: Arc<ClientConfig>,
    names: Arc<Names>,
    own: Credentials,
}

impl LinkTls {
    /// Creates settings that present these credentials, and verify peers with them and with
    /// `names`.
    #[must_use]
    pub fn new(credentials: &Credentials, names: &Arc<Names>) -> Self {
        Self {
            client: link_client_config(credentials, names),
            names: Arc::clone(names),
            own: credentials.clone(),
        }
    }

    /// Returns the identity in a peer's certificate chain, and when the first certificate of either
    /// side expires.
    fn peer(
        &self,
        chain: Option<&[CertificateDer<'_>]>,
    ) -> Result<(PeerIdentity, PeerCertificates), SetupError> {
        let refused = |error: IdentityError| SetupError::refused(error.kind(), error.to_string());
        let identity = self.own.trust().identify_peer(&self.names, chain).map_err(refused)?;
        let chain = chain.unwrap_or_default();
        let peer = Lifetime::from(earliest_expiry(chain).map_err(refused)?);
        let not_after = peer.end.min(Duration::from_secs(self.own.not_after().as_secs()));
        let chain = chain.iter().map(|certificate| certificate.clone().into_owned()).collect();
        Ok((identity, PeerCertificates { chains: vec![chain], peer: Some(peer), not_after }))
    }
}

impl TlsTransport {
    pub(super) fn split(self, config: &LinkConfig) -> (Self, Dialer) {
        let (connect_timeout, proxy) = (config.connect_timeout, config.proxy.clone());
        let dialer = Dialer { tls: self.tls.clone(), connect_timeout, proxy };
        (self, dialer)
    }

    pub(super) async fn accept(&mut self) -> io::Result<Incoming> {
        let (tcp, address) = self.listener.accept().await?;
        Ok(Incoming {
            tcp,
            address,
            tls: self.tls.borrow().clone(),
            rejected: RejectedPeer::default(),
        })
    }
}

/// A TCP connection before the TLS handshake.
pub(crate) struct Incoming {
    tcp: TcpStream,
    address: SocketAddr,
    tls: LinkTls,
    rejected: RejectedPeer,
}

impl Incoming {
    pub(super) fn rejected(&self) -> RejectedPeer {
        self.rejected.clone()
    }

    pub(super) fn address(&self) -> String {
        self.address.to_string()
    }

    pub(super) async fn authenticate(self) -> Result<Authenticated, SetupError> {
        let wire = Arc::new(socket::prepare(&self.tcp)?);
        let config = link_server_config(&self.tls.own, &self.tls.names, self.rejected);
        let acceptor = TlsAcceptor::from(config);
        let handshake = acceptor.accept(counting(self.tcp, &wire));
        let handshake = handshake.map_err(|error| SetupError::in_handshake(&error));
        let stream = wire.while_progressing(Side::Accepting, handshake).await?;
        let peer = self.tls.peer(stream.get_ref().1.peer_certificates())?;
        Ok(authenticated(Box::new(stream), wire, peer, self.address.to_string()))
    }
}

/// The dialling half.
#[derive(Clone)]
pub(crate) struct Dialer {
    tls: watch::Receiver<LinkTls>,
    connect_timeout: Duration,
    proxy: Option<LinkProxy>,
}

impl Dialer {
    /// Adds the likely cause if the peer has rejected the dates of our certificate.
    pub(super) fn explain(&self, error: SetupError) -> SetupError {
        error.with_own_dates(&self.tls.borrow().own)
    }

    pub(super) async fn dial(
        &self,
        Destination { endpoint, via, limit, segment_bytes_max }: Destination<'_>,
    ) -> Result<Authenticated, SetupError> {
        let failed = |reason: String| {
            SetupError::unreachable(format!("cannot connect to {endpoint}: {reason}"))
        };
        let proxy = self.proxy.as_ref().filter(|proxy| via == Via::Proxy && proxy.serves(endpoint));
        // A name that is not listed may still have listed addresses, but a proxy does not show them.
        let unlisted = limit.filter(|limit| !limit.allows(endpoint));
        if unlisted.is_some_and(|limit| proxy.is_some() || !limit.has_networks(endpoint.port())) {
            return Err(failed(NOT_ALLOWED.to_owned()));
        }
        if let Some(proxy) = proxy {
            let started = Instant::now();
            // The proxy needs as much time to connect as this gateway would.
            let stream = proxy.connect(endpoint, 2 * self.connect_timeout).await.map_err(failed)?;
            // The line behind a proxy is unknown, but the proxy's connection has crossed it once.
            let wire = WireState::new(LinkSocket::default(), started.elapsed());
            return self.authenticate(endpoint, stream, wire).await;
        }
        let timeout = self.connect_timeout;
        let addresses = tcp::resolve_peer((endpoint.host(), endpoint.port()), timeout).await;
        let mut addresses = addresses.map_err(|error| failed(error.to_string()))?;
        addresses.retain(|address| unlisted.is_none_or(|limit| limit.allows_address(*address)));
        if addresses.is_empty() {
            return Err(failed(NOT_ALLOWED.to_owned()));
        }
        let prepare = move |tcp: &TcpSocket| socket::limit_segments(tcp, segment_bytes_max);
        let authenticate = |tcp: TcpStream| async move {
            let wire = socket::prepare(&tcp)?;
            self.authenticate(endpoint, tcp, wire).await
        };
        let dialled = tcp::open_any(addresses, timeout, prepare, authenticate).await;
        dialled.unwrap_or_else(|error| Err(failed(error.to_string())))
    }

    async fn authenticate(
        &self,
        endpoint: &Endpoint,
        stream: impl ByteStream + 'static,
        wire: WireState,
    ) -> Result<Authenticated, SetupError> {
        let wire = Arc::new(wire);
        let tls = self.tls.borrow().clone();
        let handshake = TlsConnector::from(Arc::clone(&tls.client))
            .connect(server_name(endpoint)?, counting(stream, &wire))
            .map_err(|error| SetupError::in_handshake(&error));
        let stream = wire.while_progressing(Side::Dialling, handshake).await?;
        let peer = tls.peer(stream.get_ref().1.peer_certificates())?;
        Ok(authenticated(Box::new(stream), wire, peer, endpoint.to_string()))
    }
}

/// Returns the server name for the handshake, by which some relays route. It is not compared with
/// the certificate.
fn server_name(endpoint: &Endpoint) -> Result<ServerName<'static>, SetupError> {
    ServerName::try_from(endpoint.host().to_owned()).map_err(|_| {
        SetupError::unreachable(format!("{endpoint}: the host is not a valid TLS server name"))
    })
}

fn authenticated(
    stream: Box<dyn ByteStream>,
    wire: Arc<WireState>,
    (peer, certificates): (PeerIdentity, PeerCertificates),
    address: String,
) -> Authenticated {
    let io = ErrorRecordingStream::new(stream, Arc::clone(&wire));
    Authenticated { io, wire, peer, address, certificates }
}
