//! Runs the Puppet tasks of a playbook.

use std::ops::ControlFlow;

use antiphon_playbook::{Answer, AskId, Asked, Event, Request};
use antiphon_wire::Identity;
use tokio::sync::mpsc;
use tokio::time::sleep_until;

use super::{DriveError, Driver, Watcher};
use crate::connection::client::{Client, ExchangeError};
use crate::run::playbook::collective::by_collective;
use crate::run::playbook::task::{Ready, answer as task_answer, prepare, task_id};
use crate::run::tasks;

/// The maximum number of warnings that wait to be printed.
const TROUBLES_MAX: usize = 64;

impl Driver {
    /// Runs a task on nodes. If the request is repeated after a crash, a task that is already
    /// running continues, because a node runs each task id only once.
    pub(super) async fn run_task(
        &mut self,
        asked: &Asked,
        client: &mut Client,
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        let Request::Task { run_as, environment, .. } = asked.to_send() else { return Ok(()) };
        let ready = match &self.tasks {
            Some(source) => prepare(asked, source).await,
            None => Err("no source for tasks is configured".to_owned()),
        };
        let id = task_id(&self.begun.task_prefix, asked.id);
        let (Ready { task, inputs }, id) = match ready.and_then(|ready| Ok((ready, id?))) {
            Ok(ready) => ready,
            Err(message) => return self.refuse(asked, &message, watcher),
        };
        let main = client.config.main_collective.clone();
        let groups = by_collective(&asked.nodes, &self.begun.collectives, &main);
        let groups = groups.map_err(ExchangeError::from)?;
        for (collective, nodes) in &groups {
            let run = tasks::Run {
                id: id.clone(),
                task: &task,
                inputs: &inputs,
                run_as: run_as.as_deref(),
                environment,
                collective,
                timeout: Some(asked.timeout),
            };
            self.follow_task(asked, &run, nodes, client, watcher).await?;
        }
        Ok(())
    }

    async fn follow_task(
        &mut self,
        asked: &Asked,
        run: &tasks::Run<'_>,
        nodes: &[Identity],
        client: &mut Client,
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        // The channel holds one outcome for each node, and some warnings.
        let (sender, mut heard) = mpsc::channel(nodes.len() + TROUBLES_MAX);
        let mut progress = |event: tasks::Event<'_>| {
            let heard = match event {
                tasks::Event::Prepared(_) => return,
                tasks::Event::Ended(outcome) => Ok(outcome.clone()),
                tasks::Event::Trouble(trouble) => Err(trouble.to_owned()),
            };
            // If the channel is full, the outcome is still part of the final result.
            sender.try_send(heard).ok();
        };
        let running = tasks::run(client, run, nodes, &mut progress);
        tokio::pin!(running);
        let outcomes = loop {
            let until = self.next_deadline();
            let next = async {
                tokio::select! {
                    biased;
                    Some(heard) = heard.recv() => ControlFlow::Continue(heard),
                    outcomes = &mut running => ControlFlow::Break(outcomes),
                    () = sleep_until(until) => ControlFlow::Break(Ok(Vec::new())),
                }
            };
            match self.wait_unless_stopped(next, watcher).await? {
                Some(ControlFlow::Continue(Ok(outcome))) => {
                    self.enter(asked.id, &outcome.node, task_answer(&outcome), watcher)?;
                }
                Some(ControlFlow::Continue(Err(trouble))) => self.warn(&trouble, watcher),
                Some(ControlFlow::Break(outcomes)) => break outcomes?,
                None => {}
            }
        };
        for outcome in &outcomes {
            self.enter(asked.id, &outcome.node, task_answer(outcome), watcher)?;
        }
        // The timeout has passed. A running task cannot be stopped.
        for node in nodes {
            let message = "still running".to_owned();
            let answer = Answer { status: 5, message, lacks_result: true, ..Answer::default() };
            self.enter(asked.id, node, answer, watcher)?;
        }
        Ok(())
    }

    /// Handles an answer only while its request is open. Later answers are not written to the
    /// journal.
    pub(super) fn enter(
        &mut self,
        ask: AskId,
        node: &Identity,
        answer: Answer,
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        if self.run.open_ask() != Some(ask) {
            return Ok(());
        }
        self.handle(Event::Answered { ask, node: node.as_str().into(), answer }, watcher)
    }
}
