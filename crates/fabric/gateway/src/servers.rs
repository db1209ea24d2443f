//! Reads the settings and counters of the broker's servers, for `antiphon check`.

use std::{sync::Arc, time::Duration};

use antiphon_admin::servers::ServerFacts;
use antiphon_broker::{
    MonitorError, MonitorPages, MonitorUrl, MonitoredConnection, Monitors, Routez, Varz,
};
use futures_util::future::join_all;
use tokio::{sync::Mutex, time::timeout};

use crate::clock::Clock;

/// The prefix of the connection names of our gateways.
pub const OUR_CONNECTIONS: &str = "antiphon ";

/// The time that a server may take. Answers to other questions wait meanwhile.
const PATIENCE: Duration = Duration::from_secs(1);
/// Time for which a reading is used again, so that other regions cannot keep the servers busy.
const KEEP: Duration = Duration::from_secs(10);

/// The latest reading of the servers. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Servers(Arc<Mutex<Reading>>);

#[derive(Debug, Default)]
struct Reading {
    servers: Vec<ServerFacts>,
    /// The end of its use, on the monotonic clock.
    until: Duration,
}

impl Servers {
    /// Returns the facts about each server, without its nodes.
    pub(crate) async fn read(&self, monitors: &Monitors, clock: Clock) -> Vec<ServerFacts> {
        let mut latest = self.0.lock().await;
        if latest.until <= clock.now().mono {
            let reading = monitors.urls().iter().map(|url| read_one(monitors, url, clock));
            let servers = join_all(reading).await;
            *latest = Reading { servers, until: clock.now().mono + KEEP };
        }
        latest.servers.clone()
    }
}

async fn read_one(monitors: &Monitors, url: &MonitorUrl, clock: Clock) -> ServerFacts {
    let mut facts = ServerFacts { url: url.to_string(), ..ServerFacts::default() };
    let reading = async {
        let mut pages = monitors.pages(url).await?;
        read_overview(&mut facts, &mut pages, clock.now().unix).await?;
        for connection in pages.most_pending().await? {
            note_pending(&mut facts, &connection);
        }
        Ok::<_, MonitorError>(())
    };
    let error = match timeout(PATIENCE, reading).await {
        Ok(read) => read.err().map(|error| error.to_string()),
        Err(_) => Some(format!("no answer within {}s", PATIENCE.as_secs())),
    };
    ServerFacts { error, ..facts }
}

/// Notes the bytes that wait for a connection, if it is a gateway's. Of a gateway's connections the
/// fullest counts, because the server's limit applies to each.
pub fn note_pending(facts: &mut ServerFacts, connection: &MonitoredConnection) {
    if let Some(gateway) = connection.name.strip_prefix(OUR_CONNECTIONS) {
        let most = facts.pending.entry(gateway.to_owned()).or_default();
        *most = connection.pending_bytes.max(*most);
    }
}

/// Reads the pages about a server as a whole. `asked` is our clock, since 1970-01-01 UTC.
pub async fn read_overview(
    facts: &mut ServerFacts,
    pages: &mut MonitorPages,
    asked: Duration,
) -> Result<(), MonitorError> {
    let (varz, routez) = pages.server().await?;
    server(facts, varz, asked);
    routes(facts, routez);
    facts.leaf_nodes = pages.leaf_nodes().await?;
    // Older servers and Choria's broker do not have this page.
    facts.nats_gateways = pages.gateways().await.into_iter().flatten().collect();
    Ok(())
}

/// Reads `/varz`. `asked` is our clock at the time of the query.
fn server(facts: &mut ServerFacts, varz: Varz, asked: Duration) {
    facts.is_choria = varz.is_choria();
    facts.search_hindrance = varz.hindrance().map(|hindrance| hindrance.to_string());
    facts.name = varz.server_name;
    facts.version = varz.version;
    facts.max_pending = varz.max_pending;
    facts.max_payload = varz.max_payload;
    facts.ping_interval = Duration::from_nanos(varz.ping_interval_nanos);
    facts.slow_consumers = varz.slow_consumers;
    facts.connections = varz.connections;
    facts.connections_max = varz.max_connections;
    facts.cluster = varz.cluster.name;
    let ends = [varz.tls_cert_not_after, varz.cluster.tls_cert_not_after];
    facts.certificate_end = ends.into_iter().flatten().min();
    facts.skew_millis = varz.now.and_then(|now| {
        let millis = i64::try_from(now.abs_diff(asked).as_millis()).ok()?;
        Some(if now < asked { -millis } else { millis })
    });
}

/// Reads `/routez`. The `urls` in `/varz` are of no use here: they are the configured routes, and
/// one name may stand for all servers.
fn routes(facts: &mut ServerFacts, routez: Routez) {
    if !facts.cluster.is_empty() {
        facts.cluster_servers = 1 + routez.servers().len() as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page<T: serde::de::DeserializeOwned>(json: serde_json::Value) -> T {
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn broker_of_choria_is_recognised() {
        for (account, digest, is_choria) in
            [("system", "", true), ("system", "sha256:1f", false), ("$SYS", "", false)]
        {
            let varz = serde_json::json!({"system_account": account, "config_digest": digest});
            let mut facts = ServerFacts::default();
            server(&mut facts, page(varz), Duration::ZERO);
            assert_eq!(facts.is_choria, is_choria, "{account} {digest}");
        }
    }

    #[test]
    fn server_that_delays_searches_is_recognised() {
        for (varz, expected) in [
            (serde_json::json!({"subscriptions": 100_000}), None),
            (
                serde_json::json!({"subscriptions": 100_001}),
                Some("has more than 100000 subscriptions"),
            ),
            (serde_json::json!({"leafnodes": 1}), Some("has a leaf connection")),
            (
                serde_json::json!({"gateway": {"name": "eu"}}),
                Some("is configured for NATS gateways"),
            ),
        ] {
            let mut facts = ServerFacts::default();
            server(&mut facts, page(varz), Duration::ZERO);
            assert_eq!(facts.search_hindrance.as_deref(), expected);
        }
    }

    #[test]
    fn servers_of_a_cluster_are_counted_by_their_routes() {
        let varz = serde_json::json!({"cluster": {"name": "nats", "urls": ["nats-headless:6222"]}});
        let ids = ["B", "C", "B", "C", "B"].map(|id| serde_json::json!({"remote_id": id}));
        let mut facts = ServerFacts::default();
        server(&mut facts, page(varz), Duration::ZERO);
        routes(&mut facts, page(serde_json::json!({"routes": ids})));
        assert_eq!(facts.cluster_servers, 3);
        let mut alone = ServerFacts::default();
        server(&mut alone, page(serde_json::json!({"cluster": {}})), Duration::ZERO);
        routes(&mut alone, page(serde_json::json!({"routes": []})));
        assert_eq!(alone.cluster_servers, 0);
    }

    #[test]
    fn the_certificate_that_expires_first_counts() {
        let end = |varz| {
            let mut facts = ServerFacts::default();
            server(&mut facts, page(varz), Duration::ZERO);
            facts.certificate_end
        };
        let (early, late) = ("1970-01-01T00:01:00Z", "1970-01-01T00:02:00Z");
        let both = serde_json::json!({
            "tls_cert_not_after": late, "cluster": {"tls_cert_not_after": early},
        });
        assert_eq!(end(both), Some(Duration::from_secs(60)));
        assert_eq!(end(serde_json::json!({"cluster": {}})), None);
    }
}
