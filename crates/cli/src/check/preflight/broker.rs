//! Checks of the broker, before the gateway's first start.

use std::collections::BTreeSet;

use antiphon_broker::MonitorUrl;
use antiphon_gateway::preflight::Preflight;

use super::{PreflightEvidence, when_good};
use crate::{
    check::{
        Advice, Check, Finding, Outcome, Test, coverage,
        facts::ServerFacts,
        monitors::{MAX_PENDING_MIN, RAISE_MAX_PENDING, longest_ping_interval, pings_rarely},
    },
    output::human,
};

/// Smallest `max_payload` without a warning. Requests may carry a script for the shell agent or a
/// catalogue of facts.
const MAX_PAYLOAD_MIN: u64 = 1 << 20;

/// The end of the error if the broker's certificate is from an unknown CA, as rustls writes it.
const UNKNOWN_CA: &str = "invalid peer certificate: UnknownIssuer";

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "PRE-014",
        title: "The broker accepts the gateway",
        meaning: "The gateway cannot connect to any server in [broker] servers. They do not \
                  respond, have untrusted certificates, or reject the gateway's certificate or \
                  login.",
        next: Advice::hint(
            "check [broker] servers, tls and the login; the broker's log shows the reason",
        ),
        test: Test::Preflight(lets_in),
    },
    Check {
        code: "PRE-015",
        title: "The broker lets the gateway subscribe to what it needs",
        meaning: "The broker rejects a required subscription, because of its permissions or its \
                  limit per connection. The check subscribes to unused names. While other gateways \
                  of the region are running, it cannot fully test the subjects that they share, \
                  and reports these as uncertain.",
        next: Advice::hint(
            "allow it in the broker's permissions: docs/reference/broker.md#what-the-broker-must-allow",
        ),
        test: Test::Preflight(|evidence| denied(evidence, "subscribe")),
    },
    Check {
        code: "PRE-016",
        title: "The broker lets the gateway publish what it needs",
        meaning: "The broker's permissions deny publishing on a subject that the gateway needs for \
                  requests, replies or its beacon. The check sends a real beacon, but uses a \
                  nonexistent agent, node and reply subject.",
        next: Advice::hint(
            "allow it in the broker's permissions: docs/reference/broker.md#what-the-broker-must-allow",
        ),
        test: Test::Preflight(|evidence| denied(evidence, "publish")),
    },
    Check {
        code: "PRE-017",
        title: "The broker supports NATS headers",
        meaning: "The gateway marks its messages with a NATS header, so that no gateway forwards \
                  them again. It cannot use a server that is older than 2.2, or has headers turned \
                  off.",
        next: Advice::hint("upgrade nats-server, or remove no_header_support"),
        test: Test::Preflight(headers),
    },
    Check {
        code: "PRE-018",
        title: "The broker accepts payloads of 1 MB",
        meaning: "The broker's max_payload is below nats-server's default, so larger messages from \
                  other regions are dropped as payload-too-large. Or it exceeds the largest frame, \
                  so larger messages are dropped as frame-too-large.",
        next: Advice::hint("set max_payload: 1MB for nats-server in every region"),
        test: Test::Preflight(max_payload),
    },
    Check {
        code: "PRE-019",
        title: "Only this region uses the broker",
        meaning: "This broker receives beacons from another region's gateway, so nothing would be \
                  forwarded between the two regions. One gateway has the wrong region or [broker] \
                  servers, or the brokers are joined.",
        next: Advice::hint("correct region or [broker] servers"),
        test: Test::Preflight(other_regions),
    },
    Check {
        code: "PRE-020",
        title: "The broker's monitoring endpoints respond",
        meaning: "An address in [broker] monitors does not respond, or a server is missing from \
                  it. Gateways need these endpoints to list a region's nodes.",
        next: Advice::hint(
            "open the port with plugin.choria.stats_port and stats_address in Choria's broker, or \
             with http in nats-server; name that port in [broker] monitors",
        ),
        test: Test::Preflight(monitors),
    },
    Check {
        code: "PRE-021",
        title: "The broker's max_pending is 64 MB or more",
        meaning: "max_pending is below 64 MB. A gateway receives a whole region's replies. If its \
                  backlog exceeds this limit, the server disconnects it as a slow consumer, and \
                  the data is lost.",
        next: Advice::hint(RAISE_MAX_PENDING),
        test: Test::Preflight(max_pending),
    },
    Check {
        code: "PRE-022",
        title: "The broker quickly notices gateways that hang",
        meaning: "ping_interval is above 30 s. A gateway that hangs keeps getting its share of \
                  requests for three to four intervals. Choria's broker has no such setting, and \
                  is exempt.",
        next: Advice::hint("set ping_interval: \"5s\" in nats-server's configuration"),
        test: Test::Preflight(ping_interval),
    },
];

fn lets_in(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |tried| {
        let broker = &tried.broker;
        let server = broker.server.as_ref();
        let finding = broker.error.as_ref().map(|why| {
            let why = format!("no server of the broker accepts the gateway: {why}");
            if !why.contains(UNKNOWN_CA) {
                return Finding::problem(why);
            }
            let why = why.replace(UNKNOWN_CA, "its certificate is from an unknown CA");
            Finding::problem(why).next("add the CA of the broker's certificate to [broker] tls.ca")
        });
        let url = server.map(|server| format!("{}, nats-server {}", server.url, server.version));
        Outcome::of(finding, url.unwrap_or_default())
    })
}

/// Runs `look` if a broker accepted the connection; the result is unknown otherwise.
fn inside(evidence: &PreflightEvidence, look: impl FnOnce(&Preflight) -> Outcome) -> Outcome {
    when_good(evidence, |tried| match &tried.broker.server {
        Some(_) => look(tried),
        None => Outcome::unknown("no broker accepted the connection"),
    })
}

fn denied(evidence: &PreflightEvidence, operation: &str) -> Outcome {
    inside(evidence, |tried| {
        let all = tried.broker.denied.iter().filter(|subject| subject.operation == operation);
        let certain = all.clone().filter(|subject| subject.certain).map(|subject| {
            let text = format!("the broker does not let the gateway {operation} on {}", subject.subject);
            if subject.over_limit {
                let next = "raise max_subscriptions in nats-server's configuration, or the account's limit";
                return Finding::problem(format!("{text}: max_subscriptions is reached")).next(next);
            }
            let next = Advice::hint("allow ")
                .value(operation)
                .words(" on ")
                .value(&subject.subject)
                .words(" at the broker");
            Finding::problem(text).next(next)
        });
        let outcome = Outcome::of(certain, "nothing was denied");
        let unsure: Vec<_> = all
            .filter(|subject| !subject.certain)
            .map(|subject| subject.subject.as_str())
            .collect();
        if outcome.findings.is_empty() && !unsure.is_empty() {
            let subjects = human::list(unsure);
            let text = format!(
                "the broker denies {subjects} outside a queue group; inside one, it cannot be tested while other gateways run"
            );
            return Outcome::unknown(text);
        }
        outcome
    })
}

fn headers(evidence: &PreflightEvidence) -> Outcome {
    inside(evidence, |tried| {
        let with = tried.broker.server.as_ref().is_some_and(|server| server.headers);
        Outcome::of(
            (!with).then(|| Finding::problem("the broker does not support NATS headers")),
            "it does",
        )
    })
}

fn max_payload(evidence: &PreflightEvidence) -> Outcome {
    inside(evidence, |tried| {
        let size = tried.broker.server.as_ref().map_or(0, |server| server.max_payload);
        let (bytes, frame) = (human::bytes(size), human::bytes(tried.frame_bytes_max));
        let finding = if size < MAX_PAYLOAD_MIN {
            Some(Finding::warning(format!("max_payload of the broker is only {bytes}")))
        } else if size > tried.frame_bytes_max {
            let text = format!(
                "max_payload of the broker is {bytes}, but links carry messages of at most {frame}"
            );
            Some(
                Finding::warning(text)
                    .next(Advice::hint("set [limits] frame_bytes = ").value(size)),
            )
        } else {
            None
        };
        Outcome::of(finding, bytes)
    })
}

fn other_regions(evidence: &PreflightEvidence) -> Outcome {
    inside(evidence, |tried| {
        let ours = tried.names.as_ref().map(|who| who.region.as_str());
        let heard = tried.broker.beacons.iter();
        let foreign = heard.clone().filter(|beacon| Some(beacon.region.as_str()) != ours);
        let findings = foreign.map(|beacon| {
            Finding::problem(format!(
                "{} of region {} uses this broker too, or one that is joined with it",
                beacon.gateway, beacon.region
            ))
        });
        let names = heard.clone().map(|beacon| &beacon.gateway);
        Outcome::of(findings, format!("heard: {}", human::list(names)))
    })
}

fn monitors(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |_| {
        let servers = &evidence.servers;
        let none = servers.is_empty().then(|| Finding::warning("[broker] monitors is empty"));
        let failed = servers.iter().filter_map(|server| {
            let why = server.error.as_ref()?;
            Some(Finding::warning(format!("cannot read the monitoring port {}: {why}", server.url)))
        });
        let read: BTreeSet<_> = servers
            .iter()
            .map(|server| (&server.name, server.error.as_ref().map(|_| &server.url)))
            .collect();
        let (read, there) =
            (read.len() as u64, servers.iter().map(|server| server.cluster_servers).max());
        // With only the monitor of its own machine, a gateway leaves the other servers to its siblings.
        let is_local = |url: &str| url.parse().is_ok_and(|url: MonitorUrl| url.is_loopback());
        let is_share = matches!(servers.as_slice(), [only] if is_local(&only.url));
        let partly = there.filter(|there| *there > read && !is_share).map(|there| {
            Finding::warning(format!(
                "[broker] monitors leads to only {read} of the {there} servers of the cluster"
            ))
            .next("name each server by its own address, not by that of a load balancer")
        });
        Outcome::of(
            none.into_iter().chain(failed).chain(partly),
            human::count(servers.len() as u64, "server"),
        )
    })
}

/// Runs `judge` on every server that answered; the result is unknown if none did.
fn each(
    evidence: &PreflightEvidence,
    good: String,
    judge: fn(&ServerFacts) -> Option<String>,
) -> Outcome {
    let servers: Vec<_> = evidence.servers.iter().filter(|server| server.error.is_none()).collect();
    if servers.is_empty() {
        return Outcome::unknown("no monitoring port of the broker answered");
    }
    let findings = servers.iter().filter_map(|server| {
        let what = judge(server)?;
        Some(Finding::warning(format!("{what} at the broker {}", server.url)))
    });
    let failed = evidence.servers.iter().filter(|server| server.error.is_some());
    let failed = coverage::names(failed.map(|server| &server.url));
    Outcome::of(findings, good)
        .lacking(failed.map(|urls| format!("not checked at {urls}, which did not answer")))
}

fn max_pending(evidence: &PreflightEvidence) -> Outcome {
    let read = evidence.servers.iter().filter(|server| server.error.is_none());
    let least = read.map(|server| server.max_pending).min().unwrap_or_default();
    each(evidence, human::bytes(least), |server| {
        (server.max_pending < MAX_PENDING_MIN)
            .then(|| format!("max_pending is only {}", human::bytes(server.max_pending)))
    })
}

fn ping_interval(evidence: &PreflightEvidence) -> Outcome {
    each(evidence, longest_ping_interval(&evidence.servers), |server| {
        pings_rarely(server)
            .then(|| format!("ping_interval is {}", human::span(server.ping_interval)))
    })
}
