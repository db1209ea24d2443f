//! The hints that all gateways advertise about their regions, indexed for look-ups.
//!
//! A gateway advertises its hints as a small *summary* and several *parts*, which contain the
//! filters. These adverts arrive separately. A missing filter would look as if its nodes did not
//! exist, so the hints of a collective count as complete only when all its filters have arrived,
//! from the same generation and incarnation as the summary.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::Collective;

use crate::model::hints::{CollectiveHints, Filter, Hints, HintsPart, IdentityHash};
use crate::{
    HINT_PARTS_MAX,
    fabric::{database::Taken, roster::LOST_FOR},
    model::{
        advert::{Advert, AdvertContent, AdvertDraft, AdvertKey, AdvertKind},
        expiring_map::ExpiringMap,
        id::{GatewayId, RegionId},
    },
};

/// The memory for a collective in a decoded summary and in its index, in bytes, without names.
const COLLECTIVE_BYTES: usize = 256;

/// The hints of all gateways, ours included.
///
/// Limits: `gateways_max` summaries, `bytes_max` bytes in total, and [`HINT_PARTS_MAX`] adverts
/// with filters for each gateway. At a limit, the region that uses the most space loses hints.
///
/// Hints are *held*, and do not expire, while links lead to their gateway. After that, a summary
/// that is not refreshed expires after `expiry`, together with its filters.
#[derive(Debug)]
pub(crate) struct HintStore {
    entries: BTreeMap<AdvertKey, StoredAdvert>,
    by_region: BTreeMap<RegionId, BTreeMap<GatewayId, GatewayHints>>,
    /// The last expired hints of each region, with their size in bytes. They show which nodes an
    /// absent region did not have. Limits: `gateways_max` regions, and another `bytes_max` bytes.
    last_expired: ExpiringMap<RegionId, (GatewayHints, u64)>,
    /// The total weight of all summaries and filters, in bytes.
    bytes: u64,
    bytes_max: u64,
    gateways_max: usize,
    expiry: Duration,
    /// The time at which [`Self::expire`] next has work. It may be early, but is never late.
    wake: Option<Duration>,
}

#[derive(Debug)]
struct StoredAdvert {
    advert: Advert,
    refreshed: Duration,
}

/// The hints of one gateway, put together from its adverts.
#[derive(Debug, Default)]
pub(crate) struct GatewayHints {
    /// True if the gateway can read the subscription lists of its brokers.
    pub(crate) monitors: bool,
    collectives: BTreeMap<Collective, AssembledCollectiveHints>,
}

/// The hints of one gateway about one collective.
#[derive(Debug)]
pub(crate) struct AssembledCollectiveHints {
    /// True if the gateway advertises complete hints and all its filters have arrived.
    pub(crate) complete: bool,
    pub(crate) hints: CollectiveHints,
    shards: Vec<Filter>,
}

impl HintStore {
    pub(crate) fn new(bytes_max: u64, gateways_max: usize, expiry: Duration) -> Self {
        Self {
            entries: BTreeMap::new(),
            by_region: BTreeMap::new(),
            last_expired: ExpiringMap::default(),
            bytes: 0,
            bytes_max,
            gateways_max,
            expiry,
            wake: None,
        }
    }

    /// Changes the limit on summaries. Those beyond a lower limit stay.
    pub(crate) fn set_gateways_max(&mut self, gateways_max: usize) {
        self.gateways_max = gateways_max;
    }

    /// Stores an advert with hints, if it is newer than the known one.
    pub(crate) fn store_if_newer(&mut self, advert: Advert, now: Duration) -> Taken {
        let key = advert.draft.key();
        let known = self.entries.get(&key).map(|entry| &entry.advert.draft);
        let taken = known.map_or(Taken::Changed, |known| Taken::compare(&advert.draft, known));
        if taken == Taken::Known {
            return taken;
        }
        if !self.evict_until_fits(&key, &advert) {
            return Taken::Full;
        }
        let (region, gateway) = (advert.draft.region.clone(), key.gateway.clone());
        self.wake = self.wake.or(Some(now + self.expiry));
        self.bytes += counted_bytes(&advert);
        if let Some(old) = self.entries.insert(key.clone(), StoredAdvert { advert, refreshed: now })
        {
            self.bytes = self.bytes.saturating_sub(counted_bytes(&old.advert));
        }
        if taken == Taken::Changed {
            self.rebuild_index(&region, &gateway);
        }
        taken
    }

    /// Makes room for an advert. Returns false if there is not enough room.
    fn evict_until_fits(&mut self, key: &AdvertKey, advert: &Advert) -> bool {
        if matches!(key.kind, AdvertKind::HintsPart(index) if index >= HINT_PARTS_MAX) {
            return false;
        }
        while !self.has_room(key, advert) {
            if !self.evict_from_largest_region(&advert.draft.region, counted_bytes(advert)) {
                return false;
            }
        }
        true
    }

    fn has_room(&self, key: &AdvertKey, advert: &Advert) -> bool {
        let before = self.entries.get(key).map(|entry| counted_bytes(&entry.advert));
        let gateways = || self.by_region.values().map(BTreeMap::len).sum::<usize>();
        let is_new_gateway = key.kind == AdvertKind::Hints && before.is_none();
        self.bytes - before.unwrap_or(0) + counted_bytes(advert) <= self.bytes_max
            && (!is_new_gateway || gateways() < self.gateways_max)
    }

    /// Removes the hints of one gateway of the region that uses the most space. Does nothing if
    /// `region` would use at least as much with `added_bytes` more, so that a region cannot grow
    /// at the expense of smaller ones. Returns true if hints were removed.
    fn evict_from_largest_region(&mut self, region: &RegionId, added_bytes: u64) -> bool {
        let mut taken: BTreeMap<&RegionId, u64> = BTreeMap::new();
        for entry in self.entries.values() {
            *taken.entry(&entry.advert.draft.region).or_default() +=
                counted_bytes(&entry.advert) + 1;
        }
        let newcomer = taken.remove(region).unwrap_or_default() + added_bytes + 1;
        let Some((largest, bytes)) = taken.into_iter().max_by_key(|(_, bytes)| *bytes) else {
            return false;
        };
        let is_of_largest =
            |(_, entry): &(&AdvertKey, &StoredAdvert)| entry.advert.draft.region == *largest;
        let last =
            self.entries.iter().rev().find(is_of_largest).map(|(key, _)| key.gateway.clone());
        let (Some(gateway), true) = (last, newcomer < bytes) else { return false };
        self.forget(&gateway);
        true
    }

    /// Removes all hints of a gateway.
    pub(crate) fn forget(&mut self, gateway: &GatewayId) {
        let gone: Vec<AdvertKey> =
            self.stored_adverts_by(gateway).map(|(key, _)| key.clone()).collect();
        for key in gone {
            if let Some(old) = self.entries.remove(&key) {
                self.bytes = self.bytes.saturating_sub(counted_bytes(&old.advert));
            }
        }
        for gateways in self.by_region.values_mut() {
            gateways.remove(gateway);
        }
        self.by_region.retain(|_, gateways| !gateways.is_empty());
    }

    /// Returns the region that advertises hints of a gateway with this name.
    pub(crate) fn region_of(&self, gateway: &GatewayId) -> Option<&RegionId> {
        self.stored_adverts_by(gateway).next().map(|(_, entry)| &entry.advert.draft.region)
    }

    pub(crate) fn adverts_by<'a>(
        &'a self,
        gateway: &'a GatewayId,
    ) -> impl Iterator<Item = &'a Advert> {
        self.stored_adverts_by(gateway).map(|(_, entry)| &entry.advert)
    }

    /// Returns all adverts with hints of a gateway.
    fn stored_adverts_by<'a>(
        &'a self,
        gateway: &GatewayId,
    ) -> impl Iterator<Item = (&'a AdvertKey, &'a StoredAdvert)> {
        self.entries
            .range(summary_advert_key(gateway)..)
            .take_while(move |(key, _)| key.gateway == *gateway)
    }

    /// Starts the expiry time of a gateway's hints, because links no longer lead to it.
    pub(crate) fn start_expiry_timer(&mut self, gateway: &GatewayId, now: Duration) {
        let entries = self.entries.range_mut(summary_advert_key(gateway)..);
        for (_, entry) in entries.take_while(|(key, _)| key.gateway == *gateway) {
            entry.refreshed = now;
            self.wake = self.wake.or(Some(now + self.expiry));
        }
    }

    /// Removes hints that are neither held nor refreshed.
    pub(crate) fn expire(&mut self, now: Duration, is_held: impl Fn(&AdvertDraft) -> bool) {
        if self.wake.is_none_or(|due| now < due) {
            return;
        }
        let expiry = self.expiry;
        let old = |entry: &StoredAdvert| entry.refreshed + expiry <= now;
        let summaries = |key: &&AdvertKey| key.kind == AdvertKind::Hints;
        let gone =
            self.entries.iter().filter(|(_, entry)| old(entry) && !is_held(&entry.advert.draft));
        let gone: Vec<GatewayId> =
            gone.map(|(key, _)| key).filter(summaries).map(|key| key.gateway.clone()).collect();
        for gateway in gone {
            self.keep_as_last_expired_hints(&gateway, now);
            if let Some(old) = self.entries.remove(&summary_advert_key(&gateway)) {
                self.bytes = self.bytes.saturating_sub(counted_bytes(&old.advert));
            }
        }
        let is_over = |entry: &StoredAdvert| {
            old(entry) && self.is_filter_part_without_summary(&entry.advert.draft)
        };
        let orphans = self.entries.iter().filter(|(_, entry)| is_over(entry));
        let orphans: Vec<AdvertKey> = orphans.map(|(key, _)| key.clone()).collect();
        for key in orphans {
            if let Some(old) = self.entries.remove(&key) {
                self.bytes = self.bytes.saturating_sub(counted_bytes(&old.advert));
            }
        }
        let entries = &self.entries;
        for gateways in self.by_region.values_mut() {
            gateways.retain(|gateway, _| entries.contains_key(&summary_advert_key(gateway)));
        }
        self.by_region.retain(|_, gateways| !gateways.is_empty());
        self.wake = self
            .entries
            .values()
            .map(|entry| entry.refreshed + expiry)
            .filter(|due| *due > now)
            .min();
    }

    /// Moves a gateway's expiring hints to `last_expired`. Hints without a reading of the brokers do not
    /// replace those that are already there.
    fn keep_as_last_expired_hints(&mut self, gateway: &GatewayId, now: Duration) {
        let bytes = self.adverts_by(gateway).map(counted_bytes).sum();
        let Some(region) = self.region_of(gateway).cloned() else { return };
        let Some(hints) = self.by_region.get_mut(&region).and_then(|all| all.remove(gateway))
        else {
            return;
        };
        self.last_expired.expire(now);
        let has_read = hints.collectives.values().any(|index| !index.hints.read.is_zero());
        if has_read || self.last_expired.get(&region, now).is_none() {
            self.last_expired.insert(region, (hints, bytes), now + LOST_FOR);
        }
        while self.last_expired.len() > self.gateways_max
            || self.last_expired.iter().map(|(_, (_, bytes))| bytes).sum::<u64>() > self.bytes_max
        {
            self.last_expired.pop_first();
        }
    }

    /// Returns the last hints of a region, if all its hints have expired.
    pub(crate) fn last_expired_hints(&self, region: &RegionId) -> Option<&GatewayHints> {
        let last_expired = self.last_expired.get(region, Duration::ZERO).map(|(hints, _)| hints);
        last_expired.filter(|_| !self.by_region.contains_key(region))
    }

    /// Returns the time when a summary may expire.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.wake
    }

    pub(crate) fn adverts(&self) -> impl Iterator<Item = &Advert> {
        self.entries.values().map(|entry| &entry.advert)
    }

    pub(crate) fn advert(&self, key: &AdvertKey) -> Option<&Advert> {
        self.entries.get(key).map(|entry| &entry.advert)
    }

    /// Returns true for a part with filters that its gateway's summary does not include, or whose
    /// gateway has no summary.
    pub(crate) fn is_filter_part_without_summary(&self, draft: &AdvertDraft) -> bool {
        matches!(draft.content.kind(), AdvertKind::HintsPart(index) if index >= self.filter_part_count(&draft.gateway))
    }

    /// Returns one part of a gateway's filters, and the time when it was last refreshed.
    pub(crate) fn filter_part_and_refresh_time(
        &self,
        gateway: &GatewayId,
        index: u16,
    ) -> Option<(&HintsPart, Duration)> {
        let key = AdvertKey { gateway: gateway.clone(), kind: AdvertKind::HintsPart(index) };
        let entry = self.entries.get(&key)?;
        let AdvertContent::HintsPart(part) = &entry.advert.draft.content else { return None };
        Some((part, entry.refreshed))
    }

    /// Returns the number of parts that a gateway's summary names.
    fn filter_part_count(&self, gateway: &GatewayId) -> u16 {
        let content =
            self.entries.get(&summary_advert_key(gateway)).map(|entry| &entry.advert.draft.content);
        if let Some(AdvertContent::Hints(hints)) = content { hints.parts } else { 0 }
    }

    /// Returns the hints of all gateways.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&RegionId, &GatewayId, &GatewayHints)> {
        self.by_region.iter().flat_map(move |(region, gateways)| {
            gateways.iter().map(move |(gateway, hints)| (region, gateway, hints))
        })
    }

    /// Returns the hints of one gateway.
    pub(crate) fn of_gateway(
        &self,
        region: &RegionId,
        gateway: &GatewayId,
    ) -> Option<&GatewayHints> {
        self.by_region.get(region)?.get(gateway)
    }

    /// Returns the hints of all gateways of a region.
    pub(crate) fn of_region(
        &self,
        region: &RegionId,
    ) -> impl Iterator<Item = (&GatewayId, &GatewayHints)> {
        self.by_region.get(region).into_iter().flatten()
    }

    /// Rebuilds the index of one gateway from its summary and the parts that belong to that
    /// summary.
    fn rebuild_index(&mut self, region: &RegionId, gateway: &GatewayId) {
        let Some(StoredAdvert { advert, .. }) = self.entries.get(&summary_advert_key(gateway))
        else {
            return;
        };
        let AdvertContent::Hints(hints) = &advert.draft.content else { return };
        let incarnation = advert.draft.stamp.incarnation;
        let part = |index| {
            let key = AdvertKey { gateway: gateway.clone(), kind: AdvertKind::HintsPart(index) };
            let draft = &self.entries.get(&key)?.advert.draft;
            let AdvertContent::HintsPart(part) = &draft.content else { return None };
            let is_current = draft.stamp.incarnation == incarnation;
            (is_current && part.generation == hints.generation).then_some(&**part)
        };
        let parts: Vec<&HintsPart> =
            (0..hints.parts.min(HINT_PARTS_MAX)).filter_map(part).collect();
        let hints = GatewayHints::new(hints, &parts);
        self.by_region.entry(region.clone()).or_default().insert(gateway.clone(), hints);
    }

    /// Returns the gateways of a region that advertise the service.
    pub(crate) fn gateways_advertising_service<'a>(
        &'a self,
        region: &RegionId,
        collective: &'a Collective,
        agent: &'a str,
    ) -> impl Iterator<Item = &'a GatewayId> {
        let gateways = self.of_region(region);
        let has = move |hints: &GatewayHints| {
            hints.get(collective).is_some_and(|index| index.hints.services.contains(agent))
        };
        gateways.filter(move |(_, hints)| has(hints)).map(|(gateway, _)| gateway)
    }
}

impl GatewayHints {
    fn new(hints: &Hints, parts: &[&HintsPart]) -> Self {
        let mut filters: BTreeMap<&Collective, BTreeMap<u16, &Filter>> = BTreeMap::new();
        let mut shards: BTreeMap<&Collective, u16> = BTreeMap::new();
        for slice in parts.iter().flat_map(|part| &part.slices) {
            shards.insert(&slice.collective, slice.shards);
            filters.entry(&slice.collective).or_default().insert(slice.shard, &slice.filter);
        }
        let index = |(collective, hints): (&Collective, &CollectiveHints)| {
            let wanted = shards.get(collective).copied().unwrap_or_default();
            let found = filters.get(collective);
            let all = found.map_or(0, BTreeMap::len) == usize::from(wanted)
                && (wanted == 0 || wanted.is_power_of_two())
                && (wanted > 0 || hints.identities == 0);
            // Use the filters only if all shards have arrived, because a look-up finds its shard by
            // position.
            let shards = found.filter(|_| all).into_iter().flat_map(BTreeMap::values);
            let shards = shards.map(|filter| (*filter).clone()).collect();
            let index = AssembledCollectiveHints {
                complete: hints.complete && all,
                hints: hints.clone(),
                shards,
            };
            (collective.clone(), index)
        };
        Self {
            monitors: hints.monitors,
            collectives: hints.collectives.iter().map(index).collect(),
        }
    }

    pub(crate) fn get(&self, collective: &Collective) -> Option<&AssembledCollectiveHints> {
        self.collectives.get(collective)
    }

    pub(crate) fn collectives(
        &self,
    ) -> impl Iterator<Item = (&Collective, &AssembledCollectiveHints)> {
        self.collectives.iter()
    }
}

impl AssembledCollectiveHints {
    /// Returns true if the collective may contain an identity. `false` is certain only if the hints
    /// are complete.
    pub(crate) fn may_contain(&self, identity: IdentityHash) -> bool {
        let shards = u16::try_from(self.shards.len()).unwrap_or_default();
        let shard = usize::from(identity.shard(shards));
        self.shards.get(shard).is_some_and(|filter| filter.may_hold(identity))
    }
}

fn summary_advert_key(gateway: &GatewayId) -> AdvertKey {
    AdvertKey { gateway: gateway.clone(), kind: AdvertKind::Hints }
}

/// Returns the bytes with which an advert counts towards the limit: its signed form plus its
/// decoded form.
fn counted_bytes(advert: &Advert) -> u64 {
    let decoded = match &advert.draft.content {
        AdvertContent::HintsPart(part) => {
            part.slices.iter().map(|slice| slice.filter.bytes().len() + 48).sum()
        }
        AdvertContent::Hints(hints) => {
            advert.sealed.len() + hints.collectives.len() * COLLECTIVE_BYTES
        }
        AdvertContent::Topology(_)
        | AdvertContent::Offer(_)
        | AdvertContent::Orders(_)
        | AdvertContent::SpokeLinks(_) => 0,
    };
    (advert.sealed.len() + decoded) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Incarnation, Stamp};

    const EXPIRY: Duration = Duration::from_secs(100);

    fn summary(region: &str, number: u32, bytes: usize) -> Advert {
        let draft = AdvertDraft {
            gateway: format!("{region}-{number}").parse().unwrap(),
            region: region.parse().unwrap(),
            stamp: Stamp { incarnation: Incarnation(1), version: bytes as u64 },
            made: None,
            content: AdvertContent::Hints(Hints::default().into()),
        };
        Advert { draft, sealed: vec![0; bytes].into() }
    }

    #[test]
    fn large_summaries_stay_within_the_limit_and_leave_room_for_other_regions() {
        let mut store = HintStore::new(100_000, 1024, EXPIRY);
        for number in 0..100 {
            store.store_if_newer(summary("xx", number, 100), Duration::ZERO);
        }
        for number in 0..100 {
            store.store_if_newer(summary("xx", number, 10_000), Duration::ZERO);
        }
        let kept: usize = store.entries.values().map(|entry| entry.advert.sealed.len()).sum();
        assert!((40_000..=50_000).contains(&kept), "{kept}");
        assert_eq!(store.store_if_newer(summary("us", 1, 5000), Duration::ZERO), Taken::Changed);
        store.expire(EXPIRY, |_| false);
        assert_eq!((store.entries.len(), store.bytes), (0, 0));
    }

    #[test]
    fn a_known_summary_may_grow_while_the_number_of_gateways_is_at_its_limit() {
        let mut store = HintStore::new(100_000, 1, EXPIRY);
        store.store_if_newer(summary("us", 1, 100), Duration::ZERO);
        assert_eq!(store.store_if_newer(summary("us", 1, 200), Duration::ZERO), Taken::Refreshed);
        assert_eq!(store.store_if_newer(summary("us", 2, 100), Duration::ZERO), Taken::Full);
    }
}
