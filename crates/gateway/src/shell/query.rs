//! Queries to the shell, from the admin service, the HTTP endpoints and signals.

use std::time::Duration;

use antiphon_admin::{Answer, EXPLANATION_SCHEMA, RECORDS_SCHEMA, Report};
use antiphon_core::{
    AskFailure, ExplainError, ExplainQuery, Explanation, GatewayId, OrderGiven, PolicyTrial,
    QuestionKey, RequestsQuery, RequestsView,
};
use antiphon_wire::EventSubject;
use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::{PolicyOrder, Shell, orders::OrderResult};

/// Limit for queued queries. Callers wait while the queue is full.
const QUERIES_LEN_MAX: usize = 64;

/// A query to the shell.
#[derive(Debug)]
pub enum Query {
    /// Return the current state of the gateway.
    Report(oneshot::Sender<Box<Report>>),
    /// Return the records of requests.
    Requests(RequestsQuery, oneshot::Sender<Answer<RequestsView>>),
    /// Explain what the gateway would decide about a message.
    Explain(Box<ExplainQuery>, oneshot::Sender<Result<Answer<Explanation>, ExplainError>>),
    /// Try a policy, or put it in force.
    Policy(Box<PolicyOrder>, oneshot::Sender<PolicyTrial>),
    /// Carry out an operator's order, which stops something or lets it continue.
    Order(Box<OrderGiven>, oneshot::Sender<OrderResult>),
    /// Start a drain, with this time limit or the configured one.
    Drain {
        /// Time after which the gateway leaves, even if it still holds messages.
        grace: Option<Duration>,
    },
    /// Cancel a drain. The answer is true if that was possible.
    Undrain(oneshot::Sender<bool>),
    /// Ask another gateway.
    Ask {
        /// The question.
        question: Question,
        /// The packed answer; see [`super::unpack`].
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

/// A question to another gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The gateway to ask, which may be this one.
    pub to: GatewayId,
    /// The topic: one of [`antiphon_admin::topic`].
    pub topic: String,
    /// The parameters, which depend on the topic.
    pub body: Bytes,
    /// The timeout.
    pub timeout: Duration,
}

/// The error of a query to a shell that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the gateway is stopping")]
pub struct ShellGone;

/// A handle that sends queries to the shell. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ShellHandle {
    queries: mpsc::Sender<Query>,
}

impl ShellHandle {
    pub(crate) fn new() -> (Self, mpsc::Receiver<Query>) {
        let (queries, receiver) = mpsc::channel(QUERIES_LEN_MAX);
        (Self { queries }, receiver)
    }

    pub(super) async fn send(&self, query: Query) -> Result<(), ShellGone> {
        self.queries.send(query).await.map_err(|_| ShellGone)
    }

    /// Returns the current state of the gateway.
    ///
    /// # Errors
    /// Returns an error if the shell has ended.
    pub async fn report(&self) -> Result<Box<Report>, ShellGone> {
        let (answer, report) = oneshot::channel();
        self.queries.send(Query::Report(answer)).await.map_err(|_| ShellGone)?;
        report.await.map_err(|_| ShellGone)
    }

    /// Cancels a drain. Returns false if there is none, or if it is too late.
    ///
    /// # Errors
    /// Returns an error if the shell has ended.
    pub async fn undrain(&self) -> Result<bool, ShellGone> {
        let (answer, undrained) = oneshot::channel();
        self.queries.send(Query::Undrain(answer)).await.map_err(|_| ShellGone)?;
        undrained.await.map_err(|_| ShellGone)
    }

    /// Asks another gateway. The answer is JSON.
    ///
    /// # Errors
    /// Returns an error if the shell has ended. The inner error is the reason why there is no
    /// answer.
    pub async fn ask(&self, question: Question) -> Result<Result<Vec<u8>, AskFailure>, ShellGone> {
        let (sender, answer) = oneshot::channel();
        let query = Query::Ask { question, answer: sender };
        self.queries.send(query).await.map_err(|_| ShellGone)?;
        let packed = answer.await.map_err(|_| ShellGone)?;
        Ok(packed.and_then(|packed| {
            super::unpack(&packed).map_err(|error| AskFailure::Refused(error.to_string()))
        }))
    }

    /// Passes a prepared answer to the shell.
    pub(super) async fn packed(&self, asked: QuestionKey, answer: Result<Bytes, String>) {
        // If the shell has ended, the answer is no longer needed.
        self.queries.send(Query::Packed { asked, answer }).await.ok();
    }

    /// Returns the records of requests.
    ///
    /// # Errors
    /// Returns an error if the shell has ended.
    pub async fn requests(&self, wanted: RequestsQuery) -> Result<Answer<RequestsView>, ShellGone> {
        let (sender, answer) = oneshot::channel();
        self.queries.send(Query::Requests(wanted, sender)).await.map_err(|_| ShellGone)?;
        answer.await.map_err(|_| ShellGone)
    }

    /// Explains what the gateway would decide about a message.
    ///
    /// # Errors
    /// Returns an error if the shell has ended. The inner error is the reason why the message
    /// cannot be explained.
    pub async fn explain(
        &self,
        asked: ExplainQuery,
    ) -> Result<Result<Answer<Explanation>, ExplainError>, ShellGone> {
        let (sender, answer) = oneshot::channel();
        let query = Query::Explain(Box::new(asked), sender);
        self.queries.send(query).await.map_err(|_| ShellGone)?;
        answer.await.map_err(|_| ShellGone)
    }

    /// Tries a policy, and puts it in force if requested.
    ///
    /// # Errors
    /// Returns an error if the shell has ended.
    pub(crate) async fn order_policy(&self, order: PolicyOrder) -> Result<PolicyTrial, ShellGone> {
        let (answer, trial) = oneshot::channel();
        self.queries.send(Query::Policy(Box::new(order), answer)).await.map_err(|_| ShellGone)?;
        trial.await.map_err(|_| ShellGone)
    }

    /// Starts a drain.
    ///
    /// # Errors
    /// Returns an error if the shell has ended.
    pub async fn drain(&self, grace: Option<Duration>) -> Result<(), ShellGone> {
        self.queries.send(Query::Drain { grace }).await.map_err(|_| ShellGone)
    }
}

impl Shell {
    pub(super) fn answer_with<T>(&self, schema: &str, content: T) -> Answer<T> {
        Answer {
            schema: schema.to_owned(),
            at: self.clock.now().unix,
            fabric: self.config.fabric.clone(),
            region: self.member.region.clone(),
            gateway: self.member.gateway.clone(),
            content,
        }
    }

    pub(super) fn on_requests(
        &self,
        wanted: &RequestsQuery,
        answer: oneshot::Sender<Answer<RequestsView>>,
    ) {
        let view = self.core.requests(wanted, self.clock.now());
        reply(answer, self.answer_with(RECORDS_SCHEMA, view));
    }

    pub(super) fn on_explain(
        &self,
        asked: &ExplainQuery,
        answer: oneshot::Sender<Result<Answer<Explanation>, ExplainError>>,
    ) {
        let explained = self.explain(asked);
        reply(
            answer,
            explained.map(|explanation| self.answer_with(EXPLANATION_SCHEMA, explanation)),
        );
    }

    /// Explains what the gateway would decide about a message. If our region signs it for a caller
    /// of a region with another CA, adds the caller id that our nodes will see.
    pub(super) fn explain(&self, asked: &ExplainQuery) -> Result<Explanation, ExplainError> {
        let mut explanation = self.core.explain(asked, self.clock.now())?;
        let (from, ours) = (&explanation.from, &self.config.region);
        let vouch = self.config.vouch.as_ref().map(|vouching| vouching.settings());
        let vouch = vouch.filter(|vouch| vouch.regions().any(|region| region == from));
        // Events of nodes have no caller.
        let is_event = EventSubject::is_legal(&explanation.subject);
        if let Some(vouch) = vouch.filter(|_| from != ours && !is_event) {
            let vouched = vouch.describe(from, explanation.caller.as_deref());
            let here = explanation.candidates.iter_mut();
            for candidate in
                here.filter(|candidate| candidate.region == *ours && candidate.rejection.is_none())
            {
                let detail = match &mut candidate.arrival {
                    Some(arrival) => &mut arrival.detail,
                    None => &mut candidate.detail,
                };
                *detail = format!("{detail}; {vouched}");
            }
        }
        Ok(explanation)
    }
}

fn reply<T>(sender: oneshot::Sender<T>, answer: T) {
    if sender.send(answer).is_err() {
        tracing::debug!("the caller left before the answer was ready");
    }
}
