//! Merges the records that several gateways have of the same requests.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::Answer;
use antiphon_core::{
    DropReason, PublishedView, RegionId, RegionUnits, RejectedMessages, RejectedRegion,
    RequestView, RequestsView, ReturnedView, Tally,
};

use crate::resource::add_count;

/// One request, merged from the records of several gateways.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Merged {
    /// The merged record.
    pub request: RequestView,
    /// The record of each gateway.
    pub parts: Vec<Part>,
    /// The time since its first message. Each gateway measures it by its own clock.
    pub age: Duration,
    /// True if the records of a gateway that may have handled it are missing.
    pub is_partial: bool,
}

/// The record that one gateway has of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The region of the gateway.
    pub region: RegionId,
    /// Its record.
    pub record: RequestView,
}

impl Merged {
    /// Creates a request from its merged record alone.
    pub(crate) fn of(request: RequestView) -> Self {
        Self { request, parts: Vec::new(), age: Duration::ZERO, is_partial: false }
    }

    fn is_observed_in(&self, region: &RegionId) -> bool {
        self.parts.iter().any(|part| part.region == *region && part.record.observed.is_some())
    }

    /// Returns the region of the client, if it is known.
    pub fn client_region(&self) -> Option<&RegionId> {
        let content = self.request.content.as_ref().map(|content| &content.from);
        let entry = || self.parts.iter().find(|part| part.record.asked.is_some());
        content.or_else(|| entry().map(|part| &part.region))
    }
}

/// Merges the gateways' records and returns the latest requests, the newest first, at most `limit`.
pub fn merge(answers: &[Answer<RequestsView>], limit: usize) -> Vec<Merged> {
    let mut all: BTreeMap<&str, Merged> = BTreeMap::new();
    for answer in answers {
        for request in &answer.content.requests {
            let part = Part { region: answer.region.clone(), record: request.clone() };
            let age = answer.at.saturating_sub(request.first);
            match all.get_mut(request.request.as_str()) {
                // Each gateway of a region that observes has recorded the whole request.
                Some(known)
                    if known.is_observed_in(&answer.region) && request.observed.is_some() => {}
                Some(known) => {
                    add(&mut known.request, request);
                    known.parts.push(part);
                    known.age = known.age.max(age);
                }
                None => {
                    let merged = Merged { parts: vec![part], age, ..Merged::of(request.clone()) };
                    all.insert(&request.request, merged);
                }
            }
        }
    }
    let mut all: Vec<Merged> = all.into_values().collect();
    all.sort_by_key(|merged| std::cmp::Reverse(merged.request.first));
    all.truncate(limit);
    all
}

/// Adds another gateway's record of the same request. The counts are summed, because each gateway
/// counts only its own work.
fn add(known: &mut RequestView, other: &RequestView) {
    known.first = known.first.min(other.first);
    known.last = known.last.max(other.last);
    known.version = known.version.max(other.version);
    add_count(&mut known.messages, other.messages);
    if known.asked.is_none() {
        known.asked.clone_from(&other.asked);
    }
    if known.content.is_none() {
        known.content.clone_from(&other.content);
    }
    if known.observed.is_none() {
        known.observed.clone_from(&other.observed);
    }
    add_all(&mut known.refused, &other.refused, |it| it.reason, add_rejected);
    add_all(&mut known.local, &other.local, |it| it.reason, add_rejected);
    let kept = |it: &RejectedRegion| (it.region.clone(), it.why.clone());
    add_all(&mut known.kept_from, &other.kept_from, kept, |it, more| {
        add_count(&mut it.count, more.count)
    });
    known.unreachable.extend(other.unreachable.clone());
    add_count(&mut known.for_other_regions, other.for_other_regions);
    add_all(&mut known.sent, &other.sent, |it| it.region.clone(), add_units);
    add_all(&mut known.answered, &other.answered, |it| it.region.clone(), add_units);
    known.answers_in_doubt.extend(other.answers_in_doubt.iter().cloned());
    add_all(&mut known.returned, &other.returned, |it| it.region.clone(), add_returned);
    add_all(&mut known.published, &other.published, |it| it.region.clone(), add_published);
    add_all(&mut known.vouched, &other.vouched, |it| it.region.clone(), |_, _| {});
}

/// Adds each entry of `other` to the known one with the same key, or else to the list.
fn add_all<T: Clone, K: PartialEq>(
    known: &mut Vec<T>,
    other: &[T],
    key: fn(&T) -> K,
    add: fn(&mut T, &T),
) {
    for entry in other {
        match known.iter_mut().find(|known| key(known) == key(entry)) {
            Some(known) => add(known, entry),
            None => known.push(entry.clone()),
        }
    }
}

fn add_rejected(known: &mut RejectedMessages, other: &RejectedMessages) {
    add_count(&mut known.count, other.count);
}

fn add_units(known: &mut RegionUnits, other: &RegionUnits) {
    add_tally(&mut known.tally, &other.tally);
    add_count(&mut known.pending, other.pending);
}

fn add_published(known: &mut PublishedView, other: &PublishedView) {
    add_count(&mut known.count, other.count);
    add_dropped(&mut known.dropped, &other.dropped);
}

fn add_returned(known: &mut ReturnedView, other: &ReturnedView) {
    add_count(&mut known.published, other.published);
    add_dropped(&mut known.dropped, &other.dropped);
}

fn add_dropped(known: &mut BTreeMap<DropReason, u64>, other: &BTreeMap<DropReason, u64>) {
    for (reason, count) in other {
        add_count(known.entry(*reason).or_default(), *count);
    }
}

/// Adds the counts of another tally.
pub(super) fn add_tally(known: &mut Tally, other: &Tally) {
    add_count(&mut known.created, other.created);
    add_count(&mut known.delivered, other.delivered);
    add_count(&mut known.in_doubt, other.in_doubt);
    add_dropped(&mut known.dropped, &other.dropped);
}
