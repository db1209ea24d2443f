//! Takes orders from operators and peers, and works out which of them are in force.

use std::time::Duration;

use super::{Rules, comparisons::Comparisons, orders::ReviewInput};
use crate::{
    Action, AdvertContent, AdvertDraft, AdvertKind, GatewayId, Now, ORDER_TEXT_MAX, ORDERS_MAX,
    Order, OrderEntry, OrderError, OrderGiven, OrderTerms, Orders, RegionId, Stop,
    gateway::parts::view::FabricView,
    model::{policy::Halts, sites::Sites},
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

    /// Checks whether an operator's order can be accepted here. Changes nothing.
    pub(crate) fn may_order(
        &self,
        given: &OrderGiven,
        view: FabricView<'_>,
    ) -> Result<(), OrderError> {
        let (stop, me) = (&given.stop, &view.me.region);
        match stop {
            Stop::Pair { one: region, other } if region == other => {
                return Err(OrderError::SameRegion(region.clone()));
            }
            Stop::Link { with } if with == me => {
                return Err(OrderError::SameRegion(me.clone()));
            }
            Stop::Forwarding { collective } if !view.config.export.contains(collective) => {
                return Err(OrderError::NotExported(collective.clone()));
            }
            Stop::Pair { .. }
            | Stop::Link { .. }
            | Stop::Collective { .. }
            | Stop::Caller { .. }
            | Stop::Forwarding { .. } => {}
        }
        let store = self.orders.store();
        let takes_room = given.is_stop || matches!(stop, Stop::Forwarding { .. });
        if takes_room && store.is_at_own_order_limit(stop) {
            return Err(OrderError::Full(me.clone()));
        }
        if let OrderTerms::IssuedBy(issuer) = &given.terms
            && !given.is_stop
            && issuer != me
        {
            return self.may_lift_halt_of(issuer, stop, view);
        }
        // Our own halt may hold in another region, even if it does not hold here.
        if given.is_stop || store.has_own_order_for(stop) {
            return Ok(());
        }
        if matches!(given.terms, OrderTerms::OwnOnly | OrderTerms::IssuedBy(_)) {
            return Err(OrderError::NoOwnHalt(stop.clone()));
        }
        if let Some(region) = self.halting_beyond_spoke(stop, view) {
            return Err(OrderError::AtSpoke(stop.clone(), region));
        }
        match store.active_orders().origin(stop) {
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

    /// Checks that another region's halt is in force here, and that our region's lift would end it.
    fn may_lift_halt_of(
        &self,
        issuer: &RegionId,
        stop: &Stop,
        view: FabricView<'_>,
    ) -> Result<(), OrderError> {
        if self.orders.store().regions_halting(stop).all(|region| region != issuer) {
            Err(OrderError::NoHaltOf(stop.clone(), issuer.clone()))
        } else if self.policy().halts == Halts::Separate {
            Err(OrderError::TheirHalt(stop.clone(), issuer.clone()))
        } else if view.may_be_site() && !view.is_apart(issuer) {
            Err(OrderError::AtSpoke(stop.clone(), issuer.clone()))
        } else {
            Ok(())
        }
    }

    /// Returns a region whose halt this gateway may not lift because it is a spoke. It does not wait for
    /// silent seeds: until they answer, a data centre may not know it as a site, and accept its lift.
    fn halting_beyond_spoke(&self, stop: &Stop, view: FabricView<'_>) -> Option<RegionId> {
        if !view.may_be_site() || self.policy().halts != Halts::Shared {
            return None;
        }
        let mut halting = self.orders.store().regions_halting(stop);
        halting.find(|region| *region != view.region() && !view.is_apart(region)).cloned()
    }

    /// Returns the orders whose signatures the driver has to keep valid: see
    /// [`OrderEntry::signature_work`].
    pub(crate) fn own_orders(&self) -> Vec<OrderEntry> {
        let mut own: Vec<_> = self.orders.store().own_shared_orders().cloned().collect();
        own.iter_mut().for_each(|entry| self.discard_revoked_signature(entry));
        own
    }

    /// Handles an order that an operator gives here, in the name of our region. It is in force at
    /// once, and peers get it when it is signed.
    pub(crate) fn on_ordered(
        &mut self,
        given: OrderGiven,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        if self.may_order(&given, view).is_err() {
            return;
        }
        let by = cut(format!("{} at {}", given.by, view.me.gateway));
        let mut given = OrderGiven { by, reason: cut(given.reason), ..given };
        if !given.is_stop
            && given.terms == OrderTerms::Usual
            && self.halting_beyond_spoke(&given.stop, view).is_some()
        {
            given.terms = OrderTerms::OwnOnly;
        }
        let unix = self.read_order_clock(view, actions);
        let unsigned = self.orders.give(given, self.policing.policy(), unix);
        actions.extend(unsigned.map(|entry| Action::SignOrder { entry: Box::new(entry) }));
    }

    pub(crate) fn on_order_signed(
        &mut self,
        entry: OrderEntry,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        let key = entry.key();
        self.orders.on_signed(entry, self.policing.policy());
        self.compare(view, actions, |all, ours| all.send_orders(&key, ours));
    }

    /// Takes an order from a peer in the region `supplier`.
    pub(super) fn take_order(
        &mut self,
        mut entry: OrderEntry,
        supplier: &RegionId,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) -> Result<(), OrderRefusal> {
        self.discard_revoked_signature(&mut entry);
        let is_own = *supplier == entry.region && entry.suppliers.is_empty();
        if entry.signer.is_some() {
            entry.suppliers.clear();
        } else if !is_own && supplier != view.region() {
            entry.suppliers.retain(|region| region != supplier);
            entry.suppliers.push(supplier.clone());
            entry.sealed.clear();
            entry.renewed = None;
        }
        if entry.sources().any(|region| self.removed_regions().contains(region)) {
            return Ok(());
        }
        let unix = self.read_order_clock(view, actions);
        self.orders.take(entry, self.policing.policy(), unix)
    }

    /// Takes the orders about forwarding from an advert of a sibling, or from one that this gateway
    /// made before a restart.
    pub(crate) fn learn_orders(
        &mut self,
        draft: &AdvertDraft,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        let AdvertContent::Orders(orders) = &draft.content else { return };
        // Halts count only as signed orders, so an advert cannot give one.
        let is_forwarding = |order: &&Order| matches!(order.stop, Stop::Forwarding { .. });
        for order in orders.orders.iter().filter(is_forwarding).take(ORDERS_MAX) {
            let entry = OrderEntry::unsigned(draft.region.clone(), order.clone());
            // An advert is repeated, so a refused order gets another chance.
            self.take_order(entry, &draft.region, view, actions).unwrap_or_default();
        }
    }

    /// Returns the time by which orders expire, and notes if it has jumped.
    fn read_order_clock(&mut self, view: FabricView<'_>, actions: &mut Vec<Action>) -> Duration {
        let (unix, has_jumped) = self.orders.read_clock(view.now);
        if has_jumped {
            self.compare(view, actions, Comparisons::repeat_orders);
        }
        unix
    }

    /// Reviews the orders if that is due, and then returns those that were in force before.
    pub(crate) fn review_orders(
        &mut self,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) -> Option<ActiveOrders> {
        let unix = self.read_order_clock(view, actions);
        if self.orders.next_deadline().is_none_or(|due| view.now.mono < due) {
            return None;
        }
        let before = self.orders.in_force().clone();
        let input = ReviewInput {
            policy: self.policing.policy(),
            is_linked: self.has_compared_with_other_region(view),
            now: Now { unix, ..view.now },
        };
        let changed = self.orders.review(input);
        if view.config.audit.is_some() {
            actions.extend(self.orders.audit(self.policing.policy(), &view.me.region));
        }
        self.compare(view, actions, |all, ours| all.offer_orders(&changed, ours));
        Some(before)
    }

    /// Returns the advert with our orders about forwarding, or `None` if there have never been any.
    pub(crate) fn orders_to_advertise(&self, view: FabricView<'_>) -> Option<AdvertContent> {
        let store = self.orders.store();
        let orders: Vec<_> = store.forwarding().cloned().collect();
        let advertised = view.adverts.has_advertised(AdvertKind::Orders);
        (advertised || !orders.is_empty()).then_some(AdvertContent::Orders(Orders { orders }))
    }

    /// Notes the time on another region's clock, if an advert from this peer shows it.
    pub(crate) fn witness_clock(
        &mut self,
        draft: &AdvertDraft,
        peer: &GatewayId,
        view: FabricView<'_>,
    ) {
        if let AdvertDraft { made: Some(made), content: AdvertContent::Topology(_), .. } = draft
            && draft.region != view.me.region
        {
            if draft.gateway == *peer {
                self.orders.witness(*made, view.now.mono);
            } else {
                // A gateway of a site may get the hub's topology only from its sibling.
                self.orders.witness_relayed(*made, view.now.mono);
            }
        }
    }

    /// Takes the orders whose signatures the driver has replaced.
    pub(crate) fn on_orders_renewed(&mut self, orders: &[OrderEntry]) {
        self.orders.on_renewed(orders);
    }

    /// Takes the sites, whose lifts end only their own halts.
    pub(crate) fn set_sites(&mut self, sites: &Sites) {
        self.orders.set_sites(sites);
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
