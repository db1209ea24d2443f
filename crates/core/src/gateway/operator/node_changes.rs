//! The latest changes of the nodes of our region, for operators.

use std::{collections::VecDeque, time::Duration};

use antiphon_wire::{Identity, NodeChange};

use crate::{Gateway, NodeChangeView, NodeChangesQuery, NodeChangesView, Now};

/// Limit on the changes that are kept.
const CHANGES_MAX: usize = 4096;
/// Room for new states of autonomous agents while starts and stops need the rest. Some agents change
/// their state all the time.
const STATES_SHARE: usize = CHANGES_MAX / 2;
/// The time for which a change is kept.
const MEMORY: Duration = Duration::from_secs(3600);

/// The latest changes of nodes. Limit: [`CHANGES_MAX`].
#[derive(Debug, Default)]
pub(crate) struct NodeChanges {
    /// Starts and stops of programs, the oldest first.
    programs: VecDeque<NodeChangeView>,
    /// New states of autonomous agents, the oldest first.
    states: VecDeque<NodeChangeView>,
    /// The time of the latest change.
    last: Duration,
}

impl NodeChanges {
    /// Keeps a change that happened at this time, since 1970-01-01 UTC.
    pub(crate) fn note(&mut self, change: NodeChange, at: Duration) {
        // No two changes have the same time, so that the next query can start after one of them.
        let at = at.max(self.last + Duration::from_micros(1));
        self.last = at;
        for changes in [&mut self.programs, &mut self.states] {
            while changes.front().is_some_and(|entry| entry.at + MEMORY < at) {
                changes.pop_front();
            }
        }
        if self.programs.len() + self.states.len() >= CHANGES_MAX {
            let displaced = if self.states.len() > STATES_SHARE {
                &mut self.states
            } else {
                &mut self.programs
            };
            displaced.pop_front();
        }
        let NodeChange { node, text, is_stop, is_state } = change;
        let changes = if is_state { &mut self.states } else { &mut self.programs };
        changes.push_back(NodeChangeView { at, node, text, is_stop, is_state });
    }

    /// Returns the changes after a time, the oldest first.
    fn after(&self, since: Duration) -> Vec<&NodeChangeView> {
        let all = self.programs.iter().chain(&self.states);
        let mut changes: Vec<_> = all.filter(|change| change.at > since).collect();
        changes.sort_by_key(|change| change.at);
        changes
    }
}

impl Gateway {
    /// Returns the changes of nodes of our region that this gateway has read from its broker. Each
    /// is known to one gateway of the region.
    #[must_use]
    pub fn node_changes(&self, wanted: &NodeChangesQuery, now: Now) -> NodeChangesView {
        let since = wanted.after.max(now.unix.saturating_sub(MEMORY));
        let changes = self.traffic.events.changes.after(since).into_iter();
        let is_wanted = |change: &&NodeChangeView| includes(wanted.node.as_ref(), &change.node);
        NodeChangesView {
            kinds: self.config.events.send.clone(),
            changes: changes.filter(is_wanted).cloned().collect(),
        }
    }
}

/// Returns true if a query for this name includes a node. The name may lack the node's domain.
fn includes(name: Option<&Identity>, node: &Identity) -> bool {
    let Some(name) = name else { return true };
    let domain = node.as_str().strip_prefix(name.as_str());
    domain.is_some_and(|domain| domain.is_empty() || domain.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use antiphon_wire::EventKind;

    use super::*;

    fn note(changes: &mut NodeChanges, number: usize, kind: EventKind, second: u64) {
        let node = format!("n{number}").parse().unwrap();
        let is_state = kind == EventKind::Machine;
        let change = NodeChange { node, text: "changed".to_owned(), is_stop: false, is_state };
        changes.note(change, Duration::from_secs(second));
    }

    #[test]
    fn changes_of_the_last_hour_are_kept_up_to_a_limit() {
        let mut changes = NodeChanges::default();
        note(&mut changes, 0, EventKind::Lifecycle, 1);
        note(&mut changes, 1, EventKind::Machine, 3602);
        assert_eq!(changes.after(Duration::ZERO).len(), 1);
        for number in 2..=CHANGES_MAX + 1 {
            note(&mut changes, number, EventKind::Machine, 3602);
        }
        let kept = changes.after(Duration::ZERO);
        assert_eq!(kept.len(), CHANGES_MAX);
        assert_eq!(kept[0].node.as_str(), "n2");
    }

    #[test]
    fn a_query_may_name_a_node_without_its_domain() {
        let node = "n1.example.net".parse().unwrap();
        for (name, expected) in [("n1.example.net", true), ("n1", true), ("n", false)] {
            assert_eq!(includes(Some(&name.parse().unwrap()), &node), expected, "{name}");
        }
        assert!(includes(None, &node));
    }

    #[test]
    fn frequent_states_of_agents_do_not_displace_starts_and_stops() {
        let mut changes = NodeChanges::default();
        for number in 0..CHANGES_MAX {
            let kind = if number % 100 == 0 { EventKind::Lifecycle } else { EventKind::Machine };
            note(&mut changes, number, kind, 1);
        }
        for number in 0..CHANGES_MAX {
            note(&mut changes, number, EventKind::Machine, 2);
        }
        let kept = changes.after(Duration::ZERO);
        assert_eq!(kept.len(), CHANGES_MAX);
        assert_eq!(kept.iter().filter(|change| !change.is_state).count(), 41);
        assert!(kept.iter().is_sorted_by(|change, next| change.at < next.at));
    }
}
