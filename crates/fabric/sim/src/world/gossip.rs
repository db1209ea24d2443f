//! Gossip, reduced to its effect: records spread between the partners that the machines name. The
//! machines themselves decide which gateways they dial, and which are gone.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{Endpoint, Event, GatewayId, GatewayState, Hello, Member};

use super::{QueuedEvent, Slot, World};

/// The minimum and the maximum time until a gateway has exchanged news with its partners.
const EXCHANGE: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(800));

/// The gossip of one process. Records are never dropped, so a new process also gets those of
/// gateways that have ended.
#[derive(Debug, Default)]
pub(crate) struct Gossip {
    partners: BTreeSet<GatewayId>,
    /// The newest record of each host, with the time when it was published.
    records: BTreeMap<Slot, (Duration, Member)>,
    /// True if an exchange is scheduled.
    is_due: bool,
}

impl World {
    /// Publishes the record of a gateway that has started or moved.
    pub(super) fn publish_record(&mut self, slot: Slot) {
        let Some(member) = self.member(slot) else { return };
        let record = (self.now, member);
        self.process_mut(slot).gossip.records.insert(slot, record);
        self.plan_exchange(slot);
    }

    pub(super) fn set_partners(&mut self, slot: Slot, partners: BTreeSet<GatewayId>) {
        self.process_mut(slot).gossip.partners = partners;
        self.plan_exchange(slot);
    }

    /// Exchanges records with all partners. Repeats that while the network or a partner holds it up.
    pub(super) fn gossip(&mut self, slot: Slot) {
        self.process_mut(slot).gossip.is_due = false;
        for other in self.slots() {
            if !self.names_partner(slot, other) || !self.names_partner(other, slot) {
                continue;
            }
            let answer = [slot, other].iter().all(|end| self.process(*end).answers());
            if answer && self.network.passes(slot, other) {
                self.pass_records(slot, other);
                self.pass_records(other, slot);
            } else {
                self.plan_exchange(slot);
            }
        }
    }

    /// Reports a gateway that does not exist.
    pub fn forge(&mut self, slot: Slot, member: &Member) {
        self.schedule(slot, Duration::ZERO, Event::MemberSeen(member.clone()));
    }

    /// Returns true if two hosts are in different spokes. Hubs pass on nothing between these.
    pub(crate) fn are_apart(&self, a: Slot, b: Slot) -> bool {
        self.watch.spokes.separates(&self.config(a).region, &self.config(b).region)
    }

    fn names_partner(&self, slot: Slot, other: Slot) -> bool {
        self.process(slot).gossip.partners.contains(&self.config(other).gateway)
    }

    fn plan_exchange(&mut self, slot: Slot) {
        let gossip = &mut self.process_mut(slot).gossip;
        if !gossip.partners.is_empty() && !std::mem::replace(&mut gossip.is_due, true) {
            let delay = self.chance.gossip.between(EXCHANGE.0, EXCHANGE.1);
            self.after(delay, QueuedEvent::Gossip(slot));
        }
    }

    fn pass_records(&mut self, from: Slot, to: Slot) {
        let known = &self.process(to).gossip.records;
        let records = self.process(from).gossip.records.iter();
        let news = records.filter(|(host, (at, _))| known.get(host).is_none_or(|it| it.0 < *at));
        let news: Vec<_> = news.map(|(host, record)| (*host, record.clone())).collect();
        for (host, record) in news {
            self.schedule(to, Duration::ZERO, Event::MemberSeen(record.1.clone()));
            self.process_mut(to).gossip.records.insert(host, record);
            self.plan_exchange(to);
        }
    }

    fn member(&self, slot: Slot) -> Option<Member> {
        let hello = self.hello(slot)?;
        Some(Member {
            gateway: hello.gateway,
            region: hello.region,
            incarnation: hello.incarnation,
            endpoint: hello.endpoint,
            reach: self.process(slot).config.reach,
            state: GatewayState::Active,
            version: hello.version,
        })
    }

    pub(super) fn hello(&self, slot: Slot) -> Option<Hello> {
        let process = self.process(slot);
        let endpoint: Endpoint = format!("{}:7440", process.name).parse().ok()?;
        Some(Hello {
            region: process.config.region.clone(),
            gateway: process.config.gateway.clone(),
            incarnation: process.config.incarnation,
            version: process.config.contact.version.clone(),
            endpoint,
        })
    }
}
