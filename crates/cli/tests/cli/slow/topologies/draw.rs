//! Random fabrics with hubs, sites, firewalls, transit rules and all kinds of gateway names.

use antiphon_sim::{Chance, Concern};

const CENTRES: [&str; 4] = ["eu", "us-east", "ap", "SA"];
const SITES: [&str; 2] = ["shop-a", "shop-b"];

struct Draw {
    chance: Chance,
    centres: Vec<&'static str>,
    sites: Vec<&'static str>,
    hubs: Vec<&'static str>,
    /// The gateways of the data centres.
    gateways: Vec<String>,
    lines: Vec<String>,
    steps: Vec<String>,
}

/// Returns the scenario of a seed as TOML.
pub(super) fn fabric(seed: u64) -> String {
    let mut chance = Chance::new(seed, Concern::Plan);
    let centres = CENTRES[..chance.within(3..=4)].to_vec();
    let sites = SITES[..chance.within(0..=2)].to_vec();
    let hubs = centres[..if sites.is_empty() { 0 } else { chance.within(1..=2) }].to_vec();
    let (gateways, lines, steps) = Default::default();
    let mut draw = Draw { chance, centres, sites, hubs, gateways, lines, steps };
    for region in draw.regions() {
        draw.region(region);
        draw.policy(region);
    }
    draw.network();
    let (lines, steps) = (draw.lines.join("\n"), draw.steps.join(",\n"));
    format!("about = ''\nseeds = [1]\nrun_for = '1m'\n{lines}\nstep = [\n{steps}\n]\n")
}

impl Draw {
    fn regions(&self) -> Vec<&'static str> {
        [self.centres.clone(), self.sites.clone()].concat()
    }

    fn some_of(&mut self, names: &[&'static str], except: &str) -> Vec<&'static str> {
        names.iter().copied().filter(|name| *name != except && self.chance.happens(0.5)).collect()
    }

    fn region(&mut self, region: &'static str) {
        let (is_site, is_hub) = (self.sites.contains(&region), self.hubs.contains(&region));
        let mut keys = vec![format!("nodes = 1, gateways = {}", self.add_gateways(region))];
        if is_site {
            keys.push("site = true".to_owned());
            if self.chance.happens(0.7) {
                keys.push(format!("peers = {:?}, reach = 'siblings'", self.hubs));
            }
        } else {
            keys.push(format!("transit = {}", self.chance.happens(0.75)));
            if is_hub {
                keys.push("spokes = ['shop-*']".to_owned());
            } else if self.chance.happens(0.4) {
                keys.push("reach = 'siblings'".to_owned());
            }
            if self.chance.happens(0.3) {
                keys.push(format!("peers = {:?}", self.some_of(&self.centres.clone(), region)));
            }
        }
        self.lines.push(format!("regions.{region} = {{ {} }}", keys.join(", ")));
    }

    /// Adds the gateways of a region. Returns the number of those that have the default names.
    fn add_gateways(&mut self, region: &str) -> usize {
        let (count, style) = (1 + usize::from(self.chance.happens(0.35)), self.chance.below(4));
        for number in 1..=count {
            let name = match style {
                0 => format!("{region}-{number}"),
                1 => format!("{region}-broker{number}"),
                2 => format!("GW_{number}_of_{region}"),
                _ => format!("{region}-{}", number + 6),
            };
            if style != 0 {
                self.lines.push(format!("places.{name} = {{ region = '{region}' }}"));
            }
            if self.centres.contains(&region) {
                self.gateways.push(name);
            }
        }
        if self.chance.happens(0.15) {
            self.lines
                .push(format!("places.A-{region} = {{ region = '{region}', running = false }}"));
        }
        if style == 0 { count } else { 0 }
    }

    fn policy(&mut self, region: &'static str) {
        let regions = self.regions();
        let (from, to) = (self.some_of(&regions, region), self.some_of(&regions, region));
        let rule =
            |effect| format!("transit = [{{ from = {from:?}, to = {to:?}, effect = '{effect}' }}]");
        let keys = match self.chance.below(10) {
            0 | 1 => rule("deny"),
            2 => format!("default.transit = 'deny', {}", rule("allow")),
            3 => format!("carriers = {from:?}"),
            4 => format!("shut_out = {:?}", &to[..to.len().min(1)]),
            _ => return,
        };
        self.steps.push(format!("{{ policy = {{ of = ['{region}'], {keys} }} }}"));
    }

    /// Adds latencies and firewalls. No two paths are equally long, because the choice between such
    /// paths differs from one request to the next.
    fn network(&mut self) {
        let regions = self.regions();
        let mut latencies = vec![10, 14, 22, 34, 50, 70, 90, 130, 170];
        let mut links = Vec::new();
        for (index, one) in self.centres.clone().into_iter().enumerate() {
            for other in &regions[index + 1..] {
                let millis = if self.sites.contains(other) {
                    20 + 45 * index
                } else {
                    latencies.swap_remove(self.chance.below(latencies.len()))
                };
                links.push(format!("{{ between = ['{one}', '{other}'], latency = '{millis}ms' }}"));
                if self.chance.happens(0.15) {
                    self.steps.push(format!("{{ partition = ['{one}', '{other}'] }}"));
                }
            }
        }
        self.lines.push(format!("links = [{}]", links.join(", ")));
        let ends = [0, 1].map(|_| self.chance.pick(&self.gateways).unwrap().clone());
        if self.chance.happens(0.3) && ends[0] != ends[1] {
            self.steps.push(format!("{{ partition = {ends:?} }}"));
        }
    }
}
