//! The verdict on a request: a table with one row for each region.
//!
//! Only this file changes the table. [`crate::judge`] answers the questions for a row, and [`columns`] reads it.

mod columns;

use std::collections::{BTreeMap, BTreeSet};

use antiphon_text::printable::clean_line;
use antiphon_wire::Cluster;
use antiphon_wire::reach::{Delivery, ObstacleKind, RegionReport, Unasked};

use crate::answers::Answers;
use crate::doubt::{Doubt, DoubtCause, DoubtRemedy};
use crate::judge::{ClientObservations, RegionEvidence, delivery, nodes, replies};
use crate::known::{KnownNodes, NodeListComparison, NodeListReport};
use crate::room::MergedLimits;
use crate::{INTERRUPTED, Missing, MissingRegion};

/// The reason why gateways that are cut off cannot know which regions are missing.
pub const NO_REGION_REACHED: &str = "the gateways have reached no other region since their start";

/// The verdicts for all regions, if no further evidence arrives.
#[derive(Debug, Default)]
pub struct Judgement {
    rows: BTreeMap<String, Row>,
    /// The gaps that come from no row: sources, names that stand for no region, and predictions.
    other_gaps: Missing,
    /// The remarks that come from no row.
    other_notes: Vec<String>,
    own_region: Option<String>,
    unmatched: BTreeSet<String>,
    /// True if no gateway has answered.
    is_prediction: bool,
    has_mute_gateway: bool,
    /// True if the replies to a search match the attendance of all regions that it was sent to.
    has_all_replies: bool,
    limits: MergedLimits,
}

/// One region's part in a request, and the answers to the three questions about it.
#[derive(Debug, Default)]
struct Row {
    role: Role,
    /// False if only an earlier answer names the region, because the gateway has restarted since.
    is_known: bool,
    /// The reason why no gateway sends the request there, if none does.
    unasked: Option<Unasked>,
    is_local: bool,
    /// True if it is local, and its gateways only observe the collective.
    is_observed: bool,
    access: Access,
    delivery: Option<Delivery>,
    /// All doubts. The first of each stage decides.
    doubts: BTreeMap<Stage, Vec<Doubt>>,
    /// The remedies for the first doubt about the request, and about its companion.
    remedies: Vec<DoubtRemedy>,
    /// True if the region was reached, and its replies match their count.
    is_whole: bool,
    /// True if the region has nodes but no list, and none has answered a search for an agent.
    is_silent: bool,
    /// A name under which a ping gets only to this region.
    federation: Option<Cluster>,
    /// The gateways' reports on its node list, if the request has to reach it.
    list_report: Option<NodeListReport>,
    comparison: NodeListComparison,
}

/// The reason why a request has to get to a region, or does not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Role {
    /// The gateways know the region, but send no such request there. For example, it lacks the collective.
    #[default]
    Unaddressed,
    /// An export rule of the client's region keeps the command from it.
    Excluded,
    /// It would get such a request, but has none of the nodes that this one names.
    NotNeeded,
    /// It gets the request, but has no nodes, and so is never missing.
    Empty,
    /// It hears the client while its gateways only observe, and the search is not strict. Observing must
    /// not make such a command fail, so the region is never missing, but its list shows the missed nodes.
    Informative,
    /// It must get the request, and is reached unless there is a doubt.
    Addressed,
}

/// The reachability of a region for a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Access {
    #[default]
    Open,
    /// The region is a site that is away, but the request may have arrived, or may still do so.
    Away,
    /// The region is a site that is away, and the gateway has dropped the request.
    Skipped,
    /// The region is lost, its links do not respond, or an operator has halted requests to it.
    Blocked,
}

/// The evidence that has raised a doubt. Regions are reported in this order, and then by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Gateways,
    Lists,
    CompanionGateways,
    CompanionLists,
    Recheck,
}

/// The fallback if no gateway answers: what a client concludes from the routes in an admin API.
#[derive(Debug, Default)]
pub struct Prediction {
    /// The regions without a route, and the sources that could not be asked.
    pub missing: Missing,
    /// Remarks that change no exit code.
    pub notes: Vec<String>,
    /// The names of all regions that the admin API knows.
    pub known_regions: BTreeSet<String>,
    /// True if a gateway is alive, but cannot answer clients.
    pub has_mute_gateway: bool,
}

impl From<Prediction> for Judgement {
    fn from(Prediction { missing, notes, known_regions, has_mute_gateway }: Prediction) -> Self {
        let mut judgement = Self {
            other_gaps: missing,
            other_notes: notes,
            is_prediction: true,
            has_mute_gateway,
            ..Self::default()
        };
        judgement.add_known(known_regions);
        judgement
    }
}

impl Judgement {
    /// Judges a request that consists of this number of messages.
    pub(crate) fn new(answers: &Answers, observed: &ClientObservations, messages: u64) -> Self {
        let ranked = answers.ranked();
        let excluded = answers
            .excluded_regions()
            .into_iter()
            .map(|name| (name, Row { role: Role::Excluded, ..Row::default() }));
        let reported = answers.regions().map(|region| {
            (
                region.name.to_owned(),
                Row::new(&RegionEvidence { region, answers, observed, messages }),
            )
        });
        let mut judgement = Self {
            rows: excluded.chain(reported).collect(),
            own_region: ranked.iter().find_map(|received| received.answer.region.clone()),
            has_mute_gateway: observed.mute_gateway.is_some(),
            has_all_replies: observed.has_all_replies,
            limits: answers.limits(),
            ..Self::default()
        };
        judgement.add_known(answers.known_regions());
        if observed.runs_beside_federation_broker() {
            let note = "a Federation Broker answered: the regions behind it are not checked";
            judgement.other_notes.push(note.to_owned());
        } else {
            judgement.add_unasked(answers, observed);
            for name in answers.unknown_federations() {
                let reason = unknown_name(&answers.known_regions());
                judgement.other_gaps.regions.push(MissingRegion::new(name, &reason));
                judgement.add_known([clean_line(name).into_owned()]);
            }
        }
        let is_cut_off = !ranked.is_empty() && ranked.iter().all(|it| it.answer.is_cut_off);
        if let Some(gateway) = &observed.mute_gateway {
            judgement.other_notes.push(format!(
                "gateway {gateway} is not allowed to reply to clients, so a region counts as reached if there is a route to it"
            ));
        } else if is_cut_off && observed.answered.is_empty() {
            judgement.add_unknown(NO_REGION_REACHED);
        }
        judgement
    }

    /// Adds the reason why it is not known which regions are missing.
    pub fn add_unknown(&mut self, why: &str) {
        self.other_gaps.add_unknown(why);
    }

    /// Notes that the client has lost messages from its broker.
    pub(crate) fn add_interruption(&mut self) {
        self.other_gaps.sources.push(INTERRUPTED.to_owned());
    }

    /// Adds the missed nodes, and the doubt about a region with a dead gateway.
    pub(crate) fn compare_with(&mut self, known: &KnownNodes) {
        for (name, row) in &mut self.rows {
            let Some(list_report) = &row.list_report else { continue };
            row.comparison = known.compare_replies_with_lists(name, list_report);
            // A list shows which nodes have the agent, so a further ping would add nothing.
            row.is_silent &= row.comparison.is_unlisted;
            if let Some(gateway) = row.comparison.dead_sibling.clone() {
                let doubt = Doubt::Unproven(DoubtCause::DeadSibling(gateway), DoubtRemedy::None);
                row.doubts.insert(Stage::Lists, vec![doubt]);
            }
        }
    }

    /// Adds the verdict on the ping that has accompanied a filtered one, which the `found` nodes answered.
    pub(crate) fn add_companion(&mut self, mut companion: Self, found: &BTreeSet<&str>) {
        self.other_gaps.add(companion.other_gaps);
        for name in companion.rows.keys() {
            self.rows.entry(name.clone()).or_default();
        }
        for (name, row) in &mut self.rows {
            row.add_companion(companion.rows.remove(name).unwrap_or_default(), found);
        }
    }

    pub(crate) fn set_unmatched(&mut self, nodes: BTreeSet<String>) {
        self.unmatched = nodes;
    }

    /// Marks a region as missing that has not answered the pings without a filter either.
    pub(crate) fn add_silence(&mut self, region: String) {
        let doubts = vec![Doubt::Missing(DoubtCause::NoNodeAnswered)];
        self.rows.entry(region).or_default().doubts.insert(Stage::Recheck, doubts);
    }

    fn add_unasked(&mut self, answers: &Answers, observed: &ClientObservations) {
        for (name, reason) in answers.unasked_regions() {
            let row = self.rows.entry(name).or_default();
            row.unasked = Some(reason);
            // Its nodes may still run. Other commands accept that a region leaves the fabric in this way.
            if reason == Unasked::Stopped && observed.is_strict {
                row.doubts.insert(Stage::Gateways, vec![Doubt::Missing(DoubtCause::Stopped)]);
            }
        }
    }

    fn add_known(&mut self, regions: impl IntoIterator<Item = String>) {
        regions.into_iter().for_each(|name| self.rows.entry(name).or_default().is_known = true);
    }
}

impl Row {
    /// Judges a region on which the gateways have reported.
    fn new(evidence: &RegionEvidence<'_>) -> Self {
        let report = &evidence.region.report;
        let mut row = Self {
            role: Role::NotNeeded,
            is_local: report.is_local,
            is_observed: evidence.region.is_observed,
            access: Access::of(report),
            delivery: report.delivery.clone(),
            federation: report.federation.clone(),
            ..Self::default()
        };
        if !delivery::must_reach_region(evidence) {
            return row;
        }
        if row.is_observed && !evidence.observed.is_strict {
            row.role = Role::Informative;
            row.list_report =
                Some(NodeListReport { failed_sibling: None, ..nodes::node_list_report(evidence) });
            return row;
        }
        let doubts = evidence.doubts();
        let remedy =
            doubts.first().and_then(Doubt::remedy).filter(|_| !evidence.need_not_wait_for_region());
        row.list_report = Some(nodes::node_list_report(evidence));
        row.is_silent = doubts.is_empty() && nodes::silence_may_mean_agent_is_missing(evidence);
        if nodes::region_may_have_nodes(evidence) {
            row.role = Role::Addressed;
            row.remedies.extend(remedy);
            row.is_whole = doubts.is_empty() && replies::have_all_counted_replies_arrived(evidence);
            row.doubts.insert(Stage::Gateways, doubts);
        } else {
            row.role = Role::Empty;
            // Its first node may have just connected, so the request should still get there.
            if let [Doubt::Unproven(_, DoubtRemedy::AwaitReceipt | DoubtRemedy::Repeat), ..] =
                doubts[..]
            {
                row.remedies.extend(remedy);
            }
        }
        row
    }

    /// Adds the doubts about a ping without the filter, and takes its answer to the third question. A node
    /// that has answered only the filtered ping is `found`, and so not missed.
    fn add_companion(&mut self, companion: Self, found: &BTreeSet<&str>) {
        for (stage, doubts) in companion.doubts {
            let is_first = stage == Stage::Gateways;
            let stage = if is_first { Stage::CompanionGateways } else { Stage::CompanionLists };
            self.doubts.insert(stage, doubts);
        }
        self.remedies.extend(companion.remedies);
        self.is_silent = companion.is_silent;
        self.federation = companion.federation;
        self.comparison = companion.comparison;
        self.comparison.missed.named.retain(|node, _| !found.contains(node.as_str()));
    }

    fn first_doubt(&self, stage: Stage) -> Option<&Doubt> {
        self.doubts.get(&stage)?.first()
    }
}

impl Access {
    fn of(report: &RegionReport) -> Self {
        let is_dropped = matches!(report.delivery, Some(Delivery::Dropped(_)));
        match report.obstacle.as_ref().map(|obstacle| obstacle.kind) {
            None => Self::Open,
            Some(ObstacleKind::Away) if is_dropped => Self::Skipped,
            Some(ObstacleKind::Away) => Self::Away,
            Some(ObstacleKind::Suspect | ObstacleKind::Blocked) => Self::Blocked,
        }
    }
}

/// Returns the reason for an unknown name in `--federations`, with the regions to choose from.
fn unknown_name(regions: &BTreeSet<String>) -> String {
    /// The most regions to name, because a hub may have a thousand sites.
    const NAMED: usize = 20;
    let mut names: Vec<_> = regions.iter().take(NAMED).map(|name| clean_line(name)).collect();
    if regions.len() > NAMED {
        names.push("…".into());
    }
    format!(
        "no gateway has this name in [federation] names; give --federations one of the regions {}",
        names.join(", ")
    )
}

#[cfg(test)]
mod tests;
