//! Turns the connections of a server into facts about it.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_broker::MonitoredConnection;
use antiphon_gateway::servers::{OUR_CONNECTIONS, note_pending};

use crate::check::facts::ServerFacts;

/// The clients of a server, by account.
#[derive(Debug, Default)]
pub(super) struct Accounts {
    /// The accounts of the region's gateways.
    of_gateways: BTreeSet<String>,
    /// The collective and identity of each node.
    nodes: BTreeMap<String, BTreeSet<(String, String)>>,
}

/// Reads one connection: the pending bytes if it belongs to a gateway, and the nodes that its
/// subscriptions belong to.
pub(super) fn connection(
    facts: &mut ServerFacts,
    accounts: &mut Accounts,
    connection: &MonitoredConnection,
) {
    if let Some(gateway) = connection.name.strip_prefix(OUR_CONNECTIONS) {
        note_pending(facts, connection);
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
