//! A limit on the time that the loop spends on messages which any node may publish.

use std::time::Duration;

/// One kind of message may take one part of the loop's time in this many.
const PARTS: u32 = 10;
/// The time for which the share can be saved up.
const SAVED_MAX: Duration = Duration::from_millis(500);
/// Limit on the time that counts for one message, because the process may have been paused.
const COST_MAX: Duration = Duration::from_millis(5);

/// The use of the loop's time for one kind of message.
#[derive(Debug, Default)]
pub(super) struct TimeShare {
    /// When the time that was spent will have been earned.
    earned: Duration,
}

impl TimeShare {
    pub(super) fn is_used_up(&self, now: Duration) -> bool {
        self.earned > now + SAVED_MAX
    }

    pub(super) fn spend(&mut self, began: Duration, ended: Duration) {
        self.earned = self.earned.max(began) + ended.saturating_sub(began).min(COST_MAX) * PARTS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many beacons are verified in ten seconds, if each takes a millisecond.
    fn verified(interval_millis: usize) -> usize {
        let mut share = TimeShare::default();
        let verify = |now: &Duration| {
            let has_time = !share.is_used_up(*now);
            if has_time {
                share.spend(*now, *now + Duration::from_millis(1));
            }
            has_time
        };
        (0..10_000).step_by(interval_millis).map(Duration::from_millis).filter(verify).count()
    }

    #[test]
    fn a_flood_of_beacons_gets_a_tenth_of_the_time() {
        assert_eq!(verified(1), 1050);
        assert_eq!(verified(20), 500, "150 gateways lose none");
    }
}
