//! Sends the batches of a call, and collects their replies.

mod rate;

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_playbook::ActionRules;
use antiphon_wire::{Agent, Filter, Identity};
use serde_json::json;
use tokio::time::Instant;

use super::reversal::is_already_reversed;
use super::{Call, CallError, INVALID_REPLY, Progress, Recipients, patience_for};
use crate::connection::client::{Exchange, Next, Targets, deadline};
use crate::connection::regions::ReplyOrigin;
use crate::discovery::Continue;
use crate::gateways::{RateWatch, RouteWatch, SilenceWatch, Survey};
use crate::job::{NodeResult, Remark, State};
use crate::replies::last_lines::LastLines;
use crate::replies::results::{Results, RpcReply, Stats, Status};
use crate::request::Ask;
use crate::request::ddl::changes_nothing;
use crate::text::clean;

/// The maximum number of replies beyond one for each node. It limits the memory that a flood of
/// replies can use.
const SURPLUS_MAX: usize = 10_000;

/// One call, from its first batch to its last reply.
pub(super) struct Run<'a, 'c> {
    pub(super) exchange: Exchange<'c>,
    call: &'a Call<'a>,
    agent: Agent,
    filter: Filter,
    message: Vec<u8>,
    ttl: Duration,
    /// The time at which the first batch was published.
    started: Option<Instant>,
    pub(super) results: Results,
    pub(super) recipients: Recipients,
    /// The names in the current batch from which a reply is missing, unless all recipients are awaited.
    silent: BTreeSet<String>,
    /// The search for all nodes that an earlier batch has made.
    survey: Option<Survey>,
    rate: RateWatch,
    /// The nodes that were last sent the request, until the gateways are asked about them.
    last_group: Vec<Identity>,
}

impl<'a, 'c> Run<'a, 'c> {
    pub(super) fn new(
        exchange: Exchange<'c>,
        call: &'a Call<'a>,
        ttl: Duration,
    ) -> Result<Self, CallError> {
        let agent = Agent::try_from(call.ddl.metadata.name.as_str())?;
        let body = json!({"agent": agent, "action": call.action, "data": call.data});
        let filter = Filter { agent: vec![agent.to_string()], ..Filter::default() };
        let id = exchange.id().to_string();
        let mut stats = match call.nodes {
            Some(nodes) => Stats::new(id, nodes.iter().map(Identity::as_str)),
            None => Stats::for_service(id),
        };
        stats.not_asked.clone_from(&stats.no_responses);
        let results = Results {
            judges_outputs: call.judges_outputs,
            ..Results::new(agent.to_string(), call.action.to_owned(), stats)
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
            recipients: Recipients::Awaited,
            silent: BTreeSet::new(),
            survey: None,
            rate: RateWatch::default(),
            last_group: Vec::new(),
        })
    }

    /// Returns the batches, in order. A service request has one batch.
    pub(super) fn groups(&self) -> Vec<Targets<'a>> {
        match (self.call.nodes, self.call.batches) {
            (None, _) => vec![Targets::Service],
            (Some(nodes), None) => vec![Targets::Nodes(nodes)],
            (Some(nodes), Some(batches)) => {
                nodes.chunks(batches.size.max(1)).map(Targets::Nodes).collect()
            }
        }
    }

    pub(super) async fn all(
        &mut self,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<(), CallError> {
        let pause = self.call.batches.map_or(Duration::ZERO, |batches| batches.pause);
        let Call { collective, ddl, action, .. } = self.call;
        let mut routes = RouteWatch::new(collective, &ddl.metadata.name, action);
        let may_change = !changes_nothing(&ddl.metadata.name, action);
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
            let mut sent = Vec::new();
            let mut sending = Ok(());
            let group = match group {
                // A query that a rate limit has refused can simply be repeated, so it is sent at once.
                Targets::Nodes(batch)
                    if self.exchange.is_acting() && may_change && !batch.is_empty() =>
                {
                    sending = Box::pin(self.send_in_groups(batch, &mut sent, progress)).await;
                    // If only a later group has failed, the earlier ones have acted, and their replies are needed.
                    if sent.is_empty() && sending.is_err() {
                        return sending;
                    }
                    Targets::Nodes(&sent)
                }
                Targets::Nodes(_) | Targets::Broadcast | Targets::Service => {
                    self.send(group).await?;
                    group
                }
            };
            let mut watch = self.watch(group);
            let gathered = self.gather(group, watch.as_mut(), progress).await;
            if let Some(mut watch) = watch {
                self.survey = watch.survey.take();
                watch.close(&mut self.exchange).await;
            }
            sending?;
            if gathered? == Continue::No {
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

    pub(super) async fn send(&mut self, group: Targets<'_>) -> Result<(), CallError> {
        let ask = Ask {
            collective: self.call.collective,
            agent: &self.agent,
            filter: &self.filter,
            message: &self.message,
            ttl: self.ttl,
        };
        let messages = |exchange: &mut Exchange<'_>| {
            exchange.lend_client().0.last_sent.as_ref().map(|sent| sent.messages)
        };
        let earlier = messages(&mut self.exchange);
        let begin = self.exchange.send(&ask, group).await;
        // An error may follow the first messages, and an interrupt may prevent all without an error.
        if let Targets::Nodes(nodes) = group
            && messages(&mut self.exchange) != earlier
        {
            for node in nodes {
                self.results.stats.not_asked.remove(node.as_str());
            }
        }
        let begin = begin?;
        self.started.get_or_insert(begin);
        self.results.stats.publish_time += begin.elapsed();
        Ok(())
    }

    /// Returns the watch for a batch whose nodes were only named, and so may be unable to reply.
    fn watch(&mut self, group: Targets<'_>) -> Option<SilenceWatch<'a>> {
        let Targets::Nodes(nodes) = group else { return None };
        let (Recipients::Named(guess) | Recipients::Queried(guess)) = self.recipients else {
            return None;
        };
        self.silent = nodes.iter().map(Identity::to_string).collect();
        let Call { collective, ddl, action, .. } = self.call;
        let action = (ddl.metadata.name.as_str(), *action);
        let mut watch = SilenceWatch::new(collective, action, guess, patience_for(nodes.len()));
        watch.survey = self.survey.take();
        watch.is_impatient = matches!(self.recipients, Recipients::Queried(_));
        Some(watch)
    }

    /// Collects replies until the batch is complete. Late replies to earlier batches count too.
    async fn gather(
        &mut self,
        mut group: Targets<'_>,
        mut watch: Option<&mut SilenceWatch<'a>>,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<Continue, CallError> {
        let until = deadline(Instant::now(), self.call.timeout);
        let earlier_namesakes = self.results.silent_namesakes.len();
        if let Targets::Nodes(nodes) = group {
            let regions = &self.exchange.lend_client().0.regions;
            for node in nodes {
                let origins = regions.namesakes(node.as_str());
                self.results
                    .silent_namesakes
                    .extend(origins.map(|origin| (node.to_string(), origin.clone())));
            }
        }
        while !self.results.stats.is_complete(&mut group)
            || self.results.silent_namesakes.len() > earlier_namesakes
        {
            let next = match &mut watch {
                Some(watch) => {
                    Box::pin(watch.next(&mut self.exchange, &self.silent, until)).await?
                }
                None => self.exchange.next(until).await?,
            };
            match next {
                Next::Answer { transport, .. } => match transport.reply() {
                    Ok(reply) => {
                        let regions = &self.exchange.lend_client().0.regions;
                        let origin = regions.origin_of(transport.sender().unwrap_or_default());
                        self.enter(RpcReply::read(&reply), origin, progress);
                    }
                    Err(error) => {
                        let result = NodeResult::new(State::Failed, INVALID_REPLY);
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

    fn enter(
        &mut self,
        mut reply: RpcReply,
        origin: ReplyOrigin,
        progress: &mut dyn FnMut(Progress<'_>),
    ) {
        if self.results.replies.len() >= self.results.stats.discovered.saturating_add(SURPLUS_MAX) {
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
        let result = if let Some(reason) = self.results.failure_in_outputs(&reply) {
            let message = LastLines::of(&reply.sender, &reply.data).stored_with(&reason);
            NodeResult::new(State::Failed, message)
        } else if reply.status.is_ok() {
            State::Done.into()
        } else {
            result_of_refusal(
                ActionRules::of(&self.results.agent, &self.results.action),
                reply.reason(),
            )
        };
        self.exchange.note_reply(&reply.sender, result);
        self.results.count(&reply);
        let Results { stats, replies, origins, silent_namesakes, .. } = &mut self.results;
        if !silent_namesakes.is_empty() {
            silent_namesakes.remove(&(reply.sender.clone(), origin.clone()));
        }
        let first_origin = (reply.sender.clone(), ReplyOrigin::Own);
        if silent_namesakes
            .range(first_origin..)
            .next()
            .is_none_or(|(name, _)| *name != reply.sender)
        {
            self.silent.remove(&reply.sender);
        }
        replies.push(reply);
        origins.push(origin);
        progress(Progress::Answer(stats));
    }

    pub(super) async fn finish(mut self) -> Results {
        let elapsed = self.started.map(|started| started.elapsed());
        self.results.stats.request_time = elapsed.unwrap_or_default();
        // The connection may have closed already.
        self.exchange.close().await.ok();
        self.results
    }
}

/// Returns the result of a node whose reply has an error status. Only its `reason` shows what has happened.
fn result_of_refusal(rules: &ActionRules, reason: &str) -> NodeResult {
    // A retry of the failed nodes must not repeat a command that may have succeeded.
    if rules.is_lost_result(reason) {
        return NodeResult::new(State::Silent, reason);
    }
    NodeResult::new(State::Failed, reason).with_remark(Remark::of_refusal(rules, reason))
}
