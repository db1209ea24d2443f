//! Discovery of servers through DNS: the SRV records that Choria's nodes and clients use.
//!
//! The system's resolver functions do not return SRV records, and a DNS parser of our own would be
//! another one that reads untrusted data. So hickory-resolver does the work. It is built without
//! TLS and DNSSEC, so that it adds no cryptography. The cost is dozens of crates, half of them for
//! international domain names, which our brokers do not have.

mod follower;
mod order;

use std::{fmt, net::SocketAddr, time::Duration};

use hickory_resolver::{
    TokioResolver,
    config::{ConnectionConfig, NameServerConfig, ResolverConfig, ResolverOpts},
    net::{NetError, runtime::TokioRuntimeProvider},
    proto::rr::{Name, RData, rdata::SRV},
    system_conf::read_system_conf,
};
use tokio::time::timeout;

pub(crate) use self::follower::SrvFollower;
use crate::servers::ServerUrl;

/// The records for nodes and clients. The first name that has records is used.
const BROKERS: &[&str] = &["_mcollective-server._tcp", "_x-puppet-mcollective._tcp"];

/// The records for federated clients. The first name that has records is used.
const FEDERATION_BROKERS: &[&str] =
    &["_mcollective-federation_server._tcp", "_x-puppet-mcollective_federation._tcp"];

/// The records by which the servers of Choria's broker find each other.
const CLUSTER_PEERS: &[&str] = &["_mcollective-broker._tcp"];

/// The records for Puppet Servers.
const PUPPET_SERVERS: &[&str] = &["_x-puppet._tcp"];

/// The records for PuppetDB.
const PUPPET_DATABASES: &[&str] = &["_x-puppet-db._tcp"];

/// The time limit for all queries of one look-up.
const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(15);

/// The time limit for one answer of a name server. The resolver repeats the query meanwhile. A
/// name server whose first forwarder is off answers after 5 s.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(7);

/// The number of name servers that are asked at once: all that `resolv.conf` may have.
const NAME_SERVERS_MAX: usize = 3;

/// The most servers that are used. Further ones are ignored.
const SERVERS_MAX: usize = 64;

/// The SRV records that name servers. The `Display` output is `SRV records <name>[, <name>]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Srv {
    services: Vec<&'static str>,
    domain: Option<String>,
    name_server: Option<SocketAddr>,
}

/// The reason why a look-up failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SrvError {
    /// The system's name servers are unknown.
    #[error("the system's resolver configuration cannot be used")]
    System(#[source] NetError),
    /// No domain is configured, and the system has none.
    #[error("no domain is configured, and the system has none")]
    NoDomain,
    /// The domain is not a valid DNS name.
    #[error("{name} is not a valid DNS name")]
    Name {
        /// The name.
        name: String,
    },
    /// The name servers did not return a usable answer.
    #[error("cannot look up {name}")]
    LookUp {
        /// The name that was asked for.
        name: String,
        /// The cause.
        source: NetError,
    },
    /// The name servers did not answer in time.
    #[error("DNS: no answer in time")]
    Timeout,
}

impl Srv {
    /// Selects the records for nodes, and for clients that are not federated. Without `domain`,
    /// that of the system is used.
    pub fn brokers(domain: Option<String>) -> Self {
        Self { services: BROKERS.to_vec(), domain, name_server: None }
    }

    /// Selects the records for federated clients. Without `domain`, that of the system is used.
    pub fn federation_brokers(domain: Option<String>) -> Self {
        Self { services: FEDERATION_BROKERS.to_vec(), domain, name_server: None }
    }

    /// Selects the records for the servers of a cluster. Without `domain`, that of the system is used.
    pub fn cluster_peers(domain: Option<String>) -> Self {
        Self { services: CLUSTER_PEERS.to_vec(), domain, name_server: None }
    }

    /// Selects the records for Puppet Servers. Without `domain`, that of the system is used.
    pub fn puppet_servers(domain: Option<String>) -> Self {
        Self { services: PUPPET_SERVERS.to_vec(), domain, name_server: None }
    }

    /// Selects the records for PuppetDB. Without `domain`, that of the system is used.
    pub fn puppet_databases(domain: Option<String>) -> Self {
        Self { services: PUPPET_DATABASES.to_vec(), domain, name_server: None }
    }

    /// Also selects the records of [`Self::brokers`], which count only if the others do not exist.
    #[must_use]
    pub fn or_brokers(mut self) -> Self {
        self.services.extend(BROKERS);
        self
    }

    /// Queries this name server instead of the system's, and only over UDP.
    #[must_use]
    pub fn through(mut self, name_server: SocketAddr) -> Self {
        self.name_server = Some(name_server);
        self
    }

    /// Returns the configured domain.
    pub fn domain(&self) -> Option<&str> {
        self.domain.as_deref()
    }

    /// Looks up the servers of the first name that has any. Returns at most 64, by priority, and
    /// randomly by weight among equal priorities (RFC 2782). The list is empty if there are no
    /// records. Takes at most 15 s.
    pub async fn look_up(&self) -> Result<Vec<ServerUrl>, SrvError> {
        timeout(LOOK_UP_TIMEOUT, self.ask()).await.map_err(|_| SrvError::Timeout)?
    }

    async fn ask(&self) -> Result<Vec<ServerUrl>, SrvError> {
        let (config, mut options) = self.resolver_config()?;
        let names = self.names(&config)?;
        options.timeout = ANSWER_TIMEOUT;
        options.num_concurrent_reqs = NAME_SERVERS_MAX;
        let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
        let resolver = builder.with_options(options).build().map_err(SrvError::System)?;
        for name in names {
            let records = records(&resolver, &name).await?;
            let servers = servers(order::by_priority(records));
            if !servers.is_empty() {
                return Ok(servers);
            }
        }
        Ok(Vec::new())
    }

    /// Reads the system's configuration each time, because machines move between networks.
    fn resolver_config(&self) -> Result<(ResolverConfig, ResolverOpts), SrvError> {
        let Some(address) = self.name_server else {
            #[allow(clippy::useless_conversion, reason = "the error has another type on macOS")]
            return read_system_conf().map_err(|error| SrvError::System(error.into()));
        };
        let mut connection = ConnectionConfig::udp();
        connection.port = address.port();
        let name_server = NameServerConfig::new(address.ip(), true, vec![connection]);
        Ok((ResolverConfig::from_name_servers(vec![name_server]), ResolverOpts::default()))
    }

    /// Returns the names of the records. They end in a dot, so that the resolver appends no domain.
    fn names(&self, system: &ResolverConfig) -> Result<Vec<Name>, SrvError> {
        let systems = || system.domain().filter(|name| !name.is_root()).or(system.search().first());
        let domain = self.domain.clone().or_else(|| systems().map(ToString::to_string));
        let domain = domain.ok_or(SrvError::NoDomain)?;
        let domain = domain.trim_matches('.');
        let names = self.services.iter().map(|service| {
            let name = format!("{service}.{domain}.");
            Name::from_ascii(&name).map_err(|_| SrvError::Name { name })
        });
        names.collect()
    }
}

impl fmt::Display for Srv {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let domain = self.domain.as_deref().unwrap_or("<the system's domain>");
        let names: Vec<_> =
            self.services.iter().map(|service| format!("{service}.{domain}")).collect();
        write!(f, "SRV records {}", names.join(", "))
    }
}

/// Returns the records of a name. It is not an error if there are none.
async fn records(resolver: &TokioResolver, name: &Name) -> Result<Vec<SRV>, SrvError> {
    let answer = match resolver.srv_lookup(name.clone()).await {
        Ok(answer) => answer,
        Err(error) if error.is_no_records_found() => return Ok(Vec::new()),
        Err(source) => return Err(SrvError::LookUp { name: name.to_string(), source }),
    };
    let records = answer.answers().iter().filter_map(|record| {
        let RData::SRV(record) = &record.data else { return None };
        Some(record.clone())
    });
    Ok(records.collect())
}

/// Returns the addresses in the records. A record with the target `.` means that there is no
/// server.
fn servers(records: Vec<SRV>) -> Vec<ServerUrl> {
    let urls = records.iter().filter_map(|record| {
        let host = record.target.to_string();
        let url = format!("{}:{}", host.trim_end_matches('.'), record.port).parse::<ServerUrl>();
        url.inspect_err(|error| tracing::debug!(%error, "ignored an SRV record without a server"))
            .ok()
    });
    urls.take(SERVERS_MAX).collect()
}
