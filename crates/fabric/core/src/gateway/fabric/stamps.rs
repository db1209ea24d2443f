//! The stamps of our adverts, and how they recover from a wrong clock.
//!
//! An incarnation is the time at which a gateway started, in microseconds since 1970-01-01 UTC, and
//! the highest one wins. So after a start with a wrong clock, the adverts need another incarnation
//! than the process: a higher one if the fabric knows an earlier run with a later date, and a lower
//! one if ours is so far ahead that the fabric refuses it. Links and frames keep that of the process.

use std::time::Duration;

use crate::{AdvertContent, AdvertDraft, Alarm, Gateway, Incarnation, Now, OriginKey, Stamp};

/// Limit on how far the incarnation of an advert may be ahead of our clock. No later advert could
/// replace one without a limit.
const AHEAD_MAX: Duration = Duration::from_secs(24 * 3600);
/// The time by which the clocks of other gateways may be behind ours.
const SKEW_MAX: Duration = Duration::from_secs(600);
/// The largest step of the wall clock that is not a jump.
const CLOCK_STEP_MAX: Duration = Duration::from_secs(60);

/// The source of the stamps of our adverts.
#[derive(Debug)]
pub(crate) struct Stamps {
    last: Stamp,
    /// The highest incarnation that this gateway has given up, because it was too far ahead.
    withdrawn: Option<Incarnation>,
    /// The key of the last process that has exceeded our stamps with its topology.
    rival: Option<OriginKey>,
}

/// Another process that has advertised in our name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rival {
    MayBeGone,
    Runs,
}

impl Stamps {
    pub(crate) fn new(incarnation: Incarnation) -> Self {
        Self { last: Stamp { incarnation, version: 0 }, withdrawn: None, rival: None }
    }

    pub(crate) fn next(&mut self) -> Stamp {
        self.last.version += 1;
        self.last
    }

    pub(super) fn is_current(&self, stamp: Stamp) -> bool {
        stamp.incarnation == self.last.incarnation
    }

    fn exceed(&mut self, incarnation: Incarnation) {
        let higher = Incarnation(incarnation.0.saturating_add(1));
        self.last.incarnation = self.last.incarnation.max(higher);
    }

    pub(super) fn exceed_advert(&mut self, theirs: &AdvertDraft) -> Option<Rival> {
        if theirs.stamp <= self.last {
            return None;
        }
        // Several adverts of earlier runs can arrive one after the other, also of one run that has
        // changed its incarnation. Only a process that still runs answers ours with the next one.
        let is_answer = theirs.stamp.incarnation.0 <= self.last.incarnation.0.saturating_add(1);
        self.exceed(theirs.stamp.incarnation);
        let AdvertContent::Topology(topology) = &theirs.content else {
            return Some(Rival::MayBeGone);
        };
        let key = topology.origin_key.unwrap_or(OriginKey([0; 32]));
        let is_known = self.rival.replace(key) == Some(key);
        Some(if is_known && is_answer { Rival::Runs } else { Rival::MayBeGone })
    }

    /// Chooses an incarnation that gateways with this time accept.
    pub(super) fn follow_clock(&mut self, now: Duration) {
        if may_be_refused(self.last.incarnation, now) {
            self.withdrawn = self.withdrawn.max(Some(self.last.incarnation));
            self.last.incarnation = incarnation_at(now);
        } else if let Some(withdrawn) = self.withdrawn.take_if(|it| !may_be_refused(*it, now)) {
            // The clock was wrong when it went back, so other gateways still have those adverts.
            self.exceed(withdrawn);
        }
    }
}

impl Gateway {
    /// Repairs what depends on the wall clock, if that has jumped since the event at `before`.
    pub(crate) fn follow_clock(&mut self, before: Now) {
        if self.fabric.clocks.take_own_step(self.now) {
            self.adverts.schedule_readvertising_all();
        }
        if self.now.rounded_jump_since(before) <= CLOCK_STEP_MAX {
            return;
        }
        self.adverts.on_clock_jump(self.now);
        self.hints.follow_clock(self.now);
        self.advertise_again();
        self.actions.extend(self.adverts.send_digest_to_all(&self.peers, self.now));
    }

    /// Gives our adverts a higher incarnation if others know a newer one in our name. This gateway
    /// may have sent it before a restart, perhaps with a wrong clock.
    pub(crate) fn raise_incarnation(&mut self, theirs: &AdvertDraft) {
        let Some(rival) = self.adverts.raise_own_stamps_above(theirs) else { return };
        if rival == Rival::Runs {
            let gateway = self.me.gateway.clone();
            self.actions.extend(
                self.alarms.raise_transient(Alarm::duplicate_gateway(gateway, None), self.now.mono),
            );
        }
        self.advertise_again();
        self.advertise();
    }
}

/// Returns true if some gateway may find an incarnation too far ahead, while our clock shows `now`.
pub(crate) fn may_be_refused(incarnation: Incarnation, now: Duration) -> bool {
    incarnation > incarnation_at(now.saturating_add(AHEAD_MAX - SKEW_MAX))
}

fn incarnation_at(time: Duration) -> Incarnation {
    Incarnation(u64::try_from(time.as_micros()).unwrap_or(u64::MAX))
}

/// Returns true if an advert has to be refused, because its incarnation is too far ahead.
pub(crate) fn is_too_far_ahead(stamp: Stamp, now: Now) -> bool {
    stamp.incarnation > incarnation_at(now.unix.saturating_add(AHEAD_MAX))
}
