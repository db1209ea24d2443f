//! The configuration of the state machine: names, limits and periods.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use antiphon_wire::{Agent, Collective, Identity};
use serde::{Deserialize, Serialize};

use crate::model::{
    audit::AuditSettings,
    bucket::CopiedBuckets,
    frame::OriginKey,
    id::{Endpoint, GatewayId, Incarnation, RegionId},
    node_event::NodeEventsConfig,
    node_summary::{KNOWN_FOR_DEFAULT, KNOWN_FOR_IF_DISPOSABLE},
    policy::Rate,
    regions::{ListSettings, SignedEntry},
    release::Release,
    spokes::Spokes,
};

/// The default of [`Config::reply_template`].
pub const REPLY_TEMPLATE_DEFAULT: &str = "choria.federation.{region}.collective";

/// The share of its nodes that a region may suddenly lose if it declares none, in per cent.
pub const MAY_LOSE_PERCENT_DEFAULT: u8 = 25;

/// The configuration of the state machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Config {
    /// The name of the fabric: a single subject token.
    pub fabric: RegionId,
    /// Our region.
    pub region: RegionId,
    /// The id of this gateway.
    pub gateway: GatewayId,
    /// The incarnation of this process. It must increase at every start.
    pub incarnation: Incarnation,
    /// The collectives that this region exports and accepts. Accounts are kept only for them, so
    /// this also limits the number of accounts.
    pub export: BTreeSet<Collective>,
    /// The subject on which our nodes answer requests from the fabric. `{region}` and
    /// `{collective}` are replaced.
    pub reply_template: String,
    /// Further subjects on which replies may be published here, for clients that use `--reply-to`.
    /// NATS wildcards are allowed.
    pub reply_subjects: Vec<String>,
    /// The names of the Choria Federation members that this gateway serves, with the region that
    /// each name stands for.
    pub federation: BTreeMap<String, RegionId>,
    /// Regions whose brokers may be joined with ours without the fabric; `None` for all. While
    /// beacons show such a join, nothing is forwarded to the region. For other regions, beacons only
    /// raise an alarm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joinable: Option<BTreeSet<RegionId>>,
    /// True if this gateway carries traffic between other regions.
    pub transit: bool,
    /// Exported collectives that this gateway only observes: it decides about their requests and
    /// forwards none. `None` if it forwards all. Operators change this with [`Stop::Forwarding`].
    ///
    /// [`Stop::Forwarding`]: crate::Stop::Forwarding
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observe: Option<BTreeSet<Collective>>,
    /// True if this gateway links with others, but takes no message from them or from its broker.
    /// Unlike a gateway that observes, it changes nothing about what its region exports and carries.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_standby: bool,
    /// Addresses to dial until a gateway answers there.
    pub seeds: Vec<Endpoint>,
    /// Regions whose gateways are dialled besides the seeds; `None` for all. Our own region is
    /// always included.
    pub peers: Option<BTreeSet<RegionId>>,
    /// The gateways that can dial this one.
    #[serde(default, skip_serializing_if = "Reach::is_all")]
    pub reach: Reach,
    /// The regions that are not meant to reach each other. Never contains our region: see
    /// [`Spokes::around`].
    #[serde(default, skip_serializing_if = "Spokes::is_empty")]
    pub spokes: Spokes,
    /// The time for which a spoke may be off without being lost; `None`: no spoke may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub away: Option<Duration>,
    /// The share of its nodes that our region may suddenly lose, if it declares one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub may_lose_percent: Option<u8>,
    /// The value of [`Self::known_for`], if our region declares one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declared_known_for: Option<Duration>,
    /// True if our region is a site, whatever its seeds report.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_site: bool,
    /// The regions that the configuration admits by name. Its data centres are always expected.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub named_regions: BTreeSet<RegionId>,
    /// True if the configuration admits no other region, and all its seeds are siblings.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_only_region: bool,
    /// The configured costs of links, by the region of the peer. Other costs are measured.
    pub costs: BTreeMap<RegionId, u32>,
    /// Settings for hints and for requests to service agents.
    #[serde(default)]
    pub hints: HintsConfig,
    /// The public key for signing what our region sends through other regions. The driver makes it.
    #[serde(default)]
    pub origin_key: OriginKey,
    /// The address and the release that this gateway advertises. Recordings of 0.1.0 have neither.
    #[serde(default)]
    pub contact: Contact,
    /// Regions with their own CA whose callers our region vouches for: their requests are signed
    /// again for our nodes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub vouch_for: BTreeSet<RegionId>,
    /// The rate at which such requests are signed, for each of these regions.
    #[serde(default = "vouch_rate")]
    pub vouch_rate: Rate,
    /// Questions that are answered only for gateways of our region and of these regions, by topic.
    /// All other questions are answered for every gateway of the fabric.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub answer: BTreeMap<String, BTreeSet<RegionId>>,
    /// True if other regions see only the requests that came from them or went to them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shows_only_involved: bool,
    /// Settings for the audit log; `None`: the driver keeps none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<AuditSettings>,
    /// The events of nodes that our region exchanges with others.
    #[serde(default)]
    pub events: NodeEventsConfig,
    /// The key-value buckets that our region sends and receives.
    #[serde(default, skip_serializing_if = "CopiedBuckets::is_empty")]
    pub buckets: CopiedBuckets,
    /// The keys that may sign the list of regions; `None`: the gateway uses no list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub regions: Option<ListSettings>,
    /// The list that the configuration supplies. It is added to the one that the gateway has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region_entries: Option<Vec<Arc<SignedEntry>>>,
    /// Limits on what is kept.
    pub limits: Limits,
    /// Intervals and timeouts.
    pub periods: Periods,
}

/// The default of [`Config::vouch_rate`]. It is more than operators' tools need, but limits how
/// many requests an attacker who has stolen another region's key can have signed for our nodes.
pub const VOUCH_RATE_DEFAULT: Rate = Rate { per_second: 500, burst: 5000 };

fn vouch_rate() -> Rate {
    VOUCH_RATE_DEFAULT
}

impl Config {
    /// Creates a configuration that exports nothing, carries no transit traffic and dials no
    /// gateway. Everything else has its default.
    #[must_use]
    pub fn new(
        fabric: RegionId,
        region: RegionId,
        gateway: GatewayId,
        incarnation: Incarnation,
    ) -> Self {
        Self {
            fabric,
            region,
            gateway,
            incarnation,
            export: BTreeSet::new(),
            reply_template: REPLY_TEMPLATE_DEFAULT.to_owned(),
            reply_subjects: Vec::new(),
            federation: BTreeMap::new(),
            joinable: None,
            transit: false,
            observe: None,
            is_standby: false,
            seeds: Vec::new(),
            peers: None,
            reach: Reach::All,
            spokes: Spokes::default(),
            away: None,
            may_lose_percent: None,
            declared_known_for: None,
            is_site: false,
            named_regions: BTreeSet::new(),
            is_only_region: false,
            costs: BTreeMap::new(),
            hints: HintsConfig::default(),
            origin_key: OriginKey::default(),
            contact: Contact::default(),
            vouch_for: BTreeSet::new(),
            vouch_rate: VOUCH_RATE_DEFAULT,
            answer: BTreeMap::new(),
            shows_only_involved: false,
            audit: None,
            events: NodeEventsConfig::default(),
            buckets: CopiedBuckets::default(),
            regions: None,
            region_entries: None,
            limits: Limits::default(),
            periods: Periods::default(),
        }
    }

    /// Returns the time for which a node of our region is known after it was last connected, or has last
    /// replied.
    #[must_use]
    pub fn known_for(&self) -> Duration {
        self.declared_known_for.unwrap_or(self.default_known_for())
    }

    /// Returns the value of [`Self::known_for`] for a region that declares none.
    #[must_use]
    pub fn default_known_for(&self) -> Duration {
        if self.may_lose_percent == Some(100) { KNOWN_FOR_IF_DISPOSABLE } else { KNOWN_FOR_DEFAULT }
    }
}

/// The address and the release of a gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// The address at which other gateways dial it.
    pub endpoint: Endpoint,
    /// Its version: see [`Release::is_refused`].
    pub version: String,
}

impl Default for Contact {
    fn default() -> Self {
        let endpoint = "localhost:7440".parse().expect("a host and a port");
        Self { endpoint, version: Release::Current.version().to_owned() }
    }
}

/// The gateways that can dial a gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Reach {
    /// All gateways of the fabric.
    #[default]
    All,
    /// Only the other gateways of its region. It opens the links to other regions itself.
    Siblings,
}

impl Reach {
    /// Returns true if all gateways can dial it.
    #[must_use]
    pub fn is_all(&self) -> bool {
        *self == Self::All
    }
}

/// Settings for hints about our region, and for requests to service agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HintsConfig {
    /// True if the driver can read the subscription lists of the region's brokers.
    pub monitors: bool,
    /// The interval between two readings. A reading older than two intervals no longer counts as
    /// complete.
    pub poll: Duration,
    /// True if the gateway listens to the startup events of nodes.
    pub lifecycle: bool,
    /// Nodes of our region that are configured and need not be seen first.
    pub identities: BTreeSet<Identity>,
    /// The policy for requests to service agents.
    pub services: ServicePolicy,
    /// The service agents that our region never offers.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub remote_services: BTreeSet<Agent>,
}

/// The policy for requests to service agents. Such a request must run on one node at most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ServicePolicy {
    /// The request leaves the region if the brokers report that no local service is subscribed.
    #[default]
    Ask,
    /// The request never leaves its region.
    Never,
    /// The request leaves the region without a question to the brokers. This is for regions that
    /// have neither services nor monitors.
    Always,
}

/// Limits on what is kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// Limit on the links that a frame may cross.
    pub hops: u8,
    /// Limit on the payload of a frame, in bytes.
    pub frame_bytes_max: u64,
    /// Limit on what is queued for one destination region, in bytes of frame weight. A compressed
    /// frame counts with its compressed size.
    pub queue_bytes_max: u64,
    /// Limit on the requests and replies that all regions together may queue beyond `queue_bytes_max`, in
    /// bytes. While it lasts, backlogs need no compression.
    #[serde(default)]
    pub queue_spare_bytes: u64,
    /// Limit on what one session keeps until it is acknowledged, in bytes of frame weight.
    pub retention_bytes_max: u64,
    /// Limit on what a peer may have sent that this gateway has not processed, in bytes of frame
    /// weight. It is raised to twice `frame_bytes_max` if it is lower.
    pub window_bytes: u64,
    /// Further credit, which all peers share equally. A fast and distant line needs it if there are few
    /// of them, because a peer can send only one window in each round trip.
    #[serde(default)]
    pub window_spare_bytes: u64,
    /// Limit on the bytes that were published and that the broker has not confirmed.
    pub publish_bytes_max: u64,
    /// Limit on the messages that were published and that the broker has not confirmed.
    pub publish_messages_max: u64,
    /// Limit on the frames in the account of this gateway.
    pub accounts_max: usize,
    /// Limit on the gateways whose adverts and flap penalties are kept.
    pub gateways_max: usize,
    /// Limit on the hints of all regions, in bytes. Default 64 MiB: about 40 million identities.
    pub hint_bytes_max: u64,
    /// Limit on the requests to service agents that wait for an answer of the brokers, in bytes.
    pub service_bytes_max: u64,
    /// The penalty at which a flapping adjacency is suppressed, so that it is used only as a last
    /// resort. Each loss of the link adds 1000. Default 3500: reached by the fourth loss within
    /// seconds, or by one loss every 7 s for a while.
    pub flap_penalty_suppress: u32,
    /// The penalty at which a suppressed adjacency gets its normal cost back. Default 1000: two
    /// half-lives after four losses.
    pub flap_penalty_reuse: u32,
}

/// Intervals and timeouts. A recording of an earlier version may lack some of them: they get their
/// defaults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Periods {
    /// The interval between pings on each connection of a link. If it is longer than the default,
    /// peers are asked to use it too, together with `link_timeout`.
    pub ping: Duration,
    /// The interval between updates of measured link costs. Default 10 s: the shortest of ten round
    /// trips depends on the path, not on a busy machine.
    pub cost_review: Duration,
    /// The least silence after which a link is suspect. A link with a long or uneven round trip is
    /// allowed more.
    pub link_timeout: Duration,
    /// The silence after which a link is closed, but at least twice that which makes it suspect.
    /// Default 60 s: no frame that waits in the link lives longer.
    pub link_close: Duration,
    /// The time for which a session waits for its link to come back, in addition to the round trips
    /// that a new link needs.
    pub resume: Duration,
    /// The longest delay before received frames are acknowledged.
    pub ack_delay: Duration,
    /// The interval at which peers compare their adverts.
    pub advert_refresh: Duration,
    /// The time after which an advert expires, if it is not refreshed and no links lead to its
    /// gateway.
    pub advert_expiry: Duration,
    /// The interval between beacons.
    pub beacon: Duration,
    /// The time after which a silent sibling, or a silent region with a joined broker, is
    /// forgotten.
    pub beacon_expiry: Duration,
    /// The time for which a gateway waits to exchange adverts with another region. After it, the
    /// gateway joins the queue groups anyway.
    pub join_alone: Duration,
    /// The half-life of the penalty of a flapping adjacency. Default 15 s: long compared with the
    /// time to detect a dead link and dial again, short compared with an operator's patience.
    pub flap_half_life: Duration,
    /// The longest time for which an adjacency stays suppressed after its last flap. Default 60 s.
    /// A value that is too short for any penalty to reach the suppress limit turns damping off.
    pub flap_suppress_max: Duration,
    /// The least time for which a frame waits while its region has no route. It waits longer for a
    /// distant region.
    pub hold: Duration,
    /// The longest time that any frame may spend in the fabric.
    pub lifetime_max: Duration,
    /// The time for which a unit waits for its receipt before it counts as in doubt. It begins when
    /// the next gateway acknowledges the frame, and four round trips of that link are added. The
    /// unit may still be in transit then, and a late receipt corrects its outcome. Default 10 s,
    /// well below the longest lifetime of a frame, so that an operator soon learns of a gateway that
    /// died with messages in its queues.
    pub receipt_timeout: Duration,
    /// The time for which a late receipt can still settle a unit in doubt. It is longer than any
    /// lifetime.
    pub doubt_memory: Duration,
    /// The pause after the first failed dial attempt. It doubles with each further failure.
    pub dial_backoff_min: Duration,
    /// The longest pause between dial attempts.
    pub dial_backoff_max: Duration,
    /// The time for which the gateway with the higher id leaves dialling to the other one.
    pub dial_courtesy: Duration,
}

impl Limits {
    /// Returns the credit of each peer, in bytes of frame weight. It has room for two frames.
    pub(crate) fn window(&self) -> u64 {
        self.window_bytes.max(self.frame_bytes_max * 2)
    }

    /// Returns how many of `spare_bytes` are left for one region's queue. The queues of the other
    /// regions have these sizes, and use what exceeds `queue_bytes_max`.
    #[must_use]
    pub fn spare_bytes_left(
        queue_bytes_max: u64,
        spare_bytes: u64,
        others: impl Iterator<Item = u64>,
    ) -> u64 {
        others
            .map(|size| size.saturating_sub(queue_bytes_max))
            .fold(spare_bytes, u64::saturating_sub)
    }
}

impl Default for Limits {
    fn default() -> Self {
        const MIB: u64 = 1 << 20;
        Self {
            hops: 8,
            frame_bytes_max: 8 * MIB,
            queue_bytes_max: 64 * MIB,
            queue_spare_bytes: 0,
            retention_bytes_max: 32 * MIB,
            window_bytes: 16 * MIB,
            window_spare_bytes: 0,
            publish_bytes_max: 16 * MIB,
            publish_messages_max: 8192,
            accounts_max: 1 << 18,
            gateways_max: 1024,
            hint_bytes_max: 64 * MIB,
            service_bytes_max: 8 * MIB,
            flap_penalty_suppress: 3500,
            flap_penalty_reuse: 1000,
        }
    }
}

impl Default for HintsConfig {
    fn default() -> Self {
        Self {
            monitors: false,
            poll: Duration::from_secs(120),
            lifecycle: true,
            identities: BTreeSet::new(),
            services: ServicePolicy::default(),
            remote_services: BTreeSet::new(),
        }
    }
}

impl Default for Periods {
    fn default() -> Self {
        Self {
            ping: Duration::from_secs(1),
            cost_review: Duration::from_secs(10),
            link_timeout: Duration::from_secs(3),
            link_close: Duration::from_secs(60),
            resume: Duration::from_secs(10),
            ack_delay: Duration::from_millis(5),
            advert_refresh: Duration::from_secs(30),
            advert_expiry: Duration::from_secs(100),
            beacon: Duration::from_secs(3),
            beacon_expiry: Duration::from_secs(10),
            join_alone: Duration::from_secs(10),
            flap_half_life: Duration::from_secs(15),
            flap_suppress_max: Duration::from_secs(60),
            hold: Duration::from_secs(5),
            lifetime_max: Duration::from_secs(60),
            receipt_timeout: Duration::from_secs(10),
            doubt_memory: Duration::from_secs(120),
            dial_backoff_min: Duration::from_millis(250),
            dial_backoff_max: Duration::from_secs(15),
            dial_courtesy: Duration::from_secs(2),
        }
    }
}
