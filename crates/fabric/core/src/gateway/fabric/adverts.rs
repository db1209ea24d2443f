//! The adverts of all gateways, and the protocol by which gateways agree on them.
//!
//! Each gateway describes itself in signed adverts: its links (its *topology*, which includes its
//! address for peers that gossip does not reach), its region's collectives (its *offer*), and its
//! hints. A *stamp*, which consists of the process's incarnation and a version, shows which of two
//! adverts is newer. All gateways compute their routes from these adverts. The invariant is that
//! linked peers end up with the same ones, because their routes could otherwise disagree for good.
//!
//! A link-state protocol usually floods every advert again at intervals, so that lost ones are
//! repaired and those of dead routers expire. That would make the traffic of an idle fabric grow
//! with its size. Here, an advert is flooded when it changes, and two other mechanisms replace the
//! refresh:
//!
//! - Peers [`exchange`] a checksum of their adverts every 30 s by default, and repair any
//!   difference.
//! - An advert is *held*, and does not expire, for as long as working links lead to its creator.
//!   See [`presence`].
//!
//! For example, `ap-1` is linked only with `us-1`. When `ap` gains a collective, `ap-1` sends a new
//! offer, and `us-1` passes it on to `eu-1`. If a failing link loses it there, their next checksums
//! differ, and `eu-1` fetches it. If `ap-1` dies, `us-1` advertises that their link is gone, and
//! the adverts of `ap-1` expire everywhere.
//!
//! A signature does not show that an advert is current, so a relayed advert is accepted only up to
//! the age [`AGE_MAX`]. Otherwise, a peer could bring back a gateway that is long gone by replaying
//! its adverts. A gateway that needs an older advert gets a copy that its creator has just signed
//! again. The cost is that a gateway which starts waits for a round trip to each other gateway, for
//! at most 5 s, and learns nothing about those that cannot be reached.
//!
//! [`sharing`] decides which links carry an advert: a hub passes no advert of one spoke on to
//! another.

mod exchange;
mod presence;
pub(crate) mod sharing;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, time::Duration};

use self::{
    exchange::{AdvertExchange, RenewalRequest},
    presence::PresentGateways,
    sharing::Sharing,
};
use crate::{
    Action, Advert, AdvertContent, AdvertDraft, AdvertKey, AdvertKind, Config, Control, GatewayId,
    GatewayState, Now, RegionId, Route, SUSPECT_COST,
    fabric::{
        database::{Database, Taken},
        hints::{GatewayHints, HintStore},
        roster::Roster,
        routes::Routes,
    },
    gateway::{
        fabric::{
            links::send,
            peers::Peers,
            stamps::{Rival, Stamps, may_be_refused},
        },
        task::Task,
    },
    model::sites::{SeedAgreement, Sites},
};

/// Least time between two versions of one of our adverts, so that a burst of changes becomes one
/// advert.
const SPACING: Duration = Duration::from_millis(20);
/// Limit on the age of an advert that is relayed, and not sent by its creator. It allows for
/// adverts that are about to expire, and for clocks that are wrong by several minutes.
const AGE_MAX: Duration = Duration::from_secs(600);
/// Interval between refreshes of an advert with orders to observe. A gateway that restarts learns
/// these orders from its own earlier advert, which therefore must not reach [`AGE_MAX`].
const ORDERS_REFRESH: Duration = Duration::from_secs(240);

/// The adverts that this gateway knows, and those that its peers still need.
///
/// The methods take the peers and the time, and return the actions to carry out. The caller decides
/// which adverts it trusts, and what they mean for routes.
#[derive(Debug)]
pub(crate) struct Adverts {
    me: GatewayId,
    region: RegionId,
    /// All adverts except for hints.
    database: Database,
    hints: HintStore,
    sharing: Sharing,
    stamps: Stamps,
    /// The task that advertises: woken when our topology changes, and due at each `refresh`.
    task: Task,
    refresh: Duration,
    /// The adverts that this gateway has last sent, and when.
    advertised: BTreeMap<AdvertKind, (AdvertContent, Duration)>,
    /// The exchange with each peer that has a link.
    exchanges: BTreeMap<GatewayId, AdvertExchange>,
    /// The renewals that this gateway has requested. Limit: one for each advert that is kept.
    renewals: BTreeMap<AdvertKey, RenewalRequest>,
    presences: PresentGateways,
}

impl Adverts {
    pub(crate) fn new(config: &Config) -> Self {
        let Config { limits, periods, .. } = config;
        Self {
            me: config.gateway.clone(),
            region: config.region.clone(),
            database: Database::new(config.region.clone(), limits.gateways_max, periods),
            hints: HintStore::new(
                limits.hint_bytes_max,
                limits.gateways_max,
                periods.advert_expiry,
            ),
            sharing: Sharing::new(config),
            stamps: Stamps::new(config.incarnation),
            task: Task::default(),
            refresh: periods.advert_refresh,
            advertised: BTreeMap::new(),
            exchanges: BTreeMap::new(),
            renewals: BTreeMap::new(),
            presences: PresentGateways::default(),
        }
    }

    pub(crate) fn reconfigure(&mut self, config: &Config) {
        self.refresh = config.periods.advert_refresh;
        self.sharing.sites.reconfigure(config);
        self.database.set_limit(config.limits.gateways_max);
        self.hints.set_gateways_max(config.limits.gateways_max);
    }

    pub(crate) const fn database(&self) -> &Database {
        &self.database
    }

    pub(crate) const fn hints(&self) -> &HintStore {
        &self.hints
    }

    pub(crate) const fn sharing_rules(&self) -> &Sharing {
        &self.sharing
    }

    pub(crate) const fn roster(&self) -> &Roster {
        &self.database.roster
    }

    /// Returns the expected regions. Their states also depend on routes and links, so the gateway
    /// decides them.
    pub(crate) const fn roster_mut(&mut self) -> &mut Roster {
        &mut self.database.roster
    }

    pub(crate) const fn sites(&self) -> &Sites {
        &self.sharing.sites
    }

    /// Updates the sites of other hubs.
    pub(crate) fn recompute_sites_of_other_hubs(&mut self) {
        self.sharing.sites.set_of_other_hubs(self.database.review_sites());
    }

    pub(crate) const fn advertising_task(&self) -> &Task {
        &self.task
    }

    /// Notes that the contents of our adverts may have changed.
    pub(crate) fn schedule_advertising(&mut self) {
        self.task.wake();
    }

    /// Returns true if [`Self::advertise_changed_or_due`] has to be called now.
    pub(crate) fn begin_advertising_if_due(&mut self, now: Duration) -> bool {
        self.task.begin(now)
    }

    /// Sets the patterns for sites on which our seeds agree. Returns true if they have changed.
    pub(crate) fn set_site_patterns_agreed_by_seeds(&mut self, agreement: SeedAgreement) -> bool {
        self.sharing.sites.set_agreement(agreement)
    }

    /// Repairs stamps, refusals and the dates of absences after the wall clock has jumped.
    pub(crate) fn on_clock_jump(&mut self, now: Now) {
        self.stamps.follow_clock(now.unix);
        self.database.roster.schedule_recompute(now.mono);
        // While our clock was wrong, peers may have refused our adverts, and we may have refused
        // theirs.
        self.clear_advert_doubts();
    }

    /// Raises our stamps above that of an advert in our name, for example one from before a
    /// restart. Returns `None` if they were higher already.
    pub(crate) fn raise_own_stamps_above(&mut self, theirs: &AdvertDraft) -> Option<Rival> {
        self.stamps.exceed_advert(theirs)
    }

    /// Removes the adverts and the hints of a gateway, if `is_its_region` accepts their region.
    /// Returns true if routes may change.
    pub(crate) fn forget_gateway_if_in_region(
        &mut self,
        gateway: &GatewayId,
        is_its_region: impl Fn(&RegionId) -> bool,
    ) -> bool {
        if self.hints.region_of(gateway).is_some_and(&is_its_region) {
            self.hints.forget(gateway);
        }
        let is_forgotten = self.database.region_of(gateway).is_some_and(is_its_region);
        if is_forgotten {
            self.database.forget(gateway);
        }
        is_forgotten
    }

    /// Removes everything that a gateway has advertised, and the earlier signing keys of its
    /// region.
    pub(crate) fn forget_gateway_and_old_region_keys(&mut self, gateway: &GatewayId) {
        if let Some(region) = self.database.region_of(gateway).cloned() {
            self.database.forget_old_keys(&region);
        }
        self.hints.forget(gateway);
        self.database.forget(gateway);
    }

    /// Removes the selected adverts, except for hints. Returns true if routes may change.
    pub(crate) fn forget_adverts(&mut self, is_selected: impl Fn(&AdvertDraft) -> bool) -> bool {
        self.database.forget_adverts(is_selected)
    }

    /// Removes the adverts that have expired, except for hints. Returns true if routes may change.
    pub(crate) fn expire_adverts_except_hints(&mut self, now: Duration) -> bool {
        self.database.expire(now)
    }

    /// Returns true if this gateway has advertised something of this kind since it started.
    pub(crate) fn has_advertised(&self, kind: AdvertKind) -> bool {
        self.advertised.contains_key(&kind)
    }

    /// Returns the time since this gateway has last advertised something of this kind.
    pub(crate) fn own_advert_age(&self, kind: AdvertKind, now: Duration) -> Option<Duration> {
        self.advertised.get(&kind).map(|(_, at)| now.saturating_sub(*at))
    }

    /// Advertises the contents that have changed, and refreshes the unchanged ones that need it.
    pub(crate) fn advertise_changed_or_due(
        &mut self,
        contents: Vec<AdvertContent>,
        now: Now,
    ) -> Vec<Action> {
        let mut actions = Vec::new();
        self.task.due = None;
        for content in contents {
            let mut due = match self.advertised.get(&content.kind()) {
                None => now.mono,
                Some((before, at)) if *before != content => *at + SPACING,
                Some((_, at)) if has_orders_that_survive_restart(&content) => *at + ORDERS_REFRESH,
                // Any other unchanged advert is not sent again. This only schedules the next check.
                Some(_) => now.mono + self.refresh,
            };
            if due <= now.mono {
                self.advertised.insert(content.kind(), (content.clone(), now.mono));
                actions.push(self.create_own_advert(content, now));
                due = now.mono + self.refresh;
            }
            self.task.due = self.task.due.into_iter().chain([due]).min();
        }
        actions
    }

    /// Makes the next call of [`Self::advertise_changed_or_due`] sign and flood all contents again.
    pub(crate) fn schedule_readvertising_all(&mut self) {
        self.advertised.clear();
        self.task.wake();
    }

    /// Creates an advert of this gateway. The driver signs it, and returns it for
    /// [`Self::store_if_newer`].
    pub(crate) fn create_own_advert(&mut self, content: AdvertContent, now: Now) -> Action {
        let draft = AdvertDraft {
            gateway: self.me.clone(),
            region: self.region.clone(),
            stamp: self.stamps.next(),
            made: Some(now.unix),
            content,
        };
        Action::Originate { draft }
    }

    /// Stores an advert if it is newer than the known one. [`Self::pass_on_to_peers`] must follow.
    pub(crate) fn store_if_newer(&mut self, advert: &Advert, now: Now) -> Taken {
        self.forget_known_if_stamped_by_wrong_clock(&advert.draft, now);
        if advert.draft.content.kind().is_hint() {
            self.hints.store_if_newer(advert.clone(), now.mono)
        } else {
            self.database.take(advert, now.mono)
        }
    }

    /// Sends an advert that was taken to the peers that need it. `from` is the peer that sent it.
    pub(crate) fn pass_on_to_peers(
        &mut self,
        advert: &Advert,
        taken: Taken,
        from: Option<&GatewayId>,
        peers: &Peers,
        now: Duration,
    ) -> Vec<Action> {
        let mut actions = match taken {
            Taken::Full => return Vec::new(),
            Taken::Known => return self.on_advert_not_newer(advert, from, peers, now),
            // Only the date is new, so only the peers that wait for a renewal need it.
            Taken::Renewed => Vec::new(),
            Taken::Refreshed | Taken::Changed => self.flood(advert, taken, from, peers),
        };
        self.presences.clear_doubt_about_replaced_advert(&advert.draft);
        actions.extend(self.pass_to_waiting_peers(advert, from, peers, now));
        actions
    }

    /// Removes the hints that are neither held nor refreshed.
    pub(crate) fn expire_hints(&mut self, now: Duration) {
        self.hints.expire(now, |draft| self.database.is_held(draft));
    }

    /// Returns true if the hints of a gateway are up to date: it is active, has a broker, and can be
    /// reached without a suspect link.
    pub(crate) fn is_active_with_healthy_route(
        &self,
        gateway: &GatewayId,
        routes: &Routes,
    ) -> bool {
        self.route_to_active(gateway, routes).is_some_and(|route| !route.is_suspect())
    }

    /// Returns the route to a gateway, if the gateway is active and has a broker.
    pub(crate) fn route_to_active<'a>(
        &self,
        gateway: &GatewayId,
        routes: &'a Routes,
    ) -> Option<&'a Route> {
        let (_, topology) = self.database.topology(gateway)?;
        let route = routes.cached_table(&self.region)?.route_to_gateway(gateway)?;
        (topology.state == GatewayState::Active && topology.broker).then_some(route)
    }

    /// Returns the siblings whose hints are up to date.
    pub(crate) fn live_siblings<'a>(
        &'a self,
        routes: &'a Routes,
    ) -> impl Iterator<Item = (&'a GatewayId, &'a GatewayHints)> {
        let all = self.hints.of_region(&self.region);
        all.filter(|(gateway, _)| {
            **gateway != self.me && self.is_active_with_healthy_route(gateway, routes)
        })
    }

    /// Sends a newer advert to the peers. Leaves out those that wait for it, because
    /// [`Self::pass_to_waiting_peers`] serves them.
    fn flood(
        &self,
        advert: &Advert,
        taken: Taken,
        from: Option<&GatewayId>,
        peers: &Peers,
    ) -> Vec<Action> {
        let (creator, key) = (&advert.draft.gateway, advert.draft.key());
        // A topology or a refresh that comes straight from its creator is not passed on to the
        // creator's other peers, because they get it directly. In a full mesh, that takes one
        // message for each gateway instead of one for each pair. If such a link fails, the
        // creator's next topology shows that and is passed on, and a checksum detects a lost
        // refresh. Other adverts go to all peers, because no later advert would replace a lost one.
        let is_replaceable = key.kind == AdvertKind::Topology || taken == Taken::Refreshed;
        let direct =
            self.database.topology(creator).filter(|_| is_replaceable && from == Some(creator));
        let cost = |gateway| direct.and_then(|(_, topology)| topology.adjacencies.get(gateway));
        let needing = peers.iter().filter(|(gateway, peer)| {
            Some(*gateway) != from
                && cost(*gateway).is_none_or(|cost| *cost >= SUSPECT_COST)
                && self.sharing.shares(peer, &advert.draft)
        });
        let exchanges = needing.filter_map(|(gateway, _)| self.exchanges.get(gateway));
        let message = || Control::Adverts { adverts: vec![advert.clone()], answered: false };
        exchanges
            .filter(|exchange| !exchange.owes_advert(&key))
            .map(|exchange| send(exchange.link, message()))
            .collect()
    }

    pub(crate) fn get(&self, key: &AdvertKey) -> Option<&Advert> {
        if key.kind.is_hint() { self.hints.advert(key) } else { self.database.advert(key) }
    }

    /// Removes the known advert if only a wrong clock gave it a higher stamp than this one, which
    /// it would otherwise keep out. Such an advert is either our own, or was accepted while our
    /// clock was as wrong as its creator's.
    fn forget_known_if_stamped_by_wrong_clock(&mut self, draft: &AdvertDraft, now: Now) {
        let key = draft.key();
        let Some(known) = self.get(&key).map(|known| known.draft.stamp.incarnation) else {
            return;
        };
        if known <= draft.stamp.incarnation || !may_be_refused(known, now.unix) {
            return;
        }
        if key.kind.is_hint() {
            self.hints.forget(&key.gateway);
        } else {
            self.database.forget_adverts(|known| known.key() == key);
        }
    }
}

/// Returns true if an advert is too old to be relayed by an honest gateway.
///
/// Filters have no age limit: they are not refreshed, and count only together with a summary
/// of the same generation.
pub(crate) fn is_too_old_to_be_relayed(draft: &AdvertDraft, now: Now) -> bool {
    !matches!(draft.content, AdvertContent::HintsPart(_))
        && draft.made.unwrap_or_default().saturating_add(AGE_MAX) < now.unix
}

/// Returns true for an advert with orders that stay in force after a restart. An order to observe
/// does; an order to forward does not.
fn has_orders_that_survive_restart(content: &AdvertContent) -> bool {
    let AdvertContent::Orders(all) = content else { return false };
    all.orders.iter().any(|order| order.is_stop)
}
