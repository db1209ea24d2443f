//! Counts of units by outcome.

use std::collections::BTreeMap;

use antiphon_wire::Collective;
use serde::{Deserialize, Serialize};

use crate::model::{drop_reason::DropReason, id::RegionId};

/// The key of a tally.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TallyKey {
    /// The destination region. (The origin is the region of the gateway that keeps the account.)
    pub to: RegionId,
    /// The kind of the units.
    pub kind: UnitKind,
    /// The collective; `None` for replies on a subject outside the exported collectives.
    pub collective: Option<Collective>,
}

/// The kind of a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UnitKind {
    /// A request, on its way to nodes.
    Request,
    /// A reply, on its way to a client.
    Reply,
    /// An event of a node, on its way to the regions that want it, or a message about a bucket.
    Event,
}

/// The number of units by outcome so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// All units that were created.
    pub created: u64,
    /// Units that were published and confirmed.
    pub delivered: u64,
    /// Dropped units, by reason.
    pub dropped: BTreeMap<DropReason, u64>,
    /// Units that a region falsely reported as dropped. Metrics still count them as dropped, because
    /// a counter must not fall.
    #[serde(skip)]
    pub corrected: BTreeMap<DropReason, u64>,
    /// Units in doubt: their outcome is unknown.
    pub in_doubt: u64,
}

impl Tally {
    /// Returns the units that were ever reported as dropped, by reason. These numbers never fall.
    #[must_use]
    pub fn reported_as_dropped(&self) -> BTreeMap<DropReason, u64> {
        let mut reported = self.dropped.clone();
        for (reason, count) in &self.corrected {
            *reported.entry(*reason).or_default() += count;
        }
        reported
    }

    /// Returns the number of units without a known outcome.
    #[must_use]
    pub fn pending(&self) -> u64 {
        self.created - self.delivered - self.dropped.values().sum::<u64>() - self.in_doubt
    }
}
