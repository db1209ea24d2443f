//! The reasons why a gateway does not vouch for a request.

use antiphon_wire::{EncodeError, IdError, SchemaError};

use crate::statement::SignError;
use crate::v2::TokenError;
use crate::{v1, v2};

/// The reason why a gateway does not vouch for a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// Nodes would reject the request with any signature.
    #[error("nodes would reject the request")]
    Schema(#[from] SchemaError),
    /// The request is older than its time to live or than `[vouch] ttl_max`, or from the future.
    #[error("the request is older than its time to live or [vouch] ttl_max, or from the future")]
    Stale,
    /// No CA or issuer is configured for these callers in the request's protocol.
    #[error("no {0} is configured for these callers")]
    NoTrustConfigured(&'static str),
    /// Its signature does not prove its caller.
    #[error("the signature does not prove the caller")]
    Certificate(#[from] v1::CallerError),
    /// Its signature and tokens do not prove its caller.
    #[error("the tokens do not prove the caller")]
    Token(#[from] v2::CallerError),
    /// A signing service of the other region signed the request, and it is not configured here.
    #[error(
        "signed by {service:?}, a signing service of the caller's region that is not listed in `privileged`"
    )]
    ForeignService {
        /// The caller id in the service's token.
        service: String,
    },
    /// The caller's own token does not allow what the request asks for.
    #[error("the caller's own token does not allow {what}")]
    NotItsRight {
        /// `agent.action`, or the agent alone.
        what: String,
    },
    /// The name for our nodes is not a caller id.
    #[error(transparent)]
    Name(#[from] IdError),
    /// Our nodes would mistake the caller for one of our own region.
    #[error("{caller_id:?} would be mistaken for a caller of our own region")]
    OwnCallerId {
        /// The caller id that our nodes would receive.
        caller_id: String,
    },
    /// We have no key for the request's protocol.
    #[error("no {0} to vouch with is configured")]
    NoKey(&'static str),
    /// Our own certificate is not valid now.
    #[error("the certificate to vouch with is not valid now: renew it (--renew-vouch)")]
    CertificateOutOfDate,
    /// One of our own tokens is not valid now.
    #[error("a token to vouch with is not valid now")]
    TokenOutOfDate(#[source] TokenError),
    /// Signing failed.
    #[error(transparent)]
    Sign(#[from] SignError),
    /// The request cannot be encoded.
    #[error(transparent)]
    Encode(#[from] EncodeError),
}

impl RequestError {
    /// The label if our own certificate or token is not valid now.
    pub const KEY_OUT_OF_DATE: &str = "key-out-of-date";

    /// Returns a stable label: lower-case words joined by `-`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Schema(_) => "schema",
            Self::Stale => "stale",
            Self::NoTrustConfigured(_) => "unbelieved",
            Self::Certificate(error) => error.kind(),
            Self::Token(error) => error.kind(),
            Self::ForeignService { .. } => "foreign-service",
            Self::NotItsRight { .. } => "not-its-right",
            Self::Name(_) => "no-caller-id",
            Self::OwnCallerId { .. } => "one-of-ours",
            Self::NoKey(_) => "no-key",
            Self::CertificateOutOfDate | Self::TokenOutOfDate(_) => Self::KEY_OUT_OF_DATE,
            Self::Sign(_) | Self::Encode(_) => "sign",
        }
    }
}
