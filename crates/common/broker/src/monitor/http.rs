//! Requests to the monitoring port of one server, over one connection.

use std::time::Duration;

use antiphon_https::{Bytes, Connection, Error, Request, TimeLimit};
use serde::de::DeserializeOwned;
use tokio::task::spawn_blocking;

use super::{BODY_BYTES_MAX, MonitorUrl, PAGE_TIMEOUT};
use crate::config::TlsOptions;

/// The time limit for connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection to a server's monitoring port. A URL may lead to several servers, so all pages are
/// read over one connection. After an error, it cannot be used again.
pub(super) struct Client {
    connection: Connection,
    /// The URL, without a trailing slash.
    base: String,
}

impl Client {
    pub(super) async fn connect(
        url: &MonitorUrl,
        tls: Option<&TlsOptions>,
    ) -> Result<Self, String> {
        if url.wants_tls() && tls.is_none() {
            return Err("https requires broker.tls".to_owned());
        }
        let client = antiphon_https::Client::new(tls.map(TlsOptions::latest));
        let connection = client.connect(&url.0, CONNECT_TIMEOUT).await;
        let connection = connection.map_err(|error| format!("cannot connect: {error}"))?;
        Ok(Self { connection, base: url.to_string() })
    }

    /// Reads one document within [`PAGE_TIMEOUT`].
    pub(super) async fn get<T>(&mut self, path: &str) -> Result<T, String>
    where
        T: DeserializeOwned + Send + 'static,
    {
        let failed = |error: Error| format!("{path}: {error}");
        let request = Request::get(format!("{}{path}", self.base)).body(Bytes::new());
        let request = request.map_err(|error| failed(error.into()))?;
        let answer = self.connection.send(request, TimeLimit::Whole(PAGE_TIMEOUT)).await;
        let answer = answer.map_err(failed)?;
        if !answer.status().is_success() {
            return Err(format!("{path}: {}", answer.status()));
        }
        let body = answer.into_body().collect(BODY_BYTES_MAX).await.map_err(failed)?;
        // A large page takes tenths of a second, for which it must not block a runtime thread.
        let parsed = spawn_blocking(move || serde_json::from_slice(&body)).await;
        let parsed = parsed.map_err(|error| format!("{path}: {error}"))?;
        parsed.map_err(|error| format!("{path}: {error}"))
    }
}
