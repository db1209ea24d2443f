//! The other regions that have joined, or that the configuration names. They stay here after their
//! adverts have expired, so that messages for them are still counted. `gateway/fabric/expected.rs`
//! supplies the evidence about their states.

mod configured;
mod roles;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

pub(crate) use self::roles::Conduct;
use self::roles::Roles;
use crate::{
    Absence, AbsenceCause, AdvertDraft, Config, ExpectedRegion, GatewayId, Now, Offer, RegionId,
    Spokes, model::expiring_map::ExpiringMap,
};

const HOUR_SECS: u64 = 3600;

/// Time for which a lost gateway, or a lost region that is not a member, is expected back: a long
/// weekend.
pub(crate) const LOST_FOR: Duration = Duration::from_secs(72 * HOUR_SECS);
/// Time for which a refused link shows that a site runs. It spans several dials.
const REFUSED_FOR: Duration = Duration::from_secs(300);
/// Time within which the loss of all sites counts as one outage.
const OUTAGE_SPAN: Duration = Duration::from_secs(60);
/// Time after which a link shows that a site runs, even if none of its adverts has been accepted.
pub(crate) const LINKED_AFTER: Duration = Duration::from_secs(10);

/// The absences that other hubs advertise for their spokes.
type Claims = BTreeMap<RegionId, Absence>;

/// The expected regions.
///
/// Limit: `regions_max`. A further region displaces an absent one, first the spokes of other hubs.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    regions: BTreeMap<RegionId, Expected>,
    regions_max: usize,
    /// The regions that an operator has just forgotten, with the date of their last advert. Peers still
    /// hold those adverts.
    forgotten: ExpiringMap<RegionId, Option<Duration>>,
    roles: Roles,
    /// The time from which the hub has lost all its sites together, since 1970-01-01 UTC.
    outage: Option<Duration>,
    /// The time of the next review, even if no route changes.
    due: Option<Duration>,
}

/// One region. Only the [`Roster`] changes it. See [`ExpectedRegion`] for the fields that both have.
#[derive(Debug, Default)]
pub(crate) struct Expected {
    pub(crate) gateways: BTreeSet<GatewayId>,
    pub(crate) offer: Offer,
    /// True if the whole offer has been advertised since the region was last absent.
    pub(crate) is_offer_current: bool,
    pub(crate) native: BTreeSet<RegionId>,
    hubs: BTreeSet<RegionId>,
    pub(crate) absence: Option<Absence>,
    /// True while a hub that this gateway reaches advertises the absence.
    pub(crate) is_claimed: bool,
    is_named: bool,
    /// True if it has been the region of a seed.
    was_seed: bool,
    /// True if only the configuration shows that it exists. Its offer is then assumed.
    pub(crate) is_only_named: bool,
    advertised_sites: Spokes,
    /// When this process saw the absence begin. Its date follows a clock that is corrected.
    began: Option<Now>,
    /// The time from which this process has seen it away and without a working link, on the monotonic
    /// clock. The date of the absence may come from a hub's clock, or from before a restart.
    pub(crate) away_from: Option<Duration>,
    /// When an absent region is given up unless it is a member, on the monotonic clock.
    until: Duration,
    /// The time until which its last refused link counts, on the monotonic clock.
    pub(crate) refused_until: Duration,
}

/// The evidence about a region to which no working route leads.
#[derive(Debug)]
pub(crate) struct Unreached {
    pub(crate) cause: AbsenceCause,
    pub(crate) is_linked: bool,
    pub(crate) has_adverts: bool,
    pub(crate) is_member: bool,
    /// False if this gateway is not meant to reach the region, such as one that its policy shuts out.
    pub(crate) is_wanted: bool,
    /// True if an operator has removed the region, or if it is another spoke of our hub.
    pub(crate) is_gone: bool,
}

impl Roster {
    pub(super) fn new(regions_max: usize) -> Self {
        Self { regions_max, ..Self::default() }
    }

    pub(super) fn set_limit(&mut self, regions_max: usize) {
        self.regions_max = regions_max;
    }

    pub(crate) fn get(&self, region: &RegionId) -> Option<&Expected> {
        self.regions.get(region)
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&RegionId, &Expected)> {
        self.regions.iter()
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.due
    }

    pub(crate) fn wake(&mut self, now: Duration) {
        self.due = Some(now);
    }

    /// Keeps what the gateways of a region advertise. Returns true if they are its first ones.
    pub(crate) fn on_advertised(&mut self, region: &RegionId, new: Expected) -> bool {
        if new.gateways.is_empty() {
            return false;
        }
        self.forgotten.remove(region);
        let Some(known) = self.enter(region) else { return false };
        known.offer = new.offer;
        known.is_offer_current = new.is_offer_current;
        known.is_only_named = false;
        known.native = new.native;
        std::mem::replace(&mut known.gateways, new.gateways).is_empty()
    }

    pub(crate) fn on_refused(&mut self, region: &RegionId, now: Duration) {
        let Some(expected) = self.enter(region) else { return };
        if std::mem::replace(&mut expected.refused_until, now + REFUSED_FOR) <= now {
            self.wake(now);
        }
    }

    /// Removes a region. For the given time, its adverts up to the date `newest` do not bring it back.
    pub(crate) fn forget(
        &mut self,
        region: RegionId,
        newest: Option<Duration>,
        time: Range<Duration>,
    ) {
        self.forgotten.expire(time.start);
        self.roles.forget(&region);
        if self.regions.remove(&region).is_some() {
            self.forgotten.insert(region, newest, time.end);
        }
    }

    /// Returns true if an advert is left over from a region that was forgotten.
    pub(crate) fn has_forgotten(&self, draft: &AdvertDraft, now: Duration) -> bool {
        self.forgotten.get(&draft.region, now).is_some_and(|newest| draft.made <= *newest)
    }

    pub(crate) fn forget_gateway(&mut self, region: &RegionId, gateway: &GatewayId) {
        if let Some(expected) = self.regions.get_mut(region) {
            expected.gateways.remove(gateway);
        }
    }

    /// Handles another hub that has a link with a region, and names it as its spoke.
    pub(crate) fn on_named_as_spoke(&mut self, region: &RegionId, hub: RegionId, conduct: Conduct) {
        let Some(expected) = self.regions.get_mut(region) else { return };
        let is_site = self.roles.on_named(region, &hub, conduct);
        // A site that keeps silent on its link with this gateway is not excused here either.
        if is_site && matches!(conduct, Conduct::Unknown | Conduct::Agrees) {
            expected.hubs.insert(hub);
        } else {
            expected.hubs.clear();
        }
    }

    /// Takes the absent spokes that other hubs advertise, each with its hub. Returns those that count.
    pub(crate) fn on_claims(&mut self, absent: Vec<(RegionId, ExpectedRegion)>) -> Claims {
        let mut claims = BTreeMap::new();
        for (hub, ExpectedRegion { region, offer, absence, .. }) in absent {
            if !self.roles.is_data_centre(&region) {
                self.remove_if_only_named(&region);
            }
            let has_room = self.regions.len() < self.regions_max;
            if has_room
                && !self.regions.contains_key(&region)
                && self.roles.on_named(&region, &hub, Conduct::Unknown)
            {
                // The site has been off since before this gateway knew it.
                let hubs = [hub.clone()].into();
                self.regions.insert(
                    region.clone(),
                    Expected { offer, hubs, absence, ..Expected::default() },
                );
            }
            // One gateway that finds a site lost is enough: only that one may have refused it.
            if self.regions.get(&region).is_some_and(|expected| expected.hubs.contains(&hub))
                && claims.get(&region).is_none_or(|other: &Absence| other.is_away)
                && let Some(absence) = absence
            {
                claims.insert(region, absence);
            }
        }
        claims
    }

    /// Decides about the state of each region, and removes those that are no longer expected.
    pub(crate) fn review(
        &mut self,
        unreached: &BTreeMap<RegionId, Unreached>,
        claims: &Claims,
        config: &Config,
        now: Now,
    ) {
        let mut ended = BTreeSet::new();
        for (region, expected) in &mut self.regions {
            if !expected.review(unreached.get(region), claims.get(region), now) {
                ended.insert(region.clone());
            }
        }
        // A lost hub cannot say whether it still expects its sites, so they stay as long as it does.
        let is_missed = |region: &RegionId| {
            unreached.get(region).is_some_and(|signs| signs.is_wanted && !signs.is_gone)
        };
        let is_lost_hub = |hub: &RegionId| is_missed(hub) && !ended.contains(hub);
        self.regions.retain(|region, it| {
            !ended.contains(region) || (is_missed(region) && it.hubs.iter().any(is_lost_hub))
        });
        for region in self.regions.keys() {
            if !unreached.contains_key(region) && !config.spokes.contains(region) {
                self.roles.on_reached(region);
            }
        }
        self.outage = self.find_outage(config);
        self.due = None;
        for (region, signs) in unreached {
            let Some(absence) = self.get(region).and_then(|it| it.absence) else { continue };
            let may_be_off = config.spokes.contains(region)
                && !runs(absence.cause)
                && !self.is_in_outage(absence);
            let allowed = config.away.filter(|_| may_be_off).unwrap_or_default();
            let left = allowed.saturating_sub(now.unix.saturating_sub(absence.since));
            let Some(it) = self.regions.get_mut(region) else { continue };
            let is_away = absence.is_away || !left.is_zero();
            it.absence = Some(Absence { is_away, ..absence });
            it.away_from = (is_away && !signs.is_linked).then(|| it.away_from.unwrap_or(now.mono));
            let ends = [now.mono.saturating_add(left), it.until, it.refused_until];
            // No route changes when such a link has lasted, or ends.
            let link = signs.is_linked.then(|| now.mono + LINKED_AFTER);
            self.due =
                ends.into_iter().filter(|end| *end > now.mono).chain(link).chain(self.due).min();
        }
    }

    /// Returns the beginning of the last minute in which this hub had a site, if it has lost several
    /// then, has none left, and the last one did not stop in order.
    fn find_outage(&self, config: &Config) -> Option<Duration> {
        let spokes = self.iter().filter(|(region, _)| config.spokes.contains(region));
        let absences =
            spokes.map(|(_, it)| it.absence.filter(|it| it.cause != AbsenceCause::Running));
        let absences: Vec<Absence> = absences.collect::<Option<_>>()?;
        let has_vanished = |it: &Absence| it.cause != AbsenceCause::Stopped;
        let last = absences.iter().max_by_key(|it| (it.since, has_vanished(it)))?;
        let from = last.since.saturating_sub(OUTAGE_SPAN);
        let lost = absences.iter().filter(|it| has_vanished(it) && it.since >= from);
        (has_vanished(last) && lost.count() > 1).then_some(from)
    }

    /// Returns the entry of a region, which may be new. Returns `None` if there is no room.
    fn enter(&mut self, region: &RegionId) -> Option<&mut Expected> {
        if self.regions.len() >= self.regions_max && !self.regions.contains_key(region) {
            let rank = |it: &Expected| (it.hubs.is_empty(), it.absence.map(|it| it.since));
            let displaced = self.absent().min_by_key(|(_, it)| rank(it))?.0.clone();
            self.regions.remove(&displaced);
        }
        Some(self.regions.entry(region.clone()).or_default())
    }

    /// Adds a region from the stored file or from a sibling. Of two absences, the later one counts.
    pub(crate) fn merge(&mut self, other: ExpectedRegion, now: Now) {
        self.roles.restore(&other);
        if other.is_forgotten() {
            return;
        }
        self.remove_if_only_named(&other.region);
        let ExpectedRegion {
            region,
            gateways,
            offer,
            native,
            hours,
            hubs,
            absence,
            is_named,
            seeds,
            advertised_sites,
            ..
        } = other;
        let absence = Some(absence.unwrap_or(new_absence(AbsenceCause::Unseen, now)));
        let now = now.mono;
        let rank = |it: Option<Absence>| it.map(|it| (it.cause != AbsenceCause::Unseen, it.since));
        if let Some(known) = self.regions.get_mut(&region) {
            if known.absence.is_some() && rank(absence) > rank(known.absence) {
                (known.absence, known.began) = (absence, None);
            }
        } else if self.forgotten.get(&region, now).is_none()
            && let Some(new) = self.enter(&region)
        {
            let until = now + Duration::from_secs(hours.saturating_mul(HOUR_SECS)).min(LOST_FOR);
            *new = Expected {
                gateways,
                offer,
                native,
                hubs,
                absence,
                is_named,
                was_seed: !seeds.is_empty(),
                advertised_sites,
                until,
                ..Expected::default()
            };
        }
        self.wake(now);
    }

    /// Returns the spokes of other hubs. A region ceases to be one if `is_peer` of it and its hub holds.
    pub(super) fn review_sites(
        &mut self,
        is_peer: impl Fn(&RegionId, &RegionId) -> bool,
    ) -> BTreeSet<RegionId> {
        for (region, expected) in &mut self.regions {
            expected.hubs.retain(|hub| !is_peer(region, hub));
            if let Some(hub) = expected.hubs.first()
                && !self.roles.on_named(region, hub, Conduct::Unknown)
            {
                // A sibling has reported a hub for a region that is a data centre here.
                expected.hubs.clear();
            }
        }
        self.roles.release_sites(is_peer);
        self.roles.trim(self.regions_max, |region| self.regions.contains_key(region));
        self.roles.sites()
    }

    /// Returns the regions in the form that survives a restart.
    pub(crate) fn stored(&self, now: Duration) -> impl Iterator<Item = ExpectedRegion> {
        let has_joined =
            |region: &RegionId| self.get(region).is_some_and(|known| !known.is_only_named);
        let forgotten = self.roles.named().filter(move |region| !has_joined(region));
        let joined = self.regions.iter().filter(|(_, known)| !known.is_only_named);
        let expected = joined.map(move |(region, it)| {
            let left = if it.absence.is_some() { it.until.saturating_sub(now) } else { LOST_FOR };
            ExpectedRegion {
                gateways: it.gateways.clone(),
                offer: it.offer.clone(),
                native: it.native.clone(),
                hours: left.as_secs().div_ceil(HOUR_SECS),
                hubs: it.hubs.clone(),
                absence: it.absence,
                is_named: it.is_named,
                advertised_sites: it.advertised_sites.clone(),
                ..ExpectedRegion::forgotten(region.clone())
            }
        });
        let all = expected.chain(forgotten.cloned().map(ExpectedRegion::forgotten));
        all.map(|stored| self.roles.store(stored))
    }

    /// Returns the regions that are away or lost.
    pub(crate) fn absent(&self) -> impl Iterator<Item = (&RegionId, &Expected)> + Clone {
        self.regions.iter().filter(|(_, it)| it.absence.is_some())
    }

    /// Returns the regions whose adverts may be incomplete. The route to a region that was absent can
    /// return before its offer does.
    pub(crate) fn remembered(&self) -> impl Iterator<Item = (&RegionId, &Expected)> + Clone {
        self.regions.iter().filter(|(_, it)| it.absence.is_some() || !it.is_offer_current)
    }

    pub(super) fn remembered_offers(&self) -> impl Iterator<Item = (&RegionId, &Offer)> + Clone {
        self.remembered().map(|(region, it)| (region, &it.offer))
    }

    /// Returns true if a region was lost together with all other sites of this hub.
    pub(crate) fn is_in_outage(&self, absence: Absence) -> bool {
        matches!(absence.cause, AbsenceCause::Unreachable | AbsenceCause::Unseen)
            && self.outage.is_some_and(|from| absence.since >= from)
    }
}

impl Expected {
    /// Updates the absence. Returns false if the region is no longer expected.
    fn review(&mut self, signs: Option<&Unreached>, claim: Option<&Absence>, now: Now) -> bool {
        self.is_claimed = claim.is_some();
        let Some(&Unreached { cause, has_adverts, is_member, is_gone, .. }) = signs else {
            (self.absence, self.refused_until) = (None, Duration::ZERO);
            self.away_from = None;
            return true;
        };
        self.is_offer_current = false;
        let before = self.absence;
        if before.is_none() {
            (self.until, self.began) = (now.mono + LOST_FOR, Some(now));
        } else if has_adverts && self.until <= now.mono {
            // A site that was only known from its hub's report has no time yet. If it returns and no
            // route leads there, the hub stops reporting it, and it would be forgotten with its adverts.
            self.until = now.mono + LOST_FOR;
        }
        let new = new_absence(cause, now);
        let began = self.began.map(|began| Duration::from_secs(now.date_of(began).as_secs()));
        let own = Absence { since: began.unwrap_or(before.unwrap_or(new).since), ..new };
        self.absence = Some(claim.copied().filter(|_| !runs(cause)).unwrap_or(own));
        let is_spoke = !self.hubs.is_empty();
        // An earlier stop may be a sibling's report about a member whose list is still to arrive.
        let has_stopped = cause == AbsenceCause::Stopped
            && (self.was_seed || before.is_none_or(|before| before.cause != cause));
        let has_left = !is_spoke && (has_stopped || self.gateways.is_empty());
        let is_awaited = !has_left && (has_adverts || now.mono < self.until);
        // A refused certificate can name any region, so that does not count as joining.
        let has_joined = !self.gateways.is_empty() || !self.offer.collectives.is_empty();
        let is_due = (has_joined || self.is_only_named || runs(cause)) && is_member;
        !is_gone && (is_awaited || self.is_claimed || is_due)
    }
}

fn new_absence(cause: AbsenceCause, now: Now) -> Absence {
    Absence { since: Duration::from_secs(now.unix.as_secs()), cause, is_away: false }
}

/// Returns true if a region that is absent for this cause is not switched off.
fn runs(cause: AbsenceCause) -> bool {
    matches!(cause, AbsenceCause::Running | AbsenceCause::Refused)
}

#[cfg(test)]
mod tests;
