//! Clusters of servers.

use std::time::Duration;

use crate::{
    adapter::{Client, config},
    nats::NatsServer,
    relay::{self, Relay},
};

/// The one-way delay of the route between the first two servers.
const ROUTE_DELAY: Duration = Duration::from_millis(50);

/// Three servers. What one of the first two sends to the other arrives late. Clients do not learn
/// of the first one, so those of the third one move to the second.
pub struct SlowCluster {
    pub first: NatsServer,
    pub second: NatsServer,
    pub third: NatsServer,
    _relay: Relay,
}

impl SlowCluster {
    /// Starts the servers, and waits until every one forwards to every other.
    pub async fn start() -> Self {
        let third = NatsServer::start_routed("n3", &[], "").await;
        let direct = third.route();
        // The third server sends the others each other's address. So the first one advertises the
        // relay, and the second one an address that cannot be reached.
        let relay = relay::delayed(0, ROUTE_DELAY).await;
        let advertise = format!("advertise: \"{}\", no_advertise: true", relay.address());
        let first = NatsServer::start_routed("n1", &[direct], &advertise).await;
        relay.set_target(first.route());
        let routes = [direct, relay.address()];
        let second = NatsServer::start_routed("n2", &routes, "advertise: \"127.0.0.1:1\"").await;
        await_cluster(&[&first, &second, &third]).await;
        Self { first, second, third, _relay: relay }
    }
}

/// Waits until every server forwards to every other: a message reaches one client of each.
pub async fn await_cluster(servers: &[&NatsServer]) {
    for server in servers {
        let mut probe = Client::connect(config(&[server.url()])).await;
        probe.subscribed("probe").await;
        for other in servers {
            let sender = Client::connect(config(&[other.url()])).await;
            while probe.broker.events.is_empty() {
                sender.publish("probe", "x").await;
                tokio::task::yield_now().await;
            }
            probe.barrier().await;
        }
    }
}
