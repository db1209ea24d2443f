//! Tests of unreadable facts and classes. They affect only themselves, are reported, and never make
//! a policy allow more.

use crate::harness;
use crate::harness::broker::NatsServer;
use crate::harness::caller::Caller;
use crate::harness::client::CLIENT;
use crate::harness::nodes::{N1, TestNode, write_config};
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_bad_value_costs_that_value_and_is_told() {
    let server = NatsServer::start(&[N1, CLIENT]).await;
    let mut caller = Caller::connect(&server).await;
    let config = write_config(&server, "authorization.policies = \"policies\"");
    let facts = "environment: production\nvardir: .inf\n";
    std::fs::write(server.file("facts.json"), facts).unwrap();
    std::fs::write(server.file("classes.txt"), b"one\ncaf\xe9\n").unwrap();
    std::fs::create_dir(server.file("policies")).unwrap();
    let policy = "policy default allow\ndeny\t*\tget_facts\tenvironment=production\n\
        deny\t*\tget_fact\tvardir=elsewhere\t*\n";
    std::fs::write(server.file("policies/rpcutil.policy"), policy).unwrap();
    let node = TestNode::start(config, Caller::AT_MS).await;
    caller.wait_for_startup().await;

    let inventory = caller.call("rpcutil", "inventory", &json!({})).await;
    assert_eq!(inventory["data"]["facts"], json!({"environment": "production"}));
    assert_eq!(inventory["data"]["classes"], json!(["one"]));
    let names = |unreadable: &Value| -> Vec<Value> {
        unreadable.as_array().unwrap().iter().map(|one| one["name"].clone()).collect()
    };
    assert_eq!(names(&inventory["data"]["unreadable"]), ["vardir", "caf\u{fffd}"]);
    let status = || -> Option<Value> {
        serde_json::from_slice(&std::fs::read(server.file("status.json")).ok()?).ok()
    };
    harness::wait_for("a status file", || status().is_some()).await;
    assert_eq!(names(&status().unwrap()["unreadable"]), ["vardir", "caf\u{fffd}"]);

    for (action, fact) in [("get_facts", "a fact that is known"), ("get_fact", "one that is lost")]
    {
        let denied = caller.call("rpcutil", action, &json!({})).await;
        assert_eq!(denied["statuscode"], 1, "{fact}: {denied}");
    }
    node.stop().await;
}
