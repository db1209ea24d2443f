//! Callers who want to run other files than those of the task that they name, or that they may run.

use antiphon_puppet::TaskFile;
use serde_json::{Value, json};

use super::{ECHO, FROM_MODULES, Machine, printed};
use antiphon_testkit::puppet::StandIn;

fn with_files(mut data: Value, files: &[TaskFile]) -> Value {
    data["files"] = json!(serde_json::to_string(files).unwrap());
    data
}

#[tokio::test]
async fn a_task_runs_only_with_its_own_files() {
    let tasks = [("t/tasks/good.sh", "#!/bin/sh\n"), ("t/tasks/bad.sh", ECHO)];
    let mut machine = Machine::start(FROM_MODULES, &tasks).await;
    let log = machine.server.file("log");
    let bad = machine.inputs("t::bad", &json!({"log": log}));
    assert_eq!(machine.call("download", &bad).await["statuscode"], 0);
    let mut renamed = machine.files("t::bad");
    renamed[0].filename = "good.sh".to_owned();

    for (files, problem) in [
        (machine.files("t::bad"), "\"bad.sh\" is not a file of task t::good"),
        (renamed, "this node has another version of good.sh"),
    ] {
        let data = with_files(machine.inputs("t::good", &json!({"log": log})), &files);
        for action in ["download", "run_no_wait", "run_and_wait"] {
            let reply = machine.call(action, &data).await;
            assert_eq!(reply["statuscode"], 5, "{reply}");
            assert!(reply["statusmsg"].as_str().unwrap().ends_with(problem), "{reply}");
        }
    }
    assert!(!log.exists());
}

#[tokio::test]
async fn the_path_of_a_download_is_that_of_the_node_s_own_server() {
    let tasks = [("t/tasks/init.sh", ECHO), ("t/files/secret", "secret")];
    let mut stand_in = None;
    let mut machine = Machine::prepare(&tasks, async |folder, modules| {
        let started = StandIn::start(folder, modules).await;
        let config = super::from_server(&started);
        stand_in = Some(started);
        config
    })
    .await;
    let mut files = machine.files("t");
    files[0].uri.path = "/puppet/v3/file_content/modules/t/secret".to_owned();

    let data = with_files(machine.inputs("t", &json!({})), &files);
    assert_eq!(machine.call("download", &data).await["data"]["downloads"], 1);

    let asked = stand_in.unwrap().asked.lock().unwrap().clone();
    let [task, file] = &asked[..] else { panic!("the server is asked twice: {asked:?}") };
    assert!(task.starts_with("/puppet/v3/tasks/t/init?"), "{task}");
    assert!(file.starts_with("/puppet/v3/file_content/tasks/t/init.sh?"), "{file}");
}

#[tokio::test]
async fn only_configured_environments_have_tasks() {
    for (environments, status) in [("", 5), (r#", environments = ["production", "staging"]"#, 0)] {
        let config = format!(
            "authorization.enabled = false\n\
            tasks = {{ modules = \"modules\", spool = \"spool\"{environments} }}"
        );
        let mut machine = Machine::start(&config, &[("t/tasks/init.sh", "#!/bin/sh\n")]).await;
        let mut files = machine.files("t");
        files[0].uri.params.insert("environment".to_owned(), "staging".to_owned());
        let data = with_files(machine.inputs("t", &json!({})), &files);
        let reply = machine.call("download", &data).await;
        assert_eq!(reply["statuscode"], status, "{reply}");
        assert_eq!(
            machine.call("download", &machine.inputs("t", &json!({}))).await["statuscode"],
            0
        );
    }
}

#[tokio::test]
async fn the_policy_is_asked_for_the_action_and_for_the_task() {
    let config = r#"
        audit_file = "audit.log"
        tasks = { modules = "modules", spool = "spool" }
    "#;
    let tasks = [("t/tasks/good.sh", ECHO), ("t/tasks/bad.sh", ECHO)];
    let mut machine = Machine::start(config, &tasks).await;
    let log = machine.server.file("log");
    machine.allow("download run_and_wait task_status t::good");

    let bad = machine.inputs("t::bad", &json!({"log": log}));
    for action in ["download", "run_and_wait"] {
        let reply = machine.call(action, &bad).await;
        assert_eq!(reply["statuscode"], 1, "{reply}");
        assert_eq!(reply["statusmsg"], "You are not authorized to run Bolt Task t::bad");
    }
    assert!(!log.exists());
    let cache = machine.server.file("spool/.cache");
    assert!(!cache.exists(), "nothing was downloaded");
    let reply = machine.run("t::good", json!({"log": log}), json!({})).await;
    assert_eq!(reply["statuscode"], 0, "{reply}");
    let audit = machine.audit();
    let actions: Vec<_> = audit.iter().map(|line| line["action"].as_str().unwrap()).collect();
    assert_eq!(actions, ["download", "run_and_wait", "download", "run_and_wait", "t::good"]);
}

#[tokio::test]
async fn the_name_of_an_action_does_not_allow_a_task() {
    let config = "tasks = { modules = \"modules\", spool = \"spool\" }";
    let mut machine = Machine::start(config, &[("download/tasks/init.sh", "#!/bin/sh\n")]).await;
    let data = machine.inputs("download", &json!({}));
    machine.allow("download run_and_wait");
    assert_eq!(machine.call("download", &data).await["statuscode"], 1);
    machine.allow("download run_and_wait download::init");
    assert_eq!(machine.call("download", &data).await["statuscode"], 0);
}

#[tokio::test]
async fn the_audit_log_has_no_secret_inputs() {
    let config = r#"
        audit_file = "audit.log"
        authorization.enabled = false
        tasks = { modules = "modules", spool = "spool" }
    "#;
    let metadata = r#"{"parameters": {"user": {}, "password": {"sensitive": true}}}"#;
    let tasks = [("t/tasks/init.sh", "#!/bin/sh\n"), ("t/tasks/init.json", metadata)];
    let mut machine = Machine::start(config, &tasks).await;
    let input = json!({"user": "alice", "password": "hunter2"});
    assert_eq!(machine.run("t", input.clone(), json!({})).await["statuscode"], 0);
    // Without a description of the task, any input may be secret.
    let mut unknown = machine.inputs("t", &input);
    unknown["task"] = json!("t::unknown");
    assert_eq!(machine.call("run_no_wait", &unknown).await["statuscode"], 5);

    let inputs = machine.audit().into_iter().filter_map(|line| {
        let input = serde_json::from_str(line["data"]["input"].as_str()?).unwrap();
        Some((line["action"].as_str()?.to_owned(), input))
    });
    let shown = |user: &str| json!({"user": user, "password": "[redacted]"});
    let expected = [
        ("download", shown("alice")),
        ("run_and_wait", shown("alice")),
        ("t", shown("alice")),
        ("run_no_wait", shown("[redacted]")),
        ("t::unknown", shown("[redacted]")),
    ];
    let expected = expected.map(|(action, input)| (action.to_owned(), input));
    assert_eq!(inputs.collect::<Vec<(String, Value)>>(), expected);
}

/// OpenBolt and `mco tasks` describe files in their own way.
#[tokio::test]
async fn what_other_clients_send_is_accepted() {
    let metadata = r#"{"files": ["t/lib/x.rb"], "implementations": [
        {"name": "w.ps1", "requirements": ["powershell"]}, {"name": "u.sh", "requirements": ["shell"]}]}"#;
    let tasks = [
        ("t/tasks/init.json", metadata),
        ("t/tasks/w.ps1", "Write-Output 1"),
        ("t/tasks/u.sh", "#!/bin/sh\nls \"$PT__installdir/t/lib\"\n"),
        ("t/lib/x.rb", ""),
    ];
    let mut machine = Machine::start(FROM_MODULES, &tasks).await;
    // `mco tasks` sends the files of all systems, those for Windows first.
    let reply = machine.run("t", json!({}), json!({})).await;
    assert_eq!(printed(&reply), json!({"_output": "x.rb\n"}), "{reply}");
    // OpenBolt chooses the program, and sends another address for libraries.
    let mut files = machine.files("t");
    files.remove(0);
    files[1].uri.path = "/puppet/v3/file_content/plugins/t/x.rb".to_owned();
    let data = with_files(machine.inputs("t", &json!({})), &files);
    let reply = machine.call("run_and_wait", &data).await;
    assert_eq!(printed(&reply), json!({"_output": "x.rb\n"}), "{reply}");
}
