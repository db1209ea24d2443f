//! Measures many emulated nodes on one broker: how many answer, how soon the client prints their
//! answers, and how much memory their process needs. Run it with `make bench-nodes`.

#![allow(clippy::print_stdout, reason = "the program prints its results")]
#![allow(clippy::indexing_slicing, reason = "a measurement fails by panicking")]

use std::{collections::BTreeMap, process::Stdio, time::Duration};

use antiphon_lab::wait;
use antiphon_tests::{Fabric, Peer, memory_kib, program};
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
    time::{Instant, timeout},
};

/// The number of nodes, unless the first argument gives another.
const NODES: usize = 2000;
const RUNS: usize = 5;
const PATIENCE: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() {
    let nodes = std::env::args().nth(1).map_or(NODES, |text| text.parse().expect("a number"));
    let mut fabric = Fabric::up(|options| {
        options.regions = 1;
        options.gateways = 0;
        options.nodes = 1;
    })
    .await;
    let mut emulation = fabric.emulate("eu", nodes, "");
    println!(
        "emulated: {nodes} nodes in one process, protocol v1 over mutual TLS on one nats-server;"
    );
    println!(
        "          each with its own subscriptions, each verifying the caller's RSA signature"
    );
    all_there(&fabric, nodes).await;
    let mut ratios = Vec::new();
    for _ in 0..RUNS {
        ratios.push(ping(&fabric, nodes).await);
    }
    ratios.sort_by(f64::total_cmp);
    let (least, median, most) = (ratios[0], ratios[RUNS / 2], ratios[RUNS - 1]);
    println!("ratio, median of {RUNS} runs: {median:.2} ({least:.2} to {most:.2})");
    directed(&fabric, nodes).await;
    let pid = emulation.id().expect("the process runs");
    println!(
        "memory of the nodes' process: {} kB now, {} kB at most",
        memory_kib(pid, "VmRSS"),
        memory_kib(pid, "VmHWM")
    );
    emulation.kill().await.expect("the process ends");
}

/// Waits until all nodes answer a ping.
async fn all_there(fabric: &Fabric, nodes: usize) {
    let complete = async || {
        let answers = fabric.ping("eu").await;
        (answers.len() == nodes).then_some(())
    };
    assert!(wait::until(PATIENCE, complete).await.is_some(), "not all nodes answer");
}

/// Pings all nodes once. Measures two times, both from the moment when the request reaches the
/// broker: until a plain subscriber beside the client has the last answer, and until the client has
/// printed it. Returns their ratio.
async fn ping(fabric: &Fabric, nodes: usize) -> f64 {
    let mut beside = Peer::connect(&fabric.lab, "eu").await;
    beside.subscribe("mcollective.broadcast.agent.discovery").await;
    beside.subscribe("mcollective.reply.>").await;
    let dir = fabric.lab.dir().display().to_string();
    let mut command = Command::new(program());
    command.args(["ping", "--lab", &dir, "--expect", &nodes.to_string()]);
    let mut client =
        command.stdout(Stdio::piped()).kill_on_drop(true).spawn().expect("the process runs");
    let mut lines = BufReader::new(client.stdout.take().expect("a pipe")).lines();
    let shown = tokio::spawn(async move {
        let mut last = Instant::now();
        let mut count = 0;
        while let Ok(Some(line)) = lines.next_line().await {
            if line.contains("time=") {
                count += 1;
                last = Instant::now();
            }
        }
        (count, last)
    });
    let deadline = Instant::now() + PATIENCE;
    beside.message(deadline).await.expect("the request");
    let begun = Instant::now();
    let mut copies: BTreeMap<String, u32> = BTreeMap::new();
    let mut seen = begun;
    while copies.len() < nodes {
        let Some(message) = beside.message(deadline).await else { break };
        let answer = antiphon_wire::Transport::decode(message.payload).expect("a transport");
        *copies.entry(answer.sender().unwrap_or_default().to_owned()).or_default() += 1;
        seen = Instant::now();
    }
    let (count, shown) =
        timeout(PATIENCE, shown).await.expect("the process ends").expect("no panic");
    client.wait().await.expect("the process ends");
    let twice = copies.values().filter(|copies| **copies > 1).count();
    let (beside, client) = (seen - begun, shown - begun);
    let ratio = client.as_secs_f64() / beside.as_secs_f64();
    println!(
        "ping: {count} printed, {} missing, {twice} doubled; last answer received after {} ms, printed after {} ms: ratio {ratio:.2}",
        nodes - copies.len(),
        beside.as_millis(),
        client.as_millis(),
    );
    ratio
}

/// Sends a directed request to every node.
async fn directed(fabric: &Fabric, nodes: usize) {
    let dir = fabric.lab.dir().display().to_string();
    let begun = Instant::now();
    let arguments = ["req", "rpcutil", "get_fact", "fact=region", "--lab", &dir, "-o", "json"];
    let output = antiphon_tests::run(&arguments).await;
    let value: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let mut copies: BTreeMap<&str, u32> = BTreeMap::new();
    for reply in value["replies"].as_array().expect("replies") {
        *copies.entry(reply["sender"].as_str().expect("a sender")).or_default() += 1;
    }
    let twice = copies.values().filter(|copies| **copies > 1).count();
    println!(
        "directed get_fact: {} answered, {} missing, {twice} doubled; {} ms with discovery",
        copies.len(),
        nodes - copies.len(),
        begun.elapsed().as_millis(),
    );
}
