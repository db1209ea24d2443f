//! Random halts and lifts, and gateways that start with old files or none.

use std::time::Duration;

use antiphon_core::policy::Halts;

use super::{Draw, FAULTS, list::OLD, unspanned};
use crate::{
    message::CALLER,
    process::Skew,
    scenario::{Offset, OrderSpec, PolicySpec, RegionSpec, Scenario, SkewSpec, Span, StepSpec},
};

/// A region that gives a halt, and is then lost for good.
const LOST: &str = "lost";
/// The time at which the operators of all gateways lift the halt that stops the clients.
const RESUMED: Duration = Duration::from_secs(100);
/// The time at which the certificates expire that were renewed.
const EXPIRED: Duration = Duration::from_secs(85);

impl Draw {
    /// Adds halts of several callers. One of them sends the requests of the scenario.
    pub(super) fn halts(&mut self, scenario: &mut Scenario) {
        let mut steps = Vec::new();
        for _ in 0..self.chance.within(4..=10) {
            let caller = format!("choria=c{}", self.chance.within(0..=1));
            let (at, by) = (self.moment(), self.either());
            let short = self.chance.between(Duration::from_secs(1), Duration::from_secs(10));
            steps.push(match self.chance.below(3) {
                0 => halt(at, by, &caller, None),
                1 => halt(at, by, &caller, Some(short)),
                _ => resume(at, by, &caller),
            });
        }
        if scenario.regions.contains_key(OLD) {
            steps.extend(self.orders_of_removed_region());
        }
        if self.chance.happens(0.5) {
            // Halted clients get no answers until their halt is lifted everywhere.
            for [from, _] in scenario.expect.iter_mut().flat_map(|it| &mut it.get_mut().complete) {
                *from = (*from).max(Span(RESUMED + Duration::from_secs(20)));
            }
            steps.push(halt(self.moment(), self.either(), CALLER, None));
            let regions = scenario.regions.iter();
            let gateways = regions.flat_map(|(name, spec)| {
                (1..=spec.get_ref().gateways.unwrap_or(1))
                    .map(move |number| format!("{name}-{number}"))
            });
            steps.extend(gateways.map(|by| resume(RESUMED, by, CALLER)));
        } else {
            // With such policies, one lost lift would leave the clients halted for good.
            steps.extend(self.policies_for_halts());
        }
        scenario.step.extend(steps.into_iter().map(unspanned));
    }

    /// Adds what makes gateways miss or lose orders: lost regions and files, wrong clocks, and
    /// certificates that expire.
    pub(super) fn faults_of_halts(&mut self, scenario: &mut Scenario) {
        let mut steps = self.renewals();
        if scenario.regions.values().all(|spec| spec.get_ref().spokes.is_empty()) {
            let spec = RegionSpec { nodes: Some(0), gateways: Some(1), ..RegionSpec::default() };
            self.add_region(scenario, LOST, spec);
            steps.push(halt(FAULTS.0 - Duration::from_secs(2), LOST.to_owned(), "choria=c0", None));
            let power_off = Some(vec![LOST.to_owned()]);
            steps.push(StepSpec { at: Span(self.moment()), power_off, ..StepSpec::default() });
        }
        for _ in 0..self.chance.within(1..=3) {
            steps.extend(self.old_files());
        }
        steps.extend(self.halt_with_wrong_clock());
        scenario.step.extend(steps.into_iter().map(unspanned));
    }

    /// Returns a halt and a lift, of which the region that the list removes gives one. The removal ends
    /// its halt, or brings back the one that it has lifted.
    fn orders_of_removed_region(&mut self) -> [StepSpec; 2] {
        let mut by = [OLD.to_owned(), self.either()];
        if self.chance.happens(0.5) {
            by.reverse();
        }
        let [halting, lifting] = by;
        let lifted = self.moment();
        let halted = self.chance.between(FAULTS.0 / 2, lifted);
        [halt(halted, halting, "choria=c2", None), resume(lifted, lifting, "choria=c2")]
    }

    /// Returns policies for half of the regions, which follow only some others, or keep halts separate.
    fn policies_for_halts(&mut self) -> Vec<StepSpec> {
        let mut steps = Vec::new();
        for region in self.names.clone() {
            if self.chance.happens(0.5) {
                continue;
            }
            let mut followed = self.names.clone();
            followed.retain(|_| self.chance.happens(0.5));
            let policy = PolicySpec {
                of: vec![region],
                follow_halts: self.chance.happens(0.7).then_some(followed),
                halts: if self.chance.happens(0.4) { Halts::Separate } else { Halts::Shared },
                ..PolicySpec::default()
            };
            steps.push(StepSpec {
                at: Span(FAULTS.0 / 2),
                policy: Some(policy),
                ..StepSpec::default()
            });
        }
        steps
    }

    /// Returns a renewal of the certificates, in half of the scenarios. When the old ones have expired,
    /// a gateway starts with old files or none.
    fn renewals(&mut self) -> Vec<StepSpec> {
        if self.chance.happens(0.5) {
            return Vec::new();
        }
        let renew = Some(self.regions.keys().cloned().collect());
        let at = self.chance.between(FAULTS.1, FAULTS.1 + Duration::from_secs(10));
        let restore = Some(self.gateway());
        vec![
            StepSpec {
                at: Span(at),
                lasts: Some(Span(EXPIRED - at)),
                renew,
                ..StepSpec::default()
            },
            StepSpec {
                at: Span(EXPIRED),
                lasts: Some(Span(Duration::from_secs(1))),
                restore,
                ..StepSpec::default()
            },
        ]
    }

    fn moment(&mut self) -> Duration {
        self.chance.between(FAULTS.0, FAULTS.1 - Duration::from_secs(5))
    }

    /// Returns a restart with an earlier copy of the files, or without any.
    fn old_files(&mut self) -> Vec<StepSpec> {
        let (of, at) = (Some(vec![self.either()]), self.moment());
        let earlier = Span(self.chance.between(FAULTS.0, at));
        let backup = StepSpec { at: earlier, back_up: of.clone(), ..StepSpec::default() };
        let lasts = Some(Span(self.chance.between(Duration::ZERO, Duration::from_secs(5))));
        let restore = StepSpec { at: Span(at), lasts, restore: of, ..StepSpec::default() };
        self.chance.happens(0.6).then_some(backup).into_iter().chain([restore]).collect()
    }

    /// Returns a halt by a gateway that has started with a clock that is hours ahead or behind.
    fn halt_with_wrong_clock(&mut self) -> Vec<StepSpec> {
        if self.chance.happens(0.5) {
            return Vec::new();
        }
        let (of, at, second) = (self.gateway(), self.moment(), Duration::from_secs(1));
        let off = self.chance.between(Duration::from_secs(3600), Duration::from_secs(23 * 3600));
        let by =
            Offset(if self.chance.happens(0.7) { Skew::Ahead(off) } else { Skew::Behind(off) });
        let skew = Some(SkewSpec { of: of.clone(), by, restart: true });
        vec![
            StepSpec { at: Span(at), lasts: Some(Span(second * 5)), skew, ..StepSpec::default() },
            halt(at + second * 3, of.concat(), "choria=c1", None),
        ]
    }
}

fn order(by: String, caller: &str) -> OrderSpec {
    OrderSpec { by, caller: Some(caller.to_owned()), ..OrderSpec::default() }
}

/// Returns a halt. Without a duration, it lasts until it is lifted.
fn halt(at: Duration, by: String, caller: &str, lasts: Option<Duration>) -> StepSpec {
    let halt = Some(OrderSpec { forever: lasts.is_none(), ..order(by, caller) });
    StepSpec { at: Span(at), lasts: lasts.map(Span), halt, ..StepSpec::default() }
}

fn resume(at: Duration, by: String, caller: &str) -> StepSpec {
    StepSpec { at: Span(at), resume: Some(order(by, caller)), ..StepSpec::default() }
}
