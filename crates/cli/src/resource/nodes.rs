//! `antiphon nodes`: the nodes of all regions, and which of them are missing.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::nodes::{NodeState, NodeView};
use antiphon_core::{GatewayId, RegionId};
use schemars::JsonSchema;
use serde::Serialize;

use super::{
    document::{Header, Timestamp},
    some,
    whereabouts::departure,
};
use crate::{
    output::{
        human,
        table::{Cell, Column, Table, Tone},
    },
    source::nodes::{FabricNodes, RegionNodes, UnknownNodes},
};

/// The most names in [`duplicates`].
const NAMES_MAX: usize = 20;

/// The state of a node in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ShownState {
    /// It did not answer a ping, or its server closed the connection because it did not answer.
    Silent,
    /// It was connected and has left.
    Left,
    /// It is connected.
    Connected,
}

impl ShownState {
    fn of(node: &NodeView, region: &RegionNodes) -> Self {
        match node.state {
            NodeState::Left => Self::Left,
            NodeState::Silent => Self::Silent,
            NodeState::Connected if region.silent.contains(&node.name) => Self::Silent,
            NodeState::Connected => Self::Connected,
        }
    }

    /// Returns the word in tables.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Silent => "silent",
            Self::Left => "left",
            Self::Connected => "connected",
        }
    }

    const fn tone(self) -> Tone {
        match self {
            Self::Silent | Self::Left => Tone::Problem,
            Self::Connected => Tone::Plain,
        }
    }
}

/// The nodes to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    /// All nodes, by name.
    All,
    /// Nodes that are silent or have left, by state.
    Missing,
}

/// Returns the nodes to show, in order.
fn select(found: &FabricNodes, shown: Shown) -> Vec<(ShownState, &RegionNodes, &NodeView)> {
    let nodes = found.regions.iter().flat_map(|region| {
        region.nodes.iter().map(move |node| (ShownState::of(node, region), region, node))
    });
    match shown {
        Shown::All => nodes.collect(),
        Shown::Missing => {
            let missing = nodes.filter(|(state, ..)| *state != ShownState::Connected);
            let mut missing: Vec<_> = missing.collect();
            missing.sort_by_key(|(state, ..)| *state);
            missing
        }
    }
}

/// Returns when the connection of a node ended, or `None` if it is connected.
fn left_secs(node: &NodeView) -> Option<u64> {
    (node.state != NodeState::Connected).then_some(node.seen_secs)
}

/// Returns the connected nodes whose names other nodes have too, with their regions.
fn duplicate_names(found: &FabricNodes) -> BTreeMap<&str, Vec<&RegionId>> {
    let mut names: BTreeMap<&str, (Vec<&RegionId>, bool)> = BTreeMap::new();
    for region in &found.regions {
        for node in region.nodes.iter().filter(|node| node.state == NodeState::Connected) {
            let (regions, is_duplicate) = names.entry(&node.name).or_default();
            *is_duplicate |= node.duplicate || !regions.is_empty();
            regions.push(&region.region);
        }
    }
    let duplicates = names.into_iter().filter(|(_, (_, is_duplicate))| *is_duplicate);
    duplicates.map(|(name, (regions, _))| (name, regions)).collect()
}

/// Returns warnings about the names that are connected more than once.
#[must_use]
pub fn duplicates(found: &FabricNodes) -> Vec<String> {
    let names = duplicate_names(found);
    let named = names.iter().take(NAMES_MAX).map(|(name, regions)| {
        format!(
            "{name} is connected more than once, in {}: two machines execute its requests, unless \
             one connection has just ended",
            human::list(regions)
        )
    });
    let more = names.len().saturating_sub(NAMES_MAX);
    let more = (more > 0).then(|| format!("-o json shows {more} more of these as duplicate"));
    named.chain(more).collect()
}

/// Returns a line for the sites that are away, and one for each other region whose list is unknown
/// or out of date.
#[must_use]
pub fn gaps(found: &FabricNodes) -> Vec<String> {
    let (away, unknown): (Vec<_>, Vec<_>) = found.unknown.iter().partition(|region| region.away);
    let away = antiphon_client::away_line(away.iter().map(|site| &site.region));
    let unknown =
        unknown.into_iter().map(|unknown| format!("region {}: {}", unknown.region, unknown.reason));
    let outdated = found.regions.iter().filter(|region| !region.problem.is_empty()).map(|region| {
        let (name, problem, read) = (&region.region, &region.problem, human::moment(region.read));
        format!("region {name}: nodes that left after {read} are not recognised: {problem}")
    });
    away.into_iter().chain(unknown).chain(outdated).collect()
}

/// Returns one row for each node.
#[must_use]
pub fn rows(found: &FabricNodes, shown: Shown, now: Duration) -> Table {
    let columns = vec![
        Column::words("NODE"),
        Column::words("REGION"),
        Column::words("STATE"),
        Column::numbers("SINCE"),
        Column::numbers("SEEN"),
        Column::words("SERVER"),
        Column::words("COLLECTIVES").if_wide(),
        Column::words("NOTE"),
    ];
    let table = Table::new(columns);
    let mut table = match shown {
        Shown::All => table.or_say("no node is known"),
        Shown::Missing if found.regions.iter().any(|region| !region.problem.is_empty()) => {
            table.or_say("it is not known whether nodes are missing")
        }
        Shown::Missing if found.unknown.is_empty() => table.or_say("no node is missing"),
        Shown::Missing => table.or_say("no node is missing in the regions that answered"),
    };
    let ago = |secs: u64| {
        let ago = now.saturating_sub(Duration::from_secs(secs));
        match secs {
            0 => "-".into(),
            _ => Cell::measure(human::span(ago), ago.as_secs()),
        }
    };
    let row = |(state, region, node): (ShownState, &RegionNodes, &NodeView)| {
        vec![
            node.name.as_str().into(),
            region.region.as_str().into(),
            Cell::from(state.label()).tone(state.tone()),
            ago(left_secs(node).unwrap_or(node.since_secs)),
            ago(node.seen_secs),
            node.server.as_str().into(),
            human::list(&node.collectives).into(),
            note(node, region, now),
        ]
    };
    table.rows = select(found, shown).into_iter().map(row).collect();
    table
}

/// Returns what `explain` shows about a node, where that is more than "connected".
fn note(node: &NodeView, region: &RegionNodes, now: Duration) -> Cell {
    if region.problem.is_empty() {
        Cell::optional(departure(node, now))
    } else {
        Cell::from("unknown: the list is out of date").tone(Tone::Warning)
    }
}

/// The nodes of all regions, or only the missing ones.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.nodes.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// The nodes by region and name; with --missing, those that are silent first.
    nodes: Vec<Node<'a>>,
    /// The regions whose nodes are listed.
    regions: Vec<Region<'a>>,
    /// The regions whose nodes are unknown.
    unknown: &'a [UnknownNodes],
}

/// One node.
#[derive(Debug, Serialize, JsonSchema)]
struct Node<'a> {
    /// Its identity.
    node: &'a str,
    /// Its region.
    region: &'a RegionId,
    /// connected; left: its connection ended; silent: its broker closed the connection because the
    /// node did not answer, or it is connected but did not answer a ping. Only --missing sends
    /// pings.
    state: ShownState,
    /// Its collectives, of those that the region exports.
    collectives: &'a [String],
    /// The name of the broker's server to which it is or was connected.
    server: &'a str,
    /// When it connected, RFC 3339 in UTC; null if the server does not report it.
    since: Option<Timestamp>,
    /// When it was last seen connected, RFC 3339 in UTC.
    seen: Option<Timestamp>,
    /// When its connection ended, RFC 3339 in UTC; null if it is connected.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    left: Option<Timestamp>,
    /// True if its name is connected more than once, in this region or in several.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    duplicate: bool,
}

/// One region.
#[derive(Debug, Serialize, JsonSchema)]
struct Region<'a> {
    /// Its name.
    region: &'a RegionId,
    /// The gateway that returned the list.
    gateway: &'a GatewayId,
    /// When the brokers of the region were last read completely, RFC 3339 in UTC.
    read: Timestamp,
    /// The reason why a later reading was incomplete, for people. Nodes that left since then are
    /// still listed as connected. Null if there is no problem.
    problem: Option<&'a str>,
}

/// Returns the nodes for programs, and how well those of each region are known.
#[must_use]
pub fn document<'a>(header: Header<'a>, found: &'a FabricNodes, shown: Shown) -> Document<'a> {
    let time = |secs: u64| (secs > 0).then(|| Duration::from_secs(secs).into());
    let duplicates = duplicate_names(found);
    let nodes = select(found, shown).into_iter().map(|(state, region, node)| Node {
        node: &node.name,
        region: &region.region,
        state,
        collectives: &node.collectives,
        server: &node.server,
        since: time(node.since_secs),
        seen: time(node.seen_secs),
        left: left_secs(node).and_then(time),
        duplicate: duplicates.contains_key(node.name.as_str()),
    });
    let regions = found.regions.iter().map(|view| Region {
        region: &view.region,
        gateway: &view.gateway,
        read: view.read.into(),
        problem: some(&view.problem),
    });
    Document { header, nodes: nodes.collect(), regions: regions.collect(), unknown: &found.unknown }
}
