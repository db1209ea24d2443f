//! The options `--limit` and `--stop-at`, which keep a job from asking nodes that it could ask.
//!
//! Each run sets them again, so neither is part of a named job's identity.

use antiphon_wire::Identity;

use super::{Job, MajorityRule, Remark, State, StopAt, StopRule};
use crate::request::limit::{Limit, Pick};

/// The values of these options.
#[derive(Clone, Debug, Default)]
pub(super) struct Brakes {
    /// The most nodes that a named job asks in all its runs.
    pub(super) limit: Option<Limit>,
    stop_rule: StopRule,
    /// The number of nodes in trouble that never stop the job. `None` if no number does.
    allowed_failures: Option<usize>,
    /// The number of nodes in trouble that do not count, because an earlier command has asked them, and
    /// the job has no name.
    ignored_failures: usize,
}

impl Job {
    pub(crate) fn set_stop_rule(&mut self, rule: StopRule) {
        let counts_all_runs = if rule.majority().is_some() {
            // A rerun must not get three further attempts, even by the job's file. But the failures that a
            // job has collected before 0.11.0, which had no such rule, must not keep it from continuing.
            self.definition().is_some_and(|definition| definition.revision.is_some())
        } else {
            self.has_user_chosen_name()
        };
        self.brakes.stop_rule = rule;
        // A node whose result the command fetches counts as its own. Otherwise its success would make room
        // for a new failure.
        let own = self.progress.followable(State::Silent) + self.progress.retried_failures();
        let earlier = self.failures() - own;
        self.brakes.ignored_failures = if counts_all_runs { 0 } else { earlier };
        self.update_allowed_failures();
    }

    /// Applies a percentage of `--stop-at` to the present nodes. That takes a look at each of them, so
    /// it is not done for each batch.
    pub(super) fn update_allowed_failures(&mut self) {
        let nodes = if self.current.is_empty() { self.size() } else { self.percent_base() };
        self.brakes.allowed_failures = self.brakes.stop_rule.allowed_failures(nodes);
    }

    /// Returns the number of nodes to which the percentages of `--stop-at` and `--batch` refer. For a job with
    /// a name, it stays the same from run to run.
    pub(crate) fn percent_base(&self) -> usize {
        if self.has_user_chosen_name() { self.size() } else { self.current.len() }
    }

    /// Returns the number of nodes in trouble, if they stop the job.
    pub(crate) fn excess_failures(&self) -> Option<usize> {
        let stop = self.stop_at().filter(|stop| stop.is_exceeded(0, 0))?;
        Some(stop.earlier.saturating_sub(self.brakes.ignored_failures))
    }

    /// Returns true if the job is stopped, and stays so even if all results that it can fetch are good. A
    /// retry may end that too.
    pub(super) fn stays_stopped(&self) -> bool {
        if self.progress.retried_failures() > 0 {
            return false;
        }
        let silent = self.progress.followable(State::Silent);
        let running = self.progress.followable(State::Running);
        self.stop_at().is_some_and(|stop| {
            StopAt { earlier: stop.earlier.saturating_sub(silent), ..stop }
                .is_exceeded(0, silent + running)
        })
    }

    /// Returns true if the failure of most nodes has kept the job from some of the others.
    pub(crate) fn is_stopped_by_majority(&self) -> bool {
        self.majority_rule().is_some()
            && self.excess_failures().is_some()
            && (self.has_pending_nodes()
                || (self.has_earlier_runs() && self.progress.needs_search()))
    }

    /// Divides the chosen nodes into batches. If failures have stopped the job, its retried nodes share none with
    /// others, which must not get the action before the repair has worked.
    pub(crate) fn batches<'n>(&self, nodes: &'n [Identity], size: usize) -> Vec<&'n [Identity]> {
        let is_stopped = self.excess_failures().is_some();
        let is_alone = |node: &&Identity| is_stopped && self.progress.is_retried_failure(node);
        let (retried, others) = nodes.split_at(nodes.iter().take_while(is_alone).count());
        retried.chunks(size.max(1)).chain(others.chunks(size.max(1))).collect()
    }

    /// Returns true if the nodes that have stopped a playbook were retried, and have no new result. Only a job with a
    /// name is ever held.
    pub(crate) fn awaits_retries(&self) -> bool {
        self.is_playbook()
            && self.progress.retried_failures() > 0
            && (self.progress.has_retried_hold || !self.has_user_chosen_name())
    }

    /// Returns true if failures keep a batch from starting. They never keep retried nodes from doing so.
    pub(crate) fn must_not_start(&self, batch: &[Identity]) -> bool {
        self.excess_failures().is_some()
            && !batch.iter().all(|node| self.progress.is_retried_failure(node))
    }

    /// Returns the rule that stops the job, with the results of all its runs so far.
    pub(crate) fn stop_at(&self) -> Option<StopAt> {
        let ignored = self.brakes.ignored_failures;
        Some(StopAt {
            allowed: self.brakes.allowed_failures?.saturating_add(ignored),
            earlier: self.failures(),
            earlier_successes: self.majority_rule().map(|_| self.successes() + ignored),
        })
    }

    pub(crate) fn majority_rule(&self) -> Option<&MajorityRule> {
        self.brakes.stop_rule.majority()
    }

    /// Returns the number of nodes that count against the failures, without `--stop-at`.
    pub(crate) fn successes(&self) -> usize {
        self.progress.count(|state| state == State::Done) + self.already_so()
    }

    /// Returns the number of failed nodes that count as successes without `--stop-at`, because they have
    /// refused the action only for being in the desired state.
    fn already_so(&self) -> usize {
        self.excused_without_stop_at(Remark::AlreadySo)
    }

    fn excused_without_stop_at(&self, remark: Remark) -> usize {
        self.majority_rule().map_or(0, |_| self.progress.nodes_with(remark).count())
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
        chosen.sort_by_key(|node| !self.progress.is_retried_failure(node));
        let Some(room) = self.room() else { return [chosen, new].concat() };
        // A node that could not prepare a task would otherwise take the canary's place in each run.
        let (hindered, fresh): (Vec<_>, Vec<_>) =
            new.into_iter().partition(|node| self.progress.messages.of(node).is_some());
        let fresh = Limit::Count(room).apply(fresh, pick);
        let hindered = Limit::Count(room - fresh.len()).apply(hindered, pick);
        [chosen, fresh, hindered].concat()
    }

    /// Returns the number of further nodes that `--limit` allows.
    fn room(&self) -> Option<usize> {
        let allowed = self.brakes.limit?.of(self.size());
        Some(allowed.saturating_sub(self.progress.asked().count()))
    }

    /// Returns the number of nodes to which a percentage refers. Those that were left out before they were
    /// asked do not count, because a list of `--except` may name any number of other machines.
    fn size(&self) -> usize {
        let left_out = self.progress.in_states(|state| matches!(state, State::LeftOut(_)));
        self.progress.len() - left_out.filter(|node| !self.progress.was_asked(node)).count()
    }

    /// Returns the number of nodes in trouble. A task that has outlasted `--timeout` counts like a silent
    /// node, because it may still fail. A Puppet run that is within its time limit does not count, and
    /// neither does a node on which Puppet is disabled, or keeps its cached catalog. A retried node counts
    /// until it has succeeded or is dismissed.
    fn failures(&self) -> usize {
        let progress = &self.progress;
        let troubled = progress.count(|state| {
            matches!(state, State::Failed | State::Undone | State::Silent | State::Running)
        });
        troubled + progress.retried_failures()
            - progress.followable(State::Running)
            - progress.disabled()
            - progress.cached()
            - self.already_so()
            - self.excused_without_stop_at(Remark::NotApplicable)
    }
}
