//! The table of `--group` counts every node of a job, and shows the regions that it has not reached.

use antiphon_client::Environment;

use super::{Site, Us};
use crate::grouping::{rows, run_in};
use crate::nodes::failing;
use crate::support::Ended;

impl Site {
    pub(super) async fn run_with_options(&self, line: &str) -> Ended {
        run_in(&mut self.client(&[]).await, line, self.environment(&[])).await
    }

    /// Runs a command line at a terminal with 80 columns and this many lines.
    pub(super) async fn run_on_screen(&self, line: &str, lines: u16) -> Ended {
        let home = self.home.path().to_str().unwrap();
        let variables = [("HOME", home), ("TERM", "xterm")].map(|(a, b)| (a.into(), b.into()));
        let environment = Environment::new(variables, self.home.path().to_owned());
        run_in(&mut self.client(&[]).await, line, environment.with_terminal(80, lines)).await
    }
}

/// Returns the label and the number of nodes of each row.
fn counts(ended: &Ended) -> Vec<String> {
    let end = ended.out.find("NODES").unwrap() + "NODES".len();
    let table = ended.out.lines().skip(1).take_while(|line| !line.starts_with("Finished"));
    rows(&table.map(|line| &line[..end]).collect::<Vec<_>>().join("\n"))
}

#[tokio::test(start_paused = true)]
async fn rows_count_the_nodes_of_earlier_and_later_runs() {
    let (site, _us) = Site::listed(&["b1", "b2", "b3", "b4", "b5.far.us"]).await;
    site.start(&[("a", failing)]).await;
    let line = "req rpcutil ping --job ping --group --limit";

    let first = site.run_with_options(&format!("{line} 3")).await;
    let second = site.run_with_options(&format!("{line} 4")).await;
    let idle = site.run_with_options(&format!("{line} 4")).await;

    assert_eq!(
        counts(&first)
            .iter()
            .map(|row| row.rsplit(' ').next().unwrap().parse::<u8>().unwrap())
            .sum::<u8>(),
        6
    );
    assert!(counts(&first).contains(&"not asked yet 3".to_owned()), "{first:?}");
    assert_eq!(
        counts(&second),
        ["ok 1", "done in earlier runs 2", "not asked yet 2", "failed earlier: no luck 1"]
    );
    assert_eq!(counts(&idle)[0], "done in earlier runs 3");
}

#[tokio::test(start_paused = true)]
async fn lost_region_is_never_shown_as_empty() {
    let (site, us) = Site::listed(&["a", "b"]).await;
    site.set_power("off", false);
    us.set(Us::Lost);

    let ended = site.run_with_options("req rpcutil ping --group").await;

    assert_eq!(
        rows(&ended.out)[..4],
        [
            "RESULT NODES eu us WHICH",
            "ok 2 2 ? a b",
            "missed (offline) 1 1 ? off",
            "region not reached ? - ? us"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn node_that_is_still_offline_is_named_in_a_later_run() {
    let (site, _us) = Site::listed(&["a"]).await;
    site.set_power("off", false);
    for _ in 0..2 {
        let ended = site.run_with_options("req rpcutil ping --job p --group").await;
        let is_named =
            |row: &String| row.starts_with("missed (offline) 1") && row.ends_with(" off");
        assert!(rows(&ended.out).iter().any(is_named), "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn screen_names_an_offline_node_once() {
    let (site, _us) = Site::listed(&["a"]).await;
    site.set_power("sleeper", false);
    for options in ["", "--job p", "--job p", "--job q -I /e/", "--job r -C web"] {
        let ended = site.run_on_screen(&format!("req puppet enable --group {options}"), 24).await;
        assert!(ended.out.contains("\nmissed ("), "{ended:?}");
        assert_eq!(format!("{ended:?}").matches("sleeper").count(), 1, "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn screen_of_a_rollout_names_an_offline_node_once() {
    let (site, _us) = Site::with_puppet().await;
    let ended = site.run_on_screen("req puppet runonce --wait --np -I a -I sleeper", 24).await;
    assert!(ended.out.contains("\nmissed ("), "{ended:?}");
    assert_eq!(format!("{ended:?}").matches("sleeper").count(), 1, "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn selection_is_no_part_of_the_job() {
    let (site, _us) = Site::listed(&["a", "b"]).await;
    let first = site.run_with_options("req rpcutil ping --job p --show-if pong=0 --senders").await;
    let second = site.run_with_options("req rpcutil ping --job p --group").await;
    assert_eq!((first.code(), first.out.as_str(), second.code()), (0, "", 0));
    assert_eq!(counts(&second), ["done in earlier runs 2"]);
}

#[tokio::test(start_paused = true)]
async fn unnamed_offline_nodes_may_not_match_a_filter_and_have_one_row() {
    let (site, _us) = Site::listed(&["a", "b.far.us"]).await;
    site.set_power("off.far.us", false);
    site.lists.refuse_names("us");
    for (filter, label) in [
        ("", "missed (offline) 1"),
        ("-I /^[ab]/", "missed (may not match) 1"),
        ("-C web", "missed (may not match) 1"),
    ] {
        let ended = site.run_with_options(&format!("req rpcutil ping --group {filter}")).await;
        assert_eq!(counts(&ended)[1..], [label], "{filter}: {ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_action_that_may_change_nodes_gets_advice_on_except() {
    let (site, _us) = Site::listed(&["a"]).await;
    site.set_power("off", false);
    for (action, has_advice) in
        [("puppet status", false), ("service status service=a", false), ("puppet enable", true)]
    {
        let ended = site.run_with_options(&format!("req {action} --group")).await;
        assert!(ended.err.contains("Missed in eu: off"), "{ended:?}");
        assert_eq!(ended.err.contains("--except"), has_advice, "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn question_is_stored_as_a_job_unless_it_is_for_rpcutil() {
    let (site, _us) = Site::listed(&["a"]).await;
    for action in ["rpcutil ping", "puppet status"] {
        site.run(&format!("req {action}"), &[]).await;
    }
    let jobs = site.jobs("-j").await.out;
    assert!(jobs.contains("req-puppet-status.") && !jobs.contains("rpcutil"), "{jobs}");
}
