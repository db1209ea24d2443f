//! Playbooks that take their nodes out of a load balancer, and the nodes that they leave behind.

use std::fs;

use serde_json::{Value, json};

use crate::jobs::{Site, Us, assert_ends};
use crate::machines::{self, changes};
use crate::support::ok;

const DRAIN: &str = r#"{name: drain, command: [sh, lb, out, "${batch.nodes}"]}"#;
const CHANGE: &str = "{name: change, action: puppet.disable}";
const RESTORE: &str = r#"{name: restore, command: [sh, lb, in, "${batch.nodes}"]}"#;

fn rollout(settings: &str, steps: &[&str]) -> String {
    format!("{{name: roll, on: fleet, rollout: {{{settings}}}, steps: [{}]}}", steps.join(", "))
}

impl Site {
    /// Writes a balancer that notes its arguments, and fails for those in `refused`. Returns the command that
    /// runs a rollout as a job.
    fn with_balancer(&self, refused: &str, settings: &str) -> String {
        self.write("lb", &format!("echo \"$*\" >> calls; [ \"$*\" != '{refused}' ]"));
        // A paused clock would jump to the timeout of a program.
        tokio::time::resume();
        self.playbook("{}", &rollout(settings, &[DRAIN, CHANGE, RESTORE])) + " --job x"
    }

    fn calls(&self) -> String {
        fs::read_to_string(self.home.path().join("calls")).unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn stopped_run_names_its_drained_nodes() {
    let (site, _) = Site::of_machines(&["a", "b", "c", "d", "e"]).await;
    machines::with("d", |machine| machine.is_broken = true);

    let ended = site.run(&site.with_balancer("", "batch: 2"), &[]).await;

    assert_eq!((ended.code(), site.calls().as_str()), (2, "out a b\nin a b\nout c d\n"));
    let left = "their steps:\n    not failed, after roll / change: c\n    failed: d\n";
    assert!(ended.out.contains(left), "{ended:#?}");
    let nodes = site.nodes_of("x").await;
    let states = ["done", "passed", "failed", "missed"].map(|state| nodes[state].clone());
    assert_eq!(json!(states), json!([["a", "b"], ["c"], ["d"], ["e"]]));
    let midway = json!({"healthy": {"roll / change": ["c"]}, "failed": ["d"]});
    assert_eq!(site.run("playbook show -j", &[]).await.json()["midway"], midway);
}

#[tokio::test(start_paused = true)]
async fn node_that_only_a_command_has_got_is_not_missed() {
    let (site, _) = Site::of_machines(&["a", "b", "c"]).await;

    let ended = site.run(&site.with_balancer("out b", "batch: 1"), &[]).await;

    assert_ends(&ended, 2, "The job is held");
    let nodes = site.nodes_of("x").await;
    let states = ["done", "failed", "missed"].map(|state| nodes[state].clone());
    assert_eq!(json!(states), json!([["a"], ["b"], ["c"]]));
    assert_eq!(changes(["a", "b", "c"]), [1, 0, 0]);
}

/// Simulates a node whose shell commands are their own exit codes.
fn shell_node(identity: &str, body: &Value) -> Vec<String> {
    let Some(command) = body["data"]["command"].as_str() else { return vec!["pong".to_owned()] };
    machines::with(identity, |machine| machine.changes += 1);
    let code: u8 = command.strip_prefix("exit ").unwrap().parse().unwrap();
    vec![ok(body, json!({"success": true, "exitcode": code, "stdout": "", "stderr": ""}))]
}

#[tokio::test(start_paused = true)]
async fn undo_inherits_follow_unless_it_has_its_own() {
    for (key, code, commands) in [("", 2, [2, 0]), (", follow: false", 0, [2, 2])] {
        let (site, _) =
            Site::with_us(Us::Disconnected(0), &[("a", shell_node), ("b", shell_node)]).await;
        let undo = format!("{{action: shell.run, inputs: {{command: exit 1}}{key}}}");
        let drain = format!(
            "{{name: drain, action: shell.run, inputs: {{command: exit 0}}, follow: true, undo: {undo}}}"
        );

        let ended = site.run(&site.playbook("{}", &rollout("batch: 1", &[&drain])), &[]).await;

        assert_eq!((ended.code(), changes(["a", "b"])), (code, commands), "{ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn check_warns_of_keys_that_may_not_do_what_is_meant() {
    const SHELL: &str = "action: shell.run, inputs: {command: x}";
    const PUPPET: &str = "action: puppet.runonce";
    const LONG: &str = "action: shell.run, inputs: {command: x, timeout: 600}";
    let site = Site::empty();
    for (keys, warning) in [
        (format!("{SHELL}, retry: {{times: 2}}, undo: {{{SHELL}}}"), None),
        (format!("{SHELL}, expect: [exitcode = 0]"), None),
        (format!("{LONG}, timeout: 5m"), Some("timeout: is shorter")),
        (format!("{LONG}, timeout: 15m"), None),
        (PUPPET.to_owned(), None),
        (format!("{PUPPET}, retry: {{times: 2}}"), Some("retry: repeats work")),
        (format!("{PUPPET}, retry: {{times: 2}}, follow: false"), None),
        (format!("{PUPPET}, expect: [result = changed]"), Some("expect: tests the result")),
        (format!("{PUPPET}, follow: true, expect: [result =~ changed, result != failed]"), None),
        (format!("{PUPPET}, follow: true, expect: [result = succeeded]"), Some("expect: ")),
        (format!("{PUPPET}, follow: true, expect: [result != chagned]"), Some("expect: ")),
        (format!("{SHELL}, follow: true, expect: [result = failed]"), Some("expect: ")),
    ] {
        let line = site.playbook("{}", &format!("{{name: a, on: fleet, {keys}}}"));

        let ended = site.run(&line.replace("playbook run", "playbook check"), &[]).await;

        assert_eq!((ended.code(), ended.err.as_str()), (0, ""), "{keys}");
        let printed = ended.out.split_once("roll.yaml:4: step \"a\", ").map(|(_, text)| text);
        let is_expected = printed.zip(warning).is_some_and(|(it, wanted)| it.starts_with(wanted));
        assert!(is_expected || (printed, warning) == (None, None), "{keys}: {}", ended.out);
    }
}
