//! The counts that other gateways have ordered from this one.
//!
//! A count that is due waits for a barrier. That proves that the broker connection is alive, and that
//! no earlier reply is still waiting in the broker or in the intake. Before that, it waits for the
//! pings that have followed earlier discoveries to the siblings.

use std::{mem, time::Duration};

use antiphon_wire::{RequestId, reach::Scope};

use super::taken::ReplyKey;
use crate::{BarrierId, GatewayId, RegionId, model::expiring_map::ExpiringMap, rules::share};

/// Limit on the open queries, of which each region has its share. Further ones are ignored, and their
/// senders repeat them.
const QUERIES_MAX: usize = 2048;

/// The order for one report.
#[derive(Clone, Debug)]
pub(super) struct Query {
    pub(super) key: ReplyKey,
    pub(super) request: RequestId,
    pub(super) from: GatewayId,
    pub(super) region: RegionId,
    /// See [`crate::CountMessage::age`].
    pub(super) age: Duration,
    pub(super) scope: Option<Scope>,
}

/// The open queries, by their stage.
#[derive(Debug, Default)]
pub(crate) struct Queries {
    scheduled: ExpiringMap<ReplyKey, Query>,
    /// The time of the first discovery whose ping has no result. Queries that are due later stay scheduled.
    held_from: Option<Duration>,
    /// The queries that wait for the next barrier.
    due: Vec<Query>,
    /// The queries that wait for `barrier`.
    covered: Vec<Query>,
    barrier: Option<BarrierId>,
}

impl Queries {
    /// Schedules a query. Returns false if there is no room.
    pub(super) fn add(&mut self, query: &Query, due: Duration) -> bool {
        let used = self.scheduled.len() + self.due.len() + self.covered.len();
        let of_region = || self.all().filter(|other| other.region == query.region).count();
        let has_room = used < QUERIES_MAX && !share::is_used_up(QUERIES_MAX, used, of_region);
        if has_room {
            self.scheduled.insert(query.key, query.clone(), due);
        }
        has_room
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Query> {
        self.scheduled.iter().map(|(_, query)| query).chain(&self.due).chain(&self.covered)
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.scheduled.next_deadline().filter(|due| self.held_from.is_none_or(|from| *due < from))
    }

    pub(super) fn advance(&mut self, held_from: Option<Duration>, now: Duration) {
        self.held_from = held_from;
        while self.next_deadline().is_some()
            && let Some(query) = self.scheduled.pop_expired(now)
        {
            self.due.push(query);
        }
    }

    pub(crate) fn want_barrier(&self) -> bool {
        !self.due.is_empty()
    }

    /// Returns true if a count waits for this barrier.
    pub(crate) fn on_barrier_asked(&mut self, barrier: BarrierId) -> bool {
        self.barrier = Some(barrier);
        self.covered.append(&mut self.due);
        !self.covered.is_empty()
    }

    /// Returns the queries that may be answered now.
    pub(super) fn on_barrier_passed(&mut self, barrier: BarrierId) -> Vec<Query> {
        if self.barrier == Some(barrier) { mem::take(&mut self.covered) } else { Vec::new() }
    }

    /// Returns the queries that are due, because there is no broker to wait for.
    pub(super) fn take_due(&mut self) -> Vec<Query> {
        self.covered.drain(..).chain(self.due.drain(..)).collect()
    }
}
