//! Tests that every command with JSON output has a published schema, which describes exactly the
//! fields that are printed.
//!
//! `UPDATE=1` generates the files in `docs/schemas` again. Review the difference: within a version
//! of a schema, fields are only added.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use antiphon_admin::{Answer, PolicyOutcome};
use antiphon_cli::{
    args::Cli,
    command::version,
    resource::{events, policy},
};
use antiphon_core::NodeChangesView;
use clap::CommandFactory;
use serde_json::{Value, json};

use self::{
    conform::{conform, validate},
    published::{Published, published},
};

mod conform;
mod generate;
mod published;

/// Recorded documents, each with the name of its schema.
const RECORDED: [(&str, &str); 35] = [
    ("audit", "audit"),
    ("check", "check"),
    ("collectives", "collectives"),
    ("drops", "drops"),
    ("events", "events"),
    ("explain", "explain"),
    ("explain-directed", "explain"),
    ("explain-federated", "explain"),
    ("explain-refused", "explain"),
    ("explain-reply", "explain"),
    ("gateways", "gateways"),
    ("halts", "halts"),
    ("identity", "identity"),
    ("links", "links"),
    ("nodes", "nodes"),
    ("observe", "observe"),
    ("policy", "policy"),
    ("policy-apply", "policy-apply"),
    ("regions", "regions"),
    ("requests", "requests"),
    ("routes", "routes"),
    ("routes-all", "routes"),
    ("routes-to-us", "routes"),
    ("status", "status"),
    ("task", "task"),
    ("task-run", "task-run"),
    ("tasks", "tasks"),
    ("trace", "trace"),
    ("topology", "topology"),
    ("version", "version"),
    ("all-gateways", "all-gateways"),
    ("lab", "lab"),
    ("playbook", "playbook"),
    ("playbook-plan", "playbook-plan"),
    ("playbook-runs", "playbook-runs"),
];

/// Commands whose JSON has the same form as that of Choria's own commands.
const CHORIAS: [&str; 4] = ["ping", "find", "req", "facts"];

fn golden(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/golden/{name}.json"))
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/schemas")
}

/// Returns the generated schema, and not its file, which another test may be writing.
fn schema(name: &str) -> Value {
    let id = format!("antiphon.{name}.v1");
    published().iter().find(|published| published.id == id).expect(name).schema.clone().to_value()
}

fn is_update() -> bool {
    std::env::var_os("UPDATE").is_some_and(|value| value == "1")
}

fn read(path: &Path) -> Value {
    let text = fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    serde_json::from_slice(&text).expect("JSON")
}

/// Returns every command that can print documents of this kind, as typed.
fn print(kind: &str, command: &clap::Command, typed: &str) -> BTreeSet<String> {
    let values = |arg: &clap::Arg| arg.get_possible_values();
    let prints = |arg: &clap::Arg| values(arg).iter().any(|one| one.get_name() == kind);
    let mut found = BTreeSet::new();
    if command.get_arguments().any(prints) {
        found.insert(typed.to_owned());
    }
    for inner in command.get_subcommands() {
        let typed = format!("{typed} {}", inner.get_name());
        found.append(&mut print(kind, inner, typed.trim_start()));
    }
    found
}

#[test]
fn whatever_prints_json_prints_yaml() {
    let command = Cli::command();
    assert_eq!(print("json", &command, ""), print("yaml", &command, ""));
}

#[test]
fn every_command_that_prints_json_has_a_published_schema() {
    let commands = print("json", &Cli::command(), "");
    let known: BTreeSet<&str> =
        published().iter().flat_map(|schema| schema.commands).copied().collect();
    for command in &commands {
        let chorias = CHORIAS.contains(&command.as_str());
        assert!(chorias || known.contains(command.as_str()), "{command} has no schema");
    }
    let gone = known.iter().filter(|name| !name.starts_with('<') && !commands.contains(**name));
    assert_eq!(gone.collect::<Vec<_>>(), Vec::<&&str>::new(), "they print no JSON");
}

#[test]
fn published_schemas_are_up_to_date() {
    for Published { id, schema, .. } in published() {
        let path = folder().join(format!("{id}.json"));
        let generated = serde_json::to_string_pretty(schema).unwrap() + "\n";
        if is_update() {
            fs::write(&path, &generated).unwrap();
        }
        let is_current = fs::read_to_string(&path).is_ok_and(|file| file == generated);
        assert!(is_current, "{id}.json is out of date: run this test with UPDATE=1");
        assert!(!generated.contains("[`"), "{id}: a description links to a Rust item");
    }
    let files = fs::read_dir(folder()).unwrap().map(|file| file.unwrap().file_name());
    let files: BTreeSet<String> =
        files.filter_map(|name| Some(name.to_str()?.strip_suffix(".json")?.to_owned())).collect();
    let ids = published().iter().map(|schema| schema.id.clone()).collect();
    assert_eq!(files, ids, "what is published is what is printed or written");
}

#[test]
fn every_document_fits_its_published_schema() {
    for (name, of) in RECORDED {
        conform(&read(&golden(name)), &schema(of), name);
    }
}

#[test]
fn the_lines_of_the_audit_log_fit_their_published_schema() {
    let schema = schema("audit-log");
    let described = schema["properties"].as_object().unwrap();
    let mut seen = BTreeSet::new();
    let later = include_str!("../../../fabric/admin/src/audit/since-0.2.0.jsonl").lines();
    for line in include_str!("../../../fabric/admin/src/audit/released.jsonl").lines().chain(later)
    {
        let line: Value = serde_json::from_str(line).unwrap();
        validate(&line, &schema, "audit-log");
        seen.extend(line.as_object().unwrap().keys().cloned());
    }
    assert_eq!(seen, described.keys().cloned().collect(), "each key is in one of the lines");
}

/// Compares a document with its golden file. With `UPDATE=1`, writes the file first.
fn recorded(name: &str, actual: &Value) {
    let path = golden(name);
    if is_update() {
        fs::write(&path, format!("{actual:#}\n")).unwrap();
    }
    assert_eq!(*actual, read(&path), "{name}");
}

#[test]
fn what_a_policy_would_change_and_what_of_a_lab_runs_is_as_recorded() {
    let judged = |effect: &str| json!({ "effect": effect, "rule": "night" });
    let outcome: PolicyOutcome = serde_json::from_value(json!({
        "schema": "antiphon.policy-apply.v1",
        "applied": false,
        "source": "policy.toml",
        "problems": [],
        "requests": 40,
        "others": 2,
        "changes": [{
            "direction": "export",
            "from": "eu",
            "to": "us",
            "collective": "mcollective",
            "agent": "package",
            "action": "install",
            "caller": "choria=alice.mcollective",
            "count": 12,
            "before": judged("allow"),
            "after": judged("deny"),
        }],
    }))
    .unwrap();
    recorded("policy-apply", &json!(policy::applied(&outcome)));
    let row = |kind, name: &str, pids| antiphon_lab::cli::StatusRow {
        stopped_nodes: 0,
        region: "eu".to_owned(),
        kind,
        name: name.to_owned(),
        pids,
    };
    let rows =
        vec![row("broker", "nats://localhost:4222", vec![7]), row("gateway", "eu-1", vec![])];
    let status =
        antiphon_lab::cli::Status { schema: "antiphon.lab.v1", dir: "/tmp/lab".into(), rows };
    recorded("lab", &json!(status));
}

#[test]
fn events_of_nodes_are_as_recorded() {
    let said: Answer<NodeChangesView> = serde_json::from_value(json!({
        "schema": "antiphon.node-changes.v1",
        "at": Duration::from_secs(1_777_636_805),
        "fabric": "acme",
        "region": "us",
        "gateway": "us-1",
        "said": {
            "kinds": ["lifecycle"],
            "changes": [{
                "at": Duration::from_secs(1_777_636_803),
                "node": "n1.example.net",
                "text": "server started",
                "is_stop": false,
            }],
        },
    }))
    .unwrap();
    recorded("events", &json!(events::document(&said)));
}

#[test]
fn the_releases_of_gateways_are_as_recorded() {
    let report = serde_json::from_value(read(&golden("report"))).unwrap();
    let mut document = json!(version::document(Some(&report), None));
    assert_eq!(document["version"], env!("CARGO_PKG_VERSION"));
    document["version"] = json!("0.1.0");
    recorded("version", &document);
}

#[test]
fn version_names_the_commit_if_it_is_known() {
    assert_eq!(json!(version::document(None, Some("0123456789ab")))["commit"], "0123456789ab");
    assert_eq!(json!(version::document(None, None)).get("commit"), None);
}

#[test]
fn a_replay_fits_its_published_schema() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/traces/outage.jsonl");
    let document = run(&["replay", file.to_str().unwrap(), "-o", "json"]);
    conform(&document, &schema("replay"), "replay");
}

#[test]
fn a_list_of_regions_fits_its_published_schema() {
    let desk = crate::region::Desk::with_list();
    desk.ok("region revoke us --gateway us-2 --list acme.regions --key alice.key");
    conform(&desk.listed("acme.regions"), &schema("listed-regions"), "listed-regions");
}

#[test]
fn stored_jobs_of_each_version_fit_their_published_schemas() {
    let home = tempfile::tempdir().unwrap();
    let folder = home.path().join("antiphon/jobs");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("freeze.job"), include_str!("schemas/v2.job")).unwrap();
    fs::write(folder.join("req-a-b.0123abcd.job"), include_str!("schemas/v1.job")).unwrap();
    for (line, name, done) in [
        ("jobs", "jobs", "/jobs/0/counts/done"),
        ("jobs show freeze", "job-nodes", "/job/counts/done"),
        ("jobs retry req-a-b.0123abcd --silent", "job-nodes", "/job/counts/done"),
        ("jobs forget freeze", "jobs", "/jobs/0/counts/done"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
        command.args(line.split(' ')).args(["-o", "json"]).env("XDG_STATE_HOME", home.path());
        let output = command.output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        let document: Value = serde_json::from_slice(&output.stdout).unwrap();
        conform(&document, &schema(name), line);
        assert_eq!(document.pointer(done), Some(&json!(1)), "{line}");
    }
}

fn run(args: &[&str]) -> Value {
    let output = Command::new(env!("CARGO_BIN_EXE_antiphon")).args(args).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{args:?}: {error}"))
}

/// A short scenario with faults, so that all lists in the output have entries.
const SCENARIO: &str = r#"
about = "Two regions lose each other."
seeds = [1]
run_for = "30s"
settle = "20s"
regions = { eu = {}, us = {} }
step = [{ at = "20s", partition = ["eu", "us"], for = "2s" }, { at = "29s", reset = ["eu", "us"] }]
expect = [{ complete = ["15s", "30s"] }, { by = "29s", alarm = "natively-joined" }]
"#;

mod slow {
    use super::*;

    #[test]
    fn simulations_fit_their_published_schemas() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("a.toml");
        fs::write(&file, SCENARIO).unwrap();
        let file = file.to_str().unwrap();
        let playbook = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../client/playbook/tests/examples/update-package.yaml"
        );
        let fails = ["--nodes", "ap=100", "--fail", "50%"];
        for (name, args) in [
            ("simulation", &["run", file, "--what-if", "down:eu-1@25s"][..]),
            ("playbook-simulation", &[&["playbook", playbook][..], &fails].concat()),
            ("swarm", &["swarm", "--seeds", "1..2", "--gateways", "3"]),
        ] {
            let document = run(&[&["sim"], args, &["-o", "json"]].concat());
            conform(&document, &schema(name), name);
        }
    }
}

#[test]
#[should_panic(expected = "undescribed")]
fn a_key_that_the_schema_lacks_is_noticed() {
    let mut links = read(&golden("links"));
    links["links"][0]["undescribed"] = json!(1);
    conform(&links, &schema("links"), "links");
}
