//! The configuration of a lab's node: a TOML file for `antiphon node run`, facts and classes.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::pki::{ORGANISATION, TlsFiles, TokenFiles};
use crate::{config_file::table, names};

/// The folder with the files of the nodes, in that of their region.
pub(crate) const FOLDER: &str = "nodes";
/// The file in a region's folder that makes its nodes' Puppet runs fail, with the error in it.
pub(crate) const PUPPET_ERROR: &str = "puppet-error";
/// The roles that nodes have in their facts, assigned in turn.
const ROLES: [&str; 3] = ["web", "db", "cache"];

/// The paths of one node's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeFiles {
    pub(crate) config: PathBuf,
    /// The status file, which the node creates when it connects to its broker.
    pub(crate) status: PathBuf,
    /// The log of the calls that the node has run, if the lab keeps one.
    pub(crate) audit: PathBuf,
    facts: PathBuf,
    classes: PathBuf,
    tasks: PathBuf,
    jobs: PathBuf,
    /// The folder in which the simulated Puppet looks for the file that makes its runs fail.
    puppet_state: PathBuf,
}

impl NodeFiles {
    /// Returns the paths for a node of the region whose folder is `region`.
    pub(crate) fn of(region: &Path, identity: &str) -> Self {
        let file = |ending: &str| region.join(FOLDER).join(format!("{identity}{ending}"));
        Self {
            config: file(".toml"),
            status: file(".json"),
            audit: file("-audit.log"),
            facts: file("-facts.json"),
            classes: file("-classes.txt"),
            tasks: file("-tasks"),
            jobs: file("-jobs"),
            puppet_state: region.to_owned(),
        }
    }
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
    /// True if the node keeps an audit log.
    pub(crate) audit: bool,
}

impl Node<'_> {
    /// Writes the node's files below the folder of its region, and deletes the status file of an
    /// earlier run.
    pub(crate) fn write(&self, region: &Path) -> io::Result<NodeFiles> {
        fs::create_dir_all(region.join(FOLDER))?;
        let files = NodeFiles::of(region, self.identity);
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
        let (collective, security) = match self.protocol {
            Protocol::V1 => (names::COLLECTIVE_V1, json!({ "v1": { "ca": self.tls.ca } })),
            Protocol::V2 { credentials: TokenFiles { token, seed }, issuer } => {
                let v2 =
                    json!({ "token": token, "seed": seed, "issuers": { ORGANISATION: issuer } });
                (names::COLLECTIVE_V2, json!({ "v2": v2 }))
            }
        };
        let config = json!({
            "identity": self.identity,
            "collectives": [collective],
            "main_collective": collective,
            "status_file": files.status,
            "facts_file": files.facts,
            "classes_file": files.classes,
            // A doubled request shows as a second answer.
            "run_copies": true,
            "broker": { "servers": self.servers, "tls": self.tls },
            "security": security,
            // Packages, services and Puppet are simulated, so that the lab does not change the
            // machine. Commands of callers and Puppet tasks do run, as the user of the lab.
            "backends": { "simulated": true },
            "agents": { "shell": true, "jobs": files.jobs, "puppet_state": files.puppet_state },
            "tasks": { "modules": self.modules, "spool": files.tasks },
            // All callers with a certificate from the lab's CA may use all actions.
            "authorization": { "enabled": false },
        });
        let mut config = table(&config);
        if self.audit {
            config.extend(table(&json!({ "audit_file": files.audit })));
        }
        config.to_string()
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
        let node = Node { identity, region, number, servers, tls, modules, protocol, audit: false };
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
