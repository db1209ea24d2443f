//! The traffic between regions.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::Report;
use antiphon_core::RegionId;

use crate::{
    output::{human, table::Tone},
    resource::Total,
    source::view::View,
};

/// The value that the cells show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Metric {
    /// Messages per second.
    #[default]
    Rate,
    /// The smoothed round trip of the fastest link.
    RoundTrip,
    /// The share of messages that were dropped or are in doubt.
    Loss,
}

/// The suffix of values if the links are held down, so that messages take another route.
pub(super) const HELD: &str = " h";

impl Metric {
    /// Returns the title.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Rate => "messages per second",
            Self::RoundTrip => "round trip",
            Self::Loss => "loss",
        }
    }
}

/// The traffic from one region to another.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Crossing {
    /// Messages per second. `None` until there are two reports.
    pub rate: Option<f64>,
    /// The round trip of the fastest link between the two.
    pub round_trip: Option<Duration>,
    /// The share of lost messages, from 0 to 1. `None` if no message was sent.
    pub loss: Option<f64>,
    /// True if a gateway of the first region has no route to the second.
    pub cut: bool,
    /// True if an operator holds the links between the two down, so that messages take another
    /// route.
    pub held: bool,
}

/// The traffic between all regions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Matrix {
    /// The regions with a gateway that answered.
    pub from: Vec<RegionId>,
    /// All regions that are not away.
    pub to: Vec<RegionId>,
    cells: BTreeMap<(RegionId, RegionId), Crossing>,
}

/// Counters that never decrease.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    created: u64,
    lost: u64,
}

type Key = (RegionId, RegionId);

impl Matrix {
    pub(super) fn new(now: &View, before: Option<&View>) -> Self {
        let reports = &now.reports;
        let from: BTreeSet<RegionId> =
            reports.iter().map(|report| report.core.region.clone()).collect();
        let regions = reports.iter().flat_map(|report| &report.core.regions);
        let to: BTreeSet<_> =
            regions.filter(|it| !it.is_away()).map(|it| it.region.clone()).collect();
        let mut cells: BTreeMap<Key, Crossing> = BTreeMap::new();
        for report in reports {
            let earlier = before.and_then(|view| view.same_incarnation(report));
            add(report, earlier, &mut cells);
        }
        Self { from: from.into_iter().collect(), to: to.into_iter().collect(), cells }
    }

    /// Returns true if the links between any two regions are held down.
    pub fn has_held(&self) -> bool {
        self.cells.values().any(|cell| cell.held)
    }

    /// Returns the traffic of each pair of regions that a report lists.
    pub(super) fn cells(&self) -> impl Iterator<Item = (&(RegionId, RegionId), &Crossing)> {
        self.cells.iter()
    }

    /// Returns the traffic from one region to another.
    pub fn cell(&self, from: &RegionId, to: &RegionId) -> Crossing {
        self.cells.get(&(from.clone(), to.clone())).copied().unwrap_or_default()
    }
}

impl Crossing {
    /// Returns one of the values in a readable form, and its meaning.
    pub fn show(&self, metric: Metric) -> (String, Tone) {
        match (self.cut, self.held, metric) {
            (true, ..) => return ("lost".to_owned(), Tone::Problem),
            // Pings still use these links, but messages do not.
            (false, true, Metric::RoundTrip) => return ("held".to_owned(), Tone::Warning),
            (false, true, Metric::Rate | Metric::Loss) => {
                let around = Self { held: false, ..*self };
                return (format!("{}{HELD}", around.show(metric).0), Tone::Warning);
            }
            (false, false, _) => {}
        }
        match metric {
            Metric::Rate => (self.rate.map_or("-".to_owned(), per_second), Tone::Plain),
            Metric::RoundTrip => {
                (self.round_trip.map_or("-".to_owned(), human::round_trip), Tone::Plain)
            }
            Metric::Loss => match self.loss {
                None => ("-".to_owned(), Tone::Plain),
                Some(loss) if loss > 0.0 => (format!("{:.1}%", loss * 100.0), Tone::Warning),
                Some(_) => ("0%".to_owned(), Tone::Good),
            },
        }
    }
}

pub(super) fn per_second(rate: f64) -> String {
    if rate > 0.0 && rate < 10.0 { format!("{rate:.1}/s") } else { format!("{rate:.0}/s") }
}

fn add(report: &Report, earlier: Option<&Report>, cells: &mut BTreeMap<Key, Crossing>) {
    let from = &report.core.region;
    for region in report.core.regions.iter().filter(|region| !region.ours && !region.is_away()) {
        let cell = cells.entry((from.clone(), region.region.clone())).or_default();
        cell.cut |= region.route.is_none();
        let now = counts(report, &region.region);
        if let Some(earlier) = earlier {
            let before = counts(earlier, &region.region);
            let seconds = report.at.saturating_sub(earlier.at).as_secs_f64();
            let created = now.created.saturating_sub(before.created) as f64;
            if seconds > 0.0 {
                *cell.rate.get_or_insert_default() += created / seconds;
            }
            let lost = now.lost.saturating_sub(before.lost) as f64;
            if created > 0.0 {
                cell.loss = Some(cell.loss.unwrap_or_default().max((lost / created).min(1.0)));
            }
        }
    }
    for link in report.core.links.iter().filter(|link| link.state.is_up()) {
        let cell = cells.entry((from.clone(), link.region.clone())).or_default();
        cell.round_trip = [cell.round_trip, link.rtt].into_iter().flatten().min();
        cell.held |= link.held_down;
    }
}

fn counts(report: &Report, to: &RegionId) -> Counts {
    let tallies = report.core.tallies.iter().filter(|view| view.key.to == *to);
    tallies.fold(Counts::default(), |sum, view| Counts {
        created: sum.created.saturating_add(view.tally.created),
        lost: view.tally.dropped.values().chain([&sum.lost, &view.tally.in_doubt]).total(),
    })
}
