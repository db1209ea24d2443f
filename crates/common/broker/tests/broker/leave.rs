//! Leaving a queue group loses no message, even if the server is far away.

use std::{collections::BTreeMap, time::Duration};

use antiphon_broker::{BrokerCommand, BrokerEvent};
use tokio::sync::oneshot;

use crate::support::{Client, NatsServer, RawClient, SlowCluster, config, relay};

/// The number of times that the member leaves and joins again.
const ROUNDS: usize = 40;

/// The one-way delay between each member and the server.
const DELAY: Duration = Duration::from_millis(4);

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_leaves_and_rejoins_under_load_loses_nothing_and_repeats_nothing() {
    let server = NatsServer::start("").await;
    let relay = relay::delayed(server.port(), DELAY).await;
    let mut stays = Client::connect(config(&[relay::url(&relay)])).await;
    let mut wanders = Client::connect(config(&[relay::url(&relay)])).await;
    stays.subscribe("work", Some("g")).await;
    stays.barrier().await;
    let (stop, stopped) = oneshot::channel();
    let publisher = tokio::spawn(publish(server.url(), stopped));
    let collector = tokio::spawn(collect(stays));

    let mut wanderer_took = Vec::new();
    for _ in 0..ROUNDS {
        let id = wanders.subscribe("work", Some("g")).await;
        wanderer_took.extend(wanders.barrier().await.payloads);
        // Messages flow before it leaves again.
        wanderer_took.extend(wanders.until(|_| true).await.payloads);
        wanderer_took.extend(wanders.leave(id).await.payloads);
    }
    stop.send(()).unwrap();
    let published = publisher.await.unwrap();
    let stayer_took = collector.await.unwrap();

    let mut times = BTreeMap::<String, u32>::new();
    for payload in wanderer_took.iter().chain(&stayer_took) {
        *times.entry(payload.clone()).or_default() += 1;
    }
    let lost: Vec<u64> = (0..published).filter(|n| !times.contains_key(&n.to_string())).collect();
    let twice = times.values().filter(|times| **times != 1).count();
    assert!(lost.is_empty(), "{} of {published} were lost: {lost:?}", lost.len());
    assert_eq!((twice, times.len() as u64), (0, published));
    assert!(wanderer_took.len() >= ROUNDS && !stayer_took.is_empty(), "both were at work");
}

/// Publishes numbers until it is stopped, and then `last`. Returns the count of the numbers.
async fn publish(url: String, mut stopped: oneshot::Receiver<()>) -> u64 {
    let mut publisher = Client::connect(config(&[url])).await;
    let mut count = 0;
    while stopped.try_recv().is_err() {
        for _ in 0..20 {
            publisher.publish("work", count.to_string()).await;
            count += 1;
        }
        publisher.barrier().await;
    }
    publisher.publish("work", "last").await;
    publisher.barrier().await;
    count
}

/// Returns the messages of the member that stays, up to `last`.
async fn collect(mut client: Client) -> Vec<String> {
    let mut taken = Vec::new();
    loop {
        let delivery = client.message().await;
        match String::from_utf8(delivery.payload.to_vec()).unwrap() {
            last if last == "last" => return taken,
            payload => taken.push(payload),
        }
    }
}

/// A request for a service has only groups as receivers: the nodes that offer the service, and the
/// gateways. An answer to another region has only the gateways.
#[tokio::test]
async fn a_message_for_groups_arrives_once_in_each_while_a_member_leaves_another_server() {
    const MESSAGES: usize = 100;
    let cluster = SlowCluster::start().await;
    let SlowCluster { first, second, third, .. } = &cluster;
    let publisher = Client::connect(config(&[second.url()])).await;
    let mut last = RawClient::connect(first).await;
    last.send("SUB last 1").await;
    let mut leaves = Client::connect(config(&[first.url()])).await;
    let gateways = leaves.subscribe("service", Some("gateways")).await;
    let mut members = Vec::new();
    for group in ["gateways", "nodes", "nodes"] {
        let mut member = Client::connect(config(&[third.url()])).await;
        member.subscribe("service", Some(group)).await;
        member.subscribed("end").await;
        members.push((group, member));
    }
    // Afterwards, the second server knows that the first one has a member.
    while leaves.broker.events.is_empty() {
        publisher.publish("service", "probe").await;
        tokio::task::yield_now().await;
    }

    let mut received = vec![("gateways", leaves.leave(gateways).await.payloads)];
    for number in 0..MESSAGES {
        publisher.publish("service", number.to_string()).await;
    }
    // The last message takes the longest path: through the first server to the third.
    publisher.publish("last", "").await;
    last.until("MSG last").await;
    last.send("PUB end 3\r\nend").await;
    for (group, mut member) in members {
        let is_end = |event: &BrokerEvent| matches!(event, BrokerEvent::Message(one) if one.subject == "end");
        received.push((group, member.until(is_end).await.payloads));
    }

    for group in ["gateways", "nodes"] {
        let members = received.iter().filter(|(of, _)| *of == group);
        let payloads = members.flat_map(|(_, payloads)| payloads);
        let mut numbers: Vec<usize> = payloads.filter_map(|one| one.parse().ok()).collect();
        numbers.sort_unstable();
        assert!(numbers.iter().copied().eq(0..MESSAGES), "{group}: {numbers:?}");
    }
}

#[tokio::test]
async fn a_leave_that_the_connection_did_not_survive_ends_with_it() {
    let server = NatsServer::start("").await;
    let relay = relay::delayed(server.port(), DELAY).await;
    let mut client = Client::connect(config(&[relay::url(&relay)])).await;
    let gone = client.subscribe("gone", None).await;
    client.subscribed("stays").await;
    // The network holds the UNSUB, so no PONG will arrive.
    relay.black_hole();
    client.send(BrokerCommand::Unsubscribe { id: gone }).await;
    while client.broker.commands.capacity() < client.broker.commands.max_capacity() {
        tokio::task::yield_now().await;
    }
    relay.reset();
    relay.restore();
    let seen = client.until(|event| matches!(event, BrokerEvent::Connected(_))).await;
    assert!(seen.others[0].starts_with("Disconnected"), "{seen:?}");
    assert_eq!(seen.others[1], format!("Unsubscribed {{ id: {gone:?} }}"));
    let publisher = Client::connect(config(&[server.url()])).await;
    client.barrier().await;
    publisher.publish("gone", "1").await;
    publisher.publish("stays", "2").await;
    assert_eq!(client.message().await.subject, "stays");
}
