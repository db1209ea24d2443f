//! Checks of the brokers' servers, through their monitoring ports.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::Use;
use antiphon_core::Alarm;
use antiphon_identity::Lifetime;

use super::{
    Advice, Check, Evidence, Finding, Outcome, Test, evidence::percent, facts::ServerFacts,
};
use crate::output::{CommandLine, human};

/// Smallest `max_pending` without a warning: nats-server's default of 64 MB, which holds some
/// 60,000 replies of 1 kB.
const MAX_PENDING_MIN: u64 = 64 << 20;
/// Longest `ping_interval` without a warning: a frozen gateway keeps receiving its share of the
/// queue group for three to four intervals.
const PING_INTERVAL_MAX: Duration = Duration::from_secs(30);
/// Share of `max_pending` above which the server may soon disconnect a gateway, in per cent.
const PENDING_WARNING: u64 = 25;
/// Share of the connection limit from which the server may soon reject nodes, in per cent.
const CONNECTIONS_WARNING: u64 = 90;
/// Time after connecting within which a gateway has read its broker's monitoring ports, unless it
/// cannot.
const FIRST_READING: Duration = Duration::from_secs(30);
/// Most names in one line.
const NAMED_MAX: usize = 5;
/// The reason why a check has no result if no monitoring port was read.
const NO_ANSWER: &str = "no monitoring port of a broker answered";

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "BROK-011",
        title: "Monitoring ports of brokers answer",
        meaning: "The monitoring port of a broker's server, named in [broker] monitors, does not \
                  answer this command. Checks that need it stay unknown for that server.",
        next: Advice::hint(
            "set http: \"0.0.0.0:8222\" in nats-server's configuration, correct [broker] monitors, \
             or run this command on the gateway's host",
        ),
        test: Test::Running(answers),
    },
    Check {
        code: "BROK-012",
        title: "max_pending is 64 MB or more",
        meaning: "max_pending of a server is below 64 MB. One connection of a gateway carries the \
                  replies of a whole region. When more data waits, the server disconnects the \
                  gateway as a slow consumer, and the data is lost.",
        next: Advice::hint("set max_pending: 256MB in nats-server's configuration"),
        test: Test::Running(max_pending),
    },
    Check {
        code: "BROK-013",
        title: "ping_interval is 30 s or less",
        meaning: "A server rarely checks whether its clients are alive. A gateway that hangs keeps \
                  receiving its share of the queue group, and these requests are lost, until the \
                  server disconnects it after three to four intervals: six to eight minutes with \
                  the default of 2 minutes.",
        next: Advice::hint("set ping_interval: \"5s\" in nats-server's configuration"),
        test: Test::Running(ping_interval),
    },
    Check {
        code: "BROK-014",
        title: "No client was a slow consumer",
        meaning: "The server has disconnected clients that read too slowly since it started: \
                  gateways, nodes or others. The data that waited for them is lost.",
        next: Advice::hint(
            "curl 'MONITOR/connz?state=closed' lists them, with the reason \"Slow Consumer\"",
        ),
        test: Test::Running(slow_consumers),
    },
    Check {
        code: "BROK-015",
        title: "No leaf nodes",
        meaning: "Leaf nodes are connected to a broker. If they lead to another region's broker, \
                  both receive the same requests (BROK-009). Leaf nodes that only connect Choria \
                  nodes are fine.",
        next: Advice::hint(
            "curl MONITOR/leafz lists them; disconnect those that lead to a broker of another \
             region",
        ),
        test: Test::Running(leaf_nodes),
    },
    Check {
        code: "BROK-016",
        title: "No NATS gateways",
        meaning: "NATS gateways join a broker with other clusters. If one of them is another \
                  region's broker, both receive the same requests (BROK-009).",
        next: Advice::hint(
            "curl MONITOR/gatewayz lists them; disconnect those that are a broker of another \
             region",
        ),
        test: Test::Running(nats_gateways),
    },
    Check {
        code: "BROK-017",
        title: "Little data waits in brokers for gateways",
        meaning: "Much data waits in a server for a gateway that reads too slowly. When it exceeds \
                  max_pending, the server disconnects the gateway.",
        next: Advice::hint(
            "run antiphon status on that gateway; raise max_pending in nats-server's configuration",
        ),
        test: Test::Running(pending),
    },
    Check {
        code: "BROK-018",
        title: "Servers have room for clients",
        meaning: "A server has almost as many clients as max_connections allows. Then it refuses \
                  new ones, gateways included.",
        next: Advice::hint("raise max_connections in nats-server's configuration"),
        test: Test::Running(connections),
    },
    Check {
        code: "BROK-019",
        title: "Every server of a cluster is monitored",
        meaning: "[broker] monitors names fewer servers than the cluster has. The gateway does not \
                  see which nodes are connected to the others. Its hints stay incomplete, so \
                  requests for single nodes go to more regions than necessary.",
        next: Advice::hint("name the monitoring port of every server in [broker] monitors"),
        test: Test::Running(whole_clusters),
    },
    Check {
        code: "BROK-020",
        title: "No identity is in two regions",
        meaning: "Nodes with one identity are connected in two regions. Both execute what is sent \
                  to one of them, and a client counts two answers.",
        next: Advice::hint(
            "run choria inventory NAME in both regions; rename one node, or stop the copy",
        ),
        test: Test::Running(identities),
    },
    Check {
        code: "BROK-021",
        title: "The gateways of a region use the cluster that is monitored",
        meaning: "Servers named in [broker] monitors of one region belong to different clusters. \
                  Messages published on one do not reach the other.",
        next: Advice::hint(
            "give each cluster its own region name; correct [broker] servers and monitors",
        ),
        test: Test::Running(one_cluster),
    },
    Check {
        code: "BROK-022",
        title: "The lists of nodes are complete and current",
        meaning: "The gateway that reads the region's monitoring ports did not read every server \
                  within the last two polls. Until it does, requests for single nodes of other \
                  regions are sent to this region too, and requests to services may not leave it.",
        next: Advice::run_and(
            "antiphon collectives",
            " ",
            "shows the age of the lists; [broker] monitors must name every server, and each must \
             answer",
        ),
        test: Test::Running(interest),
    },
    Check {
        code: "BROK-023",
        title: "Servers use renewed certificates",
        meaning: "The certificate that a broker's server presents has expired, or expires soon: \
                  the limits are those of IDENT-001. nats-server reads renewed files only when it \
                  reloads. With an expired certificate it accepts no new connection.",
        next: Advice::hint(
            "run nats-server --signal reload on that server, after its files were renewed",
        ),
        test: Test::Running(certificates),
    },
];

/// Runs `judge` on every server that answered; the result is unknown if none did.
fn each(
    evidence: &Evidence,
    good: impl Fn(&[&ServerFacts]) -> String,
    judge: impl Fn(&ServerFacts) -> Option<Finding>,
) -> Outcome {
    let servers: Vec<_> = evidence.servers.iter().filter(|server| server.error.is_none()).collect();
    if servers.is_empty() {
        return Outcome::unknown(NO_ANSWER);
    }
    Outcome::of(servers.iter().filter_map(|server| judge(server)), good(&servers))
}

fn at(server: &ServerFacts) -> String {
    let ServerFacts { name, url, region, .. } = server;
    let name = if name.is_empty() { url } else { name };
    format!("{name} of region {region}")
}

/// Returns the advice to read a page of the server's monitoring port.
fn read_page(server: &ServerFacts, page: &str) -> Advice {
    let url = format!("{}{page}", server.url);
    Advice::hint("").line(&CommandLine::new("curl").value(url))
}

fn looked_at(servers: &[&ServerFacts]) -> String {
    human::count(servers.len() as u64, "server")
}

fn answers(evidence: &Evidence) -> Outcome {
    let elsewhere = &evidence.servers_elsewhere;
    if evidence.servers.is_empty() && elsewhere.is_empty() {
        let mut monitors = evidence.own().flat_map(|asked| &asked.report.daemon.settings.monitors);
        return Outcome::unknown(match monitors.next() {
            // They are not asked while the broker is away, nor for an archive.
            Some(_) => NO_ANSWER,
            None => "[broker] monitors is empty",
        });
    }
    let findings = evidence.servers.iter().filter_map(|server| {
        let error = server.error.as_ref()?;
        Some(Finding::warning(format!("{} of region {}: {error}", server.url, server.region)))
    });
    let asked = human::count(evidence.servers.len() as u64, "server");
    let outcome = Outcome::of(findings, asked.as_str());
    if !outcome.findings.is_empty() || elsewhere.is_empty() {
        return outcome;
    }
    let elsewhere = human::list(elsewhere);
    Outcome::unknown(format!("{asked} asked; only gateways on other hosts can reach {elsewhere}"))
}

fn max_pending(evidence: &Evidence) -> Outcome {
    let least = |servers: &[&ServerFacts]| {
        let least = servers.iter().map(|server| server.max_pending).min().unwrap_or_default();
        human::bytes(least)
    };
    each(evidence, least, |server| {
        let size = human::bytes(server.max_pending);
        (server.max_pending < MAX_PENDING_MIN)
            .then(|| Finding::warning(format!("{size} at {}", at(server))))
    })
}

fn ping_interval(evidence: &Evidence) -> Outcome {
    let most = |servers: &[&ServerFacts]| {
        let most = servers.iter().map(|server| server.ping_interval).max().unwrap_or_default();
        human::span(most)
    };
    each(evidence, most, |server| {
        let interval = human::span(server.ping_interval);
        (server.ping_interval > PING_INTERVAL_MAX)
            .then(|| Finding::warning(format!("{interval} at {}", at(server))))
    })
}

fn slow_consumers(evidence: &Evidence) -> Outcome {
    each(evidence, looked_at, |server| {
        let count = human::count(server.slow_consumers, "slow consumer");
        (server.slow_consumers > 0).then(|| {
            let look =
                read_page(server, "/connz?state=closed").words(" (reason \"Slow Consumer\")");
            Finding::warning(format!("{count} at {}", at(server))).next(look)
        })
    })
}

fn leaf_nodes(evidence: &Evidence) -> Outcome {
    each(evidence, looked_at, |server| {
        let names = human::list(server.leaf_nodes.iter().take(NAMED_MAX));
        (!server.leaf_nodes.is_empty()).then(|| {
            Finding::warning(format!("{names} at {}", at(server))).next(read_page(server, "/leafz"))
        })
    })
}

fn nats_gateways(evidence: &Evidence) -> Outcome {
    each(evidence, looked_at, |server| {
        let names = human::list(server.nats_gateways.iter().take(NAMED_MAX));
        (!server.nats_gateways.is_empty()).then(|| {
            Finding::warning(format!("{names} at {}", at(server)))
                .next(read_page(server, "/gatewayz"))
        })
    })
}

fn pending(evidence: &Evidence) -> Outcome {
    each(evidence, looked_at, |server| {
        let share = |bytes: u64| percent(bytes, server.max_pending).unwrap_or_default();
        let (name, bytes) = server.pending.iter().max_by_key(|(_, bytes)| **bytes)?;
        let waiting = human::bytes(*bytes);
        (share(*bytes) > PENDING_WARNING)
            .then(|| Finding::warning(format!("{waiting} wait for {name} at {}", at(server))))
    })
}

fn connections(evidence: &Evidence) -> Outcome {
    each(evidence, looked_at, |server| {
        let share = percent(server.connections, server.connections_max).unwrap_or_default();
        (share >= CONNECTIONS_WARNING).then(|| {
            let (count, most) = (server.connections, server.connections_max);
            Finding::warning(format!("{count} of {most} clients at {}", at(server)))
        })
    })
}

fn whole_clusters(evidence: &Evidence) -> Outcome {
    let monitored = |region: &str| {
        evidence.servers.iter().filter(|server| server.region == region).count() as u64
    };
    each(evidence, looked_at, |server| {
        let (there, known) = (server.cluster_servers, monitored(&server.region));
        (there > known).then(|| {
            let region = &server.region;
            Finding::warning(format!("{known} of {there} servers of region {region}"))
        })
    })
}

/// Uses the nodes that the brokers list now, and the alarms that gateways raised when they compared
/// their nodes with the hints of other regions.
fn identities(evidence: &Evidence) -> Outcome {
    let mut homes: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let listed: Vec<_> = evidence.servers.iter().filter(|server| server.nodes.is_some()).collect();
    for (report, alarm) in evidence.alarms() {
        if let Alarm::IdentityInTwoRegions { identity, region } = alarm {
            let regions = [region.as_str(), report.core.region.as_str()];
            homes.entry(identity).or_default().extend(regions);
        }
    }
    if listed.is_empty() && homes.is_empty() {
        return Outcome::unknown("no broker listed its nodes");
    }
    for server in &listed {
        for (_, identity) in server.nodes.iter().flatten() {
            homes.entry(identity).or_default().insert(&server.region);
        }
    }
    let twice: Vec<_> = homes.iter().filter(|(_, regions)| regions.len() > 1).collect();
    let findings = twice.iter().take(NAMED_MAX).map(|(identity, regions)| {
        let inventory = CommandLine::new("choria inventory").value(identity);
        let regions = human::list(regions.iter());
        Finding::problem(format!("{identity} is in regions {regions}"))
            .next(Advice::hint("run ").line(&inventory).words(" in each of these regions"))
    });
    let more = twice.len().saturating_sub(NAMED_MAX);
    let more = (more > 0).then(|| Finding::problem(format!("{more} more identities are")));
    Outcome::of(findings.chain(more), human::count(homes.len() as u64, "node"))
}

fn interest(evidence: &Evidence) -> Outcome {
    let readers = evidence.reports().filter(|report| {
        let (core, interest) = (&report.core, &report.core.interest);
        // Without a broker connection nothing can be read, and BROK-001 reports that.
        interest.monitors && interest.reads && core.broker.up && core.broker.since > FIRST_READING
    });
    let readers: Vec<_> = readers.collect();
    if readers.is_empty() {
        let begins = evidence.reports().any(|report| report.core.interest.monitors);
        return Outcome::unknown(match begins {
            true => "gateways read them for the first time in their first half minute",
            false => "no gateway reads a broker's monitoring ports",
        });
    }
    let late = readers.iter().filter(|report| !report.core.interest.complete).map(|report| {
        let (gateway, interest) = (&report.core.gateway, &report.core.interest);
        let why = if interest.problem.is_empty() { "it takes long" } else { &interest.problem };
        let age = interest.read.map(|read| report.at.saturating_sub(read));
        let read =
            age.map_or("never read".to_owned(), |age| format!("read {} ago", human::span(age)));
        Finding::warning(format!("{gateway}: {read}, not in full: {}", human::reason(why)))
    });
    Outcome::of(late, human::count(readers.len() as u64, "reader"))
}

fn certificates(evidence: &Evidence) -> Outcome {
    // Servers report only when their certificate expires, not when it was issued. The lifetime is
    // that of the certificate which a gateway of the region uses for the broker.
    let life_in = |region: &str| {
        let mut ours = evidence.reports().filter(|report| report.core.region.as_str() == region);
        let own = ours.find_map(|report| {
            report.daemon.certificates.iter().find(|certificate| certificate.of == Use::Broker)
        });
        own.map(|certificate| certificate.life)
    };
    let now = evidence.reports().next().map(|report| report.at).unwrap_or_default();
    let expiring =
        evidence.servers.iter().filter_map(|server| Some((server, server.certificate_end?)));
    let Some(first) = expiring.clone().map(|(_, end)| end).min() else {
        return Outcome::unknown("no server reports when its certificate expires");
    };
    let findings = expiring.filter_map(|(server, end)| {
        let lifetime = Lifetime { end, length: life_in(&server.region) };
        let severity = lifetime.expiry_stage(now)?.into();
        let text = match lifetime.left(now) {
            Duration::ZERO => format!("the certificate of {} has expired", at(server)),
            left => format!("the certificate of {} expires in {}", at(server), human::days(left)),
        };
        Some(Finding::new(severity, text))
    });
    let left = human::days(first.saturating_sub(now));
    Outcome::of(findings, format!("the first expires in {left}"))
}

fn one_cluster(evidence: &Evidence) -> Outcome {
    let mut clusters: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let known = evidence.servers.iter().filter(|server| server.error.is_none());
    for server in known.filter(|server| !server.cluster.is_empty()) {
        clusters.entry(&server.region).or_default().insert(&server.cluster);
    }
    each(evidence, looked_at, |server| {
        let names = clusters.get(server.region.as_str()).filter(|names| names.len() > 1)?;
        let (region, names) = (&server.region, human::list(names));
        Some(Finding::problem(format!("region {region} has the clusters {names}")))
    })
}
