//! One entry of the list, as operators see it before and after they sign it.

use std::{collections::BTreeSet, path::Path, time::Duration};

use antiphon_admin::{
    AuthorityFacts,
    regions::{Content, Description, Revoked, SignedEntry},
};
use antiphon_core::{GatewayId, RegionId};
use antiphon_identity::TrustBundle;
use schemars::JsonSchema;
use serde::Serialize;

use crate::output::human;

/// The digits of ids, keys and fingerprints that are shown to people.
const DIGITS_SHOWN: usize = 32;

/// A name and its value, for people.
type Line = (&'static str, String);

/// A signed statement about a region.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Described {
    /// The SHA-256 digest of its text.
    id: String,
    /// The name of the fabric.
    fabric: RegionId,
    /// The region.
    region: RegionId,
    /// Its kind.
    kind: Kind,
    /// The number of the change.
    pub(super) version: u64,
    /// The time on the operator's machine, RFC 3339 in UTC.
    pub(super) made: String,
    /// The public keys that have signed it.
    signed_by: Vec<String>,
    /// The CAs of the region's gateways. Only admissions have any.
    cas: Vec<Ca>,
    /// The CAs of its callers.
    callers_cas: Vec<Ca>,
    /// The CAs through which its gateways' certificates lead to `cas`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    issuers: Vec<Ca>,
    /// The fingerprints of the CAs that the region had earlier.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    former_cas: Vec<String>,
    /// Its gateways.
    gateways: Vec<Gateway>,
    /// Further DNS names and patterns that identify its gateways.
    names: BTreeSet<String>,
    /// The ids of the removals and revocations that this admission undoes.
    lifts: Vec<String>,
    /// The content of a revocation.
    revoked: Option<Barred>,
}

/// The kind of an entry.
#[derive(Clone, Copy, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Kind {
    /// The region is a member, as described.
    Admission,
    /// The region is shut out.
    Removal,
    /// Gateways or certificates of the region are shut out.
    Revocation,
}

/// A CA.
#[derive(Debug, Serialize, JsonSchema)]
struct Ca {
    /// Its subject.
    name: String,
    /// The SHA-256 digest of its subject and key.
    fingerprint: String,
    /// The time when it expires, RFC 3339 in UTC.
    not_after: String,
}

/// A listed gateway.
#[derive(Debug, Serialize, JsonSchema)]
struct Gateway {
    /// Its name.
    gateway: GatewayId,
    /// Its address; null if other regions cannot dial it.
    address: Option<String>,
    /// The DNS name that identifies it; null if its certificate has a URI.
    host: Option<String>,
}

/// Revoked gateways and certificates.
#[derive(Debug, Serialize, JsonSchema)]
struct Barred {
    /// Names of gateways.
    gateways: BTreeSet<GatewayId>,
    /// DNS names in certificates.
    hosts: BTreeSet<String>,
    /// SHA-256 digests of the public keys of certificates.
    keys: Vec<String>,
    /// The number of certificates from revocation lists.
    certificates: usize,
    /// The reason and the names of the certificates, for people.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    note: String,
}

impl From<&SignedEntry> for Described {
    fn from(SignedEntry { id, entry, sealed }: &SignedEntry) -> Self {
        let none = Description::default();
        let (kind, description, revoked) = match &entry.content {
            Content::Member(description) => (Kind::Admission, description, None),
            Content::Removed(_) => (Kind::Removal, &none, None),
            Content::Revoked(revoked) => (Kind::Revocation, &none, Some(Barred::from(revoked))),
        };
        let gateways = description.gateways.iter().map(|(gateway, listed)| Gateway {
            gateway: gateway.clone(),
            address: listed.address.as_ref().map(ToString::to_string),
            host: listed.host.clone(),
        });
        Self {
            id: id.to_string(),
            fabric: entry.fabric.clone(),
            region: entry.region.clone(),
            kind,
            version: entry.version,
            made: human::moment(Duration::from_secs(entry.made)),
            signed_by: sealed.signatures.keys().map(ToString::to_string).collect(),
            cas: cas(&description.ca),
            callers_cas: cas(description.callers_ca.as_deref().unwrap_or_default()),
            issuers: cas(&description.issuers),
            former_cas: description.former_cas.iter().map(ToString::to_string).collect(),
            gateways: gateways.collect(),
            names: description.names.clone(),
            lifts: entry.lifts.iter().map(ToString::to_string).collect(),
            revoked,
        }
    }
}

impl From<&Revoked> for Barred {
    fn from(revoked: &Revoked) -> Self {
        Self {
            gateways: revoked.gateways.clone(),
            hosts: revoked.hosts.clone(),
            keys: revoked.keys.iter().map(ToString::to_string).collect(),
            certificates: revoked.serials.values().map(BTreeSet::len).sum(),
            note: revoked.note.clone(),
        }
    }
}

fn cas(pem: &str) -> Vec<Ca> {
    let bundle = TrustBundle::from_pem(pem.as_bytes(), Path::new(""));
    let all = bundle.iter().flat_map(AuthorityFacts::of_bundle);
    all.map(|ca| Ca { name: ca.name, fingerprint: ca.fingerprint, not_after: ca.not_after_date })
        .collect()
}

impl Described {
    /// Returns the names of the gateways that it admits.
    pub(super) fn gateways(&self) -> impl Iterator<Item = &str> {
        self.gateways.iter().map(|listed| listed.gateway.as_str())
    }

    /// Returns true if it revokes the gateway of this name.
    pub(super) fn revokes(&self, gateway: &str) -> bool {
        self.revoked.iter().flat_map(|barred| &barred.gateways).any(|id| id.as_str() == gateway)
    }

    /// Returns everything that changes trust, as names and values for people.
    pub(crate) fn lines(&self) -> Vec<Line> {
        let mut lines = self.heading();
        lines.extend(self.content());
        lines.extend(self.lifts.iter().map(|id| undoes(id, &[])));
        lines.extend(self.signatures());
        lines
    }

    fn signatures(&self) -> impl Iterator<Item = Line> {
        self.signed_by.iter().map(|key| ("signed by", short(key)))
    }

    fn heading(&self) -> Vec<Line> {
        let kind = match self.kind {
            Kind::Admission => "admission",
            Kind::Removal => "removal",
            Kind::Revocation => "revocation",
        };
        vec![
            (kind, format!("region {} in fabric {}", self.region, self.fabric)),
            ("id", short(&self.id)),
            ("made", self.made.clone()),
        ]
    }

    /// Returns the description or the revoked certificates.
    fn content(&self) -> Vec<Line> {
        let mut lines = Vec::new();
        let ca =
            |ca: &Ca| format!("{} ({}), until {}", ca.name, short(&ca.fingerprint), ca.not_after);
        lines.extend(self.cas.iter().map(|it| ("CA", ca(it))));
        lines.extend(self.callers_cas.iter().map(|it| ("callers' CA", ca(it))));
        lines.extend(self.issuers.iter().map(|it| ("issuing CA", ca(it))));
        lines.extend(self.former_cas.iter().map(|it| ("former CA", short(it))));
        for Gateway { gateway, address, host } in &self.gateways {
            let place =
                address.as_ref().map_or("without an address".to_owned(), |it| format!("at {it}"));
            let host =
                host.as_ref().map(|it| format!(", certificate for {it}")).unwrap_or_default();
            lines.push(("gateway", format!("{gateway} {place}{host}")));
        }
        lines
            .extend(self.names.iter().map(|name| ("gateways", format!("certificates for {name}"))));
        if let Some(Barred { gateways, hosts, keys, certificates, note }) = &self.revoked {
            lines.extend(gateways.iter().map(|gateway| ("gateway", gateway.to_string())));
            lines.extend(hosts.iter().map(|host| ("host", host.clone())));
            lines.extend(keys.iter().map(|key| ("key", short(key))));
            let listed = human::count(*certificates as u64, "certificate");
            lines.extend((*certificates > 0).then_some(("from a CRL", listed)));
            lines.extend((!note.is_empty()).then(|| ("note", note.clone())));
        }
        lines
    }
}

/// Returns the lines that show a signer what an entry adds (`+`) and what goes (`-`). `base` contains
/// the entries that it replaces or lifts, as far as they are known.
pub(crate) fn changes(signed: &SignedEntry, base: &[&SignedEntry]) -> Vec<String> {
    let before = base.iter().find(|old| old.is_admission() && signed.replaced().contains(&old.id));
    let before = before.map(|old| Described::from(*old));
    let after = Described::from(signed);
    let (mut old, new) =
        (before.as_ref().map(Described::content).unwrap_or_default(), after.content());
    // Gateways recognise a removed region by the description in its removal.
    if let Content::Removed(Some(description)) = &signed.entry.content {
        let mut admission = signed.clone();
        admission.entry.content = Content::Member(description.clone());
        old = Described::from(&admission).content();
    }
    let inherited = before.as_ref().map(|old| old.lifts.as_slice()).unwrap_or_default();
    let lifted = after.lifts.iter().filter(|id| !inherited.contains(id)).map(|id| undoes(id, base));
    let ended = inherited.iter().filter(|id| !after.lifts.contains(id)).map(|id| undoes(id, base));
    let goes = old.iter().filter(|line| !new.contains(line)).cloned().chain(ended);
    let comes = new.iter().filter(|line| !old.contains(line)).cloned().chain(lifted);
    let rest = before
        .as_ref()
        .filter(|_| signed.is_admission())
        .map(|old| ("the rest", format!("as in admission {} of {}", short(&old.id), old.made)));
    let marked = |mark: char| move |(name, value): Line| format!("{mark} {name:<11} {value}");
    let lines = after.heading().into_iter().map(marked(' '));
    let lines = lines.chain(goes.map(marked('-'))).chain(comes.map(marked('+')));
    lines.chain(rest.into_iter().chain(after.signatures()).map(marked(' '))).collect()
}

/// Returns the line for a lifted entry, with its content if that is among `known`.
fn undoes(id: &str, known: &[&SignedEntry]) -> Line {
    let Some(lifted) = known.iter().find(|signed| signed.id.to_string() == id) else {
        return ("undoes", format!("removal or revocation {}", short(id)));
    };
    let content = Described::from(*lifted).content().into_iter();
    let content: String = content.map(|(name, value)| format!(", {name} {value}")).collect();
    ("undoes", format!("{} {}{content}", lifted.entry.content.kind(), short(id)))
}

fn short(digits: &str) -> String {
    digits.chars().take(DIGITS_SHOWN).collect()
}
