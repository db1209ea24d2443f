//! Plans mergers: revocations that take the place of many small ones, to make room in the list.

use super::{
    ENTRY_BYTES_MAX, NAMED_MAX, RegionList, Revoked, SignedEntry, Source,
    room::{REVOKED_BYTES_MAX, WEIGHT_MIN, counted_bytes},
    signers::have_signed,
};
use crate::model::id::RegionId;

/// The least number of entries in a merger. Fewer would free little, and a merger is never merged again.
const BATCH_MIN: usize = 8;
/// The bytes that a digest takes in a JSON array: 64 digits, two quotes and a comma.
const DIGEST_BYTES: usize = 67;
/// An upper bound for the bytes of a merger besides its ids, keys and serial numbers.
const HEAD_BYTES: usize = 1 << 10;

/// The revocations that one merger would absorb.
#[derive(Default)]
struct RevocationsToMerge<'a> {
    entries: Vec<&'a SignedEntry>,
    /// An upper bound for the bytes that they would take in the merger.
    bytes: usize,
}

impl RegionList {
    /// Returns the mergers that free enough space for these new revocations of a region, or as much
    /// as possible.
    ///
    /// Returns no mergers while the revocations fit, because merged certificates can only be
    /// reinstated together.
    #[must_use]
    pub fn mergers_to_make_room_for(&self, region: &RegionId, new: &[SignedEntry]) -> Vec<Revoked> {
        // Revocations of gateways need no merger, because they can use a reserve.
        let needing = new.iter().filter(|signed| {
            signed.entry.content.revoked().is_some_and(|revoked| revoked.gateways.is_empty())
        });
        let needed: usize = needing.map(counted_bytes).sum();
        let mut used = self.revocation_bytes(region, Source::Untrusted) + needed;
        let mut mergers = Vec::new();
        if needed == 0 || used <= REVOKED_BYTES_MAX {
            return mergers;
        }
        for batch in self.plan_mergers(region) {
            mergers.push(batch.merged_revocation());
            used -= batch.bytes_freed();
            if used <= REVOKED_BYTES_MAX {
                break;
            }
        }
        mergers
    }

    /// Returns the bytes that mergers can free at least.
    pub(super) fn bytes_freed_by_merging(&self, region: &RegionId) -> usize {
        self.plan_mergers(region).iter().map(RevocationsToMerge::bytes_freed).sum()
    }

    /// Returns all possible mergers, the oldest entries first. Those of CRLs come before those of
    /// single certificates, which lose their notes. Revocations of gateways are never merged.
    fn plan_mergers(&self, region: &RegionId) -> Vec<RevocationsToMerge<'_>> {
        // The operator will sign the merger. It must not include revocations that only a withdrawn
        // key has signed, because a thief may have made them.
        let mut small: Vec<_> = self
            .active_revocations(region)
            .filter(|signed| {
                counted_bytes(signed) == WEIGHT_MIN && have_signed(&self.signers, signed)
            })
            .filter(|signed| !signed.is_merger())
            .filter_map(|signed| Some((signed, signed.entry.content.revoked()?)))
            .filter(|(_, revoked)| revoked.gateways.is_empty() && revoked.hosts.is_empty())
            .collect();
        small.sort_by_key(|(signed, _)| signed.entry.made);
        let (of_crls, of_keys): (Vec<_>, Vec<_>) =
            small.into_iter().partition(|(_, revoked)| revoked.keys.is_empty());
        let mut batches = Vec::new();
        for kind in [of_crls, of_keys] {
            let mut batch = RevocationsToMerge::default();
            for (signed, revoked) in kind {
                let bytes = bytes_added_to_merger(revoked);
                if batch.entries.len() == NAMED_MAX
                    || HEAD_BYTES + batch.bytes + bytes > ENTRY_BYTES_MAX
                {
                    batches.push(std::mem::take(&mut batch));
                }
                batch.entries.push(signed);
                batch.bytes += bytes;
            }
            batches.push(batch);
        }
        batches.retain(|batch| batch.entries.len() >= BATCH_MIN && batch.bytes_freed() > 0);
        batches
    }
}

impl RevocationsToMerge<'_> {
    /// Returns the bytes that the merger frees at least.
    fn bytes_freed(&self) -> usize {
        (self.entries.len() * WEIGHT_MIN).saturating_sub(WEIGHT_MIN.max(HEAD_BYTES + self.bytes))
    }

    fn merged_revocation(&self) -> Revoked {
        let mut merger = Revoked {
            merges: self.entries.iter().map(|signed| signed.id).collect(),
            note: format!("merges {} earlier revocations", self.entries.len()),
            ..Revoked::default()
        };
        let contents = self.entries.iter().filter_map(|signed| signed.entry.content.revoked());
        contents.for_each(|revoked| merger.extend(revoked));
        merger
    }
}

/// Returns an upper bound for the bytes that a revocation and its id add to the JSON of a merger.
fn bytes_added_to_merger(revoked: &Revoked) -> usize {
    // Quotes and a comma for a serial number, or a colon and brackets for a CA.
    const PUNCTUATION: usize = 3;
    let serials = revoked.serials.values().flatten().map(|serial| serial.len() + PUNCTUATION);
    (1 + revoked.keys.len()) * DIGEST_BYTES
        + revoked.serials.len() * (DIGEST_BYTES + PUNCTUATION)
        + serials.sum::<usize>()
}

#[cfg(test)]
mod tests;
