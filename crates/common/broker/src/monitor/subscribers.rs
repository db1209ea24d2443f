//! The connections that subscribe to exactly some subjects, server by server.
//!
//! For each subject, a server walks all its subscriptions. So large servers are not asked.

use std::{collections::BTreeSet, fmt, time::Duration};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::timeout;

use super::{
    MonitorUrl, Monitors, connection_number,
    documents::{Connz, Routez, Subsz, Varz},
    escaped,
    http::Client,
};

/// The time limit for all servers. The gateway waits a second for the result.
const TIMEOUT: Duration = Duration::from_millis(900);
/// Limit on the subscriptions of a server that is asked.
const SUBSCRIPTIONS_MAX: u64 = 100_000;

/// Limit on the connections that listen with wildcards outside a queue group. Each costs a request.
const LISTENERS_MAX: usize = 16;

/// A subject whose subscribers are wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WantedSubject {
    /// A subject whose messages go to all nodes. Queue groups do not count: no node is in one there, but
    /// Choria's adapters are.
    Broadcast(String),
    /// A subject whose nodes share a queue group.
    Service(String),
}

/// A property of a server that keeps it from being asked for its subscribers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hindrance {
    /// It may pass messages on to subscribers behind a leaf connection.
    LeafConnections,
    /// It may pass messages on to another cluster.
    NatsGateways,
    /// The walk through its subscriptions would take too long.
    TooLarge,
}

impl fmt::Display for Hindrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LeafConnections => f.write_str("has a leaf connection"),
            Self::NatsGateways => f.write_str("is configured for NATS gateways"),
            Self::TooLarge => write!(f, "has more than {SUBSCRIPTIONS_MAX} subscriptions"),
        }
    }
}

impl Varz {
    /// Returns the reason why [`Monitors::subscribers`] does not ask this server.
    pub fn hindrance(&self) -> Option<Hindrance> {
        if self.leafnodes > 0 {
            Some(Hindrance::LeafConnections)
        } else if !self.gateway.name.is_empty() {
            Some(Hindrance::NatsGateways)
        } else {
            (self.subscriptions > SUBSCRIPTIONS_MAX).then_some(Hindrance::TooLarge)
        }
    }
}

/// The subscribers on one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerSubscribers {
    /// The server's id.
    pub id: String,
    /// The ids of the servers to which it has routes.
    pub routes: BTreeSet<String>,
    /// For each subject, the [`super::Subscriber::connection`] of each subscription. Wildcards do not count.
    pub connections: Vec<Vec<u64>>,
}

impl Monitors {
    /// Returns the id of the server to which the caller has connected last.
    pub fn own_server(&self) -> Option<String> {
        self.own.server()
    }

    /// Asks the servers with these ids for the subscribers of some subjects, in the caller's account.
    ///
    /// # Errors
    /// Returns the reason if one of them does not answer in time, is too large, or may pass the
    /// messages on to subscribers that it does not show: by leaf connections, NATS gateways or imports.
    pub async fn subscribers(
        &self,
        mut servers: BTreeSet<String>,
        subjects: &[WantedSubject],
    ) -> Result<Vec<ServerSubscribers>, String> {
        let wanted = servers.clone();
        let mut asking: FuturesUnordered<_> =
            self.servers.iter().map(|url| self.subscribers_at(url, &wanted, subjects)).collect();
        let mut found = Vec::new();
        let mut problem = "no monitoring port shows a server that was read before".to_owned();
        let answers = async {
            // The monitor of a server that is not wanted may hang, for example after a power cut.
            while !servers.is_empty()
                && let Some(answer) = asking.next().await
            {
                match answer {
                    Ok(server) => found.extend(server.filter(|server| servers.remove(&server.id))),
                    Err(reason) => problem = reason,
                }
            }
        };
        timeout(TIMEOUT, answers).await.map_err(|_| "a monitoring port took too long")?;
        if servers.is_empty() { Ok(found) } else { Err(problem) }
    }

    /// Asks the server behind one monitor, if it is wanted.
    async fn subscribers_at(
        &self,
        url: &MonitorUrl,
        wanted: &BTreeSet<String>,
        subjects: &[WantedSubject],
    ) -> Result<Option<ServerSubscribers>, String> {
        let mut client = Client::connect(url, self.tls.as_ref()).await?;
        let varz: Varz = client.get("/varz").await?;
        if !wanted.contains(&varz.server_id) {
            return Ok(None);
        }
        if let Some(hindrance) = varz.hindrance() {
            return Err(format!("{url} {hindrance}"));
        }
        // The server filters by account. Filtering its entries here would drop clients of other accounts that
        // import the subject.
        let account = self.own.on(&varz).map(|account| format!("&acc={}", escaped(&account)));
        let query =
            format!("/subsz?subs=1&limit={SUBSCRIPTIONS_MAX}{}", account.unwrap_or_default());
        let mut connections = Vec::new();
        let mut listeners = BTreeSet::new();
        for wanted in subjects {
            let (WantedSubject::Broadcast(subject) | WantedSubject::Service(subject)) = wanted;
            let page: Subsz = client.get(&format!("{query}&test={}", escaped(subject))).await?;
            let (exact, wildcards): (Vec<_>, Vec<_>) =
                page.subscriptions_list.iter().partition(|found| found.subject == *subject);
            let is_service = matches!(wanted, WantedSubject::Service(_));
            let nodes = exact.iter().filter(|found| is_service || found.qgroup.is_empty());
            connections.push(nodes.map(|found| connection_number(&varz, found.cid)).collect());
            // Gateways subscribe in queue groups.
            let ungrouped = wildcards.iter().filter(|found| found.qgroup.is_empty());
            listeners.extend(ungrouped.map(|found| found.cid));
        }
        if !are_clients(&mut client, &listeners).await? {
            return Err(format!("{url} may pass discoveries on, for example to another account"));
        }
        let routez: Routez = client.get("/routez").await?;
        Ok(Some(ServerSubscribers { id: varz.server_id, routes: routez.servers(), connections }))
    }
}

/// Returns true if these are a few open connections. The server imports a service from another account with
/// a subscription of its own, whose number belongs to none.
async fn are_clients(client: &mut Client, cids: &BTreeSet<u64>) -> Result<bool, String> {
    if cids.len() > LISTENERS_MAX {
        return Ok(false);
    }
    for cid in cids {
        let page: Connz = client.get(&format!("/connz?cid={cid}")).await?;
        if !page.connections.iter().any(|found| found.cid == *cid && found.stop.is_zero()) {
            return Ok(false);
        }
    }
    Ok(true)
}
