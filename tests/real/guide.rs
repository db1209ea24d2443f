//! Tests that follow the manual: they run its marked commands on a fabric, and its guide to a first
//! fabric, from an empty folder to a ping.

use std::{collections::BTreeSet, fs, process::Stdio, time::Duration};

use antiphon_lab::{nats, ports};
use antiphon_tests::{Fabric, Folder, MACHINE, program, workspace_root};
use tokio::{process::Command, time::timeout};

/// The pages with commands for a healthy fabric.
const PAGES: [&str; 3] = ["certificates.md", "migrate.md", "troubleshoot.md"];
/// The time limit of the guide. A gateway that finds no other waits for ten seconds.
const PATIENCE: Duration = Duration::from_secs(120);

/// Returns the lines of a page's shell blocks that have one of these marks, in order.
pub(crate) fn blocks(page: &str, marks: &[&str]) -> String {
    let text = fs::read_to_string(workspace_root().join("docs").join(page)).unwrap();
    let marked = text.split("```sh ").skip(1).filter_map(|part| part.split_once('\n'));
    let wanted = marked.filter(|(mark, _)| marks.contains(mark));
    wanted.map(|(_, rest)| rest.split("```").next().unwrap_or_default()).collect()
}

/// Returns the first example of a gateway's file on a page that contains this text.
pub(crate) fn settings(page: &str, containing: &str) -> toml::Table {
    let text = fs::read_to_string(workspace_root().join("docs").join(page)).unwrap();
    let parts = text.split("```toml gateway.toml").skip(1);
    let mut examples = parts.filter_map(|part| part.split("```").next());
    examples.find(|example| example.contains(containing)).unwrap().parse().unwrap()
}

/// Runs every command with the mark `run` at gateway eu-1. Each must succeed.
pub(crate) async fn works(fabric: &Fabric) {
    let gateway = fabric.gateways().find(|one| one.name() == "eu-1").unwrap();
    let text: String = PAGES.iter().map(|page| blocks(page, &["run"])).collect();
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
    let mut ran = 0;
    for line in lines.filter(|line| !line.is_empty()) {
        let mut words = line.split_whitespace();
        assert_eq!(words.next(), Some("antiphon"), "{line}");
        let mut command = Command::new(program());
        command.args(words).current_dir(workspace_root()).env("ANTIPHON_ADMIN", gateway.admin());
        let output = command.kill_on_drop(true).output().await.unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        let shown = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{line}: {said}{shown}");
        ran += 1;
    }
    assert!(ran > 10, "{ran}");
}

/// Returns a free port such that the second port after it is free too. No other test gets either.
pub(crate) fn links_and_http() -> u16 {
    let mut taken = BTreeSet::new();
    loop {
        taken.insert(ports::free().unwrap());
        if let Some(link) = taken.iter().find(|port| taken.contains(&(*port + 2))) {
            return *link;
        }
    }
}

mod smoke {
    use super::*;

    /// Runs the marked blocks of the guide, on other ports.
    #[tokio::test]
    async fn the_guide_ends_with_a_ping_that_two_regions_answer() {
        let _turn = MACHINE.share().await;
        let folder = Folder::create();
        // The port of the gateway's HTTP server is that of its links plus 2.
        let [broker, monitor] = [(); 2].map(|()| ports::free().unwrap());
        let link = links_and_http();
        let changed = [(4222, broker), (8222, monitor), (7440, link), (7442, link + 2)];
        let mut script = blocks("reference/first-fabric.md", &["walk"]);
        for (usual, free) in changed {
            script = script.replace(&usual.to_string(), &free.to_string());
        }
        // `config new` would write the default port of the broker's monitor.
        let script =
            script.replace("--broker $3", &format!("--monitor http://$3:{monitor} --broker $3"));
        // Bash stops all processes that it started, also when it is terminated.
        let script =
            format!("set -e\ntrap 'kill $(jobs -p); wait' EXIT\ntrap 'exit 1' TERM\n{script}");
        let (antiphon, nats) = (program(), nats::find().unwrap());
        let folders = [antiphon.parent().unwrap(), nats.parent().unwrap()]
            .map(|one| one.display().to_string());
        let path = format!("{}:{}", folders.join(":"), std::env::var("PATH").unwrap());
        let mut bash = Command::new("bash");
        bash.args(["-c", &script])
            .current_dir(folder.path())
            .env("PATH", path)
            .env("XDG_CONFIG_HOME", folder.path())
            .env_remove("STATE_DIRECTORY")
            .stdin(Stdio::null())
            .env_remove("ANTIPHON_ADMIN");
        let bash = bash.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let id = bash.id().and_then(|id| rustix::process::Pid::from_raw(id.try_into().ok()?));
        let ended = timeout(PATIENCE, bash.wait_with_output()).await;
        if ended.is_err() {
            rustix::process::kill_process(id.unwrap(), rustix::process::Signal::TERM).unwrap();
        }
        let output = ended.expect("the process ends").unwrap();
        let (said, error) =
            (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "{said}{error}");
        for answer in ["web1.eu ", "web1.us ", "reaches the broker of us", "confirmed by 2 of 2"] {
            assert!(said.contains(answer) || error.contains(answer), "{answer}: {said}{error}");
        }
    }
}
