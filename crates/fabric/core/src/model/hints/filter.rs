//! A compact set of identities with a few false positives. It always finds its members, and
//! mistakes fewer than one in a hundred other identities for members.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::hash;

/// Bits for each identity. With [`PROBES`], the rate of false positives is 0.82 % (Bloom 1970).
/// Other kinds of filter need nine bits, but cannot be built one identity at a time.
const BITS_PER_IDENTITY: usize = 10;
/// Bits for each identity in small filters. Their rate of false positives varies with their
/// members.
const BITS_PER_IDENTITY_SMALL: usize = 12;
/// Limit on the identities in a small filter.
const SMALL: usize = 1024;
/// Bits set for each identity. Seven is the best number for ten bits per identity.
const PROBES: u64 = 7;
/// Capacity of the smallest filter, so that one more node does not change its size.
const CAPACITY_MIN: usize = 16;

/// The hash of a node's identity, as used in hints: 64 bits, the same on every machine and in every
/// release.
///
/// The chance that two of a million identities share a hash is one in 30 million. A node that
/// shares one gets requests that it does not need, but misses none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct IdentityHash(pub u64);

impl IdentityHash {
    /// Returns the hash of an identity.
    #[must_use]
    pub fn of(identity: &str) -> Self {
        Self(mix(hash::fnv1a(identity.as_bytes())))
    }

    /// Returns true if a sorted list has this hash.
    ///
    /// Hashes are spread evenly, so the value of a hash predicts its index. Searching near that index
    /// saves most steps of a binary search, each of which waits for memory in a large list. If the
    /// prediction is too far off, the whole list is searched.
    pub(crate) fn is_in(self, sorted: &[Self]) -> bool {
        const NEAR: usize = 32;
        #[expect(clippy::cast_possible_truncation, reason = "it is less than the length")]
        let place = |hash: Self| ((u128::from(hash.0) * sorted.len() as u128) >> 64) as usize;
        let guess = place(self);
        let Some(&found) = sorted.get(guess) else { return false };
        // Predictions for neighbours have a similar error, so the error for `found` corrects the guess.
        let better = (2 * guess).saturating_sub(place(found));
        let near = sorted.get(better.saturating_sub(NEAR)..better + NEAR);
        let near = near.filter(|near| (near.first()..=near.last()).contains(&Some(&self)));
        near.unwrap_or(sorted).binary_search(&self).is_ok()
    }

    /// Returns the shard of this identity, out of `shards` (a power of two). The shard is the
    /// leading bits of the hash, so a sorted list of hashes is also sorted by shard.
    pub(crate) fn shard(self, shards: u16) -> u16 {
        let bits = shards.max(1).trailing_zeros();
        let shard = self.0.checked_shr(64 - bits).unwrap_or_default();
        u16::try_from(shard).unwrap_or_default()
    }

    /// Returns the smallest hash of a shard; see [`Self::shard`].
    pub(crate) fn first_of_shard(shard: u16, shards: u16) -> Self {
        let bits = shards.max(1).trailing_zeros();
        Self(u64::from(shard).checked_shl(64 - bits).unwrap_or_default())
    }
}

/// A Bloom filter. Any bytes are a valid filter, and a filter without bytes is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Filter(Bytes);

impl Filter {
    /// Builds a filter of these identities, of which there are about `count`. Equal sets with an
    /// equal count give equal bytes, in whatever order the identities come.
    ///
    /// Cost: about 20 ns for each identity while the filter fits into the processor's cache.
    #[must_use]
    pub fn build(identities: impl IntoIterator<Item = IdentityHash>, count: usize) -> Self {
        if count == 0 {
            return Self::default();
        }
        let mut bytes = vec![0_u8; Self::bytes_for(count)];
        let bits = bytes.len() as u64 * 8;
        for identity in identities {
            for (byte, bit) in probes(identity, bits) {
                if let Some(byte) = bytes.get_mut(byte) {
                    *byte |= bit;
                }
            }
        }
        Self(bytes.into())
    }

    /// Returns the size in bytes of a filter for `count` identities.
    pub(crate) fn bytes_for(count: usize) -> usize {
        let capacity = capacity(count);
        let bits = if capacity <= SMALL { BITS_PER_IDENTITY_SMALL } else { BITS_PER_IDENTITY };
        (capacity * bits).div_ceil(8)
    }

    /// Returns the filter with these bytes.
    #[must_use]
    pub fn from_bytes(bytes: Bytes) -> Self {
        Self(bytes)
    }

    /// Returns the bytes of the filter, as they are sent to other gateways.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.0
    }

    /// Returns true if the identity may be in the set. `false` is certain.
    #[must_use]
    pub fn may_hold(&self, identity: IdentityHash) -> bool {
        let bits = self.0.len() as u64 * 8;
        bits > 0
            && probes(identity, bits)
                .all(|(byte, bit)| self.0.get(byte).is_some_and(|bits| bits & bit != 0))
    }
}

/// Returns the capacity of a filter for `count` identities: at most an eighth more, in steps. A few
/// nodes more or less therefore change neither the size of a filter nor the bits of its other
/// members.
fn capacity(count: usize) -> usize {
    let step = (count.next_power_of_two() / 16).max(1);
    count.next_multiple_of(step).max(CAPACITY_MIN)
}

/// Returns byte and bit of each probe. All of them are derived from two hashes (Kirsch and
/// Mitzenmacher, 2006).
fn probes(identity: IdentityHash, bits: u64) -> impl Iterator<Item = (usize, u8)> {
    let first = mix(identity.0 ^ 0x9e37_79b9_7f4a_7c15);
    let second = mix(first) | 1;
    (0..PROBES).map(move |probe| {
        let hash = first.wrapping_add(probe.wrapping_mul(second));
        let at = (u128::from(hash) * u128::from(bits)) >> 64;
        // The result is less than the number of bits in memory, so it fits.
        let at = usize::try_from(at).unwrap_or_default();
        (at / 8, 1 << (at % 8))
    })
}

/// Mixes the bits of a hash with the finaliser of `MurmurHash3` (Appleby, public domain): each bit
/// of the input changes half of the output.
fn mix(mut hash: u64) -> u64 {
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn nodes(count: usize, domain: &str) -> Vec<IdentityHash> {
        (0..count).map(|n| IdentityHash::of(&format!("node{n}.{domain}.example.net"))).collect()
    }

    fn false_positives(filter: &Filter, strangers: &[IdentityHash]) -> f64 {
        let wrong = strangers.iter().filter(|stranger| filter.may_hold(**stranger)).count();
        wrong as f64 / strangers.len() as f64
    }

    #[test]
    fn search_finds_exactly_the_members_of_even_and_uneven_lists() {
        let crowded = (0..500).map(IdentityHash).chain([IdentityHash(u64::MAX)]).collect();
        for mut list in [Vec::new(), nodes(1, "eu"), nodes(70, "eu"), nodes(5000, "eu"), crowded] {
            list.sort_unstable();
            assert!(list.iter().all(|member| member.is_in(&list)));
            assert!(!nodes(500, "us").iter().any(|stranger| stranger.is_in(&list)));
        }
    }

    mod slow {
        use super::*;

        proptest! {
            #[test]
            fn a_filter_has_no_false_negatives_and_few_false_positives(
                members in proptest::collection::btree_set("[a-z0-9.-]{1,40}", 0..300),
            ) {
                let hashes: BTreeSet<IdentityHash> =
                    members.iter().map(|member| IdentityHash::of(member)).collect();
                let filter = Filter::build(hashes.iter().copied(), hashes.len());
                prop_assert!(hashes.iter().all(|hash| filter.may_hold(*hash)));
                let back = Filter::build(hashes.iter().rev().copied(), hashes.len());
                prop_assert_eq!(&filter, &back);
                let strangers = nodes(20_000, "stranger");
                prop_assert!(false_positives(&filter, &strangers) <= 0.01);
            }
        }

        #[test]
        fn false_positives_are_below_one_percent() {
            for count in [16, 1000, 1024, 8192, 12_000, 16_384, 100_000] {
                let filter = Filter::build(nodes(count, "eu"), count);
                let rate = false_positives(&filter, &nodes(200_000, "us"));
                assert!(rate <= 0.01, "{count}: {rate}");
                let bits = filter.bytes().len() as f64 * 8.0 / count as f64;
                assert!((10.0..=13.5).contains(&bits), "{count}: {bits}");
            }
        }

        #[test]
        fn a_shard_has_as_few_false_positives_as_a_separate_filter() {
            let all = nodes(64_000, "eu");
            for shard in 0..8 {
                let members: Vec<_> =
                    all.iter().copied().filter(|identity| identity.shard(8) == shard).collect();
                assert!((7000..9000).contains(&members.len()));
                let filter = Filter::build(members.iter().copied(), members.len());
                let strangers: Vec<_> = nodes(400_000, "us")
                    .into_iter()
                    .filter(|identity| identity.shard(8) == shard)
                    .collect();
                let rate = false_positives(&filter, &strangers);
                assert!(rate <= 0.01, "{shard}: {rate}");
            }
        }
    }

    #[test]
    fn any_bytes_can_be_read_as_a_filter_and_an_empty_one_matches_nothing() {
        assert!(!Filter::default().may_hold(IdentityHash(7)));
        assert_eq!(Filter::build([], 0), Filter::default());
        assert!(Filter::from_bytes(vec![255; 3].into()).may_hold(IdentityHash(7)));
    }

    #[test]
    fn the_identity_hash_never_changes() {
        // Gateways of different releases must agree on this value.
        assert_eq!(IdentityHash::of("n1.example.net"), IdentityHash(0x1992_1fc6_6187_02e1));
    }
}
