//! Sends the certificates of adverts only once over each link.
//!
//! The certificates are the end of a signed advert, and usually most of it. The sender cuts them off
//! and names a slot, in which the receiver keeps them. The receiver gets the original bytes back,
//! and verifies them as usual.

use std::collections::BTreeMap;

use antiphon_core::ADVERTS_MAX;
use antiphon_proto::v1::{AdvertChain, Adverts, Sealed};
use bytes::Bytes;
use prost::Message as _;

/// Limit on the chains that are kept for one direction of a link. Further ones begin again at the
/// first slot.
const SLOTS: u32 = 1024;
/// Limit on the size of a chain that is kept, in bytes. A larger one is sent with each advert.
const CHAIN_BYTES_MAX: usize = 8 << 10;

/// The slots of the chains that the peer keeps, by their SHA-256.
#[derive(Debug, Default)]
pub(crate) struct SentChains(BTreeMap<[u8; 32], u32>);

/// The chains that the peer has sent, by slot.
#[derive(Debug, Default)]
pub(crate) struct ReceivedChains(BTreeMap<u32, Bytes>);

/// The reason why the certificates of adverts cannot be put back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ChainError {
    #[error("{chains} certificate chains for {adverts} adverts")]
    Count { chains: usize, adverts: usize },
    #[error("certificate chain of {bytes} bytes in slot {slot} exceeds the limits")]
    OverLimit { slot: u32, bytes: usize },
    #[error("no certificate chain in slot {slot}")]
    EmptySlot { slot: u32 },
}

impl SentChains {
    /// Cuts the certificates from the adverts of a message that is about to be sent.
    pub(crate) fn cut(&mut self, adverts: &mut Adverts) {
        let chains = adverts.sealed.iter_mut().map(|sealed| self.cut_one(sealed));
        adverts.chains = chains.map(Option::unwrap_or_default).collect();
    }

    fn cut_one(&mut self, sealed: &mut Bytes) -> Option<AdvertChain> {
        let signed = Sealed { chain: Vec::new(), ..Sealed::decode(sealed.clone()).ok()? };
        let bytes = sealed.len().checked_sub(signed.encoded_len())?;
        if !(1..=CHAIN_BYTES_MAX).contains(&bytes) {
            return None;
        }
        let hash = ring::digest::digest(&ring::digest::SHA256, sealed.get(sealed.len() - bytes..)?);
        let hash: [u8; 32] = hash.as_ref().try_into().ok()?;
        let content = sealed.split_off(sealed.len() - bytes);
        if let Some(slot) = self.0.get(&hash) {
            return Some(AdvertChain { slot: *slot, content: Bytes::new() });
        }
        let used = u32::try_from(self.0.len()).unwrap_or(SLOTS) % SLOTS;
        if used == 0 {
            self.0.clear();
        }
        self.0.insert(hash, used + 1);
        Some(AdvertChain { slot: used + 1, content })
    }
}

impl ReceivedChains {
    /// Puts the certificates back into the adverts of a received message.
    pub(crate) fn restore(&mut self, adverts: &mut Adverts) -> Result<(), ChainError> {
        let chains = std::mem::take(&mut adverts.chains);
        if !chains.is_empty()
            && (chains.len() != adverts.sealed.len() || chains.len() > ADVERTS_MAX)
        {
            return Err(ChainError::Count { chains: chains.len(), adverts: adverts.sealed.len() });
        }
        for (sealed, AdvertChain { slot, content }) in adverts.sealed.iter_mut().zip(chains) {
            if slot > SLOTS || content.len() > CHAIN_BYTES_MAX {
                return Err(ChainError::OverLimit { slot, bytes: content.len() });
            }
            if slot == 0 {
                continue;
            }
            if !content.is_empty() {
                // A copy does not keep the whole received message in memory.
                self.0.insert(slot, Bytes::copy_from_slice(&content));
            }
            let chain = self.0.get(&slot).ok_or(ChainError::EmptySlot { slot })?;
            *sealed = [sealed.as_ref(), chain.as_ref()].concat().into();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advert(statement: u32, certificate: u32, bytes: usize) -> Bytes {
        let statement = statement.to_le_bytes().to_vec().into();
        let chain = vec![certificate.to_le_bytes().repeat(bytes / 4).into()];
        Sealed { statement, chain, ..Sealed::default() }.encode_to_vec().into()
    }

    /// Sends one advert, checks that it arrives unchanged, and returns its size on the link.
    fn cross((sent, received): &mut (SentChains, ReceivedChains), advert: Bytes) -> usize {
        let original = Adverts { sealed: vec![advert], ..Adverts::default() };
        let mut message = original.clone();
        sent.cut(&mut message);
        let size = message.encoded_len();
        received.restore(&mut message).unwrap();
        assert_eq!(message, original);
        size
    }

    #[test]
    fn certificates_cross_a_link_once() {
        let mut link = Default::default();
        assert!(cross(&mut link, advert(1, 7, 1000)) > 1000);
        assert!(cross(&mut link, advert(2, 8, 1000)) > 1000);
        assert!(cross(&mut link, advert(3, 7, 1000)) < 20);
    }

    #[test]
    fn adverts_arrive_unchanged_beyond_the_limits() {
        let mut link = Default::default();
        for certificate in (0..SLOTS + 9).chain(0..20) {
            cross(&mut link, advert(1, certificate, 40));
        }
        assert_eq!(link.1.0.len(), SLOTS as usize);
        cross(&mut link, advert(1, 1, CHAIN_BYTES_MAX));
        cross(&mut link, Bytes::from_static(b"not an advert"));
    }

    #[test]
    fn invalid_slots_are_rejected() {
        let restore = |slots: &[u32]| {
            let chains =
                slots.iter().map(|slot| AdvertChain { slot: *slot, content: Bytes::new() });
            let (sealed, chains) = (vec![Bytes::new()], chains.collect());
            ReceivedChains::default().restore(&mut Adverts { sealed, chains, answered: false })
        };
        assert_eq!(restore(&[3]), Err(ChainError::EmptySlot { slot: 3 }));
        assert_eq!(restore(&[1025]), Err(ChainError::OverLimit { slot: 1025, bytes: 0 }));
        assert_eq!(restore(&[0, 0]), Err(ChainError::Count { chains: 2, adverts: 1 }));
    }
}
