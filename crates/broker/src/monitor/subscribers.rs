//! The connections that subscribe to exactly some subjects, server by server.
//!
//! For each subject, a server walks all its subscriptions. So large servers are not asked.

use std::{collections::BTreeSet, time::Duration};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::timeout;

use super::{
    MonitorUrl, Monitors, connection_number,
    documents::{Routez, Subsz, Varz},
    escaped,
    http::Client,
};

/// The time limit for all servers. The gateway waits a second for the result.
const TIMEOUT: Duration = Duration::from_millis(900);
/// Limit on the subscriptions of a server that is asked.
const SUBSCRIPTIONS_MAX: u64 = 100_000;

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
    /// Returns the reason if one of them does not answer in time, is too large, or has leaf connections or
    /// NATS gateways, behind which it would not show subscribers.
    pub async fn subscribers(
        &self,
        mut servers: BTreeSet<String>,
        subjects: &[String],
    ) -> Result<Vec<ServerSubscribers>, String> {
        let wanted = servers.clone();
        let mut asking: FuturesUnordered<_> =
            self.servers.iter().map(|url| self.subscribers_at(url, &wanted, subjects)).collect();
        let mut found = Vec::new();
        let mut problem = "no monitor shows a server that was read before".to_owned();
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
        timeout(TIMEOUT, answers).await.map_err(|_| "a monitor took too long")?;
        if servers.is_empty() { Ok(found) } else { Err(problem) }
    }

    /// Asks the server behind one monitor, if it is wanted.
    async fn subscribers_at(
        &self,
        url: &MonitorUrl,
        wanted: &BTreeSet<String>,
        subjects: &[String],
    ) -> Result<Option<ServerSubscribers>, String> {
        let mut client = Client::connect(url, self.tls.as_ref()).await?;
        let varz: Varz = client.get("/varz").await?;
        if !wanted.contains(&varz.server_id) {
            return Ok(None);
        }
        if varz.subscriptions > SUBSCRIPTIONS_MAX {
            return Err(format!("{url} has more than {SUBSCRIPTIONS_MAX} subscriptions"));
        }
        if varz.leafnodes > 0 || !varz.gateway.name.is_empty() {
            return Err(format!("{url} has leaf connections or NATS gateways"));
        }
        // The server selects the account. An entry shows that of its client, which may only import the subject.
        let account = self.own.on(&varz).map(|account| format!("&acc={}", escaped(&account)));
        let query =
            format!("/subsz?subs=1&limit={SUBSCRIPTIONS_MAX}{}", account.unwrap_or_default());
        let mut connections = Vec::new();
        for subject in subjects {
            let page: Subsz = client.get(&format!("{query}&test={}", escaped(subject))).await?;
            let exact = page.subscriptions_list.iter().filter(|found| found.subject == *subject);
            connections.push(exact.map(|found| connection_number(&varz, found.cid)).collect());
        }
        let routez: Routez = client.get("/routez").await?;
        Ok(Some(ServerSubscribers { id: varz.server_id, routes: routez.servers(), connections }))
    }
}
