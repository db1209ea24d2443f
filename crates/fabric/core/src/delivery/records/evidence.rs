//! The part of a request's record that its client may know: outcomes, but no caller and no content.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::{Collective, reach::Delivery};

use super::{Kind, Record, RecordId, Records};
use crate::{DropReason, RegionId, Tally};

/// Limit on the pairs of region and collective that are known to have nodes. Further ones count as
/// regions that have never answered.
const POPULATED_MAX: usize = 16_384;
/// Time for which a sign of nodes counts. It matters only while the region's hints state nothing.
const POPULATED_FOR: Duration = Duration::from_secs(86_400);

/// The outcomes of one request at this gateway.
#[derive(Debug, Default)]
pub(crate) struct Evidence<'a> {
    /// The number of its messages that entered the fabric here.
    pub(crate) carried: u64,
    /// The number of its units for each region.
    pub(crate) units: BTreeMap<&'a RegionId, u64>,
    /// The time of its first message, on the monotonic clock.
    pub(crate) entered: Option<Duration>,
    pub(crate) deliveries: BTreeMap<&'a RegionId, Delivery>,
    /// The outcome for regions without an entry, if the request as a whole went nowhere.
    pub(crate) elsewhere: Option<Delivery>,
    /// The reasons, for people, why answers of a region may be missing.
    pub(crate) lost_answers: BTreeMap<&'a RegionId, String>,
}

impl Records {
    /// Returns true if a message of this request has been here.
    pub(crate) fn knows(&self, request: &str) -> bool {
        self.of_request(request).is_some_and(|record| record.kind == Kind::Known)
    }

    pub(crate) fn evidence(&self, request: &str) -> Evidence<'_> {
        // A sibling may have forwarded what this gateway only observed.
        let record = self.of_request(request).filter(|record| record.observed.is_none());
        record.map(Record::evidence).unwrap_or_default()
    }

    /// Returns true if an answer or an advert has shown nodes in a region's collective within a day.
    pub(crate) fn had_nodes(
        &self,
        region: &RegionId,
        collective: &Collective,
        now: Duration,
    ) -> bool {
        self.populated
            .get(&(region.clone(), collective.clone()))
            .is_some_and(|at| now < *at + POPULATED_FOR)
    }

    /// Notes the time of a sign of nodes in a region's collective, or that none are expected there.
    pub(crate) fn note_nodes(
        &mut self,
        region: &RegionId,
        collective: &Collective,
        sign: Option<Duration>,
    ) {
        let key = (region.clone(), collective.clone());
        self.populated.remove(&key);
        if let Some(at) = sign.filter(|_| self.populated.len() < POPULATED_MAX) {
            self.populated.insert(key, at);
        }
    }

    pub(super) fn note_answering(&mut self, id: RecordId, region: &RegionId, now: Duration) {
        let asked = self.records.get(&id).and_then(|record| record.asked.as_ref());
        if let Some(collective) = asked.map(|asked| asked.head.collective.clone()) {
            self.note_nodes(region, &collective, Some(now));
        }
    }

    fn of_request(&self, request: &str) -> Option<&Record> {
        self.records.get(self.by_request.get(request)?)
    }
}

impl Record {
    fn evidence(&self) -> Evidence<'_> {
        let sent = self.sent.iter().map(|(region, tally)| (region, of_tally(tally)));
        let kept = self.kept_from.iter().map(|(region, label, _)| (region, of_rejection(label)));
        // Some copies of a directed request may be refused after others have left.
        let overload = [DropReason::RateLimited, DropReason::VerifierBusy]
            .into_iter()
            .find(|reason| self.refused.contains_key(reason));
        let refused = self.sent.iter().filter_map(|(region, _)| Some((region, dropped(overload?))));
        let mut deliveries = BTreeMap::new();
        for (region, delivery) in sent.chain(kept).chain(refused) {
            if deliveries.get(region).is_none_or(|known| *known < delivery) {
                deliveries.insert(region, delivery);
            }
        }
        let elsewhere = match self.refused.keys().next() {
            Some(reason) => Some(dropped(*reason)),
            None => [DropReason::LocalNode, DropReason::ServiceLocal, DropReason::ServiceStays]
                .iter()
                .any(|reason| self.local.contains_key(reason))
                .then_some(Delivery::NotNeeded),
        };
        Evidence {
            carried: self.messages.max(self.refused.values().sum()),
            units: self.sent.iter().map(|(region, tally)| (region, tally.created)).collect(),
            entered: Some(self.first.mono),
            deliveries,
            elsewhere,
            lost_answers: self.lost_answers(),
        }
    }

    fn lost_answers(&self) -> BTreeMap<&RegionId, String> {
        let mut lost = BTreeMap::new();
        for (region, replies) in &self.returned {
            // Our policy does not want answers in the names of other regions' nodes.
            let reason = replies.dropped.keys().find(|reason| **reason != DropReason::ForeignNode);
            if let Some(reason) = reason {
                lost.insert(region, format!("answers from there were dropped ({reason})"));
            }
        }
        for region in &self.answers_in_doubt {
            lost.insert(region, "a gateway lost its broker, so answers may be missing".to_owned());
        }
        lost
    }
}

fn of_tally(tally: &Tally) -> Delivery {
    let is_loss = |reason: DropReason| !reason.is_local() && reason != DropReason::ServiceAbsent;
    let loss = tally.dropped.iter().find(|(reason, count)| **count > 0 && is_loss(**reason));
    if let Some((reason, _)) = loss {
        dropped(*reason)
    } else if tally.in_doubt > 0 {
        Delivery::InDoubt
    } else if tally.pending() > 0 {
        Delivery::Pending
    } else if tally.delivered > 0 {
        Delivery::Confirmed
    } else {
        Delivery::NotNeeded
    }
}

/// Returns the outcome for the label of a [`crate::Rejection`]. Most rejections mean that the region
/// was never to get the request.
fn of_rejection(label: &str) -> Delivery {
    let losses = [DropReason::Halted, DropReason::CallerUnproved, DropReason::RateLimited];
    losses.into_iter().find(|reason| reason.label() == label).map_or(Delivery::NotNeeded, dropped)
}

fn dropped(reason: DropReason) -> Delivery {
    Delivery::Dropped(reason.label().to_owned())
}
