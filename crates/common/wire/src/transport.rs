//! The transport: the outermost layer of a message. Relays can change its headers, because they are
//! not signed.

mod decode;
mod edit;
mod encode;

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;

use decode::{Data, Headers, Outline, Text, read_hops};
pub use edit::Edit;
pub use encode::NewTransport;

use crate::base64;
use crate::fault::{EncodeError, Fault, Layer, ReplyError, RequestError, TransportError, utf8};
use crate::federation::Federation;
use crate::json::{RawText, Scanner, Span};
use crate::reply::{Reply, SecureReply};
use crate::request::{NewSecureRequest, Request, RequestHead};
use crate::version::{HeaderKeys, Version};

/// Length of the longest payload that is accepted: 64 MiB, the largest limit that a NATS server
/// supports.
pub const PAYLOAD_BYTES_MAX: usize = 64 << 20;

/// A decoded transport, together with its payload.
///
/// Decoding reads every byte once and does not copy `data`. It allocates memory only for a
/// `federation` header and for headers that contain JSON escapes. Headers may have the types that
/// Go's decoder accepts. A null header equals a missing one, except for `headers` itself. Unknown
/// members are allowed and kept.
#[derive(Clone, Debug)]
pub struct Transport {
    payload: Bytes,
    version: Version,
    data: Data,
    headers: Headers,
}

impl Transport {
    /// Decodes a payload.
    ///
    /// # Errors
    /// Returns an error if the payload
    /// - is not a v1 or v2 transport,
    /// - would crash a Choria node, because it has no `headers` object,
    /// - contains a known key that Go could read differently,
    /// - is not UTF-8, or
    /// - exceeds the limits of size or depth.
    pub fn decode(payload: Bytes) -> Result<Self, TransportError> {
        if payload.len() > PAYLOAD_BYTES_MAX {
            return Err(Fault::TooLarge { bytes: payload.len() }.within(Layer::Transport));
        }
        let text = utf8(Layer::Transport, &payload)?;
        let Outline { version, data, headers } = Outline::read(text)?;
        Ok(Self { payload, version, data, headers })
    }

    /// Returns the protocol version.
    pub fn version(&self) -> Version {
        self.version
    }

    /// Returns the subject for replies (`reply-to` in v1, `reply` in v2), or `None` if it is
    /// missing, null or empty. The subject is not validated.
    pub fn reply_to(&self) -> Option<&str> {
        self.header(self.headers.reply_to.as_ref())
    }

    /// Returns the name that the publishing host gives itself (`mc_sender` in v1, `sender` in v2),
    /// or `None` if it is missing, null or empty. The name is not authenticated.
    pub fn sender(&self) -> Option<&str> {
        self.header(self.headers.sender.as_ref())
    }

    /// Returns the `federation` header, or `None` if it is missing or null. An empty object counts
    /// as a header, because nodes copy it into their replies.
    pub fn federation(&self) -> Option<&Federation> {
        self.headers.federation.as_ref()
    }

    /// Returns the hops of the message so far (`seen-by` in v1, `trace` in v2). Go programs write
    /// `[broker in, processor, broker out]` for each hop, Ruby programs two elements. Entries of
    /// any length are returned, with null as an empty string. Only the length of the payload limits
    /// their number.
    pub fn seen_by(&self) -> Vec<Vec<String>> {
        let mut hops = Vec::new();
        let Some(place) = self.headers.places.seen_by else { return hops };
        let mut scanner = Scanner::new(Layer::Headers, self.slice(place.value));
        let read = read_hops(&mut scanner, self.keys().seen_by, Some(&mut hops));
        debug_assert!(read.is_ok(), "the hops were checked when the transport was decoded");
        hops
    }

    /// Returns the base64 text of `data` as written, including JSON escapes for line breaks.
    pub fn data(&self) -> &str {
        self.slice(self.data.span)
    }

    /// Returns the position of [`data`](Self::data) in the payload.
    pub fn data_range(&self) -> Range<usize> {
        self.data.span.start..self.data.span.end
    }

    /// Returns the payload, exactly as it was received.
    pub fn payload(&self) -> &Bytes {
        &self.payload
    }

    /// Returns the payload and drops the decoded headers.
    pub fn into_payload(self) -> Bytes {
        self.payload
    }

    /// Starts an edit of the headers.
    pub fn edit(&self) -> Edit<'_> {
        Edit::new(self)
    }

    /// Returns the payload without the `federation` header. Copies it only if someone else holds it
    /// too.
    pub fn without_federation(self) -> Bytes {
        let splices = self.edit().federation(None).splices();
        splices.apply(self.payload)
    }

    /// Returns the payload with another request in `data` and the same headers.
    pub fn with_request(&self, request: &NewSecureRequest<'_>) -> Result<Bytes, EncodeError> {
        let secure = request.encode()?;
        let Range { start, end } = self.data_range();
        let mut out = Vec::with_capacity(self.payload.len() + secure.len());
        out.extend_from_slice(self.payload.get(..start).unwrap_or_default());
        base64::encode_into(&secure, &mut out);
        out.extend_from_slice(self.payload.get(end..).unwrap_or_default());
        Ok(out.into())
    }

    /// Reads the main members of the request in `data`, as a gateway needs them. Does not
    /// verify the signature.
    ///
    /// # Errors
    /// Returns the errors of [`request`](Self::request), after the same checks.
    pub fn request_head(&self) -> Result<RequestHead, RequestError> {
        RequestHead::read(self.version, &self.decoded_data())
    }

    /// Reads the whole request in `data`, and the values needed to verify it. Does not
    /// verify the signature.
    ///
    /// # Errors
    /// Returns an error if `data` is not the base64 of a secure request of this version, if a
    /// member has the wrong type, if an id is invalid, or if Go could read a known key differently.
    pub fn request(&self) -> Result<Request, RequestError> {
        Request::read(self.version, &self.decoded_data())
    }

    /// Reads the secure reply in `data`. Checks neither its hash nor its signature.
    ///
    /// # Errors
    /// Returns an error if `data` is not the base64 of a secure reply of this version.
    pub fn secure_reply(&self) -> Result<SecureReply, ReplyError> {
        SecureReply::read(self.version, &self.decoded_data())
    }

    /// Reads the reply in `data` and checks its hash. Choria's clients also check only the hash.
    ///
    /// # Errors
    /// Returns an error if `data` is not a reply of this version, or [`Fault::HashMismatch`].
    pub fn reply(&self) -> Result<Reply, ReplyError> {
        self.secure_reply()?.reply()
    }

    /// Returns `data` without JSON escapes. Ruby programs write escapes for its line breaks.
    fn decoded_data(&self) -> Cow<'_, str> {
        RawText::scanned(self.data(), self.data.escaped).decode()
    }

    fn keys(&self) -> &'static HeaderKeys {
        self.version.header_keys()
    }

    /// Returns a part of the payload. `span` must begin and end at JSON punctuation.
    fn slice(&self, span: Span) -> &str {
        let bytes = self.payload.get(span.start..span.end).unwrap_or_default();
        std::str::from_utf8(bytes).expect("decoding checked that the payload is UTF-8")
    }

    fn header<'a>(&'a self, text: Option<&'a Text>) -> Option<&'a str> {
        let text = match text? {
            Text::Plain(span) => self.slice(*span),
            Text::Unescaped(text) => text,
        };
        (!text.is_empty()).then_some(text)
    }
}
