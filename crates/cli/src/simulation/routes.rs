//! The routes between the regions of a scenario, while some links and regions are down.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_client::run::playbook::{ANSWER, Reach};
use antiphon_sim::{LinkSpec, RegionSpec, Scenario, StepSpec};
use toml::Spanned;

/// The one-way latency of a link if the scenario sets none.
const LATENCY: Duration = Duration::from_millis(20);

/// A region or a link that is down for some time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outage {
    from: Duration,
    /// The end. `None` means that it stays down.
    until: Option<Duration>,
    what: Down,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Down {
    Region(String),
    Link([String; 2]),
}

impl Outage {
    /// Reads which regions and links the steps of the scenario take down.
    ///
    /// Fails at the first step that does something else. The failure of a single gateway is not
    /// supported, because another one takes over its work.
    pub fn read(scenario: &Scenario) -> Result<Vec<Self>, String> {
        scenario.step.iter().map(|step| outage(scenario, step.get_ref())).collect()
    }

    fn is_at(&self, at: Duration) -> bool {
        self.from <= at && self.until.is_none_or(|until| at < until)
    }

    fn cuts(&self, region: &str, other: &str) -> bool {
        match &self.what {
            Down::Region(name) => name == region || name == other,
            Down::Link([a, b]) => (a == region && b == other) || (a == other && b == region),
        }
    }
}

fn outage(scenario: &Scenario, step: &StepSpec) -> Result<Outage, String> {
    let names = [&step.partition, &step.black_hole, &step.kill, &step.power_off, &step.broker_down];
    let names = names.into_iter().flatten().next().map(Vec::as_slice).unwrap_or_default();
    let is_region = |name: &String| scenario.regions.contains_key(name);
    let what = match names {
        [region] if is_region(region) => Down::Region(region.clone()),
        [region, other] if is_region(region) && is_region(other) => {
            Down::Link([region.clone(), other.clone()])
        }
        _ => {
            return Err(
                "only regions and the links between them can be down, such as down:us".to_owned()
            );
        }
    };
    Ok(Outage { from: step.at.0, until: step.lasts.map(|lasts| step.at.0 + lasts.0), what })
}

/// Returns how long the nodes of each region take to answer a client in `from`. Each region has an
/// entry for every time at which this changes. The value is `None` while it cannot be reached.
pub fn reach(
    scenario: &Scenario,
    from: &str,
    outages: &[Outage],
    slow: &BTreeMap<String, Duration>,
) -> BTreeMap<String, Reach> {
    let ends = outages.iter().flat_map(|outage| [Some(outage.from), outage.until]).flatten();
    let moments: BTreeSet<Duration> = ends.chain([Duration::ZERO]).collect();
    let mut reach: BTreeMap<String, Reach> = BTreeMap::new();
    for at in moments {
        let down: Vec<&Outage> = outages.iter().filter(|outage| outage.is_at(at)).collect();
        let ways = ways(scenario, from, &down);
        for (name, spec) in &scenario.regions {
            let answer = spec.get_ref().answer.map_or(ANSWER, |answer| answer.max);
            let answer = slow.get(name).copied().unwrap_or(answer);
            let takes = ways.get(name.as_str()).map(|way| *way * 2 + answer);
            reach.entry(name.clone()).or_default().insert(at, takes);
        }
    }
    reach
}

/// Returns the latency of the shortest route to each reachable region. All regions in between must
/// allow transit.
fn ways<'s>(
    scenario: &'s Scenario,
    from: &'s str,
    down: &[&Outage],
) -> BTreeMap<&'s str, Duration> {
    let latencies = latencies(scenario);
    let mut best = BTreeMap::from([(from, Duration::ZERO)]);
    let mut open = BTreeSet::from([(Duration::ZERO, from)]);
    while let Some((so_far, at)) = open.pop_first() {
        if at != from && !carries(scenario, at) {
            continue;
        }
        for other in scenario.regions.keys().map(String::as_str).filter(|other| *other != at) {
            let cut = down.iter().any(|outage| outage.cuts(at, other));
            if cut || !are_linked(scenario, at, other) {
                continue;
            }
            let latency = latencies.get(&pair(at, other)).copied().unwrap_or(LATENCY);
            let total = so_far + latency;
            if best.get(other).is_none_or(|known| total < *known) {
                best.insert(other, total);
                open.insert((total, other));
            }
        }
    }
    best
}

/// Returns true if gateways of one of the two regions dial the other.
fn are_linked(scenario: &Scenario, region: &str, other: &str) -> bool {
    let dials = |dialer: &str, other: &str| {
        let specs = spec(scenario, dialer).zip(spec(scenario, other));
        specs.is_none_or(|(from, to)| from.dials(other, to))
    };
    dials(region, other) || dials(other, region)
}

/// Returns true if the region allows transit.
fn carries(scenario: &Scenario, region: &str) -> bool {
    let allows = spec(scenario, region).and_then(|spec| spec.transit);
    allows.unwrap_or_else(|| !is_site(scenario, region))
}

/// Returns true if a hub names the region as one of its sites.
pub fn is_site(scenario: &Scenario, region: &str) -> bool {
    let mut patterns = scenario.regions.values().flat_map(|hub| &hub.get_ref().spokes);
    spec(scenario, region).is_some_and(|spec| spec.spokes.is_empty())
        && patterns.any(|pattern| pattern.matches(region))
}

/// Removes the faults of a scenario. Regions that are partitioned for the whole run stay so, because
/// that is how a scenario describes a firewall.
pub fn remove_faults(scenario: &mut Scenario) {
    let steps = std::mem::take(&mut scenario.step);
    let ends = |names: &[String]| names.iter().cloned().collect::<BTreeSet<String>>();
    let healed: Vec<_> =
        steps.iter().filter_map(|it| it.get_ref().heal.as_deref()).map(ends).collect();
    let is_firewall = |step: &StepSpec| {
        let Some(names) = &step.partition else { return false };
        step.at.0.is_zero()
            && step.lasts.is_none()
            && names.iter().all(|name| scenario.regions.contains_key(name))
            && !healed.contains(&ends(names))
    };
    scenario.step = steps.into_iter().filter(|step| is_firewall(step.get_ref())).collect();
}

fn spec<'s>(scenario: &'s Scenario, region: &str) -> Option<&'s RegionSpec> {
    scenario.regions.get(region).map(Spanned::get_ref)
}

/// Returns the longest one-way latency between each two regions.
fn latencies(scenario: &Scenario) -> BTreeMap<[&str; 2], Duration> {
    let latency = |link: &LinkSpec| link.latency.map(|latency| latency.max);
    let links = scenario.links.iter().map(Spanned::get_ref);
    let named = links.filter_map(|link| match link.between.as_slice() {
        [region, other] => Some(([region, other], latency(link)?)),
        _ => None,
    });
    named.map(|([region, other], latency)| (pair(region, other), latency)).collect()
}

fn pair<'s>(region: &'s str, other: &'s str) -> [&'s str; 2] {
    if region < other { [region, other] } else { [other, region] }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FABRIC: &str = r#"
about = ""
seeds = [1]
run_for = "1h"
regions = { eu = {}, us = {}, ap = {} }
links = [
  { between = ["eu", "us"], latency = "40ms" },
  { between = ["ap", "eu"], latency = "90ms" },
  { between = ["us", "ap"], latency = "80ms" },
]
"#;

    fn us(scenario: &mut Scenario, what_if: &str) -> Vec<(u64, Option<u128>)> {
        scenario.what_if(what_if).unwrap();
        let outages = Outage::read(scenario).unwrap();
        let mut reach = reach(scenario, "eu", &outages, &BTreeMap::new());
        let us = reach.remove("us").unwrap().into_iter();
        us.map(|(at, takes)| (at.as_secs(), takes.map(|takes| takes.as_millis()))).collect()
    }

    #[test]
    fn a_link_that_is_down_is_gone_around_and_a_region_is_out_of_reach() {
        let mut scenario = Scenario::parse("test", FABRIC).unwrap();
        let around = us(&mut scenario.clone(), "down:eu-us@1m+5m");
        assert_eq!(around, [(0, Some(180)), (60, Some(440)), (360, Some(180))]);
        let gone = us(&mut scenario, "down:us@1m");
        assert_eq!(gone, [(0, Some(180)), (60, None)]);
    }

    #[test]
    fn a_region_that_carries_nothing_for_others_is_no_way() {
        let text = FABRIC.replace("ap = {}", "ap = { transit = false }");
        let mut scenario = Scenario::parse("test", &text).unwrap();
        assert_eq!(us(&mut scenario, "down:eu-us@1m"), [(0, Some(180)), (60, None)]);
    }

    #[test]
    fn lasting_partition_is_a_firewall_and_no_fault() {
        let steps = r#"step = [{ partition = ["ap", "us"] }, { at = "5s", kill = ["us"] }]"#;
        let mut scenario = Scenario::parse("test", &format!("{FABRIC}{steps}")).unwrap();
        remove_faults(&mut scenario);
        assert_eq!(us(&mut scenario, "down:eu-us@1m"), [(0, Some(180)), (60, None)]);
    }

    #[test]
    fn a_single_gateway_is_no_outage() {
        let mut scenario = Scenario::parse("test", FABRIC).unwrap();
        scenario.what_if("down:us-1").unwrap();
        assert!(Outage::read(&scenario).unwrap_err().contains("down:us"));
    }
}
