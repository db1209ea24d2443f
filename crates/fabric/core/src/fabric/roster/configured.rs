//! The regions that are expected because the configuration names them, or has a seed there.

use std::collections::{BTreeMap, BTreeSet};

use super::{Roster, RosterEntry};
use crate::{Config, RegionId, Spokes, fabric::seeds::Seeds};

impl Roster {
    /// Notes which regions the configuration has. Returns those that it has ceased to name.
    pub(crate) fn follow_config(&mut self, config: &Config, seeds: &Seeds) -> Vec<RegionId> {
        let mut removed = Vec::new();
        for (region, expected) in &mut self.regions {
            let is_seed = seeds.has_region(region);
            expected.was_seed |= is_seed;
            let was_named = expected.is_named;
            // The removal of an absent region is complete when its seeds are removed too.
            expected.is_named = config.named_regions.contains(region)
                || (was_named && is_seed && expected.absence.is_some());
            if was_named && !expected.is_named {
                removed.push(region.clone());
            }
        }
        removed
    }

    /// Keeps the patterns that these regions advertise for their sites.
    pub(crate) fn on_patterns(&mut self, patterns: BTreeMap<RegionId, Spokes>) {
        for (region, spokes) in patterns {
            if let Some(expected) = self.regions.get_mut(&region) {
                expected.advertised_sites = spokes;
            }
        }
    }

    /// Expects these named regions even if they have never joined, unless they are sites by the
    /// patterns of another hub.
    pub(crate) fn expect_named(&mut self, mut named: BTreeSet<&RegionId>, config: &Config) {
        for hub in self.regions.values().filter(|known| !known.advertised_sites.is_empty()) {
            named.retain(|region| {
                self.roles.is_data_centre(region) || !hub.advertised_sites.contains(region)
            });
        }
        self.regions.retain(|region, known| !known.is_only_named || named.contains(region));
        for region in named {
            if self.regions.len() < self.regions_max {
                let new = || RosterEntry { is_only_named: true, ..RosterEntry::default() };
                self.regions.entry(region.clone()).or_insert_with(new);
            }
            if let Some(known) = self.regions.get_mut(region).filter(|known| known.is_only_named) {
                // The region may have any of our collectives, so each request counts as missing it.
                known.offer.collectives.clone_from(&config.export);
            }
        }
    }

    /// Makes way for real knowledge of a region.
    pub(super) fn remove_if_only_named(&mut self, region: &RegionId) {
        if self.get(region).is_some_and(|known| known.is_only_named) {
            self.regions.remove(region);
        }
    }
}
