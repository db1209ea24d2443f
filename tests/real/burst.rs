//! Many replies at once.

use std::time::Duration;

use antiphon_broker::Monitors;
use antiphon_lab::{http, wait};
use antiphon_tests::{Caller, Fabric, MACHINE, Peer, echo, pong};
use antiphon_wire::Transport;
use bytes::Bytes;
use serde_json::Value;
use tokio::{net::TcpListener, time::Instant};

/// The nodes that a request names. Their answers of 50 kB fill several connections of 8 MB.
const NODES: usize = 300;

/// Sends one request, to which the other region sends `count` answers at once.
async fn burst(fabric: &Fabric, number: u64, count: usize) {
    let mut node = Peer::connect(&fabric.lab, "us").await;
    node.subscribe("mcollective.broadcast.agent.discovery").await;
    let mut client = Peer::connect(&fabric.lab, "eu").await;
    let (request, reply_to) = Caller::new(&fabric.lab).ping(number);
    client.subscribe(&reply_to).await;
    client.publish("mcollective.broadcast.agent.discovery", request).await;
    let deadline = Instant::now() + Duration::from_secs(10);
    let request = node.message(deadline).await.expect("the request crosses").payload;
    let answering = tokio::spawn(async move {
        for number in 0..count {
            let (subject, answer) = pong(&format!("n{number}.example.net"), &request);
            node.publish(&subject, answer).await;
        }
        node.barrier().await;
    });
    let answers = client.answers(count, Duration::from_secs(60)).await;
    answering.await.unwrap();
    assert_eq!(answers.len(), count, "{}", fabric.explain_loss(&mut client).await);
    assert!(answers.values().all(|copies| *copies == 1), "each once");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_burst_of_replies_arrives_whole() {
    let _alone = MACHINE.reserve().await;
    let fabric = Fabric::up(|options| {
        options.regions = 2;
        options.nodes = 0;
        // The test's client is not optimised, and misses the lab's pings while it reads a backlog on a busy
        // machine. So its broker has Choria's interval. The gateways that read the burst keep the lab's.
        options.broker_extra = |region| {
            if region == "eu" { "ping_interval: \"2m\"\n".to_owned() } else { String::new() }
        };
    })
    .await;
    burst(&fabric, 1, 2_000).await;
    burst(&fabric, 2, 20_000).await;
    fabric.conserved().await;
}

/// Starts two regions without nodes and monitors. The broker of `us` holds 8 MB for a connection.
async fn without_monitors() -> Fabric {
    with_monitors("[]").await
}

/// Like [`without_monitors`], but the gateways have this value of `broker.monitors`.
async fn with_monitors(urls: &str) -> Fabric {
    Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.nodes = 0;
        options.gateway_settings =
            toml::from_str(&format!("broker.monitors = {urls}")).expect("valid TOML");
        options.broker_extra = |region| {
            let pending = if region == "us" { "max_pending: 8MB\n" } else { "" };
            format!("{pending}ping_interval: \"2m\"\n")
        };
    })
    .await
}

/// Sends a request to [`NODES`] nodes by name. Returns the client, and the nodes' peer with their answers.
async fn ask_by_name(fabric: &Fabric) -> (Peer, Peer, Vec<(String, Bytes)>) {
    let mut node = Peer::connect(&fabric.lab, "us").await;
    node.subscribe("mcollective.node.>").await;
    let mut client = Peer::connect(&fabric.lab, "eu").await;
    let (request, reply_to) = Caller::new(&fabric.lab).ping(2);
    client.subscribe(&reply_to).await;
    let names: Vec<_> = (0..NODES).map(|number| format!("n{number}.example.net")).collect();
    for name in &names {
        client.publish(&format!("mcollective.node.{name}"), request.clone()).await;
    }
    let mut answers = Vec::new();
    for name in &names {
        let deadline = Instant::now() + Duration::from_secs(30);
        let request = node.message(deadline).await.expect("the request crosses").payload;
        answers.push(echo(name, &Transport::decode(request).unwrap(), &[b'x'; 50_000]));
    }
    (client, node, answers)
}

#[tokio::test(flavor = "multi_thread")]
async fn region_that_a_discovery_has_shown_to_be_small_gets_no_readers() {
    let fabric = without_monitors().await;
    burst(&fabric, 1, 3).await;

    ask_by_name(&fabric).await;

    assert_eq!(fabric.metric("us", "antiphon_broker_readers", &[]).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn monitor_that_does_not_answer_counts_as_none() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let fabric = with_monitors(&format!("['http://{}']", silent.local_addr().unwrap())).await;

    ask_by_name(&fabric).await;

    let has_readers =
        async || (fabric.metric("us", "antiphon_broker_readers", &[]).await == 8).then_some(());
    assert!(wait::until(Duration::from_secs(30), has_readers).await.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn first_burst_of_unknown_nodes_may_exceed_one_connection() {
    let _alone = MACHINE.reserve().await;
    let fabric = without_monitors().await;
    let (mut client, mut node, answers) = ask_by_name(&fabric).await;

    // As on a slow machine, the answers arrive faster than the gateway reads.
    let gateway = fabric.lab.gateway("us-1").unwrap().process();
    gateway.pause();
    for (subject, answer) in answers {
        node.publish(&subject, answer).await;
    }
    node.barrier().await;
    gateway.resume();

    let answers = client.answers(NODES, Duration::from_secs(60)).await;
    assert_eq!(answers.len(), NODES, "{}", fabric.explain_loss(&mut client).await);
}

/// Counts the connections that subscribe to a subject at the broker of `us`.
async fn subscribers(fabric: &Fabric, subject: &str) -> usize {
    let urls = fabric.lab.region("us").unwrap().broker().monitors();
    let monitors = Monitors::new(urls.iter().map(|url| url.parse().unwrap()).collect(), None);
    let mut count = 0;
    let reading = monitors.read(|subscriber| {
        count += usize::from(subscriber.subjects.iter().any(|known| known == subject));
    });
    reading.await;
    count
}

/// Returns the number of connections that the broker of `us` has closed because they were behind.
async fn slow_consumers(fabric: &Fabric) -> u64 {
    let url = &fabric.lab.region("us").unwrap().broker().monitors()[0];
    let address = url.replace("http://localhost", "127.0.0.1").parse().unwrap();
    let page = http::get(address, "/varz").await.expect("the monitor answers").body;
    serde_json::from_str::<Value>(&page).unwrap()["slow_consumers"].as_u64().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn burst_that_loses_answers_loses_no_request_of_another_user() {
    const PINGS: &str = "mcollective.broadcast.agent.discovery";
    let _alone = MACHINE.reserve().await;
    let fabric = without_monitors().await;
    let mut other_user = Peer::connect(&fabric.lab, "us").await;
    let mut far_node = Peer::connect(&fabric.lab, "eu").await;
    far_node.subscribe(PINGS).await;
    let (_client, mut node, answers) = ask_by_name(&fabric).await;
    let subject = &answers[0].0;
    let only_readers = async || {
        let readers = fabric.metric("us", "antiphon_broker_readers", &[]).await;
        (readers == 8 && subscribers(&fabric, subject).await == 8).then_some(())
    };
    wait::until(Duration::from_secs(30), only_readers).await.expect("only readers take answers");

    let gateway = fabric.lab.gateway("us-1").unwrap().process();
    gateway.pause();
    // The answers are large, because the broker pauses their sender for each.
    let answer = Bytes::from(vec![b'x'; 900_000]);
    while slow_consumers(&fabric).await < 8 {
        for _ in 0..20 {
            node.publish(subject, answer.clone()).await;
        }
        node.barrier().await;
    }
    other_user.publish(PINGS, Caller::new(&fabric.lab).ping(3).0).await;
    other_user.barrier().await;
    gateway.resume();

    let request = far_node.message(Instant::now() + Duration::from_secs(30)).await;
    assert!(request.is_some(), "{}", fabric.explain_loss(&mut far_node).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn peer_reports_a_lost_connection() {
    let mut fabric = Fabric::up(|options| {
        options.regions = 2;
        options.gateways = 1;
        options.nodes = 0;
    })
    .await;
    let peer = Peer::connect(&fabric.lab, "eu").await;

    fabric.lab.region_mut("eu").unwrap().broker_mut().servers_mut()[0].process_mut().kill();

    let is_reported = async || peer.troubles().contains(&"disconnected".to_owned()).then_some(());
    assert!(wait::until(Duration::from_secs(30), is_reported).await.is_some());
}
