//! The driver of a run. It passes events from brokers, programs, users and the clock to the state
//! machine, and executes the actions that this returns. Each event is written to the journal first.

mod action;
mod error;
mod followed_action;
mod lost_broker;
mod stop;
mod task;
mod watcher;

use std::collections::VecDeque;
use std::time::Duration;

use antiphon_playbook::journal::{Record, replay};
use antiphon_playbook::{Action, Answer, Asked, Event, HERE, Outcome, Playbook, Request, Run};
use serde_json::{Map, Value};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

pub(crate) use error::DriveError;
pub use watcher::{Question, Watcher};

use self::action::PlainAction;
use self::followed_action::{FollowedAction, JournaledStarts};
use super::check::data;
use super::local;
use super::store::{Begun, Folder, Journal};
use crate::connection::client::{Client, deadline};
use crate::request::ddl::find;
use crate::run::rollout::followed_work;
use crate::run::tasks;

/// A run that this process executes.
pub struct Driver {
    run: Run,
    journal: Journal,
    folder: Folder,
    begun: Begun,
    /// The source of tasks. `None` if the playbook runs no tasks.
    tasks: Option<tasks::Source>,
    /// The elapsed time of the run when this process took it over, and the time of the takeover.
    clock: (Duration, Instant),
    /// Cancelled when the user stops the run.
    stop: CancellationToken,
    /// True from the loss of the broker until it is back.
    has_lost_broker: bool,
    /// True if the run has `--from-job`, and so may reverse that job.
    is_reversal: bool,
    /// The actions that the state machine has returned, and that have not begun.
    actions: VecDeque<Action>,
    /// The Puppet runs that an earlier process has started for the last followed request.
    earlier_starts: JournaledStarts,
}

impl Driver {
    /// Takes over a run: a new one, or one that was interrupted. `inputs` contains all inputs,
    /// including secret ones. Returns the driver, and the state of the run.
    pub fn new(
        playbook: Playbook,
        folder: Folder,
        begun: Begun,
        inputs: Map<String, Value>,
        stop: CancellationToken,
    ) -> Result<(Self, Taken), DriveError> {
        let mut journal = folder.open_journal()?;
        let records = folder.records()?;
        let mut setup = begun.setup.clone();
        setup.inputs = inputs;
        let mut replayed = replay(playbook, setup, &records)?;
        if replayed.run.may_send_unsafe_requests() {
            journal.write(&Record::SkipUnsafe)?;
            replayed.run.skip_unsafe_requests();
        }
        folder.clear_stop();
        // The clock of a run continues while no process executes the run.
        let at = replayed.at.max(since(begun.at_ms));
        let is_new = records.iter().all(|record| *record == Record::SkipUnsafe);
        let at = if is_new { Duration::ZERO } else { at };
        let taken = Taken { is_new, published: replayed.published };
        let driver = Self {
            run: replayed.run,
            journal,
            is_reversal: folder.omitted()?.is_reversal,
            folder,
            begun,
            tasks: None,
            clock: (at, Instant::now()),
            stop,
            has_lost_broker: false,
            actions: VecDeque::new(),
            earlier_starts: JournaledStarts::read(records),
        };
        Ok((driver, taken))
    }

    /// Sets the source of tasks. It is needed if the playbook runs tasks.
    pub fn set_tasks(&mut self, source: tasks::Source) {
        self.tasks = Some(source);
    }

    /// Returns the state machine.
    pub fn run(&self) -> &Run {
        &self.run
    }

    /// Executes the run to its end, starting with these events.
    ///
    /// # Errors
    /// The journal contains everything that happened before an error.
    pub async fn drive(
        &mut self,
        client: &mut Client,
        watcher: &mut dyn Watcher,
        first: impl IntoIterator<Item = Event>,
    ) -> Result<Outcome, DriveError> {
        self.actions.clear();
        for event in first {
            self.apply(event, watcher)?;
        }
        loop {
            match self.actions.pop_front() {
                Some(Action::Done(outcome)) => {
                    self.journal.sync()?;
                    return Ok(outcome);
                }
                Some(Action::Ask(asked)) => self.attempt(&asked, client, watcher).await?,
                Some(Action::Confirm { ask, question }) => {
                    self.confirm(ask, &question, watcher).await?;
                }
                Some(Action::Doubt { step, nodes }) => self.doubt(step, &nodes, watcher).await?,
                Some(Action::Tell(news)) => watcher.tell(self.now(), &news),
                None if self.run.is_paused() => {
                    self.journal.sync()?;
                    return Err(DriveError::Paused);
                }
                None => {
                    let deadline = sleep_until(self.next_deadline());
                    if self.wait_unless_stopped(deadline, watcher).await?.is_some() {
                        self.handle(Event::Tick, watcher)?;
                    }
                }
            }
        }
    }

    fn now(&self) -> Duration {
        let (at, since) = self.clock;
        at.saturating_add(since.elapsed())
    }

    /// Returns the time at which the state machine next has work, on the clock of this process.
    fn next_deadline(&self) -> Instant {
        const FAR: Duration = Duration::from_secs(24 * 3600);
        let now = self.now();
        let left = self.run.next_deadline().map_or(FAR, |at| at.saturating_sub(now));
        deadline(Instant::now(), left)
    }

    /// Handles an event. A request to stop comes first, because the event may begin a further step or batch.
    fn handle(&mut self, event: Event, watcher: &mut dyn Watcher) -> Result<(), DriveError> {
        self.look_for_stop(watcher)?;
        self.apply(event, watcher)
    }

    /// Writes an event to the journal without secrets, then passes it to the state machine.
    fn apply(&mut self, event: Event, watcher: &mut dyn Watcher) -> Result<(), DriveError> {
        let at = self.now();
        let event = self.run.without_secrets(event);
        let seconds = since(0).as_secs();
        if self.run.needs_clock(seconds) {
            self.journal.write(&Record::Clock(seconds))?;
            self.run.set_clock(seconds);
        }
        self.journal.write(&Record::Event { at, event: event.clone() })?;
        self.actions.extend(self.run.handle(event, at));
        watcher.show(&self.run);
        Ok(())
    }

    async fn ask(
        &mut self,
        asked: &Asked,
        client: &mut Client,
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        // The request must be on the disk before it is sent.
        self.journal.write(&Record::Asked(asked.clone()))?;
        self.journal.sync()?;
        if let Some(activity) = self.run.activity() {
            watcher.begin_request(self.now(), &activity);
        }
        if asked.request.is_for_nodes() {
            self.regain_broker(client).await?;
        }
        match asked.to_send() {
            Request::Action { agent, action, inputs, follow } => {
                let ddl = find(agent, &client.config.libraries).map_err(|error| error.to_string());
                let secret = asked.to_send().secret_inputs(&asked.request);
                let checked = ddl.and_then(|ddl| Ok((data(&ddl, action, inputs, &secret)?, ddl)));
                match (checked, followed_work(agent, action).filter(|_| *follow)) {
                    (Ok((inputs, ddl)), Some(work)) => {
                        let followed = FollowedAction { ddl: &ddl, action, work, inputs };
                        Box::pin(self.follow_action(asked, followed, client, watcher)).await
                    }
                    (Ok((data, _)), None) => {
                        let plain = PlainAction { agent, action, data };
                        Box::pin(self.ask_nodes(asked, plain, client, watcher)).await
                    }
                    (Err(message), _) => self.refuse(asked, &message, watcher),
                }
            }
            Request::Task { .. } => self.run_task(asked, client, watcher).await,
            Request::Command { .. } | Request::Webhook { .. } => self.act(asked, watcher).await,
        }
    }

    /// Lets `resume` send a request that no node has got, without asking whether it has run.
    fn note_unsent(&mut self, asked: &Asked) -> Result<(), DriveError> {
        // An earlier process may have sent a repeated request.
        if !asked.resumed {
            self.journal.write(&Record::Unsent)?;
        }
        Ok(self.journal.sync()?)
    }

    /// Prints a warning without secrets.
    fn warn(&self, text: &str, watcher: &mut dyn Watcher) {
        watcher.warn(&self.run.mask().text(text));
    }

    /// Records a failure on every node, for a request that nodes would reject.
    fn refuse(
        &mut self,
        asked: &Asked,
        message: &str,
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        for node in &asked.nodes {
            let answer = Answer { status: 4, message: message.to_owned(), ..Answer::default() };
            let event = Event::Answered { ask: asked.id, node: node.clone(), answer };
            self.handle(event, watcher)?;
        }
        Ok(())
    }

    /// Runs a program or calls a webhook.
    async fn act(&mut self, asked: &Asked, watcher: &mut dyn Watcher) -> Result<(), DriveError> {
        let folder = self.begun.folder.clone();
        let acting = local::act(asked.to_send(), &folder, asked.timeout);
        tokio::pin!(acting);
        loop {
            if let Some(answer) = self.wait_unless_stopped(&mut acting, watcher).await? {
                let event = Event::Answered { ask: asked.id, node: HERE.into(), answer };
                return self.handle(event, watcher);
            }
        }
    }
}

/// The state of a run when a process takes it over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Taken {
    /// True if nothing has happened yet.
    pub is_new: bool,
    /// True if the last request may have been sent.
    pub published: bool,
}

/// Returns the time since a moment, which is given in milliseconds since 1970.
pub(crate) fn since(at_ms: u64) -> Duration {
    let then = std::time::UNIX_EPOCH + Duration::from_millis(at_ms);
    then.elapsed().unwrap_or_default()
}
