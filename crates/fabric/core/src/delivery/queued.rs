//! A frame that waits in a gateway, and its compression while it is part of a large backlog.

use std::{ops::Range, time::Duration};

use bytes::Bytes;
use memchr::memmem;

use super::compressor::{CompressedBytes, Compressor};
use crate::model::frame::{Body, Frame};

/// Smallest weight of a frame that is worth compressing, in bytes.
const COMPRESSED_WEIGHT_MIN: u64 = 2 << 10;
/// Memory that each payload takes in a compressed frame besides its content, in bytes.
const PAYLOAD_OVERHEAD: u64 = 48;

/// A frame that waits in a gateway.
#[derive(Debug)]
pub(crate) struct Queued {
    /// The frame. Its payloads are empty between [`Queued::compress`] and [`Queued::expand`], which
    /// is enough to route it.
    pub(crate) frame: Frame,
    /// The weight of the frame with its payloads.
    pub(crate) weight: u64,
    /// The time when it arrived here. Its age grows from then on.
    pub(crate) since: Duration,
    /// The time when its lifetime ends.
    pub(crate) expires: Duration,
    /// The time until which it waits for a route; `None` while it has one.
    pub(crate) held_until: Option<Duration>,
    storage: Storage,
}

/// The form in which the payloads of a frame are kept.
#[derive(Debug)]
enum Storage {
    Plain,
    /// Plain, because compression saved too little.
    Incompressible,
    Compressed(Box<Compressed>),
}

/// The content of a frame: its verbatim part, if any, and then the payloads that this part does not
/// contain.
#[derive(Debug)]
struct Compressed {
    content: CompressedBytes,
    verbatim_len: Option<usize>,
    /// The position of each payload in the content.
    payloads: Vec<Range<usize>>,
    /// The memory that the whole frame takes, in bytes.
    size: u64,
}

impl Queued {
    pub(crate) fn new(frame: Frame, since: Duration, expires: Duration) -> Self {
        let weight = frame.weight();
        Self { frame, weight, since, expires, held_until: None, storage: Storage::Plain }
    }

    /// Returns the bytes that count against the limit of a queue.
    pub(crate) fn size(&self) -> u64 {
        match &self.storage {
            Storage::Plain | Storage::Incompressible => self.weight,
            Storage::Compressed(compressed) => compressed.size,
        }
    }

    /// Returns true if [`Queued::compress`] may make the frame smaller.
    pub(crate) fn is_compressible(&self) -> bool {
        matches!(self.storage, Storage::Plain) && self.weight >= COMPRESSED_WEIGHT_MIN
    }

    /// Compresses the payloads, if that saves at least an eighth of the weight.
    pub(crate) fn compress(&mut self, compressor: &mut Compressor) {
        if !self.is_compressible() {
            return;
        }
        let worthwhile = |compressed: &Compressed| compressed.size <= self.weight / 8 * 7;
        let compressed = Compressed::new(&mut self.frame, self.weight, compressor);
        let Some(compressed) = compressed.filter(worthwhile) else {
            self.storage = Storage::Incompressible;
            return;
        };
        self.frame.verbatim = None;
        payloads_mut(&mut self.frame.end.body).for_each(|payload| *payload = Bytes::new());
        self.storage = Storage::Compressed(Box::new(compressed));
    }

    /// Restores the payloads. Returns false if zstd fails, for example for lack of memory.
    #[must_use]
    pub(crate) fn expand(&mut self) -> bool {
        let Storage::Compressed(compressed) = &self.storage else { return true };
        let Some(content) = compressed.content.expand().map(Bytes::from) else { return false };
        self.frame.verbatim = compressed.verbatim_len.map(|len| content.slice(..len));
        for (payload, range) in payloads_mut(&mut self.frame.end.body).zip(&compressed.payloads) {
            *payload = content.slice(range.clone());
        }
        self.storage = Storage::Plain;
        true
    }
}

impl Compressed {
    fn new(frame: &mut Frame, weight: u64, compressor: &mut Compressor) -> Option<Self> {
        let verbatim = frame.verbatim.as_deref().unwrap_or_default();
        let mut content = verbatim.to_vec();
        let mut payloads = Vec::new();
        let mut size = weight;
        // The payloads of a frame from a peer are parts of its verbatim part, in order. After a
        // miss the search ends, so that it reads each byte once.
        let mut unsearched = verbatim;
        for payload in payloads_mut(&mut frame.end.body) {
            // A search reads the whole payload first, even if there is nothing to search in.
            let found =
                (payload.len() <= unsearched.len()).then(|| memmem::find(unsearched, payload));
            let start = if let Some(at) = found.flatten() {
                let start = verbatim.len() - unsearched.len() + at;
                unsearched = unsearched.get(at + payload.len()..)?;
                start
            } else {
                unsearched = &[];
                content.extend_from_slice(payload);
                content.len() - payload.len()
            };
            payloads.push(start..start + payload.len());
            size = size.saturating_sub(payload.len() as u64) + PAYLOAD_OVERHEAD;
        }
        let similar = matches!(frame.end.body, Body::Reply(_)).then_some(frame.end.flow);
        let content = compressor.compress(&content, similar)?;
        Some(Self {
            size: size + content.size(),
            content,
            verbatim_len: frame.verbatim.as_ref().map(Bytes::len),
            payloads,
        })
    }
}

fn payloads_mut(body: &mut Body) -> impl Iterator<Item = &mut Bytes> {
    let (first, more) = match body {
        Body::Request(request) => (&mut request.payload, None),
        Body::Reply(reply) => (&mut reply.payload, Some(&mut reply.more)),
        Body::NodeEvent(event) => (&mut event.payload, None),
        Body::Bucket(message) => (&mut message.payload, None),
    };
    std::iter::once(first).chain(more.into_iter().flatten())
}

#[cfg(test)]
mod tests {
    use base64::{Engine as _, engine::general_purpose::STANDARD};

    use super::*;
    use crate::testing::{noise, replies_frame};

    fn queued(frame: &Frame) -> Queued {
        Queued::new(frame.clone(), Duration::ZERO, Duration::MAX)
    }

    /// Returns a transport whose data is 6 kB of noise in base64.
    fn transport(seed: u64) -> Bytes {
        format!(r#"{{"data":"{}"}}"#, STANDARD.encode(noise(seed, 6000))).into()
    }

    #[test]
    fn compression_restores_every_payload() {
        let frame = replies_frame("us", 1, vec![transport(1), Bytes::new(), transport(1)]);
        let mut queued = queued(&frame);
        queued.compress(&mut Compressor::default());
        assert!(queued.size() < 7000, "base64 and the repetition are gone: {}", queued.size());
        assert_eq!((queued.frame.units(), queued.weight), (3, frame.weight()));
        assert!(queued.expand());
        assert_eq!((queued.size(), queued.frame), (frame.weight(), frame));
    }

    #[test]
    fn compression_keeps_the_verbatim_part_and_stores_its_payloads_once() {
        let payloads = vec![transport(1), transport(2)];
        let verbatim = [b"head", &*payloads[0], b"between", &*payloads[1], b"signature"].concat();
        let frame = Frame { verbatim: Some(verbatim.into()), ..replies_frame("us", 1, payloads) };
        let mut queued = queued(&frame);
        queued.compress(&mut Compressor::default());
        let Storage::Compressed(compressed) = &queued.storage else { panic!("{queued:?}") };
        assert_eq!(compressed.content.expand().map(|all| all.len()), compressed.verbatim_len);
        assert_eq!(queued.frame.verbatim, None);
        assert!(queued.expand());
        assert_eq!(queued.frame, frame);
    }

    #[test]
    fn compression_of_noise_is_tried_once() {
        let frame = replies_frame("us", 1, vec![noise(1, 10_000)]);
        let mut queued = queued(&frame);
        queued.compress(&mut Compressor::default());
        assert!(!queued.is_compressible());
        assert_eq!((queued.size(), queued.frame), (frame.weight(), frame));
    }
}
