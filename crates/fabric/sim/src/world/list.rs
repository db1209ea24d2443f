//! The signed list of regions: its operator, the trust that drivers derive from it, and regions that
//! forge entries. Nothing is signed in the simulation: an entry names the key that has signed it.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use antiphon_core::{
    Connection, Control, Event, LinkFact, RegionId,
    regions::{
        Change, Description, Digest, Entry, ListComparisonMessage, ListSettings, ListedGateway,
        OperatorKey, RegionList, Revoked, SealedEntry, Signature, SignedEntry, Signers, Source,
    },
};

use super::{Slot, World};
use crate::{link::LinkMessage, scenario::ListChange};

/// The key that all gateways accept.
pub const OPERATOR: OperatorKey = OperatorKey([1; 32]);
/// The key that forging regions have made for themselves.
const FORGER: OperatorKey = OperatorKey([2; 32]);

impl World {
    /// Gives all gateways a list in which these regions are members. `forgers` ignore removals and
    /// revocations, repeat old admissions, and invent entries.
    pub(crate) fn use_list(&mut self, members: &BTreeSet<RegionId>, forgers: BTreeSet<RegionId>) {
        let Some(fabric) = self.processes.first().map(|it| it.config.fabric.clone()) else {
            return;
        };
        let signers = vec![Signers { keys: [OPERATOR].into(), required: 1, regions: None }];
        let list = RegionList::new(fabric, signers.clone());
        let admit = |region| self.draft(&list, region, &ListChange::Add);
        let drafts: Vec<Entry> = members.iter().filter_map(admit).collect();
        let entries: Vec<_> = drafts.into_iter().map(|it| self.sign_entry(it, OPERATOR)).collect();
        for process in &mut self.processes {
            let signers = signers.clone();
            process.config.regions = Some(ListSettings { signers, ..ListSettings::default() });
            process.config.region_entries = Some(entries.clone());
        }
        self.watch.membership.forgers = forgers;
    }

    /// Makes a change at the first of these gateways that is running, if it fits the list there.
    pub fn change_list(&mut self, slots: &[Slot], region: &RegionId, change: &ListChange) {
        let running = slots.iter().find_map(|slot| Some((*slot, self.region_list(*slot)?)));
        let Some((slot, list)) = running else { return };
        let Some(entry) = self.draft(list, region, change) else { return };
        self.watch.membership.changed.insert(region.clone());
        let entries = vec![self.sign_entry(entry, OPERATOR)];
        self.schedule(slot, Duration::ZERO, Event::Listed { entries, source: Source::Untrusted });
    }

    /// Lets the gateways of forging regions send all earlier admissions to their peers, and invented
    /// entries that would remove each member and admit each other region.
    pub(crate) fn forge_entries(&mut self) {
        let forgers = self.slots().filter(|slot| self.forges(*slot) && self.is_healthy(*slot));
        for slot in forgers.collect::<Vec<_>>() {
            for region in self.watch.regions().to_vec() {
                let entries = self.forgeries(&region);
                for link in self.links.of(slot) {
                    let (region, entries) = (region.clone(), entries.clone());
                    let message =
                        Control::List(ListComparisonMessage::Entries { key: region, entries });
                    let event = Box::new(Event::Link(LinkFact::FromPeer { link, message }));
                    self.put(slot, link, Connection::Control, LinkMessage::Event(event));
                }
            }
        }
    }

    /// Returns the list of a running gateway.
    pub(crate) fn region_list(&self, slot: Slot) -> Option<&RegionList> {
        self.process(slot).machine.as_ref()?.region_list()
    }

    /// Returns true if a gateway has no CA for a region. It does have that of a removed region, so
    /// that only the state machine keeps this region out.
    pub(super) fn lacks_ca_of(&self, slot: Slot, region: &RegionId) -> bool {
        let config = &self.process(slot).config;
        config.regions.is_some()
            && config.region != *region
            && self.region_list(slot).is_some_and(|list| list.latest_description(region).is_none())
    }

    /// Removes from an event what the driver would reject, and what a forging region ignores.
    pub(super) fn filter_by_list(&self, slot: Slot, event: &mut Event) {
        let Event::Link(LinkFact::FromPeer { message, .. }) = event else { return };
        if let Control::Adverts { adverts, .. } = message {
            adverts.retain(|advert| !self.lacks_ca_of(slot, &advert.draft.region));
        } else if let Control::List(ListComparisonMessage::Entries { entries, .. }) = message
            && self.forges(slot)
        {
            entries.retain(|signed| signed.is_admission());
        }
    }

    /// Stores the list of a gateway, and reports the trust that follows from it.
    pub(super) fn on_list_changed(&mut self, slot: Slot, regions: &BTreeSet<RegionId>) {
        let Some(list) = self.region_list(slot) else { return };
        let entries = list.entries().cloned().map(Arc::new).collect();
        self.process_mut(slot).entries = entries;
        for other in self.slots() {
            if regions.contains(&self.process(other).config.region) {
                self.watch.routes.host_disturbed(self.now, other);
            }
        }
        self.report_trust(slot);
    }

    /// Passes the stored list to a gateway that has just started.
    pub(super) fn restore_list(&mut self, slot: Slot) {
        if self.process(slot).config.regions.is_some() {
            let entries = self.process(slot).entries.clone();
            self.handle(slot, Event::Listed { entries, source: Source::Stored });
            self.report_trust(slot);
        }
    }

    fn report_trust(&mut self, slot: Slot) {
        let trust = Event::TrustChanged { is_revoked: false, vouch_for: BTreeSet::new() };
        self.schedule(slot, Duration::ZERO, trust);
    }

    pub(crate) fn forges(&self, slot: Slot) -> bool {
        self.watch.membership.forgers.contains(&self.process(slot).config.region)
    }

    fn forgeries(&mut self, region: &RegionId) -> Vec<Arc<SignedEntry>> {
        let Some(mut all) = self.slots().find_map(|slot| self.region_list(slot)).cloned() else {
            return Vec::new();
        };
        let signed = self.watch.membership.signed.iter().filter(|it| it.entry.region == *region);
        let mut entries: Vec<_> = signed.cloned().collect();
        all.merge(entries.clone(), Source::Untrusted);
        // Only admissions that a later entry replaces count as old.
        let replaced: BTreeSet<_> =
            entries.iter().flat_map(|it| it.entry.replaces.clone()).collect();
        entries.retain(|signed| replaced.contains(&signed.id));
        let change = if all.member_description(region).is_some() {
            ListChange::Remove
        } else {
            ListChange::Add
        };
        let invented = self.draft(&all, region, &change);
        entries.extend(invented.map(|entry| self.sign_entry(entry, FORGER)));
        entries
    }

    fn draft(&self, list: &RegionList, region: &RegionId, change: &ListChange) -> Option<Entry> {
        let slots = self.slots().filter(|slot| self.process(*slot).config.region == *region);
        let gateways = slots.filter_map(|slot| {
            let (hello, reach) = (self.hello(slot)?, self.process(slot).config.reach);
            let address = reach.is_all().then_some(hello.endpoint);
            Some((hello.gateway, ListedGateway { address, host: None }))
        });
        let description = Description { gateways: gateways.collect(), ..Description::default() };
        let change = match change {
            ListChange::Add => Change::Add(description),
            ListChange::Update => Change::Update(description),
            ListChange::Remove => Change::Remove,
            ListChange::Revoke(gateway) => Change::Revoke(Revoked::gateway(gateway.clone(), None)),
        };
        list.draft(region, change, self.now).ok()
    }

    fn sign_entry(&mut self, entry: Entry, key: OperatorKey) -> Arc<SignedEntry> {
        let membership = &mut self.watch.membership;
        membership.drafted += 1;
        // Multiplied, so that the order of ids is not that of their times.
        let number = membership.drafted.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        let mut id = Digest([0; 32]);
        id.0.iter_mut().zip(number).for_each(|(to, from)| *to = from);
        let signatures = [(key, Signature([0; 64]))].into();
        let sealed = SealedEntry { text: String::new(), signatures };
        let signed = Arc::new(SignedEntry { id, entry, sealed });
        if key == OPERATOR {
            membership.signed.push(Arc::clone(&signed));
        }
        signed
    }
}
