//! `--wait` and `follow` with shell commands.

use tokio::time::timeout;

use super::Site;
use super::waiting::{NODES, SECOND, start_of};
use crate::nodes::among;
use crate::playbook::Stage;
use crate::puppet_nodes::{self, puppet_node, runs, with};

const START: &str = "req shell start command=upgrade --wait --batch 1 --job upgrade";
const RUN: &str = "req shell run command=upgrade --wait --batch 1 --job upgrade";

#[tokio::test(start_paused = true)]
async fn long_command_is_started_once_whenever_the_client_is_killed() {
    for seconds in [5, 100, 243, 245, 300] {
        let (site, _us) = Site::with_puppet().await;
        NODES.iter().for_each(|node| with(node, |node| node.run_time = 240 * SECOND));

        timeout(seconds * SECOND, site.run_with_options(START)).await.unwrap_err();
        let ended = site.run_with_options(&format!("{START} -j")).await;

        assert_eq!((ended.code(), runs(NODES)), (0, [1; 4]), "{seconds}: {ended:?}");
        assert!(start_of("b") - start_of("a") >= 240 * SECOND);
        let data = &ended.json()["replies"][0]["data"];
        assert_eq!(
            (data["result"].as_str(), data["stdout"].as_str()),
            (Some("succeeded"), Some("upgraded\n"))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn command_that_a_signal_has_ended_stops_the_rollout() {
    let (site, _us) = Site::with_puppet().await;
    with("b", |node| node.is_broken = true);

    let ended = site.run_with_options(&format!("{START} --stop-at 0")).await;

    assert_eq!((ended.code(), runs(NODES)), (2, [1, 1, 0, 0]), "{ended:?}");
    assert!(ended.out.contains("ended by signal 9"), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn command_beyond_its_limit_keeps_its_slot_until_a_rerun_has_its_result() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.run_time = 300 * SECOND);

    let first = site.run_with_options(&format!("{START} --run-timeout 1m")).await;
    assert_eq!((first.code(), runs(NODES)), (2, [1, 0, 0, 0]), "{first:?}");
    assert!(
        first.out.contains("still running after 1m") && first.err.contains("fill the batch: a."),
        "{first:?}"
    );

    let second = site.run_with_options(START).await;
    assert_eq!((second.code(), runs(NODES)), (0, [1; 4]), "{second:?}");
    assert!(start_of("b") - start_of("a") >= 300 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn unanswered_run_keeps_its_slot_until_it_is_retried_or_dismissed() {
    for (decision, expected) in [("retry upgrade a", [2, 1, 1, 1]), ("dismiss upgrade a", [1; 4])] {
        let (site, _us) = Site::with_puppet().await;
        with("a", |node| node.silent_for = &["run"]);

        for has_timed_out in [true, false] {
            let ended = site.run_with_options(RUN).await;
            assert_eq!((ended.code(), runs(NODES)), (2, [1, 0, 0, 0]), "{ended:?}");
            assert!(
                ended.err.contains("fill the batch: a.")
                    && ended.err.contains("shell start --wait") == has_timed_out,
                "{ended:?}"
            );
        }
        with("a", |node| node.silent_for = &[]);
        site.set_stored_time("upgrade", "requests_expire_ms", |_| 0).await;
        assert_eq!(site.jobs(decision).await.code(), 0);

        assert_eq!((site.run_with_options(RUN).await.code(), runs(NODES)), (0, expected));
    }
}

#[tokio::test(start_paused = true)]
async fn long_timeout_gets_advice_only_at_a_terminal() {
    let (site, _us) = Site::with_puppet().await;
    for (seconds, is_advised) in [(170, false), (171, true)] {
        let line = format!("req shell run command=x timeout={seconds} --wait --np");

        let (watched, unwatched) = (site.watch(&line).await, site.run_with_options(&line).await);

        assert_eq!(
            (watched.code(), watched.err.contains("shell start")),
            (0, is_advised),
            "{watched:?}"
        );
        assert_eq!((unwatched.code(), unwatched.err.contains("shell start")), (0, false));
    }
}

#[tokio::test(start_paused = true)]
async fn resumed_playbook_fetches_the_result_of_its_command() {
    const PLAYBOOK: &str = "
playbook: 1
name: update
nodes: {fleet: {}}
steps:
  - name: roll
    on: fleet
    rollout: {batch: 1}
    steps: [{name: upgrade, action: shell.start, inputs: {command: upgrade}, follow: true}]
";
    for (is_killed, expected) in [(false, [1, 1]), (true, [1, 0])] {
        puppet_nodes::reset();
        let (mut client, _) = among(&[("eu1", puppet_node), ("eu2", puppet_node)]).await;
        let stage = Stage::with(PLAYBOOK, &["eu1", "eu2"], "fleet", &[]);
        with("eu1", |node| (node.run_time, node.is_broken) = (240 * SECOND, is_killed));

        timeout(100 * SECOND, stage.continue_run(&mut client)).await.unwrap_err();
        let outcome = stage.continue_run(&mut client).await;

        assert_eq!(
            (runs(["eu1", "eu2"]), outcome.failed.is_empty()),
            (expected, !is_killed),
            "{outcome:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn playbook_starts_no_node_beside_a_command_that_outlasts_its_step() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.run_time = 100 * SECOND);
    let step = "{name: up, action: shell.start, inputs: {command: x}, follow: true, timeout: 1m}";
    let rollout =
        format!("{{name: roll, on: fleet, rollout: {{batch: 1, stop_at: 2}}, steps: [{step}]}}");

    let ended = site.run(&site.playbook("{}", &rollout), &[]).await;

    assert_eq!((ended.code(), runs(NODES)), (2, [1, 0, 0, 0]), "{ended:?}");
    assert!(
        ended.err.contains("still running on a") && ended.err.contains("playbook resume"),
        "{ended:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn overdue_command_gets_its_result_while_the_other_slots_are_in_use() {
    let (site, _us) = Site::with_puppet().await;
    with("a", |node| node.run_time = 45 * SECOND);

    let ended =
        site.run_with_options("req shell start command=x --wait --batch 2 --run-timeout 30s").await;

    assert_eq!((ended.code(), runs(NODES)), (0, [1; 4]), "{ended:?}");
    assert!(start_of("c.far.us") - start_of("b") >= 20 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn nodes_of_a_batch_are_words_of_a_command_but_of_no_other_input() {
    let (site, _us) = Site::with_puppet().await;
    let run = async |inputs: &str| {
        let step = format!("{{name: up, action: shell.run, inputs: {{{inputs}}}}}");
        let rollout = format!("{{name: roll, on: fleet, rollout: {{batch: 2}}, steps: [{step}]}}");
        site.run(&site.playbook("{}", &rollout), &[]).await
    };

    let refused = run(r#"command: x, user: "${batch.nodes}""#).await;
    let ended = run(r#"command: "lb maint ${batch.nodes}""#).await;

    assert!(refused.code() == 64 && refused.err.contains("does not take one"), "{refused:?}");
    assert_eq!((ended.code(), runs(NODES)), (0, [1; 4]), "{ended:?}");
    assert_eq!(with("a", |node| node.runs[0].1["command"].clone()), "lb maint a b");
}

#[tokio::test(start_paused = true)]
async fn equal_results_of_long_commands_share_a_row_without_their_handles() {
    let (site, _us) = Site::with_puppet().await;

    let ended = site.run_with_options("req shell start command=x --wait --group").await;

    assert!(
        ended.out.contains("upgraded") && !ended.out.to_lowercase().contains("handle"),
        "{ended:?}"
    );
}
