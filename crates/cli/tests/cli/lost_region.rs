//! A region that has been lost for ten minutes, in the output of commands for a simulated fabric. The
//! workspace's tests run the commands that need real gateways.

use std::{fs, process::Command, time::Duration};

use antiphon_cli::{
    simulation::snapshot::SimulatedFabric,
    source::{
        archive::Archive,
        predicted_gaps::{assess, question},
    },
};
use antiphon_client::ReachQuery;
use serde_json::{Value, json};

const SCENARIO: &str = r#"
about = "Region za is cut off for ten minutes."
seeds = [1]
run_for = "630s"
settle = "1s"
regions = { eu = { gateways = 1 }, us = { gateways = 1 }, za = { gateways = 1 } }
traffic = [{ from = "eu", every = "300s" }]
step = [{ at = "25s", isolate = ["za"] }]
"#;

fn antiphon(words: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
    let output = command.args(words).env("COLUMNS", "200").output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Returns true if an object anywhere in the document has all fields of `part`.
fn contains(document: &Value, part: &Value) -> bool {
    let mut fields = part.as_object().unwrap().iter();
    match document {
        Value::Object(_) if fields.all(|(key, value)| document.get(key) == Some(value)) => true,
        Value::Object(inner) => inner.values().any(|inner| contains(inner, part)),
        Value::Array(inner) => inner.iter().any(|inner| contains(inner, part)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

#[test]
fn a_region_that_is_lost_for_ten_minutes_is_still_named() {
    let folder = tempfile::tempdir().unwrap();
    let [scenario, file] = ["lost.toml", "lost.gz"].map(|name| folder.path().join(name));
    fs::write(&scenario, SCENARIO).unwrap();
    let path = file.to_str().unwrap();
    let said = antiphon(&["sim", "run", scenario.to_str().unwrap(), "--snapshot", path]);
    let archive = Archive::read(&file).unwrap_or_else(|error| panic!("{error}: {said}"));

    for (command, marks, part) in [
        ("regions", ["za", "lost since"], json!({"region": "za", "usable": 0})),
        ("routes", ["za", "lost since"], json!({"region": "za", "route": null})),
        // Commands that ask all gateways take them from this list.
        ("gateways", ["za-1", "za"], json!({"gateway": "za-1"})),
        ("topology", ["za", "za"], json!({"region": "za"})),
        ("status", ["za", "lost since"], json!({"region": "za", "state": "lost"})),
        ("check", ["za", "problem"], json!({"verdict": "problem"})),
        ("requests", ["za", "lost"], json!({"region": "za", "dropped": {"no-route": 1}})),
        ("drops", ["za", "no-route"], json!({"to": "za", "reason": "no-route"})),
    ] {
        let text = antiphon(&[command, "--archive", path]);
        let has_marks = |line: &str| marks.iter().all(|mark| line.contains(mark));
        assert!(text.lines().any(has_marks), "{command}:\n{text}");
        let text = antiphon(&[command, "--archive", path, "-o", "json"]);
        let document = serde_json::Deserializer::from_str(&text).into_iter().next();
        assert!(contains(&document.unwrap().unwrap(), &part), "{command}:\n{text}");
    }

    let fabric = SimulatedFabric::of(&archive).unwrap();
    let core = &archive.report(&archive.asked).unwrap().core;
    let missing = |collective: &str| {
        let query = ReachQuery {
            region: Some("EU".to_owned()),
            caller: "choria=alice.mcollective".to_owned(),
            collective: collective.parse().unwrap(),
            agent: "rpcutil".to_owned(),
            action: Some("ping".to_owned()),
            timeout: Duration::from_secs(2),
        };
        let explained = fabric.explain(&archive.asked, &question(core, &query)).unwrap();
        json!(assess(core, collective, &explained.content).missing)
    };
    let since = antiphon_cli::output::human::moment(core.regions[2].absence.unwrap().since);
    let reason = format!("lost since {}: there is no route to it", since.replace(".000", ""));
    assert_eq!(missing("mcollective"), json!([{"region": "za", "reason": reason}]));
    assert_eq!(missing("unexported"), json!([]));
}
