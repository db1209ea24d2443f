//! The assumptions of an explanation, and the graph that they leave.

use std::borrow::Cow;

use crate::{
    Assumption, Creator, ExplainError, Frame, GatewayId, Leg, RegionId,
    fabric::routes::Graph,
    gateway::message::decide::OperatorIntent,
    model::policy::{Carriers, Policy},
    rules::orders::ActiveOrders,
};

/// Longest path that is shown, in links.
const LEGS_MAX: usize = 64;

/// The graph without what is assumed to be down, and the assumed policy.
#[derive(Debug)]
pub(super) struct Assumptions<'a> {
    graph: Cow<'a, Graph>,
    downs: Vec<Down<'a>>,
    intent: Option<(&'a Policy, ActiveOrders)>,
}

/// An assumed failure: every link between two places, or every link of one place.
#[derive(Clone, Copy, Debug)]
struct Down<'a> {
    one: &'a str,
    other: Option<&'a str>,
}

/// A gateway and its region.
type Place<'a> = (&'a GatewayId, &'a RegionId);

impl<'a> Assumptions<'a> {
    /// Applies assumptions to a graph. A policy is that of the region `ours`, and `orders` returns the
    /// orders that would be in force under it.
    pub(super) fn new(
        graph: &'a Graph,
        ours: &RegionId,
        suppositions: &'a [Assumption],
        orders: impl Fn(&Policy) -> ActiveOrders,
    ) -> Result<Self, ExplainError> {
        let (mut downs, mut another) = (Vec::new(), None);
        for supposition in suppositions {
            match supposition {
                Assumption::Down { what } => {
                    let down = Down::read(graph, what);
                    downs.push(down.ok_or_else(|| ExplainError::UnknownPlace(what.clone()))?);
                }
                Assumption::Policy { policy } => another = Some(&**policy),
            }
        }
        let mut graph = if downs.is_empty() {
            Cow::Borrowed(graph)
        } else {
            Cow::Owned(graph.without(|end, other| downs.iter().any(|down| down.cuts(end, other))))
        };
        if let Some(policy) = another {
            graph.to_mut().assume_carriers(ours, &Carriers::of(policy));
        }
        Ok(Self { graph, downs, intent: another.map(|policy| (policy, orders(policy))) })
    }

    pub(super) fn graph(&self) -> &Graph {
        &self.graph
    }

    /// Returns the assumed policy and its orders; `None` if no policy is assumed.
    pub(super) fn assumed_intent(&self) -> Option<OperatorIntent<'_>> {
        self.intent.as_ref().map(|(policy, orders)| OperatorIntent { policy, orders })
    }

    /// Returns true if exactly this gateway is assumed to be down.
    fn is_gone(&self, gateway: &GatewayId) -> bool {
        self.downs.iter().any(|down| down.other.is_none() && down.one == gateway.as_str())
    }

    /// Returns true if the link between two gateways is assumed to be down.
    pub(super) fn cuts(&self, end: Place<'_>, other: Place<'_>) -> bool {
        self.downs.iter().any(|down| down.cuts(end, other))
    }

    /// Returns the links that a frame is expected to cross, from its entry over the first peer.
    pub(super) fn path(&self, frame: &Frame, entry: &GatewayId, first: &GatewayId) -> Vec<Leg> {
        let graph = self.graph();
        let mut legs: Vec<Leg> = Vec::new();
        let (mut at, mut next) = (entry.clone(), first.clone());
        while legs.len() < LEGS_MAX {
            let (Some(cost), Some(region)) = (graph.cost(&at, &next), graph.region_of(&next))
            else {
                break;
            };
            let region = region.clone();
            let there = region == frame.end.to && graph.is_usable(&next);
            legs.push(Leg { from: at, to: next.clone(), region, cost });
            if there {
                break;
            }
            at = next;
            let table = graph.table(&at, &frame.end.creator.region);
            let Some(route) = table.route_to_region(&frame.end.to) else { break };
            let seen =
                |peer: &&GatewayId| *peer == entry || legs.iter().any(|leg| leg.to == **peer);
            let fit: Vec<&GatewayId> = route.next_hops.iter().filter(|peer| !seen(peer)).collect();
            let index = frame.end.flow.checked_rem(fit.len() as u64).unwrap_or_default();
            let Some(peer) = usize::try_from(index).ok().and_then(|index| fit.get(index)) else {
                break;
            };
            next = (*peer).clone();
        }
        legs
    }

    /// Returns the gateway that is assumed to take the message from the broker.
    pub(super) fn entry(&self, from: &RegionId, me: &Creator) -> Result<GatewayId, ExplainError> {
        if *from == me.region && !self.is_gone(&me.gateway) {
            return Ok(me.gateway.clone());
        }
        let mut entries = self.graph().entries(from);
        let entry = entries.find(|gateway| !self.is_gone(gateway));
        entry.cloned().ok_or_else(|| ExplainError::NoEntry(from.clone()))
    }
}

impl<'a> Down<'a> {
    /// Parses one name, or two names joined by a hyphen. The names may contain hyphens themselves.
    fn read(graph: &Graph, what: &'a str) -> Option<Self> {
        if graph.knows(what) {
            return Some(Self { one: what, other: None });
        }
        let mut splits = what.match_indices('-').filter_map(|(at, _)| what.split_at_checked(at));
        splits.find_map(|(name, rest)| {
            let other = rest.strip_prefix('-')?;
            let known = graph.knows(name) && graph.knows(other);
            known.then_some(Self { one: name, other: Some(other) })
        })
    }

    fn cuts(self, end: Place<'_>, other: Place<'_>) -> bool {
        let is = |place: Place<'_>, name| place.0.as_str() == name || place.1.as_str() == name;
        match self.other {
            Some(name) => {
                (is(end, self.one) && is(other, name)) || (is(end, name) && is(other, self.one))
            }
            // The place keeps its inner links: the gateways of a region still reach each other.
            None => is(end, self.one) != is(other, self.one),
        }
    }
}
