//! The nodes that keep a job open in a healthy fleet, in which some are always offline or disabled.
//!
//! No rerun may ever finish such a job, so the closing lines have the one command that does.

use crate::job::{Progress, State};

/// The kinds of nodes that are left, in a job that waits for nothing else.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leftovers {
    has_disabled: bool,
    /// `None` if the job has sent its request to all nodes.
    waiting: Option<Waiting>,
}

/// The nodes that have not been sent the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Waiting {
    /// All of them were offline during a discovery with a filter.
    MayNotMatch,
    /// The job is certainly meant for some of them.
    Missed,
}

impl Leftovers {
    /// Returns `None` if the job is finished, or if anything else keeps it open.
    pub(crate) fn of(progress: &Progress) -> Option<Self> {
        let disabled = progress.disabled_nodes().count();
        let waiting = progress.count(State::is_waiting);
        let are_all = progress.open_nodes().count() == disabled + waiting;
        let has_other_work = !progress.scope.is_empty()
            || progress.hold.is_some()
            || progress.has_debts()
            || !progress.runs.is_empty();
        if progress.is_finished() || !are_all || has_other_work {
            return None;
        }
        let has_missed = progress.count(|state| state == State::Missed) > 0;
        let kind = if has_missed { Waiting::Missed } else { Waiting::MayNotMatch };
        Some(Self { has_disabled: disabled > 0, waiting: (waiting > 0).then_some(kind) })
    }

    /// Returns true if the job is certainly meant for a node that has not been sent the request.
    pub(crate) fn has_missed_nodes(self) -> bool {
        self.waiting == Some(Waiting::Missed)
    }

    pub(super) fn may_not_match(self) -> bool {
        self.waiting == Some(Waiting::MayNotMatch)
    }

    /// Returns the line that describes these nodes, unless a rerun is the usual way to reach some.
    pub(super) fn headline(self) -> Option<&'static str> {
        match (self.has_disabled, self.waiting) {
            (_, Some(Waiting::Missed)) => None,
            (_, None) => Some("Only nodes on which Puppet is disabled are left."),
            (false, Some(Waiting::MayNotMatch)) => Some(
                "Only offline nodes that may not match the filter are left. A rerun helps only once they are back.",
            ),
            (true, Some(Waiting::MayNotMatch)) => Some(
                "Only disabled nodes are left, and offline ones that may not match the filter. A rerun checks those that are back.",
            ),
        }
    }

    /// Returns the step that finishes the job without these nodes.
    pub(super) fn finishing_step(self, name: &str) -> String {
        let disabled = self.has_disabled.then_some(("the disabled nodes", "--disabled"));
        let waiting = self.waiting.map(|waiting| match waiting {
            Waiting::MayNotMatch => ("the missed nodes, even if some do match", "--may-not-match"),
            Waiting::Missed => ("the missed nodes", "--missed"),
        });
        let (nodes, options): (Vec<_>, Vec<_>) = disabled.into_iter().chain(waiting).unzip();
        format!(
            "To finish the job without {}: antiphon jobs dismiss {name} {}",
            nodes.join(" and "),
            options.join(" ")
        )
    }
}
