//! A fabric whose files `antiphon config new` has written, with the gateway names of an installation.
//!
//! `eu` has two gateways and carries the messages of the others. `ap` and `us` are behind firewalls,
//! and `shop` is a site of `eu`. Each region has a broker and the node `n1.REGION.example.net`.

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    process::{Output, Stdio},
    time::Duration,
};

use antiphon_lab::{process::Process, relay::Relay, wait};
use antiphon_testkit::{
    nats::{NatsServer, tls_section},
    pki::{Authority, Subject},
};
use antiphon_tests::{Fabric, assert_no_crash, program};
use serde_json::Value;
use tokio::process::Command;
use toml::Table;

use crate::real::guide::links_and_http;

pub(super) const PATIENCE: Duration = Duration::from_secs(90);
pub(super) const HUBS: [&str; 2] = ["eu-broker1", "eu-broker2"];
pub(super) const REGIONS: [&str; 4] = ["ap", "eu", "shop", "us"];

const COMMON: &str = "[hints]\npoll = '2s'";
const HUB: &str = "[transit]\nallow = true\n[spokes]\nregions = ['shop']";

pub(super) struct HubFabric {
    pub(super) gateways: BTreeMap<String, Process>,
    /// The nodes, by their names without `.example.net`.
    pub(super) nodes: BTreeMap<String, Process>,
    pub(super) brokers: BTreeMap<String, NatsServer>,
    /// The relays through which each region dials the hub's gateways.
    pub(super) relays: BTreeMap<String, Vec<Relay>>,
    ca: Authority,
    /// It supplies the CA, the user's certificate and the folder.
    lab: Fabric,
}

/// The result of a command.
#[derive(Debug)]
pub(super) struct Printed {
    pub(super) code: i32,
    /// Its standard output, followed by its standard error.
    pub(super) text: String,
    /// Its document, or null if it has printed none.
    pub(super) json: Value,
}

pub(super) fn region_of(gateway: &str) -> &str {
    gateway.split_once('-').unwrap().0
}

impl HubFabric {
    /// Returns a fabric without regions.
    pub(super) async fn empty() -> Self {
        let lab = Fabric::up(|it| (it.regions, it.gateways, it.nodes) = (1, 0, 0)).await;
        let ca = Authority::read(lab.lab.pki().ca().parent().unwrap());
        fs::write(lab.folder().join("ca.pem"), ca.pem()).unwrap();
        let (gateways, nodes, brokers, relays) = Default::default();
        Self { gateways, nodes, brokers, relays, ca, lab }
    }

    /// Starts all processes.
    pub(super) async fn up() -> Self {
        Self::up_with("").await
    }

    /// Starts all processes. These sections replace the usual ones in the files of the gateways.
    pub(super) async fn up_with(sections: &str) -> Self {
        let sections: Table = sections.parse().unwrap();
        let mut fabric = Self::empty().await;
        for region in REGIONS {
            fabric.add_region(region).await;
        }
        let ports = HUBS.map(|_| links_and_http());
        for (hub, (port, sibling)) in HUBS.iter().zip(ports.iter().zip(ports.iter().rev())) {
            let change = |file: &mut Table| {
                file.extend(HUB.parse::<Table>().unwrap());
                file.extend(sections.clone());
            };
            fabric.install(hub, *port, &format!("--seed localhost:{sibling}"), change).await;
        }
        for region in ["ap", "shop", "us"] {
            let (mut relays, mut dial, mut options) = (Vec::new(), Table::new(), String::new());
            for (hub, port) in HUBS.into_iter().zip(ports) {
                let relay = Relay::start(([127, 0, 0, 1], port).into()).await.unwrap();
                options += &format!(" --seed {}", relay.address());
                dial.insert(hub.to_owned(), relay.address().to_string().into());
                relays.push(relay);
            }
            if region == "shop" {
                options += " --hub eu";
            }
            let change = |file: &mut Table| {
                let link = file["link"].as_table_mut().unwrap();
                link.extend([("reach".into(), "siblings".into()), ("dial".into(), dial.into())]);
                file.extend(sections.clone());
            };
            fabric.install(&format!("{region}-broker1"), links_and_http(), &options, change).await;
            fabric.relays.insert(region.to_owned(), relays);
        }
        fabric
    }

    pub(super) fn folder(&self) -> &Path {
        self.lab.folder()
    }

    /// Starts the broker and the node of a region, and writes the file of its client.
    pub(super) async fn add_region(&mut self, region: &str) {
        let host = self.ca.write("localhost", &Subject::host("localhost"));
        let broker =
            NatsServer::start(&format!("server_name: {region}\n{}", tls_section(&host))).await;
        let user = self.lab.lab.manifest().client;
        let client = format!(
            "region = '{region}'\ncollectives = ['mcollective']\n\
             [broker]\nservers = ['tls://localhost:{}']\n\
             [security.v1]\ncertificate = {:?}\nkey = {:?}\nca = 'ca.pem'\n",
            broker.port(),
            user.certificate,
            user.key
        );
        fs::write(self.folder().join(format!("{region}.client.toml")), client).unwrap();
        self.brokers.insert(region.to_owned(), broker);
        self.add_node("n1", region, &["mcollective"]);
    }

    /// Starts the node `HOST.REGION.example.net`.
    pub(super) fn add_node(&mut self, host: &str, region: &str, collectives: &[&str]) {
        let name = format!("{host}.{region}");
        let files = self.ca.write(&name, &Subject::host("localhost"));
        let node = format!(
            "identity = '{name}.example.net'\ncollectives = {collectives:?}\n\
             [broker]\nservers = ['tls://localhost:{}']\n\
             tls = {{ certificate = {:?}, key = {:?}, ca = 'ca.pem' }}\n[security.v1]\nca = 'ca.pem'\n\
             [backends]\nsimulated = true\n[authorization]\nenabled = false\n",
            self.brokers[region].port(),
            files.certificate,
            files.key
        );
        fs::write(self.folder().join(format!("{name}.toml")), node).unwrap();
        let process = self.spawn("node", &name);
        self.nodes.insert(name, process);
    }

    /// Writes the file of a gateway with `config new` and these options, changes it, and starts the gateway.
    pub(super) async fn install(
        &mut self,
        name: &str,
        port: u16,
        options: &str,
        change: impl FnOnce(&mut Table),
    ) {
        let region = region_of(name);
        let files = self.ca.write(name, &Subject::uri(&format!("antiphon://acme/{region}/{name}")));
        let broker = &self.brokers[region];
        let line = format!(
            "config new {name}.toml --certificate {} --key {} --ca ca.pem --broker localhost:{} \
             --monitor {} --advertise localhost:{port} {options}",
            files.certificate.display(),
            files.key.display(),
            broker.port(),
            broker.monitor()
        );
        let written = self.run(name, &line).await;
        assert_eq!(written.code, 0, "{line}: {}", written.text);
        let path = self.folder().join(format!("{name}.toml"));
        let mut file: Table = fs::read_to_string(&path).unwrap().parse().unwrap();
        let own = self.ca.write(&format!("{name}-broker"), &Subject::host(name));
        file["admin"]["listen"] = self.admin(name).into();
        file["broker"]["tls"]["certificate"] = own.certificate.to_str().unwrap().into();
        file["broker"]["tls"]["key"] = own.key.to_str().unwrap().into();
        file.extend(COMMON.parse::<Table>().unwrap());
        change(&mut file);
        fs::write(path, file.to_string()).unwrap();
        self.gateways.insert(name.to_owned(), self.spawn("gateway", name));
    }

    /// Starts a gateway or a node with the file `NAME.toml`.
    fn spawn(&self, kind: &str, name: &str) -> Process {
        let config = self.folder().join(format!("{name}.toml"));
        let arguments = vec![kind.into(), "run".into(), "--config".into(), config.clone().into()];
        let process = Process::new(name, &program(), arguments, &config.with_extension("log"));
        let mut process = process.with_variable("STATE_DIRECTORY", self.folder());
        process.start().unwrap();
        process
    }

    fn admin(&self, gateway: &str) -> String {
        format!("unix:{}/{gateway}.sock", self.folder().display())
    }

    /// Returns a command that asks this gateway. `CLIENT` stands for the client's file in its region.
    pub(super) fn command(&self, at: &str, line: &str) -> Command {
        let line = line.replace("CLIENT", &format!("{}.client.toml", region_of(at)));
        let mut command = Command::new(program());
        command.args(line.split_whitespace()).current_dir(self.folder());
        command.env("XDG_CONFIG_HOME", self.folder()).env("XDG_STATE_HOME", self.folder());
        command.env("ANTIPHON_ADMIN", self.admin(at)).env("COLUMNS", "240");
        command.stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    pub(super) async fn run(&self, at: &str, line: &str) -> Printed {
        let output = self.command(at, line).output().await.unwrap();
        assert_no_crash(&output);
        let Output { status, stdout, stderr } = output;
        let json = serde_json::from_slice(&stdout).unwrap_or_default();
        let text = String::from_utf8([stdout, stderr].concat()).unwrap();
        Printed { code: status.code().unwrap(), text, json }
    }

    /// Repeats a command until the function accepts its result.
    pub(super) async fn until(
        &self,
        at: &str,
        line: &str,
        accepts: impl Fn(&Printed) -> bool,
    ) -> Printed {
        let accepted =
            wait::until(PATIENCE, async || Some(self.run(at, line).await).filter(&accepts));
        if let Some(printed) = accepted.await {
            return printed;
        }
        let Printed { code, text, .. } = self.run(at, line).await;
        panic!("{line} at {at} exits with {code}:\n{text}");
    }

    /// Repeats a command until it exits with this code, and prints all of these words.
    pub(super) async fn until_prints(&self, at: &str, line: &str, code: i32, words: &[&str]) {
        let has_all = |text: &str| words.iter().all(|words| text.contains(words));
        self.until(at, line, |printed| printed.code == code && has_all(&printed.text)).await;
    }
}
