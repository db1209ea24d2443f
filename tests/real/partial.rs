//! Every command that reads has the whole result, or names what is missing.

use std::{fs, process::Stdio, time::Duration};

use antiphon_lab::wait;
use antiphon_tests::{Fabric, MACHINE, program};
use futures_util::future::join_all;
use serde_json::{Deserializer, Value};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    process::Command,
    time::timeout,
};

const PATIENCE: Duration = Duration::from_secs(60);
const SETTINGS: &str = "[audit]\nfile = 'audit-{gateway}.jsonl'\n[admin.answer]\naudit = 'all'";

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
    /// It asks all gateways, and judges the fabric.
    Verdict,
}

const COMMANDS: [(&str, Reads); 22] = [
    ("ping --timeout 5", Reads::Nodes),
    ("req rpcutil ping --discovery-timeout 5", Reads::Nodes),
    ("tasks run hello --discovery-timeout 5", Reads::Nodes),
    ("tasks status TASK --discovery-timeout 5", Reads::Nodes),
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
    ("audit", Reads::Memory),
    ("check --no-ping", Reads::Verdict),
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

/// Runs all commands, and returns the text and the JSON of each. `task` is the id of a task that ran.
async fn run_all(fabric: &Fabric, task: &str) -> Vec<(&'static str, Reads, Ended, Ended)> {
    let both = async |(line, reads): (&'static str, Reads)| {
        let text = line.replace("TASK", task);
        let json = format!("{text} -o json");
        let (text, json) = tokio::join!(run(fabric, &text), run(fabric, &json));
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

/// Returns the first screen of `antiphon top`, with the codes that control the terminal.
async fn top(fabric: &Fabric) -> String {
    let line = format!("stty rows 40 cols 160; exec {} top --lab lab", program().display());
    let mut script = Command::new("script");
    script.args(["--quiet", "--command", &line, "/dev/null"]).current_dir(fabric.folder());
    script.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut script = script.spawn().unwrap();
    let mut keys = script.stdin.take().unwrap();
    keys.write_all(b"q\n").await.unwrap();
    let output = timeout(PATIENCE, script.wait_with_output()).await.unwrap().unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns the first page of `antiphon console`.
async fn console(fabric: &Fabric) -> String {
    let mut command = Command::new(program());
    command.args(["console", "--no-open", "--port", "0", "--lab", "lab"]);
    command.current_dir(fabric.folder());
    Console::start(command).await.page("/").await
}

/// A running `antiphon console`. It ends when this is dropped.
pub(super) struct Console {
    host: String,
    token: String,
    _process: tokio::process::Child,
}

impl Console {
    pub(super) async fn start(mut command: Command) -> Self {
        command.stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = command.kill_on_drop(true).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let url = timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap().unwrap();
        let (host, token) = url.trim_start_matches("http://").split_once("/?token=").unwrap();
        Self { host: host.to_owned(), token: token.to_owned(), _process: process }
    }

    /// Returns the response for a path.
    pub(super) async fn page(&self, path: &str) -> String {
        let Self { host, token, .. } = self;
        let (_, port) = host.rsplit_once(':').unwrap();
        let request = format!(
            "GET {path} HTTP/1.0\r\nHost: {host}\r\nCookie: antiphon-{port}={token}\r\n\r\n"
        );
        let reading = async {
            let (mut stream, mut page) = (TcpStream::connect(host).await.unwrap(), String::new());
            stream.write_all(request.as_bytes()).await.unwrap();
            stream.read_to_string(&mut page).await.unwrap();
            page
        };
        timeout(PATIENCE, reading).await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_has_the_whole_result_or_names_what_is_missing() {
    // Twelve commands at a time must each find their nodes within five seconds.
    let _alone = MACHINE.reserve().await;
    let mut fabric = Fabric::up(|options| {
        (options.regions, options.nodes) = (2, 1);
        options.gateway_settings = toml::from_str(SETTINGS).unwrap();
    })
    .await;
    let tasks = fabric.lab.dir().join("modules/hello/tasks");
    fs::create_dir_all(&tasks).unwrap();
    fs::write(tasks.join("init.sh"), "#!/bin/sh\necho hello\n").unwrap();
    fs::write(fabric.folder().join("touch.yaml"), PLAYBOOK).unwrap();
    let ran =
        run(&fabric, "tasks run hello -I n1.eu.example.net -I n1.us.example.net -o json").await;
    let ran: Value = serde_json::from_str(&ran.out).unwrap_or_else(|_| panic!("{ran:?}"));
    let task = ran["task_id"].as_str().unwrap();

    let stopped = fabric.lab.gateway_mut("us-2").unwrap().process_mut();
    stopped.terminate();
    assert!(stopped.end(PATIENCE).await.is_some());
    until(&fabric, "gateways", ["us-2", "left"]).await;
    with_a_stopped_gateway(&fabric, task).await;

    fabric.lab.gateway_mut("us-1").unwrap().process_mut().kill();
    until(&fabric, "regions", ["us", "lost"]).await;
    with_a_lost_region(&fabric, task).await;
    playbooks_and_inventories(&fabric).await;

    for name in ["eu-1", "eu-2"] {
        fabric.lab.gateway_mut(name).unwrap().process_mut().kill();
    }
    let alone = run(&fabric, "find --discovery-timeout 0.1").await;
    assert_eq!(alone.code, Some(2), "{alone:?}");
    assert!(alone.err.contains("cannot find out whether regions are missing"), "{alone:?}");

    // After a restart, gateways know as little about the region as ten minutes after its loss: they
    // have neither its adverts nor its gossip.
    for name in ["eu-1", "eu-2"] {
        fabric.lab.gateway_mut(name).unwrap().process_mut().start().unwrap();
    }
    until(&fabric, "links", ["eu-2", "up"]).await;
    with_a_lost_region(&fabric, task).await;
}

async fn with_a_stopped_gateway(fabric: &Fabric, task: &str) {
    for (line, reads, text, json) in run_all(fabric, task).await {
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
            Reads::Verdict => text.out.contains("us-2") && json.lists("asked", "us-2"),
        };
        assert!(is_right, "{line}:\n{text:#?}\n{json:#?}");
    }
    let (screen, page) = tokio::join!(top(fabric), console(fabric));
    assert!(screen.contains("us") && !screen.contains("silent"), "{screen}");
    assert!(page.contains("us-1") && !page.contains("is lost"), "{page}");
}

async fn with_a_lost_region(fabric: &Fabric, task: &str) {
    for (line, reads, text, json) in run_all(fabric, task).await {
        let warns = |ended: &Ended| ended.err.contains("region us was not reached");
        let is_named = match reads {
            Reads::Nodes => warns(&text) && json.lists("missing_regions", "us"),
            Reads::BareNodes => warns(&text) && warns(&json),
            Reads::Regions => {
                let reason = "lost since";
                text.err.contains(&format!("region us: {reason}")) && json.out.contains(reason)
            }
            Reads::State | Reads::Memory => {
                text.err.contains("us-1") && json.lists("silent", "us-1")
            }
            Reads::Verdict => text.out.contains("us-1") && json.out.contains("\"complete\": false"),
        };
        let codes = (text.code, json.code);
        assert!(is_named && codes == (Some(2), Some(2)), "{line}:\n{text:#?}\n{json:#?}");
    }
    let (screen, page) = tokio::join!(top(fabric), console(fabric));
    assert!(screen.contains("lost:") && screen.contains("us-1"), "{screen}");
    assert!(page.contains("region us is lost"), "{page}");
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
