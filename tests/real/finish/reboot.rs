//! The playbook of `docs/tools/playbooks.md` that reboots one node at a time, after an upgrade that restarts the
//! node's server.

use std::os::unix::fs::PermissionsExt as _;
use std::{fs, path::Path, time::UNIX_EPOCH};

use antiphon_lab::{process::Process, wait};
use antiphon_tests::workspace_root;

use super::{Ended, Fleet, PATIENCE, times_run};

/// The steps before the reboot. The second one waits until the test has restarted the node's server.
const UPGRADE: &str = r#"      - {name: upgrade, action: package.install, inputs: {package: choria}}
      - {name: restart, command: [sh, -c, 'until [ -e "$0.restarted" ]; do sleep 0.1; done', "${batch.nodes}"]}
"#;

/// Returns the playbook of the manual, with the upgrade, and with more frequent attempts.
fn documented_playbook() -> String {
    let page = fs::read_to_string(workspace_root().join("docs/tools/playbooks.md")).unwrap();
    let (_, rest) = page.split_once("```yaml reboot.yaml\n").unwrap();
    let (playbook, _) = rest.split_once("```").unwrap();
    let (before, steps) = playbook.split_at(playbook.find("      - {name: reboot").unwrap());
    assert!(steps.contains("every: 10s") && steps.contains("timeout: 10s"));
    let steps = steps.replace("every: 10s", "every: 1s").replace("timeout: 10s", "timeout: 2s");
    [before, UPGRADE, &steps].concat()
}

fn seconds_since_1970() -> u64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs()
}

/// Gives a node an `awk` that reads a `/proc/stat` with this boot time.
fn set_boot_time(folder: &Path, node: &str, seconds: u64) {
    let own = folder.join(format!("{node}.bin"));
    fs::create_dir_all(&own).unwrap();
    let stat = format!(r"ctxt 7\nbtime {seconds}\nprocesses 9\n");
    let script =
        format!("#!/bin/sh\n[ \"$2\" = /proc/stat ] && printf '{stat}' | /usr/bin/awk \"$1\"\n");
    fs::write(own.join("awk"), script).unwrap();
    fs::set_permissions(own.join("awk"), fs::Permissions::from_mode(0o755)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn job_reboots_each_node_once_and_never_two_together() {
    const LATE: &str = "n2.eu.example.net";
    const LINE: &str = "playbook run reboot.yaml --job reboot --modules modules";
    let mut fleet = Fleet::with_size(1, 3).await;
    let home = fleet.user.home().to_owned();
    fs::write(home.join("reboot.yaml"), documented_playbook()).unwrap();
    // The task does nothing. The test restarts each node's process instead, with a new boot time.
    for folder in [&*home, fleet.fabric.lab.dir()] {
        fs::create_dir_all(folder.join("modules/site/tasks")).unwrap();
        fs::write(folder.join("modules/site/tasks/reboot.sh"), "#!/bin/sh\n").unwrap();
    }
    for node in fleet.nodes.keys() {
        set_boot_time(fleet.fabric.folder(), node, seconds_since_1970() - 3600);
    }
    fleet.stop(LATE).await;
    fleet.until_found(2, LATE).await;

    let first = run_and_reboot(&mut fleet, LINE, &["n1.eu.example.net", "n3.eu.example.net"]).await;
    assert_eq!(first.code, Some(1), "{first:#?}");
    assert!(first.err.contains("n1.eu.example.net: back (attempt 2 of 60)\n"), "{first:#?}");

    // It has booted since the job began, which must not pass for its reboot.
    set_boot_time(fleet.fabric.folder(), LATE, seconds_since_1970());
    fleet.nodes.get_mut(LATE).unwrap().start().unwrap();
    fleet.until_found(3, "").await;
    let second = run_and_reboot(&mut fleet, LINE, &[LATE]).await;
    assert_eq!(second.code, Some(0), "{second:#?}");
    fleet.assert_each_ran_once("run_no_wait");
}

/// Runs the playbook. Restarts the server of each of these nodes after its upgrade, and reboots the node once the
/// playbook waits for that.
async fn run_and_reboot(fleet: &mut Fleet, line: &str, in_turn: &[&str]) -> Ended {
    let (folder, names) = (fleet.fabric.folder(), fleet.nodes.keys().cloned().collect::<Vec<_>>());
    let user = &fleet.user;
    let upgraded = || names.iter().filter(|it| times_run(folder, it, "install") > 0).count();
    let until_run = async |name: &str, action: &str, times: usize| {
        let has_run = async || (times_run(folder, name, action) >= times).then_some(());
        wait::until(PATIENCE, has_run).await.expect(name);
    };
    let before = upgraded();
    let reboot_in_turn = async {
        for (count, name) in (before + 1..).zip(in_turn) {
            let process = fleet.nodes.get_mut(*name).unwrap();
            until_run(name, "install", 1).await;
            stop_into_next_second(process).await;
            process.start().unwrap();
            let ping = format!("req rpcutil ping -I {name}");
            let is_back = async || (user.run(&ping).await.code == Some(0)).then_some(());
            wait::until(PATIENCE, is_back).await.expect(name);
            fs::write(user.home().join(format!("{name}.restarted")), "").unwrap();

            // The node keeps replying at first, which must not count as its return.
            until_run(name, "run", 3).await;
            stop_into_next_second(process).await;
            assert_eq!(upgraded(), count);
            set_boot_time(folder, name, seconds_since_1970());
            process.start().unwrap();
        }
    };
    tokio::join!(user.run(line), reboot_in_turn).0
}

/// Stops a node's server, and waits until its next start would count as later than the start of the batch.
async fn stop_into_next_second(process: &mut Process) {
    let stopped = seconds_since_1970();
    process.terminate();
    process.end(PATIENCE).await.unwrap();
    wait::until(PATIENCE, async || (seconds_since_1970() > stopped).then_some(())).await.unwrap();
}
