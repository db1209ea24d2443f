//! Hints about our own region: which nodes, agents and services it has. They are read from the
//! brokers, completed by what passing messages show, and advertised to other regions.

mod audience;
mod duplicates;
pub(crate) mod lookups;
mod views;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use antiphon_wire::{Agent, Collective, Identity};

use self::{audience::Audience, lookups::Lookups};
use crate::{
    Action, AdvertContent, CollectiveHints, Config, GatewayId, GatewayState, Hints, IdentityHash,
    InterestRead, Now,
    fabric::hints::{
        Advertised, DuplicateFinder, GatewayHints, HintStore, IdentityCountsAroundPoll, Layout,
        LocalHints, SettlingPollSchedule,
    },
    gateway::parts::{broker::Broker, nodes::KnownNodes, view::FabricView},
};

/// Time between two filters that are built. Building one takes less than a millisecond, so that
/// messages never wait long.
const PACE: Duration = Duration::from_millis(10);
/// Least time between two versions of the summary, and from a change to the first filter that shows
/// it.
const SPACING: Duration = Duration::from_millis(100);
/// Least time between two versions of one filter.
const PART_SPACING: Duration = Duration::from_secs(1);
/// Time that a gateway waits with what it has seen, because a sibling that reads the brokers may
/// advertise it.
const SIBLING_SPACING: Duration = Duration::from_secs(2);
/// Least time before an incomplete reading is repeated.
const RETRY_MIN: Duration = Duration::from_secs(5);
/// Time after which a gateway that does not read the brokers checks whether it has to.
const DUTY_CHECK: Duration = Duration::from_secs(5);
/// Time after which a reading is given up, if the driver does not report its end.
const READING_MAX: Duration = Duration::from_secs(300);

/// The nodes and services of our region, and the state of the hints that advertise them.
#[derive(Debug)]
pub(crate) struct Hinting {
    local: LocalHints,
    lookups: Lookups,
    audience: Audience,
    /// Identities that other regions have too.
    duplicates: DuplicateFinder,
    settling: SettlingPollSchedule,
    /// When the current reading began.
    reading: Option<Now>,
    /// True if the configuration has changed since the current reading began.
    outdated: bool,
    /// When to read the brokers again, or to check whether this gateway has to; `None` without
    /// monitors or broker.
    next_read: Option<Duration>,
    /// True if this gateway had to read the brokers at the last check.
    reads: bool,
    generation: u64,
    layout: Layout,
    /// True if the layout has to be reviewed.
    stale: bool,
    /// Parts that may have to be rebuilt.
    dirty: BTreeSet<u16>,
    /// The summary that was last advertised, and when.
    advertised: Option<(Arc<Hints>, Duration)>,
    /// When there is something to build or to advertise.
    due: Duration,
    /// True if the last reading was complete and recent at the last check.
    complete: bool,
}

impl Hinting {
    pub(crate) fn new(config: &Config, now: Duration) -> Self {
        let hints = &config.hints;
        Self {
            local: LocalHints::new(&config.export, &hints.identities, hints.poll),
            lookups: Lookups::default(),
            audience: Audience::default(),
            duplicates: DuplicateFinder::default(),
            settling: SettlingPollSchedule::new(hints.poll),
            reading: None,
            outdated: false,
            next_read: None,
            reads: false,
            generation: 0,
            layout: Layout::default(),
            stale: true,
            dirty: BTreeSet::new(),
            advertised: None,
            due: now,
            complete: false,
        }
    }

    pub(crate) fn next_deadline(&self, store: &HintStore) -> Option<Duration> {
        let reading = self.reading.map(|began| began.mono + READING_MAX);
        [Some(self.due), self.next_read.or(reading), self.local.next_deadline()]
            .into_iter()
            .chain([store.next_deadline(), self.duplicates.next_deadline()])
            .flatten()
            .min()
    }

    /// Makes this gateway advertise all hints again.
    pub(crate) fn advertise_again(&mut self) {
        self.advertised = None;
        self.generation += 1;
        self.dirty = (0..self.layout.len()).collect();
        self.due = Duration::ZERO;
    }

    /// Corrects the dates of readings after the wall clock has jumped.
    pub(crate) fn follow_clock(&mut self, now: Now) {
        for began in self.reading.iter_mut().chain(self.local.last_poll_start_mut()) {
            began.unix = now.date_of(*began);
        }
    }

    /// Returns true if this gateway reads the brokers for its region.
    pub(crate) fn reads(&self) -> bool {
        self.reads
    }

    /// Returns true if our hints are complete: nodes that they do not list are not in our region.
    pub(crate) fn has_complete(&self) -> bool {
        self.complete && self.settling.have_nodes_had_time_to_reconnect()
    }

    /// Returns true if every server was read recently, even if nodes are still reconnecting.
    pub(crate) fn has_read_all(&self) -> bool {
        self.complete
    }

    fn touch(&mut self, now: Now) {
        let sibling_reads = !self.reads && self.next_read.is_some();
        let wait = if sibling_reads { SIBLING_SPACING } else { SPACING };
        self.stale = true;
        self.due = self.due.min(now.mono + wait);
    }

    /// Returns a part that may be built now, or else the time at which one may be built.
    fn next_part(
        &self,
        store: &HintStore,
        us: &GatewayId,
        now: Duration,
    ) -> Result<u16, Option<Duration>> {
        let mut soonest: Option<Duration> = None;
        for index in &self.dirty {
            let built = store.filter_part_and_refresh_time(us, *index);
            let ready = built.filter(|(part, _)| part.generation == self.generation);
            let ready = ready.map_or(Duration::ZERO, |(_, at)| at + PART_SPACING);
            if ready <= now {
                return Ok(*index);
            }
            soonest = Some(soonest.map_or(ready, |earliest| earliest.min(ready)));
        }
        Err(soonest)
    }

    pub(crate) fn on_broker(&mut self, up: bool, config: &Config, now: Now) {
        self.reading = None;
        self.next_read = (up & config.hints.monitors).then_some(now.mono);
        if up {
            self.settling.on_broker_connected(now.mono);
        } else {
            // Startup events are missed from here on.
            self.local.mark_incomplete();
            self.audience.on_broker_down();
        }
        self.touch(now);
    }

    /// Reads the brokers again if the collectives or the settings for hints have changed.
    pub(crate) fn reconfigure(&mut self, before: &Config, config: &Config, now: Now) {
        let Config { export, hints, .. } = config;
        if (export, hints) == (&before.export, &before.hints) {
            return;
        }
        self.local.reconfigure(export, &hints.identities, hints.poll);
        self.settling.set_poll_interval(hints.poll);
        self.outdated = self.reading.is_some();
        self.next_read = self.next_read.map(|_| now.mono);
        self.dirty = (0..self.layout.len()).collect();
        self.touch(now);
    }

    /// Forgets the nodes that were seen long ago, and reads the brokers if that is due.
    fn read(
        &mut self,
        has_to_read: impl Fn() -> bool,
        config: &Config,
        now: Now,
    ) -> Option<Action> {
        if self.local.expire_old_identities(now.mono, !self.reads) {
            self.touch(now);
        }
        if self.reading.is_some_and(|began| began.mono + READING_MAX <= now.mono) {
            self.reading = None;
            self.next_read = Some(now.mono);
        }
        if self.next_read.is_none_or(|due| now.mono < due) {
            return None;
        }
        self.reads = has_to_read();
        if !self.reads {
            self.next_read = Some(now.mono + DUTY_CHECK);
            return None;
        }
        self.next_read = None;
        self.reading = Some(now);
        let names = self.duplicates.nameless();
        Some(Action::ReadInterest { collectives: config.export.clone(), names })
    }

    fn review_complete(&mut self, has_broker: bool, now: Duration) {
        self.complete = has_broker && self.local.is_complete(now);
    }

    fn is_due(&self, now: Duration) -> bool {
        self.due <= now
    }

    pub(crate) fn on_interest_read(&mut self, reading: InterestRead, config: &Config, now: Now) {
        let Some(began) = self.reading.take() else { return };
        if std::mem::take(&mut self.outdated) {
            // The reading would prove that a new collective has no nodes here.
            self.next_read = Some(now.mono);
            return;
        }
        let has_succeeded = reading.complete || reading.is_share;
        let counts = self.local.polled_and_recent_counts();
        for name in &reading.names {
            self.duplicates.on_name(IdentityHash::of(name), name, now.mono);
        }
        self.duplicates.on_own_nodes(began.mono, now.mono);
        self.local.apply_poll_result(reading, began);
        let Self { local, settling, .. } = self;
        if let Some(((before, seen), (after, _))) = counts.zip(local.polled_and_recent_counts()) {
            settling.detect_mass_node_change(
                IdentityCountsAroundPoll { before, seen, after },
                now.mono,
            );
        }
        settling.on_poll_finished(began.mono);
        let poll = config.hints.poll;
        let longest = if has_succeeded { poll } else { (poll / 4).max(RETRY_MIN) };
        self.next_read = Some(now.mono + settling.take_pause_before_next_poll().min(longest));
        self.dirty = (0..self.layout.len()).collect();
        self.touch(now);
    }

    /// Adds services to our hints before the next reading shows them.
    pub(crate) fn on_services_found(&mut self, services: Vec<(Collective, Agent)>, now: Now) {
        for (collective, agent) in services {
            if self.reads && self.local.on_service_found(&collective, agent, now.mono) {
                self.touch(now);
            }
        }
    }

    /// Advertises the new state of the known nodes.
    pub(crate) fn on_nodes_changed(&mut self, nodes: &KnownNodes, now: Now) {
        // Other gateways expect answers for as long as the hints list an identity.
        let has_emptied = self.local.collectives().any(|(collective, known)| {
            !known.polled_identities().is_empty()
                && nodes.expected_by_list(collective) == Some(false)
        });
        if has_emptied {
            self.on_outdated_reading(now);
        }
        self.due = self.due.min(now.mono + SPACING);
    }

    /// Notes that a node was seen on our broker, in this collective or in an unknown one.
    pub(crate) fn on_node_seen(
        &mut self,
        collective: Option<&Collective>,
        name: &str,
        store: &HintStore,
        config: &Config,
        now: Now,
    ) {
        let identity = IdentityHash::of(name);
        if !self.duplicates.is_empty() {
            self.duplicates.on_name(identity, name, now.mono);
        }
        if self.local.knows_identity(collective, identity)
            || Identity::try_from(name).is_err()
            || !self.local.on_node_seen(collective, identity, now.mono)
        {
            return;
        }
        let layout = &self.layout;
        let meant =
            config.export.iter().filter_map(|collective| layout.part_of(collective, identity));
        self.dirty.extend(meant);
        self.touch(now);
        self.look_for_duplicates_of(collective, name, store, config, now);
        // A node that replies without having started has reconnected, and others may have too.
        if collective.is_some() {
            self.on_outdated_reading(now);
        }
    }

    /// Handles a sign that the last reading no longer shows our region's nodes and services.
    pub(crate) fn on_outdated_reading(&mut self, now: Now) {
        if self.reads && self.settling.try_claim_early_poll(now.mono) {
            self.hasten_reading(now);
        }
    }

    /// Brings the next reading forward.
    pub(crate) fn hasten_reading(&mut self, now: Now) {
        let soon = now.mono + RETRY_MIN;
        if self.reads {
            self.next_read = self.next_read.map(|due| due.min(soon));
        }
    }

    /// Builds one filter or the summary, and returns it if it has to be advertised.
    fn next_advert(
        &mut self,
        siblings: &[&GatewayHints],
        nodes: &KnownNodes,
        view: FabricView<'_>,
    ) -> Option<AdvertContent> {
        let store = view.adverts.hints();
        let FabricView { config, now: Now { mono: now, .. }, .. } = view;
        // A gateway that has read the brokers advertises all identities, the others only those that
        // no sibling advertises.
        let has_read = self.local.last_poll_date() > Duration::ZERO;
        let advertised = Advertised { except: if has_read { &[] } else { siblings } };
        if std::mem::take(&mut self.stale) {
            self.lay_out(Layout::new(&self.local, advertised));
        }
        match self.next_part(store, &config.gateway, now) {
            Ok(index) => {
                self.dirty.remove(&index);
                self.due = now + PACE;
                let part = self.layout.build(index, self.generation, &self.local, advertised);
                let is_new = store
                    .filter_part_and_refresh_time(&config.gateway, index)
                    .is_none_or(|(old, _)| *old != part);
                is_new.then(|| AdvertContent::HintsPart(Arc::new(part)))
            }
            Err(next_part) => {
                let summary = Arc::new(self.summary(advertised, nodes, config));
                let refresh = now + config.periods.advert_refresh;
                let due = self.advertised.as_ref().map_or(now, |(before, at)| {
                    // A reading that has found no change is no news.
                    if summary.undated() == before.undated() { refresh } else { *at + SPACING }
                });
                let next = if due <= now { refresh } else { due };
                self.due = next_part.map_or(next, |next_part| next_part.min(next));
                if now < due {
                    return None;
                }
                self.advertised = Some((Arc::clone(&summary), now));
                Some(AdvertContent::Hints(summary))
            }
        }
    }

    fn lay_out(&mut self, layout: Layout) {
        if layout != self.layout {
            self.generation += 1;
            self.dirty = (0..layout.len()).collect();
            self.layout = layout;
        }
    }

    fn summary(&self, advertised: Advertised<'_>, nodes: &KnownNodes, config: &Config) -> Hints {
        let Self { local, layout, generation, .. } = self;
        let complete = self.has_complete() && layout.is_whole();
        let mut hints = Hints {
            monitors: config.hints.monitors,
            generation: *generation,
            parts: layout.len(),
            ..Hints::default()
        };
        // All siblings have the same list, so only one advertises its changes.
        let list = (self.reads || !local.last_poll_date().is_zero()).then_some(nodes);
        for (collective, known) in local.collectives() {
            let disconnected = list.map_or(0, |list| list.absent(collective));
            let by_list = list.and_then(|list| list.expected_by_list(collective));
            let expects_nodes = by_list.or_else(|| nodes.expected_by_replies(collective));
            let identities = advertised.count(collective, known) as u64;
            // A host that only offers services has no identity.
            let has_services = self.reads && known.services.iter().next().is_some();
            if identities > 0
                || complete
                || has_services
                || disconnected > 0
                || expects_nodes.is_some()
            {
                let hints_of_collective = CollectiveHints {
                    complete,
                    identities,
                    disconnected,
                    expects_nodes,
                    read: local.last_poll_date(),
                    agents: known.agents.clone(),
                    services: known.services.clone(),
                };
                hints.collectives.insert(collective.clone(), hints_of_collective);
            }
        }
        hints
    }

    /// Reads the brokers if that is due. Returns the next filter or summary that has to be advertised.
    pub(crate) fn update(
        &mut self,
        state: GatewayState,
        view: FabricView<'_>,
        broker: &Broker,
        nodes: &KnownNodes,
        actions: &mut Vec<Action>,
    ) -> Option<AdvertContent> {
        let siblings = || view.adverts.live_siblings(&view.fabric.routes);
        // One gateway reads the brokers for its region: the first by name that can.
        let has_to_read = || {
            state.takes_frames()
                && !siblings().any(|(gateway, hints)| hints.monitors && *gateway < view.me.gateway)
        };
        actions.extend(self.read(has_to_read, view.config, view.now));
        self.review_complete(broker.is_up(), view.now.mono);
        if !self.is_due(view.now.mono) {
            return None;
        }
        let siblings: Vec<_> = siblings().map(|(_, hints)| hints).collect();
        self.next_advert(&siblings, nodes, view)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, config};

    #[test]
    fn brokers_are_read_only_by_the_gateway_on_duty() {
        let mut config = config("eu", "eu-1");
        config.hints.monitors = true;
        let mut hinting = Hinting::new(&config, at(0).mono);
        assert_eq!(hinting.read(|| true, &config, at(0)), None, "there is no broker");
        hinting.on_broker(true, &config, at(0));
        assert_eq!(hinting.read(|| false, &config, at(0)), None);
        assert!(hinting.read(|| true, &config, at(DUTY_CHECK.as_secs())).is_some());
        assert_eq!(hinting.read(|| true, &config, at(60)), None, "one reading at a time");
    }
}
