//! A job shows why it cannot end, a person retries or dismisses its nodes, and none vanishes.

use serde_json::json;

use super::{Site, assert_ends, assert_refused};
use crate::machines::{self, changes};

const NODES: [&str; 4] = ["a", "b", "c", "d.far.us"];
const LINE: &str = "req puppet disable -C old --job x";

#[tokio::test(start_paused = true)]
async fn failed_nodes_are_grouped_by_their_harmless_message() {
    let (site, _) = Site::of_machines(&NODES).await;
    ["a", "c"].iter().for_each(|node| machines::with(node, |machine| machine.is_broken = true));
    site.run(LINE, &[]).await;

    let later = site.run(LINE, &[]).await;
    let shown = site.jobs("show x").await.out;

    assert_ends(&later, 2, "\n  a, c: disk full\u{fffd}[2J for s3cret\n");
    assert!(later.err.contains("antiphon jobs dismiss x --failed\n"), "{later:?}");
    assert!(shown.contains("for s3cret\"\n    a\n    c\n") && !shown.contains('\u{1b}'), "{shown}");
}

#[tokio::test(start_paused = true)]
async fn retried_node_is_asked_without_the_filter_unless_it_is_excepted() {
    let (site, _) = Site::of_machines(&NODES).await;
    for node in ["b", "c"] {
        machines::with(node, |machine| machine.is_broken = true);
    }
    site.run(LINE, &[]).await;
    for node in NODES {
        machines::with(node, |machine| (machine.is_broken, machine.is_changed) = (false, true));
    }
    assert_ends(&site.jobs("retry x").await, 0, "sends the request again to 2 nodes: b, c");

    site.set_power("b", false);
    assert_ends(&site.run(LINE, &[&site.write("spare", "c\n")]).await, 1, "left: 1 missed\n");
    site.set_power("b", true);

    assert_eq!((site.run(LINE, &[]).await.code(), changes(NODES)), (0, [1, 2, 1, 1]));
    assert_eq!(site.nodes_of("x").await["left_out_reasons"]["listed"], json!(["c"]));
}

#[tokio::test(start_paused = true)]
async fn node_that_returns_and_does_not_match_is_named() {
    let (site, _) = Site::of_machines(&NODES).await;
    site.set_power("b", false);
    assert_ends(&site.run(LINE, &[]).await, 1, "left: 1 missed that may not match\n");
    assert_eq!(site.nodes_of("x").await["may_not_match"], json!(["b"]));

    machines::with("b", |machine| machine.is_changed = true);
    site.set_power("b", true);

    assert_ends(&site.run(LINE, &[]).await, 0, "may lack their facts: b\n");
    assert!(site.jobs("show x").await.out.contains("left out, not matching: 1\n  b\n"));
    assert_eq!(site.nodes_of("x").await["left_out"], json!(["b"]));
    assert_eq!(changes(NODES), [1, 0, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn node_that_dies_between_ping_and_search_stays_missed_without_a_list() {
    let nodes = ["a", "b.far.us", "c.far.us"];
    let (site, _) = Site::of_machines(&nodes).await;
    site.set_power("c.far.us", false);
    site.run(LINE, &[]).await;
    ["b.far.us", "c.far.us"].iter().for_each(|node| site.lists.forget(node));
    machines::with("c.far.us", |machine| machine.answers_left = Some(1));

    assert_ends(&site.run(LINE, &[]).await, 1, "left: 1 missed");

    site.set_power("c.far.us", true);
    assert_eq!((site.run(LINE, &[]).await.code(), changes(nodes)), (0, [1; 3]));
}

#[tokio::test(start_paused = true)]
async fn wrong_names_change_nothing() {
    let (site, _) = Site::of_machines(&NODES).await;
    machines::with("a", |machine| machine.is_broken = true);
    machines::with("d.far.us", |machine| machine.answers_left = Some(2));
    site.set_power("c", false);
    site.run(LINE, &[]).await;
    let before = site.nodes_of("x").await;

    for (arguments, text) in [
        ("retry x a typo", "typo is not a node of the job"),
        ("retry x a b", "b is done"),
        ("retry x a c", "c has not been sent the request"),
        ("retry x a d.far.us", "may still be on its way"),
        ("dismiss x a b", "b is done"),
        ("dismiss x a ../a", "../a is not a node of the job"),
        ("dismiss x --region usa", "is not waiting for anything in \"usa\""),
    ] {
        assert_refused(&site.jobs(arguments).await, 64, text);
    }
    assert_eq!(site.nodes_of("x").await, before);

    site.jobs("dismiss x --silent").await;
    assert_refused(&site.jobs("retry x d.far.us").await, 64, "may still be on its way");
}

#[tokio::test(start_paused = true)]
async fn dismissed_nodes_are_printed_and_never_asked() {
    let (site, _) = Site::of_machines(&NODES).await;
    machines::with("a", |machine| machine.is_broken = true);
    site.set_power("c", false);
    site.run(LINE, &[]).await;

    assert_ends(&site.jobs("dismiss x --may-not-match").await, 0, "Dismissed 1 node from job x: c");
    assert_ends(&site.jobs("dismiss x a").await, 0, "is finished: 2 done in eu, us; 2 left out");
    site.set_power("c", true);

    let last = site.run(&format!("{LINE} --strict -j"), &[]).await;
    assert_eq!((last.code(), &last.json()["job"]["counts"]["left_out"]), (0, &json!(2)));
    assert_eq!(site.nodes_of("x").await["left_out_reasons"]["dismissed"], json!(["a", "c"]));
    assert_eq!(changes(NODES), [1, 1, 0, 1]);
}

#[tokio::test(start_paused = true)]
async fn later_run_asks_for_the_results_of_running_tasks() {
    let (site, _) = Site::of_machines(&NODES).await;
    let line = format!("{} --job x --timeout 5", site.task());
    for node in ["a", "b", "c"] {
        machines::with(node, |machine| machine.is_busy = true);
    }
    assert_ends(&site.run(&line, &[]).await, 2, "left: 3 running\n");

    machines::with("a", |machine| machine.is_busy = false);
    machines::with("b", |machine| (machine.is_busy, machine.is_broken) = (false, true));
    let later = site.run(&line, &[]).await;

    assert_ends(&later, 2, "2 done in eu, us; left: 1 failed, 1 running\n");
    assert_ends(&later, 2, "  b: disk full");
    assert_eq!(changes(NODES), [1; 4]);
}

#[tokio::test(start_paused = true)]
async fn expired_job_is_finished_by_hand_and_keeps_its_names() {
    let (site, _) = Site::of_machines(&NODES).await;
    site.set_power("c", false);
    let job = site.run(&format!("{LINE} -j --expires 0s"), &[]).await.json()["job"].clone();
    let file = job["file"].as_str().unwrap();
    site.set_power("c", true);

    let refused = site.run(LINE, &[]).await;
    assert_refused(&refused, 64, "all nodes would run the action again");
    assert_ends(&refused, 64, &format!("  --except {file} --strict\n"));
    assert_eq!(site.nodes_of("x").await["missed"], json!(["c"]));

    let by_hand = LINE.replace("--job x", "--strict");
    assert_eq!((site.run(&by_hand, &[file]).await.code(), changes(NODES)), (0, [1; 4]));

    assert_refused(&site.run(&by_hand, &[file]).await, 64, "job x expired at 20");
    let over = site.run(LINE, &[]).await;
    assert_refused(
        &over,
        64,
        "it is finished, so nothing was sent, and you can remove its cron entry",
    );
    assert!(!over.err.contains("--except"), "{over:#?}");
    site.run("req puppet status --job another", &[]).await;
    assert_eq!(site.nodes_of("x").await["done"], json!(NODES));
    site.jobs("forget another").await;
    let listed = &site.jobs("-j").await.json()["jobs"][0];
    assert_eq!((&listed["expired"], &listed["counts"]["done"]), (&json!(true), &json!(4)));
}
