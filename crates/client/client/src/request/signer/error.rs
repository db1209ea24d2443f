//! Errors of keys and signatures.

use std::path::PathBuf;

use antiphon_identity::v2::TokenError;
use antiphon_identity::{CredentialsError, TrustError, v1, v2};
use antiphon_wire::IdError;

/// The reason why a caller's keys cannot be used. Every message names the file.
#[derive(Debug, thiserror::Error)]
pub enum SignerError {
    /// The certificate, key or CA certificates cannot be used.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// The CA certificates cannot be used.
    #[error(transparent)]
    Trust(#[from] TrustError),
    /// The RSA key cannot be used.
    #[error(transparent)]
    Key(#[from] v1::KeyError),
    /// The seed cannot be used.
    #[error(transparent)]
    Seed(#[from] v2::KeyError),
    /// A file is missing or unreadable.
    #[error("cannot read {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The certificate belongs to another caller, so nodes would reject every request.
    #[error(
        "certificate {} belongs to {presented}, not to {wanted:?} (set MCOLLECTIVE_CERTNAME)",
        path.display()
    )]
    WrongName {
        /// The certificate.
        path: PathBuf,
        /// The expected name.
        wanted: String,
        /// The names in the certificate.
        presented: String,
    },
    /// The caller id is invalid.
    #[error("invalid caller id in {}", path.display())]
    CallerId {
        /// The certificate or token.
        path: PathBuf,
        /// The rule that the name breaks.
        source: IdError,
    },
    /// The token cannot be parsed.
    #[error("cannot read token {}", path.display())]
    Token {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: TokenError,
    },
    /// The token belongs to a node, or has another purpose.
    #[error("token {} is not a client token", path.display())]
    NotAClient {
        /// The file.
        path: PathBuf,
    },
    /// The seed belongs to another token.
    #[error("seed {} does not belong to token {}", seed.display(), token.display())]
    SeedMismatch {
        /// The seed's file.
        seed: PathBuf,
        /// The token's file.
        token: PathBuf,
    },
    /// The URL of the AAA service is invalid.
    #[error("request signer {url:?}: {detail}")]
    RemoteUrl {
        /// The URL.
        url: String,
        /// The cause.
        detail: String,
    },
}

/// The reason why a request could not be signed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    /// The key cannot sign.
    #[error("cannot sign the request: {0}")]
    Key(String),
    /// The AAA service cannot be reached, or its response is invalid.
    #[error("request signer {url}: {detail}")]
    Unreachable {
        /// The URL of the service.
        url: String,
        /// The cause.
        detail: String,
    },
    /// The AAA service refused to sign the request.
    #[error("request signer {url} refused: {detail}")]
    Refused {
        /// The URL of the service.
        url: String,
        /// The reason, as the service reported it.
        detail: String,
    },
}
