//! Entries of the list that a sibling holds, and that this gateway cannot accept.
//!
//! One of the two gateways then has outdated keys, and this one may lack a removal or a revocation.
//! So it refuses the requests that such an entry names. It neither stores the entry nor passes it
//! on, and keeps its links, because the entry may be forged. Only siblings have this effect: they
//! can stop the region's requests anyway.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    Action, Creator, GatewayId, Hello, RegionId,
    fabric::database::Database,
    gateway::fabric::peers::Peers,
    regions::{ENTRIES_MAX, RegionList, Revoked, SignedEntry},
};

/// Limit on the entries that are kept for one sibling, in bytes. Further ones have no effect.
const BYTES_MAX: usize = 8 << 20;
/// The least size with which an entry counts, so that the limit also bounds their number.
const WEIGHT_MIN: usize = BYTES_MAX / (4 * ENTRIES_MAX);

/// The entries that this gateway has refused from its linked siblings.
#[derive(Debug, Default)]
pub struct Disputes {
    /// The entries by sibling, each with the hello of the process that holds them.
    held: BTreeMap<GatewayId, (Hello, Vec<Arc<SignedEntry>>)>,
    /// The regions that these entries remove.
    removed: BTreeSet<RegionId>,
    /// All that these entries revoke, by region.
    revoked: BTreeMap<RegionId, Revoked>,
    /// The gateways whose certificates they revoke. Limit: the known gateways, and one batch of adverts.
    gateways: BTreeSet<GatewayId>,
}

impl Disputes {
    /// Returns each sibling with the regions of its entries.
    pub fn regions(&self) -> impl Iterator<Item = (&GatewayId, BTreeSet<RegionId>)> {
        self.held.iter().map(|(sibling, (_, entries))| {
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
        let before = self.held.remove(&sibling.gateway).map(|(_, held)| held);
        let regions: BTreeSet<_> = entries.iter().map(|signed| &signed.entry.region).collect();
        let others = before.iter().flatten().filter(|it| !regions.contains(&it.entry.region));
        // A sibling also sends the removals and revocations that its admission has lifted.
        let admissions = entries.iter().filter(|signed| signed.is_admission());
        let admission = admissions.max_by_key(|signed| (signed.entry.version, signed.id));
        let is_lifted = |id| admission.is_some_and(|signed| signed.entry.lifts.contains(id));
        let new = entries.iter().filter(|it| !is_lifted(&it.id) && !list.knows(it));
        let mut bytes = 0;
        let kept = others.chain(new).take_while(|signed| {
            bytes += signed.sealed.text.len().max(WEIGHT_MIN);
            bytes <= BYTES_MAX
        });
        let kept: Vec<_> = kept.cloned().collect();
        let has_changed = before.is_some() || !kept.is_empty();
        if has_changed {
            self.held.insert(sibling.gateway.clone(), (sibling.clone(), kept));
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
        self.held.values().any(|(sibling, _)| !is_linked(sibling, peers))
    }

    /// Forgets the entries that the list has accepted since, and those of siblings that are gone.
    /// Without a list, forgets all.
    pub(crate) fn review(&mut self, list: Option<&RegionList>, peers: &Peers) -> Option<Action> {
        let Disputes { mut held, revoked: before, gateways, .. } = std::mem::take(self);
        held.retain(|_, (sibling, entries)| {
            entries.retain(|signed| list.is_some_and(|list| !list.knows(signed)));
            !entries.is_empty() && is_linked(sibling, peers)
        });

        for signed in held.values().flat_map(|(_, entries)| entries) {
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
            return None;
        }
        // The driver examines the certificates again.
        Some(Action::ListChanged { regions: BTreeSet::new() })
    }
}

/// Returns true if the process that sent this hello is still a peer.
fn is_linked(sibling: &Hello, peers: &Peers) -> bool {
    let peer = peers.get(&sibling.gateway);
    peer.is_some_and(|peer| peer.hello().incarnation == sibling.incarnation)
}
