//! The reply in the `data` of a transport.

mod encode;

use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

pub use encode::{NewReply, NewSecureReply, ReplyProof};

use crate::base64;
use crate::fault::{Fault, Layer, ReplyError, utf8};
use crate::id::{Agent, RequestId};
use crate::json::RawText;
use crate::request::{decode_data, message, typed};
use crate::version::Version;
use crate::{v1, v2};

/// A reply with its hash. Neither is checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecureReply {
    /// The protocol version.
    pub version: Version,
    /// The JSON of the reply: exactly the bytes that are hashed and, in v2, signed.
    pub hashed: Bytes,
    /// The SHA-256 hash that the message contains. Empty if the member is not base64.
    pub hash: Bytes,
    /// The node's ed25519 signature (64 bytes) in v2. `None` if the node does not sign, or if the
    /// member is not base64.
    pub signature: Option<Bytes>,
    /// The node's token in v2. `None` if the node does not sign.
    pub token: Option<String>,
}

/// A reply from a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The protocol version.
    pub version: Version,
    /// The id of the request.
    pub request_id: RequestId,
    /// The name that the node gives itself.
    pub sender: String,
    /// The agent that replies.
    pub agent: Agent,
    /// The creation time, since 1970-01-01 UTC. In seconds (v1) or nanoseconds (v2) on the wire.
    pub time: Duration,
    /// The agent's payload.
    pub message: Bytes,
}

impl SecureReply {
    /// Reads the secure reply from its base64 text.
    pub(crate) fn read(version: Version, data: &str) -> Result<Self, ReplyError> {
        let secure = decode_data(data)?;
        let text = utf8(Layer::SecureReply, &secure)?;
        let parts = match version {
            Version::V1 => v1::read_secure_reply(text),
            Version::V2 => v2::read_secure_reply(text),
        }?;
        let bytes = |text: RawText<'_>| base64::decode(&text.decode()).map(Bytes::from);
        Ok(Self {
            version,
            hashed: parts.hashed.into(),
            hash: bytes(parts.hash).unwrap_or_default(),
            signature: parts.signature.and_then(bytes),
            token: parts.token.map(RawText::into_string),
        })
    }

    /// Returns true if the hash matches the reply.
    pub fn hash_matches(&self) -> bool {
        Sha256::digest(&self.hashed).as_slice() == self.hash
    }

    /// Checks the hash and reads the reply.
    ///
    /// # Errors
    /// Returns [`Fault::HashMismatch`], or an error if the text is not a reply of this version.
    pub fn reply(&self) -> Result<Reply, ReplyError> {
        if !self.hash_matches() {
            return Err(Fault::HashMismatch.within(Layer::SecureReply));
        }
        let text = utf8(Layer::Reply, &self.hashed)?;
        let (layer, id, parts) = match self.version {
            Version::V1 => (Layer::Envelope, "requestid", v1::read_reply(text)?),
            Version::V2 => (Layer::Reply, "request", v2::read_reply(text)?),
        };
        Ok(Reply {
            version: self.version,
            request_id: typed(layer, id, &parts.request)?,
            sender: parts.sender.into_string(),
            agent: typed(layer, "agent", &parts.agent)?,
            time: parts.time,
            message: message(Layer::Reply, self.version, parts.message)?,
        })
    }
}

/// The members of a secure reply, for both versions.
pub(crate) struct HashedReply<'a> {
    pub(crate) hashed: Vec<u8>,
    pub(crate) hash: RawText<'a>,
    pub(crate) signature: Option<RawText<'a>>,
    pub(crate) token: Option<RawText<'a>>,
}

/// The members of a reply, for both versions. Missing members are empty or zero, as in Go.
#[derive(Default)]
pub(crate) struct ReplyParts<'a> {
    pub(crate) message: RawText<'a>,
    pub(crate) request: RawText<'a>,
    pub(crate) sender: RawText<'a>,
    pub(crate) agent: RawText<'a>,
    pub(crate) time: Duration,
}
