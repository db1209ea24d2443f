//! Second attempts for requests that hints sent to the wrong region.

use super::{
    hinted::{bench, hear, hints_of, reading},
    *,
};
use crate::{NodeQuery, OrderGiven, RequestView, RequestsQuery, Stop, model::policy::Policy};

const NODE: &str = "n1.example.net";
const SIBLING: LinkId = LinkId(2);

/// Returns a bench in which the filter of `us` matches the node, and that of `ap` does not.
fn misled() -> Bench {
    let mut bench = bench();
    hear(&mut bench, hints_of(("us-1", "us"), 2, true, &[NODE], &[]));
    hear(&mut bench, hints_of(("ap-1", "ap"), 2, true, &[], &[]));
    bench
}

fn request(bench: &mut Bench) -> Vec<Action> {
    let (_, payload) = golden("v1-rpc-directed.json", 0);
    bench.publish(&format!("mcollective.node.{NODE}"), payload)
}

pub(super) fn sent(bench: &Bench) -> Vec<&str> {
    bench.sent.iter().map(|frame| frame.end.to.as_str()).collect()
}

/// Passes a receipt of `us` to the gateway.
pub(super) fn report(bench: &mut Bench, unit: u64, outcome: Outcome) -> Vec<Action> {
    let message = Control::Receipts(Receipts {
        to: "eu-1".parse().unwrap(),
        incarnation: Incarnation(1),
        limit: 8,
        said_by: None,
        receipts: vec![Receipt { unit: UnitId(unit), count: 1, outcome }],
    });
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }))
}

pub(super) fn record(bench: &Bench) -> RequestView {
    let query = RequestsQuery { limit: 1, ..RequestsQuery::default() };
    bench.gateway.requests(&query, at(bench.seconds)).requests.remove(0)
}

fn halt(bench: &mut Bench) {
    let stop = Stop::Collective { collective: "mcollective".parse().unwrap() };
    let (by, reason) = ("ops".to_owned(), String::new());
    let order =
        OrderGiven { stop, is_stop: true, by, reason, lasts: None, terms: Default::default() };
    bench.handle(Event::Ordered { order: Box::new(order) });
}

#[test]
fn record_shows_that_a_skipped_region_was_unreachable() {
    for is_cut_off in [false, true] {
        let mut bench = bench();
        hear(&mut bench, hints_of(("us-1", "us"), 2, true, &[], &[]));
        bench.wait(1);
        if is_cut_off {
            bench.handle(Event::LinkDown { link: LINK, reason: String::new() });
            bench.wait(10);
        }
        bench.handle(reading(true, &[NODE]));

        request(&mut bench);

        let record = record(&bench);
        let us: RegionId = "us".parse().unwrap();
        assert!(record.kept_from.iter().any(|kept| kept.region == us && kept.why == "not-there"));
        assert_eq!(record.unreachable.contains_key(&us), is_cut_off);
        assert_eq!(record.for_other_regions, 0);
    }
}

#[test]
fn record_counts_the_nodes_that_its_region_lacks() {
    let mut bench = misled();
    bench.handle(reading(true, &["other.example.net"]));
    request(&mut bench);
    assert_eq!(record(&bench).for_other_regions, 1);
}

#[test]
fn record_names_the_siblings_that_share_the_request() {
    let mut bench = misled();
    add_reader(&mut bench);
    request(&mut bench);
    assert_eq!(record(&bench).siblings, ["eu-0".parse::<GatewayId>().unwrap()]);
}

/// Adds the sibling `eu-0`, which reads the brokers and whose filter matches the node.
fn add_reader(bench: &mut Bench) {
    let mut adverts = vec![topology_of("eu-0", "eu", "eu-1"), offer_of("eu-0", "eu")];
    adverts.extend(hints_of(("eu-0", "eu"), 2, true, &[NODE], &[]));
    bench.greet_over(SIBLING, hello("eu", "eu-0", 5), adverts);
}

/// Waits for the query to the sibling, and answers it.
fn answer_lookup(bench: &mut Bench, held: bool) -> Vec<Action> {
    let query = bench.wait(1).into_iter().find_map(|action| match action {
        Action::Link(LinkOrder::Control { link: SIBLING, message: Control::NodeQuery(query) }) => {
            Some(query)
        }
        _ => None,
    });
    let mut query = query.expect("the sibling is asked");
    query.nodes.iter_mut().for_each(|node| node.held = held);
    let answer = NodeQuery { from: query.to.clone(), to: query.from.clone(), ..query };
    let message = Control::NodeQueryAnswer(answer);
    bench.handle(Event::Link(LinkFact::FromPeer { link: SIBLING, message }))
}

/// Lets a request of `us` for the node arrive, and the broker confirm it.
fn deliver(bench: &mut Bench) {
    let target = Target::Directed { identities: vec![NODE.to_owned()] };
    let actions = bench.frame(0, request_frame(9, target, None));
    assert_eq!(published(&actions).len(), 1, "a region always publishes the request");
    bench.pass(&actions);
}

pub(super) fn reported(actions: &[Action]) -> Vec<Outcome> {
    let receipts = actions.iter().filter_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Receipts(all), .. }) => Some(all),
        _ => None,
    });
    receipts.flat_map(|all| &all.receipts).map(|receipt| receipt.outcome).collect()
}

#[test]
fn a_request_goes_once_to_the_regions_left_out_if_its_node_is_unlisted() {
    let mut bench = misled();
    request(&mut bench);
    assert_eq!(sent(&bench), ["us"]);
    report(&mut bench, 1, Outcome::Unlisted);
    report(&mut bench, 1, Outcome::Unlisted);
    assert_eq!(sent(&bench), ["us", "ap"]);
    assert_eq!(bench.sent[0].end.body, bench.sent[1].end.body);
    assert_eq!(bench.created().delivered, 1, "an unlisted node counts as delivered");
    assert_eq!(record(&bench).kept_from, []);
}

#[test]
fn no_other_outcome_causes_a_second_attempt() {
    let absent = Outcome::Dropped(DropReason::ServiceAbsent);
    for outcome in [Some(Outcome::Delivered), Some(Outcome::InDoubt), Some(absent), None] {
        let mut bench = misled();
        request(&mut bench);
        bench.acknowledge();
        outcome.map(|outcome| report(&mut bench, 1, outcome));
        for _ in 0..40 {
            bench.wait(5);
        }
        assert_eq!(bench.created().created, 1, "{outcome:?}");
        assert_eq!(bench.gateway.ledger.fallbacks().next_deadline(), None, "nothing is kept");
    }
}

#[test]
fn only_the_destination_can_report_that_a_node_is_unlisted() {
    let mut bench = bench();
    hear(&mut bench, hints_of(("us-1", "us"), 2, true, &[], &[]));
    hear(&mut bench, hints_of(("ap-1", "ap"), 2, true, &[NODE], &[]));
    request(&mut bench);
    report(&mut bench, 1, Outcome::Unlisted);
    assert_eq!(sent(&bench), ["ap"]);
    assert_eq!(bench.created().delivered, 0);
}

#[test]
fn a_late_report_is_recorded_as_expired() {
    let mut bench = misled();
    request(&mut bench);
    for _ in 0..61 {
        bench.wait(1);
    }
    assert_eq!(dropped(&report(&mut bench, 1, Outcome::Unlisted)), [DropReason::Expired]);
    assert_eq!(sent(&bench), ["us"]);
}

#[test]
fn a_second_attempt_skips_a_region_that_has_joined_the_broker_of_the_first() {
    let mut bench = misled();
    request(&mut bench);
    let (mut us, mut ap) = (topology_of("us-1", "us", "eu-1"), topology_of("ap-1", "ap", "us-1"));
    place_of(&mut us).adjacencies.insert("ap-1".parse().unwrap(), 1);
    for (advert, other) in [(&mut us, "ap"), (&mut ap, "us")] {
        advert.draft.stamp.version = 9;
        place_of(advert).native = [other.parse().unwrap()].into();
    }
    hear(&mut bench, vec![us, ap]);
    report(&mut bench, 1, Outcome::Unlisted);
    assert_eq!(sent(&bench), ["us"]);
    assert_eq!(record(&bench).kept_from[0].why, "heard-through");
}

#[test]
fn a_second_attempt_follows_a_new_halt() {
    let mut bench = misled();
    request(&mut bench);
    halt(&mut bench);
    report(&mut bench, 1, Outcome::Unlisted);
    assert_eq!(sent(&bench), ["us"]);
    assert_eq!(record(&bench).kept_from[0].why, "halted");
}

#[test]
fn hints_leave_no_region_out_while_no_more_requests_can_be_kept() {
    let mut bench = misled();
    // Only the ledger gets the small limit, so that the queues still take the requests.
    let gateway = &mut bench.gateway;
    let mut config = gateway.config.clone();
    config.limits.queue_bytes_max = 100;
    gateway.ledger.reconfigure(
        &gateway.config,
        FabricView { config: &config, ..view!(gateway) },
        &mut Vec::new(),
    );
    request(&mut bench);
    request(&mut bench);
    assert_eq!(sent(&bench), ["us", "ap", "us"]);
    report(&mut bench, 1, Outcome::Delivered);
    request(&mut bench);
    assert_eq!(sent(&bench)[3..], ["us"], "the receipt has made room");
}

#[test]
fn a_receipt_reports_whether_the_list_has_the_node() {
    for (nodes, outcome) in [(&[NODE][..], Outcome::Delivered), (&[], Outcome::Unlisted)] {
        let mut bench = bench();
        bench.handle(reading(true, nodes));
        deliver(&mut bench);
        assert_eq!(reported(&bench.wait(1)), [outcome]);
    }
}

#[test]
fn a_gateway_without_the_list_asks_its_sibling_before_it_reports() {
    for (held, outcome) in [
        (Some(true), Outcome::Delivered),
        (Some(false), Outcome::Unlisted),
        (None, Outcome::Unlisted),
    ] {
        let mut bench = bench();
        add_reader(&mut bench);
        deliver(&mut bench);
        match held {
            Some(held) => drop(answer_lookup(&mut bench, held)),
            None => assert_eq!(reported(&[bench.wait(1), bench.wait(2)].concat()), []),
        }
        assert_eq!(reported(&bench.wait(1)), [outcome], "{held:?}");
    }
}

#[test]
fn a_request_leaves_the_region_if_the_filter_of_a_sibling_matched_by_chance() {
    for (held, regions) in [(true, &[][..]), (false, &["ap", "us"])] {
        let mut bench = misled();
        hear(&mut bench, hints_of(("us-1", "us"), 3, true, &[], &[]));
        add_reader(&mut bench);
        assert_eq!(unsent(&request(&mut bench)), [DropReason::LocalNode]);
        answer_lookup(&mut bench, held);
        assert_eq!(sent(&bench), regions);
        assert_eq!(record(&bench).local.len(), usize::from(held));
    }
}

#[test]
fn a_halt_is_recorded_if_the_filter_of_a_sibling_matched_by_chance() {
    let mut bench = misled();
    add_reader(&mut bench);
    halt(&mut bench);
    assert_eq!(dropped(&request(&mut bench)), []);
    assert_eq!(record(&bench).kept_from[0].why, "halted", "also while it counts as local");
    assert_eq!(dropped(&answer_lookup(&mut bench, false)), [DropReason::Halted]);
    assert_eq!(record(&bench).refused[0].reason, DropReason::Halted);
}

#[test]
fn the_filter_of_a_region_that_is_shut_out_leaves_no_region_out() {
    let mut bench = misled();
    hear(&mut bench, hints_of(("us-1", "us"), 3, true, &[], &[]));
    hear(&mut bench, hints_of(("ap-1", "ap"), 3, true, &[NODE], &[]));
    let policy = Policy { shut_out: ["ap".parse().unwrap()].into(), ..Policy::default() };
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    request(&mut bench);
    assert_eq!(sent(&bench), ["us"]);
}
