//! The signature by the region of origin, appended to the end-to-end part that it signs.

use antiphon_core::OriginKey;
use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;

use crate::v1;

/// The prefix of the signed bytes, so that the signature is not valid for other messages.
const CONTEXT: &[u8] = b"antiphon signed frame\0";
/// Encoded length of the field `origin`. It is constant, because keys and signatures have fixed
/// lengths.
const FIELD_BYTES: usize = 102;

/// A signature over an end-to-end part, with the signed bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed {
    /// The signed bytes, including the prefix.
    pub message: Bytes,
    /// The key that belongs to the signature, according to the frame.
    pub key: OriginKey,
    /// The signature, 64 bytes.
    pub signature: Bytes,
}

/// Returns the bytes to sign for an encoded end-to-end part, or `None` if it is already signed.
pub fn origin_message(end: &Bytes) -> Option<Bytes> {
    split(end).is_none().then(|| message(end))
}

/// Appends the signature by the region of origin to an encoded end-to-end part.
pub fn with_origin(end: &Bytes, key: OriginKey, signature: &[u8]) -> Bytes {
    let (key, signature) = (Bytes::copy_from_slice(&key.0), Bytes::copy_from_slice(signature));
    let origin = Some(v1::Origin { key, signature });
    let field = v1::EndToEnd { origin, ..v1::EndToEnd::default() };
    let mut signed = BytesMut::with_capacity(end.len() + FIELD_BYTES);
    signed.put_slice(end);
    signed.put_slice(&field.encode_to_vec());
    signed.freeze()
}

/// Returns the signature of an encoded end-to-end part, if it has one.
pub fn signed(end: &Bytes) -> Option<Signed> {
    let (before, origin) = split(end)?;
    let key = OriginKey(<[u8; 32]>::try_from(&*origin.key).ok()?);
    Some(Signed { message: message(&before), key, signature: origin.signature })
}

/// Splits an encoded part into the signed bytes and the `origin` field after them.
fn split(end: &Bytes) -> Option<(Bytes, v1::Origin)> {
    let at = end.len().checked_sub(FIELD_BYTES)?;
    let field = v1::EndToEnd::decode(end.slice(at..)).ok()?;
    let alone = v1::EndToEnd { origin: field.origin.clone(), ..v1::EndToEnd::default() };
    let origin = field.origin.as_ref().filter(|_| alone == field)?;
    let whole = origin.key.len() == 32 && origin.signature.len() == 64;
    whole.then(|| (end.slice(..at), origin.clone()))
}

fn message(end: &Bytes) -> Bytes {
    [CONTEXT, end].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_is_found_only_after_the_signed_bytes() {
        let end = Bytes::from(vec![0x10; 300]);
        let signed_end = with_origin(&end, OriginKey([7; 32]), &[9; 64]);
        assert_eq!(signed_end.len(), end.len() + FIELD_BYTES);
        let found = signed(&signed_end).unwrap();
        assert_eq!(found.message, origin_message(&end).unwrap());
        assert_eq!((found.key, &*found.signature), (OriginKey([7; 32]), &[9; 64][..]));
        assert_eq!(origin_message(&signed_end), None, "a signed part is not signed again");
        assert_eq!(signed(&end), None);
        assert_eq!(signed(&Bytes::from_static(b"short")), None);
        let more = [&*signed_end, &[0x10, 1]].concat().into();
        assert_eq!(signed(&more), None, "the signature must be the last field");
    }
}
