//! The fate of published messages: confirmed by a barrier, refused, or lost with the connection.

use std::collections::BTreeSet;

use antiphon_wire::Collective;

use super::{Broker, Unconfirmed, subscriptions::unsubscribe};
use crate::{
    Action, Alarm, BarrierId, Creator, DropReason, IdentityHash, Now, Outcome, Receipt, RegionId,
    UnitId, model::hash,
};

/// The end of published messages about which the broker will report no more.
#[derive(Debug)]
pub(crate) enum Fate {
    /// The broker has refused one message of `size` bytes.
    Refused { creator: Creator, unit: UnitId, subject: String, size: u64, reason: DropReason },
    /// The messages are delivered or in doubt. `node` is the target of a delivered request, whose
    /// receipt has to report whether our region lists it.
    Ended { creator: Creator, receipt: Receipt, node: Option<(Collective, IdentityHash)> },
}

impl Unconfirmed {
    fn end(self, outcome: Outcome) -> Fate {
        let Self { creator, unit, count, node, .. } = self;
        let node = node.filter(|_| outcome == Outcome::Delivered);
        Fate::Ended { creator, receipt: Receipt { unit, count, outcome }, node }
    }
}

impl Broker {
    /// Confirms the subscriptions before a barrier, and returns the fates of the messages before it.
    pub(crate) fn on_barrier_passed(&mut self, barrier: BarrierId) -> Vec<Fate> {
        if self.queue_groups.on_barrier_passed(barrier) {
            self.joining.wake();
        }
        let confirmed = self.take_confirmed(barrier);
        self.conclude(confirmed, Outcome::Delivered)
    }

    /// Notes a refusal until the next barrier. Returns the alarm for a missing permission.
    pub(crate) fn on_publish_refused(
        &mut self,
        subject: &str,
        reason: DropReason,
    ) -> Option<Alarm> {
        let hash = hash::quick(subject.as_bytes());
        if self.unconfirmed.iter().any(|run| run.subject == hash) {
            self.refusals.add(hash, subject, reason);
        }
        (reason == DropReason::PublishDenied).then(|| Alarm::PermissionDenied {
            operation: "publish".to_owned(),
            subject: denied_family(subject),
        })
    }

    /// Returns the regions whose messages the broker has not confirmed.
    pub(crate) fn unconfirmed_senders(&self) -> BTreeSet<RegionId> {
        self.unconfirmed.iter().map(|run| run.creator.region.clone()).collect()
    }

    /// Ends all subscriptions of a lost connection, and returns the fates of its unconfirmed messages.
    pub(crate) fn on_lost(&mut self, now: Now, actions: &mut Vec<Action>) -> Vec<Fate> {
        let (plain, lost) = self.on_down(now.mono);
        actions.extend(unsubscribe(self.queue_groups.on_broker_lost()));
        actions.extend(unsubscribe(plain));
        self.conclude(lost, Outcome::InDoubt)
    }

    /// Returns the fates of messages about which the broker will say no more. `outcome` is that of
    /// those that it has not refused.
    fn conclude(&mut self, runs: Vec<Unconfirmed>, outcome: Outcome) -> Vec<Fate> {
        if self.refusals.is_empty() {
            return runs.into_iter().map(|run| run.end(outcome)).collect();
        }
        let published = runs.iter().map(|run| (run.subject, run.count));
        let ambiguous = self.refusals.take_ambiguous(published);
        let mut fates = Vec::new();
        for mut run in runs {
            while run.count > 0
                && let Some((subject, reason)) = self.refusals.take_one(run.subject)
            {
                let (unit, size) = run.take_first();
                fates.push(Fate::Refused {
                    creator: run.creator.clone(),
                    unit,
                    subject,
                    size,
                    reason,
                });
            }
            if ambiguous.contains(&run.subject) {
                fates.push(run.end(Outcome::InDoubt));
            } else if run.count > 0 {
                fates.push(run.end(outcome));
            }
        }
        // The driver refuses some messages itself, before the barrier that follows them.
        self.refusals.keep_only(self.unconfirmed.iter().map(|run| run.subject));
        fates
    }
}

/// Returns the first tokens of a subject. With the whole subject there would be an alarm for each
/// request, because each has its own reply subject.
fn denied_family(subject: &str) -> String {
    let mut tokens = subject.splitn(3, '.');
    let (first, second) = (tokens.next().unwrap_or(""), tokens.next().unwrap_or(""));
    format!("{first}.{second}.>")
}
