//! The answer to a what-if: which regions' clients miss which regions, and for how long.
//!
//! Each seed has its own periods, because gateways redial after random pauses. Periods of the same two
//! regions that overlap are taken to be the same outage, whose times are then ranges.

pub(super) mod document;
pub(super) mod tables;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use antiphon_core::RegionId;
use antiphon_sim::{
    BROADCAST_TIMEOUT, MissedPeriod, Outcome, PAUSE_MAX, Scenario, StepSpec, UsedRoute,
};

use super::{Run, Subject, routes::is_site};

/// The end of a period that still lasted when the clients stopped.
const NO_END: Duration = Duration::MAX;

/// The effect of `--what-if` on one scenario, over all its seeds.
#[derive(Debug)]
pub(super) struct Forecast<'a> {
    subject: &'a Subject,
    seeds: usize,
    /// The start of the first added fault.
    start: Duration,
    /// The outages, by their two regions and then by time.
    missed: Vec<MissedRegion<'a>>,
    /// The routes that messages first took after `start`, in place of others.
    detours: BTreeSet<&'a UsedRoute>,
    /// The regions about which nothing is known, by the region whose clients did not ask them.
    unasked: BTreeMap<&'a str, Vec<&'a str>>,
}

/// An outage between two regions, over the seeds that have it.
#[derive(Debug, PartialEq, Eq)]
struct MissedRegion<'a> {
    clients: &'a RegionId,
    nodes: &'a RegionId,
    seeds: usize,
    from: TimeRange,
    until: TimeRange,
    lasted: TimeRange,
    /// The last repair during the outage.
    repair: Option<Duration>,
    /// The number of requests during the outage, in all seeds together.
    requests: u64,
    /// The number of those that missed a node.
    missed: u64,
}

/// The least and the greatest value of a time. Either may be [`NO_END`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TimeRange {
    min: Duration,
    max: Duration,
}

/// A period, with the index of its run.
type SeededPeriod<'a> = (usize, &'a MissedPeriod);

/// Returns a forecast for each scenario that has faults from `--what-if`.
pub(super) fn forecasts(runs: &[Run]) -> Vec<Forecast<'_>> {
    let scenarios = runs.chunk_by(|run, next| Arc::ptr_eq(&run.subject, &next.subject));
    scenarios.filter_map(Forecast::of).collect()
}

impl<'a> Forecast<'a> {
    fn of(runs: &'a [Run]) -> Option<Self> {
        let subject = &*runs.first()?.subject;
        let start = subject.added_steps().map(|step| step.at.0).min()?;
        // A run that has panicked has no results, which must not count as a run without misses.
        let outcomes = runs.iter().map(|run| &run.outcome);
        let outcomes: Vec<&Outcome> = outcomes.filter(|it| !it.simulated.is_zero()).collect();
        Some(Self {
            subject,
            seeds: outcomes.len(),
            start,
            missed: missed_regions(&outcomes),
            detours: outcomes.iter().flat_map(|outcome| detours(outcome, start)).collect(),
            unasked: unasked(&subject.scenario, outcomes.first()?, start),
        })
    }

    /// Returns the gateways that keep working in the regions where others fail.
    fn stand_ins(&self) -> Vec<String> {
        let failed: Vec<&String> = self.subject.added_steps().flat_map(targets).collect();
        let scenario = &self.subject.scenario;
        let mut stand_ins = Vec::new();
        for region in scenario.regions.keys() {
            let gateways = scenario.forwarding_gateways(region);
            if gateways.iter().any(|gateway| failed.contains(&gateway)) {
                stand_ins.extend(gateways.into_iter().filter(|it| !failed.contains(&it)));
            }
        }
        stand_ins
    }
}

impl<'a> MissedRegion<'a> {
    /// Merges the periods of one outage, which are ordered by their start.
    fn of(periods: &[SeededPeriod<'a>], repairs: &BTreeSet<Duration>) -> Option<Self> {
        let (_, first) = periods.first()?;
        let mut by_seed: BTreeMap<usize, (Duration, Duration)> = BTreeMap::new();
        for (seed, period) in periods {
            by_seed.entry(*seed).or_insert((period.from, NO_END)).1 = end(period);
        }
        let until = TimeRange::of(by_seed.values().map(|(_, until)| *until));
        // A request that is sent just before a repair may still be answered in time because of it.
        let answered_by = until.max.saturating_add(BROADCAST_TIMEOUT);
        Some(Self {
            clients: &first.clients,
            nodes: &first.nodes,
            seeds: by_seed.len(),
            from: TimeRange::of(by_seed.values().map(|(from, _)| *from)),
            until,
            lasted: TimeRange::of(by_seed.values().map(|(from, until)| since(*from, *until))),
            repair: repairs.range(first.from..=answered_by).next_back().copied(),
            requests: periods.iter().map(|(_, period)| period.requests).sum(),
            missed: periods.iter().map(|(_, period)| period.missed).sum(),
        })
    }

    /// Returns how long the outage continues after its repair, or `None` if it ends without one.
    fn after_repair(&self) -> Option<TimeRange> {
        let repair = self.repair?;
        Some(TimeRange::of([self.until.min, self.until.max].map(|until| since(repair, until))))
    }
}

impl TimeRange {
    fn of(times: impl IntoIterator<Item = Duration>) -> Self {
        let empty = Self { min: NO_END, max: Duration::ZERO };
        times
            .into_iter()
            .fold(empty, |range, time| Self { min: range.min.min(time), max: range.max.max(time) })
    }
}

fn end(period: &MissedPeriod) -> Duration {
    period.until.unwrap_or(NO_END)
}

/// Returns the time from `start` to `end`, which may be [`NO_END`].
fn since(start: Duration, end: Duration) -> Duration {
    if end == NO_END { NO_END } else { end.saturating_sub(start) }
}

fn missed_regions<'a>(outcomes: &[&'a Outcome]) -> Vec<MissedRegion<'a>> {
    let Some(Outcome { repairs, .. }) = outcomes.first() else { return Vec::new() };
    let mut pairs: BTreeMap<[&RegionId; 2], Vec<SeededPeriod<'_>>> = BTreeMap::new();
    for (seed, outcome) in outcomes.iter().enumerate() {
        for period in &outcome.missed {
            pairs.entry([&period.clients, &period.nodes]).or_default().push((seed, period));
        }
    }
    let mut missed = Vec::new();
    for mut periods in pairs.into_values() {
        periods.sort_by_key(|(_, period)| period.from);
        let mut latest_end = Duration::ZERO;
        let outages = periods.chunk_by(|(_, period), (_, next)| {
            latest_end = latest_end.max(end(period));
            next.from <= latest_end.saturating_add(PAUSE_MAX)
        });
        missed.extend(outages.filter_map(|outage| MissedRegion::of(outage, repairs)));
    }
    missed
}

/// Returns the routes that were first used after `start`, apart from direct ones that replace none.
fn detours(outcome: &Outcome, start: Duration) -> impl Iterator<Item = &UsedRoute> {
    let (earlier, later): (Vec<_>, Vec<_>) =
        outcome.routes.iter().partition(|(_, first)| *first < start);
    let connected: BTreeSet<_> = earlier.into_iter().map(|(route, _)| &route.ends).collect();
    let later = later.into_iter().map(|(route, _)| route);
    later.filter(move |route| !route.through.is_empty() || connected.contains(&route.ends))
}

/// Returns the other regions with nodes that the clients of each region did not ask after `start`.
fn unasked<'a>(
    scenario: &'a Scenario,
    outcome: &Outcome,
    start: Duration,
) -> BTreeMap<&'a str, Vec<&'a str>> {
    let asked: BTreeSet<[&str; 2]> = outcome
        .last_asked
        .iter()
        .flat_map(|(from, times)| {
            let later = times.iter().filter(|(_, at)| **at >= start);
            later.map(|(to, _)| [from.as_str(), to.as_str()])
        })
        .collect();
    let regions = || scenario.regions.keys().map(String::as_str);
    let sites: BTreeSet<&str> = regions().filter(|region| is_site(scenario, region)).collect();
    let mut unasked: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for from in regions() {
        for to in regions().filter(|to| *to != from && scenario.nodes_in(to) > 0) {
            let are_sites = sites.contains(from) && sites.contains(to);
            if !are_sites && !asked.contains(&[from, to]) {
                unasked.entry(from).or_default().push(to);
            }
        }
    }
    unasked
}

/// Returns the regions or gateways whose processes a step stops.
fn targets(step: &StepSpec) -> impl Iterator<Item = &String> {
    [&step.kill, &step.power_off, &step.drain, &step.pause].into_iter().flatten().flatten()
}
