//! The state machine that runs a playbook: `handle(event, now) -> actions`.
//!
//! ```text
//! Before ─Started─▶ Main ─▶ Hook (on_success or on_failure) ─▶ Always ─▶ Done ─Undo─▶ Undoing ─▶ Done
//! ```
//!
//! Lists of steps and rollouts in progress are on a stack. At most one request, pause or question
//! is active. The state depends only on the events, so an interrupted run is resumed by replaying
//! the events of its journal, followed by [`Event::Resumed`].

mod asking;
mod batch;
mod board;
mod canary;
mod effects;
mod event;
mod final_steps;
mod list;
mod midway;
mod owed_waves;
mod progress;
mod requests;
mod rolling;
mod secrets;
mod setup;
mod stopping;
mod unsafe_steps;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use serde_json::Value;

use self::{
    asking::{Asking, State},
    board::Board,
    effects::Effects,
    list::{List, Taken},
    rolling::Rolling,
    stopping::BatchStop,
};
pub use self::{
    board::Region,
    event::{
        Action, Answer, AskId, Asked, Decision, Event, HERE, Judged, Left, News, Outcome, Purpose,
        Verdict,
    },
    midway::Midway,
    progress::NodeProgress,
    setup::{Secrets, Setup},
};
use crate::{AfterCrash, BATCH_STARTED, Debts, Mask, Name, Playbook, Request, Step, Values};

/// A run of a playbook.
#[derive(Debug)]
pub struct Run {
    playbook: Playbook,
    setup: Setup,
    /// The values of placeholders.
    values: Values,
    /// The same values with masked secrets, for requests as they are shown.
    shown: Values,
    mask: Mask,
    now: Duration,
    /// The time in seconds since 1970. `None` if no step needs it.
    clock: Option<u64>,
    phase: Phase,
    stack: Vec<Frame>,
    active: Option<Active>,
    /// The nodes that failed, with the reason. Further steps skip them. At most all nodes of the
    /// run.
    failed: BTreeMap<Name, String>,
    /// The step that each of these nodes has failed.
    failed_steps: BTreeMap<Name, Name>,
    /// The nodes that were offline before any step had touched them. Further steps skip them.
    missed: BTreeSet<Name>,
    /// The nodes that a step may have changed, with the latest such step.
    touched: BTreeMap<Name, Name>,
    /// The failures that `allow_failed` has allowed, each as a step and a node.
    allowed_failures: BTreeSet<(String, Name)>,
    /// The nodes that had further steps when a failure or a stop request ended these.
    cut_short: BTreeSet<Name>,
    effects: Effects,
    /// The steps outside rollouts that are in effect, each with its nodes.
    outer_steps: Vec<(String, Vec<Name>)>,
    /// The nodes of the latest step that had any.
    latest_nodes: BTreeSet<Name>,
    /// The nodes whose check has failed.
    unverified: BTreeSet<Name>,
    /// The nodes that have failed the last change of a rollout only because they had it already.
    had_change: BTreeSet<Name>,
    /// The debts of the job. Their waves are kept current, whereas [`Self::debts`] computes their final steps.
    debts: Debts,
    /// The steps after the nodes' last one.
    final_steps: Vec<String>,
    /// Those of them that have begun, or that follow one which has failed.
    closed_final_steps: BTreeSet<String>,
    /// True if a rollout has ended because it lacks the nodes of an earlier wave.
    lacks_canary: bool,
    /// The nodes that may have executed steps before a crash, with these steps.
    unknown: BTreeMap<Name, Vec<String>>,
    /// True if a rollout has continued without counting a node on which Puppet is disabled.
    has_passed_over_disabled_nodes: bool,
    /// True once an older run must no longer pass text from nodes to a shell.
    skips_unsafe_requests: bool,
    last_id: u64,
    /// The reason for a stop request.
    stopping: Option<String>,
    batch_stop: Option<BatchStop>,
    /// The first error.
    error: Option<String>,
    /// The steps that were not undone, with the reason.
    left: Vec<(Taken, String)>,
    /// True if the run has asked nodes, so that it would be their silence that has ended it.
    asked_nodes: bool,
    heard_nodes: bool,
    board: Board,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Before,
    Main,
    Hook,
    Always,
    Undoing,
    Done,
}

#[derive(Debug)]
enum Frame {
    List(List),
    Rolling(Rolling),
}

/// The request, pause or question that the run is waiting for.
#[derive(Debug)]
enum Active {
    Asking(Box<Asking>),
    Pause { until: Duration, what: String },
    Confirm { ask: AskId, question: String },
}

impl Run {
    /// Creates a run that has not started. `setup` must contain all inputs, including secret ones.
    /// Without these, the run can only replay a journal.
    pub fn new(playbook: Playbook, mut setup: Setup) -> Self {
        setup.decide(&playbook);
        let values = setup.values(&playbook, Secrets::Plain);
        let shown = setup.values(&playbook, Secrets::Masked);
        let mut run = Self {
            mask: Mask::new(&playbook, &setup.inputs),
            clock: playbook.all_steps().iter().any(|step| step.uses(BATCH_STARTED)).then_some(0),
            debts: owed_waves::applicable_debts(&playbook, &setup),
            playbook,
            setup,
            values,
            shown,
            now: Duration::ZERO,
            phase: Phase::Before,
            stack: Vec::new(),
            active: None,
            failed: BTreeMap::new(),
            failed_steps: BTreeMap::new(),
            missed: BTreeSet::new(),
            touched: BTreeMap::new(),
            allowed_failures: BTreeSet::new(),
            cut_short: BTreeSet::new(),
            effects: Effects::default(),
            outer_steps: Vec::new(),
            latest_nodes: BTreeSet::new(),
            unverified: BTreeSet::new(),
            had_change: BTreeSet::new(),
            final_steps: Vec::new(),
            closed_final_steps: BTreeSet::new(),
            lacks_canary: false,
            unknown: BTreeMap::new(),
            has_passed_over_disabled_nodes: false,
            skips_unsafe_requests: false,
            last_id: 0,
            stopping: None,
            batch_stop: None,
            error: None,
            left: Vec::new(),
            asked_nodes: false,
            heard_nodes: false,
            board: Board::default(),
        };
        run.find_final_steps();
        run
    }

    /// Handles an event, and returns the actions that the driver must execute, in order.
    ///
    /// `now` is the time since the start of the run. It must not decrease.
    pub fn handle(&mut self, event: Event, now: Duration) -> Vec<Action> {
        self.now = self.now.max(whole_milliseconds(now));
        let mut out = Vec::new();
        // A stop request does not end the wait for answers. The user may stop an interrupted run
        // long after its last request, and the nodes are not silent for that reason.
        let is_stop = matches!(event, Event::Stop { .. } | Event::StopAfterBatch);
        match event {
            Event::Started => self.on_started(),
            Event::Answered { ask, node, answer } => self.on_answer(ask, &node, &answer),
            Event::Confirmed { ask, go_on } => self.on_confirmed(ask, go_on),
            Event::Stop { reason } => self.on_stop(reason),
            Event::StopAfterBatch => self.on_stop_after_batch(),
            Event::Withheld { ask, node } => self.on_withheld(ask, &node),
            Event::Sending { ask } => self.on_sending(ask),
            Event::Tick => {}
            Event::ResumedToUndo { published, decision } => {
                self.on_stop("stopped by antiphon playbook undo".to_owned());
                self.withhold_unsent_request(published);
                self.on_resumed(published, decision, &mut out);
            }
            Event::Resumed { published, decision } => {
                self.on_resumed(published, decision, &mut out);
            }
            Event::Undo => self.on_undo(),
        }
        if !is_stop {
            self.expire(&mut out);
        }
        loop {
            self.pause_between_batches();
            let is_idle = self.is_paused() || matches!(self.phase, Phase::Before | Phase::Done);
            if is_idle || self.active.is_some() {
                return out;
            }
            match self.stack.pop() {
                Some(Frame::List(list)) => self.in_list(list, &mut out),
                Some(Frame::Rolling(rolling)) => self.in_rollout(rolling, &mut out),
                None => self.next_phase(&mut out),
            }
        }
    }

    /// Returns the time at which the run next needs [`Event::Tick`].
    pub fn next_deadline(&self) -> Option<Duration> {
        match &self.active {
            Some(Active::Pause { until, .. }) => Some(*until),
            Some(Active::Asking(asking)) => asking.deadline(),
            Some(Active::Confirm { .. }) | None => None,
        }
    }

    /// Returns the request whose answers the run is waiting for.
    pub fn open_ask(&self) -> Option<AskId> {
        match &self.active {
            Some(Active::Asking(asking)) => {
                matches!(asking.state, State::Sent { .. }).then_some(asking.id)
            }
            Some(Active::Pause { .. } | Active::Confirm { .. }) | None => None,
        }
    }

    /// Returns the nodes whose answers to a request the run is waiting for.
    pub fn unanswered(&self, ask: AskId) -> Vec<Name> {
        let asking = self.asking().filter(|_| self.open_ask() == Some(ask));
        asking.map(|asking| asking.asked().nodes).unwrap_or_default()
    }

    /// Returns true if the current request is repeated for nodes that do not answer.
    pub fn retries_silent_nodes(&self) -> bool {
        self.asking().is_some_and(|asking| asking.step.retry.silent)
    }

    /// Returns true if the run has ended.
    pub fn is_done(&self) -> bool {
        self.phase == Phase::Done
    }

    /// Returns the step that each failed node has failed, with its outer steps.
    pub fn failed_steps(&self) -> &BTreeMap<Name, Name> {
        &self.failed_steps
    }

    /// Returns the failures that `allow_failed` has allowed, each as a step and a node.
    pub fn allowed_failures(&self) -> &BTreeSet<(String, Name)> {
        &self.allowed_failures
    }

    /// Returns true if a rollout has continued without a node on which Puppet is disabled. Unlike the
    /// failures that `stop_at` allows, the playbook's author has not accepted that.
    pub fn has_passed_over_disabled_nodes(&self) -> bool {
        self.has_passed_over_disabled_nodes
    }

    /// Returns the nodes that have left the run unchanged, because they were offline at their first step.
    pub fn missed(&self) -> &BTreeSet<Name> {
        &self.missed
    }

    /// Returns the debts that the job would have if the run ended now.
    pub fn debts(&self) -> Debts {
        Debts { final_steps: self.owed_final_steps(), ..self.debts.clone() }
    }

    /// Returns true if the run has taken over debts, and has had the nodes to pay them. Its failure then needs a
    /// person's decision, even if it has asked no node.
    pub fn has_worked_on_debts(&self) -> bool {
        self.setup.debts.has_work() && !self.lacks_canary
    }

    /// Returns true if the run has no node to change, and so skips all steps that the job does not owe.
    fn pays_only_debts(&self) -> bool {
        self.setup.debts.has_work() && self.setup.fleet.sets.values().all(Vec::is_empty)
    }

    /// Returns the progress of each region in the current step.
    pub fn regions(&self) -> &BTreeMap<Name, Region> {
        self.board.regions()
    }

    /// Describes what the run is doing.
    pub fn position(&self) -> String {
        let mut parts = Vec::new();
        if let Some(Active::Confirm { question, .. }) = &self.active {
            return question.clone();
        }
        for frame in &self.stack {
            match frame {
                Frame::Rolling(rolling) => parts.push(rolling.position()),
                Frame::List(_) => {}
            }
        }
        match &self.active {
            Some(Active::Asking(asking)) => {
                parts.push(self.activity().unwrap_or_else(|| asking.describe(&asking.path)))
            }
            Some(Active::Pause { what, .. }) => parts.push(what.clone()),
            None if self.is_done() => parts.push("ended".to_owned()),
            Some(Active::Confirm { .. }) | None => {}
        }
        parts.join(", ")
    }

    /// Describes the next step. `None` at the end.
    pub fn upcoming(&self) -> Option<String> {
        self.stack.iter().rev().find_map(|frame| match frame {
            Frame::List(list) => list.upcoming(),
            Frame::Rolling(rolling) => rolling.upcoming(),
        })
    }

    /// Returns the outcome. Before the end, it describes the run so far.
    pub fn outcome(&self) -> Outcome {
        let left = self.left.iter().map(|(taken, why)| Left {
            step: taken.path.clone(),
            nodes: taken.concerned(),
            why: why.clone(),
        });
        let left: Vec<_> = left.collect();
        let verdict = match (&self.error, left.is_empty()) {
            _ if self.asked_nodes && !self.heard_nodes => Verdict::Nobody,
            (None, true) => Verdict::Good,
            _ => Verdict::Failed,
        };
        Outcome {
            verdict,
            error: self.error.clone(),
            failed: self.failed.clone(),
            unknown: self.unknown.clone(),
            left,
        }
    }

    fn on_started(&mut self) {
        if self.phase == Phase::Before {
            self.phase = Phase::Main;
            self.stack.push(Frame::List(List::new(self.playbook.steps.clone())));
        }
    }

    fn on_confirmed(&mut self, answered: AskId, go_on: bool) {
        match &self.active {
            Some(Active::Confirm { ask, .. }) if *ask == answered => {}
            _ => return,
        }
        self.active = None;
        let Some(Frame::Rolling(rolling)) = self.stack.last_mut() else { return };
        if !go_on {
            rolling.fail("the user chose not to continue".to_owned());
        } else if let Some(wave) = rolling.previous_wave() {
            self.debts.waves.retain(|owed| !owed.belongs_to(rolling.number, wave));
        }
    }

    fn on_resumed(&mut self, published: bool, decision: Option<Decision>, out: &mut Vec<Action>) {
        // The run may have been stopped and interrupted before it started.
        self.on_started();
        self.drop_unsafe_request(out);
        self.batch_stop = None;
        let is_cancelled = self.is_request_cancelled();
        if self.spares_stopped_nodes() {
            self.withhold_unsent_request(published);
        }
        match &mut self.active {
            Some(Active::Asking(asking)) if is_cancelled && published => asking.skip(),
            Some(Active::Asking(asking)) if is_cancelled => asking.forget(),
            Some(Active::Asking(asking)) => match asking.after_crash(published, decision) {
                _ if !asking.is_open() => {}
                AfterCrash::Again => out.push(asking.send_again(self.now, published)),
                AfterCrash::Skip => asking.skip(),
                AfterCrash::Ask => out.push(asking.question()),
            },
            Some(Active::Confirm { ask, question }) => {
                out.push(Action::Confirm { ask: *ask, question: question.clone() });
            }
            Some(Active::Pause { .. }) | None => {}
        }
    }

    /// Undoes the steps that were not undone when the run ended.
    fn on_undo(&mut self) {
        if self.is_done() && !self.left.is_empty() {
            let left = std::mem::take(&mut self.left);
            // `left` starts with the last completed step, but a list undoes its last entry first.
            let taken = left.into_iter().rev().map(|(taken, _)| taken).collect();
            self.phase = Phase::Undoing;
            self.stack.push(Frame::List(List::undoing(taken)));
        }
    }

    /// Ends an expired pause, and updates the current request.
    fn expire(&mut self, out: &mut Vec<Action>) {
        match self.active.take() {
            Some(Active::Pause { until, .. }) if until <= self.now => {}
            Some(Active::Asking(asking)) => self.progress(*asking, out),
            other => self.active = other,
        }
    }

    fn next_phase(&mut self, out: &mut Vec<Action>) {
        let hook = match self.phase {
            Phase::Main => {
                let (failed, error) = (self.failed.keys(), self.error.as_deref());
                let failed = failed.map(|node| &**node).collect::<Vec<_>>().join(", ");
                let error = Value::from(error.unwrap_or_default());
                for values in [&mut self.values, &mut self.shown] {
                    values.insert("failed".to_owned(), Value::from(failed.as_str()));
                    values.insert("error".to_owned(), error.clone());
                }
                self.phase = Phase::Hook;
                match &self.error {
                    None => &self.playbook.on_success,
                    Some(_) => &self.playbook.on_failure,
                }
            }
            // This hook cleans up after the playbook's own steps, which an earlier run has executed.
            Phase::Hook if self.pays_only_debts() => {
                self.phase = Phase::Always;
                return;
            }
            Phase::Hook => {
                self.phase = Phase::Always;
                &self.playbook.always
            }
            Phase::Before | Phase::Always | Phase::Undoing | Phase::Done => {
                self.phase = Phase::Done;
                return out.push(Action::Done(self.outcome()));
            }
        };
        self.stack.push(Frame::List(List::new(hook.clone())));
    }

    /// Returns the nodes that are still in the run.
    fn alive(&self, nodes: &[Name]) -> Vec<Name> {
        let has_left = |node: &Name| self.failed.contains_key(node) || self.missed.contains(node);
        nodes.iter().filter(|node| !has_left(node)).cloned().collect()
    }

    fn in_region(&self, nodes: &[Name], region: &Name) -> Vec<Name> {
        nodes.iter().filter(|node| self.setup.fleet.region(node) == Some(region)).cloned().collect()
    }

    /// Returns the rollout in progress.
    fn rolling(&self) -> Option<&Rolling> {
        self.stack.iter().find_map(|frame| match frame {
            Frame::Rolling(rolling) => Some(rolling),
            Frame::List(_) => None,
        })
    }

    fn is_in_rollout(&self) -> bool {
        self.rolling().is_some()
    }

    fn fresh_id(&mut self) -> AskId {
        self.last_id += 1;
        AskId(self.last_id)
    }

    /// Returns the maximum time to wait for answers to a request, whose placeholders have been replaced.
    fn timeout(&self, step: &Step, request: &Request) -> Duration {
        const TASK: Duration = Duration::from_secs(30 * 60);
        const COMMAND: Duration = Duration::from_secs(10 * 60);
        const WEBHOOK: Duration = Duration::from_secs(30);
        const ACTION: Duration = Duration::from_secs(60);
        step.timeout.unwrap_or_else(|| match request {
            Request::Action { .. } if request.outlasts_its_reply() => TASK,
            Request::Action { agent, .. } => {
                request.reply_time(self.setup.timeouts.get(agent).copied().unwrap_or(ACTION))
            }
            Request::Task { .. } => TASK,
            Request::Command { .. } => COMMAND,
            Request::Webhook { .. } => WEBHOOK,
        })
    }

    /// Returns the rollout that counts the failures of the current list. `None` in a check, because
    /// a check belongs to no batch.
    fn rollout_around(&mut self) -> Option<&mut Rolling> {
        for frame in self.stack.iter_mut().rev() {
            match frame {
                Frame::List(list) if list.region.is_some() => return None,
                Frame::List(_) => {}
                Frame::Rolling(rolling) => return Some(rolling),
            }
        }
        None
    }
}

/// Rounds up to a whole millisecond. The journal has the same precision, so replaying it leads to
/// the same state.
pub(crate) fn whole_milliseconds(at: Duration) -> Duration {
    let rest = at.subsec_nanos() % 1_000_000;
    if rest == 0 {
        at
    } else {
        at.saturating_add(Duration::from_nanos(u64::from(1_000_000 - rest)))
    }
}

/// A step shared with the playbook.
type SharedStep = Arc<Step>;
