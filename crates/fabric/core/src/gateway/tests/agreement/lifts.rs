//! Routine halts and lifts beside the emergency halt of `eu`.

use std::collections::BTreeSet;

use super::*;
use crate::{HaltSettings, OrderError, OrderTerms, ReplacedHalt, policy::Halts};

const HOUR: Option<Duration> = Some(Duration::from_secs(3600));

fn incident() -> Net {
    let mut net = Net::row(&["eu", "us", "ap"]);
    net.handle("eu", halt("alice"));
    net
}

fn given(lasts: Option<Duration>, terms: OrderTerms) -> OrderGiven {
    let Event::Ordered { order } = order(caller("alice"), lasts) else { panic!() };
    OrderGiven { terms, by: "job".to_owned(), ..*order }
}

fn give(net: &mut Net, region: &'static str, lasts: Option<Duration>, terms: OrderTerms) {
    net.handle(region, Event::Ordered { order: Box::new(given(lasts, terms)) });
}

/// Returns the regions whose halts are in force at a gateway.
fn halting(net: &Net, at: &str) -> Vec<String> {
    let holding = net.gateways[at].orders().into_iter().filter(|view| view.holds);
    holding.map(|view| view.region.to_string()).collect()
}

fn apply(net: &mut Net, region: &'static str, policy: Policy) {
    net.handle(region, Event::PolicyApplied { policy: Box::new(policy) });
}

fn separate() -> Policy {
    Policy { halts: Halts::Separate, ..Policy::default() }
}

#[test]
fn every_halt_is_shown_and_a_region_can_lift_only_its_own() {
    let mut net = incident();
    give(&mut net, "us", HOUR, OrderTerms::Usual);
    assert_eq!(halting(&net, "ap"), ["eu", "us"]);
    assert_eq!(
        net.gateways["ap"].alarms.iter().filter(|alarm| alarm.kind() == "halted").count(),
        2
    );
    give(&mut net, "us", None, OrderTerms::OwnOnly);
    assert_eq!(halting(&net, "ap"), ["eu"]);
    let again = net.gateways["us"].may_order(&given(None, OrderTerms::OwnOnly));
    assert_eq!(again, Err(OrderError::NoOwnHalt(caller("alice"))));
}

#[test]
fn halt_of_a_job_shortens_nothing_and_another_names_what_it_replaces() {
    let mut net = incident();
    let before = net.gateways["eu"].orders();
    give(&mut net, "eu", HOUR, OrderTerms::NoShorten);
    assert_eq!(net.gateways["eu"].orders(), before);
    give(&mut net, "eu", HOUR, OrderTerms::Usual);
    let replaced = ReplacedHalt { order: before[0].order.clone(), lifted_by: None };
    assert_eq!(net.gateways["eu"].orders()[0].replaced, [replaced]);
    give(&mut net, "eu", Some(FOREVER), OrderTerms::NoShorten);
    assert!(net.gateways["ap"].orders()[0].order.is_forever());
}

#[test]
fn lift_ends_no_halt_that_its_region_could_not_lift_directly() {
    let deaf = Policy { follow_halts: Follow::Regions([].into()), ..Policy::default() };
    for policy in [deaf, separate()] {
        let mut net = incident();
        apply(&mut net, "ap", policy);
        net.handle("ap", halt("alice"));
        net.handle("ap", lift("alice"));
        assert_eq!(["eu", "us"].map(|at| halting(&net, at)), [["eu"], ["eu"]]);
    }
}

#[test]
fn halt_that_another_region_has_lifted_lasts_elsewhere_until_its_region_takes_it_back() {
    let mut net = incident();
    apply(&mut net, "ap", separate());
    net.handle("us", lift("alice"));
    for region in ["us", "eu"] {
        give(&mut net, region, Some(Duration::from_secs(9)), OrderTerms::NoShorten);
    }
    net.run(10);
    assert_eq!(halting(&net, "ap"), ["eu"]);
    assert_eq!(net.gateways["eu"].orders()[0].lifted_by.as_ref().unwrap().by, "root at us-1");
    net.handle("eu", lift("alice"));
    assert!(halting(&net, "ap").is_empty());
}

#[test]
fn short_halt_names_the_lifted_one_that_it_ends_in_a_separate_region() {
    let mut net = incident();
    let order = net.gateways["eu"].orders().remove(0).order;
    apply(&mut net, "ap", separate());
    net.handle("us", lift("alice"));
    let of_us = net.gateways["eu"].orders().into_iter().find_map(|view| view.lifted_by).unwrap();
    assert_eq!(of_us.by, "root at us-1");
    give(&mut net, "eu", HOUR, OrderTerms::Usual);
    let short = net.gateways["eu"].orders().into_iter().find(|view| view.holds).unwrap();
    assert_eq!(short.replaced, [ReplacedHalt { order, lifted_by: Some(of_us) }]);
}

#[test]
fn preview_names_the_halt_that_returns_when_its_lift_no_longer_counts() {
    let mut net = incident();
    net.handle("ap", lift("alice"));
    let us = &net.gateways["us"];
    let now = us.halt_settings();
    let policy = Policy { shut_out: ["ap".parse().unwrap()].into(), ..Policy::default() };
    let spokes = Spokes { regions: ["ap".parse().unwrap()].into(), ..Spokes::default() };
    assert_eq!(us.returning_halts(now), []);
    for returning in [
        us.try_policy(&policy, at(0)).returning_halts,
        us.returning_halts(HaltSettings { spokes: &spokes, ..now }),
        us.returning_halts(HaltSettings { removed: &policy.shut_out, ..now }),
    ] {
        let [halt] = returning.try_into().unwrap();
        assert_eq!(halt.region.as_str(), "eu");
        assert_eq!(halt.lifted_by.unwrap().id.region.as_str(), "ap");
    }
}

#[test]
fn lift_for_one_region_leaves_the_halts_of_all_others() {
    let mut net = incident();
    net.handle("us", halt("alice"));
    net.handle("ap", halt("alice"));
    let for_eu = || OrderTerms::IssuedBy("eu".parse().unwrap());

    give(&mut net, "us", None, for_eu());

    for at in ["eu", "us", "ap"] {
        assert_eq!(BTreeSet::from_iter(halting(&net, at)), ["ap", "us"].map(String::from).into());
    }
    let again = net.gateways["us"].may_order(&given(None, for_eu()));
    assert!(matches!(again, Err(OrderError::NoHaltOf(..))), "{again:?}");
    give(&mut net, "us", None, OrderTerms::OwnOnly);
    assert_eq!(halting(&net, "eu"), ["ap"]);
}

#[test]
fn lift_for_one_region_is_refused_if_halts_are_separate() {
    let mut net = incident();
    apply(&mut net, "us", Policy { follow_halts: Follow::Any, ..separate() });
    let lift = given(None, OrderTerms::IssuedBy("eu".parse().unwrap()));
    assert!(matches!(net.gateways["us"].may_order(&lift), Err(OrderError::TheirHalt(..))));
}
