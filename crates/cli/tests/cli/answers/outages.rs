//! Tests of what `antiphon requests` shows while regions or gateways are down.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::Answer;
use antiphon_cli::{
    resource::requests::{self, Outcome, Records},
    source::archive::Silent,
};
use antiphon_core::{
    Absence, AbsenceCause, DropReason, RegionUnits, RejectedRegion, RequestView, RequestedNodes,
    RequestsView, ReturnedView, Tally,
};

use super::said;

/// Returns the record of a request from `eu` for 20 named nodes, a minute old.
fn answer(change: impl FnOnce(&mut RequestView)) -> Answer<RequestsView> {
    let mut answer: Answer<RequestsView> = said("records.json");
    answer.content.requests.truncate(1);
    let request = &mut answer.content.requests[0];
    (request.sent, request.returned, request.kept_from) = (Vec::new(), Vec::new(), Vec::new());
    request.content.as_mut().unwrap().nodes =
        RequestedNodes::Named { first: "n1".into(), count: None };
    request.messages = 20;
    request.first = answer.at - Duration::from_secs(60);
    change(request);
    answer
}

fn outcome(change: impl FnOnce(&mut RequestView)) -> Outcome {
    Outcome::of(&requests::merge(&[answer(change)], 1)[0])
}

fn reached(outcome: &Outcome) -> Vec<&str> {
    outcome.reached().map(|region| region.as_str()).collect()
}

fn sent(region: &str, created: u64, delivered: u64, dropped: Option<DropReason>) -> RegionUnits {
    let dropped = dropped.into_iter().map(|reason| (reason, created - delivered)).collect();
    let tally = Tally { created, delivered, dropped, ..Tally::default() };
    RegionUnits { region: region.parse().unwrap(), pending: tally.pending(), tally }
}

fn returned(region: &str, published: u64) -> ReturnedView {
    ReturnedView { region: region.parse().unwrap(), published, dropped: BTreeMap::new() }
}

fn kept(region: &str, why: &str, count: u64) -> RejectedRegion {
    RejectedRegion { region: region.parse().unwrap(), why: why.to_owned(), count }
}

#[test]
fn lost_region_is_a_problem_and_a_site_that_is_away_is_not() {
    for (is_away, problems, words) in [
        (false, &["us: unreachable at the time"][..], "not sent"),
        (true, &[], "not sent: it was away"),
    ] {
        let us: antiphon_core::RegionId = "us".parse().unwrap();
        let outcome = outcome(|request| {
            let cause = AbsenceCause::Unreachable;
            request.kept_from = vec![kept("us", "not-there", 20)];
            request
                .unreachable
                .insert(us.clone(), Absence { since: Duration::ZERO, cause, is_away });
        });
        assert_eq!(outcome.problems(), problems);
        assert_eq!(outcome.regions[&us].words(), [words]);
    }
}

#[test]
fn lost_region_is_no_problem_if_all_named_nodes_have_replied() {
    for (nodes, notes) in [(1, None), (20, Some("us: unreachable at the time"))] {
        let outcome = outcome(|request| {
            let cause = AbsenceCause::Unreachable;
            let absence = Absence { since: Duration::ZERO, cause, is_away: false };
            (request.messages, request.for_other_regions) = (nodes, nodes);
            request.kept_from = vec![kept("us", "not-there", nodes)];
            request.unreachable.insert("us".parse().unwrap(), absence);
            request.sent = vec![sent("ap", nodes, nodes, None)];
            request.returned = vec![returned("ap", nodes)];
        });
        assert_eq!(outcome.problems(), [""; 0]);
        assert_eq!(outcome.notes().as_deref(), notes);
    }
}

#[test]
fn named_node_of_another_region_that_never_replied_is_a_problem() {
    for (nodes, problem) in [(1, "no reply from the node"), (20, "no reply from 1 of 20 nodes")] {
        let outcome = outcome(|request| {
            (request.messages, request.for_other_regions) = (nodes, nodes);
            request.sent = vec![sent("ap", nodes, nodes, None)];
            request.returned = vec![returned("ap", nodes - 1)];
        });
        assert_eq!(outcome.problems(), [problem]);
    }
}

#[test]
fn halt_is_a_problem_even_if_it_begins_during_a_request_for_named_nodes() {
    let outcome = outcome(|request| {
        request.sent = vec![sent("ap", 5, 5, None)];
        request.kept_from = vec![kept("ap", "halted", 15), kept("us", "halted", 15)];
        request.kept_from.extend([kept("us", "not-there", 5), kept("za", "policy-export", 20)]);
    });
    assert_eq!(
        outcome.problems(),
        ["ap: 15 of 20 refused (halted)", "us: 15 of 20 refused (halted)"]
    );
}

#[test]
fn region_without_a_broker_is_not_reached_and_the_clients_region_is() {
    let outcome = outcome(|request| {
        request.sent = vec![sent("ap", 10, 10, None), sent("us", 20, 0, Some(DropReason::NoRoute))];
        request.returned = vec![returned("ap", 10)];
        request.for_other_regions = 10;
    });
    assert_eq!(reached(&outcome), ["ap", "eu"]);
    assert_eq!(outcome.problems(), ["us: not reached (no-route)"]);
}

#[test]
fn silent_node_of_another_region_does_not_count_for_the_clients_region() {
    let outcome = outcome(|request| {
        request.sent = vec![sent("ap", 20, 20, None)];
        request.returned = vec![returned("ap", 19)];
        request.for_other_regions = 20;
    });
    assert_eq!(reached(&outcome), ["ap"]);
}

#[test]
fn request_that_still_waits_for_a_route_has_not_reached_its_region() {
    let outcome = outcome(|request| request.sent = vec![sent("us", 20, 0, None)]);
    assert_eq!(reached(&outcome), ["eu"]);
    assert_eq!(outcome.problems(), ["us: not reached yet"]);
}

#[test]
fn request_that_was_just_sent_has_not_reached_its_region_and_is_not_late() {
    let mut answer = answer(|request| request.sent = vec![sent("us", 20, 0, None)]);
    answer.content.requests[0].first = answer.at;

    let outcome = Outcome::of(&requests::merge(&[answer], 1)[0]);

    assert_eq!(reached(&outcome), ["eu"]);
    assert_eq!(outcome.problems(), [""; 0]);
}

#[test]
fn missing_records_are_named_while_a_gateway_is_stopped_and_after_its_restart() {
    let own = answer(|request| request.siblings = vec!["eu-2".parse().unwrap()]);
    let sibling = |uptime| {
        let mut sibling = Answer { gateway: "eu-2".parse().unwrap(), ..own.clone() };
        sibling.content.requests.clear();
        sibling.content.uptime = Some(Duration::from_secs(uptime));
        sibling
    };
    let shown = |answers, silent| {
        let records = Records { asked: own.gateway.clone(), answers, silent };
        let merged = records.merged(1);
        (requests::recorded_nodes(&merged[0]).unwrap(), records.warnings(&merged).join("; "))
    };
    let stopped = Silent {
        gateway: "eu-2".parse().unwrap(),
        region: own.region.clone(),
        reason: "no route".to_owned(),
        away: false,
    };

    let (nodes, warning) = shown(vec![own.clone()], vec![stopped]);
    assert_eq!(nodes, "at least 20 named nodes");
    assert_eq!(warning, "records are missing from eu-2 of eu: no route");
    let (nodes, warning) = shown(vec![own.clone()], Vec::new());
    assert_eq!(nodes, "at least 20 named nodes");
    assert_eq!(warning, "records are missing from eu-2 of eu: it is no longer known");
    let (nodes, warning) = shown(vec![own.clone(), sibling(30)], Vec::new());
    assert_eq!(nodes, "at least 20 named nodes");
    assert_eq!(warning, "earlier records are missing from eu-2 of eu: it started 30s ago");
    let (nodes, warning) = shown(vec![own.clone(), sibling(90)], Vec::new());
    assert_eq!((&*nodes, &*warning), ("20 named nodes", ""));
}
