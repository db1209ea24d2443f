//! The policy in force, applied to requests that leave our region, enter it, or pass through it.
//!
//! Each end checks a request once, when the request arrives there. A later change of the policy
//! does not stop requests that were allowed. Decisions about requests that leave change no state:
//! [`Gateway::count_exports`] and [`Gateway::charge_caller`] update counters and rates afterwards.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::RequestHead;
use bytes::Bytes;

use super::node_events::to_agent;
use crate::{
    Body, DropReason, EndToEnd, Gateway, HitView, Now, PolicyTrial, PolicyView, RegionId,
    Rejection,
    gateway::{
        message::{
            decide::{DecisionInput, OperatorIntent},
            read::{SignedRequest, read_head, read_transport},
        },
        rules::facts::{CallerCheck, PolicyCheck, RequestFacts},
    },
    model::policy::{CallerProof, Direction, Effect, Policy, PolicyRequest, Verdict},
    rules::{rates::Buckets, recent::Recent, verifying::Verifying},
};

/// The policy in force, with its counters and rates.
///
/// Limits: hits by the policy's rules; buckets and recent requests by their own types.
#[derive(Debug, Default)]
pub(crate) struct Policing {
    pub(crate) policy: Policy,
    /// When it came into force, since 1970-01-01 UTC. `None`: it is the default, in force since the
    /// start.
    since: Option<Duration>,
    hits: BTreeMap<(Direction, Option<String>), u64>,
    callers: Buckets,
    regions: Buckets,
    /// Rates at which our region signs requests for each other region.
    vouched: Buckets,
    /// Rates at which our region verifies such requests.
    verifying: Verifying,
    recent: Recent,
}

impl Gateway {
    /// Puts a policy in force.
    pub(crate) fn on_policy(&mut self, policy: Policy) {
        let policing = &mut self.rules.policing;
        let kept = |direction: Direction, name: &String| {
            policy.rules(direction).rules.iter().any(|rule| rule.name == *name)
        };
        policing
            .hits
            .retain(|(direction, name), _| name.as_ref().is_none_or(|name| kept(*direction, name)));
        let shuts_out_others = policing.policy.shut_out != policy.shut_out;
        policing.policy = policy;
        policing.since = Some(self.now.unix);
        self.rules.orders.stale = true;
        // Our topology advert states whether we carry traffic for others.
        self.fabric.stale.ours = true;
        if shuts_out_others {
            self.review_avoided_links();
        }
    }

    /// Returns true if this gateway carries traffic between other regions. If its rules allow no
    /// request between others, there are no replies to carry either.
    pub(crate) fn carries_transit(&self) -> bool {
        self.config.transit
            && !self.carries_nothing()
            && self.policy().may(Direction::Transit, Effect::Allow)
    }

    /// Returns true if this gateway carries traffic between other regions, but refuses some of it.
    pub(crate) fn rules_transit(&self) -> bool {
        self.carries_transit() && self.policy().may(Direction::Transit, Effect::Deny)
    }

    /// Returns what another policy would decide about the requests of the last minutes.
    #[must_use]
    pub fn try_policy(&self, policy: &Policy, now: Now) -> PolicyTrial {
        let Policing { recent, policy: current, .. } = &self.rules.policing;
        let (requests, others) = recent.totals(now.mono);
        PolicyTrial { requests, others, changes: recent.compare(current, policy, now.mono) }
    }

    /// Finds out what the export rules of a policy need to know about a request for these regions.
    pub(crate) fn gather_export_facts<'r>(
        &self,
        policy: &Policy,
        facts: &mut RequestFacts,
        request: SignedRequest<'_>,
        to: impl Iterator<Item = &'r RegionId>,
    ) -> Result<CallerCheck, DropReason> {
        if policy.export.rules.is_empty() {
            return Ok(CallerCheck::NotNeeded);
        }
        for region in to {
            let check = self.export_check(request.head, region);
            if facts.gather(policy, check, request.payload)? == CallerCheck::Needed {
                return Ok(CallerCheck::Needed);
            }
        }
        Ok(CallerCheck::NotNeeded)
    }

    /// Checks whether our export rules allow a request to go to this region.
    pub(crate) fn check_export(
        &self,
        input: &DecisionInput<'_>,
        to: &RegionId,
    ) -> Result<(), Rejection> {
        let asked = input.facts.asked(self.export_check(input.head, to));
        match input.intent.policy.judge(&asked) {
            Verdict::Ruled(Effect::Allow, _) => Ok(()),
            Verdict::Ruled(Effect::Deny, rule) => {
                Err(Rejection::PolicyExport { rule: rule.map(|rule| rule.name.clone()) })
            }
            Verdict::WantsAction => Err(Rejection::ActionUnknown),
            Verdict::WantsProof | Verdict::Forged => Err(Rejection::CallerUnproved),
        }
    }

    fn export_check<'a>(&'a self, head: &'a RequestHead, to: &'a RegionId) -> PolicyCheck<'a> {
        PolicyCheck { direction: Direction::Export, from: &self.me.region, to, head }
    }

    /// Returns a text for operators about the rule that allows a request to go to this region.
    pub(crate) fn export_reason(&self, input: &DecisionInput<'_>, to: &RegionId) -> String {
        let asked = input.facts.asked(self.export_check(input.head, to));
        match input.intent.policy.judge(&asked) {
            Verdict::Ruled(_, Some(rule)) => format!("export rule {} allows it", rule.name),
            Verdict::Ruled(_, None) => "no export rule denies it".to_owned(),
            Verdict::WantsAction | Verdict::WantsProof | Verdict::Forged => String::new(),
        }
    }

    /// Returns the policy in force.
    #[must_use]
    pub fn policy(&self) -> &Policy {
        &self.rules.policing.policy
    }

    /// Returns the policy and the orders in force.
    pub(crate) fn intent(&self) -> OperatorIntent<'_> {
        OperatorIntent { policy: self.policy(), orders: self.rules.orders.in_force() }
    }

    /// Checks that the caller has not exceeded its rate.
    pub(crate) fn check_rate(&self, input: &DecisionInput<'_>) -> Result<(), Rejection> {
        let Some(rate) = input.intent.policy.limits.caller else { return Ok(()) };
        let (head, facts) = (input.head, input.facts);
        let has = self.rules.policing.callers.has(head.caller_name(), rate, facts.at);
        if has { Ok(()) } else { Err(Rejection::RateLimited) }
    }

    /// Counts a request in the hits of the export rules that were checked for it.
    pub(crate) fn count_exports<'r>(
        &mut self,
        facts: &RequestFacts,
        head: &RequestHead,
        judged: impl Iterator<Item = &'r RegionId>,
        messages: u64,
    ) {
        for to in judged {
            let (direction, from) = (Direction::Export, &self.me.region);
            let asked = facts.asked(PolicyCheck { direction, from, to, head });
            self.rules.policing.count(&asked, messages, facts.at);
        }
    }

    /// Charges messages to the rate of a request's caller.
    pub(crate) fn charge_caller(
        &mut self,
        facts: &RequestFacts,
        head: &RequestHead,
        messages: u64,
    ) {
        if let Some(rate) = self.rules.policing.policy.limits.caller {
            self.rules.policing.callers.spend(head.caller_name(), rate, messages, facts.at);
        }
    }

    /// Checks whether a request from another region may be published here. Returns
    /// `Ok(CallerCheck::Needed)` if that depends on its signature. Otherwise the request is
    /// counted, and charged to its region if it is allowed.
    pub(crate) fn check_accept(
        &mut self,
        end: &EndToEnd,
        head: &RequestHead,
        proof: CallerProof,
    ) -> Result<CallerCheck, DropReason> {
        let from = &end.creator.region;
        if *from == self.me.region {
            return Ok(CallerCheck::NotNeeded);
        }
        let check = PolicyCheck { direction: Direction::Accept, from, to: &self.me.region, head };
        let mut facts = RequestFacts::head(proof, self.now);
        let policing = &mut self.rules.policing;
        let caller_check = facts.gather(&policing.policy, check, end.body.payload())?;
        if caller_check == CallerCheck::Needed {
            return Ok(caller_check);
        }
        let asked = facts.asked(check);
        let verdict = policing.permits(&asked);
        policing.count(&asked, end.body.units(), self.now.mono);
        verdict?;
        policing.charge_region(from, end.body.units(), self.now.mono)?;
        Ok(CallerCheck::NotNeeded)
    }

    /// Returns true if our region vouches for callers of another one.
    pub(crate) fn vouches_for(&self, region: &RegionId) -> bool {
        let all = [&self.config.vouch_for, &self.rules.membership.vouch_for];
        *region != self.me.region && all.iter().any(|regions| regions.contains(region))
    }

    /// Checks whether a request from another region would be allowed if its caller were proved. If
    /// not, the request ends here and is counted. Otherwise it is counted once its caller is
    /// proved.
    pub(crate) fn would_accept(
        &mut self,
        end: &EndToEnd,
        head: &RequestHead,
    ) -> Result<(), DropReason> {
        let from = &end.creator.region;
        let mut facts = RequestFacts::head(CallerProof::Verified, self.now);
        self.gather_accept_facts(from, head, end.body.payload(), &mut facts)?;
        let check = PolicyCheck { direction: Direction::Accept, from, to: &self.me.region, head };
        let (policing, asked) = (&mut self.rules.policing, facts.asked(check));
        let verdict = policing.permits(&asked);
        if verdict.is_err() {
            policing.count(&asked, end.body.units(), self.now.mono);
        }
        verdict
    }

    /// Finds out what our accept rules need to know about a request from another region.
    pub(crate) fn gather_accept_facts(
        &self,
        from: &RegionId,
        head: &RequestHead,
        payload: &Bytes,
        facts: &mut RequestFacts,
    ) -> Result<CallerCheck, DropReason> {
        let check = PolicyCheck { direction: Direction::Accept, from, to: &self.me.region, head };
        facts.gather(self.policy(), check, payload)
    }

    /// Returns what our accept rules decide about a request from another region, and a text for
    /// operators about the rule.
    pub(crate) fn judge_accept(
        &self,
        from: &RegionId,
        head: &RequestHead,
        facts: &RequestFacts,
    ) -> (Result<(), DropReason>, String) {
        let check = PolicyCheck { direction: Direction::Accept, from, to: &self.me.region, head };
        self.judge_accepted(&facts.asked(check))
    }

    /// Returns the same for a request or event as the rules see it.
    pub(crate) fn judge_accepted(
        &self,
        asked: &PolicyRequest<'_>,
    ) -> (Result<(), DropReason>, String) {
        let policing = &self.rules.policing;
        let verdict = policing.permits(asked);
        let detail = match policing.policy.judge(asked) {
            Verdict::Ruled(Effect::Allow, Some(rule)) => {
                format!("accept rule {} allows it", rule.name)
            }
            Verdict::Ruled(Effect::Deny, Some(rule)) => {
                format!("accept rule {} denies it", rule.name)
            }
            Verdict::Ruled(Effect::Allow, None) => "no accept rule denies it".to_owned(),
            Verdict::Ruled(Effect::Deny, None) => {
                "no accept rule matches, and the default denies it".to_owned()
            }
            Verdict::WantsAction | Verdict::WantsProof | Verdict::Forged => {
                "an accept rule needs more than is known of the request".to_owned()
            }
        };
        (verdict, detail)
    }

    /// Charges one verification of a request that our region would then sign. Returns an error if
    /// the rate for verifying or for signing is used up.
    ///
    /// Only signed requests count towards the second rate, so that clients who cannot prove who
    /// they are do not use it up for the other callers of their region.
    pub(crate) fn charge_verification(
        &mut self,
        region: &RegionId,
        caller: &str,
    ) -> Result<(), DropReason> {
        let (now, signing) = (self.now.mono, self.config.vouch_rate);
        let policing = &mut self.rules.policing;
        let may_verify = policing.vouched.has(region.as_str(), signing, now)
            && policing.verifying.charge(region, caller, signing, now);
        if may_verify { Ok(()) } else { Err(DropReason::RateLimited) }
    }

    /// Notes that a signature has proved a caller of a region that ours vouches for.
    pub(crate) fn note_proved(&mut self, region: &RegionId, caller: &str) {
        self.rules.policing.verifying.on_proved(region, caller, self.now.mono);
    }

    /// Charges one signature to the rate at which we sign for a region.
    pub(crate) fn charge_signature(&mut self, region: &RegionId) {
        let (rate, now) = (self.config.vouch_rate, self.now.mono);
        self.rules.policing.vouched.spend(region.as_str(), rate, 1, now);
    }

    /// Checks whether a request between two other regions may pass through ours. The request is
    /// parsed only if there are rules to check. These rules name no callers, because only the two
    /// ends verify signatures.
    pub(crate) fn check_transit(&mut self, end: &EndToEnd) -> Result<(), DropReason> {
        let (from, to) = (&end.creator.region, &end.to);
        let request = match &end.body {
            Body::Request(request) => request,
            Body::Reply(_) => return Ok(()),
            Body::Bucket(message) => {
                let (home, copy) = message.home_and_copy(from, to);
                let asked = to_agent(Direction::Transit, home, copy, crate::BUCKETS_AGENT);
                return self.check_without_caller(&asked);
            }
            Body::NodeEvent(event) => {
                return self.check_event(Direction::Transit, from, to, &event.subject);
            }
        };
        let rules = &self.rules.policing.policy.transit;
        if rules.rules.is_empty() && rules.otherwise == Effect::Allow {
            return Ok(());
        }
        let head = read_head(&read_transport(request.payload.clone())?)?;
        let check = PolicyCheck { direction: Direction::Transit, from, to, head: &head };
        let mut facts = RequestFacts::head(CallerProof::Unasked, self.now);
        facts.gather(&self.rules.policing.policy, check, &request.payload)?;
        let asked = facts.asked(check);
        self.rules.policing.count(&asked, end.body.units(), self.now.mono);
        match self.rules.policing.policy.judge(&asked) {
            Verdict::Ruled(Effect::Allow, _) => Ok(()),
            Verdict::Ruled(Effect::Deny, _)
            | Verdict::WantsAction
            | Verdict::WantsProof
            | Verdict::Forged => Err(DropReason::PolicyTransit),
        }
    }

    pub(crate) fn policy_view(&self, now: Now) -> PolicyView {
        let Policing { policy, since, hits, recent, .. } = &self.rules.policing;
        let hit = |((direction, rule), count): (&(Direction, Option<String>), &u64)| HitView {
            direction: *direction,
            rule: rule.clone(),
            count: *count,
        };
        PolicyView {
            policy: policy.clone(),
            since: *since,
            hits: hits.iter().map(hit).collect(),
            recent: recent.totals(now.mono).0,
        }
    }
}

impl Policing {
    /// Checks whether the accept rules allow a request.
    fn permits(&self, asked: &PolicyRequest<'_>) -> Result<(), DropReason> {
        match self.policy.judge(asked) {
            Verdict::Ruled(Effect::Allow, _) => Ok(()),
            Verdict::Ruled(Effect::Deny, _) => Err(DropReason::PolicyAccept),
            Verdict::WantsAction | Verdict::WantsProof | Verdict::Forged => {
                Err(DropReason::CallerUnproved)
            }
        }
    }

    /// Charges messages to the rate of another region. Returns an error if the rate is used up.
    fn charge_region(
        &mut self,
        from: &RegionId,
        messages: u64,
        now: Duration,
    ) -> Result<(), DropReason> {
        let Some(rate) = self.policy.limits.of_region(from) else { return Ok(()) };
        if !self.regions.has(from.as_str(), rate, now) {
            return Err(DropReason::RateLimited);
        }
        self.regions.spend(from.as_str(), rate, messages, now);
        Ok(())
    }

    /// Counts messages in the hits of the rule that decided about them.
    pub(crate) fn count(&mut self, asked: &PolicyRequest<'_>, messages: u64, now: Duration) {
        let Verdict::Ruled(_, rule) = self.policy.judge(asked) else { return };
        let key = (asked.direction, rule.map(|rule| rule.name.clone()));
        *self.hits.entry(key).or_default() += messages;
        self.recent.note(asked, messages, now);
    }
}
