//! Builds requests.

use std::time::Duration;

use bytes::Bytes;

use super::Filter;
use crate::fault::EncodeError;
use crate::id::{Agent, CallerId, Collective, RequestId};
use crate::version::Version;
use crate::{v1, v2};

/// A request to sign.
#[derive(Clone, Copy, Debug)]
pub struct NewRequest<'a> {
    /// The protocol version.
    pub version: Version,
    /// The request id: 32 lower-case hexadecimal characters in v1, a KSUID in v2.
    pub id: &'a RequestId,
    /// The id of the caller.
    pub caller: &'a CallerId,
    /// The name of the client's host.
    pub sender: &'a str,
    /// The collective of the request.
    pub collective: &'a Collective,
    /// The agent that the request addresses.
    pub agent: &'a Agent,
    /// The time to live, in whole seconds. Nodes reject requests with less than 30 s (v1) or 1 s
    /// (v2).
    pub ttl: Duration,
    /// The creation time, since 1970-01-01 UTC.
    pub time: Duration,
    /// The filter that selects the nodes.
    pub filter: &'a Filter,
    /// The agent's payload, which must not be empty.
    pub message: &'a [u8],
}

impl NewRequest<'_> {
    /// Returns the JSON text with the members in Choria's order. Sign exactly these bytes, and pass
    /// them to [`NewSecureRequest`].
    ///
    /// # Errors
    /// Returns an error if a v1 message is not UTF-8.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        let mut out = Vec::with_capacity(self.message.len() * 4 / 3 + 512);
        match self.version {
            Version::V1 => v1::write_request(self, &mut out)?,
            Version::V2 => v2::write_request(self, &mut out),
        }
        Ok(out.into())
    }
}

/// A request with its signature, for a transport.
#[derive(Clone, Copy, Debug)]
pub enum NewSecureRequest<'a> {
    /// A v1 request.
    X509 {
        /// The signed bytes.
        request: &'a [u8],
        /// The raw signature of these bytes: RSASSA-PKCS1-v1_5 with SHA-256.
        signature: &'a [u8],
        /// The caller's certificate in PEM, followed by any intermediate certificates.
        pubcert: &'a str,
    },
    /// A v2 request.
    Jwt {
        /// The signed bytes.
        request: &'a [u8],
        /// The ed25519 signature of these bytes, 64 bytes long.
        signature: &'a [u8],
        /// The caller's token.
        caller: &'a str,
        /// The token of the signer, if another party signed for the caller.
        signer: Option<&'a str>,
    },
}

impl NewSecureRequest<'_> {
    /// Returns the JSON text, with the members in Choria's order.
    ///
    /// # Errors
    /// Returns an error if a v1 request is not UTF-8.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        let mut out = Vec::with_capacity(4096);
        match *self {
            Self::X509 { request, signature, pubcert } => {
                v1::write_secure_request(request, signature, pubcert, &mut out)?;
            }
            Self::Jwt { request, signature, caller, signer } => {
                v2::write_secure_request(request, signature, caller, signer, &mut out);
            }
        }
        Ok(out.into())
    }
}
