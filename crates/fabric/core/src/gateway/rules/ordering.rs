//! Shows the orders to the driver, and applies them to links, alarms and adverts.

use crate::{
    Gateway, HaltSettings, OrderEffect, OrderEntry, OrderError, OrderGiven, OrderId, OrderView,
    Stop, gateway::view, rules::orders::ActiveOrders,
};

impl Gateway {
    /// Checks whether an operator's order can be accepted here. Changes nothing.
    pub fn may_order(&self, given: &OrderGiven) -> Result<(), OrderError> {
        self.rules.may_order(given, self.view())
    }

    /// Returns the settings in force that decide about halts.
    #[must_use]
    pub fn halt_settings(&self) -> HaltSettings<'_> {
        HaltSettings {
            region: self.region(),
            policy: self.policy(),
            spokes: &self.config.spokes,
            is_site: self.config.is_site,
            removed: self.removed_regions(),
        }
    }

    /// Returns the halts that other settings would put in force.
    #[must_use]
    pub fn returning_halts(&self, then: HaltSettings<'_>) -> Vec<OrderView> {
        self.rules.orders().store().returning(self.policy(), then)
    }

    /// Returns all known orders, and which of them are in force here.
    #[must_use]
    pub fn orders(&self) -> Vec<OrderView> {
        self.rules.orders().store().views(self.policy())
    }

    /// Returns the effect that an order has here.
    #[must_use]
    pub fn order_effect(&self, stop: &Stop, id: &OrderId) -> OrderEffect {
        self.rules.orders().store().effect(stop, id, self.policy())
    }

    /// Returns the orders that the driver has to keep for the next start.
    #[must_use]
    pub fn stored_orders(&self) -> Vec<OrderEntry> {
        self.rules.orders().store().orders_to_persist()
    }

    /// Returns the orders whose signatures the driver has to keep valid: see
    /// [`OrderEntry::signature_work`].
    #[must_use]
    pub fn own_orders(&self) -> Vec<OrderEntry> {
        self.rules.own_orders()
    }

    /// Returns a number that grows whenever [`Self::stored_orders`] may have changed.
    #[must_use]
    pub const fn order_reviews(&self) -> u64 {
        self.rules.orders().reviews()
    }

    /// Works out which orders are in force, if that may have changed. Halted requests that wait
    /// here are dropped, and frames that wait for a link that is out of use get another route.
    pub(crate) fn update_orders(&mut self) {
        let Some(before) = self.rules.review_orders(view!(self), &mut self.actions) else { return };
        self.adverts.schedule_advertising();
        if before != *self.rules.orders().in_force() {
            self.carry_out(&before);
        }
    }

    /// Applies a change of the orders in force to alarms, links and waiting frames.
    fn carry_out(&mut self, before: &ActiveOrders) {
        let before = before.alarms(self.region());
        let after = self.rules.orders().in_force().alarms(self.region());
        self.actions.extend(self.alarms.replace(|alarm| before.contains(alarm), after));
        self.review_avoided_links();
    }
}
