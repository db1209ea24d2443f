//! Estimates of other gateways' wall clocks. Nodes silently drop a request whose time differs too much
//! from theirs, and the clock of a region's gateway is the only sign of that.
//!
//! The estimates cost no traffic. Each begins with the date of a gateway's newest advert. Pings carry
//! a peer's monotonic clock, and so show how far it has drifted since. A gateway whose clock is set
//! advertises again. So does one whose clock drifts against a peer's, for the gateways behind that peer.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::reach::ClockRange;

use crate::{AdvertContent, AdvertDraft, GatewayId, Now, Stamp, fabric::database::Database};

/// The sum of the steps of our wall clock, or its drift, after which other gateways get a new date.
const STEPS_MAX: Duration = Duration::from_secs(10);
/// The least time over which a drift is measured, so that no peer can cause more adverts.
const DRIFT_SPAN_MIN: Duration = Duration::from_secs(600);

/// The way on which an advert arrived, which limits its age.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// Its creator sent it as news.
    Fresh,
    /// It may be from the answer to a digest, which has adverts of the last minute.
    Stored,
}

/// The readings of other gateways' clocks. Limit: the gateways in the database, and one more.
#[derive(Debug, Default)]
pub(crate) struct Clocks {
    readings: BTreeMap<GatewayId, Reading>,
    /// Our own time when the wall clock was last set.
    set: Option<Now>,
}

#[derive(Debug)]
struct Reading {
    stamp: Stamp,
    arrival: Arrival,
    /// The other gateway's wall clock at our monotonic time `at`.
    theirs: Duration,
    at: Duration,
    /// Its monotonic clock at that time; `None` before the first ping.
    their_mono: Option<Duration>,
    /// The ping from which the drift is measured.
    anchor: Option<Anchor>,
}

/// The monotonic clocks of a peer and of this gateway at one ping.
#[derive(Clone, Copy, Debug)]
struct Anchor {
    theirs: Duration,
    ours: Duration,
}

impl Clocks {
    pub(crate) fn on_advert(
        &mut self,
        draft: &AdvertDraft,
        arrival: Arrival,
        database: &Database,
        now: Duration,
    ) {
        let Some(theirs) = draft.made else { return };
        // Filters are passed on at any age.
        if matches!(draft.content, AdvertContent::HintsPart(_)) {
            return;
        }
        let mut anchor = None;
        match self.readings.get(&draft.gateway) {
            // A gateway whose clock was far ahead continues with a lower stamp.
            Some(known) if known.stamp >= draft.stamp && arrival == Arrival::Stored => return,
            Some(known) if known.stamp.incarnation == draft.stamp.incarnation => {
                anchor = known.anchor
            }
            Some(_) => {}
            None => self.readings.retain(|gateway, _| database.region_of(gateway).is_some()),
        }
        let reading =
            Reading { stamp: draft.stamp, arrival, theirs, at: now, their_mono: None, anchor };
        self.readings.insert(draft.gateway.clone(), reading);
    }

    /// Advances a reading by the time that has passed at the peer, which may differ from ours.
    pub(crate) fn on_ping(&mut self, peer: &GatewayId, their_mono: Duration, now: Duration) {
        let Some(reading) = self.readings.get_mut(peer) else { return };
        let passed = match reading.their_mono {
            // Pings on the two connections can overtake each other.
            Some(before) if their_mono <= before => return,
            Some(before) => their_mono - before,
            None => now.saturating_sub(reading.at),
        };
        reading.theirs = reading.theirs.saturating_add(passed);
        reading.at = now;
        reading.their_mono = Some(their_mono);
    }

    /// Restarts the measurement of a peer's drift. A new link may lead to a new process, whose monotonic clock
    /// has another origin.
    pub(crate) fn on_link_up(&mut self, peer: &GatewayId) {
        if let Some(reading) = self.readings.get_mut(peer) {
            reading.anchor = None;
        }
    }

    /// Returns true if our clock and a peer's have drifted apart by so much that other gateways need a
    /// new date. Either may be the wrong one, so both ends advertise.
    pub(crate) fn take_drift(
        &mut self,
        peer: &GatewayId,
        their_mono: Duration,
        now: Duration,
    ) -> bool {
        let Some(reading) = self.readings.get_mut(peer) else { return false };
        let current = Anchor { theirs: their_mono, ours: now };
        let anchor = reading.anchor.get_or_insert(current);
        let span = now.saturating_sub(anchor.ours);
        let drift = their_mono.saturating_sub(anchor.theirs).abs_diff(span);
        let has_drifted = span >= DRIFT_SPAN_MIN && drift > STEPS_MAX;
        if has_drifted {
            *anchor = current;
        }
        has_drifted
    }

    /// Returns true if our wall clock has been set by so much that other gateways need a new date.
    pub(crate) fn take_own_step(&mut self, now: Now) -> bool {
        let set = *self.set.get_or_insert(now);
        let has_stepped = now.rounded_jump_since(set) > STEPS_MAX;
        if has_stepped {
            self.set = Some(now);
        }
        has_stepped
    }

    /// Returns a range that includes the clocks of all these gateways. So one gateway with a wrong
    /// clock does not put a region in doubt whose other gateway is right.
    pub(crate) fn range<'a>(
        &self,
        gateways: impl Iterator<Item = &'a GatewayId>,
        now: Duration,
    ) -> Option<ClockRange> {
        let ranges = gateways.filter_map(|gateway| Some(self.readings.get(gateway)?.range(now)));
        ranges.reduce(|all, range| ClockRange {
            earliest: all.earliest.min(range.earliest),
            latest: all.latest.max(range.latest),
        })
    }
}

impl Reading {
    fn range(&self, now: Duration) -> ClockRange {
        let earliest = self.theirs.saturating_add(now.saturating_sub(self.at)).as_secs();
        let age_seconds_max = match self.arrival {
            Arrival::Fresh => 3,
            Arrival::Stored => 63,
        };
        ClockRange { earliest, latest: earliest.saturating_add(age_seconds_max) }
    }
}
