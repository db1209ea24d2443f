//! The CAs of the regions, and the callers that their nodes accept. Nothing is signed in the
//! simulation: the text of a certificate states what a real certificate would prove.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_core::RegionId;
use antiphon_wire::{CallerId, Credentials, NewSecureRequest, Transport};
use bytes::Bytes;

use crate::message::{CALLER, SIGNATURE};

/// The certificate from the CA that is shared by all regions without their own CA.
const COMMON: &str = "insecure";

/// The regions with their own CA, each with the regions for whose callers its gateways vouch.
#[derive(Debug, Default)]
pub(crate) struct Trust(BTreeMap<RegionId, BTreeSet<RegionId>>);

/// The region of a client, and the region whose CA issued its certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Client<'a> {
    pub(crate) region: &'a RegionId,
    pub(crate) ca: &'a RegionId,
}

impl Trust {
    pub(crate) fn set_own_ca(&mut self, region: &RegionId, vouches: &BTreeSet<RegionId>) {
        self.0.insert(region.clone(), vouches.clone());
    }

    pub(crate) fn is_common(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a certificate from the CA of a region.
    pub(crate) fn certificate(&self, region: &RegionId) -> String {
        if self.0.contains_key(region) { format!("of {region}") } else { COMMON.to_owned() }
    }

    /// Returns true if the nodes of a region accept a request, because it is signed with a
    /// certificate from their CA.
    pub(crate) fn accepts(&self, region: &RegionId, payload: &Bytes) -> bool {
        self.is_common()
            || signer(payload).is_some_and(|certificate| certificate == self.certificate(region))
    }

    /// Returns the request with a new signature for the nodes of the gateway's region, or `None` if
    /// the request does not prove its caller.
    pub(crate) fn vouch(&self, at: &RegionId, from: &RegionId, payload: &Bytes) -> Option<Bytes> {
        signer(payload).filter(|certificate| *certificate == self.certificate(from))?;
        let transport = Transport::decode(payload.clone()).ok()?;
        let request = transport.request().ok()?;
        let caller = CallerId::try_from(abroad(request.head.caller.as_str(), from)).ok()?;
        let secure = NewSecureRequest::X509 {
            request: &request.renamed(&caller, Duration::MAX),
            signature: SIGNATURE,
            pubcert: &self.certificate(at),
        };
        transport.with_request(&secure).ok()
    }

    /// Returns the caller id under which the nodes of a region may execute a client's requests,
    /// according to the rules of that region alone. `None` if they must reject them.
    pub(crate) fn seen_as(&self, client: Client<'_>, at: &RegionId) -> Option<String> {
        let vouches = self.0.get(at).is_some_and(|regions| regions.contains(client.region));
        let (ca, name) = if vouches {
            (client.region, abroad(CALLER, client.region))
        } else {
            (at, CALLER.to_owned())
        };
        (self.certificate(client.ca) == self.certificate(ca)).then_some(name)
    }
}

/// Returns the name under which other regions know a caller.
fn abroad(caller: &str, region: &RegionId) -> String {
    format!("{caller}.{region}")
}

fn signer(payload: &Bytes) -> Option<String> {
    let request = Transport::decode(payload.clone()).ok()?.request().ok()?;
    match request.proof.credentials {
        Credentials::X509 { pubcert } => Some(pubcert),
        Credentials::Jwt { .. } => None,
    }
}
