//! The status file, which holds the node's health in Choria's format (go-choria
//! `statistics/instance.go`).

use std::io;
use std::path::Path;

use serde::Serialize;

use crate::inventory::Unreadable;
use crate::node::Node;
use crate::stats::Counts;

/// The content of the status file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Status {
    /// The node's name.
    pub identity: String,
    /// The number of seconds since the node started.
    pub uptime: u64,
    /// The URL of the broker. Empty without a connection.
    pub connected_server: String,
    /// The time of the last received message, in seconds since 1970. 0 if there was none.
    pub last_message: u64,
    /// Always false, because this node does not support provisioning.
    pub provisioning_mode: bool,
    /// Choria's counters.
    pub stats: Counts,
    /// The numbers of requests without a reply, by reason. Choria's nodes do not report this.
    pub refused: std::collections::BTreeMap<&'static str, u64>,
    /// Facts and classes that could not be read. Choria's nodes do not report this.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unreadable: Vec<Unreadable>,
}

impl Status {
    /// Returns the current state of a node. Reads facts and classes if they changed, which may
    /// block.
    pub(crate) fn of(node: &Node) -> Self {
        let refused = crate::RefusalReason::ALL
            .into_iter()
            .map(|refusal| (refusal.name(), node.stats.refusals(refusal)))
            .filter(|(_, count)| *count > 0);
        Self {
            identity: node.identity().to_owned(),
            uptime: node.clock.now().saturating_sub(node.started).as_secs(),
            connected_server: node.connected_server(),
            last_message: node.stats.last_message(),
            provisioning_mode: false,
            stats: node.stats.counts(),
            refused: refused.collect(),
            unreadable: node.inventory_now().unreadable.to_vec(),
        }
    }

    /// Writes the file in one step, so that readers never see half of it.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        antiphon_text::replace_file(path, &serde_json::to_vec(self)?)
    }
}
