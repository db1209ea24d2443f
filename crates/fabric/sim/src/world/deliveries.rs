//! Delivery of messages to the subscribers of brokers: gateways, nodes and clients.

use std::{collections::BTreeSet, time::Duration};

use antiphon_core::{Beacon, Event, FromBroker, RegionId};
use antiphon_wire::Identity;
use bytes::Bytes;

use super::{QueuedEvent, Slot, World};
use crate::{
    broker::{Receiver, Side, is_for_service},
    message,
};

/// The response time of a slow node. A search still has to find it.
const SLOW_RESPONSE: Duration = Duration::from_millis(900);

/// A reply that a node is about to send.
#[derive(Debug)]
pub(crate) struct NodeAnswer {
    region: RegionId,
    node: Identity,
    request: Bytes,
    /// The time at which the node got the request.
    got: Duration,
}

/// A message at a broker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Message<'a> {
    pub(super) side: Side,
    pub(super) subject: &'a str,
    pub(super) mark: Option<&'a str>,
    pub(super) payload: &'a Bytes,
}

impl World {
    pub(super) fn node_answers(&mut self, answer: &NodeAnswer) {
        let NodeAnswer { region, node, request, got } = answer;
        let unix = self.now().unix;
        let usual = self.brokers.get(region).map_or(4, |broker| broker.answer_bytes);
        let bytes = |number: Option<u64>| {
            number.and_then(|number| self.watch.request(number)?.answer_bytes).unwrap_or(usual)
        };
        if let Some((payload, subject)) = message::node_reply(node.as_str(), request, unix, bytes) {
            let broker = self.brokers.get(region).filter(|broker| broker.up);
            if broker.is_some_and(|broker| broker.nodes.has_had_since(node, *got))
                && let Some(number) = message::request_number(request)
                && (!self.agent_searches.contains(&number) || self.watch.has_kept_agent(node, *got))
            {
                self.watch.node_answered(self.now, number, region, node);
            }
            let side = self.brokers.get(region).map(|broker| broker.side_of_node(node));
            let side = side.unwrap_or_default();
            self.route(region, Message { side, subject: &subject, mark: None, payload: &payload });
        }
    }

    /// Delivers a message to the subscribers on a region's broker, and on the brokers that are
    /// joined with it.
    pub(super) fn route(&mut self, region: &RegionId, message: Message<'_>) {
        let Some(broker) = self.brokers.get(region).filter(|broker| broker.up) else { return };
        let joined: Vec<RegionId> = match message.side {
            Side::Main => broker.joined.iter().cloned().collect(),
            Side::Apart => Vec::new(),
        };
        let near = broker.receivers(message.side, message.subject);
        let groups: BTreeSet<String> = near.groups.keys().cloned().collect();
        let chosen = near.choose(&mut self.chance.brokers);
        let mut served = self.hand_out(region, message, chosen, false);
        for other in joined {
            let Some(broker) = self.brokers.get(&other).filter(|broker| broker.up) else {
                continue;
            };
            let far = broker.receivers(message.side, message.subject).beyond(&groups);
            let chosen = far.choose(&mut self.chance.brokers);
            served |= self.hand_out(&other, message, chosen, served);
        }
    }

    /// Delivers a message of a gateway to some nodes again, if the broker's servers do not know that
    /// the gateway has left one of them.
    pub(super) fn deliver_again(&mut self, slot: Slot, region: &RegionId, message: Message<'_>) {
        let Some(broker) = self.brokers.get(region) else { return };
        let Message { subject, payload, .. } = message;
        let chance = &mut self.chance.brokers;
        let nodes = broker.nodes_reached_again(slot, subject, self.now, chance);
        self.hand_to_nodes(region, nodes, payload);
    }

    /// Delivers a message on one broker. Returns true if nodes of this broker offer the requested
    /// service.
    fn hand_out(
        &mut self,
        region: &RegionId,
        message: Message<'_>,
        gateways: Vec<Receiver>,
        served: bool,
    ) -> bool {
        let Message { side, subject, payload, .. } = message;
        let read = self.brokers.get(region).is_some_and(|broker| !broker.deaf);
        if subject.contains(".reply.") && side == Side::Main && read {
            self.watch.client_got(self.now, region, subject, payload);
            self.hand_to_search(region, message);
        }
        let Some(broker) = self.brokers.get(region) else { return served };
        let mut nodes = broker.nodes_for(side, subject);
        let service = !nodes.is_empty() && is_for_service(subject);
        if service {
            // All nodes with the same service form one queue group, across all joined brokers.
            let node = self.chance.nodes.pick(&nodes).filter(|_| !served).cloned();
            nodes = node.into_iter().collect();
        }
        self.hand_to_nodes(region, nodes, payload);
        self.hand_to_gateways(gateways, message);
        service
    }

    /// Delivers a request to nodes, which answer it if they accept its caller.
    fn hand_to_nodes(&mut self, region: &RegionId, nodes: Vec<Identity>, payload: &Bytes) {
        let Some(broker) = self.brokers.get(region) else { return };
        let (delay, (min, max)) = (broker.delay, broker.answer);
        if nodes.is_empty()
            || !self.watch.trust.accepts(region, payload)
            || !self.watch.nodes_got(self.now, region, &nodes, payload)
        {
            return;
        }
        for node in nodes {
            if self.watch.bad_node.as_ref() == Some(&node) {
                self.misuse(region, &node, payload);
            }
            let Some(broker) = self.brokers.get(region) else { return };
            let asks_for_agent = |number| self.agent_searches.contains(&number);
            if broker.nodes.lacks_agent(&node)
                && message::request_number(payload).is_some_and(asks_for_agent)
            {
                continue;
            }
            let usual = self.chance.nodes.between(min, max);
            let is_slow = broker.nodes.slow.contains(&node);
            let after = delay * 2 + if is_slow { usual.max(SLOW_RESPONSE) } else { usual };
            let (region, request) = (region.clone(), payload.clone());
            let answer = Box::new(NodeAnswer { region, node, request, got: self.now });
            self.after(after, QueuedEvent::NodeAnswers(answer));
        }
    }

    pub(super) fn hand_to_gateways(&mut self, gateways: Vec<Receiver>, message: Message<'_>) {
        let Message { subject, mark, payload, .. } = message;
        for (slot, connection, subscription) in gateways {
            if self.process(slot).connection != Some(connection) {
                self.swallow(slot, connection, payload);
                continue;
            }
            let message = FromBroker {
                subject: subject.to_owned(),
                mark: mark.map(str::to_owned),
                payload: payload.clone(),
                more: false,
                subscription: Some(subscription),
            };
            let event = Box::new(Event::FromBroker(message));
            let at = self.broker_arrival(slot, 1);
            self.process_mut(slot).expect_message(at);
            self.queue.add(at, QueuedEvent::FromBroker { slot, connection, event });
        }
    }

    pub(super) fn beacon(&mut self, region: &RegionId, side: Side, subject: &str, beacon: &Beacon) {
        let Some(broker) = self.brokers.get(region) else { return };
        let joined = broker.joined.iter().filter(|_| side == Side::Main);
        let reached = std::iter::once(region).chain(joined);
        let reached =
            reached.filter_map(|id| self.brokers.get(id)).filter(|candidate| candidate.up);
        let listeners: Vec<_> =
            reached.flat_map(|broker| broker.receivers(side, subject).plain).collect();
        for (slot, connection, _) in listeners {
            self.answer(slot, connection, Event::BeaconHeard(beacon.clone()));
        }
    }
}
