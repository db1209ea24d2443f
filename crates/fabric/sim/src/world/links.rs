//! The messages on links, and the end of links.

use std::{sync::Arc, time::Duration};

use antiphon_core::{Connection, Epoch, Event, Frame, LinkFact, LinkId, Sequenced};

use super::{QueuedEvent, Slot, World, processes::Ending};
use crate::{
    link::LinkMessage,
    network::{Flow, Line, LineId, Path, Sender, Transfer, transmission},
    watch::Invariant,
};

/// The interval at which the daemon reports that parts of a long message arrive.
const PART_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which the daemon reports the counts of TCP.
const SEGMENTS_INTERVAL: Duration = Duration::from_secs(2);

/// A frame with its position in the session.
#[derive(Debug)]
pub(super) struct Sent {
    pub(super) epoch: Epoch,
    pub(super) number: u64,
    pub(super) weight: u64,
    pub(super) frame: Arc<Frame>,
}

impl World {
    /// Adds one direction of a line, which paths can share.
    pub(crate) fn add_line(&mut self, line: Line) -> LineId {
        self.network.add_line(line)
    }

    /// Ends random losses, because each of them can make a link suspect and change the topology
    /// again. A path that loses everything stays dead.
    pub(crate) fn rest_lines(&mut self) {
        self.network.rest();
    }

    /// Changes the path from one host to another. A cut resets the connections on it.
    pub fn edit_path(&mut self, from: Slot, to: Slot, edit: impl FnOnce(&mut Path)) {
        if self.folding {
            for link in self.links.between(from, to) {
                self.unfold(link);
            }
        }
        let before = self.network.path(from, to).flow;
        self.network.edit(from, to, edit);
        let flow = self.network.path(from, to).flow;
        if flow == before {
            self.watch.routes.shaped(self.now, from, to);
        } else {
            self.watch.routes.pair_disturbed(self.now, from, to);
        }
        if flow == Flow::Cut {
            self.reset_links(from, to);
        }
    }

    /// Resets all links of a host.
    pub(super) fn reset_all(&mut self, slot: Slot) {
        self.watch.routes.host_disturbed(self.now, slot);
        for link in self.links.of(slot) {
            self.reset(link);
        }
    }

    /// Resets all links between two hosts, as a load balancer does with idle connections.
    pub fn reset_links(&mut self, a: Slot, b: Slot) {
        self.watch.routes.pair_disturbed(self.now, a, b);
        for link in self.links.between(a, b) {
            self.reset(link);
        }
    }

    /// Sends a frame over its link.
    pub(super) fn send(&mut self, slot: Slot, link: LinkId, sent: Sent) {
        let Sent { epoch, number, weight, frame } = sent;
        if let Some(process) = self.processes.get(slot.0) {
            self.watch.sent(self.now, slot, &process.config, &frame);
        }
        let frame = Ok(Box::new((*frame).clone()));
        let event = Box::new(Event::Link(LinkFact::Frame {
            link,
            arrived: Sequenced { epoch, number, weight, frame },
        }));
        self.put(slot, link, Connection::Data, LinkMessage::Event(event));
    }

    /// Sends a message on one of the two connections of a link.
    pub(super) fn put(
        &mut self,
        slot: Slot,
        link: LinkId,
        connection: Connection,
        what: LinkMessage,
    ) {
        let Some(standing) = self.links.get(link) else { return };
        let Some(side) = standing.side(slot).filter(|side| standing.end(*side).open) else {
            return;
        };
        let other = standing.other(side).slot;
        self.count_bytes([slot, other], &what);
        let Some(standing) = self.links.get(link) else { return };
        let lane = standing.end(side).lane(connection);
        if lane.held.is_empty() {
            if self.network.path(slot, other).flow == Flow::Open {
                return self.transmit((link, connection), side, what);
            }
            lane.segments += 1;
            lane.timeout = self.network.timeout(self.now, slot, other);
            let repeat = QueuedEvent::Repeat { link, side, connection };
            self.queue.add(self.now + lane.timeout.back_off(), repeat);
        }
        lane.held.push_back(what);
    }

    /// Repeats the messages that a black hole has swallowed. The connection does not notice the end
    /// of a black hole before its retransmission timeout expires.
    pub(super) fn repeat(&mut self, link: LinkId, side: usize, connection: Connection) {
        let Some(standing) = self.links.get(link) else { return };
        let (from, to) = (standing.end(side).slot, standing.other(side).slot);
        let lane = standing.end(side).lane(connection);
        lane.segments += 1;
        lane.repeated += 1;
        if self.network.path(from, to).flow != Flow::Open {
            let repeat = QueuedEvent::Repeat { link, side, connection };
            return self.queue.add(self.now + lane.timeout.back_off(), repeat);
        }
        for what in std::mem::take(&mut lane.held) {
            self.transmit((link, connection), side, what);
        }
    }

    /// Sends a message over an open path, and schedules its arrival.
    fn transmit(&mut self, sender: Sender, side: usize, what: LinkMessage) {
        let (link, connection) = sender;
        let Some(standing) = self.links.get(link) else { return };
        let (from, to) = (standing.end(side).slot, standing.other(side).slot);
        let lane = standing.end(side).lane(connection);
        let path = self.network.path(from, to);
        let bytes = what.size();

        let mut sending = path.bandwidth.map_or(Duration::ZERO, |rate| transmission(bytes, rate));
        lane.free_at = lane.free_at.max(self.now) + sending;
        let mut passed = lane.free_at;
        if let Some(line) = self.network.line_mut(&path) {
            passed =
                passed.max(line.send(self.now, sender, bytes)) + line.behind_downloads(self.now);
            sending = sending.max(line.sending(bytes));
        }

        let timeout = self.network.timeout(self.now, from, to);
        let chance = &mut self.chance.links;
        let transfer = Transfer::new(bytes, self.network.loss(&path), timeout, chance);
        lane.segments += transfer.segments + transfer.repeated;
        lane.repeated += transfer.repeated;
        self.watch.routes.stalled(self.now, from, to, transfer.stall);

        let arrival = lane.last_arrival.max(passed + path.latency(chance) + transfer.stall);
        let arrive = |what| QueuedEvent::Arrive { link, side: 1 - side, what };
        let mut part = lane.last_arrival.max(arrival.saturating_sub(sending)) + PART_INTERVAL;
        while part < arrival {
            self.queue.add(part, arrive(LinkMessage::Part(connection)));
            part += PART_INTERVAL;
        }
        lane.last_arrival = arrival;
        // TCP duplicates no data within a connection. Frames can arrive twice, because a resumed
        // session sends them again.
        if what.is_frame() && chance.happens(path.duplicate) {
            self.queue.add(arrival, arrive(what.clone()));
        }
        self.queue.add(arrival, arrive(what));
    }

    pub(super) fn schedule_segments(&mut self, link: LinkId) {
        self.after(SEGMENTS_INTERVAL, QueuedEvent::Segments(link));
    }

    /// Reports the counts of TCP to both ends of a link, as long as the link exists.
    pub(super) fn report_segments(&mut self, link: LinkId) {
        for side in 0..2 {
            let Some(slot) = self.links.get(link).map(|link| link.end(side).slot) else { return };
            if self.process(slot).paused.is_none() {
                // The counts must include the answers to folded pings.
                self.catch_up(slot);
            }
            let Some(standing) = self.links.get(link) else { return };
            let end = standing.end(side);
            let (slot, generation, fact) = (end.slot, end.generation, end.segments(link));
            if end.open && self.process(slot).paused.is_none() {
                self.deliver(slot, generation, Event::Link(fact));
            }
        }
        self.schedule_segments(link);
    }

    pub(super) fn arrive(&mut self, link: LinkId, side: usize, what: LinkMessage) {
        let Some(standing) = self.links.get(link) else { return };
        let from = standing.other(side).slot;
        let end = standing.end(side);
        let (slot, generation) = (end.slot, end.generation);
        if !end.open {
            // The operating system answers for a process that has closed the connection. That does not
            // overtake its last messages, because a gateway waits until the peer has read them.
            let after_all = end.lane(Connection::Control).last_arrival;
            let latency = self.network.path(slot, from).latency_min;
            let reset = QueuedEvent::LinkEnds { link, side: 1 - side, reason: "reset by the peer" };
            if self.network.path(slot, from).flow == Flow::Open && !self.process(slot).powered_off {
                self.queue.add(after_all.max(self.now + latency), reset);
            }
            return;
        }
        let event = what.into_event(link);
        if let Event::Link(LinkFact::Frame {
            arrived: Sequenced { epoch, number, frame: Ok(frame), .. },
            ..
        }) = &event
            && !self.watch.is_in_malicious_region(slot)
        {
            let config = &self.process(slot).config;
            let receiver = config.gateway.clone();
            if frame.end.to == config.region && self.process(from).config.region != config.region {
                self.watch.routed(self.now, &self.network, frame, slot);
                self.watch.note_route(self.now, frame);
            }
            self.watch.arrived(self.now, &receiver, (from, *epoch, *number), frame);
        }
        let lied = is_too_light(&event);
        let before = if lied { self.frames_taken(slot) } else { 0 };
        self.deliver(slot, generation, event);
        if lied && self.frames_taken(slot) > before {
            let what =
                format!("gateway {} accepted a frame that states a weight below its own", slot.0);
            self.watch.violated(self.now, Invariant::Behaviour, what);
        }
    }

    fn frames_taken(&self, slot: Slot) -> u64 {
        let view = self.snapshot(slot);
        view.map_or(0, |view| view.links.iter().map(|link| link.frames_in).sum())
    }

    /// Closes one end of a link. The messages that were sent on its control connection still
    /// arrive.
    pub(super) fn close_link(&mut self, slot: Slot, link: LinkId) {
        self.drop_end(link, slot, Ending::Reset);
        self.schedule(
            slot,
            Duration::ZERO,
            Event::LinkDown { link, reason: "closed here".to_owned() },
        );
    }

    pub(super) fn drop_end(&mut self, link: LinkId, slot: Slot, ending: Ending) {
        self.unfold(link);
        let Some(standing) = self.links.get(link) else { return };
        let Some(side) = standing.side(slot) else { return };
        let other = standing.other(side).slot;
        let end = standing.end(side);
        if !end.open {
            return;
        }
        end.open = false;
        let after_all = end.lane(Connection::Control).last_arrival;
        let path = self.network.path(slot, other);
        if ending == Ending::Reset && path.flow == Flow::Open {
            let at = after_all.max(self.now + path.latency(&mut self.chance.links));
            let reason = "closed by the peer";
            self.queue.add(at, QueuedEvent::LinkEnds { link, side: 1 - side, reason });
        }
        self.links.tidy(link);
    }

    pub(super) fn link_ends(&mut self, link: LinkId, side: usize, reason: &'static str) {
        self.unfold(link);
        let Some(standing) = self.links.get(link) else { return };
        let end = standing.end(side);
        if !end.open {
            return;
        }
        end.open = false;
        let (slot, generation) = (end.slot, end.generation);
        self.links.tidy(link);
        self.deliver(slot, generation, Event::LinkDown { link, reason: reason.to_owned() });
    }

    /// Resets a link. Messages in transit are lost, and both ends are notified at once.
    fn reset(&mut self, link: LinkId) {
        for side in 0..2 {
            self.after(Duration::ZERO, QueuedEvent::LinkEnds { link, side, reason: "reset" });
        }
    }
}

fn is_too_light(event: &Event) -> bool {
    let Event::Link(LinkFact::Frame { arrived, .. }) = event else { return false };
    arrived.frame.as_ref().is_ok_and(|frame| arrived.weight < frame.weight())
}
