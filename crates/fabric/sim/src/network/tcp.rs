//! TCP's retransmissions, with the timeouts of Linux.

use std::time::Duration;

use crate::chance::Chance;

/// The payload of a segment, in bytes.
const SEGMENT_BYTES: u64 = 1448;
/// The time that the retransmission timeout exceeds the round trip.
const MARGIN: Duration = Duration::from_millis(200);
const TIMEOUT_MAX: Duration = Duration::from_secs(120);
/// The most repetitions of one segment. They take a quarter of an hour, so a gateway closes the
/// link long before.
const REPETITIONS_MAX: u32 = 15;

/// A retransmission timeout. It doubles each time that it expires.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeout(Duration);

/// The result of sending a message over a path that loses packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Transfer {
    /// The number of segments, without repetitions.
    pub(crate) segments: u64,
    /// The number of repetitions.
    pub(crate) repeated: u64,
    /// The delay of the message because of repetitions.
    pub(crate) stall: Duration,
}

impl Timeout {
    /// The timeout of a connection that has no round trip yet (RFC 6298).
    pub(crate) const INITIAL: Self = Self(Duration::from_secs(1));

    /// Returns the first timeout of a connection with this round trip.
    pub(crate) fn after(round_trip: Duration) -> Self {
        Self(round_trip + MARGIN)
    }

    /// Returns the time until the next repetition, and doubles the timeout.
    pub(crate) fn back_off(&mut self) -> Duration {
        let wait = self.0;
        self.0 = (wait * 2).min(TIMEOUT_MAX);
        wait
    }
}

impl Transfer {
    /// Sends a message of this size. `loss` is the share of lost segments.
    pub(crate) fn new(bytes: u64, loss: f64, timeout: Timeout, chance: &mut Chance) -> Self {
        let mut transfer = Self { segments: bytes.div_ceil(SEGMENT_BYTES), ..Self::default() };
        for _ in 0..transfer.segments {
            let (mut timeout, mut stall) = (timeout, Duration::ZERO);
            for _ in (0..REPETITIONS_MAX).take_while(|_| chance.happens(loss)) {
                stall += timeout.back_off();
                transfer.repeated += 1;
            }
            // Segments are repeated side by side, so the message waits for the slowest one.
            transfer.stall = transfer.stall.max(stall);
        }
        transfer
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::chance::Concern;

    #[test]
    fn stall_follows_the_round_trip_and_backs_off() {
        let mut chance = Chance::new(1, Concern::Links);
        let timeout = Timeout::after(Duration::from_millis(2500));
        let transfers = (0..1000).map(|_| Transfer::new(100, 0.3, timeout, &mut chance));
        let seen: BTreeSet<_> = transfers.map(|it| (it.repeated, it.stall.as_millis())).collect();
        let shortest: Vec<_> = seen.into_iter().take(4).collect();
        assert_eq!(shortest, [(0, 0), (1, 2700), (2, 8100), (3, 18_900)]);
    }

    #[test]
    fn loss_applies_to_each_segment() {
        let mut chance = Chance::new(1, Concern::Links);
        let transfer = Transfer::new(1000 * SEGMENT_BYTES, 0.1, Timeout::INITIAL, &mut chance);
        assert_eq!(transfer.segments, 1000);
        assert!((80..140).contains(&transfer.repeated), "{transfer:?}");
    }
}
