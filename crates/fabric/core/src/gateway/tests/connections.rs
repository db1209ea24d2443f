//! Siblings that fall silent on the broker.

use super::*;
use crate::{BrokerPing, NodeSummary};

fn sibling() -> GatewayId {
    "eu-2".parse().unwrap()
}

/// Returns `eu-1`, which has just heard `eu-2` on its link and on the broker.
fn with_sibling() -> Bench {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    bench.handle(Event::BrokerPing(BrokerPing::Subscribed));
    bench.handle(Event::BrokerPing(BrokerPing::NoSubscriber("eu-1".parse().unwrap())));
    bench.link("eu-2", "eu");
    bench.handle(Event::BeaconHeard(testing::beacon("eu", "eu-2", at(0).unix)));
    bench.handle(Event::BrokerPing(BrokerPing::Answered(sibling())));
    bench
}

/// Returns `eu-1`, which knows `eu-2` but has never had a link to it, as after a restart.
fn with_unlinked_sibling() -> Bench {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    bench.handle(Event::BrokerPing(BrokerPing::Subscribed));
    bench.handle(Event::BrokerPing(BrokerPing::NoSubscriber("eu-1".parse().unwrap())));
    bench.handle(Event::BeaconHeard(testing::beacon("eu", "eu-2", at(0).unix)));
    bench
}

/// Lets time pass in which the link is silent, and each ping has these results. Returns true if the
/// sibling then counts as lost.
fn is_lost_after(bench: &mut Bench, seconds: u64, results: &[fn(GatewayId) -> BrokerPing]) -> bool {
    for _ in 0..seconds {
        bench.seconds += 1;
        if bench.handle(Event::Tick).contains(&Action::PingOnBroker { gateway: sibling() }) {
            for result in results {
                bench.handle(Event::BrokerPing(result(sibling())));
            }
        }
    }
    bench.gateway.troubles(&"eu".parse().unwrap()).lost_gateways.contains(&sibling())
}

#[test]
fn healthy_sibling_gets_no_ping() {
    let mut bench = with_sibling();
    for _ in 0..20 {
        let mut actions = [bench.wait(1), bench.wait(1), bench.wait(1)].concat();
        let beacon = testing::beacon("eu", "eu-2", bench.now().unix);
        actions.extend(bench.handle(Event::BeaconHeard(beacon)));
        assert!(!actions.iter().any(|action| matches!(action, Action::PingOnBroker { .. })));
    }
}

#[test]
fn sibling_is_lost_for_as_long_as_the_broker_holds_its_connection() {
    let mut bench = with_sibling();
    assert!(!is_lost_after(&mut bench, 20, &[BrokerPing::Handled, BrokerPing::Answered]));
    assert!(is_lost_after(&mut bench, 5, &[BrokerPing::Handled]));
    assert!(is_lost_after(&mut bench, 600, &[BrokerPing::Handled]));
    assert!(!is_lost_after(&mut bench, 1, &[BrokerPing::NoSubscriber, BrokerPing::Handled]));
}

/// Lets the broker drop `eu-2` after these seconds, while its server is still in the list.
fn after_power_cut(mut bench: Bench, seconds: u64) -> Bench {
    let mut config = Box::new(bench.gateway.config.clone());
    config.hints.monitors = true;
    bench.handle(Event::Reconfigured { config });
    let list = NodeSummary { connected: 9, has_unread_server: true, ..NodeSummary::default() };
    bench.handle(Event::NodesListed(Some(list)));
    assert!(is_lost_after(&mut bench, seconds, &[BrokerPing::Handled]));
    assert!(is_lost_after(&mut bench, 1, &[BrokerPing::NoSubscriber, BrokerPing::Handled]));
    bench
}

#[test]
fn dropped_sibling_is_lost_until_the_list_shows_the_loss_of_its_nodes() {
    let mut bench = after_power_cut(with_sibling(), 40);

    let list = NodeSummary { vanished: 9, ..NodeSummary::default() };
    bench.handle(Event::NodesListed(Some(list)));

    let troubles = bench.gateway.troubles(bench.gateway.region());
    assert!(troubles.lost_gateways.is_empty() && troubles.node_loss.is_some(), "{troubles:?}");
}

#[test]
fn dropped_sibling_whose_server_stays_unread_is_lost_for_half_a_minute() {
    let refused = [BrokerPing::NoSubscriber, BrokerPing::Handled];
    for (bench, seconds) in
        [(with_sibling(), 40), (with_sibling(), 600), (with_unlinked_sibling(), 40)]
    {
        let mut bench = after_power_cut(bench, seconds);
        assert!(is_lost_after(&mut bench, 29, &refused), "{seconds}");
        assert!(!is_lost_after(&mut bench, 1, &refused), "{seconds}");
    }
}

#[test]
fn dropped_sibling_whose_host_closes_the_link_is_no_longer_lost() {
    let mut bench = after_power_cut(with_sibling(), 40);
    bench.handle(Event::LinkDown { link: LINK, reason: String::new() });
    assert!(!is_lost_after(&mut bench, 0, &[]));
}

#[test]
fn dead_connection_that_returns_with_its_server_is_found() {
    for (split_seconds, is_found) in [(2, true), (400, true), (500, false)] {
        let mut bench = with_sibling();
        let refused = [BrokerPing::NoSubscriber, BrokerPing::Handled];
        assert!(!is_lost_after(&mut bench, split_seconds, &refused));
        assert_eq!(is_lost_after(&mut bench, 5, &[BrokerPing::Handled]), is_found);
    }
}

#[test]
fn without_pings_a_silent_sibling_is_lost_for_eight_minutes() {
    let mut bench = with_sibling();
    assert!(!is_lost_after(&mut bench, 9, &[]));
    assert!(is_lost_after(&mut bench, 1, &[]));
    assert!(is_lost_after(&mut bench, 460, &[]));
    assert!(!is_lost_after(&mut bench, 20, &[]));
}

#[test]
fn without_pings_a_sibling_whose_host_closes_the_link_is_not_lost() {
    for silence in [0, 20] {
        let mut bench = with_sibling();
        assert_eq!(is_lost_after(&mut bench, silence, &[]), silence > 0);
        bench.handle(Event::LinkDown { link: LINK, reason: String::new() });
        assert!(!is_lost_after(&mut bench, 15, &[]));
    }
}

#[test]
fn lost_reader_is_a_fault_for_as_long_as_the_broker_holds_it() {
    let mut bench = with_sibling();
    let me: GatewayId = "eu-1".parse().unwrap();
    let is_lost = |bench: &Bench| bench.gateway.siblings.own_troubles().lost_gateways.contains(&me);
    assert!(!bench.gateway.seeks_own_connection());

    let actions = bench.handle(Event::ReaderLost);
    assert!(actions.contains(&Action::PingOnBroker { gateway: me.clone() }));
    assert!(bench.gateway.siblings.broken_connections().is_some());
    for _ in 0..2 {
        bench.wait(1);
        bench.handle(Event::BrokerPing(BrokerPing::Handled(me.clone())));
    }
    assert!(is_lost(&bench));

    bench.handle(Event::BrokerPing(BrokerPing::NoSubscriber(me.clone())));
    assert!(!is_lost(&bench) && !bench.gateway.seeks_own_connection());
}

#[test]
fn gateway_announces_its_join_before_it_subscribes() {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    let actions = Vec::from_iter((0..60).flat_map(|_| bench.wait(1)));
    let is_join = |action: &Action| matches!(action, Action::Subscribe { group: Some(_), .. });
    let join = actions.iter().position(is_join).unwrap();
    assert!(matches!(&actions[join - 1], Action::PublishBeacon { beacon, .. } if beacon.joined));
}

fn say_goodbye(bench: &mut Bench) {
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message: Control::Goodbye }));
}

#[test]
fn goodbye_of_a_sibling_in_the_queue_groups_needs_the_brokers_confirmation() {
    let mut bench = with_sibling();

    say_goodbye(&mut bench);

    assert!(is_lost_after(&mut bench, 3, &[BrokerPing::Handled]));
    assert!(!is_lost_after(&mut bench, 1, &[BrokerPing::NoSubscriber, BrokerPing::Handled]));
}

#[test]
fn goodbye_of_a_sibling_that_has_left_the_queue_groups_needs_no_ping() {
    let mut bench = with_sibling();
    let beacon = testing::beacon("eu", "eu-2", at(1).unix);
    bench.handle(Event::BeaconHeard(crate::Beacon { joined: false, ..beacon }));

    say_goodbye(&mut bench);

    assert!(!is_lost_after(&mut bench, 10, &[BrokerPing::Handled]));
}

/// Returns `eu-1` after a restart, with the results of the ping to its former sibling.
fn restarted_beside_sibling(results: &[fn(GatewayId) -> BrokerPing]) -> Bench {
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    bench.handle(Event::RegionsRestored { regions: with_sibling().gateway.expected_regions() });
    let actions = bench.handle(Event::BrokerPing(BrokerPing::Subscribed));
    assert!(actions.contains(&Action::PingOnBroker { gateway: sibling() }));
    for result in results {
        bench.handle(Event::BrokerPing(result(sibling())));
    }
    bench
}

#[test]
fn restart_finds_the_dead_connection_of_a_sibling() {
    let mut bench = restarted_beside_sibling(&[BrokerPing::Handled]);

    assert!(is_lost_after(&mut bench, 2, &[BrokerPing::Handled]));
}

#[test]
fn restart_forgets_a_sibling_without_a_connection() {
    let no_subscriber = [BrokerPing::NoSubscriber, BrokerPing::Handled];
    let mut bench = restarted_beside_sibling(&no_subscriber);

    assert!(!is_lost_after(&mut bench, 10 * 60, &no_subscriber));
    assert_eq!(bench.gateway.expected_regions(), []);
    assert!(!is_lost_after(&mut bench, 10, &[BrokerPing::Handled]), "it is no longer pinged");
}

#[test]
fn restart_finds_a_dead_connection_that_a_split_has_hidden() {
    let mut bench = restarted_beside_sibling(&[BrokerPing::NoSubscriber, BrokerPing::Handled]);

    assert!(is_lost_after(&mut bench, 10, &[BrokerPing::Handled]));
}
