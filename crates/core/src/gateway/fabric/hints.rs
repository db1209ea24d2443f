//! Hints about our own region: which nodes, agents and services it has. They are read from the
//! brokers, completed by what passing messages show, and advertised to other regions.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use antiphon_wire::{Agent, Collective, Identity, lifecycle_identity};

use crate::{
    Action, AdvertContent, CollectiveHints, Config, Gateway, GatewayId, GatewayState, Hints,
    HintsPart, IdentityHash, InterestRead, Now, Route,
    fabric::hints::{
        DuplicateFinder, GatewayHints, HintStore, Layout, Local, NodeCounts, Settling,
    },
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
    pub(crate) local: Local,

    /// Identities that other regions have too.
    pub(crate) duplicates: DuplicateFinder,
    settling: Settling,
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
            local: Local::new(&config.export, &hints.identities, hints.poll),

            duplicates: DuplicateFinder::default(),
            settling: Settling::new(hints.poll),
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
        for began in self.reading.iter_mut().chain(self.local.read_mut()) {
            began.unix = now.date_of(*began);
        }
    }

    /// Returns true if this gateway reads the brokers for its region.
    pub(crate) fn reads(&self) -> bool {
        self.reads
    }

    /// Returns true if our hints are complete: nodes that they do not list are not in our region.
    pub(crate) fn has_complete(&self) -> bool {
        self.complete && self.settling.is_settled()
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
            let built = store.part(us, *index);
            let ready = built.filter(|(part, _)| part.generation == self.generation);
            let ready = ready.map_or(Duration::ZERO, |(_, at)| at + PART_SPACING);
            if ready <= now {
                return Ok(*index);
            }
            soonest = Some(soonest.map_or(ready, |earliest| earliest.min(ready)));
        }
        Err(soonest)
    }
}

impl Gateway {
    /// Does the work that is due: forgets old hints, reads the brokers, builds filters and
    /// advertises them.
    pub(crate) fn update_hints(&mut self) {
        self.adverts.expire_hints(self.now.mono);
        if self.hints.local.expire(self.now.mono, !self.hints.reads) {
            self.hints.touch(self.now);
        }
        self.read_interest();
        self.hints.complete =
            self.local.broker.is_up() && self.hints.local.is_complete(self.now.mono);
        if self.hints.due <= self.now.mono {
            self.advertise_hints();
        }
    }

    pub(crate) fn on_broker_for_hints(&mut self, up: bool) {
        self.hints.reading = None;
        self.hints.next_read = (up && self.config.hints.monitors).then_some(self.now.mono);
        if up {
            self.hints.settling.on_connected(self.now.mono);
        } else {
            // Startup events are missed from here on.
            self.hints.local.doubt();
        }
        self.hints.touch(self.now);
    }

    /// Reads the brokers again if the collectives or the settings for hints have changed.
    pub(crate) fn reconfigure_hints(&mut self, before: &Config) {
        let Config { export, hints, .. } = &self.config;
        if (export, hints) == (&before.export, &before.hints) {
            return;
        }
        self.hints.local.reconfigure(export, &hints.identities, hints.poll);
        self.hints.settling.set_poll(hints.poll);
        self.hints.outdated = self.hints.reading.is_some();
        self.hints.next_read = self.hints.next_read.map(|_| self.now.mono);
        self.hints.dirty = (0..self.hints.layout.len()).collect();
        self.hints.touch(self.now);
    }

    fn read_interest(&mut self) {
        if self.hints.reading.is_some_and(|began| began.mono + READING_MAX <= self.now.mono) {
            self.hints.reading = None;
            self.hints.next_read = Some(self.now.mono);
        }
        if self.hints.next_read.is_none_or(|due| self.now.mono < due) {
            return;
        }
        self.hints.reads = self.has_to_read();
        if !self.hints.reads {
            self.hints.next_read = Some(self.now.mono + DUTY_CHECK);
            return;
        }
        self.hints.next_read = None;
        self.hints.reading = Some(self.now);
        let names = self.hints.duplicates.nameless();
        self.actions.push(Action::ReadInterest { collectives: self.config.export.clone(), names });
    }

    /// Returns true if this gateway has to read the brokers. One gateway reads for its region: the
    /// first by name that can.
    fn has_to_read(&self) -> bool {
        let earlier = |(gateway, hints): (&GatewayId, &GatewayHints)| {
            hints.monitors && *gateway < self.me.gateway && self.is_live(gateway)
        };
        self.state.takes_frames() && !self.adverts.hints.of_region(self.region()).any(earlier)
    }

    /// Returns true if the hints of a gateway are up to date: it is active, has a broker, and can be
    /// reached without a suspect link.
    pub(crate) fn is_live(&self, gateway: &GatewayId) -> bool {
        self.route_to_active(gateway).is_some_and(|route| !route.is_suspect())
    }

    /// Returns the route to a gateway, if the gateway is active and has a broker.
    pub(crate) fn route_to_active(&self, gateway: &GatewayId) -> Option<&Route> {
        let (_, topology) = self.adverts.database.topology(gateway)?;
        let route = self.fabric.routes.peek(&self.me.region)?.gateway(gateway)?;
        (topology.state == GatewayState::Active && topology.broker).then_some(route)
    }

    pub(crate) fn on_interest_read(&mut self, reading: InterestRead) {
        let Some(began) = self.hints.reading.take() else { return };
        if std::mem::take(&mut self.hints.outdated) {
            // The reading would prove that a new collective has no nodes here.
            self.hints.next_read = Some(self.now.mono);
            return;
        }
        let (is_complete, counts) = (reading.complete, self.hints.local.counts());
        for name in &reading.names {
            self.hints.duplicates.on_name(IdentityHash::of(name), name, self.now.mono);
        }
        self.hints.duplicates.on_own_nodes(began.mono, self.now.mono);
        self.hints.local.on_read(reading, began);
        let Hinting { local, settling, .. } = &mut self.hints;
        if let Some(((before, seen), (after, _))) = counts.zip(local.counts()) {
            settling.on_counted(NodeCounts { before, seen, after }, self.now.mono);
        }
        settling.on_read(began.mono);
        let poll = self.config.hints.poll;
        let longest = if is_complete { poll } else { (poll / 4).max(RETRY_MIN) };
        self.hints.next_read = Some(self.now.mono + settling.next_pause().min(longest));
        self.hints.dirty = (0..self.hints.layout.len()).collect();
        self.hints.touch(self.now);
    }

    /// Handles the startup event of a node, which our broker delivered.
    pub(crate) fn on_startup(&mut self, payload: &[u8]) {
        if let Some(identity) = lifecycle_identity(payload) {
            self.on_node_seen(None, identity.as_str());
        }
    }

    /// Adds services to our hints before the next reading shows them.
    pub(crate) fn on_services_found(&mut self, services: Vec<(Collective, Agent)>) {
        for (collective, agent) in services {
            if self.hints.reads && self.hints.local.on_service(&collective, agent, self.now.mono) {
                self.hints.touch(self.now);
            }
        }
    }

    /// Notes that a node was seen on our broker, in this collective or in an unknown one.
    pub(crate) fn on_node_seen(&mut self, collective: Option<&Collective>, name: &str) {
        let identity = IdentityHash::of(name);
        if !self.hints.duplicates.is_empty() {
            self.hints.duplicates.on_name(identity, name, self.now.mono);
        }
        if self.hints.local.knows(collective, identity)
            || Identity::try_from(name).is_err()
            || !self.hints.local.on_seen(collective, identity, self.now.mono)
        {
            return;
        }
        let layout = &self.hints.layout;
        let meant =
            self.config.export.iter().filter_map(|collective| layout.part_of(collective, identity));
        self.hints.dirty.extend(meant);
        self.hints.touch(self.now);
        self.look_for_duplicates_of(collective, name);
        // A node that replies without having started has reconnected, and others may have too.
        if collective.is_some() {
            self.on_outdated_reading();
        }
    }

    /// Handles a sign that the last reading no longer shows our region's nodes and services.
    pub(crate) fn on_outdated_reading(&mut self) {
        if self.hints.reads && self.hints.settling.may_hasten(self.now.mono) {
            self.hasten_reading();
        }
    }

    /// Brings the next reading forward.
    pub(crate) fn hasten_reading(&mut self) {
        let soon = self.now.mono + RETRY_MIN;
        let due = self.hints.next_read.filter(|_| self.hints.reads);
        if let Some(due) = due.filter(|due| *due > soon) {
            self.hints.next_read = Some(due.min(soon));
        }
    }

    /// Builds one filter, or advertises the summary.
    fn advertise_hints(&mut self) {
        if std::mem::take(&mut self.hints.stale) {
            self.lay_out();
        }
        let refresh = self.config.periods.advert_refresh;
        match self.hints.next_part(&self.adverts.hints, &self.me.gateway, self.now.mono) {
            Ok(index) => {
                self.hints.dirty.remove(&index);
                self.hints.due = self.now.mono + PACE;
                let part = self.build(index);
                let advertised = self.adverts.hints.part(&self.me.gateway, index);
                if advertised.is_none_or(|(advertised, _)| *advertised != part) {
                    let content = AdvertContent::HintsPart(Arc::new(part));
                    self.actions.push(self.adverts.originate(content, self.now));
                }
            }
            Err(wait) => {
                let advertised = self.hints.advertised.as_ref();
                let hints = self.own_hints();
                let due = advertised.map_or(self.now.mono, |(advertised, at)| {
                    // A reading that has found no change is no news.
                    if hints.undated() != advertised.undated() {
                        *at + SPACING
                    } else {
                        self.now.mono + refresh
                    }
                });
                let due = if due <= self.now.mono {
                    let hints = Arc::new(hints);
                    self.hints.advertised = Some((Arc::clone(&hints), self.now.mono));
                    self.actions
                        .push(self.adverts.originate(AdvertContent::Hints(hints), self.now));
                    self.now.mono + refresh
                } else {
                    due
                };
                self.hints.due = wait.map_or(due, |wait| wait.min(due));
            }
        }
    }

    fn lay_out(&mut self) {
        let advertised =
            |collective: &Collective, identity| self.advertises_identity(collective, identity);
        let layout = Layout::new(&self.hints.local, &advertised);
        if layout != self.hints.layout {
            self.hints.generation += 1;
            self.hints.dirty = (0..layout.len()).collect();
            self.hints.layout = layout;
        }
    }

    fn build(&self, index: u16) -> HintsPart {
        let advertised =
            |collective: &Collective, identity| self.advertises_identity(collective, identity);
        let Hinting { layout, generation, local, .. } = &self.hints;
        layout.build(index, *generation, local, &advertised)
    }

    /// Returns true if this gateway has to advertise an identity. A gateway that has read the
    /// brokers advertises all; the others advertise what none of their siblings does.
    fn advertises_identity(&self, collective: &Collective, identity: IdentityHash) -> bool {
        if self.hints.local.read_at() > Duration::ZERO {
            return true;
        }
        let advertised = |(gateway, hints): (&GatewayId, &GatewayHints)| {
            *gateway != self.me.gateway
                && hints.get(collective).is_some_and(|index| index.may_hold(identity))
                && self.is_live(gateway)
        };
        !self.adverts.hints.of_region(self.region()).any(advertised)
    }

    fn own_hints(&self) -> Hints {
        let Hinting { local, layout, generation, .. } = &self.hints;
        let complete = self.hints.has_complete() && layout.is_whole();
        let mut hints = Hints {
            monitors: self.config.hints.monitors,
            generation: *generation,
            parts: layout.len(),
            ..Hints::default()
        };
        for (collective, known) in local.collectives() {
            let fresh = known
                .fresh()
                .filter(|identity| self.advertises_identity(collective, *identity))
                .count();
            let identities = (known.read().len() + fresh) as u64;
            // A host that only offers services has no identity.
            let has_services = self.hints.reads && known.services.iter().next().is_some();
            if identities > 0 || complete || has_services {
                let hints_of_collective = CollectiveHints {
                    complete,
                    identities,
                    read: local.read_at(),
                    agents: known.agents.clone(),
                    services: known.services.clone(),
                };
                hints.collectives.insert(collective.clone(), hints_of_collective);
            }
        }
        hints
    }
}
