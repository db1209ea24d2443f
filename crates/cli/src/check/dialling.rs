//! Finds out whether the configuration lets two regions have a direct link.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::Report;
use antiphon_core::RegionId;

use super::Evidence;

/// The settings that decide which regions dial which.
pub(super) struct Dialling<'a> {
    reports: BTreeMap<&'a RegionId, Vec<&'a Report>>,
    /// The regions that no other can dial.
    closed: BTreeSet<&'a RegionId>,
}

impl<'a> Dialling<'a> {
    pub(super) fn of(evidence: &'a Evidence) -> Self {
        Self { reports: evidence.by_region(), closed: evidence.closed_regions() }
    }

    pub(super) fn is_closed(&self, region: &RegionId) -> bool {
        self.closed.contains(region)
    }

    /// Returns true if one of the two regions dials the other.
    pub(super) fn may_link(&self, region: &RegionId, other: &RegionId) -> bool {
        self.dials(region, other) || self.dials(other, region)
    }

    /// Returns true if a gateway of `from` dials `to`. A region without a report counts as dialling
    /// all that it can.
    fn dials(&self, from: &RegionId, to: &RegionId) -> bool {
        let wants = |report: &&Report| {
            report.daemon.settings.peers.as_ref().is_none_or(|peers| peers.contains(to))
        };
        !self.is_closed(to) && self.reports.get(from).is_none_or(|all| all.iter().any(wants))
    }
}
