//! Tests with Choria's own server and tools: events of all regions, a region that joins, signed
//! targets, and agents that read a bucket.

mod federation;
mod link;
mod parity;
mod reach;
mod site;
mod walk;

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use antiphon_lab::{pki::Profile, process::Process, wait};
use antiphon_tests::{Fabric, Load, MACHINE, Peer, pong, run, vector};
use tokio::time::Instant;

use crate::real::{buckets, events, regions::Operator};

const PATIENCE: Duration = Duration::from_secs(60);
/// The region with Choria's tools.
const CENTRE: &str = "eu";
const OTHERS: [&str; 2] = ["us", "ap"];
/// Number of the last events from each region, enough for every gateway to send some of them.
const LAST: usize = 20;
/// An autonomous agent that has two new states.
const AGENT: &str = "
name: steps
version: 1.0.0
initial_state: first
transitions:
  - { name: next, from: [first], destination: second }
  - { name: next, from: [second], destination: third }
watchers:
  - name: wait
    type: timer
    state_match: [first, second]
    fail_transition: next
    properties: { timer: 1s }
";

/// An autonomous agent that has a new state whenever the key `version` is put, even with its old
/// value.
const DEPLOYER: &str = "
name: steps
version: 1.0.0
initial_state: even
transitions:
  - { name: deploy, from: [even], destination: odd }
  - { name: done, from: [odd], destination: even }
watchers:
  - name: version
    type: exec
    interval: 1s
    state_match: [even]
    success_transition: deploy
    properties: { command: COMMAND kv changed }
  - name: work
    type: timer
    state_match: [odd]
    fail_transition: done
    properties: { timer: 1s }
";

/// Returns the arguments for one of Choria's commands, which connects to a region's broker.
fn arguments(fabric: &Fabric, region: &str, name: &str, command: [&str; 2]) -> Vec<String> {
    let region = fabric.lab.region(region).unwrap();
    region.pki().issue(&[Profile::client(name)], &|_| {}).unwrap();
    let files = region.pki().files(name);
    let agents = fabric.folder().join(name);
    fs::create_dir_all(agents.join("steps")).unwrap();
    let config = fabric.folder().join(format!("{name}.conf"));
    let agent = if name.starts_with("deployer") { DEPLOYER } else { AGENT };
    let own = format!("{} {}", env::var("CHORIA").unwrap(), config.display());
    fs::write(agents.join("steps/machine.yaml"), agent.replace("COMMAND", &own)).unwrap();
    let content = format!(
        "identity = {name}\n\
         collectives = mcollective\n\
         loglevel = error\n\
         plugin.choria.use_srv = false\n\
         plugin.choria.middleware_hosts = {}\n\
         plugin.choria.machine.store = {}\n\
         plugin.security.provider = file\n\
         plugin.security.file.certificate = {}\n\
         plugin.security.file.key = {}\n\
         plugin.security.file.ca = {}\n",
        region.broker().urls().join(",").replace("nats://", ""),
        agents.display(),
        files.certificate.display(),
        files.key.display(),
        files.ca.display(),
    );
    fs::write(&config, content).unwrap();
    let config = config.display().to_string();
    [config.as_str()].into_iter().chain(command).map(str::to_owned).collect()
}

/// Starts one of Choria's commands. Its output is in the process's log.
fn start(program: &Path, fabric: &Fabric, region: &str, name: &str, command: [&str; 2]) -> Process {
    let arguments = arguments(fabric, region, name, command).into_iter().map(Into::into).collect();
    let log = fabric.folder().join(format!("{name}.log"));
    let mut process = Process::new(name, program, arguments, &log);
    process.start().unwrap();
    process
}

/// Publishes the start of an invented node.
async fn publish_start(peer: &mut Peer, name: &str) {
    let (_, startup) = vector("lifecycle-and-registration.json", 0);
    let event = String::from_utf8_lossy(&startup).replace("n5.example.net", name);
    peer.publish(events::STARTUP, event.into()).await;
}

/// Returns how often `choria tool event` has shown each start and stop. It prints lines such as
/// `12:00:00 [startup] n1.example.net: server version 1.0.0`.
fn shown(tool: &Process) -> BTreeMap<String, u32> {
    let mut shown = BTreeMap::new();
    for line in fs::read_to_string(tool.log()).unwrap().lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        if let [_, event @ ("[startup]" | "[shutdown]"), node, ..] = words.as_slice() {
            *shown.entry(format!("{event} {}", node.trim_end_matches(':'))).or_default() += 1;
        }
    }
    shown
}

/// Waits until `choria tool event` has shown all of these.
async fn until_shown(tool: &Process, expected: &BTreeSet<String>) {
    let all = wait::until(PATIENCE, async || {
        let shown = shown(tool);
        expected.iter().all(|event| shown.contains_key(event)).then_some(())
    });
    assert!(all.await.is_some(), "expected {expected:?}, shown {:?}", shown(tool));
}

/// A terminal in which a program runs, until this is dropped.
struct Screen {
    socket: PathBuf,
}

impl Screen {
    fn open(folder: &Path, program: &Path, arguments: &[String]) -> Self {
        let screen = Self { socket: folder.join("tmux") };
        let size = ["new-session", "-d", "-x", "200", "-y", "100"];
        let program = program.display().to_string();
        let command = [&program].into_iter().chain(arguments).map(String::as_str);
        screen.tmux(&size.into_iter().chain(command).collect::<Vec<_>>());
        screen
    }

    fn tmux(&self, arguments: &[&str]) -> String {
        let mut command = Command::new("tmux");
        command.args(["-f", "/dev/null", "-S"]).arg(&self.socket).args(arguments);
        let output = command.output().expect("tmux is installed");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    fn text(&self) -> String {
        self.tmux(&["capture-pane", "-p"])
    }

    /// Returns how often `choria scout watch` shows each new state of an autonomous agent. It has
    /// lines such as `12:00:00 n1.example.net  first => second steps` in a frame.
    fn states(&self) -> BTreeMap<String, u32> {
        let mut states = BTreeMap::new();
        for line in self.text().lines().filter(|line| line.contains("=>")) {
            let words = line.trim_matches(|letter: char| !letter.is_ascii()).split_whitespace();
            *states.entry(words.skip(1).collect::<Vec<_>>().join(" ")).or_default() += 1;
        }
        states
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        self.tmux(&["kill-server"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn choria_shows_starts_stops_and_states_of_all_regions_once() {
    let program = PathBuf::from(env::var_os("CHORIA").expect("CHORIA is the path of a program"));
    let mut fabric = Fabric::up(|options| {
        events::settle(options);
        options.regions = 3;
        options.nodes = 5;
    })
    .await;
    for region in OTHERS {
        fabric.sends_events(region, CENTRE).await;
    }
    let tool = start(&program, &fabric, CENTRE, "tool.eu.example.net", ["tool", "event"]);
    let mut centre = Peer::connect(&fabric.lab, CENTRE).await;
    let ready = wait::until(PATIENCE, async || {
        publish_start(&mut centre, "ready").await;
        shown(&tool).contains_key("[startup] ready").then_some(())
    });
    assert!(ready.await.is_some(), "{}", fs::read_to_string(tool.log()).unwrap());
    let scout = arguments(&fabric, CENTRE, "scout.eu.example.net", ["scout", "watch"]);
    let screen = Screen::open(fabric.folder(), &program, &scout);
    let ready = wait::until(PATIENCE, async || screen.text().contains("Transitions").then_some(()));
    assert!(ready.await.is_some(), "{}", screen.text());

    // Antiphon's nodes stop and start, also those of the centre.
    let mut expected = BTreeSet::new();
    for node in fabric.identities() {
        expected.extend([format!("[shutdown] {node}"), format!("[startup] {node}")]);
    }
    for region in [CENTRE, OTHERS[0], OTHERS[1]] {
        for nodes in fabric.lab.region_mut(region).unwrap().nodes_mut() {
            nodes.process().terminate();
            assert!(nodes.process_mut().end(PATIENCE).await.is_some(), "{region}");
            nodes.process_mut().start().unwrap();
        }
    }
    until_shown(&tool, &expected).await;

    // Choria's own servers start, their autonomous agents have new states, and they stop.
    let mut servers = Vec::new();
    let mut states = BTreeMap::new();
    for region in OTHERS {
        let name = format!("choria.{region}.example.net");
        servers.push(start(&program, &fabric, region, &name, ["server", "run"]));
        expected.extend([format!("[shutdown] {name}"), format!("[startup] {name}")]);
        for change in ["first => second", "second => third"] {
            states.insert(format!("{name} {change} steps"), 1);
        }
    }
    let changed =
        wait::until(PATIENCE, async || (screen.states().len() >= states.len()).then_some(()));
    assert!(changed.await.is_some(), "expected {states:?}, found {}", screen.text());
    for server in &mut servers {
        server.terminate();
        assert!(server.end(PATIENCE).await.is_some(), "{}", server.name());
    }

    // Gateways keep the order of events, so copies of the others would arrive before the last ones.
    for region in OTHERS {
        let mut peer = Peer::connect(&fabric.lab, region).await;
        for number in 0..LAST {
            let name = format!("last{number}.{region}.example.net");
            publish_start(&mut peer, &name).await;
            expected.insert(format!("[startup] {name}"));
        }
        peer.barrier().await;
    }
    until_shown(&tool, &expected).await;
    let mut shown = shown(&tool);
    shown.remove("[startup] ready");
    assert_eq!(shown, expected.into_iter().map(|event| (event, 1)).collect());
    assert_eq!(screen.states(), states);
}

mod smoke {
    use super::*;

    /// The requests a second that Choria's node gets. It holds some twenty, and drops further ones
    /// (`QueueSubscribe` in go-choria's `choria/connection.go`).
    const NODE_RATE: u32 = 4;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs Choria's commands: make test-choria"]
    async fn choria_node_of_a_new_region_answers_callers_of_other_cas() {
        const NODE: &str = "choria.ap.example.net";
        let _alone = MACHINE.reserve().await;
        let program =
            PathBuf::from(env::var_os("CHORIA").expect("CHORIA is the path of a program"));
        let mut operator = Operator::with_two_regions().await;
        let stay = operator.load(&["eu", "us"]).await;

        operator.follow("add-region").await;

        let mut all = operator.nodes(&["eu", "us", "ap"]);
        all.insert(NODE.to_owned());
        let gateways: Vec<&str> = operator.gateways.keys().map(String::as_str).collect();
        operator.until_linked(&gateways).await;
        // The load ends first. On a busy machine, Choria's node would fall behind it, and drop requests.
        operator.finish("add a region", stay).await;
        let _server = start(&program, &operator.fabric, "ap", NODE, ["server", "run"]);
        operator.until_answered("us", &all).await;
        operator.until_answered("eu", &all).await;
        let load = Load::for_nodes(&operator.fabric, "eu", NODE_RATE, all).await;
        operator.finish("with Choria's node", load).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn choria_node_runs_only_requests_whose_signed_targets_name_it() {
    const NODE: &str = "choria.eu.example.net";
    let program = PathBuf::from(env::var_os("CHORIA").expect("CHORIA is the path of a program"));
    let fabric = Fabric::up(|options| (options.regions, options.gateways) = (1, 0)).await;
    let _server = start(&program, &fabric, "eu", NODE, ["server", "run"]);
    let is_there = async || fabric.ping("eu").await.contains_key(NODE).then_some(());
    wait::until(PATIENCE, is_there).await.expect("Choria's node answers");
    let mut thief = Peer::connect(&fabric.lab, "eu").await;
    thief.subscribe("mcollective.node.>").await;
    let mut requests = Vec::new();
    // Many names are signed as one expression. It must not match similar names.
    let near = "horia.eu.example.net\nch.ria.eu.example.net";
    for (target, others) in [(near, 1), (near, 20), (NODE, 1), (NODE, 20)] {
        let (file, lab) = (fabric.folder().join("nodes"), fabric.lab.dir().display().to_string());
        let others = (1..=others).map(|number| format!("\nn{number}.eu.example.net"));
        fs::write(&file, format!("{target}{}", others.collect::<String>())).unwrap();
        run(&["req", "rpcutil", "ping", "--nodes", file.to_str().unwrap(), "--lab", &lab]).await;
        // The request comes first. Later messages are pings to the nodes that stay silent.
        requests.push(thief.barrier().await.into_iter().next().expect("a request").payload);
    }

    let mut answers = Peer::connect(&fabric.lab, "eu").await;
    answers.subscribe("mcollective.reply.>").await;
    for request in &requests {
        thief.publish(&format!("mcollective.node.{NODE}"), request.clone()).await;
    }
    let mut answered = BTreeSet::new();
    for _ in 0..2 {
        answered
            .insert(answers.message(Instant::now() + PATIENCE).await.expect("an answer").subject);
    }
    assert_eq!(answered, requests[2..].iter().map(|request| pong(NODE, request).0).collect());
    let more = answers.message(Instant::now() + Duration::from_secs(1)).await;
    assert!(more.is_none(), "{more:?}");
}

/// Waits for a transition of each node's agent. Returns when the last one happened.
async fn transitions(nodes: &mut [Peer], name: &str) -> Instant {
    for node in nodes {
        let message = node.message(Instant::now() + PATIENCE).await.expect("a transition");
        let event: serde_json::Value = serde_json::from_slice(&message.payload).unwrap();
        assert_eq!(event["data"]["transition"], name, "{event}");
    }
    Instant::now()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn choria_starts_an_agent_once_for_each_value_of_another_region() {
    let program = PathBuf::from(env::var_os("CHORIA").expect("CHORIA is the path of a program"));
    let fabric = Fabric::up(buckets::with_jetstream).await;
    let home = buckets::copy_config(&fabric).await;
    let (mut servers, mut nodes) = (Vec::new(), Vec::new());
    for region in OTHERS {
        let mut peer = Peer::connect(&fabric.lab, region).await;
        peer.subscribe("choria.machine.transition").await;
        nodes.push(peer);
        let name = format!("deployer.{region}.example.net");
        servers.push(start(&program, &fabric, region, &name, ["server", "run"]));
    }
    // The first time includes the start of the servers.
    for value in ["1", "2", "2", "3"] {
        let put = Instant::now();
        home.put("version", value.into()).await.unwrap();
        let started = transitions(&mut nodes, "deploy").await;
        println!(
            "version {value} started both agents after {:?}; they poll every second",
            started - put
        );
        transitions(&mut nodes, "done").await;
    }
    for (region, node) in OTHERS.iter().zip(&mut nodes) {
        let more = node.message(Instant::now() + Duration::from_secs(3)).await;
        assert!(more.is_none(), "{region}: {more:?}");
        assert_eq!(fabric.metric(region, "antiphon_bucket_writes_total", &[]).await, 4);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn choria_goes_back_to_a_restored_value_only_with_consent() {
    let program = PathBuf::from(env::var_os("CHORIA").expect("CHORIA is the path of a program"));
    let mut fabric = Fabric::up(|options| {
        buckets::with_jetstream(options);
        (options.regions, options.gateways) = (2, 1);
    })
    .await;
    let home = buckets::copy_config(&fabric).await;
    let mut nodes = [Peer::connect(&fabric.lab, "us").await];
    nodes[0].subscribe("choria.machine.transition").await;
    let _server = start(&program, &fabric, "us", "deployer.us.example.net", ["server", "run"]);
    let mut acts = async |times| {
        for name in ["deploy", "done"].repeat(times) {
            transitions(&mut nodes, name).await;
        }
        let more = nodes[0].message(Instant::now() + Duration::from_secs(3)).await;
        assert!(more.is_none(), "{more:?}");
    };
    home.put("version", "1".into()).await.unwrap();
    acts(1).await;

    // After a restart, the backup has a later creation time than the bucket.
    let server = &mut fabric.lab.region_mut(CENTRE).unwrap().broker_mut().servers_mut()[0];
    server.process_mut().kill();
    server.start().await.unwrap();
    let streams = buckets::streams(&fabric, CENTRE).await;
    let home = streams.get_key_value("CONFIG").await.unwrap();
    let backup = buckets::Backup::take(&streams).await;
    home.put("version", "2".into()).await.unwrap();
    acts(1).await;

    backup.restore(&streams).await;
    buckets::until_printed(fabric.lab.gateway("us-1").unwrap(), &["status"], "newer here").await;
    acts(0).await;
    buckets::consent(&fabric, "us").await;
    acts(1).await;
    home.put("version", "3".into()).await.unwrap();
    acts(1).await;
}
