//! Nodes that come, go, gain an agent and are slow while clients search.

use std::time::Duration;

use super::{Draw, FAULTS, unspanned};
use crate::scenario::{Scenario, Span, StepSpec};

/// The number of nodes that change. The same one may be drawn again.
const NODES: usize = 3;
/// The shortest and the longest time of one change.
const LASTS: (Duration, Duration) = (Duration::from_millis(300), Duration::from_secs(8));

impl Draw {
    /// Gives all regions lists of their nodes, without which no search ends early.
    pub(super) fn list_all_nodes(&mut self, scenario: &mut Scenario) {
        let poll = self.chance.between(Duration::from_secs(8), Duration::from_secs(25));
        scenario.gateway.poll.get_or_insert(Span(poll));
        for spec in scenario.regions.values_mut() {
            spec.get_mut().monitored = None;
        }
    }

    /// Makes some nodes slow. Each is away a few times, or lacks the agent, so that lists lag behind it.
    pub(super) fn churn(&mut self, scenario: &mut Scenario) {
        for _ in 0..NODES {
            let node = Some(vec![format!("n1.{}.example.net", self.name())]);
            let whole_time = Some(Span(FAULTS.1 - FAULTS.0));
            let slow = StepSpec {
                at: Span(FAULTS.0),
                lasts: whole_time,
                slow_nodes: node.clone(),
                ..StepSpec::default()
            };
            scenario.step.push(unspanned(slow));
            let mut at = FAULTS.0 + self.chance.between(LASTS.0, LASTS.1);
            while at + LASTS.1 < FAULTS.1 {
                let lasts = self.chance.between(LASTS.0, LASTS.1);
                let step =
                    StepSpec { at: Span(at), lasts: Some(Span(lasts)), ..StepSpec::default() };
                scenario.step.push(unspanned(match self.chance.below(3) {
                    0 => StepSpec { disconnect: node.clone(), ..step },
                    1 => StepSpec { stop_nodes: node.clone(), ..step },
                    _ => StepSpec { without_agent: node.clone(), ..step },
                }));
                at += lasts + self.chance.between(LASTS.1 / 2, LASTS.1 * 2);
            }
        }
    }
}
