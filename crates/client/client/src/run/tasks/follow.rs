//! Follows a task: asks nodes for its state until it has ended.

use std::collections::BTreeMap;
use std::time::Duration;

use antiphon_wire::{Collective, Identity};

use super::ask::{ask, status};
use super::outcome::{Outcome, State};
use super::polls::poll;
use super::run::{Event, TaskError};
use super::{AGENT, TaskId};
use crate::connection::client::Client;
use crate::request::ddl::find;
use crate::run::rpc::{Call, Progress, Recipients, call_on, patience_for};
use crate::run::rpcutil::Rpcutil;

/// Follows a run that the same caller started. Returns when all nodes have finished, the timeout
/// has passed, or the user interrupts the command. The result contains one outcome for each node.
/// Tasks that continue are [`State::Running`].
pub(crate) async fn follow(
    client: &mut Client,
    id: &TaskId,
    collective: &Collective,
    nodes: &[Identity],
    timeout: Option<Duration>,
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<Vec<Outcome>, TaskError> {
    let mut outcomes = Box::pin(poll(client, id, collective, nodes, timeout, progress)).await?;
    explain_silence(client, collective, &mut outcomes, progress).await?;
    Ok(outcomes)
}

/// Asks nodes once for the state of a run. A node that does not answer is [`State::Silent`].
pub(crate) async fn look(
    client: &mut Client,
    id: &TaskId,
    collective: &Collective,
    nodes: &[Identity],
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<Vec<Outcome>, TaskError> {
    look_at(Recipients::Awaited, client, id, collective, nodes, progress).await
}

/// Does the same as [`look`], on nodes that may only have been named.
pub(crate) async fn look_at(
    recipients: Recipients,
    client: &mut Client,
    id: &TaskId,
    collective: &Collective,
    nodes: &[Identity],
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<Vec<Outcome>, TaskError> {
    let ddl = find(AGENT, &[])?;
    let (action, data) = status(id);
    // Nodes have as long as the DDL allows, because Choria starts Ruby for each request.
    let timeout = ddl.timeout() + patience_for(nodes.len());
    let request = Call {
        ddl: &ddl,
        action,
        data,
        collective,
        nodes: Some(nodes),
        batches: None,
        judges_outputs: true,
        is_auxiliary: true,
        timeout,
    };
    let mut trouble = |event: Progress<'_>| {
        if let Progress::Trouble(trouble) = event {
            progress(Event::Trouble(trouble));
        }
    };
    let replies = call_on(recipients, client, &request, &mut trouble).await?.replies;
    let replies: BTreeMap<_, _> =
        replies.iter().map(|reply| (reply.sender.as_str(), reply)).collect();
    let mut outcomes = BTreeMap::new();
    for node in nodes {
        let outcome = match replies.get(node.as_str()) {
            Some(reply) => Outcome::read(node.clone(), reply),
            None => Outcome::silent(node.clone()),
        };
        if outcome.state.is_over() {
            progress(Event::Ended(&outcome));
        }
        outcomes.insert(node, outcome);
    }
    Ok(outcomes.into_values().collect())
}

/// Looks for a reason why nodes are silent. If a silent node answers a ping, its reply probably
/// cannot be delivered, because the output of the task is too large.
async fn explain_silence(
    client: &mut Client,
    collective: &Collective,
    outcomes: &mut [Outcome],
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<(), TaskError> {
    let silent = outcomes
        .iter_mut()
        .filter(|outcome| outcome.state == State::Silent && !outcome.is_unreported());
    let mut silent: BTreeMap<_, _> =
        silent.map(|outcome| (outcome.node.clone(), outcome)).collect();
    if silent.is_empty() || client.stop.is_cancelled() {
        return Ok(());
    }
    let nodes: Vec<_> = silent.keys().cloned().collect();
    let rpcutil = Rpcutil::new()?;
    let ping = rpcutil.ping(client, collective, &nodes);
    for reply in ask(client, &ping, None, progress).await?.replies {
        let node = Identity::try_from(reply.sender).ok();
        if let Some(outcome) = node.and_then(|node| silent.remove(&node)) {
            outcome.reason =
                "answers pings, but not this request: the output of the task may be too large for a message"
                    .to_owned();
        }
    }
    Ok(())
}
