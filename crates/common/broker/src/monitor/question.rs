//! The question whether a client subscribes to exactly one subject.
//!
//! For `/subsz?test=`, a server walks all its subscriptions, which takes long in a large fleet. So
//! the connection that subscribed last time is looked at first, with `/connz?cid=`.

use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use futures_util::future::join_all;
use tokio::time::{Instant, timeout_at};

use super::{
    Cluster, Coverage, MonitorUrl, MonitoredConnection, Monitors, Server, Varz, account,
    connections::read_closed,
    documents::{Connz, Leaf, Subscription, Subsz},
    escaped,
    http::Client,
};

/// The time limit for all parts of a question. The gateway waits a second for the result.
const TIMEOUT: Duration = Duration::from_millis(900);
/// Limit on the subjects whose listener is remembered. Beyond it, servers walk their subscriptions.
const SUBJECTS_MAX: usize = 1024;

/// A question to all servers about one subject. Its parts share one deadline.
#[derive(Debug)]
pub struct Question<'a> {
    monitors: &'a Monitors,
    subject: &'a str,
    deadline: Instant,
    late: OnceLock<&'a MonitorUrl>,
    failed: OnceLock<&'a MonitorUrl>,
}

/// A subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// Its account.
    pub account: String,
    /// Its queue group, or an empty string.
    pub group: String,
}

/// The server and the number of a connection that subscribed at the last question, by subject.
#[derive(Debug, Default)]
pub(super) struct LastListeners(Mutex<BTreeMap<String, (MonitorUrl, u64)>>);

impl Monitors {
    /// Begins a question about this subject.
    pub fn question<'a>(&'a self, subject: &'a str) -> Question<'a> {
        let deadline = Instant::now() + TIMEOUT;
        Question {
            monitors: self,
            subject,
            deadline,
            late: OnceLock::new(),
            failed: OnceLock::new(),
        }
    }
}

impl<'a> Question<'a> {
    /// Returns true if a connection that an earlier question has found still subscribes.
    pub async fn has_same_listener(&self) -> bool {
        let last = self.last_listeners().get(self.subject).cloned();
        let Some((url, cid)) = last else { return false };
        let Some(server) = self.monitors.servers.iter().find(|server| **server == url) else {
            return false;
        };
        let read = async {
            let mut client = Client::connect(server, self.monitors.tls.as_ref()).await?;
            client.get::<Connz>(&format!("/connz?subs=1&cid={cid}")).await
        };
        let listens = |connection: &MonitoredConnection| {
            connection.stop.is_zero() && self.is_subscribed(connection)
        };
        let page = self.in_time(server, read).await;
        let is_same = page.is_ok_and(|page| page.connections.iter().any(listens));
        if !is_same {
            self.last_listeners().remove(self.subject);
        }
        is_same
    }

    /// Returns the queue groups and accounts of all subscriptions. Asks all servers at once.
    pub async fn listeners(&self) -> (Vec<Listener>, Coverage) {
        let servers = self.monitors.servers.iter();
        let asking = servers.map(|server| self.in_time(server, self.ask(server)));
        let mut cluster = Cluster::default();
        let mut found = Vec::new();
        let mut problem = None;
        for answer in join_all(asking).await {
            match answer {
                Ok((listeners, seen)) => {
                    found.extend(listeners);
                    cluster.add(seen);
                }
                Err(reason) => problem = problem.or(Some(reason)),
            }
        }
        (found, cluster.coverage(problem))
    }

    /// Returns true if a connection that subscribed has closed within this time, by its server's
    /// clock. Asks all servers at once.
    pub async fn has_left(&self, within: Duration) -> Result<bool, String> {
        let servers = self.monitors.servers.iter();
        let asking = servers.map(|server| self.in_time(server, self.ask_closed(server, within)));
        join_all(asking).await.into_iter().try_fold(false, |any, answer| Ok(answer? || any))
    }

    /// Returns the first monitoring port that has missed the deadline.
    pub fn late(&self) -> Option<&'a MonitorUrl> {
        self.late.get().copied()
    }

    /// Returns the first monitoring port that has refused the connection, or given a bad answer.
    #[must_use]
    pub fn failed(&self) -> Option<&'a MonitorUrl> {
        self.failed.get().copied()
    }

    async fn ask_closed(&self, server: &MonitorUrl, within: Duration) -> Result<bool, String> {
        let mut client = Client::connect(server, self.monitors.tls.as_ref()).await?;
        let varz: Varz = client.get("/varz").await?;
        let now = varz.now.ok_or("/varz does not show the server's time")?;
        let mut has_left = false;
        let mut each = |connection: &MonitoredConnection| {
            // After the clock was set back, old connections seem to close in the future.
            let is_recent = connection.stop.abs_diff(now) <= within;
            has_left = is_recent && self.is_subscribed(connection);
            let is_done = has_left || (!is_recent && connection.stop < now);
            if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        read_closed(&mut client, &varz, &mut each).await.map(|_| has_left)
    }

    /// Asks one server which subscriptions it has, and which servers it knows.
    async fn ask(&self, server: &MonitorUrl) -> Result<(Vec<Listener>, Cluster), String> {
        let mut client = Client::connect(server, self.monitors.tls.as_ref()).await?;
        let query = format!("/subsz?subs=1&test={}", escaped(self.subject));
        let subsz: Subsz = client.get(&query).await?;
        let mut cluster = Cluster::default();
        let Server { account, nameless_leaves, .. } =
            cluster.look(&mut client, server, &self.monitors.own).await?;
        let behind_leaves = nameless_leaves.into_iter().flat_map(Leaf::into_subscriptions);
        let all = subsz.subscriptions_list.into_iter().chain(behind_leaves);
        let ours = all.filter(|found| account::is_ours(&found.account, account.as_deref()));
        let exact: Vec<Subscription> = ours.filter(|found| found.subject == self.subject).collect();
        let mut last = self.last_listeners();
        if let Some(found) = exact.iter().find(|found| found.cid > 0 && last.len() < SUBJECTS_MAX) {
            last.insert(self.subject.to_owned(), (server.clone(), found.cid));
        }
        let listener = |Subscription { account, qgroup, .. }| Listener { account, group: qgroup };
        Ok((exact.into_iter().map(listener).collect(), cluster))
    }

    /// Returns a server's answer if it comes before the deadline. An error names the server.
    async fn in_time<T>(
        &self,
        server: &'a MonitorUrl,
        answer: impl Future<Output = Result<T, String>>,
    ) -> Result<T, String> {
        let answer = timeout_at(self.deadline, answer).await;
        if matches!(answer, Ok(Err(_))) {
            self.failed.get_or_init(|| server);
        }
        let answer = answer.unwrap_or_else(|_| {
            // If the deadline is long past, this process was paused, and the server is not to blame.
            if self.deadline.elapsed() < TIMEOUT {
                self.late.get_or_init(|| server);
            }
            Err("took too long".to_owned())
        });
        answer.map_err(|reason| format!("{}: {reason}", server.0))
    }

    fn is_subscribed(&self, connection: &MonitoredConnection) -> bool {
        connection.subscriptions_list.iter().any(|subject| subject == self.subject)
    }

    fn last_listeners(&self) -> MutexGuard<'a, BTreeMap<String, (MonitorUrl, u64)>> {
        self.monitors.last_listeners.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
