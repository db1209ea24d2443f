//! Frames on their way to a link.

use std::ops::Deref;

use antiphon_core::{Epoch, Frame, Sequenced};
use bytes::Bytes;
use prost::{Message, encoding::message};

use crate::v1;

/// The number of the field `SequencedFrame.end`.
const END: u32 = 5;

/// A frame that is encoded only when it is written. A large payload is thus copied once, straight to
/// the place where the whole batch is compressed.
#[derive(Clone, Debug)]
pub struct OutgoingFrame {
    /// The frame. Its field `end` is empty if there is an `own_end`.
    frame: v1::SequencedFrame,
    /// The end-to-end part, if this gateway created it.
    own_end: Option<v1::EndToEnd>,
}

impl OutgoingFrame {
    /// Returns the epoch of the frame and its number in that epoch.
    pub fn position(&self) -> (Epoch, u64) {
        (Epoch(self.frame.epoch), self.frame.number)
    }

    /// Returns the credit that the frame uses, in bytes.
    pub fn weight(&self) -> u64 {
        self.frame.weight
    }

    /// Returns the length of the encoded frame, in bytes.
    pub fn encoded_len(&self) -> usize {
        let end = self.own_end.as_ref().map_or(0, |end| message::encoded_len(END, end));
        self.frame.encoded_len() + end
    }

    /// Appends the encoded frame to `buffer`, after its length.
    pub fn encode_length_delimited(&self, buffer: &mut Vec<u8>) {
        prost::encoding::encode_varint(self.encoded_len() as u64, buffer);
        self.frame.encode_raw(buffer);
        if let Some(end) = &self.own_end {
            message::encode(END, end, buffer);
        }
    }

    /// Returns the frame as a message.
    pub fn into_message(self) -> v1::SequencedFrame {
        match self.own_end {
            Some(end) => v1::SequencedFrame { end: end.encode_to_vec().into(), ..self.frame },
            None => self.frame,
        }
    }
}

impl<F: Deref<Target = Frame>> From<&Sequenced<F>> for OutgoingFrame {
    fn from(sequenced: &Sequenced<F>) -> Self {
        let Sequenced { epoch, number, weight, frame } = sequenced;
        let hop = Some((&frame.hop).into());
        let (end, own_end) = match &frame.verbatim {
            Some(received) => (received.clone(), None),
            None => (Bytes::new(), Some((&frame.end).into())),
        };
        let frame =
            v1::SequencedFrame { epoch: epoch.0, number: *number, weight: *weight, hop, end };
        Self { frame, own_end }
    }
}

impl From<v1::SequencedFrame> for OutgoingFrame {
    fn from(frame: v1::SequencedFrame) -> Self {
        Self { frame, own_end: None }
    }
}
