//! Hints that are wrong: filters that collide, and a node that reconnects without an announcement.

use std::time::Duration;

use super::{CALM, Draw, FAULTS, unspanned};
use crate::scenario::{Scenario, Span, StepSpec, TrafficSpec};

/// The time between the node's return and the end of faults, after which answers may be expected.
const MARGIN: Duration = Duration::from_secs(1);

impl Draw {
    /// Gives the gateways of some regions only the monitors of their own servers, and lets some of the
    /// nodes that leave announce that.
    pub(super) fn vary_lists(&mut self, scenario: &mut Scenario) {
        for spec in scenario.regions.values_mut().map(toml::Spanned::get_mut) {
            let is_possible = scenario.gateway.poll.is_some()
                && spec.monitored.is_none()
                && spec.release.is_none()
                && spec.gateways > Some(1);
            spec.own_monitors = (is_possible && self.chance.happens(0.25)).then_some(true);
        }
        for step in scenario.step.iter_mut().map(toml::Spanned::get_mut) {
            if step.disconnect.is_some() && self.chance.happens(0.3) {
                step.stop_nodes = step.disconnect.take();
            }
        }
    }

    /// Gives all regions small filters, and disconnects a node for a while. Clients of another
    /// region keep asking for it.
    pub(super) fn mislead(&mut self, scenario: &mut Scenario) {
        let poll = self.chance.between(Duration::from_secs(8), Duration::from_secs(25));
        scenario.gateway.poll.get_or_insert(Span(poll));
        scenario.gateway.small_filters = true;
        let to = self.name();
        let others: Vec<&String> = self.names.iter().filter(|name| **name != to).collect();
        let from = self.chance.pick(&others).map(|name| (*name).clone()).unwrap_or_default();
        if let Some(region) = scenario.regions.get_mut(&to) {
            region.get_mut().monitored = None;
        }
        // The node is often away for long enough that its region misses it in several readings.
        let at = self.chance.between(FAULTS.0, FAULTS.0 + FAULTS.0 / 2);
        let lasts = self.chance.between(MARGIN, FAULTS.1 - MARGIN - at);
        let (at, lasts) = (Span(at), Some(Span(lasts)));
        let disconnect = Some(vec![format!("n1.{to}.example.net")]);
        scenario.step.push(unspanned(StepSpec { at, lasts, disconnect, ..StepSpec::default() }));
        let (to, every, until) = (Some(to), Span(Duration::from_secs(1)), Some(Span(CALM)));
        let asking = TrafficSpec { from, to, list: true, every, until, ..TrafficSpec::default() };
        scenario.traffic.get_or_insert_default().push(unspanned(asking));
    }
}
