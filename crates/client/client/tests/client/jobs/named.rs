//! `--job` acts once on each node, and `antiphon jobs` shows what is left.

use std::fs;
use std::time::Duration;

use serde_json::{Value, json};

use super::{Site, Us, assert_ends, assert_refused};
use crate::nodes::{failing, silent};
use crate::support::{good, ok};

const FREEZE: &str = "req puppet disable message=hush --job freeze";

#[tokio::test(start_paused = true)]
async fn same_line_exits_with_zero_only_when_all_have_acted() {
    let (site, us) = Site::with_us(Us::Lost, &[("a", good)]).await;
    let line = format!("{FREEZE} -C web");

    assert_ends(&site.run(&line, &[]).await, 2, "Created job freeze");
    let allowed = site.run(&format!("{line} --allow-missing-regions us"), &[]).await;
    assert_ends(&allowed, 1, "Continuing job freeze, which alice as root started at 20");
    us.set(Us::Away);
    assert_ends(&site.run(&line, &[]).await, 1, "1 done in eu; left: us not reached");

    site.start(&[("b.far.us", good), ("built-later", good)]).await;
    us.set(Us::Disconnected(1));
    assert_ends(&site.run(&line, &[]).await, 1, "2 done in eu, us; left: 1 unnamed node in us");
    site.start(&[("c.far.us", good)]).await;
    us.set(Us::Disconnected(0));
    assert_ends(&site.run(&line, &[]).await, 0, "Job freeze was finished at 20");
    assert_eq!(site.acted(), ["a", "b.far.us", "c.far.us"]);

    let messages = site.log.lock().unwrap().len();
    let again = site.run(&format!("{line} -j"), &[]).await;
    assert_ends(&again, 0, "Job freeze was finished at 20");
    assert_ends(&again, 0, "Nothing was sent, because this job is already finished. To run the");
    assert_eq!(site.log.lock().unwrap().len(), messages, "not even a discovery");
    let job = &again.json()["job"];
    assert_eq!((&job["name"], &job["counts"]["done"]), (&json!("freeze"), &json!(3)));
    assert!(!fs::read_to_string(job["file"].as_str().unwrap()).unwrap().contains("hush"));
}

#[tokio::test(start_paused = true)]
async fn named_node_that_is_down_is_asked_when_it_returns() {
    let (site, _) = Site::with_us(Us::Disconnected(0), &[("a", good)]).await;
    let line = format!("{FREEZE} -I a -I b");

    assert_ends(&site.run(&line, &[]).await, 1, "left: 1 missed");
    assert_ends(&site.run(&line, &[]).await, 1, "has not been sent to these nodes yet: b\n");
    site.start(&[("b", good)]).await;

    assert_eq!(site.run(&line, &[]).await.code(), 0);
    assert_eq!(site.acted(), ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn other_work_is_refused_with_the_difference() {
    let (site, _) = Site::with_us(Us::Lost, &[("a", good)]).await;
    site.run(&format!("{FREEZE} -F role=web"), &[]).await;
    let list = site.write("list", "a\n");
    for (line, text) in [
        ("req puppet enable --job freeze -F role=web", "action is \"req puppet disable\", not"),
        ("req puppet disable --job freeze -F role=web", "different inputs"),
        (FREEZE, "it selects -F role=web in mcollective, not all nodes in mcollective"),
        (&format!("{FREEZE} -F role=web -C nginx"), "not -C nginx -F role=web"),
        (&format!("{FREEZE} -F role=web -T eu"), "not -F role=web in eu"),
        (&format!("{FREEZE} -F role=web --nodes {list}"), "a list of 1 node"),
        ("req puppet disable --job other --reply-to x", "--reply-to"),
        ("req puppet disable --job freeze.job", "its job is called freeze"),
        ("req puppet disable --job ../other", "is not a valid job name"),
        ("req puppet disable --job req-puppet-disable.0123abcd", "there is no job"),
    ] {
        assert_refused(&site.run(line, &[]).await, 64, text);
    }
    assert_eq!(site.run(&format!("{FREEZE} -W role==web --batch 2"), &[]).await.code(), 2);
    assert_eq!(site.jobs("-j").await.json()["jobs"].as_array().unwrap().len(), 1);
    assert_eq!(site.acted(), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn job_that_cannot_be_stored_asks_no_node() {
    let (site, _) = Site::with_us(Us::Disconnected(0), &[("a", good)]).await;
    site.write(".local", "not a directory");
    assert_refused(&site.run(FREEZE, &[]).await, 64, "cannot ");
    assert!(site.log.lock().unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn filter_without_nodes_finishes_no_job() {
    let (site, _) = Site::with_us(Us::Disconnected(0), &[]).await;
    for _ in 0..2 {
        assert_refused(&site.run(&format!("{FREEZE} -C typo"), &[]).await, 3, "did not discover");
    }
    assert_eq!(site.jobs("-j").await.json()["jobs"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn failed_and_silent_nodes_are_asked_once_more_only_on_request() {
    let nodes = [("a", good as _), ("b", failing as _), ("mute", silent as _)];
    let (site, _) = Site::with_us(Us::Disconnected(0), &nodes).await;
    assert_eq!(site.run(FREEZE, &[]).await.code(), 2);
    assert_ends(
        &site.run(FREEZE, &[]).await,
        2,
        "have failed and will not get the request again: b\n",
    );
    let shown = site.jobs("show freeze -j").await.json();
    assert_eq!(
        (&shown["nodes"]["failed"], &shown["nodes"]["silent"]),
        (&json!(["b"]), &json!(["mute"]))
    );

    assert_ends(&site.jobs("retry freeze").await, 0, "sends the request again to 1 node");
    site.run(FREEZE, &[]).await;
    site.run(FREEZE, &[]).await;
    assert_eq!(site.acted(), ["a", "b", "b", "mute"]);

    assert_refused(&site.jobs("retry freeze --silent").await, 64, "may still be on its way");
    let file = shown["job"]["file"].as_str().unwrap();
    fs::write(file, fs::read_to_string(file).unwrap().replace("expire_ms\":1", "expire_ms\":"))
        .unwrap();
    assert_eq!(site.jobs("retry freeze --silent").await.code(), 0);
    assert_eq!(site.run(FREEZE, &[]).await.code(), 2);
    assert_eq!(site.acted(), ["a", "b", "b", "mute", "mute"]);

    assert_ends(&site.run(FREEZE, &[&site.write("gone", "b\nmute\n")]).await, 0, "was finished");
    assert_eq!(site.run(FREEZE, &[]).await.code(), 0);
}

#[tokio::test(start_paused = true)]
async fn unnamed_job_is_listed_continued_by_its_name_and_forgotten() {
    let (site, us) = Site::with_us(Us::Lost, &[("a", good)]).await;
    let line = "req puppet disable -C web";
    let name = site.run(&format!("{line} -j"), &[]).await.json()["job"]["name"].clone();
    let name = name.as_str().unwrap();

    let table = site.jobs("").await.out;
    let row = table.lines().nth(1).unwrap();
    for cell in [name, "req puppet disable", "-C web in", "alice as root", "us not reached"] {
        assert!(row.contains(cell), "{table}");
    }

    site.start(&[("b.far.us", good)]).await;
    us.set(Us::Disconnected(0));
    assert_eq!(site.run(&format!("{line} --job {name}"), &[]).await.code(), 0);
    assert!(site.jobs(&format!("show {name}")).await.out.contains("done: 2\n  a\n  b.far.us\n"));
    assert_eq!(site.jobs(&format!("forget {name}")).await.code(), 0);
    assert_refused(&site.run(&format!("{line} --job {name}"), &[]).await, 64, "there is no job");
    assert_eq!(site.acted(), ["a", "b.far.us"]);
}

/// Simulates a node on which a task succeeds, fails or goes on, depending on its name.
fn task(identity: &str, body: &Value) -> Vec<String> {
    let data = match body["action"].as_str() {
        Some("download") => json!({"downloads": 0}),
        Some("task_status") if identity == "bad" => {
            json!({"completed": true, "stdout": r#"{"_error": "disk full"}"#})
        }
        Some("task_status") => json!({"completed": identity != "busy", "stdout": "{}"}),
        Some(_) => json!({}),
        None => return silent(identity, body),
    };
    vec![ok(body, data)]
}

#[tokio::test(start_paused = true)]
async fn task_is_done_only_where_it_has_succeeded() {
    let nodes =
        [("a.far.us", task as _), ("bad", task as _), ("busy", task as _), ("c.far.us", task as _)];
    let (site, us) = Site::with_us(Us::Disconnected(0), &nodes).await;
    let line = task_line(&site);
    let lose_us = async {
        tokio::time::sleep(Duration::from_secs(5)).await;
        us.set(Us::Lost);
    };

    let (first, ()) = tokio::join!(site.run(&line, &[]), lose_us);
    assert_ends(&first, 2, "1 done in us; left: 1 failed, 1 running, 1 missed");

    us.set(Us::Disconnected(0));
    assert_ends(&site.run(&line, &[]).await, 2, "2 done in us; left: 1 failed, 1 running\n");
}

#[tokio::test(start_paused = true)]
async fn failed_download_is_a_problem_but_the_node_stays_askable() {
    let (site, _) = Site::with_us(Us::Disconnected(0), &[("a", task), ("b", failing)]).await;
    assert_ends(&site.run(&task_line(&site), &[]).await, 2, "1 done in eu; left: 1 missed");
}

/// Returns the command that runs a task as a job.
fn task_line(site: &Site) -> String {
    format!("{} --job x --batch 1 --timeout 9", site.task())
}
