//! Random searches with the client's verdict, and the kind of fabric that the README sets up.

use std::time::Duration;

use toml::Spanned;

use super::{Draw, FAULTS, LIVE, QUIET, unspanned};
use crate::{
    scenario::{ExpectSpec, Scenario, Span, StepSpec, TrafficSpec},
    watch::SearchFilter,
};

const FILTERS: [SearchFilter; 3] = [SearchFilter::All, SearchFilter::Agent, SearchFilter::Pattern];
/// The number of regions whose clients search. The same one may be drawn again.
const SEARCHERS: usize = 2;
/// The end of the searches that accompany the faults.
const AFTER_FAULTS: Duration = Duration::from_secs(90);
/// The collective that only some regions have.
const SECOND_COLLECTIVE: &str = "staging";
/// The time for which a client that reconnects gets no messages.
const RECONNECT: Duration = Duration::from_secs(1);
const AWAY: Duration = Duration::from_secs(3 * 86_400);

impl Draw {
    /// Adds clients that search during the faults, and again when the world is calm.
    pub(super) fn searches(&mut self, scenario: &mut Scenario) {
        for searcher in 0..SEARCHERS {
            let from = self.name();
            let spec = scenario.regions.get(&from).map(Spanned::get_ref);
            let second = spec.and_then(|spec| spec.collectives.first()).cloned();
            let early = TrafficSpec {
                from,
                search: self.chance.pick(&FILTERS).copied(),
                strict: searcher > 0,
                collective: second.filter(|_| self.chance.happens(0.4)),
                every: Span(self.chance.between(Duration::from_secs(2), Duration::from_secs(4))),
                until: Some(Span(AFTER_FAULTS)),
                ..TrafficSpec::default()
            };
            let late =
                TrafficSpec { start: Some(Span(LIVE)), until: Some(Span(QUIET)), ..early.clone() };
            scenario.traffic.get_or_insert_default().extend([early, late].map(unspanned));
        }
        let calm = Some([Span(LIVE), Span(QUIET)]);
        scenario.expect.push(unspanned(ExpectSpec { calm, ..ExpectSpec::default() }));
    }

    /// Lets the data centres name each other, and sites be away. Most of these scenarios have a CA in
    /// each region, and some regions have a second collective.
    pub(super) fn named_fabric(&mut self, scenario: &mut Scenario) {
        let all: Vec<String> = scenario.regions.keys().cloned().collect();
        let has_own_cas = self.chance.happens(0.7);
        for (name, spec) in &mut scenario.regions {
            let spec = spec.get_mut();
            spec.named = true;
            spec.away = (!spec.spokes.is_empty()).then_some(Span(AWAY));
            if self.chance.happens(0.6) {
                spec.collectives.extend(SECOND_COLLECTIVE.parse());
            }
            if has_own_cas {
                // The nodes drop the requests of a region that the operator has left out.
                let trusted = all.iter().filter(|other| *other != name && self.chance.happens(0.9));
                spec.vouches = Some(trusted.cloned().collect());
            }
        }
    }

    /// Adds a fault of a whole region: its links are refused from the start, it stops in order, it
    /// loses its power, its clients reconnect, or it is off while another region is rebuilt.
    pub(super) fn fault_of_region(&mut self, scenario: &mut Scenario) {
        let region = Some(vec![self.name()]);
        let lasts = Duration::from_secs(20);
        let at = self.chance.between(FAULTS.0, FAULTS.1 - lasts);
        let step = StepSpec { at: Span(at), lasts: Some(Span(lasts)), ..StepSpec::default() };
        let steps = match self.chance.below(5) {
            0 => vec![StepSpec { isolate: region, lasts: Some(Span(at)), ..StepSpec::default() }],
            1 => vec![StepSpec { drain: region, ..step }],
            2 => vec![StepSpec { power_off: region, ..step }],
            3 => vec![StepSpec { slow_client: region, lasts: Some(Span(RECONNECT)), ..step }],
            _ => {
                let rebuilt = StepSpec {
                    at: Span(at + Duration::from_secs(1)),
                    lasts: Some(Span(Duration::from_secs(1))),
                    restore: Some(vec![self.name()]),
                    ..StepSpec::default()
                };
                vec![StepSpec { kill: region, ..step }, rebuilt]
            }
        };
        scenario.step.extend(steps.into_iter().map(unspanned));
    }
}
