//! Fingerprints, by which gateways recognise the copies of a signed request.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::id::RequestId;

/// Characters of a signature that count: its first 24 bytes.
const SIGNATURE_CHARACTERS: usize = 32;

/// A hash of a request's id and signature. It is the same for all copies that nodes accept, and
/// cannot be predicted without the caller's key. Gateways of different releases compare it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fingerprint(pub u64);

impl Fingerprint {
    /// Returns the fingerprint of a request with this signature in base64.
    ///
    /// Decoders ignore line breaks, Ruby's also other characters, and the last character has unused
    /// bits. So only the first base64 characters count, which an attacker cannot vary.
    pub(super) fn of(id: &RequestId, signature: &str) -> Self {
        let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/');
        let mut start = [0; SIGNATURE_CHARACTERS];
        for (place, byte) in start.iter_mut().zip(signature.bytes().filter(is_base64)) {
            *place = byte;
        }
        let digest = Sha256::new().chain_update(start).chain_update(id.as_str()).finalize();
        Self(digest.first_chunk().copied().map_or(0, u64::from_le_bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIGNATURE: &str = "Pbym+CYgpMdr+8L5j+QRBU8IHJwphhtoN2JKM6iVzfRB9ndSH8z/UA==";

    fn of(id: &str, signature: &str) -> Fingerprint {
        Fingerprint::of(&id.try_into().unwrap(), signature)
    }

    #[test]
    fn fingerprint_ignores_how_a_signature_is_written() {
        for (from, to) in [("CYg", "C\r\nYg"), ("Pb", "!P b"), ("UA==", "UB=="), ("==", "")] {
            assert_eq!(of("a", &SIGNATURE.replace(from, to)), of("a", SIGNATURE), "{to:?}");
        }
    }

    #[test]
    fn fingerprint_differs_between_requests_and_between_batches() {
        assert_ne!(of("b", SIGNATURE), of("a", SIGNATURE));
        assert_ne!(of("a", &SIGNATURE.replace("CYg", "CYh")), of("a", SIGNATURE));
    }
}
