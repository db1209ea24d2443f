//! The configuration of a node, in our TOML format or as the `server.conf` of a Choria node.

mod choria;
mod file;
mod problem;
mod tasks;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use antiphon_broker::{Auth, Secret, Srv};
use antiphon_config::BrokerSection;
pub use antiphon_config::{Problem, Problems as ConfigError};
use antiphon_identity::OtherCas;
use antiphon_wire::{Collective, Identity};

pub(crate) use problem::Problems;
pub use tasks::{Environments, PuppetServer, TaskFiles, TasksConfig};

/// The default interval between updates of the status file, as in Choria.
pub(crate) const STATUS_INTERVAL: Duration = Duration::from_secs(30);

/// The default interval between registration messages, as in Choria.
pub(crate) const REGISTRATION_INTERVAL: Duration = Duration::from_secs(300);

/// The default folder for commands that outlive the node.
const JOBS: &str = "/var/lib/antiphon-node/jobs";

/// The default for the names of callers that a v1 node accepts (Choria's `certname_whitelist`).
pub(crate) const ALLOWED_NAMES: [&str; 2] = [r"\.mcollective$", r"\.choria$"];

/// The default for the names of certificates that may sign requests of any caller (Choria's
/// `privileged_users`).
pub(crate) const PRIVILEGED_NAMES: [&str; 2] =
    [r"\.privileged.mcollective$", r"\.privileged.choria$"];

/// The checked configuration of one node. Created by [`NodeConfig::load`].
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The file of the configuration, which `daemon_stats` reports.
    pub source: PathBuf,
    /// The node's name.
    pub identity: Identity,
    /// The node's collectives, at least one.
    pub collectives: Vec<Collective>,
    /// The main collective, which is one of `collectives`. Registration uses it by default.
    pub main_collective: Collective,
    /// The connection to the broker.
    pub broker: BrokerConfig,
    /// The rules for accepting signatures and callers.
    pub security: SecurityConfig,
    /// The file for the node's state, used by health checks. `None` if the state is not written.
    pub status_file: Option<PathBuf>,
    /// The interval between updates of the status file.
    pub status_interval: Duration,
    /// The files with facts, in JSON, or in YAML if the name has such an extension. Later files
    /// override earlier ones.
    pub facts_files: Vec<PathBuf>,
    /// The file with classes, one per line.
    pub classes_file: Option<PathBuf>,
    /// The rules for calls of actions.
    pub authorization: Authorization,
    /// True if a signed message runs each time that it arrives, as on Choria's nodes. Tests need this
    /// to see messages that were doubled.
    pub run_copies: bool,
    /// The audit log for calls, if there is one.
    pub audit: Option<AuditLog>,
    /// The settings for registration, if the node registers.
    pub registration: Option<Registration>,
    /// The agents in addition to those that every node has.
    pub agents: AgentsConfig,
    /// The settings that `rpcutil#get_config_item` returns, by key. They contain no secrets.
    pub items: BTreeMap<String, String>,
}

/// The settings of the connection to the broker.
#[derive(Clone, Debug)]
pub struct BrokerConfig {
    /// The servers, at least one, and the log-in. A v2 node logs in with its token.
    pub common: BrokerSection,
    /// The DNS records that list the servers. Those of `common` are used while there are no such records.
    pub srv: Option<Srv>,
    /// The timeout for connecting to a server.
    pub connect_timeout: Duration,
    /// The files for mutual TLS. `None` means plain TCP, which the configuration must ask for.
    pub tls: Option<TlsFiles>,
}

/// The PEM files of a TLS client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// Our certificate and its intermediate certificates. v2 nodes do not need one, because their
    /// token identifies them.
    pub certificate: Option<PathBuf>,
    /// The private key of the certificate.
    pub key: Option<PathBuf>,
    /// The CA certificates for the broker. `None` means that the broker's certificate is not
    /// verified, which Choria allows in protocol v2.
    pub ca: Option<PathBuf>,
}

/// The rules for accepting signatures and callers. A node supports one protocol version.
#[derive(Clone, Debug)]
pub enum SecurityConfig {
    /// v1: requests signed with RSA keys, which have certificates of a CA.
    V1(V1Config),
    /// v2: requests signed with ed25519 keys, which have tokens of an issuer.
    V2(V2Config),
}

/// The settings for protocol v1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V1Config {
    /// The PEM file with the CA certificates for callers.
    pub ca: PathBuf,
    /// The rule for other CAs below a root in that file.
    pub other_cas: OtherCas,
    /// Regular expressions for callers. The name of a caller must match one of them.
    pub allow: Vec<String>,
    /// Regular expressions for the names of certificates that may sign requests of any caller.
    pub privileged: Vec<String>,
}

/// The settings for protocol v2.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2Config {
    /// The public keys of issuers in hex, by the organisation in tokens (`ou`).
    pub issuers: BTreeMap<String, String>,
    /// The public keys in hex of other parties that may sign tokens.
    pub trusted_signers: Vec<String>,
    /// The file with the node's own token.
    pub token: PathBuf,
    /// The file with the seed of the node's key, 64 hex digits.
    pub seed: PathBuf,
    /// True if replies are signed.
    pub sign_replies: bool,
}

/// The rules for which caller may run which action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authorization {
    /// Every caller with a valid signature may run every action.
    Off,
    /// The list of agents in the caller's v2 token decides (Choria's `aaasvc`).
    Token,
    /// Action policies decide. Calls to an agent without a policy are denied.
    ActionPolicy {
        /// The folder with the files `<agent>.policy` and `groups`.
        folder: PathBuf,
        /// The policy for agents that have none of their own: its file name without `.policy`.
        /// `None` if there is no such policy.
        default: Option<String>,
        /// True if a policy without a `policy default` line allows the calls that none of its lines
        /// match.
        allow_unconfigured: bool,
    },
}

/// A file that records calls, one JSON object per line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditLog {
    /// The file.
    pub file: PathBuf,
    /// The file mode, if the file does not exist yet.
    pub mode: u32,
    /// The id of the file's group, if it differs from the node's group.
    pub group: Option<u32>,
}

impl AuditLog {
    /// Creates the settings of a log that only its owner and group may read, because inputs may be
    /// secret.
    pub(crate) fn at(file: PathBuf) -> Self {
        Self { file, mode: 0o640, group: None }
    }
}

/// The settings for registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// The data to send.
    pub content: RegistrationContent,
    /// The interval between messages.
    pub interval: Duration,
    /// The subject. `None` means `<collective>.broadcast.agent.registration`.
    pub target: Option<String>,
    /// The collective that the messages are sent in.
    pub collective: Collective,
    /// True if the data is compressed, which is Choria's default.
    pub compress: bool,
}

/// The data of a registration message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistrationContent {
    /// The content of a file.
    File(PathBuf),
    /// Agents, classes, facts and the node's state.
    Inventory,
}

/// The agents in addition to `discovery`, `rpcutil` and `choria_util`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AgentsConfig {
    /// The enabled agents that manage the machine: `package`, `service`, `puppet`. The default is
    /// none in general, and all of them if they are simulated.
    pub machine: Vec<String>,
    /// True if these agents only simulate changes. All their replies then state this.
    pub simulated: bool,
    /// The search path for programs, in the form of `PATH`. `None` means the `PATH` of the process.
    pub path: Option<String>,
    /// The folder for commands that outlive the node: changes of packages, and those of callers.
    /// `None` means `/var/lib/antiphon-node/jobs`.
    pub jobs: Option<PathBuf>,
    /// The folder for Puppet's state. `None` means the place that Puppet reports, or that its
    /// packages use. Simulated runs fail while it contains a file `puppet-error`.
    pub puppet_state: Option<PathBuf>,
    /// True if callers may choose the server for a run of Puppet.
    pub puppet_server_override: bool,
    /// The random delay of Puppet runs.
    pub puppet_splay: PuppetSplay,
    /// True if callers may run any shell command.
    pub shell: bool,
    /// The folders with external agents.
    pub external: Vec<PathBuf>,
    /// The Ruby agents of Choria.
    pub ruby: RubyAgents,
    /// The settings for Puppet's tasks. `None` if callers may not run tasks.
    pub tasks: Option<TasksConfig>,
    /// The agents that must not run on this node, wherever they are installed.
    pub inactive: Vec<String>,
}

/// The Ruby agents of Choria.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RubyAgents {
    /// The folders that contain them.
    pub folders: Vec<PathBuf>,
    /// The program that runs them. `None` if they cannot run.
    pub shim: Option<RubyShim>,
}

/// Choria's shim for Ruby agents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RubyShim {
    /// The program.
    pub program: PathBuf,
    /// Its configuration file.
    pub config: PathBuf,
}

/// The random delay of a Puppet run, unless its caller decides about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PuppetSplay {
    /// True if runs are delayed.
    pub enabled: bool,
    /// The longest delay.
    pub limit: Duration,
}

impl RubyAgents {
    /// Returns true if an agent is installed and can run.
    pub(crate) fn can_run(&self, agent: &str) -> bool {
        let is_there = |ending| {
            let name = format!("{agent}.{ending}");
            self.folders.iter().any(|folder| folder.join(&name).is_file())
        };
        let shim = self.shim.as_ref();
        shim.is_some_and(|shim| shim.missing().is_none()) && is_there("rb") && is_there("json")
    }
}

impl RubyShim {
    /// Returns the file that does not exist, if there is one.
    pub(crate) fn missing(&self) -> Option<&Path> {
        [&self.program, &self.config].into_iter().map(PathBuf::as_path).find(|file| !file.is_file())
    }
}

impl Default for PuppetSplay {
    /// Returns the defaults of Choria's agent.
    fn default() -> Self {
        Self { enabled: true, limit: Duration::from_secs(30) }
    }
}

impl AgentsConfig {
    /// Returns the folder for commands that outlive the node.
    pub(crate) fn jobs_folder(&self) -> &Path {
        self.jobs.as_deref().unwrap_or(Path::new(JOBS))
    }

    /// Returns true if the node has an agent of this name of its own, or must not run it.
    pub(crate) fn has(&self, agent: &str) -> bool {
        let named = self.machine.iter().chain(&self.inactive).any(|name| name == agent);
        named
            || (agent == "shell" && self.shell)
            || (agent == TasksConfig::AGENT && self.tasks.is_some())
    }

    /// Returns true if a call could change the machine.
    fn change_machine(&self) -> bool {
        let real = !self.simulated && !self.machine.is_empty();
        real || self.shell || !self.external.is_empty() || self.tasks.is_some()
    }
}

impl NodeConfig {
    /// Reads a configuration. The format is Choria's if the file name ends in `.conf` or `.cfg`,
    /// otherwise TOML.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
        match extension.as_str() {
            "conf" | "cfg" => choria::load(path),
            _ => file::load(path),
        }
    }

    /// Returns true if replies are signed.
    pub(crate) fn signs_replies(&self) -> bool {
        matches!(&self.security, SecurityConfig::V2(v2) if v2.sign_replies)
    }

    /// Makes a v2 node log in with its token, unless another log-in is configured.
    fn with_token_login(mut self) -> Self {
        if let (SecurityConfig::V2(v2), Auth::Anonymous) =
            (&self.security, &self.broker.common.auth)
        {
            let file = |path: &Path| Secret::File(path.to_owned());
            self.broker.common.auth = Auth::Choria { token: file(&v2.token), seed: file(&v2.seed) };
        }
        self
    }

    /// Adds the settings that `rpcutil#get_config_item` returns for every node.
    fn with_items(mut self) -> Self {
        let collectives: Vec<&str> = self.collectives.iter().map(Collective::as_str).collect();
        let own = [
            ("identity", self.identity.to_string()),
            ("collectives", collectives.join(",")),
            ("main_collective", self.main_collective.to_string()),
            ("configfile", self.source.display().to_string()),
        ];
        self.items.extend(own.map(|(key, value)| (key.to_owned(), value)));
        self
    }
}
