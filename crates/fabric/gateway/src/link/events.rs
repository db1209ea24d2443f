//! The queues for events to the shell. Control events never wait behind frames.

use std::sync::Arc;

use antiphon_core::LinkId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::{config::LinkConfig, port::LinkEvent};

/// The unit in which the budget for frames is counted, in bytes.
const ROOM_UNIT: usize = 1 << 10;

/// The receiving half: events of links, in the order in which the shell must handle them.
///
/// There are two queues. One holds frames, and events that must stay in order with them (such as the
/// end of a link). It is limited in number and bytes. The other holds all
/// other events, and is read first. When a queue is full, the links stop reading from the
/// connections that feed it, which slows down their peers.
#[derive(Debug)]
pub struct LinkEvents {
    control: mpsc::Receiver<LinkEvent>,
    data: mpsc::Receiver<DataEvent>,
}

/// A queued event, and its share of the byte budget, which is released when the event is received.
#[derive(Debug)]
struct DataEvent {
    event: LinkEvent,
    _room: Option<OwnedSemaphorePermit>,
}

impl LinkEvents {
    /// Returns the next event; `None` once all links have ended, whether by a shutdown or by a
    /// failure. Cancel safe.
    pub async fn recv(&mut self) -> Option<LinkEvent> {
        tokio::select! {
            biased;
            Some(event) = self.control.recv() => Some(event),
            Some(waited) = self.data.recv() => Some(waited.event),
            else => None,
        }
    }

    /// Returns the next event if one is queued, control events first.
    pub(crate) fn try_recv(&mut self) -> Option<LinkEvent> {
        let control = self.control.try_recv().ok();
        control.or_else(|| self.data.try_recv().ok().map(|waited| waited.event))
    }

    /// Returns the numbers of queued control events and data events.
    pub fn waiting(&self) -> (usize, usize) {
        (self.control.len(), self.data.len())
    }
}

/// The sending half.
#[derive(Clone, Debug)]
pub(crate) struct EventSink {
    control: mpsc::Sender<LinkEvent>,
    data: mpsc::Sender<DataEvent>,
    room: Arc<Semaphore>,
    room_max: usize,
}

pub(crate) fn channel(config: &LinkConfig) -> (EventSink, LinkEvents) {
    let (control, control_events) = mpsc::channel(config.control_events_max);
    let (data, data_events) = mpsc::channel(config.data_events_max);
    let room_max = (config.data_events_bytes_max / ROOM_UNIT).max(1);
    let room = Arc::new(Semaphore::new(room_max));
    let sink = EventSink { control, data, room, room_max };
    (sink, LinkEvents { control: control_events, data: data_events })
}

impl EventSink {
    /// Sends a control event, and waits while the queue is full. Drops the event if the shell has
    /// ended.
    pub(crate) async fn control(&self, event: LinkEvent) {
        if self.control.send(event).await.is_err() {
            tracing::debug!("dropped an event of a control connection: the gateway is stopping");
        }
    }

    /// Sends a frame of this size. Waits until the byte budget has room for it; a frame beyond the
    /// whole budget waits until all of it is free.
    pub(crate) async fn frame(&self, event: LinkEvent, bytes: usize) {
        let units = (bytes / ROOM_UNIT + 1).min(self.room_max);
        let units = u32::try_from(units).unwrap_or(u32::MAX);
        let room = Arc::clone(&self.room).acquire_many_owned(units).await.ok();
        self.send(DataEvent { event, _room: room }).await;
    }

    /// Sends an event that must stay in order with frames.
    pub(crate) async fn data(&self, event: LinkEvent) {
        self.send(DataEvent { event, _room: None }).await;
    }

    /// Reports that a link is down, after its last frame.
    pub(crate) async fn down(&self, link: LinkId, reason: String) {
        self.data(LinkEvent::Down { link, reason }).await;
    }

    async fn send(&self, event: DataEvent) {
        if self.data.send(event).await.is_err() {
            tracing::debug!("dropped an event of a data connection: the gateway is stopping");
        }
    }
}
