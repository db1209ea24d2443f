//! Shows what an interrupted run has done with the nodes that it has reserved.
//!
//! The job's file has these nodes as silent until the run ends, so that no other run asks them. Their true states
//! come from the run's journal, and must never be stored: a node that is shown as missed would get its steps twice.

use antiphon_playbook::Debts;
use antiphon_wire::Identity;

use super::record::{Label, Names, Record};
use super::{Job, NodeResult, Progress, Remark, State};

/// The results of a run that has not ended.
#[derive(Debug)]
pub(crate) struct RunSoFar {
    pub(crate) results: Vec<(Identity, NodeResult)>,
    pub(crate) debts: Debts,
}

impl Progress {
    /// Replaces a reservation by the results so far.
    pub(crate) fn show_run(&mut self, RunSoFar { results, debts }: RunSoFar) {
        self.debts = debts;
        for (node, NodeResult { state, message, remark }) in results {
            if self.state(&node) != Some(State::Silent) {
                continue;
            }
            let nodes = Names(vec![node]);
            self.apply(&Record::of(state, nodes.0.clone()));
            if !message.is_empty() {
                self.apply(&Record::Message(Label { text: message, nodes: nodes.clone() }));
            }
            if let Some(remark) = remark {
                self.apply(&Record::Remarked { remark, nodes });
            }
        }
    }

    /// Returns the missed nodes that an interrupted run has reserved, and has not changed.
    pub(crate) fn untouched(&self) -> impl Iterator<Item = &Identity> {
        self.nodes_with(Remark::Untouched)
    }
}

impl Job {
    /// Does the same as [`Progress::show_run`]. The command must not choose or change nodes afterwards.
    pub(crate) fn show_run(&mut self, run: RunSoFar) {
        self.progress.show_run(run);
    }
}
