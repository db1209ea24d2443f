//! The snapshot of a gateway: plain values for operators and metrics.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_wire::Collective;
use serde::{Deserialize, Serialize};

use crate::{
    AbsenceCause, Alarm, DropReason, Dropped, GatewayId, GatewayState, Incarnation, OrderView,
    Priority, Reach, RegionId, Route, Stamp, Tally, TallyKey,
    model::policy::{Change, Direction, Policy},
};

/// The state of one gateway at one moment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The name of the fabric.
    pub fabric: RegionId,
    /// Our region.
    pub region: RegionId,
    /// The id of this gateway.
    pub gateway: GatewayId,
    /// The incarnation of this process.
    pub incarnation: Incarnation,
    /// The lifecycle state.
    pub state: GatewayState,
    /// True if this gateway is in its region's queue groups, which means that it is ready.
    pub joined: bool,
    /// The broker connection.
    pub broker: BrokerView,
    /// Peers that have a link with us, or had one recently.
    pub links: Vec<LinkView>,
    /// All known gateways, including this one.
    pub gateways: Vec<MemberView>,
    /// The time since this gateway has made the advert of its entry in `gateways`; `None` in reports of 0.6.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advert_age: Option<Duration>,
    /// All known regions, including ours.
    pub regions: Vec<RegionView>,
    /// The patterns for spokes: those of the configuration at a hub, those of its hubs at a spoke.
    #[serde(default, skip_serializing_if = "crate::Spokes::is_empty")]
    pub spokes: crate::Spokes,
    /// The listed regions that have never joined. They and their gateways are in no other field.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub never_joined: BTreeSet<RegionId>,
    /// The queues by destination region.
    pub queues: Vec<QueueView>,
    /// The hints by region and collective.
    #[serde(default)]
    pub hints: Vec<HintView>,
    /// The state of reading our own region's subscriptions.
    #[serde(default)]
    pub interest: InterestView,
    /// The accounts of the units that this gateway created.
    pub tallies: Vec<TallyView>,
    /// The accounts of events of nodes that this gateway sent to other regions. They are not in
    /// `tallies`, because earlier releases cannot read them there.
    #[serde(default)]
    pub events: Vec<TallyView>,
    /// The drops at this gateway, by reason and destination.
    pub drops: Vec<DropView>,
    /// The requests that stay in our region because no other region needs them, by reason. Nothing
    /// is lost.
    #[serde(default)]
    pub local: Vec<LocalView>,
    /// The latest drops, newest last.
    pub examples: Vec<DropExample>,
    /// The number of messages that came out of the fabric and were received again. Ignoring them
    /// loses nothing.
    pub marked: u64,
    /// The number of messages on our reply subjects that belong to Choria's own broker.
    pub foreign: u64,
    /// Gateways of our region whose beacons our broker receives.
    #[serde(default)]
    pub siblings: Vec<GatewayId>,
    /// The active alarms.
    pub alarms: Vec<AlarmView>,
    /// The version of the routing table, which grows with each change.
    pub table_version: u64,
    /// The policy in force.
    #[serde(default)]
    pub policy: PolicyView,
    /// The orders of operators of all regions, and which of them are in force here.
    #[serde(default)]
    pub orders: Vec<OrderView>,
    /// The orders and the entries of the list that peers have, and this gateway has lacked for a
    /// minute.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disagreements: Vec<crate::Disagreement>,
    /// True if this gateway works with the orders and the list that it started with, because it has
    /// not compared them with any peer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_uncompared: bool,
    /// True if a seed or a peer names our region as a spoke.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_named_as_spoke: bool,
    /// The number of remembered requests whose answers may be missing, by the region of the nodes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub answers_in_doubt: BTreeMap<RegionId, u64>,
    /// True if this gateway only observes: it forwards no collective and carries nothing for others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub observes: bool,
    /// The collectives whose requests this gateway only observes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub observed: Vec<ObservedView>,
}

/// The requests of one collective that this gateway only observed. Each gateway of a region that
/// observes counts all of them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ObservedView {
    /// The collective.
    pub collective: Collective,
    /// The time since when requests are counted, since 1970-01-01 UTC: at most 24 hours ago. `None`
    /// if the gateway has not received any from its broker yet.
    pub since: Option<Duration>,
    /// The number of requests. One with a message for each of several nodes counts once.
    pub requests: u64,
    /// Requests that would have gone to other regions.
    pub elsewhere: u64,
    /// Requests that would have been refused, by reason. One of which some messages would have gone
    /// to other regions counts there too. Requests that only our region needs are left out.
    pub refused: BTreeMap<DropReason, u64>,
}

/// The policy in force, with statistics.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicyView {
    /// The policy.
    pub policy: Policy,
    /// The time when it came into force, since 1970-01-01 UTC. `None` for the default policy since
    /// the start.
    pub since: Option<Duration>,
    /// The number of messages that each rule decided. Rules that decided none are left out. A rule
    /// keeps its count while it keeps its name.
    pub hits: Vec<HitView>,
    /// The number of messages from the last ten minutes or so on which a new policy can be tried.
    pub recent: u64,
}

/// The number of decisions of one rule.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HitView {
    /// The list that contains the rule.
    pub direction: Direction,
    /// The rule; `None` for messages that no rule matched.
    pub rule: Option<String>,
    /// The number of messages. Each counts once for every region that it could go to.
    pub count: u64,
}

/// The result of trying another policy on the requests of the last minutes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyTrial {
    /// The number of messages in the last ten minutes or so.
    pub requests: u64,
    /// The number of messages that were counted without details, so the policy was not tried on
    /// them.
    pub others: u64,
    /// The decisions that would differ, the most frequent first.
    pub changes: Vec<Change>,
    /// The halts that the policy puts in force.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub returning_halts: Vec<OrderView>,
}

/// The broker connection.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BrokerView {
    /// True if the connection is up.
    pub up: bool,
    /// The time for which it has been up or down.
    pub since: Duration,
    /// The URL of the broker.
    pub url: String,
    /// The name of the broker.
    pub name: String,
    /// The release of the broker.
    pub version: String,
    /// Largest payload that the broker accepts, in bytes.
    pub max_payload: u64,
    /// The number of messages that the broker has not confirmed.
    pub unconfirmed: u64,
}

/// The state of a link, as operators see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LinkStatus {
    /// The link is open, and both ends hear each other.
    Up,
    /// The link is connected, and its ends exchange adverts.
    Opening,
    /// There is no link, or it is suspect.
    Down,
}

impl LinkStatus {
    /// Returns true if the link is open, and both ends hear each other.
    #[must_use]
    pub const fn is_up(self) -> bool {
        matches!(self, Self::Up)
    }

    /// Returns the name of the state in tables and JSON.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Opening => "opening",
            Self::Down => "down",
        }
    }
}

/// One peer, and the link with it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LinkView {
    /// Its id.
    pub gateway: GatewayId,
    /// Its region.
    pub region: RegionId,
    /// Its release.
    pub version: String,
    /// The address where it can be dialled.
    pub endpoint: String,
    /// The state of the link.
    pub state: LinkStatus,
    /// True if the link is `down` only because one end does not hear the other. Its connections are
    /// open, and carry the messages that have no other route.
    #[serde(default)]
    pub suspect: bool,
    /// The time for which the link has been in this state.
    pub since: Duration,
    /// The side that dialled: `us` or `them`; empty without a link.
    pub dialed: String,
    /// The smoothed round-trip time.
    pub rtt: Option<Duration>,
    /// The other measurements of the line to the peer.
    #[serde(default)]
    pub line: LineView,
    /// The cost of the link in our adverts.
    pub cost: u32,
    /// The bytes that may be sent before the peer grants more credit.
    pub credit: u64,
    /// The bytes queued for the peer.
    pub queued: u64,
    /// The bytes that were sent and that the peer has not acknowledged.
    pub unacknowledged: u64,
    /// The number of frames that were sent again after a connection came back.
    pub retransmissions: u64,
    /// The number of frames received.
    pub frames_in: u64,
    /// The number of frames sent.
    pub frames_out: u64,
    /// The reason why the link is down.
    pub reason: String,
    /// True if the peer is draining and asked us to send no more frames.
    pub draining: bool,
    /// The penalty for flapping. Each loss of the link adds 1000, and half of the penalty is
    /// removed at regular intervals.
    #[serde(default)]
    pub penalty: u32,
    /// True if the link flaps so much that we advertise it only as a last resort.
    #[serde(default)]
    pub suppressed: bool,
    /// True if an operator, of our region or of the peer's region, has taken the link out of use.
    #[serde(default)]
    pub held_down: bool,
}

/// The quality of the line to a peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LineView {
    /// The shortest round trip of the last 30 to 60 minutes.
    pub rtt_floor: Option<Duration>,
    /// The time by which every ping of the last 10 to 20 s took longer than that.
    pub queueing: Duration,
    /// The share of the packets to the peer that TCP had to repeat in the last 30 s, in thousandths.
    /// `None` in the first seconds, and if the system does not report it.
    pub loss_permille: Option<u32>,
    /// True if that loss is high and lasting enough to raise the cost.
    pub lossy: bool,
    /// The number of times that the peer fell silent in the last 80 s.
    pub silences: u32,
}

/// One gateway.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MemberView {
    /// Its id.
    pub gateway: GatewayId,
    /// Its region.
    pub region: RegionId,
    /// The lifecycle state in its advert; `None` while only gossip knows the gateway.
    pub state: Option<GatewayState>,
    /// True if its broker connection is up; `None` while only gossip knows the gateway.
    pub broker: Option<bool>,
    /// The version of its advert.
    pub advert: Option<Stamp>,
    /// The costs of its links, as advertised by the gateway.
    pub adjacencies: BTreeMap<GatewayId, u32>,
    /// Its release.
    pub version: String,
    /// The address where it can be dialled.
    pub endpoint: String,
    /// The gateways that can dial it there.
    #[serde(default, skip_serializing_if = "Reach::is_all")]
    pub reach: Reach,
    /// The time since it was last heard: on its link with us, otherwise through its newest advert.
    #[serde(default)]
    pub heard: Option<Duration>,
    /// True if the gateway only observes, and so carries nothing. It may have hidden its broker and
    /// its links.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub observes: bool,
    /// True if its address is known, and it has not been lost. Commands of 0.11.0 need this field.
    #[serde(rename = "gossip")]
    pub is_member: bool,
    /// The source of its address; `None` if no source reports it now, and in reports of 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address_source: Option<AddressSource>,
    /// The route to it; `None` for this gateway, and for gateways that cannot be reached, or
    /// only over a suspect link.
    pub route: Option<Route>,
}

/// The source of the address at which a gateway is dialled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AddressSource {
    /// Its record in gossip.
    Gossip,
    /// Its advert, because gossip does not lead to the gateway.
    Advert,
    /// Its advert, because gossip should have supplied the address, but has not for a minute.
    Fallback,
}

/// One region.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RegionView {
    /// Its id.
    pub region: RegionId,
    /// True for our own region.
    pub ours: bool,
    /// The number of gateways, including those that are missing. Gateways that have said goodbye do
    /// not count.
    pub gateways: u64,
    /// The number of those gateways that can publish.
    pub usable: u64,
    /// The collectives that it exports. For a lost region, those that it exported last.
    pub collectives: Vec<String>,
    /// The collectives that it would export, but only observes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub observed: Vec<String>,
    /// The route to it; `None` if there is none. For our own region, the route to a sibling.
    pub route: Option<Route>,
    /// True if `route` is `None` because every route leads over a suspect link. Messages are still
    /// sent there.
    #[serde(default)]
    pub suspect: bool,
    /// True if its broker is joined with ours.
    pub native: bool,
    /// True if it carries traffic of other regions.
    pub transit: bool,
    /// True if it is a spoke: it is not meant to reach other spokes, and does not know them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spoke: bool,
    /// Its absence; `None` if it is reached, if it is no longer expected, and in reports of 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub absence: Option<crate::Absence>,
    /// The faults of its broker.
    #[serde(default, skip_serializing_if = "crate::BrokerTroubles::is_empty")]
    pub troubles: crate::BrokerTroubles,
}

impl RegionView {
    /// Returns true if it is a site that is off, and its hub allows that.
    #[must_use]
    pub fn is_away(&self) -> bool {
        self.absence.is_some_and(|absence| absence.is_away)
    }

    /// Returns, for people, why a region that is away or lost is not reached.
    #[must_use]
    pub fn cause_of_absence(&self) -> &'static str {
        match self.absence.map(|absence| absence.cause) {
            Some(AbsenceCause::Stopped) => "its gateways have stopped",
            Some(AbsenceCause::Unseen) => "not reached since this gateway started",
            Some(AbsenceCause::Running) => "its gateways run, but have no broker or no usable link",
            Some(AbsenceCause::Refused) => "its links are refused",
            Some(AbsenceCause::NeverLinked) => {
                "this gateway has no record of ever linking with it: install or start a gateway there, or remove the region from the configuration"
            }
            Some(AbsenceCause::Together) => "all sites were lost within a minute",
            Some(AbsenceCause::Unreachable) | None if self.suspect => {
                "the links to it do not answer"
            }
            Some(AbsenceCause::Unreachable) | None => "there is no route to it",
        }
    }

    /// Returns true if it is another region that is neither reached nor away.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        !self.ours && self.route.is_none() && !self.is_away()
    }
}

impl Snapshot {
    /// Returns true if this gateway knows a region, which may be its own, as a site.
    #[must_use]
    pub fn is_site(&self, region: &RegionId) -> bool {
        self.spokes.contains(region)
            || self.regions.iter().any(|view| view.spoke && view.region == *region)
    }

    /// Returns the sites that are away.
    #[must_use]
    pub fn away(&self) -> BTreeSet<&RegionId> {
        self.regions.iter().filter(|view| view.is_away()).map(|view| &view.region).collect()
    }
}

/// The hints about one collective of one region.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HintView {
    /// The region.
    pub region: RegionId,
    /// The collective.
    pub collective: String,
    /// True if the hints are complete: an identity that they do not list is not in the region. Only
    /// then do directed requests skip the region.
    pub complete: bool,
    /// The number of known identities.
    pub identities: u64,
    /// Agents that have a subscriber.
    pub agents: Vec<String>,
    /// Service agents that have a subscriber.
    pub services: Vec<String>,
    /// The time when the region's brokers were last read, since 1970-01-01 UTC. `None` if they were
    /// never read: then the hints come from observed messages or from the configuration.
    pub read: Option<Duration>,
    /// The gateways of the region that advertise these hints.
    pub gateways: Vec<GatewayId>,
}

/// The state of reading our own region's subscriptions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct InterestView {
    /// True if the gateway has access to the monitoring endpoints of its brokers.
    pub monitors: bool,
    /// True if this gateway reads the subscription lists. One gateway of a region reads for all.
    pub reads: bool,
    /// The number of servers that the last reading reached.
    pub servers: u64,
    /// True if the last reading was complete and is recent.
    pub complete: bool,
    /// The time when the last reading began, since 1970-01-01 UTC; `None` if there was none.
    pub read: Option<Duration>,
    /// The reason why it was not complete; otherwise empty.
    pub problem: String,
    /// The number of requests to service agents that wait for an answer of the brokers.
    pub waiting: u64,
}

/// The queue for one region and one priority.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct QueueView {
    /// The destination region.
    pub region: RegionId,
    /// The priority of the queued messages.
    #[serde(default)]
    pub priority: Priority,
    /// The queued bytes.
    pub bytes: u64,
}

/// The account of some units.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TallyView {
    /// The destination, kind and collective of the units.
    #[serde(flatten)]
    pub key: TallyKey,
    /// The number of units by outcome.
    #[serde(flatten)]
    pub tally: Tally,
    /// The number of units without a known outcome.
    pub pending: u64,
}

/// The number of drops for one reason and destination.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DropView {
    /// The reason.
    pub reason: DropReason,
    /// The destination; `None` if the messages were rejected before routing.
    pub to: Option<RegionId>,
    /// The number of messages.
    pub count: u64,
    /// The number of messages in the last minute.
    #[serde(default)]
    pub recent: u64,
    /// The number of messages in the last five minutes. It is 0 in archives of 0.1.0.
    #[serde(default)]
    pub last_five_minutes: u64,
    /// The part of `count` from before the destination's first link; 0 while the gateway waits for
    /// that link. Since 0.7.0.
    #[serde(default, skip_serializing_if = "super::audit::is_zero")]
    pub before_first_link: u64,
}

impl DropView {
    /// Returns how many of the `latest` messages were lost. Those for a region that was not installed
    /// yet are not, once it has linked.
    #[must_use]
    pub fn lost_of(&self, latest: u64) -> u64 {
        match self.before_first_link {
            0 => latest,
            early => latest.min(self.count.saturating_sub(early)),
        }
    }
}

/// The number of requests that stay in our region for one reason.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LocalView {
    /// The reason.
    pub reason: DropReason,
    /// The number of requests.
    pub count: u64,
    /// The number of requests in the last minute.
    pub recent: u64,
}

/// One dropped message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DropExample {
    /// The time of the drop, since 1970-01-01 UTC.
    pub at: Duration,
    /// The region that the message came from; `None` in reports of 0.10.0 and earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<RegionId>,
    /// The message.
    #[serde(flatten)]
    pub dropped: Dropped,
}

/// An active alarm.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AlarmView {
    /// The alarm.
    #[serde(flatten)]
    pub alarm: Alarm,
}
