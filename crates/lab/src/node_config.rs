//! The configuration of a lab's node: a TOML file for `antiphon node run`, facts and classes.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde_json::json;

use crate::names;
use crate::pki::{ORGANISATION, TlsFiles, TokenFiles};

/// The roles that nodes have in their facts, assigned in turn.
const ROLES: [&str; 3] = ["web", "db", "cache"];

/// The paths of one node's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeFiles {
    pub(crate) config: PathBuf,
    /// The status file, which the node creates when it connects to its broker.
    pub(crate) status: PathBuf,
    facts: PathBuf,
    classes: PathBuf,
    tasks: PathBuf,
    jobs: PathBuf,
}

/// The configuration file of a node. The fields have the names of its keys.
#[derive(Serialize)]
struct NodeConfig<'a> {
    identity: &'a str,
    collectives: [&'a str; 1],
    main_collective: &'a str,
    status_file: &'a Path,
    facts_file: &'a Path,
    classes_file: &'a Path,
    /// True, so that a doubled request shows as a second answer.
    run_copies: bool,
    broker: Broker<'a>,
    security: Security<'a>,
    backends: Backends,
    agents: Agents<'a>,
    tasks: Tasks<'a>,
    authorization: Authorization,
}

#[derive(Serialize)]
struct Broker<'a> {
    servers: &'a [String],
    tls: &'a TlsFiles,
}

/// The table for the node's protocol.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Security<'a> {
    V1(V1<'a>),
    V2(V2<'a>),
}

#[derive(Serialize)]
struct V1<'a> {
    ca: &'a Path,
}

#[derive(Serialize)]
struct V2<'a> {
    token: &'a Path,
    seed: &'a Path,
    /// The issuers' public keys, by the organisation in their tokens.
    issuers: BTreeMap<&'a str, &'a str>,
}

#[derive(Serialize)]
struct Backends {
    /// True if packages, services and Puppet are simulated, so that the lab does not change the
    /// machine.
    simulated: bool,
}

/// The settings of agents. Commands of callers are not simulated: they run as the user of the lab.
#[derive(Serialize)]
struct Agents<'a> {
    shell: bool,
    jobs: &'a Path,
}

/// The settings for Puppet tasks. Tasks are not simulated: the user has put them into the lab's
/// modules.
#[derive(Serialize)]
struct Tasks<'a> {
    modules: &'a Path,
    spool: &'a Path,
}

#[derive(Serialize)]
struct Authorization {
    /// False: all callers with a certificate from the lab's CA may use all actions.
    enabled: bool,
}

/// The protocol of a node, with its credentials.
#[derive(Clone, Debug)]
pub(crate) enum Protocol {
    /// Protocol v1, with certificates and the collective `mcollective`.
    V1,
    /// Protocol v2, with tokens and the collective `choria`.
    V2 {
        /// The node's own token and seed.
        credentials: TokenFiles,
        /// The public key of the issuer of callers' tokens, as 64 hexadecimal digits.
        issuer: String,
    },
}

/// The values from which a node's files are written.
pub(crate) struct Node<'a> {
    pub(crate) identity: &'a str,
    pub(crate) region: &'a str,
    /// The number of the node, from 1.
    pub(crate) number: usize,
    pub(crate) servers: &'a [String],
    pub(crate) tls: &'a TlsFiles,
    /// The folder with modules for Puppet tasks.
    pub(crate) modules: &'a Path,
    pub(crate) protocol: &'a Protocol,
}

impl Protocol {
    /// Returns the collective of nodes with this protocol, which is Choria's default.
    fn collective(&self) -> &'static str {
        match self {
            Self::V1 => names::COLLECTIVE_V1,
            Self::V2 { .. } => names::COLLECTIVE_V2,
        }
    }
}

impl Node<'_> {
    /// Writes the node's files to `folder`, and deletes the status file of an earlier run.
    pub(crate) fn write(&self, folder: &Path) -> io::Result<NodeFiles> {
        let file = |ending: &str| folder.join(format!("{}{ending}", self.identity));
        let files = NodeFiles {
            config: file(".toml"),
            status: file(".json"),
            facts: file("-facts.json"),
            classes: file("-classes.txt"),
            tasks: file("-tasks"),
            jobs: file("-jobs"),
        };
        if files.status.exists() {
            fs::remove_file(&files.status)?;
        }
        let role = ROLES.iter().cycle().nth(self.number).expect("a cycle never ends");
        let facts = json!({
            "region": self.region,
            "role": role,
            "os": { "family": "Debian", "name": "Debian", "release": { "major": "13" } },
            "networking": { "fqdn": self.identity },
        });
        fs::write(&files.facts, format!("{facts:#}\n"))?;
        fs::write(&files.classes, format!("roles::{role}\nprofiles::base\n"))?;
        fs::write(&files.config, self.config(&files))?;
        Ok(files)
    }

    fn config(&self, files: &NodeFiles) -> String {
        let collective = self.protocol.collective();
        let config = NodeConfig {
            identity: self.identity,
            collectives: [collective],
            main_collective: collective,
            status_file: &files.status,
            facts_file: &files.facts,
            classes_file: &files.classes,
            run_copies: true,
            broker: Broker { servers: self.servers, tls: self.tls },
            security: self.security(),
            backends: Backends { simulated: true },
            agents: Agents { shell: true, jobs: &files.jobs },
            tasks: Tasks { modules: self.modules, spool: &files.tasks },
            authorization: Authorization { enabled: false },
        };
        toml::to_string(&config).expect("texts, lists and tables can be written as TOML")
    }

    fn security(&self) -> Security<'_> {
        match self.protocol {
            Protocol::V1 => Security::V1(V1 { ca: &self.tls.ca }),
            Protocol::V2 { credentials, issuer } => Security::V2(V2 {
                token: &credentials.token,
                seed: &credentials.seed,
                issuers: [(ORGANISATION, issuer.as_str())].into(),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the configuration and the facts of a node with this protocol.
    fn written(protocol: &Protocol) -> (toml::Table, serde_json::Value) {
        let folder = tempfile::tempdir().unwrap();
        let tls = TlsFiles { certificate: "/c".into(), key: "/k".into(), ca: "/ca".into() };
        let servers = ["nats://localhost:4222".to_owned()];
        let identity = "n1.eu.example.net";
        let (region, number) = ("eu", 1);
        let (servers, tls, modules) = (&servers, &tls, Path::new("/m"));
        let node = Node { identity, region, number, servers, tls, modules, protocol };
        let files = node.write(folder.path()).unwrap();
        let config = fs::read_to_string(&files.config).unwrap().parse().unwrap();
        (config, serde_json::from_slice(&fs::read(&files.facts).unwrap()).unwrap())
    }

    fn assert_holds(config: &toml::Table, expected: &str) {
        for (key, value) in expected.parse::<toml::Table>().unwrap() {
            assert_eq!(config.get(&key), Some(&value), "{key}");
        }
    }

    #[test]
    fn a_node_gets_everything_it_needs_to_answer() {
        let (config, facts) = written(&Protocol::V1);
        let expected = r#"
            identity = "n1.eu.example.net"
            collectives = ["mcollective"]
            main_collective = "mcollective"
            [broker]
            servers = ["nats://localhost:4222"]
            tls = { certificate = "/c", key = "/k", ca = "/ca" }
            [security.v1]
            ca = "/ca"
            [backends]
            simulated = true
            [authorization]
            enabled = false
        "#;
        assert_holds(&config, expected);
        assert_eq!(config["agents"]["shell"], toml::Value::Boolean(true));
        assert_eq!(facts["region"], "eu");
    }

    #[test]
    fn a_node_of_protocol_v2_has_a_token_and_knows_the_issuer() {
        let credentials = TokenFiles { token: "/t".into(), seed: "/s".into() };
        let (config, _) = written(&Protocol::V2 { credentials, issuer: "00ff".to_owned() });
        let expected = r#"
            collectives = ["choria"]
            main_collective = "choria"
            [security.v2]
            token = "/t"
            seed = "/s"
            issuers = { choria = "00ff" }
        "#;
        assert_holds(&config, expected);
    }
}
