//! NATS adapter: the connection to a region's broker, behind two enums and two bounded channels.
//!
//! [`connect`] starts the real adapter, and `MemoryBroker` one for tests. Both return a
//! [`Broker`]. The caller sends [`BrokerCommand`]s and receives [`BrokerEvent`]s. It must keep
//! receiving while it sends, because both channels are bounded.
//!
//! # Why not async-nats
//!
//! A gateway needs three guarantees that the usual client library (async-nats 0.53) does not give:
//!
//! - **Unsubscribe without loss.** async-nats forgets a subscription when it writes UNSUB, and
//!   drops the messages that the server sent before it read the UNSUB. This adapter keeps the
//!   subscription until the server has answered a PING that was written after the UNSUB.
//! - **A barrier.** The flush of async-nats completes when the socket has accepted the bytes.
//!   [`BrokerCommand::Barrier`] completes when the server has answered a PING that was written
//!   after every earlier publication.
//! - **Back pressure instead of drops.** async-nats drops messages when a subscriber's channel is
//!   full. This adapter stops reading while subscribers hold more than a byte budget
//!   ([`MemoryBudget`]), so that TCP slows the server down.
//!
//! async-nats also sends commands late after a reconnect, and only reports lame duck mode instead
//! of moving to another server. Each of these would lose or duplicate messages.
//!
//! # Behaviour to know about
//!
//! - A server disconnects a client that reads too slowly: when a write takes longer than
//!   `write_deadline` (10 s by default), or when more than `max_pending` bytes wait. The adapter
//!   then reports [`BrokerEvent::Lagged`]. It also does so after any other disconnect that happens
//!   before everything held back is known to have been read. [`Readers`] spread a burst over
//!   several connections.
//! - While reading is paused, the adapter does not see the server's PINGs. It sends a PONG at each
//!   ping interval instead, so that the server keeps the connection, and does not count missed
//!   answers itself. Writing continues.
//! - PONGs arrive in the same stream as messages. A caller that drops a [`MemoryPermit`] only after
//!   a barrier or an unsubscribe may wait forever if the budget is used up by then.
//! - Messages are delivered at most once. Publications are rejected while there is no connection;
//!   they are never buffered. After a disconnect, everything that was written since the last passed
//!   barrier is in doubt.
//! - When a server announces its shutdown (lame duck mode), or when certificates are renewed, the
//!   adapter opens a second connection, subscribes there, and then closes the first one. No message
//!   is lost, and publications continue. [`BrokerEvent::Moved`] reports that the connection goes to
//!   another server. Meanwhile, changes of subscriptions wait for up to half a second, and so do
//!   messages on the new connection. A queue group may then give us our own messages, even without
//!   [`BrokerConfig::echo`].
//! - A message without a queue group that arrives on two successive connections is delivered once,
//!   except beyond 100,000 messages a second. So the adapter may skip a message if another one with
//!   the same subject, headers and payload arrived just before the connection was replaced.
//! - When a connection to a cluster is lost while we were in a queue group, publications wait until
//!   0.2 seconds after the loss. Otherwise, the cluster might deliver them twice.
//! - A server does not notify clients when it reloads its limits. With
//!   [`BrokerConfig::limits_interval`], the adapter regularly logs in a second time to read them.
//!   It reports changed limits as [`BrokerEvent::Disconnected`] and [`BrokerEvent::Connected`]; no
//!   message is lost.
//! - If TLS is configured, the adapter sends nothing in plain text. It only reads INFO.
//! - An `-ERR` that cannot be attributed to a command ends the connection, with its text as the
//!   reason, because some command failed and it is unknown which.
//!
//! # Limits
//!
//! - The channels: [`BrokerConfig::queue_len_max`] commands and as many events. Up to 128 more commands
//!   wait in the adapter.
//! - Messages that subscribers hold: [`BrokerConfig::memory_bytes_max`], plus one message and one
//!   read. A held payload may keep up to eight times its size in memory.
//! - Commands that are not yet written: 64 KiB, or one message.
//! - Open barriers: 16384. Discovered servers: 64.
//!
//! Works with nats-server 2.9 and later, and with Choria's broker, which embeds it.

pub mod auth;
mod batches;
mod broker;
pub mod budget;
pub mod config;
mod connection;
mod denied;
mod driver;
mod duplicates;
mod limits;
#[cfg(feature = "in-memory")]
pub mod memory;
pub mod monitor;
pub mod port;
mod port_end;
pub mod protocol;
mod readers;
mod relay;
pub mod servers;
pub mod srv;
mod state;
pub mod stats;
mod subscriptions;

pub use auth::{Auth, AuthError, Secret};
pub use batches::BatchReceiver;
pub use broker::{Broker, connect};
pub use budget::{MemoryBudget, MemoryPermit};
pub use config::{BrokerConfig, ConfigError, TlsOptions};
#[cfg(feature = "in-memory")]
pub use memory::MemoryBroker;
pub use monitor::{
    ClosedConnection, Coverage, Hindrance, Listener, MonitorError, MonitorPages, MonitorUrl,
    MonitorUrlError, MonitoredConnection, Monitors, Question, Routez, ServerState,
    ServerSubscribers, Subscriber, Varz, VarzCluster, WantedSubject,
};
pub use port::{
    BarrierId, BrokerCommand, BrokerEvent, Delivery, Headers, Operation, Publication, Receipt,
    RefusedPublish, ServerInfo, SubscriptionId,
};
pub use readers::{Presence, Readers};
pub use relay::{Relay, Relays};
pub use servers::{ServerUrl, ServerUrlError};
pub use srv::{Srv, SrvError};
pub use stats::Stats;
