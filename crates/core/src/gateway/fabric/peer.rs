//! Another gateway that this one has, or recently had, a link with.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use crate::{
    Ack, Action, DialTarget, Epoch, Frame, Hello, LinkId, Periods, RegionId, Sequenced,
    delivery::{
        peer_clock::PeerClock,
        send_window::SendWindow,
        session::{Inbox, Outbox},
    },
    gateway::fabric::{health::Health, line::Line, links::close, spokes::SpokeLink},
};

/// Round trips until a new link has resumed a session: six for its two connections, one to open
/// the session, and one in reserve.
const RESUME_TRIPS: u32 = 8;

/// A peer and the session with it, which outlives the link for a while.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) hello: Hello,
    /// When the session began, with the first link.
    pub(crate) since: Duration,
    pub(crate) link: Option<Link>,
    /// The open link that the current one replaces. No more frames are sent over it, but receipts
    /// still arrive. It is closed once the new link is open and `previous_until` has passed, or
    /// together with the new link.
    pub(crate) previous: Option<LinkId>,
    pub(crate) previous_until: Duration,
    /// The link that was closed last. Messages that the peer sent before it noticed still arrive.
    pub(crate) closed: Option<LinkId>,
    pub(crate) outbox: Outbox,
    /// The limit on the frames that are on the link. It outlives a link, as the line does.
    pub(crate) window: SendWindow,
    pub(crate) clock: PeerClock,
    /// `None` until the peer has opened its sending direction.
    pub(crate) inbox: Option<Inbox>,
    /// When the link was lost; `None` while there is one.
    pub(crate) down_since: Option<Duration>,
    /// When the link that was lost last had stopped working. It may have been suspect for a while.
    pub(crate) failed_since: Duration,
    pub(crate) down_reason: String,
    /// True if the peer drains and must not get more frames.
    pub(crate) draining: bool,
    /// True if an operator has taken links with the peer's region out of use. Routes then avoid
    /// this link as if it were down. It stays up, so that frames on it still arrive and control
    /// messages pass.
    pub(crate) disabled: bool,
    /// True if adverts have been exchanged since the link came up.
    pub(crate) synchronised: bool,
    pub(crate) line: Line,
    /// Numbers of frames received from the peer and sent to it, over all links so far.
    pub(crate) frames_in: u64,
    pub(crate) frames_out: u64,
    /// When the peer next needs attention; kept by [`Peers`](super::peers::Peers).
    pub(crate) due: Option<Duration>,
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
pub(crate) enum Phase {
    /// The epoch of the session has been offered to the peer.
    Opening,
    /// Like `Opening`, while an older link is still open ([`Peer::previous`]). The adjacency stays
    /// up, and frames wait for one round trip. If frames were sent over both links meanwhile, the
    /// receiver would have to reorder them.
    Handover,
    /// Frames may be sent.
    Open,
}

/// A link to a peer.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) id: LinkId,
    /// The target that this gateway dialled; `None` if the peer dialled.
    pub(crate) dialed: Option<DialTarget>,
    pub(crate) phase: Phase,
    pub(crate) since: Duration,
    pub(crate) health: Health,
    pub(crate) spokes: SpokeLink,

    /// Another process under the peer's name whose link was closed for this one, and when that first
    /// happened.
    pub(crate) rival: Option<(crate::Incarnation, Duration)>,
}

impl Link {
    pub(crate) fn new(id: LinkId, dialed: Option<DialTarget>, phase: Phase, now: Duration) -> Self {
        Self {
            id,
            dialed,
            phase,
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
            outbox: Outbox::new(epoch),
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

    /// Closes the link that the current one replaced.
    pub(crate) fn close_previous(&mut self, reason: &str) -> Option<Action> {
        let old = self.previous.take()?;
        self.closed = Some(old);
        Some(close(old, reason))
    }

    /// Returns true if the link that the current one replaced is no longer needed.
    pub(crate) fn is_previous_over(&self, now: Duration) -> bool {
        self.open_link().is_some() && self.previous_until <= now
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
    pub(crate) fn forget_at(&self, periods: &Periods) -> Option<Duration> {
        let setup = self.line.round_trip.estimate().unwrap_or_default() * RESUME_TRIPS;
        self.down_since.map(|since| since + periods.resume + setup)
    }

    /// Returns the acknowledgement that has to be sent now, and its link.
    pub(crate) fn take_ack(&mut self, now: Duration) -> Option<(LinkId, Ack)> {
        let (link, inbox) = (self.link.as_ref()?, self.inbox.as_mut()?);
        inbox.next_ack(now).is_some_and(|due| due <= now).then(|| (link.id, inbox.ack()))
    }

    /// Returns when this peer next needs attention, if nothing happens before.
    pub(crate) fn next_deadline(&self, periods: &Periods) -> Option<Duration> {
        let link = self.link.as_ref().map(|link| link.health.next_deadline(&self.line, periods));
        let ack = self.link.as_ref().and(self.inbox.as_ref()).and_then(Inbox::ack_due);

        [link, ack, self.forget_at(periods)].into_iter().flatten().min()
    }

    /// Numbers a frame that is sent now, and retains it until the peer acknowledges it.
    pub(crate) fn send(
        &mut self,
        frame: Arc<Frame>,
        weight: u64,
        now: Duration,
    ) -> Sequenced<Arc<Frame>> {
        self.window.on_sent(self.outbox.next_number(), weight, now);
        self.frames_out += 1;
        self.outbox.send(frame, weight)
    }

    /// Ends the sending epoch, and returns the frames that were not acknowledged.
    pub(crate) fn abandon(&mut self, epoch: Epoch) -> Vec<Arc<Frame>> {
        self.window.clear();
        self.outbox.abandon(epoch)
    }

    /// Updates the cost of the adjacency. Returns true if it has changed. This is called when the
    /// session opens, at the first answer to a ping, and in the regular review of all links.
    pub(crate) fn review_cost(&mut self, costs: &BTreeMap<RegionId, u32>, now: Duration) -> bool {
        self.line.review_cost(costs.get(&self.hello.region).copied(), now)
    }

    /// Adds one measured round trip.
    pub(crate) fn measure(&mut self, sample: Duration, now: Duration) {
        self.line.round_trip.measure(sample, now);
        self.window.on_round_trip(sample);
    }

    /// Returns true if adverts pass between this gateway and the peer.
    pub(crate) fn works(&self) -> bool {
        self.is_adjacent() && !self.is_suspect()
    }
}
