//! Shows a node's entry in the regions' node lists. `explain`, `trace` and the console begin with it.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::nodes::{NodeState, NodeView, NoticeKind};
use antiphon_core::RegionId;
use schemars::JsonSchema;
use serde::Serialize;

use super::document::Timestamp;
use crate::{
    output::{
        human,
        summary::names,
        table::{Cell, Table, Tone},
    },
    source::{
        nodes::UnknownNodes,
        whereabouts::{ListedNode, NodeVerdict, Presence, Whereabouts},
    },
};

/// The most reasons for unavailable lists in a table. The document has all.
const REASONS_MAX: usize = 10;

/// Returns the table for people.
#[must_use]
pub fn table(NodeVerdict { whereabouts: node, obstacle }: &NodeVerdict) -> Table {
    let tone = match node.presence() {
        Presence::Connected => Tone::Good,
        Presence::Offline | Presence::Absent => Tone::Problem,
        Presence::Unknown => Tone::Warning,
    };
    let mut pairs =
        vec![("node", node.name.as_str().into()), ("state", Cell::from(summary(node)).tone(tone))];
    pairs.extend(obstacle.as_deref().map(|why| ("problem", Cell::from(why).tone(Tone::Problem))));
    let mut by_reason: BTreeMap<&str, Vec<&RegionId>> = BTreeMap::new();
    for unknown in &node.unknown {
        by_reason.entry(&unknown.reason).or_default().push(&unknown.region);
    }
    for (reason, regions) in by_reason.into_iter().take(REASONS_MAX) {
        let text = format!("{}: {reason}", names(regions).unwrap_or_default());
        pairs.push(("no list of", Cell::from(text).tone(Tone::Warning)));
    }
    Table::pairs(pairs)
}

/// Returns the state of the node in one line.
fn summary(node: &Whereabouts) -> String {
    let searched = names(&node.searched);
    match (node.presence(), searched) {
        (Presence::Connected | Presence::Offline, _) => {
            let entries = node.entries.iter().map(|entry| describe(entry, node.at));
            entries.collect::<Vec<_>>().join("; ")
        }
        (Presence::Absent, Some(regions)) if node.is_at_site => format!(
            "not in the node lists of {regions}: check its name, or run this command at a hub, because a site cannot see other sites"
        ),
        (Presence::Absent, Some(regions)) => {
            format!(
                "not in the node lists of {regions}: check its name, that it has started, and that its region exports its collective"
            )
        }
        (Presence::Unknown, Some(regions)) => {
            format!("unknown: not in the node lists of {regions}, and the others are unavailable")
        }
        (Presence::Absent | Presence::Unknown, None) => {
            "unknown: no node list is available".to_owned()
        }
    }
}

fn describe(ListedNode { region, node }: &ListedNode, now: Duration) -> String {
    match departure(node, now) {
        Some(departure) => format!("offline in {region}: {departure}"),
        None => format!("connected in {region}"),
    }
}

/// Returns how and when a node went offline, or `None` if it is connected.
pub(super) fn departure(node: &NodeView, now: Duration) -> Option<String> {
    let ago = human::span(now.saturating_sub(Duration::from_secs(node.seen_secs)));
    match node.state {
        NodeState::Connected => None,
        NodeState::Silent => Some(format!("silent, and disconnected by its broker {ago} ago")),
        NodeState::Left if has_stopped(node) => Some(format!("stopped {ago} ago")),
        NodeState::Left => Some(format!("disconnected {ago} ago")),
    }
}

/// Returns true if the node has announced its stop.
fn has_stopped(node: &NodeView) -> bool {
    let notice = node.details.as_ref().and_then(|details| details.notice);
    notice.is_some_and(|notice| notice.kind == NoticeKind::Stopped)
}

/// A node's entry in the regions' node lists.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "NodeWhereabouts")]
pub(super) struct Entry<'a> {
    /// Its identity.
    name: &'a str,
    /// Its state.
    state: Presence,
    /// The state in one line, for people.
    summary: String,
    /// True if the request reaches it. If its state is unknown, only the routes and rules count.
    #[schemars(extend("$comment" = "since 0.12.0"))]
    reachable: bool,
    /// The reason why the request does not reach it, apart from its state, for people; else null.
    #[schemars(extend("$comment" = "since 0.12.0"))]
    problem: Option<&'a str>,
    /// The regions whose lists have it.
    regions: Vec<&'a RegionId>,
    /// When it was last seen connected, RFC 3339 in UTC; null if no list has it.
    seen: Option<Timestamp>,
    /// The regions whose lists are unavailable or out of date.
    unknown: &'a [UnknownNodes],
}

pub(super) fn entry(verdict: &NodeVerdict) -> Entry<'_> {
    let node = &verdict.whereabouts;
    let seen = node.entries.iter().map(|entry| entry.node.seen_secs).max();
    Entry {
        name: &node.name,
        state: node.presence(),
        summary: summary(node),
        reachable: verdict.is_reachable(),
        problem: verdict.obstacle.as_deref(),
        regions: node.entries.iter().map(|entry| &entry.region).collect(),
        seen: seen.map(|secs| Duration::from_secs(secs).into()),
        unknown: &node.unknown,
    }
}

#[cfg(test)]
mod tests {
    use antiphon_admin::Report;

    use super::*;
    use crate::source::nodes::FabricNodes;

    #[test]
    fn node_that_a_site_cannot_find_may_be_at_another_site() {
        for (is_site, advice) in [(false, "that it has started"), (true, "at a hub")] {
            let mut report: Report =
                serde_json::from_slice(include_bytes!("../../tests/golden/report.json")).unwrap();
            report.core.regions.retain(|view| view.ours);
            report.core.regions[0].spoke = is_site;
            let mut node = Whereabouts::in_lists("n1", &report, FabricNodes::default());
            node.searched.push(report.core.regions[0].region.clone());

            let text = summary(&node);

            assert!(text.contains(advice), "{text}");
        }
    }
}
