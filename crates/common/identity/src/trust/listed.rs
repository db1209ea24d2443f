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
use crate::names::Names;

/// The CAs of a listed region. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ListedCas {
    bundle: Arc<TrustBundle>,
    rules: FileCas,
    /// The CAs through which the certificates of its gateways lead to `bundle`.
    issuers: Option<Arc<TrustBundle>>,
}

/// All that the list of regions contains about one region.
#[derive(Clone, Debug, Default)]
pub struct ListedRegion {
    /// Its state.
    pub standing: Standing,
    /// Its CAs; `None`: the list has none that can be used.
    pub cas: Option<ListedCas>,
    /// The CAs that it had earlier.
    pub former_cas: Vec<Fingerprint>,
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
    /// The rules for regions that neither the list nor the configuration names.
    pub(super) unnamed: RegionCas,
}

impl From<TrustBundle> for ListedCas {
    fn from(bundle: TrustBundle) -> Self {
        Self { rules: bundle.file_cas(), bundle: Arc::new(bundle), issuers: None }
    }
}

impl ListedCas {
    /// Adds the CAs through which the certificates of the region's gateways lead to these.
    #[must_use]
    pub fn with_issuers(mut self, issuers: TrustBundle) -> Self {
        self.rules.issuers = issuers.authorities().map(|ca| ca.fingerprint).collect();
        Self { issuers: Some(Arc::new(issuers)), ..self }
    }

    /// Returns true if one of these CAs has signed a certificate.
    pub(super) fn have_signed(&self, certificate: &CertificateDer<'_>) -> bool {
        self.issuers.iter().chain([&self.bundle]).any(|cas| cas.signer_of(certificate).is_some())
    }

    pub(super) fn bundle(&self) -> &TrustBundle {
        &self.bundle
    }
}

impl TrustBundle {
    /// Returns this bundle of configured CAs together with the list of regions.
    ///
    /// The configured revocation lists also apply to listed CAs. A CA that only removed regions have
    /// no longer issues certificates for regions without a CA of their own, unless it is in `kept`.
    /// A CA that one member has or had issues none for regions that the configuration does not name,
    /// with the same exception.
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
        let mut in_use = BTreeMap::<Fingerprint, usize>::new();
        for ca in with(Standing::Member).flat_map(|(_, cas)| cas.all()) {
            *in_use.entry(ca).or_default() += 1;
        }
        let retired = with(Standing::Removed).flat_map(|(_, cas)| cas.lowest());
        let retired: Vec<_> =
            retired.filter(|ca| !in_use.contains_key(ca) && !kept.contains(ca)).collect();
        self.regions.retire(retired);
        let cas = self.regions.with(with(Standing::Member));
        let former = regions.values().flat_map(|listed| listed.former_cas.iter().copied());
        let removed = with(Standing::Removed).flat_map(|(_, cas)| cas.all());
        let bound = in_use.keys().copied().chain(former).chain(removed);
        let bound = bound.filter(|ca| in_use.get(ca) <= Some(&1) && !kept.contains(ca));
        let mut unnamed = self.regions.clone();
        unnamed.retire(bound.collect());
        if !self.revoked.is_empty() {
            for listed in regions.values_mut().filter_map(|region| region.cas.as_mut()) {
                let own = Arc::make_mut(&mut listed.bundle);
                own.revoked = self.revoked.for_cas(&own.anchors);
                own.revoked_cas = own.hierarchy().revoked(&own.revoked);
            }
        }
        self.listed = Arc::new(Listed { regions, cas, unnamed });
        self
    }

    /// Rejects all regions that are not members of the list, except `own`.
    #[must_use]
    pub fn without_unlisted(self, own: &str) -> Self {
        Self { only_unlisted: Some(own.to_owned()), ..self }
    }

    /// Returns true if the list leaves a region to the configuration, and that does not name it.
    pub(super) fn is_unnamed(&self, region: &str, names: &Names) -> bool {
        !self.listed.regions.is_empty()
            && !self.regions.has_region(region)
            && !names.has_region(region)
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
            let verified = self.verify_in((region, &self.regions), chain, now, Purpose::Statement);
            verified == Err(IdentityError::Revoked)
        })
    }

    /// Returns the effect of the list on the trust in a region.
    #[must_use]
    pub fn standing(&self, region: &str) -> Standing {
        self.listed.regions.get(region).map(|listed| listed.standing).unwrap_or_default()
    }
}
