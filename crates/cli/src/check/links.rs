//! Checks of the links between gateways.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::{Fault, LineFault, Report};
use antiphon_core::{Alarm, GatewayId, LinkStatus, LinkView, MemberView, RegionId};

use super::{
    Advice, Check, Evidence, Finding, Outcome, Test, coverage, dial_advice,
    evidence::{accepts_frames, percent},
};
use crate::output::human;

/// Longest time for opening a link without a warning: adverts are exchanged within a round trip or
/// two.
const OPENING_MAX: Duration = Duration::from_secs(10);
/// Penalty that one loss of a link adds in the gateway's damping of flapping links.
const PENALTY_OF_A_LOSS: u32 = 1000;
/// Most queued control messages without a warning: a link carries only a handful per second.
const CONTROL_QUEUED_MAX: u64 = 100;
/// Share of a limit above which a warning is given, in per cent.
const SHARE_WARNING: u64 = 50;

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "LINK-001",
        title: "Every link is up",
        meaning: "A link is down or unresponsive, and the other gateway did not announce a \
                  shutdown. Messages take another route if there is one.",
        next: Advice::run_and("antiphon links", " ", "shows the reason in NOTES"),
        test: Test::Running(down),
    },
    Check {
        code: "LINK-002",
        title: "Links open promptly",
        meaning: "A link is connected, but cannot carry messages until its two gateways finish \
                  exchanging adverts.",
        next: Advice::run_and("antiphon links", "; ", "the logs of both gateways have the reason"),
        test: Test::Running(opening),
    },
    Check {
        code: "LINK-003",
        title: "Both gateways of every link advertise it",
        meaning: "Only one of a link's two gateways advertises it, so it is not used. The \
                  connection may be broken in one direction.",
        next: Advice::hint("run antiphon links on both gateways"),
        test: Test::Running(one_sided),
    },
    Check {
        code: "LINK-004",
        title: "No link flaps",
        meaning: "A link went down or became unresponsive several times within a minute, and \
                  routes changed each time. They avoid this link until it has been stable for a \
                  while.",
        next: Advice::run_and(
            "antiphon links",
            " ",
            "shows the reason; look for load balancers and firewalls that cut idle connections",
        ),
        test: Test::Running(flapping),
    },
    Check {
        code: "LINK-005",
        title: "Gateways follow the link protocol",
        meaning: "A gateway received data that violates the link protocol. Its peer runs an \
                  incompatible release, or has a bug.",
        next: Advice::run_and(
            "antiphon gateways -o wide",
            " ",
            "shows the releases; report a bug if they are compatible",
        ),
        test: Test::Running(misbehaving),
    },
    Check {
        code: "LINK-006",
        title: "Gateways are reachable at their advertised addresses",
        meaning: "A gateway cannot connect to another one at its advertised address. If the port \
                  is closed in only one direction, the other gateway can still open the link. \
                  While that link is up, a sibling or an unresolvable name is reported only after \
                  40 s, because DNS takes time to learn of new pods.",
        next: Advice::hint(
            "open the port, correct [link] advertise of that gateway, or set [link] dial here; if \
             the port is closed on purpose, set [link] reach = \"siblings\" there",
        ),
        test: Test::Running(unreachable),
    },
    Check {
        code: "LINK-007",
        title: "Each connection reaches the right gateway",
        meaning: "A gateway tried to connect to another, but reached a different gateway or \
                  fabric, or one side rejected the other's certificate.",
        next: Advice::hint(
            "compare the lists of regions of both gateways; without a list, [link] tls and [identity] names",
        ),
        test: Test::Running(refused),
    },
    Check {
        code: "LINK-008",
        title: "Every known gateway has a link",
        meaning: "Two gateways know each other, and [link] peers allows a link on at least one \
                  side, but they have never been linked.",
        next: Advice::hint(
            "run antiphon links on both; check [link] peers, and the port between them",
        ),
        test: Test::Running(missing),
    },
    Check {
        code: "LINK-009",
        title: "Gateways keep up with incoming messages",
        meaning: "Messages are queued for a gateway that cannot accept more, because it or its \
                  broker is too slow.",
        next: Advice::hint("run antiphon status on that gateway to see its broker and its backlog"),
        test: Test::Running(no_credit),
    },
    Check {
        code: "LINK-010",
        title: "Gateways acknowledge what they receive",
        meaning: "A gateway has not acknowledged much of what was sent to it. If the link now \
                  stays down until its session expires, those messages may be lost (they are in \
                  doubt).",
        next: Advice::run_and(
            "antiphon links",
            " ",
            "shows UNACKED and RTT; look at the network and at the other gateway",
        ),
        test: Test::Running(unacknowledged),
    },
    Check {
        code: "LINK-011",
        title: "Control messages are sent promptly",
        meaning: "Pings, acknowledgements and adverts are queued on a link. If they wait longer \
                  than the link's timeout, it becomes suspect, and routes avoid it.",
        next: Advice::hint("look for packet loss or a saturated WAN link between the two gateways"),
        test: Test::Running(control_waits),
    },
    Check {
        code: "LINK-012",
        title: "The network does not lose packets",
        meaning: "TCP retransmitted at least 2% of the packets to a gateway in the last 30 s, \
                  which delays messages. Routes avoid the link if there is a better one.",
        next: Advice::hint("run mtr between the two hosts to find where packets are lost"),
        test: Test::Running(|evidence| {
            bad_lines(evidence, |fault| matches!(fault, LineFault::Lossy { .. })).lacking(
                unmeasured(
                    evidence,
                    |link| link.line.loss_permille.is_none(),
                    "packet loss is not measured yet on a new link; check again in a minute",
                ),
            )
        }),
    },
    Check {
        code: "LINK-013",
        title: "The network is not congested",
        meaning: "Every recent ping took at least half a second longer than the fastest in the \
                  last half hour. Usually, other traffic is saturating the WAN link. The network \
                  path may also have become longer.",
        next: Advice::hint(
            "look for large transfers on that WAN link; use fair queueing (fq_codel) on its \
             router, or prioritise the link port",
        ),
        test: Test::Running(|evidence| {
            bad_lines(evidence, |fault| matches!(fault, LineFault::FullQueue { .. })).lacking(
                unmeasured(
                    evidence,
                    |link| link.line.rtt_floor.is_none(),
                    "the shortest round trip of a link has not been measured",
                ),
            )
        }),
    },
    Check {
        code: "LINK-014",
        title: "Large packets get through",
        meaning: "The network silently drops large packets (an MTU black hole), as some VPNs do. \
                  The link works with small packets, but each new link may take 10 s longer to \
                  open.",
        next: Advice::hint(
            "let ICMP \"fragmentation needed\" pass, clamp the MSS on the VPN, or lower the MTU of \
             both hosts",
        ),
        test: Test::Running(|evidence| {
            bad_lines(evidence, |fault| matches!(fault, LineFault::DropsLargePackets { .. }))
        }),
    },
];

fn down(evidence: &Evidence) -> Outcome {
    let (members, reachable) = (evidence.members(), evidence.reachable_gateways());
    let down =
        evidence.links().filter(|(_, link)| link.state == LinkStatus::Down && !link.draining);
    let down = down.filter(|(report, link)| {
        let expected = members.get(&link.gateway).is_some_and(|member| accepts_frames(member))
            && reachable.contains(&link.gateway);
        let up_again = evidence.report_of(&link.gateway).is_some_and(|other| {
            let back = |link: &&LinkView| link.gateway == report.core.gateway;
            other.core.links.iter().find(back).is_some_and(|link| link.state.is_up())
        });
        expected && !up_again
    });
    let findings = down.map(|(report, link)| {
        let (from, to) = (&report.core.gateway, &link.gateway);
        let since = human::span(link.since);
        if link.suspect {
            let why = human::reason(&link.reason);
            let text = format!("the link from {from} to {to} has been silent for {since}: {why}");
            return Finding::problem(text)
                .next("check the network between the two gateways, and that both are running");
        }
        // The latest attempt to restore the link shows the cause better than how it was lost.
        let mut dials = report.daemon.troubles.dials.iter();
        let dial = dials.find(|dial| dial.gateway.as_ref() == Some(to));
        let why = human::reason(dial.map_or(&link.reason, |dial| &dial.reason));
        let why = if why.is_empty() { "no dial has failed so far" } else { &why };
        // A link that has never been up has no age.
        let text = if link.since < Duration::from_secs(1) {
            format!("{from} has no link with {to}: {why}")
        } else {
            format!("the link from {from} to {to} has been down for {since}: {why}")
        };
        Finding::problem(text)
            .next_if_known(dial.and_then(|dial| dial_advice::of_dial(report, dial)))
    });
    Outcome::of(findings, human::count(evidence.links().count() as u64, "link end"))
}

fn opening(evidence: &Evidence) -> Outcome {
    let slow = evidence
        .links()
        .filter(|(_, link)| link.state == LinkStatus::Opening && link.since > OPENING_MAX);
    let findings = slow.map(|(report, link)| {
        let (from, to, since) = (&report.core.gateway, &link.gateway, human::span(link.since));
        Finding::warning(format!(
            "the link from {from} to {to} has been connected for {since}, but is not in use yet"
        ))
    });
    Outcome::of(findings, "none is opening")
}

fn one_sided(evidence: &Evidence) -> Outcome {
    let (members, reachable) = (evidence.members(), evidence.reachable_gateways());
    let pairs = members.values().filter(|member| accepts_frames(member)).flat_map(|member| {
        let others = member.adjacencies.keys().filter_map(|name| members.get(name));
        others.map(move |other| (*member, *other))
    });
    let one_sided = pairs.filter(|(member, other)| {
        accepts_frames(other)
            && !other.adjacencies.contains_key(&member.gateway)
            && [member, other].iter().all(|end| reachable.contains(&end.gateway))
    });
    let findings = one_sided.map(|(member, other)| {
        let text = format!(
            "only {} advertises its link with {}, so the link is not used",
            member.gateway, other.gateway
        );
        Finding::warning(text)
    });
    let links = human::count(evidence.adjacencies().len() as u64, "link");
    Outcome::of(findings, format!("{links}, from both sides"))
}

fn flapping(evidence: &Evidence) -> Outcome {
    let findings = evidence.links().filter_map(|(report, link)| {
        let (from, to) = (&report.core.gateway, &link.gateway);
        match (link.suppressed, link.penalty) {
            (true, _) => Some(Finding::problem(format!(
                "the link from {from} to {to} keeps failing, so it is used only as a last resort"
            ))),
            (false, penalty) if penalty > PENALTY_OF_A_LOSS => Some(Finding::warning(format!(
                "the link from {from} to {to} has just failed several times"
            ))),
            (false, _) => None,
        }
    });
    let silent = bad_lines(evidence, |fault| matches!(fault, LineFault::FallsSilent { .. }));
    let next = "if a NAT or a firewall forgets idle connections, shorten [link] ping; otherwise run \
                mtr between the two hosts";
    let silent = silent.findings.into_iter().map(|finding| finding.next(Advice::hint(next)));
    Outcome::of(findings.chain(silent), "none")
}

fn bad_lines(evidence: &Evidence, select: fn(LineFault) -> bool) -> Outcome {
    let selected =
        |fault: &Fault<'_>| matches!(fault, Fault::BadLine { fault, .. } if select(*fault));
    Outcome::of(evidence.findings(selected), "none")
}

/// Describes the gateways that have no measurement for a link that is up.
fn unmeasured(evidence: &Evidence, lacks: fn(&LinkView) -> bool, why: &str) -> Option<String> {
    let is_unmeasured = |link: &LinkView| link.state.is_up() && lacks(link);
    coverage::gateways(evidence, |report| report.core.links.iter().any(is_unmeasured), why)
}

fn misbehaving(evidence: &Evidence) -> Outcome {
    let findings = evidence.alarms().filter_map(|(report, alarm)| {
        let Alarm::PeerMisbehaves { gateway, what } = alarm else { return None };
        let us = &report.core.gateway;
        Some(Finding::problem(format!(
            "{gateway} violated the protocol on its link with {us}: {what}"
        )))
    });
    Outcome::of(findings, "all do")
}

fn unreachable(evidence: &Evidence) -> Outcome {
    let outcome = dials(evidence, false);
    let one_way = evidence.reports().flat_map(|report| {
        let peers = report.daemon.troubles.one_way.iter();
        peers.filter_map(move |dial| Some((report, dial.gateway.as_ref()?, dial)))
    });
    let one_way = one_way.map(|(report, gateway, dial)| {
        let from = &report.core.gateway;
        let (at, why) = (&dial.endpoint, human::reason(&dial.reason));
        let text = format!("{gateway} cannot be reached at {at} by {from}: {why}");
        Finding::warning(format!("{text}; their link is up only because {gateway} dialled"))
            .next_if_known(dial_advice::of_override(report, dial))
    });
    Outcome::of(outcome.findings.into_iter().chain(one_way), outcome.good)
}

fn refused(evidence: &Evidence) -> Outcome {
    dials(evidence, true)
}

/// Reports failed dials of known gateways, unless the dialling gateway has a link to them. Gateways
/// that drain are left out, because they refuse new links on purpose.
fn dials(evidence: &Evidence, refused: bool) -> Outcome {
    let failed = evidence.reports().flat_map(|report| {
        let dials = report.daemon.troubles.dials.iter().filter(move |dial| dial.refused == refused);
        dials.filter_map(move |dial| Some((report, dial.gateway.as_ref()?, dial)))
    });
    let members = evidence.members();
    let failed = failed
        .filter(|(_, gateway, _)| members.get(gateway).is_some_and(|member| is_expected(member)));
    let failed = failed.filter(|(report, gateway, _)| !was_linked(report, gateway));
    let findings = failed.map(|(report, gateway, dial)| {
        let (from, at, why) = (&report.core.gateway, &dial.endpoint, human::reason(&dial.reason));
        let finding = if refused {
            Finding::problem(format!("{from} cannot link with {gateway} at {at}: {why}"))
        } else {
            Finding::warning(format!("{gateway} cannot be reached at {at} by {from}: {why}"))
        };
        let advice = dial_advice::of_dial(report, dial);
        finding.next_if_known(advice.or_else(|| dial_advice::of_override(report, dial)))
    });
    Outcome::of(findings, "every one")
}

/// Returns true if other gateways should be able to link with this one: not if it has left, or died
/// so long ago that its adverts have expired.
fn is_expected(member: &MemberView) -> bool {
    accepts_frames(member) || member.state.is_none()
}

/// Returns true if the report lists a link with this gateway that is up or was recently. LINK-001
/// reports such links.
fn was_linked(report: &Report, gateway: &GatewayId) -> bool {
    report.core.links.iter().any(|link| link.gateway == *gateway)
}

fn missing(evidence: &Evidence) -> Outcome {
    let (closed, reports) = (evidence.closed_gateways(), evidence.by_gateway());
    let mut findings = Vec::new();
    for report in evidence.reports() {
        let core = &report.core;
        let others = core.gateways.iter().filter(|member| member.gateway != core.gateway);
        for member in others.filter(|member| accepts_frames(member) && member.route.is_some()) {
            let dialled = report.daemon.troubles.dials.iter();
            let tried = dialled.clone().any(|dial| dial.gateway.as_ref() == Some(&member.gateway));
            if !was_linked(report, &member.gateway)
                && !tried
                && wants(&reports, &closed, report, member)
            {
                let (gateway, other) = order(&core.gateway, &member.gateway);
                findings.push(Finding::warning(format!(
                    "{gateway} and {other} should be linked, but are not"
                )));
            }
        }
    }
    Outcome::of(findings, "every one")
}

fn order<'a>(gateway: &'a GatewayId, other: &'a GatewayId) -> (&'a GatewayId, &'a GatewayId) {
    if gateway < other { (gateway, other) } else { (other, gateway) }
}

/// Returns true if one of the two gateways dials the other. Gateways of other regions do not dial
/// those in `closed`.
fn wants(
    reports: &BTreeMap<&GatewayId, &Report>,
    closed: &BTreeSet<&GatewayId>,
    report: &Report,
    member: &MemberView,
) -> bool {
    let dials = |report: &Report, other: &GatewayId, region: &RegionId| {
        let peers = report.daemon.settings.peers.as_ref();
        let listed = peers.is_none_or(|peers| peers.contains(region));
        report.core.region == *region || (listed && !closed.contains(other))
    };
    let (us, theirs) = (&report.core, reports.get(&member.gateway));
    dials(report, &member.gateway, &member.region)
        || theirs.is_some_and(|other| dials(other, &us.gateway, &us.region))
}

fn no_credit(evidence: &Evidence) -> Outcome {
    let stuck = evidence
        .links()
        .filter(|(_, link)| link.state.is_up() && link.credit == 0 && link.queued > 0);
    let findings = stuck.map(|(report, link)| {
        let (from, to, waits) = (&report.core.gateway, &link.gateway, human::bytes(link.queued));
        Finding::warning(format!(
            "{to} takes no more messages from {from} at the moment, and {waits} wait for it"
        ))
    });
    Outcome::of(findings, "all do")
}

fn unacknowledged(evidence: &Evidence) -> Outcome {
    let findings = evidence.links().filter_map(|(report, link)| {
        let bound = report.daemon.settings.retention_bytes_max;
        let share = percent(link.unacknowledged, bound).filter(|share| *share > SHARE_WARNING)?;
        let (from, to) = (&report.core.gateway, &link.gateway);
        Some(Finding::warning(format!(
            "{to} has not acknowledged {} from {from}, {share}% of the limit",
            human::bytes(link.unacknowledged)
        )))
    });
    Outcome::of(findings, "all do")
}

fn control_waits(evidence: &Evidence) -> Outcome {
    let links = evidence
        .reports()
        .flat_map(|report| report.daemon.links.iter().map(move |link| (&report.core, link)));
    let waiting = links.filter(|(_, link)| link.control.queued > CONTROL_QUEUED_MAX);
    let findings = waiting.map(|(core, link)| {
        let count = human::count(link.control.queued, "control message");
        Finding::warning(format!("{count} of {} wait to be sent to {}", core.gateway, link.gateway))
    });
    Outcome::of(findings, "none")
}
