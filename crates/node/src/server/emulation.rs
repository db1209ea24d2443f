//! Many nodes from one configuration, to test large fleets.

use std::num::NonZeroUsize;

use antiphon_wire::Identity;

use super::StartError;
use crate::config::{NodeConfig, SecurityConfig};

/// The default number of nodes on one connection.
const NODES_PER_CONNECTION: usize = 50;

/// The size of an emulated fleet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Emulation {
    /// The number of nodes.
    pub nodes: NonZeroUsize,
    /// The number of connections that they share. `None` means one for every 50 nodes.
    pub connections: Option<NonZeroUsize>,
}

impl Emulation {
    /// Creates the configurations of the nodes. They differ in their names: `n1.example.net`
    /// becomes `n1-1.example.net` and so on.
    ///
    /// Only the first node writes a status file. All run copies of a request, so that tests see them.
    pub(super) fn configs(&self, config: &NodeConfig) -> Result<Vec<NodeConfig>, StartError> {
        let refused = |reason| {
            let identity = config.identity.to_string();
            StartError::Emulation { identity, reason }
        };
        if matches!(config.security, SecurityConfig::V2(_)) {
            return Err(refused(
                "only v1 nodes can be emulated, because a token belongs to one node",
            ));
        }
        let too_long = |_| refused("the names would be too long");
        let named = (1..=self.nodes.get()).map(|number| {
            let mut node = config.clone();
            node.identity = numbered(config.identity.as_str(), number).map_err(too_long)?;
            node.items.insert("identity".to_owned(), node.identity.to_string());
            node.run_copies = true;
            if number > 1 {
                node.status_file = None;
            }
            node.agents.jobs = Some(node.agents.jobs_folder().join(node.identity.as_str()));
            if let Some(tasks) = &mut node.agents.tasks {
                // Requests reach several nodes with the same id, so each node needs its own spool.
                // The nodes share the cache for downloads.
                tasks.spool.push(node.identity.as_str());
            }
            Ok(node)
        });
        named.collect()
    }

    pub(super) fn nodes_per_connection(&self) -> usize {
        match self.connections {
            Some(connections) => self.nodes.get().div_ceil(connections.get()),
            None => NODES_PER_CONNECTION,
        }
    }
}

fn numbered(identity: &str, number: usize) -> Result<Identity, antiphon_wire::IdError> {
    match identity.split_once('.') {
        Some((host, domain)) => Identity::try_from(format!("{host}-{number}.{domain}")),
        None => Identity::try_from(format!("{identity}-{number}")),
    }
}
