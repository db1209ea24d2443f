//! Tests of external agents, both as ordinary agents and as services.

use std::num::NonZeroUsize;
use std::time::Duration;

use crate::harness::broker::NatsServer;
use crate::harness::caller::Caller;
use crate::harness::client::CLIENT;
use crate::harness::nodes::{N1, TestNode, write_config, write_program};
use antiphon_node::{Clock, Emulation, NodeConfig, Server};
use serde_json::json;

/// An agent as a shell script. It reads the request from a file and writes the reply to another, as
/// Choria requires.
const EXTERNAL: &str = r#"
case "$CHORIA_EXTERNAL_PROTOCOL" in
  *activation_request) echo '{"activate":true}' > "$CHORIA_EXTERNAL_REPLY" ;;
  *rpc_request) read -r request < "$CHORIA_EXTERNAL_REQUEST"
    case "$request" in
      *fail*) echo '{"statuscode":1,"statusmsg":"as you wish"}' > "$2" ;;
      *) printf '{"data":{"caller_seen":%s}}' true > "$2" ;;
    esac ;;
esac"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn external_agents_answer_through_files() {
    let ddl = json!({
        "metadata": {"name": "hello", "timeout": 5, "provider": "external", "version": "1.0.0"},
        "actions": [{
            "action": "say",
            "input": {"mode": {"type": "string", "optional": true}},
            "output": {"caller_seen": {"default": false}, "count": {"default": 5}, "none": {"default": null}},
        }],
    });
    let server = NatsServer::start(&[N1, CLIENT]).await;
    let folder = server.file("programs");
    std::fs::create_dir(&folder).unwrap();
    write_program(&folder.join("hello"), EXTERNAL);
    std::fs::write(folder.join("hello.json"), ddl.to_string()).unwrap();
    let more = format!("agents.external = {folder:?}\nauthorization.enabled = false");
    let mut caller = Caller::connect(&server).await;
    let node = TestNode::start(write_config(&server, &more), Caller::AT_MS).await;
    caller.wait_for_startup().await;
    let said = caller.call("hello", "say", &json!({})).await;
    assert_eq!(
        (&said["statuscode"], &said["data"]),
        (&json!(0), &json!({"caller_seen": true, "count": 5}))
    );
    let failed = caller.call("hello", "say", &json!({"mode": "fail"})).await;
    assert_eq!((&failed["statuscode"], &failed["statusmsg"]), (&json!(1), &json!("as you wish")));
    assert_eq!(failed["data"], json!({"caller_seen": false, "count": 5}));
    let unknown = caller.call("hello", "shout", &json!({})).await;
    assert_eq!(unknown["statuscode"], 2);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unusable_validation_is_explained_by_the_check_and_in_the_refusal() {
    let ddl = json!({
        "metadata": {"name": "hello", "timeout": 5, "provider": "external"},
        "actions": [{"action": "say", "input": {
            "service": {"type": "string", "validation": "service_name"},
            "user": {"type": "string", "validation": "^(?!root)", "optional": true},
            "zone": {"type": "string", "validation": "^[a-z]+$", "optional": true},
        }}],
    });
    let server = NatsServer::start(&[N1, CLIENT]).await;
    let folder = server.file("programs");
    std::fs::create_dir(&folder).unwrap();
    write_program(&folder.join("hello"), EXTERNAL);
    std::fs::write(folder.join("hello.json"), ddl.to_string()).unwrap();
    let more = format!("agents.external = {folder:?}\nauthorization.enabled = false");
    let config = write_config(&server, &more);
    let cause = "this node has no validator named service_name";

    let found = antiphon_node::check(&config);

    let (problems, notes) = (found.problems.concat(), found.notes.concat());
    let problem = format!("hello.json: input service of action say: {cause}");
    assert!(notes.contains(&problem) && !problems.contains("hello.json"), "{found:?}");
    assert!(notes.contains("input user of action say: this node cannot compile"), "{found:?}");
    assert!(!(problems + &notes).contains("input zone"), "{found:?}");

    let mut caller = Caller::connect(&server).await;
    let node = TestNode::start(config, Caller::AT_MS).await;
    caller.wait_for_startup().await;
    let refused = caller.call("hello", "say", &json!({"service": "nginx"})).await;
    assert_eq!(refused["statuscode"], 4);
    assert!(refused["statusmsg"].as_str().unwrap().contains(cause), "{refused}");
    node.stop().await;
}

/// An agent that returns one of its settings. Other members of its reply are null, which is how
/// Python writes `None`.
const WITH_SETTINGS: &str = r#"
case "$CHORIA_EXTERNAL_PROTOCOL" in
  *activation_request) echo '{"activate":true}' > "$2" ;;
  *) read -r line < "$CHORIA_EXTERNAL_CONFIG"
    printf '{"statuscode":null,"statusmsg":null,"data":{"first":"%s"}}' "$line" > "$2" ;;
esac"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn external_agents_find_their_settings_in_plugin_d() {
    let ddl = json!({
        "metadata": {"name": "inspect", "timeout": 5, "provider": "external"},
        "actions": [{"action": "show", "input": {}}],
    });
    let server = NatsServer::start(&[N1, CLIENT]).await;
    let folder = server.file("programs");
    std::fs::create_dir(&folder).unwrap();
    std::fs::create_dir(server.file("plugin.d")).unwrap();
    write_program(&folder.join("inspect"), WITH_SETTINGS);
    std::fs::write(folder.join("inspect.json"), ddl.to_string()).unwrap();
    std::fs::write(server.file("plugin.d/inspect.cfg"), "root = /srv/only-here\n").unwrap();
    let more = format!("agents.external = {folder:?}\nauthorization.enabled = false");
    let mut caller = Caller::connect(&server).await;
    let node = TestNode::start(write_config(&server, &more), Caller::AT_MS).await;
    caller.wait_for_startup().await;
    let shown = caller.call("inspect", "show", &json!({})).await;
    assert_eq!((&shown["statuscode"], &shown["statusmsg"]), (&json!(0), &json!("OK")));
    assert_eq!(shown["data"]["first"], "root = /srv/only-here", "{shown}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_is_answered_by_one_node_of_all() {
    let ddl = json!({
        "metadata": {"name": "hello", "timeout": 5, "provider": "external", "service": true},
        "actions": [{"action": "say", "input": {}}],
    });
    let server = NatsServer::start(&[N1, CLIENT]).await;
    let folder = server.file("programs");
    std::fs::create_dir(&folder).unwrap();
    write_program(&folder.join("hello"), EXTERNAL);
    std::fs::write(folder.join("hello.json"), ddl.to_string()).unwrap();
    let more = format!("agents.external = {folder:?}\nauthorization.enabled = false");
    let config = NodeConfig::load(&write_config(&server, &more)).unwrap();
    let mut caller = Caller::connect(&server).await;
    let emulation = Emulation { nodes: NonZeroUsize::new(5).unwrap(), connections: None };
    let at = Duration::from_millis(Caller::AT_MS);
    let nodes = Server::emulate(&config, emulation, Clock::new(move || at)).await.unwrap();
    for _ in nodes.nodes() {
        caller.wait_for_startup().await;
    }
    let subject = "mcollective.broadcast.service.hello";
    let said = caller.call_on(subject, "hello", "say", &json!({})).await;
    assert_eq!(said["statuscode"], 0);
    let received: u64 = nodes.nodes().iter().map(|node| node.stats().counts().total).sum();
    assert_eq!(received, 1);
    nodes.stop_token().cancel();
    nodes.join().await.unwrap();
}
