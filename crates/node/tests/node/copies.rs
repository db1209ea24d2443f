//! A node runs the same signed message once, unless it is there to show doubles.

use std::num::NonZeroUsize;
use std::time::Duration;

use antiphon_node::{Clock, Emulation, NodeConfig, RefusalReason, Server};
use serde_json::json;

use crate::harness::broker::NatsServer;
use crate::harness::caller::Caller;
use crate::harness::client::{CLIENT, Client};
use crate::harness::machine::Machine;
use crate::harness::nodes::{N1, TestNode, write_config};
use crate::harness::vectors;

const ID: &str = "0123456789abcdef0123456789abcdef";

#[tokio::test]
async fn a_copy_is_refused_and_counted_but_another_message_with_the_same_id_runs() {
    let Machine { server: _server, node, mut caller } = Machine::start("", &[]).await;
    let fact = |name: &str| json!({ "fact": name });

    assert_eq!(caller.call_as(ID, "rpcutil", "get_fact", &fact("mem")).await["statuscode"], 0);
    // A clock that is ahead for a moment does not make the node forget.
    node.set_clock(Caller::AT_MS + 3_600_000);
    caller.ask(ID, "rpcutil", "get_fact", &fact("mem")).await;
    node.wait_finished(2).await;
    node.set_clock(Caller::AT_MS);
    // The subject is not signed.
    caller.ask_on("mcollective.broadcast.agent.rpcutil", ID, "get_fact", &fact("mem")).await;
    node.wait_finished(3).await;
    let other = caller.call_as(ID, "rpcutil", "get_fact", &fact("country")).await;

    assert_eq!(other["data"]["value"], "mt");
    assert_eq!(node.node().stats().refusals(RefusalReason::Copy), 1);
    node.stop().await;
}

#[tokio::test]
async fn a_request_that_is_not_authorized_is_not_remembered() {
    let mut machine = Machine::start(r#"authorization.policies = "PROGRAMS""#, &[]).await;
    let ping = async |caller: &mut Caller| caller.call_as(ID, "rpcutil", "ping", &json!({})).await;
    for _ in 0..2 {
        assert_eq!(ping(&mut machine.caller).await["statuscode"], 1);
    }
    assert_eq!(machine.node.node().stats().refusals(RefusalReason::Copy), 0);
    machine.node.stop().await;
}

#[tokio::test]
async fn copies_run_where_the_configuration_asks_for_it() {
    let mut machine = Machine::start("run_copies = true", &[]).await;
    for _ in 0..2 {
        assert_eq!(
            machine.caller.call_as(ID, "rpcutil", "ping", &json!({})).await["statuscode"],
            0
        );
    }
    machine.node.stop().await;
}

#[tokio::test]
async fn emulated_nodes_run_copies() {
    let server = NatsServer::start(&[N1, CLIENT]).await;
    let mut caller = Caller::connect(&server).await;
    let config = NodeConfig::load(&write_config(&server, "")).unwrap();
    let emulation = Emulation { nodes: NonZeroUsize::MIN, connections: None };
    let clock = Clock::new(|| Duration::from_millis(Caller::AT_MS));
    let nodes = Server::emulate(&config, emulation, clock).await.unwrap();
    caller.wait_for_startup().await;
    for _ in 0..2 {
        caller.ask_on("mcollective.node.n1-1.example.net", ID, "ping", &json!({})).await;
        assert_eq!(caller.answer(ID).await["statuscode"], 0);
    }
    nodes.stop_token().cancel();
    nodes.join().await.unwrap();
}

#[tokio::test]
async fn each_copy_of_a_ping_is_answered() {
    let ping = &vectors::messages("v1-ping.json")[0];
    let server = NatsServer::start(&[N1, CLIENT]).await;
    let mut client = Client::connect(&server, &["mcollective.reply.>", "choria.lifecycle.>"]).await;
    let node = TestNode::start(write_config(&server, ""), ping.at_ms).await;
    assert!(client.next().await.subject.contains(".startup."));
    for _ in 0..2 {
        client.publish(&ping.subject, ping.payload.clone()).await;
    }
    node.wait_finished(2).await;
    assert_eq!(node.node().stats().counts().replies, 2);
    node.stop().await;
}
