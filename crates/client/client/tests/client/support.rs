//! An in-memory broker, scripted nodes, and a client connected to them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use antiphon_broker::{
    Broker, BrokerCommand, BrokerEvent, MemoryBroker, Publication, SubscriptionId,
};
use antiphon_client::cli::{
    CommandError, ExpectedRegions, FactsArgs, FindArgs, JobsArgs, PingArgs, PlaybookCommand,
    ReqArgs, Session, TasksCommand, Verdict,
};
use antiphon_client::config::{Config, Profile, Security};
use antiphon_client::report::render::Style;
use antiphon_client::{Client, Connection, Console, Environment, Options, Signer};
use antiphon_errors::Exit;
use antiphon_identity::v1::{CallerLists, SecureRequest, Verifier};
use antiphon_identity::{TrustBundle, UnixTime};
use antiphon_wire::{
    Collective, Credentials, Filter, NewReply, NewSecureReply, NewTransport, Request, Transport,
    Version,
};
use bytes::Bytes;
use clap::Parser;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Creates an in-memory broker.
pub(crate) fn memory() -> MemoryBroker {
    MemoryBroker::new("memory", 1)
}

/// Returns the folder with the recorded messages, and with the keys that signed them.
pub(crate) fn vectors() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../common/wire/tests/vectors")
}

/// Returns the configuration of alice, as in the recorded messages.
pub(crate) fn config() -> Config {
    let keys = vectors().join("keys");
    let collective = Collective::try_from("mcollective").unwrap();
    Config {
        origin: "client.conf".into(),
        identity: "shell1.example.net".into(),
        collectives: vec![collective.clone(), Collective::try_from("eu").unwrap()],
        main_collective: collective,
        brokers: vec!["nats://memory:4222".into()],
        srv: None,
        federations: Vec::new(),
        tls: None,
        login: None,
        connect_timeout: Duration::from_secs(5),
        security: Security::V1 {
            certificate: keys.join("alice.mcollective.pem"),
            key: keys.join("alice.mcollective-key.pem"),
            ca: keys.join("ca.pem"),
            name: None,
        },
        remote_signer: None,
        ttl: Duration::from_secs(60),
        discovery_method: "mc".into(),
        discovery_timeout: Duration::from_secs(2),
        discovery_window: false,
        limit_random: false,
        libraries: Vec::new(),
    }
}

/// Returns the configuration of alice for protocol v2.
pub(crate) fn config_v2() -> Config {
    let keys = vectors().join("keys");
    let collective = Collective::try_from("choria").unwrap();
    Config {
        collectives: vec![collective.clone()],
        main_collective: collective,
        security: Security::V2 {
            token: keys.join("v2-alice.jwt"),
            seed: keys.join("v2-alice.seed"),
        },
        ..config()
    }
}

/// Creates a client on a connection to `broker`.
pub(crate) async fn client(
    profile: impl Into<Profile>,
    broker: Broker,
    stop: &CancellationToken,
) -> Client {
    let profile = profile.into();
    let signer = Signer::new(&profile.config).unwrap();
    let within = Duration::from_secs(5);
    let brokers = &profile.config.brokers;
    let connection = Connection::establish(broker.commands, broker.events, brokers, within).await;
    Client::new(profile, signer, connection.unwrap(), stop.clone())
}

/// The output of a command.
#[derive(Clone, Debug, Default)]
pub(crate) struct Written(Arc<Mutex<Vec<u8>>>);

impl Written {
    pub(crate) fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

impl Write for Written {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// The command line of a user.
#[derive(Debug, Parser)]
#[command(no_binary_name = true)]
pub(crate) enum Command {
    Ping(PingArgs),
    Find(FindArgs),
    Req(Box<ReqArgs>),
    Facts(FactsArgs),
    Jobs(JobsArgs),
    #[command(subcommand)]
    Tasks(TasksCommand),
    #[command(subcommand)]
    Playbook(PlaybookCommand),
}

impl Command {
    pub(crate) fn of(line: &str) -> Self {
        Self::try_parse_from(line.split_whitespace()).unwrap()
    }

    pub(crate) fn options(&self) -> Options {
        match self {
            Self::Ping(ping) => ping.options(),
            Self::Find(find) => find.options(),
            Self::Req(req) => req.options(),
            Self::Facts(facts) => facts.options(),
            Self::Jobs(_) => Options::default(),
            Self::Tasks(tasks) => tasks.options(),
            Self::Playbook(playbook) => playbook.options(),
        }
    }
}

/// The result of a command, and its output.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) result: Result<Exit, CommandError>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Ended {
    pub(crate) fn code(&self) -> u8 {
        match &self.result {
            Ok(exit) => exit.code(),
            Err(error) => error.code(),
        }
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap()
    }
}

/// Runs a command line with an existing client and with `input` on its standard input.
pub(crate) async fn run_with(client: &mut Client, line: &str, input: &str) -> Ended {
    run_in(client, line, input, &Environment::default()).await
}

/// Runs a command line in an environment.
pub(crate) async fn run_in(
    client: &mut Client,
    line: &str,
    input: &str,
    environment: &Environment,
) -> Ended {
    run_command(client, Command::of(line), input, environment).await
}

/// Runs a parsed command line, as at a terminal if the environment has `TERM`.
pub(crate) async fn run_command(
    client: &mut Client,
    command: Command,
    input: &str,
    environment: &Environment,
) -> Ended {
    let (out, err) = (Written::default(), Written::default());
    let mut console = Console {
        out: Box::new(out.clone()),
        err: Box::new(err.clone()),
        input: Box::new(std::io::Cursor::new(input.to_owned())),
        style: Style::Plain,
        progress: environment.get("TERM").is_some(),
        stop: client.stop.clone(),
        owes_result: false,
    };
    let result = execute(command, client, &mut console, environment).await;
    Ended { result, out: out.text(), err: err.text() }
}

/// Runs the part of a command that follows its connection.
async fn execute(
    command: Command,
    client: &mut Client,
    console: &mut Console,
    environment: &Environment,
) -> Result<Exit, CommandError> {
    match command {
        Command::Ping(ping) => {
            let (start, expected) =
                (tokio::time::Instant::now(), async { ExpectedRegions::default() });
            ping.in_session(&mut Session::new(client, console), environment, start, expected).await
        }
        Command::Find(find) if find.is_inventory() => {
            find.print_inventory(&mut Session::new(client, console), environment).await
        }
        Command::Find(find) => {
            let search =
                find.plan(&client.config, &client.sources, client.job_settings.as_ref(), console)?;
            find.in_session(search, &mut Session::new(client, console)).await
        }
        Command::Req(req) => req.in_session(&mut Session::new(client, console)).await,
        Command::Facts(facts) => facts.in_session(&mut Session::new(client, console)).await,
        Command::Jobs(jobs) => jobs.jobs(console, environment).map(Verdict::exit),
        Command::Tasks(TasksCommand::Run(run)) => {
            let plan = run.plan(&client.config, console, environment).await?;
            run.on_nodes(&plan, &mut Session::new(client, console)).await
        }
        Command::Tasks(TasksCommand::Status(status)) => {
            status.in_session(&mut Session::new(client, console), environment).await
        }
        Command::Tasks(other) => panic!("{other:?} asks no nodes"),
        Command::Playbook(PlaybookCommand::Run(run)) => {
            Ok(exit_of(Box::pin(run.run_with(client, console, environment)).await))
        }
        Command::Playbook(PlaybookCommand::Resume(resume)) => {
            Ok(exit_of(Box::pin(resume.run_with(client, console, environment)).await))
        }
        Command::Playbook(PlaybookCommand::Undo(undo)) => {
            Ok(exit_of(Box::pin(undo.run_with(client, console, environment)).await))
        }
        Command::Playbook(other) => Ok(exit_of(other.run(console, environment).await)),
    }
}

/// Returns the result that has this exit code.
fn exit_of(code: ExitCode) -> Exit {
    let all = [Exit::Good, Exit::Warning, Exit::Problem, Exit::Unanswered, Exit::Usage];
    all.into_iter().find(|exit| ExitCode::from(exit.code()) == code).unwrap()
}

/// Runs a command line with an existing client.
pub(crate) async fn run(client: &mut Client, line: &str) -> Ended {
    run_with(client, line, "").await
}

/// The behaviour of a node: returns the bodies of its replies to an RPC request.
pub(crate) type Script = fn(identity: &str, body: &Value) -> Vec<String>;

/// Simulates a node that answers `rpcutil ping` successfully.
pub(crate) fn good(_: &str, body: &Value) -> Vec<String> {
    vec![ok(body, json!({"pong": 1_795_489_910}))]
}

/// Returns the body of a successful reply.
pub(crate) fn ok(body: &Value, data: Value) -> String {
    json!({"action": body["action"], "statuscode": 0, "statusmsg": "OK", "data": data}).to_string()
}

/// The requests that nodes received, in order, with their subjects.
pub(crate) type Log = Arc<Mutex<Vec<(String, Request)>>>;

/// Starts a node. Returns after the node has subscribed.
pub(crate) async fn node(broker: Broker, identity: &'static str, script: Script, log: &Log) {
    let Broker { commands, mut events, .. } = broker;
    until(&mut events, |event| matches!(event, BrokerEvent::Connected(_))).await;
    for (id, subject) in (0..).zip([
        "mcollective.broadcast.agent.discovery".to_owned(),
        "eu.broadcast.agent.discovery".to_owned(),
        "choria.broadcast.agent.discovery".to_owned(),
        "mcollective.broadcast.service.>".to_owned(),
        format!("*.node.{identity}"),
    ]) {
        let id = SubscriptionId(id);
        commands.send(BrokerCommand::Subscribe { id, subject, group: None }).await.unwrap();
    }
    let id = antiphon_broker::BarrierId(0);
    commands.send(BrokerCommand::Barrier { id }).await.unwrap();
    until(&mut events, |event| matches!(event, BrokerEvent::BarrierPassed { .. })).await;
    let log = log.clone();
    tokio::spawn(async move {
        while let Some(event) = events.recv().await {
            let BrokerEvent::Message(message) = event else { continue };
            let transport = Transport::decode(message.payload).unwrap();
            let request = transport.request().unwrap();
            verify(&request);
            for publication in answers(&transport, &request, identity, script) {
                commands.send(BrokerCommand::Publish(publication)).await.unwrap();
            }
            log.lock().unwrap().push((message.subject, request));
        }
    });
}

/// Waits for an event that is `wanted`, and ignores others.
pub(crate) async fn until(
    events: &mut mpsc::Receiver<BrokerEvent>,
    wanted: impl Fn(&BrokerEvent) -> bool,
) -> BrokerEvent {
    let found = async {
        loop {
            let event = events.recv().await.unwrap();
            if wanted(&event) {
                break event;
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(30), found).await.unwrap()
}

/// Shared by all nodes, because compiling the patterns takes longer than verifying a request.
static CALLERS: LazyLock<CallerLists> = LazyLock::new(CallerLists::default);

thread_local! {
    /// The contents and signatures that have passed. Up to a hundred nodes get each, and verifying takes long.
    static VERIFIED: RefCell<BTreeSet<(Bytes, Option<Bytes>)>> = RefCell::default();
}

/// Verifies a request as a real node does. The client is defective if this fails.
fn verify(request: &Request) {
    let proof = (request.proof.signed.clone(), request.proof.signature.clone());
    if !VERIFIED.with_borrow_mut(|verified| verified.insert(proof)) {
        return;
    }
    request.check_schema().unwrap();
    let Credentials::X509 { pubcert } = &request.proof.credentials else { return };
    let trust = TrustBundle::from_file(&vectors().join("keys/ca.pem")).unwrap();
    let secure = SecureRequest {
        message: &request.proof.signed,
        signature: request.proof.signature.as_ref().unwrap(),
        pubcert,
        caller_id: request.head.caller.as_str(),
    };
    let verifier = Verifier::new(Arc::new(trust), CALLERS.clone());
    verifier.verify(&secure, UnixTime::now()).unwrap();
}

/// Returns true if a node answers a discovery. One named `bare…` matches no filter, one named `plain…`
/// has no class, one named `lean…` has no agent, one named `other…` matches no name, and all others match everything.
fn matches(identity: &str, filter: &Filter) -> bool {
    if identity.starts_with("bare") {
        filter.is_empty()
    } else if identity.starts_with("lean") {
        filter.agent.is_empty()
    } else if identity.starts_with("other") {
        filter.identity.is_empty()
    } else {
        let has_class = !identity.starts_with("plain") && !crate::machines::is_changed(identity);
        has_class || filter.class.is_empty()
    }
}

fn answers(
    transport: &Transport,
    request: &Request,
    identity: &str,
    script: Script,
) -> Vec<Publication> {
    let bodies = match request.head.agent.as_str() {
        "discovery" if !matches(identity, &request.filter) => Vec::new(),
        "discovery" => {
            assert_eq!(&*request.payload(), b"ping");
            script(identity, &json!("ping"))
        }
        _ => script(identity, &serde_json::from_slice(&request.message).unwrap()),
    };
    let reply_to = transport.reply_to().unwrap().to_owned();
    // The node `n1.far.us` is in region us, behind gateways.
    let region = identity.split_once(".far.").map(|(_, region)| format!("{region}.{region}-1"));
    let headers = region.map(|mark| ("Antiphon-Origin".to_owned(), mark));
    let publish = |body: String| Publication {
        subject: reply_to.clone(),
        headers: headers.iter().cloned().collect(),
        payload: reply(request, identity, &body),
    };
    bodies.into_iter().map(publish).collect()
}

/// Returns the payload of a reply. If the body begins with `!`, the rest of it is the payload.
fn reply(request: &Request, identity: &str, body: &str) -> Bytes {
    if let Some(raw) = body.strip_prefix('!') {
        return Bytes::copy_from_slice(raw.as_bytes());
    }
    let version = request.head.version;
    let reply = NewReply {
        version,
        request_id: &request.head.id,
        sender: identity,
        agent: &request.head.agent,
        time: request.head.time,
        message: body.as_bytes(),
    };
    let reply = reply.encode().unwrap();
    let secure = match version {
        Version::V1 => NewSecureReply::V1 { reply: &reply },
        Version::V2 => NewSecureReply::V2 { reply: &reply, proof: None },
    };
    let data = secure.encode().unwrap();
    NewTransport {
        version,
        data: &data,
        reply_to: None,
        sender: identity,
        seen_by: &[],
        federation: None,
    }
    .encode()
}
