//! Probes: sent, passed on, turned around, and collected.

use super::*;
use crate::{
    OrderGiven, Probe, ProbeEnd, ProbeHop, QuestionKey, Stop, Trace,
    policy::{Effect, Policy, Rule, Rules},
};

fn probes(actions: &[Action]) -> Vec<Probe> {
    let probes = actions.iter().filter_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Probe(probe), .. }) => {
            Some((**probe).clone())
        }
        _ => None,
    });
    probes.collect()
}

fn traced(actions: &[Action]) -> Option<Trace> {
    actions.iter().find_map(|action| match action {
        Action::Traced { trace, .. } => Some((**trace).clone()),
        _ => None,
    })
}

fn trace(bench: &mut Bench, to: &str) -> Vec<Action> {
    let asked =
        QuestionKey { from: "eu-1".parse().unwrap(), incarnation: Incarnation(1), number: 1 };
    let timeout = Duration::from_secs(2);
    bench.handle(Event::Trace { asked, to: to.parse().unwrap(), timeout })
}

fn hop(gateway: &str, back: bool, at: Now, stayed: u64) -> ProbeHop {
    ProbeHop {
        gateway: gateway.parse().unwrap(),
        region: gateway.split_once('-').unwrap().0.parse().unwrap(),
        version: "0.1.0".to_owned(),
        back,
        at: at.unix,
        stayed: Duration::from_secs(stayed),
        next: None,
        rtt: None,
        waited: Duration::ZERO,
        queued: 0,
        broker: None,
    }
}

/// Returns the probe as `us-1` sends it back.
fn returned(mut probe: Probe, end: ProbeEnd, next: Option<&str>) -> Event {
    let mut line = hop("us-1", false, at(0), 0);
    line.next = next.map(|gateway| gateway.parse().unwrap());
    probe.hops.push(line);
    probe.ended = Some(end);
    Event::Link(LinkFact::FromPeer { link: LINK, message: Control::Probe(Box::new(probe)) })
}

#[test]
fn a_trace_reports_the_probe_that_came_farthest() {
    let mut bench = Bench::new();
    let sent = probes(&trace(&mut bench, "us"));
    assert_eq!(
        sent.iter().map(|probe| probe.turn).collect::<Vec<_>>(),
        (1..=8).chain([u8::MAX]).collect::<Vec<_>>()
    );
    assert!(sent.iter().all(|probe| probe.hops[0].next.as_ref().unwrap().as_str() == "us-1"));
    let turned = returned(sent[0].clone(), ProbeEnd::Turned, Some("us-2"));
    assert_eq!(
        traced(&bench.handle(turned)),
        None,
        "another probe may come back from farther away"
    );
    let trace = traced(&bench.wait(2)).unwrap();
    assert_eq!(
        (trace.ended, trace.silent.clone()),
        (Some(ProbeEnd::Turned), Some("us-2".parse().unwrap()))
    );
    assert!(!trace.is_good());
}

#[test]
fn a_trace_ends_with_the_first_probe_that_arrived() {
    let mut bench = Bench::new();
    let sent = probes(&trace(&mut bench, "us"));
    let arrived = returned(sent[7].clone(), ProbeEnd::Arrived, None);
    assert!(traced(&bench.handle(arrived.clone())).unwrap().is_good());
    assert_eq!(traced(&bench.handle(arrived)), None);
}

#[test]
fn a_trace_without_answers_names_the_silent_gateway() {
    let mut bench = Bench::new();
    assert!(!probes(&trace(&mut bench, "us")).is_empty());
    let silence = traced(&bench.wait(2)).unwrap();
    assert_eq!((silence.ended, silence.silent), (None, Some("us-1".parse().unwrap())));
    let nowhere = traced(&trace(&mut bench, "sa")).unwrap();
    assert_eq!(nowhere.ended, Some(ProbeEnd::NoWay));
    assert_eq!(nowhere.hops[0].gateway.as_str(), "eu-1");
}

#[test]
fn probe_that_turns_in_transit_names_the_next_gateway_on_the_way_out() {
    let mut bench = Bench::with(Config { transit: true, ..config("eu", "eu-1") });
    let adverts = vec![topology_of("ap-1", "ap", "eu-1"), offer_of("ap-1", "ap")];
    let actions = bench.greet_over(LinkId(77), hello("ap", "ap-1", 5), adverts);
    bench.pass(&actions);
    bench.wait(1);
    let back = probes(&bench.handle(turning_from_us("ap", 1)));
    assert_eq!(back[0].ended, Some(ProbeEnd::Turned));
    assert_eq!(back[0].hops[1].next, Some("ap-1".parse().unwrap()));
}

#[test]
fn one_probe_comes_back_without_waiting_for_the_broker() {
    let mut bench = Bench::new();
    let back = probes(&bench.handle(turning_from_us("eu", u8::MAX)));
    assert_eq!((back[0].ended, &back[0].hops[1].next), (Some(ProbeEnd::Turned), &None));

    let sent = probes(&trace(&mut bench, "us"));
    bench.handle(returned(sent[8].clone(), ProbeEnd::Turned, None));
    let arrived = returned(sent[0].clone(), ProbeEnd::Arrived, None);
    assert!(traced(&bench.handle(arrived)).unwrap().is_good());
}

fn from_us(to: &str) -> Event {
    turning_from_us(to, 8)
}

fn turning_from_us(to: &str, turn: u8) -> Event {
    let probe = Probe {
        creator: "us-1".parse().unwrap(),
        incarnation: Incarnation(5),
        origin: "us".parse().unwrap(),
        id: 3,
        to: to.parse().unwrap(),
        flow: 0,
        turn,
        ended: None,
        hops: vec![hop("us-1", false, at(0), 0)],
    };
    Event::Link(LinkFact::FromPeer { link: LINK, message: Control::Probe(Box::new(probe)) })
}

#[test]
fn a_probe_measures_the_round_trip_to_the_last_broker() {
    let mut bench = Bench::new();
    let actions = bench.handle(from_us("eu"));
    assert!(
        probes(&actions).is_empty() && published(&actions).is_empty(),
        "nothing is published for nodes"
    );
    let barrier = barrier(&actions).unwrap();
    bench.seconds += 1;
    let back = probes(&bench.handle(Event::BarrierPassed { barrier }));
    let [probe] = back.as_slice() else { panic!("{back:?}") };
    assert_eq!(probe.ended, Some(ProbeEnd::Arrived));
    assert_eq!(probe.hops[1].broker, Some(Duration::from_secs(1)));
}

#[test]
fn a_probe_turns_around_where_a_frame_would_be_dropped() {
    let mut bench = Bench::with(Config { transit: false, ..config("eu", "eu-1") });
    let back = probes(&bench.handle(from_us("ap")));
    assert_eq!(back[0].ended, Some(ProbeEnd::Dropped(DropReason::TransitRefused)));
    let mut bench = Bench::new();
    bench.handle(from_us("eu"));
    let back = probes(&bench.handle(Event::BrokerDown));
    assert_eq!(back[0].ended, Some(ProbeEnd::Dropped(DropReason::BrokerAway)));
}

#[test]
fn a_probe_turns_around_at_transit_rules_and_halts() {
    let ended = |bench: &mut Bench, to| probes(&bench.handle(from_us(to)))[0].ended;
    let mut bench = Bench::new();
    let deny = Rule { to: ["ap".parse().unwrap()].into(), effect: Effect::Deny, ..Rule::default() };
    let transit = Rules { rules: vec![deny], ..Rules::default() };
    let policy = Box::new(Policy { transit, ..Policy::default() });
    bench.handle(Event::PolicyApplied { policy });
    assert_eq!(ended(&mut bench, "ap"), Some(ProbeEnd::Dropped(DropReason::PolicyTransit)));
    let mut bench = Bench::new();
    bench.handle(Event::Ordered { order: Box::new(halted_pair("eu", "us")) });
    assert_eq!(ended(&mut bench, "eu"), Some(ProbeEnd::Dropped(DropReason::Halted)));
    let own = traced(&trace(&mut bench, "us")).unwrap();
    assert_eq!(own.ended, Some(ProbeEnd::Dropped(DropReason::Halted)), "at the first gateway too");
}

fn halted_pair(region: &str, other: &str) -> OrderGiven {
    let stop = Stop::Pair { one: region.parse().unwrap(), other: other.parse().unwrap() };
    OrderGiven {
        stop,
        is_stop: true,
        by: "ops".into(),
        reason: String::new(),
        lasts: None,
        terms: Default::default(),
    }
}

#[test]
fn a_trace_shows_clocks_that_are_ahead() {
    // Each link takes 1 s in one direction. us-1 is 10 s ahead; ap-1 is 10 s behind and keeps the
    // probe for 2 s.
    let hops = [
        hop("eu-1", false, at(100), 0),
        hop("us-1", false, at(111), 0),
        hop("ap-1", false, at(92), 2),
        hop("us-1", true, at(115), 0),
    ];
    let skews = crate::gateway::operator::probes::skews(&hops, at(100), at(106));
    let seconds: Vec<_> =
        skews.iter().map(|(gateway, skew)| (gateway.as_str(), skew / 1_000_000)).collect();
    assert_eq!(seconds, [("us-1", 10), ("ap-1", -10)]);
    let other_way =
        [hops[0].clone(), hops[1].clone(), hops[2].clone(), hop("sa-1", true, at(1), 0)];
    assert!(crate::gateway::operator::probes::skews(&other_way, at(100), at(106)).is_empty());
}

#[test]
fn a_trace_accepts_any_time_that_a_gateway_states() {
    let mut huge = hop("us-1", false, at(100), 0);
    (huge.at, huge.stayed) = (Duration::from_micros(u64::MAX), Duration::MAX);
    let hops = [hop("eu-1", false, at(100), 0), huge];
    let skews = crate::gateway::operator::probes::skews(&hops, at(100), at(106));
    assert!(skews[0].1 > i64::MAX / 2, "{skews:?}");
}
