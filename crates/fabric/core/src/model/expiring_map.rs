//! A map whose entries expire.

use std::{borrow::Borrow, collections::BTreeMap, time::Duration};

/// A map whose entries expire at a time that the caller sets for each. The owner limits their
/// number.
///
/// An expired entry cannot be found any more, but stays in the map until [`Self::expire`].
#[derive(Debug)]
pub(crate) struct ExpiringMap<K, V> {
    entries: BTreeMap<K, Entry<V>>,
    /// The keys of all entries, in the order in which they expire.
    deadlines: BTreeMap<Deadline, K>,
    /// The number of entries that were ever added.
    added: u64,
}

#[derive(Debug)]
struct Entry<V> {
    deadline: Deadline,
    value: V,
}

/// The time when an entry expires, and its number. Of two entries with the same time, the older one
/// expires first.
type Deadline = (Duration, u64);

impl<K, V> Default for ExpiringMap<K, V> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), deadlines: BTreeMap::new(), added: 0 }
    }
}

impl<K: Ord + Clone, V> ExpiringMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Adds an entry, or replaces it with its time. Returns the previous value.
    pub(crate) fn insert(&mut self, key: K, value: V, until: Duration) -> Option<V> {
        let before = self.remove(&key);
        self.added += 1;
        let deadline = (until, self.added);
        self.deadlines.insert(deadline, key.clone());
        self.entries.insert(key, Entry { deadline, value });
        before
    }

    /// Returns a value that has not expired.
    pub(crate) fn get<Q>(&self, key: &Q, now: Duration) -> Option<&V>
    where
        K: Borrow<Q>,
        Q: Ord + ?Sized,
    {
        let entry = self.entries.get(key)?;
        (now < entry.deadline.0).then_some(&entry.value)
    }

    /// Returns a value to change it, even if it has expired.
    pub(crate) fn get_mut<Q>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
        Q: Ord + ?Sized,
    {
        self.entries.get_mut(key).map(|entry| &mut entry.value)
    }

    /// Removes an entry. Returns its value, even if it has expired.
    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let entry = self.entries.remove(key)?;
        self.deadlines.remove(&entry.deadline);
        Some(entry.value)
    }

    /// Removes the entry that expires first, and returns its value.
    pub(crate) fn pop_first(&mut self) -> Option<V> {
        let (_, key) = self.deadlines.pop_first()?;
        self.entries.remove(&key).map(|entry| entry.value)
    }

    /// Removes an entry that has expired, and returns its value.
    pub(crate) fn pop_expired(&mut self, now: Duration) -> Option<V> {
        self.next_deadline().filter(|until| *until <= now)?;
        self.pop_first()
    }

    /// Removes all expired entries.
    pub(crate) fn expire(&mut self, now: Duration) {
        while self.pop_expired(now).is_some() {}
    }

    /// Returns the time when the next entry expires.
    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.deadlines.first_key_value().map(|((until, _), _)| *until)
    }

    /// Returns the entries that have not expired, by key.
    pub(crate) fn valid(&self, now: Duration) -> impl Iterator<Item = (&K, &V)> {
        let valid = self.entries.iter().filter(move |(_, entry)| now < entry.deadline.0);
        valid.map(|(key, entry)| (key, &entry.value))
    }

    /// Returns all entries by key, including expired ones.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> + Clone {
        self.entries.iter().map(|(key, entry)| (key, &entry.value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn entries_expire_in_the_order_of_their_times() {
        let mut map = ExpiringMap::default();
        map.insert("c", 3, at(2));
        map.insert("a", 1, at(3));
        map.insert("b", 2, at(1));
        assert_eq!((map.get(&"b", at(0)), map.get(&"b", at(1))), (Some(&2), None));
        assert_eq!((map.next_deadline(), map.len()), (Some(at(1)), 3));
        map.expire(at(2));
        assert_eq!(map.iter().collect::<Vec<_>>(), [(&"a", &1)]);
        map.expire(at(3));
        assert_eq!((map.next_deadline(), map.len()), (None, 0));
    }

    #[test]
    fn of_entries_with_the_same_time_the_older_one_expires_first() {
        let mut map = ExpiringMap::default();
        map.insert("b", 1, at(1));
        map.insert("a", 2, at(1));
        assert_eq!((map.pop_first(), map.pop_first()), (Some(1), Some(2)));
    }

    #[test]
    fn a_replaced_or_removed_entry_leaves_no_deadline() {
        let mut map = ExpiringMap::default();
        map.insert("a", 1, at(1));
        assert_eq!(map.insert("a", 2, at(5)), Some(1));
        map.expire(at(4));
        assert_eq!((map.get(&"a", at(4)), map.next_deadline()), (Some(&2), Some(at(5))));
        assert_eq!(map.remove(&"a"), Some(2));
        assert_eq!((map.next_deadline(), map.pop_first()), (None, None));
    }
}
