//! The adapter under load, while its certificate, its server or its subscriptions change.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_broker::{
    Auth, BrokerCommand, BrokerConfig, BrokerEvent, Operation, Publication, RefusedPublish, Secret,
    TlsOptions,
};
use bytes::Bytes;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::support::{Client, NatsServer, Pki, await_cluster, config, relay};

const SUBJECT: &str = "work.item";

fn direct(server: &NatsServer) -> BrokerConfig {
    config(&[server.url()])
}

/// Returns a relay that delays each direction, and a configuration that reaches the server through
/// it.
async fn far(server: &NatsServer, delay: Duration) -> (relay::Relay, BrokerConfig) {
    let relay = relay::delayed(server.port(), delay).await;
    // The addresses that the cluster advertises would bypass the relay.
    let config = BrokerConfig { discover: false, ..config(&[relay::url(&relay)]) };
    (relay, config)
}

fn note(seen: &mut BTreeMap<String, u32>, payloads: Vec<String>) {
    for payload in payloads {
        *seen.entry(payload).or_default() += 1;
    }
}

/// Starts a server with mutual TLS, and returns a configuration whose certificate can be renewed.
async fn secured() -> (NatsServer, Pki, BrokerConfig, watch::Sender<Arc<rustls::ClientConfig>>) {
    let pki = Pki::new();
    let server = NatsServer::start(&pki.server_section("localhost")).await;
    let (renew, latest) = watch::channel(pki.client("member"));
    let mut config = config(&[format!("nats://localhost:{}", server.port())]);
    config.tls = Some(TlsOptions::renewed(latest));
    (server, pki, config, renew)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_renewed_under_load_loses_and_doubles_nothing_of_a_lone_member() {
    const RENEWALS: u64 = 10;
    let (_nats, pki, config, renew) = secured().await;
    let publisher = Client::connect(config.clone()).await;
    let mut lone = Client::connect(config).await;
    lone.subscribe(SUBJECT, Some("g")).await;
    lone.barrier().await;
    let stop = CancellationToken::new();
    let stopped = stop.clone();
    let publishing = tokio::spawn(async move {
        let mut tick = tokio::time::interval(Duration::from_millis(1));
        let mut number = 0_u32;
        while !stopped.is_cancelled() {
            tick.tick().await;
            for _ in 0..5 {
                publisher.publish(SUBJECT, number.to_string()).await;
                number += 1;
            }
        }
        (publisher, number)
    });
    let mut seen = BTreeMap::new();
    for round in 1..=RENEWALS {
        renew.send_replace(pki.client("member"));
        while lone.broker.stats.handovers() < round {
            note(&mut seen, lone.barrier().await.payloads);
        }
    }
    stop.cancel();
    let (mut publisher, published) = publishing.await.unwrap();
    publisher.barrier().await;
    note(&mut seen, lone.barrier().await.payloads);
    let doubled = seen.values().filter(|count| **count != 1).count();
    println!("{RENEWALS} renewals, {published} messages, {} taken, {doubled} doubled", seen.len());
    assert_eq!((seen.len(), doubled), (published as usize, 0));
    assert_eq!(lone.broker.stats.connects(), 1, "the adapter reported one connection");
    assert!(publisher.broker.stats.handovers() > 0, "the publisher's connection was replaced too");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewed_certificate_that_the_server_refuses_leaves_the_connection_alone() {
    let (_nats, _pki, config, renew) = secured().await;
    let mut member = Client::connect(config).await;
    member.subscribe(SUBJECT, Some("g")).await;
    member.barrier().await;
    renew.send_replace(Pki::new().client("member"));
    member.until(|event| matches!(event, BrokerEvent::ConnectFailed { .. })).await;
    member.publish(SUBJECT, "still here").await;
    assert_eq!(member.barrier().await.payloads, ["still here"]);
    assert_eq!((member.broker.stats.connects(), member.broker.stats.handovers()), (1, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_leaves_and_comes_back_under_load_loses_and_doubles_nothing() {
    const ROUNDS: u32 = 40;
    let nats = NatsServer::start("").await;
    let (_relay, config) = far(&nats, Duration::from_millis(2)).await;
    let mut steady = Client::connect(config.clone()).await;
    steady.subscribe(SUBJECT, Some("g")).await;
    steady.barrier().await;
    let mut fickle = Client::connect(config).await;
    let publisher = Client::connect(direct(&nats)).await;
    let stop = CancellationToken::new();
    let stopped = stop.clone();
    let publishing = tokio::spawn(async move {
        // A steady load, so that messages are always in flight when the member leaves.
        let mut tick = tokio::time::interval(Duration::from_millis(1));
        let mut count = 0_usize;
        while !stopped.is_cancelled() {
            tick.tick().await;
            for _ in 0..20 {
                publisher.publish(SUBJECT, count.to_string()).await;
                count += 1;
            }
        }
        (publisher, count)
    });
    let mut seen = BTreeMap::new();
    for _ in 0..ROUNDS {
        let id = fickle.subscribe(SUBJECT, Some("g")).await;
        note(&mut seen, fickle.barrier().await.payloads);
        fickle.send(BrokerCommand::Unsubscribe { id }).await;
        let left = |event: &BrokerEvent| matches!(event, BrokerEvent::Unsubscribed { id: gone } if *gone == id);
        note(&mut seen, fickle.until(left).await.payloads);
    }
    stop.cancel();
    let (mut publisher, published) = publishing.await.unwrap();
    publisher.barrier().await;
    note(&mut seen, steady.barrier().await.payloads);
    assert_eq!(seen.len(), published);
    assert!(seen.values().all(|copies| *copies == 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_barrier_passes_when_the_server_has_everything() {
    let nats = NatsServer::start("").await;
    let (_relay, config) = far(&nats, Duration::from_millis(5)).await;
    let mut listener = Client::connect(direct(&nats)).await;
    listener.subscribe(SUBJECT, None).await;
    listener.barrier().await;
    let mut publisher = Client::connect(config).await;
    for number in 0..1000 {
        publisher.publish(SUBJECT, number.to_string()).await;
    }
    publisher.barrier().await;
    assert_eq!(listener.barrier().await.payloads.len(), 1000);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_outlives_a_restart_of_the_server_and_nothing_is_buffered() {
    let mut nats = NatsServer::start("").await;
    let mut connection = Client::connect(direct(&nats)).await;
    connection.subscribe(SUBJECT, None).await;
    connection.barrier().await;
    nats.kill();
    connection.until(|event| matches!(event, BrokerEvent::Disconnected { .. })).await;
    connection.publish(SUBJECT, "lost").await;
    let refused = |event: &BrokerEvent| {
        matches!(event, BrokerEvent::PublishRefused { reason: RefusedPublish::Disconnected, .. })
    };
    connection.until(refused).await;
    nats.restart().await;
    connection.until(|event| matches!(event, BrokerEvent::Connected(_))).await;
    connection.publish(SUBJECT, "kept").await;
    assert_eq!(connection.barrier().await.payloads, ["kept"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_is_away_at_the_start_is_waited_for() {
    let mut nats = NatsServer::start("").await;
    nats.kill();
    let mut connection = Client::start(direct(&nats));
    connection.until(|event| matches!(event, BrokerEvent::ConnectFailed { .. })).await;
    nats.restart().await;
    connection.until(|event| matches!(event, BrokerEvent::Connected(_))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_followed_to_another_server() {
    let mut first = NatsServer::start_member("n1", None).await;
    let second = NatsServer::start_member("n2", Some(&first)).await;
    await_cluster(&[&first, &second]).await;
    let mut connection = Client::connect(direct(&first)).await;
    first.kill();
    connection.until(|event| matches!(event, BrokerEvent::Disconnected { .. })).await;
    let info = connection.connected().await;
    assert_eq!(info.name, "n2");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_held_holds_the_server_back_and_nothing_is_lost() {
    const MESSAGES: usize = 2_000;
    const BUDGET: usize = 64 * 1024;
    let nats = NatsServer::start("").await;
    let config = BrokerConfig { memory_bytes_max: BUDGET, ..direct(&nats) };
    let mut slow = Client::connect(config).await;
    slow.subscribe(SUBJECT, None).await;
    slow.barrier().await;
    let mut publisher = Client::connect(direct(&nats)).await;
    for _ in 0..MESSAGES {
        publisher.publish(SUBJECT, vec![b'x'; 4096]).await;
    }
    publisher.barrier().await;
    let mut held = Vec::new();
    let mut received = 0;
    while received < MESSAGES {
        let delivery = slow.message().await;
        received += 1;
        held.push(delivery.permit);
        assert!(slow.broker.budget.held_bytes() <= BUDGET);
        if slow.broker.budget.held_bytes() + 5000 > BUDGET {
            held.clear();
        }
    }
    assert_eq!(received, MESSAGES);
}

#[tokio::test(flavor = "multi_thread")]
async fn permissions_and_sizes_are_told_by_subject() {
    let nats = NatsServer::start(
        r#"
            max_payload: 1000
            authorization { users = [ { user: u, password: p, permissions: {
                publish: "good.>", subscribe: "good.>" } } ] }
        "#,
    )
    .await;
    let password = Secret::Text("p".to_owned());
    let auth = Auth::Password { user: "u".to_owned(), password };
    let mut connection = Client::connect(BrokerConfig { auth, ..direct(&nats) }).await;
    connection.publish("bad.one", "x").await;
    let denied = |wanted: Operation| move |event: &BrokerEvent| matches!(event, BrokerEvent::PermissionDenied { operation, subject } if *operation == wanted && subject == "bad.one");
    connection.until(denied(Operation::Publish)).await;
    connection.subscribe("bad.one", None).await;
    connection.until(denied(Operation::Subscribe)).await;
    let large = Publication {
        subject: "good.one".to_owned(),
        headers: [("K".to_owned(), "v".to_owned())].into(),
        payload: Bytes::from(vec![0; 990]),
    };
    connection.send(BrokerCommand::Publish(large)).await;
    connection.publish("bad subject", "x").await;
    for wanted in [RefusedPublish::TooLarge { max_payload: 1000 }, RefusedPublish::BadSubject] {
        let refused = |event: &BrokerEvent| matches!(event, BrokerEvent::PublishRefused { reason, .. } if *reason == wanted);
        connection.until(refused).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_open_the_door_and_wrong_ones_do_not() {
    let nats = NatsServer::start("authorization { token: \"t0ken\" }").await;
    let token = |text: &str| Auth::Token { token: Secret::Text(text.to_owned()) };
    Client::connect(BrokerConfig { auth: token("t0ken"), ..direct(&nats) }).await;
    let mut refused = Client::start(BrokerConfig { auth: token("wrong"), ..direct(&nats) });
    let failed = |event: &BrokerEvent| matches!(event, BrokerEvent::ConnectFailed { reason, .. } if reason.contains("Authorization"));
    refused.until(failed).await;
}
