//! Sites that leave and return while clients search.

use std::time::Duration;

use super::{CALM, Draw, FAULTS, unspanned};
use crate::{
    scenario::{Scenario, Span, StepSpec, TrafficSpec},
    watch::SearchFilter,
};

/// The shortest and the longest absence of a site. The hold of 5 s lies in between.
const ABSENCE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(15));
/// The shortest and the longest time until its next absence.
const PRESENCE: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(20));
/// The shortest and the longest time between searches, so that one is running at most changes.
const EVERY: (Duration, Duration) = (Duration::from_millis(500), Duration::from_millis(1200));
/// The time for which the searches continue, while the last sites return.
const AFTERMATH: Duration = Duration::from_secs(10);
/// The filters with which a search can end early.
const FILTERS: [SearchFilter; 2] = [SearchFilter::All, SearchFilter::Agent];

impl Draw {
    /// Lets the sites of the hub leave and return, in each possible way, during frequent searches from the
    /// hub and from another data centre. Those can end early, because all regions have lists and are current.
    pub(super) fn open_and_close_shops(&mut self, scenario: &mut Scenario) {
        self.list_all_nodes(scenario);
        // Floods of other requests would delay the searches, and take most of the simulation's time.
        let is_light = |it: &TrafficSpec| it.search.is_some() || it.start == Some(Span(CALM));
        scenario.traffic.get_or_insert_default().retain(|traffic| is_light(traffic.get_ref()));
        for spec in scenario.regions.values_mut() {
            spec.get_mut().release = None;
        }
        let mut regions =
            scenario.regions.iter().map(|(name, spec)| (name.clone(), spec.get_ref()));
        let Some((hub, _)) = regions.find(|(_, spec)| !spec.spokes.is_empty()) else { return };
        let (sites, mut centres): (Vec<_>, Vec<_>) =
            self.names.iter().cloned().partition(|name| name.starts_with('s'));
        centres.retain(|name| *name != hub);
        let other = self.chance.pick(&centres).cloned();
        for from in [hub.clone()].into_iter().chain(other) {
            let searches = TrafficSpec {
                from,
                search: self.chance.pick(&FILTERS).copied(),
                strict: self.chance.happens(0.5),
                every: Span(self.chance.between(EVERY.0, EVERY.1)),
                start: Some(Span(FAULTS.0)),
                until: Some(Span(FAULTS.1 + AFTERMATH)),
                ..TrafficSpec::default()
            };
            scenario.traffic.get_or_insert_default().push(unspanned(searches));
        }
        for site in sites {
            let mut at = FAULTS.0 + self.chance.between(Duration::ZERO, PRESENCE.1);
            while at + ABSENCE.1 < FAULTS.1 {
                let lasts = self.chance.between(ABSENCE.0, ABSENCE.1);
                let step =
                    StepSpec { at: Span(at), lasts: Some(Span(lasts)), ..StepSpec::default() };
                scenario.step.push(unspanned(self.absence(&site, &hub, step)));
                at += lasts + self.chance.between(PRESENCE.0, PRESENCE.1);
            }
        }
    }

    fn absence(&mut self, site: &str, hub: &str, step: StepSpec) -> StepSpec {
        let alone = Some(vec![site.to_owned()]);
        match self.chance.below(5) {
            0 => StepSpec { drain: alone, ..step },
            1 => StepSpec { kill: alone, ..step },
            2 => StepSpec { power_off: alone, ..step },
            3 => StepSpec { isolate: alone, ..step },
            _ => StepSpec { black_hole: Some(vec![hub.to_owned(), site.to_owned()]), ..step },
        }
    }
}
