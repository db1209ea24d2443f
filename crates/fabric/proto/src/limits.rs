//! Conversions of the rate limits that a gateway announces.

use antiphon_core::policy::{ANNOUNCED_REGIONS_MAX, AnnouncedLimits, Rate, RateLimits};

use crate::{
    FieldError,
    field::{each, name},
    v1,
};

pub(crate) fn encode(limits: &AnnouncedLimits) -> Option<v1::RequestLimits> {
    let rate = |Rate { per_second, burst }| v1::RequestRate { per_second, burst };
    let limits = match limits {
        AnnouncedLimits::Unannounced => return None,
        AnnouncedLimits::Unlimited => return Some(v1::RequestLimits::default()),
        AnnouncedLimits::Limited(limits) => limits,
    };
    let regions = limits
        .regions
        .iter()
        .map(|(region, own)| v1::RegionRate { region: region.to_string(), rate: Some(rate(*own)) });
    Some(v1::RequestLimits {
        caller: limits.caller.map(rate),
        region: limits.region.map(rate),
        regions: regions.collect(),
    })
}

pub(crate) fn decode(limits: Option<v1::RequestLimits>) -> Result<AnnouncedLimits, FieldError> {
    let Some(limits) = limits else { return Ok(AnnouncedLimits::Unannounced) };
    let rate = |rate: v1::RequestRate| Rate {
        per_second: rate.per_second.max(1),
        burst: rate.burst.max(1),
    };
    let regions = each("limits.regions", limits.regions, ANNOUNCED_REGIONS_MAX, |entry| {
        Ok((name("limits.regions.region", &entry.region)?, rate(entry.rate.unwrap_or_default())))
    })?;
    Ok(AnnouncedLimits::of(RateLimits {
        caller: limits.caller.map(rate),
        region: limits.region.map(rate),
        regions,
        ..RateLimits::default()
    }))
}
