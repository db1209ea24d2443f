//! Moves of gateways to another server of their broker's cluster, with the steps of the broker
//! adapter.

use std::time::Duration;

use antiphon_core::Event;

use super::{QueuedEvent, Slot, World, brokers::server_info};
use crate::broker::ConnectionId;

/// The time from the announcement of a server that it will stop until a gateway has subscribed on
/// another one and has left its queue groups on the old one.
const LEAVING: Duration = Duration::from_millis(500);

/// A step of a gateway's move.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MoveStep {
    /// Its subscriptions are on the new server.
    Subscriptions,
    /// It also publishes there, and the move is complete.
    Publications,
}

impl World {
    /// Announces to a gateway that its server of the broker's cluster will stop. The gateway moves
    /// to the next one.
    pub fn retire_server(&mut self, slot: Slot) {
        if let Some(connection) = self.process(slot).connection {
            let step = MoveStep::Subscriptions;
            self.after(LEAVING, QueuedEvent::ServerMove { slot, connection, step });
        }
    }

    /// Carries out a step of a move, unless the connection was lost in the meantime.
    pub(super) fn move_to_server(&mut self, slot: Slot, connection: ConnectionId, step: MoveStep) {
        let (region, now) = (self.region_of(slot), self.now);
        let process = self.process(slot);
        let publishes_for =
            process.machine.as_ref().map(|machine| machine.publishes_after_leaving());
        let Some(broker) = self.brokers.get_mut(&region) else { return };
        if !broker.has(slot, connection) {
            return;
        }
        match step {
            MoveStep::Subscriptions => {
                broker.move_subscriptions(slot, now);
                let step = MoveStep::Publications;
                let move_on = QueuedEvent::ServerMove { slot, connection, step };
                self.after(publishes_for.unwrap_or_default(), move_on);
            }
            MoveStep::Publications => {
                let max_payload = broker.max_payload;
                if let Some(server) = broker.move_publications(slot) {
                    let server = server_info(format!("{region}-{server}"), max_payload);
                    self.answer(slot, connection, Event::BrokerMoved(server));
                }
            }
        }
    }
}
