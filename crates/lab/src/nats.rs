//! Starts nats-servers. One or several of them form the broker of a region.

mod config;
mod find;
mod server;

use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) use config::config_name;
pub use find::{NatsNotFound, find};
pub use server::Server;
pub(crate) use server::start_again;

use crate::pki::TlsFiles;
use crate::ports::{self, ATTEMPTS, NoPort};
use crate::process::{Lifetime, ProcessError};

/// The nats-servers of one region.
#[derive(Debug)]
pub struct Cluster {
    servers: Vec<Server>,
}

/// The settings of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    /// The nats-server binary. [`find`] returns its path.
    pub program: PathBuf,
    /// The folder for configuration files and logs. It must exist.
    pub folder: PathBuf,
    /// The name of the cluster, such as the region. The servers are named `nats-NAME-1` and so on.
    pub name: String,
    /// Number of servers, at least one.
    pub servers: usize,
    /// Files for mutual TLS with clients. `None` means plain TCP without authentication.
    pub tls: Option<TlsFiles>,
    /// Interval between pings to clients. `None` means the default of nats-server, two minutes.
    pub ping_interval: Option<Duration>,
    /// Number of bytes that may wait for a client before the server disconnects it. `None` means
    /// the default of nats-server, 64 MiB.
    pub max_pending: Option<u64>,
    /// True if the servers send clients the addresses of the other servers. Must be false if
    /// clients are to connect through relays.
    pub advertise: bool,
    /// Additional lines for the configuration of every server, such as accounts, leaf nodes and
    /// NATS gateways.
    pub extra: String,
    /// Lifetime of the servers.
    pub lifetime: Lifetime,
}

/// The error when a cluster cannot be started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NatsError {
    /// nats-server is not installed.
    #[error(transparent)]
    Missing(#[from] NatsNotFound),
    /// No port is free.
    #[error(transparent)]
    Port(#[from] NoPort),
    /// A configuration file cannot be written.
    #[error("cannot write {}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// A server did not start.
    #[error(transparent)]
    Process(#[from] ProcessError),
}

impl ClusterOptions {
    /// Returns the settings for one server without TLS.
    pub fn plain(name: &str, folder: &Path) -> Result<Self, NatsNotFound> {
        Ok(Self {
            program: find()?,
            folder: folder.to_owned(),
            name: name.to_owned(),
            servers: 1,
            tls: None,
            ping_interval: None,
            max_pending: None,
            advertise: true,
            extra: String::new(),
            lifetime: Lifetime::Owned,
        })
    }
}

impl Cluster {
    /// Starts the servers and waits until all accept connections and have routes to each other.
    ///
    /// Returns an error if a server does not start. If other programs took its ports, this function
    /// first tries again with other ports.
    pub async fn start(options: &ClusterOptions) -> Result<Self, NatsError> {
        let mut attempt = 1;
        loop {
            match Self::start_once(options).await {
                Err(NatsError::Process(error)) if attempt < ATTEMPTS && error.is_port_race() => {
                    attempt += 1;
                }
                other => return other,
            }
        }
    }

    /// Returns the servers, in order.
    pub fn servers(&self) -> &[Server] {
        &self.servers
    }

    /// Returns the servers, for stopping and starting them.
    pub fn servers_mut(&mut self) -> &mut [Server] {
        &mut self.servers
    }

    /// Returns the client URL of each server: `nats://localhost:PORT`.
    pub fn urls(&self) -> Vec<String> {
        self.servers.iter().map(Server::url).collect()
    }

    /// Returns the monitoring URL of each server: `http://localhost:PORT`.
    pub fn monitors(&self) -> Vec<String> {
        self.servers.iter().map(Server::monitor).collect()
    }

    async fn start_once(options: &ClusterOptions) -> Result<Self, NatsError> {
        let mut ports = Vec::new();
        for _ in 0..options.servers {
            ports.push(config::Ports {
                client: ports::free()?,
                monitor: ports::free()?,
                route: ports::free()?,
            });
        }
        let routes: Vec<u16> = ports.iter().map(|ports| ports.route).collect();
        let mut servers = Vec::new();
        for (index, ports) in ports.into_iter().enumerate() {
            let config = config::Config { options, number: index + 1, ports, routes: &routes };
            servers.push(Server::spawn(&config)?);
        }
        for server in &mut servers {
            server.ready().await?;
        }
        for server in &mut servers {
            server.wait_for_routes(options.servers.saturating_sub(1)).await?;
        }
        Ok(Self { servers })
    }
}

#[cfg(test)]
mod slow;
