//! Policies in scenarios. They have the main keys of a policy file.

use std::ops::Range;

use antiphon_core::policy::{
    Effect, Follow, Halts, Pattern, Policy, Rate, RateLimits, Rule, Rules,
};
use serde::{Deserialize, Serialize};

use super::{
    error::Fault,
    is_default,
    topology::{Topology, fault},
};

/// The policy of some gateways. Missing keys have the same defaults as in a policy file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PolicySpec {
    /// Regions or gateways.
    pub of: Vec<String>,
    /// The other regions whose halts apply. Default: all data centres.
    pub follow_halts: Option<Vec<String>>,
    /// The way in which the halts of several regions work together.
    #[serde(skip_serializing_if = "is_default")]
    pub halts: Halts,
    /// The regions that may carry messages from and to theirs. Default: all.
    pub carriers: Option<Vec<String>>,
    /// The regions with which theirs exchanges no messages.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shut_out: Vec<String>,
    /// The effects for requests that match no rule.
    #[serde(skip_serializing_if = "is_default")]
    pub default: DefaultSpec,
    /// The rules for requests from their own clients to other regions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub export: Vec<RuleSpec>,
    /// The rules for requests from other regions to their own nodes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<RuleSpec>,
    /// The rules for requests between two other regions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub transit: Vec<RuleSpec>,
    /// The rate limits.
    #[serde(skip_serializing_if = "is_default")]
    pub limits: LimitsSpec,
}

/// The effects for requests that match no rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DefaultSpec {
    /// The effect for requests that leave the region.
    pub export: Effect,
    /// The effect for requests that enter the region.
    pub accept: Effect,
    /// The effect for requests between two other regions.
    pub transit: Effect,
}

/// A rule. An empty list matches everything.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RuleSpec {
    /// The name. Default: the list and the position in it, such as `accept-1`.
    pub name: Option<String>,
    /// The regions from which a request comes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<String>,
    /// The regions to which a request goes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<String>,
    /// The collectives. `*` matches any characters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub collectives: Vec<Pattern>,
    /// The agents. `*` matches any characters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub agents: Vec<Pattern>,
    /// The callers. `*` matches any characters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub callers: Vec<Pattern>,
    /// The effect of the rule.
    pub effect: Effect,
}

/// The rate limits for requests, at each gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LimitsSpec {
    /// The limit for each caller, for requests into the fabric.
    pub caller: Option<Rate>,
    /// The limit for each other region, for requests into this region.
    pub region: Option<Rate>,
}

impl PolicySpec {
    pub(crate) fn policy(&self, span: &Range<usize>, names: &Topology) -> Result<Policy, Fault> {
        let rules = |key: &str, specs: &[RuleSpec], otherwise| {
            let rule = |(index, spec)| one_rule(key, index, spec, span, names);
            let rules = specs.iter().enumerate().map(rule).collect::<Result<_, _>>()?;
            Ok::<_, Fault>(Rules { rules, otherwise })
        };
        let LimitsSpec { caller, region } = self.limits;
        let regions = |key: &str, all: &[String]| {
            all.iter().map(|name| names.region(name, key, span)).collect::<Result<_, Fault>>()
        };
        let follow_halts = match &self.follow_halts {
            None => Follow::default(),
            Some(all) => Follow::Regions(regions("policy.follow_halts", all)?),
        };
        let carriers = self.carriers.as_ref().map(|all| regions("policy.carriers", all));
        Ok(Policy {
            follow_halts,
            carriers: carriers.transpose()?,
            shut_out: regions("policy.shut_out", &self.shut_out)?,
            halts: self.halts,
            export: rules("export", &self.export, self.default.export)?,
            accept: rules("accept", &self.accept, self.default.accept)?,
            transit: rules("transit", &self.transit, self.default.transit)?,
            limits: RateLimits { caller, region, ..RateLimits::default() },
            ..Policy::default()
        })
    }
}

fn one_rule(
    list: &str,
    index: usize,
    spec: &RuleSpec,
    span: &Range<usize>,
    names: &Topology,
) -> Result<Rule, Fault> {
    let regions = |key: &str, all: &[String]| {
        let key = format!("policy.{list}.{key}");
        all.iter().map(|name| names.region(name, &key, span)).collect::<Result<_, Fault>>()
    };
    let (from, to) = (regions("from", &spec.from)?, regions("to", &spec.to)?);
    if list == "transit" && !spec.callers.is_empty() {
        let what = "policy.transit.callers: callers are not verified in transit".to_owned();
        return Err(fault(span, what));
    }
    Ok(Rule {
        name: spec.name.clone().unwrap_or_else(|| format!("{list}-{}", index + 1)),
        from,
        to,
        collectives: spec.collectives.clone(),
        agents: spec.agents.clone(),
        actions: Vec::new(),
        callers: spec.callers.clone(),
        effect: spec.effect,
    })
}
