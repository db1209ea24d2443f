//! Tests of the agents that manage the machine. The test provides the programs that they call.

use crate::harness;
use crate::harness::caller::Caller;
use crate::harness::machine::{Machine, REAL};
use serde_json::{Value, json};

const SYSTEMCTL: &str = r#"
here=$(dirname "$0")
case "$1 $3" in
  "show sshd") if [ -e "$here/down" ]; then state=inactive; else state=active; fi
    printf 'LoadState=loaded\nActiveState=%s\n' "$state" ;;
  "show "*) printf 'LoadState=not-found\nActiveState=inactive\n' ;;
  "stop sshd") : > "$here/down" ;;
  "start sshd"|"restart sshd") /bin/rm -f "$here/down" ;;
  *) echo "Unit $3.service not found." >&2; exit 5 ;;
esac"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inputs_are_checked_before_anything_runs() {
    let mut machine = Machine::start(REAL, &[]).await;
    for (data, code) in [
        (json!({}), 3),
        (json!({"package": "--force"}), 4),
        (json!({"package": "a;b"}), 4),
        (json!({"package": "zsh", "other": 1}), 4),
        (json!({"package": 1}), 4),
    ] {
        let answer = machine.call("package", "status", data.clone()).await;
        assert_eq!(answer["statuscode"], code, "{data}");
    }
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_program_is_an_error_and_never_a_guess() {
    let mut machine = Machine::start(REAL, &[]).await;
    for (agent, action, data, program) in [
        ("package", "status", json!({"package": "zsh"}), "dpkg-query"),
        ("service", "status", json!({"service": "sshd"}), "systemctl"),
        ("puppet", "runonce", json!({}), "puppet"),
    ] {
        let answer = machine.call(agent, action, data).await;
        assert_eq!(answer["statuscode"], 1, "{answer}");
        let message = answer["statusmsg"].as_str().unwrap();
        assert!(message.contains(program) && message.contains("not installed"), "{message}");
    }
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_are_managed_with_systemctl() {
    let systemctl = SYSTEMCTL.replace("$(dirname \"$0\")", "${0%/*}").replace("$1 $3", "$1 $name");
    let systemctl = format!("for name; do :; done\n{systemctl}");
    let mut machine = Machine::start(REAL, &[("systemctl", &systemctl)]).await;
    for (action, status) in
        [("status", "running"), ("stop", "stopped"), ("start", "running"), ("restart", "running")]
    {
        let answer = machine.call("service", action, json!({"service": "sshd"})).await;
        assert_eq!(answer["data"]["status"], status, "{action}: {answer}");
    }
    let unknown = machine.call("service", "status", json!({"service": "nosuch"})).await;
    assert_eq!(unknown["data"]["status"], "unknown");
    let failed = machine.call("service", "start", json!({"service": "nosuch"})).await;
    assert_eq!(failed["statuscode"], 1);
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crashing_service_is_reported_as_stopped_and_can_be_stopped() {
    let systemctl = r#"
case "$1" in
  show) if [ -e "${0%/*}/down" ]; then echo ActiveState=inactive
    else printf 'ActiveState=activating\nSubState=auto-restart\n'; fi ;;
  stop) : > "${0%/*}/down" ;;
esac"#;
    let mut machine = Machine::start(REAL, &[("systemctl", systemctl)]).await;
    for (action, code) in [("restart", 0), ("start", 0), ("stop", 0), ("stop", 1)] {
        let answer = machine.call("service", action, json!({"service": "shop"})).await;
        assert_eq!(answer["data"]["status"], "stopped", "{action}: {answer}");
        assert_eq!(answer["statuscode"], code, "{action}: {answer}");
    }
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn puppet_is_disabled_enabled_and_run() {
    let puppet = "printf '%s\\n' \"$@\" > \"${0%/*}/arguments.new\"\n/bin/mv \"${0%/*}/arguments.new\" \"${0%/*}/arguments\"";
    let mut machine = Machine::start(REAL, &[("puppet", puppet)]).await;
    let disabled = machine.call("puppet", "disable", json!({"message": "change freeze"})).await;
    assert_eq!(disabled["data"]["enabled"], false, "{disabled}");
    assert!(machine.server.file("agent_disabled.lock").exists());
    let status = machine.call("puppet", "status", json!({})).await;
    assert_eq!(status["data"]["disable_message"], "change freeze");
    let refused = machine.call("puppet", "runonce", json!({})).await;
    assert_eq!(refused["statuscode"], 1);
    let summary = refused["data"]["summary"].as_str().unwrap();
    assert!(summary.contains("change freeze") && refused["statusmsg"] == summary, "{refused}");
    let again = machine.call("puppet", "disable", json!({})).await;
    assert_eq!((&again["statuscode"], &again["data"]["enabled"]), (&json!(1), &json!(false)));
    assert_eq!(again["data"]["status"], "Could not disable Puppet: Already disabled");
    let enabled = machine.call("puppet", "enable", json!({})).await;
    assert_eq!(enabled["data"]["enabled"], true);
    let run = machine.call("puppet", "runonce", json!({"noop": true, "tags": "ntp,ssh"})).await;
    assert_eq!(run["statuscode"], 0, "{run}");
    assert!(run["data"]["summary"].as_str().unwrap().ends_with(" --splaylimit=30"), "{run}");
    let arguments = machine.server.file("programs/arguments");
    harness::wait_for("a Puppet run", || arguments.exists()).await;
    let arguments = std::fs::read_to_string(arguments).unwrap();
    assert!(arguments.contains("--onetime") && arguments.contains("--tags=ntp,ssh"), "{arguments}");
    assert!(
        arguments.contains("--splay\n") && arguments.contains("--splaylimit=30\n"),
        "{arguments}"
    );
    let disabled = machine.call("puppet", "disable", json!({})).await;
    let reason = "Disabled by choria=alice.mcollective at 2026-11-24 03:11 UTC";
    assert_eq!(disabled["data"]["status"], format!("Successfully disabled Puppet: {reason}"));
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn puppet_runs_with_utf8_and_a_log_of_its_own_level() {
    let puppet =
        "echo \"$LC_ALL $*\" > \"${0%/*}/new\"\n/bin/mv \"${0%/*}/new\" \"${0%/*}/started\"";
    let mut machine = Machine::start(REAL, &[("puppet", puppet)]).await;

    machine.call("puppet", "runonce", json!({})).await;

    let started = machine.server.file("programs/started");
    harness::wait_for("a Puppet run", || started.exists()).await;
    let started = std::fs::read_to_string(started).unwrap();
    assert!(started.starts_with("C.UTF-8 agent") && started.contains(" --verbose"), "{started}");
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_have_a_locale_even_if_the_node_has_none() {
    let mut machine = Machine::start(REAL, &[]).await;
    let own = std::env::var("LANG").ok().filter(|name| !["", "C", "POSIX"].contains(&&**name));
    let user = std::process::Command::new("id").arg("-un").output().unwrap().stdout;
    let user = String::from_utf8(user).unwrap();
    let command = "printf %s \"$LANG\"";
    for inputs in [json!({"command": command}), json!({"command": command, "user": user.trim()})] {
        let answer = machine.call("shell", "run", inputs).await;
        assert_eq!(answer["data"]["stdout"], own.as_deref().unwrap_or("C.UTF-8"), "{answer}");
    }
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_run_of_puppet_reports_zeros() {
    let mut machine = Machine::start(REAL, &[]).await;
    let answer = machine.call("puppet", "last_run_summary", json!({})).await;
    let (data, resources) = (&answer["data"], &answer["data"]["summary"]["resources"]);
    assert_eq!((&answer["statuscode"], &data["lastrun"]), (&json!(0), &json!(0)), "{answer}");
    assert_eq!((&data["type_distribution"], &resources["failed"]), (&json!({}), &json!(0)));
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn puppet_errors_are_returned_only_on_request() {
    let mut machine = Machine::start(REAL, &[]).await;
    let report = machine.server.file("last_run_report.yaml");
    let log = "logs:\n\
        - {level: err, message: broken, source: Puppet, time: '2026-11-24T02:21:39.1+00:00'}\n\
        - {level: notice, message: +password, source: /File, time: '2026-11-24T02:21:40.1+00:00'}\n";
    std::fs::write(&report, log).unwrap();
    let mut ask = async |data| machine.call("puppet", "last_run_summary", data).await;

    assert_eq!(ask(json!({})).await["data"]["logs"], json!([]));
    let answer = ask(json!({"logs": true})).await;
    let logs = &answer["data"]["logs"];
    assert_eq!((&logs[0]["msg"], &logs[1]["time"]), (&json!("broken"), &json!(1_795_486_900)));
    assert!(!answer.to_string().contains("password"), "{answer}");
    std::fs::write(&report, "logs: [").unwrap();
    let answer = ask(json!({"logs": true})).await;
    assert_eq!((&answer["statuscode"], &answer["data"]["logs"]), (&json!(0), &json!([])));
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn puppet_run_is_initiated_after_its_files_were_located() {
    // This Puppet reports its folders only when the test allows it.
    let puppet = "[ \"$1\" = config ] || exit 0\n: > \"${0%/*}/asked\"\n\
        until [ -e \"${0%/*}/allowed\" ]; do /bin/sleep 0.05; done\necho \"statedir = ${0%/*}\"";
    let config = REAL.replace("agents.puppet_state = \".\"\n", "");
    let Machine { server, node, mut caller } = Machine::start(&config, &[("puppet", puppet)]).await;
    let later_ms = Caller::AT_MS + 5000;
    let let_time_pass = async {
        harness::wait_for("a question to Puppet", || server.file("programs/asked").exists()).await;
        node.set_clock(later_ms);
        std::fs::write(server.file("programs/allowed"), "").unwrap();
    };

    let inputs = json!({});
    let (run, ()) = tokio::join!(caller.call("puppet", "runonce", &inputs), let_time_pass);

    assert_eq!(run["data"]["initiated_at"], later_ms / 1000, "{run}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_server_of_a_run_is_the_callers_choice_only_where_the_node_says_so() {
    let server = json!({"server": "puppet.elsewhere.example:8141"});
    let mut machine = Machine::start(REAL, &[("puppet", "")]).await;
    let refused = machine.call("puppet", "runonce", server.clone()).await;
    assert_eq!(refused["statuscode"], 1, "{refused}");
    assert!(refused["statusmsg"].as_str().unwrap().contains("allow_server_override"), "{refused}");
    machine.node.stop().await;
    let puppet =
        "printf '%s\\n' \"$@\" > \"${0%/*}/new\"\n/bin/mv \"${0%/*}/new\" \"${0%/*}/arguments\"";
    let allowed = format!("{REAL}agents.puppet_server_override = true\n");
    let mut machine = Machine::start(&allowed, &[("puppet", puppet)]).await;
    let run = machine.call("puppet", "runonce", server).await;
    assert_eq!(run["statuscode"], 0, "{run}");
    let arguments = machine.server.file("programs/arguments");
    harness::wait_for("a Puppet run", || arguments.exists()).await;
    let arguments = std::fs::read_to_string(arguments).unwrap();
    assert!(
        arguments.contains("--server=puppet.elsewhere.example\n--masterport=8141\n"),
        "{arguments}"
    );
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broken_summary_keeps_no_run_back() {
    let mut machine = Machine::start(REAL, &[("puppet", "")]).await;
    std::fs::write(machine.server.file("last_run_summary.yaml"), "---\ntime: [").unwrap();
    let status = machine.call("puppet", "status", json!({})).await;
    assert_eq!((&status["statuscode"], &status["data"]["lastrun"]), (&json!(0), &json!(0)));
    let message = status["data"]["message"].as_str().unwrap();
    assert!(message.contains("last_run_summary.yaml"), "{message}");
    let run = machine.call("puppet", "runonce", json!({})).await;
    assert_eq!(run["statuscode"], 0, "{run}");
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn puppet_is_asked_where_it_keeps_its_files() {
    let puppet =
        "[ \"$1 $2\" = 'config print' ] && printf 'statedir = %s/elsewhere\\n' \"${0%/*}\"; :";
    let asked = REAL.replace("agents.puppet_state = \".\"\n", "");
    let mut machine = Machine::start(&asked, &[("puppet", puppet)]).await;
    let state = machine.server.file("programs/elsewhere");
    std::fs::create_dir(&state).unwrap();
    std::fs::write(state.join("last_run_summary.yaml"), "time:\n  last_run: 1795486900\n").unwrap();
    let status = machine.call("puppet", "status", json!({})).await;
    assert_eq!(status["data"]["lastrun"], 1_795_486_900, "{status}");
    let disabled = machine.call("puppet", "disable", json!({})).await;
    assert_eq!(disabled["statuscode"], 0, "{disabled}");
    assert!(state.join("agent_disabled.lock").exists());
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simulated_machines_say_so_in_every_reply() {
    let mut machine = Machine::start("backends.simulated = true", &[]).await;
    for (agent, action, data) in [
        ("package", "status", json!({"package": "bash"})),
        ("package", "install", json!({"package": "zsh"})),
        ("package", "checkupdates", json!({})),
        ("service", "restart", json!({"service": "sshd"})),
        ("service", "start", json!({"service": "nosuch"})),
        ("puppet", "disable", json!({"message": "freeze"})),
        ("puppet", "disable", json!({"message": "freeze"})),
        ("puppet", "status", json!({})),
        ("puppet", "enable", json!({})),
        ("puppet", "runonce", json!({})),
        ("puppet", "last_run_summary", json!({})),
    ] {
        let answer = machine.call(agent, action, data).await;
        assert_eq!(answer["data"]["simulated"], true, "{agent} {action}: {answer}");
    }
    machine.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_no_policy_allows_is_denied_and_what_is_allowed_is_recorded() {
    let more = REAL.replace("authorization.enabled = false", "audit_file = \"audit.log\"");
    let mut machine = Machine::start(&more, &[]).await;
    let denied = machine.call("shell", "run", json!({"command": "true"})).await;
    assert_eq!(denied["statuscode"], 1);
    assert_eq!(denied["statusmsg"], "You are not authorized to call this agent or action");
    std::fs::create_dir(machine.server.file("policies")).unwrap();
    let policy = "policy default deny\nallow\tchoria=alice.mcollective\trun\tcountry=mt\tone\n";
    std::fs::write(machine.server.file("policies/shell.policy"), policy).unwrap();
    let allowed = machine.call("shell", "run", json!({"command": "true"})).await;
    assert_eq!(allowed["statuscode"], 0, "{allowed}");
    let log = std::fs::read_to_string(machine.server.file("audit.log")).unwrap();
    let line: Value = serde_json::from_str(log.lines().next().unwrap()).unwrap();
    assert_eq!(line["caller"], "choria=alice.mcollective");
    assert_eq!((&line["agent"], &line["action"]), (&json!("shell"), &json!("run")));
    assert_eq!(line["data"]["command"], "true");
    assert_eq!(log.lines().count(), 1, "what is denied is not recorded as a call");
    machine.node.stop().await;
}
