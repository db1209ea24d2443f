//! Finds out whether the home has lost messages, because it was restored or created again.
//!
//! A key that the home lacks was purged or has expired, unless the home has lost it. The key alone
//! does not show which, so any sign of a loss puts all values of the copy in doubt. The comparison
//! that follows finds those that differ. Only their times stay in doubt, and each write stores
//! these, because the signs vanish while the home goes on.

use crate::{
    Entry, Kind, Span, Version,
    index::{Index, Slot},
    replica::contents::Answer,
};

/// The number of the latest values among which the highest revision is sought.
const LATEST: usize = 64;

/// Returns true if an answer contradicts messages of the copy that are not in doubt yet.
pub(super) fn has_lost(index: &Index, doubted: Span, entries: &[Entry], answer: Answer) -> bool {
    let trusted = |slot: &Slot| {
        slot.stamp().filter(|own| slot.sequence <= answer.seen && !doubted.contains(own.time))
    };
    let value = |key: &String| index.keys.get(key).filter(|slot| slot.has_value).and_then(trusted);
    let latest = index.by_sequence.values().rev().filter_map(value).take(LATEST);
    let top = latest.max_by_key(|own| own.revision);
    // Servers also report a later creation time for a bucket that has lost nothing. So that time counts
    // only if something has been stored since.
    let created = answer.head.created;
    let is_new = |entry: &Entry| entry.kind() != Kind::Missing && entry.time >= created;
    let is_used = |top: Version| answer.last > top.revision || entries.iter().any(is_new);
    if created != index.created && top.is_some_and(|top| created > top.time && is_used(top)) {
        return true;
    }
    let mut unknown = Vec::new();
    for entry in entries.iter().filter(|entry| entry.kind() != Kind::Missing) {
        let slot = index.keys.get(&entry.key);
        // The marker of a key without a value here is never written, so it is no news, however old it
        // is. The key may also have been copied as missing, and then has a higher revision here.
        let is_removed = entry.kind() == Kind::Deleted && slot.is_none_or(|slot| !slot.has_value);
        if is_removed || slot.and_then(|slot| slot.version).is_some_and(|own| entry.is(own)) {
            continue;
        }
        if slot.and_then(trusted).is_some_and(|own| entry.revision <= own.revision) {
            return true;
        }
        unknown.push(entry);
    }
    let is_reused = |own: Version| {
        unknown.iter().any(|entry| entry.revision <= own.revision && entry.time > own.time)
    };
    let mut values = entries.iter().filter_map(|entry| value(&entry.key)).chain(top);
    values.any(|own| own.revision > answer.last || is_reused(own))
}
