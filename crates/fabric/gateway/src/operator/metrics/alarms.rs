//! Metrics for alarms and other problems.

use std::collections::BTreeMap;

use antiphon_admin::{Fault, Report};

use super::{
    flag,
    page::{Page, Row},
};

/// The places where identities are verified.
const PLACES: [&str; 5] = ["link", "advert", "gossip", "beacon", "caller"];

pub(super) fn show(page: &mut Page, report: &Report) {
    let (daemon, core) = (&report.daemon, &report.core);
    // Kinds without alarms are included, so that an alert can see the change.
    let mut counts: BTreeMap<_, _> = Fault::ALARM_KINDS.iter().map(|kind| (*kind, 0.0)).collect();
    for kind in report.faults().iter().filter_map(Fault::alarm_kind) {
        *counts.entry(kind).or_default() += 1.0;
    }
    let rows = counts.into_iter().map(|(kind, n)| Row::new([("kind", kind.to_owned())], n));
    page.gauge("alarms", "Active alarms", rows);
    refusals(page, report);
    let help =
        "Connections to the port for links that presented no certificate, such as health checks";
    page.total("link_anonymous_connections", help, daemon.anonymous_connections);
    let rows = daemon
        .vouched
        .iter()
        .map(|(region, count)| Row::new([("origin", region.to_string())], *count));
    let help = "Requests signed for callers of regions with another CA";
    page.counter_by_region("vouched_requests", help, rows);
    let refused = flag(daemon.policy.refused.is_some());
    page.single("policy_refused", "1 while the latest policy cannot be used", refused);
    let interest = &core.interest;
    // A gateway that leaves servers to its siblings never has complete hints, and needs none.
    if interest.monitors && interest.reads && daemon.unread_servers.is_none() {
        let help = "1 while the subscription lists of all broker servers are known and recent";
        page.single("interest_complete", help, flag(interest.complete));
    }
    let jumps = daemon.troubles.clock.jumps;
    page.total("clock_jumps", "Times that the system clock was changed", jumps);
}

fn refusals(page: &mut Page, report: &Report) {
    let row = |place: &str, kind: &str, count| {
        Row::new([("place", place.to_owned()), ("kind", kind.to_owned())], count)
    };
    let rows =
        report.daemon.refusals.iter().flat_map(|(place, kinds)| {
            kinds.iter().map(move |(kind, count)| row(place, kind, *count))
        });
    // The most common kind has a row from the start. Otherwise `rate()` would miss its first count.
    let none = PLACES.iter().map(|place| row(place, "untrusted", 0));
    let help = "Rejected certificates and signed statements";
    page.counter("identity_refusals", help, none.chain(rows));
}
