//! Rollouts. Nodes are changed wave by wave and batch by batch, until all are done or too many
//! fail.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use super::{
    Action, Active, Frame, News, Phase, Run,
    batch::Batch,
    canary::{Canary, canaries},
    list::{List, Taken},
    owed_waves::PlacedWave,
};
use crate::{
    Fleet, Name, Rollout, Steps, Wave, Work,
    waves::{remaining_waves, waves_with_debts},
};

/// A rollout in progress.
#[derive(Debug)]
pub(super) struct Rolling {
    pub(super) path: String,
    /// The number of the rollout in its playbook.
    pub(super) number: usize,
    steps: Steps,
    rollout: Box<Rollout>,
    /// The waves. One has no nodes if it only pays a debt.
    waves: Vec<Wave>,
    pub(super) canaries: Vec<Canary>,
    /// The index of the current wave.
    wave: usize,
    next: Next,
    batches: Vec<Vec<Name>>,
    /// The nodes that an earlier run has changed in the current wave. They get only its check.
    earlier_nodes: Vec<Name>,
    /// The latest batch that has begun.
    pub(super) batch: Batch,
    /// True if a step has got the nodes of that batch, and so may have drained them.
    pub(super) has_named_batch: bool,
    /// The number of nodes at the start of the current wave.
    size: usize,
    /// The nodes of the current wave that failed.
    failed: BTreeSet<Name>,
    failure: Option<String>,
}

/// The next phase of a rollout:
/// ```text
/// Wave ─▶ Batch(0) ─▶ Pause(1) ─▶ Batch(1) ─▶ … ─▶ Settle ─▶ Check(0) ─▶ … ─▶ Confirm ─▶ Wave
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Wave,
    Pause(usize),
    Batch(usize),
    Settle,
    Check(usize),
    Confirm,
}

impl Rolling {
    fn new(Taken { step, path, .. }: Taken, rollout: &Rollout, number: usize) -> Self {
        let steps = match &step.work {
            Work::Steps { steps, .. } => steps.clone(),
            Work::Request(_) | Work::Wait(_) => Vec::new().into(),
        };
        Self {
            path,
            number,
            steps,
            rollout: Box::new(rollout.clone()),
            waves: Vec::new(),
            canaries: Vec::new(),
            wave: 0,
            next: Next::Wave,
            batches: Vec::new(),
            earlier_nodes: Vec::new(),
            batch: Batch::default(),
            has_named_batch: false,
            size: 0,
            failed: BTreeSet::new(),
            failure: None,
        }
    }

    pub(super) fn fail(&mut self, failure: String) {
        self.failure.get_or_insert(failure);
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Returns the nodes of the region that is being checked, and of the wave's further regions.
    pub(super) fn unchecked<'r>(&'r self, fleet: &'r Fleet) -> impl Iterator<Item = &'r Name> {
        let passed = if let Next::Check(next) = self.next { next.saturating_sub(1) } else { 0 };
        let wave = self.waves.get(self.wave);
        let regions = wave.and_then(|wave| wave.regions.get(passed..)).unwrap_or_default();
        self.checked_nodes().filter(|it| fleet.region(it).is_some_and(|it| regions.contains(it)))
    }

    /// Returns the nodes that the check of the current wave is about, including those that have left the run.
    pub(super) fn checked_nodes(&self) -> impl Iterator<Item = &Name> {
        let own = self.waves.get(self.wave).into_iter().flat_map(|wave| &wave.nodes);
        own.chain(&self.earlier_nodes)
    }

    /// Returns the current wave.
    pub(super) fn placed_wave(&self) -> Option<PlacedWave<'_>> {
        let (wave, is_first) = (self.waves.get(self.wave)?, self.wave == 0);
        Some(PlacedWave { rollout: &self.rollout, number: self.number, wave, is_first })
    }

    pub(super) fn previous_wave(&self) -> Option<&Wave> {
        self.waves.get(self.wave.checked_sub(1)?)
    }

    /// Returns true if the current wave has had nodes to change in this run.
    pub(super) fn has_changes(&self) -> bool {
        self.size > 0
    }

    pub(super) fn is_about_to_settle(&self) -> bool {
        self.next == Next::Settle
    }

    /// Returns the index of the next wave, at the moments when the rollout decides whether that may begin.
    pub(super) fn wave_ahead(&self) -> Option<usize> {
        match self.next {
            Next::Wave => Some(self.wave),
            // Neither a check nor a question makes sense for a region without changes.
            Next::Settle => Some(self.wave + 1),
            Next::Pause(_) | Next::Batch(_) | Next::Check(_) | Next::Confirm => None,
        }
    }

    /// Returns the first wave from this index on that has nodes to change.
    pub(super) fn next_wave_with_nodes(&self, from: usize) -> Option<&Wave> {
        self.waves.iter().skip(from).find(|wave| !wave.nodes.is_empty())
    }

    /// Counts failed nodes of the current wave. Returns an error message if there are too many.
    pub(super) fn count<'n>(&mut self, failed: impl Iterator<Item = &'n Name>) -> Option<String> {
        self.failed.extend(failed.cloned());
        let allowed = self.rollout.stop_at.of(self.size);
        (self.failed.len() > allowed).then(|| {
            let (failed, size, place) = (self.failed.len(), self.size, self.place());
            let path = &self.path;
            format!("{path}: {failed} of {size} nodes failed in {place} (allowed: {allowed})")
        })
    }

    /// Returns the nodes whose batches have not begun.
    pub(super) fn waiting(&self) -> impl Iterator<Item = &Name> {
        let (batch, wave) = match self.next {
            Next::Wave => (self.batches.len(), self.wave),
            Next::Pause(next) | Next::Batch(next) => (next, self.wave + 1),
            Next::Settle | Next::Check(_) | Next::Confirm => (self.batches.len(), self.wave + 1),
        };
        let later = self.waves.iter().skip(wave).flat_map(|wave| &wave.nodes);
        self.batches.iter().skip(batch).flatten().chain(later)
    }

    /// Describes what the current wave changes.
    fn place(&self) -> String {
        self.waves.get(self.wave).map(Wave::place).unwrap_or_default()
    }

    pub(super) fn position(&self) -> String {
        let (number, of, place) = (self.wave + 1, self.waves.len(), self.place());
        let batch = match self.next {
            Next::Pause(next) if self.batches.len() > 1 => {
                format!(", batch {next} of {}", self.batches.len())
            }
            Next::Wave
            | Next::Pause(_)
            | Next::Batch(_)
            | Next::Settle
            | Next::Check(_)
            | Next::Confirm => String::new(),
        };
        format!("wave {number} of {of} ({place}){batch}")
    }

    pub(super) fn upcoming(&self) -> Option<String> {
        let wave = |index: usize| {
            let wave = self.waves.get(index)?;
            Some(format!("wave {} ({})", index + 1, wave.place()))
        };
        match self.next {
            Next::Wave => wave(self.wave),
            Next::Pause(next) | Next::Batch(next) if next < self.batches.len() => {
                Some(format!("batch {} of {}", next + 1, self.batches.len()))
            }
            Next::Pause(_) | Next::Batch(_) | Next::Settle | Next::Check(_) | Next::Confirm => {
                wave(self.wave + 1)
            }
        }
    }
}

impl Run {
    /// Executes the next phase of a rollout, or ends the rollout.
    pub(super) fn in_rollout(&mut self, mut rolling: Rolling, out: &mut Vec<Action>) {
        if rolling.failure.is_none() {
            rolling.failure = self.is_stopped();
        }
        if rolling.failure.is_none() {
            rolling.failure = self.check_canaries(&rolling);
            self.lacks_canary = rolling.failure.is_some();
            // The nodes of the other regions might have answered.
            self.asked_nodes &= rolling.failure.is_none();
        }
        let over = rolling.wave >= rolling.waves.len();
        if over || rolling.failure.is_some() {
            if self.phase == Phase::Main {
                self.cut_short.extend(rolling.waiting().cloned());
            }
            return self.fail_list(rolling.failure);
        }
        match rolling.next {
            Next::Wave => self.begin_wave(&mut rolling, out),
            Next::Pause(next) => {
                rolling.next = Next::Batch(next);
                if next < rolling.batches.len() {
                    let (lasts, what) = (rolling.rollout.pause, "pause between batches");
                    self.stack.push(Frame::Rolling(rolling));
                    return self.pause(lasts, what.to_owned(), out);
                }
            }
            Next::Batch(number) => match rolling.batches.get(number) {
                None => rolling.next = Next::Settle,
                Some(nodes) => {
                    rolling.next = Next::Pause(number + 1);
                    let nodes = self.alive(nodes);
                    let started = self.clock.unwrap_or_default();
                    rolling.batch = Batch { nodes: nodes.clone(), started };
                    rolling.has_named_batch = false;
                    self.set_batch_values(&rolling.batch);
                    let mut list = List::inside(rolling.steps.clone(), &rolling.path, nodes);
                    list.is_batch = true;
                    self.stack.push(Frame::Rolling(rolling));
                    return self.stack.push(Frame::List(list));
                }
            },
            Next::Settle => {
                rolling.next = Next::Check(0);
                // After the last wave, the pause is useful only before a check.
                let last = rolling.next_wave_with_nodes(rolling.wave + 1).is_none();
                if !(last && rolling.rollout.check.is_empty()) {
                    let lasts = self.begin_to_settle(&rolling);
                    self.stack.push(Frame::Rolling(rolling));
                    return self.pause(lasts, "settling".to_owned(), out);
                }
            }
            Next::Check(number) => return self.check_region(rolling, number),
            Next::Confirm => {
                let asks = self.complete_wave(&rolling)
                    && rolling.next_wave_with_nodes(rolling.wave + 1).is_some();
                let question = format!("{} completed, continue", rolling.place());
                rolling.wave += 1;
                rolling.next = Next::Wave;
                if asks {
                    let ask = self.fresh_id();
                    out.push(Action::Confirm { ask, question: question.clone() });
                    self.active = Some(Active::Confirm { ask, question });
                }
            }
        }
        self.stack.push(Frame::Rolling(rolling));
    }

    /// Starts a rollout for the nodes that have not failed, and reports the waves without any.
    pub(super) fn roll_out(&mut self, taken: Taken, rollout: &Rollout, out: &mut Vec<Action>) {
        let (fleet, nodes) = (&self.setup.fleet, taken.nodes.clone());
        let waves = remaining_waves(rollout, fleet, &nodes);
        let gone = waves.iter().filter(|wave| self.alive(&wave.nodes).is_empty());
        out.extend(gone.map(|wave| skipped(&taken.path, wave)));
        let number = self.playbook.rollouts().iter().position(|it| Arc::ptr_eq(it, &taken.step));
        let mut rolling = Rolling::new(taken, rollout, number.unwrap_or_default());
        let debts = self.debts.waves.iter().filter(|owed| owed.rollout == rolling.number);
        rolling.waves =
            waves_with_debts(rollout, fleet, &self.alive(&nodes), &Vec::from_iter(debts));
        self.reorder(&mut rolling.waves, rollout, rolling.number);
        if self.phase == Phase::Main {
            rolling.canaries = canaries(rollout, &self.setup, &nodes, &rolling.waves);
        }
        self.had_change.clear();
        self.stack.push(Frame::Rolling(rolling));
    }

    /// Puts the waves that owe a check first, and then those with retried nodes. `number` is that of the rollout.
    fn reorder(&self, waves: &mut [Wave], rollout: &Rollout, number: usize) {
        // Retried nodes show whether the cause is repaired, so they come before late nodes. A wave that has never
        // had its turn keeps its place, because its nodes have failed in another step.
        let is_retried = |wave: &Wave| {
            self.debts.has_begun(number, wave)
                && wave.nodes.iter().any(|node| self.setup.retried.contains(node))
        };
        let retried_waves = waves.iter().filter(|wave| is_retried(wave));
        let own_regions: Vec<_> = retried_waves.flat_map(|wave| wave.regions.clone()).collect();
        let is_canary = |region: &Name| {
            rollout.names_region(region)
                && !own_regions.contains(region)
                && !self.debts.tried.contains(&(number, region.clone()))
        };
        // Retried nodes overtake neither a canary nor a confirmation.
        let bars_way = |wave: &Wave| {
            wave.regions.iter().any(is_canary)
                || self.debts.of_wave(number, wave).any(|owed| owed.needs_confirmation)
        };
        if let Some(movable) = waves.split_inclusive_mut(bars_way).next() {
            movable.sort_by_key(|wave| !is_retried(wave));
        }
        // A wave that owes its check was changed before all others, whatever its place in `regions`.
        waves.sort_by_key(|wave| {
            let owes_check = self.debts.of_wave(number, wave).any(|owed| owed.needs_check);
            (!wave.nodes.is_empty(), !owes_check)
        });
    }

    fn begin_wave(&mut self, rolling: &mut Rolling, out: &mut Vec<Action>) {
        let Some(wave) = rolling.waves.get(rolling.wave) else { return };
        let nodes = self.alive(&wave.nodes);
        rolling.size = nodes.len();
        rolling.failed.clear();
        rolling.earlier_nodes = self.nodes_to_check(rolling.number, wave);
        if nodes.is_empty() {
            if self.debts.of_wave(rolling.number, wave).next().is_some() {
                let step = format!("{}, {}", rolling.path, wave.place());
                let why = "because an earlier run has changed it".to_owned();
                out.push(Action::Tell(News::StepSkipped { step, why }));
                rolling.next = Next::Settle;
                rolling.batches.clear();
            } else {
                out.push(skipped(&rolling.path, wave));
                rolling.wave += 1;
            }
            return;
        }
        let batch = wave.batch(&rolling.rollout, nodes.len());
        // If the repair has not worked, the retried nodes stop the rollout before it changes any other.
        let (retried, others): (Vec<_>, Vec<_>) =
            nodes.iter().cloned().partition(|node| self.setup.retried.contains(node));
        rolling.batches =
            retried.chunks(batch).chain(others.chunks(batch)).map(<[Name]>::to_vec).collect();
        rolling.next = Next::Batch(0);
        out.push(Action::Tell(News::Wave {
            step: rolling.path.clone(),
            number: rolling.wave + 1,
            of: rolling.waves.len(),
            regions: wave.regions.clone(),
            group: wave.group.clone(),
            nodes: nodes.len(),
        }));
    }

    fn check_region(&mut self, mut rolling: Rolling, number: usize) {
        let wave = rolling.waves.get(rolling.wave);
        let region = wave.and_then(|wave| wave.regions.get(number)).cloned();
        let Some(region) = region.filter(|_| !rolling.rollout.check.is_empty()) else {
            rolling.next = Next::Confirm;
            return self.stack.push(Frame::Rolling(rolling));
        };
        rolling.next = Next::Check(number + 1);
        let owes_check = wave.is_some_and(|wave| {
            let mut debts = self.debts.of_wave(rolling.number, wave);
            !self.in_region(&wave.nodes, &region).is_empty()
                || debts.any(|owed| owed.needs_check && owed.region == region)
        });
        if !owes_check {
            return self.stack.push(Frame::Rolling(rolling));
        }
        let nodes = self.in_region(&Vec::from_iter(rolling.checked_nodes().cloned()), &region);
        let check = rolling.rollout.check.clone();
        let mut list = List::inside(check, &format!("check {region}"), self.alive(&nodes));
        list.region = Some(region);
        self.stack.push(Frame::Rolling(rolling));
        self.stack.push(Frame::List(list));
    }

    /// Pauses the run.
    pub(super) fn pause(&mut self, lasts: Duration, what: String, out: &mut Vec<Action>) {
        if lasts.is_zero() {
            return;
        }
        out.push(Action::Tell(News::Pause { what: what.clone(), lasts }));
        self.active = Some(Active::Pause { until: self.now.saturating_add(lasts), what });
    }
}

/// Reports a wave whose nodes have all failed before.
fn skipped(path: &str, wave: &Wave) -> Action {
    Action::Tell(News::without_nodes(format!("{path}, {}", wave.place())))
}
