//! Decoder for the bytes that a server sends. Payloads are slices of the buffer and are not copied.

use std::borrow::Cow;

use bytes::{Buf, Bytes, BytesMut};

use super::Info;

/// The longest line that is accepted, in bytes. MSG lines are limited by the server's
/// `max_control_line` (4096 by default), but the INFO of a large cluster is longer.
pub const LINE_BYTES_MAX: usize = 64 * 1024;

/// The largest message that is accepted, including headers, in bytes: the most that nats-server
/// queues for a client.
pub const PAYLOAD_BYTES_MAX: usize = 64 * 1024 * 1024;

const CRLF: &[u8] = b"\r\n";

/// An operation of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerOp {
    /// INFO.
    Info(Box<Info>),
    /// MSG or HMSG with its payload.
    Message(ServerMessage),
    /// PING, which must be answered.
    Ping,
    /// PONG, the answer to the oldest unanswered PING of ours.
    Pong,
    /// +OK, sent in verbose mode only.
    Ok,
    /// -ERR, with its text but without the quotes.
    Error(String),
}

/// MSG or HMSG.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerMessage {
    /// The subscription's number, as given in SUB.
    pub sid: u64,
    /// The subject that it was published on. Servers accept any bytes but white space. Invalid
    /// UTF-8 is replaced by the control character SUB (0x1A), so that the result is not a legal
    /// subject.
    pub subject: String,
    /// The reply subject, with the same replacement.
    pub reply: Option<String>,
    /// The header block, from `NATS/1.0` up to and including the empty line. Empty for MSG.
    pub headers: Bytes,
    /// The payload.
    pub payload: Bytes,
}

impl ServerMessage {
    /// Returns the memory that this message needs, in bytes.
    pub fn bytes(&self) -> usize {
        let reply = self.reply.as_ref().map_or(0, String::len);
        self.subject.len() + reply + self.headers.len() + self.payload.len()
    }
}

/// The reason why bytes are not NATS protocol. The connection cannot be used afterwards.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProtocolError {
    /// There is no line end within [`LINE_BYTES_MAX`].
    #[error("a line is longer than {LINE_BYTES_MAX} bytes")]
    LineTooLong,
    /// A line does not start with a known operation, or has no carriage return.
    #[error("unknown operation: {line:?}")]
    UnknownOperation {
        /// The beginning of the line.
        line: String,
    },
    /// A MSG or HMSG line has invalid arguments.
    #[error("a malformed message line: {line:?}")]
    BadMessageLine {
        /// The beginning of the line.
        line: String,
    },
    /// A message is announced as larger than [`PAYLOAD_BYTES_MAX`].
    #[error("a message of {bytes} bytes on {subject} is too large")]
    TooLarge {
        /// The message's subject.
        subject: String,
        /// The announced size.
        bytes: usize,
    },
    /// A payload does not have the length that its line announced.
    #[error("a message on {subject} does not have the announced length")]
    BadEnd {
        /// The message's subject.
        subject: String,
    },
    /// The content of an INFO is not the expected JSON object.
    #[error("a malformed INFO")]
    BadInfo(#[source] serde_json::Error),
}

/// A decoder for a stream of bytes that arrives in arbitrary pieces.
#[derive(Debug, Default)]
pub struct Decoder {
    /// The number of bytes at the front of the buffer that are known to contain no line end.
    scanned: usize,
    /// The message whose payload has not arrived yet.
    pending: Option<Pending>,
}

/// The content of a message line.
#[derive(Debug)]
struct Pending {
    sid: u64,
    subject: String,
    reply: Option<String>,
    header_bytes: usize,
    total_bytes: usize,
}

impl Decoder {
    /// Takes the next operation from the front of `buffer`. Returns `None` if more bytes are
    /// needed.
    ///
    /// Returns an error if the bytes are not NATS protocol. The decoder cannot be used afterwards.
    pub fn decode(&mut self, buffer: &mut BytesMut) -> Result<Option<ServerOp>, ProtocolError> {
        if self.pending.is_some() {
            return self.take_payload(buffer);
        }
        let Some(line) = self.take_line(buffer)? else { return Ok(None) };
        let text = readable(&line);
        let (word, rest) = split_word(&text).ok_or_else(|| unknown(&line))?;
        match word {
            Word::Msg => self.announce(rest, Announced::Plain).map_err(|()| bad_line(&line))?,
            Word::Hmsg => self.announce(rest, Announced::Headers).map_err(|()| bad_line(&line))?,
            Word::Other(op) => return Ok(Some(op)),
            Word::Info => return info(rest).map(Some),
            Word::Error => return Ok(Some(ServerOp::Error(unquoted(rest)))),
        }
        self.check_size()?;
        self.take_payload(buffer)
    }

    /// Returns the number of bytes that are missing to complete the current message, when the
    /// buffer contains `buffered` bytes. Returns zero if no message has been announced.
    pub fn missing(&self, buffered: usize) -> usize {
        let total = self.pending.as_ref().map_or(0, |pending| pending.total_bytes + CRLF.len());
        total.saturating_sub(buffered)
    }

    fn take_line(&mut self, buffer: &mut BytesMut) -> Result<Option<BytesMut>, ProtocolError> {
        let unseen = buffer.get(self.scanned..).unwrap_or_default();
        let Some(end) = memchr::memchr(b'\n', unseen).map(|at| self.scanned + at) else {
            self.scanned = buffer.len();
            return match self.scanned > LINE_BYTES_MAX {
                true => Err(ProtocolError::LineTooLong),
                false => Ok(None),
            };
        };
        if end > LINE_BYTES_MAX {
            return Err(ProtocolError::LineTooLong);
        }
        self.scanned = 0;
        let mut line = buffer.split_to(end + 1);
        let len = line.strip_suffix(CRLF).ok_or_else(|| unknown(&line))?.len();
        line.truncate(len);
        Ok(Some(line))
    }

    /// Parses `subject sid [reply] [header bytes] total bytes`. Only spaces and tabs separate the
    /// arguments, because a subject may contain other white space (nats-server, `processPub` in
    /// `server/client.go`).
    fn announce(&mut self, rest: &str, announced: Announced) -> Result<(), ()> {
        let mut words = rest.split([' ', '\t']).filter(|word| !word.is_empty());
        let total_bytes = number(words.next_back())?;
        let header_bytes = match announced {
            Announced::Plain => 0,
            Announced::Headers => number(words.next_back())?,
        };
        let subject = words.next().ok_or(())?.to_owned();
        let sid = number(words.next())?;
        let reply = words.next().map(str::to_owned);
        if words.next().is_some() || header_bytes > total_bytes {
            return Err(());
        }
        self.pending = Some(Pending { sid, subject, reply, header_bytes, total_bytes });
        Ok(())
    }

    fn check_size(&mut self) -> Result<(), ProtocolError> {
        match &self.pending {
            Some(Pending { total_bytes: bytes, subject, .. }) if *bytes > PAYLOAD_BYTES_MAX => {
                Err(ProtocolError::TooLarge { subject: subject.clone(), bytes: *bytes })
            }
            _ => Ok(()),
        }
    }

    fn take_payload(&mut self, buffer: &mut BytesMut) -> Result<Option<ServerOp>, ProtocolError> {
        if self.missing(buffer.len()) > 0 {
            return Ok(None);
        }
        let Some(Pending { sid, subject, reply, header_bytes, total_bytes }) = self.pending.take()
        else {
            return Ok(None);
        };
        let mut headers = buffer.split_to(total_bytes).freeze();
        if !buffer.starts_with(CRLF) {
            return Err(ProtocolError::BadEnd { subject });
        }
        buffer.advance(CRLF.len());
        let payload = headers.split_off(header_bytes);
        Ok(Some(ServerOp::Message(ServerMessage { sid, subject, reply, headers, payload })))
    }
}

enum Announced {
    Plain,
    Headers,
}

/// The first word of a line.
enum Word {
    Info,
    Msg,
    Hmsg,
    Error,
    Other(ServerOp),
}

/// Returns a line as text. Invalid UTF-8 is replaced by the control character SUB.
fn readable(line: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(line) {
        Ok(text) => text.into(),
        Err(_) => {
            let unreadable = char::REPLACEMENT_CHARACTER;
            String::from_utf8_lossy(line).replace(unreadable, "\u{1a}").into()
        }
    }
}

fn split_word(line: &str) -> Option<(Word, &str)> {
    let (word, rest) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    let is = |name: &str| word.eq_ignore_ascii_case(name);
    let word = match word.len() {
        3 if is("MSG") => Word::Msg,
        4 if is("HMSG") => Word::Hmsg,
        4 if is("PING") => Word::Other(ServerOp::Ping),
        4 if is("PONG") => Word::Other(ServerOp::Pong),
        4 if is("INFO") => Word::Info,
        4 if is("-ERR") => Word::Error,
        3 if is("+OK") => Word::Other(ServerOp::Ok),
        _ => return None,
    };
    Some((word, rest))
}

fn info(json: &str) -> Result<ServerOp, ProtocolError> {
    let info = serde_json::from_str(json).map_err(ProtocolError::BadInfo)?;
    Ok(ServerOp::Info(Box::new(info)))
}

fn unquoted(text: &str) -> String {
    let text = text.trim();
    let inner = text.strip_prefix('\'').and_then(|text| text.strip_suffix('\''));
    inner.unwrap_or(text).to_owned()
}

/// Parses a number of digits only. The protocol does not allow `+1`.
fn number<T: std::str::FromStr>(word: Option<&str>) -> Result<T, ()> {
    let word = word.filter(|word| word.bytes().all(|byte| byte.is_ascii_digit())).ok_or(())?;
    word.parse().map_err(drop)
}

fn unknown(line: &[u8]) -> ProtocolError {
    ProtocolError::UnknownOperation { line: beginning(line) }
}

fn bad_line(line: &[u8]) -> ProtocolError {
    ProtocolError::BadMessageLine { line: beginning(line) }
}

/// Returns the beginning of a line, long enough to recognise it in a log.
fn beginning(line: &[u8]) -> String {
    String::from_utf8_lossy(line.get(..80).unwrap_or(line)).into_owned()
}

#[cfg(test)]
mod tests;
