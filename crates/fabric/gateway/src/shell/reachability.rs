//! Logs when other regions become reachable or unreachable.

use std::collections::BTreeSet;

use antiphon_core::{Gateway, GatewayState, RegionId};

/// The other regions to which there was a route at the last update.
#[derive(Debug, Default)]
pub(super) struct Reach {
    table_version: u64,
    regions: BTreeSet<RegionId>,
}

impl Reach {
    /// Logs the regions that were gained or lost since the last update. While this
    /// gateway drains, it closes its links on purpose, so nothing is logged.
    pub(super) fn update(&mut self, core: &Gateway) {
        let leaving = matches!(core.state(), GatewayState::Draining | GatewayState::Left);
        if core.table_version() == self.table_version || leaving {
            return;
        }
        let Some(regions) = core.reachable() else { return };
        for region in self.regions.difference(&regions).filter(|region| !core.is_apart(region)) {
            if core.is_away(region) {
                tracing::info!(%region, "site away");
            } else {
                tracing::warn!(%region, "region lost: there is no working route to it");
            }
        }
        for region in regions.difference(&self.regions) {
            tracing::info!(%region, "region reachable");
        }
        self.table_version = core.table_version();
        self.regions = regions;
    }
}
