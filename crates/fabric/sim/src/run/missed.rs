//! The periods in which the clients of one region miss nodes of another, or of their own.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::RegionId;
use antiphon_wire::Identity;
use serde::Serialize;

use crate::watch::{Recipients, SentRequest, Watch};

/// The longest time with complete requests that does not end a period. A link that flaps, or one failed
/// gateway of several, lets some requests pass.
pub const PAUSE_MAX: Duration = Duration::from_secs(10);

/// A period in which answers from a region were lost or late.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MissedPeriod {
    /// The region of the clients.
    pub clients: RegionId,
    /// The region of the nodes.
    pub nodes: RegionId,
    /// The time of the first request that missed a node.
    pub from: Duration,
    /// The time of the first request after the last such one. `None` if the clients sent no more.
    pub until: Option<Duration>,
    /// The number of requests to the region, from the first to the last that missed a node.
    pub requests: u64,
    /// The number of those that missed a node.
    pub missed: u64,
}

/// The misses of all pairs of regions.
#[derive(Debug, Default)]
pub(super) struct Misses {
    /// The periods. There is at most one for each request and region.
    pub(super) periods: Vec<MissedPeriod>,
    /// The time of the last request, by the region of the clients and that of the nodes.
    pub(super) last_asked: BTreeMap<RegionId, BTreeMap<RegionId, Duration>>,
}

/// The requests from one region to another, so far.
#[derive(Default)]
struct PairHistory {
    periods: Vec<MissedPeriod>,
    last_asked: Duration,
    /// The number of complete requests since the last one that missed a node.
    complete: u64,
}

impl Misses {
    pub(super) fn of(watch: &Watch) -> Self {
        let sizes = by_region(watch, watch.nodes_in(watch.regions()));
        let mut pairs: BTreeMap<[&RegionId; 2], PairHistory> = BTreeMap::new();
        for request in watch.requests() {
            for (region, is_complete) in results(watch, request, &sizes) {
                let history = pairs.entry([&request.region, region]).or_default();
                history.last_asked = request.at;
                if is_complete {
                    history.add_complete(request);
                } else {
                    history.add_missed(request, region);
                }
            }
        }
        let mut misses = Self::default();
        for ([clients, nodes], mut history) in pairs {
            // A fault that lets some requests pass may only have paused when the clients stopped.
            if let Some(last) = history.periods.last_mut()
                && last.missed < last.requests
            {
                last.until.take_if(|until| history.last_asked < *until + PAUSE_MAX);
            }
            misses.periods.extend(history.periods);
            let asked = misses.last_asked.entry(clients.clone()).or_default();
            asked.insert(nodes.clone(), history.last_asked);
        }
        misses
    }
}

impl PairHistory {
    fn add_complete(&mut self, request: &SentRequest) {
        self.complete += 1;
        if let Some(period) = self.periods.last_mut() {
            period.until.get_or_insert(request.at);
        }
    }

    fn add_missed(&mut self, request: &SentRequest, region: &RegionId) {
        let complete = std::mem::take(&mut self.complete);
        if let Some(period) = self.periods.last_mut()
            && period.until.is_none_or(|until| request.at <= until + PAUSE_MAX)
        {
            period.until = None;
            period.requests += complete + 1;
            period.missed += 1;
        } else {
            self.periods.push(MissedPeriod {
                clients: request.region.clone(),
                nodes: region.clone(),
                from: request.at,
                until: None,
                requests: 1,
                missed: 1,
            });
        }
    }
}

/// Returns the regions that a request is meant for, each with true if its nodes have answered in time.
/// `sizes` has the number of nodes in each region.
fn results<'a>(
    watch: &'a Watch,
    request: &SentRequest,
    sizes: &BTreeMap<&'a RegionId, usize>,
) -> Vec<(&'a RegionId, bool)> {
    let addressed = match &request.whom {
        Recipients::AllNodes => sizes.clone(),
        Recipients::Node(node) => by_region(watch, [node]),
        Recipients::Nodes(nodes) | Recipients::Federated(_, nodes) => by_region(watch, nodes),
        Recipients::Service(agent) => by_region(watch, watch.serving(agent)),
    };
    let answered = by_region(watch, request.in_time());
    // One answer from any region is all that the client of a service needs.
    let is_served = matches!(request.whom, Recipients::Service(_)) && !answered.is_empty();
    let meant = addressed.into_iter().filter(|(region, _)| !watch.separates(request, region));
    meant
        .map(|(region, count)| (region, is_served || answered.get(region) >= Some(&count)))
        .collect()
}

/// Counts nodes by their regions.
fn by_region<'a, 'n>(
    watch: &'a Watch,
    nodes: impl IntoIterator<Item = &'n Identity>,
) -> BTreeMap<&'a RegionId, usize> {
    let mut counts = BTreeMap::new();
    for region in nodes.into_iter().filter_map(|node| watch.region_of(node)) {
        *counts.entry(region).or_default() += 1;
    }
    counts
}
