//! The topology of a scenario as a map.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_sim::{LinkSpec, RegionSpec, Scenario, StepSpec};

use crate::{
    drawing::{
        Mark,
        map::{Gateway, Line, Map, Region},
    },
    output::human,
};

/// Returns the map. It has a line between two regions if one of them dials the other, and marks
/// everything that has a fault.
pub(super) fn map(scenario: &Scenario) -> Map {
    let names = Names::of(scenario);
    let trouble = Trouble::of(scenario, &names);
    let regions: Vec<(&String, &RegionSpec)> =
        scenario.regions.iter().map(|(name, spec)| (name, spec.get_ref())).collect();
    let mut links = Vec::new();
    for (a, (region, spec)) in regions.iter().enumerate() {
        for (b, (other, other_spec)) in regions.iter().enumerate().skip(a + 1) {
            if spec.dials(other, other_spec) || other_spec.dials(region, spec) {
                links.push(link(scenario, &names, &trouble, ((a, region), (b, other))));
            }
        }
    }
    Map {
        title: "topology".to_owned(),
        regions: regions.iter().map(|(name, spec)| region(name, spec, &names, &trouble)).collect(),
        lines: links,
    }
}

fn region(name: &str, spec: &RegionSpec, names: &Names, trouble: &Trouble) -> Region {
    let here = names.gateways.iter().filter(|(_, region)| region.as_str() == name);
    let gateway = |(name, _): (&String, _)| {
        let troubled = trouble.places.contains(name);
        let state = if troubled { "has a fault" } else { "" };
        let (name, state) = (name.clone(), state.to_owned());
        Gateway { name, mark: mark(troubled), state, link: None, chosen: false }
    };
    let nodes = human::count(spec.nodes.unwrap_or(3) as u64, "node");
    let transit = if spec.transit == Some(false) { ", no transit" } else { "" };
    Region {
        name: name.to_owned(),
        note: format!("{nodes}{transit}"),
        mark: mark(trouble.regions.contains(name)),
        gateways: here.map(gateway).collect(),
        link: None,
        chosen: false,
    }
}

const fn mark(troubled: bool) -> Mark {
    if troubled { Mark::Problem } else { Mark::Good }
}

fn link(
    scenario: &Scenario,
    names: &Names,
    trouble: &Trouble,
    ((a, region), (b, other)): ((usize, &String), (usize, &String)),
) -> Line {
    let pair = |x: &str, y: &str| (x == region && y == other) || (x == other && y == region);
    let paths = scenario.links.iter().map(|link| link.get_ref());
    let mut paths = paths.filter(|link| match link.between.as_slice() {
        [x, y] => pair(names.region(x), names.region(y)),
        _ => false,
    });
    let path = paths.next_back().cloned().unwrap_or_default();
    let label = path.latency.map_or_else(|| "20ms".to_owned(), |latency| latency.to_string());
    let troubled = trouble.pairs.iter().any(|(x, y)| pair(x, y));
    Line {
        between: [a, b],
        title: format!("{region} - {other}: {}", words(&path, &label)),
        label: [label, String::new()],
        mark: mark(troubled),
        link: None,
        chosen: false,
    }
}

fn words(path: &LinkSpec, latency: &str) -> String {
    let mut words = vec![format!("{latency} one way")];
    words.extend(path.loss.map(|loss| format!("{:.1}% loss", loss * 100.0)));
    words.extend(path.duplicate.map(|share| format!("{:.1}% duplicated", share * 100.0)));
    words.extend(path.bandwidth.map(|rate| format!("{}/s", human::bytes(rate))));
    words.extend(path.line.map(|line| {
        let bandwidth = human::bytes(line.bandwidth.get());
        format!("a line of {bandwidth}/s with {} of queue", line.queue)
    }));
    words.join(", ")
}

/// The regions of the gateways.
struct Names {
    gateways: BTreeMap<String, String>,
}

impl Names {
    fn of(scenario: &Scenario) -> Self {
        let mut gateways = BTreeMap::new();
        for (region, spec) in &scenario.regions {
            for number in 1..=spec.get_ref().gateways.unwrap_or(2) {
                gateways.insert(format!("{region}-{number}"), region.clone());
            }
        }
        for (name, spec) in &scenario.places {
            gateways.insert(name.clone(), spec.get_ref().region.clone());
        }
        Self { gateways }
    }

    /// Returns the region of a gateway. The name of a region is returned unchanged.
    fn region<'a>(&'a self, name: &'a str) -> &'a str {
        self.gateways.get(name).map_or(name, String::as_str)
    }
}

/// The parts of the fabric that have a fault during the scenario.
#[derive(Default)]
struct Trouble {
    places: BTreeSet<String>,
    regions: BTreeSet<String>,
    pairs: Vec<(String, String)>,
}

impl Trouble {
    fn of(scenario: &Scenario, names: &Names) -> Self {
        let mut trouble = Self::default();
        for step in &scenario.step {
            trouble.add(step.get_ref(), names);
        }
        trouble
    }

    fn add(&mut self, step: &StepSpec, names: &Names) {
        let shape = step.shape.as_ref().map(|shape| &shape.between);
        let between =
            [&step.partition, &step.black_hole, &step.one_way, &step.flap, &step.reset, &step.join];
        for pair in between.into_iter().flatten().chain(shape) {
            if let [name, other] = pair.as_slice() {
                self.pairs.push((names.region(name).to_owned(), names.region(other).to_owned()));
            }
        }
        let skewed = step.skew.as_ref().map(|skew| &skew.of);
        let on_gateways = [
            &step.kill,
            &step.power_off,
            &step.crash_loop,
            &step.rolling_restart,
            &step.pause,
            &step.drain,
            &step.half_open,
            &step.slow_consumer,
            &step.lame_duck,
            &step.isolate,
        ];
        for name in on_gateways.into_iter().flatten().chain(skewed).flatten() {
            let here = names.gateways.iter();
            let here = here.filter(|(gateway, region)| *gateway == name || *region == name);
            self.places.extend(here.map(|(gateway, _)| gateway.clone()));
        }
        for name in [&step.broker_down, &step.garbage].into_iter().flatten().flatten() {
            self.regions.insert(name.clone());
        }
        self.regions.extend(step.deny.as_ref().map(|deny| deny.region.clone()));
        if let Some((order, with)) =
            step.link_down.as_ref().and_then(|step| step.with.as_ref().map(|with| (step, with)))
        {
            let (region, other) = (names.region(&order.by), names.region(with));
            self.pairs.push((region.to_owned(), other.to_owned()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_drawn_where_somebody_dials_and_trouble_shows() {
        let text = r#"
            about = ""
            seeds = [1]
            run_for = "60s"
            regions = { hub = { gateways = 1 }, a = { peers = ["hub"] }, b = { peers = ["hub"], nodes = 1 } }
            links = [{ between = ["hub", "a"], latency = "5ms..9ms", loss = 0.01 }]
            step = [{ at = "1s", partition = ["a-1", "hub"] }, { at = "2s", kill = ["b"] }]
        "#;
        let map = map(&Scenario::parse("t", text).unwrap());
        let lines: Vec<_> = map.lines.iter().map(|line| (line.between, line.mark)).collect();
        assert_eq!(lines, [([0, 2], Mark::Problem), ([1, 2], Mark::Good)]);
        assert_eq!(map.lines[0].title, "a - hub: 5ms..9ms one way, 1.0% loss");
        assert_eq!(map.regions[1].note, "1 node");
        let marks = |index: usize| -> Vec<(&str, Mark)> {
            map.regions[index]
                .gateways
                .iter()
                .map(|gateway| (gateway.name.as_str(), gateway.mark))
                .collect()
        };
        assert_eq!(marks(1), [("b-1", Mark::Problem), ("b-2", Mark::Problem)]);
        assert_eq!(marks(2), [("hub-1", Mark::Good)]);
    }
}
