//! Formats the results of tasks as text and JSON.

use std::collections::BTreeMap;

use antiphon_output::render;
use antiphon_output::table::{Cell, Column, Table, Tone};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};

use super::Context;
use super::style::Style;
use crate::run::tasks::{Outcome, State, TaskId};
use crate::shortfall::missed::UNKNOWN_REGION;

/// The states in the order of the columns in the summary.
const STATES: [State; 5] =
    [State::Succeeded, State::Failed, State::NotRun, State::Silent, State::Running];

/// A task run, with the outcome of each node and its region.
#[derive(Clone, Debug)]
pub(crate) struct TaskRun<'a> {
    /// The id of the run.
    pub id: &'a TaskId,
    /// The outcomes. Each has the region of its node.
    pub outcomes: Vec<(String, &'a Outcome)>,
}

/// The number of nodes in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct Tally {
    /// All nodes that were asked.
    nodes: usize,
    /// Nodes where the task succeeded.
    succeeded: usize,
    /// Nodes where the task failed.
    failed: usize,
    /// Nodes that did not run the task.
    not_run: usize,
    /// Nodes that do not answer, or do not report the state of the task.
    silent: usize,
    /// Nodes where the task is still running.
    running: usize,
}

/// The results of a task on each node.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.task-run.v1")]
pub struct TaskRunDocument<'a> {
    /// The id of the run.
    task_id: &'a str,
    /// The name of the task, as reported by nodes; null if no node has reported it.
    task: Option<&'a str>,
    /// The caller who started it, as reported by nodes.
    caller: Option<&'a str>,
    /// The nodes.
    nodes: Vec<Node<'a>>,
    /// The number of nodes in each state, by region.
    regions: BTreeMap<&'a str, Tally>,
    /// The number of nodes in each state.
    total: Tally,
    #[serde(flatten)]
    context: Context,
}

/// One node.
#[derive(Debug, Serialize, JsonSchema)]
struct Node<'a> {
    /// The name.
    node: &'a str,
    /// The region of the node; * if it is unknown, because the node has never replied.
    region: &'a str,
    /// The state of the task.
    #[schemars(extend("enum" = STATES.map(State::name)))]
    state: &'static str,
    /// The reason why it did not succeed, for people; empty if it did.
    reason: &'a str,
    /// The kind of error, as reported by the task or the node.
    kind: Option<&'a str>,
    /// The exit code, once the task has ended.
    exitcode: Option<i64>,
    /// The output of the task: its JSON object, or the text as _output.
    output: Map<String, Value>,
    /// The text that the task wrote to standard error.
    stderr: &'a str,
    /// The start time, by the node's clock, RFC 3339 in UTC.
    #[schemars(extend("format" = "date-time"))]
    start_time: Option<String>,
    /// The duration, up to now if the task is still running.
    runtime_ms: u128,
}

impl Tally {
    fn add(&mut self, state: State) {
        self.nodes += 1;
        *self.of(state) += 1;
    }

    fn of(&mut self, state: State) -> &mut usize {
        match state {
            State::Succeeded => &mut self.succeeded,
            State::Failed => &mut self.failed,
            State::NotRun => &mut self.not_run,
            State::Silent => &mut self.silent,
            State::Running => &mut self.running,
        }
    }
}

impl TaskRun<'_> {
    /// Counts the nodes in each state, in total and for each region.
    pub(crate) fn tally(&self) -> (Tally, BTreeMap<&str, Tally>) {
        let (mut total, mut regions) = (Tally::default(), BTreeMap::<_, Tally>::new());
        for (region, outcome) in &self.outcomes {
            total.add(outcome.state);
            regions.entry(region.as_str()).or_default().add(outcome.state);
        }
        (total, regions)
    }

    /// Returns the run as a document.
    pub(crate) fn document(&self, context: Context) -> TaskRunDocument<'_> {
        let (total, regions) = self.tally();
        let nodes = self.outcomes.iter().map(|(region, outcome)| Node {
            node: outcome.node.as_str(),
            region,
            state: outcome.state.name(),
            reason: &outcome.reason,
            kind: outcome.kind.as_deref(),
            exitcode: outcome.exit_code,
            output: shown(&outcome.output),
            stderr: &outcome.stderr,
            start_time: outcome.start.map(|at| humantime::format_rfc3339_seconds(at).to_string()),
            runtime_ms: outcome.runtime.as_millis(),
        });
        TaskRunDocument {
            task_id: self.id.as_str(),
            task: self.property(|outcome| outcome.task.as_deref()),
            caller: self.property(|outcome| outcome.caller.as_deref()),
            nodes: nodes.collect(),
            regions,
            total,
            context,
        }
    }

    /// Returns a property from the first outcome that has it.
    fn property<'b>(&'b self, part: impl Fn(&'b Outcome) -> Option<&'b str>) -> Option<&'b str> {
        self.outcomes.iter().find_map(|(_, outcome)| part(outcome))
    }

    /// Formats the output of the nodes, failures first. Shows only failures unless `all` is set.
    pub(crate) fn nodes(&self, all: bool, style: Style) -> String {
        let good = |state| matches!(state, State::Succeeded | State::Running);
        let (good, bad): (Vec<_>, Vec<_>) = self
            .outcomes
            .iter()
            .map(|(_, outcome)| outcome)
            .partition(|outcome| good(outcome.state));
        let shown = bad.into_iter().chain(good.into_iter().filter(|_| all));
        shown.map(|outcome| node(outcome, style)).collect()
    }

    /// Formats a table with a row for each region and a column for each state.
    pub(crate) fn summary(&self, style: Style) -> String {
        let (total, regions) = self.tally();
        let mut rows: Vec<(&str, Tally)> = regions.into_iter().collect();
        if rows.len() != 1 {
            rows.push(("all", total));
        }
        let counts = STATES.map(|state| Column::numbers(state.name()));
        let first = [Column::words("region"), Column::numbers("nodes")];
        let mut table = Table::new(first.into_iter().chain(counts).collect());
        table.rows = rows.into_iter().map(|(region, tally)| row(region, tally)).collect();
        render::table(&table, style.screen())
    }
}

fn row(region: &str, mut tally: Tally) -> Vec<Cell> {
    let counts = STATES.map(|state| {
        let count = *tally.of(state);
        Cell::from(count as u64).tone(match (state, count) {
            (_, 0) => Tone::Plain,
            (State::Succeeded, _) => Tone::Good,
            (State::Running, _) => Tone::Warning,
            (State::Failed | State::NotRun | State::Silent, _) => Tone::Problem,
        })
    });
    let region = if region == UNKNOWN_REGION { "?" } else { region };
    [region.into(), (tally.nodes as u64).into()].into_iter().chain(counts).collect()
}

/// Formats the name of a node, the reason why it failed, and its output.
fn node(outcome: &Outcome, style: Style) -> String {
    let name = outcome.node.as_str();
    let mut out = match outcome.state {
        State::Succeeded => style.green(name),
        State::Running => format!("{} {}", style.yellow(name), outcome.state.name()),
        State::Failed => format!("{} {}", style.red(name), outcome.reason),
        State::NotRun | State::Silent => {
            format!("{} {}: {}", style.red(name), outcome.state.name(), outcome.reason)
        }
    };
    out.push('\n');
    for line in printed(outcome).lines().chain(outcome.stderr.lines()) {
        out.push_str(&format!("    {}\n", crate::text::clean(line)));
    }
    out
}

/// Returns the text that a task has printed, or its JSON object.
fn printed(outcome: &Outcome) -> String {
    match outcome.output.get("_output").and_then(Value::as_str) {
        Some(text) if outcome.output.len() == 1 => text.to_owned(),
        _ if outcome.output.is_empty() => String::new(),
        _ => Value::Object(shown(&outcome.output)).to_string(),
    }
}

/// The outcome of a task, with the parts by which it is grouped.
pub(crate) struct TaskReply<'a> {
    pub(crate) outcome: &'a Outcome,
    /// The output of a task that has succeeded, and what it wrote to standard error.
    pub(crate) values: Map<String, Value>,
    /// The reason of a failure, followed by all that the task has printed.
    pub(crate) message: String,
}

impl<'a> TaskReply<'a> {
    pub(crate) fn of(outcome: &'a Outcome) -> Self {
        if outcome.state != State::Succeeded {
            let printed = printed(outcome);
            let parts = [&outcome.reason, &printed, &outcome.stderr];
            let lines: Vec<_> = parts.iter().flat_map(|part| part.lines()).collect();
            return Self { outcome, values: Map::new(), message: lines.join("\n") };
        }
        let mut values = shown(&outcome.output);
        if !values.contains_key("output")
            && let Some(text) = values.remove("_output")
        {
            values.insert("output".to_owned(), text);
        }
        if !outcome.stderr.is_empty() {
            values.entry("stderr").or_insert_with(|| outcome.stderr.as_str().into());
        }
        Self { outcome, values, message: String::new() }
    }
}

/// Returns the output of a task, without the part that the task marks as secret (revision 6 of the
/// task specification).
fn shown(output: &Map<String, Value>) -> Map<String, Value> {
    let mut shown = output.clone();
    if let Some(secret) = shown.get_mut("_sensitive") {
        *secret = Value::from("[redacted]");
    }
    shown
}
