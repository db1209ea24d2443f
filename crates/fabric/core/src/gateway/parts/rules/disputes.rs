//! Entries of the list that a sibling holds, and that this gateway cannot accept.
//!
//! One of the two gateways then has outdated keys, and this one may lack a removal or a revocation.
//! So it refuses the requests that such an entry names. It does not pass the entry on, and keeps its
//! links, because the entry may be forged. Only siblings have this effect: they can stop the region's
//! requests anyway.
//!
//! A removal or revocation stays until the list accepts it, the sibling lifts it, or an operator ends
//! the dispute. A sibling that merely no longer has it may have been rebuilt from an old file too.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    Action, Creator, GatewayId, Hello, Incarnation, RegionId,
    fabric::database::Database,
    gateway::fabric::peers::Peers,
    regions::{Digest, ENTRIES_MAX, RegionList, Revoked, SignedEntry, UnverifiedEntriesBySibling},
};

/// Limit on the entries that are kept for one sibling, in bytes. Further ones have no effect.
const BYTES_MAX: usize = 8 << 20;
/// Limit on the siblings with disputed entries. Those of further ones have no effect.
const SIBLINGS_MAX: usize = 16;
/// The least size with which an entry counts, so that the limit also bounds their number.
const WEIGHT_MIN: usize = BYTES_MAX / (4 * ENTRIES_MAX);

/// The entries that this gateway has refused from its siblings.
#[derive(Debug, Default)]
pub struct Disputes {
    /// The entries by sibling. Limit: [`SIBLINGS_MAX`].
    held: BTreeMap<GatewayId, Held>,
    /// The removals and revocations at the last review.
    reviewed: Vec<Digest>,
    /// The regions that these entries remove.
    removed: BTreeSet<RegionId>,
    /// All that these entries revoke, by region.
    revoked: BTreeMap<RegionId, Revoked>,
    /// The gateways whose certificates they revoke. Limit: the known gateways, and one batch of adverts.
    gateways: BTreeSet<GatewayId>,
}

/// The entries from one sibling.
#[derive(Debug, Default)]
struct Held {
    /// The process that has sent them, while it is linked.
    process: Option<Incarnation>,
    entries: Vec<Arc<SignedEntry>>,
}

impl Held {
    /// Returns true if the process that has sent the entries is no longer a peer.
    fn has_left(&self, sibling: &GatewayId, peers: &Peers) -> bool {
        self.process.is_some()
            && self.process != peers.get(sibling).map(|peer| peer.hello().incarnation)
    }

    fn restrictions(&self) -> impl Iterator<Item = &Arc<SignedEntry>> {
        self.entries.iter().filter(|signed| !signed.is_admission())
    }
}

impl Disputes {
    /// Returns the removals and revocations that the driver has to keep for the next start.
    #[must_use]
    pub fn stored(&self) -> UnverifiedEntriesBySibling {
        let all = self.held.iter().filter(|(_, held)| held.restrictions().next().is_some());
        all.map(|(sibling, held)| (sibling.clone(), held.restrictions().cloned().collect()))
            .collect()
    }

    /// Replaces all entries. [`Self::review`] has to follow.
    pub(crate) fn replace(&mut self, entries: UnverifiedEntriesBySibling) {
        let held = entries
            .into_iter()
            .map(|(sibling, entries)| (sibling, Held { process: None, entries }));
        self.held = held.take(SIBLINGS_MAX).collect();
    }

    /// Returns each sibling with the regions of its entries.
    pub fn regions(&self) -> impl Iterator<Item = (&GatewayId, BTreeSet<RegionId>)> {
        self.held.iter().map(|(sibling, Held { entries, .. })| {
            (sibling, entries.iter().map(|signed| signed.entry.region.clone()).collect())
        })
    }

    /// Returns all that the entries revoke. The driver must not vouch for these certificates.
    #[must_use]
    pub const fn revoked(&self) -> &BTreeMap<RegionId, Revoked> {
        &self.revoked
    }

    /// Returns true if an entry removes this region.
    pub(crate) fn remove(&self, region: &RegionId) -> bool {
        self.removed.contains(region)
    }

    /// Returns true if an entry removes the region of a gateway, or revokes its name or its certificate.
    pub(crate) fn name(&self, Creator { region, gateway, .. }: &Creator) -> bool {
        self.remove(region)
            || self.gateways.contains(gateway)
            || self.revoked.get(region).is_some_and(|revoked| revoked.gateways.contains(gateway))
    }

    /// Remembers what the list lacks of the entries that a sibling has sent about a region. Returns
    /// true if [`Self::review`] has to follow.
    pub(crate) fn note(
        &mut self,
        sibling: &Hello,
        entries: &[Arc<SignedEntry>],
        list: &RegionList,
    ) -> bool {
        let before = self.held.remove(&sibling.gateway).map(|held| held.entries);
        let regions: BTreeSet<_> = entries.iter().map(|signed| &signed.entry.region).collect();
        let others = before.iter().flatten().filter(|known| {
            if known.is_admission() {
                !regions.contains(&known.entry.region)
            } else {
                entries.iter().all(|signed| signed.id != known.id)
            }
        });
        // A sibling also sends the removals and revocations that its admission has lifted.
        let admissions = entries.iter().filter(|signed| signed.is_admission());
        let admission = admissions.max_by_key(|signed| (signed.entry.version, signed.id));
        let is_lifted = |id| admission.is_some_and(|signed| signed.entry.lifts.contains(id));
        let all = others
            .chain(entries)
            .filter(|signed| !is_lifted(&signed.id) && !list.has_entry_or_successor(signed));
        let mut bytes = 0;
        let kept = all.take_while(|signed| {
            bytes += signed.sealed.text.len().max(WEIGHT_MIN);
            bytes <= BYTES_MAX
        });
        let kept: Vec<_> = kept.cloned().collect();
        let has_changed = before.is_some() || (!kept.is_empty() && self.held.len() < SIBLINGS_MAX);
        if has_changed {
            self.held.insert(
                sibling.gateway.clone(),
                Held { process: Some(sibling.incarnation), entries: kept },
            );
        }
        has_changed
    }

    /// Adds gateways whose certificates the entries revoke, and forgets those that are gone.
    pub(crate) fn add_gateways(&mut self, gateways: Vec<GatewayId>, database: &Database) {
        self.gateways.retain(|gateway| database.topology(gateway).is_some());
        self.gateways.extend(gateways);
    }

    /// Returns true if a sibling with disputed entries has left or restarted.
    pub(crate) fn is_stale(&self, peers: &Peers) -> bool {
        self.held.iter().any(|(sibling, held)| held.has_left(sibling, peers))
    }

    /// Forgets the entries that the list has accepted since, and the admissions of siblings that are
    /// gone. Without a list, forgets all.
    pub(crate) fn review(&mut self, list: Option<&RegionList>, peers: &Peers) -> Option<Action> {
        let Disputes { mut held, reviewed, revoked: before, gateways, .. } = std::mem::take(self);
        held.retain(|sibling, held| {
            if held.has_left(sibling, peers) {
                held.process = None;
                held.entries.retain(|signed| !signed.is_admission());
            }
            held.entries
                .retain(|signed| list.is_some_and(|list| !list.has_entry_or_successor(signed)));
            !held.entries.is_empty()
        });

        for signed in held.values().flat_map(Held::restrictions) {
            self.reviewed.push(signed.id);
            let region = signed.entry.region.clone();
            if let Some(revoked) = signed.entry.content.revoked() {
                self.revoked.entry(region).or_default().extend(revoked);
            } else if signed.is_removal() {
                self.removed.insert(region);
            }
        }
        self.held = held;
        if self.revoked == before {
            self.gateways = gateways;
        }
        // The driver stores the entries, and examines the certificates again.
        (self.reviewed != reviewed).then(|| Action::ListChanged { regions: BTreeSet::new() })
    }
}
