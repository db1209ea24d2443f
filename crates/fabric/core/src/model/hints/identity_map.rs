//! A map for the nodes of a region, in which each reply looks up its sender.

use std::collections::BTreeMap;

use super::IdentityHash;

/// The average number of entries in a shard at which the shards are split.
const SHARD_LEN: usize = 12;
/// The factor by which their number then grows.
const GROWTH: u16 = 4;

/// A sorted map, split by the leading bits of its keys. In one large tree, a search would wait for memory
/// at each level. The shards are trees too, so names that were chosen to share one do no harm.
#[derive(Clone, Debug)]
pub(crate) struct IdentityMap<V> {
    /// The shards, in the order of their keys. Their number is a power of two.
    shards: Vec<BTreeMap<IdentityHash, V>>,
    len: usize,
}

impl<V> Default for IdentityMap<V> {
    fn default() -> Self {
        Self::with_shards(1)
    }
}

impl<V> IdentityMap<V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn contains(&self, key: IdentityHash) -> bool {
        self.shards.get(self.shard_of(key)).is_some_and(|shard| shard.contains_key(&key))
    }

    pub(crate) fn get_mut(&mut self, key: IdentityHash) -> Option<&mut V> {
        self.shard_mut(key).get_mut(&key)
    }

    /// Adds an entry, or replaces its value.
    pub(crate) fn insert(&mut self, key: IdentityHash, value: V) {
        self.len += usize::from(self.shard_mut(key).insert(key, value).is_none());
        if self.len > self.shards.len() * SHARD_LEN
            && let Some(count) = self.shard_count().checked_mul(GROWTH)
        {
            self.rebuild(count);
        }
    }

    /// Keeps the entries that `keep` accepts, and frees the shards that the others needed.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(IdentityHash, &V) -> bool) {
        for shard in &mut self.shards {
            shard.retain(|key, value| keep(*key, value));
        }
        self.len = self.shards.iter().map(BTreeMap::len).sum();
        if self.len < self.shards.len() {
            self.rebuild(1);
        }
    }

    /// Returns the keys from this one on, sorted.
    pub(crate) fn keys_from(&self, from: IdentityHash) -> impl Iterator<Item = IdentityHash> {
        let shards = self.shards.iter().skip(self.shard_of(from));
        shards.flat_map(move |shard| shard.range(from..)).map(|(key, _)| *key)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.shards.iter().flat_map(BTreeMap::values)
    }

    fn with_shards(count: u16) -> Self {
        Self { shards: (0..count).map(|_| BTreeMap::new()).collect(), len: 0 }
    }

    /// Moves the entries into at least this many new shards.
    fn rebuild(&mut self, count: u16) {
        let before = std::mem::replace(self, Self::with_shards(count));
        for (key, value) in before.shards.into_iter().flatten() {
            self.insert(key, value);
        }
    }

    fn shard_count(&self) -> u16 {
        u16::try_from(self.shards.len()).expect("the shards were created from such a number")
    }

    fn shard_of(&self, key: IdentityHash) -> usize {
        key.shard(self.shard_count()).into()
    }

    fn shard_mut(&mut self, key: IdentityHash) -> &mut BTreeMap<IdentityHash, V> {
        let shard = self.shard_of(key);
        self.shards.get_mut(shard).expect("each key has a shard")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn map_equals_one_tree_while_it_grows_and_shrinks(
            keys in proptest::collection::vec(prop_oneof![any::<u64>(), 0..50_u64], 0..400),
            kept in 1..40_usize,
            from in any::<u64>().prop_map(IdentityHash),
        ) {
            let keys = keys.into_iter().map(IdentityHash);
            let mut tree: BTreeMap<_, _> = keys.clone().zip(0..).collect();
            let mut map = IdentityMap::default();
            keys.clone().zip(0..).for_each(|(key, value)| map.insert(key, value));
            prop_assert_eq!(map.len(), tree.len());

            map.retain(|_, value: &usize| value.is_multiple_of(kept));
            tree.retain(|_, value: &mut usize| value.is_multiple_of(kept));

            prop_assert_eq!(map.len(), tree.len());
            prop_assert!(map.values().eq(tree.values()));
            prop_assert!(map.keys_from(from).eq(tree.range(from..).map(|(key, _)| *key)));
            for key in keys {
                prop_assert_eq!(map.contains(key), tree.contains_key(&key));
                prop_assert_eq!(map.get_mut(key), tree.get_mut(&key));
            }
        }
    }
}
