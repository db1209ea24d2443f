//! A forecast for programs.

use std::collections::BTreeMap;

use antiphon_core::RegionId;
use schemars::JsonSchema;
use serde::Serialize;

use super::{MissedRegion, NO_END, TimeRange};
use crate::resource::millis;

/// The effect of --what-if on one scenario, over all its seeds.
#[derive(Debug, Serialize, JsonSchema)]
pub(in crate::simulation) struct Forecast<'a> {
    /// The file of the scenario, as typed.
    file: &'a str,
    /// The number of seeds.
    seeds: usize,
    /// The periods in which clients miss nodes, because replies are lost or late.
    missed: Vec<Missed<'a>>,
    /// The routes that messages first took after the fault began. Each lists its regions in order.
    detours: Vec<Vec<&'a RegionId>>,
    /// The regions that the clients of a region did not ask after the fault began, by that region.
    unasked: BTreeMap<&'a str, Vec<&'a str>>,
}

/// A period in which the clients of one region miss nodes of a region.
#[derive(Debug, Serialize, JsonSchema)]
struct Missed<'a> {
    /// The region of the clients.
    clients: &'a RegionId,
    /// The region of the nodes.
    nodes: &'a RegionId,
    /// The number of seeds that have this period.
    seeds: usize,
    /// The time of the first request that missed a node.
    from_ms: Range,
    /// The time of the first request after the last such one.
    until_ms: Range,
    /// The length of the period.
    lasted_ms: Range,
    /// The time from the last repair to the end of the period; null if it has no repair.
    after_repair_ms: Option<Range>,
    /// The number of requests to the region during the period, in all seeds together.
    requests: u64,
    /// The number of those that missed a node.
    requests_missed: u64,
}

/// The range of a time over the seeds.
#[derive(Debug, Serialize, JsonSchema)]
struct Range {
    /// The least value; null if the period outlasts the clients' requests with every seed.
    min: Option<u64>,
    /// The greatest value; null if it outlasts them with any seed.
    max: Option<u64>,
}

impl<'a> From<super::Forecast<'a>> for Forecast<'a> {
    fn from(forecast: super::Forecast<'a>) -> Self {
        let detours = forecast.detours.into_iter().map(|route| {
            let [first, last] = &route.ends;
            [first].into_iter().chain(&route.through).chain([last]).collect()
        });
        Self {
            file: &forecast.subject.file,
            seeds: forecast.seeds,
            missed: forecast.missed.iter().map(missed).collect(),
            detours: detours.collect(),
            unasked: forecast.unasked,
        }
    }
}

fn missed<'a>(missed: &MissedRegion<'a>) -> Missed<'a> {
    Missed {
        clients: missed.clients,
        nodes: missed.nodes,
        seeds: missed.seeds,
        from_ms: range(missed.from),
        until_ms: range(missed.until),
        lasted_ms: range(missed.lasted),
        after_repair_ms: missed.after_repair().map(range),
        requests: missed.requests,
        requests_missed: missed.missed,
    }
}

fn range(TimeRange { min, max }: TimeRange) -> Range {
    let [min, max] = [min, max].map(|time| if time == NO_END { None } else { Some(millis(time)) });
    Range { min, max }
}
