//! The end of a message: drops, and the sending of the receipts that the ledger has collected.

use crate::{
    DropReason, Gateway, Now, RequestsQuery, RequestsView,
    gateway::{parts::ledger::drops::Undelivered, view},
};

impl Gateway {
    /// Returns this gateway's records of requests, the latest first.
    #[must_use]
    pub fn requests(&self, wanted: &RequestsQuery, now: Now) -> RequestsView {
        self.ledger.account().records().views(wanted, now.mono)
    }

    /// Sends the receipts that are due, or lets them wait for a route.
    pub(crate) fn send_receipts(&mut self) {
        for due in self.ledger.take_due_receipts(self.now.mono) {
            // The hold depends on all peers, so it is computed only if the shortest one has passed.
            let waited = due.waited(self.now.mono);
            let region = self.view().region_of(due.creator()).unwrap_or(&self.me.region);
            let may_wait = waited < self.config.periods.hold
                || waited < self.traffic.hold_for(region, self.view());
            // Receipts are lost with their link, and a suspect link may be replaced soon.
            let link = self.link_between(due.other_reporter(), due.creator()).filter(|link| {
                !may_wait || self.peers.at(*link).is_none_or(|peer| !peer.is_suspect())
            });
            match link {
                Some(link) => self.actions.extend(due.send_over(link, self.view())),
                None if may_wait => self.ledger.postpone_receipts(due, self.now.mono),
                // The creator will count these units as in doubt.
                None => {}
            }
        }
    }

    /// Drops a message. Counts it, reports it to the driver and, if it had become units, reports
    /// their outcome to the gateway that created them.
    ///
    /// Every dropped message passes here, except for units that [`Account`] cannot number.
    ///
    /// [`Account`]: crate::delivery::account::Account
    pub(crate) fn drop_message(&mut self, message: Undelivered<'_>, reason: DropReason) {
        self.ledger.drop_message(message, reason, view!(self), &mut self.actions);
    }
}
