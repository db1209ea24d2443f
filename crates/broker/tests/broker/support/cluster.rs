//! Clusters of servers.

use std::time::Duration;

use super::{Client, NatsServer, Relay, config};

/// The one-way delay of the route between the first two servers.
const ROUTE_DELAY: Duration = Duration::from_millis(50);

/// Three servers. What one of the first two sends to the other arrives late.
pub(crate) struct SlowCluster {
    pub(crate) first: NatsServer,
    pub(crate) second: NatsServer,
    pub(crate) third: NatsServer,
    _relay: Relay,
}

impl SlowCluster {
    /// Starts the servers, and waits until every one forwards to every other.
    pub(crate) async fn start() -> Self {
        let third = NatsServer::start_routed("n3", &[], "");
        let direct = third.address("cluster");
        // The third server sends the others each other's address. So the first one advertises the
        // relay, and the second one an address that cannot be reached.
        let relay = Relay::start(0, ROUTE_DELAY).await;
        let advertise = format!("advertise: \"{}\"", relay.address());
        let first = NatsServer::start_routed("n1", std::slice::from_ref(&direct), &advertise);
        relay.lead_to(first.port_for("cluster"));
        let routes = [direct, relay.url()];
        let second = NatsServer::start_routed("n2", &routes, "advertise: \"127.0.0.1:1\"");
        await_cluster(&[&first, &second, &third]).await;
        Self { first, second, third, _relay: relay }
    }
}

/// Waits until every server forwards to every other: a message reaches one client of each.
pub(crate) async fn await_cluster(servers: &[&NatsServer]) {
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
