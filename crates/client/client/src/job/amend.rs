//! The decisions of a person about a job: to ask nodes once more, or to go on without them.

use std::collections::BTreeMap;

use antiphon_wire::Identity;

use super::record::{Names, Record};
use super::{Job, JobError, Reason, Scope, State};

impl Job {
    /// Lets the next run ask nodes once more, by their names. They must have been asked.
    pub(crate) fn retry(&mut self, nodes: Vec<Identity>) -> Result<(), JobError> {
        self.store_and_apply_records(Vec::from_iter(
            (!nodes.is_empty()).then_some(Record::Retried(Names(nodes))),
        ))
    }

    /// Lets a held job ask nodes again.
    pub(crate) fn end_hold(&mut self) -> Result<(), JobError> {
        self.store_and_apply_records(Vec::from_iter(
            self.progress.hold.as_ref().map(|_| Record::HoldEnded),
        ))
    }

    /// Forgets an interrupted run that can no longer be resumed. Its nodes stay silent.
    pub(crate) fn abandon_run(&mut self, run: String) -> Result<(), JobError> {
        self.store_and_apply_records(vec![Record::RunEnded(run)])
    }

    /// Lets the job finish without these nodes.
    pub(crate) fn dismiss(&mut self, mut nodes: Vec<Identity>) -> Result<(), JobError> {
        nodes.retain(|node| self.progress.is_open(node));
        self.store_and_apply_records(self.progress.change(
            nodes,
            State::LeftOut(Reason::Dismissed),
            |_| true,
        ))
    }

    /// Returns the nodes of a region that keep the job open.
    pub(crate) fn open_nodes_in(&self, region: &str) -> Vec<Identity> {
        let open = self.progress.open_nodes();
        open.filter(|node| self.progress.regions.of(node) == Some(region)).cloned().collect()
    }

    /// Stops the search in a region, if it is still open.
    pub(crate) fn dismiss_region(&mut self, region: &str) -> Result<(), JobError> {
        // Before the first search, a record of gaps would end the search in all other regions too.
        if self.progress.scope == Scope::Everywhere || !self.progress.scope.contains(region) {
            return Ok(());
        }
        let closed = BTreeMap::from([(region.to_owned(), None)]);
        self.store_and_apply_records(vec![
            Record::RegionDismissed(region.to_owned()),
            Record::Regions(closed),
        ])
    }
}
