//! The report of a gateway: the snapshot of its state machine, and facts about its process.
//!
//! Reports of other releases and of archives must stay readable, so new fields need defaults.

mod authorities;
mod certificates;
mod files;
mod host;
mod links;
mod policy;
mod regions;
mod services;
mod settings;
mod setup;
mod troubles;
mod trust;

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{Alarm, RegionId, RegionPaths, Snapshot};
use serde::{Deserialize, Serialize};

pub use self::{
    authorities::*, certificates::*, files::*, host::*, links::*, policy::*, regions::*,
    services::*, settings::*, setup::*, troubles::*, trust::*,
};
use crate::nodes::NodeCounts;

/// Schema of [`Report`] as JSON.
pub const REPORT_SCHEMA: &str = "antiphon.snapshot.v1";

/// The state of a gateway at one moment, as JSON for people and programs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// [`REPORT_SCHEMA`].
    pub schema: String,
    /// Time of the report, since 1970-01-01 UTC.
    pub at: Duration,
    /// The process and its adapters.
    pub daemon: Daemon,
    /// The state machine.
    pub core: Snapshot,
    /// All routes to each other region, in use or not.
    #[serde(default)]
    pub ways: Vec<RegionPaths>,
}

impl Report {
    /// Returns true if the gateway's broker is a single server, and no second gateway is expected.
    #[must_use]
    pub fn has_single_server(&self) -> bool {
        let (settings, interest) = (&self.daemon.settings, &self.core.interest);
        let lacks_sibling = settings.named_hosts.len() > 1 || self.daemon.troubles.had_sibling;
        let has_no_other_server = if interest.monitors {
            interest.complete && interest.servers == 1
        } else {
            // One address may lead to a whole cluster, so without monitors it proves nothing. But
            // `config new --install` names a host for each server.
            settings.named_hosts.len() == 1
        };
        !lacks_sibling && settings.servers.len() <= 1 && has_no_other_server
    }
}

/// The process and its adapters.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Daemon {
    /// Its release.
    pub version: String,
    /// True if the broker's permissions keep it from answering the questions of clients.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_denied_clients: bool,
    /// Its process id.
    pub pid: u32,
    /// Time since it started.
    pub uptime: Duration,
    /// Its configuration file.
    pub config: String,
    /// The address at which other gateways dial it.
    pub endpoint: String,
    /// Its certificate for links.
    pub certificate: CertificateFacts,
    /// All its certificates, with their uses.
    #[serde(default)]
    pub certificates: Vec<OwnCertificate>,
    /// Number of links that took over from another one, because certificates were renewed.
    #[serde(default)]
    pub handovers: u64,
    /// Number of certificates and statements that were rejected, by place and kind. The places are
    /// `link`, `advert`, `gossip`, `beacon`, and `caller` for requests that our region would sign.
    pub refusals: BTreeMap<String, BTreeMap<String, u64>>,
    /// Number of connections to the port for links that ended before they presented a certificate,
    /// such as health checks.
    #[serde(default)]
    pub anonymous_connections: u64,
    /// Number of requests that were signed for callers of regions with another CA, by region.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub vouched: BTreeMap<RegionId, u64>,
    /// Subscriptions that the broker denies.
    pub denied: Vec<Alarm>,
    /// The broker connection.
    pub broker: BrokerCounts,
    /// Traffic of each link that is up.
    pub links: Vec<LinkTraffic>,
    /// Number of commands that the links could not take. Each is a bug.
    pub link_overflows: u64,
    /// Counters of gossip.
    pub gossip: GossipFacts,
    /// Settings from its configuration.
    #[serde(default)]
    pub settings: Settings,
    /// The origin of the policy in force.
    #[serde(default)]
    pub policy: PolicyFacts,
    /// The files that have changed and are not applied, or that cannot be written.
    #[serde(default, skip_serializing_if = "FileFacts::is_empty")]
    pub files: FileFacts,
    /// The CAs and keys that it trusts.
    #[serde(default)]
    pub trust: TrustFacts,
    /// The resources of the process, and their limits.
    #[serde(default)]
    pub process: ProcessFacts,
    /// The name servers, the log and the disks, if they are slow or fail. Since 0.4.0.
    #[serde(default, skip_serializing_if = "HostFacts::is_empty")]
    pub host: HostFacts,
    /// Recent problems.
    #[serde(default)]
    pub troubles: TroubleFacts,
    /// The state of certificates from Vault; `None`: the operator provides them.
    pub enrolment: Option<EnrolmentFacts>,
    /// The state of the audit log; `None`: there is no file.
    pub audit: Option<AuditFacts>,
    /// The state of the recording; `None`: nothing is recorded.
    pub record: Option<RecordFacts>,
    /// The number of nodes in the region; `None`: no gateway of the region has read them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<NodeCounts>,
    /// The number of the cluster's servers that no gateway reads, if this one is meant to leave some to
    /// its siblings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread_servers: Option<u64>,
    /// The list of regions; `None`: the gateway uses none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub regions: Option<RegionsFacts>,
    /// The key-value buckets that it sends and receives.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub buckets: BTreeMap<antiphon_core::BucketName, crate::BucketStatus>,
    /// The buckets and governors of the region, by the names of their streams. `None`: the gateway
    /// could not read them all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub streams: Option<std::collections::BTreeSet<String>>,
    /// The recent questions to the brokers about services; `None` without monitoring ports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_questions: Option<ServiceQuestions>,
}

/// Counters of the broker connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerCounts {
    /// Number of times that it came up.
    pub connects: u64,
    /// Number of times that another connection took over without loss, because certificates were
    /// renewed.
    #[serde(default)]
    pub handovers: u64,
    /// Number of messages received.
    pub received: u64,
    /// Size of these messages, in bytes.
    pub received_bytes: u64,
    /// Number of messages published.
    pub published: u64,
    /// Size of these messages, in bytes.
    pub published_bytes: u64,
    /// Size of the received messages that are still being handled, in bytes.
    pub intake_bytes: u64,
    /// Number of times that reading stopped because there were too many of those.
    pub intake_stops: u64,
    /// Number of further connections over which it reads answers. Since 0.6.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readers: Option<u64>,
    /// Number of failed attempts to connect.
    pub connect_failures: u64,
    /// Number of times that the broker disconnected this gateway for reading too slowly, or
    /// announced to do so.
    pub lagged: u64,
    /// Number of messages that are known to be lost by that.
    pub lost: u64,
    /// Number of commands that the adapter could not take. Each is a bug.
    pub overflows: u64,
}

/// Counters of gossip.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GossipFacts {
    /// Number of members with a valid record, without this gateway.
    pub members: u64,
    /// Number of messages that links took.
    pub sent: u64,
    /// Number of messages that were not sent, because no link carries gossip to their receiver, or too
    /// many were queued.
    pub unsent: u64,
    /// Number of messages received.
    pub received: u64,
    /// Number of received messages that were discarded, because they were too many, not readable, or
    /// came before their link carried gossip.
    pub discarded: u64,
    /// Number of restarts of gossip.
    pub restarts: u64,
}

/// The resources of the process, and their limits. 0 means that a value is not known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProcessFacts {
    /// Number of open files, including sockets.
    pub open_files: u64,
    /// Limit for open files.
    pub open_files_max: u64,
    /// Resident memory, in bytes.
    pub memory_bytes: u64,
    /// Limit for the memory, in bytes: that of the control group, else the machine's memory.
    pub memory_bytes_max: u64,
}

/// The state of the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditFacts {
    /// The file.
    pub file: String,
    /// The number of lines that are missing since the start, because too many waited for the disk.
    pub lost: u64,
    /// The reason why nothing can be written at the moment.
    pub problem: Option<AuditProblem>,
    /// The age of the latest lines that were deleted in the last day because the log was full.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub displaced: Option<Duration>,
}

/// The reason why the audit log cannot be written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditProblem {
    /// The reason, for people.
    pub reason: String,
    /// When it began, since 1970-01-01 UTC.
    pub since: Duration,
}

/// The state of this process's recording.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordFacts {
    /// The file.
    pub file: String,
    /// True while it continues. It ends when it is full, or when the disk is too slow.
    pub recording: bool,
    /// Number of recorded events.
    pub recorded: u64,
    /// Number of events since the recording ended.
    pub missed: u64,
    /// Bytes written.
    pub bytes: u64,
}
