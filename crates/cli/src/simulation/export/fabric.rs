//! The facts about a fabric that its gateways' reports prove.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::Report;
use antiphon_core::{GatewayId, MemberView, RegionId, RegionView};

use crate::{
    drawing::{LinkState, Topology},
    source::view::View,
};

/// The highest cost that is taken for a round trip in milliseconds. A link that flaps costs more.
const ROUND_TRIP_COST_MAX: u32 = 10_000;

/// A fabric at the time of its reports.
pub(super) struct KnownFabric<'a> {
    /// The report of the gateway that was queried first.
    pub(super) own: &'a Report,
    /// The gateways of each region, by name. Sites that are away are left out.
    pub(super) regions: BTreeMap<&'a RegionId, Vec<&'a MemberView>>,
    pub(super) sites: BTreeSet<&'a RegionId>,
    /// The pairs of regions with a working link, and its shortest round trip if that is known.
    pub(super) round_trips: BTreeMap<[&'a RegionId; 2], Option<Duration>>,
    reports: BTreeMap<&'a GatewayId, &'a Report>,
    /// The peers with which each gateway has a working link.
    links: BTreeMap<&'a GatewayId, BTreeSet<&'a GatewayId>>,
}

impl<'a> KnownFabric<'a> {
    /// Returns `None` if there is no report.
    pub(super) fn of(view: &'a View) -> Option<Self> {
        let own = view.asked_first().next()?;
        let away = own.core.away();
        let mut members: BTreeMap<&GatewayId, &MemberView> = BTreeMap::new();
        let mut sites = BTreeSet::new();
        for report in view.asked_first() {
            for member in report.core.gateways.iter().filter(|it| !away.contains(&it.region)) {
                members.entry(&member.gateway).or_insert(member);
            }
            let views = report.core.regions.iter();
            let spokes = views.filter(|it| it.spoke || report.core.spokes.contains(&it.region));
            sites.extend(spokes.map(|view| &view.region));
        }
        let mut regions: BTreeMap<&RegionId, Vec<&MemberView>> = BTreeMap::new();
        for member in members.values() {
            regions.entry(&member.region).or_default().push(member);
        }
        sites.retain(|site| regions.contains_key(site));
        let reports = view.reports().map(|report| (&report.core.gateway, report)).collect();
        let (round_trips, links) = (BTreeMap::new(), BTreeMap::new());
        let mut fabric = Self { own, regions, sites, round_trips, reports, links };
        fabric.add_links(view, &members);
        Some(fabric)
    }

    fn add_links(&mut self, view: &View, members: &BTreeMap<&'a GatewayId, &'a MemberView>) {
        let find = |ends: [&GatewayId; 2]| Some([*members.get(ends[0])?, *members.get(ends[1])?]);
        // Reports have the measured round trips, and the links that observing gateways do not advertise.
        for report in view.reports() {
            for link in report.core.links.iter().filter(|it| it.state.is_up() && !it.held_down) {
                if let Some(ends) = find([&report.core.gateway, &link.gateway]) {
                    self.add_link(ends, link.rtt);
                }
            }
        }
        let measured: BTreeSet<[&RegionId; 2]> = self.round_trips.keys().copied().collect();
        let topology = Topology::new(view.asked_first().map(|report| &report.core));
        for link in topology.links.iter().filter(|link| link.state == LinkState::Up) {
            let Some(ends) = find(link.ends.each_ref()) else { continue };
            // Unless it is configured, the cost is the round trip in milliseconds.
            let cost =
                link.costs.iter().flatten().min().filter(|cost| **cost <= ROUND_TRIP_COST_MAX);
            let cost = cost.filter(|_| !measured.contains(&sorted(ends.map(|end| &end.region))));
            self.add_link(ends, cost.map(|cost| Duration::from_millis(u64::from(*cost))));
        }
    }

    fn add_link(&mut self, [one, other]: [&'a MemberView; 2], round_trip: Option<Duration>) {
        self.links.entry(&one.gateway).or_default().insert(&other.gateway);
        self.links.entry(&other.gateway).or_default().insert(&one.gateway);
        if one.region != other.region {
            let least = self.round_trips.entry(sorted([&one.region, &other.region])).or_default();
            *least = least.iter().copied().chain(round_trip).min();
        }
    }

    pub(super) fn gateways(&self, region: &RegionId) -> impl Iterator<Item = &'a MemberView> {
        self.regions.get(region).into_iter().flatten().copied()
    }

    pub(super) fn report(&self, gateway: &GatewayId) -> Option<&'a Report> {
        self.reports.get(gateway).copied()
    }

    /// Returns the reports of a region's gateways.
    pub(super) fn reports(&self, region: &RegionId) -> impl Iterator<Item = &'a Report> {
        self.gateways(region).filter_map(|member| self.report(&member.gateway))
    }

    /// Returns a region as its own gateways see it, or else as another one does.
    pub(super) fn view_of(&self, region: &RegionId) -> Option<&'a RegionView> {
        let reports = self.reports(region).chain([self.own]).chain(self.reports.values().copied());
        reports.flat_map(|report| &report.core.regions).find(|view| view.region == *region)
    }

    /// Returns true if a gateway has replied, or has a working link.
    pub(super) fn is_alive(&self, gateway: &GatewayId) -> bool {
        self.reports.contains_key(gateway) || self.links.contains_key(gateway)
    }

    /// Returns true if a gateway is lost, while others of its region are alive. A whole region that
    /// is lost may only be cut off.
    pub(super) fn is_down(&self, member: &MemberView) -> bool {
        !self.is_alive(&member.gateway)
            && self.gateways(&member.region).any(|sibling| self.is_alive(&sibling.gateway))
    }

    /// Returns true if a region has a gateway that is alive, has a broker and does not only observe.
    pub(super) fn forwards(&self, region: &RegionId) -> bool {
        let mut alive = self.gateways(region).filter(|member| self.is_alive(&member.gateway));
        alive.any(|member| member.broker == Some(true) && !member.observes)
    }

    pub(super) fn are_linked(&self, region: &RegionId, other: &RegionId) -> bool {
        self.round_trips.contains_key(&sorted([region, other]))
    }

    pub(super) fn have_link(&self, gateway: &GatewayId, other: &GatewayId) -> bool {
        self.links.get(gateway).is_some_and(|peers| peers.contains(other))
    }

    /// Returns true if two gateways are known to be alive and to have no link with each other.
    pub(super) fn lack_link(&self, one: &MemberView, other: &MemberView) -> bool {
        let is_hidden = (one.observes || other.observes)
            && [one, other].iter().all(|end| self.report(&end.gateway).is_none());
        [one, other].iter().all(|end| self.is_alive(&end.gateway))
            && one.gateway != other.gateway
            && !is_hidden
            && !self.have_link(&one.gateway, &other.gateway)
    }

    /// Returns true if these are two different sites, which are not meant to reach each other.
    pub(super) fn are_sites(&self, region: &RegionId, other: &RegionId) -> bool {
        region != other && self.sites.contains(region) && self.sites.contains(other)
    }

    /// Returns true if gateways of the two regions have replied, and all of them have a route to the
    /// other region.
    pub(super) fn reach_each_other(&self, region: &RegionId, other: &RegionId) -> bool {
        let has_route = |report: &Report, to: &RegionId| {
            report.core.regions.iter().any(|view| view.region == *to && view.route.is_some())
        };
        let there = self.reports(region).map(|report| has_route(report, other));
        let back = self.reports(other).map(|report| has_route(report, region));
        there.chain(back).reduce(|all, one| all && one).unwrap_or(false)
    }
}

fn sorted(mut ends: [&RegionId; 2]) -> [&RegionId; 2] {
    ends.sort();
    ends
}
