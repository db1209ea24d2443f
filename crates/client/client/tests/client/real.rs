//! Complete commands with a real nats-server and mutual TLS, for properties that the in-memory
//! broker does not have.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use antiphon_broker::{Broker, BrokerConfig, TlsOptions};
use antiphon_client::cli::{ExpectedRegions, PingArgs, ReqArgs};
use antiphon_client::report::render::Style;
use antiphon_client::{Console, Environment};
use antiphon_identity::Credentials;
use antiphon_identity::tls::broker_client_config;
use antiphon_testkit::nats::{NatsServer, tls_section};
use antiphon_testkit::pki::{Authority, Subject};
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use crate::signing::Parse as _;
use crate::support::{Log, Written, good, node, vectors};

/// A nats-server that requires a certificate from the recorded CA.
struct Server {
    nats: NatsServer,
    authority: Authority,
}

impl Server {
    async fn start() -> Self {
        let authority = Authority::read(&vectors().join("keys"));
        let own = authority.write("server", &Subject::host("localhost"));
        Self { nats: NatsServer::start(&tls_section(&own)).await, authority }
    }

    /// Writes a configuration for alice in Choria's format, and returns its path.
    fn client_config(&self) -> PathBuf {
        let keys = vectors().join("keys");
        let keys = keys.display();
        let text = format!(
            "identity = shell1.example.net\ncollectives = mcollective\ndiscovery_timeout = 2\n\
             plugin.choria.middleware_hosts = localhost:{}\nplugin.security.provider = file\n\
             plugin.security.file.certificate = {keys}/alice.mcollective.pem\n\
             plugin.security.file.key = {keys}/alice.mcollective-key.pem\n\
             plugin.security.file.ca = {keys}/ca.pem\n",
            self.nats.port()
        );
        let path = self.authority.folder().join("client.conf");
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Connects the node n1.
    fn connect_node(&self, shutdown: &CancellationToken) -> Broker {
        let keys = vectors().join("keys");
        let own = Credentials::from_files(
            &keys.join("n1.example.net.pem"),
            &keys.join("n1.example.net-key.pem"),
            &keys.join("ca.pem"),
        )
        .unwrap();
        let url = format!("nats://localhost:{}", self.nats.port()).parse().unwrap();
        let mut config = BrokerConfig::new(vec![url], "n1.example.net");
        let tls = broker_client_config(own.trust(), Some(&own));
        config.tls = Some(TlsOptions::fixed(Arc::new(tls)));
        antiphon_broker::connect(config, shutdown.clone()).unwrap()
    }
}

/// Returns a console, and the buffers for its two output streams.
fn console() -> (Console, Written, Written) {
    let (out, err) = (Written::default(), Written::default());
    let console = Console {
        out: Box::new(out.clone()),
        err: Box::new(err.clone()),
        input: Box::new(std::io::empty()),
        style: Style::Plain,
        progress: false,
        stop: CancellationToken::new(),
        owes_result: false,
    };
    (console, out, err)
}

fn environment() -> Environment {
    let name = ("MCOLLECTIVE_CERTNAME".to_owned(), "alice.mcollective".to_owned());
    Environment::new([name], "/nonexistent".into())
}

fn code(exit: ExitCode) -> String {
    format!("{exit:?}")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ping_and_req_reach_a_node_through_a_real_broker() {
    let (server, log, shutdown) = (Server::start().await, Log::default(), CancellationToken::new());
    node(server.connect_node(&shutdown), "n1.example.net", good, &log).await;
    let config = server.client_config();
    let config = config.to_str().unwrap();

    let (mut ping_console, out, err) = console();
    let ping = PingArgs::parse(&["--config", config, "--expect", "1"]);
    let exit =
        ping.run(&mut ping_console, &environment(), async { ExpectedRegions::default() }).await;
    assert_eq!(code(exit), code(ExitCode::SUCCESS), "{}", err.text());
    assert!(out.text().starts_with("n1.example.net  "), "{}", out.text());

    let (mut req_console, out, err) = console();
    let req = ReqArgs::parse(&[
        "--config",
        config,
        "rpcutil",
        "ping",
        "--discovery-window",
        "-o",
        "json",
    ]);
    let exit = Box::pin(req.run(&mut req_console, &environment())).await;
    assert_eq!(code(exit), code(ExitCode::SUCCESS), "{}", err.text());
    let json: Value = serde_json::from_str(&out.text()).unwrap();
    assert_eq!(json["replies"][0]["data"]["pong"], 1_795_489_910);
    shutdown.cancel();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_ping_still_shows_its_statistics() {
    let (server, log, shutdown) = (Server::start().await, Log::default(), CancellationToken::new());
    node(server.connect_node(&shutdown), "n1.example.net", good, &log).await;
    let config = server.client_config();
    let (mut console, out, err) = console();
    let (stop, seen) = (console.stop.clone(), out.clone());
    tokio::spawn(async move {
        while seen.text().is_empty() {
            tokio::task::yield_now().await;
        }
        stop.cancel();
    });

    let line = ["--config", config.to_str().unwrap(), "--timeout", "300"];
    let exit = PingArgs::parse(&line)
        .run(&mut console, &environment(), async { ExpectedRegions::default() })
        .await;

    assert_eq!(code(exit), code(ExitCode::SUCCESS), "{}", err.text());
    assert!(out.text().contains("\n1 replies max: "), "{}", out.text());
    shutdown.cancel();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_is_not_there_is_named() {
    let mut server = Server::start().await;
    let config = server.client_config();
    let text = std::fs::read_to_string(&config).unwrap();
    std::fs::write(&config, text + "plugin.choria.network.connect_timeout = 1s\n").unwrap();
    let (mut console, _, err) = console();
    let ping = PingArgs::parse(&["--config", config.to_str().unwrap()]);
    let port = server.nats.port();
    server.nats.kill();

    let exit = ping.run(&mut console, &environment(), async { ExpectedRegions::default() }).await;

    assert_eq!(code(exit), code(ExitCode::from(2)));
    let start = format!("error: cannot connect to nats://localhost:{port} within 1s: ");
    assert!(err.text().starts_with(&start), "{}", err.text());
    assert_eq!(err.text().lines().count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_that_never_answer_are_passed_over() {
    let (server, log, shutdown) = (Server::start().await, Log::default(), CancellationToken::new());
    node(server.connect_node(&shutdown), "n1.example.net", good, &log).await;
    let frozen = [0, 1].map(|_| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let [first, second] = frozen.each_ref().map(|broker| broker.local_addr().unwrap());
    let config = server.client_config();
    let text = std::fs::read_to_string(&config).unwrap();
    let hosts = "middleware_hosts = ";
    std::fs::write(&config, text.replace(hosts, &format!("{hosts}{first}, {second}, "))).unwrap();

    // Each command chooses its own order.
    let commands = (0..6).map(async |_| {
        let (mut console, _, err) = console();
        let ping = PingArgs::parse(&["--config", config.to_str().unwrap(), "--expect", "1"]);
        let exit =
            ping.run(&mut console, &environment(), async { ExpectedRegions::default() }).await;
        assert_eq!(code(exit), code(ExitCode::SUCCESS), "{}", err.text());
    });
    futures_util::future::join_all(commands).await;
    shutdown.cancel();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_of_another_ca_is_named_with_its_cure() {
    let server = Server::start().await;
    let other_ca = Authority::new("other");
    let foreign = other_ca.write(
        "alice",
        &Subject::dns("alice.mcollective")
            .with_key_file(&vectors().join("keys/alice.mcollective-key.pem")),
    );
    let config = server.client_config();
    let usual = std::fs::read_to_string(&config).unwrap();
    for (key, file, cure) in [
        ("certificate", &foreign.certificate, "use a certificate from that broker's CA"),
        ("ca", &foreign.ca, "use the CA file and a certificate of that broker's region"),
    ] {
        let file = file.display().to_string();
        std::fs::write(&config, format!("{usual}plugin.security.file.{key} = {file}\n")).unwrap();
        let (mut console, _, err) = console();

        let ping = PingArgs::parse(&["--config", config.to_str().unwrap()]);
        let exit =
            ping.run(&mut console, &environment(), async { ExpectedRegions::default() }).await;

        assert_eq!(code(exit), code(ExitCode::from(2)), "{}", err.text());
        assert!(err.text().contains(&file) && err.text().contains(cure), "{}", err.text());
    }
}
