//! CAs that may issue certificates only for certain regions.

use std::collections::{BTreeMap, BTreeSet};

use crate::certificate::Fingerprint;

/// The CAs in the file of a region, by subject and key.
///
/// Such a file may also contain the CAs above the region's own one, as those of Puppet's CAs do, up
/// to a root that others share. A CA above another one of the file may issue certificates only
/// directly. Otherwise every CA below the root could act as this region.
#[derive(Clone, Debug)]
pub(super) struct FileCas {
    /// The CAs that are above no other one of the file. They may also issue certificates through
    /// CAs that are not in the file.
    lowest: BTreeSet<Fingerprint>,
    /// The CAs above these.
    upper: BTreeSet<Fingerprint>,
    /// The CAs that are known to issue the certificates of the region's gateways. For them, the files
    /// of other regions do not matter.
    pub(super) issuers: BTreeSet<Fingerprint>,
}

impl FileCas {
    /// Creates the rules for a file with these CAs, of which those in `upper` are above others.
    pub(super) fn new(
        cas: impl IntoIterator<Item = Fingerprint>,
        upper: BTreeSet<Fingerprint>,
    ) -> Self {
        let lowest = cas.into_iter().filter(|ca| !upper.contains(ca)).collect();
        Self { lowest, upper, issuers: BTreeSet::new() }
    }

    /// Returns true if a certificate comes from a CA of the file. `issuers` are the CA that issued
    /// it, followed by the CAs above that one.
    pub(super) fn have_issued(&self, issuers: &[Fingerprint]) -> bool {
        let mut issuers = issuers.iter().enumerate();
        let known = issuers.find(|(_, ca)| self.contains(ca));
        known.is_some_and(|(between, ca)| self.covers(ca, between))
    }

    /// Returns the CAs that are above no other one of the file.
    pub(super) fn lowest(&self) -> impl Iterator<Item = Fingerprint> {
        self.lowest.iter().copied()
    }

    /// Returns all CAs of the file, and the issuers below them.
    pub(super) fn all(&self) -> impl Iterator<Item = Fingerprint> {
        let below = self.issuers.iter().filter(|ca| !self.contains(ca));
        self.lowest.union(&self.upper).chain(below).copied()
    }

    /// Returns true if a CA may issue certificates with so many other CAs in between.
    fn covers(&self, ca: &Fingerprint, between: usize) -> bool {
        self.lowest.contains(ca) || (between == 0 && self.upper.contains(ca))
    }

    fn contains(&self, ca: &Fingerprint) -> bool {
        self.lowest.contains(ca) || self.upper.contains(ca)
    }
}

/// The CAs of each region. For a region without a file, every CA that is in no region's file may
/// issue certificates.
#[derive(Clone, Debug, Default)]
pub(super) struct RegionCas {
    /// The CAs in all files.
    listed: BTreeSet<Fingerprint>,
    /// The CAs that may issue certificates for each region.
    regions: BTreeMap<String, FileCas>,
}

impl RegionCas {
    /// Creates the rules from the file of each region.
    pub(super) fn new(mut regions: BTreeMap<String, FileCas>) -> Self {
        let mut files = BTreeMap::<Fingerprint, usize>::new();
        for ca in regions.values().flat_map(|file| file.lowest.union(&file.upper)) {
            *files.entry(*ca).or_default() += 1;
        }
        // A root above the CAs of several regions issues certificates for none of them.
        for file in regions.values_mut() {
            file.upper.retain(|ca| files.get(ca) == Some(&1) || file.issuers.contains(ca));
        }
        Self { listed: files.into_keys().collect(), regions }
    }

    /// Returns these rules with other files for some regions.
    pub(super) fn with<'a>(&self, files: impl Iterator<Item = (&'a String, &'a FileCas)>) -> Self {
        let mut regions = self.regions.clone();
        regions.extend(files.map(|(region, file)| (region.clone(), file.clone())));
        let mut all = Self::new(regions);
        all.listed.extend(&self.listed);
        all
    }

    /// Lets these CAs issue certificates only for the regions in whose files they are.
    pub(super) fn retire(&mut self, cas: Vec<Fingerprint>) {
        self.listed.extend(cas);
    }

    /// Returns true if the region has a file, and this CA of it may issue certificates.
    pub(super) fn binds(&self, ca: Fingerprint, region: &str) -> bool {
        self.regions.get(region).is_some_and(|file| file.contains(&ca))
    }

    /// Returns true if certificates for the region may come from these CAs: the issuer of the
    /// certificate, followed by the CAs above it.
    pub(super) fn may_issue_for(&self, issuers: &[Fingerprint], region: &str) -> bool {
        // An intermediate CA that is in no file belongs to the next CA above it that is in one.
        let issuer = issuers.iter().enumerate().find(|(_, ca)| self.is_bound(**ca));
        match (self.regions.get(region), issuer) {
            (Some(file), _) if issuers.first().is_some_and(|ca| file.issuers.contains(ca)) => {
                file.have_issued(issuers)
            }
            (Some(file), Some((between, ca))) => file.covers(ca, between),
            (Some(_), None) | (None, Some(_)) => false,
            (None, None) => true,
        }
    }

    /// Returns true if the region has a file.
    pub(super) fn has_region(&self, region: &str) -> bool {
        self.regions.contains_key(region)
    }

    /// Returns true if no CA is bound.
    pub(super) fn is_empty(&self) -> bool {
        self.listed.is_empty()
    }

    /// Returns true if the CA is in the file of a region.
    pub(super) fn is_bound(&self, ca: Fingerprint) -> bool {
        self.listed.contains(&ca)
    }

    /// Returns the regions that the CA may issue certificates for because it is in their files.
    pub(super) fn of(&self, ca: Fingerprint) -> impl Iterator<Item = &str> {
        let regions = self.regions.iter().filter(move |(_, file)| file.contains(&ca));
        regions.map(|(region, _)| region.as_str())
    }
}
