//! The rate limits on the way of a client's requests.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::is_default;

/// The limits that a gateway knows of. A region that appears in no field has no limit of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Limits {
    /// The limit of the client's own region for this caller.
    #[serde(skip_serializing_if = "is_default")]
    pub caller: Option<LimitUsage>,
    /// The limits of other regions for the client's region.
    #[serde(skip_serializing_if = "is_default")]
    pub regions: BTreeMap<String, LimitUsage>,
    /// The regions behind a reachable gateway that does not announce its limits.
    #[serde(skip_serializing_if = "is_default")]
    pub unannounced: BTreeSet<String>,
}

/// The state of one limit, in messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitUsage {
    /// The messages that may pass at once after a pause.
    pub burst: u32,
    /// The part of the burst that this gateway's recent messages take up. Its siblings report their own parts.
    pub used: u32,
}
