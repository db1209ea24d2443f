//! The size limits of the list, and how much of them a region's revocations use.
//!
//! Revocations accumulate, for example with each CRL that operators import. A full list must still
//! accept the entries that are urgent. So a listed region can always be removed, and revocations of
//! gateways and of single certificates may use a reserve.

use serde::{Deserialize, Serialize};

use super::{RegionList, SignedEntry, Source, record::RegionEntries, signers::have_signed};
use crate::model::id::RegionId;

/// Limit on all entries, in bytes.
const LIST_BYTES_MAX: usize = 32 << 20;
/// Limit on the revocations of one region, in bytes.
pub(super) const REVOKED_BYTES_MAX: usize = 1 << 20;
/// Additional bytes for revocations of gateways, so that revocations of users cannot crowd them
/// out.
const GATEWAY_RESERVE: usize = 256 << 10;
/// The part of [`GATEWAY_RESERVE`] that revocations of single certificates may use too, so that
/// large CRLs cannot keep an operator from revoking a user.
const CERTIFICATE_RESERVE: usize = GATEWAY_RESERVE / 2;
/// The least size with which an entry counts towards these limits, so that they limit the number of
/// entries too.
pub(super) const WEIGHT_MIN: usize = 2 << 10;

/// The use of the 1 MiB that the revocations of one region may take. The whole list may take 32 MiB.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Room {
    /// The part in use, in percent.
    pub used: usize,
    /// The part that stays in use when all small entries are merged, in percent.
    pub merged: usize,
}

impl Room {
    /// The percentage from which operators are warned.
    pub const SHORT: usize = 75;
    /// The percentage from which another CRL does not fit.
    pub const FULL: usize = 100;
}

/// The sequence in which a merge adds entries. Entries that fit into one gateway's list must also
/// fit into another's, where they may all arrive at once. So those that free space come first, and
/// those that may use a reserve come last.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MergePriority {
    /// An admission or a removal. An admission may free space by lifting revocations.
    Decision,
    /// A merger that is smaller than the stored revocations that it absorbs.
    FreesRoom,
    /// Any other revocation, with the reserve that it may use.
    TakesRoom { reserve: usize, is_single: bool },
}

impl RegionList {
    /// Returns how much of the space for a region's revocations is in use.
    #[must_use]
    pub fn revocation_space_usage(&self, region: &RegionId) -> Room {
        let used = self.revocation_bytes(region, Source::Untrusted);
        // A remainder of less than `WEIGHT_MIN` counts as used, because no entry fits into it.
        let percent = |bytes: usize| (bytes + WEIGHT_MIN - 1) * Room::FULL / REVOKED_BYTES_MAX;
        Room {
            used: percent(used),
            merged: percent(used.saturating_sub(self.bytes_freed_by_merging(region))),
        }
    }

    pub(super) fn merge_priority(&self, offered: &SignedEntry) -> MergePriority {
        if !offered.is_revocation() {
            MergePriority::Decision
        } else if self.is_space_saving_merger(offered, Source::Trusted) {
            MergePriority::FreesRoom
        } else {
            MergePriority::TakesRoom {
                reserve: allowed_reserve_bytes(offered),
                is_single: !offered.is_merger(),
            }
        }
    }

    /// Returns true if a new entry is within the limits. `used` is the total [`counted_bytes`] of
    /// the list.
    pub(super) fn has_room_for(&self, new: &SignedEntry, source: Source, used: usize) -> bool {
        let region = &new.entry.region;
        // A full list must not keep a member from being removed, or its revocations from being
        // merged into less space.
        if (new.is_removal() && self.records.contains_key(region))
            || self.is_space_saving_merger(new, source)
        {
            return true;
        }
        let fits_region = !new.is_revocation()
            || self.revocation_bytes(region, source) + counted_bytes(new)
                <= REVOKED_BYTES_MAX + allowed_reserve_bytes(new);
        fits_region && used + counted_bytes(new) <= LIST_BYTES_MAX
    }

    /// Returns true for a merger that weighs less than the entries whose place it takes.
    fn is_space_saving_merger(&self, new: &SignedEntry, source: Source) -> bool {
        if !new.is_merger() {
            return false;
        }
        let absorbed = self.active_revocations(&new.entry.region).filter(|old| new.absorbs(old));
        counted_bytes(new) < self.total_counted_bytes(absorbed, source)
    }

    /// Returns the weight of all revocations of a region.
    pub(super) fn revocation_bytes(&self, region: &RegionId, source: Source) -> usize {
        self.total_counted_bytes(self.active_revocations(region), source)
            + self.lifted_entry_bytes(region)
    }

    /// Returns the bytes of the lifted entries. [`WEIGHT_MIN`] does not apply to them, because an
    /// admission can lift only a limited number.
    fn lifted_entry_bytes(&self, region: &RegionId) -> usize {
        let Some(admission) =
            self.evaluate_region(region).and_then(|evaluated| evaluated.admission)
        else {
            return 0;
        };
        let held = self.records.get(region).into_iter().flat_map(RegionEntries::entries);
        let lifted = held.filter(|held| {
            admission.entry.lifts.contains(&held.id) && have_signed(&self.signers, held)
        });
        lifted.map(|signed| signed.sealed.text.len()).sum()
    }

    /// Returns the weight of those entries that count towards the limits for this source.
    pub(super) fn total_counted_bytes<'a>(
        &self,
        entries: impl Iterator<Item = &'a SignedEntry>,
        source: Source,
    ) -> usize {
        let counts =
            |signed: &&SignedEntry| source == Source::Trusted || have_signed(&self.signers, signed);
        entries.filter(counts).map(counted_bytes).sum()
    }
}

/// Returns the number of bytes with which an entry counts towards the limits.
pub(super) fn counted_bytes(signed: &SignedEntry) -> usize {
    signed.sealed.text.len().max(WEIGHT_MIN)
}

/// Returns the bytes that an entry may use beyond the limit for its region.
fn allowed_reserve_bytes(signed: &SignedEntry) -> usize {
    match signed.entry.content.revoked() {
        Some(revoked) if !revoked.gateways.is_empty() => GATEWAY_RESERVE,
        Some(revoked) if !revoked.keys.is_empty() => CERTIFICATE_RESERVE,
        Some(_) | None => 0,
    }
}
