//! A raw connection to a region's broker. It uses async-nats, so that a fault in the gateway's own
//! adapter cannot hide.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    task::Poll,
    time::Duration,
};

use antiphon_lab::Lab;
use antiphon_wire::Transport;
use async_nats::{Client, ConnectOptions, Event, Subscriber};
use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::{
    runtime::Handle,
    task::unconstrained,
    time::{Instant, timeout, timeout_at},
};

use crate::message::client_of;

/// The time limit for each operation of a broker.
const PATIENCE: Duration = Duration::from_secs(20);
/// The most unread messages of one subscription. Beyond it, async-nats drops messages, and the test
/// fails.
const UNREAD_MAX: usize = 1 << 20;
/// The most troubles that a peer keeps. It leaves out later ones.
const TROUBLES_MAX: usize = 100;

/// A client or node that sends and receives raw messages. Messages keep their order only within one
/// subscription. It reconnects, and prints why, so that the output of a failed test shows that.
pub struct Peer {
    client: Client,
    subscriptions: Vec<Subscriber>,
    /// True once async-nats has dropped a message.
    lagged: Arc<AtomicBool>,
    /// See [`Self::troubles`].
    troubles: Arc<Mutex<Vec<String>>>,
}

/// A message that a [`Peer`] received.
#[derive(Debug)]
pub struct Received {
    pub subject: String,
    pub headers: Vec<(String, String)>,
    pub payload: Bytes,
}

impl Peer {
    /// Connects to a region's broker with the certificate of the region's user.
    ///
    /// # Panics
    /// If the broker does not accept the connection.
    pub async fn connect(lab: &Lab, region: &str) -> Self {
        let files = client_of(lab, region);
        let urls = lab.region(region).expect("a region of that name").broker().urls();
        let lagged = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&lagged);
        let troubles = Arc::<Mutex<Vec<String>>>::default();
        let (noted, place) = (Arc::clone(&troubles), region.to_owned());
        let options = ConnectOptions::new()
            .name("test")
            .add_root_certificates(files.ca.clone())
            .add_client_certificate(files.certificate.clone(), files.key.clone())
            .require_tls(true)
            .retry_on_initial_connect()
            .connection_timeout(PATIENCE)
            .subscription_capacity(UNREAD_MAX)
            .custom_inbox_prefix("barrier")
            .event_callback(move |event| {
                flag.fetch_or(matches!(event, Event::SlowConsumer(_)), Ordering::Relaxed);
                note_trouble(&noted, &place, &event);
                std::future::ready(())
            });
        let client = Box::pin(options.connect(urls)).await.expect("valid settings");
        let mut peer = Self { client, subscriptions: Vec::new(), lagged, troubles };
        peer.barrier().await;
        peer
    }

    /// Returns the losses of the connection and the errors so far. Messages may be missing after each.
    ///
    /// # Panics
    /// Never: nothing panics while it holds the lock.
    #[must_use]
    pub fn troubles(&self) -> Vec<String> {
        self.troubles.lock().expect("no panic while locked").clone()
    }

    /// Returns the JetStream of its broker.
    #[must_use]
    pub fn jetstream(&self) -> async_nats::jetstream::Context {
        async_nats::jetstream::new(self.client.clone())
    }

    /// Subscribes, and waits until the broker has processed that.
    ///
    /// # Panics
    /// If the connection is closed.
    pub async fn subscribe(&mut self, subject: &str) {
        let subscription = self.client.subscribe(subject.to_owned()).await;
        self.subscriptions.push(subscription.expect("the client runs"));
        self.barrier().await;
    }

    /// Subscribes in a queue group, and waits until the broker has processed that.
    ///
    /// # Panics
    /// If the connection is closed.
    pub async fn join(&mut self, subject: &str, group: &str) {
        let subscription = self.client.queue_subscribe(subject.to_owned(), group.to_owned()).await;
        self.subscriptions.push(subscription.expect("the client runs"));
        self.barrier().await;
    }

    /// Publishes a message.
    ///
    /// # Panics
    /// If the connection is closed, or the message is not valid for NATS.
    pub async fn publish(&mut self, subject: &str, payload: Bytes) {
        self.client.publish(subject.to_owned(), payload).await.expect("a valid message");
    }

    /// Waits until the broker has processed everything, and returns the messages that arrived
    /// until then.
    ///
    /// # Panics
    /// If the broker does not answer in time.
    pub async fn barrier(&mut self) -> Vec<Received> {
        // The flush of async-nats ends at the socket, so the peer sends a message to itself.
        let subject = self.client.new_inbox();
        let mut echo = self.client.subscribe(subject.clone()).await.expect("the client runs");
        self.publish(&subject, Bytes::new()).await;
        timeout(PATIENCE, echo.next()).await.expect("the broker answers in time");
        // Without `unconstrained`, tokio pretends after some messages that no more are waiting.
        std::iter::from_fn(|| unconstrained(self.next()).now_or_never().flatten()).collect()
    }

    /// Returns the next message, or `None` if there is none by the deadline.
    ///
    /// # Panics
    /// If the test reads so slowly that a message was dropped.
    pub async fn message(&mut self, deadline: Instant) -> Option<Received> {
        let message = timeout_at(deadline, self.next()).await.ok().flatten();
        assert!(!self.lagged.load(Ordering::Relaxed), "the test reads too slowly");
        message
    }

    /// Counts answers by sender until `enough` senders have answered, and then for a moment longer,
    /// to see duplicates.
    pub async fn answers(&mut self, enough: usize, within: Duration) -> BTreeMap<String, u32> {
        let mut answers = BTreeMap::new();
        let mut deadline = Instant::now() + within;
        while let Some(delivery) = self.message(deadline).await {
            let Ok(transport) = Transport::decode(delivery.payload) else { continue };
            let sender = transport.sender().unwrap_or_default().to_owned();
            *answers.entry(sender).or_default() += 1;
            if answers.len() == enough {
                deadline = deadline.min(Instant::now() + Duration::from_millis(300));
            }
        }
        answers
    }

    /// Returns a message of the oldest subscription that has one, or `None` if the client has ended.
    async fn next(&mut self) -> Option<Received> {
        let message = poll_fn(|context| {
            let mut polls = self.subscriptions.iter_mut().map(|from| from.poll_next_unpin(context));
            polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
        });
        let message = message.await?;
        let mut headers = Vec::new();
        for (name, values) in message.headers.iter().flat_map(async_nats::HeaderMap::iter) {
            headers.extend(values.iter().map(|value| (name.to_string(), value.to_string())));
        }
        Some(Received { subject: message.subject.to_string(), headers, payload: message.payload })
    }
}

fn note_trouble(troubles: &Mutex<Vec<String>>, region: &str, event: &Event) {
    let mut troubles = troubles.lock().expect("no panic while locked");
    let is_trouble = !matches!(event, Event::Connected | Event::Draining | Event::Closed);
    let is_new = troubles.last() != Some(&event.to_string());
    if is_trouble && is_new && troubles.len() < TROUBLES_MAX {
        eprintln!("the test's connection to the broker of {region}: {event}");
        troubles.push(event.to_string());
    }
}

impl Drop for Peer {
    /// Sends what was published, which async-nats would discard with its last handle.
    fn drop(&mut self) {
        let client = self.client.clone();
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(async move { timeout(PATIENCE, client.flush()).await });
        }
    }
}
