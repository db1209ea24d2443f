//! The timers of real brokers and their clients, for scenarios with `broker_ping`.
//!
//! A real broker keeps sending to a gateway that has failed or hangs, until several pings have got no
//! answer. If the machine has failed, nothing empties the broker's socket, so its write deadline often
//! ends the connection first. After an outage of the broker, its gateways and nodes return only with their
//! next attempt, which may be 20 s later. Scenarios without the key test the gateways' logic, and skip
//! these waits.

use std::{ops::RangeInclusive, time::Duration};

use antiphon_core::RegionId;
use antiphon_wire::Identity;
use bytes::Bytes;

use super::{QueuedEvent, Slot, World};
use crate::{broker::ConnectionId, message::request_number, network::Timeout};

/// The first and the longest pause between attempts to connect, as in `antiphon_broker::config`.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(20));
/// The time for which a broker waits for room in a socket: the default `write_deadline` of NATS.
const WRITE_DEADLINE: Duration = Duration::from_secs(10);
/// The bytes that fit into a socket of Linux that has carried little traffic.
pub(super) const SOCKET_BYTES: RangeInclusive<usize> = 20_000..=44_000;
/// The bytes of a real request's certificate and signature, which simulated requests lack.
const CREDENTIAL_BYTES: usize = 1800;

/// An attempt of a node to connect to its broker again.
#[derive(Debug)]
pub(crate) struct NodeDial {
    region: RegionId,
    node: Identity,
    /// The number of its attempts that have failed.
    failed: u32,
}

impl World {
    /// Gives brokers and their clients the timers of real ones, with this `ping_interval`.
    pub fn use_broker_timers(&mut self, ping: Duration) {
        self.broker_ping = Some(ping);
    }

    /// Returns the time after which a broker closes a connection that has just fallen silent.
    pub(super) fn time_until_stale(&mut self) -> Option<Duration> {
        let ping = self.broker_ping?;
        Some(self.chance.brokers.between(ping.saturating_mul(3), ping.saturating_mul(4)))
    }

    /// Returns the pause of a gateway or a node after this number of failed attempts to connect.
    pub(super) fn backoff(&mut self, failed: u32) -> Duration {
        let Some(doublings) = failed.checked_sub(1) else { return Duration::ZERO };
        let pause = BACKOFF.0.saturating_mul(2_u32.saturating_pow(doublings)).min(BACKOFF.1);
        self.chance.brokers.between(pause / 2, pause)
    }

    /// Starts the broker's timer for a gateway that has just been paused.
    pub(super) fn await_stale_connection(&mut self, slot: Slot) {
        if let Some(after) = self.time_until_stale() {
            self.process_mut(slot).silent_since = self.now;
            self.after(after, QueuedEvent::StaleConnection { slot, since: self.now });
        }
    }

    /// Disconnects a gateway that has been paused ever since this time.
    pub(super) fn close_stale_connection(&mut self, slot: Slot, since: Duration) {
        let process = self.process(slot);
        if process.paused.is_some() && process.silent_since == since {
            self.lose_broker(slot);
        }
    }

    /// Puts a message into the socket of a dead connection. Starts the write deadline when that is full.
    pub(super) fn swallow(&mut self, slot: Slot, connection: ConnectionId, payload: &Bytes) {
        let Some((dead, room)) = &mut self.process_mut(slot).dead_connection else { return };
        if *dead != connection || *room == 0 {
            return;
        }
        let credentials = if request_number(payload).is_some() { CREDENTIAL_BYTES } else { 0 };
        *room = room.saturating_sub(payload.len() + credentials);
        if *room == 0 {
            self.after(WRITE_DEADLINE, QueuedEvent::DeadConnectionEnds { slot, connection });
        }
    }

    /// Ends the dead connection of a machine that is back. The machine resets it, but only when the
    /// broker's TCP next repeats a packet.
    pub(super) fn reset_dead_connection(&mut self, slot: Slot, connection: ConnectionId) {
        let mut timeout = Timeout::after(Duration::ZERO);
        let mut repeated = self.process(slot).silent_since;
        while repeated < self.now {
            repeated += timeout.back_off();
        }
        self.queue.add(repeated, QueuedEvent::DeadConnectionEnds { slot, connection });
    }

    /// Disconnects all nodes of a broker that has stopped, and lets them try to return.
    pub(super) fn disconnect_all_nodes(&mut self, region: &RegionId) {
        let Some(broker) = self.brokers.get_mut(region) else { return };
        for node in broker.lose_connections() {
            self.watch.node_left(&node, self.now);
            self.watch.connected(&node, Duration::MAX);
            self.dial_broker(Box::new(NodeDial { region: region.clone(), node, failed: 0 }));
        }
    }

    pub(super) fn dial_broker(&mut self, mut dial: Box<NodeDial>) {
        let Some(broker) = self.brokers.get_mut(&dial.region) else { return };
        // A step may have stopped or moved the node in the meantime.
        if !broker.reconnecting.contains(&dial.node) {
            return;
        }
        if broker.up {
            broker.reconnecting.remove(&dial.node);
            self.set_disconnected(&dial.node, false);
        } else {
            dial.failed += 1;
            let pause = self.backoff(dial.failed);
            self.after(pause, QueuedEvent::NodeDials(dial));
        }
    }
}
