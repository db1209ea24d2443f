//! The summary of the list of our region's nodes. Its size does not depend on their number.

use std::{collections::BTreeMap, time::Duration};

use antiphon_wire::{
    Agent, Collective,
    reach::{Scope, Tally},
};
use serde::{Deserialize, Serialize};

/// The default of [`crate::Config::known_for`], which is as long as a job lasts by default.
pub const KNOWN_FOR_DEFAULT: Duration = Duration::from_secs(7 * 86_400);
/// The default in a region that may lose all its nodes, because most of its offline nodes never return.
pub(crate) const KNOWN_FOR_IF_DISPOSABLE: Duration = Duration::from_secs(86_400);
/// Limit on [`crate::Config::known_for`]. The list remembers no node for longer.
pub const KNOWN_FOR_MAX: Duration = Duration::from_secs(30 * 86_400);

/// The *known* nodes of our region: those that were connected within [`crate::Config::known_for`], and are
/// not dismissed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeSummary {
    /// The collectives that the readings look for.
    pub collectives: BTreeMap<Collective, CollectiveSummary>,
    /// The number of nodes that are connected, and have announced no stop.
    pub connected: u64,
    /// The number of nodes that are not connected, and have announced no stop.
    pub vanished: u64,
    /// The number of nodes that have announced their stop.
    pub stopped: u64,
    /// True if the region may have nodes that the list lacks.
    pub is_partial: bool,
    /// True if the gateway has just started, so that its siblings may know of further stops.
    pub is_starting: bool,
    /// True if there is a server that no gateway reads now. Its nodes count as they were last seen.
    pub has_unread_server: bool,
}

/// The known nodes of one collective.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CollectiveSummary {
    /// All of them.
    pub all: Tally,
    /// Those with each agent. Limit: [`Self::AGENTS_MAX`]; further agents have no tally.
    pub by_agent: BTreeMap<Agent, Tally>,
    /// Those whose agents are unknown.
    pub with_unknown_agents: Tally,
}

impl NodeSummary {
    /// Returns the known nodes in a scope, or `None` if the list cannot tell which should answer.
    #[must_use]
    pub fn tally(&self, scope: &Scope) -> Option<Tally> {
        let nodes = self.collectives.get(&scope.collective)?;
        let tally = match &scope.agent {
            Some(agent) => nodes.with_agent(agent)?,
            None => nodes.all,
        };
        Some(Tally { is_partial: self.is_partial, ..tally })
    }
}

impl CollectiveSummary {
    /// Limit on the agents, whose names the nodes choose.
    pub const AGENTS_MAX: usize = 1024;

    /// Adds nodes that have these agents, or unknown ones.
    pub fn add(&mut self, nodes: Tally, agents: Option<&[Agent]>) {
        self.all = sum(self.all, nodes);
        let Some(agents) = agents else {
            self.with_unknown_agents = sum(self.with_unknown_agents, nodes);
            return;
        };
        for agent in agents {
            if let Some(tally) = self.by_agent.get_mut(agent) {
                *tally = sum(*tally, nodes);
            } else if self.by_agent.len() < Self::AGENTS_MAX {
                self.by_agent.insert(agent.clone(), nodes);
            }
        }
    }

    fn with_agent(&self, agent: &Agent) -> Option<Tally> {
        let has_all_agents = self.by_agent.len() < Self::AGENTS_MAX;
        let certain = self.by_agent.get(agent).copied().or(has_all_agents.then(Tally::default))?;
        // An absent node may have had any agent. A connected one would wrongly count as silent.
        let uncertain = self.with_unknown_agents;
        (uncertain.connected() == 0).then(|| sum(certain, uncertain))
    }
}

fn sum(first: Tally, second: Tally) -> Tally {
    Tally { known: first.known.merged(second.known), absent: first.absent + second.absent, ..first }
}
