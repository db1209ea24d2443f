//! Every command that reads has the whole result, or names what is missing.

use std::{fs, time::Duration};

use antiphon_lab::wait;
use antiphon_tests::{Fabric, program};
use futures_util::future::join_all;
use serde_json::{Deserializer, Value};
use tokio::{process::Command, time::timeout};

const PATIENCE: Duration = Duration::from_secs(60);

/// The way in which a command gets its result, which determines what it can lack.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Reads {
    /// It asks the nodes of all regions.
    Nodes,
    /// It asks nodes, and its JSON is a plain list or map, which has no room for more.
    BareNodes,
    /// It asks all gateways for their present state.
    State,
    /// It asks one gateway of each region.
    Regions,
    /// It asks all gateways for what they remember.
    Memory,
}

const COMMANDS: [(&str, Reads); 19] = [
    ("ping --timeout 5", Reads::Nodes),
    ("req rpcutil ping --discovery-timeout 5", Reads::Nodes),
    ("tasks run hello --discovery-timeout 5", Reads::Nodes),
    ("find --discovery-timeout 5", Reads::BareNodes),
    ("facts region -n --discovery-timeout 5", Reads::BareNodes),
    ("status -A", Reads::State),
    ("regions -A", Reads::State),
    ("gateways -A", Reads::State),
    ("links -A", Reads::State),
    ("routes -A", Reads::State),
    ("collectives -A", Reads::State),
    ("drops -A", Reads::State),
    ("topology -A", Reads::State),
    ("observe -A", Reads::State),
    ("policy show -A", Reads::State),
    ("halt list -A", Reads::State),
    ("nodes", Reads::Regions),
    ("requests -A", Reads::Memory),
    ("events --no-follow", Reads::Memory),
];

const PLAYBOOK: &str = "playbook: 1\nname: touch\nnodes: {all: {agents: [rpcutil]}}\nsteps:\n\
    - {name: first, command: [touch, begun]}\n- {name: ping, on: all, action: rpcutil.ping}\n";

#[derive(Debug)]
struct Ended {
    code: Option<i32>,
    out: String,
    err: String,
}

impl Ended {
    /// Returns true if a list with this key, in one of the printed documents, names `name`.
    fn lists(&self, key: &str, name: &str) -> bool {
        let mut documents = Deserializer::from_str(&self.out).into_iter::<Value>().flatten();
        documents.any(|document| document[key].to_string().contains(&format!("\"{name}\"")))
    }
}

async fn run(fabric: &Fabric, line: &str) -> Ended {
    let mut command = Command::new(program());
    command.args(line.split(' ')).args(["--lab", "lab"]).current_dir(fabric.folder());
    command.env("XDG_STATE_HOME", fabric.folder()).kill_on_drop(true);
    let output = timeout(PATIENCE, command.output()).await.expect(line).unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Ended { code: output.status.code(), out: text(output.stdout), err: text(output.stderr) }
}

/// Runs all commands, and returns the text and the JSON of each.
async fn run_all(fabric: &Fabric) -> Vec<(&'static str, Reads, Ended, Ended)> {
    let both = async |(line, reads): (&'static str, Reads)| {
        let json = format!("{line} -o json");
        let (text, json) = tokio::join!(run(fabric, line), run(fabric, &json));
        (line, reads, text, json)
    };
    // Commands that wait for nodes run side by side. Gateways limit the questions that are open at a
    // time, so the others do not.
    let (waiting, quick): (Vec<_>, Vec<_>) = COMMANDS
        .into_iter()
        .partition(|(_, reads)| matches!(reads, Reads::Nodes | Reads::BareNodes));
    let in_turn = async {
        let mut ended = Vec::new();
        for command in quick {
            ended.push(both(command).await);
        }
        ended
    };
    let (mut ended, more) = tokio::join!(join_all(waiting.into_iter().map(both)), in_turn);
    ended.extend(more);
    ended
}

/// Waits until the output of a command has a line with both marks.
async fn until(fabric: &Fabric, line: &str, marks: [&str; 2]) {
    let has_marks = |line: &str| marks.iter().all(|mark| line.contains(mark));
    let shown = async || run(fabric, line).await.out.lines().any(has_marks).then_some(());
    assert!(wait::until(PATIENCE, shown).await.is_some(), "{:?}", run(fabric, line).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_has_the_whole_result_or_names_what_is_missing() {
    let mut fabric = Fabric::up(|options| (options.regions, options.nodes) = (2, 1)).await;
    let tasks = fabric.lab.dir().join("modules/hello/tasks");
    fs::create_dir_all(&tasks).unwrap();
    fs::write(tasks.join("init.sh"), "#!/bin/sh\necho hello\n").unwrap();
    fs::write(fabric.folder().join("touch.yaml"), PLAYBOOK).unwrap();

    let stopped = fabric.lab.gateway_mut("us-2").unwrap().process_mut();
    stopped.terminate();
    assert!(stopped.end(PATIENCE).await.is_some());
    until(&fabric, "gateways", ["us-2", "left"]).await;
    with_a_stopped_gateway(&fabric).await;

    fabric.lab.gateway_mut("us-1").unwrap().process_mut().kill();
    until(&fabric, "regions", ["us", "no route"]).await;
    tokio::join!(with_a_lost_region(&fabric), playbooks_and_inventories(&fabric));

    for name in ["eu-1", "eu-2"] {
        fabric.lab.gateway_mut(name).unwrap().process_mut().kill();
    }
    let alone = run(&fabric, "find --discovery-timeout 0.1").await;
    assert_eq!(alone.code, Some(2), "{alone:?}");
    assert!(alone.err.contains("cannot find out whether regions are missing"), "{alone:?}");
}

async fn with_a_stopped_gateway(fabric: &Fabric) {
    for (line, reads, text, json) in run_all(fabric).await {
        let is_right = match reads {
            Reads::Nodes | Reads::BareNodes => {
                let mark = if line.starts_with("tasks") { "us" } else { "n1.us.example.net" };
                let has_all = |ended: &Ended| ended.code == Some(0) && ended.out.contains(mark);
                has_all(&json) && text.code == Some(0)
            }
            Reads::Regions => !text.err.contains("reached") && json.lists("regions", "us-1"),
            Reads::State => !json.lists("silent", "us-1") && json.out.contains("\"us\""),
            Reads::Memory => {
                text.code == Some(2) && text.err.contains("us-2") && json.lists("silent", "us-2")
            }
        };
        assert!(is_right, "{line}:\n{text:#?}\n{json:#?}");
    }
}

async fn with_a_lost_region(fabric: &Fabric) {
    for (line, reads, text, json) in run_all(fabric).await {
        let warns = |ended: &Ended| ended.err.contains("region us was not reached");
        let is_named = match reads {
            Reads::Nodes => warns(&text) && json.lists("missing_regions", "us"),
            Reads::BareNodes => warns(&text) && warns(&json),
            Reads::Regions => {
                let reason = "none of its gateways can be reached";
                text.err.contains(&format!("region us: {reason}")) && json.out.contains(reason)
            }
            Reads::State | Reads::Memory => {
                text.err.contains("us-1") && json.lists("silent", "us-1")
            }
        };
        let codes = (text.code, json.code);
        assert!(is_named && codes == (Some(2), Some(2)), "{line}:\n{text:#?}\n{json:#?}");
    }
    for line in ["archive all.gz", "trace us --timeout 1s", "explain mcollective.broadcast.agent.x"]
    {
        let ended = run(fabric, line).await;
        assert!(ended.code == Some(2) && (ended.out + &ended.err).contains("us"), "{line}");
    }
}

async fn playbooks_and_inventories(fabric: &Fabric) {
    let (ran, plan, inventory, named) = tokio::join!(
        run(fabric, "playbook run touch.yaml"),
        run(fabric, "playbook plan touch.yaml"),
        run(fabric, "find -o bolt"),
        run(fabric, "req rpcutil ping -I n1.eu.example.net"),
    );
    for stopped in [ran, plan] {
        assert_eq!(stopped.code, Some(2), "{stopped:?}");
        assert!(stopped.err.contains("add --allow-missing-regions us"), "{stopped:?}");
    }
    let begun = fabric.folder().join("begun");
    assert!(!begun.exists());
    assert!(inventory.out.starts_with("# missing: region us: "), "{inventory:?}");
    assert_eq!((inventory.code, named.code), (Some(2), Some(0)), "{named:?}");

    let allowed = async || {
        let ended = run(fabric, "playbook run touch.yaml --allow-missing-regions us").await;
        let is_named = ended.out.contains("region us was not reached");
        (ended.code == Some(0) && is_named).then_some(())
    };
    // On a busy machine, the node may miss the discovery timeout.
    assert!(wait::until(PATIENCE, allowed).await.is_some() && begun.exists());
}
