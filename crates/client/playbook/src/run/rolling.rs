//! Rollouts. Nodes are changed wave by wave and batch by batch, until all are done or too many
//! fail.

use std::{collections::BTreeSet, time::Duration};

use super::{
    Action, Active, Frame, News, Phase, Run, SharedStep,
    batch::Batch,
    canary::{Canary, canaries, lost_before},
    list::{List, Taken},
};
use crate::{Confirm, Fleet, Name, Rollout, Steps, Wave, Work, waves::remaining_waves};

/// A rollout in progress.
#[derive(Debug)]
pub(super) struct Rolling {
    path: String,
    steps: Steps,
    rollout: Box<Rollout>,
    waves: Vec<Wave>,
    canaries: Vec<Canary>,
    /// The index of the current wave.
    wave: usize,
    next: Next,
    batches: Vec<Vec<Name>>,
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
    pub(super) fn new(
        step: &SharedStep,
        path: String,
        rollout: &Rollout,
        fleet: &Fleet,
        nodes: &[Name],
    ) -> Self {
        let steps = match &step.work {
            Work::Steps { steps, .. } => steps.clone(),
            Work::Request(_) | Work::Wait(_) => Vec::new().into(),
        };
        Self {
            path,
            steps,
            rollout: Box::new(rollout.clone()),
            waves: remaining_waves(rollout, fleet, nodes),
            canaries: Vec::new(),
            wave: 0,
            next: Next::Wave,
            batches: Vec::new(),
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
        self.waves.get(self.wave).into_iter().flat_map(move |wave| {
            let regions = wave.regions.get(passed..).unwrap_or_default();
            wave.nodes.iter().filter(|it| fleet.region(it).is_some_and(|it| regions.contains(it)))
        })
    }

    /// Returns an error message if the next wave must not begin, because a region before it was missed.
    fn check_canaries(&self, missed: &BTreeSet<Name>) -> Option<String> {
        let next = match self.next {
            Next::Wave => self.wave,
            // Neither a check nor a question makes sense for a region without changes.
            Next::Settle => self.wave + 1,
            Next::Pause(_) | Next::Batch(_) | Next::Check(_) | Next::Confirm => return None,
        };
        let place = self.waves.get(next)?.place();
        let region = lost_before(next, &self.canaries, missed)?;
        Some(format!(
            "{}: all nodes of {region} were missed, so {place} was not changed; rerun the playbook when {region} is back, or add --allow-missing-regions {region}",
            self.path
        ))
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

    /// Returns true if the user must confirm that the rollout continues after the current wave.
    fn asks_a_person(&self) -> bool {
        let more = self.wave + 1 < self.waves.len();
        more && match self.rollout.confirm {
            Confirm::Never => false,
            Confirm::First => self.wave == 0,
            Confirm::Each => true,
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
            rolling.failure = rolling.check_canaries(&self.missed);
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
                let last = rolling.wave + 1 == rolling.waves.len();
                if !(last && rolling.rollout.check.is_empty()) {
                    let (lasts, what) = (rolling.rollout.settle, "settling");
                    self.stack.push(Frame::Rolling(rolling));
                    return self.pause(lasts, what.to_owned(), out);
                }
            }
            Next::Check(number) => return self.check_region(rolling, number),
            Next::Confirm => {
                let asks = rolling.asks_a_person();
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
        let Taken { step, path, nodes, .. } = taken;
        let fleet = &self.setup.fleet;
        let waves = remaining_waves(rollout, fleet, &nodes);
        let gone = waves.iter().filter(|wave| self.alive(&wave.nodes).is_empty());
        out.extend(gone.map(|wave| skipped(&path, wave)));
        let mut rolling = Rolling::new(&step, path, rollout, fleet, &self.alive(&nodes));
        if self.phase == Phase::Main {
            rolling.canaries = canaries(rollout, &self.setup, &nodes, &rolling.waves);
        }
        self.stack.push(Frame::Rolling(rolling));
    }

    fn begin_wave(&mut self, rolling: &mut Rolling, out: &mut Vec<Action>) {
        let Some(wave) = rolling.waves.get(rolling.wave) else { return };
        let nodes = self.alive(&wave.nodes);
        rolling.size = nodes.len();
        rolling.failed.clear();
        if nodes.is_empty() {
            out.push(skipped(&rolling.path, wave));
            rolling.wave += 1;
            return;
        }
        if !rolling.rollout.check.is_empty() {
            self.awaiting_check.extend(nodes.iter().cloned());
        }
        let batch = wave.batch(&rolling.rollout, nodes.len());
        rolling.batches = nodes.chunks(batch).map(<[Name]>::to_vec).collect();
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
        let of_region = |node: &&Name| self.setup.fleet.region(node) == Some(&region);
        let nodes = wave.map_or(&[][..], |wave| wave.nodes.as_slice());
        let nodes: Vec<_> = nodes.iter().filter(of_region).cloned().collect();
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
