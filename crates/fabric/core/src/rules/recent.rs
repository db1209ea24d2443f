//! Recent requests, on which a new policy can be tried before it comes into force.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use crate::model::policy::{Action, CallerProof, Change, Direction, Judged, Policy, PolicyRequest};
use crate::model::{hash, id::RegionId};

/// Time covered by one part.
const PART: Duration = Duration::from_secs(60);
/// Limit on the parts: they cover the last nine to ten minutes.
const PARTS_MAX: usize = 10;
/// Limit on the kinds of request in one part.
const KINDS_MAX: usize = 1000;
/// Longest action of a kind, in bytes. The client chooses its length.
const ACTION_BYTES_MAX: usize = 256;

/// The requests of the last minutes, by kind. Limit: ten parts of one minute with 1000 kinds each.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recent {
    parts: VecDeque<Part>,
}

#[derive(Clone, Debug, Default)]
struct Part {
    number: u64,
    /// The kinds with their counts, by hash. If two kinds have the same hash, the second one is
    /// counted in `others`.
    kinds: BTreeMap<u64, (Kind, u64)>,
    /// The number of requests that were counted without their kind.
    others: u64,
}

/// The properties of a request that policies check.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    direction: Direction,
    from: RegionId,
    to: RegionId,
    collective: String,
    agent: String,
    /// The action. `None` if it was not read, `Some(None)` if the request has none.
    action: Option<Option<String>>,
    caller: String,
    alias: Option<String>,
}

impl Recent {
    /// Counts `count` requests that were decided about.
    pub(crate) fn note(&mut self, asked: &PolicyRequest<'_>, count: u64, now: Duration) {
        let number = now.as_secs() / PART.as_secs();
        if self.parts.back().is_none_or(|part| part.number != number) {
            self.parts.push_back(Part { number, ..Part::default() });
            self.forget(number);
        }
        let Some(part) = self.parts.back_mut() else { return };
        if matches!(asked.action, Action::Is(action) if action.len() > ACTION_BYTES_MAX) {
            part.others += count;
            return;
        }
        let room = part.kinds.len() < KINDS_MAX;
        match part.kinds.get_mut(&digest(asked)) {
            Some((kind, counted)) if kind.is(asked) => *counted += count,
            None if room => drop(part.kinds.insert(digest(asked), (Kind::of(asked), count))),
            Some(_) | None => part.others += count,
        }
    }

    /// Returns the decisions that another policy would change, the most frequent first. Assumes
    /// that all callers are proved.
    pub(crate) fn compare(&self, now: &Policy, then: &Policy, at: Duration) -> Vec<Change> {
        let mut kinds: BTreeMap<&Kind, u64> = BTreeMap::new();
        for (kind, count) in self.fresh(at).flat_map(|part| part.kinds.values()) {
            *kinds.entry(kind).or_default() += count;
        }
        let change = |(kind, count)| Kind::change(kind, count, now, then);
        let mut changes: Vec<Change> = kinds.into_iter().filter_map(change).collect();
        changes.sort_by_key(|change| std::cmp::Reverse(change.count));
        changes
    }

    /// Returns the number of requests in the last minutes, and how many of them were counted
    /// without their kind.
    pub(crate) fn totals(&self, at: Duration) -> (u64, u64) {
        let others: u64 = self.fresh(at).map(|part| part.others).sum();
        let counts = self.fresh(at).flat_map(|part| part.kinds.values()).map(|(_, count)| count);
        (counts.sum::<u64>() + others, others)
    }

    fn fresh(&self, at: Duration) -> impl Iterator<Item = &Part> {
        let oldest = oldest(at.as_secs() / PART.as_secs());
        self.parts.iter().filter(move |part| part.number >= oldest)
    }

    fn forget(&mut self, number: u64) {
        let oldest = oldest(number);
        while self.parts.front().is_some_and(|part| part.number < oldest) {
            self.parts.pop_front();
        }
    }
}

fn oldest(number: u64) -> u64 {
    (number + 1).saturating_sub(PARTS_MAX as u64)
}

impl Kind {
    fn of(asked: &PolicyRequest<'_>) -> Self {
        Self {
            direction: asked.direction,
            from: asked.from.clone(),
            to: asked.to.clone(),
            collective: asked.collective.to_owned(),
            agent: asked.agent.to_owned(),
            action: match asked.action {
                Action::Unread => None,
                Action::Absent => Some(None),
                Action::Is(action) => Some(Some(action.to_owned())),
            },
            caller: asked.caller.to_owned(),
            alias: asked.alias.map(str::to_owned),
        }
    }

    fn is(&self, asked: &PolicyRequest<'_>) -> bool {
        let asked = PolicyRequest { proof: CallerProof::Verified, ..*asked };
        self.asked() == asked
    }

    fn asked(&self) -> PolicyRequest<'_> {
        PolicyRequest {
            direction: self.direction,
            from: &self.from,
            to: &self.to,
            collective: &self.collective,
            agent: &self.agent,
            action: match &self.action {
                None => Action::Unread,
                Some(None) => Action::Absent,
                Some(Some(action)) => Action::Is(action),
            },
            caller: &self.caller,
            alias: self.alias.as_deref(),
            proof: CallerProof::Verified,
        }
    }

    fn change(&self, count: u64, now: &Policy, then: &Policy) -> Option<Change> {
        let before = Judged::of(now.judge(&self.asked()));
        let after = Judged::of(then.judge(&self.asked()));
        if before.effect == after.effect {
            return None;
        }
        Some(Change {
            direction: self.direction,
            from: self.from.clone(),
            to: self.to.clone(),
            collective: self.collective.clone(),
            agent: self.agent.clone(),
            action: self.action.clone().flatten(),
            caller: self.caller.clone(),
            count,
            before,
            after,
        })
    }
}

fn digest(asked: &PolicyRequest<'_>) -> u64 {
    let action = match asked.action {
        Action::Unread => "?",
        Action::Absent => "",
        Action::Is(action) => action,
    };
    let parts = [
        asked.direction.label(),
        asked.from.as_str(),
        asked.to.as_str(),
        asked.collective,
        asked.agent,
        action,
        asked.caller,
    ];
    let mix = |sum: u64, part: &str| sum.rotate_left(7) ^ hash::fnv1a(part.as_bytes());
    parts.into_iter().fold(0, mix)
}
