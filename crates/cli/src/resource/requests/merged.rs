//! Merges the records that several gateways have of the same requests.

use std::collections::BTreeMap;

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
            match all.get_mut(request.request.as_str()) {
                // Each gateway of a region that observes has recorded the whole request.
                Some(known)
                    if known.is_observed_in(&answer.region) && request.observed.is_some() => {}
                Some(known) => {
                    add(&mut known.request, request);
                    known.parts.push(part);
                }
                None => {
                    let merged = Merged { request: request.clone(), parts: vec![part] };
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
    add_rejected(&mut known.refused, &other.refused);
    add_rejected(&mut known.local, &other.local);
    for rejected in &other.kept_from {
        let same = |known: &&mut RejectedRegion| {
            known.region == rejected.region && known.why == rejected.why
        };
        match known.kept_from.iter_mut().find(same) {
            Some(known) => add_count(&mut known.count, rejected.count),
            None => known.kept_from.push(rejected.clone()),
        }
    }
    add_ways(&mut known.sent, &other.sent);
    add_ways(&mut known.answered, &other.answered);
    for returned in &other.returned {
        match by_region(&mut known.returned, &returned.region, |known| &known.region) {
            Some(known) => add_returned(known, returned),
            None => known.returned.push(returned.clone()),
        }
    }
    for published in &other.published {
        match by_region(&mut known.published, &published.region, |known| &known.region) {
            Some(known) => add_published(known, published),
            None => known.published.push(published.clone()),
        }
    }
    for vouched in &other.vouched {
        if by_region(&mut known.vouched, &vouched.region, |known| &known.region).is_none() {
            known.vouched.push(vouched.clone());
        }
    }
}

fn by_region<'a, T>(
    list: &'a mut [T],
    region: &RegionId,
    of: fn(&T) -> &RegionId,
) -> Option<&'a mut T> {
    list.iter_mut().find(|entry| of(entry) == region)
}

fn add_rejected(known: &mut Vec<RejectedMessages>, other: &[RejectedMessages]) {
    for rejected in other {
        match known.iter_mut().find(|known| known.reason == rejected.reason) {
            Some(known) => add_count(&mut known.count, rejected.count),
            None => known.push(rejected.clone()),
        }
    }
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

fn add_ways(known: &mut Vec<RegionUnits>, other: &[RegionUnits]) {
    for sent in other {
        match by_region(known, &sent.region, |known| &known.region) {
            Some(known) => {
                add_tally(&mut known.tally, &sent.tally);
                add_count(&mut known.pending, sent.pending);
            }
            None => known.push(sent.clone()),
        }
    }
}

/// Adds the counts of another tally.
pub(super) fn add_tally(known: &mut Tally, other: &Tally) {
    add_count(&mut known.created, other.created);
    add_count(&mut known.delivered, other.delivered);
    add_count(&mut known.in_doubt, other.in_doubt);
    add_dropped(&mut known.dropped, &other.dropped);
}
