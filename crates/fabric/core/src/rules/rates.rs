//! The use of rate limits, by caller or region.

use std::{collections::BTreeMap, time::Duration};

use crate::model::policy::Rate;

/// Token buckets, one for each name with recent messages.
///
/// A bucket is stored as the time when it will be full again. A full bucket is forgotten. Limit:
/// [`BUCKETS_MAX`]. While all buckets are in use, new names share one.
#[derive(Clone, Debug, Default)]
pub(crate) struct Buckets {
    full_at: BTreeMap<String, Duration>,
    /// The earliest time of the next search for full buckets.
    sweep_at: Duration,
}

/// Limit on the buckets.
pub(super) const BUCKETS_MAX: usize = 4096;

/// Least time between two searches for full buckets. Otherwise each invented name would cause one.
const SWEEP: Duration = Duration::from_millis(100);

/// The name of the shared bucket. No real name is empty.
const OTHERS: &str = "";

impl Buckets {
    /// Returns true if a name may send at least one message.
    ///
    /// A name with one message left may send more, and then has to wait longer. Otherwise a
    /// request for more nodes than the burst allows would never pass.
    pub(crate) fn has(&self, name: &str, rate: Rate, now: Duration) -> bool {
        self.used(name, rate, now) < rate.burst.max(1)
    }

    /// Returns the number of messages that are missing from a name's bucket.
    pub(crate) fn used(&self, name: &str, rate: Rate, now: Duration) -> u32 {
        let name = if self.is_admitted(name, now) { name } else { OTHERS };
        let debt = self.full_at.get(name).map_or(Duration::ZERO, |at| at.saturating_sub(now));
        u32::try_from(debt.as_nanos().div_ceil(rate.interval().as_nanos().max(1)))
            .unwrap_or(u32::MAX)
    }

    /// Takes `count` messages out of a name's bucket.
    pub(crate) fn spend(&mut self, name: &str, rate: Rate, count: u64, now: Duration) {
        if self.full_at.len() >= BUCKETS_MAX && self.sweep_at <= now {
            self.full_at.retain(|_, full_at| *full_at > now);
            self.sweep_at = now + SWEEP;
        }
        let name = if self.is_admitted(name, now) { name } else { OTHERS };
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        let cost = rate.interval().saturating_mul(count);
        match self.full_at.get_mut(name) {
            Some(full_at) => *full_at = (*full_at).max(now) + cost,
            None => drop(self.full_at.insert(name.to_owned(), now + cost)),
        }
    }

    /// Returns true if a name has its own bucket, or may get one.
    fn is_admitted(&self, name: &str, now: Duration) -> bool {
        self.full_at.contains_key(name) || self.full_at.len() < BUCKETS_MAX || self.sweep_at <= now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate { per_second: 10, burst: 3 };

    impl Buckets {
        fn take(&mut self, name: &str, rate: Rate, count: u64, now: Duration) -> bool {
            let has = self.has(name, rate, now);
            if has {
                self.spend(name, rate, count, now);
            }
            has
        }
    }

    fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn a_burst_passes_and_then_the_rate_applies() {
        let mut buckets = Buckets::default();
        let mut take = |millis| buckets.take("a", RATE, 1, at(millis));
        assert_eq!([0, 0, 0, 0].map(&mut take), [true, true, true, false]);
        assert_eq!([99, 100, 100, 200].map(&mut take), [false, true, false, true]);
        assert_eq!([9000, 9000, 9000, 9000].map(&mut take), [true, true, true, false]);
    }

    #[test]
    fn a_larger_count_than_the_burst_passes_once_and_is_charged() {
        let mut buckets = Buckets::default();
        assert!(buckets.take("a", RATE, 100, at(0)));
        assert!(!buckets.take("a", RATE, 1, at(9_799)));
        assert!(buckets.take("a", RATE, 1, at(9_801)));
    }

    #[test]
    fn each_name_has_its_own_bucket_while_there_is_room() {
        let mut buckets = Buckets::default();
        for number in 0..BUCKETS_MAX {
            assert!(buckets.take(&number.to_string(), RATE, 3, at(0)));
        }
        assert!(buckets.take("one more", RATE, 3, at(0)));
        assert!(!buckets.take("another", RATE, 1, at(0)), "new names share a bucket");
        assert!(buckets.full_at.len() <= BUCKETS_MAX + 1);
        assert!(buckets.take("another", RATE, 1, at(400)), "full buckets are forgotten");
        assert!(buckets.full_at.len() <= 2, "{}", buckets.full_at.len());
    }
}
