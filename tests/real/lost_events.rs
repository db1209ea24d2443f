//! Tests of registration data while a region cannot be reached, is slow, or loses a gateway.

use std::{
    collections::BTreeSet,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    time::Duration,
};

use antiphon_lab::{
    Options, Relayed,
    relay::{Direction, Relay},
    wait,
};
use antiphon_tests::{Caller, Fabric, MACHINE, Peer, Stream, registration, run};
use antiphon_wire::Transport;
use serde_json::Value;
use tokio::time::{Instant, interval};
use tokio_util::sync::CancellationToken;

use crate::real::events::{REGISTRATION, heard, settle};

const PATIENCE: Duration = Duration::from_secs(30);
const NODES: usize = 200;
const DISCOVERY: &str = "mcollective.broadcast.agent.discovery";

/// Starts a fabric whose regions exchange events, and connects a tool that listens to registration
/// data in `us`.
async fn up(adjust: impl FnOnce(&mut Options)) -> (Fabric, Peer) {
    let fabric = Fabric::up(|options| {
        settle(options);
        adjust(options);
    })
    .await;
    fabric.sends_events("eu", "us").await;
    let mut centre = Peer::connect(&fabric.lab, "us").await;
    centre.subscribe(REGISTRATION).await;
    (fabric, centre)
}

/// Publishes the data of some nodes.
async fn register(broker: &mut Peer, nodes: usize, content: &str) {
    for number in 0..nodes {
        let message = registration(&format!("n{number}.example.net"), content);
        broker.publish(REGISTRATION, message).await;
    }
    broker.barrier().await;
}

/// Returns the number of events for `us` that the gateways of `eu` count with one of these metrics.
async fn counted(fabric: &Fabric, metrics: &[&str]) -> usize {
    let mut sum = 0;
    for metric in metrics {
        sum += fabric.metric("eu", metric, &["kind=\"event\"", "to=\"us\""]).await;
    }
    usize::try_from(sum).unwrap()
}

/// Waits until no gateway of `eu` has a link to `us`.
async fn until_cut_off(fabric: &Fabric) {
    for gateway in fabric.lab.region("eu").unwrap().gateways() {
        let cut_off = wait::until(PATIENCE, async || {
            let output = run(&["links", "--admin", &gateway.admin(), "-o", "json"]).await;
            let value: Value = serde_json::from_slice(&output.stdout).ok()?;
            let mut links = value["links"].as_array()?.iter();
            links.all(|link| link["region"] != "us" || link["state"] != "up").then_some(())
        });
        assert!(cut_off.await.is_some(), "{} still has a link to us", gateway.name());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_registration_replaces_what_an_unreachable_region_missed() {
    let _alone = MACHINE.reserve().await;
    let (fabric, mut centre) = up(|options| {
        options.regions = 3;
        options.nodes = 1;
        options.relayed = Relayed::Links;
    })
    .await;
    let relays: Vec<&Relay> =
        ["eu", "ap"].iter().flat_map(|region| fabric.lab.link_relays(region, "us")).collect();
    let mut nodes = Peer::connect(&fabric.lab, "eu").await;
    // At a higher rate, a busy machine has no time left to open the links again, or to keep them up.
    let requests = Stream::begin_every(Duration::from_millis(250), &fabric.lab, "eu").await;
    let cut = Instant::now();
    relays.iter().for_each(|relay| relay.cut());
    until_cut_off(&fabric).await;

    register(&mut nodes, NODES, "x").await;
    let all_counted = wait::until(PATIENCE, async || {
        let lost = ["antiphon_units_dropped_total", "antiphon_units_in_doubt"];
        (counted(&fabric, &lost).await == NODES).then_some(())
    });
    let is_counted = all_counted.await.is_some();
    assert!(is_counted, "lost events are not counted: {}", fabric.explain_loss(&mut centre).await);
    relays.iter().for_each(|relay| relay.restore());
    fabric.whole().await;
    // Events wait behind requests. On a busy machine, these would never leave the links free.
    let seen = requests.end().await;
    fabric.sends_events("eu", "us").await;
    register(&mut nodes, NODES, "x").await;

    let arrived = heard(&mut centre, NODES).await;
    assert_eq!(arrived.len(), NODES, "{}", fabric.explain_loss(&mut centre).await);
    assert!(arrived.values().all(|copies| copies.len() == 1), "each once");
    let (ap, eu) = (fabric.nodes_of("ap"), fabric.nodes_of("eu"));
    assert_eq!(seen.outage(cut, &ap, &eu).lost, 0, "requests to another region are answered");
    assert_eq!(seen.doubled(), 0, "of {}", seen.requests());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_overtakes_events_that_wait_for_a_slow_region() {
    let _alone = MACHINE.reserve().await;
    let (fabric, mut centre) = up(|options| {
        options.relayed = Relayed::Links;
        // The windows of several links would hold nearly all events, so that none waits.
        options.gateways = 1;
    })
    .await;
    // One subscription for events and the request, so that they keep their order.
    let mut observer = Peer::connect(&fabric.lab, "us").await;
    observer.subscribe("mcollective.broadcast.agent.*").await;
    let set_delay = |delay| {
        for relay in fabric.lab.link_relays("eu", "us") {
            relay.set_delay(Direction::Forward, delay);
            relay.set_delay(Direction::Backward, delay);
        }
    };
    set_delay(Duration::from_millis(300));
    let mut client = Peer::connect(&fabric.lab, "eu").await;
    // Data that compresses well would fit on the link all at once, and delay no request.
    let noisy_registration = |node: usize| {
        let hash = |part| BuildHasherDefault::<DefaultHasher>::default().hash_one((node, part));
        let noise: Vec<_> = (0..800).map(|part: u32| format!("{:016x}", hash(part))).collect();
        registration(&format!("n{node}.example.net"), &noise.concat())
    };
    // All messages are made first, because a busy machine makes them slower than the link sends them.
    let registrations: Vec<_> = (0..NODES).map(noisy_registration).collect();
    let (request, _) = Caller::new(&fabric.lab).ping(1);
    for message in registrations {
        client.publish(REGISTRATION, message).await;
    }
    client.barrier().await;
    client.publish(DISCOVERY, request).await;

    let deadline = Instant::now() + PATIENCE;
    let mut before = 0;
    while observer.message(deadline).await.expect("the request arrives").subject != DISCOVERY {
        before += 1;
    }
    set_delay(Duration::ZERO);
    assert!(before < NODES, "the request arrived last");
    let events = heard(&mut centre, NODES).await;
    assert_eq!(events.len(), NODES, "no event is lost");
    assert!(events.values().all(|copies| copies.len() == 1), "each once");
}

/// Publishes the data of a new node every two milliseconds. Returns the number of nodes.
async fn register_steadily(mut broker: Peer, stop: CancellationToken) -> usize {
    let mut tick = interval(Duration::from_millis(2));
    let mut nodes = 0;
    while !stop.is_cancelled() {
        tick.tick().await;
        broker.publish(REGISTRATION, registration(&format!("n{nodes}.example.net"), "x")).await;
        nodes += 1;
    }
    broker.barrier().await;
    nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_gateway_doubles_no_event_and_the_next_registration_replaces_the_lost_ones() {
    let _alone = MACHINE.reserve().await;
    let (mut fabric, mut centre) = up(|_| {}).await;
    let stop = CancellationToken::new();
    let nodes = Peer::connect(&fabric.lab, "eu").await;
    let registering = tokio::spawn(register_steadily(nodes, stop.clone()));
    let killed = fabric.lab.gateway_mut("us-1").unwrap();
    killed.process_mut().kill();
    killed.start().await.unwrap();
    fabric.whole().await;
    stop.cancel();
    let nodes = registering.await.unwrap();

    let ended = ["delivered_total", "dropped_total", "in_doubt"];
    let ended = ended.map(|end| format!("antiphon_units_{end}"));
    let [delivered, dropped, in_doubt] = ended.each_ref().map(String::as_str);
    let settled = wait::until(PATIENCE, async || {
        (counted(&fabric, &[delivered, dropped, in_doubt]).await == nodes).then_some(())
    });
    assert!(settled.await.is_some(), "not every event of {nodes} is counted");
    let least = counted(&fabric, &[delivered]).await;
    let most = counted(&fabric, &[delivered, in_doubt]).await;
    let mut arrived = heard(&mut centre, least).await;
    assert!((least..=most).contains(&arrived.len()), "{} of {least} to {most}", arrived.len());
    assert!(arrived.values().all(|copies| copies.len() == 1), "each once");

    let mut broker = Peer::connect(&fabric.lab, "eu").await;
    register(&mut broker, nodes, "x").await;
    arrived.extend(heard(&mut centre, nodes - least).await);
    let senders = arrived
        .into_keys()
        .map(|payload| Transport::decode(payload.into()).unwrap().sender().unwrap().to_owned());
    assert_eq!(senders.collect::<BTreeSet<_>>().len(), nodes, "the centre knows every node");
}
