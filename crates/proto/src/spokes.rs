//! Conversions of notices about spokes.

use std::time::Duration;

use antiphon_core::{SPOKE_PATTERNS_MAX, SpokeNotice, Spokes};

use crate::{FieldError, advert::set, field::micros, v1};

impl From<&SpokeNotice> for v1::SpokeNotice {
    fn from(SpokeNotice { spokes, spread }: &SpokeNotice) -> Self {
        Self {
            regions: spokes.regions.iter().map(ToString::to_string).collect(),
            except: spokes.except.iter().map(ToString::to_string).collect(),
            spread_us: micros(*spread),
        }
    }
}

impl TryFrom<v1::SpokeNotice> for SpokeNotice {
    type Error = FieldError;

    fn try_from(notice: v1::SpokeNotice) -> Result<Self, FieldError> {
        let regions = set("spokes.regions", &notice.regions, SPOKE_PATTERNS_MAX)?;
        let except = set("spokes.except", &notice.except, SPOKE_PATTERNS_MAX)?;
        let spread = Duration::from_micros(notice.spread_us);
        Ok(Self { spokes: Spokes { regions, except }, spread })
    }
}
