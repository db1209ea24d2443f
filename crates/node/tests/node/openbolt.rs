//! Sends the recorded requests of an unmodified OpenBolt to our node.

use std::collections::VecDeque;

use crate::harness::machine::{Machine, REAL};
use crate::harness::nodes::N1;
use crate::harness::requests::{accepted, rules, v1_security};
use crate::harness::vectors;
use serde_json::{Value, json};

/// The program of the task `shop::deploy`, whose checksum is in the recorded requests.
const DEPLOY: &str = r#"#!/bin/sh
echo "{\"version\": \"$PT_version\", \"task\": \"$PT__task\", \"dir\": \"$PT__installdir\", \"noop\": \"$PT__noop\"}"
"#;

/// The requests that OpenBolt sent while it ran a plan.
struct OpenBolt {
    machine: Machine,
    requests: VecDeque<(String, Value)>,
    /// The answer with the handle of the last command, or the id of the last task.
    started: Value,
}

impl OpenBolt {
    async fn start() -> Self {
        let tasks = r#"tasks = { modules = "modules", spool = "spool" }"#;
        let machine = Machine::start(&format!("{REAL}\n{tasks}"), &[]).await;
        let tasks = machine.server.file("modules/shop/tasks");
        std::fs::create_dir_all(&tasks).unwrap();
        std::fs::write(tasks.join("deploy.sh"), DEPLOY).unwrap();
        let recorded = vectors::messages("openbolt.json");
        let recorded = accepted(&rules(N1, "mcollective", v1_security()), &recorded);
        let requests = recorded.into_iter().map(|request| {
            (request.agent.to_string(), serde_json::from_slice(&request.payload).unwrap())
        });
        Self { machine, requests: requests.collect(), started: Value::Null }
    }

    /// Sends the next request, and returns the data of the answer. Handles, ids and folders are
    /// those of this test.
    async fn send(&mut self, action: &str) -> Value {
        let (agent, request) = self.requests.pop_front().unwrap();
        assert_eq!(request["action"], action);
        let folder = format!("{}/bolt-", self.machine.server.folder().display());
        let data = request["data"].to_string().replace("/tmp/bolt-", &folder);
        let mut data: Value = serde_json::from_str(&data).unwrap();
        let started = &self.started;
        for (key, value) in [
            ("handle", started["handle"].clone()),
            ("handles", json!([started["handle"]])),
            ("task_id", started["task_id"].clone()),
        ] {
            if let Some(recorded) = data.get_mut(key) {
                *recorded = value;
            }
        }
        loop {
            let reply = self.machine.call(&agent, action, data.clone()).await;
            assert_eq!(reply["statuscode"], 0, "{agent} {request}: {reply}");
            let reply = reply["data"].clone();
            let job = &reply["jobs"][self.started["handle"].as_str().unwrap_or_default()];
            // OpenBolt asks again until the command or task has ended.
            if job["status"] != "running" && reply["completed"] != false {
                return reply;
            }
        }
    }

    async fn begin(&mut self, action: &str) {
        self.started = self.send(action).await;
    }

    /// Waits for the end of the command, and returns its result.
    async fn result(&mut self) -> Value {
        self.send("list").await;
        let statuses = self.send("statuses").await;
        statuses["statuses"][self.started["handle"].as_str().unwrap()].clone()
    }
}

#[tokio::test]
async fn a_plan_of_openbolt_runs() {
    let mut bolt = OpenBolt::start().await;
    let agents = bolt.send("agent_inventory").await["agents"].clone();
    let shell = agents.as_array().unwrap().iter().find(|agent| agent["agent"] == "shell");
    assert_eq!(shell.unwrap()["version"], "1.2.1", "OpenBolt ignores older ones");
    assert_eq!(bolt.send("get_fact").await["value"], "Debian");

    assert_eq!(bolt.send("download").await["downloads"], 1);
    bolt.begin("run_no_wait").await;
    let task = bolt.send("task_status").await;
    assert_eq!(task["exitcode"], 0, "{task}");
    assert!(task["stdout"].as_str().unwrap().contains(r#""version": "1.4""#), "{task}");

    bolt.begin("start").await;
    let result = json!({"status": "stopped", "stdout": "hello\n", "stderr": "", "exitcode": 0});
    assert_eq!(bolt.result().await, result);

    for step in ["create the folder", "write the script", "make it executable"] {
        assert_eq!(bolt.send("run").await["exitcode"], 0, "{step}");
    }
    bolt.begin("start").await;
    let script = bolt.result().await;
    assert_eq!((&script["stdout"], &script["stderr"]), (&json!("args: one\n"), &json!("err\n")));
    assert_eq!(bolt.send("run").await["exitcode"], 0);

    assert!(bolt.send("ping").await["pong"].is_u64());
    bolt.begin("start").await;
    assert_eq!(bolt.send("kill").await, json!({}));
    assert!(bolt.requests.is_empty());
    bolt.machine.node.stop().await;
}
