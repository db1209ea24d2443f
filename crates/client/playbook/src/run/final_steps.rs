//! Follows the steps after the nodes' last one, such as a webhook that announces a release.
//!
//! The nodes are done before these steps begin, so without a [debt](crate::Debts), a stop could keep them from
//! ever running.

use super::{NodeProgress, Run, SharedStep};
use crate::{FinalSteps, Work};

impl Run {
    /// Finds the final steps of a new run.
    pub(super) fn find_final_steps(&mut self) {
        let mut found = Vec::new();
        self.add_final_steps(&self.playbook.steps, "", &mut found);
        while found.pop_if(|(_, step)| matches!(step.work, Work::Wait(_))).is_some() {}
        self.final_steps = found.into_iter().map(|(path, _)| path).collect();
        if self.pays_only_debts() {
            self.latest_nodes.clone_from(&self.debts.final_steps.latest_nodes);
        }
    }

    fn add_final_steps(
        &self,
        steps: &[SharedStep],
        prefix: &str,
        found: &mut Vec<(String, SharedStep)>,
    ) {
        for step in steps.iter().filter(|step| self.is_due(step)) {
            let path = format!("{prefix}{}", step.name);
            if step.rollout().is_some() || step.concerns_nodes() {
                found.clear();
            } else if let Work::Steps { steps, .. } = &step.work {
                self.add_final_steps(steps, &format!("{path} / "), found);
            } else {
                found.push((path, step.clone()));
            }
        }
    }

    /// Returns true if a run without nodes must skip this step, because an earlier run has had its turn.
    pub(super) fn is_settled(&self, step: &SharedStep, path: &str) -> bool {
        let FinalSteps { steps, is_due, .. } = &self.debts.final_steps;
        let is_owed = *is_due && steps.iter().any(|owed| owed == path);
        self.pays_only_debts()
            && self.is_in_own_steps()
            && !matches!(step.work, Work::Steps { .. })
            && !is_owed
    }

    /// Notes that a step has begun.
    pub(super) fn close_final_step(&mut self, path: &str) {
        if self.is_in_own_steps() && self.final_steps.iter().any(|step| step == path) {
            self.closed_final_steps.insert(path.to_owned());
        }
    }

    /// Notes that a step has failed. If it is a final one, the job owes none of the others either, because they
    /// may depend on it. They all run again when its nodes are retried.
    pub(super) fn close_final_steps_after_failure(&mut self, path: &str) {
        if self.closed_final_steps.contains(path) {
            self.closed_final_steps.extend(self.final_steps.iter().cloned());
        }
    }

    /// Returns the final steps that the job would owe if the run ended now.
    pub(super) fn owed_final_steps(&self) -> FinalSteps {
        let has_done_node = self.node_progress().iter().any(|(node, progress)| {
            *progress == NodeProgress::Complete && !self.failed.contains_key(node)
        });
        // Without such a node, this run adds nothing that an earlier one's final steps have not covered.
        let mut owed = if has_done_node {
            let (steps, latest_nodes) = (self.final_steps.clone(), self.latest_nodes.clone());
            FinalSteps { steps, is_due: true, latest_nodes }
        } else {
            self.debts.final_steps.clone()
        };
        owed.steps
            .retain(|it| self.final_steps.contains(it) && !self.closed_final_steps.contains(it));
        if owed.steps.is_empty() {
            return FinalSteps::default();
        }
        let unfinished = Vec::from_iter(self.unfinished().union(&self.unverified).cloned());
        let has_failed = self.error.is_some() && self.error != self.stopping;
        owed.is_due &= !has_failed && self.alive(&unfinished).is_empty();
        owed
    }
}
