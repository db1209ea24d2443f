//! The known nodes that a discovery has missed, in documents and messages. Pure.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_output::human;
use antiphon_reach::{Absence, Judgement, MissedNodes};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::request::filter::matcher_for;

/// The maximum number of nodes in one state that a line names.
const NODES_NAMED: usize = 10;
/// The maximum number of lines, because a hub may have a thousand sites.
const REGIONS_NAMED: usize = 50;

/// The key in [`Missed::nodes`] for listed nodes whose region is unknown. No region can have this name.
pub(crate) const UNKNOWN_REGION: &str = "*";

/// The comparison of a discovery with the regions' lists of nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Missed {
    /// The known nodes that may match and have not answered the discovery, by region. The key `*` has
    /// listed nodes that answer no ping, and whose region is unknown. Left out if there are none.
    #[serde(rename = "missed_nodes", default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("$comment" = "since 0.6.0"))]
    pub nodes: BTreeMap<String, MissedInRegion>,
    /// The regions that were reached, but have no list of all their nodes. Left out if there are none.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("$comment" = "since 0.6.0"))]
    pub unlisted_regions: BTreeSet<String>,
    /// The regions whose nodes were found, but not asked because of an export rule. Left out if there
    /// are none.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("$comment" = "since 0.6.0"))]
    pub excluded_regions: BTreeSet<String>,
}

/// The missed nodes of one region. Nodes choose their own names, so these are untrusted text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MissedInRegion {
    /// Nodes that are not connected, and have announced no stop.
    pub disconnected: BTreeSet<String>,
    /// Nodes that have announced their stop.
    pub stopped: BTreeSet<String>,
    /// Nodes that were connected at the last reading of their broker.
    pub silent: BTreeSet<String>,
    /// The number of further disconnected or stopped nodes, whose names the region has not given.
    pub unnamed_disconnected: u64,
    /// The number of further silent nodes.
    pub unnamed_silent: u64,
    /// True if new nodes have answered, so that the numbers may hide missed ones.
    pub uncertain: bool,
}

impl Missed {
    pub(crate) fn of(judgement: &Judgement) -> Self {
        let mut unlisted_regions = judgement.unlisted();
        let missing = judgement.missing();
        for lost in missing.regions.iter().chain(&missing.away) {
            unlisted_regions.remove(&lost.region);
        }
        let nodes = judgement.missed().into_iter();
        Self {
            nodes: nodes
                .map(|(region, nodes)| (region.to_owned(), MissedInRegion::of(nodes)))
                .collect(),
            unlisted_regions,
            excluded_regions: BTreeSet::new(),
        }
    }

    /// Returns the names of all regions' missed nodes.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.nodes.values().flat_map(MissedInRegion::names)
    }

    /// Returns the names that [`Self::lines`] has.
    pub(crate) fn names_in_lines(&self) -> impl Iterator<Item = &str> {
        let regions = self.nodes.values().take(REGIONS_NAMED);
        let states = regions.flat_map(|nodes| [&nodes.disconnected, &nodes.stopped, &nodes.silent]);
        states.flat_map(|names| names.iter().take(NODES_NAMED)).map(String::as_str)
    }

    /// Returns the region of each missed node.
    pub(crate) fn regions_by_node(&self) -> BTreeMap<&str, &str> {
        let regions = self.nodes.iter();
        regions
            .flat_map(|(region, nodes)| nodes.names().map(|name| (name, region.as_str())))
            .collect()
    }

    /// Adds listed nodes that do not answer, unless a region has named them.
    pub(crate) fn add_listed<'a>(&mut self, silent: impl Iterator<Item = &'a str>) {
        let named: BTreeSet<_> = self.names().collect();
        let new: Vec<_> = silent.filter(|name| !named.contains(name)).map(str::to_owned).collect();
        if !new.is_empty() {
            self.nodes.entry(UNKNOWN_REGION.to_owned()).or_default().silent.extend(new);
        }
    }

    /// Removes the names for which a command is not meant.
    pub(crate) fn retain(&mut self, is_meant: impl Fn(&str) -> bool) {
        self.nodes.retain(|_, region| {
            for names in [&mut region.disconnected, &mut region.stopped, &mut region.silent] {
                names.retain(|name| is_meant(name));
            }
            !region.is_empty()
        });
    }

    /// Removes the names that match none of a filter's identities, if it has any.
    pub(crate) fn retain_identities(&mut self, identities: &[String]) {
        if identities.is_empty() || self.nodes.is_empty() {
            return;
        }
        self.retain(matcher_for(identities));
    }

    /// Removes the numbers of the regions in which only names matter to a command.
    pub(crate) fn retain_numbers(&mut self, matters: impl Fn(&str) -> bool) {
        self.nodes.retain(|name, region| {
            if !matters(name) {
                region.unnamed_disconnected = 0;
                region.unnamed_silent = 0;
                region.uncertain = false;
            }
            !region.is_empty()
        });
    }

    /// Adds the result of another search of the same command.
    pub(crate) fn add(&mut self, other: Self) {
        for (region, nodes) in other.nodes {
            self.nodes.entry(region).or_default().add(nodes);
        }
        self.unlisted_regions.extend(other.unlisted_regions);
        self.excluded_regions.extend(other.excluded_regions);
    }

    /// Returns a line for each region, for people.
    pub(crate) fn lines(&self) -> Vec<String> {
        let named = self.nodes.iter().take(REGIONS_NAMED);
        let mut lines: Vec<_> = named
            .map(|(region, nodes)| match region.as_str() {
                UNKNOWN_REGION => format!("Missed among the listed nodes: {}", nodes.describe()),
                _ => format!("Missed in {region}: {}", nodes.describe()),
            })
            .collect();
        if let Some(more @ 1..) = self.nodes.len().checked_sub(REGIONS_NAMED) {
            lines.push(format!("Missed nodes in {}", human::count(more as u64, "more region")));
        }
        lines
    }
}

impl MissedInRegion {
    fn of(nodes: &MissedNodes) -> Self {
        let in_state = |wanted| {
            let named = nodes.named.iter().filter(|(_, absence)| **absence == wanted);
            named.map(|(name, _)| name.clone()).collect()
        };
        Self {
            disconnected: in_state(Absence::Disconnected),
            stopped: in_state(Absence::Stopped),
            silent: in_state(Absence::Silent),
            unnamed_disconnected: nodes.unnamed_disconnected,
            unnamed_silent: nodes.unnamed_silent,
            uncertain: nodes.is_uncertain,
        }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.disconnected.iter().chain(&self.stopped).chain(&self.silent).map(String::as_str)
    }

    /// Returns the number of nodes without a name.
    pub(crate) fn unnamed(&self) -> u64 {
        self.unnamed_disconnected.saturating_add(self.unnamed_silent)
    }

    fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn has_absent(&self) -> bool {
        !self.disconnected.is_empty() || !self.stopped.is_empty() || self.unnamed_disconnected > 0
    }

    /// Adds the result of another search. Both may have counted the same nodes.
    fn add(&mut self, other: Self) {
        let known: BTreeSet<_> = self.names().map(str::to_owned).collect();
        self.disconnected.extend(&other.disconnected - &known);
        self.stopped.extend(&other.stopped - &known);
        self.silent.extend(&other.silent - &known);
        self.unnamed_disconnected = self.unnamed_disconnected.max(other.unnamed_disconnected);
        self.unnamed_silent = self.unnamed_silent.max(other.unnamed_silent);
        self.uncertain |= other.uncertain;
    }

    fn describe(&self) -> String {
        let mut parts = Vec::new();
        let mut more: u64 = 0;
        for (names, unnamed, state) in [
            (&self.disconnected, self.unnamed_disconnected, "not connected"),
            (&self.stopped, 0, "stopped"),
            (&self.silent, self.unnamed_silent, "silent"),
        ] {
            let shown: Vec<_> = names.iter().take(NODES_NAMED).map(String::as_str).collect();
            if !shown.is_empty() {
                parts.push(format!("{} ({state})", shown.join(", ")));
                more =
                    more.saturating_add(unnamed).saturating_add((names.len() - shown.len()) as u64);
            } else if unnamed > 0 {
                parts.push(format!("{} ({state})", human::count(unnamed, "node")));
            }
        }
        if more > 0 {
            parts.push(format!("and {more} more"));
        }
        if parts.is_empty() {
            return "possibly some nodes, because the replies do not match the region's node list"
                .to_owned();
        }
        parts.join(", ")
    }
}
