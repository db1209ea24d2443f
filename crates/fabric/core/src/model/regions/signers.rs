//! The keys that a gateway accepts for the list.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{OperatorKey, SignedEntry};
use crate::model::id::RegionId;

/// The settings of a gateway that uses a list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ListSettings {
    /// The groups of keys. An entry counts if it satisfies one of them.
    pub signers: Vec<Signers>,
    /// The regions that this gateway treats as removed, whatever the list contains.
    pub refuse: BTreeSet<RegionId>,
    /// The rule for regions that the list does not contain.
    #[serde(skip_serializing_if = "Unlisted::is_allowed")]
    pub unlisted: Unlisted,
}

/// The rule for regions that the list does not contain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Unlisted {
    /// They are trusted as configured.
    #[default]
    Allow,
    /// They are not trusted.
    Refuse,
}

impl Unlisted {
    /// Returns true if unlisted regions are trusted as configured.
    #[must_use]
    pub const fn is_allowed(&self) -> bool {
        matches!(self, Self::Allow)
    }
}

/// A group of keys, of which a number must sign an entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Signers {
    /// The keys.
    pub keys: BTreeSet<OperatorKey>,
    /// The number of them that must sign, at least 1.
    pub required: usize,
    /// The regions for which they may sign; `None` for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub regions: Option<BTreeSet<RegionId>>,
}

/// Returns the least number of signatures that an entry lacks, or `None` if no key may sign for its
/// region.
pub(super) fn missing(signers: &[Signers], signed: &SignedEntry) -> Option<usize> {
    let region = &signed.entry.region;
    let applies = |group: &&Signers| group.regions.as_ref().is_none_or(|all| all.contains(region));
    let lacks = |group: &Signers| {
        let valid = signed.sealed.signatures.keys().filter(|key| group.keys.contains(key));
        group.required.max(1).saturating_sub(valid.count())
    };
    signers.iter().filter(applies).map(lacks).min()
}

/// Returns true if enough keys have signed an entry.
pub(super) fn have_signed(signers: &[Signers], signed: &SignedEntry) -> bool {
    missing(signers, signed) == Some(0)
}
