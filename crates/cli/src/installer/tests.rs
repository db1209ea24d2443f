//! Tests of the files that `--install` writes. `tests/choria/walk` runs the whole command.

mod firewalls;
mod guards;
mod later;
mod listed;
mod lost_nodes;
mod monitors;
mod next_steps;
mod one_region;
mod renames;
mod screen;
mod sequences;
mod signing_keys;
mod standby;
mod teams;
mod trust;
mod without_peer;

use std::{fs, os::unix::fs::PermissionsExt, path::PathBuf};

use antiphon_gateway::config::Config;
use antiphon_testkit::pki::{Authority, Subject};
use clap::{Args as _, FromArgMatches};
use tempfile::TempDir;

use super::{
    Args, apply,
    folder::{self, Folder},
    notes::Notes,
    plan::Plan,
    read,
    report::{self, advice, commands, difference},
};
use crate::Failure;

const JOIN: &str = "--region eu --peer us=broker.us.example.net";
/// An RSA key, as Choria needs to vouch. Generating one takes too long.
const RSA_KEY: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../common/wire/tests/vectors/keys/alice.mcollective-key.pem"
);

/// The result of a run, as far as it needs no gateway.
struct Outcome {
    config: Config,
    /// The printed difference.
    difference: Vec<String>,
    consequences: String,
    warnings: String,
}

/// The files of a broker's machine.
struct Machine {
    ca: Authority,
    folder: Folder,
    place: TempDir,
}

impl Machine {
    /// Creates the files, with further lines for `broker.conf`.
    fn new(settings: &str) -> Self {
        let ca = Authority::new("Puppet CA: eu");
        let issued = ca.write("agent", &Subject::host("broker.eu.example.net"));
        let ssl = ca.folder().join("ssl");
        for (file, name) in [
            (issued.certificate, "certs/broker.eu.example.net.pem"),
            (issued.key, "private_keys/broker.eu.example.net.pem"),
            (issued.ca, "certs/ca.pem"),
        ] {
            fs::create_dir_all(ssl.join(name).parent().unwrap()).unwrap();
            fs::copy(file, ssl.join(name)).unwrap();
        }
        fs::write(ssl.join("crl.pem"), ca.crl(&[], false)).unwrap();
        let place = tempfile::tempdir().unwrap();
        fs::set_permissions(place.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let folder = Folder::new(place.path(), &place.path().metadata().unwrap());
        let machine = Self { ca, folder, place };
        machine.configure(settings);
        machine
    }

    fn file(&self, name: &str) -> PathBuf {
        self.ca.folder().join(name)
    }

    /// Returns the options that join a region with this file of CAs and CRLs. The teams stay as they
    /// are, or else are the same.
    fn with_ca(&self, region: &str, content: &str) -> String {
        let has_separate_teams = [folder::CONFIG, folder::RECORD].iter().any(|name| {
            let text = fs::read_to_string(self.folder.file(name)).unwrap_or_default();
            text.lines().any(|line| line.starts_with("separate_teams = true"))
        });
        let choice = if has_separate_teams { "" } else { " --same-team" };
        self.with_undecided_ca(region, content) + choice
    }

    fn with_undecided_ca(&self, region: &str, content: &str) -> String {
        let file = self.file(&format!("{region}.pem"));
        fs::write(&file, content).unwrap();
        let options = format!(
            "--peer {region}=broker.{region}.example.net --peer-ca {region}={}",
            file.display()
        );
        if self.folder.file(folder::VOUCH_KEY).exists() {
            return options;
        }
        let subject = Subject::host("old.privileged.mcollective").with_key_file(RSA_KEY.as_ref());
        let vouch = self.ca.write("vouch", &subject);
        format!(
            "--region eu {options} --vouch-certificate {} --vouch-key {}",
            vouch.certificate.display(),
            vouch.key.display()
        )
    }

    fn installed(&self, name: &str) -> String {
        fs::read_to_string(self.folder.file(name)).unwrap()
    }

    fn edit(&self, change: impl FnOnce(String) -> String) {
        fs::write(self.folder.file(folder::CONFIG), change(self.installed(folder::CONFIG)))
            .unwrap();
    }

    fn configure(&self, settings: &str) {
        let text = format!(
            "identity = broker.eu.example.net\n\
             plugin.choria.broker_network = true\n\
             plugin.choria.use_srv = false\n\
             plugin.choria.stats_port = 8222\n\
             plugin.choria.ssldir = {}\n\
             {settings}",
            self.file("ssl").display()
        );
        fs::write(self.file("broker.conf"), text).unwrap();
    }

    /// Plans a command line. The advertised address needs no name server.
    async fn plan(&self, options: &str) -> Result<Plan<'_>, Failure> {
        let mut line = format!("new --install --advertise 127.0.0.1:7440 {options}");
        if self.file("broker.conf").exists() {
            line += &format!(" --choria-config {}", self.file("broker.conf").display());
        }
        let command = Args::augment_args(clap::Command::new("new"));
        let matches =
            command.try_get_matches_from(line.split_whitespace()).map_err(Failure::usage)?;
        let mut args = Args::from_arg_matches(&matches).unwrap();
        let machine =
            Box::pin(read::Machine::read(&mut args, &self.folder, &mut Notes::default())).await?;
        Plan::make(&args, &self.folder, machine)
    }

    /// Runs a command line, with a CA that signs at once.
    async fn run(&self, options: &str) -> Outcome {
        let plan = self.plan(options).await.unwrap_or_else(|error| panic!("{options}: {error}"));
        for request in &plan.requests {
            let issued = self.ca.write("requested", &Subject::host(&request.name));
            fs::copy(issued.key, self.folder.file(request.pending_key())).unwrap();
            fs::copy(issued.certificate, self.folder.file(request.pending_certificate())).unwrap();
        }
        let written = apply::write(&plan).unwrap_or_else(|error| panic!("{options}: {error}"));
        apply::delete_unused(&plan, &written.config).unwrap();
        let warnings = [
            plan.warnings.clone(),
            difference::warnings(&plan),
            advice::warnings(&plan, &written.config),
        ];
        Outcome {
            difference: report::difference_lines(&plan, &written),
            consequences: advice::consequences(&plan, &written.config, &[]).join("\n"),
            warnings: warnings.concat().join("\n"),
            config: written.config,
        }
    }

    async fn install(&self, options: &str) -> Config {
        self.run(options).await.config
    }

    async fn error(&self, options: &str) -> String {
        self.plan(options).await.err().expect("the command fails").to_string()
    }
}

#[tokio::test]
async fn values_come_from_chorias_files() {
    let machine = Machine::new("plugin.choria.network.client_port = 4333");
    fs::write(machine.file("server.conf"), "collectives = mcollective, web").unwrap();

    let config = machine.install(JOIN).await;

    assert_eq!(config.gateway.as_str(), "eu-broker");
    assert_eq!(config.broker.common.servers, ["tls://broker.eu.example.net:4333".parse().unwrap()]);
    assert_eq!(config.broker.monitors, ["http://127.0.0.1:8222".parse().unwrap()]);
    assert_eq!(config.export.len(), 2);
    assert_eq!(Vec::from_iter(config.federation.keys()), ["eu", "us"]);
    assert_eq!(config.text.matches("crl.pem").count(), 1, "only links use the CRL");
    assert!(config.warnings.is_empty(), "{:?}", config.warnings);
}

#[tokio::test]
async fn second_run_adds_a_peer_and_keeps_edits_and_options() {
    let machine = Machine::new("");
    let first = machine.install(&format!("{JOIN} --observe --collective web")).await;
    let edited =
        first.text.replace(":7442\"", ":9000\" # for Prometheus") + "\n[drain]\ngrace = \"9s\"\n";
    fs::write(&first.file, &edited).unwrap();
    assert_eq!(machine.install(JOIN).await.text, edited);

    let config = machine.install("--peer ap=a.example.net,b.example.net:443").await;

    assert_eq!(config.seeds.len(), 3);
    assert_eq!(config.naming.names["ap"], ["a.example.net", "b.example.net"]);
    assert!(config.federation.contains_key("ap"));
    assert!(config.drain_grace.as_secs() == 9 && config.text.contains(":9000\" # for Prometheus"));
    assert_eq!(config.observe, Some(["web".parse().unwrap()].into()));
    assert_eq!(machine.install("--forward").await.observe, None);
}

#[tokio::test]
async fn federation_broker_keeps_its_clients() {
    let machine = Machine::new("plugin.choria.broker_federation = true");
    assert!(machine.install(JOIN).await.federation.is_empty());
}

#[tokio::test]
async fn command_for_the_peer_names_the_whole_cluster_and_its_ca() {
    let machine = Machine::new("");
    let other = Authority::new("Puppet CA: us");
    let file = machine.file("us.pem");
    fs::write(&file, other.pem() + &other.crl(&[], false)).unwrap();
    let options =
        format!("{JOIN} --sibling b2.example.net --separate-teams --peer-ca us={}", file.display());

    let plan = machine.plan(&options).await.unwrap();

    plan.check_draft().unwrap();
    let peering = plan.peering.unwrap();
    assert_eq!(peering.link_crls(), ["crl.pem", "us-crl.pem"]);
    assert!(peering.generated().contains(r#"as = "choria={name}.us""#));
    assert_eq!(
        commands::peer_command(&peering, &"us".parse().unwrap()).as_str(),
        "antiphon config new --install --region us --peer eu=b2.example.net,broker.eu.example.net \
         --peer-ca eu=eu-ca.pem --separate-teams"
    );
}

#[tokio::test]
async fn peer_ca_with_an_older_crl_is_refused() {
    let machine = Machine::new("");
    let other = Authority::new("Puppet CA: us");
    let file = machine.file("us.pem");
    let options = format!("{JOIN} --same-team --peer-ca us={}", file.display());
    fs::write(machine.folder.file("us-crl.pem"), other.crl_between(2002, 4000, &[7])).unwrap();

    fs::write(&file, other.pem() + &other.crl_between(2001, 4000, &[])).unwrap();
    assert!(machine.error(&options).await.contains("has an older CRL"));

    for year in [2002, 2003] {
        fs::write(&file, other.pem() + &other.crl_between(year, 4000, &[7])).unwrap();
        assert!(machine.plan(&options).await.is_ok(), "{year}");
    }
}

#[tokio::test]
async fn peer_crl_with_a_list_names_region_revoke() {
    let machine = Machine::new("");
    let other = Authority::new("Puppet CA: us");
    let file = machine.file("us.pem");
    fs::write(&file, other.pem() + &other.crl(&[], false)).unwrap();
    let options = format!("--same-team --peer-ca us={}", file.display());
    let first = machine.install(JOIN).await;
    assert!(advice::warnings(&machine.plan(&options).await.unwrap(), &first).is_empty());
    fs::write(&first.file, format!("{}\n[regions]\nlist = \"a.regions\"\n", first.text)).unwrap();

    let plan = machine.plan(&options).await.unwrap();
    let text = advice::warnings(&plan, &first).join("\n");

    assert!(text.contains("revokes no caller"), "{text}");
    assert!(text.contains("antiphon region revoke us --crl"), "{text}");
}

#[tokio::test]
async fn vouch_name_changes_only_with_a_renewal() {
    let machine = Machine::new("");
    machine.install(&machine.with_ca("us", &Authority::new("Puppet CA: us").pem())).await;

    let same = machine.plan("--vouch-name old.privileged.mcollective").await.unwrap();
    let error = machine.error("--vouch-name new.privileged.mcollective").await;

    assert!(same.requests.is_empty());
    assert!(error.contains("add --renew-vouch"), "{error}");
}

#[tokio::test]
async fn wrong_options_name_their_cure_and_write_nothing() {
    let machine = Machine::new("");
    fs::write(machine.file("namesake.pem"), Authority::new("Puppet CA: eu").pem()).unwrap();
    let with_ca =
        |name| format!("{JOIN} --same-team --peer-ca us={}", machine.file(name).display());
    for (options, cure) in [
        ("--peer us=b.example.net".to_owned(), "missing: --region"),
        ("--region eu --peer eu=b.example.net".to_owned(), "its own name"),
        ("--region eu --peer us=broker.eu.example.net".to_owned(), "a broker of this cluster"),
        ("--region eu --peer us=192.0.2.1".to_owned(), "certname"),
        ("--region eu --peer us=*.example.net".to_owned(), "not a host name"),
        (format!("{JOIN} --peer ap=broker.us.example.net"), "in both ap and us"),
        (format!("{JOIN} --same-team --peer-ca su=ca.pem"), "no --peer names this region"),
        (format!("{JOIN} --seed b.example.net:7440"), "cannot be used with"),
        (with_ca("ca.pem"), "leave the option out"),
        (with_ca("agent.pem"), "is not a CA certificate"),
        (with_ca("agent-key.pem"), "contains a private key"),
        (with_ca("missing.pem"), "localcacert"),
        (with_ca("namesake.pem"), "--no-crl"),
    ] {
        let error = machine.error(&options).await;
        assert!(error.contains(cure), "{options}: {error}");
    }
    assert_eq!(fs::read_dir(machine.place.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn doubtful_broker_stops_the_command() {
    let machine = Machine::new("");
    for (setting, cure) in [
        ("plugin.choria.broker_network = false", "runs no Choria broker"),
        ("plugin.choria.network.client_hosts = 10.0.0.0/8", "broker.conf:6"),
        ("plugin.choria.network.leafnode_remotes = us", "migrate.md"),
        ("plugin.security.issuer.names = choria", "tokens"),
        ("plugin.security.provider = pkcs11", "give --certificate"),
        ("plugin.choria.stats_port = many", "expected a port"),
        ("identity = other.example.net", "puppet ssl bootstrap"),
    ] {
        machine.configure(setting);
        let error = machine.error(JOIN).await;
        assert!(error.contains(cure), "{setting}: {error}");
    }
}

#[tokio::test]
async fn other_configuration_is_replaced_only_by_force() {
    let machine = Machine::new("");
    fs::write(machine.folder.file(folder::CONFIG), "# mine").unwrap();
    assert!(machine.error(JOIN).await.contains("--force"));

    machine.install(&format!("{JOIN} --force")).await;

    assert_eq!(fs::read(machine.folder.file("gateway.toml.old")).unwrap(), b"# mine");
    assert!(machine.error("--region ap").await.contains("a gateway of eu"));
}

#[test]
fn short_help_has_only_the_common_options() {
    let help = Args::augment_args(clap::Command::new("new")).render_help().to_string();

    let first_words = help
        .lines()
        .filter(|line| line.starts_with("      --"))
        .filter_map(|line| line.split_whitespace().next());

    assert_eq!(
        Vec::from_iter(first_words),
        [
            "--install",
            "--region",
            "--peer",
            "--peer-ca",
            "--same-team",
            "--separate-teams",
            "--behind-firewall",
            "--observe",
            "--remove",
            "--forward"
        ]
    );
}
