//! The round trip of a line: its average, its variation, and its lowest values.

use std::time::Duration;

/// The floor is the shortest round trip of the current period of this length and of the one before.
const FLOOR_PERIOD: Duration = Duration::from_secs(1800);

/// The measured round trips of a line, smoothed as TCP does it (RFC 6298, section 2).
#[derive(Debug, Default)]
pub(crate) struct RoundTrip {
    smoothed: Option<Duration>,
    variation: Duration,
    /// The time that the opening of a session took. It stands in until a ping is answered.
    handshake: Option<Duration>,
    /// The shortest round trip since the last review of the cost.
    least: Option<Duration>,
    /// The number of round trips since that review.
    samples: u32,
    /// The number of round trips that a review needs, except for the first one.
    pub(crate) samples_min: u32,
    /// The shortest round trip between the last two reviews.
    reviewed: Option<Duration>,
    /// The shortest round trip of the period before, and of the current one.
    floors: [Option<Duration>; 2],
    floor_period_end: Duration,
}

impl RoundTrip {
    /// Adds the time from a ping to its answer.
    pub(crate) fn measure(&mut self, sample: Duration, now: Duration) {
        match self.smoothed {
            Some(smoothed) => {
                self.variation = (self.variation * 3 + smoothed.abs_diff(sample)) / 4;
                self.smoothed = Some((smoothed * 7 + sample) / 8);
            }
            None => {
                self.variation = sample / 2;
                self.smoothed = Some(sample);
            }
        }
        self.samples = self.samples.saturating_add(1);
        if self.floor_period_end <= now {
            self.floors = [self.floors[1], None];
            self.floor_period_end = now + FLOOR_PERIOD;
        }
        for least in [&mut self.least, &mut self.floors[1]] {
            *least = Some(least.map_or(sample, |least| least.min(sample)));
        }
    }

    /// Notes the time that the opening of a session took: one round trip, unless a packet was lost.
    pub(crate) fn on_handshake(&mut self, took: Duration) {
        self.handshake = Some(took);
    }

    pub(crate) fn smoothed(&self) -> Option<Duration> {
        self.smoothed
    }

    /// Returns the best knowledge of the round trip, or `None` before the first session has opened.
    pub(crate) fn estimate(&self) -> Option<Duration> {
        self.smoothed.or(self.handshake)
    }

    /// Returns the time after which TCP repeats a packet on this line.
    pub(super) fn timeout(&self) -> Option<Duration> {
        match self.smoothed {
            Some(smoothed) => Some(smoothed + self.variation * 4),
            None => self.handshake.map(|took| took * 3),
        }
    }

    /// Returns the shortest round trip of the last 30 to 60 minutes: that of the line with empty
    /// queues.
    pub(crate) fn floor(&self) -> Option<Duration> {
        self.floors.into_iter().flatten().min()
    }

    /// Returns the shortest round trip since the last call. Before the first answer to a ping, it
    /// returns the time of the handshake, because a line without a cost would attract all traffic.
    pub(super) fn take_least(&mut self) -> Option<Duration> {
        if self.smoothed.is_none() {
            return self.handshake;
        }
        if self.reviewed.is_some() && self.samples < self.samples_min {
            return None;
        }
        self.samples = 0;
        self.reviewed = self.least.or(self.reviewed);
        self.least.take()
    }

    /// Returns the time that even the quickest recent ping has spent above the floor. A lost packet
    /// delays some pings, but a full queue in the network delays all.
    pub(super) fn queueing(&self) -> Duration {
        let recent = [self.least, self.reviewed].into_iter().flatten().min();
        recent.unwrap_or_default().saturating_sub(self.floor().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queueing_needs_all_recent_pings_to_be_late() {
        let mut trip = RoundTrip::default();
        let mut review = |millis: &[u64]| {
            for millis in millis {
                trip.measure(Duration::from_millis(*millis), Duration::ZERO);
            }
            trip.take_least();
            trip.queueing().as_millis()
        };
        assert_eq!(review(&[80, 3000, 2000]), 0);
        assert_eq!(review(&[2080, 1880]), 1800);
        assert_eq!(review(&[2080, 80]), 0);
    }

    #[test]
    fn a_review_waits_for_enough_round_trips() {
        let mut trip = RoundTrip { samples_min: 3, ..RoundTrip::default() };
        let reviews = [80, 500, 90, 400].map(|millis| {
            trip.measure(Duration::from_millis(millis), Duration::ZERO);
            trip.take_least().map(|least| least.as_millis())
        });
        assert_eq!(reviews, [Some(80), None, None, Some(90)]);
    }

    #[test]
    fn floor_follows_a_longer_path_within_an_hour() {
        let mut trip = RoundTrip::default();
        trip.measure(Duration::from_millis(80), Duration::ZERO);
        let mut floor_at = |minute: u64| {
            trip.measure(Duration::from_secs(2), Duration::from_secs(minute * 60));
            trip.floor().unwrap().as_millis()
        };
        assert_eq!([1, 30, 59, 60].map(&mut floor_at), [80, 80, 80, 2000]);
    }
}
