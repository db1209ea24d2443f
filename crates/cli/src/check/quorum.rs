//! Checks of the number of regions and gateways, and of whether the gateways agree about them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::{Report, usable_gateways};
use antiphon_core::{GatewayId, GatewayState, MemberView, RegionId};

use super::{
    Advice, Check, Evidence, Finding, Outcome, Test, coverage, evidence::accepts_frames,
    never_linked::NeverLinked, transit::Carriers,
};
use crate::{output::human, resource::Total, source::absence};

/// Most versions by which an advert may be outdated without a warning. All adverts of a gateway
/// share one counter, so a single change can skip more.
const VERSIONS_BEHIND_MAX: u64 = 5;
/// The time in which an advert reaches all gateways.
const ADVERT_TRAVEL: Duration = Duration::from_secs(10);

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "MEMB-010",
        title: "As many regions as expected",
        meaning: "The number of known regions differs from --expect-regions.",
        next: Advice::run("antiphon regions"),
        test: Test::Running(expected_regions),
    },
    Check {
        code: "MEMB-011",
        title: "As many gateways as expected",
        meaning: "The number of active, reachable gateways differs from --expect-gateways.",
        next: Advice::run("antiphon gateways"),
        test: Test::Running(expected_gateways),
    },
    Check {
        code: "MEMB-012",
        title: "Every region has two gateways",
        meaning: "A region has only one working gateway, so it is cut off whenever that gateway \
                  restarts or fails. For a site with one gateway, or a single broker with one \
                  gateway, this is only a note.",
        next: Advice::hint(
            "start a second gateway in that region; if one is enough, add MEMB-012 to [check] accept",
        ),
        test: Test::Running(single),
    },
    Check {
        code: "MEMB-013",
        title: "Every region has a gateway that can publish",
        meaning: "None of a region's gateways is active and connected to its broker. Requests for \
                  its nodes wait for a few seconds, and are then dropped.",
        next: Advice::run_and(
            "antiphon gateways",
            " ",
            "lists them; then run antiphon status on each",
        ),
        test: Test::Running(none_usable),
    },
    Check {
        code: "MEMB-014",
        title: "All gateways know the same gateways",
        meaning: "Gateways have different sets of adverts. This is normal for a few seconds after \
                  a change. If it lasts, adverts are being lost or rejected.",
        next: Advice::hint(
            "compare antiphon gateways on both; antiphon status -o json lists refused adverts",
        ),
        test: Test::Running(same_view),
    },
    Check {
        code: "MEMB-015",
        title: "Adverts are current everywhere",
        meaning: "A gateway computes routes from an outdated advert, which dates from before its \
                  sender restarted, or is many versions old.",
        next: Advice::run_and(
            "antiphon gateways -o json",
            " ",
            "shows incarnation and advert_version; compare both gateways",
        ),
        test: Test::Running(stale_adverts),
    },
    Check {
        code: "MEMB-016",
        title: "Every gateway responds",
        meaning: "A known gateway did not respond to this command. The other checks rely on what \
                  other gateways know about it.",
        next: Advice::hint("run antiphon status on that gateway"),
        test: Test::Running(silent),
    },
    Check {
        code: "MEMB-017",
        title: "Every region in [spokes] acts as a site",
        meaning: "[spokes] matches a region that does not act as a site, and still connects to and \
                  expects the other sites. Its gateway has no seeds, or a seed has not responded \
                  or does not list it as a site.",
        next: Advice::hint("list all gateways of the hub, and no others, in its [link] seeds"),
        test: Test::Running(no_spoke),
    },
];

fn expected_regions(evidence: &Evidence) -> Outcome {
    let Some(expected) = evidence.expect_regions else {
        return Outcome::inapplicable("needs --expect-regions N").independent();
    };
    expected_count(
        (evidence.region_names().len() + evidence.away().count()) as u64,
        expected,
        "region",
    )
}

fn expected_gateways(evidence: &Evidence) -> Outcome {
    let Some(expected) = evidence.expect_gateways else {
        return Outcome::inapplicable("needs --expect-gateways N").independent();
    };
    let (members, reachable) = (evidence.members(), evidence.reachable_gateways());
    let there = members
        .values()
        .filter(|member| accepts_frames(member) && reachable.contains(&member.gateway));
    let away = evidence.away().map(|view| view.gateways).total();
    expected_count(away.saturating_add(there.count() as u64), expected, "gateway")
}

fn expected_count(found: u64, expected: u64, what: &str) -> Outcome {
    let text =
        format!("the fabric has {}, but --expect-{what}s is {expected}", human::count(found, what));
    let finding = match found.cmp(&expected) {
        std::cmp::Ordering::Less => Some(Finding::problem(text)),
        std::cmp::Ordering::Greater => Some(Finding::warning(text)),
        std::cmp::Ordering::Equal => None,
    };
    Outcome::of(finding, human::count(found, what)).independent()
}

/// Returns the highest number of working gateways that any report shows for each region.
fn usable(evidence: &Evidence) -> BTreeMap<&RegionId, u64> {
    let mut most: BTreeMap<_, u64> =
        evidence.region_names().into_iter().map(|region| (region, 0)).collect();
    for report in evidence.reports() {
        let mut counts: BTreeMap<&RegionId, u64> = BTreeMap::new();
        for member in usable_gateways(&report.core) {
            *counts.entry(&member.region).or_default() += 1;
        }
        for (region, count) in counts {
            most.entry(region).and_modify(|most| *most = count.max(*most));
        }
    }
    most
}

/// Returns the regions in which exactly this number of gateways works. MEMB-012 reports those with
/// one, and MEMB-013 those with none.
pub(super) fn with_working(evidence: &Evidence, gateways: u64) -> BTreeSet<&str> {
    let regions = usable(evidence).into_iter().filter(|(_, count)| *count == gateways);
    regions.map(|(region, _)| region.as_str()).collect()
}

fn single(evidence: &Evidence) -> Outcome {
    let mut known: BTreeMap<&str, Vec<&MemberView>> = BTreeMap::new();
    for member in evidence.members().into_values() {
        known.entry(member.region.as_str()).or_default().push(member);
    }
    let mut small = Vec::new();
    let mut with_one_server = Vec::new();
    let mut single = Vec::new();
    let mut silent = Vec::new();
    for region in with_working(evidence, 1) {
        match known.get(region).map(Vec::as_slice) {
            // One gateway is usual at a small site. A warning for each would hide those that matter.
            Some([only]) if evidence.is_spoke(&only.region) => small.push(region),
            // The region has no spare broker either.
            Some([only])
                if evidence.report_of(&only.gateway).is_some_and(Report::has_single_server) =>
            {
                with_one_server.push(region)
            }
            // Only its report could show whether the region has a second broker.
            Some([only]) if evidence.silent.contains_key(only.gateway.as_str()) => {
                silent.push(region)
            }
            Some(_) | None => single.push(region),
        }
    }
    let findings = single
        .iter()
        .map(|region| Finding::warning(format!("region {region} has a single working gateway")));
    let none = with_working(evidence, 0);
    let some = evidence.region_names().len()
        - none.len()
        - small.len()
        - with_one_server.len()
        - silent.len();
    let mut good = human::count(some as u64, "region");
    if !small.is_empty() {
        good += &format!(", besides {} with one", human::count(small.len() as u64, "spoke"));
    }
    if let Some(regions) = coverage::regions(with_one_server) {
        good += &format!("; a single broker with its single gateway in {regions}");
    }
    let none =
        coverage::regions(none).map(|names| format!("no gateway works in {names}: see MEMB-013"));
    let silent = coverage::regions(silent).map(|names| format!("no gateway answers in {names}"));
    Outcome::of(findings, good).lacking(none).lacking(silent).independent()
}

fn none_usable(evidence: &Evidence) -> Outcome {
    // There is no route to a region that is shut out, however well its gateways work.
    let (shut_out, none): (Vec<&str>, Vec<&str>) =
        with_working(evidence, 0).into_iter().partition(|region| evidence.shuts_out(region));
    let views = evidence.reports().take(1).flat_map(|report| &report.core.regions);
    let lost = views.filter(|view| view.absence.is_some());
    let lost: BTreeMap<_, _> = lost.map(|view| (view.region.as_str(), view)).collect();
    let own = evidence.reports().next().map(|report| report.core.region.as_str());
    let carriers = Carriers::of(evidence);
    let never_linked = NeverLinked::of(evidence);
    let findings = none.iter().map(|region| {
        let finding = if never_linked.contains(region) {
            never_linked.finding(evidence, region)
        } else {
            let state =
                lost.get(region).map(|view| format!(", and is {}", absence::describe(view)));
            let state = state.unwrap_or_default();
            Finding::problem(format!("region {region} has no working gateway{state}"))
        };
        finding.next_if_known(own.and_then(|own| carriers.transit_advice(own, region)))
    });
    let judged = human::count((evidence.region_names().len() - shut_out.len()) as u64, "region");
    let shut_out = coverage::regions(shut_out).map(|names| format!("the policy shuts out {names}"));
    Outcome::of(findings, judged).lacking(shut_out).independent()
}

fn no_spoke(evidence: &Evidence) -> Outcome {
    let sites = evidence.reports().map(|report| &report.core);
    let sites: Vec<_> = sites.filter(|core| evidence.is_spoke(&core.region)).collect();
    if sites.is_empty() {
        return Outcome::inapplicable("no site has answered").independent();
    }
    let findings = sites.iter().filter(|core| !core.spokes.contains(&core.region)).map(|core| {
        Finding::warning(format!("{} matches [spokes], but does not act as a site", core.gateway))
    });
    Outcome::of(findings, human::count(sites.len() as u64, "gateway"))
}

fn same_view(evidence: &Evidence) -> Outcome {
    if evidence.asked.len() < 2 {
        return Outcome::inapplicable("a single gateway was asked");
    }
    let members = evidence.members().into_values().filter(|member| accepts_frames(member));
    let mut of_spokes: BTreeMap<&RegionId, Vec<&GatewayId>> = BTreeMap::new();
    let (mut all, mut of_hubs) = (Vec::new(), Vec::new());
    for member in members {
        all.push(&member.gateway);
        if evidence.is_spoke(&member.region) {
            of_spokes.entry(&member.region).or_default().push(&member.gateway);
        } else {
            of_hubs.push(&member.gateway);
        }
    }
    let findings = evidence.reports().filter_map(|report| {
        let known: BTreeSet<&GatewayId> =
            report.core.gateways.iter().map(|member| &member.gateway).collect();
        let region = &report.core.region;
        let (common, siblings) = if evidence.is_spoke(region) {
            (&of_hubs, of_spokes.get(region))
        } else {
            (&all, None)
        };
        let expected = common.iter().chain(siblings.into_iter().flatten()).copied();
        let missing: Vec<_> = expected.filter(|name| !known.contains(name)).collect();
        (!missing.is_empty()).then(|| {
            let missing = human::list(missing);
            Finding::warning(format!(
                "{} does not know {missing}, but other gateways do",
                report.core.gateway
            ))
        })
    });
    Outcome::of(findings, format!("{} agree", evidence.gateways_asked()))
}

fn stale_adverts(evidence: &Evidence) -> Outcome {
    if evidence.asked.len() < 2 {
        return Outcome::inapplicable("a single gateway was asked");
    }
    // A report may have been taken before the advert in another one was made.
    let slowest = evidence.asked.iter().filter_map(|asked| asked.took).max().unwrap_or_default();
    let spread = ADVERT_TRAVEL + slowest;
    let own = evidence.by_gateway().into_iter().filter_map(|(gateway, report)| {
        let member = report.core.gateways.iter().find(|member| member.gateway == *gateway)?;
        let has_spread = report.core.advert_age.is_none_or(|age| age >= spread);
        Some((gateway, (member.advert?, has_spread)))
    });
    let own = &own.collect::<BTreeMap<_, _>>();
    let findings = evidence.reports().flat_map(|report| {
        report.core.gateways.iter().filter_map(move |member| {
            let (held, (newest, has_spread)) = (member.advert?, own.get(&member.gateway)?);
            let old_life = held.incarnation < newest.incarnation;
            let behind = *has_spread
                && held.incarnation == newest.incarnation
                && newest.version.saturating_sub(held.version) > VERSIONS_BEHIND_MAX;
            let what =
                if old_life { "from before its restart" } else { "that is many versions old" };
            (old_life || behind).then(|| {
                let (holder, of) = (&report.core.gateway, &member.gateway);
                Finding::warning(format!(
                    "{holder} computes its routes from an advert of {of} {what}"
                ))
            })
        })
    });
    Outcome::of(findings, format!("at {}", evidence.gateways_asked()))
}

fn silent(evidence: &Evidence) -> Outcome {
    if !evidence.whole {
        return Outcome::inapplicable("a single gateway was asked");
    }
    let members = evidence.members();
    let excused = members.values().filter(|member| {
        member.state == Some(GatewayState::Left) || evidence.shuts_out(member.region.as_str())
    });
    let excused: BTreeSet<&str> = excused.map(|member| member.gateway.as_str()).collect();
    let findings =
        evidence.silent.iter().filter(|(gateway, _)| !excused.contains(gateway.as_str())).map(
            |(gateway, reason)| {
                Finding::warning(format!("{gateway} did not answer this command: {reason}"))
            },
        );
    let outcome = Outcome::of(findings, evidence.gateways_asked());
    if outcome.findings.is_empty() { outcome } else { outcome.independent() }
}
