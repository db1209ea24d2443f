//! The servers of a cluster: configured ones, discovered ones, and the order in which they are
//! tried.

mod url;

use std::hash::{BuildHasher, RandomState};

pub(crate) use url::Scheme;
pub use url::{ServerUrl, ServerUrlError};

/// The most discovered servers that are stored.
const DISCOVERED_MAX: usize = 64;

/// A server, and the name that its certificate must contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Server {
    pub(crate) url: ServerUrl,
    /// The host of the URL. For a discovered IP address, it is the host of the server that
    /// advertised the address, because certificates contain host names. That server has already
    /// proved its name.
    pub(crate) certified_name: String,
}

impl Server {
    fn configured(url: ServerUrl) -> Self {
        Self { certified_name: url.host.clone(), url }
    }
}

/// The known servers, and the next one to try.
#[derive(Debug)]
pub(crate) struct Servers {
    configured: Vec<Server>,
    discovered: Vec<Server>,
    discover: bool,
    /// The index of the configured server that is tried first. Wraps around.
    first: usize,
    /// The last one that was tried.
    last: Option<ServerUrl>,
    /// The key of this client's own order of servers; `None`: they keep the order of their lists.
    order: Option<RandomState>,
}

impl Servers {
    /// Creates the list. If `configured` is empty, there is no server to try, and none that
    /// advertises others.
    pub(crate) fn new(configured: Vec<ServerUrl>, discover: bool, first: usize) -> Self {
        let configured = configured.into_iter().map(Server::configured).collect();
        Self { configured, discovered: Vec::new(), discover, first, last: None, order: None }
    }

    /// Continues the turns after a server that is already in use.
    pub(crate) fn after(self, server: &Server) -> Self {
        Self { last: Some(server.url.clone()), ..self }
    }

    /// Tries the servers in a random order, which stays the same when the cluster advertises them
    /// again. So the clients of a server that stops do not all move to the same one.
    pub(crate) fn shuffle(&mut self) {
        let order = self.order.insert(RandomState::new());
        self.configured.sort_by_cached_key(|server| order.hash_one(server.url.to_string()));
    }

    /// Replaces the configured servers by those from DNS. Discovered servers stay.
    pub(crate) fn configure(&mut self, configured: Vec<ServerUrl>) {
        self.configured = configured.into_iter().map(Server::configured).collect();
        // DNS has its own order, by priority and weight.
        self.first = 0;
    }

    /// Returns the number of known servers.
    pub(crate) fn count(&self) -> usize {
        self.configured.len() + self.discovered.len()
    }

    /// Returns the server after the last one, and starts again at the end of the list. Returns
    /// `None` if there are no servers.
    pub(crate) fn take_turn(&mut self) -> Option<Server> {
        let is_last = |server: &Server| Some(&server.url) == self.last.as_ref();
        let first = self.first.checked_rem(self.configured.len()).unwrap_or_default();
        let after = match &self.last {
            None => first,
            Some(_) => self.all().position(is_last).map_or(0, |at| at + 1),
        };
        let next = self.all().nth(after).or_else(|| self.all().next()).cloned()?;
        self.last = Some(next.url.clone());
        Some(next)
    }

    /// Replaces the discovered servers by those that a server advertises for its cluster
    /// (`host:port`).
    ///
    /// An empty list changes nothing, because a server without a cluster advertises none.
    pub(crate) fn learn(&mut self, sender: &Server, urls: &[String]) {
        if !self.discover || urls.is_empty() {
            return;
        }
        let mut discovered = Vec::new();
        for server in urls.iter().filter_map(|url| advertised(sender, url)) {
            let is_known = |known: &Server| {
                known.url.host == server.url.host && known.url.port == server.url.port
            };
            let known = self.configured.iter().chain(&discovered).any(is_known);
            if !known && discovered.len() < DISCOVERED_MAX {
                discovered.push(server);
            }
        }
        if let Some(order) = &self.order {
            discovered.sort_by_cached_key(|server| order.hash_one(server.url.to_string()));
        }
        self.discovered = discovered;
    }

    fn all(&self) -> impl Iterator<Item = &Server> {
        self.configured.iter().chain(&self.discovered)
    }
}

fn advertised(sender: &Server, url: &str) -> Option<Server> {
    let Ok(mut url) = url.parse::<ServerUrl>() else {
        tracing::debug!(url, "ignored an invalid server URL from the cluster");
        return None;
    };
    url.scheme = sender.url.scheme;
    let is_address = url.host.parse::<std::net::IpAddr>().is_ok();
    let certified_name = if is_address { sender.certified_name.clone() } else { url.host.clone() };
    Some(Server { url, certified_name })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers(urls: &[&str]) -> Servers {
        Servers::new(urls.iter().map(|url| url.parse().unwrap()).collect(), true, 0)
    }

    fn turns(servers: &mut Servers, count: usize) -> Vec<String> {
        (0..count).map(|_| servers.take_turn().unwrap().url.to_string()).collect()
    }

    #[test]
    fn shuffled_clients_spread_over_servers_and_over_their_successors() {
        let mut orders = std::collections::BTreeSet::new();
        for _ in 0..1000 {
            let mut servers = servers(&["a:1", "b:1", "c:1"]);
            servers.shuffle();
            let sender = servers.all().next().unwrap().clone();
            servers.learn(&sender, &["d:1".to_owned(), "e:1".to_owned()]);
            orders.insert(turns(&mut servers, 5));
        }
        assert_eq!(orders.len(), 6 * 2, "every order of the configured and the discovered servers");
    }

    #[test]
    fn every_server_has_its_turn() {
        let mut servers = servers(&["a:1", "b:2"]);
        assert_eq!(turns(&mut servers, 3), ["nats://a:1", "nats://b:2", "nats://a:1"]);
    }

    #[test]
    fn siblings_begin_with_different_servers_and_go_round() {
        let urls = || ["a:1", "b:2", "c:3"].map(|url| url.parse().unwrap()).into();
        let begin = |first| turns(&mut Servers::new(urls(), true, first), 3);
        assert_eq!(begin(1), ["nats://b:2", "nats://c:3", "nats://a:1"]);
        assert_eq!(begin(5), ["nats://c:3", "nats://a:1", "nats://b:2"]);
        let mut from_dns = Servers::new(urls(), true, 1);
        from_dns.configure(urls());
        assert_eq!(turns(&mut from_dns, 1), ["nats://a:1"], "by priority");
    }

    #[test]
    fn the_cluster_adds_servers_and_takes_them_away_but_not_those_configured() {
        let mut servers = servers(&["tls://a:1"]);
        let sender = servers.take_turn().unwrap();
        servers.learn(&sender, &["10.0.0.2:2".to_owned(), "a:1".to_owned(), "x:".to_owned()]);
        assert_eq!(turns(&mut servers, 2), ["tls://10.0.0.2:2", "tls://a:1"]);
        servers.learn(&sender, &["b:3".to_owned()]);
        servers.learn(&sender, &[]);
        assert_eq!(turns(&mut servers, 3), ["tls://b:3", "tls://a:1", "tls://b:3"]);
    }

    #[test]
    fn an_address_must_prove_the_name_of_the_server_that_advertised_it() {
        let sender = Server::configured("tls://broker.example.net".parse().unwrap());
        assert_eq!(
            advertised(&sender, "10.0.0.2:4222").unwrap().certified_name,
            "broker.example.net"
        );
        assert_eq!(
            advertised(&sender, "b2.example.net:4222").unwrap().certified_name,
            "b2.example.net"
        );
    }

    #[test]
    fn the_number_of_advertised_servers_is_limited() {
        let mut servers = servers(&["a:1"]);
        let sender = servers.take_turn().unwrap();
        let many: Vec<String> = (1..1000).map(|port| format!("b:{port}")).collect();
        servers.learn(&sender, &many);
        assert_eq!(servers.count(), 1 + DISCOVERED_MAX);
    }
}
