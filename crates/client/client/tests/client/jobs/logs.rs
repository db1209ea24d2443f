//! Without a terminal, `--wait` reports its progress, but only in commands that print messages anyway.

use std::time::Duration;

use super::Site;
use crate::puppet_nodes::with;

const RUN: &str = "req puppet runonce --wait";

/// Returns a site on which two nodes fail alike, and one needs a few minutes.
async fn site() -> (Site, super::Switch) {
    let site = Site::with_puppet().await;
    ["a", "b"].iter().for_each(|node| with(node, |node| node.is_broken = true));
    with("d.far.us", |node| node.run_time = Duration::from_secs(150));
    site
}

#[tokio::test(start_paused = true)]
async fn log_gets_each_kind_of_failure_once_and_the_counts_every_minute() {
    for options in ["", "--job deploy", "--job deploy -j"] {
        let (site, _us) = site().await;
        with("b", |node| node.run_time = Duration::from_secs(40));

        let err = site.run_with_options(&format!("{RUN} {options}")).await.err;

        assert!(err.contains("a: failed: Unknown variable") && !err.contains("b: failed"), "{err}");
        let progress: Vec<_> = err.lines().filter(|line| line.starts_with("After ")).collect();
        let expected =
            "After 2m: 0 waiting, 1 running, 1 done, 2 failed; longest at work: d.far.us (";
        assert!(progress.len() == 2 && progress[1].starts_with(expected), "{err}");
    }
}

#[tokio::test(start_paused = true)]
async fn command_that_was_quiet_stays_quiet() {
    for options in ["-j", "--senders"] {
        let (site, _us) = site().await;
        let ended = site.run_with_options(&format!("{RUN} {options}")).await;
        assert_eq!((ended.code(), ended.err.as_str()), (2, ""), "{options}");
    }
    let (site, _us) = site().await;
    let ended = site.run_with_options(&format!("{RUN} --np")).await;
    assert_eq!((ended.code(), ended.err.lines().count()), (2, 1), "{ended:?}");
}
