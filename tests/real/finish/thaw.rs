//! A freeze and its thaw, with the commands and the crontab of `docs/jobs.md`.

use std::{fs, path::PathBuf};

use antiphon_tests::workspace_root;

use super::{Ended, Fleet, section, times_run};

const FREEZE: &str = "freeze-0107";
const LOCKED: &str = "n1.eu.example.net";
const OFFLINE_IN_FREEZE: &str = "n2.us.example.net";
const OFFLINE_IN_THAW: &str = "n3.us.example.net";
const OLDER_LOCK: &str = r#"{"disabled_message":"Bob is debugging"}"#;

/// Returns the first line of the manual that begins with one text, and contains another.
fn documented(start: &str, text: &str) -> String {
    let page = fs::read_to_string(workspace_root().join("docs/jobs.md")).unwrap();
    let line = page
        .lines()
        .map(str::trim_start)
        .find(|line| line.starts_with(start) && line.contains(text));
    line.expect(text).to_owned()
}

/// Returns the command of the manual's cron entry with this schedule.
fn cron_entry(schedule: &str) -> String {
    let line = documented(schedule, "antiphon");
    assert!(!line.contains('%'), "cron would end the command at a percent sign: {line}");
    line.strip_prefix(schedule).unwrap().to_owned()
}

/// Returns the printed command that contains this text.
pub(super) fn advised(ended: &Ended, text: &str) -> String {
    let line = ended.err.lines().find(|line| line.contains(text)).expect(&ended.err);
    line.split_once(": antiphon").map_or(line.to_owned(), |(_, rest)| format!("antiphon{rest}"))
}

impl Fleet {
    /// Starts a fleet whose nodes keep Puppet's lock in a file, so that it outlasts a restart.
    async fn with_lock_files() -> Self {
        let mut fleet = Self::up(2).await;
        for node in fleet.nodes.keys().cloned().collect::<Vec<_>>() {
            let state = fleet.lock_file(&node).parent().unwrap().to_owned();
            fs::create_dir(&state).unwrap();
            let file = fleet.fabric.folder().join(format!("{node}.toml"));
            let mut config: toml::Table = fs::read_to_string(&file).unwrap().parse().unwrap();
            config.remove("backends");
            let agents = format!("machine = ['puppet']\npuppet_state = '{}'", state.display());
            section(&mut config, "agents").extend(agents.parse::<toml::Table>().unwrap());
            fs::write(file, config.to_string()).unwrap();
            fleet.stop(&node).await;
            fleet.start(&node);
        }
        fleet.until_found(6, "").await;
        fleet
    }

    fn lock_file(&self, node: &str) -> PathBuf {
        self.fabric.folder().join(format!("{node}.state/agent_disabled.lock"))
    }

    fn locked_nodes(&self) -> Vec<&str> {
        self.nodes.keys().map(String::as_str).filter(|node| self.lock_file(node).exists()).collect()
    }

    fn start(&mut self, node: &str) {
        self.nodes.get_mut(node).unwrap().start().unwrap();
    }

    pub(super) async fn expect_in_shell(&self, script: &str, code: i32) -> Ended {
        let ended = self.user.run_as_cron(script).await;
        println!("$ {script}\n{}{}", ended.out, ended.err);
        assert_eq!(ended.code, Some(code), "{script}");
        ended
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_node_ends_as_it_began() {
    let mut fleet = Fleet::with_lock_files().await;
    let freeze = documented("antiphon req puppet disable", FREEZE);
    let thaw = documented("antiphon req puppet enable", "--from-job");
    fs::write(fleet.lock_file(LOCKED), OLDER_LOCK).unwrap();
    fleet.stop(OFFLINE_IN_FREEZE).await;
    fleet.until_found(5, OFFLINE_IN_FREEZE).await;

    fleet.expect_in_shell(&freeze, 2).await;
    fleet.stop(OFFLINE_IN_THAW).await;
    let stopped = fleet.expect_in_shell(&thaw, 2).await;
    assert_eq!(fleet.locked_nodes().len(), 5);
    fleet.expect_in_shell(&advised(&stopped, "jobs dismiss"), 0).await;
    fleet.expect_in_shell(&thaw, 1).await;
    assert_eq!(fleet.locked_nodes(), [LOCKED, OFFLINE_IN_THAW]);

    // The freeze's cron entry is still there when the first node returns.
    fleet.start(OFFLINE_IN_FREEZE);
    fleet.until_found(5, OFFLINE_IN_THAW).await;
    fleet.expect_in_shell(&freeze, 2).await;
    fleet.expect_in_shell(&thaw, 1).await;
    fleet.start(OFFLINE_IN_THAW);
    fleet.until_found(6, "").await;
    fleet.expect_in_shell(&thaw, 0).await;

    assert_eq!(fleet.locked_nodes(), [LOCKED]);
    assert_eq!(fs::read_to_string(fleet.lock_file(LOCKED)).unwrap(), OLDER_LOCK);
    for node in fleet.nodes.keys() {
        let expected = usize::from(![LOCKED, OFFLINE_IN_FREEZE].contains(&node.as_str()));
        assert_eq!(times_run(fleet.fabric.folder(), node, "enable"), expected, "{node}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn thaw_keeps_a_newer_lock_and_accepts_an_enabled_node() {
    let fleet = Fleet::with_lock_files().await;
    let thaw = documented("antiphon req puppet enable", "--from-job");
    fleet.expect_in_shell(&documented("antiphon req puppet disable", FREEZE), 0).await;
    fs::write(fleet.lock_file(LOCKED), OLDER_LOCK).unwrap();
    fs::remove_file(fleet.lock_file("n2.eu.example.net")).unwrap();

    let warned = fleet.expect_in_shell(&thaw, 1).await;

    assert!(warned.err.contains("Bob is debugging"), "{warned:#?}");
    fleet.expect_in_shell(&thaw, 0).await;
    assert_eq!(fleet.locked_nodes(), [LOCKED]);
}

#[tokio::test(flavor = "multi_thread")]
async fn printed_command_includes_a_node_whose_reply_was_lost() {
    let fleet = Fleet::with_lock_files().await;
    let thaw = documented("antiphon req puppet enable", "--from-job");
    fleet.expect_in_shell(&documented("antiphon req puppet disable", FREEZE), 0).await;
    // These records are what a lost reply leaves behind, once the request has expired.
    let file = fleet.user.home().join(format!(".local/state/antiphon/jobs/{FREEZE}.job"));
    let stored = fs::read_to_string(&file).unwrap().replace("expire_ms\":1", "expire_ms\":");
    fs::write(file, format!("{stored}{{\"asked\":[\"{LOCKED}\"]}}\n")).unwrap();

    let warned = fleet.expect_in_shell(&thaw, 0).await;
    assert_eq!(fleet.locked_nodes(), [LOCKED]);
    fleet.expect_in_shell(&advised(&warned, "--nodes -"), 0).await;

    assert!(!fleet.expect_in_shell(&thaw, 0).await.err.contains("warning"));
    assert!(fleet.locked_nodes().is_empty());
    fleet.assert_each_ran_once("enable");
    let piped = fleet.expect_in_shell(&format!("echo {LOCKED} | {thaw}"), 64).await;
    assert!(piped.err.contains("standard input would be ignored"));
}

#[tokio::test(flavor = "multi_thread")]
async fn crontab_sends_mail_only_from_the_daily_check_of_an_unfinished_job() {
    let mut fleet = Fleet::with_two_down(2).await;
    let (often, daily) = (cron_entry("*/5 * * * *"), cron_entry("0 8 * * *"));
    let mail = async |fleet: &Fleet, entry: &str| {
        let Ended { out, err, .. } = fleet.user.run_as_cron(entry).await;
        out + &err
    };
    assert_eq!(mail(&fleet, &daily).await, "");
    // This leaves an unfinished job without a name.
    fleet.expect("req puppet status", 0).await;

    for _ in 0..2 {
        assert_eq!(mail(&fleet, &often).await, "");
    }
    let report = mail(&fleet, &daily).await;
    assert!(report.starts_with(FREEZE) && report.contains("2 missed"), "{report}");
    assert_eq!(report.lines().count(), 1, "{report}");

    fleet.start_the_two().await;
    for entry in [&often, &often, &daily] {
        assert_eq!(mail(&fleet, entry).await, "");
    }
    fleet.assert_each_ran_once("disable");
}
