//! Conversions of frames. Each gateway writes a new hop header, and relays do not change the
//! end-to-end part.

use std::{ops::Deref, time::Duration};

use antiphon_core::{EndToEnd, Epoch, Frame, Hop, Malformed, Sequenced};
use bytes::Bytes;
use prost::Message;

use crate::{
    FieldError, OutgoingFrame, Problem, VISITED_MAX,
    field::{micros, names, nested, required, small_number},
    v1,
};

/// Encodes a frame for a peer. An end-to-end part that was received is sent unchanged.
pub fn encode_sequenced(sequenced: &Sequenced<impl Deref<Target = Frame>>) -> v1::SequencedFrame {
    OutgoingFrame::from(sequenced).into_message()
}

/// Decodes a frame. Its payload and verbatim part are slices of `message.end`, not copies. If the
/// hop header or end-to-end part is invalid, only this frame is lost, and the session continues.
pub fn decode_sequenced(message: v1::SequencedFrame) -> Sequenced<Result<Box<Frame>, Malformed>> {
    let v1::SequencedFrame { epoch, number, weight, hop, end } = message;
    let frame = decode_frame(hop, end).map_err(|error| Malformed { reason: error.to_string() });
    Sequenced { epoch: Epoch(epoch), number, weight, frame: frame.map(Box::new) }
}

/// Encodes an end-to-end part, as the gateway that creates it does.
pub fn encode_end(end: &EndToEnd) -> Bytes {
    v1::EndToEnd::from(end).encode_to_vec().into()
}

/// Decodes an end-to-end part. The payload is a slice of `bytes`.
pub fn decode_end(bytes: Bytes) -> Result<EndToEnd, FieldError> {
    let message = v1::EndToEnd::decode(bytes).map_err(|error| {
        FieldError::new("end", Problem::Undecodable { reason: error.to_string() })
    })?;
    nested("end", message)
}

fn decode_frame(hop: Option<v1::HopHeader>, end: Bytes) -> Result<Frame, FieldError> {
    let hop = nested("hop", required("hop", hop)?)?;
    Ok(Frame { hop, end: decode_end(end.clone())?, verbatim: Some(end), origin: None })
}

impl From<&Hop> for v1::HopHeader {
    fn from(hop: &Hop) -> Self {
        Self {
            limit: hop.limit.into(),
            visited: hop.visited.iter().map(ToString::to_string).collect(),
            age_us: micros(hop.age),
            sent_us: hop.sent.map(micros),
        }
    }
}

impl TryFrom<v1::HopHeader> for Hop {
    type Error = FieldError;

    fn try_from(hop: v1::HopHeader) -> Result<Self, FieldError> {
        Ok(Self {
            limit: small_number("limit", hop.limit)?,
            visited: names("visited", &hop.visited, VISITED_MAX)?,
            age: Duration::from_micros(hop.age_us),
            sent: hop.sent_us.map(Duration::from_micros),
        })
    }
}
