//! The count of the replies to a discovery, at both ends.

use std::collections::BTreeSet;

use antiphon_wire::reach::{
    Attendance, ConfirmedServers, Count, NamesQuery, NamesQuestion, ReachQuestion, Scope, Senders,
    Share, Tally,
};

use super::reach::{discover, from_peer, question};
use super::*;
use crate::{
    AttendanceReport, BrokerPing, CountBody, CountMessage, CountQuery, CountReport, NamesRoute,
    model::policy::{NodeNames, Policy},
};

/// The return address of a client beside `us-1`.
const ADDRESS: &str = "antiphon.return.us.us-1.c.0.mcollective.reply.x.y";

fn counting_question() -> ReachQuestion {
    ReachQuestion { listen_ms: Some(2000), ..question(golden("v1-ping.json", 0).1, &[]) }
}

fn sent(actions: &[Action]) -> Vec<CountBody> {
    let bodies = actions.iter().filter_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Count(count), .. }) => {
            Some(count.body.clone())
        }
        _ => None,
    });
    bodies.collect()
}

fn receive(bench: &mut Bench, body: CountBody) {
    let message = CountMessage {
        from: "us-1".parse().unwrap(),
        to: "eu-1".parse().unwrap(),
        limit: 1,
        request: counting_question().request,
        age: Duration::from_secs(2),
        body,
    };
    from_peer(bench, Control::Count(Box::new(message)));
}

/// Orders a count that is due in a second.
fn order(bench: &mut Bench, address: &str) {
    let query =
        CountQuery { address: address.to_owned(), wait: Duration::from_secs(1), scope: None };
    receive(bench, CountBody::Query(query));
}

/// Asks as a client does. Returns the count of `us`, and the number of queries that were sent.
fn ask(bench: &mut Bench) -> (Option<Count>, usize) {
    let question = Box::new(counting_question());
    let actions = bench.handle(Event::ClientAsked { question, reply_to: String::new() });
    let Some(Action::AnswerClient { answer, .. }) = actions.last() else { panic!("{actions:?}") };
    (answer.regions["us"].count.clone(), sent(&actions).len())
}

#[test]
fn report_includes_the_replies_that_still_waited_in_the_broker() {
    let mut bench = Bench::new();
    order(&mut bench, ADDRESS);
    let due = bench.wait(1);
    assert_eq!(sent(&due), []);

    let request = counting_question().request.to_string();
    let echoed = Federation { request, reply_to: ADDRESS.to_owned(), targets: vec![] };
    let reply = Transport::decode(golden("v1-ping.json", 1).1).unwrap();
    bench.publish(REPLY_SUBJECT, reply.edit().federation(Some(&echoed)).finish());

    let reports = sent(&bench.pass(&due));
    assert!(matches!(&reports[..], [CountBody::Report(report)] if report.senders.nodes == 1));
}

#[test]
fn report_admits_a_broken_connection() {
    let mut bench = Bench::new();
    order(&mut bench, ADDRESS);
    bench.handle(Event::BrokerDown);

    let reports = sent(&bench.wait(1));
    assert!(
        matches!(&reports[..], [CountBody::Report(report)] if report.unbroken_for.as_secs() == 1)
    );
}

fn ping_of_sibling() -> Action {
    Action::PingOnBroker { gateway: "eu-2".parse().unwrap() }
}

fn hear_sibling(bench: &mut Bench) -> Vec<Action> {
    bench.handle(Event::BeaconHeard(testing::beacon("eu", "eu-2", bench.now().unix)))
}

/// Ends the ping of `eu-2` with this result, and returns the reports that follow.
fn end_ping(bench: &mut Bench, result: fn(GatewayId) -> BrokerPing) -> Vec<CountBody> {
    let actions = bench.handle(Event::BrokerPing(result("eu-2".parse().unwrap())));
    sent(&bench.pass(&actions))
}

/// Returns `eu-1` when the count of a discovery is due, after a first ping of `eu-2` with this result.
/// Also returns true if a further ping has followed the discovery, and the reports so far.
fn with_count_due(result: fn(GatewayId) -> BrokerPing) -> (Bench, bool, Vec<CountBody>) {
    let mut bench = Bench::new();
    bench.handle(Event::BrokerPing(BrokerPing::Subscribed));
    assert!(hear_sibling(&mut bench).contains(&ping_of_sibling()));
    end_ping(&mut bench, result);
    bench.wait(1);

    let mut actions = bench.frame(0, request_frame(1, broadcast(), None));
    actions.extend(bench.handle(Event::Tick));
    bench.pass(&actions);
    order(&mut bench, ADDRESS);
    let due = bench.wait(1);
    let reports = sent(&bench.pass(&due));
    (bench, actions.contains(&ping_of_sibling()), reports)
}

#[test]
fn report_waits_without_an_alarm_until_a_busy_sibling_answers_the_ping_after_a_discovery() {
    let (mut bench, is_pinged, reports) = with_count_due(BrokerPing::Answered);
    assert_eq!((is_pinged, reports), (true, vec![]));
    for _ in 0..2 {
        assert_eq!(end_ping(&mut bench, BrokerPing::Handled), []);
        bench.wait(1);
    }
    assert_eq!(bench.gateway.siblings.own_troubles().lost_gateways, BTreeSet::new());

    let reports = end_ping(&mut bench, BrokerPing::Answered);

    assert!(matches!(&reports[..], [CountBody::Report(it)] if it.unbroken_for.as_secs() > 10));
}

#[test]
fn report_with_a_gap_follows_a_ping_that_finds_no_sibling() {
    let (mut bench, ..) = with_count_due(BrokerPing::Answered);
    let reports = end_ping(&mut bench, BrokerPing::NoSubscriber);
    assert!(matches!(&reports[..], [CountBody::Report(it)] if it.unbroken_for.is_zero()));
}

#[test]
fn report_does_not_wait_for_pings_that_the_broker_denies() {
    let (_, is_pinged, reports) = with_count_due(BrokerPing::NoSubscriber);
    assert_eq!((is_pinged, reports.len()), (false, 1));

    let (mut denied_later, ..) = with_count_due(BrokerPing::Answered);
    let actions = hear_sibling(&mut denied_later);
    assert_eq!(sent(&denied_later.pass(&actions)).len(), 1);
}

#[test]
fn query_for_foreign_replies_is_ignored() {
    let foreign = ADDRESS.replace("us.us-1", "ap.ap-1");
    let mut bench = Bench::new();
    order(&mut bench, &foreign);
    let due = bench.wait(1);
    assert_eq!(sent(&bench.pass(&due)), []);
}

#[test]
fn reply_that_the_policy_refuses_is_not_awaited() {
    let owned = ("eu".parse().unwrap(), vec!["*.example.net".parse().unwrap()]);
    let policy = Box::new(Policy { nodes: NodeNames([owned].into()), ..Policy::default() });
    assert_refused_after(Event::PolicyApplied { policy }, 1);
}

#[test]
fn reply_that_is_too_large_for_our_broker_stays_missing() {
    assert_refused_after(Event::BrokerMoved(BrokerInfo { max_payload: 100, ..broker() }), 0);
}

/// Delivers the receipt for the discovery.
fn confirm(bench: &mut Bench) {
    let receipts = vec![Receipt { unit: UnitId(1), count: 1, outcome: Outcome::Delivered }];
    let to = "eu-1".parse().unwrap();
    let receipts = Receipts { to, incarnation: Incarnation(1), limit: 3, said_by: None, receipts };
    from_peer(bench, Control::Receipts(receipts));
}

/// Checks the count that a client gets if this event makes the gateway drop a reply.
fn assert_refused_after(event: Event, refused: u64) {
    let mut bench = Bench::new();
    discover(&mut bench);
    confirm(&mut bench);
    assert_eq!(ask(&mut bench), (Some(Count::Awaited(Some("us-1".to_owned()))), 1));

    bench.handle(event);
    let mut frame = reply_frame("us", "eu", 1);
    let Body::Reply(reply) = &mut frame.end.body else { unreachable!() };
    reply.request = counting_question().request.to_string();
    reply.payload = golden("v1-ping.json", 1).1;
    assert_eq!(dropped(&bench.frame(0, frame)).len(), 1);
    let senders = Senders { nodes: 3, checksum: 7 };
    let long = Duration::from_secs(60);
    let report = CountReport {
        incarnation: Incarnation(5),
        senders,
        remembered_for: long,
        unbroken_for: long,
        member_for: long,
        has_left: false,
        siblings: vec![],
        tally: None,
    };
    receive(&mut bench, CountBody::Report(report));

    let share = Share { gateway: "us-1".to_owned(), senders, refused };
    assert_eq!(ask(&mut bench), (Some(Count::Taken(vec![share])), 0));
}

#[test]
fn report_drops_the_incarnation_of_a_sibling_that_restarts_with_a_wrong_clock() {
    let mut bench = Bench::new();
    let mut beacon = testing::beacon("eu", "eu-2", bench.now().unix);
    bench.handle(Event::BeaconHeard(beacon.clone()));
    beacon.incarnation.0 += 1;
    beacon.made += Duration::from_secs(3600);
    bench.handle(Event::BeaconHeard(beacon));

    order(&mut bench, ADDRESS);
    let due = bench.wait(1);

    let reports = sent(&bench.pass(&due));
    let [CountBody::Report(report)] = &reports[..] else { panic!("{reports:?}") };
    let present = report.siblings.iter().filter(|sibling| sibling.absent_for.is_none());
    assert_eq!(Vec::from_iter(present.map(|sibling| sibling.incarnation)), [None]);
}

#[test]
fn names_need_a_reply_from_that_region_and_the_collective_of_the_discovery() {
    let allowed = NamesRoute::Ask { gateway: "us-1".parse().unwrap(), nodes: 9 };
    for (replies, collective, expected) in [
        (1, "mcollective", allowed),
        (0, "mcollective", NamesRoute::Refused),
        (1, "secret", NamesRoute::Refused),
    ] {
        let mut bench = Bench::new();
        discover(&mut bench);
        let scope = Scope { collective: collective.parse().unwrap(), agent: None };
        let question =
            Box::new(ReachQuestion { scope: Some(scope.clone()), ..counting_question() });
        bench.handle(Event::ClientAsked { question, reply_to: String::new() });
        let report = CountReport {
            incarnation: Incarnation(5),
            senders: Senders { nodes: replies, checksum: 7 },
            remembered_for: Duration::ZERO,
            unbroken_for: Duration::ZERO,
            member_for: Duration::ZERO,
            has_left: false,
            siblings: vec![],
            tally: Some(Tally { known: Senders { nodes: 9, checksum: 1 }, ..Tally::default() }),
        };
        receive(&mut bench, CountBody::Report(report));

        let question = NamesQuestion {
            number: 1,
            request: counting_question().request,
            via: "eu-1".to_owned(),
            gateway: "us-1".to_owned(),
            query: NamesQuery { scope, answered: None, after: None },
        };

        assert_eq!(bench.gateway.route_names(&question, bench.now()), expected);
    }
}

/// Asks as a client that wants to end early. Returns the attendance of `us`, and the calls that were sent.
fn ask_attendance(bench: &mut Bench) -> (Attendance, usize) {
    let scope = Some(Scope { collective: "mcollective".parse().unwrap(), agent: None });
    let question = Box::new(ReachQuestion { scope, wants_attendance: true, ..counting_question() });
    let actions = bench.handle(Event::ClientAsked { question, reply_to: String::new() });
    let Some(Action::AnswerClient { answer, .. }) = actions.last() else { panic!("{actions:?}") };
    let calls =
        sent(&actions).into_iter().filter(|body| matches!(body, CountBody::AttendanceCall(_)));
    (answer.attendance["us"].clone(), calls.count())
}

#[test]
fn attendance_counts_only_if_it_was_called_after_the_receipt() {
    let mut bench = Bench::new();
    let nodes = Senders { nodes: 2, checksum: 7 };
    let servers = ConfirmedServers { nodes: [("N1".to_owned(), nodes)].into(), ..<_>::default() };
    let report =
        CountBody::AttendanceReport(AttendanceReport { servers: Some(servers), tally: None });
    discover(&mut bench);
    assert_eq!(ask_attendance(&mut bench), (Attendance::Awaited, 0));
    receive(&mut bench, report.clone());

    confirm(&mut bench);
    assert_eq!(ask_attendance(&mut bench), (Attendance::Awaited, 1));
    assert_eq!(ask_attendance(&mut bench), (Attendance::Awaited, 0));
    receive(&mut bench, report);

    assert_eq!(ask_attendance(&mut bench), (Attendance::Nodes(nodes), 0));
}

#[test]
fn client_of_an_earlier_release_causes_no_check() {
    let mut bench = Bench::new();
    discover(&mut bench);
    confirm(&mut bench);
    let scope = Some(Scope { collective: "mcollective".parse().unwrap(), agent: None });
    let question = Box::new(ReachQuestion { scope, ..counting_question() });

    let actions = bench.handle(Event::ClientAsked { question, reply_to: String::new() });

    assert!(matches!(sent(&actions)[..], [CountBody::Query(_)]), "{actions:?}");
    assert!(!actions.iter().any(|action| matches!(action, Action::CheckAttendance { .. })));
}
