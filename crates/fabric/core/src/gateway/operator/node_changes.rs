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
    programs: VecDeque<Entry>,
    /// New states of autonomous agents, the oldest first.
    states: VecDeque<Entry>,
    /// The date of the latest change.
    last: Duration,
    count: u64,
}

/// A change. Its date is worked out for each query, because the clock may have been corrected since.
#[derive(Debug)]
struct Entry {
    number: u64,
    at: Now,
    change: NodeChange,
}

impl NodeChanges {
    /// Keeps a change that has just happened.
    pub(crate) fn note(&mut self, change: NodeChange, mut at: Now) {
        // No two changes have the same date, so that the next query can start after one of them.
        if at.unix.abs_diff(self.last) < Duration::from_millis(100) {
            at.unix = at.unix.max(self.last + Duration::from_micros(1));
        }
        self.last = at.unix;
        for changes in [&mut self.programs, &mut self.states] {
            while changes.front().is_some_and(|entry| entry.at.mono + MEMORY < at.mono) {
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
        self.count += 1;
        let changes = if change.is_state { &mut self.states } else { &mut self.programs };
        changes.push_back(Entry { number: self.count, at, change });
    }

    /// Returns the changes after the one with this date, the oldest first.
    fn after(&self, since: Duration, now: Now) -> Vec<NodeChangeView> {
        let all = self.programs.iter().chain(&self.states);
        let mut entries: Vec<_> = all.filter(|entry| entry.at.mono + MEMORY > now.mono).collect();
        entries.sort_by_key(|entry| entry.number);
        // A jump of the clock moves dates by whole seconds, so the fraction still names the change.
        let fraction = Some(since.subsec_nanos()).filter(|nanos| *nanos > 0);
        let last = entries.iter().rposition(|entry| now.date_of(entry.at) == since).or_else(|| {
            entries.iter().rposition(|entry| Some(entry.at.unix.subsec_nanos()) == fraction)
        });
        if let Some(last) = last {
            entries.drain(..=last);
        } else if since <= now.unix {
            entries.retain(|entry| now.date_of(entry.at) > since);
        }
        let view = |entry: &Entry| {
            let NodeChange { node, text, is_stop, is_state } = entry.change.clone();
            NodeChangeView { at: now.date_of(entry.at), node, text, is_stop, is_state }
        };
        entries.into_iter().map(view).collect()
    }
}

impl Gateway {
    /// Returns the changes of nodes of our region that this gateway has read from its broker. Each
    /// is known to one gateway of the region.
    #[must_use]
    pub fn node_changes(&self, wanted: &NodeChangesQuery, now: Now) -> NodeChangesView {
        let mut changes = self.traffic.events.changes.after(wanted.after, now);
        changes.retain(|change| includes(wanted.node.as_ref(), &change.node));
        NodeChangesView { kinds: self.config.events.send.clone(), changes }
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
    use crate::testing::at;

    fn note(changes: &mut NodeChanges, number: usize, kind: EventKind, second: u64) {
        note_at(changes, number, kind, at(second));
    }

    fn note_at(changes: &mut NodeChanges, number: usize, kind: EventKind, now: Now) {
        let node = format!("n{number}").parse().unwrap();
        let is_state = kind == EventKind::Machine;
        let change = NodeChange { node, text: "changed".to_owned(), is_stop: false, is_state };
        changes.note(change, now);
    }

    #[test]
    fn corrected_clock_loses_repeats_and_misdates_no_change() {
        let days = Duration::from_secs(40 * 86_400);
        for wrong in [at(20).unix + days, at(20).unix - days] {
            let mut changes = NodeChanges::default();
            note(&mut changes, 0, EventKind::Lifecycle, 10);
            let wrong = Now { unix: wrong + Duration::from_millis(7), ..at(20) };
            note_at(&mut changes, 1, EventKind::Lifecycle, wrong);
            let shown = changes.after(Duration::ZERO, wrong).pop().unwrap();
            note(&mut changes, 2, EventKind::Lifecycle, 30);
            let seconds = |since| -> Vec<u64> {
                let found = changes.after(since, at(40)).into_iter();
                found.map(|change| (change.at - at(0).unix).as_secs()).collect()
            };
            assert_eq!(seconds(Duration::ZERO), [10, 20, 30]);
            assert_eq!(seconds(shown.at), [30], "for a command that follows the changes");
        }
    }

    #[test]
    fn changes_of_the_last_hour_are_kept_up_to_a_limit() {
        let mut changes = NodeChanges::default();
        note(&mut changes, 0, EventKind::Lifecycle, 1);
        note(&mut changes, 1, EventKind::Machine, 3602);
        assert_eq!(changes.after(Duration::ZERO, at(3602)).len(), 1);
        for number in 2..=CHANGES_MAX + 1 {
            note(&mut changes, number, EventKind::Machine, 3602);
        }
        let kept = changes.after(Duration::ZERO, at(3602));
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
        let kept = changes.after(Duration::ZERO, at(2));
        assert_eq!(kept.len(), CHANGES_MAX);
        assert_eq!(kept.iter().filter(|change| !change.is_state).count(), 41);
        assert!(kept.iter().is_sorted_by(|change, next| change.at < next.at));
    }
}
