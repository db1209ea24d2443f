//! What each view must show while some regions cannot be reached.

use std::collections::BTreeSet;

use antiphon_lab::wait;
use serde_json::Value;

use super::{
    AP,
    fabric::{HubFabric, PATIENCE, Printed, REGIONS},
};
use crate::real::partial::Console;

/// Waits until every view in `ap` shows that exactly these regions cannot be reached. A ping
/// shows first that this is true.
pub(super) async fn assert_views(fabric: &HubFabric, console: &Console, lost: &[&str]) {
    let at = AP;
    let reached: Vec<&str> = REGIONS.into_iter().filter(|region| !lost.contains(region)).collect();
    let nodes: BTreeSet<String> = reached.iter().map(|it| format!("n1.{it}.example.net")).collect();
    let lost_regions: BTreeSet<String> = lost.iter().map(|region| (*region).to_owned()).collect();
    let code = if lost.is_empty() { 0 } else { 2 };

    let shows_lost = |it: &Printed| {
        it.json.is_object() && names(&it.json["absent"], "region", |_| true) == lost_regions
    };
    fabric.until(at, "status -o json", shows_lost).await;
    let has_replies =
        |it: &Printed| it.code == code && names(&it.json["replies"], "sender", |_| true) == nodes;
    fabric.until(at, "ping --config CLIENT -o json", has_replies).await;
    assert_last_request(fabric, at, lost).await;
    assert_console(console, lost).await;

    let lacks_routes = |it: &Printed| {
        let is_lost =
            |region: &Value| region["route"].is_null() && region["region"] != it.json["region"];
        it.json.is_object() && names(&it.json["regions"], "region", is_lost) == lost_regions
    };
    fabric.until(at, "routes -o json", lacks_routes).await;
    let lists_nodes = |it: &Printed| {
        // Without its broker, a gateway returns its last list with a warning.
        let mut doubtful = names(&it.json["regions"], "region", |list| !list["problem"].is_null());
        doubtful.extend(names(&it.json["unknown"], "region", |_| true));
        let is_connected = |node: &Value| {
            node["state"] == "connected" && !doubtful.contains(node["region"].as_str().unwrap())
        };
        it.code == code
            && doubtful == lost_regions
            && names(&it.json["nodes"], "node", is_connected) == nodes
    };
    fabric.until(at, "nodes -o json", lists_nodes).await;
    let verdict =
        if lost.is_empty() { "goes to".to_owned() } else { format!("lost: {}", lost.join(", ")) };
    fabric
        .until_prints(at, "explain mcollective.broadcast.agent.discovery", code, &[&verdict])
        .await;
    for region in REGIONS {
        let (code, state) = if lost.contains(&region) { (2, "unknown") } else { (0, "connected") };
        for command in ["trace", "explain"] {
            let line = format!("{command} n1.{region}.example.net -o json");
            fabric
                .until(at, &line, |it| it.code == code && it.json["node"]["state"] == state)
                .await;
        }
    }
}

/// Waits until the latest request has a problem in exactly the lost regions, and was delivered to the others.
async fn assert_last_request(fabric: &HubFabric, at: &str, lost: &[&str]) {
    let listed = fabric.run(at, "requests -o json").await;
    let id = listed.json["requests"][0]["request"].as_str().expect(&listed.text);
    let is_right = |it: &Printed| {
        REGIONS.iter().filter(|region| !at.starts_with(*region)).all(|region| {
            let row = it.text.lines().find(|line| line.starts_with(&format!("{region} ")));
            row.is_some_and(|row| {
                let has_problem = !row.trim_end().ends_with(" -");
                if lost.contains(region) {
                    has_problem
                } else {
                    !has_problem && row.contains("delivered")
                }
            })
        })
    };
    fabric.until(at, &format!("requests {id}"), is_right).await;
}

/// Waits until the console marks exactly the lost regions, and warns that their nodes are unknown.
/// No gateway is ever restarted in these tests.
async fn assert_console(console: &Console, lost: &[&str]) {
    for (path, words) in [("/", ": problem"), ("/nodes", ":")] {
        let is_right = |page: &str| {
            let is_named =
                |region: &&str| page.to_lowercase().contains(&format!("region {region}{words}"));
            !page.contains("was restarted")
                && REGIONS.into_iter().filter(is_named).eq(lost.iter().copied())
        };
        until_page(console, path, is_right).await;
    }
}

/// Loads a page of the console until the function accepts it, and returns it.
pub(super) async fn until_page(
    console: &Console,
    path: &str,
    accepts: impl Fn(&str) -> bool,
) -> String {
    let is_right = |page: &String| page.contains("</html>") && accepts(page);
    let shown = wait::until(PATIENCE, async || Some(console.page(path).await).filter(is_right));
    match shown.await {
        Some(page) => page,
        None => panic!("{path}:\n{}", console.page(path).await),
    }
}

/// Returns a field of those entries of a list that the function selects.
fn names(list: &Value, field: &str, selects: impl Fn(&Value) -> bool) -> BTreeSet<String> {
    let entries = list.as_array().into_iter().flatten().filter(|entry| selects(entry));
    entries.map(|entry| entry[field].as_str().unwrap().to_owned()).collect()
}
