//! chitchat's transport over our links. It is authenticated and encrypted, and needs no port.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use async_trait::async_trait;
use bytes::Bytes;
use chitchat::{
    ChitchatMessage, Deserializable, Serializable,
    transport::{Socket, Transport},
};
use tokio::sync::{Mutex, Notify, mpsc};

use super::{SendOverLink, address::Partners, inflation::is_within_limit};

/// Largest size of a gossip message, in bytes. chitchat has the same limit for a datagram.
pub const MESSAGE_BYTES_MAX: usize = 65_507;

/// Counters of gossip messages.
#[derive(Debug, Default)]
pub struct Traffic {
    /// Number of messages passed to a link.
    pub sent: AtomicU64,
    /// Number of messages to gateways that are not partners.
    pub unsent: AtomicU64,
    /// Number of messages received from links.
    pub received: AtomicU64,
    /// Number of received messages that were discarded, because they were too many, too long, not
    /// readable or not from a partner.
    pub discarded: AtomicU64,
}

impl Traffic {
    pub(super) fn discard(&self) {
        self.discarded.fetch_add(1, Ordering::Relaxed);
    }
}

/// The links with our partners.
#[derive(Clone)]
pub(super) struct Links {
    pub(super) partners: Arc<Partners>,
    pub(super) send: SendOverLink,
    pub(super) traffic: Arc<Traffic>,
}

/// A transport that opens one socket.
pub(super) struct LinkTransport(pub(super) Mutex<Option<LinkSocket>>);

/// A socket that receives messages from our links, and sends over them.
pub(super) struct LinkSocket {
    pub(super) links: Links,
    pub(super) inbox: mpsc::Receiver<(SocketAddr, Bytes)>,
    /// The signal that chitchat has handled a message. Its own listeners miss deleted keys.
    pub(super) handled: Arc<Notify>,
}

#[async_trait]
impl Transport for LinkTransport {
    async fn open(&self, _listen: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        let socket = self.0.lock().await.take();
        Ok(Box::new(socket.ok_or_else(|| anyhow::anyhow!("the socket is already open"))?))
    }
}

#[async_trait]
impl Socket for LinkSocket {
    /// Sends a message. Never waits or fails, because chitchat takes an error for a broken socket.
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> anyhow::Result<()> {
        let Some(link) = self.links.partners.at(to) else {
            self.links.traffic.unsent.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        };
        (self.links.send)(link, message.serialize_to_vec().into());
        self.links.traffic.sent.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the next message. Never fails, because an error ends chitchat. Cancel safe, as
    /// chitchat requires.
    async fn recv(&mut self) -> anyhow::Result<(SocketAddr, ChitchatMessage)> {
        // chitchat asks for the next message when it has done all other work.
        self.handled.notify_one();
        while let Some((from, bytes)) = self.inbox.recv().await {
            if let Some(message) = decode(&bytes) {
                self.links.traffic.received.fetch_add(1, Ordering::Relaxed);
                return Ok((from, message));
            }
            self.links.traffic.discard();
        }
        std::future::pending().await
    }
}

fn decode(bytes: &[u8]) -> Option<ChitchatMessage> {
    if bytes.len() > MESSAGE_BYTES_MAX || !is_within_limit(bytes) {
        return None;
    }
    let mut rest = bytes;
    ChitchatMessage::deserialize(&mut rest).ok().filter(|_| rest.is_empty())
}
