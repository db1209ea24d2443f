//! Subscriptions that the server denies.

use std::collections::BTreeSet;

use crate::port::SubscriptionId;

/// Ticks between two retries. A server reports that it denies a subscription, but not that it would
/// allow it now. Without retries, every gateway would need a restart after a permission was
/// corrected. Each retry costs a line in the server's log.
const TICKS: u32 = 15;

/// The denied subscriptions, which are retried regularly. At most as many as the caller has
/// subscribed.
#[derive(Debug, Default)]
pub(crate) struct Denied {
    now: BTreeSet<SubscriptionId>,
    /// Retried, and not yet answered.
    asked: BTreeSet<SubscriptionId>,
    ticks: u32,
}

impl Denied {
    /// Adds a subscription. Returns false if it was already known to be denied.
    pub(crate) fn insert(&mut self, id: SubscriptionId) -> bool {
        let known = self.asked.remove(&id);
        self.now.insert(id) && !known
    }

    /// Returns true if the server has denied a subscription, and not allowed it since.
    pub(crate) fn contains(&self, id: SubscriptionId) -> bool {
        self.now.contains(&id) || self.asked.contains(&id)
    }

    /// Schedules unanswered retries again, because another connection with the same subscriptions
    /// took over.
    pub(crate) fn on_move(&mut self) {
        self.now.append(&mut self.asked);
    }

    /// Returns the subscriptions to retry, if it is time for that.
    pub(crate) fn on_tick(&mut self) -> BTreeSet<SubscriptionId> {
        if self.now.is_empty() || !self.asked.is_empty() {
            return BTreeSet::new();
        }
        self.ticks += 1;
        if self.ticks < TICKS {
            return BTreeSet::new();
        }
        self.ticks = 0;
        self.asked = std::mem::take(&mut self.now);
        self.asked.clone()
    }

    /// Returns the retried subscriptions that the server has not denied again.
    pub(crate) fn on_answer(&mut self) -> BTreeSet<SubscriptionId> {
        std::mem::take(&mut self.asked)
    }
}
