//! A job keeps the state of a task until its node reports another one.

use std::fs;
use std::time::Duration;

use antiphon_reach::Absence;
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::{Site, assert_ends};
use crate::machines::{self, NOT_YOURS, changes, machine};
use crate::support::node;

/// A policy's refusal, a task that the node has forgotten, invalid data, and another caller's task.
const REFUSALS: [(u8, &str); 4] =
    [(1, "You are not authorized"), (3, "Task has not been run"), (4, "bad id"), (5, NOT_YOURS)];
/// The failure of Choria's agent if the wrapper has stored no exit code, because a signal has killed the task.
const KILLED: (u8, &str) = (5, "invalid value for Integer()");

#[tokio::test(start_paused = true)]
async fn refusal_in_a_later_run_keeps_the_task_running() {
    for (refusal, option) in REFUSALS.into_iter().zip(["--job x", "--job x", "--job x", ""]) {
        let (site, _) = Site::of_machines(&["a"]).await;
        let line = format!("{} --timeout 5 {option}", site.task());
        machines::with("a", |machine| machine.is_busy = true);
        let job = site.run(&format!("{line} -j"), &[]).await.json()["job"].clone();
        let except = Vec::from_iter(job["file"].as_str().filter(|_| option.is_empty()));
        machines::with("a", |a| (a.is_busy, a.status_refusal) = (false, Some(refusal)));

        let refused = site.run(&line, &except).await;

        assert_ends(&refused, 2, refusal.1);
        assert!(!refused.err.contains("jobs retry"), "{refused:#?}");
        assert_eq!(site.nodes_of(job["name"].as_str().unwrap()).await["running"], json!(["a"]));
        machines::with("a", |machine| machine.status_refusal = None);
        assert_eq!((site.run(&line, &except).await.code(), changes(["a"])), (0, [1]));
    }
}

#[tokio::test(start_paused = true)]
async fn refusal_in_the_first_run_ends_it_without_a_failure() {
    for refusal in REFUSALS {
        let (site, _) = Site::of_machines(&["a"]).await;
        machines::with("a", |machine| machine.status_refusal = Some(refusal));
        for line in [site.task(), site.task() + " --job x"] {
            let ended = timeout(Duration::from_secs(600), site.run(&line, &[])).await.unwrap();
            assert!(ended.code() == 2 && ended.out.contains(refusal.1), "{ended:#?}");
        }
        assert_eq!(site.nodes_of("x").await["running"], json!(["a"]));
    }
}

#[tokio::test(start_paused = true)]
async fn killed_task_is_silent_with_its_message_and_does_not_run_again() {
    for is_killed_later in [false, true] {
        let (site, _) = Site::of_machines(&["a"]).await;
        let line = site.task() + " --job x --timeout 60";
        if is_killed_later {
            machines::with("a", |machine| machine.is_busy = true);
            site.run(&line, &[]).await;
        }
        machines::with("a", |a| (a.is_busy, a.status_refusal) = (false, Some(KILLED)));

        for _ in 0..2 {
            assert_ends(&site.run(&line, &[]).await, 2, "1 silent");
            assert_eq!(site.nodes_of("x").await["silent"], json!(["a"]));
            assert!(site.jobs("show x").await.out.contains(KILLED.1));
        }

        // The job still knows the task, in case the failure passes.
        machines::with("a", |machine| machine.status_refusal = None);
        assert_eq!((site.run(&line, &[]).await.code(), changes(["a"])), (0, [1]));
    }
}

#[tokio::test(start_paused = true)]
async fn node_that_has_lost_a_poll_is_polled_again_soon() {
    for (down_seconds, limit_seconds, expected) in
        [(5, 25, "a disk full"), (150, 190, "a disk full"), (600, 620, "a silent")]
    {
        let (site, _) = Site::of_machines(&["a"]).await;
        machines::with("a", |machine| machine.is_busy = true);
        let reset = async {
            sleep(Duration::from_secs(4)).await;
            site.set_power("a", false);
            sleep(Duration::from_secs(down_seconds)).await;
            machines::with("a", |a| (a.is_busy, a.is_broken) = (false, true));
            site.set_power("a", true);
        };
        let (line, patience) = (site.task(), Duration::from_secs(limit_seconds));

        let (ended, ()) = tokio::join!(timeout(patience, site.run(&line, &[])), reset);

        let ended = ended.unwrap();
        assert!(ended.out.starts_with(expected), "{ended:#?}");
        assert_eq!(changes(["a"]), [1]);
    }
}

#[tokio::test(start_paused = true)]
async fn refusal_that_0_7_0_has_stored_as_a_failure_is_asked_again() {
    let (site, _) = Site::of_machines(&["a"]).await;
    let line = site.task() + " --job x --timeout 5";
    machines::with("a", |machine| machine.is_busy = true);
    site.run(&line, &[]).await;
    let file = site.file_of("x").await;
    let message = json!({"text": "the task was started by another caller", "nodes": ["a"]});
    let records = format!("{}\n{}\n", json!({"failed": ["a"]}), json!({"message": message}));
    let stored = fs::read_to_string(&file).unwrap().replace(r#","revision":"0.12.0""#, "");
    fs::write(&file, stored + &records).unwrap();
    machines::with("a", |machine| machine.is_busy = false);

    assert_eq!((site.run(&line, &[]).await.code(), changes(["a"])), (0, [1]));
}

#[tokio::test(start_paused = true)]
async fn slow_node_has_as_long_as_the_ddl_allows() {
    let (site, _) = Site::of_machines(&["a"]).await;
    let mut broker = site.broker.connect("slow");
    let (delayed, receiver) = mpsc::channel(16);
    let mut events = std::mem::replace(&mut broker.events, receiver);
    tokio::spawn(async move {
        while let Some(event) = events.recv().await {
            if changes(["slow"]) != [0] {
                sleep(Duration::from_secs(45)).await;
            }
            delayed.send(event).await.unwrap();
        }
    });
    node(broker, "slow", machine, &site.log).await;
    site.lists.set(&["slow"], Absence::Silent);

    assert_ends(&site.run(&(site.task() + " --job x"), &[]).await, 0, "2 done");
}

#[tokio::test(start_paused = true)]
async fn failed_task_keeps_its_id() {
    let (site, _) = Site::of_machines(&["a", "b"]).await;
    machines::with("b", |machine| machine.is_broken = true);
    let run = site.run(&(site.task() + " --job x -j"), &[]).await.json();
    let id = run["task_id"].as_str().unwrap();

    assert_eq!(site.nodes_of("x").await["tasks"], json!({id: ["b"]}));
    assert!(site.jobs("show x").await.out.contains(&format!("on b: antiphon tasks status {id}\n")));
}

#[cfg(target_os = "linux")]
#[tokio::test(start_paused = true)]
async fn process_that_waits_for_a_task_is_named() {
    let (site, _) = Site::of_machines(&["a"]).await;
    let line = site.task() + " --job x --timeout 60";
    machines::with("a", |machine| machine.is_busy = true);
    let meanwhile = async {
        sleep(Duration::from_secs(30)).await;
        let second = site.run(&line, &[]).await;
        assert_eq!(second.code(), 2);
        (second.result.unwrap_err().to_string(), site.jobs("show x").await.out)
    };

    let (_, (second, shown)) = tokio::join!(site.run(&line, &[]), meanwhile);

    let process = format!("(process {})", std::process::id());
    assert!(second.contains(&process), "{second}");
    assert!(shown.contains(&process) && !shown.contains("jobs dismiss"), "{shown}");
    assert!(!site.jobs("show x").await.out.contains(&process));
}

#[tokio::test(start_paused = true)]
async fn status_guesses_no_region_for_a_silent_node() {
    let nodes = ["a", "b.far.us", "c.far.us"];
    let (site, _) = Site::of_machines(&nodes).await;
    site.set_power("c.far.us", false);
    let list = site.write("list", &nodes.join("\n"));
    let line = format!("tasks status 45250c07824f5922be68468d08f6b76c --nodes {list}");

    let document = site.run(&format!("{line} -j"), &[]).await.json();

    let regions = [0, 1, 2].map(|index| document["nodes"][index]["region"].as_str().unwrap());
    assert_eq!(regions, ["eu", "us", "*"]);
    assert!(site.run(&line, &[]).await.out.contains("\n?  "));
}

#[tokio::test(start_paused = true)]
async fn playbook_repeats_a_task_without_a_result_only_if_it_retries_silent_nodes() {
    for (refusal, silent, runs) in
        [(None, false, 1), (Some(REFUSALS[0]), false, 1), (None, true, 2)]
    {
        let (site, _) = Site::of_machines(&["a"]).await;
        site.task();
        let retry = format!("{{times: 2, every: 1s, silent: {silent}}}");
        let step =
            format!("{{name: t, on: fleet, task: \"shop::deploy\", timeout: 5m, retry: {retry}}}");
        let modules = site.home.path().display();
        let line = format!("{} --job x --modules {modules}", site.playbook("{}", &step));
        machines::with("a", |a| (a.is_busy, a.status_refusal) = (true, refusal));

        assert_ends(&site.run(&line, &[]).await, 2, "left: 1 silent");

        assert_eq!(changes(["a"]), [runs], "{refusal:?}, {silent}");
    }
}
