//! Reports the progress of a run to an observer, and asks it for decisions.

use std::time::Duration;

use antiphon_playbook::{AskId, Decision, Event, Name, News, Run};
use tokio::sync::oneshot;

use super::{DriveError, Driver};
use crate::text::some_nodes;

/// The maximum number of nodes to name in a question.
const NAMED: usize = 20;

/// An observer of a run, which can also ask the user.
pub trait Watcher {
    /// Reports an event, with the time since the start of the run.
    fn tell(&mut self, at: Duration, news: &News);
    /// Reports that a request for a small batch, or a further attempt, is about to be sent.
    fn begin_request(&mut self, _at: Duration, _description: &str) {}
    /// Shows the current state of the run.
    fn show(&mut self, run: &Run);
    /// Reports a stop request. The current step may still receive answers.
    fn stop(&mut self, _reason: &str) {}
    /// Reports a request to stop after the current batch.
    fn stop_after_batch(&mut self) {}
    /// Prints a warning.
    fn warn(&mut self, text: &str);
    /// Asks the user a question. Returns `None` if no user can be asked.
    fn ask(&mut self, question: &Question) -> Option<oneshot::Receiver<String>>;
}

/// A question for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// The question whether a rollout continues: `y` or `n`.
    GoOn(String),
    /// The question about nodes that may have executed a step before a crash: `a` repeats the step
    /// there, `s` skips it.
    Doubt {
        /// The step.
        step: String,
        /// The nodes.
        nodes: String,
    },
}

impl Driver {
    pub(super) async fn confirm(
        &mut self,
        ask: AskId,
        question: &str,
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        let Some(mut answer) = watcher.ask(&Question::GoOn(question.to_owned())) else {
            return Err(DriveError::NobodyToAsk { question: question.to_owned() });
        };
        loop {
            if let Some(answer) = self.wait_unless_stopped(&mut answer, watcher).await? {
                let answer = answer.unwrap_or_default().trim().to_lowercase();
                let go_on = matches!(answer.as_str(), "y" | "yes");
                return self.handle(Event::Confirmed { ask, go_on }, watcher);
            }
            if self.run.is_stopping() || self.run.is_paused() {
                return Ok(());
            }
        }
    }

    pub(super) async fn doubt(
        &mut self,
        step: String,
        nodes: &[Name],
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        let nodes = some_nodes(nodes.iter().map(|node| &**node), NAMED);
        let question = Question::Doubt { step: step.clone(), nodes: nodes.clone() };
        let Some(answer) = watcher.ask(&question) else {
            return Err(DriveError::Doubt { step, nodes });
        };
        let decision = match answer.await.unwrap_or_default().trim().to_lowercase().as_str() {
            "a" | "again" => Decision::Again,
            "s" | "skip" => Decision::Skip,
            _ => return Err(DriveError::Doubt { step, nodes }),
        };
        let event = Event::Resumed { published: true, decision: Some(decision) };
        self.handle(event, watcher)
    }
}
