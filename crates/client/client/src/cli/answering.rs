//! Pings nodes by their names.

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_reach::RequestKind;
use antiphon_wire::{Collective, Identity};

use super::{CommandError, progress::call_with_bar};
use crate::cli::judgement::Purpose;
use crate::cli::session::Session;
use crate::connection::client::{Client, ExchangeError, Targets};
use crate::discovery::{Continue, Pong, ping_until_quiet};
use crate::run::rpcutil::Rpcutil;

/// Limit on the time beyond the timeout in which [`alive`] listens while answers keep arriving.
const OVERTIME_MAX: Duration = Duration::from_secs(30);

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

/// Notes that the client's last request was only a ping, so that no warning claims that it may still run.
pub(super) fn mark_harmless(client: &mut Client) {
    if let Some(ping) = &mut client.last_sent {
        ping.kind = RequestKind::Discovery;
    }
}

/// Returns those of the nodes that answer a discovery without a filter. Unlike [`answering`], this needs
/// no right to call an agent.
pub(super) async fn alive(
    nodes: &[Identity],
    Purpose { collective, timeout, .. }: Purpose<'_>,
    client: &mut Client,
) -> Result<Vec<Identity>, ExchangeError> {
    if nodes.is_empty() {
        return Ok(Vec::new());
    }
    let mut awaited: BTreeSet<_> = nodes.iter().cloned().collect();
    let mut alive = Vec::new();
    let mut add = |pong| {
        if let Pong::Answer { sender, .. } = pong {
            alive.extend(awaited.take(sender.as_str()));
        }
        if awaited.is_empty() { Continue::No } else { Continue::Yes }
    };
    let patience = (timeout, timeout.saturating_add(OVERTIME_MAX));
    ping_until_quiet(client, collective, Targets::Nodes(nodes), patience, &mut add).await?;
    Ok(alive)
}
