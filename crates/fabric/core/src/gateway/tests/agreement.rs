//! Gateways agree on halts, also with old files and while some of them are away.

mod lifts;
mod renewals;

use super::{
    quiet::net::{Net, id},
    *,
};
use crate::{
    CheckResult, ExplainQuery, FOREVER, ORDERS_MAX, OrderEntry, OrderGiven, OrderKey,
    OrdersMessage, Spokes, Stop,
    policy::{Follow, Policy},
};

fn caller(name: &str) -> Stop {
    Stop::Caller { caller: format!("choria={name}").parse().unwrap() }
}

fn order(stop: Stop, lasts: Option<Duration>) -> Event {
    let (by, reason) = ("root".to_owned(), String::new());
    let order =
        OrderGiven { stop, is_stop: lasts.is_some(), by, reason, lasts, terms: Default::default() };
    Event::Ordered { order: Box::new(order) }
}

fn halt(name: &str) -> Event {
    order(caller(name), Some(FOREVER))
}

fn lift(name: &str) -> Event {
    order(caller(name), None)
}

fn halted(gateway: &Gateway) -> Vec<String> {
    let holding = gateway.orders().into_iter().filter(|view| view.holds);
    holding.map(|view| view.order.stop.to_string().replace("caller choria=", "")).collect()
}

/// Starts a gateway again with these stored orders, and links it with a peer.
fn restart(net: &mut Net, region: &'static str, orders: Vec<OrderEntry>, peer: &'static str) {
    net.cut(region);
    net.run(1);
    net.start(region, |_| {});
    net.handle(region, Event::OrdersRestored { orders });
    net.link(region, peer);
}

fn from_peer(link: LinkId, message: OrdersMessage) -> Event {
    Event::Link(LinkFact::FromPeer { link, message: Control::Orders(message) })
}

fn supplying(link: LinkId, entry: OrderEntry) -> Event {
    from_peer(link, OrdersMessage::Entries { key: entry.key(), entries: vec![entry] })
}

/// Returns a signed halt of all requests.
fn halt_of(region: &'static str) -> OrderEntry {
    let mut net = Net::row(&[region]);
    let stop = Stop::Collective { collective: "mcollective".parse().unwrap() };
    net.handle(region, order(stop, Some(Duration::from_secs(3600))));
    net.gateways[region].stored_orders().remove(0)
}

#[test]
fn old_file_does_not_override_what_the_fabric_knows() {
    let mut net = Net::row(&["eu", "us"]);
    net.handle("us", halt("old"));
    let last_week = net.gateways["us"].stored_orders();
    net.handle("us", lift("old"));
    net.handle("us", halt("new"));
    restart(&mut net, "us", last_week, "eu");
    net.start("ap", |_| {});
    net.link("ap", "us");
    for region in ["eu", "us", "ap"] {
        assert_eq!(halted(&net.gateways[region]), ["new"], "{region}");
    }
}

#[test]
fn halt_of_a_lost_region_reaches_gateways_without_state() {
    let mut net = Net::row(&["ap", "eu", "us"]);
    net.handle("ap", halt("mallory"));
    net.cut("ap");
    net.run(900);
    restart(&mut net, "eu", Vec::new(), "us");
    restart(&mut net, "us", Vec::new(), "eu");
    assert_eq!(halted(&net.gateways["us"]), ["mallory"]);
}

#[test]
fn lifted_halt_stays_lifted_after_a_short_one() {
    let mut net = Net::row(&["eu", "us"]);
    net.handle("eu", halt("alice"));
    net.handle("us", lift("alice"));
    net.handle("us", order(caller("alice"), Some(Duration::from_secs(3))));
    assert_eq!(halted(&net.gateways["eu"]), ["alice"]);
    net.run(5);
    assert!(net.gateways.values().all(|gateway| halted(gateway).is_empty()));
}

#[test]
fn our_halt_holds_beside_a_shut_out_region_whose_clock_is_a_day_ahead() {
    let mut bench = Bench::new();
    let policy = Policy { shut_out: ["us".parse().unwrap()].into(), ..Policy::default() };
    bench.handle(Event::PolicyApplied { policy: Box::new(policy) });
    let mut theirs = halt_of("us");
    (theirs.order.made, theirs.order.until) = (at(86_400).unix, at(90_000).unix);
    theirs.order.ends = None;
    bench.handle(supplying(LINK, theirs.clone()));
    bench.handle(order(theirs.order.stop, Some(FOREVER)));
    assert_eq!(halted(&bench.gateway), ["collective mcollective"]);
}

#[test]
fn order_without_a_valid_signature_is_followed_only_where_its_supplier_is() {
    let only_ap = Policy {
        follow_halts: Follow::Regions(["ap".parse().unwrap()].into()),
        ..Policy::default()
    };
    let (signed, unsigned) = (halt_of("ap"), OrderEntry { signer: None, ..halt_of("ap") });
    let passed_on = OrderEntry { suppliers: vec!["us".parse().unwrap()], ..unsigned.clone() };
    for (supplier, entry, holds) in [
        ("us", &signed, 1),
        ("us", &unsigned, 0),
        ("ap", &unsigned, 1),
        ("eu", &unsigned, 1),
        ("ap", &passed_on, 0),
        ("eu", &passed_on, 0),
    ] {
        let mut bench = Bench::unlinked(config("eu", "eu-1"));
        bench.link(&format!("{supplier}-2"), supplier);
        bench.handle(Event::PolicyApplied { policy: Box::new(only_ap.clone()) });
        bench.handle(supplying(LINK, entry.clone()));
        assert_eq!(halted(&bench.gateway).len(), holds, "from {supplier}: {entry:?}");
    }
}

#[test]
fn invented_order_ends_everywhere_when_its_supplier_is_shut_out() {
    let mut net = Net::row(&["sa", "eu", "us"]);
    net.handle("eu", supplying(LinkId(1), OrderEntry { signer: None, ..halt_of("ap") }));
    for region in ["eu", "us"] {
        assert_eq!(halted(&net.gateways[region]).len(), 1);
        let policy = Policy { shut_out: ["sa".parse().unwrap()].into(), ..Policy::default() };
        net.handle(region, Event::PolicyApplied { policy: Box::new(policy) });
    }
    net.run(100);
    assert!(["eu", "us"].iter().all(|region| halted(&net.gateways[region]).is_empty()));
}

#[test]
fn halt_of_a_spoke_holds_at_no_data_centre_and_no_other_spoke() {
    let mut net = Net::default();
    let spokes = Spokes { regions: ["s*".parse().unwrap()].into(), ..Spokes::default() };
    net.start("hub", |config| config.spokes = spokes);
    for other in ["s1", "s2", "dc"] {
        net.start(other, |_| {});
        net.link("hub", other);
    }
    net.handle("s1", halt("local"));
    net.handle("hub", halt("all"));
    restart(&mut net, "s2", Vec::new(), "hub");
    net.run(100);
    assert_eq!(halted(&net.gateways["s1"]), ["all", "local"]);
    for other in ["hub", "dc", "s2"] {
        assert_eq!(halted(&net.gateways[other]), ["all"], "{other}");
    }
    assert!(
        net.gateways
            .values()
            .all(|gateway| gateway.rules.disagreements(net.now, gateway.view()).is_empty())
    );
}

#[test]
fn lift_of_a_spoke_ends_no_halt_at_the_hub_or_behind_it() {
    let mut net = Net::default();
    let spokes = Spokes { regions: ["s*".parse().unwrap()].into(), ..Spokes::default() };
    net.start("hub", |config| config.spokes = spokes);
    net.start("dc", |_| {});
    net.link("hub", "dc");
    net.handle("hub", halt("all"));
    // Without a link, the site does not know yet that it is a spoke.
    net.start("s1", |_| {});
    net.handle("s1", Event::OrdersRestored { orders: net.gateways["hub"].stored_orders() });
    net.handle("s1", lift("all"));
    net.link("hub", "s1");
    net.run(100);
    assert!(halted(&net.gateways["s1"]).is_empty());
    assert_eq!(["hub", "dc"].map(|at| halted(&net.gateways[at])), [["all"], ["all"]]);

    net.cut("s1");
    net.gateways.remove("s1");
    for at in ["hub", "dc"] {
        net.run(10);
        net.handle(at, Event::Forget { region: "s1".parse().unwrap() });
    }
    net.run(300);
    assert!(net.gateways["dc"].absence(&"s1".parse().unwrap()).is_none());
    assert_eq!(halted(&net.gateways["dc"]), ["all"]);

    let before = &net.gateways["dc"];
    let (regions, orders) = (before.expected_regions(), before.stored_orders());
    net.cut("dc");
    net.start("dc", |_| {});
    net.handle("dc", Event::RegionsRestored { regions });
    net.handle("dc", Event::OrdersRestored { orders });
    net.link("hub", "dc");
    net.run(10);
    assert!(net.gateways["dc"].absence(&"s1".parse().unwrap()).is_none());
    assert_eq!(halted(&net.gateways["dc"]), ["all"]);
}

#[test]
fn region_that_is_no_longer_a_spoke_lifts_halts_behind_its_hub() {
    let mut net = Net::default();
    let spokes = Spokes { regions: ["s*".parse().unwrap()].into(), ..Spokes::default() };
    net.start("hub", |config| config.spokes = spokes);
    ["dc", "s1"].into_iter().for_each(|other| {
        net.start(other, |_| {});
        net.link("hub", other);
    });
    net.run(10);
    net.cut("hub");
    net.start("hub", |_| {});
    ["dc", "s1"].into_iter().for_each(|other| net.link("hub", other));
    net.handle("dc", halt("all"));
    net.run(10);
    net.handle("s1", lift("all"));
    net.run(10);
    assert!(net.gateways.values().all(|gateway| halted(gateway).is_empty()));
}

#[test]
fn starting_gateway_carries_no_request_until_all_linked_peers_have_answered() {
    let (second, halt) = (LinkId(2), halt_of("ap"));
    let mut bench = Bench::unlinked(config("eu", "eu-1"));
    bench.handle(Event::LinkUp { link: second, peer: hello("ap", "ap-1", 5), dialed: None });
    bench.link("us-1", "us");
    let waiting = bench.frame(0, request_frame(0, broadcast(), None));
    assert!(published(&waiting).is_empty() && !bench.gateway.is_ready());

    let keys: Vec<(OrderKey, u64)> = vec![(halt.key(), 7)];
    bench.handle(from_peer(second, OrdersMessage::Summary(Some(7))));
    let message = Control::Adverts { adverts: Vec::new(), answered: true };
    bench.handle(Event::Link(LinkFact::FromPeer { link: second, message }));
    bench.handle(from_peer(second, OrdersMessage::Offer { keys, is_whole: true }));
    assert!(!bench.gateway.is_ready());
    let actions = bench.handle(supplying(second, halt));
    assert_eq!(dropped(&actions), [DropReason::Halted]);
    bench.pass(&actions);
    assert!(bench.gateway.is_ready());
}

#[test]
fn starting_gateway_waits_for_a_silent_seed_for_five_seconds() {
    let seeds = vec!["ap.example.net:7440".parse().unwrap()];
    let mut bench = Bench::with(Config { seeds, ..config("eu", "eu-1") });
    bench.seconds = 1;
    let waiting = [bench.frame(0, request_frame(0, broadcast(), None)), bench.wait(3)].concat();
    assert!(published(&waiting).is_empty());
    assert!(!bench.gateway.snapshot(at(4)).is_uncompared, "one peer has answered");
    assert_eq!(published(&bench.wait(1)).len(), 1);
    assert!(!bench.gateway.snapshot(at(5)).is_uncompared);
}

#[test]
fn gateway_that_reaches_no_peer_works_alone_and_reports_that() {
    let mut net = Net::row(&["eu"]);
    let is_uncompared = |net: &Net| net.gateways["eu"].snapshot(at(20)).is_uncompared;
    assert!(!net.gateways["eu"].is_ready() && is_uncompared(&net));
    net.run(20);
    assert!(net.gateways["eu"].is_ready() && is_uncompared(&net));
    assert_eq!(explained_halts(&net), CheckResult::Unknown);
    net.start("us", |_| {});
    net.link("eu", "us");
    assert!(!is_uncompared(&net));
    assert_eq!(explained_halts(&net), CheckResult::Passed);
}

fn explained_halts(net: &Net) -> CheckResult {
    let subject = "mcollective.broadcast.agent.discovery".to_owned();
    let query = ExplainQuery { subject, ..ExplainQuery::default() };
    let checks = net.gateways["eu"].explain(&query, at(20)).unwrap().checks;
    checks.into_iter().find(|check| check.name == "halts").unwrap().result
}

#[test]
fn halt_that_one_gateway_takes_for_expired_is_a_disagreement_until_its_clock_is_corrected() {
    let mut net = Net::default();
    net.behind.insert("us", Duration::from_secs(7200));
    ["eu", "us"].into_iter().for_each(|region| net.start(region, |_| {}));
    net.link("eu", "us");
    net.handle("us", order(caller("alice"), Some(Duration::from_secs(3600))));
    net.run(59);
    assert_eq!(net.gateways["eu"].snapshot(Now { mono: net.now, ..at(0) }).disagreements, []);
    net.run(1);
    let [found] = net.gateways["eu"]
        .snapshot(Now { mono: net.now, ..at(0) })
        .disagreements
        .try_into()
        .unwrap();
    assert_eq!(
        (found.gateway, &*found.about),
        (id("us"), "the order of region us about caller choria=alice")
    );
    assert!(!found.is_foreign_list);
    net.behind.insert("eu", Duration::from_secs(7200));
    net.run(2);
    assert_eq!(halted(&net.gateways["eu"]), ["alice"]);
    assert_eq!(net.gateways["eu"].snapshot(Now { mono: net.now, ..at(0) }).disagreements, []);
}

#[test]
fn halt_holds_everywhere_if_it_is_given_just_after_a_clock_was_put_forward() {
    let mut net = Net::default();
    net.behind.insert("us", Duration::from_secs(7200));
    ["eu", "us"].into_iter().for_each(|region| net.start(region, |_| {}));
    net.link("eu", "us");
    net.run(10);
    net.behind.clear();
    net.handle("us", order(caller("alice"), Some(Duration::from_secs(60))));
    net.run(1);
    assert!(net.gateways.values().all(|gateway| halted(gateway) == ["alice"]));
    net.run(60);
    assert!(net.gateways.values().all(|gateway| halted(gateway).is_empty()));
}

#[test]
fn halts_cost_an_idle_fabric_nothing() {
    let idle_messages = |halts: usize| {
        let mut net = Net::row(&["eu", "us", "ap"]);
        (0..halts).for_each(|number| net.handle("eu", halt(&format!("c{number}"))));
        net.run(100);
        assert_eq!(halted(&net.gateways["ap"]).len(), halts);
        net.run(600);
        net.sent.len()
    };
    assert_eq!(idle_messages(ORDERS_MAX), idle_messages(0));
}
