//! The signed list of regions: its entries, and the rules that decide which of them are in force.
//!
//! Operators sign entries, and gateways carry them. Drivers verify signatures, so that this module
//! only compares keys.
//!
//! - An entry names the entries that it replaces. A signer cannot name an entry that does not exist
//!   yet, so no version, however high, blocks a later entry.
//! - An admission widens trust. It counts only while enough of the configured keys have signed it.
//! - Removals and revocations narrow trust. Once accepted, they stay, whatever happens to their
//!   keys. Only the admission in force can lift them, by name.
//! - A revocation can merge earlier ones, which then take no room. It must contain all that they do.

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
    list::{EntryRefusal, Merged, RegionList, Source},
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
pub type ListMessage = ComparisonMessage<RegionId, Arc<SignedEntry>>;

/// The removals and revocations that a gateway cannot verify, by the sibling that has sent them.
pub type DisputedEntries = BTreeMap<GatewayId, Vec<Arc<SignedEntry>>>;

/// The reason why a gateway carries nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Exclusion {
    /// It uses a list, and has none yet.
    NoList,
    /// Its region is removed.
    Removed,
    /// Its name or its certificate is revoked.
    Revoked,
    /// Too few of its keys have signed the admission of its region.
    Lapsed,
}

/// Returns true if an operator's entries can be the first list of a gateway in this region. A single
/// change cannot, because it lacks the earlier removals.
#[must_use]
pub fn is_whole_list(entries: &[Arc<SignedEntry>], region: &RegionId) -> bool {
    let mut ours = entries.iter().filter(|it| it.is_admission() && it.entry.region == *region);
    ours.any(|signed| entries.len() > 1 || signed.entry.replaces.is_empty())
}

#[cfg(test)]
pub(crate) mod tests;
