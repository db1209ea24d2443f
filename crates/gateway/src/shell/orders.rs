//! Passes operators' orders, such as halts, to the state machine, and keeps them for the next start.

mod file;
mod store;

use antiphon_admin::Answer;
use antiphon_core::{Event, OrderError, OrderGiven, OrderView};
use tokio::sync::oneshot;

pub use self::file::OrdersFileError;
pub(crate) use self::{file::OrdersFile, store::OrderStorage};
use super::{Query, Shell, ShellGone, ShellHandle};

/// Schema of the list of orders.
const ORDERS_SCHEMA: &str = "antiphon.orders.v1";

/// All known orders after a new one was accepted, or the reason why it was rejected.
pub(crate) type OrderResult = Result<Answer<Vec<OrderView>>, OrderError>;

impl ShellHandle {
    /// Gives an order. Returns all orders that are known afterwards.
    ///
    /// # Errors
    /// Returns an error if the shell has ended. The inner error is the reason why the order was
    /// rejected.
    pub(crate) async fn order(&self, order: OrderGiven) -> Result<OrderResult, ShellGone> {
        let (sender, answer) = oneshot::channel();
        self.send(Query::Order(Box::new(order), sender)).await?;
        answer.await.map_err(|_| ShellGone)
    }
}

impl Shell {
    pub(super) fn restore_orders(&mut self) {
        let orders = self.orders.take_restored();
        if !orders.is_empty() {
            tracing::info!(orders = orders.len(), "read the stored halts and their lifts");
            self.drive(Event::OrdersRestored { orders });
        }
    }

    pub(super) fn on_order(
        &mut self,
        order: Box<OrderGiven>,
        sender: oneshot::Sender<OrderResult>,
    ) {
        let possible = self.core.may_order(&order);
        if possible.is_ok() {
            self.drive(Event::Ordered { order });
        }
        let answer = possible.map(|()| self.answer_with(ORDERS_SCHEMA, self.core.orders()));
        // The order is in force already, but the operator also expects it to survive a crash.
        let written = self.orders.stored.written();
        tokio::spawn(async move {
            written.await;
            if sender.send(answer).is_err() {
                tracing::debug!("the caller left before the order was accepted");
            }
        });
    }
}
