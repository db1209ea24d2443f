//! New entries, which follow from an operator's change and from the entries that are known.

use std::{cmp::Reverse, collections::BTreeSet, time::Duration};

use super::{
    Content, Description, Digest, ENTRY_FORMAT, Entry, NAMED_MAX, RegionList, RegionState, Revoked,
    SignedEntry,
    record::{EvaluatedEntries, RegionEntries, precedence},
    signers::have_signed,
};
use crate::model::id::RegionId;

/// A change that an operator makes to one region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Admits a region that is new or removed.
    Add(Description),
    /// Replaces the description of a region. It never lifts a removal.
    Update(Description),
    /// Removes a region, listed or not.
    Remove,
    /// Revokes gateways or certificates of a region, listed or not.
    Revoke(Revoked),
    /// Lifts these revocations of a member.
    Reinstate(BTreeSet<Digest>),
}

/// The reason why a change does not fit the list.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DraftError {
    /// The region to add is a member.
    #[error("region {0} is a member already")]
    AlreadyMember(RegionId),
    /// The region to change has no admission.
    #[error("region {0} is not a member of the list")]
    NotListed(RegionId),
    /// The region to change is removed.
    #[error("region {0} is removed")]
    Removed(RegionId),
    /// The revocation contains nothing.
    #[error("there is nothing to revoke")]
    NothingRevoked,
    /// The entry to lift is not a revocation in force.
    #[error("{0} is not a revocation in force")]
    UnknownRevocation(Digest),
}

impl RegionList {
    /// Returns the entry that makes a change, for operators to sign. `now` is the time since
    /// 1970-01-01 UTC.
    pub fn draft(
        &self,
        region: &RegionId,
        change: Change,
        now: Duration,
    ) -> Result<Entry, DraftError> {
        let empty = RegionEntries::default();
        let record = self.records.get(region).unwrap_or(&empty);
        let evaluated = record.evaluate_with_signers(&self.signers);
        let (content, lifted) = content(region, change, evaluated)?;
        let mut known: Vec<_> = record.entries().filter(|it| !it.is_revocation()).collect();
        known.sort_by_key(|signed| Reverse(precedence(signed)));
        let highest = known.first().map_or(0, |signed| signed.entry.version);
        let mut entry = Entry {
            format: ENTRY_FORMAT.to_owned(),
            fabric: self.fabric.clone(),
            region: region.clone(),
            version: highest.saturating_add(1),
            made: now.as_secs(),
            content,
            replaces: Vec::new(),
            lifts: Vec::new(),
        };
        if matches!(entry.content, Content::Revoked(_)) {
            return Ok(Entry { version: highest, ..entry });
        }
        // What a withdrawn key has lifted stays in force.
        let last = evaluated
            .state_and_deciding_entry()
            .1
            .filter(|signed| have_signed(&self.signers, signed));
        let inherited = last.into_iter().flat_map(|signed| &signed.entry.lifts).copied();
        let (held, rest): (Vec<_>, Vec<_>) = inherited.partition(|id| record.contains(id));
        entry.lifts = distinct(lifted.into_iter().chain(held).chain(rest));
        entry.replaces = history(&known);
        Ok(entry)
    }
}

/// Returns the content of the entry for a change, and the entries that it lifts for the first time.
fn content(
    region: &RegionId,
    change: Change,
    evaluated: EvaluatedEntries<'_>,
) -> Result<(Content, Vec<Digest>), DraftError> {
    let (state, decider) = evaluated.state_and_deciding_entry();
    let last = decider.and_then(|signed| signed.entry.content.description()).cloned();
    match (change, state) {
        (Change::Revoke(revoked), _) if revoked.is_empty() => Err(DraftError::NothingRevoked),
        (Change::Revoke(revoked), _) => Ok((Content::Revoked(revoked), Vec::new())),
        (Change::Add(_), RegionState::Member) => Err(DraftError::AlreadyMember(region.clone())),
        (Change::Add(description), _) => {
            let removals =
                evaluated.active_removals_and_revocations().filter(|signed| signed.is_removal());
            Ok((Content::Member(description), removals.map(|signed| signed.id).collect()))
        }
        (Change::Remove, _) => Ok((Content::Removed(last), Vec::new())),
        (Change::Update(_) | Change::Reinstate(_), RegionState::Removed) => {
            Err(DraftError::Removed(region.clone()))
        }
        (Change::Update(_), RegionState::Unlisted)
        | (Change::Reinstate(_), RegionState::Unlisted | RegionState::Lapsed) => {
            Err(DraftError::NotListed(region.clone()))
        }
        (Change::Update(description), _) => Ok((Content::Member(description), Vec::new())),
        (Change::Reinstate(ids), RegionState::Member) => {
            let is_in_force = |id: &Digest| {
                evaluated.active_removals_and_revocations().any(|signed| signed.id == *id)
            };
            match ids.iter().find(|id| !is_in_force(id)) {
                Some(id) => Err(DraftError::UnknownRevocation(*id)),
                None => Ok((Content::Member(last.unwrap_or_default()), ids.into_iter().collect())),
            }
        }
    }
}

/// Returns the known admissions, followed by the ones before them. The entries take turns, so that
/// one with an invented history cannot displace the history of the others.
fn history(known: &[&SignedEntry]) -> Vec<Digest> {
    let admissions = known.iter().filter(|signed| signed.is_admission()).map(|signed| signed.id);
    let earlier = (0..NAMED_MAX)
        .flat_map(|age| known.iter().filter_map(move |signed| signed.entry.replaces.get(age)));
    distinct(admissions.chain(earlier.copied()))
}

/// Returns the first [`NAMED_MAX`] different ids.
fn distinct(ids: impl Iterator<Item = Digest>) -> Vec<Digest> {
    let mut seen = BTreeSet::new();
    ids.filter(|id| seen.insert(*id)).take(NAMED_MAX).collect()
}
