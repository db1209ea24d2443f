//! Playbooks in a lab: the commands on their page, runs that are killed or stopped, and the
//! examples.

mod balancer;
mod examples;
mod hook;
mod piped;
mod resumed;
mod upgrade;

use std::os::unix::fs::PermissionsExt as _;
use std::{fs, path::Path, process::Output, time::Duration};

use antiphon_lab::wait;
use antiphon_tests::{Fabric, program, workspace_root};
use serde_json::{Value, json};
use tokio::process::Command;

const PATIENCE: Duration = Duration::from_secs(30);

/// Returns an `antiphon` command that runs in the folder of the fabric, where `lab` is. Runs are
/// stored there too.
fn antiphon(folder: &Path, words: &str) -> Command {
    let mut command = Command::new(program());
    command.args(words.split_whitespace()).current_dir(folder).env("XDG_STATE_HOME", folder);
    // The servers in these tests are on this machine, so no proxy may be used.
    for name in ["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"] {
        command.env_remove(name);
    }
    command.kill_on_drop(true);
    command
}

async fn run(folder: &Path, words: &str) -> (Output, String) {
    let output = antiphon(folder, words).output().await.unwrap();
    let said = [&*output.stdout, &*output.stderr].concat();
    (output, String::from_utf8(said).unwrap())
}

/// Returns the text after each mark, up to the end of its block.
fn blocks<'p>(page: &'p str, mark: &'p str) -> impl Iterator<Item = &'p str> {
    page.split(mark).skip(1).map(|part| part.split("```").next().unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_page_on_playbooks_says_works() {
    let fabric = Fabric::up(|_| {}).await;
    let folder = fabric.folder();
    let page = fs::read_to_string(workspace_root().join("docs/tools/playbooks.md")).unwrap();
    let file = "update-package.yaml";
    let playbook = blocks(&page, "```yaml update-package.yaml\n").next().unwrap();
    fs::write(folder.join(file), playbook).unwrap();
    let lines = blocks(&page, "```sh run\n")
        .flat_map(str::lines)
        .map(|line| line.strip_prefix("antiphon ").unwrap_or_else(|| panic!("{line}")));
    let mut ran = 0;
    for line in lines {
        let (output, said) = run(folder, line).await;
        assert!(output.status.success(), "{line}: {said}");
        ran += 1;
    }
    assert!(ran > 5, "{ran}");

    planned_from_sources(&fabric).await;
    simulated(folder, &page).await;
    killed_and_resumed(folder, playbook).await;
    role_by_role(folder, playbook).await;
    stopped_at_the_error_rate(folder, playbook).await;
    refused_during_a_freeze(folder).await;
}

async fn refused_during_a_freeze(folder: &Path) {
    assert!(run(folder, "req puppet disable --lab lab").await.0.status.success());

    let words = "playbook run update-package.yaml package=jq version=2-1 --lab lab";
    let (output, said) = run(folder, words).await;

    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(output.stdout.ends_with(b"  no node was changed\n"), "{said}");
}

/// Checks that a simulation prints what the page shows.
/// Playbooks take nodes from an inventory file and from an external program, whose paths start at the
/// playbook's folder.
async fn planned_from_sources(fabric: &Fabric) {
    let (folder, nodes) = (fabric.folder(), fabric.identities());
    let [first, second, ..] = &*nodes else { panic!("{nodes:?}") };
    let described = |name: &String| {
        json!({"name": name, "collectives": ["mcollective"], "facts": {"rack": name == first},
            "classes": [], "agents": ["rpcutil"]})
    };
    let schema = "https://choria.io/schemas/choria/discovery/v1/inventory_file.json";
    let inventory = json!({"$schema": schema, "nodes": [described(first), described(second)]});
    fs::write(folder.join("fleet.json"), inventory.to_string()).unwrap();
    let protocol = "io.choria.choria.discovery.v1.external_reply";
    let reply = json!({"protocol": protocol, "nodes": [second, "gone.example.net"]});
    let script = format!("#!/bin/sh\necho '{reply}' > \"$CHORIA_EXTERNAL_REPLY\"\n");
    fs::write(folder.join("cmdb.sh"), script).unwrap();
    fs::set_permissions(folder.join("cmdb.sh"), fs::Permissions::from_mode(0o700)).unwrap();
    let playbook = "{playbook: 1, name: sources, nodes: {\
        rack: {source: inventory, facts: [rack=true], options: {file: fleet.json}}, \
        cmdb: {source: external, options: {command: ./cmdb.sh}}}, \
        steps: [{name: one, on: rack, action: rpcutil.ping}, {name: two, on: cmdb, action: rpcutil.ping}]}";
    fs::write(folder.join("sources.yaml"), playbook).unwrap();

    let (output, said) = run(folder, "playbook plan sources.yaml --lab lab -o json").await;

    assert!(output.status.success(), "{said}");
    assert!(said.contains("skipped nodes that do not reply: gone.example.net"), "{said}");
    let plan: Value = serde_json::from_slice(&output.stdout).unwrap();
    let nodes = plan["steps"].as_array().unwrap().iter().map(|step| {
        let regions = step["nodes"].as_object().unwrap().values();
        regions.flat_map(|nodes| nodes.as_array().unwrap().clone()).collect::<Vec<_>>()
    });
    assert_eq!(nodes.collect::<Vec<_>>(), [[json!(first)], [json!(second)]]);
}

async fn simulated(folder: &Path, page: &str) {
    let line = blocks(page, "```sh sim\n").next().unwrap().trim_end();
    let (output, said) = run(folder, line.strip_prefix("antiphon ").unwrap()).await;
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert_eq!(said, blocks(page, "```text\n").next().unwrap());
}

/// Kills a run after the first region. The resumed run does the other regions, and repeats nothing.
async fn killed_and_resumed(folder: &Path, playbook: &str) {
    let slow = playbook.replace("settle: 2s", "settle: 5s");
    assert_ne!(slow, playbook);
    fs::write(folder.join("slow.yaml"), slow).unwrap();
    let words = "playbook run slow.yaml package=curl version=8.1-1 --lab lab";
    let mut child = antiphon(folder, words).spawn().unwrap();
    let settles = wait::until(PATIENCE, async || {
        let (_, shown) = run(folder, "playbook show").await;
        (shown.contains("running") && shown.contains("settling")).then_some(())
    });
    assert!(settles.await.is_some());
    child.kill().await.unwrap();
    let (_, shown) = run(folder, "playbook show").await;
    assert!(shown.contains("interrupted") && shown.contains("playbook resume"), "{shown}");

    let (output, said) = run(folder, "playbook resume").await;

    assert!(output.status.success(), "{said}");
    let (_, shown) = run(folder, "playbook show").await;
    assert_eq!(shown.matches("update / install: 2 good").count(), 3, "{shown}");
}

/// Divides the regions by a fact. A node that does not have it comes last, and is named.
async fn role_by_role(folder: &Path, playbook: &str) {
    let by_role = playbook.replace("batch: 50", "by: role");
    assert_ne!(by_role, playbook);
    fs::write(folder.join("by-role.yaml"), by_role).unwrap();
    let facts = folder.join("lab/eu/nodes/n1.eu.example.net-facts.json");
    let known = fs::read_to_string(&facts).unwrap();
    fs::write(&facts, known.replace("\"role\"", "\"was\"")).unwrap();

    let (output, said) =
        run(folder, "playbook plan by-role.yaml package=nginx version=1-1 --lab lab").await;

    assert!(output.status.success(), "{said}");
    assert!(said.contains("one at a time: n1.eu.example.net\n"), "{said}");
    let waves = said.lines().filter_map(|line| line.trim().strip_prefix("wave "));
    let waves: Vec<_> = waves.filter_map(|wave| wave.split(':').next()).collect();
    let expected = [
        "1, ap, role=cache",
        "2, ap, role=db",
        "3, eu, role=cache",
        "4, eu, without role",
        "5, us, role=cache",
        "6, us, role=db",
    ];
    assert_eq!(waves, expected);
}

/// Checks that a failure in the first region stops the run: no other region is changed, and Puppet
/// is enabled everywhere.
async fn stopped_at_the_error_rate(folder: &Path, playbook: &str) {
    let wrong = playbook.replace("ensure = ${inputs.version}", "ensure = 9");
    assert_ne!(wrong, playbook);
    fs::write(folder.join("wrong.yaml"), wrong).unwrap();

    let words = "playbook run wrong.yaml package=jq version=1-1 --lab lab";
    let (output, said) = run(folder, words).await;

    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("2 of 2 nodes failed in ap (allowed: 0)"), "{said}");
    assert!(!said.contains("wave 2"), "{said}");
    let (_, status) = run(folder, "req puppet status -o json --lab lab").await;
    assert_eq!(status.matches("\"enabled\": true").count(), 6, "{status}");
}
