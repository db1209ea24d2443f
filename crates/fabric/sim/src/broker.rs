//! A virtual broker, with the connections, subscriptions, queue groups and nodes of one region.

mod monitors;
mod servers;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_core::{
    CollectiveInterest, IdentityHash, Interest, InterestRead, RegionId, SubscriptionId,
};
use antiphon_wire::{Agent, Collective, Identity, Subject};

pub(crate) use self::monitors::ListReader;
use self::{monitors::Monitors, servers::UsedServers};
use crate::{chance::Chance, world::Slot};

/// The default one-way delay between a broker and its gateways, nodes and clients.
const NEAR: Duration = Duration::from_micros(200);

/// The agent that searches look for.
pub(crate) const SEARCHED_AGENT: &str = "puppet";

/// The id of a gateway's connection to its broker. Each reconnect creates a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionId(pub(crate) u64);

/// The broker of one region.
#[derive(Debug)]
pub(crate) struct Broker {
    pub(crate) up: bool,
    /// The one-way delay between the broker and its nodes and clients.
    pub(crate) delay: Duration,
    /// The minimum and the maximum one-way delay between the broker and a gateway.
    pub(crate) path: (Duration, Duration),
    /// The minimum and the maximum response time of a node.
    pub(crate) answer: (Duration, Duration),
    /// The size of a node's answer, in bytes.
    pub(crate) answer_bytes: usize,
    /// The maximum payload, in bytes.
    pub(crate) max_payload: u64,
    /// The nodes. All are in every collective, and most run every agent.
    pub(crate) nodes: Nodes,
    /// The nodes that have lost their connection when the broker stopped, and try to return.
    pub(crate) reconnecting: BTreeSet<Identity>,
    /// The agents that the monitoring port lists.
    pub(crate) agents: Vec<&'static str>,
    /// The service agents that all nodes run, as one queue group for each agent.
    pub(crate) services: BTreeSet<Agent>,
    /// When a connection with each service last closed.
    services_left: BTreeMap<Agent, Duration>,
    /// The gateways and nodes that are separated from the rest. Their servers have lost the other
    /// servers of the cluster, or belong to a second cluster with the same region name.
    pub(crate) apart: Apart,
    /// The regions whose brokers are joined directly with this one, through NATS.
    pub(crate) joined: BTreeSet<RegionId>,
    /// True if the clients do not read their messages.
    pub(crate) deaf: bool,
    /// True if the monitoring port answers.
    pub(crate) monitored: bool,
    pub(crate) monitors: Monitors,
    /// The subject patterns on which gateways may not publish.
    pub(crate) denied: BTreeSet<String>,
    connections: BTreeMap<Slot, Connection>,
    /// The connections of gateways that have died unnoticed, the oldest first.
    dead: Vec<(Slot, Connection)>,
    last_connection: u64,
}

#[derive(Debug)]
struct Connection {
    id: ConnectionId,
    servers: UsedServers,
    subscriptions: BTreeMap<SubscriptionId, Subscription>,
}

#[derive(Debug)]
struct Subscription {
    subject: String,
    group: Option<String>,
}

/// The nodes of a region, in the order in which they were added.
#[derive(Debug, Default)]
pub(crate) struct Nodes {
    all: Vec<Identity>,
    /// The time at which each has connected.
    since: BTreeMap<Identity, Duration>,
    /// Those that lack the [`SEARCHED_AGENT`].
    without_agent: BTreeSet<Identity>,
    /// Those that answer as late as a search allows.
    pub(crate) slow: BTreeSet<Identity>,
    /// The number of times that one has connected, disconnected or changed its agents.
    pub(crate) changes: u64,
}

/// The gateways and nodes on the separated side of a split cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Apart {
    pub(crate) gateways: BTreeSet<Slot>,
    pub(crate) nodes: BTreeSet<Identity>,
}

/// A side of a broker's cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Side {
    /// The side with the clients. If the cluster is not split, this is all of it.
    #[default]
    Main,
    /// The separated side.
    Apart,
}

/// A subscription of a gateway that receives a message.
pub(crate) type Receiver = (Slot, ConnectionId, SubscriptionId);

/// The subscriptions of gateways that receive a message.
#[derive(Debug, Default)]
pub(crate) struct Receivers {
    /// The matching subscriptions that belong to no queue group.
    pub(crate) plain: Vec<Receiver>,
    /// The members of each matching queue group.
    pub(crate) groups: BTreeMap<String, Vec<Receiver>>,
}

impl Broker {
    pub(crate) fn new(nodes: Vec<Identity>) -> Self {
        Self {
            up: true,
            delay: NEAR,
            path: (NEAR, NEAR),
            answer: (Duration::from_millis(1), Duration::from_millis(5)),
            answer_bytes: 4,
            max_payload: 1 << 20,
            nodes: Nodes::new(nodes),
            reconnecting: BTreeSet::new(),
            agents: vec!["discovery", "rpcutil"],
            services: BTreeSet::new(),
            services_left: BTreeMap::new(),
            apart: Apart::default(),
            joined: BTreeSet::new(),
            deaf: false,
            monitored: true,
            monitors: Monitors::default(),
            denied: BTreeSet::new(),
            connections: BTreeMap::new(),
            dead: Vec::new(),
            last_connection: 0,
        }
    }

    pub(crate) fn connect(&mut self, slot: Slot) -> ConnectionId {
        self.last_connection += 1;
        let id = ConnectionId(self.last_connection);
        let servers = UsedServers::of(slot);
        self.connections.insert(slot, Connection { id, servers, subscriptions: BTreeMap::new() });
        id
    }

    pub(crate) fn disconnect(&mut self, slot: Slot) {
        self.connections.remove(&slot);
    }

    /// Keeps the subscriptions of a connection that is no longer read. Returns its id, if there is one.
    pub(crate) fn keep_dead(&mut self, slot: Slot) -> Option<ConnectionId> {
        let connection = self.connections.remove(&slot)?;
        let id = connection.id;
        self.dead.push((slot, connection));
        Some(id)
    }

    pub(crate) fn drop_dead(&mut self, id: ConnectionId) {
        self.dead.retain(|(_, connection)| connection.id != id);
    }

    /// Ends the dead connections and those of the nodes. Returns these nodes, which now reconnect.
    pub(crate) fn lose_connections(&mut self) -> Vec<Identity> {
        self.dead.clear();
        self.nodes.since.clear();
        self.nodes.changes += 1;
        self.reconnecting.extend(self.nodes.all.iter().cloned());
        std::mem::take(&mut self.nodes.all)
    }

    /// Returns the host of each dead connection.
    pub(crate) fn dead(&self) -> Vec<Slot> {
        self.dead.iter().map(|(slot, _)| *slot).collect()
    }

    pub(crate) fn connected(&self) -> Vec<Slot> {
        self.connections.keys().copied().collect()
    }

    pub(crate) fn has(&self, slot: Slot, id: ConnectionId) -> bool {
        self.connections.get(&slot).is_some_and(|connection| connection.id == id)
    }

    pub(crate) fn subscribe(
        &mut self,
        slot: Slot,
        id: SubscriptionId,
        subject: String,
        group: Option<String>,
    ) {
        if let Some(connection) = self.connections.get_mut(&slot) {
            connection.subscriptions.insert(id, Subscription { subject, group });
        }
    }

    pub(crate) fn unsubscribe(&mut self, slot: Slot, id: SubscriptionId) {
        if let Some(connection) = self.connections.get_mut(&slot) {
            connection.subscriptions.remove(&id);
        }
    }

    pub(crate) fn denies(&self, subject: &str) -> bool {
        self.denied.iter().any(|pattern| matches(pattern, subject))
    }

    /// Returns the side to which a gateway is connected.
    pub(crate) fn side(&self, slot: Slot) -> Side {
        if self.apart.gateways.contains(&slot) { Side::Apart } else { Side::Main }
    }

    /// Returns the side to which a node is connected.
    pub(crate) fn side_of_node(&self, node: &Identity) -> Side {
        if self.apart.nodes.contains(node) { Side::Apart } else { Side::Main }
    }

    fn is_split(&self) -> bool {
        self.apart != Apart::default()
    }

    /// Returns the subscriptions of gateways to a subject, on one side of this broker.
    pub(crate) fn receivers(&self, side: Side, subject: &str) -> Receivers {
        let mut receivers = Receivers::default();
        let dead = self.dead.iter().map(|(slot, connection)| (slot, connection));
        let connections =
            self.connections.iter().chain(dead).filter(|(slot, _)| self.side(**slot) == side);
        for (slot, connection) in connections {
            for (id, subscription) in &connection.subscriptions {
                if !matches(&subscription.subject, subject) {
                    continue;
                }
                let receiver = (*slot, connection.id, *id);
                match &subscription.group {
                    Some(group) => {
                        receivers.groups.entry(group.clone()).or_default().push(receiver);
                    }
                    None => receivers.plain.push(receiver),
                }
            }
        }
        receivers
    }

    /// Returns the subscriptions of the nodes, as the monitoring ports of a gateway report them.
    pub(crate) fn read_interest(
        &self,
        slot: Slot,
        collectives: &BTreeSet<Collective>,
        names: &BTreeSet<IdentityHash>,
    ) -> InterestRead {
        if !self.monitored {
            return InterestRead { problem: "no answer".to_owned(), ..InterestRead::default() };
        }
        let here = self.nodes.iter().filter(|node| self.is_shown(slot, node));
        let mut identities: Vec<IdentityHash> =
            here.map(|node| IdentityHash::of(node.as_str())).collect();
        identities.sort_unstable();
        let here = self.nodes.iter().filter(|node| self.is_shown(slot, node));
        let named = here.map(|node| node.as_str());
        let named = named.filter(|name| names.contains(&IdentityHash::of(name)));
        let agents: Vec<Agent> =
            self.agents.iter().filter_map(|name| Agent::try_from(*name).ok()).collect();
        let services: Vec<Agent> = self.services.iter().cloned().collect();
        // Without nodes, there are no subscriptions for agents or services either.
        let held = collectives.iter().filter(|_| !identities.is_empty());
        let found = |collective: &Collective| CollectiveInterest {
            collective: collective.clone(),
            identities: identities.clone(),
            agents: agents.clone(),
            services: services.clone(),
        };
        InterestRead {
            // Servers that are joined with this one, or that were lost, have further subscriptions
            // that cannot be read here.
            complete: self.is_shown_whole(),
            is_share: self.monitors.are_shared(),
            servers: 1,
            collectives: held.map(found).collect(),
            problem: String::new(),
            names: named.map(str::to_owned).collect(),
        }
    }

    /// Returns whether a node subscribes to exactly this subject, if the monitors of a gateway show that.
    pub(crate) fn interest_in(&self, slot: Slot, subject: &str, now: Duration) -> Interest {
        let has_left = match Subject::parse(subject) {
            Ok(Subject::Service { agent, .. }) => {
                self.services_left.get(&agent).is_some_and(|at| now <= *at + Interest::LEFT_TIME)
            }
            Ok(_) | Err(_) => false,
        };
        let is_whole = self.is_shown_whole();
        let mut nodes = self.nodes_for(self.side(slot), subject);
        nodes.retain(|node| self.is_shown(slot, node));
        match (self.monitored, nodes.is_empty()) {
            (true, true) if is_whole && has_left => Interest::Left,
            (true, true) if is_whole => Interest::Absent,
            (true, false) => Interest::Present,
            (true | false, _) => Interest::Unknown,
        }
    }

    fn is_shown(&self, slot: Slot, node: &Identity) -> bool {
        self.side_of_node(node) == self.side(slot) && self.monitors.shows(slot, node)
    }

    fn is_shown_whole(&self) -> bool {
        self.joined.is_empty() && !self.is_split() && !self.monitors.are_shared()
    }

    /// Disconnects a node, if it is connected.
    pub(crate) fn disconnect_node(&mut self, node: &Identity, now: Duration) {
        self.reconnecting.remove(node);
        if self.nodes.has(node) {
            self.nodes.remove(node);
            self.services_left.extend(self.services.iter().map(|agent| (agent.clone(), now)));
        }
    }

    /// Returns the nodes on this side that subscribe to a subject. Only one of them gets a request
    /// for a service.
    pub(crate) fn nodes_for(&self, side: Side, subject: &str) -> Vec<Identity> {
        let here = self.nodes.iter().filter(|node| self.side_of_node(node) == side);
        match Subject::parse(subject) {
            Ok(Subject::Broadcast { .. }) => here.cloned().collect(),
            Ok(Subject::Node { identity, .. }) => {
                let listens = self.nodes.has(&identity) && self.side_of_node(&identity) == side;
                listens.then_some(identity).into_iter().collect()
            }
            Ok(Subject::Service { agent, .. }) if self.services.contains(&agent) => {
                here.cloned().collect()
            }
            Ok(
                Subject::Service { .. }
                | Subject::Reply(_)
                | Subject::FederationRequest { .. }
                | Subject::FederationReply { .. }
                | Subject::Lifecycle { .. }
                | Subject::Other(_),
            )
            | Err(_) => Vec::new(),
        }
    }
}

impl Nodes {
    fn new(all: Vec<Identity>) -> Self {
        Self {
            since: all.iter().map(|node| (node.clone(), Duration::ZERO)).collect(),
            all,
            ..Self::default()
        }
    }

    pub(crate) fn has(&self, node: &Identity) -> bool {
        self.since.contains_key(node)
    }

    /// Returns true if a node has been connected since this time.
    pub(crate) fn has_had_since(&self, node: &Identity, time: Duration) -> bool {
        self.since.get(node).is_some_and(|since| *since <= time)
    }

    pub(crate) fn lacks_agent(&self, node: &Identity) -> bool {
        self.without_agent.contains(node)
    }

    /// Stops or starts the [`SEARCHED_AGENT`] of a node, which keeps its connection.
    pub(crate) fn set_without_agent(&mut self, node: &Identity, lacks: bool) {
        if lacks {
            self.without_agent.insert(node.clone());
        } else {
            self.without_agent.remove(node);
        }
        self.changes += 1;
    }

    /// Adds a node, unless it exists already.
    pub(crate) fn add(&mut self, node: Identity, now: Duration) {
        if !self.has(&node) {
            self.since.insert(node.clone(), now);
            self.changes += 1;
            self.all.push(node);
        }
    }

    pub(crate) fn remove(&mut self, node: &Identity) {
        if self.since.remove(node).is_some() {
            self.all.retain(|known| known != node);
            self.changes += 1;
        }
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &Identity> {
        self.all.iter()
    }
}

impl Receivers {
    /// Returns one random member of each queue group, and all subscriptions without a group.
    pub(crate) fn choose(self, chance: &mut Chance) -> Vec<Receiver> {
        let mut chosen = self.plain;
        chosen.extend(self.groups.values().filter_map(|group| chance.pick(group)).copied());
        chosen
    }

    /// Returns the receivers for a message that another broker has already delivered to the groups
    /// in `nearer`. NATS prefers nearby members of a queue group, so these groups are removed.
    pub(crate) fn beyond(mut self, nearer: &BTreeSet<String>) -> Self {
        self.groups.retain(|group, _| !nearer.contains(group));
        self
    }
}

/// Returns true for requests to a service. The nodes that offer it are a queue group.
pub(crate) fn is_for_service(subject: &str) -> bool {
    subject.contains(".broadcast.service.")
}

/// Returns true if a subject matches a NATS pattern: `*` matches one token, and a final `>` matches
/// one or more.
fn matches(pattern: &str, subject: &str) -> bool {
    let mut tokens = subject.split('.');
    for want in pattern.split('.') {
        match (want, tokens.next()) {
            (">", Some(_)) => return true,
            ("*", Some(_)) => {}
            (want, Some(token)) if want == token => {}
            (_, _) => return false,
        }
    }
    tokens.next().is_none()
}
