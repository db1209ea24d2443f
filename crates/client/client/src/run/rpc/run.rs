//! Sends the batches of a call, and collects their replies.

mod window;

use std::collections::BTreeSet;
use std::time::Duration;

use antiphon_playbook::ActionRules;
use antiphon_wire::{Agent, Filter, Identity};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::reversal::is_already_reversed;
use super::{Call, CallError, INVALID_REPLY, Progress, Recipients, patience_for};
use crate::connection::client::{Exchange, Next, Targets, deadline};
use crate::connection::regions::ReplyOrigin;
use crate::discovery::Continue;
use crate::gateways::{Dispatcher, SilenceWatch, Survey};
use crate::job::{NodeResult, Remark, State};
use crate::replies::last_lines::LastLines;
use crate::replies::results::{Results, RpcReply, Stats, Status};
use crate::request::Ask;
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
    dispatcher: Dispatcher<'a>,
}

impl<'a, 'c> Run<'a, 'c> {
    pub(super) fn new(
        mut exchange: Exchange<'c>,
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
        let action = (call.ddl.metadata.name.as_str(), call.action);
        let dispatcher = Dispatcher::new(call.collective, action, call.is_auxiliary, &mut exchange);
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
            dispatcher,
        })
    }

    /// Returns the batches, in order. A service request has one batch.
    pub(super) fn batches(&mut self) -> Vec<Targets<'a>> {
        let Some(nodes) = self.call.nodes else { return vec![Targets::Service] };
        let size = self.call.batches.map_or(nodes.len(), |batches| batches.size);
        let batches = self.exchange.lend_client().0.job.batches(nodes, size);
        batches.into_iter().map(Targets::Nodes).collect()
    }

    pub(super) async fn all(
        &mut self,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<(), CallError> {
        let pause = self.call.batches.map_or(Duration::ZERO, |batches| batches.pause);
        let mut needs_pause = false;
        let batches = self.batches();
        for (index, &batch) in batches.iter().enumerate() {
            if self.exchange.has_too_many_failures(batch) {
                batches.iter().skip(index).for_each(|unsent| self.withdraw(*unsent));
                break;
            }
            if std::mem::take(&mut needs_pause) && !self.exchange.pause(pause).await {
                break;
            }
            let earlier_namesakes = self.results.silent_namesakes.len();
            let mut sent = Vec::new();
            let mut sending = Ok(());
            let batch = if let Targets::Nodes(nodes) = batch {
                sending = Box::pin(self.send_in_groups(nodes, &mut sent, progress)).await;
                // If only a later group has failed, the earlier ones have acted, and their replies are needed.
                // Nodes that are held back stay askable for the job's next run.
                if sent.is_empty() {
                    sending?;
                    continue;
                }
                Targets::Nodes(&sent)
            } else {
                self.send(batch).await?;
                batch
            };
            needs_pause = true;
            let mut watch = self.watch(batch);
            let gathered = self.gather(batch, earlier_namesakes, watch.as_mut(), progress).await;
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

    /// Sends a batch in as many groups as the limits on its way require, and adds the nodes of each to `sent`.
    async fn send_in_groups(
        &mut self,
        batch: &[Identity],
        sent: &mut Vec<Identity>,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<(), CallError> {
        self.dispatcher.add(batch);
        while self.dispatcher.has_waiting_nodes() {
            sent.extend(self.send_next_group(progress).await?);
            if self.dispatcher.has_waiting_nodes() {
                // The next group may have to wait, and the user may kill the command meanwhile.
                let now = Instant::now();
                loop {
                    let next = self.exchange.next(now).await?;
                    if self.read(next, progress).is_some() {
                        break;
                    }
                }
                self.exchange.save_answers()?;
            }
        }
        Ok(())
    }

    /// Sends the request to the waiting nodes that may get it now, and returns them.
    async fn send_next_group(
        &mut self,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<Vec<Identity>, CallError> {
        let group = self.dispatcher.next_group(&mut self.exchange).await?;
        self.dispatcher.take_warnings().iter().for_each(|it| progress(Progress::Trouble(it)));
        if !group.is_empty() {
            self.send(Targets::Nodes(&group)).await?;
            self.await_replies_of(&group);
        }
        Ok(group)
    }

    /// Notes the replies to expect from a group, beyond one for each name.
    fn await_replies_of(&mut self, group: &[Identity]) {
        let regions = &self.exchange.lend_client().0.regions;
        for node in group {
            let origins = regions.namesakes(node.as_str());
            self.results
                .silent_namesakes
                .extend(origins.map(|origin| (node.to_string(), origin.clone())));
        }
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

    /// Returns true if a node with this name has not replied.
    fn awaits(&self, name: &str) -> bool {
        let Results { stats, silent_namesakes, .. } = &self.results;
        let has_silent_namesake = || {
            let mut following = silent_namesakes.range((name.to_owned(), ReplyOrigin::Own)..);
            following.next().is_some_and(|(namesake, _)| namesake == name)
        };
        stats.no_responses.contains(name) || (!silent_namesakes.is_empty() && has_silent_namesake())
    }

    /// Returns the watch for a batch whose nodes were only named, and so may be unable to reply.
    fn watch(&mut self, group: Targets<'_>) -> Option<SilenceWatch<'a>> {
        let Targets::Nodes(nodes) = group else { return None };
        let (Recipients::Named(guess) | Recipients::Queried(guess)) = self.recipients else {
            return None;
        };
        // The nodes of the first groups may have replied already.
        let silent = nodes.iter().filter(|node| self.awaits(node.as_str()));
        self.silent = silent.map(Identity::to_string).collect();
        let Call { collective, ddl, action, .. } = self.call;
        let action = (ddl.metadata.name.as_str(), *action);
        let mut watch = SilenceWatch::new(collective, action, guess, patience_for(nodes.len()));
        watch.survey = self.survey.take();
        watch.is_impatient = matches!(self.recipients, Recipients::Queried(_));
        Some(watch)
    }

    /// Collects replies until the batch is complete. Late replies to earlier batches count too.
    /// `earlier_namesakes` is the number of replies that these have left open, from second nodes with one name.
    async fn gather(
        &mut self,
        mut group: Targets<'_>,
        earlier_namesakes: usize,
        mut watch: Option<&mut SilenceWatch<'a>>,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<Continue, CallError> {
        let until = deadline(Instant::now(), self.call.timeout);
        while !self.results.stats.is_complete(&mut group)
            || self.results.silent_namesakes.len() > earlier_namesakes
        {
            let next = match &mut watch {
                Some(watch) => {
                    Box::pin(watch.next(&mut self.exchange, &self.silent, until)).await?
                }
                None => self.exchange.next(until).await?,
            };
            if let Some(end) = self.read(next, progress) {
                return Ok(end);
            }
        }
        Ok(Continue::Yes)
    }

    /// Handles an event of the exchange. If it ends the wait, returns whether the call continues.
    fn read(&mut self, next: Next, progress: &mut dyn FnMut(Progress<'_>)) -> Option<Continue> {
        match next {
            Next::Answer { transport, .. } => {
                let sender = transport.sender();
                self.dispatcher.on_reply(sender.unwrap_or_default());
                match transport.reply() {
                    Ok(reply) => {
                        let regions = &self.exchange.lend_client().0.regions;
                        let origin = regions.origin_of(sender.unwrap_or_default());
                        self.enter(RpcReply::read(&reply), origin, progress);
                    }
                    Err(error) => {
                        let result = NodeResult::new(State::Failed, INVALID_REPLY);
                        self.exchange.note_reply(sender.unwrap_or_default(), result);
                        let sender = clean(sender.unwrap_or("an unnamed node"));
                        progress(Progress::Trouble(&format!(
                            "invalid reply from {sender}: {error}"
                        )));
                    }
                }
            }
            Next::Trouble(trouble) => progress(Progress::Trouble(&trouble)),
            Next::TimedOut => return Some(Continue::Yes),
            Next::Stopped => return Some(Continue::No),
        }
        None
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
            if let Some(status) = reply.data.get("status").and_then(Value::as_str) {
                self.exchange.lend_client().0.job.note_lock(&reply.sender, status);
            }
            State::Done.into()
        } else {
            result_of_refusal(
                ActionRules::of(&self.results.agent, &self.results.action),
                &reply.brief_reason(),
            )
        };
        self.exchange.note_reply(&reply.sender, result);
        self.results.count(&reply);
        if !self.results.silent_namesakes.is_empty() {
            self.results.silent_namesakes.remove(&(reply.sender.clone(), origin.clone()));
        }
        if !self.awaits(&reply.sender) {
            self.silent.remove(&reply.sender);
        }
        self.results.replies.push(reply);
        self.results.origins.push(origin);
        progress(Progress::Answer(&self.results.stats));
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
