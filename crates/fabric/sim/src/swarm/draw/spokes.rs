//! Random spokes around one of the regions.

use std::time::Duration;

use antiphon_core::{Reach, Release};

use super::{Draw, expect, unspanned};
use crate::scenario::{Between, LinkSpec, RegionSpec, Scenario};

/// The number of faults that may also hit spokes.
const FAULTS: usize = 3;

impl Draw {
    /// Makes a region of a scenario a hub, and adds two or three spokes with their requests and
    /// faults.
    pub(super) fn add_spokes(&mut self, scenario: &mut Scenario) {
        let hub = self.name();
        let spec = scenario.regions.get_mut(&hub).map(toml::Spanned::get_mut);
        let Some(spec) = spec else { return };
        spec.spokes = "s*".parse().into_iter().collect();
        spec.transit = None;
        let centres = std::mem::replace(&mut self.names, vec![hub.clone()]);
        for number in 1..=self.chance.within(2..=3) {
            let (name, spec) = (format!("s{number}"), self.spoke(&hub));
            let min = self.chance.between(Duration::from_millis(1), Duration::from_millis(150));
            let latency = Some(Between { min, max: min + min / 4 });
            let between = vec![hub.clone(), name.clone()];
            scenario.links.push(unspanned(LinkSpec { between, latency, ..LinkSpec::default() }));
            self.add_region(scenario, &name, spec);
            self.names.push(name);
        }
        let traffic = self.traffic().into_iter().take(2);
        scenario.traffic.get_or_insert_default().extend(traffic);
        scenario.step.extend((0..FAULTS).map(|_| unspanned(self.fault())));
        scenario.expect.extend(expect(&self.names).into_iter().take(1));
        self.names.extend(centres.into_iter().filter(|name| *name != hub));
    }

    /// Returns a spoke. Most of them have links only with the hub.
    fn spoke(&mut self, hub: &str) -> RegionSpec {
        let is_earlier = self.chance.happens(0.15);
        let is_closed = self.chance.happens(0.6);
        RegionSpec {
            nodes: Some(self.chance.within(1..=2)),
            gateways: Some(self.chance.within(1..=2)),
            peers: is_closed.then(|| vec![hub.to_owned()]),
            reach: if is_closed { Reach::Siblings } else { Reach::All },
            site: is_closed && !is_earlier,
            release: is_earlier.then_some(Release::V0_6),
            ..RegionSpec::default()
        }
    }
}
