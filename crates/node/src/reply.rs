//! The encoding of agents' answers as replies, in the same form as those of Choria's nodes.

use std::time::Duration;

use antiphon_identity::v2::Seed;
use antiphon_wire::{EncodeError, NewReply, NewSecureReply, NewTransport, ReplyProof, Version};
use bytes::Bytes;

use crate::processor::Accepted;

/// The sender of a reply.
#[derive(Clone, Copy, Debug)]
pub struct Sender<'a> {
    /// The node's name.
    pub identity: &'a str,
    /// The URL of the broker that it is connected to.
    pub broker: &'a str,
    /// The credentials that sign replies in v2. `None` if replies are not signed.
    pub signer: Option<&'a ReplySigner>,
}

/// The credentials of a v2 node.
#[derive(Debug)]
pub struct ReplySigner {
    /// The node's key.
    pub seed: Seed,
    /// Its token.
    pub token: String,
}

/// Returns the payload of the reply to `request`.
///
/// If the request is federated, the reply repeats its header and its hops. Our own hop `[broker,
/// identity, broker]` always comes last.
pub fn encode(
    request: &Accepted,
    payload: &[u8],
    sender: Sender<'_>,
    now: Duration,
) -> Result<Bytes, EncodeError> {
    let version = request.reply.version;
    let reply = NewReply {
        version,
        request_id: &request.id,
        sender: sender.identity,
        agent: &request.agent,
        time: now,
        message: payload,
    }
    .encode()?;
    let secure = seal(version, &reply, sender.signer)?;
    let (federation, mut seen_by) = match &request.reply.echo {
        Some((federation, hops)) => {
            (Some(federation), hops.iter().map(|hop| triple(hop)).collect())
        }
        None => (None, Vec::new()),
    };
    seen_by.push([sender.broker, sender.identity, sender.broker].map(str::to_owned).to_vec());
    let transport = NewTransport {
        version,
        data: &secure,
        reply_to: None,
        sender: sender.identity,
        seen_by: &seen_by,
        federation,
    };
    Ok(transport.encode())
}

/// Returns a hop with exactly three texts, like Choria's code in Go, whatever the request
/// contained.
fn triple(hop: &[String]) -> Vec<String> {
    let mut hop = hop.to_vec();
    hop.resize(3, String::new());
    hop
}

fn seal(
    version: Version,
    reply: &[u8],
    signer: Option<&ReplySigner>,
) -> Result<Bytes, EncodeError> {
    match version {
        Version::V1 => NewSecureReply::V1 { reply }.encode(),
        Version::V2 => {
            let signature = signer.map(|signer| (signer.seed.sign(reply), &signer.token));
            let proof = signature
                .as_ref()
                .map(|(signature, token)| ReplyProof { signature, token: token.as_str() });
            NewSecureReply::V2 { reply, proof }.encode()
        }
    }
}
