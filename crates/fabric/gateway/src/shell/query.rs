//! Queries to the shell, from the admin service, the HTTP endpoints and signals.

use std::{sync::Arc, time::Duration};

use antiphon_admin::{Question, Report};
use antiphon_core::{AskFailure, DrainEnd, DrainStart, GatewayId, OrderGiven, QuestionKey};
use bytes::Bytes;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

use super::{Shell, answers::unpack, orders::OrderResult};

/// Limit for queued queries. Callers wait while the queue is full.
const QUERIES_LEN_MAX: usize = 64;
/// Most open questions of all operators together. Further ones wait, within the limits of the admin
/// service. The core takes a few more, because a question stays open there when its caller has left.
const ASKED_MAX: usize = antiphon_core::QUESTIONS_MAX - 8;
/// Longest wait of a further question. A command fails as a whole 5 s after a question's timeout.
const WAIT_MAX: Duration = Duration::from_secs(4);

/// A query to the shell.
pub(crate) enum Query {
    /// Return the current state of the gateway.
    Report(oneshot::Sender<Box<Report>>),
    /// Run a function: see [`ShellHandle::call`].
    Call(Box<dyn FnOnce(&mut Shell) + Send>),
    /// Carry out an operator's order, which stops something or lets it continue.
    Order(Box<OrderGiven>, oneshot::Sender<OrderResult>),
    /// Start a drain, with this time limit or the configured one.
    Drain {
        /// Time after which the gateway leaves, even if it still holds messages.
        grace: Option<Duration>,
        /// The time limit that applies.
        answer: oneshot::Sender<DrainStart>,
    },
    /// Ask another gateway.
    Ask {
        /// The question.
        question: EncodedQuestion,
        /// The packed answer; see [`unpack`].
        answer: oneshot::Sender<Result<Bytes, AskFailure>>,
    },
    /// Send an answer to another gateway, which a task has prepared.
    Packed {
        /// The question that it answers.
        asked: QuestionKey,
        /// The packed answer, or the reason why there is none.
        answer: Result<Bytes, String>,
    },
}

/// A question to another gateway, whose topic may be one of a later release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EncodedQuestion {
    /// The gateway to ask, which may be this one.
    pub(crate) to: GatewayId,
    /// The name of the topic.
    pub(crate) topic: String,
    /// The parameters, which depend on the topic.
    pub(crate) body: Bytes,
    /// The timeout.
    pub(crate) timeout: Duration,
}

/// The error of a query to a shell that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the gateway is stopping")]
pub struct ShellGone;

/// A handle that sends queries to the shell. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ShellHandle {
    queries: mpsc::Sender<Query>,
    places: Arc<Semaphore>,
    /// The result of the drain, which outlasts the shell.
    pub(crate) drain_end: watch::Sender<Option<DrainEnd>>,
}

impl ShellHandle {
    pub(crate) fn new() -> (Self, mpsc::Receiver<Query>) {
        let (queries, receiver) = mpsc::channel(QUERIES_LEN_MAX);
        let places = Arc::new(Semaphore::new(ASKED_MAX));
        (Self { queries, places, drain_end: watch::Sender::new(None) }, receiver)
    }

    pub(super) async fn send(&self, query: Query) -> Result<(), ShellGone> {
        self.queries.send(query).await.map_err(|_| ShellGone)
    }

    /// Returns the current state of the gateway.
    pub async fn report(&self) -> Result<Box<Report>, ShellGone> {
        let (answer, report) = oneshot::channel();
        self.queries.send(Query::Report(answer)).await.map_err(|_| ShellGone)?;
        report.await.map_err(|_| ShellGone)
    }

    /// Runs a function on the shell's loop, and returns its result. The function must not take long,
    /// because the loop carries all traffic.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        function: impl FnOnce(&mut Shell) -> T + Send + 'static,
    ) -> Result<T, ShellGone> {
        let (sender, result) = oneshot::channel();
        // If the caller has left, the result is no longer needed.
        self.send(Query::Call(Box::new(|shell| drop(sender.send(function(shell)))))).await?;
        result.await.map_err(|_| ShellGone)
    }

    /// Asks any gateway. Returns the JSON of its reply, or the reason why it did not answer.
    pub(crate) async fn ask(
        &self,
        question: EncodedQuestion,
    ) -> Result<Result<Vec<u8>, AskFailure>, ShellGone> {
        let Ok(_place) = tokio::time::timeout(WAIT_MAX, self.places.acquire()).await else {
            return Ok(Err(AskFailure::Busy));
        };
        let (sender, answer) = oneshot::channel();
        self.send(Query::Ask { question, answer: sender }).await?;
        let packed = answer.await.map_err(|_| ShellGone)?;
        Ok(packed.and_then(|packed| {
            unpack(&packed).map_err(|error| AskFailure::Refused(error.to_string()))
        }))
    }

    /// Asks any gateway like [`ask`](Self::ask), with the types of a topic.
    pub(super) async fn ask_typed<Q: Question>(
        &self,
        to: GatewayId,
        query: &Q,
        timeout: Duration,
    ) -> anyhow::Result<Q::Reply> {
        let (topic, body) = (Q::TOPIC.as_str().to_owned(), serde_json::to_vec(query)?.into());
        let answer = self.ask(EncodedQuestion { to, topic, body, timeout }).await?;
        Ok(serde_json::from_slice(&answer.map_err(anyhow::Error::msg)?)?)
    }

    /// Passes a prepared answer to the shell.
    pub(super) async fn packed(&self, asked: QuestionKey, answer: Result<Bytes, String>) {
        // If the shell has ended, the answer is no longer needed.
        self.queries.send(Query::Packed { asked, answer }).await.ok();
    }

    /// Starts a drain.
    pub async fn drain(&self, grace: Option<Duration>) -> Result<DrainStart, ShellGone> {
        let (answer, start) = oneshot::channel();
        self.send(Query::Drain { grace, answer }).await?;
        start.await.map_err(|_| ShellGone)
    }

    /// Waits until the shell has ended, and returns the result of its drain.
    pub(crate) async fn drained(&self) -> Result<DrainEnd, ShellGone> {
        self.queries.closed().await;
        self.drain_end.borrow().ok_or(ShellGone)
    }
}
