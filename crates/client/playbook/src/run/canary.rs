//! Keeps a rollout from passing a region in which no node has got the change.
//!
//! Nodes that are offline, or on which Puppet is disabled, do not count towards `stop_at`, and `allow_failed` may
//! remove others before the rollout begins. If that happens to a whole region that `regions` names, the later
//! waves would get a change that the author wanted to see there first. The region's `check` does not prevent
//! that, because it has no node to fail on.

use super::{Frame, Run, asking::Asking, rolling::Rolling};
use crate::{Fleet, Name, Revision, Rollout, Setup, Wanted, Wave};

/// A region that the waves after it depend on.
#[derive(Debug)]
pub(super) struct Canary {
    region: Name,
    /// Its nodes in the rollout. There may be none, if all are offline or have failed in an earlier run.
    nodes: Vec<Name>,
    /// The index of the first wave after it.
    next_wave: usize,
}

/// Returns the required regions among those that a rollout names. `nodes` includes those that have left the run.
pub(super) fn canaries(
    rollout: &Rollout,
    setup: &Setup,
    nodes: &[Name],
    waves: &[Wave],
) -> Vec<Canary> {
    let required = setup.required_regions.iter().filter(|region| rollout.names_region(region));
    let canary = |region: &Name| {
        let is_earlier = |wave: &&Wave| {
            wave.regions.iter().all(|other| turn(rollout, other) <= turn(rollout, region))
        };
        // The region has no wave if an earlier step has missed its nodes.
        let own_end = waves.iter().rposition(|wave| wave.regions.contains(region)).map(|it| it + 1);
        Canary {
            region: region.clone(),
            nodes: nodes_in(region, &setup.fleet, nodes),
            next_wave: own_end.unwrap_or_else(|| waves.iter().take_while(is_earlier).count()),
        }
    };
    required.map(canary).collect()
}

impl Run {
    /// Returns an error message if the next wave must not begin, because it lacks the nodes of an earlier one.
    pub(super) fn check_canaries(&self, rolling: &Rolling) -> Option<String> {
        let (index, path) = (rolling.wave_ahead()?, &rolling.path);
        if rolling.is_about_to_settle()
            && let Some(region) = self.region_without_node_to_check(rolling)
        {
            return Some(format!(
                "{path}: no node is left for the check of {region}, which an earlier run has changed; rerun the playbook when one is back"
            ));
        }
        let place = rolling.next_wave_with_nodes(index)?.place();
        let is_lost = |canary: &&Canary| {
            canary.next_wave <= index
                && !self.debts.tried.contains(&(rolling.number, canary.region.clone()))
                && !canary.nodes.iter().any(|node| self.may_get_change(node))
        };
        let Canary { region, nodes, .. } = rolling.canaries.iter().find(is_lost)?;
        let allow = format!("add --allow-missing-regions {region}");
        Some(if !nodes.iter().all(|node| self.missed.contains(node)) {
            format!(
                "{path}: no node of {region} could be given the change, so {place} was not changed; repair and retry these nodes, or dismiss them, or {allow}"
            )
        } else if nodes.is_empty() && self.setup.rules.revision >= Revision::V0_12 {
            format!(
                "{path}: all nodes of {region} were missed, or have not passed an earlier run, so {place} was not changed; rerun the playbook when they are back or retried, or dismiss them, or {allow}"
            )
        } else {
            format!(
                "{path}: all nodes of {region} were missed, so {place} was not changed; rerun the playbook when {region} is back, or {allow}"
            )
        })
    }

    /// Returns true if a node has the change of the current rollout, or may still get it.
    pub(super) fn may_get_change(&self, node: &Name) -> bool {
        // Until 0.11.0, only missed nodes stopped a rollout, and the journals of those runs continue accordingly.
        let has_failed = self.setup.rules.revision >= Revision::V0_12
            && self.failed.contains_key(node)
            && !self.had_change.contains(node);
        !has_failed && !self.missed.contains(node)
    }

    /// Notes the nodes that have refused the last change of their batch, because they had it already.
    pub(super) fn note_nodes_with_change(&mut self, asking: &Asking) {
        let mut lists = self.stack.iter().rev().map_while(|frame| match frame {
            Frame::List(list) => Some(list),
            Frame::Rolling(_) => None,
        });
        let has_further_change =
            lists.any(|list| list.remaining().iter().any(|it| self.is_due(it) && it.may_change()));
        if self.is_on_batch(asking) && !has_further_change {
            self.had_change.extend(asking.already_so.iter().cloned());
        }
    }
}

/// Returns the position of a region in `regions`.
fn turn(rollout: &Rollout, region: &Name) -> Option<usize> {
    let names =
        |wanted: &Wanted| matches!(wanted, Wanted::Regions(names) if names.contains(region));
    let rest = || rollout.regions.iter().position(|wanted| *wanted == Wanted::Rest);
    rollout.regions.iter().position(names).or_else(rest)
}

fn nodes_in(region: &Name, fleet: &Fleet, nodes: &[Name]) -> Vec<Name> {
    nodes.iter().filter(|node| fleet.region(node) == Some(region)).cloned().collect()
}
