//! The links of a topology, and their states.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::LinkStatus;
use antiphon_core::{GatewayId, MemberView, RegionId, Snapshot};

use super::{Link, LinkState};

type Members<'a> = BTreeMap<&'a GatewayId, &'a MemberView>;
/// Two names in alphabetical order.
type Pair<'a, T> = [&'a T; 2];

/// Returns the links that gateways advertise, those that a queried gateway remembers, and those
/// that operators hold down.
pub(super) fn links(members: &Members<'_>, snapshots: &[&Snapshot]) -> Vec<Link> {
    let held = held(snapshots);
    let pairs = pairs(members, snapshots, &held);
    let heard = heard(members, snapshots);
    pairs.into_iter().filter_map(|ends| link(ends, members, &held, &heard)).collect()
}

/// Returns the gateways to which working links lead from those that were queried. The adverts of the
/// others are out of date: a gateway that dies cannot withdraw its links.
fn heard<'a>(members: &Members<'a>, snapshots: &[&'a Snapshot]) -> BTreeSet<&'a GatewayId> {
    let mut next = Vec::new();
    for snapshot in snapshots {
        next.push(&snapshot.gateway);
        // Adverts leave out links that are held down, and those of gateways that observe.
        let up = snapshot.links.iter().filter(|link| link.state == LinkStatus::Up);
        next.extend(up.map(|link| &link.gateway));
        let routed = snapshot.gateways.iter().filter(|member| member.route.is_some());
        next.extend(routed.map(|member| &member.gateway));
    }
    let mut heard = BTreeSet::new();
    while let Some(gateway) = next.pop() {
        if heard.insert(gateway) {
            next.extend(members.get(gateway).into_iter().flat_map(|it| it.adjacencies.keys()));
        }
    }
    heard
}

/// Returns the pairs of regions whose links an operator holds down.
fn held<'a>(snapshots: &[&'a Snapshot]) -> BTreeSet<Pair<'a, RegionId>> {
    let orders = snapshots.iter().flat_map(|snapshot| &snapshot.orders);
    let standing = orders.filter(|view| view.order.is_stop);
    standing
        .filter_map(|view| view.order.stop.link().map(|with| sorted(&view.region, with)))
        .collect()
}

fn pairs<'a>(
    members: &Members<'a>,
    snapshots: &[&'a Snapshot],
    held: &BTreeSet<Pair<'_, RegionId>>,
) -> BTreeSet<Pair<'a, GatewayId>> {
    let mut pairs = BTreeSet::new();
    for (name, member) in members {
        pairs.extend(member.adjacencies.keys().map(|other| sorted(*name, other)));
    }
    for snapshot in snapshots {
        // A link that is still being opened is not drawn.
        let down =
            snapshot.links.iter().filter(|link| link.state == LinkStatus::Down || link.held_down);
        pairs.extend(down.map(|link| sorted(&snapshot.gateway, &link.gateway)));
    }
    // Gateways do not advertise links that are held down, but the operator's order names the
    // regions.
    let of = |region: &RegionId| {
        let region = region.clone();
        members.iter().filter(move |(_, member)| member.region == region).map(|(name, _)| *name)
    };
    for [region, other] in held {
        for near in of(region) {
            pairs.extend(of(other).map(|far| sorted(near, far)));
        }
    }
    pairs
}

fn link(
    ends: Pair<'_, GatewayId>,
    members: &Members<'_>,
    held: &BTreeSet<Pair<'_, RegionId>>,
    heard: &BTreeSet<&GatewayId>,
) -> Option<Link> {
    let [member, other] = ends.map(|end| members.get(end).copied());
    let (member, other) = (member?, other?);
    let held = held.contains(&sorted(&member.region, &other.region));
    let costs = [(member, ends[1]), (other, ends[0])];
    let is_heard = ends.iter().any(|end| heard.contains(end));
    let costs = costs.map(|(end, far)| end.adjacencies.get(far).copied().filter(|_| is_heard));
    let state = match costs {
        [Some(_), Some(_)] => LinkState::Up,
        [Some(_), None] | [None, Some(_)] | [None, None] if held => LinkState::Held,
        [None, None] => LinkState::Down,
        [Some(_), None] | [None, Some(_)] => LinkState::OneSided,
    };
    let regions = [member.region.clone(), other.region.clone()];
    Some(Link { ends: ends.map(Clone::clone), regions, costs, state })
}

fn sorted<'a, T: Ord>(name: &'a T, other: &'a T) -> Pair<'a, T> {
    let mut pair = [name, other];
    pair.sort();
    pair
}
