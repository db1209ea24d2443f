//! Builds replies.

use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use crate::fault::EncodeError;
use crate::id::{Agent, RequestId};
use crate::version::Version;
use crate::{v1, v2};

/// A reply from a node.
#[derive(Clone, Copy, Debug)]
pub struct NewReply<'a> {
    /// The protocol version, which must be that of the request.
    pub version: Version,
    /// The id of the request.
    pub request_id: &'a RequestId,
    /// The name of the node.
    pub sender: &'a str,
    /// The agent that replies.
    pub agent: &'a Agent,
    /// The creation time, since 1970-01-01 UTC.
    pub time: Duration,
    /// The agent's payload.
    pub message: &'a [u8],
}

impl NewReply<'_> {
    /// Returns the JSON text with the members in Choria's order. Hash exactly these bytes, and sign
    /// them in v2.
    ///
    /// # Errors
    /// Returns an error if a v1 message is not UTF-8.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        let mut out = Vec::with_capacity(self.message.len() * 4 / 3 + 256);
        match self.version {
            Version::V1 => v1::write_reply(self, &mut out)?,
            Version::V2 => v2::write_reply(self, &mut out),
        }
        Ok(out.into())
    }
}

/// A reply for a transport. [`encode`](Self::encode) computes its hash.
#[derive(Clone, Copy, Debug)]
pub enum NewSecureReply<'a> {
    /// A v1 reply.
    V1 {
        /// The JSON of the reply.
        reply: &'a [u8],
    },
    /// A v2 reply.
    V2 {
        /// The JSON of the reply.
        reply: &'a [u8],
        /// The node's signature. `None` if the node does not sign.
        proof: Option<ReplyProof<'a>>,
    },
}

/// A node's signature on a v2 reply.
#[derive(Clone, Copy, Debug)]
pub struct ReplyProof<'a> {
    /// The ed25519 signature of the reply's JSON, 64 bytes long.
    pub signature: &'a [u8],
    /// The node's token.
    pub token: &'a str,
}

impl NewSecureReply<'_> {
    /// Returns the JSON text, with the members in Choria's order.
    ///
    /// # Errors
    /// Returns an error if a v1 reply is not UTF-8.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        let mut out = Vec::with_capacity(1024);
        match *self {
            Self::V1 { reply } => v1::write_secure_reply(reply, &Sha256::digest(reply), &mut out)?,
            Self::V2 { reply, proof } => {
                v2::write_secure_reply(reply, &Sha256::digest(reply), proof, &mut out);
            }
        }
        Ok(out.into())
    }
}
