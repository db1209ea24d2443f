//! The Choria messages of virtual clients and nodes. Their format is real, but their signatures are
//! not verified.

use std::time::Duration;

use antiphon_wire::{
    Agent, CallerId, Collective, Federation, Filter, NewReply, NewRequest, NewSecureReply,
    NewSecureRequest, NewTransport, ReplySubject, RequestId, Transport, Version,
};
use bytes::Bytes;

use crate::watch::{Question, Recipients};

/// The caller id of all virtual clients.
pub(crate) const CALLER: &str = "choria=alice.mcollective";

/// The placeholder for a signature.
pub(crate) const SIGNATURE: &[u8] = b"not checked here";

/// Returns the subjects on which a client publishes a request, and the bytes of the request.
pub(crate) fn question(
    number: u64,
    question: &Question,
    certificate: &str,
    unix: Duration,
) -> (Vec<String>, Bytes) {
    let collective = &question.collective;
    let agent = agent_of(question);
    let node = |identity| format!("{collective}.node.{identity}");
    let (subjects, targets) = match &question.whom {
        Recipients::AllNodes => (vec![format!("{collective}.broadcast.agent.{agent}")], vec![]),
        Recipients::Node(identity) => (vec![node(identity)], vec![]),
        Recipients::Nodes(identities) => (identities.iter().map(node).collect(), vec![]),
        Recipients::Federated(region, identities) => {
            let targets = identities.iter().map(node).collect();
            (vec![format!("choria.federation.{region}.federation")], targets)
        }
        Recipients::Service(agent) => {
            (vec![format!("{collective}.broadcast.service.{agent}")], vec![])
        }
    };
    (subjects, request(number, question, &targets, certificate, unix))
}

fn request(
    number: u64,
    question: &Question,
    targets: &[String],
    certificate: &str,
    unix: Duration,
) -> Bytes {
    let agent = agent_of(question);
    let caller = CallerId::try_from(CALLER).expect("a legal caller id");
    let id = RequestId::try_from(id_of(number)).expect("32 hexadecimal characters");
    let filter = Filter { agent: vec![agent.to_string()], ..Filter::default() };
    let request = NewRequest {
        version: Version::V1,
        id: &id,
        caller: &caller,
        sender: "shell.example.net",
        collective: &question.collective,
        agent: &agent,
        ttl: question.ttl,
        time: Duration::from_secs(unix.as_secs()),
        filter: &filter,
        message: &vec![b'q'; question.bytes],
    };
    let signed = request.encode().expect("v1 text is UTF-8");
    let secure =
        NewSecureRequest::X509 { request: &signed, signature: SIGNATURE, pubcert: certificate };
    let data = secure.encode().expect("v1 text is UTF-8");
    let reply_to = reply_subject(&question.collective, &caller, &id);
    let federation = (!targets.is_empty()).then(|| Federation {
        request: id.to_string(),
        reply_to: String::new(),
        targets: targets.to_vec(),
    });
    let transport = NewTransport {
        version: Version::V1,
        data: &data,
        reply_to: Some(&reply_to),
        sender: "shell.example.net",
        seen_by: &[],
        federation: federation.as_ref(),
    };
    transport.encode()
}

fn agent_of(question: &Question) -> Agent {
    Agent::try_from(question.whom.agent()).expect("a legal agent")
}

fn reply_subject(collective: &Collective, caller: &CallerId, id: &RequestId) -> String {
    let subject = ReplySubject::for_caller(collective, caller, id);
    subject.expect("32 characters make a reply subject").to_string()
}

/// Returns the request id for a number.
pub(crate) fn id_of(number: u64) -> String {
    format!("{number:032x}")
}

/// Returns the number of a request id, or of a reply subject that ends with a request id.
pub(crate) fn number_of(text: &str) -> Option<u64> {
    let id = text.rsplit('.').next()?;
    u64::from_str_radix(id, 16).ok().filter(|_| id.len() == 32)
}

/// Returns the number of the request in a payload.
pub(crate) fn request_number(payload: &Bytes) -> Option<u64> {
    number_of(Transport::decode(payload.clone()).ok()?.request_head().ok()?.id.as_str())
}

/// Returns the reply of a node and its subject, or `None` if the node ignores the message.
/// `bytes` returns the size of the answer, given the number of the request.
pub(crate) fn node_reply(
    identity: &str,
    payload: &Bytes,
    unix: Duration,
    bytes: impl FnOnce(Option<u64>) -> usize,
) -> Option<(Bytes, String)> {
    let transport = Transport::decode(payload.clone()).ok()?;
    let head = transport.request_head().ok()?;
    let reply_to = transport.reply_to()?.to_owned();
    let reply = NewReply {
        version: transport.version(),
        request_id: &head.id,
        sender: identity,
        agent: &head.agent,
        time: unix,
        message: &vec![b'a'; bytes(number_of(head.id.as_str()))],
    };
    let reply = reply.encode().ok()?;
    let data = NewSecureReply::V1 { reply: &reply }.encode().ok()?;
    let mut seen_by = Vec::new();
    if transport.federation().is_some() {
        seen_by = transport.seen_by();
    }
    seen_by.push(vec!["nats://b".to_owned(), identity.to_owned(), "nats://b".to_owned()]);
    let answer = NewTransport {
        version: transport.version(),
        data: &data,
        reply_to: None,
        sender: identity,
        seen_by: &seen_by,
        federation: transport.federation(),
    };
    Some((answer.encode(), reply_to))
}
