//! The steps of the demonstration, in order.

use std::{collections::BTreeSet, time::Duration};

use serde_json::Value;

use super::{DemoError, HOME, NODES, Stage, rollout, say, shell::node_of};
use crate::{Nodes, UpError, names, relay::Relay, wait};

/// The question of the README.
const QUESTION: &str = "req package status package=openssl --group";
/// The version of openssl that most nodes are given. All simulated nodes begin with an older one.
const NEW_VERSION: &str = "3.5.4-1";
/// The job of the README.
const JOB: &str = "req puppet disable --job freeze-0107";
/// The region that is cut off.
const FAR: &str = "us";
/// The region that carries the detour.
const THIRD: &str = "ap";
/// The number of nodes in all three regions.
const ALL_NODES: usize = 3 * NODES;
/// The exit code of a command that has missed a region.
const INCOMPLETE: i32 = 2;
/// Longest time in which the fabric must notice a change.
const PATIENCE: Duration = Duration::from_secs(60);

pub(super) async fn tell(stage: &mut Stage) -> Result<(), DemoError> {
    introduce(stage).await?;
    let advice = rollout::fail(stage).await?;
    rollout::finish(stage, &advice).await?;
    miss(stage).await?;
    finish(stage).await?;
    detour(stage).await?;
    kill_gateway(stage).await?;
    say("\nThe demo ends here, and leaves nothing behind. To try it by hand, see docs/try.md,");
    say("or begin with: antiphon lab up --dir /tmp/lab");
    Ok(())
}

async fn introduce(stage: &mut Stage) -> Result<(), DemoError> {
    stage.begin("Three data centres, one Choria client");
    say("Choria runs commands on servers, its nodes. The regions eu, us and ap each have");
    say("their own broker and ten simulated nodes. Two Antiphon gateways in each region");
    say("join them. Your client knows only the broker in eu, and reaches all 30 nodes.");
    // A job can miss only the nodes that the gateways know.
    until(stage, "nodes", "the gateways do not list all nodes", |document| {
        document.get("nodes").and_then(Value::as_array).is_some_and(|all| all.len() == ALL_NODES)
    })
    .await?;
    let behind = upgrade_most_nodes(stage).await?;
    say("\nWhich version of openssl is installed where?");
    let table = stage.shell.show(QUESTION, 0).await?;
    let upgraded = (ALL_NODES - behind).to_string();
    if !table.lines().any(|row| row.split_whitespace().take(2).eq([NEW_VERSION, &upgraded])) {
        return Err(DemoError::Failed(format!("no row has {upgraded} nodes with {NEW_VERSION}")));
    }
    say("\n-> Equal replies share a row. Most of region ap is behind, and so is one node in us.");
    Ok(())
}

/// Upgrades openssl on most nodes, without showing that. Returns the number of the others.
async fn upgrade_most_nodes(stage: &Stage) -> Result<usize, DemoError> {
    let is_behind =
        |region, number| (region == THIRD && number > 2) || (region == FAR && number == 7);
    let mut line = format!("req package install package=openssl version={NEW_VERSION}");
    let mut behind = 0;
    for region in [HOME, FAR, THIRD] {
        for number in 1..=NODES {
            if is_behind(region, number) {
                behind += 1;
            } else {
                line.push_str(&format!(" -I {}", names::node(region, number)));
            }
        }
    }
    stage.shell.json(&line).await?;
    Ok(behind)
}

async fn miss(stage: &mut Stage) -> Result<(), DemoError> {
    stage.begin("Region us is cut off, and one node in eu is down");
    say("You disable Puppet everywhere, as a job named freeze-0107.");
    lines_to_far(stage).for_each(Relay::cut);
    let node = last_node(stage).process_mut();
    node.terminate();
    node.end(PATIENCE).await;
    until_hops(stage, "region us is still reached", |hops| hops.is_empty()).await?;
    stage.shell.show(JOB, INCOMPLETE).await?;

    let job = stage.shell.json("jobs show freeze-0107").await?;
    let is_only = |list: &str, first: &str, name: &str| {
        let entries = job.pointer(list).and_then(Value::as_array);
        matches!(entries.map(Vec::as_slice), Some([only]) if only.pointer(first).is_some_and(|found| found == name))
    };
    let down = names::node(HOME, NODES);
    if !is_only("/nodes/missed", "", &down) || !is_only("/job/regions", "/region", FAR) {
        return Err(DemoError::Failed(format!("the job does not wait for {down} and us: {job}")));
    }
    let acted = ALL_NODES - NODES - 1;
    check_acted_once(stage, acted)?;
    let left = ALL_NODES - acted;
    say(&format!(
        "\n-> Exit code 2: {acted} nodes have run the action, and {left} have not. The job is stored"
    ));
    say("   in your account on this machine, so you only have to rerun the command here.");
    Ok(())
}

async fn finish(stage: &mut Stage) -> Result<(), DemoError> {
    stage.begin("Both are back, and the same command finishes the job");
    lines_to_far(stage).for_each(Relay::restore);
    last_node(stage).start().await.map_err(UpError::from)?;
    until_hops(stage, "region us is not reached again", |hops| !hops.is_empty()).await?;
    until_answers(stage).await?;
    stage.shell.show(JOB, 0).await?;
    check_acted_once(stage, ALL_NODES)?;
    let asked = NODES + 1;
    say(&format!(
        "\n-> Exit code 0: the request went only to the {asked} missing nodes. The nodes' own logs"
    ));
    say(&format!("   show that each of the {ALL_NODES} has run the action exactly once."));
    Ok(())
}

async fn detour(stage: &mut Stage) -> Result<(), DemoError> {
    stage.begin("Only the connection between eu and us fails: messages take a detour");
    stage.lab.link_relays(HOME, FAR).into_iter().for_each(Relay::cut);
    until_hops(stage, "no other route to us was found", |hops| {
        !hops.is_empty() && hops.iter().all(|hop| hop.starts_with(THIRD))
    })
    .await?;
    stage.shell.show("routes", 0).await?;
    ping(stage).await?;
    say("\n-> The next hop to region us is now a gateway of ap, and all nodes reply.");
    Ok(())
}

async fn kill_gateway(stage: &mut Stage) -> Result<(), DemoError> {
    stage.begin("Gateway us-1 is killed as well (kill -9)");
    stage.lab.gateway_mut("us-1").expect("the region has two gateways").process_mut().kill();
    until(stage, "gateways --region us", "us-1 still has a route", |document| {
        let gateways = document.get("gateways").and_then(Value::as_array).into_iter().flatten();
        gateways.filter(|gateway| gateway.get("route").is_some_and(Value::is_object)).count() == 1
    })
    .await?;
    ping(stage).await?;
    say("\n-> The other gateway of region us has taken over, and all nodes reply.");
    Ok(())
}

/// Shows a ping. Fails unless each node has answered exactly once.
async fn ping(stage: &Stage) -> Result<(), DemoError> {
    let output = stage.shell.show("ping", 0).await?;
    let answers: Vec<&str> = output.lines().filter_map(node_of).collect();
    let nodes = answers.iter().collect::<BTreeSet<_>>().len();
    if nodes == ALL_NODES && answers.len() == ALL_NODES {
        return Ok(());
    }
    let answers = answers.len();
    Err(DemoError::Failed(format!("{nodes} of {ALL_NODES} nodes have sent {answers} answers")))
}

/// Fails unless the nodes' audit logs show that `expected` nodes have run the job's action, and none
/// of them twice.
fn check_acted_once(stage: &Stage, expected: usize) -> Result<(), DemoError> {
    let calls = stage.calls("disable");
    if let Some((node, times)) = calls.iter().find(|(_, times)| **times > 1) {
        return Err(DemoError::Failed(format!("{node} has acted {times} times")));
    }
    let acted = calls.len();
    if acted == expected {
        return Ok(());
    }
    Err(DemoError::Failed(format!("{acted} nodes have acted, expected {expected}")))
}

/// Returns the relays of all links between the region [`FAR`] and the others.
fn lines_to_far(stage: &Stage) -> impl Iterator<Item = &Relay> {
    [HOME, THIRD].into_iter().flat_map(|other| stage.lab.link_relays(other, FAR))
}

/// Returns the last node of the client's region, which has a process of its own.
fn last_node(stage: &mut Stage) -> &mut Nodes {
    let home = stage.lab.region_mut(HOME).and_then(|region| region.nodes_mut().last_mut());
    home.expect("the client's region has nodes")
}

/// Waits until all nodes answer a ping.
async fn until_answers(stage: &Stage) -> Result<(), DemoError> {
    let line = format!("ping --expect {ALL_NODES}");
    until(stage, &line, "some nodes do not answer", |document| {
        document.get("replies").and_then(Value::as_array).is_some_and(|all| all.len() == ALL_NODES)
    })
    .await
}

/// Waits until the next hops towards the region [`FAR`] are as wanted.
async fn until_hops(
    stage: &Stage,
    failure: &str,
    wanted: fn(&[&str]) -> bool,
) -> Result<(), DemoError> {
    until(stage, "regions", failure, |document| {
        let mut regions = document.get("regions").and_then(Value::as_array).into_iter().flatten();
        let far = regions.find(|region| region.get("region").is_some_and(|name| name == FAR));
        let hops = far.and_then(|region| region.pointer("/route/next_hops")?.as_array());
        wanted(&hops.into_iter().flatten().filter_map(Value::as_str).collect::<Vec<_>>())
    })
    .await
}

/// Repeats a command, without showing it, until its JSON document is as wanted.
async fn until(
    stage: &Stage,
    line: &str,
    failure: &str,
    wanted: impl Fn(&Value) -> bool,
) -> Result<(), DemoError> {
    let found = wait::until(PATIENCE, async || stage.shell.json(line).await.ok().filter(&wanted));
    found.await.map(drop).ok_or_else(|| DemoError::Failed(failure.to_owned()))
}
