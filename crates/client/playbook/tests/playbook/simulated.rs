//! Tests of simulated runs.

use std::{collections::BTreeMap, time::Duration};

use antiphon_playbook::{Playbook, Reach, Setup, Simulated, Trial, Trouble, journal};
use proptest::prelude::*;

const PLAYBOOK: &str = "
playbook: 1
name: update
nodes: {fleet: {agents: [package]}}
steps:
  - name: update
    on: fleet
    rollout: {regions: [ap, rest], batch: 10%, stop_at: 5%, settle: 1m}
    steps:
      - {name: install, action: package.install, inputs: {package: nginx}}
      - {name: verify, action: package.status, inputs: {package: nginx}, expect: [\"ensure = 2\"]}
";

const REGIONS: [(&str, usize); 3] = [("ap", 20), ("eu", 200), ("us", 200)];

fn setup() -> Setup {
    let mut setup = Setup { id: "run".into(), ..Setup::default() };
    for (region, nodes) in REGIONS {
        (0..nodes).for_each(|n| setup.fleet.add("fleet", &format!("{region}{n}"), region));
    }
    setup
}

fn trial(text: &str) -> Trial {
    let playbook = Playbook::parse(text).unwrap_or_else(|problems| panic!("{problems}"));
    Trial::new(&playbook, setup())
}

fn reached(simulated: &Simulated, region: &str) -> usize {
    simulated.reached.iter().filter(|node| node.starts_with(region)).count()
}

#[test]
fn it_stops_where_too_many_nodes_fail() {
    let trial = trial(PLAYBOOK);
    let whole = trial.run(&Trouble::default());
    assert_eq!((whole.outcome.error, whole.reached.len()), (None, 420));

    let fail_in = BTreeMap::from([("eu".into(), 0.4)]);
    let failing = trial.run(&Trouble { fail_in, ..Trouble::default() });

    let error = failing.outcome.error.as_ref().unwrap();
    assert!(error.contains("nodes failed in eu (allowed: 10)"), "{error}");
    assert_eq!((reached(&failing, "ap"), reached(&failing, "us")), (20, 0));
    assert!(reached(&failing, "eu") < 100, "two or three batches of 20 are enough");
}

#[test]
fn a_step_that_fails_is_named() {
    let trial = trial(PLAYBOOK);
    let fail_at = Some("verify".to_owned());
    let failing = trial.run(&Trouble { fail: 1.0, fail_at, ..Trouble::default() });
    let failed = failing.outcome.failed;
    assert_eq!(failed.len(), 2);
    assert!(failed.values().all(|why| why.starts_with("update / verify")), "{failed:?}");
}

fn outage(from: u64, until: u64) -> BTreeMap<antiphon_playbook::Name, Reach> {
    let answer = Some(Duration::from_secs(10));
    let at = Duration::from_secs;
    BTreeMap::from([(
        "us".into(),
        Reach::from([(at(0), answer), (at(from), None), (at(until), answer)]),
    )])
}

#[test]
fn a_region_that_is_out_of_reach_is_silent_and_ends_the_rollout() {
    let trial = trial(PLAYBOOK);
    // The ten batches in region us start after two minutes and take 20 seconds each.
    let cut = trial.run(&Trouble { reach: outage(180, 3600), ..Trouble::default() });
    assert!(cut.outcome.error.as_ref().unwrap().contains("failed in us"));
    assert!(cut.outcome.failed.values().all(|why| why.contains("did not answer")));
    assert!((20..100).contains(&reached(&cut, "us")), "{}", reached(&cut, "us"));
    let before = trial.run(&Trouble { reach: outage(30, 60), ..Trouble::default() });
    assert_eq!(before.outcome.error, None, "no node was asked during the outage");
}

#[test]
fn a_short_outage_costs_a_running_task_nothing() {
    let text = "
playbook: 1
name: deploy
nodes: {fleet: {agents: [bolt_tasks]}}
steps: [{name: release, on: fleet, task: \"shop::deploy\"}]
";
    let run = |until| trial(text).run(&Trouble { reach: outage(5, until), ..Trouble::default() });
    assert_eq!(run(20).outcome.failed.len(), 0);
    assert_eq!(run(600).outcome.failed.len(), 200);
}

#[test]
fn the_same_seed_gives_the_same_run_and_its_journal_is_a_real_one() {
    let trial = trial(PLAYBOOK);
    let run = |seed| trial.run(&Trouble { fail: 0.03, seed, ..Trouble::default() });
    let seven = run(7);
    assert_eq!(seven.records, run(7).records);
    assert_ne!(seven.outcome, run(8).outcome);
    let replayed = journal::replay(trial.playbook().clone(), setup(), &seven.records).unwrap();
    assert_eq!(replayed.outcome(), Some(seven.outcome));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    /// Finds the first wave in which too many nodes fail, and checks that the rollout stops there.
    #[test]
    fn it_stops_exactly_where_it_should(seed in any::<u64>(), share in 0_u32..12) {
        // With a limit that is never exceeded, a run shows how many nodes would fail.
        let endless = trial(&PLAYBOOK.replace("stop_at: 5%", "stop_at: 100%"));
        let trial = trial(PLAYBOOK);
        let trouble = Trouble { fail: f64::from(share) / 100.0, seed, ..Trouble::default() };
        let all = endless.run(&trouble).outcome.failed;
        let failing = |region: &str| all.keys().filter(|node| node.starts_with(region)).count();
        let last = REGIONS.iter().position(|(region, nodes)| failing(region) > nodes / 20);

        let simulated = trial.run(&trouble);

        prop_assert_eq!(simulated.outcome.error.is_some(), last.is_some());
        for (number, (region, nodes)) in REGIONS.iter().enumerate() {
            let reached = reached(&simulated, region);
            match last {
                Some(last) if number > last => prop_assert_eq!(reached, 0),
                Some(last) if number == last => prop_assert!(reached > 0),
                _ => prop_assert_eq!(reached, *nodes),
            }
        }
    }
}
