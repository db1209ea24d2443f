//! Facts for `antiphon check`: the settings, the trusted CAs, the resources of the process, and
//! recent problems.

mod enrolment;
mod process;
mod troubles;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{GatewayId, NodeEventsConfig, Reach, RegionId};
use antiphon_identity::{Authority, Credentials, Date, Revocation, TrustBundle, UnixTime};
use serde::{Deserialize, Serialize};

use crate::{
    config::Config,
    credentials::{callers::Callers, vouch::VouchedCallers},
};

pub use enrolment::{EnrolmentFacts, EnrolmentTrouble};
pub use process::ProcessFacts;
pub use troubles::{ClockFacts, DialFacts, RefusalFacts, TroubleFacts};
pub(super) use troubles::{News, Troubles};

/// The settings on which gateways have to agree, and the limits for values that `antiphon check`
/// measures. Contains no secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// Servers of the broker.
    pub servers: Vec<String>,
    /// Monitoring ports of the broker's servers.
    pub monitors: Vec<String>,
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
    /// True if a Common Name counts as a DNS name.
    pub common_name: bool,
    /// True if this gateway carries traffic between other regions.
    pub transit: bool,
    /// `[transit] trust`: regions whose unsigned messages are accepted. `None`: the release does not
    /// report them.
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
    /// Limit for the data that waits for one region, in bytes.
    pub queue_bytes_max: u64,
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
}

/// The CAs and keys that this gateway trusts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TrustFacts {
    /// The CAs of gateways: `[link] tls.ca`.
    pub link: Vec<AuthorityFacts>,
    /// The CAs of the broker: `[broker] tls.ca`. With Choria's own certificates, these are also the
    /// CAs of nodes and callers. They are read at the start and at each renewal.
    pub broker: Vec<AuthorityFacts>,
    /// The CA that issued this gateway's certificate for the broker. With Choria's own
    /// certificates, it also issues those of the region's nodes and callers. `None` if that CA is
    /// not in `broker`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker_issuer: Option<AuthorityFacts>,
    /// The CAs and keys that prove callers, as currently in force: `[policy] callers`; `None`: none
    /// are configured.
    pub callers: Option<CallerFacts>,
    /// The revocation lists for certificates of gateways: `[link] tls.crl`.
    pub revoked: Vec<RevokedFacts>,
    /// The callers of other regions whose requests our region signs: `[[vouch.callers]]`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub vouched: Vec<VouchedFacts>,
    /// The CAs, by subject, that `[identity] cas` binds to more than one region, with these regions.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub shared_cas: BTreeMap<String, BTreeSet<String>>,
}

/// Callers of other regions whose requests our region signs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VouchedFacts {
    /// The regions in which their requests enter the fabric.
    pub from: BTreeSet<RegionId>,
    /// Their caller ids, in which `*` matches any characters.
    pub callers: Vec<String>,
    /// The caller id that our nodes see.
    #[serde(rename = "as")]
    pub names: String,
    /// The CAs and keys that prove them.
    pub proved_by: CallerFacts,
}

/// A revocation list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokedFacts {
    /// The subject of the CA that signed it.
    pub issuer: String,
    /// Number of certificates in it.
    pub revoked: usize,
    /// When the next list is due, since 1970-01-01 UTC; `None`: the CA did not state it.
    pub next_update: Option<Duration>,
}

/// The CAs and keys that prove callers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CallerFacts {
    /// The CAs of callers with protocol v1.
    pub authorities: Vec<AuthorityFacts>,
    /// Public keys of the token issuers of protocol v2, in hex, by organisation.
    pub issuers: BTreeMap<String, String>,
}

/// A CA.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AuthorityFacts {
    /// Its subject.
    pub name: String,
    /// SHA-256 of subject and key, hexadecimal. A renewed certificate with the same key has the
    /// same one.
    pub fingerprint: String,
    /// When it expires, since 1970-01-01 UTC.
    pub not_after: Duration,
    /// The same as a date, RFC 3339.
    pub not_after_date: String,
}

impl Settings {
    pub(crate) fn of(config: &Config) -> Self {
        let texts =
            |list: &[antiphon_core::Endpoint]| list.iter().map(ToString::to_string).collect();
        let (broker, link, limits) = (&config.broker, &config.link, &config.limits);
        Self {
            servers: broker.common.servers.iter().map(ToString::to_string).collect(),
            monitors: broker.monitors.iter().map(ToString::to_string).collect(),
            broker_tls: broker.tls.is_some(),
            reply_subject: config.reply_template.clone(),
            reply_subjects: config.reply_subjects.clone(),
            collectives: config.export.iter().map(ToString::to_string).collect(),
            observe: config.observe.iter().flatten().map(ToString::to_string).collect(),
            federation: config.federation.clone(),
            seeds: texts(&config.seeds),
            peers: config.peers.clone(),
            reach: config.reach,
            dial: link.dial.iter().map(|(name, at)| (name.clone(), at.to_string())).collect(),
            costs: config.costs.clone(),
            named_regions: config.naming.names.keys().cloned().collect(),
            common_name: config.naming.common_name,
            transit: config.transit,
            transit_trust: config.transit_trust.clone(),
            joined: Some(joined(config.joinable.as_ref())),
            events: Some(config.events.clone()),
            queue_bytes_max: limits.queue_bytes_max,
            retention_bytes_max: limits.retention_bytes_max,
            publish_messages_max: limits.publish_messages_max,
            intake_bytes_max: config.intake_bytes,
            hops_max: limits.hops,
            drain_grace: config.drain_grace,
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

impl TrustFacts {
    /// Collects the CAs and keys at the time `now`. If the file with the broker's CAs cannot be
    /// read, their list is empty, and the broker's adapter logs the reason.
    pub(super) fn of(
        config: &Config,
        credentials: &Credentials,
        callers: Option<&Callers>,
        now: UnixTime,
    ) -> Self {
        let files = config.broker.tls.as_ref().map(|tls| &tls.files);
        let broker = files.and_then(|files| TrustBundle::from_file(&files.ca).ok());
        let own = files.and_then(|files| files.load().ok());
        let issuer = own.as_ref().and_then(|own| own.issuer(now));
        Self {
            link: authorities(credentials.trust()),
            broker: broker.as_ref().map(authorities).unwrap_or_default(),
            broker_issuer: issuer.as_ref().map(AuthorityFacts::of),
            callers: callers.map(CallerFacts::of),
            revoked: credentials.trust().revocations().map(RevokedFacts::of).collect(),
            vouched: config
                .vouch
                .iter()
                .flat_map(|vouching| &vouching.settings().callers)
                .map(VouchedFacts::of)
                .collect(),
            shared_cas: credentials.trust().shared_cas(),
        }
    }
}

impl VouchedFacts {
    fn of(callers: &VouchedCallers) -> Self {
        let bundle = callers.trust.ca.as_ref().and_then(|ca| TrustBundle::from_file(ca).ok());
        Self {
            from: callers.from.clone(),
            callers: callers.callers.iter().map(ToString::to_string).collect(),
            names: callers.names.to_string(),
            proved_by: CallerFacts {
                authorities: bundle.as_ref().map(authorities).unwrap_or_default(),
                issuers: callers.trust.issuers.clone(),
            },
        }
    }
}

impl RevokedFacts {
    fn of(list: &Revocation) -> Self {
        let next_update = list.next_update.map(|time| Duration::from_secs(time.as_secs()));
        Self { issuer: list.issuer.clone(), revoked: list.revoked, next_update }
    }

    /// Returns for how long the next list has been overdue at `now`.
    #[must_use]
    pub fn late(&self, now: Duration) -> Option<Duration> {
        now.checked_sub(self.next_update?).filter(|late| !late.is_zero())
    }
}

impl CallerFacts {
    pub(super) fn of(callers: &Callers) -> Self {
        Self {
            authorities: callers.authorities().map(authorities).unwrap_or_default(),
            issuers: callers.issuers().clone(),
        }
    }
}

impl AuthorityFacts {
    fn of(ca: &Authority<'_>) -> Self {
        Self {
            name: ca.name.to_owned(),
            fingerprint: ca.fingerprint.to_string(),
            not_after: Duration::from_secs(ca.validity.not_after.as_secs()),
            not_after_date: Date(ca.validity.not_after).to_string(),
        }
    }
}

fn authorities(bundle: &TrustBundle) -> Vec<AuthorityFacts> {
    let mut all: Vec<_> = bundle.authorities().map(|ca| AuthorityFacts::of(&ca)).collect();
    all.sort();
    all
}
