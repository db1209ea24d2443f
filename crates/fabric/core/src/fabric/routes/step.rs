//! Decides what a gateway does with a frame: publish it, send it to a peer, keep it until there is
//! a route, or drop it.

use crate::{DropReason, Frame, GatewayId, Route};

use super::Table;

/// The next step for a frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RoutingStep {
    /// Publish it on our own broker.
    Publish,
    /// Send it to this peer.
    Hop(GatewayId),
    /// Keep it for a while, because there may be a route soon.
    Wait,
    /// Drop it for this reason.
    Drop(DropReason),
}

/// Everything besides the frame that its next step depends on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoutingContext<'a, F> {
    /// The routing table for frames of this origin.
    pub(crate) table: &'a Table,
    /// True if this gateway is in the destination region and has a broker.
    pub(crate) publishes: bool,
    /// The gateway that should publish the frame, if it is another one and can publish.
    pub(crate) prefer: Option<&'a GatewayId>,
    /// A function that returns true if frames can be sent to a peer.
    pub(crate) open: F,
}

/// Decides where a frame goes next.
///
/// No gateway gets the same frame twice, whatever the tables contain. They may be older or newer
/// than those of the previous gateways.
pub(crate) fn next_routing_step(
    frame: &Frame,
    context: &RoutingContext<'_, impl Fn(&GatewayId) -> bool>,
) -> RoutingStep {
    // If only a suspect link leads to the preferred gateway, any gateway of its region may publish
    // the frame instead.
    let preferred = context.prefer.and_then(|gateway| context.table.route_to_gateway(gateway));
    let preferred = preferred.filter(|route| !route.is_suspect());
    let region = context.table.route_to_region(&frame.end.to);
    let straight = |route: &Route| pick_next_hop(route, frame, &context.open);
    let detour = |route: &Route| pick_backup(route, frame, &context.open);
    match preferred.and_then(straight) {
        // A reply that has reached its region with its last hop would be dropped on the way to the
        // preferred gateway.
        Some(_) if context.publishes && frame.hop.limit == 0 => return RoutingStep::Publish,
        Some(peer) => return forward_unless_hop_limit_reached(peer, frame),
        None if context.publishes => return RoutingStep::Publish,
        None => {}
    }
    let on = preferred
        .and_then(detour)
        .or_else(|| region.and_then(straight))
        .or_else(|| region.and_then(detour))
        .or_else(|| region.and_then(|route| pick_peer_if_next_hops_visited(route, frame, context)));
    // No usable peer is left. If the routes lead back to where the frame has been, the gateways
    // there have lost their routes, and ours will change soon. So the frame waits.
    on.map_or(RoutingStep::Wait, |peer| forward_unless_hop_limit_reached(peer, frame))
}

/// Chooses among the next hops that are open and have not had the frame. The choice depends on the
/// frame's flow, so that the frames of one flow take the same path and keep their order.
fn pick_next_hop(
    route: &Route,
    frame: &Frame,
    open: impl Fn(&GatewayId) -> bool,
) -> Option<GatewayId> {
    let fit = |peer: &&GatewayId| !has_visited(frame, peer) && open(peer);
    let count = route.next_hops.iter().filter(fit).count() as u64;
    let index = usize::try_from(frame.end.flow.checked_rem(count)?).ok()?;
    route.next_hops.iter().filter(fit).nth(index).cloned()
}

/// Returns the route's backup, if it can be used.
fn pick_backup(
    route: &Route,
    frame: &Frame,
    open: impl Fn(&GatewayId) -> bool,
) -> Option<GatewayId> {
    let peer = &route.backup.as_ref()?.next_hop;
    (!has_visited(frame, peer) && open(peer)).then(|| peer.clone())
}

/// Returns another peer that reaches the destination, if the frame has visited all next hops.
///
/// That happens if costs changed while the frame was on its way, so that the best route now leads
/// back through gateways that would drop it. This route will not change again, so waiting would
/// lose the frame.
fn pick_peer_if_next_hops_visited(
    route: &Route,
    frame: &Frame,
    context: &RoutingContext<'_, impl Fn(&GatewayId) -> bool>,
) -> Option<GatewayId> {
    let leads_back = route.next_hops.iter().all(|peer| has_visited(frame, peer));
    let mut peers = context.table.last_resort_peers(&frame.end.to).iter().filter(|_| leads_back);
    peers.find(|peer| !has_visited(frame, peer) && (context.open)(peer)).cloned()
}

fn has_visited(frame: &Frame, peer: &GatewayId) -> bool {
    frame.hop.visited.contains(peer)
}

fn forward_unless_hop_limit_reached(peer: GatewayId, frame: &Frame) -> RoutingStep {
    if frame.hop.limit == 0 {
        RoutingStep::Drop(DropReason::HopLimit)
    } else {
        RoutingStep::Hop(peer)
    }
}
