//! The key-value buckets in the status.

use std::time::Duration;

use antiphon_admin::{BucketState, Report};
use antiphon_core::{BucketName, RegionId};
use schemars::JsonSchema;
use serde::Serialize;

use crate::{output::human, resource::millis};

/// A key-value bucket that the gateway sends or receives.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Bucket<'a> {
    /// The name.
    name: &'a BucketName,
    /// Its home region.
    home: &'a RegionId,
    /// What the gateway does with it.
    state: BucketState,
    /// The number of keys with a value in this region.
    keys: u64,
    /// The latest known revision of the home bucket.
    revision: u64,
    /// The number of revisions up to that one that the copy has not caught up with.
    behind: u64,
    /// The time since the copy was last known to be current, or the home bucket was readable.
    lag_ms: u64,
    /// The number of keys that are not copied, or stay as they are.
    differing: u64,
    /// The reason why nothing is copied, for people; null if there is none.
    trouble: Option<&'a str>,
}

pub(super) fn of(report: &Report) -> impl Iterator<Item = Bucket<'_>> {
    report.daemon.buckets.iter().map(|(name, status)| Bucket {
        name,
        home: report.daemon.settings.buckets.receive.get(name).unwrap_or(&report.core.region),
        state: status.state,
        keys: status.keys,
        revision: status.revision,
        behind: status.behind,
        lag_ms: millis(status.lag),
        differing: status.differing,
        trouble: status.trouble.as_deref(),
    })
}

impl Bucket<'_> {
    pub(super) fn line(&self) -> String {
        let Self { name, home, revision, .. } = self;
        let state = match self.state {
            BucketState::Home => format!("at home here, revision {revision}"),
            BucketState::Current => format!("from {home}, current at revision {revision}"),
            BucketState::Standby => format!("from {home}, not updated by this gateway"),
            BucketState::Behind => format!(
                "from {home}, behind by {} and {}",
                human::span(Duration::from_millis(self.lag_ms)),
                human::count(self.behind, "known revision")
            ),
        };
        let trouble = self.trouble.map(|trouble| format!(": {trouble}")).unwrap_or_default();
        format!("{name} {state}, {}{trouble}", human::count(self.keys, "key"))
    }
}
