//! The rules that map certificates to regions and gateways.

use std::collections::{BTreeMap, BTreeSet};

use rustls::pki_types::CertificateDer;

use crate::certificate::Leaf;
use crate::error::IdentityError;
use crate::peer::PeerIdentity;

const SCHEME: &str = "antiphon://";

/// The most names of a certificate that an error lists.
const NAMES_SHOWN_MAX: usize = 8;

/// The use of a certificate's Common Name to identify a region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CommonName {
    /// Never used (RFC 9525 forbids it for host names).
    #[default]
    Ignored,
    /// Compared with the configured DNS names if no alternative name of the certificate matches.
    LastResort,
}

/// The rules for certificates that have only a URI to show that they belong to a gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UriRules {
    /// The regions in which a URI is always enough, even if other gateways there are named by host.
    pub regions: BTreeSet<String>,
    /// True if a URI admits no region that the configuration and the list of regions lack.
    pub refuses_unnamed: bool,
}

/// The rules that map certificates to members of this fabric.
///
/// The first rule that applies decides:
/// 1. A URI name `antiphon://<fabric>/<region>` or `antiphon://<fabric>/<region>/<gateway>`. A
///    certificate is rejected if it has two different ones for our fabric, or if all its URI names
///    belong to other fabrics. Its other names do not matter then.
/// 2. A DNS name that is configured for a region. Case is ignored, and wildcards never match. A
///    certificate with names of two regions is rejected.
/// 3. The Common Name, if enabled, compared with the same configured names.
///
/// A configured name with `*` is a pattern. It counts only for certificates that a CA of its region
/// has issued, so only [`TrustBundle::identify`](crate::TrustBundle::identify) applies it.
///
/// A URI is only a claim. [`TrustBundle::verify_member`](crate::TrustBundle::verify_member) decides
/// whether it admits the holder.
#[derive(Clone, Debug)]
pub struct Names {
    fabric: String,
    /// The region of each DNS name. The DNS names are in lower case.
    regions: BTreeMap<String, String>,
    /// The names with `*`, each with its region.
    patterns: Vec<(String, String)>,
    common_name: CommonName,
    pub(crate) uris: UriRules,
}

/// The reason why a mapping of names is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NamesError {
    /// A fabric or region has an invalid name.
    #[error(
        "{name:?} is not a valid {what} name: expected 1 to 63 characters out of A-Z a-z 0-9 - _"
    )]
    BadName {
        /// `fabric` or `region`.
        what: &'static str,
        /// The invalid name.
        name: String,
    },
    /// The same DNS name is configured for two regions.
    #[error("{dns_name} is configured for both {first} and {second}")]
    SharedName {
        /// The DNS name.
        dns_name: String,
        /// One of the regions.
        first: String,
        /// The other region.
        second: String,
    },
}

impl Names {
    /// Creates the rules for the members of `fabric`.
    ///
    /// `regions` contains the DNS names of each region. It is needed only for regions whose
    /// certificates contain no URI.
    ///
    /// Returns an error if a name is invalid, or if two regions have the same DNS name.
    pub fn new(
        fabric: &str,
        regions: &BTreeMap<String, Vec<String>>,
        common_name: CommonName,
    ) -> Result<Self, NamesError> {
        let bad_name = |what, name: &str| NamesError::BadName { what, name: name.to_owned() };
        if !is_name(fabric) {
            return Err(bad_name("fabric", fabric));
        }
        let mut by_dns_name = BTreeMap::<String, String>::new();
        let mut patterns = Vec::new();
        for (region, dns_names) in regions {
            if !is_name(region) {
                return Err(bad_name("region", region));
            }
            for dns_name in dns_names {
                if dns_name.contains('*') {
                    patterns.push((dns_name.clone(), region.clone()));
                    continue;
                }
                let known = by_dns_name.insert(dns_name.to_ascii_lowercase(), region.clone());
                if let Some(first) = known.filter(|first| first != region) {
                    let (dns_name, second) = (dns_name.clone(), region.clone());
                    return Err(NamesError::SharedName { dns_name, first, second });
                }
            }
        }
        Ok(Self {
            fabric: fabric.to_owned(),
            regions: by_dns_name,
            patterns,
            common_name,
            uris: UriRules::default(),
        })
    }

    /// Returns these names with other rules for URIs.
    #[must_use]
    pub fn with_uri_rules(self, uris: UriRules) -> Self {
        Self { uris, ..self }
    }

    /// Returns the name of the fabric.
    #[must_use]
    pub fn fabric(&self) -> &str {
        &self.fabric
    }

    /// Returns the region and gateway that a certificate identifies. Does not verify the
    /// certificate: its chain must be verified before.
    ///
    /// Returns an error if no name identifies a region, if several regions are identified, or if
    /// the certificate belongs to another fabric.
    pub fn identify(&self, leaf: &CertificateDer<'_>) -> Result<PeerIdentity, IdentityError> {
        self.identify_leaf(&Leaf::parse(leaf)?)
    }

    /// Returns the identity in a certificate that is already parsed; see
    /// [`identify`](Self::identify).
    pub fn identify_leaf(&self, leaf: &Leaf) -> Result<PeerIdentity, IdentityError> {
        if let Some(identity) = self.by_uri(&leaf.uris)? {
            return Ok(identity);
        }
        for hosts in self.hosts_of(leaf) {
            if let Some(identity) = self.by_dns_name(hosts)? {
                return Ok(identity);
            }
        }
        Err(unknown_region(leaf))
    }

    /// Returns the DNS names of a certificate, and then its Common Names if they count.
    pub fn hosts_of<'a>(&self, leaf: &'a Leaf) -> impl Iterator<Item = &'a [String]> + use<'a> {
        let common = (self.common_name == CommonName::LastResort).then_some(&*leaf.common_names);
        std::iter::once(&*leaf.dns_names).chain(common)
    }

    /// Returns the region for which exactly this DNS name is configured.
    pub(crate) fn region_of(&self, dns_name: &str) -> Option<&str> {
        self.regions.get(&dns_name.to_ascii_lowercase()).map(String::as_str)
    }

    /// Returns true if a DNS name or a pattern is configured for this region.
    #[must_use]
    pub fn has_region(&self, region: &str) -> bool {
        self.regions.values().any(|named| named == region)
            || self.patterns().any(|(_, named)| named == region)
    }

    /// Returns true if a DNS name or a pattern is configured for any region.
    pub(crate) fn has_hosts(&self) -> bool {
        !self.regions.is_empty() || !self.patterns.is_empty()
    }

    /// Returns each pattern with its region.
    pub(crate) fn patterns(&self) -> impl Iterator<Item = (&str, &str)> {
        self.patterns.iter().map(|(pattern, region)| (pattern.as_str(), region.as_str()))
    }

    pub(crate) fn by_uri(&self, uris: &[String]) -> Result<Option<PeerIdentity>, IdentityError> {
        let mut ours = None;
        let mut foreign = None;
        for uri in uris.iter().filter(|uri| has_our_scheme(uri)) {
            let (fabric, identity) =
                parse_uri(uri).ok_or_else(|| IdentityError::MalformedUri { uri: uri.clone() })?;
            if fabric == self.fabric {
                keep_single(&mut ours, identity)?;
            } else {
                foreign = Some(fabric);
            }
        }
        match (ours, foreign) {
            (Some(identity), _) => Ok(Some(identity)),
            (None, Some(fabric)) => Err(IdentityError::WrongFabric {
                presented: fabric.to_owned(),
                expected: self.fabric.clone(),
            }),
            (None, None) => Ok(None),
        }
    }

    fn by_dns_name(&self, dns_names: &[String]) -> Result<Option<PeerIdentity>, IdentityError> {
        let mut found = None;
        for name in dns_names {
            if let Some(region) = self.region_of(name) {
                let identity = PeerIdentity { region: region.to_owned(), gateway: None };
                keep_single(&mut found, identity)?;
            }
        }
        Ok(found)
    }
}

/// Returns true if `text` can name a fabric, region or gateway. Such a name is also valid as a path
/// segment, a NATS token and a label.
pub(crate) fn is_name(text: &str) -> bool {
    (1..=63).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_')
}

/// Returns true if a DNS name of a certificate matches a name or a pattern, in which `*` matches any
/// characters. Case is ignored, and a wildcard in the certificate never matches.
pub(crate) fn matches(pattern: &str, dns_name: &str) -> bool {
    !dns_name.contains('*') && antiphon_wire::wildcard::matches_ignoring_case(pattern, dns_name)
}

pub(crate) fn unknown_region(leaf: &Leaf) -> IdentityError {
    IdentityError::UnknownRegion { presented: presented(leaf) }
}

fn keep_single(
    found: &mut Option<PeerIdentity>,
    identity: PeerIdentity,
) -> Result<(), IdentityError> {
    match found {
        Some(first) if *first != identity => {
            Err(IdentityError::Ambiguous { first: first.to_string(), second: identity.to_string() })
        }
        Some(_) | None => {
            *found = Some(identity);
            Ok(())
        }
    }
}

fn has_our_scheme(uri: &str) -> bool {
    uri.get(..SCHEME.len()).is_some_and(|scheme| scheme.eq_ignore_ascii_case(SCHEME))
}

fn parse_uri(uri: &str) -> Option<(&str, PeerIdentity)> {
    let mut segments = uri.get(SCHEME.len()..)?.split('/');
    let (fabric, region, gateway) = (segments.next()?, segments.next()?, segments.next());
    let good = is_name(fabric) && is_name(region) && gateway.is_none_or(is_name);
    if !good || segments.next().is_some() {
        return None;
    }
    let identity = PeerIdentity { region: region.to_owned(), gateway: gateway.map(str::to_owned) };
    Some((fabric, identity))
}

/// Lists the names in a certificate, for an error.
pub(crate) fn presented(leaf: &Leaf) -> String {
    let kinds = [("DNS", &leaf.dns_names), ("URI", &leaf.uris), ("CN", &leaf.common_names)];
    let names = kinds.iter().flat_map(|(kind, names)| {
        names.iter().map(move |name| format!("{kind}:{}", name.escape_debug()))
    });
    let shown: Vec<_> = names.take(NAMES_SHOWN_MAX).collect();
    if shown.is_empty() { "it has no names".to_owned() } else { shown.join(", ") }
}
