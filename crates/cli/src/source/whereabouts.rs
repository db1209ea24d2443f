//! Looks up one node in the regions' node lists.

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::{
    Report,
    nodes::{NodeState, NodeView, NodesQuery},
};
use antiphon_core::{CandidateView, Explanation, RegionId, RegionView, Rejection, Snapshot};

use super::{
    absence,
    admin::AdminConnection,
    nodes::{self, FabricNodes, UnknownNodes},
};
use crate::{Failure, output::human};

/// The time that a gateway may take to search its list.
const PATIENCE: Duration = Duration::from_secs(2);
/// The longest time for which a list keeps a node that is offline.
const KEPT_FOR_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
/// Choria's default collective.
const USUAL_COLLECTIVE: &str = "mcollective";

/// The entries of one node in the lists of all regions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Whereabouts {
    /// The name of the node.
    pub name: String,
    /// The time of the question, since 1970-01-01 UTC.
    pub at: Duration,
    /// Its entries. There are several if machines in different regions have this name.
    pub entries: Vec<ListedNode>,
    /// The regions that have returned a current list.
    pub searched: Vec<RegionId>,
    /// The regions whose lists are unavailable or out of date.
    pub unknown: Vec<UnknownNodes>,
    /// True if the queried gateway is at a site, and so cannot search the lists of other sites.
    pub is_at_site: bool,
}

/// A node in the list of a region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedNode {
    /// The region.
    pub region: RegionId,
    /// The entry.
    pub node: NodeView,
}

/// The state of a node, as far as the lists prove it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Presence {
    /// It is connected to a broker.
    Connected,
    /// It was connected, and has left.
    Offline,
    /// All lists are complete, and none has it.
    Absent,
    /// No list has it, but some are unavailable.
    Unknown,
}

impl Whereabouts {
    /// Asks one gateway of each region for the node.
    pub async fn query(asked: &AdminConnection, own: &Report, name: &str) -> Result<Self, Failure> {
        let wanted = NodesQuery {
            names: BTreeSet::from([name.to_owned()]),
            with_known: true,
            // The details show whether the node has announced its stop.
            with_details: true,
            ..NodesQuery::seen_within(KEPT_FOR_MAX, own.at)
        };
        let found = nodes::query(asked, &own.core, None, &wanted, PATIENCE).await?;
        Ok(Self::in_lists(name, own, found))
    }

    /// Returns the result for a fabric whose lists are all unavailable for one reason.
    #[must_use]
    pub fn without_lists(name: &str, own: &Report, reason: &str) -> Self {
        let unknown = own.core.regions.iter().map(|view| UnknownNodes {
            region: view.region.clone(),
            reason: reason.to_owned(),
            away: false,
        });
        Self::in_lists(
            name,
            own,
            FabricNodes { unknown: unknown.collect(), ..FabricNodes::default() },
        )
    }

    /// Returns the result for these lists.
    #[must_use]
    pub fn in_lists(name: &str, own: &Report, found: FabricNodes) -> Self {
        let (mut entries, mut searched, mut unknown) = (Vec::new(), Vec::new(), found.unknown);
        for list in found.regions {
            let region = list.region;
            let has_no_broker = own
                .core
                .regions
                .iter()
                .any(|it| it.region == region && it.usable == 0 && it.observed.is_empty());
            // Such a list still shows its nodes as they were.
            if has_no_broker || !list.problem.is_empty() {
                let why = if has_no_broker {
                    "no gateway is connected to its broker"
                } else {
                    &list.problem
                };
                let reason = format!("its list is that of {}: {why}", human::moment(list.read));
                unknown.push(UnknownNodes { region, reason, away: false });
                continue;
            }
            let listed = list.nodes.into_iter().filter(|node| node.name == name);
            entries.extend(listed.map(|node| ListedNode { region: region.clone(), node }));
            searched.push(region);
        }
        // A region that is lost may have nodes, even if its collectives were never known.
        for view in own.core.regions.iter().filter(|view| view.is_lost()) {
            if !searched.contains(&view.region) && unknown.iter().all(|it| it.region != view.region)
            {
                let (region, reason) = (view.region.clone(), absence::describe(view));
                unknown.push(UnknownNodes { region, reason, away: false });
            }
        }
        unknown.sort_by(|one, other| one.region.cmp(&other.region));
        let is_site = |view: &RegionView| view.spoke || own.core.spokes.contains(&view.region);
        let is_at_site = own.core.regions.iter().any(|view| view.ours && is_site(view));
        Self { name: name.to_owned(), at: own.at, entries, searched, unknown, is_at_site }
    }

    /// Returns the state of the node.
    #[must_use]
    pub fn presence(&self) -> Presence {
        if self.connected().next().is_some() {
            Presence::Connected
        } else if !self.entries.is_empty() {
            Presence::Offline
        } else if self.unknown.is_empty() && !self.searched.is_empty() {
            Presence::Absent
        } else {
            Presence::Unknown
        }
    }

    fn connected(&self) -> impl Iterator<Item = &ListedNode> {
        self.entries.iter().filter(|entry| entry.node.state == NodeState::Connected)
    }

    /// Returns the collective for a request to the node. It prefers one of the node's own, then one that
    /// the queried gateway's region exports, and then Choria's default.
    #[must_use]
    pub fn collective<'a>(&'a self, core: &'a Snapshot) -> &'a str {
        let ours = core.regions.iter().filter(|view| view.ours);
        let ours: Vec<&String> =
            ours.flat_map(|it| it.collectives.iter().chain(&it.observed)).collect();
        let its: Vec<&String> = self.entries.iter().flat_map(|it| &it.node.collectives).collect();
        let rank =
            |name: &&String| (!its.contains(name), !ours.contains(name), *name != USUAL_COLLECTIVE);
        its.iter().chain(&ours).copied().min_by_key(rank).map_or(USUAL_COLLECTIVE, String::as_str)
    }

    /// Returns why an explained request in this collective would not be sent to the node, although the
    /// node is connected. The route is not considered.
    #[must_use]
    pub fn obstacle(&self, collective: &str, explanation: &Explanation) -> Option<String> {
        self.connected().find_map(|ListedNode { region, node }| {
            if !node.is_connected_in(collective) {
                let others = human::list(&node.collectives);
                return Some(format!("it is not in the collective {collective}, but in {others}"));
            }
            if *region == explanation.from {
                return None;
            }
            let Some(candidate) = candidate(explanation, region) else {
                let failed =
                    explanation.checks.last().filter(|_| explanation.candidates.is_empty());
                let why = failed.map_or("the region is not known there", |check| &check.detail);
                return Some(format!("not sent from {} to {region}: {why}", explanation.from));
            };
            // Hints may lag behind the list, but a request that they misdirect is sent again.
            let rejection = candidate.rejection.as_ref()?;
            let is_harmless =
                matches!(rejection, Rejection::NativelyJoined | Rejection::NotThere { .. });
            (!is_harmless).then(|| format!("not sent to {region}: {}", candidate.detail))
        })
    }

    /// Returns true if an explained request would arrive in all regions where the node is connected.
    #[must_use]
    pub fn has_route(&self, explanation: &Explanation) -> bool {
        let mut candidates = self.connected().filter_map(|it| candidate(explanation, &it.region));
        candidates.all(|it| {
            it.way.as_ref().is_none_or(|way| way.arrives()) && it.arrival_refusal().is_none()
        })
    }
}

fn candidate<'a>(explanation: &'a Explanation, region: &RegionId) -> Option<&'a CandidateView> {
    explanation.candidates.iter().find(|candidate| candidate.region == *region)
}
