//! Decides how many messages may go to other regions, once a gateway has reported a rate limit. Pure.
//!
//! Gateways report neither the limit, nor which messages it has refused. So the client measures it. The limit
//! is a token bucket, which was empty when it refused a message. The client holds everything back for a moment,
//! and then pings a group of nodes. If 60 of them have replied 0.6 s after the refusal, the bucket holds at
//! least 60 tokens, and gains at least 100 a second. From then on, the client keeps a bucket of that size and
//! rate itself.
//!
//! Invariant: that bucket is never fuller than the gateway's, unless other commands share the limit.

use std::time::Duration;

use tokio::time::Instant;

/// The time for which the gateway's bucket fills before a probe.
const HOLD: Duration = Duration::from_millis(500);
/// The time without a reply to any probe after which the client gives up.
pub(super) const HOLD_MAX: Duration = Duration::from_secs(60);

/// The rate at which a command sends messages through gateways.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Pace {
    #[default]
    Unlimited,
    /// Nothing is sent until a probe passes.
    Held {
        since: Instant,
        /// The time of the latest message that was refused.
        refused_at: Instant,
        probe_at: Instant,
    },
    Measured {
        since: Instant,
        /// The time in which the bucket gains one token.
        interval: Duration,
        /// The time in which it fills.
        fill_time: Duration,
        /// The time at which it was empty, if nothing had been sent since.
        empty_at: Instant,
    },
    /// No probe has passed, so no further node must be started.
    Closed,
}

impl Pace {
    /// Handles the report that a limit has refused a part of the messages that were sent at `sent_at`.
    pub(super) fn on_refusal(&mut self, sent_at: Instant, now: Instant) {
        let probe_at = now + HOLD;
        *self = match *self {
            // The measurement is newer than these messages.
            Self::Measured { since, .. } if sent_at < since => return,
            Self::Closed => return,
            Self::Unlimited | Self::Measured { .. } => {
                Self::Held { since: now, refused_at: sent_at, probe_at }
            }
            Self::Held { since, refused_at, .. } => {
                Self::Held { since, refused_at: refused_at.max(sent_at), probe_at }
            }
        };
    }

    pub(super) fn is_probe_due(self, now: Instant) -> bool {
        matches!(self, Self::Held { probe_at, .. } if probe_at <= now)
    }

    /// Handles the end of a probe, to which nodes have replied at these times.
    pub(super) fn on_probe(&mut self, replies: &[Instant], now: Instant) {
        let Self::Held { since, refused_at, probe_at } = *self else { return };
        *self = match replies.last() {
            Some(last) => {
                let fill_time = last.saturating_duration_since(refused_at);
                let interval = fill_time / u32::try_from(replies.len()).unwrap_or(u32::MAX);
                Self::Measured { since: *last, interval, fill_time, empty_at: *last }
            }
            None if now >= since + HOLD_MAX => Self::Closed,
            // The bucket was still empty. Counting from the first refusal would measure a small part of its rate.
            None => Self::Held { since, refused_at: probe_at, probe_at: now + HOLD },
        };
    }

    /// Returns true if one more message may be sent now, and counts it.
    pub(super) fn take(&mut self, now: Instant) -> bool {
        match self {
            Self::Unlimited | Self::Closed => true,
            Self::Held { .. } => false,
            Self::Measured { interval, fill_time, empty_at, .. } => {
                let saved = now.saturating_duration_since(*empty_at).min(*fill_time);
                let Some(left) = saved.checked_sub(*interval) else { return false };
                *empty_at = now - left;
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(pace: &mut Pace, now: Instant) -> usize {
        (0..1000).take_while(|_| pace.take(now)).count()
    }

    #[test]
    fn pace_follows_the_replies_to_the_probe() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let mut pace = Pace::default();

        pace.on_refusal(at(0), at(100));
        assert_eq!(taken(&mut pace, at(5000)), 0);
        assert!(!pace.is_probe_due(at(599)) && pace.is_probe_due(at(600)));
        pace.on_probe(&[at(600); 60], at(600));
        pace.on_refusal(at(50), at(600));

        assert_eq!([600, 700, 705, 9000].map(|now| taken(&mut pace, at(now))), [0, 10, 0, 60]);
    }

    #[test]
    fn time_in_which_no_probe_has_passed_does_not_lower_the_pace() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let mut pace = Pace::default();
        pace.on_refusal(at(0), at(0));
        (1..=20).for_each(|probe| pace.on_probe(&[], at(probe * 2500)));

        pace.on_probe(&[at(50_500); 50], at(50_500));

        assert_eq!(taken(&mut pace, at(51_500)), 20);
    }

    #[test]
    fn pace_closes_if_no_probe_passes() {
        let start = Instant::now();
        let mut pace = Pace::default();
        pace.on_refusal(start, start);

        pace.on_probe(&[], start + HOLD_MAX / 2);
        assert!(matches!(pace, Pace::Held { .. }));
        pace.on_probe(&[], start + HOLD_MAX);

        assert_eq!(pace, Pace::Closed);
    }
}
