//! Random harsh lines: distant, lossy or congested.

use std::{num::NonZeroU64, time::Duration};

use super::{Draw, END, FAULTS, QUIET, unspanned};
use crate::scenario::{
    Between, ExpectSpec, GatewaySpec, LineSpec, LinkSpec, Scenario, Span, StepSpec,
};

/// The time by which the slowest links are up.
const LINKED: Duration = Duration::from_secs(70);
/// The shortest interval between two requests or events of one series. The thinnest line carries
/// this rate.
const EVERY: Duration = Duration::from_secs(1);

impl Draw {
    /// Gives a scenario harsh lines, which stay until its end.
    pub(super) fn harshen(&mut self, scenario: &mut Scenario) {
        // Small windows and short lifetimes would lose messages that the lines can carry.
        scenario.gateway = GatewaySpec { poll: scenario.gateway.poll, ..GatewaySpec::default() };
        scenario.settle = None;
        thin_traffic(scenario);
        // Either one region is behind harsh lines, or a single line is harsh.
        let remote = self.name();
        let mut others: Vec<String> = self.names.clone();
        others.retain(|name| *name != remote);
        if self.chance.happens(0.3) {
            others.truncate(1);
        }
        let line = self.harsh_line();
        let later = self.chance.happens(0.5).then(|| self.chance.between(FAULTS.0, END / 2));
        for other in others {
            let spec = LinkSpec { between: vec![other, remote.clone()], ..line.clone() };
            match later {
                None => scenario.links.push(unspanned(spec)),
                Some(at) => {
                    let step = StepSpec { at: Span(at), shape: Some(spec), ..StepSpec::default() };
                    scenario.step.push(unspanned(step));
                }
            }
        }
    }

    fn harsh_line(&mut self) -> LinkSpec {
        let mut spec = LinkSpec::default();
        match self.chance.below(4) {
            0 => spec.latency = Some(self.distance()),
            1 => (spec.latency, spec.loss) = (Some(self.distance()), Some(self.percent(5))),
            2 => spec.loss = Some(self.percent(10)),
            _ => spec.line = Some(self.congestion()),
        }
        spec
    }

    /// Returns the one-way delay of a line with a round trip of 1 to 3 s.
    fn distance(&mut self) -> Between {
        let min = self.chance.between(Duration::from_millis(500), Duration::from_millis(1400));
        Between { min, max: min + self.chance.between(Duration::ZERO, Duration::from_millis(100)) }
    }

    fn percent(&mut self, max: usize) -> f64 {
        self.chance.within(1..=max) as f64 / 100.0
    }

    /// Returns a line of 2 to 10 Mbit/s, with up to 4 s of queue, which downloads fill.
    fn congestion(&mut self) -> LineSpec {
        let bandwidth = self.chance.within(2..=10) as u64 * 125_000;
        let queue = self.chance.between(Duration::from_millis(500), Duration::from_secs(4));
        LineSpec {
            bandwidth: NonZeroU64::new(bandwidth).expect("at least 2 Mbit/s"),
            queue: Span(queue),
            downloads: u32::try_from(self.chance.within(1..=4)).expect("at most 4"),
        }
    }
}

/// Removes all faults, so that every request must be answered once the links are up.
pub(super) fn remove_faults(scenario: &mut Scenario) {
    scenario.step.clear();
    let complete = Some([Span(LINKED), Span(QUIET)]);
    scenario.expect.push(unspanned(ExpectSpec { complete, ..ExpectSpec::default() }));
}

/// Reduces the traffic to what harsh lines can carry.
pub(super) fn thin_traffic(scenario: &mut Scenario) {
    for traffic in scenario.traffic.iter_mut().flatten() {
        let traffic = traffic.get_mut();
        traffic.every = traffic.every.max(Span(EVERY));
        traffic.count = None;
    }
}
