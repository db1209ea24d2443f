//! Events of nodes: where they go, what they must not delay, and which registration data is sent
//! again.

use antiphon_wire::{EventKind, EventSubject, NewSecureRequest};

use super::*;
use crate::{
    Ack, ExplainQuery, NodeEvent, NodeEventsConfig, Priority, RECEIPTS_MAX, Rejection,
    SubscriptionId, UnitKind, WantedEvents,
    model::policy::{Effect, Pattern, Policy, Rule},
};

const VECTORS: &str = "lifecycle-and-registration.json";
const STARTUP: usize = 0;
const REGISTRATION: usize = 1;
const SHUTDOWN: usize = 2;

fn wanted(kinds: &[EventKind], from: &[&str]) -> WantedEvents {
    let from = from.iter().map(|region| region.parse().unwrap()).collect();
    WantedEvents { kinds: kinds.iter().copied().collect(), from }
}

/// Returns `eu-1`, which sends all events, wants lifecycle events of `us`, and has a link to
/// `us-1`, whose region wants these events.
fn bench(theirs: Option<WantedEvents>) -> Bench {
    let events = NodeEventsConfig {
        send: EventKind::ALL.into(),
        receive: wanted(&[EventKind::Lifecycle], &["us"]),
        ..NodeEventsConfig::default()
    };
    let mut bench = Bench::unlinked(Config { events, ..config("eu", "eu-1") });
    let adverts = vec![topology_of("us-1", "us", "eu-1"), offer("us-1", "us", theirs)];
    let actions = bench.greet("us-1", "us", adverts);
    bench.pass(&actions);
    bench
}

fn offer(gateway: &str, region: &str, events: Option<WantedEvents>) -> Advert {
    let collectives = ["mcollective".parse().unwrap()].into();
    advert(gateway, region, AdvertContent::Offer(Offer { collectives, events, ..Offer::default() }))
}

fn publish(bench: &mut Bench, message: usize) -> Vec<Action> {
    let (subject, payload) = golden(VECTORS, message);
    bench.publish(&subject, payload)
}

/// Returns a message to the agent `registration` with this body.
fn registration(body: &str) -> Bytes {
    let transport = Transport::decode(golden(VECTORS, REGISTRATION).1).unwrap();
    let signed = transport.request().unwrap().proof.signed;
    let mut request: serde_json::Value = serde_json::from_slice(&signed).unwrap();
    request["message"] = body.into();
    let request = request.to_string();
    let secure =
        NewSecureRequest::X509 { request: request.as_bytes(), signature: b"x", pubcert: "x" };
    transport.with_request(&secure).unwrap()
}

fn event_frame(unit: u64, subject: &str) -> Frame {
    let subject = EventSubject::try_from(subject).unwrap();
    let mut frame = reply_frame("us", "eu", unit);
    frame.end.body = Body::NodeEvent(NodeEvent { subject, payload: Bytes::from_static(b"{}") });
    frame
}

fn ended(bench: &mut Bench, unit: u64, outcome: Outcome) -> Vec<Action> {
    ended_together(bench, unit, 1, outcome)
}

fn ended_together(bench: &mut Bench, first: u64, count: u64, outcome: Outcome) -> Vec<Action> {
    let receipts = Receipts {
        to: "eu-1".parse().unwrap(),
        incarnation: Incarnation(1),
        limit: 3,
        said_by: None,
        receipts: vec![Receipt { unit: UnitId(first), count, outcome }],
    };
    let message = Control::Receipts(receipts);
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }))
}

#[test]
fn an_event_goes_unchanged_to_the_regions_that_want_it() {
    let mut bench = bench(Some(wanted(&[EventKind::Lifecycle], &["eu", "ap"])));
    publish(&mut bench, STARTUP);
    let [frame] = bench.sent.as_slice() else { panic!("{:?}", bench.sent) };
    let (subject, payload) = golden(VECTORS, STARTUP);
    let subject = EventSubject::try_from(subject).unwrap();
    assert_eq!(frame.end.body, Body::NodeEvent(NodeEvent { subject, payload }));
    assert_eq!(frame.end.to.as_str(), "us");
    let actions = bench.publish("choria.machine.transition", Bytes::from_static(b"{}"));
    assert_eq!((bench.sent.len(), unsent(&actions)), (1, vec![DropReason::NoRegion]));
    let view = bench.gateway.snapshot(at(0));
    assert_eq!(view.events.len(), 1);
    assert!(view.tallies.iter().all(|tally| tally.key.kind != UnitKind::Event));
}

#[test]
fn regions_that_want_no_events_get_none() {
    let kinds = &EventKind::ALL;
    for theirs in [None, Some(WantedEvents::default()), Some(wanted(kinds, &["ap"]))] {
        let mut bench = bench(theirs.clone());
        assert_eq!(unsent(&publish(&mut bench, STARTUP)), [DropReason::NoRegion], "{theirs:?}");
        assert!(bench.sent.is_empty());
    }
}

#[test]
fn gateways_that_want_no_events_still_carry_them() {
    let mut bench = bench(Some(WantedEvents::default()));
    let mut between = topology_of("us-1", "us", "eu-1");
    between.draft.stamp.version = 2;
    place_of(&mut between).adjacencies.insert("ap-1".parse().unwrap(), 1);
    let theirs = offer("ap-1", "ap", Some(wanted(&[EventKind::Lifecycle], &[])));
    let adverts = vec![between, topology_of("ap-1", "ap", "us-1"), theirs];
    let message = Control::Adverts { adverts, answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
    publish(&mut bench, STARTUP);
    assert_eq!(bench.sent.len(), 1);
    assert_eq!(dropped(&bench.wait(5)), []);
}

/// Two regions with joined brokers need an event only once. A region that merely claims this must not
/// keep events from the other one.
#[test]
fn regions_get_the_same_event_unless_both_report_joined_brokers() {
    for (us_hears, ap_hears, sent) in
        [(false, false, 2), (true, false, 2), (false, true, 2), (true, true, 1)]
    {
        let wants = || Some(wanted(&[EventKind::Lifecycle], &[]));
        let mut bench = bench(wants());
        let mut us = topology_of("us-1", "us", "eu-1");
        us.draft.stamp.version = 2;
        place_of(&mut us).adjacencies.insert("ap-1".parse().unwrap(), 1);
        let mut ap = topology_of("ap-1", "ap", "us-1");
        for (hears, advert, other) in [(us_hears, &mut us, "ap"), (ap_hears, &mut ap, "us")] {
            place_of(advert).native.extend(hears.then(|| other.parse().unwrap()));
        }
        let message = Control::Adverts {
            adverts: vec![us, ap, offer("ap-1", "ap", wants())],
            answered: false,
        };
        bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
        publish(&mut bench, STARTUP);
        assert_eq!(bench.sent.len(), sent, "us: {us_hears}, ap: {ap_hears}");
    }
}

/// Only one of two regions with joined brokers gets an event, so it must be one that can get it.
#[test]
fn of_two_joined_regions_the_one_that_an_event_can_reach_gets_it() {
    for (has_route, is_allowed, [gets, hears]) in
        [(true, true, ["ap", "us"]), (false, true, ["us", "ap"]), (true, false, ["us", "ap"])]
    {
        let wants = || Some(wanted(&[EventKind::Lifecycle], &[]));
        let mut bench = bench(wants());
        let mut us = topology_of("us-1", "us", "eu-1");
        us.draft.stamp.version = 2;
        place_of(&mut us).native.insert("ap".parse().unwrap());
        if has_route {
            place_of(&mut us).adjacencies.insert("ap-1".parse().unwrap(), 1);
        }
        let mut ap = topology_of("ap-1", "ap", "us-1");
        place_of(&mut ap).native.insert("us".parse().unwrap());
        let adverts = vec![us, ap, offer("ap-1", "ap", wants())];
        let message = Control::Adverts { adverts, answered: false };
        bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
        let mut policy = Policy::default();
        if !is_allowed {
            let to = ["ap".parse().unwrap()].into();
            policy.export.rules = vec![Rule { to, effect: Effect::Deny, ..Rule::default() }];
        }
        bench.handle(Event::PolicyApplied { policy: Box::new(policy) });

        let (subject, payload) = golden(VECTORS, STARTUP);
        let asked = ExplainQuery { subject: subject.clone(), ..ExplainQuery::default() };
        let candidates = bench.gateway.explain(&asked, at(0)).unwrap().candidates;
        let rejection = |region: &str| {
            let found = candidates.iter().find(|candidate| candidate.region.as_str() == region);
            found.unwrap().rejection.clone()
        };
        let through = gets.parse().unwrap();
        assert_eq!(rejection(gets), None);
        assert_eq!(rejection(hears), Some(Rejection::HeardThrough { through }));

        bench.publish(&subject, payload);
        let sent: Vec<_> = bench.sent.iter().map(|frame| frame.end.to.as_str()).collect();
        assert_eq!(sent, [gets], "route: {has_route}, allowed: {is_allowed}");
    }
}

#[test]
fn the_copy_of_a_startup_event_for_hints_is_not_sent() {
    let mut bench = bench(Some(wanted(&[EventKind::Lifecycle], &[])));
    bench.handle(Event::BrokerDown);
    let actions = bench.handle(Event::BrokerUp(broker()));
    let subscriptions: Vec<(SubscriptionId, bool)> = actions
        .iter()
        .filter_map(|action| match action {
            Action::Subscribe { subscription, subject, group }
                if subject.starts_with("choria.lifecycle.event.") =>
            {
                Some((*subscription, group.is_some()))
            }
            _ => None,
        })
        .collect();
    assert_eq!(subscriptions.iter().filter(|(_, grouped)| *grouped).count(), 1);
    assert_eq!(subscriptions.len(), 2);
    for (subscription, grouped) in subscriptions {
        let before = bench.sent.len();
        let (subject, payload) = golden(VECTORS, STARTUP);
        let subscription = Some(subscription);
        let message = FromBroker { subject, mark: None, payload, more: false, subscription };
        bench.handle(Event::FromBroker(message));
        assert_eq!(bench.sent.len() - before, usize::from(grouped));
    }
}

#[test]
fn an_event_of_another_region_is_published_only_if_it_is_wanted() {
    let mut bench = bench(Some(WantedEvents::default()));
    let actions = bench.frame(0, event_frame(1, "choria.lifecycle.event.startup.server"));
    let marks = actions.iter().find_map(|action| match action {
        Action::Publish { subject, mark, .. } => Some((subject.as_str(), &**mark)),
        _ => None,
    });
    assert_eq!(marks, Some(("choria.lifecycle.event.startup.server", "us.us-1")));
    let actions = bench.frame(1, event_frame(2, "choria.machine.transition"));
    assert_eq!(dropped(&actions), [DropReason::NotAccepted]);
}

#[test]
fn policies_can_forbid_events() {
    let mut bench = bench(Some(wanted(&EventKind::ALL, &[])));
    let deny = Rule {
        name: "no-events".to_owned(),
        agents: vec!["lifecycle".parse::<Pattern>().unwrap()],
        effect: Effect::Deny,
        ..Rule::default()
    };
    let mut policy = Policy::default();
    policy.export.rules = vec![deny.clone()];
    policy.accept.rules = vec![deny];
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    assert_eq!(dropped(&publish(&mut bench, STARTUP)), [DropReason::PolicyExport]);
    let actions = bench.frame(0, event_frame(1, "choria.lifecycle.event.startup.server"));
    assert_eq!(dropped(&actions), [DropReason::PolicyAccept]);
    bench.publish("choria.machine.transition", Bytes::from_static(b"{}"));
    assert_eq!(bench.sent.len(), 1, "other events are allowed");
}

#[test]
fn few_events_are_on_a_link_and_requests_pass_the_others() {
    let mut bench = bench(Some(wanted(&[EventKind::Machine], &[])));
    let event = Bytes::from(vec![b'x'; 10_000]);
    for _ in 0..100 {
        bench.publish("choria.machine.transition", event.clone());
    }
    let events = bench.sent.len();
    assert!((20..30).contains(&events), "{events}");
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload);
    assert_eq!(bench.sent.len(), events + 1);
    let last = bench.sent.last().map(|frame| &frame.end.body);
    assert!(matches!(last, Some(Body::Request(_))));
}

#[test]
fn registration_data_waits_for_other_events() {
    let mut bench = bench(Some(wanted(&EventKind::ALL, &[])));
    let data = registration(&"x".repeat(7401));
    let mut first = None;
    for _ in 0..30 {
        let actions = bench.publish("mcollective.broadcast.agent.registration", data.clone());
        first = first.or(sent_epoch(&actions));
    }
    let sent = bench.sent.len() as u64;
    bench.publish("choria.machine.transition", vec![b'x'; 10_000].into());
    assert_eq!(bench.sent.len() as u64, sent, "the link holds enough events");

    let view = bench.gateway.snapshot(at(0));
    let waiting: Vec<_> =
        view.queues.iter().map(|queue| (queue.priority, queue.region.as_str())).collect();
    assert_eq!(waiting, [(Priority::Event, "us"), (Priority::Registration, "us")]);
    let bytes: u64 = view.queues.iter().map(|queue| queue.bytes).sum();
    assert!(bytes > (31 - sent) * 10_000);
    assert_eq!(view.links[0].queued, bytes);

    let ack = Ack { epoch: first.unwrap(), next: 1, granted: 1 << 24 };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message: Control::Ack(ack) }));
    let next = &bench.sent[usize::try_from(sent).unwrap()];
    assert_eq!(next.priority(), Priority::Event);
}

/// Returns the epoch of the first frame that these actions send.
fn sent_epoch(actions: &[Action]) -> Option<Epoch> {
    actions.iter().find_map(|action| match action {
        Action::Link(LinkOrder::Send { sequenced, .. }) => Some(sequenced.epoch),
        _ => None,
    })
}

#[test]
fn events_that_wait_for_a_link_are_not_in_doubt() {
    let mut bench = bench(Some(wanted(&[EventKind::Machine], &[])));
    let event = Bytes::from(vec![b'x'; 300_000]);
    for _ in 0..3 {
        bench.publish("choria.machine.transition", event.clone());
    }
    bench.wait(2);
    bench.acknowledge();
    assert_eq!(bench.sent.len(), 2);
    (0..8).for_each(|_| drop(bench.wait(2)));
    assert_eq!(bench.created().in_doubt, 1, "only the event that the peer has received");
}

#[test]
fn events_beyond_the_rate_are_dropped() {
    let mut bench = bench(Some(wanted(&[EventKind::Machine], &[])));
    let event = Bytes::from(vec![b'x'; 1 << 20]);
    let mut lost = Vec::new();
    for _ in 0..12 {
        lost.extend(bench.publish("choria.machine.transition", event.clone()));
    }
    assert_eq!(dropped(&lost), [DropReason::RateLimited; 2], "ten seconds' worth may come at once");
    let us = Some("us".parse().unwrap());
    let to_us = |action: &&Action| matches!(action, Action::Dropped(event) if event.to == us);
    assert_eq!(lost.iter().filter(to_us).count(), 2, "the region is shown");
    let larger = Bytes::from(vec![b'x'; (1 << 20) + 1]);
    let actions = bench.publish("choria.machine.transition", larger);
    assert_eq!(dropped(&actions), [DropReason::FrameTooLarge]);
}

#[test]
fn events_wait_until_the_broker_has_confirmed_earlier_messages() {
    let mut bench = bench(Some(WantedEvents::default()));
    let mut waiting = 0;
    let mut last = Vec::new();
    for unit in 0..1100 {
        let frame = event_frame(unit + 1, "choria.lifecycle.event.alive.server");
        let actions = bench.frame(unit, frame);
        waiting += usize::from(published(&actions).is_empty());
        last.extend(actions);
    }
    assert_eq!(waiting, 1100 - 1024);
    let (subject, _) = golden("v1-ping.json", 0);
    let actions = bench.frame(1100, request_frame(1101, broadcast(), None));
    assert_eq!(published(&actions)[0].0, subject, "a request does not wait");
    let next = bench.pass(&last); // This confirms only the first event.
    assert!(!published(&bench.pass(&next)).is_empty());
}

#[test]
fn registration_data_is_sent_again_only_if_it_was_lost() {
    let mut bench = bench(Some(wanted(&[EventKind::Registration], &[])));
    publish(&mut bench, REGISTRATION);
    ended(&mut bench, 1, Outcome::Dropped(DropReason::QueueFull));
    publish(&mut bench, REGISTRATION);
    assert_eq!(bench.sent.len(), 2, "the first message was lost");
    ended(&mut bench, 2, Outcome::Delivered);
    let actions = publish(&mut bench, REGISTRATION);
    assert_eq!((bench.sent.len(), unsent(&actions)), (2, vec![DropReason::Registration]));
    assert_eq!(unsent(&publish(&mut bench, SHUTDOWN)), [DropReason::NoRegion]);
}

#[test]
fn registration_data_that_arrives_late_is_not_sent_again() {
    let mut bench = bench(Some(wanted(&[EventKind::Registration], &[])));
    publish(&mut bench, REGISTRATION);
    bench.acknowledge();
    (0..8).for_each(|_| drop(bench.wait(2)));
    assert_eq!(bench.created().in_doubt, 1);
    ended(&mut bench, 1, Outcome::Delivered);
    let actions = publish(&mut bench, REGISTRATION);
    assert_eq!((bench.sent.len(), unsent(&actions)), (1, vec![DropReason::Registration]));
}

#[test]
fn registration_data_goes_only_to_regions_that_export_its_collective() {
    let mut bench = bench(Some(wanted(&[EventKind::Registration], &[])));
    for (collective, sent) in [("choria", 0), ("mcollective", 1)] {
        let subject = format!("{collective}.broadcast.agent.registration");
        let actions = bench.publish(&subject, registration("{}"));
        assert_eq!((bench.sent.len(), unsent(&actions).len()), (sent, 1 - sent), "{collective}");
    }
}

#[test]
fn siblings_report_the_registration_data_that_has_arrived() {
    let mut bench = bench(Some(wanted(&[EventKind::Registration], &[])));
    let (link, peer) = (LinkId(2), hello("eu", "eu-2", 5));
    bench.greet_over(link, peer, vec![topology_of("eu-2", "eu", "eu-1")]);
    publish(&mut bench, REGISTRATION);
    let reported = ended(&mut bench, 1, Outcome::Delivered).into_iter().find_map(|action| {
        let Action::Link(LinkOrder::Control { link, message: Control::Registered(data) }) = action
        else {
            return None;
        };
        Some((link, data))
    });
    let (to, data) = reported.unwrap();
    assert_eq!((to, data.len()), (link, 1));

    for (from, sent) in [(link, 0), (LINK, 1)] {
        let mut other = self::bench(Some(wanted(&[EventKind::Registration], &[])));
        other.greet_over(link, hello("eu", "eu-2", 5), vec![topology_of("eu-2", "eu", "eu-1")]);
        let message = Control::Registered(data.clone());
        other.handle(Event::Link(LinkFact::FromPeer { link: from, message }));
        publish(&mut other, REGISTRATION);
        assert_eq!(other.sent.len(), sent, "only siblings are trusted");
    }
}

#[test]
fn a_report_to_siblings_is_no_longer_than_they_can_read() {
    let mut bench = bench(Some(wanted(&[EventKind::Registration], &[])));
    bench.gateway.config.events.bytes_per_second = 1 << 30;
    let link = LinkId(2);
    bench.greet_over(link, hello("eu", "eu-2", 5), vec![topology_of("eu-2", "eu", "eu-1")]);
    let count = RECEIPTS_MAX as u64 + 1;
    (0..count).for_each(|_| drop(publish(&mut bench, REGISTRATION)));
    let actions = ended_together(&mut bench, 1, count, Outcome::Delivered);
    let reports = actions.iter().filter_map(|action| match action {
        Action::Link(LinkOrder::Control { message: Control::Registered(data), .. }) => {
            Some(data.len())
        }
        _ => None,
    });
    assert_eq!(reports.collect::<Vec<_>>(), [RECEIPTS_MAX, 1]);
}

#[test]
fn a_request_with_the_subject_of_an_event_is_dropped_at_both_ends() {
    let (registrations, _) = golden(VECTORS, REGISTRATION);
    let (_, ping) = golden("v1-ping.json", 0);
    for (subject, payload) in [
        (registrations.as_str(), ping.clone()),
        (registrations.as_str(), registration(r#"{"agent":"registration","action":"run"}"#)),
        ("choria.machine.transition", ping),
    ] {
        let mut bench = bench(Some(wanted(&EventKind::ALL, &[])));
        bench.gateway.config.events.receive = wanted(&EventKind::ALL, &[]);
        assert_eq!(
            dropped(&bench.publish(subject, payload.clone())),
            [DropReason::SubjectMismatch]
        );
        let mut frame = reply_frame("us", "eu", 1);
        let subject = EventSubject::try_from(subject).unwrap();
        frame.end.body = Body::NodeEvent(NodeEvent { subject, payload });
        let actions = bench.frame(0, frame);
        assert_eq!(dropped(&actions), [DropReason::SubjectMismatch]);
        assert!(bench.sent.is_empty() && published(&actions).is_empty());
    }
}

#[test]
fn registration_data_does_not_arrive_as_a_request() {
    let mut bench = bench(None);
    let mut frame = request_frame(1, Target::Broadcast { agent: "registration".to_owned() }, None);
    let Body::Request(request) = &mut frame.end.body else { panic!() };
    request.payload = golden(VECTORS, REGISTRATION).1;
    assert_eq!(dropped(&bench.frame(0, frame)), [DropReason::SubjectMismatch]);
}
