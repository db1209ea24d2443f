//! The state of the gateway as a [`Snapshot`].

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{
    AdvertKey, AdvertKind, AlarmView, Gateway, GatewayId, GatewayState, LineView, LinkStatus,
    LinkView, LocalView, MemberView, Now, QueueView, RegionId, RegionPaths, RegionView, Route,
    Snapshot, Stamp, Tally, TallyKey, TallyView, UnitKind,
    gateway::{
        fabric::{gossip::Gossip, peer::Peer},
        message::Traffic,
        parts::{
            members::{Known, Members},
            rules::Rules,
            siblings::Siblings,
            view::FabricView,
        },
    },
};

impl Gateway {
    /// Returns what this gateway knows at this moment.
    #[must_use]
    pub fn snapshot(&self, now: Now) -> Snapshot {
        let local = self.ledger.drops().local.counts(now.mono);
        let queues = self.traffic.queues.sizes();
        let queues =
            queues.map(|(priority, to, bytes)| QueueView { region: to.clone(), priority, bytes });
        let examples = self.ledger.drops().examples.iter().cloned();
        let tallies = self.ledger.account().tallies().iter().map(|(key, tally)| TallyView {
            key: key.clone(),
            tally: tally.clone(),
            pending: tally.pending(),
        });
        let (events, tallies) = tallies.partition(|view| view.key.kind == UnitKind::Event);
        let never_joined = self.expectations().never_joined();
        let (mut links, mut gateways, mut regions) = (
            self.overview().link_views(now),
            self.overview().member_views(now),
            self.overview().region_views(),
        );
        // These are dialled at their listed addresses, but not missed.
        links.retain(|view| !never_joined.contains(&view.region));
        gateways.retain(|view| !never_joined.contains(&view.region));
        regions.retain(|view| !never_joined.contains(&view.region));
        Snapshot {
            fabric: self.config.fabric.clone(),
            region: self.me.region.clone(),
            gateway: self.me.gateway.clone(),
            incarnation: self.me.incarnation,
            state: self.state,
            joined: self.broker.queue_groups().is_joined(),
            broker: self.broker.view(now),
            links,
            gateways,
            advert_age: self.adverts.own_advert_age(AdvertKind::Topology, now.mono),
            regions,
            never_joined,
            spokes: self.adverts.sites().patterns().clone(),
            queues: queues.collect(),
            hints: self.view().hint_views(),
            interest: self.hints.interest_view(&self.config, &self.broker),
            tallies,
            events,
            drops: self.ledger.drops().views(now.mono, self.view()),
            local: local
                .map(|(reason, count, recent)| LocalView { reason: *reason, count, recent })
                .collect(),
            examples: examples.collect(),
            marked: self.ledger.drops().marked,
            foreign: self.ledger.drops().foreign,
            siblings: self.siblings.sibling_beacons().map(|it| it.gateway.clone()).collect(),
            alarms: self.alarms.iter().map(|alarm| AlarmView { alarm: alarm.clone() }).collect(),
            table_version: self.fabric.routes.graph_version(),
            policy: self.rules.policy_view(now),
            orders: self.orders(),
            disagreements: self.rules.disagreements(now.mono, self.view()),
            is_uncompared: self.rules.start().is_uncompared(),
            is_named_as_spoke: self.fabric.role.is_named_as_spoke(&self.peers, self.region()),
            answers_in_doubt: self.ledger.account().records().count_answers_in_doubt(),
            observes: self.rules.carries_nothing(&self.config),
            observed: self.ledger.observed_views(now, &self.config, &self.rules),
        }
    }

    /// Returns every route to every other region, used or not. This takes as much work as the
    /// routing table, so call it again only when [`Snapshot::table_version`] has changed.
    #[must_use]
    pub fn paths(&self) -> Vec<RegionPaths> {
        self.fabric.routes.paths_via_each_peer(&self.me.gateway, &self.me.region)
    }

    /// Returns the units that this gateway has created since its start.
    #[must_use]
    pub fn tallies(&self) -> &BTreeMap<TallyKey, Tally> {
        self.ledger.account().tallies()
    }

    /// Returns the state of this gateway.
    #[must_use]
    pub fn state(&self) -> GatewayState {
        self.state
    }

    /// Returns the other regions to which there is a route without a suspect link, or `None` if the
    /// routes have not been computed since the last change.
    #[must_use]
    pub fn reachable(&self) -> Option<BTreeSet<RegionId>> {
        Some(self.view().answering_regions()?.cloned().collect())
    }

    /// Returns the version of the routing table.
    #[must_use]
    pub fn table_version(&self) -> u64 {
        self.fabric.routes.graph_version()
    }

    /// Returns the stamp of the advert that this gateway holds under a key, or `None` without one.
    #[must_use]
    pub fn advert_stamp(&self, key: &AdvertKey) -> Option<Stamp> {
        self.adverts.database().stamp(&key.gateway, key.kind)
    }

    pub(crate) fn overview(&self) -> Overview<'_> {
        Overview {
            view: self.view(),
            members: &self.members,
            gossip: &self.gossip,
            rules: &self.rules,
            siblings: &self.siblings,
            traffic: &self.traffic,
        }
    }
}

/// The state from which the views of links, gateways and regions are made.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Overview<'a> {
    view: FabricView<'a>,
    members: &'a Members,
    gossip: &'a Gossip,
    rules: &'a Rules,
    siblings: &'a Siblings,
    traffic: &'a Traffic,
}

impl Overview<'_> {
    /// Returns one view for each peer, and one for each gateway that should be a peer.
    fn link_views(&self, now: Now) -> Vec<LinkView> {
        let links = self.view.peers.iter().map(|(name, peer)| self.link_view(name, peer, now));
        let mut views: Vec<_> = links
            .chain(self.members.absent(self.view).map(|known| self.absent_view(known, now)))
            .collect();
        views.sort_by(|view, other| view.gateway.cmp(&other.gateway));
        views
    }

    fn absent_view(&self, Known { member, down, .. }: &Known, now: Now) -> LinkView {
        LinkView {
            gateway: member.gateway.clone(),
            region: member.region.clone(),
            version: member.version.clone(),
            endpoint: member.endpoint.to_string(),
            state: LinkStatus::Down,
            since: down
                .as_ref()
                .map_or(Duration::ZERO, |(since, _)| now.mono.saturating_sub(*since)),
            dialed: String::new(),
            suspect: false,
            rtt: None,
            line: LineView::default(),
            cost: 0,
            credit: 0,
            queued: self.traffic.queues.lane_size(&member.gateway),
            unacknowledged: 0,
            retransmissions: 0,
            frames_in: 0,
            frames_out: 0,
            reason: down.as_ref().map(|(_, reason)| reason.clone()).unwrap_or_default(),
            draining: false,
            penalty: self.view.fabric.damping.penalty(&member.gateway, now.mono),
            suppressed: self.view.fabric.damping.is_suppressed(&member.gateway),
            held_down: self.rules.orders().has_disabled_links(&member.region),
        }
    }

    fn link_view(&self, gateway: &GatewayId, peer: &Peer, now: Now) -> LinkView {
        LinkView {
            queued: self.traffic.queues.lane_size(gateway),
            penalty: self.view.fabric.damping.penalty(gateway, now.mono),
            suppressed: self.view.fabric.damping.is_suppressed(gateway),
            ..peer.view(&self.view.me.gateway, now.mono)
        }
    }

    fn member_views(&self, now: Now) -> Vec<MemberView> {
        // Gossip does not report the gateways of a region that was lost before this one started.
        let mut lost: BTreeMap<&GatewayId, &RegionId> = BTreeMap::new();
        for (region, last) in self.view.adverts.roster().regions_with_stale_offer() {
            lost.extend(last.gateways.iter().map(|gateway| (gateway, region)));
        }
        let known: BTreeSet<&GatewayId> = self
            .view
            .adverts
            .database()
            .topologies()
            .map(|(gateway, ..)| gateway)
            .chain(self.members.iter().map(|(gateway, _)| gateway))
            .chain(lost.keys().copied())
            .collect();
        let view = |gateway: &GatewayId| self.member_view(gateway, lost.get(gateway).copied(), now);
        known.into_iter().filter_map(view).collect()
    }

    fn member_view(
        &self,
        gateway: &GatewayId,
        lost: Option<&RegionId>,
        now: Now,
    ) -> Option<MemberView> {
        let advertised = self.view.adverts.database().topology(gateway);
        let known = self.members.get(gateway);
        let member = known.map(|known| &known.member);
        let table = self.view.fabric.routes.cached_table(&self.view.me.region);
        let observes = self.view.adverts.database().observes(gateway);
        let region = advertised.map(|(region, _)| region).or(member.map(|member| &member.region));
        Some(MemberView {
            gateway: gateway.clone(),
            region: region.or(lost)?.clone(),
            state: advertised.map(|(_, topology)| self.view.state_of(gateway, topology)),
            // Beside siblings that forward, an observing gateway hides its broker.
            broker: advertised
                .map(|(_, topology)| topology.broker)
                .filter(|broker| *broker || !observes),
            advert: self.view.adverts.database().stamp(gateway, AdvertKind::Topology),
            adjacencies: advertised
                .map(|(_, topology)| {
                    self.view
                        .whole_topology(gateway, topology)
                        .working_adjacencies()
                        .map(|(peer, cost)| (peer.clone(), cost))
                        .collect()
                })
                .unwrap_or_default(),
            version: member.map(|member| member.version.clone()).unwrap_or_default(),
            endpoint: member.map(|member| member.endpoint.to_string()).unwrap_or_default(),
            reach: match *gateway == self.view.me.gateway {
                true => self.view.config.reach,
                false => member.map(|member| member.reach).unwrap_or_default(),
            },
            heard: self.view.last_heard(gateway).map(|at| now.mono.saturating_sub(at)),
            observes,
            is_member: known.is_some_and(Known::is_seen),
            address_source: region
                .and_then(|region| self.gossip.address_source(gateway, region, self.view.now.mono)),
            route: table
                .and_then(|table| table.route_to_gateway(gateway))
                .filter(|route| !route.is_suspect())
                .cloned(),
        })
    }

    pub(crate) fn region_views(&self) -> Vec<RegionView> {
        let mut views: BTreeMap<&RegionId, RegionView> = BTreeMap::new();
        for (gateway, region, topology) in self.view.adverts.database().topologies() {
            let view = views.entry(region).or_insert_with(|| self.empty_region(region));
            let left = self.view.state_of(gateway, topology) == GatewayState::Left;
            let hidden = !topology.broker && self.view.adverts.database().observes(gateway);
            view.gateways += u64::from(!left && !hidden);
            view.usable += u64::from(topology.broker && topology.state.takes_frames());
        }
        // A gateway that disappeared without a goodbye is missing, even after its adverts have
        // expired.
        let silent = |gateway: &GatewayId| self.view.adverts.database().topology(gateway).is_none();
        let missed =
            self.members.iter().filter(|(gateway, known)| silent(gateway) && !known.leaves());
        for (_, known) in missed {
            let region = &known.member.region;
            views.entry(region).or_insert_with(|| self.empty_region(region)).gateways += 1;
        }
        // Gossip may never have reported the gateways of a region that is reached through others.
        for (region, _) in self.view.adverts.roster().absent_regions() {
            let view = views.entry(region).or_insert_with(|| self.empty_region(region));
            view.gateways = view.gateways.max(1);
        }
        for (region, offer) in self.view.adverts.database().offers() {
            let Some(view) = views.get_mut(region) else { continue };
            let names = offer.collectives.iter().map(ToString::to_string);
            let all: BTreeSet<String> = view.collectives.drain(..).chain(names).collect();
            view.collectives = all.into_iter().collect();
            let names = offer.observed.iter().map(ToString::to_string);
            let all: BTreeSet<String> = view.observed.drain(..).chain(names).collect();
            view.observed = all.into_iter().collect();
        }
        for view in views.values_mut() {
            view.observed.retain(|collective| !view.collectives.contains(collective));
        }
        views.into_values().collect()
    }

    fn empty_region(&self, region: &RegionId) -> RegionView {
        let route = self
            .view
            .fabric
            .routes
            .cached_table(&self.view.me.region)
            .and_then(|table| table.route_to_region(region));
        RegionView {
            region: region.clone(),
            ours: *region == self.view.me.region,
            gateways: 0,
            usable: 0,
            collectives: Vec::new(),
            observed: Vec::new(),
            route: route.filter(|route| !route.is_suspect()).cloned(),
            suspect: route.is_some_and(Route::is_suspect),
            native: *region != self.view.me.region && self.siblings.is_native(region),
            transit: self.view.fabric.routes.graph().allows_transit(region),
            spoke: self.view.adverts.sites().contains(region) || self.view.is_away(region),
            absence: self.view.absence(region),
            troubles: self.siblings.troubles_of(region, self.view),
        }
    }
}
