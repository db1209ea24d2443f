//! In a fleet with offline and disabled nodes, a job prints the command that finishes it.

use antiphon_reach::Absence;
use serde_json::json;

use super::waiting::NODES;
use super::{Site, assert_ends, offered};
use crate::machines;
use crate::puppet_nodes::{runs, with};
use crate::support::Ended;

const DEPLOY: &str = "-C web --batch 1 --stop-at 0 --job deploy";
const NOTHING_SENT: &str = "Nothing was sent";

impl Site {
    /// Runs the first printed command whose line contains a text.
    async fn follow_advice(&self, ended: &Ended, text: &str) -> Ended {
        let line = ended.err.lines().find(|line| line.contains(text)).expect(&ended.err);
        self.run(line.split_once(": antiphon ").unwrap().1, &[]).await
    }
}

#[tokio::test(start_paused = true)]
async fn offline_node_that_may_not_match_is_dismissed_as_advised() {
    let (site, _us) = Site::with_puppet().await;
    site.lists.set(&["db"], Absence::Stopped);

    let (first, rerun) = (site.roll_out(DEPLOY).await, site.roll_out(DEPLOY).await);

    for ended in [&first, &rerun] {
        assert_ends(
            ended,
            1,
            "even if some do match: antiphon jobs dismiss deploy --may-not-match\n",
        );
        let (before, _) = ended.err.split_once("jobs dismiss").unwrap();
        assert!(before.contains("Rerun this command") && ended.err.contains("--dm puppetdb"));
    }
    assert!(!first.err.contains(NOTHING_SENT) && rerun.err.contains(NOTHING_SENT), "{rerun:#?}");
    assert_ends(&site.follow_advice(&rerun, "To finish").await, 0, "is finished: 4 done");
    assert_eq!((site.roll_out(DEPLOY).await.code(), runs(NODES)), (0, [1; 4]));
}

#[tokio::test(start_paused = true)]
async fn disabled_nodes_are_dismissed_without_the_broken_ones() {
    for wait in ["--wait", ""] {
        let (site, _us) = Site::with_puppet().await;
        with("a", |node| node.lock = Some("by bob"));
        with("b", |node| {
            (node.is_broken, node.busy_replies) = (true, usize::from(wait.is_empty()))
        });

        let ended = site.run_with_options(&format!("req puppet runonce {wait} --job x")).await;

        assert_ends(&ended, 2, "left: 1 failed, 1 with Puppet disabled\n");
        assert!(!ended.err.contains("Only "), "{ended:#?}");
        assert_eq!(site.nodes_of("x").await["disabled"], json!(["a"]));
        assert_ends(&site.follow_advice(&ended, "--disabled").await, 0, "left: 1 failed\n");
        assert_eq!(site.nodes_of("x").await["failed"], json!(["b"]));
    }
}

#[tokio::test(start_paused = true)]
async fn freeze_says_that_only_disabled_nodes_are_left() {
    let (site, _) = Site::of_machines(&["a", "b"]).await;
    let refusal = "Could not disable Puppet: Already disabled";
    machines::with("b", |machine| machine.disable_refusal = Some(refusal));

    let ended = site.run("req puppet disable --job x", &[]).await;

    assert_ends(&ended, 2, "Only nodes on which Puppet is disabled are left.");
    assert!(!ended.err.contains("--failed"), "{ended:#?}");
    assert_ends(&site.follow_advice(&ended, "To finish").await, 0, "is finished: 1 done");
}

#[tokio::test(start_paused = true)]
async fn one_command_finishes_a_job_with_disabled_and_offline_nodes() {
    for (filter, option) in [("-C web", "--may-not-match"), ("", "--missed")] {
        let (site, _us) = Site::with_puppet().await;
        site.lists.set(&["db"], Absence::Stopped);
        with("a", |node| node.lock = Some(""));

        let ended = site.roll_out(&format!("{filter} --job x")).await;

        assert_ends(&ended, 2, "without the disabled nodes and the missed nodes");
        assert_ends(&ended, 2, &format!("dismiss x --disabled {option}\n"));
        assert_ends(&site.follow_advice(&ended, "To finish").await, 0, "2 left out");
    }
}

#[tokio::test(start_paused = true)]
async fn job_at_its_limit_is_not_advised_to_leave_out_the_other_nodes() {
    let (site, _us) = Site::with_puppet().await;
    site.roll_out("--job x --limit 1").await;

    let ended = site.roll_out("--job x --limit 1").await;

    assert_ends(&ended, 1, NOTHING_SENT);
    assert!(ended.err.contains("raise the limit") && !ended.err.contains("dismiss"), "{ended:#?}");
}

#[tokio::test(start_paused = true)]
async fn run_that_only_finishes_the_job_says_once_that_nothing_was_sent() {
    let (site, _) = Site::of_machines(&["a", "b"]).await;
    let line = "req puppet disable -C web --job x";
    site.set_power("b", false);
    site.run(line, &[]).await;
    machines::with("b", |machine| machine.is_changed = true);
    site.set_power("b", true);

    for _ in 0..2 {
        let ended = site.run(line, &[]).await;
        assert_eq!((ended.code(), ended.err.matches(NOTHING_SENT).count()), (0, 1), "{ended:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn advice_without_a_job_name_retries_the_canary_first() {
    let (site, _us) = Site::with_puppet().await;
    let options = "--batch 1 --stop-at 0";
    with("a", |node| node.is_broken = true);
    let stopped = site.roll_out(options).await;
    let (before, _) = stopped.err.split_once("--except").unwrap();
    assert!(before.contains("antiphon jobs retry req-puppet-runonce"), "{stopped:#?}");
    with("a", |node| node.is_broken = false);

    site.follow_advice(&stopped, "jobs retry").await;
    let finished =
        site.roll_out(&format!("{options} --except {}", offered(&stopped).unwrap())).await;

    assert_eq!((finished.code(), runs(NODES)), (0, [2, 1, 1, 1]), "{finished:#?}");
}
