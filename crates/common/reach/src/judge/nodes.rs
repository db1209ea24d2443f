//! The third question: did all nodes of the region reply?
//!
//! The proof is the region's node list, which [`crate::known`] compares with the replies when a
//! search ends. Without a list, hints show only whether a silent region should have replied. If a
//! filter could explain the silence, the search sends further pings: see `search/companion.rs` and
//! `search/recheck.rs`.

use std::time::Duration;

use antiphon_wire::reach::{Count, Nodes};

use super::RegionEvidence;
use crate::Audience;
use crate::doubt::{Doubt, DoubtCause, DoubtRemedy};
use crate::known::{FailedSibling, NodeListReport};

/// Returns true if the region may have nodes.
///
/// A region that is reported as empty still may, if it has disconnected nodes. A new node announces
/// its start, but a known one reconnects without notice, and may have done so since the last poll.
pub(crate) fn region_may_have_nodes(evidence: &RegionEvidence<'_>) -> bool {
    let RegionEvidence { region, observed, .. } = evidence;
    region.report.nodes != Nodes::Absent
        || region.report.disconnected > 0
        || region.lists_connected_nodes()
        || evidence.has_any_node_replied()
        || observed.is_strict
}

/// Returns true if the region is silent in a search for an agent, although it has nodes.
pub(crate) fn silence_may_mean_agent_is_missing(evidence: &RegionEvidence<'_>) -> bool {
    evidence.observed.audience.agent().is_some()
        && evidence.region.nodes() == Nodes::Present
        && !evidence.has_any_node_replied()
}

/// Returns the gateways' reports on the region's node list, for the comparison with the replies.
pub(crate) fn node_list_report(
    RegionEvidence { region, answers, observed, .. }: &RegionEvidence<'_>,
) -> NodeListReport {
    let report = &region.report;
    let may_have_died = report.is_local && observed.mute_gateway.is_none();
    let silent = may_have_died.then(|| answers.silent_siblings().next()).flatten();
    let gateway = report.lost_sibling.as_ref().or(silent.map(|sibling| &sibling.gateway));
    let is_lost = report.lost_sibling.is_some();
    NodeListReport {
        is_local: report.is_local,
        tallies: region.tallies.clone(),
        is_tally_late: report.doubt.is_some()
            && region.tallies.is_empty()
            && matches!(report.count, Some(Count::Awaited(_))),
        disconnected: report.disconnected,
        failed_sibling: gateway.cloned().map(|gateway| FailedSibling { gateway, is_lost }),
    }
}

/// Returns the doubts about a region that has received the request, if none of its nodes has
/// replied.
pub(super) fn doubts_if_no_node_replied(
    evidence: &RegionEvidence<'_>,
) -> impl Iterator<Item = Doubt> {
    let doubts = (!evidence.has_any_node_replied())
        .then(|| [doubt_from_clock_skew(evidence), doubt_if_a_reply_was_expected(evidence)]);
    doubts.into_iter().flatten().flatten()
}

/// Returns a doubt if the clocks differ so much that nodes discard the request as expired.
fn doubt_from_clock_skew(
    RegionEvidence { region, observed, .. }: &RegionEvidence<'_>,
) -> Option<Doubt> {
    let clock = region.report.clock?;
    let ahead = clock.earliest.saturating_sub(region.unix);
    let offset = Duration::from_secs(ahead.max(region.unix.saturating_sub(clock.latest)));
    let cause =
        if ahead > 0 { DoubtCause::ClockAhead(offset) } else { DoubtCause::ClockBehind(offset) };
    (offset >= observed.ttl).then_some(Doubt::Unproven(cause, DoubtRemedy::None))
}

/// Returns a doubt if at least one node should have answered.
fn doubt_if_a_reply_was_expected(
    RegionEvidence { region, observed, .. }: &RegionEvidence<'_>,
) -> Option<Doubt> {
    let must_answer = match observed.audience {
        Audience::All => true,
        Audience::WithAgent(_) => region.lists_connected_nodes() || region.report.has_agent,
        Audience::Selected | Audience::InRegions(_) | Audience::Service => false,
    };
    match must_answer.then(|| region.nodes())? {
        Nodes::Absent => None,
        Nodes::Unknown => Some(Doubt::MayBeEmpty),
        Nodes::Present if region.report.is_local => {
            Some(Doubt::Missing(DoubtCause::NoNodeAnswered))
        }
        // Receipts have a connection of their own, so they overtake replies on a congested link.
        // The replies may therefore still arrive.
        Nodes::Present => Some(Doubt::Late(DoubtCause::NoNodeAnswered)),
    }
}
