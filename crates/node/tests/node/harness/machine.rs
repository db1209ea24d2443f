//! A node whose agents manage the machine with programs of the test.

use serde_json::Value;

use super::broker::NatsServer;
use super::caller::Caller;
use super::client::CLIENT;
use super::nodes::{N1, TestNode, write_config, write_program};

/// A node with a search path that contains only the programs of the test.
pub(crate) struct Machine {
    pub(crate) server: NatsServer,
    pub(crate) node: TestNode,
    pub(crate) caller: Caller,
}

impl Machine {
    pub(crate) async fn start(more: &str, programs: &[(&str, &str)]) -> Self {
        let server = NatsServer::start(&[N1, CLIENT]).await;
        let folder = server.file("programs");
        std::fs::create_dir(&folder).unwrap();
        for (name, script) in programs {
            write_program(&folder.join(name), script);
        }
        let more = more.replace("PROGRAMS", &folder.display().to_string());
        let caller = Caller::connect(&server).await;
        let node = TestNode::start(write_config(&server, &more), Caller::AT_MS).await;
        let mut machine = Self { server, node, caller };
        machine.caller.wait_for_startup().await;
        machine
    }

    pub(crate) async fn call(&mut self, agent: &str, action: &str, data: Value) -> Value {
        self.caller.call(agent, action, &data).await
    }
}

/// The configuration of a node with all agents, which every caller may use.
pub(crate) const REAL: &str = r#"
backends.path = "PROGRAMS"
agents.machine = ["package", "service", "puppet"]
agents.puppet_state = "."
agents.shell = true
authorization.enabled = false
"#;
