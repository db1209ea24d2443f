//! The servers of a broker's cluster, and the moves of gateways between them.
//!
//! As with nats-server, the other servers learn late that the last member of a queue group has left
//! a server. Until then, they may send the group's share of a message there. That server passes it
//! on to one with another member, which delivers the message again to all its nodes.
//!
//! Only messages of the gateway that has moved are delivered again here, because gateways cannot
//! prevent it for the messages of others.

use std::time::Duration;

use antiphon_wire::Identity;

use super::{Broker, is_for_service};
use crate::{chance::Chance, world::Slot};

/// The number of servers in a cluster. Gateways and nodes are spread over them.
const SERVERS: usize = 3;

/// The time after which the other servers know that a gateway has left its queue groups.
const ROUTE_DELAY: Duration = Duration::from_millis(50);

/// The servers that a gateway uses, as indexes.
#[derive(Clone, Copy, Debug)]
pub(super) struct UsedServers {
    /// The server with its subscriptions.
    subscribed: usize,
    /// The server on which it publishes.
    publishes: usize,
    /// The server with its earlier subscriptions, and when it left that one.
    left: Option<(usize, Duration)>,
}

impl UsedServers {
    /// Returns the server of a new connection.
    pub(super) fn of(slot: Slot) -> Self {
        let server = slot.0 % SERVERS;
        Self { subscribed: server, publishes: server, left: None }
    }

    /// Returns the server that the gateway has left, if the one on which it publishes does not know
    /// that yet.
    fn left_unnoticed(&self, now: Duration) -> Option<usize> {
        let (server, at) = self.left?;
        (server != self.publishes && now < at + ROUTE_DELAY).then_some(server)
    }
}

impl Broker {
    /// Moves the subscriptions of a gateway to the next server. The gateway continues to publish on
    /// the old one.
    pub(crate) fn move_subscriptions(&mut self, slot: Slot, now: Duration) {
        if let Some(connection) = self.connections.get_mut(&slot) {
            let servers = &mut connection.servers;
            servers.left = Some((servers.subscribed, now));
            servers.subscribed = (servers.subscribed + 1) % SERVERS;
        }
    }

    /// Makes a gateway publish on the server with its subscriptions. Returns the index of the
    /// server, or `None` if the gateway is not connected.
    pub(crate) fn move_publications(&mut self, slot: Slot) -> Option<usize> {
        let servers = &mut self.connections.get_mut(&slot)?.servers;
        servers.publishes = servers.subscribed;
        Some(servers.publishes)
    }

    /// Returns the nodes that receive a message of a gateway a second time.
    pub(crate) fn nodes_reached_again(
        &self,
        slot: Slot,
        subject: &str,
        now: Duration,
        chance: &mut Chance,
    ) -> Vec<Identity> {
        let left = self
            .connections
            .get(&slot)
            .and_then(|connection| connection.servers.left_unnoticed(now));
        let Some(left) = left.filter(|_| !is_for_service(subject)) else { return Vec::new() };
        let side = self.side(slot);
        let again = self.receivers(side, subject).groups.values().find_map(|members| {
            let is_member = members.iter().any(|(member, ..)| *member == slot);
            let members = members.iter().filter_map(|(member, ..)| self.connections.get(member));
            let servers: Vec<usize> = members.map(|member| member.servers.subscribed).collect();
            let is_last = is_member && !servers.contains(&left);
            // The share goes to one of the members, or to the server that the last one has left.
            let is_passed_on = is_last && chance.below(servers.len() + 1) == 0;
            servers.first().copied().filter(|_| is_passed_on)
        });
        let Some(again) = again else { return Vec::new() };
        let subscribed = self.nodes_for(side, subject);
        let on_server = self.nodes.iter().skip(again).step_by(SERVERS);
        on_server.filter(|node| subscribed.contains(node)).cloned().collect()
    }
}
