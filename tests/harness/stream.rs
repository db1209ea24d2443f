//! A steady stream of requests through a fabric, and the effect of an outage on it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_lab::Lab;
use antiphon_wire::Transport;
use bytes::Bytes;
use tokio::{
    sync::mpsc,
    task::JoinHandle,
    time::{Instant, MissedTickBehavior, interval},
};
use tokio_util::sync::CancellationToken;

use crate::{Peer, load::sign};

/// The usual time between two requests.
const EVERY: Duration = Duration::from_millis(20);
/// The longest time that a prompt answer takes. Later ones were held up by something.
const PROMPT: Duration = Duration::from_millis(500);
/// The time to wait for one answer.
const LOOK: Duration = Duration::from_millis(100);
/// The number of waits without an answer that end the stream, after the last request. They are
/// counted because a machine that stood still meanwhile has not waited.
const LAST: u32 = 50;

/// A client that keeps sending requests to all nodes.
pub struct Stream {
    stop: CancellationToken,
    task: JoinHandle<Seen>,
}

/// The requests and answers that the client saw.
#[derive(Debug, Default)]
pub struct Seen {
    /// The time of each request, by its reply subject.
    asked: BTreeMap<String, Instant>,
    /// The times of the answers to each request, by their sender.
    answers: BTreeMap<String, BTreeMap<String, Vec<Instant>>>,
}

/// The effect of an outage on the stream.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outage {
    /// The time from the fault to the last request that a node did not answer promptly, although
    /// the machine was not busy.
    pub lasted: Duration,
    /// The time from the fault to the last request that a node never answered.
    pub lost_for: Duration,
    /// The number of answers that never came.
    pub lost: usize,
    /// The number of answers that were not prompt.
    pub late: usize,
    /// The number of late answers to requests that nodes of the client's own region answered late
    /// too. No gateway lies in between there, so the machine was busy.
    pub stalled: usize,
}

impl Stream {
    /// Starts to send fifty requests a second in a region, until [`Stream::end`].
    ///
    /// # Panics
    /// If the broker is not there.
    pub async fn begin(lab: &Lab, region: &str) -> Self {
        Self::begin_every(EVERY, lab, region).await
    }

    /// Starts a stream with this time between two requests.
    ///
    /// # Panics
    /// If the broker is not there.
    pub async fn begin_every(every: Duration, lab: &Lab, region: &str) -> Self {
        let mut listener = Peer::connect(lab, region).await;
        listener.subscribe("mcollective.reply.>").await;
        let client = Peer::connect(lab, region).await;
        let stop = CancellationToken::new();
        let publishing =
            tokio::spawn(publish(client, sign(lab, region, every), every, stop.clone()));
        Self { stop, task: tokio::spawn(listen(listener, publishing)) }
    }

    /// Stops the requests, waits for the last answers, and returns everything that the client saw.
    ///
    /// # Panics
    /// If the broker went away.
    pub async fn end(self) -> Seen {
        self.stop.cancel();
        self.task.await.expect("the task ends by itself")
    }
}

async fn publish(
    mut client: Peer,
    mut requests: mpsc::Receiver<(Bytes, String)>,
    every: Duration,
    stop: CancellationToken,
) -> BTreeMap<String, Instant> {
    let mut tick = interval(every);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut asked = BTreeMap::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => break,
            _ = tick.tick() => {}
        }
        let (request, reply_to) = requests.recv().await.expect("requests are signed");
        asked.insert(reply_to, Instant::now());
        client.publish("mcollective.broadcast.agent.discovery", request).await;
    }
    // Waits until the broker has everything: the connection closes next, and unsent requests would
    // be lost with it.
    client.barrier().await;
    asked
}

async fn listen(mut listener: Peer, publishing: JoinHandle<BTreeMap<String, Instant>>) -> Seen {
    let mut seen = Seen::default();
    while !publishing.is_finished() {
        seen.look(&mut listener).await;
    }
    seen.asked = publishing.await.expect("the task ends by itself");
    let mut in_vain = 0;
    while in_vain < LAST {
        in_vain = if seen.look(&mut listener).await { 0 } else { in_vain + 1 };
    }
    seen
}

impl Seen {
    /// Waits for one answer. Returns false if none comes.
    async fn look(&mut self, listener: &mut Peer) -> bool {
        let Some(message) = listener.message(Instant::now() + LOOK).await else { return false };
        let transport = Transport::decode(message.payload).expect("a Choria transport");
        let sender = transport.sender().expect("a sender").to_owned();
        let answers = self.answers.entry(message.subject).or_default();
        answers.entry(sender).or_default().push(Instant::now());
        true
    }

    /// Returns the number of requests.
    #[must_use]
    pub fn requests(&self) -> usize {
        self.asked.len()
    }

    /// Returns the number of answers that came more than once.
    #[must_use]
    pub fn doubled(&self) -> usize {
        self.answers.values().flat_map(BTreeMap::values).filter(|times| times.len() > 1).count()
    }

    /// Returns the effect of a fault on the requests made since then, as far as `nodes` should have
    /// answered them. `own` are the nodes of the client's own region, which no fault of the fabric
    /// delays.
    #[must_use]
    pub fn outage(
        &self,
        fault: Instant,
        nodes: &BTreeSet<String>,
        own: &BTreeSet<String>,
    ) -> Outage {
        let mut outage = Outage::default();
        for (reply_to, asked) in self.asked.iter().filter(|(_, asked)| **asked >= fault) {
            let answers = self.answers.get(reply_to);
            let came = |node: &String| answers.and_then(|one| one.get(node)?.first().copied());
            let prompt = |came: &Instant| *came - *asked <= PROMPT;
            let busy = !own.iter().all(|node| came(node).as_ref().is_some_and(prompt));
            let since = *asked - fault;
            for node in nodes {
                match came(node) {
                    Some(came) if prompt(&came) => continue,
                    Some(_) if busy => {
                        outage.stalled += 1;
                        continue;
                    }
                    Some(_) => outage.late += 1,
                    None => {
                        outage.lost += 1;
                        outage.lost_for = outage.lost_for.max(since);
                    }
                }
                outage.lasted = outage.lasted.max(since);
            }
        }
        outage
    }
}
