//! The gateways that are present: a chain of working links leads to them, and both ends advertise
//! each of these links.
//!
//! Their adverts are held without refreshes, and they are the members that this gateway may dial.
//! Routes cannot decide this, because adverts also cross links and regions that carry no frames.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use crate::{
    AdvertDraft, AdvertKey, AdvertKind, Gateway, GatewayId, Incarnation, LinkId, Member, Presence,
    SUSPECT_COST, Stamp, fabric::discovery::MEMBER_GRACE, gateway::fabric::peer::Peer,
};

/// Least time between two searches, because each visits all gateways. Routes do not wait for it.
const SPACING: Duration = Duration::from_secs(1);

/// The result of the last search. Limit: one entry for each advert that is kept.
#[derive(Debug, Default)]
pub(crate) struct Presences {
    /// The peer on the way to each gateway that is present.
    next_hops: BTreeMap<GatewayId, GatewayId>,
    /// Adverts that are outdated or no longer verify. The adverts of their gateways are not held.
    doubted: BTreeMap<AdvertKey, Doubt>,
    /// The database's number of changes at the last search; `None` if a search is needed anyway.
    changes: Option<u64>,
    not_before: Duration,
    /// When the next gateway ceases to be a member.
    grace_ends: Option<Duration>,
}

/// The reason why an advert is doubted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Doubt {
    /// It is outdated or no longer verifies. Only a valid advert ends this doubt.
    Invalid,
    /// A digest has listed a lower incarnation. Adverts may have overtaken that digest, so a later
    /// one ends this doubt too.
    Restarted,
}

impl Presences {
    /// Ends the doubt about an advert that a valid one has replaced.
    pub(crate) fn on_replaced(&mut self, draft: &AdvertDraft) {
        if !self.doubted.is_empty() && self.doubted.remove(&draft.key()).is_some() {
            self.changes = None;
        }
    }

    fn doubt(&mut self, key: AdvertKey, doubt: Doubt) {
        if self.doubted.get(&key) != Some(&Doubt::Invalid)
            && self.doubted.insert(key, doubt).is_none()
        {
            self.changes = None;
        }
    }
}

impl Gateway {
    /// Returns the other gateways that advertise their addresses, and are present or recently were.
    pub(crate) fn advertised_members(&self) -> Vec<Member> {
        let database = &self.fabric.database;
        let current = database.topologies().filter(|(gateway, ..)| {
            **gateway != self.me.gateway
                && (database.holds(gateway) || self.grace_end(gateway).is_some())
        });
        let members = current.filter_map(|(gateway, region, topology)| {
            let Presence { contact, reach, .. } = topology.presence.as_ref()?;
            Some(Member {
                gateway: gateway.clone(),
                region: region.clone(),
                incarnation: database.stamp(gateway, AdvertKind::Topology)?.incarnation,
                endpoint: contact.endpoint.clone(),
                reach: *reach,
                state: topology.state,
                version: contact.version.clone(),
            })
        });
        members.collect()
    }

    /// Returns the presence that this gateway advertises.
    pub(crate) fn presence(&self) -> Presence {
        let contact = self.config.contact.clone();
        let is_bystander = self.is_bystander();
        let unrouted =
            self.peers.iter().filter(|(_, peer)| works(peer) && (peer.disabled || is_bystander));
        let unrouted = unrouted.map(|(gateway, _)| gateway.clone()).collect();
        Presence { contact, reach: self.config.reach, unrouted, gossips: self.gossip.is_on() }
    }

    /// Returns the first link on the way to a gateway that is present.
    pub(crate) fn link_to_present(&self, gateway: &GatewayId) -> Option<LinkId> {
        let peer = self.peers.get(self.fabric.presences.next_hops.get(gateway)?)?;
        peer.link.as_ref().map(|link| link.id)
    }

    /// Handles an advert that is refused for its date. If it is newer than the known one, that one
    /// is outdated.
    pub(crate) fn on_refused(&mut self, draft: &AdvertDraft) {
        let key = draft.key();
        let known = self.stored_advert(&key).map(|known| &known.draft);
        if known.is_some_and(|known| known.region == draft.region && known.stamp < draft.stamp) {
            self.fabric.presences.doubt(key, Doubt::Invalid);
        }
    }

    /// Doubts the gateways for which the peer on the way to them lists a lower incarnation. Such a
    /// gateway has restarted with an earlier clock, and no neighbour remembers its former adverts, so
    /// it cannot learn which stamps it has to exceed.
    pub(crate) fn doubt_higher_incarnations(
        &mut self,
        link: LinkId,
        digest: &[(AdvertKey, Stamp)],
    ) {
        for (key, theirs) in digest.iter().filter(|(key, _)| key.kind == AdvertKind::Topology) {
            let ours = self.fabric.database.stamp(&key.gateway, key.kind);
            let is_lower = ours.is_some_and(|ours| ours.incarnation > theirs.incarnation);
            let is_doubted = self.fabric.presences.doubted.get(key) == Some(&Doubt::Restarted);
            if is_lower == is_doubted || self.link_to_present(&key.gateway) != Some(link) {
                continue;
            }
            let presences = &mut self.fabric.presences;
            if is_lower {
                presences.doubt(key.clone(), Doubt::Restarted);
            } else {
                presences.doubted.remove(key);
                presences.changes = None;
            }
        }
    }

    pub(crate) fn on_unverified(&mut self, gateways: Vec<GatewayId>) {
        for gateway in gateways {
            self.fabric
                .presences
                .doubt(AdvertKey { gateway, kind: AdvertKind::Topology }, Doubt::Invalid);
        }
    }

    /// Gives refused adverts another chance, because trust or the clock has changed.
    pub(crate) fn review_refusals(&mut self) {
        self.fabric.presences.doubted.clear();
        self.fabric.presences.changes = None;
        self.recheck_agreement();
    }

    /// Returns when the next search is due.
    pub(crate) fn presence_deadline(&self) -> Option<Duration> {
        let Presences { not_before, grace_ends, .. } = self.fabric.presences;
        let due = if self.is_presence_stale() { Some(not_before) } else { grace_ends };
        due.map(|due| due.max(not_before))
    }

    pub(crate) fn update_presence(&mut self) {
        if self.presence_deadline().is_some_and(|due| due <= self.now.mono) {
            self.review_presence();
        }
    }

    /// Searches at once if adverts have changed, because a peer waits for the result. A large fabric
    /// does not, because all spokes of a hub may ask within seconds.
    pub(crate) fn hasten_presence(&mut self) {
        let is_paused = self.fabric.stale.is_paused(self.now.mono);
        if self.is_presence_stale() && !is_paused {
            self.review_presence();
        }
    }

    fn is_presence_stale(&self) -> bool {
        self.fabric.presences.changes != Some(self.fabric.database.changes())
    }

    /// Finds the gateways that are present, and holds their adverts.
    fn review_presence(&mut self) {
        let mut doubted = std::mem::take(&mut self.fabric.presences.doubted);
        let doubts = doubted.len();
        doubted.retain(|key, _| self.stored_advert(key).is_some());
        if doubted.len() < doubts {
            // A doubted advert has expired, and a peer may have a valid one.
            self.recheck_agreement();
        }
        let next_hops = self.search(|_| true, |_| true);
        let held = self.holdable(next_hops.keys(), &doubted);
        for gateway in self.fabric.database.hold(held, self.now.mono) {
            self.hints.store.release(&gateway, self.now.mono);
        }
        let database = &self.fabric.database;
        let absent = database.topologies().filter(|(gateway, ..)| !database.holds(gateway));
        self.fabric.presences = Presences {
            next_hops,
            doubted,
            changes: Some(database.changes()),
            not_before: self.now.mono + SPACING,
            grace_ends: absent.filter_map(|(gateway, ..)| self.grace_end(gateway)).min(),
        };
        self.review_addresses();
        self.send_all_owed();
    }

    /// Returns the gateways that working links lead to, each with the peer on a shortest way to it.
    /// The ways begin only at the peers, and continue only at the gateways, that the filters accept.
    pub(super) fn search(
        &self,
        is_first: impl Fn(&GatewayId) -> bool,
        is_next: impl Fn(&GatewayId) -> bool,
    ) -> BTreeMap<GatewayId, GatewayId> {
        let peers = self.peers.iter().filter(|(gateway, peer)| works(peer) && is_first(gateway));
        let peers = peers.map(|(peer, _)| (peer, peer));
        let mut frontier: VecDeque<(&GatewayId, &GatewayId)> = peers.collect();
        let mut found: BTreeMap<_, _> = frontier.iter().copied().collect();
        let known =
            self.fabric.database.topologies().map(|(gateway, ..)| gateway).filter(|it| is_next(it));
        let mut missing: BTreeSet<&GatewayId> =
            known.filter(|it| **it != self.me.gateway && !found.contains_key(it)).collect();
        while !missing.is_empty()
            && let Some((gateway, next_hop)) = frontier.pop_front()
        {
            for other in self.working_links(gateway) {
                if missing.contains(other) && self.has_working_link(other, gateway) {
                    missing.remove(other);
                    found.insert(other, next_hop);
                    frontier.push_back((other, next_hop));
                }
            }
        }
        found.into_iter().map(|(gateway, next_hop)| (gateway.clone(), next_hop.clone())).collect()
    }

    /// Returns the peers with which a gateway advertises a working link.
    fn working_links(&self, gateway: &GatewayId) -> impl Iterator<Item = &GatewayId> {
        // The hub's links that a spoke knows lead only to gateways that it has links with itself.
        let database = &self.fabric.database;
        let spokes = database.spoke_links(gateway);
        database.topology(gateway).into_iter().flat_map(move |(_, topology)| {
            let unrouted = topology.presence.iter().flat_map(|presence| &presence.unrouted);
            let spokes = spokes.filter(|_| topology.hub).into_iter().flatten();
            let spokes = spokes.filter(|(_, cost)| **cost < SUSPECT_COST).map(|(peer, _)| peer);
            topology.working_adjacencies().map(|(peer, _)| peer).chain(unrouted).chain(spokes)
        })
    }

    /// Returns true if a gateway advertises a working link with this peer.
    fn has_working_link(&self, gateway: &GatewayId, peer: &GatewayId) -> bool {
        self.fabric.database.topology(gateway).is_some_and(|(_, topology)| {
            let unlisted = || self.unlisted_links(gateway).get(peer).copied();
            let cost = topology.adjacencies.get(peer).copied().or_else(unlisted);
            cost.is_some_and(|cost| cost < SUSPECT_COST)
                || topology.presence.as_ref().is_some_and(|it| it.unrouted.contains(peer))
        })
    }

    /// Returns this gateway and the present ones whose adverts may be held, with their incarnations.
    fn holdable<'a>(
        &'a self,
        present: impl Iterator<Item = &'a GatewayId>,
        doubted: &BTreeMap<AdvertKey, Doubt>,
    ) -> BTreeMap<GatewayId, Incarnation> {
        let database = &self.fabric.database;
        let doubted: BTreeSet<&GatewayId> = doubted.keys().map(|key| &key.gateway).collect();
        let all = present.filter(|gateway| !doubted.contains(gateway)).chain([&self.me.gateway]);
        let held = all.filter_map(|gateway| {
            Some((gateway.clone(), database.stamp(gateway, AdvertKind::Topology)?.incarnation))
        });
        held.collect()
    }

    /// Returns until when a gateway that is not present stays a member, or `None` if that is over.
    fn grace_end(&self, gateway: &GatewayId) -> Option<Duration> {
        let end = self.fabric.database.refreshed(gateway, AdvertKind::Topology)? + MEMBER_GRACE;
        (end > self.now.mono).then_some(end)
    }
}

/// Returns true if adverts pass between this gateway and a peer.
fn works(peer: &Peer) -> bool {
    peer.is_adjacent() && !peer.is_suspect()
}
