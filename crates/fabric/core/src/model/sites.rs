//! The answer to the question which regions are sites, our own included.

use std::collections::BTreeSet;

use crate::model::{config::Config, id::RegionId, order::HaltSettings, spokes::Spokes};

/// The regions that are sites, as far as one gateway knows.
///
/// A region's own word counts only at that region: the other sources are hubs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sites {
    ours: RegionId,
    /// Our own sites, if this gateway is a hub.
    configured: Spokes,
    /// True if the configuration declares our region a site.
    is_declared: bool,
    agreement: SeedAgreement,
    of_other_hubs: BTreeSet<RegionId>,
}

/// The statement of a gateway's seeds that its region is a site. It is empty at other gateways.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SeedAgreement {
    /// The different patterns of the seeds. Each matches our region.
    pub(crate) patterns: Vec<Spokes>,
    /// The regions of the seeds.
    pub(crate) regions: BTreeSet<RegionId>,
}

impl Sites {
    /// Creates the knowledge of a gateway of this region that knows no site.
    pub(crate) fn none(ours: RegionId) -> Self {
        Self {
            ours,
            configured: Spokes::default(),
            is_declared: false,
            agreement: SeedAgreement::default(),
            of_other_hubs: BTreeSet::new(),
        }
    }

    pub(crate) fn new(config: &Config) -> Self {
        let mut sites = Self::none(config.region.clone());
        sites.reconfigure(config);
        sites
    }

    pub(crate) fn reconfigure(&mut self, config: &Config) {
        self.configured.clone_from(&config.spokes);
        self.is_declared = config.is_site;
    }

    /// Returns the sites that this gateway would know with other settings.
    pub(crate) fn under(&self, settings: HaltSettings<'_>) -> Self {
        Self { configured: settings.spokes.clone(), is_declared: settings.is_site, ..self.clone() }
    }

    /// Takes what our seeds agree on. Returns true if the patterns have changed.
    pub(crate) fn set_agreement(&mut self, agreement: SeedAgreement) -> bool {
        let has_changed = agreement.patterns != self.agreement.patterns;
        self.agreement = agreement;
        has_changed
    }

    pub(crate) fn set_of_other_hubs(&mut self, sites: BTreeSet<RegionId>) {
        self.of_other_hubs = sites;
    }

    /// Returns true if a region is a site.
    pub(crate) fn contains(&self, region: &RegionId) -> bool {
        if *region == self.ours {
            return self.is_declared || self.has_agreement();
        }
        self.configured.contains(region)
            || self.of_other_hubs.contains(region)
            || self.is_named_by_seeds(region)
    }

    /// Returns true if our region is a site, and is not meant to know this other one.
    pub(crate) fn is_apart(&self, region: &RegionId) -> bool {
        // A seed needs a link to contradict the others.
        self.is_named_by_seeds(region) && !self.agreement.regions.contains(region)
    }

    /// Returns true if our region is a site, and has the patterns of its hubs.
    pub(crate) fn has_agreement(&self) -> bool {
        !self.agreement.patterns.is_empty()
    }

    /// Returns the patterns that apply to our links: those of our hubs, or else our own.
    pub(crate) fn patterns(&self) -> &Spokes {
        self.agreement.patterns.first().unwrap_or(&self.configured)
    }

    /// Returns the patterns for the sites of this hub.
    pub(crate) const fn configured(&self) -> &Spokes {
        &self.configured
    }

    fn is_named_by_seeds(&self, region: &RegionId) -> bool {
        let separates = |spokes: &Spokes| spokes.separates(&self.ours, region);
        self.has_agreement() && self.agreement.patterns.iter().all(separates)
    }
}
