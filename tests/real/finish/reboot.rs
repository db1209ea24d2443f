//! The playbook of `docs/tools/playbooks.md` that reboots one node at a time.

use std::{fs, time::Duration, time::SystemTime};

use antiphon_lab::wait;
use antiphon_tests::workspace_root;

use super::{Fleet, PATIENCE, times_run};

/// Returns the playbook of the manual, with more frequent attempts.
fn documented_playbook() -> String {
    let page = fs::read_to_string(workspace_root().join("docs/tools/playbooks.md")).unwrap();
    let (_, rest) = page.split_once("```yaml reboot.yaml\n").unwrap();
    let (playbook, _) = rest.split_once("```").unwrap();
    assert!(playbook.contains("every: 10s"));
    playbook.replace("every: 10s", "every: 1s")
}

#[tokio::test(flavor = "multi_thread")]
async fn next_node_is_rebooted_only_after_the_previous_one_has_returned() {
    let mut fleet = Fleet::with_size(1, 2).await;
    let home = fleet.user.home().to_owned();
    fs::write(home.join("reboot.yaml"), documented_playbook()).unwrap();
    // The task does nothing. The test restarts each node's process instead.
    for folder in [&*home, fleet.fabric.lab.dir()] {
        fs::create_dir_all(folder.join("modules/site/tasks")).unwrap();
        fs::write(folder.join("modules/site/tasks/reboot.sh"), "#!/bin/sh\n").unwrap();
    }
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let line = format!("playbook run reboot.yaml since={since} --modules modules");
    let (folder, names) = (fleet.fabric.folder(), fleet.nodes.keys().cloned().collect::<Vec<_>>());
    let rebooted = || names.iter().filter(|it| times_run(folder, it, "run_no_wait") > 0).count();

    let restart_in_turn = async {
        for (index, (name, process)) in fleet.nodes.iter_mut().enumerate() {
            // The node keeps replying at first, which must not count as its return.
            let has_replied = async || (times_run(folder, name, "daemon_stats") > 2).then_some(());
            wait::until(PATIENCE, has_replied).await.expect(name);
            process.terminate();
            process.end(PATIENCE).await.unwrap();
            // It stays down for longer than the pause between two attempts.
            tokio::time::sleep(Duration::from_secs(2)).await;
            assert_eq!(rebooted(), index + 1);
            process.start().unwrap();
        }
    };
    let (ended, ()) = tokio::join!(fleet.user.run(&line), restart_in_turn);

    assert_eq!(ended.code, Some(0), "{ended:#?}");
    fleet.assert_each_ran_once("run_no_wait");
}
