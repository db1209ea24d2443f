//! The answers of all gateways about one request, merged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use antiphon_wire::reach::{
    Attendance, Count, Delivery, Nodes, ReachAnswer, RegionReport, Sibling, Tally, Unasked,
};

use crate::known::NodeListSource;
use crate::room::MergedLimits;

/// Limit on the gateways whose answers are kept. Further ones are ignored.
const GATEWAYS_MAX: usize = 32;
/// The time by which a gateway's answers may lag behind those of the others.
const LAG_MAX: Duration = Duration::from_secs(1);
/// Limit on the time for receipts that an answer can ask for.
const RECEIPT_WAIT_MAX: Duration = Duration::from_secs(60);

/// An answer, with the times of its question and its arrival.
#[derive(Clone, Debug)]
pub(crate) struct Received {
    pub(crate) answer: ReachAnswer,
    pub(crate) asked: Duration,
    /// The client's wall clock at the arrival, in seconds since 1970-01-01 UTC.
    pub(crate) unix: u64,
}

/// The latest answers, by gateway.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    latest: BTreeMap<String, Received>,
    /// The latest answers that knew the request. A gateway forgets it when it restarts.
    carriers: BTreeMap<String, Received>,
    /// The first mention of each sibling's current process. Limit: [`GATEWAYS_MAX`].
    first_mentions: BTreeMap<String, FirstMention>,
    /// The first question that has asked for counts up to the current end of listening.
    pub(crate) counts_from: usize,
    /// True while the tallies that came with the attendance count, because the search may end early.
    pub(crate) uses_early_tallies: bool,
}

/// The first answer that has named one process of a sibling.
#[derive(Clone, Copy, Debug)]
struct FirstMention {
    /// The time of the question that led to this answer.
    asked: Duration,
    incarnation: Option<u64>,
}

/// The merged reports about one region.
#[derive(Debug)]
pub(crate) struct Region<'a> {
    pub(crate) name: &'a str,
    pub(crate) report: RegionReport,
    /// The tallies in all reports.
    pub(crate) tallies: Vec<(NodeListSource, Tally)>,
    /// The client's wall clock when the report arrived.
    pub(crate) unix: u64,
    /// True if its nodes hear the client directly, and only gateways that observe have reported on it.
    pub(crate) is_observed: bool,
}

impl Region<'_> {
    fn add_tallies(&mut self, via: &str, report: &RegionReport, uses_early: bool) {
        let is_early = uses_early && report.tallies.is_empty();
        for (gateway, tally) in if is_early { &report.early_tallies } else { &report.tallies } {
            self.tallies
                .push((NodeListSource { via: via.to_owned(), gateway: gateway.clone() }, *tally));
        }
        if self.report.lost_sibling.is_none() {
            self.report.lost_sibling.clone_from(&report.lost_sibling);
        }
    }

    /// Returns the knowledge of its nodes: from its list, or else from hints.
    pub(crate) fn nodes(&self) -> Nodes {
        if self.lists_connected_nodes() {
            Nodes::Present
        } else if self.tallies.iter().any(|(_, tally)| !tally.is_partial) {
            Nodes::Absent
        } else {
            self.report.nodes
        }
    }

    pub(crate) fn lists_connected_nodes(&self) -> bool {
        self.tallies.iter().any(|(_, tally)| tally.connected() > 0)
    }
}

impl Answers {
    pub(crate) fn add(&mut self, mut received: Received) {
        let gateway = received.answer.gateway.clone();
        if self.latest.len() >= GATEWAYS_MAX && !self.latest.contains_key(&gateway) {
            return;
        }
        let ReachAnswer { regions, observed_regions, .. } = &mut received.answer;
        regions.extend(observed_regions.clone());
        if let Some(earlier) = self.latest.get(&gateway) {
            // A node that has connected since the request was published has still missed it.
            for (name, report) in &mut received.answer.regions {
                let before = earlier.answer.regions.get(name).map_or(0, |old| old.disconnected);
                report.disconnected = report.disconnected.max(before);
            }
        }
        for sibling in &received.answer.siblings {
            let new = FirstMention { asked: received.asked, incarnation: sibling.incarnation };
            if let Some(known) = self.first_mentions.get_mut(&sibling.gateway) {
                // A sibling that has fallen silent has no incarnation, which does not indicate a restart.
                if new.incarnation.is_some() && new.incarnation != known.incarnation {
                    *known = new;
                }
            } else if self.first_mentions.len() < GATEWAYS_MAX {
                self.first_mentions.insert(sibling.gateway.clone(), new);
            }
        }
        if received.answer.carried > 0 {
            self.carriers.insert(gateway.clone(), received.clone());
        }
        self.latest.insert(gateway, received);
    }

    /// Returns the time of the latest question that was answered.
    pub(crate) fn as_of(&self) -> Option<Duration> {
        self.latest.values().map(|received| received.asked).max()
    }

    /// Returns the number of the request's messages that gateways have taken from the broker.
    pub(crate) fn carried(&self) -> u64 {
        self.carriers.values().map(|received| received.answer.carried).fold(0, u64::saturating_add)
    }

    /// Returns the number of a federated client's targets that gateways have sent to a region; `None`
    /// if no gateway reports it.
    pub(crate) fn carried_to(&self, region: &str) -> Option<u64> {
        let reports = self.carriers.values().filter_map(|it| it.answer.regions.get(region));
        reports.filter_map(|report| report.carried).reduce(u64::saturating_add)
    }

    /// Returns the rate limits that the gateways report.
    pub(crate) fn limits(&self) -> MergedLimits {
        MergedLimits::of(self.latest.values().map(|received| received.answer.limits.as_ref()))
    }

    /// Returns true if a gateway reports a limit, of which each sibling knows only its own use.
    pub(crate) fn report_limit(&self) -> bool {
        let mut reports =
            self.latest.values().filter_map(|received| received.answer.limits.as_ref());
        reports.any(|limits| limits.caller.is_some() || !limits.regions.is_empty())
    }

    pub(crate) fn receipt_wait(&self) -> Duration {
        let longest = self.latest.values().map(|received| received.answer.receipt_wait_ms).max();
        Duration::from_millis(longest.unwrap_or_default()).min(RECEIPT_WAIT_MAX)
    }

    /// Returns the answers whose view of the fabric counts, the best first. A gateway that is starting
    /// takes regions for lost that it has not dialled yet, so it counts only if there is no other.
    pub(crate) fn ranked(&self) -> Vec<&Received> {
        let ready = self.latest.values().filter(|received| received.answer.is_ready);
        let mut ranked: Vec<_> = self.carriers.values().chain(ready).collect();
        if ranked.is_empty() {
            ranked.extend(self.latest.values());
        }
        ranked.sort_by_key(|received| (!self.is_current(received), !received.answer.is_ready));
        ranked
    }

    /// Returns true if the view of the fabric is only that of gateways which are starting.
    pub(crate) fn are_all_starting(&self) -> bool {
        self.carriers.is_empty() && self.latest.values().all(|received| !received.answer.is_ready)
    }

    /// Returns the siblings that have never answered.
    pub(crate) fn silent_siblings(&self) -> impl Iterator<Item = &Sibling> {
        self.siblings().filter(|sibling| !self.latest.contains_key(&sibling.gateway))
    }

    /// Returns the time from the first question that a silent sibling has ignored to its last beacon.
    /// Questions count only once an answer has named its current process. A gateway that keeps crashing
    /// also sends beacons and misses questions, although it has permission to answer.
    pub(crate) fn alive_but_silent_for(&self, sibling: &Sibling) -> Option<Duration> {
        let heard = self.as_of()?.checked_sub(Duration::from_millis(sibling.heard_ms?))?;
        heard.checked_sub(self.first_mentions.get(&sibling.gateway)?.asked)
    }

    /// Returns true if a gateway took the request, and then stopped answering without a goodbye.
    pub(crate) fn has_silent_carrier(&self) -> bool {
        self.carriers.keys().any(|gateway| self.has_fallen_silent(gateway))
    }

    /// Returns the names of all regions that the gateways know.
    pub(crate) fn known_regions(&self) -> BTreeSet<String> {
        let answers = self.latest.values().map(|received| &received.answer);
        answers
            .flat_map(|answer| answer.regions.keys().chain(&answer.other_regions))
            .cloned()
            .collect()
    }

    /// Returns true if the gateways are sure that their region is the only one.
    pub(crate) fn show_single_region(&self) -> bool {
        let is_sure = |it: &Received| it.answer.is_ready && !it.answer.is_cut_off;
        let is_local = |it: &Received| it.answer.regions.values().any(|report| report.is_local);
        self.known_regions().len() == 1
            && self.latest.values().all(|it| is_sure(it) && is_local(it))
    }

    /// Returns the regions from which the export rules of all gateways keep the command.
    pub(crate) fn excluded_regions(&self) -> BTreeSet<String> {
        let ranked = self.ranked();
        let is_open = |region: &String| {
            ranked.iter().any(|received| received.answer.regions.contains_key(region))
        };
        let excluded = ranked.iter().flat_map(|received| &received.answer.excluded_regions);
        excluded.filter(|region| !is_open(region)).cloned().collect()
    }

    /// Returns the known regions to which no gateway sends the request, each with the reason.
    pub(crate) fn unasked_regions(&self) -> BTreeMap<String, Unasked> {
        let ranked = self.ranked();
        let mut reasons: BTreeMap<String, Unasked> = BTreeMap::new();
        for (region, reason) in ranked.iter().flat_map(|received| &received.answer.unasked) {
            let known = reasons.entry(region.clone()).or_insert(*reason);
            *known = (*known).max(*reason);
        }
        reasons.retain(|region, _| ranked.iter().all(|it| !it.answer.regions.contains_key(region)));
        reasons
    }

    /// Returns the names of a federated client that stand for no region at any gateway.
    pub(crate) fn unknown_federations(&self) -> impl Iterator<Item = &String> {
        let mut lists = self.ranked().into_iter().map(|it| &it.answer.unknown_federations);
        let first = lists.next().into_iter().flatten();
        first.filter(move |name| lists.clone().all(|unknown| unknown.contains(name)))
    }

    /// Returns the regions that should get the request, sorted by name.
    pub(crate) fn regions(&self) -> impl Iterator<Item = Region<'_>> {
        let mut regions = BTreeMap::new();
        for received in self.ranked() {
            for (name, report) in &received.answer.regions {
                let first = || {
                    let report = RegionReport {
                        delivery: None,
                        count: report.count.as_ref().map(|_| Count::Elsewhere),
                        ..report.clone()
                    };
                    Region {
                        name,
                        report,
                        tallies: Vec::new(),
                        unix: received.unix,
                        is_observed: true,
                    }
                };
                let region = regions.entry(name).or_insert_with(first);
                region.is_observed &= received.answer.observed_regions.contains_key(name);
                // A gateway that has stopped answering would give no names. Its siblings have the list of
                // the client's region too, but only the carrier has the tallies of the others.
                if self.is_current(received) || !report.is_local {
                    region.add_tallies(&received.answer.gateway, report, self.uses_early_tallies);
                }
                let merged = &mut region.report;
                merged.has_agent |= report.has_agent;
                if merged.nodes == Nodes::Unknown {
                    merged.nodes = report.nodes;
                }
                if received.answer.carried > 0 {
                    merged.delivery = merged.delivery.take().max(self.delivery(received, report));
                    merged.doubt = merged.doubt.take().or_else(|| report.doubt.clone());
                    self.merge_count(merged, received, report);
                }
            }
        }
        regions.into_values()
    }

    /// Returns the attendance of the client's region, and of those to which a gateway has sent its discovery.
    pub(crate) fn attendance(&self) -> BTreeMap<&str, Attendance> {
        let mut own_parts: BTreeMap<&str, Vec<&Attendance>> = BTreeMap::new();
        let mut regions = BTreeMap::new();
        for Received { answer, .. } in self.latest.values() {
            let own = answer.region.as_deref().unwrap_or_default();
            let part = answer.attendance.get(own).unwrap_or(&Attendance::Unknown);
            let silent = self.silent_siblings().map(|sibling| match sibling.heard_ms {
                Some(_) => &Attendance::Awaited,
                None => &Attendance::Unknown,
            });
            own_parts.entry(own).or_default().extend(silent.chain([part]));
            let others = answer.attendance.iter().filter(|(region, _)| *region != own);
            regions.extend(others.map(|(region, result)| (region.as_str(), result.clone())));
        }
        let own =
            own_parts.into_iter().map(|(region, parts)| (region, Attendance::of_region(parts)));
        regions.extend(own);
        regions
    }

    /// Returns true if a count cannot be scheduled for good, because the region's receipt is not in.
    pub(crate) fn has_unconfirmed_count(&self) -> bool {
        let mut reports =
            self.carriers.values().flat_map(|received| received.answer.regions.values());
        reports.any(|report| report.count.is_some() && report.delivery == Some(Delivery::Pending))
    }

    fn merge_count(&self, merged: &mut RegionReport, carrier: &Received, report: &RegionReport) {
        // The messages of a federated client may have a different carrier for each region.
        if report.count == Some(Count::Elsewhere)
            || !matches!(merged.count, None | Some(Count::Elsewhere))
        {
            return;
        }
        merged.count = report.count.as_ref().map(|count| self.count(carrier, count));
        merged.loss.clone_from(&report.loss);
        if matches!(&merged.count, Some(Count::Taken(shares)) if shares.iter().any(|share| share.senders.nodes > share.refused))
        {
            merged.nodes = Nodes::Present;
        }
    }

    /// Returns what a carrier's count is worth by now.
    fn count(&self, carrier: &Received, count: &Count) -> Count {
        let is_outdated = (carrier.answer.sequence as usize) < self.counts_from;
        // A carrier that its siblings still hear may only be busy.
        let is_gone = !self.is_current(carrier) && !self.has_fallen_silent(&carrier.answer.gateway);
        match count {
            Count::Taken(_) if !is_outdated => count.clone(),
            Count::Taken(_) | Count::Awaited(_) if is_gone => Count::Elsewhere,
            Count::Taken(_) => Count::Awaited(None),
            Count::Awaited(_) | Count::Elsewhere | Count::Failed(_) => count.clone(),
        }
    }

    fn delivery(&self, carrier: &Received, report: &RegionReport) -> Option<Delivery> {
        let delivery = report.delivery.clone()?;
        // Receipts and answers return to the gateway that took the request.
        let has_lost_receipt = delivery == Delivery::Pending && !self.is_current(carrier);
        let may_swallow_answers = delivery == Delivery::Confirmed
            && report.count.is_none()
            && self.has_fallen_silent(&carrier.answer.gateway);
        Some(if has_lost_receipt || may_swallow_answers { Delivery::InDoubt } else { delivery })
    }

    fn has_fallen_silent(&self, gateway: &str) -> bool {
        self.latest.get(gateway).is_some_and(|received| !self.is_current(received))
            && self.siblings().any(|sibling| sibling.gateway == gateway)
    }

    fn siblings(&self) -> impl Iterator<Item = &Sibling> {
        let current = self.latest.values().filter(|received| self.is_current(received));
        current.flat_map(|received| &received.answer.siblings)
    }

    fn is_current(&self, received: &Received) -> bool {
        self.as_of().is_some_and(|newest| newest <= received.asked + LAG_MAX)
    }
}
