//! The settings of a lab.

use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;

use super::UpError;
use crate::manifest::Manifest;
use crate::pki::KeyCache;
use crate::process::Lifetime;

/// A function that checks whether all gateways see each other. Its error names what is missing, for
/// the message after a timeout.
pub type ReadyCheck =
    Box<dyn Fn(Manifest) -> Pin<Box<dyn Future<Output = Result<(), String>> + Send>> + Send + Sync>;

/// The settings of a lab.
pub struct Options {
    /// The folder for the lab's files. It is created if it is missing.
    pub dir: PathBuf,
    /// The path of the `antiphon` binary.
    pub program: PathBuf,
    /// Number of regions, from 1 to [`Options::REGIONS_MAX`].
    pub regions: usize,
    /// Number of gateways in each region.
    pub gateways: usize,
    /// Number of nodes with protocol v1 in each region, at most [`Options::NODES_MAX`].
    pub nodes: usize,
    /// Number of nodes with protocol v2 in each region, with the same maximum. Their numbers follow
    /// those of the v1 nodes.
    pub v2_nodes: usize,
    /// True if the last node of each region has a process of its own, so that it can be stopped alone.
    pub last_node_apart: bool,
    /// True if each node keeps an audit log of the calls that it runs.
    pub node_audit: bool,
    /// Number of servers in each region's broker, at least one.
    pub brokers: usize,
    /// True if each region has its own CA and issuer, which the nodes of other regions do not
    /// trust. The gateways then vouch for callers from other regions.
    pub own_cas: bool,
    /// True if the gateways name all regions, as those of an installation do. A region is then missing
    /// even after an orderly stop.
    pub names_regions: bool,
    /// The keys of other labs, which this one uses too. Its CAs are new in any case, so that labs do
    /// not trust each other.
    pub key_cache: Option<&'static KeyCache>,
    /// The connections that pass through relays.
    pub relayed: Relayed,
    /// Settings that are merged into the configuration of every gateway.
    pub gateway_settings: toml::Table,
    /// Number of bytes that may wait in a broker for one client. `None` means 64 MiB.
    pub broker_pending: Option<u64>,
    /// A function that returns additional lines for the configuration of a region's servers.
    pub broker_extra: fn(&str) -> String,
    /// A check that is repeated until it succeeds, after all processes are ready. `None` means no
    /// check.
    pub ready: Option<ReadyCheck>,
    /// Lifetime of the processes.
    pub lifetime: Lifetime,
}

/// Returns [`Options::gateway_settings`] that give all links of the first three regions the same cost,
/// so that the route with the fewest links wins. Measured round trips on one machine are only noise,
/// and can make a path through a sibling cheaper than the direct link for as long as the lab runs.
#[must_use]
pub fn even_costs() -> toml::Table {
    toml::toml! { link = { costs = { eu = 10, us = 10, ap = 10 } } }
}

/// The connections that pass through relays, which can delay, hold or cut them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Relayed {
    /// No connections.
    #[default]
    Nothing,
    /// Links. Each ordered pair of gateways has a relay.
    Links,
    /// Links, and the gateways' connections to their broker. Each broker server has a relay.
    LinksAndBrokers,
}

impl Options {
    /// Most regions. More regions would need more ports than the lab can use.
    pub const REGIONS_MAX: usize = 100;
    /// Most gateways in each region. More gateways would need more ports than the lab can use.
    pub const GATEWAYS_MAX: usize = 20;
    /// Most nodes in each region. Creating certificates for more nodes would take minutes.
    pub const NODES_MAX: usize = 2000;
    /// Most broker servers in each region. More servers would need more ports than the lab can use.
    pub const BROKERS_MAX: usize = 20;

    /// Returns settings for three regions, each with two gateways, ten nodes and one broker server.
    /// All processes end when the lab is dropped.
    pub fn new(dir: &Path, program: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            program: program.to_owned(),
            regions: 3,
            gateways: 2,
            nodes: 10,
            v2_nodes: 0,
            last_node_apart: false,
            node_audit: false,
            brokers: 1,
            own_cas: false,
            names_regions: true,
            key_cache: None,
            relayed: Relayed::Nothing,
            gateway_settings: toml::Table::new(),
            broker_pending: None,
            broker_extra: |_| String::new(),
            ready: None,
            lifetime: Lifetime::Owned,
        }
    }

    /// Returns the number of nodes in each region, with both protocols.
    pub(super) fn all_nodes(&self) -> usize {
        self.nodes + self.v2_nodes
    }

    pub(super) fn check(&self) -> Result<(), UpError> {
        let bounds = [
            ("regions", self.regions, 1, Self::REGIONS_MAX),
            ("gateways", self.gateways, 0, Self::GATEWAYS_MAX),
            ("nodes", self.nodes, 0, Self::NODES_MAX),
            ("v2 nodes", self.v2_nodes, 0, Self::NODES_MAX),
            ("brokers", self.brokers, 1, Self::BROKERS_MAX),
        ];
        for (what, value, least, most) in bounds {
            if !(least..=most).contains(&value) {
                return Err(UpError::Number { what, value, least, most });
            }
        }
        Ok(())
    }
}
