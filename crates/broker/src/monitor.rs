//! Subscriptions of a cluster, read from the monitoring ports of its servers.
//!
//! # Behaviour of nats-server
//!
//! - `/subsz?subs=1` lists subscriptions in a new random order at each request (nats-server 2.15,
//!   Go's maps), so its pages miss some and repeat others. This module reads `/connz?subs=1`
//!   instead, whose pages are ordered by connection. The pages overlap, so that connections that
//!   end in the meantime do not hide others.
//! - A server lists only its own clients. `/routez`, `/leafz` and `/gatewayz` show whether all
//!   servers of the cluster were read: each server that they name must be among those that were
//!   read. The other end of a leaf connection counts only if nodes may be connected there. Servers
//!   before 2.9.15 do not name it. The subscriptions there are read from `/leafz?subs=1`.
//! - `/subsz?test=` lists the subscriptions that match one subject. Only subscriptions to exactly
//!   that subject count.
//!
//! Limits: one request at a time to each server, with at most `PAGE_LEN` connections and
//! `BODY_BYTES_MAX` bytes in a page.

mod documents;
mod http;
mod leaves;
mod pages;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::ControlFlow,
    str::FromStr,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use antiphon_https::Uri;
use futures_util::future::join_all;
use tokio::{sync::Semaphore, time::timeout};

pub use self::{
    documents::{Connection as MonitoredConnection, Routez, Varz, VarzCluster},
    pages::{MonitorError, MonitorPages},
};
use self::{
    documents::{Connz, Gatewayz, Leaf, Subscription, Subsz},
    http::Client,
    leaves::read_leaves,
};
use crate::config::TlsOptions;

/// Connections in one page: a few megabytes if nodes run dozens of agents.
const PAGE_LEN: usize = 1000;
/// Connections that two pages have in common, as long as none end.
const OVERLAP: usize = 50;
/// The largest response, in bytes. Larger ones are rejected.
const BODY_BYTES_MAX: usize = 64 << 20;
/// The time limit for one page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(20);
/// The most servers that are read at the same time. One page of each is in memory.
const READ_AT_ONCE_MAX: usize = 4;
/// The most pages of one server: enough for fifty million connections.
const PAGES_MAX: usize = 50_000;
/// The most pages of closed connections that are read from one server. A server remembers 10,000 of
/// them, unless `max_closed_clients` is set.
const CLOSED_PAGES_MAX: usize = 10;
/// The beginnings of the reasons for which a server closes a connection whose client does not answer
/// its pings, or does not read.
const UNRESPONSIVE: [&str; 2] = ["Stale Connection", "Slow Consumer"];
/// The time limit for all servers to list the subscriptions to one subject. The gateway waits a
/// second for the result.
const ASK_TIMEOUT: Duration = Duration::from_millis(900);

/// The address of a server's monitoring pages: `http://host:port` or `https://host:port`, with an
/// optional path.
///
/// A user and password in the URL are removed, because servers require none there and the URL
/// appears in reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MonitorUrl(Uri);

/// The error for a text that is not a [`MonitorUrl`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("monitor URL {url:?} is not http://host:port or https://host:port")]
pub struct MonitorUrlError {
    /// The text.
    pub url: String,
}

impl MonitorUrl {
    /// Returns true if the URL requires TLS.
    #[must_use]
    pub fn wants_tls(&self) -> bool {
        self.0.scheme_str() == Some("https")
    }
}

impl FromStr for MonitorUrl {
    type Err = MonitorUrlError;

    fn from_str(text: &str) -> Result<Self, MonitorUrlError> {
        let text = without_user(text);
        let uri = text.parse::<Uri>().ok();
        let good = |uri: &Uri| {
            matches!(uri.scheme_str(), Some("http" | "https"))
                && uri.host().is_some_and(|host| !host.is_empty())
                && uri.query().is_none()
        };
        uri.filter(good).map(Self).ok_or(MonitorUrlError { url: text })
    }
}

/// Returns the URL without `user:password@`.
fn without_user(text: &str) -> String {
    let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
    let (place, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    match place.rsplit_once('@') {
        Some((_, host)) if scheme.is_empty() => format!("{host}{path}"),
        Some((_, host)) => format!("{scheme}://{host}{path}"),
        None => text.to_owned(),
    }
}

impl fmt::Display for MonitorUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `Uri` adds a slash if there is no path. The URL is shown as it was written.
        f.write_str(self.0.to_string().trim_end_matches('/'))
    }
}

/// The monitoring ports of a cluster.
#[derive(Clone, Debug)]
pub struct Monitors {
    servers: Vec<MonitorUrl>,
    tls: Option<TlsOptions>,
}

/// The result of reading all servers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// The number of servers that answered completely.
    pub servers: u64,
    /// The reason why not every server of the cluster was read, as readable text. `None` if all
    /// were.
    pub problem: Option<String>,
}

/// A connection to a server, with its subscriptions.
#[derive(Clone, Copy, Debug)]
pub struct Subscriber<'a> {
    /// The name of the server, or the address of its monitoring port if it has no name.
    pub server: &'a str,
    /// When the client connected, since 1970-01-01 UTC. Zero if the server does not report it.
    pub since: Duration,
    /// The subjects.
    pub subjects: &'a [String],
}

/// A connection that has ended.
#[derive(Clone, Copy, Debug)]
pub struct ClosedConnection<'a> {
    /// The connection, with the subscriptions that it had.
    pub subscriber: Subscriber<'a>,
    /// True if the server closed it, because the client did not answer or did not read.
    pub unresponsive: bool,
}

/// The servers that were read, and the servers that they name.
#[derive(Debug, Default)]
struct Cluster {
    read: BTreeSet<String>,
    /// The servers that others name, each with the monitoring port of a server that names it.
    named: BTreeMap<String, String>,
    servers_read: u64,
}

/// The facts about one server that matter beside its place in the cluster.
#[derive(Debug)]
struct Server {
    /// Its name, or `None` if it has only an id.
    name: Option<String>,
    /// Its leaf connections without a name, with the subscriptions at their other end.
    nameless_leaves: Vec<Leaf>,
}

impl Monitors {
    /// Creates a reader for these servers. `tls` is used for URLs with `https`.
    #[must_use]
    pub fn new(servers: Vec<MonitorUrl>, tls: Option<TlsOptions>) -> Self {
        Self { servers, tls }
    }

    /// Reads the subscriptions of every client, and calls `on` with each connection at least once.
    /// Connections that begin or end in the meantime may be missed. Reads several servers at once.
    pub async fn read(&self, on: impl FnMut(&Subscriber<'_>) + Send) -> Coverage {
        let (on, turns) = (Mutex::new(on), Semaphore::new(READ_AT_ONCE_MAX));
        let reading = self.servers.iter().map(|server| async {
            let _turn = turns.acquire().await;
            let read = self.read_server(server, &on).await;
            read.map_err(|reason| format!("{}: {reason}", server.0))
        });
        let mut cluster = Cluster::default();
        let mut problem = None;
        for read in join_all(reading).await {
            match read {
                Ok(seen) => cluster.add(seen),
                Err(reason) => problem = problem.or(Some(reason)),
            }
        }
        cluster.coverage(problem)
    }

    /// Reads one server: calls `on` with each connection, and returns which servers it knows.
    async fn read_server(
        &self,
        url: &MonitorUrl,
        on: &Mutex<impl FnMut(&Subscriber<'_>) + Send>,
    ) -> Result<Cluster, String> {
        let mut client = Client::connect(url, self.tls.as_ref()).await?;
        let mut cluster = Cluster { servers_read: 1, ..Cluster::default() };
        let server = cluster.look(&mut client, url).await?;
        let name = server.name.unwrap_or_else(|| url.to_string());
        let each = |since, subjects: &[String]| {
            let mut on = on.lock().unwrap_or_else(PoisonError::into_inner);
            on(&Subscriber { server: &name, since, subjects });
        };
        for leaf in &server.nameless_leaves {
            each(Duration::ZERO, &leaf.subscriptions_list);
        }
        let mut each = |connection: &MonitoredConnection| {
            each(connection.start, &connection.subscriptions_list);
        };
        read_connections(&mut client, &mut each).await?;
        Ok(cluster)
    }

    /// Calls `on` with the closed connections that the servers remember, the latest of each server
    /// first, until it returns [`ControlFlow::Break`]. Returns the reason why a server could not be
    /// read.
    pub async fn read_closed(
        &self,
        mut on: impl FnMut(&ClosedConnection<'_>) -> ControlFlow<()> + Send,
    ) -> Option<String> {
        let mut problem = None;
        for url in &self.servers {
            let read = async {
                let mut client = Client::connect(url, self.tls.as_ref()).await?;
                let name = client.get::<Varz>("/varz").await?.name();
                let name = name.unwrap_or_else(|| url.to_string());
                read_closed(&mut client, &name, &mut on).await
            };
            match read.await {
                Ok(ControlFlow::Break(())) => break,
                Ok(ControlFlow::Continue(())) => {}
                Err(reason) => problem = problem.or(Some(format!("{}: {reason}", url.0))),
            }
        }
        problem
    }

    /// Returns the queue groups and accounts of all subscriptions to exactly this subject. Asks all
    /// servers at once.
    pub async fn listeners(&self, subject: &str) -> (Vec<Listener>, Coverage) {
        let asking = self.servers.iter().map(|server| async move {
            let answer = timeout(ASK_TIMEOUT, self.ask(server, subject)).await;
            let answer = answer.unwrap_or_else(|_| Err("took too long".to_owned()));
            answer.map_err(|reason| format!("{}: {reason}", server.0))
        });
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

    /// Asks one server which subscriptions to exactly this subject it has, and which servers it
    /// knows.
    async fn ask(
        &self,
        server: &MonitorUrl,
        subject: &str,
    ) -> Result<(Vec<Listener>, Cluster), String> {
        let mut client = Client::connect(server, self.tls.as_ref()).await?;
        let query = format!("/subsz?subs=1&test={}", escaped(subject));
        let subsz: Subsz = client.get(&query).await?;
        let mut cluster = Cluster { servers_read: 1, ..Cluster::default() };
        let leaves = cluster.look(&mut client, server).await?.nameless_leaves;
        let behind_leaves = leaves.into_iter().flat_map(Leaf::into_subscriptions);
        let all = subsz.subscriptions_list.into_iter().chain(behind_leaves);
        let exact = all.filter(|subscription| subscription.subject == subject);
        Ok((exact.map(Listener::from).collect(), cluster))
    }
}

/// A subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// Its account.
    pub account: String,
    /// Its queue group, or an empty string.
    pub group: String,
}

impl From<Subscription> for Listener {
    fn from(Subscription { account, qgroup: group, .. }: Subscription) -> Self {
        Self { account, group }
    }
}

impl Cluster {
    /// Records the identity of a server and the servers that it names.
    async fn look(&mut self, client: &mut Client, url: &MonitorUrl) -> Result<Server, String> {
        let varz: Varz = client.get("/varz").await?;
        let routez: Routez = client.get("/routez").await?;
        let mut named = routez.servers();
        let leaves = if varz.leafnodes > 0 { read_leaves(client).await? } else { Vec::new() };
        let (nameless_leaves, with_name): (Vec<_>, Vec<_>) =
            leaves.into_iter().partition(|leaf| leaf.name.is_empty());
        named.extend(with_name.into_iter().filter(Leaf::may_have_nodes).map(|leaf| leaf.name));
        if !varz.gateway.name.is_empty() {
            let gatewayz: Gatewayz = client.get("/gatewayz").await?;
            let clusters = gatewayz.outbound_gateways.into_keys();
            named.extend(clusters.map(|name| format!("cluster {name}")));
        }
        self.named.extend(named.into_iter().map(|name| (name, url.to_string())));
        let name = varz.name();
        self.read.extend([varz.server_id, varz.server_name]);
        Ok(Server { name, nameless_leaves })
    }

    /// Adds what other servers have reported.
    fn add(&mut self, other: Self) {
        self.read.extend(other.read);
        self.named.extend(other.named);
        self.servers_read += other.servers_read;
    }

    fn coverage(self, problem: Option<String>) -> Coverage {
        let unread = self.named.iter().find(|(name, _)| !self.read.contains(*name));
        let unread = || {
            let (name, url) = unread?;
            Some(format!("no monitor is configured for server {name}, which is connected to {url}"))
        };
        Coverage { servers: self.servers_read, problem: problem.or_else(unread) }
    }
}

/// Reads the connections of one server, page by page.
async fn read_connections(
    client: &mut Client,
    on: &mut (impl FnMut(&MonitoredConnection) + Send),
) -> Result<(), String> {
    let mut offset = 0_usize;
    let mut last = 0_u64;
    for _ in 0..PAGES_MAX {
        let query = format!("/connz?subs=1&sort=cid&limit={PAGE_LEN}&offset={offset}");
        let page: Connz = client.get(&query).await?;
        let first = page.connections.first().map_or(u64::MAX, |connection| connection.cid);
        if offset > 0 && first > last {
            // So many connections have ended that this page does not overlap with the last one.
            // Step back, so that none is missed.
            offset = offset.saturating_sub(PAGE_LEN);
            continue;
        }
        page.connections.iter().filter(|connection| connection.cid > last).for_each(&mut *on);
        last = page.connections.last().map_or(last, |connection| last.max(connection.cid));
        let read = offset + page.connections.len();
        if read >= page.total {
            return Ok(());
        }
        offset = read.saturating_sub(OVERLAP).max(offset + 1);
    }
    Err("its connections change too fast".to_owned())
}

/// Reads the closed connections of one server, the latest first.
async fn read_closed(
    client: &mut Client,
    server: &str,
    on: &mut (impl FnMut(&ClosedConnection<'_>) -> ControlFlow<()> + Send),
) -> Result<ControlFlow<()>, String> {
    for page in 0..CLOSED_PAGES_MAX {
        let offset = page * PAGE_LEN;
        let query =
            format!("/connz?state=closed&subs=1&sort=stop&limit={PAGE_LEN}&offset={offset}");
        let page: Connz = client.get(&query).await?;
        for connection in &page.connections {
            let subjects = connection.subscriptions_list.as_slice();
            let subscriber = Subscriber { server, since: connection.start, subjects };
            let unresponsive =
                UNRESPONSIVE.iter().any(|reason| connection.reason.starts_with(reason));
            if on(&ClosedConnection { subscriber, unresponsive }).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        if offset + page.connections.len() >= page.total || page.connections.is_empty() {
            break;
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// Escapes a subject for use in a query.
fn escaped(subject: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let mut text = String::with_capacity(subject.len());
    for byte in subject.bytes() {
        if plain(byte) {
            text.push(char::from(byte));
        } else {
            text.push_str(&format!("%{byte:02X}"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_monitor_is_named_by_a_url() {
        for good in
            ["http://localhost:8222", "https://broker.example.net", "http://[::1]:8222/base/"]
        {
            assert!(good.parse::<MonitorUrl>().is_ok(), "{good}");
            let shown = good.parse::<MonitorUrl>().unwrap().to_string();
            assert_eq!(shown, good.trim_end_matches('/'));
        }
        for bad in ["localhost:8222", "nats://localhost", "http://", "", "http://x/?y=1"] {
            assert!(bad.parse::<MonitorUrl>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_password_in_a_url_is_shown_to_nobody() {
        let url: MonitorUrl = "http://ann:pass@localhost:8222/a@b".parse().unwrap();
        assert_eq!(url.to_string(), "http://localhost:8222/a@b");
        assert!(!format!("{url:?}").contains("pass"));
        for bad in ["ann:pass@localhost:8222", "nats://ann:p@ss@localhost"] {
            let error = bad.parse::<MonitorUrl>().unwrap_err().to_string();
            assert!(!error.contains("ss"), "{error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_server_that_does_not_answer_is_given_up() {
        // The operating system accepts the connection, but no program answers.
        let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", silent.local_addr().unwrap());
        let coverage = Monitors::new(vec![url.parse().unwrap()], None).read(|_| {}).await;
        let problem = coverage.problem.unwrap();
        assert!(problem.contains("/varz: no answer within 20s"), "{problem}");
    }

    #[tokio::test(start_paused = true)]
    async fn servers_that_do_not_answer_take_no_longer_than_one() {
        let mut silent = Vec::new();
        for _ in 0..3 {
            silent.push(tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap());
        }
        let url =
            |server: &tokio::net::TcpListener| format!("http://{}", server.local_addr().unwrap());
        let urls = silent.iter().map(|server| url(server).parse().unwrap()).collect();
        let monitors = Monitors::new(urls, None);
        let begun = tokio::time::Instant::now();
        monitors.read(|_| {}).await;
        assert!(begun.elapsed() < PAGE_TIMEOUT * 2, "{:?}", begun.elapsed());
        let begun = tokio::time::Instant::now();
        let (_, coverage) = monitors.listeners("a").await;
        assert!(begun.elapsed() < ASK_TIMEOUT * 2, "{:?}", begun.elapsed());
        let problem = coverage.problem.unwrap();
        assert!(problem.contains("took too long"), "{problem}");
    }

    #[test]
    fn a_subject_is_escaped_for_a_query() {
        assert_eq!(escaped("c.node.n1.example-net"), "c.node.n1.example-net");
        assert_eq!(escaped("a b&c#ü"), "a%20b%26c%23%C3%BC");
    }

    #[test]
    fn a_server_that_another_one_names_must_have_been_read() {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let cluster = |named: &[&str]| Cluster {
            read: names(&["id-a", "a", "id-b", "b"]),
            named: named.iter().map(|name| ((*name).to_owned(), String::new())).collect(),
            servers_read: 2,
        };
        assert_eq!(cluster(&["id-b", "a"]).coverage(None).problem, None);
        let problem = cluster(&["id-b", "id-c"]).coverage(None).problem.unwrap();
        assert!(problem.contains("id-c"), "{problem}");
    }
}
