//! `--stop-at` and `--limit` keep a bad change from spreading, however often its line is repeated.

use serde_json::json;

use super::{Site, assert_ends, assert_refused, offered};
use crate::machines::{self, changes};
use crate::nodes::failing;

const NODES: [&str; 4] = ["a", "b", "c", "d.far.us"];
const REQ: &str = "req puppet disable";

fn set_broken(is_broken: bool) {
    NODES.iter().for_each(|node| machines::with(node, |machine| machine.is_broken = is_broken));
}

#[tokio::test(start_paused = true)]
async fn bad_change_reaches_one_node_until_it_is_retried() {
    for is_task in [false, true] {
        let (site, _) = Site::of_machines(&NODES).await;
        let command = if is_task { site.task() } else { REQ.to_owned() };
        let line = format!("{command} --job x --batch 1 --stop-at 0");
        set_broken(true);
        for _ in 0..2 {
            assert_ends(&site.run(&line, &[]).await, 2, "--stop-at does not allow 1 node to fail");
        }
        let first = changes(NODES);
        assert_eq!(first.iter().sum::<usize>(), 1);

        // A retry without a repair stops at the same node.
        site.jobs("retry x").await;
        assert_eq!(site.run(&line, &[]).await.code(), 2);
        assert_eq!(changes(NODES), first.map(|count| 2 * count));

        set_broken(false);
        site.jobs("retry x").await;
        assert_ends(&site.run(&line, &[]).await, 0, "4 done in eu, us");
        assert_eq!(changes(NODES), first.map(|count| 2 * count + 1));
    }
}

#[tokio::test(start_paused = true)]
async fn stop_at_counts_silent_nodes_and_spares_returning_ones() {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = format!("{REQ} --job x --stop-at 1");
    site.set_power("c", false);
    machines::with("a", |machine| machine.is_broken = true);
    // It answers only the discovery.
    machines::with("b", |machine| machine.answers_left = Some(1));
    assert_ends(&site.run(&line, &[]).await, 2, "left: 1 failed, 1 silent, 1 missed");

    site.set_power("c", true);
    assert_eq!((site.run(&line, &[]).await.code(), changes(["c"])), (2, [0]));

    site.jobs("dismiss x b").await;
    assert_eq!((site.run(&line, &[]).await.code(), changes(["c"])), (2, [1]));
}

#[tokio::test(start_paused = true)]
async fn stop_at_without_a_name_leaves_the_rest_to_a_later_command() {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = format!("{REQ} -j --batch 1 --stop-at 25%");
    set_broken(true);

    let first = site.run(&line, &[]).await;
    assert_ends(&first, 2, "--stop-at does not allow 2 nodes to fail");
    let stats = &first.json()["request_stats"];
    assert_eq!((&stats["discovered"], stats["no_responses"][0].as_str()), (&json!(2), None));

    set_broken(false);
    assert_eq!(site.run(&line, &[&offered(&first).unwrap()]).await.code(), 0);
    assert_eq!(changes(NODES), [1; 4]);
}

#[tokio::test(start_paused = true)]
async fn stop_at_that_could_stop_nothing_is_refused() {
    let (site, _) = Site::of_machines(&NODES).await;
    for (options, text) in [
        ("--stop-at 0", "--stop-at needs --batch or --job"),
        ("--stop-at 0 --batch 0", "--stop-at needs --batch or --job"),
        ("--stop-at few --job x", "--stop-at: \"few\" is not a count"),
        ("--stop-at 0 --batch 1 --reply-to x", "--stop-at: with --reply-to"),
    ] {
        assert_refused(&site.run(&format!("{REQ} {options}"), &[]).await, 64, text);
    }
    assert_eq!((changes(NODES), site.jobs("-j").await.json()["jobs"].clone()), ([0; 4], json!([])));
}

#[tokio::test(start_paused = true)]
async fn limit_counts_the_nodes_of_all_runs() {
    for is_task in [false, true] {
        let (site, _) = Site::of_machines(&NODES).await;
        let command = if is_task { site.task() } else { REQ.to_owned() };
        let run = async |limit: &str| site.run(&format!("{command} --job x {limit}"), &[]).await;
        machines::with("a", |machine| machine.is_broken = true);
        assert_eq!((run("--limit 1").await.code(), changes(NODES)), (2, [1, 0, 0, 0]));

        set_broken(false);
        site.jobs("retry x").await;
        for _ in 0..2 {
            assert_ends(&run("--limit 1").await, 1, "has reached its --limit");
            assert_eq!(changes(NODES), [2, 0, 0, 0]);
        }
        for _ in 0..2 {
            assert_eq!((run("--limit 50%").await.code(), changes(NODES)), (1, [2, 1, 0, 0]));
        }
        assert_eq!((run("").await.code(), changes(NODES)), (0, [2, 1, 1, 1]));
    }
}

#[tokio::test(start_paused = true)]
async fn canary_is_not_spent_on_a_listed_node_that_is_off() {
    let (site, _) = Site::of_machines(&NODES).await;
    site.set_power("a", false);
    let line = format!("{REQ} --job x --limit 1 --nodes {}", site.write("list", "a\nb\nc\n"));
    assert_eq!((site.run(&line, &[]).await.code(), changes(NODES)), (1, [0, 1, 0, 0]));
}

#[tokio::test(start_paused = true)]
async fn job_that_began_with_a_limit_and_no_name_is_not_widened() {
    let (site, _) = Site::of_machines(&NODES).await;
    let job = site.run(&format!("{REQ} --limit 50% -j"), &[]).await.json()["job"].clone();
    let named = format!("{REQ} --job {}", job["name"].as_str().unwrap());

    for limit in ["", "--limit 3"] {
        assert_refused(&site.run(&format!("{named} {limit}"), &[]).await, 64, "--limit 50%");
    }
    assert_eq!(site.run(&format!("{named} --limit 50%"), &[]).await.code(), 0);
    assert_eq!(changes(NODES), [1, 1, 0, 0]);

    site.run(&format!("{REQ} --limit 1"), &[job["file"].as_str().unwrap()]).await;
    assert_eq!(changes(NODES), [1, 1, 1, 0]);
}

#[tokio::test(start_paused = true)]
async fn file_of_a_named_job_stays_stopped() {
    let (site, _) = Site::of_machines(&NODES).await;
    set_broken(true);
    let first = site.run(&format!("{REQ} -j --job x --limit 1 --stop-at 0"), &[]).await.json();

    let by_file =
        site.run(&format!("{REQ} --stop-at 0"), &[first["job"]["file"].as_str().unwrap()]).await;

    assert_ends(&by_file, 2, "--stop-at does not allow 1 node");
    assert_eq!(changes(NODES), [1, 0, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn task_that_outlasts_its_timeout_stops_the_job_until_it_has_succeeded() {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = format!("{} --job x --batch 1 --stop-at 0 --timeout 5", site.task());
    machines::with("a", |machine| machine.is_busy = true);
    assert_ends(&site.run(&line, &[]).await, 2, "Rerun this command later");
    assert_eq!(changes(NODES), [1, 0, 0, 0]);

    machines::with("a", |machine| machine.is_busy = false);

    assert_eq!((site.run(&line, &[]).await.code(), changes(NODES)), (0, [1; 4]));
}

#[tokio::test(start_paused = true)]
async fn node_that_cannot_prepare_a_task_gives_up_its_place_as_canary() {
    let (site, _) = Site::of_machines(&["b", "c.far.us"]).await;
    site.start(&[("a", failing)]).await;
    let line = format!("{} --job x --limit 1", site.task());
    assert_eq!(site.run(&line, &[]).await.code(), 2);

    assert_ends(&site.run(&line, &[]).await, 1, "  a: ");

    assert_eq!(changes(["b", "c.far.us"]), [1, 0]);
    assert!(site.jobs("show x").await.out.contains("no luck"));
}
