//! A user pastes the first step into a shell, and pipes a slow list into a script.

use std::fs;

use super::thaw::advised;
use super::{Fleet, times_run};

impl Fleet {
    fn runs_of(&self, action: &str) -> Vec<usize> {
        self.nodes.keys().map(|node| times_run(self.fabric.folder(), node, action)).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pasted_steps_spread_no_failure_and_finish_the_change() {
    let fleet = Fleet::up(2).await;
    let repair = fleet.fabric.folder().join("repaired");
    let test = format!("command='test -e {}'", repair.display());
    let mut line = format!("antiphon req shell run {test} --batch 1 --batch-sleep 0");

    let mut stopped = fleet.expect_in_shell(&line, 2).await;
    let option = stopped.err.lines().find(|line| line.starts_with("  --except")).unwrap();
    line.push_str(option);
    fleet.expect_in_shell(&advised(&stopped, ": antiphon"), 0).await;
    stopped = fleet.expect_in_shell(&line, 2).await;
    assert_eq!(fleet.runs_of("run").iter().filter(|runs| **runs > 0).count(), 3);

    fs::write(repair, "").unwrap();
    fleet.expect_in_shell(&advised(&stopped, ": antiphon"), 0).await;
    fleet.expect_in_shell(&line, 0).await;
    let mut runs = fleet.runs_of("run");
    runs.sort_unstable();
    assert_eq!(runs, [1, 1, 1, 3, 3, 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn script_behind_a_silent_command_changes_no_node() {
    let fleet = Fleet::up(2).await;
    let pipeline = |arguments: &str| {
        format!(
            "rm -f ended; until [ -e ended ]; do sleep 0.1; done | \
             sh -c 'antiphon req puppet {arguments}; code=$?; touch ended; exit $code'"
        )
    };

    let refused = fleet.expect_in_shell(&pipeline("disable"), 64).await;

    assert!(refused.err.contains("--nodes -") && refused.err.contains("< /dev/null"));
    assert_eq!(fleet.runs_of("disable"), [0; 6]);
    for allowed in [
        "status",
        "disable -I n1.eu.example.net",
        "enable -I n1.eu.example.net",
        "disable < /dev/null",
    ] {
        fleet.expect_in_shell(&pipeline(allowed), 0).await;
    }
}
