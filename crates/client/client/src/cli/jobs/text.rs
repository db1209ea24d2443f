//! The output of `antiphon jobs` for people.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use antiphon_output::table::{Cell, Column, Table};
use antiphon_output::{human, quoted, render};
use antiphon_wire::Identity;

use super::document::ListedJob;
use crate::job::{Progress, Reason, State, Successor};
use crate::report::outcome::{Detail, Step, WITHOUT_GATEWAY, of_job};
use crate::report::render::Layout;
use crate::text::clean;

/// The states in the order in which they are shown. Those that need a person come last, above the steps.
const HEADINGS: [(State, &str); 12] = [
    (State::Done, "done"),
    (State::LeftOut(Reason::Listed), "left out by --except"),
    (State::LeftOut(Reason::Dismissed), "left out, dismissed"),
    (State::LeftOut(Reason::Unexported), "left out by an export rule"),
    (State::LeftOut(Reason::Unmatched), "left out, not matching"),
    (State::Absent, "missed, may not match"),
    (State::Missed, "missed"),
    (State::Running, "running"),
    (State::Passed, "passed only some steps"),
    (State::Undone, "undone"),
    (State::Silent, "silent"),
    (State::Failed, "failed"),
];

/// The facts about a job that are not in its file.
pub(super) struct Notices<'a> {
    /// The run of a playbook that a process is executing.
    pub(super) running: Option<&'a str>,
    /// The warning about a job that may have reversed this one.
    pub(super) warning: Option<String>,
}

/// Returns the table of all jobs.
pub(super) fn table(jobs: &[ListedJob], successors: &[Successor], layout: Layout) -> String {
    // On a narrow terminal, columns are left out before a name is broken. `jobs show` has them all.
    let columns = [
        Column::words("NAME"),
        Column::words("ACTION"),
        Column::words("SELECTION").if_words_fit(),
        Column::words("USER").if_words_fit(),
        Column::words("AGE"),
        Column::words("LEFT"),
    ];
    let row = |job: &ListedJob| {
        let successor = successors.iter().find(|it| it.follows(&job.summary.name, job.begun_ms));
        let left = match successor.filter(|_| !job.summary.finished) {
            Some(Successor { name, .. }) => format!("{} (perhaps reversed by {name})", left(job)),
            None => left(job),
        };
        vec![
            job.summary.name.as_str().into(),
            job.action.as_str().into(),
            Cell::optional(job.selection.as_ref()),
            Cell::optional(job.users.as_ref()),
            Cell::optional(job.age_ms.map(|age| human::span(Duration::from_millis(age)))),
            left.into(),
        ]
    };
    let table = Table::new(columns.into()).or_say("no jobs").with_rows(jobs.iter().map(row));
    render::table(&table, layout.screen())
}

/// Returns the properties of a job, its nodes by state, and the next steps.
pub(super) fn details(
    job: &ListedJob,
    progress: &Progress,
    Notices { running, warning }: Notices<'_>,
    layout: Layout,
) -> String {
    let summary = &job.summary;
    let list =
        |regions: &[String]| Cell::optional((!regions.is_empty()).then(|| regions.join(", ")));
    let mut properties = vec![
        ("job", summary.name.as_str().into()),
        ("action", job.action.as_str().into()),
        ("selection", Cell::optional(job.selection.as_ref())),
        ("user", Cell::optional(job.users.as_ref())),
        ("begun", Cell::optional(job.begun.as_ref())),
        ("expires", Cell::optional(job.expires.as_ref())),
        ("finished", Cell::optional(job.finished_at.as_ref())),
        ("regions", list(&summary.covered_regions)),
    ];
    if !summary.dismissed_regions.is_empty() {
        properties.push(("dismissed", list(&summary.dismissed_regions)));
    }
    properties.extend([("left", left(job).into()), ("file", summary.file.as_str().into())]);
    let untouched: BTreeSet<_> = progress.untouched().collect();
    let mut text = String::new();
    for (state, title) in HEADINGS {
        let (reserved, others) = progress.in_state(state).partition(|it| untouched.contains(it));
        text += &nodes(progress, reserved, "untouched, reserved for the interrupted run");
        text += &nodes(progress, others, title);
    }
    let unconfirmed = progress.unconfirmed().count();
    if unconfirmed > 0 {
        writeln!(
            text,
            "\nunconfirmed: {unconfirmed} of the done nodes, whose Puppet log was missing"
        )
        .ok();
    }
    let mut steps = Vec::from_iter(warning.map(|warning| format!("warning: {warning}")));
    steps.extend(in_progress(job, running).unwrap_or_else(|| next_steps(job, progress)));
    if !steps.is_empty() {
        writeln!(text, "\n{}", steps.join("\n")).ok();
    }
    render::table(&Table::pairs(properties), layout.screen()) + &clean(&text)
}

/// Returns some nodes under a title, grouped by their messages. Returns nothing if there are none.
fn nodes(progress: &Progress, nodes: Vec<&Identity>, title: &str) -> String {
    let mut text = String::new();
    if !nodes.is_empty() {
        writeln!(text, "\n{title}: {}", nodes.len()).ok();
    }
    for (message, nodes) in progress.messages.group(nodes.into_iter()) {
        for (details, nodes) in progress.details.group(nodes.into_iter()) {
            // The quotes and bars show where the text of a node ends.
            if let Some(message) = message {
                writeln!(text, "  {message:?}").ok();
            }
            for line in details.unwrap_or_default().lines() {
                writeln!(text, "  | {line}").ok();
            }
            let indent = if message.is_some() { "    " } else { "  " };
            for node in nodes {
                writeln!(text, "{indent}{node}").ok();
            }
        }
    }
    text
}

fn left(job: &ListedJob) -> String {
    let left = job.summary.left();
    if job.locked_by.is_some() && !job.summary.finished {
        format!("{left} (in progress)")
    } else if job.expired {
        format!("{left} (expired)")
    } else if job.summary.held_by.is_some() {
        format!("{left} (held)")
    } else if job.summary.without_gateway {
        format!("{left} (offline nodes not tracked)")
    } else {
        left
    }
}

/// Describes the command that is working on an unfinished job. The usual steps would be refused meanwhile.
fn in_progress(job: &ListedJob, running: Option<&str>) -> Option<Vec<String>> {
    let process = job.locked_by.map_or_else(String::new, |process| format!(" (process {process})"));
    if let Some(run) = running {
        return Some(vec![
            format!("Run {run} is in progress{process}. Its nodes count as silent until it ends."),
            format!("To see its progress: antiphon playbook show {run}"),
            format!(
                "To stop it, and run the undo of each completed step: antiphon playbook stop {run}"
            ),
        ]);
    }
    (job.locked_by.is_some() && !job.summary.finished).then(|| {
        vec![format!(
            "A command is working on this job{process}. Nodes count as silent or running until it has stored their results."
        )]
    })
}

fn next_steps(job: &ListedJob, progress: &Progress) -> Vec<String> {
    let summary = &job.summary;
    // A file of 0.5.0 has no selection to compare with that of `--job`.
    let option = if job.expired || job.selection.is_none() {
        format!("--except {} --strict", quoted(&summary.file))
    } else {
        format!("--job {}", summary.name)
    };
    let steps = of_job(progress, Some(Step::Continue(option)), Detail::All, None);
    // A step need not name the command that shows it.
    let own_command = format!(": antiphon jobs show {}", summary.name);
    let text = |step: &Step<'_>| step.text(&summary.name, progress).replace(&own_command, ".");
    let mut lines: Vec<_> = steps.iter().map(text).collect();
    if summary.without_gateway {
        lines.push(WITHOUT_GATEWAY.to_owned());
    }
    lines
}
