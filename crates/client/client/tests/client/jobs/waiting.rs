//! With `--wait`, a node is done only when its Puppet run or its command has succeeded.

mod compile_errors;
mod puppet_logs;

use std::fs;
use std::time::Duration;

use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{Site, Switch, Us};
use crate::grouping::{rows, run_in};
use crate::puppet_nodes::{self, puppet_node, runs, with};
use crate::support::Ended;

const RUN: &str = "req puppet runonce --wait";
pub(super) const NODES: [&str; 4] = ["a", "b", "c.far.us", "d.far.us"];
pub(super) const SECOND: Duration = Duration::from_secs(1);

impl Site {
    pub(super) async fn with_puppet() -> (Self, Switch) {
        puppet_nodes::reset();
        let (site, us) = Self::with_us(Us::Disconnected(0), &[]).await;
        for node in NODES {
            site.start(&[(node, puppet_node)]).await;
        }
        site.lists.set(&NODES, antiphon_reach::Absence::Silent);
        (site, us)
    }

    pub(super) async fn roll_out(&self, options: &str) -> Ended {
        self.run_with_options(&format!("{RUN} {options}")).await
    }

    /// Runs a command line as at a terminal.
    pub(super) async fn watch(&self, line: &str) -> Ended {
        run_in(&mut self.client(&[]).await, line, self.terminal()).await
    }
}

pub(super) fn has_row(ended: &Ended, beginning: &str) -> bool {
    rows(&ended.out).iter().any(|row| row.starts_with(beginning))
}

pub(super) fn start_of(node: &str) -> tokio::time::Instant {
    with(node, |node| node.runs[0].0)
}

#[tokio::test(start_paused = true)]
async fn compile_error_stops_at_the_canary_and_the_advice_finishes_the_job() {
    let (site, _us) = Site::with_puppet().await;
    NODES.iter().for_each(|node| with(node, |node| node.is_broken = true));
    let options = "--batch 1 --stop-at 0 --job deploy";

    let stopped = site.roll_out(options).await;
    let repeated = site.roll_out(options).await;

    assert_eq!((stopped.code(), repeated.code(), runs(NODES)), (2, 2, [1, 0, 0, 0]));
    assert!(stopped.out.contains("Unknown variable: 'prot'"), "{stopped:?}");
    assert!(stopped.err.contains("antiphon jobs retry deploy"), "{stopped:?}");

    NODES.iter().for_each(|node| with(node, |node| node.is_broken = false));
    site.jobs("retry deploy").await;
    let finished = site.roll_out(options).await;

    assert_eq!((finished.code(), runs(NODES)), (0, [2, 1, 1, 1]), "{finished:?}");
    assert!(has_row(&finished, "changed 4 2 2"), "{finished:?}");
    assert_eq!(with("b", |node| node.logs_fetched), 1);
    let stored = fs::read_to_string(site.file_of("deploy").await).unwrap();
    assert!(!format!("{stored}{stopped:?}{finished:?}").contains("s3cret"));
}

#[tokio::test(start_paused = true)]
async fn next_node_starts_while_a_slow_one_is_still_running() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.run_time = 600 * SECOND);

    let ended = site.roll_out("--batch 2 --batch-sleep 30 --stop-at 0").await;

    assert_eq!(ended.code(), 0, "{ended:?}");
    let gap = start_of("d.far.us") - start_of("c.far.us");
    assert!((53..70).contains(&gap.as_secs()), "{gap:?}");
}

#[tokio::test(start_paused = true)]
async fn splay_is_avoided_only_in_batches_and_unless_it_is_requested() {
    for (options, inputs) in [
        ("--batch 4", json!({"force": true})),
        ("--batch 4 splay=true", json!({"splay": true})),
        ("", json!({})),
    ] {
        let (site, _us) = Site::with_puppet().await;
        site.roll_out(options).await;
        assert_eq!(with("a", |node| node.runs[0].1.clone()), inputs, "{options}");
    }
}

#[tokio::test(start_paused = true)]
async fn disabled_node_uses_up_neither_the_limit_nor_stop_at() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.lock = Some("by bob"));
    let options = "--batch 1 --stop-at 0 --job deploy --limit";

    let first = site.roll_out(&format!("{options} 1")).await;
    assert_eq!((first.code(), runs(NODES)), (2, [0, 1, 0, 0]), "{first:?}");
    assert!(has_row(&first, "not run: disabled (by bob) 1"), "{first:?}");
    assert!(first.err.contains("left: 1 with Puppet disabled, 2 missed"), "{first:?}");

    site.roll_out(&format!("{options} 2")).await;
    assert_eq!(runs(NODES), [0, 1, 1, 0]);

    with("a", |node| node.lock = None);
    assert_eq!(site.jobs("retry deploy a").await.code(), 0);
    site.roll_out(&format!("{options} 2")).await;
    assert_eq!(runs(NODES), [0, 1, 1, 0]);
    assert_eq!(site.roll_out(&format!("{options} 4")).await.code(), 0);
}

#[tokio::test(start_paused = true)]
async fn disabled_node_is_replaced_within_the_limit_of_a_command_without_a_job() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.lock = Some(""));

    let ended = site.roll_out("--limit 2").await;

    assert_eq!((ended.code(), runs(NODES)), (2, [0, 1, 1, 0]), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn busy_node_is_asked_again_after_the_others_have_started() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.busy_replies = 2);

    let ended = site.roll_out("--batch 1 --stop-at 0 --job deploy").await;

    assert_eq!((ended.code(), runs(NODES)), (0, [1; 4]), "{ended:?}");
    assert!(start_of("a") > start_of("b"));
}

#[tokio::test(start_paused = true)]
async fn next_run_fetches_the_results_after_a_crash_at_any_time() {
    for milliseconds in (0..60_000).step_by(6700) {
        let (site, _us) = Site::with_puppet().await;
        let options = "--batch 2 --stop-at 0 --job deploy";

        let killed = timeout(Duration::from_millis(milliseconds), site.roll_out(options)).await;
        let ended = site.roll_out(options).await;

        assert!(killed.is_err() || milliseconds > 40_000);
        assert_eq!((ended.code(), runs(NODES)), (0, [1; 4]), "{milliseconds}: {ended:?}");
        assert!(start_of("c.far.us") >= start_of("a") + 23 * SECOND, "{milliseconds}");
    }
}

#[tokio::test(start_paused = true)]
async fn interrupted_command_reports_its_running_nodes_and_blames_none() {
    let (site, _us) = Site::with_puppet().await;
    let mut client = site.client(&[]).await;
    let stop = client.stop.clone();
    let line = format!("{RUN} --batch 2 --stop-at 0 --job deploy");

    let (ended, ()) = tokio::join!(run_in(&mut client, &line, site.environment(&[])), async {
        sleep(10 * SECOND).await;
        stop.cancel();
    });

    assert_eq!((ended.code(), runs(NODES)), (2, [1, 1, 0, 0]));
    assert!(has_row(&ended, "still running 2"), "{ended:?}");
    assert!(!ended.err.contains("--stop-at") && !ended.err.contains("task"), "{}", ended.err);
}

#[tokio::test(start_paused = true)]
async fn node_that_falls_silent_stops_the_job_until_it_reports_its_result() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.silent_for = &["status"]);
    let options = "--batch 1 --stop-at 0 --job deploy";

    let stopped = site.roll_out(options).await;
    assert_eq!((stopped.code(), runs(NODES)), (2, [1, 0, 0, 0]));
    assert!(stopped.out.contains("puppet status got no reply"), "{stopped:?}");
    assert!(stopped.err.contains("ask for the missing results"), "{stopped:?}");

    with("a", |node| node.silent_for = &[]);
    let finished = site.roll_out(options).await;
    assert_eq!((finished.code(), runs(NODES)), (0, [1; 4]), "{finished:?}");
}

#[tokio::test(start_paused = true)]
async fn node_without_a_reply_keeps_its_slot_and_never_gets_the_request_again() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.silent_for = &["runonce"]);
    let options = "--batch 1 --run-timeout 5m --job deploy";

    let first = site.roll_out(options).await;
    let second = site.roll_out(options).await;

    assert_eq!((first.code(), second.code(), runs(NODES)), (2, 2, [1; 4]));
    assert!(start_of("b") - start_of("a") >= 300 * SECOND);
    assert_eq!(site.jobs("show deploy -j").await.json()["job"]["counts"]["silent"], 1);
}

#[tokio::test(start_paused = true)]
async fn nodes_of_a_region_that_is_lost_meanwhile_stay_open() {
    let (site, us) = Site::with_puppet().await;
    let options = "--batch 1 --job deploy";

    let (ended, ()) = tokio::join!(site.roll_out(options), async {
        sleep(10 * SECOND).await;
        us.set(Us::Lost);
    });
    assert_eq!((ended.code(), runs(NODES)), (2, [1, 1, 0, 0]), "{ended:?}");

    us.set(Us::Disconnected(0));
    assert_eq!((site.roll_out(options).await.code(), runs(NODES)), (0, [1; 4]));
}

#[tokio::test(start_paused = true)]
async fn run_without_a_log_is_marked_and_is_unknown_with_strict() {
    let (site, _us) = Site::with_puppet().await;
    NODES.iter().for_each(|node| with(node, |node| node.lacks_log = true));

    let lenient = site.roll_out("").await;
    assert_eq!(lenient.code(), 1);
    assert!(has_row(&lenient, "changed unconfirmed 4"), "{lenient:?}");
    assert_eq!(lenient.err.matches("returned no log").count(), 1);

    let mut client = site.client(&[]).await;
    let line = format!("{RUN} --batch 1 --stop-at 0 --strict");
    let strict = run_in(&mut client, &line, site.environment(&[])).await;
    assert_eq!((strict.code(), runs(NODES)), (2, [2, 1, 1, 1]), "{strict:?}");
}

#[tokio::test(start_paused = true)]
async fn pipe_passes_on_the_nodes_that_are_done_unless_others_are_selected() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.is_broken = true);
    with("b", |node| node.silent_for = &["status"]);
    let passed_on = async |options: &str| {
        let result = site.roll_out(&format!("-j {options}")).await;
        let file = site.write("result.json", &result.out);
        (result, site.run(&format!("find --nodes {file}"), &[]).await.out)
    };

    let (all, done) = Box::pin(passed_on("")).await;
    let (_, failed) = Box::pin(passed_on("--show-if result=failed")).await;
    let (_, without_changes) = Box::pin(passed_on("--show-if changed_resources<2")).await;

    let replies = all.json()["replies"].as_array().unwrap().clone();
    let results: Vec<_> = replies.iter().map(|reply| reply["data"]["result"].clone()).collect();
    assert_eq!(results, ["failed", "unknown", "changed", "changed"]);
    assert_eq!(all.json()["request_stats"]["no_responses"], json!(["b"]));
    assert_eq!((done.as_str(), failed.as_str()), ("c.far.us\nd.far.us\n", "a\n"));
    assert_eq!(without_changes, done);
    assert_eq!(site.roll_out("--senders").await.out, done);
}

#[tokio::test(start_paused = true)]
async fn failed_shell_command_stops_the_job_and_shows_its_output() {
    let (site, _us) = Site::with_puppet().await;
    with("b", |node| node.is_broken = true);

    let ended = site.run_with_options("req shell run command=x --wait --batch 1 --stop-at 0").await;

    assert_eq!((ended.code(), runs(NODES)), (2, [1, 1, 0, 0]));
    assert!(ended.out.contains("exit code 1") && ended.out.contains("no pool"), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn terminal_shows_each_failure_and_mentions_wait_where_it_is_missing() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.is_broken = true);

    let followed = site.watch(&format!("{RUN} --np")).await;
    assert!(followed.err.contains("a: failed: Unknown variable: 'prot'"), "{followed:?}");
    assert!(!followed.err.contains(" --wait"));

    for line in ["req shell start command=x --np", "req puppet runonce --np"] {
        assert_eq!(site.watch(line).await.err.matches("--wait").count(), 1, "{line}");
        sleep(60 * SECOND).await;
        let unwatched = site.run_with_options(line).await;
        assert_eq!((unwatched.code(), unwatched.err.contains("--wait")), (0, false), "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn wait_is_refused_for_other_actions_and_is_part_of_the_job() {
    let (site, _us) = Site::with_puppet().await;
    site.run_with_options("req puppet runonce --job plain --limit 1").await;

    for (line, expected) in [
        ("req puppet status --wait", "only with puppet runonce, shell run and shell start"),
        (
            "req shell run command=x --wait --start-timeout 1m",
            "--start-timeout: applies only to Puppet",
        ),
        ("req puppet runonce --job plain --wait", "not \"req puppet runonce --wait\""),
    ] {
        let ended = site.run_with_options(line).await;
        let error = antiphon_client::one_line(ended.result.as_ref().unwrap_err());
        assert!(ended.code() == 64 && error.contains(expected), "{line}: {error}");
    }
    assert_eq!(runs(NODES), [1, 0, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn canary_that_is_disabled_after_its_failure_keeps_its_place_within_the_limit() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.is_broken = true);
    site.roll_out("--job deploy --limit 1").await;

    with("a", |node| node.lock = Some("broken"));
    site.jobs("retry deploy").await;
    for _ in 0..2 {
        site.roll_out("--job deploy --limit 1").await;
    }

    assert_eq!(runs(NODES), [1, 0, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn retry_of_silent_nodes_leaves_runs_in_progress_alone() {
    let (site, _us) = Site::with_puppet().await;
    timeout(10 * SECOND, site.roll_out("--batch 2 --job deploy")).await.unwrap_err();

    site.jobs("retry deploy --silent").await;
    let ended = site.roll_out("--batch 2 --job deploy").await;

    assert_eq!((ended.code(), runs(NODES)), (0, [1; 4]), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn offline_node_of_a_list_takes_no_slot() {
    let (site, _us) = Site::with_puppet().await;
    let list = site.write("nodes.txt", "0ffline\na\n");
    let begun = tokio::time::Instant::now();

    let ended = site.roll_out(&format!("--batch 1 --nodes {list}")).await;

    assert_eq!((ended.code(), runs(NODES)), (2, [1, 0, 0, 0]), "{ended:?}");
    assert!(start_of("a") - begun < 60 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn impossible_result_is_refused_before_any_run() {
    let (site, _us) = Site::with_puppet().await;
    for word in ["failure", "succeeded"] {
        let ended = site.roll_out(&format!("--show-if result={word}")).await;
        super::assert_refused(&ended, 64, "the results are changed, unchanged, pending, failed");
    }
    assert_eq!(runs(NODES), [0; 4]);
}

#[tokio::test(start_paused = true)]
async fn batch_is_a_share_of_the_whole_job() {
    let (site, _us) = Site::with_puppet().await;
    site.roll_out("--job deploy --limit 1").await;

    let ended = site.roll_out("--job deploy --batch 50%").await;

    assert_eq!(ended.code(), 0, "{ended:?}");
    assert!(start_of("c.far.us") - start_of("b") < SECOND);
    assert!(start_of("d.far.us") - start_of("b") > 20 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn small_share_is_a_batch_of_one_node_also_without_wait() {
    let (site, _us) = Site::with_puppet().await;

    let ended = site.run_with_options("req puppet runonce --batch 1% --batch-sleep 5").await;

    assert_eq!(ended.code(), 0, "{ended:?}");
    assert!(start_of("d.far.us") - start_of("a") >= 15 * SECOND);
}
