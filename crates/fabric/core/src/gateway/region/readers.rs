//! The facts that a driver needs to read replies over several broker connections, its *readers*.

use crate::{Gateway, RequestBody};

impl Gateway {
    /// Returns true if the replies of our region may be too much for one connection. The hints of
    /// siblings count too, so that all gateways of a region take equal shares.
    #[must_use]
    pub fn has_many_nodes(&self) -> bool {
        self.hints.has_many_nodes(self.view())
    }

    /// Returns true while a request may be answered by many nodes that this gateway does not know yet.
    /// This is already true when the driver gets the action that publishes the request.
    #[must_use]
    pub fn may_get_many_answers(&self) -> bool {
        self.hints.may_get_many_answers(self.now.mono)
    }

    /// Returns true if our nodes answer requests of other regions on this subject.
    #[must_use]
    pub fn is_reply_subject(&self, subject: &str) -> bool {
        self.broker.is_reply_subject(subject)
    }

    /// Returns true while the broker may hold a dead connection of this gateway.
    #[must_use]
    pub fn seeks_own_connection(&self) -> bool {
        self.siblings.watches_connection_of(&self.me.gateway)
    }

    /// Notes a published request. That is needless if a monitor has shown the region's size.
    pub(crate) fn note_audience(&mut self, request: &RequestBody) {
        if !self.hints.has_reading(self.view()) {
            let messages = self.ledger.account().records().published(request.request.as_str());
            self.hints.note_audience(request, messages, self.now.mono);
        }
    }

    pub(crate) fn on_reader_lost(&mut self) {
        self.on_connection_broken();
        self.siblings.on_reader_lost(&self.me.gateway, self.now.mono);
    }
}
