//! A hub `dc` with two gateways, a data centre `eu` beside it, and shops, each with a broker and a node.

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    process::{Output, Stdio},
    time::Duration,
};

use antiphon_lab::{http, process::Process, wait};
use antiphon_testkit::{
    nats::{NatsServer, tls_section},
    pki::{Authority, Subject},
};
use antiphon_tests::{Fabric, document, program};
use serde_json::Value;
use tokio::process::Command;

use crate::real::guide::{blocks, links_and_http};

pub(super) const PATIENCE: Duration = Duration::from_secs(120);
pub(super) const HUBS: [&str; 2] = ["dc-1", "dc-2"];
/// The shop that joins as `docs/sites.md` describes.
const WALKER: &str = "shop-17";

const PLAYBOOK: &str = "playbook: 1\nname: ping\nnodes: {all: {agents: [rpcutil]}}\n\
                        steps: [{name: ping, on: all, action: rpcutil.ping}]\n";

/// The way in which gateways know each other.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Trust {
    List,
    Seeds,
}

pub(super) struct Star {
    pub(super) gateways: BTreeMap<String, Process>,
    pub(super) shops: Vec<String>,
    pub(super) ca: Authority,
    nodes: Vec<Process>,
    brokers: BTreeMap<String, NatsServer>,
    ports: BTreeMap<String, u16>,
    /// It supplies the CA, the user's certificate and the folder.
    lab: Fabric,
}

fn region_of(gateway: &str) -> &str {
    gateway.rsplit_once('-').unwrap().0
}

impl Star {
    /// Starts all processes, and waits until the hub and the data centre reach every region.
    pub(super) async fn up(sites: usize, trust: Trust) -> Self {
        let lab = Fabric::up(|it| (it.regions, it.gateways, it.nodes) = (1, 0, 0)).await;
        let ca = Authority::read(lab.lab.pki().ca().parent().unwrap());
        let shops = (0..sites).map(|number| format!("shop-{}", 17 + number)).collect();
        let (gateways, brokers, ports) = Default::default();
        let mut star = Self { gateways, shops, ca, nodes: Vec::new(), brokers, ports, lab };
        let shops = star.shops.iter().map(|shop| format!("{shop}-1"));
        let mut names: Vec<_> =
            ["dc-1", "dc-2", "eu-1"].map(str::to_owned).into_iter().chain(shops).collect();
        star.prepare(&names).await;
        if trust == Trust::List {
            names.retain(|name| region_of(name) != WALKER);
            star.sign_list(&names).await;
        }
        for name in &names {
            star.install(name, trust).await;
        }
        if trust == Trust::List {
            star.until_reached(sites).await;
            star.follow_manual().await;
        }
        star.until_reached(sites + 1).await;
        star
    }

    pub(super) fn folder(&self) -> &Path {
        self.lab.folder()
    }

    /// Issues the certificates, and starts the brokers and the nodes.
    async fn prepare(&mut self, gateways: &[String]) {
        let folder = self.folder().to_owned();
        fs::write(folder.join("ca.pem"), self.ca.pem()).unwrap();
        fs::write(folder.join("ping.yaml"), PLAYBOOK).unwrap();
        let host = self.ca.write("localhost", &Subject::host("localhost"));
        let tls = format!(
            "{{ certificate = {:?}, key = {:?}, ca = 'ca.pem' }}",
            host.certificate, host.key
        );
        for name in gateways {
            let region = region_of(name);
            self.certify(name, &self.ca, |subject| subject);
            self.ports.insert(name.clone(), links_and_http());
            if self.brokers.contains_key(region) {
                continue;
            }
            let broker =
                NatsServer::start(&format!("server_name: {region}\n{}", tls_section(&host))).await;
            let common = format!(
                "collectives = ['mcollective']\n[broker]\nservers = ['tls://localhost:{}']\n",
                broker.port()
            );
            let user = self.lab.lab.manifest().client;
            let client = format!(
                "region = '{region}'\n{common}[security.v1]\ncertificate = {:?}\nkey = {:?}\nca = 'ca.pem'\n",
                user.certificate, user.key
            );
            fs::write(folder.join(format!("{region}.client.toml")), client).unwrap();
            let node = format!(
                "identity = 'n1.{region}.example.net'\n{common}tls = {tls}\n[security.v1]\nca = 'ca.pem'\n\
                 [backends]\nsimulated = true\n[authorization]\nenabled = false\n"
            );
            fs::write(folder.join(format!("{region}.node.toml")), node).unwrap();
            self.nodes.push(self.spawn("node", &format!("{region}.node")));
            self.brokers.insert(region.to_owned(), broker);
        }
    }

    /// Writes the certificate and the key of a gateway.
    pub(super) fn certify(&self, name: &str, ca: &Authority, adjust: fn(Subject) -> Subject) {
        let uri = format!("antiphon://acme/{}/{name}", region_of(name));
        let files = ca.write(name, &adjust(Subject::uri(&uri)));
        fs::copy(files.certificate, self.folder().join(format!("{name}.pem"))).unwrap();
        fs::copy(files.key, self.folder().join(format!("{name}-key.pem"))).unwrap();
    }

    async fn sign_list(&self, gateways: &[String]) {
        let mut options = BTreeMap::<&str, String>::new();
        for name in gateways {
            let mut place = format!("--gateway {name}=localhost:{}", self.ports[name]);
            if name.starts_with("shop") {
                place = "--behind-firewall".to_owned();
            }
            *options.entry(region_of(name)).or_default() +=
                &format!(" --certificate {name}.pem {place}");
        }
        for (region, options) in options {
            let request = "antiphon region request --fabric acme --ca ca.pem";
            self.succeed(&format!("{request} --region {region} {options} > {region}.request"))
                .await;
        }
        self.succeed(
            "antiphon region key operator.key && antiphon region init *.request > acme.regions",
        )
        .await;
    }

    async fn install(&mut self, name: &str, trust: Trust) {
        let mut line = format!(
            "antiphon config new --install --certificate {name}.pem --key {name}-key.pem --ca ca.pem"
        );
        if trust == Trust::List {
            line += " --join acme.regions";
        } else {
            line.extend(HUBS.map(|hub| format!(" --seed localhost:{}", self.ports[hub])));
        }
        if name.starts_with("shop") {
            line += " --hub dc";
        }
        self.run_install(name, &format!("{line} --broker broker.{}.example.net", region_of(name)))
            .await;
    }

    async fn follow_manual(&mut self) {
        let block = blocks("sites.md", &["add-site"]).replace("\\\n", " ");
        for line in block.lines().filter(|line| !line.starts_with('#')) {
            if line.contains("config new") {
                // All regions have one CA here.
                let (line, _) = line.split_once("--vouch-certificate").unwrap();
                self.run_install(&format!("{WALKER}-1"), line).await;
            } else {
                self.succeed(line).await;
            }
        }
    }

    /// Runs a line with `config new --install`, with local addresses and a process in place of the service.
    async fn run_install(&mut self, name: &str, line: &str) {
        let (region, port) = (region_of(name), self.ports[name]);
        let broker = &self.brokers[region];
        let local = format!(
            "localhost:{} --monitor {} --advertise localhost:{port}",
            broker.port(),
            broker.monitor()
        );
        let line = line.replace(&format!("broker.{region}.example.net"), &local);
        self.succeed(&line.replace("--install", &format!("{name}.toml"))).await;
        let (admin, ca) = (self.admin(name), &self.ca);
        let own = ca.write(&format!("{name}-broker"), &Subject::host(name));
        self.edit(name, |file| {
            file["admin"]["listen"] = admin.into();
            file["broker"]["tls"]["certificate"] = own.certificate.to_str().unwrap().into();
            file["broker"]["tls"]["key"] = own.key.to_str().unwrap().into();
            file.extend("[hints]\npoll = '5s'".parse::<toml::Table>().unwrap());
            if region == "dc" {
                let hub = "[transit]\nallow = true\n[spokes]\nregions = ['shop-*']\naway = '3d'";
                file.extend(hub.parse::<toml::Table>().unwrap());
            }
        });
        self.gateways.insert(name.to_owned(), self.spawn("gateway", name));
    }

    /// Changes the configuration of a gateway.
    pub(super) fn edit(&self, name: &str, change: impl FnOnce(&mut toml::Table)) {
        let path = self.folder().join(format!("{name}.toml"));
        let mut file = fs::read_to_string(&path).unwrap().parse().unwrap();
        change(&mut file);
        fs::write(path, file.to_string()).unwrap();
    }

    /// Starts a gateway or a node with the file `NAME.toml`.
    pub(super) fn spawn(&self, kind: &str, name: &str) -> Process {
        let config = self.folder().join(format!("{name}.toml"));
        let arguments = vec![kind.into(), "run".into(), "--config".into(), config.clone().into()];
        let process = Process::new(name, &program(), arguments, &config.with_extension("log"));
        let mut process = process.with_variable("STATE_DIRECTORY", self.folder());
        process.start().unwrap();
        process
    }

    pub(super) fn admin(&self, gateway: &str) -> String {
        format!("unix:{}/{gateway}.sock", self.folder().display())
    }

    /// Runs a line of shell, in which commands ask this gateway and use the client of its region.
    pub(super) async fn shell(&self, at: &str, line: &str) -> Output {
        let (folder, program) = (self.folder(), program());
        let path =
            format!("{}:{}", program.parent().unwrap().display(), std::env::var("PATH").unwrap());
        let line = line.replace("CLIENT", &format!("{}.client.toml", region_of(at)));
        let mut bash = Command::new("bash");
        bash.args(["-c", &line]).current_dir(folder).env("PATH", path);
        bash.env("XDG_CONFIG_HOME", folder).env("XDG_STATE_HOME", folder);
        bash.env("ANTIPHON_ADMIN", self.admin(at)).env("COLUMNS", "200");
        bash.env("ANTIPHON_OPERATOR_KEY", folder.join("operator.key"));
        bash.stdin(Stdio::null()).kill_on_drop(true).output().await.unwrap()
    }

    /// Runs a line at a gateway. Returns its exit code, and all that it prints.
    pub(super) async fn run(&self, at: &str, line: &str) -> (i32, String) {
        let Output { status, stdout, stderr } = self.shell(at, line).await;
        (status.code().unwrap(), String::from_utf8([stdout, stderr].concat()).unwrap())
    }

    pub(super) async fn succeed(&self, line: &str) -> String {
        let (code, printed) = self.run(HUBS[0], line).await;
        assert_eq!(code, 0, "{line}: {printed}");
        printed
    }

    pub(super) async fn json(&self, at: &str, line: &str) -> Value {
        document(&self.shell(at, line).await)
    }

    /// Waits until `antiphon status` at a gateway prints what the function accepts.
    pub(super) async fn until_status(&self, at: &str, accepts: impl Fn(&str) -> bool) {
        let status = async || self.run(at, "antiphon status").await.1;
        let found = wait::until(PATIENCE, async || accepts(&status().await).then_some(())).await;
        assert!(found.is_some(), "{at}: {}", status().await);
    }

    /// Waits until the hub and the data centre have routes to this number of other regions, and each
    /// gateway of the hub has a link with all of them and with its sibling.
    pub(super) async fn until_reached(&self, others: usize) {
        for at in [HUBS[0], HUBS[1], "eu-1"] {
            let is_reached = |line: &str| {
                line.starts_with("regions") && line.contains(&format!(" {others} of "))
            };
            self.until_status(at, |text| text.lines().any(is_reached)).await;
        }
        let links = format!(" {} of ", others + 1);
        let is_linked = |line: &str| line.starts_with("links") && line.contains(&links);
        for hub in HUBS {
            self.until_status(hub, |text| text.lines().any(is_linked)).await;
        }
    }

    pub(super) fn http(&self, gateway: &str) -> std::net::SocketAddr {
        ([127, 0, 0, 1], self.ports[gateway] + 2).into()
    }

    pub(super) async fn metrics(&self, gateway: &str) -> String {
        http::get(self.http(gateway), "/metrics").await.unwrap().body
    }
}
