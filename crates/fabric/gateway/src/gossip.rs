//! Gossip, by which gateways learn each other's addresses. It runs the library chitchat.
//!
//! Each gateway is one member, and publishes an endpoint record that it has signed. Only a record
//! with a valid signature becomes a [`GossipEvent::MemberSeen`]. The core decides what follows from
//! it, and names the *partners*: the peers with which this gateway gossips. Messages travel on the
//! control connections of their links. So gossip is authenticated, encrypted and not fragmented, and
//! needs no port of its own.
//!
//! Rounds are slow, because each exchange carries the whole list of members twice. News do not wait
//! for them: an exchange starts at once with a new partner, and with all partners after a change.
//!
//! chitchat contains assertions about the data that it receives, so a faulty or hostile peer in the
//! fabric can make it panic. If that happens, or if chitchat holds data that no correct member can
//! have sent, it is restarted. The process keeps running.

mod address;
mod engine;
mod inflation;
mod members;
mod record;
mod socket;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use antiphon_core::{GatewayId, Incarnation, LinkId, Member, RegionId};
use bytes::Bytes;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, MissedTickBehavior, interval, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;

use self::{
    address::{Partners, literal},
    engine::{Engine, ReplaceReason},
    members::Members,
    socket::Links,
};
use crate::credentials::notary::Notary;

pub use record::{MEMBER_BYTES_MAX, OverBudget};
pub use socket::{MESSAGE_BYTES_MAX, Traffic};

/// Interval between two rounds of gossip.
pub const GOSSIP_PERIOD: Duration = Duration::from_secs(30);
/// Least time between two exchanges with all partners, so that a burst of changes shares one.
const NEWS_SPACING: Duration = Duration::from_millis(200);
/// Time for which the restarts of a gateway share one of chitchat's generations. Each generation is
/// a member that others list for minutes, so a gateway that keeps crashing would fill their lists.
const GENERATION: Duration = Duration::from_secs(600);
/// Limit for the states that chitchat may hold: several incarnations of a thousand gateways.
pub const STATES_MAX: usize = 4096;
/// Limit for queued messages from links. Further ones are discarded, as with a full socket buffer.
const MESSAGES_LEN_MAX: usize = 256;
/// Limit for events that wait for the shell. While the queue is full, gossip waits.
const EVENTS_LEN_MAX: usize = 256;

/// An event that gossip reports to the shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GossipEvent {
    /// A new or changed member, whose record has a valid signature.
    MemberSeen(Member),
    /// A gateway of which no valid record is left. chitchat keeps that of a silent one for minutes.
    MemberGone(GatewayId),
    /// A record that was rejected.
    Refused {
        /// The reason as a stable word, from the same list as in `notary`.
        kind: &'static str,
        /// Details, for people.
        detail: String,
    },
    /// A restart of chitchat.
    Restarted {
        /// The reason, for people.
        reason: String,
    },
}

/// The identity under which this gateway gossips.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The fabric. Gossip from another fabric is answered with a refusal.
    pub fabric: RegionId,
    /// The name of this gateway.
    pub gateway: GatewayId,
    /// The incarnation of this gateway. chitchat's generations and versions follow from it.
    pub incarnation: Incarnation,
}

/// The shell's handle for gossip. None of its methods waits.
#[derive(Debug)]
pub struct Gossip {
    partners: Arc<Partners>,
    inputs: mpsc::Sender<Input>,
    record: watch::Sender<String>,
    status: Status,
}

/// Counters of gossip, for metrics and snapshots.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// Counts of messages.
    pub traffic: Arc<Traffic>,
    /// Number of members with a valid record, without this gateway.
    pub members: Arc<AtomicU64>,
    /// Number of restarts of chitchat.
    pub restarts: Arc<AtomicU64>,
}

/// A function that sends a message over a link, or drops it. It never waits.
pub type SendOverLink = Arc<dyn Fn(LinkId, Bytes) + Send + Sync>;

#[derive(Debug)]
enum Input {
    NewPartner(SocketAddr),
    Message(SocketAddr, Bytes),
}

/// The task behind [`Gossip`].
pub struct Driver {
    identity: Identity,
    notary: Arc<Notary>,
    links: Links,
    inputs: mpsc::Receiver<Input>,
    /// Our record; empty until the shell has published one.
    record: watch::Receiver<String>,
    events: mpsc::Sender<GossipEvent>,
    members: Members,
    status: Status,
    /// The partner of the last round. They take turns.
    turn: Option<SocketAddr>,
    generation: u64,
    started: Instant,
}

/// Creates the shell's handle, the task and the channel of events. Outgoing messages go to `send`.
pub fn gossip(
    identity: Identity,
    notary: Arc<Notary>,
    send: SendOverLink,
) -> (Gossip, Driver, mpsc::Receiver<GossipEvent>) {
    let (inputs, inputs_receiver) = mpsc::channel(MESSAGES_LEN_MAX);
    let (record, record_receiver) = watch::channel(String::new());
    let (events, events_receiver) = mpsc::channel(EVENTS_LEN_MAX);
    let partners = Arc::<Partners>::default();
    let status = Status::default();
    let shell = Gossip { partners: Arc::clone(&partners), inputs, record, status: status.clone() };
    let driver = Driver {
        generation: Duration::from_micros(identity.incarnation.0).as_secs() / GENERATION.as_secs(),
        identity,
        notary,
        links: Links { partners, send, traffic: Arc::clone(&status.traffic) },
        inputs: inputs_receiver,
        record: record_receiver,
        events,
        members: Members::default(),
        status,
        turn: None,
        started: Instant::now(),
    };
    (shell, driver, events_receiver)
}

impl Gossip {
    /// Publishes the signed endpoint record of this gateway. If trust has changed, this also verifies
    /// the records of the others again.
    ///
    /// Returns an error if the record is too large. The previous one stays published.
    pub fn publish(&self, sealed: &Bytes) -> Result<(), OverBudget> {
        self.record.send_replace(record::value(sealed)?);
        Ok(())
    }

    /// Replaces the partners, and starts an exchange with each new one.
    pub fn set_partners(&self, partners: &BTreeMap<GatewayId, LinkId>) {
        for address in self.partners.replace(partners) {
            self.input(Input::NewPartner(address));
        }
    }

    /// Takes a gossip message from a peer. Discards it if too many are queued, or if the peer is not
    /// a partner. One that is about to become a partner gets an exchange then.
    pub fn receive(&self, gateway: &GatewayId, message: Bytes) {
        let address = literal(gateway.as_str());
        if self.partners.at(address).is_some() {
            self.input(Input::Message(address, message));
        } else {
            self.status.traffic.discard();
        }
    }

    /// Returns the counters.
    pub fn status(&self) -> &Status {
        &self.status
    }

    fn input(&self, input: Input) {
        if self.inputs.try_send(input).is_err() {
            self.status.traffic.discard();
        }
    }
}

impl Driver {
    /// Runs gossip until cancelled.
    pub async fn run(mut self, cancelled: CancellationToken) {
        let restart = async {
            loop {
                let Err(reason) = self.run_engine().await;
                // Other members keep the damaged state, and would send it to us again.
                self.generation += u64::from(reason == ReplaceReason::OwnVersion);
                self.status.restarts.fetch_add(1, Ordering::Relaxed);
                self.report(GossipEvent::Restarted { reason: reason.to_string() }).await;
                sleep(reason.pause()).await;
            }
        };
        cancelled.run_until_cancelled(restart).await;
    }

    /// Runs chitchat until it has to be replaced.
    async fn run_engine(&mut self) -> Result<std::convert::Infallible, ReplaceReason> {
        let engine = Engine::start(&self.identity, self.generation, self.links.clone()).await?;
        let ended = engine.ended();
        tokio::pin!(ended);
        let mut round = interval(GOSSIP_PERIOD);
        round.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut has_news = self.review(&engine).await?;
        let mut next_news = Instant::now();
        loop {
            tokio::select! {
                reason = &mut ended => return Err(reason),
                Some(input) = self.inputs.recv() => self.take(&engine, input),
                () = engine.handled() => has_news |= self.review(&engine).await?,
                Ok(()) = self.record.changed() => has_news |= self.review(&engine).await?,
                () = sleep_until(next_news), if has_news => {
                    has_news = false;
                    next_news = Instant::now() + NEWS_SPACING;
                    self.links.partners.addresses().into_iter().for_each(|to| engine.exchange_with(to));
                }
                _ = round.tick() => {
                    has_news |= self.review(&engine).await?;
                    // chitchat itself picks among all members, of which few may be partners.
                    self.turn = self.links.partners.after(self.turn);
                    self.turn.into_iter().for_each(|to| engine.exchange_with(to));
                }
            }
        }
    }

    fn take(&self, engine: &Engine, input: Input) {
        match input {
            Input::NewPartner(address) => engine.exchange_with(address),
            Input::Message(from, message) => {
                if !engine.receive(from, message) {
                    self.status.traffic.discard();
                }
            }
        }
    }

    /// Publishes our record, and reports changed members. Returns true if any state has changed.
    async fn review(&mut self, engine: &Engine) -> Result<bool, ReplaceReason> {
        let record = self.record.borrow_and_update().clone();
        let elapsed = u64::try_from(self.started.elapsed().as_micros()).unwrap_or_default();
        let now = self.identity.incarnation.0.saturating_add(elapsed);
        engine.publish(&record, now).await?;
        let has_news = engine.read(|states| self.members.take(states)).await;
        let events = self.members.verify(&self.identity.gateway, &self.notary);
        self.status.members.store(self.members.len() as u64, Ordering::Relaxed);
        for event in events {
            self.report(event).await;
        }
        Ok(has_news)
    }

    /// Sends an event to the shell, and waits while the queue is full. The shell never waits for
    /// gossip.
    async fn report(&self, event: GossipEvent) {
        // Fails only after the shell has ended, when events no longer matter.
        self.events.send(event).await.unwrap_or_default();
    }
}

#[cfg(test)]
mod tests;
