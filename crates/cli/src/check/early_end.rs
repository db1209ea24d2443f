//! Checks what keeps discoveries from ending with the last reply.

use std::collections::BTreeSet;

use antiphon_admin::Report;

use super::{Advice, Check, Evidence, Finding, Outcome, Test, coverage, monitors};
use crate::output::human;

pub(super) const CHECKS: &[Check] = &[Check {
    code: "BROK-045",
    title: "Discoveries can end with the last reply",
    meaning: "An unfiltered discovery can end before its timeout only if the gateways see every \
              subscriber in the regions involved. Leaf connections, NATS gateways and tools \
              that subscribe to discoveries prevent that. So does a server with over 100,000 \
              subscriptions, or without a monitoring endpoint. Commands then take longer but \
              give the same results, so this is only advice.",
    next: Advice::hint(
        "remove the cause, or accept the wait: \
         docs/reference/missing-regions.md#how-long-the-client-waits",
    ),
    test: Test::Running(discoveries_end_early),
}];

/// A lasting reason why discoveries wait for their timeout.
struct Cause<'a> {
    region: &'a str,
    text: String,
}

fn discoveries_end_early(evidence: &Evidence) -> Outcome {
    let mut causes: Vec<_> = of_servers(evidence).collect();
    for (region, reports) in evidence.by_region() {
        let region = region.as_str();
        let texts = unmonitored(region, &reports).into_iter().chain(outdated(region, &reports));
        causes.extend(texts.map(|text| Cause { region, text }));
    }
    // The failures that gateways report usually follow from the causes above.
    let explained: BTreeSet<_> = causes.iter().map(|cause| cause.region).collect();
    let reported = evidence.reports().filter_map(of_recent_searches);
    causes.extend(reported.filter(|cause| !explained.contains(cause.region)));
    let findings = causes.iter().map(|cause| {
        Finding::advice(format!("discoveries wait for their timeout: {}", cause.text))
    });
    Outcome::of(findings, "nothing lasting delays them").lacking(coverage::unread_servers(evidence))
}

fn of_servers(evidence: &Evidence) -> impl Iterator<Item = Cause<'_>> {
    evidence.servers.iter().filter_map(|server| {
        let hindrance = human::reason(server.search_hindrance.as_ref()?);
        Some(Cause {
            region: &server.region,
            text: format!("{} {hindrance}", monitors::at(server)),
        })
    })
}

/// Describes the gateways or servers of a region that lack a monitoring endpoint.
fn unmonitored(region: &str, reports: &[&Report]) -> Option<String> {
    let blind = reports.iter().filter(|report| !report.core.interest.monitors);
    if let Some(names) = coverage::names(blind.map(|report| &report.core.gateway)) {
        return Some(format!("[broker] monitors is empty at {names} in region {region}"));
    }
    let unread = reports.iter().filter_map(|report| report.daemon.unread_servers).min();
    if let Some(unread) = unread {
        let servers = human::count(unread, "server");
        return (unread > 0).then(|| {
            format!("no gateway reads the monitoring endpoint of {servers} in region {region}")
        });
    }
    let mut readers = reports.iter().filter(|report| monitors::should_have_read(report));
    let interest = readers.find_map(|report| {
        Some(&report.core.interest).filter(|it| !it.complete && !it.problem.is_empty())
    })?;
    Some(format!("region {region} has an unread server: {}", human::reason(&interest.problem)))
}

/// Describes the gateways of a region that cannot check who has got a discovery. Only archives of
/// 0.6.0 have such reports.
fn outdated(region: &str, reports: &[&Report]) -> Option<String> {
    let earlier = reports.iter().filter(|report| report.daemon.version.starts_with("0.6."));
    let names = coverage::names(earlier.map(|report| &report.core.gateway))?;
    Some(format!("region {region} still has release 0.6 at {names}"))
}

fn of_recent_searches(report: &Report) -> Option<Cause<'_>> {
    let delayed = report.daemon.troubles.delayed_searches.as_ref()?;
    let (gateway, region) = (&report.core.gateway, report.core.region.as_str());
    let (reason, age) = (human::reason(&delayed.reason), human::span(delayed.age));
    let text = format!("{gateway} in region {region} found {age} ago that {reason}");
    Some(Cause { region, text })
}
