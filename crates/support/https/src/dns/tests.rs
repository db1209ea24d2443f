//! Tests with a resolver whose answers the test gives.

use std::sync::mpsc::{SyncSender, sync_channel};

use tokio::sync::mpsc;

use super::{resolver::THREADS_MAX, *};

/// A call to the resolver: the name, and the channel for an address or the text of an error.
type Call = (String, SyncSender<&'static str>);

struct Fixture {
    resolver: Arc<Resolver>,
    calls: mpsc::Receiver<Call>,
}

impl Fixture {
    fn new() -> Self {
        let (sender, calls) = mpsc::channel(1024);
        let resolver = Resolver::new(move |name| {
            let (answer, answered) = sync_channel::<&str>(1);
            drop(sender.try_send((name.to_owned(), answer)));
            let text = answered.recv().unwrap_or("the test has ended");
            text.parse().map(|address| vec![address]).map_err(|_| io::Error::other(text))
        });
        Self { resolver, calls }
    }

    /// Starts a look-up, and returns the address that is known without it.
    async fn known(&self, name: &str, pool: Pool) -> Option<String> {
        let addresses = self.resolver.addresses(name, pool, Duration::ZERO).await;
        addresses.ok().map(|addresses| addresses[0].to_string())
    }

    async fn broker(&self) -> Option<String> {
        self.known("broker", Pool::Servers).await
    }

    async fn next_call(&mut self) -> Call {
        tokio::time::timeout(LOOK_UP_TIMEOUT, self.calls.recv()).await.unwrap().unwrap()
    }

    async fn answer(&mut self, text: &'static str) {
        self.next_call().await.1.send(text).unwrap();
        self.resolver.pending_ended().await;
    }
}

#[tokio::test]
async fn late_answer_is_used_and_a_changed_address_is_followed() {
    let mut dns = Fixture::new();
    assert_eq!(dns.broker().await, None);
    assert_eq!(dns.broker().await, None);
    dns.answer("192.0.2.1:0").await;
    assert!(dns.calls.is_empty(), "both callers shared one look-up");

    let meanwhile = dns.resolver.addresses("broker", Pool::Servers, Duration::MAX).await;
    assert_eq!(meanwhile.unwrap()[0].to_string(), "192.0.2.1:0");
    dns.answer("192.0.2.2:0").await;
    assert_eq!(dns.broker().await.unwrap(), "192.0.2.2:0");
}

#[tokio::test]
async fn addresses_outlast_a_failure_but_not_the_removal_of_the_name() {
    let mut dns = Fixture::new();
    dns.broker().await;
    dns.answer("192.0.2.1:0").await;
    dns.broker().await;
    dns.answer("Temporary failure in name resolution").await;
    let [trouble] = &dns.resolver.troubles()[..] else { panic!("one name") };
    assert!(trouble.has_addresses && trouble.is_failing);

    assert!(dns.broker().await.is_some());
    dns.answer("Name or service not known").await;
    assert_eq!(dns.resolver.troubles(), []);
    assert_eq!(dns.broker().await, None);
}

#[tokio::test]
async fn servers_do_not_wait_behind_peers_that_occupy_all_their_threads() {
    let mut dns = Fixture::new();
    for number in 0..100 {
        dns.known(&format!("site-{number}"), Pool::Peers).await;
    }
    let mut hung = Vec::new();
    while hung.len() < THREADS_MAX {
        hung.push(dns.next_call().await);
    }

    for server in ["broker", "site-99"] {
        dns.known(server, Pool::Servers).await;
        assert_eq!(dns.next_call().await.0, server);
    }
}
