//! Beacons from the broker. Any node may publish on their subjects, and the loop verifies their
//! signatures, so they get only a share of its time.

use std::time::Duration;

use antiphon_core::Event;
use bytes::Bytes;

use super::Shell;

/// Beacons may take one part of the loop's time in this many. Real ones take a thousandth.
const PARTS: u32 = 10;
/// The time for which the share can be saved up.
const SAVED_MAX: Duration = Duration::from_millis(500);
/// Limit on the time that counts for one beacon, because the process may have been paused.
const COST_MAX: Duration = Duration::from_millis(5);

/// The use of the loop's time for beacons.
#[derive(Debug, Default)]
pub(super) struct BeaconShare {
    /// When the time that was spent will have been earned.
    earned: Duration,
}

impl BeaconShare {
    fn is_used_up(&self, now: Duration) -> bool {
        self.earned > now + SAVED_MAX
    }

    fn spend(&mut self, began: Duration, ended: Duration) {
        self.earned = self.earned.max(began) + ended.saturating_sub(began).min(COST_MAX) * PARTS;
    }
}

impl Shell {
    pub(super) fn on_beacon(&mut self, sealed: Bytes) {
        let began = self.clock.now().mono;
        if self.state.beacons.is_used_up(began) {
            let detail = "too many messages on antiphon.beacon.>: let only gateways publish there";
            return self.refused("beacon", "flood", detail);
        }
        match self.notary.open_beacon(sealed) {
            Ok(beacon) => self.drive(Event::BeaconHeard(beacon)),
            Err(refused) => self.refused("beacon", refused.kind(), &refused.to_string()),
        }
        self.state.beacons.spend(began, self.clock.now().mono);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many beacons are verified in ten seconds, if each takes a millisecond.
    fn verified(interval_millis: usize) -> usize {
        let mut share = BeaconShare::default();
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
