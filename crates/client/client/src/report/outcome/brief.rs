//! The closing lines of a command that has failed or is unfinished, for a person at a terminal.
//!
//! The last screen must show what has failed and what to do, so these lines take at most [`ROWS_MAX`] rows:
//!
//! ```text
//! Failed on web103.example.net: Job for nginx.service failed
//! Missed 12 nodes: db[1-9] web7 +2 more
//! Job web-0107 is not finished: 3 done; left: 1 failed, 12 missed, 87 not asked
//! To let the next run try the failed nodes again: antiphon jobs retry web-0107
//! ```
//!
//! Warnings that a person must not overlook come first, and take further rows. So do the names of missed
//! nodes without `--job`, because no other command may show them.

mod failure;
mod names;
mod next_step;

use std::collections::BTreeSet;
use std::path::Path;

use antiphon_output::human;
use antiphon_wire::Identity;

pub(crate) use self::failure::Failure;
use self::names::fold;
use super::lines::{self, WITHOUT_GATEWAY};
use super::{Ending, JobRun, JobUse, majority};
use crate::job::{Job, JobSummary, State, Work};
use crate::shortfall::missed::MissedInRegion;
use crate::text::{height_at_terminal, some_nodes};

const ROWS_MAX: usize = 8;
/// The width for which the rows are counted.
const COLUMNS: usize = 80;
/// The most rows for the failure, and the number that it gets before any optional text.
const FAILURE_ROWS_MAX: usize = 3;
const FAILURE_ROWS_WANTED: usize = 2;
/// The most rows for a list of names, if `antiphon jobs show` has them all.
const NAME_ROWS_MAX: usize = 2;
/// The same without `--job`. More would push the failure off a screen of 24 rows.
const NAME_ROWS_MAX_WITHOUT_JOB: usize = 10;
/// The maximum number of regions to name.
const REGIONS_NAMED: usize = 3;

/// The nodes that have not got the request.
struct Unreached<'a> {
    /// Those that are known to be offline.
    missed: BTreeSet<&'a str>,
    /// The number of further offline nodes, whose regions have not named them.
    unnamed: u64,
    /// The number of nodes that the command has stopped short of.
    not_asked: usize,
}

/// Returns the closing lines.
pub(super) fn closing(ending: &Ending<'_>) -> Vec<String> {
    let unreached = Unreached::of(ending);
    let mut status = Vec::new();
    match &ending.job {
        JobUse::Run(run) => {
            status.extend(lines::nothing_sent(run));
            status.extend(counts(run.job, &unreached, ending));
        }
        JobUse::None | JobUse::Exceptions(_) => {
            let regions = missing_regions(ending, None);
            status.extend((!regions.is_empty()).then(|| format!("Regions: {}", listed(&regions))));
        }
    }
    let step = next_step::lines(ending);
    let fixed = rows(&step) + rows(&unreached.lines(1, ending));
    let failure_rows = |status: &[String]| ROWS_MAX.saturating_sub(rows(status) + fixed);
    let wanted = if ending.failure.is_some() { FAILURE_ROWS_WANTED } else { 0 };
    if let Some(longer) = with_details(&status, ending).filter(|it| failure_rows(it) >= wanted) {
        status = longer;
    }
    // Many names exceed the rows in any case, and must not also cut the failure short.
    let least = if fixed + rows(&status) >= ROWS_MAX { FAILURE_ROWS_WANTED } else { 1 };
    let room = failure_rows(&status).clamp(least, FAILURE_ROWS_MAX);
    let failure = Vec::from_iter(ending.failure.iter().map(|it| it.line_within(room * COLUMNS)));
    let free = ROWS_MAX.saturating_sub(rows(&failure) + rows(&status) + rows(&step));
    [warnings(ending), failure, unreached.lines(free, ending), status, step].concat()
}

impl<'a> Unreached<'a> {
    fn of(ending: &'a Ending<'_>) -> Self {
        let mut missed: BTreeSet<_> = ending.shortfall.missed.names().collect();
        missed.extend(ending.offline.iter().map(String::as_str));
        let mut not_asked = 0;
        if let JobUse::Run(JobRun { job, .. }) = &ending.job {
            let in_state = |state| job.progress().in_state(state).map(Identity::as_str);
            missed.extend(in_state(State::Absent));
            if ending.is_cut_short() {
                not_asked = in_state(State::Missed).filter(|node| !missed.contains(node)).count();
            } else {
                missed.extend(in_state(State::Missed));
            }
        }
        let regions = ending.shortfall.missed.nodes.values();
        let unnamed = regions.map(MissedInRegion::unnamed).fold(0, u64::saturating_add);
        Self { missed, unnamed, not_asked }
    }

    fn count(&self) -> u64 {
        self.unnamed.saturating_add(self.missed.len() as u64)
    }

    /// Names the missed nodes, if possible within `free` rows.
    fn lines(&self, free: usize, ending: &Ending<'_>) -> Vec<String> {
        let by_region = &ending.shortfall.missed;
        let has_job = ending.job().is_some_and(Job::has_user_chosen_name);
        let free = if has_job { free.min(NAME_ROWS_MAX) } else { free }.max(1);
        // These lines also show each node's region and state.
        let detailed = by_region.lines();
        let are_all = by_region.names_in_lines().count() == self.missed.len();
        if self.count() == 0 || (are_all && rows(&detailed) <= free) {
            return detailed;
        }
        let lead = format!("Missed {}", human::count(self.count(), "node"));
        if self.missed.is_empty() {
            return vec![lead];
        }
        let rows = if has_job { free } else { NAME_ROWS_MAX_WITHOUT_JOB };
        let width = |rows: usize| rows * COLUMNS - lead.len() - ": ".len();
        let names = fold(&self.missed, self.unnamed, width(free), width(rows));
        vec![format!("{lead}: {names}")]
    }
}

/// Returns the line with the number of nodes in each state, and the regions that are missing.
fn counts(job: &Job, unreached: &Unreached<'_>, ending: &Ending<'_>) -> Option<String> {
    let progress = job.progress();
    let summary = JobSummary::new(job.path().unwrap_or(Path::new("")), progress);
    let may_not_match = summary.may_not_match as u64;
    let not_asked = if majority::has_stopped(job) {
        "not asked because most nodes so far have failed"
    } else if job.excess_failures().is_some() {
        "not asked (--stop-at)"
    } else {
        "not asked"
    };
    let waiting = [
        (unreached.count().saturating_sub(may_not_match), "missed"),
        (may_not_match, "missed that may not match"),
        (unreached.not_asked as u64, not_asked),
    ];
    let mut left = summary.troubled_nodes();
    let waiting = waiting.into_iter().filter(|(count, _)| *count > 0);
    left.extend(waiting.map(|(count, state)| format!("{count} {state}")));
    let has_name = job.has_user_chosen_name();
    let regions = missing_regions(ending, has_name.then_some(&summary));
    left.extend((!regions.is_empty()).then(|| listed(&regions)));
    if job.path().is_some() {
        left.extend(summary.debts());
    }
    let (name, done) = (&summary.name, summary.counts.done);
    if has_name {
        let left = if left.is_empty() { summary.left() } else { left.join(", ") };
        return Some(format!("Job {name} is not finished: {done} done; left: {left}"));
    }
    // A resumed playbook may have no job.
    (!left.is_empty()).then(|| format!("Nodes: {done} done, {}", left.join(", ")))
}

/// Describes the regions that a job has left open, and any others that the command has not reached.
fn missing_regions(ending: &Ending<'_>, job: Option<&JobSummary>) -> Vec<String> {
    let missing = ending.shortfall.missing();
    let lost = missing.regions.iter().chain(&missing.away);
    let mut regions = job.map(|job| job.open_regions().to_vec()).unwrap_or_default();
    for lost in lost.filter(|lost| !job.is_some_and(|job| job.has_not_reached(&lost.region))) {
        let state = if lost.is_limited() { "not fully reached" } else { "not reached" };
        regions.push(format!("{} {state}", lost.region));
    }
    regions
}

fn listed(regions: &[String]) -> String {
    some_nodes(regions.iter().map(String::as_str), REGIONS_NAMED)
}

/// Returns these lines with the command that shows the rest, if the job is stored.
fn with_details(status: &[String], ending: &Ending<'_>) -> Option<Vec<String>> {
    let JobUse::Run(JobRun { job, .. }) = &ending.job else { return None };
    let details = format!("Details: antiphon jobs show {}", next_step::stored_name(job)?);
    let (counts, others) = status.split_last()?;
    let apart = vec![counts.clone(), details.clone()];
    let joined = vec![format!("{counts}. {details}")];
    Some([others, if rows(&joined) < rows(&apart) { &joined } else { &apart }].concat())
}

/// Returns the warnings that may exceed [`ROWS_MAX`].
fn warnings(ending: &Ending<'_>) -> Vec<String> {
    let mut warnings = Vec::new();
    if let JobUse::Run(run) = &ending.job {
        warnings.extend(lines::storage_warnings(run));
        warnings.extend(lines::unconfirmed_nodes(run.job));
        let is_blind = run.job.has_user_chosen_name() && run.job.progress().is_blind;
        warnings.extend(is_blind.then(|| WITHOUT_GATEWAY.to_owned()));
    }
    warnings.extend(lines::lack_of_lists(ending));
    // They were printed during the discovery too, and may have scrolled away.
    warnings.extend(ending.shortfall.missing().sources.iter().map(|it| format!("warning: {it}")));
    let Some(job) = ending.job() else { return warnings };
    let rows = if job.has_user_chosen_name() { NAME_ROWS_MAX } else { NAME_ROWS_MAX_WITHOUT_JOB };
    let silent = if job.action().is_none_or(Work::may_change) {
        "check these silent nodes, which may have run the action"
    } else {
        "no reply from"
    };
    for (state, text) in [
        (State::Silent, silent),
        (State::Running, "these nodes have started, but have no result yet"),
        (State::Passed, "check these nodes, which completed only part of the playbook"),
    ] {
        let nodes: BTreeSet<_> = job.progress().in_state(state).map(Identity::as_str).collect();
        // An interrupted run may still finish these nodes. The next step names that run.
        if !nodes.is_empty() && job.progress().runs.is_empty() {
            warnings.push(format!("warning: {text}: {}", fold(&nodes, 0, COLUMNS, rows * COLUMNS)));
        }
    }
    warnings.extend(lines::reminders(job));
    warnings
}

fn rows(lines: &[String]) -> usize {
    height_at_terminal(lines.iter().map(String::as_str), COLUMNS)
}
