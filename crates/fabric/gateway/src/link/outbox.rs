//! The messages that a link sends. Each stream takes queued messages when its connection is ready.

use std::{
    collections::VecDeque,
    future::Future as _,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use antiphon_core::{Compressed, Control, Frame, Sequenced};
use antiphon_proto::{
    OutgoingFrame,
    v1::{self, ControlMessage, DataMessage, control_message, data_message},
};
use bytes::Bytes;
use futures_util::Stream;
use prost::Message as _;
use tokio::{
    sync::mpsc,
    time::{Instant, Sleep, sleep_until},
};

use super::{
    chains::SentChains, compress::Compressor, config::LinkConfig, port::Notary, stats::Meter,
};

/// An item in the queue of a control connection.
#[derive(Debug)]
pub(crate) enum ControlItem {
    Message(Control),
    Ping(u64),
    Pong(u64),
    Gossip(Bytes),
    /// The end of the stream. Later items are not sent.
    Close,
}

/// An item in the queue of a data connection.
#[derive(Debug)]
pub(crate) enum DataItem {
    Frame(Sequenced<Arc<Frame>>),
    Ping(u64),
    Pong(u64),
}

/// The messages of a control connection: a greeting, then the queued messages.
pub(crate) struct ControlOutbox {
    greeting: Option<ControlMessage>,
    queue: mpsc::Receiver<ControlItem>,
    notary: Arc<dyn Notary>,
    chains: SentChains,
}

impl ControlOutbox {
    pub(crate) fn new(
        greeting: control_message::Body,
        queue: mpsc::Receiver<ControlItem>,
        notary: Arc<dyn Notary>,
    ) -> Self {
        Self {
            greeting: Some(ControlMessage { body: Some(greeting) }),
            queue,
            notary,
            chains: SentChains::default(),
        }
    }

    /// Encodes a message, and signs it if a third region carries it for us.
    fn encode(&mut self, message: &Control) -> ControlMessage {
        let body = match antiphon_proto::encode_control(message).body {
            Some(control_message::Body::Relayed(relayed)) if relayed.origin.is_none() => {
                Some(control_message::Body::Relayed(self.notary.sign_relayed(relayed)))
            }
            Some(control_message::Body::Adverts(mut adverts)) => {
                self.chains.cut(&mut adverts);
                Some(control_message::Body::Adverts(adverts))
            }
            body => body,
        };
        ControlMessage { body }
    }
}

impl Stream for ControlOutbox {
    type Item = ControlMessage;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<ControlMessage>> {
        if let Some(greeting) = self.greeting.take() {
            return Poll::Ready(Some(greeting));
        }
        let body = match ready!(self.queue.poll_recv(cx)) {
            None | Some(ControlItem::Close) => {
                self.queue.close();
                return Poll::Ready(None);
            }
            Some(ControlItem::Message(message)) => {
                return Poll::Ready(Some(self.encode(&message)));
            }
            Some(ControlItem::Ping(nonce)) => control_message::Body::Ping(v1::Ping { nonce }),
            Some(ControlItem::Pong(nonce)) => control_message::Body::Pong(v1::Pong { nonce }),
            Some(ControlItem::Gossip(message)) => control_message::Body::Gossip(message),
        };
        Poll::Ready(Some(ControlMessage { body: Some(body) }))
    }
}

/// The messages of a data connection: a greeting, then batches of the queued frames, limited in
/// frames and bytes. There is no timer: a batch contains the frames that were queued while the
/// connection was busy.
pub(crate) struct DataOutbox {
    greeting: Option<DataMessage>,
    queue: mpsc::Receiver<DataItem>,
    /// Items that were taken from the queue, at most `frames_max`.
    taken: VecDeque<DataItem>,
    /// A frame that was too large for the previous batch.
    left: Option<OutgoingFrame>,
    buffer: Vec<DataItem>,
    frames_max: usize,
    bytes_max: usize,
    compressor: Compressor,
    /// A timer for the time at which the compressor's window may have been idle for too long.
    idle: Option<Pin<Box<Sleep>>>,
    meter: Arc<Meter>,
    notary: Arc<dyn Notary>,
}

impl DataOutbox {
    pub(crate) fn new(
        greeting: data_message::Body,
        queue: mpsc::Receiver<DataItem>,
        (config, notary): (&LinkConfig, &Arc<dyn Notary>),
        meter: Arc<Meter>,
    ) -> Self {
        Self {
            greeting: Some(DataMessage { body: Some(greeting) }),
            queue,
            taken: VecDeque::new(),
            left: None,
            buffer: Vec::new(),
            frames_max: config.batch_frames_max,
            bytes_max: config.batch_bytes_max,
            compressor: Compressor::default(),
            idle: None,
            meter,
            notary: Arc::clone(notary),
        }
    }

    /// Takes the queued items. Pending only if there is nothing to send.
    fn poll_take(&mut self, cx: &mut Context<'_>) -> Poll<Option<()>> {
        let room = self.frames_max.saturating_sub(self.taken.len());
        if room > 0 {
            let polled = self.queue.poll_recv_many(cx, &mut self.buffer, room);
            self.taken.extend(self.buffer.drain(..));
            if self.taken.is_empty() && self.left.is_none() {
                return polled.map(|count| (count > 0).then_some(()));
            }
        }
        Poll::Ready(Some(()))
    }

    fn next_message(&mut self) -> Option<data_message::Body> {
        if self.left.is_none() {
            match self.taken.front() {
                Some(DataItem::Frame(_)) | None => {}
                Some(DataItem::Ping(nonce)) => {
                    let ping = v1::Ping { nonce: *nonce };
                    self.taken.pop_front();
                    return Some(data_message::Body::Ping(ping));
                }
                Some(DataItem::Pong(nonce)) => {
                    let pong = v1::Pong { nonce: *nonce };
                    self.taken.pop_front();
                    return Some(data_message::Body::Pong(pong));
                }
            }
        }
        let frames = self.next_frames();
        if frames.is_empty() {
            return None;
        }
        self.meter.sent(frames.len() as u64);
        let full = self.left.is_some() || frames.len() == self.frames_max;
        let (epoch, last) = frames.last()?.position();
        let plain_bytes = frames.iter().map(OutgoingFrame::weight).sum();
        let batch = self.compressor.batch(frames, full);
        let wire_bytes = batch.encoded_len() as u64;
        self.meter.wire_sizes.add(Compressed { epoch, next: last + 1, plain_bytes, wire_bytes });
        Some(data_message::Body::Batch(batch))
    }

    /// Ends the compressor's window if it has been idle for too long. Pending otherwise.
    fn poll_idle(&mut self, cx: &mut Context<'_>) -> Poll<v1::Batch> {
        loop {
            let Some(at) = self.compressor.idle_at() else {
                self.idle = None;
                return Poll::Pending;
            };
            let sleep = self.idle.get_or_insert_with(|| Box::pin(sleep_until(at)));
            ready!(sleep.as_mut().poll(cx));
            if at <= Instant::now() {
                self.idle = None;
                return Poll::Ready(self.compressor.end());
            }
            // Batches were sent in the meantime.
            sleep.as_mut().reset(at);
        }
    }

    /// Returns frames up to the limits, or up to the next ping. A frame beyond the limit is
    /// returned alone.
    fn next_frames(&mut self) -> Vec<OutgoingFrame> {
        let mut frames = Vec::new();
        let mut bytes = 0;
        while frames.len() < self.frames_max {
            let Some(frame) = self.left.take().or_else(|| self.next_frame()) else { break };
            bytes += frame.encoded_len();
            if !frames.is_empty() && bytes > self.bytes_max {
                self.left = Some(frame);
                break;
            }
            frames.push(frame);
        }
        frames
    }

    fn next_frame(&mut self) -> Option<OutgoingFrame> {
        match self.taken.pop_front()? {
            DataItem::Frame(frame) if frame.frame.origin.is_some() => {
                let mut message = antiphon_proto::encode_sequenced(&frame);
                message.end = self.notary.sign_origin(message.end);
                Some(message.into())
            }
            DataItem::Frame(frame) => Some((&frame).into()),
            ping @ (DataItem::Ping(_) | DataItem::Pong(_)) => {
                self.taken.push_front(ping);
                None
            }
        }
    }
}

impl Stream for DataOutbox {
    type Item = DataMessage;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<DataMessage>> {
        if let Some(greeting) = self.greeting.take() {
            return Poll::Ready(Some(greeting));
        }
        let body = match self.poll_take(cx) {
            Poll::Ready(Some(())) => self.next_message(),
            Poll::Ready(None) => return Poll::Ready(None),
            Poll::Pending => Some(data_message::Body::Batch(ready!(self.poll_idle(cx)))),
        };
        Poll::Ready(Some(DataMessage { body }))
    }
}

#[cfg(test)]
mod tests;
