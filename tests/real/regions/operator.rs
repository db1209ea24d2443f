//! An operator who runs the commands of `docs/regions.md`, beside brokers and nodes of three regions
//! with their own CAs.
//!
//! All machines are one folder here. So gateways get addresses on loopback, and a process in place of
//! `--install`. Their certificates contain only host names, like those of Puppet's agents.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Output, Stdio},
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use antiphon_lab::{http, names, process::Process, wait};
use antiphon_testkit::pki::{Authority, Subject};
use antiphon_tests::{Caller, Fabric, Load, Peer, program};
use serde_json::Value;
use tokio::process::Command;

use crate::real::guide::{blocks, links_and_http};

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
pub(crate) const BROADCAST: &str = "mcollective.broadcast.agent.discovery";
/// The most commands for a task, besides one for each new gateway.
const COMMANDS_MAX: usize = 4;
/// The pages that have the operator's commands.
const PAGES: [&str; 6] = [
    "regions.md",
    "signed-list.md",
    "reference/signed-list.md",
    "certificates.md",
    "security.md",
    "maintain.md",
];
/// The machines that have a certificate.
const HOSTS: [&str; 8] = ["eu-1", "eu-2", "us-1", "us-2", "us-3", "us-4", "ap-1", "ap-2"];

/// The number of the next single ping.
static NEXT: AtomicU64 = AtomicU64::new(1);

/// Returns the number of requests a second: 100, or `$RATE` on a machine that cannot sign so many.
fn rate() -> u32 {
    std::env::var("RATE").map_or(100, |rate| rate.parse().expect("RATE is a number"))
}

pub(crate) struct Operator {
    /// The gateways, by the name of their machine.
    pub(crate) gateways: BTreeMap<String, Gateway>,
    /// The brokers and nodes.
    pub(crate) fabric: Fabric,
    /// The port for links of each machine.
    pub(crate) ports: BTreeMap<&'static str, u16>,
    /// The machine that the manual calls the old gateway.
    pub(crate) old: &'static str,
}

pub(crate) struct Gateway {
    pub(crate) process: Process,
    pub(crate) config: PathBuf,
    admin: String,
    http: SocketAddr,
}

impl Operator {
    /// Starts the brokers and nodes, and issues the certificates for gateways.
    pub(crate) async fn without_gateways() -> Self {
        let fabric = Fabric::up(|options| {
            (options.gateways, options.nodes, options.own_cas) = (0, 1, true);
        })
        .await;
        let ports = HOSTS.into_iter().map(|host| (host, links_and_http())).collect();
        let operator = Self { gateways: BTreeMap::new(), fabric, ports, old: "" };
        operator.issue_certificates();
        operator
    }

    /// Starts the gateways of `eu` and `us`.
    pub(crate) async fn with_two_regions() -> Self {
        let mut operator = Self::without_gateways().await;
        operator.follow("list").await;
        let section = blocks("reference/signed-list.md", &["add-region"]).replace("\\\n", " ");
        let install = section.lines().find(|line| line.contains("config new")).unwrap();
        for host in ["eu-1", "eu-2", "us-1", "us-2"] {
            let region = &host[..2];
            let line = install.replace("ap.join", "acme.regions").replace("ap-1", host);
            let line = line.replace("ap-", &format!("{region}-"));
            operator.install(&line.replace(".ap.", &format!(".{region}."))).await;
        }
        operator.until_linked(&["eu-1", "eu-2", "us-1", "us-2"]).await;
        operator.until_answered("eu", &operator.nodes(&["eu", "us"])).await;
        operator
    }

    fn issue_certificates(&self) {
        for region in self.fabric.lab.regions() {
            let (name, pki) = (region.name(), region.pki());
            let vouch = pki.files(&names::privileged(name));
            self.copy(&pki.ca(), &format!("{name}-ca.pem"));
            self.copy(&vouch.certificate, &format!("{name}-vouch.pem"));
            self.copy(&vouch.key, &format!("{name}-vouch-key.pem"));
            let ca = Authority::read(pki.ca().parent().unwrap());
            for host in HOSTS.iter().filter(|host| host.starts_with(name)) {
                let files = ca.write(host, &Subject::host(&format!("{host}.example.net")));
                self.copy(&files.certificate, &format!("{host}.pem"));
                self.copy(&files.key, &format!("{host}-key.pem"));
            }
        }
    }

    /// Copies a file to the operator's folder.
    pub(crate) fn copy(&self, file: &Path, name: &str) {
        fs::copy(file, self.fabric.folder().join(name)).unwrap();
    }

    /// Runs the commands in the block with this mark, and returns their messages. Each must succeed.
    pub(crate) async fn follow(&mut self, mark: &str) -> String {
        self.follow_at(mark, "eu-1").await
    }

    /// Runs a block like [`Self::follow`], through this gateway unless a comment names another.
    pub(crate) async fn follow_at(&mut self, mark: &str, usual: &str) -> String {
        let pages = PAGES.map(|page| blocks(page, &[mark]));
        let block = pages.concat().replace("\\\n", " ");
        let (mut comment, mut commands, mut messages) = ("", 0, String::new());
        for line in block.lines() {
            if line.starts_with('#') {
                comment = line;
            } else if line.contains("config new") {
                self.install(line).await;
                if comment.contains("each gateway") {
                    self.install(&line.replace("ap-1", "ap-2")).await;
                }
            } else {
                let at = match comment {
                    "# on the old gateway:" => self.old,
                    _ => usual,
                };
                messages += &self.succeed(at, &self.with_addresses(line)).await;
                commands += 1;
            }
        }
        assert!((1..=COMMANDS_MAX).contains(&commands), "{mark}: {commands} commands");
        messages
    }

    /// Adds the local addresses of the gateways that a command describes.
    fn with_addresses(&self, line: &str) -> String {
        let mut line = line.to_owned();
        for (host, port) in &self.ports {
            let (public, local) = (format!("{host}.example.net:7440"), format!("127.0.0.1:{port}"));
            let option = format!("--certificate {host}.pem");
            line = if line.contains(&public) {
                line.replace(&public, &local)
            } else {
                line.replace(&option, &format!("{option} --gateway {host}={local}"))
            };
        }
        line
    }

    /// Runs a line with `config new --install`.
    pub(crate) async fn install(&mut self, line: &str) {
        let host = *HOSTS.iter().find(|host| line.contains(&format!("{host}.pem"))).unwrap();
        let region = self.fabric.lab.region(&host[..2]).unwrap();
        let (url, monitor) =
            (region.broker().urls().remove(0), region.broker().monitors().remove(0));
        let broker = format!("{} --monitor {monitor}", url.replace("nats://", ""));
        let line = line.replace(&format!("broker.{}.example.net", region.name()), &broker);
        self.succeed("", &line.replace("--install", &format!("{host}.toml"))).await;
        let folder = self.fabric.folder();
        let config = folder.join(format!("{host}.toml"));
        // The command chooses /run/antiphon where it may, which other tests would share.
        let mut file: toml::Table = fs::read_to_string(&config).unwrap().parse().unwrap();
        let admin = format!("unix:{}/{host}.sock", folder.display());
        file["admin"]["listen"] = admin.into();
        // The broker keeps its CA when that of the links is replaced.
        for (key, end) in [("certificate", ".pem"), ("key", "-key.pem")] {
            self.copy(&folder.join(format!("{host}{end}")), &format!("{host}-broker{end}"));
            file["broker"]["tls"][key] = format!("{host}-broker{end}").into();
        }
        self.start(host, &file);
    }

    /// Changes the configuration file of a gateway.
    pub(crate) fn edit(&self, host: &str, change: impl FnOnce(&mut toml::Table)) {
        let config = &self.gateways[host].config;
        let mut file = fs::read_to_string(config).unwrap().parse().unwrap();
        change(&mut file);
        fs::write(config, file.to_string()).unwrap();
    }

    /// Starts the gateway of a machine with this configuration.
    pub(crate) fn start(&mut self, host: &str, file: &toml::Table) {
        let folder = self.fabric.folder();
        let config = folder.join(format!("{host}.toml"));
        fs::write(&config, file.to_string()).unwrap();
        let admin = file["admin"]["listen"].as_str().unwrap().to_owned();
        let http = file["http"]["listen"].as_str().unwrap().parse().unwrap();
        let arguments =
            vec!["gateway".into(), "run".into(), "--config".into(), config.clone().into()];
        let process = Process::new(host, &program(), arguments, &config.with_extension("log"));
        // The previous process of this machine must have ended first.
        self.gateways.remove(host);
        let mut process = process.with_variable("STATE_DIRECTORY", folder);
        process.start().unwrap();
        self.gateways.insert(host.to_owned(), Gateway { process, config, admin, http });
    }

    /// Runs a line of shell, in which commands ask the gateway of this machine.
    pub(crate) async fn shell(&self, at: &str, line: &str) -> Output {
        let (folder, program) = (self.fabric.folder(), program());
        let path =
            format!("{}:{}", program.parent().unwrap().display(), std::env::var("PATH").unwrap());
        let mut bash = Command::new("bash");
        bash.args(["-c", line])
            .current_dir(folder)
            .env("PATH", path)
            .env("XDG_CONFIG_HOME", folder);
        bash.env("ANTIPHON_ADMIN", self.gateways.get(at).map_or("", |gateway| &gateway.admin));
        bash.env("ANTIPHON_OPERATOR_KEY", folder.join("operator.key"));
        bash.stdin(Stdio::null()).kill_on_drop(true).output().await.unwrap()
    }

    /// Runs a line that must succeed, and returns all that it prints.
    pub(crate) async fn succeed(&self, at: &str, line: &str) -> String {
        let output = self.shell(at, line).await;
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.success(), "{line}: {}\n{printed}", output.status);
        printed
    }

    /// Repeats a line until it prints all these words. Returns all that it printed then.
    pub(crate) async fn until_printed(&self, at: &str, line: &str, words: &[&str]) -> String {
        let mut printed = String::new();
        let found = wait::until(PATIENCE, async || {
            printed = self.succeed(at, &format!("{line} || true")).await;
            words.iter().all(|word| printed.contains(word)).then_some(())
        });
        assert!(found.await.is_some(), "{at}: {line}: expected {words:?} in {printed}");
        printed
    }

    /// Returns the gateways with which one has a link that is up, or `None` if it does not answer.
    pub(crate) async fn links(&self, at: &str) -> Option<BTreeSet<String>> {
        let output = self.shell(at, "antiphon links -o json").await;
        let value: Value = serde_json::from_slice(&output.stdout).ok()?;
        let up = value["links"].as_array()?.iter().filter(|link| link["state"] == "up");
        Some(up.map(|link| link["gateway"].as_str().unwrap().to_owned()).collect())
    }

    /// Returns true if a gateway takes messages from its broker.
    pub(crate) async fn is_ready(&self, at: &str) -> bool {
        let answer = http::get(self.gateways[at].http, "/readyz").await;
        answer.is_some_and(|answer| answer.status == 200)
    }

    /// Waits until these gateways are ready, and have links with each other and with no others.
    pub(crate) async fn until_linked(&self, all: &[&str]) {
        for at in all {
            let others = all.iter().filter(|other| *other != at).map(|other| (*other).to_owned());
            let others = Some(others.collect());
            let linked =
                async || (self.is_ready(at).await && self.links(at).await == others).then_some(());
            let linked = wait::until(PATIENCE, linked).await;
            let log = fs::read_to_string(self.gateways[*at].process.log()).unwrap();
            assert!(linked.is_some(), "{at}: {:?}\n{log}", self.links(at).await);
        }
    }

    pub(crate) fn nodes(&self, regions: &[&str]) -> BTreeSet<String> {
        regions.iter().flat_map(|region| self.fabric.nodes_of(region)).collect()
    }

    /// Sends one ping, and returns the nodes that answer until `expected` have, or for two seconds
    /// after the first.
    pub(crate) async fn ping(
        &self,
        region: &str,
        caller: &Caller,
        expected: usize,
    ) -> BTreeSet<String> {
        let (request, reply_to) = caller.ping(NEXT.fetch_add(1, Ordering::Relaxed));
        let mut client = Peer::connect(&self.fabric.lab, region).await;
        client.subscribe(&reply_to).await;
        client.publish(BROADCAST, request).await;
        // The caller's own region always answers, however busy the machine is.
        let mut answers = client.answers(1, PATIENCE).await;
        let rest = expected.saturating_sub(answers.len());
        for (node, count) in client.answers(rest, Duration::from_secs(2)).await {
            *answers.entry(node).or_default() += count;
        }
        assert!(answers.values().all(|count| *count == 1), "{answers:?}");
        answers.into_keys().collect()
    }

    /// Waits until exactly these nodes answer the user of a region.
    pub(crate) async fn until_answered(&self, region: &str, nodes: &BTreeSet<String>) {
        let alice = Caller::of(&self.fabric.lab, region);
        let ping = async || self.ping(region, &alice, nodes.len()).await;
        let answered = wait::until(PATIENCE, async || (ping().await == *nodes).then_some(())).await;
        assert!(answered.is_some(), "{region}: expected {nodes:?}, found {:?}", ping().await);
    }

    /// Starts a load in `eu` that the nodes of these regions must answer, and waits until it runs.
    pub(crate) async fn load(&self, regions: &[&str]) -> Load {
        let load = Load::for_nodes(&self.fabric, "eu", rate(), self.nodes(regions)).await;
        self.under_load().await;
        load
    }

    /// Waits for the next fifty requests of the load.
    pub(crate) async fn under_load(&self) {
        let mut node = Peer::connect(&self.fabric.lab, "eu").await;
        node.subscribe(BROADCAST).await;
        let deadline = tokio::time::Instant::now() + PATIENCE;
        for _ in 0..50 {
            node.message(deadline).await.expect("the load runs");
        }
    }

    /// Ends a load, of which no answer may be lost or doubled.
    pub(crate) async fn finish(&self, tasks: &str, load: Load) {
        self.under_load().await;
        let answered = load.end().await;
        println!("{tasks}: {answered}");
        let drops = self.succeed("eu-1", "antiphon drops --all-gateways || true").await;
        assert!(answered.lost().is_empty() && answered.doubled() == 0, "{answered}\n{drops}");
    }
}
