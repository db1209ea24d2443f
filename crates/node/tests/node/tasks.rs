//! Tests of `bolt_tasks`, which runs Puppet's tasks. Their files come from a Puppet Server or from
//! local modules.

mod choria;
mod programs;
mod server;
mod trust;

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::harness::broker::NatsServer;
use crate::harness::caller::Caller;
use crate::harness::client::CLIENT;
use crate::harness::nodes::{N1, TestNode, write_config};
use crate::harness::wait_for;
use antiphon_puppet::{Modules, TaskFile};
use antiphon_testkit::puppet::StandIn;
use serde_json::{Value, json};

/// A node that runs tasks, and a caller.
struct Machine {
    server: NatsServer,
    node: Option<TestNode>,
    config: PathBuf,
    caller: Caller,
    modules: PathBuf,
}

const FROM_MODULES: &str = r#"
authorization.enabled = false
tasks = { modules = "modules", spool = "spool" }
"#;

impl Machine {
    /// Starts a node with this configuration, and with these tasks in a module `t`.
    async fn start(config: &str, tasks: &[(&str, &str)]) -> Self {
        Self::prepare(tasks, async |_, _| config.to_owned()).await
    }

    async fn prepare(
        tasks: &[(&str, &str)],
        config: impl AsyncFnOnce(&Path, &Path) -> String,
    ) -> Self {
        Self::with_file(tasks, async |server, modules| {
            write_config(server, &config(server.folder(), modules).await)
        })
        .await
    }

    /// Starts a node with the configuration file that `config` writes.
    async fn with_file(
        tasks: &[(&str, &str)],
        config: impl AsyncFnOnce(&NatsServer, &Path) -> PathBuf,
    ) -> Self {
        let server = NatsServer::start(&[N1, CLIENT]).await;
        let modules = server.file("modules");
        for (name, text) in tasks {
            let path = modules.join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let config = config(&server, &modules).await;
        let caller = Caller::connect(&server).await;
        let mut machine = Self { server, node: None, config, caller, modules };
        machine.start_node().await;
        machine
    }

    async fn start_node(&mut self) {
        self.node = Some(TestNode::start(self.config.clone(), Caller::AT_MS).await);
        self.caller.wait_for_startup().await;
    }

    /// Returns the files of a task in the form in which a client sends them.
    fn files(&self, task: &str) -> Vec<TaskFile> {
        let modules = Modules::new(vec![self.modules.clone()]);
        modules.task(&task.parse().unwrap(), "production").unwrap().files
    }

    fn inputs(&self, task: &str, input: &Value) -> Value {
        let files = serde_json::to_string(&self.files(task)).unwrap();
        json!({"task": task, "environment": "production", "files": files, "input": input.to_string()})
    }

    async fn call(&mut self, action: &str, data: &Value) -> Value {
        self.caller.call("bolt_tasks", action, data).await
    }

    /// Downloads a task, runs it and waits for its end.
    async fn run(&mut self, task: &str, input: Value, more: Value) -> Value {
        let mut data = self.inputs(task, &input);
        let downloaded = self.call("download", &data).await;
        assert_eq!(downloaded["statuscode"], 0, "{downloaded}");
        data.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        self.call("run_and_wait", &data).await
    }

    async fn status(&mut self, id: &str) -> Value {
        self.call("task_status", &json!({"task_id": id})).await
    }

    /// Allows only these actions and tasks.
    fn allow(&self, actions: &str) {
        let folder = self.server.file("policies");
        std::fs::create_dir_all(&folder).unwrap();
        let caller = "choria=alice.mcollective";
        let policy = format!("policy default deny\nallow\t{caller}\t{actions}\t*\t*\n");
        std::fs::write(folder.join("bolt_tasks.policy"), policy).unwrap();
    }

    /// Returns the lines of the audit log.
    fn audit(&self) -> Vec<Value> {
        let log = std::fs::read_to_string(self.server.file("audit.log")).unwrap();
        log.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

/// Returns the configuration of a node that gets tasks from a Puppet Server.
fn from_server(server: &StandIn) -> String {
    format!(
        r#"
        authorization.enabled = false
        [tasks]
        server = "{}"
        tls = {{ certificate = "{N1}.pem", key = "{N1}-key.pem", ca = "ca.pem" }}
        spool = "spool"
        "#,
        server.url
    )
}

/// Returns the output of a task as JSON.
fn printed(reply: &Value) -> Value {
    serde_json::from_str(reply["data"]["stdout"].as_str().unwrap()).unwrap()
}

const ECHO: &str =
    "#!/bin/sh\necho \"ran\" >> \"$PT_log\"\necho '{\"setting\":\"modulepath\",\"a\":1}'\n";

#[tokio::test]
async fn a_task_answers_as_choria_s_agent_does_and_its_id_is_that_of_the_request() {
    let mut machine = Machine::start(FROM_MODULES, &[("t/tasks/init.sh", ECHO)]).await;
    let log = machine.server.file("log");
    let data = machine.inputs("t", &json!({"log": log}));

    assert_eq!(machine.call("download", &data).await["data"], json!({"downloads": 1}));
    assert_eq!(machine.call("download", &data).await["data"], json!({"downloads": 0}));
    let reply = machine.call("run_and_wait", &data).await;

    assert_eq!((&reply["statuscode"], &reply["statusmsg"]), (&json!(0), &json!("OK")));
    let mut answered = reply["data"].as_object().unwrap().clone();
    let id = answered["task_id"].as_str().unwrap().to_owned();
    assert_eq!(id, machine.caller.last_id());
    assert!(answered.remove("runtime").unwrap().as_f64().unwrap() < 60.0);
    assert_eq!(
        Value::Object(answered),
        json!({"task_id": id, "task": "t", "callerid": "choria=alice.mcollective", "exitcode": 0,
            "stdout": r#"{"setting":"modulepath","a":1}"#, "stderr": "", "completed": true,
            "start_time": Caller::AT_MS / 1000})
    );
    // The same id is never run twice, even by another action. A message that is signed again differs
    // from the first, so it is not refused as a copy.
    let mut data = data.clone();
    data["input_method"] = json!("stdin");
    for action in ["run_no_wait", "run_and_wait"] {
        let again = machine.caller.call_as(&id, "bolt_tasks", action, &data).await;
        assert_eq!(again["statuscode"], 5, "{again}");
    }
    assert_eq!(std::fs::read_to_string(log).unwrap(), "ran\n");
    let status = machine.status(&id).await;
    assert_eq!((&status["statuscode"], &status["data"]["exitcode"]), (&json!(0), &json!(0)));
    assert!(status["data"].get("task_id").is_none());
}

#[tokio::test]
async fn a_task_outlives_its_node() {
    let wait = "#!/bin/sh\nwhile [ ! -e \"$PT_gate\" ]; do sleep 0.05; done\necho done\n";
    let mut machine = Machine::start(FROM_MODULES, &[("t/tasks/wait.sh", wait)]).await;
    let gate = machine.server.file("gate");
    let data = machine.inputs("t::wait", &json!({"gate": gate}));
    machine.call("download", &data).await;
    let started = machine.call("run_no_wait", &data).await;
    let id = started["data"]["task_id"].as_str().unwrap().to_owned();
    let status = machine.status(&id).await;
    assert_eq!(status["statuscode"], 0);
    assert_eq!(
        (&status["data"]["exitcode"], &status["data"]["completed"]),
        (&json!(-1), &json!(false))
    );
    assert_eq!(printed(&status), json!({"_output": ""}));

    machine.node.take().unwrap().stop().await;
    machine.start_node().await;
    assert_eq!(machine.status(&id).await["data"]["completed"], false);
    std::fs::write(gate, "").unwrap();
    let exit_code = machine.server.file(&format!("spool/{id}/exitcode"));
    wait_for("the end of the task", || exit_code.exists()).await;

    let status = machine.status(&id).await;
    assert_eq!((&status["statuscode"], &status["data"]["completed"]), (&json!(0), &json!(true)));
    assert_eq!(printed(&status), json!({"_output": "done\n"}));
}

/// The caller stops waiting after 60 seconds, so it must get a reply before that. The task
/// continues to run.
#[tokio::test]
async fn whoever_waits_for_a_long_task_is_told_in_time_that_it_runs() {
    let wait =
        "#!/bin/sh\n: > \"$PT_gate.begun\"\nwhile [ ! -e \"$PT_gate\" ]; do sleep 0.05; done\n";
    let mut machine = Machine::start(FROM_MODULES, &[("t/tasks/wait.sh", wait)]).await;
    let gate = machine.server.file("gate");
    let data = machine.inputs("t::wait", &json!({"gate": gate}));
    machine.call("download", &data).await;
    let id = "45250c07824f5922be68468d08f6b76c";
    machine.caller.ask(id, "bolt_tasks", "run_and_wait", &data).await;
    wait_for("the task", || machine.server.file("gate.begun").exists()).await;

    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(58)).await;
    tokio::time::resume();

    let reply = machine.caller.answer(id).await;
    assert_eq!((&reply["statuscode"], &reply["data"]["exitcode"]), (&json!(0), &json!(-1)));
    assert_eq!(
        (&reply["data"]["completed"], &reply["data"]["task_id"]),
        (&json!(false), &json!(id))
    );
    std::fs::write(gate, "").unwrap();
    let exit_code = machine.server.file(&format!("spool/{id}/exitcode"));
    wait_for("the end of the task", || exit_code.exists()).await;
    let status = machine.status(id).await;
    assert_eq!(
        (&status["data"]["exitcode"], &status["data"]["completed"]),
        (&json!(0), &json!(true))
    );
}

#[tokio::test]
async fn how_a_task_ends_is_told_by_its_exit_code_and_what_it_printed() {
    let script = "#!/bin/sh\nprintf '%s' \"$PT_print\"\necho oops >&2\nexit \"$PT_code\"\n";
    let mut machine = Machine::start(FROM_MODULES, &[("t/tasks/end.sh", script)]).await;
    let error = r#"{"_error":{"kind":"t/bad","msg":"no","details":{}}}"#;
    for (print, code, status, message, output) in [
        ("[1]", "0", 0, "OK", json!({"_output": "[1]"})),
        ("5", "0", 0, "OK", json!({"_output": "5"})),
        ("text", "0", 0, "OK", json!({"_output": "text"})),
        (error, "0", 1, "t/bad: no", serde_json::from_str(error).unwrap()),
        (
            "x",
            "12",
            1,
            "choria.tasks/task-error: The task errored with a code 12",
            json!({"_output": "x", "_error": {"kind": "choria.tasks/task-error",
                "msg": "The task errored with a code 12", "details": {"exitcode": 12}}}),
        ),
    ] {
        let reply = machine.run("t::end", json!({"print": print, "code": code}), json!({})).await;
        assert_eq!((&reply["statuscode"], &reply["statusmsg"]), (&json!(status), &json!(message)));
        assert_eq!(printed(&reply), output, "{print}");
        assert_eq!(reply["data"]["exitcode"].to_string(), code);
        assert_eq!(
            (&reply["data"]["stderr"], &reply["data"]["completed"]),
            (&json!("oops\n"), &json!(true))
        );
    }
}

#[tokio::test]
async fn inputs_come_on_standard_input_and_in_variables_as_the_method_says() {
    let script =
        "#!/bin/sh\nprintf '%s|%s|%s|%s' \"$(cat)\" \"$PT_text\" \"$PT_list\" \"$PT__task\"\n";
    let mut machine = Machine::start(FROM_MODULES, &[("t/tasks/show.sh", script)]).await;
    let input = json!({"text": "a 'b' $c\nd", "list": [1, {"x": true}]});
    for (method, on_input, in_variables) in [
        (None, true, true),
        (Some("both"), true, true),
        (Some("stdin"), true, false),
        (Some("environment"), false, true),
    ] {
        let more = method.map_or(json!({}), |method| json!({"input_method": method}));
        let reply = machine.run("t::show", input.clone(), more).await;
        let text = printed(&reply)["_output"].as_str().unwrap().to_owned();
        let variables = if in_variables { "|a 'b' $c\nd|[1,{\"x\":true}]|t::show" } else { "|||" };
        let stdin = text.strip_suffix(variables).unwrap_or_else(|| panic!("{method:?}: {text}"));
        match on_input {
            true => {
                let read: Value = serde_json::from_str(stdin).unwrap();
                assert_eq!((&read["text"], &read["list"]), (&input["text"], &input["list"]));
                assert_eq!(read["_task"], "t::show");
            }
            false => assert_eq!(stdin, ""),
        }
    }
}

#[tokio::test]
async fn a_task_finds_its_helpers_and_leaves_no_inputs_behind() {
    let script = "#!/bin/sh\ncat \"$PT__installdir/t/files/help\" \"$(dirname \"$0\")/../../t/files/help\"\n";
    let files = [
        ("t/tasks/init.sh", script),
        ("t/tasks/init.json", r#"{"files": ["t/files/"]}"#),
        ("t/files/help", "help\n"),
    ];
    let mut machine = Machine::start(FROM_MODULES, &files).await;
    let reply = machine.run("t", json!({"password": "hunter2"}), json!({})).await;
    assert_eq!(printed(&reply), json!({"_output": "help\nhelp\n"}), "{reply}");
    let folder = machine.server.file(&format!("spool/{}", machine.caller.last_id()));
    for entry in
        std::fs::read_dir(folder).unwrap().map(Result::unwrap).filter(|one| one.path().is_file())
    {
        let text = std::fs::read_to_string(entry.path()).unwrap();
        assert!(!text.contains("hunter2"), "{:?}", entry.path());
    }
}

#[tokio::test]
async fn output_that_is_not_utf_8_is_replaced() {
    let files = [("t/tasks/latin.sh", "#!/bin/sh\nprintf 'caf\\351'\n")];
    let mut machine = Machine::start(FROM_MODULES, &files).await;
    let reply = machine.run("t::latin", json!({}), json!({})).await;
    assert_eq!(
        (&reply["statuscode"], printed(&reply)),
        (&json!(0), json!({"_output": "caf\u{fffd}"}))
    );
}

#[tokio::test]
async fn only_its_caller_is_told_of_a_task_and_unknown_ones_are_unknown() {
    let mut machine = Machine::start(FROM_MODULES, &[("t/tasks/init.sh", ECHO)]).await;
    let reply = machine.run("t", json!({"log": "/dev/null"}), json!({})).await;
    let id = reply["data"]["task_id"].as_str().unwrap();
    let about = machine.server.file(&format!("spool/{id}/choria.json"));
    let text = std::fs::read_to_string(&about).unwrap().replace("alice", "bob");
    std::fs::write(about, text).unwrap();
    let status = machine.status(id).await;
    assert_eq!((&status["statuscode"], &status["statusmsg"]), (&json!(5), &json!("")));
    assert_eq!(printed(&status)["_error"]["kind"], "choria/not_own_request");
    let other = "45250c07824f5922be68468d08f6b76c";
    let mut status = machine.status(other).await;
    assert_eq!(
        (&status["statuscode"], &printed(&status)["_error"]["kind"]),
        (&json!(3), &json!("choria/unknown_task"))
    );
    status["data"].as_object_mut().unwrap().remove("stdout");
    assert_eq!(
        status["data"],
        json!({"task": null, "callerid": null, "exitcode": 127, "stderr": null, "completed": false,
            "runtime": 0, "start_time": null})
    );
}

#[tokio::test]
async fn a_task_that_was_killed_is_over() {
    let script = "#!/bin/sh\nkill -9 $PPID\n";
    let mut machine = Machine::start(FROM_MODULES, &[("t/tasks/init.sh", script)]).await;
    let reply = machine.run("t", json!({}), json!({})).await;
    assert_eq!((&reply["statuscode"], &reply["data"]["completed"]), (&json!(1), &json!(true)));
    assert_eq!(printed(&reply)["_error"]["kind"], "antiphon/lost");
}

/// Only root can run tasks as another user. Without root, only an unknown user is tested.
#[tokio::test]
async fn a_task_runs_as_another_user_who_owns_its_folder() {
    let script = "#!/bin/sh\necho \"$(id -u) $(id -G) $(stat -c %u \"$PT__installdir\") $HOME\"\n";
    let mut machine = Machine::start(FROM_MODULES, &[("t/tasks/init.sh", script)]).await;
    let reply = machine.run("t", json!({}), json!({"run_as": "no such user"})).await;
    assert_eq!(
        (&reply["statuscode"], &reply["statusmsg"]),
        (&json!(5), &json!("user \"no such user\" does not exist on this node"))
    );
    let own = std::os::unix::fs::MetadataExt::uid(&std::fs::metadata("/proc/self").unwrap());
    if own == 0 {
        // The test's folder is private, unlike a node's spool.
        let folder = machine.server.folder();
        std::fs::set_permissions(folder, std::os::unix::fs::PermissionsExt::from_mode(0o711))
            .unwrap();
        let reply = machine.run("t", json!({}), json!({"run_as": "nobody"})).await;
        assert_eq!(printed(&reply)["_output"], "65534 65534 65534 \n", "{reply}");
    }
}

#[tokio::test]
async fn files_come_from_a_puppet_server_and_only_those_that_were_asked_for() {
    let mut stand_in = None;
    let mut machine = Machine::prepare(&[("t/tasks/init.sh", ECHO)], async |folder, modules| {
        let started = StandIn::start(folder, modules).await;
        let config = from_server(&started);
        stand_in = Some(started);
        config
    })
    .await;
    let good = machine.inputs("t", &json!({"log": "/dev/null"}));
    // The server has another version of the file when the node downloads it.
    std::fs::write(machine.modules.join("t/tasks/init.sh"), "#!/bin/sh\necho other\n").unwrap();
    let reply = machine.call("download", &good).await;
    assert_eq!((&reply["statuscode"], &reply["data"]["downloads"]), (&json!(5), &json!(0)));
    assert!(reply["statusmsg"].as_str().unwrap().contains("another version of init.sh"), "{reply}");
    let reply = machine.call("run_and_wait", &good).await;
    assert_eq!(
        (&reply["statuscode"], &printed(&reply)["_error"]["kind"]),
        (&json!(5), &json!("choria/invalid_cache"))
    );

    let other = machine.inputs("t", &json!({}));
    assert_eq!(machine.call("download", &other).await["data"]["downloads"], 1);
    assert_eq!(machine.call("download", &other).await["data"]["downloads"], 0);
    assert_eq!(printed(&machine.call("run_and_wait", &other).await), json!({"_output": "other\n"}));
    assert!(stand_in.unwrap().asked.lock().unwrap().len() >= 2);
}

#[tokio::test]
async fn what_no_client_should_send_is_refused_and_leaves_nothing() {
    let mut machine = Machine::start(FROM_MODULES, &[("t/tasks/init.sh", ECHO)]).await;
    let good = machine.inputs("t", &json!({}));
    machine.call("download", &good).await;
    let with = |key: &str, value: Value| {
        let mut data = good.clone();
        data[key] = value;
        data
    };
    let mut up = machine.files("t");
    up[0].filename = "../../escape".to_owned();
    let up = serde_json::to_string(&up).unwrap();
    for (data, status) in [
        (with("files", json!("[5]")), 4),
        (with("files", json!(up)), 5),
        (with("task", json!("T")), 4),
        (with("input", json!("[]")), 4),
        (with("input_method", json!("telepathy")), 4),
        (with("input", json!(json!({"a": "b\0c"}).to_string())), 5),
    ] {
        let reply = machine.call("run_no_wait", &data).await;
        assert_eq!(reply["statuscode"], status, "{reply}");
    }
    // An unknown input is ignored, as in Choria's nodes.
    assert_eq!(machine.call("download", &with("more", json!(1))).await["statuscode"], 0);
    let runs = std::fs::read_dir(machine.server.file("spool")).unwrap();
    let runs = runs.filter(|entry| entry.as_ref().unwrap().file_name() != ".cache");
    assert_eq!(runs.count(), 0);
}
