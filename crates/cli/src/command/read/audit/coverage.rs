//! Works out what a search could not read.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{
    Report,
    audit::{Hole, LogState},
};
use antiphon_core::{GatewayId, GatewayState, RegionId};

use super::log::Log;
use crate::{
    output::human,
    resource::audit::Unread,
    source::{archive::Silent, target::Target},
};

/// The time that a search has covered, as RFC 3339 in UTC.
#[derive(Clone, Debug, Default)]
pub(super) struct Period {
    /// Its beginning; `None` if the search was for everything that is kept.
    pub(super) since: Option<String>,
    pub(super) until: Option<String>,
}

impl Period {
    /// Returns true if a log with this state should have lines in this part of the period.
    fn overlaps(&self, from: Option<&String>, until: &str, state: &LogState) -> bool {
        until > self.since.as_ref().unwrap_or(&state.kept_since).as_str()
            && from.zip(self.until.as_ref()).is_none_or(|(from, end)| from < end)
    }
}

/// Returns the parts of the logs that are missing in the period.
pub(super) fn unread(logs: &[Log], period: &Period) -> Vec<Unread> {
    let mut unread = Vec::new();
    for log in logs {
        let Some(state) = &log.state else { continue };
        let Target { gateway, region } = &log.target;
        let mut add = |reason| {
            unread.push(Unread { gateway: gateway.clone(), region: region.clone(), reason });
        };
        let holes = state.holes.iter();
        for hole in holes.filter(|hole| period.overlaps(hole.from.as_ref(), &hole.until, state)) {
            add(describe(hole, log, state));
        }
        if log.damaged > 0 {
            add(format!("cannot read {} of its log", human::count(log.damaged, "line")));
        }
    }
    unread
}

fn describe(Hole { from, until }: &Hole, log: &Log, state: &LogState) -> String {
    let files = if log.is_overflow { "the overflow of its log" } else { "its log" };
    let from = from.as_ref().map(|from| format!("from {from} ")).unwrap_or_default();
    let why = match state.compressed.as_slice() {
        [] => "older files were deleted or moved".to_owned(),
        names => format!("compressed files are not searched: {}", human::list(names)),
    };
    format!("{files} is missing {from}until {until}; {why}")
}

/// Returns the gateways that were not asked because they have stopped, and that may have logged
/// something in the period.
pub(super) fn stopped(
    report: &Report,
    region: Option<&RegionId>,
    asked: (&[Log], &[Silent]),
    period: &Period,
) -> Vec<Silent> {
    let (logs, silent) = asked;
    let mut last_seen: BTreeMap<(&GatewayId, &RegionId), Option<(&String, &LogState)>> =
        BTreeMap::new();
    // No sibling may remember a gateway, but the fabric knows it for a moment after it stops.
    let left = report.core.gateways.iter().filter(|member| {
        member.state == Some(GatewayState::Left)
            && region.is_none_or(|region| *region == member.region)
    });
    last_seen.extend(left.map(|member| ((&member.gateway, &member.region), None)));
    for (log, state) in logs.iter().filter_map(|log| Some((log, log.state.as_ref()?))) {
        for (gateway, at) in &state.siblings {
            let known = last_seen.entry((gateway, &log.target.region)).or_default();
            if known.is_none_or(|(known, _)| known < at) {
                *known = Some((at, state));
            }
        }
    }
    let read = logs.iter().map(|log| &log.target.gateway);
    let asked: BTreeSet<&GatewayId> = read.chain(silent.iter().map(|all| &all.gateway)).collect();
    let stopped = last_seen.into_iter().filter(|((gateway, _), seen)| {
        !asked.contains(gateway) && seen.is_none_or(|(at, state)| period.overlaps(None, at, state))
    });
    let silent = stopped.map(|((gateway, region), seen)| {
        let until = seen.map(|(at, _)| format!(" until {at}")).unwrap_or_default();
        let target = Target { gateway: gateway.clone(), region: region.clone() };
        Silent::new(target, format!("it has stopped, so its log{until} was not read"))
    });
    silent.collect()
}

#[cfg(test)]
mod tests {
    use antiphon_admin::audit::AuditQuery;

    use super::*;

    fn log(state: LogState) -> Log {
        let target = Target { gateway: "eu-1".parse().unwrap(), region: "eu".parse().unwrap() };
        let mut log = Log::new(target, AuditQuery::default());
        log.state = Some(LogState { kept_since: "2".to_owned(), ..state });
        log
    }

    fn period(since: Option<&str>, until: Option<&str>) -> Period {
        Period { since: since.map(str::to_owned), until: until.map(str::to_owned) }
    }

    #[test]
    fn a_hole_counts_if_the_search_covers_its_time() {
        let hole = |from: Option<&str>, until: &str| Hole {
            from: from.map(str::to_owned),
            until: until.to_owned(),
        };
        let holes = vec![hole(None, "1"), hole(Some("5"), "6")];
        let logs = [log(LogState { holes, ..LogState::default() })];
        let count = |since, until| unread(&logs, &period(since, until)).len();
        assert_eq!(count(None, None), 1, "the first one has expired");
        assert_eq!(count(Some("0"), None), 2);
        assert_eq!((count(Some("7"), None), count(Some("3"), Some("4"))), (0, 0));
    }

    #[test]
    fn a_sibling_that_the_fabric_has_forgotten_is_named() {
        let report = include_bytes!("../../../../tests/golden/report.json");
        let report: Report = serde_json::from_slice(report).unwrap();
        let siblings = [("eu-9".parse().unwrap(), "5".to_owned())].into();
        let logs = [log(LogState { siblings, ..LogState::default() })];
        let named = |since| {
            let stopped = stopped(&report, None, (&logs, &[]), &period(since, None));
            stopped.iter().any(|silent| silent.gateway.as_str() == "eu-9")
        };
        assert_eq!([None, Some("4"), Some("6")].map(named), [true, true, false]);
    }
}
