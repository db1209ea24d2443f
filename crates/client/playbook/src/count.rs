//! Numbers of nodes: `10`, or `5%` of all.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A number of nodes, or a percentage of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Count {
    /// A fixed number.
    Nodes(usize),
    /// A percentage, from 0 to 100.
    Percent(u8),
}

impl Count {
    /// Returns the number for a total of `total` nodes: rounded down, and at most `total`.
    #[must_use]
    pub fn of(self, total: usize) -> usize {
        match self {
            Self::Nodes(count) => count.min(total),
            Self::Percent(share) => total.saturating_mul(usize::from(share)) / 100,
        }
    }

    /// Returns the same number as [`of`](Self::of), but at least 1.
    #[must_use]
    pub fn of_at_least_one(self, total: usize) -> usize {
        self.of(total).max(1)
    }
}

impl FromStr for Count {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bad = || format!("{text:?} is not a count: write 10 or 5%");
        match text.strip_suffix('%') {
            None => text.parse().map(Self::Nodes).map_err(|_| bad()),
            Some(share) => match share.trim_end().parse() {
                Ok(share @ 0..=100) => Ok(Self::Percent(share)),
                _ => Err(bad()),
            },
        }
    }
}
