//! Requests, with their attempts and results.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{
    Action, Answer, AskId, Asked, Decision, Judged, Purpose, SharedStep, batch::Batch, list::Taken,
};
use crate::{AfterCrash, Name, Request, Rules, Values};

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
    pub(super) batch: Batch,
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
    pub(super) unchanged: BTreeSet<Name>,
    pub(super) bad: BTreeMap<Name, String>,
    /// The nodes whose latest answer was that Puppet is disabled.
    pub(super) disabled: BTreeSet<Name>,
    /// The nodes whose latest answer was a refusal, because they have the wanted state.
    pub(super) already_so: BTreeSet<Name>,
    /// The nodes that did not get the request, and have left the run.
    pub(super) missed: BTreeSet<Name>,
    /// The nodes that may have executed the request before a crash, and are not asked again.
    pub(super) unknown: Vec<Name>,
    /// The nodes that did not get the request, because the run was stopped.
    pub(super) withheld: BTreeSet<Name>,
    /// The nodes that have got it without success, and whose further attempts the stop has cancelled.
    pub(super) not_retried: BTreeSet<Name>,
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
pub(super) enum Next {
    Open,
    Again,
    Done,
}

impl Asking {
    pub(super) fn new(asked: Asked, taken: &Taken, now: Duration) -> Self {
        let Asked {
            id, step: path, purpose, attempt, nodes, request, plain, timeout, resumed, ..
        } = asked;
        Self {
            id,
            step: taken.step.clone(),
            batch: taken.batch.clone(),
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
            already_so: BTreeSet::new(),
            missed: BTreeSet::new(),
            unknown: Vec::new(),
            withheld: BTreeSet::new(),
            not_retried: BTreeSet::new(),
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
            on_behalf_of: self.on_behalf_of().to_vec(),
            request: self.request.clone(),
            plain: self.plain.clone(),
            timeout: self.timeout,
            resumed: false,
        }
    }

    /// Returns the step with these nodes, for its undo.
    pub(super) fn taken(&self, nodes: Vec<Name>) -> Taken {
        Taken { step: self.step.clone(), path: self.path.clone(), nodes, batch: self.batch.clone() }
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        match self.state {
            State::Sent { deadline } => Some(deadline),
            State::Pausing { until } => Some(until),
            State::Doubt => None,
        }
    }

    /// Returns a name of the step, with the purpose and the attempt of this request.
    pub(super) fn describe(&self, step: &str) -> String {
        let undo = if self.purpose == Purpose::Undo { "undo " } else { "" };
        if !self.is_retry() {
            return format!("{undo}{step}");
        }
        format!("{undo}{step} (attempt {} of {})", self.attempt, self.step.retry.times)
    }

    pub(super) fn is_retry(&self) -> bool {
        self.attempt > 1
    }

    /// Returns the nodes that share the result of an operation on this host.
    pub(super) fn on_behalf_of(&self) -> &[Name] {
        if self.is_local() { &self.batch.nodes } else { &[] }
    }

    pub(super) fn is_local(&self) -> bool {
        !self.request.is_for_nodes()
    }

    /// Returns those that a concluded request has reached: the nodes or the host that it has asked, and the
    /// nodes whose names it has passed on. A node may appear twice.
    pub(super) fn reached(&self) -> impl Iterator<Item = &Name> {
        let asked = || {
            self.good.iter().chain(self.bad.keys()).chain(&self.unknown).chain(&self.not_retried)
        };
        let was_sent = asked().next().is_some();
        let is_left_out = |node: &Name| self.missed.contains(node) || self.withheld.contains(node);
        asked().chain(self.batch.nodes.iter().filter(move |it| was_sent && !is_left_out(it)))
    }

    /// Returns the nodes whose result may still change.
    pub(super) fn unfinished(&self) -> impl Iterator<Item = &Name> {
        self.open.iter().chain(self.again.keys())
    }

    /// Returns the nodes that the step has changed or may still change, or on which it is not undone yet.
    pub(super) fn concerned(&self) -> impl Iterator<Item = &Name> {
        let changed = self.good.iter().filter(|node| !self.unchanged.contains(*node));
        let changed = changed.filter(|_| self.purpose == Purpose::Do);
        changed.chain(self.unfinished()).chain(self.on_behalf_of())
    }

    /// Checks whether an answer means success. Undo requests have no conditions.
    pub(super) fn judge(&self, answer: &Answer, values: &Values, rules: Rules) -> Judged {
        let (expect, follow) = match self.purpose {
            Purpose::Do => (self.step.expect.as_slice(), self.step.follow),
            Purpose::Undo => (&[][..], self.step.undo_follow),
        };
        let judged = answer.judge(&self.request, expect, values);
        let tested = expect.iter().map(|condition| condition.path.as_str());
        if !self.request.rules().judges_step(rules, tested) || follow == Some(false) {
            return judged;
        }
        let failure = judged.failure.or_else(|| answer.failure_in_outputs(&self.request));
        Judged { failure, ..judged }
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

    /// Returns true if a node that is absent now may have got this request earlier.
    pub(super) fn may_have_been_sent(&self) -> bool {
        // After a crash, the driver follows the work that it has started, so it pings only other nodes.
        self.is_retry() || (self.resumed && !self.request.outlasts_its_reply())
    }

    /// Stops waiting for a node that has not got the request. Later attempts skip it.
    pub(super) fn miss(&mut self, node: &str) {
        self.missed.extend(self.open.take(node));
    }

    /// Stops waiting for a node that a stop has kept from the current attempt.
    pub(super) fn withhold(&mut self, node: &str) {
        let Some(node) = self.open.take(node) else { return };
        if self.is_retry() {
            self.not_retried.insert(node);
        } else if self.may_have_been_sent() {
            self.unknown.push(node);
        } else {
            self.withheld.insert(node);
        }
    }

    /// Drops the current attempt, because the last process has not sent it. An earlier one may have.
    pub(super) fn withhold_all(&mut self) {
        if !self.resumed {
            self.open.clone().iter().for_each(|node| self.withhold(node));
        }
        self.skip();
    }

    /// Stops waiting for a node whose task has no known result. It is retried only like a silent node,
    /// because the next attempt would run the task again.
    pub(super) fn give_up(&mut self, node: &str, why: &str) {
        let Some(node) = self.open.take(node) else { return };
        let failed = if self.step.retry.silent { &mut self.again } else { &mut self.bad };
        failed.insert(node, format!("{NO_RESULT}{why}"));
    }

    /// Ends the current attempt if it is complete or its deadline has passed, and starts the next
    /// attempt after the pause.
    pub(super) fn advance(&mut self, now: Duration, next: AskId, may_retry: bool) -> Next {
        if let State::Sent { deadline } = self.state {
            if !self.open.is_empty() && now < deadline {
                return Next::Open;
            }
            let silent = std::mem::take(&mut self.open).into_iter();
            let silent = silent.map(|node| (node, SILENT.to_owned()));
            let failed = if self.step.retry.silent { &mut self.again } else { &mut self.bad };
            failed.extend(silent);
            if self.again.is_empty() || !may_retry || self.attempt >= self.step.retry.times {
                return Next::Done;
            }
            self.state = State::Pausing { until: now.saturating_add(self.step.retry.every) };
        }

        match self.state {
            State::Pausing { .. } if !may_retry => Next::Done,
            State::Pausing { until } if until <= now => {
                self.open = std::mem::take(&mut self.again).into_keys().collect();
                self.disabled.clear();
                self.already_so.clear();
                self.id = next;
                self.attempt += 1;
                self.state = State::Sent { deadline: now.saturating_add(self.timeout) };
                Next::Again
            }
            State::Pausing { .. } | State::Sent { .. } | State::Doubt => Next::Open,
        }
    }

    /// Spares the nodes that would have got another attempt, after [`Next::Done`].
    pub(super) fn spare_retried_nodes(&mut self) {
        if self.attempt < self.step.retry.times {
            self.not_retried.extend(std::mem::take(&mut self.again).into_keys());
        }
    }

    /// Lets the nodes fail whose last attempt has failed, after [`Next::Done`].
    pub(super) fn fail_remaining_nodes(&mut self) {
        self.bad.append(&mut self.again);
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
        // For followed work, the driver recognises that id, and only fetches the result.
        if !published || self.request.outlasts_its_reply() {
            return AfterCrash::Again;
        }
        match (self.step.after_crash, decision) {
            (AfterCrash::Ask, Some(Decision::Again)) => AfterCrash::Again,
            (AfterCrash::Ask, Some(Decision::Skip)) => AfterCrash::Skip,
            (after_crash, _) => after_crash,
        }
    }

    /// Adopts the timeout that the journal has recorded for the request. An earlier release may have had
    /// another default.
    pub(super) fn keep_as_sent(&mut self, sent: &Asked) {
        if let State::Sent { deadline } = &mut self.state {
            *deadline = deadline.saturating_sub(self.timeout).saturating_add(sent.timeout);
        }
        self.timeout = sent.timeout;
    }

    /// Sends the request again, with the same id, to the nodes without an answer.
    pub(super) fn send_again(&mut self, now: Duration, published: bool) -> Action {
        self.state = State::Sent { deadline: now.saturating_add(self.timeout) };
        self.resumed |= published;
        Action::Ask(Asked { resumed: published, ..self.asked() })
    }

    /// Lets the timeout of the current attempt begin now.
    pub(super) fn restart_timeout(&mut self, now: Duration) {
        if let State::Sent { deadline } = &mut self.state {
            *deadline = now.saturating_add(self.timeout);
        }
    }

    /// Continues without asking the remaining nodes again.
    pub(super) fn skip(&mut self) {
        self.unknown.extend(std::mem::take(&mut self.open));
        self.state = State::Sent { deadline: Duration::ZERO };
    }

    /// Drops a request that was never sent, as releases up to 0.10.0 did: without a trace of its nodes.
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
