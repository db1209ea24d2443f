//! The policy of a real gateway in a scenario.

use std::collections::BTreeSet;

use antiphon_core::{
    RegionId,
    policy::{Effect, Policy, Rule, Rules},
};
use antiphon_sim::{DefaultSpec, PolicySpec, RuleSpec};

use super::fabric::KnownFabric;

/// Returns the parts of a policy that decide which regions a request reaches.
pub(super) fn spec(fabric: &KnownFabric<'_>, policy: &Policy) -> PolicySpec {
    let rules = |rules: &Rules| rules.rules.iter().filter_map(|it| rule(fabric, it)).collect();
    PolicySpec {
        carriers: policy.carriers.as_ref().map(|carriers| known(fabric, carriers)),
        shut_out: known(fabric, &policy.shut_out),
        default: DefaultSpec {
            export: policy.export.otherwise,
            accept: policy.accept.otherwise,
            transit: policy.transit.otherwise,
        },
        export: rules(&policy.export),
        accept: rules(&policy.accept),
        transit: rules(&policy.transit),
        ..PolicySpec::default()
    }
}

/// Returns true if a rule names callers or actions. Simulated clients stand for any user, and send
/// no action.
pub(super) fn is_personal(rule: &Rule) -> bool {
    !rule.callers.is_empty() || !rule.actions.is_empty()
}

/// Returns a rule, or `None` if it decides about no simulated request. Simulated clients get what any
/// caller and action would get at best.
fn rule(fabric: &KnownFabric<'_>, rule: &Rule) -> Option<RuleSpec> {
    let (from, to) = (known(fabric, &rule.from), known(fabric, &rule.to));
    // A list without its unknown regions may be empty, and would then match all regions.
    let is_for_others =
        from.is_empty() != rule.from.is_empty() || to.is_empty() != rule.to.is_empty();
    if is_for_others || (is_personal(rule) && rule.effect == Effect::Deny) {
        return None;
    }
    Some(RuleSpec {
        name: Some(rule.name.clone()),
        from,
        to,
        collectives: rule.collectives.clone(),
        agents: rule.agents.clone(),
        callers: Vec::new(),
        effect: rule.effect,
    })
}

/// Returns the names of those regions that are in the scenario.
fn known(fabric: &KnownFabric<'_>, regions: &BTreeSet<RegionId>) -> Vec<String> {
    let known = regions.iter().filter(|region| fabric.regions.contains_key(region));
    known.map(ToString::to_string).collect()
}
