//! One rule of a policy, and how it matches a request.

use std::collections::BTreeSet;

use antiphon_wire::CallerParts;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Direction, Effect, Pattern};
use crate::model::id::RegionId;

/// One rule. A request must match all of its lists. An empty list matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// The name that `explain` and `policy show` use. It is unique in its list.
    pub name: String,
    /// The regions that the request comes from; always empty in `export`.
    #[serde(default)]
    pub from: BTreeSet<RegionId>,
    /// The regions that the request goes to; always empty in `accept`.
    #[serde(default)]
    pub to: BTreeSet<RegionId>,
    /// Patterns for the collective in the signed envelope.
    #[serde(default)]
    pub collectives: Vec<Pattern>,
    /// Patterns for the agent in the signed envelope.
    #[serde(default)]
    pub agents: Vec<Pattern>,
    /// Patterns for the action in the RPC body. A request without an action, such as a discovery
    /// ping, matches no rule that names actions.
    #[serde(default)]
    pub actions: Vec<Pattern>,
    /// Patterns for the caller in the signed request. The signature must prove the caller. Without
    /// `=`, a pattern also matches the name in the caller's certificate.
    #[serde(default)]
    pub callers: Vec<Pattern>,
    /// The effect of the rule.
    pub effect: Effect,
}

/// A request as a policy sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PolicyRequest<'a> {
    /// The direction of the request.
    pub direction: Direction,
    /// The region of its client.
    pub from: &'a RegionId,
    /// The region of the nodes.
    pub to: &'a RegionId,
    /// The collective in the signed envelope.
    pub collective: &'a str,
    /// The agent in the signed envelope.
    pub agent: &'a str,
    /// The action in the RPC body, if it has been read.
    pub action: Action<'a>,
    /// The caller that the request names.
    pub caller: &'a str,
    /// The name by which v1 nodes know the caller, if its id is not `choria=<name>`.
    pub alias: Option<&'a str>,
    /// The result of verifying the signature.
    pub proof: CallerProof,
}

/// The action of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action<'a> {
    /// The action has not been read yet.
    Unread,
    /// The request has no action.
    Absent,
    /// The name of the action.
    Is(&'a str),
}

/// The result of verifying that a request's signature proves its caller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CallerProof {
    /// The signature has not been verified.
    #[default]
    #[schemars(skip)]
    Unasked,
    /// The signature proves the caller.
    Verified,
    /// The signature does not prove the caller.
    Refused,
}

/// The result of comparing a request with one rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Matches,
    Passes,
    WantsAction,
    WantsProof,
    Forged,
}

impl Rule {
    /// Returns true if every request matches the rule.
    pub(super) fn matches_all(&self) -> bool {
        self.from.is_empty() && self.to.is_empty() && self.matches_all_between()
    }

    /// Returns true if every request between the regions of the rule matches it.
    pub(super) fn matches_all_between(&self) -> bool {
        let lists = [&self.collectives, &self.agents, &self.actions, &self.callers];
        lists.iter().all(|list| list.is_empty())
    }

    /// Returns true if the rule applies to requests between these regions.
    pub(super) fn is_between(&self, from: &RegionId, to: &RegionId) -> bool {
        let region = |set: &BTreeSet<RegionId>, id| set.is_empty() || set.contains(id);
        region(&self.from, from) && region(&self.to, to)
    }

    /// Returns true if everything matches that can be compared without further work: regions,
    /// collective and agent.
    pub(super) fn concerns(&self, asked: &PolicyRequest<'_>) -> bool {
        self.is_between(asked.from, asked.to)
            && any(&self.collectives, asked.collective)
            && any(&self.agents, asked.agent)
    }

    /// Compares the rest: the action and the caller, which may have to be found out first.
    pub(super) fn decide(&self, asked: &PolicyRequest<'_>) -> Decision {
        match asked.action {
            _ if self.actions.is_empty() => {}
            Action::Unread => return Decision::WantsAction,
            Action::Absent => return Decision::Passes,
            Action::Is(action) if !any(&self.actions, action) => return Decision::Passes,
            Action::Is(_) => {}
        }
        match asked.proof {
            _ if self.callers.is_empty() => Decision::Matches,
            CallerProof::Unasked => Decision::WantsProof,
            CallerProof::Refused => Decision::Forged,
            CallerProof::Verified if self.names_caller(asked) => Decision::Matches,
            CallerProof::Verified => Decision::Passes,
        }
    }

    /// Returns true if the rule names the caller. A rule that denies `choria=alice` also denies
    /// every caller that nodes would take for `choria=alice`. A rule that allows `choria=alice`
    /// allows only exactly this id.
    fn names_caller(&self, asked: &PolicyRequest<'_>) -> bool {
        let alias = asked.alias.filter(|_| self.effect == Effect::Deny).map(CallerParts::plain_id);
        let has = |id: &str| self.callers.iter().any(|pattern| names(pattern, id));
        has(asked.caller) || alias.is_some_and(|id| has(&id))
    }
}

/// Returns true if the pattern matches a caller id. A pattern without `=` also matches the names of
/// callers with certificates: `alice.mcollective` names `choria=alice.mcollective`.
fn names(pattern: &Pattern, id: &str) -> bool {
    let certificate = id.split_once('=').filter(|(kind, _)| *kind == CallerParts::CHORIA);
    pattern.matches(id)
        || (!pattern.as_str().contains('=')
            && certificate.is_some_and(|(_, name)| pattern.matches(name)))
}

fn any(patterns: &[Pattern], text: &str) -> bool {
    patterns.is_empty() || patterns.iter().any(|pattern| pattern.matches(text))
}
