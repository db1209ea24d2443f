//! Regions of separate teams, and regions that are shut out.

use antiphon_wire::{EventKind, EventSubject};

use super::*;
use crate::{
    AnswerPart, AskFailure, IdentityHash, NodeEvent, NodeQuery, Order, OrderError, OrderGiven,
    QueriedNode, Question, QuestionKey, RequestsQuery, Stop,
    model::policy::{Carriers, Follow, NodeNames, Policy, Rate},
};

fn region(name: &str) -> RegionId {
    name.parse().unwrap()
}

fn under(policy: Policy) -> Bench {
    let mut settings = config("eu", "eu-1");
    settings.events.receive.kinds = EventKind::ALL.into();
    let mut bench = Bench::with(settings);
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    bench
}

fn receive(bench: &mut Bench, message: Control) -> Vec<Action> {
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }))
}

fn learn(bench: &mut Bench, adverts: Vec<Advert>) {
    receive(bench, Control::Adverts { adverts, answered: false });
}

fn ping(bench: &mut Bench) -> Vec<DropReason> {
    let (subject, payload) = golden("v1-ping.json", 0);
    dropped(&bench.publish(&subject, payload))
}

fn collective() -> Stop {
    Stop::Collective { collective: "mcollective".parse().unwrap() }
}

fn ours(is_stop: bool) -> OrderGiven {
    let (by, reason) = ("root".to_owned(), String::new());
    OrderGiven { stop: collective(), is_stop, by, reason, lasts: None, terms: Default::default() }
}

/// Lets `us` halt the collective or lift its halt, after all orders of ours.
fn order_in_us(bench: &mut Bench, is_stop: bool) {
    let OrderGiven { stop, by, reason, .. } = ours(is_stop);
    let order =
        Order { stop, is_stop, by, reason, made: at(5).unix, until: at(100).unix, ends: None };
    bench.handle(signed_order("us", order));
}

/// Returns `eu-1` and `ap-1`, which is behind `us-1` and names these carriers.
fn with_ap(policy: Policy, carriers: Carriers) -> Bench {
    let mut bench = under(policy);
    let mut us = topology_of("us-1", "us", "eu-1");
    us.draft.stamp.version = 2;
    place_of(&mut us).adjacencies.insert("ap-1".parse().unwrap(), 1);
    let mut ap = topology_of("ap-1", "ap", "us-1");
    place_of(&mut ap).carriers = carriers;
    learn(&mut bench, vec![us, ap, offer_of("ap-1", "ap")]);
    bench
}

fn destinations(bench: &Bench) -> Vec<&str> {
    bench.sent.iter().map(|frame| frame.end.to.as_str()).collect()
}

/// Returns a frame from `us` with a recorded answer, and the node that sent it.
fn answer(unit: u64) -> (Frame, String) {
    let (_, payload) = golden("v1-ping.json", 1);
    let node = Transport::decode(payload.clone()).unwrap().reply().unwrap().sender;
    let mut frame = reply_frame("us", "eu", unit);
    let Body::Reply(reply) = &mut frame.end.body else { panic!() };
    reply.payload = payload;
    (frame, node)
}

/// Returns a frame from `us` with a recorded event of `n5.example.net`.
fn event(unit: u64, index: usize) -> Frame {
    let (subject, payload) = golden("lifecycle-and-registration.json", index);
    let mut frame = reply_frame("us", "eu", unit);
    let subject = EventSubject::try_from(subject).unwrap();
    frame.end.body = Body::NodeEvent(NodeEvent { subject, payload });
    frame
}

fn following_us() -> Policy {
    Policy { follow_halts: Follow::Regions([region("us")].into()), ..Policy::for_separate_teams() }
}

#[test]
fn halt_is_lifted_only_by_the_region_that_gave_it() {
    for (policy, reasons) in
        [(Policy::default(), vec![]), (following_us(), vec![DropReason::Halted])]
    {
        let mut bench = under(policy);
        bench.handle(Event::Ordered { order: Box::new(ours(true)) });
        order_in_us(&mut bench, false);
        assert_eq!(ping(&mut bench), reasons);
    }
}

#[test]
fn halt_of_another_team_applies_only_if_it_is_followed_and_cannot_be_lifted_here() {
    let mut bench = under(Policy::for_separate_teams());
    order_in_us(&mut bench, true);
    assert_eq!(ping(&mut bench), []);

    bench.handle(Event::PolicyApplied { policy: Box::new(following_us()) });
    assert_eq!(ping(&mut bench), [DropReason::Halted]);
    let theirs = Err(OrderError::TheirHalt(collective(), region("us")));
    assert_eq!(bench.gateway.may_order(&ours(false)), theirs);
    bench.handle(Event::Ordered { order: Box::new(ours(true)) });
    bench.handle(Event::Ordered { order: Box::new(ours(false)) });
    assert_eq!(bench.gateway.may_order(&ours(false)), theirs, "ours is lifted, theirs is not");
}

#[test]
fn halt_of_a_separate_team_does_not_stop_transit() {
    for (policy, is_halted) in [(Policy::default(), true), (Policy::for_separate_teams(), false)] {
        let mut bench = under(policy);
        bench.handle(Event::Ordered { order: Box::new(ours(true)) });
        let mut frame = request_frame(1, broadcast(), None);
        frame.end.to = region("ap");
        assert_eq!(dropped(&bench.frame(0, frame)) == [DropReason::Halted], is_halted);
    }
}

#[test]
fn region_carries_a_request_only_if_both_ends_accept_it() {
    let only = |names: &[&str]| Some(names.iter().map(|name| region(name)).collect());
    let never_us = Carriers { only: only(&["us"]), never: [region("us")].into() };
    for (ours, theirs, reached) in [
        (None, Carriers::default(), vec!["ap", "us"]),
        (only(&["us"]), Carriers { only: only(&["us"]), ..Carriers::default() }, vec!["ap", "us"]),
        (only(&["za"]), Carriers::default(), vec!["us"]),
        (None, Carriers { only: only(&[]), ..Carriers::default() }, vec!["us"]),
        (None, never_us, vec!["us"]),
    ] {
        let mut bench =
            with_ap(Policy { carriers: ours.clone(), ..Policy::default() }, theirs.clone());
        ping(&mut bench);
        assert_eq!(destinations(&bench), reached, "{ours:?} {theirs:?}");
    }
}

#[test]
fn waiting_request_leaves_when_the_policy_names_a_carrier() {
    let mut bench = with_ap(Policy::for_separate_teams(), Carriers::default());
    ping(&mut bench);
    let policy = Policy { carriers: Some([region("us")].into()), ..Policy::for_separate_teams() };
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    assert_eq!(destinations(&bench), ["us", "ap"]);
}

#[test]
fn assumed_policy_decides_who_carries_a_request() {
    let (open, separate) = (Policy::default(), Policy::for_separate_teams());
    for (policy, assumed, is_deliverable) in [(&open, &separate, false), (&separate, &open, true)] {
        let bench = with_ap(policy.clone(), Carriers::default());
        let asked = crate::ExplainQuery {
            subject: "mcollective.broadcast.agent.rpcutil".to_owned(),
            what_if: vec![crate::Assumption::Policy { policy: Box::new(assumed.clone()) }],
            ..crate::ExplainQuery::default()
        };
        let explanation = bench.gateway.explain(&asked, at(bench.seconds)).unwrap();
        assert_eq!(explanation.is_deliverable(), is_deliverable, "{explanation:?}");
    }
}

#[test]
fn answers_and_events_of_a_region_have_rates_of_their_own() {
    let mut policy = Policy::default();
    policy.limits.answers = Some(Rate { per_second: 1, burst: 2 });
    policy.limits.events = Some(Rate { per_second: 1, burst: 1 });
    let mut bench = under(policy);
    let frames = [answer(1).0, answer(2).0, answer(3).0, event(4, 0), event(5, 0)];
    let passes =
        |(number, frame)| dropped(&bench.frame(number, frame)) != [DropReason::RateLimited];
    assert_eq!((0..).zip(frames).map(passes).collect::<Vec<_>>(), [true, true, false, true, false]);
}

#[test]
fn region_speaks_only_for_nodes_that_no_other_region_owns() {
    for (owner, is_foreign) in [("us", false), ("ap", true), ("eu", true)] {
        let nodes = NodeNames([(region(owner), vec!["*.example.net".parse().unwrap()])].into());
        let mut bench = under(Policy { nodes, ..Policy::default() });
        let (frame, node) = answer(1);
        for (number, frame) in (0..).zip([frame, event(2, 0), event(3, 1)]) {
            let actions = bench.frame(number, frame);
            assert_eq!(
                dropped(&actions) == [DropReason::ForeignNode],
                is_foreign,
                "{owner} {number}"
            );
            assert_eq!(published(&actions).is_empty(), is_foreign, "{owner} {number}");
        }
        let (_, request) = golden("v1-ping.json", 0);
        bench.publish(&format!("mcollective.node.{node}"), request.clone());
        assert_eq!(bench.sent.is_empty(), is_foreign, "{owner} gets the request");
        bench.sent.clear();
        bench.publish("mcollective.node.other.example.org", request);
        assert_eq!(destinations(&bench), ["us"], "other names may be anywhere");
    }
}

#[test]
fn shut_out_region_gets_no_messages_and_gives_no_messages_or_orders() {
    let mut bench = with_ap(Policy::default(), Carriers::default());
    order_in_us(&mut bench, true);
    let policy = Policy { shut_out: [region("us"), region("eu")].into(), ..Policy::default() };
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });

    assert_eq!((ping(&mut bench), bench.sent.len()), (vec![], 0), "it does not carry for ap");
    let mut transit = request_frame(4, broadcast(), None);
    transit.end.to = region("ap");
    let frames = [request_frame(1, broadcast(), None), answer(2).0, event(3, 0), transit];
    for (number, frame) in (0..).zip(frames) {
        assert_eq!(dropped(&bench.frame(number, frame)), [DropReason::ShutOut], "{number}");
    }
    assert!(bench.gateway.orders().iter().all(|view| !view.holds));

    let policy = Policy { follow_halts: Follow::Regions([].into()), ..Policy::default() };
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    ping(&mut bench);
    assert!(destinations(&bench).contains(&"us"), "it is let in again");
}

#[test]
fn shut_out_region_gets_no_answers_to_questions() {
    let mut bench = under(Policy { shut_out: [region("us")].into(), ..Policy::default() });
    let from: GatewayId = "us-1".parse().unwrap();
    let asked = QuestionKey { from: from.clone(), incarnation: Incarnation(1), number: 1 };
    let (to, topic) = ("eu-1".parse().unwrap(), "report".to_owned());
    let question =
        Question { asked, to, limit: 3, part: 0, topic: topic.clone(), body: Bytes::new() };
    let actions = receive(&mut bench, Control::Question(question));
    assert!(!actions.iter().any(|action| matches!(action, Action::Answer { .. })));
    assert!(actions.iter().any(|action| matches!(
        action,
        Action::Link(LinkOrder::Control { message: Control::Answer(answer), .. })
            if matches!(answer.content, AnswerPart::Refused(_))
    )));

    let timeout = std::time::Duration::from_secs(3);
    let actions =
        bench.handle(Event::Ask { ticket: 1, to: from, topic, body: Bytes::new(), timeout });
    let is_refused = |action: &Action| {
        matches!(action, Action::Answered { answer: Err(AskFailure::Refused(_)), .. })
    };
    assert!(actions.iter().any(is_refused), "our operator does not wait either");
}

#[test]
fn region_without_the_list_of_nodes_learns_no_names_from_duplicates() {
    for (is_restricted, name) in [(false, "n1.example.net"), (true, "")] {
        let mut settings = config("eu", "eu-1");
        settings.hints.identities = ["n1.example.net".parse().unwrap()].into();
        settings.answer.extend(is_restricted.then(|| ("nodes".to_owned(), [].into())));
        let mut bench = Bench::with(settings);
        let identity = IdentityHash::of("n1.example.net");
        let query = NodeQuery {
            from: "us-1".parse().unwrap(),
            to: "eu-1".parse().unwrap(),
            limit: 3,
            collective: "mcollective".parse().unwrap(),
            nodes: vec![QueriedNode { identity, name: "n1.example.net".to_owned(), held: true }],
        };
        let shown = receive(&mut bench, Control::NodeQuery(query)).into_iter().find_map(|action| {
            match action {
                Action::Link(LinkOrder::Control {
                    message: Control::NodeQueryAnswer(answer),
                    ..
                }) => Some(answer.nodes[0].name.clone()),
                _ => None,
            }
        });
        assert_eq!(shown.as_deref(), Some(name));
    }
}

#[test]
fn region_sees_only_its_own_part_of_requests() {
    let nodes = NodeNames([(region("us"), vec!["*.us".parse().unwrap()])].into());
    let mut bench = with_ap(Policy { nodes, ..Policy::default() }, Carriers::default());
    bench.publish("mcollective.node.n1.us", golden("v1-rpc-directed.json", 0).1);
    ping(&mut bench);
    bench.handle(Event::Tick);
    let seen = |name: Option<&str>| {
        let mut view =
            bench.gateway.requests(&RequestsQuery { limit: 9, ..RequestsQuery::default() }, at(0));
        view.keep_involving(name.map(region).as_ref());
        view.requests
    };
    let counts = [Some("us"), Some("ap"), Some("za"), None].map(|name| seen(name).len());
    assert_eq!(counts, [2, 1, 0, 0]);
    let text = format!("{:?}", seen(Some("us")));
    assert!(!text.contains("n1.us") && !text.contains("\"ap\""), "{text}");
}
