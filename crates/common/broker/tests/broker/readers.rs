//! Further connections in a queue group.

use std::{collections::BTreeSet, time::Duration};

use antiphon_broker::{
    BarrierId, BrokerConfig, BrokerEvent, Monitors, Presence, SubscriptionId, TlsOptions,
};
use tokio::{
    io::AsyncWriteExt,
    net::TcpListener,
    sync::watch,
    time::{sleep, timeout},
};

use crate::support::{Client, NatsServer, Pki, Seen, await_cluster, config, relay};

/// The main connection and its readers.
const MEMBERS: usize = 9;
const SUBJECT: &str = "answers";
const DEADLINE: Duration = Duration::from_secs(60);

async fn member(config: BrokerConfig) -> (Client, SubscriptionId) {
    let mut client = Client::connect(config).await;
    let id = client.subscribe(SUBJECT, Some("g")).await;
    client.barrier().await;
    client.broker.readers.share(id, SUBJECT.to_owned(), "g".to_owned());
    (client, id)
}

fn with_tls(server: &NatsServer, tls: TlsOptions) -> BrokerConfig {
    BrokerConfig { tls: Some(tls), ..config(&[format!("tls://localhost:{}", server.port())]) }
}

fn monitors(server: &NatsServer) -> Monitors {
    Monitors::new(vec![server.monitor().parse().unwrap()], None)
}

/// Waits until the set of connections in the group is as wanted, and returns it.
async fn members(server: &NatsServer, wanted: impl Fn(&BTreeSet<u64>) -> bool) -> BTreeSet<u64> {
    let monitors = monitors(server);
    let polling = async {
        loop {
            let mut found = BTreeSet::new();
            let reading = monitors.read(|subscriber| {
                if subscriber.subjects.iter().any(|subject| subject == SUBJECT) {
                    found.extend(subscriber.connection);
                }
            });
            reading.await;
            if wanted(&found) {
                return found;
            }
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(DEADLINE, polling).await.expect("the group has its members in time")
}

async fn until(condition: impl Fn() -> bool) {
    let polling = async {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(DEADLINE, polling).await.expect("the condition holds in time");
}

async fn open(client: &mut Client, server: &NatsServer) -> BTreeSet<u64> {
    let presence = Presence { common: "all".to_owned(), prefix: "reader.".to_owned() };
    client.broker.readers.open(Some(presence));
    members(server, |found| found.len() == MEMBERS).await
}

/// Opens readers that relieve the main connection, and returns them when that has left the group.
async fn relieve(client: &mut Client, server: &NatsServer) -> BTreeSet<u64> {
    let main = members(server, |found| found.len() == 1).await;
    client.broker.readers.relieve_main();
    client.broker.readers.open(None);
    members(server, |found| found.len() == MEMBERS - 1 && found.is_disjoint(&main)).await
}

/// Asserts that the group has a member, by a message that is the only one to arrive.
async fn assert_served(publisher: &mut Client, client: &mut Client) {
    publisher.publish(SUBJECT, "after").await;
    publisher.barrier().await;
    assert_eq!(barrier_of_all(client).await.payloads, ["after"]);
}

async fn barrier_of_all(client: &mut Client) -> Seen {
    assert!(client.broker.readers.barrier(BarrierId(0)).is_none());
    let mut seen = client.until(|event| matches!(event, BrokerEvent::BarrierPassed { .. })).await;
    seen.others.pop();
    seen
}

/// Publishes numbers until `change` ends, and asserts that the client gets each once.
async fn assert_lossless(publisher: &mut Client, client: &mut Client, change: impl Future) {
    let mut sent = 0;
    let publishing = async {
        loop {
            publisher.publish(SUBJECT, sent.to_string()).await;
            sent += 1;
            sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::select! { _ = change => {} () = publishing => {} }
    let mut seen = Seen::default();
    while seen.payloads.len() < sent {
        seen.note(client.next().await);
    }
    seen.payloads.extend(barrier_of_all(client).await.payloads);
    let mut numbers: Vec<usize> = seen.payloads.iter().map(|text| text.parse().unwrap()).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..sent));
    assert!(seen.others.iter().all(|event| event.starts_with("Moved")), "{:?}", seen.others);
}

#[tokio::test]
async fn burst_beyond_the_limit_of_one_connection_arrives_before_barrier_and_leave() {
    let server = NatsServer::start("max_pending: 8MB\nwrite_deadline: 60s").await;
    let mut publisher = Client::connect(config(&[server.url()])).await;
    let (mut client, id) =
        member(BrokerConfig { memory_bytes_max: 1, ..config(&[server.url()]) }).await;
    open(&mut client, &server).await;
    let mut burst = async || {
        publisher.publish("all", "discarded").await;
        for _ in 0..500 {
            publisher.publish(SUBJECT, vec![b'x'; 50_000]).await;
        }
        publisher.barrier().await;
    };

    burst().await;
    let seen = barrier_of_all(&mut client).await;
    assert_eq!((seen.payloads.len(), seen.others), (500, Vec::new()));

    burst().await;
    assert!(client.broker.readers.unsubscribe(id).is_none());
    let seen = client.until(|event| matches!(event, BrokerEvent::Unsubscribed { .. })).await;
    assert_eq!((seen.payloads.len(), seen.others.len()), (500, 1));
    members(&server, BTreeSet::is_empty).await;
}

#[tokio::test]
async fn readers_come_and_go_without_loss() {
    let server = NatsServer::start("").await;
    let relay = relay::delayed(server.port(), Duration::from_millis(20)).await;
    let mut publisher = Client::connect(config(&[server.url()])).await;
    let (mut client, _) = member(config(&[relay::url(&relay)])).await;
    for _ in 0..3 {
        client.broker.readers.open(None);
        assert_lossless(
            &mut publisher,
            &mut client,
            members(&server, |found| found.len() == MEMBERS),
        )
        .await;
        client.broker.readers.close();
        assert_lossless(&mut publisher, &mut client, members(&server, |found| found.len() == 1))
            .await;
    }
}

#[tokio::test]
async fn main_connection_leaves_and_returns_without_loss() {
    let server = NatsServer::start("").await;
    // The main connection is slower than its readers.
    let relay = relay::delayed(server.port(), Duration::ZERO).await;
    let slow = relay::delayed(server.port(), Duration::from_millis(300)).await;
    relay.set_target(slow.address());
    let mut publisher = Client::connect(config(&[server.url()])).await;
    let (mut client, _) = member(config(&[relay::url(&relay)])).await;
    relay.set_target(([127, 0, 0, 1], server.port()).into());
    let main = members(&server, |found| found.len() == 1).await;
    client.broker.readers.relieve_main();

    for _ in 0..2 {
        client.broker.readers.open(None);
        let relieved = members(&server, |found| found.is_disjoint(&main));
        assert_lossless(&mut publisher, &mut client, relieved).await;
        client.broker.readers.close();
        assert_lossless(&mut publisher, &mut client, members(&server, |found| *found == main))
            .await;
    }
}

#[tokio::test]
async fn burst_that_closes_all_readers_spares_the_main_connection() {
    let server = NatsServer::start("max_pending: 2MB\nwrite_deadline: 60s").await;
    let mut publisher = Client::connect(config(&[server.url()])).await;
    let (mut client, _) =
        member(BrokerConfig { memory_bytes_max: 1, ..config(&[server.url()]) }).await;
    client.subscribe("requests", None).await;
    client.barrier().await;
    relieve(&mut client, &server).await;

    // This also exceeds the buffers of the sockets.
    for _ in 0..400 {
        publisher.publish(SUBJECT, vec![b'x'; 500_000]).await;
    }
    publisher.publish("requests", "ping").await;
    publisher.barrier().await;

    let seen = barrier_of_all(&mut client).await;
    assert!(seen.payloads.iter().any(|payload| payload == "ping"), "{:?}", seen.others);
    assert_eq!(seen.others.len(), MEMBERS - 1, "{:?}", seen.others);
    assert!(seen.others.iter().all(|event| event.starts_with("ReaderLost")), "{:?}", seen.others);
    // The last report follows the gap.
    assert_served(&mut publisher, &mut client).await;
}

#[tokio::test]
async fn main_connection_returns_before_the_loss_of_its_last_reader_is_reported() {
    let server = NatsServer::start("").await;
    let inner = relay::delayed(server.port(), Duration::ZERO).await;
    let outer = relay::delayed(server.port(), Duration::ZERO).await;
    let mut publisher = Client::connect(config(&[server.url()])).await;
    let (mut client, _) = member(config(&[relay::url(&outer)])).await;
    // Only the readers pass the inner relay.
    outer.set_target(inner.address());
    let readers = relieve(&mut client, &server).await;

    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    outer.set_target(silent.local_addr().unwrap());
    inner.reset();

    for _ in &readers {
        client.until(|event| matches!(event, BrokerEvent::ReaderLost { .. })).await;
    }
    client.barrier().await;
    assert_eq!(members(&server, |_| true).await.difference(&readers).count(), 1);
    members(&server, |found| found.is_disjoint(&readers)).await;
    assert_served(&mut publisher, &mut client).await;
}

#[tokio::test]
async fn main_connection_that_reconnects_does_not_rely_on_silent_readers() {
    let server = NatsServer::start("").await;
    let of_main = relay::delayed(server.port(), Duration::ZERO).await;
    let of_readers = relay::delayed(server.port(), Duration::ZERO).await;
    let outer = relay::delayed(server.port(), Duration::ZERO).await;
    outer.set_target(of_main.address());
    let (mut client, _) = member(config(&[relay::url(&outer)])).await;
    outer.set_target(of_readers.address());
    let readers = relieve(&mut client, &server).await;
    outer.set_target(([127, 0, 0, 1], server.port()).into());

    of_readers.black_hole();
    of_main.reset();

    members(&server, |found| found.difference(&readers).count() == 1).await;
    client.until(|event| matches!(event, BrokerEvent::Connected(_))).await;
    let seen = client.barrier().await;
    assert!(!seen.others.iter().any(|event| event.starts_with("ReaderLost")), "{seen:?}");
}

#[tokio::test]
async fn relieved_main_connection_does_not_return_to_a_group_that_is_left() {
    let server = NatsServer::start("").await;
    let inner = relay::delayed(server.port(), Duration::from_millis(300)).await;
    let outer = relay::delayed(server.port(), Duration::ZERO).await;
    let (mut client, id) = member(config(&[relay::url(&outer)])).await;
    // Only the readers pass the inner relay.
    outer.set_target(inner.address());
    let readers = relieve(&mut client, &server).await;

    assert!(client.broker.readers.unsubscribe(id).is_none());
    client.broker.readers.close();

    members(&server, |found| {
        assert!(found.is_subset(&readers));
        found.is_empty()
    })
    .await;
    let seen = client.until(|event| matches!(event, BrokerEvent::Unsubscribed { .. })).await;
    assert_eq!(seen.others.len(), 1, "{seen:?}");
}

#[tokio::test]
async fn renewal_keeps_the_main_connection_relieved() {
    let pki = Pki::new();
    let server = NatsServer::start(&pki.server_section("localhost")).await;
    let mut publisher =
        Client::connect(with_tls(&server, TlsOptions::fixed(pki.client("node")))).await;
    let (renew, renewed) = watch::channel(pki.client("gw"));
    let (mut client, _) = member(with_tls(&server, TlsOptions::renewed(renewed))).await;
    let before = relieve(&mut client, &server).await;
    let stats = client.broker.stats.clone();

    renew.send(pki.client("gw")).unwrap();

    let replaced = async {
        until(|| stats.handovers() == 1).await;
        members(&server, |found| found.is_disjoint(&before)).await;
    };
    assert_lossless(&mut publisher, &mut client, replaced).await;
    assert_eq!(members(&server, |_| true).await.len(), MEMBERS - 1);
}

#[tokio::test]
async fn held_publication_follows_the_subscriptions_of_all_readers() {
    let server = NatsServer::start("").await;
    let relay = relay::delayed(server.port(), Duration::from_millis(20)).await;
    let mut node = Client::connect(config(&[server.url()])).await;
    node.subscribe("request", None).await;
    node.barrier().await;
    let (mut client, _) = member(config(&[relay::url(&relay)])).await;

    client.broker.readers.open(None);
    client.broker.readers.hold_publications();
    client.publish("request", "inventory").await;

    node.until(|event| matches!(event, BrokerEvent::Message(_))).await;
    assert_eq!(members(&server, |_| true).await.len(), MEMBERS);
}

#[tokio::test]
async fn held_publication_arrives_if_no_reader_can_log_in() {
    let server = NatsServer::start("max_connections: 2").await;
    let mut node = Client::connect(config(&[server.url()])).await;
    node.subscribe("request", None).await;
    node.barrier().await;
    let (mut client, _) = member(config(&[server.url()])).await;

    client.broker.readers.open(None);
    client.broker.readers.hold_publications();
    client.publish("request", "inventory").await;

    let seen = node.until(|event| matches!(event, BrokerEvent::Message(_))).await;
    assert_eq!(seen.payloads, ["inventory"]);
}

#[tokio::test]
async fn renewal_replaces_all_readers_without_loss() {
    let pki = Pki::new();
    let server = NatsServer::start(&pki.server_section("localhost")).await;
    let mut publisher =
        Client::connect(with_tls(&server, TlsOptions::fixed(pki.client("node")))).await;
    let (renew, renewed) = watch::channel(pki.client("gw"));
    let (mut client, _) = member(with_tls(&server, TlsOptions::renewed(renewed))).await;
    let before = open(&mut client, &server).await;

    renew.send(pki.client("gw")).unwrap();

    let replaced = members(&server, |found| found.len() == MEMBERS && found.is_disjoint(&before));
    assert_lossless(&mut publisher, &mut client, replaced).await;
}

#[tokio::test]
async fn barrier_covers_the_messages_of_connections_that_are_taking_over() {
    let pki = Pki::new();
    let server = NatsServer::start(&pki.server_section("localhost")).await;
    let mut publisher =
        Client::connect(with_tls(&server, TlsOptions::fixed(pki.client("node")))).await;
    let (renew, renewed) = watch::channel(pki.client("gw"));
    let (mut client, _) = member(with_tls(&server, TlsOptions::renewed(renewed))).await;
    let before = open(&mut client, &server).await;
    renew.send(pki.client("gw")).unwrap();
    members(&server, |found| found.difference(&before).count() == MEMBERS).await;

    for _ in 0..200 {
        publisher.publish(SUBJECT, "answer").await;
    }
    publisher.barrier().await;

    assert_eq!(barrier_of_all(&mut client).await.payloads.len(), 200);
}

#[tokio::test]
async fn readers_leave_a_stopping_server_without_loss() {
    let first = NatsServer::start_member("first", None).await;
    let second = NatsServer::start_member("second", Some(&first)).await;
    await_cluster(&[&first, &second]).await;
    let mut publisher = Client::connect(config(&[second.url()])).await;
    let (mut client, _) = member(config(&[first.url(), second.url()])).await;
    open(&mut client, &first).await;

    first.retire();

    let moved = async {
        members(&second, |found| found.len() == MEMBERS).await;
        members(&first, BTreeSet::is_empty).await;
    };
    assert_lossless(&mut publisher, &mut client, moved).await;
}

#[tokio::test]
async fn lost_readers_are_reported_before_a_barrier_and_replaced() {
    let server = NatsServer::start("").await;
    let inner = relay::delayed(server.port(), Duration::ZERO).await;
    let outer = relay::delayed(server.port(), Duration::ZERO).await;
    let (mut client, _) = member(config(&[relay::url(&outer)])).await;
    // Only the readers pass the inner relay.
    outer.set_target(inner.address());
    let before = open(&mut client, &server).await;

    inner.black_hole();
    assert!(client.broker.readers.barrier(BarrierId(0)).is_none());
    assert!(client.barrier().await.others.is_empty(), "publications do not wait for readers");
    outer.set_target(([127, 0, 0, 1], server.port()).into());
    inner.reset();

    let seen = client.until(|event| matches!(event, BrokerEvent::BarrierPassed { .. })).await;
    let lost = seen.others.iter().filter(|event| event.starts_with("ReaderLost"));
    assert_eq!(lost.count(), MEMBERS - 1, "{seen:?}");
    members(&server, |found| found.difference(&before).count() == MEMBERS - 1).await;
}

#[tokio::test]
async fn full_server_gets_its_connections_back() {
    let server = NatsServer::start("max_connections: 5").await;
    let mut publisher = Client::connect(config(&[server.url()])).await;
    let (mut client, _) = member(config(&[server.url()])).await;

    client.broker.readers.open(None);

    let given_back = timeout(DEADLINE, async {
        let mut closed = 0;
        while closed < MEMBERS - 1 {
            sleep(Duration::from_millis(10)).await;
            closed = 0;
            let count = |_: &antiphon_broker::ClosedConnection<'_>| {
                closed += 1;
                std::ops::ControlFlow::Continue(())
            };
            monitors(&server).read_closed(count).await;
        }
    });
    Box::pin(assert_lossless(&mut publisher, &mut client, async { given_back.await.unwrap() }))
        .await;
    members(&server, |found| found.len() == 1).await;
}

#[tokio::test]
async fn readers_give_way_in_a_full_account() {
    // In the second case, only later clients fill the account.
    for (spare, interval) in [(0, DEADLINE * 10), (2, Duration::from_secs(4))] {
        let limits = format!("limits: {{max_connections: {}}}", MEMBERS + spare);
        let account = format!("accounts: {{A: {{users: [{{user: a, password: a}}], {limits}}}}}");
        let server = NatsServer::start(&format!("{account}\nno_auth_user: a")).await;
        let plain = config(&[server.url()]);
        let (mut client, _) =
            member(BrokerConfig { limits_interval: Some(interval), ..plain.clone() }).await;
        let stats = client.broker.stats.clone();

        client.broker.readers.open(None);
        let mut nodes = Vec::new();
        if spare > 0 {
            until(|| stats.readers() == 8).await;
        }
        for _ in 0..spare {
            nodes.push(Client::connect(plain.clone()).await);
        }

        until(|| stats.connection_limit().is_some() && stats.readers() == 0).await;
        assert!(stats.connection_limit().unwrap().contains("account"));
        members(&server, |found| found.len() == 1).await;
        Client::connect(plain).await.barrier().await;
    }
}

#[tokio::test]
async fn readers_outlast_log_ins_that_time_out() {
    let pki = Pki::new();
    let server = NatsServer::start(&pki.server_section("localhost")).await;
    let relay = relay::delayed(server.port(), Duration::ZERO).await;
    let (renew, renewed) = watch::channel(pki.client("gw"));
    let url = format!("tls://localhost:{}", relay.address().port());
    let tls = Some(TlsOptions::renewed(renewed));
    let (mut client, _) = member(BrokerConfig { tls, ..config(&[url]) }).await;
    let busy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let time_out = async |log_ins| {
        for _ in 0..log_ins {
            let (mut stream, _) = timeout(DEADLINE, busy.accept()).await.unwrap().unwrap();
            stream.write_all(b"-ERR 'Authentication Timeout'\r\n").await.unwrap();
        }
        relay.set_target(([127, 0, 0, 1], server.port()).into());
    };

    relay.set_target(busy.local_addr().unwrap());
    client.broker.readers.open(None);
    time_out(MEMBERS - 1).await;
    let before = members(&server, |found| found.len() == MEMBERS).await;

    relay.set_target(busy.local_addr().unwrap());
    renew.send(pki.client("gw")).unwrap();
    time_out(MEMBERS).await;
    drop(busy);
    members(&server, |found| found.len() == MEMBERS && found.is_disjoint(&before)).await;
}
