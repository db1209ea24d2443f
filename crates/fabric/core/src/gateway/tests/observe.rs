//! Gateways that only observe.

use super::*;
use crate::{
    Arrival, ExplainQuery, Now, ObservedView, Order, OrderError, OrderGiven, Orders, RequestsQuery,
    Stop,
    model::policy::{Effect, Policy},
};

const REQUESTS: [&str; 3] =
    ["mcollective.broadcast.agent.*", "mcollective.broadcast.service.*", "mcollective.node.>"];

fn observing() -> Config {
    let config = config("eu", "eu-1");
    Config { observe: Some(config.export.clone()), ..config }
}

fn forwarding(is_stop: bool) -> OrderGiven {
    let stop = Stop::Forwarding { collective: "mcollective".parse().unwrap() };
    OrderGiven {
        stop,
        is_stop,
        by: "root".to_owned(),
        reason: String::new(),
        lasts: None,
        terms: Default::default(),
    }
}

fn order(bench: &mut Bench, is_stop: bool) -> Vec<Action> {
    bench.handle(Event::Ordered { order: Box::new(forwarding(is_stop)) })
}

/// Returns the subjects of new subscriptions, with their queue groups.
fn subscribed(actions: &[Action]) -> Vec<(&str, Option<&str>)> {
    let subscriptions = actions.iter().filter_map(|action| match action {
        Action::Subscribe { subject, group, .. } => Some((subject.as_str(), group.as_deref())),
        _ => None,
    });
    subscriptions.collect()
}

fn ping(bench: &mut Bench) -> Vec<Action> {
    let (subject, payload) = golden("v1-ping.json", 0);
    bench.publish(&subject, payload)
}

fn counts(bench: &Bench) -> ObservedView {
    let [view] = bench.gateway.snapshot(at(bench.seconds)).observed.try_into().unwrap();
    view
}

/// Links `eu-2`, which forwards, with the gateway.
fn link_forwarding_sibling(bench: &mut Bench) -> Vec<Action> {
    let adverts = vec![topology_of("eu-2", "eu", "eu-1"), offer_of("eu-2", "eu")];
    bench.greet_over(LinkId(2), hello("eu", "eu-2", 5), adverts)
}

fn advertised(actions: &[Action]) -> Option<Topology> {
    actions.iter().rev().find_map(|action| match action {
        Action::Originate { draft } => match &draft.content {
            AdvertContent::Topology(topology) => Some((**topology).clone()),
            _ => None,
        },
        _ => None,
    })
}

#[test]
fn an_observing_gateway_takes_requests_from_no_other_subscriber() {
    let mut bench = Bench::unlinked(observing());
    let adverts = vec![topology_of("us-1", "us", "eu-1"), offer_of("us-1", "us")];
    let actions = bench.greet("us-1", "us", adverts);
    assert_eq!(subscribed(&actions), REQUESTS.map(|subject| (subject, None)));
    bench.pass(&actions);
    assert!(bench.gateway.is_ready());
    assert_eq!(bench.gateway.state, GatewayState::Active);
}

#[test]
fn an_observed_request_is_decided_recorded_and_not_forwarded() {
    let mut bench = Bench::with(observing());
    let actions = ping(&mut bench);
    assert!(bench.sent.is_empty() && published(&actions).is_empty() && unsent(&actions).is_empty());
    ping(&mut bench);
    let view = counts(&bench);
    assert_eq!((view.requests, view.elsewhere), (1, 1), "both messages have the same request id");
    let query = RequestsQuery { request: None, after: 0, limit: 9 };
    let [record] = bench.gateway.requests(&query, at(0)).requests.try_into().unwrap();
    let observed = record.observed.unwrap();
    assert_eq!(observed.accepted, [("us".parse().unwrap(), 2)].into());
    assert!(record.sent.is_empty() && observed.refused.is_empty());
}

#[test]
fn refusals_of_the_policy_are_counted_and_are_no_drops() {
    let mut bench = Bench::with(observing());
    let mut policy = Policy::default();
    policy.export.otherwise = Effect::Deny;
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    assert!(unsent(&ping(&mut bench)).is_empty());
    let view = counts(&bench);
    assert_eq!((view.requests, view.elsewhere), (1, 0));
    assert_eq!(view.refused, [(DropReason::PolicyExport, 1)].into());
}

#[test]
fn requests_of_other_regions_are_refused() {
    let mut bench = Bench::with(observing());
    let actions = bench.frame(0, request_frame(0, broadcast(), None));
    assert_eq!(dropped(&actions), [DropReason::NotAccepted]);
    assert!(published(&actions).is_empty());
}

#[test]
fn regions_that_observe_count_only_for_observers() {
    let theirs = || {
        let mut offer = offer_of("us-1", "us");
        let AdvertContent::Offer(Offer { collectives, observed, .. }) = &mut offer.draft.content
        else {
            panic!()
        };
        std::mem::swap(collectives, observed);
        vec![topology_of("us-1", "us", "eu-1"), offer]
    };
    let mut observer = Bench::unlinked(observing());
    let actions = observer.greet("us-1", "us", theirs());
    observer.pass(&actions);
    ping(&mut observer);
    assert_eq!(counts(&observer).elsewhere, 1, "as if both regions were turned on");
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    let actions = bench.greet("us-1", "us", theirs());
    bench.pass(&actions);
    assert_eq!(unsent(&ping(&mut bench)), [DropReason::NoRegion]);
}

#[test]
fn an_order_turns_a_collective_on_after_the_old_subscriptions_have_ended() {
    let mut bench = Bench::with(observing());
    let actions = order(&mut bench, false);
    assert!(!subscribed(&actions).iter().any(|(subject, _)| REQUESTS.contains(subject)));
    ping(&mut bench);
    assert!(bench.sent.is_empty(), "a sibling may have received the same request and forwarded it");
    let actions = unsubscribed(&mut bench, &actions);
    assert_eq!(subscribed(&actions), REQUESTS.map(|subject| (subject, Some("antiphon_acme"))));
    bench.pass(&actions);
    ping(&mut bench);
    assert_eq!(bench.sent.len(), 1);
    let actions = order(&mut bench, true);
    unsubscribed(&mut bench, &actions);
    ping(&mut bench);
    assert_eq!((bench.sent.len(), counts(&bench).requests), (1, 0), "the request is known");
}

/// Receives an order about forwarding that `eu-2` got before this gateway started.
fn learn_old_order(bench: &mut Bench, is_stop: bool) {
    let OrderGiven { stop, by, reason, .. } = forwarding(is_stop);
    let made = at(0).unix - Duration::from_secs(1);
    let old = Order { stop, is_stop, by, reason, made, until: at(100).unix, ends: None };
    let content = AdvertContent::Orders(Orders { orders: vec![old] });
    let mut advert = advert("eu-2", "eu", content);
    advert.draft.made = Some(at(0).unix);
    let message = Control::Adverts { adverts: vec![advert], answered: false };
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }));
}

#[test]
fn an_order_from_before_the_start_does_not_turn_on_a_gateway_that_observes() {
    let mut bench = Bench::with(observing());
    learn_old_order(&mut bench, false);
    assert_eq!(bench.gateway.orders().len(), 1);
    ping(&mut bench);
    assert_eq!((bench.sent.len(), counts(&bench).requests), (0, 1));
    order(&mut bench, false);
    assert!(!bench.gateway.rules.carries_nothing(&bench.gateway.config), "a later order counts");
}

#[test]
fn an_order_to_observe_outlives_a_restart() {
    let mut bench = Bench::new();
    learn_old_order(&mut bench, true);
    assert!(bench.gateway.rules.carries_nothing(&bench.gateway.config));
}

#[test]
fn an_explanation_tests_the_rules_of_a_region_that_only_observes() {
    let mut bench = Bench::with(observing());
    let arrival = |bench: &Bench| -> Arrival {
        let asked = ExplainQuery {
            subject: "mcollective.broadcast.agent.discovery".to_owned(),
            from: Some("us".parse().unwrap()),
            ..ExplainQuery::default()
        };
        let explanation = bench.gateway.explain(&asked, at(bench.seconds)).unwrap();
        let mut candidates = explanation.candidates.into_iter();
        candidates.find_map(|candidate| candidate.arrival).unwrap()
    };
    let accepted = arrival(&bench);
    assert_eq!(accepted.refused, None);
    assert!(accepted.detail.contains("only observes"), "{}", accepted.detail);
    let mut policy = Policy::default();
    policy.accept.otherwise = Effect::Deny;
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    assert_eq!(arrival(&bench).refused, Some(DropReason::PolicyAccept));

    link_forwarding_sibling(&mut bench);
    let detail = arrival(&bench).detail;
    assert!(!detail.contains("only observes"), "another gateway of the region forwards: {detail}");
}

#[test]
fn an_order_needs_an_exported_collective() {
    let bench = Bench::with(observing());
    assert_eq!(bench.gateway.may_order(&forwarding(false)), Ok(()));
    let collective: antiphon_wire::Collective = "other".parse().unwrap();
    let given = OrderGiven { stop: Stop::Forwarding { collective }, ..forwarding(false) };
    assert!(matches!(bench.gateway.may_order(&given), Err(OrderError::NotExported(_))));
}

#[test]
fn an_order_about_forwarding_does_not_expire() {
    let mut bench = Bench::with(observing());
    let actions = order(&mut bench, false);
    unsubscribed(&mut bench, &actions);
    for day in 1..=100_u64 {
        let now = Now { mono: at(0).mono, unix: at(day * 24 * 3600).unix };
        // This makes a review of the orders due.
        bench.gateway.rules.on_orders_renewed(&[]);
        bench.gateway.handle(Event::Tick, now);
        assert!(!bench.gateway.rules.carries_nothing(&bench.gateway.config), "day {day}");
    }
}

#[test]
fn a_gateway_that_observes_beside_forwarding_siblings_hides_its_broker_and_links() {
    let mut bench = Bench::with(observing());
    let alone = bench.gateway.profile().shown_topology();
    assert!(alone.broker && !alone.transit && !alone.adjacencies.is_empty());
    let mut actions = link_forwarding_sibling(&mut bench);
    actions.extend(bench.wait(1));
    let shown = advertised(&actions).unwrap();
    assert!(!shown.broker && shown.transit && shown.adjacencies.is_empty(), "{shown:?}");
    ping(&mut bench);
    assert_eq!(counts(&bench).elsewhere, 1, "it still knows its own routes");
}

#[test]
fn an_observing_gateway_does_not_replace_siblings_without_a_broker() {
    let mut bench = Bench::with(observing());
    let mut topology = topology_of("eu-2", "eu", "eu-1");
    place_of(&mut topology).broker = false;
    let adverts = vec![topology, offer_of("eu-2", "eu")];
    bench.greet_over(LinkId(2), hello("eu", "eu-2", 5), adverts);
    let mut actions = bench.frame(0, request_frame(0, broadcast(), None));
    actions.extend(bench.frame(1, reply_frame("us", "eu", 1)));
    assert!(published(&actions).is_empty(), "{actions:?}");
}

#[test]
fn answers_still_arrive_after_the_last_collective_was_turned_off() {
    let mut bench = Bench::new();
    let actions = order(&mut bench, true);
    unsubscribed(&mut bench, &actions);
    let mut reply = reply_frame("us", "eu", 0);
    let Body::Reply(body) = &mut reply.end.body else { panic!() };
    body.payload = golden("v1-ping.json", 1).1;
    assert_eq!(published(&bench.frame(0, reply)).len(), 1);
    let request = request_frame(1, broadcast(), None);
    assert_eq!(dropped(&bench.frame(1, request)), [DropReason::NotAccepted]);
}

#[test]
fn messages_for_the_region_go_on_to_a_sibling_that_forwards() {
    let mut bench = Bench::with(observing());
    link_forwarding_sibling(&mut bench);
    let actions = bench.frame(0, request_frame(0, broadcast(), None));
    assert!(published(&actions).is_empty() && dropped(&actions).is_empty());
    assert_eq!(bench.sent.len(), 1);
}
