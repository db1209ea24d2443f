//! Checks that nodes of one region answer clients of another.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{
    Advice, Check, Evidence, Finding, Outcome, Test, callers, collectives, coverage,
    facts::{Pair, Proof},
    quorum, refused,
};
use crate::{
    output::{CommandLine, human, summary::Detail},
    source::patience,
};

/// Time without an answer after which Choria's discovery with a sliding window ends.
const WINDOW: Duration = Duration::from_millis(300);

/// Most reasons that are shown for pings that were not sent.
const OBSTACLES_SHOWN: usize = 3;

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "E2E-001",
        title: "Nodes in every other region reply to the tested clients",
        meaning: "A client sent a discovery ping, and none of another region's known nodes \
                  replied. E2E-003 lists the regions in which no client was tested.",
        next: Advice::hint(
            "run antiphon drops on the gateways of both regions, then check the nodes' logs for \
             trust or clock errors",
        ),
        test: Test::Running(answered),
    },
    Check {
        code: "E2E-002",
        title: "All known nodes reply to the tested clients",
        meaning: "Only some of a region's known nodes replied to a discovery ping from another \
                  region.",
        next: Advice::hint("run antiphon ping --names in both regions, and compare the lists"),
        test: Test::Running(complete),
    },
    Check {
        code: "E2E-003",
        title: "Every pair of regions was tested with a real ping",
        meaning: "A ping needs a client certificate and broker in the region where it starts, and \
                  a list of the expected nodes. Without these, gateways send a probe, which tests \
                  the route but not whether nodes trust the caller. In a large fabric, tests start \
                  only where the command runs or has a client.",
        next: Advice::hint("run antiphon check --client client.conf in the other regions too"),
        test: Test::Running(proven),
    },
    Check {
        code: "E2E-004",
        title: "Probes between gateways succeed",
        meaning: "A gateway sent a probe to another region, and got no reply.",
        next: Advice::hint("run antiphon trace REGION"),
        test: Test::Running(probes),
    },
    Check {
        code: "E2E-005",
        title: "No node replies twice",
        meaning: "A node replied to one ping more than once. Either two nodes share an identity, \
                  or the request arrived twice, through joined brokers or a Choria Federation \
                  Broker.",
        next: Advice::hint("see BROK-009 and BROK-020; switch off the Federation Broker"),
        test: Test::Running(copies),
    },
    Check {
        code: "E2E-006",
        title: "Replies arrive well within the discovery timeout",
        meaning: "A region's replies took more than half of the client's discovery timeout. If the \
                  network gets slower, discovery will miss nodes.",
        next: Advice::hint("raise discovery_timeout in the clients' configuration"),
        test: Test::Running(in_time),
    },
    Check {
        code: "E2E-007",
        title: "Discovery with a sliding window finds all regions",
        meaning: "Discovery with a sliding window stops once no node has replied for 300 ms, so it \
                  misses distant regions whenever nearer nodes reply first. This is a problem only \
                  if the tested client uses a window. Otherwise the result just lists these \
                  regions.",
        next: Advice::hint(
            "switch the window off in the clients' configuration: \
             plugin.choria.discovery.broadcast.windowed_timeout = false",
        ),
        test: Test::Running(window),
    },
    Check {
        code: "E2E-008",
        title: "The client can send requests",
        meaning: "The client could not send a request. Check the broker, certificate and \
                  permissions in its configuration. Without --client, this check is skipped for \
                  users who have no certificate or token, such as root.",
        next: Advice::hint("run antiphon ping --config FILE, which shows the whole error"),
        test: Test::Running(client),
    },
    Check {
        code: "E2E-009",
        title: "Every region has nodes in the client's collective",
        meaning: "None of a region's nodes are in the collective that the tested client uses, so \
                  the client gets no replies from there.",
        next: Advice::hint(
            "correct collectives in the nodes' configuration, or main_collective in the client's",
        ),
        test: Test::Running(collectives::shared),
    },
];

/// The beginning of the reason why a check that needs pings has no result.
pub(super) const NOT_PINGED: &str = "no node was pinged";
/// The checks that have no result unless a client has sent a ping.
pub(super) const NEED_PINGS: [&str; 5] = ["E2E-001", "E2E-002", "E2E-003", "E2E-005", "E2E-006"];

fn way(pair: &Pair) -> String {
    format!("{} -> {}", pair.from, pair.to)
}

/// Returns the pairs that were pinged, each with the number of nodes that answered, the number of
/// known nodes, and the time until the last answer.
fn pinged(evidence: &Evidence) -> impl Iterator<Item = (&Pair, u64, Option<u64>, Duration)> {
    evidence.pairs.iter().filter_map(|pair| match pair.proof {
        Proof::Ping { nodes, known, slowest } => Some((pair, nodes, known, slowest)),
        Proof::Silence { known } => Some((pair, 0, Some(known), Duration::ZERO)),
        Proof::Probe { .. } | Proof::ProbeLost { .. } | Proof::Nothing { .. } => None,
    })
}

/// Returns the result of a check that needs pings when none was sent, with the reasons.
fn unpinged(evidence: &Evidence) -> Outcome {
    if evidence.pairs.is_empty() && evidence.region_names().len() == 1 {
        return Outcome::inapplicable("there is no other region to ping").independent();
    }
    let why = evidence.client.obstacles.iter().take(OBSTACLES_SHOWN).map(String::as_str);
    let why: Vec<&str> = why.collect();
    let separator = if why.is_empty() { "" } else { ": " };
    Outcome::unknown(format!("{NOT_PINGED}{separator}{}", why.join("; "))).independent()
}

/// Returns the pairs that were pinged, without those whose silence another check explains.
fn tested(evidence: &Evidence) -> impl Iterator<Item = (&Pair, u64, Option<u64>, Duration)> {
    let explained = explained(evidence);
    pinged(evidence).filter(move |(pair, nodes, ..)| {
        *nodes > 0 || !explained.contains(&(&*pair.from, &*pair.to))
    })
}

/// Returns the result of a check that needs answers when no node could answer.
fn untested(evidence: &Evidence) -> Outcome {
    if pinged(evidence).count() == 0 {
        return unpinged(evidence);
    }
    let collective = &evidence.client.collective;
    let observing = collectives::observing(evidence, collective);
    let why = match observing.len() {
        0 => "other checks show why".to_owned(),
        1 => format!("{} only observes {collective}", human::list(observing)),
        _ => format!("{} only observe {collective}", human::list(observing)),
    };
    Outcome::unknown(format!("no node can answer clients of other regions: {why}")).independent()
}

/// Adds to a result the regions whose nodes could not answer the clients that sent pings.
fn of_pings(evidence: &Evidence, outcome: Outcome) -> Outcome {
    let clients: BTreeSet<&str> = pinged(evidence).map(|(pair, ..)| pair.from.as_str()).collect();
    let tested: BTreeSet<String> = tested(evidence).map(|(pair, ..)| way(pair)).collect();
    let pairs = evidence.pairs.iter().filter(|pair| clients.contains(pair.from.as_str()));
    let untested = coverage::names(pairs.map(way).filter(|way| !tested.contains(way)));
    let gap = untested.map(|ways| format!("no ping could test the nodes for {ways}"));
    outcome.lacking(gap).independent()
}

/// Returns the shortest round trip on the links between two regions, if they have any.
fn round_trip(evidence: &Evidence, pair: &Pair) -> Option<Duration> {
    let links = evidence.links().filter(|(report, link)| {
        report.core.region.as_str() == pair.from
            && link.region.as_str() == pair.to
            && link.rtt.is_some()
    });
    links.map(|(_, link)| patience::round_trip(link)).min()
}

fn answered(evidence: &Evidence) -> Outcome {
    let tested: Vec<_> = tested(evidence).collect();
    if tested.is_empty() {
        return untested(evidence);
    }
    let silent = tested.iter().filter(|(_, nodes, ..)| *nodes == 0);
    let findings = silent.map(|(pair, _, known, _)| {
        let known = human::count(known.unwrap_or_default(), "node");
        let Pair { from, to, .. } = pair;
        let text = format!("none of the {known} of region {to} answered a ping from region {from}");
        let limit = evidence.client.discovery_timeout;
        let Some(slow) = round_trip(evidence, pair).filter(|round_trip| *round_trip >= limit)
        else {
            return Finding::problem(text);
        };
        let (slow, limit) = (human::round_trip(slow), human::span(limit));
        Finding::problem(format!("{text} within {limit}: a round trip there takes {slow}"))
            .next("raise discovery_timeout in the clients' configuration, or see docs/requirements.md#clients")
    });
    of_pings(evidence, Outcome::of(findings, human::count(tested.len() as u64, "pair")))
}

/// Returns the pairs without an answer for which another check reports the reason.
fn explained(evidence: &Evidence) -> BTreeSet<(&str, &str)> {
    let silent = pinged(evidence).filter(|(_, nodes, ..)| *nodes == 0).map(|(pair, ..)| pair);
    let silent: Vec<&Pair> = silent.collect();
    if silent.is_empty() {
        return BTreeSet::new();
    }
    let rejected = callers::rejected_pairs(evidence);
    let mut closed = collectives::not_forwarding(evidence);
    closed.extend(quorum::with_working(evidence, 0));
    let explained = silent.into_iter().filter(|pair| {
        let (from, to) = (pair.from.as_str(), pair.to.as_str());
        rejected.contains(&(from, to))
            || closed.contains(from)
            || closed.contains(to)
            || refused::stopped(evidence, pair)
    });
    explained.map(|pair| (pair.from.as_str(), pair.to.as_str())).collect()
}

/// Describes the regions of a large fabric from which no test was started.
fn other_sources(evidence: &Evidence) -> Option<String> {
    let sources: BTreeSet<&str> = evidence.pairs.iter().map(|pair| pair.from.as_str()).collect();
    let others =
        evidence.region_names().into_iter().filter(|name| !sources.contains(name.as_str()));
    let others = coverage::regions(others).filter(|_| evidence.detail() == Detail::Summary)?;
    Some(format!("nothing was tested from {others}: run antiphon check there"))
}

fn complete(evidence: &Evidence) -> Outcome {
    let tested: Vec<_> = tested(evidence).collect();
    if tested.is_empty() {
        return untested(evidence);
    }
    let known = tested.iter().filter_map(|(pair, nodes, known, _)| Some((pair, *nodes, (*known)?)));
    let known: Vec<_> = known.collect();
    let unlisted =
        tested.iter().filter(|(_, _, known, _)| known.is_none()).map(|(pair, ..)| &pair.to);
    let unlisted = coverage::regions(unlisted.collect::<BTreeSet<_>>());
    let unlisted =
        unlisted.map(|names| format!("it is not known which nodes there are in {names}"));
    // E2E-001 reports these.
    let silent = known.iter().any(|(_, nodes, _)| *nodes == 0);
    let silent =
        silent.then(|| "the nodes of a region did not answer at all: see E2E-001".to_owned());
    let some = known.iter().filter(|(_, nodes, known)| *nodes > 0 && nodes < known);
    let findings = some.map(|(pair, nodes, known)| {
        let Pair { from, to, .. } = pair;
        Finding::warning(format!(
            "only {nodes} of the {known} nodes of region {to} answered a ping from region {from}"
        ))
    });
    let answers: u64 = known.iter().map(|(_, nodes, _)| nodes).sum();
    let outcome = Outcome::of(findings, human::count(answers, "answer"));
    of_pings(evidence, outcome.lacking(unlisted).lacking(silent))
}

fn proven(evidence: &Evidence) -> Outcome {
    if evidence.pairs.is_empty() {
        return unpinged(evidence);
    }
    let (mut probed, mut untested) = (Vec::new(), BTreeMap::<&str, Vec<String>>::new());
    for pair in &evidence.pairs {
        match &pair.proof {
            Proof::Ping { .. } | Proof::Silence { .. } => {}
            Proof::Probe { .. } | Proof::ProbeLost { .. } => probed.push(way(pair)),
            Proof::Nothing { reason } => untested.entry(reason).or_default().push(way(pair)),
        }
    }
    let probed = coverage::names(probed).map(|ways| {
        format!(
            "only the route, but no node, was tested for {ways}: run antiphon check with a client \
             in each region"
        )
    });
    let untested = untested.into_iter().map(|(reason, ways)| {
        Some(format!("nothing was tested for {} ({reason})", coverage::names(ways)?))
    });
    let pings = pinged(evidence).count() as u64;
    let good = if pings == 0 { String::new() } else { human::count(pings, "pair") };
    let outcome = untested.fold(Outcome::good(good).lacking(probed), Outcome::lacking);
    outcome.lacking(other_sources(evidence)).independent()
}

fn probes(evidence: &Evidence) -> Outcome {
    let mut tried = 0_u64;
    let findings: Vec<_> = evidence
        .pairs
        .iter()
        .filter_map(|pair| match &pair.proof {
            Proof::Probe { .. } => {
                tried += 1;
                None
            }
            Proof::ProbeLost { reason } => {
                tried += 1;
                let trace = CommandLine::new("antiphon trace").value(&pair.to);
                let next = Advice::run_line(trace, " ", "at a gateway of ").value(&pair.from);
                Some(
                    Finding::problem(format!(
                        "a probe from region {} to region {} failed: {reason}",
                        pair.from, pair.to
                    ))
                    .next(next),
                )
            }
            Proof::Ping { .. } | Proof::Silence { .. } | Proof::Nothing { .. } => None,
        })
        .collect();
    let untried = evidence.pairs.iter().filter(|pair| matches!(pair.proof, Proof::Nothing { .. }));
    let untried =
        coverage::names(untried.map(way)).map(|ways| format!("no probe could be sent for {ways}"));
    if tried == 0 {
        return Outcome::inapplicable("no probe was sent").lacking(untried).independent();
    }
    let outcome = Outcome::of(findings, human::count(tried, "pair"));
    outcome.lacking(untried).lacking(other_sources(evidence)).independent()
}

fn copies(evidence: &Evidence) -> Outcome {
    if tested(evidence).next().is_none() {
        return untested(evidence);
    }
    let copies = &evidence.client.copies;
    let finding = coverage::names(copies)
        .map(|nodes| Finding::problem(format!("{nodes} answered one ping more than once")));
    of_pings(evidence, Outcome::of(finding, "none does"))
}

fn in_time(evidence: &Evidence) -> Outcome {
    let limit = evidence.client.discovery_timeout;
    let slowest = tested(evidence).map(|(.., slowest)| slowest).max();
    let Some(slowest) = slowest else { return untested(evidence) };
    let late = pinged(evidence).filter(|(.., slowest)| *slowest * 2 > limit);
    let findings = late.map(|(pair, _, _, slowest)| {
        let (slowest, limit) = (human::round_trip(slowest), human::span(limit));
        let Pair { from, to, .. } = pair;
        Finding::warning(format!(
            "nodes of region {to} took {slowest} to answer region {from}, and discovery waits only {limit}"
        ))
    });
    of_pings(evidence, Outcome::of(findings, format!("{} at most", human::round_trip(slowest))))
}

/// Uses the answers to pings, if there are any, and the round trips of links.
fn window(evidence: &Evidence) -> Outcome {
    let pinged = pinged(evidence).map(|(pair, _, _, slowest)| (way(pair), slowest));
    let links = evidence.links().filter(|(report, link)| link.region != report.core.region);
    let links = links.filter_map(|(report, link)| {
        Some((format!("{} -> {}", report.core.region, link.region), link.rtt?))
    });
    let mut slowest: BTreeMap<String, Duration> = BTreeMap::new();
    for (way, took) in pinged.chain(links) {
        let known = slowest.entry(way).or_default();
        *known = (*known).max(took);
    }
    let far = slowest.iter().filter(|(_, took)| **took > WINDOW);
    let missed = coverage::names(far.clone().map(|(way, _)| way));
    if let Some(ways) = missed.filter(|_| !evidence.client.discovery_window) {
        return Outcome::inapplicable(format!(
            "no tested client has a window, which would miss {ways}"
        ));
    }
    let findings = far.map(|(way, took)| {
        Finding::problem(format!(
            "answers for {way} take {}, so discovery with a sliding window misses them",
            human::round_trip(*took)
        ))
    });
    let most = slowest.values().max().copied().unwrap_or_default();
    Outcome::of(findings, format!("{} at most", human::round_trip(most)))
}

fn client(evidence: &Evidence) -> Outcome {
    if evidence.client.lacks_credentials {
        let reason = "this user has no Choria certificate or token: to ping, add --client FILE";
        return Outcome::inapplicable(reason).independent();
    }
    let Some(origin) = &evidence.client.origin else {
        return Outcome::inapplicable("needs a client's configuration: --client FILE")
            .independent();
    };
    let findings = evidence.client.errors.iter().map(|(region, error)| {
        let place = if region.is_empty() { String::new() } else { format!(" in region {region}") };
        Finding::problem(format!("the client{place} cannot send requests: {error}"))
    });
    // No client is tried at a broker that its gateways cannot reach.
    let away = evidence.pairs.iter().any(|pair| evidence.broker_is_away(&pair.from));
    let untried = away && pinged(evidence).next().is_none();
    let untried =
        untried.then(|| "the client may not have been tried, because a broker is down".to_owned());
    Outcome::of(findings, origin.as_str()).lacking(untried).independent()
}
