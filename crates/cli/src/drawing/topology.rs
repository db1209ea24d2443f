//! The topology as data: regions, their gateways, and the links between them.

mod links;

use std::collections::BTreeMap;

use antiphon_core::{GatewayId, GatewayState, MemberView, RegionId, Snapshot};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The states in JSON of a lost gateway: without an advert, and with one.
const UNHEARD: &str = "unheard";
const OUT_OF_REACH: &str = "out of reach";
/// The word for both of them in pictures and tables.
pub(crate) const LOST: &str = "lost";

/// A fabric at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topology {
    /// Its name.
    pub fabric: String,
    /// The regions, ordered by name.
    pub regions: Vec<Region>,
    /// The links, ordered by the names of their ends. Each link is listed once.
    pub links: Vec<Link>,
}

/// One region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Region {
    /// Its name.
    #[serde(rename = "region")]
    pub name: RegionId,
    /// The state of its best gateway.
    pub mark: Mark,
    /// The gateways, ordered by name.
    pub gateways: Vec<Gateway>,
}

/// One gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Gateway {
    /// Its name.
    #[serde(rename = "gateway")]
    pub name: GatewayId,
    /// The severity of the state.
    pub mark: Mark,
    /// The state, for people.
    #[serde(rename = "state")]
    pub label: &'static str,
    /// The state in pictures and tables, which have one word for a gateway without a route.
    #[serde(skip)]
    pub state: &'static str,
}

/// A link, or a pair of gateways that should have one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Link {
    /// The gateways at its ends, ordered by name.
    pub ends: [GatewayId; 2],
    /// Their regions.
    pub regions: [RegionId; 2],
    /// The cost of sending over the link, as each end advertises it; `None` if it does not.
    pub costs: [Option<u32>; 2],
    /// Whether both gateways advertise the link, one, or none. held: none does, because an operator
    /// keeps messages off it.
    pub state: LinkState,
}

/// The severity of a state, from good to bad.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Mark {
    /// The part works.
    Good,
    /// The part works only partly, or an operator should look at it.
    Warning,
    /// The part does not work.
    Problem,
}

/// The state of a link.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum LinkState {
    /// Both ends advertise it.
    Up,
    /// Only one end advertises the link: it is coming up or going down.
    OneSided,
    /// The link is up, but an operator holds it down, so that it carries no messages.
    Held,
    /// No end advertises the link, but one remembers it; or both ends are lost.
    Down,
}

/// All links between two regions, or inside one region, taken together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bundle {
    /// The regions, ordered by name.
    pub regions: [RegionId; 2],
    /// The number of links that are up.
    pub up: u64,
    /// The number of all known links.
    pub known: u64,
    /// The number of links that an operator holds down.
    pub held: u64,
    /// The cost of the cheapest link that is up. If its two ends advertise different costs, the
    /// higher one counts.
    pub cost: Option<u32>,
    /// The cost of the cheapest link that is up, for sending from each of the two regions.
    pub costs_from: [Option<u32>; 2],
}

impl Mark {
    /// Returns the name of the CSS class.
    #[must_use]
    pub const fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Warning => "warning",
            Self::Problem => "problem",
        }
    }
}

impl LinkState {
    /// Returns the state as a word.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::OneSided => "one-sided",
            Self::Held => "held down",
            Self::Down => "down",
        }
    }

    /// Returns the severity of the state.
    #[must_use]
    pub const fn mark(self) -> Mark {
        match self {
            Self::Up => Mark::Good,
            Self::OneSided | Self::Held => Mark::Warning,
            Self::Down => Mark::Problem,
        }
    }
}

impl Bundle {
    /// Returns the severity. It is only a warning if some of the links are up, because they are
    /// enough to connect the regions.
    #[must_use]
    pub fn mark(&self) -> Mark {
        match self.up {
            0 if self.is_held() => Mark::Warning,
            0 => Mark::Problem,
            up if up < self.known => Mark::Warning,
            _ => Mark::Good,
        }
    }

    /// Returns the cost of sending from this region, as in the routes of its gateways.
    #[must_use]
    pub fn cost_from(&self, region: &RegionId) -> Option<u32> {
        let costs = self.regions.iter().zip(self.costs_from);
        costs.filter(|(end, _)| *end == region).find_map(|(_, cost)| cost)
    }

    /// Returns true if no link is up because an operator holds them down.
    #[must_use]
    pub const fn is_held(&self) -> bool {
        self.up == 0 && self.held > 0
    }
}

impl Topology {
    /// Merges the snapshots of several gateways. If they differ about a gateway, the first snapshot
    /// counts. Sites that it reports as away are left out.
    #[must_use]
    pub fn new<'a>(snapshots: impl IntoIterator<Item = &'a Snapshot>) -> Self {
        let snapshots: Vec<&Snapshot> = snapshots.into_iter().collect();
        let mut members: BTreeMap<&GatewayId, &MemberView> = BTreeMap::new();
        let first = snapshots.first();
        let away = first.map(|snapshot| snapshot.away()).unwrap_or_default();
        for snapshot in &snapshots {
            for member in snapshot.gateways.iter().filter(|it| !away.contains(&it.region)) {
                members.entry(&member.gateway).or_insert(member);
            }
        }
        Self {
            fabric: first.map(|snapshot| snapshot.fabric.to_string()).unwrap_or_default(),
            regions: regions(&members, first.copied()),
            links: links::links(&members, &snapshots),
        }
    }

    /// Returns one bundle for each pair of regions with links, and for each region with links
    /// inside.
    #[must_use]
    pub fn bundles(&self) -> Vec<Bundle> {
        let mut bundles: BTreeMap<[&RegionId; 2], Bundle> = BTreeMap::new();
        for link in &self.links {
            let mut regions = link.regions.each_ref();
            regions.sort();
            let bundle = bundles.entry(regions).or_insert_with(|| Bundle {
                regions: regions.map(Clone::clone),
                up: 0,
                known: 0,
                held: 0,
                cost: None,
                costs_from: [None; 2],
            });
            bundle.known += 1;
            bundle.held += u64::from(link.state == LinkState::Held);
            if link.state == LinkState::Up {
                bundle.up += 1;
                let cost = link.costs.iter().flatten().max().copied();
                bundle.cost = [bundle.cost, cost].into_iter().flatten().min();
                for (known, region) in bundle.costs_from.iter_mut().zip(&bundle.regions) {
                    let from =
                        link.regions.iter().zip(link.costs).filter(|(end, _)| *end == region);
                    *known = from.filter_map(|(_, cost)| cost).chain(*known).min();
                }
            }
        }
        bundles.into_values().collect()
    }
}

fn regions(members: &BTreeMap<&GatewayId, &MemberView>, first: Option<&Snapshot>) -> Vec<Region> {
    let views = first.into_iter().flat_map(|core| &core.regions);
    let lost: Vec<&RegionId> = views.filter(|it| it.is_lost()).map(|it| &it.region).collect();
    let mut regions: BTreeMap<&RegionId, Vec<Gateway>> = BTreeMap::new();
    for (name, member) in members {
        let (mark, label) = state(member, first.is_some_and(|core| core.gateway == **name));
        let state = if [UNHEARD, OUT_OF_REACH].contains(&label) { LOST } else { label };
        let mark = if lost.contains(&&member.region) { Mark::Problem } else { mark };
        let gateway = Gateway { name: (*name).clone(), mark, label, state };
        regions.entry(&member.region).or_default().push(gateway);
    }
    let region = |(name, gateways): (&RegionId, Vec<Gateway>)| {
        let mark = gateways.iter().map(|gateway| gateway.mark).min().unwrap_or(Mark::Problem);
        Region { name: name.clone(), mark, gateways }
    };
    regions.into_iter().map(region).collect()
}

fn state(member: &MemberView, is_first: bool) -> (Mark, &'static str) {
    let Some(state) = member.state else { return (Mark::Warning, UNHEARD) };
    if state == GatewayState::Active && member.observes {
        return (Mark::Good, "observing"); // It may hide its links.
    }
    if member.route.is_none() && !is_first {
        return (Mark::Problem, OUT_OF_REACH);
    }
    match (state, member.broker) {
        (GatewayState::Active, Some(false)) => (Mark::Problem, "no broker"),
        (GatewayState::Active, _) => (Mark::Good, "active"),
        (GatewayState::Starting, _) => (Mark::Warning, "starting"),
        (GatewayState::Draining, _) => (Mark::Warning, "draining"),
        (GatewayState::Left, _) => (Mark::Problem, "left"),
    }
}
