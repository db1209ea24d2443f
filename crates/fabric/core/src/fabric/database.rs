//! The adverts of all gateways. The newest version replaces older ones, and adverts expire unless
//! they are held or refreshed.

mod contents;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{origin_keys::OriginKeys, roster::Roster};
use crate::model::{
    advert::{Advert, AdvertDraft, AdvertKey, AdvertKind, Stamp},
    config::Periods,
    expiring_map::ExpiringMap,
    frame::OriginKey,
    id::{GatewayId, Incarnation, RegionId},
};

/// Kinds of advert kept here for each gateway. Hints are kept in another place. The few hubs
/// have one more, but most regions have no orders.
const KINDS: usize = 3;

/// Limit on all adverts kept here, in signed bytes.
const BYTES_MAX: usize = 64 << 20;

/// The link-state database.
///
/// Limits: `gateways_max` gateways, one advert of each kind for each, and [`BYTES_MAX`] in total.
/// An advert that is neither held nor refreshed expires after `expiry`, and its stamp is remembered
/// for twice as long. If there is no room, the region that uses the most space loses adverts, so no region can
/// keep another one out.
#[derive(Debug)]
pub(crate) struct Database {
    entries: BTreeMap<AdvertKey, Entry>,
    /// The stamps of expired adverts, by region. A peer that still has such an advert must not bring
    /// it back.
    buried: ExpiringMap<(RegionId, AdvertKey), Stamp>,
    /// The time when each entry expires, unless it is held then.
    deadlines: BTreeSet<(Duration, AdvertKey)>,
    /// The gateways that links lead to. Their adverts of these incarnations do not expire.
    held: BTreeMap<GatewayId, Incarnation>,
    /// A number that grows when an advert is added, changed or removed.
    changes: u64,
    /// The other regions that are expected, even without adverts.
    pub(crate) roster: Roster,
    /// The space that each region uses.
    regions: BTreeMap<RegionId, Share>,
    bytes: usize,
    keys: OriginKeys,
    /// True if an advert was removed to make room since the last call of `expire`.
    displaced: bool,
    gateways_max: usize,
    expiry: Duration,
    /// Our region. Its adverts are never removed to make room for others.
    ours: RegionId,
}

/// The space that one region uses.
#[derive(Debug, Default)]
struct Share {
    entries: usize,
    bytes: usize,
    gateways: BTreeSet<GatewayId>,
}

#[derive(Debug)]
struct Entry {
    advert: Advert,
    /// The time when the advert was last replaced by a newer one, or ceased to be held.
    refreshed: Duration,
}

/// The result of taking an advert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    /// The advert was known, or is older than the known one.
    Known,
    /// The advert is the known one, signed again with a later date.
    Renewed,
    /// The advert is newer and has the same content.
    Refreshed,
    /// The advert is newer and has different content.
    Changed,
    /// There is no room for the advert.
    Full,
}

impl Taken {
    /// Compares an advert with the known one of the same key.
    pub(crate) fn compare(new: &AdvertDraft, known: &AdvertDraft) -> Self {
        let is_later = (new.stamp, new.made) > (known.stamp, known.made);
        if new.region != known.region || !is_later {
            return Self::Known;
        }
        let same = new.content == known.content;
        if new.stamp == known.stamp {
            if same { Self::Renewed } else { Self::Known }
        } else if same {
            Self::Refreshed
        } else {
            Self::Changed
        }
    }
}

impl Database {
    pub(crate) fn new(ours: RegionId, gateways_max: usize, periods: &Periods) -> Self {
        Self {
            entries: BTreeMap::new(),
            buried: ExpiringMap::default(),
            deadlines: BTreeSet::new(),
            held: BTreeMap::new(),
            changes: 0,
            roster: Roster::new(gateways_max),
            regions: BTreeMap::new(),
            bytes: 0,
            keys: OriginKeys::new(gateways_max, periods.lifetime_max),
            displaced: false,
            gateways_max,
            expiry: periods.advert_expiry,
            ours,
        }
    }

    /// Changes the limit on gateways. Adverts beyond a lower limit stay until room is needed.
    pub(crate) fn set_limit(&mut self, gateways_max: usize) {
        self.gateways_max = gateways_max;
        self.roster.set_regions_max(gateways_max);
        self.keys.set_limit(gateways_max);
    }

    /// Returns the signed bytes of every gateway's topology.
    pub(crate) fn signed_topologies(&self) -> impl Iterator<Item = (&GatewayId, &bytes::Bytes)> {
        let topologies = self.entries.iter().filter(|(key, _)| key.kind == AdvertKind::Topology);
        topologies.map(|(key, entry)| (&key.gateway, &entry.advert.sealed))
    }

    /// Takes an advert if it is newer than the known one, and from the same region.
    pub(crate) fn take(&mut self, advert: &Advert, now: Duration) -> Taken {
        let key = advert.draft.key();
        let Some(entry) = self.entries.get(&key) else { return self.enter(key, advert, now) };
        let taken = Taken::compare(&advert.draft, &entry.advert.draft);
        if taken == Taken::Known {
            return taken;
        }
        let (before, after) = (entry.advert.sealed.len(), advert.sealed.len());
        let replaced = key_of(&entry.advert).filter(|old| key_of(advert) != Some(*old));
        if after > before && !self.make_room(&advert.draft.region, after - before) {
            return Taken::Full;
        }
        if let Some(replaced) = replaced {
            self.keys.retire(replaced, &advert.draft.region, now);
            self.keys.remove(replaced, &key.gateway);
        }
        self.add_key(advert);
        let Some(entry) = self.entries.get_mut(&key) else { return Taken::Full };
        self.bytes = self.bytes - before + after;
        if let Some(share) = self.regions.get_mut(&advert.draft.region) {
            share.bytes = share.bytes - before + after;
        }
        let same = taken != Taken::Changed;
        let restarted = entry.advert.draft.stamp.incarnation != advert.draft.stamp.incarnation;
        self.changes += u64::from(!same || restarted);
        let before = std::mem::replace(&mut entry.refreshed, now);
        // The content is copied only if it has changed.
        if same {
            entry.advert.draft.stamp = advert.draft.stamp;
            entry.advert.draft.made = advert.draft.made;
            entry.advert.sealed.clone_from(&advert.sealed);
        } else {
            entry.advert.clone_from(advert);
        }
        let mut due = (before + self.expiry, key);
        self.deadlines.remove(&due);
        due.0 = now + self.expiry;
        self.deadlines.insert(due);
        taken
    }

    fn add_key(&mut self, advert: &Advert) {
        if let Some(key) = key_of(advert) {
            self.keys.add(key, &advert.draft.gateway);
        }
    }

    fn enter(&mut self, key: AdvertKey, advert: &Advert, now: Duration) -> Taken {
        let buried = (advert.draft.region.clone(), key);
        // A lower incarnation may be a later run, whose gateway cannot learn of an expired advert.
        let Stamp { incarnation, version } = advert.draft.stamp;
        let is_buried = |old: &Stamp| incarnation == old.incarnation && version <= old.version;
        if self.buried.get(&buried, now).is_some_and(is_buried) {
            return Taken::Known;
        }
        let (_, key) = buried;
        let size = advert.sealed.len();
        while self.entries.len() >= self.gateways_max * KINDS {
            if !self.displace(&advert.draft.region, size) {
                return Taken::Full;
            }
        }
        if !self.make_room(&advert.draft.region, size) {
            return Taken::Full;
        }
        self.changes += 1;
        self.bytes += size;
        let share = self.regions.entry(advert.draft.region.clone()).or_default();
        share.entries += 1;
        share.bytes += size;
        share.gateways.insert(key.gateway.clone());
        self.add_key(advert);
        self.deadlines.insert((now + self.expiry, key.clone()));
        self.entries.insert(key, Entry { advert: advert.clone(), refreshed: now });
        Taken::Changed
    }

    /// Makes room for `more` bytes of a region. Returns false if there is not enough room.
    fn make_room(&mut self, region: &RegionId, more: usize) -> bool {
        while self.bytes + more > BYTES_MAX {
            if !self.displace(region, more) {
                return false;
            }
        }
        true
    }

    /// Removes a gateway of the region that uses the most space, if `region` would still use less
    /// than that. Returns true if a gateway was removed.
    fn displace(&mut self, region: &RegionId, more: usize) -> bool {
        let takes = |share: &Share| share.bytes + share.entries;
        let others =
            self.regions.iter().filter(|(other, _)| *other != region && **other != self.ours);
        let Some((largest, share)) = others.max_by_key(|(_, share)| takes(share)) else {
            return false;
        };
        if self.regions.get(region).map_or(0, takes) + more + KINDS >= takes(share) {
            return false;
        }
        let its = |(_, entry): &(&AdvertKey, &Entry)| entry.advert.draft.region == *largest;
        let last = self.entries.iter().rev().find(its).map(|(key, _)| key.gateway.clone());
        let Some(gateway) = last else { return false };
        self.forget(&gateway);
        self.displaced = true;
        true
    }

    /// Removes all adverts of a gateway.
    pub(crate) fn forget(&mut self, gateway: &GatewayId) {
        if let Some(region) = self.region_of(gateway).cloned() {
            self.roster.forget_gateway(&region, gateway);
        }
        let keys: Vec<AdvertKey> = self.of_gateway(gateway).map(|(key, _)| key.clone()).collect();
        keys.iter().for_each(|key| drop(self.remove(key)));
    }

    /// Returns the spokes of other hubs. The topology of a hub lists only its links with other regions.
    pub(crate) fn review_sites(&mut self) -> BTreeSet<RegionId> {
        let mut roster = std::mem::take(&mut self.roster);
        let sites = roster.recompute_sites_of_other_hubs(|site, hub| {
            let mut topologies = self.gateways_of(hub).filter_map(|it| self.topology(it));
            topologies
                .any(|(_, it)| self.gateways_of(site).any(|to| it.adjacencies.contains_key(to)))
        });
        self.roster = roster;
        sites
    }

    /// Returns the gateway and the region of each advert.
    pub(crate) fn gateways(&self) -> impl Iterator<Item = (&GatewayId, &RegionId)> {
        self.entries.iter().map(|(key, entry)| (&key.gateway, &entry.advert.draft.region))
    }

    /// Forgets the keys that the gateways of a region have replaced.
    pub(crate) fn forget_old_keys(&mut self, region: &RegionId) {
        self.keys.forget_retired(region);
    }

    /// Holds the adverts of exactly these gateways. Returns the gateways that are no longer held:
    /// their adverts expire from now on.
    pub(crate) fn hold(
        &mut self,
        gateways: BTreeMap<GatewayId, Incarnation>,
        now: Duration,
    ) -> Vec<GatewayId> {
        let mut released = std::mem::replace(&mut self.held, gateways);
        released.retain(|gateway, incarnation| self.held.get(gateway) != Some(incarnation));
        for gateway in released.keys() {
            let first = AdvertKey { gateway: gateway.clone(), kind: AdvertKind::Topology };
            let entries = self.entries.range_mut(first..);
            for (key, entry) in entries.take_while(|(key, _)| key.gateway == *gateway) {
                let before = std::mem::replace(&mut entry.refreshed, now);
                self.deadlines.remove(&(before + self.expiry, key.clone()));
                self.deadlines.insert((now + self.expiry, key.clone()));
            }
        }
        released.into_keys().collect()
    }

    /// Returns true if the adverts of this gateway are held.
    pub(crate) fn holds(&self, gateway: &GatewayId) -> bool {
        self.held.contains_key(gateway)
    }

    /// Returns true if an advert does not expire. Those of earlier incarnations are never held.
    pub(crate) fn is_held(&self, draft: &AdvertDraft) -> bool {
        self.held.get(&draft.gateway) == Some(&draft.stamp.incarnation)
    }

    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    /// Removes adverts that are neither held nor refreshed. Returns true if any advert was removed,
    /// now or earlier to make room.
    pub(crate) fn expire(&mut self, now: Duration) -> bool {
        let mut any = std::mem::take(&mut self.displaced);
        while self.deadlines.first().is_some_and(|(due, _)| *due <= now) {
            let Some((_, key)) = self.deadlines.pop_first() else { break };
            if !self.advert(&key).is_some_and(|advert| self.is_held(&advert.draft)) {
                self.bury(key, now);
                any = true;
            }
        }
        any
    }

    fn remove(&mut self, key: &AdvertKey) -> Option<Entry> {
        let entry = self.entries.remove(key)?;
        self.deadlines.remove(&(entry.refreshed + self.expiry, key.clone()));
        let region = &entry.advert.draft.region;
        let size = entry.advert.sealed.len();
        self.changes += 1;
        self.bytes -= size;
        if let Some(origin_key) = key_of(&entry.advert) {
            self.keys.remove(origin_key, &key.gateway);
        }
        let is_last = self.of_gateway(&key.gateway).next().is_none();
        if let Some(share) = self.regions.get_mut(region) {
            if is_last {
                share.gateways.remove(&key.gateway);
            }
            share.entries -= 1;
            share.bytes -= size;
            if share.entries == 0 {
                self.regions.remove(region);
            }
        }
        Some(entry)
    }

    fn bury(&mut self, key: AdvertKey, now: Duration) {
        let Some(entry) = self.remove(&key) else { return };
        let mut stamp = entry.advert.draft.stamp;
        // After a partition, the gateway returns with the very same advert.
        stamp.version = stamp.version.saturating_sub(1);
        self.buried.expire(now);
        if self.buried.len() < self.gateways_max * KINDS {
            let key = (entry.advert.draft.region, key);
            self.buried.insert(key, stamp, now + self.expiry * 2);
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        let due = self.deadlines.first().map(|(due, _)| *due);
        if self.displaced { Some(Duration::ZERO) } else { due }
    }

    pub(crate) fn adverts(&self) -> impl Iterator<Item = &Advert> {
        self.entries.values().map(|entry| &entry.advert)
    }

    pub(crate) fn adverts_by<'a>(
        &'a self,
        gateway: &'a GatewayId,
    ) -> impl Iterator<Item = &'a Advert> {
        self.of_gateway(gateway).map(|(_, entry)| &entry.advert)
    }

    /// Returns the regions that have adverts here.
    pub(crate) fn regions(&self) -> impl Iterator<Item = &RegionId> {
        self.regions.keys()
    }

    /// Returns the gateways of a region that have adverts here.
    pub(crate) fn gateways_of<'a>(
        &'a self,
        region: &RegionId,
    ) -> impl Iterator<Item = &'a GatewayId> + use<'a> {
        self.regions.get(region).into_iter().flat_map(|share| &share.gateways)
    }

    pub(crate) fn advert(&self, key: &AdvertKey) -> Option<&Advert> {
        self.entries.get(key).map(|entry| &entry.advert)
    }

    /// Returns the stamp of a gateway's advert of one kind.
    pub(crate) fn stamp(&self, gateway: &GatewayId, kind: AdvertKind) -> Option<Stamp> {
        self.get(gateway, kind).map(|entry| entry.advert.draft.stamp)
    }

    /// Returns the time when a gateway's advert of one kind was last refreshed.
    pub(crate) fn refreshed(&self, gateway: &GatewayId, kind: AdvertKind) -> Option<Duration> {
        self.get(gateway, kind).map(|entry| entry.refreshed)
    }

    /// Removes the chosen adverts. Returns true if there were
    /// any.
    pub(crate) fn forget_adverts(&mut self, chosen: impl Fn(&AdvertDraft) -> bool) -> bool {
        let drafts = self.adverts().map(|advert| &advert.draft).filter(|draft| chosen(draft));
        let keys: Vec<AdvertKey> = drafts.map(AdvertDraft::key).collect();
        keys.iter().for_each(|key| drop(self.remove(key)));
        !keys.is_empty()
    }

    /// Returns the region that advertises a gateway of this name.
    pub(crate) fn region_of(&self, gateway: &GatewayId) -> Option<&RegionId> {
        self.of_gateway(gateway).next().map(|(_, entry)| &entry.advert.draft.region)
    }

    /// Returns all adverts of a gateway.
    fn of_gateway<'a>(
        &'a self,
        gateway: &GatewayId,
    ) -> impl Iterator<Item = (&'a AdvertKey, &'a Entry)> {
        let first = AdvertKey { gateway: gateway.clone(), kind: AdvertKind::Topology };
        self.entries.range(first..).take_while(move |(key, _)| key.gateway == *gateway)
    }

    fn get(&self, gateway: &GatewayId, kind: AdvertKind) -> Option<&Entry> {
        self.entries.get(&AdvertKey { gateway: gateway.clone(), kind })
    }
}

/// Returns the key in a topology advert.
fn key_of(advert: &Advert) -> Option<OriginKey> {
    advert.draft.content.topology()?.origin_key
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;
    use crate::{AdvertContent, Topology};
    use bytes::Bytes;

    fn advert(gateway: &str, incarnation: u64, version: u64, broker: bool) -> Advert {
        let content = AdvertContent::Topology(Topology { broker, ..Topology::default() }.into());
        let draft = AdvertDraft {
            gateway: gateway.parse().unwrap(),
            region: "eu".parse().unwrap(),
            stamp: Stamp { incarnation: Incarnation(incarnation), version },
            made: None,
            content,
        };
        Advert { draft, sealed: Bytes::new() }
    }

    fn database() -> Database {
        Database::new("eu".parse().unwrap(), 1, &Periods::default())
    }

    #[test]
    fn the_newest_advert_wins_across_restarts() {
        let mut database = database();
        assert_eq!(database.take(&advert("a", 1, 9, true), at(0).mono), Taken::Changed);
        assert_eq!(database.take(&advert("a", 1, 8, false), at(0).mono), Taken::Known);
        assert_eq!(database.take(&advert("a", 2, 1, true), at(0).mono), Taken::Refreshed);
        assert_eq!(database.take(&advert("a", 1, 10, false), at(0).mono), Taken::Known);
        assert_eq!(database.take(&advert("a", 2, 2, false), at(0).mono), Taken::Changed);
    }

    #[test]
    fn a_later_date_renews_an_advert_but_cannot_change_it() {
        let mut database = database();
        let mut take = |broker, second| {
            let mut advert = advert("a", 1, 1, broker);
            advert.draft.made = Some(at(second).unix);
            database.take(&advert, at(0).mono)
        };
        assert_eq!([take(true, 5), take(true, 9)], [Taken::Changed, Taken::Renewed]);
        assert_eq!([take(true, 9), take(true, 7), take(false, 20)], [Taken::Known; 3]);
    }

    fn advert_of(region: &str, gateway: &str, bytes: usize) -> Advert {
        let mut advert = advert(gateway, 1, 1, true);
        advert.draft.region = region.parse().unwrap();
        advert.sealed = vec![0; bytes].into();
        advert
    }

    #[test]
    fn no_region_can_use_up_the_room_of_another() {
        for (gateways_max, bytes) in [(4, 100), (1000, BYTES_MAX / 11)] {
            let ours = "eu".parse().unwrap();
            let mut database = Database::new(ours, gateways_max, &Periods::default());
            let mut take = |region: &str, gateway: &str, bytes| {
                database.take(&advert_of(region, gateway, bytes), at(0).mono)
            };
            let names = (0..2000).map(|number| format!("ap-{number}"));
            let taken = names.filter(|name| take("ap", name, bytes) == Taken::Changed).count();
            assert!((10..=12).contains(&taken), "{taken}");
            assert_eq!(take("us", "us-1", bytes), Taken::Changed);
            assert_eq!(take("eu", "eu-2", bytes), Taken::Changed);
            assert_eq!(take("ap", "ap-0", bytes), Taken::Known);
            assert!(database.bytes <= BYTES_MAX && database.entries.len() <= gateways_max * KINDS);
            assert!(database.next_deadline() <= Some(Duration::ZERO));
            assert!(database.expire(at(0).mono), "the routes must be updated");
        }
    }

    #[test]
    fn adverts_that_are_not_refreshed_expire() {
        let mut database = database();
        database.take(&advert("a", 1, 1, true), at(0).mono);
        database.take(&advert("a", 1, 2, true), at(50).mono);
        assert_eq!(database.next_deadline(), Some(at(150).mono));
        assert!(!database.expire(at(149).mono));
        assert!(database.expire(at(150).mono));
    }

    #[test]
    fn held_adverts_expire_only_after_their_release() {
        let mut database = database();
        database.take(&advert("a", 2, 1, true), at(0).mono);
        database.take(&advert("b", 1, 1, true), at(0).mono);
        let held = ["a", "b"].map(|name| (name.parse().unwrap(), Incarnation(2)));
        database.hold(held.into(), at(0).mono);
        database.expire(at(500).mono);
        assert_eq!(database.adverts().count(), 1, "b is from an earlier incarnation");
        assert_eq!(database.next_deadline(), None);
        database.hold(BTreeMap::new(), at(500).mono);
        assert!(!database.expire(at(599).mono));
        assert!(database.expire(at(600).mono));
    }

    #[test]
    fn the_number_of_gateways_is_limited() {
        let mut database = database();
        database.take(&advert("a", 1, 1, true), at(0).mono);
        database.take(&advert("b", 1, 1, true), at(0).mono);
        database.take(&advert("c", 1, 1, true), at(0).mono);
        assert_eq!(database.take(&advert("d", 1, 1, true), at(0).mono), Taken::Full);
    }
}
