//! Creates the report of a run from its journal.

mod left_behind;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_playbook::journal::{JournalError, Record, replay};
use antiphon_playbook::{
    Action, Answer, AskId, Asked, Debts, Event, HERE, Left, Midway, Name, NodeProgress, Playbook,
    Purpose, Revision, Verdict, is_already_so_refusal,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(super) use self::left_behind::NodeGroup;
use super::describe::told;
use super::store::{Begun, Omitted};
use crate::job::format_rfc3339;
use crate::replies::last_lines::LastLines;
use crate::request::ddl::changes_nothing;

/// The schema of the JSON document.
const SCHEMA: &str = "antiphon.playbook.v1";

/// The report of a run.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(rename = "antiphon.playbook.v1")]
pub struct Report {
    /// The schema, `antiphon.playbook.v1`.
    pub schema: &'static str,
    /// The id of the run.
    pub run: String,
    /// The name of the playbook.
    pub playbook: String,
    /// The description of the playbook.
    pub about: String,
    /// The caller who started the run.
    pub caller: String,
    /// The start time, in RFC 3339 format.
    #[schemars(extend("format" = "date-time"))]
    pub begun: String,
    /// The time from the start to the last event.
    pub took_ms: u64,
    /// The state. Interrupted means that the run is not finished, and no process runs it.
    pub state: State,
    /// The first error, for people.
    pub error: Option<String>,
    /// The current position in a run that has not ended, for people.
    pub next: Option<String>,
    /// The number of nodes in each region.
    pub regions: BTreeMap<Name, usize>,
    /// The requests, in order.
    pub requests: Vec<Requested>,
    /// The events, in order.
    pub events: Vec<Told>,
    /// The failed nodes, with the reasons.
    pub failed: BTreeMap<Name, String>,
    /// The nodes that may have executed steps before the run was interrupted and were not asked
    /// again, with these steps.
    pub unknown: BTreeMap<Name, Vec<String>>,
    /// The steps that were not undone.
    pub left: Vec<Left>,
    /// The nodes that got no step, because they did not answer at the start or before their first step.
    /// The state is about the other nodes.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub skipped: Vec<Name>,
    /// The regions that were not reached at the start, which the user accepted. Left out if there are
    /// none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.2.0"))]
    pub missing_regions: Vec<crate::MissingRegion>,
    /// The sites that were away at the start, which their hub allows. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    pub away_regions: Vec<crate::MissingRegion>,
    /// The known nodes that were missed at the start.
    #[serde(flatten)]
    pub missed: crate::Missed,
    /// The job to which the run belongs, at the end of the run. Left out if none is stored, and by
    /// playbook show.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.6.0"))]
    pub job: Option<crate::JobSummary>,
    /// The nodes that keep the changes of some of their steps, but have not passed all. Left out if there are none.
    #[serde(skip_serializing_if = "Midway::is_empty")]
    #[schemars(extend("$comment" = "since 0.10.0"))]
    pub(crate) midway: Midway,
    /// The nodes with a Puppet run that counts as a success, although they returned no log to confirm it. Left
    /// out if there are none.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("$comment" = "since 0.11.0"))]
    pub(crate) unconfirmed: BTreeSet<Name>,
    /// True if playbook stop --after-batch has interrupted the run. Left out otherwise.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("$comment" = "since 0.11.0"))]
    pub(crate) paused: bool,
    /// The steps outside rollouts that stay in effect while the run is paused. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("$comment" = "since 0.11.0"))]
    pub(crate) in_effect: Vec<StepInEffect>,
    /// True if the run has got a request to stop.
    #[serde(skip)]
    pub(crate) was_stopped: bool,
    /// The progress of each node that has got a step.
    #[serde(skip)]
    pub(crate) progress: BTreeMap<Name, NodeProgress>,
    /// The nodes that a failed check or final step keeps from being done.
    #[serde(skip)]
    pub(crate) unverified: BTreeSet<Name>,
    /// The debts that the run leaves to its job.
    #[serde(skip)]
    pub(crate) debts: Debts,
    /// True if the run has worked on the debts of an earlier one.
    #[serde(skip)]
    pub(crate) has_worked_on_debts: bool,
    /// The step that each failed node has failed.
    #[serde(skip)]
    pub(crate) failed_steps: BTreeMap<Name, Name>,
    /// The failures that `allow_failed` has allowed, each as a step and a node.
    #[serde(skip)]
    pub(crate) allowed_failures: BTreeSet<(String, Name)>,
    /// The nodes that were given a change.
    #[serde(skip)]
    pub(crate) changed: BTreeSet<Name>,
    /// The region of each node.
    #[serde(skip)]
    pub(crate) node_regions: BTreeMap<Name, Name>,
    /// Those of the skipped nodes that went offline during the run.
    #[serde(skip)]
    pub(crate) went_offline: BTreeSet<Name>,
}

/// The state of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// A process executes the run.
    Running,
    /// The run has not ended, but no process executes it.
    Interrupted,
    /// The run succeeded.
    Good,
    /// The run was stopped, or too many nodes failed.
    Failed,
    /// No node answered.
    Nobody,
}

/// A step that was neither undone nor followed by the playbook's hooks.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct StepInEffect {
    /// The step, with its outer steps.
    pub(crate) step: String,
    /// The nodes that it may have changed. An empty name is this machine.
    pub(crate) nodes: Vec<Name>,
}

/// One request.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Requested {
    /// The time since the start of the run.
    pub at_ms: u64,
    /// The step, with its outer steps.
    pub step: String,
    /// The purpose of the request: to execute the step or to undo it.
    pub purpose: Purpose,
    /// The number of the attempt, starting at 1.
    pub attempt: u32,
    /// The request, for people; without secrets.
    pub request: String,
    /// The nodes that were asked, with their answers. An empty name is this machine. The nodes for which
    /// it ran a step with `${batch.nodes}` share its result.
    pub nodes: BTreeMap<Name, Answered>,
}

/// The answer of one node to a request.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct Answered {
    /// The region of the node. `None` for this host.
    pub region: Option<Name>,
    /// The time of the answer, since the start of the run. `None` if the node has not answered.
    pub at_ms: Option<u64>,
    /// The status of the answer, where 0 means success; `None` if there is none.
    pub status: Option<u8>,
    /// The error, for people.
    pub message: String,
    /// The reason why the answer has failed its step, which it may do with status 0. Left out if it has not.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("$comment" = "since 0.11.0"))]
    pub failure: Option<String>,
    /// The data of the answer: any JSON.
    pub data: Value,
}

/// An event of a run.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Told {
    /// The time since the start of the run.
    pub at_ms: u64,
    /// The event, for people.
    pub text: String,
}

impl State {
    /// Returns a short name for the state. A run that has `skipped` nodes is not called good.
    pub(crate) fn word(self, skipped: usize) -> &'static str {
        match self {
            Self::Good if skipped > 0 => "partial",
            Self::Running => "running",
            Self::Interrupted => "interrupted",
            Self::Good => "good",
            Self::Failed => "failed",
            Self::Nobody => "nobody answered",
        }
    }
}

impl Report {
    /// Creates the report of a run from its journal, which shows no skipped nodes or missing regions.
    pub fn new(
        playbook: Playbook,
        begun: &Begun,
        records: &[Record],
        is_running: bool,
    ) -> Result<Self, JournalError> {
        let about = playbook.about.clone();
        let replayed = replay(playbook, begun.setup.clone(), records)?;
        let outcome = replayed.run.outcome();
        let state = match (replayed.run.is_done(), outcome.verdict) {
            (false, _) if is_running => State::Running,
            (false, _) => State::Interrupted,
            (true, Verdict::Good) => State::Good,
            (true, Verdict::Failed) => State::Failed,
            (true, Verdict::Nobody) => State::Nobody,
        };
        let next = (!replayed.run.is_done()).then(|| replayed.run.position());
        let fleet = &begun.setup.fleet;
        let regions = count_each(fleet.regions.values());
        let paused = replayed.run.is_paused();
        let in_effect = replayed.run.outer_steps_in_effect().iter().filter(|_| paused).cloned();
        let events = replayed.actions.iter().filter_map(|(at, action)| match action {
            Action::Tell(news) => Some(Told { at_ms: millis(*at), text: told(news) }),
            Action::Ask(_) | Action::Confirm { .. } | Action::Doubt { .. } | Action::Done(_) => {
                None
            }
        });
        let went_offline = replayed.run.missed().clone();
        let mut unconfirmed = unconfirmed(begun, records);
        unconfirmed.retain(|node| !outcome.failed.contains_key(node));
        Ok(Self {
            schema: SCHEMA,
            run: begun.setup.id.clone(),
            playbook: begun.playbook.clone(),
            about,
            caller: begun.setup.caller.clone(),
            begun: format_rfc3339(begun.at_ms),
            took_ms: millis(replayed.at),
            state,
            error: outcome.error,
            next,
            regions,
            requests: without(&went_offline, requests(begun, records, &replayed.failures)),
            events: events.collect(),
            failed: outcome.failed,
            unknown: outcome.unknown,
            left: outcome.left,
            skipped: went_offline.iter().cloned().collect(),
            missing_regions: Vec::new(),
            away_regions: Vec::new(),
            missed: by_region(&went_offline, begun),
            job: None,
            midway: replayed.run.midway(),
            paused,
            was_stopped: replayed.run.is_stopping(),
            in_effect: in_effect.map(|(step, nodes)| StepInEffect { step, nodes }).collect(),
            progress: replayed.run.node_progress(),
            unverified: replayed.run.unverified().clone(),
            debts: replayed.run.debts(),
            has_worked_on_debts: replayed.run.has_worked_on_debts(),
            failed_steps: replayed.run.failed_steps().clone(),
            allowed_failures: replayed.run.allowed_failures().clone(),
            changed: replayed.run.changed_nodes(),
            node_regions: fleet.regions.clone(),
            unconfirmed,
            went_offline,
        })
    }

    /// Adds the nodes and regions without which the run started.
    pub(crate) fn with_omitted(self, omitted: Omitted) -> Self {
        let mut missed = omitted.shortfall().missed;
        for (region, nodes) in self.missed.nodes {
            missed.nodes.entry(region).or_default().silent.extend(nodes.silent);
        }
        let Omitted { mut skipped, missing_regions, away_regions, .. } = omitted;
        skipped.extend(self.skipped);
        Self {
            skipped: skipped.into_iter().collect(),
            missing_regions,
            away_regions,
            missed,
            ..self
        }
    }

    /// Returns a short name for the state.
    pub(crate) fn state_word(&self) -> &'static str {
        self.state.word(self.skipped.len())
    }

    /// Returns true if a request was made to nodes, or to a program on their behalf.
    pub fn asked_nodes(&self) -> bool {
        let mut nodes = self.requests.iter().flat_map(|request| request.nodes.keys());
        nodes.any(|node| &**node != HERE)
    }

    /// Returns what each failed node has printed last, in the last attempt of the step or undo that it has failed.
    pub(crate) fn last_lines(&self) -> BTreeMap<&str, LastLines> {
        let mut last_lines = BTreeMap::new();
        for request in &self.requests {
            for (node, answered) in &request.nodes {
                if self.failed_steps.get(node).is_some_and(|step| **step == *request.step) {
                    last_lines.insert(&**node, answered.last_lines(node));
                }
            }
        }
        last_lines
    }

    /// Returns true if each request to a node has only read, or has found the wanted state already.
    /// Any other failure may have followed a change.
    pub(crate) fn changed_no_node(&self) -> bool {
        self.requests.iter().all(Requested::changed_no_node)
    }

    /// Returns the nodes that received the last request of an interrupted run and are not known to
    /// have answered.
    pub fn unanswered(&self) -> Vec<&Name> {
        let last =
            self.requests.last().filter(|_| self.state == State::Interrupted && !self.paused);
        let nodes = last.iter().flat_map(|request| &request.nodes);
        nodes.filter(|(_, answered)| answered.at_ms.is_none()).map(|(node, _)| node).collect()
    }
}

impl Requested {
    fn enter(&mut self, node: &Name, answer: &Answer, failure: Option<&String>, at: Duration) {
        let Some(answered) = self.nodes.get_mut(node) else { return };
        answered.data = answer.data.clone();
        let enter = |answered: &mut Answered| {
            answered.at_ms = (!answer.lacks_result).then(|| millis(at));
            answered.status = (!answer.lacks_result).then_some(answer.status);
            answered.message.clone_from(&answer.message);
            answered.failure = failure.filter(|_| !answer.lacks_result).cloned();
        };
        if &**node == HERE { self.nodes.values_mut().for_each(enter) } else { enter(answered) }
    }

    fn changed_no_node(&self) -> bool {
        let action = self.request.split(' ').next().and_then(|name| name.split_once('.'));
        let mut answers = self.nodes.iter().filter(|(node, _)| &***node != HERE);
        action.is_some_and(|(agent, action)| changes_nothing(agent, action))
            || answers.all(|(_, answer)| action.is_some() && answer.is_already_so())
    }
}

impl Answered {
    /// Returns true if the node has answered, and has passed the step.
    pub(crate) fn is_good(&self) -> bool {
        self.status.is_some() && self.failure.is_none()
    }

    /// Returns the last lines of a failed command or Puppet run. The journal has masked their secrets.
    pub(crate) fn last_lines(&self, node: &str) -> LastLines {
        let output = |name: &str| self.data.get(name).unwrap_or(&Value::Null);
        // Without `follow`, a command that has failed has status 0, and only `expect` notices.
        let has_failed =
            output("result") == "failed" || output("exitcode").as_i64().is_some_and(|it| it != 0);
        let outputs = self.data.as_object().filter(|_| has_failed);
        outputs.map(|outputs| LastLines::of(node, outputs)).unwrap_or_default()
    }

    fn is_already_so(&self) -> bool {
        self.status.is_some_and(|status| is_already_so_refusal(status, &self.message, &self.data))
    }
}

fn count_each<'n>(names: impl Iterator<Item = &'n Name>) -> BTreeMap<Name, usize> {
    let mut counts = BTreeMap::new();
    names.for_each(|name| *counts.entry(name.clone()).or_default() += 1);
    counts
}

fn requests(
    begun: &Begun,
    records: &[Record],
    failures: &BTreeMap<(AskId, Name), String>,
) -> Vec<Requested> {
    let mut requests: Vec<Requested> = Vec::new();
    let mut numbers: BTreeMap<AskId, usize> = BTreeMap::new();
    let mut now = Duration::ZERO;
    for record in records {
        match record {
            Record::Asked(asked) => {
                // A request that was repeated after a crash keeps its entry.
                numbers.entry(asked.id).or_insert_with(|| {
                    requests.push(requested(begun, asked, now));
                    requests.len() - 1
                });
            }
            Record::Event { at, event: Event::Answered { ask, node, answer } } => {
                now = *at;
                let request = numbers.get(ask).and_then(|number| requests.get_mut(*number));
                if let Some(request) = request {
                    request.enter(node, answer, failures.get(&(*ask, node.clone())), *at);
                }
            }
            Record::Event { at, event: Event::Withheld { ask, node } } => {
                now = *at;
                if let Some(request) = numbers.get(ask).and_then(|it| requests.get_mut(*it)) {
                    request.nodes.remove(node);
                }
            }
            Record::Event { at, .. } => now = *at,
            Record::Clock(_) | Record::SkipUnsafe | Record::Unsent | Record::Started { .. } => {}
        }
    }
    requests
}

/// Returns the nodes with an unconfirmed result. By the rules of 0.10.0, that is a success like any other.
fn unconfirmed(begun: &Begun, records: &[Record]) -> BTreeSet<Name> {
    if begun.setup.rules.revision < Revision::V0_11 {
        return BTreeSet::new();
    }
    let node = |record: &Record| {
        let Record::Event { event: Event::Answered { node, answer, .. }, .. } = record else {
            return None;
        };
        answer.is_unconfirmed.then(|| node.clone())
    };
    records.iter().filter_map(node).collect()
}

/// Removes the missed nodes from requests, because these were never sent to them.
fn without(missed: &BTreeSet<Name>, mut requests: Vec<Requested>) -> Vec<Requested> {
    requests.retain_mut(|request| {
        request.nodes.retain(|node, _| !missed.contains(node));
        !request.nodes.is_empty()
    });
    requests
}

fn by_region(nodes: &BTreeSet<Name>, begun: &Begun) -> crate::Missed {
    let mut missed = crate::Missed::default();
    for node in nodes {
        let Some(region) = begun.setup.fleet.region(node) else { continue };
        missed.nodes.entry(region.to_string()).or_default().silent.insert(node.to_string());
    }
    missed
}

fn requested(begun: &Begun, asked: &Asked, at: Duration) -> Requested {
    let fleet = &begun.setup.fleet;
    let answered = |node: &Name| Answered {
        region: fleet.region(node).filter(|_| &**node != HERE).cloned(),
        ..Answered::default()
    };
    let nodes = asked.nodes.iter().chain(&asked.on_behalf_of);
    Requested {
        at_ms: millis(at),
        step: asked.step.clone(),
        purpose: asked.purpose,
        attempt: asked.attempt,
        request: asked.request.to_string(),
        nodes: nodes.map(|node| (node.clone(), answered(node))).collect(),
    }
}

fn millis(at: Duration) -> u64 {
    u64::try_from(at.as_millis()).unwrap_or(u64::MAX)
}
