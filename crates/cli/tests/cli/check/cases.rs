//! Faults for a healthy fabric. Each makes one check fail and no other.

use std::time::Duration;

use antiphon_admin::{
    AuditFacts, AuditProblem, AuthorityFacts, BucketStatus, CallerFacts, DelayedSearches,
    DialFacts, EnrolmentFacts, EnrolmentTrouble, OwnCertificate, RefusalFacts, Report, Use,
    VouchedFacts,
};
use antiphon_cli::check::{
    Evidence,
    facts::{Proof, ServerFacts},
};
use antiphon_core::LinkStatus;
use antiphon_core::{
    Alarm, AlarmView, DropExample, DropReason, DropView, Dropped, GatewayState, Incarnation,
    MemberView, ObservedView, Order, OrderView, Priority, Stop,
};

use super::good::AT;

/// A function that adds a fault.
pub(crate) type Break = fn(&mut Evidence);

pub(crate) const NOW: Duration = Duration::from_secs(AT);

/// Returns the report of one gateway.
pub(crate) fn of<'a>(evidence: &'a mut Evidence, gateway: &str) -> &'a mut Report {
    let mut all = evidence.asked.iter_mut().map(|asked| &mut asked.report);
    all.find(|report| report.core.gateway.as_str() == gateway).unwrap()
}

pub(crate) fn first(evidence: &mut Evidence) -> &mut Report {
    &mut evidence.asked[0].report
}

fn server(evidence: &mut Evidence) -> &mut ServerFacts {
    &mut evidence.servers[0]
}

/// Changes what all gateways know about one gateway.
pub(crate) fn everywhere(evidence: &mut Evidence, gateway: &str, change: impl Fn(&mut MemberView)) {
    for asked in &mut evidence.asked {
        let members = asked.report.core.gateways.iter_mut();
        members.filter(|one| one.gateway.as_str() == gateway).for_each(&change);
    }
}

pub(crate) fn drop_now(report: &mut Report, reason: DropReason, to: Option<&str>, subject: &str) {
    let dropped = Dropped {
        reason,
        to: to.map(|to| to.parse().unwrap()),
        subject: subject.to_owned(),
        request: None,
        size: 100,
        count: 3,
    };
    report.core.examples.push(DropExample {
        at: NOW - Duration::from_secs(20),
        from: None,
        dropped,
    });
}

pub(crate) fn raise(report: &mut Report, alarm: Alarm) {
    report.core.alarms.push(AlarmView { alarm });
}

pub(crate) fn refuse(report: &mut Report, place: &str) {
    report.daemon.troubles.refusals.push(RefusalFacts {
        place: place.to_owned(),
        kind: "untrusted".to_owned(),
        detail: "10.0.0.9: its issuer is unknown".to_owned(),
        last: NOW - Duration::from_secs(60),
    });
}

pub(crate) fn dial(report: &mut Report, gateway: Option<&str>, refused: bool) {
    report.daemon.troubles.dials.push(DialFacts {
        gateway: gateway.map(|name| name.parse().unwrap()),
        endpoint: "us-1.example.net:7440".to_owned(),
        refused,
        reason: "connect: no answer".to_owned(),
        cause: antiphon_admin::DialCause::Other,
        count: 4,
        last: NOW,
    });
}

/// Removes the links between `eu` and `us`, so that `ap` lies between them.
fn regions_in_a_line(evidence: &mut Evidence) {
    unlink_regions(evidence, "eu", "us");
    evidence.asked.truncate(1);
    evidence.whole = false;
    // The links to the other region are opening, so LINK-008 does not report them.
    let report = first(evidence);
    for gateway in ["us-1", "us-2"] {
        let mut link = report.core.links[0].clone();
        link.gateway = gateway.parse().unwrap();
        (link.state, link.since) = (LinkStatus::Opening, Duration::from_secs(1));
        report.core.links.push(link);
    }
}

/// Removes the link between two gateways from all reports, as if it had never existed.
fn unlink(evidence: &mut Evidence, one: &str, other: &str) {
    for (us, them) in [(one, other), (other, one)] {
        of(evidence, us).core.links.retain(|link| link.gateway.as_str() != them);
        everywhere(evidence, us, |member| {
            member.adjacencies.retain(|name, _| name.as_str() != them);
        });
    }
}

pub(crate) fn unlink_regions(evidence: &mut Evidence, one: &str, other: &str) {
    for us in [1, 2] {
        for them in [1, 2] {
            unlink(evidence, &format!("{one}-{us}"), &format!("{other}-{them}"));
        }
    }
}

fn expect_no_dials(evidence: &mut Evidence, one: &str, other: &str) {
    for asked in &mut evidence.asked {
        let (region, peers) = (&asked.report.core.region, &mut asked.report.daemon.settings.peers);
        let other = match region.as_str() {
            name if name == one => other,
            name if name == other => one,
            _ => continue,
        };
        let rest = super::good::REGIONS.iter().filter(|name| **name != other);
        *peers = Some(rest.map(|name| name.parse().unwrap()).collect());
    }
}

pub(crate) fn authority() -> AuthorityFacts {
    AuthorityFacts {
        name: "CN=Other CA".to_owned(),
        fingerprint: "33cc".to_owned(),
        not_after: NOW + Duration::from_secs(900 * 24 * 3600),
        not_after_date: "2029-05-16T00:00:00Z".to_owned(),
    }
}

fn settings(evidence: &mut Evidence, change: impl Fn(&mut antiphon_admin::Settings)) {
    evidence.asked.iter_mut().for_each(|asked| change(&mut asked.report.daemon.settings));
}

/// Gives each region its own CA, and lets its gateways vouch for callers of the other regions. All
/// brokers trust all CAs.
pub(crate) fn own_cas(evidence: &mut Evidence) {
    let ca = |region: &str| AuthorityFacts {
        name: format!("CN=CA of {region}"),
        fingerprint: format!("44{region}"),
        ..authority()
    };
    for asked in &mut evidence.asked {
        let region = asked.report.core.region.to_string();
        let trust = &mut asked.report.daemon.trust;
        trust.broker = super::good::REGIONS.map(ca).into();
        trust.broker_issuer = Some(ca(&region));
        let others = super::good::REGIONS.into_iter().filter(|other| *other != region);
        let vouched = others.map(|other| VouchedFacts {
            from: [other.parse().unwrap()].into(),
            proved_by: CallerFacts { authorities: vec![ca(other)], ..CallerFacts::default() },
            ..VouchedFacts::default()
        });
        trust.vouched = vouched.collect();
    }
}

/// Removes the entries of `[[vouch.callers]]` for one region at the gateways of another.
pub(crate) fn forget_callers(evidence: &mut Evidence, at: &str, from: &str) {
    let asked = evidence.asked.iter_mut().map(|asked| &mut asked.report);
    for report in asked.filter(|report| report.core.region.as_str() == at) {
        let vouched = &mut report.daemon.trust.vouched;
        vouched.retain(|entry| !entry.from.iter().any(|region| region.as_str() == from));
    }
}

/// Returns the faults, each with the code of the check that reports it.
pub(crate) fn running() -> Vec<(&'static str, Break)> {
    let mut all = identity();
    all.extend(membership());
    all.extend(links());
    all.extend(routing());
    all.extend(broker());
    all.extend(policy());
    all.extend(runtime());
    all.extend(end_to_end());
    all.extend(super::causes::cases());
    all
}

fn identity() -> Vec<(&'static str, Break)> {
    vec![
        ("IDENT-001", |evidence| {
            first(evidence).daemon.certificate.not_after = NOW + Duration::from_secs(9 * 86_400);
        }),
        ("IDENT-002", |evidence| first(evidence).daemon.certificate.not_after = NOW),
        ("IDENT-003", |evidence| first(evidence).daemon.trust.link.push(authority())),
        ("IDENT-004", |evidence| first(evidence).daemon.trust.broker.push(authority())),
        ("IDENT-004", |evidence| {
            own_cas(evidence);
            forget_callers(evidence, "eu", "ap");
        }),
        ("IDENT-005", |evidence| {
            for asked in &mut evidence.asked {
                asked.report.daemon.trust.link[0].not_after = NOW + Duration::from_secs(86_400);
            }
        }),
        ("IDENT-006", |evidence| refuse(first(evidence), "link")),
        ("IDENT-007", |evidence| refuse(first(evidence), "advert")),
        ("IDENT-013", |evidence| refuse(first(evidence), "caller")),
        ("IDENT-017", |evidence| callers(evidence).open_roots = ["CN=root".to_owned()].into()),
        ("IDENT-014", |evidence| {
            let regions = ["eu", "us"].map(str::to_owned).into();
            first(evidence).daemon.trust.shared_cas.insert("CN=root".to_owned(), regions);
        }),
        ("IDENT-008", |evidence| {
            let gateway = "eu-1".parse().unwrap();
            raise(first(evidence), Alarm::duplicate_gateway(gateway, None));
        }),
        ("IDENT-008", |evidence| {
            let mut twin = evidence.asked[0].clone();
            twin.report.daemon.endpoint = "elsewhere.example.net:7440".to_owned();
            evidence.asked.push(twin);
        }),
        ("IDENT-009", |evidence| first(evidence).daemon.settings.common_name = true),
        ("IDENT-010", |evidence| callers(evidence).authorities.push(authority())),
        ("IDENT-010", |evidence| {
            callers(evidence).issuers.insert("acme".to_owned(), "00ff".to_owned());
        }),
        ("IDENT-011", |evidence| {
            let trouble = EnrolmentTrouble {
                kind: "sealed".to_owned(),
                text: "Vault is sealed".to_owned(),
                since: NOW - Duration::from_secs(600),
            };
            let enrolment = EnrolmentFacts { trouble: Some(trouble), ..EnrolmentFacts::default() };
            first(evidence).daemon.enrolment = Some(enrolment);
        }),
        ("IDENT-012", |evidence| {
            let report = first(evidence);
            let not_after = report.daemon.certificate.not_after;
            report.daemon.certificates.push(OwnCertificate {
                of: Use::Link,
                file: "gateway.pem".to_owned(),
                not_after,
                not_after_date: String::new(),
                fingerprint: String::new(),
                life: Duration::from_secs(90 * 24 * 3600),
                renewals: 0,
                refused: Some("key file gateway-key.pem does not belong to it".to_owned()),
                unverified: None,
                issuers: Vec::new(),
                trusted: Vec::new(),
            });
        }),
    ]
}

fn callers(evidence: &mut Evidence) -> &mut antiphon_admin::CallerFacts {
    first(evidence).daemon.trust.callers.as_mut().unwrap()
}

/// Returns an order by an operator of region us.
pub(super) fn order(stop: Stop) -> OrderView {
    let order = Order {
        stop,
        is_stop: true,
        by: "alice at us-1".to_owned(),
        reason: "a runaway".to_owned(),
        made: NOW - Duration::from_secs(300),
        until: NOW + Duration::from_secs(3600),
        ends: None,
    };
    OrderView::new("us".parse().unwrap(), order)
}

/// Returns what a gateway reports about a collective that it only observes.
fn observed() -> ObservedView {
    ObservedView {
        collective: "mcollective".parse().unwrap(),
        since: None,
        requests: 0,
        elsewhere: 0,
        refused: [].into(),
    }
}

fn membership() -> Vec<(&'static str, Break)> {
    vec![
        ("MEMB-001", |evidence| {
            everywhere(evidence, "us-2", |member| member.state = Some(GatewayState::Starting));
        }),
        ("MEMB-002", |evidence| first(evidence).core.joined = false),
        ("MEMB-003", |evidence| {
            let mut stranger = first(evidence).core.gateways[0].clone();
            stranger.gateway = "us-9".parse().unwrap();
            stranger.endpoint = "us-9.example.net:7440".to_owned();
            (stranger.state, stranger.broker, stranger.advert) = (None, None, None);
            stranger.adjacencies.clear();
            first(evidence).core.gateways.push(stranger);
        }),
        ("MEMB-004", |evidence| {
            first(evidence).core.gateways[0].address_source =
                Some(antiphon_core::AddressSource::Fallback);
        }),
        ("MEMB-005", |evidence| {
            // Gossip and adverts list the gateway, but it died before the command asked.
            let mut dead = first(evidence).core.gateways[0].clone();
            (dead.gateway, dead.route) = ("ap-9".parse().unwrap(), None);
            dead.adjacencies.clear();
            for asked in &mut evidence.asked {
                asked.report.core.gateways.push(dead.clone());
            }
        }),
        ("MEMB-006", |evidence| {
            evidence.asked.truncate(1);
            (evidence.whole, evidence.expect_regions, evidence.expect_gateways) =
                (false, None, None);
            let report = first(evidence);
            report.core.regions.retain(|region| region.ours);
            report.core.gateways.retain(|member| member.region.as_str() == "eu");
            report.core.links.retain(|link| link.region.as_str() == "eu");
            report.daemon.settings.federation.clear();
            report.daemon.settings.named_regions.clear();
            report.daemon.settings.events = None;
            for member in &mut report.core.gateways {
                member.adjacencies.retain(|name, _| name.as_str().starts_with("eu"));
            }
        }),
        ("MEMB-007", |evidence| dial(first(evidence), None, false)),
        ("MEMB-008", |evidence| {
            for gateway in ["eu-1", "eu-2"] {
                of(evidence, gateway).daemon.settings.seeds.clear();
            }
        }),
        ("MEMB-009", |evidence| first(evidence).daemon.gossip.restarts = 1),
        ("MEMB-010", |evidence| evidence.expect_regions = Some(4)),
        ("MEMB-011", |evidence| evidence.expect_gateways = Some(7)),
        ("MEMB-012", |evidence| {
            for asked in &mut evidence.asked {
                asked.report.daemon.troubles.had_sibling = true;
            }
            evidence.expect_gateways = None;
            evidence.asked.retain(|asked| asked.report.core.gateway.as_str() != "us-2");
            for asked in &mut evidence.asked {
                let core = &mut asked.report.core;
                core.gateways.retain(|member| member.gateway.as_str() != "us-2");
                core.links.retain(|link| link.gateway.as_str() != "us-2");
            }
            // Whether a third gateway counts as a route to the only gateway of a region depends on
            // costs.
            let regions = &mut first(evidence).core.regions;
            let us = regions.iter_mut().find(|region| region.region.as_str() == "us").unwrap();
            let route = us.route.as_mut().unwrap();
            let last: std::collections::BTreeSet<_> = ["us-1".parse().unwrap()].into();
            (route.next_hops, route.ends, route.backup) = (last.clone(), last, None);
        }),
        ("MEMB-013", |evidence| {
            everywhere(evidence, "us-1", |member| member.broker = None);
            everywhere(evidence, "us-2", |member| member.broker = None);
        }),
        ("MEMB-014", |evidence| {
            // A new gateway that the first gateway does not know yet.
            let mut new = first(evidence).core.gateways[0].clone();
            (new.gateway, new.broker) = ("ap-9".parse().unwrap(), None);
            new.endpoint = "ap-9.example.net:7440".to_owned();
            new.adjacencies.clear();
            evidence.expect_gateways = None;
            let mut link = first(evidence).core.links[0].clone();
            link.gateway = new.gateway.clone();
            for asked in evidence.asked.iter_mut().skip(1) {
                asked.report.core.gateways.push(new.clone());
                asked.report.core.links.push(link.clone());
            }
        }),
        ("MEMB-015", |evidence| {
            let members = &mut first(evidence).core.gateways;
            members[0].advert.as_mut().unwrap().incarnation = Incarnation(5);
        }),
        ("MEMB-016", |evidence| {
            evidence.silent.insert("us-2".to_owned(), "no answer within 5s".to_owned());
        }),
        ("MEMB-017", |evidence| {
            first(evidence).core.spokes.regions.insert("us".parse().unwrap());
        }),
    ]
}

fn links() -> Vec<(&'static str, Break)> {
    vec![
        ("LINK-001", |evidence| {
            for (us, them) in [("eu-1", "us-1"), ("us-1", "eu-1")] {
                let links = &mut of(evidence, us).core.links;
                let link = links.iter_mut().find(|link| link.gateway.as_str() == them).unwrap();
                (link.state, link.reason) = (LinkStatus::Down, "silent for 3s".to_owned());
            }
        }),
        ("LINK-002", |evidence| {
            let link = &mut first(evidence).core.links[0];
            (link.state, link.since) = (LinkStatus::Opening, Duration::from_secs(60));
        }),
        ("LINK-003", |evidence| {
            everywhere(evidence, "eu-1", |member| {
                member.adjacencies.retain(|name, _| name.as_str() != "us-1");
            });
        }),
        ("LINK-004", |evidence| first(evidence).core.links[0].suppressed = true),
        ("LINK-004", |evidence| first(evidence).core.links[0].penalty = 1500),
        ("LINK-005", |evidence| {
            let (gateway, what) = ("us-1".parse().unwrap(), "acknowledged too much".to_owned());
            raise(first(evidence), Alarm::PeerMisbehaves { gateway, what });
        }),
        ("LINK-006", |evidence| {
            unlink(evidence, "eu-1", "us-1");
            dial(of(evidence, "eu-1"), Some("us-1"), false);
            // Both gateways fail to connect. Otherwise LINK-008 would report the missing link, too.
            dial(of(evidence, "us-1"), Some("eu-1"), false);
        }),
        ("LINK-006", |evidence| {
            let report = of(evidence, "eu-1");
            dial(report, Some("us-1"), false);
            report.daemon.troubles.one_way = std::mem::take(&mut report.daemon.troubles.dials);
        }),
        ("LINK-007", |evidence| {
            unlink(evidence, "eu-1", "us-1");
            dial(of(evidence, "eu-1"), Some("us-1"), true);
            dial(of(evidence, "us-1"), Some("eu-1"), true);
        }),
        ("LINK-008", |evidence| unlink(evidence, "eu-1", "us-1")),
        ("LINK-009", |evidence| {
            let link = &mut first(evidence).core.links[0];
            (link.credit, link.queued) = (0, 4096);
        }),
        ("LINK-010", |evidence| first(evidence).core.links[0].unacknowledged = 30 << 20),
        ("LINK-011", |evidence| first(evidence).daemon.links[0].control.queued = 500),
        ("LINK-004", |evidence| first(evidence).core.links[0].line.silences = 2),
        ("LINK-012", |evidence| {
            let line = &mut first(evidence).core.links[0].line;
            line.loss_permille = Some(100);
            line.lossy = true;
        }),
        ("LINK-013", |evidence| {
            let line = &mut first(evidence).core.links[0].line;
            line.rtt_floor = Some(std::time::Duration::from_millis(80));
            line.queueing = std::time::Duration::from_millis(1800);
        }),
        ("LINK-014", |evidence| first(evidence).daemon.links[0].small_segment_bytes = Some(1200)),
    ]
}

fn routing() -> Vec<(&'static str, Break)> {
    vec![
        ("ROUTE-001", |evidence| {
            let regions = &mut first(evidence).core.regions;
            regions.iter_mut().find(|region| region.region.as_str() == "us").unwrap().route = None;
        }),
        ("ROUTE-002", |evidence| {
            let region = first(evidence).core.regions.last_mut().unwrap();
            let route = region.route.as_mut().unwrap();
            route.next_hops = [route.next_hops.first().unwrap().clone()].into();
        }),
        ("ROUTE-003", regions_in_a_line),
        ("ROUTE-004", |evidence| {
            unlink(evidence, "eu-1", "eu-2");
            // With links that are opening, LINK-006 and LINK-008 do not report the same fault.
            for (us, them) in [("eu-1", "eu-2"), ("eu-2", "eu-1")] {
                dial(of(evidence, us), Some(them), false);
                let dials = &mut of(evidence, us).daemon.troubles.dials;
                dials.last_mut().unwrap().gateway = Some(them.parse().unwrap());
                let link = of(evidence, us).core.links[0].clone();
                let link = antiphon_core::LinkView {
                    gateway: them.parse().unwrap(),
                    state: LinkStatus::Opening,
                    since: Duration::from_secs(1),
                    ..link
                };
                of(evidence, us).core.links.push(link);
            }
        }),
        ("ROUTE-005", regions_in_a_line),
        ("ROUTE-006", |evidence| first(evidence).core.queues[0].bytes = 40 << 20),
        ("ROUTE-006", |evidence| {
            let queue = &mut first(evidence).core.queues[0];
            (queue.priority, queue.bytes) = (Priority::Registration, 15 << 20);
        }),
        ("ROUTE-007", |evidence| {
            for asked in &mut evidence.asked {
                let regions = asked.report.core.regions.iter_mut();
                let eu = regions.filter(|region| region.region.as_str() == "eu");
                eu.for_each(|region| region.collectives.push("mcolective".to_owned()));
            }
        }),
    ]
}

fn broker() -> Vec<(&'static str, Break)> {
    vec![
        ("BROK-001", |evidence| first(evidence).core.broker.up = false),
        ("BROK-002", |evidence| {
            let report = first(evidence);
            report.daemon.broker.connects = 2;
            report.core.broker.since = Duration::from_secs(60);
        }),
        ("BROK-003", |evidence| first(evidence).core.broker.max_payload = 1 << 16),
        ("BROK-004", |evidence| {
            let (operation, subject) = ("subscribe".to_owned(), "mcollective.node.>".to_owned());
            first(evidence).daemon.denied.push(Alarm::PermissionDenied { operation, subject });
        }),
        ("BROK-005", |evidence| {
            let subject = "mcollective.node.n1.example.net";
            drop_now(first(evidence), DropReason::PublishDenied, Some("eu"), subject);
        }),
        ("BROK-006", |evidence| {
            first(evidence).daemon.troubles.lagged = Some(NOW - Duration::from_secs(60));
        }),
        ("BROK-007", |evidence| first(evidence).daemon.broker.intake_bytes = 60 << 20),
        ("BROK-008", |evidence| first(evidence).core.broker.unconfirmed = 8000),
        ("BROK-009", |evidence| {
            let region = "us".parse().unwrap();
            raise(first(evidence), Alarm::NativelyJoined { region });
        }),
        ("BROK-024", |evidence| {
            let (gateway, region) = ("us-2".parse().unwrap(), "us".parse().unwrap());
            raise(first(evidence), Alarm::MisplacedGateway { gateway, region });
        }),
        ("BROK-024", |evidence| {
            // The gateways of one region use the server of another. This looks as if the brokers
            // were joined.
            raise(first(evidence), Alarm::NativelyJoined { region: "us".parse().unwrap() });
            of(evidence, "us-2").core.broker.name = "nats-eu".to_owned();
        }),
        ("BROK-010", |evidence| first(evidence).core.siblings.clear()),
        ("BROK-040", |evidence| {
            first(evidence).core.regions[0].troubles.lost_gateways =
                ["ap-2".parse().unwrap()].into();
        }),
        ("BROK-041", |evidence| {
            first(evidence).core.regions[0].troubles.split_servers =
                ["nats-ap-3".to_owned()].into();
        }),
        ("BROK-042", |evidence| {
            let loss = antiphon_core::NodeLoss { is_unannounced: true, nodes: 200, since: NOW };
            first(evidence).core.regions[0].troubles.node_loss = Some(loss);
        }),
        ("BROK-043", |evidence| first(evidence).daemon.settings.may_lose_percent = Some(50)),
        ("BROK-044", |evidence| {
            first(evidence).daemon.settings.known_for = Some(Duration::from_secs(7 * 86_400));
        }),
        ("BROK-011", |evidence| {
            let server = server(evidence);
            (server.error, server.nodes) = (Some("connection refused".to_owned()), None);
        }),
        ("BROK-012", |evidence| server(evidence).max_pending = 10 << 20),
        ("BROK-013", |evidence| server(evidence).ping_interval = Duration::from_secs(120)),
        ("BROK-014", |evidence| server(evidence).slow_consumers = 2),
        ("BROK-015", |evidence| server(evidence).leaf_nodes = vec!["nats-us".to_owned()]),
        ("BROK-016", |evidence| server(evidence).nats_gateways = vec!["us".to_owned()]),
        ("BROK-017", |evidence| {
            server(evidence).pending.insert("ap ap-1".to_owned(), 30 << 20);
        }),
        ("BROK-018", |evidence| server(evidence).connections = 65_000),
        ("BROK-018", |evidence| {
            let error = "server error: maximum account active connections exceeded";
            first(evidence).daemon.troubles.connection_limit = Some(error.to_owned());
        }),
        ("BROK-019", |evidence| server(evidence).cluster_servers = 3),
        ("BROK-019", |evidence| {
            // Two addresses of a load balancer have led to the same server.
            server(evidence).cluster_servers = 2;
            let url = "http://balancer.example.net:8222".to_owned();
            evidence.servers.push(ServerFacts { url, ..evidence.servers[0].clone() });
        }),
        ("BROK-020", |evidence| {
            let twin = ("mcollective".to_owned(), "n1.us.example.net".to_owned());
            server(evidence).nodes.as_mut().unwrap().insert(twin);
        }),
        ("BROK-020", |evidence| {
            let (identity, region) = ("n1.us.example.net".to_owned(), "us".parse().unwrap());
            raise(first(evidence), Alarm::IdentityInTwoRegions { identity, region });
        }),
        ("BROK-023", |evidence| server(evidence).certificate_end = Some(NOW)),
        ("BROK-025", |evidence| {
            let cost = antiphon_admin::QuestionCost { questions: 200, ..Default::default() };
            let asked = first(evidence).daemon.service_questions.insert(Default::default());
            asked.unserved.insert("aaa_signer".to_owned(), cost);
        }),
        ("BROK-022", |evidence| {
            let interest = &mut first(evidence).core.interest;
            (interest.complete, interest.problem) = (false, "took too long".to_owned());
        }),
        ("BROK-045", |evidence| {
            server(evidence).search_hindrance = Some("has a leaf connection".to_owned());
        }),
        ("BROK-045", |evidence| first(evidence).core.interest.monitors = false),
        ("BROK-045", |evidence| {
            let reason = "http://localhost:8222 may pass discoveries on".to_owned();
            let delayed = DelayedSearches { age: Duration::from_secs(90), reason };
            first(evidence).daemon.troubles.delayed_searches = Some(delayed);
        }),
        ("BROK-021", |evidence| {
            let mut other = evidence.servers[0].clone();
            other.name = "nats-somewhere".to_owned();
            other.cluster = "somewhere".to_owned();
            evidence.servers.push(other);
        }),
    ]
}

fn policy() -> Vec<(&'static str, Break)> {
    vec![
        ("POLI-001", |evidence| {
            for asked in &mut evidence.asked {
                let regions = asked.report.core.regions.iter_mut();
                for region in regions.filter(|region| region.region.as_str() == "us") {
                    region.collectives.clear();
                    region.transit = false;
                }
            }
        }),
        ("POLI-002", |evidence| {
            first(evidence).daemon.settings.collectives.insert("choria".to_owned());
        }),
        ("POLI-003", |evidence| first(evidence).daemon.settings.reply_subjects.clear()),
        ("POLI-004", |evidence| first(evidence).daemon.settings.transit = false),
        ("POLI-005", |evidence| {
            let reason = DropReason::ReplySubjectRefused;
            drop_now(first(evidence), reason, Some("eu"), "my.reports");
        }),
        ("POLI-005", |evidence| {
            let reason = DropReason::ReplySubjectRefused;
            drop_now(first(evidence), reason, None, "mcollective.broadcast.agent.discovery");
        }),
        ("POLI-021", |evidence| {
            first(evidence).daemon.policy.unmatched.push("alice matches no caller".to_owned());
        }),
        ("POLI-022", |evidence| first(evidence).daemon.settings.joined = Some("none".to_owned())),
        ("POLI-022", |evidence| {
            let trust = &mut first(evidence).daemon.settings.transit_trust;
            *trust = Some(["us".parse().unwrap()].into());
        }),
        ("POLI-006", |evidence| {
            settings(evidence, |one| one.reply_subjects.push("_INBOX.>".to_owned()));
        }),
        ("POLI-007", |evidence| {
            settings(evidence, |one| {
                one.federation.insert("paris".to_owned(), "fr".parse().unwrap());
            });
        }),
        ("POLI-008", |evidence| first(evidence).daemon.settings.federation.clear()),
        ("POLI-009", |evidence| {
            first(evidence).daemon.settings.costs.insert("uss".parse().unwrap(), 7);
        }),
        ("POLI-010", |evidence| {
            first(evidence).daemon.settings.named_regions.insert("uss".parse().unwrap());
        }),
        ("POLI-011", |evidence| expect_no_dials(evidence, "eu", "us")),
        ("POLI-016", |evidence| {
            for gateway in ["us-1", "us-2"] {
                let policy = &mut of(evidence, gateway).core.policy.policy;
                policy.accept.otherwise = antiphon_core::policy::Effect::Deny;
            }
        }),
        ("POLI-017", |evidence| {
            let node = ("playground".to_owned(), "n3.ap.example.net".to_owned());
            server(evidence).nodes.as_mut().unwrap().insert(node);
            for asked in &mut evidence.asked {
                let regions = asked.report.core.regions.iter_mut();
                for region in regions.filter(|region| region.region.as_str() != "ap") {
                    region.collectives.push("playground".to_owned());
                }
            }
        }),
        ("POLI-018", |evidence| first(evidence).core.observed.push(observed())),
        ("POLI-019", |evidence| {
            let settings = &mut first(evidence).daemon.settings;
            settings.observe.insert("mcollective".to_owned());
        }),
        ("POLI-019", |evidence| {
            // Both gateways have restarted since the order to forward.
            let mut lifted = order(Stop::Forwarding { collective: observed().collective });
            (lifted.order.is_stop, lifted.holds) = (false, false);
            for gateway in ["us-1", "us-2"] {
                let core = &mut of(evidence, gateway).core;
                core.orders.push(lifted.clone());
                core.observed.push(observed());
            }
        }),
        ("STRM-001", |evidence| {
            let trouble = Some("a halt applies between the two regions".to_owned());
            let status =
                BucketStatus { lag: Duration::from_secs(90), trouble, ..Default::default() };
            first(evidence).daemon.buckets.insert("CONFIG".parse().unwrap(), status);
        }),
        ("STRM-002", |evidence| {
            let status = BucketStatus { local_write: Some("version".into()), ..Default::default() };
            first(evidence).daemon.buckets.insert("CONFIG".parse().unwrap(), status);
        }),
        ("STRM-003", |evidence| {
            for report in evidence.asked.iter_mut().map(|asked| &mut asked.report) {
                let streams = ["KV_CHORIA_LEADER_ELECTION", "KV_CONFIG"];
                report.daemon.streams = Some(streams.map(str::to_owned).into());
                if report.core.region.as_str() == "us" {
                    let copy = [("CONFIG".parse().unwrap(), "eu".parse().unwrap())];
                    report.daemon.settings.buckets.receive = copy.into();
                }
            }
        }),
        ("STRM-004", |evidence| {
            for gateway in ["eu-1", "us-2"] {
                of(evidence, gateway).daemon.streams = Some(["GOVERNOR_backup".to_owned()].into());
            }
        }),
        ("STRM-005", |evidence| {
            let status = BucketStatus { replicas: 1, home_replicas: 3, ..Default::default() };
            first(evidence).daemon.buckets.insert("CONFIG".parse().unwrap(), status);
        }),
        ("STRM-006", |evidence| {
            settings(evidence, |settings| {
                settings.separate_teams = true;
                settings.buckets.send.insert("CONFIG".parse().unwrap());
            });
        }),
        ("POLI-023", |evidence| {
            let events = first(evidence).daemon.settings.events.as_mut();
            events.unwrap().receive.kinds.clear();
        }),
        ("POLI-027", |evidence| first(evidence).daemon.settings.separate_teams = true),
        ("POLI-024", |evidence| {
            settings(evidence, |one| {
                one.events.as_mut().unwrap().receive.from.insert("uss".parse().unwrap());
            });
        }),
        ("POLI-013", |evidence| {
            for asked in &mut evidence.asked {
                let rule = antiphon_core::policy::Rule {
                    name: "no-uss".to_owned(),
                    to: ["uss".parse().unwrap()].into(),
                    ..antiphon_core::policy::Rule::default()
                };
                asked.report.core.policy.policy.export.rules.push(rule);
            }
        }),
        ("POLI-014", |evidence| {
            let rule = antiphon_core::policy::Rule::default();
            first(evidence).core.policy.policy.accept.rules.push(rule);
        }),
        ("POLI-015", |evidence| {
            let collective = "mcollective".parse().unwrap();
            let order = order(Stop::Collective { collective });
            evidence
                .asked
                .iter_mut()
                .for_each(|asked| asked.report.core.orders.push(order.clone()));
            drop_now(first(evidence), DropReason::Halted, None, "mcollective.node.n1.example.net");
        }),
        ("POLI-015", |evidence| {
            let order = order(Stop::Link { with: "eu".parse().unwrap() });
            evidence.asked.iter_mut().for_each(|one| one.report.core.orders.push(order.clone()));
            // Gateways do not advertise links that are held down.
            for asked in &mut evidence.asked {
                for member in &mut asked.report.core.gateways {
                    let other = match member.region.as_str() {
                        "eu" => "us",
                        "us" => "eu",
                        _ => continue,
                    };
                    member.adjacencies.retain(|name, _| !name.as_str().starts_with(other));
                }
            }
        }),
        ("POLI-012", |evidence| {
            let subject = "playground.broadcast.agent.rpcutil";
            drop_now(first(evidence), DropReason::NotExported, None, subject);
        }),
    ]
}

fn runtime() -> Vec<(&'static str, Break)> {
    vec![
        ("RUNT-001", |evidence| first(evidence).daemon.process.open_files = 65_000),
        ("RUNT-040", |evidence| {
            first(evidence).daemon.settings.accepted_warnings = ["MEMB-102".to_owned()].into();
        }),
        ("RUNT-001", |evidence| first(evidence).daemon.process.open_files_max = 256),
        ("RUNT-002", |evidence| first(evidence).daemon.process.memory_bytes = 4 << 30),
        ("RUNT-003", |evidence| first(evidence).daemon.link_overflows = 1),
        ("RUNT-004", |evidence| {
            let view = DropView {
                reason: DropReason::Internal,
                to: None,
                count: 1,
                recent: 1,
                last_five_minutes: 1,
                before_first_link: 0,
            };
            first(evidence).core.drops.push(view);
        }),
        ("RUNT-005", |evidence| {
            let subject = "mcollective.node.n1.us.example.net";
            drop_now(first(evidence), DropReason::NoRoute, Some("us"), subject);
        }),
        ("RUNT-006", |evidence| first(evidence).core.tallies[0].tally.in_doubt = 40),
        ("RUNT-006", |evidence| {
            let counts = antiphon_admin::UnitCounts { created: 30, in_doubt: 4 };
            first(evidence).daemon.troubles.recent_units =
                Some([("us".parse().unwrap(), counts)].into());
        }),
        ("IDENT-032", |evidence| {
            own_cas(evidence);
            first(evidence).daemon.trust.vouched[0].bypassed_whitelist =
                Some(vec!["^alice".to_owned()]);
        }),
        ("IDENT-033", |evidence| first(evidence).daemon.trust.may_sign_certificates = true),
        ("IDENT-034", |evidence| {
            let stale = vec![("/etc/antiphon/crl.pem".into(), "/etc/puppet/ssl/crl.pem".into())];
            evidence.copies = Some(antiphon_cli::check::evidence::Copies::Stale(stale));
        }),
        ("RUNT-007", |evidence| evidence.asked[0].here = Some(NOW - Duration::from_secs(9))),
        ("RUNT-008", |evidence| {
            let clock = &mut first(evidence).daemon.troubles.clock;
            (clock.jumps, clock.last, clock.last_millis) =
                (1, Some(NOW - Duration::from_secs(60)), -7000);
        }),
        ("RUNT-010", |evidence| {
            let problem = AuditProblem { reason: "disk full".to_owned(), since: NOW };
            let audit = AuditFacts { problem: Some(problem), ..AuditFacts::default() };
            first(evidence).daemon.audit = Some(audit);
        }),
        ("RUNT-010", |evidence| {
            first(evidence).daemon.audit = Some(AuditFacts { lost: 3, ..AuditFacts::default() });
        }),
        ("RUNT-010", |evidence| {
            let displaced = Some(Duration::from_secs(3600));
            first(evidence).daemon.audit = Some(AuditFacts { displaced, ..AuditFacts::default() });
        }),
        ("RUNT-020", |evidence| {
            first(evidence).daemon.policy.file = "policy.toml".to_owned();
            first(evidence).daemon.files.policy_changed = true;
        }),
        ("RUNT-020", |evidence| {
            let changes = first(evidence).daemon.files.config.insert(Default::default());
            changes.restart.push("link.listen".to_owned());
        }),
        ("IDENT-020", |evidence| {
            for (gateway, digest) in [("eu-1", "a"), ("eu-2", "a"), ("us-2", "b")] {
                let list = of(evidence, gateway).daemon.regions.insert(Default::default());
                list.digest = digest.to_owned();
            }
            let list = of(evidence, "eu-1").daemon.regions.get_or_insert_default();
            list.conflicts.insert("us".parse().unwrap());
            let list = of(evidence, "us-1").daemon.regions.insert(Default::default());
            let keys = Default::default();
            list.signers.push(antiphon_admin::regions::Signers {
                keys,
                required: 2,
                regions: None,
            });
            list.disputes.insert("us-2".parse().unwrap(), ["ap".parse().unwrap()].into());
        }),
        ("IDENT-021", |evidence| {
            let list = first(evidence).daemon.regions.insert(Default::default());
            list.unlisted.insert("us".parse().unwrap());
        }),
        ("IDENT-030", |evidence| {
            let report = first(evidence);
            report.daemon.certificates.push(OwnCertificate {
                of: Use::Link,
                file: "gateway.pem".to_owned(),
                not_after: report.daemon.certificate.not_after,
                not_after_date: String::new(),
                fingerprint: String::new(),
                life: Duration::from_secs(90 * 24 * 3600),
                renewals: 1,
                refused: None,
                unverified: Some("gateway.pem: its issuer CN=issuing is unknown".to_owned()),
                issuers: Vec::new(),
                trusted: Vec::new(),
            });
        }),
        ("IDENT-031", |evidence| {
            let list = first(evidence).daemon.regions.insert(Default::default());
            let room = antiphon_admin::regions::Room { used: 100, merged: 100 };
            list.crowded = Some([("us".parse().unwrap(), room)].into());
        }),
        ("POLI-030", |evidence| {
            let policy = &mut first(evidence).daemon.policy;
            policy.source = "/etc/antiphon/policy.toml".to_owned();
            policy.is_empty = true;
        }),
        ("IDENT-022", |evidence| {
            let list = first(evidence).daemon.regions.insert(Default::default());
            list.vouched_by_file.insert("us".parse().unwrap());
        }),
        ("RUNT-030", |evidence| {
            first(evidence).core.disagreements.push(antiphon_core::Disagreement {
                gateway: "us-1".parse().unwrap(),
                about: "the order of region us about collective mcollective".to_owned(),
                reason: "it has expired by this gateway's clock: compare the clocks".to_owned(),
                more: 1,
                is_foreign_list: false,
            });
        }),
        ("RUNT-050", |evidence| {
            let name = "broker.eu.example.net".to_owned();
            first(evidence).daemon.host.dns =
                Some(antiphon_admin::SlowLookUp { name, others: 2, ..Default::default() });
        }),
        ("RUNT-051", |evidence| {
            first(evidence).daemon.host.log_problem =
                Some("standard error is not being read".to_owned());
        }),
        ("RUNT-052", |evidence| {
            let file = "/var/lib/antiphon/eu-1.nodes".to_owned();
            first(evidence).daemon.host.disk =
                Some(antiphon_admin::StalledFile { file, lasted: Duration::from_secs(40) });
        }),
        ("RUNT-021", |evidence| {
            first(evidence).daemon.files.orders_problem = Some("disk full".to_owned());
        }),
        ("RUNT-009", |evidence| evidence.asked[0].took = Some(Duration::from_secs(3))),
        ("VERS-001", |evidence| {
            everywhere(evidence, "us-2", |member| member.version = "0.1.1".to_owned());
            of(evidence, "us-2").daemon.version = "0.1.1".to_owned();
        }),
        ("VERS-002", |evidence| {
            // VERS-001 fails too, because the gateways run different releases.
            evidence.asked.iter_mut().for_each(|asked| {
                asked.report.daemon.version = "0.3.0".to_owned();
            });
            evidence.version = "0.3.0".to_owned();
            for asked in &mut evidence.asked {
                let members = asked.report.core.gateways.iter_mut();
                members.for_each(|member| member.version = "0.3.0".to_owned());
            }
            everywhere(evidence, "us-2", |member| member.version = "0.1.0".to_owned());
            of(evidence, "us-2").daemon.version = "0.1.0".to_owned();
        }),
        ("VERS-002", |evidence| {
            everywhere(evidence, "us-2", |member| member.version = "0.1.1".to_owned());
            of(evidence, "us-2").daemon.version = "0.1.1".to_owned();
            first(evidence).daemon.troubles.outdated.push("za-1".parse().unwrap());
        }),
        ("VERS-003", |evidence| evidence.version = "0.1.1".to_owned()),
        ("VERS-004", |evidence| {
            for asked in &mut evidence.asked {
                asked.report.core.broker.version = "2.8.1".to_owned();
            }
            evidence.servers.iter_mut().for_each(|one| one.version = "2.8.1".to_owned());
        }),
        ("VERS-005", |evidence| server(evidence).version = "2.12.0".to_owned()),
    ]
}

fn end_to_end() -> Vec<(&'static str, Break)> {
    vec![
        ("E2E-001", |evidence| evidence.pairs[0].proof = Proof::Silence { known: 2 }),
        ("E2E-002", |evidence| {
            let slowest = Duration::from_millis(90);
            evidence.pairs[0].proof = Proof::Ping { nodes: 1, known: Some(2), slowest };
        }),
        ("E2E-004", |evidence| {
            let reason = "us-1 did not answer".to_owned();
            evidence.pairs[0].proof = Proof::ProbeLost { reason };
        }),
        ("E2E-005", |evidence| {
            evidence.client.copies.insert("n1.us.example.net".to_owned());
        }),
        ("E2E-006", |evidence| evidence.client.discovery_timeout = Duration::from_millis(150)),
        ("E2E-007", |evidence| {
            let slowest = Duration::from_millis(400);
            evidence.client.discovery_window = true;
            evidence.pairs[0].proof = Proof::Ping { nodes: 2, known: Some(2), slowest };
        }),
        ("E2E-009", |evidence| {
            let nodes = server(evidence).nodes.take().unwrap();
            let moved = nodes.into_iter().map(|(_, identity)| ("choria".to_owned(), identity));
            server(evidence).nodes = Some(moved.collect());
        }),
        ("E2E-008", |evidence| {
            evidence.client.errors.insert(String::new(), "cannot connect".to_owned());
        }),
    ]
}
