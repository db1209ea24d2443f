//! Finds names that several machines answer to. A request for such a name reaches all of them, so a
//! rollout cannot change one after the other.

use std::collections::BTreeSet;

use antiphon_wire::{Collective, Identity};

use crate::cli::session::Session;
use crate::connection::client::{ExchangeError, Targets};
use crate::discovery::{Continue, Pong, ping_until_quiet};

/// Pings nodes by name, and returns those that answer more than once. Listens for the whole time of
/// a discovery, because the second machine may be in the most distant region.
pub(super) async fn answering_twice(
    nodes: &[Identity],
    collective: &Collective,
    session: &mut Session<'_>,
) -> Result<Vec<Identity>, ExchangeError> {
    if nodes.is_empty() {
        return Ok(Vec::new());
    }
    let mut unheard: BTreeSet<&str> = nodes.iter().map(Identity::as_str).collect();
    let (asked, mut twice) = (unheard.clone(), BTreeSet::new());
    let mut heard = |pong| {
        match pong {
            Pong::Answer { sender, .. } if !unheard.remove(sender.as_str()) => {
                twice.extend(asked.get(sender.as_str()).copied());
            }
            Pong::Answer { .. } => {}
            Pong::Trouble(trouble) => session.console.warn(&trouble),
        }
        Continue::Yes
    };
    let time = session.client.config.discovery_timeout;
    ping_until_quiet(session.client, collective, Targets::Nodes(nodes), (time, time), &mut heard)
        .await?;
    Ok(nodes.iter().filter(|node| twice.contains(node.as_str())).cloned().collect())
}
