//! Turns the monitoring pages of nats-server into facts about the server.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_broker::{MonitoredConnection, Routez, Varz};

use crate::check::facts::ServerFacts;

/// The prefix of the connection names of our gateways.
const OUR_CONNECTIONS: &str = "antiphon ";

/// The clients of a server, by account.
#[derive(Debug, Default)]
pub(super) struct Accounts {
    /// The accounts of the region's gateways.
    of_gateways: BTreeSet<String>,
    /// The collective and identity of each node.
    nodes: BTreeMap<String, BTreeSet<(String, String)>>,
}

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
    accounts: &mut Accounts,
    connection: &MonitoredConnection,
) {
    if let Some(gateway) = connection.name.strip_prefix(OUR_CONNECTIONS) {
        facts.pending.insert(gateway.to_owned(), connection.pending_bytes);
        if gateway.split(' ').next() == Some(&facts.region) {
            accounts.of_gateways.insert(connection.account.clone());
        }
    }
    // The nodes behind a leaf connection are clients of another server.
    if !connection.is_leaf() {
        let nodes = connection.subscriptions_list.iter().filter_map(|subject| node(subject));
        accounts.nodes.entry(connection.account.clone()).or_default().extend(nodes);
    }
}

/// Adds to each server the nodes in the account that gateways use in its cluster. Without a gateway
/// there, all accounts count.
pub(super) fn with_own_nodes(servers: Vec<(ServerFacts, Option<Accounts>)>) -> Vec<ServerFacts> {
    let cluster = |facts: &ServerFacts| {
        let name = if facts.cluster.is_empty() { &facts.url } else { &facts.cluster };
        (facts.region.clone(), name.clone())
    };
    let mut own: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
    for (facts, accounts) in &servers {
        let of_gateways = accounts.iter().flat_map(|accounts| &accounts.of_gateways);
        own.entry(cluster(facts)).or_default().extend(of_gateways.cloned());
    }
    let complete = |(mut facts, accounts): (ServerFacts, Option<Accounts>)| {
        let own = own.get(&cluster(&facts)).filter(|own| !own.is_empty());
        facts.nodes = accounts.map(|accounts| {
            let all = accounts.nodes.into_iter();
            let ours = all.filter(|(account, _)| own.is_none_or(|own| own.contains(account)));
            ours.flat_map(|(_, nodes)| nodes).collect()
        });
        facts
    };
    servers.into_iter().map(complete).collect()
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
    fn nodes_of_other_accounts_and_behind_leaf_connections_are_not_the_regions() {
        let read = |connections: &[(&str, &str, &str)]| {
            let (region, cluster) = ("us".to_owned(), "nats".to_owned());
            let mut facts = ServerFacts { region, cluster, ..ServerFacts::default() };
            let mut accounts = Accounts::default();
            for (name, account, kind) in connections {
                let entry = serde_json::json!({
                    "cid": 1, "name": name, "account": account, "kind": kind,
                    "subscriptions_list": [format!("c.node.{}", name.replace(' ', ">"))],
                });
                connection(&mut facts, &mut accounts, &page(entry));
            }
            (facts, Some(accounts))
        };
        let servers = with_own_nodes(vec![
            read(&[("antiphon us us-1", "PROD", "Client"), ("far", "PROD", "Leafnode")]),
            read(&[("web", "PROD", "Client"), ("payroll", "OTHER", "Client")]),
        ]);
        let nodes = servers.iter().flat_map(|server| server.nodes.iter().flatten());
        assert_eq!(nodes.map(|(_, node)| node.as_str()).collect::<Vec<_>>(), ["web"]);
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
