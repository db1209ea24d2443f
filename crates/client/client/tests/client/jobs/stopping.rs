//! A rollout follows its work, and stops by itself if most nodes fail.

use std::fs;

use serde_json::{Value, json};

use super::{Site, Us, assert_ends, assert_refused};
use crate::machines::{self, changes};
use crate::puppet_nodes::{self, puppet_node, runs, with};
use crate::support::Ended;

const NODES: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
const RUN: &str = "req shell run command=upgrade";

impl Site {
    /// Returns a site in which the work fails on the nodes with these letters.
    async fn broken_on(letters: &str) -> Self {
        puppet_nodes::reset();
        let (site, _) = Self::with_us(Us::Disconnected(0), &[]).await;
        for name in NODES {
            site.start(&[(name, puppet_node)]).await;
            with(name, |node| node.is_broken = letters.contains(name));
        }
        site.lists.set(&NODES, antiphon_reach::Absence::Silent);
        site
    }
}

fn started() -> usize {
    runs(NODES).iter().sum()
}

/// Returns the options with which the closing lines offer to continue.
fn continuation(ended: &Ended) -> &str {
    ended.err.lines().find(|line| line.ends_with("--stop-at 100%")).unwrap()
}

#[tokio::test(start_paused = true)]
async fn batches_stop_once_most_nodes_have_failed() {
    for (broken, batch, expected) in [
        ("abcdefgh", "1", 3),
        ("abcdefgh", "2", 4),
        ("abcdefgh", "50%", 4),
        ("abc", "4", 8),
        ("ab", "1", 8),
        ("defgh", "1", 7),
        ("bdfh", "1", 8),
    ] {
        let site = Site::broken_on(broken).await;

        let ended = site.run_with_options(&format!("{RUN} --batch {batch}")).await;

        assert_eq!((ended.code(), started()), (2, expected), "{broken} {batch}: {ended:#?}");
        assert_eq!(ended.err.contains("--stop-at 100%"), expected < 8, "{ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn printed_options_continue_a_stopped_rollout_without_repeating_a_node() {
    for action in [RUN, "req puppet runonce --wait", "req shell start command=upgrade --wait"] {
        for (options, all) in [("", 8), ("--job x", 8), ("--limit 5", 5)] {
            let site = Site::broken_on("abcdefgh").await;
            let line = format!("{action} --batch 1 {options}");

            let stopped = site.run_with_options(&line).await;
            assert_eq!((stopped.code(), started()), (2, 3), "{stopped:#?}");
            let again = format!("{line} {}", continuation(&stopped).replace("--stop-at 100%", ""));
            assert_eq!((site.run_with_options(&again).await.code(), started()), (2, 3), "{again}");
            let rest = site.run_with_options(&format!("{line} {}", continuation(&stopped))).await;

            assert_eq!((started(), runs(NODES).iter().max()), (all, Some(&1)), "{rest:#?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn rerun_counts_the_failures_and_successes_of_earlier_runs() {
    let site = Site::broken_on("cdefgh").await;

    for (limit, expected) in [(2, 2), (4, 4), (8, 5), (8, 5)] {
        let ended =
            site.run_with_options(&format!("{RUN} --batch 1 --job x --limit {limit}")).await;
        assert_eq!(started(), expected, "{ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn failures_that_an_older_release_has_stored_do_not_stop_its_job() {
    let site = Site::broken_on("abcd").await;
    let line = format!("{RUN} --wait --batch 1 --job old");
    site.run_with_options(&format!("{line} --limit 4 --stop-at 100%")).await;
    let file = site.file_of("old").await;
    let stored = fs::read_to_string(&file).unwrap();
    fs::write(file, stored.replace(r#","revision":"0.12.0""#, "")).unwrap();

    let ended = site.run_with_options(&line).await;

    assert_eq!((ended.code(), runs(NODES)), (2, [1; 8]), "{ended:#?}");
}

#[tokio::test(start_paused = true)]
async fn tasks_stop_but_noop_runs_and_questions_do_not() {
    let (site, _us) = Site::of_machines(&NODES).await;
    NODES.iter().for_each(|name| machines::with(name, |machine| machine.is_broken = true));
    let ended = site.run_with_options(&format!("{} --batch 1", site.task())).await;
    assert_eq!(changes(NODES), [1, 1, 1, 0, 0, 0, 0, 0], "{ended:#?}");
    assert!(continuation(&ended).contains("--except"));

    for line in
        ["req puppet runonce noop=true --wait", "req shell run command=x --show-if exitcode=0"]
    {
        let site = Site::broken_on("abcdefgh").await;
        let ended = site.run_with_options(&format!("{line} --batch 1")).await;
        assert_eq!(started(), 8, "{ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn service_that_runs_already_does_not_stop_the_batches() {
    fn running(identity: &str, body: &Value) -> Vec<String> {
        if body == "ping" {
            return puppet_node(identity, body);
        }
        let message = "Could not start 'shop': Service is already running";
        vec![
            json!({"statuscode": 1, "statusmsg": message, "data": {"status": "running"}})
                .to_string(),
        ]
    }
    let (site, _us) = Site::with_us(Us::Disconnected(0), &[]).await;
    for name in NODES {
        site.start(&[(name, running)]).await;
    }

    let ended = site.run_with_options("req service start service=shop --batch 1 -j").await;

    assert_eq!(ended.json()["replies"].as_array().unwrap().len(), 8, "{ended:#?}");
}

#[tokio::test(start_paused = true)]
async fn job_that_began_without_wait_continues_without_it() {
    let site = Site::broken_on("abcdefgh").await;
    site.run_with_options("req puppet runonce --job old --limit 2").await;
    let file = site.file_of("old").await;

    let waiting = site.run_with_options("req puppet runonce --job old --wait").await;
    let by_name = site.run_with_options("req puppet runonce --job old --limit 4 --stop-at 0").await;
    let by_file =
        site.run_with_options(&format!("req puppet runonce --except {file} --stop-at 0")).await;

    assert_refused(&waiting, 64, "its action is");
    assert_ends(&by_name, 1, "--stop-at cannot see");
    assert_ends(&by_file, 0, "--stop-at cannot see");
    assert_eq!(runs(NODES), [1; 8]);
}

#[tokio::test(start_paused = true)]
async fn job_that_stop_at_has_made_wait_continues_with_it() {
    let site = Site::broken_on("h").await;
    let line = "req puppet runonce --job new --run-timeout 5m";
    site.run_with_options(&format!("{line} --limit 2 --stop-at 0")).await;

    let ended = site.run_with_options(line).await;

    assert_eq!((ended.code(), runs(NODES)), (2, [1; 8]), "{ended:#?}");
    assert_eq!(site.nodes_of("new").await["failed"], json!(["h"]));
    let plain = site.run_with_options("req puppet runonce --run-timeout 5m").await;
    assert_refused(&plain, 64, "--wait");
}

#[tokio::test(start_paused = true)]
async fn terminal_advises_a_retry_instead_of_spreading_the_failure() {
    for job in ["", "--job change"] {
        let (site, _us) = Site::with_puppet().await;
        for node in super::waiting::NODES {
            crate::puppet_nodes::with(node, |node| node.is_broken = true);
        }

        let ended = site.watch(&format!("req shell run command=x --batch 1 --np {job}")).await;

        assert!(ended.err.contains("jobs retry") && !ended.err.contains("100%"), "{ended:#?}");
    }
}
