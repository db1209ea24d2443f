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
//! - For each page, a server collects and sorts all its connections. So pages are as large as our
//!   memory allows.
//! - `/connz` lists the clients of all accounts, and leaf connections with the subscriptions at
//!   their other end. Neither are clients that the caller's region owns, so both are left out.
//!
//! Limits: one request at a time to each server, with at most `BODY_BYTES_MAX` bytes in a page.

mod account;
mod connections;
mod documents;
mod glance;
mod http;
mod leaves;
mod pages;
mod question;
mod splits;
mod subscribers;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    net::IpAddr,
    ops::ControlFlow,
    str::FromStr,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use antiphon_https::Uri;
use futures_util::future::join_all;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout},
};

use self::{
    account::OwnAccount,
    connections::{Listing, PageSize, read_closed, read_connections, read_latest},
    documents::{Gatewayz, Jsz, Leaf},
    http::Client,
    leaves::read_leaves,
    question::LastListeners,
};
pub use self::{
    documents::{Connection as MonitoredConnection, Routez, Varz, VarzCluster},
    glance::ServerState,
    pages::{MonitorError, MonitorPages},
    question::{Listener, Question},
    subscribers::{Hindrance, ServerSubscribers, WantedSubject},
};
use crate::{config::TlsOptions, port::ServerInfo};

/// The largest response, in bytes. Larger ones are rejected.
const BODY_BYTES_MAX: usize = 64 << 20;
/// The time limit for one page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(20);
/// The most servers that are read at the same time. One page of each is in memory.
const READ_AT_ONCE_MAX: usize = 4;
/// The beginnings of the reasons for which a server closes a connection whose client does not answer
/// its pings, or does not read.
const UNRESPONSIVE: [&str; 2] = ["Stale Connection", "Slow Consumer"];
/// The time limit for a server to list its latest connections.
const LATEST_TIMEOUT: Duration = Duration::from_secs(2);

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
    pub fn wants_tls(&self) -> bool {
        self.0.scheme_str() == Some("https")
    }

    /// Returns true if the URL is only valid on the host on which it is configured.
    pub fn is_loopback(&self) -> bool {
        let host = self.0.host().unwrap_or_default();
        let address = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
        let is_here = |address: IpAddr| address.is_loopback() || address.is_unspecified();
        host.eq_ignore_ascii_case("localhost")
            || address.is_ok_and(|address| is_here(address.to_canonical()))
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
#[derive(Debug)]
pub struct Monitors {
    servers: Vec<MonitorUrl>,
    tls: Option<TlsOptions>,
    own: OwnAccount,
    last_listeners: LastListeners,
}

/// The result of reading all servers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// The number of servers that answered completely.
    pub servers: u64,
    /// The reason why not every server of the cluster was read, as readable text. `None` if all
    /// were.
    pub problem: Option<String>,
    /// The reason why a monitor could not be read, which is then the problem.
    pub failure: Option<String>,
    /// The servers that answered completely, as they were before their connections were read.
    pub states: Vec<ServerState>,
    /// True if leaf connections or NATS gateways lead to unread servers that may have nodes.
    pub has_bridges: bool,
    /// The time that the slowest of these servers took to list its connections.
    pub slowest: Duration,
}

/// A connection to a server, with its subscriptions.
#[derive(Clone, Copy, Debug)]
pub struct Subscriber<'a> {
    /// The name of the server, or the address of its monitoring port if it has no name.
    pub server: &'a str,
    /// The id of the server.
    pub server_id: &'a str,
    /// A number that distinguishes the connections of all servers. `None` for the subscriptions at
    /// the other end of a leaf connection.
    pub connection: Option<u64>,
    /// When the client connected, since 1970-01-01 UTC. Zero if the server does not report it.
    pub since: Duration,
    /// The subjects.
    pub subjects: &'a [String],
}

impl<'a> Subscriber<'a> {
    fn of(connection: &'a MonitoredConnection, server: &'a str, varz: &'a Varz) -> Self {
        Self {
            server,
            server_id: &varz.server_id,
            connection: Some(connection_number(varz, connection.cid)),
            since: connection.start,
            subjects: &connection.subscriptions_list,
        }
    }
}

/// Returns the value for [`Subscriber::connection`]. A server has one id, even if several monitors lead to it.
fn connection_number(server: &Varz, cid: u64) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((&server.server_id, cid))
}

/// A connection that has ended.
#[derive(Clone, Copy, Debug)]
pub struct ClosedConnection<'a> {
    /// The connection, with the subscriptions that it had.
    pub subscriber: Subscriber<'a>,
    /// When it ended, since 1970-01-01 UTC. Zero if the server does not report it.
    pub until: Duration,
    /// True if the server closed it, because the client did not answer or did not read.
    pub unresponsive: bool,
}

/// The servers that were read, and the servers that they name.
#[derive(Debug, Default)]
struct Cluster {
    read: BTreeSet<String>,
    /// The servers that others name, each with the monitoring port of a server that names it.
    named: BTreeMap<String, String>,
    states: Vec<ServerState>,
    /// Those of `named` to which leaf connections or NATS gateways lead.
    bridged: BTreeSet<String>,
    /// True if nodes may be behind a leaf connection without a name.
    has_nameless_bridge: bool,
    slowest: Duration,
}

/// The facts about one server that matter beside its place in the cluster.
#[derive(Debug)]
struct Server {
    varz: Varz,
    /// The caller's account there, or `None` if it is unknown.
    account: Option<String>,
    /// Its leaf connections without a name, with the subscriptions at their other end.
    nameless_leaves: Vec<Leaf>,
}

impl Monitors {
    /// Creates a reader for these servers. `tls` is used for URLs with `https`.
    pub fn new(servers: Vec<MonitorUrl>, tls: Option<TlsOptions>) -> Self {
        Self { servers, tls, own: OwnAccount::default(), last_listeners: LastListeners::default() }
    }

    /// Returns the addresses of the servers.
    pub fn urls(&self) -> &[MonitorUrl] {
        &self.servers
    }

    /// Returns true if the only monitor is that of the caller's own machine.
    pub fn is_local(&self) -> bool {
        matches!(self.servers.as_slice(), [only] if only.is_loopback())
    }

    /// Connects to the monitoring port of one server.
    pub async fn pages(&self, url: &MonitorUrl) -> Result<MonitorPages, MonitorError> {
        MonitorPages::connect(url, self.tls.as_ref()).await
    }

    /// Sets the connection of the caller. From then on, only the subscriptions in its account count.
    pub fn set_connection(&self, server: &ServerInfo) {
        self.own.set_connection(server);
    }

    /// Returns the bytes that the caller's server would still hold for it, before it disconnects the
    /// caller as a slow consumer. Returns `None` if no monitor shows the caller's connection.
    pub async fn own_room(&self) -> Option<u64> {
        self.own.room(&self.servers, self.tls.as_ref()).await
    }

    /// Reads the subscriptions of every client, and calls `on` with each connection at least once.
    /// Connections that begin or end in the meantime may be missed. Reads several servers at once.
    pub async fn read(&self, on: impl FnMut(&Subscriber<'_>) + Send) -> Coverage {
        self.own.look_up(&self.servers, self.tls.as_ref()).await;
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
        let mut size = PageSize::Large;
        loop {
            let mut client = Client::connect(url, self.tls.as_ref()).await?;
            let begun = Instant::now();
            let mut cluster = Cluster::default();
            let Server { varz, account, nameless_leaves } =
                cluster.look(&mut client, url, &self.own).await?;
            let name = varz.name().unwrap_or_else(|| url.to_string());
            let each = |subscriber: &Subscriber<'_>| {
                on.lock().unwrap_or_else(PoisonError::into_inner)(subscriber);
            };
            for leaf in &nameless_leaves {
                let (since, subjects) = (Duration::ZERO, leaf.subscriptions_list.as_slice());
                each(&Subscriber {
                    server: &name,
                    server_id: &varz.server_id,
                    connection: None,
                    since,
                    subjects,
                });
            }
            let mut each = |connection: &MonitoredConnection| {
                if !connection.is_leaf() {
                    each(&Subscriber::of(connection, &name, &varz));
                }
            };
            let listing = Listing::of_account(&varz, account.as_deref(), size);
            match read_connections(&mut client, &listing, &mut each).await {
                // The page may have been too large for our limit, or for a slow line.
                Err(_) if listing.is_large(&varz) => size = PageSize::Small,
                read => return read.map(|()| Cluster { slowest: begun.elapsed(), ..cluster }),
            }
        }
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
                let varz: Varz = client.get("/varz").await?;
                let name = varz.name().unwrap_or_else(|| url.to_string());
                let mut each = |connection: &MonitoredConnection| {
                    on(&ClosedConnection {
                        subscriber: Subscriber::of(connection, &name, &varz),
                        until: connection.stop,
                        unresponsive: UNRESPONSIVE
                            .iter()
                            .any(|reason| connection.reason.starts_with(reason)),
                    })
                };
                read_closed(&mut client, &varz, &mut each).await
            };
            match read.await {
                Ok(ControlFlow::Break(())) => break,
                Ok(ControlFlow::Continue(())) => {}
                Err(reason) => problem = problem.or(Some(format!("{}: {reason}", url.0))),
            }
        }
        problem
    }

    /// Returns the names of the JetStream streams in the caller's account, or `None` if a server
    /// does not answer. Each server lists only the streams that it stores.
    pub async fn streams(&self) -> Option<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        for url in &self.servers {
            let mut client = Client::connect(url, self.tls.as_ref()).await.ok()?;
            let page: Jsz = client.get("/jsz?accounts=true&streams=true").await.ok()?;
            if page.account_details.is_empty() {
                continue;
            }
            self.own.look_up(&self.servers, self.tls.as_ref()).await;
            let own = self.own.on(&client.get("/varz").await.ok()?);
            let accounts = page.account_details.into_iter();
            let ours = accounts.filter(|it| account::is_ours(&it.id, own.as_deref()));
            names.extend(ours.flat_map(|account| account.stream_detail).map(|stream| stream.name));
        }
        Some(names)
    }

    /// Returns the subjects of the connections that each server has accepted last. Servers that do
    /// not answer are left out.
    pub async fn latest_subjects(&self) -> Vec<String> {
        let read = async |url| {
            let mut client = Client::connect(url, self.tls.as_ref()).await?;
            let varz: Varz = client.get("/varz").await?;
            let account = self.own.on(&varz);
            let listing = Listing::of_account(&varz, account.as_deref(), PageSize::Small);
            read_latest(&mut client, &listing).await
        };
        let pages = join_all(self.servers.iter().map(|url| timeout(LATEST_TIMEOUT, read(url))));
        let clients = pages.await.into_iter().flatten().flatten().flatten();
        let clients = clients.filter(|connection| !connection.is_leaf());
        clients.flat_map(|connection| connection.subscriptions_list).collect()
    }
}

impl Cluster {
    /// Records the identity of a server and the servers that it names.
    async fn look(
        &mut self,
        client: &mut Client,
        url: &MonitorUrl,
        own: &OwnAccount,
    ) -> Result<Server, String> {
        let varz: Varz = client.get("/varz").await?;
        let routez: Routez = client.get("/routez").await?;
        let state = ServerState::of(&varz, routez.servers());
        let account = own.on(&varz);
        let mut leaves = if varz.leafnodes > 0 { read_leaves(client).await? } else { Vec::new() };
        leaves.retain(|leaf| account::is_ours(&leaf.account, account.as_deref()));
        let (nameless_leaves, with_name): (Vec<_>, Vec<_>) =
            leaves.into_iter().partition(|leaf| leaf.name.is_empty());
        self.has_nameless_bridge |= nameless_leaves.iter().any(Leaf::may_have_nodes);
        self.bridged
            .extend(with_name.into_iter().filter(Leaf::may_have_nodes).map(|leaf| leaf.name));
        if !varz.gateway.name.is_empty() {
            let gatewayz: Gatewayz = client.get("/gatewayz").await?;
            let clusters = gatewayz.outbound_gateways.into_keys();
            self.bridged.extend(clusters.map(|name| format!("cluster {name}")));
        }
        let named = state.routes.iter().chain(&self.bridged);
        self.named.extend(named.map(|name| (name.clone(), url.to_string())));
        self.states.push(state);
        self.read.extend([varz.server_id.clone(), varz.server_name.clone()]);
        Ok(Server { varz, account, nameless_leaves })
    }

    /// Adds what other servers have reported.
    fn add(&mut self, other: Self) {
        self.read.extend(other.read);
        self.named.extend(other.named);
        self.states.extend(other.states);
        self.bridged.extend(other.bridged);
        self.has_nameless_bridge |= other.has_nameless_bridge;
        self.slowest = self.slowest.max(other.slowest);
    }

    fn coverage(self, failure: Option<String>) -> Coverage {
        let unread = self.named.iter().find(|(name, _)| !self.read.contains(*name));
        let unread = || {
            let (name, url) = unread?;
            Some(format!(
                "no monitor is configured for server {name}, which is connected to {url}: each \
                 server needs its own address, not that of a load balancer"
            ))
        };
        Coverage {
            servers: self.states.len() as u64,
            problem: failure.clone().or_else(unread),
            failure,
            has_bridges: self.has_nameless_bridge || !self.bridged.is_subset(&self.read),
            states: self.states,
            slowest: self.slowest,
        }
    }
}

/// Escapes a subject for use in a query.
fn escaped(subject: &str) -> String {
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(subject, RESERVED).to_string()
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
        let (_, coverage) = monitors.question("a").listeners().await;
        assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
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
            ..Cluster::default()
        };
        assert_eq!(cluster(&["id-b", "a"]).coverage(None).problem, None);
        let problem = cluster(&["id-b", "id-c"]).coverage(None).problem.unwrap();
        assert!(problem.contains("id-c"), "{problem}");
    }
}
