//! Losses that happen in a broker, where no account sees them.

use std::time::Duration;

use antiphon_core::{BrokerTroubles, RegionId, RequestView, RequestsQuery};
use antiphon_sim::{Ending, Flow, Question, Recipients, Scenario, Slot, World, build, gateway};

/// Two regions that are 80 ms apart. Only `us` dials.
const PAIR: &str = "regions = { eu = {}, us = { reach = 'siblings' } }\n\
                    links = [{ between = ['eu', 'us'], latency = '40ms' }]";
/// Two regions that reach each other only through a third.
const RELAYED: &str = "[regions]\neu = {}\nap = { spokes = ['us'] }\n\
                       us = { reach = 'siblings', peers = ['ap'] }";

fn fabric(regions: &str, seed: u64) -> World {
    let text = format!("about = ''\nseeds = [1]\nrun_for = '1h'\n{regions}");
    let plan = Scenario::parse("losses", &text).unwrap().plan("losses", &text).unwrap();
    let mut world = build(&plan, seed, gateway);
    wait(&mut world, 30_000);
    world
}

fn region(name: &str) -> RegionId {
    name.parse().unwrap()
}

fn hosts(world: &World, prefix: &str) -> Vec<Slot> {
    world.slots().filter(|slot| world.name(*slot).starts_with(prefix)).collect()
}

fn wait(world: &mut World, millis: u64) {
    world.run_until(world.now().mono + Duration::from_millis(millis));
}

fn ping(world: &mut World) -> u64 {
    let ping = Question {
        collective: "mcollective".parse().unwrap(),
        whom: Recipients::AllNodes,
        bytes: 4,
        answer_bytes: None,
        ttl: Duration::from_secs(60),
    };
    world.ask(&region("eu"), &ping)
}

fn reset(world: &mut World, region: &str, other: &str) {
    for near in hosts(world, region) {
        for far in hosts(world, other) {
            world.reset_links(near, far);
        }
    }
}

/// Returns the records of the requests that entered in `eu`, the oldest first.
fn records(world: &World) -> Vec<RequestView> {
    let query = RequestsQuery { limit: usize::MAX, ..RequestsQuery::default() };
    let gateways = hosts(world, "eu").into_iter().filter_map(|slot| world.gateway(slot));
    let all = gateways.flat_map(|(gateway, now)| gateway.requests(&query, now).requests);
    let mut records: Vec<_> = all.filter(|record| record.messages > 0).collect();
    records.sort_by_key(|record| record.first);
    records
}

/// Returns what `eu` knows about the broker of `us`.
fn troubles(world: &World) -> BrokerTroubles {
    world.gateway(hosts(world, "eu")[0]).unwrap().0.troubles(&region("us"))
}

#[test]
fn reset_of_all_links_loses_no_request_and_no_receipt() {
    for (regions, other) in [(PAIR, "us"), (RELAYED, "ap")] {
        for seed in 1..=3 {
            let mut world = fabric(regions, seed);
            for number in 0..150 {
                if number == 20 {
                    reset(&mut world, "eu", other);
                }
                ping(&mut world);
                wait(&mut world, 10);
            }
            wait(&mut world, 5000);

            let records = records(&world);
            assert_eq!(records.len(), 150, "seed {seed}: no gateway was in the queue group");
            for units in records.iter().flat_map(|record| &record.sent) {
                assert_eq!(units.tally.delivered, 1, "seed {seed}, link to {other}: {units:?}");
            }
        }
    }
}

#[test]
fn dead_gateway_is_known_abroad_until_the_broker_drops_it() {
    for (regions, restarts) in [(PAIR, false), (PAIR, true), (RELAYED, false)] {
        let mut world = fabric(regions, 1);
        let dead = hosts(&world, "us-2")[0];
        world.kill(dead, Ending::Unnoticed);
        if restarts {
            world.start(dead);
        }
        for millis in [5500, 9000] {
            wait(&mut world, millis);
            assert_eq!(troubles(&world).lost_gateways, ["us-2".parse().unwrap()].into());
        }
        wait(&mut world, 1000);
        assert_eq!(troubles(&world), BrokerTroubles::default());
    }
}

#[test]
fn gateways_confirm_no_request_of_which_a_dead_gateway_swallowed_a_part() {
    for (regions, dead) in [(PAIR, "eu-2"), (PAIR, "us-2"), (RELAYED, "us-1")] {
        for seed in 1..=3 {
            let mut world = fabric(regions, seed);
            world.kill(hosts(&world, dead)[0], Ending::Unnoticed);
            let mut incomplete = 0;
            for second in (0..24).step_by(2) {
                let numbers = [(); 4].map(|()| ping(&mut world));
                wait(&mut world, 2000);
                for number in numbers {
                    let asked = world.watch().request(number).unwrap();
                    let is_complete = world.watch().missing_of(asked, &region("us")).is_empty();
                    let is_confirmed = world.confirmed_regions(number).contains("us");
                    let answers = world.answers_about(number);
                    let case = format!("{dead}, seed {seed}, after {second} s: {answers:?}");
                    assert!(
                        answers.iter().all(|answer| answer.regions.contains_key("us")),
                        "{case}"
                    );
                    assert!(is_complete || !is_confirmed, "a false success: {case}");
                    assert!(is_confirmed || second < 16, "a false alarm: {case}");
                    incomplete += usize::from(!is_complete);
                }
            }
            assert!(incomplete > 0, "{dead} has swallowed nothing");
        }
    }
}

#[test]
fn answers_are_in_doubt_until_all_gateways_avoid_a_dead_one() {
    let mut incomplete = 0;
    for seed in 1..=6 {
        let mut world = fabric(PAIR, seed);
        let dependent = hosts(&world, "us-2")[0];
        for other in [hosts(&world, "eu-1")[0], hosts(&world, "us-1")[0]] {
            world.edit_path(dependent, other, |path| path.flow = Flow::Cut);
            world.edit_path(other, dependent, |path| path.flow = Flow::Cut);
        }
        // The moment of the death between two pings decides which gateway notices it first.
        wait(&mut world, 15_000 + seed * 170);
        world.kill(hosts(&world, "eu-2")[0], Ending::Unnoticed);

        let mut numbers = Vec::new();
        for _ in 0..200 {
            numbers.push(ping(&mut world));
            wait(&mut world, 40);
        }
        wait(&mut world, 2000);

        let is_trusted = |number: &u64| {
            let answers = world.answers_about(*number);
            world.confirmed_regions(*number).contains("us")
                && answers.iter().all(|answer| answer.regions["us"].overdue_gateway.is_none())
        };
        for number in &numbers {
            let asked = world.watch().request(*number).unwrap();
            let is_complete = world.watch().missing_of(asked, &region("us")).is_empty();
            assert!(is_complete || !is_trusted(number), "seed {seed}, request {number}");
            let has_arrived = world.confirmed_regions(*number).contains("us");
            incomplete += usize::from(has_arrived && !is_complete);
        }
        assert!(numbers.iter().any(is_trusted), "seed {seed}: the doubt never ends");
    }
    assert!(incomplete > 0, "eu-2 has swallowed no answer");
}

#[test]
fn broken_connection_marks_only_the_requests_before_it() {
    let faults: [fn(&mut World, Slot); 2] =
        [World::lose_broker, |world, slot| world.kill(slot, Ending::Reset)];
    for fault in faults {
        let mut world = fabric(RELAYED, 1);
        let broken = hosts(&world, "us-2")[0];
        for millis in [70_000, 1000] {
            ping(&mut world);
            wait(&mut world, millis);
        }
        fault(&mut world, broken);
        wait(&mut world, 500);
        ping(&mut world);
        wait(&mut world, 20_000);

        let marks = records(&world).into_iter().map(|record| record.answers_in_doubt);
        let marks: Vec<bool> = marks.map(|regions| regions.contains(&region("us"))).collect();
        assert_eq!(marks, [false, true, false]);
    }
}

#[test]
fn orderly_restart_raises_no_doubt() {
    let mut world = fabric(PAIR, 1);
    for slot in hosts(&world, "us") {
        world.drain(slot, Duration::from_secs(10));
        world.start(slot);
        for _ in 0..60 {
            ping(&mut world);
            wait(&mut world, 250);
            assert_eq!(troubles(&world), BrokerTroubles::default());
        }
    }
    assert!(records(&world).iter().all(|record| record.answers_in_doubt.is_empty()));
}

#[test]
fn split_between_siblings_is_known_abroad_without_monitors() {
    let mut world = fabric(PAIR, 1);
    let apart = hosts(&world, "us-2");
    world.split_broker(&region("us"), &apart, 1);
    wait(&mut world, 8000);
    assert!(troubles(&world).is_split());
    world.split_broker(&region("us"), &[], 0);
    wait(&mut world, 1000);
    assert_eq!(troubles(&world), BrokerTroubles::default());
}
