//! Text from nodes must not become a part of a script.

use antiphon_playbook::journal::{self, Record};
use antiphon_playbook::{Fleet, News, Playbook, Rules};
use serde_json::json;

use crate::world::{Fate, Seen, World};

fn with_hook(hook: &str, keys: &str) -> String {
    format!(
        "playbook: 1\nname: x\nnodes: {{all: {{}}}}\nsteps: [{{name: work, on: all, action: a.b}}]\n\
         {hook}:\n- {{name: hook, {keys}}}\n- {{name: last, command: [last]}}"
    )
}

#[test]
fn text_from_nodes_is_refused_in_a_script() {
    for keys in [
        r#"on: all, action: shell.run, inputs: {command: "echo \"${error}\""}"#,
        r#"on: all, action: shell.start, inputs: {Command: "${ failed }"}"#,
        r#"on: all, action: a.b, undo: {action: shell.run, inputs: {command: "echo ${error}"}}"#,
        r#"command: [sh, -c, "echo '${error}'"]"#,
        r#"command: [/bin/bash, --norc, -euo, pipefail, -c, "echo ${failed}"]"#,
        r#"command: [sudo, -u, ops, env, dash, -ec, --, "echo ${error}"]"#,
        r#"command: [su, ops, -c, "echo ${error}"]"#,
        r#"command: [ssh, log.example.net, logger, "${error}"]"#,
        r#"command: [antiphon, req, shell, run, "command=echo ${error}"]"#,
        r#"command: [/usr/bin/choria, req, shell, -I, a, start, "command=echo ${failed}"]"#,
        r#"command: [a], undo: {command: [sh, -c, "echo ${error}"]}"#,
    ] {
        for hook in ["on_failure", "always"] {
            let text = with_hook(hook, keys);

            let problems = Playbook::parse(&text).unwrap_err().0;

            assert_eq!((problems.len(), problems[0].line), (1, 6), "{problems:?}");
            assert!(problems[0].message.contains("use a local command with env"), "{problems:?}");
            let stored = Playbook::parse_by(&text, Rules::unrecorded()).unwrap();
            assert_eq!(stored.unsafe_steps().len(), 1);
        }
    }
}

#[test]
fn text_from_nodes_is_accepted_as_data() {
    for keys in [
        r#"command: [sh, -c, 'echo "$ERROR"'], env: {ERROR: "${error}"}"#,
        r#"command: [sh, -c, 'echo "$1"', sh, "${error}"]"#,
        r#"command: [sh, notify.sh, -c, "${error}"]"#,
        r#"command: [notify, -c, "${error}"]"#,
        r#"command: [antiphon, req, puppet, disable, "message=${error}"]"#,
        r#"command: [antiphon, req, shell, run, command=uptime, -I, "${failed}"]"#,
        r#"command: [sh, -c, "echo $${error} ${run.id}"]"#,
        r#"on: all, action: puppet.disable, inputs: {message: "${error}"}"#,
    ] {
        assert_eq!(Playbook::parse(&with_hook("on_failure", keys)).err(), None);
    }
}

#[test]
fn older_run_skips_its_unsafe_hook_wherever_it_was_interrupted() {
    let text = with_hook("on_failure", r#"command: [sh, -c, "echo ${error}"], retry: {times: 2}"#);
    let world = || {
        let fate =
            |seen: &Seen| if seen.step == "last" { Fate::Good(json!({})) } else { Fate::Bad };
        let mut world = World::new(&with_hook("always", "wait: 1s"), &[("eu", 1)], fate);
        world.playbook = Playbook::parse_by(&text, Rules::unrecorded()).unwrap();
        world.setup.rules = Rules::unrecorded();
        world
    };
    let mut original = world();
    let outcome = original.run();
    assert_eq!(original.who("hook", false).len(), 2);
    assert_eq!(original.replayed().outcome(), outcome);

    let lines: Vec<_> = original.journal.split_inclusive('\n').collect();
    let last_of_hook = lines.iter().rposition(|line| line.contains(r#""step":"hook""#)).unwrap();
    for kept in 1..=last_of_hook + 1 {
        let mut resumed = world();
        resumed.journal = lines[..kept].concat() + &journal::line(&Record::SkipUnsafe).unwrap();

        let outcome = resumed.run();

        assert_eq!(resumed.who("hook", false), [""; 0], "{kept}");
        assert_eq!(resumed.replayed().outcome(), outcome);
        // A step without a result does not fail the run, so its hook has no turn.
        if outcome.error.is_some() {
            let is_skip =
                |it: &News| matches!(it, News::StepSkipped { step, .. } if step == "hook");
            assert!(resumed.news.iter().any(is_skip), "{kept}: {:?}", resumed.news);
            assert_eq!(resumed.who("last", false).len(), 1);
        }
    }
}

#[test]
fn region_that_a_node_has_named_is_kept_out_of_scripts() {
    let is_unsafe = |command: &str, region: &str| {
        let text = format!(
            "{{playbook: 1, name: x, nodes: {{all: {{}}}}, steps: [{{name: a, on: all, \
             rollout: {{check: [{{name: c, command: {command}}}]}}, steps: [{{name: b, action: a.b}}]}}]}}"
        );
        let mut fleet = Fleet::default();
        fleet.add("all", "n1", region);
        Playbook::parse(&text).unwrap().unsafe_region(&fleet).is_some()
    };

    assert!(is_unsafe(r#"[sh, -c, "probe ${region}"]"#, "$(id)"));
    assert!(!is_unsafe(r#"[sh, -c, "probe ${region}"]"#, "Zürich-1"));
    assert!(!is_unsafe(r#"[probe, "${region}"]"#, "$(id)"));
}
