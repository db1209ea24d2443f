//! The checks of signatures and callers, for both protocol versions.

mod callers;

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use antiphon_errors::with_sources;
use antiphon_identity::{UnixTime, v1, v2};
use antiphon_wire::{Credentials, Request, Version};

use crate::refusal::RefusalReason;
pub use antiphon_identity::v2::Rights;
pub use callers::Callers;

/// A verifier for the signature and the caller of requests. Cheap to clone; nodes with the same
/// settings share it.
#[derive(Clone, Debug)]
pub enum Security {
    /// v1: RSA signatures and certificates.
    V1(Arc<Callers>),
    /// v2: ed25519 signatures and tokens.
    V2(Arc<v2::Verifier>),
}

impl Security {
    /// Returns the protocol version that is checked.
    pub fn version(&self) -> Version {
        match self {
            Self::V1(_) => Version::V1,
            Self::V2(_) => Version::V2,
        }
    }

    /// Checks the credentials, the caller's name and the signature of a request. In v2, returns the
    /// rights that the caller's token grants. May block to read a file that changed.
    pub(crate) fn check(
        &self,
        request: &Request,
        now: Duration,
    ) -> Result<Option<Rights>, Refusal> {
        let now = UnixTime::since_unix_epoch(now);
        match (self, &request.proof.credentials) {
            (Self::V1(callers), Credentials::X509 { pubcert }) => {
                check_v1(&callers.verifier(), request, pubcert, now).map(|()| None)
            }
            (Self::V2(verifier), Credentials::Jwt { caller, signer }) => {
                check_v2(verifier, request, caller, signer.as_deref(), now).map(Some)
            }
            (Self::V1(_), Credentials::Jwt { .. }) | (Self::V2(_), Credentials::X509 { .. }) => {
                Err(Refusal::new(
                    RefusalReason::Version,
                    "the credentials are for the other protocol version",
                ))
            }
        }
    }
}

/// A refusal with a detail, which only appears in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) reason: RefusalReason,
    pub(crate) detail: String,
}

impl Refusal {
    pub(crate) fn new(reason: RefusalReason, detail: impl ToString) -> Self {
        Self { reason, detail: detail.to_string() }
    }

    /// Creates a refusal from an error and its causes.
    pub(crate) fn because(reason: RefusalReason, error: &dyn Error) -> Self {
        Self { reason, detail: with_sources(error) }
    }
}

fn check_v1(
    verifier: &v1::Verifier,
    request: &Request,
    pubcert: &str,
    now: UnixTime,
) -> Result<(), Refusal> {
    let secure = v1::SecureRequest {
        message: &request.proof.signed,
        signature: signature(request),
        pubcert,
        caller_id: request.head.caller.as_str(),
    };
    verifier.verify(&secure, now).map(drop).map_err(|error| {
        let reason = if matches!(
            error,
            v1::CallerError::MalformedCallerId { .. } | v1::CallerError::DisguisedCallerId { .. }
        ) {
            RefusalReason::Caller
        } else if error == v1::CallerError::BadSignature {
            RefusalReason::Signature
        } else {
            RefusalReason::Credentials
        };
        Refusal::because(reason, &error)
    })
}

fn check_v2(
    verifier: &v2::Verifier,
    request: &Request,
    caller: &str,
    signer: Option<&str>,
    now: UnixTime,
) -> Result<Rights, Refusal> {
    let secure = v2::SecureRequest {
        request: &request.proof.signed,
        signature: signature(request),
        caller_token: caller,
        signer_token: signer,
        caller_id: request.head.caller.as_str(),
    };
    let caller = verifier.verify(&secure, now).map_err(|error| {
        let reason = if matches!(error, v2::CallerError::CallerMismatch { .. }) {
            RefusalReason::Caller
        } else if error == v2::CallerError::BadSignature {
            RefusalReason::Signature
        } else {
            RefusalReason::Credentials
        };
        Refusal::because(reason, &error)
    })?;
    Ok(Rights::from(&caller.claims))
}

/// Returns the raw signature. If it is not base64, returns an empty one, which is never valid.
fn signature(request: &Request) -> &[u8] {
    request.proof.signature.as_deref().unwrap_or_default()
}
