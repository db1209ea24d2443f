//! The reports of other hubs about their sites.

use std::collections::BTreeMap;

use crate::{Absence, Gateway, RegionId, Spokes};

impl Gateway {
    /// Notes which regions are spokes of other hubs. Returns the absences that these hubs advertise.
    pub(super) fn follow_hubs(&mut self) -> BTreeMap<RegionId, Absence> {
        let (database, table) =
            (self.adverts.database(), self.fabric.routes.cached_table(self.region()));
        let mut linked = BTreeMap::new();
        let mut absent = Vec::new();
        for (hub, of, _) in database.topologies().filter(|(.., topology)| topology.hub) {
            let is_reached =
                table.and_then(|it| it.route_to_gateway(hub)).is_some_and(|it| !it.is_suspect());
            let is_trusted =
                is_reached && self.expectations().is_wanted(of) && !self.config.spokes.contains(of);
            let Some(report) = database.spoke_report(hub).filter(|_| is_trusted) else { continue };
            // A site that has just lost its power still advertises its link with the hub.
            let off = report.absent.iter().flat_map(|it| database.gateways_of(&it.region));
            for spoke in report.links.keys().chain(off) {
                if let Some((region, topology)) = database.topology(spoke)
                    && topology.adjacencies.contains_key(hub)
                {
                    let conduct = self.expectations().conduct_of(spoke, topology);
                    let known = linked.entry((region.clone(), of.clone())).or_insert(conduct);
                    *known = conduct.max(*known);
                }
            }
            let others = report.absent.iter().filter(|it| {
                !self.config.spokes.contains(&it.region)
                    && self.expectations().is_wanted(&it.region)
            });
            absent.extend(others.map(|it| (of.clone(), it.clone())));
        }
        let roster = self.adverts.roster_mut();
        for ((region, hub), conduct) in linked {
            roster.on_named_as_spoke(&region, hub, conduct);
        }
        roster.accept_absences_from_hubs(absent)
    }

    /// Notes the patterns of other hubs. Only they show that a named region which has never joined is
    /// a site.
    pub(super) fn follow_patterns(&mut self) {
        let database = self.adverts.database();
        let mut patterns: BTreeMap<RegionId, Spokes> = BTreeMap::new();
        for (gateway, region, topology) in database.topologies() {
            if self.config.spokes.contains(region) {
                continue;
            }
            let known = patterns.entry(region.clone()).or_default();
            let is_trusted = topology.hub
                && self.expectations().is_wanted(region)
                && !self.adverts.sites().contains(region);
            if is_trusted
                && known.is_empty()
                && let Some(report) = database.spoke_report(gateway)
            {
                *known = report.patterns.clone().unwrap_or_default();
            }
        }
        self.adverts.roster_mut().on_patterns(patterns);
    }
}
