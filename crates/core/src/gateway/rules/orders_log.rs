//! Reports the orders of other regions that this gateway follows to the audit log.

use crate::{Action, Gateway, OrderView};

impl Gateway {
    /// Reports the followed orders that are new since the last call. Those of our own region are
    /// logged as commands, by the gateway that takes them.
    pub(crate) fn audit_orders(&mut self) {
        if self.config.audit.is_none() {
            return;
        }
        let mut followed = self.orders();
        // A halt that arrives together with its lift has never stopped anything here.
        let store = self.rules.orders.store();
        followed.retain(|view| view.holds || (view.followed && store.is_lift(view)));
        followed.retain(|view| view.region != self.me.region);
        let key = |OrderView { order, region, .. }: &OrderView| {
            (order.stop.clone(), region.clone(), order.made)
        };
        let known =
            std::mem::replace(&mut self.rules.orders.audited, followed.iter().map(key).collect());
        let news = followed.into_iter().filter(|view| !known.contains(&key(view)));
        self.actions.extend(news.map(|view| Action::AuditOrder(Box::new(view))));
    }
}
