//! Connections to servers, over TCP and TLS.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::dns::LOOK_UP_TIMEOUT;
use crate::error::{Error, plain};
use crate::tcp;
use crate::time::Deadline;

/// The time limit for each address to connect and to complete the TLS handshake.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection to a server: over TCP, TLS or a proxy.
pub type Stream = Box<dyn Duplex>;

/// A byte stream in both directions.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A server, as a URL names it.
pub(crate) struct Server {
    /// The name or address, without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
    /// `None` for plain TCP.
    pub(crate) tls: Option<Tls>,
}

/// The client side of a TLS handshake.
#[derive(Clone)]
pub(crate) struct Tls {
    connector: TlsConnector,
    name: ServerName<'static>,
}

impl Server {
    /// Returns the server of an `http` or `https` URL. `tls` contains the TLS settings for `https`.
    pub(crate) fn of(url: &Uri, tls: Option<&Arc<ClientConfig>>) -> Result<Self, Error> {
        let host = url.host().filter(|host| !host.is_empty());
        let host = host.ok_or_else(|| Error::new("the URL has no host"))?;
        let host = host.trim_matches(['[', ']']).to_owned();
        let (tls, port) = match url.scheme_str() {
            Some("http") => (None, 80),
            Some("https") => {
                let config = tls.ok_or_else(|| Error::new("https requires TLS settings"))?;
                let name = ServerName::try_from(host.clone()).map_err(|_| {
                    Error::new("the host is not a valid name for a TLS certificate")
                })?;
                (Some(Tls { connector: TlsConnector::from(Arc::clone(config)), name }), 443)
            }
            Some(_) | None => {
                return Err(Error::new("the URL must begin with https:// or http://"));
            }
        };
        Ok(Self { host, port: url.port_u16().unwrap_or(port), tls })
    }

    /// Returns `host:port`, with brackets around an IPv6 address.
    pub(crate) fn authority(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    /// Connects to the first address that answers.
    pub(crate) async fn connect(&self, deadline: Deadline) -> Result<Stream, Error> {
        let place = (self.host.as_str(), self.port);
        let addresses = tcp::resolve(place, 0, deadline.left()).await?;
        self.connect_any(addresses, deadline).await
    }

    /// Looks up the name, and then connects within `limit`.
    pub(crate) async fn connect_after_look_up(&self, limit: Duration) -> Result<Stream, Error> {
        let addresses = tcp::resolve((self.host.as_str(), self.port), 0, LOOK_UP_TIMEOUT).await?;
        self.connect_any(addresses, Deadline::after(limit)).await
    }

    /// Connects to the first of these addresses that answers.
    pub(crate) async fn connect_any(
        &self,
        mut addresses: VecDeque<SocketAddr>,
        deadline: Deadline,
    ) -> Result<Stream, Error> {
        let attempt = |address| {
            // At the deadline, all attempts end, so that the error names their addresses.
            let limit = ADDRESS_TIMEOUT.min(deadline.left());
            tcp::within(limit, open(address, self.tls.clone()))
        };
        let (stream, _) = tcp::first(&mut addresses, attempt).await.map_err(tcp::of_all)?;
        Ok(stream)
    }
}

async fn open(address: SocketAddr, tls: Option<Tls>) -> io::Result<Stream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    match tls {
        Some(tls) => tls.start(stream).await,
        None => Ok(Box::new(stream)),
    }
}

impl Tls {
    /// Makes the handshake over an open connection.
    pub(crate) async fn start(self, stream: impl Duplex + 'static) -> io::Result<Stream> {
        let failed = |error| io::Error::other(format!("TLS: {}", plain(&error)));
        Ok(Box::new(self.connector.connect(self.name, stream).await.map_err(failed)?))
    }
}
