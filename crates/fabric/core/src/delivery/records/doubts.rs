//! Marks on the requests whose answers may be missing.
//!
//! A broker discards what it holds for a connection that breaks. No gateway has seen these answers,
//! so no account has them, and all recent requests may be affected.

use std::{collections::BTreeMap, time::Duration};

use super::{ENTRY_BYTES, Record, Records};
use crate::{Now, RegionId};

/// The time after the last message of a request in which further answers are expected.
const ANSWERS_EXPECTED: Duration = Duration::from_secs(60);

impl Records {
    /// Marks the recent requests that this gateway has sent to a region.
    pub(crate) fn doubt_answers_from(&mut self, region: &RegionId, now: Now) {
        self.doubt_answers(region, now, |record| {
            record.sent.iter().any(|(to, units)| {
                to == region && units.delivered + units.in_doubt + units.pending() > 0
            })
        });
    }

    /// Marks the recent requests of other gateways that the nodes of our region answer.
    pub(crate) fn doubt_our_answers(&mut self, ours: &RegionId, now: Now) {
        self.doubt_answers(ours, now, |record| {
            !record.answered.is_empty()
                || record.published.iter().any(|(_, requests)| requests.published > 0)
        });
    }

    /// Returns the number of marked requests for each region.
    pub(crate) fn count_answers_in_doubt(&self) -> BTreeMap<RegionId, u64> {
        let mut counts = BTreeMap::new();
        for region in self.records.values().flat_map(|record| &record.answers_in_doubt) {
            *counts.entry(region.clone()).or_default() += 1;
        }
        counts
    }

    fn doubt_answers(
        &mut self,
        region: &RegionId,
        now: Now,
        is_affected: impl Fn(&Record) -> bool,
    ) {
        let mut marked = Vec::new();
        for (id, record) in &mut self.records {
            // The first message also counts, because the wall clock may have jumped since.
            let is_recent = now.unix < record.last + ANSWERS_EXPECTED
                || now.mono < record.first.mono + ANSWERS_EXPECTED;
            if is_recent && is_affected(record) && record.answers_in_doubt.insert(region.clone()) {
                self.version += 1;
                record.version = self.version;
                marked.push(*id);
            }
        }
        for id in marked {
            self.grow(id, ENTRY_BYTES);
        }
    }
}
