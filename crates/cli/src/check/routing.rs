//! Checks of the routes between regions, and of the routes that remain when something fails.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::Fault;
use antiphon_core::{RegionId, RegionView};

use super::{
    Advice, Check, Evidence, Finding, Outcome, Test,
    backups::{self, linked_regions},
    coverage,
    evidence::{accepts_frames, percent},
    transit::Carriers,
};
use crate::{
    output::{CommandLine, human},
    resource::Total,
};

/// Share of a queue's limit from which a warning is given, in per cent.
const QUEUE_WARNING: u64 = 50;
/// Share of a queue's limit from which messages may soon be dropped, in per cent.
const QUEUE_PROBLEM: u64 = 90;

/// The advice if two regions need a third one between them.
const TRANSIT: &str = "set [transit] allow = true at every gateway of a third region";

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "ROUTE-001",
        title: "Every region can be reached",
        meaning: "A gateway has no route to a known region. Messages for it wait for a few \
                  seconds, and are then dropped as no-route. Two regions with [link] reach = \
                  \"siblings\" need a transit region between them. A site reaches other data \
                  centres only if its hub has [transit] allow = true.",
        next: Advice::run_and(
            "antiphon routes",
            " ",
            "and antiphon links show which links are missing",
        ),
        test: Test::Running(reach),
    },
    Check {
        code: "ROUTE-002",
        title: "Every route has a backup",
        meaning: "A region is reachable through only one neighbour. If that fails, nothing is \
                  delivered until it returns or new routes are computed. If transit would provide \
                  a second route, or the configuration excludes a direct link, this is only advice, \
                  and changes no exit code. MEMB-012 reports \
                  regions with a single gateway.",
        next: Advice::run_and(
            "antiphon routes",
            " ",
            "shows the backups; add a gateway or a link, or let a region carry transit ([transit] \
             allow)",
        ),
        test: Test::Running(backups::second_way),
    },
    Check {
        code: "ROUTE-003",
        title: "Transit regions provide a second route",
        meaning: "A region allows transit, but could not relay traffic between two others if their \
                  direct links failed, because it has no route to one of them. Pairs are ignored \
                  if no region allows transit for them, or if firewalls, [link] peers or policies \
                  exclude all that do.",
        next: Advice::run_and("antiphon topology", " ", "shows which links are missing"),
        test: Test::Running(backups::detour),
    },
    Check {
        code: "ROUTE-004",
        title: "A region's gateways are linked with each other",
        meaning: "Two gateways of one region are not linked. If one loses its links to other \
                  regions, it cannot send through the other.",
        next: Advice::hint(
            "run antiphon links on both. If they cannot reach each other at [link] advertise, as \
             behind a NAT without hairpin, put their internal addresses in [link] dial",
        ),
        test: Test::Running(siblings),
    },
    Check {
        code: "ROUTE-005",
        title: "Regions that dial each other are linked directly",
        meaning: "Two regions are configured to connect to each other, but have no link. Their \
                  traffic goes through other regions.",
        next: Advice::run_and("antiphon links", " ", "shows why the other region does not answer"),
        test: Test::Running(direct),
    },
    Check {
        code: "ROUTE-006",
        title: "Queues are far from their limit",
        meaning: "Messages are piling up for a region that is unreachable or too slow. Once its \
                  queue is full, they are dropped as queue-full. Other regions are not affected. \
                  Events and registration data have separate queues, each with a quarter of \
                  queue_bytes.",
        next: Advice::run_and(
            "antiphon routes",
            " ",
            "shows the backlog; set [limits] queue_bytes above that limit if the region is only \
             slow",
        ),
        test: Test::Running(queues),
    },
    Check {
        code: "ROUTE-007",
        title: "At least two regions export every collective",
        meaning: "Only one region exports a collective, so its messages never leave that region. \
                  Either its name is misspelt, or it is missing from [export] elsewhere.",
        next: Advice::hint(
            "add the collective to [export] collectives in another region, or remove it here",
        ),
        test: Test::Running(collectives),
    },
];

fn reach(evidence: &Evidence) -> Outcome {
    let working = evidence.working_regions();
    let lost = evidence.faults().filter_map(|(report, fault)| {
        let Fault::NoRoute(region) = fault else { return None };
        working.contains(region.region.as_str()).then_some((report, region))
    });
    let closed = evidence.closed_regions();
    let observing = observing_transit(evidence, &closed);
    let carriers = Carriers::of(evidence);
    let mut in_trial = false;
    let mut findings = Vec::new();
    for (report, region) in lost {
        let (us, ours, them) = (&report.core.gateway, &report.core.region, &region.region);
        if !closed.contains(ours) || !closed.contains(them) {
            let text = if region.suspect {
                format!("region {them} is lost for {us}: the links to it do not answer")
            } else {
                format!("region {them} is lost for {us}: there is no route to it")
            };
            let routes = CommandLine::new("antiphon routes").value(them);
            let next = Advice::run_line(routes, ", ", "antiphon links");
            let transit = carriers.transit_advice(ours.as_str(), them.as_str());
            findings.push(Finding::problem(text).next(transit.unwrap_or(next)));
        } else if !observing.is_empty() && (report.core.observes || only_observes(region)) {
            in_trial = true;
        } else {
            let (first, other) = if ours < them { (ours, them) } else { (them, ours) };
            let (why, next) = without_transit(&observing);
            let text = format!(
                "{first} and {other} have no route to each other: neither can be dialled, and {why}"
            );
            findings.push(Finding::problem(text).next(next));
        }
    }
    let regions = human::count(evidence.region_names().len() as u64, "region");
    let good = if in_trial {
        format!("{regions}; some only once {} forwards", human::list(&observing))
    } else {
        regions
    };
    Outcome::of(findings, good)
}

/// Returns true if a region forwards no collective, because its gateways only observe.
fn only_observes(region: &RegionView) -> bool {
    region.collectives.is_empty() && !region.observed.is_empty()
}

/// Returns the reason why no region carries the traffic between two others, and the advice.
/// `observing` are the regions that would carry it, but only observe now.
fn without_transit(observing: &BTreeSet<&RegionId>) -> (String, &'static str) {
    if observing.is_empty() {
        return ("no third region carries their traffic".to_owned(), TRANSIT);
    }
    let regions = human::list(observing);
    let verb = if observing.len() == 1 { "observes" } else { "observe" };
    let why = format!("{regions}, which would carry their traffic, only {verb}");
    (why, "run antiphon observe off --collective NAME there")
}

/// Returns the regions that would carry traffic between others, but only observe now.
fn observing_transit<'a>(
    evidence: &'a Evidence,
    closed: &BTreeSet<&RegionId>,
) -> BTreeSet<&'a RegionId> {
    let regions = evidence.by_region().into_iter().filter(|(region, reports)| {
        let is_ready = reports.iter().all(|report| report.daemon.settings.transit);
        let observes = reports.iter().any(|report| report.core.observes);
        !closed.contains(region) && is_ready && observes
    });
    regions.map(|(region, _)| region).collect()
}

fn siblings(evidence: &Evidence) -> Outcome {
    let members = evidence.members();
    let living: Vec<_> = members.values().filter(|member| accepts_frames(member)).collect();
    let mut findings = Vec::new();
    for member in &living {
        let later = living.iter().filter(|other| other.gateway > member.gateway);
        for other in later.filter(|other| other.region == member.region) {
            let apart = !member.adjacencies.contains_key(&other.gateway)
                && !other.adjacencies.contains_key(&member.gateway);
            // LINK-001 and MEMB-002 report gateways without any link.
            if apart && !member.adjacencies.is_empty() && !other.adjacencies.is_empty() {
                let (gateway, other) = (&member.gateway, &other.gateway);
                findings.push(Finding::warning(format!(
                    "{gateway} and {other} are in one region, but are not linked"
                )));
            }
        }
    }
    Outcome::of(findings, "all are")
}

fn direct(evidence: &Evidence) -> Outcome {
    let linked = linked_regions(evidence);
    let closed = evidence.closed_regions();
    let mut findings = Vec::new();
    for report in evidence.reports().filter(|report| report.core.broker.up) {
        let peers = report.daemon.settings.peers.as_ref();
        let ours = &report.core.region;
        let others = report.core.regions.iter().filter(|region| !region.ours);
        let others = others.filter(|region| !closed.contains(&region.region));
        let reached = others.filter(|region| region.route.is_some());
        let dialled =
            reached.filter(|region| peers.is_none_or(|peers| peers.contains(&region.region)));
        for region in
            dialled.map(|region| &region.region).filter(|region| !linked.contains(&(ours, region)))
        {
            let (first, other) = if ours < region { (ours, region) } else { (region, ours) };
            let text = format!(
                "regions {first} and {other} have no direct link, so their traffic goes through others"
            );
            findings.push(Finding::warning(text));
        }
    }
    Outcome::of(findings, human::count(linked.len() as u64 / 2, "pair"))
}

fn queues(evidence: &Evidence) -> Outcome {
    let queues = evidence
        .reports()
        .flat_map(|report| report.core.queues.iter().map(move |queue| (report, queue)));
    let findings = queues.clone().filter_map(|(report, queue)| {
        let bound = report.daemon.settings.queue_limit(queue, &report.core.queues);
        let share = percent(queue.bytes, bound).filter(|share| *share >= QUEUE_WARNING)?;
        let (us, them, bytes) = (&report.core.gateway, &queue.region, human::bytes(queue.bytes));
        let what = queue.priority.label();
        let bound = human::bytes(bound);
        let text = format!(
            "{bytes} of {what} wait at {us} for region {them}, {share}% of the limit of {bound}"
        );
        Some(match share {
            QUEUE_PROBLEM.. => Finding::problem(text),
            _ => Finding::warning(text),
        })
    });
    let waiting = queues.clone().map(|(_, queue)| queue.bytes).total();
    Outcome::of(findings, format!("{} wait", human::bytes(waiting)))
}

fn collectives(evidence: &Evidence) -> Outcome {
    let mut holders: BTreeMap<&str, BTreeSet<&RegionId>> = BTreeMap::new();
    for view in evidence.reports().flat_map(|report| &report.core.regions).chain(evidence.away()) {
        for collective in view.collectives.iter().chain(&view.observed) {
            holders.entry(collective).or_default().insert(&view.region);
        }
    }
    if evidence.region_names().len() < 2 {
        return Outcome::inapplicable("there is only one region");
    }
    // A region that is lost may be the second one.
    let gap = coverage::unknown_exports(evidence);
    let single = holders.iter().filter(|(_, regions)| regions.len() == 1 && gap.is_none());
    let findings = single.map(|(collective, regions)| {
        let region = human::list(regions);
        Finding::warning(format!("only region {region} exports the collective {collective}, so its requests reach no other region"))
    });
    Outcome::of(findings, human::count(holders.len() as u64, "collective"))
        .lacking(gap.clone())
        .independent()
}
