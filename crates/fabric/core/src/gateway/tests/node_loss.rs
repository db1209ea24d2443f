//! A data centre that suddenly loses its nodes.

use antiphon_wire::reach::Nodes;

use super::{
    hinted::{bench, hints_of},
    *,
};
use crate::{NodeLoss, NodeSummary};

fn summary(connected: u64, vanished: u64) -> NodeSummary {
    NodeSummary { connected, vanished, ..NodeSummary::default() }
}

fn list(bench: &mut Bench, summary: NodeSummary) {
    bench.handle(Event::NodesListed(Some(summary)));
}

fn loss(bench: &Bench) -> Option<NodeLoss> {
    bench.gateway.troubles(bench.gateway.region()).node_loss
}

/// Returns true if clients learn that our region's answers are not all.
fn is_missing(bench: &Bench) -> bool {
    let report = &reach::ask(bench, &[]).regions["eu"];
    report.doubt.is_some() && report.nodes == Nodes::Present
}

fn declare(bench: &mut Bench, may_lose_percent: Option<u8>) {
    let config = Box::new(Config { may_lose_percent, ..bench.gateway.config.clone() });
    bench.handle(Event::Reconfigured { config });
}

/// Returns a gateway with 100 nodes.
fn settled() -> Bench {
    let mut bench = bench();
    list(&mut bench, summary(100, 0));
    bench
}

/// Returns a gateway that has lost all its 100 nodes.
fn cut_off() -> Bench {
    let mut bench = settled();
    list(&mut bench, summary(0, 100));
    assert!(is_missing(&bench));
    bench
}

fn restarted(before: &Bench) -> Bench {
    let mut bench = bench();
    bench.handle(Event::RegionsRestored { regions: before.gateway.expected_regions() });
    bench
}

#[test]
fn loss_is_an_unannounced_fall_beyond_the_share() {
    for (share, before, connected, vanished, expected) in [
        (None, 100, 74, 26, true),
        (None, 100, 75, 25, false),
        (Some(90), 100, 9, 91, true),
        (Some(90), 100, 10, 90, false),
        (None, 100, 0, 91, true),
        (None, 100, 0, 0, false),
        (Some(25), 100, 74, 26, true),
        (Some(25), 100, 75, 25, false),
        (Some(25), 100, 90, 60, false),
        (Some(25), 3, 0, 3, true),
        (Some(25), 3, 1, 2, false),
        (Some(100), 100, 0, 100, false),
    ] {
        let mut bench = bench();
        declare(&mut bench, share);
        list(&mut bench, summary(before, 7));
        bench.wait(3600);

        list(&mut bench, summary(connected, 7 + vanished));

        assert_eq!(is_missing(&bench), expected, "{share:?}: {before} to {connected}, {vanished}");
    }
}

#[test]
fn loss_counts_at_once_after_a_restart_of_the_broker() {
    let mut bench = settled();
    bench.handle(Event::BrokerDown);
    bench.handle(Event::BrokerUp(broker()));

    list(&mut bench, summary(0, 100));

    assert!(is_missing(&bench));
}

#[test]
fn last_nodes_of_an_orderly_stop_make_no_loss() {
    let mut bench = settled();
    for step in [summary(5, 0), summary(0, 5), summary(0, 5)] {
        list(&mut bench, step);
        assert_eq!(loss(&bench), None);
        bench.wait(400);
    }
}

#[test]
fn loss_may_span_several_readings_but_not_an_hour() {
    for (seconds, expected) in [(160, true), (1200, false)] {
        let mut bench = settled();
        declare(&mut bench, Some(90));
        for nodes in [60, 20, 4] {
            bench.wait(seconds);
            list(&mut bench, summary(nodes, 100 - nodes));
        }
        assert_eq!(is_missing(&bench), expected, "steps of {seconds} s");
    }
}

#[test]
fn loss_ends_when_the_fall_is_within_the_share_and_at_most_half() {
    for (share, enough) in [(None, 75), (Some(80), 50), (Some(25), 75)] {
        let mut bench = cut_off();
        declare(&mut bench, share);
        for nodes in [enough - 1, enough] {
            list(&mut bench, summary(nodes, 100 - nodes));
            assert_eq!(is_missing(&bench), nodes < enough, "{share:?}: {nodes}");
        }
    }
}

#[test]
fn loss_ends_when_it_is_switched_off_or_a_sibling_dismisses_the_nodes() {
    let (mut switched_off, mut dismissed) = (cut_off(), cut_off());

    declare(&mut switched_off, Some(100));
    list(&mut dismissed, summary(0, 0));

    assert_eq!([loss(&switched_off), loss(&dismissed)], [None, None]);
}

#[test]
fn loss_ends_after_a_day() {
    let mut bench = cut_off();
    for (hours, expected) in [(23, true), (1, false)] {
        bench.wait(hours * 3600);
        assert_eq!(loss(&bench).is_some(), expected);
    }
}

#[test]
fn loss_outlasts_a_restart_unless_it_is_forgotten() {
    let mut bench = restarted(&cut_off());
    list(&mut bench, NodeSummary { is_starting: true, ..summary(0, 0) });
    assert!(is_missing(&bench));

    bench.handle(Event::ForgetNodes);

    for mut bench in [restarted(&bench), bench] {
        list(&mut bench, summary(0, 100));
        assert_eq!(loss(&bench), None);
    }
}

#[test]
fn loss_waits_for_the_copies_after_a_restart_and_for_a_whole_list() {
    for (is_starting, is_partial) in [(true, false), (false, true)] {
        for (vanished, expected) in [(100, true), (0, false)] {
            let mut bench = restarted(&settled());
            list(&mut bench, NodeSummary { is_starting, is_partial, ..summary(0, 100) });
            assert_eq!(loss(&bench), None);

            list(&mut bench, summary(0, vanished));

            assert_eq!(is_missing(&bench), expected);
        }
    }
}

#[test]
fn loss_is_only_noted_without_shutdown_events() {
    let mut bench = settled();
    bench.handle(Event::ShutdownsDenied);

    list(&mut bench, summary(0, 100));

    assert!(loss(&bench).is_some() && !is_missing(&bench));
}

#[test]
fn site_may_lose_its_nodes() {
    let mut bench = settled();
    let config = Box::new(Config { is_site: true, ..bench.gateway.config.clone() });
    bench.handle(Event::Reconfigured { config });

    list(&mut bench, summary(0, 100));

    assert_eq!(loss(&bench), None);
}

/// Lets the sibling `eu-0` advertise a loss, or none.
fn hear_sibling(bench: &mut Bench, loss: Option<NodeLoss>) {
    let version = bench.seconds + 2;
    let mut topology = topology_of("eu-0", "eu", "eu-1");
    topology.draft.stamp.version = version;
    place_of(&mut topology).troubles.node_loss = loss;
    let mut adverts = hints_of(("eu-0", "eu"), version, true, &[], &[]);
    adverts.push(topology);
    hinted::hear(bench, adverts);
    bench.wait(1);
}

/// Returns a gateway that has started an hour after its sibling.
fn beside_sibling() -> Bench {
    let mut config = config("eu", "eu-1");
    config.hints.monitors = true;
    config.incarnation.0 += 3_600_000_000;
    let mut bench = Bench::unlinked(config);
    bench.link("eu-0", "eu");
    hear_sibling(&mut bench, None);
    bench
}

#[test]
fn loss_of_a_sibling_is_held_until_it_has_ended_here() {
    let mut bench = beside_sibling();
    let found = Some(NodeLoss { is_unannounced: true, nodes: 100, since: bench.now().unix });

    for (nodes, expected) in [(0, found), (75, None), (74, None)] {
        list(&mut bench, summary(nodes, 100 - nodes));
        hear_sibling(&mut bench, found);
        hear_sibling(&mut bench, None);
        assert_eq!(loss(&bench), expected, "{nodes} nodes");
    }
}

#[test]
fn old_count_makes_no_loss_beside_a_sibling_that_has_seen_none() {
    let mut bench = beside_sibling();
    bench.handle(Event::RegionsRestored { regions: settled().gateway.expected_regions() });

    list(&mut bench, NodeSummary { is_starting: true, ..summary(4, 96) });
    list(&mut bench, summary(4, 96));

    assert_eq!(loss(&bench), None);
}

#[test]
fn loss_ends_although_other_nodes_have_stopped_meanwhile() {
    let mut bench = bench();
    declare(&mut bench, Some(25));
    for (connected, vanished, stopped, expected) in
        [(100, 40, 9, false), (70, 70, 9, true), (44, 70, 35, true), (74, 40, 35, false)]
    {
        list(&mut bench, NodeSummary { stopped, ..summary(connected, vanished) });
        assert_eq!(loss(&bench).is_some(), expected, "{connected} connected");
    }
}
