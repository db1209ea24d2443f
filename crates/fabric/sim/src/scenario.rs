//! Scenarios in TOML: a simulated fabric, its faults, and the expected results.

mod error;
mod limits;
mod links;
mod list;
mod nodes;
mod orders;
mod plan;
mod policy;
mod steps;
mod time;
mod topology;
mod what_if;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{Reach, policy::Pattern};
use antiphon_wire::{Collective, EventKind};
use serde::{Deserialize, Serialize};
use toml::Spanned;

pub use self::{
    error::ScenarioError,
    limits::GATEWAYS_MAX,
    links::{LineSpec, LinkSpec},
    list::{ListChange, ListSpec},
    orders::OrderSpec,
    plan::{Pings, Plan},
    policy::{DefaultSpec, LimitsSpec, PolicySpec, RuleSpec},
    steps::Act,
    time::{Between, Offset, Span},
    what_if::WhatIfError,
};
pub(crate) use self::{
    nodes::node_name,
    plan::{Complete, Expectation, Traffic},
};
use crate::watch::SearchFilter;

/// A scenario, as written in its file. [`Scenario::plan`] checks it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// A sentence that describes the scenario.
    pub about: String,
    /// The seeds. The scenario runs once with each of them.
    pub seeds: Vec<u64>,
    /// The duration of client traffic and faults. After that, the simulation has some time to come
    /// to rest.
    pub run_for: Span,
    /// The time for the simulation to come to rest. Default: 75 s.
    pub settle: Option<Span>,
    /// The `ping_interval` of the brokers, which then have the timers of real ones. Without it, they
    /// notice a failed machine at once, and their gateways and nodes reconnect within two seconds.
    pub broker_ping: Option<Span>,
    /// The regions, by name.
    pub regions: BTreeMap<String, Spanned<RegionSpec>>,
    /// Additional hosts for gateways, by host name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub places: BTreeMap<String, Spanned<PlaceSpec>>,
    /// The paths between regions or gateways. Default: a one-way delay of 20 ms.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Spanned<LinkSpec>>,
    /// The limits and intervals of the gateways that differ from the defaults.
    #[serde(default, skip_serializing_if = "is_default")]
    pub gateway: GatewaySpec,
    /// The requests of clients. By default, each region sends a request to all nodes every two
    /// seconds.
    pub traffic: Option<Vec<Spanned<TrafficSpec>>>,
    /// The faults and other changes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub step: Vec<Spanned<StepSpec>>,
    /// The expected results. The invariants always hold and need no entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expect: Vec<Spanned<ExpectSpec>>,
}

/// A region.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RegionSpec {
    /// The number of nodes. Default: 3.
    pub nodes: Option<usize>,
    /// The number of gateways. They are named `<region>-1` and so on. Default: 2.
    pub gateways: Option<usize>,
    /// True if the region carries traffic between other regions. Default: true, except for a
    /// spoke.
    pub transit: Option<bool>,
    /// True if its gateways only observe requests. Default: false.
    pub observe: Option<bool>,
    /// The regions that its gateways dial. Default: all.
    pub peers: Option<Vec<String>>,
    /// The gateways that can dial its own. Default: all.
    #[serde(skip_serializing_if = "Reach::is_all")]
    pub reach: Reach,
    /// True if its configuration declares it a site.
    #[serde(skip_serializing_if = "is_default")]
    pub site: bool,
    /// Patterns for the regions that are not meant to reach each other. They make this region a hub.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub spokes: BTreeSet<Pattern>,
    /// The time for which its spokes may be off without being lost. Default: none.
    pub away: Option<Span>,
    /// True if its gateways have the other data centres in `[identity] names`. A spoke names its hubs.
    #[serde(skip_serializing_if = "is_default")]
    pub named: bool,
    /// The collectives that it exports besides `mcollective`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub collectives: BTreeSet<Collective>,
    /// The time between the pings of its gateways. Their timeout is three times as long. Default:
    /// `1s`.
    pub ping: Option<Span>,
    /// The response time of its nodes. Default: `1ms..5ms`.
    pub answer: Option<Between>,
    /// The size of each answer, in bytes. Default: 4.
    pub answer_bytes: Option<usize>,
    /// True if its gateways can read the subscription lists of its broker. `gateway.poll` sets the
    /// interval. Default: true.
    pub monitored: Option<bool>,
    /// True if its broker has a server for each gateway, which reads only that one. Default: false.
    pub own_monitors: Option<bool>,
    /// The one-way delay between its gateways and its broker. Messages stay in order. Default:
    /// `200us`.
    pub broker: Option<Between>,
    /// The version that its gateways advertise. Default: this one.
    pub release: Option<antiphon_core::Release>,
    /// The former way to select a release: `false` means `release = "0.6.0"`.
    pub grouped_replies: Option<bool>,
    /// The service agents that all of its nodes run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<String>,
    /// The service agents that its gateways have in `[services] remote`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub remote: BTreeSet<antiphon_wire::Agent>,
    /// The kinds of events of its nodes that it sends to other regions.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub sends: BTreeSet<EventKind>,
    /// The kinds of events that it wants from other regions.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub receives: BTreeSet<EventKind>,
    /// The regions for whose callers its gateways vouch. If this is set, even to an empty list, the
    /// region has its own CA, and its nodes accept only callers with certificates from this CA. All
    /// other regions share one CA.
    pub vouches: Option<Vec<String>>,
    /// True if the signed list of regions has it as a member at the start. If one region has this
    /// key, all gateways use a list, and the default is true.
    pub listed: Option<bool>,
    /// True if its gateways ignore removals and revocations, repeat old entries of the list, and
    /// invent new ones.
    #[serde(skip_serializing_if = "is_default")]
    pub forges: bool,
}

impl RegionSpec {
    /// Returns true if the gateways of this region dial those of another one.
    pub fn dials(&self, name: &str, other: &Self) -> bool {
        let listed = self.peers.as_ref().is_none_or(|peers| peers.iter().any(|peer| peer == name));
        listed && other.reach.is_all()
    }
}

/// An additional host for a gateway, with a name that does not follow the pattern
/// `<region>-<number>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlaceSpec {
    /// The region of the gateway.
    pub region: String,
    /// The name of the gateway. Default: the host name.
    pub gateway: Option<String>,
    /// The addresses that the gateway dials first, as `host:port`. Default: those of the other
    /// gateways of its region.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seeds: Vec<String>,
    /// True if the gateway only observes requests. Default: as the region.
    pub observe: Option<bool>,
    /// True if the gateway is running from the start. Default: true.
    pub running: Option<bool>,
}

/// The limits and intervals of all gateways. Missing values mean the defaults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct GatewaySpec {
    /// The interval at which gateways read the subscription lists of their brokers. By default,
    /// they cannot read them.
    pub poll: Option<Span>,
    /// True if filters have a single byte, so that they match many names by chance.
    #[serde(skip_serializing_if = "is_default")]
    pub small_filters: bool,
    /// The maximum size of the queue for one destination region, in bytes.
    pub queue_bytes: Option<u64>,
    /// The credit of a session, in bytes.
    pub window_bytes: Option<u64>,
    /// The maximum size of published messages that the broker has not confirmed, in bytes.
    pub publish_bytes: Option<u64>,
    /// The maximum payload of a frame, in bytes.
    pub frame_bytes: Option<u64>,
    /// The maximum time that a frame may spend in the fabric.
    pub lifetime: Option<Span>,
    /// The time for which a session waits until its link is up again.
    pub resume: Option<Span>,
    /// The time after which an advert is removed, unless it was refreshed.
    pub advert_expiry: Option<Span>,
}

/// A series of requests from the clients of one region.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrafficSpec {
    /// The region of the clients.
    pub from: String,
    /// The region whose nodes are asked one after the other. By default, each request goes to all
    /// nodes of all regions.
    pub to: Option<String>,
    /// True if the clients address the nodes of `to` as in a Choria Federation.
    #[serde(default, skip_serializing_if = "is_default")]
    pub federated: bool,
    /// True if each request goes to all nodes of `to` by name, with the same bytes for each node.
    #[serde(default, skip_serializing_if = "is_default")]
    pub list: bool,
    /// The name of a service agent. Each request goes to one node that runs it, in any region. `to`
    /// must not be set.
    pub service: Option<String>,
    /// True if the nodes of `from` publish lifecycle events, instead of requests of its clients.
    #[serde(default, skip_serializing_if = "is_default")]
    pub events: bool,
    /// The filter with which Antiphon's client searches, and then judges whether regions are missing.
    pub search: Option<SearchFilter>,
    /// True if that search is made with `--strict`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub strict: bool,
    /// The collective of the requests. Default: `mcollective`.
    pub collective: Option<Collective>,
    /// The interval between requests.
    pub every: Span,
    /// The number of requests that are sent at the same time. Default: 1.
    pub count: Option<u32>,
    /// The start time. Default: 15 s.
    pub start: Option<Span>,
    /// The end time. Default: 5 s before the end of the run.
    pub until: Option<Span>,
    /// The size of each request or event, in bytes. Default: 4, or 2 for events.
    pub bytes: Option<usize>,
    /// The size of each answer, in bytes. Default: `answer_bytes` of the node's region.
    pub answer_bytes: Option<usize>,
    /// The time to live of the requests. Default: 60 s.
    pub ttl: Option<Span>,
    /// The region whose CA issued the clients' certificates. Default: `from`. Another region means
    /// that its CA was stolen.
    pub ca: Option<String>,
}

/// A fault or another change. Besides the times, exactly one key must be set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct StepSpec {
    /// The start time. It must be before the end of the run.
    pub at: Span,
    /// The duration. Without it, the change lasts until the end of the run, and a repeated change
    /// happens twice.
    #[serde(rename = "for")]
    pub lasts: Option<Span>,
    /// The interval of repeated changes.
    pub every: Option<Span>,
    /// Two regions or gateways whose connections are reset. New connections are refused.
    pub partition: Option<Vec<String>>,
    /// Regions or gateways that are cut off from all others.
    pub isolate: Option<Vec<String>>,
    /// Two regions or gateways between which data is lost without notice.
    pub black_hole: Option<Vec<String>>,
    /// Two regions or gateways. Data from the first to the second is lost without notice.
    pub one_way: Option<Vec<String>>,
    /// Two regions or gateways whose connections are cut and restored, once in each interval
    /// `every`.
    pub flap: Option<Vec<String>>,
    /// Two regions or gateways whose connections are reset once.
    pub reset: Option<Vec<String>>,
    /// Two regions or gateways between which data passes again.
    pub heal: Option<Vec<String>>,
    /// A change of the path between two regions or gateways.
    pub shape: Option<LinkSpec>,
    /// Regions or gateways whose processes are killed. With `for`, they are started again after
    /// that time.
    pub kill: Option<Vec<String>>,
    /// Regions or gateways whose hosts fail, so that their peers are not notified.
    pub power_off: Option<Vec<String>>,
    /// The same, and their brokers keep them in the queue groups for 15 s.
    pub vanish: Option<Vec<String>>,
    /// Regions or gateways whose processes are started, unless they are running.
    pub start: Option<Vec<String>>,
    /// Regions or gateways whose processes are killed and started, once in each interval `every`.
    pub crash_loop: Option<Vec<String>>,
    /// Regions or gateways that are drained and started again, one after the other. With `every`,
    /// one is drained in each interval, and started after half of it. Otherwise, each is drained as
    /// soon as the previous one is ready.
    pub rolling_restart: Option<Vec<String>>,
    /// Regions or gateways whose processes are paused by a signal.
    pub pause: Option<Vec<String>>,
    /// Processes on overloaded hosts.
    pub busy: Option<BusySpec>,
    /// Regions or gateways that are drained. With `for`, they are started again after that time.
    pub drain: Option<Vec<String>>,
    /// Regions or gateways whose processes accept connections without answering on them.
    pub half_open: Option<Vec<String>>,
    /// Regions whose brokers are stopped.
    pub broker_down: Option<Vec<String>>,
    /// Regions or gateways that their brokers disconnect once, as slow consumers.
    pub slow_consumer: Option<Vec<String>>,
    /// Regions or gateways whose servers of the broker's cluster announce that they will stop. The
    /// gateways move to other servers.
    pub lame_duck: Option<Vec<String>>,
    /// A subject on which the gateways of a region may not publish.
    pub deny: Option<DenySpec>,
    /// Two regions whose brokers are joined directly through NATS.
    pub join: Option<Vec<String>>,
    /// Gateways with wrong clocks.
    pub skew: Option<SkewSpec>,
    /// Nodes that move to another region.
    #[serde(rename = "move")]
    pub moves: Option<MoveSpec>,
    /// Nodes that also run in another region, under the same name.
    pub twin: Option<MoveSpec>,
    /// Nodes that lose their connection. They reconnect without a startup event.
    pub disconnect: Option<Vec<String>>,
    /// Nodes that announce their stop, and with `for` their next start.
    pub stop_nodes: Option<Vec<String>>,
    /// Nodes that answer only after 900 ms.
    pub slow_nodes: Option<Vec<String>>,
    /// Nodes that lack the agent that searches look for. With `for`, they gain it on the same connection.
    pub without_agent: Option<Vec<String>>,
    /// Regions whose nodes stop their service agents.
    pub stop_services: Option<Vec<String>>,
    /// Regions whose clients do not read their messages.
    pub slow_client: Option<Vec<String>>,
    /// A gateway that does not exist, but is reported by gossip.
    pub forge: Option<ForgeSpec>,
    /// A broker cluster that is split.
    pub split: Option<SplitSpec>,
    /// Regions whose monitoring ports do not answer.
    pub monitor_down: Option<Vec<String>>,
    /// A new policy for some gateways. With `for`, they return to the default policy after that
    /// time.
    pub policy: Option<PolicySpec>,
    /// A host name that resolves to other hosts.
    pub resolve: Option<ResolveSpec>,
    /// Regions or gateways whose host names change. Their connections are reset.
    pub readdress: Option<Vec<String>>,
    /// Regions or gateways whose certificates expire. Their links are reset, and new ones are
    /// refused.
    pub expire: Option<Vec<String>>,
    /// Regions or gateways without free file descriptors. Open connections are not affected, but no
    /// new ones can be opened.
    pub exhaust: Option<Vec<String>>,
    /// Regions in which invalid messages are published, on every subject that gateways subscribe
    /// to.
    pub garbage: Option<Vec<String>>,
    /// Requests that an operator halts: those of a collective, of a caller, or between two regions.
    pub halt: Option<OrderSpec>,
    /// Requests that an operator no longer halts.
    pub resume: Option<OrderSpec>,
    /// Regions or gateways that get new certificates. The old ones expire after `for`, or at once.
    pub renew: Option<Vec<String>>,
    /// Regions or gateways whose stored halts and expected regions are copied.
    pub back_up: Option<Vec<String>>,
    /// Regions or gateways that are killed, and get the last copy that `back_up` made, or none.
    /// With `for`, they are started again after that time.
    pub restore: Option<Vec<String>>,
    /// Links with a region that an operator takes out of use.
    pub link_down: Option<OrderSpec>,
    /// Links with a region that an operator puts into use again.
    pub link_up: Option<OrderSpec>,
    /// A change of the signed list of regions.
    pub list: Option<ListSpec>,
}

/// Processes on overloaded hosts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BusySpec {
    /// Regions or gateways.
    pub of: Vec<String>,
    /// The longest time for which a process waits for a processor. It waits and runs in turn, each
    /// time for up to this long.
    pub up_to: Span,
}

/// A subject on which the gateways of a region may not publish.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DenySpec {
    /// The region.
    pub region: String,
    /// A NATS subject. Wildcards are allowed.
    pub subject: String,
}

/// Nodes and another region in which they start.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MoveSpec {
    /// The names of the nodes. `n1.eu.example.net` is the first node of region `eu`.
    pub nodes: Vec<String>,
    /// The region in which they start.
    pub to: String,
    /// True if the nodes do not announce themselves. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub silent: bool,
}

/// A gateway that exists only in gossip.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ForgeSpec {
    /// The regions or gateways that receive this gossip.
    pub of: Vec<String>,
    /// The name of the false gateway.
    pub gateway: String,
    /// The region of the false gateway.
    pub region: String,
    /// The address of the false gateway, as `host:port`.
    pub endpoint: String,
}

/// A host name that resolves to other hosts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ResolveSpec {
    /// The host name of a gateway.
    pub name: String,
    /// The host names of the gateways that it leads to. Each dial uses one of them at random.
    pub to: Vec<String>,
}

/// A split of a broker cluster. The separated part reaches neither the rest nor any client.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SplitSpec {
    /// The region.
    pub region: String,
    /// The gateways of the region that are separated.
    pub gateways: Vec<String>,
    /// The number of nodes that are separated. Default: 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub nodes: usize,
}

/// Gateways with wrong clocks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SkewSpec {
    /// Regions or gateways.
    pub of: Vec<String>,
    /// The error, such as `+30s` or `-30s`.
    pub by: Offset,
    /// True if the gateways are killed, and start with the wrong clock.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restart: bool,
}

/// An expected result. Exactly one kind must be set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ExpectSpec {
    /// The time of a check that happens once, which must be before the end of the run. For `alarm`,
    /// the latest time.
    pub by: Option<Span>,
    /// The name of an invariant, as information for readers. It does not change what is checked.
    pub always: Option<String>,
    /// Regions that reach each other: a request from each of them is answered by every node of all
    /// of them, if policies allow it.
    pub reachable: Option<Vec<String>>,
    /// True if `reachable` includes requests to each node by name, and requests for each service.
    #[serde(default, skip_serializing_if = "is_default")]
    pub by_name: bool,
    /// Regions that do not reach each other: a request from each of them is answered by no node of
    /// the others.
    pub unreachable: Option<Vec<String>>,
    /// A period in which every request is answered by all addressed nodes. It must contain at least
    /// one request.
    pub complete: Option<[Span; 2]>,
    /// A period whose searches name the regions that refuse them, and no other. It must contain at
    /// least one search.
    pub calm: Option<[Span; 2]>,
    /// A period. Each event of its nodes arrives in every region that wants it.
    pub events: Option<[Span; 2]>,
    /// The region of the clients whose requests `complete` covers. Default: all.
    pub from: Option<String>,
    /// The regions whose answers `complete` covers. Default: all.
    pub of: Option<Vec<String>>,
    /// The maximum time until the last answer, for `complete`, or until each verdict, for `calm`.
    pub within: Option<Span>,
    /// The kind of an alarm that is raised.
    pub alarm: Option<String>,
    /// A period. At most `at_most` copies of its requests to single nodes may be published in a
    /// region without the node.
    pub strays: Option<[Span; 2]>,
    /// Regions or gateways that are in their queue groups at the time `by`.
    pub ready: Option<Vec<String>>,
    /// Regions or gateways that are not in their queue groups at the time `by`.
    pub unready: Option<Vec<String>>,
    /// The reason of the drops to count.
    pub drops: Option<String>,
    /// The minimum number, for `drops`.
    pub at_least: Option<u64>,
    /// The maximum number, for `drops`, `strays` and `in_doubt`.
    pub at_most: Option<u64>,
    /// True to check that at most `at_most` units are in doubt at the end.
    pub in_doubt: Option<bool>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Scenario {
    /// Parses a scenario. `file` is the name of the file, for error messages.
    pub fn parse(file: &str, text: &str) -> Result<Self, ScenarioError> {
        toml::from_str(text).map_err(|error| ScenarioError::syntax(file, text, &error))
    }

    /// Checks that the regions are small enough to simulate. [`plan`](Self::plan) does that too.
    pub fn check_size(&self) -> Result<(), String> {
        limits::check_regions(self).map_err(|fault| fault.what)
    }

    /// Checks a scenario, and plans its changes and checks.
    pub fn plan(&self, file: &str, text: &str) -> Result<Plan, ScenarioError> {
        Plan::new(self).map_err(|fault| ScenarioError::fault(file, text, fault))
    }

    /// Returns the faults, each with its start, its end if it has one, and a description such as
    /// `partition eu, us`.
    pub fn faults(&self) -> Vec<(Duration, Option<Duration>, String)> {
        let steps = self.step.iter().map(Spanned::get_ref);
        let mut faults: Vec<_> = steps
            .map(|step| (step.at.0, step.lasts.map(|span| step.at.0 + span.0), step.describe()))
            .collect();
        faults.sort();
        faults
    }

    /// Returns the scenario as TOML.
    pub fn to_toml(&self) -> String {
        toml::to_string(self).expect("plain tables of plain values")
    }
}
