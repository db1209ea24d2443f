//! Opens authenticated byte streams, over TLS or over a simulated network.

use std::{io, sync::Arc};

use antiphon_core::Endpoint;
use antiphon_identity::PeerIdentity;

#[cfg(feature = "in-memory")]
use super::memory::{self, MemoryTransport};
use super::{
    config::LinkConfig,
    dial_limit::DialLimit,
    peer_certificates::PeerCertificates,
    port::Via,
    setup_error::SetupError,
    stream::{ErrorRecordingStream, WireState},
    tls::{self, TlsTransport},
};

/// The source of the links' connections.
#[derive(Debug)]
pub enum Transport {
    /// Sockets and certificates.
    Tls(TlsTransport),
    /// A simulated network inside this process.
    #[cfg(feature = "in-memory")]
    Memory(MemoryTransport),
}

/// A connection whose peer is authenticated.
pub(crate) struct Authenticated {
    pub(crate) io: ErrorRecordingStream,
    pub(crate) wire: Arc<WireState>,
    /// The identity in the peer's certificate.
    pub(crate) peer: PeerIdentity,
    /// The peer's address, for people.
    pub(crate) address: String,
    /// The peer's certificates, and when the first certificate of either side expires.
    pub(crate) certificates: PeerCertificates,
}

/// The address to dial, and how to reach it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Destination<'a> {
    pub(crate) endpoint: &'a Endpoint,
    pub(crate) via: Via,
    /// The limit that applies, if another gateway chose the endpoint.
    pub(crate) limit: Option<&'a DialLimit>,
    /// The largest TCP segment; `None` for the system's choice.
    pub(crate) segment_bytes_max: Option<u32>,
}

/// The accepting half.
pub(crate) enum Listener {
    Tls(TlsTransport),
    #[cfg(feature = "in-memory")]
    Memory(memory::Listener),
}

/// The dialling half.
#[derive(Clone)]
pub(crate) enum Dialer {
    Tls(tls::Dialer),
    #[cfg(feature = "in-memory")]
    Memory(memory::Dialer),
}

/// An incoming connection whose peer is not authenticated yet.
pub(crate) enum Incoming {
    Tls(tls::Incoming),
    #[cfg(feature = "in-memory")]
    Memory(memory::Incoming),
}

impl Transport {
    pub(crate) fn split(self, config: &LinkConfig) -> (Listener, Dialer) {
        match self {
            Self::Tls(tls) => {
                let (listener, dialer) = tls.split(config);
                (Listener::Tls(listener), Dialer::Tls(dialer))
            }
            #[cfg(feature = "in-memory")]
            Self::Memory(memory) => {
                let (listener, dialer) = memory.split();
                (Listener::Memory(listener), Dialer::Memory(dialer))
            }
        }
    }
}

impl Listener {
    /// Waits for the next connection. Cancel safe.
    pub(crate) async fn accept(&mut self) -> io::Result<Incoming> {
        match self {
            Self::Tls(listener) => listener.accept().await.map(Incoming::Tls),
            #[cfg(feature = "in-memory")]
            Self::Memory(listener) => listener.accept().await.map(Incoming::Memory),
        }
    }
}

impl Incoming {
    /// Returns the place that names the peer if its certificate is rejected.
    pub(crate) fn rejected(&self) -> antiphon_identity::tls::RejectedPeer {
        match self {
            Self::Tls(incoming) => incoming.rejected(),
            #[cfg(feature = "in-memory")]
            Self::Memory(_) => antiphon_identity::tls::RejectedPeer::default(),
        }
    }

    /// Returns the peer's address, for people.
    pub(crate) fn address(&self) -> String {
        match self {
            Self::Tls(incoming) => incoming.address(),
            #[cfg(feature = "in-memory")]
            Self::Memory(incoming) => incoming.address(),
        }
    }

    /// Authenticates the peer.
    pub(crate) async fn authenticate(self) -> Result<Authenticated, SetupError> {
        match self {
            Self::Tls(incoming) => incoming.authenticate().await,
            #[cfg(feature = "in-memory")]
            Self::Memory(incoming) => Ok(incoming.authenticate()),
        }
    }
}

impl Dialer {
    /// Adds to the error of a dial what only our own certificate shows.
    pub(crate) fn explain(&self, error: SetupError) -> SetupError {
        match self {
            Self::Tls(dialer) => dialer.explain(error),
            #[cfg(feature = "in-memory")]
            Self::Memory(_) => error,
        }
    }

    /// Connects to an endpoint, and authenticates the gateway that answers.
    pub(crate) async fn dial(
        &self,
        destination: Destination<'_>,
    ) -> Result<Authenticated, SetupError> {
        match self {
            Self::Tls(dialer) => dialer.dial(destination).await,
            #[cfg(feature = "in-memory")]
            Self::Memory(dialer) => dialer.dial(destination.endpoint).await,
        }
    }
}
