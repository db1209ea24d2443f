//! A broker connection for a client, which subscribes, publishes and receives. [`client`] adds the
//! caller's identity to it, and sends the requests of all operations.

mod arrivals;
pub(crate) mod client;
pub(crate) mod connect;
pub(crate) mod known_brokers;
pub(crate) mod recipients;
pub(crate) mod regions;
mod rejection;
mod shared;

use std::collections::VecDeque;
use std::time::Duration;

use antiphon_broker::{
    BarrierId, BrokerCommand, BrokerEvent, Operation, Publication, Readers, RefusedPublish,
    SubscriptionId,
};
use antiphon_https::dns;
use antiphon_reach::Origin;
use antiphon_wire::reach;
use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use rejection::Attempts;
pub(crate) use rejection::Rejection;

/// A subject beside that of a client's question to gateways, to which no gateway subscribes.
pub(crate) const UNUSED_SUBJECT: &str = "antiphon.broadcast.service.unused";
/// The longest wait for a lost broker between two steps. While the client collects replies, their
/// deadline applies instead.
const AWAY_MAX: Duration = Duration::from_secs(10);
/// The reason for a message that is refused meanwhile.
const CONNECTION_LOST: &str = "the connection is lost";

/// A broker connection: the client's ends of the two channels to the broker adapter.
#[derive(Debug)]
pub struct Connection {
    commands: mpsc::Sender<BrokerCommand>,
    events: mpsc::Receiver<(Instant, BrokerEvent)>,
    /// The events that arrived while the client waited for something else, with their times. The
    /// memory budget of the broker adapter limits their size.
    backlog: VecDeque<(Instant, BrokerEvent)>,
    /// See [`Self::set_optional`].
    optional_subjects: Vec<String>,
    broker: String,
    next_id: u64,
    readers: Readers,
    shared: Option<shared::Shared>,
}

/// An event for a client that collects replies.
#[derive(Debug)]
pub enum ConnectionEvent {
    /// A message arrived on a subscription.
    Message {
        /// The time of arrival.
        at: Instant,
        /// The subscription.
        subscription: SubscriptionId,
        /// The payload.
        payload: Bytes,
        /// The place where the message entered the fabric. `None` for the client's own region.
        origin: Option<Origin>,
    },
    /// Replies may have been lost.
    Trouble(String),
    /// The broker denies a subject of the question to gateways. Requests still work.
    QuestionDenied,
}

/// The reason why a broker connection cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectionError {
    /// No server accepted the connection in time.
    #[error("cannot connect to {servers} within {timeout:?}{reason}")]
    Unreachable {
        /// The servers that were tried.
        servers: String,
        /// The timeout.
        timeout: Duration,
        /// The last failure, with a separator before it. Empty if no failure was reported.
        reason: String,
    },
    /// The server denied permission.
    #[error("the broker denies permission to {operation} {subject}")]
    Denied {
        /// The operation.
        operation: &'static str,
        /// The subject.
        subject: String,
    },
    /// The message could not be published.
    #[error("cannot publish on {subject}: {reason}")]
    Refused {
        /// The subject.
        subject: String,
        /// The cause.
        reason: String,
    },
    /// The broker adapter has stopped.
    #[error("the broker connection is closed")]
    Ended,
    /// All servers reject the client's certificate, or the client rejects theirs.
    #[error("cannot connect to {server}: {reason}")]
    Rejected {
        /// The server that was tried last.
        server: String,
        /// The failure.
        reason: String,
    },
}

impl ConnectionError {
    /// Returns true if the broker is away, so that the same operation may succeed later.
    pub(crate) fn is_lost_broker(&self) -> bool {
        match self {
            Self::Unreachable { .. } => true,
            Self::Refused { reason, .. } => reason == CONNECTION_LOST,
            Self::Denied { .. } | Self::Ended | Self::Rejected { .. } => false,
        }
    }
}

impl Connection {
    /// Waits until the broker adapter behind these channels is connected.
    ///
    /// # Errors
    /// Returns `ConnectionError::Unreachable` with the last failure after the time `within`.
    /// `servers` is only used in that message. Returns `ConnectionError::Rejected` without waiting.
    pub async fn establish(
        commands: mpsc::Sender<BrokerCommand>,
        mut events: mpsc::Receiver<BrokerEvent>,
        servers: &[String],
        within: Duration,
    ) -> Result<Self, ConnectionError> {
        let mut reason = String::new();
        let mut attempts = Attempts::default();
        let connected = dns::timeout(within, async {
            loop {
                match events.recv().await {
                    Some(BrokerEvent::Connected(server)) => break Ok(server),
                    Some(BrokerEvent::ConnectFailed { server, reason: why }) => {
                        if attempts.is_last(&server, &why) {
                            break Err(ConnectionError::Rejected { server, reason: why });
                        }
                        reason = format!(": {server}: {why}");
                    }
                    Some(BrokerEvent::Closed) | None => break Err(ConnectionError::Ended),
                    Some(_) => {}
                }
            }
        });
        let server = match connected.await {
            Some(connected) => connected?,
            None => {
                let servers = servers.join(", ");
                return Err(ConnectionError::Unreachable { servers, timeout: within, reason });
            }
        };
        let (broker, backlog) = (server.url, VecDeque::new());
        Ok(Self {
            commands,
            events: arrivals::timed(events),
            backlog,
            broker,
            next_id: 0,
            readers: Readers::default(),
            shared: None,
            optional_subjects: Vec::new(),
        })
    }

    /// Lets the replies of many nodes arrive over the adapter's further connections too.
    pub(crate) fn with_readers(self, readers: Readers) -> Self {
        Self { readers, ..self }
    }

    /// Returns the URL of the connected broker.
    pub fn broker(&self) -> &str {
        &self.broker
    }

    /// Subscribes to a subject. Returns after the server has processed the subscription.
    pub(crate) async fn subscribe(
        &mut self,
        subject: String,
    ) -> Result<SubscriptionId, ConnectionError> {
        let id = self.begin_subscription(subject).await?;
        self.flush().await?;
        Ok(id)
    }

    /// Subscribes to a subject without waiting. The server processes this before any later message.
    pub(crate) async fn begin_subscription(
        &mut self,
        subject: String,
    ) -> Result<SubscriptionId, ConnectionError> {
        let id = SubscriptionId(self.fresh_id());
        self.send(BrokerCommand::Subscribe { id, subject, group: None }).await?;
        Ok(id)
    }

    /// Publishes a message with a NATS reply subject.
    pub(crate) async fn request(
        &mut self,
        subject: String,
        reply: String,
        payload: Bytes,
    ) -> Result<(), ConnectionError> {
        self.send(BrokerCommand::Request { subject, reply, payload }).await
    }

    /// Ends a subscription. Messages that still arrive on it are ignored.
    pub(crate) async fn unsubscribe(&mut self, id: SubscriptionId) -> Result<(), ConnectionError> {
        let id = self.end_sharing(id);
        match self.readers.unsubscribe(id) {
            Some(command) => self.send(command).await,
            None => Ok(()),
        }
    }

    /// Publishes a message without headers.
    ///
    /// # Errors
    /// Returns an error if the connection has closed. If the server rejects the message,
    /// [`next`](Self::next) returns the error.
    pub(crate) async fn publish(
        &mut self,
        subject: String,
        payload: Bytes,
    ) -> Result<(), ConnectionError> {
        let publication = Publication { subject, headers: Default::default(), payload };
        self.send(BrokerCommand::Publish(publication)).await
    }

    /// Waits until the server has processed everything that was sent. Waits ten seconds for a lost
    /// server.
    pub(crate) async fn flush(&mut self) -> Result<(), ConnectionError> {
        let servers = self.broker.clone();
        let flushed = timeout(AWAY_MAX, self.processed()).await;
        flushed.unwrap_or_else(|_| {
            let reason = ": the connection was lost and did not come back".to_owned();
            Err(ConnectionError::Unreachable { servers, timeout: AWAY_MAX, reason })
        })
    }

    /// Waits for a lost server like [`Self::flush`], and forgets the messages that were refused while it was
    /// away. Each of those would otherwise end a later request.
    pub(crate) async fn recover(&mut self) -> Result<(), ConnectionError> {
        self.flush().await?;
        self.backlog.retain(|(_, event)| !matches!(event, BrokerEvent::PublishRefused { .. }));
        Ok(())
    }

    /// Sets the subjects of a message that the client can do without. Their denial is not an error.
    pub(crate) fn set_optional(&mut self, subjects: Vec<String>) {
        self.optional_subjects = subjects;
    }

    fn may_be_denied(&self, subject: &str) -> bool {
        subject == UNUSED_SUBJECT
            || self.optional_subjects.iter().any(|optional| optional == subject)
    }

    async fn processed(&mut self) -> Result<(), ConnectionError> {
        let id = BarrierId(self.fresh_id());
        self.send(BrokerCommand::Barrier { id }).await?;
        loop {
            let (at, event) = self.events.recv().await.ok_or(ConnectionError::Ended)?;
            match event {
                BrokerEvent::BarrierPassed { id: passed } if passed == id => return Ok(()),
                // The barrier was lost with the old connection. The adapter restores the
                // subscriptions.
                BrokerEvent::Connected(server) => {
                    self.broker = server.url;
                    self.send(BrokerCommand::Barrier { id }).await?;
                }
                BrokerEvent::Moved(server) => self.broker = server.url,
                // The denial of a question can arrive after the client has stopped asking.
                BrokerEvent::PermissionDenied { subject, .. }
                    if reach::is_subject(&subject) || self.may_be_denied(&subject) => {}
                BrokerEvent::PermissionDenied { operation, subject } => {
                    return Err(denied(operation, subject));
                }
                BrokerEvent::Closed => return Err(ConnectionError::Ended),
                BrokerEvent::Message(_)
                | BrokerEvent::Disconnected { .. }
                | BrokerEvent::Lagged { .. }
                | BrokerEvent::ReaderLost { .. }
                | BrokerEvent::PublishRefused { .. } => {
                    self.backlog.push_back((at, event));
                }
                BrokerEvent::ConnectFailed { .. }
                | BrokerEvent::Unsubscribed { .. }
                | BrokerEvent::SubscriptionAllowed { .. }
                | BrokerEvent::BarrierPassed { .. } => {}
            }
        }
    }

    /// Waits for the next message or problem.
    pub async fn next(&mut self) -> Result<ConnectionEvent, ConnectionError> {
        loop {
            let (at, event) = match self.backlog.pop_front() {
                Some(early) => early,
                None => self.events.recv().await.ok_or(ConnectionError::Ended)?,
            };
            let heard = self.heard(at, event)?;
            self.replace_broken_group();
            if let Some(heard) = heard {
                return Ok(heard);
            }
        }
    }

    /// Flushes and closes the connection.
    pub async fn close(mut self) {
        if self.send(BrokerCommand::Close).await.is_ok() {
            while let Some((_, event)) = self.events.recv().await {
                if matches!(event, BrokerEvent::Closed) {
                    break;
                }
            }
        }
    }

    fn heard(
        &mut self,
        at: Instant,
        event: BrokerEvent,
    ) -> Result<Option<ConnectionEvent>, ConnectionError> {
        match event {
            BrokerEvent::Message(delivery) => {
                let origin = regions::origin(&delivery.headers);
                let Some(subscription) = self.known_id(delivery.subscription, at) else {
                    return Ok(None);
                };
                let payload = delivery.payload;
                Ok(Some(ConnectionEvent::Message { at, subscription, payload, origin }))
            }
            // Only a shared subscription can lose replies with a reader.
            BrokerEvent::ReaderLost { .. } if self.shared.is_none() => Ok(None),
            // The broker has closed it, so the other members get its share.
            BrokerEvent::ReaderLost { lagged: true, .. } => {
                self.heard(at, BrokerEvent::Lagged { lost: None })
            }
            BrokerEvent::Disconnected { reason } | BrokerEvent::ReaderLost { reason, .. } => {
                self.on_member_lost();
                Ok(Some(ConnectionEvent::Trouble(format!(
                    "the broker connection was lost: {reason}"
                ))))
            }
            BrokerEvent::Lagged { lost } => {
                let count = lost.map_or(String::new(), |lost| format!("{lost} "));
                Ok(Some(ConnectionEvent::Trouble(format!(
                    "{count}messages were lost because the client read too slowly"
                ))))
            }
            BrokerEvent::PermissionDenied { subject, .. }
                if self.optional_subjects.contains(&subject) =>
            {
                Ok(Some(ConnectionEvent::QuestionDenied))
            }
            BrokerEvent::PublishRefused { subject, .. }
            | BrokerEvent::PermissionDenied { subject, .. }
                if self.may_be_denied(&subject) =>
            {
                Ok(None)
            }
            // The client repeats a question that gets no answer.
            BrokerEvent::PublishRefused { subject, .. } if reach::is_subject(&subject) => Ok(None),
            BrokerEvent::PermissionDenied { subject, .. } if reach::is_subject(&subject) => {
                Ok(Some(ConnectionEvent::QuestionDenied))
            }
            BrokerEvent::PublishRefused { subject, reason } => {
                Err(ConnectionError::Refused { subject, reason: refusal(reason) })
            }
            BrokerEvent::PermissionDenied { operation, subject } => Err(denied(operation, subject)),
            BrokerEvent::Closed => Err(ConnectionError::Ended),
            BrokerEvent::Connected(server) | BrokerEvent::Moved(server) => {
                self.broker = server.url;
                Ok(None)
            }
            BrokerEvent::ConnectFailed { .. }
            | BrokerEvent::SubscriptionAllowed { .. }
            | BrokerEvent::Unsubscribed { .. }
            | BrokerEvent::BarrierPassed { .. } => Ok(None),
        }
    }

    /// Sends a command to the adapter. Reads events at the same time, because the adapter may wait
    /// for space in the event channel before it reads commands.
    async fn send(&mut self, command: BrokerCommand) -> Result<(), ConnectionError> {
        loop {
            tokio::select! {
                permit = self.commands.reserve() => {
                    permit.map_err(|_| ConnectionError::Ended)?.send(command);
                    return Ok(());
                }
                event = self.events.recv() => {
                    let event = event.ok_or(ConnectionError::Ended)?;
                    self.backlog.push_back(event);
                }
            }
        }
    }

    fn fresh_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }
}

fn denied(operation: Operation, subject: String) -> ConnectionError {
    let operation = match operation {
        Operation::Publish => "publish on",
        Operation::Subscribe => "subscribe to",
    };
    ConnectionError::Denied { operation, subject }
}

fn refusal(reason: RefusedPublish) -> String {
    match reason {
        RefusedPublish::Disconnected => CONNECTION_LOST.to_owned(),
        RefusedPublish::TooLarge { max_payload } => {
            format!("the message exceeds the broker's limit of {max_payload} bytes")
        }
        RefusedPublish::BadSubject => "the subject is invalid".to_owned(),
        RefusedPublish::NoHeaders | RefusedPublish::BadHeaders => {
            "the headers were rejected".to_owned()
        }
    }
}
