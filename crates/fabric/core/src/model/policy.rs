//! Policies: which requests a region lets out, lets in and lets through.
//!
//! A policy has three lists of rules: *export* (requests of our clients for another region),
//! *accept* (requests of another region for our nodes) and *transit* (requests between two other
//! regions). The rules are read in order, and the first one that matches decides. If none matches,
//! the default of the list decides. Both ends of a request check their own policy. Replies are not
//! checked, because their request was allowed.
//!
//! Decisions are pure and total: [`Policy::judge`] depends only on the policy and on the
//! [`PolicyRequest`].

mod follow;
mod pattern;
mod rate;
mod regions;
mod rule;
mod trial;

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::id::RegionId;

pub use self::{
    follow::Follow,
    pattern::{Pattern, PatternError},
    rate::{ANNOUNCED_REGIONS_MAX, AnnouncedLimits, Rate, RateLimits},
    regions::{Carriers, Halts, NodeNames},
    rule::{Action, CallerProof, PolicyRequest, Rule},
    trial::{Change, Judged},
};

/// Limit on the rules in one list. A longer list is rejected when the policy is read.
pub const RULES_MAX: usize = 1000;
/// The rate for the answers of another team's region: 50,000 nodes may answer twenty requests at once.
const SEPARATE_ANSWERS: Rate = Rate { per_second: 50_000, burst: 1_000_000 };
/// The rate for its events: several times what two gateways send with their default rate.
const SEPARATE_EVENTS: Rate = Rate { per_second: 20_000, burst: 500_000 };

/// The rules of a region for requests that leave it, enter it or pass through it.
///
/// The default policy allows everything that `export` in the gateway's configuration names, sets no
/// rate limits, and follows the halts of all data centres.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// Requests of our clients for another region.
    pub export: Rules,
    /// Requests of another region for our nodes.
    pub accept: Rules,
    /// Requests between two other regions, if the gateway's configuration allows transit at all.
    pub transit: Rules,
    /// The rate limits for requests.
    pub limits: RateLimits,
    /// The other regions whose halts are in force here. The default is not written, because 0.11.0
    /// could not read a report that contains it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub follow_halts: Follow,
    /// The way in which these halts and ours work together.
    #[serde(default, skip_serializing_if = "is_default")]
    pub halts: Halts,
    /// The regions that may carry messages from and to ours; `None` for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub carriers: Option<BTreeSet<RegionId>>,
    /// The regions with which ours exchanges no messages, orders or answers.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub shut_out: BTreeSet<RegionId>,
    /// The names of each region's nodes.
    #[serde(default, skip_serializing_if = "NodeNames::is_empty")]
    pub nodes: NodeNames,
}

/// The rules of one direction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    /// The rules in order; at most [`RULES_MAX`], each with its own name.
    pub rules: Vec<Rule>,
    /// The default: what to do if no rule matches.
    pub otherwise: Effect,
}

/// The direction of a request, as seen from the region that owns the policy.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Direction {
    /// Out of our region.
    Export,
    /// Into our region.
    Accept,
    /// From one other region to another.
    Transit,
}

/// The effect of a rule.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Effect {
    /// The request is allowed.
    #[default]
    Allow,
    /// The request is denied.
    Deny,
}

/// The verdict of a policy about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict<'p> {
    /// The request is allowed or denied, by this rule, or by the default if no rule matched.
    Ruled(Effect, Option<&'p Rule>),
    /// The policy needs the action of the request to decide.
    WantsAction,
    /// The policy needs to know whether the signature proves the caller.
    WantsProof,
    /// A rule names callers, and the signature does not prove this one.
    Forged,
}

impl Policy {
    /// Returns true if the halts of another region count under this policy.
    #[must_use]
    pub fn follows_halts_of(&self, region: &RegionId) -> bool {
        self.follow_halts.includes(region) && !self.shut_out.contains(region)
    }

    /// Returns the default policy of a region that belongs to another team than the others.
    #[must_use]
    pub fn for_separate_teams() -> Self {
        Self {
            limits: RateLimits {
                answers: Some(SEPARATE_ANSWERS),
                events: Some(SEPARATE_EVENTS),
                ..RateLimits::default()
            },
            follow_halts: Follow::Regions(BTreeSet::new()),
            halts: Halts::Separate,
            carriers: Some(BTreeSet::new()),
            ..Self::default()
        }
    }

    /// Returns true if a region is shut out. Ours never is, so that regions can share a policy file.
    #[must_use]
    pub fn shuts_out(&self, region: &RegionId, ours: &RegionId) -> bool {
        self.shut_out.contains(region) && region != ours
    }

    /// Decides about a request.
    #[must_use]
    pub fn judge(&self, asked: &PolicyRequest<'_>) -> Verdict<'_> {
        self.rules(asked.direction).judge(asked)
    }

    /// Returns the rules of one direction.
    #[must_use]
    pub fn rules(&self, direction: Direction) -> &Rules {
        match direction {
            Direction::Export => &self.export,
            Direction::Accept => &self.accept,
            Direction::Transit => &self.transit,
        }
    }

    /// Returns true if any request in this direction can get this effect. Rules after one that
    /// matches everything never apply.
    #[must_use]
    pub fn may(&self, direction: Direction, effect: Effect) -> bool {
        let Rules { rules, otherwise } = self.rules(direction);
        for rule in rules {
            if rule.effect == effect || rule.matches_all() {
                return rule.effect == effect;
            }
        }
        *otherwise == effect
    }

    /// Returns true if the transit rules allow any request between these two regions.
    #[must_use]
    pub fn may_transit(&self, from: &RegionId, to: &RegionId) -> bool {
        self.may_pass(Direction::Transit, from, to)
    }

    /// Returns true if the rules of one direction allow any request from one region to the other.
    #[must_use]
    pub fn may_pass(&self, direction: Direction, from: &RegionId, to: &RegionId) -> bool {
        let Rules { rules, otherwise } = self.rules(direction);
        for rule in rules.iter().filter(|rule| rule.is_between(from, to)) {
            if rule.effect == Effect::Allow || rule.matches_all_between() {
                return rule.effect == Effect::Allow;
            }
        }
        *otherwise == Effect::Allow
    }

    /// Returns true if any rule names callers. Then signatures of requests may have to be verified.
    #[must_use]
    pub fn names_callers(&self) -> bool {
        let rules = Direction::ALL.iter().flat_map(|direction| &self.rules(*direction).rules);
        rules.into_iter().any(|rule| !rule.callers.is_empty())
    }

    /// Returns true if the halts of a region, which may be `ours`, count under this policy.
    pub(crate) fn counts_halts_of(&self, region: &RegionId, ours: &RegionId) -> bool {
        region == ours || self.follows_halts_of(region)
    }
}

impl Rules {
    fn judge(&self, asked: &PolicyRequest<'_>) -> Verdict<'_> {
        for rule in self.rules.iter().filter(|rule| rule.concerns(asked)) {
            match rule.decide(asked) {
                rule::Decision::Matches => return Verdict::Ruled(rule.effect, Some(rule)),
                rule::Decision::Passes => {}
                rule::Decision::WantsAction => return Verdict::WantsAction,
                rule::Decision::WantsProof => return Verdict::WantsProof,
                rule::Decision::Forged => return Verdict::Forged,
            }
        }
        Verdict::Ruled(self.otherwise, None)
    }
}

impl Direction {
    /// All directions.
    pub const ALL: [Self; 3] = [Self::Export, Self::Accept, Self::Transit];

    /// Returns the word used in files and tables.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Export => "export",
            Self::Accept => "accept",
            Self::Transit => "transit",
        }
    }
}

impl Effect {
    /// Returns the word used in files and tables.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Allow => "allow",
            Self::Deny => "deny",
        }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests;
