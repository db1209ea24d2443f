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
    Action, Creator, Gateway, GatewayId, Hello, LinkId, RegionId,
    regions::{ENTRIES_MAX, Revoked, SignedEntry},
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

    /// Returns true if an entry removes the region of a gateway, or revokes its name.
    pub(crate) fn name(&self, Creator { region, gateway, .. }: &Creator) -> bool {
        self.remove(region)
            || self.revoked.get(region).is_some_and(|revoked| revoked.gateways.contains(gateway))
    }
}

impl Gateway {
    /// Returns the entries that this gateway has refused from its siblings.
    #[must_use]
    pub const fn list_disputes(&self) -> &Disputes {
        &self.rules.membership.disputes
    }

    /// Remembers what the list lacks of a region's entries, if a sibling has sent them.
    pub(crate) fn note_disputes(&mut self, link: LinkId, entries: &[Arc<SignedEntry>]) {
        let hello = self.peers.at(link).map(|peer| &peer.hello);
        let Some(sibling) = hello.filter(|hello| hello.region == self.me.region) else { return };
        let membership = &mut self.rules.membership;
        let before = membership.disputes.held.remove(&sibling.gateway).map(|(_, held)| held);
        let regions: BTreeSet<_> = entries.iter().map(|signed| &signed.entry.region).collect();
        let others = before.iter().flatten().filter(|it| !regions.contains(&it.entry.region));
        // A sibling also sends the removals and revocations that its admission has lifted.
        let admissions = entries.iter().filter(|signed| signed.is_admission());
        let admission = admissions.max_by_key(|signed| (signed.entry.version, signed.id));
        let is_lifted = |id| admission.is_some_and(|signed| signed.entry.lifts.contains(id));
        let new = entries.iter().filter(|it| !is_lifted(&it.id) && !membership.list.knows(it));
        let mut bytes = 0;
        let kept = others.chain(new).take_while(|signed| {
            bytes += signed.sealed.text.len().max(WEIGHT_MIN);
            bytes <= BYTES_MAX
        });
        let kept: Vec<_> = kept.cloned().collect();
        if before.is_some() || !kept.is_empty() {
            membership.disputes.held.insert(sibling.gateway.clone(), (sibling.clone(), kept));
            self.review_disputes();
        }
    }

    /// Returns true if a sibling with disputed entries has left or restarted.
    pub(crate) fn has_stale_disputes(&self) -> bool {
        self.list_disputes().held.values().any(|(sibling, _)| !self.is_linked_process(sibling))
    }

    /// Forgets the entries that the list has accepted since, and those of siblings that are gone.
    pub(crate) fn review_disputes(&mut self) {
        let Disputes { mut held, revoked: before, .. } =
            std::mem::take(&mut self.rules.membership.disputes);
        held.retain(|_, (sibling, entries)| {
            entries.retain(|signed| !self.region_list().knows(signed));
            self.config.regions.is_some() && !entries.is_empty() && self.is_linked_process(sibling)
        });
        let mut disputes = Disputes::default();
        for signed in held.values().flat_map(|(_, entries)| entries) {
            let region = signed.entry.region.clone();
            if let Some(revoked) = signed.entry.content.revoked() {
                disputes.revoked.entry(region).or_default().extend(revoked);
            } else if signed.is_removal() {
                disputes.removed.insert(region);
            }
        }
        if disputes.revoked != before {
            self.actions.push(Action::ListChanged { regions: BTreeSet::new() });
        }
        self.rules.membership.disputes = Disputes { held, ..disputes };
    }

    fn is_linked_process(&self, sibling: &Hello) -> bool {
        let peer = self.peers.get(&sibling.gateway);
        peer.is_some_and(|peer| peer.hello.incarnation == sibling.incarnation)
    }
}
