//! Certificates from Puppet's CA. An operator signs each request there, and the key is never sent.

use std::sync::Arc;
use std::time::Duration;

use antiphon_https::{Bytes, Client, Request, StatusCode, TimeLimit};
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, PublicKeyData};
use rustls::pki_types::CertificateSigningRequestDer;
use rustls::pki_types::pem::PemObject;

use crate::tls::broker_client_config;
use crate::{Fingerprint, TrustBundle, key_of, rsa_key};

/// The text after the host name in the certname of a gateway that does not use the agent's
/// certificate. No default pattern of Choria's callers matches such a name.
pub const GATEWAY_SUFFIX: &str = ".antiphon";

const TIMEOUT: Duration = Duration::from_secs(30);
const ANSWER_BYTES_MAX: usize = 64 << 10;
/// The most characters of a refusal that an error repeats.
const REASON_CHARS_MAX: usize = 300;

/// The client of a Puppet CA.
#[derive(Debug)]
pub struct PuppetCa {
    client: Client,
    address: String,
}

/// A certificate request. The same name and RSA key always give the same request.
#[derive(Debug)]
pub struct SigningRequest {
    name: String,
    pem: String,
    fingerprint: Fingerprint,
    public_key: Fingerprint,
}

/// The reason why a certificate cannot be requested or fetched.
#[derive(Debug, thiserror::Error)]
pub enum PuppetCaError {
    /// The key cannot be generated or read.
    #[error("cannot use the key: {0}")]
    Key(String),
    /// The CA did not answer, or its certificate is not trusted.
    #[error("{0}")]
    Unreachable(String),
    /// The CA answered with an error.
    #[error("HTTP status {status}: {reason}")]
    Refused {
        /// The status of the answer.
        status: StatusCode,
        /// The start of its body.
        reason: String,
    },
    /// The name must be cleaned at the CA before it can be requested with this key.
    #[error("it has a certificate or a request of that name with another key")]
    OtherKey,
}

impl SigningRequest {
    /// Generates a key as PEM. It is an RSA key, because Choria's protocol v1 knows no other kind.
    pub fn generate_key() -> Result<String, PuppetCaError> {
        rsa_key::generate().map(|key| key.serialize_pem()).map_err(PuppetCaError::Key)
    }

    /// Creates the request for a certname, which must be valid as a part of a URL.
    pub fn new(name: &str, key: &str) -> Result<Self, PuppetCaError> {
        let failed = |error: rcgen::Error| PuppetCaError::Key(error.to_string());
        let key = KeyPair::from_pem(key).map_err(failed)?;
        // The CA adds the DNS name itself, and by default refuses requests with alternative names.
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        let request = params.serialize_request(&key).map_err(failed)?;
        Ok(Self {
            name: name.to_owned(),
            pem: request.pem().map_err(failed)?,
            fingerprint: Fingerprint::of_parts(&[request.der().as_ref()]),
            public_key: Fingerprint::of_parts(&[&key.subject_public_key_info()]),
        })
    }

    /// Returns the fingerprint as `puppetserver ca list` shows it.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        self.fingerprint.as_bytes().map(|byte| data_encoding::HEXUPPER.encode(&[byte])).join(":")
    }
}

impl PuppetCa {
    /// Creates the client for the CA at `host:port`, whose certificate `trust` must verify.
    #[must_use]
    pub fn new(address: String, trust: &TrustBundle) -> Self {
        Self { client: Client::new(Some(Arc::new(broker_client_config(trust, None)))), address }
    }

    /// Submits a request, unless it is waiting there already. The CA would refuse a repetition.
    pub async fn submit(&self, request: &SigningRequest) -> Result<(), PuppetCaError> {
        let path = format!("certificate_request/{}", request.name);
        let Some(waiting) = self.get(&path).await? else {
            return self.send("PUT", &path, request.pem.clone().into()).await.map(drop);
        };
        let is_ours = CertificateSigningRequestDer::from_pem_slice(&waiting)
            .is_ok_and(|der| Fingerprint::of_parts(&[der.as_ref()]) == request.fingerprint);
        if is_ours { Ok(()) } else { Err(PuppetCaError::OtherKey) }
    }

    /// Returns the certificate for a request as PEM; `None` while it is not signed.
    pub async fn certificate(
        &self,
        request: &SigningRequest,
    ) -> Result<Option<Vec<u8>>, PuppetCaError> {
        match self.get(&format!("certificate/{}", request.name)).await? {
            Some(pem) if key_of(&pem) != Ok(request.public_key) => Err(PuppetCaError::OtherKey),
            found => Ok(found),
        }
    }

    async fn get(&self, path: &str) -> Result<Option<Vec<u8>>, PuppetCaError> {
        match self.send("GET", path, Bytes::new()).await {
            Err(PuppetCaError::Refused { status: StatusCode::NOT_FOUND, .. }) => Ok(None),
            answer => answer.map(Some),
        }
    }

    async fn send(&self, method: &str, path: &str, body: Bytes) -> Result<Vec<u8>, PuppetCaError> {
        let request = Request::builder()
            .method(method)
            .uri(format!("https://{}/puppet-ca/v1/{path}", self.address))
            .header("accept", "text/plain")
            .header("content-type", "text/plain")
            .body(body)
            .map_err(unreachable)?;
        let answer =
            self.client.send(request, TimeLimit::Whole(TIMEOUT)).await.map_err(unreachable)?;
        let status = answer.status();
        let body = answer.into_body().collect(ANSWER_BYTES_MAX).await.map_err(unreachable)?;
        if status.is_success() {
            return Ok(body);
        }
        let reason = String::from_utf8_lossy(&body).chars().take(REASON_CHARS_MAX).collect();
        Err(PuppetCaError::Refused { status, reason })
    }
}

fn unreachable(error: impl ToString) -> PuppetCaError {
    PuppetCaError::Unreachable(error.to_string())
}
