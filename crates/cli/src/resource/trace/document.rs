//! Traces for programs.

use antiphon_core::{DropReason, GatewayId, ProbeEnd, RegionId, Trace};
use schemars::JsonSchema;
use serde::Serialize;

use super::{Delivery, is_unequal, last, skew, verdict};
use crate::{
    resource::{
        document::{Header, Timestamp},
        micros, millis, whereabouts,
    },
    source::whereabouts::NodeVerdict,
};

/// The route of a message to a region and back. The gateway that was asked sent the probes.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.trace.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// One entry for each region.
    traces: Vec<Probe<'a>>,
    /// The discovery ping of --deliver; null without this option.
    delivery: Option<Ping<'a>>,
    /// The node's entry in the regions' node lists. Left out unless the argument is a node's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.11.0"))]
    node: Option<whereabouts::Entry<'a>>,
}

impl<'a> Document<'a> {
    /// Adds what the regions' lists know of the node.
    #[must_use]
    pub fn with_node(self, node: Option<&'a NodeVerdict>) -> Self {
        Self { node: node.map(whereabouts::entry), ..self }
    }
}

/// The route to one region and back.
#[derive(Debug, Serialize, JsonSchema)]
struct Probe<'a> {
    /// The region.
    to: &'a RegionId,
    /// True if the probe reached the broker and came back.
    good: bool,
    /// The end of the route: the result of the probe that came back from farthest away; null if
    /// none came back.
    ended: Option<Ended>,
    /// The reason why a message would be dropped; a stable label.
    reason: Option<DropReason>,
    /// The result in one line, for people.
    verdict: String,
    /// The time for the whole route, there and back.
    took_us: Option<u64>,
    /// The farthest gateway that answered.
    last: Option<&'a GatewayId>,
    /// The next gateway, which should have answered and did not.
    silent: Option<&'a GatewayId>,
    /// True if the route back leads over other gateways than the route there.
    unequal_paths: bool,
    /// All gateways on the route, there and back.
    hops: Vec<Hop<'a>>,
}

/// The result of a probe.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Ended {
    Arrived,
    Turned,
    NoWay,
    Dropped,
}

/// One gateway on the route.
#[derive(Debug, Serialize, JsonSchema)]
struct Hop<'a> {
    /// The direction: there or back.
    way: Way,
    /// The name.
    gateway: &'a GatewayId,
    /// The region.
    region: &'a RegionId,
    /// The release.
    version: &'a str,
    /// The time when the probe arrived, by this gateway's clock.
    at: Timestamp,
    /// The time that the probe stayed at this gateway.
    stayed_us: u64,
    /// The next gateway; null at the end.
    next: Option<&'a GatewayId>,
    /// The round trip on the link to the next gateway, as measured by this one.
    rtt_us: Option<u64>,
    /// The time that the first message in the queue for that link had waited.
    queue_wait_us: u64,
    /// The size of the messages that waited for that link.
    queued_bytes: u64,
    /// The round trip to the broker, at the end of the route there.
    broker_us: Option<u64>,
    /// How far its clock is ahead, or behind if negative, compared with the gateway that sent the
    /// probe; null if that is not known.
    clock_ahead_us: Option<i64>,
}

/// The direction of a probe.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Way {
    Out,
    Back,
}

/// The discovery ping for one node.
#[derive(Debug, Serialize, JsonSchema)]
struct Ping<'a> {
    /// The name of the node that was pinged.
    identity: &'a str,
    /// The brokers of the client that sent the ping.
    brokers: &'a [String],
    /// True if the node answered.
    answered: bool,
    /// The time until the answer, in microseconds; null if there was none.
    took_us: Option<u64>,
    /// The time that the client waited, in milliseconds.
    timeout_ms: u64,
    /// The reason why the client could not send the ping.
    error: Option<&'a str>,
}

/// Returns the traces for programs.
pub fn document<'a>(
    header: Header<'a>,
    traces: &'a [Trace],
    delivery: Option<&'a Delivery>,
) -> Document<'a> {
    let delivery = delivery.map(|ping| Ping {
        identity: &ping.identity,
        brokers: &ping.brokers,
        answered: ping.is_good(),
        took_us: ping.took.map(micros),
        timeout_ms: millis(ping.timeout),
        error: ping.error.as_deref(),
    });
    Document { header, traces: traces.iter().map(probe).collect(), delivery, node: None }
}

fn probe(trace: &Trace) -> Probe<'_> {
    let (ended, reason) = match trace.ended {
        Some(ProbeEnd::Arrived) => (Some(Ended::Arrived), None),
        Some(ProbeEnd::Turned) => (Some(Ended::Turned), None),
        Some(ProbeEnd::NoWay) => (Some(Ended::NoWay), None),
        Some(ProbeEnd::Dropped(reason)) => (Some(Ended::Dropped), Some(reason)),
        None => (None, None),
    };
    let hops = trace.hops.iter().map(|hop| Hop {
        way: if hop.back { Way::Back } else { Way::Out },
        gateway: &hop.gateway,
        region: &hop.region,
        version: &hop.version,
        at: hop.at.into(),
        stayed_us: micros(hop.stayed),
        next: hop.next.as_ref(),
        rtt_us: hop.rtt.map(micros),
        queue_wait_us: micros(hop.waited),
        queued_bytes: hop.queued,
        broker_us: hop.broker.map(micros),
        clock_ahead_us: skew(hop, trace),
    });
    Probe {
        to: &trace.to,
        good: trace.is_good(),
        ended,
        reason,
        verdict: verdict(trace).text,
        took_us: trace.took.map(micros),
        last: last(trace),
        silent: trace.silent.as_ref(),
        unequal_paths: is_unequal(trace),
        hops: hops.collect(),
    }
}
