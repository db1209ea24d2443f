//! Pages of the list: for operators, siblings and the file.

use std::{collections::BTreeMap, ops::Bound};

use antiphon_core::Now;

use super::{NodeList, millis};
use crate::{
    ListDetails, NodesQuery, NodesView, NoticeKind,
    node::{Node, State},
};

/// Limit for the nodes in one page, which are less than a megabyte after compression.
const PAGE_LEN_MAX: usize = 10_000;
/// The bytes of different lists of agents after which a page ends early.
const PAGE_AGENT_BYTES_MAX: usize = 256 << 10;

/// The different lists of agents in a page, with their numbers.
#[derive(Default)]
struct AgentLists<'a> {
    numbers: BTreeMap<&'a str, usize>,
    lists: Vec<String>,
    bytes: usize,
}

impl NodeList {
    /// Returns a page of the list.
    pub fn page(&self, query: &NodesQuery, now: Now) -> NodesView {
        let limit = query.limit.unwrap_or(PAGE_LEN_MAX).min(PAGE_LEN_MAX);
        let mut fitting = self.fitting(query, now);
        let mut agents = AgentLists::default();
        let mut nodes = Vec::new();
        while nodes.len() < limit
            && agents.bytes < PAGE_AGENT_BYTES_MAX
            && let Some((name, node)) = fitting.next()
        {
            let mut view = node.view(name, self.read_secs);
            if query.with_details {
                let number = node.profile.agents.as_deref().map(|list| agents.number_of(list));
                view.details = Some(node.details(number));
            }
            nodes.push(view);
        }
        let details = query.with_details.then(|| ListDetails {
            started_ms: millis(self.started.unix),
            agent_lists: agents.lists,
            sight: self.cluster.own().cloned(),
            recent_secs: self.cluster.recent_secs(now.mono),
        });
        NodesView {
            read_secs: self.read_secs,
            problem: self.problem.clone(),
            version: self.version,
            nodes,
            more: fitting.next().is_some(),
            details,
        }
    }

    /// Returns the nodes after this name, or all.
    pub(super) fn nodes_after<'a>(
        &'a self,
        name: Option<&str>,
    ) -> impl Iterator<Item = (&'a str, &'a Node)> + use<'a> {
        let after = name.map_or(Bound::Unbounded, Bound::Excluded);
        self.nodes.range::<str, _>((after, Bound::Unbounded)).map(|(name, node)| (&**name, &**node))
    }

    fn fitting(&self, query: &NodesQuery, now: Now) -> impl Iterator<Item = (&str, &Node)> {
        let within = query
            .absent_within_secs
            .map(|secs| self.conservative_unix_secs(now).saturating_sub(secs));
        let mut absent_since_secs = within.unwrap_or(query.absent_since_secs);
        if query.with_known {
            absent_since_secs = absent_since_secs.min(self.oldest_known_secs(now));
        }
        let fits = move |node: &Node| {
            // Only operators ask for recent nodes. Siblings need the dismissed ones too.
            let is_hidden = within.is_some() && node.notice.kind == NoticeKind::Dismissed;
            let is_wanted = match node.state {
                State::Connected => !query.absent,
                State::Missed { .. } => true,
                State::Left(_) => node.seen_secs >= absent_since_secs,
            };
            is_wanted && !is_hidden
        };
        // Siblings ask every second, mostly without a change.
        let has_changes = query.changed_after < self.version;
        self.nodes_after(query.after.as_deref())
            .take_while(move |_| has_changes)
            .filter(move |(_, node)| node.version > query.changed_after && fits(node))
            .filter(|(name, _)| query.names.is_empty() || query.names.contains(*name))
    }
}

impl<'a> AgentLists<'a> {
    fn number_of(&mut self, list: &'a str) -> usize {
        *self.numbers.entry(list).or_insert_with(|| {
            self.bytes += list.len();
            self.lists.push(list.to_owned());
            self.lists.len() - 1
        })
    }
}
