//! The limits on the size of a scenario. They are checked before anything is built, because one
//! mistyped number could otherwise use all memory.

use std::{ops::Range, time::Duration};

use super::{Scenario, error::Fault, topology::fault};

/// The limit for the nodes of all regions together.
const NODES_MAX: usize = 1_000_000;
/// The limit for the gateways of all regions together.
pub const GATEWAYS_MAX: usize = 2_000;
/// The limit for the size of a request or a reply, which is also the most that NATS allows.
const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// The limit for the requests of one entry of `traffic`.
const REQUESTS_MAX: usize = 1_000_000;
/// The limit for the repetitions of one step.
const REPETITIONS_MAX: usize = 100_000;

/// Fails if the regions have too many nodes or gateways, or replies that are too large.
pub(super) fn check_regions(scenario: &Scenario) -> Result<(), Fault> {
    let (mut nodes, mut gateways) = (0_usize, scenario.places.len());
    for (name, spec) in &scenario.regions {
        let (span, spec) = (spec.span(), spec.get_ref());
        nodes = nodes.saturating_add(spec.nodes.unwrap_or_default());
        gateways = gateways.saturating_add(spec.gateways.unwrap_or(2));
        let key = |key: &str| format!("regions.{name}.{key}");
        at_most(&key("nodes"), nodes, NODES_MAX, "nodes in all regions", &span)?;
        at_most(&key("gateways"), gateways, GATEWAYS_MAX, "gateways in all regions", &span)?;
        check_message(&key("answer_bytes"), spec.answer_bytes, &span)?;
    }
    Ok(())
}

/// Fails if a message is too large.
pub(super) fn check_message(
    key: &str,
    bytes: Option<usize>,
    span: &Range<usize>,
) -> Result<(), Fault> {
    at_most(key, bytes.unwrap_or_default(), MESSAGE_BYTES_MAX, "bytes in a message", span)
}

/// Fails if `count` requests in each interval of a period are too many.
pub(super) fn check_requests(
    count: u32,
    period: Duration,
    every: Duration,
    span: &Range<usize>,
) -> Result<(), Fault> {
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    let requests = intervals(period, every).saturating_mul(count);
    at_most("traffic", requests, REQUESTS_MAX, "requests in one entry", span)
}

/// Fails if a step is repeated too often within a period.
pub(super) fn check_repetitions(
    period: Duration,
    every: Duration,
    span: &Range<usize>,
) -> Result<(), Fault> {
    at_most("step.for", intervals(period, every), REPETITIONS_MAX, "repetitions of a step", span)
}

fn intervals(period: Duration, every: Duration) -> usize {
    usize::try_from(period.as_nanos().div_ceil(every.as_nanos().max(1))).unwrap_or(usize::MAX)
}

fn at_most(
    key: &str,
    found: usize,
    limit: usize,
    what: &str,
    span: &Range<usize>,
) -> Result<(), Fault> {
    if found <= limit {
        return Ok(());
    }
    Err(fault(span, format!("{key}: the simulator allows {limit} {what}, found {found}")))
}
