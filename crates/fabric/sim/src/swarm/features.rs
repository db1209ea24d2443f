//! The features that operators use in a random scenario.

use crate::chance::{Chance, Concern};

/// The last of the seeds that are known to reveal the planted defects. They have no list, halts or
/// searches, and every tenth has spokes.
const PLAIN_UNTIL: u64 = 200;

/// The features of one scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Features {
    /// True if there is a signed list of regions, which changes while the faults last.
    pub(super) list: bool,
    /// True if there are halts and lifts.
    pub(super) halts: bool,
    /// True if there is a hub with spokes.
    pub(super) spokes: bool,
    pub(super) searches: Searches,
}

/// The use of Antiphon's client, which judges whether regions are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Searches {
    None,
    /// Clients search in the fabric as it was drawn.
    Plain,
    /// Clients search in a fabric whose regions name each other, as in the README.
    Named,
    /// The same, and sites leave and return during the searches.
    Shops,
}

impl Features {
    /// Draws list, halts and spokes independently, so that one scenario in twenty has all three.
    pub(super) fn of(seed: u64) -> Self {
        if seed <= PLAIN_UNTIL {
            return Self {
                list: false,
                halts: false,
                spokes: seed % 10 == 9,
                searches: Searches::None,
            };
        }
        let mut chance = Chance::new(seed, Concern::Features);
        let list = chance.happens(0.3);
        let halts = chance.happens(0.55);
        let spokes = chance.happens(0.3);
        let searches = if list || !chance.happens(0.6) {
            Searches::Plain
        } else if spokes && chance.happens(0.4) {
            Searches::Shops
        } else {
            Searches::Named
        };
        Self { list, halts, spokes, searches }
    }
}
