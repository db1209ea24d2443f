//! The environment of a gateway. [`real`] creates the real one: the system's clocks, sockets, and a
//! NATS broker.

use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use antiphon_admin::Use;
use antiphon_broker::{
    Broker, BrokerConfig, ConfigError, MonitorUrl, Monitors, TlsOptions,
    budget::MESSAGE_OVERHEAD_BYTES,
};
use antiphon_config::BrokerSection;
use antiphon_core::IDENTITIES_MAX;
use antiphon_identity::{
    Credentials, CredentialsError,
    tls::BrokerTls,
    vault::{Keeper, VaultError},
};
use ring::rand::{SecureRandom, SystemRandom};
use tokio::{net::TcpListener, sync::watch};
use tokio_util::sync::CancellationToken;

use crate::{
    clock::Clock,
    config::Config,
    credentials::{
        certificates::OwnCertificates, link_rules::LinkRules, renewal::Files, tls_files::TlsFiles,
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
    /// The list of our certificates. It already holds those that the caller watches itself.
    pub certificates: OwnCertificates,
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
    let own = OwnCertificates::default();
    let tls = monitor_tls(config, &own)?;
    let monitors = config.broker.monitors.clone();
    let monitors = (!monitors.is_empty()).then(|| Monitors::new(monitors, tls));
    // Without echo. Otherwise our own subscriptions would receive each request that we publish.
    let options = broker_options(config, &own, false)?;
    Ok(Environment {
        clock: Clock::system(),
        seed: seed()?,
        broker: antiphon_broker::connect(options.clone(), CancellationToken::new())?,
        jetstream: Some(Box::new(options)),
        monitors,
        links: LinkSource::Sockets(listener),
        enrolment,
        certificates: own,
        state: Some(state_folder()),
    })
}

/// Returns the task that renews our certificate, or `None` if the operator renews it.
fn keeper(config: &Config, rules: LinkRules) -> Result<Option<Keeper>, EnvironmentError> {
    let Some(vault) = &config.vault else { return Ok(None) };
    let files = rules.files.clone();
    Ok(Some(Keeper::new(vault.clone(), files, move |next| rules.check_enrolled(next))?))
}

/// Returns TLS settings for the broker's monitoring ports, if one of them requires TLS.
pub(crate) fn monitor_tls(
    config: &Config,
    own: &OwnCertificates,
) -> Result<Option<TlsOptions>, EnvironmentError> {
    let tls = config.broker.tls.as_ref().filter(|_| wants_tls(config));
    tls.map(|tls| broker_tls(Use::Monitor, tls, &config.broker.common, own)).transpose()
}

fn wants_tls(config: &Config) -> bool {
    config.broker.monitors.iter().any(MonitorUrl::wants_tls)
}

/// Connects to the region's broker. The adapter ends when its events are dropped, so it needs no
/// cancellation token. With `echo`, our own subscriptions receive what we publish.
pub(crate) fn broker(
    config: &Config,
    own: &OwnCertificates,
    echo: bool,
) -> Result<Broker, EnvironmentError> {
    Ok(antiphon_broker::connect(broker_options(config, own, echo)?, CancellationToken::new())?)
}

fn broker_options(
    config: &Config,
    own: &OwnCertificates,
    echo: bool,
) -> Result<BrokerConfig, EnvironmentError> {
    let name = format!("antiphon {} {}", config.region, config.gateway);
    let tls = config
        .broker
        .tls
        .as_ref()
        .map(|tls| broker_tls(Use::Broker, tls, &config.broker.common, own));
    let mut options = config.broker.common.connection(&name, tls.transpose()?);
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
    Ok(options)
}

/// Returns TLS settings for the broker, and watches the certificate files. The adapter reconnects
/// when they are renewed, and then uses the new certificate.
fn broker_tls(
    of: Use,
    tls: &TlsFiles,
    section: &BrokerSection,
    own: &OwnCertificates,
) -> Result<TlsOptions, EnvironmentError> {
    let legacy = section.legacy_certificates;
    let client = move |own: &Credentials| {
        let config = BrokerTls::default().client_config_with(Some(own.trust()), Some(own), legacy);
        Arc::new(config.expect("all supported curves are allowed"))
    };
    let first = tls.credentials()?;
    let (renewed, latest) = watch::channel(client(&first.credentials));
    let mut files = Files::new((of, tls.files.clone()), &first, own.clone(), Box::new(|_| Ok(())));
    tokio::spawn(async move {
        loop {
            tokio::select! {
                // The adapter, which holds the other end, has ended.
                () = renewed.closed() => return,
                own = files.renewed() => drop(renewed.send_replace(client(&own))),
            }
        }
    });
    Ok(TlsOptions::renewed(latest))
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
