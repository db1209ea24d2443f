//! The paths between the regions and gateways of a scenario.

use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

use super::{Between, Span, is_default};

/// The path between two regions or gateways, in both directions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LinkSpec {
    /// The names of the two regions or gateways.
    pub between: Vec<String>,
    /// The one-way delay.
    pub latency: Option<Between>,
    /// The share of lost packets, from 0 to 1.
    pub loss: Option<f64>,
    /// The share of frames that the receiving gateway gets twice, from 0 to 1.
    pub duplicate: Option<f64>,
    /// The bandwidth of each connection, in bytes per second.
    pub bandwidth: Option<u64>,
    /// The line that all connections between the two share.
    pub line: Option<LineSpec>,
}

/// A line that connections share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LineSpec {
    /// The bandwidth of each direction, in bytes per second.
    pub bandwidth: NonZeroU64,
    /// The time that a packet waits when the queue in front of the line is full.
    pub queue: Span,
    /// The number of downloads that fill the line, from the second name in `between` to the first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub downloads: u32,
}
