//! The batch of a rollout, as its steps see it in `${batch.nodes}` and `${batch.started}`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Action, Frame, News, Purpose, Run};
use crate::{BATCH_NODES, BATCH_STARTED, Name, Revision, Step};

/// The reason why a node fails a step that would get its name.
const UNSAFE_NAME: &str = "a program could misread its name, which must have only letters, digits and .-_, and must not begin with -";

/// A batch, or the part of it that one step gets.
#[derive(Clone, Debug, Default)]
pub(super) struct Batch {
    /// The nodes. For a step, these are none unless it or its undo has `${batch.nodes}`.
    pub(super) nodes: Vec<Name>,
    /// The time at which the batch began, in seconds since 1970.
    pub(super) started: u64,
}

impl Run {
    /// Returns true if the driver must pass this time to [`Run::set_clock`] before the next event.
    pub fn needs_clock(&self, seconds_since_1970: u64) -> bool {
        self.clock.is_some_and(|known| known != seconds_since_1970)
    }

    /// Sets the time for the batches that begin from now on.
    ///
    /// The time since the start of the run cannot replace it. It does not advance while the host is suspended,
    /// and an early `${batch.started}` would let a node pass for rebooted.
    pub fn set_clock(&mut self, seconds_since_1970: u64) {
        self.clock = self.clock.and(Some(seconds_since_1970));
    }

    /// Returns the batch in progress. `None` between batches and in a check.
    pub(super) fn current_batch(&self) -> Option<&Batch> {
        self.stack.windows(2).find_map(|frames| match frames {
            [Frame::Rolling(rolling), Frame::List(list)] if list.is_batch => Some(&rolling.batch),
            _ => None,
        })
    }

    /// Returns the node of a batch of one, for the log. The logs of earlier releases stay as they were.
    pub(super) fn only_node_of_batch(&self) -> Option<Name> {
        match self.current_batch()?.nodes.as_slice() {
            [node] if self.setup.rules.revision >= Revision::V0_12 => Some(node.clone()),
            _ => None,
        }
    }

    /// Returns the part of the current batch that a step gets. Returns `None` if the step must not run,
    /// because no node is left for it, or too many have failed.
    pub(super) fn batch_for(
        &mut self,
        step: &Step,
        path: &str,
        out: &mut Vec<Action>,
    ) -> Option<Batch> {
        let Some(batch) = self.current_batch() else { return Some(Batch::default()) };
        let started = batch.started;
        if !step.uses(BATCH_NODES) {
            return Some(Batch { nodes: Vec::new(), started });
        }
        let mut nodes = self.alive(&batch.nodes);
        let refusal = |node: &Name| Some((node.clone(), self.reason_to_refuse(node)?));
        let refused: BTreeMap<_, _> = nodes.iter().filter_map(refusal).collect();
        nodes.retain(|node| !refused.contains_key(node));
        if !refused.is_empty() && !self.refuse(refused, path, out) {
            self.cut_short.extend(nodes);
            return None;
        }
        if nodes.is_empty() {
            out.push(Action::Tell(News::without_nodes(path.to_owned())));
            return None;
        }
        self.rollout_around()?.has_named_batch = true;
        Some(Batch { nodes, started })
    }

    /// Returns the reason why a step must not get the name of a node, if there is one.
    fn reason_to_refuse(&self, node: &Name) -> Option<String> {
        if !is_safe_argument(node) {
            return Some(UNSAFE_NAME.to_owned());
        }
        // The step that a crash has left without a result may have been the check of a drained node.
        let (last, unknown) = (self.touched.get(node)?, self.unknown.get(node)?);
        unknown
            .iter()
            .any(|step| **step == **last)
            .then(|| format!("the result of {last} is unknown"))
    }

    /// Lets nodes fail before a step. Returns true if the rollout tolerates that.
    fn refuse(
        &mut self,
        failed: BTreeMap<Name, String>,
        path: &str,
        out: &mut Vec<Action>,
    ) -> bool {
        self.fail_nodes(&failed, path);
        let failure = self.rollout_around().and_then(|rolling| rolling.count(failed.keys()));
        let is_tolerated = failure.is_none();
        self.fail_list(failure);
        out.push(Action::Tell(News::StepEnded {
            step: path.to_owned(),
            purpose: Purpose::Do,
            batch_node: self.only_node_of_batch(),
            good: 0,
            unknown: Vec::new(),
            failed,
        }));
        is_tolerated
    }

    /// Gives the placeholders the values of this batch.
    pub(super) fn set_batch_values(&mut self, batch: &Batch) {
        let nodes: Value = batch.nodes.iter().map(|node| &**node).collect();
        for values in [&mut self.values, &mut self.shown] {
            values.insert(BATCH_NODES.to_owned(), nodes.clone());
            values.insert(BATCH_STARTED.to_owned(), batch.started.into());
        }
    }
}

/// Returns true if a program cannot take this name for an option, and a shell script cannot take a part of it
/// for a command.
fn is_safe_argument(name: &str) -> bool {
    let is_safe = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    !name.starts_with('-') && name.bytes().all(is_safe)
}
