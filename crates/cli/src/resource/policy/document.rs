//! The policy in force, and the result of applying a new one, for programs.

use antiphon_admin::{PolicyOutcome, Report, orders::name_halt};
use antiphon_core::{
    PolicyView, RegionId,
    policy::{Direction, Effect, Judged, Pattern, Rate},
};
use schemars::JsonSchema;
use serde::Serialize;

use super::hits;
use crate::resource::{
    document::{Header, Timestamp},
    some,
};

/// The policy in force, and how often each rule decided.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.policy.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// The policy file in the gateway's configuration; null if there is none.
    file: Option<&'a str>,
    /// The file or other source of the policy in force; null if it is the default.
    source: Option<&'a str>,
    /// The operator who applied it; null if it is in force since the start.
    by: Option<&'a str>,
    /// The time since which it is in force, RFC 3339 in UTC; null if since the start.
    #[schemars(with = "Option<String>")]
    since: Option<Timestamp>,
    /// The last policy with mistakes, if it is newer than the one in force.
    refused: Option<Refused<'a>>,
    /// In the order of the policy. The first rule that matches decides.
    rules: Vec<Rule<'a>>,
    /// The rate limits.
    limits: Vec<Limit<'a>>,
    /// The regions with which this one exchanges nothing; absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    shut_out: Option<Vec<&'a RegionId>>,
    /// The regions that may carry messages from and to this one; absent if all may.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    carriers: Option<Vec<&'a RegionId>>,
    /// The number of messages in the last ten minutes or so, with which a new policy can be tried.
    recent_messages: u64,
}

/// A policy with mistakes.
#[derive(Debug, Serialize, JsonSchema)]
struct Refused<'a> {
    /// The time, RFC 3339 in UTC.
    at: Timestamp,
    /// The operator who tried to apply it.
    by: &'a str,
    /// The file or other source of this policy.
    source: &'a str,
    /// The mistakes, for people.
    problems: &'a [String],
}

/// One rule.
#[derive(Debug, Serialize, JsonSchema)]
struct Rule<'a> {
    /// The list that contains the rule.
    direction: Direction,
    /// The name; null for the default, which applies if no rule of the list matches.
    rule: Option<&'a str>,
    /// The effect.
    effect: Effect,
    #[serde(flatten)]
    conditions: Conditions<'a>,
    /// The number of messages that it decided about. A message counts once for each region that it
    /// is for.
    messages: u64,
}

/// The requests that a rule matches.
#[derive(Debug, Default, Serialize, JsonSchema)]
struct Conditions<'a> {
    /// The regions that the request comes from; empty means any.
    from: Vec<&'a RegionId>,
    /// The regions that it is for; empty means any.
    to: Vec<&'a RegionId>,
    /// The collectives, where * matches any characters; empty means any.
    collectives: &'a [Pattern],
    /// The agents; empty means any.
    agents: &'a [Pattern],
    /// The actions; empty means any, and also requests without an action.
    actions: &'a [Pattern],
    /// The callers, which the signature must prove; empty means any.
    callers: &'a [Pattern],
}

/// One limit.
#[derive(Debug, Serialize, JsonSchema)]
struct Limit<'a> {
    /// The kind of limit.
    of: Limited,
    /// The region that the limit is for; null for any.
    region: Option<&'a RegionId>,
    /// The number of messages a second.
    #[schemars(range(min = 1))]
    per_second: u32,
    /// The number of messages that may come at once after a pause.
    #[schemars(range(min = 1))]
    burst: u32,
}

/// The sender whose messages a limit counts.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Limited {
    Caller,
    Region,
}

/// The result of applying a policy, or of trying it.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.policy-apply.v1")]
pub struct Applied<'a> {
    /// True if the new policy is in force.
    applied: bool,
    /// The file or other source of the policy.
    source: &'a str,
    /// The mistakes in it, for people. If there are any, the old policy stays in force.
    problems: &'a [String],
    /// The number of messages in the last ten minutes or so.
    recent_messages: u64,
    /// The part of them that was not recorded one by one, and so not tried.
    untold_messages: u64,
    /// Requests about which the new policy decides differently, the most frequent first.
    changes: Vec<Change<'a>>,
    /// The halts that the new policy puts in force, for people.
    #[schemars(extend("$comment" = "since 0.4.0"))]
    returning_halts: Vec<String>,
}

/// Requests of one kind.
#[derive(Debug, Serialize, JsonSchema)]
struct Change<'a> {
    /// The list that contains the rule.
    direction: Direction,
    /// The region of the client.
    from: &'a RegionId,
    /// The region of the nodes.
    to: &'a RegionId,
    /// The collective.
    collective: &'a str,
    /// The agent.
    agent: &'a str,
    /// The action; null if there is none, or if the gateway did not read it.
    action: Option<&'a str>,
    /// The caller in the requests; not necessarily verified.
    caller: &'a str,
    /// The number of messages in the last ten minutes or so.
    messages: u64,
    /// The decision of the old policy.
    before: &'a Judged,
    /// The decision of the new policy.
    after: &'a Judged,
}

/// Returns the policy for programs.
pub fn document(report: &Report) -> Document<'_> {
    let facts = &report.daemon.policy;
    let view = &report.core.policy;
    Document {
        header: report.into(),
        file: some(&facts.file),
        source: some(&facts.source),
        by: some(&facts.by),
        since: view.since.map(Into::into),
        refused: facts.refused.as_ref().map(|refused| Refused {
            at: refused.at.into(),
            by: &refused.by,
            source: &refused.source,
            problems: &refused.problems,
        }),
        rules: Direction::ALL.into_iter().flat_map(|direction| rules(view, direction)).collect(),
        limits: limits(view),
        shut_out: (!view.policy.shut_out.is_empty()).then(|| view.policy.shut_out.iter().collect()),
        carriers: view.policy.carriers.as_ref().map(|carriers| carriers.iter().collect()),
        recent_messages: view.recent,
    }
}

/// Returns the rules of one direction, and then its default.
fn rules(view: &PolicyView, direction: Direction) -> impl Iterator<Item = Rule<'_>> {
    let list = view.policy.rules(direction);
    let named = list.rules.iter().map(|rule| {
        let conditions = Conditions {
            from: rule.from.iter().collect(),
            to: rule.to.iter().collect(),
            collectives: &rule.collectives,
            agents: &rule.agents,
            actions: &rule.actions,
            callers: &rule.callers,
        };
        (Some(rule.name.as_str()), rule.effect, conditions)
    });
    let all = named.chain([(None, list.otherwise, Conditions::default())]);
    all.map(move |(rule, effect, conditions)| Rule {
        direction,
        rule,
        effect,
        conditions,
        messages: hits(view, direction, rule),
    })
}

fn limits(view: &PolicyView) -> Vec<Limit<'_>> {
    let limits = &view.policy.limits;
    let limit = |of, region, Rate { per_second, burst }| Limit { of, region, per_second, burst };
    let caller = limits.caller.map(|rate| limit(Limited::Caller, None, rate));
    let region = limits.region.map(|rate| limit(Limited::Region, None, rate));
    let each = limits.regions.iter().map(|(name, rate)| limit(Limited::Region, Some(name), *rate));
    caller.into_iter().chain(region).chain(each).collect()
}

/// Returns the result of applying or trying a new policy, for programs.
pub fn applied(outcome: &PolicyOutcome) -> Applied<'_> {
    let changes = outcome.trial.changes.iter().map(|change| Change {
        direction: change.direction,
        from: &change.from,
        to: &change.to,
        collective: &change.collective,
        agent: &change.agent,
        action: change.action.as_deref(),
        caller: &change.caller,
        messages: change.count,
        before: &change.before,
        after: &change.after,
    });
    let returning = outcome.trial.returning_halts.iter();
    Applied {
        applied: outcome.applied,
        source: &outcome.source,
        problems: &outcome.problems,
        recent_messages: outcome.trial.requests,
        untold_messages: outcome.trial.others,
        changes: changes.collect(),
        returning_halts: returning.map(|halt| name_halt(&halt.region, &halt.order)).collect(),
    }
}
