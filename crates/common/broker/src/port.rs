//! The interface to a broker connection: the commands that the caller sends, and the events that it
//! receives.
//!
//! Two enums and two bounded channels, so that the real adapter, the in-memory one and a recording
//! are interchangeable.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::budget::MemoryPermit;

/// The identifier of a subscription, valid across reconnects. Chosen by the caller, and never
/// reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SubscriptionId(pub u64);

/// The identifier of a barrier. Chosen by the caller, and never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BarrierId(pub u64);

/// A command to the adapter. Commands are carried out in the order in which they were sent.
#[derive(Clone, Debug)]
pub enum BrokerCommand {
    /// Subscribes now, and again after each reconnect, until [`BrokerCommand::Unsubscribe`].
    Subscribe {
        /// The identifier that the messages will carry.
        id: SubscriptionId,
        /// A NATS subject; wildcards are allowed.
        subject: String,
        /// The queue group. Each message goes to one of its members.
        group: Option<String>,
    },
    /// Unsubscribes without loss. Messages that the server sent before it read the UNSUB still
    /// arrive, followed by [`BrokerEvent::Unsubscribed`].
    Unsubscribe {
        /// The subscription to end.
        id: SubscriptionId,
    },
    /// Takes subscriptions off the server without loss, but keeps them for [`BrokerCommand::Resume`].
    /// [`Readers`](crate::Readers) send both commands.
    Suspend {
        /// The subscriptions. Unknown ones are ignored.
        ids: Vec<SubscriptionId>,
    },
    /// Makes suspended subscriptions again.
    Resume {
        /// The subscriptions. Those that are not suspended are ignored.
        ids: Vec<SubscriptionId>,
        /// Dropped when the server has confirmed them, or if there is no connection.
        receipt: Receipt,
    },
    /// Publishes a message at most once. Nothing is buffered while there is no connection.
    Publish(Publication),
    /// Publishes a message with a reply subject, at most once. With
    /// [`no_responders`](crate::BrokerConfig::no_responders), an empty message arrives on that subject
    /// if there is no subscriber.
    Request {
        /// A NATS subject without wildcards.
        subject: String,
        /// The subject for answers, to which the caller has subscribed.
        reply: String,
        /// The payload, at most the server's `max_payload`.
        payload: Bytes,
    },
    /// Requests [`BrokerEvent::BarrierPassed`], which arrives when the server has processed every
    /// earlier command. A barrier is lost if there is no connection, or if the connection ends.
    /// Send a new one after [`BrokerEvent::Connected`].
    Barrier {
        /// The identifier that the event will carry.
        id: BarrierId,
    },
    /// Requests a barrier that also passes only after every message that the server has sent so far.
    /// While a new connection is taking over, it waits for that one, and so do later commands.
    ReadBarrier {
        /// The identifier that the event will carry.
        id: BarrierId,
    },
    /// Closes the connection when the server has processed every earlier command, or after one
    /// second. [`BrokerEvent::Closed`] is the last event. Later commands are ignored.
    Close,
}

/// A token that is dropped when its command is done.
#[derive(Clone, Debug)]
pub struct Receipt {
    _open: mpsc::Sender<()>,
}

impl Receipt {
    /// Returns a receipt, and the channel that closes with it.
    pub(crate) fn new() -> (Self, mpsc::Receiver<()>) {
        let (sender, receiver) = mpsc::channel(1);
        (Self { _open: sender }, receiver)
    }
}

/// The NATS headers of a publication, as names and values. Many publications can share them.
pub type Headers = Arc<[(String, String)]>;

/// A message to publish.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publication {
    /// A NATS subject without wildcards.
    pub subject: String,
    /// NATS headers, in order. If there are none, a plain message is sent.
    pub headers: Headers,
    /// The payload. Together with the headers, at most the server's `max_payload`.
    pub payload: Bytes,
}

/// A message that a subscription received.
#[derive(Debug)]
pub struct Delivery {
    /// The subscription that received it.
    pub subscription: SubscriptionId,
    /// The subject that it was published on.
    pub subject: String,
    /// The NATS reply subject, if the publisher set one.
    pub reply: Option<String>,
    /// NATS headers, in order of arrival.
    pub headers: Vec<(String, String)>,
    /// The payload.
    pub payload: Bytes,
    /// This message's share of the memory budget. Dropping it releases the bytes.
    pub permit: MemoryPermit,
}

/// An event of the connection, or a message from it.
#[derive(Debug)]
pub enum BrokerEvent {
    /// The connection is up, and every live subscription has been sent to the server.
    Connected(ServerInfo),
    /// Another server of the cluster has taken over the connection, because the previous one is
    /// about to stop. No earlier command is lost or in doubt.
    Moved(ServerInfo),
    /// The connection is lost, and the adapter retries with backoff. Open barriers are lost as
    /// well, and everything that was published after the last passed barrier is in doubt.
    Disconnected {
        /// The reason, as readable text.
        reason: String,
    },
    /// An attempt to connect failed. The adapter keeps trying.
    ConnectFailed {
        /// The server that was tried.
        server: String,
        /// The reason, as readable text.
        reason: String,
    },
    /// A message for one of our subscriptions.
    Message(Delivery),
    /// The last message of this subscription has been delivered.
    Unsubscribed {
        /// The subscription that ended.
        id: SubscriptionId,
    },
    /// The server has processed every command that was sent before this barrier.
    BarrierPassed {
        /// The identifier of the barrier.
        id: BarrierId,
    },
    /// A publication was rejected before it reached the server. It was certainly not published.
    PublishRefused {
        /// The publication's subject.
        subject: String,
        /// The reason.
        reason: RefusedPublish,
    },
    /// The server denied an operation, or the subject of a subscription is illegal. Arrives before
    /// any barrier that follows the operation. A denied subscription is retried every 15
    /// [`ping_interval`](crate::BrokerConfig::ping_interval)s, and further denials are not
    /// reported.
    PermissionDenied {
        /// The operation.
        operation: Operation,
        /// Its subject.
        subject: String,
    },
    /// A subscription that was denied on this connection is now active, because permissions have
    /// changed.
    SubscriptionAllowed {
        /// Its subject.
        subject: String,
    },
    /// The server disconnected us, or announced that it will, because we read too slowly. Messages
    /// may have been lost before they reached us.
    Lagged {
        /// The number of lost messages, if it is known.
        lost: Option<u64>,
    },
    /// One of the [`Readers`](crate::Readers) has lost its connection, and perhaps messages of the shared
    /// subscriptions. Their groups may have had no member until this event. The server may keep the
    /// reader in them until its own pings fail.
    ReaderLost {
        /// The number of the reader, which is never reused.
        number: u64,
        /// The reason, as readable text.
        reason: String,
        /// True if it was behind, as for [`BrokerEvent::Lagged`].
        lagged: bool,
    },
    /// The adapter has closed. No event follows.
    Closed,
}

/// The server's description of itself, when a connection is established.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerInfo {
    /// The configured or discovered URL that was dialled, `nats://host:port`.
    pub url: String,
    /// `server_name` of INFO.
    pub name: String,
    /// `server_id` of INFO.
    pub id: String,
    /// `client_id` of INFO: the number of our connection on this server, or zero.
    pub connection: u64,
    /// `version` of INFO.
    pub version: String,
    /// `cluster` of INFO, if the server belongs to one.
    pub cluster: Option<String>,
    /// The largest payload, including headers, in bytes.
    pub max_payload: usize,
    /// True if the server supports NATS headers.
    pub headers: bool,
}

/// The reason why a publication was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusedPublish {
    /// There is no connection.
    Disconnected,
    /// Headers and payload exceed the server's `max_payload`, in bytes.
    TooLarge {
        /// The server's limit.
        max_payload: usize,
    },
    /// The subject is illegal for publishing: an empty token, a wildcard, white space or a control
    /// character.
    BadSubject,
    /// The message has headers, and the server does not support them.
    NoHeaders,
    /// The name or the value of a header is illegal: a colon or white space in the name, a line
    /// break or another control character.
    BadHeaders,
}

/// An operation that the server's permissions may deny.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// PUB or HPUB.
    Publish,
    /// SUB.
    Subscribe,
}
