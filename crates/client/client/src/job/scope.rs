//! The regions in which a job still looks for nodes. Pure.
//!
//! A region's first complete search fixes its nodes, so that the job spares machines that are built
//! later. A search is complete if it reaches the region, and has the names of all nodes that it misses.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The regions whose nodes are not fixed yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Scope {
    /// No search has shown which regions it has missed.
    #[default]
    Everywhere,
    /// These regions. Limit: those that gateways report.
    Regions(BTreeMap<String, Gap>),
}

/// The reason why the nodes of a region are not fixed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Gap {
    /// No search has reached the region.
    Unreached,
    /// The latest search has missed at least so many known nodes, and the region has not named them.
    Unnamed(u64),
    /// The latest search had `--strict`, and the region has no list of all its nodes.
    Unlisted,
    /// The gateways no longer report the region, for example because an operator has removed it.
    Unexpected,
}

/// The part of the fleet that a search has seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Coverage {
    /// No further node can match, because a source has named all, or all named ones have answered.
    #[default]
    Whole,
    /// A broadcast, whose result is known for each region.
    Regions {
        /// The gap that it leaves in each region; `None` where it is complete.
        gaps: BTreeMap<String, Option<Gap>>,
        /// The regions whose replies pass no gateway.
        local: BTreeSet<String>,
        /// True if no gateway has answered, so that missed nodes go unnoticed.
        is_guess: bool,
    },
    /// Nodes may be missing anywhere, for example because a source or the gateways did not answer.
    Unknown,
}

impl Coverage {
    /// Returns true for a broadcast that no gateway has judged.
    pub(crate) fn is_guess(&self) -> bool {
        matches!(self, Self::Regions { is_guess: true, .. })
    }

    /// Returns true if the search leaves no gap in the region that a node's reply names.
    pub(crate) fn is_complete_in(&self, region: Option<&str>) -> bool {
        match (self, region) {
            (Self::Whole, _) => true,
            (Self::Regions { gaps, .. }, Some(region)) => gaps.get(region) == Some(&None),
            (Self::Regions { local, .. }, None) => {
                local.iter().all(|region| self.is_complete_in(Some(region)))
            }
            (Self::Unknown, _) => false,
        }
    }
}

impl Scope {
    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Self::Regions(regions) if regions.is_empty())
    }

    /// Returns true if no region is known to be unreached, or to have missed nodes.
    pub(crate) fn lacks_only_lists(&self) -> bool {
        match self {
            Self::Everywhere => true,
            Self::Regions(open) => open.values().all(|gap| *gap == Gap::Unlisted),
        }
    }

    /// Returns true if the nodes of a region are not fixed yet.
    pub(crate) fn contains(&self, region: &str) -> bool {
        match self {
            Self::Everywhere => true,
            Self::Regions(open) => open.contains_key(region),
        }
    }

    /// Returns true if a new node belongs to the job. `region` is the one that its reply names.
    pub(super) fn admits(&self, region: Option<&str>, coverage: &Coverage) -> bool {
        let Self::Regions(open) = self else { return true };
        match (region, coverage) {
            (Some(region), Coverage::Whole | Coverage::Regions { .. } | Coverage::Unknown) => {
                open.contains_key(region)
            }
            (None, Coverage::Regions { local, .. }) if !local.is_empty() => {
                local.iter().any(|region| open.contains_key(region))
            }
            // The node's region is unknown. This search may fix that region, so the node would be lost.
            (None, Coverage::Whole | Coverage::Regions { .. }) => !open.is_empty(),
            (None, Coverage::Unknown) => false,
        }
    }

    /// Returns the gaps that a search changes. Returns `None` if there is nothing to store.
    pub(super) fn changes(&self, coverage: &Coverage) -> Option<BTreeMap<String, Option<Gap>>> {
        let Self::Regions(open) = self else { return first_gaps(coverage) };
        let change = |(region, gap): (&String, &Gap)| {
            let next = gap.after_search(region, coverage);
            (next != Some(*gap)).then(|| (region.clone(), next))
        };
        let changes: BTreeMap<_, _> = open.iter().filter_map(change).collect();
        (!changes.is_empty()).then_some(changes)
    }

    pub(super) fn apply(&mut self, changes: &BTreeMap<String, Option<Gap>>) {
        let mut open = match std::mem::take(self) {
            Self::Everywhere => BTreeMap::new(),
            Self::Regions(open) => open,
        };
        for (region, gap) in changes {
            match gap {
                Some(gap) => open.insert(region.clone(), *gap),
                None => open.remove(region),
            };
        }
        *self = Self::Regions(open);
    }
}

impl Gap {
    /// Returns the number of known nodes that may be missing, if a search has reached the region.
    pub(crate) fn nodes(self) -> Option<u64> {
        match self {
            Self::Unreached | Self::Unexpected => None,
            Self::Unnamed(nodes) => Some(nodes),
            Self::Unlisted => Some(0),
        }
    }

    /// Returns the gap that a search leaves in its region.
    fn after_search(self, region: &str, coverage: &Coverage) -> Option<Self> {
        match coverage {
            Coverage::Whole => None,
            Coverage::Regions { gaps, is_guess, .. } => match gaps.get(region) {
                None if !*is_guess => Some(Self::Unexpected),
                Some(Some(Self::Unreached)) if self == Self::Unexpected => Some(Self::Unreached),
                None | Some(Some(Self::Unreached)) => Some(self),
                // Only a gateway can report that the missed nodes are back.
                Some(None) if *is_guess && self != Self::Unreached => Some(self),
                Some(next) => *next,
            },
            Coverage::Unknown => Some(self),
        }
    }
}

fn first_gaps(coverage: &Coverage) -> Option<BTreeMap<String, Option<Gap>>> {
    match coverage {
        Coverage::Whole => Some(BTreeMap::new()),
        Coverage::Regions { gaps, .. } => {
            Some(gaps.clone().into_iter().filter(|(_, gap)| gap.is_some()).collect())
        }
        Coverage::Unknown => None,
    }
}
