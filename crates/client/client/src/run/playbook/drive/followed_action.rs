//! Runs an action step with `follow: true`, by the same rule as `req --wait`.
//!
//! The journal gets each node's start before the request is sent, and again when the node has accepted or
//! refused it. After a crash, the state machine repeats the request with the same id. Nodes that have a start for that id are
//! then only followed, and never started again.

use std::collections::BTreeMap;
use std::time::Duration;

use antiphon_playbook::journal::Record;
use antiphon_playbook::{Answer, AskId, Asked, Event, Name};
use antiphon_wire::Identity;
use serde_json::{Map, Value, json};

use super::{DriveError, Driver, Watcher};
use crate::connection::client::{Client, ExchangeError};
use crate::job::Start;
use crate::request::ddl::AgentDdl;
use crate::run::playbook::collective::by_collective;
use crate::run::rollout;
use crate::run::rollout::{
    Change, EarlierStart, FollowedWork, Requests, ResultKind, RunLimits, Settings, Window,
    WorkResult,
};
use crate::text::some_nodes;

/// The maximum number of nodes to name in an error.
const NAMED: usize = 10;
/// The time before the step's timeout at which the remaining nodes get their results. At the timeout itself,
/// the state machine would only know that they have not answered.
const LAST_MOMENT: Duration = Duration::from_millis(300);

/// The action of a step, with its checked inputs.
pub(super) struct FollowedAction<'a> {
    pub(super) ddl: &'a AgentDdl,
    pub(super) action: &'a str,
    pub(super) work: &'static dyn FollowedWork,
    pub(super) inputs: Map<String, Value>,
}

/// The starts that the journal has for its last followed request. Limit: the nodes of that request.
#[derive(Default)]
pub(super) struct JournaledStarts {
    ask: Option<AskId>,
    starts: BTreeMap<Name, Value>,
}

impl JournaledStarts {
    pub(super) fn read(records: Vec<Record>) -> Self {
        let mut last = Self::default();
        for record in records {
            let Record::Started { ask, node, start } = record else { continue };
            if last.ask.replace(ask) != Some(ask) {
                last.starts.clear();
            }
            if start.is_null() {
                last.starts.remove(&node);
            } else {
                last.starts.insert(node, start);
            }
        }
        last
    }

    /// Returns the start of a node. One that cannot be read still shows that the node may be running.
    fn of(&self, ask: AskId, node: &Identity) -> Option<Start> {
        let start = self.starts.get(node.as_str()).filter(|_| self.ask == Some(ask))?;
        Some(serde_json::from_value(start.clone()).unwrap_or_else(|_| Start::now()))
    }
}

impl Driver {
    /// Starts the work on all nodes of a request, and answers for each when its work has ended.
    pub(super) async fn follow_action(
        &mut self,
        asked: &Asked,
        followed: FollowedAction<'_>,
        client: &mut Client,
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        let main = client.config.main_collective.clone();
        let groups = by_collective(&asked.nodes, &self.begun.collectives, &main);
        let collectives: BTreeMap<_, _> = groups
            .map_err(ExchangeError::from)?
            .into_iter()
            .flat_map(|(collective, nodes)| {
                nodes.into_iter().map(move |it| (it, collective.clone()))
            })
            .collect();
        let (agent, action) = (followed.ddl.metadata.name.as_str(), followed.action);
        let requests = Requests { agent, action, collective: &main, collectives: &collectives };
        let settings = followed.settings(asked.timeout, client);
        let (mut fresh, mut earlier, mut starts) = (Vec::new(), Vec::new(), BTreeMap::new());
        for node in collectives.keys() {
            match self.earlier_starts.of(asked.id, node) {
                Some(start) => {
                    starts.insert(node.clone(), start.clone());
                    earlier.push(EarlierStart { node: node.clone(), start, is_silent: false });
                }
                None => fresh.push(node.clone()),
            }
        }
        let mut rollout = rollout::Driver::new(Window::new(settings, fresh), earlier, requests)
            .masking(self.run.mask().clone());

        let until = self.next_deadline();
        // Neither `undo` nor the next batch may begin while a silent node may still be at work.
        let is_open = |rollout: &rollout::Driver<'_>| {
            !rollout.is_over() || (rollout.window.has_nodes_at_work() && !rollout.has_failed())
        };
        while is_open(&rollout) && tokio::time::Instant::now() + LAST_MOMENT < until {
            self.look_for_stop(watcher)?;
            if self.run.is_request_cancelled() {
                rollout.window.close();
            }
            let step = rollout.step(client).await;
            step.warnings.iter().for_each(|warning| self.warn(warning, watcher));
            for (node, change) in &step.changes {
                self.store_change(asked.id, node, change, &starts, watcher)?;
            }
            // Other work cannot be found again, so its step decides about it with `after_crash`.
            if followed.work.runs_in_background() && !step.starting.is_empty() {
                for node in step.starting {
                    let start = Start::now();
                    self.write_start(asked.id, &node, Some(&start))?;
                    starts.insert(node, start);
                }
                self.journal.sync()?;
            }
        }
        let end = rollout.close(client).await;
        let results: Vec<_> = end.window.results().collect();
        let notes = followed.work.table_notes(&results, end.window.settings());
        for warning in notes.into_iter().chain(followed.work.warnings(&results, false)) {
            self.warn(&format!("{}: {warning}", asked.step), watcher);
        }
        // The run is interrupted, so that `resume` can still fetch the missing results.
        if let Some(error) = end.error {
            // A start is stored before it is signed. `resume` must not wait for work that never began.
            for node in end.window.waiting().filter(|node| starts.contains_key(*node)) {
                self.write_start(asked.id, node, None)?;
            }
            if results.is_empty() {
                self.note_unsent(asked)?;
            }
            return Err(error.into());
        }
        let nodes = some_nodes(end.window.outlasting().map(Identity::as_str), NAMED);
        let is_cancelled = self.run.is_request_cancelled();
        if !nodes.is_empty() && !is_cancelled {
            return Err(DriveError::StillRunning { step: asked.step.to_string(), nodes });
        }
        for node in end.window.waiting().filter(|_| is_cancelled) {
            self.handle(Event::Withheld { ask: asked.id, node: node.as_str().into() }, watcher)?;
        }
        for (node, answer) in last_answers(&end.window, is_cancelled) {
            self.enter(asked.id, node, answer, watcher)?;
        }
        Ok(())
    }

    fn store_change(
        &mut self,
        ask: AskId,
        node: &Identity,
        change: &Change,
        starts: &BTreeMap<Identity, Start>,
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        match change {
            Change::Running(acceptance) => {
                let Some(start) = starts.get(node) else { return Ok(()) };
                let start = Start { acceptance: Some(acceptance.clone()), ..*start };
                self.write_start(ask, node, Some(&start))
            }
            Change::Busy => self.write_start(ask, node, None),
            Change::Missed => {
                self.enter(ask, node, absent_answer("no reply to two pings"), watcher)
            }
            Change::Result(result) if !result.kind.is_open() => {
                self.enter(ask, node, answer(result), watcher)
            }
            // An unknown result may still be replaced, as long as the node is followed.
            Change::Result(_) | Change::LastReply(_) => Ok(()),
        }
    }

    /// Adds the start of a node to the journal. `None` shows that it has refused the request, or never got it.
    fn write_start(
        &mut self,
        ask: AskId,
        node: &Identity,
        start: Option<&Start>,
    ) -> Result<(), DriveError> {
        let record = Record::Started { ask, node: node.as_str().into(), start: json!(start) };
        Ok(self.journal.write(&record)?)
    }
}

impl FollowedAction<'_> {
    fn settings(&self, step_timeout: Duration, client: &Client) -> Settings {
        let limits = RunLimits { end: step_timeout, ..RunLimits::default() };
        let reply_timeout = if self.work.runs_in_background() {
            self.work.reply_time(self.ddl.timeout(), &self.inputs, limits)
                + client.config.discovery_timeout
        } else {
            step_timeout
        };
        Settings {
            work: self.work,
            inputs: self.inputs.clone(),
            batches: None,
            stop_at: None,
            reply_timeout,
            ping_timeout: client.config.discovery_timeout,
            limits,
            is_strict: client.is_strict,
        }
    }
}

/// Returns the answers for the nodes that have no final result, except those that a stop has kept from the request.
fn last_answers(window: &Window, is_cancelled: bool) -> Vec<(&Identity, Answer)> {
    let open = window.results().filter(|(_, result)| result.kind.is_open());
    let open = open.map(|(node, result)| (node, answer(&result)));
    let unstarted = window.waiting().filter(|_| !is_cancelled).map(|node| {
        let answer = if window.was_busy(node) {
            not_run_answer("busy with another run")
        } else {
            absent_answer("no reply to a ping within the step's timeout")
        };
        (node, answer)
    });
    open.chain(unstarted).collect()
}

fn not_run_answer(reason: &str) -> Answer {
    Answer { status: 1, message: format!("not run: {reason}"), ..Answer::default() }
}

/// Returns the answer for a node that was not sent the request, because it cannot be reached.
pub(super) fn absent_answer(reason: &str) -> Answer {
    Answer { is_absent: true, ..not_run_answer(reason) }
}

/// Returns a result as steps see it. A node whose run may be in progress lacks a result, so that `retry`
/// starts it again only with `silent: true`.
fn answer(result: &WorkResult) -> Answer {
    let message = match result.kind {
        ResultKind::Disabled | ResultKind::NotRun => format!("not run: {}", result.message),
        ResultKind::Changed
        | ResultKind::Unchanged
        | ResultKind::Pending
        | ResultKind::Succeeded
        | ResultKind::Failed
        | ResultKind::CachedCatalog
        | ResultKind::Unknown => result.message.clone(),
        ResultKind::Running => "still running at the step's timeout".to_owned(),
    };
    Answer {
        status: result.status().0,
        message,
        data: Value::Object(result.data()),
        lacks_result: result.kind.is_open(),
        is_disabled: matches!(result.kind, ResultKind::Disabled | ResultKind::CachedCatalog),
        is_unconfirmed: result.kind.is_done() && result.is_unconfirmed(),
        ..Answer::default()
    }
}
