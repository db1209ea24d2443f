//! A new gateway that links with others, but takes no message yet.

use super::*;

fn on_standby() -> Bench {
    let config = Config { is_standby: true, transit: true, ..config("eu", "eu-1") };
    let mut bench = Bench::with(config);
    let actions = bench.wait(60);
    bench.pass(&actions);
    bench
}

#[test]
fn standby_joins_no_queue_group_even_without_a_sibling() {
    assert!(!on_standby().gateway.broker.queue_groups().is_wanted());
}

#[test]
fn standby_neither_publishes_nor_passes_on_a_frame() {
    for (is_standby, drops) in [(false, vec![]), (true, vec![DropReason::TransitRefused])] {
        let mut bench = Bench::with(Config { is_standby, transit: true, ..config("eu", "eu-1") });

        let for_us = bench.frame(0, request_frame(0, broadcast(), None));
        let for_others = bench.frame(1, reply_frame("us", "ap", 1));

        assert_eq!(published(&for_us).is_empty(), is_standby);
        assert_eq!(dropped(&for_others), drops);
    }
}

#[test]
fn standby_attracts_no_route_and_ends_no_transit() {
    let shown = on_standby().gateway.profile().shown_topology();
    assert!(!shown.broker && shown.adjacencies.is_empty() && shown.transit, "{shown:?}");
}

#[test]
fn standby_ends_with_a_reload() {
    let mut bench = on_standby();
    let config = Box::new(Config { is_standby: false, ..bench.gateway.config.clone() });

    let mut actions = bench.handle(Event::Reconfigured { config });
    actions.extend(bench.wait(1));
    bench.pass(&actions);

    assert!(bench.gateway.is_ready() && bench.gateway.profile().shown_topology().broker);
}
