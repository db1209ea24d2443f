//! Checks of the routes that remain when a gateway or a line fails.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::Settings;
use antiphon_core::RegionId;

use super::{
    Advice, Cure, Evidence, Finding, Outcome, consent::Consent, coverage, dialling::Dialling,
    quorum, transit::Carriers,
};
use crate::output::human;

pub(super) fn second_way(evidence: &Evidence) -> Outcome {
    let routes = evidence
        .other_regions()
        .filter_map(|(report, region)| Some((report, region, region.route.as_ref()?)));
    let only = routes.filter(|(_, _, route)| route.next_hops.len() == 1 && route.backup.is_none());
    // Skips regions with a single working gateway that is the next hop itself. Any other route
    // would lead through that gateway too, and whether it counts as a backup depends on round trips
    // only.
    let single = quorum::with_working(evidence, 1);
    let only = only.filter(|(_, region, route)| {
        !(single.contains(region.region.as_str()) && route.next_hops == route.ends)
    });
    let dialling = Dialling::of(evidence);
    let findings = only.map(|(report, region, route)| {
        let (us, them) = (&report.core.gateway, &region.region);
        let by = human::list(&route.next_hops);
        let text = format!("{us} reaches region {them} only through {by}, and has no backup route");
        if dialling.may_link(&report.core.region, them) {
            Finding::warning(text)
        } else {
            Finding::advice(text).next("add a gateway to the region between them")
        }
    });
    let helpful = helpful_carriers(evidence);
    let good = match coverage::regions(helpful.keys()) {
        Some(regions) => {
            format!("none around a cut line, because there is no transit in {regions}")
        }
        None => "every one".to_owned(),
    };
    Outcome::of(findings.chain(advise_transit(&helpful)), good)
}

/// Returns the regions whose transit would give two data centres their only second route.
fn helpful_carriers(evidence: &Evidence) -> BTreeMap<&RegionId, &Settings> {
    let carriers = Carriers::of(evidence);
    let linked = linked_regions(evidence);
    let detours = Detours::of(evidence, &linked);
    let mut helpful = BTreeMap::new();
    for &(region, other) in linked.iter().filter(|(region, other)| region < other) {
        let new = carriers.between(region.as_str(), other.as_str()).filter(|report| {
            let third = &report.core.region;
            !helpful.contains_key(third)
                && linked.contains(&(third, region))
                && linked.contains(&(third, other))
                && detours.consent.allows(third, [region, other])
        });
        let new: Vec<_> =
            new.map(|report| (&report.core.region, &report.daemon.settings)).collect();
        if !new.is_empty() && !detours.exists(region, other) {
            helpful.extend(new);
        }
    }
    helpful
}

fn advise_transit(helpful: &BTreeMap<&RegionId, &Settings>) -> Option<Finding> {
    // A region carries no traffic of other teams unless its operator decides so.
    let mut willing = helpful.iter().filter(|(_, settings)| !settings.separate_teams);
    let regions = coverage::regions(willing.clone().map(|(region, _)| region))?;
    let cure = Cure::Transit.at(willing.next()?.1);
    let cure = cure.unwrap_or_else(|| Advice::hint("set [transit] allow = true, and reload"));
    let text = format!(
        "requests have no route around a cut line, because there is no transit in {regions}"
    );
    Some(Finding::advice(text).next(Advice::hint("for every gateway there, ").then(&cure)))
}

/// Returns the data centres that allow transit.
fn transit_regions(evidence: &Evidence) -> BTreeSet<&RegionId> {
    let views = evidence.reports().flat_map(|report| &report.core.regions);
    let mut transit: BTreeMap<_, _> = views.map(|view| (&view.region, view.transit)).collect();
    transit.retain(|region, allows| *allows && !evidence.is_spoke(region));
    transit.into_keys().collect()
}

fn neighbours<'a>(linked: &Pairs<'a>) -> BTreeMap<&'a RegionId, Vec<&'a RegionId>> {
    let mut neighbours = BTreeMap::<_, Vec<_>>::new();
    for &(region, other) in linked {
        neighbours.entry(region).or_default().push(other);
    }
    neighbours
}

type Pairs<'a> = BTreeSet<(&'a RegionId, &'a RegionId)>;

/// Returns the pairs of regions with a link between them, each pair in both orders.
pub(super) fn linked_regions(evidence: &Evidence) -> Pairs<'_> {
    let ends = evidence.adjacencies();
    let ends = ends.iter().map(|(member, other)| (&member.region, &other.region));
    let advertised = ends.filter(|(region, other)| region != other);
    advertised.chain(ordered_down(evidence)).flat_map(|(a, b)| [(a, b), (b, a)]).collect()
}

/// Returns the pairs of regions whose links an operator has taken out of use. These links are up
/// but carry no messages; POLI-015 reports them.
fn ordered_down(evidence: &Evidence) -> impl Iterator<Item = (&RegionId, &RegionId)> {
    let orders = evidence.reports().flat_map(|report| &report.core.orders);
    let held = orders.filter(|view| view.holds && view.order.is_stop);
    held.filter_map(|view| view.order.stop.link().map(|with| (&view.region, with)))
}

pub(super) fn detour(evidence: &Evidence) -> Outcome {
    let linked = linked_regions(evidence);
    let detours = Detours::of(evidence, &linked);
    let regions = evidence.region_names();
    let dialling = Dialling::of(evidence);
    if regions.len() < 3 {
        return Outcome::inapplicable("there is no third region that could help").independent();
    }
    // Transit is off unless operators choose it, so its absence is no fault.
    let carriers: Vec<_> =
        regions.into_iter().filter(|third| detours.transit.contains(third)).collect();
    // A spoke has links only with its hubs.
    let can_link = |end: &RegionId, third: &RegionId| {
        linked.contains(&(end, third))
            || (end != third && dialling.may_link(end, third) && !evidence.is_spoke(end))
    };
    let (pairs, direct): (Vec<_>, Vec<_>) =
        linked.iter().copied().filter(|(region, other)| region < other).partition(
            |(region, other)| {
                carriers.iter().any(|third| can_link(region, third) && can_link(other, third))
            },
        );
    let (pairs, restricted): (Vec<_>, Vec<_>) = pairs.into_iter().partition(|&(region, other)| {
        carriers.iter().any(|third| {
            can_link(region, third)
                && can_link(other, third)
                && detours.consent.allows(third, [region, other])
        })
    });
    let alone = pairs.iter().filter(|(region, other)| !detours.exists(region, other));
    let findings = alone.map(|(region, other)| {
        Finding::warning(format!(
            "no third region would carry the traffic between {region} and {other} if their links failed"
        ))
    });
    let mut good = format!("{} with another route", human::count(pairs.len() as u64, "pair"));
    if !direct.is_empty() {
        good += &format!(", {} for which no third region allows transit", direct.len());
    }
    if !restricted.is_empty() {
        good += &format!(", {} for which policies exclude every carrier", restricted.len());
    }
    Outcome::of(findings, good)
}

/// The facts that decide whether other regions can carry the traffic between two.
struct Detours<'a> {
    neighbours: BTreeMap<&'a RegionId, Vec<&'a RegionId>>,
    transit: BTreeSet<&'a RegionId>,
    consent: Consent<'a>,
}

impl<'a> Detours<'a> {
    fn of(evidence: &'a Evidence, linked: &Pairs<'a>) -> Self {
        Self {
            neighbours: neighbours(linked),
            transit: transit_regions(evidence),
            consent: Consent::of(evidence),
        }
    }

    /// Returns true if `to` can be reached from `from` without their direct links, through regions that
    /// allow transit and that no policy excludes.
    fn exists(&self, from: &RegionId, to: &RegionId) -> bool {
        let mut seen = BTreeSet::from([from]);
        let mut next = vec![from];
        while let Some(here) = next.pop() {
            for there in self.neighbours.get(here).into_iter().flatten() {
                if *there == to && here == from {
                    continue;
                }
                if *there == to {
                    return true;
                }
                let carries =
                    self.transit.contains(there) && self.consent.allows(there, [from, to]);
                if carries && seen.insert(there) {
                    next.push(there);
                }
            }
        }
        false
    }
}
