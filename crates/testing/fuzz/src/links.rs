//! Targets for the messages of other gateways. The tests of `antiphon-proto` hold their invariants.

use antiphon_proto::{Statement, v1};
use bytes::Bytes;
use data_encoding::HEXLOWER;
use prost::Message as _;

use crate::{Meter, sources};

#[path = "../../../fabric/proto/tests/entry_points/mod.rs"]
mod entry_points;

pub(crate) fn data(bytes: &[u8], meter: Meter) -> bool {
    meter.measure(bytes.len(), || entry_points::data(bytes));
    v1::DataMessage::decode(bytes).is_ok()
}

pub(crate) fn control(bytes: &[u8], meter: Meter) -> bool {
    meter.measure(bytes.len(), || entry_points::control_message(bytes));
    v1::ControlMessage::decode(bytes).is_ok()
}

pub(crate) fn statement(bytes: &[u8], meter: Meter) -> bool {
    meter.measure(bytes.len(), || entry_points::statement(bytes));
    Statement::decode(Bytes::copy_from_slice(bytes)).is_ok()
}

pub(crate) fn data_seeds() -> Vec<Vec<u8>> {
    let message = |frame: Vec<u8>| {
        let frames = vec![v1::SequencedFrame::decode(frame.as_slice()).unwrap()];
        let batch = v1::Batch { frames, ..v1::Batch::default() };
        v1::DataMessage { body: Some(v1::data_message::Body::Batch(batch)) }.encode_to_vec()
    };
    recorded("frame").map(message).collect()
}

pub(crate) fn control_seeds() -> Vec<Vec<u8>> {
    let message = |hello: Vec<u8>| {
        let hello = v1::Hello::decode(hello.as_slice()).unwrap();
        v1::ControlMessage { body: Some(v1::control_message::Body::Hello(hello)) }.encode_to_vec()
    };
    recorded("hello").map(message).chain(recorded("control")).collect()
}

pub(crate) fn statement_seeds() -> Vec<Vec<u8>> {
    recorded("statement").collect()
}

fn recorded(kind: &str) -> impl Iterator<Item = Vec<u8>> {
    sources("crates/fabric/proto/tests/proto/recorded", kind).into_iter().map(|mut hex| {
        hex.retain(u8::is_ascii_hexdigit);
        HEXLOWER.decode(&hex).unwrap()
    })
}
