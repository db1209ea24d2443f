//! The ordinary complications of a freeze: locks that people change, failed nodes, and late advice.

use super::reversing::{FREEZE, THAW, frozen};
use super::{Site, assert_ends};
use crate::machines;

const REVERSED: &str = "job thaw (req puppet enable) has run after job freeze";
const DISABLED: &str = "Could not disable Puppet: Already disabled";
const ENABLED: &str = "Could not enable Puppet: Already enabled";

#[track_caller]
fn assert_warns_before(text: &str, advice: &str) {
    let (before, _) = text.split_once(advice).expect(text);
    assert!(
        before.contains(REVERSED) && before.contains("more nodes run req puppet disable"),
        "{text}"
    );
}

#[tokio::test(start_paused = true)]
async fn enabled_node_counts_as_done_only_with_from_job() {
    let site = frozen().await;
    machines::with("a", |machine| machine.enable_refusal = Some(ENABLED));

    assert_ends(&site.run(THAW, &[]).await, 0, ": 3 done in eu, us\n");
    assert_eq!(site.run("req puppet enable --from-job freeze", &[]).await.code(), 0);
    assert_ends(&site.run("req puppet enable --job all", &[]).await, 2, "left: 1 failed");
}

#[tokio::test(start_paused = true)]
async fn other_refusal_still_fails_the_thaw() {
    let site = frozen().await;
    machines::with("a", |machine| machine.cannot_enable = true);
    assert_ends(&site.run(THAW, &[]).await, 2, "left: 1 failed");
}

#[tokio::test(start_paused = true)]
async fn thaw_names_the_failed_nodes_of_the_freeze_even_after_their_dismissal() {
    const NOTE: &str = "check whether it changed them before it failed: b\n";
    let site = frozen().await;
    assert_ends(&site.run(THAW, &[]).await, 0, NOTE);

    site.jobs("dismiss freeze --failed").await;

    let again = site.run("req puppet enable --job again --from-job freeze", &[]).await;
    assert_ends(&again, 0, NOTE);
    for quiet in [THAW, "req puppet enable --from-job freeze -j"] {
        let ended = site.run(quiet, &[]).await;
        assert!(ended.code() == 0 && !ended.err.contains(NOTE), "{ended:#?}");
    }
    let question = site.run("req puppet status --from-job freeze -j", &[]).await;
    assert_eq!((question.code(), question.err.as_str()), (0, ""));
}

#[tokio::test(start_paused = true)]
async fn advice_to_continue_a_freeze_follows_the_name_of_its_thaw() {
    let site = frozen().await;
    site.run(THAW, &[]).await;

    assert!(site.jobs("").await.out.contains("1 failed (perhaps reversed by thaw)"));
    assert_warns_before(&site.jobs("show freeze").await.out, "jobs retry");
    assert_warns_before(&site.run(FREEZE, &[]).await.err, "jobs retry");
    let file = site.file_of("freeze").await;
    assert_warns_before(&site.run("req puppet disable", &[&file]).await.err, "jobs retry");
    assert_warns_before(&site.jobs("retry freeze").await.err, "The next run");
}

#[tokio::test(start_paused = true)]
async fn expired_freeze_names_its_thaw_but_no_job_that_only_reads() {
    let (site, _) = Site::of_machines(&["a", "b"]).await;
    site.set_power("b", false);
    site.run(&format!("{FREEZE} --expires 0s"), &[]).await;
    site.run("req puppet status --job look --from-job freeze", &[]).await;
    let unwarned = site.run(FREEZE, &[]).await.err;
    assert!(unwarned.contains("--except") && !unwarned.contains("has run after"), "{unwarned}");

    site.run(THAW, &[]).await;

    assert_warns_before(&site.run(FREEZE, &[]).await.err, "--except");
}

#[tokio::test(start_paused = true)]
async fn last_line_of_a_playbook_reports_that_it_achieved_nothing() {
    let steps = "{name: look, on: fleet, action: puppet.status}, \
        {name: off, on: fleet, action: puppet.disable, allow_failed: 100%}";
    for (refusals, last_line) in [
        ([Some(DISABLED), Some(DISABLED)], "  no node was changed"),
        ([Some(DISABLED), Some("disk full")], "  no node passed all its steps"),
        ([Some(DISABLED), None], "    a: off: Could not disable Puppet: Already disabled"),
    ] {
        let (site, _) = Site::of_machines(&["a", "b"]).await;
        for (node, refusal) in ["a", "b"].into_iter().zip(refusals) {
            machines::with(node, |machine| machine.disable_refusal = refusal);
        }

        let ended = site.run(&site.playbook("{}", steps), &[]).await;

        assert_eq!((ended.code(), ended.out.lines().last()), (0, Some(last_line)));
    }
}

#[tokio::test(start_paused = true)]
async fn job_keeps_both_ends_of_a_long_error() {
    let (site, _) = Site::of_machines(&["a"]).await;
    let error = format!("Could not install: {} No space left on device", "Unpacking…".repeat(500));
    machines::with("a", |machine| machine.disable_refusal = Some(error.leak()));

    site.run(FREEZE, &[]).await;

    let shown = site.jobs("show freeze").await.out;
    assert!(shown.contains("Could not install") && shown.contains("No space left on device"));
    assert!(shown.len() < 2000, "{shown}");
}
