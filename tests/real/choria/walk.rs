//! A reader who follows `docs/signed-list.md`, beside Choria's own brokers, nodes and client.
//!
//! All machines are one folder here. So gateways get addresses on loopback, a socket in place of
//! `ssh://`, and a process in place of `--install`. Shell functions stand in for Puppet's commands, with
//! certificates in the form of Puppet's CA.

use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
    process::Stdio,
};

use antiphon_lab::{http, ports, process::Process, wait};
use antiphon_tests::{Folder, MACHINE, program, workspace_root};
use tokio::process::Command;

use super::PATIENCE;
use crate::real::guide::{blocks, links_and_http};

const REGIONS: [&str; 2] = ["eu", "us"];
const GATEWAYS: [&str; 4] = ["eu-1", "eu-2", "us-1", "us-2"];
/// The reader's own machine, and the certificate of its Choria client.
const OWN: &str = "eu-desk";
const CALLER: &str = "alice.mcollective";

/// The commands of Puppet and Choria on the machine `$MACHINE` of the region `$REGION`.
const COMMANDS: &str = r#"
set -e
puppet() {
  local host=$MACHINE.example.net
  case $3 in
    hostcert) echo "$PWD/$REGION/$host/certs/$host.pem" ;;
    hostprivkey) echo "$PWD/$REGION/$host/private_keys/$host.pem" ;;
    localcacert) echo "$PWD/$REGION/ca.pem" ;;
    certdir | signeddir) echo "$PWD/$REGION/certs" ;;
    privatekeydir) echo "$PWD/$REGION/private_keys" ;;
    *) return 1 ;;
  esac
}
issue() {
  "$CERTIFICATES" "$REGION" "$@"
  cp -r "$REGION"/*/{certs,private_keys} "$REGION"
}
puppetserver() { [ "$1 $2 $3" = "ca generate --certname" ] && issue "$4"; }
choria() { "$CHORIA" "$HOME/.choriarc" "$@"; }
"#;

/// Two data centres, and the processes that run in them.
struct Walk {
    processes: Vec<Process>,
    /// The ports for clients and for monitoring of each region's broker.
    brokers: BTreeMap<&'static str, [u16; 2]>,
    /// The port for links of each gateway.
    links: BTreeMap<&'static str, u16>,
    folder: Folder,
}

impl Walk {
    /// Starts a broker and a node in each region, and configures the reader's client.
    async fn with_choria() -> Self {
        let mut walk = Self {
            processes: Vec::new(),
            brokers: REGIONS
                .map(|region| (region, [(); 2].map(|()| ports::free().unwrap())))
                .into(),
            links: GATEWAYS.map(|gateway| (gateway, links_and_http())).into(),
            folder: Folder::create(),
        };
        for region in REGIONS {
            let hosts = format!("{{{region}-1,{region}-2,web.{region}}}.example.net");
            let broker = format!("broker.{region}.example.net");
            walk.run(region, &format!("issue {hosts} {broker},DNS:localhost {CALLER}")).await;
            let [port, monitor] = walk.brokers[region];
            let network = format!(
                "plugin.choria.broker_network = true\n\
                 plugin.choria.network.listen_address = 127.0.0.1\n\
                 plugin.choria.network.client_port = {port}\n\
                 plugin.choria.stats_address = 127.0.0.1\n\
                 plugin.choria.stats_port = {monitor}\n"
            );
            walk.start_choria(region, &broker, "broker", &network);
            walk.start_choria(region, &format!("web.{region}.example.net"), "server", "");
            let is_connected = async || {
                let answer = http::get(([127, 0, 0, 1], monitor).into(), "/connz?subs=1").await?;
                answer.body.contains("mcollective.broadcast.agent.rpcutil").then_some(())
            };
            assert!(wait::until(PATIENCE, is_connected).await.is_some(), "{}", walk.logs());
        }
        fs::write(walk.path(".choriarc"), walk.choria_config("eu", CALLER)).unwrap();
        walk
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn socket(&self, gateway: &str) -> String {
        format!("unix:{}.sock", self.path(gateway).display())
    }

    fn choria_config(&self, region: &str, name: &str) -> String {
        format!(
            "identity = {name}\n\
             collectives = mcollective\n\
             loglevel = error\n\
             plugin.security.provider = puppet\n\
             plugin.choria.ssldir = {}\n\
             plugin.choria.use_srv = false\n\
             plugin.choria.middleware_hosts = localhost:{}\n",
            self.path(region).join(name).display(),
            self.brokers[region][0],
        )
    }

    fn start_choria(&mut self, region: &str, name: &str, role: &str, settings: &str) {
        let config = self.path(&format!("{name}.conf"));
        fs::write(&config, self.choria_config(region, name) + settings).unwrap();
        let choria = env::var_os("CHORIA").expect("CHORIA is the path of a program");
        let arguments = vec![config.clone().into(), role.into(), "run".into()];
        let process =
            Process::new(name, Path::new(&choria), arguments, &config.with_extension("log"));
        self.start(process.with_variable("MCOLLECTIVE_CERTNAME", name));
    }

    /// Starts a gateway with the file that `config new` has written, as its service would.
    fn start_gateway(&mut self, gateway: &str) {
        let config = self.path(&format!("{gateway}.toml"));
        // The command chooses /run/antiphon where it may, which other tests would share.
        let mut file: toml::Table = fs::read_to_string(&config).unwrap().parse().unwrap();
        file["admin"]["listen"] = self.socket(gateway).into();
        fs::write(&config, file.to_string()).unwrap();
        let log = config.with_extension("log");
        let arguments = vec!["gateway".into(), "run".into(), "--config".into(), config.into()];
        let process = Process::new(gateway, &program(), arguments, &log);
        self.start(process.with_variable("STATE_DIRECTORY", self.folder.path()));
    }

    fn start(&mut self, mut process: Process) {
        process.start().unwrap();
        self.processes.push(process);
    }

    fn logs(&self) -> String {
        let log = |process: &Process| fs::read_to_string(process.log()).unwrap();
        self.processes.iter().map(log).collect()
    }

    /// Runs the page's block with this mark on a machine, and returns its output.
    async fn follow(&self, machine: &str, mark: &str) -> String {
        let region = &machine[..2];
        let mut script = blocks("signed-list.md", &[mark]).replace("eu", region);
        assert!(!script.is_empty(), "the page has no block {mark}");
        let [port, monitor] = self.brokers[region];
        let broker = format!("localhost:{port} --monitor http://127.0.0.1:{monitor}");
        script = script.replace(&format!("broker.{region}.example.net"), &broker);
        // A later run needs the package's folder, so `tests/package/two-regions` tests the real one.
        let forward =
            format!("sed -i '/^observe/s/true/false/' {machine}.toml; antiphon gateway reload");
        script = script
            .replace("antiphon config new --install --forward", &forward)
            .replace("--install", &format!("{machine}.toml"));
        for (gateway, port) in &self.links {
            let option = format!("--certificate {gateway}.pem");
            script = script
                .replace(&option, &format!("{option} --gateway {gateway}=127.0.0.1:{port}"))
                .replace(&format!("ssh://root@{gateway}.example.net"), &self.socket(gateway));
        }
        self.run(machine, &script).await
    }

    /// Runs a script on a machine, whose name begins with its region. Every command must succeed.
    async fn run(&self, machine: &str, script: &str) -> String {
        let path =
            format!("{}:{}", program().parent().unwrap().display(), env::var("PATH").unwrap());
        let mut bash = Command::new("bash");
        bash.args(["-c", &format!("{COMMANDS}{script}")])
            .current_dir(self.folder.path())
            .env("CERTIFICATES", workspace_root().join("tests/puppet/certificates"))
            .envs([("PATH", path.as_str()), ("MACHINE", machine), ("REGION", &machine[..2])])
            .envs([("HOME", self.folder.path()), ("XDG_CONFIG_HOME", self.folder.path())])
            .env("MCOLLECTIVE_CERTNAME", CALLER)
            .env_remove("ANTIPHON_ADMIN");
        if GATEWAYS.contains(&machine) {
            bash.env("ANTIPHON_ADMIN", self.socket(machine));
        }
        let output = bash.stdin(Stdio::null()).kill_on_drop(true).output().await.unwrap();
        let [printed, errors] =
            [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
        assert!(output.status.success(), "{machine}: {script}{printed}{errors}{}", self.logs());
        printed.into_owned()
    }

    /// Waits until a gateway is ready, and has links with all others.
    async fn until_linked(&self, gateway: &str) {
        let address = ([127, 0, 0, 1], self.links[gateway] + 2).into();
        let is_linked = async || {
            http::get(address, "/readyz").await.filter(|answer| answer.status == 200)?;
            let status = self.run(gateway, "antiphon status || true").await;
            status.contains("3 of 3 up").then_some(())
        };
        assert!(wait::until(PATIENCE, is_linked).await.is_some(), "{gateway}: {}", self.logs());
    }
}

/// Returns the nodes in the output of `choria ping`, each as often as it is there.
fn answered(output: &str) -> Vec<&str> {
    let mut nodes: Vec<&str> = output.lines().filter(|line| line.starts_with("web.")).collect();
    nodes.sort_unstable();
    nodes
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Choria's commands: make test-choria"]
async fn walk_leads_from_observing_to_a_ping_across_two_regions() {
    let _turn = MACHINE.share().await;
    let mut walk = Walk::with_choria().await;
    for region in REGIONS {
        walk.follow(region, "certificates").await;
    }
    walk.follow(OWN, "list").await;
    for gateway in GATEWAYS {
        walk.follow(gateway, "install").await;
        walk.start_gateway(gateway);
    }
    for gateway in GATEWAYS {
        walk.until_linked(gateway).await;
    }

    let observed = walk.follow(OWN, "observe").await;
    assert_eq!(answered(&observed), ["web.eu.example.net"], "{observed}");
    assert!(observed.contains("1 would have gone to other regions"), "{observed}");

    let both = ["web.eu.example.net", "web.us.example.net"];
    walk.follow(OWN, "forward").await;
    assert_eq!(answered(&walk.follow(OWN, "ping").await), both, "{}", walk.logs());

    for gateway in GATEWAYS {
        walk.follow(gateway, "keep").await;
    }
    assert_eq!(answered(&walk.follow(OWN, "ping").await), both, "{}", walk.logs());
    let requests = walk.run(OWN, "antiphon requests -o wide").await;
    assert!(requests.contains("us 1"), "{requests}");

    walk.follow(OWN, "check").await;
}
