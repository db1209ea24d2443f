//! A simulated network inside this process, for tests of the whole daemon under paused time.
//!
//! Everything above TLS is the production code: HTTP/2, hellos, batches and queues. The test sets
//! the identity of each gateway, which otherwise comes from its certificate.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use antiphon_core::{CONNECT_TIMEOUT, Endpoint};
use antiphon_identity::{Lifetime, PeerIdentity};
use tokio::{
    io::{DuplexStream, duplex},
    sync::{mpsc, watch},
    time::timeout,
};

use super::{
    peer_certificates::PeerCertificates,
    setup_error::SetupError,
    stream::{ErrorRecordingStream, WireState, counting},
    transport::Authenticated,
};
use pump::pump;

mod pump;

/// Limit for connections that wait to be accepted at one endpoint.
const BACKLOG: usize = 128;
/// Size of a connection's buffers in each direction, in bytes, like those of a socket.
const BUFFER_BYTES: usize = 256 << 10;

/// A simulated network. All clones share it.
#[derive(Clone, Debug, Default)]
pub struct MemoryNetwork {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Debug, Default)]
struct Inner {
    gateways: BTreeMap<Endpoint, Gateway>,
    /// The paths, by sending and receiving endpoint.
    paths: BTreeMap<(Endpoint, Endpoint), watch::Sender<Path>>,
}

#[derive(Clone, Debug)]
struct Gateway {
    identity: PeerIdentity,
    not_after: Duration,
    lifetime: Option<Lifetime>,
    backlog: mpsc::Sender<Incoming>,
}

/// The path in one direction between two endpoints.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Path {
    /// The time that bytes travel.
    pub delay: Duration,
    /// The condition of the path.
    pub condition: Condition,
}

/// The condition of a path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    /// Bytes arrive.
    #[default]
    Open,
    /// Bytes are held back until the path is open again, as TCP would keep repeating them.
    BlackHole,
    /// Connections break, and new ones fail.
    Cut,
}

/// One gateway's part of a [`MemoryNetwork`]: its endpoint, and an identity that needs no proof.
#[derive(Debug)]
pub struct MemoryTransport {
    network: MemoryNetwork,
    endpoint: Endpoint,
    identity: PeerIdentity,
    not_after: Duration,
    arrivals: mpsc::Receiver<Incoming>,
}

impl MemoryNetwork {
    /// Creates a network without endpoints, in which every path is open and has no delay.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a gateway at an endpoint. `not_after` is when its simulated certificate expires, since
    /// 1970-01-01 UTC. It replaces any gateway that was there before.
    pub fn add_gateway(
        &self,
        endpoint: Endpoint,
        identity: PeerIdentity,
        not_after: Duration,
    ) -> MemoryTransport {
        let (backlog, arrivals) = mpsc::channel(BACKLOG);
        let gateway = Gateway { identity: identity.clone(), not_after, lifetime: None, backlog };
        self.lock().gateways.insert(endpoint.clone(), gateway);
        MemoryTransport { network: self.clone(), endpoint, identity, not_after, arrivals }
    }

    /// Sets the lifetime of the certificate that the gateway at this endpoint presents to gateways
    /// that dial it. Applies from the next handshake on.
    pub fn set_lifetime(&self, endpoint: &Endpoint, lifetime: Lifetime) {
        if let Some(gateway) = self.lock().gateways.get_mut(endpoint) {
            (gateway.not_after, gateway.lifetime) = (lifetime.end, Some(lifetime));
        }
    }

    /// Changes the path in one direction, for existing and new connections.
    pub fn set(&self, from: &Endpoint, to: &Endpoint, path: Path) {
        self.lock().path(from, to).send_replace(path);
    }

    /// Changes the paths in both directions.
    pub fn set_both(&self, endpoint: &Endpoint, other: &Endpoint, path: Path) {
        self.set(endpoint, other, path);
        self.set(other, endpoint, path);
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    fn path(&mut self, from: &Endpoint, to: &Endpoint) -> &watch::Sender<Path> {
        self.paths
            .entry((from.clone(), to.clone()))
            .or_insert_with(|| watch::Sender::new(Path::default()))
    }
}

impl MemoryTransport {
    pub(super) fn split(self) -> (Listener, Dialer) {
        let dialer = Dialer {
            network: self.network,
            endpoint: self.endpoint,
            identity: self.identity,
            not_after: self.not_after,
        };
        (Listener { arrivals: self.arrivals }, dialer)
    }
}

/// The accepting half.
pub(crate) struct Listener {
    arrivals: mpsc::Receiver<Incoming>,
}

impl Listener {
    pub(super) async fn accept(&mut self) -> io::Result<Incoming> {
        match self.arrivals.recv().await {
            Some(incoming) => Ok(incoming),
            // Another gateway has replaced this one, so no more connections arrive.
            None => std::future::pending().await,
        }
    }
}

/// An incoming connection, and the gateway that opened it.
#[derive(Debug)]
pub(crate) struct Incoming {
    stream: DuplexStream,
    from: Endpoint,
    identity: PeerIdentity,
    not_after: Duration,
}

impl Incoming {
    pub(super) fn address(&self) -> String {
        self.from.to_string()
    }

    pub(super) fn authenticate(self) -> Authenticated {
        let certificates =
            PeerCertificates { chains: Vec::new(), peer: None, not_after: self.not_after };
        authenticated(self.stream, self.identity, certificates, self.from.to_string())
    }
}

/// The dialling half.
#[derive(Clone, Debug)]
pub(crate) struct Dialer {
    network: MemoryNetwork,
    endpoint: Endpoint,
    identity: PeerIdentity,
    not_after: Duration,
}

impl Dialer {
    pub(super) async fn dial(&self, to: &Endpoint) -> Result<Authenticated, SetupError> {
        let (there, back, gateway) = {
            let mut network = self.network.lock();
            let there = network.path(&self.endpoint, to).subscribe();
            let back = network.path(to, &self.endpoint).subscribe();
            let gateway = network.gateways.get(to).cloned();
            (there, back, gateway)
        };
        let refused =
            || SetupError::unreachable(format!("cannot connect to {to}: no gateway there"));
        let gateway = gateway.ok_or_else(refused)?;
        let failed = |why| SetupError::unreachable(format!("cannot connect to {to}: {why}"));
        let connected = timeout(CONNECT_TIMEOUT, pump::shake_hands(there.clone(), back.clone()));
        connected
            .await
            .map_err(|_| failed("no answer in time"))?
            .map_err(|_| failed("the path is cut"))?;
        let not_after = gateway.not_after.min(self.not_after);
        let (near, near_wire) = duplex(BUFFER_BYTES);
        let (far, far_wire) = duplex(BUFFER_BYTES);
        tokio::spawn(pump(near_wire, far_wire, there, back));
        let (identity_here, from) = (self.identity.clone(), self.endpoint.clone());
        let incoming = Incoming { stream: far, from, identity: identity_here, not_after };
        gateway.backlog.try_send(incoming).map_err(|_| refused())?;
        let certificates =
            PeerCertificates { chains: Vec::new(), peer: gateway.lifetime, not_after };
        Ok(authenticated(near, gateway.identity, certificates, to.to_string()))
    }
}

fn authenticated(
    stream: DuplexStream,
    peer: PeerIdentity,
    certificates: PeerCertificates,
    address: String,
) -> Authenticated {
    let wire: Arc<WireState> = Arc::default();
    let io = ErrorRecordingStream::new(Box::new(counting(stream, &wire)), Arc::clone(&wire));
    Authenticated { io, wire, peer, address, certificates }
}
