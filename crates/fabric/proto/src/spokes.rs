//! Conversions of notices about spokes, and of absent regions.

use std::time::Duration;

use antiphon_core::{
    Absence, AbsenceCause, ExpectedRegion, RegionId, SPOKE_PATTERNS_MAX, SpokeNotice, Spokes,
};

use crate::{
    COLLECTIVES_MAX, FieldError,
    field::{each, micros, name, names, required},
    hello::endpoint,
    v1,
};

/// The causes of an absence, in the order of their numbers.
const CAUSES: [AbsenceCause; 6] = {
    use AbsenceCause::{Refused, Running, Stopped, Together, Unreachable, Unseen};
    [Unreachable, Stopped, Unseen, Running, Refused, Together]
};

impl From<&SpokeNotice> for v1::SpokeNotice {
    fn from(SpokeNotice { spokes, spread }: &SpokeNotice) -> Self {
        Self { spread_us: micros(*spread), ..spokes.into() }
    }
}

impl From<&Spokes> for v1::SpokeNotice {
    fn from(spokes: &Spokes) -> Self {
        Self {
            regions: spokes.regions.iter().map(ToString::to_string).collect(),
            except: spokes.except.iter().map(ToString::to_string).collect(),
            spread_us: 0,
        }
    }
}

impl TryFrom<v1::SpokeNotice> for SpokeNotice {
    type Error = FieldError;

    fn try_from(notice: v1::SpokeNotice) -> Result<Self, FieldError> {
        let regions = names("spokes.regions", &notice.regions, SPOKE_PATTERNS_MAX)?;
        let except = names("spokes.except", &notice.except, SPOKE_PATTERNS_MAX)?;
        let spread = Duration::from_micros(notice.spread_us);
        Ok(Self { spokes: Spokes { regions, except }, spread })
    }
}

fn encode_absence((region, absence): (&RegionId, &Absence)) -> v1::Absence {
    let cause = (0..).zip(CAUSES).find(|(_, cause)| *cause == absence.cause);
    v1::Absence {
        region: region.to_string(),
        since_s: absence.since.as_secs(),
        cause: cause.map_or(0, |(number, _)| number),
        away: absence.is_away,
    }
}

fn decode_absence(absence: v1::Absence) -> Result<(RegionId, Absence), FieldError> {
    let v1::Absence { region, since_s, cause, away } = absence;
    let cause = usize::try_from(cause).ok().and_then(|number| CAUSES.get(number).copied());
    let cause = cause.unwrap_or(AbsenceCause::Unreachable);
    let absence = Absence { since: Duration::from_secs(since_s), cause, is_away: away };
    Ok((name("absence.region", &region)?, absence))
}

impl From<&ExpectedRegion> for v1::ExpectedRegion {
    fn from(it: &ExpectedRegion) -> Self {
        Self {
            absence: it.absence.map(|absence| encode_absence((&it.region, &absence))),
            gateways: it.gateways.iter().map(ToString::to_string).collect(),
            collectives: it.offer.collectives.iter().map(ToString::to_string).collect(),
            seeds: it.seeds.iter().map(ToString::to_string).collect(),
            hubs: it.hubs.iter().map(ToString::to_string).collect(),
        }
    }
}

impl TryFrom<v1::ExpectedRegion> for ExpectedRegion {
    type Error = FieldError;

    fn try_from(it: v1::ExpectedRegion) -> Result<Self, FieldError> {
        let (region, absence) = decode_absence(required("expected.absence", it.absence)?)?;
        let collectives = names("expected.collectives", &it.collectives, COLLECTIVES_MAX)?;
        Ok(Self {
            gateways: names("expected.gateways", &it.gateways, COLLECTIVES_MAX)?,
            hubs: names("expected.hubs", &it.hubs, COLLECTIVES_MAX)?,
            seeds: each("expected.seeds", it.seeds, COLLECTIVES_MAX, |seed| {
                endpoint("expected.seeds", seed)
            })?,
            ..Self::absent(region, absence, collectives)
        })
    }
}
