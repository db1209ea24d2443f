//! Limits the audit lines that are accepted from other regions, because the command keeps them in
//! memory.

use std::collections::BTreeMap;

use antiphon_admin::audit::AuditPage;
use antiphon_core::RegionId;

/// The bytes that a region may send for any search: eight full pages.
const BASE_BYTES: usize = 64 << 20;
/// The further bytes for each event that the operator asks for: some ten lines without inputs.
const EVENT_BYTES: usize = 4 << 10;

/// The bytes that other regions have sent, and their limit.
pub(super) struct Quota {
    /// The region of the asked gateway, which has no limit.
    own_region: RegionId,
    bytes_max: usize,
    bytes: BTreeMap<RegionId, usize>,
}

impl Quota {
    /// Returns the quota of a search for this number of events.
    pub(super) fn new(own_region: RegionId, events: usize) -> Self {
        let bytes_max = events.saturating_mul(EVENT_BYTES).saturating_add(BASE_BYTES);
        Self { own_region, bytes_max, bytes: BTreeMap::new() }
    }

    /// Counts a page that a gateway of the region sent.
    ///
    /// Fails if the gateways of the region have together sent more than the limit.
    pub(super) fn charge(
        &mut self,
        region: &RegionId,
        page: &AuditPage,
    ) -> Result<(), &'static str> {
        if *region == self.own_region {
            return Ok(());
        }
        let size = serde_json::to_vec(page).expect("the page was read from JSON").len();
        let bytes = self.bytes.entry(region.clone()).or_default();
        *bytes = bytes.saturating_add(size);
        if *bytes > self.bytes_max {
            return Err("its region sent too much data: add --since, --until, --caller or --agent");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_other_region_has_its_own_limit_and_the_own_region_has_none() {
        let [eu, us, ap] = ["eu", "us", "ap"].map(|name| name.parse::<RegionId>().unwrap());
        let line = json!({
            "format": 1, "timestamp": "x".repeat(1000), "region": "eu", "gateway": "eu-1",
            "event": "listening",
        });
        let page: AuditPage = serde_json::from_value(json!({ "lines": [line] })).unwrap();
        let mut quota = Quota { bytes_max: 2500, ..Quota::new(eu.clone(), 1) };
        let mut accepted = |region| (0..5).filter(|_| quota.charge(region, &page).is_ok()).count();

        assert_eq!([accepted(&us), accepted(&ap), accepted(&eu)], [2, 2, 5]);
    }
}
