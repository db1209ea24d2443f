//! The functions that read a peer's bytes, with assertions that must hold for all input. The tests
//! of this crate and the fuzz targets use them.

#![allow(dead_code, reason = "each fuzz target uses one function")]

use antiphon_core::{Epoch, Sequenced};
use antiphon_proto::{
    ControlIn, Greeting, Statement, decode_sequenced, encode_control, encode_end, encode_sequenced,
    v1,
};
use bytes::Bytes;
use prost::Message as _;

/// Reads a message of a data connection. Each readable frame must be relayed unchanged, and must
/// have the same meaning when this gateway encodes it.
pub(crate) fn data(bytes: &[u8]) {
    let Ok(message) = v1::DataMessage::decode(Bytes::copy_from_slice(bytes)) else { return };
    let Some(v1::data_message::Body::Batch(batch)) = message.body else { return };
    for message in batch.frames {
        let end = message.end.clone();
        let Ok(frame) = decode_sequenced(message).frame else { continue };
        assert_eq!(
            encode_sequenced(&Sequenced { epoch: Epoch(1), number: 1, weight: 1, frame: &*frame })
                .end,
            end,
            "a relay must not change the end-to-end part"
        );
        let again =
            antiphon_proto::decode_end(encode_end(&frame.end)).expect("our own encoding is valid");
        assert_eq!(again, frame.end);
    }
}

/// Reads a message of a control connection. It must not change when it is encoded and read again.
pub(crate) fn control_message(bytes: &[u8]) {
    let Ok(message) = v1::ControlMessage::decode(Bytes::copy_from_slice(bytes)) else { return };
    if let Some(v1::control_message::Body::Hello(hello)) = &message.body
        && let Ok(greeting) = Greeting::try_from(hello.clone())
    {
        let again =
            Greeting::try_from(v1::Hello::from(&greeting)).expect("our own encoding is valid");
        assert_eq!(again, greeting);
    }
    if let Ok(ControlIn::Message(message)) = ControlIn::try_from(message) {
        let again =
            ControlIn::try_from(encode_control(&message)).expect("our own encoding is valid");
        assert_eq!(again, ControlIn::Message(message));
    }
}

/// Reads a signed statement without verifying its signature.
pub(crate) fn statement(bytes: &[u8]) {
    let bytes = Bytes::copy_from_slice(bytes);
    if let Ok(sealed) = v1::Sealed::read(bytes.clone()) {
        read_statement(sealed.statement);
    }
    read_statement(bytes);
}

fn read_statement(bytes: Bytes) {
    if let Ok(statement) = Statement::decode(bytes) {
        assert_eq!(
            Statement::decode(statement.encode()).expect("our own encoding is valid"),
            statement
        );
    }
}
