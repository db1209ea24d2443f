//! Decides when to query a region's gateways about one discovery, and whether their reports account
//! for all replies.
//!
//! The count is complete if the queue group always had a member, none of its connections broke, the
//! cluster was not split between its members, and each gateway that a report names as a member has
//! reported too. Anything else is a *gap*, through which replies may have been lost.
//!
//! The clocks of gateways differ, so times are given as *ages*: the time since this gateway sent
//! the discovery. Reports contain only durations, such as how long their sender has been a member.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_wire::reach::{COUNT_MARGIN, Count, SenderHash, Senders, Share, Tally};

use super::attendance::AttendanceCalls;
use crate::{COUNTED_SIBLINGS_MAX, CountMessage, CountReport, CountedSibling, GatewayId};

/// A query is repeated if its report is late by this time plus two round trips.
const RETRY: Duration = Duration::from_millis(500);
/// The number of query rounds that may follow each other without a pause. Later rounds are
/// [`RETRY`] apart, because any node can publish the questions that trigger them.
const QUICK_ROUNDS: u32 = 16;

/// The gateways of a region to which there is a path.
pub(super) type ReachableGateways = BTreeSet<GatewayId>;

/// The count of one discovery's replies in one region. Its times are ages of the discovery.
#[derive(Debug)]
pub(super) struct RegionReplyCount {
    /// The time at which the discovery was sent, on the monotonic clock.
    entered: Duration,
    round_trip: RegionRoundTrip,
    /// The age at which the region's receipt was first seen.
    confirmed: Option<Duration>,
    /// The gateways with an unanswered query, each with the age for which its report was requested.
    ordered: BTreeMap<GatewayId, Duration>,
    rounds: u32,
    last_round: Duration,
    /// The latest report of each process. Limit: [`COUNTED_SIBLINGS_MAX`]; further ones are ignored.
    reports: Vec<ReceivedCountReport>,
    /// The nodes whose replies this gateway has refused, by the gateway that took them from the
    /// broker.
    refused: BTreeMap<GatewayId, BTreeSet<SenderHash>>,
    /// True if this gateway has passed on a reply from the region.
    has_passed_reply: bool,
    pub(super) calls: AttendanceCalls,
}

/// Two measures of the round-trip time to a region.
#[derive(Clone, Copy, Debug)]
pub(super) struct RegionRoundTrip {
    /// The expected time. It is too long if it comes from a route's cost, or from pings that loss has delayed.
    pub(super) estimate: Duration,
    /// The time that the network needs at least. It is zero if that was not measured.
    pub(super) least: Duration,
}

#[derive(Debug)]
struct ReceivedCountReport {
    gateway: GatewayId,
    /// The age for which the report was requested.
    ordered: Duration,
    /// The age at which the report arrived. If a duration in the report is at least this long, it
    /// reaches back to before the discovery, however long any message was delayed.
    arrived: Duration,
    report: CountReport,
}

/// The queries to send now. Each asks for a report as of `age`, for which its receiver has to
/// `wait`.
#[derive(Debug, Default)]
pub(super) struct DueCountQueries {
    pub(super) gateways: Vec<GatewayId>,
    pub(super) age: Duration,
    pub(super) wait: Duration,
}

impl RegionReplyCount {
    pub(super) fn new(entered: Duration, round_trip: RegionRoundTrip) -> Self {
        Self {
            entered,
            round_trip,
            confirmed: None,
            ordered: BTreeMap::new(),
            rounds: 0,
            last_round: Duration::ZERO,
            reports: Vec::new(),
            refused: BTreeMap::new(),
            has_passed_reply: false,
            calls: AttendanceCalls::default(),
        }
    }

    pub(super) fn on_delivery_confirmed(&mut self, now: Duration) {
        let age = *self.confirmed.get_or_insert(now.saturating_sub(self.entered));
        // The receipt has made a real round trip, so its age is an upper limit. The estimate may be
        // far too high, because it can come from a configured cost, which is not a time.
        self.round_trip.estimate = self.round_trip.estimate.min(age);
        self.round_trip.least = self.round_trip.least.min(age);
    }

    pub(super) fn on_reply_forwarded(&mut self) {
        self.has_passed_reply = true;
    }

    /// Notes a reply that this gateway has refused. Returns true if it is the first of this node.
    pub(super) fn record_reply_refused_here(
        &mut self,
        forwarded_by: &GatewayId,
        sender: SenderHash,
    ) -> bool {
        self.refused.len() < COUNTED_SIBLINGS_MAX
            && self.refused.entry(forwarded_by.clone()).or_default().insert(sender)
    }

    pub(super) fn on_count_report(
        &mut self,
        message: &CountMessage,
        report: &CountReport,
        now: Duration,
    ) {
        let CountMessage { from, age, .. } = message;
        // No query has been sent, so the report cannot be an answer to one.
        if self.rounds == 0 {
            return;
        }
        // The report of a gateway that has left the queue group is final, so it answers any query.
        if report.has_left || self.ordered.get(from) == Some(age) {
            self.ordered.remove(from);
        }
        self.reports.retain(|known| {
            known.gateway != *from || known.report.incarnation != report.incarnation
        });
        if self.reports.len() < COUNTED_SIBLINGS_MAX {
            let arrived = now.saturating_sub(self.entered);
            self.reports.push(ReceivedCountReport {
                gateway: from.clone(),
                ordered: *age,
                arrived,
                report: report.clone(),
            });
        }
    }

    /// Returns the queries to send for reports that are missing or late, and records them as sent.
    /// `client_timeout` is the time for which the client listens for replies.
    pub(super) fn take_due_queries(
        &mut self,
        client_timeout: Duration,
        reachable: &ReachableGateways,
        now: Duration,
    ) -> DueCountQueries {
        let age = now.saturating_sub(self.entered);
        let is_throttled = self.rounds >= QUICK_ROUNDS && age < self.last_round + RETRY;
        if is_throttled
            || !matches!(self.count_from_reports(client_timeout, reachable), Count::Awaited(_))
        {
            return DueCountQueries::default();
        }
        let due = self.age_at_which_to_count(client_timeout);
        let next = due.max(truncate_to_millis(age));
        let reports = self.reports_usable_for_count(client_timeout);
        let is_missing = |gateway: &&GatewayId| {
            !reports.has_report_from(gateway)
                || reports
                    .queue_members_without_report()
                    .any(|sibling| sibling.gateway == **gateway)
        };
        let is_on_its_way = |gateway: &GatewayId| {
            self.ordered.get(gateway).is_some_and(|ordered| {
                // Without a receipt, the link may be down, and a repeated query would only queue up
                // behind the first.
                let is_late = self.confirmed.is_some()
                    && *ordered + self.round_trip.estimate * 2 + RETRY <= age;
                (due..=next).contains(ordered) && !is_late
            })
        };
        let gateways: Vec<_> = reachable
            .iter()
            .filter(is_missing)
            .filter(|gateway| !is_on_its_way(gateway))
            .cloned()
            .collect();
        if !gateways.is_empty() {
            self.rounds = self.rounds.saturating_add(1);
            self.last_round = age;
        }
        self.ordered.extend(gateways.iter().map(|gateway| (gateway.clone(), next)));
        DueCountQueries { gateways, age: next, wait: next.saturating_sub(age) }
    }

    /// Returns the count, or the reason why it is missing, for a client that listens for
    /// `client_timeout`.
    pub(super) fn count_from_reports(
        &self,
        client_timeout: Duration,
        reachable: &ReachableGateways,
    ) -> Count {
        let reports = self.reports_usable_for_count(client_timeout);
        if let Some(gap) = reports.reason_count_cannot_complete(reachable) {
            return Count::Failed(gap);
        }
        if let Some(sibling) = reports.queue_members_without_report().next() {
            return Count::Awaited(Some(sibling.gateway.to_string()));
        }
        if !reports.was_queue_group_never_empty() {
            // A gateway that has not reported yet may be the one that was a member throughout.
            let silent = reachable.iter().find(|gateway| !reports.has_report_from(gateway));
            if silent.is_some() || reports.0.is_empty() {
                return Count::Awaited(silent.map(ToString::to_string));
            }
            return Count::Failed("for a moment, no gateway took its answers".to_owned());
        }
        // Without a receipt, the count may have been taken before the nodes got the discovery.
        if self.confirmed.is_none() {
            return Count::Awaited(None);
        }
        // A gateway that has restarted may have one report for each incarnation.
        let mut sums = BTreeMap::<_, Senders>::new();
        for ReceivedCountReport { gateway, report, .. } in reports.0 {
            let sum = sums.entry(gateway).or_default();
            *sum = sum.merged(report.senders);
        }
        sums.retain(|_, senders| senders.nodes > 0);
        let shares = sums.into_iter().map(|(gateway, senders)| Share {
            gateway: gateway.to_string(),
            senders,
            refused: self.refused.get(gateway).map_or(0, |nodes| nodes.len() as u64),
        });
        Count::Taken(shares.collect())
    }

    /// Returns the tallies of known nodes in the reports, even if these leave a gap in the count.
    pub(super) fn node_list_tallies(&self) -> impl Iterator<Item = (&GatewayId, Tally)> {
        self.reports.iter().filter_map(|received| Some((&received.gateway, received.report.tally?)))
    }

    /// Returns true if the attendance has brought a tally, but no reply or count report has
    /// arrived. A later report may still show that a node of the region has replied.
    pub(super) fn may_yet_learn_of_a_reply(&self) -> bool {
        !self.has_passed_reply
            && self.reports.is_empty()
            && self.calls.node_list_tallies().next().is_some()
    }

    /// Returns true if a node of the region has answered, which shows that it accepts the caller.
    pub(super) fn has_any_node_replied(&self) -> bool {
        self.has_passed_reply
            || self.reports.iter().any(|received| received.report.senders.nodes > 0)
    }

    /// Returns the age at which a query would have to leave for its report to arrive just in time.
    /// Queries leave earlier, and wait at the other end.
    fn age_at_which_to_count(&self, client_timeout: Duration) -> Duration {
        // After a late receipt, the client listens as long again, so that the nodes have time too.
        let confirmed = self.confirmed.unwrap_or_default();
        let end = client_timeout.max(confirmed + confirmed.min(client_timeout));
        let just_in_time = end.saturating_sub(self.round_trip.estimate + COUNT_MARGIN);
        // The nodes get at least half of the timeout to reply, from the moment at which they
        // received the discovery, however late that was and however wrong the estimate is. If the
        // report then arrives after the timeout, the client waits for it.
        let earliest = (confirmed + client_timeout / 2).saturating_sub(self.round_trip.least);
        truncate_to_millis(just_in_time.max(earliest))
    }

    fn reports_usable_for_count(&self, client_timeout: Duration) -> UsableCountReports<'_> {
        let due = self.age_at_which_to_count(client_timeout);
        let is_valid =
            |received: &&ReceivedCountReport| received.report.has_left || received.ordered >= due;
        UsableCountReports(self.reports.iter().filter(is_valid).collect())
    }
}

/// The reports that are final, or were requested for the due time or later. An earlier report would
/// leave out replies that were still to come.
struct UsableCountReports<'a>(Vec<&'a ReceivedCountReport>);

impl UsableCountReports<'_> {
    fn has_report_from(&self, gateway: &GatewayId) -> bool {
        self.0.iter().any(|received| received.gateway == *gateway)
    }

    /// Returns the siblings that may have been in the queue group during the search, and have not
    /// reported.
    fn queue_members_without_report(&self) -> impl Iterator<Item = &CountedSibling> {
        let members = self.0.iter().flat_map(|received| {
            let siblings = received.report.siblings.iter();
            // `None` sorts first, so this includes the siblings that are still members.
            siblings.filter(|sibling| sibling.absent_for <= Some(received.arrived))
        });
        members.filter(|sibling| !self.0.iter().any(|received| received.is_from_sibling(sibling)))
    }

    /// Returns the reason if no further report can complete the count.
    fn reason_count_cannot_complete(&self, reachable: &ReachableGateways) -> Option<String> {
        if let Some((one, other)) = self.gateways_split_from_each_other() {
            return Some(format!(
                "its gateways {one} and {other} do not hear each other on its broker"
            ));
        }
        for ReceivedCountReport { gateway, arrived, report, .. } in &self.0 {
            if report.remembered_for < *arrived {
                return Some(format!("its gateway {gateway} has not kept its count of answers"));
            }
            if report.unbroken_for < *arrived {
                return Some("a gateway lost its broker, so answers may be missing".to_owned());
            }
        }
        let gone = self.queue_members_without_report().find(|sibling| {
            let is_replaced = self.0.iter().any(|received| {
                received.gateway == sibling.gateway
                    && Some(received.report.incarnation) > sibling.incarnation
            });
            is_replaced || (sibling.absent_for.is_some() && !reachable.contains(&sibling.gateway))
        })?;
        Some(format!("its gateway {} has gone without reporting its answers", gone.gateway))
    }

    /// Returns two gateways that were both in the queue group throughout, although neither report
    /// names the other as present. That shows a split cluster. The two cannot report it themselves:
    /// without a link between them, a split looks the same as the death of the sibling.
    fn gateways_split_from_each_other(&self) -> Option<(&GatewayId, &GatewayId)> {
        let members = self.0.iter().filter(|received| {
            received.report.member_for >= received.arrived && !received.report.has_left
        });
        members.clone().find_map(|one| {
            let other = members.clone().find(|other| {
                other.gateway > one.gateway
                    && !one.lists_as_present_sibling(other)
                    && !other.lists_as_present_sibling(one)
            })?;
            Some((&one.gateway, &other.gateway))
        })
    }

    /// Returns true if the queue group was never empty: a gateway was a member from the start, and
    /// has either stayed or handed over to a chain of successors of which the last has stayed. This
    /// matters because a broker discards replies while the group is empty.
    fn was_queue_group_never_empty(&self) -> bool {
        let members =
            self.0.iter().copied().filter(|received| !received.report.member_for.is_zero());
        let (mut chain, mut later): (Vec<_>, Vec<_>) =
            members.partition(|received| received.report.member_for >= received.arrived);
        while let Some(ReceivedCountReport { report, .. }) = chain.pop() {
            if !report.has_left {
                return true;
            }
            for successor in report.siblings.iter().filter(|sibling| sibling.absent_for.is_none()) {
                chain.extend(later.extract_if(.., |received| received.is_from_sibling(successor)));
            }
        }
        false
    }
}

impl ReceivedCountReport {
    /// Returns true if the report names the other gateway as a present member of the group.
    fn lists_as_present_sibling(&self, other: &Self) -> bool {
        let mut siblings = self.report.siblings.iter();
        siblings.any(|sibling| sibling.gateway == other.gateway && sibling.absent_for.is_none())
    }

    fn is_from_sibling(&self, sibling: &CountedSibling) -> bool {
        self.gateway == sibling.gateway
            && sibling.incarnation.is_none_or(|known| known == self.report.incarnation)
    }
}

/// Rounds an age down to milliseconds, so that it is still equal when a report returns it.
fn truncate_to_millis(age: Duration) -> Duration {
    Duration::new(age.as_secs(), age.subsec_millis() * 1_000_000)
}

#[cfg(test)]
mod tests;
