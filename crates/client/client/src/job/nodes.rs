//! The nodes of a job: their states, and whether they were ever asked. Pure.

use std::collections::BTreeMap;

use antiphon_wire::Identity;

use super::record::{Names, Record};
use super::state::State;

/// The nodes by name. Limit: [`NODES_MAX`](super::record::NODES_MAX).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Nodes {
    nodes: BTreeMap<Identity, Node>,
    /// The number of nodes in each state that has some, because it is read before each batch.
    counts: BTreeMap<State, usize>,
    /// The number of the failed nodes on which Puppet is disabled.
    disabled: usize,
    /// The number of the waiting nodes that were retried after a failure.
    retried_failures: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Node {
    state: State,
    /// The fate of its latest request. The state no longer shows that after a retry or a dismissal.
    past: Past,
    /// True if it was retried although an earlier request may have changed it. A later failure does not
    /// disprove that: a second `puppet disable` fails because the first one has worked.
    has_earlier_change: bool,
    /// True if it has failed only because Puppet is disabled.
    is_disabled: bool,
    /// True if it was retried after a failure, and has no new result.
    is_retried_failure: bool,
}

impl Node {
    fn waits_for_retry(self) -> bool {
        self.is_retried_failure && self.state.is_waiting()
    }
}

/// The fate of the latest request to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Past {
    NeverAsked,
    /// The node has not reported a result, and may act until the request expires.
    Unanswered,
    /// The node has passed some steps of a playbook, which were not undone.
    Partial,
    Answered,
}

impl Nodes {
    pub(super) fn set(&mut self, name: &Identity, state: State) {
        let before = self.remove(name);
        let past = match (before, state) {
            (_, State::Done | State::Failed | State::Undone) => Past::Answered,
            (_, State::Passed) => Past::Partial,
            (_, State::Running) | (Some(Node { state: State::Silent, .. }), State::LeftOut(_)) => {
                Past::Unanswered
            }
            // A playbook marks all its nodes as silent at its start, and at its end as missed again if
            // they got no request. So silence alone does not show that a node was asked.
            (before, State::Silent | State::Missed | State::Absent | State::LeftOut(_)) => {
                before.map_or(Past::NeverAsked, |node| node.past)
            }
        };
        let has_earlier_change =
            state != State::Done && before.is_some_and(|node| node.has_earlier_change);
        let is_retried_failure = (state.is_waiting() || state == State::Silent)
            && before.is_some_and(|node| node.is_retried_failure);
        let node = Node { state, past, has_earlier_change, is_disabled: false, is_retried_failure };
        self.retried_failures += usize::from(node.waits_for_retry());
        self.nodes.insert(name.clone(), node);
        *self.counts.entry(state).or_default() += 1;
    }

    /// Lets a node count as failed. The request has had no effect, so the node counts as never asked, and
    /// takes no place within `--limit`, unless it had been retried after an earlier request.
    pub(super) fn set_disabled(&mut self, name: &Identity) {
        let was_retried = |node: &Node| node.past == Past::Answered || node.has_earlier_change;
        let past = if self.nodes.get(name).is_some_and(was_retried) {
            Past::Answered
        } else {
            Past::NeverAsked
        };
        self.set(name, State::Failed);
        self.nodes
            .entry(name.clone())
            .and_modify(|node| *node = Node { past, is_disabled: true, ..*node });
        self.disabled += 1;
    }

    pub(super) fn disabled(&self) -> usize {
        self.disabled
    }

    pub(super) fn is_disabled(&self, name: &Identity) -> bool {
        self.nodes.get(name).is_some_and(|node| node.is_disabled)
    }

    /// Lets a node that was asked count as missed again. `is_failure` is true if it has counted against a stop rule.
    pub(super) fn retry(&mut self, name: &Identity, is_failure: bool) {
        let (past, has_earlier_change) = (self.past(name), self.may_have_changed(name));
        if let Some(node) = self.nodes.get_mut(name) {
            let is_retried_failure =
                if node.state.is_waiting() { node.is_retried_failure } else { is_failure };
            *node = Node { past, has_earlier_change, is_retried_failure, ..*node };
        }
        self.set(name, State::Missed);
    }

    pub(super) fn retried_failures(&self) -> usize {
        self.retried_failures
    }

    pub(super) fn waits_for_retry(&self, name: &Identity) -> bool {
        self.nodes.get(name).is_some_and(|node| node.waits_for_retry())
    }

    pub(super) fn forget(&mut self, name: &Identity) {
        self.remove(name);
    }

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(super) fn state(&self, name: &str) -> Option<State> {
        self.nodes.get(name).map(|node| node.state)
    }

    /// Returns the fate of the latest request to a node.
    pub(super) fn past(&self, name: &Identity) -> Past {
        match self.nodes.get(name) {
            None => Past::NeverAsked,
            Some(Node { state: State::Silent, .. }) => Past::Unanswered,
            Some(node) => node.past,
        }
    }

    /// Returns true if some request may have changed a node, although the node has not succeeded.
    pub(super) fn may_have_changed(&self, name: &Identity) -> bool {
        matches!(self.past(name), Past::Unanswered | Past::Partial)
            || self.nodes.get(name).is_some_and(|node| node.has_earlier_change)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Identity, State)> {
        self.nodes.iter().map(|(name, node)| (name, node.state))
    }

    /// Returns the states that have nodes, with their numbers.
    pub(super) fn counts(&self) -> impl Iterator<Item = (State, usize)> {
        self.counts.iter().map(|(state, count)| (*state, *count))
    }

    /// Returns records whose sum is these nodes.
    pub(super) fn records(&self) -> Vec<Record> {
        // Records store only states. To restore a node's `past`, first record a state that sets it.
        let earlier_states = self.nodes.iter().filter_map(|(name, node)| {
            let earlier = match (node.state, node.past) {
                (
                    State::Done | State::Failed | State::Undone | State::Passed | State::Running,
                    _,
                )
                | (_, Past::NeverAsked) => return None,
                (_, Past::Unanswered) => State::Running,
                (_, Past::Partial) => State::Passed,
                (_, Past::Answered) => State::Failed,
            };
            Some((name.clone(), earlier))
        });
        let mut records = Record::for_all(earlier_states);
        let retried = self.nodes.iter().filter(|(_, node)| node.is_retried_failure);
        let retried: Vec<_> = retried.map(|(name, _)| name.clone()).collect();
        if !retried.is_empty() {
            records.push(Record::Retried(Names(retried)));
        }
        // A record of failure would make a disabled node count as asked.
        let states = self
            .nodes
            .iter()
            .filter(|(_, node)| !node.is_disabled || node.past != Past::NeverAsked);
        records.extend(Record::for_all(states.map(|(name, node)| (name.clone(), node.state))));
        if self.disabled > 0 {
            let disabled = self.nodes.iter().filter(|(_, node)| node.is_disabled);
            records.push(Record::Disabled(Names(disabled.map(|(name, _)| name.clone()).collect())));
        }
        records
    }

    fn remove(&mut self, name: &Identity) -> Option<Node> {
        let node = self.nodes.remove(name)?;
        self.counts.entry(node.state).and_modify(|count| *count -= 1);
        self.disabled -= usize::from(node.is_disabled);
        self.retried_failures -= usize::from(node.waits_for_retry());
        self.counts.retain(|_, count| *count > 0);
        Some(node)
    }
}
