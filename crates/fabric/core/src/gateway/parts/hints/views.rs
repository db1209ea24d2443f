//! Views of the hints, for operators.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::Collective;

use super::Hinting;
use crate::{
    Config, GatewayId, HintView, InterestView, RegionId,
    fabric::hints::AssembledCollectiveHints,
    gateway::parts::{broker::Broker, view::FabricView},
};

impl Hinting {
    pub(crate) fn interest_view(&self, config: &Config, broker: &Broker) -> InterestView {
        let local = &self.local;
        InterestView {
            monitors: config.hints.monitors,
            reads: self.reads(),
            servers: local.polled_server_count(),
            complete: self.has_read_all(),
            read: some(local.last_poll_date()),
            problem: local.last_poll_problem().to_owned(),
            waiting: broker.waiting_service_requests(),
        }
    }
}

impl<'a> FabricView<'a> {
    /// Returns the hints by region and collective, including those of our region.
    pub(crate) fn hint_views(self) -> Vec<HintView> {
        let mut views: BTreeMap<(&RegionId, &Collective), HintView> = BTreeMap::new();
        for (region, gateway, hints) in self.adverts.hints().all() {
            for (collective, index) in hints.collectives() {
                let view =
                    views.entry((region, collective)).or_insert_with(|| empty(region, collective));
                let is_live = *gateway == self.me.gateway
                    || self.adverts.is_active_with_healthy_route(gateway, &self.fabric.routes);
                view.complete |= index.complete && is_live;
                add(view, gateway, index);
            }
        }
        views.into_values().collect()
    }
}

fn empty(region: &RegionId, collective: &Collective) -> HintView {
    HintView {
        region: region.clone(),
        collective: collective.to_string(),
        complete: false,
        identities: 0,
        agents: Vec::new(),
        services: Vec::new(),
        read: None,
        gateways: Vec::new(),
    }
}

fn some(read: Duration) -> Option<Duration> {
    (read > Duration::ZERO).then_some(read)
}

fn add(view: &mut HintView, gateway: &GatewayId, index: &AssembledCollectiveHints) {
    let hints = &index.hints;

    view.identities = view.identities.max(hints.identities);
    view.read = view.read.max(some(hints.read));
    view.gateways.push(gateway.clone());
    for (all, advertised) in
        [(&mut view.agents, &hints.agents), (&mut view.services, &hints.services)]
    {
        all.extend(advertised.iter().map(str::to_owned));
        all.sort_unstable();
        all.dedup();
    }
}
