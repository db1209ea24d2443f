//! The regions and gateways of an exported scenario.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::{GatewayId, MemberView, Reach, RegionId, Spokes, policy::Pattern};
use antiphon_sim::{PlaceSpec, RegionSpec};

use super::fabric::KnownFabric;

/// The collective in which simulated clients ask. Every simulated region exports it.
pub(super) const COLLECTIVE: &str = "mcollective";

/// The tables `regions` and `places` of a scenario.
pub(super) struct Layout<'a> {
    pub(super) regions: BTreeMap<&'a RegionId, RegionSpec>,
    pub(super) places: BTreeMap<String, PlaceSpec>,
    pub(super) hubs: BTreeSet<&'a RegionId>,
}

impl<'a> Layout<'a> {
    pub(super) fn of(fabric: &KnownFabric<'a>) -> Self {
        let names = || fabric.regions.keys().copied();
        let hubs = names().filter(|region| is_hub(fabric, region)).collect();
        let mut layout = Self { regions: BTreeMap::new(), places: BTreeMap::new(), hubs };
        let spokes = layout.spokes(fabric);
        for region in names() {
            let mut spec = layout.region(fabric, region);
            if layout.hubs.contains(region) {
                spec.spokes.clone_from(&spokes);
            }
            layout.regions.insert(region, spec);
        }
        layout.open_linked_regions(fabric);
        names().for_each(|region| layout.add_gateways(fabric, region));
        layout
    }

    /// Returns true if the simulated gateways of one region dial those of another.
    pub(super) fn dials(&self, region: &RegionId, other: &RegionId) -> bool {
        let specs = self.regions.get(region).zip(self.regions.get(other));
        specs.is_some_and(|(from, to)| from.dials(other.as_str(), to))
    }

    /// Returns the patterns of a hub if they select exactly the sites, and otherwise the sites' names.
    fn spokes(&self, fabric: &KnownFabric<'_>) -> BTreeSet<Pattern> {
        let fits = |patterns: &&BTreeSet<Pattern>| {
            let spokes = Spokes { regions: (*patterns).clone(), except: BTreeSet::new() };
            let mut others = fabric.regions.keys().filter(|region| !self.hubs.contains(*region));
            others.all(|region| spokes.contains(region) == fabric.sites.contains(region))
        };
        let reports = self.hubs.iter().flat_map(|hub| fabric.reports(hub));
        let patterns = reports.map(|report| &report.core.spokes.regions).find(fits).cloned();
        let names = fabric.sites.iter().filter_map(|site| site.as_str().parse().ok());
        patterns.unwrap_or_else(|| names.collect())
    }

    fn region(&self, fabric: &KnownFabric<'_>, region: &RegionId) -> RegionSpec {
        let view = fabric.view_of(region);
        let collectives =
            view.iter().flat_map(|view| view.collectives.iter().chain(&view.observed));
        let collectives = collectives.filter(|name| *name != COLLECTIVE);
        let is_closed = fabric.gateways(region).all(|member| !member.reach.is_all());
        RegionSpec {
            transit: Some(view.is_some_and(|view| view.transit)),
            peers: self.peers(fabric, region),
            // Simulated sites dial their hubs in any case.
            reach: if is_closed && !self.hubs.contains(region) {
                Reach::Siblings
            } else {
                Reach::All
            },
            site: fabric.sites.contains(region),
            collectives: collectives.filter_map(|name| name.parse().ok()).collect(),
            ..RegionSpec::default()
        }
    }

    /// Returns the regions that a region dials, or `None` for all. Linked regions always count, because
    /// real gateways also dial their seeds.
    fn peers(&self, fabric: &KnownFabric<'_>, region: &RegionId) -> Option<Vec<String>> {
        let configured = fabric.reports(region).map(|report| report.daemon.settings.peers.as_ref());
        let configured: Vec<&BTreeSet<RegionId>> = configured.collect::<Option<_>>()?;
        let is_unknown = configured.is_empty();
        if is_unknown && !fabric.sites.contains(region) {
            return None;
        }
        let is_peer = |other: &&&RegionId| {
            fabric.are_linked(region, other)
                || configured.iter().any(|peers| peers.contains(**other))
                || (is_unknown && self.hubs.contains(**other))
        };
        let others = fabric.regions.keys().filter(|other| **other != region);
        Some(others.filter(is_peer).map(ToString::to_string).collect())
    }

    /// Lets one of two linked regions accept dials if both have `reach = "siblings"`. Real gateways keep
    /// dialling a seed that has answered before it got this setting.
    fn open_linked_regions(&mut self, fabric: &KnownFabric<'a>) {
        for [region, other] in fabric.round_trips.keys() {
            if !self.dials(region, other)
                && !self.dials(other, region)
                && let Some(spec) = self.regions.get_mut(other)
            {
                spec.reach = Reach::All;
            }
        }
    }

    /// Adds the gateways of a region. Those that are called `REGION-1` and so on, and need no settings,
    /// are only counted.
    fn add_gateways(&mut self, fabric: &KnownFabric<'_>, region: &RegionId) {
        let place = |member: &MemberView| PlaceSpec {
            region: region.to_string(),
            gateway: None,
            seeds: self.seeds(fabric, member),
            observe: member.observes.then_some(true),
            running: fabric.is_down(member).then_some(false),
        };
        let places = fabric.gateways(region).map(|it| (host(fabric, &it.gateway), place(it)));
        let mut places: BTreeMap<String, PlaceSpec> = places.collect();
        let is_plain =
            |it: &PlaceSpec| it.seeds.is_empty() && it.observe.is_none() && it.running.is_none();
        let numbered = (1..).map(|number| format!("{region}-{number}"));
        let numbered: Vec<String> =
            numbered.take_while(|name| places.get(name).is_some_and(is_plain)).collect();
        places.retain(|name, _| !numbered.contains(name));
        self.places.append(&mut places);
        if let Some(spec) = self.regions.get_mut(region) {
            spec.gateways = Some(numbered.len());
        }
    }

    /// Returns the seeds of a gateway that lacks some links with a linked region, because it may not
    /// reach the default seed there. Other gateways get none, and so have the default seeds.
    fn seeds(&self, fabric: &KnownFabric<'_>, member: &MemberView) -> Vec<String> {
        let region = &member.region;
        if fabric.sites.contains(region) {
            return Vec::new();
        }
        let dialled = fabric.regions.keys().filter(|other| {
            !fabric.sites.contains(*other)
                && fabric.are_linked(region, other)
                && self.dials(region, other)
        });
        let peers: Vec<&MemberView> = dialled.flat_map(|other| fabric.gateways(other)).collect();
        if !peers.iter().any(|peer| fabric.lack_link(member, peer)) {
            return Vec::new();
        }
        let linked = peers.iter().filter(|peer| fabric.have_link(&member.gateway, &peer.gateway));
        linked.map(|peer| format!("{}:7440", host(fabric, &peer.gateway))).collect()
    }
}

fn is_hub(fabric: &KnownFabric<'_>, region: &RegionId) -> bool {
    let named = fabric.reports(region).map(|report| !report.core.spokes.is_empty());
    let has_site = || fabric.sites.iter().any(|site| fabric.are_linked(region, site));
    !fabric.sites.contains(region) && named.max().unwrap_or_else(has_site)
}

/// Returns the name of a gateway in the scenario. It must differ from those of all regions, because
/// steps take both kinds of names.
pub(super) fn host(fabric: &KnownFabric<'_>, gateway: &GatewayId) -> String {
    let is_region =
        gateway.as_str().parse::<RegionId>().is_ok_and(|it| fabric.regions.contains_key(&it));
    if is_region { format!("{gateway}_gateway") } else { gateway.to_string() }
}
