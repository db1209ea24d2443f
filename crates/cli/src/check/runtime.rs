//! Checks of processes, clocks and recent losses.

use std::{collections::BTreeSet, time::Duration};

use antiphon_admin::{Fault, Report};
use antiphon_core::{DropReason, RegionId};

use super::{
    Advice, Check, Evidence, Finding, Outcome, Test, coverage,
    evidence::{LAST_HOUR, is_recent, percent},
    losses,
};
use crate::{output::human, source::patience};

/// Lowest limit of open files without a warning: enough for a hundred gateways at a busy moment.
const OPEN_FILES_MIN: u64 = 1024;
/// Share of the limit of open files from which new connections may soon fail, in per cent.
const OPEN_FILES_PROBLEM: u64 = 80;
/// Share of the memory limit from which the system may soon kill the process, in per cent.
const MEMORY_WARNING: u64 = 80;
/// Clock difference from which a warning is given: NTP keeps clocks closer than this.
const SKEW_WARNING: Duration = Duration::from_secs(5);
/// Clock difference from which nodes may reject requests as too old or too new: half of Choria's
/// default time to live.
const SKEW_PROBLEM: Duration = Duration::from_secs(30);
/// Longest time for a report without a warning: it normally takes milliseconds.
const SLOW: Duration = Duration::from_secs(1);

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "RUNT-001",
        title: "Gateways can open enough files",
        meaning: "A gateway's open file limit is low, or almost reached. It needs two files per \
                  link, and one per operator command or scrape. At the limit, it cannot accept new \
                  connections.",
        next: Advice::hint(
            "set LimitNOFILE=65536 in the systemd unit, or raise the ulimits of the container",
        ),
        test: Test::Running(files),
    },
    Check {
        code: "RUNT-002",
        title: "Gateways have memory left",
        meaning: "A gateway is close to its memory limit. [limits] controls how much it may queue \
                  for each region.",
        next: Advice::hint(
            "give the gateway more memory, or lower [limits] queue_bytes and intake_bytes",
        ),
        test: Test::Running(memory),
    },
    Check {
        code: "RUNT-003",
        title: "No command was lost inside a gateway",
        meaning: "A gateway could not queue a command for one of its links or its broker \
                  connection. This should never happen, and is a bug.",
        next: Advice::hint(
            "report it, with the log and the output of antiphon status -o json; restarting the \
             gateway clears this finding",
        ),
        test: Test::Running(overflows),
    },
    Check {
        code: "RUNT-004",
        title: "No message was dropped by a bug",
        meaning: "A message was dropped as internal, because the gateway reached a state that \
                  should be impossible.",
        next: Advice::hint(
            "report it, with the log and the output of antiphon drops -o json; restarting the \
             gateway clears this finding",
        ),
        test: Test::Running(defects),
    },
    Check {
        code: "RUNT-005",
        title: "No message was lost between regions recently",
        meaning: "Messages between regions were dropped in the last five minutes, and the reason \
                  shows where to look. The check ignores messages for a site that was away, and \
                  for a new region that has since linked.",
        next: Advice::run_and("antiphon drops", " ", "at the gateway that dropped them"),
        test: Test::Running(losses::recently),
    },
    Check {
        code: "RUNT-006",
        title: "Few messages are in doubt",
        meaning: "More than one in a thousand messages of the last five minutes may have been \
                  lost. A gateway died while holding messages, a link stayed down until its \
                  session expired, or receipts did not come back.",
        next: Advice::run_and(
            "antiphon collectives",
            " ",
            "shows them as IN DOUBT; antiphon links shows what was sent again",
        ),
        test: Test::Running(losses::in_doubt),
    },
    Check {
        code: "RUNT-007",
        title: "Clocks agree",
        meaning: "A host's clock differs from the other gateways' or from this host's. Nodes \
                  reject requests that are older than their time to live (60 s by default), or \
                  that come from the future. Gateways ignore beacons that are two minutes off, and \
                  relayed adverts that are ten minutes old.",
        next: Advice::hint("run chronyc tracking, or timedatectl, on that host"),
        test: Test::Running(skew),
    },
    Check {
        code: "RUNT-008",
        title: "No clock has jumped in the last hour",
        meaning: "A gateway's clock jumped by a second or more. This affects the time to live of \
                  Choria's requests, but not the fabric's own timeouts.",
        next: Advice::hint(
            "run chronyc tracking on that host: NTP should adjust the clock gradually",
        ),
        test: Test::Running(jumps),
    },
    Check {
        code: "RUNT-009",
        title: "Gateways respond quickly",
        meaning: "A gateway took more than a second to respond, not counting network delay. The \
                  gateway or its host is overloaded.",
        next: Advice::hint("check that host's load, and run antiphon status there"),
        test: Test::Running(slow_answers),
    },
    Check {
        code: "RUNT-010",
        title: "Audit logs are complete",
        meaning: "A region's audit log is missing requests, because one gateway cannot write its \
                  log, or keeps none although its siblings do. Each request passes through only \
                  one of them.",
        next: Advice::hint(
            "free some space on the disk that holds [audit] file, or use a faster disk",
        ),
        test: Test::Running(audit_logs),
    },
];

fn files(evidence: &Evidence) -> Outcome {
    let reports = || evidence.reports().filter(|report| report.daemon.process.open_files_max > 0);
    let findings = reports().filter_map(|report| {
        let (name, process) = (&report.core.gateway, report.daemon.process);
        let (open, most) = (process.open_files, process.open_files_max);
        let share = percent(open, most).unwrap_or_default();
        if share >= OPEN_FILES_PROBLEM {
            Some(Finding::problem(format!(
                "{name} has {open} files open, and may open only {most}"
            )))
        } else {
            let text = format!("{name} may open only {most} files");
            (most < OPEN_FILES_MIN).then(|| Finding::warning(text))
        }
    });
    let most = reports().map(|report| report.daemon.process.open_files).max();
    match most {
        Some(most) => Outcome::of(findings, format!("{most} open at most")),
        None => Outcome::unknown("no gateway reports its open files"),
    }
}

fn memory(evidence: &Evidence) -> Outcome {
    let reports = || evidence.reports().filter(|report| report.daemon.process.memory_bytes_max > 0);
    let findings = reports().filter_map(|report| {
        let process = report.daemon.process;
        let (used, most) = (process.memory_bytes, process.memory_bytes_max);
        percent(used, most).filter(|share| *share >= MEMORY_WARNING)?;
        let (used, most) = (human::bytes(used), human::bytes(most));
        Some(Finding::warning(format!(
            "{} uses {used} of the {most} of memory that it may have",
            report.core.gateway
        )))
    });
    let most = reports().map(|report| report.daemon.process.memory_bytes).max();
    match most {
        Some(most) => Outcome::of(findings, format!("{} at most", human::bytes(most))),
        None => Outcome::unknown("no gateway reports its memory"),
    }
}

fn audit_logs(evidence: &Evidence) -> Outcome {
    let keeps = |report: &&Report| report.daemon.audit.is_some();
    let regions: BTreeSet<&RegionId> =
        evidence.reports().filter(keeps).map(|report| &report.core.region).collect();
    let exports = |report: &&Report| !report.daemon.settings.collectives.is_empty();
    let findings = evidence.reports().filter(exports).filter_map(|report| {
        let (name, region) = (&report.core.gateway, &report.core.region);
        let Some(audit) = &report.daemon.audit else {
            let text = format!("{name} keeps no audit log, so the requests that it takes are missing in the log of region {region}");
            let next = Advice::hint("set [audit] file in the configuration of ").value(name);
            return regions.contains(region).then(|| Finding::warning(text).next(next));
        };
        let lost = || {
            let lines = human::count(audit.lost, "line");
            (audit.lost > 0).then(|| Finding::warning(format!("the audit log of {name} lacks {lines}, because the disk was full or too slow; a restart of the gateway ends this finding")))
        };
        let fault =
            report.faults().into_iter().find(|fault| matches!(fault, Fault::NotAudited { .. }));
        fault
            .map(|fault| Finding::problem(format!("{name}: {}", Finding::of(&fault).text)))
            .or_else(lost)
            .or_else(|| {
                let full = Finding::of(&Fault::AuditDisplaced(audit.displaced?));
                let next = Advice::hint("raise [audit] bytes_max of ").value(name);
                Some(Finding::warning(format!("{name}: {}", full.text)).next(next))
            })
    });
    if regions.is_empty() {
        return Outcome::inapplicable("no gateway keeps an audit log");
    }
    let all: BTreeSet<&RegionId> =
        evidence.reports().filter(exports).map(|report| &report.core.region).collect();
    let without = coverage::regions(all.difference(&regions))
        .map(|names| format!("no audit log is kept in {names}"));
    Outcome::of(findings, format!("kept in {}", human::count(regions.len() as u64, "region")))
        .lacking(without)
}

fn overflows(evidence: &Evidence) -> Outcome {
    let findings = evidence.faults().filter_map(|(report, fault)| {
        let Fault::Overflows(lost) = fault else { return None };
        Some(Finding::problem(format!(
            "{} could not queue {}, which is a bug",
            report.core.gateway,
            human::count(lost, "internal command")
        )))
    });
    Outcome::of(findings, "none")
}

fn defects(evidence: &Evidence) -> Outcome {
    let dropped = evidence
        .reports()
        .flat_map(|report| report.core.drops.iter().map(move |view| (&report.core.gateway, view)));
    let internal = dropped.filter(|(_, view)| view.reason == DropReason::Internal);
    let findings = internal.map(|(gateway, view)| {
        let count = human::count(view.count, "message");
        Finding::problem(format!("{gateway} dropped {count} because of a bug (internal)"))
    });
    Outcome::of(findings, "none")
}

/// The difference between the clock of a gateway's host and ours.
struct ClockReading<'a> {
    /// The gateway's id, or `this host`.
    owner: &'a str,
    /// The difference in seconds; positive if the gateway's clock is ahead.
    ahead: f64,
    /// The greatest error of `ahead`: half of the time between question and answer, because the
    /// clock was read at an unknown moment in between.
    uncertainty: Duration,
}

/// Compares each clock with the one in the middle, so that a single wrong clock is named. Our own
/// clock counts too, so that there is a comparison if a single gateway was asked.
fn skew(evidence: &Evidence) -> Outcome {
    let readings = evidence.asked.iter().filter_map(|asked| {
        Some(ClockReading {
            owner: asked.report.core.gateway.as_str(),
            ahead: asked.report.at.as_secs_f64() - asked.here?.as_secs_f64(),
            uncertainty: asked.took? / 2,
        })
    });
    let mut clocks: Vec<ClockReading<'_>> = readings.collect();
    if clocks.is_empty() {
        return Outcome::unknown("an archive does not show whether the clocks agreed");
    }
    clocks.push(ClockReading { owner: "this host", ahead: 0.0, uncertainty: Duration::ZERO });
    clocks.sort_by(|clock, other| clock.ahead.total_cmp(&other.ahead));
    let Some(middle) = clocks.get(clocks.len() / 2) else { return Outcome::good("") };
    let apart = |clock: &ClockReading<'_>| {
        let apart = Duration::try_from_secs_f64((clock.ahead - middle.ahead).abs());
        apart.unwrap_or(Duration::MAX).saturating_sub(clock.uncertainty + middle.uncertainty)
    };
    let findings = clocks.iter().filter_map(|clock| {
        let (by, way) =
            (apart(clock), if clock.ahead < middle.ahead { "behind" } else { "ahead of" });
        // Of two clocks, either may be the wrong one.
        let others = if clocks.len() > 2 { "the others" } else { middle.owner };
        // Rounds to whole seconds.
        let shown = Duration::from_secs(by.saturating_add(Duration::from_millis(500)).as_secs());
        let text = format!("the clock of {} is {} {way} {others}", clock.owner, human::span(shown));
        match by {
            by if by >= SKEW_PROBLEM => Some(Finding::problem(text)),
            by if by >= SKEW_WARNING => Some(Finding::warning(text)),
            _ => None,
        }
    });
    let most = clocks.iter().map(apart).max().unwrap_or_default();
    Outcome::of(findings, format!("{} at most", human::span(most)))
}

fn jumps(evidence: &Evidence) -> Outcome {
    let jumped = evidence.reports().filter_map(|report| {
        let clock = report.daemon.troubles.clock;
        clock.last.filter(|last| is_recent(report, *last, LAST_HOUR)).map(|_| (report, clock))
    });
    let findings = jumped.map(|(report, clock)| {
        let by = human::span(Duration::from_millis(clock.last_millis.unsigned_abs()));
        let way = if clock.last_millis < 0 { "back" } else { "ahead" };
        Finding::warning(format!("the clock of {} jumped {way} by {by}", report.core.gateway))
    });
    Outcome::of(findings, "none")
}

fn slow_answers(evidence: &Evidence) -> Outcome {
    // An answer needs a few round trips, on any line, which are not the gateway's fault.
    let limit = patience::with_travel(SLOW, evidence.slowest_round_trip());
    let slow = evidence.asked.iter().filter_map(|asked| {
        let took = asked.took.filter(|took| *took > limit)?;
        Some((&asked.report.core.gateway, took))
    });
    let findings = slow.map(|(gateway, took)| {
        Finding::warning(format!("{gateway} took {} to answer this command", human::span(took)))
    });
    let most = evidence.asked.iter().filter_map(|asked| asked.took).max();
    match most {
        Some(most) => Outcome::of(findings, format!("{} at most", human::round_trip(most))),
        None => Outcome::unknown("an archive does not show how quickly the gateways answered"),
    }
}
