//! Runs that are stopped or paused behind the real HAProxy.

use std::fs;
use std::process::{Output, Stdio};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use super::super::{PATIENCE, antiphon, run};
use super::{Farm, LINE};

const SIGNALS: u64 = 30;

/// Starts a run, and does something once it has printed a line with `text`. Returns its result and all it has printed.
async fn during_run(
    farm: &Farm,
    line: &str,
    text: &str,
    act: impl AsyncFnOnce(u32),
) -> (Output, String) {
    let mut command = antiphon(farm.folder(), line);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stderr = BufReader::new(child.stderr.take().unwrap());
    let mut said = String::new();
    while !said.contains(text) {
        let length = timeout(PATIENCE, stderr.read_line(&mut said)).await.unwrap().unwrap();
        assert!(length > 0, "{said}");
    }
    act(child.id().unwrap()).await;
    stderr.read_to_string(&mut said).await.unwrap();
    let output = child.wait_with_output().await.unwrap();
    said.push_str(str::from_utf8(&output.stdout).unwrap());
    (output, said)
}

/// Runs the first command that a stopped run has advised, and then the playbook in the way that it has advised.
async fn follow_advice(farm: &Farm, line: &str, said: &str) {
    if let Some((_, words)) = said.lines().find_map(|line| line.split_once(": antiphon ")) {
        let (output, said) = run(farm.folder(), words).await;
        assert!(output.status.success(), "{said}");
    }
    let except = said.lines().find(|line| line.starts_with("  --except "));
    if except.is_some() || line.contains("--job") {
        let (output, again) = run(farm.folder(), &format!("{line} {}", except.unwrap_or(""))).await;
        assert!(output.status.success(), "{said}{again}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs HAProxy: make test-balancer"]
async fn first_advice_after_a_signal_leaves_no_server_drained() {
    let farm = Farm::up().await;
    // Two batches, each of at least two seconds.
    farm.restart_faster();
    let file = farm.folder().join("restart.yaml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(file, text.replace("wait: 5s", "wait: 1s").replace("batch: 1", "batch: 2")).unwrap();
    let mut left_midway = 0;

    for number in 0..SIGNALS {
        let job = if number % 2 == 0 { format!("--job restart{number}") } else { String::new() };
        let line = LINE.replace("--job restart", &job);
        let signal = ["-INT", "-TERM", "-HUP"][usize::try_from(number % 3).unwrap()];
        // Multiplying by a large prime scatters the moments, the same way in each run of the test.
        let moment = Duration::from_millis(number * 2_654_435_761 % 3800);
        let (output, said) = during_run(&farm, &line, "wave 1 of 1", async |pid| {
            sleep(moment).await;
            Command::new("kill").args([signal, &pid.to_string()]).status().await.unwrap();
        })
        .await;

        assert_eq!(output.status.code(), Some(2), "{moment:?}: {said}");
        assert!(!said.contains("  failed: "), "{moment:?}: {said}");
        let drained = farm.drained().await;
        let summary = said.split_once("in the middle of their steps:\n").map_or("", |it| it.1);
        let named = [1, 2, 3, 4].map(|node| summary.contains(&format!("n{node}.eu")));
        assert_eq!(named, drained, "{moment:?}: {said}");
        left_midway += usize::from(drained.contains(&true));

        follow_advice(&farm, &line, &said).await;
        assert_eq!(farm.drained().await, [false; 4], "{moment:?}: {said}");
    }

    println!(
        "{left_midway} of {SIGNALS} signals left servers drained until the advice was followed"
    );
    assert!(left_midway > 20);
    farm.assert_no_request_failed();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs HAProxy: make test-balancer"]
async fn paused_run_finishes_with_each_server_restarted_once() {
    let farm = Farm::up().await;

    for (line, node, restarts) in [(LINE, 1, [1, 0, 0, 0]), ("playbook resume", 3, [1, 1, 1, 0])] {
        let text = format!("n{node}.eu.example.net: drain");
        let (output, said) = during_run(&farm, line, &text, async |_| {
            assert!(run(farm.folder(), "playbook stop --after-batch").await.0.status.success());
        })
        .await;
        assert_eq!(output.status.code(), Some(2), "{said}");

        let (output, said) = run(farm.folder(), LINE).await;
        assert!(output.status.code() == Some(2) && said.contains("playbook resume"), "{said}");
        assert_eq!((farm.restarts(), farm.drained().await), (restarts, [false; 4]));
    }
    let (output, said) = run(farm.folder(), "playbook resume").await;

    assert!(output.status.success() && said.contains("4 done"), "{said}");
    assert_eq!((farm.restarts(), farm.drained().await), ([1; 4], [false; 4]));
    farm.assert_no_request_failed();
}
