//! The state of one node in the regions' node lists, and whether a request reaches it.
//!
//! `explain`, `trace` and the console all show the result of [`Whereabouts::judge`].

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::{
    Report,
    nodes::{NodeState, NodeView, NodesQuery},
};
use antiphon_core::{CandidateView, Explanation, RegionId, RegionView, Rejection};

use super::{
    admin::AdminConnection,
    nodes::{self, FabricNodes, UnknownNodes},
};
use crate::{
    Failure,
    output::{human, summary::names},
};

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
    /// The region of the queried gateway.
    here: RegionId,
    /// The collectives that each region exports or observes. Its list shows no others.
    exports: BTreeMap<RegionId, BTreeSet<String>>,
}

/// The state of a node, and the fate of a request for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeVerdict {
    /// Its entries in the lists.
    pub whereabouts: Whereabouts,
    /// The reason why the request would not reach the node, apart from the node's own state.
    pub obstacle: Option<String>,
}

impl NodeVerdict {
    /// Returns true if the node gets the request. Without its region's list, the routes decide.
    #[must_use]
    pub fn is_reachable(&self) -> bool {
        match self.whereabouts.presence() {
            Presence::Connected | Presence::Unknown => self.obstacle.is_none(),
            Presence::Offline | Presence::Absent => false,
        }
    }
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
            if !list.problem.is_empty() {
                let reason =
                    format!("its list is that of {}: {}", human::moment(list.read), list.problem);
                unknown.push(UnknownNodes { region, reason, away: false });
                continue;
            }
            let listed = list.nodes.into_iter().filter(|node| node.name == name);
            entries.extend(listed.map(|node| ListedNode { region: region.clone(), node }));
            searched.push(region);
        }
        unknown.sort_by(|one, other| one.region.cmp(&other.region));
        let is_site = |view: &RegionView| view.spoke || own.core.spokes.contains(&view.region);
        let is_at_site = own.core.regions.iter().any(|view| view.ours && is_site(view));
        let exports = own.core.regions.iter().map(|view| {
            (view.region.clone(), view.collectives.iter().chain(&view.observed).cloned().collect())
        });
        Self {
            name: name.to_owned(),
            at: own.at,
            entries,
            searched,
            unknown,
            is_at_site,
            here: own.core.region.clone(),
            exports: exports.collect(),
        }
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
    pub fn collective(&self) -> &str {
        let ours: Vec<&String> = self.exports.get(&self.here).into_iter().flatten().collect();
        let its: Vec<&String> = self.entries.iter().flat_map(|it| &it.node.collectives).collect();
        let rank =
            |name: &&String| (!its.contains(name), !ours.contains(name), *name != USUAL_COLLECTIVE);
        its.iter().chain(&ours).copied().min_by_key(rank).map_or(USUAL_COLLECTIVE, String::as_str)
    }

    /// Returns the subject of a request for the node, in the given collective or else in its own.
    #[must_use]
    pub fn subject(&self, collective: Option<&str>) -> String {
        format!("{}.node.{}", collective.unwrap_or(self.collective()), self.name)
    }

    /// Decides whether a request on the node's [subject](Self::subject) reaches it. The explanation must
    /// include the rules of the regions that get or carry the request.
    #[must_use]
    pub fn judge(self, explanation: &Explanation) -> NodeVerdict {
        let collective = explanation.subject.split('.').next().unwrap_or_default();
        let obstacle = match self.presence() {
            Presence::Connected => {
                self.connected().find_map(|entry| self.obstacle(entry, collective, explanation))
            }
            Presence::Offline => {
                let mut regions = self.entries.iter().map(|entry| &entry.region);
                regions.find(|region| !self.is_exported(region, collective)).map(|region| {
                    format!(
                        "its region {region} does not export the collective {collective}, so the \
                         node may be connected in it"
                    )
                })
            }
            Presence::Absent => {
                let hiding = self.searched.iter().filter(|it| !self.is_exported(it, collective));
                names(hiding).map(|regions| {
                    format!(
                        "the collective {collective} is not exported by {regions}, so a node there \
                         is in no list if it has no other collective"
                    )
                })
            }
            Presence::Unknown if explanation.is_deliverable() => None,
            Presence::Unknown => {
                let mut sent = explanation.candidates.iter().filter(|it| it.rejection.is_none());
                let unsent = || "a request for it is sent to no other region".to_owned();
                Some(sent.find_map(obstacle_on_route).unwrap_or_else(unsent))
            }
        };
        NodeVerdict { whereabouts: self, obstacle }
    }

    fn is_exported(&self, region: &RegionId, collective: &str) -> bool {
        self.exports.get(region).is_some_and(|exports| exports.contains(collective))
    }

    /// Returns why an explained request would not reach a node that is connected.
    fn obstacle(
        &self,
        ListedNode { region, node }: &ListedNode,
        collective: &str,
        explanation: &Explanation,
    ) -> Option<String> {
        let from = &explanation.from;
        // The node may well be in this collective, because its entry shows only exported ones.
        if !self.is_exported(region, collective) {
            let effect = if region == from {
                "gateways do not know whether the node is in it"
            } else {
                "no request from another region reaches the node in it"
            };
            return Some(format!(
                "its region {region} does not export the collective {collective}, so {effect}"
            ));
        }
        if !node.is_connected_in(collective) {
            let others = human::list(&node.collectives);
            return Some(format!("it is not in the collective {collective}, but in {others}"));
        }
        if region == from {
            return None;
        }
        let Some(candidate) = explanation.candidates.iter().find(|it| it.region == *region) else {
            let failed = explanation.checks.last().filter(|_| explanation.candidates.is_empty());
            let why = failed.map_or("the region is not known there", |check| &check.detail);
            return Some(format!("not sent from {from} to {region}: {why}"));
        };
        let Some(rejection) = &candidate.rejection else { return obstacle_on_route(candidate) };
        // Hints may lag behind the list, but a request that they misdirect is sent again.
        if matches!(rejection, Rejection::NativelyJoined | Rejection::NotThere { .. }) {
            return None;
        }
        Some(format!("not sent to {region}: {}", candidate.detail))
    }
}

/// Returns why a request that is sent to a region is not published there.
fn obstacle_on_route(candidate: &CandidateView) -> Option<String> {
    let region = &candidate.region;
    if candidate.way.as_ref().is_some_and(|way| !way.arrives()) {
        return Some(format!("there is no working route to {region}"));
    }
    let arrival = candidate.arrival.as_ref()?;
    let reason = arrival.refused?;
    if candidate.is_blocked() {
        Some(format!("refused on the way to {region} ({reason}): {}", arrival.detail))
    } else {
        Some(format!("{region} refuses the request ({reason}): {}", arrival.detail))
    }
}
