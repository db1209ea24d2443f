//! Our place in the topology, changes in the places of other gateways, and the routes that follow.

use std::{collections::BTreeSet, time::Duration};

use crate::{
    AdvertContent, AdvertDraft, AdvertKind, Gateway, GatewayId, GatewayState,
    fabric::routes::Graph, gateway::view,
};

/// The number of gateways above which routes are not updated after each change.
const LARGE_FABRIC: u32 = 64;
/// The pause between two updates of the routes in a large fabric, for each of its gateways. Without
/// it, a hub would compute a thousand routes several times for each site that returns.
const PAUSE_PER_GATEWAY: Duration = Duration::from_micros(100);

/// The gateways whose place in the topology has changed since routes were last computed. Limit:
/// gateways in the database.
#[derive(Debug, Default)]
pub(crate) struct StaleTopology {
    /// True if our own place has changed, or what we advertise about it.
    pub(crate) ours: bool,
    /// The other gateways with a changed place.
    others: BTreeSet<GatewayId>,
    /// True if gateways are gone, so that the graph has to be rebuilt.
    pub(crate) all: bool,
    /// The time before which routes are not updated again; `None` in a small fabric.
    paused_until: Option<Duration>,
}

impl StaleTopology {
    /// Returns the value at the start, when no other gateway knows this one.
    pub(crate) fn at_start() -> Self {
        Self { ours: true, ..Self::default() }
    }

    /// Notes that the place of another gateway has changed.
    pub(crate) fn mark(&mut self, gateway: &GatewayId) {
        self.others.insert(gateway.clone());
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.ours && self.others.is_empty() && !self.all
    }

    /// Returns true if the routes of a large fabric have just been updated.
    pub(crate) fn is_paused(&self, now: Duration) -> bool {
        self.paused_until.is_some_and(|until| now < until)
    }

    /// Returns when changes that wait for the end of a pause are due.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.paused_until.filter(|_| !self.is_empty())
    }
}

impl Gateway {
    /// Handles a changed advert of a gateway, about its place in the topology or about its region.
    pub(crate) fn on_topology_changed(&mut self, draft: &AdvertDraft) {
        // Our own place is taken from the current links, not from our last advert.
        if draft.gateway != self.me.gateway
            && let AdvertContent::Topology(topology) = &draft.content
        {
            self.fabric.stale.others.insert(draft.gateway.clone());
            if self.peers.contains(&draft.gateway) {
                self.gossip.on_peer_changed(&draft.gateway, topology);
            }
            // A hub reports that on the link itself, if its topology leaves the link out.
            if !topology.hub || topology.adjacencies.contains_key(&self.me.gateway) {
                let unheard = topology.silent.contains(&self.me.gateway);
                self.review_health(&draft.gateway, Some(unheard));
            }
        }
        if draft.gateway != self.me.gateway
            && let AdvertContent::SpokeLinks(report) = &draft.content
        {
            self.test_quiet_sites(report);
            self.fabric.stale.others.insert(draft.gateway.clone());
        }
        if matches!(draft.content.kind(), AdvertKind::Topology | AdvertKind::Offer) {
            self.note_adverts_of(&draft.gateway, &draft.region);
        }
        // What we advertise while we observe depends on whether a sibling forwards.
        self.fabric.stale.ours |= draft.region == self.me.region
            && draft.gateway != self.me.gateway
            && self.rules.carries_nothing(&self.config);
        self.broker.wake_joining();
    }

    /// Updates the routes after changes in the topology.
    pub(crate) fn update_routes(&mut self) {
        let stale = &mut self.fabric.stale;
        if stale.is_empty() || stale.is_paused(self.now.mono) {
            return;
        }
        let stale = std::mem::take(stale);
        if stale.ours {
            self.adverts.schedule_advertising();
        }
        self.broker.wake_joining();
        self.nodes.wake();
        self.siblings.on_topology_changed(view!(self), &mut self.alarms, &mut self.actions);
        self.verify_waiting_frames();
        self.review_spoke_links();
        // A link that was lost and came back during a pause changes no route, but frames wait for it.
        if self.update_graph(&stale) || stale.paused_until.is_some() {
            let _ = self.fabric.routes.get_or_compute_table(&self.me.gateway, &self.me.region);
            self.reroute();
            self.ledger.on_routes_changed(self.now.mono);
        }
        self.review_roster();
        let gateways = u32::try_from(self.fabric.routes.graph().vertex_count()).unwrap_or(u32::MAX);
        self.fabric.stale.paused_until =
            (gateways > LARGE_FABRIC).then(|| self.now.mono + PAUSE_PER_GATEWAY * gateways);
    }

    /// Updates the graph. Returns true if it has changed.
    fn update_graph(&mut self, stale: &StaleTopology) -> bool {
        let (me, region) = (&self.me.gateway, &self.me.region);
        let topology = (stale.ours || stale.all).then(|| self.profile().topology());
        // The links of a hub also depend on other adverts than its topology.
        let hubs = self.view().hub_topologies();
        let place = |gateway| {
            let (region, topology) = self.adverts.database().topology(gateway)?;
            Some((gateway, region, hubs.get(gateway).unwrap_or(topology)))
        };
        if !stale.all {
            let ours = topology.iter().map(|topology| (me, region, topology));
            let theirs = stale.others.iter().chain(hubs.keys()).filter_map(place);
            if let Some(changed) = self.fabric.routes.apply_topology_changes(ours.chain(theirs)) {
                return changed;
            }
        }
        let topology = topology.unwrap_or_else(|| self.profile().topology());
        let others = self.adverts.database().topologies().filter(|(gateway, ..)| *gateway != me);
        let others = others.map(|(gateway, region, topology)| {
            (gateway, region, hubs.get(gateway).unwrap_or(topology))
        });
        let places: Vec<_> = std::iter::once((me, region, &topology)).chain(others).collect();
        self.fabric.routes.replace_graph(Graph::new(&places))
    }

    pub(crate) fn set_state(&mut self, state: GatewayState) {
        self.state = state;
        self.fabric.stale.ours = true;
    }
}
