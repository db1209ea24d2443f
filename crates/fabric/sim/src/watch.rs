//! The observer of a simulation. It sees every event, and reports violations of the invariants at
//! once.

mod answers;
mod deliveries;
mod false_drops;
mod frames;
mod halts;
mod locations;
mod membership;
mod node_events;
mod policies;
mod requests;
mod routes;
mod settled;
mod used_routes;
mod verdicts;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{
    Alarm, Creator, DropReason, Dropped, Epoch, GatewayId, RegionId, Snapshot, UnitId, UnitKind,
};
use antiphon_wire::Identity;

pub(crate) use self::verdicts::SEARCH_TIMEOUT;
use self::{
    deliveries::Deliveries, false_drops::FalseDrops, halts::Halts, locations::Locations,
    membership::Membership, policies::Policies, routes::Routes, used_routes::UsedRoutes,
    verdicts::Verdicts,
};
pub use self::{
    node_events::SentEvent,
    requests::{BROADCAST_TIMEOUT, Question, Recipients, SentRequest},
    settled::Settled,
    used_routes::UsedRoute,
    verdicts::{FinishedSearch, SearchFilter},
};
use crate::{trust::Trust, world::Slot};

/// The maximum number of violations to record.
const VIOLATIONS_MAX: usize = 100;

/// A rule that must always hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Invariant {
    /// No gateway receives the same frame twice, and no frame makes more hops than allowed.
    NoLoop,
    /// Requests are published at most once for each region and subject, and replies are delivered
    /// at most once.
    AtMostOnce,
    /// Units that are reported as delivered were published, and units that are reported as dropped
    /// were not.
    Truthful,
    /// A connected node gets each request for it, or the request's record has a reason. Hints are
    /// no reason, except for a node that has just moved from another region.
    Delivery,
    /// A search that ends with exit code 0 has found every connected node that would answer in time,
    /// except in regions that it names or that a rule excludes. One that ends before its timeout has found
    /// every node that got it, stayed connected and answers in time.
    Verdict,
    /// The number of created units is the sum of those delivered, dropped, in doubt and pending. At
    /// the end, none is pending.
    Conservation,
    /// Routes lead only to running gateways, over links that are up.
    LiveRoutes,
    /// A gateway keeps its route to a peer as long as TCP delivers between them, however slowly.
    SlowIsNotDead,
    /// Frames take routes that are not much slower than the best one.
    ShortRoutes,
    /// All gateways have the same view of the topology within the specified time.
    Agreement,
    /// Gateways respect the policies. This includes exports, transit, the subjects of replies, and
    /// the names of callers from other regions. Gateways that only observe deliver nothing.
    Policy,
    /// No gateway serves a region that it knows as removed, accepts a forged entry of the list of
    /// regions, or undoes one. After the last fault, all members have the same list.
    Membership,
    /// A halt is in force where it is given, and stays so until it is lifted or expires. No lift is
    /// undone. After the last fault, linked gateways halt the same.
    Halts,
    /// A drained gateway loses no messages. Scenarios may name this rule, but only their entries
    /// `complete` and `in_doubt` check it.
    Drain,
    /// Queues and collections stay within their limits.
    Bounds,
    /// After the last fault, all regions that may communicate do so again.
    Liveness,
    /// Machines do not loop endlessly, and have no internal errors.
    Progress,
    /// Gateways follow the link protocol, and accuse only peers that violate it.
    Behaviour,
    /// No published message crashes a node or a client.
    Poison,
    /// The expected results of the scenario are seen.
    Expected,
}

impl Invariant {
    /// All invariants.
    pub const ALL: [Self; 20] = [
        Self::NoLoop,
        Self::AtMostOnce,
        Self::Truthful,
        Self::Delivery,
        Self::Verdict,
        Self::Conservation,
        Self::LiveRoutes,
        Self::SlowIsNotDead,
        Self::ShortRoutes,
        Self::Agreement,
        Self::Policy,
        Self::Membership,
        Self::Halts,
        Self::Drain,
        Self::Bounds,
        Self::Liveness,
        Self::Progress,
        Self::Behaviour,
        Self::Poison,
        Self::Expected,
    ];

    /// Returns the name that scenarios and reports use.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::NoLoop => "no-loop",
            Self::AtMostOnce => "at-most-once",
            Self::Truthful => "truthful",
            Self::Delivery => "delivery",
            Self::Verdict => "verdict",
            Self::Conservation => "conservation",
            Self::LiveRoutes => "live-routes",
            Self::SlowIsNotDead => "slow-is-not-dead",
            Self::ShortRoutes => "short-routes",
            Self::Agreement => "agreement",
            Self::Policy => "policy",
            Self::Membership => "membership",
            Self::Halts => "halts",
            Self::Drain => "drain",
            Self::Bounds => "bounds",
            Self::Liveness => "liveness",
            Self::Progress => "progress",
            Self::Behaviour => "behaviour",
            Self::Poison => "poison",
            Self::Expected => "expected",
        }
    }
}

impl std::fmt::Display for Invariant {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.label())
    }
}

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The time since the start of the simulation.
    pub at: Duration,
    /// The violated invariant.
    pub invariant: Invariant,
    /// A description of the violation, with the names of those involved.
    pub what: String,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "at {:.3} s: {}: {}", self.at.as_secs_f64(), self.invariant, self.what)
    }
}

/// The observations of a simulation.
#[derive(Debug, Default)]
pub struct Watch {
    violations: Vec<Violation>,
    /// The violations caused by lies that gateways cannot detect. They have their own limit, so they
    /// displace no others.
    known: Vec<Violation>,
    false_drops: FalseDrops,
    regions: Vec<RegionId>,
    nodes: BTreeMap<Identity, (usize, u32)>,
    /// The region of each gateway.
    gateways: BTreeMap<GatewayId, RegionId>,
    used_routes: UsedRoutes,
    asked: Vec<SentRequest>,
    events: Vec<SentEvent>,
    locations: Locations,
    deliveries: Deliveries,
    verdicts: Verdicts,
    policies: Policies,
    pub(crate) membership: Membership,
    pub(crate) halts: Halts,
    pub(crate) routes: Routes,
    /// The regions that must not reach each other.
    pub(crate) spokes: antiphon_core::Spokes,
    /// The last time when a spoke without `[link] peers` could not know the other spokes, because it
    /// had not heard its seeds since its first start.
    pub(crate) unsure_spokes: BTreeMap<RegionId, Duration>,
    /// The regions that the spokes depend on.
    pub(crate) hubs: BTreeSet<RegionId>,
    /// The CAs of the regions, and the callers that their nodes accept.
    pub(crate) trust: Trust,
    /// The number of copies of requests to single nodes that were published in a region without the
    /// node, by the time of the request.
    strays: BTreeMap<Duration, u64>,
    /// The time when two regions were last joined directly through NATS, or separated.
    native: BTreeMap<(RegionId, RegionId), Duration>,
    /// The session in which each gateway first received each frame.
    frames: BTreeMap<(GatewayId, Creator, UnitId), (Slot, Epoch, u64)>,
    /// The number of times that gateways published a request, by region, request number and
    /// subject.
    requests: BTreeMap<(RegionId, u64, String), u32>,
    /// The number of messages that gateways published, by region and kind.
    published: BTreeMap<(RegionId, UnitKind), u64>,
    /// The last state of gateways that have ended.
    retired: Vec<(Slot, Snapshot)>,
    drops: BTreeMap<DropReason, u64>,
    drops_per_second: BTreeMap<(u64, DropReason), u64>,
    delivered_per_second: BTreeMap<u64, u64>,
    alarms: Vec<(Duration, Slot, Alarm)>,
    /// The kinds of alarms that the scenario may cause.
    may_alarm: BTreeSet<&'static str>,
    /// The malicious regions. Invariants do not cover their own adverts, their requests, and the
    /// requests to them.
    malicious: BTreeSet<RegionId>,
    /// The compromised node. While there is one, no node may get a request that is for others.
    pub(crate) bad_node: Option<Identity>,
}

impl Watch {
    /// Returns the violations, but not more than 100.
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// Returns the regions, in the order in which they were added.
    pub fn regions(&self) -> &[RegionId] {
        &self.regions
    }

    /// Returns the number of dropped messages, by reason.
    pub fn drops(&self) -> &BTreeMap<DropReason, u64> {
        &self.drops
    }

    /// Returns the number of dropped messages, by second and reason.
    pub fn drops_per_second(&self) -> &BTreeMap<(u64, DropReason), u64> {
        &self.drops_per_second
    }

    /// Returns the number of answers that clients received, by second. Seconds without answers are
    /// left out.
    pub fn delivered_per_second(&self) -> &BTreeMap<u64, u64> {
        &self.delivered_per_second
    }

    /// Returns the alarms that were raised, in order.
    pub fn alarms(&self) -> &[(Duration, Slot, Alarm)] {
        &self.alarms
    }

    /// Records a violation.
    pub fn violated(&mut self, at: Duration, invariant: Invariant, what: String) {
        if self.violations.len() < VIOLATIONS_MAX {
            self.violations.push(Violation { at, invariant, what });
        }
    }

    pub(crate) fn known_violations(&self) -> &[Violation] {
        &self.known
    }

    fn violated_by_known_lie(&mut self, at: Duration, invariant: Invariant, what: String) {
        if self.known.len() < VIOLATIONS_MAX {
            self.known.push(Violation { at, invariant, what });
        }
    }

    /// Allows alarms of this kind, because the scenario causes them.
    pub fn may_alarm(&mut self, kind: &'static str) {
        self.may_alarm.insert(kind);
    }

    /// Marks a region as malicious, and allows the alarms that other regions raise about it.
    pub(crate) fn add_malicious(&mut self, region: RegionId) {
        self.malicious.insert(region);
        ["peer-misbehaves", "identity-in-two-regions", "duplicate-gateway"]
            .into_iter()
            .for_each(|kind| self.may_alarm(kind));
    }

    pub(crate) fn add_region<'a>(
        &mut self,
        region: &RegionId,
        nodes: impl Iterator<Item = &'a Identity>,
    ) {
        let at = self.regions.len();
        for node in nodes {
            let number = u32::try_from(self.nodes.len()).unwrap_or(u32::MAX);
            self.nodes.insert(node.clone(), (at, number));
        }
        self.regions.push(region.clone());
    }

    pub(crate) fn alarm(&mut self, at: Duration, slot: Slot, alarm: Alarm, raised: bool) {
        if !raised {
            return;
        }
        let kind = alarm.kind();
        if !self.may_alarm.contains(kind) {
            let what = format!("gateway {} raised {alarm:?} without a cause", slot.0);
            self.violated(at, Invariant::Behaviour, what);
        }
        self.alarms.push((at, slot, alarm));
    }

    pub(crate) fn dropped(&mut self, at: Duration, dropped: &Dropped) {
        *self.drops.entry(dropped.reason).or_default() += dropped.count;
        let second = (at.as_secs(), dropped.reason);
        *self.drops_per_second.entry(second).or_default() += dropped.count;
        if dropped.reason == DropReason::Internal {
            let what = format!("message dropped after an internal error: {dropped:?}");
            self.violated(at, Invariant::Progress, what);
        }
    }

    pub(crate) fn stays_local(&mut self, at: Duration, request: &Dropped) {
        if request.reason == DropReason::AlreadyFederated {
            // Only gateways send such requests in the simulation, and they mark them.
            let what =
                format!("a request from the fabric was handled as from a client: {request:?}");
            self.violated(at, Invariant::NoLoop, what);
        }
    }

    pub(crate) fn retired(&mut self, slot: Slot, last: Snapshot) {
        self.retired.push((slot, last));
    }

    pub(crate) fn joined(&mut self, at: Duration, a: &RegionId, b: &RegionId, _joined: bool) {
        for pair in [(a.clone(), b.clone()), (b.clone(), a.clone())] {
            self.native.insert(pair, at);
        }
        self.may_alarm("natively-joined");
    }
}
