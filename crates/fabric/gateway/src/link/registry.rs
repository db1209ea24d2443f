//! The links that are up. Commands reach a link through this registry.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use antiphon_admin::LinkTraffic;
use antiphon_core::{Connection, GatewayId, LinkId, RegionId};
use bytes::Bytes;
use tokio::sync::{
    mpsc::{self, error::TrySendError},
    oneshot,
};

use super::{
    outbox::{ControlItem, DataItem},
    stats::{LinkCounters, Meter},
    stream::WireState,
};

/// The links that are up. The lock is held only for a look-up and a `try_send`, never while
/// waiting.
#[derive(Debug, Default)]
pub(crate) struct Registry {
    links: Mutex<BTreeMap<LinkId, Entry>>,
    last: AtomicU64,
    overflows: AtomicU64,
    dials_refused: AtomicU64,
    gossip_dropped: AtomicU64,
    late_commands: AtomicU64,
}

/// The sending half of one link.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) gateway: GatewayId,
    pub(crate) region: RegionId,
    pub(crate) control: mpsc::Sender<ControlItem>,
    pub(crate) data: mpsc::Sender<DataItem>,
    /// The channel for a request to close the link. The first request takes it.
    pub(crate) close: Option<oneshot::Sender<CloseRequest>>,
    pub(crate) meter: Arc<Meter>,
}

/// A request to close a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CloseRequest {
    /// Close once its control messages have been written.
    Orderly { reason: String },
    /// Close at once, because its queues have lost a message.
    AtOnce { reason: String },
}

impl Registry {
    /// Adds a link under a new number. It is removed when the returned value is dropped.
    pub(crate) fn register(self: &Arc<Self>, entry: Entry) -> Registered {
        let link = LinkId(self.last.fetch_add(1, Ordering::Relaxed) + 1);
        self.links().insert(link, entry);
        Registered { registry: Arc::clone(self), link }
    }

    pub(crate) fn control(&self, link: LinkId, item: ControlItem) {
        self.with(link, |entry| submit(&entry.control, item, "control"));
    }

    pub(crate) fn data(&self, link: LinkId, item: DataItem) {
        self.with(link, |entry| submit(&entry.data, item, "data"));
    }

    /// Queues a ping, behind all other messages of its connection.
    pub(crate) fn ping(&self, link: LinkId, connection: Connection, nonce: u64) {
        match connection {
            Connection::Control => self.control(link, ControlItem::Ping(nonce)),
            Connection::Data => self.data(link, DataItem::Ping(nonce)),
        }
    }

    pub(crate) fn pong(&self, link: LinkId, connection: Connection, nonce: u64) {
        match connection {
            Connection::Control => self.control(link, ControlItem::Pong(nonce)),
            Connection::Data => self.data(link, DataItem::Pong(nonce)),
        }
    }

    /// Sends gossip over a link, if fewer than `waiting_max` messages wait there.
    pub(crate) fn gossip(&self, link: LinkId, message: Bytes, waiting_max: usize) {
        let sent = self.links().get(&link).is_some_and(|Entry { control, .. }| {
            waiting(control) < waiting_max && control.try_send(ControlItem::Gossip(message)).is_ok()
        });
        if !sent {
            self.gossip_dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the peer of a link that is up.
    pub(crate) fn gateway(&self, link: LinkId) -> Option<GatewayId> {
        self.links().get(&link).map(|entry| entry.gateway.clone())
    }

    /// Returns the queue of the control connection of a link that is up.
    pub(crate) fn control_queue(&self, link: LinkId) -> Option<mpsc::Sender<ControlItem>> {
        self.links().get(&link).map(|entry| entry.control.clone())
    }

    pub(crate) fn close(&self, link: LinkId, reason: String) {
        self.with(link, |entry| {
            let request = match entry.control.try_send(ControlItem::Close) {
                // The queue is closed if the peer has closed first. Then our last messages are
                // already being written.
                Ok(()) | Err(TrySendError::Closed(_)) => CloseRequest::Orderly { reason },
                Err(TrySendError::Full(_)) => CloseRequest::AtOnce { reason },
            };
            request_close(entry, request);
            Submitted::Queued
        });
    }

    pub(crate) fn dial_refused(&self) {
        self.dials_refused.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn counters(&self) -> LinkCounters {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        LinkCounters {
            overflows: read(&self.overflows),
            dials_refused: read(&self.dials_refused),
            gossip_dropped: read(&self.gossip_dropped),
            late_commands: read(&self.late_commands),
        }
    }

    pub(crate) fn stats(&self) -> Vec<LinkTraffic> {
        self.links().iter().map(|(link, entry)| entry.stats(*link)).collect()
    }

    pub(crate) fn meters(&self) -> Vec<(LinkId, Arc<Meter>)> {
        self.links().iter().map(|(link, entry)| (*link, Arc::clone(&entry.meter))).collect()
    }

    fn with(&self, link: LinkId, act: impl FnOnce(&mut Entry) -> Submitted) {
        let mut links = self.links();
        let Some(entry) = links.get_mut(&link) else {
            self.late_commands.fetch_add(1, Ordering::Relaxed);
            return;
        };
        match act(entry) {
            Submitted::Queued => {}
            Submitted::Late => {
                self.late_commands.fetch_add(1, Ordering::Relaxed);
            }
            Submitted::Overflow(queue) => {
                self.overflows.fetch_add(1, Ordering::Relaxed);
                tracing::error!(%link, gateway = %entry.gateway, queue, "link queue overflowed");
                let reason = format!("bug: the {queue} queue overflowed");
                request_close(entry, CloseRequest::AtOnce { reason });
            }
        }
    }

    fn links(&self) -> MutexGuard<'_, BTreeMap<LinkId, Entry>> {
        self.links.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entry {
    fn stats(&self, link: LinkId) -> LinkTraffic {
        let traffic = |wire: &WireState, queued: usize| antiphon_admin::Connection {
            bytes_in: wire.bytes_in(),
            bytes_out: wire.bytes_out(),
            queued: queued as u64,
        };
        LinkTraffic {
            link: link.0,
            gateway: self.gateway.clone(),
            region: self.region.clone(),
            control: traffic(&self.meter.control, waiting(&self.control)),
            data: traffic(&self.meter.data, waiting(&self.data)),
            frames_out: self.meter.frames_out.load(Ordering::Relaxed),
            batches_out: self.meter.batches_out.load(Ordering::Relaxed),
            frames_in: self.meter.frames_in.load(Ordering::Relaxed),
            small_segment_bytes: self.meter.small_segment_bytes.get().copied(),
            // The shell adds these.
            rate_in: 0,
            rate_out: 0,
            certificate_end: None,
            certificate_life: None,
        }
    }
}

/// A link that is up. Once this is dropped, the link takes no more commands.
pub(crate) struct Registered {
    registry: Arc<Registry>,
    pub(crate) link: LinkId,
}

impl Drop for Registered {
    fn drop(&mut self) {
        self.registry.links().remove(&self.link);
    }
}

enum Submitted {
    Queued,
    /// The link has just ended.
    Late,
    Overflow(&'static str),
}

fn waiting<T>(queue: &mpsc::Sender<T>) -> usize {
    queue.max_capacity().saturating_sub(queue.capacity())
}

fn submit<T>(queue: &mpsc::Sender<T>, item: T, name: &'static str) -> Submitted {
    match queue.try_send(item) {
        Ok(()) => Submitted::Queued,
        Err(TrySendError::Full(_)) => Submitted::Overflow(name),
        Err(TrySendError::Closed(_)) => Submitted::Late,
    }
}

fn request_close(entry: &mut Entry, request: CloseRequest) {
    if let Some(close) = entry.close.take()
        && close.send(request).is_err()
    {
        tracing::debug!(gateway = %entry.gateway, "the link has already ended");
    }
}
