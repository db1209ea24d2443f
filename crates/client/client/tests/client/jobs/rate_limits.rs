//! A gateway's rate limit slows a command down, and leaves at most one group of nodes silent.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde_json::json;
use tokio::time::Instant;

use super::*;
use crate::support::ok;

const NODES: usize = 330;
const GROUP: usize = 100;
/// The burst is enough for the first ping, and for the start of one and a half groups.
const BURST: u32 = 480;
const INTERVAL: Duration = Duration::from_millis(50);

/// The token bucket between the client and the nodes, and what has passed it.
#[derive(Default)]
struct Limit {
    full_at: Option<Instant>,
    /// True if it has refused a message since the last question to the gateway.
    has_refused: bool,
    runs: BTreeMap<String, usize>,
}

thread_local! {
    static LIMIT: RefCell<Limit> = RefCell::default();
}

fn behind_limit(identity: &str, body: &Value) -> Vec<String> {
    LIMIT.with_borrow_mut(|limit| {
        let now = Instant::now();
        let full_at = limit.full_at.unwrap_or(now).max(now) + INTERVAL;
        if full_at > now + INTERVAL * BURST {
            limit.has_refused = true;
            return Vec::new();
        }
        limit.full_at = Some(full_at);
        if body["action"] == "run" {
            *limit.runs.entry(identity.to_owned()).or_default() += 1;
        }
        vec![ok(body, json!({"exitcode": 0, "stdout": "", "stderr": "", "success": true}))]
    })
}

async fn run_behind_limit(options: &str) {
    LIMIT.take();
    let site = Site::empty();
    gateway(&site.broker, "eu-1", |answer, _| {
        answer.carried = u64::MAX;
        answer.regions.remove("ap");
        if LIMIT.with_borrow_mut(|limit| std::mem::take(&mut limit.has_refused)) {
            let refused = Delivery::Dropped("rate-limited".to_owned());
            answer.regions.get_mut("us").unwrap().delivery = Some(refused);
        }
    })
    .await;
    let names: Vec<&'static str> = (0..NODES).map(|it| &*format!("n{it}.far.us").leak()).collect();
    for name in &names {
        site.start(&[(name, behind_limit)]).await;
    }
    let list = site.write("list", &names.join("\n"));

    let line = format!("req shell run command=true --job all --nodes {list} {options}");
    let ended = site.run(&line, &[]).await;

    let nodes = site.nodes_of("all").await;
    let [done, silent] = ["done", "silent"].map(|state| nodes[state].as_array().unwrap().len());
    assert!(
        done + silent == NODES && silent <= GROUP,
        "{done} done, {silent} silent: {}",
        ended.err
    );
    assert_eq!(LIMIT.take().runs.into_values().collect::<Vec<_>>(), vec![1; done]);
    assert_eq!(
        ended.err.matches("rate limit has refused requests to us").count(),
        1,
        "{}",
        ended.err
    );
}

#[tokio::test(start_paused = true)]
async fn rollout_continues_at_the_pace_of_a_rate_limit() {
    run_behind_limit("--wait timeout=5").await;
}

#[tokio::test(start_paused = true)]
async fn request_continues_at_the_pace_of_a_rate_limit() {
    run_behind_limit("").await;
}
