//! Replaces the current connection by a new one without loss: for renewed certificates, for changed
//! limits of the server, or because the server is about to stop.
//!
//! ```text
//!   Waiting ──wanted──▶ Dialling ──logged in──▶ Joining ──subscribed──▶ Subscribed ──▶ successor
//!      ▲                  ▲  │ failed              │ failed
//!      └───not needed─────┴──┴─────────────────────┘ after a pause
//! ```
//!
//! While the new connection is `Subscribed`, the old one goes through these steps:
//!
//! 1. For [`PROPAGATION`], both are in the queue groups, and each message still goes to one of them.
//!    Messages that arrive on the new connection wait there until the old one has ended. Without a
//!    queue group, messages arrive on both, and `duplicates` removes the copies.
//! 2. The old connection unsubscribes, and delivers what the server sent before it read that.
//! 3. If the new connection goes to another server, the old one continues to publish for
//!    [`PROPAGATION`]. Then it ends.
//!
//! Step 1 is needed because a server chooses a group member from a list that it has looked up
//! earlier, without the members that have left since. If such a list is older than the new
//! subscription and the old connection was the only member, the message would be lost.
//!
//! Step 3 is needed because another server may still send the group's share of a message to the
//! server that we have left. That one passes it on to a third server with a member of the group,
//! which delivers the message again to all its subscribers without a group. Only the server that we
//! have left knows at once that we have.
//!
//! The new connection goes to the same server if that keeps running. If it is about to stop, the
//! new connection must go to another one.

use std::{collections::VecDeque, future::Future, net::SocketAddr, pin::Pin, time::Duration};

use antiphon_errors::with_sources;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::dial::{DialError, Dialled, Toward, dial, next_op, send};
use crate::{
    config::{BrokerConfig, TlsOptions},
    driver::jittered,
    protocol::{Denial, Encoder, ServerOp},
    servers::Server,
    subscriptions::Subscriptions,
};

/// Pause before the first attempt, because the certificates and keys of a whole region may be
/// renewed at the same time.
const PAUSE_MIN: Duration = Duration::from_millis(10);
/// Longest pause between failed attempts.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// Pause between attempts to find another server, when ours is about to stop. It has announced that
/// about ten seconds before (nats-server's `lame_duck_grace_period`).
const LEAVE_PAUSE: Duration = Duration::from_millis(250);
/// Longest pause before one of many clients leaves such a server. It leaves time for further
/// attempts, also within the five seconds that our Helm chart sets.
const LEAVE_SPREAD: Duration = Duration::from_secs(3);
/// The most bytes of messages that may arrive before the server has confirmed our subscriptions.
/// Beyond it, the adapter no longer waits for the confirmation.
const EARLY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The time in which every server of a cluster learns that a subscription was added or removed, and
/// finishes the messages that it has begun to route before. Both need milliseconds, but a server may
/// have to wait for a processor.
pub(crate) const PROPAGATION: Duration = Duration::from_millis(200);

type Work<T> = Pin<Box<dyn Future<Output = Result<T, DialError>> + Send>>;

/// The reason for a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Certificates were renewed.
    Certificates,
    /// The server's limits may have changed.
    Limits,
    /// The server is about to stop.
    LameDuck,
}

/// The set-up of the next connection, beside the current one.
pub(crate) struct Handover {
    config: BrokerConfig,
    /// The TLS settings of the current connection.
    tls: Option<TlsOptions>,
    /// The time at which the server's limits are checked next.
    look_at: Option<Instant>,
    purpose: Purpose,
    pause: Duration,
    state: State,
}

enum State {
    Waiting,
    Dialling(Work<Dialled>),
    /// The subscriptions have been sent to the server.
    Joining(Work<Dialled>),
    /// The new connection is subscribed, and waits until the old one has ended. `due` is the next
    /// step of the old one, if it has to wait for a time.
    Subscribed {
        successor: Box<Dialled>,
        due: Option<(Instant, OldConnectionStep)>,
    },
}

/// A step of the old connection, after the new one has subscribed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OldConnectionStep {
    /// It unsubscribes everything.
    Unsubscribe,
    /// It ends, because every server knows that it has left its queue groups.
    End,
}

/// An event of the set-up.
pub(crate) enum HandoverEvent {
    /// A new connection is needed.
    Wanted(Purpose),
    Dialled(Box<Dialled>),
    /// The old connection must take a step.
    Due(OldConnectionStep),
    Failed {
        reason: String,
        /// True if the connection was already subscribed. The messages that the server sent to it
        /// are lost.
        subscribed: bool,
    },
}

impl Handover {
    /// Creates the state in which no new connection is needed. `tls` is that of the current
    /// connection.
    pub(crate) fn new(config: BrokerConfig, tls: Option<TlsOptions>) -> Self {
        let look_at = next_look(&config);
        let (purpose, pause, state) = (Purpose::Certificates, PAUSE_MIN, State::Waiting);
        Self { config, tls, look_at, purpose, pause, state }
    }

    /// Waits for the next event. Cancel-safe.
    pub(crate) async fn next_event(&mut self) -> HandoverEvent {
        loop {
            let (done, joined) = match &mut self.state {
                State::Waiting => {
                    return HandoverEvent::Wanted(tokio::select! {
                        () = superseded(self.tls.as_mut()) => Purpose::Certificates,
                        () = at(self.look_at) => Purpose::Limits,
                    });
                }
                State::Subscribed { due, .. } => {
                    let Some((time, step)) = *due else { return std::future::pending().await };
                    sleep_until(time).await;
                    *due = None;
                    return HandoverEvent::Due(step);
                }
                State::Dialling(work) => (work.await, false),
                State::Joining(work) => (work.await, true),
            };
            match done {
                Err(error) => {
                    self.rest();
                    return HandoverEvent::Failed {
                        reason: with_sources(&error),
                        subscribed: joined,
                    };
                }
                Ok(dialled) if joined => {
                    let due = Some((Instant::now() + PROPAGATION, OldConnectionStep::Unsubscribe));
                    self.state = State::Subscribed { successor: Box::new(dialled), due };
                }
                Ok(dialled) => {
                    self.rest();
                    return HandoverEvent::Dialled(Box::new(dialled));
                }
            }
        }
    }

    /// Returns the reason for the connection that is being set up.
    pub(crate) fn purpose(&self) -> Purpose {
        self.purpose
    }

    /// Returns true if changed limits of the server must be reported to the caller.
    pub(crate) fn watches_limits(&self) -> bool {
        self.config.limits_interval.is_some()
    }

    /// Returns to `Waiting`, and schedules the next check of the server's limits.
    fn rest(&mut self) {
        self.look_at = next_look(&self.config);
        self.state = State::Waiting;
    }

    /// Starts to connect to `server`, which was reached at `address`. With renewed certificates,
    /// each call pauses longer than the one before.
    pub(crate) fn dial(&mut self, purpose: Purpose, server: Server, address: SocketAddr) {
        let (config, pause) = (self.config.clone(), self.pause);
        let (toward, pause) = match purpose {
            Purpose::Certificates => {
                self.pause = (pause * 4).min(PAUSE_MAX);
                (Toward::Same(address), pause)
            }
            Purpose::Limits => (Toward::Same(address), Duration::ZERO),
            Purpose::LameDuck => (Toward::Other(address), self.leave_pause()),
        };
        self.purpose = purpose;
        self.state = State::Dialling(Box::pin(async move {
            sleep(pause).await;
            dial(server, toward, &config).await
        }));
    }

    /// Returns the pause before the next attempt to leave a server that is about to stop. It notifies all
    /// its clients at the same moment, so the first attempts of many are spread.
    fn leave_pause(&self) -> Duration {
        if !self.config.spread || self.purpose == Purpose::LameDuck {
            return LEAVE_PAUSE;
        }
        // `jittered` returns between half and all of a time.
        (jittered(LEAVE_SPREAD) * 2).saturating_sub(LEAVE_SPREAD)
    }

    /// Subscribes the new connection to everything that the current one is subscribed to.
    pub(crate) fn join(&mut self, mut dialled: Box<Dialled>, subscriptions: &Subscriptions) {
        let mut out = Encoder::default();
        let mut ids = Vec::new();
        for (id, pattern) in subscriptions.live() {
            out.subscribe(id.0, pattern);
            out.ping();
            ids.push(id);
        }
        let count = ids.len();
        dialled.subscribed = Some(ids);
        let limit = self.config.connect_timeout;
        self.state = State::Joining(Box::pin(async move {
            timeout(limit, subscribe(*dialled, out, count)).await.map_err(|_| DialError::Timeout)?
        }));
    }

    /// Returns true if the new connection has been subscribed. It would miss later changes of the
    /// subscriptions.
    pub(crate) fn is_taking_over(&self) -> bool {
        matches!(self.state, State::Joining(_) | State::Subscribed { .. })
    }

    /// Handles that the old connection has left all queue groups of `server_id`, and is only used
    /// for publications. Further calls change nothing.
    pub(crate) fn on_left(&mut self, server_id: &str) {
        if let State::Subscribed { successor, due: due @ None } = &mut self.state {
            let is_same = successor.info.server_id == server_id;
            let wait = if is_same { Duration::ZERO } else { PROPAGATION };
            *due = Some((Instant::now() + wait, OldConnectionStep::End));
        }
    }

    /// Returns the new connection, if it is subscribed.
    pub(crate) fn take_successor(&mut self) -> Option<Box<Dialled>> {
        match std::mem::replace(&mut self.state, State::Waiting) {
            State::Subscribed { successor, .. } => Some(successor),
            State::Waiting | State::Dialling(_) | State::Joining(_) => None,
        }
    }
}

fn next_look(config: &BrokerConfig) -> Option<Instant> {
    config.limits_interval.map(|interval| Instant::now() + jittered(interval))
}

async fn superseded(tls: Option<&mut TlsOptions>) {
    match tls {
        Some(tls) => tls.superseded().await,
        None => std::future::pending().await,
    }
}

/// Waits until this time, or forever if there is none.
pub(crate) async fn at(instant: Option<Instant>) {
    match instant {
        Some(instant) => sleep_until(instant).await,
        None => std::future::pending().await,
    }
}

/// Sends `count` subscriptions, and waits until the server has confirmed them. Everything that
/// arrives meanwhile is kept in `incoming`.
async fn subscribe(
    mut dialled: Dialled,
    mut out: Encoder,
    mut count: usize,
) -> Result<Dialled, DialError> {
    send(&mut dialled.stream, &mut out).await?;
    let (mut early, mut bytes) = (VecDeque::new(), 0);
    while count > 0 && bytes < EARLY_BYTES_MAX {
        let op = next_op(&mut dialled.stream, &mut dialled.incoming).await?;
        if let ServerOp::Error(text) = &op
            && matches!(Denial::of(text), Denial::Fatal)
        {
            return Err(DialError::Refused(text.clone()));
        }
        count -= usize::from(matches!(op, ServerOp::Pong));
        bytes += if let ServerOp::Message(message) = &op { message.bytes() } else { 0 };
        early.push_back(op);
    }
    dialled.incoming.put_back(early);
    Ok(dialled)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{connection::incoming::Incoming, servers::Servers};

    fn dialled() -> Dialled {
        let mut servers = Servers::new(vec!["a:1".parse().unwrap()], true, 0);
        Dialled {
            stream: Box::new(tokio::io::duplex(1).0),
            incoming: Incoming::default(),
            info: serde_json::from_str("{}").unwrap(),
            server: servers.take_turn().unwrap(),
            address: "127.0.0.1:1".parse().unwrap(),
            tls: None,
            subscribed: Some(Vec::new()),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_old_connection_leaves_late_and_publishes_until_other_servers_know() {
        let config = BrokerConfig::new(vec!["a:1".parse().unwrap()], "test");
        for (left, publishes_for) in [("another server", PROPAGATION), ("", Duration::ZERO)] {
            let mut handover = Handover::new(config.clone(), None);
            handover.state = State::Joining(Box::pin(async { Ok(dialled()) }));
            let (step, after) = next_step(&mut handover).await;
            assert_eq!(step, OldConnectionStep::Unsubscribe);
            assert!((PROPAGATION..PROPAGATION * 2).contains(&after), "{after:?}");
            handover.on_left(left);
            let (step, after) = next_step(&mut handover).await;
            assert_eq!(step, OldConnectionStep::End);
            assert!((publishes_for..publishes_for + STEP * 2).contains(&after), "{after:?}");
            assert!(handover.take_successor().is_some());
        }
    }

    #[test]
    fn lame_duck_is_left_at_different_times_by_many_clients() {
        let config = BrokerConfig::new(vec!["a:1".parse().unwrap()], "test");
        assert_eq!(Handover::new(config.clone(), None).leave_pause(), LEAVE_PAUSE);
        let mut handover = Handover::new(config.spread(), None);
        let seconds = (0..1000).map(|_| handover.leave_pause().as_secs().min(2));
        assert_eq!(seconds.collect::<std::collections::BTreeSet<_>>(), [0, 1, 2].into());
        handover.purpose = Purpose::LameDuck;
        assert_eq!(handover.leave_pause(), LEAVE_PAUSE, "further attempts follow quickly");
    }

    /// The time after which the pump cancels `next_event` for other work.
    const STEP: Duration = Duration::from_millis(7);

    /// Returns the next step, and when it came.
    async fn next_step(handover: &mut Handover) -> (OldConnectionStep, Duration) {
        let begun = Instant::now();
        loop {
            match timeout(STEP, handover.next_event()).await {
                Ok(HandoverEvent::Due(step)) => return (step, begun.elapsed()),
                Ok(_) => panic!("another event"),
                Err(_) => assert!(handover.is_taking_over()),
            }
        }
    }
}
