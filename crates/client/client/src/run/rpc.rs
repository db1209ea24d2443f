//! Runs an action on nodes and collects their replies.

mod reversal;
mod run;

use std::time::Duration;

use antiphon_wire::{Collective, IdError, Identity, RequestId};
use serde_json::{Map, Value};

use self::run::Run;
use crate::connection::ConnectionError;
use crate::connection::client::{Client, ExchangeError};
use crate::connection::regions::ReplyOrigin;
use crate::gateways::Guess;
use crate::replies::results::{Results, RpcReply, Stats};
use crate::request::ddl::AgentDdl;
use crate::request::new_request_id;
use crate::text::error_line::one_line;

/// The additional time to wait for replies, for each node that is asked at once.
const PATIENCE_PER_NODE: Duration = Duration::from_millis(2);

/// The most nodes from which [`call_in_window`] awaits a reply at once.
const WINDOW_MAX: usize = 250;

/// The message of a node whose reply cannot be read. It has failed, but the statistics count it as silent.
pub(crate) const INVALID_REPLY: &str = "its reply is invalid";

/// A request to run an action.
#[derive(Clone, Debug)]
pub(crate) struct Call<'a> {
    /// The DDL of the agent.
    pub ddl: &'a AgentDdl,
    /// The name of the action.
    pub action: &'a str,
    /// The inputs of the action.
    pub data: Map<String, Value>,
    /// The collective in which the nodes are asked.
    pub collective: &'a Collective,
    /// The nodes to ask. `None` for a service, which any single node may answer.
    pub nodes: Option<&'a [Identity]>,
    /// The division of the nodes into batches. `None` if all nodes are asked at once.
    pub batches: Option<Batches>,
    /// False if only the status of a reply counts, because the user has another rule for its outputs.
    pub(crate) judges_outputs: bool,
    /// True if the command needs the replies for its actual work. The request then waits for room in the
    /// gateways' rate limits, although it changes nothing.
    pub(crate) is_auxiliary: bool,
    /// The timeout of a batch.
    pub timeout: Duration,
}

/// The division of nodes into batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Batches {
    /// The number of nodes in a batch, at least 1.
    pub size: usize,
    /// The pause between two batches.
    pub pause: Duration,
}

/// The treatment of a call's silent nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recipients {
    /// The client waits for all of them.
    Awaited,
    /// They were only named, so the client does not wait for those that are offline or behind an export rule.
    Named(Guess),
    /// The same, for an action that changes nothing and has no timeout of the user's. The client also gives up
    /// on nodes that keep ignoring pings.
    Queried(Guess),
}

/// An event during a request.
#[derive(Debug)]
pub(crate) enum Progress<'a> {
    /// A reply was counted.
    Answer(&'a Stats),
    /// Replies may be missing, or a reply was invalid.
    Trouble(&'a str),
}

/// The reason why an action could not be run.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The request could not be sent, or replies could not be received.
    #[error(transparent)]
    Exchange(#[from] ExchangeError),
    /// The name of the agent is invalid.
    #[error(transparent)]
    Agent(#[from] IdError),
}

impl From<ConnectionError> for CallError {
    fn from(error: ConnectionError) -> Self {
        Self::Exchange(error.into())
    }
}

/// Returns the additional time to wait for replies if `nodes` nodes are asked at once.
pub(crate) fn patience_for(nodes: usize) -> Duration {
    PATIENCE_PER_NODE.saturating_mul(u32::try_from(nodes).unwrap_or(u32::MAX))
}

/// Runs an action like [`call_on`], with a request id that the caller chose.
pub(crate) async fn call_as(
    client: &mut Client,
    id: RequestId,
    call: &Call<'_>,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Results, CallError> {
    run(client, id, call, Recipients::Awaited, progress).await
}

/// Runs an action. Returns the replies when all nodes have answered, the timeout has passed, or the
/// user interrupts the command.
///
/// # Errors
/// Returns [`CallError`] if no node has answered yet. Later errors are only reported to `progress`.
pub(crate) async fn call_on(
    recipients: Recipients,
    client: &mut Client,
    call: &Call<'_>,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Results, CallError> {
    let id = new_request_id(client.signer().version()).map_err(ExchangeError::from)?;
    run(client, id, call, recipients, progress).await
}

/// Runs an action whose replies are too large to keep, on a few hundred nodes at a time, or on as many as its
/// batches have. Passes each reply to `on_reply`, and returns the statistics.
pub(crate) async fn call_in_window(
    client: &mut Client,
    call: &Call<'_>,
    on_reply: &mut dyn FnMut(RpcReply, ReplyOrigin),
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Stats, CallError> {
    let id = new_request_id(client.signer().version()).map_err(ExchangeError::from)?;
    let (main, ttl) = (client.config.main_collective.clone(), client.config.ttl);
    let size_max = call.batches.map_or(WINDOW_MAX, |batches| batches.size);
    let at_once = size_max.min(call.nodes.map_or(0, <[Identity]>::len));
    let mut run = Run::new(client.open_for(id, &main, at_once).await?, call, ttl)?;
    let ended = run.in_window(size_max, on_reply, progress).await;
    let stats = run.finish().await.stats;
    ended.map(|()| stats)
}

async fn run(
    client: &mut Client,
    id: RequestId,
    call: &Call<'_>,
    recipients: Recipients,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Results, CallError> {
    let main = client.config.main_collective.clone();
    let ttl = client.config.ttl;
    let nodes = call.nodes.map_or(1, <[Identity]>::len);
    let at_once = call.batches.map_or(nodes, |batches| batches.size.min(nodes));
    let exchange = client.open_for(id, &main, at_once).await?;
    let mut run = Run::new(exchange, call, ttl)?;
    run.recipients = recipients;
    if let Err(error) = run.all(progress).await {
        // Nodes that have answered have also acted, so their replies must not be lost.
        if run.results.replies.is_empty() {
            return Err(error);
        }
        progress(Progress::Trouble(&one_line(&error)));
    }
    Ok(run.finish().await)
}

/// Publishes a request whose replies go to `reply_to`. Waits for the broker, but not for replies.
/// Returns the request id.
pub(crate) async fn send_only(
    client: &mut Client,
    call: &Call<'_>,
    reply_to: &str,
) -> Result<String, CallError> {
    let main = client.config.main_collective.clone();
    let ttl = client.config.ttl;
    let exchange = client.open(&main, Some(reply_to)).await?;
    let id = exchange.id().to_string();
    let mut run = Run::new(exchange, call, ttl)?;
    let pause = call.batches.map_or(Duration::ZERO, |batches| batches.pause);
    for (index, group) in run.batches().into_iter().enumerate() {
        if index > 0 && !run.exchange.pause(pause).await {
            break;
        }
        run.send(group).await?;
        run.exchange.flush().await?;
    }
    Ok(id)
}
