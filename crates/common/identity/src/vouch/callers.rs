//! Callers of other regions: how they are verified, and their names at our nodes.

use std::time::Duration;

use antiphon_wire::{CallerId, CallerParts, Credentials, Request};
use rustls::pki_types::UnixTime;

use super::keys::CallerToken;
use super::{NameTemplate, RequestError};
use crate::v1::{self, CallerLists};
use crate::v2::{self, Rights};

/// Callers of other regions that have the same CA or issuers, and that are named by the same
/// template.
#[derive(Clone, Debug)]
pub struct CallerGroup {
    /// The CAs and issuers that prove these callers.
    pub trust: Trust,
    /// The template for their names at our nodes.
    pub names: NameTemplate,
    /// v2: the token from our own issuer that is sent for these callers. They have the rights in
    /// this token, but only as far as their own tokens also contain them.
    pub token: Option<CallerToken>,
    /// The certificate names that identify callers of our own region.
    pub own: CallerLists,
    /// The longest time to live of a request that we sign.
    pub ttl_max: Duration,
}

/// The CAs and issuers that prove callers.
#[derive(Clone, Debug)]
pub struct Trust {
    /// v1. Made with [`CallerLists::reject_signing_services`], so that a signing service of the other
    /// region is accepted only if it is configured.
    pub v1: Option<v1::Verifier>,
    /// v2.
    pub v2: Option<v2::Verifier>,
    /// v2: the accepted signing services of the other region, by the caller id in their tokens.
    pub services: CallerLists,
}

/// A request whose signature proves its caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proved {
    /// The caller id in the request.
    pub caller: CallerId,
    /// The caller id that our nodes receive.
    pub vouched_as: CallerId,
    /// The credential that proved the caller: the SHA-256 fingerprint of a certificate in hex (v1),
    /// or the id of a token (v2).
    pub credential: String,
}

impl CallerGroup {
    /// Verifies that the request comes from its caller, and returns the caller id that our nodes
    /// receive. Signs nothing.
    ///
    /// `now` is the time since 1970-01-01 UTC. Also rejects requests that nodes would reject with
    /// any signature, because they violate the schema or are too old, also for a time to live of
    /// [`ttl_max`](Self::ttl_max).
    pub fn prove(&self, request: &Request, now: Duration) -> Result<Proved, RequestError> {
        request.check_schema()?;
        let mut head = request.head.clone();
        head.ttl = head.ttl.min(self.ttl_max);
        if !head.is_fresh(now) {
            return Err(RequestError::Stale);
        }
        let credential = self.verify(request, UnixTime::since_unix_epoch(now))?;
        let caller = request.head.caller.clone();
        let vouched_as = self.name(caller.as_str())?;
        Ok(Proved { caller, vouched_as, credential })
    }

    /// Returns the caller id that our nodes receive.
    ///
    /// Returns [`RequestError::Name`] if the result is not a caller id, and [`RequestError::OwnCallerId`] if it
    /// belongs to a caller of our own region.
    pub fn name(&self, caller_id: &str) -> Result<CallerId, RequestError> {
        let vouched_as = self.names.apply(caller_id)?;
        self.require_stranger(&vouched_as)?;
        Ok(vouched_as)
    }

    /// Returns true if our nodes would take a certificate with the name in this id for a caller of
    /// our own region, or for a privileged one.
    #[must_use]
    pub fn is_local(&self, caller_id: &str) -> bool {
        let name = CallerParts::of(caller_id).map_or(caller_id, |parts| parts.name);
        self.own.allows(name) || self.own.is_privileged(name)
    }

    fn verify(&self, request: &Request, now: UnixTime) -> Result<String, RequestError> {
        let signature = request.proof.signature.as_deref().unwrap_or_default();
        let (signed, caller_id) = (&*request.proof.signed, request.head.caller.as_str());
        match &request.proof.credentials {
            Credentials::X509 { pubcert } => {
                let verifier =
                    self.trust.v1.as_ref().ok_or(RequestError::NoTrustConfigured("CA"))?;
                let secure = v1::SecureRequest { message: signed, signature, pubcert, caller_id };
                Ok(verifier.verify(&secure, now)?.fingerprint.to_string())
            }
            Credentials::Jwt { caller, signer } => {
                let verifier =
                    self.trust.v2.as_ref().ok_or(RequestError::NoTrustConfigured("issuer"))?;
                let signer_token = signer.as_deref();
                let caller_token = caller.as_str();
                let request_of = v2::SecureRequest {
                    request: signed,
                    signature,
                    caller_token,
                    signer_token,
                    caller_id,
                };
                let caller = verifier.verify(&request_of, now)?;
                self.require_service(&caller)?;
                require_right(&caller, request)?;
                Ok(caller.claims.standard.id)
            }
        }
    }

    /// Checks that a signing service is configured, and that the caller's token belongs to the
    /// caller. The signature does not cover this token, so it could have been replaced on the way.
    fn require_service(&self, caller: &v2::Caller) -> Result<(), RequestError> {
        let Some(service) = &caller.signed_by else { return Ok(()) };
        if !self.trust.services.is_privileged(service) {
            return Err(RequestError::ForeignService { service: service.clone() });
        }
        if caller.claims.callerid == caller.caller_id {
            return Ok(());
        }
        let (presented, expected) = (caller.caller_id.clone(), caller.claims.callerid.clone());
        Err(v2::CallerError::CallerMismatch { presented, expected }.into())
    }

    /// Rejects a caller whose id at our nodes happens to be that of a caller of our own region.
    /// Such ids are allowed only if the template gives them to every caller.
    fn require_stranger(&self, vouched_as: &CallerId) -> Result<(), RequestError> {
        let is_ours = |id: &str| {
            CallerParts::of(id).is_some_and(|parts| parts.is_plain() && self.own.allows(parts.name))
        };
        let disguised =
            CallerParts::of(vouched_as.as_str()).is_some_and(|parts| parts.is_disguised());
        let by_chance = is_ours(vouched_as.as_str()) && !is_ours(&self.names.fill("choria=x"));
        if self.names.keeps_ids() || !(disguised || by_chance) {
            return Ok(());
        }
        Err(RequestError::OwnCallerId { caller_id: vouched_as.to_string() })
    }
}

/// Checks that the caller's own token permits the request, because the token that we send instead
/// may permit more.
fn require_right(caller: &v2::Caller, request: &Request) -> Result<(), RequestError> {
    let agent = request.head.agent.as_str();
    let action = request.action().ok();
    if Rights::from(&caller.claims).allow_request(agent, action.as_deref()) {
        return Ok(());
    }
    let what = action.map_or_else(|| agent.to_owned(), |action| format!("{agent}.{action}"));
    Err(RequestError::NotItsRight { what })
}
