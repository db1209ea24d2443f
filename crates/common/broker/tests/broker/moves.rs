//! Moves from one server of a cluster to another, while the route between both is slow.

use std::{collections::BTreeMap, time::Duration};

use antiphon_broker::BrokerEvent;
use tokio::time::interval;

use crate::support::{Client, RawClient, Seen, SlowCluster, config, relay};

/// The pause between two messages.
const PACE: Duration = Duration::from_millis(5);

/// The number of messages that follow a move.
const AFTER: usize = 50;

/// A publisher in a queue group on the first server, and everyone who receives its messages.
struct Publisher {
    client: Client,
    /// Subscribers without a group on the other servers.
    subscribers: Vec<Client>,
    /// Another member of the group, on the third server.
    member: Client,
    /// A connection to the first server that stays there.
    last: RawClient,
}

impl Publisher {
    /// Connects a publisher to the first server through `url`. It may move to the second one.
    async fn connect(cluster: &SlowCluster, url: String) -> Self {
        let SlowCluster { first, second, third, .. } = cluster;
        let mut subscribers = Vec::new();
        for server in [second, third] {
            let mut subscriber = Client::connect(config(&[server.url()])).await;
            subscriber.subscribed("a").await;
            subscribers.push(subscriber);
        }
        let mut member = Client::connect(config(&[third.url()])).await;
        member.subscribe("a", Some("g")).await;
        member.barrier().await;
        let mut config = config(&[url, second.url()]);
        config.echo = false;
        config.discover = false;
        let mut client = Client::connect(config.clone()).await;
        client.subscribe("a", Some("g")).await;
        client.barrier().await;
        let mut last = RawClient::connect(first).await;
        last.send("SUB last 1").await;
        // Afterwards, the second server knows that the first one has a member of the group.
        config.servers.remove(0);
        let mut probe = Client::connect(config).await;
        while client.broker.events.is_empty() {
            probe.publish("a", "probe").await;
            probe.barrier().await;
        }
        Self { client, subscribers, member, last }
    }

    /// Checks that each message arrived once at each subscriber, and once in the group. `seen` are
    /// the events of the publisher so far.
    async fn check(mut self, sent: usize, mut seen: Seen) {
        // The last message takes the longest way: through the first server to the others.
        self.client.publish("last", "").await;
        self.last.until("MSG last").await;
        self.last.send("PUB a 4\r\nlast").await;
        for mut subscriber in self.subscribers {
            let received = subscriber.until(is_last).await;
            assert_eq!(not_once(sent, &received), BTreeMap::new(), "of {sent}");
        }
        seen.payloads.extend(self.client.barrier().await.payloads);
        seen.payloads.extend(self.member.barrier().await.payloads);
        assert_eq!(not_once(sent, &seen), BTreeMap::new(), "of {sent} in the group");
    }
}

fn is_last(event: &BrokerEvent) -> bool {
    matches!(event, BrokerEvent::Message(delivery) if delivery.payload == "last")
}

/// Returns the numbered messages that did not arrive exactly once, with their number of arrivals.
fn not_once(sent: usize, seen: &Seen) -> BTreeMap<usize, usize> {
    let mut times: BTreeMap<usize, usize> = (0..sent).map(|number| (number, 0)).collect();
    for number in seen.payloads.iter().filter_map(|payload| payload.parse().ok()) {
        *times.entry(number).or_default() += 1;
    }
    times.retain(|_, times| *times != 1);
    times
}

/// Reads the events that have arrived, and returns true if one of them reports a move.
fn has_moved(client: &mut Client, seen: &mut Seen) -> bool {
    while let Ok(event) = client.broker.events.try_recv() {
        seen.note(event);
    }
    seen.others.iter().any(|event| event.starts_with("Moved("))
}

#[tokio::test]
async fn each_publication_arrives_once_while_its_publisher_moves_to_another_server() {
    let cluster = SlowCluster::start().await;
    let mut publisher = Publisher::connect(&cluster, cluster.first.url()).await;
    cluster.first.retire();
    let (mut sent, mut after, mut seen) = (0, 0, Seen::default());
    let mut pace = interval(PACE);
    while after < AFTER {
        pace.tick().await;
        publisher.client.publish("a", sent.to_string()).await;
        sent += 1;
        after += usize::from(has_moved(&mut publisher.client, &mut seen));
    }
    publisher.check(sent, seen).await;
}

#[tokio::test]
async fn each_publication_arrives_once_after_its_publisher_has_lost_another_server() {
    let cluster = SlowCluster::start().await;
    let network = relay::delayed(cluster.first.port(), Duration::ZERO).await;
    let mut publisher = Publisher::connect(&cluster, relay::url(&network)).await;
    network.reset();
    assert_eq!(publisher.client.connected().await.name, "n2");
    for number in 0..AFTER {
        publisher.client.publish("a", number.to_string()).await;
    }
    publisher.check(AFTER, Seen::default()).await;
}

#[tokio::test]
async fn a_subscriber_receives_each_message_once_while_it_moves_away_from_a_near_server() {
    let cluster = SlowCluster::start().await;
    let SlowCluster { first, second, third, .. } = &cluster;
    let publisher = Client::connect(config(&[first.url()])).await;
    // Because of this one, messages are under way to the second server before the move.
    let mut neighbour = Client::connect(config(&[second.url()])).await;
    neighbour.subscribed("a").await;
    let mut config = config(&[third.url(), second.url()]);
    config.discover = false;
    let mut moving = Client::connect(config).await;
    moving.subscribed("a").await;
    while moving.broker.events.is_empty() || neighbour.broker.events.is_empty() {
        publisher.publish("a", "probe").await;
        tokio::task::yield_now().await;
    }

    third.retire();
    let (mut sent, mut after, mut seen) = (0, 0, Seen::default());
    let mut pace = interval(PACE);
    while after < AFTER {
        pace.tick().await;
        publisher.publish("a", sent.to_string()).await;
        sent += 1;
        after += usize::from(has_moved(&mut moving, &mut seen));
    }

    publisher.publish("a", "last").await;
    seen.payloads.extend(moving.until(is_last).await.payloads);
    assert_eq!(not_once(sent, &seen), BTreeMap::new(), "of {sent}");
}
