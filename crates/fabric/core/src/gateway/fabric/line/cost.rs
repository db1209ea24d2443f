//! The cost of a line: its distance, plus a surcharge for loss and for repeated silences. Both are
//! in milliseconds.
//!
//! The distance is the shortest round trip of a period, and all links are reviewed together. Round
//! trips get longer while a machine or a link is busy, and each new cost is sent to all gateways,
//! which would keep them busy. Drawback: if a path becomes longer, traffic leaves it some seconds
//! later, or some minutes if it is only a little longer.

use std::time::Duration;

use crate::LINK_COST_MAX;

/// Change of a cost that counts as noise, in addition to a quarter of the cost. Noise does not move
/// traffic.
const STEP: u32 = 2;
/// The same for a rise of the distance. A busy processor delays all pings of a period by some
/// milliseconds, while nothing but a shorter path makes them faster.
const RISE: u32 = 10;
/// Rise of the distance that may still be noise, in addition to a quarter of it. A gateway with many
/// links pings them together, and the last pings of each round wait for the others.
const RISE_DOUBTED: u32 = 30;
/// Time for which such a rise must last.
const DOUBT: Duration = Duration::from_secs(120);
/// Time for which a surcharge stays after its cause. A line often looks better as soon as traffic
/// has left it, and routes would otherwise swing.
const HOLD: Duration = Duration::from_secs(80);
/// The least time that TCP needs to repeat a segment, in addition to a round trip.
const REPEAT_MS: u64 = 200;
/// Weight of the time that loss costs on average. Users wait for the slowest of many packets.
const LOSS_WEIGHT: u64 = 20;
/// Surcharge for each recent silence after the first, in addition to the distance.
const SILENCE_MS: u64 = 1000;

/// The cost of a line.
#[derive(Debug, Default)]
pub(super) struct Cost {
    /// Zero before the first measurement.
    distance: u32,
    /// Since when all reviews have found a longer distance.
    longer_since: Option<Duration>,
    surcharge: u32,
    /// The time before which the surcharge does not fall.
    held_until: Duration,
    /// True if the operator has configured the cost. Measurements then do not change it.
    fixed: bool,
}

/// The recent faults of a line.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Trouble {
    pub(super) loss_permille: u32,
    pub(super) silences: u32,
}

impl Cost {
    pub(super) fn fixed(cost: u32) -> Self {
        Self { distance: cost, fixed: true, ..Self::default() }
    }

    /// Lets measurements change the cost again, because it is no longer configured.
    pub(super) fn release(&mut self) {
        self.fixed = false;
    }

    pub(super) fn total(&self) -> u32 {
        self.distance.saturating_add(self.surcharge).clamp(1, LINK_COST_MAX)
    }

    /// Updates the cost with the shortest round trip since the last review, if there was one.
    pub(super) fn review(&mut self, least: Option<Duration>, trouble: Trouble, now: Duration) {
        if self.fixed {
            return;
        }
        if let Some(least) = least {
            self.review_distance(u32::try_from(least.as_millis()).unwrap_or(u32::MAX), now);
        }
        let surcharge = trouble.surcharge(self.distance);
        let is_new = surcharge == 0 || differs(self.surcharge, surcharge, STEP);
        if is_new && surcharge < self.surcharge && now < self.held_until {
            return;
        }
        if is_new {
            self.surcharge = surcharge;
        }
        self.held_until = now + HOLD;
    }

    fn review_distance(&mut self, measured: u32, now: Duration) {
        let (known, measured) = (self.distance.max(1), measured.max(1));
        let is_longer = measured > known && self.distance > 0;
        let is_new = differs(known, measured, if is_longer { RISE } else { STEP });
        let since = self.longer_since.take().unwrap_or(now);
        if is_new && is_longer && !differs(known, measured, RISE_DOUBTED) && now < since + DOUBT {
            self.longer_since = Some(since);
        } else {
            self.distance = if is_new { measured } else { known };
        }
    }
}

impl Trouble {
    fn surcharge(self, distance: u32) -> u32 {
        let distance = u64::from(distance);
        let loss = u64::from(self.loss_permille) * LOSS_WEIGHT * (distance + REPEAT_MS) / 1000;
        // One silence is an outage, after which traffic returns at once.
        let silences = u64::from(self.silences.saturating_sub(1)) * (distance + SILENCE_MS);
        u32::try_from(loss + silences).unwrap_or(u32::MAX)
    }
}

/// Returns true if a new value differs from the current one by more than noise.
fn differs(current: u32, new: u32, noise: u32) -> bool {
    current.abs_diff(new) > noise + current / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(current: u32, millis: u64) -> u32 {
        let mut cost = Cost { distance: current, ..Cost::default() };
        for now in [Duration::ZERO, DOUBT] {
            cost.review(Some(Duration::from_millis(millis)), Trouble::default(), now);
        }
        cost.total()
    }

    #[test]
    fn small_rise_counts_only_if_it_lasts_and_a_large_one_at_once() {
        let mut cost = Cost { distance: 1, ..Cost::default() };
        let mut review = |(second, millis)| {
            let least = Some(Duration::from_millis(millis));
            cost.review(least, Trouble::default(), Duration::from_secs(second));
            cost.total()
        };
        let noisy = [(0, 25), (110, 14), (120, 3), (130, 25), (240, 20)];
        assert_eq!(noisy.map(&mut review), [1; 5]);
        assert_eq!([(250, 20), (260, 60), (270, 1)].map(&mut review), [20, 60, 1]);
    }

    #[test]
    fn small_changes_of_the_round_trip_do_not_change_the_cost() {
        assert_eq!([98, 100, 75, 135].map(|millis| measured(100, millis)), [100; 4]);
        assert_eq!([0, 1, 2, 11].map(|millis| measured(1, millis)), [1; 4]);
        assert_eq!(measured(3, 0), 3);
        let mut cost = Cost { distance: 7, ..Cost::default() };
        cost.review(None, Trouble::default(), Duration::ZERO);
        assert_eq!(cost.total(), 7);
    }

    #[test]
    fn large_changes_of_the_round_trip_change_the_cost() {
        assert_eq!([72, 136, 0].map(|millis| measured(100, millis)), [72, 136, 1]);
        assert_eq!([measured(1, 12), measured(5, 1), measured(0, 4)], [12, 1, 4]);
        assert_eq!(measured(1, u64::MAX), LINK_COST_MAX);
    }

    #[test]
    fn a_configured_cost_always_applies() {
        let mut cost = Cost::fixed(2);
        let trouble = Trouble { loss_permille: 100, silences: 3 };
        cost.review(Some(Duration::from_secs(1)), trouble, Duration::ZERO);
        assert_eq!(cost.total(), 2);
        assert_eq!(Cost::fixed(0).total(), 1);
    }

    #[test]
    fn surcharge_rises_at_once_and_falls_late() {
        let mut cost = Cost { distance: 80, ..Cost::default() };
        let mut review = |(second, loss_permille)| {
            cost.review(None, Trouble { loss_permille, silences: 0 }, Duration::from_secs(second));
            cost.total()
        };
        let losses = [(0, 0), (10, 100), (20, 90), (30, 0), (90, 30), (100, 0)];
        assert_eq!(losses.map(&mut review), [80, 640, 640, 640, 640, 80]);
    }
}
