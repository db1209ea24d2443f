//! Tests that large events arrive, and that a slow link carries registration data once, although
//! most of it waits for long.

use std::time::Duration;

use antiphon_core::{RegionId, Tally};
use antiphon_sim::{Scenario, World, build, gateway};
use antiphon_wire::{
    CallerId, Filter, NewRequest, NewSecureRequest, NewTransport, RequestId, Version,
};
use bytes::Bytes;

const NODES: u64 = 150;
/// The nodes register every minute. Their data takes 15 s of this time on the link.
const WORLD: &str = "about = ''\nseeds = [1]\nrun_for = '300s'\ntraffic = []\n\
                     links = [{ between = ['eu', 'us'], latency = '130ms', bandwidth = 250000 }]\n\
                     [regions.eu]\ngateways = 1\nreceives = ['registration']\n\
                     [regions.us]\ngateways = 1\nsends = ['registration']\n";

/// Returns the registration message of a node, with about 25 kB.
fn registration(node: u64, time: Duration) -> Bytes {
    let identity = format!("n{node}.us.example.net");
    let collective = "mcollective".try_into().unwrap();
    let request = NewRequest {
        version: Version::V1,
        id: &RequestId::try_from(format!("{:032x}", node + 1)).unwrap(),
        caller: &CallerId::try_from("choria=n.mcollective").unwrap(),
        sender: &identity,
        collective: &collective,
        agent: &"registration".try_into().unwrap(),
        ttl: Duration::from_secs(60),
        time,
        filter: &Filter::default(),
        message: &vec![b'x'; 14_000],
    };
    let request = request.encode().unwrap();
    let secure =
        NewSecureRequest::X509 { request: &request, signature: b"not checked", pubcert: "" };
    let transport = NewTransport {
        version: Version::V1,
        data: &secure.encode().unwrap(),
        reply_to: None,
        sender: &identity,
        seen_by: &[],
        federation: None,
    };
    transport.encode()
}

fn register(world: &mut World, region: &RegionId) {
    let time = Duration::from_secs(world.now().unix.as_secs());
    for node in 0..NODES {
        let data = registration(node, time);
        world.publish(region, "mcollective.broadcast.agent.registration", &data);
    }
}

/// Returns the account of all events that the gateways have sent.
fn events(world: &World) -> Tally {
    let views = world.slots().filter_map(|slot| world.snapshot(slot));
    let [event] = views.flat_map(|view| view.events).collect::<Vec<_>>().try_into().unwrap();
    event.tally
}

#[test]
fn an_event_of_a_hundred_kilobytes_arrives() {
    let text = WORLD.replace("registration", "lifecycle");
    let plan = Scenario::parse("asked", &text).unwrap().plan("asked", &text).unwrap();
    let mut world = build(&plan, 1, gateway);
    world.run_until(Duration::from_secs(20));
    world.announce(&"us".parse().unwrap(), 100_000);
    world.run_until(Duration::from_secs(25));
    assert_eq!(events(&world).delivered, 1);
}

#[test]
fn data_that_waits_for_a_slow_link_is_sent_once() {
    let plan = Scenario::parse("asked", WORLD).unwrap().plan("asked", WORLD).unwrap();
    let mut world = build(&plan, 1, gateway);
    let us = "us".parse().unwrap();
    let mut now = Duration::from_secs(20);
    world.run_until(now);
    for round in 1..=3 {
        register(&mut world, &us);
        world.run_until(now + Duration::from_secs(12));
        let sent = events(&world);
        assert_eq!((sent.created, sent.in_doubt), (NODES, 0), "round {round}");
        assert_eq!(sent.delivered < NODES, round == 1, "the first data takes longer than 12 s");
        now += Duration::from_secs(60);
        world.run_until(now);
        assert_eq!(events(&world).delivered, NODES, "round {round}");
    }
}
