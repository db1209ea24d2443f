//! The health of links: pings, measurements, and links that fall silent.
//!
//! ```text
//!              silent for too long                 silent for a minute
//!  answering ───────────────────────▶ suspect ───────────────────────────▶ closed
//!      ▲            heard again        │   │      a new link is up
//!      └───────────────────────────────┘   └─────────────────────────────▶ replaced
//! ```
//!
//! A silent link may be dead, or TCP may still be recovering. So a suspect link stays open, routes
//! use it only if there is no other, and a new link is dialled beside it.
//!
//! Each end pings on both connections. On an idle link they share that work, because a ping and its
//! answer show both ends that a connection works: see [`Peers::ping`].
//!
//! The cost of keeping a suspect link is that, if it is dead after all, the messages sent over it
//! end in doubt.

mod return_paths;

use std::{collections::VecDeque, time::Duration};

use super::{Link, Peer};
use crate::{
    Action, Config, Connection, Control, GatewayId, LinkId, LinkOrder, Pace, Periods, Route,
    gateway::fabric::{
        line::{Line, Segments},
        links::send,
        peers::Peers,
    },
};

/// Limit on the unanswered pings that are remembered. Further ones are sent, but not measured.
const PINGS_MAX: usize = 64;

/// The time before a request in which a sign of life still counts. It also limits the rate of the
/// extra pings of [`Peer::ping_now`].
const HEARD_SLACK: Duration = Duration::from_millis(20);

/// Limit on the pace that a peer may ask for, so that a dead link is closed in the end.
const PACE_MAX: Pace = Pace { ping: Duration::from_secs(300), timeout: Duration::from_secs(900) };
/// Round trips from which the cost of a link with a slower pace is taken. Single ones vary, and
/// each new cost is sent to all gateways.
const SLOW_SAMPLES: u32 = 10;

/// Round trips that an operator's question may need: its answer fills several packets.
const QUESTION_TRIPS: u64 = 3;
/// Limit on the time that a question gets for them, in seconds. Commands wait 5 s longer than their
/// timeout.
const TRAVEL_SECONDS_MAX: u64 = 4;

/// The signs of life of one link.
#[derive(Debug, Default)]
pub(crate) struct Health {
    /// When each connection was last heard.
    control: Duration,
    data: Duration,
    next_ping: Duration,
    /// When the last extra ping was sent.
    extra_ping: Duration,
    /// The pace that the peer has asked for.
    requested: Option<Pace>,
    /// The connection, nonce and time of each unanswered ping that measures the line, oldest first.
    pings: VecDeque<(Connection, u64, Duration)>,
    /// When the peer's last two pings arrived on the connection that it looks after, oldest first.
    pinged: [Option<Duration>; 2],
    /// The number of frames that had been exchanged with the peer at our last ping.
    frames: u64,
    /// True if that ping was sent on one connection only.
    is_shared: bool,
    /// TCP's counts at the last report; `None` if the link has been silent since.
    segments: Option<Segments>,
    /// True while this gateway has not heard the peer for too long.
    silent: bool,
    /// True while the peer advertises that it does not hear this gateway.
    unheard: bool,
    /// When the link last became suspect; `None` if it never was.
    suspected: Option<Duration>,
}

impl Health {
    pub(crate) fn new(now: Duration) -> Self {
        Self { control: now, data: now, next_ping: now, ..Self::default() }
    }

    /// Returns since when the link is suspect, or `None` if both ends hear each other.
    pub(crate) fn suspect_since(&self) -> Option<Duration> {
        self.suspected.filter(|_| self.silent || self.unheard)
    }

    /// Returns true if the link is suspect, or has ever been.
    pub(crate) fn was_suspect(&self) -> bool {
        self.suspected.is_some()
    }

    /// Returns when either connection was last heard.
    pub(crate) fn last_heard(&self) -> Duration {
        self.control.max(self.data)
    }

    /// Returns when the link next needs a ping, becomes suspect, or has to be closed.
    pub(crate) fn next_deadline(&self, line: &Line, periods: &Periods) -> Duration {
        let silence = if self.silent {
            self.fatal_silence(line, periods)
        } else {
            line.silence_max(self.pace(periods))
        };
        self.next_ping.min(self.both_heard() + silence)
    }

    /// Returns the pace of the link: ours or the peer's, whichever is slower.
    fn pace(&self, periods: &Periods) -> Pace {
        let ours = Pace { ping: periods.ping, timeout: periods.link_timeout };
        let theirs = self.requested.unwrap_or(ours);
        Pace { ping: ours.ping.max(theirs.ping), timeout: ours.timeout.max(theirs.timeout) }
    }

    /// Returns the silence after which the link is closed.
    fn fatal_silence(&self, line: &Line, periods: &Periods) -> Duration {
        periods.link_close.max(line.silence_max(self.pace(periods)) * 2)
    }

    /// Returns when the more silent of the two connections was last heard, because a link needs
    /// both.
    fn both_heard(&self) -> Duration {
        self.control.min(self.data)
    }

    /// Returns the time of the ping that a pong answers, and forgets it and all earlier ones.
    fn take_ping(&mut self, connection: Connection, nonce: u64) -> Option<Duration> {
        let index = self.pings.iter().position(|ping| (ping.0, ping.1) == (connection, nonce))?;
        self.pings.drain(..=index).next_back().map(|(.., at)| at)
    }

    /// Returns true if the peer pings about once in each `period` on the connection that it looks
    /// after. One whose operator has chosen a longer period does not.
    fn is_pinged(&self, period: Duration, now: Duration) -> bool {
        self.pinged[0].is_some_and(|at| now <= at + period * 9 / 4)
    }
}

impl Peers {
    /// Returns the time that an operator's question gets in addition to its timeout, because the
    /// first link of its route is slow. It is in whole seconds, so a near gateway gets none.
    pub(crate) fn travel_time(&self, route: Option<&Route>) -> Duration {
        let peers = route.into_iter().flat_map(|route| &route.next_hops);
        let rtt = peers.filter_map(|peer| self.get(peer)?.line.rtt()).max();
        let millis = u64::try_from(rtt.unwrap_or_default().as_millis()).unwrap_or(u64::MAX);
        Duration::from_secs((millis.saturating_mul(QUESTION_TRIPS) / 1000).min(TRAVEL_SECONDS_MAX))
    }

    pub(crate) fn on_pace(&mut self, link: LinkId, pace: Pace) {
        if let Some(link) = self.at_mut(link).and_then(|peer| peer.link.as_mut()) {
            let ping = pace.ping.min(PACE_MAX.ping);
            let timeout = pace.timeout.max(ping * 2).min(PACE_MAX.timeout);
            link.health.requested = Some(Pace { ping, timeout });
        }
    }

    /// Handles TCP's counts of the segments that were sent over a link so far.
    pub(crate) fn on_segments(&mut self, link: LinkId, segments: Segments, now: Duration) {
        let Some(peer) = self.at_mut(link) else { return };
        let Some(health) = peer.link.as_mut().map(|link| &mut link.health) else { return };
        if !health.silent
            && let Some(before) = health.segments.replace(segments)
        {
            peer.line.loss.measure(before, segments, now);
        }
    }

    /// Sends a ping to a peer on both connections of its link, if one is due.
    ///
    /// If the link is idle, each end pings only on the connection that it looks after, which halves
    /// the packets. Both ends still hear both connections and measure a round trip in each period.
    /// A line with recent trouble gets all pings, because loss is measured by counting packets.
    pub(crate) fn ping(
        &mut self,
        gateway: &GatewayId,
        config: &Config,
        now: Duration,
        actions: &mut Vec<Action>,
    ) {
        let nonce = nonce_at(now);
        let link = self.get(gateway).and_then(Peer::link);
        let Some(link) = link.filter(|link| link.health.next_ping <= now) else { return };
        let period = link.health.pace(&config.periods).ping;
        let next = self.next_beat(now, period);
        let is_slower = link.health.requested.or(slower_pace(&config.periods)).is_some();
        let Some(peer) = self.get_mut(gateway) else { return };
        let Some(Link { id, health, .. }) = &mut peer.link else { return };
        peer.line.round_trip.samples_min = if is_slower { SLOW_SAMPLES } else { 0 };
        health.next_ping = next;
        let frames = peer.frames_in + peer.frames_out;
        let is_idle = std::mem::replace(&mut health.frames, frames) == frames;
        health.is_shared = is_idle
            && peer.outbox.is_all_acknowledged()
            && peer.line.is_clean(now)
            && health.is_pinged(period, now);
        let measured = if health.is_shared {
            looked_after(&config.gateway, gateway)
        } else {
            Connection::Control
        };
        // A pong can arrive after the next ping has left, so several pings are remembered.
        if health.pings.len() < PINGS_MAX {
            health.pings.push_back((measured, nonce, now));
        }
        let other = (!health.is_shared).then_some(Connection::Data);
        for connection in [measured].into_iter().chain(other) {
            actions.push(Action::Link(LinkOrder::Ping { link: *id, connection, nonce }));
        }
    }
}

impl Peer {
    /// Returns true if this gateway has not heard the peer over its link for too long.
    pub(crate) fn is_silent(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.health.silent)
    }

    /// Returns an extra ping that shows whether the peer is alive now, unless it was just heard or
    /// asked. The ping does not measure the line.
    pub(crate) fn ping_now(&mut self, now: Duration) -> Option<Action> {
        let Link { id, health, .. } = self.link.as_mut()?;
        if health.silent || now <= health.last_heard().max(health.extra_ping) + HEARD_SLACK {
            return None;
        }
        health.extra_ping = now;
        let connection = Connection::Control;
        Some(Action::Link(LinkOrder::Ping { link: *id, connection, nonce: nonce_at(now) }))
    }

    /// Returns the link if it has to be closed, with the limit that its silence has reached.
    pub(crate) fn dead_link(&self, periods: &Periods, now: Duration) -> Option<(LinkId, Duration)> {
        let link = self.link.as_ref()?;
        let fatal = link.health.fatal_silence(&self.line, periods);
        (link.health.both_heard() + fatal <= now).then_some((link.id, fatal))
    }

    pub(crate) fn on_heard(&mut self, connection: Connection, now: Duration) {
        let Some(Link { health, .. }) = &mut self.link else { return };
        match connection {
            Connection::Control => health.control = now,
            Connection::Data => health.data = now,
        }
    }

    pub(crate) fn on_ping(&mut self, us: &GatewayId, on: Connection, nonce: u64, now: Duration) {
        self.clock.on_ping(nonce, now);
        if on == looked_after(&self.hello.gateway, us)
            && let Some(Link { health, .. }) = &mut self.link
        {
            health.pinged = [health.pinged[1], Some(now)];
        }
    }

    /// Measures the round trip of a ping. Returns true if it is the first one of this line.
    pub(crate) fn on_pong(&mut self, connection: Connection, nonce: u64, now: Duration) -> bool {
        let frames = self.frames_in + self.frames_out;
        let Some(Link { health, .. }) = &mut self.link else { return false };
        let Some(sent) = health.take_ping(connection, nonce) else { return false };
        // An answer that has waited behind frames does not measure the line.
        if connection == Connection::Data && !(health.is_shared && health.frames == frames) {
            return false;
        }
        let is_first = self.line.rtt().is_none();
        self.line.round_trip.measure(now.saturating_sub(sent), now);
        self.window.on_round_trip(now.saturating_sub(sent));
        is_first
    }

    /// Finds out whether the link is suspect. Returns true if a silence has begun or ended.
    ///
    /// `unheard` is the peer's report on whether it hears this gateway. If only large packets vanish,
    /// or only in one direction, the sender still hears the receiver and notices nothing itself.
    pub(crate) fn review_health(
        &mut self,
        unheard: Option<bool>,
        periods: &Periods,
        now: Duration,
    ) -> bool {
        let Some(Link { health, .. }) = &mut self.link else { return false };
        let was_suspect = health.suspect_since().is_some();
        let silent = health.both_heard() + self.line.silence_max(health.pace(periods)) <= now;
        let has_changed = std::mem::replace(&mut health.silent, silent) != silent;
        if has_changed {
            // Answers and counts that span a silence would measure the silence, not the line.
            health.pings.clear();
            health.segments = None;
            if silent {
                self.line.on_silence(health.both_heard(), now);
                self.line.review_surcharge(now);
            } else {
                self.line.on_silence_ended(now);
            }
        }
        health.unheard = unheard.unwrap_or(health.unheard);
        if !was_suspect && (silent || health.unheard) {
            health.suspected = Some(now);
        }
        has_changed
    }
}

/// Returns the nonce of a ping. The peer reads our clock from it; see `PeerClock`.
fn nonce_at(now: Duration) -> u64 {
    u64::try_from(now.as_micros()).unwrap_or(u64::MAX)
}

/// Returns the connection on which a gateway pings even if its link with this peer is idle.
fn looked_after(gateway: &GatewayId, peer: &GatewayId) -> Connection {
    if gateway < peer { Connection::Control } else { Connection::Data }
}

/// Returns the pace that this gateway asks its peers for. The default is not requested, because it
/// would slow down a peer whose operator wants to notice failures sooner.
fn slower_pace(periods: &Periods) -> Option<Pace> {
    let is_slower = periods.ping > Periods::default().ping;
    is_slower.then_some(Pace { ping: periods.ping, timeout: periods.link_timeout })
}

/// Asks the peer of a link to ping as rarely as this gateway does, and to wait as long.
pub(crate) fn request_pace(link: LinkId, periods: &Periods) -> Option<Action> {
    slower_pace(periods).map(|pace| send(link, Control::Pace(pace)))
}
