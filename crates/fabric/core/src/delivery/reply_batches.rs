//! Replies to one request, collected so that they cross a link in one frame.
//!
//! Thousands of nodes answer a broadcast, and all of them return the same request id and return
//! address. This module collects replies while more messages are waiting behind them, during a
//! [burst](super::burst), or in a [streak](super::streaks). So a single reply to an idle gateway is never
//! delayed. A batch is also limited in time, in replies and in bytes.

use std::{collections::VecDeque, time::Duration};

use antiphon_wire::Federation;
use bytes::Bytes;

use super::request_batches::WINDOW;

/// Limit on the requests whose replies are collected at the same time. A further one closes the
/// least recently used batch.
const OPEN_MAX: usize = 32;
/// Limit on the replies in one frame. A larger frame would save little more, and would delay other
/// frames.
const REPLIES_MAX: usize = 128;
/// Limit on the bytes of replies in one frame. A larger single reply gets its own frame.
const BYTES_MAX: u64 = 64 << 10;
/// Limit on the frames of a batch that waits. They leave together, and so wake the peer once.
const WAITING_FRAMES_MAX: usize = 8;
/// Bytes that each reply adds to a frame besides its payload.
const EACH: u64 = 4;

/// The open batches. `R` is the data read from the first reply, which is valid for all replies.
///
/// Limits: [`OPEN_MAX`] batches of up to [`WAITING_FRAMES_MAX`] times [`BYTES_MAX`] bytes, for [`WINDOW`]
/// or their wait.
#[derive(Debug)]
pub(crate) struct ReplyBatches<R> {
    /// The batches, ordered by their latest reply. Each has its own return address. They are boxed,
    /// because each reply moves one.
    open: VecDeque<Box<ReplyBatch<R>>>,
}

/// Replies to the same request and client.
#[derive(Debug)]
pub(crate) struct ReplyBatch<R> {
    /// The data read from the first reply.
    pub(crate) read: R,
    /// The time when the first reply arrived.
    pub(crate) since: Duration,
    /// The payloads of each frame, in the order of their arrival.
    pub(crate) frames: Vec<Vec<Bytes>>,
    /// The time for which it stays open even if the gateway is idle.
    pub(crate) wait: Option<Duration>,
    address: Federation,
    /// The bytes of the last frame.
    bytes: u64,
}

/// The capacity of one frame.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchLimits {
    replies: usize,
    bytes: u64,
}

impl BatchLimits {
    /// Returns the capacity for several replies, in a frame of at most `frame_bytes_max` bytes.
    pub(crate) fn for_several(frame_bytes_max: u64) -> Self {
        Self { replies: REPLIES_MAX, bytes: BYTES_MAX.min(frame_bytes_max) }
    }
}

impl<R> ReplyBatches<R> {
    pub(crate) fn new() -> Self {
        Self { open: VecDeque::new() }
    }

    /// Takes out the open batch with this return address, so that the caller can add to it.
    pub(crate) fn take(&mut self, address: &Federation) -> Option<Box<ReplyBatch<R>>> {
        let at = self.open.iter().rposition(|batch| batch.is_for(address))?;
        self.open.remove(at)
    }

    /// Keeps a batch open for more replies. Returns the batch that it displaces, if any.
    pub(crate) fn keep(&mut self, batch: Box<ReplyBatch<R>>) -> Option<Box<ReplyBatch<R>>> {
        let full = self.open.len() >= OPEN_MAX;
        let displaced = if full { self.open.pop_front() } else { None };
        self.open.push_back(batch);
        displaced
    }

    /// Closes a batch that has been open for long enough.
    pub(crate) fn close_due(&mut self, now: Duration) -> Option<Box<ReplyBatch<R>>> {
        let at = self.open.iter().position(|batch| batch.due() <= now)?;
        self.open.remove(at)
    }

    /// Closes any batch that does not wait.
    pub(crate) fn close_next(&mut self) -> Option<Box<ReplyBatch<R>>> {
        let at = self.open.iter().position(|batch| batch.wait.is_none())?;
        self.open.remove(at)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.open.iter().map(|batch| batch.due()).min()
    }
}

impl<R> ReplyBatch<R> {
    pub(crate) fn new(address: &Federation, read: R, now: Duration) -> Box<Self> {
        let address = address.clone();
        Box::new(Self { read, since: now, frames: Vec::new(), wait: None, address, bytes: 0 })
    }

    /// Adds a reply to the last frame, or to a new one if that has no room for it.
    pub(crate) fn add(&mut self, payload: Bytes, room: BatchLimits) {
        let bytes = payload.len() as u64 + EACH;
        match self.frames.last_mut() {
            Some(frame) if frame.len() < room.replies && self.bytes + bytes <= room.bytes => {
                frame.push(payload);
                self.bytes += bytes;
            }
            Some(_) | None => {
                self.frames.push(vec![payload]);
                self.bytes = bytes;
            }
        }
    }

    /// Takes out the frames that have to leave, because the batch is at its limit. A last frame with
    /// room stays.
    pub(crate) fn take_full(&mut self, room: BatchLimits) -> Vec<Vec<Bytes>> {
        let frames_max = if self.wait.is_some() { WAITING_FRAMES_MAX } else { 1 };
        let is_last_full = self.frames.last().is_some_and(|frame| frame.len() >= room.replies);
        if self.bytes >= room.bytes || (is_last_full && self.frames.len() >= frames_max) {
            std::mem::take(&mut self.frames)
        } else if self.frames.len() > frames_max {
            self.frames.drain(..self.frames.len() - 1).collect()
        } else {
            Vec::new()
        }
    }

    pub(crate) fn replies(&self) -> usize {
        self.frames.iter().map(Vec::len).sum()
    }

    pub(crate) fn request(&self) -> &str {
        &self.address.request
    }

    fn due(&self) -> Duration {
        self.since + self.wait.unwrap_or(WINDOW)
    }

    fn is_for(&self, address: &Federation) -> bool {
        self.address.request == address.request && self.address.reply_to == address.reply_to
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(request: u32) -> Federation {
        let reply_to = format!("antiphon.return.us.us-1.c.0.mcollective.reply.a.{request}");
        Federation { request: request.to_string(), reply_to, targets: Vec::new() }
    }

    /// Adds a reply of `bytes` bytes, as the gateway does. Returns the sizes of the replies that
    /// leave.
    fn add(
        collector: &mut ReplyBatches<u32>,
        request: u32,
        bytes: usize,
        room: BatchLimits,
    ) -> Vec<(u32, Vec<usize>)> {
        let (address, now) = (address(request), Duration::ZERO);
        let batch = collector.take(&address);
        let mut batch = batch.unwrap_or_else(|| ReplyBatch::new(&address, request, now));
        batch.add(vec![0; bytes].into(), room);
        let mut left =
            Vec::from_iter(batch.take_full(room).into_iter().map(|frame| (request, frame)));
        if !batch.frames.is_empty()
            && let Some(displaced) = collector.keep(batch)
        {
            left.push((displaced.read, displaced.frames.concat()));
        }
        let sizes = |frame: &[Bytes]| frame.iter().map(Bytes::len).collect();
        left.iter().map(|(request, frame)| (*request, sizes(frame))).collect()
    }

    #[test]
    fn replies_are_batched_by_request_within_the_limits() {
        let (mut collector, room) = (ReplyBatches::new(), BatchLimits::for_several(100));
        for (request, bytes) in [(1, 20), (2, 30), (1, 40), (2, 30)] {
            assert_eq!(add(&mut collector, request, bytes, room), []);
        }
        assert_eq!(add(&mut collector, 1, 50, room), [(1, vec![20, 40])], "120 bytes do not fit");
        let large = add(&mut collector, 2, 500, room);
        assert_eq!(large, [(2, vec![30, 30]), (2, vec![500])], "a large reply gets its own frame");
        let left = std::iter::from_fn(|| collector.close_next());
        assert_eq!(left.map(|batch| batch.replies()).collect::<Vec<_>>(), [1]);
        let room = BatchLimits::for_several(1 << 20);
        let left: Vec<_> = (0..300).flat_map(|_| add(&mut collector, 3, 1, room)).collect();
        assert_eq!(left.iter().map(|(_, sizes)| sizes.len()).collect::<Vec<_>>(), [128, 128]);
    }

    #[test]
    fn frames_of_a_waiting_batch_leave_together() {
        let room = BatchLimits::for_several(100);
        let mut batch = ReplyBatch::new(&address(1), (), Duration::ZERO);
        batch.wait = Some(WINDOW);
        let mut add = |bytes| {
            batch.add(vec![0; bytes].into(), room);
            batch.take_full(room).len()
        };
        assert!((0..WAITING_FRAMES_MAX).all(|_| add(60) == 0));
        assert_eq!(add(60), WAITING_FRAMES_MAX);
        assert_eq!(add(500), 2, "a large reply never waits");
    }

    #[test]
    fn the_number_and_the_age_of_open_batches_are_limited() {
        let (mut collector, room) = (ReplyBatches::new(), BatchLimits::for_several(100));
        let left: Vec<_> =
            (0..40).flat_map(|request| add(&mut collector, request, 1, room)).collect();
        assert_eq!(
            left.iter().map(|(request, _)| *request).collect::<Vec<_>>(),
            [0, 1, 2, 3, 4, 5, 6, 7]
        );
        assert_eq!(collector.next_deadline(), Some(WINDOW));
        assert!(collector.close_due(WINDOW / 2).is_none());
        let due = std::iter::from_fn(|| collector.close_due(WINDOW));
        assert_eq!(due.count(), OPEN_MAX);
        assert!(collector.is_empty() && collector.next_deadline().is_none());
    }
}
