//! Follows a task: asks nodes for its state until it has ended.

use std::collections::BTreeMap;
use std::time::Duration;

use antiphon_wire::{Collective, Identity};
use tokio::time::Instant;

use super::ask::{ask, status};
use super::outcome::{Outcome, State};
use super::run::{Event, TaskError};
use super::{AGENT, TaskId};
use crate::client::{Client, ExchangeError, deadline};
use crate::connection::ConnectionError;
use crate::ddl::find;
use crate::error::one_line;
use crate::results::RpcReply;
use crate::rpc::{Call, CallError, patience_for};
use crate::rpcutil::Rpcutil;

/// The pause before nodes are asked for the first time. Each pause is 1.5 times as long as the one
/// before.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// The least time that nodes have to report a state, even if the timeout of the run is near.
const PATIENCE_MIN: Duration = Duration::from_secs(10);
/// The number of requests without a reported state after which a node counts as silent.
const SILENT_AFTER: u8 = 3;
/// The number of rounds without a broker after which the client gives up. This takes more than five
/// minutes.
const ROUNDS_WITHOUT_BROKER: u8 = 20;

/// Follows a run that the same caller started. Returns when all nodes have finished, the timeout
/// has passed, or the user interrupts the command. The result contains one outcome for each node.
/// Tasks that continue are [`State::Running`].
///
/// # Errors
/// Returns [`TaskError`] if the nodes could not be asked at all.
pub async fn follow(
    client: &mut Client,
    id: &TaskId,
    collective: &Collective,
    nodes: &[Identity],
    timeout: Option<Duration>,
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<Vec<Outcome>, TaskError> {
    let end = timeout.map(|timeout| deadline(Instant::now(), timeout));
    let mut watch = Watch::new(nodes);
    let mut pause = PAUSE_MIN;
    let mut lost = 0;
    while !watch.open.is_empty() {
        if !wait(client, pause, end).await {
            break;
        }
        pause = (pause + pause / 2).min(PAUSE_MAX);
        let patience = watch.patience(end);
        match states(client, id, collective, &watch.open, patience, progress).await {
            Ok(replies) => {
                lost = 0;
                watch.enter(&replies, progress);
            }
            // Tasks continue without a broker, and the adapter reconnects.
            Err(error) if is_passing(&error) && lost < ROUNDS_WITHOUT_BROKER => {
                lost += 1;
                progress(Event::Trouble(&one_line(&error)));
            }
            Err(error) => return Err(error),
        }
    }
    let mut outcomes = watch.finish();
    explain_silence(client, collective, &mut outcomes, progress).await?;
    Ok(outcomes)
}

/// Asks nodes once for the state of a run. A node that does not answer is [`State::Silent`].
///
/// # Errors
/// Returns [`TaskError`] if the nodes could not be asked at all.
pub async fn look(
    client: &mut Client,
    id: &TaskId,
    collective: &Collective,
    nodes: &[Identity],
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<Vec<Outcome>, TaskError> {
    let replies = states(client, id, collective, nodes, Duration::MAX, progress).await?;
    let mut watch = Watch::new(nodes);
    watch.rounds_max = 1;
    watch.enter(&replies, progress);
    Ok(watch.finish())
}

/// The state of the nodes that are followed.
struct Watch {
    /// The nodes that have not finished, in order.
    open: Vec<Identity>,
    /// The last reported outcome of each node.
    known: BTreeMap<Identity, Outcome>,
    /// The number of consecutive requests for which a node has not reported a state.
    silent: BTreeMap<Identity, u8>,
    /// The number of such requests after which a node counts as silent.
    rounds_max: u8,
}

impl Watch {
    fn new(nodes: &[Identity]) -> Self {
        let (known, silent) = Default::default();
        Self { open: nodes.to_vec(), known, silent, rounds_max: SILENT_AFTER }
    }

    /// Returns the time that the next round may take, if the run has its timeout at `end`.
    fn patience(&self, end: Option<Instant>) -> Duration {
        let Some(end) = end else { return Duration::MAX };
        let left = end.saturating_duration_since(Instant::now());
        // A round waits for its slowest node. One that is down must leave time to ask the others again.
        let may_delay_others =
            self.open.len() > 1 && self.open.iter().any(|node| !self.silent.contains_key(node));
        if may_delay_others { left / 2 } else { left }.max(PATIENCE_MIN)
    }

    /// Processes the replies of one round. A node that has reported no state is asked again a few times,
    /// because the cause may pass.
    fn enter(&mut self, replies: &[RpcReply], progress: &mut dyn FnMut(Event<'_>)) {
        let mut replies: BTreeMap<_, _> =
            replies.iter().map(|reply| (reply.sender.as_str(), reply)).collect();
        for node in std::mem::take(&mut self.open) {
            let outcome = match replies.remove(node.as_str()) {
                Some(reply) => Outcome::read(node.clone(), reply),
                None => Outcome::bare(node.clone(), State::Silent, "no answer".to_owned()),
            };
            if outcome.state != State::Silent {
                self.silent.remove(&node);
            } else if !self.count_silence(&node) {
                // If the timeout passes first, the user still sees the node's message.
                if outcome.is_unreported() {
                    self.known.insert(node.clone(), outcome);
                }
                self.open.push(node);
                continue;
            }
            match outcome.state.is_over() {
                true => progress(Event::Ended(&outcome)),
                false => self.open.push(node.clone()),
            }
            self.known.insert(node, outcome);
        }
    }

    /// Counts a silent round of a node. Returns true if it has been silent too often.
    fn count_silence(&mut self, node: &Identity) -> bool {
        let rounds = self.silent.entry(node.clone()).or_default();
        *rounds += 1;
        *rounds >= self.rounds_max
    }

    fn finish(mut self) -> Vec<Outcome> {
        for node in self.open {
            let running =
                |node: &Identity| Outcome::bare(node.clone(), State::Running, String::new());
            self.known.entry(node.clone()).or_insert_with(|| running(&node));
        }
        self.known.into_values().collect()
    }
}

/// Waits until the next round. Returns false if there will be no other round.
async fn wait(client: &Client, pause: Duration, end: Option<Instant>) -> bool {
    let next = Instant::now() + pause;
    let until = end.map_or(next, |end| end.min(next));
    tokio::select! {
        biased;
        () = client.stop.cancelled() => false,
        () = tokio::time::sleep_until(until) => end.is_none_or(|end| end > next),
    }
}

/// Asks nodes for the state of a run. They have as long as the DDL allows, because Choria starts Ruby for
/// each request, but at most `patience`.
async fn states(
    client: &mut Client,
    id: &TaskId,
    collective: &Collective,
    nodes: &[Identity],
    patience: Duration,
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<Vec<RpcReply>, TaskError> {
    let ddl = find(AGENT, &[])?;
    let (action, data) = status(id);
    let timeout = patience.min(ddl.timeout()) + patience_for(nodes.len());
    let (nodes, batches) = (Some(nodes), None);
    let request = Call { ddl: &ddl, action, data, collective, nodes, batches, timeout };
    Ok(ask(client, &request, None, progress).await?.replies)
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

/// Returns true if the error is temporary, because the broker may come back.
fn is_passing(error: &TaskError) -> bool {
    let TaskError::Call(CallError::Exchange(ExchangeError::Connection(error))) = error else {
        return false;
    };
    matches!(error, ConnectionError::Unreachable { .. } | ConnectionError::Refused { .. })
}
