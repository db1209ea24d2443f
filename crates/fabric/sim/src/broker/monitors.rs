//! The monitoring ports of a broker's servers.
//!
//! If each gateway of a region has only the monitor of its own server, the nodes are spread over these
//! servers. Otherwise, one server represents the whole cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{IdentityHash, Now};
use antiphon_node_list::{FoundNode, NodeList, Reading, ServerGlance};
use antiphon_wire::{Agent, Collective, Identity, Subject};

use super::{Broker, SEARCHED_AGENT};
use crate::{process::BEGIN, world::Slot};

/// The state of the servers that only their monitors show.
#[derive(Debug, Default)]
pub(crate) struct Monitors {
    /// The gateway on the machine of each server. Empty if all gateways have all monitors.
    pub(crate) machines: Vec<Slot>,
    /// The time of the servers' last start, which gives them new ids.
    pub(crate) started: Duration,
    /// The time at which a reading has first shown each node that the region can still know.
    pub(crate) first_read: BTreeMap<Identity, Duration>,
}

impl Monitors {
    /// Returns true if each gateway reads only one of several servers.
    pub(crate) fn are_shared(&self) -> bool {
        self.machines.len() > 1
    }

    /// Returns true if a gateway has the monitor of a node's server.
    pub(super) fn shows(&self, slot: Slot, node: &Identity) -> bool {
        !self.are_shared()
            || IdentityHash::of(node.as_str()).0 % self.machines.len() as u64
                == self.server_of(slot) as u64
    }

    /// Returns the id of a gateway's server.
    pub(crate) fn id_of(&self, slot: Slot) -> String {
        self.id(self.server_of(slot))
    }

    /// Returns a number that differs for each connection of each node.
    fn connection(&self, node: &Identity, since: Duration) -> u64 {
        IdentityHash::of(&format!("{node} {:?}", self.started.max(since))).0
    }

    fn server_of(&self, slot: Slot) -> usize {
        self.machines.iter().position(|machine| *machine == slot).unwrap_or_default()
    }

    fn id(&self, server: usize) -> String {
        format!("N{server}-{}", self.started.as_millis())
    }
}

impl Broker {
    /// Marks these nodes as never read. That includes connected ones, which may leave before the next reading.
    pub(crate) fn forget_nodes(&mut self, names: &BTreeSet<&str>) {
        self.monitors.first_read.retain(|node, _| !names.contains(node.as_str()));
    }

    /// Returns the state of a gateway's server, if its monitor answers.
    pub(crate) fn glance(&self, slot: Slot) -> Option<ServerGlance> {
        let monitors = &self.monitors;
        let own = monitors.server_of(slot);
        let others = (0..monitors.machines.len()).filter(|server| *server != own);
        self.monitored.then(|| ServerGlance {
            id: monitors.id(own),
            routes: others.map(|server| monitors.id(server)).collect(),
            connections: self.nodes.iter().filter(|node| monitors.shows(slot, node)).count() as u64,
            accepted: self.nodes.changes,
            subscriptions: self.joined.len() as u64,
        })
    }

    /// Makes a reading for the list of a gateway, whose clocks show `clocks` at the time `now`.
    pub(crate) fn read_nodes(&mut self, reader: ListReader<'_>, clocks: Now, now: Duration) {
        let ListReader { slot, list, collectives, server_name } = reader;
        let server = self.glance(slot);
        let agents: BTreeSet<Agent> =
            self.agents.iter().filter_map(|name| name.parse().ok()).collect();
        let fewer =
            agents.iter().filter(|agent| agent.as_str() != SEARCHED_AGENT).cloned().collect();
        list.begin(clocks);
        if let Some(server) = &server {
            for (node, since) in &self.nodes.since {
                if !self.monitors.shows(slot, node) {
                    continue;
                }
                self.monitors.first_read.entry(node.clone()).or_insert(now);
                list.found(&FoundNode {
                    name: node.as_str(),
                    server: server_name,
                    server_id: &server.id,
                    connection: self.monitors.connection(node, *since),
                    since: BEGIN + self.monitors.started.max(*since),
                    collectives,
                    agents: if self.nodes.without_agent.contains(node) { &fewer } else { &agents },
                });
            }
        }
        let reading = Reading {
            failure: server.is_none().then(|| "no answer".to_owned()),
            servers: server.into_iter().collect(),
            collectives: collectives.clone(),
            has_bridges: !self.joined.is_empty(),
            cost: Duration::ZERO,
        };
        list.end(reading, clocks);
    }

    /// Returns the connections that subscribe to a subject on a gateway's server.
    pub(crate) fn subscribers(&self, slot: Slot, subject: &Subject) -> Vec<u64> {
        let subscribes = |node: &Identity| {
            if let Subject::Broadcast { agent, .. } = subject {
                agent.as_str() != SEARCHED_AGENT || !self.nodes.without_agent.contains(node)
            } else {
                matches!(subject, Subject::Service { agent, .. } if self.services.contains(agent))
            }
        };
        let nodes = self.nodes.since.iter();
        let shown = nodes.filter(|(node, _)| self.monitors.shows(slot, node) && subscribes(node));
        shown.map(|(node, since)| self.monitors.connection(node, *since)).collect()
    }

    /// Returns the name of a gateway's server in a broker with this name.
    pub(crate) fn server_name(&self, slot: Slot, broker: &str) -> String {
        if self.monitors.are_shared() {
            format!("{broker}-{}", self.monitors.server_of(slot))
        } else {
            broker.to_owned()
        }
    }
}

/// A gateway that reads its monitors.
pub(crate) struct ListReader<'a> {
    pub(crate) slot: Slot,
    pub(crate) list: &'a mut NodeList,
    pub(crate) collectives: &'a BTreeSet<Collective>,
    pub(crate) server_name: &'a str,
}
