//! Calls to Vault's HTTP interface. Redirects of a standby server are reported instead of followed.

use std::sync::Arc;
use std::time::Duration;

use antiphon_https::{Bytes, Error, Request, StatusCode, TimeLimit};
use serde_json::Value;

use super::config::{VaultConfig, VaultUrl};
use super::error::VaultError;
use crate::tls::broker_client_config;
use crate::trust::TrustBundle;

/// The time limit for one call.
const TIMEOUT: TimeLimit = TimeLimit::Whole(Duration::from_secs(15));
/// The largest response that is read, in bytes.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// A client for one Vault server.
pub(super) struct Client {
    url: VaultUrl,
    namespace: Option<String>,
    http: antiphon_https::Client,
}

/// A response of Vault.
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) body: Value,
}

impl Client {
    pub(super) fn new(config: &VaultConfig) -> Result<Self, VaultError> {
        let trust = config.ca.as_deref().filter(|_| config.address.tls);
        let trust = trust.map(TrustBundle::from_file).transpose()?;
        let tls = trust.map(|trust| Arc::new(broker_client_config(&trust, None)));
        Ok(Self {
            url: config.address.clone(),
            namespace: config.namespace.clone(),
            http: antiphon_https::Client::new(tls),
        })
    }

    pub(super) fn address(&self) -> String {
        self.url.to_string()
    }

    /// Posts a document. Returns the response whatever its status is, unless Vault is sealed or
    /// cannot handle the call now.
    pub(super) async fn post(
        &self,
        path: &str,
        token: Option<&str>,
        body: &Value,
    ) -> Result<Answer, VaultError> {
        let answer = self.call(path, token, body).await.map_err(|error| {
            VaultError::Unreachable { address: self.address(), detail: error.to_string() }
        })?;
        if answer.is_sealed() {
            return Err(VaultError::Sealed { address: self.address() });
        }
        if answer.is_for_later() {
            let detail = format!("{}: {}", answer.status, answer.errors());
            return Err(VaultError::Unreachable { address: self.address(), detail });
        }
        Ok(answer)
    }

    async fn call(&self, path: &str, token: Option<&str>, body: &Value) -> Result<Answer, Error> {
        let mut request =
            Request::post(format!("{}/v1/{path}", self.url)).header("x-vault-request", "true");
        if let Some(namespace) = &self.namespace {
            request = request.header("x-vault-namespace", namespace);
        }
        if let Some(token) = token {
            request = request.header("x-vault-token", token);
        }
        let answer = self.http.send(request.body(Bytes::from(body.to_string()))?, TIMEOUT).await?;
        let status = answer.status();
        let body = answer.into_body().collect(ANSWER_BYTES_MAX).await?;
        Ok(Answer { status, body: serde_json::from_slice(&body).unwrap_or(Value::Null) })
    }
}

impl Answer {
    /// Returns true if Vault is sealed or was never initialised.
    fn is_sealed(&self) -> bool {
        match self.status {
            StatusCode::NOT_IMPLEMENTED => true,
            StatusCode::SERVICE_UNAVAILABLE => self.errors().contains("sealed"),
            _ => false,
        }
    }

    /// Returns true if the call should be repeated later: a server error, a redirect of a standby
    /// server, too many requests, or a standby server that is not up to date (412).
    fn is_for_later(&self) -> bool {
        let status = self.status;
        status.is_server_error()
            || status.is_redirection()
            || matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::PRECONDITION_FAILED)
    }

    /// Returns Vault's error messages in one line.
    pub(super) fn errors(&self) -> String {
        let errors = self.body.get("errors").and_then(Value::as_array);
        let errors = errors.into_iter().flatten().filter_map(Value::as_str);
        let text = errors.collect::<Vec<_>>().join("; ");
        if text.is_empty() { self.status.to_string() } else { text.replace(['\n', '\t'], " ") }
    }

    /// Returns a string in the response, by JSON pointer.
    pub(super) fn text(&self, pointer: &str) -> Option<&str> {
        self.body.pointer(pointer).and_then(Value::as_str)
    }
}
