//! A configuration together with the rules for its use.

use std::path::{Path, PathBuf};

use antiphon_identity::tls::BrokerTls;
use serde::Deserialize;

use super::sources::SourceSettings;
use super::{
    Config, ConfigError, Security, Source, TTL_MIN_V1, TTL_MIN_V2, choria, lab, toml_file,
};
use crate::environment::Environment;

/// The complete content of a client's configuration file: a [`Config`], and the settings beyond it
/// that forbid, restrict or authenticate something.
///
/// Every `Config` can be converted into a profile without such settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    /// The configuration.
    pub config: Config,
    /// A NATS `.creds` file for the broker. It takes precedence over every other login.
    pub credentials: Option<PathBuf>,
    /// True if TLS is used although `config.tls` names no CA. Then the broker's certificate is not
    /// verified. Choria allows this in protocol v2, and for clients whose requests an AAA service
    /// signs.
    pub anonymous_tls: bool,
    /// The cipher suites and curves that TLS may use.
    pub tls: BrokerTls,
    /// True if the broker expects TLS before it sends anything (`handshake_first` of nats-server).
    pub handshake_first: bool,
    /// True if a broker's certificate without alternative names is accepted by its Common Name.
    pub legacy_certificates: bool,
    /// True if every request to all nodes needs a filter.
    pub require_filter: bool,
    /// The regions that may be missing from results, or `all`.
    pub allow_missing_regions: Vec<String>,
    /// The need for an answer of a gateway.
    pub ask_gateways: AskGateways,
    /// True if commands without `--job` store their jobs.
    pub stores_unnamed_jobs: bool,
    /// True if the output may be coloured.
    pub colour: bool,
    /// The sources in which nodes can be found without asking them.
    pub sources: SourceSettings,
    /// The lines of Choria's files that are neither a setting nor a comment, each as file and line
    /// number. They are ignored, as in Choria.
    pub ignored_lines: Vec<(PathBuf, usize)>,
    /// The value of `default_batch_size`, which only `mco` applies. `None` if it does not turn batches on.
    pub ignored_batch_size: Option<u64>,
}

/// The setting for the question to the gateways on the client's broker: which regions got a request?
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AskGateways {
    /// The client asks. Silence is a fault if a gateway has answered on this broker before.
    #[default]
    Auto,
    /// The client asks, and silence is a fault.
    Required,
    /// The client does not ask.
    Off,
}

impl From<Config> for Profile {
    fn from(config: Config) -> Self {
        Self {
            config,
            credentials: None,
            anonymous_tls: false,
            tls: BrokerTls::default(),
            handshake_first: false,
            legacy_certificates: false,
            require_filter: false,
            allow_missing_regions: Vec::new(),
            ask_gateways: AskGateways::default(),
            stores_unnamed_jobs: true,
            colour: true,
            sources: SourceSettings::default(),
            ignored_lines: Vec::new(),
            ignored_batch_size: None,
        }
    }
}

impl Profile {
    /// Reads a configuration. `federations` contains the values of `--federations`.
    pub fn load(
        source: &Source,
        federations: &[String],
        environment: &Environment,
    ) -> Result<Self, ConfigError> {
        Self::read(source, federations, environment)?.checked()
    }

    /// Checks what holds for every kind of file.
    pub(super) fn checked(self) -> Result<Self, ConfigError> {
        let shortest = match self.config.security {
            Security::V1 { .. } => TTL_MIN_V1,
            Security::V2 { .. } => TTL_MIN_V2,
        };
        let ttl = self.config.ttl;
        if ttl < shortest {
            let problem = format!("ttl is {ttl:?}; nodes require at least {shortest:?}");
            return Err(self.invalid(problem));
        }
        Ok(self)
    }

    fn read(
        source: &Source,
        federations: &[String],
        environment: &Environment,
    ) -> Result<Self, ConfigError> {
        match source {
            Source::Lab { folder, region, protocol } => {
                lab::load(folder, region.as_deref(), *protocol, federations, environment)
                    .map(Self::from)
            }
            Source::File(path) if is_toml(path) => toml_file::load(path, federations, environment),
            Source::File(path) => choria::load(path, federations, environment),
            Source::Search => choria::load(&choria::search(environment)?, federations, environment),
        }
    }

    fn invalid(&self, problem: String) -> ConfigError {
        ConfigError::Invalid { path: self.config.origin.clone(), problems: vec![problem] }
    }
}

pub(super) fn is_toml(path: &Path) -> bool {
    path.extension().is_some_and(|end| end.eq_ignore_ascii_case("toml"))
}
