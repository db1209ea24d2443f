//! The settings in a report.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU64,
    time::Duration,
};

use antiphon_core::{
    Config, CopiedBuckets, GatewayId, Limits, NodeEventsConfig, Priority, QueueView, Reach,
    RegionId,
};
use serde::{Deserialize, Serialize};

use super::{Setup, Standby};

/// The settings on which gateways have to agree, and the limits for values that `antiphon check`
/// measures. Contains no secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// The author of the configuration. Since 0.5.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub setup: Option<Setup>,
    /// The reason why the gateway takes no messages yet. Since 0.12.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby: Option<Standby>,
    /// Servers of the broker.
    pub servers: Vec<String>,
    /// Monitoring ports of the broker's servers.
    pub monitors: Vec<String>,
    /// The share of its nodes that the region may suddenly lose, if it declares one. Since 0.6.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub may_lose_percent: Option<u8>,
    /// The time for which the region knows an absent node, if it declares one. Since 0.7.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_for: Option<Duration>,
    /// The time that applies if the region declares none. Since 0.11.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_known_for: Option<Duration>,
    /// True if the broker connection uses TLS.
    pub broker_tls: bool,
    /// The configured subject on which nodes send replies.
    pub reply_subject: String,
    /// Further subjects on which replies may be published here.
    pub reply_subjects: Vec<String>,
    /// Collectives that the region exports.
    pub collectives: BTreeSet<String>,
    /// Exported collectives that this gateway only observes after a start, and does not forward.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub observe: BTreeSet<String>,
    /// Names of Choria Federation members, with the region that each represents.
    pub federation: BTreeMap<String, RegionId>,
    /// Addresses of the seeds.
    pub seeds: Vec<String>,
    /// Regions that are dialled; `None`: all.
    pub peers: Option<BTreeSet<RegionId>>,
    /// The gateways that can dial this one.
    #[serde(skip_serializing_if = "Reach::is_all")]
    pub reach: Reach,
    /// Addresses at which some gateways are dialled, instead of those that they advertise.
    pub dial: BTreeMap<GatewayId, String>,
    /// Configured costs of links, by region.
    pub costs: BTreeMap<RegionId, u32>,
    /// Regions that DNS names represent.
    pub named_regions: BTreeSet<RegionId>,
    /// The hosts that `[identity] names` has for the gateway's own region, without patterns. Empty
    /// with a list of regions. Since 0.4.0.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub named_hosts: Vec<String>,
    /// True if the configuration admits no other region, and all its seeds are siblings. Since 0.7.0.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_only_region: bool,
    /// True if other teams run the other regions.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub separate_teams: bool,
    /// True if a Common Name counts as a DNS name.
    pub common_name: bool,
    /// True if this gateway carries traffic between other regions.
    pub transit: bool,
    /// `[transit] trust`: regions whose unsigned messages are accepted. Only archives of 0.2.0
    /// have them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transit_trust: Option<BTreeSet<RegionId>>,
    /// `[broker] joined`: `all`, `none`, or the regions whose brokers may be joined with ours.
    /// `None`: the release does not report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub joined: Option<String>,
    /// The events of nodes that the region exchanges with others. `None`: the release does not
    /// report them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub events: Option<NodeEventsConfig>,
    /// The key-value buckets that the gateway copies.
    #[serde(skip_serializing_if = "CopiedBuckets::is_empty")]
    pub buckets: CopiedBuckets,
    /// Limit for the data that waits for one region, in bytes.
    pub queue_bytes_max: u64,
    /// Limit for the requests and answers that all regions together may queue beyond that, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_spare_bytes: Option<NonZeroU64>,
    /// Limit for the data that one session retains until it is acknowledged, in bytes.
    pub retention_bytes_max: u64,
    /// Limit for messages that are published without a confirmation.
    pub publish_messages_max: u64,
    /// Limit for messages from the broker that are held in memory, in bytes.
    pub intake_bytes_max: u64,
    /// Limit for the links that a frame may cross.
    pub hops_max: u8,
    /// Time limit for a drain.
    pub drain_grace: Duration,
    /// `[check] accept`: the codes of the checks whose warnings the operator accepts.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub accepted_warnings: BTreeSet<String>,
}

impl Settings {
    /// Returns the size to which one of a gateway's queues may grow, while the others keep theirs.
    #[must_use]
    pub fn queue_limit(&self, queue: &QueueView, all: &[QueueView]) -> u64 {
        if queue.priority != Priority::Message {
            return queue.priority.queue_bytes_max(self.queue_bytes_max);
        }
        self.message_limit_beside(all.iter().filter(|other| other.region != queue.region))
    }

    /// Returns the size to which the longest queue of requests and answers may grow.
    #[must_use]
    pub fn longest_queue_limit(&self, all: &[QueueView]) -> u64 {
        let messages = all.iter().filter(|queue| queue.priority == Priority::Message);
        let longest = messages.max_by_key(|queue| queue.bytes).map(|queue| &queue.region);
        self.message_limit_beside(all.iter().filter(|other| Some(&other.region) != longest))
    }

    fn message_limit_beside<'a>(&self, others: impl Iterator<Item = &'a QueueView>) -> u64 {
        let spare = self.queue_spare_bytes.map_or(0, NonZeroU64::get);
        let sizes = others.map(|other| other.bytes);
        let left = Limits::spare_bytes_left(self.queue_bytes_max, spare, sizes);
        self.queue_bytes_max.saturating_add(left)
    }
}

impl From<Config> for Settings {
    /// Takes the settings of the state machine. Those of its drivers are left empty.
    fn from(config: Config) -> Self {
        let default_known_for = config.default_known_for();
        Self {
            reply_subject: config.reply_template,
            reply_subjects: config.reply_subjects,
            collectives: config.export.iter().map(ToString::to_string).collect(),
            observe: config.observe.iter().flatten().map(ToString::to_string).collect(),
            federation: config.federation,
            seeds: config.seeds.iter().map(ToString::to_string).collect(),
            may_lose_percent: config.may_lose_percent,
            known_for: config.declared_known_for,
            default_known_for: Some(default_known_for),
            peers: config.peers,
            reach: config.reach,
            costs: config.costs,
            transit: config.transit,
            transit_trust: None,
            joined: Some(joined(config.joinable.as_ref())),
            events: Some(config.events),
            buckets: config.buckets,
            queue_bytes_max: config.limits.queue_bytes_max,
            queue_spare_bytes: NonZeroU64::new(config.limits.queue_spare_bytes),
            retention_bytes_max: config.limits.retention_bytes_max,
            publish_messages_max: config.limits.publish_messages_max,
            hops_max: config.limits.hops,
            ..Self::default()
        }
    }
}

fn joined(regions: Option<&BTreeSet<RegionId>>) -> String {
    match regions {
        None => "all".to_owned(),
        Some(regions) if regions.is_empty() => "none".to_owned(),
        Some(regions) => regions.iter().map(RegionId::as_str).collect::<Vec<_>>().join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_limit_leaves_out_the_spare_memory_that_other_regions_use() {
        let settings = Settings {
            queue_bytes_max: 64,
            queue_spare_bytes: NonZeroU64::new(448),
            ..Settings::default()
        };
        let queues = [("us", 300), ("ap", 164)].map(|(region, bytes)| QueueView {
            region: region.parse().unwrap(),
            priority: Priority::Message,
            bytes,
        });
        assert_eq!(settings.queue_limit(&queues[1], &queues), 276);
        assert_eq!(settings.longest_queue_limit(&queues), 412);
        assert_eq!(settings.longest_queue_limit(&[]), 512);
    }
}
