//! Drops: counters and some examples of messages that this gateway refused or lost, whether or not
//! it created them. Requests that only their own region needs are counted apart, because they are
//! not lost.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use super::Ledger;
use crate::{
    Action, Creator, DropExample, DropReason, DropView, Dropped, EndToEnd, Frame, Now, Outcome,
    Receipt, RegionId, UnitId,
    delivery::{queue::Discarded, queued::Queued, records::Units},
    gateway::parts::view::FabricView,
    model::expiring_map::ExpiringMap,
};

/// Limit on the examples kept.
const EXAMPLES_MAX: usize = 64;
/// Longest subject in an example, in characters.
const SUBJECT_MAX: usize = 256;

/// Age up to which messages are also counted as recent.
const RECENT: Duration = Duration::from_secs(60);
/// Age up to which the counts of each second are kept.
const KEPT: Duration = Duration::from_secs(300);

/// Counters by reason and destination region. Limit: reasons × regions in the database.
#[derive(Debug, Default)]
pub(crate) struct Drops {
    /// The dropped messages, by reason and destination region.
    pub(crate) dropped: Counters<(DropReason, Option<RegionId>)>,
    /// The totals of `dropped` at the last drop for a region that had never linked.
    before_first_link: BTreeMap<(DropReason, Option<RegionId>), u64>,
    /// The requests that stay in their region, by reason.
    pub(crate) local: Counters<DropReason>,
    /// The latest drops, newest last.
    pub(crate) examples: VecDeque<DropExample>,
    /// Messages that a gateway published and that came back from the broker. They are not lost.
    pub(crate) marked: u64,
    /// Messages on our region's reply subjects that are not for this fabric: Choria's own broker
    /// handles them.
    pub(crate) foreign: u64,
}

/// Counters of messages, in total and for the last minutes.
#[derive(Debug)]
pub(crate) struct Counters<K> {
    totals: BTreeMap<K, u64>,
    /// The same counters by second, for [`KEPT`].
    recent: ExpiringMap<u64, BTreeMap<K, u64>>,
}

impl<K> Default for Counters<K> {
    fn default() -> Self {
        Self { totals: BTreeMap::new(), recent: ExpiringMap::default() }
    }
}

impl<K: Ord + Clone> Counters<K> {
    /// Counts messages, and returns the new total of their key.
    fn add(&mut self, key: K, count: u64, now: Duration) -> u64 {
        let total = self.totals.entry(key.clone()).or_default();
        *total += count;
        self.recent.expire(now);
        let second = now.as_secs();
        match self.recent.get_mut(&second) {
            Some(counts) => *counts.entry(key).or_default() += count,
            None => {
                let until = Duration::from_secs(second) + KEPT;
                self.recent.insert(second, [(key, count)].into(), until);
            }
        }
        *total
    }

    /// Returns the total count of each key, with the count of the last minute.
    pub(crate) fn counts(&self, now: Duration) -> impl Iterator<Item = (&K, u64, u64)> {
        self.totals.iter().map(move |(key, total)| (key, *total, self.within(RECENT, key, now)))
    }

    /// Returns the count of the last five minutes.
    fn last_five_minutes(&self, key: &K, now: Duration) -> u64 {
        self.within(KEPT, key, now)
    }

    fn within(&self, span: Duration, key: &K, now: Duration) -> u64 {
        let seconds = self.recent.valid(now);
        let seconds = seconds.filter(|(second, _)| Duration::from_secs(**second) + span > now);
        seconds.filter_map(|(_, counts)| counts.get(key)).sum()
    }
}

/// A message, or a part of one, that this gateway drops.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Undelivered<'a> {
    /// A message that has not become a unit.
    Message {
        /// The subject on which it arrived, or what else describes it.
        subject: &'a str,
        /// The request id, if it could be read.
        request: Option<&'a str>,
        /// The size of its payload in bytes.
        size: u64,
    },
    /// Targets of a federated request.
    Targets {
        /// The first of them.
        subject: &'a str,
        request: &'a str,
        /// The size of the request in bytes.
        size: u64,
        count: u64,
    },
    /// An event that may not go to a region.
    Event {
        subject: &'a str,
        to: &'a RegionId,
        /// The size of its payload in bytes.
        size: u64,
    },
    /// A frame with all its units.
    Frame(&'a Frame),
    /// One unit of a frame that is for our region.
    Unit(&'a EndToEnd, UnitId),
    /// A unit that was published, but refused by our broker.
    Publication {
        /// The gateway that created the unit.
        creator: &'a Creator,
        unit: UnitId,
        subject: &'a str,
        /// The size of the message in bytes.
        size: u64,
    },
}

/// A request that stays in our region.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalRequest<'a> {
    /// The subject on which it was published.
    pub(crate) subject: &'a str,
    /// Its id, if it could be read.
    pub(crate) request: Option<&'a str>,
    /// The size of its payload in bytes.
    pub(crate) size: u64,
}

impl Drops {
    /// Counts a dropped message, and keeps it as an example.
    fn add(&mut self, dropped: &Dropped, from: &RegionId, view: FabricView<'_>) {
        let now = view.now;
        let key = (dropped.reason, dropped.to.clone());
        let total = self.dropped.add(key.clone(), dropped.count, now.mono);
        if dropped.to.as_ref().is_some_and(|to| view.has_never_linked(to)) {
            self.before_first_link.insert(key, total);
        }
        if self.examples.len() == EXAMPLES_MAX {
            self.examples.pop_front();
        }
        let (from, dropped) = (Some(from.clone()), dropped.clone());
        self.examples.push_back(DropExample { at: now.unix, from, dropped });
    }

    /// Returns the counters by reason and destination.
    pub(crate) fn views(&self, now: Duration, view: FabricView<'_>) -> Vec<DropView> {
        let views = self.dropped.counts(now).map(|(key @ (reason, to), count, recent)| {
            let is_awaited = to.as_ref().is_some_and(|to| view.has_never_linked(to));
            let before_first_link = self.before_first_link.get(key).filter(|_| !is_awaited);
            DropView {
                reason: *reason,
                to: to.clone(),
                count,
                recent,
                last_five_minutes: self.dropped.last_five_minutes(key, now),
                before_first_link: before_first_link.copied().unwrap_or_default(),
            }
        });
        views.collect()
    }
}

impl Ledger {
    /// Drops a message. Counts it, reports it to the driver and, if it had become units, reports
    /// their outcome to the gateway that created them.
    pub(crate) fn drop_message(
        &mut self,
        message: Undelivered<'_>,
        reason: DropReason,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        let dropped = match message {
            Undelivered::Message { subject, request, size } => Dropped {
                reason,
                to: None,
                subject: cut(subject),
                request: request.map(str::to_owned),
                size,
                count: 1,
            },
            Undelivered::Targets { subject, request, size, count } => {
                let request = Some(request.to_owned());
                Dropped { reason, to: None, subject: cut(subject), request, size, count }
            }
            Undelivered::Event { subject, to, size } => {
                let to = Some(to.clone());
                Dropped { reason, to, subject: cut(subject), request: None, size, count: 1 }
            }
            Undelivered::Frame(frame) => {
                let (end, count) = (&frame.end, frame.end.body.units());
                if is_reported(frame, reason, view) {
                    self.report_drop(end, end.unit, count, reason, view);
                }
                dropped_units(end, count, reason, view)
            }
            Undelivered::Unit(end, unit) => {
                self.report_drop(end, unit, 1, reason, view);
                dropped_units(end, 1, reason, view)
            }
            Undelivered::Publication { creator, unit, subject, size } => {
                let outcome = Outcome::Dropped(reason);
                self.report_outcome(creator, Receipt { unit, count: 1, outcome }, view);
                let to = Some(view.me.region.clone());
                Dropped { reason, to, subject: cut(subject), request: None, size, count: 1 }
            }
        };
        let from = match message {
            Undelivered::Message { .. }
            | Undelivered::Targets { .. }
            | Undelivered::Event { .. } => &view.me.region,
            Undelivered::Frame(frame) => &frame.end.creator.region,
            Undelivered::Unit(end, _) => &end.creator.region,
            Undelivered::Publication { creator, .. } => &creator.region,
        };
        self.drops.add(&dropped, from, view);
        actions.push(Action::Dropped(Box::new(dropped)));
    }

    fn report_drop(
        &mut self,
        end: &EndToEnd,
        unit: UnitId,
        count: u64,
        reason: DropReason,
        view: FabricView<'_>,
    ) {
        self.record_units(end, Units::Dropped(count, reason), view.now);
        let outcome = Outcome::Dropped(reason);
        self.report_outcome(&end.creator, Receipt { unit, count, outcome }, view);
    }

    /// Returns a frame with its payloads, which a queue may have compressed. Drops the frame if they
    /// cannot be restored.
    pub(crate) fn expand(
        &mut self,
        mut queued: Queued,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) -> Option<Queued> {
        if queued.expand() {
            return Some(queued);
        }
        self.drop_message(Undelivered::Frame(&queued.frame), DropReason::Internal, view, actions);
        None
    }

    /// Drops a frame that may be compressed. Its record and its example need the payload.
    pub(crate) fn drop_queued(
        &mut self,
        queued: Queued,
        reason: DropReason,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        if let Some(queued) = self.expand(queued, view, actions) {
            self.drop_message(Undelivered::Frame(&queued.frame), reason, view, actions);
        }
    }

    pub(crate) fn drop_discarded(
        &mut self,
        discarded: Discarded,
        view: FabricView<'_>,
        actions: &mut Vec<Action>,
    ) {
        for (queued, reason) in discarded {
            let to = &queued.frame.end.to;
            let reason = if reason == DropReason::NoRoute && *to == view.me.region {
                DropReason::BrokerAway
            } else if view.is_away(to) {
                DropReason::Away
            } else {
                reason
            };
            self.drop_queued(queued, reason, view, actions);
        }
    }

    /// Counts a request that stays in our region, because no other region needs it, and reports it
    /// to the driver.
    pub(crate) fn keep_local(
        &mut self,
        request: LocalRequest<'_>,
        reason: DropReason,
        now: Now,
    ) -> Action {
        let LocalRequest { subject, request, size } = request;
        self.drops.local.add(reason, 1, now.mono);
        let request = request.map(str::to_owned);
        let subject = cut(subject);
        let local = Dropped { reason, to: None, subject, request, size, count: 1 };
        Action::StaysLocal(Box::new(local))
    }
}

/// Returns true if the creator of a dropped frame gets a receipt.
fn is_reported(frame: &Frame, reason: DropReason, view: FabricView<'_>) -> bool {
    // Our own frame that has come back may be forged, or its units have ended elsewhere.
    let returned = reason == DropReason::Visited && frame.end.creator.gateway == view.me.gateway;
    // The account has counted these units already, and they have no numbers.
    let unnumbered = reason == DropReason::AccountFull;
    // The named creator may have given the same numbers to other units.
    let unverified = reason == DropReason::OriginUnproved || !view.is_creator_verified(frame);
    !returned && !unnumbered && !unverified
}

fn dropped_units(end: &EndToEnd, count: u64, reason: DropReason, view: FabricView<'_>) -> Dropped {
    // A peer may write any name into a frame, so only known regions become keys.
    let known = end.to == view.me.region || view.adverts.database().knows(&end.to);
    Dropped {
        reason,
        to: known.then(|| end.to.clone()),
        subject: cut(&end.body.describe()),
        request: end.body.request_id().map(str::to_owned),
        size: end.body.payload().len() as u64,
        count,
    }
}

fn cut(subject: &str) -> String {
    subject.chars().take(SUBJECT_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_cover_one_minute_and_five_minutes() {
        let at = Duration::from_secs;
        let mut counters = Counters::default();
        for (second, count) in [(0, 1000), (200, 100), (280, 10)] {
            counters.add((), count, at(second));
        }
        assert_eq!(counters.counts(at(299)).collect::<Vec<_>>(), [(&(), 1110, 10)]);
        assert_eq!(counters.last_five_minutes(&(), at(299)), 1110);
        assert_eq!(counters.last_five_minutes(&(), at(300)), 110);
    }
}
