//! The state of a gateway's list of regions.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::{
    GatewayId, RegionId,
    regions::{Exclusion, Room, Signers},
};
use serde::{Deserialize, Serialize};

/// The state of a gateway's list of regions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RegionsFacts {
    /// False while the gateway waits for its first list.
    pub has_list: bool,
    /// A checksum of the entries in force. Gateways that agree have the same one.
    pub digest: String,
    /// The keys that may sign: `[[regions.signers]]`.
    pub signers: Vec<Signers>,
    /// The number of regions that are members.
    pub members: usize,
    /// The other regions that are removed, or that `[regions] refuse` names.
    pub removed: BTreeSet<RegionId>,
    /// The reason why the gateway carries nothing.
    pub exclusion: Option<Exclusion>,
    /// The members with admissions that were made without knowledge of each other.
    pub conflicts: BTreeSet<RegionId>,
    /// The regions with entries that too few of today's keys have signed.
    pub unsigned: BTreeSet<RegionId>,
    /// The regions whose revocations use much of their room; `None` in archives of 0.3.0.
    pub crowded: Option<BTreeMap<RegionId, Room>>,
    /// The reason why the list cannot be stored.
    pub not_stored: Option<String>,
    /// The reason why an entry from a peer was refused, while the peer still offers it.
    pub refused: Option<String>,
    /// True if that peer is in another region, and the entry lacks signatures of our keys.
    pub is_refusal_foreign: bool,
    /// The reason why the entry of the gateway's region does not fit its certificate.
    pub own_rejection: Option<String>,
    /// The regions whose callers are not vouched for because of their name, with the reason.
    pub unvouched: BTreeMap<RegionId, String>,
    /// True if the gateway carries nothing because its own region has lapsed. Gateways report that
    /// only here, and not in `exclusion`.
    pub lapsed: bool,
    /// The siblings that have sent entries which this gateway cannot accept, with their regions.
    pub disputes: BTreeMap<GatewayId, BTreeSet<RegionId>>,
    /// True if the gateway started without a stored list, and has not compared its list with a peer.
    pub uncompared: bool,
    /// The linked regions that the list does not describe.
    pub unlisted: BTreeSet<RegionId>,
    /// The names in `[regions] refuse` that differ only in case from a listed region.
    pub misspelt: BTreeSet<RegionId>,
    /// The names that gateways of several members have.
    pub shared_names: BTreeSet<GatewayId>,
    /// The members whose callers are proved by a file of `[[vouch.callers]]`, and not by the list.
    pub vouched_by_file: BTreeSet<RegionId>,
    /// The name of the file of `[regions] list`, if it lacks a removal or revocation in force.
    pub outdated_file: Option<String>,
}

/// A fault of the list of regions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListFault<'a> {
    /// The gateway carries nothing.
    Excluded(Exclusion),
    /// Other gateways reject this one's certificate, for this reason.
    OwnRejection(&'a str),
    /// These regions were changed in two places at once.
    Conflicts(&'a BTreeSet<RegionId>),
    /// Entries of these regions have to be signed again.
    Unsigned(&'a BTreeSet<RegionId>),
    /// The list cannot be stored, for this reason.
    NotStored(&'a str),
    /// An entry from a peer was refused, for this reason.
    Refused(&'a str),
    /// Another region has an entry of a key that this gateway does not trust.
    Foreign(&'a str),
    /// The callers of a region are not vouched for, for this reason.
    Unvouched(&'a RegionId, &'a str),
    /// This sibling holds entries of these regions that the gateway cannot accept.
    Disputed(&'a GatewayId, &'a BTreeSet<RegionId>),
    /// The list may be outdated, because it was neither stored nor compared with a peer.
    Uncompared,
    /// These names in `[regions] refuse` refuse nothing, because of their case.
    Misspelt(&'a BTreeSet<RegionId>),
    /// Gateways of several regions have these names.
    SharedNames(&'a BTreeSet<GatewayId>),
}

impl RegionsFacts {
    /// Returns all faults of the list.
    pub fn faults(&self) -> impl Iterator<Item = ListFault<'_>> {
        let single = [
            self.exclusion.or(self.lapsed.then_some(Exclusion::Lapsed)).map(ListFault::Excluded),
            self.own_rejection.as_deref().map(ListFault::OwnRejection),
            (!self.conflicts.is_empty()).then_some(ListFault::Conflicts(&self.conflicts)),
            (!self.unsigned.is_empty()).then_some(ListFault::Unsigned(&self.unsigned)),
            self.not_stored.as_deref().map(ListFault::NotStored),
            self.refused.as_deref().map(|reason| {
                if self.is_refusal_foreign {
                    ListFault::Foreign(reason)
                } else {
                    ListFault::Refused(reason)
                }
            }),
            self.uncompared.then_some(ListFault::Uncompared),
            (!self.misspelt.is_empty()).then_some(ListFault::Misspelt(&self.misspelt)),
            (!self.shared_names.is_empty()).then_some(ListFault::SharedNames(&self.shared_names)),
        ];
        let disputes = self.disputes.iter().map(|(sibling, of)| ListFault::Disputed(sibling, of));
        let unvouched =
            self.unvouched.iter().map(|(region, why)| ListFault::Unvouched(region, why));
        single.into_iter().flatten().chain(disputes).chain(unvouched)
    }
}
