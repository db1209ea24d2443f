//! Recognises a burst of messages from the broker, such as the replies to a broadcast.
//!
//! A gateway that keeps up with a burst often finds no further message waiting. If it sent what it
//! has gathered each time, the frames would be small, and each would wake both gateways.

use std::time::Duration;

use super::request_batches::WINDOW;

/// The number of messages within one [`WINDOW`] that make a burst. A client that waits for each
/// answer never reaches it, so its round trips do not get longer.
const MESSAGES_MIN: u32 = 32;

/// The rate of the latest messages.
#[derive(Debug, Default)]
pub(crate) struct Burst {
    /// The end of the period in which `messages` were counted.
    period_end: Duration,
    messages: u32,
    /// The time at which the burst ends, unless enough further messages arrive.
    end: Duration,
}

impl Burst {
    /// Counts a message. Returns true if it is part of a burst.
    pub(crate) fn on_message(&mut self, now: Duration) -> bool {
        if now >= self.period_end {
            self.period_end = now + WINDOW;
            self.messages = 0;
        }
        self.messages = self.messages.saturating_add(1);
        if self.messages >= MESSAGES_MIN {
            self.end = self.period_end + WINDOW;
        }
        now < self.end
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn burst_begins_with_many_messages_and_ends_after_a_pause() {
        let mut burst = Burst::default();
        assert!((1..MESSAGES_MIN).all(|_| !burst.on_message(Duration::ZERO)));
        assert!(burst.on_message(Duration::ZERO));
        assert!(burst.on_message(WINDOW));
        assert!(!burst.on_message(WINDOW * 2));
    }

    #[test]
    fn steady_round_trips_are_no_burst() {
        let mut burst = Burst::default();
        assert!((0..1000).all(|trip| !burst.on_message(Duration::from_micros(trip * 200))));
    }
}
