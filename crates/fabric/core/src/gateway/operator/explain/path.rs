//! The path of a message to a region.

use std::{collections::BTreeSet, time::Duration};

use antiphon_wire::{EventSubject, RequestHead};
use bytes::Bytes;

use super::{Explainer, assumptions::Assumptions};
use crate::{
    Body, Creator, EndToEnd, Explanation, Frame, GatewayId, Hop, NextStep, NodeEvent, PathToRegion,
    RegionId, ReplyBody, RequestBody, Route, Target, Topology, UnitId,
    fabric::{
        database::Database,
        routes::{RoutingContext, RoutingStep, Table, next_routing_step},
    },
    gateway::message::{create::flow_of, node_events::EVENTS},
};

/// The gateway where the message enters the fabric, and the routes from there.
#[derive(Debug)]
pub(super) struct EntryPoint<'a> {
    assumptions: &'a Assumptions<'a>,
    entry: GatewayId,
    pub(super) table: Table,
}

impl<'a> EntryPoint<'a> {
    pub(super) fn new(assumptions: &'a Assumptions<'a>, explanation: &Explanation) -> Self {
        let entry = explanation.entry.clone();
        let table = assumptions.graph().table(&entry, &explanation.from);
        Self { assumptions, entry, table }
    }
}

/// The content of the frame that a message would become, without its payload.
#[derive(Clone, Debug)]
pub(super) struct SampleMessage<'a> {
    body: Body,
    reply_to: &'a str,
    prefer: Option<GatewayId>,
    lifetime: Duration,
}

impl<'a> SampleMessage<'a> {
    pub(super) fn request(head: &RequestHead, target: Target, reply_to: &'a str) -> Self {
        let body = Body::Request(RequestBody {
            request: head.id.clone(),
            collective: head.collective.to_string(),
            target,
            reply_to: reply_to.to_owned(),
            federated: None,
            payload: Bytes::new(),
        });
        Self { body, reply_to, prefer: None, lifetime: head.ttl }
    }

    pub(super) fn event(subject: EventSubject) -> Self {
        let body = Body::NodeEvent(NodeEvent { subject, payload: Bytes::new() });
        Self { body, reply_to: EVENTS, prefer: None, lifetime: Duration::ZERO }
    }

    /// Returns a reply on this reply subject, which goes to this gateway if possible.
    pub(super) fn reply(reply_to: &'a str, prefer: Option<GatewayId>) -> Self {
        let body = Body::Reply(ReplyBody {
            request: String::new(),
            subject: reply_to.to_owned(),
            federated: None,
            payload: Bytes::new(),
            more: Vec::new(),
        });
        Self { body, reply_to, prefer, lifetime: Duration::ZERO }
    }
}

impl Explainer<'_> {
    /// Returns how a message gets to a region that was accepted.
    pub(super) fn path_to(
        &self,
        entry_point: &EntryPoint<'_>,
        sample: &SampleMessage<'_>,
        to: &RegionId,
    ) -> PathToRegion {
        let EntryPoint { assumptions, entry, table } = entry_point;
        let first_hand = *entry == self.view.me.gateway;
        let frame = self.frame_to(sample, to, entry);
        let open = |peer: &GatewayId| {
            let region = || self.view.region_of(peer).unwrap_or(self.view.region());
            !first_hand
                || (self.view.peers.takes_frames(peer)
                    && !assumptions.cuts((entry, &self.view.me.region), (peer, region())))
        };
        let end = &frame.end;
        let other = |gateway: &&GatewayId| {
            *gateway != entry && self.view.adverts.database().is_usable(gateway, end)
        };
        let prefer = end.prefer.as_ref().filter(other);
        let publishes = *to == end.creator.region && (!first_hand || self.broker.is_up());
        let step = next_routing_step(&frame, &RoutingContext { publishes, prefer, open, table });
        let route = table.route_to_region(to);
        let path = match &step {
            RoutingStep::Hop(peer) => assumptions.path(&frame, entry, peer),
            RoutingStep::Publish | RoutingStep::Wait | RoutingStep::Drop(_) => Vec::new(),
        };
        let next = match step {
            RoutingStep::Publish => NextStep::Publish,
            RoutingStep::Hop(peer) => {
                let among = |route: Option<&Route>| {
                    route.is_some_and(|route| route.next_hops.contains(&peer))
                };
                let preferred = prefer.and_then(|gateway| table.route_to_gateway(gateway));
                NextStep::Hop { backup: !among(route) && !among(preferred), peer }
            }
            RoutingStep::Wait => NextStep::Wait,
            RoutingStep::Drop(reason) => NextStep::Drop { reason },
        };
        let queued = first_hand.then(|| self.traffic.queues.size_before(frame.priority(), to));
        PathToRegion { next, route: route.cloned(), path, queued }
    }

    fn frame_to(&self, sample: &SampleMessage<'_>, to: &RegionId, entry: &GatewayId) -> Frame {
        let region = self.view.fabric.routes.graph().region_of(entry).unwrap_or(self.view.region());
        let end = EndToEnd {
            creator: Creator {
                region: region.clone(),
                gateway: entry.clone(),
                incarnation: self.view.me.incarnation,
            },
            unit: UnitId(0),
            to: to.clone(),
            prefer: sample.prefer.clone(),
            flow: flow_of(entry, sample.reply_to),
            lifetime: sample.lifetime,
            body: sample.body.clone(),
        };
        let limit = self.view.config.limits.hops;
        let hop = Hop::new(limit, vec![entry.clone()]);
        Frame { hop, end, verbatim: None, origin: None }
    }
}

/// Returns the regions on the path whose own rules refuse some of the traffic of others, or shut out
/// one of its ends. These rules are not known here, and no route avoids a single refusal.
pub(super) fn ruled_carriers(
    database: &Database,
    from: &RegionId,
    to: &RegionId,
    way: Option<&PathToRegion>,
) -> BTreeSet<RegionId> {
    let passed: BTreeSet<&RegionId> =
        way.iter().flat_map(|way| &way.path).map(|leg| &leg.region).collect();
    let between = |region: &RegionId| region != from && region != to && passed.contains(region);
    let is_ruled = |topology: &Topology| {
        topology.transit_ruled
            || [from, to].iter().any(|end| topology.carriers.never.contains(*end))
    };
    database
        .topologies()
        .filter(|(_, region, topology)| is_ruled(topology) && between(region))
        .map(|(_, region, _)| region.clone())
        .collect()
}

/// Returns a note about the [`ruled_carriers`], for messages about which they cannot be asked.
pub(super) fn transit_note(
    database: &Database,
    from: &RegionId,
    to: &RegionId,
    way: Option<&PathToRegion>,
) -> String {
    let ruled = ruled_carriers(database, from, to, way);
    if ruled.is_empty() {
        return String::new();
    }
    let names = ruled.iter().map(RegionId::as_str).collect::<Vec<_>>().join(", ");
    format!("; on the way {names} may refuse it by transit rules of its own")
}
