use super::*;
use crate::{CountBody, Incarnation};

const LISTEN: Duration = ms(2000);
const LONG: Duration = ms(60_000);
/// The timeout, less the round trip and the margin.
const DUE: Duration = ms(1750);

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn both() -> ReachableGateways {
    ["us-1", "us-2"].map(|name| name.parse().unwrap()).into()
}

/// Returns a census with a round trip of 100 ms, whose queries are on their way.
fn ordered() -> RegionReplyCount {
    let mut census =
        RegionReplyCount::new(ms(0), RegionRoundTrip { estimate: ms(100), least: ms(100) });
    let due_queries = census.take_due_queries(LISTEN, &both(), ms(20));
    assert_eq!((due_queries.gateways.len(), due_queries.age, due_queries.wait), (2, DUE, ms(1730)));
    census
}

fn sibling(name: &str, incarnation: u64, absent_for: Option<Duration>) -> CountedSibling {
    CountedSibling {
        gateway: name.parse().unwrap(),
        incarnation: Some(Incarnation(incarnation)),
        absent_for,
    }
}

/// Returns the report of a gateway that has been in the group for long, and has three replies.
fn steady(siblings: Vec<CountedSibling>) -> CountReport {
    CountReport {
        incarnation: Incarnation(1),
        senders: Senders { nodes: 3, checksum: 7 },
        remembered_for: LONG,
        unbroken_for: LONG,
        member_for: LONG,
        tally: None,
        has_left: false,
        siblings,
    }
}

fn receive(census: &mut RegionReplyCount, from: &str, report: &CountReport) {
    let message = CountMessage {
        from: from.parse().unwrap(),
        to: "eu-1".parse().unwrap(),
        limit: 1,
        request: "0".repeat(32).parse().unwrap(),
        age: DUE,
        body: CountBody::Report(report.clone()),
    };
    census.on_count_report(&message, report, ms(1850));
}

/// Returns the number of nodes that these reports prove, or the state of the count.
fn total(reports: &[(&str, CountReport)]) -> Result<u64, Count> {
    let mut census = ordered();
    census.on_delivery_confirmed(ms(160));
    for (from, report) in reports {
        receive(&mut census, from, report);
    }
    let reachable = reports.iter().map(|(from, _)| from.parse().unwrap()).collect();
    let count = census.count_from_reports(LISTEN, &reachable);
    let Count::Taken(shares) = count else { return Err(count) };
    Ok(shares.iter().map(|share| share.senders.nodes).sum())
}

#[test]
fn count_needs_each_sibling_that_was_in_the_group() {
    let beside = |absent_for| ("us-1", steady(vec![sibling("us-2", 1, absent_for)]));
    assert_eq!(total(&[beside(None)]), Err(Count::Awaited(Some("us-2".to_owned()))));
    assert_eq!(total(&[beside(None), ("us-2", steady(vec![]))]), Ok(6));
    assert!(matches!(total(&[beside(Some(ms(1000)))]), Err(Count::Failed(_))));
    assert_eq!(total(&[beside(Some(ms(3000)))]), Ok(3));

    let restarted = CountReport { incarnation: Incarnation(2), ..steady(vec![]) };
    assert!(matches!(total(&[beside(None), ("us-2", restarted)]), Err(Count::Failed(_))));
}

#[test]
fn count_fails_if_two_members_take_each_other_for_gone() {
    let without = |name| steady(vec![sibling(name, 1, Some(ms(3000)))]);
    let reason = "its gateways us-1 and us-2 do not hear each other on its broker".to_owned();
    let split = [("us-1", without("us-2")), ("us-2", without("us-1"))];
    assert_eq!(total(&split), Err(Count::Failed(reason)));

    let outside = CountReport { member_for: Duration::ZERO, ..steady(vec![]) };
    assert_eq!(total(&[("us-1", without("us-2")), ("us-2", outside)]), Ok(6));
}

#[test]
fn count_fails_if_a_report_covers_only_a_part_of_the_time() {
    for report in [
        CountReport { remembered_for: ms(1000), ..steady(vec![]) },
        CountReport { unbroken_for: ms(1000), ..steady(vec![]) },
        CountReport { member_for: ms(1000), ..steady(vec![]) },
        CountReport { has_left: true, ..steady(vec![]) },
    ] {
        assert!(matches!(total(&[("us-1", report.clone())]), Err(Count::Failed(_))), "{report:?}");
    }
}

#[test]
fn count_survives_restarts_only_with_a_handover() {
    let left = |siblings| CountReport { has_left: true, ..steady(siblings) };
    let first = ("us-1", left(vec![sibling("us-2", 1, None)]));
    let new = (
        "us-1",
        CountReport { incarnation: Incarnation(2), member_for: ms(900), ..steady(vec![]) },
    );
    let in_turn = ("us-2", left(vec![sibling("us-1", 2, None)]));
    let at_once = ("us-2", left(vec![sibling("us-1", 1, None)]));

    assert_eq!(total(&[first.clone(), in_turn, new.clone()]), Ok(9));
    assert!(matches!(total(&[first, at_once, new]), Err(Count::Failed(_))));
}

#[test]
fn count_before_a_late_receipt_is_ordered_again() {
    let mut census = ordered();
    receive(&mut census, "us-1", &steady(vec![]));
    assert_eq!(census.count_from_reports(LISTEN, &both()), Count::Awaited(None));

    census.on_delivery_confirmed(ms(3000));

    assert!(matches!(census.count_from_reports(LISTEN, &both()), Count::Awaited(_)));
    assert_eq!(census.take_due_queries(LISTEN, &both(), ms(3000)).wait, DUE);
}

#[test]
fn nodes_keep_half_of_the_timeout_however_late_the_discovery_arrives() {
    let one_way = ms(50);
    let direct = RegionRoundTrip { estimate: ms(100), least: ms(100) };
    let lossy = RegionRoundTrip { estimate: ms(640), least: ms(100) };
    let behind_hub = RegionRoundTrip { estimate: ms(5000), least: ms(0) };
    for round_trip in [direct, lossy, behind_hub] {
        for receipt in (100..5000).step_by(50).map(ms) {
            let mut census = RegionReplyCount::new(ms(0), round_trip);
            census.on_delivery_confirmed(receipt);

            let delivered = receipt.saturating_sub(one_way);
            let counted = census.age_at_which_to_count(LISTEN) + one_way;
            assert!(counted >= delivered + LISTEN / 2, "{round_trip:?}, receipt after {receipt:?}");
        }
    }
}

#[test]
fn query_is_repeated_only_when_its_report_is_late() {
    let mut census = ordered();
    census.on_delivery_confirmed(ms(160));
    let sent = [160, 2000, 2500, 2600]
        .map(|now| census.take_due_queries(LISTEN, &both(), ms(now)).gateways.len());
    assert_eq!(sent, [0, 0, 2, 0]);
}

#[test]
fn flood_of_questions_causes_few_queries() {
    let mut census = ordered();
    for now in 20..1020 {
        census.take_due_queries(LISTEN + ms(now), &both(), ms(now));
    }
    assert_eq!(census.rounds, QUICK_ROUNDS + 1);
}
