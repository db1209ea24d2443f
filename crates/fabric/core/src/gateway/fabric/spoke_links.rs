//! The links of a hub with its spokes.
//!
//! Every spoke gets the hub's topology. If that listed the other spokes, each of their changes would
//! send the whole list to all. So these links have an advert of their own, which spokes do not get.
//! A spoke takes the hub's links with its region from its own end instead.

use std::collections::BTreeSet;

use crate::{Gateway, GatewayId, LinkId, RegionId, SpokeLinks};

impl Gateway {
    /// Finds the other regions that are spokes, and reports to ours whether their links are silent.
    pub(crate) fn review_spoke_links(&mut self) {
        let database = self.adverts.database();
        let hubs = database.topologies().filter(|(.., topology)| topology.hub);
        let links: Vec<_> =
            hubs.filter_map(|(hub, ..)| Some((hub, database.spoke_links(hub)?))).collect();
        let spokes = database.topologies().filter(|(gateway, region, topology)| {
            let is_linked = |(hub, links): &(&GatewayId, &SpokeLinks)| {
                links.contains_key(*gateway) && topology.adjacencies.contains_key(*hub)
            };
            *region != self.region()
                && (self.config.spokes.contains(region) || links.iter().any(is_linked))
        });
        let spokes: BTreeSet<RegionId> = spokes.map(|(_, region, _)| region.clone()).collect();
        self.review_spread(spokes.len());
        self.fabric.routes.set_spokes(spokes);
        self.actions.extend(self.peers.report_silent_spokes(self.adverts.sharing_rules()));
    }

    pub(crate) fn on_unheard(&mut self, link: LinkId, unheard: bool) {
        if let Some((hub, _)) = self.peers.of(link) {
            self.review_health(&hub, Some(unheard));
        }
    }
}
