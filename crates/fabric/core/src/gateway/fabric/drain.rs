//! Draining: this gateway leaves without losing messages.
//!
//! It advertises that it drains, leaves the queue groups, and sends what it holds. It asks each
//! peer for the number of its last frame, handles all frames up to there, and waits until the
//! broker has confirmed everything. Then it waits for the receipts for its own units, and for the end
//! of the searches that it counts, at most until the grace period ends. It sends its peers a goodbye,
//! and stops.
//!
//! A gateway that drains is no destination for frames, even if it is the last one of its region.
//! Once its peers have named their last frames, another frame could not be accounted for. Cost: a
//! region with one gateway cannot be reached while that gateway restarts. Frames for the region
//! wait for [`crate::Periods::hold`].

use std::{collections::BTreeMap, time::Duration};

use crate::{
    Action, Control, DrainEnd, Epoch, Gateway, GatewayId, GatewayState, LinkId,
    gateway::fabric::{
        links::{close, send},
        peers::Peers,
    },
};

/// Time between two checks of what is still open.
const LOOK: Duration = Duration::from_millis(20);

/// A drain in progress.
///
/// ```text
///  Leaving ──out of the groups──▶ Emptying ──all peers' last frames in, nothing held──▶ Settling
///                                                                                         │
///                                    receipts for our own units in, or grace over ──▶ Stopped
/// ```
#[derive(Debug)]
pub(crate) struct Drain {
    stage: Stage,
    deadline: Duration,
    look: Option<Duration>,
    /// The number of units that were in doubt when the drain began.
    in_doubt_before: u64,
    /// The number after the last frame of each peer that was asked; `None` until the peer answers.
    last: BTreeMap<GatewayId, Option<(Epoch, u64)>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Leaving,
    Emptying,
    Settling,
    Stopped,
}

impl Drain {
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.look
    }

    /// Notes the number after the last frame of a peer that was asked for it.
    pub(crate) fn on_last_frame(&mut self, peer: &GatewayId, epoch: Epoch, next: u64) {
        if let Some(last) = self.last.get_mut(peer) {
            *last = Some((epoch, next));
        }
    }

    /// Returns true if all frames of the peers have arrived, and they have acknowledged ours.
    fn has_all_frames(&self, peers: &Peers) -> bool {
        let all_in = self.last.iter().all(|(gateway, last)| {
            let Some(peer) = peers.get(gateway) else { return true };
            let inbox = peer.inbox().map(|inbox| (inbox.epoch(), inbox.next_expected_number()));
            match (last, inbox) {
                (Some((epoch, next)), Some((open, got))) => *epoch != open || got >= *next,
                (Some((_, next)), None) => *next == 0,
                (None, _) => peer.link().is_none(),
            }
        });
        all_in && peers.values().all(|peer| peer.outbox().is_all_acknowledged())
    }
}

impl Gateway {
    pub(crate) fn on_drain(&mut self, grace: Duration) {
        if self.drain.is_some() {
            return;
        }
        self.set_state(GatewayState::Draining);
        self.members.wake_dialing();
        self.drain = Some(Drain {
            stage: Stage::Leaving,
            deadline: self.now.mono + grace,
            look: Some(self.now.mono),
            in_doubt_before: self.ledger.units_in_doubt(),
            last: BTreeMap::new(),
        });
    }

    /// Returns when a drain that has begun ends at the latest, as `now.mono`.
    #[must_use]
    pub fn drain_deadline(&self) -> Option<Duration> {
        self.drain.as_ref().map(|drain| drain.deadline)
    }

    /// Returns what the drain has left undone. Call it after [`Action::Stop`].
    #[must_use]
    pub fn drain_end(&self) -> DrainEnd {
        let Some(drain) = &self.drain else { return DrainEnd::default() };
        let doubted = self.ledger.units_in_doubt().saturating_sub(drain.in_doubt_before);
        DrainEnd {
            timed_out: drain.deadline <= self.now.mono,
            held_messages: !self.is_empty()
                || self.peers.values().any(|peer| !peer.outbox().is_all_acknowledged()),
            unconfirmed: self.ledger.account().pending() + doubted,
        }
    }

    /// Returns true if a drain is in progress and can still be cancelled, because no peer has got a
    /// goodbye.
    #[must_use]
    pub fn can_undrain(&self) -> bool {
        self.drain.as_ref().is_some_and(|drain| drain.stage != Stage::Stopped)
    }

    /// Cancels a drain: peers may send frames again, and the gateway joins the queue groups again.
    pub(crate) fn on_undrain(&mut self) {
        if !self.can_undrain() {
            return;
        }
        let lasts = self.drain.take().map(|drain| drain.last).unwrap_or_default();
        for gateway in lasts.keys() {
            let link = self.peers.get(gateway).and_then(|peer| peer.link());
            self.actions.extend(link.map(|link| send(link.id, Control::Undrain)));
        }
        self.members.wake_dialing();
        // The gateway becomes active when it is in the queue groups.
        self.set_state(GatewayState::Starting);
    }

    /// Handles a peer that drains: sends it no more frames, and reports which frame was the last.
    pub(crate) fn on_drain_request(&mut self, link: LinkId) {
        let Some((_, peer)) = self.peers.of(link) else { return };
        self.actions.push(send(link, peer.on_drain()));
        self.reroute();
    }

    /// Continues the drain as far as possible.
    pub(crate) fn advance_drain(&mut self) {
        while let Some(next) = self.next_stage() {
            self.enter(next);
        }
        if let Some(drain) = &mut self.drain {
            drain.look = (drain.stage != Stage::Stopped).then(|| self.now.mono + LOOK);
        }
    }

    fn next_stage(&self) -> Option<Stage> {
        let drain = self.drain.as_ref()?;
        let over = drain.deadline <= self.now.mono;
        match drain.stage {
            Stage::Leaving => {
                (self.broker.queue_groups().is_apart() || over).then_some(Stage::Emptying)
            }
            Stage::Emptying => {
                let is_empty = drain.has_all_frames(&self.peers) && self.is_empty();
                (is_empty || over).then_some(Stage::Settling)
            }
            Stage::Settling => ((self.ledger.is_settled()
                && !self.counting.owes_counts(&self.siblings, self.now))
                || over)
                .then_some(Stage::Stopped),
            Stage::Stopped => None,
        }
    }

    fn enter(&mut self, stage: Stage) {
        let links: Vec<(GatewayId, LinkId)> = self
            .peers
            .iter()
            .filter_map(|(gateway, peer)| Some((gateway.clone(), peer.link_id()?)))
            .collect();
        let Some(drain) = &mut self.drain else { return };
        drain.stage = stage;
        match stage {
            Stage::Leaving | Stage::Settling => {}
            Stage::Emptying => {
                for (gateway, link) in links {
                    drain.last.insert(gateway, None);
                    self.actions.push(send(link, Control::DrainRequest));
                }
            }
            Stage::Stopped => {
                for (_, link) in links {
                    self.actions.push(send(link, Control::Goodbye));
                    self.actions.push(close(link, "this gateway is leaving the fabric"));
                }
                self.ledger.write_audit(Duration::MAX, self.now, &mut self.actions);
                self.actions.push(Action::Stop);
            }
        }
    }

    /// Reports to the peer on a new link whether it may send frames. An earlier message about this
    /// may have been lost with its link, or be outdated.
    pub(crate) fn report_drain(&mut self, link: LinkId) {
        let Some((gateway, _)) = self.peers.of(link) else { return };
        let message = match &mut self.drain {
            // While it leaves the queue groups, the gateway still accepts frames.
            None | Some(Drain { stage: Stage::Leaving, .. }) => Control::Undrain,
            Some(Drain { stage: Stage::Emptying | Stage::Settling, last, .. }) => {
                last.insert(gateway, None);
                Control::DrainRequest
            }
            Some(Drain { stage: Stage::Stopped, .. }) => return,
        };
        self.actions.push(send(link, message));
    }

    /// Returns true if this gateway holds no messages.
    fn is_empty(&self) -> bool {
        self.traffic.request_batches.is_empty()
            && self.traffic.reply_batches.is_empty()
            && self.traffic.queues.is_empty()
            && self.hints.has_no_lookups()
            && !self.has_waiting_requests()
            && self.broker.is_quiet()
    }
}
