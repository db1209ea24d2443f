//! The state of each expected region: reached, away, lost, or never joined. All views, checks, metrics
//! and records take it from here.
//!
//! A *member* is expected until an operator removes it: a listed region, one that the configuration
//! names or has a seed in, or a spoke of this hub. Any other region is expected until it stops in
//! order, or has been lost for three days.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Absence, AbsenceCause, Control, EXPECTED_MAX, ExpectedRegion, Gateway, GatewayId, LinkId,
    RegionId, Spokes,
    fabric::roster::{Expected, LINKED_AFTER, Unreached},
    gateway::fabric::links::send,
};

/// Limit on the collectives that a hub advertises for each absent spoke, so that no site can bloat the
/// advert.
const REPORTED_MAX: usize = 16;
/// Limit on the entries of each list that is kept for a region.
const ENTRIES_MAX: usize = 4096;

impl Gateway {
    /// Returns the regions that the driver has to keep for the next start. Those that are reached are
    /// among them, because they may be lost by then.
    #[must_use]
    pub fn expected_regions(&self) -> Vec<ExpectedRegion> {
        let mut regions: Vec<_> = self.adverts.roster().stored(self.now.mono).collect();
        regions.iter_mut().for_each(|region| self.fabric.role.seeds.store(region));
        regions.extend(self.hints.census.stored().map(|census| ExpectedRegion {
            census: Some(census),
            ..ExpectedRegion::forgotten(self.region().clone())
        }));
        regions
    }

    /// Returns the absence of an expected region; `None` if it is reached, or not expected.
    #[must_use]
    pub fn absence(&self, region: &RegionId) -> Option<Absence> {
        let roster = self.adverts.roster();
        let absence = roster.get(region)?.absence?;
        let is_together = roster.is_in_outage(absence) && self.config.spokes.contains(region);
        Some(if is_together {
            Absence { cause: AbsenceCause::Together, ..absence }
        } else {
            absence
        })
    }

    /// Returns true if a region is a site that is off, and its hub allows that.
    #[must_use]
    pub fn is_away(&self, region: &RegionId) -> bool {
        self.absence(region).is_some_and(|absence| absence.is_away)
    }

    /// Returns the listed regions of which this gateway has never seen a sign.
    pub(crate) fn never_joined(&self) -> BTreeSet<RegionId> {
        let listed = self.region_list().regions().filter(|region| self.is_listed(region));
        let mut unknown: BTreeSet<_> =
            listed.filter(|it| !self.adverts.database().knows(it)).collect();
        let seen = self.members.iter().filter(|(_, known)| known.is_seen());
        let seen = seen.map(|(_, known)| &known.member.region);
        for region in seen.chain(self.peers.values().map(|peer| peer.region())) {
            unknown.remove(region);
        }
        unknown.into_iter().cloned().collect()
    }

    /// Returns true if the list admits another region, and this gateway is meant to reach it.
    fn is_listed(&self, region: &RegionId) -> bool {
        self.region_list().member(region).is_some() && self.is_wanted(region)
    }

    pub(super) fn is_wanted(&self, region: &RegionId) -> bool {
        // A gateway that waits for its list shuts out all regions, but only for the moment.
        let is_shut_out = self.exclusion().is_none() && self.rules.shuts_out(region);
        region != self.region() && !is_shut_out && !self.is_apart(region)
    }

    fn is_member(&self, region: &RegionId) -> bool {
        let is_configured =
            self.config.named_regions.contains(region) || self.config.spokes.contains(region);
        self.is_listed(region)
            || self.is_configured_data_centre(region)
            || (is_configured && self.is_wanted(region))
    }

    /// Returns true if the configuration names a data centre that this gateway is meant to reach, or
    /// has a seed there.
    fn is_configured_data_centre(&self, region: &RegionId) -> bool {
        (self.config.named_regions.contains(region) || self.fabric.role.seeds.has_region(region))
            && !self.adverts.sites().contains(region)
            && !self.removed_regions().contains(region)
            && self.is_wanted(region)
    }

    /// Checks that an operator may forget a region.
    pub fn may_forget(&self, region: &RegionId) -> Result<(), &'static str> {
        let is_linked = self.peers.values().any(|it| it.region() == region && it.link().is_some());
        let known = self.adverts.roster().get(region);
        if self.region_list().member(region).is_some() {
            Err("the list has this region: use antiphon region remove")
        } else if region == self.region()
            || is_linked
            || known.is_some_and(|it| it.absence.is_none())
        {
            Err("the region still has a link: stop its gateways first")
        } else if known.is_some_and(|it| it.is_claimed) {
            Err("its hub still expects it: forget it there first")
        } else if self.is_configured_data_centre(region) {
            Err(
                "the configuration has this region: remove it from [identity] names and [link] seeds",
            )
        } else {
            Ok(())
        }
    }

    pub(crate) fn on_forget(&mut self, region: RegionId) {
        if self.may_forget(&region).is_err() {
            return;
        }
        let members = self.members.iter().map(|(gateway, known)| (gateway, &known.member.region));
        let peers = self.peers.iter().map(|(gateway, peer)| (gateway, peer.region()));
        let all = members.chain(peers).chain(self.adverts.database().gateways());
        let gateways: Vec<_> =
            all.filter(|(_, of)| **of == region).map(|(gateway, _)| gateway.clone()).collect();
        for gateway in &gateways {
            self.forget_peer(gateway);
            self.members.forget_of_region(gateway, &region);
        }
        let adverts = gateways.iter().flat_map(|it| self.adverts.database().adverts_by(it));
        let newest = adverts.filter_map(|advert| advert.draft.made).max();
        self.on_distrusted(&gateways);
        let lasts = self.config.periods.advert_expiry * 2;
        self.adverts.roster_mut().forget(region, newest, self.now.mono..self.now.mono + lasts);
        self.fabric.stale.ours = true;
    }

    /// Counts regions from the stored file or from a sibling as absent, until routes lead there.
    pub(crate) fn on_regions_restored(&mut self, regions: Vec<ExpectedRegion>) {
        for expected in regions {
            // Our region may have taken the name of another one.
            if expected.region != self.me.region {
                self.fabric.role.seeds.restore(&expected, &self.config);
                self.fabric.role.task.wake();
                self.adverts.roster_mut().merge(expected, self.now);
            } else if let Some(census) = expected.census {
                self.hints.census.restore(census, self.now);
            }
        }
    }

    /// Sends the absent members over a new link, because the peer may have no state, or an old one.
    /// Another region gets only the listed data centres that are known to have joined.
    pub(crate) fn send_expected(&mut self, link: LinkId) {
        let is_sibling = self.peers.is_from_sibling(link, self.region());
        if !is_sibling && self.adverts.roster().absent().all(|(it, _)| !self.is_listed(it)) {
            return;
        }
        let is_for_all = |it: &ExpectedRegion| {
            let is_site = self.adverts.sites().contains(&it.region);
            self.is_listed(&it.region) && !is_site && !it.gateways.is_empty()
        };
        let mut absent = self.expected_regions();
        absent.retain(|it| {
            it.absence.is_some() && self.is_member(&it.region) && (is_sibling || is_for_all(it))
        });
        // Each gateway hears these patterns from the hubs themselves.
        for expected in &mut absent {
            expected.agreed_sites = None;
            expected.advertised_sites = Spokes::default();
        }
        if !is_sibling {
            // The receiver ignores the absence, but a message without one is malformed.
            let reduce =
                |it: ExpectedRegion| ExpectedRegion { absence: it.absence, ..sign_of_joining(it) };
            absent = absent.into_iter().map(reduce).collect();
        }
        let parts = absent.chunks(EXPECTED_MAX).map(|part| Control::Expected(part.to_vec()));
        self.actions.extend(parts.map(|message| send(link, message)));
    }

    pub(crate) fn on_expected(&mut self, link: LinkId, mut regions: Vec<ExpectedRegion>) {
        if !self.peers.is_from_sibling(link, self.region()) {
            // Another region only shows that a listed region has joined. It cannot excuse that region,
            // or change what this gateway knows.
            let unknown = self.never_joined();
            let is_from_site =
                self.peers.at(link).is_none_or(|peer| self.config.spokes.contains(peer.region()));
            let is_news = |expected: &ExpectedRegion| {
                let is_free = |gateway| self.region_of(gateway).is_none();
                !is_from_site
                    && unknown.contains(&expected.region)
                    && expected.gateways.iter().all(is_free)
            };
            regions = regions.into_iter().map(sign_of_joining).filter(is_news).collect();
        }
        // The list that makes them members here may arrive later.
        regions.iter_mut().for_each(|expected| expected.hours = u64::MAX);
        self.on_regions_restored(regions);
    }

    /// Notes that a link with a gateway of a region was refused. The region then runs, and is not away.
    pub(crate) fn on_region_refused(&mut self, region: &RegionId) {
        self.note_running_site(region);
        if self.adverts.roster().get(region).is_some() || self.is_listed(region) {
            self.adverts.roster_mut().on_refused(region, self.now.mono);
        }
    }

    /// Keeps what the gateways of a region advertise, unless all of them leave.
    pub(crate) fn note_adverts_of(&mut self, gateway: &GatewayId, region: &RegionId) {
        let (database, mut new) = (self.adverts.database(), Expected::default());
        for gateway in database.gateways_of(region) {
            if let Some(((_, topology), offer)) =
                database.topology(gateway).zip(database.offer(gateway))
                && topology.state.takes_frames()
            {
                extend(&mut new.gateways, [gateway]);
                extend(&mut new.native, &topology.native);
                extend(&mut new.offer.collectives, &offer.collectives);
                extend(&mut new.offer.observed, &offer.observed);
                new.offer.events = new.offer.events.take().or_else(|| offer.events.clone());
            }
        }
        new.is_offer_current = true;
        if let Some(known) = self.adverts.roster().get(region) {
            self.keep_lost_forwarders(known, &mut new);
        }
        if *region != self.me.region && self.adverts.roster_mut().on_advertised(region, new) {
            self.fabric.stale.mark(gateway);
        }
    }

    /// Keeps the collectives that a region has forwarded beside an observer, while one of its gateways is
    /// lost. The observer's offer alone would make the region look like one that wants no requests.
    fn keep_lost_forwarders(&self, known: &Expected, new: &mut Expected) {
        let beside_observer = &known.offer.collectives & &known.offer.observed;
        let only_observed = &new.offer.observed - &new.offer.collectives;
        let hidden = &beside_observer & &only_observed;
        let mut lost = &known.gateways - &new.gateways;
        lost.retain(|gateway| !self.leaves_in_order(gateway));
        if !hidden.is_empty() && !lost.is_empty() {
            extend(&mut new.offer.collectives, &hidden);
            extend(&mut new.gateways, &lost);
            new.is_offer_current = false;
        }
    }

    fn leaves_in_order(&self, gateway: &GatewayId) -> bool {
        self.adverts.database().topology(gateway).is_some_and(|(_, it)| !it.state.takes_frames())
            || self.members.get(gateway).is_some_and(|known| known.leaves())
    }

    /// Returns the absent spokes of this hub in the form of its advert. A gateway that has never seen
    /// one of them needs its collectives, to know which requests miss it.
    pub(crate) fn report_absent_spokes(&self) -> Vec<ExpectedRegion> {
        let report = |(region, absence)| {
            let known = self.adverts.roster().get(&region).into_iter();
            let all = known.flat_map(|it| &it.offer.collectives);
            let collectives = all.take(REPORTED_MAX).cloned().collect();
            ExpectedRegion::absent(region, absence, collectives)
        };
        self.absent_spokes().into_iter().map(report).collect()
    }

    /// Returns the absent spokes of this hub.
    pub(crate) fn absent_spokes(&self) -> BTreeMap<RegionId, Absence> {
        let absent = self.adverts.roster().absent().map(|(region, _)| region);
        let spokes = absent.filter(|region| self.config.spokes.contains(region));
        spokes.filter_map(|region| Some((region.clone(), self.absence(region)?))).collect()
    }

    pub(crate) fn review_due_roster(&mut self) {
        if self.adverts.roster().next_deadline().is_some_and(|due| due <= self.now.mono) {
            self.review_roster();
        }
    }

    /// Decides about the state of each region.
    pub(crate) fn review_roster(&mut self) {
        let before = self.absent_spokes();
        for region in self.adverts.roster_mut().follow_config(&self.config, &self.fabric.role.seeds)
        {
            self.on_forget(region);
        }
        self.fabric.routes.table(&self.me.gateway, &self.me.region);
        let claims = self.follow_hubs();
        self.adverts.review_sites();
        self.rules.orders.set_sites(self.adverts.sites());
        self.follow_patterns();
        let named = self.config.named_regions.iter();
        let named = named.filter(|region| self.is_configured_data_centre(region)).collect();
        self.adverts.roster_mut().expect_named(named, &self.config);
        let unreached = self.unreached_regions();
        self.adverts.roster_mut().review(&unreached, &claims, &self.config, self.now);
        if self.absent_spokes() != before {
            self.adverts.wake();
        }
    }

    /// Returns what links, adverts and the list show about each expected region without a good route.
    fn unreached_regions(&self) -> BTreeMap<RegionId, Unreached> {
        let peers = self.peers.values().filter(|peer| peer.works() && !peer.is_draining());
        let ages: BTreeMap<_, _> =
            peers.map(|it| (it.region(), it.link_age(self.now.mono))).collect();
        let table = self.fabric.routes.peek(self.region());
        let mut all = BTreeMap::new();
        for (region, expected) in self.adverts.roster().iter() {
            if table.and_then(|table| table.region(region)).is_some_and(|it| !it.is_suspect()) {
                continue;
            }
            let runs = ages.get(region).is_some_and(|age| *age >= LINKED_AFTER);
            let cause =
                if runs { AbsenceCause::Running } else { self.cause_of_absence(region, expected) };
            let unreached = Unreached {
                cause,
                is_linked: ages.contains_key(region),
                has_adverts: self.adverts.database().gateways_of(region).next().is_some(),
                is_member: self.is_member(region),
                is_wanted: self.is_wanted(region),
                is_gone: self.removed_regions().contains(region) || self.is_apart(region),
            };
            all.insert(region.clone(), unreached);
        }
        all
    }

    fn cause_of_absence(&self, region: &RegionId, expected: &Expected) -> AbsenceCause {
        let (database, table) = (self.adverts.database(), self.fabric.routes.peek(self.region()));
        let leaves = |gateway: &GatewayId| self.leaves_in_order(gateway);
        let answers = |gateway: &GatewayId| {
            self.peers.get(gateway).is_some_and(|peer| peer.works())
                || table.and_then(|table| table.gateway(gateway)).is_some_and(|it| !it.is_suspect())
        };
        let before = expected.absence.map(|absence| absence.cause);
        if database.gateways_of(region).any(|gateway| answers(gateway) && !leaves(gateway)) {
            AbsenceCause::Running
        } else if self.now.mono < expected.refused_until {
            AbsenceCause::Refused
        } else if expected.is_only_named {
            AbsenceCause::NeverLinked
        } else if !expected.gateways.is_empty() && expected.gateways.iter().all(leaves) {
            AbsenceCause::Stopped
        } else {
            // The adverts that showed an orderly stop expire.
            let lasts = |it: &_| matches!(it, AbsenceCause::Stopped | AbsenceCause::Unseen);
            before.filter(lasts).unwrap_or(AbsenceCause::Unreachable)
        }
    }
}

fn extend<'a, T: Ord + Clone + 'a>(all: &mut BTreeSet<T>, more: impl IntoIterator<Item = &'a T>) {
    let room = ENTRIES_MAX.saturating_sub(all.len());
    all.extend(more.into_iter().take(room).cloned());
}

/// Returns only what shows that a region has joined: its name, and that of one gateway. Without an
/// absence, the region is restored as unseen.
fn sign_of_joining(expected: ExpectedRegion) -> ExpectedRegion {
    let gateways = expected.gateways.into_iter().take(1).collect();
    ExpectedRegion { gateways, hours: expected.hours, ..ExpectedRegion::forgotten(expected.region) }
}
