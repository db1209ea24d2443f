//! Calls of webhooks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use antiphon_https::{Client, Request, TimeLimit};
use bytes::Bytes;
use rustls::{ClientConfig, RootCertStore};
use serde_json::{Value, json};

/// The maximum size of an error answer that is read.
const REASON_BYTES_MAX: usize = 500;

/// A call of a webhook.
pub(super) struct Webhook<'a> {
    pub(super) url: &'a str,
    pub(super) method: &'a str,
    pub(super) headers: &'a BTreeMap<String, String>,
    pub(super) body: Option<&'a Value>,
}

impl Webhook<'_> {
    /// Sends the request, and follows redirects. Uses the proxies of the environment, and trusts the
    /// CA certificates of the system. Succeeds if the status is 2xx.
    pub(super) async fn call(&self, timeout: Duration) -> Result<Value, String> {
        let tls = tokio::task::spawn_blocking(system_tls).await;
        let tls = tls.map_err(|error| error.to_string())?;
        self.send(&Client::new(Some(Arc::new(tls))).with_proxies(), timeout).await
    }

    /// Builds the HTTP request. The error has neither the URL nor a header's value, which may be secret.
    pub(super) fn request(&self) -> Result<Request<Bytes>, String> {
        // A builder reports only its first error, and does not name the header.
        let mut request = Request::builder().method(self.method);
        if request.method_ref().is_none() {
            return Err(format!("{:?} is not an HTTP method", self.method));
        }
        for (name, value) in self.headers {
            request = request.header(name, value);
            if request.headers_ref().is_none() {
                return Err(format!(
                    "cannot send header {name}: its name must be one word, and both name and value must be printable ASCII; put other text into body"
                ));
            }
        }
        let has_type = self.headers.keys().any(|name| name.eq_ignore_ascii_case("content-type"));
        if self.body.is_some() && !has_type {
            request = request.header("content-type", "application/json");
        }
        let body = Bytes::from(self.body.map(Value::to_string).unwrap_or_default());
        request.uri(self.url).body(body).map_err(|error| format!("the URL is invalid: {error}"))
    }

    async fn send(&self, client: &Client, timeout: Duration) -> Result<Value, String> {
        let request = self.request()?;
        // The rest of the URL may contain secrets.
        let host = request.uri().host().unwrap_or_default().to_owned();
        let answer = client.send_and_follow(request, TimeLimit::Whole(timeout)).await;
        let answer = answer.map_err(|error| format!("cannot call {host}: {error}"))?;
        let status = answer.status();
        if status.is_success() {
            return Ok(json!({"status": status.as_u16()}));
        }
        let reason = answer.into_body().summary(REASON_BYTES_MAX).await;
        Err(format!("the server returned {status}: {reason}"))
    }
}

/// Returns TLS settings with the CA certificates of the system.
fn system_tls() -> ClientConfig {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    ClientConfig::builder_with_provider(antiphon_identity::tls::provider())
        .with_safe_default_protocol_versions()
        .expect("ring has cipher suites of TLS 1.2 and 1.3")
        .with_root_certificates(roots)
        .with_no_client_auth()
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// Starts a server for these requests, one after another. Each pair contains the beginning of a
    /// request, and the answer to it.
    async fn server(exchanges: &'static [(&'static str, &'static str)]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            for (request, answer) in exchanges {
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    stream.read_line(&mut head).await.unwrap();
                }
                assert!(head.starts_with(request), "{head}");
                if request.starts_with("POST") {
                    assert!(head.contains("content-type: application/json\r\n"), "{head}");
                    let mut body = [0; 7];
                    stream.read_exact(&mut body).await.unwrap();
                    assert_eq!(&body, br#"{"a":1}"#);
                }
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        format!("http://{address}")
    }

    async fn call(url: &str) -> Result<Value, String> {
        let (headers, body) = (BTreeMap::new(), json!({"a": 1}));
        let webhook = Webhook { url, method: "POST", headers: &headers, body: Some(&body) };
        webhook.send(&Client::default(), Duration::from_secs(30)).await
    }

    #[tokio::test]
    async fn a_redirect_is_followed() {
        let url = server(&[
            ("POST /old ", "HTTP/1.1 302 Found\r\nlocation: /new\r\n\r\n"),
            ("GET /new ", "HTTP/1.1 204 No Content\r\n\r\n"),
        ]);
        let url = url.await;
        assert_eq!(call(&format!("{url}/old")).await, Ok(json!({"status": 204})));
    }

    #[tokio::test]
    async fn an_error_names_the_server_or_quotes_its_answer() {
        const ANSWER: &str = "HTTP/1.1 503 Busy\r\nconnection: close\r\n\r\ntry\nlater\n";
        let url = server(&[("POST / ", ANSWER)]).await;
        let error = call(&url).await.unwrap_err();
        assert_eq!(error, "the server returned 503 Service Unavailable: try later");
        let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
        let error = call(&format!("http://{closed}/secret")).await.unwrap_err();
        assert_eq!(error, "cannot call 127.0.0.1: connection refused");
    }
}
