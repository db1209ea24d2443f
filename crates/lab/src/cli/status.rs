//! Shows which processes of a lab run.

use std::io;
use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::Serialize;

use crate::manifest::{Manifest, ManifestError, RegionEntry};
use crate::nats;
use crate::node_config::{self, NodeFiles};
use crate::running::{self, Running};

/// The state of a lab's processes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "antiphon.lab.v1")]
pub struct Status {
    /// `antiphon.lab.v1`.
    pub schema: &'static str,
    /// The lab's folder.
    pub dir: PathBuf,
    /// The rows: one for each broker server, one for each gateway, and one for the nodes of each
    /// region.
    pub rows: Vec<StatusRow>,
}

/// The state of a broker server, of a gateway, or of all nodes in a region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct StatusRow {
    /// The region.
    pub region: String,
    /// `broker`, `gateway` or `nodes`.
    #[schemars(extend("enum" = ["broker", "gateway", "nodes"]))]
    pub kind: &'static str,
    /// The broker's URL, the gateway's name, or the number of nodes.
    pub name: String,
    /// The ids of its processes. Empty if it does not run.
    pub pids: Vec<u32>,
    /// The number of nodes that do not run.
    #[serde(skip)]
    pub stopped_nodes: usize,
}

/// The error when the state of a lab cannot be determined.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StatusError {
    /// `lab.json` is missing or invalid.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    /// The processes cannot be listed.
    #[error("cannot list the processes of the lab in {}", dir.display())]
    List {
        /// The lab's folder.
        dir: PathBuf,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
}

/// Returns the state of the processes of the lab in `dir`.
pub fn status(dir: &Path) -> Result<Status, StatusError> {
    let manifest = Manifest::read(dir)?;
    let list = |source| StatusError::List { dir: dir.to_owned(), source };
    let dir = dir.canonicalize().map_err(list)?;
    let running = running::find(&dir).map_err(list)?;
    let regions = manifest.regions.iter();
    let rows = regions.flat_map(|(name, region)| rows(&dir, name, region, &running)).collect();
    Ok(Status { schema: "antiphon.lab.v1", dir, rows })
}

impl Status {
    /// Returns true if all processes run.
    pub fn is_complete(&self) -> bool {
        self.rows.iter().all(|row| !row.pids.is_empty() && row.stopped_nodes == 0)
    }
}

fn rows(dir: &Path, name: &str, region: &RegionEntry, running: &[Running]) -> Vec<StatusRow> {
    let folder = dir.join(name);
    let pids = |uses: &dyn Fn(&Path) -> bool| {
        let serving =
            running.iter().filter(|process| process.configs.iter().any(|config| uses(config)));
        serving.map(|process| process.pid).collect()
    };
    let row = |kind, what: String, uses: &dyn Fn(&Path) -> bool| StatusRow {
        region: name.to_owned(),
        kind,
        name: what,
        pids: pids(uses),
        stopped_nodes: 0,
    };
    let mut rows = Vec::new();
    for (index, url) in region.brokers.iter().enumerate() {
        let config = folder.join(nats::config_name(name, index + 1));
        rows.push(row("broker", url.clone(), &|used| used == config));
    }
    for (gateway, entry) in &region.gateways {
        rows.push(row("gateway", gateway.clone(), &|used| used == entry.config));
    }
    if !region.nodes.is_empty() {
        let nodes = folder.join(node_config::FOLDER);
        let configs = region.nodes.iter().map(|node| NodeFiles::of(&folder, node).config);
        let stopped = configs.filter(|config| !running.iter().any(|process| process.uses(config)));
        rows.push(StatusRow {
            stopped_nodes: stopped.count(),
            ..row("nodes", region.nodes.len().to_string(), &|used| used.starts_with(&nodes))
        });
    }
    rows
}
