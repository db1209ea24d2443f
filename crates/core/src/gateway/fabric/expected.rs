//! The regions that this gateway expects after a restart. Without them, a request would look
//! complete while a region is lost.

use crate::{
    ExpectedRegion, Gateway,
    fabric::lost::{LostRegion, LostRegions},
};

impl Gateway {
    /// Returns the other regions that have not left in order, which the driver has to keep for the
    /// next start. Those that can be reached are among them, because they may be lost by then.
    #[must_use]
    pub fn expected_regions(&self) -> Vec<ExpectedRegion> {
        let (database, now) = (&self.fabric.database, self.now.mono);
        let mut all = LostRegions::new(usize::MAX);
        for expected in database.lost().expected(now) {
            all.restore(expected, now);
        }
        for (gateway, region, topology) in database.topologies() {
            if let Some(offer) = database.offer(gateway)
                && region != self.region()
                && topology.state.takes_frames()
            {
                all.add(region.clone(), LostRegion::of(gateway, topology, offer), now);
            }
        }
        all.expected(now).collect()
    }

    /// Counts the stored regions as lost, until their adverts arrive.
    pub(crate) fn on_regions_restored(&mut self, regions: Vec<ExpectedRegion>) {
        for expected in regions {
            if self.removed_regions().contains(&expected.region) {
                continue;
            }
            // Our region may have taken the name of another one.
            if expected.region != self.me.region && !self.fabric.database.knows(&expected.region) {
                self.fabric.database.lost_mut().restore(expected, self.now.mono);
            }
        }
    }
}
