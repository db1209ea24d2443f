//! The states of a node in a job, and their numbers.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of a node in a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    Done,
    /// The node has reported a failure.
    Failed,
    /// The node has not failed, but its playbook has ended early and has undone its steps.
    Undone,
    /// The node has passed all steps that it got, but its playbook has ended early.
    Passed,
    /// The node was asked and has not answered. It may have acted.
    Silent,
    /// The node has started a task, a Puppet run or a shell command, and its result is not known yet.
    Running,
    /// The job is meant for the node, which has not been asked, or is to be asked once more.
    Missed,
    /// The node was absent during a search with a filter. Only its return shows whether it matches.
    Absent,
    LeftOut(Reason),
}

/// The reason why a job goes on without a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    /// The node is on a list of `--except`.
    Listed,
    /// A person has dismissed the node with `antiphon jobs dismiss`.
    Dismissed,
    /// The node is alive, and does not match the job's filter.
    Unmatched,
    /// An export rule of the client's region keeps the action from the node.
    Unexported,
}

/// The number of a job's nodes in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeCounts {
    /// Nodes that have acted with success.
    pub done: usize,
    /// Nodes that have reported a failure, or whose steps were undone.
    pub failed: usize,
    /// Nodes that were asked and have not answered. They may have acted.
    pub silent: usize,
    /// Nodes that have started a task, a Puppet run or a shell command, and whose result is not known yet.
    pub running: usize,
    /// Nodes that have not been asked yet, or are to be asked once more.
    pub missed: usize,
    /// Nodes that the user leaves out or has dismissed, and nodes that no longer match.
    pub left_out: usize,
}

impl State {
    /// Returns true if the job waits for a chance to ask the node.
    pub(crate) fn is_waiting(self) -> bool {
        matches!(self, Self::Missed | Self::Absent)
    }

    /// Returns true if the node has left the job without a person's decision. A later search that finds it
    /// treats it like a new one.
    pub(crate) fn has_dropped_out(self) -> bool {
        matches!(self, Self::LeftOut(Reason::Unmatched | Reason::Unexported))
    }

    /// Returns true if the node keeps the job from being finished.
    pub(crate) fn is_open(self) -> bool {
        !matches!(self, Self::Done | Self::LeftOut(_))
    }
}

impl NodeCounts {
    /// Adds nodes. Those that have passed are in none of the counts.
    pub(super) fn add(&mut self, state: State, nodes: usize) {
        *match state {
            State::Done => &mut self.done,
            State::Failed | State::Undone => &mut self.failed,
            State::Passed => return,
            State::Silent => &mut self.silent,
            State::Running => &mut self.running,
            State::Missed | State::Absent => &mut self.missed,
            State::LeftOut(_) => &mut self.left_out,
        } += nodes;
    }
}
