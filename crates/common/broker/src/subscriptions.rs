//! The subscriptions of the caller, across connections.

use std::collections::BTreeMap;

use crate::{port::SubscriptionId, protocol::Pattern};

/// Active subscriptions, and subscriptions that are being ended. Their number is up to the caller.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions(BTreeMap<SubscriptionId, Subscription>);

#[derive(Debug)]
struct Subscription {
    pattern: Pattern,
    state: State,
}

/// ```text
///   add ──▶ Live ◀──▶ Suspended
///            └────────────┴──leave──▶ Leaving ──end──▶ (gone)
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Live,
    /// The server does not have it, or is about to remove it. Messages are still delivered to the caller.
    Suspended,
    /// UNSUB was written, but its PONG has not arrived. Messages are still delivered to the caller.
    Leaving,
}

impl Subscriptions {
    /// Adds a subscription. Its id is also its number in the protocol. If the id is in use, nothing
    /// changes.
    pub(crate) fn add(&mut self, id: SubscriptionId, pattern: Pattern) -> Option<&Pattern> {
        if self.0.contains_key(&id) {
            debug_assert!(false, "{id:?} is used twice");
            tracing::error!(id = id.0, "a subscription id was used twice");
            return None;
        }
        let subscription = Subscription { pattern, state: State::Live };
        Some(&self.0.entry(id).or_insert(subscription).pattern)
    }

    /// Starts to end a subscription. Returns false if it is unknown, or already being ended.
    pub(crate) fn leave(&mut self, id: SubscriptionId) -> bool {
        self.change(id, State::Leaving)
    }

    /// Suspends a subscription. Returns false if it is not live.
    pub(crate) fn suspend(&mut self, id: SubscriptionId) -> bool {
        self.change(id, State::Suspended)
    }

    fn change(&mut self, id: SubscriptionId, state: State) -> bool {
        match self.0.get_mut(&id) {
            Some(subscription) if ![state, State::Leaving].contains(&subscription.state) => {
                subscription.state = state;
                true
            }
            Some(_) | None => false,
        }
    }

    /// Makes a subscription live again. Returns `None` if it is not suspended.
    pub(crate) fn resume(&mut self, id: SubscriptionId) -> Option<&Pattern> {
        let is_resumed = self.change(id, State::Live);
        self.0.get(&id).filter(|_| is_resumed).map(|subscription| &subscription.pattern)
    }

    /// Returns true if this subscription is being ended.
    pub(crate) fn is_leaving(&self, id: SubscriptionId) -> bool {
        self.0.get(&id).is_some_and(|subscription| subscription.state == State::Leaving)
    }

    /// Removes a subscription.
    pub(crate) fn end(&mut self, id: SubscriptionId) {
        self.0.remove(&id);
    }

    /// Removes the subscriptions that are being ended, because the connection is lost. Returns
    /// their ids.
    pub(crate) fn end_leaving(&mut self) -> Vec<SubscriptionId> {
        let is_leaving =
            |(_, subscription): &(_, &Subscription)| subscription.state == State::Leaving;
        let ended: Vec<_> = self.0.iter().filter(is_leaving).map(|(id, _)| *id).collect();
        self.0.retain(|_, subscription| subscription.state != State::Leaving);
        ended
    }

    /// Returns true if messages for this id must be delivered to the caller.
    pub(crate) fn is_known(&self, id: SubscriptionId) -> bool {
        self.0.contains_key(&id)
    }

    /// Returns true if the subscription belongs to a queue group.
    pub(crate) fn has_group(&self, id: SubscriptionId) -> bool {
        self.0.get(&id).is_some_and(|subscription| subscription.pattern.group().is_some())
    }

    /// Returns true if the caller is in a queue group.
    pub(crate) fn has_groups(&self) -> bool {
        self.0.values().any(|subscription| subscription.pattern.group().is_some())
    }

    /// Returns the subscriptions that a new connection must have.
    pub(crate) fn live(&self) -> impl Iterator<Item = (SubscriptionId, &Pattern)> {
        let live = self.0.iter().filter(|(_, subscription)| subscription.state == State::Live);
        live.map(|(id, subscription)| (*id, &subscription.pattern))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_leaves_is_known_but_not_subscribed_again() {
        let mut subscriptions = Subscriptions::default();
        let (stays, leaves) = (SubscriptionId(1), SubscriptionId(2));
        for id in [stays, leaves] {
            subscriptions.add(id, Pattern::new("a".to_owned(), None).unwrap());
        }
        assert!(subscriptions.leave(leaves));
        assert!(!subscriptions.leave(leaves), "once is enough");
        assert!(subscriptions.is_known(leaves) && subscriptions.is_leaving(leaves));
        assert_eq!(subscriptions.live().map(|(id, _)| id).collect::<Vec<_>>(), [stays]);
        assert_eq!(subscriptions.end_leaving(), [leaves]);
        assert!(!subscriptions.is_known(leaves) && subscriptions.is_known(stays));
    }

    #[test]
    fn suspended_subscription_outlasts_a_connection_and_resumes_unless_it_has_left() {
        let mut subscriptions = Subscriptions::default();
        let (stays, leaves) = (SubscriptionId(1), SubscriptionId(2));
        for id in [stays, leaves] {
            subscriptions.add(id, Pattern::new("a".to_owned(), None).unwrap());
            assert!(subscriptions.suspend(id) && !subscriptions.suspend(id));
        }
        assert!(subscriptions.leave(leaves) && !subscriptions.suspend(leaves));
        assert!(subscriptions.resume(leaves).is_none());
        assert_eq!(subscriptions.end_leaving(), [leaves]);
        assert_eq!(subscriptions.live().count(), 0);
        assert!(subscriptions.resume(stays).is_some() && subscriptions.resume(stays).is_none());
        assert_eq!(subscriptions.live().map(|(id, _)| id).collect::<Vec<_>>(), [stays]);
    }
}
