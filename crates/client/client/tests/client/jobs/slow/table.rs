//! The exit code and the messages of each command, for each kind of job and each kind of gap.
//!
//! `tests/golden/outcomes.txt` has the table. `UPDATE=1` writes it again; review the difference.

use std::fmt::Write as _;
use std::sync::LazyLock;
use std::time::Duration;

use antiphon_reach::Absence;
use regex::Regex;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::golden::compare;
use crate::jobs::{Site, Switch, Us};
use crate::nodes::{failing, silent};
use crate::support::{Ended, ok};

const SEARCHES: [&str; 3] = ["ping", "find", "facts os"];
const ACTIONS: [&str; 3] = ["req", "tasks", "playbook"];
const STEP: &str = "{name: disable, on: fleet, action: puppet.disable}";

/// The parts of messages that differ between runs.
static VARIABLE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"20\d\d-[\d:T-]+Z|\b[0-9a-f]{32}\b|\S*/\S+\.job|, \S+ ago|roll-[0-9a-f]{6}")
        .unwrap()
});

/// The part of the fleet that a command cannot serve.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Gap {
    None,
    NodeDown,
    NodeFails,
    NodeSilent,
    NoNodes,
    RegionLost,
    RegionAllowed,
    SiteAway,
    NoList,
    NoGateway,
    LostBetweenBatches,
}

const GAPS: [Gap; 11] = [
    Gap::None,
    Gap::NodeDown,
    Gap::NodeFails,
    Gap::NodeSilent,
    Gap::NoNodes,
    Gap::RegionLost,
    Gap::RegionAllowed,
    Gap::SiteAway,
    Gap::NoList,
    Gap::NoGateway,
    Gap::LostBetweenBatches,
];

/// Simulates a node that succeeds in everything, unless its name is `bad` or `mute`.
fn member(identity: &str, body: &Value) -> Vec<String> {
    match (identity, body["action"].as_str()) {
        (_, None) => silent(identity, body),
        (_, Some("ping" | "download")) => vec![ok(body, json!({"downloads": 0}))],
        ("bad", Some("task_status")) => {
            vec![ok(body, json!({"completed": true, "stdout": r#"{"_error": "no luck"}"#}))]
        }
        ("bad", Some(_)) => failing(identity, body),
        ("mute", Some(_)) => Vec::new(),
        (_, Some(_)) => vec![ok(body, json!({"completed": true, "stdout": "{}"}))],
    }
}

async fn site_with(gap: Gap) -> (Site, Option<Switch>) {
    let (nodes, us): (&[_], _) = match gap {
        Gap::NoGateway => {
            let site = Site::empty();
            site.start(&[("a", member)]).await;
            return (site, None);
        }
        Gap::None | Gap::NodeDown | Gap::NoList => (&["a", "b.far.us"], Us::Disconnected(0)),
        Gap::NodeFails => (&["a", "b.far.us", "bad"], Us::Disconnected(0)),
        Gap::NodeSilent => (&["a", "b.far.us", "mute"], Us::Disconnected(0)),
        Gap::NoNodes => (&[], Us::Disconnected(0)),
        Gap::RegionLost | Gap::RegionAllowed => (&["a"], Us::Lost),
        Gap::SiteAway => (&["a"], Us::Away),
        Gap::LostBetweenBatches => (&["a", "b.far.us", "c", "d"], Us::Disconnected(0)),
    };
    let (site, switch) = Site::with_us(us, &[]).await;
    for node in nodes {
        site.start(&[(node, member)]).await;
    }
    site.lists.set(nodes, Absence::Silent);
    if gap == Gap::NodeDown {
        site.lists.set(&["down"], Absence::Disconnected);
    } else if gap == Gap::NoList {
        site.lists.forget("b.far.us");
    }
    (site, Some(switch))
}

fn line_of(command: &str, options: &str, gap: Gap, site: &Site) -> String {
    let start = match command {
        "req" => "req puppet disable".to_owned(),
        "tasks" => site.task(),
        "playbook" => site.playbook("{}", STEP),
        search => search.to_owned(),
    };
    let further = if gap == Gap::RegionAllowed {
        "--allow-missing-regions us"
    } else if gap == Gap::LostBetweenBatches {
        "--batch 1 --batch-sleep 20"
    } else {
        ""
    };
    format!("{start} {options} {further}")
}

fn record(table: &mut String, title: &str, ended: &Ended) {
    let results = ended.out.lines().count();
    writeln!(table, "{title}: exit code {}, {results} lines of results", ended.code()).unwrap();
    for line in ended.err.lines() {
        writeln!(table, "    {}", VARIABLE.replace_all(line, "…")).unwrap();
    }
}

/// Runs a command, and then an action once more in the way that continues its job.
async fn run_case(table: &mut String, command: &str, options: &str, gap: Gap) {
    let (site, us) = site_with(gap).await;
    let line = line_of(command, options, gap, &site);
    let lose_us = async {
        if let (Gap::LostBetweenBatches, Some(us)) = (gap, &us) {
            sleep(Duration::from_secs(15)).await;
            us.set(Us::Lost);
            // The region is back before the last batch, so the gateways report no gap at the end.
            sleep(Duration::from_secs(30)).await;
            us.set(Us::Disconnected(0));
        }
    };
    let (first, ()) = tokio::join!(site.run(&line, &[]), lose_us);
    record(table, format!("{gap:?} | {command} {options}").trim_end(), &first);
    if options.contains("--job") {
        record(table, "  again", &site.run(&line, &[]).await);
    } else if let Some(file) = site.jobs("-j").await.json()["jobs"][0]["file"].as_str() {
        record(table, "  with --except", &site.run(&line, &[file]).await);
    }
}

#[tokio::test(start_paused = true)]
async fn exit_codes_and_messages_match_the_table() {
    let mut table = String::new();
    for gap in GAPS {
        for command in SEARCHES.into_iter().chain(ACTIONS) {
            if gap == Gap::LostBetweenBatches && !["req", "tasks"].contains(&command) {
                continue;
            }
            let options = ["", "--strict", "--job x", "--strict --job x"];
            for options in options.iter().take(if ACTIONS.contains(&command) { 4 } else { 2 }) {
                Box::pin(run_case(&mut table, command, options, gap)).await;
            }
        }
        table.push('\n');
    }
    compare("outcomes.txt", &table);
}
