//! The entries of one region, and which of them are in force.
//!
//! The region's admission is the best one that no entry replaces and that enough configured keys
//! have signed. All removals and revocations that this admission does not lift are in force. A
//! removal in force wins over the admission.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{
    Digest, ENTRIES_MAX, NAMED_MAX, SIGNATURES_MAX, SignedEntry, Signers, signers::have_signed,
};
use crate::model::{hash::fnv1a_of, id::RegionId};

/// Limit on the admissions of a region, and separately on its removals. Beyond it, the least
/// important ones are removed.
const KEPT_MAX: usize = 4;

/// The entries of one region. Limits: [`KEPT_MAX`] admissions and removals; the list limits the
/// revocations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RegionEntries(BTreeMap<Digest, Arc<SignedEntry>>);

/// A region's entries, evaluated with the keys that one gateway accepts.
#[derive(Clone, Copy)]
pub(super) struct EvaluatedEntries<'a> {
    record: &'a RegionEntries,
    signers: &'a [Signers],
    /// The admission that counts unless the region is removed.
    pub(super) admission: Option<&'a SignedEntry>,
}

/// The state of a region in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RegionState {
    /// An admission is in force.
    Member,
    /// A removal is in force.
    Removed,
    /// Its latest admission no longer counts, because a key was withdrawn.
    Lapsed,
    /// The list has only revocations for it.
    Unlisted,
}

/// The result of all entries of a region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionStatus {
    /// The region.
    pub region: RegionId,
    /// Its state.
    pub state: RegionState,
    /// The version of `entry`, or 0.
    pub version: u64,
    /// The admission or removal that decides the state.
    pub entry: Option<Digest>,
    /// The admissions that were made without knowledge of `entry`, and have lost.
    pub conflicts: Vec<Digest>,
    /// The revocations in force.
    pub revocations: Vec<Digest>,
    /// Those of `entry` and `revocations` that too few of the configured keys have signed. Other
    /// gateways no longer accept them.
    pub unsigned: Vec<Digest>,
}

impl RegionEntries {
    pub(super) fn entries(&self) -> impl Iterator<Item = &SignedEntry> + Clone {
        self.0.values().map(|signed| &**signed)
    }

    pub(super) fn contains(&self, id: &Digest) -> bool {
        self.0.contains_key(id)
    }

    /// Returns true if another entry names this admission as replaced. It does not matter who has
    /// signed that entry. Otherwise, withdrawing its key would put the older admission in force
    /// again.
    pub(super) fn is_admission_replaced(&self, id: &Digest) -> bool {
        self.entries().any(|other| other.replaced().contains(id))
    }

    /// Returns true if a merger has taken the place of this revocation.
    pub(super) fn has_merger_absorbing(&self, old: &SignedEntry) -> bool {
        self.entries().any(|new| new.absorbs(old))
    }

    /// Finds the admission that counts at a gateway with these signers.
    pub(super) fn evaluate_with_signers<'a>(
        &'a self,
        signers: &'a [Signers],
    ) -> EvaluatedEntries<'a> {
        let counting = self.unreplaced_admissions().filter(|head| have_signed(signers, head));
        EvaluatedEntries {
            record: self,
            signers,
            admission: counting.max_by_key(|head| precedence(head)),
        }
    }

    /// Adds an entry, or its signatures if it is known.
    pub(super) fn add_entry_or_signatures(
        &mut self,
        offered: Arc<SignedEntry>,
        signers: &[Signers],
    ) {
        let Some(known) = self.0.get_mut(&offered.id) else {
            if offered.is_merger() {
                self.0.retain(|_, old| !offered.absorbs(old));
            }
            self.0.insert(offered.id, offered);
            return;
        };
        let ours = &known.sealed.signatures;
        let new = offered.sealed.signatures.iter().filter(|(key, _)| !ours.contains_key(key));
        let mut all: Vec<_> = ours.iter().chain(new).collect();
        // Signatures of unknown keys are kept, because other gateways may have other signers. But
        // any peer can make such signatures, so at the limit, those of our own signers come first.
        all.sort_by_key(|(key, _)| !signers.iter().any(|group| group.keys.contains(key)));
        let kept = all.into_iter().take(SIGNATURES_MAX);
        let kept: BTreeMap<_, _> = kept.map(|(key, signature)| (*key, *signature)).collect();
        if kept != *ours {
            Arc::make_mut(known).sealed.signatures = kept;
        }
    }

    /// Removes the admissions that later entries make redundant, and the entries beyond
    /// [`KEPT_MAX`].
    pub(super) fn prune_redundant_and_excess(&mut self, signers: &[Signers]) {
        let admissions = self.entries().filter(|old| old.is_admission());
        let needless = admissions.filter(|old| self.entries().any(|new| makes_redundant(new, old)));
        for id in needless.map(|old| old.id).collect::<Vec<_>>() {
            self.0.remove(&id);
        }
        let evaluated = self.evaluate_with_signers(signers);
        let mut admissions: Vec<_> =
            self.entries().filter(|signed| signed.is_admission()).collect();
        admissions.sort_by_key(|signed| {
            Reverse((
                !self.is_admission_replaced(&signed.id),
                have_signed(signers, signed),
                precedence(signed),
            ))
        });
        let mut removals: Vec<_> = self.entries().filter(|signed| signed.is_removal()).collect();
        removals.sort_by_key(|signed| {
            Reverse((!evaluated.is_lifted_by_admission(signed), precedence(signed)))
        });
        let excess = admissions.iter().skip(KEPT_MAX).chain(removals.iter().skip(KEPT_MAX));
        for id in excess.map(|signed| signed.id).collect::<Vec<_>>() {
            self.0.remove(&id);
        }
    }

    /// Returns the admissions that no entry replaces. There are several if operators made changes
    /// without knowing of each other's.
    fn unreplaced_admissions(&self) -> impl Iterator<Item = &SignedEntry> {
        self.entries()
            .filter(|signed| signed.is_admission() && !self.is_admission_replaced(&signed.id))
    }
}

impl<'a> EvaluatedEntries<'a> {
    /// Returns the removal in force.
    pub(super) fn active_removal(self) -> Option<&'a SignedEntry> {
        self.active_removals_and_revocations()
            .filter(|signed| signed.is_removal())
            .max_by_key(|signed| precedence(signed))
    }

    /// Returns the removals and revocations in force.
    pub(super) fn active_removals_and_revocations(self) -> impl Iterator<Item = &'a SignedEntry> {
        self.record
            .entries()
            .filter(move |signed| !signed.is_admission() && !self.is_lifted_by_admission(signed))
    }

    /// Returns the region's state, and the entry that decides it.
    pub(super) fn state_and_deciding_entry(self) -> (RegionState, Option<&'a SignedEntry>) {
        let lapsed = || self.record.unreplaced_admissions().max_by_key(|head| precedence(head));
        match (self.active_removal(), self.admission) {
            (Some(removal), _) => (RegionState::Removed, Some(removal)),
            (None, Some(admission)) => (RegionState::Member, Some(admission)),
            (None, None) => lapsed()
                .map_or((RegionState::Unlisted, None), |head| (RegionState::Lapsed, Some(head))),
        }
    }

    pub(super) fn status(self, region: &RegionId) -> RegionStatus {
        let (state, decider) = self.state_and_deciding_entry();
        let entry = decider.map(|signed| signed.id);
        let has_lost = |head: &&SignedEntry| {
            Some(head.id) != entry
                && have_signed(self.signers, head)
                && !decider.is_some_and(|decider| predates_history_of(head, decider))
        };
        let revocations =
            || self.active_removals_and_revocations().filter(|signed| signed.is_revocation());
        let all = decider.into_iter().chain(revocations());
        let unsigned = all.filter(|signed| !have_signed(self.signers, signed));
        RegionStatus {
            region: region.clone(),
            state,
            version: decider.map_or(0, |signed| signed.entry.version),
            entry,
            conflicts: self
                .record
                .unreplaced_admissions()
                .filter(has_lost)
                .map(|head| head.id)
                .collect(),
            revocations: revocations().map(|signed| signed.id).collect(),
            unsigned: unsigned.map(|signed| signed.id).collect(),
        }
    }

    /// Returns the entries that peers get: those that the configured keys have signed, and all
    /// removals and revocations in force.
    pub(super) fn entries_for_peers(self) -> impl Iterator<Item = &'a Arc<SignedEntry>> {
        let is_shared = move |signed: &&Arc<SignedEntry>| {
            have_signed(self.signers, signed)
                || !(signed.is_admission() || self.is_lifted_by_admission(signed))
        };
        self.record.0.values().filter(is_shared).take(ENTRIES_MAX)
    }

    /// Returns a checksum of the shared entries and their keys.
    pub(super) fn checksum_for_peers(self) -> u64 {
        let mut parts: Vec<&[u8]> = Vec::new();
        for signed in self.entries_for_peers() {
            parts.push(&signed.id.0);
            parts.extend(signed.sealed.signatures.keys().map(|key| key.0.as_slice()));
        }
        fnv1a_of(&parts)
    }

    fn is_lifted_by_admission(self, signed: &SignedEntry) -> bool {
        self.admission.is_some_and(|admission| admission.entry.lifts.contains(&signed.id))
    }
}

/// Returns a key that decides between entries which do not name each other: the highest wins. The
/// digest breaks ties, so that all gateways choose the same entry.
pub(super) fn precedence(signed: &SignedEntry) -> (u64, Digest) {
    (signed.entry.version, signed.id)
}

/// Returns true if `old` is so much older than `new` that it no longer fitted into the history that
/// `new` names. Such an admission comes back with an old join file, and should not be reported as a
/// conflicting change.
fn predates_history_of(old: &SignedEntry, new: &SignedEntry) -> bool {
    // Concurrent changes share a version, so a full history may span fewer versions than it has ids.
    const VERSIONS_MIN: u64 = NAMED_MAX as u64 / 2;
    new.replaced().len() >= NAMED_MAX
        && new.entry.version.saturating_sub(old.entry.version) >= VERSIONS_MIN
}

/// Returns true if `new` replaces the admission `old`, and also every admission that `old`
/// replaced. Only then can `old` be forgotten. Otherwise, a signer could erase a region's history,
/// and earlier admissions could be replayed.
fn makes_redundant(new: &SignedEntry, old: &SignedEntry) -> bool {
    let named = |id: &Digest| new.replaced().contains(id);
    named(&old.id) && new.entry.version >= old.entry.version && old.entry.replaces.iter().all(named)
}
