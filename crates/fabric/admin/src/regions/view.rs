//! The list of regions as a gateway reports it to commands.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::{GatewayId, RegionId};
use serde::{Deserialize, Serialize};

use super::{
    Digest, ListError, ListFile, ListSettings, OperatorKey, RegionStatus, SealedEntry, SignedEntry,
    open,
};

/// Schema of a gateway's list of regions.
pub const REGIONS_SCHEMA: &str = "antiphon.region-list.v1";

/// A query for a gateway's list of regions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RegionsQuery {
    /// The only region to report; `None` for all.
    pub region: Option<RegionId>,
    /// True if the answer contains the entries themselves.
    pub entries: bool,
}

/// A gateway's list of regions, or the part of it that is about one region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RegionsView {
    /// The gateway's `[regions]`; `None`: it uses no list.
    pub settings: Option<ListSettings>,
    /// False while the gateway waits for its first list.
    pub has_list: bool,
    /// True if the list is applied and in the state directory.
    pub stored: bool,
    /// The state of each region.
    pub regions: Vec<RegionStatus>,
    /// The entries that the gateway has, each with the keys that have signed it.
    pub held: BTreeMap<Digest, BTreeSet<OperatorKey>>,
    /// The admissions that these entries replace. Only if the query names a region.
    pub replaced: BTreeSet<Digest>,
    /// The entries, if the query asks for them.
    pub entries: Vec<SealedEntry>,
}

/// The result of submitting entries to a gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Submitted {
    /// The regions that have new entries or signatures, or would have.
    pub changed: BTreeSet<RegionId>,
    /// The reasons why entries are refused. If there is one, nothing was applied.
    pub refused: Vec<String>,
    /// Results that are probably not intended, such as conflicts.
    pub warnings: Vec<String>,
    /// The gateways whose certificates would no longer be trusted, although the entries neither
    /// remove nor revoke them, with the reason. Only if the entries are tried.
    pub distrusted: Option<BTreeMap<GatewayId, String>>,
    /// The gateways whose certificates the entries would revoke. Only if the entries are tried.
    pub revoked: Option<BTreeSet<GatewayId>>,
}

impl RegionsView {
    /// Returns the entries and the gateway's signers. Verifies all signatures.
    pub fn file(&self, fabric: &RegionId) -> Result<ListFile, ListError> {
        Ok(ListFile {
            fabric: fabric.clone(),
            signers: self.settings.clone().unwrap_or_default().signers,
            entries: self.entries.iter().cloned().map(open).collect::<Result<_, _>>()?,
            base: Vec::new(),
        })
    }

    /// Returns true if the gateway has applied and stored an entry with the signatures of its own
    /// signers, or a later entry that replaces it.
    pub fn confirms(&self, entry: &SignedEntry) -> bool {
        // Any peer can add signatures of other keys, and gateways need not agree on those.
        let signers = || self.settings.iter().flat_map(|settings| &settings.signers);
        let counts = |key: &&OperatorKey| signers().any(|group| group.keys.contains(key));
        let is_unsigned = self.regions.iter().any(|status| status.unsigned.contains(&entry.id));
        let has_all = |keys: &BTreeSet<OperatorKey>| {
            entry.sealed.signatures.keys().filter(counts).all(|key| keys.contains(key))
        };
        let is_known = self.held.get(&entry.id).is_some_and(has_all)
            || (entry.is_admission() && self.replaced.contains(&entry.id));
        self.has_list && self.stored && is_known && !is_unsigned
    }
}
