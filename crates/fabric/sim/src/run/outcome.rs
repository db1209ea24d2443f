//! The result of a run, as plain values for reports.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{RegionId, UnitKind};
use serde::Serialize;

use super::{
    alarms, drops,
    expect::in_doubt,
    missed::{MissedPeriod, Misses},
};
use crate::{
    scenario::Plan,
    watch::{Invariant, SentRequest, UsedRoute, Violation},
    world::World,
};

/// The result of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Outcome {
    /// The seed.
    pub seed: u64,
    /// The hash of the trace. The same seed gives the same hash on every machine.
    pub trace: u64,
    /// The violations of the invariants.
    pub violations: Vec<ViolationReport>,
    /// The violations that a malicious region has caused by reporting false drops, or by claiming
    /// another region's node. Gateways cannot detect these lies. They are not in `violations`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<ViolationReport>,
    /// The simulated duration.
    pub simulated: Duration,
    /// The number of events that machines handled.
    pub events: u64,
    /// The number of requests from clients.
    pub requests: u64,
    /// The number of requests that all addressed nodes answered in time.
    pub complete: u64,
    /// The number of expected answers.
    pub expected: u64,
    /// The number of answers that clients received.
    pub answers: u64,
    /// The number of those answers that came after their client's timeout.
    pub late: u64,
    /// The periods in which clients missed nodes, by their two regions and then by time.
    pub missed: Vec<MissedPeriod>,
    /// The time of the last request, by the region of the clients and that of the nodes.
    pub last_asked: BTreeMap<RegionId, BTreeMap<RegionId, Duration>>,
    /// The routes that messages took between regions, each with the time of its first use.
    pub routes: Vec<(UsedRoute, Duration)>,
    /// The times at which faults ended.
    pub repairs: BTreeSet<Duration>,
    /// The number of requests and the number of replies that gateways published, by region.
    pub published: BTreeMap<String, (u64, u64)>,
    /// The number of dropped messages, by reason.
    pub drops: BTreeMap<&'static str, u64>,
    /// The number of units in doubt at the end.
    pub in_doubt: u64,
    /// The number of raised alarms, by kind.
    pub alarms: BTreeMap<&'static str, u64>,
    /// The time until the last answer to a request, for requests with answers.
    pub took: Percentiles,
    /// The results of the clients, by region.
    pub regions: BTreeMap<String, ClientResults>,
    /// The time until an answer, by the region of the answering nodes.
    pub delays: BTreeMap<String, Percentiles>,
    /// The numbers for each second: requests, their answers, deliveries and drops.
    pub seconds: Vec<Second>,
}

/// A violation as text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ViolationReport {
    /// The time since the start of the simulation.
    pub at: Duration,
    /// The violated invariant.
    pub invariant: &'static str,
    /// A description of the violation.
    pub what: String,
}

/// The results of the clients of one region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ClientResults {
    /// The number of their requests.
    pub requests: u64,
    /// The number of requests that all addressed nodes answered in time.
    pub complete: u64,
    /// The time until the last answer to a request, for requests with answers.
    pub took: Percentiles,
}

/// One second of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Second {
    /// The number of requests in this second.
    pub requests: u64,
    /// The number of answers to these requests, whenever they arrived.
    pub answers: u64,
    /// The number of answers that clients received in this second, to any request.
    pub delivered: u64,
    /// The number of dropped messages, by reason.
    pub drops: BTreeMap<&'static str, u64>,
}

/// A distribution of times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Percentiles {
    /// The median.
    pub p50: Duration,
    /// The 90th percentile.
    pub p90: Duration,
    /// The 99th percentile.
    pub p99: Duration,
    /// The maximum.
    pub max: Duration,
}

impl Outcome {
    pub(super) fn new(plan: &Plan, seed: u64, world: &World) -> Self {
        let watch = world.watch();
        let published = plan.regions().map(|(region, _)| {
            let count = |kind| watch.published_in(region, kind);
            (region.to_string(), (count(UnitKind::Request), count(UnitKind::Reply)))
        });
        let requests = watch.requests();
        let misses = Misses::of(watch);
        Self {
            seed,
            trace: world.trace_hash(),
            violations: watch.violations().iter().map(ViolationReport::from).collect(),
            known: watch.known_violations().iter().map(ViolationReport::from).collect(),
            simulated: world.now().mono,
            events: world.handled(),
            requests: requests.len() as u64,
            complete: requests.iter().filter(|request| watch.is_complete(request)).count() as u64,
            expected: requests.iter().map(|request| watch.expected(request)).sum(),
            answers: requests.iter().map(answers).sum(),
            late: requests.iter().map(late_answers).sum(),
            missed: misses.periods,
            last_asked: misses.last_asked,
            routes: watch.used_routes(),
            repairs: plan.repairs.range(..plan.run_for).copied().collect(),
            published: published.collect(),
            drops: drops(world),
            in_doubt: in_doubt(world),
            alarms: alarms(world),
            took: Percentiles::of(requests.iter()),
            regions: plan
                .regions()
                .map(|(region, _)| (region.to_string(), asking(region, world)))
                .collect(),
            delays: delays(world),
            seconds: seconds(world),
        }
    }

    /// Creates the result of a run that panicked, because of a defect in a machine or in the
    /// simulation.
    pub fn panicked(seed: u64, why: &str) -> Self {
        let (at, invariant) = (Duration::ZERO, Invariant::Progress.label());
        let violations = vec![ViolationReport { at, invariant, what: format!("panic: {why}") }];
        Self { seed, violations, ..Self::default() }
    }

    /// Returns true if no invariant was violated.
    pub fn is_good(&self) -> bool {
        self.violations.is_empty()
    }
}

impl Percentiles {
    fn of<'a>(requests: impl Iterator<Item = &'a SentRequest>) -> Self {
        let answered = requests.filter(|request| !request.answers.is_empty());
        let times: Vec<Duration> = answered.map(|request| request.took).collect();
        Self::of_times(times)
    }

    fn of_times(mut times: Vec<Duration>) -> Self {
        times.sort_unstable();
        let at = |share: usize| {
            let index = (times.len() * share / 100).min(times.len().saturating_sub(1));
            times.get(index).copied().unwrap_or_default()
        };
        Self { p50: at(50), p90: at(90), p99: at(99), max: at(100) }
    }
}

impl From<&Violation> for ViolationReport {
    fn from(violation: &Violation) -> Self {
        let Violation { at, invariant, what } = violation;
        Self { at: *at, invariant: invariant.label(), what: what.clone() }
    }
}

impl std::fmt::Display for ViolationReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "at {:.3} s: {}: {}", self.at.as_secs_f64(), self.invariant, self.what)
    }
}

fn answers(asked: &SentRequest) -> u64 {
    asked.answers.values().map(|count| u64::from(*count)).sum()
}

fn late_answers(asked: &SentRequest) -> u64 {
    (asked.delays.len() - asked.in_time().count()) as u64
}

fn asking(region: &RegionId, world: &World) -> ClientResults {
    let watch = world.watch();
    let of_them = || watch.requests().iter().filter(|request| request.region == *region);
    ClientResults {
        requests: of_them().count() as u64,
        complete: of_them().filter(|request| watch.is_complete(request)).count() as u64,
        took: Percentiles::of(of_them()),
    }
}

fn delays(world: &World) -> BTreeMap<String, Percentiles> {
    let watch = world.watch();
    let mut times: BTreeMap<String, Vec<Duration>> = BTreeMap::new();
    for (node, delay) in watch.requests().iter().flat_map(|asked| &asked.delays) {
        if let Some(region) = watch.region_of(node) {
            times.entry(region.to_string()).or_default().push(*delay);
        }
    }
    times.into_iter().map(|(region, times)| (region, Percentiles::of_times(times))).collect()
}

fn seconds(world: &World) -> Vec<Second> {
    let length = usize::try_from(world.now().mono.as_secs()).unwrap_or(0) + 1;
    let mut seconds = vec![Second::default(); length];
    let mut edit = |at: u64, edit: &dyn Fn(&mut Second)| {
        if let Some(second) = usize::try_from(at).ok().and_then(|at| seconds.get_mut(at)) {
            edit(second);
        }
    };
    for asked in world.watch().requests() {
        edit(asked.at.as_secs(), &|second| {
            second.requests += 1;
            second.answers += answers(asked);
        });
    }
    for (at, count) in world.watch().delivered_per_second() {
        edit(*at, &|second| second.delivered += count);
    }
    for ((at, reason), count) in world.watch().drops_per_second() {
        edit(*at, &|second| {
            second.drops.insert(reason.label(), *count);
        });
    }
    seconds
}
