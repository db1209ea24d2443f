//! The share of time for the readings that events cause. In a large region, some node always starts or
//! stops.

use std::time::Duration;

/// The least pause after a reading, as a multiple of its cost.
pub(crate) const SHORT_PAUSE_FACTOR: u32 = 10;
/// The average pause while readings keep being wanted.
pub(crate) const LONG_PAUSE_FACTOR: u32 = 50;
/// The number of long pauses that may be owed. So a few readings after a quiet time follow quickly.
const CREDIT: u32 = 3;

/// The account of the pauses between readings.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReadingBudget {
    /// The time at which a long pause for each reading so far would have passed.
    paid_at: Duration,
}

impl ReadingBudget {
    /// Notes a reading that ends now, on a monotonic clock. Returns the pause before the next one.
    pub fn spend(&mut self, cost: Duration, now: Duration) -> Duration {
        let long_pause = cost * LONG_PAUSE_FACTOR;
        // The limit keeps one slow reading from delaying the quick ones after it.
        let owed = (self.paid_at.saturating_sub(now) + long_pause).min(long_pause * (CREDIT + 1));
        self.paid_at = now + owed;
        owed.saturating_sub(long_pause * CREDIT).max(cost * SHORT_PAUSE_FACTOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COST: Duration = Duration::from_secs(1);

    /// Returns the seconds of the pauses between readings that follow each other as soon as they may.
    fn pauses(budget: &mut ReadingBudget, mut now: Duration) -> [u64; 6] {
        std::array::from_fn(|_| {
            now += COST;
            let pause = budget.spend(COST, now);
            now += pause;
            pause.as_secs()
        })
    }

    #[test]
    fn pauses_grow_while_readings_go_on_and_shrink_after_a_quiet_time() {
        let mut budget = ReadingBudget::default();
        for start in [Duration::ZERO, Duration::from_secs(1000)] {
            assert_eq!(pauses(&mut budget, start), [10, 10, 10, 17, 49, 49]);
        }
    }

    #[test]
    fn slow_reading_does_not_delay_quick_ones_for_long() {
        let mut budget = ReadingBudget::default();
        budget.spend(30 * COST, Duration::ZERO);
        assert_eq!(budget.spend(COST, 120 * COST), LONG_PAUSE_FACTOR * COST);
    }
}
