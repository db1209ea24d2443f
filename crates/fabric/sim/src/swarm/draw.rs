//! The generator of random scenarios.

mod churn;
mod faults;
mod halts;
mod hints;
mod lines;
mod list;
mod rules;
mod searches;
mod shops;
mod spokes;
mod traffic;

use std::{collections::BTreeMap, time::Duration};

use toml::Spanned;

use super::{Features, Searches, Shape};
use crate::{
    chance::{Chance, Concern},
    scenario::{
        Between, ExpectSpec, GatewaySpec, LinkSpec, PlaceSpec, RegionSpec, Scenario, Span, StepSpec,
    },
};

/// The earliest start and the latest end of faults.
const FAULTS: (Duration, Duration) = (Duration::from_secs(20), Duration::from_secs(70));
/// The time at which clients reduce their requests to a rate that the smallest windows can handle.
const CALM: Duration = Duration::from_secs(110);
/// The time at which all regions must reach each other, while clients continue to send requests.
/// The time since the last fault is enough to give up gateways and find them again, and
/// for damped links to return.
const LIVE: Duration = Duration::from_secs(150);
/// The end of client traffic. All requests between `LIVE` and this time must be answered.
const QUIET: Duration = Duration::from_secs(157);
const END: Duration = Duration::from_secs(160);
/// The maximum time of a frame in the fabric. It is shorter than the default, so that the
/// simulation comes to rest sooner.
const LIFETIME: Duration = Duration::from_secs(10);
const SETTLE: Duration = Duration::from_secs(30);
/// The maximum size of a frame in scenarios with small windows. It is a little more than the size
/// of a request or answer.
const FRAME_BYTES: u64 = 4000;
const FAULTS_MAX: usize = 6;
/// The number of successive seeds of which one has harsh lines.
const HARSH_EVERY: u64 = 5;
/// The number of successive seeds of which one has misleading hints.
const MISLEADING_EVERY: u64 = 4;
/// The number of successive seeds of which one has clocks that are far off.
const CLOCKS_EVERY: u64 = 8;
/// The number of successive seeds of which one declares the service remote where no node offers it.
const REMOTE_EVERY: u64 = 2;
/// The number of servers that restart, one after the other.
const SERVER_RESTARTS: u32 = 10;
/// The time from one restart to the next.
const SERVER_RESTART: Duration = Duration::from_secs(2);
/// The service that the nodes of some regions offer.
const SERVICE: &str = "registry";

pub(super) fn scenario(seed: u64, shape: &Shape, features: Features) -> Scenario {
    let mut chance = Chance::new(seed, Concern::Plan);
    let gateways = chance.within(shape.gateways.clone());
    let count = (gateways / 2).clamp(2, 10);
    let names: Vec<String> = (1..=count).map(|number| format!("r{number}")).collect();
    let mut draw = Draw { chance, names, regions: BTreeMap::new() };
    draw.regions = draw.regions(gateways);
    let mut links = draw.links();
    let mut traffic = draw.traffic();
    let mut gateway = draw.gateway_spec();
    let faults = draw.chance.within(1..=FAULTS_MAX);
    let mut step: Vec<StepSpec> = (0..faults).map(|_| draw.fault()).collect();
    step.extend(draw.rules());
    step.extend(draw.moves());
    draw.slow_brokers(&mut gateway);
    let (far, apart) = draw.distant_siblings();
    links.extend(far);
    step.extend(apart);
    draw.older_gateways();
    step.extend(draw.server_restarts());
    traffic.extend(draw.events());
    let places = draw.observers();
    let regions = draw.regions.clone();
    let mut scenario = Scenario {
        places,
        about: format!("Generated from seed {seed}."),
        seeds: vec![seed],
        run_for: Span(END),
        settle: Some(Span(SETTLE)),
        broker_ping: None,
        links,
        gateway,
        traffic: Some(traffic),
        step: step.into_iter().map(unspanned).collect(),
        expect: expect(&draw.names),
        regions: regions.into_iter().map(|(name, spec)| (name, unspanned(spec))).collect(),
    };
    let mut is_faultless = false;
    if seed % HARSH_EVERY == 3 {
        // A list and spokes bring faults of their own.
        is_faultless = draw.chance.happens(0.5) && !features.list && !features.spokes;
        if is_faultless {
            lines::remove_faults(&mut scenario);
        }
        draw.harshen(&mut scenario);
    }
    if seed.is_multiple_of(MISLEADING_EVERY) {
        draw.mislead(&mut scenario);
    }
    if features.list {
        draw.list(&mut scenario);
    }
    if features.spokes {
        draw.add_spokes(&mut scenario);
    }
    if seed % CLOCKS_EVERY == 6 && seed % HARSH_EVERY != 3 {
        scenario.step.extend(draw.corrected_clocks().into_iter().map(unspanned));
    }
    if features.halts {
        draw.halts(&mut scenario);
        if !is_faultless {
            draw.faults_of_halts(&mut scenario);
        }
    }
    // A list and spokes have added clients.
    if seed % HARSH_EVERY == 3 && (features.list || features.spokes) {
        lines::thin_traffic(&mut scenario);
    }
    if seed % REMOTE_EVERY == 1 {
        let specs = scenario.regions.values_mut().map(toml::Spanned::get_mut);
        for spec in specs.filter(|spec| spec.services.is_empty() && spec.release.is_none()) {
            spec.remote.extend(SERVICE.parse());
        }
    }
    if matches!(features.searches, Searches::Named | Searches::Shops) {
        draw.named_fabric(&mut scenario);
    }
    if features.searches != Searches::None {
        draw.searches(&mut scenario);
        if !is_faultless && draw.chance.happens(0.5) {
            draw.fault_of_region(&mut scenario);
        }
        draw.vary_lists(&mut scenario);
        if draw.chance.happens(0.5) {
            draw.list_all_nodes(&mut scenario);
            if !is_faultless {
                draw.churn(&mut scenario);
            }
        }
    }
    if features.searches == Searches::Shops {
        draw.open_and_close_shops(&mut scenario);
    }
    // Steps choose their nodes without regard to the size of the region.
    scenario.remove_unknown_nodes();
    scenario
}

/// Returns the expected results: after the last fault, all regions reach each other, also by name,
/// and all requests are answered.
fn expect(names: &[String]) -> Vec<Spanned<ExpectSpec>> {
    let reachable = ExpectSpec {
        by: Some(Span(LIVE)),
        reachable: Some(names.to_vec()),
        by_name: true,
        ..ExpectSpec::default()
    };
    let complete =
        ExpectSpec { complete: Some([Span(LIVE), Span(QUIET)]), ..ExpectSpec::default() };
    vec![unspanned(reachable), unspanned(complete)]
}

struct Draw {
    chance: Chance,
    /// The regions among which faults, orders and requests choose.
    names: Vec<String>,
    /// All regions so far, as they were when they were added to the scenario.
    regions: BTreeMap<String, RegionSpec>,
}

impl Draw {
    fn regions(&mut self, gateways: usize) -> BTreeMap<String, RegionSpec> {
        let mut left = gateways;
        let mut regions = BTreeMap::new();
        for (index, name) in self.names.iter().enumerate() {
            let share = left.div_ceil(self.names.len() - index).max(1);
            left = left.saturating_sub(share);
            let spec = RegionSpec {
                nodes: Some(self.chance.within(1..=4)),
                gateways: Some(share),
                transit: self.chance.happens(0.2).then_some(false),
                monitored: self.chance.happens(0.4).then_some(false),
                services: self
                    .chance
                    .happens(0.4)
                    .then(|| SERVICE.to_owned())
                    .into_iter()
                    .collect(),
                ..RegionSpec::default()
            };
            regions.insert(name.clone(), spec);
        }
        regions
    }

    fn add_region(&mut self, scenario: &mut Scenario, name: &str, spec: RegionSpec) {
        scenario.regions.insert(name.to_owned(), unspanned(spec.clone()));
        self.regions.insert(name.to_owned(), spec);
    }

    /// Returns the settings of the gateways. Half of the scenarios have small windows and queues,
    /// and 60 % have hints.
    fn gateway_spec(&mut self) -> GatewaySpec {
        let narrow = self.chance.happens(0.5);
        let (soon, late) = (Duration::from_secs(8), Duration::from_secs(25));
        GatewaySpec {
            poll: self.chance.happens(0.6).then(|| Span(self.chance.between(soon, late))),
            lifetime: Some(Span(LIFETIME)),
            frame_bytes: narrow.then_some(FRAME_BYTES),
            window_bytes: narrow.then_some(FRAME_BYTES * 2),
            queue_bytes: narrow.then_some(FRAME_BYTES * 20),
            ..GatewaySpec::default()
        }
    }

    /// Makes brokers slow in half of the scenarios with small windows, and limits the unconfirmed
    /// messages. Gateways then grant less credit, so their peers have to wait.
    fn slow_brokers(&mut self, gateway: &mut GatewaySpec) {
        if gateway.window_bytes.is_none() || self.chance.happens(0.5) {
            return;
        }
        gateway.publish_bytes = Some(FRAME_BYTES);
        for spec in self.regions.values_mut() {
            let min = self.chance.between(Duration::from_millis(1), Duration::from_millis(20));
            spec.broker = Some(Between { min, max: min * 2 });
        }
    }

    /// Lets one region advertise an old version, in a quarter of the scenarios. That changes nothing
    /// else, but without this draw each seed would give another scenario.
    fn older_gateways(&mut self) {
        if self.chance.happens(0.25) {
            let name = self.name();
            self.regions.entry(name).or_default().release = Some(antiphon_core::Release::V0_6);
        }
    }

    /// Moves the gateways of one region from server to server of its broker's cluster, in a third of
    /// the scenarios.
    fn server_restarts(&mut self) -> Vec<StepSpec> {
        if self.chance.happens(0.67) {
            return Vec::new();
        }
        let region = self.name();
        let first = self.chance.between(FAULTS.0, FAULTS.1 - SERVER_RESTART * SERVER_RESTARTS);
        let at = (0..SERVER_RESTARTS).map(|number| Span(first + SERVER_RESTART * number));
        let lame_duck = Some(vec![region]);
        at.map(|at| StepSpec { at, lame_duck: lame_duck.clone(), ..StepSpec::default() }).collect()
    }

    /// Adds gateways that only observe, in half of the scenarios: one beside the gateways of a region,
    /// or some in a region of their own.
    fn observers(&mut self) -> BTreeMap<String, Spanned<PlaceSpec>> {
        if self.chance.happens(0.25) {
            let gateways = Some(self.chance.within(1..=2));
            let (nodes, observe) = (Some(0), Some(true));
            let spec = RegionSpec { nodes, gateways, observe, ..RegionSpec::default() };
            self.regions.insert("trial".to_owned(), spec);
        }
        if self.chance.happens(0.67) {
            return BTreeMap::new();
        }
        let (region, observe) = (self.name(), Some(true));
        let place = PlaceSpec { region, observe, gateway: None, seeds: Vec::new(), running: None };
        [("observer".to_owned(), unspanned(place))].into()
    }

    fn links(&mut self) -> Vec<Spanned<LinkSpec>> {
        let mut links = Vec::new();
        for (index, a) in self.names.clone().iter().enumerate() {
            for b in self.names.clone().iter().skip(index + 1) {
                let min = self.chance.between(Duration::from_millis(1), Duration::from_millis(150));
                let max = min + self.chance.between(Duration::ZERO, Duration::from_millis(50));
                let loss = self.chance.happens(0.3).then_some(0.01);
                let duplicate = self.chance.happens(0.2).then_some(0.05);
                let latency = Some(Between { min, max });
                let between = vec![a.clone(), b.clone()];
                let spec = LinkSpec { between, latency, loss, duplicate, ..LinkSpec::default() };
                links.push(unspanned(spec));
            }
        }
        links
    }

    /// Moves gateways of two regions far away from their siblings, in some scenarios, and prevents
    /// a link between two of them. The shortest path between siblings then leads through the other
    /// region.
    fn distant_siblings(&mut self) -> (Vec<Spanned<LinkSpec>>, Option<StepSpec>) {
        let wide = |spec: &RegionSpec| spec.gateways.is_some_and(|count| count > 1);
        let regions: Vec<_> = self.regions.iter().filter(|(_, spec)| wide(spec)).collect();
        let names = regions.into_iter().map(|(name, _)| name.clone()).collect::<Vec<_>>();
        let [one, two, ..] = names.as_slice() else { return (Vec::new(), None) };
        if self.chance.happens(0.7) {
            return (Vec::new(), None);
        }
        let far = [one, two].map(|region| {
            let min = self.chance.between(Duration::from_millis(100), Duration::from_millis(300));
            let latency = Some(Between { min, max: min });
            let between = vec![format!("{region}-1"), format!("{region}-2")];
            unspanned(LinkSpec { between, latency, ..LinkSpec::default() })
        });
        let apart = Some(vec![format!("{one}-1"), format!("{two}-2")]);
        (far.into(), Some(StepSpec { partition: apart, ..StepSpec::default() }))
    }

    fn name(&mut self) -> String {
        self.chance.pick(&self.names).cloned().unwrap_or_default()
    }

    fn gateway(&mut self) -> Vec<String> {
        let region = self.name();
        let count = self.regions.get(&region).and_then(|spec| spec.gateways).unwrap_or(1);
        vec![format!("{region}-{}", self.chance.within(1..=count))]
    }

    /// Returns the name of a region or of a gateway.
    fn either(&mut self) -> String {
        let gateway = self.gateway().concat();
        if self.chance.happens(0.5) { gateway } else { self.name() }
    }

    /// Returns the names of two different regions or gateways.
    fn pair(&mut self) -> Vec<String> {
        let first = self.either();
        loop {
            let second = self.either();
            if second != first {
                return vec![first, second];
            }
        }
    }
}

fn unspanned<T>(value: T) -> Spanned<T> {
    Spanned::new(0..0, value)
}
