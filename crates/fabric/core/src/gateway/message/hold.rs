//! The time for which frames and receipts wait for a route.
//!
//! A lost link has to be dialled again, which takes a number of round trips. So the hold grows with
//! the distance of the region. A discovery does not wait for a site that has been away for longer than
//! that, because its client could not end early meanwhile.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::RequestId;

use crate::{
    Body, EndToEnd, RegionId,
    fabric::database::Database,
    gateway::{fabric::peer::Peer, message::Traffic, parts::view::FabricView},
};

/// Round trips that a frame waits for a route. A link needs about eight until it carries frames,
/// so there is time for a second attempt.
const TRIPS: u32 = 16;

/// The last round trip to each region with which a session has ended. Limit: the regions in the
/// database.
#[derive(Debug, Default)]
pub(crate) struct FormerTrips(BTreeMap<RegionId, Duration>);

impl FormerTrips {
    /// Keeps the round trip of a peer whose session ends.
    pub(crate) fn remember(&mut self, peer: &Peer, database: &Database) {
        if !peer.window().unloaded_round_trip().is_zero() {
            self.0.insert(peer.region().clone(), peer.window().unloaded_round_trip());
        }
        self.0.retain(|region, _| database.knows(region));
    }
}

impl Traffic {
    /// Returns the id of a discovery of our own clients, if it is not to wait for a route.
    pub(crate) fn discovery_for_away_site<'a>(
        &self,
        end: &'a EndToEnd,
        view: FabricView<'_>,
    ) -> Option<&'a RequestId> {
        let Body::Request(request) = &end.body else { return None };
        let is_ours = request.target.is_discovery() && end.creator == *view.me;
        (is_ours && view.away_for(&end.to)? > self.hold_for(&end.to, view))
            .then_some(&request.request)
    }

    /// Returns how long a frame for this region waits while there is no route.
    pub(crate) fn hold_for(&self, region: &RegionId, view: FabricView<'_>) -> Duration {
        let periods = &view.config.periods;
        if *region == view.me.region {
            return periods.hold;
        }
        let current =
            || view.peers.values().map(|peer| (peer.region(), peer.window().unloaded_round_trip()));
        let former = &self.former_trips.0;
        let direct = current().filter(|(its, _)| *its == region).map(|(_, trip)| trip).max();
        // A region without a link of its own may lie behind any other.
        let farthest = || current().map(|(_, trip)| trip).chain(former.values().copied()).max();
        let measured =
            direct.filter(|trip| !trip.is_zero()).or_else(|| former.get(region).copied());
        let trip = measured.or(direct).or_else(farthest).unwrap_or_default();
        (trip * TRIPS).min(periods.lifetime_max).max(periods.hold)
    }
}
