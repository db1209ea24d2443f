//! One line with a bad change is repeated blindly, as cron would do.

use std::fs;

use super::{Fleet, INSTALL, times_run};

const DISABLE: &str = "{name: disable, action: puppet.disable}";

/// Returns how often the nodes have run an action, in ascending order.
fn counts(fleet: &Fleet, action: &str) -> Vec<usize> {
    let folder = fleet.fabric.folder();
    let mut counts: Vec<_> = fleet.nodes.keys().map(|it| times_run(folder, it, action)).collect();
    counts.sort_unstable();
    counts
}

/// Repeats a line that fails on each node, repairs the cause, and finishes the job.
async fn fail_and_repair(fleet: &Fleet, line: &str, action: &str, repair: impl AsyncFnOnce()) {
    let folder = fleet.fabric.folder();
    let all = || fleet.nodes.keys().map(|node| times_run(folder, node, action));
    let before: Vec<_> = all().collect();
    let further = || {
        let mut further: Vec<_> = all().zip(&before).map(|(now, before)| now - before).collect();
        further.sort_unstable();
        further
    };
    for _ in 0..3 {
        fleet.expect(line, 2).await;
    }
    assert_eq!(further(), [0, 0, 0, 0, 0, 1], "{line}");

    repair().await;
    fleet.expect(&format!("jobs retry {}", line.rsplit(' ').next().unwrap()), 0).await;

    assert!(fleet.expect(line, 0).await.err.contains("6 done in eu, us"));
    assert_eq!(further(), [1, 1, 1, 1, 1, 2], "{line}");
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_change_reaches_one_node() {
    let fleet = Fleet::up(2).await;
    let brakes = "--batch 1 --batch-sleep 0 --stop-at 0";
    // The change fails wherever Puppet is disabled already.
    fleet.expect("req puppet disable", 0).await;
    let enable = async || drop(fleet.expect("req puppet enable", 0).await);
    fail_and_repair(&fleet, &format!("req puppet disable {brakes} --job req"), "disable", enable)
        .await;
    let playbook = fleet.playbook("off", "{}", "eu", DISABLE) + " --job playbook";
    fail_and_repair(&fleet, &playbook, "disable", enable).await;

    let task = format!("{} {brakes} --job task", fleet.task());
    let write_task = |code: u8| {
        for folder in [fleet.user.home(), fleet.fabric.lab.dir()] {
            let script = format!("#!/bin/sh\nexit {code}\n");
            fs::write(folder.join("modules/shop/tasks/deploy.sh"), script).unwrap();
        }
    };
    write_task(1);
    fail_and_repair(&fleet, &task, "run_no_wait", async || write_task(0)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_playbook_goes_on_only_after_a_retry() {
    let fleet = Fleet::up(2).await;
    let set_hook = |text: &str| fs::write(fleet.user.home().join("hook"), text).unwrap();
    let steps = format!("{INSTALL}, {{name: hook, command: [/bin/sh, hook]}}");
    let line = fleet.playbook("install", "{}", "eu", &steps) + " --job install";
    set_hook("kill -TERM $PPID; sleep 1");

    for _ in 0..2 {
        assert!(fleet.expect(&line, 2).await.err.contains("The job is held"));
    }
    assert_eq!(counts(&fleet, "install"), [0, 0, 0, 0, 0, 1]);

    set_hook("");
    // The stop came during the last step, so the first node is done, and the retry only ends the hold.
    fleet.expect("jobs retry install", 0).await;
    fleet.expect(&line, 0).await;
    fleet.assert_each_ran_once("install");

    fleet.playbook("install", "{}", "eu", &steps.replace("nginx", "apache"));
    let refused = fleet.expect(&line, 64).await.err;
    let advised = refused.lines().find_map(|line| line.strip_prefix("  antiphon ")).unwrap();
    fleet.expect(advised, 0).await;
    fleet.assert_each_ran_once("install");
}
