//! Checks of the brokers' servers, through their monitoring ports.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::{Report, Settings, Setup, Use};
use antiphon_core::Alarm;
use antiphon_identity::{Lifetime, puppet_ca::GATEWAY_SUFFIX};

use super::{
    Advice, Check, Evidence, Finding, Outcome, Test, coverage, evidence::percent,
    facts::ServerFacts,
};
use crate::output::{CommandLine, human};

/// Smallest `max_pending` without a warning: nats-server's default of 64 MB, which holds some
/// 60,000 replies of 1 kB.
pub(super) const MAX_PENDING_MIN: u64 = 64 << 20;
/// The advice for a `max_pending` that is too small.
pub(super) const RAISE_MAX_PENDING: &str = "raise max_pending in nats-server's configuration, for \
    example to 128MB; with GOMEMLIMIT, the server needs 512 MiB of memory, 75 KiB for each \
    node, and 11 times max_pending for each gateway: docs/reference/broker.md#memory";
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
        title: "Monitoring endpoints respond",
        meaning: "A monitoring endpoint in [broker] monitors does not respond. Checks that need it \
                  stay unknown for that server.",
        next: Advice::hint(
            "open the port with plugin.choria.stats_port and stats_address in Choria's broker, or \
             with http in nats-server; correct [broker] monitors; or run this command on the \
             gateway's host",
        ),
        test: Test::Running(answers),
    },
    Check {
        code: "BROK-012",
        title: "max_pending is 64 MB or more",
        meaning: "A server's max_pending is below 64 MB. A gateway receives a whole region's \
                  replies. If its backlog exceeds this limit, the server disconnects it as a slow \
                  consumer, and the data is lost.",
        next: Advice::hint(RAISE_MAX_PENDING),
        test: Test::Running(max_pending),
    },
    Check {
        code: "BROK-013",
        title: "ping_interval is 30 s or less, where it can be set",
        meaning: "A server pings its clients too rarely. A gateway that hangs keeps getting its \
                  share of requests, which are lost, until the server disconnects it. That takes \
                  three to four intervals, or six to eight minutes by default. Choria's broker has \
                  no such setting, and is exempt.",
        next: Advice::hint("set ping_interval: \"5s\" in nats-server's configuration"),
        test: Test::Running(ping_interval),
    },
    Check {
        code: "BROK-014",
        title: "No client was a slow consumer",
        meaning: "Since it started, the server has disconnected gateways, nodes or other clients \
                  for reading too slowly. Their pending data was lost.",
        next: Advice::hint(
            "curl 'MONITOR/connz?state=closed' lists them, with the reason \"Slow Consumer\"",
        ),
        test: Test::Running(slow_consumers),
    },
    Check {
        code: "BROK-015",
        title: "No leaf nodes",
        meaning: "Leaf nodes are connected to a broker. If they lead to another region's broker, \
                  both brokers receive the same requests (BROK-009). Leaf nodes that only connect \
                  Choria nodes are fine.",
        next: Advice::hint(
            "curl MONITOR/leafz lists them; disconnect those that lead to a broker of another \
             region",
        ),
        test: Test::Running(leaf_nodes),
    },
    Check {
        code: "BROK-016",
        title: "No NATS gateways",
        meaning: "NATS gateways join a broker with other clusters. If one of these is another \
                  region's broker, both receive the same requests (BROK-009).",
        next: Advice::hint(
            "curl MONITOR/gatewayz lists them; disconnect any that lead to another region's broker",
        ),
        test: Test::Running(nats_gateways),
    },
    Check {
        code: "BROK-017",
        title: "Gateways have little backlog in their brokers",
        meaning: "A gateway reads too slowly, and has a large backlog in a server. If that exceeds \
                  max_pending, the server disconnects the gateway.",
        next: Advice::hint(
            "run antiphon status on that gateway; request large replies in batches; with \
             nats-server, raise max_pending if it has the memory: docs/reference/broker.md#memory-and-connections",
        ),
        test: Test::Running(pending),
    },
    Check {
        code: "BROK-018",
        title: "Servers have room for clients",
        meaning: "A server is close to max_connections, at which it rejects new clients, including \
                  gateways. A gateway that finds its server or account full closes its extra \
                  connections for replies, and may then lose replies in a large burst. That second \
                  finding is only advice.",
        next: Advice::hint(
            "raise max_connections for the server or the account: allow 18 per gateway, plus nodes \
             and clients; Choria's broker has a fixed limit, so add a broker",
        ),
        test: Test::Running(connections),
    },
    Check {
        code: "BROK-019",
        title: "Every server of a cluster is monitored",
        meaning: "[broker] monitors does not cover the whole cluster: some servers are missing, or \
                  are behind a load balancer. The gateway cannot see their nodes, so requests for \
                  single nodes go to more regions than necessary. If each gateway is meant to read \
                  only its local server, this is only advice.",
        next: Advice::hint(
            "list each server's own monitoring endpoint in [broker] monitors, not a load balancer",
        ),
        test: Test::Running(whole_clusters),
    },
    Check {
        code: "BROK-020",
        title: "No identity is in two regions",
        meaning: "Nodes in two regions have the same identity. Both run any action that is sent to \
                  that name, and the client gets two replies.",
        next: Advice::hint(
            "run choria inventory NAME in both regions; rename one node, or stop the copy",
        ),
        test: Test::Running(identities),
    },
    Check {
        code: "BROK-021",
        title: "A region's monitored servers form one cluster",
        meaning: "The servers in a region's [broker] monitors belong to different clusters. \
                  Messages published in one do not reach the other.",
        next: Advice::hint(
            "give each cluster its own region name; correct [broker] servers and monitors",
        ),
        test: Test::Running(one_cluster),
    },
    Check {
        code: "BROK-022",
        title: "Node lists are complete and current",
        meaning: "A gateway could not read every server's monitoring endpoint in its last two \
                  polls. Until it can, this region also receives requests for single nodes \
                  elsewhere, and requests to services may not leave it.",
        next: Advice::run_and(
            "antiphon collectives",
            " ",
            "shows the age of the lists; [broker] monitors must list each server's own address, \
             not a load balancer, and each must respond",
        ),
        test: Test::Running(interest),
    },
    Check {
        code: "BROK-023",
        title: "Servers use renewed certificates",
        meaning: "A broker's certificate has expired or expires soon, by the limits of IDENT-001. \
                  A running broker does not notice renewed files. Once the certificate expires, \
                  new connections fail.",
        next: Advice::hint(
            "renew its files; then restart Choria's brokers one at a time, or run nats-server \
             --signal reload",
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
        return Outcome::unknown(NO_ANSWER).independent();
    }
    let outcome = Outcome::of(servers.iter().filter_map(|server| judge(server)), good(&servers));
    outcome.lacking(coverage::unread_servers(evidence)).independent()
}

pub(super) fn at(server: &ServerFacts) -> String {
    let ServerFacts { name, url, region, .. } = server;
    let name = if name.is_empty() { url } else { name };
    format!("server {name} of region {region}")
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
        })
        .independent();
    }
    let findings = evidence.servers.iter().filter_map(|server| {
        let error = server.error.as_ref()?;
        Some(Finding::warning(format!(
            "cannot read the monitoring port {} of region {}: {error}",
            server.url, server.region
        )))
    });
    let asked = human::count(evidence.servers.len() as u64, "server");
    let elsewhere = coverage::names(elsewhere);
    let elsewhere = elsewhere.map(|urls| format!("only gateways on other hosts can reach {urls}"));
    let gap = elsewhere.or_else(|| coverage::unasked_brokers(evidence));
    Outcome::of(findings, asked).lacking(gap).independent()
}

fn max_pending(evidence: &Evidence) -> Outcome {
    let least = |servers: &[&ServerFacts]| {
        let least = servers.iter().map(|server| server.max_pending).min().unwrap_or_default();
        human::bytes(least)
    };
    each(evidence, least, |server| {
        let size = human::bytes(server.max_pending);
        (server.max_pending < MAX_PENDING_MIN)
            .then(|| Finding::warning(format!("max_pending is only {size} at {}", at(server))))
    })
}

fn ping_interval(evidence: &Evidence) -> Outcome {
    let longest = |_: &[&ServerFacts]| longest_ping_interval(&evidence.servers);
    each(evidence, longest, |server| {
        let interval = human::span(server.ping_interval);
        pings_rarely(server).then(|| {
            Finding::warning(format!(
                "ping_interval is {interval} at {}, so a gateway that hangs is noticed late",
                at(server)
            ))
        })
    })
}

/// Returns true if the server's `ping_interval` is too long, and an operator can change it.
pub(super) fn pings_rarely(server: &ServerFacts) -> bool {
    server.ping_interval > PING_INTERVAL_MAX && !server.is_choria
}

/// Describes the longest `ping_interval` of the servers.
pub(super) fn longest_ping_interval(servers: &[ServerFacts]) -> String {
    let longest = servers.iter().max_by_key(|server| server.ping_interval);
    let fixed = longest.filter(|server| server.is_choria).map(|_| ", fixed in Choria's broker");
    let interval = longest.map(|server| server.ping_interval).unwrap_or_default();
    human::span(interval) + fixed.unwrap_or_default()
}

fn slow_consumers(evidence: &Evidence) -> Outcome {
    each(evidence, looked_at, |server| {
        let count = human::count(server.slow_consumers, "client");
        (server.slow_consumers > 0).then(|| {
            let look = read_page(server, "/connz?state=closed")
                .words(" (reason \"Slow Consumer\")")
                .words("; a restart of that server ends this finding, or [check] accept");
            Finding::warning(format!(
                "{} has disconnected {count} for reading too slowly",
                at(server)
            ))
            .next(look)
        })
    })
}

fn leaf_nodes(evidence: &Evidence) -> Outcome {
    each(evidence, looked_at, |server| {
        let names = human::list(server.leaf_nodes.iter().take(NAMED_MAX));
        (!server.leaf_nodes.is_empty()).then(|| {
            Finding::warning(format!(
                "{} has leaf nodes, which may join it with another region: {names}",
                at(server)
            ))
            .next(read_page(server, "/leafz"))
        })
    })
}

fn nats_gateways(evidence: &Evidence) -> Outcome {
    each(evidence, looked_at, |server| {
        let names = human::list(server.nats_gateways.iter().take(NAMED_MAX));
        (!server.nats_gateways.is_empty()).then(|| {
            Finding::warning(format!(
                "NATS gateways join {} with other clusters: {names}",
                at(server)
            ))
            .next(read_page(server, "/gatewayz"))
        })
    })
}

fn pending(evidence: &Evidence) -> Outcome {
    each(evidence, looked_at, |server| {
        let share = |bytes: u64| percent(bytes, server.max_pending).unwrap_or_default();
        let (name, bytes) = server.pending.iter().max_by_key(|(_, bytes)| **bytes)?;
        let waiting = human::bytes(*bytes);
        (share(*bytes) > PENDING_WARNING).then(|| {
            Finding::warning(format!(
                "{waiting} wait at {} for the gateway {name}, which reads too slowly",
                at(server)
            ))
        })
    })
}

fn connections(evidence: &Evidence) -> Outcome {
    // Only a gateway's own report shows that its account is full.
    let mut outcome = Outcome { independent: false, ..full_servers(evidence) };
    outcome.findings.extend(evidence.reports().filter_map(|report| {
        let error = human::reason(report.daemon.troubles.connection_limit.as_ref()?);
        Some(Finding::advice(format!(
            "{} has closed its readers to leave connections for nodes: {error}",
            report.core.gateway
        )))
    }));
    outcome
}

fn full_servers(evidence: &Evidence) -> Outcome {
    each(evidence, looked_at, |server| {
        let share = percent(server.connections, server.connections_max).unwrap_or_default();
        (share >= CONNECTIONS_WARNING).then(|| {
            let (count, most) = (server.connections, server.connections_max);
            Finding::warning(format!(
                "{} has {count} clients, and accepts at most {most}",
                at(server)
            ))
        })
    })
}

fn whole_clusters(evidence: &Evidence) -> Outcome {
    let mut outcome = partly_read_clusters(evidence);
    let lacking = evidence.reports().filter(|report| lacks_own_monitor(&report.daemon.settings));
    if let Some(names) = coverage::names(lacking.map(|report| &report.core.gateway)) {
        let text = format!(
            "no monitoring port is read by {names}, so clients cannot name the nodes that they miss there"
        );
        outcome.findings.push(Finding::advice(text).next(
            "on each of these machines, with 0.6.0 or later, run antiphon config new --install",
        ));
    }
    outcome
}

/// Returns true if the installer has set a gateway of a cluster up without monitors, as 0.5.0 does.
fn lacks_own_monitor(settings: &Settings) -> bool {
    let machines = settings.named_hosts.iter().filter(|name| !name.ends_with(GATEWAY_SUFFIX));
    settings.setup() == Setup::Installer && settings.monitors.is_empty() && machines.count() > 1
}

fn partly_read_clusters(evidence: &Evidence) -> Outcome {
    each(evidence, looked_at, |server| {
        let (region, there) = (&server.region, server.cluster_servers);
        let ours = evidence.reports().filter(|report| report.core.region.as_str() == region);
        if let Some(unread) = ours.filter_map(|report| report.daemon.unread_servers).min() {
            return (unread > 0).then(|| {
                Finding::advice(format!(
                    "no gateway reads {unread} of the {there} servers of region {region}, so its list of nodes is partial"
                ))
                .next("run a gateway on each broker machine, with that machine's port in [broker] monitors")
            });
        }
        let asked = evidence.servers_of(region).count() as u64;
        // BROK-011 reports those that do not answer.
        let failed = evidence.servers_of(region).filter(|server| server.error.is_some());
        let known = coverage::servers_read(evidence, region) + failed.count() as u64;
        (there > known).then(|| {
            let twice = if asked > known { ": several addresses lead to one server" } else { "" };
            Finding::warning(format!(
                "[broker] monitors leads to only {known} of the {there} servers of region {region}{twice}"
            ))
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
    if listed.is_empty() && homes.is_empty() && evidence.listed.regions.is_empty() {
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
        Finding::problem(format!(
            "nodes with the identity {identity} are connected in regions {regions}"
        ))
        .next(Advice::hint("run ").line(&inventory).words(" in each of these regions"))
    });
    let more = twice.len().saturating_sub(NAMED_MAX);
    let more = (more > 0)
        .then(|| Finding::problem(format!("{more} more identities are connected in two regions")));
    let gap = unlisted_regions(evidence).or_else(|| doubtful_identities(evidence, &homes));
    let nodes = evidence.nodes().map(|(.., identity)| identity).chain(homes.keys().copied());
    let nodes = human::count(nodes.collect::<BTreeSet<_>>().len() as u64, "node");
    Outcome::of(findings.chain(more), nodes).lacking(gap).independent()
}

/// Describes the regions whose nodes nothing has compared with those of the others.
fn unlisted_regions(evidence: &Evidence) -> Option<String> {
    let regions = evidence.region_names();
    if regions.len() < 2 {
        return None;
    }
    let unlisted = regions.into_iter().filter(|region| {
        let mut reports = evidence.reports().filter(|report| report.core.region == **region);
        let mut lists = evidence.listed.regions.iter().filter(|list| list.region == **region);
        !coverage::is_listed(evidence, region.as_str())
            && !lists.any(|list| list.problem.is_empty())
            // A gateway that reads all servers compares its nodes with the hints of other regions.
            && !reports.any(|report| report.core.interest.complete)
    });
    coverage::regions(unlisted).map(|names| format!("the nodes of {names} are not all known"))
}

/// Describes the identities that only the lists of gateways show in two regions. That proves nothing,
/// because a node may have moved since a list was made.
fn doubtful_identities(
    evidence: &Evidence,
    proven: &BTreeMap<&str, BTreeSet<&str>>,
) -> Option<String> {
    let mut homes = BTreeMap::new();
    let twice = evidence.nodes().filter(|(region, _, identity)| {
        *homes.entry(*identity).or_insert(*region) != *region
            && proven.get(identity).is_none_or(|regions| regions.len() < 2)
    });
    let names = coverage::names(twice.map(|(.., identity)| identity).collect::<BTreeSet<_>>())?;
    Some(format!("the gateways list {names} in two regions; run choria inventory in both"))
}

/// Returns true if a gateway reads its region's monitoring ports, and has had the time for that.
pub(super) fn should_have_read(Report { core, .. }: &Report) -> bool {
    let interest = &core.interest;
    // Without a broker connection nothing can be read, and BROK-001 reports that.
    interest.monitors && interest.reads && core.broker.up && core.broker.since > FIRST_READING
}

fn interest(evidence: &Evidence) -> Outcome {
    let readers: Vec<_> = evidence.reports().filter(|report| should_have_read(report)).collect();
    if readers.is_empty() {
        let begins = evidence.reports().any(|report| report.core.interest.monitors);
        return Outcome::unknown(if begins {
            "the gateways have only just connected to their brokers; check again in a minute"
        } else {
            "no gateway reads a broker's monitoring ports"
        });
    }
    // BROK-019 judges the gateways that leave servers to their siblings.
    let alone = readers.iter().filter(|report| report.daemon.unread_servers.is_none());
    let late = alone.filter(|report| !report.core.interest.complete).map(|report| {
        let (gateway, interest) = (&report.core.gateway, &report.core.interest);
        let why = match interest.problem.as_str() {
            "" => "reading the monitoring ports takes long".to_owned(),
            problem => human::reason(problem),
        };
        let age = interest.read.map(|read| report.at.saturating_sub(read));
        let read = age.map(|age| format!(" (last attempt {} ago)", human::span(age)));
        let read = read.unwrap_or_default();
        Finding::warning(format!(
            "{gateway} has no complete list of its region's nodes{read}: {why}"
        ))
    });
    let mut unread = evidence.region_names();
    unread.retain(|region| !readers.iter().any(|report| report.core.region == **region));
    let unread = coverage::regions(unread)
        .map(|names| format!("no gateway is known to list the nodes of {names}"));
    Outcome::of(late, human::count(readers.len() as u64, "region")).lacking(unread).independent()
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
        return Outcome::unknown(
            "no broker reports when its certificate expires, which needs TLS and NATS 2.12, as in Choria 0.30",
        )
        .independent();
    };
    let findings = expiring.filter_map(|(server, end)| {
        let lifetime = Lifetime { end, length: life_in(&server.region) };
        let severity = lifetime.expiry_stage(now)?.into();
        let text = match lifetime.left(now) {
            Duration::ZERO => format!("the certificate of {} has expired", at(server)),
            left => format!("the certificate of {} expires in {}", at(server), human::days(left)),
        };
        // Choria's broker cannot reload, and SIGHUP would end it.
        Some(Finding::new(severity, text).next(if server.is_choria {
            "renew its files; then run systemctl restart choria-broker, on one broker at a time: \
             docs/maintain.md#restart-a-broker"
        } else {
            "run nats-server --signal reload on that server, after renewing its files"
        }))
    });
    let left = human::days(first.saturating_sub(now));
    let undated = evidence.servers.iter();
    let undated =
        undated.filter(|server| server.error.is_none() && server.certificate_end.is_none());
    let undated =
        coverage::names(undated.map(at)).map(|names| format!("no expiry is reported by {names}"));
    let outcome = Outcome::of(findings, format!("the first expires in {left}"));
    outcome.lacking(undated).lacking(coverage::unread_servers(evidence)).independent()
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
        Some(Finding::problem(format!(
            "the monitored servers of region {region} belong to different clusters: {names}"
        )))
    })
}
