//! `antiphon playbook list` and `show`, and the summary at the end of a run.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use antiphon_output::document::{json, sorted};
use antiphon_output::render;
use antiphon_output::table::{Cell, Column, Table};
use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;

use super::resume::{report, stored_playbook};
use super::screen::clock;
use super::{PlaybookError, Verdict};
use crate::cli::console::Console;
use crate::cli::options::UnusedLabArgs;
use crate::cli::{CommandError, FormatArgs};
use crate::environment::Environment;
use crate::replies::last_lines::LastLines;
use crate::run::playbook::{
    Folder, Outcome, Report, RunOverview, State, Store, Verdict as Ended, page, some_nodes,
    unfinished_nodes,
};

/// The maximum number of failed nodes to name in a summary. `-o json` contains all.
const NAMED: usize = 20;

/// Options of `antiphon playbook list`.
#[derive(Clone, Debug, Default, Args)]
pub struct ListRunsArgs {
    /// The output options.
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    _lab: UnusedLabArgs,
}

/// Options of `antiphon playbook show`.
#[derive(Clone, Debug, Default, Args)]
pub struct ShowRunArgs {
    /// The run's name, or its first characters [default: the latest run]
    pub(crate) run: Option<String>,
    /// Write the report as an HTML page to this file
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// The output options.
    #[command(flatten)]
    pub(crate) format: FormatArgs,
    #[command(flatten)]
    _lab: UnusedLabArgs,
}

/// The runs of this user on this machine, the latest first.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.playbook-runs.v1")]
pub struct RunsDocument<'a> {
    /// The runs.
    runs: Vec<ListedRun<'a>>,
}

/// One run.
#[derive(Debug, Serialize, JsonSchema)]
struct ListedRun<'a> {
    /// The id of the run.
    run: &'a str,
    /// The name of the playbook.
    playbook: &'a str,
    /// The start time, RFC 3339 in UTC.
    #[schemars(extend("format" = "date-time"))]
    begun: &'a str,
    /// The duration, up to now if it is still running.
    took_ms: u64,
    /// The state. Interrupted means that the run is not finished, and no process runs it.
    state: State,
    /// The number of nodes that got no step, because they did not answer at the start or before their
    /// first step.
    #[schemars(extend("$comment" = "since 0.2.0"))]
    skipped: usize,
}

impl ListRunsArgs {
    pub(super) fn list(
        self,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Verdict, PlaybookError> {
        let mut runs = Vec::new();
        for folder in Store::of(environment)?.list()? {
            match folder.overview(|| report(&folder, &folder.begun()?, &stored_playbook(&folder)?))
            {
                Ok(overview) => runs.push((folder.id, overview)),
                Err(error) => error.lines().iter().for_each(|line| console.warn(line)),
            }
        }
        if self.format.is_document() {
            let document = RunsDocument { runs: runs.iter().map(row).collect() };
            console.print(&self.format.write(&sorted(&document), 2))?;
            return Ok(Verdict::Good);
        }
        let columns = vec![
            Column::words("RUN"),
            Column::words("STARTED"),
            Column::numbers("DURATION"),
            Column::words("STATE"),
        ];
        let table = Table::new(columns).with_rows(runs.iter().map(cells));
        console.print(&render::table(&table, console.style.screen()))?;
        Ok(Verdict::Good)
    }
}

fn cells((run, overview): &(String, RunOverview)) -> Vec<Cell> {
    let took = clock(Duration::from_millis(overview.took_ms));
    let state = overview.state.word(overview.skipped);
    vec![run.as_str().into(), overview.begun.as_str().into(), took.into(), state.into()]
}

fn row((run, overview): &(String, RunOverview)) -> ListedRun<'_> {
    let RunOverview { ref playbook, ref begun, took_ms, state, skipped, .. } = *overview;
    ListedRun { run, playbook, begun, took_ms, state, skipped }
}

impl ShowRunArgs {
    pub(super) fn show(
        self,
        console: &mut Console,
        environment: &Environment,
    ) -> Result<Verdict, PlaybookError> {
        let (folder, begun) = Store::of(environment)?.find(self.run.as_deref())?;
        let playbook = stored_playbook(&folder)?;
        let report = report(&folder, &begun, &playbook)?;
        if let Some(path) = &self.html {
            let written = std::fs::write(path, page(&report));
            written.map_err(CommandError::Output)?;
            console.say(&format!("written to {}", path.display()));
            return Ok(Verdict::Good);
        }
        match self.format.is_document() {
            true => console.print(&self.format.write(&report, 2))?,
            false => console.print(&crate::text::clean(&text(&report)))?,
        }
        Ok(Verdict::Good)
    }
}

/// Returns the events of a run, and its summary.
fn text(report: &Report) -> String {
    let mut text = String::new();
    for told in &report.events {
        let at = clock(Duration::from_millis(told.at_ms));
        writeln!(text, "{at:>8}  {}", told.text).ok();
    }
    summary(&mut text, report);
    text
}

fn summary(text: &mut String, report: &Report) {
    let run = &report.run;
    let nodes: usize = report.regions.values().sum();
    let took = clock(Duration::from_millis(report.took_ms));
    writeln!(text, "{run}: {}, {nodes} nodes, {took}", report.state_word()).ok();
    if let Some(error) = &report.error {
        writeln!(text, "  error: {error}").ok();
    }
    if !report.failed.is_empty() {
        writeln!(text, "  failed: {}", report.failed.len()).ok();
    }
    failures(text, report);
    if !report.unknown.is_empty() {
        writeln!(text, "  result unknown: {}", report.unknown.len()).ok();
    }
    for (node, steps) in report.unknown.iter().take(NAMED) {
        writeln!(text, "    {node}: {}", steps.join(", ")).ok();
    }
    if report.unknown.len() > NAMED {
        writeln!(text, "    and {} more", report.unknown.len() - NAMED).ok();
    }
    if !report.unconfirmed.is_empty() {
        let nodes = some_nodes(report.unconfirmed.iter().map(|node| &**node), NAMED);
        writeln!(text, "  unconfirmed Puppet run: {nodes}").ok();
    }
    let skipped = report.skipped.iter().filter(|node| !report.went_offline.contains(*node));
    let skipped = some_nodes(skipped.map(|node| &**node), NAMED);
    if !skipped.is_empty() {
        writeln!(text, "  skipped, no reply at the start: {skipped}").ok();
    }
    if !report.went_offline.is_empty() {
        let nodes = some_nodes(report.went_offline.iter().map(|node| &**node), NAMED);
        writeln!(text, "  missed, offline before their first step: {nodes}").ok();
    }
    if let Some(line) = crate::away_line(report.away_regions.iter().map(|site| &site.region)) {
        writeln!(text, "  {line}").ok();
    }
    for missing in &report.missing_regions {
        writeln!(text, "  {}", missing.sentence()).ok();
    }
    left_behind(text, report);
    for left in &report.left {
        let nodes = some_nodes(left.nodes.iter().map(|node| &**node), NAMED);
        writeln!(text, "  not undone: {} on {nodes}: {}", left.step, left.why).ok();
    }
    match report.state {
        State::Interrupted => {
            if let Some(next) = &report.next {
                let how = if report.paused { "paused" } else { "interrupted" };
                writeln!(text, "  {how} at: {next}").ok();
            }
            let open = report.unanswered();
            if !open.is_empty() {
                let nodes = some_nodes(open.into_iter().map(|node| &**node), NAMED);
                writeln!(text, "  sent the request, but no reply recorded: {nodes}").ok();
            }
            writeln!(text, "  to continue: antiphon playbook resume {run}").ok();
            writeln!(
                text,
                "  to run the undo of each completed step: antiphon playbook undo {run}"
            )
            .ok();
        }
        State::Running => {
            writeln!(text, "  to stop it: antiphon playbook stop {run}").ok();
        }
        State::Good | State::Failed | State::Nobody if !report.left.is_empty() => {
            writeln!(text, "  to try this again: antiphon playbook undo {run}").ok();
        }
        State::Good | State::Failed | State::Nobody => {
            if let Some(line) = report.lack_of_effect() {
                writeln!(text, "  {line}").ok();
            }
        }
    }
}

/// Names the nodes on which a run that ended early or was paused has left changes.
fn left_behind(text: &mut String, report: &Report) {
    let midway = report.midway_groups();
    if !midway.is_empty() {
        writeln!(text, "  left in the middle of their steps:").ok();
    }
    text.extend(midway.iter().map(|group| format!("    {}: {}\n", group.label, group.nodes)));
    for group in report.undone_groups() {
        writeln!(text, "  {}: {}", group.label, group.nodes).ok();
    }
    for kept in &report.in_effect {
        writeln!(text, "  still in effect: {} on {}", kept.step, unfinished_nodes(&kept.nodes))
            .ok();
    }
}

/// Adds the failed nodes with their reasons. An output that several have printed appears only once.
fn failures(text: &mut String, report: &Report) {
    let last_lines = report.last_lines();
    let mut first_with_lines = BTreeMap::new();
    for (node, why) in report.failed.iter().take(NAMED) {
        let why = why.replace('\n', " ");
        let lines = last_lines.get(&**node).map(LastLines::lines).unwrap_or_default();
        let first = *first_with_lines.entry(lines).or_insert(node);
        if first != node && !lines.is_empty() {
            writeln!(text, "    {node}: {why}, with the same output as {first}").ok();
            continue;
        }
        writeln!(text, "    {node}: {why}").ok();
        text.extend(lines.iter().map(|line| format!("      | {line}\n")));
    }
    if report.failed.len() > NAMED {
        writeln!(text, "    and {} more", report.failed.len() - NAMED).ok();
    }
}

/// Prints the report as a document, or else its summary.
pub(super) fn print_summary(
    report: &Report,
    format: FormatArgs,
    console: &mut Console,
) -> Result<(), PlaybookError> {
    if format.is_document() {
        return Ok(console.print(&format.write(report, 2))?);
    }
    let mut text = String::new();
    summary(&mut text, report);
    Ok(console.print(&crate::text::clean(&text))?)
}

/// Stores and prints the report of a run, and returns the verdict.
pub(super) fn conclude(
    report: &Report,
    folder: &Folder,
    outcome: &Outcome,
    format: FormatArgs,
    console: &mut Console,
) -> Result<Verdict, PlaybookError> {
    folder.write_report(&json(report, 2))?;
    folder.store_overview(report);
    print_summary(report, format, console)?;
    Ok(match outcome.verdict {
        Ended::Good if report.skipped.is_empty() => Verdict::Good,
        Ended::Good | Ended::Failed => Verdict::Partial,
        Ended::Nobody => Verdict::Nobody,
    })
}
