//! The links that carry gossip, and the members that follow from gossip and adverts.
//!
//! Each exchange of gossip lists all members, which small sites must not pay for. So spokes and
//! gateways whose `peers` is a list take no part. Each topology shows whether its gateway does.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    Action, AddressSource, AdvertKind, Gateway, GatewayId, GatewayState, LinkId, Member, RegionId,
    Topology,
    fabric::discovery::{Advertised, Discovery, GOSSIP_WAIT, MemberKey, Path, key_of},
    gateway::{
        fabric::{adverts::Adverts, peer::Peer},
        task::Task,
    },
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
    pub(crate) task: Task,
    discovery: Discovery,
    /// When the members next change by themselves.
    members_due: Option<Duration>,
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

impl Adverts {
    /// Returns true if a peer takes part in gossip. The topology of an earlier incarnation does not
    /// count, because the configuration may have changed. After a corrected clock, the current one may
    /// look earlier too.
    fn gossips_with(&self, peer: &Peer) -> bool {
        let gateway = &peer.hello().gateway;
        let stamp = self.database().stamp(gateway, AdvertKind::Topology);
        let is_new = stamp.is_some_and(|stamp| stamp.incarnation >= peer.hello().incarnation);
        self.database().topology(gateway).is_some_and(|(_, topology)| topology.gossips())
            && (is_new || peer.is_synchronised())
            && self.sharing().is_link_without_spoke(peer)
    }
}

impl Gateway {
    pub(crate) fn on_record(&mut self, member: Member) {
        let (key, now) = (key_of(&member), self.now.mono);
        self.gossip.discovery.take_record(member, self.config.limits.gateways_max, now);
        self.offer_member(&key);
        self.gossip.members_due = self.gossip.discovery.next_deadline(now);
    }

    pub(crate) fn update_partners(&mut self) {
        if self.gossip.task.begin(self.now.mono) {
            self.review_partners();
        }
    }

    /// Passes the gateways that are present, or recently were, to discovery.
    pub(crate) fn review_addresses(&mut self) {
        self.review_partners();
        let (database, gossip) = (self.adverts.database(), &self.gossip);
        let by_gossip = self.adverts.search(
            &self.peers,
            |peer| gossip.partners.contains_key(peer),
            |gateway| database.topology(gateway).is_some_and(|(_, it)| it.gossips()),
        );
        let advertised = self.adverts.members(self.now.mono).into_iter().map(|member| {
            // A spoke sees no links that lead to its siblings, until it has dialled them.
            let path = if gossip.is_on && !database.holds(&member.gateway) {
                Path::Gone
            } else if by_gossip.contains_key(&member.gateway) {
                Path::Gossip
            } else {
                Path::Adverts
            };
            Advertised { member, path }
        });
        let advertised = advertised.collect();
        self.gossip.discovery.take_adverts(advertised, self.now.mono);
        self.gossip.members_due = Some(self.now.mono);
    }

    /// Makes the members those that discovery chooses.
    pub(crate) fn update_members(&mut self) {
        let now = self.now.mono;
        if self.gossip.members_due.is_none_or(|due| now < due) {
            return;
        }
        let discovery = &self.gossip.discovery;
        let seen = self.members.iter().filter(|(_, known)| known.is_seen());
        let gone = seen.filter(|(_, known)| {
            discovery.choose(&key_of(&known.member), Some(&known.member), now).is_none()
        });
        for gateway in gone.map(|(gateway, _)| gateway.clone()).collect::<Vec<_>>() {
            self.on_member_gone(&gateway);
        }
        for key in self.gossip.discovery.candidates().cloned().collect::<Vec<_>>() {
            self.offer_member(&key);
        }
        self.gossip.members_due = self.gossip.discovery.next_deadline(now);
    }

    /// Enters a gateway as a member, if discovery has news about it.
    fn offer_member(&mut self, key: &MemberKey) {
        let (gateway, region) = key;
        let known =
            self.members.get(gateway).filter(|it| it.is_seen() && it.member.region == *region);
        let current = known.map(|known| &known.member);
        let Some(member) = self.gossip.discovery.choose(key, current, self.now.mono) else {
            return;
        };
        // A goodbye is newer than all records and adverts of its incarnation.
        let has_left =
            |it: &Member| it.state == GatewayState::Left && it.incarnation == member.incarnation;
        if !current.is_some_and(|current| *current == member || has_left(current)) {
            self.on_member(member);
        }
    }

    fn review_partners(&mut self) {
        let is_waiting = self.now.mono < self.gossip.seeds_until && !self.has_heard_a_seed();
        self.gossip.task.due = is_waiting.then_some(self.gossip.seeds_until);
        let is_on = self.config.peers.is_none()
            && !is_waiting
            && !self.fabric.role.is_named_as_spoke(&self.peers, self.region());
        self.fabric.stale.ours |= std::mem::replace(&mut self.gossip.is_on, is_on) != is_on;
        let partners =
            self.peers.iter().filter(|(_, peer)| is_on && self.adverts.gossips_with(peer));
        let partners: BTreeMap<_, _> = partners
            .filter_map(|(gateway, peer)| Some((gateway.clone(), peer.link_id()?)))
            .collect();
        if partners != self.gossip.partners {
            self.gossip.partners.clone_from(&partners);
            self.actions.push(Action::GossipWith { partners });
        }
    }
}
