//! The CAs and keys that a gateway trusts.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::RegionId;
use antiphon_identity::{Authority, Date, TrustBundle};
use serde::{Deserialize, Serialize};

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
    /// True if `[identity] cas` binds CAs to regions.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_region_cas: bool,
    /// True if gateways are named by host, and a URI can still admit a further region. Since 0.4.0.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub admits_invented_regions: bool,
    /// True if Puppet's CA lets a key of the gateway sign certificates. Since 0.5.0.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_sign_certificates: bool,
    /// The DNS names in the gateway's certificate for links. Since 0.5.0.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub own_names: Vec<String>,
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
    /// The whitelist of our nodes, if these callers keep their names and need not be on it. Since 0.5.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bypassed_whitelist: Option<Vec<String>>,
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

impl RevokedFacts {
    /// Returns for how long the next list has been overdue at `now`.
    pub fn late(&self, now: Duration) -> Option<Duration> {
        now.checked_sub(self.next_update?).filter(|late| !late.is_zero())
    }
}

/// The CAs and keys that prove callers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CallerFacts {
    /// The CAs of callers with protocol v1.
    pub authorities: Vec<AuthorityFacts>,
    /// Public keys of the token issuers of protocol v2, in hex, by organisation.
    pub issuers: BTreeMap<String, String>,
    /// The subjects of the CAs that are above others in `authorities`, if every other CA below them
    /// proves callers too.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub open_roots: BTreeSet<String>,
    /// The subjects of the CAs for which `crl` has a revocation list. `None`: the release does not
    /// report them, or the files cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revocation_lists: Option<BTreeSet<String>>,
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

impl AuthorityFacts {
    /// Returns the CAs of a bundle, ordered by name.
    pub fn of_bundle(bundle: &TrustBundle) -> Vec<Self> {
        let mut all: Vec<_> = bundle.authorities().map(Self::from).collect();
        all.sort();
        all
    }
}

impl From<Authority<'_>> for AuthorityFacts {
    fn from(ca: Authority<'_>) -> Self {
        Self {
            name: ca.name.to_owned(),
            fingerprint: ca.fingerprint.to_string(),
            not_after: Duration::from_secs(ca.validity.not_after.as_secs()),
            not_after_date: Date(ca.validity.not_after).to_string(),
        }
    }
}
