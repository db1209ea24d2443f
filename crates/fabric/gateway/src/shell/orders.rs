//! Passes operators' orders, such as halts, to the state machine, and keeps them for the next start.

mod file;
mod preview;
mod renewal;
mod store;

use std::collections::BTreeSet;

use antiphon_admin::{
    Answer,
    orders::{EffectsQuery, EffectsView},
};
use antiphon_core::{
    Event, GatewayState, ORDERS_MAX, OrderEntry, OrderError, OrderGiven, OrderView, Snapshot,
};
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
    /// Returns an error if the shell has ended. The inner error is the reason why the order was
    /// rejected.
    pub(crate) async fn order(&self, order: OrderGiven) -> Result<OrderResult, ShellGone> {
        let (sender, answer) = oneshot::channel();
        self.send(Query::Order(Box::new(order), sender)).await?;
        answer.await.map_err(|_| ShellGone)
    }
}

impl Shell {
    pub(super) fn sign_order(&self, mut entry: Box<OrderEntry>) -> Event {
        if let Err(error) = self.notary.sign_order(&mut entry, self.config.gateway.clone()) {
            tracing::error!(%error, "cannot sign an order: passing it on without a signature");
        }
        Event::OrderSigned { entry }
    }

    /// Returns the effect that orders have here.
    pub(super) fn order_effects(&self, query: &EffectsQuery) -> EffectsView {
        let effects = query.orders.iter().take(ORDERS_MAX);
        let effects = effects.map(|(stop, id)| self.core.order_effect(stop, id)).collect();
        EffectsView {
            effects,
            is_stored: self.orders.stored.is_written(),
            ..EffectsView::default()
        }
    }

    /// Returns the gateways and the regions that should confirm an order.
    pub(super) fn gateways_to_ask(&self) -> EffectsView {
        let Snapshot { mut gateways, regions, .. } = self.core.snapshot(self.clock.now());
        let (away, regions): (Vec<_>, Vec<_>) = regions.into_iter().partition(|it| it.is_away());
        let away: Vec<_> = away.into_iter().map(|view| view.region).collect();
        gateways.retain(|it| it.state != Some(GatewayState::Left) && !away.contains(&it.region));
        let known: BTreeSet<_> = gateways.iter().map(|member| &member.region).collect();
        let lost = regions.into_iter().map(|view| view.region).filter(|it| !known.contains(it));
        let lost = lost.collect();
        let gateways = gateways.into_iter().map(|member| (member.gateway, member.region)).collect();
        EffectsView {
            gateways,
            lost,
            away,
            joined: self.core.joined_regions(),
            ..EffectsView::default()
        }
    }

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
