//! Discovery of gateways.
//!
//! Gateways advertise their addresses, and the core knows which of them are present. Those of 0.1.0
//! do not: they use the gossip library chitchat, whose members exchange the whole list every second.
//! So chitchat runs only while such a gateway is known, and this module reports the members of both
//! sources.
//!
//! Each gateway is one member. Gossip only suggests which gateways to dial: each member publishes
//! an endpoint record that it has signed, and only a record with a valid signature becomes a
//! [`GossipEvent::MemberSeen`]. Messages travel on the control connections of links. So gossip is
//! authenticated, encrypted and not fragmented, and needs no port of its own.
//!
//! chitchat contains assertions about the data that it receives, so a faulty or hostile peer in the
//! fabric can make it panic. If that happens, or if chitchat holds data that no correct member can
//! have sent, it is restarted with the next generation number. The process keeps running.

mod address;
mod engine;
mod inflation;
mod members;
mod record;
mod socket;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use antiphon_core::{GatewayId, Incarnation, Member, RegionId};
use bytes::Bytes;
use chitchat::ChitchatId;
use tokio::{
    sync::{Mutex, mpsc, watch},
    time::{MissedTickBehavior, interval},
};
use tokio_util::sync::CancellationToken;

use self::{
    address::{LinkedGateways, literal},
    engine::Engine,
    members::Members,
    socket::LinkTransport,
};
use crate::credentials::notary::Notary;

pub use record::{MEMBER_BYTES_MAX, OverBudget};
pub use socket::{MESSAGE_BYTES_MAX, Traffic};

/// Interval between two rounds of gossip.
pub const GOSSIP_PERIOD: Duration = Duration::from_secs(1);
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
    /// A member that neither adverts nor gossip have reported for some seconds.
    MemberGone {
        /// The gateway.
        gateway: GatewayId,
        /// Its region.
        region: RegionId,
    },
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
    /// The incarnation of this gateway. chitchat's generation numbers count up from it.
    pub incarnation: Incarnation,
}

/// The core's knowledge from adverts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advertised {
    /// The gateways that advertise their addresses.
    pub members: Vec<Member>,
    /// True if a known gateway finds others only by gossip.
    pub needs_gossip: bool,
}

/// The shell's handle for gossip. None of its methods waits.
#[derive(Debug)]
pub struct Gossip {
    linked: Arc<LinkedGateways>,
    messages: mpsc::Sender<Input>,
    keys: watch::Sender<Keys>,
    advertised: watch::Sender<Advertised>,
    fabric: RegionId,
    status: Status,
}

/// Counters of gossip, for metrics and snapshots.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// Counts of messages.
    pub traffic: Arc<Traffic>,
    /// Number of members with a valid record or advert, without this gateway.
    pub members: Arc<AtomicU64>,
    /// Number of restarts of chitchat.
    pub restarts: Arc<AtomicU64>,
}

/// A function that sends a message to a gateway over a link, or drops it. It never waits.
pub type SendOverLink = Arc<dyn Fn(GatewayId, Bytes) + Send + Sync>;

type Keys = Vec<(String, String)>;

#[derive(Debug)]
enum Input {
    LinkUp(GatewayId),
    Message(GatewayId, Bytes),
}

/// The task behind [`Gossip`].
pub struct Driver {
    identity: Identity,
    notary: Arc<Notary>,
    send: SendOverLink,
    linked: Arc<LinkedGateways>,
    inputs: mpsc::Receiver<Input>,
    keys: watch::Receiver<Keys>,
    advertised: watch::Receiver<Advertised>,
    events: mpsc::Sender<GossipEvent>,
    members: Members,
    status: Status,
    /// The linked gateway that was contacted last. They take turns.
    turn: Option<std::net::SocketAddr>,
    starts: u64,
}

/// Creates the shell's handle, the task and the channel of events. Outgoing messages go to `send`.
#[must_use]
pub fn gossip(
    identity: Identity,
    notary: Arc<Notary>,
    send: SendOverLink,
) -> (Gossip, Driver, mpsc::Receiver<GossipEvent>) {
    let (messages, inputs) = mpsc::channel(MESSAGES_LEN_MAX);
    let (keys, keys_receiver) = watch::channel(Keys::new());
    let (advertised, advertised_receiver) = watch::channel(Advertised::default());
    let (events, events_receiver) = mpsc::channel(EVENTS_LEN_MAX);
    let linked = Arc::<LinkedGateways>::default();
    let status = Status::default();
    let shell = Gossip {
        linked: Arc::clone(&linked),
        messages,
        keys,
        advertised,
        fabric: identity.fabric.clone(),
        status: status.clone(),
    };
    let driver = Driver {
        identity,
        notary,
        send,
        linked,
        inputs,
        keys: keys_receiver,
        advertised: advertised_receiver,
        events,
        members: Members::default(),
        status,
        turn: None,
        starts: 0,
    };
    (shell, driver, events_receiver)
}

impl Gossip {
    /// Publishes the endpoint record of this gateway; `sealed` is the signed form of `member`.
    ///
    /// # Errors
    /// Returns an error if the record is larger than a member may publish. The previous one stays
    /// published.
    pub fn publish(&self, member: &Member, sealed: &Bytes) -> Result<(), OverBudget> {
        self.keys.send_replace(record::keys(&self.fabric, member, sealed)?);
        Ok(())
    }

    /// Takes the current knowledge from adverts, which starts or stops chitchat.
    pub fn follow(&self, advertised: Advertised) {
        self.advertised.send_replace(advertised);
    }

    /// Notes that a link to this gateway is up.
    pub fn link_up(&self, gateway: GatewayId) {
        self.linked.add(&gateway);
        // This only saves time: the gateway gets its turn in any case.
        self.input(Input::LinkUp(gateway));
    }

    /// Notes that a link to this gateway is down. Must be called once for each [`Gossip::link_up`].
    pub fn link_down(&self, gateway: &GatewayId) {
        self.linked.remove(gateway);
    }

    /// Takes a gossip message from this gateway. Discards it if too many are queued.
    pub fn receive(&self, gateway: GatewayId, message: Bytes) {
        self.input(Input::Message(gateway, message));
    }

    /// Returns the counters.
    #[must_use]
    pub fn status(&self) -> &Status {
        &self.status
    }

    fn input(&self, input: Input) {
        if self.messages.try_send(input).is_err() {
            self.status.traffic.discarded.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Driver {
    /// Runs gossip until cancelled.
    pub async fn run(mut self, cancelled: CancellationToken) {
        cancelled.run_until_cancelled(self.discover()).await;
    }

    /// Reports members until the shell has ended.
    async fn discover(&mut self) {
        while self.rest().await.is_ok() {
            let Some((reason, pause)) = self.run_engine().await else { continue };
            self.status.restarts.fetch_add(1, Ordering::Relaxed);
            self.report(GossipEvent::Restarted { reason }).await;
            // The cause may persist, so chitchat restarts at most once per round.
            tokio::time::sleep(pause).await;
        }
    }

    /// Reports the members in adverts, until gossip is needed and there is a record to publish.
    async fn rest(&mut self) -> Result<(), watch::error::RecvError> {
        while !self.advertised.borrow().needs_gossip || self.keys.borrow().is_empty() {
            self.update_members(&[]).await;
            loop {
                tokio::select! {
                    changed = self.advertised.changed() => break changed?,
                    changed = self.keys.changed() => break changed?,
                    // A gateway may gossip before its adverts have arrived. It does so every second.
                    Some(_) = self.inputs.recv() => {}
                }
            }
        }
        Ok(())
    }

    /// Runs chitchat while it is needed. If it has to be replaced, returns the reason, and the pause
    /// before the next start.
    async fn run_engine(&mut self) -> Option<(String, Duration)> {
        let engine = match self.start().await {
            Ok(engine) => engine,
            Err(error) => return Some((error.to_string(), GOSSIP_PERIOD)),
        };
        let ended = engine.ended();
        tokio::pin!(ended);
        let mut round = interval(GOSSIP_PERIOD);
        round.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while self.advertised.borrow().needs_gossip {
            tokio::select! {
                reason = &mut ended => return Some((reason, GOSSIP_PERIOD)),
                Some(input) = self.inputs.recv() => self.take(&engine, input),
                _ = round.tick() => {
                    if let Err(reason) = self.round(&engine).await {
                        return Some((reason.to_string(), reason.pause()));
                    }
                }
            }
        }
        None
    }

    async fn start(&mut self) -> anyhow::Result<Engine> {
        let generation = self.identity.incarnation.0 + self.starts;
        self.starts += 1;
        let keys = self.keys.borrow().clone();
        let transport = LinkTransport {
            linked: Arc::clone(&self.linked),
            send: Arc::clone(&self.send),
            traffic: Arc::clone(&self.status.traffic),
            inbox: Mutex::new(None),
        };
        let Identity { fabric, gateway, .. } = &self.identity;
        Engine::start(fabric.as_str(), gateway, generation, keys, transport).await
    }

    fn take(&self, engine: &Engine, input: Input) {
        match input {
            Input::LinkUp(gateway) => engine.exchange_with(literal(gateway.as_str())),
            Input::Message(gateway, message) => {
                if !engine.receive(literal(gateway.as_str()), message) {
                    self.status.traffic.discarded.fetch_add(1, Ordering::Relaxed);
                }
            }
        }
    }

    /// Publishes our record, exchanges states with one linked gateway, and reports changed members.
    ///
    /// chitchat itself picks its partners among all members, and loses messages to those without a
    /// link. If few of many members are linked, these turns keep the states up to date.
    async fn round(&mut self, engine: &Engine) -> Result<(), engine::ReplaceReason> {
        let keys = self.keys.borrow().clone();
        engine.publish(&keys).await?;
        self.turn = self.linked.after(self.turn);
        if let Some(address) = self.turn {
            engine.exchange_with(address);
        }
        self.update_members(&engine.live().await).await;
        Ok(())
    }

    /// Reports the changes among the members in adverts and these live members of chitchat.
    async fn update_members(&mut self, live: &[(ChitchatId, String)]) {
        self.members.advertised.clone_from(&self.advertised.borrow().members);
        let live = live.iter().map(|(id, record)| (id, record.as_str()));
        let events = self.members.update(&self.identity.gateway, live, &self.notary);
        self.status.members.store(self.members.len() as u64, Ordering::Relaxed);
        for event in events {
            self.report(event).await;
        }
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
