//! Tests the addresses that the gateway listens on or dials.

use std::{collections::VecDeque, io::ErrorKind, net::SocketAddr, time::Duration};

use antiphon_admin::DialCause;
use antiphon_core::Endpoint;
use antiphon_errors::with_sources;
use antiphon_https::{Duplex, dns::LOOK_UP_TIMEOUT, tcp};
use antiphon_identity::tls::link_client_config;
use futures_util::future::join_all;
use rustls::pki_types::ServerName;
use tokio::{io::AsyncReadExt as _, net::TcpListener, time::timeout};
use tokio_rustls::TlsConnector;

use crate::{
    config::Config, credentials::certificates::OwnCertificates, link::SetupError,
    operator::admin::AdminListener,
};

/// Time limit for each look-up of a name, and for each of its addresses to answer.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit for a proxy, as in a running gateway. It includes the look-ups of both names.
const PROXY_TIMEOUT: Duration = antiphon_core::CONNECT_TIMEOUT.saturating_mul(2);
/// Time limit for the handshake. Longer than [`TIMEOUT`], after which the next address is tried.
const GREETING_TIMEOUT: Duration = Duration::from_secs(6);

/// The result for an address to listen on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenResult {
    /// The configuration key, such as `link.listen`.
    pub setting: &'static str,
    /// The address.
    pub address: String,
    /// The reason why the gateway cannot listen there; `None` if it can.
    pub error: Option<String>,
}

/// The result for a seed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SeedResult {
    /// The address.
    pub address: String,
    /// The reason why its name cannot be resolved; `None` if it can.
    pub unresolved: Option<String>,
    /// The gateway that answers, or the reason why no gateway of the fabric does; `None` if that
    /// was not tested.
    pub answer: Option<Result<String, String>>,
    /// The cause, if the test has failed.
    pub cause: DialCause,
    /// True if no connection was possible. False if something answers, even if it is not a gateway
    /// of the fabric.
    pub silent: bool,
    /// The subject of the CA that issued our certificate, if one side refused the other.
    pub own_ca: Option<String>,
    /// True if the proxy did not connect us.
    pub proxy_failed: bool,
}

/// The result for the address that other gateways dial.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AdvertiseResult {
    /// The address.
    pub address: String,
    /// The reason why its name cannot be resolved; `None` if it can.
    pub unresolved: Option<String>,
    /// True if it is a loopback address, which other hosts cannot dial.
    pub loopback: bool,
    /// True if it is an IPv6 address, while the gateway listens for IPv4 only.
    pub ipv6_only: bool,
}

/// Listens on each address for a moment.
pub(super) async fn listen(config: &Config) -> Vec<ListenResult> {
    let mut tries = vec![bind("link.listen", config.link.listen).await];
    if let Some(http) = config.http {
        tries.push(bind("http.listen", http).await);
    }
    let address = match &config.admin {
        crate::config::Admin::Unix { path, .. } => format!("unix:{}", path.display()),
        crate::config::Admin::Tcp { listen, .. } => listen.to_string(),
    };
    let listener = AdminListener::open(&config.admin, &OwnCertificates::default()).await;
    let error = listener.err().map(|error| with_sources(&error));
    tries.push(ListenResult { setting: "admin.listen", address, error });
    tries
}

async fn bind(setting: &'static str, address: SocketAddr) -> ListenResult {
    let error = TcpListener::bind(address).await.err().map(|error| error.to_string());
    ListenResult { setting, address: address.to_string(), error }
}

/// Resolves and dials all seeds at the same time.
pub(super) async fn seeds(config: &Config) -> Vec<SeedResult> {
    join_all(config.seeds.iter().map(|seed| test_seed(config, seed.clone()))).await
}

async fn test_seed(config: &Config, seed: Endpoint) -> SeedResult {
    let address = seed.to_string();
    let mut result = SeedResult { address, ..SeedResult::default() };
    let proxy = config.link.proxy.as_ref().filter(|proxy| proxy.serves(&seed));
    let greeted = match proxy {
        // The proxy resolves the name.
        Some(proxy) => match proxy.connect(&seed, PROXY_TIMEOUT).await {
            Ok(stream) => greet(config, &seed, stream).await,
            Err(why) => {
                result.proxy_failed = true;
                Err(GreetError::Local(why))
            }
        },
        None => {
            if let Err(why) = resolve(&seed).await {
                result.unresolved = Some(why);
                result.cause = DialCause::UnknownHost;
                return result;
            }
            let place = (seed.host(), seed.port());
            match tcp::open_with(place, TIMEOUT, |tcp| greet(config, &seed, tcp)).await {
                Ok(greeted) => greeted,
                Err(error) => {
                    result.silent = true;
                    result.cause = if error.kind() == ErrorKind::ConnectionRefused {
                        DialCause::NotListening
                    } else {
                        DialCause::Unreachable
                    };
                    Err(GreetError::Local(error.to_string()))
                }
            }
        }
    };
    if let Err(GreetError::Refused(error)) = &greeted {
        result.cause = error.cause();
    }
    result.answer = Some(greeted.map_err(|error| match error {
        GreetError::Refused(error) => match config.link.tls.credentials() {
            Ok(own) => {
                result.own_ca = Some(own.credentials.leaf().issuer.clone());
                error.with_own_dates(&own.credentials).to_string()
            }
            Err(_) => error.to_string(),
        },
        GreetError::Local(why) => why,
    }));
    result
}

/// The reason why a greeting failed.
enum GreetError {
    /// One of the two sides refused the other, or the connection broke.
    Refused(SetupError),
    /// There was no connection, or no greeting with our own files or settings.
    Local(String),
}

/// Greets a gateway, and limits the time for it.
async fn greet(
    config: &Config,
    seed: &Endpoint,
    stream: impl Duplex,
) -> Result<String, GreetError> {
    let greeted = timeout(GREETING_TIMEOUT, handshake(config, seed, stream)).await;
    greeted.unwrap_or_else(|_| Err(GreetError::Local("no answer to TLS".to_owned())))
}

/// Makes the TLS handshake that a link begins with, and waits until the peer has accepted our
/// certificate. Returns the identity in the peer's certificate.
///
/// In TLS 1.3, the handshake succeeds on this side before the peer has verified our certificate. A
/// gateway that accepts it sends its HTTP/2 settings next; one that rejects it sends an alert.
async fn handshake(
    config: &Config,
    seed: &Endpoint,
    stream: impl Duplex,
) -> Result<String, GreetError> {
    let local = |error: &dyn std::error::Error| GreetError::Local(with_sources(error));
    let refused = |error| GreetError::Refused(SetupError::in_handshake(&error));
    let own = config.link_credentials().map_err(|error| local(&error))?;
    let names = config.naming.to_names(&config.fabric).map_err(|error| local(&error))?;
    let name = ServerName::try_from(seed.host().to_owned()).map_err(|error| local(&error))?;
    let connector = TlsConnector::from(link_client_config(&own, &names));
    let mut stream = connector.connect(name, stream).await.map_err(refused)?;
    let peer = own.trust().identify_peer(&names, stream.get_ref().1.peer_certificates());
    let peer = peer.map_err(|error| local(&error))?.to_string();
    match stream.read(&mut [0]).await.map_err(refused)? {
        0 => Err(GreetError::Local(format!("{peer} closed the connection after the handshake"))),
        _ => Ok(peer),
    }
}

pub(super) async fn advertise(config: &Config) -> AdvertiseResult {
    let endpoint = &config.link.advertise;
    let address = endpoint.to_string();
    match resolve(endpoint).await {
        Err(why) => {
            AdvertiseResult { address, unresolved: Some(why), ..AdvertiseResult::default() }
        }
        Ok(addresses) => {
            let only_here =
                |address: &SocketAddr| address.ip().is_loopback() || address.ip().is_unspecified();
            AdvertiseResult {
                address,
                unresolved: None,
                loopback: addresses.iter().all(only_here),
                ipv6_only: config.link.listen.is_ipv4()
                    && addresses.iter().all(SocketAddr::is_ipv6),
            }
        }
    }
}

/// Returns the addresses of an endpoint, at least one.
async fn resolve(endpoint: &Endpoint) -> Result<VecDeque<SocketAddr>, String> {
    let addresses = tcp::resolve((endpoint.host(), endpoint.port()), 0, LOOK_UP_TIMEOUT).await;
    addresses.map_err(|error| error.to_string())
}
