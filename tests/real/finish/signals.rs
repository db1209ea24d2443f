//! A first run gets a signal between two batches.

use std::{fs, path::PathBuf, process::Stdio};

use antiphon_lab::wait;
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::timeout;

use super::{Fleet, PATIENCE, times_run};

const LINE: &str = "req shell run command=true -I /[.]eu[.]/ --batch 1";

/// Returns the stored file of an unfinished job, once it has the answer of a node.
fn begun_job(fleet: &Fleet) -> Option<String> {
    let files = fs::read_dir(fleet.user.home().join(".local/state/antiphon/jobs")).ok()?;
    let is_begun = |path: &PathBuf| {
        let text = fs::read_to_string(path).unwrap_or_default();
        text.contains("{\"done\"") && !text.contains("{\"finished_ms\"")
    };
    Some(files.flatten().map(|file| file.path()).find(is_begun)?.display().to_string())
}

/// Returns steps that run the script `hook` on this machine, with a command to undo that.
fn hook_with_undo(undo: &str) -> String {
    let ping = "{name: ping, action: rpcutil.ping}";
    format!("{ping}, {{name: hook, command: [/bin/sh, hook], undo: {{command: {undo}}}}}")
}

#[tokio::test(flavor = "multi_thread")]
async fn job_is_finished_after_any_signal() {
    let fleet = Fleet::up(2).await;
    let cases = [
        (None, Signal::TERM, 600, Some(2)),
        (Some("--default-signal=HUP"), Signal::HUP, 600, Some(2)),
        (None, Signal::KILL, 600, None),
        (Some("--ignore-signal=HUP"), Signal::HUP, 5, Some(0)),
    ];
    for (round, (disposition, signal, pause, code)) in (1..).zip(cases) {
        let launcher = disposition.map(|option| ["/usr/bin/env", option]);
        let line = format!("{LINE} --batch-sleep {pause}");
        let mut command = fleet.user.command(launcher.as_ref().map_or(&[], |words| words), &line);
        let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let file = wait::until(PATIENCE, async || begun_job(&fleet)).await.expect(&line);

        let pid = Pid::from_raw(child.id().unwrap().try_into().unwrap()).unwrap();
        kill_process(pid, signal).unwrap();
        let output = timeout(PATIENCE, child.wait_with_output()).await.unwrap().unwrap();

        let messages = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), code, "{signal:?}: {messages}");
        assert_eq!(
            messages.ends_with(&format!("--except {file}\n")),
            code == Some(2),
            "{messages}"
        );
        fleet.expect(&format!("{LINE} --batch-sleep 0 --except {file}"), 0).await;
        for node in fleet.fabric.nodes_of("eu") {
            assert_eq!(times_run(fleet.fabric.folder(), &node, "run"), round, "{node}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_of_a_signal_does_not_skip_the_undo() {
    let fleet = Fleet::up(1).await;
    let home = fleet.user.home();
    // The pause keeps the kernel from merging both signals, which `timeout` leaves to chance.
    fs::write(home.join("hook"), "kill -TERM $PPID; sleep 0.05; kill -TERM $PPID").unwrap();
    let steps = hook_with_undo("[/bin/touch, undone]");

    fleet.expect(&fleet.playbook("copy", "{}", "eu", &steps), 2).await;

    assert!(home.join("undone").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn later_signal_ends_a_command_that_is_stopping() {
    let fleet = Fleet::up(1).await;
    let hook = "while kill -TERM $PPID; do sleep 0.1; done";
    fs::write(fleet.user.home().join("hook"), hook).unwrap();
    let steps = hook_with_undo("[/bin/sh, hook]");

    fleet.expect(&fleet.playbook("again", "{}", "eu", &steps), 143).await;
}
