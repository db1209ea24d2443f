//! The links that carry gossip, and the members that follow from gossip and adverts.
//!
//! Each exchange of gossip lists all members, which small sites must not pay for. So spokes and
//! gateways whose `peers` is a list take no part. Each topology shows whether its gateway does.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    Action, AddressSource, GatewayId, GatewayState, LinkId, Member, RegionId, Topology,
    fabric::discovery::{Advertised, Discovery, GOSSIP_WAIT, MemberKey, key_of},
    gateway::task::Task,
};

/// The part of this gateway in gossip.
#[derive(Debug, Default)]
pub(crate) struct Gossip {
    /// True if this gateway takes part.
    is_on: bool,
    /// The time until which this gateway waits for its seeds, which may name it as a spoke.
    seeds_until: Duration,
    /// The peers whose links carry gossip. Limit: peers.
    partners: BTreeMap<GatewayId, LinkId>,
    /// The task that finds the partners. Depends on links, notices and the topologies of peers.
    task: Task,
    discovery: Discovery,
    /// When the members next change by themselves.
    members_due: Option<Duration>,
}

/// The role of this gateway in gossip.
#[derive(Debug)]
pub(crate) enum GossipRole {
    /// It does not know yet whether it is a spoke.
    AwaitsSeeds,
    /// It takes no part.
    Apart,
    /// It gossips over these links.
    With(BTreeMap<GatewayId, LinkId>),
}

impl Gossip {
    pub(crate) fn new(now: Duration) -> Self {
        Self { seeds_until: now + GOSSIP_WAIT, ..Self::default() }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.members_due
    }

    pub(crate) const fn task(&self) -> &Task {
        &self.task
    }

    /// Notes that the partners may have changed.
    pub(crate) fn wake(&mut self) {
        self.task.wake();
    }

    /// Returns true if the partners have to be chosen now.
    pub(crate) fn begin(&mut self, now: Duration) -> bool {
        self.task.begin(now)
    }

    /// Returns true while a gateway that has heard none of its seeds has to wait for them.
    pub(crate) fn awaits_seeds(&self, now: Duration) -> bool {
        now < self.seeds_until
    }

    /// Takes the role of this gateway. Returns an action if the links for gossip have changed.
    pub(crate) fn set_role(&mut self, role: GossipRole) -> Option<Action> {
        self.task.due = matches!(role, GossipRole::AwaitsSeeds).then_some(self.seeds_until);
        self.is_on = matches!(role, GossipRole::With(_));
        let partners = match role {
            GossipRole::With(partners) => partners,
            GossipRole::AwaitsSeeds | GossipRole::Apart => BTreeMap::new(),
        };
        if partners == self.partners {
            return None;
        }
        self.partners.clone_from(&partners);
        Some(Action::GossipWith { partners })
    }

    pub(crate) fn is_partner(&self, peer: &GatewayId) -> bool {
        self.partners.contains_key(peer)
    }

    /// Takes a verified record, unless `limit` gateways have one.
    pub(crate) fn take_record(&mut self, member: Member, limit: usize, now: Duration) {
        self.discovery.take_record(member, limit, now);
    }

    /// Takes the addresses that adverts report.
    pub(crate) fn take_adverts(&mut self, advertised: Vec<Advertised>, now: Duration) {
        self.discovery.take_adverts(advertised, now);
        self.members_due = Some(now);
    }

    /// Returns the gateways of which a source has an address.
    pub(crate) fn candidates(&self) -> Vec<MemberKey> {
        self.discovery.candidates().cloned().collect()
    }

    /// Returns true if no source reports a member any more.
    pub(crate) fn has_lost(&self, member: &Member, now: Duration) -> bool {
        self.discovery.choose(&key_of(member), Some(member), now).is_none()
    }

    /// Returns the description of a gateway if it has to replace the current one.
    pub(crate) fn news(
        &self,
        key: &MemberKey,
        current: Option<&Member>,
        now: Duration,
    ) -> Option<Member> {
        let member = self.discovery.choose(key, current, now)?;
        // A goodbye is newer than all records and adverts of its incarnation.
        let has_left = |known: &Member| {
            known.state == GatewayState::Left && known.incarnation == member.incarnation
        };
        let is_known = current.is_some_and(|current| *current == member || has_left(current));
        (!is_known).then_some(member)
    }

    /// Notes that the members are up to date.
    pub(crate) fn on_members_updated(&mut self, now: Duration) {
        self.members_due = self.discovery.next_deadline(now);
    }

    /// Notes that the topology of a peer has changed.
    pub(crate) fn on_peer_changed(&mut self, peer: &GatewayId, topology: &Topology) {
        if self.is_on && topology.gossips() != self.partners.contains_key(peer) {
            self.task.wake();
        }
    }

    /// Forgets the address of a gateway that is no longer trusted.
    pub(crate) fn forget(&mut self, gateway: &GatewayId, now: Duration) {
        self.discovery.forget(gateway, now);
    }

    pub(crate) fn on_record_gone(&mut self, gateway: &GatewayId, now: Duration) {
        self.discovery.forget_records(gateway, now);
        self.members_due = Some(now);
    }

    /// Returns where the address of a gateway comes from, or `None` if no source reports it now.
    pub(crate) fn address_source(
        &self,
        gateway: &GatewayId,
        region: &RegionId,
        now: Duration,
    ) -> Option<AddressSource> {
        self.discovery.source(&(gateway.clone(), region.clone()), now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::member;

    const START: Duration = Duration::ZERO;

    #[test]
    fn partners_are_reported_only_when_they_change() {
        let mut gossip = Gossip::new(START);
        let partners = BTreeMap::from([("us-1".parse().unwrap(), LinkId(1))]);
        let with_us = || GossipRole::With(partners.clone());
        assert_eq!(
            gossip.set_role(with_us()),
            Some(Action::GossipWith { partners: partners.clone() })
        );
        assert_eq!(gossip.set_role(with_us()), None);
        assert!(gossip.is_on());
        assert_eq!(
            gossip.set_role(GossipRole::Apart),
            Some(Action::GossipWith { partners: BTreeMap::new() })
        );
        assert!(!gossip.is_on());
    }

    #[test]
    fn wait_for_seeds_ends_by_itself() {
        let mut gossip = Gossip::new(START);
        assert!(gossip.begin(START));
        gossip.set_role(GossipRole::AwaitsSeeds);
        assert!(!gossip.begin(GOSSIP_WAIT / 2));
        assert!(gossip.begin(GOSSIP_WAIT) && !gossip.awaits_seeds(GOSSIP_WAIT));
    }

    #[test]
    fn advert_does_not_undo_a_goodbye() {
        let mut gossip = Gossip::new(START);
        let us = member("us", "us-1");
        let path = crate::fabric::discovery::Path::Adverts;
        gossip.take_adverts(vec![Advertised { member: us.clone(), path }], START);
        let left = Member { state: GatewayState::Left, ..us.clone() };
        assert_eq!(gossip.news(&key_of(&us), Some(&left), START), None);
        assert_eq!(gossip.news(&key_of(&us), None, START), Some(us));
    }
}
