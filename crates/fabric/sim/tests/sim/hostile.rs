//! A compromised node, and a region that turns against the others.

use std::time::Duration;

use antiphon_core::{
    Action, Control, DropReason, Event, Gateway, LinkFact, Now, OrderGiven, RequestsQuery,
    Snapshot, Stop,
    policy::{Direction, Effect, Policy, Rule},
};
use antiphon_sim::{
    Invariant, Machine, Make, Question, Recipients, Scenario, Slot, World, build, gateway,
};
use antiphon_wire::Identity;

/// The siblings of `us` learn of a request later than a node could publish it again.
const NODE_WORLD: &str = "regions = { eu = { gateways = 1 }, us = {}, ap = { gateways = 1 } }\n\
                          links = [{ between = ['us-1', 'us-2'], latency = '10ms' }]";
/// The shortest path between `eu` and `us` leads through `xx`.
const REGION_WORLD: &str = "regions = { eu = {}, us = {}, xx = { gateways = 1 } }\n\
                            links = [{ between = ['eu', 'us'], latency = '100ms' }, \
                            { between = ['eu', 'xx'], latency = '1ms' }, \
                            { between = ['us', 'xx'], latency = '1ms' }]";

fn world(text: &str, make: Make) -> World {
    let text = format!("about = ''\nseeds = [1]\nrun_for = '60s'\ntraffic = []\n{text}");
    build(&Scenario::parse("hostile", &text).unwrap().plan("hostile", &text).unwrap(), 1, make)
}

fn wait(world: &mut World, seconds: u64) {
    world.run_until(world.now().mono + Duration::from_secs(seconds));
}

fn node(region: &str) -> Identity {
    format!("n1.{region}.example.net").parse().unwrap()
}

fn slots(world: &World, region: &str) -> Vec<Slot> {
    world.slots().filter(|slot| world.config(*slot).region.as_str() == region).collect()
}

/// Lets a client of `eu` ask a node of a region. Returns true if the answer arrives.
fn is_answered(world: &mut World, region: &str) -> bool {
    let question = Question {
        collective: "mcollective".parse().unwrap(),
        whom: Recipients::Node(node(region)),
        bytes: 4,
        answer_bytes: None,
        ttl: Duration::from_secs(60),
    };
    let number = world.ask(&"eu".parse().unwrap(), &question);
    wait(world, 1);
    world.watch().is_complete(world.watch().request(number).unwrap())
}

fn with_bad_node(make: Make) -> World {
    let mut world = world(NODE_WORLD, make);
    world.compromise(node("us"));
    wait(&mut world, 15);
    world
}

#[test]
fn bad_node_harms_no_other_region_and_displaces_no_records() {
    let mut world = with_bad_node(gateway);
    assert!(is_answered(&mut world, "ap"));
    // The node invents more requests than a gateway keeps records of.
    for _ in 0..9 {
        assert!(is_answered(&mut world, "us"));
    }
    assert!(is_answered(&mut world, "ap"));
    assert_eq!(world.watch().violations(), []);
    assert_eq!(world.watch().drops().get(&DropReason::Replayed), Some(&9));
    let (entry, now) = world.gateway(slots(&world, "eu")[0]).unwrap();
    let query = RequestsQuery { request: Some("0".repeat(30)), after: 0, limit: 20 };
    assert_eq!(entry.requests(&query, now).requests.len(), 11);
}

/// A gateway that ignores what its siblings report to have published.
#[derive(Debug)]
struct Uninformed(Gateway);

impl Machine for Uninformed {
    fn handle(&mut self, mut event: Event, now: Now) -> Vec<Action> {
        if let Event::Link(LinkFact::FromPeer { message: Control::Arrived(all), .. }) = &mut event {
            all.clear();
        }
        self.0.handle(event, now)
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.0.next_deadline()
    }

    fn snapshot(&self, now: Now) -> Snapshot {
        self.0.snapshot(now)
    }
}

#[test]
fn replay_that_a_gateway_carries_violates_an_invariant() {
    let mut world =
        with_bad_node(|config, seed, now| Box::new(Uninformed(Gateway::new(config, seed, now))));
    // The broker gives the replay to either gateway.
    for _ in 0..9 {
        is_answered(&mut world, "us");
    }
    let violations = world.watch().violations();
    assert!(violations.iter().any(|found| found.invariant == Invariant::Policy), "{violations:?}");
}

/// Returns a world in which `eu` and `us` have this policy, and `xx` drops what it carries.
fn with_bad_region(policy: &Policy) -> World {
    let mut world = world(REGION_WORLD, gateway);
    let mut theirs = Policy::default();
    let agents = vec!["rpcutil".parse().unwrap()];
    theirs.transit.rules = vec![Rule { agents, effect: Effect::Deny, ..Rule::default() }];
    for (region, policy) in [("eu", policy), ("us", policy), ("xx", &theirs)] {
        slots(&world, region).into_iter().for_each(|slot| world.apply_policy(slot, policy));
    }
    wait(&mut world, 15);
    world
}

fn order(world: &mut World, region: &str, is_stop: bool) {
    let stop = Stop::pair("eu".parse().unwrap(), "us".parse().unwrap());
    let (by, reason) = ("root".to_owned(), String::new());
    world.operate(
        &slots(world, region),
        &OrderGiven { stop, is_stop, by, reason, lasts: None, terms: Default::default() },
    );
    wait(world, 1);
}

/// Returns the number of requests between other regions that `xx` has seen.
fn attracted(world: &World) -> u64 {
    let hits = world.snapshot(slots(world, "xx")[0]).unwrap().policy.hits.into_iter();
    hits.filter(|hit| hit.direction == Direction::Transit).map(|hit| hit.count).sum()
}

#[test]
fn bad_region_attracts_and_drops_requests_by_default() {
    let mut world = with_bad_region(&Policy::default());
    assert_eq!((is_answered(&mut world, "us"), attracted(&world)), (false, 1));
}

#[test]
fn bad_region_cannot_attract_stop_or_resume_traffic_of_separate_teams() {
    let shut_out = Policy { shut_out: ["xx".parse().unwrap()].into(), ..Policy::default() };
    for (policy, reaches_xx) in [(Policy::for_separate_teams(), true), (shut_out, false)] {
        let mut world = with_bad_region(&policy);
        assert_eq!(is_answered(&mut world, "xx"), reaches_xx);
        order(&mut world, "xx", true);
        assert!(is_answered(&mut world, "us"), "its halt stops nothing between others");
        order(&mut world, "eu", true);
        order(&mut world, "xx", false);
        assert!(!is_answered(&mut world, "us"), "it lifts no halt of others");
        assert_eq!(attracted(&world), 0);
        assert_eq!(world.watch().violations(), []);
    }
}
