//! The regions from which a request must get replies.

use std::collections::BTreeSet;

use crate::Wanted;

/// The agents that every node has.
const COMMON_AGENTS: [&str; 2] = ["discovery", "rpcutil"];

/// The nodes for which a request is meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Audience {
    /// All nodes, so every region with nodes must answer.
    All,
    /// The nodes of a filter or a list, which may be in any region or in none.
    Selected,
    /// Nodes that are known to be in these regions.
    InRegions(BTreeSet<String>),
    /// Any one node with a service.
    Service,
}

impl Audience {
    pub(crate) fn of_search(wanted: &Wanted<'_>) -> Self {
        let mut rest = wanted.filter.clone();
        rest.agent.retain(|agent| !COMMON_AGENTS.contains(&agent.as_str()));
        if rest.is_empty() { Self::All } else { Self::Selected }
    }
}
