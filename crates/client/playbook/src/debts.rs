//! The work that a run leaves to the next run of its job, apart from the nodes that it has not changed.
//!
//! A rollout changes `eu`, and is stopped while that region settles. The nodes of `eu` are done, so the next run
//! has only those of `us`. Without a record of the *debt*, it would change them, and `eu` would never be checked.
//!
//! The invariant: no wave begins until the `check` of each earlier wave that has changed a node has passed, in the
//! same run or in an earlier one. A run starts with the debts of its job, pays each at its usual place in the
//! playbook, and returns those that are left. The job only stores them, and removes the nodes that no check can
//! vouch for any more.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Fleet, Group, Name, Wave};

/// The number of a rollout, a region, and the value of a group in that region.
type Place = (usize, Name, Option<Name>);

/// The debts of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Debts {
    /// The waves that have begun and not ended. Limit: one for each node in each rollout.
    pub waves: Vec<OwedWave>,
    /// The steps after the nodes' last one.
    pub final_steps: FinalSteps,
    /// The named regions in which a node has come through its wave, each after the number of its rollout. Later
    /// runs may pass them, even if that node is not done yet.
    pub(crate) tried: BTreeSet<(usize, Name)>,
    /// The places whose waves have begun. Limit: as for `waves`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) begun: BTreeSet<Place>,
}

/// The part of a wave in one region, which must still settle, pass its check, or be confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwedWave {
    /// The number of the rollout in its playbook, from 0. Unlike a name, it survives the renaming of a step.
    pub(crate) rollout: usize,
    /// The region, as the playbook calls it.
    pub region: Name,
    /// The group, if the rollout divides regions by a fact.
    pub group: Option<Group>,
    /// The nodes that may have got a step of the wave.
    pub nodes: BTreeSet<Name>,
    /// The time from which `settle` counts, in milliseconds since 1970.
    pub(crate) changed_ms: u64,
    pub(crate) needs_check: bool,
    pub(crate) needs_confirmation: bool,
}

/// The programs, webhooks and waits that follow the nodes' last step, and have never begun.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalSteps {
    /// The steps in order, each with its outer steps. The last one is not a wait.
    pub steps: Vec<String>,
    /// True if no node had further steps when they were skipped. Otherwise, a run without nodes must not begin them.
    pub is_due: bool,
    /// The nodes of the step before them, which are not done if one of them fails.
    pub(crate) latest_nodes: BTreeSet<Name>,
}

impl Debts {
    /// Returns the waves whose check has not passed.
    pub fn checks(&self) -> impl Iterator<Item = &OwedWave> {
        self.waves.iter().filter(|wave| wave.needs_check)
    }

    /// Removes a node that has failed, was undone or was left out. A wave without nodes owes nothing.
    pub fn remove_node(&mut self, node: &str) {
        self.waves.retain_mut(|wave| {
            wave.nodes.remove(node);
            !wave.nodes.is_empty()
        });
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.waves.is_empty() || !self.final_steps.steps.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the debts of one wave.
    pub(crate) fn of_wave(&self, rollout: usize, wave: &Wave) -> impl Iterator<Item = &OwedWave> {
        self.waves.iter().filter(move |owed| owed.belongs_to(rollout, wave))
    }

    /// Returns true if a node of this wave has got one of its steps, in this run or an earlier one.
    pub(crate) fn has_begun(&self, rollout: usize, wave: &Wave) -> bool {
        places(rollout, wave).any(|place| self.begun.contains(&place))
    }

    /// Adds a debt, or its nodes to the debt of the same place.
    pub(crate) fn add(&mut self, mut new: OwedWave) {
        let is_same = |owed: &OwedWave| {
            (owed.rollout, &owed.region, &owed.group) == (new.rollout, &new.region, &new.group)
        };
        let Some(owed) = self.waves.iter_mut().find(|owed| is_same(owed)) else {
            return self.waves.push(new);
        };
        owed.nodes.extend(std::mem::take(&mut new.nodes));
        owed.changed_ms = new.changed_ms;
        owed.needs_check |= new.needs_check;
        owed.needs_confirmation |= new.needs_confirmation;
    }
}

/// Returns the place of a wave in each of its regions.
pub(crate) fn places(rollout: usize, wave: &Wave) -> impl Iterator<Item = Place> {
    let value = wave.group.as_ref().and_then(|group| group.value.as_ref());
    wave.regions.iter().map(move |region| (rollout, region.clone(), value.cloned()))
}

impl OwedWave {
    /// Returns true if a run on these nodes has one to check: an owed node, or one that joins the wave.
    pub fn can_be_checked_in(&self, fleet: &Fleet) -> bool {
        let is_in_group = |node: &Name| {
            self.group.as_ref().is_none_or(|it| fleet.fact(&it.fact, node) == it.value.as_ref())
        };
        fleet.regions.iter().any(|(node, region)| {
            *region == self.region && (self.nodes.contains(node) || is_in_group(node))
        })
    }

    /// Returns the value of the group's fact.
    pub(crate) fn group_value(&self) -> Option<&Name> {
        self.group.as_ref()?.value.as_ref()
    }

    pub(crate) fn belongs_to(&self, rollout: usize, wave: &Wave) -> bool {
        self.rollout == rollout
            && wave.regions.contains(&self.region)
            && wave.group.as_ref().is_none_or(|group| group.value.as_ref() == self.group_value())
    }
}
