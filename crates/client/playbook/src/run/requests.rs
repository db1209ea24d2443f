//! Sends the requests of steps, and decides what their results mean for the run.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{
    Action, Active, Answer, AskId, Asked, Event, Frame, HERE, News, Purpose, Run,
    asking::{Asking, Next},
    list::Taken,
};
use crate::{Name, Request, is_already_so_refusal};

impl Run {
    /// Sends a request to nodes, or starts an operation on this host.
    pub(super) fn ask(
        &mut self,
        taken: &Taken,
        purpose: Purpose,
        request: &Request,
        out: &mut Vec<Action>,
    ) {
        if let Some(skip) = self.skip_if_unsafe(&taken.path, purpose, request) {
            return out.push(skip);
        }
        let region = self.stack.iter().rev().find_map(|frame| match frame {
            Frame::List(list) => list.region.clone(),
            Frame::Rolling(_) => None,
        });
        if let Some(region) = region {
            for values in [&mut self.values, &mut self.shown] {
                values.insert("region".to_owned(), Value::from(&*region));
            }
        }
        self.set_batch_values(&taken.batch);
        let plain = request.expand_to_send(&self.values, self.setup.rules);
        let masked = request.expand_to_send(&self.shown, self.setup.rules).masked(&self.mask);
        let timeout = self.timeout(&taken.step, &plain);
        let asking = Asking::new(
            Asked {
                id: self.fresh_id(),
                step: taken.path.clone(),
                purpose,
                attempt: 1,
                nodes: taken.nodes.clone(),
                on_behalf_of: Vec::new(),
                plain: (plain != masked).then(|| Box::new(plain)),
                request: masked,
                timeout,
                resumed: false,
            },
            taken,
            self.now,
        );
        if request.is_for_nodes() {
            self.asked_nodes = true;
            self.board.ask(&taken.nodes);
        }
        out.push(Action::Ask(asking.asked()));
        self.active = Some(Active::Asking(Box::new(asking)));
    }

    /// Lets the current request keep the terms that the journal has for it.
    pub(crate) fn keep_as_sent(&mut self, sent: &Asked) {
        if let Some(Active::Asking(asking)) = &mut self.active
            && asking.id == sent.id
        {
            asking.keep_as_sent(sent);
        }
    }

    /// Returns an event of the journal in which an awaited answer has its verdict.
    pub(crate) fn with_verdict(&self, mut event: Event) -> Event {
        if let Event::Answered { ask, node, answer } = &mut event
            && let Some(asking) = self.asking().filter(|asking| asking.awaits(*ask, node))
            && answer.judged.is_none()
        {
            answer.judged = Some(asking.judge(answer, &self.shown, self.setup.rules));
        }
        event
    }

    pub(super) fn on_answer(&mut self, ask: AskId, node: &str, answer: &Answer) {
        let is_missed = answer.is_absent && self.may_miss(node);
        let Some(Active::Asking(asking)) = &mut self.active else { return };
        if !asking.awaits(ask, node) {
            return;
        }
        if is_missed {
            asking.miss(node);
            self.board.miss(node);
            self.missed.insert(node.into());
            return;
        }
        self.heard_nodes |= node != HERE && !answer.is_absent;
        if answer.lacks_result {
            asking.give_up(node, &answer.message);
            return;
        }
        let judged = answer.judged.clone();
        let judged = judged.unwrap_or_else(|| asking.judge(answer, &self.shown, self.setup.rules));
        self.board.answer(node, judged.failure.is_none());
        asking.disabled.extend(answer.is_disabled.then(|| node.into()));
        if node != HERE && is_already_so_refusal(answer.status, &answer.message, &answer.data) {
            asking.already_so.insert(node.into());
        }
        asking.enter(node, judged);
    }

    pub(super) fn on_sending(&mut self, ask: AskId) {
        if let Some(Active::Asking(asking)) = &mut self.active
            && asking.id == ask
        {
            asking.restart_timeout(self.now);
        }
    }

    /// Returns true if the run can continue without an absent node, as if it had never been found.
    ///
    /// A node that a step has touched may be down because of that step. If it did not count as failed,
    /// that step would spread to the whole fleet.
    fn may_miss(&self, node: &str) -> bool {
        let Some(asking) = self.asking() else { return false };
        // The other nodes that a rollout asks protect its batches, as a load balancer or a probe does.
        let is_needed = self.is_in_rollout() && !self.is_on_batch(asking);
        !(is_needed || self.touched.contains_key(node) || asking.may_have_been_sent())
    }

    /// Returns true if a request's step takes its nodes from a batch, and not from a set of its own.
    pub(super) fn is_on_batch(&self, asking: &Asking) -> bool {
        asking.step.on.is_none()
            && matches!(self.stack.last(), Some(Frame::List(list)) if list.is_batch)
    }

    /// Updates the current request after an event.
    pub(super) fn progress(&mut self, mut asking: Asking, out: &mut Vec<Action>) {
        let may_retry = !self.is_cancelled(&asking);
        let id = AskId(self.last_id + 1);
        match asking.advance(self.now, id, may_retry) {
            Next::Open => self.active = Some(Active::Asking(Box::new(asking))),
            Next::Again => {
                let asked = asking.asked();
                self.last_id += 1;
                self.board.ask(&asked.nodes);
                out.push(Action::Ask(asked));
                self.active = Some(Active::Asking(Box::new(asking)));
            }
            Next::Done => {
                if self.spares_stopped_nodes() {
                    asking.spare_retried_nodes();
                }
                asking.fail_remaining_nodes();
                self.conclude(&asking, out);
                self.conclude_stopped_step(&asking, out);
            }
        }
    }

    /// Records the result of a request, and decides whether its list of steps continues.
    fn conclude(&mut self, asking: &Asking, out: &mut Vec<Action>) {
        let Asking { step, purpose, path, bad, unknown, missed, .. } = asking;
        if !missed.is_empty() {
            out.push(Action::Tell(News::missed(path, missed)));
        }
        if missed.len() == asking.total {
            // The steps of other sets may depend on this one, as a deployment does on a migration.
            let is_needed = self.setup.fleet.sets.len() > 1 && !self.is_on_batch(asking);
            return self.fail_list(is_needed.then(|| format!("{path}: all its nodes are offline")));
        }
        if missed.len() + asking.withheld.len() == asking.total {
            // No node had a chance to answer.
            self.asked_nodes = false;
            return;
        }
        out.push(Action::Tell(News::StepEnded {
            step: path.clone(),
            purpose: *purpose,
            batch_node: self.only_node_of_batch(),
            good: asking.good.len(),
            unknown: unknown.clone(),
            failed: bad.clone(),
        }));
        let failed = failed_nodes(asking);
        self.fail_nodes(&failed, path);
        if step.undo.is_some() && !unknown.is_empty() {
            let what = if *purpose == Purpose::Do { "executed" } else { "undone" };
            let why = format!("not known whether it was {what}");
            self.left.push((asking.taken(unknown.clone()), why));
        }
        match purpose {
            Purpose::Do => self.conclude_step(asking),
            Purpose::Undo if bad.is_empty() => self.note_undo(asking),
            Purpose::Undo => {
                self.note_undo(asking);
                let reason = failure(path, bad, asking.total);
                self.left.push((asking.taken(bad.keys().cloned().collect()), reason));
                // This host counts as one node, unless it has acted for some.
                let counted = if failed.is_empty() { bad } else { &failed };
                let failure = self.rollout_around().and_then(|it| it.count(counted.keys()));
                self.fail_list(failure);
            }
        }
    }

    /// Does the part of [`Self::conclude`] that does not apply to an undo.
    fn conclude_step(&mut self, asking: &Asking) {
        let Asking { step, path, good, unchanged, bad, disabled, unknown, total, .. } = asking;
        self.touch_nodes(asking);
        self.note_step(asking);
        if !unknown.is_empty() {
            self.note_inconclusive_check();
        }
        let is_in_doubt = |node: &&Name| &***node != HERE && !unknown.is_empty();
        for node in unknown.iter().chain(asking.on_behalf_of()).filter(is_in_doubt) {
            self.unknown.entry(node.clone()).or_default().push(path.clone());
        }
        let failed = failed_nodes(asking);
        let concerns_nodes = asking.request.is_for_nodes() || !asking.on_behalf_of().is_empty();
        let own = step.on.is_some() || !concerns_nodes;
        let failure = match self.rollout_around().filter(|_| !own) {
            Some(rolling) => {
                // A failed node is not restored, so a rollout during a freeze would drain the whole fleet.
                let counts_all = rolling.has_named_batch;
                let counted = failed.keys().filter(|it| counts_all || !disabled.contains(*it));
                let failure = rolling.count(counted);
                self.has_passed_over_disabled_nodes |= !disabled.is_empty();
                failure
            }
            None if bad.len() > step.allow_failed.of(*total) => Some(failure(path, bad, *total)),
            None => {
                self.allowed_failures.extend(bad.keys().map(|node| (path.clone(), node.clone())));
                None
            }
        };
        if own && failure.is_some() {
            self.note_failed_step(asking);
        }
        let Some(Frame::List(list)) = self.stack.last_mut() else { return };
        let changed: Vec<_> = good.iter().filter(|it| !unchanged.contains(*it)).cloned().collect();
        if step.undo.is_some() && !changed.is_empty() {
            list.done.push(asking.taken(changed));
        }
        list.fail(failure);
    }

    /// Notes the nodes that a step may have changed: those that it has asked, and those whose names it
    /// has passed to this host or to another node set.
    fn touch_nodes(&mut self, asking: &Asking) {
        let step = Name::from(asking.path.as_str());
        let nodes = asking.reached().filter(|node| &***node != HERE);
        self.touched.extend(nodes.map(|node| (node.clone(), step.clone())));
    }

    /// Removes nodes from the run, because they have failed a step.
    pub(super) fn fail_nodes(&mut self, failed: &BTreeMap<Name, String>, path: &str) {
        let step = Name::from(path);
        for (node, why) in failed {
            self.board.fail(node, why);
            self.failed_steps.entry(node.clone()).or_insert_with(|| step.clone());
            self.failed.entry(node.clone()).or_insert_with(|| format!("{path}: {why}"));
        }
    }
}

/// Returns the nodes that have failed a request, or for which this host has failed it, with the reasons.
fn failed_nodes(asking: &Asking) -> BTreeMap<Name, String> {
    match asking.bad.get(HERE) {
        Some(why) => asking.on_behalf_of().iter().map(|node| (node.clone(), why.clone())).collect(),
        None => asking.bad.clone(),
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
