//! A healthy fabric shows nothing as lost, dropped or refused, whatever is asked.

use std::time::Duration;

use antiphon_admin::{Answer, RECORDS_SCHEMA};
use antiphon_cli::resource::{drops, requests};
use antiphon_core::{RegionId, RequestsQuery, RequestsView};
use antiphon_sim::{Chance, Concern, Question, Recipients, Scenario, World, gateway, world_at};
use antiphon_wire::Identity;

/// Two of the regions have a service. One region has another service of its own.
const FABRIC: &str = "about = ''\nseeds = [1]\nrun_for = '300s'\nsettle = '1s'\ntraffic = []\n\
    gateway = { poll = '5s' }\n\
    [regions]\nap = { services = ['registry'] }\neu = { services = ['registry', 'vault'] }\nus = {}\n";
const SEEDS: u64 = 12;
const REQUESTS: usize = 40;
/// The time after which all gateways have read their brokers and know each other.
const BEGIN: Duration = Duration::from_secs(30);
/// The time after which the outcome of every request is known.
const SETTLE: Duration = Duration::from_secs(60);

fn node(chance: &mut Chance, regions: &[RegionId]) -> Identity {
    let region = chance.pick(regions).expect("there are regions");
    // The regions have three nodes each, so the fourth does not exist.
    let name = format!("n{}.{region}.example.net", chance.within(1..=4));
    Identity::try_from(name).expect("a name")
}

fn question(chance: &mut Chance, regions: &[RegionId]) -> Question {
    let whom = match chance.below(6) {
        0 => Recipients::AllNodes,
        1 => Recipients::Node(node(chance, regions)),
        2 => Recipients::Nodes((0..5).map(|_| node(chance, regions)).collect()),
        3 => {
            let region = chance.pick(regions).expect("there are regions").clone();
            let nodes = vec![node(chance, std::slice::from_ref(&region))];
            Recipients::Federated(region, nodes)
        }
        4 => Recipients::Service("registry".parse().expect("an agent")),
        _ => {
            let name = if chance.happens(0.5) { "vault" } else { "nowhere" };
            Recipients::Service(name.parse().expect("an agent"))
        }
    };
    let collective = "mcollective".parse().expect("a collective");
    Question { collective, whom, bytes: 4, answer_bytes: None, ttl: Duration::from_secs(60) }
}

fn names_unknown_node(question: &Question) -> bool {
    let is_unknown = |node: &Identity| node.as_str().starts_with("n4.");
    match &question.whom {
        Recipients::Node(node) => is_unknown(node),
        Recipients::Nodes(nodes) => nodes.iter().any(is_unknown),
        Recipients::AllNodes | Recipients::Federated(..) | Recipients::Service(_) => false,
    }
}

/// Checks what a gateway shows, and returns its records of requests.
fn shown(world: &World, slot: antiphon_sim::Slot, seed: u64) -> Answer<RequestsView> {
    let (gateway, now) = world.gateway(slot).expect("every gateway runs");
    let snapshot = gateway.snapshot(now);
    let dropped = drops::rows(&snapshot);
    assert!(dropped.rows.is_empty(), "seed {seed}: {:?}", dropped.rows);
    let doubt: u64 = snapshot.tallies.iter().map(|one| one.tally.in_doubt + one.pending).sum();
    assert_eq!(doubt, 0, "seed {seed}");
    let wanted = RequestsQuery { limit: usize::MAX, ..RequestsQuery::default() };
    Answer {
        schema: RECORDS_SCHEMA.to_owned(),
        at: now.unix,
        fabric: snapshot.fabric,
        region: snapshot.region,
        gateway: snapshot.gateway,
        content: gateway.requests(&wanted, now),
    }
}

mod slow {
    use super::*;

    #[test]
    fn a_healthy_fabric_shows_no_problem_whatever_is_asked() {
        let plan = Scenario::parse("healthy", FABRIC).and_then(|one| one.plan("healthy", FABRIC));
        let plan = plan.expect("a valid scenario");
        for seed in 1..=SEEDS {
            let mut world = world_at(&plan, seed, gateway, BEGIN);
            let regions = world.watch().regions().to_vec();
            let mut chance = Chance::new(seed, Concern::Plan);
            let mut at = BEGIN;
            let mut asked = Vec::new();
            for _ in 0..REQUESTS {
                let question = question(&mut chance, &regions);
                world.ask(chance.pick(&regions).expect("there are regions"), &question);
                asked.push(question);
                at += chance.between(Duration::ZERO, Duration::from_secs(2));
                world.run_until(at);
            }
            world.run_until(at + SETTLE);
            let said: Vec<_> = world.slots().map(|slot| shown(&world, slot, seed)).collect();
            let mut merged = requests::merge(&said, usize::MAX);
            assert_eq!(merged.len(), REQUESTS, "seed {seed}: every request is listed once");
            // The simulated clients number their requests.
            merged.sort_by(|one, other| one.request.request.cmp(&other.request.request));
            for (one, question) in merged.iter().zip(&asked) {
                let mut problems = requests::Outcome::of(one).problems();
                if names_unknown_node(question) {
                    problems.retain(|problem| !problem.starts_with("no reply from"));
                }
                assert!(problems.is_empty(), "seed {seed}: {problems:?} of {one:?}");
            }
        }
    }
}
