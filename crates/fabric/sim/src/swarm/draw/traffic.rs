//! Random requests of clients.

use std::time::Duration;

use antiphon_wire::EventKind;
use toml::Spanned;

use super::{CALM, Draw, QUIET, SERVICE, unspanned};
use crate::scenario::{Span, TrafficSpec};

/// The minimum interval between two requests of one series after `CALM`. With four answers for each
/// request, even the smallest window can handle this rate over the longest path.
const CALM_EVERY: Duration = Duration::from_secs(2);

impl Draw {
    /// Returns series of requests. Each starts at any rate, and continues at a rate that the
    /// windows can handle.
    pub(super) fn traffic(&mut self) -> Vec<Spanned<TrafficSpec>> {
        let count = self.chance.within(1..=4);
        (0..count).flat_map(|_| self.stream()).map(unspanned).collect()
    }

    /// Lets all regions exchange events of their nodes, in a third of the scenarios. Returns the
    /// events of one region.
    pub(super) fn events(&mut self) -> Option<Spanned<TrafficSpec>> {
        if self.chance.happens(0.67) {
            return None;
        }
        for region in self.regions.values_mut() {
            region.sends = [EventKind::Lifecycle].into();
            region.receives = region.sends.clone();
        }
        let every = self.chance.between(Duration::from_millis(100), Duration::from_secs(2));
        let (from, every, until) = (self.name(), Span(every), Some(Span(QUIET)));
        Some(unspanned(TrafficSpec { from, events: true, every, until, ..TrafficSpec::default() }))
    }

    fn stream(&mut self) -> [TrafficSpec; 2] {
        let pause = Duration::from_millis(100);
        let mut eager = TrafficSpec {
            from: self.name(),
            every: Span(self.chance.between(pause, pause * 20)),
            count: Some(if self.chance.happens(0.3) { 10 } else { 1 }),
            until: Some(Span(CALM)),
            ..TrafficSpec::default()
        };
        match self.chance.below(8) {
            0..=2 => {}
            3 => eager.service = Some(SERVICE.to_owned()),
            4 => eager.to = Some(self.name()),
            5 => (eager.to, eager.federated) = (Some(self.name()), true),
            _ => (eager.to, eager.list) = (Some(self.name()), true),
        }
        let calm = TrafficSpec {
            every: Span(eager.every.0.max(CALM_EVERY)),
            count: None,
            start: Some(Span(CALM)),
            until: Some(Span(QUIET)),
            ..eager.clone()
        };
        [eager, calm]
    }
}
