//! The regions from which a request must get replies.

use std::collections::BTreeSet;

use antiphon_wire::{Agent, Filter};

use crate::Wanted;

/// The nodes for which a request is meant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Audience {
    /// All nodes, so every region with nodes must answer.
    #[default]
    All,
    /// All nodes with this agent, so every region that is known to have it must answer.
    WithAgent(String),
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
        let mut agents: BTreeSet<_> = rest.agent.drain(..).collect();
        agents.retain(|agent| !Filter::COMMON_AGENTS.contains(&agent.as_str()));
        if !rest.is_empty() {
            return Self::Selected;
        }
        let Some(agent) = agents.pop_first() else { return Self::All };
        // A region may have each of two agents, but no node with both.
        if agents.is_empty() && required_agent(wanted.filter).is_some() && wanted.listed.is_none() {
            Self::WithAgent(agent)
        } else {
            Self::Selected
        }
    }

    pub(crate) fn agent(&self) -> Option<&str> {
        match self {
            Self::WithAgent(agent) => Some(agent),
            Self::All | Self::Selected | Self::InRegions(_) | Self::Service => None,
        }
    }
}

/// Returns an agent that all nodes of a filter have, unless every node has it.
pub(crate) fn required_agent(filter: &Filter) -> Option<Agent> {
    let is_name = |agent: &&String| {
        !agent.starts_with('/') && !Filter::COMMON_AGENTS.contains(&agent.as_str())
    };
    filter.agent.iter().filter(is_name).find_map(|agent| agent.parse().ok())
}
