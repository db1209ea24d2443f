//! The state of the subscriptions for one [`Intake`](super::Intake).

use std::collections::BTreeSet;

use crate::model::id::{BarrierId, SubscriptionId};

/// The membership in the queue groups of one [`Intake`](super::Intake).
///
/// ```text
///          can work             a barrier passed          cannot / drains
///  Apart ────────────▶ Joining ──────────────────▶ Joined ────────────────▶ Leaving
///    ▲                   │ cannot / drains: Leaving  │ broker lost             │ last UNSUB confirmed,
///    └───────────────────┴───────────────────────────┴─────────────────────────┘ or broker lost
/// ```
///
/// A subscription is not active before the broker has read it. If an operator restarts gateways one
/// by one, the next gateway leaves when this one reports that it has joined. So the state becomes
/// `Joined` only after the broker has passed a barrier behind the subscriptions. Cost: a round trip
/// to the broker.
#[derive(Debug, Default)]
pub(super) enum Membership {
    /// In none of the groups.
    #[default]
    Apart,
    /// The subscriptions are sent but not confirmed. Messages that arrive are handled.
    Joining {
        subscriptions: Vec<SubscriptionId>,
        /// The barrier behind the subscriptions; `None` until it is requested.
        barrier: Option<BarrierId>,
    },
    /// In all groups.
    Joined { subscriptions: Vec<SubscriptionId> },
    /// The UNSUBs are sent. Messages still arrive until the broker has confirmed all of them.
    Leaving { pending: BTreeSet<SubscriptionId> },
}

impl Membership {
    /// Joins with these subscriptions.
    pub(super) const fn join(subscriptions: Vec<SubscriptionId>) -> Self {
        Self::Joining { subscriptions, barrier: None }
    }

    /// Returns true if the broker has processed all subscriptions.
    pub(super) fn is_joined(&self) -> bool {
        matches!(self, Self::Joined { .. })
    }

    /// Returns true if the subscriptions need a barrier that confirms them.
    pub(super) fn wants_barrier(&self) -> bool {
        matches!(self, Self::Joining { barrier: None, .. })
    }

    pub(super) fn on_barrier_asked(&mut self, asked: BarrierId) {
        if let Self::Joining { barrier, .. } = self {
            barrier.get_or_insert(asked);
        }
    }

    /// Handles a passed barrier: the broker has processed everything before it. Returns true if
    /// this completes the join.
    pub(super) fn on_barrier_passed(&mut self, passed: BarrierId) -> bool {
        let Self::Joining { subscriptions, barrier } = self else { return false };
        if *barrier != Some(passed) {
            return false;
        }
        let subscriptions = std::mem::take(subscriptions);
        *self = Self::Joined { subscriptions };
        true
    }

    /// Returns the subscriptions, to change them; `None` if the gateway leaves or has left.
    pub(super) fn subscriptions_mut(&mut self) -> Option<&mut Vec<SubscriptionId>> {
        match self {
            Self::Joining { subscriptions, .. } | Self::Joined { subscriptions } => {
                Some(subscriptions)
            }
            Self::Apart | Self::Leaving { .. } => None,
        }
    }

    /// Returns true if all subscriptions have ended.
    pub(super) fn is_apart(&self) -> bool {
        matches!(self, Self::Apart)
    }

    /// Starts to leave. Returns the subscriptions that have to end; none if the gateway is leaving
    /// already.
    pub(super) fn leave(&mut self) -> Vec<SubscriptionId> {
        if matches!(self, Self::Leaving { .. }) {
            return Vec::new();
        }
        let subscriptions = self.on_broker_lost();
        if subscriptions.is_empty() {
            return subscriptions;
        }
        let pending = subscriptions.iter().copied().collect();
        *self = Self::Leaving { pending };
        subscriptions
    }

    /// Handles the end of a subscription.
    pub(super) fn on_unsubscribed(&mut self, subscription: SubscriptionId) {
        if let Self::Leaving { pending } = self {
            pending.remove(&subscription);
            if pending.is_empty() {
                *self = Self::Apart;
            }
        }
    }

    /// Handles the loss of the broker, which ends all subscriptions. Returns those that must not be
    /// restored.
    pub(super) fn on_broker_lost(&mut self) -> Vec<SubscriptionId> {
        match std::mem::take(self) {
            Self::Joining { subscriptions, .. } | Self::Joined { subscriptions } => subscriptions,
            Self::Apart | Self::Leaving { .. } => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_has_joined_after_a_barrier_behind_its_subscriptions() {
        let mut membership = Membership::default();
        membership.on_barrier_asked(BarrierId(1));
        membership = Membership::join(vec![SubscriptionId(1)]);
        assert!(membership.wants_barrier() && !membership.is_joined());
        membership.on_barrier_asked(BarrierId(2));
        assert!(!membership.wants_barrier());
        assert!(
            !membership.on_barrier_passed(BarrierId(1)),
            "this barrier was requested before the join"
        );
        assert!(membership.on_barrier_passed(BarrierId(2)));
        assert!(membership.is_joined());
    }

    #[test]
    fn a_gateway_has_left_when_its_last_subscription_has_ended() {
        let ids = vec![SubscriptionId(1), SubscriptionId(2)];
        let mut membership = Membership::Joined { subscriptions: ids.clone() };
        assert_eq!(membership.leave(), ids);
        assert_eq!(membership.leave(), [], "it leaves already");
        membership.on_unsubscribed(SubscriptionId(1));
        assert!(!membership.is_apart());
        membership.on_unsubscribed(SubscriptionId(2));
        assert!(membership.is_apart());
    }
}
