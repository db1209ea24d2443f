//! The options `--limit` and `--stop-at`, which keep a job from asking nodes that it could ask.
//!
//! Each run sets them again, so neither is part of a named job's identity.

use antiphon_playbook::Count;
use antiphon_wire::Identity;

use super::{Job, State};
use crate::limit::{Limit, Pick};

/// The values of these options.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Brakes {
    /// The most nodes that a named job asks in all its runs.
    pub(super) limit: Option<Limit>,
    /// The most nodes that may be failed or silent when a batch is sent.
    pub(super) stop_at: Option<Count>,
    /// The number of failed and silent nodes that do not count, because they are those of an earlier
    /// command, and the job has no name.
    pub(super) ignored_failures: usize,
}

impl Job {
    pub(crate) fn set_stop_at(&mut self, stop_at: Option<Count>) {
        self.brakes.stop_at = stop_at;
        self.brakes.ignored_failures = if self.is_named() { 0 } else { self.all_failures() };
    }

    /// Returns the number of failed and silent nodes, if it is more than `--stop-at` allows.
    pub(crate) fn excess_failures(&self) -> Option<usize> {
        let stop_at = self.brakes.stop_at?;
        let failures = self.all_failures().saturating_sub(self.brakes.ignored_failures);
        let allowed = match stop_at {
            Count::Nodes(allowed) => allowed,
            Count::Percent(_) if self.is_named() => stop_at.of(self.size()),
            Count::Percent(_) => stop_at.of(self.current.len()),
        };
        (failures > allowed).then_some(failures)
    }

    /// Returns true if `--limit` keeps the job from asking any node that it has not asked before.
    pub(crate) fn is_at_limit(&self) -> bool {
        self.room() == Some(0)
    }

    /// Returns those of the askable nodes that a run asks, in order. Retried nodes have kept their place
    /// within the limit. They come first, so that a repair that has not worked stops the job again.
    pub(crate) fn choose(&self, nodes: Vec<Identity>, pick: Pick) -> Vec<Identity> {
        let (mut chosen, new): (Vec<_>, Vec<_>) =
            nodes.into_iter().partition(|node| self.progress.was_asked(node));
        match self.room() {
            Some(room) => chosen.extend(Limit::Count(room).apply(new, pick)),
            None => chosen.extend(new),
        }
        chosen
    }

    /// Returns the number of further nodes that `--limit` allows.
    fn room(&self) -> Option<usize> {
        let allowed = self.brakes.limit?.of(self.size());
        Some(allowed.saturating_sub(self.progress.asked().count()))
    }

    /// Returns the number of nodes to which a percentage refers. Lists of `--except` have further names.
    fn size(&self) -> usize {
        let left_out = self.progress.in_states(|state| matches!(state, State::LeftOut(_)));
        self.progress.len() - left_out.filter(|node| !self.progress.was_asked(node)).count()
    }

    fn all_failures(&self) -> usize {
        self.progress.count(|state| matches!(state, State::Failed | State::Silent))
    }
}
