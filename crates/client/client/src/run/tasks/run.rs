//! Runs a task: distributes and verifies its files, starts it, and follows it to its end.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use antiphon_playbook::Mask;
use antiphon_wire::Identity;

use super::ask::{Asked, error_message, silent};
use super::follow::follow;
use super::outcome::{Outcome, State};
use super::request::{LimitError, Run};
use super::{AGENT, Inputs};
use crate::connection::client::Client;
use crate::gateways::RouteWatch;
use crate::job::{NodeResult, State as NodeState};
use crate::request::RequestError;
use crate::request::ddl::DdlError;
use crate::run::rpc::{Batches, CallError};

/// The number of nodes that download files at the same time, as in `mco tasks`. They all use the
/// same server.
const DOWNLOADS: usize = 50;
/// The pause after a group in which nodes had to download files.
const PAUSE: Duration = Duration::from_secs(1);

/// The reason for nodes on which the task was not started, because the user interrupted the
/// command.
const INTERRUPTED: &str = "interrupted before the task was started";
/// The reason for nodes whose batch was held back.
const HELD_BACK: &str = "not started, because there is no route to its region";
/// The reason for nodes whose group was held back. A warning has the details.
const WITHHELD: &str = "not started, because its region is lost, or a rate limit has no room";
/// The reason for nodes whose batch `--stop-at` forbids.
const STOPPED: &str = "not started, because too many nodes have failed";

/// An event during a run.
#[derive(Debug)]
pub enum Event<'a> {
    /// The number of nodes that have been asked to download the files.
    Prepared(usize),
    /// The task has ended on a node, or did not run there.
    Ended(&'a Outcome),
    /// Replies may be missing, or a reply was invalid.
    Trouble(&'a str),
}

/// The reason why a task could not be run at all.
#[derive(Debug, thiserror::Error)]
pub enum TaskError {
    /// No node would accept the run.
    #[error(transparent)]
    Limit(#[from] LimitError),
    /// A request failed.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The DDL of the agent cannot be used.
    #[error(transparent)]
    Ddl(#[from] DdlError),
    /// A request id could not be created.
    #[error(transparent)]
    Request(#[from] RequestError),
}

/// Runs a task on nodes. Returns when all nodes have finished, the timeout of the run has passed,
/// or the user interrupts the command. Tasks that are running then continue. The result contains
/// one outcome for each node, in the order of `nodes`.
pub async fn run(
    client: &mut Client,
    run: &Run<'_>,
    nodes: &[Identity],
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<Vec<Outcome>, TaskError> {
    run_in_batches(client, run, nodes, None, progress).await
}

/// Runs a task like [`run`], but in batches. Each batch runs to its end before the next one starts.
/// All nodes download the files first, so that problems with the files are found before the task
/// runs anywhere.
pub(crate) async fn run_in_batches(
    client: &mut Client,
    run: &Run<'_>,
    nodes: &[Identity],
    batches: Option<Batches>,
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<Vec<Outcome>, TaskError> {
    let mut asked = Asked::new(run)?;
    let mut outcomes = asked.download(client, nodes, progress).await?;
    note_hindrances(client, run, &outcomes);
    let ready = without(nodes, &outcomes);
    let size = batches.map_or(ready.len(), |batches| batches.size);
    let mut routes = RouteWatch::new(run.collective, AGENT, "run_no_wait");
    let mut needs_pause = false;
    for (index, batch) in client.job.batches(&ready, size).into_iter().enumerate() {
        if client.job.is_task(run.id.request_id()) && client.job.must_not_start(batch) {
            outcomes.extend(report(batch.to_vec(), |it| Outcome::not_asked(it, STOPPED), progress));
            continue;
        }
        if std::mem::take(&mut needs_pause) {
            pause(client, batches.map_or(Duration::ZERO, |batches| batches.pause)).await;
        }
        let mut batch = batch.to_vec();
        if index > 0 && client.job.is_task(run.id.request_id()) {
            let held_back = routes.take_unroutable(&mut batch, client, &mut VecDeque::new()).await;
            let held_back = held_back.map_err(CallError::from)?;
            routes.take_warnings().for_each(|warning| progress(Event::Trouble(&warning)));
            outcomes.extend(not_run(held_back, HELD_BACK, progress));
        }
        if client.stop.is_cancelled() {
            break;
        }
        if !batch.is_empty() {
            let ended = asked.run_batch(client, &batch, progress).await?;
            note_results(client, run, &ended, NodeState::Running);
            outcomes.extend(ended);
            needs_pause = true;
        }
    }
    Ok(in_order(nodes, outcomes))
}

/// Starts a task on nodes, but does not follow it. Where it was started, the state is
/// [`State::Running`].
pub(crate) async fn start_all(
    client: &mut Client,
    run: &Run<'_>,
    nodes: &[Identity],
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<Vec<Outcome>, TaskError> {
    let mut asked = Asked::new(run)?;
    let mut outcomes = asked.download(client, nodes, progress).await?;
    note_hindrances(client, run, &outcomes);
    if !client.stop.is_cancelled() {
        let ready = without(nodes, &outcomes);
        let Start { refused, unconfirmed } = asked.start(client, &ready, progress).await?;
        outcomes.extend(refused);
        outcomes.extend(unconfirmed.into_iter().map(unconfirmed_start));
        let started = without(&ready, &outcomes).into_iter();
        outcomes.extend(started.map(|node| Outcome::bare(node, State::Running, String::new())));
        note_results(client, run, &outcomes, NodeState::Done);
    }
    Ok(in_order(nodes, outcomes))
}

/// Notes in this task's job why nodes could not get its files. A later run can still ask them.
fn note_hindrances(client: &mut Client, run: &Run<'_>, outcomes: &[Outcome]) {
    if client.job.is_task(run.id.request_id()) {
        let mask = secrets(run.inputs);
        for outcome in outcomes {
            client.job.set_hindrance(&outcome.node, &mask.text(&outcome.reason));
        }
    }
}

/// Stores outcomes in the client's job, if that is this task. `running` is the state of a node on which
/// the task continues.
fn note_results(client: &mut Client, run: &Run<'_>, outcomes: &[Outcome], running: NodeState) {
    if !client.job.is_task(run.id.request_id()) {
        return;
    }
    let mask = secrets(run.inputs);
    for outcome in outcomes {
        let result = match outcome.state {
            State::Succeeded => NodeState::Done.into(),
            State::Running => running.into(),
            // This changes only nodes that got the start. The others stay askable.
            State::Failed | State::NotRun => {
                NodeResult::new(NodeState::Failed, mask.text(&outcome.reason))
            }
            State::Silent if outcome.has_unreadable_state() => {
                NodeResult::new(NodeState::Silent, mask.text(&outcome.reason))
            }
            State::Silent => continue,
        };
        client.job.set_result(outcome.node.as_str(), result);
    }
    // After an error, the results stay in memory. The next start or the end of the command reports it.
    client.job.save_pending_results().ok();
}

/// Returns the mask for the inputs that a task marks as sensitive, because nodes may repeat them.
pub(crate) fn secrets(inputs: &Inputs) -> Mask {
    let secrets = inputs.values.iter().filter(|(name, _)| inputs.secret.contains(*name));
    Mask::of(secrets.map(|(_, value)| value))
}

/// The nodes that did not confirm the start of a task.
struct Start {
    refused: Vec<Outcome>,
    /// The nodes that did not answer. They may have started the task, or may still start it.
    unconfirmed: BTreeSet<Identity>,
}

fn unconfirmed_start(node: Identity) -> Outcome {
    Outcome::bare(node, State::Silent, "no answer to the start: the task may still run".to_owned())
}

impl Asked<'_> {
    /// Asks nodes to download the files of a task. Returns the nodes that do not have the files, with
    /// the reason.
    ///
    /// Nodes do not verify the downloaded files, but they report how many were missing. So a node
    /// that had to download files is asked again. If files are missing again, its server has
    /// another version of the task.
    async fn download(
        &mut self,
        client: &mut Client,
        nodes: &[Identity],
        progress: &mut dyn FnMut(Event<'_>),
    ) -> Result<Vec<Outcome>, TaskError> {
        let run = self.run;
        run.check()?;
        let mut failed = Vec::new();
        let mut prepared = 0;
        for (features, nodes) in self.by_features(client, nodes, progress).await? {
            let data = match run.download(features) {
                Ok(data) => data,
                Err(error) => {
                    failed.extend(not_run(nodes, &error.to_string(), progress));
                    continue;
                }
            };
            for group in nodes.chunks(DOWNLOADS) {
                if client.stop.is_cancelled() {
                    return Ok(failed);
                }
                let lacking = self.lacking(client, group, &data, &mut failed, progress).await?;
                if !lacking.is_empty() {
                    for node in self.lacking(client, &lacking, &data, &mut failed, progress).await?
                    {
                        let place = client
                            .region(node.as_str())
                            .map(|region| format!(" of region {region}"));
                        let place = place.unwrap_or_default();
                        let reason =
                            format!("its Puppet Server{place} has another version of the task");
                        failed.extend(not_run(vec![node], &reason, progress));
                    }
                    pause(client, PAUSE).await;
                }
                prepared += group.len();
                progress(Event::Prepared(prepared));
            }
        }
        Ok(failed)
    }

    /// Starts the task on nodes, and follows it to its end.
    async fn run_batch(
        &mut self,
        client: &mut Client,
        batch: &[Identity],
        progress: &mut dyn FnMut(Event<'_>),
    ) -> Result<Vec<Outcome>, TaskError> {
        let run = self.run;
        let Start { refused, unconfirmed } = self.start(client, batch, progress).await?;
        let started = without(batch, &refused);
        let mut outcomes = refused;
        let followed = follow(client, &run.id, run.collective, &started, run.timeout, progress);
        for outcome in followed.await? {
            // The question for the state may have overtaken a start that waits at another gateway.
            let may_start = outcome.state == State::NotRun && unconfirmed.contains(&outcome.node);
            outcomes.push(if may_start {
                unconfirmed_start(outcome.node)
            } else {
                outcome.after_start()
            });
        }
        Ok(outcomes)
    }

    /// Starts a task on nodes that have its files. Returns the nodes on which it does not run, with the
    /// reason.
    ///
    /// A node that does not answer may have started the task, and is asked once more. This is safe,
    /// because a node never runs an id twice. For the same reason, a refusal can mean that the task
    /// is already running. So the nodes that refuse are asked for the state of the task.
    async fn start(
        &mut self,
        client: &mut Client,
        nodes: &[Identity],
        progress: &mut dyn FnMut(Event<'_>),
    ) -> Result<Start, TaskError> {
        let run = self.run;
        let mut refused = Vec::new();
        let mut unconfirmed = BTreeSet::new();
        for (features, nodes) in self.by_features(client, nodes, progress).await? {
            if client.stop.is_cancelled() {
                refused.extend(report(nodes, |it| Outcome::not_asked(it, INTERRUPTED), progress));
                continue;
            }
            let data = match run.start(features) {
                Ok(data) => data,
                Err(error) => {
                    refused.extend(not_run(nodes, &error.to_string(), progress));
                    continue;
                }
            };
            let (id, request) = (Some(&run.id), ("run_no_wait", data));
            let first = self.ask(client, request.clone(), id, &nodes, progress).await?;
            let mut silent = silent(&nodes, &first);
            if !client.stop.is_cancelled() {
                let withheld =
                    silent.extract_if(.., |node| first.stats.not_asked.contains(node.as_str()));
                refused.extend(not_run(withheld.collect(), WITHHELD, progress));
            }
            let mut replies = first.replies;
            if !silent.is_empty() && !client.stop.is_cancelled() {
                replies.extend(self.ask(client, request, id, &silent, progress).await?.replies);
            }
            let senders: BTreeSet<_> = replies.iter().map(|reply| reply.sender.as_str()).collect();
            unconfirmed.extend(silent.into_iter().filter(|node| !senders.contains(node.as_str())));
            let refusals = replies.into_iter().filter(|reply| !reply.status.is_ok());
            let mut by_sender: BTreeMap<_, _> =
                refusals.map(|reply| (reply.sender.clone(), reply)).collect();
            let refusals = nodes
                .into_iter()
                .filter_map(|node| by_sender.remove(node.as_str()).map(|refusal| (node, refusal)));
            for (node, refusal) in self.without_task(client, refusals.collect(), progress).await? {
                refused.extend(not_run(vec![node], &error_message(&refusal), progress));
            }
        }
        Ok(Start { refused, unconfirmed })
    }
}

/// Returns the outcomes of nodes on which the task did not run, and reports them.
pub(super) fn not_run(
    nodes: Vec<Identity>,
    reason: &str,
    progress: &mut dyn FnMut(Event<'_>),
) -> Vec<Outcome> {
    report(nodes, |node| Outcome::bare(node, State::NotRun, reason.to_owned()), progress)
}

/// Reports and returns the outcome of each node.
fn report(
    nodes: Vec<Identity>,
    outcome: impl Fn(Identity) -> Outcome,
    progress: &mut dyn FnMut(Event<'_>),
) -> Vec<Outcome> {
    nodes.into_iter().map(outcome).inspect(|outcome| progress(Event::Ended(outcome))).collect()
}

/// Returns the nodes that have no outcome yet.
fn without(nodes: &[Identity], outcomes: &[Outcome]) -> Vec<Identity> {
    let over: BTreeSet<_> = outcomes.iter().map(|outcome| &outcome.node).collect();
    nodes.iter().filter(|node| !over.contains(node)).cloned().collect()
}

/// Returns one outcome for each node. If a node has none, the user interrupted the command before
/// the task was started there.
fn in_order(nodes: &[Identity], outcomes: Vec<Outcome>) -> Vec<Outcome> {
    let mut known: BTreeMap<_, _> =
        outcomes.into_iter().map(|outcome| (outcome.node.clone(), outcome)).collect();
    let missing = |node: &Identity| Outcome::not_asked(node.clone(), INTERRUPTED);
    nodes.iter().map(|node| known.remove(node).unwrap_or_else(|| missing(node))).collect()
}

async fn pause(client: &Client, pause: Duration) {
    tokio::select! {
        () = client.stop.cancelled() => {}
        () = tokio::time::sleep(pause) => {}
    }
}
