//! The parser of `steps`.

use std::time::Duration;

use super::{
    meant, request, rollout,
    table::{Field, Reader, Table},
};
use crate::{
    AfterCrash, BATCH_NODES, BATCH_STARTED, Count, Request, Retry, Step, Steps, Work,
    problem::suggestion,
};

const RETRY_EVERY_DEFAULT: Duration = Duration::from_secs(10);

/// The keys that define the work of a step. Each step has exactly one of them.
const KINDS: [&str; 6] = ["action", "task", "command", "webhook", "wait", "steps"];

/// The position of a step in the playbook.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Place<'p> {
    /// True in `on_success`, `on_failure` and `always`.
    pub(super) hook: bool,
    /// True in a rollout, where `stop_at` limits the number of failed nodes.
    pub(super) rollout: bool,
    /// True in the `check` of a rollout.
    pub(super) check: bool,
    /// True if an enclosing step has nodes.
    pub(super) inherits: bool,
    /// The node set of the enclosing steps.
    pub(super) set: Option<&'p str>,
    /// The node set that the enclosing rollout changes in batches.
    pub(super) in_batches: Option<&'p str>,
}

pub(super) fn steps(reader: &mut Reader, field: &Field<'_>, place: Place<'_>, what: &str) -> Steps {
    let items = reader.items(field);
    let mut steps: Vec<std::sync::Arc<Step>> = Vec::new();
    for item in &items {
        let Some(step) = step(reader, item, place) else { continue };
        if let Some(earlier) = steps.iter().find(|earlier| earlier.name == step.name) {
            let message =
                format!("{:?} is also the name of the step in line {}", step.name, earlier.line);
            reader.problem(item, message);
        }
        steps.push(step.into());
    }
    if items.is_empty() && matches!(field.node.kind, crate::yaml::Kind::List(_)) {
        reader.problem(field, format!("{what} is an empty list"));
    }
    steps.into()
}

fn step(reader: &mut Reader, field: &Field<'_>, place: Place<'_>) -> Option<Step> {
    let mut table = reader.table(field)?;
    let name = table.required(reader, "name").and_then(|field| reader.plain(&field));
    let kinds: Vec<_> = KINDS.into_iter().filter(|kind| table.has(kind)).collect();
    let [kind] = kinds.as_slice() else {
        match kinds.as_slice() {
            [] => {
                let near = table.keys().find_map(|key| Some((key, meant(&key.text, &KINDS)?)));
                match near {
                    Some((key, near)) => {
                        let message = format!("unknown key for a step; did you mean {near}?");
                        reader.add(key.line, &format!("{}.{}", field.path, key.text), message);
                    }
                    None => {
                        let message = format!("does nothing: add one of {}", KINDS.join(", "));
                        reader.problem(field, message);
                    }
                }
            }
            [.., second] => {
                let line = table.take(second).map_or(field.line, |field| field.line);
                let message = format!(
                    "can do only one thing, not {}: write separate steps",
                    kinds.join(" and ")
                );
                reader.add(line, &field.path, message);
            }
        }
        return None;
    };
    let on_field = table.take("on");
    let on = on_field.as_ref().and_then(|field| {
        if matches!(*kind, "command" | "webhook" | "wait") {
            let message = format!(
                "{kind} works on this machine and not on nodes: remove on, or ask the nodes with an action or task"
            );
            reader.problem(field, message);
        }
        let set = set(reader, field)?;
        if place.in_batches == Some(set.as_str()) {
            let message = "every batch would run this step on all nodes of the rollout: to check the whole cluster, define a second node set with the same nodes, and name that set here; to change only the nodes of the batch, remove on";
            reader.problem(field, message.to_owned());
        }
        Some(set)
    });
    let when = table.take("when").map(|field| when(reader, &field)).unwrap_or_default();
    let with_nodes = place.inherits || on.is_some();
    let asks = matches!(*kind, "action" | "task");
    let inner = Place { inherits: with_nodes, set: on.as_deref().or(place.set), ..place };
    let problems = reader.problems.len();
    let (work, follow) = match *kind {
        "wait" => {
            (table.take("wait").and_then(|field| reader.duration(&field)).map(Work::Wait), None)
        }
        "steps" => (Some(group(reader, &mut table, inner)), None),
        kind => {
            let (request, follow) = request::of_step(reader, &mut table, kind);
            (request.map(Work::Request), follow)
        }
    };
    // A step with a mistake is incomplete, so it is unknown whether it asks nodes.
    if let (Some(field), Some(work @ Work::Steps { .. })) = (&on_field, &work)
        && reader.problems.len() == problems
        && !asks_nodes(work)
    {
        let message = "none of these steps asks nodes, because command, webhook and wait work on this machine: remove on, or add an action or task";
        reader.problem(field, message.to_owned());
    }
    if asks && !with_nodes {
        let sets: Vec<_> = reader.sets.iter().cloned().collect();
        let hint = match sets.as_slice() {
            [] => "define a node set in nodes, and add on with its name".to_owned(),
            sets => format!("add on: {}", sets.join(" or on: ")),
        };
        reader.problem(field, format!("has no nodes: {hint}"));
    }
    let mut step = Step {
        name: name.unwrap_or_default(),
        line: field.line,
        on,
        when,
        work: work.unwrap_or(Work::Wait(Duration::ZERO)),
        expect: Vec::new(),
        retry: Retry { times: 1, every: RETRY_EVERY_DEFAULT, silent: false },
        timeout: None,
        allow_failed: Count::Nodes(0),
        undo: None,
        follow,
        undo_follow: None,
        after_crash: AfterCrash::Ask,
    };
    if matches!(step.work, Work::Request(_)) {
        tries(reader, &mut table, &mut step, place);
    }
    reader.finish(table, &format!("a step with {kind}"));
    Some(step)
}

/// Returns true if nodes are asked by this work, or by steps in it.
fn asks_nodes(work: &Work) -> bool {
    let any =
        |steps: &Steps| steps.iter().any(|step| step.concerns_nodes() || asks_nodes(&step.work));
    match work {
        Work::Request(request) => request.is_for_nodes(),
        Work::Wait(_) => false,
        Work::Steps { steps, rollout } => {
            any(steps) || rollout.as_ref().is_some_and(|rollout| any(&rollout.check))
        }
    }
}

/// Parses the keys that only steps with a request may have.
fn tries(reader: &mut Reader, table: &mut Table<'_>, step: &mut Step, place: Place<'_>) {
    if let Some(field) = table.take("expect") {
        step.expect = reader.conditions(&field);
        if matches!(step.work, Work::Request(Request::Command { .. } | Request::Webhook { .. })) {
            let message = "applies only to the answers of nodes; a command succeeds with exit code 0, a webhook with status 2xx";
            reader.problem(&field, message.to_owned());
        }
    }
    if let Some(retry) = table.take("retry").and_then(|field| retry(reader, &field)) {
        step.retry = retry;
    }
    step.timeout = table.take("timeout").and_then(|field| {
        let timeout = reader.duration(&field)?;
        if timeout.is_zero() {
            reader.problem(&field, "must be more than 0".to_owned());
        }
        Some(timeout)
    });
    if let Some(field) = table.take("allow_failed") {
        step.allow_failed = reader.count(&field).unwrap_or(step.allow_failed);
        if place.rollout && step.on.is_none() {
            let message = "has no effect in a rollout: use the stop_at of the rollout";
            reader.problem(&field, message.to_owned());
        }
    }
    if let Some(field) = table.take("undo") {
        let undo = request::of_undo(reader, &field, step);
        step.undo_follow = undo.as_ref().and_then(|(_, follow)| *follow);
        step.undo = undo.map(|(request, _)| request);
        let here = matches!(&step.work, Work::Request(request) if !request.is_for_nodes());
        if here && step.undo.as_ref().is_some_and(Request::is_for_nodes) {
            let message =
                "asks nodes, but the step does not: use a command, or write a separate step";
            reader.problem(&field, message.to_owned());
        }
    }
    let words =
        [("ask", AfterCrash::Ask), ("again", AfterCrash::Again), ("skip", AfterCrash::Skip)];
    if let Some(field) = table.take("after_crash") {
        step.after_crash = reader.choice(&field, &words).unwrap_or_default();
        if matches!(step.work, Work::Request(Request::Task { .. })) {
            let message = "not needed for a task, because a node never runs the same task twice";
            reader.problem(&field, message.to_owned());
        } else if step.follows_background_work_by_default() {
            let message = "has no effect on this action, which is followed by default, so that resume fetches the results from the nodes: remove it, or add follow: false";
            reader.warn(&field, message.to_owned());
        } else if matches!(&step.work, Work::Request(request) if request.outlasts_its_reply()) {
            let message =
                "not needed with follow, because resume fetches the results from the nodes";
            reader.problem(&field, message.to_owned());
        }
    }
}

fn set(reader: &mut Reader, field: &Field<'_>) -> Option<String> {
    let name = reader.plain(field)?;
    if !reader.sets.contains(&name) {
        let near = suggestion(&name, reader.sets.iter().map(String::as_str)).map(str::to_owned);
        let hint = match (near, reader.sets.len()) {
            (Some(near), _) => format!("did you mean {near}?"),
            (None, 0) => "no node sets are defined".to_owned(),
            (None, _) => {
                let sets: Vec<_> = reader.sets.iter().map(String::as_str).collect();
                format!("the node sets are {}", sets.join(", "))
            }
        };
        reader.problem(field, format!("there is no node set {name:?}; {hint}"));
    }
    Some(name)
}

/// Parses conditions on inputs. The prefix `inputs.` is optional.
fn when(reader: &mut Reader, field: &Field<'_>) -> Vec<crate::Condition> {
    let mut conditions = reader.conditions(field);
    for condition in &mut conditions {
        let path = condition.path.strip_prefix("inputs.").unwrap_or(&condition.path).to_owned();
        if !reader.names.contains(&format!("inputs.{path}")) {
            let inputs = reader.names.iter().filter_map(|name| name.strip_prefix("inputs."));
            let hint = match meant(&path, &[]).or_else(|| suggestion(&path, inputs)) {
                Some(near) => format!("; did you mean {near}?"),
                None => String::new(),
            };
            reader.problem(field, format!("there is no input {path:?}{hint}"));
        }
        condition.path = path;
    }
    conditions
}

fn group(reader: &mut Reader, table: &mut Table<'_>, place: Place<'_>) -> Work {
    let has_rollout = table.has("rollout");
    let rollout = table.take("rollout").and_then(|field| {
        let refusal = match place {
            Place { hook: true, .. } => Some("is not allowed in on_success, on_failure or always"),
            Place { check: true, .. } => Some("is not allowed in a check"),
            Place { rollout: true, .. } => Some("is not allowed in another rollout"),
            Place { inherits: false, .. } => Some("has no nodes: add on to this step"),
            _ => None,
        };
        if let Some(refusal) = refusal {
            reader.problem(&field, refusal.to_owned());
        }
        rollout::read(reader, &field)
    });
    let place = match rollout {
        Some(_) => Place { rollout: true, in_batches: place.set, ..place },
        None => place,
    };
    let outer_names = reader.names.clone();
    if has_rollout {
        reader.names.extend([BATCH_NODES, BATCH_STARTED].map(str::to_owned));
    }
    let steps = table.take("steps").map(|field| steps(reader, &field, place, "steps"));
    reader.names = outer_names;
    Work::Steps { steps: steps.unwrap_or_default(), rollout }
}

fn retry(reader: &mut Reader, field: &Field<'_>) -> Option<Retry> {
    let mut table = reader.table(field)?;
    let times = table.required(reader, "times").and_then(|field| reader.number(&field));
    let every = table.take("every").and_then(|field| reader.duration(&field));
    let silent = table.take("silent").and_then(|field| reader.boolean(&field));
    reader.finish(table, "retry");
    let every = every.unwrap_or(RETRY_EVERY_DEFAULT);
    Some(Retry { times: times?, every, silent: silent.unwrap_or(false) })
}
