//! Takes orders from operators and peers, and applies them to links, alarms and adverts.

use std::time::Duration;

use crate::{
    Action, AdvertContent, AdvertDraft, AdvertKind, Gateway, HaltSettings, Now, ORDER_TEXT_MAX,
    ORDERS_MAX, Order, OrderEffect, OrderEntry, OrderError, OrderGiven, OrderId, OrderTerms,
    OrderView, Orders, RegionId, Stop,
    gateway::{
        fabric::comparisons::Comparisons,
        rules::{Rules, orders::ReviewInput},
    },
    model::policy::Halts,
    rules::orders::{ActiveOrders, OrderRefusal},
};

impl Rules {
    pub(crate) fn restore_orders(&mut self, orders: Vec<OrderEntry>) {
        self.orders.restore(orders, self.policing.policy());
        self.forget_orders_of_removed();
    }

    /// Removes the signature of a gateway that the list revokes by its name. The driver verifies
    /// only certificates, which need not contain that name.
    fn discard_revoked_signature(&self, entry: &mut OrderEntry) {
        if entry.signer.take_if(|signer| self.membership.excludes(&entry.region, signer)).is_some()
        {
            entry.sealed.clear();
        }
    }

    /// Forgets the orders of the regions that are removed from the list.
    pub(crate) fn forget_orders_of_removed(&mut self) {
        self.orders.forget(self.membership.removed());
    }
}

impl Gateway {
    /// Checks whether an operator's order can be accepted here. Changes nothing.
    pub fn may_order(&self, given: &OrderGiven) -> Result<(), OrderError> {
        let (stop, me) = (&given.stop, &self.me.region);
        match stop {
            Stop::Pair { one: region, other } if region == other => {
                return Err(OrderError::SameRegion(region.clone()));
            }
            Stop::Link { with } if with == me => {
                return Err(OrderError::SameRegion(me.clone()));
            }
            Stop::Forwarding { collective } if !self.config.export.contains(collective) => {
                return Err(OrderError::NotExported(collective.clone()));
            }
            Stop::Pair { .. }
            | Stop::Link { .. }
            | Stop::Collective { .. }
            | Stop::Caller { .. }
            | Stop::Forwarding { .. } => {}
        }
        let store = self.rules.orders.store();
        let takes_room = given.is_stop || matches!(stop, Stop::Forwarding { .. });
        if takes_room && store.is_full(stop) {
            return Err(OrderError::Full(me.clone()));
        }
        // Our own halt may hold in another region, even if it does not hold here.
        if given.is_stop || store.has_own(stop) {
            return Ok(());
        }
        if given.terms == OrderTerms::OwnOnly {
            return Err(OrderError::NoOwnHalt(stop.clone()));
        }
        if let Some(region) = self.halting_beyond_spoke(stop) {
            return Err(OrderError::AtSpoke(stop.clone(), region));
        }
        match store.in_force().origin(stop) {
            // The configuration may make the gateways observe, without an order to lift.
            None if matches!(stop, Stop::Forwarding { .. }) => Ok(()),
            None => Err(OrderError::NothingHolds(stop.clone())),
            Some(region) if !stop.is_halt() && region != me => {
                Err(OrderError::TheirsToLift(stop.clone(), region.clone()))
            }
            Some(region) if self.policy().halts == Halts::Separate && region != me => {
                Err(OrderError::TheirHalt(stop.clone(), region.clone()))
            }
            Some(_) => Ok(()),
        }
    }

    /// Returns a region whose halt this gateway may not lift because it is a spoke. It does not wait for
    /// silent seeds: until they answer, a data centre may not know it as a site, and accept its lift.
    fn halting_beyond_spoke(&self, stop: &Stop) -> Option<RegionId> {
        if !self.may_be_site() || self.policy().halts != Halts::Shared {
            return None;
        }
        let mut halting = self.rules.orders.store().halting(stop);
        halting.find(|region| *region != self.region() && !self.is_apart(region)).cloned()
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
        self.rules.orders.store().returning(self.policy(), then)
    }

    /// Returns all known orders, and which of them are in force here.
    #[must_use]
    pub fn orders(&self) -> Vec<OrderView> {
        self.rules.orders.store().views(self.policy())
    }

    /// Returns the effect that an order has here.
    #[must_use]
    pub fn order_effect(&self, stop: &Stop, id: &OrderId) -> OrderEffect {
        self.rules.orders.store().effect(stop, id, self.policy())
    }

    /// Returns the orders that the driver has to keep for the next start.
    #[must_use]
    pub fn stored_orders(&self) -> Vec<OrderEntry> {
        self.rules.orders.store().stored()
    }

    /// Returns the orders whose signatures the driver has to keep valid: see
    /// [`OrderEntry::signature_work`].
    #[must_use]
    pub fn own_orders(&self) -> Vec<OrderEntry> {
        let mut own: Vec<_> = self.rules.orders.store().own().cloned().collect();
        own.iter_mut().for_each(|entry| self.rules.discard_revoked_signature(entry));
        own
    }

    /// Returns a number that grows whenever [`Self::stored_orders`] may have changed.
    #[must_use]
    pub const fn order_reviews(&self) -> u64 {
        self.rules.orders.reviews()
    }

    /// Handles an order that an operator gives here, in the name of our region. It is in force at
    /// once, and peers get it when it is signed.
    pub(crate) fn on_ordered(&mut self, given: OrderGiven) {
        if self.may_order(&given).is_err() {
            return;
        }
        let by = cut(format!("{} at {}", given.by, self.me.gateway));
        let mut given = OrderGiven { by, reason: cut(given.reason), ..given };
        if !given.is_stop && self.halting_beyond_spoke(&given.stop).is_some() {
            given.terms = OrderTerms::OwnOnly;
        }
        let unix = self.read_order_clock();
        let unsigned = self.rules.orders.give(given, self.rules.policing.policy(), unix);
        self.actions.extend(unsigned.map(|entry| Action::SignOrder { entry: Box::new(entry) }));
    }

    pub(crate) fn on_order_signed(&mut self, entry: OrderEntry) {
        let key = entry.key();
        self.rules.orders.on_signed(entry, self.rules.policing.policy());
        self.compare(|all, ours| all.send_orders(&key, ours));
    }

    /// Takes an order from a peer in the region `supplier`.
    pub(crate) fn take_order(
        &mut self,
        mut entry: OrderEntry,
        supplier: &RegionId,
    ) -> Result<(), OrderRefusal> {
        self.rules.discard_revoked_signature(&mut entry);
        let is_own = *supplier == entry.region && entry.suppliers.is_empty();
        if entry.signer.is_some() {
            entry.suppliers.clear();
        } else if !is_own && supplier != self.region() {
            entry.suppliers.retain(|region| region != supplier);
            entry.suppliers.push(supplier.clone());
            entry.sealed.clear();
            entry.renewed = None;
        }
        if entry.sources().any(|region| self.removed_regions().contains(region)) {
            return Ok(());
        }
        let unix = self.read_order_clock();
        self.rules.orders.take(entry, self.rules.policing.policy(), unix)
    }

    /// Takes the orders about forwarding from an advert of a sibling, or from one that this gateway
    /// made before a restart.
    pub(crate) fn learn_orders(&mut self, draft: &AdvertDraft) {
        let AdvertContent::Orders(orders) = &draft.content else { return };
        // Halts count only as signed orders, so an advert cannot give one.
        let is_forwarding = |order: &&Order| matches!(order.stop, Stop::Forwarding { .. });
        for order in orders.orders.iter().filter(is_forwarding).take(ORDERS_MAX) {
            let entry = OrderEntry::unsigned(draft.region.clone(), order.clone());
            // An advert is repeated, so a refused order gets another chance.
            self.take_order(entry, &draft.region).unwrap_or_default();
        }
    }

    /// Returns the time by which orders expire, and notes if it has jumped.
    fn read_order_clock(&mut self) -> Duration {
        let (unix, has_jumped) = self.rules.orders.read_clock(self.now);
        if has_jumped {
            self.compare(Comparisons::repeat_orders);
        }
        unix
    }

    /// Works out which orders are in force, if that may have changed. Halted requests that wait
    /// here are dropped, and frames that wait for a link that is out of use get another route.
    pub(crate) fn update_orders(&mut self) {
        let unix = self.read_order_clock();
        if self.rules.orders.next_deadline().is_none_or(|due| self.now.mono < due) {
            return;
        }
        let before = self.rules.orders.in_force().clone();
        let input = ReviewInput {
            policy: self.rules.policing.policy(),
            is_linked: self.has_compared_with_other_region(),
            now: Now { unix, ..self.now },
        };
        let changed = self.rules.orders.review(input);
        if self.config.audit.is_some() {
            self.actions
                .extend(self.rules.orders.audit(self.rules.policing.policy(), &self.me.region));
        }
        self.compare(|all, ours| all.offer_orders(&changed, ours));
        self.adverts.wake();
        if before != *self.rules.orders.in_force() {
            self.carry_out(&before);
        }
    }

    /// Applies a change of the orders in force to alarms, links and waiting frames.
    fn carry_out(&mut self, before: &ActiveOrders) {
        let before = before.alarms(self.region());
        let after = self.rules.orders.in_force().alarms(self.region());
        self.actions.extend(self.alarms.replace(|alarm| before.contains(alarm), after));
        self.review_avoided_links();
    }

    /// Returns the advert with our orders about forwarding, or `None` if there have never been any.
    pub(crate) fn orders_to_advertise(&self) -> Option<AdvertContent> {
        let store = self.rules.orders.store();
        let orders: Vec<_> = store.forwarding().cloned().collect();
        let advertised = self.adverts.has_advertised(AdvertKind::Orders);
        (advertised || !orders.is_empty()).then_some(AdvertContent::Orders(Orders { orders }))
    }
}

/// Removes control characters from a text and cuts it to [`ORDER_TEXT_MAX`], so that a terminal can
/// show it.
fn cut(mut text: String) -> String {
    text.retain(|c| !c.is_control());
    let end = (0..=ORDER_TEXT_MAX.min(text.len())).rev().find(|at| text.is_char_boundary(*at));
    text.truncate(end.unwrap_or(0));
    text
}
