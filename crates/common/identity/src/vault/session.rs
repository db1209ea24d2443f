//! The log-in at Vault: the secret id for it, and a token that is renewed for as long as Vault
//! allows.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use antiphon_errors::with_sources;
use antiphon_host::disk;
use antiphon_text::read_sound_text;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::client::{Answer, Client};
use super::config::{SecretId, VaultConfig};
use super::error::VaultError;

/// A text that is never printed.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Secret(pub(super) String);

/// A token and its lifetime.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) token: Secret,
    renewable: bool,
    /// The time at which the token expires. `None` if it never does.
    end: Option<Instant>,
    since: Instant,
}

/// The source of secret ids: a file with the secret id, or with a token that is unwrapped once.
#[derive(Debug, Default)]
pub(super) struct Secrets {
    /// The wrapping token that was in the file, and the secret id that it contained.
    unwrapped: Option<(Secret, Secret)>,
}

impl Session {
    /// Logs in with the AppRole.
    pub(super) async fn login(
        client: &Client,
        config: &VaultConfig,
        secrets: &mut Secrets,
    ) -> Result<Self, VaultError> {
        let mut ask = json!({ "role_id": config.role_id });
        if let (Some(source), Some(ask)) = (&config.secret_id, ask.as_object_mut()) {
            let Secret(secret) = secrets.secret(client, source).await?;
            ask.insert("secret_id".to_owned(), Value::String(secret));
        }
        let path = format!("auth/{}/login", config.auth_mount);
        let answer = client.post(&path, None, &ask).await?;
        if !answer.status.is_success() {
            let (address, detail) = (client.address(), answer.errors());
            return Err(VaultError::LoginRefused { address, detail });
        }
        Self::of(client, &answer)
    }

    /// Returns the time at which the token should be renewed, after two thirds of its lifetime.
    /// Returns `None` if it cannot be renewed or never expires.
    pub(super) fn renewal_due(&self) -> Option<Instant> {
        let life = self.end?.saturating_duration_since(self.since);
        self.renewable.then(|| self.since + life * 2 / 3)
    }

    /// Returns true if the token remains valid long enough for a call.
    pub(super) fn is_good(&self) -> bool {
        self.end.is_none_or(|end| end > Instant::now() + Duration::from_secs(1))
    }

    /// Renews the token. Returns `None` if Vault no longer extends it.
    pub(super) async fn renew(&self, client: &Client) -> Result<Option<Self>, VaultError> {
        let answer = client.post("auth/token/renew-self", Some(&self.token.0), &json!({})).await?;
        if !answer.status.is_success() {
            return Ok(None);
        }
        let renewed = Self::of(client, &answer)?;
        // At the maximum lifetime, Vault returns the time that is left, which is not a renewal.
        let longer = match (renewed.end, self.end) {
            (Some(renewed), Some(before)) => renewed > before,
            (None, _) | (Some(_), None) => true,
        };
        Ok(longer.then_some(renewed))
    }

    /// Revokes the token.
    pub(super) async fn end(self, client: &Client) {
        let ended = client.post("auth/token/revoke-self", Some(&self.token.0), &json!({})).await;
        if let Err(error) = ended {
            tracing::debug!(reason = with_sources(&error), "cannot revoke the Vault token");
        }
    }

    fn of(client: &Client, answer: &Answer) -> Result<Self, VaultError> {
        let unexpected = |what: &str| VaultError::UnexpectedResponse {
            address: client.address(),
            detail: format!("a log-in without {what}"),
        };
        let token = answer.text("/auth/client_token").ok_or_else(|| unexpected("a token"))?;
        let seconds = answer.body.pointer("/auth/lease_duration").and_then(Value::as_u64);
        let seconds = seconds.ok_or_else(|| unexpected("a lease"))?;
        let since = Instant::now();
        Ok(Self {
            token: Secret(token.to_owned()),
            renewable: answer.body.pointer("/auth/renewable") == Some(&Value::Bool(true)),
            end: (seconds > 0).then(|| since + Duration::from_secs(seconds)),
            since,
        })
    }
}

impl Secrets {
    /// Checks that the wrapping token in the file can still be unwrapped.
    pub(super) async fn look_at_wrapping(
        client: &Client,
        source: &SecretId,
    ) -> Result<(), VaultError> {
        let Secret(token) = read(&source.file)?;
        let ask = json!({ "token": token });
        let answer = client.post("sys/wrapping/lookup", None, &ask).await?;
        if answer.status.is_success() { Ok(()) } else { Err(spent(source, &answer)) }
    }

    async fn secret(&mut self, client: &Client, source: &SecretId) -> Result<Secret, VaultError> {
        let text = read(&source.file)?;
        if !source.wrapped {
            return Ok(text);
        }
        if let Some((wrapping, secret)) = &self.unwrapped
            && *wrapping == text
        {
            return Ok(secret.clone());
        }
        let answer = client.post("sys/wrapping/unwrap", Some(&text.0), &json!({})).await?;
        let Some(secret) = answer.text("/data/secret_id").filter(|_| answer.status.is_success())
        else {
            return Err(spent(source, &answer));
        };
        let secret = Secret(secret.to_owned());
        self.unwrapped = Some((text, secret.clone()));
        Ok(secret)
    }
}

fn spent(source: &SecretId, answer: &Answer) -> VaultError {
    VaultError::WrappingSpent { path: source.file.clone(), detail: answer.errors() }
}

fn read(path: &Path) -> Result<Secret, VaultError> {
    let wrong = |detail: String| VaultError::SecretFile { path: path.to_owned(), detail };
    let text = disk::access(path, || read_sound_text(path));
    let text = text.map_err(|error| wrong(error.to_string()))?;
    let text = text.trim();
    if text.is_empty() {
        return Err(wrong("is empty".to_owned()));
    }
    Ok(Secret(text.to_owned()))
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[redacted]")
    }
}
