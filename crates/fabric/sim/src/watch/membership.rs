//! The checks of the signed list of regions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use antiphon_core::{
    Action, GatewayId, Incarnation, LinkOrder, RegionId, Snapshot, UnitId,
    regions::{Digest, RegionList, SignedEntry},
};

use super::Invariant;
use crate::world::{Slot, World};

/// The history of the list.
#[derive(Debug, Default)]
pub(crate) struct Membership {
    /// The entries that the operator has signed, in order.
    pub(crate) signed: Vec<Arc<SignedEntry>>,
    /// The number of entries, including forged ones.
    pub(crate) drafted: u64,
    /// The regions that forge entries. The checks do not cover their gateways.
    pub(crate) forgers: BTreeSet<RegionId>,
    /// The regions that the operator has changed. Their requests need not be delivered.
    pub(crate) changed: BTreeSet<RegionId>,
    /// The entries that each host has ever had, by their position in `signed`.
    seen: BTreeMap<Slot, BTreeSet<usize>>,
    /// The frames that each host has sent, by their creator and first unit.
    sent: BTreeSet<(Slot, GatewayId, Incarnation, UnitId)>,
}

impl Membership {
    /// Returns true if the operator has ever removed a region, even if it has returned.
    pub(super) fn was_removed(&self, region: &RegionId) -> bool {
        self.signed.iter().any(|signed| signed.is_removal() && signed.entry.region == *region)
    }

    fn position(&self, id: &Digest) -> Option<usize> {
        self.signed.iter().position(|signed| signed.id == *id)
    }
}

impl World {
    /// Checks that an action serves no region that the gateway knows as removed. A frame counts only
    /// when it is first sent, because its session has to repeat it on the next link.
    pub(crate) fn inspect_action(&mut self, slot: Slot, action: &Action) {
        if let Action::Link(LinkOrder::Send { sequenced, .. }) = action
            && self.honest_list(slot).is_some()
        {
            let end = &sequenced.frame.end;
            let frame = (slot, end.creator.gateway.clone(), end.creator.incarnation, end.unit);
            if !self.watch_mut().membership.sent.insert(frame) {
                return;
            }
        }
        let Some(list) = self.honest_list(slot) else { return };
        let regions: Vec<RegionId> = if let Action::Publish { mark, .. } = action {
            mark.split('.').next().and_then(|region| region.parse().ok()).into_iter().collect()
        } else if let Action::Link(LinkOrder::Send { sequenced, .. }) = action {
            vec![sequenced.frame.end.creator.region.clone(), sequenced.frame.end.to.clone()]
        } else {
            return;
        };
        let ours = &self.config(slot).region;
        if let Some(region) = regions.iter().find(|it| *it != ours && list.is_removed(it)) {
            let what = format!("{} carries a message of or for {region}", self.name(slot));
            self.violate_membership(what + ", which it knows as removed");
        }
    }

    /// Checks the lists of the running gateways, and their links.
    pub(super) fn inspect_membership(&mut self, living: &[(Slot, Snapshot)]) {
        for (slot, view) in living {
            let Some(list) = self.honest_list(*slot) else { continue };
            let membership = &self.watch().membership;
            let held: Vec<_> = list.entries().map(|it| membership.position(&it.id)).collect();
            let mut seen = membership.seen.get(slot).cloned().unwrap_or_default();
            seen.extend(held.iter().flatten());
            let forged = held.contains(&None).then(|| "has accepted a forged entry".to_owned());
            let lost = seen.iter().find_map(|position| undone(membership, list, *position));
            let mut links = view.links.iter().filter(|link| link.state.is_up());
            let linked = links.find(|link| {
                (link.region != view.region && list.is_removed(&link.region))
                    || is_revoked(list, &link.region, &link.gateway)
            });
            let linked = linked.map(|link| format!("keeps a link with {}", link.gateway));
            self.watch_mut().membership.seen.insert(*slot, seen);
            for what in [forged, lost, linked].into_iter().flatten() {
                self.violate_membership(format!("{} {what}", view.gateway));
            }
        }
    }

    /// Checks that members that can reach each other have the same list.
    pub(super) fn inspect_agreement_of_lists(&mut self) {
        let lists = self.slots().filter_map(|slot| Some((slot, self.honest_list(slot)?)));
        let is_served = |slot: Slot| {
            self.is_healthy(slot) && !self.watch().has_malicious_hub(&self.config(slot).region)
        };
        let lists: Vec<_> = lists.filter(|(slot, _)| is_served(*slot)).collect();
        let admits = |list: &RegionList, slot: Slot| {
            let config = self.config(slot);
            list.member_description(&config.region).is_some()
                && !is_revoked(list, &config.region, &config.gateway)
        };
        let mut pairs = lists.iter().flat_map(|a| lists.iter().map(move |b| (a, b)));
        let differing = pairs.find(|((a, ours), (b, theirs))| {
            admits(ours, *a)
                && admits(ours, *b)
                && admits(theirs, *a)
                && self.network().passes(*a, *b)
                && ours.checksum_of_active_entries() != theirs.checksum_of_active_entries()
        });
        if let Some(((a, _), (b, _))) = differing {
            let what = format!("{} and {} have different lists", self.name(*a), self.name(*b));
            self.violate_membership(what);
        }
    }

    /// Returns true if a list has revoked a gateway, or removed its region.
    pub(super) fn is_shut_out(&self, view: &Snapshot) -> bool {
        let Snapshot { region, gateway, .. } = view;
        let mut lists = self.slots().filter_map(|slot| self.honest_list(slot));
        lists.any(|list| list.is_removed(region) || is_revoked(list, region, gateway))
    }

    fn honest_list(&self, slot: Slot) -> Option<&RegionList> {
        let config = self.config(slot);
        config.regions.as_ref()?;
        let is_honest = !self.watch().membership.forgers.contains(&config.region)
            && !self.watch().is_malicious(&config.region);
        self.region_list(slot).filter(|_| is_honest)
    }

    fn violate_membership(&mut self, what: String) {
        let now = self.now().mono;
        self.watch_mut().violated(now, Invariant::Membership, what);
    }
}

fn is_revoked(list: &RegionList, region: &RegionId, gateway: &GatewayId) -> bool {
    list.all_revoked(region).gateways.contains(gateway)
}

/// Describes how a list has lost the effect of an entry that it once had. Only a later entry may end
/// a removal, and the operator of a simulation lifts no revocation.
fn undone(membership: &Membership, list: &RegionList, position: usize) -> Option<String> {
    let signed = membership.signed.get(position)?;
    let (region, status) = (&signed.entry.region, list.status(&signed.entry.region));
    let decider = status.as_ref().and_then(|status| membership.position(&status.entry?));
    let holds = if signed.is_revocation() {
        status.is_some_and(|status| status.revocations.contains(&signed.id))
    } else if signed.is_removal() {
        list.is_removed(region) || decider > Some(position)
    } else {
        // A concurrent admission may win although it is earlier, but not one that this one replaces.
        let decider = decider.and_then(|decider| membership.signed.get(decider));
        decider.is_some_and(|decider| !signed.entry.replaces.contains(&decider.id))
    };
    (!holds).then(|| format!("has undone entry {position}, about {region}"))
}
