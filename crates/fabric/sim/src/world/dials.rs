//! The setup of links, round trip by round trip, with the time limits of the daemon.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::{
    CONNECT_TIMEOUT, Connection, DialFailure, DialTarget, Event, LinkId, SETUP_MAX, setup_stall,
};

use super::{Ending, QueuedEvent, Slot, World};
use crate::{link::End, network::Timeout, process::Generation};

/// The round trips of a setup. The control connection is opened first, then the data connection.
const TRIPS: [Trip; 6] =
    [Trip::Connect, Trip::Tls, Trip::Hello, Trip::Connect, Trip::Tls, Trip::Hello];
/// The interval at which a setup checks whether a stopped listener runs again.
const LISTENER_POLL: Duration = Duration::from_millis(250);
/// The time after which a refused connection is reported.
const REFUSAL: Duration = Duration::from_millis(50);

/// A round trip of a setup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trip {
    /// The TCP handshake, which the listener's operating system answers.
    Connect,
    Tls,
    Hello,
}

/// The number of a setup, in the order of the dials.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SetupId(u64);

/// The setups in progress: at most one for each target of each gateway.
#[derive(Debug, Default)]
pub(super) struct Setups {
    all: BTreeMap<SetupId, Setup>,
    last: SetupId,
}

/// A link that is being set up.
#[derive(Debug)]
struct Setup {
    dialer: (Slot, Generation),
    listener: (Slot, Generation),
    target: DialTarget,
    began: Duration,
    stage: Stage,
    /// The number of round trips that are complete, or under way and certain to succeed.
    trips: usize,
    /// The end of the last of these round trips.
    progressed: Duration,
    /// The duration of the last TCP handshake, without repetitions.
    round_trip: Duration,
    /// The retransmission timeout, once a packet of the current round trip is lost.
    timeout: Option<Timeout>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Exchanging,
    /// The listener has the link, and its last answer is on the way to the dialer.
    Accepted(LinkId),
    /// The dialer waits for an answer that will not arrive in time.
    TimingOut,
}

impl Setup {
    /// Returns the time at which the dialer gives up during this round trip.
    fn deadline(&self, trip: Trip) -> Duration {
        let limit = match trip {
            Trip::Connect => CONNECT_TIMEOUT,
            Trip::Tls | Trip::Hello => setup_stall(self.round_trip),
        };
        (self.began + SETUP_MAX).min(self.progressed + limit)
    }

    /// Returns true if the dialer has sent its last hello, so that the listener may have the link.
    fn is_committed(&self, now: Duration) -> bool {
        self.trips == TRIPS.len() || (self.trips + 1 == TRIPS.len() && self.progressed <= now)
    }
}

impl World {
    pub(super) fn dial(&mut self, slot: Slot, target: DialTarget) {
        let (DialTarget::Seed { endpoint } | DialTarget::Member { endpoint, .. }) = &target;
        let Some(listener) = self.resolve(endpoint.host()) else {
            return self.dial_failed(slot, target, REFUSAL, unreachable());
        };
        if let Some((after, failure)) = self.rejection(slot, listener, &target) {
            return self.dial_failed(slot, target, after, failure);
        }
        let setup = Setup {
            dialer: self.incarnated(slot),
            listener: self.incarnated(listener),
            target,
            began: self.now,
            stage: Stage::Exchanging,
            trips: 0,
            progressed: self.now,
            round_trip: Duration::ZERO,
            timeout: None,
        };
        self.setups.last.0 += 1;
        self.setups.all.insert(self.setups.last, setup);
        self.continue_setup(self.setups.last);
    }

    /// Ends the setup for a target, unless the listener may already have the link.
    pub(super) fn abandon_dial(&mut self, slot: Slot, target: DialTarget) {
        let (dialer, now) = (self.incarnated(slot), self.now);
        let before = self.setups.all.len();
        self.setups.all.retain(|_, setup| {
            setup.dialer != dialer || setup.target != target || setup.is_committed(now)
        });
        if self.setups.all.len() < before {
            self.dial_failed(slot, target, Duration::ZERO, DialFailure::Abandoned);
        }
    }

    /// Returns when and why a dial fails, if the network has no part in that.
    fn rejection(
        &self,
        slot: Slot,
        listener: Slot,
        target: &DialTarget,
    ) -> Option<(Duration, DialFailure)> {
        let refused = |reason| Some((REFUSAL * 2, DialFailure::Refused { reason }));
        let gateway = &self.process(listener).config.gateway;
        if self.process(slot).full {
            Some((Duration::ZERO, unreachable()))
        } else if !self.process(listener).is_alive() {
            None
        } else if listener == slot {
            Some((Duration::from_millis(5), DialFailure::Ourselves))
        } else if matches!(target, DialTarget::Member { gateway: wanted, .. } if wanted != gateway)
        {
            refused(format!("{gateway} answered"))
        } else if self.process(slot).expired || self.process(listener).expired {
            refused("the certificate has expired".to_owned())
        } else if self.lacks_ca_of(slot, &self.region_of(listener))
            || self.lacks_ca_of(listener, &self.region_of(slot))
        {
            refused("the CA is unknown".to_owned())
        } else {
            None
        }
    }

    /// Takes the next step of a setup, unless it was abandoned or its dialer has ended.
    pub(super) fn continue_setup(&mut self, id: SetupId) {
        let Some(mut setup) = self.setups.all.remove(&id) else { return };
        let dialer = setup.dialer.0;
        if self.incarnated(dialer) != setup.dialer {
            return;
        }
        let next = match setup.stage {
            Stage::Exchanging => self.exchange(&mut setup),
            Stage::Accepted(link) => return self.finish_setup(setup, link),
            Stage::TimingOut => None,
        };
        let Some(next) = next else {
            return self.dial_failed(dialer, setup.target, REFUSAL, unreachable());
        };
        self.queue.add(next, QueuedEvent::Setup(id));
        // The dialer's step is in the queue first, so that no message of the listener overtakes it.
        if let Stage::Accepted(link) = setup.stage
            && let Some(peer) = self.hello(dialer)
        {
            let up = Event::LinkUp { link, peer, dialed: None };
            self.deliver(setup.listener.0, setup.listener.1, up);
        }
        self.setups.all.insert(id, setup);
    }

    /// Begins the next round trip, or repeats the current one. Returns the time of the next step, or
    /// `None` if the connection is refused or reset.
    fn exchange(&mut self, setup: &mut Setup) -> Option<Duration> {
        let (dialer, listener) = (setup.dialer.0, setup.listener.0);
        let host = self.process(listener);
        let gone = !host.is_alive() || host.generation != setup.listener.1;
        if (gone && !host.powered_off) || self.network.is_cut(dialer, listener) {
            return None;
        }
        let Some(trip) = TRIPS.get(setup.trips).copied() else {
            return (!gone).then(|| self.accept(setup));
        };
        let deadline = setup.deadline(trip);
        let next = self.now + self.attempt(setup, trip);
        if next > deadline {
            setup.stage = Stage::TimingOut;
        }
        Some(next.min(deadline).max(self.now))
    }

    /// Tries a round trip once. Returns the time until the next step.
    fn attempt(&mut self, setup: &mut Setup, trip: Trip) -> Duration {
        let (dialer, listener) = (setup.dialer.0, setup.listener.0);
        let host = self.process(listener);
        let powered_off = host.powered_off;
        if trip != Trip::Connect && (!host.answers() || host.full) {
            return LISTENER_POLL;
        }
        let exchanged = self.network.exchange(self.now, dialer, listener, &mut self.chance.links);
        let Some(round_trip) = exchanged.filter(|_| !powered_off) else {
            let first = match trip {
                Trip::Connect => Timeout::INITIAL,
                Trip::Tls | Trip::Hello => self.network.timeout(self.now, dialer, listener),
            };
            return setup.timeout.get_or_insert(first).back_off();
        };
        setup.trips += 1;
        setup.progressed = self.now + round_trip;
        setup.timeout = None;
        if trip == Trip::Connect {
            setup.round_trip = round_trip;
        }
        // The listener has the link as soon as the last hello arrives.
        if setup.trips == TRIPS.len() { round_trip / 2 } else { round_trip }
    }

    /// Creates the link of a setup. Returns the time at which the dialer learns of it.
    fn accept(&mut self, setup: &mut Setup) -> Duration {
        let Setup { dialer, listener, progressed, .. } = *setup;
        let mut accepting = End::new(listener.0, listener.1, self.now);
        for connection in [Connection::Control, Connection::Data] {
            accepting.lane(connection).last_arrival = progressed;
        }
        let link = self.links.open([End::new(dialer.0, dialer.1, self.now), accepting]);
        self.schedule_segments(link);
        setup.stage = Stage::Accepted(link);
        progressed
    }

    fn finish_setup(&mut self, setup: Setup, link: LinkId) {
        let Setup { dialer, listener, target, .. } = setup;
        let is_open = self.links.get(link).is_some_and(|link| link.end(0).open);
        let same_listener = self.incarnated(listener.0) == listener;
        match self.hello(listener.0).filter(|_| is_open && same_listener) {
            Some(peer) => {
                self.deliver(
                    dialer.0,
                    dialer.1,
                    Event::LinkUp { link, peer, dialed: Some(target) },
                );
            }
            None => {
                self.drop_end(link, dialer.0, Ending::Reset);
                self.dial_failed(dialer.0, target, Duration::ZERO, unreachable());
            }
        }
    }

    fn dial_failed(&mut self, slot: Slot, target: DialTarget, after: Duration, why: DialFailure) {
        self.schedule(slot, after, Event::DialFailed { target, failure: why });
    }

    /// Returns the host to which a host name resolves.
    fn resolve(&mut self, host: &str) -> Option<Slot> {
        let host = match self.aliases.get(host) {
            Some(names) => self.chance.links.pick(names)?.clone(),
            None => host.to_owned(),
        };
        self.slots().find(|slot| self.process(*slot).name == host)
    }

    fn incarnated(&self, slot: Slot) -> (Slot, Generation) {
        (slot, self.process(slot).generation)
    }
}

fn unreachable() -> DialFailure {
    DialFailure::Unreachable { reason: "no answer".to_owned() }
}
