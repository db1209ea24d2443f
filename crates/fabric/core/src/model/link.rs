//! Link events and link commands, which the state machine and its driver exchange.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};

use crate::model::{
    action::Connection,
    control::Control,
    event::Malformed,
    frame::Frame,
    id::{Epoch, LinkId},
};

/// Time limit for a TCP connection to a peer. It allows for a full queue of some seconds in the
/// network, and for a lost packet.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for the whole setup of a link, however steady its progress is.
pub const SETUP_MAX: Duration = Duration::from_secs(120);

/// Returns the time for which a setup may receive nothing, on a line with this round trip. TCP can
/// repeat a packet at least once in that time.
#[must_use]
pub fn setup_stall(rtt: Duration) -> Duration {
    Duration::from_secs(10).max(rtt * 8)
}

/// An event from an established link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkFact {
    /// Bytes arrived that do not form a whole message yet. They show that the peer is alive, as a
    /// whole message does.
    Heard {
        /// The link.
        link: LinkId,
        /// The connection of that link.
        connection: Connection,
    },
    /// The peer sent a ping.
    Ping {
        /// The link.
        link: LinkId,
        /// The connection of that link. The answer uses the same one.
        connection: Connection,
        /// The number to return.
        nonce: u64,
    },
    /// The peer answered our ping.
    Pong {
        /// The link.
        link: LinkId,
        /// The connection of that link.
        connection: Connection,
        /// The number that we sent.
        nonce: u64,
    },
    /// TCP's counts for both connections, since they were opened. The driver reports them every
    /// 2 s, if the system provides them.
    Segments {
        /// The link.
        link: LinkId,
        /// The number of segments with data that were sent, including repeated ones.
        sent: u64,
        /// The number of those that were repeated because they were lost.
        repeated: u64,
    },
    /// A control message arrived. Its adverts are verified, and those that failed have been
    /// removed.
    FromPeer {
        /// The link.
        link: LinkId,
        /// The message.
        message: Control,
    },
    /// A frame arrived on the data connection. If its end-to-end part is invalid, only the reason
    /// is left of it.
    Frame {
        /// The link.
        link: LinkId,
        /// The frame with its sequence number.
        #[serde(flatten)]
        arrived: Sequenced<Result<Box<Frame>, Malformed>>,
    },
    /// The driver has compressed frames that it was told to send. Without this event, frames count
    /// with their weight against the window of the link.
    Compressed {
        /// The link.
        link: LinkId,
        /// The frames and their sizes.
        frames: Compressed,
    },
}

/// The sizes of the frames that a link has written since its previous report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compressed {
    /// The epoch of the last of these frames.
    pub epoch: Epoch,
    /// The number after that of the last of these frames.
    pub next: u64,
    /// Their weight, in bytes.
    pub plain_bytes: u64,
    /// Their size on the wire, in bytes.
    pub wire_bytes: u64,
}

/// A command for a link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkOrder {
    /// Close the link, after sending what was queued for its control connection.
    CloseLink {
        /// The link.
        link: LinkId,
        /// The reason, as text for people.
        reason: String,
    },
    /// Send a ping.
    Ping {
        /// The link.
        link: LinkId,
        /// The connection of that link.
        connection: Connection,
        /// The number that the peer returns.
        nonce: u64,
    },
    /// Answer the peer's ping.
    Pong {
        /// The link.
        link: LinkId,
        /// The connection on which the ping arrived.
        connection: Connection,
        /// The number in the peer's ping.
        nonce: u64,
    },
    /// Send a message on the control connection.
    Control {
        /// The link.
        link: LinkId,
        /// The message.
        message: Control,
    },
    /// Send a frame on the data connection. It fits into the peer's credit.
    Send {
        /// The link.
        link: LinkId,
        /// The frame with its sequence number. The session keeps the same frame until the peer
        /// acknowledges it.
        #[serde(flatten)]
        sequenced: Sequenced<Arc<Frame>>,
    },
}

/// A frame with its sequence number in one direction of a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sequenced<F> {
    /// The epoch of the sender.
    pub epoch: Epoch,
    /// The sequence number in that epoch.
    pub number: u64,
    /// The weight of the frame in credit, in bytes, as computed by the sender.
    pub weight: u64,
    /// The frame.
    pub frame: F,
}

impl LinkFact {
    /// Returns true if the event only shows that the peer is alive, or how good the line is.
    #[must_use]
    pub const fn is_sign_of_life(&self) -> bool {
        matches!(
            self,
            Self::Heard { .. } | Self::Ping { .. } | Self::Pong { .. } | Self::Segments { .. }
        )
    }
}
