//! The same reply gets the same verdict, however the action is sent.

use std::cell::RefCell;

use serde_json::{Value, json};

use super::Site;
use super::waiting::has_row;
use crate::puppet_nodes::{self, puppet_node, runs, with};
use crate::support::{Ended, ok};

const NODES: [&str; 2] = ["a", "b"];

thread_local! {
    /// The outputs with which the nodes reply to a command or to a change of a service.
    static OUTPUTS: RefCell<Value> = const { RefCell::new(Value::Null) };
}

/// A special action with one kind of reply.
struct Case {
    action: &'static str,
    /// The only input, if there is one.
    input: Option<&'static str>,
    /// Null for work in the background, whose result the node's state decides.
    outputs: Value,
    has_failed: bool,
}

fn cases() -> Vec<Case> {
    let case = |action, input, outputs, has_failed| Case { action, input, outputs, has_failed };
    let command = |outputs, has_failed| case("shell run", Some("command"), outputs, has_failed);
    let mut cases = vec![
        command(json!({"exitcode": 0, "success": true}), false),
        command(json!({"exitcode": 1, "success": true}), true),
        command(json!({"exitcode": 0, "success": false}), true),
        command(json!({"exitcode": null, "success": true}), true),
    ];
    for has_failed in [false, true] {
        let status = json!({"status": if has_failed { "stopped" } else { "running" }});
        cases.extend([
            case("service start", Some("service"), status.clone(), has_failed),
            case("service restart", Some("service"), status, has_failed),
            case("shell start", Some("command"), Value::Null, has_failed),
            case("puppet runonce", None, Value::Null, has_failed),
        ]);
    }
    cases
}

fn scripted(identity: &str, body: &Value) -> Vec<String> {
    let outputs = OUTPUTS.with_borrow(Value::clone);
    if outputs.is_null() || !["shell", "service"].iter().any(|agent| body["agent"] == *agent) {
        return puppet_node(identity, body);
    }
    with(identity, |node| node.runs.push((tokio::time::Instant::now(), body["data"].clone())));
    vec![ok(body, outputs)]
}

impl Case {
    async fn site(&self) -> Site {
        let site = Site::replying(self.outputs.clone()).await;
        NODES.iter().for_each(|name| with(name, |node| node.is_broken = self.has_failed));
        site
    }

    fn runs_in_background(&self) -> bool {
        self.outputs.is_null()
    }

    fn request(&self, options: &str) -> String {
        let input = self.input.map_or_else(String::new, |name| format!("{name}=shop"));
        format!("req {} {input} {options}", self.action)
    }

    /// Returns the keys of a step or an undo.
    fn keys(&self) -> String {
        let input =
            self.input.map_or_else(String::new, |name| format!(", inputs: {{{name}: shop}}"));
        format!("action: {}{input}", self.action.replace(' ', "."))
    }

    #[track_caller]
    fn assert_verdict(&self, way: &str, ended: &Ended) {
        let code = if self.has_failed { 2 } else { 0 };
        assert_eq!(ended.code(), code, "{} {}, {way}: {ended:#?}", self.action, self.outputs);
    }
}

impl Site {
    async fn replying(outputs: Value) -> Self {
        puppet_nodes::reset();
        OUTPUTS.set(outputs);
        let (site, _) = Self::with_us(super::Us::Disconnected(0), &[]).await;
        for node in NODES {
            site.start(&[(node, scripted)]).await;
        }
        site.lists.set(&NODES, antiphon_reach::Absence::Silent);
        site
    }

    /// Returns the nodes that a command takes from the output of another one.
    async fn passed_on(&self, ended: &Ended, file: &str) -> String {
        let file = self.write(file, &ended.out);
        self.run_with_options(&format!("find --nodes {file}")).await.out
    }
}

#[tokio::test(start_paused = true)]
async fn each_request_gives_a_reply_the_same_verdict() {
    for case in cases() {
        for way in ["", "--batch 1", "--job x", "--batch 1 --stop-at 0", "--wait"] {
            if way == "--wait" && case.action.starts_with("service") {
                continue;
            }
            let site = case.site().await;

            let ended = site.run_with_options(&case.request(way)).await;

            let stops = way.contains("--stop-at");
            if case.runs_in_background() && !stops && way != "--wait" {
                assert_eq!(ended.code(), 0, "as in Choria: {ended:#?}");
            } else {
                case.assert_verdict(way, &ended);
            }
            assert_eq!(runs(NODES), [1, usize::from(!(stops && case.has_failed))], "{ended:#?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn undecodable_output_is_an_unknown_result_that_only_a_retry_of_silent_nodes_repeats() {
    fn undecodable(identity: &str, body: &Value) -> Vec<String> {
        let replies = scripted(identity, body);
        if body["agent"] != "shell" {
            return replies;
        }
        let error = "Cannot decode output from Shim for Ruby action shell#run: EOF";
        vec![json!({"action": "run", "statuscode": 1, "statusmsg": error, "data": {}}).to_string()]
    }
    for way in ["", "--batch 1", "--wait"] {
        let site = Site::replying(json!({"exitcode": 0, "success": true})).await;
        site.start(&[("c", undecodable)]).await;
        site.lists.set(&["a", "b", "c"], antiphon_reach::Absence::Silent);
        let line = format!("req shell run command=x --job x {way}");

        let ended = site.run_with_options(&line).await;

        assert_eq!(ended.code(), 2, "{way}: {ended:#?}");
        assert_eq!(site.nodes_of("x").await["silent"], json!(["c"]), "{way}: {ended:#?}");
        let shown = site.jobs("show x").await;
        assert!(shown.out.contains("Cannot decode output"), "{way}: {shown:#?}");
        site.outwait_requests_of("x");
        for (retry, expected) in [("retry x", [1, 1, 1]), ("retry x --silent", [1, 1, 2])] {
            site.jobs(retry).await;
            let again = site.run_with_options(&line).await;
            assert_eq!(runs(["a", "b", "c"]), expected, "{way}, {retry}: {again:#?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn pipe_passes_on_only_the_nodes_that_have_succeeded() {
    for case in cases() {
        for (format, file) in [("-j", "result.json"), ("-o yaml", "result.yaml")] {
            let site = case.site().await;
            let wait = if case.runs_in_background() { "--wait" } else { "" };

            let ended = site.run_with_options(&case.request(&format!("{format} {wait}"))).await;

            case.assert_verdict(format, &ended);
            let expected = if case.has_failed { "" } else { "a\nb\n" };
            assert_eq!(site.passed_on(&ended, file).await, expected, "{ended:#?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn step_gives_a_reply_the_same_verdict() {
    for case in cases() {
        let site = case.site().await;
        let line = site.playbook("{}", &format!("{{name: work, on: fleet, {}}}", case.keys()));

        let ended = site.run(&line, &[]).await;

        case.assert_verdict("step", &ended);
        assert_eq!(runs(NODES), [1, 1]);
    }
}

#[tokio::test(start_paused = true)]
async fn undo_gives_a_reply_the_same_verdict() {
    for case in cases() {
        let site = case.site().await;
        // Such an undo is not followed by default, because it may start a daemon.
        let follow = if case.action == "shell start" { ", follow: true" } else { "" };
        let ping = "on: fleet, action: rpcutil.ping";
        let first = format!("{{name: first, {ping}, undo: {{{}{follow}}}}}", case.keys());
        let failing = format!("{{name: failing, {ping}, expect: [pong = never]}}");
        let line = site.playbook("{}", &format!("{first}, {failing}"));

        let ended = site.run(&format!("{line} -j"), &[]).await;

        let is_left = ended.json()["left"] != json!([]);
        assert_eq!(
            (is_left, runs(NODES)),
            (case.has_failed, [1, 1]),
            "{}: {ended:#?}",
            case.action
        );
    }
}

#[tokio::test(start_paused = true)]
async fn failed_command_keeps_its_reply_and_its_row() {
    let outputs = json!({"exitcode": 1, "success": true, "stdout": "", "stderr": "disk full"});
    let site = Site::replying(outputs).await;

    let document = site.run_with_options("req shell run command=x -j --job x").await;
    let table = site.run_with_options("req shell run command=x --group").await;
    let succeeded = site.run_with_options("req shell run command=x --senders --display ok").await;

    assert_eq!(document.json()["replies"][0]["statuscode"], 0);
    assert_eq!(site.nodes_of("x").await["messages"], json!({"exit code 1: disk full": NODES}));
    assert!(has_row(&table, "1 disk full 2"), "{table:#?}");
    assert!(table.err.contains("failed on a, b: exit code 1"), "{table:#?}");
    assert_eq!(succeeded.out, "");
}

#[tokio::test(start_paused = true)]
async fn failed_command_is_named_once_at_a_terminal() {
    let outputs = json!({"exitcode": 1, "success": true, "stdout": "", "stderr": "disk full"});
    let site = Site::replying(outputs).await;
    let list = site.write("both", &NODES.join("\n"));

    let line = format!("req shell run command=x --np --nodes {list}");
    let ended = site.run_on_screen(&line, 24).await;

    assert!(ended.err.contains("Failed on a, b: exit code 1: disk full"), "{ended:#?}");
    assert!(!ended.err.contains("warning: failed on"), "{ended:#?}");
}

#[tokio::test(start_paused = true)]
async fn condition_on_the_exit_code_replaces_the_rule_except_in_a_rollout() {
    for (options, code) in [
        ("--show-if exitcode=1", 0),
        ("--show-if exitcode=1 --job x", 2),
        ("--show-if exitcode=1 --batch 2 --stop-at 0", 2),
        ("--show-if stdout=", 2),
    ] {
        let site = Site::replying(json!({"exitcode": 1, "success": true})).await;

        let ended = site.run_with_options(&format!("req shell run command=x -j {options}")).await;

        assert_eq!(ended.code(), code, "{options}: {ended:#?}");
        assert_eq!(site.passed_on(&ended, "result.json").await, "a\nb\n", "{options}");
    }
}

#[tokio::test(start_paused = true)]
async fn except_counts_the_nodes_on_which_a_command_has_failed() {
    let site = Site::replying(json!({"exitcode": 1, "success": true})).await;
    let result = site.run_with_options("req shell run command=x -I a -j").await;
    let file = site.write("result.json", &result.out);

    site.run_with_options(&format!("req shell run command=x --except {file}")).await;

    assert_eq!(runs(NODES), [1, 1]);
}

#[tokio::test(start_paused = true)]
async fn stopped_service_names_the_ways_to_start_a_one_shot_unit() {
    let site = Site::replying(json!({"status": "stopped"})).await;

    let ended = site.run_with_options("req service start service=backup").await;

    assert!(ended.err.contains("shell run") && ended.err.contains("expect"), "{ended:#?}");
}
