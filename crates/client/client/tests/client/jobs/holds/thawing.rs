//! A playbook with `--from-job` ends a freeze node by node.

use std::fs;

use serde_json::json;

use crate::jobs::reversing::frozen;
use crate::jobs::{Site, assert_ends};
use crate::machines::{self, changes};
use crate::puppet_nodes::{runs, with};

const ENABLE: &str = "{name: enable, on: fleet, action: puppet.enable}";
const THAW: &str = " --job thaw --from-job freeze";

#[tokio::test(start_paused = true)]
async fn manuals_thaw_runs_puppet_on_exactly_the_frozen_nodes_until_one_fails() {
    let (site, _us) = Site::with_puppet().await;
    assert_eq!(
        site.run("req puppet disable --job freeze -I b -I c.far.us -I d.far.us", &[]).await.code(),
        0
    );
    with("c.far.us", |node| node.is_broken = true);
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/tools/playbooks.md");
    let page = fs::read_to_string(page).unwrap();
    let steps = page.split("```yaml thaw\n").nth(1).unwrap().split("```").next().unwrap();
    let text = format!("playbook: 1\nname: thaw\nnodes: {{fleet: {{}}}}\nsteps:\n{steps}");

    let ended = site.run(&format!("playbook run {}{THAW}", site.write("t.yaml", &text)), &[]).await;

    assert_ends(&ended, 2, "The job is held");
    assert_eq!(runs(["a", "b", "c.far.us", "d.far.us"]), [0, 1, 1, 0]);
}

#[tokio::test(start_paused = true)]
async fn thaw_waits_for_an_offline_node_and_accepts_an_enabled_one() {
    let site = frozen().await;
    machines::with("a", |it| it.enable_refusal = Some("Could not enable Puppet: Already enabled"));
    let line = site.playbook("{agents: [puppet]}", ENABLE) + THAW;
    site.set_power("c", false);

    assert_ends(
        &site.run(&line, &[]).await,
        1,
        "check whether it changed them before it failed: b",
    );
    site.set_power("c", true);

    assert_eq!(site.run(&line, &[]).await.code(), 0);
    assert_eq!(site.nodes_of("thaw").await["done"], json!(["a", "c", "d.far.us"]));
    assert_eq!(site.run(&site.playbook("{}", ENABLE), &[]).await.code(), 2);
}

#[tokio::test(start_paused = true)]
async fn node_that_was_enabled_already_gets_no_undo() {
    let site = frozen().await;
    machines::with("a", |it| it.enable_refusal = Some("Could not enable Puppet: Already enabled"));
    let step = ENABLE.replace('}', ", undo: {action: puppet.disable}}");

    assert_eq!(site.run(&(site.playbook("{}", &step) + THAW), &[]).await.code(), 0);

    assert_eq!(changes(["a", "c"]), [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn from_job_is_refused_unless_it_can_narrow_the_only_set() {
    let site = frozen().await;
    let both = format!("{ENABLE}, {{name: look, on: other, action: puppet.status}}");
    for (set, steps, problem) in [
        ("{}, other: {}", both.as_str(), "exactly one node set, but uses 2"),
        ("{list: nodes.txt}", ENABLE, "its own source"),
        ("{command: [nodes]}", ENABLE, "its own source"),
        ("{source: puppetdb}", ENABLE, "its own source"),
    ] {
        let line = site.playbook(set, steps) + " --from-job freeze";
        assert_ends(&site.run(&line, &[]).await, 64, problem);
    }
}
