//! The checks and final steps that the job of a playbook still owes. See [`Debts`].

use std::collections::BTreeSet;

use antiphon_playbook::Debts;

use super::record::Record;
use super::{Job, JobError, Progress, State};

impl Progress {
    /// Returns the regions with a wave whose check has not passed.
    pub(crate) fn owed_checks(&self) -> BTreeSet<&str> {
        self.debts.checks().map(|wave| &*wave.region).collect()
    }

    /// Returns the final steps that have never begun. They would have nothing to conclude without a done node.
    pub(crate) fn owed_steps(&self) -> &[String] {
        if self.count(|state| state == State::Done) > 0 {
            &self.debts.final_steps.steps
        } else {
            &[]
        }
    }

    /// Returns true if a check or a final step keeps the job from being finished.
    pub(crate) fn has_debts(&self) -> bool {
        self.debts.checks().next().is_some() || !self.owed_steps().is_empty()
    }

    /// Returns the record that replaces the debts, unless they stay the same.
    pub(super) fn change_debts(&self, debts: Debts) -> Option<Record> {
        if debts == self.debts { None } else { Some(Record::Debts(debts)) }
    }
}

impl Job {
    pub(crate) fn set_debts(&mut self, debts: Debts) -> Result<(), JobError> {
        self.store_and_apply_records(Vec::from_iter(self.progress.change_debts(debts)))
    }

    /// Lets the job continue without the check and the confirmation of a region.
    pub(crate) fn cancel_debts_of(&mut self, region: &str) -> Result<(), JobError> {
        let mut debts = self.progress.debts.clone();
        debts.waves.retain(|wave| &*wave.region != region);
        self.set_debts(debts)
    }
}
