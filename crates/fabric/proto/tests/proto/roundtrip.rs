//! Checks that values do not change when they are encoded and decoded.

use antiphon_core::{Advert, Control, Epoch, Frame, Sequenced};
use antiphon_proto::{
    ControlIn, Greeting, OutgoingFrame, Statement, StatementBody, decode_sequenced, encode_control,
    encode_sequenced, v1,
};
use bytes::Bytes;
use proptest::prelude::*;
use prost::Message;

use crate::arbitrary;

/// Encodes and decodes a message, like a link.
fn through_bytes<T: Message + Default>(message: &T) -> T {
    T::decode(Bytes::from(message.encode_to_vec())).unwrap()
}

fn statement_survives(body: StatementBody) {
    let statement = Statement { fabric: "acme".parse().unwrap(), body };
    assert_eq!(Statement::decode(statement.encode()).unwrap(), statement);
}

proptest! {
    #[test]
    fn a_frame_comes_back(
        frame in arbitrary::frame(),
        (epoch, number, weight) in any::<(u64, u64, u64)>(),
    ) {
        let sequenced = Sequenced { epoch: Epoch(epoch), number, weight, frame: &frame };
        let message = through_bytes(&encode_sequenced(&sequenced));
        let outgoing = OutgoingFrame::from(&sequenced);
        let mut written = Vec::new();
        outgoing.encode_length_delimited(&mut written);
        prop_assert_eq!(&written, &message.encode_length_delimited_to_vec());
        prop_assert_eq!(outgoing.encoded_len(), message.encoded_len());
        prop_assert_eq!(&outgoing.into_message(), &message);
        let verbatim = Some(message.end.clone());
        let expected = Sequenced {
            epoch: Epoch(epoch),
            number,
            weight,
            frame: Ok(Box::new(Frame { verbatim, ..frame })),
        };
        prop_assert_eq!(decode_sequenced(message), expected);
    }

    #[test]
    fn a_control_message_comes_back(message in arbitrary::control()) {
        let back = ControlIn::try_from(through_bytes(&encode_control(&message))).unwrap();
        prop_assert_eq!(back, ControlIn::Message(message));
    }

    #[test]
    fn adverts_come_back_as_sealed(
        draft in arbitrary::draft(),
        sealed in any::<[u8; 32]>(),
        answered in any::<bool>(),
    ) {
        let sealed = Bytes::copy_from_slice(&sealed);
        let adverts = vec![Advert { draft, sealed: sealed.clone() }];
        let message = encode_control(&Control::Adverts { adverts, answered });
        let back = ControlIn::try_from(through_bytes(&message)).unwrap();
        prop_assert_eq!(back, ControlIn::Adverts { sealed: vec![sealed], answered });
    }

    #[test]
    fn a_greeting_comes_back(greeting in arbitrary::greeting()) {
        let message = through_bytes(&v1::Hello::from(&greeting));
        prop_assert_eq!(Greeting::try_from(message).unwrap(), greeting);
    }

    #[test]
    fn an_advert_comes_back(draft in arbitrary::draft()) {
        statement_survives(StatementBody::Advert(draft));
    }

    #[test]
    fn an_endpoint_record_comes_back(member in arbitrary::member()) {
        statement_survives(StatementBody::Endpoint(member));
    }

    #[test]
    fn a_beacon_comes_back(beacon in arbitrary::beacon()) {
        statement_survives(StatementBody::Beacon(beacon));
    }
}
