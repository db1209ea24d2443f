//! Measures what signed targets cost: `antiphon req` to many named nodes of another region, in turn
//! with the client of a release that signs none. Run it with `make bench-targets`; a second argument
//! selects the rows that contain it.
//!
//! One connection answers for all nodes and verifies nothing, because real nodes do that on their
//! own machines.

#![allow(clippy::print_stdout, reason = "the program prints its results")]
#![allow(clippy::indexing_slicing, reason = "a measurement fails by panicking")]

mod service;

use std::{
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, SystemTime},
};

use antiphon_tests::{Fabric, Peer, drops, program};
use antiphon_wire::{NewReply, NewSecureReply, NewTransport, RequestHead, Transport, Version};
use bytes::Bytes;
use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::{process::Command, time::Instant};

const NODES: usize = 50_000;
const RUNS: usize = 5;
const PATIENCE: Duration = Duration::from_secs(600);
const ROWS: [(&str, Kind); 4] = [
    ("own key", Kind::Plain),
    ("with rules for callers", Kind::Verified),
    ("with vouching", Kind::Vouched),
    ("signing service", Kind::Service),
];

/// The way in which a request is signed and checked.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Plain,
    Verified,
    Vouched,
    Service,
}

#[tokio::main]
async fn main() {
    let previous = PathBuf::from(std::env::args_os().nth(1).expect("the path of an older program"));
    let only = std::env::args().nth(2).unwrap_or_default();
    println!("{:<24} {:>10} {:>10} {:>6}", "requests", "unsigned s", "signed s", "ratio");
    for (name, kind) in ROWS.into_iter().filter(|(name, _)| name.contains(&only)) {
        let fabric = Fabric::up(|options| {
            (options.regions, options.gateways, options.nodes) = (2, 1, 1);
            options.own_cas = kind == Kind::Vouched;
            if kind == Kind::Verified {
                options.gateway_settings = verify_callers(&options.dir);
            }
        })
        .await;
        let mut fleet = Peer::connect(&fabric.lab, "us").await;
        fleet.subscribe("mcollective.node.>").await;
        let fleet = tokio::spawn(answer(fleet));
        // JSON, because 0.1.0 needs many seconds to read so many lines.
        let nodes = fabric.folder().join("nodes.json");
        let names: Vec<_> =
            (0..NODES).map(|number| format!("web-{number}.us.example.net")).collect();
        fs::write(&nodes, Value::from(names).to_string()).expect("the folder can be written");
        let source: [OsString; 2] = if kind == Kind::Service {
            ["--config".into(), service::start(&fabric).await.into()]
        } else {
            ["--lab".into(), fabric.lab.dir().into()]
        };
        let mut times = [Vec::new(), Vec::new()];
        for _ in 0..RUNS {
            times[0].push(request(&fabric, &previous, &source, &nodes).await);
            times[1].push(request(&fabric, &program(), &source, &nodes).await);
        }
        let [unsigned, signed] = times.map(|mut times| {
            times.sort_unstable();
            times[RUNS / 2].as_secs_f64()
        });
        println!("{name:<24} {unsigned:>10.2} {signed:>10.2} {:>6.2}", signed / unsigned);
        fleet.abort();
    }
}

/// Returns the settings with which a lab's gateways verify each request that leaves their region.
fn verify_callers(lab: &Path) -> toml::Table {
    let (file, ca) = (lab.with_file_name("policy.toml"), lab.join("pki/ca.pem"));
    let policy = "[default]\nexport = 'deny'\n\
                  [[export]]\nname = 'users'\ncallers = ['choria=*']\neffect = 'allow'\n";
    fs::write(&file, policy).expect("the folder can be written");
    let settings = json!({ "policy": { "file": file, "callers": { "ca": ca } } });
    toml::Table::try_from(settings).expect("TOML")
}

/// Returns the time of one command, which all nodes must answer.
async fn request(fabric: &Fabric, program: &Path, source: &[OsString], nodes: &Path) -> Duration {
    let mut command = Command::new(program);
    command.args(["req", "rpcutil", "ping", "--timeout", "15", "-o", "json"]).args(source);
    command.arg("--nodes").arg(nodes).stdin(Stdio::null());
    let begun = Instant::now();
    let output = command.output().await.expect("the program runs");
    let took = begun.elapsed();
    let result: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let answers = result["replies"].as_array().map_or(0, Vec::len);
    if answers != NODES {
        let dropped = join_all(fabric.gateways().map(drops)).await;
        let said = String::from_utf8_lossy(&output.stderr);
        panic!("{}: {answers} answers, dropped {dropped:?}\n{said}", program.display());
    }
    took
}

/// Answers each request as the node in its subject. Only the first message of a command is read.
async fn answer(mut fleet: Peer) {
    let mut first: Option<(Transport, RequestHead)> = None;
    while let Some(request) = fleet.message(Instant::now() + PATIENCE).await {
        let node = request.subject.trim_start_matches("mcollective.node.");
        // The headers of a transport contain the id of its request.
        let is_part = |id: &str| memchr::memmem::rfind(&request.payload, id.as_bytes()).is_some();
        first.take_if(|(_, head)| !is_part(head.id.as_str()));
        let (transport, head) = first.get_or_insert_with(|| {
            let transport = Transport::decode(request.payload.clone()).expect("a transport");
            let head = transport.request_head().expect("a request");
            (transport, head)
        });
        let subject = transport.reply_to().expect("a reply subject");
        fleet.publish(subject, reply(node, transport, head)).await;
    }
}

fn reply(sender: &str, request: &Transport, head: &RequestHead) -> Bytes {
    let version = Version::V1;
    let reply = NewReply {
        version,
        request_id: &head.id,
        sender,
        agent: &head.agent,
        time: SystemTime::UNIX_EPOCH.elapsed().expect("the clock is after 1970"),
        message: br#"{"action":"ping","statuscode":0,"statusmsg":"OK","data":{"pong":1}}"#,
    };
    let reply = reply.encode().expect("UTF-8");
    let data = &NewSecureReply::V1 { reply: &reply }.encode().expect("UTF-8");
    let (seen_by, federation) = (&request.seen_by(), request.federation());
    NewTransport { version, data, reply_to: None, sender, seen_by, federation }.encode()
}
