//! Requests, with their attempts and results.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::Value;

use super::{
    Action, Active, Answer, AskId, Asked, Decision, Frame, HERE, Judged, News, Purpose, Run,
    SharedStep, list::Taken,
};
use crate::{AfterCrash, Name, Request, Values};

/// The reason for a failure without an answer.
pub(super) const SILENT: &str = "did not answer";
/// The start of the reason for a task whose result is not known.
pub(super) const NO_RESULT: &str = "no result: ";

/// The current request, with the results of its attempts so far.
#[derive(Debug)]
pub(super) struct Asking {
    pub(super) id: AskId,
    pub(super) step: SharedStep,
    pub(super) path: String,
    pub(super) purpose: Purpose,
    pub(super) request: Request,
    /// The request with its secrets, if it has any.
    plain: Option<Box<Request>>,
    pub(super) state: State,
    attempt: u32,
    /// True if the request may have been sent before a crash.
    resumed: bool,
    timeout: Duration,
    /// The number of nodes in the first attempt.
    pub(super) total: usize,
    /// The nodes that have not answered in this attempt.
    open: BTreeSet<Name>,
    /// The nodes that failed in this attempt, with the reason. The next attempt asks them again.
    again: BTreeMap<Name, String>,
    pub(super) good: Vec<Name>,
    /// The successful nodes that already had the wanted state. The step is not undone there.
    unchanged: BTreeSet<Name>,
    pub(super) bad: BTreeMap<Name, String>,
    /// The nodes whose latest answer was that Puppet is disabled.
    disabled: BTreeSet<Name>,
    /// The nodes that may have executed the request before a crash, and are not asked again.
    pub(super) unknown: Vec<Name>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The request was sent. Answers are accepted until the deadline.
    Sent { deadline: Duration },
    /// The next attempt starts at this time.
    Pausing { until: Duration },
    /// The user must decide about nodes that may have executed the request before a crash.
    Doubt,
}

/// The result of [`Asking::advance`].
enum Next {
    Open,
    Again(Asked),
    Done,
}

impl Asking {
    pub(super) fn new(asked: Asked, step: SharedStep, now: Duration) -> Self {
        let Asked { id, step: path, purpose, attempt, nodes, request, plain, timeout, resumed } =
            asked;
        Self {
            id,
            step,
            path,
            purpose,
            request,
            plain,
            state: State::Sent { deadline: now.saturating_add(timeout) },
            attempt,
            resumed,
            timeout,
            total: nodes.len(),
            open: nodes.into_iter().collect(),
            again: BTreeMap::new(),
            good: Vec::new(),
            unchanged: BTreeSet::new(),
            bad: BTreeMap::new(),
            disabled: BTreeSet::new(),
            unknown: Vec::new(),
        }
    }

    /// Returns the request of the current attempt.
    pub(super) fn asked(&self) -> Asked {
        Asked {
            id: self.id,
            step: self.path.clone(),
            purpose: self.purpose,
            attempt: self.attempt,
            nodes: self.open.iter().cloned().collect(),
            request: self.request.clone(),
            plain: self.plain.clone(),
            timeout: self.timeout,
            resumed: false,
        }
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        match self.state {
            State::Sent { deadline } => Some(deadline),
            State::Pausing { until } => Some(until),
            State::Doubt => None,
        }
    }

    pub(super) fn position(&self) -> String {
        let undo = if self.purpose == Purpose::Undo { "undo " } else { "" };
        let tries =
            if self.attempt > 1 { format!(" (attempt {})", self.attempt) } else { String::new() };
        format!("{undo}{}{tries}", self.path)
    }

    /// Checks whether an answer means success. Undo requests have no conditions.
    pub(super) fn judge(&self, answer: &Answer, values: &Values) -> Judged {
        let expect = match self.purpose {
            Purpose::Do => self.step.expect.as_slice(),
            Purpose::Undo => &[],
        };
        answer.judge(&self.request, expect, values)
    }

    pub(super) fn awaits(&self, ask: AskId, node: &str) -> bool {
        self.id == ask && matches!(self.state, State::Sent { .. }) && self.open.contains(node)
    }

    /// Records an answer. If the node `was_so` before, an earlier attempt may have changed it.
    pub(super) fn enter(&mut self, node: &str, Judged { failure, was_so }: Judged) {
        let Some(node) = self.open.take(node) else { return };
        match failure {
            None => {
                if was_so && self.attempt == 1 && !self.resumed {
                    self.unchanged.insert(node.clone());
                }
                self.good.push(node);
            }
            Some(why) => drop(self.again.insert(node, why)),
        }
    }

    /// Stops waiting for a node whose task has no known result. It is retried only like a silent node,
    /// because the next attempt would run the task again.
    fn give_up(&mut self, node: &str, why: &str) {
        let Some(node) = self.open.take(node) else { return };
        let failed = if self.step.retry.silent { &mut self.again } else { &mut self.bad };
        failed.insert(node, format!("{NO_RESULT}{why}"));
    }

    /// Ends the current attempt if it is complete or its deadline has passed, and starts the next
    /// attempt after the pause.
    fn advance(&mut self, now: Duration, next: AskId, may_retry: bool) -> Next {
        if let State::Sent { deadline } = self.state {
            if !self.open.is_empty() && now < deadline {
                return Next::Open;
            }
            let silent = std::mem::take(&mut self.open).into_iter();
            let silent = silent.map(|node| (node, SILENT.to_owned()));
            let failed = if self.step.retry.silent { &mut self.again } else { &mut self.bad };
            failed.extend(silent);
            if self.again.is_empty() || !may_retry || self.attempt >= self.step.retry.times {
                self.bad.append(&mut self.again);
                return Next::Done;
            }
            self.state = State::Pausing { until: now.saturating_add(self.step.retry.every) };
        }

        match self.state {
            State::Pausing { .. } if !may_retry => {
                self.bad.append(&mut self.again);
                Next::Done
            }
            State::Pausing { until } if until <= now => {
                self.open = std::mem::take(&mut self.again).into_keys().collect();
                self.disabled.clear();
                self.id = next;
                self.attempt += 1;
                self.state = State::Sent { deadline: now.saturating_add(self.timeout) };
                Next::Again(self.asked())
            }
            State::Pausing { .. } | State::Sent { .. } | State::Doubt => Next::Open,
        }
    }

    /// Ends the pause before the next attempt, because that attempt is cancelled.
    pub(super) fn stop_retrying(&mut self, now: Duration) {
        if let State::Pausing { until } = &mut self.state {
            *until = now;
        }
    }

    /// Returns true if nodes may have been asked and have no recorded answer.
    pub(super) fn is_open(&self) -> bool {
        !matches!(self.state, State::Pausing { .. }) && !self.open.is_empty()
    }

    /// Decides about these nodes.
    pub(super) fn after_crash(&self, published: bool, decision: Option<Decision>) -> AfterCrash {
        // A node runs each task id only once, so a task can always be sent again with the same id.
        // For a followed Puppet run, the driver recognises that id, and only fetches the result.
        if !published || self.request.outlasts_its_reply() {
            return AfterCrash::Again;
        }
        match (self.step.after_crash, decision) {
            (AfterCrash::Ask, Some(Decision::Again)) => AfterCrash::Again,
            (AfterCrash::Ask, Some(Decision::Skip)) => AfterCrash::Skip,
            (after_crash, _) => after_crash,
        }
    }

    /// Sends the request again, with the same id, to the nodes without an answer.
    pub(super) fn send_again(&mut self, now: Duration, published: bool) -> Action {
        self.state = State::Sent { deadline: now.saturating_add(self.timeout) };
        self.resumed |= published;
        Action::Ask(Asked { resumed: published, ..self.asked() })
    }

    /// Continues without asking the remaining nodes again.
    pub(super) fn skip(&mut self) {
        self.unknown.extend(std::mem::take(&mut self.open));
        self.state = State::Sent { deadline: Duration::ZERO };
    }

    /// Drops the request, because it was never sent.
    pub(super) fn forget(&mut self) {
        self.open.clear();
        self.state = State::Sent { deadline: Duration::ZERO };
    }

    /// Asks the user what to do about the remaining nodes.
    pub(super) fn question(&mut self) -> Action {
        self.state = State::Doubt;
        Action::Doubt { step: self.path.clone(), nodes: self.open.iter().cloned().collect() }
    }
}

impl Run {
    /// Sends a request to nodes, or starts an operation on this host.
    pub(super) fn ask(
        &mut self,
        taken: &Taken,
        purpose: Purpose,
        request: &Request,
        out: &mut Vec<Action>,
    ) {
        let region = self.stack.iter().rev().find_map(|frame| match frame {
            Frame::List(list) => list.region.clone(),
            Frame::Rolling(_) => None,
        });
        if let Some(region) = region {
            for values in [&mut self.values, &mut self.shown] {
                values.insert("region".to_owned(), Value::from(&*region));
            }
        }
        let (plain, masked) =
            (request.expand(&self.values), request.expand(&self.shown).masked(&self.mask));
        let asking = Asking::new(
            Asked {
                id: self.fresh_id(),
                step: taken.path.clone(),
                purpose,
                attempt: 1,
                nodes: taken.nodes.clone(),
                plain: (plain != masked).then(|| Box::new(plain)),
                request: masked,
                timeout: self.timeout(&taken.step, request),
                resumed: false,
            },
            taken.step.clone(),
            self.now,
        );
        if request.is_for_nodes() {
            self.asked_nodes = true;
            self.board.ask(&taken.nodes);
        }
        out.push(Action::Ask(asking.asked()));
        self.active = Some(Active::Asking(Box::new(asking)));
    }

    pub(super) fn on_answer(&mut self, ask: AskId, node: &str, answer: &Answer) {
        let Some(Active::Asking(asking)) = &mut self.active else { return };
        if !asking.awaits(ask, node) {
            return;
        }
        self.heard_nodes |= node != HERE;
        if answer.lacks_result {
            asking.give_up(node, &answer.message);
            return;
        }
        let judged = answer.judged.clone();
        let judged = judged.unwrap_or_else(|| asking.judge(answer, &self.shown));
        self.board.answer(node, judged.failure.is_none());
        asking.disabled.extend(answer.is_disabled.then(|| node.into()));
        asking.enter(node, judged);
    }

    /// Updates the current request after an event.
    pub(super) fn progress(&mut self, mut asking: Asking, out: &mut Vec<Action>) {
        // Undo requests are retried even after a stop request.
        let may_retry = asking.purpose == Purpose::Undo || self.is_stopped().is_none();
        let id = AskId(self.last_id + 1);
        match asking.advance(self.now, id, may_retry) {
            Next::Open => self.active = Some(Active::Asking(Box::new(asking))),
            Next::Again(asked) => {
                self.last_id += 1;
                self.board.ask(&asked.nodes);
                out.push(Action::Ask(asked));
                self.active = Some(Active::Asking(Box::new(asking)));
            }
            Next::Done => self.conclude(asking, out),
        }
    }

    /// Records the result of a request, and decides whether its list of steps continues.
    fn conclude(&mut self, asking: Asking, out: &mut Vec<Action>) {
        let Asking { step, purpose, path, mut good, unchanged, bad, disabled, unknown, .. } =
            asking;
        let (total, request) = (asking.total, asking.request);
        out.push(Action::Tell(News::StepEnded {
            step: path.clone(),
            purpose,
            good: good.len(),
            unknown: unknown.clone(),
            failed: bad.clone(),
        }));
        let on_nodes = request.is_for_nodes();
        for (node, why) in bad.iter().filter(|(node, _)| &***node != HERE) {
            self.board.fail(node, why);
            self.failed.entry(node.clone()).or_insert_with(|| format!("{path}: {why}"));
        }
        if purpose == Purpose::Do {
            for node in unknown.iter().filter(|node| &***node != HERE) {
                self.unknown.entry(node.clone()).or_default().push(path.clone());
            }
        }
        let taken = |nodes| Taken { step: step.clone(), path: path.clone(), nodes };
        let reason = failure(&path, &bad, total);
        if step.undo.is_some() && !unknown.is_empty() {
            let what = if purpose == Purpose::Do { "executed" } else { "undone" };
            self.left.push((taken(unknown), format!("not known whether it was {what}")));
        }
        match purpose {
            Purpose::Do => {
                let own = step.on.is_some() || !on_nodes;
                let failure = match self.rollout_around().filter(|_| !own) {
                    Some(rolling) => {
                        let failure =
                            rolling.count(bad.keys().filter(|it| !disabled.contains(*it)));
                        self.has_passed_over_disabled_nodes |= !disabled.is_empty();
                        failure
                    }
                    None => (bad.len() > step.allow_failed.of(total)).then_some(reason),
                };
                let Some(Frame::List(list)) = self.stack.last_mut() else { return };
                good.retain(|node| !unchanged.contains(node));
                if step.undo.is_some() && !good.is_empty() {
                    list.done.push(taken(good));
                }
                list.fail(failure);
            }
            Purpose::Undo => {
                if bad.is_empty() {
                    return;
                }
                let nodes = bad.keys().cloned().collect();
                self.left.push((taken(nodes), reason));
                let failure = self.rollout_around().and_then(|rolling| rolling.count(bad.keys()));
                if let Some(Frame::List(list)) = self.stack.last_mut() {
                    list.fail(failure);
                }
            }
        }
    }
}

/// Describes the failure of a step in one line, with one node as an example.
fn failure(path: &str, bad: &BTreeMap<Name, String>, total: usize) -> String {
    match bad.iter().next() {
        Some((node, why)) if &**node == HERE => format!("{path}: {why}"),
        Some((node, why)) if total == 1 => format!("{path} failed on {node}: {why}"),
        Some((node, why)) => {
            format!("{path} failed on {} of {total} nodes; {node}: {why}", bad.len())
        }
        None => format!("{path} failed"),
    }
}
