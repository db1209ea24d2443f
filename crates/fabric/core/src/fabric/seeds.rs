//! The regions behind the configured seeds, and their notices about sites. Both outlast a restart.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{Config, Endpoint, ExpectedRegion, RegionId, SpokeNotice, model::sites::SeedAgreement};

/// The seeds at which a gateway of another region has answered.
///
/// Limit: one entry for each configured seed.
#[derive(Debug, Default)]
pub(crate) struct Seeds {
    known: BTreeMap<Endpoint, Seed>,
    /// True if the seeds have agreed that our region is a site, and none has contradicted since.
    has_agreed: bool,
}

#[derive(Debug)]
struct Seed {
    region: RegionId,
    /// Its last notice, which is empty if it is not our hub; `None` until it has sent one.
    notice: Option<SpokeNotice>,
    /// True if the notice is from a link that is up.
    is_current: bool,
}

impl Seeds {
    /// Forgets the seeds that are no longer configured.
    pub(crate) fn reconfigure(&mut self, config: &Config) {
        self.known.retain(|endpoint, _| config.seeds.contains(endpoint));
    }

    /// Notes the region of the gateway that has answered at a seed.
    pub(crate) fn on_answered(&mut self, endpoint: &Endpoint, region: &RegionId, config: &Config) {
        if *region == config.region || !config.seeds.contains(endpoint) {
            self.known.remove(endpoint);
        } else if self.known.get(endpoint).is_none_or(|seed| seed.region != *region) {
            let seed = Seed { region: region.clone(), notice: None, is_current: false };
            self.known.insert(endpoint.clone(), seed);
        }
    }

    /// Takes the notices of the seeds that have a link.
    pub(crate) fn follow<'a>(&mut self, notice_at: impl Fn(&Endpoint) -> Option<&'a SpokeNotice>) {
        let mut current = BTreeMap::new();
        for (endpoint, seed) in &mut self.known {
            let notice = notice_at(endpoint);
            seed.is_current = notice.is_some();
            let Some(notice) = notice else { continue };
            // A site only repeats what its own seeds have sent.
            let is_hub = !notice.spokes.contains(&seed.region);
            seed.notice = Some(if is_hub { notice.clone() } else { SpokeNotice::default() });
            current.insert(seed.region.clone(), seed.notice.clone());
        }
        // A gateway that is gone for good would otherwise keep its region's old patterns in force.
        for seed in self.known.values_mut().filter(|seed| !seed.is_current) {
            if let Some(notice) = current.get(&seed.region) {
                seed.notice.clone_from(notice);
            }
        }
    }

    /// Decides whether our region is a site. To become one without a declaration, it needs the
    /// notices of all seeds, because the fastest would otherwise decide alone.
    pub(crate) fn agree(&mut self, config: &Config, has_heard_all: bool) -> SeedAgreement {
        self.has_agreed = config.spokes.is_empty()
            && self.all_name(&config.region)
            && (self.has_agreed || config.is_site || has_heard_all);
        if !self.has_agreed {
            return SeedAgreement::default();
        }
        // The first patterns decide what links carry, so they should not be old ones.
        let mut seeds: Vec<&Seed> = self.known.values().collect();
        seeds.sort_by_key(|seed| !seed.is_current);
        let notices = seeds.into_iter().filter_map(|seed| seed.notice.as_ref());
        let mut patterns: Vec<_> = notices.map(|notice| notice.spokes.clone()).collect();
        patterns.dedup();
        SeedAgreement { patterns, regions: self.regions() }
    }

    /// Returns true if there are notices, and each of them names this region as a site.
    pub(crate) fn all_name(&self, region: &RegionId) -> bool {
        self.notices().next().is_some()
            && self.notices().all(|notice| notice.spokes.contains(region))
    }

    /// Returns the seeds in other regions whose notice is not known.
    pub(crate) fn without_notice(&self) -> impl Iterator<Item = &Endpoint> {
        self.known.iter().filter(|(_, seed)| seed.notice.is_none()).map(|(endpoint, _)| endpoint)
    }

    pub(crate) fn notices(&self) -> impl Iterator<Item = &SpokeNotice> {
        self.known.values().filter_map(|seed| seed.notice.as_ref())
    }

    pub(crate) fn regions(&self) -> BTreeSet<RegionId> {
        self.known.values().map(|seed| seed.region.clone()).collect()
    }

    pub(crate) fn has_region(&self, region: &RegionId) -> bool {
        self.known.values().any(|seed| seed.region == *region)
    }

    /// Adds its seeds to the stored form of a region, with their notice if all seeds have agreed.
    pub(crate) fn store(&self, stored: &mut ExpectedRegion) {
        for (endpoint, seed) in self.known.iter().filter(|(_, seed)| seed.region == stored.region) {
            stored.seeds.insert(endpoint.clone());
            if let Some(notice) = seed.notice.as_ref().filter(|_| self.has_agreed) {
                stored.agreed_sites = Some(notice.spokes.clone());
            }
        }
    }

    /// Takes the seeds of a stored region that are still configured, and have not answered yet.
    pub(crate) fn restore(&mut self, stored: &ExpectedRegion, config: &Config) {
        for endpoint in config.seeds.iter().filter(|seed| stored.seeds.contains(seed)) {
            let spokes = stored.agreed_sites.clone();
            let notice = spokes.map(|spokes| SpokeNotice { spokes, spread: Duration::ZERO });
            self.has_agreed |= notice.is_some();
            let seed = Seed { region: stored.region.clone(), notice, is_current: false };
            self.known.entry(endpoint.clone()).or_insert(seed);
        }
    }
}
