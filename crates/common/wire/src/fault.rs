//! The faults that a message can have: a closed list, so that callers can count them.

use std::fmt;

use crate::json::RawText;

/// The part of a message that has a fault, from the outermost to the innermost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Layer {
    /// The outermost object.
    Transport,
    /// The transport's `headers`.
    Headers,
    /// The `federation` member of the headers.
    Federation,
    /// The signed request with its signature, in the transport's `data`.
    SecureRequest,
    /// The request that is signed.
    Request,
    /// The `envelope` of a v1 request or reply.
    Envelope,
    /// The request's `filter`.
    Filter,
    /// The RPC body that is a request's payload.
    Body,
    /// The reply with its hash, in the transport's `data`.
    SecureReply,
    /// The reply that is hashed.
    Reply,
}

impl fmt::Display for Layer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Transport => "transport",
            Self::Headers => "transport headers",
            Self::Federation => "federation header",
            Self::SecureRequest => "secure request",
            Self::Request => "request",
            Self::Envelope => "envelope",
            Self::Filter => "filter",
            Self::Body => "RPC body",
            Self::SecureReply => "secure reply",
            Self::Reply => "reply",
        })
    }
}

/// A fault in one layer. Positions are byte offsets into the text of that layer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// A payload longer than [`PAYLOAD_BYTES_MAX`](crate::PAYLOAD_BYTES_MAX).
    #[error("{bytes} bytes exceed the maximum of {}", crate::PAYLOAD_BYTES_MAX)]
    TooLarge {
        /// The length of the payload.
        bytes: usize,
    },
    /// Invalid UTF-8. Go would silently replace the bytes.
    #[error("invalid UTF-8 at byte {at}")]
    NotUtf8 {
        /// Offset of the first invalid byte.
        at: usize,
    },
    /// Invalid JSON.
    #[error("invalid JSON: expected {expected} at byte {at}")]
    NotJson {
        /// Offset at which parsing failed.
        at: usize,
        /// The syntax that was expected there.
        expected: &'static str,
    },
    /// A value with more than 64 nested arrays and objects.
    #[error("nested too deeply at byte {at}")]
    TooDeep {
        /// Offset at which the limit was exceeded.
        at: usize,
    },
    /// Text after the JSON value.
    #[error("unexpected text after the JSON value, at byte {at}")]
    TrailingBytes {
        /// Offset of that text.
        at: usize,
    },
    /// A known key that appears twice, in another case, or with escapes. Go might read another
    /// value than this crate does.
    #[error("key `{key}` appears twice or in another spelling, at byte {at}")]
    AmbiguousKey {
        /// The known key.
        key: &'static str,
        /// Offset of the duplicate, or of the other spelling.
        at: usize,
    },
    /// An unknown `protocol`, or one that does not belong to this layer and version.
    #[error("unknown protocol {found:?}")]
    UnknownProtocol {
        /// The value of `protocol`, cut after 64 characters.
        found: String,
    },
    /// A transport whose `headers` is missing, null or not an object. Such a message crashes a
    /// Choria node.
    #[error("`headers` is not an object")]
    HeadersMissing,
    /// A required member that is missing or null.
    #[error("`{key}` is missing")]
    Missing {
        /// The member.
        key: &'static str,
    },
    /// A member of the wrong type, or with a value out of range.
    #[error("`{key}` is not {expected}")]
    Invalid {
        /// The member.
        key: &'static str,
        /// The expected type or range, with its article.
        expected: &'static str,
    },
    /// A member that is not padded standard base64.
    #[error("`{key}` is not base64")]
    NotBase64 {
        /// The member.
        key: &'static str,
    },
    /// A `hash` that does not match the reply.
    #[error("`hash` does not match")]
    HashMismatch,
}

impl Fault {
    /// Returns the fault as an error in `layer`.
    pub(crate) fn within(self, layer: Layer) -> DecodeError {
        DecodeError { layer, fault: self }
    }
}

/// Returns the bytes of a layer as text.
pub(crate) fn utf8(layer: Layer, bytes: &[u8]) -> Result<&str, DecodeError> {
    std::str::from_utf8(bytes)
        .map_err(|error| Fault::NotUtf8 { at: error.valid_up_to() }.within(layer))
}

/// Checks that the `protocol` of a layer is `wanted`.
pub(crate) fn check_protocol(
    layer: Layer,
    found: Option<RawText<'_>>,
    wanted: &str,
) -> Result<(), DecodeError> {
    let found = found.ok_or_else(|| missing(layer, "protocol"))?.decode();
    if found == wanted { Ok(()) } else { Err(unknown_protocol(layer, &found)) }
}

/// Returns the error for an unknown `protocol`.
pub(crate) fn unknown_protocol(layer: Layer, found: &str) -> DecodeError {
    Fault::UnknownProtocol { found: found.chars().take(64).collect() }.within(layer)
}

/// Returns the error for a missing required member.
pub(crate) fn missing(layer: Layer, key: &'static str) -> DecodeError {
    Fault::Missing { key }.within(layer)
}

/// The kinds of [`Fault`], as stable words for metric labels and drop reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultKind {
    /// A payload over the size limit.
    TooLarge,
    /// Anything but exactly one JSON value in UTF-8.
    NotJson,
    /// A value over the limit of nested arrays and objects.
    TooDeep,
    /// A known key that Go might read differently.
    AmbiguousKey,
    /// An unknown protocol.
    UnknownProtocol,
    /// No `headers` object.
    HeadersMissing,
    /// A member that is missing, of the wrong type, out of range, or not base64.
    BadField,
    /// A reply whose hash does not match.
    HashMismatch,
}

impl FaultKind {
    /// Returns the word, in snake case.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::TooLarge => "too_large",
            Self::NotJson => "not_json",
            Self::TooDeep => "too_deep",
            Self::AmbiguousKey => "ambiguous_key",
            Self::UnknownProtocol => "unknown_protocol",
            Self::HeadersMissing => "headers_missing",
            Self::BadField => "bad_field",
            Self::HashMismatch => "hash_mismatch",
        }
    }
}

/// A fault, together with the layer that has it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{layer}: {fault}")]
pub struct DecodeError {
    /// The layer that has the fault.
    pub layer: Layer,
    /// The fault.
    pub fault: Fault,
}

impl DecodeError {
    /// Returns the kind of the fault, for counting.
    pub fn kind(&self) -> FaultKind {
        match self.fault {
            Fault::TooLarge { .. } => FaultKind::TooLarge,
            Fault::NotUtf8 { .. } | Fault::NotJson { .. } | Fault::TrailingBytes { .. } => {
                FaultKind::NotJson
            }
            Fault::TooDeep { .. } => FaultKind::TooDeep,
            Fault::AmbiguousKey { .. } => FaultKind::AmbiguousKey,
            Fault::UnknownProtocol { .. } => FaultKind::UnknownProtocol,
            Fault::HeadersMissing => FaultKind::HeadersMissing,
            Fault::Missing { .. } | Fault::Invalid { .. } | Fault::NotBase64 { .. } => {
                FaultKind::BadField
            }
            Fault::HashMismatch => FaultKind::HashMismatch,
        }
    }
}

/// The error for a payload that is not a Choria transport.
pub type TransportError = DecodeError;

/// The error for a transport whose `data` is not a valid request.
pub type RequestError = DecodeError;

/// The error for a transport whose `data` is not a valid reply.
pub type ReplyError = DecodeError;

/// The error for a message that cannot be built.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// A part that is not UTF-8. v1 carries agent payloads and signed JSON as JSON text.
    #[error("the {what} of {bytes} bytes is not UTF-8, which v1 requires")]
    NotUtf8 {
        /// The part of the message.
        what: &'static str,
        /// The length of that part.
        bytes: usize,
    },
}
