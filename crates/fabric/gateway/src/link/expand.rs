//! Expands compressed batches, and checks all limits before it allocates memory.

use antiphon_core::{UnpackError, unpack};
use antiphon_proto::v1::{Batch, SequencedFrame, WindowMark};
use bytes::Bytes;
use prost::Message as _;
use zstd_safe::{DCtx, DParameter, InBuffer, OutBuffer};

use super::compress::WINDOW_LOG;

/// Limit for the bytes that packing may add to its input.
const PACKING_BYTES_MAX: usize = 10;

/// The reason why a compressed batch cannot be read. It ends the link, because the window and the
/// frames of the batch are lost.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ExpandError {
    /// The batch that begins the stream is missing.
    #[error("continues a zstd stream that was never started")]
    NoWindow,
    /// A length is beyond its limit, in bytes.
    #[error("{field} is {bytes}, the limit is {bytes_max}")]
    TooLarge { field: &'static str, bytes: u64, bytes_max: usize },
    /// An error of zstd.
    #[error("zstd: {0}")]
    Zstd(&'static str),
    /// The decompressed data does not have the stated length, in bytes.
    #[error("decompresses to {actual} bytes, but packed_bytes is {stated}")]
    PackedBytes { stated: usize, actual: usize },
    /// The decompressed data is not in the packed format of gateways.
    #[error("invalid packed data: {0}")]
    Unpack(#[from] UnpackError),
    /// The unpacked frames do not have the stated length, in bytes.
    #[error("unpacks to {actual} bytes, but frames_bytes is {stated}")]
    FramesBytes { stated: usize, actual: usize },
    /// Some bytes are not a valid frame.
    #[error("invalid frame at byte {at}: {error}")]
    Frame { at: usize, error: prost::DecodeError },
}

/// The expander for one direction of a link. Its window takes some 700 KiB, and exists until the
/// sender ends it.
pub struct Expander {
    /// Limit for the frames of one batch, in bytes.
    bytes_max: usize,
    context: Option<DCtx<'static>>,
}

impl Expander {
    /// Creates an expander that rejects batches of more than `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Self {
        Self { bytes_max, context: None }
    }

    /// Returns the frames of a batch. Each is decoded when the iterator reaches it.
    pub fn frames(&mut self, batch: Batch) -> Result<Frames, ExpandError> {
        let mark = batch.window();
        if matches!(mark, WindowMark::Begins | WindowMark::Ends) {
            self.context = None;
        }
        if batch.compressed.is_empty() {
            return Ok(Frames::Plain(batch.frames.into_iter()));
        }
        if mark == WindowMark::Begins {
            self.context = Some(new_context()?);
        }
        let frames_bytes = bounded("frames_bytes", batch.frames_bytes, self.bytes_max)?;
        let packed_max = frames_bytes + PACKING_BYTES_MAX;
        let packed_bytes = bounded("packed_bytes", batch.packed_bytes, packed_max)?;
        let packed = self.decompress(&batch.compressed, packed_bytes)?;
        let mut frames = Vec::with_capacity(frames_bytes);
        unpack(&packed, &mut frames, frames_bytes)?;
        if frames.len() != frames_bytes {
            let (stated, actual) = (frames_bytes, frames.len());
            return Err(ExpandError::FramesBytes { stated, actual });
        }
        Ok(Frames::Expanded { bytes_all: frames_bytes, left: frames.into() })
    }

    /// Returns the memory that the window takes, in bytes.
    #[cfg(test)]
    pub(crate) fn memory(&self) -> usize {
        self.context.as_ref().map_or(0, DCtx::sizeof)
    }

    fn decompress(&mut self, compressed: &[u8], stated: usize) -> Result<Vec<u8>, ExpandError> {
        let context = self.context.as_mut().ok_or(ExpandError::NoWindow)?;
        // One byte more than stated, to detect a stream that is longer than stated.
        let mut packed = Vec::with_capacity(stated + 1);
        let mut input = InBuffer::around(compressed);
        let mut output = OutBuffer::around(&mut packed);
        loop {
            let (read, written) = (input.pos(), output.pos());
            context
                .decompress_stream(&mut output, &mut input)
                .map_err(|code| ExpandError::Zstd(zstd_safe::get_error_name(code)))?;
            if (input.pos(), output.pos()) == (read, written) {
                break;
            }
        }
        let actual = output.pos();
        if actual != stated || input.pos() != compressed.len() {
            return Err(ExpandError::PackedBytes { stated, actual });
        }
        Ok(packed)
    }
}

/// The frames of one batch.
pub enum Frames {
    /// Frames of an uncompressed batch.
    Plain(std::vec::IntoIter<SequencedFrame>),
    /// Frames of a compressed batch, each after its length. Their payloads are slices of this
    /// buffer.
    Expanded {
        /// The size of all frames, in bytes.
        bytes_all: usize,
        /// The frames that have not been decoded yet.
        left: Bytes,
    },
}

impl Iterator for Frames {
    type Item = Result<SequencedFrame, ExpandError>;

    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Self::Plain(frames) => frames.next().map(Ok),
            Self::Expanded { left, .. } if left.is_empty() => None,
            Self::Expanded { bytes_all, left } => {
                let at = *bytes_all - left.len();
                let frame = SequencedFrame::decode_length_delimited(&mut *left);
                Some(frame.map_err(|error| {
                    left.clear();
                    ExpandError::Frame { at, error }
                }))
            }
        }
    }
}

fn new_context() -> Result<DCtx<'static>, ExpandError> {
    let mut context =
        DCtx::try_create().ok_or(ExpandError::Zstd("cannot allocate memory for the window"))?;
    context
        .set_parameter(DParameter::WindowLogMax(WINDOW_LOG))
        .map_err(|code| ExpandError::Zstd(zstd_safe::get_error_name(code)))?;
    Ok(context)
}

fn bounded(field: &'static str, bytes: u64, bytes_max: usize) -> Result<usize, ExpandError> {
    let fits = usize::try_from(bytes).ok().filter(|bytes| *bytes <= bytes_max);
    fits.ok_or(ExpandError::TooLarge { field, bytes, bytes_max })
}
