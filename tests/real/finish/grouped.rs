//! A user sees what the fleet has replied, by value and by region.

use std::{fs, process::Stdio};

use antiphon_lab::{process::Process, wait};
use antiphon_tests::program;

use super::{Fleet, PATIENCE};

const QUESTION: &str = "req package status package=openssl";

/// Returns true if a text has a line with exactly these words.
fn has_row(text: &str, row: &str) -> bool {
    text.lines().any(|line| line.split_whitespace().eq(row.split(' ')))
}

impl Fleet {
    /// Runs a command at a terminal of 80 by 24 characters, and returns the last screen.
    async fn last_screen(&self, line: &str) -> String {
        let launcher = [
            "/bin/sh",
            "-c",
            r#"exec script --quiet --command "stty cols 80 rows 24; $*" /dev/null"#,
            "sh",
        ];
        let mut command = self.user.command(&launcher, line);
        command.env("NO_COLOR", "1").stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let _keyboard = child.stdin.take();
        let output = child.wait_with_output().await.unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(23)..].join("\n")
    }

    /// Starts a node in `us` that has the name of a node in `eu`.
    fn start_namesake(&self, name: &str) -> Process {
        let file = |name: &str| self.fabric.folder().join(name);
        let config = fs::read_to_string(file("n1.us.example.net.toml")).unwrap();
        let config =
            config.replace("identity = \"n1.us.example.net\"", &format!("identity = \"{name}\""));
        fs::write(file("namesake.toml"), config).unwrap();
        let arguments =
            vec!["node".into(), "run".into(), "--config".into(), file("namesake.toml").into()];
        let mut process = Process::new("namesake", &program(), arguments, &file("namesake.log"));
        process.start().unwrap();
        process
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn last_screen_names_the_odd_node_and_the_missed_ones() {
    let fleet = Fleet::with_two_down(3).await;
    fleet
        .expect("req package install package=openssl version=3.0.9-1 -I n2.ap.example.net", 0)
        .await;

    let screen = fleet.last_screen(QUESTION).await;

    for row in [
        "ENSURE NODES ap eu us WHICH (.example.net)",
        "3.0.9-1 1 1 - - n2.ap",
        "missed (offline) 2 - - 2 named below",
        "Missed in us: n2.us.example.net, n3.us.example.net (stopped)",
    ] {
        assert!(has_row(&screen, row), "{row}:\n{screen}");
    }
    let task = fleet.expect(&format!("{} --group", fleet.task()), 1).await;
    assert!(has_row(&task.out, "done 7 3 3 1 n[1-3].ap n[1-3].eu n1.us"), "{task:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_of_one_name_are_counted_in_their_own_regions() {
    const NAME: &str = "n1.eu.example.net";
    let fleet = Fleet::with_size(2, 1).await;
    fleet
        .expect(&format!("req package install package=openssl version=3.0.9-1 -I {NAME}"), 0)
        .await;
    let _namesake = fleet.start_namesake(NAME);
    let has_all = async || fleet.user.run("ping").await.out.contains("3 replies").then_some(());
    wait::until(PATIENCE, has_all).await.unwrap();

    // The far node replies last, so a client that waits only for names would lose its reply.
    let table = fleet.expect(&format!("{QUESTION} --group"), 0).await;

    assert!(has_row(&table.out, "3.0.9-1 1 1 - n1.eu"), "{table:#?}");
    assert!(has_row(&table.out, "3.5.1-1 2 - 2 n1.eu n1.us"), "{table:#?}");

    let selected = fleet.expect(&format!("{QUESTION} --show-if ensure=3.0.9-1 --senders"), 0).await;
    assert!(selected.err.contains(&format!("not selected: {NAME};")), "{selected:#?}");
    let task = fleet.expect(&format!("{} --group", fleet.task()), 0).await;
    assert!(has_row(&task.out, "no result (same name) 1 - 1 n1.eu"), "{task:#?}");
}
