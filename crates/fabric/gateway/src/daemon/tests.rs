//! Tests of whole gateways in one process, under paused time. They use the production code down to
//! HTTP/2, with a simulated network and simulated brokers.

mod asked;
mod audited;
mod discovered;
mod interrupted;
mod listed;
mod overloaded;
mod reloaded;
mod renewed;
mod replaced;
mod secured;

use std::{collections::BTreeSet, path::Path, sync::Arc};

use antiphon_admin::{Purpose, Report};
use antiphon_broker::{BrokerEvent, Operation, Publication, memory::MemoryLimits};
use antiphon_config::BrokerSection;
use antiphon_core::Incarnation;
use antiphon_identity::PeerIdentity;
use antiphon_testkit::MemoryBroker;
use serde_json::Value;
use tempfile::TempDir;
use tokio::{net::TcpListener, time::Instant};

use super::*;
use crate::{
    clock::Clock,
    config::{Admin, Link, Log, NamingRules, PolicySource},
    credentials::{
        callers::{CallerTrust, Callers},
        certificates::OwnCertificates,
    },
    environment::LinkSource,
    link::memory::MemoryNetwork,
    testing::Authority,
};

const PING: &str = "mcollective.broadcast.agent.discovery";
/// 2026-11-24, and a year later.
const TODAY: Duration = Duration::from_secs(1_795_486_669);
const NEXT_YEAR: Duration = Duration::from_secs(1_827_022_669);

thread_local! {
    /// True while the gateways of this test lose all gossip that they send.
    pub(super) static DROPS_GOSSIP: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// Regions with one broker each, and the gateways in them.
struct Fabric {
    authority: Authority,
    network: MemoryNetwork,
    buses: BTreeMap<String, MemoryBroker>,
    gateways: BTreeMap<String, Daemon>,
    clock: Clock,
    sockets: TempDir,
}

impl Fabric {
    /// Starts these gateways. The first one is the seed of all others.
    async fn of(gateways: &[&str]) -> Self {
        let mut fabric = Self {
            authority: Authority::new(),
            network: MemoryNetwork::new(),
            buses: BTreeMap::new(),
            gateways: BTreeMap::new(),
            clock: Clock::starting_at(TODAY),
            sockets: tempfile::tempdir().unwrap(),
        };
        for gateway in gateways {
            let seeds = gateways.first().filter(|first| *first != gateway);
            fabric.start(gateway, seeds.into_iter().copied().collect()).await;
        }
        fabric
    }

    async fn start(&mut self, gateway: &str, seeds: Vec<&str>) {
        self.start_with(self.config(gateway, seeds)).await;
    }

    async fn start_with(&mut self, config: Config) {
        self.start_at(endpoint(config.gateway.as_str()), config).await;
    }

    async fn start_at(&mut self, address: antiphon_core::Endpoint, config: Config) {
        let name = config.gateway.clone();
        let gateway = name.as_str();
        let region = region_of(gateway);
        let identity =
            PeerIdentity { region: region.to_owned(), gateway: Some(gateway.to_owned()) };
        let place = self.network.add_gateway(address, identity, NEXT_YEAR);
        let memory_bytes_max = usize::try_from(config.intake_bytes).unwrap();
        let limits = MemoryLimits { memory_bytes_max, ..MemoryLimits::default() };
        let environment = Environment {
            jetstream: None,
            clock: self.clock,
            seed: 7,
            broker: self.bus(region).connect_with(gateway, limits),
            monitors: None,
            links: LinkSource::Memory(place),
            enrolment: None,
            certificates: OwnCertificates::default(),
            renewals: Vec::new(),
            state: None,
        };
        let daemon = Box::pin(Daemon::start(config, environment)).await.unwrap();
        self.gateways.insert(gateway.to_owned(), daemon);
    }

    fn config(&self, gateway: &str, seeds: Vec<&str>) -> Config {
        let region = region_of(gateway);
        let uri = format!("antiphon://acme/{region}/{gateway}");
        let (fabric, name) = ("acme".parse().unwrap(), gateway.parse().unwrap());
        let core =
            antiphon_core::Config::new(fabric, region.parse().unwrap(), name, Incarnation(0));
        let auth = antiphon_broker::Auth::Anonymous;
        Config {
            standby: None,
            file: "gateway.toml".into(),
            setup: antiphon_admin::Setup::Manual,
            removed: Vec::new(),
            text: String::new(),
            always_observes: false,
            replace: Default::default(),
            core: antiphon_core::Config {
                seeds: seeds.into_iter().map(endpoint).collect(),
                export: ["mcollective".parse().unwrap()].into(),
                ..core
            },
            broker: crate::config::Broker {
                common: BrokerSection {
                    servers: Vec::new(),
                    handshake_first: false,
                    legacy_certificates: false,
                    auth,
                },
                tls: None,
                monitors: Vec::new(),
            },
            link: Link {
                listen: "127.0.0.1:0".parse().unwrap(),
                advertise: endpoint(gateway),
                tls: self.authority.issue(gateway, &[&uri], &[]).into(),
                proxy: None,
                dial: BTreeMap::new(),
                dial_only: None,
            },
            naming: NamingRules::default(),
            vault: None,
            policy: crate::config::PolicySource::default(),
            vouch: None,
            list_file: None,
            admin: Admin::Unix {
                path: self.sockets.path().join(format!("{gateway}.sock")),
                users: BTreeMap::new(),
            },
            http: None,
            drain_grace: Duration::from_secs(10),
            accepted_warnings: Default::default(),
            intake_bytes: 1 << 20,
            audit: None,
            record: None,
            log: Log { json: false, filter: "info".to_owned() },
            folders: BTreeSet::new(),
            warnings: Vec::new(),
        }
    }

    fn bus(&mut self, region: &str) -> MemoryBroker {
        self.buses.entry(region.to_owned()).or_insert_with(|| MemoryBroker::new(region, 0)).clone()
    }

    async fn report(&self, gateway: &str) -> Box<Report> {
        self.gateways[gateway].shell().report().await.unwrap()
    }

    /// Lets virtual time pass until each gateway's report fulfils the condition.
    async fn until(&self, what: &str, condition: impl Fn(&Report) -> bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        for gateway in self.gateways.keys() {
            loop {
                let report = self.report(gateway).await;
                if condition(&report) {
                    break;
                }
                assert!(Instant::now() < deadline, "timed out: {gateway} {what}: {report:#?}");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }

    async fn until_meshed(&self) {
        let others = self.gateways.len() - 1;
        self.until("is joined and linked to all others", |report| {
            let up = report.core.links.iter().filter(|link| link.state.is_up()).count();
            report.core.joined && up == others
        })
        .await;
    }
}

/// Publishes a message as a client.
fn publish(bus: &MemoryBroker, subject: &str, payload: impl Into<bytes::Bytes>) {
    let message = Publication {
        subject: subject.to_owned(),
        headers: Default::default(),
        payload: payload.into(),
    };
    bus.publish(&message).unwrap();
}

/// Returns true if any connection is in a queue group.
fn is_joined(bus: &MemoryBroker) -> bool {
    bus.interest().iter().any(|subscription| subscription.group.is_some())
}

/// Lets virtual time pass until messages have been published on a subject, and returns them.
async fn published(bus: &MemoryBroker, subject: &str) -> Vec<Publication> {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let found = bus.published_on(subject);
        if !found.is_empty() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out: {subject}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn region_of(gateway: &str) -> &str {
    gateway.rsplit_once('-').unwrap().0
}

fn endpoint(gateway: &str) -> antiphon_core::Endpoint {
    format!("{gateway}.example.net:7440").parse().unwrap()
}

/// Returns recorded messages of real Choria programs: a request, and a node's reply to it.
fn recorded_ping() -> (Value, Value) {
    let text = include_str!("../../../../common/wire/tests/vectors/v1-ping.json");
    let vector: Value = serde_json::from_str(text).unwrap();
    let payload = |index: usize| {
        serde_json::from_str(vector["messages"][index]["payload"].as_str().unwrap()).unwrap()
    };
    (payload(0), payload(1))
}

#[tokio::test(start_paused = true)]
async fn gateways_of_all_regions_link_to_each_other_and_become_ready() {
    let fabric = Fabric::of(&["eu-1", "eu-2", "us-1", "us-2"]).await;
    fabric.until_meshed().await;
    // Links and gossip spread separately: a link may be up before the record of its peer arrives.
    fabric.until("knows all others", |report| report.daemon.gossip.members == 3).await;
    let report = fabric.report("us-2").await;
    assert_eq!(report.daemon.links.len(), 3);
    assert_eq!(report.core.regions.len(), 2);
    assert!(report.daemon.refusals.is_empty(), "{:?}", report.daemon.refusals);
    let json = serde_json::to_vec(&report).unwrap();
    assert_eq!(serde_json::from_slice::<Report>(&json).unwrap(), *report);
}

#[tokio::test(start_paused = true)]
async fn a_request_reaches_the_other_region_and_the_reply_comes_back() {
    let mut fabric = Fabric::of(&["eu-1", "us-1"]).await;
    fabric.until_meshed().await;
    let (eu, us) = (fabric.bus("eu"), fabric.bus("us"));
    let (request, mut reply) = recorded_ping();
    let reply_to = request["headers"]["reply-to"].as_str().unwrap();

    publish(&eu, PING, request.to_string());
    let arrived: Value = serde_json::from_slice(&published(&us, PING).await[0].payload).unwrap();
    assert_eq!(arrived["data"], request["data"]);
    assert_eq!(arrived["headers"]["reply-to"], "choria.federation.us.collective");

    reply["headers"]["federation"] = arrived["headers"]["federation"].clone();
    publish(&us, "choria.federation.us.collective", reply.to_string());
    let answer = published(&eu, reply_to).await;
    assert_eq!(answer.len(), 1);
    let received: Value = serde_json::from_slice(&answer[0].payload).unwrap();
    assert_eq!(received["data"], reply["data"]);
    assert_eq!(received["headers"].get("federation"), None);
    assert_eq!(answer[0].headers[0].0, antiphon_core::MARK);
    fabric
        .until("has an account without open units", |report| {
            report.core.tallies.iter().all(|view| view.pending == 0 && view.tally.delivered == 1)
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_drained_gateway_leaves_its_queue_groups_and_closes_its_links() {
    let mut fabric = Fabric::of(&["eu-1", "us-1"]).await;
    fabric.until_meshed().await;
    let mut leaving = fabric.gateways.remove("us-1").unwrap();
    leaving.shell().drain(None).await.unwrap();
    leaving.wait().await.unwrap();
    assert!(!is_joined(&fabric.bus("us")));
    fabric
        .until("knows that it left", |report| {
            report.core.links.iter().all(|link| !link.state.is_up())
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_killed_gateway_comes_back_with_a_new_incarnation() {
    let mut fabric = Fabric::of(&["eu-1", "us-1"]).await;
    fabric.until_meshed().await;
    let before = fabric.report("us-1").await.core.incarnation;
    drop(fabric.gateways.remove("us-1"));
    fabric
        .until("has lost its link", |report| {
            report.core.links.iter().all(|link| !link.state.is_up())
        })
        .await;
    fabric.start("us-1", vec!["eu-1"]).await;
    fabric.until_meshed().await;
    assert!(fabric.report("us-1").await.core.incarnation > before);
}

#[tokio::test(start_paused = true)]
async fn an_adapter_that_exits_unexpectedly_ends_the_gateway() {
    let mut fabric = Fabric::of(&["eu-1"]).await;
    let mut daemon = fabric.gateways.remove("eu-1").unwrap();
    fabric.bus("eu").abandon_connections();
    let ended = daemon.wait().await;
    assert!(matches!(ended, Err(DaemonError::Shell(ShellError::BrokerEnded))), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn a_lone_gateway_joins_after_its_wait() {
    let mut fabric = Fabric::of(&["eu-1"]).await;
    assert!(!fabric.report("eu-1").await.core.joined);
    fabric.until("is joined", |report| report.core.joined).await;
    let bus = fabric.bus("eu");
    assert!(is_joined(&bus));
    let beacon = "antiphon.beacon.acme.eu.eu-1";
    assert!(!published(&bus, beacon).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn denied_subscriptions_and_forged_beacons_are_in_the_report() {
    let mut fabric = Fabric::of(&["eu-1"]).await;
    fabric.until("is joined", |report| report.core.joined).await;
    let bus = fabric.bus("eu");
    let subject = || "mcollective.node.>".to_owned();
    bus.report(|| BrokerEvent::PermissionDenied {
        operation: Operation::Subscribe,
        subject: subject(),
    });
    publish(&bus, "antiphon.beacon.acme.eu.eu-2", "no beacon");
    fabric
        .until("reports both", |report| {
            let refused =
                report.daemon.refusals.get("beacon").and_then(|kinds| kinds.get("malformed"));
            report.daemon.denied.len() == 1 && refused == Some(&1)
        })
        .await;
    bus.report(|| BrokerEvent::SubscriptionAllowed { subject: subject() });
    fabric.until("reports no denied subscription", |report| report.daemon.denied.is_empty()).await;
}

const QUIET: &str = "[[accept]]\nname = \"quiet\"\nagents = [\"discovery\"]\neffect = \"deny\"\n";

fn accept_rules(report: &Report) -> usize {
    report.core.policy.policy.accept.rules.len()
}

#[tokio::test(start_paused = true)]
async fn a_new_policy_applies_at_once_and_an_invalid_one_changes_nothing() {
    let mut fabric = Fabric::of(&["eu-1", "us-1"]).await;
    fabric.until_meshed().await;
    let (eu, us) = (fabric.bus("eu"), fabric.bus("us"));
    let (request, _) = recorded_ping();
    publish(&eu, PING, request.to_string());
    published(&us, PING).await;
    let policies = fabric.gateways["us-1"].policies().clone();
    let quiet = || ("quiet.toml".to_owned(), QUIET.to_owned());
    let tried = policies.apply(quiet(), Purpose::Try, "ops").await.unwrap();
    assert!(!tried.applied && tried.problems.is_empty());
    assert_eq!(tried.trial.changes.len(), 1, "{tried:?}");
    assert_eq!(accept_rules(&*fabric.report("us-1").await), 0, "nothing has changed");

    assert!(policies.apply(quiet(), Purpose::Apply, "ops").await.unwrap().applied);
    publish(&eu, PING, request.to_string());
    fabric
        .until("has seen it refused", |report| {
            report.core.region.as_str() == "eu"
                || report.core.drops.iter().any(|drop| drop.reason.label() == "policy-accept")
        })
        .await;
    assert_eq!(us.published_on(PING).len(), 1);

    let bad = ("bad.toml".to_owned(), "[[accept]]\n".to_owned());
    let refused = policies.apply(bad, Purpose::Apply, "ops").await.unwrap();
    assert!(!refused.applied);
    assert!(refused.problems[0].starts_with("bad.toml:1: accept.0."), "{refused:?}");
    let report = fabric.report("us-1").await;
    assert_eq!(accept_rules(&report), 1);
    let facts = &report.daemon.policy;
    assert_eq!((facts.source.as_str(), facts.by.as_str()), ("quiet.toml", "ops"));
    assert_eq!(facts.refused.as_ref().unwrap().source, "bad.toml");
}

#[tokio::test(start_paused = true)]
async fn the_configured_policy_is_read_again() {
    let fabric = Fabric::of(&["eu-1"]).await;
    let file = fabric.sockets.path().join("policy.toml");
    let shell = fabric.gateways["eu-1"].shell().clone();
    let ca =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../common/wire/tests/vectors/keys/ca.pem");
    let callers = CallerTrust { ca: Some(ca), ..CallerTrust::default() };
    let callers = Arc::new(Callers::load(callers).unwrap());
    let source = PolicySource {
        file: Some(file.clone()),
        callers: Some(callers),
        ..PolicySource::default()
    };
    let policies = Policies::new(source, shell);
    let missing = policies.reload(Purpose::Apply, "SIGHUP").await.unwrap();
    assert!(missing.problems[0].contains("cannot be read"), "{missing:?}");
    std::fs::write(&file, QUIET).unwrap();
    assert!(policies.reload(Purpose::Apply, "SIGHUP").await.unwrap().applied);
    let report = fabric.report("eu-1").await;
    assert_eq!((accept_rules(&report), report.daemon.policy.refused.is_none()), (1, true));
    let callers = report.daemon.trust.callers.as_ref().expect("the CAs that prove callers");
    assert_eq!(callers.authorities.len(), 1);
    std::fs::write(&file, "accept = 3").unwrap();
    assert!(!policies.reload(Purpose::Apply, "SIGHUP").await.unwrap().applied);
    assert_eq!(accept_rules(&*fabric.report("eu-1").await), 1);
}

#[tokio::test(start_paused = true)]
async fn reload_without_a_policy_file_leaves_no_fault() {
    let fabric = Fabric::of(&["eu-1"]).await;
    let outcome =
        fabric.gateways["eu-1"].policies().reload(Purpose::Apply, "SIGHUP").await.unwrap();
    assert!(!outcome.applied && outcome.problems[0].contains("no policy file is configured"));
    assert_eq!(fabric.report("eu-1").await.daemon.policy.refused, None);
}
