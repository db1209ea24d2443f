//! The keys that our nodes accept for any caller.

use std::time::Duration;

use antiphon_wire::{Credentials as Proof, NewSecureRequest, Request, Transport};
use bytes::Bytes;
use rustls::pki_types::UnixTime;

use super::{CallerGroup, Proved, RequestError};
use crate::credentials::Credentials;
use crate::error::IdentityError;
use crate::pem;
use crate::trust::Purpose;
use crate::v1::CallerLists;
use crate::v2::{Claims, ClientClaims, PublicKey, Seed, Token, TokenError};

/// The keys that this region vouches with, by protocol.
#[derive(Clone, Debug, Default)]
pub struct Keys {
    /// v1.
    pub certificate: Option<PrivilegedCertificate>,
    /// v2.
    pub delegator: Option<Delegator>,
}

/// A certificate with its key, whose holder may sign for any caller.
#[derive(Clone, Debug)]
pub struct PrivilegedCertificate {
    credentials: Credentials,
    /// The certificate chain, as it is sent.
    pubcert: String,
}

/// A token with `authentication_delegator`, and its key.
#[derive(Clone, Debug)]
pub struct Delegator {
    token: Token,
    seed: Seed,
}

/// The token that is sent for a caller when a delegator signs.
#[derive(Clone, Debug)]
pub struct CallerToken(Token);

/// A request that was signed again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Vouched {
    /// The caller.
    pub proved: Proved,
    /// The payload with the new request. Its headers are unchanged.
    pub payload: Bytes,
}

/// The reason why nodes would reject a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// No name of the certificate is privileged at our nodes.
    #[error(
        "nodes would not let it sign for other callers: none of its names ({names}) matches {patterns}"
    )]
    NotPrivileged {
        /// The names of the certificate.
        names: String,
        /// The patterns of the nodes.
        patterns: String,
    },
    /// Nodes would reject the certificate itself.
    #[error("nodes would reject the certificate")]
    Refused(#[from] IdentityError),
    /// The key is not an RSA key, which protocol v1 requires.
    #[error("its key is not RSA, which protocol v1 requires")]
    NotRsa,
    /// The token cannot be used.
    #[error(transparent)]
    Token(#[from] TokenError),
    /// The token does not belong to a user.
    #[error("the token has purpose {purpose:?}, not choria_client_id")]
    NotAClient {
        /// Its purpose.
        purpose: String,
    },
    /// The token lacks a permission.
    #[error("the token lacks the permission {0}")]
    Lacks(&'static str),
    /// The seed belongs to another token.
    #[error("the seed does not belong to the token's key")]
    AnotherKey,
}

impl PrivilegedCertificate {
    /// Checks that nodes accept everything that this certificate signs. The nodes trust the CAs in
    /// `credentials`, and treat the names in `nodes` as privileged. An expired certificate passes,
    /// because it signs nothing.
    pub fn new(
        credentials: Credentials,
        nodes: &CallerLists,
        now: UnixTime,
    ) -> Result<Self, KeyError> {
        if !credentials.signs_requests() {
            return Err(KeyError::NotRsa);
        }
        let leaf = credentials.leaf();
        let names: Vec<&str> = leaf
            .common_names
            .last()
            .into_iter()
            .chain(&leaf.dns_names)
            .map(String::as_str)
            .collect();
        if !names.iter().any(|name| nodes.is_privileged(name)) {
            let patterns = nodes.privileged_patterns().collect::<Vec<_>>().join(", ");
            return Err(KeyError::NotPrivileged { names: names.join(", "), patterns });
        }
        if now <= credentials.not_after() {
            credentials.verify(now, Purpose::ClientAuthentication)?;
        }
        let pubcert = pem::encode_certificates(credentials.chain());
        Ok(Self { credentials, pubcert })
    }

    /// Returns the certificate with its key.
    #[must_use]
    pub fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    fn sign(
        &self,
        transport: &Transport,
        text: &[u8],
        now: UnixTime,
    ) -> Result<Bytes, RequestError> {
        if !self.credentials.leaf().validity.contains(now) {
            return Err(RequestError::CertificateOutOfDate);
        }
        let signature = self.credentials.sign_request(text)?;
        let pubcert = &self.pubcert;
        let secure = NewSecureRequest::X509 { request: text, signature: &signature, pubcert };
        Ok(transport.with_request(&secure)?)
    }
}

impl Delegator {
    /// Checks that the token belongs to a user and has `authentication_delegator`, that the seed
    /// belongs to its key, and that it is valid now. The nodes check its issuer.
    pub fn new(token: &str, seed: Seed, now: UnixTime) -> Result<Self, KeyError> {
        let token = Token::parse(token)?;
        if !client(&token)?.permissions.as_ref().is_some_and(|has| has.authentication_delegator) {
            return Err(KeyError::Lacks("authentication_delegator"));
        }
        if token.unverified().public_key()? != seed.public() {
            return Err(KeyError::AnotherKey);
        }
        token.check_dates(now)?;
        Ok(Self { token, seed })
    }

    /// Returns true if this issuer made the token.
    #[must_use]
    pub fn is_from(&self, issuer: &PublicKey, now: UnixTime) -> bool {
        self.token.verify(issuer, now).is_ok()
    }

    fn sign(
        &self,
        transport: &Transport,
        text: &[u8],
        caller: &CallerToken,
        now: UnixTime,
    ) -> Result<Bytes, RequestError> {
        for token in [&self.token, &caller.0] {
            token.check_dates(now).map_err(RequestError::TokenOutOfDate)?;
        }
        let secure = NewSecureRequest::Jwt {
            request: text,
            signature: &self.seed.sign(text),
            caller: caller.0.as_str(),
            signer: Some(self.token.as_str()),
        };
        Ok(transport.with_request(&secure)?)
    }
}

impl CallerToken {
    /// Checks that the token belongs to a user, has a fleet permission, and is valid now.
    pub fn new(token: &str, now: UnixTime) -> Result<Self, KeyError> {
        let token = Token::parse(token)?;
        let permissions = client(&token)?.permissions.clone().unwrap_or_default();
        if !permissions.fleet_management && !permissions.signed_fleet_management {
            return Err(KeyError::Lacks("fleet_management"));
        }
        token.check_dates(now)?;
        Ok(Self(token))
    }

    /// Returns true if this issuer made the token.
    #[must_use]
    pub fn is_from(&self, issuer: &PublicKey, now: UnixTime) -> bool {
        self.0.verify(issuer, now).is_ok()
    }
}

impl Keys {
    /// Verifies the caller of the request in `transport`, and signs the request again with the
    /// caller id for our nodes and a time to live of at most [`CallerGroup::ttl_max`]. Takes about a
    /// millisecond in v1.
    ///
    /// `now` is the time since 1970-01-01 UTC.
    ///
    /// Returns the reason if the request is rejected. Nothing is signed then.
    pub fn vouch(
        &self,
        callers: &CallerGroup,
        (transport, request): (&Transport, &Request),
        now: Duration,
    ) -> Result<Vouched, RequestError> {
        let proved = callers.prove(request, now)?;
        let text = request.renamed(&proved.vouched_as, callers.ttl_max);
        let now = UnixTime::since_unix_epoch(now);
        let payload = match &request.proof.credentials {
            Proof::X509 { .. } => {
                let key = self.certificate.as_ref().ok_or(RequestError::NoKey("certificate"))?;
                key.sign(transport, &text, now)?
            }
            Proof::Jwt { .. } => {
                let key =
                    self.delegator.as_ref().ok_or(RequestError::NoKey("delegator's token"))?;
                let caller =
                    callers.token.as_ref().ok_or(RequestError::NoKey("token for the caller"))?;
                key.sign(transport, &text, caller, now)?
            }
        };
        Ok(Vouched { proved, payload })
    }
}

fn client(token: &Token) -> Result<&ClientClaims, KeyError> {
    match token.unverified() {
        Claims::Client(client) => Ok(client),
        Claims::Server(_) | Claims::Other(_) => {
            Err(KeyError::NotAClient { purpose: token.unverified().standard().purpose.clone() })
        }
    }
}
