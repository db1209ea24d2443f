//! The rules by which a run began.
//!
//! A stored run is restored by replaying its journal, and that works only if the state machine makes the same
//! decisions as before. So each run records its rules, and keeps them when a later release shows, resumes or
//! undoes it. A change that alters a decision must apply only from a new [`Revision`] on.

use serde::{Deserialize, Serialize};

/// The rules of a run. The default is the rules of a new run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    /// The release whose decisions the state machine makes.
    pub revision: Revision,
    /// True if a step without `follow` is treated as one with `follow: false`. That also applies to the new
    /// runs of a job that 0.10.0 or an earlier release has created.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows_only_if_written: bool,
    /// True for the new runs of a job that 0.11.0 or an earlier release has created. Their inputs are neither
    /// checked for scripts nor encoded for URLs, and their replies are judged as in that release.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trusts_inputs: bool,
}

/// The releases that have changed the rules, from the oldest to the latest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Revision {
    /// 0.10.0, and all releases before it.
    #[serde(rename = "0.10.0")]
    V0_10,
    /// 0.11.0.
    #[serde(rename = "0.11.0")]
    V0_11,
    /// 0.12.0.
    #[serde(rename = "0.12.0")]
    V0_12,
}

impl Rules {
    /// Returns the rules of a run that has not recorded any.
    pub fn unrecorded() -> Self {
        Self { revision: Revision::V0_10, follows_only_if_written: true, trusts_inputs: false }
    }

    /// Returns the rules for a new run of a job that began with this revision.
    pub fn continuing(job: Revision) -> Self {
        Self {
            follows_only_if_written: job < Revision::V0_11,
            trusts_inputs: job < Revision::V0_12,
            ..Self::default()
        }
    }

    /// Returns true if the run and its job both began with 0.12.0 or later.
    pub(crate) fn are_of_0_12(self) -> bool {
        self.revision >= Revision::V0_12 && !self.trusts_inputs
    }

    pub(crate) fn is_unrecorded(&self) -> bool {
        *self == Self::unrecorded()
    }
}

impl Default for Rules {
    fn default() -> Self {
        Self { revision: Revision::V0_12, follows_only_if_written: false, trusts_inputs: false }
    }
}
