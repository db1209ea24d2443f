//! Requests over one connection.

use std::sync::Arc;

use bytes::Bytes;
use http::header::{Entry, HOST, HeaderValue, PROXY_AUTHORIZATION, USER_AGENT};
use http::{Request, Response, Uri};
use http_body_util::Full;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio_util::task::AbortOnDropHandle;

use crate::body::Body;
use crate::error::Error;
use crate::proxy::Proxy;
use crate::stream::Stream;
use crate::time::{Deadline, TimeLimit};

/// The name and version that servers log.
const AGENT: &str = concat!("antiphon/", env!("CARGO_PKG_VERSION"));

/// A connection to one server, for one request after another. It ends when this value and the last
/// answer are dropped. After an error, it cannot be used again.
#[derive(Debug)]
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    /// The task that drives the connection.
    driver: Arc<AbortOnDropHandle<()>>,
    /// The proxy at the other end, if that forwards the requests to the server.
    proxy: Option<Proxy>,
}

impl Connection {
    pub(crate) async fn over(stream: Stream) -> Result<Self, Error> {
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // The request that is under way gets the error.
        let driver = tokio::spawn(async { connection.await.unwrap_or_default() });
        Ok(Self { sender, driver: Arc::new(AbortOnDropHandle::new(driver)), proxy: None })
    }

    pub(crate) fn forwarded_by(self, proxy: Proxy) -> Self {
        Self { proxy: Some(proxy), ..self }
    }

    /// Sends a request, and returns the answer whatever its status is. The answer to the previous
    /// request must have been read or dropped.
    pub async fn send(
        &mut self,
        request: Request<Bytes>,
        limit: TimeLimit,
    ) -> Result<Response<Body>, Error> {
        self.exchange(request, limit, limit.for_head()).await
    }

    pub(crate) async fn exchange(
        &mut self,
        request: Request<Bytes>,
        limit: TimeLimit,
        deadline: Deadline,
    ) -> Result<Response<Body>, Error> {
        let request = prepared(request, self.proxy.as_ref())?;
        let answer = async {
            self.sender.ready().await?;
            Ok(self.sender.send_request(request).await?)
        };
        let answer = deadline.within(answer).await?;
        Ok(answer.map(|body| Body::new(body, (limit, deadline), Arc::clone(&self.driver))))
    }
}

/// Moves the server from the URL to a header, as HTTP/1.1 requires. A proxy needs it in both.
fn prepared(request: Request<Bytes>, proxy: Option<&Proxy>) -> Result<Request<Full<Bytes>>, Error> {
    let (mut head, body) = request.into_parts();
    let url = std::mem::take(&mut head.uri);
    let authority = url.authority().map_or("", |authority| authority.as_str());
    // A user and password before the host are not sent.
    let host = authority.rsplit('@').next().unwrap_or_default();
    let path = url.path_and_query().map_or("/", |path| path.as_str());
    let target = proxy.map_or_else(|| path.to_owned(), |_| format!("http://{host}{path}"));
    head.uri = target.parse::<Uri>().map_err(http::Error::from)?;
    if let Entry::Vacant(entry) = head.headers.entry(HOST) {
        entry.insert(HeaderValue::from_str(host).map_err(http::Error::from)?);
    }
    if let Some(login) = proxy.and_then(|proxy| proxy.login.clone()) {
        head.headers.insert(PROXY_AUTHORIZATION, login);
    }
    head.headers.entry(USER_AGENT).or_insert(HeaderValue::from_static(AGENT));
    Ok(Request::from_parts(head, Full::new(body)))
}
