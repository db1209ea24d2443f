//! Sends the requests of steps, and decides what their results mean for the run.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{
    Action, Active, Answer, AskId, Asked, Frame, HERE, News, Purpose, Run,
    asking::{Asking, Next},
    list::Taken,
};
use crate::{Name, Request, Step};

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

    /// Lets the current request keep the terms that the journal has for it.
    pub(crate) fn keep_as_sent(&mut self, sent: &Asked) {
        if let Some(Active::Asking(asking)) = &mut self.active
            && asking.id == sent.id
        {
            asking.keep_as_sent(sent);
        }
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
        let judged = judged.unwrap_or_else(|| asking.judge(answer, &self.shown));
        self.board.answer(node, judged.failure.is_none());
        asking.disabled.extend(answer.is_disabled.then(|| node.into()));
        asking.enter(node, judged);
    }

    /// Returns true if the run can continue without an absent node, as if it had never been found.
    ///
    /// A node that a step has touched may be down because of that step. If it did not count as failed,
    /// that step would spread to the whole fleet.
    fn may_miss(&self, node: &str) -> bool {
        let Some(Active::Asking(asking)) = &self.active else { return false };
        let is_in_rollout = self.stack.iter().any(|frame| matches!(frame, Frame::Rolling(_)));
        let is_in_batch = asking.step.on.is_none()
            && matches!(self.stack.last(), Some(Frame::List(list)) if list.is_batch);
        // The other nodes that a rollout asks protect its batches, as a load balancer or a probe does.
        let is_needed = is_in_rollout && !is_in_batch;
        !(is_needed || self.touched.contains_key(node) || asking.may_have_been_sent())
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
        let (total, request, missed) = (asking.total, asking.request, asking.missed);
        if !missed.is_empty() {
            out.push(Action::Tell(News::missed(&path, &missed)));
        }
        if missed.len() == total {
            return self.conclude_without_nodes(&step, &path);
        }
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
            let name = Name::from(path.as_str());
            let asked = good.iter().chain(bad.keys()).chain(&unknown);
            let asked = asked.filter(|node| &***node != HERE);
            self.touched.extend(asked.map(|node| (node.clone(), name.clone())));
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

    /// Ends a step that has missed all its nodes. It fails if there are other node sets, because their
    /// steps may depend on this one, as a deployment does on a migration.
    fn conclude_without_nodes(&mut self, step: &Step, path: &str) {
        let has_other_sets = self.setup.fleet.sets.len() > 1;
        let Some(Frame::List(list)) = self.stack.last_mut() else { return };
        if has_other_sets && !(list.is_batch && step.on.is_none()) {
            list.fail(Some(format!("{path}: all its nodes are offline")));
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
