//! The processes of one region.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::keys::Keys;
use crate::http;
use crate::manifest::{GatewayEntry, RegionEntry};
use crate::nats::{Cluster, Server};
use crate::pki::Pki;
use crate::process::{Process, ProcessError};

/// Longest time until a gateway is ready. Ten seconds are normal for a gateway that finds no other
/// region.
const GATEWAY_LIMIT: Duration = Duration::from_secs(60);
/// Longest time until all nodes of a process are connected.
const NODES_LIMIT: Duration = Duration::from_secs(60);

/// A region with its broker, gateways and nodes.
pub struct Region {
    pub(super) name: String,
    pub(super) keys: Arc<Keys>,
    pub(super) broker: Cluster,
    pub(super) gateways: Vec<Gateway>,
    pub(super) nodes: Vec<Nodes>,
}

/// The process of a gateway, with its addresses and files.
#[derive(Debug)]
pub struct Gateway {
    pub(super) name: String,
    pub(super) config: PathBuf,
    pub(super) socket: PathBuf,
    pub(super) http: SocketAddr,
    pub(super) link: SocketAddr,
    pub(super) process: Process,
}

/// Several nodes in one process. Each has its own identity and connection.
#[derive(Debug)]
pub struct Nodes {
    pub(super) identities: Vec<String>,
    /// The status files, one for each node, in the same order.
    pub(super) status_files: Vec<PathBuf>,
    pub(super) process: Process,
}

impl Region {
    /// Returns the name of the region.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the CA of this region's broker, gateways, nodes and callers, for issuing more
    /// certificates.
    pub fn pki(&self) -> &Pki {
        &self.keys.pki
    }

    /// Returns the broker.
    pub fn broker(&self) -> &Cluster {
        &self.broker
    }

    /// Returns the broker, for ending and starting its servers.
    pub fn broker_mut(&mut self) -> &mut Cluster {
        &mut self.broker
    }

    /// Returns the gateways, in order.
    pub fn gateways(&self) -> &[Gateway] {
        &self.gateways
    }

    /// Returns the gateways, for ending and starting them.
    pub fn gateways_mut(&mut self) -> &mut [Gateway] {
        &mut self.gateways
    }

    /// Returns the nodes, grouped by process.
    pub fn nodes(&self) -> &[Nodes] {
        &self.nodes
    }

    /// Returns the nodes, for ending and starting their processes.
    pub fn nodes_mut(&mut self) -> &mut [Nodes] {
        &mut self.nodes
    }

    pub(super) fn entry(&self) -> RegionEntry {
        let pid = |server: &Server| server.process().pid().unwrap_or(0);
        let gateways = self.gateways.iter().map(|gateway| (gateway.name.clone(), gateway.entry()));
        RegionEntry {
            brokers: self.broker.urls(),
            broker_pids: self.broker.servers().iter().map(pid).collect(),
            monitors: self.broker.monitors(),
            gateways: gateways.collect(),
            nodes: self.nodes.iter().flat_map(|nodes| nodes.identities.clone()).collect(),
            pki: Some(self.keys.pki_files()),
            client: Some(self.keys.client_files()),
        }
    }

    pub(crate) fn release(&mut self) {
        let brokers = self.broker.servers_mut().iter_mut().map(Server::process_mut);
        let gateways = self.gateways.iter_mut().map(|gateway| &mut gateway.process);
        let nodes = self.nodes.iter_mut().map(|nodes| &mut nodes.process);
        for process in brokers.chain(gateways).chain(nodes) {
            // `lab.json` contains the process ids.
            process.release();
        }
    }
}

impl Gateway {
    /// Starts the gateway again and waits until it is ready. Does not start it if it is running.
    pub async fn start(&mut self) -> Result<(), ProcessError> {
        self.process.start()?;
        self.ready().await
    }

    /// Waits until `/readyz` answers with status 200.
    pub async fn ready(&mut self) -> Result<(), ProcessError> {
        wait_for_gateway(&mut self.process, self.http).await
    }

    /// Returns the name of the gateway.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the path of the configuration file.
    pub fn config(&self) -> &Path {
        &self.config
    }

    /// Returns the address of the admin API for the option `--admin`: `unix:PATH`.
    pub fn admin(&self) -> String {
        format!("unix:{}", self.socket.display())
    }

    /// Returns the address that serves `/metrics`, `/healthz` and `/readyz`.
    pub fn http(&self) -> SocketAddr {
        self.http
    }

    /// Returns the address on which the gateway accepts links. Relays forward to it.
    pub fn link(&self) -> SocketAddr {
        self.link
    }

    /// Returns the process.
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Returns the process, for pausing, ending or observing it.
    pub fn process_mut(&mut self) -> &mut Process {
        &mut self.process
    }

    fn entry(&self) -> GatewayEntry {
        GatewayEntry {
            config: self.config.clone(),
            admin: self.admin(),
            http: self.http,
            link: format!("localhost:{}", self.link.port()),
            pid: self.process.pid().unwrap_or(0),
        }
    }
}

/// Waits until the gateway's `/readyz` at this address answers with status 200.
pub(super) async fn wait_for_gateway(
    process: &mut Process,
    address: SocketAddr,
) -> Result<(), ProcessError> {
    let ready = async || {
        let answer = http::get(address, "/readyz").await?;
        (answer.status == 200).then_some(())
    };
    process.ready(GATEWAY_LIMIT, "is not ready", ready).await
}

impl Nodes {
    /// Starts the nodes again and waits until they are connected. Does not start them if they are
    /// running.
    pub async fn start(&mut self) -> Result<(), ProcessError> {
        if !self.process.is_running() {
            // The files of the earlier process would show the nodes as connected.
            for file in &self.status_files {
                fs::remove_file(file).ok();
            }
            self.process.start()?;
        }
        self.ready().await
    }

    /// Waits until all nodes are connected. Each node creates its status file when it connects.
    pub async fn ready(&mut self) -> Result<(), ProcessError> {
        let files = &self.status_files;
        let connected = async || files.iter().all(|file| file.exists()).then_some(());
        self.process.ready(NODES_LIMIT, "has nodes that are not connected", connected).await
    }

    /// Returns the identities of the nodes.
    pub fn identities(&self) -> &[String] {
        &self.identities
    }

    /// Returns the process of the nodes.
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Returns the process of the nodes, for pausing, ending or observing it.
    pub fn process_mut(&mut self) -> &mut Process {
        &mut self.process
    }
}
