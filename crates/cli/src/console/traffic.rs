//! The messages between regions: totals, and the last minutes in steps.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use antiphon_admin::Report;
use antiphon_core::{DropReason, GatewayId, RegionId};

use super::history::MEMORY;
use crate::{
    resource::{Total, add_count},
    source::view::View,
};

/// Length of one step.
const STEP: Duration = Duration::from_secs(10);
/// Number of steps that are kept, which is five minutes.
const STEPS: usize = 30;

/// Source and destination region.
pub(super) type Pair = (RegionId, RegionId);

/// Numbers of messages by result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) sent: u64,
    pub(super) delivered: u64,
    pub(super) dropped: BTreeMap<DropReason, u64>,
    pub(super) in_doubt: u64,
    pub(super) pending: u64,
}

/// The messages between all pairs of regions.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Traffic {
    /// Totals since the gateways started, without those that do not answer.
    pub(super) total: BTreeMap<Pair, Counts>,
    /// The gateways that have counted in the totals within [`MEMORY`], each with its region and the
    /// last such time.
    pub(super) counted: BTreeMap<GatewayId, (RegionId, Duration)>,
    /// Numbers of messages sent and lost in each step, the newest last.
    steps: VecDeque<(Duration, BTreeMap<Pair, [u64; 2]>)>,
}

impl Counts {
    /// Returns the number of dropped messages, without those for sites that were away.
    pub(super) fn lost(&self) -> u64 {
        self.dropped
            .iter()
            .filter(|(reason, _)| **reason != DropReason::Away)
            .map(|it| it.1)
            .total()
    }

    /// Returns the number of messages that were dropped or are in doubt.
    pub(super) fn failed(&self) -> u64 {
        self.lost().saturating_add(self.in_doubt)
    }
}

impl Traffic {
    /// Adds new reports. The difference from `before` is counted in the step of the reports' time.
    pub(super) fn take(&mut self, now: &View, before: Option<&View>) {
        self.total = counts(now.reports());
        let at = now.at();
        for Report { core, .. } in now.reports() {
            self.counted.insert(core.gateway.clone(), (core.region.clone(), at));
        }
        self.counted.retain(|_, (_, last)| last.saturating_add(MEMORY) > at);
        let step = Duration::from_secs(now.at().as_secs() / STEP.as_secs() * STEP.as_secs());
        if self.steps.back().is_none_or(|(last, _)| *last < step) {
            self.steps.push_back((step, BTreeMap::new()));
        }
        while self.steps.len() > STEPS {
            self.steps.pop_front();
        }
        let Some((_, newest)) = self.steps.back_mut() else { return };
        for report in now.reports() {
            let Some(earlier) = before.and_then(|view| view.same_incarnation(report)) else {
                continue;
            };
            let earlier = counts([earlier]);
            for (pair, now) in counts([report]) {
                let then = earlier.get(&pair).cloned().unwrap_or_default();
                let [sent, lost] = newest.entry(pair).or_default();
                add_count(sent, now.sent.saturating_sub(then.sent));
                add_count(lost, now.failed().saturating_sub(then.failed()));
            }
        }
    }

    /// Returns the number of messages sent in each step, the oldest first.
    pub(super) fn line(&self, pair: &Pair) -> Vec<u64> {
        let last = self.steps.back().map_or(0, |(last, _)| last.as_secs());
        let ago = |index: usize| last.checked_sub((STEPS - 1 - index) as u64 * STEP.as_secs());
        let at = |index: usize| {
            let step = Duration::from_secs(ago(index)?);
            let (_, pairs) = self.steps.iter().find(|(at, _)| *at == step)?;
            Some(pairs.get(pair)?[0])
        };
        (0..STEPS).map(|index| at(index).unwrap_or(0)).collect()
    }

    /// Returns the numbers of messages sent and lost between two regions in the last minute, in
    /// both directions.
    pub(super) fn lately(&self, [region, other]: [&RegionId; 2]) -> [u64; 2] {
        let pairs = [(region.clone(), other.clone()), (other.clone(), region.clone())];
        let last = self.steps.iter().rev().take(6);
        let counts = last.flat_map(|(_, step)| pairs.iter().filter_map(|pair| step.get(pair)));
        let add = |[sent, lost]: [u64; 2], [more, less]: &[u64; 2]| {
            [sent.saturating_add(*more), lost.saturating_add(*less)]
        };
        counts.fold([0, 0], add)
    }
}

fn counts<'a>(reports: impl IntoIterator<Item = &'a Report>) -> BTreeMap<Pair, Counts> {
    let mut counts: BTreeMap<Pair, Counts> = BTreeMap::new();
    for Report { core, .. } in reports {
        for view in &core.tallies {
            let sum = counts.entry((core.region.clone(), view.key.to.clone())).or_default();
            add_count(&mut sum.sent, view.tally.created);
            add_count(&mut sum.delivered, view.tally.delivered);
            add_count(&mut sum.in_doubt, view.tally.in_doubt);
            add_count(&mut sum.pending, view.pending);
            for (reason, count) in &view.tally.dropped {
                add_count(sum.dropped.entry(*reason).or_default(), *count);
            }
        }
    }
    counts
}
