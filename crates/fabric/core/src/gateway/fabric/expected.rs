//! The state of each expected region: reached, away, lost, or never joined. All views, checks, metrics
//! and records take it from here.
//!
//! A *member* is expected until an operator removes it: a listed region, one that the configuration
//! names or has a seed in, or a spoke of this hub. Any other region is expected until it stops in
//! order, or has been lost for three days.

use std::collections::BTreeSet;

use crate::{
    Absence, Control, EXPECTED_MAX, ExpectedRegion, Gateway, GatewayId, LinkId, RegionId, Spokes,
    fabric::roster::RosterEntry, gateway::fabric::links::send,
};

/// Limit on the entries of each list that is kept for a region.
const ENTRIES_MAX: usize = 4096;

impl Gateway {
    /// Returns the regions that the driver has to keep for the next start. Those that are reached are
    /// among them, because they may be lost by then.
    #[must_use]
    pub fn expected_regions(&self) -> Vec<ExpectedRegion> {
        let mut regions: Vec<_> = self.adverts.roster().regions_to_persist(self.now.mono).collect();
        regions.iter_mut().for_each(|region| self.fabric.role.seeds.store(region));
        let census = self.nodes.stored_census();
        let gateways = self.siblings.to_remember(&self.me.gateway);
        if census.is_some() || !gateways.is_empty() {
            let ours = ExpectedRegion::forgotten(self.region().clone());
            regions.push(ExpectedRegion { gateways, census, ..ours });
        }
        regions
    }

    /// Returns the absence of an expected region; `None` if it is reached, or not expected.
    #[must_use]
    pub fn absence(&self, region: &RegionId) -> Option<Absence> {
        self.view().absence(region)
    }

    /// Returns true if a region is a site that is off, and its hub allows that.
    #[must_use]
    pub fn is_away(&self, region: &RegionId) -> bool {
        self.view().is_away(region)
    }

    /// Checks that an operator may forget a region.
    pub fn may_forget(&self, region: &RegionId) -> Result<(), &'static str> {
        self.expectations().may_forget(region)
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
        self.adverts.roster_mut().forget_region(
            region,
            newest,
            self.now.mono..self.now.mono + lasts,
        );
        self.fabric.stale.ours = true;
    }

    /// Counts regions from the stored file or from a sibling as absent, until routes lead there.
    pub(crate) fn on_regions_restored(&mut self, regions: Vec<ExpectedRegion>) {
        for expected in regions {
            // Our region may have taken the name of another one.
            if expected.region != self.me.region {
                self.fabric.role.seeds.restore(&expected, &self.config);
                self.fabric.role.task.wake();
                self.adverts.roster_mut().merge_expected_region(expected, self.now);
            } else {
                self.siblings.restore(expected.gateways, &self.config);
                if let Some(census) = expected.census {
                    self.nodes.restore_census(census, self.now);
                }
            }
        }
    }

    /// Sends the absent members over a new link, because the peer may have no state, or an old one.
    /// Another region gets only the listed data centres that are known to have joined.
    pub(crate) fn send_expected(&mut self, link: LinkId) {
        let is_sibling = self.peers.is_from_sibling(link, self.region());
        if !is_sibling
            && self
                .adverts
                .roster()
                .absent_regions()
                .all(|(it, _)| !self.expectations().is_listed(it))
        {
            return;
        }
        let is_for_all = |it: &ExpectedRegion| {
            let is_site = self.adverts.sites().contains(&it.region);
            self.expectations().is_listed(&it.region) && !is_site && !it.gateways.is_empty()
        };
        let mut absent = self.expected_regions();
        absent.retain(|it| {
            it.absence.is_some()
                && self.expectations().is_member(&it.region)
                && (is_sibling || is_for_all(it))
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
            let unknown = self.expectations().never_joined();
            let is_from_site =
                self.peers.at(link).is_none_or(|peer| self.config.spokes.contains(peer.region()));
            let is_news = |expected: &ExpectedRegion| {
                let is_free = |gateway| self.view().region_of(gateway).is_none();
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
        if self.adverts.roster().get(region).is_some() || self.expectations().is_listed(region) {
            self.adverts.roster_mut().on_link_refused(region, self.now.mono);
        }
    }

    /// Keeps what the gateways of a region advertise, unless all of them leave.
    pub(crate) fn note_adverts_of(&mut self, gateway: &GatewayId, region: &RegionId) {
        let (database, mut new) = (self.adverts.database(), RosterEntry::default());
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
            self.expectations().keep_lost_forwarders(region, known, &mut new);
        }
        if *region != self.me.region && self.adverts.roster_mut().on_region_advertised(region, new)
        {
            self.fabric.stale.mark(gateway);
        }
    }

    pub(crate) fn review_due_roster(&mut self) {
        if self.adverts.roster().next_deadline().is_some_and(|due| due <= self.now.mono) {
            self.review_roster();
        }
    }

    /// Decides about the state of each region.
    pub(crate) fn review_roster(&mut self) {
        let before = self.view().absent_spokes();
        for region in self.adverts.roster_mut().follow_config(&self.config, &self.fabric.role.seeds)
        {
            self.on_forget(region);
        }
        self.fabric.routes.get_or_compute_table(&self.me.gateway, &self.me.region);
        let claims = self.follow_hubs();
        self.adverts.recompute_sites_of_other_hubs();
        self.rules.set_sites(self.adverts.sites());
        self.follow_patterns();
        let named = self.config.named_regions.iter();
        let named =
            named.filter(|region| self.expectations().is_configured_data_centre(region)).collect();
        self.adverts.roster_mut().expect_named(named, &self.config);
        let unreached = self.expectations().unreached_regions();
        self.adverts.roster_mut().recompute_absences(&unreached, &claims, &self.config, self.now);
        if self.view().absent_spokes() != before {
            self.adverts.schedule_advertising();
        }
    }
}

pub(crate) fn extend<'a, T: Ord + Clone + 'a>(
    all: &mut BTreeSet<T>,
    more: impl IntoIterator<Item = &'a T>,
) {
    let room = ENTRIES_MAX.saturating_sub(all.len());
    all.extend(more.into_iter().take(room).cloned());
}

/// Returns only what shows that a region has joined: its name, and that of one gateway. Without an
/// absence, the region is restored as unseen.
fn sign_of_joining(expected: ExpectedRegion) -> ExpectedRegion {
    let gateways = expected.gateways.into_iter().take(1).collect();
    ExpectedRegion { gateways, hours: expected.hours, ..ExpectedRegion::forgotten(expected.region) }
}
