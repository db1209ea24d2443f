//! Tests of rollouts that divide regions by a fact: two racks are never changed at the same time.

use crate::world::{Fate, Seen, World};
use antiphon_playbook::{Fleet, News, Playbook, Rollout, Setup, Wave, Work, waves};
use serde_json::{Value, json};

const ROLL: &str = "
playbook: 1
name: roll
nodes: {fleet: {agents: [service]}}
steps:
  - name: drain
    on: fleet
    action: service.status
    allow_failed: 100%
  - name: roll
    on: fleet
    rollout: {regions: [ap, rest], by: location.rack, batch: 50%, stop_at: 25%}
    steps: [{name: restart, action: service.restart, inputs: {service: db}}]
";

fn fleet(nodes: &[(&str, &str, Value)]) -> Fleet {
    let mut fleet = Fleet::default();
    for (region, node, rack) in nodes {
        fleet.add("fleet", node, region);
        fleet.add_fact("location.rack", node, rack);
    }
    fleet
}

fn rollout(text: &str) -> Rollout {
    let playbook = Playbook::parse(text).unwrap_or_else(|problems| panic!("{problems}"));
    let rollout = playbook.steps.iter().find_map(|step| match &step.work {
        Work::Steps { rollout, .. } => rollout.clone(),
        Work::Request(_) | Work::Wait(_) => None,
    });
    rollout.expect("the playbook has a rollout")
}

fn planned(text: &str, fleet: &Fleet) -> Result<Vec<Wave>, String> {
    waves(&rollout(text), fleet, fleet.set("fleet"))
}

#[test]
fn each_rack_is_a_wave_and_nodes_without_one_come_last() {
    let fleet = fleet(&[
        ("eu", "a", json!("r10")),
        ("eu", "b", json!("r9")),
        ("eu", "c", json!("r9")),
        ("eu", "d", json!("")),
        ("eu", "e", json!(["r9"])),
        ("us", "f", json!(7)),
        ("us", "g", json!("7")),
        ("us", "h", json!(true)),
        ("ap", "i", json!("r10")),
        ("ap", "j", json!(null)),
    ]);
    let expected = [
        "ap, location.rack=r10: i",
        "ap, without location.rack: j",
        "eu, location.rack=r9: b c",
        "eu, location.rack=r10: a",
        "eu, without location.rack: d e",
        "us, location.rack=7: f g",
        "us, location.rack=true: h",
    ];
    let shown = |text: &str| -> Vec<String> {
        let waves = planned(text, &fleet).unwrap().into_iter();
        waves.map(|wave| format!("{}: {}", wave.place(), wave.nodes.join(" "))).collect()
    };
    assert_eq!(shown(ROLL), expected);
    // Regions of one wave have their racks changed one after the other, too.
    assert_eq!(shown(&ROLL.replace("[ap, rest]", "[ap, [eu, us]]")), expected);
}

#[test]
fn the_order_of_racks_can_be_given() {
    let racks = [("ap", "a", 1), ("ap", "b", 2), ("ap", "c", 3), ("ap", "d", 4), ("eu", "e", 1)];
    let fleet = fleet(&racks.map(|(region, node, rack)| (region, node, json!(rack))));
    let ordered = |order: &str| {
        let by = format!("by: location.rack, order: {order}");
        let waves = planned(&ROLL.replace("by: location.rack", &by), &fleet)?;
        Ok::<String, String>(
            waves.iter().flat_map(|wave| &wave.nodes).map(|node| &**node).collect(),
        )
    };
    assert_eq!(ordered("[4, rest, 2, 1]").as_deref(), Ok("dcbae"));
    assert_eq!(ordered("[3]").as_deref(), Ok("cabde"));
    let error = ordered("[5, rest]").unwrap_err();
    assert!(error.starts_with("none of the nodes has 5 as fact location.rack"), "{error}");
}

#[test]
fn a_fact_that_no_node_has_is_reported_before_the_run() {
    let error = planned(ROLL, &fleet(&[("ap", "a", json!({"row": 1}))])).unwrap_err();
    assert!(error.contains("fact location.rack; antiphon facts"), "{error}");
}

/// Runs the playbook on nodes of region `ap`, named by their racks.
fn run<F: FnMut(&Seen) -> Fate>(nodes: &[&str], fate: F) -> (World<F>, Option<String>) {
    let mut world = World::new(ROLL, &[], fate);
    let rack = |node: &str| node.split_once('-').map_or(Value::Null, |(rack, _)| json!(rack));
    let nodes: Vec<_> = nodes.iter().map(|node| ("ap", *node, rack(node))).collect();
    world.setup.fleet = fleet(&nodes);
    let outcome = world.run();
    (world, outcome.error)
}

#[test]
fn batches_and_failures_are_counted_in_each_rack() {
    const NODES: [&str; 10] =
        ["r1-a", "r1-b", "r1-c", "r1-d", "r2-a", "r2-b", "r2-c", "r2-d", "x", "y"];
    let fails = |failing: &'static [&str]| {
        move |seen: &Seen| match seen.step == "roll / restart" && failing.contains(&&*seen.node) {
            true => Fate::Bad,
            false => Fate::Good(json!({})),
        }
    };

    let (world, error) = run(&NODES, fails(&["r1-a", "r2-a"]));

    assert_eq!(error, None, "one of four nodes may fail in each rack");
    let mut batches: Vec<Vec<&str>> = Vec::new();
    let mut last = None;
    for (seen, ask) in world.done.iter().filter(|(seen, _)| seen.step == "roll / restart") {
        if last.replace(*ask) != Some(*ask) {
            batches.push(Vec::new());
        }
        batches.last_mut().unwrap().push(&seen.node);
    }
    let expected: [&[&str]; 6] = [
        &["r1-a", "r1-b"],
        &["r1-c", "r1-d"],
        &["r2-a", "r2-b"],
        &["r2-c", "r2-d"],
        &["x"],
        &["y"],
    ];
    assert_eq!(batches, expected, "nodes without a rack are changed one at a time");

    let (world, error) = run(&NODES, fails(&["r2-a", "r2-b"]));

    let expected = "roll: 2 of 4 nodes failed in ap, location.rack=r2 (allowed: 1)";
    assert_eq!(error.as_deref(), Some(expected));
    assert_eq!(world.who("roll / restart", false).len(), 6);
}

#[test]
fn a_rack_whose_nodes_have_all_failed_is_skipped_and_named() {
    let gone = |seen: &Seen| match seen.node.starts_with("r1") {
        true => Fate::Silent,
        false => Fate::Good(json!({})),
    };

    let (world, error) = run(&["r1-a", "r1-b", "r2-a"], gone);

    assert_eq!(error, None);
    assert_eq!(world.who("roll / restart", false), ["r2-a"]);
    let skipped = News::StepSkipped {
        step: "roll, ap, location.rack=r1".to_owned(),
        why: "no nodes are left".to_owned(),
    };
    assert!(world.news.contains(&skipped), "{:?}", world.news);
}

#[test]
fn a_run_that_an_earlier_release_stored_still_opens() {
    let stored = r#"{"id": "run-1", "caller": "choria=me.mcollective", "inputs": {"count": 5},
        "fleet": {"regions": {"n1": "ap"}, "sets": {"fleet": ["n1"]}},
        "timeouts": {"service": {"secs": 60, "nanos": 0}}}"#;
    let setup: Setup = serde_json::from_str(stored).unwrap();
    assert_eq!(setup.fleet.set("fleet"), ["n1".into()]);
    let again = serde_json::to_value(&setup).unwrap();
    assert_eq!(again, serde_json::from_str::<Value>(stored).unwrap(), "no new keys without by");
}
