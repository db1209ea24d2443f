//! HTTP proxies: those of the environment, and configured ones.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::header::{HOST, HeaderValue, PROXY_AUTHORIZATION};
use http::{Request, Uri};
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tokio_util::task::AbortOnDropHandle;

use crate::connection::Connection;
use crate::error::Error;
use crate::stream::{Server, Stream};
use crate::time::Deadline;

/// The proxies that the environment names.
pub(crate) struct Proxies(Matcher);

impl Proxies {
    pub(crate) fn from_environment() -> Self {
        Self::of(|name| std::env::var(name).ok())
    }

    /// Reads the variables through a function. As in curl, the variable for the scheme of a URL comes
    /// before `all_proxy`, and a name in lower case before the same in upper case.
    pub(crate) fn of(variable: impl Fn(&str) -> Option<String>) -> Self {
        let values =
            |name: &str| [variable(name), variable(&name.to_uppercase())].into_iter().flatten();
        let proxy = |name| values(name).chain(values("all_proxy")).find(|value| is_http(value));
        let [http, https] =
            ["http_proxy", "https_proxy"].map(|name| proxy(name).unwrap_or_default());
        let exceptions = values("no_proxy").find(|value| !value.is_empty()).unwrap_or_default();
        Self::new(&http, &https, &exceptions)
    }

    /// Uses a proxy for each scheme, but not for the servers in `exceptions`, which has the form of
    /// `no_proxy`.
    fn new(http: &str, https: &str, exceptions: &str) -> Self {
        // The library applies `*` only to names, not to addresses.
        if exceptions.split(',').any(|exception| exception.trim() == "*") {
            return Self(Matcher::builder().build_lossy());
        }
        // The library knows `.example.net`, but not `*.example.net`.
        Self(
            Matcher::builder()
                .http(http)
                .https(https)
                .no(exceptions.replace("*.", "."))
                .build_lossy(),
        )
    }

    /// Returns the proxy for a URL. `None` if the server is reached directly.
    pub(crate) fn for_url(&self, url: &Uri) -> Option<Proxy> {
        let found = self.0.intercept(url)?;
        Some(Proxy { url: found.uri().clone(), login: found.basic_auth().cloned() })
    }
}

/// Returns true for an address of an HTTP proxy, as opposed to SOCKS.
fn is_http(value: &str) -> bool {
    let url = value.parse::<Uri>().ok().filter(|url| url.authority().is_some());
    url.is_some_and(|url| matches!(url.scheme_str(), None | Some("http" | "https")))
}

/// An HTTP proxy for connections of any protocol, and the servers that are reached without it.
#[derive(Clone)]
pub struct HttpProxy {
    url: Uri,
    proxies: Arc<Proxies>,
}

impl HttpProxy {
    /// Creates a proxy with an address such as `http://proxy.example.net:3128`. The servers in
    /// `exceptions` are reached without it. They are written as in `NO_PROXY`: names, domains that
    /// begin with a dot, addresses and networks.
    pub fn new(url: Uri, exceptions: &[String]) -> Self {
        let proxies = Proxies::new("", &url.to_string(), &exceptions.join(","));
        Self { url, proxies: Arc::new(proxies) }
    }

    /// Returns true if this server is reached through the proxy.
    pub fn serves(&self, host: &str, port: u16) -> bool {
        self.proxy_for(&Server { host: host.to_owned(), port, tls: None }).is_some()
    }

    /// Has the proxy connect us to a server, within `limit`. `login` is a user and a password.
    pub async fn connect(
        &self,
        (host, port): (&str, u16),
        login: Option<(&str, &str)>,
        limit: Duration,
    ) -> Result<Stream, Error> {
        let server = Server { host: host.to_owned(), port, tls: None };
        let proxy = Proxy { url: self.url.clone(), login: login.map(basic_login).transpose()? };
        proxy.connect(&server, None, Deadline::after(limit)).await
    }

    fn proxy_for(&self, server: &Server) -> Option<Proxy> {
        self.proxies.for_url(&format!("https://{}", server.authority()).parse().ok()?)
    }
}

impl fmt::Debug for HttpProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpProxy").field("url", &self.url).finish_non_exhaustive()
    }
}

/// Returns the header value for a user and a password (RFC 7617).
fn basic_login((user, password): (&str, &str)) -> Result<HeaderValue, Error> {
    let login = format!("Basic {}", STANDARD.encode(format!("{user}:{password}")));
    let mut login = HeaderValue::from_str(&login).map_err(http::Error::from)?;
    login.set_sensitive(true);
    Ok(login)
}

/// An HTTP proxy, and the login for it.
#[derive(Debug)]
pub(crate) struct Proxy {
    pub(crate) url: Uri,
    pub(crate) login: Option<HeaderValue>,
}

impl Proxy {
    /// Opens a connection for requests to a server. The proxy forwards plain HTTP itself, because
    /// most proxies allow tunnels only to port 443.
    pub(crate) async fn open(
        self,
        server: &Server,
        tls: Option<&Arc<ClientConfig>>,
        deadline: Deadline,
    ) -> Result<Connection, Error> {
        if server.tls.is_some() {
            return Connection::over(self.connect(server, tls, deadline).await?).await;
        }
        let proxy = Server::of(&self.url, tls)?;
        let failed = |error| Error::new(format!("proxy {}: {error}", proxy.authority()));
        let stream = proxy.connect(deadline).await.map_err(failed)?;
        Ok(Connection::over(stream).await?.forwarded_by(self))
    }

    /// Connects to a server through the proxy. `tls` contains the TLS settings for the proxy itself.
    pub(crate) async fn connect(
        &self,
        server: &Server,
        tls: Option<&Arc<ClientConfig>>,
        deadline: Deadline,
    ) -> Result<Stream, Error> {
        let proxy = Server::of(&self.url, tls)?;
        let connected = async {
            let stream = proxy.connect(deadline).await?;
            let tunnel = deadline.within(self.tunnel(stream, server)).await?;
            match server.tls.clone() {
                Some(tls) => deadline.within(async { Ok(tls.start(tunnel).await?) }).await,
                None => Ok(tunnel),
            }
        };
        let failed = |error| Error::new(format!("proxy {}: {error}", proxy.authority()));
        connected.await.map_err(|error: Error| failed(error))
    }

    /// Has the proxy connect a stream to a server.
    async fn tunnel(&self, stream: Stream, server: &Server) -> Result<Stream, Error> {
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        let driver = async { connection.with_upgrades().await.unwrap_or_default() };
        let _driver = AbortOnDropHandle::new(tokio::spawn(driver));
        let authority = server.authority();
        let mut request = Request::connect(&authority).header(HOST, &authority);
        if let Some(login) = &self.login {
            request = request.header(PROXY_AUTHORIZATION, login);
        }
        let answer = sender.send_request(request.body(Empty::<Bytes>::new())?).await?;
        if !answer.status().is_success() {
            return Err(Error::new(answer.status().to_string()));
        }
        Ok(Box::new(TokioIo::new(hyper::upgrade::on(answer).await?)))
    }
}
