//! The requests and replies of the last five minutes, from samples of the core's totals.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use antiphon_admin::UnitCounts;
use antiphon_core::{Gateway, RegionId, UnitKind};

/// Age up to which samples are kept.
const WINDOW: Duration = Duration::from_secs(300);
/// Shortest interval between two samples.
const PERIOD: Duration = Duration::from_secs(10);

type Totals = BTreeMap<RegionId, UnitCounts>;

/// The samples with their times, the oldest first. Limit: one for each [`PERIOD`] in [`WINDOW`].
#[derive(Debug, Default)]
pub(in crate::shell) struct RecentUnits(VecDeque<(Duration, Totals)>);

impl RecentUnits {
    /// Forgets old samples, and takes one if it is due.
    pub(in crate::shell) fn sample(&mut self, core: &Gateway, now: Duration) {
        self.0.retain(|(at, _)| *at + WINDOW > now);
        if self.0.back().is_none_or(|(at, _)| *at + PERIOD <= now) {
            self.0.push_back((now, totals(core)));
        }
    }

    /// Returns the growth of the totals within the window, for the regions that have any.
    pub(in crate::shell) fn counts(&self, core: &Gateway) -> Totals {
        let mut totals = totals(core);
        totals.retain(|region, counts| {
            let earlier =
                self.0.iter().map(|(_, sample)| sample.get(region).copied().unwrap_or_default());
            // Late receipts lower the number in doubt, so the oldest sample could hide new doubt.
            let least =
                |of: fn(UnitCounts) -> u64| earlier.clone().map(of).min().unwrap_or_default();
            counts.created = counts.created.saturating_sub(least(|sample| sample.created));
            counts.in_doubt = counts.in_doubt.saturating_sub(least(|sample| sample.in_doubt));
            *counts != UnitCounts::default()
        });
        totals
    }
}

fn totals(core: &Gateway) -> Totals {
    let mut totals = Totals::new();
    for (key, tally) in core.tallies().iter().filter(|(key, _)| key.kind != UnitKind::Event) {
        let counts = totals.entry(key.to.clone()).or_default();
        counts.created += tally.created;
        counts.in_doubt += tally.in_doubt;
    }
    totals
}
