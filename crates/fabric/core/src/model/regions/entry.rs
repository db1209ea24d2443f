//! The entries of the list. Their JSON is signed and stored, so new fields need defaults, and a
//! field that narrows trust needs a new [`ENTRY_FORMAT`](super::ENTRY_FORMAT).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Digest, OperatorKey, Signature};
use crate::model::id::{Endpoint, GatewayId, RegionId};

/// A statement of operators about one region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The version of the format.
    pub format: String,
    /// The fabric in which the entry counts.
    pub fabric: RegionId,
    /// The region.
    pub region: RegionId,
    /// The number of the change. It decides only between entries that do not name each other.
    pub version: u64,
    /// The signer's time, in seconds since 1970-01-01 UTC. No rule depends on it.
    pub made: u64,
    /// The statement.
    pub content: Content,
    /// The earlier admissions of the region, the latest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaces: Vec<Digest>,
    /// The removals and revocations that do not count while this admission is in force.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lifts: Vec<Digest>,
}

/// The statement of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Content {
    /// An admission: the region is a member.
    Member(Description),
    /// A removal. The last description lets gateways recognise the region when it dials.
    Removed(Option<Description>),
    /// A revocation of gateways or certificates of the region.
    Revoked(Revoked),
}

/// The public data by which other regions recognise and reach a region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Description {
    /// The CAs of its gateways, as PEM.
    pub ca: String,
    /// The CAs of its callers, as PEM; `None`: other regions do not vouch for them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub callers_ca: Option<String>,
    /// Its gateways.
    pub gateways: BTreeMap<GatewayId, ListedGateway>,
    /// Further DNS names of its gateways' certificates. `*` matches any characters.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub names: BTreeSet<String>,
    /// The CAs, as PEM, through which its gateways' certificates lead to `ca`. They stay valid for
    /// this region even if the entry of another one names them.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub issuers: String,
    /// The digests of the subject and key of CAs that `ca` contained earlier, the latest first.
    /// They issue nothing for unlisted regions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub former_cas: Vec<Digest>,
}

/// A gateway of a listed region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ListedGateway {
    /// Its address; `None`: other regions cannot dial it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<Endpoint>,
    /// The DNS name in its certificate; `None`: the certificate has an `antiphon://` URI.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}

/// Gateways and certificates of one region that are no longer trusted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Revoked {
    /// Names of gateways.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub gateways: BTreeSet<GatewayId>,
    /// DNS names in certificates. A gateway whose certificate has no URI chooses its own name, so
    /// only this stops a thief.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub hosts: BTreeSet<String>,
    /// Digests of public keys. A thief may have a certificate renewed, but it keeps its key.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub keys: BTreeSet<Digest>,
    /// Serial numbers in hexadecimal, by the digest of the subject and key of their CA.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub serials: BTreeMap<Digest, BTreeSet<String>>,
    /// The earlier revocations that this one takes the place of.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub merges: BTreeSet<Digest>,
    /// The names of the certificates and the reason, for people. No rule depends on it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub note: String,
}

/// An entry as it is stored and sent. Its signatures are not verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedEntry {
    /// The JSON of the [`Entry`], exactly as it was signed.
    pub text: String,
    /// The signatures, at most [`SIGNATURES_MAX`](super::SIGNATURES_MAX).
    pub signatures: BTreeMap<OperatorKey, Signature>,
}

/// An entry whose signatures a driver has verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedEntry {
    /// The digest of its text. Further signatures do not change it.
    pub id: Digest,
    /// The parsed text.
    pub entry: Entry,
    /// The text and its signatures.
    pub sealed: SealedEntry,
}

impl Content {
    /// Returns the kind of the entry, for people.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Member(_) => "admission",
            Self::Removed(_) => "removal",
            Self::Revoked(_) => "revocation",
        }
    }

    /// Returns the description in an admission or a removal.
    #[must_use]
    pub const fn description(&self) -> Option<&Description> {
        match self {
            Self::Member(description) | Self::Removed(Some(description)) => Some(description),
            Self::Removed(None) | Self::Revoked(_) => None,
        }
    }

    /// Returns the content of a revocation.
    #[must_use]
    pub const fn revoked(&self) -> Option<&Revoked> {
        match self {
            Self::Revoked(revoked) => Some(revoked),
            Self::Member(_) | Self::Removed(_) => None,
        }
    }
}

impl Description {
    /// Returns all DNS names and patterns that identify the region's gateways.
    pub fn host_names(&self) -> impl Iterator<Item = &str> {
        let hosts = self.gateways.values().filter_map(|gateway| gateway.host.as_deref());
        hosts.chain(self.names.iter().map(String::as_str))
    }
}

impl Revoked {
    /// Returns the revocation of a gateway's name, and of its host if the description has one.
    #[must_use]
    pub fn gateway(id: GatewayId, of: Option<&Description>) -> Self {
        let host = of.and_then(|description| description.gateways.get(&id)?.host.clone());
        Self { gateways: [id].into(), hosts: host.into_iter().collect(), ..Self::default() }
    }

    /// Returns true if nothing is revoked.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.gateways.is_empty()
            && self.hosts.is_empty()
            && self.keys.is_empty()
            && self.serials.values().all(BTreeSet::is_empty)
    }

    /// Returns true if this revokes all that another revocation does.
    fn contains(&self, other: &Self) -> bool {
        self.gateways.is_superset(&other.gateways)
            && self.hosts.is_superset(&other.hosts)
            && self.keys.is_superset(&other.keys)
            && other.serials.iter().all(|(ca, theirs)| {
                self.serials.get(ca).is_some_and(|ours| ours.is_superset(theirs))
            })
    }

    /// Adds all that another revocation contains.
    pub fn extend(&mut self, other: &Self) {
        self.gateways.extend(other.gateways.iter().cloned());
        self.hosts.extend(other.hosts.iter().cloned());
        self.keys.extend(&other.keys);
        for (ca, serials) in &other.serials {
            self.serials.entry(*ca).or_default().extend(serials.iter().cloned());
        }
    }
}

impl SignedEntry {
    /// Returns true for an admission.
    #[must_use]
    pub const fn is_admission(&self) -> bool {
        matches!(self.entry.content, Content::Member(_))
    }

    /// Returns the admissions that this entry replaces. A revocation replaces none, whatever its
    /// text contains, because its signers do not expect it to end an admission.
    #[must_use]
    pub fn replaced(&self) -> &[Digest] {
        if self.is_revocation() { &[] } else { &self.entry.replaces }
    }

    /// Returns true for a revocation that merges earlier ones.
    #[must_use]
    pub fn is_merger(&self) -> bool {
        self.entry.content.revoked().is_some_and(|revoked| !revoked.merges.is_empty())
    }

    /// Returns true if this revocation takes the place of another one. Naming it is not enough, so
    /// that no merger reinstates a certificate.
    #[must_use]
    pub fn absorbs(&self, old: &Self) -> bool {
        let both = self.entry.content.revoked().zip(old.entry.content.revoked());
        // A merger always stays, because it keeps the entries that it names from returning.
        both.is_some_and(|(ours, theirs)| {
            ours.merges.contains(&old.id) && !old.is_merger() && ours.contains(theirs)
        })
    }

    /// Returns true for a removal.
    #[must_use]
    pub const fn is_removal(&self) -> bool {
        matches!(self.entry.content, Content::Removed(_))
    }

    /// Returns true for a revocation.
    #[must_use]
    pub const fn is_revocation(&self) -> bool {
        matches!(self.entry.content, Content::Revoked(_))
    }
}
