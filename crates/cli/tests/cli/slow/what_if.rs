//! Tests of the forecasts of `antiphon sim run --what-if`.

use std::{fs, process::Command};

use serde_json::{Value, json};

const HEAD: &str = "about = ''\nseeds = [1, 2]\nrun_for = '80s'\nsettle = '20s'\n";
const TWO: &str = "regions = { eu.gateways = 1, us.gateways = 1 }";

/// Returns what the command prints with single blanks, and the page that it writes.
fn simulate(fabric: &str, options: &str) -> (String, String) {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("a.toml"), format!("{HEAD}{fabric}")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
    command.args(["sim", "run", "a.toml", "--html", "a.html"]).args(options.split(' '));
    let output = command.current_dir(folder.path()).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    (text, fs::read_to_string(folder.path().join("a.html")).unwrap())
}

fn document(fabric: &str, what_if: &str) -> Value {
    serde_json::from_str(&simulate(fabric, &format!("--what-if {what_if} -o json")).0).unwrap()
}

/// Returns the least and the greatest value of a range, in seconds.
fn seconds(range: &Value) -> [u64; 2] {
    ["min", "max"].map(|key| range[key].as_u64().unwrap_or_else(|| panic!("{range}")) / 1000)
}

#[test]
fn late_answers_complete_no_request() {
    let (text, page) = simulate(TWO, "--seed 1 --what-if silent:eu-us@20s+20s");

    for shown in [&text, &page] {
        assert!(shown.contains("incomplete, rules held") && shown.contains(" late"), "{shown}");
        assert!(shown.contains("clients in eu, us miss nodes"), "{shown}");
        assert!(!shown.contains("100.0% complete") && !shown.contains("(100.0%)"), "{shown}");
    }
    assert!(!text.contains("good"), "{text}");
}

#[test]
fn named_nodes_have_ten_seconds_and_expectations_keep_their_meaning() {
    let fabric = format!(
        "{TWO}\ntraffic = [{{ from = 'eu', to = 'us', every = '1s' }}, {{ from = 'us', every = '1s' }}]\n\
         expect = [{{ complete = ['15s', '70s'] }}]"
    );

    let document = document(&fabric, "silent:eu-us@20s+5s");

    let run = &document["runs"][0];
    let is_complete = |region: &Value| region["complete"] == region["requests"];
    assert_eq!([&run["regions"][0], &run["regions"][1]].map(is_complete), [true, false]);
    assert!(run["answers_late"].as_u64().unwrap() > 0 && run["good"] == true, "{run}");
}

#[test]
fn each_outage_has_its_regions_its_times_and_its_repair() {
    let document = document(TWO, "down:eu-us@20s+10s,down:us@70s");

    let missed = document["forecasts"][0]["missed"].as_array().unwrap();
    let pairs: Vec<_> = missed.iter().map(|it| json!([it["clients"], it["nodes"]])).collect();
    assert_eq!(json!(pairs), json!([["eu", "us"], ["eu", "us"], ["us", "eu"], ["us", "eu"]]));
    let ([from, _], until) = (seconds(&missed[0]["from_ms"]), seconds(&missed[0]["until_ms"]));
    assert!((19..22).contains(&from) && until[0] >= 28 && until[1] < 50, "{}", missed[0]);
    assert_eq!(seconds(&missed[0]["after_repair_ms"]), until.map(|end| end.saturating_sub(30)));
    assert_eq!(missed[1]["until_ms"], json!({ "min": null, "max": null }));
    assert_eq!((&missed[1]["after_repair_ms"], &missed[1]["seeds"]), (&Value::Null, &json!(2)));
}

#[test]
fn fault_without_harm_names_its_detour() {
    let three = "regions = { ap.gateways = 1, eu.gateways = 2, us.gateways = 1 }";
    for (what_if, detour) in [
        ("down:ap-us", "between ap and us through eu"),
        ("drain:eu-1", "messages pass through eu-2 instead"),
    ] {
        let (text, _) = simulate(three, &format!("--seed 1 --what-if {what_if}"));
        let answer = format!("Result no client misses any region Detour {detour}");
        assert!(text.ends_with(&answer), "{text}");
    }
}

#[test]
fn regions_that_no_client_asked_are_named() {
    let fabric = format!("{TWO}\ntraffic = [{{ from = 'eu', to = 'eu', every = '2s' }}]");
    let (text, _) = simulate(&fabric, "--seed 1 --what-if down:eu-us");
    assert!(text.contains("Not tested no client in eu asked us after the fault"), "{text}");
}

#[test]
fn broker_keeps_sending_to_a_failed_gateway_until_it_notices() {
    let regions = "regions = { eu.gateways = 2, us.gateways = 1 }\n\
        traffic = [{ from = 'eu', every = '2s', count = 4 }]";
    for (settings, what_if, ends) in [
        ("", "pause:eu-1", 65_000..u64::MAX),
        ("broker_ping = '5s'", "pause:eu-1", 30_000..45_000),
        ("", "silent:eu-1", 30_000..50_000),
    ] {
        let document = document(&format!("{settings}\n{regions}"), what_if);
        let missed = &document["forecasts"][0]["missed"][0];
        let end = missed["until_ms"]["max"].as_u64().unwrap_or(75_000);
        assert!(missed["nodes"] == "us" && ends.contains(&end), "{what_if}: {missed}");
    }
}

#[test]
fn nodes_return_to_their_broker_only_with_their_next_attempt() {
    let document = document(TWO, "broker:us@20s+30s");

    let own = &document["forecasts"][0]["missed"][2];
    assert_eq!((&own["clients"], &own["nodes"]), (&json!("us"), &json!("us")));
    assert!((5..=22).contains(&seconds(&own["after_repair_ms"])[1]), "{own}");
}
