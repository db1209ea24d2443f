//! Limits the number of nodes to ask.

use std::str::FromStr;

use antiphon_wire::Identity;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};

/// The maximum number of nodes: `10`, or `10%`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    /// An absolute number.
    Count(usize),
    /// A percentage of the nodes. At least one node is kept.
    Percent(u8),
}

/// A limit that is neither a number nor a percentage.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("limit {text:?} is neither a number above 0 nor 1% to 100%")]
pub struct LimitError {
    /// The text.
    pub text: String,
}

/// The choice of the nodes to keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pick {
    /// The first by name.
    First,
    /// The first in the order that the user has given.
    Listed,
    /// Random nodes. The same seed and the same nodes give the same choice.
    Random {
        /// The seed.
        seed: u64,
    },
}

impl FromStr for Limit {
    type Err = LimitError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bad = || LimitError { text: text.to_owned() };
        let limit = match text.strip_suffix('%') {
            Some(percent) => Self::Percent(percent.parse().map_err(|_| bad())?),
            None => Self::Count(text.parse().map_err(|_| bad())?),
        };
        match limit {
            Self::Count(1..) | Self::Percent(1..=100) => Ok(limit),
            Self::Count(_) | Self::Percent(_) => Err(bad()),
        }
    }
}

impl Limit {
    /// Returns the most nodes to ask of so many.
    pub(crate) fn of(self, nodes: usize) -> usize {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => (nodes * usize::from(percent) / 100).max(1),
        }
    }

    /// Returns the nodes to ask.
    pub(crate) fn apply(self, mut nodes: Vec<Identity>, pick: Pick) -> Vec<Identity> {
        let keep = self.of(nodes.len());
        if pick != Pick::Listed {
            nodes.sort();
        }
        if let Pick::Random { seed } = pick {
            shuffle(&mut nodes, seed);
        }
        nodes.truncate(keep);
        nodes
    }
}

/// Shuffles the nodes with the Fisher–Yates algorithm.
fn shuffle(nodes: &mut [Identity], seed: u64) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    for last in (1..nodes.len()).rev() {
        let upto = u64::try_from(last).unwrap_or(u64::MAX).saturating_add(1);
        let other = usize::try_from(random.next_u64() % upto).unwrap_or(last);
        nodes.swap(last, other);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes() -> Vec<Identity> {
        (0..20).rev().map(|n| Identity::try_from(format!("n{n:02}")).unwrap()).collect()
    }

    fn picked(limit: &str, pick: Pick) -> Vec<String> {
        let limit: Limit = limit.parse().unwrap();
        limit.apply(nodes(), pick).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_limit_is_a_count_or_a_percentage() {
        assert_eq!(picked("2", Pick::First), ["n00", "n01"]);
        assert_eq!(picked("10%", Pick::First), ["n00", "n01"]);
        assert_eq!(picked("1%", Pick::First), ["n00"]);
        assert_eq!(picked("100", Pick::First).len(), 20);
        for bad in ["0", "0%", "101%", "x", "", "-1", "%"] {
            assert!(bad.parse::<Limit>().is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_seed_picks_the_same_nodes_each_time() {
        let pick = |seed| picked("5", Pick::Random { seed });
        assert_eq!(pick(7), pick(7));
        assert_ne!(pick(7), pick(8));
        assert_eq!(pick(7).len(), 5);
    }
}
