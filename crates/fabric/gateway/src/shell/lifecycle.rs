//! Passes the startup and shutdown events of hosts to the list of nodes, to the search for services,
//! and to the core.
//!
//! The core subscribes to the startup events of nodes. The other subscriptions are the shell's own.
//! The gateway works without them, so the broker may deny them.

use std::collections::BTreeMap;

use antiphon_broker::Delivery;
use antiphon_core::{Event, IdentityHash, MARK, STARTUP_SUBJECT, SubscriptionId};
use antiphon_wire::lifecycle_identity;

use super::{InterestOut, Shell};

/// The subject on which nodes announce that they stop.
const SHUTDOWN_SUBJECT: &str = "choria.lifecycle.event.shutdown.server";
/// The subject on which programs that only offer services announce their start.
const SERVICE_HOST_SUBJECT: &str = "choria.lifecycle.event.startup.service_host";
/// The subjects of the shell's own subscriptions.
pub(super) const SUBJECTS: [&str; 2] = [SHUTDOWN_SUBJECT, SERVICE_HOST_SUBJECT];
/// The id of the first subscription. The core counts its own from zero.
const FIRST_ID: u64 = 1 << 48;

/// The shell's own subscriptions.
#[derive(Debug, Default)]
pub(super) struct Lifecycle {
    /// The number of subscriptions so far, because an id must not be used again while it ends.
    count: u64,
    active: BTreeMap<&'static str, SubscriptionId>,
}

/// Returns true if a subscription is the shell's own.
pub(super) fn is_own(subscription: antiphon_broker::SubscriptionId) -> bool {
    subscription.0 >= FIRST_ID
}

impl Shell {
    /// Makes the subscriptions that are wanted and missing. They outlast the connection.
    pub(super) fn subscribe_to_lifecycle(&mut self) {
        let Lifecycle { count, active } = &mut self.state.lifecycle;
        for subject in SUBJECTS {
            // Only the monitors show which services a host has started.
            let is_useful = subject == SHUTDOWN_SUBJECT || self.interest.is_some();
            if self.config.hints.lifecycle && is_useful && !active.contains_key(subject) {
                let id = SubscriptionId(FIRST_ID + *count);
                *count += 1;
                active.insert(subject, id);
                self.broker.subscribe(id, subject.to_owned(), None);
            }
        }
    }

    /// Gives up a subscription until the next connection, because each retry would cost a line in
    /// the broker's log.
    pub(super) fn on_lifecycle_denied(&mut self, subject: &str) {
        if let Some(id) = self.state.lifecycle.active.remove(subject) {
            tracing::info!(
                subject,
                "the broker denies these events: polls show such changes later"
            );
            self.broker.unsubscribe(id);
            if subject == SHUTDOWN_SUBJECT {
                self.drive(Event::ShutdownsDenied);
            }
        }
    }

    /// Notes a message if it announces the start or stop of a host. Events that a gateway has
    /// published are about other regions.
    pub(super) fn note_lifecycle(&mut self, delivery: &Delivery) {
        let is_ours = || !delivery.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case(MARK));
        if delivery.subject == STARTUP_SUBJECT && is_ours() {
            if let Some(node) = lifecycle_identity(&delivery.payload) {
                self.nodes.change(|list, now| list.on_node_startup(node.as_str(), now));
            }
            self.interest.iter().for_each(InterestOut::on_start);
        } else if delivery.subject == SERVICE_HOST_SUBJECT && is_ours() {
            self.interest.iter().for_each(InterestOut::on_start);
        } else if is_own(delivery.subscription)
            && is_ours()
            && let Some(node) = lifecycle_identity(&delivery.payload)
        {
            self.nodes.change(|list, now| list.on_node_shutdown(node.as_str(), now));
            self.drive(Event::NodeStopped { node: IdentityHash::of(node.as_str()) });
        }
    }
}
