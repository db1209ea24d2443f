//! Limits the bytes that are in flight on a link: sent, but not yet acknowledged.
//!
//! Once a frame is written to the connection, every later frame waits behind it. Suppose that
//! `us-1` writes 25 MB of replies to a 20 Mbit/s WAN link to `eu`. Another user's small reply would
//! then wait for ten seconds. So frames stay in the gateway's queues, where requests take turns,
//! until the network can carry them.
//!
//! The invariant is that the link has enough in flight to keep the network busy, and little more.
//! That amount is the network's rate times its round trip. The *window* is this product with a
//! margin. With too small a window, bandwidth is wasted; with too large a one, users delay each
//! other.
//!
//! - **Bytes** are those on the wire. A frame counts with its uncompressed weight until the driver
//!   reports how well it was compressed.
//! - **The rate** is measured with each acknowledgement, as in TCP's BBR. The estimate rises at
//!   once. It falls only while the link is *saturated*, which means that frames wait in the
//!   network, because a low rate otherwise shows only that there was little to send. It is
//!   remembered over pauses.
//! - **The round trip** is that of pings, without the delay that our own frames may have caused.
//!   Otherwise, a larger window would lengthen the round trip, which would enlarge the window
//!   again. The window does grow if other traffic fills a queue in the network.
//!
//! *Express* frames, which [`super::turns`] lets pass the backlog, may exceed the window by a
//! limited amount.

use std::{collections::VecDeque, time::Duration};

use super::turns::Service;

/// The smallest window of a link that is known to be slow, in bytes.
const BYTES_MIN: u64 = 64 << 10;
/// The smallest window at the start of a burst, in bytes. TCP starts with a twentieth of it, so the
/// window does not delay a burst on a link whose rate is unknown or has risen.
const START_BYTES: u64 = 256 << 10;
/// Limit on the express frames that are sent beyond the window, in bytes of weight.
const EXPRESS_BYTES_MAX: u64 = 128 << 10;
/// Time that frames may spend on a link in addition to the round trips. It allows for delayed
/// acknowledgements and busy CPUs.
const SLACK: Duration = Duration::from_millis(100);
/// The bytes in flight below which our frames neither show the network's rate nor delay a ping.
const QUIET_BYTES: u64 = BYTES_MIN / 2;
/// The shortest time for which the link must be saturated before a lower rate is accepted.
const PERIOD_MIN: Duration = Duration::from_secs(1);
/// The time without saturation after which the next frames count as a new burst.
const PAUSE: Duration = Duration::from_secs(5);

/// The frames in flight to one peer, and the estimates of the network's rate and round trip.
///
/// Limit: one entry for each frame that the session retains.
#[derive(Debug, Default)]
pub(crate) struct SendWindow {
    frames: VecDeque<FrameInFlight>,
    /// The bytes of all `frames`.
    in_flight: u64,
    /// The total weight of the express frames in flight that were sent beyond the window.
    beyond_window: u64,
    /// The number of the first frame whose compression has not been reported.
    unreported: u64,
    delivered: AcknowledgedBytes,
    rate: RateEstimate,
    trip: Option<RoundTripEstimate>,
    /// True if the link held more than [`QUIET_BYTES`] since the last round trip was measured.
    was_busy: bool,
    /// The time from which the link no longer counts as slow, and [`START_BYTES`] applies again.
    slow_until: Duration,
    /// The window that follows from `rate` and `trip`, in bytes.
    measured: u64,
}

/// A frame that is sent, and not yet acknowledged.
#[derive(Debug)]
struct FrameInFlight {
    number: u64,
    bytes: u64,
    /// Its weight if it was sent beyond the window, otherwise 0.
    beyond_window: u64,
    /// The acknowledged total at the time when the frame was sent. The difference at its
    /// acknowledgement gives a sample of the rate.
    before: AcknowledgedBytes,
}

/// The total of acknowledged bytes.
#[derive(Clone, Copy, Debug, Default)]
struct AcknowledgedBytes {
    bytes: u64,
    /// The time of the last acknowledgement, or of the first frame after an empty link.
    at: Duration,
}

/// The highest measured rates, in bytes per second: in the current period, in the previous one, and
/// ever. A period advances only while the link is saturated.
#[derive(Debug, Default)]
struct RateEstimate {
    current: u64,
    previous: u64,
    ever: u64,
    /// The length of the current period so far.
    period: Duration,
}

#[derive(Clone, Copy, Debug)]
struct RoundTripEstimate {
    latest: Duration,
    /// The round trip that the network would have without our frames.
    unloaded: Duration,
}

impl SendWindow {
    /// Returns true if another frame may be sent now. Its size does not matter, because a frame
    /// that is larger than the window could otherwise never be sent.
    pub(crate) fn may_send(&self, service: Service, now: Duration) -> bool {
        self.in_flight < self.window_bytes(now)
            || (service == Service::Express && self.beyond_window < EXPRESS_BYTES_MAX)
    }

    /// Returns true if less is in flight than even the smallest window allows.
    pub(crate) fn is_below_smallest_window(&self) -> bool {
        self.in_flight < BYTES_MIN
    }

    pub(crate) fn on_sent(&mut self, number: u64, weight: u64, now: Duration) {
        if self.frames.is_empty() {
            // The idle time before this frame must not count in its sample of the rate.
            self.delivered.at = now;
        }
        let beyond_window = if self.in_flight < self.window_bytes(now) { 0 } else { weight };
        self.frames.push_back(FrameInFlight {
            number,
            bytes: weight,
            beyond_window,
            before: self.delivered,
        });
        self.in_flight += weight;
        self.beyond_window += beyond_window;
        self.was_busy |= self.in_flight > QUIET_BYTES;
    }

    /// Notes that the frames before number `next`, since the last call, shrank from `plain` bytes
    /// to `wire` bytes.
    pub(crate) fn on_frames_compressed(&mut self, next: u64, plain: u64, wire: u64) {
        let first = self.frames.partition_point(|frame| frame.number < self.unreported);
        self.unreported = self.unreported.max(next);
        if wire >= plain {
            return;
        }
        for frame in self.frames.range_mut(first..).take_while(|frame| frame.number < next) {
            let bytes = mul_div(frame.bytes, wire.into(), plain.into());
            self.in_flight -= frame.bytes - bytes;
            frame.bytes = bytes;
        }
    }

    /// Notes that the peer has received all frames before number `next`.
    pub(crate) fn on_acknowledged(&mut self, next: u64, now: Duration) {
        let count = self.frames.partition_point(|frame| frame.number < next);
        let mut latest = None;
        for frame in self.frames.drain(..count) {
            self.in_flight -= frame.bytes;
            self.beyond_window -= frame.beyond_window;
            self.delivered.bytes += frame.bytes;
            latest = Some(frame.before);
        }
        let Some(before) = latest else { return };
        let since_last = now.saturating_sub(std::mem::replace(&mut self.delivered.at, now));
        // The sample covers the whole time that the frame was on the link. A shorter one would be
        // far too high when TCP delivers many frames at once after a loss.
        let bytes = self.delivered.bytes - before.bytes;
        let took = now.saturating_sub(before.at).max(Duration::from_millis(1));
        let rate = mul_div(bytes, Duration::from_secs(1).as_nanos(), took.as_nanos());
        self.rate.raise_to_at_least(rate);
        if let Some(RoundTripEstimate { unloaded, .. }) = self.trip
            && bytes > QUIET_BYTES
            && took > unloaded * 5 / 4 + SLACK / 2
        {
            self.on_saturated_rate_sample(rate, since_last, unloaded, now);
        }
        self.recompute_window();
    }

    /// Adds the round trip of a ping.
    pub(crate) fn on_round_trip(&mut self, sample: Duration) {
        let was_busy = std::mem::replace(&mut self.was_busy, self.in_flight > QUIET_BYTES);
        let first = RoundTripEstimate { latest: sample, unloaded: sample };
        let known = self.trip.unwrap_or(first);
        // Use the shorter of the last two samples, because a single long round trip suggests a lost
        // packet, and not a longer path.
        let trip = sample.min(known.latest);
        let mut unloaded = if was_busy { known.unloaded.min(trip) } else { trip };
        // While we send, `unloaded` can only fall, so other traffic that fills a queue would shrink
        // our window further and further. Once the window is small, our own frames can delay a ping
        // only by the time that the network needs to carry them. Any further delay is not ours, and
        // counts as part of the round trip.
        if self.measured <= START_BYTES {
            let held = self.in_flight.max(START_BYTES);
            let ours = Duration::from_millis(mul_div(held, 1000, self.rate.ever.max(1).into()));
            unloaded = unloaded.max(trip.saturating_sub(ours));
        }
        self.trip = Some(RoundTripEstimate { latest: sample, unloaded });
        self.recompute_window();
    }

    /// Returns the round trip of the network without our frames; zero before the first ping.
    pub(crate) fn unloaded_round_trip(&self) -> Duration {
        self.trip.map_or(Duration::ZERO, |trip| trip.unloaded)
    }

    /// Forgets the frames of an epoch that has ended, but keeps the estimates of rate and round
    /// trip.
    pub(crate) fn forget_frames_in_flight(&mut self) {
        self.frames.clear();
        self.in_flight = 0;
        self.beyond_window = 0;
        self.unreported = 0;
    }

    fn window_bytes(&self, now: Duration) -> u64 {
        self.measured.max(if now < self.slow_until { BYTES_MIN } else { START_BYTES })
    }

    /// Handles a sample from frames that had to wait in the network. Only such a sample shows the
    /// true rate, and so may lower the estimate.
    fn on_saturated_rate_sample(
        &mut self,
        rate: u64,
        lasted: Duration,
        trip: Duration,
        now: Duration,
    ) {
        self.rate.period += lasted;
        let period_ended = self.rate.period >= PERIOD_MIN.max(trip * 3);
        if period_ended {
            self.rate = RateEstimate { current: rate, previous: self.rate.current, ..self.rate };
            self.rate.period = Duration::ZERO;
        }
        if period_ended || now < self.slow_until {
            self.slow_until = now + PAUSE.max(trip * 3);
        }
    }

    fn recompute_window(&mut self) {
        let trip = self.unloaded_round_trip();
        let RateEstimate { current, previous, .. } = self.rate;
        // During its slow start, TCP doubles its rate with each round trip. While the rate is
        // rising, the window must be three round trips of the measured rate, or it would hold TCP
        // back.
        let is_rising = current > previous.saturating_add(previous / 4);
        let time = if is_rising { trip * 3 } else { trip * 3 / 2 } + SLACK;
        self.measured =
            mul_div(current.max(previous), time.as_nanos(), Duration::from_secs(1).as_nanos());
    }
}

impl RateEstimate {
    fn raise_to_at_least(&mut self, rate: u64) {
        self.current = self.current.max(rate);
        self.ever = self.ever.max(rate);
    }
}

/// Returns `value * numerator / denominator`. The denominator must not be 0.
fn mul_div(value: u64, numerator: u128, denominator: u128) -> u64 {
    u64::try_from(u128::from(value).saturating_mul(numerator) / denominator).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
