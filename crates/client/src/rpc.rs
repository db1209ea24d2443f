//! Runs an action on nodes and collects their replies.

mod gathered;
mod reversal;

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_wire::{Agent, Collective, Filter, IdError, Identity, RequestId};
use serde_json::{Map, Value, json};
use tokio::time::Instant;

pub(crate) use self::gathered::Gathered;
use self::reversal::is_already_reversed;
use crate::client::{Client, Exchange, ExchangeError, Next, Targets, deadline};
use crate::connection::ConnectionError;
use crate::ddl::AgentDdl;
use crate::discovery::Continue;
use crate::error::one_line;
use crate::job::{NodeResult, State};
use crate::reach::{Guess, RouteWatch, RuleWatch};
use crate::regions::Place;
use crate::request::{Ask, new_request_id};
use crate::results::{Results, RpcReply, Stats, Status};
use crate::text::clean;

/// The maximum number of replies beyond one for each node. It limits the memory that a flood of
/// replies can use.
const SURPLUS_MAX: usize = 10_000;
/// The additional time to wait for replies, for each node that is asked at once.
const PATIENCE_PER_NODE: Duration = Duration::from_millis(2);

/// The message of a node whose reply cannot be read. It has failed, but the statistics count it as silent.
pub(crate) const INVALID_REPLY: &str = "its reply is invalid";

/// A request to run an action.
#[derive(Clone, Debug)]
pub struct Call<'a> {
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
    /// The timeout of a batch.
    pub timeout: Duration,
}

/// The division of nodes into batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batches {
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
    /// They were only named, so the client does not wait for those behind an export rule.
    Named(Guess),
}

/// An event during a request.
#[derive(Debug)]
pub enum Progress<'a> {
    /// A reply was counted.
    Answer(&'a Stats),
    /// Replies may be missing, or a reply was invalid.
    Trouble(&'a str),
}

/// The reason why an action could not be run.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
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

/// Runs an action. Returns the replies when all nodes have answered, the timeout has passed, or the
/// user interrupts the command.
///
/// # Errors
/// Returns [`CallError`] if no node has answered yet. Later errors are only reported to `progress`.
pub async fn call(
    client: &mut Client,
    call: &Call<'_>,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Results, CallError> {
    Ok(call_on(Recipients::Awaited, client, call, progress).await?.results)
}

/// Runs an action like [`call`], with a request id that the caller chose.
///
/// # Errors
/// Returns the same errors as [`call`].
pub async fn call_as(
    client: &mut Client,
    id: RequestId,
    call: &Call<'_>,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Results, CallError> {
    Ok(run(client, id, call, Recipients::Awaited, progress).await?.results)
}

/// Runs an action like [`call`], on nodes that may not have shown their regions.
pub(crate) async fn call_on(
    recipients: Recipients,
    client: &mut Client,
    call: &Call<'_>,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Gathered, CallError> {
    let id = new_request_id(client.signer().version()).map_err(ExchangeError::from)?;
    run(client, id, call, recipients, progress).await
}

async fn run(
    client: &mut Client,
    id: RequestId,
    call: &Call<'_>,
    recipients: Recipients,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Gathered, CallError> {
    let main = client.config.main_collective.clone();
    let ttl = client.config.ttl;
    let nodes = call.nodes.map_or(1, <[Identity]>::len);
    let at_once = call.batches.map_or(nodes, |batches| batches.size.min(nodes));
    let exchange = client.open_for(id, &main, at_once).await?;
    let mut run = Run::new(exchange, call, ttl)?;
    // The nodes of several batches have been pinged before.
    if let Recipients::Named(guess) = recipients
        && call.nodes.is_some()
        && at_once == nodes
    {
        run.rules =
            Some(RuleWatch::new(call.collective, &call.ddl.metadata.name, call.action, guess));
    }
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
///
/// # Errors
/// Returns [`CallError`] if the request cannot be sent.
pub async fn send_only(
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
    for (index, group) in run.groups().into_iter().enumerate() {
        if index > 0 && !run.exchange.pause(pause).await {
            break;
        }
        run.send(group).await?;
        run.exchange.flush().await?;
    }
    Ok(id)
}

struct Run<'a, 'c> {
    exchange: Exchange<'c>,
    call: &'a Call<'a>,
    agent: Agent,
    filter: Filter,
    message: Vec<u8>,
    ttl: Duration,
    /// The time at which the first batch was published.
    started: Option<Instant>,
    results: Results,
    /// The origin of each reply.
    places: Vec<Place>,
    /// The asked nodes that have not replied, among those that share their name. The statistics count names.
    namesakes: BTreeSet<(String, Place)>,
    rules: Option<RuleWatch<'a>>,
}

impl<'a, 'c> Run<'a, 'c> {
    fn new(exchange: Exchange<'c>, call: &'a Call<'a>, ttl: Duration) -> Result<Self, CallError> {
        let agent = Agent::try_from(call.ddl.metadata.name.as_str())?;
        let body = json!({"agent": agent, "action": call.action, "data": call.data});
        let filter = Filter { agent: vec![agent.to_string()], ..Filter::default() };
        let id = exchange.id().to_string();
        let stats = match call.nodes {
            Some(nodes) => Stats::new(id, nodes.iter().map(Identity::as_str)),
            None => Stats::for_service(id),
        };
        let results = Results {
            agent: agent.to_string(),
            action: call.action.to_owned(),
            replies: Vec::new(),
            stats,
        };
        let message = body.to_string().into_bytes();
        Ok(Self {
            exchange,
            call,
            agent,
            filter,
            message,
            ttl,
            started: None,
            results,
            places: Vec::new(),
            namesakes: BTreeSet::new(),
            rules: None,
        })
    }

    /// Returns the batches, in order. A service request has one batch.
    fn groups(&self) -> Vec<Targets<'a>> {
        match (self.call.nodes, self.call.batches) {
            (None, _) => vec![Targets::Service],
            (Some(nodes), None) => vec![Targets::Nodes(nodes)],
            (Some(nodes), Some(batches)) => {
                nodes.chunks(batches.size.max(1)).map(Targets::Nodes).collect()
            }
        }
    }

    async fn all(&mut self, progress: &mut dyn FnMut(Progress<'_>)) -> Result<(), CallError> {
        let pause = self.call.batches.map_or(Duration::ZERO, |batches| batches.pause);
        let Call { collective, ddl, action, .. } = self.call;
        let mut routes = RouteWatch::new(collective, &ddl.metadata.name, action);
        let mut needs_pause = false;
        let groups = self.groups();
        for (index, &group) in groups.iter().enumerate() {
            if self.exchange.has_too_many_failures() {
                groups.iter().skip(index).for_each(|unsent| self.withdraw(*unsent));
                break;
            }
            if std::mem::take(&mut needs_pause) && !self.exchange.pause(pause).await {
                break;
            }
            let routable;
            let group = match group {
                // The discovery has just shown the routes for the first batch. Nodes that are held back
                // from a later one stay askable for the job's next run.
                Targets::Nodes(batch) if index > 0 && self.exchange.is_acting() => {
                    let (client, deferred) = self.exchange.lend_client();
                    routable = routes.routable(batch, client, deferred).await?;
                    routes
                        .take_warnings()
                        .for_each(|warning| progress(Progress::Trouble(&warning)));
                    if routable.is_empty() {
                        continue;
                    }
                    Targets::Nodes(&routable)
                }
                Targets::Nodes(_) | Targets::Broadcast | Targets::Service => group,
            };
            needs_pause = true;
            self.send(group).await?;
            if self.gather(group, progress).await? == Continue::No {
                break;
            }
            // Otherwise this batch would count as silent if the command is killed during the pause.
            self.exchange.save_answers()?;
        }
        Ok(())
    }

    /// Removes the nodes of a batch that is not sent from the statistics, where they would look silent.
    fn withdraw(&mut self, group: Targets<'_>) {
        let Targets::Nodes(nodes) = group else { return };
        let stats = &mut self.results.stats;
        for node in nodes {
            stats.discovered -= usize::from(stats.no_responses.remove(node.as_str()));
        }
    }

    async fn send(&mut self, group: Targets<'_>) -> Result<(), CallError> {
        let ask = Ask {
            collective: self.call.collective,
            agent: &self.agent,
            filter: &self.filter,
            message: &self.message,
            ttl: self.ttl,
        };
        let begin = self.exchange.send(&ask, group).await?;
        self.started.get_or_insert(begin);
        self.results.stats.publish_time += begin.elapsed();
        Ok(())
    }

    /// Collects replies until the batch is complete. Late replies to earlier batches count too.
    async fn gather(
        &mut self,
        mut group: Targets<'_>,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<Continue, CallError> {
        let until = deadline(Instant::now(), self.call.timeout);
        let earlier_namesakes = self.namesakes.len();
        if let Targets::Nodes(nodes) = group {
            let regions = &self.exchange.lend_client().0.regions;
            for node in nodes {
                let places = regions.namesakes(node.as_str());
                self.namesakes.extend(places.map(|place| (node.to_string(), place.clone())));
            }
        }
        while !self.results.stats.is_complete(&mut group)
            || self.namesakes.len() > earlier_namesakes
        {
            let silent = &self.results.stats.no_responses;
            let next = match &mut self.rules {
                Some(rules) => Box::pin(rules.next(&mut self.exchange, silent, until)).await?,
                None => self.exchange.next(until).await?,
            };
            match next {
                Next::Answer { transport, .. } => match transport.reply() {
                    Ok(reply) => {
                        let regions = &self.exchange.lend_client().0.regions;
                        let place = regions.place(transport.sender().unwrap_or_default());
                        self.enter(RpcReply::read(&reply), place, progress);
                    }
                    Err(error) => {
                        let message = INVALID_REPLY.to_owned();
                        let result = NodeResult { state: State::Failed, message };
                        self.exchange.note_reply(transport.sender().unwrap_or_default(), result);
                        let sender = clean(transport.sender().unwrap_or("an unnamed node"));
                        progress(Progress::Trouble(&format!(
                            "invalid reply from {sender}: {error}"
                        )));
                    }
                },
                Next::Trouble(trouble) => progress(Progress::Trouble(&trouble)),
                Next::TimedOut => return Ok(Continue::Yes),
                Next::Stopped => return Ok(Continue::No),
            }
        }
        Ok(Continue::Yes)
    }

    fn enter(&mut self, mut reply: RpcReply, place: Place, progress: &mut dyn FnMut(Progress<'_>)) {
        let Results { stats, replies, .. } = &mut self.results;
        if replies.len() >= stats.discovered.saturating_add(SURPLUS_MAX) {
            let trouble = format!("ignored a reply from {}: too many replies", reply.sender);
            return progress(Progress::Trouble(&trouble));
        }
        // Otherwise a thaw would fail for ever on a node that a person has enabled meanwhile.
        if !reply.status.is_ok()
            && self.exchange.lend_client().0.job.has_origin()
            && is_already_reversed(self.call, &reply)
        {
            reply.status = Status::OK;
        }
        let result = if reply.status.is_ok() {
            State::Done.into()
        } else {
            NodeResult { state: State::Failed, message: reply.reason().to_owned() }
        };
        self.exchange.note_reply(&reply.sender, result);
        stats.count(&reply);
        if !self.namesakes.is_empty() {
            self.namesakes.remove(&(reply.sender.clone(), place.clone()));
        }
        replies.push(reply);
        self.places.push(place);
        progress(Progress::Answer(stats));
    }

    async fn finish(mut self) -> Gathered {
        let elapsed = self.started.map(|started| started.elapsed());
        self.results.stats.request_time = elapsed.unwrap_or_default();
        // The connection may have closed already.
        if let Some(ping) = self.rules.and_then(RuleWatch::into_subscription) {
            self.exchange.lend_client().0.connection.unsubscribe(ping).await.ok();
        }
        self.exchange.close().await.ok();
        Gathered {
            results: self.results,
            places: self.places,
            silent_namesakes: self.namesakes,
            is_followed: false,
        }
    }
}
