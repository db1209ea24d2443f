//! The regions that this gateway expects to reach, and since when and why any of them is absent.
//!
//! Adverts describe only the regions that can be reached. When `ap` is cut off, its adverts expire
//! within minutes. If the gateways in `eu` then forgot it, a command for the whole fleet would
//! reach `eu` and `us`, and report success. So the roster remembers every region that has joined or
//! that the configuration names, together with its *offer*, which lists its collectives. Requests
//! for `ap` are then still counted as dropped, and clients are told that `ap` is missing. The
//! roster is stored, and survives a restart.
//!
//! An absent region is in one of two states:
//!
//! - It is *away* if it is a site that may be switched off, and its allowed time has not passed.
//!   That is not a fault.
//! - Otherwise, it is *lost*. A site is lost too if there is evidence that it is running, or if a
//!   hub loses all its sites at once, which points to an outage at the hub.
//!
//! The invariant is that being unreachable does not make a region disappear unnoticed. An absent
//! *member*, which is a region that the configuration or the signed list names, stays until an
//! operator removes it. Any other region stays for [`LOST_FOR`], unless it has shut down cleanly.
//!
//! Only a site's own hub can tell whether the site is away, so other regions adopt what that hub
//! advertises. [`roles`] limits which regions a hub can excuse in this way.
//! `gateway/fabric/expected.rs` supplies the evidence from routes and links.

mod configured;
mod roles;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

pub(crate) use self::roles::AllegedSpokeBehaviour;
use self::roles::RegionRoles;
use crate::{
    Absence, AbsenceCause, AdvertDraft, Config, ExpectedRegion, GatewayId, Now, Offer, RegionId,
    Spokes, model::expiring_map::ExpiringMap,
};

const HOUR_SECS: u64 = 3600;

/// Time for which a lost gateway, or a lost region that is not a member, is expected back: a long
/// weekend.
pub(crate) const LOST_FOR: Duration = Duration::from_secs(72 * HOUR_SECS);
/// Time for which a refused link counts as evidence that a site is running. It spans several of the
/// site's attempts to dial.
const REFUSED_FOR: Duration = Duration::from_secs(300);
/// Time within which the loss of all sites counts as one outage.
const OUTAGE_SPAN: Duration = Duration::from_secs(60);
/// Time after which a link counts as evidence that a site is running, even if none of its adverts
/// has been accepted.
pub(crate) const LINKED_AFTER: Duration = Duration::from_secs(10);

/// The absences that other hubs advertise for their spokes.
type AbsencesReportedByHubs = BTreeMap<RegionId, Absence>;

/// The regions that this gateway expects to reach.
///
/// Limit: `regions_max`. Beyond it, a new region replaces an absent one, preferably a spoke of
/// another hub.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    regions: BTreeMap<RegionId, RosterEntry>,
    regions_max: usize,
    /// The regions that an operator has just forgotten, each with the date of its last advert.
    /// Peers still have those adverts, which must not bring the region back.
    forgotten: ExpiringMap<RegionId, Option<Duration>>,
    roles: RegionRoles,
    /// The start of an outage in which this hub has lost all its sites, since 1970-01-01 UTC.
    outage_start: Option<Duration>,
    /// The time at which [`Self::recompute_absences`] is due, even if no route changes.
    recompute_at: Option<Duration>,
}

/// The roster's knowledge of one region. See [`ExpectedRegion`], its stored form, for the fields
/// that both have.
#[derive(Debug, Default)]
pub(crate) struct RosterEntry {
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
    /// True if one of our seeds belongs or belonged to this region.
    was_seed: bool,
    /// True if the region has never joined, and is known only from the configuration. It is then
    /// assumed to have all our collectives.
    pub(crate) is_only_named: bool,
    advertised_sites: Spokes,
    /// The time at which this process saw the absence begin. It includes the monotonic time, so
    /// that the date can be corrected if the wall clock jumps.
    began: Option<Now>,
    /// The time since which this process has seen the region away and without a working link, on
    /// the monotonic clock. The date in `absence` cannot serve here, because it may come from a
    /// hub's clock, or from before a restart.
    pub(crate) away_from: Option<Duration>,
    /// The time at which an absent region is no longer expected unless it is a member, on the
    /// monotonic clock.
    until: Duration,
    /// The time until which its last refused link counts as evidence that it is running, on the
    /// monotonic clock.
    pub(crate) refused_until: Duration,
}

/// The evidence about a region to which no working route leads.
#[derive(Debug)]
pub(crate) struct AbsenceEvidence {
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

    pub(super) fn set_regions_max(&mut self, regions_max: usize) {
        self.regions_max = regions_max;
    }

    pub(crate) fn get(&self, region: &RegionId) -> Option<&RosterEntry> {
        self.regions.get(region)
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&RegionId, &RosterEntry)> {
        self.regions.iter()
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.recompute_at
    }

    pub(crate) fn schedule_recompute(&mut self, now: Duration) {
        self.recompute_at = Some(now);
    }

    /// Stores the gateways and the offer that a region advertises. Returns true if none of its
    /// gateways was known before.
    pub(crate) fn on_region_advertised(&mut self, region: &RegionId, new: RosterEntry) -> bool {
        if new.gateways.is_empty() {
            return false;
        }
        self.forgotten.remove(region);
        let Some(known) = self.get_or_insert(region) else { return false };
        known.offer = new.offer;
        known.is_offer_current = new.is_offer_current;
        known.is_only_named = false;
        known.native = new.native;
        std::mem::replace(&mut known.gateways, new.gateways).is_empty()
    }

    /// Records that a link from a region was refused, which shows that the region is running.
    pub(crate) fn on_link_refused(&mut self, region: &RegionId, now: Duration) {
        let Some(expected) = self.get_or_insert(region) else { return };
        if std::mem::replace(&mut expected.refused_until, now + REFUSED_FOR) <= now {
            self.schedule_recompute(now);
        }
    }

    /// Removes a region at an operator's request. During `time`, its adverts up to the date
    /// `newest` do not bring it back.
    pub(crate) fn forget_region(
        &mut self,
        region: RegionId,
        newest: Option<Duration>,
        time: Range<Duration>,
    ) {
        self.forgotten.expire(time.start);
        self.roles.forget_if_data_centre(&region);
        if self.regions.remove(&region).is_some() {
            self.forgotten.insert(region, newest, time.end);
        }
    }

    /// Returns true if an advert is left over from a region that was forgotten.
    pub(crate) fn is_from_forgotten_region(&self, draft: &AdvertDraft, now: Duration) -> bool {
        self.forgotten.get(&draft.region, now).is_some_and(|newest| draft.made <= *newest)
    }

    pub(crate) fn forget_gateway(&mut self, region: &RegionId, gateway: &GatewayId) {
        if let Some(expected) = self.regions.get_mut(region) {
            expected.gateways.remove(gateway);
        }
    }

    /// Handles the advert of another hub that has a link with a region, and names that region as
    /// its spoke.
    pub(crate) fn on_named_as_spoke(
        &mut self,
        region: &RegionId,
        hub: RegionId,
        conduct: AllegedSpokeBehaviour,
    ) {
        let Some(expected) = self.regions.get_mut(region) else { return };
        let is_site = self.roles.on_named_as_spoke(region, &hub, conduct);
        // A site that has a link with this gateway, but does not report there that it is a spoke,
        // keeps its role. But its hub can no longer excuse its absence.
        if is_site
            && matches!(conduct, AllegedSpokeBehaviour::Unknown | AllegedSpokeBehaviour::Agrees)
        {
            expected.hubs.insert(hub);
        } else {
            expected.hubs.clear();
        }
    }

    /// Handles the absent spokes that other hubs advertise, each with its hub. Returns the absences
    /// that this gateway accepts: those reported by a known hub of the site.
    pub(crate) fn accept_absences_from_hubs(
        &mut self,
        absent: Vec<(RegionId, ExpectedRegion)>,
    ) -> AbsencesReportedByHubs {
        let mut claims = BTreeMap::new();
        for (hub, ExpectedRegion { region, offer, absence, .. }) in absent {
            if !self.roles.is_data_centre(&region) {
                self.remove_if_only_named(&region);
            }
            let has_room = self.regions.len() < self.regions_max;
            if has_room
                && !self.regions.contains_key(&region)
                && self.roles.on_named_as_spoke(&region, &hub, AllegedSpokeBehaviour::Unknown)
            {
                // The site has been off since before this gateway knew it.
                let hubs = [hub.clone()].into();
                self.regions.insert(
                    region.clone(),
                    RosterEntry { offer, hubs, absence, ..RosterEntry::default() },
                );
            }
            // If hubs disagree, lost wins over away. Only one of them may have refused the site's
            // link, and so know that the site is running.
            if self.regions.get(&region).is_some_and(|expected| expected.hubs.contains(&hub))
                && claims.get(&region).is_none_or(|other: &Absence| other.is_away)
                && let Some(absence) = absence
            {
                claims.insert(region, absence);
            }
        }
        claims
    }

    /// Recomputes whether each region is reached, away or lost, and removes those that are no
    /// longer expected. `unreached` has all regions without a working route.
    pub(crate) fn recompute_absences(
        &mut self,
        unreached: &BTreeMap<RegionId, AbsenceEvidence>,
        claims: &AbsencesReportedByHubs,
        config: &Config,
        now: Now,
    ) {
        let mut ended = BTreeSet::new();
        for (region, expected) in &mut self.regions {
            if !expected.update_absence(unreached.get(region), claims.get(region), now) {
                ended.insert(region.clone());
            }
        }
        // A lost hub cannot report whether it still expects its sites, so they stay in the roster
        // for as long as the hub does.
        let is_missed = |region: &RegionId| {
            unreached.get(region).is_some_and(|evidence| evidence.is_wanted && !evidence.is_gone)
        };
        let is_lost_hub = |hub: &RegionId| is_missed(hub) && !ended.contains(hub);
        self.regions.retain(|region, entry| {
            !ended.contains(region) || (is_missed(region) && entry.hubs.iter().any(is_lost_hub))
        });
        for region in self.regions.keys() {
            if !unreached.contains_key(region) && !config.spokes.contains(region) {
                self.roles.on_region_reached(region);
            }
        }
        self.outage_start = self.start_of_all_sites_outage(config);
        self.recompute_at = None;
        for (region, evidence) in unreached {
            let Some(absence) = self.get(region).and_then(|entry| entry.absence) else { continue };
            let may_be_off = config.spokes.contains(region)
                && !shows_region_is_running(absence.cause)
                && !self.is_part_of_all_sites_outage(absence);
            let allowed = config.away.filter(|_| may_be_off).unwrap_or_default();
            let left = allowed.saturating_sub(now.unix.saturating_sub(absence.since));
            let Some(entry) = self.regions.get_mut(region) else { continue };
            let is_away = absence.is_away || !left.is_zero();
            entry.absence = Some(Absence { is_away, ..absence });
            entry.away_from =
                (is_away && !evidence.is_linked).then(|| entry.away_from.unwrap_or(now.mono));
            let ends = [now.mono.saturating_add(left), entry.until, entry.refused_until];
            // A link becomes evidence after `LINKED_AFTER`, and may end before that. Neither
            // changes a route, so only a timer triggers the next call.
            let link = evidence.is_linked.then(|| now.mono + LINKED_AFTER);
            self.recompute_at = ends
                .into_iter()
                .filter(|end| *end > now.mono)
                .chain(link)
                .chain(self.recompute_at)
                .min();
        }
    }

    /// Returns the start of an outage, if this hub has lost all its sites in a way that suggests a
    /// fault at the hub. That is the case if several vanished within the last [`OUTAGE_SPAN`] in
    /// which it had any, and the last one did not shut down cleanly.
    fn start_of_all_sites_outage(&self, config: &Config) -> Option<Duration> {
        let spokes = self.iter().filter(|(region, _)| config.spokes.contains(region));
        let absences = spokes.map(|(_, entry)| {
            entry.absence.filter(|absence| absence.cause != AbsenceCause::Running)
        });
        let absences: Vec<Absence> = absences.collect::<Option<_>>()?;
        let has_vanished = |absence: &Absence| absence.cause != AbsenceCause::Stopped;
        let last = absences.iter().max_by_key(|absence| (absence.since, has_vanished(absence)))?;
        let from = last.since.saturating_sub(OUTAGE_SPAN);
        let lost = absences.iter().filter(|absence| has_vanished(absence) && absence.since >= from);
        (has_vanished(last) && lost.count() > 1).then_some(from)
    }

    /// Returns the entry of a region, which may be new. Returns `None` if there is no room.
    fn get_or_insert(&mut self, region: &RegionId) -> Option<&mut RosterEntry> {
        if self.regions.len() >= self.regions_max && !self.regions.contains_key(region) {
            let rank = |entry: &RosterEntry| {
                (entry.hubs.is_empty(), entry.absence.map(|absence| absence.since))
            };
            let displaced = self.absent_regions().min_by_key(|(_, entry)| rank(entry))?.0.clone();
            self.regions.remove(&displaced);
        }
        Some(self.regions.entry(region.clone()).or_default())
    }

    /// Adds a region from the stored file or from a sibling. If the region is already known as
    /// absent, an absence with an observed cause wins, and then the later one.
    pub(crate) fn merge_expected_region(&mut self, other: ExpectedRegion, now: Now) {
        self.roles.restore_persisted_role(&other);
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
        let rank = |absence: Option<Absence>| {
            absence.map(|absence| (absence.cause != AbsenceCause::Unseen, absence.since))
        };
        if let Some(known) = self.regions.get_mut(&region) {
            if known.absence.is_some() && rank(absence) > rank(known.absence) {
                (known.absence, known.began) = (absence, None);
            }
        } else if self.forgotten.get(&region, now).is_none()
            && let Some(new) = self.get_or_insert(&region)
        {
            let until = now + Duration::from_secs(hours.saturating_mul(HOUR_SECS)).min(LOST_FOR);
            *new = RosterEntry {
                gateways,
                offer,
                native,
                hubs,
                absence,
                is_named,
                was_seed: !seeds.is_empty(),
                advertised_sites,
                until,
                ..RosterEntry::default()
            };
        }
        self.schedule_recompute(now);
    }

    /// Updates which regions are sites of other hubs, and returns them. A region stops being one if
    /// `is_peer(region, hub)` returns true, which means that the hub now advertises an ordinary
    /// link with it.
    pub(super) fn recompute_sites_of_other_hubs(
        &mut self,
        is_peer: impl Fn(&RegionId, &RegionId) -> bool,
    ) -> BTreeSet<RegionId> {
        for (region, expected) in &mut self.regions {
            expected.hubs.retain(|hub| !is_peer(region, hub));
            if let Some(hub) = expected.hubs.first()
                && !self.roles.on_named_as_spoke(region, hub, AllegedSpokeBehaviour::Unknown)
            {
                // A sibling has reported a hub for a region that is a data centre here.
                expected.hubs.clear();
            }
        }
        self.roles.forget_sites_that_became_peers(is_peer);
        self.roles.evict_unexpected_over_limit(self.regions_max, |region| {
            self.regions.contains_key(region)
        });
        self.roles.sites()
    }

    /// Returns the regions in the form that survives a restart.
    pub(crate) fn regions_to_persist(&self, now: Duration) -> impl Iterator<Item = ExpectedRegion> {
        let has_joined =
            |region: &RegionId| self.get(region).is_some_and(|known| !known.is_only_named);
        let forgotten =
            self.roles.regions_named_as_spokes().filter(move |region| !has_joined(region));
        let joined = self.regions.iter().filter(|(_, known)| !known.is_only_named);
        let expected = joined.map(move |(region, entry)| {
            let left =
                if entry.absence.is_some() { entry.until.saturating_sub(now) } else { LOST_FOR };
            ExpectedRegion {
                gateways: entry.gateways.clone(),
                offer: entry.offer.clone(),
                native: entry.native.clone(),
                hours: left.as_secs().div_ceil(HOUR_SECS),
                hubs: entry.hubs.clone(),
                absence: entry.absence,
                is_named: entry.is_named,
                advertised_sites: entry.advertised_sites.clone(),
                ..ExpectedRegion::forgotten(region.clone())
            }
        });
        let all = expected.chain(forgotten.cloned().map(ExpectedRegion::forgotten));
        all.map(|stored| self.roles.with_role_to_persist(stored))
    }

    /// Returns the regions that are away or lost.
    pub(crate) fn absent_regions(&self) -> impl Iterator<Item = (&RegionId, &RosterEntry)> + Clone {
        self.regions.iter().filter(|(_, entry)| entry.absence.is_some())
    }

    /// Returns the regions for which the remembered offer has to be used, because their adverts may
    /// be incomplete. These include regions that have just returned, whose route can arrive before
    /// their offer.
    pub(crate) fn regions_with_stale_offer(
        &self,
    ) -> impl Iterator<Item = (&RegionId, &RosterEntry)> + Clone {
        self.regions.iter().filter(|(_, entry)| entry.absence.is_some() || !entry.is_offer_current)
    }

    pub(super) fn last_known_stale_offers(
        &self,
    ) -> impl Iterator<Item = (&RegionId, &Offer)> + Clone {
        self.regions_with_stale_offer().map(|(region, entry)| (region, &entry.offer))
    }

    /// Returns true if a region was lost together with all other sites of this hub.
    pub(crate) fn is_part_of_all_sites_outage(&self, absence: Absence) -> bool {
        matches!(absence.cause, AbsenceCause::Unreachable | AbsenceCause::Unseen)
            && self.outage_start.is_some_and(|from| absence.since >= from)
    }
}

impl RosterEntry {
    /// Returns true if the region is absent, and this gateway knows no collective of it. That happens
    /// after a start without files, because peers then report only that the region has joined.
    pub(crate) fn is_absent_without_collectives(&self) -> bool {
        self.absence.is_some()
            && self.offer.collectives.is_empty()
            && self.offer.observed.is_empty()
    }

    /// Updates the region's absence from the evidence, which is `None` if the region is reached,
    /// and from its hub's report. Returns false if the region is no longer expected.
    fn update_absence(
        &mut self,
        evidence: Option<&AbsenceEvidence>,
        claim: Option<&Absence>,
        now: Now,
    ) -> bool {
        self.is_claimed = claim.is_some();
        let Some(&AbsenceEvidence { cause, has_adverts, is_member, is_gone, .. }) = evidence else {
            (self.absence, self.refused_until) = (None, Duration::ZERO);
            self.away_from = None;
            return true;
        };
        self.is_offer_current = false;
        let before = self.absence;
        if before.is_none() {
            (self.until, self.began) = (now.mono + LOST_FOR, Some(now));
        } else if has_adverts && self.until <= now.mono {
            // A site that was known only from its hub's report has no deadline yet. If it returns
            // while no route leads there, its hub stops reporting it. Without a new deadline, it
            // would be forgotten as soon as its adverts expire.
            self.until = now.mono + LOST_FOR;
        }
        let new = new_absence(cause, now);
        let began = self.began.map(|began| Duration::from_secs(now.date_of(began).as_secs()));
        let own = Absence { since: began.unwrap_or(before.unwrap_or(new).since), ..new };
        // The hub's report wins, unless we have our own evidence that the site is running.
        self.absence =
            Some(claim.copied().filter(|_| !shows_region_is_running(cause)).unwrap_or(own));
        let is_spoke = !self.hubs.is_empty();
        // A clean shutdown counts as leaving only when it is new, or for a seed's region. One that
        // was already recorded may come from a sibling, and concern a member that we will only
        // recognise once the signed list has arrived.
        let has_stopped = cause == AbsenceCause::Stopped
            && (self.was_seed || before.is_none_or(|before| before.cause != cause));
        let has_left = !is_spoke && (has_stopped || self.gateways.is_empty());
        let is_awaited = !has_left && (has_adverts || now.mono < self.until);
        // A refused link can add an entry, but its certificate can name any region. So that alone
        // does not count as having joined.
        let has_joined = !self.gateways.is_empty() || !self.offer.collectives.is_empty();
        let is_due =
            (has_joined || self.is_only_named || shows_region_is_running(cause)) && is_member;
        !is_gone && (is_awaited || self.is_claimed || is_due)
    }
}

fn new_absence(cause: AbsenceCause, now: Now) -> Absence {
    Absence { since: Duration::from_secs(now.unix.as_secs()), cause, is_away: false }
}

/// Returns true if this cause of an absence shows that the region is running, and not switched off.
fn shows_region_is_running(cause: AbsenceCause) -> bool {
    matches!(cause, AbsenceCause::Running | AbsenceCause::Refused)
}

#[cfg(test)]
mod tests;
