//! Links: the mutually authenticated pairs of connections to other gateways.
//!
//! [`start`] returns a [`LinkHandle`], which takes [`LinkCommand`]s without waiting, and
//! [`LinkEvents`]. A link consists of two connections, control and data. Each is HTTP/2 over TLS
//! 1.3 with certificates on both sides, and carries one gRPC call:
//!
//! ```text
//!  dialler                                 answerer
//!     │── TLS, Control: Hello ───────────────▶│  checks fabric, version, certificate
//!     │◀───────────── Welcome (hello, token) ─│
//!     │── TLS, Data: DataHello (token) ──────▶│  same certificate identity? the link is up
//!     │◀──────────────────────── DataWelcome ─│
//!     │  the link is up                       │
//! ```
//!
//! The same code runs over sockets and, with the feature `in-memory`, over a simulated network in
//! which a test sets certificates, delays and outages.

mod acceptor;
mod chains;
mod compress;
mod config;
mod context;
mod dial;
mod dial_limit;
mod entry_budget;
mod established;
mod events;
mod expand;
mod handle;
mod handshake_limit;
mod hello_check;
mod http2;
#[cfg(feature = "in-memory")]
pub mod memory;
mod outbox;
mod packet_sizes;
mod peer_certificates;
mod pending;
pub mod port;
mod proxy;
mod reader;
pub mod reasons;
mod registry;
mod repoll;
mod server;
mod setup_error;
mod socket;
mod stats;
mod stream;
mod tasks;
mod tcp_info;
mod tls;
mod transport;
mod wire_sizes;

pub use compress::Compressor;
pub use config::LinkConfig;
pub use dial_limit::{AddressPattern, DialLimit};
pub(crate) use dial_limit::{HostPattern, unbracketed};
pub use events::LinkEvents;
pub use expand::{ExpandError, Expander, Frames};
pub use handle::{LinkHandle, Links, start};
pub use peer_certificates::PeerCertificates;
pub use port::{AdvertRefusal, LinkCommand, LinkEvent, Notary, Via};
pub use proxy::{LinkProxy, ProxyLogin};
pub(crate) use setup_error::SetupError;
pub use stats::LinkCounters;
pub use tls::{LinkTls, TlsTransport};
pub use transport::Transport;
