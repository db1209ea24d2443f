//! The facts about a region's nodes that a client gets from its adverts.
//!
//! A client prefers the tally of the region's list. These fields decide where there is no whole list.

use antiphon_wire::reach::{Nodes, ReachQuestion, RegionReport};

use crate::{
    RegionView, delivery::records::Records, fabric::hints::AssembledCollectiveHints,
    gateway::parts::view::FabricView,
};

/// The hints of one gateway about the collective of a question.
struct Witness<'a> {
    index: &'a AssembledCollectiveHints,
    has_monitors: bool,
    /// True if its broker is joined to that of another region, whose nodes get its requests too.
    is_joined: bool,
}

/// Fills in the fields about a region's nodes, and the doubt that a loss of them causes.
pub(super) fn describe(
    report: &mut RegionReport,
    region: &RegionView,
    question: &ReachQuestion,
    records: &Records,
    view: FabricView<'_>,
) {
    let witnesses = witnesses(region, question, view);
    let hints = witnesses.iter().map(|witness| &witness.index.hints);
    let had_nodes = records.had_nodes(&region.region, &question.collective, view.now.mono);
    report.nodes =
        presence(&witnesses).unwrap_or(if had_nodes { Nodes::Present } else { Nodes::Unknown });
    let wanted_agent = question.wanted_agent.as_ref().filter(|_| report.nodes == Nodes::Present);
    report.has_agent = wanted_agent.is_some_and(|agent| {
        hints.clone().any(|hints| hints.complete && hints.agents.contains(agent))
    });
    // A gateway keeps advertising its reading for a while after a sibling has taken over.
    report.disconnected = hints
        .max_by_key(|hints| (hints.read, hints.disconnected))
        .map_or(0, |hints| hints.disconnected);
    // The lost nodes may all be in other collectives, or lack the wanted agent.
    let lacks_none = !report.tallies.is_empty()
        && report.tallies.values().all(|tally| tally.absent == 0 && !tally.is_partial);
    let loss = region.troubles.node_loss.filter(|loss| loss.is_unannounced && !lacks_none);
    if let Some(loss) = loss {
        report.nodes = Nodes::Present;
        report.doubt = Some(format!(
            "many of its {} nodes have suddenly left its broker: tell its operators, or go on \
             without them with --allow-missing-regions {}",
            loss.nodes, region.region
        ));
    }
}

/// Returns the hints of the region's gateways that can be reached.
fn witnesses<'a>(
    region: &'a RegionView,
    question: &ReachQuestion,
    view: FabricView<'a>,
) -> Vec<Witness<'a>> {
    let FabricView { adverts, fabric, me, .. } = view;
    let all = adverts.hints().of_region(&region.region);
    let live = all.filter(|(gateway, _)| {
        **gateway == me.gateway || adverts.is_active_with_healthy_route(gateway, &fabric.routes)
    });
    let witnesses = live.filter_map(|(gateway, hints)| {
        let topology = adverts.database().topology(gateway);
        Some(Witness {
            index: hints.get(&question.collective)?,
            has_monitors: hints.monitors,
            is_joined: topology.is_some_and(|(_, topology)| !topology.native.is_empty()),
        })
    });
    witnesses.collect()
}

/// Returns whether nodes should answer, if the current hints show that.
fn presence(witnesses: &[Witness<'_>]) -> Option<Nodes> {
    let is_empty = witnesses.iter().all(|witness| witness.index.hints.identities == 0)
        && witnesses.iter().any(|witness| witness.index.complete && !witness.is_joined);
    // A sibling without monitors remembers earlier replies, whatever a complete reading shows.
    let informed = witnesses.iter().filter(|witness| witness.has_monitors || !is_empty);
    let hints = informed.map(|witness| &witness.index.hints);
    let stated = hints.clone().filter_map(|hints| hints.expects_nodes).max();
    match stated.or_else(|| hints.filter_map(|hints| hints.shows_nodes()).max()) {
        Some(true) => Some(Nodes::Present),
        Some(false) | None if is_empty => Some(Nodes::Absent),
        // A node may just have started, so the client must still wait for the region's count.
        Some(false) => Some(Nodes::Unknown),
        None => None,
    }
}
