//! An estimate of a peer's monotonic clock.
//!
//! A request can sit in a socket for as long as TCP retransmits. The receiver has to know that time,
//! or it would publish the request after its time to live. Wall clocks cannot tell it, because they
//! differ between regions and can jump. So each ping states its sender's monotonic clock, and a
//! request states when it was sent by the clock of its receiver.
//!
//! The estimate lags by the time that the fastest ping took. A request therefore seems older than
//! it is by that time, and never younger.

use std::time::Duration;

/// Time after which any ping replaces the estimate, because clocks run at slightly different rates.
const KEPT_FOR: Duration = Duration::from_secs(120);

/// The best reading of a peer's clock.
#[derive(Debug, Default)]
pub(crate) struct PeerClock(Option<Reading>);

#[derive(Clone, Copy, Debug)]
struct Reading {
    theirs: Duration,
    ours: Duration,
}

impl PeerClock {
    /// Handles the nonce of a ping from the peer.
    pub(crate) fn on_ping(&mut self, nonce: u64, now: Duration) {
        let theirs = Duration::from_micros(nonce);
        let is_old = self.0.is_some_and(|reading| reading.ours + KEPT_FOR <= now);
        if is_old || self.read(now).is_none_or(|estimate| estimate <= theirs) {
            self.0 = Some(Reading { theirs, ours: now });
        }
    }

    /// Returns a time that the peer's clock has reached, or `None` before its first ping.
    pub(crate) fn read(&self, now: Duration) -> Option<Duration> {
        self.0.map(|reading| reading.theirs.saturating_add(now.saturating_sub(reading.ours)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_ping_sets_the_clock_back_only_if_the_reading_is_old() {
        let seconds = Duration::from_secs;
        let mut clock = PeerClock::default();
        assert_eq!(clock.read(seconds(10)), None);
        clock.on_ping(500_000_000, seconds(10));
        clock.on_ping(501_000_000, seconds(40));
        assert_eq!(clock.read(seconds(41)), Some(seconds(531)));
        clock.on_ping(600_000_000, seconds(10) + KEPT_FOR);
        assert_eq!(clock.read(seconds(10) + KEPT_FOR), Some(seconds(600)));
    }
}
