//! Orders of operators: what they stop, how they spread, and how they survive a restart.

use std::time::Duration;

use super::*;
use crate::{
    Assumption, ExplainQuery, ORDERS_MAX, Order, OrderError, OrderGiven, Stop,
    model::policy::{Follow, Policy},
};

fn given(stop: Stop, is_stop: bool) -> OrderGiven {
    let (by, reason) = ("root".to_owned(), "leak".to_owned());
    OrderGiven { stop, is_stop, by, reason, lasts: None, terms: Default::default() }
}

fn order(stop: Stop, is_stop: bool) -> Event {
    Event::Ordered { order: Box::new(given(stop, is_stop)) }
}

fn pair() -> Stop {
    Stop::pair("us".parse().unwrap(), "eu".parse().unwrap())
}

fn collective() -> Stop {
    Stop::Collective { collective: "mcollective".parse().unwrap() }
}

fn link() -> Stop {
    Stop::Link { with: "us".parse().unwrap() }
}

fn ping(bench: &mut Bench) -> Vec<DropReason> {
    let (subject, payload) = golden("v1-ping.json", 0);
    dropped(&bench.publish(&subject, payload))
}

fn holds(bench: &Bench) -> usize {
    bench.gateway.orders().iter().filter(|view| view.holds).count()
}

fn signed(actions: &[Action]) -> &Order {
    let mut orders = actions.iter().filter_map(|action| match action {
        Action::SignOrder { entry } => Some(&entry.order),
        _ => None,
    });
    orders.next().unwrap()
}

fn order_of(region: &str, stop: Stop) -> Event {
    let order = Order {
        stop,
        is_stop: true,
        by: "ops at us-1".to_owned(),
        reason: "leak".to_owned(),
        made: at(0).unix,
        until: at(100).unix,
        ends: None,
    };
    signed_order(region, order)
}

#[test]
fn a_halt_stops_requests_both_ways_at_once_and_is_lifted() {
    let caller = Stop::Caller { caller: "choria=*.mcollective".parse().unwrap() };
    for stop in [collective(), caller, pair()] {
        let mut bench = Bench::new();
        let actions = bench.handle(order(stop.clone(), true));
        let signed = signed(&actions);
        assert_eq!((&signed.stop, &*signed.by), (&stop, "root at eu-1"));
        assert!(actions.iter().any(|action| matches!(action, Action::Alarm { raised: true, .. })));
        assert_eq!(ping(&mut bench), [DropReason::Halted], "{stop}");
        let frame = request_frame(0, broadcast(), None);
        assert_eq!(dropped(&bench.frame(0, frame)), [DropReason::Halted], "{stop}");
        let actions = bench.handle(order(stop.clone(), false));
        assert!(actions.iter().any(|action| matches!(action, Action::Alarm { raised: false, .. })));
        assert!(ping(&mut bench).is_empty(), "{stop}");
        assert_eq!((bench.sent.len(), holds(&bench)), (1, 0));
    }
}

#[test]
fn orders_of_other_regions_are_in_the_audit_log_once() {
    let audit = Some(crate::AuditSettings::default());
    let mut bench = Bench::with(Config { audit, ..config("eu", "eu-1") });
    let mut actions = bench.handle(order_of("us", collective()));
    actions.extend(bench.handle(order(pair(), true)));
    let logged = actions.iter().filter_map(|action| match action {
        Action::AuditOrder(view) => Some((view.region.as_str(), view.order.stop.clone())),
        _ => None,
    });
    assert_eq!(logged.collect::<Vec<_>>(), [("us", collective())]);
}

#[test]
fn halt_survives_a_clock_that_is_ahead_for_a_moment() {
    let ahead = |second| Now { unix: at(second + 400 * 86_400).unix, ..at(second) };
    let mut bench = Bench::new();
    bench.handle(order(collective(), true));
    bench.gateway.handle(Event::PolicyApplied { policy: Box::default() }, ahead(1));
    bench.wait(3);
    assert_eq!(holds(&bench), 1);

    bench.gateway.handle(Event::Tick, ahead(4));
    bench.gateway.handle(Event::Tick, ahead(4 + 15 * 60));
    assert_eq!(holds(&bench), 0, "the clock stays ahead, so it was wrong before");
}

#[test]
fn an_order_that_would_remove_a_halt_is_refused() {
    let mut bench = Bench::new();
    let caller = |number| Stop::Caller { caller: format!("choria=c{number}").parse().unwrap() };
    for number in 0..ORDERS_MAX {
        bench.handle(order(caller(number), true));
    }
    bench.handle(order_of("us", collective()));
    let forwarding = Stop::Forwarding { collective: "mcollective".parse().unwrap() };
    for (stop, is_stop) in [(pair(), true), (forwarding.clone(), true), (forwarding, false)] {
        let refused = bench.gateway.may_order(&given(stop.clone(), is_stop));
        assert!(matches!(refused, Err(OrderError::Full(_))), "{stop}, {is_stop}: {refused:?}");
    }
    for lifted in [caller(0), collective()] {
        assert_eq!(bench.gateway.may_order(&given(lifted, false)), Ok(()));
    }
}

#[test]
fn replies_pass_a_halt() {
    let mut bench = Bench::new();
    let request = bench.frame(0, request_frame(0, broadcast(), None));
    let request = Transport::decode(published(&request)[0].1.clone()).unwrap();
    bench.handle(order(pair(), true));
    bench.handle(order(collective(), true));
    let (_, reply) = golden("v1-ping.json", 1);
    let answer = Transport::decode(reply).unwrap().edit().federation(request.federation()).finish();
    assert!(dropped(&bench.publish(REPLY_SUBJECT, answer)).is_empty());
    assert_eq!(bench.sent.len(), 1);
    let mut back = reply_frame("us", "eu", 7);
    let Body::Reply(body) = &mut back.end.body else { panic!() };
    body.payload = golden("v1-ping.json", 1).1;
    assert_eq!(published(&bench.frame(1, back)).len(), 1);
}

#[test]
fn a_halt_of_another_region_is_followed_as_the_policy_says() {
    let mut bench = Bench::new();
    bench.handle(order_of("us", collective()));
    assert_eq!(ping(&mut bench), [DropReason::Halted]);
    let follow_halts = Follow::Regions([].into());
    let policy = Box::new(Policy { follow_halts, ..Policy::default() });
    bench.handle(Event::PolicyApplied { policy });
    assert!(ping(&mut bench).is_empty());
    let views = bench.gateway.snapshot(at(0)).orders;
    assert_eq!(views.len(), 1);
    assert!(!views[0].followed && !views[0].holds && views[0].order.is_stop);
}

#[test]
fn an_assumed_policy_applies_the_halts_that_it_follows() {
    let mut bench = Bench::new();
    bench.handle(order_of("us", collective()));
    let refused = |bench: &Bench, follow_halts| {
        let policy = Box::new(Policy { follow_halts, ..Policy::default() });
        let asked = ExplainQuery {
            subject: "mcollective.broadcast.agent.discovery".to_owned(),
            what_if: vec![Assumption::Policy { policy }],
            ..Default::default()
        };
        bench.gateway.explain(&asked, at(0)).unwrap().refused
    };
    assert_eq!(refused(&bench, Follow::Any), Some(DropReason::Halted));
    assert_eq!(refused(&bench, Follow::Regions([].into())), None);
    assert_eq!(ping(&mut bench), [DropReason::Halted], "it was only an assumption");
}

#[test]
fn our_operator_may_lift_what_another_region_halted() {
    let mut bench = Bench::new();
    bench.handle(order_of("us", collective()));
    assert!(!signed(&bench.handle(order(collective(), false))).is_stop);
    assert!(ping(&mut bench).is_empty());
    assert!(matches!(
        bench.gateway.may_order(&given(collective(), false)),
        Err(OrderError::NothingHolds(_))
    ));
}

#[test]
fn a_halt_drops_requests_that_wait_for_a_route() {
    let mut bench = Bench::new();
    bench.handle(Event::LinkDown { link: LINK, reason: "cut".to_owned() });
    assert!(ping(&mut bench).is_empty());
    assert_eq!(dropped(&bench.handle(order(collective(), true))), [DropReason::Halted]);
    assert!(bench.gateway.ledger.account().tallies().values().all(|tally| tally.pending() == 0));
}

#[test]
fn a_halt_ends_when_its_time_is_over() {
    let mut bench = Bench::new();
    let lasts = Some(Duration::from_secs(2));
    bench.handle(Event::Ordered { order: Box::new(OrderGiven { lasts, ..given(pair(), true) }) });
    bench.wait(1);
    assert_eq!(ping(&mut bench), [DropReason::Halted]);
    assert!(bench.gateway.next_deadline().unwrap() <= at(2).mono);
    bench.wait(1);
    assert_eq!(bench.gateway.orders(), []);
    assert!(ping(&mut bench).is_empty());
}

#[test]
fn a_restarted_gateway_learns_its_orders_from_others() {
    let incarnation = Incarnation(u64::try_from(at(0).unix.as_micros()).unwrap());
    let mut bench = Bench::with(Config { incarnation, ..config("eu", "eu-1") });
    bench.handle(order_of("eu", collective()));
    assert_eq!(ping(&mut bench), [DropReason::Halted]);
    assert_eq!(bench.gateway.stored_orders().len(), 1);
}

#[test]
fn a_link_taken_out_of_use_stays_up_without_frames() {
    let mut bench = Bench::new();
    let actions = bench.handle(order(link(), true));
    assert!(
        !actions.iter().any(|action| matches!(action, Action::Link(LinkOrder::CloseLink { .. })))
    );
    assert!(ping(&mut bench).is_empty(), "it waits for another route");
    assert!(bench.sent.is_empty());
    let view = bench.gateway.snapshot(at(0));
    assert_eq!((view.links[0].state.label(), view.links[0].held_down), ("up", true));
    bench.wait(1);
    let (_, topology) =
        bench.gateway.adverts.database().topology(&"eu-1".parse().unwrap()).unwrap();
    assert!(topology.adjacencies.is_empty(), "the link is not advertised");
    let arrived = bench.frame(0, request_frame(0, broadcast(), None));
    assert_eq!(published(&arrived).len(), 1, "frames that are on the link already still arrive");
    bench.handle(order(link(), false));
    assert_eq!(bench.sent.len(), 1, "the request is sent when the link may be used again");
}

#[test]
fn only_the_region_that_took_a_link_out_of_use_can_restore_it() {
    let mut bench = Bench::new();
    let theirs = Stop::Link { with: "eu".parse().unwrap() };
    bench.handle(order_of("us", theirs));
    let view = bench.gateway.snapshot(at(0));
    assert!(view.links[0].held_down);
    let text = serde_json::to_string(&view.orders).unwrap();
    assert_eq!(serde_json::from_str::<Vec<crate::OrderView>>(&text).unwrap(), view.orders);
    let lift = given(link(), false);
    let refused = bench.gateway.may_order(&lift);
    assert_eq!(refused, Err(OrderError::TheirsToLift(link(), "us".parse().unwrap())));
    let own = Stop::Link { with: "eu".parse().unwrap() };
    let refused = bench.gateway.may_order(&given(own, true));
    assert_eq!(refused, Err(OrderError::SameRegion("eu".parse().unwrap())));
}
