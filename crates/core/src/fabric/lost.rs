//! Regions that stopped advertising without leaving in order. They are expected back, so messages
//! for them are still counted, and dropped for lack of a route.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_wire::Collective;

use crate::model::{
    advert::{Offer, Topology},
    expected::ExpectedRegion,
    expiring_map::ExpiringMap,
    hints::NameList,
    id::{GatewayId, RegionId},
};

const HOUR_SECS: u64 = 3600;

/// Time for which a lost gateway or region is expected back: a long weekend. Cost: one that is
/// removed for good without a drain is reported for as long.
pub(crate) const LOST_FOR: Duration = Duration::from_secs(72 * HOUR_SECS);

/// Limit on the entries of each list that is kept for a lost region.
const ENTRIES_MAX: usize = 4096;

/// The last adverts of regions that are expected back.
///
/// Limits: `regions_max` regions, each for [`LOST_FOR`] and with lists of [`ENTRIES_MAX`]. A further
/// region displaces the one that has been lost for longest.
#[derive(Debug)]
pub(crate) struct LostRegions {
    regions: ExpiringMap<RegionId, LostRegion>,
    regions_max: usize,
}

/// The union of what the gateways of a lost region advertised last.
#[derive(Debug, Default)]
pub(crate) struct LostRegion {
    pub(crate) offer: Offer,
    /// The regions whose brokers were joined with its own.
    pub(crate) native: BTreeSet<RegionId>,
    pub(crate) gateways: BTreeSet<GatewayId>,
    /// When it is given up, on the monotonic clock.
    until: Duration,
}

/// The services that each region advertised last, before its hints expired.
pub(crate) type FormerServices = ExpiringMap<RegionId, BTreeMap<Collective, NameList>>;

impl LostRegion {
    /// Returns what one gateway has advertised.
    pub(crate) fn of(gateway: &GatewayId, topology: &Topology, offer: &Offer) -> Self {
        let (offer, native) = (offer.clone(), topology.native.clone());
        Self { offer, native, gateways: [gateway.clone()].into(), until: Duration::ZERO }
    }
}

impl LostRegions {
    pub(crate) fn new(regions_max: usize) -> Self {
        Self { regions: ExpiringMap::default(), regions_max }
    }

    pub(crate) fn set_limit(&mut self, regions_max: usize) {
        self.regions_max = regions_max;
    }

    /// Keeps the last adverts of a gateway that has fallen silent.
    pub(crate) fn add(&mut self, region: RegionId, last: LostRegion, heard: Duration) {
        self.keep(region, LostRegion { until: heard + LOST_FOR, ..last });
    }

    /// Keeps a region that was expected before a restart.
    pub(crate) fn restore(&mut self, expected: ExpectedRegion, now: Duration) {
        let ExpectedRegion { region, gateways, offer, native, hours } = expected;
        let until = now + Duration::from_secs(hours.saturating_mul(HOUR_SECS)).min(LOST_FOR);
        self.keep(region, LostRegion { offer, native, gateways, until });
    }

    /// Returns the regions in the form that survives a restart.
    pub(crate) fn expected(&self, now: Duration) -> impl Iterator<Item = ExpectedRegion> {
        self.regions.valid(now).map(move |(region, lost)| ExpectedRegion {
            region: region.clone(),
            gateways: lost.gateways.clone(),
            offer: lost.offer.clone(),
            native: lost.native.clone(),
            hours: lost.until.saturating_sub(now).as_secs().div_ceil(HOUR_SECS),
        })
    }

    fn keep(&mut self, region: RegionId, last: LostRegion) {
        let mut lost = self.regions.remove(&region).unwrap_or_default();
        extend(&mut lost.offer.collectives, last.offer.collectives);
        extend(&mut lost.offer.observed, last.offer.observed);
        extend(&mut lost.native, last.native);
        extend(&mut lost.gateways, last.gateways);
        lost.until = lost.until.max(last.until);
        lost.offer.events = last.offer.events.or(lost.offer.events);
        if self.regions.len() >= self.regions_max {
            self.regions.pop_first();
        }
        let until = lost.until;
        self.regions.insert(region, lost, until);
    }

    pub(crate) fn remove(&mut self, region: &RegionId) {
        self.regions.remove(region);
    }

    pub(crate) fn contains(&self, region: &RegionId) -> bool {
        self.regions.get(region, Duration::ZERO).is_some()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&RegionId, &LostRegion)> + Clone {
        self.regions.iter()
    }

    /// Gives up regions that have been lost for too long. Returns true if there were any.
    pub(crate) fn expire(&mut self, now: Duration) -> bool {
        let before = self.regions.len();
        self.regions.expire(now);
        self.regions.len() < before
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.regions.next_deadline()
    }
}

fn extend<T: Ord>(all: &mut BTreeSet<T>, more: BTreeSet<T>) {
    for entry in more {
        if all.len() < ENTRIES_MAX {
            all.insert(entry);
        }
    }
}
