//! A gateway that drained and was removed.

use super::*;

/// Advertises the links of `us-1`. Returns the state of `us-2` that follows, and how many gateways
/// `us` should have.
fn known(bench: &mut Bench, version: u64, linked: &[&str]) -> (GatewayState, u64) {
    let mut place = topology_of("us-1", "us", "eu-1");
    place.draft.stamp.version = version;
    let also = linked.iter().map(|name| (name.parse().unwrap(), 1));
    place_of(&mut place).adjacencies.extend(also);
    let message = Control::Adverts { adverts: vec![place], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    let view = bench.gateway.snapshot(at(bench.seconds));
    let is = |member: &&crate::MemberView| member.gateway.as_str() == "us-2";
    let state = view.gateways.iter().find(is).unwrap().state.unwrap();
    (state, view.regions.iter().find(|region| !region.ours).unwrap().gateways)
}

#[test]
fn a_drained_gateway_without_links_is_not_reported_as_missing() {
    let mut bench = Bench::new();
    let mut leaving = topology_of("us-2", "us", "us-1");
    place_of(&mut leaving).state = GatewayState::Draining;
    let message = Control::Adverts { adverts: vec![leaving], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    assert_eq!(known(&mut bench, 2, &["us-2"]), (GatewayState::Draining, 2));
    assert_eq!(known(&mut bench, 3, &[]), (GatewayState::Left, 1));
}
