//! The regions that the result of an earlier command lacks.
//!
//! A pipe has the exit code of its last command. If that command did not report the regions that the first
//! one has missed, their nodes would be left out without a trace.

use antiphon_reach::{ALL_REGIONS, allows};
use serde_json::{Map, Value};

use crate::environment::fabric::{Missing, MissingRegion};

/// The maximum number of regions, and of sources, that are taken from one result. The others are missing
/// too, but the command fails anyway.
const GAPS_MAX: usize = 1000;

/// Returns the regions and sources that a result lacks, unless its command has allowed that.
pub(super) fn of_result(fields: &Map<String, Value>) -> Missing {
    let list = |key| fields.get(key).and_then(Value::as_array).into_iter().flatten();
    let allowed: Vec<_> = list("allowed_missing_regions").filter_map(Value::as_str).collect();
    let regions = list("missing_regions").filter_map(|entry| {
        let text = |key| entry.get(key).and_then(Value::as_str);
        Some(MissingRegion::new(text("region")?, text("reason").unwrap_or("no reason is given")))
    });
    let regions = regions.filter(|lost| !allowed.iter().any(|name| allows(name, &lost.region)));
    let sources = list("missing_sources").filter_map(Value::as_str).map(str::to_owned);
    let sources = sources.filter(|_| !allowed.contains(&ALL_REGIONS));
    Missing {
        regions: regions.take(GAPS_MAX).collect(),
        sources: sources.take(GAPS_MAX).collect(),
        away: Vec::new(),
    }
}
