//! `tasks` on nodes that have the files, have other files, miss requests, or fail.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use antiphon_client::{Client, Environment};
use serde_json::{Value, json};

use crate::nodes::{among, silent};
use crate::support::{Ended, Log, Script, ok, run_in};

/// Creates a module path with a task that takes a version.
fn modules() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), "shop/tasks/deploy.sh", "#!/bin/sh\n");
    let metadata = json!({"parameters": {"version": {"type": "String[1]"},
        "token": {"type": "Optional[String[8]]", "sensitive": true}}});
    write(folder.path(), "shop/tasks/deploy.json", &metadata.to_string());
    folder
}

fn write(folder: &Path, name: &str, text: &str) -> PathBuf {
    let path = folder.join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(&path, text).unwrap();
    path
}

/// Connects a client to nodes, and creates a folder of modules. Command lines refer to this folder
/// as `MODULES`.
async fn with_modules(nodes: &[(&'static str, Script)]) -> (Client, Log, tempfile::TempDir) {
    let (mut client, log) = among(nodes).await;
    let folder = modules();
    client.config.origin = write(folder.path(), "client.conf", "plugin.antiphon.region = eu\n");
    (client, log, folder)
}

async fn tasks(client: &mut Client, line: &str, folder: &tempfile::TempDir) -> Ended {
    let line = line.replace("MODULES", &folder.path().display().to_string());
    run_in(client, &line, "", &Environment::new([], folder.path().to_owned())).await
}

/// Returns the request id and the inputs of each request for an action.
fn asked(log: &Log, action: &str) -> Vec<(String, Value)> {
    let log = log.lock().unwrap();
    let requests = log.iter().filter_map(|(_, request)| {
        let body: Value = serde_json::from_slice(&request.message).ok()?;
        (body["action"] == action).then(|| (request.head.id.to_string(), body["data"].clone()))
    });
    requests.collect()
}

fn state(body: &Value, exit_code: i64, completed: bool, stdout: &Value) -> String {
    let data = json!({"task": "shop::deploy", "callerid": "choria=alice.mcollective", "exitcode": exit_code,
        "stdout": stdout.to_string(), "stderr": "", "completed": completed, "runtime": 1.5, "start_time": 1});
    match stdout.get("_error") {
        None => ok(body, data),
        Some(error) => json!({"action": body["action"], "statuscode": 1, "data": data,
            "statusmsg": format!("{}: {}", error["kind"], error["msg"])})
        .to_string(),
    }
}

/// Simulates a node that has the files of the task. The task has ended when its state is requested
/// for the third time.
fn good(identity: &str, body: &Value) -> Vec<String> {
    static ASKED: AtomicUsize = AtomicUsize::new(0);
    match body["action"].as_str() {
        Some("download") => vec![ok(body, json!({"downloads": 0}))],
        Some("run_no_wait") => vec![ok(body, json!({"task_id": "x"}))],
        Some("task_status") => match ASKED.fetch_add(1, Ordering::SeqCst) {
            0 | 1 => vec![state(body, -1, false, &json!({"_output": ""}))],
            _ => vec![state(body, 0, true, &json!({"status": "deployed"}))],
        },
        _ => silent(identity, body),
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_is_downloaded_started_and_followed_under_one_id() {
    let (mut client, log, folder) = with_modules(&[("n1", good)]).await;

    let line = "tasks run shop::deploy version=1.10 --modules MODULES -v";
    let ended = tasks(&mut client, line, &folder).await;

    assert_eq!(ended.code(), 0, "{ended:?}");
    assert!(ended.out.starts_with("n1\n    {\"status\":\"deployed\"}\n"), "{}", ended.out);
    assert!(ended.out.contains("\neu          1          1       0"), "{}", ended.out);
    // A node that has all files is asked only once.
    let downloads = asked(&log, "download");
    assert_eq!(downloads.len(), 1);
    let files: Value = serde_json::from_str(downloads[0].1["files"].as_str().unwrap()).unwrap();
    assert_eq!(files[0]["uri"]["path"], "/puppet/v3/file_content/tasks/shop/deploy.sh");
    let [(id, started)] = &asked(&log, "run_no_wait")[..] else { panic!("it is started once") };
    assert_eq!(started["input"], r#"{"version":"1.10"}"#);
    assert!(started.get("input_method").is_none() && started.get("run_as").is_none());
    assert!(ended.err.contains(id.as_str()) && id.len() == 32, "{}", ended.err);
    let states = asked(&log, "task_status");
    assert_eq!(states.len(), 3);
    assert!(states.iter().all(|(_, data)| data["task_id"] == id.as_str()));
}

#[tokio::test(start_paused = true)]
async fn a_node_of_a_list_that_is_gone_does_not_delay_the_others() {
    fn here(identity: &str, body: &Value) -> Vec<String> {
        match body["action"].as_str() {
            Some("ping") => vec![ok(body, json!({"pong": 1}))],
            Some("task_status") => vec![state(body, 0, true, &json!({"status": "deployed"}))],
            _ => good(identity, body),
        }
    }
    let (mut client, _log, folder) = with_modules(&[("n1", here)]).await;
    let start = tokio::time::Instant::now();

    let line = "tasks run shop::deploy version=1 --modules MODULES -I n1 -I gone --timeout 5";
    let ended = tasks(&mut client, line, &folder).await;

    assert_eq!(ended.code(), 2);
    assert!(ended.out.contains("gone silent: no answer to a ping\n"), "{}", ended.out);
    assert!(ended.out.contains("\n?           1          0       0"), "{}", ended.out);
    assert!(ended.out.contains("\neu          1          1       0"), "{}", ended.out);
    assert!(start.elapsed().as_secs() < 15, "{:?}", start.elapsed());
}

/// Simulates a node whose server always has another version of the files.
fn outdated(identity: &str, body: &Value) -> Vec<String> {
    match body["action"].as_str() {
        Some("download") => vec![ok(body, json!({"downloads": 1}))],
        _ => silent(identity, body),
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_with_another_version_is_found_by_asking_twice_and_runs_nothing() {
    let (mut client, log, folder) = with_modules(&[("n1.far.us", outdated)]).await;
    let line = "tasks run shop::deploy version=1 --modules MODULES";
    let ended = tasks(&mut client, line, &folder).await;
    assert_eq!(ended.code(), 2);
    let told =
        "n1.far.us not run: its Puppet Server of region us has another version of the task\n";
    assert!(ended.out.starts_with(told), "{}", ended.out);
    assert_eq!((asked(&log, "download").len(), asked(&log, "run_no_wait").len()), (2, 0));
}

/// Simulates nodes of two systems: w1 reports Windows, and all others report Debian.
fn of_two_systems(identity: &str, body: &Value) -> Vec<String> {
    let family = if identity == "w1" { "windows" } else { "Debian" };
    match body["action"].as_str() {
        Some("get_facts") => vec![ok(body, json!({"values": {"os.family": family}}))],
        _ => always_good(identity, body),
    }
}

#[tokio::test(start_paused = true)]
async fn each_system_gets_its_own_program_first_and_inputs_as_that_wants_them() {
    let nodes: [(&str, Script); 2] = [("n1", of_two_systems), ("w1", of_two_systems)];
    let (mut client, log, folder) = with_modules(&nodes).await;
    let metadata = json!({"implementations": [
        {"name": "tidy_w.ps1", "requirements": ["powershell"], "input_method": "powershell"},
        {"name": "tidy_u.sh", "requirements": ["shell"], "input_method": "stdin"},
    ]});
    write(folder.path(), "shop/tasks/tidy.json", &metadata.to_string());
    write(folder.path(), "shop/tasks/tidy_w.ps1", "");
    write(folder.path(), "shop/tasks/tidy_u.sh", "#!/bin/sh\n");
    // Quotes and line breaks pass through two layers of JSON, but never through a shell.
    write(folder.path(), "inputs.json", &json!({"text": "a \"b\" 'c'\n$(d)"}).to_string());

    let line = "tasks run shop::tidy @MODULES/inputs.json --modules MODULES";
    let ended = tasks(&mut client, line, &folder).await;

    assert_eq!(ended.code(), 0, "{ended:?}");
    let started = asked(&log, "run_no_wait");
    let of = |method: Option<&str>| {
        let (_, data) = started.iter().find(|(_, data)| data["input_method"].as_str() == method)?;
        let files: Value = serde_json::from_str(data["files"].as_str()?).ok()?;
        assert_eq!(files.as_array()?.len(), 1, "programs of other systems are left out");
        let input: Value = serde_json::from_str(data["input"].as_str()?).ok()?;
        assert_eq!(input["text"], "a \"b\" 'c'\n$(d)");
        Some(files[0]["filename"].as_str()?.to_owned())
    };
    assert_eq!(of(Some("powershell")).as_deref(), Some("tidy_w.ps1"));
    // The method is never `stdin`, because that would hide the location of the task's files.
    assert_eq!(of(None).as_deref(), Some("tidy_u.sh"));
}

#[tokio::test(start_paused = true)]
async fn inputs_from_a_file_keep_their_characters() {
    let (mut client, log, folder) = with_modules(&[("n1", always_good)]).await;
    write(folder.path(), "shop/tasks/free.sh", "");
    write(folder.path(), "inputs.yaml", "\u{feff}tag: 1.10\r\ncommit: 1234e5\r\ncount: 5\r\n");

    let line = "tasks run shop::free @MODULES/inputs.yaml --modules MODULES";
    let ended = tasks(&mut client, line, &folder).await;

    assert_eq!(ended.code(), 0, "{ended:?}");
    let input = asked(&log, "run_no_wait")[0].1["input"].as_str().unwrap().to_owned();
    let input: Value = serde_json::from_str(&input).unwrap();
    assert_eq!(input, json!({"tag": "1.10", "commit": "1234e5", "count": 5}));
}

#[tokio::test(start_paused = true)]
async fn numbers_in_json_keep_their_characters_too() {
    let (mut client, log, folder) = with_modules(&[("n1", always_good)]).await;
    write(folder.path(), "shop/tasks/free.sh", "");
    write(
        folder.path(),
        "inputs.json",
        r#"{"tag": 1.10, "more": {"serial": 12345678901234567890123}}"#,
    );
    write(folder.path(), "INPUTS.YAML", "count: 5\n");

    let line = "tasks run shop::free @MODULES/inputs.json @MODULES/INPUTS.YAML list=[1.10] --modules MODULES";
    let ended = tasks(&mut client, line, &folder).await;

    assert_eq!(ended.code(), 0, "{ended:?}");
    let input = asked(&log, "run_no_wait")[0].1["input"].as_str().unwrap().to_owned();
    let input: Value = serde_json::from_str(&input).unwrap();
    let more = json!({"serial": "12345678901234567890123"});
    assert_eq!(input, json!({"tag": "1.10", "more": more, "count": 5, "list": ["1.10"]}));
}

/// Simulates nodes with the facts that Puppet's agent has. Only n1 has the agent.
fn with_and_without_puppet(identity: &str, body: &Value) -> Vec<String> {
    let version = if identity == "n1" { json!("8.10.0") } else { Value::Null };
    let values = json!({"os.family": "Debian", "aio_agent_version": version});
    match body["action"].as_str() {
        Some("get_facts") => vec![ok(body, json!({"values": values}))],
        _ => always_good(identity, body),
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_without_puppet_get_the_program_that_needs_none() {
    let script: Script = with_and_without_puppet;
    let (mut client, log, folder) = with_modules(&[("n1", script), ("n2", script)]).await;
    let metadata = json!({"implementations": [
        {"name": "tidy_r.rb", "requirements": ["puppet-agent"]},
        {"name": "tidy_u.sh", "requirements": ["shell"]},
    ]});
    write(folder.path(), "shop/tasks/tidy.json", &metadata.to_string());
    write(folder.path(), "shop/tasks/tidy_r.rb", "");
    write(folder.path(), "shop/tasks/tidy_u.sh", "");

    let ended = tasks(&mut client, "tasks run shop::tidy --modules MODULES", &folder).await;

    assert_eq!(ended.code(), 0, "{ended:?}");
    assert_eq!(asked(&log, "get_facts").len(), 2, "each node is asked once for its facts");
    let log = log.lock().unwrap();
    let started = log.iter().filter_map(|(subject, request)| {
        let body: Value = serde_json::from_slice(&request.message).ok()?;
        let files = body["data"]["files"].as_str().filter(|_| body["action"] == "run_no_wait")?;
        let files: Value = serde_json::from_str(files).ok()?;
        let (_, node) = subject.rsplit_once('.')?;
        Some((node.to_owned(), files[0]["filename"].as_str()?.to_owned()))
    });
    let mut programs: Vec<_> = started.collect();
    programs.sort();
    let expected = [("n1", "tidy_r.rb"), ("n2", "tidy_u.sh")];
    assert_eq!(programs, expected.map(|(node, program)| (node.to_owned(), program.to_owned())));
}

/// Simulates a node that misses the first request for each action, and on which the task fails.
fn deaf_once(identity: &str, body: &Value) -> Vec<String> {
    static DOWNLOADS: AtomicUsize = AtomicUsize::new(0);
    static ASKED: AtomicUsize = AtomicUsize::new(0);
    match body["action"].as_str() {
        Some("download") if DOWNLOADS.fetch_add(1, Ordering::SeqCst) == 0 => Vec::new(),
        Some("download") => vec![ok(body, json!({"downloads": 0}))],
        Some("run_no_wait") if ASKED.fetch_add(1, Ordering::SeqCst) == 0 => Vec::new(),
        Some("run_no_wait") => vec![ok(body, json!({"task_id": "x"}))],
        Some("task_status") => {
            let error = json!({"kind": "shop/closed", "msg": "closed", "details": {}});
            vec![state(body, 0, true, &json!({"_output": "so far\n", "_error": error}))]
        }
        _ => silent(identity, body),
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_request_is_sent_again_with_the_same_id_and_an_error_is_a_failure() {
    let (mut client, log, folder) = with_modules(&[("n1", deaf_once)]).await;
    let line = "tasks run shop::deploy version=1 --modules MODULES -o json";
    let ended = tasks(&mut client, line, &folder).await;
    assert_eq!(ended.code(), 2);
    assert_eq!(asked(&log, "download").len(), 2);
    let started = asked(&log, "run_no_wait");
    assert_eq!((started.len(), &started[0]), (2, &started[1]));
    let node = &ended.json()["nodes"][0];
    assert_eq!((&node["state"], &node["reason"]), (&json!("failed"), &json!("closed")));
    assert_eq!(node["output"], json!({"_output": "so far\n"}));
    assert_eq!(ended.json()["regions"]["eu"]["failed"], 1);
}

/// Simulates a node that has the files and answers pings, but no other request.
fn large(identity: &str, body: &Value) -> Vec<String> {
    match body["action"].as_str() {
        Some("ping") => vec![ok(body, json!({"pong": 1}))],
        _ => lost(identity, body),
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_node_that_answers_pings_may_have_too_much_to_say() {
    let (mut client, _, folder) = with_modules(&[("n1", large)]).await;
    let line = "tasks run shop::deploy version=1 --modules MODULES";
    let ended = tasks(&mut client, line, &folder).await;
    assert_eq!(ended.code(), 3);
    assert!(ended.out.contains("too large for a message"), "{}", ended.out);
}

/// Simulates a node that has the files, but answers no other request.
fn lost(identity: &str, body: &Value) -> Vec<String> {
    match body["action"].as_str() {
        Some("download") => vec![ok(body, json!({"downloads": 0}))],
        _ => silent(identity, body),
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_falls_silent_ends_nothing_for_others() {
    let (mut client, _, folder) = with_modules(&[("n1", lost), ("n2", always_good)]).await;
    let line = "tasks run shop::deploy version=1 --modules MODULES -v";
    let ended = tasks(&mut client, line, &folder).await;
    assert_eq!(ended.code(), 2);
    assert!(ended.out.starts_with("n1 silent: no answer\nn2\n"), "{}", ended.out);
}

fn always_good(identity: &str, body: &Value) -> Vec<String> {
    match body["action"].as_str() {
        Some("task_status") => vec![state(body, 0, true, &json!({}))],
        Some("run_no_wait") => vec![ok(body, json!({"task_id": "x"}))],
        _ => lost(identity, body),
    }
}

#[tokio::test(start_paused = true)]
async fn what_no_node_would_take_is_refused_before_any_is_asked() {
    let (mut client, log, folder) = with_modules(&[("n1", always_good)]).await;
    write(folder.path(), "shop/tasks/big.sh", "");
    write(folder.path(), "shop/tasks/big.json", r#"{"files": ["shop/files/"]}"#);
    for file in 0..20 {
        write(folder.path(), &format!("shop/files/helper-{file}"), "");
    }
    write(folder.path(), "inputs.yaml", "version: [1]\n");
    for (line, problem) in [
        ("shop::big", "task shop::big has 21 files: nodes accept a list of 4000 characters"),
        ("shop::deploy", "task shop::deploy needs input \"version\" (String[1])"),
        ("shop::deploy version=1 --noop", "task shop::deploy does not support noop"),
        ("shop::deploy version=1 token=short", "must be Optional[String[8]], found [redacted]"),
        ("shop::deploy @MODULES/inputs.yaml", "must be String[1], found [1]"),
        ("shop::deploy version", "argument \"version\" is not name=value"),
        ("shop::nothing", "no task shop::nothing in "),
    ] {
        let line = format!("tasks run {line} --modules MODULES");
        let ended = tasks(&mut client, &line, &folder).await;
        assert_eq!(ended.code(), 64, "{line}");
        let told = ended.result.unwrap_err().to_string();
        assert!(told.contains(problem), "{line}: {told}");
    }
    assert!(log.lock().unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_interrupt_leaves_the_task_running_and_says_how_to_ask_again() {
    let (mut client, log, folder) = with_modules(&[("n1", for_ever)]).await;
    let (stop, seen) = (client.stop.clone(), log.clone());
    tokio::spawn(async move {
        while asked(&seen, "task_status").len() < 2 {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
        stop.cancel();
    });
    let line = "tasks run shop::deploy version=1 --modules MODULES";
    let ended = tasks(&mut client, line, &folder).await;
    let id = &asked(&log, "run_no_wait")[0].0;
    let told = format!(
        "The task is still running on 1 nodes. To show its state later:\n  antiphon tasks status {id}\n"
    );
    assert!(ended.err.ends_with(&told), "{}", ended.err);
    assert_eq!(ended.code(), 2);
}

fn for_ever(identity: &str, body: &Value) -> Vec<String> {
    match body["action"].as_str() {
        Some("task_status") => vec![state(body, -1, false, &json!({"_output": ""}))],
        _ => always_good(identity, body),
    }
}

/// Simulates a node that does not know the task.
fn unknown(identity: &str, body: &Value) -> Vec<String> {
    let error = json!({"_error": {"kind": "choria/unknown_task", "msg": "m", "details": {}}});
    let data =
        json!({"exitcode": 127, "completed": false, "runtime": 0, "stdout": error.to_string()});
    match body["action"].as_str() {
        Some("task_status") => vec![
            json!({"action": "task_status", "statuscode": 3, "statusmsg": "m", "data": data})
                .to_string(),
        ],
        _ => silent(identity, body),
    }
}

#[tokio::test(start_paused = true)]
async fn the_state_of_a_task_is_that_of_the_nodes_that_know_it() {
    let nodes: [(&str, Script); 2] = [("n1", unknown), ("n2", always_good)];
    let (mut client, _, folder) = with_modules(&nodes).await;
    let id = "45250c07824f5922be68468d08f6b76c";
    let ended = tasks(&mut client, &format!("tasks status {id} -o json"), &folder).await;
    assert_eq!(ended.code(), 0, "{ended:?}");
    assert_eq!(ended.json()["total"]["nodes"], 1);
    assert_eq!(ended.json()["task"], "shop::deploy");
    let ended = tasks(&mut client, &format!("tasks status {id} -I n1"), &folder).await;
    assert_eq!(ended.code(), 3);
    assert_eq!(ended.result.unwrap_err().to_string(), format!("none of 1 nodes knows task {id}"));
}

/// Simulates a node whose task prints its inputs.
fn talkative(identity: &str, body: &Value) -> Vec<String> {
    match body["action"].as_str() {
        Some("task_status") => {
            let printed = json!({"token": "open-sesame", "_output": "open-sesame for 1.10"});
            vec![state(body, 0, true, &printed)]
        }
        _ => always_good(identity, body),
    }
}

#[tokio::test(start_paused = true)]
async fn inputs_that_a_task_marks_as_sensitive_are_masked_in_its_output() {
    let (mut client, _, folder) = with_modules(&[("n1", talkative)]).await;
    for more in ["-v", "-o json"] {
        let line = "tasks run shop::deploy version=1.10 token=open-sesame --modules MODULES";
        let ended = tasks(&mut client, &format!("{line} {more}"), &folder).await;
        assert_eq!(ended.code(), 0, "{ended:?}");
        assert!(ended.out.contains("******** for 1.10"), "{}", ended.out);
        assert!(!format!("{ended:?}").contains("sesame"), "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn unanswered_start_is_neither_running_nor_not_run() {
    fn misses_starts(identity: &str, body: &Value) -> Vec<String> {
        let unknown = json!({"statuscode": 3, "statusmsg": "Task x have not been run",
            "data": {"completed": false, "exitcode": 127}});
        match body["action"].as_str() {
            Some("run_no_wait") => Vec::new(),
            Some("task_status") => vec![unknown.to_string()],
            _ => good(identity, body),
        }
    }
    let (mut client, _, folder) = with_modules(&[("n1", misses_starts)]).await;
    for option in ["", "--background"] {
        let line = format!("tasks run shop::deploy version=1 --modules MODULES {option}");
        let ended = tasks(&mut client, &line, &folder).await;
        assert!(ended.code() != 0 && ended.out.contains("may still run"), "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn file_of_inputs_is_refused_if_it_is_too_large_or_has_a_second_document() {
    let (mut client, log, folder) = with_modules(&[("n1", good)]).await;
    let large = format!(r#"{{"version": "1"}}{}"#, " ".repeat(1 << 20));
    let multiplied = format!("a: &a [{}]\nb: [{}]", "1,".repeat(1000), "*a,".repeat(300));
    for (name, text, error) in [
        ("large.json", large.as_str(), "it is larger than the limit of 1 MiB"),
        ("aliases.yaml", &multiplied, "line 2: the document has too many values"),
        ("two.yaml", "version: '1'\n---\nversion: '2'\n", "line 3: a second YAML document"),
    ] {
        write(folder.path(), name, text);
        let line = format!("tasks run shop::deploy @MODULES/{name} --modules MODULES");

        let ended = tasks(&mut client, &line, &folder).await;

        let shown = format!("{ended:?}");
        assert!(ended.code() == 64 && shown.contains(name) && shown.contains(error), "{shown}");
    }
    assert!(asked(&log, "download").is_empty());
}

#[tokio::test(start_paused = true)]
async fn file_of_inputs_may_have_empty_documents() {
    let (mut client, log, folder) = with_modules(&[("n1", outdated)]).await;
    write(folder.path(), "inputs.yaml", "---\nversion: 1.10\n---\n# the end\n");

    tasks(&mut client, "tasks run shop::deploy @MODULES/inputs.yaml --modules MODULES", &folder)
        .await;

    assert!(!asked(&log, "download").is_empty());
}
