//! A steady load on a fabric, and the answers to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use antiphon_lab::Lab;
use antiphon_wire::Transport;
use bytes::Bytes;
use tokio::{
    sync::mpsc,
    task::JoinHandle,
    time::{Instant, interval},
};
use tokio_util::sync::CancellationToken;

use crate::{Caller, Fabric, Peer};

/// The time for which requests are signed in advance, so that signing does not limit the rate. It is
/// short, because a busy machine sends more slowly, and nodes reject requests that are older than a minute.
const AHEAD: Duration = Duration::from_secs(2);
/// The limit for the requests that are signed in advance.
const AHEAD_MAX: usize = 256;
/// The time to wait for one answer. The end of a load is found by counting such waits and not by
/// the clock, because a machine that stood still meanwhile has not waited.
const LOOK: Duration = Duration::from_millis(100);
/// The number of waits without an answer that end a load whose answers are complete. A duplicate
/// would have arrived by then.
const COMPLETE: u32 = 30;
/// The number of waits without an answer after which missing answers count as lost. Nodes on a busy
/// machine fall behind.
const LOST: u32 = 150;

/// The number of the next request of any load.
static NEXT: AtomicU64 = AtomicU64::new(1 << 32);

/// A client that sends requests to all nodes at a steady rate.
pub struct Load {
    stop: CancellationToken,
    task: JoinHandle<Answered>,
}

/// The answers to a load.
pub struct Answered {
    /// The number of answers to each request by each node, with the request's reply subject as key.
    answers: BTreeMap<String, BTreeMap<String, u32>>,
    nodes: BTreeSet<String>,
    took: Duration,
}

impl Load {
    /// Starts to send `rate` requests a second in a region, until [`Load::end`].
    ///
    /// # Panics
    /// If the broker is not there.
    pub async fn begin(fabric: &Fabric, region: &str, rate: u32) -> Self {
        Self::for_nodes(fabric, region, rate, fabric.identities().into_iter().collect()).await
    }

    /// Starts a load like [`Load::begin`], which only these nodes must answer.
    ///
    /// # Panics
    /// If the broker is not there.
    pub async fn for_nodes(
        fabric: &Fabric,
        region: &str,
        rate: u32,
        nodes: BTreeSet<String>,
    ) -> Self {
        let lab = &fabric.lab;
        let mut listener = Peer::connect(lab, region).await;
        listener.subscribe("mcollective.reply.>").await;
        let client = Peer::connect(lab, region).await;
        let stop = CancellationToken::new();
        let tick = Duration::from_secs(1) / rate;
        let publishing = tokio::spawn(publish(client, sign(lab, region, tick), tick, stop.clone()));
        Self { stop, task: tokio::spawn(listen(listener, publishing, nodes)) }
    }

    /// Stops the requests, waits for the last answers, and returns all answers.
    ///
    /// # Panics
    /// If the broker went away.
    pub async fn end(self) -> Answered {
        self.stop.cancel();
        self.task.await.expect("the task ends by itself")
    }
}

/// Signs requests on a thread of its own, until the receiver is dropped. `every` is the time between two
/// requests.
pub(crate) fn sign(lab: &Lab, region: &str, every: Duration) -> mpsc::Receiver<(Bytes, String)> {
    let caller = Caller::of(lab, region);
    let count = usize::try_from(AHEAD.as_nanos() / every.as_nanos()).unwrap_or(AHEAD_MAX);
    let (ahead, requests) = mpsc::channel(count.clamp(1, AHEAD_MAX));
    std::thread::spawn(move || {
        while ahead.blocking_send(caller.ping(NEXT.fetch_add(1, Ordering::Relaxed))).is_ok() {}
    });
    requests
}

/// Publishes requests until it is stopped. Returns their reply subjects, the time that it took, and
/// the connection. The caller keeps the connection open for the last answers: if it closed while
/// the server writes to it, the last request could be lost.
async fn publish(
    mut client: Peer,
    mut requests: mpsc::Receiver<(Bytes, String)>,
    tick: Duration,
    stop: CancellationToken,
) -> (Vec<String>, Duration, Peer) {
    let mut tick = interval(tick);
    let begun = Instant::now();
    let mut sent = Vec::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => break,
            _ = tick.tick() => {}
        }
        let (request, reply_to) = requests.recv().await.expect("requests are signed");
        client.publish("mcollective.broadcast.agent.discovery", request).await;
        sent.push(reply_to);
    }
    (sent, begun.elapsed(), client)
}

async fn listen(
    mut listener: Peer,
    publishing: JoinHandle<(Vec<String>, Duration, Peer)>,
    nodes: BTreeSet<String>,
) -> Answered {
    let mut answered = Answered { answers: BTreeMap::new(), nodes, took: Duration::ZERO };
    while !publishing.is_finished() {
        answered.look(&mut listener).await;
    }
    let (sent, took, _client) = publishing.await.expect("the task ends by itself");
    answered.took = took;
    for reply_to in sent {
        answered.answers.entry(reply_to).or_default();
    }
    let mut empty_waits = 0;
    // Checking after each answer would take quadratic time when nodes have a backlog.
    while empty_waits < LOST && !(empty_waits == COMPLETE && answered.is_complete()) {
        empty_waits = if answered.look(&mut listener).await { 0 } else { empty_waits + 1 };
    }
    answered
}

impl Answered {
    /// Waits for one answer. Returns false if none comes.
    async fn look(&mut self, listener: &mut Peer) -> bool {
        let Some(message) = listener.message(Instant::now() + LOOK).await else { return false };
        let transport = Transport::decode(message.payload).expect("a Choria transport");
        let sender = transport.sender().expect("a sender").to_owned();
        *self.answers.entry(message.subject).or_default().entry(sender).or_default() += 1;
        true
    }

    fn is_complete(&self) -> bool {
        self.answers.values().all(|one| self.nodes.iter().all(|node| one.contains_key(node)))
    }

    /// Returns the number of requests.
    #[must_use]
    pub fn requests(&self) -> usize {
        self.answers.len()
    }

    /// Returns the requests that were not answered by all nodes, with the missing nodes.
    #[must_use]
    pub fn lost(&self) -> Vec<(&str, Vec<&str>)> {
        let missing = |one: &BTreeMap<String, u32>| {
            let nodes = self.nodes.iter().filter(|node| !one.contains_key(*node));
            nodes.map(String::as_str).collect::<Vec<_>>()
        };
        let lost = self.answers.iter().map(|(reply, one)| (reply.as_str(), missing(one)));
        lost.filter(|(_, nodes)| !nodes.is_empty()).collect()
    }

    /// Returns the number of answers that came more than once.
    #[must_use]
    pub fn doubled(&self) -> usize {
        self.answers.values().flat_map(BTreeMap::values).filter(|count| **count != 1).count()
    }

    /// Checks that no answer was lost or duplicated.
    ///
    /// # Panics
    /// If an answer was. The message lists the lost answers and the drops of all gateways.
    pub async fn is_whole(&self, fabric: &Fabric) {
        if self.lost().is_empty() && self.doubled() == 0 {
            return;
        }
        let mut drops = BTreeMap::new();
        for gateway in fabric.gateways() {
            drops.insert(gateway.name(), crate::drops(gateway).await);
        }
        panic!("{self}; lost: {:?}; dropped: {drops:?}", self.lost());
    }
}

impl fmt::Display for Answered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (requests, nodes) = (self.requests(), self.nodes.len());
        let lost: usize = self.lost().iter().map(|(_, nodes)| nodes.len()).sum();
        write!(
            f,
            "{requests} requests in {} ms, {nodes} nodes each: {lost} of {} answers lost, {} doubled",
            self.took.as_millis(),
            requests * nodes,
            self.doubled()
        )
    }
}
