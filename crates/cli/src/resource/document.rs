//! The parts that several documents for programs share.
//!
//! Each document is a struct, from which its schema in `docs/schemas` is generated. The comments of
//! the struct and of its fields become the descriptions there, so they are written for users.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::{Answer, Report};
use antiphon_core::{DropReason, GatewayId, RegionId, Tally};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::{output::human, source::archive::Silent};

/// A time, RFC 3339 in UTC.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(extend("format" = "date-time"))]
pub(crate) struct Timestamp(String);

impl From<Duration> for Timestamp {
    fn from(unix: Duration) -> Self {
        Self(human::moment(unix))
    }
}

/// The source and the time of a document.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Header<'a> {
    /// The time, RFC 3339 in UTC.
    at: Timestamp,
    /// The name of the fabric.
    fabric: &'a RegionId,
    /// The region of the gateway that was asked.
    region: &'a RegionId,
    /// The name of the gateway that was asked.
    gateway: &'a GatewayId,
}

impl<'a> From<&'a Report> for Header<'a> {
    fn from(Report { at, core, .. }: &'a Report) -> Self {
        Self {
            at: (*at).into(),
            fabric: &core.fabric,
            region: &core.region,
            gateway: &core.gateway,
        }
    }
}

impl<'a, T> From<&'a Answer<T>> for Header<'a> {
    fn from(Answer { at, fabric, region, gateway, .. }: &'a Answer<T>) -> Self {
        Self { at: (*at).into(), fabric, region, gateway }
    }
}

/// The answers of several gateways. Each has the form that the command prints for one gateway.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.all-gateways.v1")]
pub struct AllGateways<'a> {
    /// The command. The documents in `gateways` have the schema `antiphon.<noun>.v1`.
    pub(crate) noun: &'a str,
    /// Ordered by name.
    pub(crate) gateways: Vec<Map<String, Value>>,
    /// The gateways that did not answer.
    pub(crate) silent: &'a [Silent],
}

/// Messages by outcome, where created = delivered + dropped + in doubt + pending.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Units<'a> {
    /// Messages for one destination region that this gateway routed.
    created: u64,
    /// Messages that were published there and confirmed by the broker.
    delivered: u64,
    /// Dropped messages, by reason.
    dropped: &'a BTreeMap<DropReason, u64>,
    /// Messages whose outcome can no longer be found out.
    in_doubt: u64,
    /// Messages whose outcome is not known yet.
    pending: u64,
}

impl<'a> Units<'a> {
    pub(super) fn new(tally: &'a Tally, pending: u64) -> Self {
        let Tally { created, delivered, in_doubt, .. } = *tally;
        Self { created, delivered, dropped: &tally.dropped, in_doubt, pending }
    }
}
