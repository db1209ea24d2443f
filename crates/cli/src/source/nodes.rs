//! The lists of nodes, which the gateways of each region keep.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::nodes::{Ending, NodeState, NodeView, NodesQuery, NodesView};
use antiphon_core::{GatewayId, RegionId, RegionView, Snapshot};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::task::JoinSet;

use super::{absence, admin::AdminConnection, target::Target};
use crate::{Failure, output::text::clean_line};

/// The most pages of one list. A region has up to 250,000 nodes, and a page up to 10,000.
const PAGES_MAX: usize = 100;
/// The most names in a question. For more, all nodes are requested.
const NAMES_MAX: usize = 100;

/// The reason why a gateway that has never tried to read its brokers has no list.
const UNREAD: &str = "it has not read its brokers' monitoring ports ([broker] monitors)";

/// The nodes of one region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegionNodes {
    /// The region.
    pub region: RegionId,
    /// The gateway that returned the list.
    pub gateway: GatewayId,
    /// When its brokers were last read completely, since 1970-01-01 UTC.
    pub read: Duration,
    /// The reason why the latest reading was incomplete, or an empty text.
    pub problem: String,
    /// The nodes, by name.
    pub nodes: Vec<NodeView>,
    /// The connected nodes that did not answer a ping.
    pub silent: BTreeSet<String>,
}

/// A region whose nodes are unknown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct UnknownNodes {
    /// The region.
    pub region: RegionId,
    /// The reason, for people.
    pub reason: String,
    /// True if it is a site that is away, so that no list is due. Left out if false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("$comment" = "since 0.3.0"))]
    pub away: bool,
}

/// The nodes of several regions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FabricNodes {
    /// The regions that returned their list, by name.
    pub regions: Vec<RegionNodes>,
    /// The other regions, by name.
    pub unknown: Vec<UnknownNodes>,
}

impl FabricNodes {
    /// Returns the connected nodes of this collective that are not among `answered`.
    #[must_use]
    pub fn unheard(&self, collective: &str, answered: &BTreeSet<String>) -> BTreeSet<String> {
        let regions = self.regions.iter();
        regions.flat_map(|region| region.unheard(collective, answered)).collect()
    }

    /// Marks the connected nodes of this collective that did not answer a ping. Returns the regions
    /// from which no answer came. Their nodes are not marked, because something between the regions,
    /// such as a policy, may keep all answers away.
    pub fn mark_silent(
        &mut self,
        collective: &str,
        answered: &BTreeSet<String>,
    ) -> BTreeSet<RegionId> {
        let mut without_answer = BTreeSet::new();
        for region in &mut self.regions {
            // A node that answers is not missing, even if no list shows it as connected yet.
            region.nodes.retain(|node| !is_absent(node) || !answered.contains(&node.name));
            let unheard: BTreeSet<String> = region.unheard(collective, answered).collect();
            if !unheard.is_empty() && region.nodes.iter().all(|node| !answered.contains(&node.name))
            {
                without_answer.insert(region.region.clone());
            } else {
                region.silent = unheard;
            }
        }
        without_answer
    }

    /// Marks the lists that this state of the fabric makes out of date. A region that is lost, or has
    /// no broker, is represented by its last list, which still shows its nodes as they were.
    pub fn note_losses(&mut self, core: &Snapshot, only: Option<&str>) {
        for view in core.regions.iter().filter(|view| is_wanted(view, only)) {
            if let Some(list) = self.regions.iter_mut().find(|list| list.region == view.region) {
                // A region that only observes has no usable gateways, but its list is current.
                let forwards = view.observed.is_empty();
                if gateways(core, &view.region).is_empty() || (forwards && view.is_lost()) {
                    list.problem = absence::describe(view);
                } else if forwards && view.usable == 0 {
                    "no gateway is connected to its broker".clone_into(&mut list.problem);
                }
            } else if view.is_lost() && self.unknown.iter().all(|it| it.region != view.region) {
                // It may have nodes, even if its collectives were never known.
                let (region, reason) = (view.region.clone(), absence::describe(view));
                self.unknown.push(UnknownNodes { region, reason, away: false });
            }
        }
        self.unknown.sort_by(|unknown, other| unknown.region.cmp(&other.region));
    }

    fn all(&self) -> impl Iterator<Item = &NodeView> {
        self.regions.iter().flat_map(|region| &region.nodes)
    }

    /// Removes the entries that nodes have left behind when they moved to another region. `others`
    /// has the lists of further regions.
    fn remove_moved(&mut self, others: &Self) {
        let behind = self.recencies().filter(|(_, recency)| *recency < u64::MAX);
        let mut latest: BTreeMap<String, u64> =
            behind.map(|(name, _)| (name.to_owned(), 0)).collect();
        for (name, recency) in self.recencies().chain(others.recencies()) {
            if let Some(latest) = latest.get_mut(name) {
                *latest = recency.max(*latest);
            }
        }
        for region in &mut self.regions {
            region.nodes.retain(|node| latest.get(&node.name) <= Some(&recency(node)));
        }
    }

    /// Returns the name and the [`recency`] of each node.
    fn recencies(&self) -> impl Iterator<Item = (&str, u64)> {
        self.all().map(|node| (node.name.as_str(), recency(node)))
    }
}

/// Returns when a node was last seen, or the largest number if it is connected.
fn recency(node: &NodeView) -> u64 {
    if is_absent(node) { node.seen_secs } else { u64::MAX }
}

/// Returns an entry with the state that matters for a request. A gateway lists a node as connected for a
/// minute after its connection has ended, because it may be changing servers. But it gets no requests.
fn with_present_state(node: NodeView) -> NodeView {
    let state = match node.details.as_ref().and_then(|details| details.ending) {
        None => node.state,
        Some(Ending::Silent) => NodeState::Silent,
        Some(Ending::Closed | Ending::ServerGone) => NodeState::Left,
    };
    NodeView { state, ..node }
}

fn is_absent(node: &NodeView) -> bool {
    node.state != NodeState::Connected
}

impl RegionNodes {
    fn unheard(
        &self,
        collective: &str,
        answered: &BTreeSet<String>,
    ) -> impl Iterator<Item = String> {
        let nodes = self.nodes.iter().filter(move |node| node.is_connected_in(collective));
        nodes.filter(move |node| !answered.contains(&node.name)).map(|node| node.name.clone())
    }
}

/// Asks one gateway of each region for its nodes, or only one of this region. Regions without nodes
/// are left out. A node that has moved is listed only in its new region.
pub async fn query(
    asked: &AdminConnection,
    core: &Snapshot,
    only: Option<&str>,
    wanted: &NodesQuery,
    patience: Duration,
) -> Result<FabricNodes, Failure> {
    let mut found = ask_regions(asked, core, only, wanted, patience).await?;
    let absent = found.all().filter(|node| is_absent(node));
    let mut names: BTreeSet<String> = absent.map(|node| node.name.clone()).collect();
    let mut others = FabricNodes::default();
    if !names.is_empty() && (only.is_some() || wanted.absent) {
        if names.len() > NAMES_MAX {
            names.clear();
        }
        let elsewhere = NodesQuery { names, absent: false, ..wanted.clone() };
        others = ask_regions(asked, core, None, &elsewhere, patience).await?;
        others.regions.retain(|region| only != Some(region.region.as_str()));
    }
    found.remove_moved(&others);
    found.note_losses(core, only);
    Ok(found)
}

async fn ask_regions(
    asked: &AdminConnection,
    core: &Snapshot,
    only: Option<&str>,
    wanted: &NodesQuery,
    patience: Duration,
) -> Result<FabricNodes, Failure> {
    let mut asking = JoinSet::new();
    let mut found = FabricNodes::default();
    let regions = core.regions.iter().filter(|region| has_nodes(region));
    for region in regions.filter(|view| is_wanted(view, only)) {
        let (gateways, wanted) = (gateways(core, &region.region), wanted.clone());
        if gateways.is_empty() {
            let (reason, away) = (absence::describe(region), region.is_away());
            found.unknown.push(UnknownNodes { region: region.region.clone(), reason, away });
            continue;
        }
        let (asked, region) = (asked.clone(), region.region.clone());
        asking.spawn(async move { of_region(&asked, region, gateways, wanted, patience).await });
    }
    while let Some(answered) = asking.join_next().await {
        match answered.map_err(Failure::problem)? {
            Ok(nodes) => found.regions.push(nodes),
            Err(unknown) => found.unknown.push(unknown),
        }
    }
    found.regions.sort_by(|nodes, other| nodes.region.cmp(&other.region));
    Ok(found)
}

fn is_wanted(region: &RegionView, only: Option<&str>) -> bool {
    only.is_none_or(|only| region.region.as_str() == only)
}

/// Returns true if a region exports collectives, or would if it did not only observe.
fn has_nodes(region: &RegionView) -> bool {
    !region.collectives.is_empty() || !region.observed.is_empty()
}

/// Returns the gateways of a region that can be reached, the queried gateway first.
fn gateways(core: &Snapshot, region: &RegionId) -> Vec<Target> {
    let is_here = |gateway: &GatewayId| *gateway == core.gateway;
    let members = core.gateways.iter().filter(|member| member.region == *region);
    let members = members.filter(|member| is_here(&member.gateway) || member.route.is_some());
    let mut gateways: Vec<Target> = members.map(Target::from).collect();
    gateways.sort_by_key(|target| (!is_here(&target.gateway), target.gateway.clone()));
    gateways
}

/// Returns the list of the first gateway that has one.
async fn of_region(
    asked: &AdminConnection,
    region: RegionId,
    gateways: Vec<Target>,
    wanted: NodesQuery,
    patience: Duration,
) -> Result<RegionNodes, UnknownNodes> {
    let mut reason = None;
    let mut unread = None;
    for target in gateways {
        match of_gateway(asked, &target, wanted.clone(), patience).await {
            Ok(Some(nodes)) => return Ok(nodes),
            // Only the gateway that reads for its region knows the cause.
            Ok(None) => unread = unread.or(Some((target.gateway, UNREAD.to_owned()))),
            Err(why) => reason = reason.or(Some((target.gateway, why))),
        }
    }
    let reason = reason.or(unread).map(|(gateway, why)| format!("{gateway}: {why}"));
    Err(UnknownNodes { region, reason: reason.unwrap_or_default(), away: false })
}

/// Returns the list of one gateway, or `None` if it has never tried to read its brokers.
async fn of_gateway(
    asked: &AdminConnection,
    target: &Target,
    mut wanted: NodesQuery,
    patience: Duration,
) -> Result<Option<RegionNodes>, String> {
    // Only the details show that a connection has just ended, or that a node has announced its stop.
    wanted.with_details = true;
    let mut pages = Pages::default();
    loop {
        let answer = asked.ask(target, &wanted, patience).await;
        let page = answer.map_err(|failure| failure.to_string())??.content;
        let (read, problem) = (page.read_secs, clean_line(&page.problem).into_owned());
        if read == 0 && problem.is_empty() {
            return Ok(None);
        } else if read == 0 {
            return Err(format!("it cannot read all servers of its broker: {problem}"));
        }
        wanted.after = pages.add(page)?;
        if wanted.after.is_none() {
            return Ok(Some(RegionNodes {
                region: target.region.clone(),
                gateway: target.gateway.clone(),
                read: Duration::from_secs(read),
                problem,
                nodes: pages.nodes,
                silent: BTreeSet::new(),
            }));
        }
    }
}

/// The pages of a list that were read so far.
#[derive(Debug, Default)]
struct Pages {
    count: usize,
    nodes: Vec<NodeView>,
}

impl Pages {
    /// Adds a page. Returns the name after which the next one begins, or `None` after the last page.
    ///
    /// Fails if the list would never end.
    fn add(&mut self, page: NodesView) -> Result<Option<String>, &'static str> {
        let last = page.nodes.last().filter(|_| page.more).map(|node| node.name.clone());
        self.count += 1;
        if last.is_some() {
            let before = self.nodes.last().map(|node| &node.name);
            if last.as_ref() <= before {
                return Err("it repeats its list of nodes");
            }
            if self.count >= PAGES_MAX {
                return Err("its list of nodes does not end");
            }
        }
        self.nodes.extend(page.nodes.into_iter().map(with_present_state));
        Ok(last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(names: &[&str], more: bool) -> NodesView {
        let node = |name: &&str| NodeView {
            name: (*name).to_owned(),
            state: NodeState::Connected,
            collectives: Vec::new(),
            server: String::new(),
            since_secs: 0,
            seen_secs: 0,
            changed_ms: 0,
            details: None,
            duplicate: false,
        };
        NodesView { nodes: names.iter().map(node).collect(), more, ..NodesView::default() }
    }

    /// Returns regions with one node `app` each, which is connected or was last seen at this time.
    fn fabric(regions: &[(&str, Option<u64>)]) -> FabricNodes {
        let region = |(region, seen): &(&str, Option<u64>)| {
            let mut nodes = page(&["app"], false).nodes;
            if let Some(seen) = seen {
                (nodes[0].state, nodes[0].seen_secs) = (NodeState::Left, *seen);
            }
            RegionNodes {
                region: region.parse().unwrap(),
                gateway: "g".parse().unwrap(),
                read: Duration::ZERO,
                problem: String::new(),
                nodes,
                silent: BTreeSet::new(),
            }
        };
        FabricNodes { regions: regions.iter().map(region).collect(), unknown: Vec::new() }
    }

    #[test]
    fn a_node_that_moved_is_listed_only_in_its_latest_region() {
        let listed = |ours: &[(&str, Option<u64>)], others: &[(&str, Option<u64>)]| {
            let mut found = fabric(ours);
            found.remove_moved(&fabric(others));
            let regions = found.regions.iter().filter(|region| !region.nodes.is_empty());
            regions.map(|region| region.region.to_string()).collect::<Vec<_>>()
        };
        assert_eq!(listed(&[("ap", None), ("us", Some(9))], &[]), ["ap"]);
        assert_eq!(listed(&[("ap", Some(5)), ("us", Some(9))], &[]), ["us"]);
        assert_eq!(listed(&[("us", Some(9))], &[("ap", None)]), [""; 0]);
        assert_eq!(listed(&[("ap", None), ("us", None)], &[]), ["ap", "us"], "two machines");
    }

    #[test]
    fn node_whose_connection_has_just_ended_is_not_connected() {
        let mut listed = page(&["crashed", "hung", "running"], false);
        for (node, ending) in listed.nodes.iter_mut().zip([Ending::Closed, Ending::Silent]) {
            node.details.get_or_insert_default().ending = Some(ending);
        }
        let mut pages = Pages::default();

        pages.add(listed).unwrap();

        let states: Vec<_> = pages.nodes.iter().map(|node| node.state).collect();
        assert_eq!(states, [NodeState::Left, NodeState::Silent, NodeState::Connected]);
    }

    #[test]
    fn earlier_list_is_out_of_date_once_its_region_is_lost() {
        let report = include_bytes!("../../tests/golden/report.json");
        let mut core = serde_json::from_slice::<antiphon_admin::Report>(report).unwrap().core;
        let mut found = fabric(&[("us", None)]);
        found.note_losses(&core, Some("us"));
        assert_eq!(found.regions[0].problem, "");

        core.regions.iter_mut().for_each(|region| region.route = None);
        found.note_losses(&core, Some("us"));

        assert!(found.regions[0].problem.starts_with("lost"), "{found:?}");
    }

    #[test]
    fn a_node_that_answers_a_ping_has_not_left() {
        let mut found = fabric(&[("us", Some(9))]);
        found.mark_silent("mcollective", &["app".to_owned()].into());
        assert_eq!(found.all().count(), 0);
    }

    #[test]
    fn a_list_has_as_many_pages_as_the_gateway_has() {
        let mut pages = Pages::default();
        assert_eq!(pages.add(page(&["a", "b"], true)), Ok(Some("b".to_owned())));
        assert_eq!(pages.add(page(&["c"], false)), Ok(None));
        assert_eq!(pages.nodes.len(), 3);
    }

    #[test]
    fn a_list_ends_even_if_the_gateway_does_not_end_it() {
        let mut pages = Pages::default();
        pages.add(page(&["a", "b"], true)).unwrap();
        assert!(pages.add(page(&["a", "b"], true)).is_err(), "the same page again");

        let mut pages = Pages::default();
        let names = (0..).map(|number| format!("n{number:09}"));
        let ended = names.take(PAGES_MAX + 1).find(|name| pages.add(page(&[name], true)).is_err());
        assert!(ended.is_some());
    }
}
