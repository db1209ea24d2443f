//! Another gateway that this one has, or recently had, a link with.

pub(crate) mod health;
mod session;

use std::{collections::BTreeMap, time::Duration};

use self::health::Health;
use super::{
    line::Line,
    links::{close, send},
    spokes::SpokeLink,
};
use crate::{
    Action, Control, DialTarget, Epoch, GatewayId, Hello, Incarnation, LinkId, LinkStatus,
    LinkView, Periods, RegionId,
    delivery::{
        peer_clock::PeerClock,
        send_window::SendWindow,
        session::{SessionReceiver, SessionSender},
    },
};

/// The reason for closing a link that another one replaces.
const REPLACED: &str = "replaced by another link";
/// The time for which data of a process may still arrive after its successor has dialled.
const IN_FLIGHT: Duration = Duration::from_secs(1);
/// Round trips until a new link has resumed a session: six for its two connections, one to open
/// the session, and one in reserve.
const RESUME_TRIPS: u32 = 8;

/// A peer and the session with it, which outlives the link for a while.
#[derive(Debug)]
pub(crate) struct Peer {
    hello: Hello,
    /// When the session began, with the first link.
    since: Duration,
    link: Option<Link>,
    /// The open link that the current one replaces. No more frames are sent over it, but receipts
    /// still arrive. It is closed once the new link is open and `previous_until` has passed, or
    /// together with the new link.
    previous: Option<LinkId>,
    previous_until: Duration,
    /// The link that was closed last. Messages that the peer sent before it noticed still arrive.
    closed: Option<LinkId>,
    outbox: SessionSender,
    /// The limit on the frames that are on the link. It outlives a link, as the line does.
    window: SendWindow,
    clock: PeerClock,
    /// `None` until the peer has opened its sending direction.
    inbox: Option<SessionReceiver>,
    /// When the link was lost; `None` while there is one.
    down_since: Option<Duration>,
    /// When the link that was lost last had stopped working. It may have been suspect for a while.
    failed_since: Duration,
    down_reason: String,
    /// True if the peer drains and must not get more frames.
    draining: bool,
    /// True if an operator has taken links with the peer's region out of use. Routes then avoid
    /// this link as if it were down. It stays up, so that frames on it still arrive and control
    /// messages pass.
    disabled: bool,
    /// True if adverts have been exchanged since the link came up.
    synchronised: bool,
    line: Line,
    /// Numbers of frames received from the peer and sent to it, over all links so far.
    frames_in: u64,
    frames_out: u64,
    /// When the peer next needs attention; kept by [`Peers`](super::peers::Peers).
    pub(super) due: Option<Duration>,
}

/// The phase of a link.
///
/// ```text
///  LinkUp ──▶ Opening ──peer accepted our epoch──▶ Open ──LinkDown──▶ (no link)
///                                                 ▲ │ LinkUp of another, newer link
///                        peer accepted our epoch  │ ▼
///                                              Handover ──LinkDown──▶ (no link)
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The epoch of the session has been offered to the peer.
    Opening,
    /// Like `Opening`, while an older link is still open ([`Peer::previous`]). The adjacency stays
    /// up, and frames wait for one round trip. If frames were sent over both links meanwhile, the
    /// receiver would have to reorder them.
    Handover,
    /// Frames may be sent.
    Open,
}

/// A link to a peer. Only its [`Peer`] changes it.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) id: LinkId,
    /// The target that this gateway dialled; `None` if the peer dialled.
    pub(crate) dialed: Option<DialTarget>,
    phase: Phase,
    pub(crate) since: Duration,
    pub(crate) health: Health,
    pub(crate) spokes: SpokeLink,
    /// Another process under the peer's name whose link was closed for this one, and when that first
    /// happened.
    rival: Option<(Incarnation, Duration)>,
}

impl Link {
    pub(crate) fn new(id: LinkId, dialed: Option<DialTarget>, now: Duration) -> Self {
        Self {
            id,
            dialed,
            phase: Phase::Opening,
            since: now,
            health: Health::new(now),
            spokes: SpokeLink::default(),
            rival: None,
        }
    }
}

impl Peer {
    pub(crate) fn new(hello: Hello, epoch: Epoch, now: Duration) -> Self {
        Self {
            hello,
            since: now,
            link: None,
            previous: None,
            previous_until: Duration::ZERO,
            closed: None,
            outbox: SessionSender::new(epoch),
            window: SendWindow::default(),
            clock: PeerClock::default(),
            inbox: None,
            down_since: None,
            failed_since: now,
            down_reason: String::new(),
            draining: false,
            disabled: false,
            synchronised: false,
            line: Line::default(),
            frames_in: 0,
            frames_out: 0,
            due: None,
        }
    }

    pub(crate) fn hello(&self) -> &Hello {
        &self.hello
    }

    pub(crate) fn region(&self) -> &RegionId {
        &self.hello.region
    }

    pub(crate) fn line(&self) -> &Line {
        &self.line
    }

    pub(crate) fn link(&self) -> Option<&Link> {
        self.link.as_ref()
    }

    pub(crate) fn link_id(&self) -> Option<LinkId> {
        self.link().map(|link| link.id)
    }

    /// Returns how long the current link has been up, or zero without a link.
    pub(crate) fn link_age(&self, now: Duration) -> Duration {
        self.link().map_or(Duration::ZERO, |link| now.saturating_sub(link.since))
    }

    /// Returns the time from the first link of the session to the end of the last one.
    pub(crate) fn time_in_use(&self, now: Duration) -> Duration {
        self.down_since.unwrap_or(now).saturating_sub(self.since)
    }

    pub(super) fn spoke_link(&mut self) -> Option<&mut SpokeLink> {
        Some(&mut self.link.as_mut()?.spokes)
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining
    }

    pub(crate) fn is_disabled(&self) -> bool {
        self.disabled
    }

    pub(crate) fn set_disabled(&mut self, disabled: bool) {
        self.disabled = disabled;
    }

    pub(crate) fn is_synchronised(&self) -> bool {
        self.synchronised
    }

    pub(crate) fn on_synchronised(&mut self) {
        self.synchronised = true;
    }

    /// Opens the session over a new link. The current link ends, or stays until the peer has moved.
    pub(crate) fn on_link_up(
        &mut self,
        link: Link,
        hello: Hello,
        periods: &Periods,
    ) -> Vec<Action> {
        let mut actions = Vec::new();
        let has_restarted = hello.incarnation != self.hello.incarnation;
        let is_handover = self.is_adjacent() && !has_restarted;
        if self.is_silent() {
            self.line.on_silence_ended(link.since);
        }
        if let Some(old) = self.link.take() {
            // Only an open link may still deliver frames that the peer sent before it knew of the
            // new link.
            if is_handover && old.phase == Phase::Open {
                actions.extend(self.close_previous(REPLACED));
                self.previous = Some(old.id);
                // After a silence, TCP may still have to repeat receipts. Only those for deliveries
                // are sent again on the new link.
                let wait = old.health.was_suspect().then_some(periods.link_close);
                self.previous_until = link.since + wait.unwrap_or_default();
            } else {
                self.closed = Some(old.id);
                actions.push(close(old.id, REPLACED));
            }
        }
        if !is_handover {
            actions.extend(self.close_previous(REPLACED));
            self.synchronised = false;
        }
        if has_restarted {
            self.inbox = None;
            self.draining = false;
        }
        self.hello = hello;
        self.down_since = None;
        self.clock = PeerClock::default();
        actions.push(send(link.id, Control::Open(self.outbox.open_message())));
        self.link = Some(if is_handover { Link { phase: Phase::Handover, ..link } } else { link });
        actions
    }

    /// Returns when the link was lost; `None` while there is one.
    pub(crate) fn down_since(&self) -> Option<Duration> {
        self.down_since
    }

    pub(crate) fn on_link_down(&mut self, reason: String, now: Duration) -> Option<Action> {
        // An operator has seen a suspect link as down since it became suspect.
        let suspected = self.link.take().and_then(|link| link.health.suspect_since());
        self.failed_since = suspected.unwrap_or(now);
        self.down_since = Some(now);
        self.down_reason = reason;
        self.synchronised = false;
        self.close_previous("the link that replaced it is down")
    }

    /// Notes a link that was closed in favour of the current one. Returns true if two processes with
    /// the peer's name run. A gateway that has restarted with an earlier clock looks the same at
    /// first, but its old link is never heard again.
    pub(crate) fn note_rival(&mut self, incarnation: Incarnation, now: Duration) -> bool {
        let is_other = incarnation != self.hello.incarnation;
        let Some(link) = self.link.as_mut().filter(|_| is_other) else { return false };
        link.rival.take_if(|(rival, _)| *rival != incarnation);
        let (_, first) = *link.rival.get_or_insert((incarnation, now));
        link.health.last_heard() > first + IN_FLIGHT
    }

    /// Returns true if this is an earlier link, over which messages may still arrive.
    pub(crate) fn had_link(&self, link: LinkId) -> bool {
        [self.previous, self.closed].contains(&Some(link))
    }

    /// Closes the link that the current one replaced, if it is no longer needed.
    pub(crate) fn end_handover(&mut self, now: Duration) -> Option<Action> {
        let is_over = self.open_link().is_some() && self.previous_until <= now;
        if is_over { self.close_previous(REPLACED) } else { None }
    }

    fn close_previous(&mut self, reason: &str) -> Option<Action> {
        let old = self.previous.take()?;
        self.closed = Some(old);
        Some(close(old, reason))
    }

    /// Returns the link if frames may be sent over it.
    pub(crate) fn open_link(&self) -> Option<LinkId> {
        self.link.as_ref().filter(|link| link.phase == Phase::Open).map(|link| link.id)
    }

    /// Returns true if the peer can be reached directly: over an open link, or over one that
    /// replaces an open link.
    pub(crate) fn is_adjacent(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.phase != Phase::Opening)
    }

    /// Returns true if the link is open, but one end does not hear the other.
    pub(crate) fn is_suspect(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.health.suspect_since().is_some())
    }

    /// Returns since when the link is suspect or down, or `None` while it works.
    pub(crate) fn out_since(&self) -> Option<Duration> {
        match &self.link {
            Some(link) => link.health.suspect_since(),
            None => Some(self.failed_since),
        }
    }

    /// Returns true if the peer may be chosen as a next hop.
    pub(crate) fn takes_frames(&self) -> bool {
        !self.draining && !self.disabled && self.is_adjacent()
    }

    /// Returns when the session is given up, or `None` while it has a link.
    fn forget_at(&self, periods: &Periods) -> Option<Duration> {
        let setup = self.line.round_trip.estimate().unwrap_or_default() * RESUME_TRIPS;
        self.down_since.map(|since| since + periods.resume + setup)
    }

    /// Returns when and why the last link failed, if the session can no longer be resumed.
    pub(crate) fn given_up(&self, periods: &Periods, now: Duration) -> Option<(Duration, String)> {
        (self.forget_at(periods)? <= now).then(|| (self.failed_since, self.down_reason.clone()))
    }

    /// Returns when this peer next needs attention, if nothing happens before.
    pub(crate) fn next_deadline(&self, periods: &Periods) -> Option<Duration> {
        let link = self.link.as_ref().map(|link| link.health.next_deadline(&self.line, periods));
        let ack =
            self.link.as_ref().and(self.inbox.as_ref()).and_then(SessionReceiver::ack_deadline);

        [link, ack, self.forget_at(periods)].into_iter().flatten().min()
    }

    /// Updates the cost of the adjacency. Returns true if it has changed. This is called when the
    /// session opens, at the first answer to a ping, and in the regular review of all links.
    pub(crate) fn review_cost(&mut self, costs: &BTreeMap<RegionId, u32>, now: Duration) -> bool {
        self.line.review_cost(costs.get(&self.hello.region).copied(), now)
    }

    /// Returns true if adverts pass between this gateway and the peer.
    pub(crate) fn works(&self) -> bool {
        self.is_adjacent() && !self.is_suspect()
    }

    /// Returns the link as operators see it. Its queue and its damping belong to other parts.
    pub(crate) fn view(&self, us: &GatewayId, now: Duration) -> LinkView {
        let gateway = &self.hello.gateway;
        let state = match self.link().filter(|_| !self.is_suspect()).map(|link| link.phase) {
            Some(Phase::Opening) => LinkStatus::Opening,
            // For an operator the link has been up all the time.
            Some(Phase::Open | Phase::Handover) => LinkStatus::Up,
            None => LinkStatus::Down,
        };
        let link = self.link.as_ref();
        let since = self.out_since().or(link.map(|link| link.since)).unwrap_or(now);
        let dialed = link.map_or("", |link| if link.dialed.is_some() { "us" } else { "them" });
        let reason = match link.filter(|_| self.is_suspect()) {
            Some(_) if self.is_silent() => format!("{gateway} does not answer"),
            Some(_) => format!("{gateway} does not hear {us}"),
            None => self.down_reason.clone(),
        };
        LinkView {
            gateway: gateway.clone(),
            region: self.hello.region.clone(),
            version: self.hello.version.clone(),
            endpoint: self.hello.endpoint.to_string(),
            state,
            since: now.saturating_sub(since),
            dialed: dialed.to_owned(),
            suspect: self.is_suspect(),
            rtt: self.line.rtt(),
            line: self.line.view(now),
            cost: self.line.cost(),
            credit: self.outbox.remaining_credit(),
            queued: 0,
            unacknowledged: self.outbox.unacknowledged_bytes(),
            retransmissions: self.outbox.retransmission_count(),
            frames_in: self.frames_in,
            frames_out: self.frames_out,
            reason,
            draining: self.draining,
            penalty: 0,
            suppressed: false,
            held_down: self.disabled,
        }
    }
}

#[cfg(test)]
mod tests;
