//! Lists of steps. The steps are executed in order, then undone in reverse order.

use serde_json::Value;

use super::{Action, Frame, HERE, News, Purpose, Run, SharedStep, batch::Batch};
use crate::{Condition, Name, Steps, Work};

/// A list of steps in progress.
#[derive(Debug, Default)]
pub(super) struct List {
    steps: Steps,
    /// The names of the enclosing steps.
    pub(super) around: String,
    /// The nodes of steps without a node set of their own.
    pub(super) nodes: Vec<Name>,
    /// True if these nodes are a batch of a rollout.
    pub(super) is_batch: bool,
    /// The region that this list checks, if it is the `check` of a rollout.
    pub(super) region: Option<Name>,
    /// True if a step of that check has ended without a result.
    pub(super) is_inconclusive: bool,
    next: usize,
    /// The completed steps that must be undone, with their nodes.
    pub(super) done: Vec<Taken>,
    pub(super) failure: Option<String>,
}

/// A step, with the nodes to ask or to undo.
#[derive(Clone, Debug)]
pub(super) struct Taken {
    pub(super) step: SharedStep,
    pub(super) path: String,
    pub(super) nodes: Vec<Name>,
    pub(super) batch: Batch,
}

impl Taken {
    /// Returns the nodes, or this host together with the nodes for which it acts.
    pub(super) fn concerned(&self) -> Vec<Name> {
        let is_here = self.nodes.iter().any(|node| &**node == HERE);
        let mut nodes = self.nodes.clone();
        nodes.extend(self.batch.nodes.iter().filter(|_| is_here).cloned());
        nodes.sort();
        nodes
    }
}

impl List {
    pub(super) fn new(steps: Steps) -> Self {
        Self { steps, ..Self::default() }
    }

    /// Creates a list for the steps inside another step.
    pub(super) fn inside(steps: Steps, around: &str, nodes: Vec<Name>) -> Self {
        Self { around: around.to_owned(), nodes, ..Self::new(steps) }
    }

    /// Creates a list that has no steps to execute, only steps to undo.
    pub(super) fn undoing(done: Vec<Taken>) -> Self {
        Self { done, ..Self::default() }
    }

    /// Records a failure. Only the first one is kept.
    pub(super) fn fail(&mut self, failure: Option<String>) {
        self.failure = self.failure.take().or(failure);
    }

    /// Returns the steps that have not begun.
    pub(super) fn remaining(&self) -> &[SharedStep] {
        self.steps.get(self.next..).unwrap_or_default()
    }

    pub(super) fn upcoming(&self) -> Option<String> {
        match self.steps.get(self.next).filter(|_| self.failure.is_none()) {
            Some(step) => Some(step.name.clone()),
            None => self.done.last().map(|taken| format!("undo {}", taken.path)),
        }
    }
}

impl Run {
    /// Executes or undoes the next step of a list, or ends the list.
    pub(super) fn in_list(&mut self, mut list: List, out: &mut Vec<Action>) {
        let next = list.steps.get(list.next).filter(|_| list.failure.is_none()).cloned();
        match (next, self.is_stopped()) {
            (Some(_), Some(reason)) => list.failure = Some(reason),
            (Some(step), None) => {
                list.next += 1;
                return self.begin(list, step, out);
            }
            (None, _) => {}
        }
        if list.failure.is_some() {
            self.cut_short.extend(self.waiting_in(&list, self.is_in_rollout()));
        }
        if let Some(mut taken) = list.done.pop() {
            let outermost = self.stack.is_empty();
            self.stack.push(Frame::List(list));
            if let Some(undo) = taken.step.undo.clone() {
                // An undo operation on this host runs once, not once for each node.
                let here = !undo.is_for_nodes();
                if outermost && !here {
                    self.board.begin(&self.setup.fleet, &taken.nodes, board_end(false));
                }
                // The step itself may have missed a node of its batch.
                taken.batch.nodes.retain(|node| !self.missed.contains(node));
                let nodes = if here { vec![HERE.into()] } else { taken.nodes.clone() };
                self.ask(&Taken { nodes, ..taken }, Purpose::Undo, &undo, out);
            }
            return;
        }
        self.note_end_of(&list);
        match self.stack.last_mut() {
            Some(Frame::List(around)) => around.fail(list.failure),
            Some(Frame::Rolling(rolling)) => {
                let failed = list.failure.is_some();
                if let Some(failure) = list.failure {
                    rolling.fail(failure);
                }
                if !failed && list.region.is_none() {
                    self.board.finish(&list.nodes);
                }
            }
            None => self.error = self.error.take().or(list.failure),
        }
    }

    fn begin(&mut self, mut list: List, step: SharedStep, out: &mut Vec<Action>) {
        let path = match list.around.as_str() {
            "" => step.name.clone(),
            around => format!("{around} / {}", step.name),
        };
        let outermost = self.stack.is_empty();
        if let Some(error) = step.when.iter().find_map(|when| self.invalid(when)) {
            list.failure = Some(format!("{path}: {}", self.mask.text(&error)));
            // The step has not begun, so its nodes still lack it.
            list.next -= 1;
            return self.stack.push(Frame::List(list));
        }
        let is_batch = list.is_batch && step.on.is_none();
        let around = if step.on.is_none() { list.nodes.clone() } else { Vec::new() };
        self.stack.push(Frame::List(list));
        let all = step.on.as_ref().map_or(around, |set| self.nodes_of(set));
        if self.is_settled(&step, &path) {
            return;
        }
        let inputs = self.setup.for_conditions(&self.playbook);
        let unmet = step.when.iter().find_map(|when| self.unmet(when, &inputs));
        if let Some(why) = unmet {
            return out.push(Action::Tell(News::StepSkipped { step: path, why }));
        }
        let Some(batch) = self.batch_for(&step, &path, out) else { return };
        let nodes = self.alive(&all);
        match &step.work {
            Work::Request(request) if request.is_for_nodes() => {
                if nodes.is_empty() {
                    return out.push(Action::Tell(News::without_nodes(path)));
                }
                if outermost {
                    self.board.begin(&self.setup.fleet, &nodes, board_end(false));
                }
                let request = request.clone();
                self.ask(&Taken { step, path, nodes, batch }, Purpose::Do, &request, out);
            }
            Work::Request(request) => {
                let request = request.clone();
                let nodes = vec![HERE.into()];
                self.ask(&Taken { step, path, nodes, batch }, Purpose::Do, &request, out);
            }
            Work::Wait(lasts) => {
                self.close_final_step(&path);
                self.pause(*lasts, path, out);
            }
            Work::Steps { steps, rollout: None } => {
                let inner = List { is_batch, ..List::inside(steps.clone(), &path, nodes) };
                self.stack.push(Frame::List(inner));
            }
            Work::Steps { rollout: Some(rollout), .. } => {
                if outermost {
                    self.board.begin(&self.setup.fleet, &nodes, board_end(true));
                }
                let taken = Taken { step: step.clone(), path, nodes: all, batch };
                self.roll_out(taken, rollout, out);
            }
        }
    }

    /// Returns the nodes of a set. In a check, the only set of a job also has the nodes that an earlier run has
    /// changed, because the step might otherwise pass without any.
    fn nodes_of(&self, set: &str) -> Vec<Name> {
        let fleet = &self.setup.fleet;
        let is_in_check = self.is_in_rollout() && self.current_batch().is_none();
        if is_in_check && fleet.sets.len() <= 1 && self.setup.debts.has_work() {
            return fleet.regions.keys().cloned().collect();
        }
        fleet.set(set).to_vec()
    }

    /// Records a failure in the current list of steps.
    pub(super) fn fail_list(&mut self, failure: Option<String>) {
        if let Some(Frame::List(list)) = self.stack.last_mut() {
            list.fail(failure);
        }
    }

    /// Returns the reason why a condition on inputs cannot be evaluated. It may contain secrets.
    pub(super) fn invalid(&self, when: &Condition) -> Option<String> {
        let is_decided = self.setup.decided.contains_key(&when.to_string());
        when.valid(&self.values).err().filter(|_| !is_decided)
    }

    /// Returns the reason why a condition on inputs is not met. It contains no secrets.
    pub(super) fn unmet(&self, when: &Condition, inputs: &Value) -> Option<String> {
        match self.setup.decided.get(&when.to_string()) {
            Some(true) => None,
            Some(false) => {
                Some(format!("the condition on {} is not met; it uses a secret input", when.path))
            }
            None => when.check(inputs, &self.values).err().map(|why| self.mask.text(&why)),
        }
    }
}

fn board_end(rollout: bool) -> super::board::Until {
    if rollout { super::board::Until::Batch } else { super::board::Until::Answer }
}
