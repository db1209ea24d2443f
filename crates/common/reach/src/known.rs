//! Finds the nodes that a discovery has missed, by comparing its replies with each region's node
//! list.
//!
//! A count proves that no reply was lost, but says nothing about a node that never replied.
//! Fetching all names for every command would find such a node, but costs too much in a large
//! fleet. So the comparison has two steps, and the second is only needed if a node may have been
//! missed.
//!
//! 1. With its count, each gateway reports a *tally*: the number and a checksum of the nodes in its
//!    list. If that matches the replies, no known node was missed.
//! 2. Otherwise, the client divides its replies into up to 1,024 buckets, and sends a checksum of
//!    each. The gateway returns the names in the buckets that differ, and those of the nodes that
//!    are offline. That costs one more round trip.
//!
//! For example, `us` knows 5,000 nodes, and 4,999 reply. The client fetches the few names in one
//! bucket, and finds that `web7.us` is not among its replies. If the discovery has a filter on
//! facts or classes, the silence of a connected node shows nothing, because it may not match. The
//! client then sends no checksums.
//!
//! Every gateway of a region has its own copy of the list. The copies are usually equal. While they
//! differ, a node counts as known if any copy has it. The invariant is that a gateway with an
//! outdated copy cannot hide a missed node.
//!
//! The other end of this exchange is `shell/names.rs` in the crate `gateway`.

mod fetch;
mod list;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_wire::RequestId;
use antiphon_wire::reach::{
    Digest, NamesAnswer, NamesQuery, NamesQuestion, Scope, SenderHash, Senders, Tally,
};

use self::fetch::Fetch;
use self::list::{Answered, List};
use crate::{MissedNodes, Thoroughness};

/// Limit on the number of regions, because their names come from unverified replies and answers.
/// Further regions are treated as having no list.
const REGIONS_MAX: usize = 16_384;
/// Limit on the different copies of one region's list. Further ones are ignored.
const LISTS_MAX: usize = 32;
/// Limit on the open questions for names. A gateway passes on only a few at a time.
const OPEN_FETCHES_MAX: usize = 16;
/// Limit on the names of all regions. Beyond it, there are only numbers.
const NAMES_MAX: usize = 1_000_000;

/// The reports on the node lists of all addressed regions, by region.
pub(crate) type NodeListReports<'a> = BTreeMap<&'a str, &'a NodeListReport>;

/// The gateways' reports on the node list of one region.
#[derive(Debug)]
pub(crate) struct NodeListReport {
    /// True if the region's replies reach the client without passing a gateway, and so name no
    /// region.
    pub(crate) is_local: bool,
    pub(crate) tallies: Vec<(NodeListSource, Tally)>,
    /// True if the region is in doubt whatever its count shows, and the count, which brings the
    /// tallies, is still awaited.
    pub(crate) is_tally_late: bool,
    /// The number of nodes that are not connected, according to its hints.
    pub(crate) disconnected: u64,
    pub(crate) failed_sibling: Option<FailedSibling>,
}

impl NodeListReport {
    /// Returns true if the region has a list, and every copy is complete and has this number of
    /// connected nodes.
    pub(crate) fn all_copies_list_exactly(&self, connected: u64) -> bool {
        let fits = |(_, tally): &(NodeListSource, Tally)| {
            !tally.is_partial && tally.connected() == connected
        };
        !self.tallies.is_empty() && self.tallies.iter().all(fits)
    }
}

/// A gateway of the client's region that may have died with its broker, whose nodes would then be missing.
#[derive(Debug)]
pub(crate) struct FailedSibling {
    pub(crate) gateway: String,
    /// True if its siblings report it as dead, which takes them some seconds. Until then, the client only
    /// sees that it answers no question.
    pub(crate) is_lost: bool,
}

/// The result of comparing the replies of one region with its lists.
#[derive(Debug, Default)]
pub(crate) struct NodeListComparison {
    pub(crate) missed: MissedNodes,
    /// True if the region has shown no list of all its nodes.
    pub(crate) is_unlisted: bool,
    /// The [`FailedSibling`], if nodes may be missing because of it.
    pub(crate) dead_sibling: Option<String>,
    /// True if only a ping without the filter can show whether a broker has died.
    pub(crate) needs_companion: bool,
}

/// The address of one copy of a list: the `gateway` that has it, and the gateway on the client's
/// broker `via` which the client asks. See [`NamesQuestion`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeListSource {
    pub(crate) via: String,
    pub(crate) gateway: String,
}

/// The known nodes that should answer a discovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExpectedRepliers {
    /// All in the scope.
    All,
    /// Only those that match a filter, so the silence of a connected node shows nothing.
    Matching,
}

/// The state of the comparison, which lasts for all pings of a search.
#[derive(Debug)]
pub(crate) struct KnownNodes {
    scope: Scope,
    thoroughness: Thoroughness,
    replies: RepliedNodes,
    regions: BTreeMap<String, RegionNodeLists>,
    questions: u32,
    names: usize,
}

#[derive(Debug, Default)]
struct RegionNodeLists {
    is_local: bool,
    lists: Vec<List>,
}

/// The nodes that have replied. The driver limits their number.
#[derive(Debug)]
struct RepliedNodes {
    expected: ExpectedRepliers,
    /// The time of each node's first reply, from whichever region.
    first: BTreeMap<SenderHash, Duration>,
    local: RepliedNodesOfRegion,
    remote: BTreeMap<String, RepliedNodesOfRegion>,
}

#[derive(Debug, Default)]
struct RepliedNodesOfRegion {
    nodes: BTreeSet<SenderHash>,
    summary: Senders,
    /// The time of the latest reply of a new node.
    latest: Duration,
}

impl KnownNodes {
    pub(crate) fn new(
        scope: Scope,
        expected: ExpectedRepliers,
        thoroughness: Thoroughness,
    ) -> Self {
        let replies = RepliedNodes::new(expected);
        Self { scope, thoroughness, replies, regions: BTreeMap::new(), questions: 0, names: 0 }
    }

    pub(crate) fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Notes a reply. Returns true if it is the first of this node from this region.
    pub(crate) fn on_reply(
        &mut self,
        sender: SenderHash,
        region: Option<&str>,
        at: Duration,
    ) -> bool {
        self.replies.record_reply(sender, region, at)
    }

    /// Returns the number and checksum of the nodes that have replied from a region or, for `None`,
    /// without passing a gateway.
    pub(crate) fn senders_from_region(&self, region: Option<&str>) -> Senders {
        let replies =
            region.map_or(Some(&self.replies.local), |name| self.replies.remote.get(name));
        replies.map(|replies| replies.summary).unwrap_or_default()
    }

    /// Returns the sum of the numbers of nodes that have answered from each region.
    pub(crate) fn replied_node_count(&self) -> u64 {
        let all = self.replies.remote.values().chain([&self.replies.local]);
        all.map(|replies| replies.summary.nodes).sum()
    }

    /// Forgets all names, and the tallies of other regions.
    pub(crate) fn forget_names_and_remote_tallies(&mut self) {
        self.regions.retain(|_, region| region.is_local);
        self.lists_mut().for_each(List::drop_fetch);
        self.names = 0;
    }

    /// Returns true if names have not arrived in time.
    pub(crate) fn has_name_fetch_timed_out(&self) -> bool {
        let lists = self.regions.values().flat_map(|region| &region.lists);
        lists.filter_map(List::fetch).any(Fetch::has_expired)
    }

    /// Drops the unfinished fetches of names, so that a repeated ping can start them again.
    pub(crate) fn on_discovery_repeated(&mut self) {
        self.lists_mut().for_each(List::drop_unfinished_fetch);
    }

    /// Forgets the replies, and the names that were fetched by comparison with them.
    pub(crate) fn forget_replies(&mut self) {
        self.replies = RepliedNodes::new(self.replies.expected);
        self.regions.clear();
    }

    /// Stores the latest tallies. A region without any keeps those of an earlier ping.
    pub(crate) fn store_tallies(&mut self, list_reports: &NodeListReports<'_>) {
        for (&name, list_report) in list_reports {
            let has_room = self.regions.len() < REGIONS_MAX || self.regions.contains_key(name);
            if has_room && !list_report.tallies.is_empty() {
                self.regions.entry(name.to_owned()).or_default().store_tallies(list_report);
            }
        }
    }

    /// Begins to fetch the names of the regions whose tallies differ from their replies, except for
    /// those whose replies are `awaited`. Gives up fetches that have made no progress within
    /// `timeout`.
    pub(crate) fn start_fetching_missing_names(
        &mut self,
        list_reports: &NodeListReports<'_>,
        awaited: &BTreeSet<String>,
        timeout: Duration,
        now: Duration,
    ) {
        self.name_fetches_mut().for_each(|fetch| fetch.expire(now));
        let mut open = self.name_fetches_mut().filter(|fetch| fetch.due().is_some()).count();
        for (&name, list_report) in list_reports {
            let Some(region) = self.regions.get_mut(name) else { continue };
            // A remote region reveals names only after one of its nodes has replied, because that
            // shows that it accepts the caller.
            let Some(replies) = self.replies.of_region(name, region) else { continue };
            let needs_names =
                self.thoroughness != Thoroughness::Numbers || list_report.failed_sibling.is_some();
            if !needs_names || awaited.contains(name) {
                continue;
            }
            let answered = self.replies.replies_to_compare(name, region);
            for list in region.lists.iter_mut().filter(|list| list.lacks_names(&answered)) {
                if open == OPEN_FETCHES_MAX {
                    return;
                }
                open += 1;
                let digest = (answered.expected == ExpectedRepliers::All)
                    .then(|| Digest::of(replies.nodes.iter().copied()));
                let query = NamesQuery { scope: self.scope.clone(), answered: digest, after: None };
                list.begin_fetch(Fetch::new(query, timeout, now), &answered);
            }
        }
    }

    /// Returns true if names are wanted of a region whose tally may be on its way.
    pub(crate) fn awaits_node_list_tally(&self, list_reports: &NodeListReports<'_>) -> bool {
        self.thoroughness != Thoroughness::Numbers
            && list_reports.values().any(|list_report| list_report.is_tally_late)
    }

    /// Returns the time of the next question for names, or `None` if no names are awaited.
    pub(crate) fn next_names_question_at(&self) -> Option<Duration> {
        let lists = self.regions.values().flat_map(|region| &region.lists);
        lists.filter_map(|list| list.fetch()?.due()).min()
    }

    /// Returns a question for names, if one is due.
    pub(crate) fn take_due_names_question(
        &mut self,
        request: &RequestId,
        now: Duration,
    ) -> Option<NamesQuestion> {
        self.questions = self.questions.wrapping_add(1);
        let unused_number = self.questions;
        self.lists_mut().find_map(|list| list.question(unused_number, request, now))
    }

    pub(crate) fn on_names_answer(&mut self, answer: NamesAnswer, now: Duration) {
        let page = answer.page.filter(|_| self.names < NAMES_MAX);
        let fetch = self.name_fetches_mut().find(|fetch| fetch.awaits(answer.number));
        self.names += fetch.map_or(0, |fetch| fetch.on_page(page, now));
    }

    /// Returns the time at which a known node last replied for the first time, in the regions from
    /// which more replies are expected.
    pub(crate) fn last_new_reply_at(&self) -> Option<Duration> {
        if self.thoroughness == Thoroughness::Numbers {
            return None;
        }
        let of_region = |(name, region): (&String, &RegionNodeLists)| {
            let answered = self.replies.replies_to_compare(name, region);
            region.lists.iter().filter_map(|list| list.progress(&answered)).max()
        };
        self.regions.iter().filter_map(of_region).max()
    }

    /// Compares the replies of a region with its lists.
    pub(crate) fn compare_replies_with_lists(
        &self,
        name: &str,
        list_report: &NodeListReport,
    ) -> NodeListComparison {
        let without_list = RegionNodeLists::default();
        let region = self.regions.get(name).unwrap_or(&without_list);
        let answered = self.replies.replies_to_compare(name, region);
        let missed = if region.lists.is_empty() {
            MissedNodes { unnamed_disconnected: list_report.disconnected, ..MissedNodes::default() }
        } else {
            list::missed(&region.lists, &answered)
        };
        let is_unlisted = !region.lists.iter().any(List::is_whole);
        let sibling = list_report.failed_sibling.as_ref();
        let is_lost = sibling.is_some_and(|sibling| sibling.is_lost);
        let needs_companion = is_lost && answered.expected == ExpectedRepliers::Matching;
        // If the sibling is reported as lost, doubt the region unless the lists prove that no
        // server is missing. A sibling that is only silent may just be busy. In that case, doubt
        // the region only if at least half of the nodes of one server are silent too.
        let lacks_a_server = |list: &List| list.lacks_a_server(&answered).unwrap_or(is_lost);
        let dead_sibling = sibling
            .filter(|_| !needs_companion)
            .filter(|_| (is_lost && is_unlisted) || region.lists.iter().any(lacks_a_server))
            .map(|sibling| sibling.gateway.clone());
        NodeListComparison { missed, is_unlisted, dead_sibling, needs_companion }
    }

    fn lists_mut(&mut self) -> impl Iterator<Item = &mut List> {
        self.regions.values_mut().flat_map(|region| &mut region.lists)
    }

    fn name_fetches_mut(&mut self) -> impl Iterator<Item = &mut Fetch> {
        self.lists_mut().filter_map(List::fetch_mut)
    }
}

impl RegionNodeLists {
    fn store_tallies(&mut self, list_report: &NodeListReport) {
        self.is_local = list_report.is_local;
        // In a large region, tallies change all the time. Keep the lists whose names are fetched or
        // being fetched, or the client would start again with every new tally.
        self.lists.retain(|list| list.fetch().is_some());
        for (source, tally) in &list_report.tallies {
            let is_known = self.lists.iter_mut().any(|list| list.adopt(source, tally));
            if !is_known && self.lists.len() < LISTS_MAX {
                self.lists.push(List::new(source.clone(), *tally));
            }
        }
    }
}

impl RepliedNodes {
    fn new(expected: ExpectedRepliers) -> Self {
        Self {
            expected,
            first: BTreeMap::new(),
            local: RepliedNodesOfRegion::default(),
            remote: BTreeMap::new(),
        }
    }

    fn record_reply(&mut self, sender: SenderHash, region: Option<&str>, at: Duration) -> bool {
        self.first.entry(sender).or_insert(at);
        if let Some(name) = region
            && self.remote.len() < REGIONS_MAX
            && !self.remote.contains_key(name)
        {
            self.remote.insert(name.to_owned(), RepliedNodesOfRegion::default());
        }
        let replies = region.map_or(Some(&mut self.local), |name| self.remote.get_mut(name));
        let Some(replies) = replies else { return false };
        let is_new = replies.nodes.insert(sender);
        if is_new {
            replies.summary = replies.summary.with(sender);
            replies.latest = at;
        }
        is_new
    }

    fn of_region(&self, name: &str, region: &RegionNodeLists) -> Option<&RepliedNodesOfRegion> {
        if region.is_local { Some(&self.local) } else { self.remote.get(name) }
    }

    fn replies_to_compare(&self, name: &str, region: &RegionNodeLists) -> Answered<'_> {
        let replies = self.of_region(name, region);
        Answered {
            expected: self.expected,
            anywhere: &self.first,
            here: replies.map(|replies| replies.summary).unwrap_or_default(),
            latest_here: replies.map(|replies| replies.latest).unwrap_or_default(),
        }
    }
}
