//! The known nodes that a discovery has not found.

use std::collections::BTreeMap;

/// The missed nodes of one region.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissedNodes {
    /// The nodes that the region has named. Each name is a valid identity, but a node has chosen it.
    pub named: BTreeMap<String, Absence>,
    /// The number of further nodes that are not connected, or have announced their stop.
    pub unnamed_disconnected: u64,
    /// The number of further nodes that are connected, and have not answered.
    pub unnamed_silent: u64,
    /// True if enough nodes have answered, but not exactly the known ones, and the region gives no names.
    /// New nodes may then hide missed ones.
    pub is_uncertain: bool,
}

/// The state of a missed node. If the gateways of a region differ, the later variant counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Absence {
    /// It was connected at the last reading of its broker, but has not answered.
    Silent,
    /// It is not connected, and has announced no stop.
    Disconnected,
    /// It has announced its stop.
    Stopped,
}

impl MissedNodes {
    /// Returns true if no known node was missed.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
