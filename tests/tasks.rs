//! Tests `antiphon tasks` with our own node, a real broker, and a Puppet Server for both.

#[path = "../crates/node/tests/node/harness/mod.rs"]
mod harness;

use std::io::Write;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use antiphon_client::cli::TasksCommand;
use antiphon_client::report::render::Style;
use antiphon_client::{Console, Environment};
use antiphon_node::{Clock, NodeConfig, Server};
use antiphon_testkit::puppet::StandIn;
use clap::Parser;
use harness::broker::NatsServer;
use harness::client::CLIENT;
use harness::nodes::{N1, write_config};
use harness::{vectors, wait_for};
use tokio_util::sync::CancellationToken;

#[derive(Parser)]
#[command(no_binary_name = true)]
struct Line {
    #[command(subcommand)]
    tasks: TasksCommand,
}

#[derive(Clone, Default)]
struct Written(Arc<Mutex<Vec<u8>>>);

impl Write for Written {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Runs a command. Returns its exit code, its output and its messages on standard error.
async fn tasks(server: &NatsServer, line: &str) -> (ExitCode, String, String) {
    let (out, err) = (Written::default(), Written::default());
    let mut console = Console {
        out: Box::new(out.clone()),
        err: Box::new(err.clone()),
        input: Box::new(std::io::empty()),
        style: Style::Plain,
        progress: false,
        stop: CancellationToken::new(),
        owes_result: false,
    };
    let config = server.file("client.toml").display().to_string();
    let words = line.split(' ').chain(["--config", &config]);
    let environment = Environment::new([], server.folder().to_owned());
    let code = Line::parse_from(words).tasks.run(&mut console, &environment).await;
    let text = |written: Written| String::from_utf8(written.0.lock().unwrap().clone()).unwrap();
    (code, text(out), text(err))
}

/// Writes the configuration of the client Alice. She has a certificate for the broker and the
/// Puppet Server, and a key that the node trusts.
fn write_client(server: &NatsServer, puppet: &str) {
    let key = |name: &str| vectors::key(name);
    let text = format!(
        r#"
        region = "eu"
        collectives = ["mcollective"]
        broker.servers = ["{}"]
        broker.tls = {{ certificate = "{CLIENT}.pem", key = "{CLIENT}-key.pem", ca = "ca.pem" }}
        security.v1 = {{ certificate = {:?}, key = {:?}, ca = {:?} }}
        tasks.server = "{puppet}"
        "#,
        server.url(),
        key("alice.mcollective.pem"),
        key("alice.mcollective-key.pem"),
        key("ca.pem"),
    );
    std::fs::write(server.file("client.toml"), text).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_goes_from_the_puppet_server_through_the_node_to_the_user() {
    let server = NatsServer::start(&[N1, CLIENT]).await;
    let tasks_folder = server.file("modules/shop/tasks");
    std::fs::create_dir_all(&tasks_folder).unwrap();
    let script = "#!/bin/sh\necho \"shop $PT_version\"\n[ \"$PT_version\" != 0 ]\n";
    std::fs::write(tasks_folder.join("deploy.sh"), script).unwrap();
    let metadata = r#"{"description": "d", "parameters": {"version": {"type": "String[1]"}}}"#;
    std::fs::write(tasks_folder.join("deploy.json"), metadata).unwrap();
    let puppet = StandIn::start(server.folder(), &server.file("modules")).await;
    write_client(&server, &puppet.url);
    let config = format!(
        r#"
        authorization.enabled = false
        [tasks]
        server = "{}"
        tls = {{ certificate = "{N1}.pem", key = "{N1}-key.pem", ca = "ca.pem" }}
        spool = "spool"
        "#,
        puppet.url
    );
    let config = NodeConfig::load(&write_config(&server, &config)).unwrap();
    let node = Server::start(vec![config], Clock::system()).await.unwrap();
    wait_for("the node's connection", || server.file("status.json").exists()).await;

    let (code, out, err) = tasks(&server, "list --detail").await;
    assert_eq!((code, out.as_str()), (ExitCode::SUCCESS, "shop::deploy  d\n"), "{err}");
    let (_, out, _) = tasks(&server, "show shop::deploy").await;
    assert!(out.contains("\n  version  String[1]\n"), "{out}");

    let (code, out, err) = tasks(&server, "run shop::deploy version=1.10 -v").await;
    assert_eq!(code, ExitCode::SUCCESS, "{out}{err}");
    assert!(out.starts_with(&format!("{N1}\n    shop 1.10\n")), "{out}");
    let id = err.trim().rsplit(' ').next().unwrap();
    let (code, again, err) = tasks(&server, &format!("status {id} -v")).await;
    assert_eq!((code, again), (ExitCode::SUCCESS, out), "{err}");

    let (code, out, err) = tasks(&server, "run shop::deploy version=0").await;
    assert_eq!(code, ExitCode::from(2), "{err}");
    let told = format!("{N1} The task errored with a code 1\n    shop 0\n");
    assert!(out.starts_with(&told), "{out}");
    node.stop_token().cancel();
    node.join().await.unwrap();
}
