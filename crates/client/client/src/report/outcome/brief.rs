//! The closing lines of a command that has failed or is unfinished, for a person at a terminal.
//!
//! The last screen must show what has failed and what to do, so these lines take at most [`ROWS_MAX`] rows:
//!
//! ```text
//! Failed on web103.example.net: Job for nginx.service failed
//! Missed 12 nodes: db[1-9] web7 +2 more
//! Job web-0107 is not finished: 3 done; left: 1 failed, 12 missed, 87 not asked
//! Repair the cause, and then try the failed nodes again: antiphon jobs retry web-0107
//! ```
//!
//! Warnings that a person must not overlook come first, and take further rows. So do the names of missed
//! nodes without `--job`, because no other command may show them.

mod failure;
mod names;

use std::collections::BTreeSet;
use std::path::Path;

use antiphon_output::human;
use antiphon_wire::Identity;

pub(crate) use self::failure::Failure;
use self::names::fold;
use super::lines::{self, WITHOUT_GATEWAY};
use super::steps::{self, Step};
use super::{Ending, JobRun, JobUse};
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
/// The text between a step's purpose and its command.
const BEFORE_COMMAND: &str = ": antiphon ";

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
            status.extend(missing_regions(ending, None).map(|it| format!("Regions: {it}")));
        }
    }
    let step = first_step(ending);
    let name_rows = name_rows(ending);
    let fixed = rows(&step) + rows(&unreached.lines(1, name_rows, ending));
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
    [warnings(ending), failure, unreached.lines(free, name_rows, ending), status, step].concat()
}

/// Returns the closing lines of a command in which nothing has failed, and that has no job.
pub(super) fn routine(ending: &Ending<'_>) -> Vec<String> {
    let mut lines = warnings(ending);
    lines.extend(Unreached::of(ending).lines(NAME_ROWS_MAX, NAME_ROWS_MAX, ending));
    if ending.has_missed_change() {
        let steps = steps::of_command(ending);
        let rerun = steps.iter().filter(|step| matches!(step, Step::RerunWith(_)));
        lines.extend(rerun.flat_map(|step| ending.lines_of(step)));
    }
    lines
}

/// Returns the lines of the first step, with the rerun that it needs. The steps to undo are among the warnings.
fn first_step(ending: &Ending<'_>) -> Vec<String> {
    let steps = steps::of_command(ending);
    let mut steps = steps.iter().filter(|step| !matches!(step, Step::Undo(_)));
    let first = steps.next();
    let is_repair = matches!(first, Some(Step::FixCachedCatalog));
    let needed = steps.filter(|step| {
        matches!(step, Step::RerunAfterRetry(_)) || (is_repair && matches!(step, Step::Retry))
    });
    first
        .into_iter()
        .chain(needed)
        .flat_map(|it| ending.lines_of(it))
        .flat_map(with_command_apart)
        .collect()
}

/// Gives the command of a step its own row, if the terminal would otherwise break it and that costs no row.
fn with_command_apart(step: String) -> Vec<String> {
    let apart = step
        .split_once(BEFORE_COMMAND)
        .map(|(purpose, command)| vec![format!("{purpose}:"), format!("  antiphon {command}")]);
    let whole = vec![step];
    apart.filter(|apart| rows(apart) <= rows(&whole)).unwrap_or(whole)
}

/// Returns the most rows for a list of names.
fn name_rows(ending: &Ending<'_>) -> usize {
    let has_job = ending.job().is_some_and(Job::has_user_chosen_name);
    if has_job { NAME_ROWS_MAX } else { NAME_ROWS_MAX_WITHOUT_JOB }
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

    /// Names the missed nodes, if possible within `free` rows, and at most in `rows_max`.
    fn lines(&self, free: usize, rows_max: usize, ending: &Ending<'_>) -> Vec<String> {
        let by_region = &ending.shortfall.missed;
        let free = free.clamp(1, rows_max);
        let lead = format!("Missed {}", human::count(self.count(), "node"));
        if self.missed.is_empty() && self.unnamed > 0 && !ending.shortfall.is_for_all {
            return vec![format!("{lead} that may not match the filter")];
        }
        // These lines also show each node's region and state.
        let detailed = by_region.lines();
        let are_all = by_region.names_in_lines().count() == self.missed.len();
        if self.count() == 0 || (are_all && rows(&detailed) <= free) {
            return detailed;
        }
        if self.missed.is_empty() {
            return vec![lead];
        }
        let rows = if rows_max == NAME_ROWS_MAX { free } else { rows_max };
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
    let not_asked = if job.is_stopped_by_majority() {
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
    left.extend(missing_regions(ending, has_name.then_some(&summary)));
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
fn missing_regions(ending: &Ending<'_>, job: Option<&JobSummary>) -> Option<String> {
    let missing = ending.shortfall.missing();
    let lost = missing.regions.iter().chain(&missing.away);
    let mut regions = job.map(|job| job.open_regions().to_vec()).unwrap_or_default();
    for lost in lost.filter(|lost| !job.is_some_and(|job| job.has_not_reached(&lost.region))) {
        let state = if lost.is_limited() { "not fully reached" } else { "not reached" };
        regions.push(format!("{} {state}", lost.region));
    }
    let listed = some_nodes(regions.iter().map(String::as_str), REGIONS_NAMED);
    if listed.is_empty() { None } else { Some(listed) }
}

/// Returns these lines with the command that shows the rest, if the job is stored.
fn with_details(status: &[String], ending: &Ending<'_>) -> Option<Vec<String>> {
    let JobUse::Run(_) = &ending.job else { return None };
    let details = format!("Details: antiphon jobs show {}", ending.stored_name()?);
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
        warnings.extend(lines::unconfirmed_nodes(run.job, true));
        let is_blind = run.job.has_user_chosen_name() && run.job.progress().is_blind;
        warnings.extend(is_blind.then(|| WITHOUT_GATEWAY.to_owned()));
    }
    warnings.extend(lines::lack_of_lists(ending));
    // They were printed during the discovery too, and may have scrolled away.
    warnings.extend(ending.shortfall.missing().sources.iter().map(|it| format!("warning: {it}")));
    let Some(job) = ending.job() else { return warnings };
    let rows = name_rows(ending);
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
    let undos = steps::undos(job.progress());
    warnings
        .extend(undos.iter().flat_map(|it| ending.lines_of(it)).map(|it| format!("warning: {it}")));
    warnings
}

fn rows(lines: &[String]) -> usize {
    height_at_terminal(lines.iter().map(String::as_str), COLUMNS)
}
