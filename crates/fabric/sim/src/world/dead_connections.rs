//! Dead gateways that keep their place in the queue groups, and the pings that find them.

use std::time::Duration;

use antiphon_core::{BrokerPing, Event, GatewayId};

use super::{Ending, QueuedEvent, Slot, World, broker_timers::SOCKET_BYTES};
use crate::broker::ConnectionId;

/// The time after which a broker gives up a dead connection, as with `ping_interval: "5s"`.
const HELD_FOR: Duration = Duration::from_secs(15);

impl World {
    /// Makes the broker keep the subscriptions of a gateway that is about to die, unless it notices that.
    pub(super) fn keep_dead_connection(&mut self, slot: Slot, ending: Ending) {
        let held_for = match ending {
            Ending::Reset => None,
            Ending::Silent => self.time_until_stale(),
            Ending::Unnoticed => self.time_until_stale().or(Some(HELD_FOR)),
        };
        let region = self.region_of(slot);
        if let Some(held_for) = held_for
            && let Some(broker) = self.brokers.get_mut(&region)
            && let Some(connection) = broker.keep_dead(slot)
        {
            self.after(held_for, QueuedEvent::DeadConnectionEnds { slot, connection });
            if self.broker_ping.is_some() {
                let room = self.chance.brokers.within(SOCKET_BYTES);
                self.process_mut(slot).dead_connection = Some((connection, room));
                self.process_mut(slot).silent_since = self.now;
            }
        }
    }

    pub(super) fn end_dead_connection(&mut self, slot: Slot, connection: ConnectionId) {
        self.process_mut(slot).dead_connection.take_if(|(dead, _)| *dead == connection);
        let region = self.region_of(slot);
        if let Some(broker) = self.brokers.get_mut(&region) {
            broker.drop_dead(connection);
        }
    }

    pub(super) fn subscribe_to_pings(&mut self, slot: Slot) {
        self.report_ping(slot, BrokerPing::Subscribed);
    }

    pub(super) fn ping_on_broker(&mut self, slot: Slot, gateway: GatewayId) {
        let Some(broker) = self.brokers.get(&self.region_of(slot)) else { return };
        let is_target = |other: &Slot| {
            self.config(*other).gateway == gateway && broker.side(*other) == broker.side(slot)
        };
        let mut connected = broker.connected();
        connected.retain(|other| *other != slot && is_target(other));
        let is_answered = connected.iter().any(|other| self.process(*other).paused.is_none());
        if connected.is_empty() && !broker.dead().iter().any(is_target) {
            self.report_ping(slot, BrokerPing::NoSubscriber(gateway.clone()));
        }
        self.report_ping(slot, BrokerPing::Handled(gateway.clone()));
        // An answer has to pass the sibling, so a real broker confirms the ping first.
        if is_answered {
            self.report_ping(slot, BrokerPing::Answered(gateway));
        }
    }

    /// Sends a report behind the broker's earlier messages. It draws no random delay, so that pings do
    /// not change the world that a seed generates.
    fn report_ping(&mut self, slot: Slot, ping: BrokerPing) {
        let process = self.process(slot);
        let Some(connection) = process.connection else { return };
        let at = process.from_broker.max(self.now);
        let event = Box::new(Event::BrokerPing(ping));
        self.queue.add(at, QueuedEvent::FromBroker { slot, connection, event });
    }
}
