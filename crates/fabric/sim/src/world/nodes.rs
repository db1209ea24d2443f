//! Changes to the nodes and the broker cluster of a region.

use std::{collections::BTreeSet, time::Duration};

use antiphon_core::RegionId;
use antiphon_wire::{Agent, Identity};

use super::{Slot, World};
use crate::broker::Apart;

/// The time until all gateways know the hints of a region.
const SPREADING: Duration = Duration::from_secs(4);

/// The time that hints may need on a bad line, beyond that after which they should show a node.
const SLOW_SPREADING: Duration = Duration::from_secs(6);

/// The announcement of a node when it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Startup {
    /// The node publishes a startup event, as Choria's server does.
    Announced,
    /// The node does not announce itself.
    Silent,
}

impl World {
    /// Sets the service agents that all nodes of a region run.
    pub fn set_services(&mut self, region: &RegionId, services: BTreeSet<Agent>) {
        self.watch.serves(region, &services);
        if let Some(broker) = self.brokers.get_mut(region) {
            broker.services = services;
        }
    }

    /// Makes all filters so small that they match many names by chance.
    pub fn use_small_filters(&mut self) {
        self.has_small_filters = true;
    }

    /// Stops the service agents of a region's nodes. They unsubscribe, and no connection closes.
    pub fn stop_services(&mut self, region: &RegionId) {
        self.set_services(region, BTreeSet::new());
    }

    /// Disconnects a node from its broker, or connects it again without a startup event.
    pub fn set_disconnected(&mut self, node: &Identity, disconnected: bool) {
        let Some(region) = self.watch.region_of(node).cloned() else { return };
        let Some(broker) = self.brokers.get_mut(&region) else { return };
        if disconnected {
            broker.disconnect_node(node, self.now);
            self.watch.node_left(node, self.now);
        } else {
            broker.nodes.add(node.clone(), self.now);
        }
        self.watch.connected(node, if disconnected { Duration::MAX } else { self.now });
    }

    /// Sets whether a node lacks the agent that searches look for, in whichever region it runs.
    pub fn set_without_agent(&mut self, node: &Identity, lacks: bool) {
        for broker in self.brokers.values_mut() {
            broker.nodes.set_without_agent(node, lacks);
        }
        self.watch.has_agent(node, if lacks { Duration::MAX } else { self.now });
    }

    /// Sets whether a node answers as late as a search allows, in whichever region it runs.
    pub fn set_slow_node(&mut self, node: &Identity, is_slow: bool) {
        for slow in self.brokers.values_mut().map(|broker| &mut broker.nodes.slow) {
            if is_slow {
                slow.insert(node.clone());
            } else {
                slow.remove(node);
            }
        }
    }

    /// Sets whether the monitoring port of a region's broker answers.
    pub fn set_monitored(&mut self, region: &RegionId, monitored: bool) {
        if !monitored {
            self.watch.is_blind(region);
        }
        if let Some(broker) = self.brokers.get_mut(region) {
            broker.monitored = monitored;
        }
    }

    /// Moves a node to another region. Earlier requests to it may be lost.
    pub fn move_node(&mut self, node: &Identity, to: &RegionId, startup: Startup) {
        let Some(from) = self.watch.region_of(node).filter(|from| *from != to).cloned() else {
            return; // The node does not exist, or is already there.
        };
        for broker in self.brokers.values_mut() {
            broker.disconnect_node(node, self.now);
            broker.apart.nodes.remove(node);
        }
        let found_from = self.now + self.time_to_find(to, startup);
        if self.watch.nodes_of(&from) == 1 {
            self.watch.unsettled(&from, self.now + self.time_to_find(&from, Startup::Silent));
        }
        if self.watch.nodes_of(to) == 0 {
            // A startup event names the node but not its services.
            self.watch.unsettled(to, self.now + self.time_to_find(to, Startup::Silent));
        }
        // The startup event may be lost in a fault, and the previous region still lists the node.
        let must_get_from = self.now + self.time_to_find(to, Startup::Silent) + SLOW_SPREADING;
        self.watch.expect_deliveries(node, must_get_from);
        let Some(broker) = self.brokers.get_mut(to) else { return };
        broker.nodes.add(node.clone(), self.now);
        self.watch.moved(self.now, node, to, found_from);
        if startup == Startup::Announced {
            self.announce_start(to, node);
        }
    }

    /// Starts or stops a second node with the same name in another region.
    pub fn set_duplicate_node(&mut self, node: &Identity, region: &RegionId, there: bool) {
        let Some(broker) = self.brokers.get_mut(region) else { return };
        broker.disconnect_node(node, self.now);
        if there {
            broker.nodes.add(node.clone(), self.now);
            self.watch.add_duplicate(node);
        }
    }

    /// Sets whether the clients of a region ignore their messages. The broker then discards these
    /// messages.
    pub fn set_deaf(&mut self, region: &RegionId, deaf: bool) {
        if let Some(broker) = self.brokers.get_mut(region) {
            broker.deaf = deaf;
        }
        self.interrupt_searches(region);
    }

    /// Returns the time after which a new node must be found in a region. If the node does not
    /// announce itself, this includes two polls of the subscription lists, unless the region cannot
    /// read them.
    fn time_to_find(&self, region: &RegionId, startup: Startup) -> Duration {
        let configs = self.slots().map(|slot| self.config(slot));
        let reads = configs.filter(|config| config.region == *region && config.hints.monitors);
        let poll = reads.map(|config| config.hints.poll).max().unwrap_or_default();
        match startup {
            Startup::Announced => SPREADING,
            Startup::Silent => poll * 2 + SPREADING,
        }
    }

    /// Splits the cluster of a region. These gateways and the last `nodes` nodes are separated from
    /// the rest and from the clients. Without any, the cluster is whole again.
    pub fn split_broker(&mut self, region: &RegionId, gateways: &[Slot], nodes: usize) {
        let Some(broker) = self.brokers.get_mut(region) else { return };
        let nodes = broker.nodes.iter().rev().take(nodes).cloned().collect();
        let apart = Apart { gateways: gateways.iter().copied().collect(), nodes };
        let whole_from = if apart == Apart::default() { self.now } else { Duration::MAX };
        broker.apart = apart;
        self.watch.cluster_is_whole(region, whole_from);
        self.watch.may_alarm("two-clusters");
    }
}
