//! Identities that exist in two regions.

use super::{
    hinted::{bench, hear, hints_of, reading},
    *,
};
use crate::{IdentityHash, NodeQuery, QueriedNode};

/// Returns the questions and answers about nodes that are sent to us-1.
fn calls(actions: &[Action]) -> Vec<NodeQuery> {
    let call = |action: &Action| match action {
        Action::Link(LinkOrder::Control {
            message: Control::NodeQuery(call) | Control::NodeQueryAnswer(call),
            ..
        }) => Some(call.clone()),
        _ => None,
    };
    actions.iter().filter_map(call).collect()
}

fn alarms(actions: &[Action]) -> Vec<(String, String, bool)> {
    let alarm = |action: &Action| match action {
        Action::Alarm { alarm: Alarm::IdentityInTwoRegions { identity, region }, raised } => {
            Some((identity.clone(), region.to_string(), *raised))
        }
        _ => None,
    };
    actions.iter().filter_map(alarm).collect()
}

fn standing(bench: &Bench) -> Vec<String> {
    let name = |alarm: &Alarm| match alarm {
        Alarm::IdentityInTwoRegions { identity, .. } => Some(identity.clone()),
        _ => None,
    };
    bench.gateway.alarms.iter().filter_map(name).collect()
}

fn call(nodes: &[(&str, bool)], named: bool) -> NodeQuery {
    let called = |(name, held): &(&str, bool)| QueriedNode {
        identity: IdentityHash::of(name),
        name: if named { (*name).to_owned() } else { String::new() },
        held: *held,
    };
    NodeQuery {
        from: "us-1".parse().unwrap(),
        to: "eu-1".parse().unwrap(),
        limit: 8,
        collective: "mcollective".parse().unwrap(),
        nodes: nodes.iter().map(called).collect(),
    }
}

fn told(bench: &mut Bench, message: Control) -> Vec<Action> {
    bench.handle(Event::Link(LinkFact::FromPeer { link: LINK, message }))
}

fn answered(bench: &mut Bench, nodes: &[(&str, bool)], named: bool) -> Vec<Action> {
    told(bench, Control::NodeQueryAnswer(call(nodes, named)))
}

/// Returns a bench in which eu-1 has read `n1`, and the filter of us matches it too.
fn suspicious() -> Bench {
    let mut bench = bench();
    bench.handle(reading(true, &["n1", "n2.eu"]));
    hear(&mut bench, hints_of(("us-1", "us"), 2, true, &["n1", "n2.us"], &[]));
    bench
}

fn asked(bench: &mut Bench) -> NodeQuery {
    let mut calls = calls(&(0..3).flat_map(|_| bench.wait(1)).collect::<Vec<_>>());
    assert_eq!(calls.len(), 1, "{calls:?}");
    calls.remove(0)
}

/// Waits until eu-1 reads its brokers again, and lets it find these nodes.
fn read_again(bench: &mut Bench, nodes: &[&str]) -> Vec<Action> {
    let is_read = |action: &Action| matches!(action, Action::ReadInterest { .. });
    assert!((0..6).any(|_| bench.wait(1).iter().any(is_read)), "the reading is brought forward");
    bench.handle(reading(true, nodes))
}

/// Returns a bench in which both regions have shown that they have `n1` at the same time.
fn certain() -> Bench {
    let mut bench = suspicious();
    asked(&mut bench);
    answered(&mut bench, &[("n1", true)], true);
    read_again(&mut bench, &["n1", "n2.eu"]);
    answered(&mut bench, &[("n1", true)], true);
    bench
}

#[test]
fn a_match_in_another_regions_filter_causes_a_query() {
    let mut bench = suspicious();
    let asked = asked(&mut bench);
    assert_eq!((asked.from.as_str(), asked.to.as_str()), ("eu-1", "us-1"));
    let n1 = QueriedNode { identity: IdentityHash::of("n1"), name: String::new(), held: true };
    assert_eq!(asked.nodes, [n1]);
    assert_eq!(
        alarms(&answered(&mut bench, &[("n1", false)], false)),
        [],
        "the filter gave a false match"
    );
    assert_eq!(standing(&bench), [""; 0]);
}

#[test]
fn the_name_of_a_confirmed_duplicate_is_read_and_shown_in_the_alarm() {
    let mut bench = suspicious();
    asked(&mut bench);
    assert_eq!(alarms(&answered(&mut bench, &[("n1", true)], false)), [], "it has no name yet");
    let wanted = (0..6).flat_map(|_| bench.wait(1)).find_map(|action| match action {
        Action::ReadInterest { names, .. } => Some(names),
        _ => None,
    });
    assert_eq!(wanted, Some([IdentityHash::of("n1")].into()));
    let Event::InterestRead(mut read) = reading(true, &["n1", "n2.eu"]) else { panic!() };
    read.names = vec!["n1".to_owned()];
    bench.handle(Event::InterestRead(read));
    let raised = alarms(&answered(&mut bench, &[("n1", true)], false));
    assert_eq!(raised, [("n1".to_owned(), "us".to_owned(), true)]);
}

#[test]
fn a_duplicate_without_a_known_name_is_reported_by_its_hash() {
    let mut bench = suspicious();
    asked(&mut bench);
    answered(&mut bench, &[("n1", true)], false);
    read_again(&mut bench, &["n1", "n2.eu"]);
    answered(&mut bench, &[("n1", true)], false);
    let raised: Vec<_> = (0..31).flat_map(|_| alarms(&bench.wait(1))).collect();
    let hash = format!("#{:016x}", IdentityHash::of("n1").0);
    assert_eq!(raised, [(hash.clone(), "us".to_owned(), true)]);
    let named = answered(&mut bench, &[("n1", true)], true);
    assert_eq!(alarms(&named).last().unwrap(), &("n1".to_owned(), "us".to_owned(), true));
    assert_eq!(standing(&bench), ["n1"]);
}

#[test]
fn a_node_that_starts_with_a_used_name_is_found_within_seconds() {
    let mut bench = bench();
    bench.handle(reading(true, &[]));
    hear(&mut bench, hints_of(("us-1", "us"), 2, true, &["n5.example.net"], &[]));
    let (subject, startup) = golden("lifecycle-and-registration.json", 0);
    let asked = calls(&bench.publish(&subject, startup));
    assert_eq!(asked[0].nodes[0].name, "n5.example.net");
    answered(&mut bench, &[("n5.example.net", true)], true);
    assert_eq!(calls(&read_again(&mut bench, &["n5.example.net"])).len(), 1);
    let raised = alarms(&answered(&mut bench, &[("n5.example.net", true)], true));
    assert_eq!(raised, [("n5.example.net".to_owned(), "us".to_owned(), true)]);
}

#[test]
fn a_query_is_answered_exactly_and_informs_both_regions() {
    let mut bench = bench();
    bench.handle(reading(true, &["n1", "n2.eu"]));
    let question = Control::NodeQuery(call(&[("n1", true), ("n9", true)], true));
    let first = calls(&told(&mut bench, question.clone()));
    assert_eq!(first[0].nodes, call(&[("n9", false)], false).nodes, "n1 may have left");
    let asked = calls(&read_again(&mut bench, &["n1", "n2.eu"]));
    assert_eq!(asked[0].nodes, call(&[("n1", true)], true).nodes);
    let answer = calls(&told(&mut bench, question));
    let held: Vec<bool> = answer[0].nodes.iter().map(|node| node.held).collect();
    assert_eq!((answer[0].to.as_str(), held), ("us-1", vec![true, false]));
    let actions = answered(&mut bench, &[("n1", true)], true);
    assert_eq!(alarms(&actions), [("n1".to_owned(), "us".to_owned(), true)]);
}

#[test]
fn a_node_that_has_moved_away_raises_no_alarm() {
    let mut bench = bench();
    bench.handle(reading(true, &["n1", "n2.eu"]));
    let question = Control::NodeQuery(call(&[("n1", true)], true));
    let mut actions = told(&mut bench, question.clone());
    actions.extend(read_again(&mut bench, &["n2.eu"]));
    assert_eq!(calls(&actions).iter().flat_map(|call| &call.nodes).count(), 0);
    assert!(!calls(&told(&mut bench, question))[0].nodes[0].held);
    assert_eq!((alarms(&actions), standing(&bench)), (vec![], vec![]));
}

#[test]
fn a_node_that_has_moved_here_raises_no_alarm() {
    let mut bench = suspicious();
    asked(&mut bench);
    let mut actions = answered(&mut bench, &[("n1", true)], true);
    actions.extend(read_again(&mut bench, &["n1", "n2.eu"]));
    actions.extend(answered(&mut bench, &[("n1", false)], true));
    assert_eq!(alarms(&actions), []);
}

#[test]
fn the_alarm_clears_when_either_region_no_longer_has_the_node() {
    for theirs in [true, false] {
        let mut bench = certain();
        assert_eq!(standing(&bench), ["n1"]);
        let again: Vec<_> = (0..61).flat_map(|_| calls(&bench.wait(1))).collect();
        assert!(again.iter().any(|call| call.nodes[0].name == "n1"), "{again:?}");
        let actions = match theirs {
            true => answered(&mut bench, &[("n1", false)], true),
            false => {
                (0..60).for_each(|_| drop(bench.wait(1)));
                bench.handle(reading(true, &["n2.eu"]));
                (0..61).flat_map(|_| bench.wait(1)).collect()
            }
        };
        assert_eq!(alarms(&actions), [("n1".to_owned(), "us".to_owned(), false)], "{theirs}");
    }
}

#[test]
fn the_alarm_clears_without_further_answers() {
    let mut bench = certain();
    let after: Vec<_> = (0..201).flat_map(|_| alarms(&bench.wait(1))).collect();
    assert_eq!(after, [("n1".to_owned(), "us".to_owned(), false)]);
}

#[test]
fn answers_of_unknown_gateways_and_siblings_raise_no_alarm() {
    let mut bench = bench();
    bench.handle(reading(true, &["n1"]));
    for from in ["eu-1", "nobody"] {
        let call = NodeQuery { from: from.parse().unwrap(), ..call(&[("n1", true)], true) };
        assert_eq!(alarms(&told(&mut bench, Control::NodeQueryAnswer(call))), []);
    }
    let lied = QueriedNode { name: "n7".to_owned(), ..call(&[("n1", true)], true).nodes.remove(0) };
    let call = NodeQuery { nodes: vec![lied], ..call(&[], true) };
    told(&mut bench, Control::NodeQueryAnswer(call.clone()));
    read_again(&mut bench, &["n1"]);
    told(&mut bench, Control::NodeQueryAnswer(call));
    assert_eq!(standing(&bench), [""; 0], "a name that does not match the hash is ignored");
}

#[test]
fn a_large_region_is_compared_in_steps() {
    let mut bench = bench();
    let names: Vec<String> = (0..5000).map(|n| format!("n{n}")).collect();
    let ours: Vec<&str> = names.iter().map(String::as_str).collect();
    let theirs: Vec<&str> = ours.iter().copied().step_by(100).collect();
    bench.handle(reading(true, &ours));
    hear(&mut bench, hints_of(("us-1", "us"), 2, true, &theirs, &[]));
    let mut asked = std::collections::BTreeSet::new();
    let mut steps = 0;
    for _ in 0..20 {
        let calls = calls(&bench.wait(1));
        steps += usize::from(!calls.is_empty());
        asked.extend(calls.iter().flat_map(|call| &call.nodes).map(|node| node.identity));
    }
    assert!(theirs.iter().all(|name| asked.contains(&IdentityHash::of(name))));
    assert!(
        asked.len() < 150,
        "asked about {} of 5000 nodes, of which 50 exist there",
        asked.len()
    );
    assert_eq!(steps, 5);
}
