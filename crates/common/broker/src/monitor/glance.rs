//! The counters of servers, which show cheaply whether their clients have changed.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::join_all;
use tokio::time::timeout;

use super::{Monitors, Varz};

/// The time limit for one server. One that takes longer is left out.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A server's place in its cluster, and its counters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerState {
    /// The server's id, which changes with each start.
    pub id: String,
    /// The ids of the servers to which it has routes.
    pub routes: BTreeSet<String>,
    /// True if it has routes, or is configured to have some.
    pub is_clustered: bool,
    /// The number of its clients.
    pub connections: u64,
    /// The number of clients that it has accepted since its start.
    pub accepted: u64,
    /// The number of its subscriptions.
    pub subscriptions: u64,
}

impl ServerState {
    pub(super) fn of(varz: &Varz, routes: BTreeSet<String>) -> Self {
        Self {
            id: varz.server_id.clone(),
            is_clustered: !routes.is_empty() || varz.cluster.urls.len() > 1,
            routes,
            connections: varz.connections,
            accepted: varz.total_connections,
            subscriptions: varz.subscriptions,
        }
    }
}

impl Monitors {
    /// Returns the state of each server that answers, in the order of the URLs.
    pub async fn glance(&self) -> Vec<ServerState> {
        let read = async |url| {
            let (varz, routez) = self.pages(url).await.ok()?.server().await.ok()?;
            Some(ServerState::of(&varz, routez.servers()))
        };
        let states = join_all(self.servers.iter().map(|url| timeout(TIMEOUT, read(url)))).await;
        states.into_iter().flatten().flatten().collect()
    }
}
