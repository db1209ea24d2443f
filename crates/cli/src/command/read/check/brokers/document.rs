//! Turns the monitoring pages of nats-server into facts about the server.

use std::{collections::BTreeSet, time::Duration};

use antiphon_broker::{MonitoredConnection, Routez, Varz};

use crate::check::facts::ServerFacts;

/// The prefix of the connection names of our gateways.
const OUR_CONNECTIONS: &str = "antiphon ";

/// Reads `/varz`. `asked` is our clock at the time of the query.
pub(super) fn server(facts: &mut ServerFacts, varz: Varz, asked: Duration) {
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
pub(super) fn routes(facts: &mut ServerFacts, routez: Routez) {
    if !facts.cluster.is_empty() {
        facts.cluster_servers = 1 + routez.servers().len() as u64;
    }
}

/// Reads one connection: the pending bytes if it belongs to a gateway, and the nodes that its
/// subscriptions belong to.
pub(super) fn connection(
    facts: &mut ServerFacts,
    nodes: &mut BTreeSet<(String, String)>,
    connection: &MonitoredConnection,
) {
    if let Some(gateway) = connection.name.strip_prefix(OUR_CONNECTIONS) {
        facts.pending.insert(gateway.to_owned(), connection.pending_bytes);
    }
    nodes.extend(connection.subscriptions_list.iter().filter_map(|subject| node(subject)));
}

/// Returns collective and identity if the subject is that of directed requests to one node:
/// `<collective>.node.<identity>`.
fn node(subject: &str) -> Option<(String, String)> {
    let (collective, rest) = subject.split_once('.')?;
    let identity = rest.strip_prefix("node.")?;
    let is_identity = !identity.is_empty() && !identity.contains(['*', '>']);
    is_identity.then(|| (collective.to_owned(), identity.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page<T: serde::de::DeserializeOwned>(json: serde_json::Value) -> T {
        serde_json::from_value(json).unwrap()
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

    #[test]
    fn nodes_are_told_from_gateways_by_their_subjects() {
        let (collective, identity) = node("mcollective.node.n1.example.net").unwrap();
        assert_eq!((collective.as_str(), identity.as_str()), ("mcollective", "n1.example.net"));
        for other in ["mcollective.node.>", "mcollective.broadcast.agent.rpcutil", "x", "a.node."] {
            assert_eq!(node(other), None, "{other}");
        }
    }
}
