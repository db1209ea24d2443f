//! Checks of requests that a region refuses by its policy, its collectives or a halt.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::Report;
use antiphon_core::{
    DropReason, Dropped, RegionId,
    policy::{Direction, Effect},
};
use antiphon_wire::EventSubject;

use super::{
    Advice, Evidence, Finding, Outcome, coverage,
    evidence::RECENT,
    facts::{Pair, Proof},
    losses,
};
use crate::{
    output::{CommandLine, human},
    resource::add_count,
};

/// Drop reasons of requests and frames that a region refuses on purpose.
pub(super) const BY_POLICY: [DropReason; 10] = [
    DropReason::PolicyExport,
    DropReason::PolicyAccept,
    DropReason::PolicyTransit,
    DropReason::CallerUnproved,
    DropReason::RateLimited,
    DropReason::Halted,
    DropReason::NotExported,
    DropReason::NotAccepted,
    DropReason::TransitRefused,
    DropReason::TargetRefused,
];
/// Those of messages that a rule of a policy denies.
const BY_RULE: [DropReason; 3] =
    [DropReason::PolicyExport, DropReason::PolicyAccept, DropReason::PolicyTransit];
/// The most refusals on purpose that the result describes.
const NOTES_MAX: usize = 3;
/// Age up to which a refused request may have been the ping of this command.
const JUST_NOW: Duration = Duration::from_secs(30);

/// The messages that one region has recently refused for one reason.
#[derive(Default)]
struct Refusals<'a> {
    count: u64,
    /// The latest of them.
    examples: Vec<&'a Dropped>,
}

/// Reports what was refused recently, once for each region and reason. What a policy refuses on
/// purpose is only noted.
pub(super) fn recently(evidence: &Evidence) -> Outcome {
    let mut all: BTreeMap<(&RegionId, DropReason), Refusals<'_>> = BTreeMap::new();
    for report in evidence.reports() {
        for ((reason, _), count) in losses::counted(report) {
            add_count(&mut all.entry((&report.core.region, reason)).or_default().count, count);
        }
    }
    for (report, dropped) in refused(evidence, RECENT) {
        all.entry((&report.core.region, dropped.reason)).or_default().examples.push(dropped);
    }
    // POLI-015 reports halts.
    all.retain(|(_, reason), _| BY_POLICY.contains(reason) && *reason != DropReason::Halted);
    let (mut findings, mut notes) = (Vec::new(), Vec::new());
    for (&(region, reason), refusals) in &all {
        let messages = refusals.describe(evidence);
        let is_revoked = reason == DropReason::CallerUnproved && refusals.are_revoked(evidence);
        let text = if is_revoked {
            format!("region {region} refused {messages}: the caller's certificate is revoked")
        } else if BY_RULE.contains(&reason) {
            format!("the policy of region {region} denied {messages} ({reason})")
        } else {
            format!("region {region} refused {messages}: {}", losses::explained(reason))
        };
        let next = refusals.advice();
        if is_revoked || refusals.are_intended(evidence, reason) {
            notes.push(next.map_or_else(|| text.clone(), |next| format!("{text} -> {next}")));
        } else if BY_RULE.contains(&reason) {
            findings.push(Finding::advice(text).next_if_known(next));
        } else {
            findings.push(Finding::warning(text).next_if_known(next));
        }
    }
    let more = notes.len().saturating_sub(NOTES_MAX);
    notes.truncate(NOTES_MAX);
    notes.extend((more > 0).then(|| format!("and {more} more")));
    Outcome::of(findings, if notes.is_empty() { "none".to_owned() } else { notes.join("; ") })
}

impl Refusals<'_> {
    /// Returns a text such as `20 messages of choria=alice.mcollective on mcollective.node.n1`.
    fn describe(&self, evidence: &Evidence) -> String {
        let callers = self.requests().filter_map(|request| evidence.callers.get(request));
        let callers = coverage::names(callers.collect::<BTreeSet<_>>());
        let of = callers.map(|names| format!(" of {names}")).unwrap_or_default();
        let on = losses::subjects(&self.examples).map(|subjects| format!(" on {subjects}"));
        format!("{}{of}{}", human::count(self.count, "message"), on.unwrap_or_default())
    }

    fn requests(&self) -> impl DoubleEndedIterator<Item = &String> {
        self.examples.iter().filter_map(|dropped| dropped.request.as_ref())
    }

    fn advice(&self) -> Option<Advice> {
        let command = CommandLine::new("antiphon requests").value(self.requests().next_back()?);
        Some(Advice::run_line(command, "", ""))
    }

    /// Returns true if the callers of all examples have revoked certificates.
    fn are_revoked(&self, evidence: &Evidence) -> bool {
        let revoked: BTreeSet<_> = evidence
            .reports()
            .flat_map(|report| &report.daemon.troubles.revoked_requests)
            .collect();
        let is_revoked = |dropped: &&Dropped| {
            dropped.request.as_ref().is_some_and(|request| revoked.contains(request))
        };
        !self.examples.is_empty() && self.examples.iter().all(is_revoked)
    }

    /// Returns true if a rule or a limit has done what the operator has set it up for.
    fn are_intended(&self, evidence: &Evidence, reason: DropReason) -> bool {
        let mut subjects = self.examples.iter().map(|dropped| dropped.subject.as_str());
        if reason == DropReason::RateLimited {
            // Events have a limit by default, and nodes do not send them again.
            return !self.examples.is_empty() && !subjects.any(EventSubject::is_legal);
        }
        // No other check reports the silence after a ping that was denied.
        let ping = ping_subject(evidence);
        let is_silent = evidence.pairs.iter().any(|it| matches!(it.proof, Proof::Silence { .. }));
        // A halt explains the silence better than a denial, which may be minutes old.
        let is_halted = refused(evidence, JUST_NOW)
            .any(|(_, it)| it.reason == DropReason::Halted && it.subject == ping);
        BY_RULE.contains(&reason)
            && !(is_silent && !is_halted && subjects.any(|subject| subject == ping))
    }
}

/// Reports policies that allow no request at all in one direction.
pub(super) fn everything(evidence: &Evidence) -> Outcome {
    let mut found: BTreeSet<(&RegionId, &str)> = BTreeSet::new();
    for report in evidence.reports() {
        let policy = &report.core.policy.policy;
        let directions = [
            (Direction::Accept, "for its nodes"),
            (Direction::Export, "of its clients for other regions"),
        ];
        let denied = directions.iter().filter(|(way, _)| !policy.may(*way, Effect::Allow));
        found.extend(denied.map(|(_, what)| (&report.core.region, *what)));
    }
    let findings = found.into_iter().map(|(region, what)| {
        Finding::advice(format!("the policy of region {region} denies all requests {what}"))
    });
    Outcome::of(findings, human::count(evidence.by_region().len() as u64, "region"))
}

/// Returns true if one of the two regions has just refused a ping in the client's collective, so
/// that the ping between them got no answer.
pub(super) fn stopped(evidence: &Evidence, pair: &Pair) -> bool {
    let ping = ping_subject(evidence);
    let mut pings = refused(evidence, JUST_NOW).filter(|(_, dropped)| dropped.subject == ping);
    pings.any(|(report, dropped)| {
        let by = report.core.region.as_str();
        let to = dropped.to.as_ref().is_none_or(|to| to.as_str() == pair.to);
        to && (by == pair.from || by == pair.to)
    })
}

fn ping_subject(evidence: &Evidence) -> String {
    format!("{}.broadcast.agent.discovery", evidence.client.collective)
}

/// Returns the ids of the requests that were refused recently, each with the report that lists it.
pub(crate) fn requests(evidence: &Evidence) -> impl Iterator<Item = (&Report, &String)> {
    let refused = refused(evidence, RECENT).filter(|(_, it)| it.reason != DropReason::Halted);
    refused.filter_map(|(report, dropped)| Some((report, dropped.request.as_ref()?)))
}

fn refused(evidence: &Evidence, span: Duration) -> impl Iterator<Item = (&Report, &Dropped)> {
    evidence.recent_drops(span).filter(|(_, dropped)| BY_POLICY.contains(&dropped.reason))
}
