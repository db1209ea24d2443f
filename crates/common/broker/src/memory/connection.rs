//! The task of one connection to an in-memory broker, between the port's channels and the exchange.

use std::sync::Arc;

use tokio::sync::{
    Notify,
    mpsc::{self, error::TrySendError},
};

use super::{
    MemoryBroker,
    exchange::{ConnectionId, QueuedItem},
};
use crate::{
    budget::{MemoryBudget, MemoryPermit},
    port::{BrokerCommand, BrokerEvent, Delivery, Publication, SubscriptionId},
    stats::Stats,
};

pub(super) struct MemoryConnection {
    pub(super) broker: MemoryBroker,
    pub(super) id: ConnectionId,
    /// Notified when something was added to our queue.
    pub(super) wake: Arc<Notify>,
    pub(super) commands: mpsc::Receiver<BrokerCommand>,
    pub(super) events: mpsc::Sender<BrokerEvent>,
    pub(super) budget: MemoryBudget,
    pub(super) stats: Arc<Stats>,
    /// An item that was taken from our queue and not yet delivered.
    pub(super) item: Option<QueuedItem>,
}

/// The condition that the next delivery waits for.
enum WaitingFor {
    Message,
    Budget,
    Room,
}

/// The caller dropped the event channel, or the broker abandoned the connection.
struct Abandoned;

impl MemoryConnection {
    pub(super) async fn run(mut self) {
        let served = self.serve().await;
        self.broker.disconnect(self.id);
        if let Ok(()) = served {
            // Fails if the caller has stopped receiving meanwhile, which does not matter.
            self.events.send(BrokerEvent::Closed).await.ok();
        }
    }

    /// Runs until the connection is closed and everything that was waiting then has been delivered.
    async fn serve(&mut self) -> Result<(), Abandoned> {
        let mut open = true;
        loop {
            if !self.broker.exchange().is_known(self.id) {
                return Err(Abandoned);
            }
            let waiting = self.deliver()?;
            if let (WaitingFor::Message, false) = (&waiting, open) {
                return Ok(());
            }
            let accepts_commands = open && self.broker.exchange().has_room(self.id);
            let command = tokio::select! {
                command = self.commands.recv(), if accepts_commands => Some(command),
                () = self.wake.notified(), if matches!(waiting, WaitingFor::Message) => None,
                () = self.budget.freed(), if matches!(waiting, WaitingFor::Budget) => None,
                _ = self.events.reserve(), if matches!(waiting, WaitingFor::Room) => None,
                () = self.events.closed() => return Err(Abandoned),
            };
            if let Some(command) = command {
                open = self.on_command(command);
            }
        }
    }

    /// Carries out a command. Returns false if it was the last one.
    fn on_command(&mut self, command: Option<BrokerCommand>) -> bool {
        let mut exchange = self.broker.exchange();
        match command {
            Some(BrokerCommand::Subscribe { id, subject, group }) => {
                exchange.subscribe(self.id, id, subject, group);
            }
            Some(BrokerCommand::Unsubscribe { id }) => exchange.unsubscribe(self.id, id),
            Some(BrokerCommand::Publish(publication)) => {
                exchange.publish_from(self.id, &publication, None);
            }
            Some(BrokerCommand::Request { subject, reply, payload }) => {
                let publication = Publication { subject, headers: Default::default(), payload };
                exchange.publish_from(self.id, &publication, Some(&reply));
            }
            Some(BrokerCommand::Barrier { id } | BrokerCommand::ReadBarrier { id }) => {
                exchange.barrier(self.id, id)
            }
            // This adapter has no readers.
            Some(BrokerCommand::Suspend { .. } | BrokerCommand::Resume { .. }) => {}
            Some(BrokerCommand::Close) | None => return false,
        }
        true
    }

    /// Delivers the waiting items in order, until there are no more or until there is no room.
    fn deliver(&mut self) -> Result<WaitingFor, Abandoned> {
        loop {
            let next = self.item.take().or_else(|| self.broker.exchange().next_item(self.id));
            let event = match next {
                None => return Ok(WaitingFor::Message),
                Some(QueuedItem::Event(event)) => event,
                Some(QueuedItem::Message { subscription, publication, reply }) => {
                    let Some(permit) = self.budget.try_reserve(publication.payload.len()) else {
                        self.item = Some(QueuedItem::Message { subscription, publication, reply });
                        return Ok(WaitingFor::Budget);
                    };
                    self.stats.received.add(1);
                    self.stats.received_bytes.add(publication.payload.len() as u64);
                    BrokerEvent::Message(delivery(subscription, publication, reply, permit))
                }
            };
            match self.events.try_send(event) {
                Ok(()) => {}
                Err(TrySendError::Full(event)) => {
                    self.item = Some(QueuedItem::Event(event));
                    return Ok(WaitingFor::Room);
                }
                Err(TrySendError::Closed(_)) => return Err(Abandoned),
            }
        }
    }
}

fn delivery(
    subscription: SubscriptionId,
    publication: Publication,
    reply: Option<String>,
    permit: MemoryPermit,
) -> Delivery {
    let Publication { subject, headers, payload } = publication;
    Delivery { subscription, subject, reply, headers: headers.to_vec(), payload, permit }
}
