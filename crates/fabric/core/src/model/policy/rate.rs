//! Rate limits: messages per second, and bursts.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use crate::model::id::RegionId;

/// A rate limit with room for bursts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    /// The messages per second in the long run; at least 1.
    pub per_second: u32,
    /// The messages that may come at once after a pause; at least 1.
    pub burst: u32,
}

/// The rate limits. They count messages to publish: a request for 500 nodes counts as
/// 500. Each gateway counts separately.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateLimits {
    /// The limit for one caller, as named in its requests, on what enters the fabric at this
    /// gateway.
    pub caller: Option<Rate>,
    /// The limit for one other region, on what it sends to ours.
    pub region: Option<Rate>,
    /// The limits for certain regions, used instead of `region`.
    #[serde(default)]
    pub regions: BTreeMap<RegionId, Rate>,
    /// The limit for the answers of one other region. Large ones count several times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answers: Option<Rate>,
    /// The limit for the events of one other region. Large ones count several times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<Rate>,
}

/// Limit on the regions whose own rates an advert lists. A gateway with more announces nothing.
pub const ANNOUNCED_REGIONS_MAX: usize = 4096;

/// A gateway's limits on requests, as its advert states them. Clients pace their changes by them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum AnnouncedLimits {
    /// Its policy has no such limit.
    #[default]
    Unlimited,
    /// Its limits, without those on replies and events.
    Limited(Box<RateLimits>),
    /// It may have any limit, because it is older than 0.12.0.
    Unannounced,
}

impl AnnouncedLimits {
    /// Returns the announcement for the limits of a policy.
    #[must_use]
    pub fn of(limits: RateLimits) -> Self {
        let limits = RateLimits { answers: None, events: None, ..limits };
        if limits == RateLimits::default() {
            Self::Unlimited
        } else if limits.regions.len() > ANNOUNCED_REGIONS_MAX {
            Self::Unannounced
        } else {
            Self::Limited(Box::new(limits))
        }
    }

    pub(crate) fn is_unlimited(&self) -> bool {
        *self == Self::Unlimited
    }

    pub(crate) fn rates(&self) -> Option<&RateLimits> {
        if let Self::Limited(limits) = self { Some(limits) } else { None }
    }
}

impl Rate {
    /// Returns the rate that stays within both limits.
    pub(crate) fn tightest(self, other: Self) -> Self {
        Self {
            per_second: self.per_second.min(other.per_second),
            burst: self.burst.min(other.burst),
        }
    }

    /// Returns the time between two messages in the long run.
    pub(crate) fn interval(self) -> Duration {
        Duration::from_nanos(1_000_000_000 / u64::from(self.per_second.max(1)))
    }
}

impl RateLimits {
    /// Returns the limit for what this region sends us.
    #[must_use]
    pub fn of_region(&self, region: &RegionId) -> Option<Rate> {
        self.regions.get(region).copied().or(self.region)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_one_region_overrides_the_limit_for_all() {
        let us: RegionId = "us".parse().unwrap();
        let rate = Rate { per_second: 10, burst: 3 };
        let other = Rate { per_second: 1, burst: 1 };
        let limits = RateLimits {
            region: Some(rate),
            regions: [(us.clone(), other)].into(),
            ..RateLimits::default()
        };
        assert_eq!(limits.of_region(&us), Some(other));
        assert_eq!(limits.of_region(&"ap".parse().unwrap()), Some(rate));
    }
}
