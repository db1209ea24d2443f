//! The trust that the signed list of regions adds to a bundle, and takes from it.
//!
//! Each listed region has a bundle of its own, so that its entry cannot change which certificates
//! count for another region.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rustls::pki_types::{CertificateDer, UnixTime};

use super::regions::{FileCas, RegionCas};
use super::{Authority, Denied, Purpose, TrustBundle};
use crate::certificate::Fingerprint;
use crate::error::IdentityError;

/// The CAs of a listed region. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ListedCas {
    bundle: Arc<TrustBundle>,
    rules: FileCas,
}

/// All that the list of regions contains about one region.
#[derive(Clone, Debug, Default)]
pub struct ListedRegion {
    /// Its state.
    pub standing: Standing,
    /// Its CAs; `None`: the list has none that can be used.
    pub cas: Option<ListedCas>,
    /// The DNS names of its gateways. `*` matches any characters.
    pub names: Vec<String>,
    /// Its revoked gateways and certificates.
    pub denied: Denied,
}

/// The effect of the list on the trust in a region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Standing {
    /// The configured CAs and names apply.
    #[default]
    Configured,
    /// Only the listed CAs and names apply.
    Member,
    /// No certificate is accepted. The listed CAs and names only identify the region.
    Removed,
}

/// The listed regions.
#[derive(Debug, Default)]
pub(super) struct Listed {
    pub(super) regions: BTreeMap<String, ListedRegion>,
    /// The rules for the CAs of members. A CA of one region may be below that of another.
    pub(super) cas: RegionCas,
}

impl From<TrustBundle> for ListedCas {
    fn from(bundle: TrustBundle) -> Self {
        Self { rules: bundle.file_cas(), bundle: Arc::new(bundle) }
    }
}

impl ListedCas {
    pub(super) fn bundle(&self) -> &TrustBundle {
        &self.bundle
    }
}

impl TrustBundle {
    /// Returns this bundle of configured CAs together with the list of regions.
    ///
    /// The configured revocation lists also apply to listed CAs. A CA that only removed regions have
    /// no longer issues certificates for regions without a CA of their own, unless it is in `kept`.
    #[must_use]
    pub fn with_list(
        mut self,
        mut regions: BTreeMap<String, ListedRegion>,
        kept: &BTreeSet<Fingerprint>,
    ) -> Self {
        let with = |standing| {
            let all = regions.iter().filter(move |(_, listed)| listed.standing == standing);
            all.filter_map(|(name, listed)| Some((name, &listed.cas.as_ref()?.rules)))
        };
        let in_use: BTreeSet<_> = with(Standing::Member).flat_map(|(_, cas)| cas.all()).collect();
        let retired = with(Standing::Removed).flat_map(|(_, cas)| cas.lowest());
        let retired: Vec<_> =
            retired.filter(|ca| !in_use.contains(ca) && !kept.contains(ca)).collect();
        self.regions.retire(retired);
        let cas = self.regions.with(with(Standing::Member));
        if !self.revoked.is_empty() {
            for listed in regions.values_mut().filter_map(|region| region.cas.as_mut()) {
                let own = Arc::make_mut(&mut listed.bundle);
                own.revoked = self.revoked.for_cas(&own.anchors);
                own.revoked_cas = own.hierarchy().revoked(&own.revoked);
            }
        }
        self.listed = Arc::new(Listed { regions, cas });
        self
    }

    /// Returns the CAs of the list's members.
    pub fn listed_authorities(&self) -> impl Iterator<Item = Authority<'_>> {
        let members = self.listed.regions.values().filter(|it| it.standing == Standing::Member);
        members.flat_map(|listed| &listed.cas).flat_map(|cas| cas.bundle.authorities())
    }

    /// Returns true if a certificate of this region is revoked. `chain` begins with it.
    #[must_use]
    pub fn revokes(&self, region: &str, chain: &[CertificateDer<'_>], now: UnixTime) -> bool {
        chain.split_first().is_some_and(|chain| {
            self.verify_in(region, chain, now, Purpose::Statement) == Err(IdentityError::Revoked)
        })
    }

    pub(super) fn standing(&self, region: &str) -> Standing {
        self.listed.regions.get(region).map(|listed| listed.standing).unwrap_or_default()
    }
}
