//! Reads the table by column: which regions are missing, open, awaited, and so on. Nothing here changes it.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_text::printable::clean_line;
use antiphon_wire::Cluster;
use antiphon_wire::reach::{Delivery, Unasked};

use super::{Access, Judgement, Role, Row, Stage};
use crate::doubt::{Doubt, DoubtRemedy};
use crate::known::NodeListReports;
use crate::{MissedNodes, Missing, Room};

impl Judgement {
    /// Returns the parts that the result lacks. Each region has the reason of its first doubt.
    pub fn missing(&self) -> Missing {
        let mut missing = self.other_gaps.clone();
        let first = self.missing_at(Stage::Gateways);
        missing.regions.splice(..0, first.regions);
        missing.away.extend(first.away);
        for stage in [Stage::Lists, Stage::CompanionGateways, Stage::CompanionLists, Stage::Recheck]
        {
            missing.add(self.missing_at(stage));
        }
        missing
    }

    /// Returns the remarks that change no exit code.
    pub fn notes(&self) -> Vec<String> {
        let notes = self.regions_with(&Doubt::MayBeEmpty).into_iter().map(|name| {
            let name = clean_line(&name);
            format!("no node of region {name} answered; without a monitoring endpoint, its gateways cannot tell whether it has any nodes")
        });
        notes.chain(self.other_notes.iter().cloned()).collect()
    }

    /// Returns the names of all regions that the gateways know.
    pub fn known_regions(&self) -> BTreeSet<String> {
        self.regions(|row| row.is_known)
    }

    /// Returns the regions to which the gateways would send such a request at present.
    pub fn open_regions(&self) -> BTreeSet<String> {
        self.regions(|row| {
            row.access == Access::Open && !matches!(row.role, Role::Unaddressed | Role::Excluded)
        })
    }

    /// Returns true if a further region should get it, but is lost, away or halted.
    pub fn has_obstacle(&self) -> bool {
        self.rows.values().any(|row| row.access != Access::Open)
    }

    /// Returns true if a region should get it, but is lost or halted.
    pub fn has_blocked_region(&self) -> bool {
        self.rows.values().any(|row| row.access == Access::Blocked)
    }

    /// Returns true if a region is a site that is away, and the request to it was dropped.
    pub(crate) fn has_skipped(&self, region: &str) -> bool {
        self.rows.get(region).is_some_and(|row| row.access == Access::Skipped)
    }

    /// Returns the client's region, if a gateway reports it.
    pub fn own_region(&self) -> Option<&str> {
        self.own_region.as_deref()
    }

    /// Returns the regions whose nodes hear the client without a gateway, so that their replies name no
    /// region.
    pub fn local_regions(&self) -> BTreeSet<String> {
        self.regions(|row| row.is_local)
    }

    /// Returns the local regions whose gateways only observe, unless the search is strict. Their missed
    /// nodes are only information for the user.
    pub fn informative_regions(&self) -> BTreeSet<String> {
        self.regions(|row| row.role == Role::Informative)
    }

    /// Returns the regions from which an export rule of the client's region keeps the command.
    pub fn excluded_regions(&self) -> BTreeSet<String> {
        self.regions(|row| row.role == Role::Excluded)
    }

    /// Returns the regions for which a gateway has dropped the request, because a policy denies it.
    pub fn denying_regions(&self) -> BTreeSet<String> {
        const REASONS: [&str; 3] = ["policy-export", "policy-accept", "policy-transit"];
        self.regions(|row| {
            matches!(&row.delivery, Some(Delivery::Dropped(reason)) if REASONS.contains(&&**reason))
        })
    }

    /// Returns the regions from which a gateway may have kept messages of the request, because there were too
    /// many.
    pub fn limiting_regions(&self) -> BTreeSet<String> {
        self.regions(|row| {
            let Some(Delivery::Dropped(reason) | Delivery::Refused(reason)) = &row.delivery else {
                return false;
            };
            crate::missing::LIMITS.contains(&&**reason)
        })
    }

    /// Returns the regions that a rate limit may keep messages from, each with the room in the limits.
    pub fn rooms(&self) -> BTreeMap<String, Room> {
        let passes_gateway =
            |row: &Row| !row.is_local && !matches!(row.role, Role::Unaddressed | Role::Excluded);
        let rows = self.rows.iter().filter(|(_, row)| passes_gateway(row));
        rows.filter_map(|(name, _)| Some((name.clone(), self.limits.room(name)?))).collect()
    }

    /// Returns the known regions to which no gateway sends the request, each with the reason.
    pub fn unasked_regions(&self) -> BTreeMap<String, Unasked> {
        self.rows.iter().filter_map(|(name, row)| Some((name.clone(), row.unasked?))).collect()
    }

    /// Returns the known nodes that a search has missed, for each addressed region that has some. They
    /// have the agent of its filter; other conditions are not applied.
    pub fn missed(&self) -> BTreeMap<&str, &MissedNodes> {
        let all = self.rows.iter().map(|(name, row)| (name.as_str(), &row.comparison.missed));
        all.filter(|(_, missed)| !missed.is_empty()).collect()
    }

    /// Returns the addressed regions that have shown a search no list of all their nodes, or were not
    /// reached.
    pub fn unlisted(&self) -> BTreeSet<String> {
        self.regions(|row| row.comparison.is_unlisted)
    }

    /// Returns the nodes that are alive and do not match. Only a strict search with a filter finds them.
    pub fn unmatched(&self) -> &BTreeSet<String> {
        &self.unmatched
    }

    /// Returns true if a search has proven that all connected nodes have answered, in every region that the
    /// client's action can get to. An export rule may keep the search from such a region.
    pub fn has_heard_all_nodes(&self) -> bool {
        self.has_all_replies
            && self.other_gaps == Missing::default()
            && self.rows.values().all(|row| row.role != Role::NotNeeded)
    }

    /// Returns true if a region counts as reached only because there is a route to it.
    pub fn is_predicted(&self) -> bool {
        self.is_prediction || !self.regions_with(&Doubt::Predicted).is_empty()
    }

    /// Returns true if one of the gateways cannot answer, so that silence does not mean that all are dead.
    pub fn has_mute_gateway(&self) -> bool {
        self.has_mute_gateway
    }

    /// Returns true if the own region is addressed, and nothing is missing, awaited or worth a note, apart
    /// from the sites that were skipped.
    pub(crate) fn is_beyond_doubt(&self) -> bool {
        let is_clear = |row: &Row| {
            row.remedies.is_empty()
                && (row.access == Access::Skipped || row.doubts.values().all(Vec::is_empty))
        };
        // A gateway that observes may not know yet that a sibling has forwarded the request.
        self.rows.values().any(|row| row.is_local && !row.is_observed && row.list_report.is_some())
            && self.rows.values().all(is_clear)
            && self.other_gaps == Missing::default()
            && self.other_notes.is_empty()
    }

    /// Returns true if one of these remedies may resolve the doubt about some region.
    pub(crate) fn has_remedy(&self, remedies: &[DoubtRemedy]) -> bool {
        self.rows.values().flat_map(|row| &row.remedies).any(|remedy| remedies.contains(remedy))
    }

    /// Returns true if the same discovery may have a better result.
    pub(crate) fn is_worth_repeating(&self) -> bool {
        self.has_remedy(&[DoubtRemedy::Repeat, DoubtRemedy::AwaitLink, DoubtRemedy::AwaitReplies])
            && !self.has_remedy(&[DoubtRemedy::None])
    }

    /// Returns the regions whose replies, or their count, may be on their way.
    pub(crate) fn awaited_regions(&self) -> BTreeSet<String> {
        self.regions(|row| row.remedies.contains(&DoubtRemedy::AwaitReplies))
    }

    /// Returns the regions that were reached, and whose replies match their count.
    pub(crate) fn whole_regions(&self) -> BTreeSet<String> {
        self.regions(|row| row.is_whole)
    }

    /// Returns the regions that may only lack the wanted agent, each with a name for a ping to it alone.
    pub(crate) fn silent_regions(&self) -> BTreeMap<String, Option<Cluster>> {
        let silent = self.rows.iter().filter(|(_, row)| row.is_silent);
        silent.map(|(name, row)| (name.clone(), row.federation.clone())).collect()
    }

    pub(crate) fn list_reports(&self) -> NodeListReports<'_> {
        self.rows
            .iter()
            .filter_map(|(name, row)| Some((name.as_str(), row.list_report.as_ref()?)))
            .collect()
    }

    pub(crate) fn needs_companion(&self) -> bool {
        self.rows.values().any(|row| row.comparison.needs_companion)
    }

    fn missing_at(&self, stage: Stage) -> Missing {
        let mut missing = Missing::default();
        for (name, row) in &self.rows {
            if let Some(doubt) = row.first_doubt(stage) {
                doubt.list_region_as_missing_or_away(&mut missing, name);
            }
        }
        missing
    }

    /// Returns the regions for which this is the first doubt.
    fn regions_with(&self, doubt: &Doubt) -> BTreeSet<String> {
        self.regions(|row| row.first_doubt(Stage::Gateways) == Some(doubt))
    }

    fn regions(&self, selects: impl Fn(&Row) -> bool) -> BTreeSet<String> {
        self.rows.iter().filter(|(_, row)| selects(row)).map(|(name, _)| name.clone()).collect()
    }
}
