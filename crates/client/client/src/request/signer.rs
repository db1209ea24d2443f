//! Signs requests, with the caller's own key or by an AAA service.

mod error;
mod remote;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use antiphon_identity::Credentials;
use antiphon_identity::v1::SigningKey;
use antiphon_identity::v2::{Claims, Seed, Token};
use antiphon_text::read_sound_text;
use antiphon_wire::{CallerId, NewSecureRequest, Version};
use bytes::Bytes;

pub use error::{SignError, SignerError};
use remote::Remote;

use crate::config::{Config, Profile, Security};
use crate::text::error_line::one_line;

/// The signer of one caller. It converts requests to secure requests.
pub struct Signer {
    caller: CallerId,
    key: Key,
    remote: Option<Remote>,
}

enum Key {
    /// The credentials for protocol v1. There is no key if an AAA service signs.
    X509 { key: Option<Arc<SigningKey>>, pubcert: String },
    /// The credentials for protocol v2.
    Jwt { seed: Seed, token: String, token_file: PathBuf },
}

impl Signer {
    /// Reads the caller's keys.
    ///
    /// # Errors
    /// Returns an error if a file is missing or invalid, if the key does not belong to the
    /// certificate, or if the certificate or token belongs to another caller.
    pub fn new(config: &Config) -> Result<Self, SignerError> {
        Self::read(config, false)
    }

    /// Reads the caller's keys. The AAA service is verified only if the broker is verified too.
    pub(crate) fn of_profile(profile: &Profile) -> Result<Self, SignerError> {
        Self::read(&profile.config, profile.anonymous_tls)
    }

    fn read(config: &Config, anonymous: bool) -> Result<Self, SignerError> {
        let (caller, key) = match &config.security {
            Security::V1 { certificate, key, ca, name } => match &config.remote_signer {
                Some(remote) => {
                    (read_token(&remote.token)?.0, Key::X509 { key: None, pubcert: String::new() })
                }
                None => own_x509(certificate, key, ca, name.as_deref())?,
            },
            Security::V2 { token, seed } => own_jwt(token, seed)?,
        };
        let remote =
            config.remote_signer.as_ref().map(|remote| Remote::new(remote, config, anonymous));
        Ok(Self { caller, key, remote: remote.transpose()? })
    }

    /// Returns the caller's id.
    pub fn caller(&self) -> &CallerId {
        &self.caller
    }

    /// Returns the protocol version of the caller.
    pub fn version(&self) -> Version {
        match self.key {
            Key::X509 { .. } => Version::V1,
            Key::Jwt { .. } => Version::V2,
        }
    }

    /// Signs a request in JSON. Returns the secure request in JSON.
    pub async fn secure(&self, request: &[u8]) -> Result<Bytes, SignError> {
        if let Some(remote) = &self.remote {
            let own_token = match &self.key {
                Key::Jwt { token_file, .. } => Some(renewed_token(token_file, &self.caller)?),
                Key::X509 { .. } => None,
            };
            return remote.sign(request, own_token.as_deref()).await;
        }
        let secure = match &self.key {
            Key::X509 { key, pubcert } => {
                let key = key.clone().expect("without an AAA service the key is read");
                // A signature takes milliseconds, and a request to many nodes needs hundreds.
                let bytes = request.to_vec();
                let signature = tokio::task::spawn_blocking(move || key.sign(&bytes)).await;
                let signature = signature.map_err(|error| SignError::Key(error.to_string()))?;
                let signature = signature.map_err(|error| SignError::Key(error.to_string()))?;
                NewSecureRequest::X509 { request, signature: &signature, pubcert }.encode()
            }
            Key::Jwt { seed, token, .. } => {
                let signature = seed.sign(request);
                NewSecureRequest::Jwt {
                    request,
                    signature: &signature,
                    caller: token,
                    signer: None,
                }
                .encode()
            }
        };
        secure.map_err(|error| SignError::Key(error.to_string()))
    }
}

fn own_x509(
    certificate: &Path,
    key: &Path,
    ca: &Path,
    name: Option<&str>,
) -> Result<(CallerId, Key), SignerError> {
    let credentials = Credentials::from_files(certificate, key, ca)?;
    let leaf = credentials.leaf();
    let mut names: Vec<_> = leaf.common_names.iter().chain(&leaf.dns_names).cloned().collect();
    names.dedup();
    let wanted = name.or(names.first().map(String::as_str)).unwrap_or_default();
    if !names.iter().any(|name| name == wanted) {
        return Err(SignerError::WrongName {
            path: certificate.to_owned(),
            wanted: wanted.to_owned(),
            presented: names.join(", "),
        });
    }
    let caller = caller_id(&format!("choria={wanted}"), certificate)?;
    let pubcert = read(certificate)?;
    let key = SigningKey::from_file(key)?;
    Ok((caller, Key::X509 { key: Some(Arc::new(key)), pubcert }))
}

fn own_jwt(token: &Path, seed: &Path) -> Result<(CallerId, Key), SignerError> {
    let (caller, text, public_key) = read_token(token)?;
    let key = Seed::from_file(seed)?;
    if key.public().to_string() != public_key {
        let (token, seed) = (token.to_owned(), seed.to_owned());
        return Err(SignerError::SeedMismatch { token, seed });
    }
    Ok((caller, Key::Jwt { seed: key, token: text, token_file: token.to_owned() }))
}

/// Reads a caller's token. Returns the caller id, the token, and the public key in hexadecimal.
fn read_token(path: &Path) -> Result<(CallerId, String, String), SignerError> {
    let text = read(path)?.trim().to_owned();
    let token = Token::parse(&text)
        .map_err(|source| SignerError::Token { path: path.to_owned(), source })?;
    let Claims::Client(claims) = token.unverified() else {
        return Err(SignerError::NotAClient { path: path.to_owned() });
    };
    let caller = caller_id(&claims.callerid, path)?;
    Ok((caller, text, claims.standard.public_key.to_lowercase()))
}

/// Reads a token again, which must still belong to the same caller.
fn renewed_token(path: &Path, caller: &CallerId) -> Result<String, SignError> {
    let (owner, token, _) = read_token(path).map_err(|error| SignError::Key(one_line(&error)))?;
    if owner != *caller {
        let path = path.display();
        return Err(SignError::Key(format!(
            "token {path} now belongs to {owner}, not to {caller}"
        )));
    }
    Ok(token)
}

fn caller_id(text: &str, path: &Path) -> Result<CallerId, SignerError> {
    CallerId::try_from(text)
        .map_err(|source| SignerError::CallerId { path: path.to_owned(), source })
}

fn read(path: &Path) -> Result<String, SignerError> {
    read_sound_text(path).map_err(|source| SignerError::Read { path: path.to_owned(), source })
}
