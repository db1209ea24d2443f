//! A lab with real servers and gateways, and functions that query it.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Output,
    sync::{Arc, LazyLock},
    time::Duration,
};

use antiphon_lab::{
    Gateway, Lab, Options, http,
    names::FABRIC,
    pki::{KeyCache, Pki, Profile, TlsFiles},
    progress::Terminal,
    wait,
};
use serde_json::Value;

use crate::{Folder, MACHINE, Peer, Turn, assert_no_crash, document};

/// The time limit for each operation of the lab.
const PATIENCE: Duration = Duration::from_secs(30);

/// The keys of all labs. Each lab would otherwise spend a second on RSA keys.
static KEYS: LazyLock<KeyCache> = LazyLock::new(KeyCache::default);

/// A running lab. All its processes stop when this is dropped. If the test fails, their logs are kept.
pub struct Fabric {
    /// The lab.
    pub lab: Lab,
    folder: Folder,
    _turn: Turn,
}

impl Fabric {
    /// Starts a lab, and waits until every gateway is ready and has a link to every other.
    ///
    /// # Panics
    /// If the lab does not come up.
    pub async fn up(adjust: impl FnOnce(&mut Options)) -> Self {
        let turn = MACHINE.share().await;
        let folder = Folder::create();
        let mut options = Options::new(&folder.path().join("lab"), &program());
        options.nodes = 2;
        options.key_cache = Some(&*KEYS);
        // Tests also cover regions that are known only by their links, and name others themselves.
        options.names_regions = false;
        adjust(&mut options);
        let progress = Arc::new(Terminal::default());
        let lab = Lab::up(&options, progress).await.expect("a lab");
        let fabric = Self { lab, folder, _turn: turn };
        fabric.whole().await;
        fabric
    }

    /// Waits until every running gateway is ready and has a link to every other.
    ///
    /// # Panics
    /// If that takes too long.
    pub async fn whole(&self) {
        let gateways: Vec<&Gateway> = self.gateways().collect();
        let others = gateways.len().saturating_sub(1);
        for gateway in gateways {
            let meshed = wait::until(PATIENCE, async || {
                let ready = http::get(gateway.http(), "/readyz").await?.status == 200;
                let links = links(gateway).await;
                (ready && links == others).then_some(())
            });
            assert!(meshed.await.is_some(), "{} has no links to some gateways", gateway.name());
        }
    }

    /// Waits until every gateway of one region would send registration data to another, and has a
    /// route for it.
    ///
    /// # Panics
    /// If that takes too long.
    pub async fn sends_events(&self, from: &str, to: &str) {
        for gateway in self.lab.region(from).expect("a region of that name").gateways() {
            let sends = wait::until(PATIENCE, async || {
                let subject = "mcollective.broadcast.agent.registration";
                let admin = gateway.admin();
                let output = run(&["explain", subject, "--admin", &admin, "-o", "json"]).await;
                let value: Value = serde_json::from_slice(&output.stdout).ok()?;
                let regions = value["candidates"].as_array()?;
                let wanted = regions.iter().find(|one| one["region"] == to)?;
                // A region that cannot be reached is asked too, and its events are then dropped.
                (wanted["asked"] == true && wanted["way"]["next"] == "hop").then_some(())
            });
            assert!(sends.await.is_some(), "{} sends no events to {to}", gateway.name());
        }
    }

    /// Returns the sum of a metric over a region's running gateways. Only samples with all of these
    /// labels count, such as `kind="event"`.
    ///
    /// # Panics
    /// If there is no such region, if none of its gateways answers, or if a sample is not a number.
    pub async fn metric(&self, region: &str, name: &str, labels: &[&str]) -> u64 {
        let (mut sum, mut has_answer) = (0, false);
        for gateway in self.lab.region(region).expect("a region of that name").gateways() {
            let Some(page) = http::get(gateway.http(), "/metrics").await else { continue };
            has_answer = true;
            for line in page.body.lines() {
                let Some((sample, value)) = line.rsplit_once(' ') else { continue };
                let is_wanted = sample.split('{').next() == Some(name)
                    && labels.iter().all(|label| sample.contains(label));
                if is_wanted {
                    sum += value.trim_end_matches(".0").parse::<u64>().expect("a whole number");
                }
            }
        }
        assert!(has_answer, "no gateway of {region} answers with {name}");
        sum
    }

    /// Returns the evidence that shows whether the messages that a peer misses were late, dropped or lost.
    pub async fn explain_loss(&self, receiver: &mut Peer) -> String {
        let late = receiver.barrier().await.len();
        let mut parts =
            vec![format!("{late} came late; the receiver's troubles: {:?}", receiver.troubles())];
        let lab = self.lab.dir().display().to_string();
        for command in ["drops", "requests"] {
            let output = run(&[command, "--all-gateways", "--lab", &lab]).await;
            parts.push(
                String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
            );
        }
        // A broker that disconnects the receiver discards messages that count as delivered.
        for monitor in self.lab.regions().iter().flat_map(|region| region.broker().monitors()) {
            if let Ok(address) = monitor.replace("http://localhost", "127.0.0.1").parse() {
                parts
                    .extend(http::get(address, "/connz?state=all").await.map(|answer| answer.body));
            }
        }
        let logs = self.gateways().map(|gateway| gateway.process().log());
        parts.extend(logs.filter_map(|log| std::fs::read_to_string(log).ok()));
        parts.join("\n")
    }

    /// Returns all gateways.
    pub fn gateways(&self) -> impl Iterator<Item = &Gateway> {
        self.lab.regions().iter().flat_map(antiphon_lab::Region::gateways)
    }

    /// Returns the folder of this fabric, where tests can put more files.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the identities of all nodes.
    #[must_use]
    pub fn identities(&self) -> Vec<String> {
        let nodes = self.lab.regions().iter().flat_map(antiphon_lab::Region::nodes);
        let mut identities: Vec<String> =
            nodes.flat_map(|one| one.identities().iter().cloned()).collect();
        identities.sort_unstable();
        identities
    }

    /// Returns the identities of one region's nodes.
    #[must_use]
    pub fn nodes_of(&self, region: &str) -> BTreeSet<String> {
        let nodes = self.lab.region(region).into_iter().flat_map(antiphon_lab::Region::nodes);
        nodes.flat_map(|one| one.identities().iter().cloned()).collect()
    }

    /// Issues a certificate for `us-2` by a CA that the gateways of the lab do not trust. The files
    /// trust this CA and that of the lab.
    ///
    /// # Panics
    /// If the files cannot be written.
    #[must_use]
    pub fn foreign_certificate(&self) -> TlsFiles {
        let folder = self.folder().join("foreign");
        let pki = Pki::create_named(&folder, "Foreign CA").expect("a CA");
        pki.issue(&[Profile::gateway(FABRIC, "us", "us-2")], &|_| {}).expect("a certificate");
        let files = pki.files("us-2");
        let read = |ca: &Path| std::fs::read_to_string(ca).expect("a CA");
        let both = [read(&files.ca), read(&self.lab.pki().ca())].concat();
        let ca = folder.join("both.pem");
        std::fs::write(&ca, both).expect("the folder can be written");
        TlsFiles { ca, ..files }
    }

    /// Restarts a gateway as an operator does: sends SIGTERM, waits for its exit, starts it, and
    /// waits until it is ready.
    ///
    /// # Panics
    /// If the gateway does not exit cleanly or does not come back.
    pub async fn restart(&mut self, name: &str) {
        self.restart_as(name, &program()).await;
    }

    /// Restarts a gateway with another `antiphon` binary, for an upgrade or a downgrade.
    ///
    /// # Panics
    /// If the gateway does not exit cleanly or does not come back.
    pub async fn restart_as(&mut self, name: &str, program: &Path) {
        let gateway = self.lab.gateway_mut(name).expect("a gateway of that name");
        gateway.process().terminate();
        let status = gateway.process_mut().end(PATIENCE).await;
        assert!(status.is_some_and(|status| status.success()), "{name}: {status:?}");
        gateway.process_mut().replace_program(program);
        gateway.start().await.expect("the gateway starts");
        gateway.ready().await.expect("the gateway becomes ready");
    }

    /// Checks the account of each running gateway, at the end of a test. Waits until no unit is
    /// pending, and then requires that created = delivered + dropped + in doubt.
    ///
    /// # Panics
    /// If units stay pending, or an account does not add up.
    pub async fn conserved(&self) {
        for gateway in self.gateways() {
            let settled = wait::until(PATIENCE, async || {
                // A stopped gateway has no account any more. A running one must answer.
                if gateway.process().pid().is_none() {
                    return Some(Vec::new());
                }
                let tallies = tallies(gateway).await?;
                tallies.iter().all(|one| one.pending == 0).then_some(tallies)
            });
            let tallies = settled.await;
            let tallies =
                tallies.unwrap_or_else(|| panic!("{}: units stay pending", gateway.name()));
            for one in tallies {
                assert_eq!(one.created, one.ended, "{}: {one:?}", gateway.name());
            }
        }
    }

    /// Runs `antiphon ping` in a region, with a timeout that allows for a busy machine. Returns the
    /// number of answers of each node.
    ///
    /// # Panics
    /// If the output is not the JSON that `-o json` promises.
    pub async fn ping(&self, region: &str) -> BTreeMap<String, u32> {
        self.answers(&["ping", "--region", region, "--timeout", "5"]).await
    }

    /// Runs a command that sends requests to nodes. Returns the number of answers of each node.
    ///
    /// # Panics
    /// If the output is not the JSON that `-o json` promises.
    pub async fn answers(&self, command: &[&str]) -> BTreeMap<String, u32> {
        let dir = self.lab.dir().display().to_string();
        let output = run(&[command, &["--lab", &dir, "-o", "json"]].concat()).await;
        let value = document(&output);
        let mut answers = BTreeMap::new();
        for reply in value["replies"].as_array().expect("a list of replies") {
            let sender = reply["sender"].as_str().expect("a sender").to_owned();
            *answers.entry(sender).or_default() += 1;
        }
        answers
    }
}

/// Runs the `antiphon` binary.
///
/// # Panics
/// If the binary cannot be started, or crashes.
pub async fn run(arguments: &[&str]) -> Output {
    let mut command = tokio::process::Command::new(program());
    command.args(arguments).kill_on_drop(true);
    let output = command.output().await.expect("the antiphon binary runs");
    assert_no_crash(&output);
    output
}

/// Returns a gateway's drops and local requests, by reason.
///
/// # Panics
/// If the gateway does not answer.
pub async fn drops(gateway: &Gateway) -> BTreeMap<String, u64> {
    let output = run(&["drops", "--admin", &gateway.admin(), "-o", "json"]).await;
    let value = document(&output);
    let mut drops = BTreeMap::new();
    for one in value["drops"].as_array().expect("a list of drops") {
        let reason = one["reason"].as_str().expect("a reason").to_owned();
        *drops.entry(reason).or_default() += one["here"].as_u64().expect("a count");
    }
    for one in value["local"].as_array().expect("a list of local requests") {
        let reason = one["reason"].as_str().expect("a reason").to_owned();
        *drops.entry(reason).or_default() += one["count"].as_u64().expect("a count");
    }
    drops
}

/// Returns a gateway's list of collectives, as `antiphon collectives -o json` prints it.
///
/// # Panics
/// If the gateway does not answer.
pub async fn collectives(gateway: &Gateway) -> Vec<Value> {
    let output = run(&["collectives", "--admin", &gateway.admin(), "-o", "json"]).await;
    let value = document(&output);
    value["collectives"].as_array().expect("a list of collectives").clone()
}

/// The counts of one kind of units for one region.
#[derive(Debug)]
struct Account {
    created: u64,
    /// Delivered, dropped or in doubt.
    ended: u64,
    pending: u64,
}

/// Returns a gateway's accounts, or `None` if it does not answer.
async fn tallies(gateway: &Gateway) -> Option<Vec<Account>> {
    let output = run(&["collectives", "--admin", &gateway.admin(), "-o", "json"]).await;
    let value: Value = serde_json::from_slice(&output.stdout).ok()?;
    let regions = value["collectives"].as_array()?.iter().flat_map(|one| one["regions"].as_array());
    let kinds = regions.flatten().flat_map(|one| [&one["requests"], &one["replies"]]);
    let account = |one: &Value| {
        let count = |value: &Value| value.as_u64().expect("a count");
        let dropped = one["dropped"].as_object().expect("counts by reason");
        let lost: u64 = dropped.values().map(count).sum();
        Account {
            created: count(&one["created"]),
            ended: count(&one["delivered"]) + lost + count(&one["in_doubt"]),
            pending: count(&one["pending"]),
        }
    };
    Some(kinds.filter(|one| one.is_object()).map(account).collect())
}

/// Returns the number of a gateway's links that are up.
async fn links(gateway: &Gateway) -> usize {
    let output = run(&["links", "--admin", &gateway.admin(), "-o", "json"]).await;
    let Ok(value) = serde_json::from_slice::<Value>(&output.stdout) else { return 0 };
    let links = value["links"].as_array();
    links.map_or(0, |links| links.iter().filter(|link| link["state"] == "up").count())
}

/// Returns the path of the `antiphon` binary: the one in the variable `ANTIPHON`, or else that of
/// the same build. Cargo puts it beside a benchmark, and in a folder above a test.
///
/// # Panics
/// If the binary has not been built.
#[must_use]
pub fn program() -> PathBuf {
    if let Some(path) = std::env::var_os("ANTIPHON").filter(|path| !path.is_empty()) {
        return crate::workspace_root().join(path);
    }
    let own = std::env::current_exe().expect("a program has a path");
    let found = own.ancestors().map(|folder| folder.join("antiphon")).find(|path| path.is_file());
    let program = found.unwrap_or_else(|| PathBuf::from("target/debug/antiphon"));
    assert!(program.exists(), "{} is missing: run `make test`", program.display());
    program
}

/// Returns the subject and the payload of a recorded message.
///
/// # Panics
/// If there is no such message.
#[must_use]
pub fn vector(file: &str, index: usize) -> (String, bytes::Bytes) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/common/wire/tests/vectors");
    let text = std::fs::read_to_string(folder.join(file)).expect("a recorded file");
    let value: Value = serde_json::from_str(&text).expect("JSON");
    let message = &value["messages"][index];
    let text = |key: &str| message[key].as_str().expect("text").to_owned();
    (text("subject"), text("payload").into())
}
