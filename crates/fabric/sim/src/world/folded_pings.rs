//! Folded pings, which need no events of their own.
//!
//! On a healthy link, a ping and its answer change only the time at which each end last heard from
//! the other. If this is certain in advance, they are not added to the queue of events. Instead,
//! each machine handles them just before its next event, with the time at which they would have
//! arrived. If the link changes in the meantime, those in transit are added to the queue after all.
//!
//! The result is certain if the path is open in both directions, loses nothing, has a constant
//! latency and no bandwidth limit, both processes are running, and the machine has already measured
//! the same round trip.

use std::time::Duration;

use antiphon_core::{Action, Connection, LinkId, LinkOrder};

use super::{QueuedEvent, Slot, World};
use crate::{
    event_queue::Turn,
    link::{Link, LinkMessage},
    network::Path,
};

/// A ping or an answer in transit that is not in the queue of events.
#[derive(Debug)]
pub(crate) struct FoldedPing {
    at: Duration,
    /// Its position in the queue if it is unfolded. Events at the same time draw their losses in
    /// this order.
    turn: Turn,
    link: LinkId,
    /// The receiving end.
    side: usize,
    connection: Connection,
    what: LinkMessage,
    /// The time at which the other end sends it.
    from: Duration,
}

impl World {
    /// Folds the pings on healthy links from now on. The machines decide the same, but the trace
    /// changes, because it contains all events.
    pub fn fold_pings(&mut self) {
        self.folding = true;
    }

    /// Returns the number of pings and answers that were folded.
    pub fn folded(&self) -> u64 {
        self.folded
    }

    /// Folds a ping and its answer, if their result is certain. Returns false if not.
    pub(super) fn fold(
        &mut self,
        slot: Slot,
        id: LinkId,
        connection: Connection,
        nonce: u64,
    ) -> bool {
        if !self.folding {
            return false;
        }
        let now = self.now;
        let Some(link) = self.links.get(id) else { return false };
        let Some(side) = link.side(slot) else { return false };
        let other = link.other(side).slot;
        let (there, back) = (self.network.path(slot, other), self.network.path(other, slot));
        let (Some(way), Some(home)) = (steady(&there), steady(&back)) else { return false };
        let trip = way + home;
        let free = [(side, now + way), (1 - side, now + trip)];
        let clear = free.into_iter().all(|(side, at)| is_clear(link, side, connection, at));
        let lives = [link.end(side).generation, link.other(side).generation];
        let runs = |slot: Slot, generation| {
            let process = self.process(slot);
            process.generation == generation && process.is_alive() && process.paused.is_none()
        };
        let both = runs(slot, lives[0]) && runs(other, lives[1]);
        let measured =
            self.process(slot).machine.as_ref().and_then(|machine| machine.round_trip(id));
        if !clear || !both || measured != Some(trip) {
            return false;
        }
        if let Some(link) = self.links.get(id) {
            link.end(side).lane(connection).segments += 1;
        }
        let ping = LinkMessage::Ping(connection, nonce);
        let pong = LinkMessage::Pong(connection, nonce);
        for (to, side, what, from, at) in
            [(other, 1 - side, ping, now, now + way), (slot, side, pong, now + way, now + trip)]
        {
            self.count_bytes([slot, other], &what);
            let turn = self.queue.reserve();
            let folded = FoldedPing { at, turn, link: id, side, connection, what, from };
            self.process_mut(to).folded.push(folded);
        }
        true
    }

    /// Makes a machine handle the folded pings that have arrived by now.
    pub(super) fn catch_up(&mut self, slot: Slot) {
        let now = self.now;
        let process = self.process_mut(slot);
        if process.folded.is_empty() {
            return;
        }
        let mut due: Vec<FoldedPing> =
            process.folded.extract_if(.., |ping| ping.at <= now).collect();
        due.sort_by_key(|ping| ping.at);
        for FoldedPing { at, link, side, connection, what, .. } in due {
            let process = self.process_mut(slot);
            let clocks = process.clocks(at);
            let Some(machine) = &mut process.machine else { return };
            let actions = machine.handle(what.into_event(link), clocks);
            self.folded += 1;
            for action in actions {
                // The answer to a folded ping is folded too, so it must not be sent again. Its
                // segment counts only now, because the ping could have been unfolded before.
                if !matches!(action, Action::Link(LinkOrder::Pong { .. })) {
                    self.perform(slot, action);
                } else if let Some(link) = self.links.get(link) {
                    link.end(side).lane(connection).segments += 1;
                }
            }
        }
    }

    /// Adds the folded pings of a link to the queue of events, because the link is about to change.
    pub(super) fn unfold(&mut self, id: LinkId) {
        if !self.folding {
            return;
        }
        let now = self.now;
        let Some(link) = self.links.get(id) else { return };
        let slots = [link.end(0).slot, link.end(1).slot];
        for slot in slots {
            let under_way = |ping: &mut FoldedPing| ping.link == id && ping.at > now;
            let found: Vec<FoldedPing> =
                self.process_mut(slot).folded.extract_if(.., under_way).collect();
            // Only those that were already sent. The other end sends the rest itself.
            for ping in found.into_iter().filter(|ping| ping.from <= now) {
                let FoldedPing { at, turn, link, side, connection, what, .. } = ping;
                if let Some(link) = self.links.get(id) {
                    let lane = link.other(side).lane(connection);
                    lane.last_arrival = lane.last_arrival.max(at);
                }
                self.queue.add_in_turn(at, turn, QueuedEvent::Arrive { link, side, what });
            }
        }
    }
}

/// Returns the latency of a path, if it is constant.
fn steady(path: &Path) -> Option<Duration> {
    (path.is_flawless() && path.latency_min == path.latency_max).then_some(path.latency_min)
}

/// Returns true if a message from this end can arrive at `at`, without waiting behind other
/// messages.
fn is_clear(link: &mut Link, side: usize, connection: Connection, at: Duration) -> bool {
    let end = link.end(side);
    let open = end.open;
    let lane = end.lane(connection);
    open && lane.held.is_empty() && lane.last_arrival <= at && lane.free_at <= at
}
