//! Limits the series that name other regions or their gateways. In a large fabric, only our own
//! region and some with a fault keep their series; all others share those with the label value `*`.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_core::{RegionId, Snapshot};

use super::page::{Labels, Row};

/// The most regions of a fabric in which each has its own series.
const REGIONS_MAX: usize = 64;
/// The most regions with a fault that have their own series in a larger fabric.
const FAULTY_MAX: usize = 16;
/// The label value of the series that regions share.
const OTHERS: &str = "*";
/// The labels that name another region.
const REGION_LABELS: [&str; 3] = ["region", "to", "origin"];
/// The labels that name a gateway or a collective of that region. Each site may have a collective.
const DEPENDENT_LABELS: [&str; 2] = ["gateway", "collective"];

/// The value of a gauge that several regions share.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shared {
    /// The lowest value, where that is the worst.
    Min,
    /// The highest value, where that is the worst.
    Max,
    /// The sum. Regions with a fault share it too, because alerts look at its changes.
    Sum,
}

/// The regions that have their own series, if not all have.
#[derive(Debug)]
pub(super) struct Named {
    ours: String,
    faulty: BTreeSet<String>,
}

/// The shared counters. A sum of counters would fall when one of them starts again, as at each new
/// connection of a link, and Prometheus would take that for a restart. So increases are added up.
#[derive(Debug, Default)]
pub(super) struct Counters(BTreeMap<&'static str, Counter>);

#[derive(Debug, Default)]
struct Counter {
    /// The value of each row at the previous scrape.
    previous: BTreeMap<Labels, u64>,
    /// The value of each shared series.
    totals: BTreeMap<Labels, u64>,
}

impl Named {
    /// Returns `None` for a fabric in which every region has its own series.
    pub(super) fn of(core: &Snapshot) -> Option<Self> {
        if core.regions.len() <= REGIONS_MAX {
            return None;
        }
        let lost = core.regions.iter().filter(|view| view.is_lost());
        let away = core.away();
        let links = core.links.iter().filter(|link| {
            !link.state.is_up() || link.suppressed || link.held_down || link.line.lossy
        });
        let faulty = lost.map(|view| &view.region).chain(links.map(|link| &link.region));
        let faulty: BTreeSet<&RegionId> = faulty.filter(|it| !away.contains(it)).collect();
        let faulty = faulty.into_iter().take(FAULTY_MAX).map(ToString::to_string).collect();
        Some(Self { ours: core.region.to_string(), faulty })
    }

    /// Returns the rows of a gauge, with those of regions that have no series of their own merged.
    pub(super) fn gauge(&self, shared: Shared, rows: Vec<Row<f64>>) -> Vec<Row<f64>> {
        let (merge, names_faulty): (fn(f64, f64) -> f64, bool) = match shared {
            Shared::Min => (f64::min, true),
            Shared::Max => (f64::max, true),
            Shared::Sum => (|sum, value| sum + value, false),
        };
        let is_named =
            |region: &str| region == self.ours || (names_faulty && self.faulty.contains(region));
        let mut merged: BTreeMap<Labels, f64> = BTreeMap::new();
        for Row { labels, value } in rows {
            let series = merged.entry(series(labels, is_named));
            series.and_modify(|known| *known = merge(*known, value)).or_insert(value);
        }
        merged.into_iter().map(|(labels, value)| Row { labels, value }).collect()
    }

    /// Returns the rows of a counter, with those of all other regions merged.
    pub(super) fn counter(
        &self,
        counters: &mut Counters,
        name: &'static str,
        rows: Vec<Row<u64>>,
    ) -> Vec<Row<u64>> {
        let mut current: BTreeMap<Labels, u64> = BTreeMap::new();
        for Row { labels, value } in rows {
            let sum = current.entry(labels).or_default();
            *sum = sum.saturating_add(value);
        }
        let Counter { previous, totals } = counters.0.entry(name).or_default();
        for (labels, value) in &current {
            let before = previous.get(labels).copied().unwrap_or_default();
            let total = totals.entry(series(labels.clone(), |region| region == self.ours));
            let total = total.or_default();
            *total = total.saturating_add(value.checked_sub(before).unwrap_or(*value));
        }
        *previous = current;
        totals.iter().map(|(labels, total)| Row { labels: labels.clone(), value: *total }).collect()
    }
}

/// Returns the labels of the series to which a row belongs.
fn series(mut labels: Labels, is_named: impl Fn(&str) -> bool) -> Labels {
    let is_shared = labels.iter().any(|(label, region)| {
        REGION_LABELS.contains(label) && !region.is_empty() && !is_named(region)
    });
    for (label, value) in labels.iter_mut().filter(|_| is_shared) {
        if REGION_LABELS.contains(label) || DEPENDENT_LABELS.contains(label) {
            OTHERS.clone_into(value);
        }
    }
    labels
}
