//! At a terminal, a failed or unfinished command ends with at most eight rows.

use super::*;
use crate::puppet_nodes::with;

const CANARY: &str = "req puppet disable --np --job web-0107 --batch 1 --stop-at 0";

fn names(prefix: &str, count: usize) -> Vec<&'static str> {
    (0..count).map(|it| &*format!("{prefix}{:03}.example.net", it * 3).leak()).collect()
}

/// Returns a site with 60 nodes, of which the fourth fails, and 30 further ones that are offline.
async fn untidy_site() -> Site {
    let (site, _us) = Site::of_machines(&names("web", 60)).await;
    names("db", 30).iter().for_each(|node| site.set_power(node, false));
    machines::with("web009.example.net", |machine| machine.disable_refusal = Some("no space left"));
    site
}

/// Returns the lines from the failure to the end, and the number of their rows.
fn closing(ended: &Ended) -> (&str, usize) {
    let text = &ended.err[ended.err.rfind("Failed on ").expect(&ended.err)..];
    (text, text.lines().map(|line| line.chars().count().div_ceil(80)).sum())
}

#[tokio::test(start_paused = true)]
async fn rest_after_a_canary_ends_with_its_failure_the_counts_and_one_step() {
    let site = untidy_site().await;
    site.run(&format!("{CANARY} --limit 2"), &[]).await;

    for _ in 0..2 {
        let ended = site.run_on_screen(CANARY, 24).await;

        let (text, rows) = closing(&ended);
        assert!(
            rows <= 8 && text.starts_with("Failed on web009.example.net: no space left\n"),
            "{text}"
        );
        assert!(text.ends_with(" antiphon jobs retry web-0107\n"), "{text}");
        assert!(
            text.contains("3 done; left: 1 failed, ") && !ended.err.contains("web012"),
            "{text}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_that_were_not_asked_are_only_counted_without_a_terminal_too() {
    let site = untidy_site().await;
    site.run(&format!("{CANARY} --limit 2"), &[]).await;

    let ended = site.run(CANARY, &[]).await;

    assert_ends(&ended, 2, "Not asked yet: 56 nodes\n");
    assert!(ended.err.contains("db000") && !ended.err.contains("web012"), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn command_without_a_job_names_all_missed_nodes() {
    let site = untidy_site().await;

    let ended = site.run_on_screen("req puppet disable --np", 24).await;

    let (text, _) = closing(&ended);
    assert!(text.contains("Missed 30 nodes: db[000,003,") && text.contains(",087]\n"), "{text}");
    assert!(text.contains("59 done, 1 failed, 30 missed") && text.contains(" --except "), "{text}");
}

#[tokio::test(start_paused = true)]
async fn disabled_nodes_do_not_hide_a_rarer_failure_and_a_silent_one_is_named() {
    let site = untidy_site().await;
    let locked = Some("Could not disable Puppet: Already disabled");
    names("web", 3).iter().for_each(|node| machines::with(node, |it| it.disable_refusal = locked));
    site.start(&[("mute", silent)]).await;

    let ended = site.run_on_screen("req puppet disable --np --job freeze", 24).await;

    let (text, rows) = closing(&ended);
    assert!(rows <= 8 && text.starts_with("Failed on web009.example.net: no space"), "{text}");
    assert!(text.contains("1 failed, 3 with Puppet disabled, 1 silent, 30 missed"), "{text}");
    assert!(ended.err.contains("may have run the action: mute\n"), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn shortened_results_of_a_rollout_follow_their_whole_table() {
    let (site, _us) = Site::with_puppet().await;
    for (node, lock) in
        ["a", "b", "c.far.us", "d.far.us"].into_iter().zip(["ann", "bob", "cy", "di"])
    {
        with(node, |node| node.lock = Some(format!("{lock} ").repeat(60).leak()));
    }

    let ended = site.run_on_screen("req puppet runonce --wait --np", 12).await;

    let (whole, short) = ended.out.split_once("\n\n").expect(&ended.out);
    assert_eq!(whole.matches("bob").count(), 60, "{whole}");
    assert!(short.contains("Scroll up for the whole table"), "{short}");
}
