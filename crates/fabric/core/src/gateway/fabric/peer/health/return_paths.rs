//! Estimates whether replies may have been lost, from the health of the peers through which they
//! can return.
//!
//! This is the fallback where replies are not counted (`parts/counting.rs`): for actions, and if a
//! gateway on the client's broker is not permitted to answer clients.
//!
//! A receipt shows only that the request has arrived. The replies may take another path. Suppose
//! that `eu-1` sends a request to `us-1`. The broker of `us` hands each reply to any of its
//! gateways, such as `us-2`, whose best route may lead through `eu-2`. If either of these two has
//! just died, it swallows replies until its links time out. That takes longer than a discovery, so
//! the client would end with too few nodes and no warning.
//!
//! Therefore the gateway watches its peers in three places: the destination region, its own region,
//! and the regions in which the route to the destination begins. Along with a discovery, it pings
//! each of them, except for a sole next hop, which the receipt shows to be alive. If one is
//! *overdue*, or its session has broken since the request was sent, the client doubts the region.
//!
//! The invariant is that a receipt alone never clears a region while a watched peer is overdue. The
//! result is still evidence, not proof, because the gateway sees only the health of its own peers.

use std::{collections::BTreeSet, time::Duration};

use super::HEARD_SLACK;
use crate::{
    GatewayId, Periods, RegionId,
    gateway::{
        fabric::peer::{Link, Peer},
        parts::view::FabricView,
    },
};

/// The time that other gateways get to avoid a peer whose silence they have noticed: their adverts
/// must spread, and one without another route must leave its queue groups.
const REROUTE_TIME: Duration = Duration::from_secs(2);

impl Peer {
    /// Returns true if the peer may have died, or its link may have stalled, while routes still led
    /// through it. `entered` is the time at which the request entered the fabric.
    fn may_have_stalled_since(&self, entered: Duration, periods: &Periods, now: Duration) -> bool {
        let Some(Link { health, .. }) = &self.link else {
            // The link broke after the request was sent. Any replies that the peer has buffered
            // arrive only if it resumes the session.
            return self.down_since.is_some_and(|down| entered < down);
        };
        if health.silent {
            // Our routes avoid the link at once, but replies follow the routes of other gateways.
            // These may have heard the peer up to one ping later, and so notice its silence later.
            let lag = health.pace(periods).ping + REROUTE_TIME;
            return health.suspected.is_some_and(|suspected| entered < suspected + lag);
        }
        // The link still counts as healthy. The peer is overdue anyway if it has not been heard
        // since the extra ping that went with the request, or for one and a half ping intervals.
        let has_missed_extra = health.last_heard() + HEARD_SLACK < entered
            && entered <= health.extra_ping + HEARD_SLACK;
        has_missed_extra || health.both_heard() + health.pace(periods).ping * 3 / 2 < now
    }
}

impl<'a> FabricView<'a> {
    /// Returns a peer that may delay or lose a region's replies to a request. `entered` is the time
    /// at which the request entered the fabric.
    pub(crate) fn overdue_gateway_on_return_path(
        self,
        region: &'a RegionId,
        entered: Duration,
        now: Duration,
    ) -> Option<&'a GatewayId> {
        self.gateways_on_return_paths(region).find(|gateway| {
            let peer = self.peers.get(gateway);
            peer.is_some_and(|peer| peer.may_have_stalled_since(entered, &self.config.periods, now))
                || self.peers.has_broken_since(gateway, entered)
        })
    }

    /// Returns the gateways through which a region's replies may return: its own, ours, and those
    /// in the regions of our next hops towards it.
    pub(crate) fn gateways_on_return_paths(
        self,
        region: &'a RegionId,
    ) -> impl Iterator<Item = &'a GatewayId> {
        let database = self.adverts.database();
        let hops = self.next_hops(region).into_iter().flatten();
        let between = hops.filter_map(|gateway| self.region_of(gateway));
        let regions: BTreeSet<_> = between.chain([region, self.region()]).collect();
        regions.into_iter().flat_map(|region| database.gateways_of(region))
    }

    pub(crate) fn next_hops(self, region: &RegionId) -> Option<&'a BTreeSet<GatewayId>> {
        Some(&self.fabric.routes.cached_table(self.region())?.route_to_region(region)?.next_hops)
    }
}
