//! The signed list of regions: its entries, and the rules that decide which of them are in force.
//!
//! The list says which regions are members of the fabric, and how to recognise their gateways.
//! Gateways must not decide that themselves, or one compromised gateway could admit an attacker's
//! region. So operators sign the entries with their own keys, and gateways only carry them. Drivers
//! verify the signatures; this module only checks whose keys made them.
//!
//! An entry is about one region. An *admission* makes it a member, a *removal* excludes it, and a
//! *revocation* excludes some of its gateways or certificates.
//!
//! # Example
//!
//! Operators admit `ap`, and later remove it. Someone replays the admission, which is still validly
//! signed. It has no effect, because the removal stays in force until an admission *lifts* it by
//! its digest, and the old admission cannot contain the digest of a later entry.
//!
//! Now a thief steals an operator's key, and signs an admission of `ap` with the highest possible
//! version. The operators replace the key in the gateways' configuration, so the thief's entry
//! stops counting. They then sign a new admission, which names the thief's entry as replaced. If
//! the highest version won, no entry could ever follow the thief's.
//!
//! # Invariants
//!
//! - An entry names the admissions that it replaces. Versions decide only between entries that do
//!   not name each other, so the result does not depend on the order in which entries arrive.
//! - An admission widens trust, so it counts only while enough of the currently configured keys
//!   have signed it. Otherwise, it has *lapsed*.
//! - Removals and revocations narrow trust, so they stay in force even if their keys are withdrawn.
//!   Otherwise, replacing a key would let a removed region back in. Only the admission in force can
//!   lift them.
//! - A *merger* is a revocation that takes the place of earlier ones, to save space. It must revoke
//!   everything that they do.
//!
//! The cost is that operators must sign all entries again before they withdraw a key. Peers compare
//! their lists whenever a link comes up, independently of adverts: see `fabric/comparison.rs`.

mod draft;
mod entry;
mod hex;
mod list;
mod merging;
mod record;
mod room;
mod signers;

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};

pub use self::{
    draft::{Change, DraftError},
    entry::{Content, Description, Entry, ListedGateway, Revoked, SealedEntry, SignedEntry},
    hex::{Digest, HexError, OperatorKey, Signature},
    list::{EntryRefusal, MergeOutcome, RegionList, Source},
    record::{RegionState, RegionStatus},
    room::Room,
    signers::{ListSettings, Signers, Unlisted},
};
use crate::model::{
    comparison::ComparisonMessage,
    id::{GatewayId, RegionId},
};

/// The version of the format of entries. An entry with another one is refused.
pub const ENTRY_FORMAT: &str = "antiphon.region-entry.v1";
/// Limit on the text of an entry, in bytes.
pub const ENTRY_BYTES_MAX: usize = 96 << 10;
/// Limit on the signatures of an entry.
pub const SIGNATURES_MAX: usize = 16;
/// Limit on the entries that an entry replaces, on those that it lifts, and on those that it merges.
pub const NAMED_MAX: usize = 256;
/// Limit on the entries in one message.
pub const ENTRIES_MAX: usize = 1024;

/// A message by which two gateways compare their lists. All entries of a region travel together, so
/// that an admission never arrives without the removals and revocations that restrict it.
pub type ListComparisonMessage = ComparisonMessage<RegionId, Arc<SignedEntry>>;

/// The removals and revocations that a gateway cannot verify, by the sibling that has sent them.
pub type UnverifiedEntriesBySibling = BTreeMap<GatewayId, Vec<Arc<SignedEntry>>>;

/// The reason why the list keeps a gateway from carrying any messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Exclusion {
    /// The gateway is configured to use a list, and has not received one yet.
    NoList,
    /// Its region is removed.
    Removed,
    /// Its name or its certificate is revoked.
    Revoked,
    /// Too few of its keys have signed the admission of its region.
    Lapsed,
}

/// Returns true if these entries from an operator can serve as the first list of a gateway in this
/// region. A single change to an existing list cannot, because the gateway would lack the earlier
/// removals.
#[must_use]
pub fn can_serve_as_first_list(entries: &[Arc<SignedEntry>], region: &RegionId) -> bool {
    let mut ours =
        entries.iter().filter(|signed| signed.is_admission() && signed.entry.region == *region);
    ours.any(|signed| entries.len() > 1 || signed.entry.replaces.is_empty())
}

#[cfg(test)]
pub(crate) mod tests;
