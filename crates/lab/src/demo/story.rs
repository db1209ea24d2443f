//! The steps of the demonstration, in order.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use antiphon_output::CommandLine;
use serde_json::Value;
use tokio::time::Instant;

use super::{DemoError, NODES, PATIENCE, Stage};
use crate::{
    Gateway, Options, Region,
    lab::{List, add_region},
    wait,
};

/// Time between killing a gateway and the next ping.
const PAUSE: Duration = Duration::from_secs(2);
/// The region of the client.
const HOME: &str = "eu";

#[allow(clippy::print_stdout, reason = "the demonstration prints its results")]
fn say(text: &str) {
    println!("{text}");
}

fn title(stage: &mut Stage, text: &'static str) {
    stage.step = text;
    say(&format!("\n== {text}"));
}

pub(super) async fn tell(stage: &mut Stage) -> Result<(), DemoError> {
    title(
        stage,
        "A fabric of three regions, each with a nats-server and two gateways, all with mutual TLS",
    );
    show(stage, &["regions", "--admin", &admin(stage)]).await?;
    show(stage, &["topology", "--admin", &admin(stage)]).await?;
    title(
        stage,
        "Antiphon's own Choria client, which knows only the broker in eu, pings all nodes",
    );
    show_ping(stage).await?;
    title(stage, "A request to one node in another region");
    directed(stage).await?;
    title(stage, "The state of a package on all nodes (simulated, because this is a lab)");
    fleet(stage, &["package", "status", "package=bash"], "ensure").await?;
    title(stage, "Puppet is disabled on all nodes, with a reason, and enabled again");
    fleet(stage, &["puppet", "disable", "message=risky change"], "enabled").await?;
    fleet(stage, &["puppet", "status"], "disable_message").await?;
    fleet(stage, &["puppet", "enable"], "enabled").await?;
    title(stage, "The links between eu and us are cut");
    cut(stage).await?;
    title(stage, "The links are restored. A fourth region joins, and is removed while it runs");
    join_and_remove(stage).await?;
    title(stage, "Gateway us-1 is killed (kill -9). Two seconds later:");
    kill(stage).await?;
    title(stage, "The outcomes of all messages");
    accounts(stage).await?;
    say("\nAll processes have ended. To keep a fabric running: antiphon lab up --dir DIR");
    Ok(())
}

async fn show(stage: &Stage, arguments: &[&str]) -> Result<(), DemoError> {
    let shown: Vec<&str> =
        arguments.iter().copied().take_while(|argument| *argument != "--admin").collect();
    say(&format!("$ {}", typed("antiphon", &shown)));
    say(stage.antiphon(arguments).await?.trim_end());
    Ok(())
}

async fn show_ping(stage: &Stage) -> Result<(), DemoError> {
    let begun = Instant::now();
    let answers = ping(stage).await?;
    let took = begun.elapsed().as_millis();
    say(&format!("$ antiphon ping    # in region {HOME}; took {took} ms"));
    for (region, nodes) in by_region(&answers) {
        say(&format!("  {region}: {nodes} of {NODES} nodes answered"));
    }
    complete(stage, &answers)
}

/// Pings all nodes. Returns the nodes that answered, with the number of their answers.
async fn ping(stage: &Stage) -> Result<BTreeMap<String, u32>, DemoError> {
    let expect = (NODES * stage.regions).to_string();
    let dir = stage.dir();
    let arguments = ["ping", "--lab", &dir, "--region", HOME, "--expect", &expect, "-o", "json"];
    let value = stage.json(&arguments).await?;
    let mut answers = BTreeMap::new();
    let replies = value.get("replies").and_then(Value::as_array);
    for reply in replies.into_iter().flatten() {
        let sender = reply.get("sender").and_then(Value::as_str).unwrap_or_default();
        *answers.entry(sender.to_owned()).or_default() += 1;
    }
    Ok(answers)
}

fn by_region(answers: &BTreeMap<String, u32>) -> BTreeMap<String, usize> {
    let mut regions = BTreeMap::new();
    for node in answers.keys() {
        let region = node.split('.').nth(1).unwrap_or("?").to_owned();
        *regions.entry(region).or_default() += 1;
    }
    regions
}

/// Returns an error unless every node answered exactly once.
fn complete(stage: &Stage, answers: &BTreeMap<String, u32>) -> Result<(), DemoError> {
    let nodes = NODES * stage.regions;
    let twice = answers.values().filter(|copies| **copies > 1).count();
    if answers.len() == nodes && twice == 0 {
        say(&format!("  all {nodes} nodes answered exactly once"));
        return Ok(());
    }
    let missing = nodes - answers.len();
    Err(DemoError::Failed(format!(
        "{missing} nodes did not answer, {twice} answered more than once"
    )))
}

async fn directed(stage: &Stage) -> Result<(), DemoError> {
    let dir = stage.dir();
    let node = "n1.us.example.net";
    let arguments =
        ["req", "rpcutil", "get_fact", "fact=region", "-I", node, "--lab", &dir, "--region", HOME];
    say(&format!("$ antiphon req rpcutil get_fact fact=region -I {node}"));
    let text = stage.antiphon(&arguments).await?;
    text.lines().filter(|line| !line.trim().is_empty()).for_each(say);
    Ok(())
}

/// Sends a request to all nodes, and shows how many nodes returned each value of one output.
async fn fleet(stage: &Stage, request: &[&str], output: &str) -> Result<(), DemoError> {
    let dir = stage.dir();
    let place = ["--lab", &dir, "--region", HOME, "-o", "json"];
    let arguments: Vec<&str> = ["req"].iter().chain(request).chain(&place).copied().collect();
    let value = stage.json(&arguments).await?;
    let replies = value.get("replies").and_then(Value::as_array);
    let mut values: BTreeMap<String, usize> = BTreeMap::new();
    for reply in replies.into_iter().flatten() {
        let output_value =
            reply.get("data").and_then(|data| data.get(output)).unwrap_or(&Value::Null);
        *values.entry(output_value.to_string()).or_default() += 1;
    }
    say(&format!("$ {}", typed("antiphon req", request)));
    for (output_value, nodes) in &values {
        say(&format!("  {output}: {output_value} on {nodes} nodes"));
    }
    let all = NODES * stage.regions;
    if values.values().sum::<usize>() == all && values.len() == 1 {
        return Ok(());
    }
    Err(DemoError::Failed(format!("expected the same value from {all} nodes, found {values:?}")))
}

/// Returns a command as a user would type it.
fn typed(command: &'static str, arguments: &[&str]) -> CommandLine {
    arguments.iter().fold(CommandLine::new(command), CommandLine::value)
}

async fn cut(stage: &Stage) -> Result<(), DemoError> {
    let relays = stage.lab.link_relays("eu", "us");
    relays.iter().for_each(|relay| relay.cut());
    let begun = Instant::now();
    let hops = reroute(stage).await?;
    say(&format!("  after {} ms, messages to us go through {hops}", begun.elapsed().as_millis()));
    show(stage, &["routes", "us", "--admin", &admin(stage)]).await?;
    let node = "mcollective.node.n1.us.example.net";
    show(stage, &["explain", node, "--admin", &admin(stage)]).await?;
    show_ping(stage).await?;
    relays.iter().for_each(|relay| relay.restore());
    Ok(())
}

/// Waits until the first gateway reaches region `us` through another region.
async fn reroute(stage: &Stage) -> Result<String, DemoError> {
    let admin = admin(stage);
    let rerouted = wait::until(PATIENCE, async || {
        let value = stage.json(&["regions", "--admin", &admin, "-o", "json"]).await.ok()?;
        let regions = value.get("regions")?.as_array()?;
        let is_us = |region: &&Value| region.get("region").is_some_and(|name| name == "us");
        let us = regions.iter().find(is_us)?;
        let hops = us.pointer("/route/next_hops")?.as_array()?;
        let names: Vec<&str> = hops.iter().filter_map(Value::as_str).collect();
        let around = !names.is_empty() && names.iter().all(|name| !name.starts_with("us"));
        around.then(|| names.join(" or "))
    });
    rerouted.await.ok_or_else(|| DemoError::Failed("no other route to us was found".to_owned()))
}

async fn join_and_remove(stage: &mut Stage) -> Result<(), DemoError> {
    let mut options = Options::new(stage.lab.dir(), &stage.program);
    (options.nodes, options.ready) = (NODES, stage.ready.take());
    let region = Box::pin(add_region(options, Arc::new(()))).await?;
    let name = region.name();
    say(&format!("$ antiphon region add {name}.request\n  confirmed by all gateways"));
    stage.regions += 1;
    show_ping(stage).await?;
    // Answers that are on their way would be dropped with the region.
    settled(stage).await?;
    List::of(stage.lab.dir(), &stage.program).remove(name).await?;
    say(&format!("$ antiphon region remove {name}\n  confirmed by all gateways"));
    stage.regions -= 1;
    show_ping(stage).await
}

async fn kill(stage: &mut Stage) -> Result<(), DemoError> {
    // Wait for pending messages, because the killed gateway would lose them.
    settled(stage).await?;
    if let Some(gateway) = stage.lab.gateway_mut("us-1") {
        gateway.process_mut().kill();
    }
    tokio::time::sleep(PAUSE).await;
    show_ping(stage).await
}

/// The outcomes of messages, in the order in which they are shown.
const WORDS: [&str; 5] = ["created", "delivered", "dropped", "in_doubt", "pending"];

async fn accounts(stage: &Stage) -> Result<(), DemoError> {
    let sums = settled(stage).await?;
    let line: Vec<String> = WORDS
        .iter()
        .map(|word| format!("{} {}", sums.get(word).copied().unwrap_or(0), word.replace('_', " ")))
        .collect();
    say(&format!("  messages between regions: {}", line.join(", ")));
    say("  (without the messages that us-1 created, because it was killed)");
    Ok(())
}

/// Waits until no message is pending, and returns the totals of all gateways.
async fn settled(stage: &Stage) -> Result<BTreeMap<&'static str, u64>, DemoError> {
    let settled = wait::until(PATIENCE, async || {
        let sums = sums(stage).await.ok()?;
        (sums.get("pending") == Some(&0)).then_some(sums)
    });
    settled.await.ok_or_else(|| DemoError::Failed("some messages are still pending".to_owned()))
}

/// Returns the totals of all running gateways.
async fn sums(stage: &Stage) -> Result<BTreeMap<&'static str, u64>, DemoError> {
    let mut sums = BTreeMap::new();
    for gateway in living(stage) {
        let value = stage.json(&["collectives", "--admin", &gateway, "-o", "json"]).await?;
        for word in WORDS {
            *sums.entry(word).or_default() += sum(&value, word);
        }
    }
    Ok(sums)
}

/// Adds all numbers with this key, at any depth.
fn sum(value: &Value, key: &str) -> u64 {
    match value {
        Value::Object(map) => map
            .iter()
            .map(|(name, inner)| match (name == key, inner) {
                (true, Value::Number(number)) => number.as_u64().unwrap_or(0),
                (true, Value::Object(reasons)) => reasons.values().filter_map(Value::as_u64).sum(),
                (_, inner) => sum(inner, key),
            })
            .sum(),
        Value::Array(list) => list.iter().map(|inner| sum(inner, key)).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

/// Returns the admin address of the first gateway in the client's region.
fn admin(stage: &Stage) -> String {
    let gateway = stage.lab.region(HOME).and_then(|region| region.gateways().first());
    gateway.map(Gateway::admin).unwrap_or_default()
}

fn living(stage: &Stage) -> Vec<String> {
    let gateways = stage.lab.regions().iter().flat_map(Region::gateways);
    gateways.filter(|gateway| gateway.process().pid().is_some()).map(Gateway::admin).collect()
}
