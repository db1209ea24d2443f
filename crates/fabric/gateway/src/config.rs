//! The gateway's configuration, which is read from one TOML file.
//!
//! [`check`] reads the file and the certificates that it names. Relative paths are relative to the
//! file's folder. Unknown keys, invalid values and missing certificates are all reported at once,
//! each with file, line and key. With any such problem the gateway does not start.

mod admin;
mod buckets;
mod certificates;
mod core_keys;
mod files;
mod identity;
mod link;
mod memory;
mod policy;
mod proxy;
mod regions;
mod reloadable;
mod resolve;
mod selectors;
mod setup;
mod spoke_case;
mod standby;
mod vault;
mod vouch;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    ops::{Deref, DerefMut},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use antiphon_admin::{Rights, Setup};
use antiphon_broker::MonitorUrl;
use antiphon_config::BrokerSection;
pub use antiphon_config::{Problem, Problems};
use antiphon_core::{AuditSettings, Endpoint, GatewayId, Incarnation, RegionId, policy::Policy};
use antiphon_identity::{UriRules, vault::VaultConfig};
use antiphon_wire::wildcard::matches_ignoring_case;

pub(crate) use certificates::UsedCertificate;
pub use core_keys::{known_for, percent};
pub use policy::{ReadPolicy, check_policy, policy, policy_for, policy_text, require_policy};
pub use reloadable::changes;
pub use selectors::{CallerIds, complete_caller, unmatched_caller};
pub use standby::StandbyFile;

use crate::{
    credentials::{callers::Callers, tls_files::TlsFiles, vouch::Vouching},
    link::{DialLimit, LinkProxy},
    record::Record,
};

/// Default time limit for a drain. It is long enough for a slow peer, and short enough that the
/// whole shutdown ends before Kubernetes (30 s) or systemd (90 s) kills the process.
pub const DRAIN_GRACE_DEFAULT: Duration = Duration::from_secs(25);
/// Default folder of the admin sockets.
pub const ADMIN_FOLDER_DEFAULT: &str = "/run/antiphon";
/// Shortest interval between two reads of the brokers' subscription lists.
pub const HINTS_POLL_MIN: Duration = Duration::from_secs(1);
/// Default limit for the ttl of requests that the gateway signs for callers of other regions. It is
/// ten times the ttl of Choria's own clients.
pub const VOUCH_TTL_MAX_DEFAULT: Duration = Duration::from_secs(600);
/// Default log filter, used if neither `[log] filter` nor `ANTIPHON_LOG` is set.
pub const LOG_FILTER_DEFAULT: &str = "info";
/// Default limit for the disk space of the audit log, in bytes.
pub const AUDIT_BYTES_DEFAULT: u64 = 1 << 30;
/// Default time for which lines of the audit log are kept.
pub const AUDIT_KEEP_DEFAULT: Duration = Duration::from_secs(365 * 86_400);

/// A configuration that has been checked, together with its certificates. It dereferences to the
/// settings of the state machine, so `config.region` is `config.core.region`.
#[derive(Clone, Debug)]
pub struct Config {
    /// The configuration file, for messages.
    pub file: PathBuf,
    /// The author of the file.
    pub setup: Setup,
    /// The hosts and regions that the installer has removed from the file.
    pub removed: Vec<String>,
    /// The installer's note that the gateway must take no messages yet; `None`: it may.
    pub standby: Option<StandbyFile>,
    /// The text of the file, with which a reload compares the new one.
    pub text: String,
    /// True if the command line makes the gateway observe all collectives, whatever the file sets.
    pub always_observes: bool,
    /// The names of this gateway, and the other settings of the state machine. [`Config::core`]
    /// completes them.
    pub core: antiphon_core::Config,
    /// The region's broker.
    pub broker: Broker,
    /// The links to other gateways.
    pub link: Link,
    /// Rules by which certificates name regions.
    pub naming: NamingRules,
    /// Settings for Vault, if it issues the files of `[link] tls`; `None`: the operator provides
    /// them.
    pub vault: Option<VaultConfig>,
    /// The policy for messages that leave, enter and cross this region.
    pub policy: PolicySource,
    /// Settings for signing requests of other regions' callers for our nodes; `None`: every request
    /// keeps its original signature.
    pub vouch: Option<Arc<Vouching>>,
    /// The address at which the gateway answers operators' commands.
    pub admin: Admin,
    /// The file of `[regions] list`.
    pub list_file: Option<PathBuf>,
    /// The address that serves `/metrics`, `/healthz` and `/readyz`; `None`: they are not served.
    pub http: Option<SocketAddr>,
    /// Time limit for a drain.
    pub drain_grace: Duration,
    /// The codes of the checks whose warnings the operator accepts.
    pub accepted_warnings: BTreeSet<String>,
    /// Limit for messages from the broker that are held in memory, in bytes.
    pub intake_bytes: u64,
    /// For copies of buckets, the time that `replace` names, in nanoseconds since 1970-01-01 UTC.
    pub replace: BTreeMap<antiphon_core::BucketName, u64>,
    /// Settings for the file of the audit log; `None`: there is no file.
    pub audit: Option<AuditFile>,
    /// Settings for recording the events and decisions of the gateway; `None`: nothing is recorded.
    pub record: Option<Record>,
    /// Log settings.
    pub log: Log,
    /// The folders of this file and of all files that it names.
    pub folders: BTreeSet<PathBuf>,
    /// Settings that are valid but probably not intended.
    pub warnings: Vec<Problem>,
}

/// The region's broker.
#[derive(Clone, Debug)]
pub struct Broker {
    /// The servers, at least one, and the log-in.
    pub common: BrokerSection,
    /// Certificate and trusted CAs for TLS; `None`: connections are not encrypted.
    pub tls: Option<TlsFiles>,
    /// Monitoring ports of all servers of the cluster, which list the subscriptions of nodes.
    pub monitors: Vec<MonitorUrl>,
}

/// The links to other gateways.
#[derive(Clone, Debug)]
pub struct Link {
    /// The address on which this gateway listens for links.
    pub listen: SocketAddr,
    /// The address at which other gateways reach this one.
    pub advertise: Endpoint,
    /// The certificate that this gateway presents, and the CAs that it trusts.
    pub tls: TlsFiles,
    /// The proxy through which this gateway dials other regions; `None`: it dials them directly.
    pub proxy: Option<LinkProxy>,
    /// Addresses at which to dial certain gateways, instead of those that they advertise.
    pub dial: BTreeMap<GatewayId, Endpoint>,
    /// The advertised addresses that may be dialled; `None`: all.
    pub dial_only: Option<DialLimit>,
}

/// Rules by which the names in a certificate admit a gateway.
#[derive(Clone, Debug, Default)]
pub struct NamingRules {
    /// DNS names that represent each region.
    pub names: BTreeMap<RegionId, Vec<String>>,
    /// True if the Common Name counts as a DNS name, as a last resort.
    pub common_name: bool,
    /// The regions in which a URI is enough.
    pub uris: UriRules,
}

/// The teams that run the regions of the fabric: `separate_teams`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Teams {
    /// One team runs all regions.
    #[default]
    One,
    /// Other teams run the other regions, which may therefore do less by default.
    Separate,
}

impl Teams {
    /// Returns the policy that applies without a file, with the defaults for one.
    fn default_policy(self) -> Policy {
        match self {
            Self::One => Policy::default(),
            Self::Separate => Policy::for_separate_teams(),
        }
    }
}

/// The policy, its file, and the settings for verifying callers.
#[derive(Clone, Debug, Default)]
pub struct PolicySource {
    /// The teams that run the fabric. They decide the defaults of the policy.
    pub teams: Teams,
    /// The policy file, which is read again at a reload and by `antiphon policy apply`; `None`: the
    /// default policy applies.
    pub file: Option<PathBuf>,
    /// The policy as it was when the file was first read.
    pub policy: Policy,
    /// The CAs and keys that prove callers; `None`: no rule may name callers.
    pub callers: Option<Arc<Callers>>,
    /// A warning for each pattern in the file that no request can match. Earlier releases accepted
    /// them.
    pub unmatched: Vec<Problem>,
}

/// The address at which the gateway answers operators' commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admin {
    /// A Unix socket. Root and the gateway's own user have all rights.
    Unix {
        /// Its path, at most 107 bytes.
        path: PathBuf,
        /// The other users of this machine that may connect, by name or number. Without any, only
        /// root and the gateway's own user can open the socket.
        users: BTreeMap<String, Rights>,
    },
    /// A TCP port, with certificates on both sides.
    Tcp {
        /// A socket beside the port, only for root and the gateway's own user.
        socket: Option<PathBuf>,
        /// The address to listen on.
        listen: SocketAddr,
        /// The certificate that the gateway presents, and the CAs that it trusts.
        tls: TlsFiles,
        /// The operators that may connect, by a name in their certificate (Common Name, DNS, URI).
        /// At least one is required, because the CA may have issued certificates to nodes and users
        /// too.
        operators: BTreeMap<String, Rights>,
    },
}

impl Admin {
    /// Returns the path of the Unix socket, if there is one.
    pub fn socket(&self) -> Option<&PathBuf> {
        match self {
            Self::Unix { path, .. } => Some(path),
            Self::Tcp { socket, .. } => socket.as_ref(),
        }
    }
}

/// Settings for the file of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditFile {
    /// The file, which is created if it is missing. Older files are beside it.
    pub file: PathBuf,
    /// True if the log contains the inputs of requests.
    pub inputs: bool,
    /// Limit for all files together, in bytes.
    pub bytes_max: u64,
    /// Time after which lines are deleted.
    pub keep: Duration,
}

/// Log settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// True for one JSON object per line, for programs; false for text.
    pub json: bool,
    /// Filter in the syntax of `tracing_subscriber::EnvFilter`. `ANTIPHON_LOG` takes precedence.
    pub filter: String,
}

/// Reads a configuration file and the certificates that it names.
pub fn check(path: &Path) -> Result<Config, Problems> {
    check_text(path, &antiphon_config::read_text(path)?)
}

/// Checks the text of a configuration like [`check`]. The file itself need not exist yet.
pub fn check_text(path: &Path, text: &str) -> Result<Config, Problems> {
    resolve::config(path, text)
}

impl Config {
    /// Makes the gateway observe all collectives, also after a reload.
    pub(crate) fn observe_always(&mut self) {
        self.always_observes = true;
        self.core.observe = Some(self.core.export.clone());
    }

    /// Returns true if the configuration admits no other region, and all its seeds are siblings.
    #[must_use]
    pub fn is_only_region(&self) -> bool {
        let NamingRules { names, uris, .. } = &self.naming;
        let Some(hosts) = names.get(&self.region) else { return false };
        let is_sibling =
            |seed: &Endpoint| hosts.iter().any(|host| host.eq_ignore_ascii_case(seed.host()));
        names.len() == 1
            && uris.refuses_unnamed
            && uris.regions.iter().all(|region| region == self.region.as_str())
            && self.regions.is_none()
            && self.spokes.is_empty()
            && self.seeds.iter().all(is_sibling)
    }

    /// Returns true if `[identity] names` has a host for another region, and not for ours.
    pub(crate) fn names_in_other_region(&self, host: &str) -> bool {
        let has_host =
            |names: &[String]| names.iter().any(|name| matches_ignoring_case(name, host));
        let names = self.naming.names.iter().filter(|(_, names)| has_host(names));
        let regions: Vec<&RegionId> = names.map(|(region, _)| region).collect();
        !regions.is_empty() && !regions.contains(&&self.region)
    }

    /// Returns the core's part of the configuration, for one incarnation of the process.
    pub fn core(&self, incarnation: Incarnation) -> antiphon_core::Config {
        let vouch = self.vouch.as_ref().map(|vouching| vouching.settings());
        // Siblings usually find each other through other regions, which may not run yet.
        let siblings = self.standby.iter().flat_map(|file| &file.siblings);
        let siblings = siblings.filter(|address| !self.seeds.contains(address));
        antiphon_core::Config {
            incarnation,
            is_standby: self.standby.is_some(),
            seeds: self.seeds.iter().chain(siblings).cloned().collect(),
            contact: antiphon_core::Contact {
                endpoint: self.link.advertise.clone(),
                version: self.core.contact.version.clone(),
            },
            vouch_for: vouch.iter().flat_map(|vouch| vouch.regions()).cloned().collect(),
            vouch_rate: vouch.and_then(|vouch| vouch.rate).unwrap_or(self.core.vouch_rate),
            named_regions: self.naming.names.keys().cloned().collect(),
            is_only_region: self.is_only_region(),
            audit: self.audit.as_ref().map(|audit| AuditSettings { inputs: audit.inputs }),
            ..self.core.clone()
        }
    }
}

impl Deref for Config {
    type Target = antiphon_core::Config;

    fn deref(&self) -> &Self::Target {
        &self.core
    }
}

impl DerefMut for Config {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.core
    }
}

#[cfg(test)]
mod tests;
