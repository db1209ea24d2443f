//! Random numbers, with a separate stream for each concern. A change in how links use random
//! numbers does not affect brokers.

use std::{ops::RangeInclusive, time::Duration};

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

/// A concern that needs random numbers. Each has its own stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Concern {
    /// Latency, loss and duplicates.
    Links,
    /// Delays, queue groups and reconnects.
    Brokers,
    /// The delays of gossip.
    Gossip,
    /// The response times of nodes.
    Nodes,
    /// The waits of processes for a processor, and the time that they need to start.
    Processes,
    /// The content of random scenarios.
    Plan,
    /// The choice of list, halts and spokes for random scenarios.
    Features,
}

/// A stream of random numbers. The same seed and concern give the same numbers on every machine.
#[derive(Clone, Debug)]
pub struct Chance(ChaCha8Rng);

impl Chance {
    /// Creates the stream of a concern.
    pub fn new(seed: u64, concern: Concern) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(match concern {
            Concern::Links => 1,
            Concern::Brokers => 2,
            Concern::Gossip => 3,
            Concern::Nodes => 4,
            Concern::Plan => 5,
            Concern::Processes => 6,
            Concern::Features => 7,
        });
        Self(rng)
    }

    /// Returns a number below `bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: usize) -> usize {
        let drawn = self.0.next_u64().checked_rem(bound as u64).unwrap_or(0);
        usize::try_from(drawn).unwrap_or(0)
    }

    /// Returns a number in the range.
    pub fn within(&mut self, range: RangeInclusive<usize>) -> usize {
        let (low, high) = range.into_inner();
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// Returns a time in the range, in whole microseconds.
    pub fn between(&mut self, min: Duration, max: Duration) -> Duration {
        let width = max.saturating_sub(min).as_micros();
        let Ok(width) = u64::try_from(width) else { return min };
        if width == 0 {
            return min;
        }
        min + Duration::from_micros(self.0.next_u64() % (width + 1))
    }

    /// Returns true with this probability, from 0 to 1.
    pub fn happens(&mut self, share: f64) -> bool {
        share > 0.0 && f64::from(self.0.next_u32()) < share * f64::from(u32::MAX)
    }

    /// Returns a random element, or `None` if there are none.
    pub fn pick<'a, T>(&mut self, of: &'a [T]) -> Option<&'a T> {
        let at = self.below(of.len());
        of.get(at)
    }
}
