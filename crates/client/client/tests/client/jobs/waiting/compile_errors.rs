//! A compile error leaves clean counters, so only a log confirms that a run has succeeded.

use super::*;

const SUMMARY: &str = "req puppet last_run_summary";

fn logs_fetched() -> [usize; 4] {
    NODES.map(|name| with(name, |node| node.logs_fetched))
}

/// Returns a site in which `a` has a compile error, `b` cannot return its log, and a resource has failed on `c`.
async fn mixed_site() -> Site {
    let (site, _) = Site::with_puppet().await;
    with("a", |node| node.is_broken = true);
    with("b", |node| node.lacks_log = true);
    with("c.far.us", |node| {
        node.edit_summary = |reply| reply["summary"]["resources"]["failed"] = 1.into();
    });
    site
}

#[tokio::test(start_paused = true)]
async fn table_of_last_runs_shows_a_compile_error_and_a_missing_log() {
    let site = mixed_site().await;

    let ended = site.run_with_options(&format!("{SUMMARY} --group --job look")).await;

    assert_eq!((ended.code(), logs_fetched()), (0, [1, 0, 1, 1]), "{ended:#?}");
    assert!(ended.out.contains("Unknown variable: 'prot'"), "{ended:#?}");
    assert!(has_row(&ended, "changed 0 resources; unconfirmed 1"), "{ended:#?}");
    assert_eq!(site.nodes_of("look").await["done"], json!(NODES));
}

/// Simulates a node with Puppet. The log of each fortieth is lost.
fn losing_logs(identity: &str, body: &serde_json::Value) -> Vec<String> {
    let number: usize = identity.trim_start_matches('n').parse().unwrap();
    let is_lost = body["data"]["logs"] == true && number.is_multiple_of(40);
    if is_lost { Vec::new() } else { puppet_node(identity, body) }
}

#[tokio::test(start_paused = true)]
async fn lost_logs_do_not_hold_up_the_others_unless_they_fill_a_batch() {
    let site = Site::empty();
    puppet_nodes::reset();
    for number in 1..=200 {
        site.start(&[(format!("n{number}").leak(), losing_logs)]).await;
    }
    for (options, timeouts) in [("", 1), ("--batch 2 --batch-sleep 0", 3)] {
        let began = tokio::time::Instant::now();

        let line = format!("{SUMMARY} --group --timeout 100 {options}");
        let ended = site.run_with_options(&line).await;

        assert!(has_row(&ended, "changed 0 resources; unconfirmed 5"), "{ended:#?}");
        assert_eq!(began.elapsed().as_secs() / 100, timeouts, "{options}");
    }
}

#[tokio::test(start_paused = true)]
async fn missing_log_gets_a_warning_if_the_table_has_no_detail() {
    for (columns, has_warning) in [("result", true), ("result,detail", false)] {
        let site = mixed_site().await;

        let ended = site.run_with_options(&format!("{SUMMARY} --group-by {columns}")).await;

        assert_eq!(ended.err.contains("unconfirmed on b:"), has_warning, "{ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn selection_of_failed_runs_finds_a_compile_error_and_prints_no_log() {
    let site = mixed_site().await;

    for format in ["-j", "-v", ""] {
        let line = format!("{SUMMARY} --show-if result=failed --sort {format}");
        let ended = site.run_with_options(&line).await;

        assert!(ended.out.contains("Unknown variable: 'prot'"), "{ended:#?}");
        assert!(ended.err.contains("unconfirmed on b:"), "{ended:#?}");
        assert!(ended.err.contains("On b: undefined method"), "{ended:#?}");
        assert!(!format!("{ended:?}").contains("s3cret"), "{ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn logs_are_fetched_only_if_the_result_is_used() {
    for options in ["", "-j", "--group-by lastrun", "--group logs=false"] {
        let site = mixed_site().await;
        let ended = site.run_with_options(&format!("{SUMMARY} {options}")).await;
        assert_eq!((ended.code(), logs_fetched()), (0, [0; 4]), "{ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn unconfirmed_run_exits_with_1_once_and_stops_nothing() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.lacks_log = true);
    let options = "--batch 1 --stop-at 0 --job deploy";

    let first = site.roll_out(options).await;
    let rerun = site.roll_out(options).await;

    assert_eq!((first.code(), rerun.code(), runs(NODES)), (1, 0, [1; 4]), "{first:#?}");
    assert!(first.err.contains("On a: undefined method"), "{first:#?}");
    assert!(first.err.contains("2.5.0") && first.err.contains("was finished"), "{first:#?}");
    assert!(rerun.err.contains("unconfirmed on a:"), "{rerun:#?}");
    assert_eq!(site.nodes_of("deploy").await["unconfirmed"], json!(["a"]));
    assert!(site.jobs("show deploy").await.out.contains("\nunconfirmed: 1"));
    assert_eq!(site.roll_out("").await.code(), 1);
}
