//! The rates at which requests are verified before our region signs them.

use std::{collections::BTreeMap, time::Duration};

use super::rates::Buckets;
use crate::{
    RegionId,
    model::{expiring_map::ExpiringMap, policy::Rate},
};

/// The requests that we verify for each one that we may sign. Verifying takes a tenth of the time,
/// so both take at most the same share of a processor. One caller may use half of it.
const VERIFIED_PER_SIGNED: u32 = 10;
/// Time for which a caller keeps its share after its last valid signature.
const PROVED_FOR: Duration = Duration::from_secs(24 * 3600);
/// Limit on the callers of a region that have a share. Beyond it, the least recent one loses it.
const PROVED_MAX: usize = 1024;

/// The use of the rates for verifying.
///
/// Any client can use up the rate of its region with invented names. So callers with a recent valid
/// signature also have equal shares of a reserve, which is half as large.
#[derive(Debug, Default)]
pub(crate) struct Verifying {
    regions: Buckets,
    callers: Buckets,
    shares: Buckets,
    /// The callers with a share. Limit: the regions that ours vouches for.
    proved: BTreeMap<RegionId, ExpiringMap<String, ()>>,
}

impl Verifying {
    /// Charges one verification. Returns false if the rates are used up. `signing` is the rate at
    /// which our region signs.
    pub(crate) fn charge(
        &mut self,
        region: &RegionId,
        caller: &str,
        signing: Rate,
        now: Duration,
    ) -> bool {
        let name = format!("{region} {caller}");
        let of_region = scaled(signing, VERIFIED_PER_SIGNED, 1);
        let of_caller = scaled(of_region, 1, 2);
        if self.regions.has(region.as_str(), of_region, now)
            && self.callers.has(&name, of_caller, now)
        {
            self.regions.spend(region.as_str(), of_region, 1, now);
            self.callers.spend(&name, of_caller, 1, now);
            return true;
        }
        let proved = self.proved.get(region).filter(|proved| proved.get(caller, now).is_some());
        let Some(proved) = proved else { return false };
        let share = scaled(of_caller, 1, u32::try_from(proved.len()).unwrap_or(u32::MAX));
        let has_share = self.shares.has(&name, share, now);
        if has_share {
            self.shares.spend(&name, share, 1, now);
        }
        has_share
    }

    /// Notes that a signature has proved a caller.
    pub(crate) fn on_proved(&mut self, region: &RegionId, caller: &str, now: Duration) {
        let proved = self.proved.entry(region.clone()).or_default();
        proved.expire(now);
        proved.insert(caller.to_owned(), (), now + PROVED_FOR);
        if proved.len() > PROVED_MAX {
            proved.pop_first();
        }
    }
}

fn scaled(rate: Rate, factor: u32, divisor: u32) -> Rate {
    let scale = |count: u32| (count.saturating_mul(factor) / divisor.max(1)).max(1);
    Rate { per_second: scale(rate.per_second), burst: scale(rate.burst) }
}
