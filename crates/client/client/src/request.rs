//! Creates signed requests. The submodules prepare their parts: the filter and the limit that select
//! nodes, the DDL that validates the inputs, and the signature.

pub mod ddl;
pub(crate) mod filter;
pub(crate) mod limit;
pub(crate) mod signer;

use std::time::{Duration, SystemTime};

use antiphon_identity::v2::ksuid;
use antiphon_wire::{
    Agent, Collective, EncodeError, Federation, Filter, IdError, NewRequest, NewTransport,
    ReplySubject, RequestId, Version,
};
use bytes::Bytes;
use ring::rand::{SecureRandom as _, SystemRandom};

use crate::request::signer::{SignError, Signer};

/// The content of a request. The client adds the caller and the name of the host.
#[derive(Clone, Debug)]
pub struct Ask<'a> {
    /// The collective to ask.
    pub collective: &'a Collective,
    /// The agent to ask.
    pub agent: &'a Agent,
    /// The filter that selects the nodes.
    pub filter: &'a Filter,
    /// The agent's payload.
    pub message: &'a [u8],
    /// The lifetime of the request.
    pub ttl: Duration,
}

/// The reason why a request could not be created.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The request could not be signed.
    #[error(transparent)]
    Sign(#[from] SignError),
    /// The request could not be encoded.
    #[error("cannot encode the request")]
    Encode(#[from] EncodeError),
    /// A name is invalid, or the names do not match.
    #[error(transparent)]
    Id(#[from] IdError),
    /// The signatures for all groups of nodes took more than half of the request's time to live.
    #[error(
        "signing is too slow: {signed} of {of} signatures took half of the time to live; use --batch, or raise ttl"
    )]
    SlowSigner {
        /// The number of signatures that were created.
        signed: usize,
        /// The number of signatures that are needed.
        of: usize,
    },
    /// The system returned no random bytes for the request id.
    #[error("the system returned no random bytes for a request id")]
    NoRandomness,
}

/// A signed request in JSON. Transports are created from it.
#[derive(Clone, Debug)]
pub(crate) struct SignedRequest {
    version: Version,
    secure: Bytes,
}

/// The addresses in a transport.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route<'a> {
    /// The subject for replies.
    pub(crate) reply_to: &'a str,
    /// The name of this host.
    pub(crate) sender: &'a str,
    /// The connected broker, for the list of hops.
    pub(crate) broker: &'a str,
    /// The data for Choria's federation brokers.
    pub(crate) federation: Option<&'a Federation>,
}

impl SignedRequest {
    /// Creates and signs a request with the current time. Batches of one run share `id`, but each
    /// is signed separately.
    pub(crate) async fn new(
        ask: &Ask<'_>,
        id: &RequestId,
        sender: &str,
        signer: &Signer,
    ) -> Result<Self, RequestError> {
        let version = signer.version();
        let request = NewRequest {
            version,
            id,
            caller: signer.caller(),
            sender,
            collective: ask.collective,
            agent: ask.agent,
            ttl: ask.ttl,
            time: since_epoch(SystemTime::now()),
            filter: ask.filter,
            message: ask.message,
        };
        let secure = signer.secure(&request.encode()?).await?;
        Ok(Self { version, secure })
    }

    /// Returns the payload to publish.
    pub(crate) fn transport(&self, route: &Route<'_>) -> Bytes {
        let hop = vec![route.broker.to_owned(), route.sender.to_owned(), route.broker.to_owned()];
        NewTransport {
            version: self.version,
            data: &self.secure,
            reply_to: Some(route.reply_to),
            sender: route.sender,
            seen_by: &[hop],
            federation: route.federation,
        }
        .encode()
    }
}

/// Creates a request id: a random UUID without dashes (v1), or a KSUID (v2).
pub(crate) fn new_request_id(version: Version) -> Result<RequestId, RequestError> {
    let mut random = [0; 16];
    SystemRandom::new().fill(&mut random).map_err(|_| RequestError::NoRandomness)?;
    let text = match version {
        Version::V1 => uuid(random),
        Version::V2 => ksuid(since_epoch(SystemTime::now()).as_secs(), random),
    };
    Ok(RequestId::try_from(text)?)
}

/// Returns the subject for replies to the request `id`.
pub(crate) fn reply_subject(
    collective: &Collective,
    signer: &Signer,
    id: &RequestId,
) -> Result<ReplySubject, RequestError> {
    Ok(ReplySubject::for_caller(collective, signer.caller(), id)?)
}

/// Formats a version 4 UUID (RFC 9562) in hexadecimal, without dashes.
fn uuid(random: [u8; 16]) -> String {
    let value = u128::from_be_bytes(random);
    let value = (value & !(0xf << 76)) | (0x4 << 76);
    let value = (value & !(0x3 << 62)) | (0x2 << 62);
    format!("{value:032x}")
}

fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_have_the_shape_of_their_version() {
        let v1 = new_request_id(Version::V1).unwrap();
        assert_eq!(v1.as_str().len(), 32);
        assert_eq!(&v1.as_str()[12..13], "4");
        assert!(v1.as_str().bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f')));
        assert_eq!(new_request_id(Version::V2).unwrap().as_str().len(), 27);
        assert_ne!(new_request_id(Version::V1).unwrap(), v1);
    }

    #[test]
    fn a_ksuid_is_base62_of_time_and_payload() {
        // The example of the KSUID reference: time 107608047, this payload.
        let payload = 0xb5a1_cd34_b5f9_9d11_54fb_6853_345c_9735_u128.to_be_bytes();
        assert_eq!(ksuid(1_400_000_000 + 107_608_047, payload), "0ujtsYcgvSTl8PAuAdqWYSMnLOv");
    }
}
