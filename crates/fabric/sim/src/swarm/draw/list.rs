//! Random changes of the signed list of regions.

use std::time::Duration;

use super::{CALM, Draw, FAULTS, unspanned};
use crate::scenario::{ListSpec, RegionSpec, Scenario, Span, StepSpec, TrafficSpec};

/// A region that is not listed at first.
const NEW: &str = "new";
/// A region that is removed, and may return.
pub(super) const OLD: &str = "old";
/// A region that forges entries, and ignores removals.
const THIEF: &str = "thief";

impl Draw {
    /// Gives a scenario a list, and three more regions that operators change while the faults last.
    pub(super) fn list(&mut self, scenario: &mut Scenario) {
        for (name, gateways) in [(NEW, 1), (OLD, 2), (THIEF, 1)] {
            let spec = RegionSpec {
                nodes: Some(1),
                gateways: Some(gateways),
                listed: Some(name != NEW),
                forges: name == THIEF,
                ..RegionSpec::default()
            };
            self.add_region(scenario, name, spec);
            let (every, until) = (Span(Duration::from_secs(1)), Some(Span(CALM)));
            let traffic = TrafficSpec { from: name.to_owned(), every, until, ..Default::default() };
            scenario.traffic.get_or_insert_default().push(unspanned(traffic));
        }
        let some = |name: &str| Some(name.to_owned());
        let mut changes = vec![
            ListSpec { add: some(NEW), ..ListSpec::default() },
            ListSpec { remove: some(OLD), ..ListSpec::default() },
        ];
        let optional = [
            ListSpec { add: some(OLD), ..ListSpec::default() },
            ListSpec { update: some(OLD), ..ListSpec::default() },
            ListSpec { update: some(NEW), ..ListSpec::default() },
            ListSpec { remove: some(THIEF), ..ListSpec::default() },
            ListSpec { revoke: some("old-2"), ..ListSpec::default() },
        ];
        for change in optional.iter().chain(&optional) {
            changes.extend(self.chance.happens(0.4).then(|| change.clone()));
        }
        for change in changes {
            let at = Span(self.chance.between(FAULTS.0, FAULTS.1));
            let list = Some(ListSpec { by: self.name(), ..change });
            scenario.step.push(unspanned(StepSpec { at, list, ..StepSpec::default() }));
        }
        for step in [self.isolation(), self.restart(scenario)] {
            scenario.step.push(unspanned(step));
        }
        for expected in &mut scenario.expect {
            let expected = expected.get_mut();
            if expected.complete.is_some() {
                expected.of = Some(self.names.clone());
            }
        }
    }

    /// Returns a step that cuts a region or a gateway off, so that it misses changes.
    fn isolation(&mut self) -> StepSpec {
        let lasts = self.chance.between(Duration::from_secs(5), Duration::from_secs(25));
        let at = Span(self.chance.between(FAULTS.0, FAULTS.1 - lasts));
        let isolate = Some(vec![self.either()]);
        StepSpec { at, lasts: Some(Span(lasts)), isolate, ..StepSpec::default() }
    }

    /// Returns a step that kills all gateways, or those of one region.
    fn restart(&mut self, scenario: &Scenario) -> StepSpec {
        let lasts = Duration::from_secs(3);
        let at = Span(self.chance.between(FAULTS.0, FAULTS.1 - lasts));
        let all = scenario.regions.keys().cloned().collect();
        let kill = Some(if self.chance.happens(0.5) { all } else { vec![self.name()] });
        StepSpec { at, lasts: Some(Span(lasts)), kill, ..StepSpec::default() }
    }
}
