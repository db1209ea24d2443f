//! When a gateway reports that it is in the queue groups of its region.

use super::*;

/// Returns `eu-1` just after its start, with this peer. Its broker has confirmed nothing yet.
fn linked_with(gateway: &str, region: &str, tells: Vec<Advert>) -> (Bench, Vec<Action>) {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    let actions = bench.greet(gateway, region, tells);
    (bench, actions)
}

fn joins(actions: &[Action]) -> bool {
    actions.iter().any(|action| matches!(action, Action::Subscribe { group: Some(_), .. }))
}

#[test]
fn a_gateway_is_ready_after_the_broker_has_read_its_subscriptions() {
    let tells = vec![topology_of("us-1", "us", "eu-1"), offer_of("us-1", "us")];
    let (mut bench, actions) = linked_with("us-1", "us", tells);
    assert!(joins(&actions));
    assert!(
        !bench.gateway.is_ready(),
        "a sibling may leave when this gateway reports that it is ready"
    );
    assert_eq!(bench.gateway.state, GatewayState::Starting);
    let actions = bench.pass(&actions);
    assert!(actions.contains(&Action::Ready { ready: true }), "{actions:?}");
    assert_eq!(bench.gateway.state, GatewayState::Active);
}

#[test]
fn a_gateway_is_not_ready_if_the_broker_is_lost_while_it_joins() {
    let tells = vec![topology_of("us-1", "us", "eu-1"), offer_of("us-1", "us")];
    let (mut bench, before) = linked_with("us-1", "us", tells);
    bench.handle(Event::BrokerDown);
    bench.handle(Event::BrokerUp(broker()));
    let again = bench.listen();
    assert!(joins(&again));
    bench.pass(&before);
    assert!(!bench.gateway.is_ready());
    bench.pass(&again);
    assert!(bench.gateway.is_ready());
}

#[test]
fn a_link_with_a_sibling_is_not_enough_to_join_if_other_regions_exist() {
    let sibling = || topology_of("eu-2", "eu", "eu-1");
    let (_, actions) = linked_with("eu-2", "eu", vec![sibling()]);
    assert!(joins(&actions), "no other region is known");
    let tells = vec![sibling(), topology_of("us-1", "us", "eu-2"), offer_of("us-1", "us")];
    let (mut bench, actions) = linked_with("eu-2", "eu", tells);
    assert!(!joins(&actions), "its messages would be lost if the sibling left next");
    for _ in 0..9 {
        assert!(!joins(&bench.wait(1)));
    }
    let actions = bench.wait(1);
    assert!(joins(&actions), "it may never get a link to another region");
}

#[test]
fn siblings_stay_joined_while_the_only_other_region_has_no_broker() {
    let mut bench = Bench::new();
    let sibling = vec![topology_of("eu-2", "eu", "us-1")];
    bench.greet_over(LinkId(2), hello("eu", "eu-2", 5), sibling);
    bench.handle(Event::BeaconHeard(testing::beacon("eu", "eu-2", at(0).unix)));
    let mut away = topology_of("us-1", "us", "eu-1");
    away.draft.stamp.version = 2;
    place_of(&mut away).broker = false;
    let message = Control::Adverts { adverts: vec![away], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    bench.wait(1);
    assert!(
        bench.gateway.is_ready(),
        "otherwise no gateway would count the requests in the meantime"
    );
}
