//! The environment of a gateway. [`real`] creates the real one: the system's clocks, sockets, and a
//! NATS broker.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use antiphon_admin::Use;
use antiphon_broker::{
    Broker, BrokerConfig, ConfigError, MonitorUrl, Monitors, TlsOptions,
    budget::MESSAGE_OVERHEAD_BYTES,
};
use antiphon_core::IDENTITIES_MAX;
use antiphon_identity::{
    CredentialsError,
    vault::{Keeper, VaultError},
};
use ring::rand::{SecureRandom, SystemRandom};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::{
    clock::Clock,
    config::Config,
    credentials::{
        certificates::OwnCertificates,
        link_rules::LinkRules,
        renewal::{BrokerRenewal, Files},
    },
};

/// Commands to the broker that may be queued beyond the core's publish window: those by which one
/// frame may exceed the window, and subscriptions, barriers and beacons.
const FURTHER_COMMANDS_MAX: u64 = IDENTITIES_MAX as u64 + 1024;
/// Interval between pings to the broker. The connection ends after two pings without an answer.
/// Until then, this gateway counts as one that can publish.
const BROKER_PING: Duration = Duration::from_secs(2);

/// Interval between queries for the broker's limits, because a broker does not announce that it has
/// reloaded its configuration.
const BROKER_LIMITS: Duration = Duration::from_secs(120);

/// The environment variable that names the folder for state.
const STATE_VARIABLE: &str = "STATE_DIRECTORY";
/// The folder for state if the variable is not set. The packages create it.
const STATE_FOLDER_DEFAULT: &str = "/var/lib/antiphon";

/// The environment of a gateway: the real one, or a simulated one in a test.
#[derive(Debug)]
pub struct Environment {
    /// The clocks.
    pub clock: Clock,
    /// Seed of the core's random numbers.
    pub seed: u64,
    /// The adapter of the region's broker. Its command channel must hold more than the core's
    /// publish window ([`antiphon_core::Limits::publish_messages_max`]), so that no command is
    /// refused.
    pub broker: Broker,
    /// The settings for a second connection, which only buckets need; `None`: there is no JetStream.
    pub jetstream: Option<Box<BrokerConfig>>,
    /// The monitoring ports of the broker's servers; `None`: the gateway does not know which nodes
    /// listen.
    pub monitors: Option<Monitors>,
    /// The source of the links' connections.
    pub links: LinkSource,
    /// The task that renews our certificate with Vault; `None`: the operator renews it.
    pub enrolment: Option<Keeper>,
    /// The list of our certificates. It already holds those of `renewals`.
    pub certificates: OwnCertificates,
    /// The tasks that renew the certificates for the broker and its monitoring ports.
    pub renewals: Vec<BrokerRenewal>,
    /// The folder for state that survives a restart; `None`: nothing is kept.
    pub state: Option<PathBuf>,
}

/// The source of the links' connections.
#[derive(Debug)]
pub enum LinkSource {
    /// Sockets. The listener is bound already. Certificates are read from files, which are watched.
    Sockets(TcpListener),
    /// A simulated network inside this process.
    #[cfg(feature = "in-memory")]
    Memory(crate::link::memory::MemoryTransport),
}

/// The reason why the environment could not be created.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EnvironmentError {
    /// The address for links is already in use, or is not an address of this host.
    #[error("link.listen: cannot listen on {address}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error of the system.
        source: std::io::Error,
    },
    /// The certificate for the broker cannot be used.
    #[error("broker.tls")]
    Credentials(#[from] CredentialsError),
    /// The broker's section is invalid.
    #[error("broker")]
    Broker(#[from] ConfigError),
    /// The system provides no random bytes.
    #[error("the system provides no random bytes")]
    Random,
    /// The settings for Vault are invalid.
    #[error("identity.vault")]
    Vault(#[from] VaultError),
}

/// Binds the address for links and starts to connect to the broker. If Vault issues our certificate
/// and there is none yet, first waits for one as long as it takes.
pub async fn real(config: &Config, rules: LinkRules) -> Result<Environment, EnvironmentError> {
    let mut enrolment = keeper(config, rules)?;
    if let Some(keeper) = &mut enrolment {
        Box::pin(keeper.first()).await;
    }
    let address = config.link.listen;
    let listener = TcpListener::bind(address)
        .await
        .map_err(|source| EnvironmentError::Listen { address, source })?;
    let mut certificates = BrokerCertificates::default();
    let tls = certificates.load_for_monitors(config)?;
    let monitors = config.broker.monitors.clone();
    let monitors = (!monitors.is_empty()).then(|| Monitors::new(monitors, tls));
    // Without echo. Otherwise our own subscriptions would receive each request that we publish.
    let options = broker_options(config, certificates.load(Use::Broker, config)?, false);
    Ok(Environment {
        clock: Clock::system(),
        seed: seed()?,
        broker: antiphon_broker::connect(options.clone(), CancellationToken::new())?,
        jetstream: Some(Box::new(options)),
        monitors,
        links: LinkSource::Sockets(listener),
        enrolment,
        certificates: certificates.own,
        renewals: certificates.renewals,
        state: Some(state_folder()),
    })
}

/// Returns the task that renews our certificate, or `None` if the operator renews it.
fn keeper(config: &Config, rules: LinkRules) -> Result<Option<Keeper>, EnvironmentError> {
    let Some(vault) = &config.vault else { return Ok(None) };
    let files = rules.files.clone();
    Ok(Some(Keeper::new(vault.clone(), files, move |next| rules.check_enrolled(next))?))
}

/// Returns TLS settings for the broker's monitoring ports, if one of them requires TLS. The
/// certificate is never renewed.
pub(crate) fn monitor_tls(config: &Config) -> Result<Option<TlsOptions>, EnvironmentError> {
    BrokerCertificates::default().load_for_monitors(config)
}

/// Connects to the region's broker for a trial: our own subscriptions receive what we publish, and
/// the certificate is never renewed. The adapter ends when its events are dropped, so it needs no
/// cancellation token.
pub(crate) fn trial_broker(config: &Config) -> Result<Broker, EnvironmentError> {
    let tls = BrokerCertificates::default().load(Use::Broker, config)?;
    Ok(antiphon_broker::connect(broker_options(config, tls, true), CancellationToken::new())?)
}

fn broker_options(config: &Config, tls: Option<TlsOptions>, echo: bool) -> BrokerConfig {
    let name = format!("antiphon {} {}", config.region, config.gateway);
    let mut options = config.broker.common.connection(&name, tls);
    options.first = first_server(config.gateway.as_str());
    options.echo = echo;
    options.no_responders = true;
    options.ping_interval = BROKER_PING;
    options.limits_interval = Some(BROKER_LIMITS);
    options.memory_bytes_max = usize::try_from(config.intake_bytes).unwrap_or(usize::MAX);
    let orders = config.limits.publish_messages_max + FURTHER_COMMANDS_MAX;
    // Bytes end the reading of the broker, not the number of messages.
    let messages = config.intake_bytes / MESSAGE_OVERHEAD_BYTES as u64;
    options.queue_len_max = usize::try_from(orders.max(messages)).unwrap_or(usize::MAX);
    options
}

/// The certificates for the broker and its monitoring ports, and the tasks that renew them.
#[derive(Default)]
struct BrokerCertificates {
    own: OwnCertificates,
    renewals: Vec<BrokerRenewal>,
}

impl BrokerCertificates {
    /// Loads the configured certificate, if there is one, and returns TLS settings with it.
    fn load(&mut self, of: Use, config: &Config) -> Result<Option<TlsOptions>, EnvironmentError> {
        let Some(tls) = &config.broker.tls else { return Ok(None) };
        let first = tls.credentials()?;
        let files =
            Files::new((of, tls.files.clone()), &first, self.own.clone(), Box::new(|_| Ok(())));
        let (renewal, options) =
            BrokerRenewal::new(files, &first.credentials, config.broker.common.legacy_certificates);
        self.renewals.push(renewal);
        Ok(Some(options))
    }

    /// Returns TLS settings for the monitoring ports, if one of them requires TLS.
    fn load_for_monitors(
        &mut self,
        config: &Config,
    ) -> Result<Option<TlsOptions>, EnvironmentError> {
        let wants_tls = config.broker.monitors.iter().any(MonitorUrl::wants_tls);
        if wants_tls { self.load(Use::Monitor, config) } else { Ok(None) }
    }
}

/// Returns the folder for state. systemd sets the variable for units with `StateDirectory=`, with a
/// list of folders separated by colons.
pub(crate) fn state_folder() -> PathBuf {
    let variable = std::env::var_os(STATE_VARIABLE).unwrap_or_default();
    let first = std::env::split_paths(&variable).next();
    first.filter(|path| path.is_absolute()).unwrap_or_else(|| STATE_FOLDER_DEFAULT.into())
}

/// Returns a number that differs by one between gateways with consecutive names (`eu-9` and
/// `eu-10`, `gw-a` and `gw-b`). So they start with different servers of their broker, and do not
/// lose the same server at once.
fn first_server(gateway: &str) -> usize {
    let mut index = 0_usize;
    let mut number = 0_usize;
    for byte in gateway.bytes() {
        if byte.is_ascii_digit() {
            number = number.wrapping_mul(10).wrapping_add(usize::from(byte - b'0'));
        } else {
            index = index.wrapping_add(usize::from(byte)).wrapping_add(std::mem::take(&mut number));
        }
    }
    index.wrapping_add(number)
}

fn seed() -> Result<u64, EnvironmentError> {
    let mut bytes = [0; 8];
    SystemRandom::new().fill(&mut bytes).map_err(|_| EnvironmentError::Random)?;
    Ok(u64::from_le_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_names_begin_with_different_servers() {
        let pairs = [("eu-1", "eu-2"), ("eu-9", "eu-10"), ("gw-a", "gw-b"), ("gw1.eu", "gw2.eu")];
        for (name, other) in pairs {
            let (first, other) = (first_server(name), first_server(other));
            assert!((2..6).all(|servers| first % servers != other % servers), "{first} {other}");
        }
    }
}
