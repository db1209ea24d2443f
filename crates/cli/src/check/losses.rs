//! The messages that gateways dropped or lost track of in the last five minutes.
//!
//! Gateways count all of them, but keep the subjects only of the latest.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{Report, UnitCounts};
use antiphon_core::{DropReason, Dropped, GatewayId, RegionId};

use super::{
    Evidence, Finding, Outcome,
    evidence::{RECENT, is_recent},
    refused::BY_POLICY,
};
use crate::{
    output::human,
    resource::{Total, add_count, drops::meaning},
};

/// Drop reasons that other checks report in more detail.
const REPORTED_ELSEWHERE: [DropReason; 3] =
    [DropReason::Internal, DropReason::PublishDenied, DropReason::ReplySubjectRefused];
/// Drop reasons of messages that are lost before they have a destination.
const LOST_EARLY: [DropReason; 2] = [DropReason::OriginUnknown, DropReason::VerifierBusy];
/// Most units in doubt, per 10,000 created, without a warning.
const IN_DOUBT_WARNING: u64 = 10;

/// A drop reason and a destination.
pub(super) type Key<'a> = (DropReason, Option<&'a RegionId>);

/// Dropped messages of which a gateway no longer has examples.
pub(super) struct Unlisted<'a> {
    report: &'a Report,
    reason: DropReason,
    count: u64,
}

impl Unlisted<'_> {
    pub(super) fn text(&self) -> String {
        let (gateway, count) = (&self.report.core.gateway, human::count(self.count, "message"));
        format!(
            "{gateway} dropped {count} in the last five minutes whose subjects it no longer knows: {}",
            explained(self.reason)
        )
    }
}

/// Returns a drop reason with its meaning.
pub(super) fn explained(reason: DropReason) -> String {
    format!("{} ({reason})", meaning(reason))
}

/// Returns the first subject of these drops, and the number of the others. A request for many nodes
/// has a subject for each.
pub(super) fn subjects(drops: &[&Dropped]) -> Option<String> {
    let subjects: BTreeSet<&str> = drops.iter().map(|dropped| dropped.subject.as_str()).collect();
    let first = subjects.first()?;
    Some(match subjects.len() as u64 - 1 {
        0 => (*first).to_owned(),
        more => format!("{first} and {}", human::count(more, "other subject")),
    })
}

/// Returns the number of recent drops of which a gateway has examples.
fn listed(report: &Report) -> BTreeMap<Key<'_>, u64> {
    let mut counts = BTreeMap::new();
    for example in report.core.examples.iter().filter(|one| is_recent(report, one.at, RECENT)) {
        let dropped = &example.dropped;
        add_count(counts.entry((dropped.reason, dropped.to.as_ref())).or_default(), dropped.count);
    }
    counts
}

/// Returns the number of all recent drops of a gateway. Archives of 0.1.0 count only those of the
/// last minute, so their examples may show more.
pub(super) fn counted(report: &Report) -> BTreeMap<Key<'_>, u64> {
    let mut counts = listed(report);
    for view in report.core.drops.iter().filter(|view| view.last_five_minutes.max(view.recent) > 0)
    {
        let count = counts.entry((view.reason, view.to.as_ref())).or_default();
        *count = view.last_five_minutes.max(view.recent).max(*count);
    }
    counts
}

/// Returns the recent drops with selected reasons that [`Evidence::recent_drops`] lacks.
pub(super) fn unlisted(
    evidence: &Evidence,
    select: impl Fn(DropReason) -> bool,
) -> impl Iterator<Item = Unlisted<'_>> {
    evidence.reports().flat_map(move |report| {
        let (listed, mut by_reason) = (listed(report), BTreeMap::new());
        for (key, count) in counted(report).into_iter().filter(|((reason, _), _)| select(*reason)) {
            let rest = count.saturating_sub(listed.get(&key).copied().unwrap_or_default());
            add_count(by_reason.entry(key.0).or_default(), rest);
        }
        let some = by_reason.into_iter().filter(|(_, count)| *count > 0);
        some.map(move |(reason, count)| Unlisted { report, reason, count })
    })
}

/// Reports the messages that were lost on their way, by reason and destination.
pub(super) fn recently(evidence: &Evidence) -> Outcome {
    let is_lost = |(reason, to): &Key<'_>| {
        let is_reported = REPORTED_ELSEWHERE.contains(reason) || BY_POLICY.contains(reason);
        // A hub allows its sites to be away, so messages for them are not lost.
        !is_reported && *reason != DropReason::Away && (to.is_some() || LOST_EARLY.contains(reason))
    };
    let mut counts: BTreeMap<Key<'_>, (u64, BTreeSet<&GatewayId>)> = BTreeMap::new();
    for report in evidence.reports() {
        let mut lost = counted(report);
        for view in &report.core.drops {
            lost.entry((view.reason, view.to.as_ref()))
                .and_modify(|count| *count = view.lost_of(*count));
        }
        for (key, count) in lost.into_iter().filter(|(key, count)| *count > 0 && is_lost(key)) {
            let (sum, gateways) = counts.entry(key).or_default();
            add_count(sum, count);
            gateways.insert(&report.core.gateway);
        }
    }
    let findings = counts.iter().map(|((reason, to), (count, gateways))| {
        let (count, by) = (human::count(*count, "message"), human::list(gateways));
        let to = to.map(|to| format!(" for region {to}")).unwrap_or_default();
        Finding::warning(format!(
            "{by} dropped {count}{to} in the last five minutes: {}",
            explained(*reason)
        ))
    });
    Outcome::of(findings, "none in five minutes")
}

/// The time for which a gateway reports its units.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Period {
    Recent,
    /// Archives of 0.4.0 have only the totals.
    SinceStart,
}

/// Reports the pairs of regions between which many messages are in doubt.
pub(super) fn in_doubt(evidence: &Evidence) -> Outcome {
    let mut sums: BTreeMap<(&RegionId, &RegionId, Period), UnitCounts> = BTreeMap::new();
    for report in evidence.reports() {
        let (period, units) = units_of(report);
        for (to, counts) in units {
            let sum = sums.entry((&report.core.region, to, period)).or_default();
            add_count(&mut sum.in_doubt, counts.in_doubt);
            add_count(&mut sum.created, counts.created.max(counts.in_doubt));
        }
    }
    let many = sums.iter().filter(|(_, sum)| {
        sum.in_doubt.saturating_mul(10_000) > sum.created.saturating_mul(IN_DOUBT_WARNING)
    });
    let findings = many.map(|((from, to, period), UnitCounts { created, in_doubt })| {
        let period = match period {
            Period::Recent => " in the last five minutes",
            Period::SinceStart => "; gateways of 0.4.0 count them until they restart",
        };
        Finding::warning(format!(
            "it is not known whether {in_doubt} of the {created} messages from region {from} to \
             region {to} were delivered{period}"
        ))
    });
    Outcome::of(findings, human::count(sums.values().map(|sum| sum.in_doubt).total(), "message"))
}

fn units_of(report: &Report) -> (Period, Vec<(&RegionId, UnitCounts)>) {
    if let Some(recent) = &report.daemon.troubles.recent_units {
        return (Period::Recent, recent.iter().map(|(to, counts)| (to, *counts)).collect());
    }
    let totals = report.core.tallies.iter().map(|view| {
        (&view.key.to, UnitCounts { created: view.tally.created, in_doubt: view.tally.in_doubt })
    });
    (Period::SinceStart, totals.collect())
}
