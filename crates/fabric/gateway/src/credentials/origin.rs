//! The key that signs the messages of our region that other regions carry. The process creates a
//! new one at each start. It needs no certificate, because our signed adverts contain the public
//! key.

use antiphon_core::{OriginKey, Relayed};
use antiphon_proto::v1;
use bytes::Bytes;
use ring::{
    rand::SystemRandom,
    signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey},
};

/// The private key with its public key.
#[derive(Debug)]
pub struct OriginPair {
    pair: Ed25519KeyPair,
    key: OriginKey,
}

impl OriginPair {
    /// Creates a new key.
    ///
    /// # Panics
    /// Panics if the system provides no random numbers. TLS cannot work then either.
    pub fn generate() -> Self {
        let document = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new());
        let document = document.expect("the system provides random numbers");
        let pair = Ed25519KeyPair::from_pkcs8(document.as_ref()).expect("a new key is valid");
        let key = OriginKey(pair.public_key().as_ref().try_into().expect("a key has 32 bytes"));
        Self { pair, key }
    }

    pub(crate) fn key(&self) -> OriginKey {
        self.key
    }

    /// Adds our signature to an encoded end-to-end part, unless it is signed already.
    pub fn sign(&self, end: Bytes) -> Bytes {
        let Some(message) = antiphon_proto::origin_message(&end) else { return end };
        let signature = self.pair.sign(&message);
        antiphon_proto::with_origin(&end, self.key, signature.as_ref())
    }

    /// Adds our signature to a control message that a third region carries.
    pub(crate) fn sign_relayed(&self, relayed: v1::Relayed) -> v1::Relayed {
        let text = antiphon_proto::relayed_text(&relayed.to, &relayed.message);
        let signature = Bytes::copy_from_slice(self.pair.sign(&text).as_ref());
        let key = Bytes::copy_from_slice(&self.key.0);
        v1::Relayed { origin: Some(v1::Origin { key, signature }), ..relayed }
    }
}

/// Returns the key that signed a control message, if the signature is valid.
pub(crate) fn verified_relayed(relayed: &Relayed) -> Option<OriginKey> {
    let sealed = relayed.sealed.as_ref()?;
    let text = antiphon_proto::relayed_text(relayed.to.as_str(), &sealed.message);
    let key = UnparsedPublicKey::new(&ED25519, &sealed.key.0);
    key.verify(&text, &sealed.signature).ok()?;
    Some(sealed.key)
}

/// Returns the key that signed an encoded end-to-end part, if the signature is valid.
#[must_use]
pub fn verified(end: &Bytes) -> Option<OriginKey> {
    let signed = antiphon_proto::signed(end)?;
    let key = UnparsedPublicKey::new(&ED25519, &signed.key.0);
    key.verify(&signed.message, &signed.signature).ok()?;
    Some(signed.key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use antiphon_core::SealedMessage;

    #[test]
    fn a_signature_is_valid_only_for_the_signed_bytes() {
        let pair = OriginPair::generate();
        let end = Bytes::from(vec![0x10; 40]);
        let signed = pair.sign(end.clone());
        assert_eq!(verified(&signed), Some(pair.key()));
        assert_eq!(pair.sign(signed.clone()), signed);
        assert_eq!(verified(&end), None);
        let mut changed = signed.to_vec();
        changed[3] ^= 1;
        assert_eq!(verified(&changed.into()), None);
    }

    #[test]
    fn a_signed_message_is_for_one_gateway() {
        let pair = OriginPair::generate();
        let message = v1::ControlMessage {
            body: Some(v1::control_message::Body::Receipts(v1::Receipts::default())),
        };
        let message = prost::Message::encode_to_vec(&message).into();
        let relayed = v1::Relayed { to: "us-1".to_owned(), limit: 3, message, origin: None };
        let signed = pair.sign_relayed(relayed);
        let read = |relayed: v1::Relayed| {
            let sealed = relayed.origin.map(|origin| SealedMessage {
                message: relayed.message,
                key: OriginKey(<[u8; 32]>::try_from(&*origin.key).unwrap()),
                signature: origin.signature,
            });
            let to = relayed.to.parse().unwrap();
            verified_relayed(&Relayed { to, limit: 3, message: None, origin: None, sealed })
        };
        assert_eq!(read(v1::Relayed { limit: 1, ..signed.clone() }), Some(pair.key()));
        assert_eq!(read(v1::Relayed { to: "us-2".to_owned(), ..signed.clone() }), None);
        assert_eq!(read(v1::Relayed { message: Bytes::from_static(b"x"), ..signed }), None);
    }
}
