//! Rules for requests: the policy in force, the orders of operators, the signed list of regions, and
//! verified callers. Orders and list are compared with those of each peer.

pub(crate) mod admission;
mod agreement;
mod callers;
pub(crate) mod comparisons;
pub(crate) mod disputes;
pub(crate) mod facts;
pub(crate) mod halts;
mod limits;
mod listing;
mod membership;
pub(crate) mod node_events;
mod observing;
mod ordering;
mod orders;
mod policing;
pub(crate) mod regions;
pub(crate) mod start;
pub(crate) mod verification;

use std::time::Duration;

use antiphon_wire::RequestHead;

use self::{
    comparisons::Comparisons, facts::RequestFacts, halts::check_halts, membership::Membership,
    orders::OrderState, policing::Policing, regions::Inflow, start::Start,
    verification::Verification,
};
use crate::{
    Config, DropReason, EndToEnd, Now, PolicyTrial, PolicyView, RegionId, Rejection,
    gateway::message::decide::{DecisionInput, OperatorIntent},
    model::policy::{Policy, PolicyRequest},
    rules::rates::Buckets,
};

/// The rules that decide about requests, besides routes.
#[derive(Debug)]
pub(crate) struct Rules {
    ours: RegionId,
    policing: Policing,
    orders: OrderState,
    verification: Verification,
    membership: Membership,
    inflow: Inflow,
    /// Our copy of the buckets that other regions keep for ours: see [`limits`].
    outflow: Buckets,
    comparisons: Comparisons,
    start: Start,
}

impl Rules {
    /// Creates the rules of a gateway that starts now. It allows everything.
    pub(crate) fn new(config: &Config, now: Now) -> Self {
        Self {
            ours: config.region.clone(),
            policing: Policing::new(config.region.clone()),
            orders: OrderState::new(config.region.clone(), now),
            verification: Verification::default(),
            membership: Membership::new(config),
            inflow: Inflow::default(),
            outflow: Buckets::default(),
            comparisons: Comparisons::default(),
            start: Start::new(config, now.mono),
        }
    }

    /// Returns true if no frames may use the links with this region.
    pub(crate) fn avoids_links_with(&self, region: &RegionId) -> bool {
        self.orders.has_disabled_links(region) || self.shuts_out(region)
    }

    /// Returns true if the policy or the list of regions shuts a region out.
    pub(crate) fn shuts_out(&self, region: &RegionId) -> bool {
        self.policing.policy().shuts_out(region, &self.ours)
            || self.membership.shuts_out(region, &self.ours)
    }

    /// Returns the policy and the orders in force.
    pub(crate) fn intent(&self) -> OperatorIntent<'_> {
        OperatorIntent { policy: self.policing.policy(), orders: self.orders.in_force() }
    }

    /// Checks whether the request may leave this region at all, whatever its destination.
    ///
    /// Checks that look only at the request belong here: halts of a caller or a collective, and
    /// rate limits (checked, not spent). Whether a local service took the request is checked last,
    /// in `Decider::choose_service`.
    pub(crate) fn check_departure(&self, asked: &DecisionInput<'_>) -> Result<(), Rejection> {
        // Only another region itself knows which halts it follows, and its rules.
        if *asked.origin != self.ours {
            return Ok(());
        }
        check_halts(asked.intent.orders, asked.head)?;
        self.policing.check_rate(asked)
    }

    pub(crate) const fn orders(&self) -> &OrderState {
        &self.orders
    }

    pub(crate) fn verification(&self) -> &Verification {
        &self.verification
    }

    /// Returns the progress of the first comparison with the peers.
    pub(crate) const fn start(&self) -> Start {
        self.start
    }

    /// Returns the policy in force.
    pub(crate) fn policy(&self) -> &Policy {
        self.policing.policy()
    }

    /// Puts a policy in force. Returns true if it shuts out other regions than the one before.
    pub(crate) fn apply_policy(&mut self, policy: Policy, now: Now) -> bool {
        let shuts_out_others = self.policy().shut_out != policy.shut_out;
        self.policing.apply(policy, now);
        self.orders.wake();
        shuts_out_others
    }

    /// Checks and counts messages for which no signature is verified.
    pub(crate) fn check_policy(
        &mut self,
        asked: &PolicyRequest<'_>,
        messages: u64,
        now: Duration,
    ) -> Result<(), DropReason> {
        self.policing.check(asked, messages, now)
    }

    /// Checks whether a request between two other regions may pass through ours. The request is
    /// parsed only if there are rules to check. These rules name no callers, because only the two
    /// ends verify signatures.
    pub(crate) fn check_transit(&mut self, end: &EndToEnd, now: Now) -> Result<(), DropReason> {
        self.policing.check_transit(end, now)
    }

    /// Counts a request in the hits of the export rules that were checked for it.
    pub(crate) fn count_exports<'r>(
        &mut self,
        facts: &RequestFacts,
        head: &RequestHead,
        judged: impl Iterator<Item = &'r RegionId>,
        messages: u64,
    ) {
        self.policing.count_exports(facts, head, judged, messages);
    }

    /// Charges messages to the rate of a request's caller.
    pub(crate) fn charge_caller(
        &mut self,
        facts: &RequestFacts,
        head: &RequestHead,
        messages: u64,
    ) {
        self.policing.charge_caller(facts, head, messages);
    }

    /// Returns what our accept or transit rules decide about a request or an event of another region,
    /// and a text for operators about the rule.
    pub(crate) fn judge_foreign(
        &self,
        asked: &PolicyRequest<'_>,
    ) -> (Result<(), DropReason>, String) {
        self.policing.judge_foreign(asked)
    }

    pub(crate) fn try_policy(&self, policy: &Policy, now: Duration) -> PolicyTrial {
        self.policing.try_policy(policy, now)
    }

    pub(crate) fn policy_view(&self, now: Now) -> PolicyView {
        self.policing.view(now)
    }
}
