//! A node runs each request once, also while it moves to another server of its broker's cluster.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::harness::DEADLINE;
use crate::harness::caller::Caller;
use crate::harness::nodes::{N1, TestNode};
use crate::harness::vectors;
use antiphon_testkit::{adapter, cluster::SlowCluster, nats::NatsServer};
use serde_json::json;
use tokio::time::{interval, timeout};

/// The pause between two requests.
const PACE: Duration = Duration::from_millis(5);

/// The number of answers that follow the move.
const AFTER: usize = 50;

/// The brokers of the node when it answered, by the reply subject of each request.
#[derive(Default)]
struct Answers {
    by_request: BTreeMap<String, String>,
}

impl Answers {
    /// Reads the answers that have arrived.
    async fn read(&mut self, caller: &mut Caller) {
        for answer in caller.answers().await {
            let broker = answer.body()["data"]["connected_server"].as_str().unwrap().to_owned();
            let earlier = self.by_request.insert(answer.subject.clone(), broker);
            assert_eq!(earlier, None, "{} was answered twice", answer.subject);
        }
    }

    /// Returns the number of answers that the node gave while it was connected to this broker.
    fn count_from(&self, broker: &str) -> usize {
        self.by_request.values().filter(|one| *one == broker).count()
    }
}

/// Writes the configuration of a node without TLS. It names one server, because a node begins on a
/// random one of several.
fn write_config(folder: &Path, broker: &NatsServer) -> PathBuf {
    let ca = vectors::key("ca.pem");
    let broker = broker.url();
    let text = format!(
        r#"
        identity = "{N1}"
        collectives = ["mcollective"]
        status_file = "status.json"
        broker = {{ servers = ["{broker}"], insecure_plain_tcp = true }}
        run_copies = true
        security.v1.ca = {ca:?}
        "#
    );
    let path = folder.join("node.toml");
    std::fs::write(&path, text).unwrap();
    path
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_answers_each_request_once_while_it_moves_to_another_server() {
    let cluster = SlowCluster::start().await;
    let SlowCluster { first, second, third, .. } = &cluster;
    // Because of this one, requests are under way to the second server before the node moves there.
    let mut neighbour = adapter::Client::connect(adapter::config(&[second.url()])).await;
    neighbour.subscribed(&format!("mcollective.node.{N1}")).await;
    let mut caller = Caller::over(adapter::config(&[first.url()])).await;
    let folder = tempfile::tempdir().unwrap();
    let config = write_config(folder.path(), third);
    let node = TestNode::start(config, Caller::AT_MS).await;
    caller.wait_for_startup().await;

    let (mut sent, mut retired) = (0, false);
    let mut answers = Answers::default();
    let mut pace = interval(PACE);
    let moved = async {
        while answers.count_from(&second.url()) < AFTER {
            pace.tick().await;
            sent += 1;
            caller.ask(&format!("{sent:032x}"), "choria_util", "info", &json!({})).await;
            answers.read(&mut caller).await;
            if !retired
                && answers.count_from(&third.url()) > 0
                && !neighbour.broker.events.is_empty()
            {
                third.retire();
                retired = true;
            }
        }
    };
    timeout(DEADLINE, moved).await.expect("the node moves to the second server");
    let all = async {
        while answers.by_request.len() < sent {
            answers.read(&mut caller).await;
        }
    };
    timeout(DEADLINE, all).await.expect("each request is answered");

    // The node has run everything that it received, also what it received twice.
    let stopped = node.node().clone();
    node.stop().await;
    assert_eq!(stopped.stats().counts().replies, sent as u64, "one run for each request");
}
