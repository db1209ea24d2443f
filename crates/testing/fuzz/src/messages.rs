//! Targets for Choria's messages and subjects. The tests of `antiphon-wire` hold their invariants.

use antiphon_wire::{Subject, Transport};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::Deserialize;

use crate::{Meter, sources};

#[path = "../../../common/wire/tests/entry_points/mod.rs"]
mod entry_points;

/// A file of messages that were recorded from Choria's programs.
#[derive(Deserialize)]
struct Recording {
    messages: Vec<Recorded>,
}

#[derive(Deserialize)]
pub(crate) struct Recorded {
    pub(crate) subject: String,
    pub(crate) payload: String,
}

pub(crate) fn transport(bytes: &[u8], meter: Meter) -> bool {
    meter.measure(bytes.len(), || entry_points::transport(bytes));
    decode(bytes).is_some()
}

pub(crate) fn request(bytes: &[u8], meter: Meter) -> bool {
    meter.measure(bytes.len(), || entry_points::request(bytes));
    decode(bytes).is_some_and(|transport| transport.request().is_ok())
}

pub(crate) fn reply(bytes: &[u8], meter: Meter) -> bool {
    meter.measure(bytes.len(), || entry_points::reply(bytes));
    decode(bytes).is_some_and(|transport| transport.reply().is_ok())
}

pub(crate) fn subject(bytes: &[u8], meter: Meter) -> bool {
    let text = String::from_utf8_lossy(bytes);
    meter.measure(bytes.len(), || entry_points::subject(&text));
    Subject::parse(&text).is_ok()
}

/// Returns all three layers of the recorded messages, and their requests with a list of names.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let mut layers = Vec::new();
    for Recorded { payload, .. } in recorded("v1-ping").chain(recorded("v2-ping")) {
        let transport = decode(payload.as_bytes()).unwrap();
        layers.push(STANDARD.decode(transport.data()).unwrap());
        layers.extend(transport.request().map(|request| request.proof.signed.to_vec()));
        layers.extend(transport.secure_reply().map(|reply| reply.hashed.to_vec()));
        layers.push(payload.into_bytes());
    }
    let named: Vec<_> = layers.iter().filter_map(|layer| with_names(layer)).collect();
    assert!(!named.is_empty(), "no recorded request has a filter without names");
    [layers, named].concat()
}

/// Returns a request with names in its filter, in the form in which Antiphon's client signs them.
fn with_names(request: &[u8]) -> Option<Vec<u8>> {
    let (before, after) = str::from_utf8(request).ok()?.split_once(r#""identity":[]"#)?;
    let names = r#""identity":["/^n(?:1|2|3|4|5|6|7|8)[.]example[.]net$/"]"#;
    Some([before, names, after].concat().into_bytes())
}

pub(crate) fn subjects() -> Vec<Vec<u8>> {
    let messages = recorded("lifecycle").chain(recorded("v1-federated"));
    messages.map(|message| message.subject.into_bytes()).collect()
}

/// Returns the messages of the recordings whose names begin with `prefix`.
pub(crate) fn recorded(prefix: &str) -> impl Iterator<Item = Recorded> {
    let files = sources("crates/common/wire/tests/vectors", prefix).into_iter();
    files.flat_map(|file| serde_json::from_slice::<Recording>(&file).unwrap().messages)
}

fn decode(bytes: &[u8]) -> Option<Transport> {
    Transport::decode(Bytes::copy_from_slice(bytes)).ok()
}
