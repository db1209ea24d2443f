//! Membership of this gateway in the queue groups of its region. The gateway takes messages only
//! while it can handle them.

mod membership;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_wire::Collective;

use self::membership::Membership;
use crate::model::id::{BarrierId, SubscriptionId};

/// A kind of messages from the broker. The gateway makes and ends the subscriptions for it together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Intake {
    /// Requests of a collective, in the queue group of the region's gateways: one of them forwards
    /// each request.
    Requests(Collective),
    /// Requests of a collective, without a queue group: every gateway that observes them gets all,
    /// and no other subscriber gets fewer.
    ObservedRequests(Collective),
    /// Events of our nodes, for other regions.
    Events,
    /// Replies of our nodes to other regions.
    Replies,
    /// Requests of clients that speak to Choria's Federation Broker.
    FederatedRequests,
}

/// The subscriptions for messages that this gateway handles, most of them in queue groups.
///
/// Limit: two entries for each exported collective, and three more.
#[derive(Debug, Default)]
pub(crate) struct QueueGroups {
    /// True if the gateway takes part: it can work, and does not drain.
    takes_part: bool,
    memberships: BTreeMap<Intake, Membership>,
    /// The collectives whose requests may arrive without a queue group.
    observed: BTreeSet<Collective>,
    /// The subject of each subscription, until its end is confirmed.
    subjects: BTreeMap<SubscriptionId, String>,
    /// True while a gateway that had joined follows a new configuration. It still counts as joined,
    /// because it keeps taking the messages of all other intakes.
    adjusting: bool,
}

/// The facts that decide whether to be in the queue groups.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JoinConditions {
    /// True while the broker connection is up.
    pub(crate) broker: bool,
    /// True while this gateway drains, is on standby, or is excluded by the list of regions.
    pub(crate) draining: bool,
    /// True if adverts have been exchanged with another gateway.
    pub(crate) synchronised: bool,
    /// Time since the broker connection came up.
    pub(crate) waited: Duration,
    /// Time after which a gateway joins without having exchanged adverts.
    pub(crate) join_alone: Duration,
    /// True if there is no route to any other region.
    pub(crate) cut_off: bool,
    /// True if a sibling has a route to another region.
    pub(crate) sibling_connected: bool,
}

impl JoinConditions {
    /// Returns true if this gateway should be in the queue groups. `joined` is true if it is in
    /// them already.
    pub(crate) fn should_be_in(&self, joined: bool) -> bool {
        let ready = joined || self.synchronised || self.waited >= self.join_alone;
        self.broker && !self.draining && ready && !(self.cut_off && self.sibling_connected)
    }
}

impl QueueGroups {
    /// Returns true if the broker has processed all subscriptions.
    pub(crate) fn is_joined(&self) -> bool {
        self.takes_part && (self.adjusting || self.memberships.values().all(Membership::is_joined))
    }

    /// Notes that the intakes are about to change with the configuration.
    pub(crate) fn begin_adjusting(&mut self) {
        self.adjusting = self.is_joined();
    }

    /// Ends the adjustment if the broker has processed all subscriptions.
    pub(crate) fn end_adjusting(&mut self) {
        self.adjusting &= !self.memberships.values().all(Membership::is_joined);
    }

    /// Notes the subject of a new subscription.
    pub(crate) fn set_subject(&mut self, subscription: SubscriptionId, subject: String) {
        self.subjects.insert(subscription, subject);
    }

    /// Returns the subscriptions of an intake by subject; `None` unless the gateway is in its groups
    /// or is joining them.
    pub(crate) fn subjects_of(
        &mut self,
        intake: &Intake,
    ) -> Option<BTreeMap<String, SubscriptionId>> {
        let subscriptions = self.memberships.get_mut(intake)?.subscriptions_mut()?;
        let named = |id: &SubscriptionId| Some((self.subjects.get(id)?.clone(), *id));
        Some(subscriptions.iter().filter_map(named).collect())
    }

    /// Replaces the subscriptions of an intake that the gateway stays in.
    pub(crate) fn replace(&mut self, intake: &Intake, next: Vec<SubscriptionId>) {
        let membership = self.memberships.get_mut(intake);
        if let Some(subscriptions) = membership.and_then(Membership::subscriptions_mut) {
            *subscriptions = next;
        }
    }

    /// Returns true if the gateway is in the groups or is joining them.
    pub(crate) fn is_wanted(&self) -> bool {
        self.takes_part
    }

    /// Returns true if the gateway has no subscriptions.
    pub(crate) fn is_apart(&self) -> bool {
        !self.takes_part && self.memberships.is_empty()
    }

    /// Returns true if the gateway has these subscriptions, or is about to end them.
    pub(crate) fn has(&self, intake: &Intake) -> bool {
        self.memberships.contains_key(intake)
    }

    /// Returns true if requests of this collective arrive only to be observed.
    pub(crate) fn observes(&self, collective: &Collective) -> bool {
        !self.observed.is_empty() && self.observed.contains(collective)
    }

    /// Returns true if requests of any collective arrive only to be observed.
    pub(crate) fn observes_any(&self) -> bool {
        !self.observed.is_empty()
    }

    /// Starts to take part. [`Self::join`] must follow for each intake.
    pub(crate) fn enter(&mut self) {
        self.takes_part = true;
    }

    /// Joins the queue groups of an intake with these subscriptions.
    pub(crate) fn join(&mut self, intake: Intake, subscriptions: Vec<SubscriptionId>) {
        if let Intake::ObservedRequests(collective) = &intake {
            self.observed.insert(collective.clone());
        }
        self.memberships.insert(intake, Membership::join(subscriptions));
    }

    /// Returns true if the subscriptions need a barrier that confirms them.
    pub(crate) fn wants_barrier(&self) -> bool {
        self.memberships.values().any(Membership::wants_barrier)
    }

    pub(crate) fn on_barrier_asked(&mut self, asked: BarrierId) {
        for membership in self.memberships.values_mut() {
            membership.on_barrier_asked(asked);
        }
    }

    /// Handles a passed barrier: the broker has processed everything before it. Returns true if
    /// this completes a join.
    pub(crate) fn on_barrier_passed(&mut self, passed: BarrierId) -> bool {
        let joined = self.memberships.values_mut().map(|member| member.on_barrier_passed(passed));
        joined.fold(false, |any, joined| any | joined)
    }

    /// Starts to leave all groups. Returns the subscriptions that have to end.
    pub(crate) fn leave(&mut self) -> Vec<SubscriptionId> {
        (self.takes_part, self.adjusting) = (false, false);
        self.keep_only(&BTreeSet::new())
    }

    /// Starts to leave the groups of all other intakes. Returns the subscriptions that have to end.
    pub(crate) fn keep_only(&mut self, kept: &BTreeSet<Intake>) -> Vec<SubscriptionId> {
        let others = self.memberships.iter_mut().filter(|(intake, _)| !kept.contains(intake));
        let ended = others.flat_map(|(_, membership)| membership.leave()).collect();
        self.forget_ended();
        ended
    }

    /// Handles the end of a subscription.
    pub(crate) fn on_unsubscribed(&mut self, subscription: SubscriptionId) {
        self.subjects.remove(&subscription);
        for membership in self.memberships.values_mut() {
            membership.on_unsubscribed(subscription);
        }
        self.forget_ended();
    }

    /// Handles the loss of the broker, which ends all subscriptions. Returns those that must not be
    /// restored.
    pub(crate) fn on_broker_lost(&mut self) -> Vec<SubscriptionId> {
        let memberships = std::mem::take(self).memberships;
        memberships.into_values().flat_map(|mut member| member.on_broker_lost()).collect()
    }

    fn forget_ended(&mut self) {
        self.memberships.retain(|_, membership| !membership.is_apart());
        let memberships = &self.memberships;
        self.observed.retain(|collective| {
            memberships.contains_key(&Intake::ObservedRequests(collective.clone()))
        });
    }

    /// Returns true if the gateway can make the subscriptions of an intake now.
    pub(crate) fn may_join(&self, intake: &Intake) -> bool {
        // A request that arrived twice could be forwarded twice, so the subscriptions for the
        // other purpose must have ended.
        let other = match intake {
            Intake::Requests(collective) => Some(Intake::ObservedRequests(collective.clone())),
            Intake::ObservedRequests(collective) => Some(Intake::Requests(collective.clone())),
            Intake::Events | Intake::Replies | Intake::FederatedRequests => None,
        };
        !self.has(intake) && !other.is_some_and(|other| self.has(&other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: JoinConditions = JoinConditions {
        broker: true,
        draining: false,
        synchronised: true,
        waited: Duration::ZERO,
        join_alone: Duration::from_secs(10),
        cut_off: false,
        sibling_connected: false,
    };

    #[test]
    fn a_gateway_joins_when_it_can_work() {
        assert!(GOOD.should_be_in(false));
        assert!(!JoinConditions { broker: false, ..GOOD }.should_be_in(false));
        assert!(!JoinConditions { draining: true, ..GOOD }.should_be_in(true));
    }

    #[test]
    fn a_gateway_without_peers_joins_after_its_wait() {
        let alone = JoinConditions { synchronised: false, ..GOOD };
        assert!(!alone.should_be_in(false));
        assert!(JoinConditions { waited: Duration::from_secs(10), ..alone }.should_be_in(false));
        assert!(alone.should_be_in(true), "a gateway that has joined stays in");
    }

    #[test]
    fn a_gateway_without_routes_leaves_if_a_sibling_has_some() {
        let cut_off = JoinConditions { cut_off: true, ..GOOD };
        assert!(cut_off.should_be_in(true));
        assert!(!JoinConditions { sibling_connected: true, ..cut_off }.should_be_in(true));
    }

    #[test]
    fn requests_are_observed_until_the_last_subscription_for_them_has_ended() {
        let collective: Collective = "mcollective".parse().unwrap();
        let (observed, replies) = (Intake::ObservedRequests(collective.clone()), Intake::Replies);
        let mut groups = QueueGroups::default();
        groups.enter();
        groups.join(observed.clone(), vec![SubscriptionId(1)]);
        groups.join(replies.clone(), vec![SubscriptionId(2)]);
        assert!(groups.observes(&collective));
        let kept = [replies.clone()].into();
        assert_eq!(groups.keep_only(&kept), [SubscriptionId(1)]);
        assert_eq!(groups.keep_only(&kept), [], "it leaves already");
        assert!(groups.observes(&collective) && groups.has(&observed));
        groups.on_unsubscribed(SubscriptionId(1));
        assert!(!groups.observes(&collective) && !groups.has(&observed) && groups.has(&replies));
        assert_eq!(groups.leave(), [SubscriptionId(2)]);
        assert!(!groups.is_apart());
        groups.on_unsubscribed(SubscriptionId(2));
        assert!(groups.is_apart());
    }
}
