//! The leaf connections of a server, and whether nodes may be connected at their other ends.

use super::{
    documents::{Leaf, Leafz},
    http::Client,
};

/// The most subscriptions of a leaf connection for which its subjects are read. A connection for
/// JetStream has a few dozen. One with more is assumed to have nodes.
const READ_MAX: u64 = 1000;

/// Reads the leaf connections of a server. Their subjects are included if no connection has more
/// than [`READ_MAX`], or if a server did not report its name.
pub(super) async fn read_leaves(client: &mut Client) -> Result<Vec<Leaf>, String> {
    let leaves = client.get::<Leafz>("/leafz").await?.leafs;
    let are_few = leaves.iter().all(|leaf| leaf.subscriptions <= READ_MAX);
    if are_few || leaves.iter().any(|leaf| leaf.name.is_empty()) {
        return Ok(client.get::<Leafz>("/leafz?subs=1").await?.leafs);
    }
    Ok(leaves)
}

impl Leaf {
    /// Returns false if no node is connected at the other end, for example because the connection
    /// only mirrors streams.
    pub(super) fn may_have_nodes(&self) -> bool {
        let subjects = &self.subscriptions_list;
        let is_read = !subjects.is_empty() || self.subscriptions == 0;
        !is_read || subjects.iter().any(|subject| is_of_node(subject))
    }
}

/// Returns true for a subject that a node subscribes to. Gateways use wildcards, which servers list
/// even if the leaf connection denies all subjects that they match.
fn is_of_node(subject: &str) -> bool {
    let kind = subject.split('.').nth(1);
    matches!(kind, Some("node" | "broadcast")) && !subject.contains(['*', '>'])
}
