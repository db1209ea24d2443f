//! The server for the nodes of a process. It starts them with their broker connections, and stops
//! them.

mod emulation;
mod renewal;
mod trust;
mod uplink;

use std::path::PathBuf;
use std::sync::Arc;

use antiphon_identity::TrustError;
use antiphon_identity::v1::PatternError;
use antiphon_identity::v2::KeyError;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::agent;
use crate::check;
use crate::clock::Clock;
use crate::config::{Authorization, NodeConfig};
use crate::connection::{Connection, Exit, Port};
use crate::inventory::InventoryFiles;
use crate::node::{Connected, Node, Parts};
use crate::policy::Authorizer;
use crate::reply::ReplySigner;
use crate::routine;
use crate::security::Security;

pub use emulation::Emulation;
use trust::Trust;

/// The reason why nodes cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A file with CA certificates cannot be used.
    #[error("{identity}: security.v1.ca")]
    Trust {
        /// The node.
        identity: String,
        /// The error.
        source: TrustError,
    },
    /// A regular expression for names of callers is invalid.
    #[error("{identity}: security.v1.allow or privileged")]
    Pattern {
        /// The node.
        identity: String,
        /// The error.
        source: PatternError,
    },
    /// A public key or a seed is invalid.
    #[error("{identity}: security.v2.{key}")]
    Key {
        /// The node.
        identity: String,
        /// The configuration key, without `security.v2.`.
        key: String,
        /// The error.
        source: KeyError,
    },
    /// The key of the node's certificate cannot sign registration messages.
    #[error("{identity}: broker.tls.key")]
    SigningKey {
        /// The node.
        identity: String,
        /// The error.
        source: antiphon_identity::v1::KeyError,
    },
    /// The node's certificate, which its registration messages contain, cannot be read.
    #[error("{identity}: broker.tls.certificate: cannot read {}", file.display())]
    Certificate {
        /// The node.
        identity: String,
        /// The file.
        file: PathBuf,
        /// The error.
        source: std::io::Error,
    },
    /// The node's own token cannot be used.
    #[error("{identity}: security.v2.token: {detail}")]
    Token {
        /// The node.
        identity: String,
        /// A description of the problem.
        detail: String,
    },
    /// The configuration cannot be used for many nodes.
    #[error("{identity}: --emulate: {reason}")]
    Emulation {
        /// The node.
        identity: String,
        /// The reason.
        reason: &'static str,
    },
    /// The broker connection cannot be set up.
    #[error("{identity}: broker: {detail}")]
    Broker {
        /// The node.
        identity: String,
        /// A description of the problem.
        detail: String,
    },
}

/// A set of running nodes.
#[derive(Debug)]
pub struct Server {
    nodes: Vec<Arc<Node>>,
    tasks: JoinSet<Exit>,
    stop: CancellationToken,
}

impl Server {
    /// Starts a node with its own broker connection for each configuration. Must be called within a
    /// Tokio runtime. The connections are opened, and reopened, in the background.
    pub async fn start(configs: Vec<NodeConfig>, clock: Clock) -> Result<Self, StartError> {
        let mut starter = Starter::new(clock);
        for config in configs {
            starter.connect(vec![config]).await?;
        }
        Ok(starter.server)
    }

    /// Starts many nodes that differ only in their names. Several of them share a connection.
    pub async fn emulate(
        config: &NodeConfig,
        emulation: Emulation,
        clock: Clock,
    ) -> Result<Self, StartError> {
        let configs = emulation.configs(config)?;
        let mut starter = Starter::new(clock);
        for shared in configs.chunks(emulation.nodes_per_connection()) {
            starter.connect(shared.to_vec()).await?;
        }
        Ok(starter.server)
    }

    /// Returns a token that stops the nodes when it is cancelled.
    pub fn stop_token(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Returns the nodes, whose counters can be read.
    pub fn nodes(&self) -> &[Arc<Node>] {
        &self.nodes
    }

    /// Waits until all nodes have stopped.
    ///
    /// Returns an error if a node stopped unexpectedly. All other nodes are stopped in that case.
    pub async fn join(mut self) -> Result<(), UnexpectedStop> {
        let mut result = Ok(());
        while let Some(ended) = self.tasks.join_next().await {
            if ended.ok() != Some(Exit::Requested) {
                self.stop.cancel();
                result = Err(UnexpectedStop);
            }
        }
        result
    }

    fn run(&mut self, port: Port, nodes: Vec<Arc<Node>>) {
        for node in &nodes {
            let (node, commands) = (node.clone(), port.broker.commands.clone());
            self.tasks.spawn(routine::run(node, commands, self.stop.clone()));
        }
        self.tasks.spawn(Connection::new(port, nodes.clone()).run(self.stop.clone()));
        self.nodes.extend(nodes);
    }
}

/// The error for a node, or its broker connection, that stopped unexpectedly. This is a defect; the
/// log has the details.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a node stopped unexpectedly")]
pub struct UnexpectedStop;

/// The state that the nodes of one process share while they are started.
struct Starter {
    clock: Clock,
    trust: Trust,
    /// The permits for concurrent signature checks, one for each core.
    checks: Arc<Semaphore>,
    /// Facts and classes by their files. Nodes with the same files share them, so they are read
    /// once.
    inventories: Vec<(NodeFiles, Arc<InventoryFiles>)>,
    /// Policies by their settings, shared in the same way.
    authorizers: Vec<(Authorization, Arc<Authorizer>)>,
    server: Server,
}

/// The verifier for requests to a node and, in v2, the node's own credentials.
type Trusted = (Security, Option<Arc<ReplySigner>>);

/// The traffic counters of a node's connection, and its state.
type Link = (Arc<antiphon_broker::Stats>, Connected);

/// The files with facts, and the file with classes.
type NodeFiles = (Vec<PathBuf>, Option<PathBuf>);

impl Starter {
    fn new(clock: Clock) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            clock,
            trust: Trust::default(),
            checks: Arc::new(Semaphore::new(cores)),
            inventories: Vec::new(),
            authorizers: Vec::new(),
            server: Server {
                nodes: Vec::new(),
                tasks: JoinSet::new(),
                stop: CancellationToken::new(),
            },
        }
    }

    /// Starts nodes that share a connection. The first node provides its settings and its name.
    async fn connect(&mut self, configs: Vec<NodeConfig>) -> Result<(), StartError> {
        let trusts = configs.iter().map(|config| self.trust.security(config));
        let trusts = trusts.collect::<Result<Vec<_>, _>>()?;
        let Some(first) = configs.first() else { return Ok(()) };
        let (broker, renewal) = uplink::open(&first.broker, first.identity.as_str())?;
        if let Some(renewal) = renewal {
            self.server.tasks.spawn(renewal.run(self.server.stop.clone()));
        }
        let (connected, watch) = watch::channel(None);
        let mut nodes = Vec::with_capacity(configs.len());
        for (config, trust) in configs.into_iter().zip(trusts) {
            let link = (broker.stats.clone(), watch.clone());
            nodes.push(Arc::new(self.node(config, trust, link).await?));
        }
        let port = Port { broker, connected, checks: self.checks.clone() };
        self.server.run(port, nodes);
        Ok(())
    }

    async fn node(
        &mut self,
        config: NodeConfig,
        (security, own): Trusted,
        (traffic, connected): Link,
    ) -> Result<Node, StartError> {
        let parts = Parts {
            security,
            request_signer: trust::request_signer(&config, own.as_ref())?,
            signer: own.filter(|_| config.signs_replies()),
            clock: self.clock.clone(),
            agents: agent::load(&config).await,
            files: self.inventory(&config),
            authorizer: self.authorizer(&config),
            traffic,
            connected,
            stop: self.server.stop.clone(),
        };
        Ok(Node::new(config, parts))
    }

    fn inventory(&mut self, config: &NodeConfig) -> Arc<InventoryFiles> {
        let files = (config.facts_files.clone(), config.classes_file.clone());
        if let Some((_, shared)) = self.inventories.iter().find(|(known, _)| *known == files) {
            return shared.clone();
        }
        check::missing_facts(config).for_each(|problem| warn!("{problem}"));
        let shared = Arc::new(InventoryFiles::new(files.0.clone(), files.1.clone()));
        self.inventories.push((files, shared.clone()));
        // Reads the files now, so that problems are logged at the start and not at the first
        // request.
        let first = shared.clone();
        drop(tokio::task::spawn_blocking(move || drop(first.latest())));
        shared
    }

    fn authorizer(&mut self, config: &NodeConfig) -> Arc<Authorizer> {
        let wanted = &config.authorization;
        if let Some((_, shared)) = self.authorizers.iter().find(|(known, _)| known == wanted) {
            return shared.clone();
        }
        let shared = Arc::new(Authorizer::new(wanted.clone()));
        self.authorizers.push((wanted.clone(), shared.clone()));
        let first = shared.clone();
        drop(tokio::task::spawn_blocking(move || first.log_problems()));
        shared
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_node_that_cannot_prove_itself_calls_no_broker() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("node.toml");
        let text = format!(
            "identity = \"n1.example.net\"\ncollectives = [\"mcollective\"]\n\
             [broker]\nservers = [\"tls://localhost:1\"]\ntls = {{ ca = \"missing.pem\" }}\n\
             [security.v2]\nissuers = {{ choria = \"{}\" }}\ntoken = \"n1.jwt\"\nseed = \"n1.seed\"\n",
            "0".repeat(64)
        );
        std::fs::write(&file, text).unwrap();
        let config = NodeConfig::load(&file).unwrap();
        let started = Server::start(vec![config], Clock::system()).await;
        assert!(matches!(started, Err(StartError::Key { key, .. }) if key == "seed"));
    }
}
