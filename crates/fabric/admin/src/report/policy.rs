//! The policy in force, and attempts to replace it.

use std::time::Duration;

use antiphon_core::{
    PolicyTrial,
    policy::{Follow, Policy},
};
use serde::{Deserialize, Serialize};

use super::Report;

impl Report {
    /// Returns true if two gateways have the same policy in force. Up to 0.11.0, a policy without
    /// `follow_halts` is reported with `"any"`, so that is no difference during an upgrade.
    #[must_use]
    pub fn has_same_policy(&self, other: &Self) -> bool {
        let (ours, theirs) = (&self.core.policy.policy, &other.core.policy.policy);
        let is_unnamed = |policy: &Policy| !matches!(policy.follow_halts, Follow::Regions(_));
        if self.daemon.version != other.daemon.version && is_unnamed(ours) && is_unnamed(theirs) {
            return *ours == Policy { follow_halts: ours.follow_halts.clone(), ..theirs.clone() };
        }
        ours == theirs
    }
}

/// The origin of the policy in force.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicyFacts {
    /// The configured policy file, which is read at start and on request; empty: none is
    /// configured.
    pub file: String,
    /// The file of the policy in force; empty: the default policy.
    pub source: String,
    /// The operator or signal that put it in force; empty: it was in force at the start.
    pub by: String,
    /// True if the policy in force comes from an empty file. Since 0.12.0, no gateway starts with one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_empty: bool,
    /// The latest policy that could not be read, if the one in force is older.
    pub refused: Option<RefusedPolicy>,
    /// The patterns of the policy in force that no request can match, each with its file, line and
    /// key.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmatched: Vec<String>,
}

/// A policy that could not be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RefusedPolicy {
    /// When it was read, since 1970-01-01 UTC.
    pub at: Duration,
    /// The operator or signal that requested it.
    pub by: String,
    /// The file of the policy.
    pub source: String,
    /// The problems in it.
    pub problems: Vec<String>,
}

/// The purpose of reading a new policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Put it in force.
    Apply,
    /// Only report what it would change.
    Try,
}

/// Schema of [`PolicyOutcome`] as JSON.
pub const OUTCOME_SCHEMA: &str = "antiphon.policy-apply.v1";

/// The result of reading a new policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyOutcome {
    /// [`OUTCOME_SCHEMA`].
    pub schema: String,
    /// True if the policy is in force.
    pub applied: bool,
    /// The file of the policy.
    pub source: String,
    /// The problems in it. If there are any, the old policy stays in force.
    pub problems: Vec<String>,
    /// Its differences from the policy in force before, for the requests of the last minutes.
    #[serde(flatten)]
    pub trial: PolicyTrial,
}
