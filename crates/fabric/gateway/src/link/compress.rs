//! Compresses batches with one zstd stream per data connection, which is flushed after each batch.
//!
//! Replies to one request are nearly identical. The stream's window holds the previous batches, so
//! that each further reply costs little more than its new content. Windows take memory. Therefore a
//! window exists only while batches are sent, and is freed when they pause.
//!
//! A batch that does not get smaller is sent uncompressed. The stream cannot undo what it has read,
//! so it ends there. The next attempts follow at growing intervals.

use std::time::Duration;

use antiphon_proto::{
    OutgoingFrame,
    v1::{Batch, WindowMark},
};
use bytes::Bytes;
use prost::Message as _;
use tokio::time::Instant;
use zstd_safe::{CCtx, CParameter, InBuffer, OutBuffer, zstd_sys::ZSTD_EndDirective};

/// Size of the window as a power of two. 512 KiB hold some hundred replies with a few hundred new
/// bytes each, and repetitions rarely reach back further than one reply.
pub(super) const WINDOW_LOG: u32 = 19;
/// Sizes of the tables in which zstd finds earlier occurrences, as powers of two: one for long and
/// one for short repetitions. Both take 96 KiB together, which fit into a processor's cache. zstd's
/// defaults take 768 KiB and up to twice the time, and make batches no smaller.
const TABLE_LOGS: [CParameter; 2] = [CParameter::HashLog(14), CParameter::ChainLog(13)];
/// Time after which an unused window is freed.
pub(super) const IDLE: Duration = Duration::from_secs(5);
/// Smallest size of a batch that is worth compressing, in bytes.
const FRAMES_BYTES_MIN: usize = 96;
/// Limit for batches in a row that are sent uncompressed without a new attempt.
const PAUSE_MAX: u32 = 64;
/// Limit for the capacity of a buffer that is kept for the next batch, in bytes.
const BUFFER_BYTES_MAX: usize = 2 << 20;

/// The effort that zstd makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effort {
    /// The effort while the writer keeps up.
    Usual,
    /// The effort while batches are full, because more frames wait than the writer takes at once.
    Pressed,
}

/// The compressor for one direction of a link.
#[derive(Debug, Default)]
pub struct Compressor {
    stream: Option<Stream>,
    /// Number of batches to send before the next attempt.
    pause: u32,
    /// The value of `pause` if the next attempt fails.
    next_pause: u32,
    pressure: Pressure,
}

/// A zstd stream and its buffers. It takes about 1.3 MiB, and the size of the batches.
struct Stream {
    context: CCtx<'static>,
    effort: Effort,
    last_used: Instant,
    frames: Vec<u8>,
    packed: Vec<u8>,
    compressed: Vec<u8>,
}

impl Compressor {
    /// Returns a batch of these frames, compressed if that makes it smaller. `full` means that more
    /// frames wait.
    pub fn batch(&mut self, frames: Vec<impl Into<OutgoingFrame>>, full: bool) -> Batch {
        let frames: Vec<OutgoingFrame> = frames.into_iter().map(Into::into).collect();
        let bytes: usize = frames.iter().map(length_delimited).sum();
        self.pressure.on_batch(full);
        if self.pause > 0 {
            self.pause -= 1;
            return uncompressed(frames);
        }
        if bytes < FRAMES_BYTES_MIN {
            return uncompressed(frames);
        }
        let effort = self.pressure.effort();
        let kept = self.stream.take().filter(|stream| stream.effort == effort);
        let begins = kept.is_none();
        let Some(mut stream) = kept.or_else(|| Stream::new(effort)) else {
            return self.plain(frames, WindowMark::Unspecified);
        };
        match stream.compress(&frames, bytes) {
            Some(batch) => {
                self.stream = Some(stream);
                self.next_pause = 1;
                let window = if begins { WindowMark::Begins } else { WindowMark::Unspecified };
                Batch { window: window.into(), ..batch }
            }
            None if begins => self.plain(frames, WindowMark::Unspecified),
            None => self.plain(frames, WindowMark::Ends),
        }
    }

    /// Returns the time at which the window has to end, unless a batch is sent before.
    pub(crate) fn idle_at(&self) -> Option<Instant> {
        self.stream.as_ref().map(|stream| stream.last_used + IDLE)
    }

    /// Frees the window. Returns a batch that makes the peer free its window too.
    pub(crate) fn end(&mut self) -> Batch {
        *self = Self::default();
        Batch { window: WindowMark::Ends.into(), ..Batch::default() }
    }

    fn plain(&mut self, frames: Vec<OutgoingFrame>, window: WindowMark) -> Batch {
        self.pause = self.next_pause.max(1);
        self.next_pause = self.pause.saturating_mul(2).min(PAUSE_MAX);
        Batch { window: window.into(), ..uncompressed(frames) }
    }
}

impl Stream {
    fn new(effort: Effort) -> Option<Self> {
        let mut context = CCtx::try_create()?;
        let parameters =
            [CParameter::CompressionLevel(effort.level()), CParameter::WindowLog(WINDOW_LOG)];
        for parameter in parameters.into_iter().chain(TABLE_LOGS) {
            context.set_parameter(parameter).ok()?;
        }
        let (frames, packed, compressed) = Default::default();
        let last_used = Instant::now();
        Some(Self { context, effort, last_used, frames, packed, compressed })
    }

    /// Returns `None` if the batch does not get smaller. The stream cannot be used any more then.
    fn compress(&mut self, frames: &[OutgoingFrame], bytes: usize) -> Option<Batch> {
        self.last_used = Instant::now();
        self.frames.clear();
        self.frames.reserve(bytes);
        for frame in frames {
            frame.encode_length_delimited(&mut self.frames);
        }
        self.packed.clear();
        antiphon_core::pack(&self.frames, &mut self.packed);
        self.flush()?;
        let batch = Batch {
            compressed: Bytes::copy_from_slice(&self.compressed),
            packed_bytes: self.packed.len() as u64,
            frames_bytes: self.frames.len() as u64,
            ..Batch::default()
        };
        self.shrink_buffers();
        (batch.encoded_len() < bytes).then_some(batch)
    }

    /// Compresses all of `packed` into `compressed`.
    fn flush(&mut self) -> Option<()> {
        self.compressed.clear();
        self.compressed.reserve(zstd_safe::compress_bound(self.packed.len()));
        let mut input = InBuffer::around(&self.packed);
        loop {
            let written = self.compressed.len();
            let mut output = OutBuffer::around_pos(&mut self.compressed, written);
            let flush = ZSTD_EndDirective::ZSTD_e_flush;
            let left = self.context.compress_stream2(&mut output, &mut input, flush).ok()?;
            if left == 0 && input.pos() == self.packed.len() {
                return Some(());
            }
            self.compressed.reserve(left.max(CCtx::out_size()));
        }
    }

    fn shrink_buffers(&mut self) {
        for buffer in [&mut self.frames, &mut self.packed, &mut self.compressed] {
            if buffer.capacity() > BUFFER_BYTES_MAX {
                *buffer = Vec::new();
            }
        }
    }
}

impl std::fmt::Debug for Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Stream").field("effort", &self.effort).finish_non_exhaustive()
    }
}

impl Effort {
    /// Returns zstd's level. The build leaves out the compressors above 3: see `.cargo/config.toml`.
    fn level(self) -> zstd_safe::CompressionLevel {
        match self {
            Self::Usual => 3,
            Self::Pressed => 1,
        }
    }
}

/// A smoothed measure of whether the writer keeps up. It changes slowly, because a change of effort
/// costs a new window.
#[derive(Debug, Default)]
struct Pressure {
    /// Number of full batches minus the number of others, between 0 and [`Pressure::MAX`].
    full: u32,
    pressed: bool,
}

impl Pressure {
    const MAX: u32 = 32;

    fn on_batch(&mut self, full: bool) {
        self.full = if full { (self.full + 1).min(Self::MAX) } else { self.full.saturating_sub(1) };
        if self.full == Self::MAX {
            self.pressed = true;
        } else if self.full == 0 {
            self.pressed = false;
        }
    }

    fn effort(&self) -> Effort {
        if self.pressed { Effort::Pressed } else { Effort::Usual }
    }
}

/// Returns a batch that contains the frames as they are.
fn uncompressed(frames: Vec<OutgoingFrame>) -> Batch {
    let frames = frames.into_iter().map(OutgoingFrame::into_message).collect();
    Batch { frames, ..Batch::default() }
}

fn length_delimited(frame: &OutgoingFrame) -> usize {
    let bytes = frame.encoded_len();
    bytes + prost::length_delimiter_len(bytes)
}

#[cfg(test)]
mod corpus;
#[cfg(test)]
mod tests;
