//! The policy in force, applied to requests that leave our region, enter it, or pass through it.
//!
//! Each end checks a request once, when the request arrives there. A later change of the policy
//! does not stop requests that were allowed. Decisions about requests that leave change no state:
//! [`Policing::count_exports`] and [`Policing::charge_caller`] update counters and rates afterwards.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::{CallerParts, RequestHead};

use super::{
    facts::{CallerCheck, PolicyCheck, RequestFacts},
    node_events::{as_request, to_agent},
};
use crate::{
    Body, DropReason, EndToEnd, HitView, Now, PolicyTrial, PolicyView, RegionId, Rejection,
    gateway::message::{
        decide::DecisionInput,
        read::{read_head, read_transport},
    },
    model::policy::{CallerProof, Direction, Effect, Policy, PolicyRequest, Rate, Verdict},
    rules::{rates::Buckets, recent::Recent, verifying::Verifying},
};

/// The policy in force, with its counters and rates.
///
/// Limits: hits by the policy's rules; buckets and recent requests by their own types.
#[derive(Debug)]
pub(crate) struct Policing {
    ours: RegionId,
    policy: Policy,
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

impl Policing {
    pub(crate) fn new(ours: RegionId) -> Self {
        Self {
            ours,
            policy: Policy::default(),
            since: None,
            hits: BTreeMap::new(),
            callers: Buckets::default(),
            regions: Buckets::default(),
            vouched: Buckets::default(),
            verifying: Verifying::default(),
            recent: Recent::default(),
        }
    }

    pub(crate) const fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Puts a policy in force. Rules that keep their names keep their hits.
    pub(super) fn apply(&mut self, policy: Policy, now: Now) {
        self.hits.retain(|(direction, name), _| {
            let rules = &policy.rules(*direction).rules;
            name.as_ref().is_none_or(|name| rules.iter().any(|rule| rule.name == *name))
        });
        self.policy = policy;
        self.since = Some(now.unix);
    }

    pub(super) fn try_policy(&self, policy: &Policy, now: Duration) -> PolicyTrial {
        let (requests, others) = self.recent.totals(now);
        PolicyTrial {
            requests,
            others,
            changes: self.recent.compare(&self.policy, policy, now),
            returning_halts: Vec::new(),
        }
    }

    /// Checks that the caller has not exceeded its rate.
    pub(crate) fn check_rate(&self, input: &DecisionInput<'_>) -> Result<(), Rejection> {
        let Some(rate) = input.intent.policy.limits.caller else { return Ok(()) };
        let (head, facts) = (input.head, input.facts);
        let has = self.callers.has(head.caller_name(), rate, facts.at);
        if has { Ok(()) } else { Err(Rejection::RateLimited) }
    }

    /// Returns the number of messages that the caller with this id has recently taken from its limit.
    pub(super) fn used_by_caller(&self, caller: &str, now: Duration) -> u32 {
        let Some(rate) = self.policy.limits.caller else { return 0 };
        // The bucket has the name from the id in protocol v1, and the whole id in v2.
        let name = CallerParts::of(caller).map_or(caller, |parts| parts.name);
        self.callers.used(name, rate, now).max(self.callers.used(caller, rate, now))
    }

    /// Counts a request in the hits of the export rules that were checked for it.
    pub(crate) fn count_exports<'r>(
        &mut self,
        facts: &RequestFacts,
        head: &RequestHead,
        judged: impl Iterator<Item = &'r RegionId>,
        messages: u64,
    ) {
        let from = &self.ours.clone();
        for to in judged {
            let asked = facts.asked(PolicyCheck { direction: Direction::Export, from, to, head });
            self.count(&asked, messages, facts.at);
        }
    }

    /// Charges messages to the rate of a request's caller.
    pub(crate) fn charge_caller(
        &mut self,
        facts: &RequestFacts,
        head: &RequestHead,
        messages: u64,
    ) {
        if let Some(rate) = self.policy.limits.caller {
            self.callers.spend(head.caller_name(), rate, messages, facts.at);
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
        now: Now,
    ) -> Result<CallerCheck, DropReason> {
        let from = &end.creator.region;
        if *from == self.ours {
            return Ok(CallerCheck::NotNeeded);
        }
        let to = &end.to;
        let check = PolicyCheck { direction: Direction::Accept, from, to, head };
        let mut facts = RequestFacts::head(proof, now);

        let caller_check = facts.gather(&self.policy, check, end.body.payload())?;
        if caller_check == CallerCheck::Needed {
            return Ok(caller_check);
        }
        let asked = facts.asked(check);
        let verdict = self.permits(&asked);
        self.count(&asked, end.body.units(), now.mono);
        verdict?;
        self.charge_region(from, end.body.units(), now.mono)?;
        Ok(CallerCheck::NotNeeded)
    }

    /// Checks whether a request from another region would be allowed if its caller were proved. If
    /// not, the request ends here and is counted. Otherwise it is counted once its caller is
    /// proved.
    pub(crate) fn would_accept(
        &mut self,
        end: &EndToEnd,
        head: &RequestHead,
        now: Now,
    ) -> Result<(), DropReason> {
        let (from, to) = (&end.creator.region, &end.to);
        let check = PolicyCheck { direction: Direction::Accept, from, to, head };
        let mut facts = RequestFacts::head(CallerProof::Verified, now);
        facts.gather(&self.policy, check, end.body.payload())?;
        let asked = facts.asked(check);
        self.permits(&asked).inspect_err(|_| self.count(&asked, end.body.units(), now.mono))
    }

    /// Returns what our accept or transit rules decide about a request or an event of another region,
    /// and a text for operators about the rule.
    pub(crate) fn judge_foreign(
        &self,
        asked: &PolicyRequest<'_>,
    ) -> (Result<(), DropReason>, String) {
        let list = asked.direction.label();
        let detail = match self.policy.judge(asked) {
            Verdict::Ruled(Effect::Allow, Some(rule)) => {
                format!("{list} rule {} allows it", rule.name)
            }
            Verdict::Ruled(Effect::Deny, Some(rule)) => {
                format!("{list} rule {} denies it", rule.name)
            }
            Verdict::Ruled(Effect::Allow, None) => format!("no {list} rule denies it"),
            Verdict::Ruled(Effect::Deny, None) => {
                format!("no {list} rule matches, and the default denies it")
            }
            Verdict::WantsAction | Verdict::WantsProof | Verdict::Forged => {
                format!("the {list} rules need more than is known of the request")
            }
        };
        (self.permits(asked), detail)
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
        signing: Rate,
        now: Duration,
    ) -> Result<(), DropReason> {
        let may_verify = self.vouched.has(region.as_str(), signing, now)
            && self.verifying.charge(region, caller, signing, now);
        if may_verify { Ok(()) } else { Err(DropReason::RateLimited) }
    }

    /// Notes that a signature has proved a caller of a region that ours vouches for.
    pub(crate) fn note_proved(&mut self, region: &RegionId, caller: &str, now: Duration) {
        self.verifying.on_proved(region, caller, now);
    }

    /// Charges one signature to the rate at which we sign for a region.
    pub(crate) fn charge_signature(&mut self, region: &RegionId, rate: Rate, now: Duration) {
        self.vouched.spend(region.as_str(), rate, 1, now);
    }

    /// Checks whether a request between two other regions may pass through ours. The request is
    /// parsed only if there are rules to check. These rules name no callers, because only the two
    /// ends verify signatures.
    pub(crate) fn check_transit(&mut self, end: &EndToEnd, now: Now) -> Result<(), DropReason> {
        let (from, to) = (&end.creator.region, &end.to);
        let request = match &end.body {
            Body::Request(request) => request,
            Body::Reply(_) => return Ok(()),
            Body::Bucket(message) => {
                let (home, copy) = message.home_and_copy(from, to);
                let asked = to_agent(Direction::Transit, home, copy, crate::BUCKETS_AGENT);
                return self.check(&asked, 1, now.mono);
            }
            Body::NodeEvent(event) => {
                let asked = as_request(Direction::Transit, from, to, &event.subject);
                return self.check(&asked, 1, now.mono);
            }
        };
        let rules = &self.policy.transit;
        if rules.rules.is_empty() && rules.otherwise == Effect::Allow {
            return Ok(());
        }
        let head = read_head(&read_transport(request.payload.clone())?)?;
        let check = PolicyCheck { direction: Direction::Transit, from, to, head: &head };
        let mut facts = RequestFacts::head(CallerProof::Unasked, now);
        facts.gather(&self.policy, check, &request.payload)?;
        self.check(&facts.asked(check), end.body.units(), now.mono)
    }

    /// Checks and counts messages for which no signature is verified.
    pub(crate) fn check(
        &mut self,
        asked: &PolicyRequest<'_>,
        messages: u64,
        now: Duration,
    ) -> Result<(), DropReason> {
        self.count(asked, messages, now);
        match self.policy.judge(asked) {
            Verdict::Ruled(Effect::Allow, _) => Ok(()),
            Verdict::Ruled(Effect::Deny, _)
            | Verdict::WantsAction
            | Verdict::WantsProof
            | Verdict::Forged => Err(match asked.direction {
                Direction::Export => DropReason::PolicyExport,
                Direction::Accept => DropReason::PolicyAccept,
                Direction::Transit => DropReason::PolicyTransit,
            }),
        }
    }

    pub(crate) fn view(&self, now: Now) -> PolicyView {
        let Policing { policy, since, hits, recent, .. } = self;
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
    fn count(&mut self, asked: &PolicyRequest<'_>, messages: u64, now: Duration) {
        let Verdict::Ruled(_, rule) = self.policy.judge(asked) else { return };
        let key = (asked.direction, rule.map(|rule| rule.name.clone()));
        *self.hits.entry(key).or_default() += messages;
        self.recent.note(asked, messages, now);
    }
}

impl DecisionInput<'_> {
    /// Checks whether our export rules allow a request to go to this region.
    pub(crate) fn check_export(&self, to: &RegionId) -> Result<(), Rejection> {
        match self.judge_export(to) {
            Verdict::Ruled(Effect::Allow, _) => Ok(()),
            Verdict::Ruled(Effect::Deny, rule) => {
                Err(Rejection::PolicyExport { rule: rule.map(|rule| rule.name.clone()) })
            }
            Verdict::WantsAction => Err(Rejection::ActionUnknown),
            Verdict::WantsProof | Verdict::Forged => Err(Rejection::CallerUnproved),
        }
    }

    /// Returns a text for operators about the rule that allows a request to go to this region.
    pub(crate) fn export_reason(&self, to: &RegionId) -> String {
        match self.judge_export(to) {
            Verdict::Ruled(_, Some(rule)) => format!("export rule {} allows it", rule.name),
            Verdict::Ruled(_, None) => "no export rule denies it".to_owned(),
            Verdict::WantsAction | Verdict::WantsProof | Verdict::Forged => String::new(),
        }
    }

    fn judge_export(&self, to: &RegionId) -> Verdict<'_> {
        let check =
            PolicyCheck { direction: Direction::Export, from: self.origin, to, head: self.head };
        self.intent.policy.judge(&self.facts.asked(check))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{model::policy::Rule, testing::at};

    fn denying(agent: &str) -> Policy {
        let agents = vec![agent.parse().unwrap()];
        let mut policy = Policy::default();
        policy.transit.rules =
            vec![Rule { name: agent.to_owned(), agents, effect: Effect::Deny, ..Rule::default() }];
        policy
    }

    #[test]
    fn hits_last_as_long_as_their_rule() {
        let [eu, us, ap] = ["eu", "us", "ap"].map(|name| name.parse().unwrap());
        let mut policing = Policing::new(eu);
        policing.apply(denying("shell"), at(0));
        let asked = to_agent(Direction::Transit, &us, &ap, "shell");
        assert_eq!(policing.check(&asked, 3, at(1).mono), Err(DropReason::PolicyTransit));

        policing.apply(denying("shell"), at(2));
        assert_eq!(policing.view(at(2)).hits[0].count, 3);
        policing.apply(denying("puppet"), at(3));
        assert!(policing.view(at(3)).hits.is_empty());
        assert_eq!(policing.check(&asked, 1, at(3).mono), Ok(()));
    }
}
