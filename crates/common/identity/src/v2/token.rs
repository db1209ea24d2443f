//! Parsing and verification of tokens (JWT, RFC 7519, as JWS compact serialisation, RFC 7515).

use std::fmt;

use data_encoding::BASE64URL_NOPAD;
use rustls::pki_types::UnixTime;
use serde::Deserialize;

use super::claims::{ClientClaims, ServerClaims, StandardClaims};
use super::keys::{PublicKey, Seed};
use super::{chain, keys};

/// The largest token that is accepted, in bytes.
pub(super) const TOKEN_BYTES_MAX: usize = 64 * 1024;

/// The header of every token that we sign, in the form that golang-jwt writes.
const HEADER: &str = r#"{"alg":"EdDSA","typ":"JWT"}"#;

/// A parsed token. It is not trusted before [`verify`](Self::verify) has succeeded. Its `Debug`
/// output contains the claims, but not the token.
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    text: String,
    algorithm: String,
    claims: Claims,
    signature: Vec<u8>,
}

/// The claims of a token, by its purpose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claims {
    /// The claims of a user's token.
    Client(Box<ClientClaims>),
    /// The claims of a node's token.
    Server(Box<ServerClaims>),
    /// The claims of a token with any other purpose, such as provisioning.
    Other(Box<StandardClaims>),
}

/// The reason why a token is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The text is not a token, or it is too large.
    #[error("not a token: {detail}")]
    Malformed {
        /// The problem.
        detail: String,
    },
    /// The token is not signed with Ed25519. Older installations of Choria use RSA (`RS256`).
    #[error("token is signed with {algorithm:?}; only EdDSA is supported")]
    UnsupportedAlgorithm {
        /// The `alg` of its header.
        algorithm: String,
    },
    /// No issuer that we trust signed the token.
    #[error("token is not signed by a trusted issuer")]
    UntrustedIssuer,
    /// The token names a chain issuer, but its chain of trust is invalid.
    #[error("token's chain of trust is invalid: {detail}")]
    BrokenChain {
        /// The invalid part.
        detail: &'static str,
    },
    /// The token, or that of its issuer, has expired.
    #[error("token expired at {at} (seconds since 1970)")]
    Expired {
        /// The time at which it expired.
        at: i64,
    },
    /// The token is not valid yet.
    #[error("token is not valid before {from} (seconds since 1970)")]
    NotYetValid {
        /// The first second in which it is valid.
        from: i64,
    },
    /// The token's `public_key` is missing or invalid.
    #[error("token contains no public key")]
    NoPublicKey,
}

impl TokenError {
    /// Returns a stable label: lower-case words joined by `-`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Malformed { .. } => "malformed-token",
            Self::UnsupportedAlgorithm { .. } => "unsupported-algorithm",
            Self::UntrustedIssuer => "untrusted-issuer",
            Self::BrokenChain { .. } => "broken-chain",
            Self::Expired { .. } => "token-expired",
            Self::NotYetValid { .. } => "token-not-yet-valid",
            Self::NoPublicKey => "no-public-key",
        }
    }
}

impl Token {
    /// Parses a token of at most 64 KiB. White space around it is ignored.
    pub fn parse(text: &str) -> Result<Self, TokenError> {
        let text = text.trim();
        if text.len() > TOKEN_BYTES_MAX {
            return Err(malformed("longer than 64 KiB"));
        }
        let mut parts = text.split('.');
        let (Some(header), Some(payload), Some(signature), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(malformed("not three parts"));
        };
        let header: Header = from_json(&decode(header)?)?;
        Ok(Self {
            text: text.to_owned(),
            algorithm: header.alg,
            claims: read_claims(&decode(payload)?)?,
            signature: decode(signature)?,
        })
    }

    /// Returns the token, as it is sent.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the claims without verifying them.
    #[must_use]
    pub fn unverified(&self) -> &Claims {
        &self.claims
    }

    /// Verifies that `issuer` signed the token, directly or through a chain issuer that it has
    /// authorised, and that the token is valid at `now`. Returns the claims.
    pub fn verify(&self, issuer: &PublicKey, now: UnixTime) -> Result<&Claims, TokenError> {
        if self.algorithm != "EdDSA" {
            let algorithm = self.algorithm.clone();
            return Err(TokenError::UnsupportedAlgorithm { algorithm });
        }
        let signer = match &self.claims {
            Claims::Client(_) | Claims::Server(_) => {
                chain::signing_key(self.claims.standard(), issuer)?
            }
            Claims::Other(_) => *issuer,
        };
        let signed = self.text.rsplit_once('.').map_or("", |(signed, _)| signed);
        if !signer.verify(signed.as_bytes(), &self.signature) {
            return Err(TokenError::UntrustedIssuer);
        }
        self.check_dates(now)?;
        Ok(&self.claims)
    }

    pub(crate) fn check_dates(&self, now: UnixTime) -> Result<(), TokenError> {
        let claims = self.claims.standard();
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if let Some(at) = claims.expires_at.filter(|at| now >= *at) {
            return Err(TokenError::Expired { at });
        }
        for from in [claims.not_before, claims.issued_at].into_iter().flatten() {
            if now < from {
                return Err(TokenError::NotYetValid { from });
            }
        }
        self.check_issuer_dates(now)
    }

    /// Rejects a token whose chain issuer has expired, and a node's token that claims to be a chain
    /// issuer.
    fn check_issuer_dates(&self, now: i64) -> Result<(), TokenError> {
        let claims = self.claims.standard();
        let chained = chain::is_chained(claims);
        let is_server = matches!(self.claims, Claims::Server(_));
        if is_server && !chained && !claims.trust_chain_signature.is_empty() {
            return Err(TokenError::BrokenChain { detail: "a chain issuer is no server" });
        }
        match claims.issuer_expires_at {
            Some(at) if chained && now > at => Err(TokenError::Expired { at }),
            Some(_) | None => Ok(()),
        }
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Token").field("claims", &self.claims).finish_non_exhaustive()
    }
}

impl Claims {
    /// Returns the claims that every token has.
    #[must_use]
    pub fn standard(&self) -> &StandardClaims {
        match self {
            Self::Client(claims) => &claims.standard,
            Self::Server(claims) => &claims.standard,
            Self::Other(claims) => claims,
        }
    }

    /// Returns the organisation, which determines the issuer. Empty if the token names none.
    #[must_use]
    pub fn organisation(&self) -> &str {
        match self {
            Self::Client(claims) => &claims.organisation,
            Self::Server(claims) => &claims.organisation,
            Self::Other(_) => "",
        }
    }

    /// Returns the holder's key.
    pub fn public_key(&self) -> Result<PublicKey, TokenError> {
        let key: Result<PublicKey, keys::KeyError> =
            PublicKey::from_hex(&self.standard().public_key);
        key.map_err(|_| TokenError::NoPublicKey)
    }
}

/// Signs claims that are given as JSON, and returns the token.
pub(super) fn sign(claims: &[u8], issuer: &Seed) -> String {
    let payload = BASE64URL_NOPAD.encode(claims);
    let signed = format!("{}.{payload}", BASE64URL_NOPAD.encode(HEADER.as_bytes()));
    let signature = BASE64URL_NOPAD.encode(&issuer.sign(signed.as_bytes()));
    format!("{signed}.{signature}")
}

#[derive(Deserialize)]
struct Header {
    alg: String,
}

fn read_claims(payload: &[u8]) -> Result<Claims, TokenError> {
    let standard: StandardClaims = from_json(payload)?;
    match standard.purpose.as_str() {
        CLIENT_PURPOSE => from_json(payload).map(|claims| Claims::Client(Box::new(claims))),
        SERVER_PURPOSE => from_json(payload).map(|claims| Claims::Server(Box::new(claims))),
        _ => Ok(Claims::Other(Box::new(standard))),
    }
}

/// The purpose of a user's token.
pub(super) const CLIENT_PURPOSE: &str = "choria_client_id";
/// The purpose of a node's token.
pub(super) const SERVER_PURPOSE: &str = "choria_server";

fn decode(part: &str) -> Result<Vec<u8>, TokenError> {
    BASE64URL_NOPAD.decode(part.as_bytes()).map_err(|_| malformed("a part is not base64url"))
}

fn from_json<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, TokenError> {
    serde_json::from_slice(json).map_err(malformed)
}

fn malformed(detail: impl ToString) -> TokenError {
    TokenError::Malformed { detail: detail.to_string() }
}
