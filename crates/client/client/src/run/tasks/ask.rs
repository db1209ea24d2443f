//! Sends the requests of a task run.

use std::collections::BTreeMap;

use antiphon_puppet::{Features, System};
use antiphon_wire::Identity;
use serde_json::{Map, Value};

use super::outcome::{Outcome, State};
use super::request::Run;
use super::run::{Event, TaskError, not_run};
use super::{AGENT, TaskId};
use crate::connection::client::Client;
use crate::replies::results::{Results, RpcReply};
use crate::request::ddl::{AgentDdl, find};
use crate::request::new_request_id;
use crate::run::rpc::{Call, Progress, call_as};
use crate::run::rpcutil::Rpcutil;

/// The `statuscode` with which a node refuses a task id that it has started before. Other errors share it.
const ALREADY_STARTED: u8 = 5;
/// The fact with the name of the operating system's family.
const OS_FAMILY: &str = "os.family";
/// The fact with the version of Puppet's agent. Nodes without Puppet do not have it.
const PUPPET_AGENT: &str = "aio_agent_version";

/// The data that all requests of a run have in common.
pub(super) struct Asked<'a> {
    ddl: AgentDdl,
    pub(super) run: &'a Run<'a>,
    /// The features of the nodes that have reported their facts.
    features: BTreeMap<Identity, Features>,
}

impl<'a> Asked<'a> {
    pub(super) fn new(run: &'a Run<'a>) -> Result<Self, TaskError> {
        Ok(Self { ddl: find(AGENT, &[])?, run, features: BTreeMap::new() })
    }

    /// Runs an action of the agent on nodes, all at once.
    pub(super) async fn ask(
        &self,
        client: &mut Client,
        (action, data): (&str, Map<String, Value>),
        id: Option<&TaskId>,
        nodes: &[Identity],
        progress: &mut dyn FnMut(Event<'_>),
    ) -> Result<Results, TaskError> {
        let timeout = self.ddl.timeout() + client.config.discovery_timeout;
        let request = Call {
            ddl: &self.ddl,
            action,
            data,
            collective: self.run.collective,
            nodes: Some(nodes),
            batches: None,
            judges_outputs: true,
            is_auxiliary: true,
            timeout,
        };
        ask(client, &request, id, progress).await
    }

    /// Asks nodes to download the files of the task. Returns the nodes that had to download
    /// something, and adds nodes that could not to `failed`. A node that does not answer is asked
    /// once more, because one message may be lost. It does not download again what it already has.
    pub(super) async fn lacking(
        &self,
        client: &mut Client,
        nodes: &[Identity],
        data: &Map<String, Value>,
        failed: &mut Vec<Outcome>,
        progress: &mut dyn FnMut(Event<'_>),
    ) -> Result<Vec<Identity>, TaskError> {
        let request = ("download", data.clone());
        let mut results = self.ask(client, request.clone(), None, nodes, progress).await?;
        let mut missing = silent(nodes, &results);
        if !missing.is_empty() && !client.stop.is_cancelled() {
            let again = self.ask(client, request, None, &missing, progress).await?;
            missing = silent(&missing, &again);
            results.replies.extend(again.replies);
        }
        if !client.stop.is_cancelled() {
            let reason = "no answer whether it has the task's files";
            failed.extend(not_run(missing, reason, progress));
        }
        let mut lacking = Vec::new();
        for reply in &results.replies {
            let Some(node) = nodes.iter().find(|node| node.as_str() == reply.sender) else {
                continue;
            };
            match (reply.status.is_ok(), reply.data.get("downloads").and_then(Value::as_u64)) {
                (true, Some(0)) => {}
                (true, _) => lacking.push(node.clone()),
                (false, _) => {
                    let reason = format!("cannot prepare the task: {}", error_message(reply));
                    failed.extend(not_run(vec![node.clone()], &reason, progress));
                }
            }
        }
        Ok(lacking)
    }

    /// Returns the refusals of a start after which the task has not run.
    ///
    /// A node also refuses a task that it has started already, so it is asked for the task's state. If it
    /// does not report that, only the status of its refusal shows whether the task may have run.
    pub(super) async fn without_task(
        &self,
        client: &mut Client,
        mut refusals: BTreeMap<Identity, RpcReply>,
        progress: &mut dyn FnMut(Event<'_>),
    ) -> Result<BTreeMap<Identity, RpcReply>, TaskError> {
        if refusals.is_empty() || client.stop.is_cancelled() {
            return Ok(refusals);
        }
        let nodes: Vec<_> = refusals.keys().cloned().collect();
        let results = self.ask(client, status(&self.run.id), None, &nodes, progress).await?;
        let replies: BTreeMap<_, _> =
            results.replies.iter().map(|reply| (reply.sender.as_str(), reply)).collect();
        refusals.retain(|node, refusal| {
            match replies.get(node.as_str()).map(|reply| Outcome::read(node.clone(), reply).state) {
                Some(State::NotRun) => true,
                Some(State::Running | State::Succeeded | State::Failed) => false,
                Some(State::Silent) | None => refusal.status.0 != ALREADY_STARTED,
            }
        });
        Ok(refusals)
    }

    /// Groups the nodes by their features, if the task has different programs for them. Nodes are
    /// asked for their facts until they answer, then no more.
    pub(super) async fn by_features(
        &mut self,
        client: &mut Client,
        nodes: &[Identity],
        progress: &mut dyn FnMut(Event<'_>),
    ) -> Result<Vec<(Features, Vec<Identity>)>, TaskError> {
        if nodes.is_empty() || !self.run.task.depends_on_system() {
            return Ok(vec![(features(None), nodes.to_vec())]);
        }
        let is_open = |node: &&Identity| !self.features.contains_key(*node);
        let open: Vec<_> = nodes.iter().filter(is_open).cloned().collect();
        if !open.is_empty() {
            let rpcutil = Rpcutil::new()?;
            let facts = Value::from([OS_FAMILY, PUPPET_AGENT].join(","));
            let data = Map::from_iter([("facts".to_owned(), facts)]);
            let ping = rpcutil.ping(client, self.run.collective, &open);
            let request = Call { action: "get_facts", data, ..ping };
            for reply in ask(client, &request, None, progress).await?.replies {
                let node = Identity::try_from(reply.sender).ok();
                let facts = reply.data.get("values");
                self.features
                    .extend(node.zip(facts).map(|(node, facts)| (node, features(Some(facts)))));
            }
        }
        let mut groups: BTreeMap<Features, Vec<Identity>> = BTreeMap::new();
        for node in nodes {
            let features = self.features.get(node).copied().unwrap_or_else(|| features(None));
            groups.entry(features).or_default().push(node.clone());
        }
        Ok(groups.into_iter().collect())
    }
}

/// Returns the features of a node with these facts. `None` if it has not reported them.
fn features(facts: Option<&Value>) -> Features {
    let fact = |name| facts.and_then(|facts| facts.get(name));
    let family = fact(OS_FAMILY).and_then(Value::as_str).unwrap_or_default();
    let is_windows = family.eq_ignore_ascii_case("windows");
    Features {
        system: if is_windows { System::Windows } else { System::Unix },
        puppet_agent: fact(PUPPET_AGENT).is_some_and(|version| !version.is_null()),
    }
}

/// Returns the action and inputs that query the state of a run.
pub(super) fn status(id: &TaskId) -> (&'static str, Map<String, Value>) {
    ("task_status", [("task_id".to_owned(), Value::from(id.as_str()))].into_iter().collect())
}

/// Runs an action, with the id of the run or with a new request id.
pub(super) async fn ask(
    client: &mut Client,
    request: &Call<'_>,
    id: Option<&TaskId>,
    progress: &mut dyn FnMut(Event<'_>),
) -> Result<Results, TaskError> {
    let id = match id {
        Some(id) => id.request_id().clone(),
        None => new_request_id(client.signer().version())?,
    };
    let mut trouble = |event: Progress<'_>| {
        if let Progress::Trouble(trouble) = event {
            progress(Event::Trouble(trouble));
        }
    };
    Ok(call_as(client, id, request, &mut trouble).await?)
}

/// Returns the error message in a reply, on one line.
pub(super) fn error_message(reply: &RpcReply) -> String {
    match reply.message.split_whitespace().collect::<Vec<_>>().join(" ") {
        empty if empty.is_empty() => reply.status.text().to_owned(),
        message => message,
    }
}

pub(super) fn silent(nodes: &[Identity], results: &Results) -> Vec<Identity> {
    let missing = &results.stats.no_responses;
    nodes.iter().filter(|node| missing.contains(node.as_str())).cloned().collect()
}
