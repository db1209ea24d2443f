//! Hints: which identities, agents and services are in which region.
//!
//! Hints only exclude regions from a request, and only if they are complete. Each region keeps a
//! hash of 64 bits for each of its own identities, and about ten bits for each identity of other
//! regions. The names can be read from the brokers again at any time.

mod filter;
pub(crate) mod identity_map;
mod interest;
mod names;
mod summary;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::{
    filter::{Filter, IdentityHash},
    interest::{CollectiveInterest, Interest, InterestAnswer, InterestRead},
    names::NameList,
    summary::{CollectiveHints, Hints, HintsPart, Slice},
};

/// The answer of a region's hints about one identity.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Holding {
    /// The identity may be in the region.
    Yes,
    /// The identity is not in the region: a gateway there has recently read all servers.
    No,
    /// The hints give no answer.
    Unknown,
}

/// The answer of a region's hints about one identity, with its age.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hint {
    /// The answer.
    pub holding: Holding,
    /// The time when the region's brokers were last read, in whole seconds since 1970-01-01 UTC.
    /// Zero if they were never read.
    pub read: std::time::Duration,
}
