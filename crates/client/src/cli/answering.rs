//! Pings nodes that were only listed.

use std::collections::BTreeSet;

use antiphon_wire::{Collective, Identity};

use super::{CommandError, progress::call_with_bar};
use crate::cli::session::Session;
use crate::rpcutil::Rpcutil;

/// Pings nodes. Returns those that answer, and the others. The answers also show the regions of the
/// nodes.
pub(super) async fn answering(
    nodes: Vec<Identity>,
    collective: &Collective,
    session: &mut Session<'_>,
) -> Result<(Vec<Identity>, Vec<Identity>), CommandError> {
    if nodes.is_empty() {
        return Ok((nodes, Vec::new()));
    }
    let rpcutil = Rpcutil::new()?;
    let ping = rpcutil.ping(session.client, collective, &nodes);
    let replies = call_with_bar(session.client, &ping, false, session.console).await?.replies;
    let answered: BTreeSet<_> = replies.iter().map(|reply| reply.sender.as_str()).collect();
    Ok(nodes.into_iter().partition(|node| answered.contains(node.as_str())))
}
