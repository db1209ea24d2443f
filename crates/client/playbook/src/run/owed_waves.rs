//! Keeps the [debts](crate::Debts) of the waves current, from a wave's first step until its confirmation.

use std::{collections::BTreeSet, time::Duration};

use super::{Frame, Run, Setup, list::List, rolling::Rolling};
use crate::{Confirm, Debts, Name, OwedWave, Playbook, Revision, Rollout, Wave, remaining_waves};

/// Returns the debts of a run's job, without those for which its playbook no longer has a rollout or a check.
pub(super) fn applicable_debts(playbook: &Playbook, setup: &Setup) -> Debts {
    let (mut debts, steps) = (setup.debts.clone(), playbook.rollouts());
    debts.waves.retain_mut(|owed| {
        let rollout = steps.get(owed.rollout).and_then(|step| step.rollout());
        owed.needs_check &= rollout.is_some_and(|rollout| !rollout.check.is_empty());
        rollout.is_some()
    });
    debts
}

/// A wave, with its place in its playbook.
pub(super) struct PlacedWave<'a> {
    pub(super) rollout: &'a Rollout,
    /// The number of the rollout.
    pub(super) number: usize,
    pub(super) wave: &'a Wave,
    pub(super) is_first: bool,
}

impl PlacedWave<'_> {
    pub(super) fn needs_confirmation(&self) -> bool {
        match self.rollout.confirm {
            Confirm::Never => false,
            Confirm::First => self.is_first,
            Confirm::Each => true,
        }
    }
}

impl Run {
    /// Returns the debts that a run which has not started may leave if it is killed.
    pub fn possible_debts(&self) -> Debts {
        let mut debts = self.debts();
        if self.pays_only_debts() {
            return debts;
        }
        let fleet = &self.setup.fleet;
        let nodes: Vec<_> = fleet.sets.values().flatten().cloned().collect();
        for (number, step) in self.playbook.rollouts().iter().enumerate() {
            let Some(rollout) = step.rollout() else { continue };
            for (index, wave) in remaining_waves(rollout, fleet, &nodes).iter().enumerate() {
                let placed = PlacedWave { rollout, number, wave, is_first: index == 0 };
                self.debts_of(&placed, &wave.nodes).into_iter().for_each(|it| debts.add(it));
            }
        }
        debts.final_steps.steps.clone_from(&self.final_steps);
        debts.final_steps.is_due = false;
        debts
    }

    /// Returns what a wave owes in each region if these nodes have just got one of its steps.
    fn debts_of(&self, placed: &PlacedWave<'_>, nodes: &[Name]) -> Vec<OwedWave> {
        let Rollout { check, settle, .. } = placed.rollout;
        if check.is_empty() && settle.is_zero() && !placed.needs_confirmation() {
            return Vec::new();
        }
        let in_region = |region: &Name| OwedWave {
            rollout: placed.number,
            region: region.clone(),
            group: placed.wave.group.clone(),
            nodes: self.in_region(nodes, region).into_iter().collect(),
            changed_ms: self.now_ms(),
            needs_check: !check.is_empty(),
            needs_confirmation: placed.needs_confirmation(),
        };
        placed.wave.regions.iter().map(in_region).filter(|owed| !owed.nodes.is_empty()).collect()
    }

    /// Notes the nodes of the current batch among those that have got a step.
    pub(super) fn owe_wave(&mut self, reached: &BTreeSet<Name>) {
        let Some(rolling) = self.rolling() else { return };
        let Some(placed) = rolling.placed_wave() else { return };
        let mut nodes = rolling.batch.nodes.clone();
        nodes.retain(|node| reached.contains(node));
        if nodes.is_empty() {
            return;
        }
        let begun: Vec<_> = crate::debts::places(placed.number, placed.wave).collect();
        for owed in self.debts_of(&placed, &nodes) {
            self.debts.add(owed);
        }
        self.debts.begun.extend(begun);
    }

    /// Returns the nodes that an earlier run has changed in a wave, and that this run has for the check.
    pub(super) fn nodes_to_check(&self, number: usize, wave: &Wave) -> Vec<Name> {
        let own: BTreeSet<_> = wave.nodes.iter().collect();
        let owed = self.debts.of_wave(number, wave).flat_map(|owed| &owed.nodes);
        let in_run = owed.filter(|node| self.setup.fleet.region(node).is_some());
        in_run.filter(|node| !own.contains(node)).cloned().collect()
    }

    /// Begins to settle the current wave, and returns how long that takes.
    pub(super) fn begin_to_settle(&mut self, rolling: &Rolling) -> Duration {
        let Some(PlacedWave { rollout, number, wave, .. }) = rolling.placed_wave() else {
            return Duration::ZERO;
        };
        let now_ms = self.now_ms();
        let debts = self.debts.waves.iter_mut().filter(|owed| owed.belongs_to(number, wave));
        if rolling.has_changes() {
            debts.for_each(|owed| owed.changed_ms = now_ms);
            return rollout.settle;
        }
        let changed_ms = debts.map(|owed| owed.changed_ms).max().unwrap_or_default();
        // Whole seconds are easier to read, and the fraction only makes the pause longer.
        rollout.settle.saturating_sub(Duration::from_secs(now_ms.saturating_sub(changed_ms) / 1000))
    }

    /// Notes that a step of the current check, if there is one, has ended without a result.
    pub(super) fn note_inconclusive_check(&mut self) {
        for frame in &mut self.stack {
            if let Frame::List(list) = frame {
                list.is_inconclusive |= list.region.is_some();
            }
        }
    }

    /// Ends a check in which no step has failed. It has passed, unless a stop or a crash has cut a step short.
    pub(super) fn conclude_check(&mut self, list: &List, region: &Name) {
        let stop = self.is_stopped();
        let Some(Frame::Rolling(rolling)) = self.stack.last_mut() else { return };
        if list.is_inconclusive {
            // The journals of earlier releases continue with the next wave.
            if self.setup.rules.revision >= Revision::V0_12 {
                rolling.fail(
                    stop.unwrap_or_else(|| format!("{}: its result is unknown", list.around)),
                );
            }
            return;
        }
        let Some(PlacedWave { number, wave, .. }) = rolling.placed_wave() else { return };
        for owed in &mut self.debts.waves {
            owed.needs_check &= !(owed.region == *region && owed.belongs_to(number, wave));
        }
    }

    /// Notes that the current wave has settled and passed all its checks. Returns true if it must be confirmed
    /// before a further one begins.
    pub(super) fn complete_wave(&mut self, rolling: &Rolling) -> bool {
        let Some(placed) = rolling.placed_wave() else { return false };
        let PlacedWave { rollout, number, wave, .. } = placed;
        for node in rolling.checked_nodes() {
            if let Some(region) = self.setup.fleet.region(node)
                && rollout.names_region(region)
                && self.may_get_change(node)
            {
                self.debts.tried.insert((number, region.clone()));
            }
        }
        self.debts.waves.retain(|owed| owed.needs_confirmation || !owed.belongs_to(number, wave));
        (rolling.has_changes() && placed.needs_confirmation())
            || self.debts.of_wave(number, wave).next().is_some()
    }

    /// Returns a region of the current wave whose check the job owes, and in which no node is left for it. That
    /// check would pass without a look at the changed nodes.
    pub(super) fn region_without_node_to_check(&self, rolling: &Rolling) -> Option<Name> {
        let PlacedWave { rollout, number, wave, .. } = rolling.placed_wave()?;
        let available = self.alive(&Vec::from_iter(rolling.checked_nodes().cloned()));
        let lost = self.setup.debts.of_wave(number, wave).find(|owed| {
            owed.needs_check
                && !rollout.check.is_empty()
                && self.in_region(&available, &owed.region).is_empty()
                && owed.nodes.iter().any(|node| !self.failed.contains_key(node))
        });
        lost.map(|owed| owed.region.clone())
    }

    /// Returns the time in milliseconds since 1970.
    fn now_ms(&self) -> u64 {
        let elapsed_ms = self.now.as_millis().try_into().unwrap_or(u64::MAX);
        self.setup.started_ms.unwrap_or_default().saturating_add(elapsed_ms)
    }
}
