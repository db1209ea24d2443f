//! Finds out whether the policies let one region carry the traffic between two others.

use std::collections::BTreeMap;

use antiphon_core::{RegionId, policy::Carriers};

use super::Evidence;

/// The `carriers` and `shut_out` of each gateway that has reported, by region. A region without a report
/// counts as accepting all. Transit rules are left out, because they depend on the request.
pub(super) struct Consent<'a>(BTreeMap<&'a RegionId, Vec<Carriers>>);

impl<'a> Consent<'a> {
    pub(super) fn of(evidence: &'a Evidence) -> Self {
        let mut regions = BTreeMap::<_, Vec<_>>::new();
        for core in evidence.reports().map(|report| &report.core) {
            regions.entry(&core.region).or_default().push(Carriers::of(&core.policy.policy));
        }
        Self(regions)
    }

    /// Returns true if both ends accept the carrier, and it has shut out neither.
    pub(super) fn allows(&self, carrier: &RegionId, ends: [&RegionId; 2]) -> bool {
        let policies = |region| self.0.get(region).into_iter().flatten();
        ends.into_iter().all(|end| {
            policies(end).all(|policy| policy.includes(carrier))
                && policies(carrier).all(|policy| !policy.never.contains(end))
        })
    }
}
