//! Finds and advertises a sudden loss of our region's nodes.
//!
//! Only one gateway reads the brokers. Its siblings count by its hints, and hold the loss too, so that
//! the loss outlasts any one gateway.

use crate::{Gateway, fabric::hints::Count};

impl Gateway {
    /// Updates the loss that this gateway advertises.
    pub(crate) fn update_node_loss(&mut self) {
        if self.hints.counting.begin(self.now.mono) && self.config.hints.monitors {
            // The machines of a site are often just switched off.
            if self.may_be_site() {
                self.hints.census.reset(self.now);
            } else {
                self.follow_sibling_census();
            }
            // Readings also show the nodes behind a leaf connection, which go when it is removed.
            if !self.local.beacons.native_regions(&self.config).is_empty() {
                self.hints.census.discard_counts(self.now.mono);
            }
        }
        self.hints.census.expire(self.now);
        let loss = self.hints.census.loss().filter(|_| self.config.hints.monitors);
        if std::mem::replace(&mut self.local.troubles.node_loss, loss) != loss {
            self.adverts.wake();
        }
    }

    fn follow_sibling_census(&mut self) {
        let advertised = |gateway| self.adverts.database().topology(gateway)?.1.troubles.node_loss;
        let siblings = || self.adverts.live_siblings(&self.fabric.routes);
        if let Some(loss) = siblings().filter_map(|(gateway, _)| advertised(gateway)).max() {
            self.hints.census.adopt(loss, self.now);
        }
        let able = siblings().filter(|(_, hints)| hints.monitors && !self.hints.reads());
        let Some((reader, hints)) = able.min_by_key(|(gateway, _)| *gateway) else { return };
        if advertised(reader).is_some() {
            return;
        }
        let mut found = self.config.export.iter().map(|collective| hints.get(collective));
        let listed = found.clone().flatten().map(|index| index.hints.identities).max();
        let listed = listed.unwrap_or_default();
        self.hints.census.on_connected(listed, self.now);
        // Hints list the configured identities even if these are not connected.
        if self.config.hints.identities.is_empty()
            && found.all(|index| index.is_some_and(|index| index.hints.complete))
        {
            let at = self.now.mono.saturating_sub(self.config.hints.poll);
            self.hints.census.on_count(Count { nodes: listed, at }, self.now);
        }
    }
}
