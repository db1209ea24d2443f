//! The entries of all regions, and the rules by which new ones are accepted.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use super::{
    Content, Description, Digest, RegionState, RegionStatus, Revoked, SignedEntry, Signers,
    record::{EvaluatedEntries, RegionEntries},
    room::counted_bytes,
    signers::missing,
};
use crate::model::{hash::fnv1a_of, id::RegionId};

/// The list of regions, as one gateway or operator knows it.
///
/// Limits: see [`Room`](super::Room); further entries are refused. Only entries that the currently
/// configured keys have signed count towards the limits, so that a stolen key cannot fill the list
/// for good.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegionList {
    pub(super) fabric: RegionId,
    pub(super) signers: Vec<Signers>,
    pub(super) records: BTreeMap<RegionId, RegionEntries>,
}

/// The origin of new entries. It decides what happens to those that too few of the configured keys
/// have signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    /// A peer or a command. Entries with too few signatures are refused.
    Untrusted,
    /// The configuration, or the sibling that supplies the first list. Removals and revocations are
    /// accepted even with too few signatures, because they stay in force after their keys are
    /// withdrawn.
    Trusted,
    /// A copy of a whole list, such as the stored one. All entries are kept, and admissions count once
    /// enough keys have signed them.
    Stored,
}

/// The result of [`RegionList::merge`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MergeOutcome {
    /// The regions that have new entries or signatures.
    pub changed: BTreeSet<RegionId>,
    /// The entries that were refused, except for those that a known entry has already replaced.
    pub refused: Vec<(Digest, EntryRefusal)>,
}

/// The reason why an entry is refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum EntryRefusal {
    /// It was made for this other fabric.
    #[error("the entry is for the fabric {0}")]
    OtherFabric(RegionId),
    /// No configured key may sign for this region.
    #[error("no key in [[regions.signers]] may sign for region {0}")]
    NoSigner(RegionId),
    /// Too few of the configured keys have signed it.
    #[error("the entry of region {region} needs {missing} more of the keys in [[regions.signers]]")]
    TooFewSignatures {
        /// Its region.
        region: RegionId,
        /// The number of signatures that it lacks.
        missing: usize,
    },
    /// The list has no room for it.
    #[error("the list has no room for another entry of region {0}")]
    Full(RegionId),
}

impl RegionList {
    /// Creates an empty list that accepts entries of these signers.
    #[must_use]
    pub const fn new(fabric: RegionId, signers: Vec<Signers>) -> Self {
        Self { fabric, signers, records: BTreeMap::new() }
    }

    /// Returns the fabric of the list.
    #[must_use]
    pub const fn fabric_name(&self) -> &RegionId {
        &self.fabric
    }

    /// Returns the keys that may sign.
    #[must_use]
    pub fn signers(&self) -> &[Signers] {
        &self.signers
    }

    /// Replaces the keys that may sign. All entries are kept.
    pub fn set_signers(&mut self, signers: Vec<Signers>) {
        self.signers = signers;
    }

    /// Adds entries and signatures. The result does not depend on their order, within the limits.
    pub fn merge(
        &mut self,
        entries: impl IntoIterator<Item = impl Into<Arc<SignedEntry>>>,
        source: Source,
    ) -> MergeOutcome {
        self.merge_entries(entries.into_iter().map(Into::into).collect(), source)
    }

    fn merge_entries(
        &mut self,
        mut entries: Vec<Arc<SignedEntry>>,
        source: Source,
    ) -> MergeOutcome {
        let mut used = self.total_counted_bytes(self.entries(), source);
        let mut before: BTreeMap<RegionId, Option<RegionEntries>> = BTreeMap::new();
        let mut refused = Vec::new();
        entries.sort_by_cached_key(|offered| self.merge_priority(offered));
        for offered in entries {
            let region = offered.entry.region.clone();
            let known = self.records.get(&region);
            if !known.is_some_and(|record| record.contains(&offered.id)) {
                // Old join files and stored lists still contain revocations that a merger has
                // absorbed. Adding them again would use up the space that the merger has freed.
                if known.is_some_and(|record| record.has_merger_absorbing(&offered)) {
                    continue;
                }
                if let Err(refusal) = self.check_new_entry(&offered, source, used) {
                    let is_outdated =
                        known.is_some_and(|record| record.is_admission_replaced(&offered.id));
                    refused.extend((!is_outdated).then_some((offered.id, refusal)));
                    continue;
                }
                used += counted_bytes(&offered);
            }
            before.entry(region.clone()).or_insert_with(|| known.cloned());
            self.records.entry(region).or_default().add_entry_or_signatures(offered, &self.signers);
        }
        let mut changed = BTreeSet::new();
        for (region, before) in before {
            let Some(record) = self.records.get_mut(&region) else { continue };
            record.prune_redundant_and_excess(&self.signers);
            if before.as_ref() != Some(record) {
                changed.insert(region);
            }
        }
        MergeOutcome { changed, refused }
    }

    /// Returns all entries, by region.
    pub fn entries(&self) -> impl Iterator<Item = &SignedEntry> {
        self.records.values().flat_map(RegionEntries::entries)
    }

    /// Returns the regions that have an entry.
    pub fn regions(&self) -> impl Iterator<Item = &RegionId> {
        self.records.keys()
    }

    /// Returns the regions that are members, with their descriptions.
    pub fn members(&self) -> impl Iterator<Item = (&RegionId, &Description)> {
        self.regions().filter_map(|region| Some((region, self.member_description(region)?)))
    }

    /// Returns the description of a region that is a member.
    #[must_use]
    pub fn member_description(&self, region: &RegionId) -> Option<&Description> {
        let (state, decider) = self.evaluate_region(region)?.state_and_deciding_entry();
        decider.filter(|_| state == RegionState::Member)?.entry.content.description()
    }

    /// Returns the latest description of a region, even if it is removed or has lapsed.
    #[must_use]
    pub fn latest_description(&self, region: &RegionId) -> Option<&Description> {
        self.evaluate_region(region)?.state_and_deciding_entry().1?.entry.content.description()
    }

    /// Returns true if a removal of the region is in force.
    #[must_use]
    pub fn is_removed(&self, region: &RegionId) -> bool {
        self.evaluate_region(region).is_some_and(|evaluated| evaluated.active_removal().is_some())
    }

    /// Returns the removals and revocations of a region that are in force.
    pub fn active_removals_and_revocations<'a>(
        &'a self,
        region: &RegionId,
    ) -> impl Iterator<Item = &'a SignedEntry> + use<'a> {
        self.evaluate_region(region)
            .into_iter()
            .flat_map(EvaluatedEntries::active_removals_and_revocations)
    }

    /// Returns the revocations of a region that are in force.
    pub fn active_revocations<'a>(
        &'a self,
        region: &RegionId,
    ) -> impl Iterator<Item = &'a SignedEntry> + use<'a> {
        self.active_removals_and_revocations(region).filter(|signed| signed.is_revocation())
    }

    /// Returns everything that the region's revocations in force have revoked.
    #[must_use]
    pub fn all_revoked(&self, region: &RegionId) -> Revoked {
        let mut all = Revoked::default();
        let contents =
            self.active_revocations(region).filter_map(|signed| signed.entry.content.revoked());
        contents.for_each(|revoked| all.extend(revoked));
        all
    }

    /// Returns the admission or removal that decides the state of a region.
    #[must_use]
    pub fn deciding_entry(&self, region: &RegionId) -> Option<&SignedEntry> {
        self.evaluate_region(region)?.state_and_deciding_entry().1
    }

    /// Returns true if the list has an entry, or a later one that replaces, merges or lifts it.
    #[must_use]
    pub fn has_entry_or_successor(&self, signed: &SignedEntry) -> bool {
        let SignedEntry { id, entry, .. } = signed;
        self.records.get(&entry.region).is_some_and(|record| {
            let admission = record.evaluate_with_signers(&self.signers).admission;
            record.contains(id)
                || record.has_merger_absorbing(signed)
                || (matches!(entry.content, Content::Member(_)) && record.is_admission_replaced(id))
                || admission.is_some_and(|admission| admission.entry.lifts.contains(id))
        })
    }

    /// Returns a region of the list whose name differs from this one only in case.
    #[must_use]
    pub fn region_differing_only_in_case(&self, name: &RegionId) -> Option<&RegionId> {
        let mut others = self.regions().filter(|region| *region != name);
        others.find(|region| region.as_str().eq_ignore_ascii_case(name.as_str()))
    }

    /// Returns true if a region is not a member only because too few keys have signed its
    /// admission. `offered` are the entries that were passed to [`Self::merge`], which may have
    /// refused the admission for this reason.
    #[must_use]
    pub fn admission_lacks_signatures(
        &self,
        region: &RegionId,
        offered: &[Arc<SignedEntry>],
    ) -> bool {
        let mut admissions =
            offered.iter().map(|signed| &**signed).chain(self.deciding_entry(region));
        let lacks_keys = |signed: &SignedEntry| {
            signed.entry.region == *region
                && signed.is_admission()
                && missing(&self.signers, signed).is_some_and(|missing| missing > 0)
        };
        self.member_description(region).is_none()
            && !self.is_removed(region)
            && admissions.any(lacks_keys)
    }

    /// Returns the result of a region's entries, or `None` if it has none.
    #[must_use]
    pub fn status(&self, region: &RegionId) -> Option<RegionStatus> {
        Some(self.evaluate_region(region)?.status(region))
    }

    /// Returns the status of every region.
    pub fn statuses(&self) -> impl Iterator<Item = RegionStatus> {
        self.regions().filter_map(|region| self.status(region))
    }

    /// Returns a checksum of what is in force. Gateways that agree have the same one.
    #[must_use]
    pub fn checksum_of_active_entries(&self) -> u64 {
        let mut ids = Vec::new();
        for RegionStatus { state, entry, revocations, .. } in self.statuses() {
            ids.extend(entry.filter(|_| state != RegionState::Lapsed));
            ids.extend(revocations);
        }
        fnv1a_of(&ids.iter().map(|id| id.0.as_slice()).collect::<Vec<_>>())
    }

    /// Returns the entries of a region that peers get.
    #[must_use]
    pub fn entries_for_peers(&self, region: &RegionId) -> Vec<Arc<SignedEntry>> {
        self.evaluate_region(region)
            .into_iter()
            .flat_map(EvaluatedEntries::entries_for_peers)
            .cloned()
            .collect()
    }

    /// Returns a checksum of the entries that [`Self::entries_for_peers`] returns and of their
    /// signers' keys, or `None` if there are none.
    pub(crate) fn checksum_for_peers(&self, region: &RegionId) -> Option<u64> {
        self.evaluate_region(region)
            .filter(|evaluated| evaluated.entries_for_peers().next().is_some())
            .map(EvaluatedEntries::checksum_for_peers)
    }

    pub(super) fn evaluate_region(&self, region: &RegionId) -> Option<EvaluatedEntries<'_>> {
        Some(self.records.get(region)?.evaluate_with_signers(&self.signers))
    }

    /// Checks whether a new entry is accepted. `used` is the number of bytes that the list already
    /// counts towards its limit.
    fn check_new_entry(
        &self,
        new: &SignedEntry,
        source: Source,
        used: usize,
    ) -> Result<(), EntryRefusal> {
        let region = || new.entry.region.clone();
        if new.entry.fabric != self.fabric {
            return Err(EntryRefusal::OtherFabric(new.entry.fabric.clone()));
        }
        let needs_keys = match source {
            Source::Stored => return Ok(()),
            Source::Trusted => new.is_admission() || new.sealed.signatures.is_empty(),
            Source::Untrusted => true,
        };
        match missing(&self.signers, new).filter(|_| needs_keys) {
            None if needs_keys => return Err(EntryRefusal::NoSigner(region())),
            None | Some(0) => {}
            Some(missing) => {
                return Err(EntryRefusal::TooFewSignatures { region: region(), missing });
            }
        }
        if !self.has_room_for(new, source, used) {
            return Err(EntryRefusal::Full(region()));
        }
        Ok(())
    }
}
