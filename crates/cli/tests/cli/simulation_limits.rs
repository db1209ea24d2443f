//! Simulations that are too large are refused before they take any memory.

use std::{fs, process::Command};

const HEAD: &str = "about = ''\nseeds = [1]\nrun_for = '60s'\n";
const TWO: &str = "regions = { eu = {}, us = {} }\n";
const PLAYBOOK: &str = "playbook: 1\nname: ping\nnodes: {all: {agents: [rpcutil]}}\n\
    steps: [{name: ping, on: all, action: rpcutil.ping}]\n";

/// Runs a command beside a scenario and a playbook, and checks that it is refused with this message.
fn assert_refused(arguments: &str, scenario: &str, message: &str) {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("s.toml"), format!("{HEAD}{scenario}")).unwrap();
    fs::write(folder.path().join("p.yaml"), PLAYBOOK).unwrap();
    // Without the limits, the command must not exhaust the machine that runs the tests.
    let script = format!("ulimit -v 2097152; exec \"$0\" sim {arguments}");
    let mut shell = Command::new("sh");
    shell.args(["-c", &script, env!("CARGO_BIN_EXE_antiphon")]).current_dir(&folder);

    let output = shell.output().unwrap();

    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(64) && error.contains(message), "{message}: {error}");
}

#[test]
fn scenario_beyond_a_limit_is_refused_with_its_line_and_key() {
    for (regions, message) in [
        ("eu = { nodes = 100000000 }", "s.toml:4: regions.eu.nodes: the simulator allows 1000000"),
        ("eu = { nodes = 600000 }, us = { nodes = 600000 }", "in all regions, found 1200000"),
        ("eu = { gateways = 100000000 }", "regions.eu.gateways: the simulator allows 2000"),
        ("eu = { answer_bytes = 9000000000 }", "regions.eu.answer_bytes: the simulator allows"),
    ] {
        assert_refused("run s.toml", &format!("regions = {{ {regions} }}"), message);
    }
    for (line, message) in [
        ("traffic = [{ from = 'eu', every = '1s', bytes = 9000000000 }]", ":5: traffic.bytes: "),
        ("traffic = [{ from = 'eu', every = '1s', count = 100000000 }]", "1000000 requests"),
        ("step = [{ at = '1s', flap = ['eu', 'us'], every = '1ms', for = '900h' }]", "step.for: "),
        (&"#".repeat(2 << 20), "larger than the limit of 2 MiB"),
    ] {
        assert_refused("run s.toml", &format!("{TWO}{line}"), message);
    }
}

#[test]
fn option_beyond_a_limit_is_refused() {
    assert_refused(
        "swarm --seeds 1 --gateways 100000000",
        TWO,
        "--gateways: expected at most 1000",
    );
    assert_refused("playbook p.yaml --nodes eu=100000000", TWO, "--nodes: regions.eu.nodes: ");
}
