//! The regions and gateways that are away, lost or quiet.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::FabricView;
use crate::{
    Absence, AbsenceCause, AdvertKind, ExpectedRegion, GatewayId, GatewayState, RegionId, Topology,
};

/// Limit on the collectives that a hub advertises for each absent spoke, so that no site can bloat the
/// advert.
const REPORTED_MAX: usize = 16;

impl<'a> FabricView<'a> {
    /// Returns the absence of an expected region; `None` if it is reached, or not expected.
    pub(crate) fn absence(self, region: &RegionId) -> Option<Absence> {
        let roster = self.adverts.roster();
        let absence = roster.get(region)?.absence?;
        let is_together =
            roster.is_part_of_all_sites_outage(absence) && self.config.spokes.contains(region);
        Some(if is_together {
            Absence { cause: AbsenceCause::Together, ..absence }
        } else {
            absence
        })
    }

    /// Returns true if a region is a site that is off, and its hub allows that.
    pub(crate) fn is_away(self, region: &RegionId) -> bool {
        self.absence(region).is_some_and(|absence| absence.is_away)
    }

    /// Returns how long this gateway has seen a site away; `None` if it is not away, or has a link again.
    pub(crate) fn away_for(self, region: &RegionId) -> Option<Duration> {
        let from = self.adverts.roster().get(region)?.away_from.filter(|_| self.is_away(region))?;
        Some(self.now.mono.saturating_sub(from))
    }

    /// Returns true if only the configuration shows that a region exists.
    pub(crate) fn has_never_linked(self, region: &RegionId) -> bool {
        self.adverts.roster().get(region).is_some_and(|known| known.is_only_named)
    }

    pub(crate) fn may_be_away(self, region: &RegionId) -> bool {
        self.config.away.is_some()
            && self.config.spokes.contains(region)
            && self.adverts.roster().get(region).is_some()
    }

    /// Returns the absent spokes of this hub.
    pub(crate) fn absent_spokes(self) -> BTreeMap<RegionId, Absence> {
        let absent = self.adverts.roster().absent_regions().map(|(region, _)| region);
        let spokes = absent.filter(|region| self.config.spokes.contains(region));
        spokes.filter_map(|region| Some((region.clone(), self.absence(region)?))).collect()
    }

    /// Returns the absent spokes of this hub in the form of its advert. A gateway that has never seen
    /// one of them needs its collectives, to know which requests miss it.
    pub(crate) fn report_absent_spokes(self) -> Vec<ExpectedRegion> {
        let report = |(region, absence)| {
            let known = self.adverts.roster().get(&region).into_iter();
            let all = known.flat_map(|it| &it.offer.collectives);
            let collectives = all.take(REPORTED_MAX).cloned().collect();
            ExpectedRegion::absent(region, absence, collectives)
        };
        self.absent_spokes().into_iter().map(report).collect()
    }

    /// Returns the sites that are quiet for all gateways of hubs that have a link with them.
    pub(crate) fn quiet_sites(self) -> BTreeSet<RegionId> {
        let database = self.adverts.database();
        let hubs = database.topologies().filter(|(gateway, _, topology)| {
            topology.hub
                && **gateway != self.me.gateway
                && self.adverts.is_active_with_healthy_route(gateway, &self.fabric.routes)
        });
        let reports: Vec<_> = hubs.filter_map(|(hub, ..)| database.spoke_report(hub)).collect();
        let ours = self.fabric.quiet_sites.quiet();
        let has_other_link = |site: &RegionId| {
            database.gateways_of(site).any(|gateway| {
                let is_our_peer = self.peers.get(gateway).is_some_and(|peer| peer.works());
                let mut linked = reports.iter().filter(|report| report.links.contains_key(gateway));
                (is_our_peer && !ours.contains(site))
                    || linked.any(|report| !report.quiet.contains(site))
            })
        };
        let named = reports.iter().flat_map(|report| &report.quiet).chain(&ours);
        named
            .filter(|site| self.adverts.sites().contains(site) && !has_other_link(site))
            .cloned()
            .collect()
    }

    /// Returns when a gateway was last heard. One that working links lead to counts as heard now.
    pub(crate) fn last_heard(self, gateway: &GatewayId) -> Option<Duration> {
        let link = self.peers.get(gateway).and_then(|peer| peer.link());
        let link = link.map(|link| link.health.last_heard());
        let link = link.or_else(|| self.adverts.database().holds(gateway).then_some(self.now.mono));
        link.or_else(|| self.adverts.database().refreshed(gateway, AdvertKind::Topology))
    }

    /// Returns the state of a gateway. A gateway that drained and has no links any more has left.
    /// Its advert outlives it, and still reaches gateways that start in the meantime.
    pub(crate) fn state_of(self, gateway: &GatewayId, topology: &Topology) -> GatewayState {
        if topology.state != GatewayState::Draining || *gateway == self.me.gateway {
            return topology.state;
        }
        let linked = self.peers.get(gateway).is_some_and(|peer| peer.link().is_some());
        let mut others = self.adverts.database().topologies();
        let is_there = linked
            || others.any(|(name, _, other)| {
                other.adjacencies.contains_key(gateway)
                    || other.hub
                        && self
                            .adverts
                            .spoke_links_of_hub(name, None, self.peers)
                            .contains_key(gateway)
            });
        if is_there { topology.state } else { GatewayState::Left }
    }
}
