//! Counts of the requests that this gateway only observed, for about the last 24 hours.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::Collective;

use crate::{DropReason, Now, ObservedView, RegionId, model::expiring_map::ExpiringMap};

/// Time for which requests are counted.
const WINDOW: Duration = Duration::from_secs(24 * 3600);
/// Requests of this time are counted together, and forgotten together.
const SLOT: Duration = Duration::from_secs(600);

/// The outcome that a message would have had if this gateway did not only observe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Observed<'a> {
    /// These regions would have got it.
    Accepted(&'a [RegionId]),
    /// No other region would have got it.
    Rejected(DropReason),
}

/// The part of a message's outcome that was not known from earlier messages of its request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObservedNews {
    /// True for the first message of the request.
    pub(crate) is_new_request: bool,
    /// True for the first message with this outcome.
    pub(crate) is_new_outcome: bool,
}

/// The counts of all observed collectives.
///
/// Limits: one entry for each exported collective, and for each of them one in every [`SLOT`] of
/// [`WINDOW`].
#[derive(Debug, Default)]
pub(crate) struct Observations {
    /// The time since which each collective is observed, since 1970-01-01 UTC.
    since: BTreeMap<Collective, Duration>,
    slots: ExpiringMap<u64, BTreeMap<Collective, Counts>>,
}

#[derive(Clone, Debug, Default)]
struct Counts {
    requests: u64,
    elsewhere: u64,
    refused: BTreeMap<DropReason, u64>,
}

impl Observations {
    /// Notes that requests of this collective are observed from now on.
    pub(crate) fn begin(&mut self, collective: &Collective, now: Now) {
        self.since.entry(collective.clone()).or_insert(now.unix);
    }

    /// Forgets a collective whose requests are forwarded from now on.
    pub(crate) fn end(&mut self, collective: &Collective) {
        if self.since.remove(collective).is_some() {
            let slots: Vec<u64> = self.slots.iter().map(|(slot, _)| *slot).collect();
            for slot in slots {
                if let Some(counts) = self.slots.get_mut(&slot) {
                    counts.remove(collective);
                }
            }
        }
    }

    /// Counts a message.
    pub(crate) fn add(
        &mut self,
        collective: &Collective,
        outcome: Observed<'_>,
        news: ObservedNews,
        now: Duration,
    ) {
        self.slots.expire(now);
        let slot = now.as_secs() / SLOT.as_secs();
        if self.slots.get_mut(&slot).is_none() {
            let end = SLOT * u32::try_from(slot + 1).unwrap_or(u32::MAX);
            self.slots.insert(slot, BTreeMap::new(), end + WINDOW);
        }
        let Some(counts) = self.slots.get_mut(&slot) else { return };
        let counts = counts.entry(collective.clone()).or_default();
        counts.requests += u64::from(news.is_new_request);
        if !news.is_new_outcome {
            return;
        }
        match outcome {
            Observed::Accepted(_) => counts.elsewhere += 1,
            Observed::Rejected(reason) if reason.is_local() => {}
            Observed::Rejected(reason) => *counts.refused.entry(reason).or_default() += 1,
        }
    }

    /// Returns the counts of a collective.
    pub(crate) fn view(&self, collective: &Collective, now: Now) -> ObservedView {
        let slots = self.slots.valid(now.mono).filter_map(|(_, counts)| counts.get(collective));
        let mut sum = Counts::default();
        for counts in slots {
            sum.requests += counts.requests;
            sum.elsewhere += counts.elsewhere;
            for (reason, count) in &counts.refused {
                *sum.refused.entry(*reason).or_default() += count;
            }
        }
        let since = self.since.get(collective);
        ObservedView {
            collective: collective.clone(),
            since: since.map(|since| (*since).max(now.unix.saturating_sub(WINDOW))),
            requests: sum.requests,
            elsewhere: sum.elsewhere,
            refused: sum.refused,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    #[test]
    fn requests_are_counted_once_and_for_a_day() {
        let collective: Collective = "mcollective".parse().unwrap();
        let regions = ["us".parse().unwrap()];
        let (first, again) = (
            ObservedNews { is_new_request: true, is_new_outcome: true },
            ObservedNews { is_new_request: false, is_new_outcome: false },
        );
        let mut observations = Observations::default();
        observations.begin(&collective, at(0));
        let mut add = |outcome, news, second| {
            observations.add(&collective, outcome, news, at(second).mono);
        };
        add(Observed::Accepted(&regions), first, 1);
        add(Observed::Accepted(&regions), again, 1);
        add(Observed::Rejected(DropReason::LocalNode), first, 2);
        add(Observed::Rejected(DropReason::PolicyExport), first, 20 * 3600);
        let counts = |hour: u64| {
            let view = observations.view(&collective, at(hour * 3600));
            (view.requests, view.elsewhere, view.refused.values().sum::<u64>())
        };
        assert_eq!(counts(23), (3, 1, 1));
        assert_eq!(counts(25), (1, 0, 1), "the first slot is a day old");
        let since = |hour: u64| observations.view(&collective, at(hour * 3600)).since;
        assert_eq!((since(1), since(30)), (Some(at(0).unix), Some(at(6 * 3600).unix)));
    }
}
