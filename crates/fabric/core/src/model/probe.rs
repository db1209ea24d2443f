//! Probes: control messages that follow the route of a message to a region and back, and record
//! each hop.
//!
//! A probe travels on the control connections, but every gateway chooses the next hop as for a
//! frame, with [`next_routing_step`](crate::fabric::routes). Several probes are sent at once, and
//! each turns around one gateway later than the one before. If a probe is lost, because a gateway
//! is dead or does not know probes, the shorter ones still show how far the route works.
//!
//! Cost: queues on the data connections are reported, but the probe does not wait in them. The
//! report of each hop is trusted.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{DropReason, GatewayId, Incarnation, RegionId};

/// Limit on the hops in a probe. A probe with more hops is not passed on.
pub const PROBE_HOPS_MAX: usize = 64;

/// One probe on its way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// The gateway that sent the probe.
    pub creator: GatewayId,
    /// The incarnation of that gateway.
    pub incarnation: Incarnation,
    /// The region of that gateway, where the probe returns to.
    pub origin: RegionId,
    /// The number of the trace, chosen by that gateway.
    pub id: u64,
    /// The region whose broker it is to reach.
    pub to: RegionId,
    /// The value that selects one of several equal next hops, like the flow of a frame.
    pub flow: u64,
    /// The number of gateways after which the probe turns around, without the creator. With the
    /// largest number, it turns around at the destination and does not wait for the broker.
    pub turn: u8,
    /// The reason why the probe turned around; `None` on its way out.
    pub ended: Option<ProbeEnd>,
    /// The records of the gateways, the creator first. At most [`PROBE_HOPS_MAX`].
    pub hops: Vec<ProbeHop>,
}

/// The record of one gateway that a probe passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeHop {
    /// The gateway.
    pub gateway: GatewayId,
    /// Its region.
    pub region: RegionId,
    /// Its release.
    pub version: String,
    /// True if the probe was on its way back.
    pub back: bool,
    /// The time of arrival by the clock of this gateway, since 1970-01-01 UTC.
    pub at: Duration,
    /// The time that the probe spent at this gateway.
    pub stayed: Duration,
    /// The next gateway. Where a probe ends as [`ProbeEnd::Turned`], it is the one to which a
    /// message would go on, or `None` at the destination.
    pub next: Option<GatewayId>,
    /// The round-trip time of the link to the next gateway, as measured here.
    pub rtt: Option<Duration>,
    /// The time for which the oldest frame in the queue for that link had waited.
    pub waited: Duration,
    /// The bytes queued for that link.
    pub queued: u64,
    /// The round-trip time to the broker, if the probe turned around there.
    pub broker: Option<Duration>,
}

/// The reason why a probe turned around.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProbeEnd {
    /// The probe reached the broker of its region.
    Arrived,
    /// The probe reached the gateway where it was to turn around.
    Turned,
    /// There was no route at that moment.
    NoWay,
    /// A frame would have been dropped here.
    Dropped(DropReason),
}

/// The result of tracing a route.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trace {
    /// The region that was traced.
    pub to: RegionId,
    /// The reason why the probe that got farthest turned around; `None` if no probe came back.
    pub ended: Option<ProbeEnd>,
    /// The time until that probe came back.
    pub took: Option<Duration>,
    /// The hops of that probe, out and back. Only our own hop if no probe came back.
    pub hops: Vec<ProbeHop>,
    /// The next gateway on the route, if it did not answer in time.
    pub silent: Option<GatewayId>,
    /// The difference between each gateway's clock and ours in microseconds; positive if that clock
    /// is ahead. It is estimated from half of the round trip, so there are no values if the routes
    /// out and back differ.
    pub skews: Vec<(GatewayId, i64)>,
    /// The time limit of the trace.
    pub timeout: Duration,
}

impl Trace {
    /// Returns true if messages reach the region's broker and replies come back.
    #[must_use]
    pub fn is_good(&self) -> bool {
        self.ended == Some(ProbeEnd::Arrived)
    }
}
