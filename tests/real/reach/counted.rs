//! A search has all answers that the gateways of a region took from their broker, or fails.

use std::time::Duration;

use antiphon_lab::{Relayed, relay::Direction, wait};
use antiphon_tests::{Fabric, Peer, pong};
use bytes::Bytes;
use tokio::time::Instant;

use super::{
    PATIENCE,
    user::{Ended, User},
};

/// The number of nodes that a test adds to those of the lab.
const NODES: usize = 50;

/// Further nodes in `us`, which answer when the test lets them.
struct Nodes(Peer);

impl Nodes {
    async fn connect(fabric: &Fabric) -> Self {
        let mut peer = Peer::connect(&fabric.lab, "us").await;
        peer.subscribe("mcollective.broadcast.agent.discovery").await;
        Self(peer)
    }

    async fn discovery(&mut self) -> Bytes {
        self.0.message(Instant::now() + PATIENCE).await.expect("a discovery").payload
    }

    async fn answer(&mut self, discovery: &Bytes) {
        for number in 0..NODES {
            let (subject, answer) = pong(&format!("added{number}.example.net"), discovery);
            self.0.publish(&subject, answer).await;
        }
    }

    async fn keep_answering(&mut self) {
        loop {
            let discovery = self.discovery().await;
            self.answer(&discovery).await;
        }
    }
}

/// A listener beside the client.
struct Witness(Peer);

impl Witness {
    async fn connect(fabric: &Fabric) -> Self {
        let mut peer = Peer::connect(&fabric.lab, "eu").await;
        peer.subscribe("*.reply.>").await;
        Self(peer)
    }

    /// Waits for a message to the client that contains this text.
    async fn sees(&mut self, text: &str) {
        let deadline = Instant::now() + PATIENCE;
        while !String::from_utf8_lossy(&self.0.message(deadline).await.expect(text).payload)
            .contains(text)
        {}
    }
}

/// Runs a search beside an endless script, and asserts that it finds all added nodes.
async fn assert_finds_all(user: &User, script: impl Future<Output = ()>) -> Ended {
    let ended = tokio::select! {
        ended = user.run("find -C profiles::base") => ended,
        () = script => unreachable!("the script is endless"),
    };
    assert_eq!((ended.code, ended.out.matches("added").count()), (Some(0), NODES), "{}", ended.err);
    ended
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_that_are_on_their_way_at_the_timeout_are_awaited() {
    let fabric = Fabric::up(|options| {
        crate::real::permissions::settle_with_questions(options);
        options.relayed = Relayed::LinksAndBrokers;
    })
    .await;
    let user = User::of(&fabric);
    user.until_good().await;
    let mut nodes = Nodes::connect(&fabric).await;
    let mut witness = Witness::connect(&fabric).await;

    let ended = assert_finds_all(&user, async {
        let discovery = nodes.discovery().await;
        witness.sees("confirmed").await;
        // The links stay healthy, so nothing but the count shows the delay.
        for relay in fabric.lab.broker_relays("us") {
            relay.set_delay(Direction::Backward, Duration::from_secs(3));
        }
        nodes.answer(&discovery).await;
        nodes.keep_answering().await;
    })
    .await;

    assert!(ended.err.contains("replies from region us are still arriving"), "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_reconnects_repeats_its_discovery() {
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
    })
    .await;
    let user = User::of(&fabric);
    let relay = user.connect_through_relay(&fabric).await;
    user.until_good().await;
    let mut nodes = Nodes::connect(&fabric).await;
    let mut witness = Witness::connect(&fabric).await;

    assert_finds_all(&user, async {
        let discovery = nodes.discovery().await;
        relay.cut();
        nodes.answer(&discovery).await;
        witness.sees(&format!("added{}", NODES - 1)).await;
        relay.restore();
        nodes.keep_answering().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_answer_without_end_or_with_garbage_cause_no_doubt() {
    let fabric = Fabric::up(crate::real::permissions::settle_with_questions).await;
    let user = User::of(&fabric);
    user.until_good().await;
    let mut nodes = Nodes::connect(&fabric).await;

    // Only the first discovery is answered.
    assert_finds_all(&user, async {
        let discovery = nodes.discovery().await;
        let (subject, answer) = pong("stray.example.net", &discovery);
        let misdirected =
            String::from_utf8_lossy(&answer).replace("mcollective.reply.", "other.reply.");
        let mut pace = tokio::time::interval(Duration::from_millis(100));
        loop {
            pace.tick().await;
            nodes.0.publish(&subject, Bytes::from_static(b"garbage")).await;
            nodes.0.publish(&subject, Bytes::from(misdirected.clone())).await;
            nodes.answer(&discovery).await;
        }
    })
    .await;

    assert!(nodes.0.message(Instant::now()).await.is_none(), "the discovery was repeated");
}

#[tokio::test(flavor = "multi_thread")]
async fn search_fails_while_the_broker_holds_a_lost_reader() {
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.relayed = Relayed::LinksAndBrokers;
    })
    .await;
    let user = User::of(&fabric);
    user.until_good().await;
    let mut nodes = Nodes::connect(&fabric).await;
    // The gateway opens its readers after the first search, and uses them for the second.
    for _ in 0..2 {
        assert_finds_all(&user, nodes.keep_answering()).await;
    }

    // Like a dead connection, this subscriber swallows the pings for a reader.
    let mut held = Peer::connect(&fabric.lab, "us").await;
    held.subscribe("antiphon.ping.*.us.*.reader.1").await;
    for relay in fabric.lab.broker_relays("us") {
        relay.reset();
    }
    let fails = async || user.run("find").await.fails_with("lost gateway").then_some(());
    assert!(wait::until(PATIENCE, fails).await.is_some(), "{:?}", user.run("find").await);

    drop(held);
    user.until_good().await;
    assert_finds_all(&user, nodes.keep_answering()).await;
}
