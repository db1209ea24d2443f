//! The client configuration, from any of the supported files.

mod address;
mod choria;
mod error;
mod lab;
mod link;
mod profile;
mod settings;
pub(crate) mod sources;
pub mod tasks;
mod toml_file;

use std::path::{Path, PathBuf};
use std::time::Duration;

use antiphon_broker::Srv;
use antiphon_wire::{Cluster, Collective};

pub use antiphon_config::TlsFiles;
pub use error::ConfigError;
pub(crate) use link::LinkSettings;
pub use profile::{AskGateways, Profile};
pub(crate) use settings::read_values;

use crate::environment::Environment;
use address::broker_url;

/// The default lifetime of a request, as in Choria. It must cover the transport and the difference
/// between the clocks of client and node.
const TTL_DEFAULT: Duration = Duration::from_secs(60);
/// The minimum lifetime of a v1 request. The schema rejects shorter ones.
const TTL_MIN_V1: Duration = Duration::from_secs(30);
/// The minimum lifetime of a v2 request. The schema rejects shorter ones.
const TTL_MIN_V2: Duration = Duration::from_secs(1);
/// The default time for which broadcast discovery listens, as in Choria.
const DISCOVERY_TIMEOUT_DEFAULT: Duration = Duration::from_secs(2);
/// The default timeout for connecting to a broker. Choria's 2 s are too short for a TLS handshake
/// on a busy machine.
const CONNECT_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// The source of the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A file: TOML if its name ends in `.toml`, otherwise Choria's format.
    File(PathBuf),
    /// The first of Choria's usual files that exists.
    Search,
    /// The folder of a lab.
    Lab {
        /// The folder, which contains `lab.json`.
        folder: PathBuf,
        /// The region whose broker is used. By default the first region by name.
        region: Option<String>,
        /// The protocol version.
        protocol: Protocol,
    },
}

/// Choria's protocol versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Protocol {
    /// X.509 certificates and RSA keys.
    #[default]
    V1,
    /// JWTs and ed25519 keys.
    V2,
}

/// The configuration of a client. It contains the names of files, but not their content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The file from which it was read.
    pub origin: PathBuf,
    /// The name of this host, as sent to nodes. It is not authenticated.
    pub identity: String,
    /// The collectives that the client may use.
    pub collectives: Vec<Collective>,
    /// The default collective. Replies arrive on its subjects.
    pub main_collective: Collective,
    /// The brokers, as `nats://host:port`. Empty only if `srv` is set.
    pub brokers: Vec<String>,
    /// The DNS records that name the brokers. `brokers` is used if there are no such records.
    pub srv: Option<Srv>,
    /// The federation clusters that receive the requests. Empty if requests go directly to nodes.
    pub federations: Vec<Cluster>,
    /// The TLS files for broker connections. `None` means plain TCP, unless
    /// [`Profile::anonymous_tls`] is set.
    pub tls: Option<TlsFiles>,
    /// The user and password for the broker.
    pub login: Option<Login>,
    /// The timeout for connecting to a broker.
    pub connect_timeout: Duration,
    /// The credentials that sign requests.
    pub security: Security,
    /// A service that signs requests instead of the client's own key.
    pub remote_signer: Option<RemoteSigner>,
    /// The lifetime of requests.
    pub ttl: Duration,
    /// The default discovery method.
    pub discovery_method: String,
    /// The time for which broadcast discovery listens.
    pub discovery_timeout: Duration,
    /// True if discovery ends early when nodes stop answering.
    pub discovery_window: bool,
    /// True if a limit selects random nodes instead of the first ones.
    pub limit_random: bool,
    /// The folders with DDLs.
    pub libraries: Vec<PathBuf>,
}

/// The credentials of a NATS user.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// The user name.
    pub user: String,
    /// The password.
    pub password: String,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("user", &self.user).field("password", &"[redacted]").finish()
    }
}

/// The credentials that sign requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Security {
    /// Protocol v1.
    V1 {
        /// The caller's certificate in PEM, optionally with intermediate certificates.
        certificate: PathBuf,
        /// The RSA key in PEM.
        key: PathBuf,
        /// The CA certificates. Clients use them only for TLS.
        ca: PathBuf,
        /// The caller's name, which must be in the certificate. `None` selects the Common Name.
        name: Option<String>,
    },
    /// Protocol v2.
    V2 {
        /// The caller's token, a JWT.
        token: PathBuf,
        /// The caller's ed25519 seed in hexadecimal.
        seed: PathBuf,
    },
}

/// An AAA service that signs requests for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteSigner {
    /// The URL, `https://…` or `http://…`.
    pub url: String,
    /// The token that identifies the client to the service.
    pub token: PathBuf,
    /// The seed that proves the ownership of the token.
    pub seed: Option<PathBuf>,
    /// The CA certificates that verify the service.
    pub ca: Option<PathBuf>,
}

impl Config {
    /// Returns the collective to use: `wanted`, which must be one of the client's collectives, or
    /// the default one.
    pub fn collective(&self, wanted: Option<&str>) -> Result<Collective, ConfigError> {
        let Some(wanted) = wanted else { return Ok(self.main_collective.clone()) };
        self.collectives.iter().find(|ours| ours.as_str() == wanted).cloned().ok_or_else(|| {
            let known = self.collectives.iter().map(Collective::as_str).collect::<Vec<_>>();
            ConfigError::UnknownCollective {
                collective: wanted.to_owned(),
                known: known.join(", "),
                path: self.origin.clone(),
            }
        })
    }
}

/// Returns the federation clusters from the environment and the command line, otherwise from the file.
fn federations(
    file: &[String],
    flag: &[String],
    environment: &Environment,
    path: &Path,
) -> Result<Vec<Cluster>, ConfigError> {
    let variable = environment.get("CHORIA_FED_COLLECTIVE").map(settings::split);
    let (names, source) = match (variable, flag) {
        (Some(mut names), _) => {
            // Choria ignores the option here, and so asks regions that the user has left out.
            names.retain(|name| flag.is_empty() || flag.contains(name));
            if names.is_empty() {
                return Err(ConfigError::NoFederation);
            }
            (names, "CHORIA_FED_COLLECTIVE".to_owned())
        }
        (None, []) => (file.to_vec(), path.display().to_string()),
        (None, flag) => (flag.to_vec(), "--federations".to_owned()),
    };
    let parse = |name: String| {
        Cluster::try_from(name)
            .map_err(|error| ConfigError::Federation { name: source.clone(), error })
    };
    // Nodes would run a request once for each time that their cluster is named.
    let mut seen = std::collections::BTreeSet::new();
    names.into_iter().filter(|name| seen.insert(name.clone())).map(parse).collect()
}

/// Returns the name of this host, for configurations that do not set an identity.
fn host_name(environment: &Environment) -> String {
    let variable = environment.get("HOSTNAME").map(str::to_owned);
    let file = || std::fs::read_to_string("/etc/hostname").ok();
    let name = variable.or_else(file).map(|name| name.trim().to_owned());
    name.filter(|name| !name.is_empty()).unwrap_or_else(|| "localhost".to_owned())
}
