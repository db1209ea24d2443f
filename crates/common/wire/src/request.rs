//! The signed request in the `data` of a transport.

mod encode;
mod filter;
mod fingerprint;
mod name_list;
mod renamed;
mod rpc;
mod schema;

use std::borrow::Cow;
use std::time::Duration;

use bytes::Bytes;

pub use encode::{NewRequest, NewSecureRequest};
pub use filter::{FactFilter, Filter};
pub(crate) use filter::{FilterRead, FilterUse, read_filter};
pub use fingerprint::Fingerprint;
pub use schema::SchemaError;

use crate::base64;
use crate::fault::{Fault, Layer, RequestError, utf8};
use crate::id::{Agent, CallerId, Collective, IdError, RequestId};
use crate::json::RawText;
use crate::version::Version;
use crate::{v1, v2};

/// The members of a request that a gateway reads. None of them is verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHead {
    /// The protocol version.
    pub version: Version,
    /// The request id. The copies of a directed request and the batches of one run share it.
    pub id: RequestId,
    /// The id of the caller.
    pub caller: CallerId,
    /// The collective of the request.
    pub collective: Collective,
    /// The agent that the request addresses.
    pub agent: Agent,
    /// The time to live: a node accepts the request if `time` differs from its clock by less than
    /// this. In whole seconds on the wire, up to `i64::MAX`.
    pub ttl: Duration,
    /// The creation time, since 1970-01-01 UTC. In seconds (v1) or nanoseconds (v2) on the wire.
    /// The sum of `time` and `ttl` does not overflow.
    pub time: Duration,
    /// The fingerprint, which all copies of the signed request share.
    pub fingerprint: Fingerprint,
}

/// A whole request. Nothing in it is verified. It needs at most about twelve times the memory of
/// its payload, and 16 kB for the names in its filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The id, caller, collective, agent and times.
    pub head: RequestHead,
    /// The name that the client's host gives itself.
    pub sender: String,
    /// The filter that selects the nodes.
    pub filter: Filter,
    /// The agent's payload: the text of `message` in v1, its decoded base64 in v2.
    pub message: Bytes,
    /// The values that a node verifies.
    pub proof: Proof,
    /// The first required list of the filter that is missing or null, or `filter` if there is no
    /// filter.
    absent: Option<&'static str>,
}

/// The values needed to verify a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// The JSON of the request: exactly the signed bytes.
    pub signed: Bytes,
    /// The raw signature: RSASSA-PKCS1-v1_5 with SHA-256 in v1, ed25519 in v2. `None` if the member
    /// is not base64, like the text `insecure` in unsigned requests.
    pub signature: Option<Bytes>,
    /// The certificate or tokens that the message presents for the signature.
    pub credentials: Credentials,
}

/// The certificate or tokens that a message presents for its signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// The credentials in v1.
    X509 {
        /// The caller's certificate in PEM, followed by any intermediate certificates. In unsigned
        /// requests, a text that begins with `insecure`.
        pubcert: String,
    },
    /// The credentials in v2.
    Jwt {
        /// The caller's token.
        caller: String,
        /// The token of the signer, if another party signed for the caller.
        signer: Option<String>,
    },
}

impl RequestHead {
    /// Returns true if a node accepts the request's time when its clock shows `now`, since
    /// 1970-01-01 UTC. The condition is `now - ttl < time < now + ttl`, so the clocks may differ in
    /// both directions by less than the time to live.
    pub fn is_fresh(&self, now: Duration) -> bool {
        // v1 requests contain whole seconds, and Choria compares whole seconds.
        let now = match self.version {
            Version::V1 => Duration::from_secs(now.as_secs()),
            Version::V2 => now,
        };
        now.abs_diff(self.time) < self.ttl
    }

    /// Reads the main members from the base64 text of a secure request.
    pub(crate) fn read(version: Version, data: &str) -> Result<Self, RequestError> {
        let secure = decode_data(data)?;
        let secure = SignedRequest::read(version, utf8(Layer::SecureRequest, &secure)?)?;
        RequestParts::read(version, utf8(Layer::Request, &secure.signed)?, FilterUse::Check)?
            .head(version, &secure.signature)
    }
}

impl Request {
    /// Reads the request from the base64 text of a secure request.
    pub(crate) fn read(version: Version, data: &str) -> Result<Self, RequestError> {
        let secure = decode_data(data)?;
        let secure = SignedRequest::read(version, utf8(Layer::SecureRequest, &secure)?)?;
        let parts =
            RequestParts::read(version, utf8(Layer::Request, &secure.signed)?, FilterUse::Keep)?;
        let head = parts.head(version, &secure.signature)?;
        let sender = parts.sender.into_string();
        let message = message(Layer::Request, version, parts.message)?;
        let FilterRead { filter, absent } = parts.filter;
        Ok(Self { head, sender, filter, message, absent, proof: secure.into_proof(version) })
    }

    /// Returns the agent's payload as nodes read it. If [`message`](Self::message) is itself valid
    /// standard base64, like discovery's `cGluZw==`, nodes decode it once more.
    pub fn payload(&self) -> Cow<'_, [u8]> {
        let text = std::str::from_utf8(&self.message).ok();
        match text.and_then(base64::decode) {
            Some(decoded) => Cow::Owned(decoded),
            None => Cow::Borrowed(&self.message),
        }
    }

    /// Returns the action in the RPC body of the [`payload`](Self::payload), as nodes read it.
    ///
    /// Agents without RPC, such as `discovery`, have no action, so call this only where it matters.
    ///
    /// # Errors
    /// Returns an error if the payload is not an RPC body with an action, or if Go could read
    /// another action.
    pub fn action(&self) -> Result<String, RequestError> {
        rpc::action(&self.payload())
    }

    /// Returns the Puppet task that a request to the agent `bolt_tasks` names, or `None` if there
    /// is none.
    pub fn task(&self) -> Option<String> {
        rpc::task(&self.payload())
    }

    /// Returns the inputs of the action as JSON text, or `None` if the payload is not an RPC body
    /// with inputs.
    pub fn inputs(&self) -> Option<String> {
        rpc::inputs(&self.payload()).map(str::to_owned)
    }

    /// Checks the rules of a node's JSON schema that decoding does not check. Gateways do not apply
    /// them.
    ///
    /// In v1, the id must have exactly 32 characters and the ttl must be at least 30 s. In v2, a
    /// sender and a time are required and the ttl must be at least 1 s. Both need a message, and a
    /// filter with all of its lists and known operators. The filter is optional in v2.
    pub fn check_schema(&self) -> Result<(), SchemaError> {
        schema::check(self)
    }
}

/// The members of a secure request, for both versions.
pub(crate) struct SignedRequest<'a> {
    pub(crate) signed: Vec<u8>,
    pub(crate) signature: RawText<'a>,
    /// The caller's certificate (v1) or token (v2).
    pub(crate) caller: RawText<'a>,
    pub(crate) signer: Option<RawText<'a>>,
}

impl<'a> SignedRequest<'a> {
    fn read(version: Version, text: &'a str) -> Result<Self, RequestError> {
        match version {
            Version::V1 => v1::read_secure_request(text),
            Version::V2 => v2::read_secure_request(text),
        }
    }

    fn into_proof(self, version: Version) -> Proof {
        let caller = self.caller.into_string();
        let credentials = match version {
            Version::V1 => Credentials::X509 { pubcert: caller },
            Version::V2 => {
                Credentials::Jwt { caller, signer: self.signer.map(RawText::into_string) }
            }
        };
        let signature = base64::decode(&self.signature.decode()).map(Bytes::from);
        Proof { signed: self.signed.into(), signature, credentials }
    }
}

/// The members of a request, for both versions. Missing members are empty or zero, as in Go.
#[derive(Default)]
pub(crate) struct RequestParts<'a> {
    pub(crate) message: RawText<'a>,
    pub(crate) id: RawText<'a>,
    pub(crate) sender: RawText<'a>,
    pub(crate) caller: RawText<'a>,
    pub(crate) collective: RawText<'a>,
    pub(crate) agent: RawText<'a>,
    pub(crate) ttl: Duration,
    pub(crate) time: Duration,
    pub(crate) filter: FilterRead,
}

impl<'a> RequestParts<'a> {
    fn read(version: Version, text: &'a str, filter: FilterUse) -> Result<Self, RequestError> {
        match version {
            Version::V1 => v1::read_request(text, filter),
            Version::V2 => v2::read_request(text, filter),
        }
    }

    fn head(&self, version: Version, signature: &RawText<'_>) -> Result<RequestHead, RequestError> {
        let (layer, id, caller) = match version {
            Version::V1 => (Layer::Envelope, "requestid", "callerid"),
            Version::V2 => (Layer::Request, "id", "caller"),
        };
        let id = typed(layer, id, &self.id)?;
        Ok(RequestHead {
            version,
            fingerprint: Fingerprint::of(&id, &signature.decode()),
            id,
            caller: typed(layer, caller, &self.caller)?,
            collective: typed(layer, "collective", &self.collective)?,
            agent: typed(layer, "agent", &self.agent)?,
            ttl: self.ttl,
            time: self.time,
        })
    }
}

/// Decodes `data` to JSON text.
pub(crate) fn decode_data(data: &str) -> Result<Vec<u8>, RequestError> {
    base64::decode(data).ok_or_else(|| Fault::NotBase64 { key: "data" }.within(Layer::Transport))
}

/// Converts a member to a validated name.
pub(crate) fn typed<T>(
    layer: Layer,
    key: &'static str,
    text: &RawText<'_>,
) -> Result<T, RequestError>
where
    T: for<'t> TryFrom<&'t str, Error = IdError>,
{
    T::try_from(text.decode().as_ref())
        .map_err(|error| Fault::Invalid { key, expected: error.kind }.within(layer))
}

/// Reads the payload in a `message` member.
pub(crate) fn message(
    layer: Layer,
    version: Version,
    text: RawText<'_>,
) -> Result<Bytes, RequestError> {
    match version {
        Version::V1 => Ok(text.into_string().into()),
        Version::V2 => base64::decode(&text.decode())
            .map(Bytes::from)
            .ok_or_else(|| Fault::NotBase64 { key: "message" }.within(layer)),
    }
}
