//! A run that the previous release has stored.

use std::{env, fs};

use antiphon_tests::{Fabric, document};
use tokio::process::Command;

use super::run;

/// The script `hook` kills the playbook's process in the second batch, before that node's undo.
const PLAYBOOK: &str = "
playbook: 1
name: old
nodes: {fleet: {}}
steps:
  - name: roll
    on: fleet
    rollout: {batch: 1}
    steps:
      - name: drain
        action: shell.run
        inputs: {command: echo out >> FOLDER/log}
        follow: true
        undo: {action: shell.run, inputs: {command: echo in >> FOLDER/log}}
      - {name: hook, command: [/bin/sh, hook], after_crash: skip}
";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the previous release: make test-upgrade PREVIOUS=FILE"]
async fn interrupted_run_opens_whole_and_is_resumed() {
    let fabric = Fabric::up(|it| (it.regions, it.gateways, it.nodes) = (1, 1, 3)).await;
    let folder = fabric.folder();
    fs::write(folder.join("old.yaml"), PLAYBOOK.replace("FOLDER", folder.to_str().unwrap()))
        .unwrap();
    fs::write(folder.join("hook"), "[ $(wc -l < log) != 3 ] || kill -9 $PPID").unwrap();
    let previous = async |words: &str| {
        let mut command = Command::new(env::var_os("PREVIOUS").expect("the path of a program"));
        command.args(words.split(' ')).current_dir(folder).env("XDG_STATE_HOME", folder);
        command.output().await.unwrap()
    };
    let line = "playbook run old.yaml --job old --lab lab";
    assert_eq!(previous(line).await.status.code(), None);
    let before = document(&previous("playbook show -o json").await);

    let after = document(&run(folder, "playbook show -o json").await.0);
    for key in ["state", "requests", "events", "failed", "left"] {
        assert_eq!(after[key], before[key], "{key}");
    }

    for words in ["playbook resume", line] {
        let (output, said) = run(folder, words).await;
        assert!(output.status.success() && said.contains("3 done"), "{said}");
    }
    assert_eq!(fs::read_to_string(folder.join("log")).unwrap(), "out\nin\n".repeat(3));
}
