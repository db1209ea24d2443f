//! Conversions of signed messages that other regions carry.

use antiphon_core::{Control, OriginKey, Relayed, SealedMessage};
use bytes::Bytes;
use prost::Message;

use crate::{
    ControlIn, FieldError, Problem, encode_control,
    field::{name, required, small_number},
    v1::{self, control_message::Body},
};

/// The prefix of the signed bytes, so that the signature is not valid for other messages.
const CONTEXT: &[u8] = b"antiphon signed message\0";

/// Returns the bytes that the region of origin signs.
pub fn relayed_text(to: &str, message: &[u8]) -> Vec<u8> {
    [CONTEXT, to.as_bytes(), b"\0", message].concat()
}

impl From<&Relayed> for v1::Relayed {
    /// The result has no signature if this gateway has yet to sign the message.
    fn from(relayed: &Relayed) -> Self {
        let (message, origin) = match (&relayed.sealed, &relayed.message) {
            (Some(SealedMessage { message, key, signature }), _) => {
                let (key, signature) = (Bytes::copy_from_slice(&key.0), signature.clone());
                (message.clone(), Some(v1::Origin { key, signature }))
            }
            (None, Some(message)) => (encode_control(message).encode_to_vec().into(), None),
            (None, None) => (Bytes::new(), None),
        };
        Self { to: relayed.to.to_string(), limit: relayed.limit.into(), message, origin }
    }
}

impl TryFrom<v1::Relayed> for Relayed {
    type Error = FieldError;

    /// Does not verify the signature.
    fn try_from(relayed: v1::Relayed) -> Result<Self, FieldError> {
        let v1::Origin { key, signature } = required("origin", relayed.origin)?;
        let key = <[u8; 32]>::try_from(&*key).map(OriginKey);
        let key = key.map_err(|_| FieldError::new("origin.key", Problem::Missing))?;
        let message = carried(relayed.message.clone())?.map(Box::new);
        Ok(Self {
            to: name("to", &relayed.to)?,
            limit: small_number("limit", relayed.limit)?,
            message,
            origin: None,
            sealed: Some(SealedMessage { message: relayed.message, key, signature }),
        })
    }
}

/// Decodes the signed message. Returns `None` if only newer gateways know it, or if gateways do not
/// carry this kind of message for other regions.
fn carried(message: Bytes) -> Result<Option<Control>, FieldError> {
    let Ok(message) = v1::ControlMessage::decode(message) else {
        return Err(FieldError::new("message", Problem::Missing));
    };
    let carried = matches!(
        message.body,
        Some(
            Body::Receipts(_)
                | Body::Question(_)
                | Body::Answer(_)
                | Body::Count(_)
                | Body::Attendance(_)
                | Body::RollCall(_)
                | Body::RollAnswer(_)
        )
    );
    if !carried {
        return Ok(None);
    }
    match ControlIn::try_from(message).map_err(|error| error.within("message"))? {
        ControlIn::Message(message) => Ok(Some(message)),
        ControlIn::Ping(_)
        | ControlIn::Pong(_)
        | ControlIn::Gossip(_)
        | ControlIn::Adverts { .. }
        | ControlIn::Entries { .. }
        | ControlIn::Orders { .. }
        | ControlIn::Greeting
        | ControlIn::Unknown => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use antiphon_core::{Incarnation, Receipts};

    fn relayed(message: Control) -> Relayed {
        let (to, message) = ("us-1".parse().unwrap(), Some(Box::new(message)));
        Relayed { to, limit: 3, message, origin: Some(OriginKey([7; 32])), sealed: None }
    }

    fn receipts() -> Control {
        Control::Receipts(Receipts {
            to: "us-1".parse().unwrap(),
            incarnation: Incarnation(5),
            limit: 3,
            said_by: None,
            receipts: Vec::new(),
        })
    }

    fn signed(message: Control) -> v1::Relayed {
        let mut sent = v1::Relayed::from(&relayed(message));
        assert_eq!(sent.origin, None, "the gateway signs when it sends the message");
        let (key, signature) = (Bytes::from(vec![7; 32]), Bytes::from(vec![9; 64]));
        sent.origin = Some(v1::Origin { key, signature });
        sent
    }

    #[test]
    fn a_relayed_message_is_passed_on_unchanged() {
        let sent = signed(receipts());
        let received = Relayed::try_from(sent.clone()).unwrap();
        assert_eq!((&received.message, received.origin), (&Some(Box::new(receipts())), None));
        assert_eq!(v1::Relayed::from(&received), sent);
    }

    #[test]
    fn unsigned_and_unexpected_relayed_messages_are_ignored() {
        let unsigned = v1::Relayed::from(&relayed(receipts()));
        assert!(Relayed::try_from(unsigned).is_err());
        let received = Relayed::try_from(signed(Control::Goodbye)).unwrap();
        assert_eq!(received.message, None);
        let nested = Control::Relayed(relayed(receipts()));
        assert_eq!(Relayed::try_from(signed(nested)).unwrap().message, None);
    }
}
