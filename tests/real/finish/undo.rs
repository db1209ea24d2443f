//! The printed steps undo what a playbook has left on a node that went down, and resume a killed run.

use std::fs;

use super::{Ended, Fleet, times_run};

const VICTIM: &str = "n2.eu.example.net";
const PLAYBOOK: &str = "playbook: 1
name: ssl
nodes: {fleet: {}}
steps:
  - {name: disable, on: fleet, action: puppet.disable, undo: {action: puppet.enable}, timeout: 10s}
  - {name: hook, command: [/bin/sh, hook], after_crash: again}
  - {name: install, on: fleet, action: package.install, inputs: {package: nginx}, timeout: 10s}
";
const LINE: &str = "playbook run ssl.yaml --job ssl";

/// Returns the arguments of the printed command that follows these words.
fn step<'a>(ended: &'a Ended, words: &str) -> &'a str {
    let (_, rest) = ended.err.split_once(&format!("{words}: antiphon ")).expect(&ended.err);
    rest.lines().next().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn job_reminds_of_a_failed_undo_until_it_is_done() {
    let mut fleet = Fleet::with_size(2, 2).await;
    let home = fleet.user.home().to_owned();
    fs::write(home.join("ssl.yaml"), PLAYBOOK).unwrap();
    fs::write(home.join("hook"), "kill -9 $PPID").unwrap();
    fleet.user.run_until_killed(LINE).await;
    fs::write(home.join("hook"), "").unwrap();
    fleet.nodes.get_mut(VICTIM).unwrap().kill();

    let interrupted = fleet.expect(LINE, 2).await;
    let resumed = fleet.expect(step(&interrupted, "To continue it"), 2).await;
    fleet.expect(step(&resumed, "To continue without the silent nodes"), 0).await;
    let finished = fleet.expect(LINE, 0).await;
    assert!(finished.err.ends_with("3 done in eu, us; 1 left out\n"), "{finished:#?}");

    fleet.nodes.get_mut(VICTIM).unwrap().start().unwrap();
    fleet.until_found(4, "").await;
    fleet.assert_each_ran_once("disable");
    // Unlike a real machine, a node of the lab loses Puppet's lock when it restarts.
    fleet.expect(&format!("req puppet disable -I {VICTIM}"), 0).await;
    fleet.user.run(step(&finished, "To undo them")).await;

    let last = fleet.expect(LINE, 0).await;
    assert!(!last.err.contains("undo"), "{last:#?}");
    assert_eq!(last.err.lines().last(), finished.err.lines().last());
    fleet.assert_each_ran_once("enable");
    assert_eq!(times_run(fleet.fabric.folder(), VICTIM, "install"), 0);
}
