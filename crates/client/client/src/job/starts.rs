//! The work that `--wait` has started on nodes, so that a later command can fetch its result.
//!
//! A node passes through these records:
//!
//! | moment | state | [`Start`] |
//! |---|---|---|
//! | before the request is published | silent | the client's time, which limits how long the node holds a slot |
//! | the node has accepted it | running | also the node's own time or a handle, by which its work is recognised |
//! | the node has stopped replying | silent | also the time of its last reply; a later command polls it again |
//! | the result is known | done or failed | none |
//!
//! If a command is killed between the first two, the node stays silent until a person retries it.

use std::collections::BTreeMap;
use std::time::Duration;

use antiphon_wire::{Identity, RequestId};
use serde::{Deserialize, Serialize};

use super::labels::by_value;
use super::record::{Names, Record};
use super::{Acting, Job, JobError, NodeResult, Progress, State, millis};

/// The start of the work on a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Start {
    /// The time of the request on the client's clock, in milliseconds since 1970.
    pub(crate) sent_ms: u64,
    /// `None` until the node has accepted work that continues in the background.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) acceptance: Option<Acceptance>,
    /// The time of the node's last reply, if its result is unknown. Later commands count its silence from
    /// then. Without an acceptance, it shows that the work has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last_reply_ms: Option<u64>,
}

/// The facts by which polls find the work that a node has accepted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Acceptance {
    PuppetRun(AcceptedRun),
    /// A command of `shell start`.
    Command {
        handle: String,
    },
}

/// The facts by which the Puppet run that a node has accepted is recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct AcceptedRun {
    /// The time of the reply on the node's clock, in seconds since 1970.
    pub(crate) initiated_at: u64,
    /// The longest time for which Puppet may sleep before the run.
    pub(crate) splay_seconds: u64,
    /// True once a poll has shown Puppet applying a catalog. A run that then leaves no summary has failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_appeared: bool,
    /// The end of an earlier run that was later than the node's clock, because that clock was set back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) future_lastrun: Option<u64>,
}

impl Start {
    /// Returns the start for a request that is about to be sent.
    pub(crate) fn now() -> Self {
        Self::at(super::now_ms())
    }

    pub(crate) fn at(sent_ms: u64) -> Self {
        Self { sent_ms, acceptance: None, last_reply_ms: None }
    }
}

/// Returns one record for each start that these nodes have.
pub(super) fn records(starts: &BTreeMap<Identity, Start>) -> impl Iterator<Item = Record> {
    by_value(starts.iter().map(|(node, start)| (node.clone(), start)))
        .into_iter()
        .map(|(start, nodes)| Record::Started { start: start.clone(), nodes: Names(nodes) })
}

impl Progress {
    /// Returns true if a later command can fetch the result of a node's work.
    pub(crate) fn is_followable(&self, node: &Identity) -> bool {
        self.starts.get(node).is_some_and(|start| start.acceptance.is_some())
    }

    /// Returns the number of such nodes in a state.
    pub(crate) fn followable(&self, state: State) -> usize {
        let followable = self.starts.keys().filter(|node| self.is_followable(node));
        followable.filter(|node| self.state(node) == Some(state)).count()
    }
}

impl Job {
    /// Makes the command responsible for the nodes whose work earlier ones have started, and returns them.
    pub(crate) fn take_over_starts(&mut self) -> Vec<(Identity, Start, State)> {
        self.current.extend(self.progress.starts.keys().cloned());
        let starts = self.progress.starts.iter();
        starts
            .filter_map(|(node, start)| {
                Some((node.clone(), start.clone(), self.progress.state(node)?))
            })
            .collect()
    }

    /// Adds nodes to those that the command is about to ask, in place of disabled or missed ones.
    pub(crate) fn add_substitutes(&mut self, nodes: &[Identity]) -> Result<(), JobError> {
        self.current.extend(nodes.iter().cloned());
        self.add_nodes_as_missed(nodes)
    }

    /// Notes that the request with this id starts the work. All others are polls, which change nothing.
    pub(crate) fn expect_start(&mut self, id: &RequestId) {
        if matches!(self.acting, Acting::Followed(_)) {
            self.acting = Acting::Followed(Some(id.clone()));
        }
    }

    /// Notes that a node is at work. The next write includes that, as it does the following changes.
    pub(crate) fn set_running(&mut self, node: &Identity, acceptance: Acceptance) {
        let Some(start) = self.progress.starts.get_mut(node) else { return };
        (start.acceptance, start.last_reply_ms) = (Some(acceptance), None);
        self.unsaved.starts.insert(node.clone(), start.clone());
        self.note(node.clone(), State::Running.into());
    }

    /// Notes the time of the last reply from a node whose result is unknown.
    pub(crate) fn set_last_reply(&mut self, node: &Identity, at: Duration) {
        let Some(start) = self.progress.starts.get_mut(node) else { return };
        start.last_reply_ms = Some(millis(at));
        self.unsaved.starts.insert(node.clone(), start.clone());
    }

    /// Notes that a node was offline in its turn. The job then waits for it like for one that the search has
    /// missed.
    pub(crate) fn set_missed(&mut self, node: &Identity) {
        self.note(node.clone(), State::Missed.into());
        self.current.remove(node);
    }

    /// Sets the state of a node whose work the command follows.
    pub(crate) fn set_followed_state(&mut self, node: &Identity, result: NodeResult) {
        self.note(node.clone(), result);
    }

    /// Notes that a node has not run Puppet because it is disabled.
    pub(crate) fn set_disabled(&mut self, node: &Identity, message: String) {
        self.progress.apply(&Record::Disabled(Names(vec![node.clone()])));
        self.unsaved.set_disabled(node);
        self.note_message(node, &message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_starts_keep_their_meaning() {
        // The first is as 0.9.0 has written it.
        let run = r#"{"sent_ms":1799088772392,"acceptance":{"initiated_at":1799088772,"splay_seconds":0}}"#;
        let command = r#"{"sent_ms":1799088772392,"acceptance":{"handle":"h"},"last_reply_ms":1799088773000}"#;

        let starts = [run, command].map(|text| serde_json::from_str::<Start>(text).unwrap());

        assert!(matches!(starts[0].acceptance, Some(Acceptance::PuppetRun(_))));
        assert!(matches!(starts[1].acceptance, Some(Acceptance::Command { .. })));
        assert_eq!(starts.map(|start| serde_json::to_string(&start).unwrap()), [run, command]);
    }
}
