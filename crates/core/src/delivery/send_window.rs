//! The limit on what a link holds: the frames that are sent and not yet acknowledged.
//!
//! A frame that is sent has its place in the connection, and every later frame waits for it. So
//! frames stay in the queues, where requests take turns, until the line can carry them. A line is
//! busy if it always holds its rate times its round trip. The window is that product with a margin.
//!
//! - **Bytes** are those on the wire. A frame counts with its weight until the driver reports how
//!   well it was compressed.
//! - **The rate** is measured with each acknowledgement, as TCP's BBR does it. It rises at once,
//!   falls only while frames wait on the link, and is remembered over pauses.
//! - **The round trip** is that of pings, without the delay that our own frames may have caused.
//!   So the window grows if other traffic fills a queue in the network, but not if our frames do.

use std::{collections::VecDeque, time::Duration};

use super::turns::Service;

/// The least window of a line that is known to be slow, in bytes.
const BYTES_MIN: u64 = 64 << 10;
/// The least window at the start of a burst, in bytes. TCP starts with a twentieth of it, so the
/// window does not delay a burst on a line whose rate is unknown or has risen.
const START_BYTES: u64 = 256 << 10;
/// Limit on the express frames that are sent beyond the window, in bytes of weight.
const EXPRESS_BYTES_MAX: u64 = 128 << 10;
/// Time that frames may wait on a link besides the round trips. It covers late acknowledgements and
/// busy processors.
const SLACK: Duration = Duration::from_millis(100);
/// Bytes on a link below which our frames do not show how fast the line is, and delay no ping.
const QUIET_BYTES: u64 = BYTES_MIN / 2;
/// Least time that the line must be full before a lower rate is accepted.
const PERIOD_MIN: Duration = Duration::from_secs(1);
/// Time without a full line after which the next frames start a new burst.
const PAUSE: Duration = Duration::from_secs(5);

/// The frames on the link to one peer, and what is known about the line.
///
/// Limit: one entry for each frame that the session retains.
#[derive(Debug, Default)]
pub(crate) struct SendWindow {
    flights: VecDeque<Flight>,
    /// The bytes of all `flights`.
    in_flight: u64,
    /// The weight of those `flights` that were sent beyond the window.
    beyond: u64,
    /// The number of the first frame whose compression has not been reported.
    unreported: u64,
    delivered: Delivered,
    rate: Rate,
    trip: Option<RoundTrip>,
    /// True if the link held more than [`QUIET_BYTES`] since the last round trip was measured.
    was_busy: bool,
    /// The time from which the line no longer counts as slow, and [`START_BYTES`] applies again.
    slow_until: Duration,
    /// The window that follows from `rate` and `trip`, in bytes.
    measured: u64,
}

/// A frame that is not acknowledged.
#[derive(Debug)]
struct Flight {
    number: u64,
    bytes: u64,
    /// Its weight if it was sent beyond the window, otherwise 0.
    beyond: u64,
    /// What had been delivered when it was sent.
    before: Delivered,
}

/// The total of acknowledged bytes.
#[derive(Clone, Copy, Debug, Default)]
struct Delivered {
    bytes: u64,
    /// The time of the last acknowledgement, or of the first frame after an empty link.
    at: Duration,
}

/// The highest rates that were measured, in bytes per second. A period counts only the time in
/// which the line is full.
#[derive(Debug, Default)]
struct Rate {
    current: u64,
    previous: u64,
    ever: u64,
    /// The length of the current period so far.
    period: Duration,
}

#[derive(Clone, Copy, Debug)]
struct RoundTrip {
    latest: Duration,
    /// The round trip that the line would have without our frames.
    unloaded: Duration,
}

impl SendWindow {
    /// Returns true if a frame may be sent now. A frame of any size may be the last one in the
    /// window.
    pub(crate) fn admits(&self, service: Service, now: Duration) -> bool {
        self.in_flight < self.bytes_max(now)
            || (service == Service::Express && self.beyond < EXPRESS_BYTES_MAX)
    }

    /// Returns true if the link holds less than it may on the slowest line.
    pub(crate) fn is_nearly_empty(&self) -> bool {
        self.in_flight < BYTES_MIN
    }

    pub(crate) fn on_sent(&mut self, number: u64, weight: u64, now: Duration) {
        if self.flights.is_empty() {
            self.delivered.at = now;
        }
        let beyond = if self.in_flight < self.bytes_max(now) { 0 } else { weight };
        self.flights.push_back(Flight { number, bytes: weight, beyond, before: self.delivered });
        self.in_flight += weight;
        self.beyond += beyond;
        self.was_busy |= self.in_flight > QUIET_BYTES;
    }

    /// Notes that the frames before number `next`, since the last call, shrank from `plain` bytes
    /// to `wire` bytes.
    pub(crate) fn on_compressed(&mut self, next: u64, plain: u64, wire: u64) {
        let first = self.flights.partition_point(|flight| flight.number < self.unreported);
        self.unreported = self.unreported.max(next);
        if wire >= plain {
            return;
        }
        for flight in self.flights.range_mut(first..).take_while(|flight| flight.number < next) {
            let bytes = scale(flight.bytes, wire.into(), plain.into());
            self.in_flight -= flight.bytes - bytes;
            flight.bytes = bytes;
        }
    }

    /// Notes that the peer has received all frames before number `next`.
    pub(crate) fn on_acknowledged(&mut self, next: u64, now: Duration) {
        let count = self.flights.partition_point(|flight| flight.number < next);
        let mut latest = None;
        for flight in self.flights.drain(..count) {
            self.in_flight -= flight.bytes;
            self.beyond -= flight.beyond;
            self.delivered.bytes += flight.bytes;
            latest = Some(flight.before);
        }
        let Some(before) = latest else { return };
        let since_last = now.saturating_sub(std::mem::replace(&mut self.delivered.at, now));
        // The sample covers the whole time that the frame was on the link. A shorter one would be
        // far too high when TCP delivers many frames at once after a loss.
        let bytes = self.delivered.bytes - before.bytes;
        let took = now.saturating_sub(before.at).max(Duration::from_millis(1));
        let rate = scale(bytes, Duration::from_secs(1).as_nanos(), took.as_nanos());
        self.rate.raise(rate);
        if let Some(RoundTrip { unloaded, .. }) = self.trip
            && bytes > QUIET_BYTES
            && took > unloaded * 5 / 4 + SLACK / 2
        {
            self.on_line_full(rate, since_last, unloaded, now);
        }
        self.update();
    }

    /// Adds the round trip of a ping.
    pub(crate) fn on_round_trip(&mut self, sample: Duration) {
        let was_busy = std::mem::replace(&mut self.was_busy, self.in_flight > QUIET_BYTES);
        let first = RoundTrip { latest: sample, unloaded: sample };
        let known = self.trip.unwrap_or(first);
        // A single long round trip is a lost packet, not a longer path.
        let trip = sample.min(known.latest);
        let mut unloaded = if was_busy { known.unloaded.min(trip) } else { trip };
        // If other traffic fills a queue during our transfer, the window shrinks and the round trip
        // stays long. Only then is it certain that our frames are not the cause: they cannot delay
        // a ping for longer than the line needs to carry them.
        if self.measured <= START_BYTES {
            let held = self.in_flight.max(START_BYTES);
            let ours = Duration::from_millis(scale(held, 1000, self.rate.ever.max(1).into()));
            unloaded = unloaded.max(trip.saturating_sub(ours));
        }
        self.trip = Some(RoundTrip { latest: sample, unloaded });
        self.update();
    }

    /// Returns the round trip of the line without our frames; zero before the first ping.
    pub(crate) fn round_trip(&self) -> Duration {
        self.trip.map_or(Duration::ZERO, |trip| trip.unloaded)
    }

    /// Forgets the frames of an epoch that has ended, but not what is known about the line.
    pub(crate) fn clear(&mut self) {
        self.flights.clear();
        self.in_flight = 0;
        self.beyond = 0;
        self.unreported = 0;
    }

    fn bytes_max(&self, now: Duration) -> u64 {
        self.measured.max(if now < self.slow_until { BYTES_MIN } else { START_BYTES })
    }

    /// Handles a sample from frames that had to wait, which shows the true rate of the line.
    fn on_line_full(&mut self, rate: u64, lasted: Duration, trip: Duration, now: Duration) {
        self.rate.period += lasted;
        let period_ended = self.rate.period >= PERIOD_MIN.max(trip * 3);
        if period_ended {
            self.rate = Rate { current: rate, previous: self.rate.current, ..self.rate };
            self.rate.period = Duration::ZERO;
        }
        if period_ended || now < self.slow_until {
            self.slow_until = now + PAUSE.max(trip * 3);
        }
    }

    fn update(&mut self) {
        let trip = self.round_trip();
        let Rate { current, previous, .. } = self.rate;
        // TCP doubles its rate with each round trip of its slow start. It needs three round trips
        // of the rate that has been measured to do that.
        let is_rising = current > previous.saturating_add(previous / 4);
        let time = if is_rising { trip * 3 } else { trip * 3 / 2 } + SLACK;
        self.measured =
            scale(current.max(previous), time.as_nanos(), Duration::from_secs(1).as_nanos());
    }
}

impl Rate {
    fn raise(&mut self, rate: u64) {
        self.current = self.current.max(rate);
        self.ever = self.ever.max(rate);
    }
}

/// Returns `value * numerator / denominator`. The denominator must not be 0.
fn scale(value: u64, numerator: u128, denominator: u128) -> u64 {
    u64::try_from(u128::from(value).saturating_mul(numerator) / denominator).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
