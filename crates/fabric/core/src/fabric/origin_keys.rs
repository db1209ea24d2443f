//! The keys with which gateways sign what others carry for them, as their adverts announce them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::model::{
    expiring_map::ExpiringMap,
    frame::OriginKey,
    id::{GatewayId, RegionId},
};

/// The current and the replaced keys of all gateways.
///
/// Limits: a current key for each gateway in the database; as many replaced keys as the database
/// may have gateways.
#[derive(Debug)]
pub(super) struct OriginKeys {
    /// The gateways that advertise each key.
    current: BTreeMap<OriginKey, BTreeSet<GatewayId>>,
    /// Keys that gateways have replaced, with their regions.
    retired: ExpiringMap<(OriginKey, RegionId), ()>,
    gateways_max: usize,
    /// The longest lifetime of a frame. For so long, a replaced key still proves what was signed
    /// with it. A gateway has a new key after each restart.
    lifetime_max: Duration,
}

impl OriginKeys {
    pub(super) fn new(gateways_max: usize, lifetime_max: Duration) -> Self {
        Self {
            current: BTreeMap::new(),
            retired: ExpiringMap::default(),
            gateways_max,
            lifetime_max,
        }
    }

    pub(super) fn set_limit(&mut self, gateways_max: usize) {
        self.gateways_max = gateways_max;
    }

    pub(super) fn add(&mut self, key: OriginKey, gateway: &GatewayId) {
        self.current.entry(key).or_default().insert(gateway.clone());
    }

    pub(super) fn remove(&mut self, key: OriginKey, gateway: &GatewayId) {
        let Some(gateways) = self.current.get_mut(&key) else { return };
        gateways.remove(gateway);
        if gateways.is_empty() {
            self.current.remove(&key);
        }
    }

    /// Keeps a key that a gateway of this region has replaced by another one.
    pub(super) fn retire(&mut self, key: OriginKey, region: &RegionId, now: Duration) {
        self.retired.expire(now);
        if self.retired.len() >= self.gateways_max {
            self.retired.pop_first();
        }
        self.retired.insert((key, region.clone()), (), now + self.lifetime_max);
    }

    /// Forgets the keys that the gateways of a region have replaced.
    pub(super) fn forget_retired(&mut self, region: &RegionId) {
        let keys = self.retired.iter().filter(|((_, of), _)| of == region);
        for key in keys.map(|(key, ())| key.clone()).collect::<Vec<_>>() {
            self.retired.remove(&key);
        }
    }

    /// Returns the gateways that advertise this key.
    pub(super) fn gateways(&self, key: OriginKey) -> impl Iterator<Item = &GatewayId> {
        self.current.get(&key).into_iter().flatten()
    }

    /// Returns the regions whose gateways advertised this key until recently.
    pub(super) fn former_regions(
        &self,
        key: OriginKey,
        now: Duration,
    ) -> impl Iterator<Item = &RegionId> {
        let retired = self.retired.valid(now).filter(move |((old, _), ())| *old == key);
        retired.map(|((_, region), ())| region)
    }
}
