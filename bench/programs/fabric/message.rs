//! Messages of Choria protocol v1, as a client with a certificate and its nodes write them. Their
//! sizes are those of recorded messages.

use std::time::{Duration, SystemTime};

use antiphon_identity::v1::SigningKey;
use antiphon_lab::pki::TlsFiles;
use antiphon_tests::noise;
use antiphon_wire::{
    Agent, CallerId, Collective, Federation, Filter, NewReply, NewRequest, NewSecureReply,
    NewSecureRequest, NewTransport, ReplySubject, RequestId, Transport, Version,
};
use bytes::Bytes;

/// The answer of the agent `rpcutil` to `get_fact`.
const ANSWER: &str = r#"{"statuscode":0,"statusmsg":"OK","data":{"fact":"region","value":"us"}}"#;
/// The request for `get_fact`.
const QUESTION: &str = r#"{"agent":"rpcutil","action":"get_fact","caller":"choria=alice.mcollective","data":{"fact":"region","process_results":true}}"#;
/// The caller, with the key that signs its requests. Where signatures are not verified, requests do
/// without it and carry random bytes of the same size.
pub(crate) struct Caller {
    key: SigningKey,
    pubcert: String,
}

/// The length of a PEM certificate with an RSA key of 2048 bits.
const PUBCERT_BYTES: usize = 1240;

/// A request of a client.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) id: RequestId,
    pub(crate) reply_to: String,
    pub(crate) payload: Bytes,
}

/// The way in which a client addresses nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Addressing {
    /// One message on the subject of each target.
    Direct,
    /// One message with a list of targets, to the Federation Brokers of this member.
    Federated(&'static str),
}

impl Addressing {
    /// The most targets that Choria's client puts into one message for Federation Brokers.
    pub(crate) const TARGETS_MAX: usize = 200;

    /// Returns the subjects and payloads that bring a request to these subjects of the nodes.
    pub(crate) fn messages(self, request: &Request, targets: Vec<String>) -> Vec<(String, Bytes)> {
        match self {
            Self::Direct => {
                targets.into_iter().map(|target| (target, request.payload.clone())).collect()
            }
            Self::Federated(member) => {
                let federation = Federation {
                    request: request.id.to_string(),
                    reply_to: String::new(),
                    targets,
                };
                let transport = Transport::decode(request.payload.clone()).expect("a transport");
                let payload = transport.edit().federation(Some(&federation)).finish();
                vec![(format!("choria.federation.{member}.federation"), payload)]
            }
        }
    }
}

/// Returns the identity of a node. Numbers start at 0.
pub(crate) fn identity(number: usize) -> String {
    format!("n{number}.us.example.net")
}

/// Returns the number of a node, from the `sender` of its answer.
pub(crate) fn number(payload: &[u8]) -> Option<usize> {
    const KEY: &[u8] = br#""mc_sender":"n"#;
    let at = memchr::memmem::rfind(payload, KEY)? + KEY.len();
    let digits = payload[at..].iter().take_while(|byte| byte.is_ascii_digit());
    Some(digits.fold(0, |number, digit| number * 10 + usize::from(digit - b'0')))
}

impl Caller {
    pub(crate) fn new(files: &TlsFiles) -> Self {
        let key = SigningKey::from_file(&files.key).expect("an RSA key");
        let pubcert = std::fs::read_to_string(&files.certificate).expect("a certificate");
        Self { key, pubcert }
    }
}

/// Builds a request to an agent. Each request of this process needs a number of its own.
pub(crate) fn request(number: u64, agent: &str, caller: Option<&Caller>) -> Request {
    let signer = caller;
    let caller = CallerId::try_from("choria=alice.mcollective").expect("a valid caller");
    let collective = Collective::try_from("mcollective").expect("a valid collective");
    let started = now().as_nanos() as u64;
    let id = RequestId::try_from(format!("{started:016x}{number:016x}")).expect("32 digits");
    let reply_to = ReplySubject::for_caller(&collective, &caller, &id).expect("a valid subject");
    let reply_to = reply_to.to_string();
    let agent = Agent::try_from(agent).expect("a valid agent");
    let filter = Filter { agent: vec![agent.to_string()], ..Filter::default() };
    let request = NewRequest {
        version: Version::V1,
        id: &id,
        caller: &caller,
        sender: "shell.eu.example.net",
        collective: &collective,
        agent: &agent,
        ttl: Duration::from_secs(60),
        time: Duration::from_secs(now().as_secs()),
        filter: &filter,
        message: QUESTION.as_bytes(),
    };
    let signed = request.encode().expect("UTF-8");
    let (signature, pubcert) = match signer {
        Some(Caller { key, pubcert }) => {
            (key.sign(&signed).expect("the key signs"), pubcert.clone())
        }
        None => (noise(number, 256), letters(PUBCERT_BYTES)),
    };
    let secure =
        NewSecureRequest::X509 { request: &signed, signature: &signature, pubcert: &pubcert };
    let data = secure.encode().expect("UTF-8");
    let transport = NewTransport {
        version: Version::V1,
        data: &data,
        reply_to: Some(&reply_to),
        sender: "shell.eu.example.net",
        seen_by: &[],
        federation: None,
    };
    let payload = transport.encode();
    Request { id, reply_to, payload }
}

/// Builds the signed part of each node's answer, which can be made before the request is sent.
pub(crate) fn answers(id: &RequestId, nodes: usize) -> Vec<Bytes> {
    let agent = Agent::try_from("rpcutil").expect("a valid agent");
    let answer = |node| {
        let reply = NewReply {
            version: Version::V1,
            request_id: id,
            sender: &identity(node),
            agent: &agent,
            time: now(),
            message: ANSWER.as_bytes(),
        };
        let reply = reply.encode().expect("UTF-8");
        NewSecureReply::V1 { reply: &reply }.encode().expect("UTF-8")
    };
    (0..nodes).map(answer).collect()
}

/// The parts of a request that a node needs for its answer.
#[derive(Clone, Debug)]
pub(crate) struct Question {
    pub(crate) reply_to: String,
    federation: Option<Federation>,
    seen_by: Vec<Vec<String>>,
}

impl Question {
    pub(crate) fn read(payload: Bytes) -> Self {
        let transport = Transport::decode(payload).expect("a transport");
        let federation = transport.federation().cloned();
        let seen_by = if federation.is_some() { transport.seen_by() } else { Vec::new() };
        let reply_to = transport.reply_to().expect("a reply subject").to_owned();
        Self { reply_to, federation, seen_by }
    }

    /// Builds the whole answer of a node.
    pub(crate) fn answer(&self, node: usize, data: &Bytes) -> Bytes {
        let identity = identity(node);
        let mut seen_by = self.seen_by.clone();
        let broker = "nats://localhost:4222";
        seen_by.push(vec![broker.to_owned(), identity.clone(), broker.to_owned()]);
        let transport = NewTransport {
            version: Version::V1,
            data,
            reply_to: None,
            sender: &identity,
            seen_by: &seen_by,
            federation: self.federation.as_ref(),
        };
        transport.encode()
    }
}

fn now() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("the clock is past 1970")
}

/// Returns random letters.
fn letters(count: usize) -> String {
    noise(7, count).into_iter().map(|byte| char::from(b'A' + byte % 26)).collect()
}

/// An endless supply of replies, as nodes send them to the fabric for a request from `eu-1`.
pub(crate) struct Replies {
    question: Question,
    data: Vec<Bytes>,
}

impl Replies {
    /// The number of nodes whose signed parts are made in advance. Replies use them in turn.
    const NODES: usize = 1024;

    pub(crate) fn new() -> Self {
        let Request { id, reply_to, payload } = request(1, "rpcutil", None);
        let federation = Federation {
            request: id.to_string(),
            reply_to: format!("antiphon.return.eu.eu-1.c.0.{reply_to}"),
            targets: Vec::new(),
        };
        let transport = Transport::decode(payload).expect("a transport");
        let payload = transport.edit().federation(Some(&federation)).finish();
        Self { question: Question::read(payload), data: answers(&id, Self::NODES) }
    }

    /// Returns the reply with this number.
    pub(crate) fn payload(&self, number: u64) -> Bytes {
        let number = number as usize;
        self.question.answer(number, &self.data[number % Self::NODES])
    }

    /// Returns the length of a reply.
    pub(crate) fn bytes(&self) -> usize {
        self.payload(0).len()
    }
}
