//! Servers that stop, start again, or do not answer.

use std::{
    net::{SocketAddr, TcpListener},
    time::Duration,
};

use antiphon_broker::BrokerEvent;

use crate::support::{Client, NatsServer, Seen, await_cluster, config, relay};

#[tokio::test]
async fn a_broker_that_is_away_at_the_start_is_reported_and_tried_again() {
    let mut server = NatsServer::start("").await;
    server.kill();
    let mut client = Client::start(config(&[server.url()]));
    for _ in 0..3 {
        let event = client.next().await;
        let BrokerEvent::ConnectFailed { server: url, reason } = event else { panic!("{event:?}") };
        assert_eq!(url, server.url());
        assert!(reason.starts_with("cannot open a TCP connection"), "{reason}");
    }
    server.restart().await;
    client.connected().await;
}

#[tokio::test]
async fn a_server_that_takes_the_call_and_says_nothing_is_given_up() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut config = config(&[format!("127.0.0.1:{}", silent.local_addr().unwrap().port())]);
    config.connect_timeout = Duration::from_millis(50);
    let event = Client::start(config).next().await;
    let BrokerEvent::ConnectFailed { reason, .. } = event else { panic!("{event:?}") };
    assert_eq!(reason, "no answer in time");
}

#[tokio::test]
async fn a_server_that_comes_back_is_subscribed_again() {
    let mut server = NatsServer::start("").await;
    let mut client = Client::connect(config(&[server.url()])).await;
    let left = client.subscribed("left").await;
    client.subscribed("kept").await;
    client.leave(left).await;
    server.restart().await;
    let seen = client.until(|event| matches!(event, BrokerEvent::Connected(_))).await;
    assert!(seen.others[0].starts_with("Disconnected"), "{seen:?}");
    client.barrier().await;
    let publisher = Client::connect(config(&[server.url()])).await;
    publisher.publish("left", "1").await;
    publisher.publish("kept", "2").await;
    assert_eq!(client.message().await.subject, "kept");
}

#[tokio::test]
async fn the_loss_of_a_server_moves_the_connection_within_its_cluster() {
    let mut first = NatsServer::start_member("n1", None).await;
    let second = NatsServer::start_member("n2", Some(&first)).await;
    let third = NatsServer::start_member("n3", Some(&first)).await;
    // Only the first server is configured. The others are discovered.
    let mut client = Client::connect(config(&[first.url()])).await;
    client.subscribed("a").await;
    await_cluster(&[&first, &second, &third]).await;
    // The INFO with the other servers is read before this barrier passes.
    client.barrier().await;
    first.kill();
    let info = client.connected().await;
    assert!(["n2", "n3"].contains(&info.name.as_str()), "{info:?}");
    assert_eq!(info.cluster.as_deref(), Some("c"));
    client.barrier().await;
    client.publish("a", "1").await;
    assert_eq!(client.message().await.payload, "1");
}

#[tokio::test]
async fn a_lame_duck_is_left_for_another_server_without_a_gap() {
    let first = NatsServer::start_member("n1", None).await;
    let second = NatsServer::start_member("n2", Some(&first)).await;
    let mut client = Client::connect(config(&[first.url(), second.url()])).await;
    client.subscribed("a").await;
    client.subscribe("b", Some("group")).await;
    await_cluster(&[&first, &second]).await;
    let mut publisher = Client::connect(config(&[second.url()])).await;
    first.retire();
    let (mut sent, mut seen) = (Vec::new(), Seen::default());
    while seen.others.is_empty() {
        for subject in ["a", "b"] {
            sent.push(sent.len().to_string());
            publisher.publish(subject, sent[sent.len() - 1].clone()).await;
        }
        publisher.barrier().await;
        while let Ok(event) = client.broker.events.try_recv() {
            seen.note(event);
        }
    }
    publisher.publish("a", "last").await;
    publisher.barrier().await;
    while seen.payloads.last().is_none_or(|last| last != "last") {
        seen.payloads.push(String::from_utf8(client.message().await.payload.into()).unwrap());
    }
    seen.payloads.pop();
    seen.payloads.sort_by_key(|payload| payload.parse::<usize>().unwrap());
    assert_eq!(seen.payloads, sent);
    assert!(seen.others[0].starts_with("Moved(") && seen.others[0].contains("n2"), "{seen:?}");
    assert_eq!(seen.others.len(), 1, "{seen:?}");
}

#[tokio::test]
async fn a_lame_duck_behind_the_only_name_is_left_for_another_server_without_a_gap() {
    let first = NatsServer::start_member("n1", None).await;
    let second = NatsServer::start_member("n2", Some(&first)).await;
    let name = relay::delayed(first.port(), Duration::ZERO).await;
    let mut config = config(&[relay::url(&name)]);
    // As in a cluster with `no_advertise`.
    config.discover = false;
    let mut client = Client::connect(config).await;
    client.subscribed("a").await;
    await_cluster(&[&first, &second]).await;
    name.set_target(SocketAddr::new(name.address().ip(), second.port()));
    first.retire();
    while client.broker.stats.handovers() == 0 {
        client.barrier().await;
    }
    client.publish("a", "1").await;
    let seen = client.barrier().await;
    assert_eq!(seen.payloads, ["1"]);
}

#[tokio::test]
async fn a_silent_connection_is_given_up_after_two_pings() {
    let server = NatsServer::start("").await;
    let relay = relay::delayed(server.port(), Duration::ZERO).await;
    let mut config = config(&[relay::url(&relay)]);
    config.ping_interval = Duration::from_millis(50);
    let mut client = Client::connect(config).await;
    relay.black_hole();
    let seen = client.until(|event| matches!(event, BrokerEvent::Disconnected { .. })).await;
    assert!(seen.others[0].contains("stopped responding"), "{seen:?}");
}
