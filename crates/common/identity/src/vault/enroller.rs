//! Enrolment with Vault: from the log-in to the stored files.

use std::time::Duration;

use antiphon_https::StatusCode;
use rustls::pki_types::CertificateDer;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::client::{Answer, Client};
use super::config::VaultConfig;
use super::error::VaultError;
use super::request::Request;
use super::session::{Secrets, Session};
use super::store::{Issued, Staged};
use crate::certificate::parse_x509;
use crate::credentials::{CredentialFiles, Credentials};
use crate::error::IdentityError;
use crate::pem;

/// A client that obtains one certificate after another from Vault. It uses a single log-in for as
/// long as Vault allows.
pub struct Enroller {
    config: VaultConfig,
    client: Client,
    secrets: Secrets,
    session: Option<Session>,
}

/// The result of a rehearsal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rehearsal {
    /// The role signs the configured certificate.
    Signed,
    /// The secret id is still wrapped. Only its use can show whether it is valid.
    StillWrapped,
}

/// The lifetime of a certificate that is never used.
const REHEARSAL_TTL: Duration = Duration::from_secs(60);

impl Enroller {
    /// Creates an enroller. Reads the CAs for Vault, but does not connect.
    pub fn new(config: VaultConfig) -> Result<Self, VaultError> {
        let client = Client::new(&config)?;
        Ok(Self { config, client, secrets: Secrets::default(), session: None })
    }

    /// Generates a key, has a certificate signed for it, and stores both. Also stores the CAs if
    /// there is no CA file yet. The result must be usable and pass `check` before any file is
    /// replaced.
    ///
    /// Returns the reason if there is no new certificate. The files are then unchanged.
    pub async fn enrol(
        &mut self,
        files: &CredentialFiles,
        check: impl Fn(&Credentials) -> Result<(), IdentityError>,
    ) -> Result<Credentials, VaultError> {
        let (subject, kind) = (self.config.subject.clone(), self.config.key_type);
        let made = tokio::task::spawn_blocking(move || Request::make(&subject, kind)).await;
        let made = made.map_err(|error| VaultError::Key { detail: error.to_string() })??;
        let issued = self.sign(made).await?;
        antiphon_host::disk::access(&files.certificate, || {
            let staged = Staged::write(files, &issued)?;
            let credentials = staged.load()?;
            check(&credentials)?;
            staged.commit()?;
            Ok(credentials)
        })
    }

    /// Tests the configuration without changing any file. Generates a key, has a certificate signed
    /// for it that is valid for one minute, and discards both. A wrapped secret id is only looked
    /// up, and stays wrapped.
    pub async fn rehearse(mut self) -> Result<Rehearsal, VaultError> {
        if let Some(source) = self.config.secret_id.as_ref().filter(|source| source.wrapped) {
            Secrets::look_at_wrapping(&self.client, source).await?;
            return Ok(Rehearsal::StillWrapped);
        }
        self.config.ttl = Some(REHEARSAL_TTL);
        let made = Request::make(&self.config.subject, self.config.key_type)?;
        self.sign(made).await?;
        self.leave().await;
        Ok(Rehearsal::Signed)
    }

    /// Logs out. A failure hardly matters, because log-ins expire on their own.
    pub async fn leave(mut self) {
        if let Some(session) = self.session.take() {
            session.end(&self.client).await;
        }
    }

    /// Returns true if the secret id must be unwrapped to log in.
    pub(super) fn unwraps(&self) -> bool {
        self.config.secret_id.as_ref().is_some_and(|source| source.wrapped)
    }

    /// Returns the time at which [`keep`](Self::keep) should be called next. Returns `None` if
    /// there is no log-in to renew.
    #[must_use]
    pub fn keep_due(&self) -> Option<Instant> {
        self.session.as_ref().and_then(Session::renewal_due)
    }

    /// Renews the log-in, so that a secret id that can be used only once is sufficient.
    ///
    /// Returns an error if Vault does not answer as expected. It is not an error if Vault refuses
    /// the renewal: the next certificate then requires a new log-in.
    pub async fn keep(&mut self) -> Result<(), VaultError> {
        let Some(session) = self.session.take() else { return Ok(()) };
        match session.renew(&self.client).await {
            Ok(renewed) => {
                self.session = renewed;
                Ok(())
            }
            Err(error) => {
                self.session = session.is_good().then_some(session);
                Err(error)
            }
        }
    }

    async fn sign(&mut self, made: Request) -> Result<Issued, VaultError> {
        let path = self.config.sign_path();
        let ask = self.ask(&made);
        let kept = self.session.as_ref().is_some_and(Session::is_good);
        let mut answer = self.post_logged_in(&path, &ask).await?;
        if answer.status == StatusCode::FORBIDDEN && kept {
            // The token may have been revoked, or its policy changed. Try once more with a new
            // token.
            self.session = None;
            answer = self.post_logged_in(&path, &ask).await?;
        }
        if answer.status.is_success() {
            return self.issued(&answer, made.key);
        }
        let (address, detail) = (self.client.address(), answer.errors());
        let unknown = detail.contains("unknown role") || detail.contains("no handler for route");
        Err(match answer.status {
            StatusCode::FORBIDDEN => VaultError::Denied { address, path },
            StatusCode::NOT_FOUND => VaultError::WrongRole { address, path, detail },
            _ if unknown => VaultError::WrongRole { address, path, detail },
            _ => VaultError::Refused { address, detail },
        })
    }

    async fn post_logged_in(&mut self, path: &str, ask: &Value) -> Result<Answer, VaultError> {
        let good = self.session.take().filter(Session::is_good);
        let session = match good {
            Some(session) => session,
            None => Session::login(&self.client, &self.config, &mut self.secrets).await?,
        };
        let session = self.session.insert(session);
        self.client.post(path, Some(&session.token.0), ask).await
    }

    /// Returns the request for a signature. It contains the names in addition to the CSR, because
    /// the settings of the role determine which of them are used.
    fn ask(&self, made: &Request) -> Value {
        let subject = &self.config.subject;
        let mut ask = json!({
            "csr": made.request,
            "format": "pem",
            "alt_names": subject.dns_names.join(","),
            "uri_sans": subject.uris.join(","),
        });
        let more = [
            ("common_name", subject.common_name.clone()),
            ("ttl", self.config.ttl.map(|ttl| format!("{}s", ttl.as_secs()))),
        ];
        if let Some(ask) = ask.as_object_mut() {
            let more = more.into_iter().filter_map(|(name, value)| Some((name, value?)));
            ask.extend(more.map(|(name, value)| (name.to_owned(), Value::String(value))));
        }
        ask
    }

    fn issued(&self, answer: &Answer, key: String) -> Result<Issued, VaultError> {
        let unexpected = |detail: &str| VaultError::UnexpectedResponse {
            address: self.client.address(),
            detail: detail.to_owned(),
        };
        let leaf = answer.text("/data/certificate").ok_or_else(|| unexpected("no certificate"))?;
        let chain = answer.body.pointer("/data/ca_chain").and_then(Value::as_array);
        let mut chain: Vec<&str> = chain.into_iter().flatten().filter_map(Value::as_str).collect();
        if chain.is_empty() {
            chain.extend(answer.text("/data/issuing_ca"));
        }
        let presented = chain.iter().filter(|certificate| !is_root(certificate)).copied();
        Ok(Issued {
            certificate: lines(std::iter::once(leaf).chain(presented)),
            key,
            authorities: lines(chain.iter().copied()),
        })
    }
}

/// Concatenates texts, each with a line feed at its end.
fn lines<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    texts.map(|text| format!("{}\n", text.trim_end())).collect()
}

/// Returns true if the first certificate of a text is self-signed. Such a certificate is never
/// presented, because a peer either trusts it already or does not.
fn is_root(text: &str) -> bool {
    let certificates = pem::certificates(text.as_bytes()).unwrap_or_default();
    let own = |certificate: &CertificateDer<'_>| {
        parse_x509(certificate).is_ok_and(|x509| x509.subject() == x509.issuer())
    };
    certificates.first().is_some_and(own)
}
