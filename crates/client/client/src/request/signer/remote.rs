//! Signs requests by an AAA service over HTTP. The client identifies itself with a token, and the
//! service signs with its own key.
//!
//! A token may expire sooner than a rollout ends. So the files are read for each signature, and a new
//! login in another terminal takes effect at once.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use antiphon_https::{Client, Request, TimeLimit, Uri};
use antiphon_identity::tls::{BrokerTls, broker_client_config};
use antiphon_identity::v2::Seed;
use antiphon_identity::{Credentials, TrustBundle};
use antiphon_wire::CallerId;
use bytes::Bytes;
use data_encoding::{BASE64, HEXLOWER};
use rustls::ClientConfig;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::error::{SignError, SignerError};
use super::{read_token, renewed_token};
use crate::config::{Config, RemoteSigner, TlsFiles};
use crate::text::error_line::one_line;

/// The timeout for one signature.
const TIMEOUT: TimeLimit = TimeLimit::Whole(Duration::from_secs(10));
/// The maximum size of a response.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// "Request Timeout" and "Too Many Requests".
const PASSING_STATUSES: [u16; 2] = [408, 429];

/// The AAA service, and the credentials for it.
pub(super) struct Remote {
    url: Uri,
    token: PathBuf,
    seed: Option<PathBuf>,
    /// The caller of the first token. A token of another caller must not continue the same command.
    caller: CallerId,
    http: Client,
}

#[derive(Serialize)]
struct Ask<'a> {
    token: &'a str,
    request: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    signature: Option<String>,
}

#[derive(Deserialize)]
struct Answer {
    #[serde(default)]
    secure_request: String,
    #[serde(default)]
    error: String,
    /// The cause of the error, such as an expired token.
    #[serde(default)]
    detail: String,
}

impl Answer {
    /// Returns the reason for a refusal, or an empty text.
    fn refusal(&self) -> String {
        let parts = [self.error.as_str(), self.detail.as_str()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ")
    }
}

impl Remote {
    /// Checks the token and the seed, and reads the CA certificates.
    pub(super) fn new(
        config: &RemoteSigner,
        client: &Config,
        anonymous: bool,
    ) -> Result<Self, SignerError> {
        let wrong = |detail: String| SignerError::RemoteUrl { url: config.url.clone(), detail };
        let url: Uri = config.url.parse().map_err(|error| wrong(format!("{error}")))?;
        let tls = match url.scheme_str() {
            Some("https") => {
                let ca = config.ca.as_ref().or(client.tls.as_ref().map(|tls| &tls.ca));
                match ca {
                    Some(ca) => Some(tls(ca, client.tls.as_ref())?),
                    None if anonymous => Some(anonymous_tls()),
                    None => return Err(wrong("https needs a CA file".to_owned())),
                }
            }
            Some("http") => None,
            _ => return Err(wrong("the URL must begin with https:// or http://".to_owned())),
        };
        if url.host().is_none() {
            return Err(wrong("the URL has no host".to_owned()));
        }
        let (caller, ..) = read_token(&config.token)?;
        config.seed.as_deref().map(Seed::from_file).transpose()?;
        let (token, seed) = (config.token.clone(), config.seed.clone());
        Ok(Self { url, token, seed, caller, http: Client::new(tls.map(Arc::new)) })
    }

    /// Has the service sign a request in JSON. In protocol v2 the response must name its signer.
    /// Then `own_token` replaces the token in the response, which the signature does not cover.
    pub(super) async fn sign(
        &self,
        request: &[u8],
        own_token: Option<&str>,
    ) -> Result<Bytes, SignError> {
        let seed = self.seed.as_deref().map(Seed::from_file).transpose();
        let seed = seed.map_err(|error| SignError::Key(one_line(&error)))?;
        let ask = Ask {
            token: &renewed_token(&self.token, &self.caller)?,
            request: BASE64.encode(request),
            signature: seed.map(|seed| HEXLOWER.encode(&seed.sign(request))),
        };
        let body = serde_json::to_vec(&ask).map_err(|error| self.unreachable(error))?;
        let answer: Answer = serde_json::from_slice(&self.post(body).await?)
            .map_err(|error| self.unreachable(format!("the response is malformed: {error}")))?;
        if !answer.error.is_empty() {
            return Err(self.refused(answer.refusal()));
        }
        let secure = BASE64
            .decode(answer.secure_request.as_bytes())
            .map_err(|error| self.unreachable(format!("the response is not base64: {error}")))?;
        match own_token {
            None => Ok(secure.into()),
            Some(token) => self.with_caller(&secure, token),
        }
    }

    fn with_caller(&self, secure: &[u8], token: &str) -> Result<Bytes, SignError> {
        let mut secure: serde_json::Map<String, Value> = serde_json::from_slice(secure)
            .map_err(|error| self.unreachable(format!("invalid secure request: {error}")))?;
        if secure.get("signer").and_then(Value::as_str).is_none_or(str::is_empty) {
            return Err(self.refused("the response names no signer".to_owned()));
        }
        secure.insert("caller".to_owned(), Value::from(token));
        serde_json::to_vec(&secure).map(Bytes::from).map_err(|error| self.unreachable(error))
    }

    async fn post(&self, body: Vec<u8>) -> Result<Vec<u8>, SignError> {
        let request = Request::post(&self.url)
            .header("content-type", "application/json")
            .body(Bytes::from(body))
            .map_err(|error| self.unreachable(error))?;
        let answer = self.http.send(request, TIMEOUT).await;
        let answer = answer.map_err(|error| self.unreachable(error))?;
        let status = answer.status();
        let body = answer.into_body().collect(ANSWER_BYTES_MAX).await;
        if status.is_success() {
            return body.map_err(|error| self.unreachable(error));
        }
        let answer = body.ok().and_then(|body| serde_json::from_slice::<Answer>(&body).ok());
        let reason = answer.map(|answer| answer.refusal()).filter(|reason| !reason.is_empty());
        let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        let detail = format!("HTTP status {status}{reason}");
        // A proxy replies in these ways while the service is down or overloaded, which is no refusal.
        if status.is_server_error() || PASSING_STATUSES.contains(&status.as_u16()) {
            return Err(self.unreachable(detail));
        }
        Err(self.refused(detail))
    }

    fn unreachable(&self, detail: impl ToString) -> SignError {
        SignError::Unreachable { url: self.url.to_string(), detail: detail.to_string() }
    }

    fn refused(&self, detail: String) -> SignError {
        SignError::Refused { url: self.url.to_string(), detail }
    }
}

/// Returns TLS settings that do not verify the server, as Choria uses them for services with
/// anonymous clients.
fn anonymous_tls() -> ClientConfig {
    BrokerTls::default().client_config(None, None).expect("nothing is narrowed")
}

fn tls(ca: &Path, files: Option<&TlsFiles>) -> Result<ClientConfig, SignerError> {
    let own = match files.and_then(|files| files.own.as_ref()) {
        Some((certificate, key)) => Some(Credentials::from_files(certificate, key, ca)?),
        None => None,
    };
    let trust = TrustBundle::from_file(ca)?;
    Ok(broker_client_config(&trust, own.as_ref()))
}
