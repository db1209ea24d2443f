//! Checks of the connections between gateways and their region's broker.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::{Fault, Report};
use antiphon_core::{Alarm, DropReason};
use antiphon_wire::reach;

use super::{
    Advice, Check, Cure, Evidence, Finding, Outcome, Test, coverage,
    evidence::{LAST_HOUR, RECENT, accepts_frames, is_recent, percent},
    joined, losses,
};
use crate::output::human;

/// Age up to which a connection that replaced a lost one is reported.
const STEADY: Duration = Duration::from_secs(600);
/// Share of a limit above which a warning is given, in per cent.
const SHARE_WARNING: u64 = 50;
/// Time after connecting within which a gateway has heard the beacons of all siblings. Beacons are
/// sent every few seconds.
const BEACONS_HEARD: Duration = Duration::from_secs(30);

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "BROK-001",
        title: "Every gateway is connected to its broker",
        meaning: "A gateway is not connected to its broker, so it cannot forward messages. It \
                  keeps retrying. Meanwhile, any other gateways in the region do its work.",
        next: Advice::run_and(
            "antiphon status",
            " ",
            "shows the reason; check [broker] servers, tls and the login, and the broker's log",
        ),
        test: Test::Running(away),
    },
    Check {
        code: "BROK-002",
        title: "No broker connection was lost in the last ten minutes",
        meaning: "A gateway lost its broker connection in the last ten minutes, and has \
                  reconnected. Messages that the broker had not confirmed may have been lost (they \
                  are in doubt).",
        next: Advice::hint(
            "look for \"broker connection lost\" in the gateway's log, and check the broker's log",
        ),
        test: Test::Running(unsteady),
    },
    Check {
        code: "BROK-003",
        title: "All brokers have the same payload limit",
        meaning: "max_payload differs between regions. A message that is too large for the \
                  receiving broker is dropped as payload-too-large. Forwarding adds about 200 \
                  bytes to a request.",
        next: Advice::hint(
            "set the same max_payload in every region; Choria's broker always has 1 MB",
        ),
        test: Test::Running(payloads),
    },
    Check {
        code: "BROK-004",
        title: "The broker lets gateways subscribe to what they need",
        meaning: "The broker rejects a subscription, because of its permissions or \
                  max_subscriptions; the gateway's log says which. Messages on that subject are \
                  not forwarded. The gateway retries every 30 seconds, and is not ready until it \
                  can subscribe to its collectives.",
        next: Advice::hint(
            "allow it in the broker's permissions: docs/reference/broker.md#what-the-broker-must-allow",
        ),
        test: Test::Running(|evidence| denied(evidence, "subscribe")),
    },
    Check {
        code: "BROK-005",
        title: "The broker lets gateways publish what they need",
        meaning: "The broker's permissions deny publishing on a subject, so those messages are \
                  dropped as publish-denied.",
        next: Advice::hint(
            "allow it in the broker's permissions: docs/reference/broker.md#what-the-broker-must-allow",
        ),
        test: Test::Running(|evidence| denied(evidence, "publish")),
    },
    Check {
        code: "BROK-006",
        title: "No gateway was a slow consumer in the last hour",
        meaning: "The broker disconnected a gateway whose backlog exceeded max_pending, and that \
                  data is lost. A gateway receives a whole region's replies. The default of 64 MB \
                  holds about 60,000 replies of 1 kB per connection.",
        next: Advice::hint(
            "request large replies in batches: docs/requirements.md#large-answers; with \
             nats-server, you can raise max_pending instead: docs/reference/broker.md#memory",
        ),
        test: Test::Running(slow),
    },
    Check {
        code: "BROK-007",
        title: "Gateways keep up with their broker",
        meaning: "The gateway's buffer for messages from the broker is nearly full. Once it is \
                  full, the gateway drops replies to the largest requests, unless they fit within \
                  the broker's max_pending.",
        next: Advice::run_and(
            "antiphon status",
            " ",
            "shows the backlog; add gateways, or raise [limits] intake_bytes",
        ),
        test: Test::Running(intake),
    },
    Check {
        code: "BROK-008",
        title: "Brokers confirm published messages",
        meaning: "The broker has not confirmed many published messages. If this backlog reaches \
                  its limit, the gateway stops publishing until the broker responds.",
        next: Advice::hint("check the broker's load: its /varz page shows cpu and slow_consumers"),
        test: Test::Running(unconfirmed),
    },
    Check {
        code: "BROK-009",
        title: "No two regions are joined by their brokers",
        meaning: "Gateways receive another region's beacons (announcements of its gateways) \
                  through their own broker. Usually, a gateway's [broker] servers points to the \
                  wrong region. Otherwise, leaf nodes, NATS gateways or a cluster join the \
                  brokers, or someone copies beacons. Nothing is forwarded between these regions, \
                  because nodes would get every request twice.",
        next: Advice::hint(
            "compare [broker] servers of their gateways; then look for leaf nodes and NATS gateways \
             (BROK-015, BROK-016); if there are none, set [broker] joined = [] in both regions",
        ),
        test: Test::Running(joined::native),
    },
    Check {
        code: "BROK-010",
        title: "Gateways of one region hear each other on the broker",
        meaning: "Two gateways of one region are connected, but one does not receive the other's \
                  beacon. Either they use separate brokers, so each request reaches only half of \
                  the nodes, or the broker's permissions deny antiphon.beacon.<fabric>.*.*.",
        next: Advice::hint(
            "[broker] servers of both gateways must belong to one cluster, which must allow \
             antiphon.beacon.*.*.*",
        ),
        test: Test::Running(beacons),
    },
    Check {
        code: "BROK-024",
        title: "Gateways use their own region's broker",
        meaning: "A gateway is connected to another region's broker, because its [broker] servers \
                  or its region is wrong. It picks up that region's requests, and its own nodes \
                  miss the messages that it should deliver. Copied beacons cause the same finding.",
        next: Advice::hint(
            "correct [broker] servers or region in that gateway's configuration; if they are \
             right, let only gateways publish on antiphon.beacon.>",
        ),
        test: Test::Running(joined::misplaced),
    },
    Check {
        code: "BROK-040",
        title: "No broker is still connected to a dead gateway",
        meaning: "A gateway has lost power or hangs, and the broker has not noticed. It still \
                  sends that gateway a share of the requests and replies, which are lost. Choria's \
                  broker disconnects it after a few minutes.",
        next: Advice::hint(
            "kill the gateway's process if it hangs, start its machine, or restart the server that \
             it used; then continue the jobs that ended in doubt",
        ),
        test: Test::Running(dead_connections),
    },
    Check {
        code: "BROK-041",
        title: "The servers of each cluster are connected",
        meaning: "A server has no route to another server in its cluster, so requests reach only \
                  some of the nodes. Servers that are down or unreadable are ignored.",
        next: Advice::hint(
            "check that server's /routez page and log; or stop it, so that its nodes move to the \
             others",
        ),
        test: Test::Running(splits),
    },
    Check {
        code: "BROK-042",
        title: "No data centre has suddenly lost its nodes",
        meaning: "More nodes than [nodes] may_lose allows have disconnected from a data centre's \
                  broker without announcing a shutdown, so commands miss them. If its gateways \
                  cannot read shutdown events, this is only advice, and changes no exit code.",
        next: Advice::hint("check a node's log, and the firewall in front of the broker"),
        test: Test::Running(lost_nodes),
    },
    Check {
        code: "BROK-043",
        title: "A region's gateways have the same may_lose",
        meaning: "[nodes] may_lose differs between a region's gateways, so one may report a loss \
                  of nodes that the others accept. This is only advice, and changes no exit code.",
        next: Advice::hint("set the same [nodes] may_lose on all of the region's gateways"),
        test: Test::Running(loss_shares),
    },
    Check {
        code: "BROK-044",
        title: "A region's gateways remember offline nodes equally long",
        meaning: "[nodes] known_for differs between a region's gateways, so whether an offline \
                  node counts as missing depends on which gateways are running. This is only \
                  advice, and changes no exit code.",
        next: Advice::hint("set the same [nodes] known_for on all of the region's gateways"),
        test: Test::Running(known_times),
    },
];

fn dead_connections(evidence: &Evidence) -> Outcome {
    let denied = evidence.reports().filter(|report| report.daemon.troubles.are_pings_denied);
    let note = match denied.count() {
        0 => "none".to_owned(),
        count => format!(
            "none, judged by links: allow antiphon.ping.> for {}",
            human::count(count as u64, "gateway")
        ),
    };
    Outcome::of(distinct(evidence, |fault| matches!(fault, Fault::DeadConnection(_))), note)
}

fn splits(evidence: &Evidence) -> Outcome {
    let findings = distinct(evidence, |fault| matches!(fault, Fault::ClusterSplit(_)));
    Outcome::of(findings, "no split is known".to_owned())
}

fn lost_nodes(evidence: &Evidence) -> Outcome {
    let findings = distinct(evidence, |fault| matches!(fault, Fault::NodesLost(..)));
    Outcome::of(findings, "no loss is known".to_owned())
}

fn loss_shares(evidence: &Evidence) -> Outcome {
    let mut findings = Vec::new();
    for (region, reports) in evidence.by_region() {
        let mut values = BTreeMap::new();
        for report in reports {
            let default = antiphon_core::Release::default_may_lose_percent(&report.daemon.version);
            let share = report.daemon.settings.may_lose_percent.unwrap_or(default);
            values.entry(share).or_insert(&report.core.gateway);
        }
        if values.len() > 1 {
            let values =
                human::list(values.iter().map(|(share, gateway)| format!("{share}% at {gateway}")));
            let text = format!("the share of nodes that region {region} may lose is {values}");
            let cure = evidence.cure_in(region.as_str(), Cure::MayLose);
            findings.push(Finding::advice(text).next_if_known(cure));
        }
    }
    Outcome::of(findings, evidence.gateways_asked())
}

fn known_times(evidence: &Evidence) -> Outcome {
    /// The default of the gateways up to 0.10.0, whose reports do not contain it.
    const UNREPORTED_DEFAULT: std::time::Duration = std::time::Duration::from_secs(86_400);
    let mut findings = Vec::new();
    for (region, reports) in evidence.by_region() {
        let mut values = BTreeMap::new();
        for report in reports {
            let settings = &report.daemon.settings;
            let time =
                settings.known_for.or(settings.default_known_for).unwrap_or(UNREPORTED_DEFAULT);
            values.entry(time).or_insert(&report.core.gateway);
        }
        if values.len() > 1 {
            let describe = |(time, gateway)| format!("{} at {gateway}", human::span(time));
            let values = human::list(values.into_iter().map(describe));
            let text = format!("region {region} remembers offline nodes for {values}");
            let cure = evidence.cure_in(region.as_str(), Cure::KnownFor);
            findings.push(Finding::advice(text).next_if_known(cure));
        }
    }
    Outcome::of(findings, evidence.gateways_asked())
}

/// Returns each selected fault once, although the gateways of all regions report it.
fn distinct(evidence: &Evidence, select: fn(&Fault<'_>) -> bool) -> Vec<Finding> {
    let faults = evidence.faults().filter(|(_, fault)| select(fault));
    let mut findings: Vec<Finding> = faults.map(|(_, fault)| Finding::of(&fault)).collect();
    findings.sort_by(|finding, other| finding.text.cmp(&other.text));
    findings.dedup();
    findings
}

fn away(evidence: &Evidence) -> Outcome {
    let disconnected = evidence.faults().filter_map(|(report, fault)| {
        let Fault::BrokerDown { lasted, reason } = fault else { return None };
        let (gateway, lasted) = (&report.core.gateway, human::span(lasted));
        let reason = reason.map(|why| format!(": {}", human::reason(why))).unwrap_or_default();
        Some(Finding::problem(format!(
            "{gateway} has not been connected to its broker for {lasted}{reason}"
        )))
    });
    let members = evidence.members();
    let heard =
        members.values().filter(|member| accepts_frames(member) && member.broker == Some(false));
    let heard = heard.filter(|member| evidence.report_of(&member.gateway).is_none());
    let heard = heard.map(|member| {
        Finding::problem(format!("{} is not connected to its broker", member.gateway))
    });
    Outcome::of(disconnected.chain(heard), human::count(members.len() as u64, "gateway"))
}

fn unsteady(evidence: &Evidence) -> Outcome {
    let lost = evidence.reports().filter(|report| {
        let broker = &report.core.broker;
        broker.up && report.daemon.broker.connects > 1 && broker.since < STEADY
    });
    let findings = lost.map(|report| {
        let since = human::span(report.core.broker.since);
        Finding::warning(format!(
            "{} lost its broker connection, and reconnected {since} ago",
            report.core.gateway
        ))
    });
    Outcome::of(findings, evidence.gateways_asked())
}

fn payloads(evidence: &Evidence) -> Outcome {
    let sizes = evidence.reports().map(|report| (report, report.core.broker.max_payload));
    let known: Vec<_> = sizes.filter(|(_, size)| *size > 0).collect();
    let largest = known.iter().map(|(_, size)| *size).max().unwrap_or_default();
    let smaller = known.iter().filter(|(_, size)| *size < largest);
    let findings = smaller.map(|(report, size)| {
        let (size, largest) = (human::bytes(*size), human::bytes(largest));
        let region = &report.core.region;
        Finding::warning(format!(
            "max_payload of the broker is {size} in region {region}, but {largest} elsewhere"
        ))
    });
    Outcome::of(findings, human::bytes(largest)).lacking(coverage::without_broker(evidence))
}

fn denied(evidence: &Evidence, wanted: &str) -> Outcome {
    let alarms = evidence.alarms().filter_map(|(report, alarm)| {
        let Alarm::PermissionDenied { operation, subject } = alarm else { return None };
        let (gateway, region) = (&report.core.gateway, &report.core.region);
        (operation == wanted).then(|| {
            let next = Advice::hint("allow ").value(operation).words(" on ").value(subject);
            Finding::problem(format!("{gateway} may not {operation} on {subject} at its broker"))
                .next(next.words(" at the broker of region ").value(region))
        })
    });
    let mut by_gateway = BTreeMap::<_, Vec<_>>::new();
    for (report, dropped) in evidence.recent_drops(RECENT) {
        if wanted == "publish" && dropped.reason == DropReason::PublishDenied {
            by_gateway.entry(&report.core.gateway).or_default().push(dropped);
        }
    }
    let dropped = by_gateway.into_iter().map(|(gateway, drops)| {
        let subjects = losses::subjects(&drops).unwrap_or_default();
        Finding::problem(format!("{gateway} may not publish on {subjects} at its broker"))
    });
    let unlisted = losses::unlisted(evidence, |reason| {
        wanted == "publish" && reason == DropReason::PublishDenied
    });
    let findings =
        alarms.chain(dropped).chain(unlisted.map(|drops| Finding::problem(drops.text())));
    // Requests pass without the subjects for clients' questions, so their denial is only noted.
    let mute = evidence.reports().filter(|report| report.daemon.is_denied_clients);
    let mute: Vec<_> = mute.map(|report| &report.core.gateway).collect();
    let summary = if wanted == "subscribe" && !mute.is_empty() {
        format!(
            "note: {} may not answer clients, which then cannot name missing regions: allow \
             subscribing to {} and publishing on {}>",
            human::list(mute),
            reach::SUBJECT,
            reach::REPLY_PREFIX
        )
    } else {
        "nothing was denied".to_owned()
    };
    Outcome::of(findings, summary).lacking(coverage::without_broker(evidence))
}

fn slow(evidence: &Evidence) -> Outcome {
    let cut = evidence.reports().filter_map(|report| {
        let last = report.daemon.troubles.lagged?;
        is_recent(report, last, LAST_HOUR).then_some((report, last))
    });
    let findings = cut.map(|(report, last)| {
        let ago = human::span(report.at.saturating_sub(last));
        Finding::warning(format!(
            "the broker disconnected {} {ago} ago, because it read too slowly",
            report.core.gateway
        ))
    });
    Outcome::of(findings, "none")
}

fn intake(evidence: &Evidence) -> Outcome {
    shares(evidence, "of its memory for messages from the broker", |report| {
        (report.daemon.broker.intake_bytes, report.daemon.settings.intake_bytes_max)
    })
}

fn unconfirmed(evidence: &Evidence) -> Outcome {
    shares(evidence, "of its limit for messages that the broker has not confirmed", |report| {
        (report.core.broker.unconfirmed, report.daemon.settings.publish_messages_max)
    })
}

fn shares(evidence: &Evidence, what: &str, of: fn(&Report) -> (u64, u64)) -> Outcome {
    let share = |report: &Report| {
        let (part, whole) = of(report);
        percent(part, whole).unwrap_or_default()
    };
    let high = evidence.reports().filter(|report| share(report) > SHARE_WARNING);
    let findings = high.map(|report| {
        Finding::warning(format!("{} uses {}% {what}", report.core.gateway, share(report)))
    });
    let most = evidence.reports().map(share).max().unwrap_or_default();
    Outcome::of(findings, format!("{most}% at most"))
}

fn beacons(evidence: &Evidence) -> Outcome {
    let mut findings = Vec::new();
    let mut pairs = 0;
    let is_new =
        |report: &Report| !report.core.broker.up || report.core.broker.since < BEACONS_HEARD;
    for report in evidence.reports() {
        let core = &report.core;
        if is_new(report) || report.rejects_beacons() {
            continue;
        }
        let siblings = core.gateways.iter().filter(|member| member.region == core.region);
        let siblings =
            siblings.filter(|member| member.gateway != core.gateway && member.route.is_some());
        for sibling in
            siblings.filter(|member| accepts_frames(member) && member.broker == Some(true))
        {
            let theirs = evidence.report_of(&sibling.gateway).map(|other| other.core.broker.since);
            if theirs.is_some_and(|since| since < BEACONS_HEARD) {
                continue;
            }
            pairs += 1;
            if !core.siblings.contains(&sibling.gateway) {
                let (gateway, other) = (&core.gateway, &sibling.gateway);
                findings.push(Finding::problem(format!(
                    "{gateway} does not hear {other} on its broker, so the two may use separate clusters"
                )));
            }
        }
    }
    let outcome = match pairs {
        0 => Outcome::inapplicable("no region has two gateways"),
        _ => Outcome::of(findings, "all do"),
    };
    let has_sibling = |Report { core, .. }: &Report| {
        core.gateways
            .iter()
            .any(|member| member.region == core.region && member.gateway != core.gateway)
    };
    let gap = |lacks: fn(&Report) -> bool, why| {
        coverage::gateways(evidence, |report| has_sibling(report) && lacks(report), why)
    };
    outcome
        .lacking(gap(is_new, "not connected to the broker for the last 30 s"))
        .lacking(gap(Report::rejects_beacons, "beacons are rejected, because a CA has expired"))
}
