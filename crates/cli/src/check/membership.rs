//! Checks of the fabric's members and their states.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{DialFacts, Fault, Report, Setup};
use antiphon_core::{AddressSource, GatewayId, GatewayState, MemberView, RegionId};
use antiphon_identity::IdentityError;

use super::{
    Advice, Check, Cure, Evidence, Finding, Outcome, Test, coverage, dial_advice,
    evidence::accepts_frames, never_linked::NeverLinked,
};
use crate::{output::human, resource::regions};

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "MEMB-001",
        title: "Every gateway is active",
        meaning: "A gateway is starting or draining. Starting takes at most ten seconds, and a \
                  draining gateway stops by itself.",
        next: Advice::run("antiphon gateways"),
        test: Test::Running(states),
    },
    Check {
        code: "MEMB-002",
        title: "Active gateways take messages from their broker",
        meaning: "A gateway is active and connected to its broker, but is not taking messages from \
                  it, as /readyz also shows. Either it has not exchanged adverts with another \
                  gateway yet, or only its sibling has a route to other regions.",
        next: Advice::hint("run antiphon links on that gateway: it needs a link that is up"),
        test: Test::Running(joined),
    },
    Check {
        code: "MEMB-003",
        title: "Every gateway in gossip has sent an advert",
        meaning: "Gossip lists a gateway, or did until it vanished without draining, but its \
                  advert has never arrived. Either it has no links, or its adverts are rejected.",
        next: Advice::run_and(
            "antiphon links",
            " ",
            "shows why it has no link. If it has one, antiphon drops shows why its adverts are \
             refused, such as a wrong clock",
        ),
        test: Test::Running(unheard),
    },
    Check {
        code: "MEMB-004",
        title: "Gossip has every gateway's address",
        meaning: "A gateway's current address has been missing from gossip for a minute, although \
                  links that carry gossip lead to it. The address in its advert is used instead, \
                  so new gateways find it a minute late.",
        next: Advice::hint(
            "look for \"record\" and \"gossip\" in the logs of both gateways; restart the missing \
             one if this lasts",
        ),
        test: Test::Running(unknown_to_gossip),
    },
    Check {
        code: "MEMB-005",
        title: "Every known gateway can be reached",
        meaning: "A gateway is unreachable, although its region is reachable and its advert is \
                  still valid. It has stopped, hangs, is being rejected, or has lost all its \
                  links. It stays listed for three days, or until you run antiphon gateway forget.",
        next: Advice::hint("check the network connection to the gateway, and that it is running"),
        test: Test::Running(out_of_reach),
    },
    Check {
        code: "MEMB-006",
        title: "Another region is known",
        meaning: "The gateway knows only its own region, because no seed responds and no other \
                  gateway has connected to it.",
        next: Advice::run_and(
            "antiphon links",
            " ",
            "shows failed attempts; correct [link] seeds, or start a gateway that they name",
        ),
        test: Test::Running(alone),
    },
    Check {
        code: "MEMB-007",
        title: "Seeds respond",
        meaning: "An address in [link] seeds does not respond, or is not a gateway of this fabric. \
                  A gateway needs one working seed when it starts. This becomes a problem if it \
                  has not found any other region.",
        next: Advice::hint(
            "check the network connection to that address, and that its gateway is running; or correct [link] seeds",
        ),
        test: Test::Running(seeds),
    },
    Check {
        code: "MEMB-008",
        title: "Every region has seeds",
        meaning: "None of a region's responding gateways has a seed. If they all restart together, \
                  the region is cut off until another region connects to it.",
        next: Advice::hint("add a gateway of another region: [link] seeds = [\"host:port\"]"),
        test: Test::Running(no_seeds),
    },
    Check {
        code: "MEMB-009",
        title: "Gossip has run without a restart",
        meaning: "The gateway had to restart gossip, because it crashed or a peer sent invalid \
                  data. Links and routes were not affected, but new gateways may have been noticed \
                  late.",
        next: Advice::hint(
            "look for \"gossip was restarted\" in the gateway's log, and report it; restarting the \
             gateway clears this finding",
        ),
        test: Test::Running(gossip_restarts),
    },
];

fn states(evidence: &Evidence) -> Outcome {
    let members = evidence.members();
    let all = members.values().filter_map(|member| Some((&member.gateway, member.state?)));
    let findings = all.filter_map(|(name, state)| {
        let finding = Finding::warning(format!("{name} is {}", state.label()));
        match state {
            GatewayState::Draining => Some(finding.next("wait for its end, then start it again")),
            GatewayState::Starting => Some(finding),
            GatewayState::Active | GatewayState::Left => None,
        }
    });
    let in_state = |state| members.values().filter(move |member| member.state == Some(state));
    let active = human::count(in_state(GatewayState::Active).count() as u64, "gateway");
    let left = coverage::names(in_state(GatewayState::Left).map(|member| &member.gateway));
    let left = left.map(|names| format!("; shut down cleanly: {names}")).unwrap_or_default();
    Outcome::of(findings, active + &left)
}

fn joined(evidence: &Evidence) -> Outcome {
    let idle = evidence.faults().filter(|(_, fault)| *fault == Fault::NotJoined);
    let findings = idle.map(|(report, _)| {
        Finding::problem(format!("{} takes no messages from its broker", report.core.gateway))
    });
    let findings = findings.chain(evidence.findings(|fault| matches!(fault, Fault::Standby(_))));
    Outcome::of(findings, evidence.gateways_asked())
}

fn unheard(evidence: &Evidence) -> Outcome {
    let members = evidence.members();
    let silent = members.values().filter(|member| member.state.is_none());
    let findings = silent.map(|member| {
        let MemberView { gateway, region, endpoint, .. } = member;
        let failed = failed_dial(evidence, gateway);
        let place = if endpoint.is_empty() { String::new() } else { format!(", at {endpoint}") };
        let text = format!("nothing is heard from {gateway} of region {region}{place}");
        let general =
            evidence.reports().next().and_then(|own| Cure::Remove("HOST").at(&own.daemon.settings));
        let general = general.map(|removal| {
            Advice::hint("check the network, and that it is running; ").then(&removal)
        });
        Finding::warning(text + &because(failed))
            .next_if_known(general)
            .next_if_known(failed.and_then(|(report, dial)| advice_for_dial(report, dial)))
    });
    Outcome::of(findings, "all have")
}

fn unknown_to_gossip(evidence: &Evidence) -> Outcome {
    let members = evidence
        .reports()
        .flat_map(|report| report.core.gateways.iter().map(move |member| (report, member)));
    let missed = members.filter(|(_, it)| it.address_source == Some(AddressSource::Fallback));
    let findings = missed.map(|(report, member)| {
        let (gateway, missing) = (&report.core.gateway, &member.gateway);
        Finding::warning(format!("gossip has not supplied the address of {missing} to {gateway}"))
    });
    of_gossip(evidence, Outcome::of(findings, "every one"))
}

/// Returns the outcome of a check of gossip, unless there is neither gossip nor a finding.
fn of_gossip(evidence: &Evidence, outcome: Outcome) -> Outcome {
    let runs = evidence.reports().any(|report| report.daemon.gossip.sent > 0);
    if !runs && outcome.findings.is_empty() {
        return Outcome::inapplicable("no link carries gossip");
    }
    outcome
}

fn out_of_reach(evidence: &Evidence) -> Outcome {
    let lost = evidence.reports().flat_map(|report| {
        let core = &report.core;
        let reached = core.regions.iter().filter(|view| view.ours || view.route.is_some());
        let reached: BTreeSet<&RegionId> = reached.map(|view| &view.region).collect();
        let others = core.gateways.iter().filter(|member| member.gateway != core.gateway);
        let lost = others.filter(|member| accepts_frames(member) && member.route.is_none());
        lost.filter(move |member| reached.contains(&member.region))
            .map(move |member| (core, member))
    });
    let mut missing: BTreeMap<&GatewayId, Vec<&GatewayId>> = BTreeMap::new();
    for (core, member) in lost {
        missing.entry(&member.gateway).or_default().push(&core.gateway);
    }
    let reachable = evidence.reachable_gateways();
    let findings = missing.into_iter().map(|(gateway, without)| {
        let failed = failed_dial(evidence, gateway);
        let why = because(failed);
        let finding = if reachable.contains(gateway) {
            Finding::warning(format!("{} cannot reach {gateway}{why}", human::list(without)))
        } else {
            Finding::problem(format!("no gateway can reach {gateway}{why}"))
        };
        finding.next(advice_for_lost(evidence, gateway))
    });
    Outcome::of(findings, "every one")
}

/// Returns the advice for a gateway that cannot be reached. One that is refused, or that answers
/// this command, is running.
fn advice_for_lost(evidence: &Evidence, gateway: &GatewayId) -> Advice {
    let failed = failed_dial(evidence, gateway);
    let of_dial = failed.and_then(|(report, dial)| dial_advice::of_dial(report, dial));
    // A gateway that others do not dial leaves only the reason why its link was closed.
    let revoked = IdentityError::Revoked;
    let is_revoked = evidence
        .links()
        .any(|(_, link)| link.gateway == *gateway && link.reason.ends_with(&revoked.to_string()));
    let of_link = || {
        dial_advice::of_kind(revoked.kind(), "", dial_advice::Trust::Configured)
            .filter(|_| is_revoked)
    };
    of_dial.or_else(of_link).unwrap_or_else(|| {
        let look = Advice::hint("check the network connection to ")
            .value(gateway)
            .words(", and that it is running");
        if evidence.report_of(gateway).is_some() || failed.is_some_and(|(_, dial)| dial.refused) {
            Advice::hint("run antiphon links on ").value(gateway).words(", which is running")
        } else if let Some((report, dial)) = failed.filter(|(report, _)| has_peers(report)) {
            dial_advice::of_silence(report, dial)
        } else if evidence.reports().all(|report| report.daemon.regions.is_none()) {
            let advice = look.words("; if it is gone for good, run antiphon gateway forget ");
            advice.value(gateway)
        } else {
            look
        }
    })
}

/// Returns true if the gateway's operator has named peers, from which a tool has made its seeds.
pub(super) fn has_peers(report: &Report) -> bool {
    let settings = &report.daemon.settings;
    settings.setup() != Setup::Manual && !settings.named_hosts.is_empty()
}

fn advice_for_dial(report: &Report, dial: &DialFacts) -> Option<Advice> {
    dial_advice::of_dial(report, dial)
        .or_else(|| (!dial.refused).then(|| dial_advice::of_silence(report, dial)))
}

/// Returns a failed dial of a gateway, with the report that lists it. A refusal is preferred,
/// because it shows more than a dial without an answer.
fn failed_dial<'a>(
    evidence: &'a Evidence,
    gateway: &GatewayId,
) -> Option<(&'a Report, &'a DialFacts)> {
    let dials = evidence
        .reports()
        .flat_map(|report| report.daemon.troubles.dials.iter().map(move |dial| (report, dial)));
    let dials = dials.filter(|(_, dial)| dial.gateway.as_ref() == Some(gateway));
    dials.min_by_key(|(_, dial)| !dial.refused)
}

/// Returns the reason of a failed dial, to be appended to a text.
fn because(failed: Option<(&Report, &DialFacts)>) -> String {
    let Some((report, dial)) = failed else { return String::new() };
    format!("; {} reports: {}", report.core.gateway, human::reason(&dial.reason))
}

fn alone(evidence: &Evidence) -> Outcome {
    if evidence.is_one_region() {
        return Outcome::inapplicable("no other region is joined");
    }
    let away = evidence.away().count();
    let others = |report: &Report| away + report.core.regions.iter().filter(|it| !it.ours).count();
    // MEMB-007 reports gateways whose seeds fail.
    let alone = evidence.faults().filter(|(_, fault)| away == 0 && *fault == Fault::NoOtherRegion);
    let findings = alone.filter(|(report, _)| !has_failed_seeds(report)).map(|(report, _)| {
        let finding = Finding::problem(format!("{} does not know any other region", report.core.gateway));
        if report.daemon.regions.is_none() {
            return finding;
        }
        finding.next(Advice::hint("compare antiphon region list here and at another gateway; if this one lacks regions, run antiphon region export there, and antiphon region apply here"))
    });
    let findings: Vec<_> = findings.collect();
    let most = evidence.reports().map(others).max().unwrap_or_default();
    if most == 0 && findings.is_empty() {
        return Outcome::unknown("no other region is known: see MEMB-007");
    }
    Outcome::of(findings, human::count(most as u64, "other region")).independent()
}

pub(super) fn failed_seeds(report: &Report) -> impl Iterator<Item = &DialFacts> {
    report.daemon.troubles.dials.iter().filter(|dial| dial.gateway.is_none())
}

fn has_failed_seeds(report: &Report) -> bool {
    failed_seeds(report).next().is_some()
}

/// Reports seeds that do not answer. This is a problem for a gateway that knows no other region.
fn seeds(evidence: &Evidence) -> Outcome {
    let failed =
        evidence.reports().flat_map(|report| failed_seeds(report).map(move |dial| (report, dial)));
    let never_linked = NeverLinked::of(evidence);
    let (explained, failed): (Vec<_>, Vec<_>) =
        failed.partition(|(report, dial)| never_linked.explains(report, dial));
    let findings = failed.into_iter().map(|(report, dial)| {
        let (gateway, regions) = (&report.core.gateway, &report.core.regions);
        let (seed, why) = (&dial.endpoint, human::reason(&dial.reason));
        let is_only_region = report.daemon.settings.is_only_region;
        let kind = if is_only_region {
            "sibling"
        } else if has_peers(report) {
            "peer"
        } else {
            "seed"
        };
        let text = if dial.refused {
            format!("{gateway} cannot link with its {kind} {seed}: {why}")
        } else {
            format!("the {kind} {seed} of {gateway} does not answer: {why}")
        };
        let alone = regions.iter().all(|it| it.ours || is_only_remembered(report, &it.region));
        let finding =
            if alone && !is_only_region { Finding::problem(text) } else { Finding::warning(text) };
        finding.next_if_known(advice_for_dial(report, dial))
    });
    let all: usize = evidence.reports().map(|report| report.daemon.settings.seeds.len()).sum();
    Outcome::of(findings, human::count(all as u64, "seed"))
        .lacking(never_linked.gap(!explained.is_empty()))
}

/// Returns true if a gateway knows a region only from before its start, and so has no address there.
fn is_only_remembered(report: &Report, region: &RegionId) -> bool {
    let mut members = report.core.gateways.iter().filter(|member| member.region == *region);
    members.all(|member| member.state.is_none() && member.endpoint.is_empty())
}

fn no_seeds(evidence: &Evidence) -> Outcome {
    let has_settings = |report: &&Report| !report.daemon.settings.servers.is_empty();
    if evidence.reports().filter(has_settings).count() == 0 {
        return Outcome::unknown("no gateway reports its configuration");
    }
    if evidence.is_one_region() {
        return Outcome::inapplicable("no other region is joined");
    }
    let regions = evidence.by_region();
    let without = regions.iter().filter(|(_, reports)| {
        let reports = reports.iter().filter(|report| has_settings(report));
        reports.clone().count() > 0
            && reports.clone().all(|report| report.daemon.settings.seeds.is_empty())
            // A list of regions has the addresses of the other gateways.
            && reports.clone().all(|report| report.daemon.regions.is_none())
    });
    let closed = evidence.closed_regions();
    let names = evidence.region_names();
    // A region needs no seeds if it can dial none of the others. Spokes dial their hubs.
    let is_alone = names.len() == 1 && evidence.away().next().is_none();
    let needs_seeds = |region: &RegionId| {
        let is_dialled = |other: &RegionId| !closed.contains(other) && !evidence.is_spoke(other);
        is_alone || names.iter().any(|other| *other != region && is_dialled(other))
    };
    let findings = without
        .filter(|(region, _)| needs_seeds(region))
        .filter(|(_, reports)| reports.iter().all(|report| is_only(report, reports.len())))
        .map(|(region, _)| Finding::warning(format!("no gateway of region {region} has a seed")));
    Outcome::of(findings, human::count(regions.len() as u64, "region"))
}

/// Returns true if all usable gateways of the report's region answered.
fn is_only(report: &Report, answered: usize) -> bool {
    regions::usable(&report.core, &report.core.region) <= answered as u64
}

fn gossip_restarts(evidence: &Evidence) -> Outcome {
    let restarted = evidence.reports().filter(|report| report.daemon.gossip.restarts > 0);
    let findings = restarted.map(|report| {
        let count = human::count(report.daemon.gossip.restarts, "time");
        Finding::warning(format!("gossip at {} was restarted {count}", report.core.gateway))
    });
    of_gossip(evidence, Outcome::of(findings, "none"))
}
