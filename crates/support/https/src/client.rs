//! Requests that open a connection each.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, Uri};
use rustls::ClientConfig;

use crate::body::Body;
use crate::connection::Connection;
use crate::error::Error;
use crate::proxy::Proxies;
use crate::redirect;
use crate::stream::Server;
use crate::tcp;
use crate::time::{Deadline, TimeLimit};

/// The most redirects that are followed for one request.
const REDIRECTS_MAX: usize = 10;

/// The settings for connections to servers. Cheap to clone.
#[derive(Clone, Default)]
pub struct Client {
    tls: Option<Arc<ClientConfig>>,
    proxies: Option<Arc<Proxies>>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Client {
    /// Creates a client. Without `tls`, it can only use `http`.
    pub fn new(tls: Option<Arc<ClientConfig>>) -> Self {
        Self { tls, proxies: None }
    }

    /// Uses the proxies that the environment names in `ALL_PROXY`, `HTTPS_PROXY`, `HTTP_PROXY` and
    /// `NO_PROXY`.
    #[must_use]
    pub fn with_proxies(self) -> Self {
        self.through(Proxies::from_environment())
    }

    pub(crate) fn through(self, proxies: Proxies) -> Self {
        Self { proxies: Some(Arc::new(proxies)), ..self }
    }

    /// Opens a connection to the server of a URL, within `limit`. The look-up of the server's name
    /// does not count.
    pub async fn connect(&self, url: &Uri, limit: Duration) -> Result<Connection, Error> {
        if self.proxies.as_ref().is_some_and(|proxies| proxies.for_url(url).is_some()) {
            return self.open(url, Deadline::after(limit)).await;
        }
        let server = Server::of(url, self.tls.as_ref())?;
        Connection::over(server.connect_after_look_up(limit).await?).await
    }

    /// Returns the first of several equivalent servers that accepts a connection within `limit`, or else the very
    /// first one. `url` returns the address of each. A single server is not contacted.
    pub async fn choose_server<S>(
        &self,
        servers: Vec<S>,
        url: impl Fn(&S) -> String,
        limit: Duration,
    ) -> Option<S> {
        let mut chosen = 0;
        if servers.len() > 1 {
            let attempts = servers.iter().map(url).enumerate().map(|(index, url)| async move {
                let url = url.parse().map_err(drop)?;
                self.connect(&url, limit).await.map(|_| index).map_err(drop)
            });
            chosen = tcp::first_server(attempts.collect::<Vec<_>>())
                .await
                .and_then(Result::ok)
                .unwrap_or(0);
        }
        servers.into_iter().nth(chosen)
    }

    /// Sends a request over a new connection. Its URL must be absolute. Returns the answer whatever
    /// its status is.
    pub async fn send(
        &self,
        request: Request<Bytes>,
        limit: TimeLimit,
    ) -> Result<Response<Body>, Error> {
        self.exchange(request, limit, limit.for_head()).await
    }

    /// Sends a request as [`send`](Self::send) does, and follows up to ten redirects. Returns the
    /// redirect itself if there are more, or if it would send the body of the request again.
    pub async fn send_and_follow(
        &self,
        mut request: Request<Bytes>,
        limit: TimeLimit,
    ) -> Result<Response<Body>, Error> {
        let deadline = limit.for_head();
        for _ in 0..REDIRECTS_MAX {
            let answer = self.exchange(request.clone(), limit, deadline).await?;
            match redirect::next(&request, &answer) {
                Some(next) => request = next,
                None => return Ok(answer),
            }
        }
        self.exchange(request, limit, deadline).await
    }

    async fn exchange(
        &self,
        request: Request<Bytes>,
        limit: TimeLimit,
        deadline: Deadline,
    ) -> Result<Response<Body>, Error> {
        let mut connection = self.open(request.uri(), deadline).await?;
        connection.exchange(request, limit, deadline).await
    }

    async fn open(&self, url: &Uri, deadline: Deadline) -> Result<Connection, Error> {
        let server = Server::of(url, self.tls.as_ref())?;
        let proxy = self.proxies.as_ref().and_then(|proxies| proxies.for_url(url));
        match proxy {
            Some(proxy) => proxy.open(&server, self.tls.as_ref(), deadline).await,
            None => Connection::over(server.connect(deadline).await?).await,
        }
    }
}
