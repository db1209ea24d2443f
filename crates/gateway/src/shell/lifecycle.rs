//! Passes the startup and shutdown events of nodes to the list of nodes.
//!
//! The core subscribes to startup events. The subscription to shutdown events is the shell's own,
//! because no decision depends on it. For the same reason, the broker may deny it.

use antiphon_broker::Delivery;
use antiphon_core::{MARK, STARTUP_SUBJECT, SubscriptionId};
use antiphon_wire::lifecycle_identity;

use super::Shell;

/// The subject on which nodes announce that they stop.
pub(super) const SHUTDOWN_SUBJECT: &str = "choria.lifecycle.event.shutdown.server";
/// The id of the first subscription. The core counts its own from zero.
const FIRST_ID: u64 = 1 << 48;

/// The subscription to shutdown events.
#[derive(Debug, Default)]
pub(super) struct Shutdowns {
    /// The number of subscriptions so far, because an id must not be used again while it ends.
    count: u64,
    active: Option<SubscriptionId>,
}

/// Returns true if a subscription is the shell's own.
pub(super) fn is_own(subscription: antiphon_broker::SubscriptionId) -> bool {
    subscription.0 >= FIRST_ID
}

impl Shell {
    /// Subscribes to shutdown events, unless the subscription exists or is not wanted. It outlasts
    /// the connection.
    pub(super) fn subscribe_to_shutdowns(&mut self) {
        let shutdowns = &mut self.state.shutdowns;
        if self.config.hints.lifecycle && self.interest.is_some() && shutdowns.active.is_none() {
            let id = *shutdowns.active.insert(SubscriptionId(FIRST_ID + shutdowns.count));
            shutdowns.count += 1;
            self.broker.subscribe(id, SHUTDOWN_SUBJECT.to_owned(), None);
        }
    }

    /// Gives up the subscription until the next connection, because each retry would cost a line in
    /// the broker's log.
    pub(super) fn on_shutdowns_denied(&mut self) {
        if let Some(id) = self.state.shutdowns.active.take() {
            tracing::info!(
                subject = SHUTDOWN_SUBJECT,
                "the broker does not allow shutdown events: the list shows stopped nodes later"
            );
            self.broker.unsubscribe(id);
        }
    }

    /// Notes a message if it announces the start or stop of a node. Events that a gateway has
    /// published are about nodes of other regions.
    pub(super) fn note_lifecycle(&self, delivery: &Delivery) {
        let is_ours = || !delivery.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case(MARK));
        if delivery.subject == STARTUP_SUBJECT && is_ours() {
            self.nodes.starting();
        } else if is_own(delivery.subscription)
            && is_ours()
            && let Some(node) = lifecycle_identity(&delivery.payload)
        {
            self.nodes.stopping(node.as_str());
        }
    }
}
