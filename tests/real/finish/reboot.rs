//! The playbook of `docs/tools/playbooks.md` that reboots one node at a time.

use std::{fs, time::Duration};

use antiphon_lab::wait;
use antiphon_tests::workspace_root;

use super::{Ended, Fleet, PATIENCE, times_run};

/// Returns the playbook of the manual, with more frequent attempts.
fn documented_playbook() -> String {
    let page = fs::read_to_string(workspace_root().join("docs/tools/playbooks.md")).unwrap();
    let (_, rest) = page.split_once("```yaml reboot.yaml\n").unwrap();
    let (playbook, _) = rest.split_once("```").unwrap();
    assert!(playbook.contains("every: 10s"));
    playbook.replace("every: 10s", "every: 1s")
}

#[tokio::test(flavor = "multi_thread")]
async fn job_reboots_each_node_once_and_never_two_together() {
    const LATE: &str = "n2.eu.example.net";
    const LINE: &str = "playbook run reboot.yaml --job reboot --modules modules";
    let mut fleet = Fleet::with_size(1, 3).await;
    let home = fleet.user.home().to_owned();
    fs::write(home.join("reboot.yaml"), documented_playbook()).unwrap();
    // The task does nothing. The test restarts each node's process instead.
    for folder in [&*home, fleet.fabric.lab.dir()] {
        fs::create_dir_all(folder.join("modules/site/tasks")).unwrap();
        fs::write(folder.join("modules/site/tasks/reboot.sh"), "#!/bin/sh\n").unwrap();
    }
    fleet.stop(LATE).await;
    fleet.until_found(2, LATE).await;

    let first =
        run_and_restart(&mut fleet, LINE, &["n1.eu.example.net", "n3.eu.example.net"]).await;
    assert_eq!(first.code, Some(1), "{first:#?}");
    assert!(first.err.contains("n1.eu.example.net: back (attempt 2 of 60)\n"), "{first:#?}");

    // Its server has started since the job began, which must not pass for its reboot.
    fleet.nodes.get_mut(LATE).unwrap().start().unwrap();
    fleet.until_found(3, "").await;
    let second = run_and_restart(&mut fleet, LINE, &[LATE]).await;
    assert_eq!(second.code, Some(0), "{second:#?}");
    fleet.assert_each_ran_once("run_no_wait");
}

/// Runs the playbook, and restarts each of these nodes once the playbook waits for it.
async fn run_and_restart(fleet: &mut Fleet, line: &str, in_turn: &[&str]) -> Ended {
    let (folder, names) = (fleet.fabric.folder(), fleet.nodes.keys().cloned().collect::<Vec<_>>());
    let rebooted = || names.iter().filter(|it| times_run(folder, it, "run_no_wait") > 0).count();
    let before = rebooted();
    let restart_in_turn = async {
        for (count, name) in (before + 1..).zip(in_turn) {
            // The node keeps replying at first, which must not count as its return.
            let has_replied = async || (times_run(folder, name, "daemon_stats") > 2).then_some(());
            wait::until(PATIENCE, has_replied).await.expect(name);
            let process = fleet.nodes.get_mut(*name).unwrap();
            process.terminate();
            process.end(PATIENCE).await.unwrap();
            // It stays down for longer than the pause between two attempts.
            tokio::time::sleep(Duration::from_secs(2)).await;
            assert_eq!(rebooted(), count);
            process.start().unwrap();
        }
    };
    tokio::join!(fleet.user.run(line), restart_in_turn).0
}
