//! The other regions that have joined. They stay here after their adverts have expired, so that
//! messages for them are still counted. `gateway/fabric/expected.rs` decides about their states.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{
    Absence, AbsenceCause, ExpectedRegion, GatewayId, Offer, RegionId,
    model::expiring_map::ExpiringMap,
};

const HOUR_SECS: u64 = 3600;

/// Time for which a lost gateway, or a lost region that is not a member, is expected back: a long
/// weekend.
pub(crate) const LOST_FOR: Duration = Duration::from_secs(72 * HOUR_SECS);

/// The expected regions.
///
/// Limit: `regions_max`. A further region displaces an absent one, first the spokes of other hubs.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    pub(crate) regions: BTreeMap<RegionId, Expected>,
    pub(crate) regions_max: usize,
    /// The regions that an operator has just forgotten, with the date of their last advert. Peers still
    /// hold those adverts.
    pub(crate) forgotten: ExpiringMap<RegionId, Option<Duration>>,
    /// The spokes of other hubs, each with one of its hubs. They stay here when they restart or are
    /// forgotten, and are stored, because their lifts would otherwise end halts. Limit: `regions_max`.
    /// Beyond it, each review removes those that are no longer expected.
    pub(super) sites: BTreeMap<RegionId, RegionId>,
    /// The time from which the hub has lost all its sites together, since 1970-01-01 UTC.
    pub(crate) outage: Option<Duration>,
    /// The time of the next review, even if no route changes.
    pub(crate) due: Option<Duration>,
}

/// One region. See [`ExpectedRegion`] for the fields that it shares with that.
#[derive(Debug, Default)]
pub(crate) struct Expected {
    pub(crate) gateways: BTreeSet<GatewayId>,
    pub(crate) offer: Offer,
    pub(crate) native: BTreeSet<RegionId>,
    pub(crate) hubs: BTreeSet<RegionId>,
    pub(crate) absence: Option<Absence>,
    /// True while a hub that this gateway reaches advertises the absence.
    pub(crate) is_claimed: bool,
    /// When this process saw the absence begin. Its date follows a clock that is corrected.
    pub(crate) began: Option<crate::Now>,
    /// When an absent region is given up unless it is a member, on the monotonic clock.
    pub(crate) until: Duration,
    /// The time until which its last refused link counts, on the monotonic clock.
    pub(crate) refused_until: Duration,
}

impl Roster {
    /// Returns the entry of a region, which may be new. Returns `None` if there is no room.
    pub(crate) fn enter(&mut self, region: &RegionId) -> Option<&mut Expected> {
        if self.regions.len() >= self.regions_max && !self.regions.contains_key(region) {
            let rank = |it: &Expected| (it.hubs.is_empty(), it.absence.map(|it| it.since));
            let displaced = self.absent().min_by_key(|(_, it)| rank(it))?.0.clone();
            self.regions.remove(&displaced);
        }
        Some(self.regions.entry(region.clone()).or_default())
    }

    /// Adds a region from the stored file or from a sibling. Of two absences, the later one counts.
    pub(crate) fn merge(&mut self, other: ExpectedRegion, unseen: Absence, now: Duration) {
        if let Some(hub) = other.hub_if_forgotten() {
            return drop(self.sites.insert(other.region.clone(), hub.clone()));
        }
        let ExpectedRegion { region, gateways, offer, native, hours, hubs, absence } = other;
        let absence = Some(absence.unwrap_or(unseen));
        let rank = |it: Option<Absence>| it.map(|it| (it.cause != AbsenceCause::Unseen, it.since));
        if let Some(known) = self.regions.get_mut(&region) {
            if known.absence.is_some() && rank(absence) > rank(known.absence) {
                (known.absence, known.began) = (absence, None);
            }
        } else if self.forgotten.get(&region, now).is_none()
            && let Some(new) = self.enter(&region)
        {
            let until = now + Duration::from_secs(hours.saturating_mul(HOUR_SECS)).min(LOST_FOR);
            *new =
                Expected { gateways, offer, native, hubs, absence, until, ..Expected::default() };
        }
        self.due = Some(now);
    }

    /// Returns the spokes of other hubs. A region ceases to be one if `is_peer` of it and its hub holds.
    pub(super) fn review_sites(
        &mut self,
        is_peer: impl Fn(&RegionId, &RegionId) -> bool,
    ) -> BTreeSet<RegionId> {
        for (region, expected) in &mut self.regions {
            expected.hubs.retain(|hub| !is_peer(region, hub));
            if let Some(hub) = expected.hubs.first() {
                self.sites.insert(region.clone(), hub.clone());
            }
        }
        self.sites.retain(|site, hub| !is_peer(site, hub));
        let excess = self.sites.len().saturating_sub(self.regions_max);
        let gone = self.sites.extract_if(.., |site, _| !self.regions.contains_key(site));
        gone.take(excess).for_each(drop);
        self.sites.keys().cloned().collect()
    }

    /// Returns the regions in the form that survives a restart.
    pub(crate) fn stored(&self, now: Duration) -> impl Iterator<Item = ExpectedRegion> {
        let forgotten = self.sites.iter().filter(|(site, _)| !self.regions.contains_key(*site));
        let expected = self.regions.iter().map(move |(region, it)| {
            let left = if it.absence.is_some() { it.until.saturating_sub(now) } else { LOST_FOR };
            ExpectedRegion {
                region: region.clone(),
                gateways: it.gateways.clone(),
                offer: it.offer.clone(),
                native: it.native.clone(),
                hours: left.as_secs().div_ceil(HOUR_SECS),
                hubs: it.hubs.clone(),
                absence: it.absence,
            }
        });
        expected.chain(forgotten.map(|(site, hub)| ExpectedRegion::forgotten(site, hub)))
    }

    /// Returns the regions that are away or lost.
    pub(crate) fn absent(&self) -> impl Iterator<Item = (&RegionId, &Expected)> + Clone {
        self.regions.iter().filter(|(_, it)| it.absence.is_some())
    }

    /// Returns true if a region was lost together with all other sites of this hub.
    pub(crate) fn is_in_outage(&self, absence: Absence) -> bool {
        matches!(absence.cause, AbsenceCause::Unreachable | AbsenceCause::Unseen)
            && self.outage.is_some_and(|from| absence.since >= from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_site_displaces_a_forgotten_one() {
        let [hub, live, first, second] = ["hub", "live", "a", "b"].map(|it| it.parse().unwrap());
        let mut roster = Roster { regions_max: 2, ..Roster::default() };
        let unseen = Absence { since: Duration::ZERO, cause: AbsenceCause::Unseen, is_away: false };
        for site in [&first, &second] {
            roster.merge(ExpectedRegion::forgotten(site, &hub), unseen, Duration::ZERO);
        }
        assert_eq!(roster.review_sites(|_, _| false), [first, second.clone()].into());

        roster.enter(&live).unwrap().hubs.insert(hub);

        assert_eq!(roster.review_sites(|_, _| false), [second, live].into());
    }
}
