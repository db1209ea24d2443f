//! The buffer for bytes that were read and not yet handled.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use crate::protocol::{Decoder, ProtocolError, ServerOp};

/// The size of one read, in bytes.
const READ_BYTES: usize = 32 * 1024;

/// The most bytes that are reserved at once for an announced payload, because the announced size
/// may be wrong.
const ROOM_BYTES_MAX: usize = 1024 * 1024;

/// A payload shares the memory block that it was read into. If it is smaller than the block divided
/// by this number, it is copied instead. So a held payload keeps at most this many times its size
/// in memory.
const SHARE_MAX: usize = 8;

/// The size below which a payload is always copied, in bytes. The block can then be used for the next
/// read, while it is still in the processor's cache.
const SHARED_BYTES_MIN: usize = 8 * 1024;

/// The bytes received from a server. At most two messages and one read.
#[derive(Debug, Default)]
pub(crate) struct Incoming {
    /// Operations that were read early and put back.
    early: VecDeque<ServerOp>,
    buffer: BytesMut,
    decoder: Decoder,
    /// The size of the memory block that contains the buffer, in bytes.
    block_bytes: usize,
    /// The latest payload that was copied. A client that asks many nodes publishes the same bytes for
    /// each, and all these messages share one copy.
    copied: Bytes,
    /// The subject of that payload.
    copied_subject: String,
}

impl Incoming {
    /// Returns the next operation, or `None` if more bytes are needed.
    pub(crate) fn next_op(&mut self) -> Result<Option<ServerOp>, ProtocolError> {
        if let Some(op) = self.early.pop_front() {
            return Ok(Some(op));
        }
        let mut op = self.decoder.decode(&mut self.buffer)?;
        if let Some(ServerOp::Message(message)) = &mut op
            && message.payload.len() < SHARED_BYTES_MIN.max(self.block_bytes / SHARE_MAX)
        {
            message.payload = self.copy(&message.subject, &message.payload);
        }
        Ok(op)
    }

    fn copy(&mut self, subject: &str, payload: &[u8]) -> Bytes {
        // Replies have one subject, and all differ. A gateway edits them in place unless they are shared.
        if subject == self.copied_subject {
            return Bytes::copy_from_slice(payload);
        }
        subject.clone_into(&mut self.copied_subject);
        if payload != self.copied {
            self.copied = Bytes::copy_from_slice(payload);
        }
        self.copied.clone()
    }

    /// Puts back operations that were read early. They are returned next.
    pub(crate) fn put_back(&mut self, early: VecDeque<ServerOp>) {
        self.early = early;
    }

    /// Returns the buffer, with room for one read.
    pub(crate) fn room(&mut self) -> &mut BytesMut {
        let missing = self.decoder.missing(self.buffer.len()).min(ROOM_BYTES_MAX);
        let before = self.buffer.capacity();
        self.buffer.reserve(missing.max(READ_BYTES / 2));
        if self.buffer.capacity() > before {
            self.block_bytes = self.buffer.capacity();
        }
        &mut self.buffer
    }

    /// Returns true if there are neither bytes nor operations left.
    pub(crate) fn is_empty(&self) -> bool {
        self.buffer.is_empty() && self.early.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::ServerMessage;

    fn read(incoming: &mut Incoming, bytes: &[u8]) -> Vec<ServerMessage> {
        let mut messages = Vec::new();
        for piece in bytes.chunks(READ_BYTES) {
            incoming.room().extend_from_slice(piece);
            while let Some(ServerOp::Message(message)) = incoming.next_op().unwrap() {
                messages.push(message);
            }
        }
        messages
    }

    #[test]
    fn a_small_payload_does_not_keep_the_block_it_came_in() {
        let mut incoming = Incoming::default();
        let large = format!("MSG a 1 100000\r\n{}\r\n", "x".repeat(100_000));
        let messages =
            read(&mut incoming, [large.as_bytes(), b"MSG a 1 1\r\ny\r\n"].concat().as_slice());
        assert_eq!(messages.len(), 2);
        assert!(incoming.is_empty());
        drop(incoming);
        let small = messages.into_iter().nth(1).unwrap();
        assert!(small.payload.is_unique(), "a copy of its own");
    }

    #[test]
    fn equal_payloads_in_a_row_share_their_memory() {
        let mut incoming = Incoming::default();
        let messages =
            read(&mut incoming, b"MSG a 1 1\r\nx\r\nMSG b 1 1\r\nx\r\nMSG c 1 1\r\ny\r\n");
        let payloads: Vec<_> = messages.iter().map(|message| &*message.payload).collect();
        assert_eq!(payloads, [b"x", b"x", b"y"]);
        assert_eq!(payloads[0].as_ptr(), payloads[1].as_ptr());
    }

    #[test]
    fn further_payloads_on_one_subject_are_not_shared() {
        let mut incoming = Incoming::default();
        let messages = read(&mut incoming, b"MSG a 1 1\r\nx\r\nMSG a 1 1\r\ny\r\n");
        assert!(messages[1].payload.is_unique());
    }

    #[test]
    fn an_announced_size_alone_takes_little_memory() {
        let mut incoming = Incoming::default();
        assert!(read(&mut incoming, b"MSG a 1 60000000\r\nx").is_empty());
        assert!(incoming.room().capacity() < 2 * ROOM_BYTES_MAX);
    }
}
