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

use super::{Evidence, Finding, Outcome, coverage, evidence::RECENT, facts::Pair, losses};
use crate::{output::human, resource::add_count};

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
/// Age up to which a refused request may have been the ping of this command.
const JUST_NOW: Duration = Duration::from_secs(30);

/// Reports what was refused recently, by region, reason and subject.
pub(super) fn recently(evidence: &Evidence) -> Outcome {
    let mut counts: BTreeMap<(&RegionId, DropReason, &str), u64> = BTreeMap::new();
    for (report, dropped) in refused(evidence, RECENT) {
        // POLI-015 reports halts. A rule that denies events does so all the time, as intended.
        let is_expected =
            BY_RULE.contains(&dropped.reason) && EventSubject::is_legal(&dropped.subject);
        if dropped.reason != DropReason::Halted && !is_expected {
            let key = (&report.core.region, dropped.reason, dropped.subject.as_str());
            add_count(counts.entry(key).or_default(), dropped.count);
        }
    }
    let findings = counts.iter().map(|((region, reason, subject), count)| {
        // Events of nodes can be refused, too.
        let count = human::count(*count, "message");
        Finding::warning(match BY_RULE.contains(reason) {
            true => format!("the policy of region {region} denied {count} on {subject} ({reason})"),
            false => format!(
                "region {region} refused {count} on {subject}: {}",
                losses::explained(*reason)
            ),
        })
    });
    // Without its subject, a message that a rule denied cannot be distinguished from an event.
    let unlisted = losses::unlisted(evidence, |reason| {
        BY_POLICY.contains(&reason) && reason != DropReason::Halted
    });
    let (maybe_events, requests): (Vec<_>, Vec<_>) = unlisted.partition(|drops| {
        let events = drops.report.daemon.settings.events.as_ref();
        let exchanged = events
            .is_some_and(|events| !events.send.is_empty() || !events.receive.kinds.is_empty());
        BY_RULE.contains(&drops.reason) && exchanged
    });
    let unsure: BTreeSet<_> = maybe_events.iter().map(|drops| &drops.report.core.gateway).collect();
    let unsure = coverage::names(unsure).map(|names| {
        format!("the policy at {names} denied more messages than antiphon drops lists, which may be events")
    });
    let findings = findings.chain(requests.iter().map(|drops| Finding::warning(drops.text())));
    Outcome::of(findings, "none").lacking(unsure)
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
        Finding::warning(format!("the policy of region {region} denies all requests {what}"))
    });
    Outcome::of(findings, human::count(evidence.by_region().len() as u64, "region"))
}

/// Returns true if one of the two regions has just refused a ping in the client's collective, so
/// that the ping between them got no answer.
pub(super) fn stopped(evidence: &Evidence, pair: &Pair) -> bool {
    let ping = format!("{}.broadcast.agent.discovery", evidence.client.collective);
    let mut pings = refused(evidence, JUST_NOW).filter(|(_, dropped)| dropped.subject == ping);
    pings.any(|(report, dropped)| {
        let by = report.core.region.as_str();
        let to = dropped.to.as_ref().is_none_or(|to| to.as_str() == pair.to);
        to && (by == pair.from || by == pair.to)
    })
}

fn refused(evidence: &Evidence, span: Duration) -> impl Iterator<Item = (&Report, &Dropped)> {
    evidence.recent_drops(span).filter(|(_, dropped)| BY_POLICY.contains(&dropped.reason))
}
