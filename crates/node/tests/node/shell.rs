//! Tests of the agent `shell`, whose commands outlive the node.

use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use crate::harness::caller::Caller;
use crate::harness::machine::{Machine, REAL};
use crate::harness::nodes::TestNode;
use crate::harness::wait_for;
use serde_json::{Value, json};

impl Machine {
    async fn shell(&mut self, action: &str, data: Value) -> Value {
        self.call("shell", action, data).await
    }

    /// Starts a command, and returns its handle.
    async fn start_command(&mut self, command: &str) -> String {
        let reply = self.shell("start", json!({ "command": command })).await;
        reply["data"]["handle"].as_str().unwrap_or_else(|| panic!("{reply}")).to_owned()
    }

    /// Waits until a command has ended, and returns its entry in the list.
    async fn ended(&mut self, handle: &str) -> Value {
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            let job = self.shell("list", json!({})).await["data"]["jobs"][handle].clone();
            assert!(Instant::now() < deadline, "{job}");
            if job["status"] != "running" {
                return job;
            }
        }
    }

    fn job(&self, handle: &str) -> PathBuf {
        self.server.file(&format!("jobs/shell/{handle}"))
    }
}

#[tokio::test]
async fn run_returns_the_output_and_the_exit_code_and_leaves_nothing() {
    let mut machine = Machine::start(REAL, &[]).await;
    let reply = machine.shell("run", json!({"command": "echo out; echo err >&2; exit 3"})).await;
    let expected = json!({"stdout": "out\n", "stderr": "err\n", "success": true, "exitcode": 3});
    assert_eq!((&reply["statuscode"], &reply["data"]), (&json!(0), &expected));
    let left = std::fs::read_dir(machine.server.file("jobs/shell")).unwrap();
    assert_eq!(left.count(), 0);
    machine.node.stop().await;
}

#[tokio::test]
async fn a_command_that_takes_too_long_is_killed_with_its_children() {
    let mut machine = Machine::start(REAL, &[]).await;
    let alive = machine.server.file("alive");
    let command = format!("echo early; (while :; do : > {0}; sleep 0.05; done)", alive.display());
    let reply = machine.shell("run", json!({"command": command, "timeout": 0.5})).await;
    let data = &reply["data"];
    assert_eq!((&data["success"], &data["exitcode"]), (&json!(false), &json!(143)), "{reply}");
    assert_eq!(data["stdout"], "early\n");
    std::fs::remove_file(&alive).unwrap();
    let reply = machine.shell("run", json!({"command": "sleep 0.3", "timeout": 5})).await;
    assert_eq!(reply["data"]["success"], true, "{reply}");
    assert!(!alive.exists(), "the child still runs");
    machine.node.stop().await;
}

#[tokio::test]
async fn run_honours_a_timeout_beyond_that_of_the_agent() {
    let mut machine = Machine::start(REAL, &[]).await;
    let (started, gate) = (machine.server.file("started"), machine.server.file("gate"));
    std::fs::write(&gate, "").unwrap();
    let command =
        format!(": > {}; while [ -e {} ]; do sleep 0.05; done", started.display(), gate.display());
    let id = "f".repeat(32);
    machine.caller.ask(&id, "shell", "run", &json!({"command": command, "timeout": 600})).await;
    wait_for("the start", || started.exists()).await;

    // The time passes in steps with traffic between them, so that the connections stay up.
    for _ in 0..100 {
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(2)).await;
        tokio::time::resume();
        let reply = machine.shell("list", json!({})).await;
        assert_eq!(reply["data"]["jobs"].as_object().unwrap().len(), 1);
    }
    std::fs::remove_file(gate).unwrap();

    let data = machine.caller.answer(&id).await["data"].clone();
    assert_eq!((&data["success"], &data["exitcode"]), (&json!(true), &json!(0)), "{data}");
    machine.node.stop().await;
}

#[tokio::test]
async fn processes_that_ignore_sigterm_are_killed_after_the_timeout() {
    let mut machine = Machine::start(REAL, &[]).await;
    let stubborn = "trap '' TERM; echo $$; exec sleep 60";
    // In the second command, only a process in the background remains.
    let background = "(trap '' TERM; exec sleep 60) & echo $!; wait";
    let commands = [(stubborn.to_owned(), 137), (background.to_owned(), 143)];
    for (number, (command, _)) in commands.iter().enumerate() {
        let data = json!({"command": command, "timeout": 2});
        machine.caller.ask(&format!("{number:032x}"), "shell", "run", &data).await;
    }
    machine.node.wait_finished(2).await;
    let mut replies = Vec::new();
    let deadline = Instant::now() + Duration::from_secs(20);
    while replies.len() < commands.len() {
        assert!(Instant::now() < deadline, "{replies:?}");
        replies.extend(machine.caller.answers().await);
    }
    replies.sort_by(|reply, other| reply.subject.cmp(&other.subject));
    for (reply, (_, code)) in replies.iter().zip(commands) {
        let data = &reply.body()["data"];
        assert_eq!((&data["success"], &data["exitcode"]), (&json!(false), &json!(code)), "{data}");
        let pid: u32 = data["stdout"].as_str().unwrap().trim().parse().unwrap();
        // A process that has ended has no command line, even before its parent has waited for it.
        let has_ended =
            || std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default().is_empty();
        wait_for("the end of the process", has_ended).await;
    }
    machine.node.stop().await;
}

#[tokio::test]
async fn a_command_outlives_its_node_and_its_output_can_be_read_in_parts() {
    let mut machine = Machine::start(REAL, &[]).await;
    let gate = machine.server.file("gate");
    let command =
        format!("echo one; while [ ! -e {} ]; do sleep 0.05; done; echo two", gate.display());
    let handle = machine.start_command(&command).await;
    let started = machine.job(&handle).join("stdout");
    wait_for("the first output", || started.metadata().unwrap().len() > 0).await;

    machine.node.stop().await;
    machine.node = TestNode::start(machine.server.file("node.toml"), Caller::AT_MS).await;
    machine.caller.wait_for_startup().await;

    let status = machine.shell("status", json!({"handle": handle})).await;
    assert_eq!(status["data"], json!({"status": "running", "stdout": "one\n", "stderr": ""}));
    std::fs::write(gate, "").unwrap();
    let job = machine.ended(&handle).await;
    assert_eq!(job, json!({"id": handle, "command": command, "status": "stopped", "signal": 0}));
    let status = machine.shell("status", json!({"handle": handle, "stdout_offset": 4})).await;
    assert_eq!(
        status["data"],
        json!({"status": "stopped", "stdout": "two\n", "stderr": "", "exitcode": 0})
    );
    machine.node.stop().await;
}

#[tokio::test]
async fn kill_ends_a_command() {
    let mut machine = Machine::start(REAL, &[]).await;
    let handle = machine.start_command("sleep 600").await;
    let killed = machine.shell("kill", json!({"handle": handle})).await;
    assert_eq!((&killed["statuscode"], &killed["data"]), (&json!(0), &json!({})));
    let job = machine.ended(&handle).await;
    assert_eq!((&job["status"], &job["signal"]), (&json!("stopped"), &json!(15)));
    machine.node.stop().await;
}

#[tokio::test]
async fn a_killed_command_runs_until_its_last_process_has_ended() {
    let mut machine = Machine::start(REAL, &[]).await;
    // The inner shell survives the first SIGTERM, but not the second.
    let inner = "trap 'trap - TERM; echo caught' TERM; echo ready; while :; do sleep 0.05; done";
    let handle = machine.start_command(&format!("({inner}) & wait")).await;
    let (stdout, code) =
        (machine.job(&handle).join("stdout"), machine.job(&handle).join("exitcode"));
    let has_printed = |text| std::fs::read_to_string(&stdout).unwrap().contains(text);
    wait_for("the start", || has_printed("ready")).await;

    machine.shell("kill", json!({"handle": handle})).await;
    wait_for("the end of the first process", || code.exists() && has_printed("caught")).await;
    let status = machine.shell("status", json!({"handle": handle})).await["data"].clone();
    machine.shell("kill", json!({"handle": handle})).await;

    assert_eq!((&status["status"], &status["exitcode"]), (&json!("running"), &Value::Null));
    let job = machine.ended(&handle).await;
    assert_eq!((&job["status"], &job["signal"]), (&json!("stopped"), &json!(15)));
    machine.node.stop().await;
}

#[tokio::test]
async fn a_command_that_was_not_killed_ends_before_its_background_processes() {
    let mut machine = Machine::start(REAL, &[]).await;
    let alive = machine.server.file("alive");
    std::fs::write(&alive, "").unwrap();
    let command = format!("while [ -e {} ]; do sleep 0.05; done &", alive.display());
    let handle = machine.start_command(&command).await;
    assert_eq!(machine.ended(&handle).await["status"], "stopped");
    machine.node.stop().await;
}

#[tokio::test]
async fn a_command_belongs_to_the_caller_who_started_it() {
    let mut machine = Machine::start(REAL, &[]).await;
    let handle = machine.start_command("sleep 600").await;
    let about = machine.job(&handle).join("about.json");
    let text = std::fs::read_to_string(&about).unwrap();
    std::fs::write(&about, text.replace("alice", "bob")).unwrap();

    assert_eq!(machine.shell("list", json!({})).await["data"], json!({"jobs": {}}));
    for action in ["status", "kill"] {
        let reply = machine.shell(action, json!({"handle": handle})).await;
        assert_eq!(reply["statuscode"], 5, "{reply}");
    }
    let statuses = machine.shell("statuses", json!({"handles": [handle]})).await;
    assert_eq!(statuses["data"]["statuses"][&handle]["status"], "error");

    std::fs::write(&about, text).unwrap();
    let killed = machine.shell("kill", json!({"handle": handle})).await;
    assert_eq!(killed["statuscode"], 0);
    machine.node.stop().await;
}

#[tokio::test]
async fn the_result_of_a_command_is_removed_after_a_day() {
    let mut machine = Machine::start(REAL, &[]).await;
    let (old, new) = (machine.start_command("true").await, machine.start_command("true").await);
    machine.ended(&old).await;
    machine.ended(&new).await;
    let exit_code = std::fs::File::options().write(true).open(machine.job(&old).join("exitcode"));
    let yesterday = SystemTime::now() - Duration::from_secs(25 * 3600);
    exit_code.unwrap().set_modified(yesterday).unwrap();

    let jobs = machine.shell("list", json!({})).await["data"]["jobs"].clone();

    assert_eq!(jobs.as_object().unwrap().keys().collect::<Vec<_>>(), [&new]);
    assert!(!machine.job(&old).exists());
    machine.node.stop().await;
}

#[tokio::test]
async fn a_command_that_cannot_start_names_the_reason() {
    let mut machine = Machine::start(REAL, &[]).await;
    let reply = machine.shell("start", json!({"command": "id", "user": "nosuch"})).await;
    let reason = "user \"nosuch\" does not exist on this node";
    assert_eq!((&reply["statuscode"], &reply["statusmsg"]), (&json!(5), &json!(reason)));
    std::fs::write(machine.server.file("jobs"), "").unwrap();
    let reply = machine.shell("start", json!({"command": "id"})).await;
    assert_eq!(reply["statuscode"], 5);
    assert!(reply["statusmsg"].as_str().unwrap().contains("jobs/shell"), "{reply}");
    machine.node.stop().await;
}

#[tokio::test]
async fn output_that_does_not_fit_into_a_message_keeps_both_ends() {
    let mut machine = Machine::start(REAL, &[]).await;
    let flood = r#"echo first; yes '€"' | head -n 600000; echo 'E: disk full'"#;
    let command = format!("{flood}; ({flood}) >&2");
    let reply = machine.shell("run", json!({ "command": command })).await;
    let stdout = reply["data"]["stdout"].as_str().unwrap();
    let (head, tail) = stdout.split_once("\n[...]\n").unwrap();
    assert!(head.starts_with("first\n") && tail.ends_with("\nE: disk full\n"));
    assert!(stdout.len() > 50_000 && !stdout.contains(char::REPLACEMENT_CHARACTER));
    let left_out = 2 * (3_000_019 - head.len() - tail.len());
    let note = format!("{left_out} bytes of the output do not fit into a message\n");
    assert_eq!(reply["data"]["stderr"].as_str().unwrap().strip_prefix(stdout), Some(&*note));
    machine.node.stop().await;
}

#[tokio::test]
async fn status_returns_large_output_without_gaps_from_any_offset() {
    let mut machine = Machine::start(REAL, &[]).await;
    let handle = machine.start_command("yes €€ | head -n 100000; echo end").await;
    assert_eq!(machine.ended(&handle).await["signal"], 0);
    let whole = "€€\n".repeat(100_000) + "end\n";
    let mut status = async |offset: u64| {
        let data = json!({"handle": handle, "stdout_offset": offset, "stderr_offset": offset});
        machine.shell("status", data).await["data"].clone()
    };

    let first = status(0).await["stdout"].as_str().unwrap().to_owned();
    let rest = status(first.len() as u64).await["stdout"].as_str().unwrap().to_owned();
    assert!(!rest.is_empty() && first + &rest == whole);
    for beyond in [whole.len() as u64, 1 << 40, u64::MAX] {
        let expected = json!({"status": "stopped", "stdout": "", "stderr": "", "exitcode": 0});
        assert_eq!(status(beyond).await, expected);
    }
    machine.node.stop().await;
}
