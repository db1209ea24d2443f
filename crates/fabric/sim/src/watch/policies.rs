//! The history of all policies, and what it means for a request.
//!
//! The gateways at each end check a request once, at an unknown time between its publication by the
//! client and its publication for the nodes. So it is a violation to publish a request if no policy
//! of this period allows it. And an answer is expected if all policies of this period allow the
//! request.

use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};

use antiphon_core::{
    RegionId,
    policy::{Action, CallerProof, Direction, Effect, Policy, PolicyRequest, Verdict},
};
use antiphon_wire::RequestHead;

use crate::world::Slot;

/// All policies that were ever active, by gateway.
#[derive(Debug, Default)]
pub(crate) struct Policies {
    places: BTreeMap<Slot, (RegionId, Vec<(Duration, Policy)>)>,
    /// True if a policy other than the default was ever applied.
    touched: bool,
}

/// A request between two regions, and the period in which its policies were checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Judged<'a> {
    pub(crate) from: &'a RegionId,
    pub(crate) to: &'a RegionId,
    pub(crate) collective: &'a str,
    pub(crate) agent: &'a str,
    pub(crate) caller: &'a str,
    pub(crate) since: Duration,
    pub(crate) until: Duration,
}

impl<'a> Judged<'a> {
    pub(crate) fn new(
        head: &'a RequestHead,
        from: &'a RegionId,
        to: &'a RegionId,
        period: RangeInclusive<Duration>,
    ) -> Self {
        let (since, until) = period.into_inner();
        Self {
            from,
            to,
            collective: head.collective.as_str(),
            agent: head.agent.as_str(),
            caller: head.caller.as_str(),
            since,
            until,
        }
    }
}

impl Policies {
    pub(crate) fn add(&mut self, slot: Slot, region: RegionId) {
        self.places.entry(slot).or_insert((region, Vec::new()));
    }

    pub(crate) fn region_of(&self, slot: Slot) -> Option<&RegionId> {
        self.places.get(&slot).map(|(region, _)| region)
    }

    pub(crate) fn applied(&mut self, at: Duration, slot: Slot, policy: Policy) {
        self.touched |= policy != Policy::default();
        let Some((_, history)) = self.places.get_mut(&slot) else { return };
        if history.last().is_none_or(|(_, last)| *last != policy) {
            history.push((at, policy));
        }
    }

    /// Returns true if a policy other than the default was ever applied.
    pub(crate) fn is_touched(&self) -> bool {
        self.touched
    }

    /// Returns the end that rejected a request which was published nevertheless.
    pub(crate) fn refused_by(&self, judged: &Judged<'_>) -> Option<Direction> {
        let refused = |direction: &Direction| !self.ever_allowed(judged, *direction);
        self.touched.then_some(())?;
        [Direction::Export, Direction::Accept].into_iter().find(refused)
    }

    /// Returns true if this gateway may have allowed a request between two other regions.
    pub(crate) fn may_transit(&self, judged: &Judged<'_>, slot: Slot) -> bool {
        let Some((_, history)) = self.places.get(&slot).filter(|_| self.touched) else {
            return true;
        };
        let mut seen = in_force(history, judged).peekable();
        seen.peek().is_none() || seen.any(|policy| allows(policy, Direction::Transit, judged))
    }

    /// Returns true if all policies of the period allow a request: those of both ends, and those of
    /// all regions that may carry it. A policy with rate limits does not count as allowing it.
    pub(crate) fn always_allowed(&self, judged: &Judged<'_>) -> bool {
        !self.touched
            || self.places.values().all(|(region, history)| {
                let direction = if region == judged.from {
                    Direction::Export
                } else if region == judged.to {
                    Direction::Accept
                } else {
                    Direction::Transit
                };
                in_force(history, judged).all(|policy| {
                    policy.limits == Default::default() && allows(policy, direction, judged)
                })
            })
    }

    /// Returns true if no export rule of the period keeps a request from its destination.
    pub(crate) fn always_exported(&self, judged: &Judged<'_>) -> bool {
        let histories = self.places.values().filter(|(region, _)| region == judged.from);
        let mut seen = histories.flat_map(|(_, history)| in_force(history, judged));
        judged.from == judged.to || seen.all(|policy| allows(policy, Direction::Export, judged))
    }

    /// Returns true if any gateway of the deciding region had a policy that allows the request.
    fn ever_allowed(&self, judged: &Judged<'_>, direction: Direction) -> bool {
        let decides = if direction == Direction::Export { judged.from } else { judged.to };
        let histories = self.places.values().filter(|(region, _)| region == decides);
        let mut seen = histories.flat_map(|(_, history)| in_force(history, judged)).peekable();
        seen.peek().is_none() || seen.any(|policy| allows(policy, direction, judged))
    }
}

/// Returns the policies of one gateway that were active at some time in the request's period.
fn in_force<'p>(
    history: &'p [(Duration, Policy)],
    judged: &Judged<'_>,
) -> impl Iterator<Item = &'p Policy> {
    let (since, until) = (judged.since, judged.until);
    let ends = history.iter().skip(1).map(|(at, _)| *at).chain([Duration::MAX]);
    let meant =
        move |((begin, _), end): &(&(Duration, Policy), Duration)| *begin <= until && since <= *end;
    history.iter().zip(ends).filter(meant).map(|((_, policy), _)| policy)
}

fn allows(policy: &Policy, direction: Direction, judged: &Judged<'_>) -> bool {
    let is_shut_out = match direction {
        Direction::Export => policy.shuts_out(judged.to, judged.from),
        Direction::Accept => policy.shuts_out(judged.from, judged.to),
        Direction::Transit => {
            [judged.from, judged.to].iter().any(|end| policy.shut_out.contains(*end))
        }
    };
    if is_shut_out {
        return false;
    }
    let asked = PolicyRequest {
        direction,
        from: judged.from,
        to: judged.to,
        collective: judged.collective,
        agent: judged.agent,
        // Virtual clients send no action, and their signatures are valid.
        action: Action::Absent,
        caller: judged.caller,
        alias: None,
        proof: CallerProof::Verified,
    };
    match policy.judge(&asked) {
        Verdict::Ruled(effect, _) => effect == Effect::Allow,
        Verdict::WantsAction | Verdict::WantsProof | Verdict::Forged => false,
    }
}

#[cfg(test)]
mod tests {
    use antiphon_core::policy::{Rule, Rules};

    use super::*;

    fn region(name: &str) -> RegionId {
        name.try_into().unwrap()
    }

    /// Returns a history in which us rejects the requests from eu between 10 s and 20 s.
    fn refusing() -> Policies {
        let mut policies = Policies::default();
        policies.add(Slot(0), region("eu"));
        policies.add(Slot(1), region("us"));
        let rule = Rule { from: [region("eu")].into(), effect: Effect::Deny, ..Rule::default() };
        let accept = Rules { rules: vec![rule], ..Rules::default() };
        let policy = Policy { accept, ..Policy::default() };
        policies.applied(Duration::ZERO, Slot(1), Policy::default());
        policies.applied(Duration::from_secs(10), Slot(1), policy);
        policies.applied(Duration::from_secs(20), Slot(1), Policy::default());
        policies
    }

    #[test]
    fn a_request_must_pass_if_always_allowed_and_must_not_if_never_allowed() {
        let (eu, us) = (region("eu"), region("us"));
        let policies = refusing();
        for (since, until, refused, owed) in [
            (1, 9, None, true),
            (9, 11, None, false),
            (11, 19, Some(Direction::Accept), false),
            (19, 21, None, false),
            (21, 22, None, true),
        ] {
            let [since, until] = [since, until].map(Duration::from_secs);
            let (collective, agent, caller) = ("mcollective", "rpcutil", "choria=alice");
            let judged = Judged { from: &eu, to: &us, collective, agent, caller, since, until };
            assert_eq!(policies.refused_by(&judged), refused, "{since:?}");
            assert_eq!(policies.always_allowed(&judged), owed, "{since:?}");
            let back = Judged { from: &us, to: &eu, ..judged };
            assert_eq!(policies.refused_by(&back), None);
        }
    }
}
