//! Tests of what a new user tries first: the demonstration, and its story by hand in a lab.

use std::path::Path;
use std::process::Output;
use std::time::Duration;

use antiphon_lab::{Manifest, cli::status, wait};
use antiphon_tests::{Folder, MACHINE, program, workspace_root};
use tokio::process::Command;

const PATIENCE: Duration = Duration::from_secs(60);

/// Runs a command line as a user whose files are in `home`.
async fn run(home: &Path, line: &str) -> Output {
    let mut command = Command::new(program());
    command.args(line.split(' ')).env("XDG_STATE_HOME", home).env("XDG_CONFIG_HOME", home);
    command.kill_on_drop(true).output().await.unwrap()
}

/// Returns both streams of a command that has exited with `code`.
#[track_caller]
fn text(output: &Output, code: i32) -> String {
    let text = String::from_utf8([&*output.stdout, &output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

/// Returns the words of a line, apart from dates such as `2027-01-02T06:33:00Z`.
fn without_times(line: &str) -> Vec<&str> {
    line.split(' ').filter(|word| !(word.starts_with("20") && word.contains('Z'))).collect()
}

#[tokio::test]
async fn demo_prints_the_output_in_the_readme_and_stores_nothing_for_the_user() {
    let _turn = MACHINE.share().await;
    let home = Folder::create();

    let shown = text(&run(home.path(), "lab demo").await, 0);

    assert_eq!(shown.matches("\n$ antiphon req puppet disable --job freeze-0107\n").count(), 2);
    let (_, job) = shown.split_once(" --job freeze-0107\n").unwrap();
    let (unfinished, _) = job.split_once("\n\n-> ").unwrap();
    assert!(unfinished.lines().count() <= 8, "{unfinished}");
    let readme = std::fs::read_to_string(workspace_root().join("README.md")).unwrap();
    let blocks = readme.split("```console\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    let quoted: Vec<_> =
        blocks.flat_map(str::lines).filter(|line| !["", "…"].contains(line)).collect();
    assert!(quoted.iter().any(|line| line.ends_with("--group")), "{quoted:?}");
    let mut printed = shown.lines().map(without_times);
    for line in quoted.into_iter().map(without_times) {
        assert!(printed.any(|it| it == line), "the demo does not print {line:?} there:\n{shown}");
    }
    assert!(shown.contains("---- ping statistics ----"), "the ping's own output: {shown}");
    assert_eq!(home.path().read_dir().unwrap().count(), 0);
}

/// A lab in the background, which is stopped also after a failure.
struct Running<'a>(&'a Path);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let mut down = std::process::Command::new(program());
        down.args(["lab", "down", "--dir"]).arg(self.0).output().unwrap();
    }
}

/// Follows `docs/try.md`, in a smaller lab.
#[tokio::test]
async fn job_is_finished_after_lab_up_has_restarted_a_gateway_and_a_node() {
    let _turn = MACHINE.share().await;
    let folder = Folder::create();
    let (home, dir) = (folder.path(), folder.path().display());
    let _lab = Running(home);
    text(&run(home, &format!("lab up --dir {dir} --regions 2 --gateways 1 --nodes 3")).await, 0);
    text(&run(home, &format!("ping --lab {dir} --region eu")).await, 0);
    let rows = status(home).unwrap().rows;
    let runs_n3 = |pid: &u32| {
        std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap().contains("n3.eu.")
    };
    let node = rows.into_iter().flat_map(|row| row.pids).find(runs_n3).unwrap();
    let gateway = Manifest::read(home).unwrap().regions["us"].gateways["us-1"].pid;
    let mut kill = Command::new("sh");
    assert!(
        kill.args(["-c", &format!("kill {node}; kill -9 {gateway}")])
            .status()
            .await
            .unwrap()
            .success()
    );
    let stopped = wait::until(PATIENCE, async || {
        let pids: Vec<u32> = status(home).ok()?.rows.into_iter().flat_map(|row| row.pids).collect();
        (!pids.contains(&node) && !pids.contains(&gateway)).then_some(())
    });
    stopped.await.unwrap();
    let job = format!("req puppet disable --job freeze --lab {dir} --region eu");

    let first = text(&run(home, &job).await, 2);
    let restarted = text(&run(home, &format!("lab up --dir {dir}")).await, 0);
    let second = text(&run(home, &job).await, 0);

    assert!(first.contains("2 / 2 hosts"), "{first}");
    assert!(restarted.contains("node n3.eu.example.net, gateway us-1"), "{restarted}");
    assert!(second.contains("4 / 4 hosts"), "{second}");
}
