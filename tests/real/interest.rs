//! Tests of the interest that gateways read from the monitors of real servers, and of the messages
//! that this saves.

use std::{collections::BTreeSet, time::Duration};

use antiphon_broker::{BrokerConfig, Monitors};
use antiphon_lab::wait;
use antiphon_testkit::{
    adapter::{self, Client},
    nats::NatsCluster,
};
use antiphon_tests::{Fabric, Peer, collectives, vector};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

const PATIENCE: Duration = Duration::from_secs(30);

fn monitors(urls: &[String]) -> Monitors {
    Monitors::new(urls.iter().map(|url| url.parse().unwrap()).collect(), None)
}

/// Opens a minimal connection with a few subscriptions.
async fn listener(url: &str, subjects: &[String]) -> TcpStream {
    let mut stream = TcpStream::connect(url.trim_start_matches("nats://")).await.unwrap();
    let mut orders = "CONNECT {\"verbose\":false}\r\n".to_owned();
    for (sid, subject) in subjects.iter().enumerate() {
        orders += &format!("SUB {subject} {sid}\r\n");
    }
    stream.write_all((orders + "PING\r\n").as_bytes()).await.unwrap();
    let mut heard = Vec::new();
    while !heard.ends_with(b"PONG\r\n") {
        assert!(stream.read_buf(&mut heard).await.unwrap() > 0, "the server closed the connection");
    }
    stream
}

#[tokio::test(flavor = "multi_thread")]
async fn every_page_of_every_server_of_a_cluster_is_read() {
    let nats = NatsCluster::start(2, "").await;
    let urls = nats.cluster.urls();
    let mut wanted = BTreeSet::new();
    let mut listeners = Vec::new();
    for number in 0..1_300 {
        let url = if number < 1_200 { &urls[0] } else { &urls[1] };
        let subject = format!("mcollective.node.n{number}.example.net");
        listeners.push(listener(url, &[subject.clone(), "x.>".to_owned()]).await);
        wanted.insert(subject);
    }
    let all = nats.cluster.monitors();
    let mut found = BTreeSet::new();
    let coverage = monitors(&all)
        .read(|subscriber| {
            let subjects = subscriber.subjects.iter();
            found.extend(subjects.filter(|subject| subject.starts_with("mcollective.")).cloned());
        })
        .await;
    assert_eq!(found, wanted);
    assert_eq!((coverage.servers, coverage.problem), (2, None));
    let coverage = monitors(&all[..1]).read(|_| {}).await;
    let problem = coverage.problem.expect("the second server is not read");
    assert!(problem.contains("no monitor is configured"), "{problem}");
    let gone = ["http://localhost:9".to_owned(), all[0].clone(), all[1].clone()];
    let coverage = monitors(&gone).read(|_| {}).await;
    assert_eq!(coverage.servers, 2, "the other servers are read too");
    assert!(coverage.problem.is_some_and(|one| one.contains("localhost:9")));
}

#[tokio::test(flavor = "multi_thread")]
async fn who_listens_to_exactly_a_subject_is_asked_of_every_server() {
    let nats = NatsCluster::start(2, "").await;
    let subject = "mcollective.broadcast.service.registry";
    let config = |index: usize| {
        let url = nats.cluster.urls().remove(index);
        BrokerConfig { discover: false, ..adapter::config(&[url]) }
    };
    let monitors = monitors(&nats.cluster.monitors());
    let mut gateway = Client::connect(config(0)).await;
    gateway.subscribe("mcollective.broadcast.service.*", Some("antiphon_lab")).await;
    gateway.barrier().await;
    let (listeners, coverage) = monitors.question(subject).listeners().await;
    assert_eq!(
        (listeners.len(), coverage.problem),
        (0, None),
        "wildcard subscriptions do not count"
    );
    let mut service = Client::connect(config(1)).await;
    service.subscribe(subject, Some("registry")).await;
    service.barrier().await;
    let (listeners, _) = monitors.question(subject).listeners().await;
    assert_eq!(listeners[0].group, "registry");
    assert!(monitors.question(subject).has_same_listener().await);
    assert!(monitors.latest_subjects().await.iter().any(|latest| latest == subject));

    let hour = Duration::from_secs(3600);
    assert_eq!(monitors.question(subject).has_left(hour).await, Ok(false));
    drop(service);
    let left = async || monitors.question(subject).has_left(hour).await.ok()?.then_some(());
    wait::until(PATIENCE, left).await.expect("the closed connection is found");
    assert!(!monitors.question(subject).has_same_listener().await);
    assert_eq!(
        monitors.question("mcollective.broadcast.service.other").has_left(hour).await,
        Ok(false)
    );
    assert_eq!(
        monitors.question(subject).has_left(Duration::ZERO).await,
        Ok(false),
        "it is too long ago"
    );
}

/// Returns true if a gateway has complete hints from every region.
async fn is_complete(gateway: &antiphon_lab::Gateway, regions: usize, nodes: usize) -> bool {
    let holdings = collectives(gateway).await;
    let of = holdings.iter().find(|one| one["collective"] == "mcollective");
    let regions_of = of.and_then(|one| one["regions"].as_array()).cloned().unwrap_or_default();
    let complete = |one: &&Value| {
        one["hints"]["complete"] == true && one["hints"]["identities"] == nodes as u64
    };
    regions_of.iter().filter(complete).count() == regions
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directed_request_goes_where_its_node_is() {
    // Hints are complete for two polls, so with a short poll a late reading would rule out no region.
    let fabric = Fabric::up(|_| {}).await;
    for gateway in fabric.gateways() {
        let known = wait::until(PATIENCE, async || is_complete(gateway, 3, 2).await.then_some(()));
        assert!(known.await.is_some(), "{}: {:?}", gateway.name(), collectives(gateway).await);
    }
    let us = fabric.lab.region("us").unwrap();
    let identity = us.nodes()[0].identities()[0].clone();
    let mut client = Peer::connect(&fabric.lab, "eu").await;
    let mut spies =
        [Peer::connect(&fabric.lab, "us").await, Peer::connect(&fabric.lab, "ap").await];
    let (_, request) = vector("v1-rpc-directed.json", 0);
    for spy in &mut spies {
        spy.subscribe("mcollective.node.>").await;
    }
    let deadline = tokio::time::Instant::now() + PATIENCE;
    let [us, ap] = &mut spies;
    // One request at a time: each gateway of the region takes some of them, so their order is not
    // kept.
    client.publish(&format!("mcollective.node.{identity}"), request.clone()).await;
    let first = us.message(deadline).await.expect("the request goes to region us");
    assert!(first.subject.ends_with(&identity), "{}", first.subject);
    client.publish("mcollective.node.nobody.example.net", request).await;
    for (region, spy) in [("us", &mut *us), ("ap", &mut *ap)] {
        let next =
            spy.message(deadline).await.expect("a request for an unknown node goes everywhere");
        assert!(next.subject.ends_with("nobody.example.net"), "{region}: {}", next.subject);
    }
    fabric.conserved().await;
    // By then, everything that was published is confirmed. A surplus copy would already be on its
    // way to a spy.
    for spy in [us, ap] {
        let soon = tokio::time::Instant::now() + Duration::from_millis(300);
        let more = spy.message(soon).await;
        assert!(more.is_none(), "{more:?}");
    }
}
