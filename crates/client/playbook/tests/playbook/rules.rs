//! The default of `follow`, the verdicts of special actions, and the rules that older runs keep.

use std::time::Duration;

use antiphon_playbook::journal::{self, Record};
use antiphon_playbook::{Playbook, Request, Rules, Setup};
use serde_json::json;

use crate::world::{Fate, Seen, World};

fn text(keys: &str) -> String {
    format!("{{playbook: 1, name: x, nodes: {{all: {{}}}}, steps: [{{name: a, on: all, {keys}}}]}}")
}

/// Returns for a step and its undo whether they are followed.
fn followed(keys: &str, rules: Rules) -> Vec<bool> {
    let playbook = Playbook::parse_by(&text(keys), rules).unwrap();
    let is_followed = |request: &Request| matches!(request, Request::Action { follow: true, .. });
    playbook.steps[0].requests().map(is_followed).collect()
}

#[test]
fn step_is_followed_by_default_unless_its_rules_are_older() {
    for (keys, new, old) in [
        ("action: shell.run", true, false),
        ("action: shell.start", true, false),
        ("action: puppet.runonce", true, false),
        ("action: service.start", false, false),
        ("action: shell.run, expect: [exitcode = 1]", false, false),
        ("action: shell.run, expect: []", true, false),
        ("action: shell.run, expect: [stdout = a], follow: true", true, true),
        ("action: shell.start, expect: [stdout = a]", true, false),
        ("action: puppet.runonce, follow: false", false, false),
    ] {
        assert_eq!(followed(keys, Rules::default()), [new], "{keys}");
        assert_eq!(followed(keys, Rules::unrecorded()), [old], "{keys}");
    }
}

#[test]
fn undo_gets_the_same_default_unless_it_may_start_a_daemon() {
    for (step, undo, new, old) in [
        ("action: puppet.disable", "shell.run", true, false),
        ("task: drain", "puppet.runonce", true, false),
        ("action: shell.run, expect: [stdout = a]", "shell.run", true, false),
        ("action: shell.run, follow: true", "shell.run", true, true),
        ("action: shell.run, follow: true", "puppet.runonce", true, false),
        ("action: shell.run, follow: true", "puppet.enable", false, false),
        ("action: shell.run, follow: false", "shell.run", false, false),
        ("action: shell.run, follow: false", "puppet.runonce", false, false),
        ("action: shell.run, follow: false", "shell.run, follow: true", true, true),
        ("action: shell.start", "shell.start", false, false),
        ("action: shell.run, follow: true", "shell.start", false, false),
        ("action: shell.start, follow: true", "shell.start", true, true),
        ("action: shell.run", "shell.start, follow: true", true, true),
    ] {
        let keys = format!("{step}, undo: {{action: {undo}}}");
        assert_eq!(followed(&keys, Rules::default())[1], new, "{keys}");
        assert_eq!(followed(&keys, Rules::unrecorded())[1], old, "{keys}");
    }
}

#[test]
fn after_crash_is_refused_only_beside_a_written_follow() {
    let parse = |keys: &str| Playbook::parse(&text(&format!("{keys}, after_crash: again")));

    assert!(parse("action: shell.start, follow: true").is_err());
    assert_eq!(parse("action: shell.start").unwrap().warnings[0].key, "steps[1].after_crash");
    for keys in ["action: shell.start, follow: false", "action: shell.run"] {
        assert_eq!(parse(keys).unwrap().warnings, []);
    }
}

#[test]
fn stopped_service_fails_unless_the_step_or_its_rules_accept_that() {
    for (keys, rules, has_failed) in [
        ("action: service.restart", Rules::default(), true),
        ("action: service.start", Rules::default(), true),
        ("action: service.stop, undo: {action: service.start}", Rules::default(), true),
        ("action: service.stop", Rules::default(), false),
        ("action: service.start, expect: [status = stopped]", Rules::default(), false),
        ("action: service.restart, follow: false", Rules::default(), false),
        (
            "action: service.stop, follow: false, undo: {action: service.start}",
            Rules::default(),
            false,
        ),
        ("action: service.restart, undo: {action: service.start}", Rules::unrecorded(), false),
    ] {
        let stopped = |_: &Seen| Fate::Good(json!({"status": "stopped"}));
        let mut world = World::new(&text(keys), &[("eu", 1)], stopped);
        world.playbook = Playbook::parse_by(&text(keys), rules).unwrap();

        let failed = world.run().failed;

        let is_stopped = failed.get("eu00").map(|why| why.contains("the service is stopped"));
        assert_eq!(is_stopped, has_failed.then_some(true), "{keys}: {failed:?}");
    }
}

#[test]
fn step_waits_as_long_as_its_command_may_run() {
    for (keys, seconds) in [
        ("inputs: {command: x}", 182),
        ("inputs: {command: x, timeout: 5}", 182),
        ("inputs: {command: x, timeout: 600}", 610),
        ("inputs: {command: x, timeout: '600'}, expect: [exitcode = 0]", 610),
        ("inputs: {command: x, timeout: '${inputs.time}'}", 910),
        ("inputs: {command: x, timeout: 600}, timeout: 20m", 1200),
    ] {
        let text = text(&format!("action: shell.run, {keys}"));
        let text = text.replace("name: x,", "name: x, inputs: {time: {default: 900}},");
        let mut world = World::new(&text, &[("eu", 1)], |_| Fate::Silent);
        world.setup.timeouts.insert("shell".to_owned(), Duration::from_secs(182));

        world.run();

        let records = journal::read(&world.journal).unwrap();
        let Record::Asked(asked) = &records[1] else { panic!("{records:?}") };
        assert_eq!(asked.timeout.as_secs(), seconds, "{keys}");
    }
}

#[test]
fn run_without_a_record_has_the_oldest_rules() {
    let mut stored = json!(Setup::default());
    assert_eq!(stored["rules"], json!({"revision": "0.12.0"}));

    stored.as_object_mut().unwrap().remove("rules");

    assert_eq!(serde_json::from_value::<Setup>(stored).unwrap().rules, Rules::unrecorded());
}
