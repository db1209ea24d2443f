//! Finds the gateways that are *present*: a chain of working links leads to them, and both ends
//! advertise each of these links.
//!
//! The adverts of a present gateway are held without refreshes, and this gateway may dial it. Both
//! ends must advertise a link, because the last advert of a dead gateway still lists all its links.
//!
//! Routes cannot decide presence. If `us` refuses transit, `eu` may have no route to `ap`, although
//! the adverts of `ap` still arrive through `us`.
//!
//! A held advert never expires, so a wrong one would stay for ever. If there is a sign that an
//! advert is outdated or invalid, it is therefore *doubted*. The adverts of its gateway are then no
//! longer held, and expire unless a valid one replaces it.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use crate::{
    AdvertDraft, AdvertKey, AdvertKind, GatewayId, Incarnation, Member, Now, Presence,
    SUSPECT_COST, SpokeLinks, Stamp,
    fabric::discovery::MEMBER_GRACE,
    gateway::fabric::{
        adverts::{AGE_MAX, Adverts},
        peers::Peers,
    },
};

/// Least time between two searches, because each visits all gateways. Routes do not wait for it.
const SPACING: Duration = Duration::from_secs(1);

/// The result of the last search. Limit: one entry for each advert that is kept.
#[derive(Debug, Default)]
pub(super) struct PresentGateways {
    /// For each present gateway, the peer on a shortest path to it.
    next_hops: BTreeMap<GatewayId, GatewayId>,
    /// The adverts that may be outdated, or whose signatures are no longer valid. No advert of
    /// their gateways is held.
    doubted: BTreeMap<AdvertKey, AdvertDoubt>,
    /// The database's number of changes at the last search; `None` if a search is needed anyway.
    changes: Option<u64>,
    not_before: Duration,
    /// The next time at which a gateway that is no longer present stops being a member that may be
    /// dialled.
    grace_ends: Option<Duration>,
}

/// The reason why an advert is doubted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AdvertDoubt {
    /// The advert's signature is no longer valid. Only a valid advert ends this doubt.
    Invalid,
    /// A peer has another version, which this gateway cannot accept. That may be the older of the
    /// two, so this doubt also ends when our next hop to the creator lists our version in its
    /// digest.
    Superseded,
}

impl PresentGateways {
    /// Ends the doubt about an advert that a valid one has replaced.
    pub(super) fn clear_doubt_about_replaced_advert(&mut self, draft: &AdvertDraft) {
        if !self.doubted.is_empty() && self.doubted.remove(&draft.key()).is_some() {
            self.changes = None;
        }
    }

    fn mark_outdated_or_invalid(&mut self, key: AdvertKey, doubt: AdvertDoubt) {
        if self.doubted.get(&key) != Some(&AdvertDoubt::Invalid)
            && self.doubted.insert(key, doubt).is_none()
        {
            self.changes = None;
        }
    }

    pub(super) fn next_hop(&self, gateway: &GatewayId) -> Option<&GatewayId> {
        self.next_hops.get(gateway)
    }
}

impl Adverts {
    /// Returns the other gateways that advertise their addresses, and are present or recently were.
    pub(crate) fn gateways_that_may_be_dialled(&self, now: Duration) -> Vec<Member> {
        let database = &self.database;
        let current = database.topologies().filter(|(gateway, ..)| {
            **gateway != self.me
                && (database.holds(gateway) || self.may_be_dialled_until(gateway, now).is_some())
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

    /// Handles an advert that is refused for its date. If it is newer than the known one, that one
    /// may be outdated.
    pub(crate) fn on_advert_refused_for_date(&mut self, draft: &AdvertDraft) {
        let key = draft.key();
        let known = self.get(&key).map(|known| &known.draft);
        if known.is_some_and(|known| known.region == draft.region && known.stamp < draft.stamp) {
            self.presences.mark_outdated_or_invalid(key, AdvertDoubt::Superseded);
        }
    }

    /// Updates the doubts from a peer's digest, for the gateways to which this peer is our next
    /// hop.
    ///
    /// If the digest has a lower incarnation than ours, that gateway has restarted with an earlier
    /// clock. None of its peers remembers its former adverts, so it cannot learn which stamps it
    /// has to exceed, and our advert must expire instead. If the digest has the same stamp as ours,
    /// it confirms our advert.
    pub(super) fn update_doubts_from_digest(
        &mut self,
        peer: &GatewayId,
        digest: &[(AdvertKey, Stamp)],
    ) {
        for (key, theirs) in digest {
            let ours =
                self.get(key).filter(|_| self.presences.next_hop(&key.gateway) == Some(peer));
            let Some(ours) = ours.map(|advert| advert.draft.stamp) else { continue };
            let presences = &mut self.presences;
            if key.kind == AdvertKind::Topology && ours.incarnation > theirs.incarnation {
                presences.mark_outdated_or_invalid(key.clone(), AdvertDoubt::Superseded);
            } else if ours == *theirs
                && presences.doubted.get(key) == Some(&AdvertDoubt::Superseded)
            {
                presences.doubted.remove(key);
                presences.changes = None;
            }
        }
    }

    /// Forgets the adverts that [`Self::update_doubts_from_digest`] would doubt, if they are dated
    /// in the future. A wrong clock has made them, and they would keep their successors out until
    /// they expired. Returns true if there were any: routes may then change, and a digest must
    /// follow.
    pub(crate) fn forget_adverts_dated_in_future(
        &mut self,
        peer: &GatewayId,
        digest: &[(AdvertKey, Stamp)],
        now: Now,
    ) -> bool {
        let mut has_forgotten = false;
        for (key, theirs) in digest.iter().filter(|(key, _)| key.kind == AdvertKind::Topology) {
            // The peer's own former advert is kept, because the peer needs it to learn which stamp
            // to exceed.
            let is_behind_peer =
                key.gateway != *peer && self.presences.next_hop(&key.gateway) == Some(peer);
            let is_postdated = |ours: &AdvertDraft| {
                ours.stamp.incarnation > theirs.incarnation
                    && ours.made.is_some_and(|made| made > now.unix.saturating_add(AGE_MAX))
            };
            if is_behind_peer && self.get(key).is_some_and(|ours| is_postdated(&ours.draft)) {
                self.hints.forget(&key.gateway);
                has_forgotten |= self.forget_adverts(|draft| draft.gateway == key.gateway);
            }
        }
        has_forgotten
    }

    /// Doubts the adverts of these gateways, because their signatures can no longer be verified.
    pub(crate) fn on_signatures_unverifiable(&mut self, gateways: Vec<GatewayId>) {
        for gateway in gateways {
            self.presences.mark_outdated_or_invalid(
                AdvertKey { gateway, kind: AdvertKind::Topology },
                AdvertDoubt::Invalid,
            );
        }
    }

    /// Gives refused adverts another chance, because trust or the clock has changed.
    pub(crate) fn clear_advert_doubts(&mut self) {
        self.presences.doubted.clear();
        self.presences.changes = None;
        self.reset_digest_backoff();
    }

    /// Returns when the next search is due.
    pub(crate) fn next_presence_recompute_at(&self) -> Option<Duration> {
        let PresentGateways { not_before, grace_ends, .. } = self.presences;
        let due = if self.is_presence_stale() { Some(not_before) } else { grace_ends };
        due.map(|due| due.max(not_before))
    }

    pub(crate) fn is_presence_stale(&self) -> bool {
        self.presences.changes != Some(self.database.changes())
    }

    /// Finds the gateways that are present, and holds their adverts.
    /// [`Self::send_owed_adverts_to_all`] must follow.
    pub(crate) fn recompute_present_gateways(&mut self, peers: &Peers, now: Duration) {
        let mut doubted = std::mem::take(&mut self.presences.doubted);
        let doubts = doubted.len();
        doubted.retain(|key, _| self.get(key).is_some());
        if doubted.len() < doubts {
            // A doubted advert has expired, and a peer may have a valid one.
            self.reset_digest_backoff();
        }
        let next_hops = self.next_hops_to_reachable_gateways(peers, |_| true, |_| true);
        let held = self.gateways_whose_adverts_stay_valid(next_hops.keys(), &doubted);
        for gateway in self.database.hold(held, now) {
            self.hints.start_expiry_timer(&gateway, now);
        }
        let database = &self.database;
        let absent = database.topologies().filter(|(gateway, ..)| !database.holds(gateway));
        self.presences = PresentGateways {
            next_hops,
            doubted,
            changes: Some(database.changes()),
            not_before: now + SPACING,
            grace_ends: absent
                .filter_map(|(gateway, ..)| self.may_be_dialled_until(gateway, now))
                .min(),
        };
    }

    /// Returns the gateways that working links lead to, each with the peer on a shortest path to
    /// it. Paths begin only at peers that `is_first` accepts, and continue only through gateways
    /// that `is_next` accepts.
    pub(crate) fn next_hops_to_reachable_gateways(
        &self,
        peers: &Peers,
        is_first: impl Fn(&GatewayId) -> bool,
        is_next: impl Fn(&GatewayId) -> bool,
    ) -> BTreeMap<GatewayId, GatewayId> {
        let first = peers.iter().filter(|(gateway, peer)| peer.works() && is_first(gateway));
        let first = first.map(|(peer, _)| (peer, peer));
        let mut frontier: VecDeque<(&GatewayId, &GatewayId)> = first.collect();
        let mut found: BTreeMap<_, _> = frontier.iter().copied().collect();
        let known = self
            .database
            .topologies()
            .map(|(gateway, ..)| gateway)
            .filter(|gateway| is_next(gateway));
        let mut missing: BTreeSet<&GatewayId> =
            known.filter(|gateway| **gateway != self.me && !found.contains_key(gateway)).collect();
        while !missing.is_empty()
            && let Some((gateway, next_hop)) = frontier.pop_front()
        {
            for other in self.peers_with_working_link(gateway) {
                if missing.contains(other) && self.has_working_link(other, gateway, peers) {
                    missing.remove(other);
                    found.insert(other, next_hop);
                    frontier.push_back((other, next_hop));
                }
            }
        }
        found.into_iter().map(|(gateway, next_hop)| (gateway.clone(), next_hop.clone())).collect()
    }

    /// Returns a hub's links with its spokes, which its topology leaves out. `our_cost` is the cost
    /// of our own link with the hub.
    pub(crate) fn spoke_links_of_hub(
        &self,
        hub: &GatewayId,
        our_cost: Option<u32>,
        peers: &Peers,
    ) -> Cow<'_, SpokeLinks> {
        let Some((region, _)) = self.database.topology(hub).filter(|(_, topology)| topology.hub)
        else {
            return Cow::default();
        };
        match self.database.spoke_links(hub) {
            Some(links) => Cow::Borrowed(links),
            None if *region == self.region => Cow::default(),
            None => {
                // A spoke does not get the hub's advert of these links, so it infers those of its
                // own region from its own end. A sibling counts only while its link with us works,
                // because the advert of a dead sibling still lists its links.
                let siblings =
                    peers.iter().filter(|(_, peer)| self.sharing.is_sibling(peer) && peer.works());
                let theirs = siblings.filter_map(|(sibling, _)| {
                    let (_, topology) = self.database.topology(sibling)?;
                    Some((sibling.clone(), *topology.adjacencies.get(hub)?))
                });
                Cow::Owned(theirs.chain(our_cost.map(|cost| (self.me.clone(), cost))).collect())
            }
        }
    }

    /// Returns the peers with which a gateway advertises a working link.
    fn peers_with_working_link(&self, gateway: &GatewayId) -> impl Iterator<Item = &GatewayId> {
        // A spoke does not need to infer its hub's links here, because they lead only to gateways
        // with which it has links itself.
        let database = &self.database;
        let spokes = database.spoke_links(gateway);
        database.topology(gateway).into_iter().flat_map(move |(_, topology)| {
            let unrouted = topology.presence.iter().flat_map(|presence| &presence.unrouted);
            let spokes = spokes.filter(|_| topology.hub).into_iter().flatten();
            let spokes = spokes.filter(|(_, cost)| **cost < SUSPECT_COST).map(|(peer, _)| peer);
            topology.working_adjacencies().map(|(peer, _)| peer).chain(unrouted).chain(spokes)
        })
    }

    /// Returns true if a gateway advertises a working link with this peer.
    fn has_working_link(&self, gateway: &GatewayId, peer: &GatewayId, peers: &Peers) -> bool {
        self.database.topology(gateway).is_some_and(|(_, topology)| {
            let unlisted = || self.spoke_links_of_hub(gateway, None, peers).get(peer).copied();
            let cost = topology.adjacencies.get(peer).copied().or_else(unlisted);
            cost.is_some_and(|cost| cost < SUSPECT_COST)
                || topology
                    .presence
                    .as_ref()
                    .is_some_and(|presence| presence.unrouted.contains(peer))
        })
    }

    /// Returns this gateway and the present ones whose adverts may be held, with their incarnations.
    fn gateways_whose_adverts_stay_valid<'a>(
        &'a self,
        present: impl Iterator<Item = &'a GatewayId>,
        doubted: &BTreeMap<AdvertKey, AdvertDoubt>,
    ) -> BTreeMap<GatewayId, Incarnation> {
        let database = &self.database;
        let doubted: BTreeSet<&GatewayId> = doubted.keys().map(|key| &key.gateway).collect();
        let all = present.filter(|gateway| !doubted.contains(gateway)).chain([&self.me]);
        let held = all.filter_map(|gateway| {
            Some((gateway.clone(), database.stamp(gateway, AdvertKind::Topology)?.incarnation))
        });
        held.collect()
    }

    /// Returns the time until which a gateway that is no longer present may still be dialled, or
    /// `None` if that has passed.
    fn may_be_dialled_until(&self, gateway: &GatewayId, now: Duration) -> Option<Duration> {
        let end = self.database.refreshed(gateway, AdvertKind::Topology)? + MEMBER_GRACE;
        (end > now).then_some(end)
    }
}
