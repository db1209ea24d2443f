//! Further connections, called *readers*, that share the messages of a queue group with the main
//! connection.
//!
//! A server reads many publishers at once, but has one writer and one `max_pending` for each
//! connection. In a burst, it disconnects even a subscriber that reads as fast as it can. So in a
//! large region, a gateway takes its replies over eight readers.
//!
//! The main connection stays in each group, unless readers [relieve](Readers::relieve_main) it, so
//! that it keeps carrying requests during a burst. Either way, readers come and go without a gap.
//! Their messages arrive among the main connection's events, and count against its budget. Readers
//! never publish.
//!
//! A gateway's counts and drains wait for all readers, and pings detect a lost one. A burst also
//! slows down log-ins. So a request to nodes that the gateway does not know yet waits until the
//! readers have logged in (`readers/hold.rs`).
//!
//! Cost: the broker needs more memory. While a count waits for a silent reader, receipts wait too.
//! While it waits for a connection that takes over from another, so do publications.

mod hold;
mod pool;
mod reader;
mod relief;

use std::collections::BTreeMap;

use tokio::sync::mpsc;

use self::pool::{Order, Pool};
pub(crate) use self::{
    hold::Hold,
    pool::{Adapter, Place},
};
use crate::port::{BarrierId, BrokerCommand, SubscriptionId};

/// Limit on the orders that wait. Callers have one barrier open, and few shared subscriptions.
const ORDERS_MAX: usize = 1 << 16;

/// The handle for the readers of an adapter. It starts no task before [`Readers::open`]. The default
/// handle belongs to no server, and opens nothing.
#[derive(Debug, Default)]
pub struct Readers {
    /// The adapter, until the pool's task takes it.
    adapter: Option<Box<Adapter>>,
    orders: Option<mpsc::Sender<Order>>,
    /// The commands that make the shared subscriptions.
    shared: BTreeMap<SubscriptionId, BrokerCommand>,
    hold: Hold,
}

/// The subjects that show whether a server still holds a reader's connection: a request to them then
/// gets no "no responders". Readers discard these messages.
#[derive(Clone, Debug)]
pub struct Presence {
    /// The subject of all readers.
    pub common: String,
    /// The prefix of each reader's own subject, which ends with its number.
    pub prefix: String,
}

impl Readers {
    pub(crate) fn new(adapter: Adapter) -> Self {
        let hold = adapter.hold.clone();
        Self { adapter: Some(Box::new(adapter)), hold, ..Self::default() }
    }

    /// Keeps the main connection out of the shared groups while readers serve them, so that a burst cannot
    /// close it. The server then holds a ninth less of the burst. Must precede [`Readers::open`].
    pub fn relieve_main(&mut self) {
        if let Some(adapter) = &mut self.adapter {
            adapter.relieves_main = true;
        }
    }

    /// Opens the readers in the background, and keeps them open. If the server or the account is full,
    /// all close for some minutes, because other clients need the last connections more.
    pub fn open(&mut self, presence: Option<Presence>) {
        if let Some(adapter) = self.adapter.take() {
            let (orders, receiver) = mpsc::channel(ORDERS_MAX);
            tokio::spawn(Pool::new(*adapter, self.shared.clone()).run(receiver));
            self.orders = Some(orders);
        }
        self.order(Order::Open(presence));
    }

    /// Lets publications wait until the readers that are logging in have subscribed or failed, but for
    /// less than a second. Commands keep their order.
    pub fn hold_publications(&self) {
        self.hold.begin();
        if !self.order(Order::EndHold) {
            self.hold.end();
        }
    }

    /// Closes the readers without loss.
    pub fn close(&self) {
        self.order(Order::Close);
    }

    /// Adds the readers to a subscription that the caller also makes on the main connection.
    pub fn share(&mut self, id: SubscriptionId, subject: String, group: String) {
        let command = BrokerCommand::Subscribe { id, subject, group: Some(group) };
        self.shared.insert(id, command.clone());
        self.order(Order::Share(id, command));
    }

    /// Returns true if a subscription is shared.
    pub fn is_sharing(&self) -> bool {
        !self.shared.is_empty()
    }

    /// Ends a subscription on the readers, and then on the main connection. If no reader can have it,
    /// returns the command for the caller to send.
    #[must_use]
    pub fn unsubscribe(&mut self, id: SubscriptionId) -> Option<BrokerCommand> {
        let is_ordered = self.shared.remove(&id).is_some() && self.order(Order::Unsubscribe(id));
        (!is_ordered).then_some(BrokerCommand::Unsubscribe { id })
    }

    /// Requests a barrier that passes only after each reader has delivered what its server has sent so
    /// far, or was reported as lost. Without readers, returns the command for the caller to send.
    #[must_use]
    pub fn barrier(&self, id: BarrierId) -> Option<BrokerCommand> {
        (!self.order(Order::Barrier(id))).then_some(BrokerCommand::ReadBarrier { id })
    }

    /// Returns true if the pool's task has taken the order.
    fn order(&self, order: Order) -> bool {
        self.orders.as_ref().is_some_and(|orders| orders.try_send(order).is_ok())
    }
}
