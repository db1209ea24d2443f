//! Reports the rate limits on a client's way, and how much of each is used up.
//!
//! A change that a limit refuses cannot be sent again, because gateways do not report which copies they have
//! refused. So a client asks before it sends. The bucket that matters is often in another region, but only our
//! own region's requests empty it. So each gateway here keeps a copy of that bucket for the requests that it
//! sends there, and the client adds up the copies of all siblings.
//!
//! Invariant: that sum is never less than the real bucket's use. Siblings therefore share the rate at which
//! their copies refill, because all their requests may arrive at the same gateway.

use std::time::Duration;

use antiphon_wire::reach::{LimitUsage, Limits};

use super::Rules;
use crate::{
    RegionId,
    gateway::parts::view::FabricView,
    model::policy::{AnnouncedLimits, Rate, RateLimits},
};

/// The time by which a copy refills later than the real bucket, because a request may be delayed on its way
/// more than the next one.
const JITTER: Duration = Duration::from_millis(250);

impl Rules {
    /// Counts messages that are sent to a region, if it limits ours.
    pub(crate) fn charge_outflow(
        &mut self,
        region: &RegionId,
        messages: u64,
        view: FabricView<'_>,
    ) {
        let Some(rate) = rate_for_us(region, view) else { return };
        // The region does not charge what it refuses. Its bucket is ahead of the copy, and may have room already.
        let used = self.outflow.used(region.as_str(), rate, view.now.mono + 2 * JITTER);
        if used.div_ceil(sharers(view)) < rate.burst {
            let cost = messages.saturating_mul(sharers(view).into());
            self.outflow.spend(region.as_str(), rate, cost, view.now.mono + JITTER);
        }
    }

    /// Returns the limits for a caller's requests to these regions.
    pub(crate) fn limits_towards<'r>(
        &self,
        regions: impl Iterator<Item = &'r RegionId>,
        caller: &str,
        view: FabricView<'_>,
    ) -> Limits {
        // Any sibling may take the request from the broker.
        let of_siblings = tightest(view.region(), view, |limits| limits.caller);
        let rate =
            of_siblings.into_iter().chain(self.policy().limits.caller).reduce(Rate::tightest);
        let used = self.policing.used_by_caller(caller, view.now.mono);
        let caller = rate.map(|rate| LimitUsage { burst: rate.burst, used });
        let mut limits = Limits { caller, ..Limits::default() };
        let has_older_sibling = is_unannounced(view.region(), view);
        for region in regions {
            if let Some(rate) = rate_for_us(region, view) {
                limits.regions.insert(region.to_string(), self.usage_of(region, rate, view));
            }
            if has_older_sibling || is_unannounced(region, view) {
                limits.unannounced.insert(region.to_string());
            }
        }
        limits
    }

    fn usage_of(&self, region: &RegionId, rate: Rate, view: FabricView<'_>) -> LimitUsage {
        let used = self.outflow.used(region.as_str(), rate, view.now.mono);
        LimitUsage { burst: rate.burst, used: used.div_ceil(sharers(view)) }
    }
}

/// Returns the limit of another region for the requests of ours.
fn rate_for_us(region: &RegionId, view: FabricView<'_>) -> Option<Rate> {
    if region == view.region() {
        return None;
    }
    tightest(region, view, |limits| limits.of_region(view.region()))
}

/// Returns the rate that stays within one kind of limit at all gateways of a region.
fn tightest(
    region: &RegionId,
    view: FabricView<'_>,
    kind: impl Fn(&RateLimits) -> Option<Rate>,
) -> Option<Rate> {
    let database = view.adverts.database();
    let announced =
        database.gateways_of(region).filter_map(|it| database.offer(it)?.limits.rates());
    announced.filter_map(kind).reduce(Rate::tightest)
}

/// Returns true if a reachable gateway of a region may have a limit that it does not announce.
fn is_unannounced(region: &RegionId, view: FabricView<'_>) -> bool {
    let database = view.adverts.database();
    database.gateways_of(region).any(|gateway| {
        database.offer(gateway).is_some_and(|offer| offer.limits == AnnouncedLimits::Unannounced)
            && view.has_path_to(gateway)
    })
}

/// Returns the number of gateways that share our region's requests.
fn sharers(view: FabricView<'_>) -> u32 {
    let siblings = view.adverts.database().gateways_of(view.region());
    let count = siblings.filter(|gateway| view.has_path_to(gateway)).count();
    u32::try_from(count).unwrap_or(u32::MAX).max(1)
}
