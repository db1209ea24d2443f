//! A nats-server process.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use super::NatsError;
use super::config::{Config, Ports};
use crate::process::{Lifetime, Process, ProcessError};
use crate::{http, ports};

/// Longest time in which a server must start on a busy machine.
const READY_LIMIT: Duration = Duration::from_secs(30);
/// The text that a server logs when it accepts clients.
const LISTENING: &str = "Listening for client connections";

/// One server of a cluster. Its process is killed when this value is dropped.
#[derive(Debug)]
pub struct Server {
    name: String,
    config: PathBuf,
    ports: Ports,
    process: Process,
    /// The number of lines with [`LISTENING`] that earlier processes left in the log.
    earlier_starts: usize,
}

impl Server {
    pub(super) fn spawn(config: &Config<'_>) -> Result<Self, NatsError> {
        let (name, file) = (config.name(), config.file());
        fs::write(&file, config.text())
            .map_err(|source| NatsError::Write { path: file.clone(), source })?;
        let process = process(&config.options.program, &file, config.options.lifetime);
        let earlier_starts = times_listening(process.log());
        let mut server = Self { name, config: file, ports: config.ports, process, earlier_starts };
        server.process.start()?;
        Ok(server)
    }

    /// Starts the server again with the same ports. Does nothing if it is running.
    pub async fn start(&mut self) -> Result<(), ProcessError> {
        if self.process.is_running() {
            return Ok(());
        }
        self.earlier_starts = times_listening(self.process.log());
        self.process.start()?;
        self.ready().await
    }

    /// Waits until the server accepts connections.
    pub(super) async fn ready(&mut self) -> Result<(), ProcessError> {
        wait_until_listening(&mut self.process, self.earlier_starts).await
    }

    /// Waits until the server has routes to this many other servers. It accepts clients earlier, and
    /// if its first attempt to connect to another server fails, the next follows only after a second.
    pub(super) async fn wait_for_routes(&mut self, servers: usize) -> Result<(), ProcessError> {
        let monitor = ports::local(self.ports.monitor);
        let has_routes =
            async || (servers == 0 || routed_servers(monitor).await? >= servers).then_some(());
        self.process.ready(READY_LIMIT, "has no routes to the other servers", has_routes).await
    }

    /// Returns the name of the server, which it also sends to clients.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the URL for clients: `nats://localhost:PORT`.
    pub fn url(&self) -> String {
        format!("nats://localhost:{}", self.ports.client)
    }

    /// Returns the port for clients on this machine.
    pub fn port(&self) -> u16 {
        self.ports.client
    }

    /// Returns the monitoring URL: `http://localhost:PORT`.
    pub fn monitor(&self) -> String {
        format!("http://localhost:{}", self.ports.monitor)
    }

    /// Returns the path of the configuration file.
    pub fn config(&self) -> &Path {
        &self.config
    }

    /// Returns the process.
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Returns the process, for pausing, ending or observing it.
    pub fn process_mut(&mut self) -> &mut Process {
        &mut self.process
    }
}

/// Starts a server with an existing configuration file, and waits until it accepts connections.
pub(crate) async fn start_again(config: &Path, lifetime: Lifetime) -> Result<Process, NatsError> {
    let mut process = process(&super::find()?, config, lifetime);
    let earlier_starts = times_listening(process.log());
    process.start()?;
    wait_until_listening(&mut process, earlier_starts).await?;
    Ok(process)
}

/// Returns the process of a server, which is named like its configuration file.
fn process(program: &Path, config: &Path, lifetime: Lifetime) -> Process {
    let name = config.file_stem().unwrap_or_default().to_string_lossy();
    let arguments = vec!["-c".into(), config.into()];
    Process::new(&name, program, arguments, &config.with_extension("log")).with_lifetime(lifetime)
}

/// Waits until the server logs that it accepts connections. A trial connection would not do:
/// another server might answer on the port, and one with `handshake_first` sends no greeting.
async fn wait_until_listening(
    process: &mut Process,
    earlier_starts: usize,
) -> Result<(), ProcessError> {
    let log = process.log().to_owned();
    let listens = async || (times_listening(&log) > earlier_starts).then_some(());
    process.ready(READY_LIMIT, "does not accept connections", listens).await
}

/// Returns the number of servers to which a server has routes. There may be several routes to each.
async fn routed_servers(monitor: SocketAddr) -> Option<usize> {
    let routez: Value = serde_json::from_str(&http::get(monitor, "/routez").await?.body).ok()?;
    let routes = routez.get("routes")?.as_array()?;
    let ids = routes.iter().filter_map(|route| route.get("remote_id")?.as_str());
    Some(ids.filter(|id| !id.is_empty()).collect::<BTreeSet<_>>().len())
}

/// Returns the number of times that a server has begun to listen, by its log.
fn times_listening(log: &Path) -> usize {
    String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).matches(LISTENING).count()
}
