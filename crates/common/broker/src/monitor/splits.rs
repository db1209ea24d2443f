//! Servers that run without their routes. The servers of a cluster pass a message on only once, so each
//! needs a route to every other one.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::join_all;
use tokio::time::timeout;

use super::{MonitorUrl, Monitors};

/// The time limit for one server. One that takes longer counts as down.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The place of a running server in its cluster.
#[derive(Debug)]
struct Place {
    id: String,
    name: String,
    cluster: String,
    /// The ids of the servers to which it has routes.
    routes: BTreeSet<String>,
    /// True if leaf connections or NATS gateways may join it with other clusters.
    has_bridges: bool,
}

impl Monitors {
    /// Returns the names of the servers that lack a route to another running server. A server that
    /// cannot be read is left out, because its nodes move to the others.
    pub async fn split_servers(&self) -> BTreeSet<String> {
        let reading = self.servers.iter().map(|url| timeout(TIMEOUT, self.place(url)));
        let places: Vec<Place> = join_all(reading).await.into_iter().flatten().flatten().collect();
        split_servers(&places)
    }

    async fn place(&self, url: &MonitorUrl) -> Option<Place> {
        let (varz, routez) = self.pages(url).await.ok()?.server().await.ok()?;
        Some(Place {
            name: varz.name().unwrap_or_else(|| url.to_string()),
            has_bridges: varz.leafnodes > 0 || !varz.gateway.name.is_empty(),
            id: varz.server_id,
            cluster: varz.cluster.name,
            routes: routez.servers(),
        })
    }
}

impl Place {
    fn is_joined_with(&self, other: &Self, all: &[Self]) -> bool {
        if self.id == other.id {
            true
        } else if self.shares_cluster(other) {
            self.routes.contains(&other.id) && other.routes.contains(&self.id)
        } else {
            self.routes.contains(&other.id) || (self.is_bridged(all) && other.is_bridged(all))
        }
    }

    fn shares_cluster(&self, other: &Self) -> bool {
        !self.cluster.is_empty() && self.cluster == other.cluster
    }

    /// Returns true if this server may reach other clusters, itself or over a route.
    fn is_bridged(&self, all: &[Self]) -> bool {
        let may_bridge = |id: &String| {
            all.iter().find(|place| place.id == *id).is_none_or(|place| place.has_bridges)
        };
        self.has_bridges || self.routes.iter().any(may_bridge)
    }
}

/// Returns, of each two servers that are not joined, the one with fewer routes, or both.
fn split_servers(all: &[Place]) -> BTreeSet<String> {
    let is_split = |place: &&Place| {
        all.iter().any(|other| {
            place.routes.len() <= other.routes.len() && !place.is_joined_with(other, all)
        })
    };
    all.iter().filter(is_split).map(|place| place.name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a server with a route to each letter.
    fn place(id: &str, routes: &str) -> Place {
        Place {
            id: id.to_owned(),
            name: id.to_owned(),
            cluster: "us".to_owned(),
            routes: routes.chars().map(String::from).collect(),
            has_bridges: false,
        }
    }

    fn split(all: &[Place]) -> String {
        split_servers(all).into_iter().collect()
    }

    #[test]
    fn split_names_the_servers_with_fewer_routes() {
        assert_eq!(split(&[place("a", "bc"), place("b", "ac"), place("c", "ab")]), "");
        assert_eq!(split(&[place("a", "b"), place("b", "a"), place("c", "")]), "c");
        assert_eq!(split(&[place("a", "b"), place("b", "ac"), place("c", "b")]), "ac");
        let unclustered = Place { cluster: String::new(), ..place("c", "") };
        assert_eq!(split(&[place("a", "b"), place("b", "a"), unclustered]), "c");
    }

    #[test]
    fn split_ignores_unread_servers_aliases_and_leaf_nodes() {
        assert_eq!(split(&[place("a", "bc"), place("b", "a")]), "");
        assert_eq!(split(&[place("a", ""), place("a", "")]), "");
        let hub = Place { has_bridges: true, ..place("a", "b") };
        let leaf = Place { has_bridges: true, cluster: String::new(), ..place("c", "") };
        assert_eq!(split(&[hub, place("b", "a"), leaf]), "");
    }
}
