//! Prepares the Puppet tasks of a playbook.

use std::collections::BTreeSet;

use antiphon_playbook::{Answer, AskId, Asked, Playbook, Problem, Request, Values, Work};
use serde_json::{Map, Value};

use super::check::is_open;
use crate::one_line;
use crate::run::tasks::{Inputs, Noop, Outcome, Source, State, Task, TaskId, TaskName};

/// A task from its source, with checked inputs.
pub(super) struct Ready {
    pub(super) task: Task,
    pub(super) inputs: Inputs,
}

/// Returns every task that does not exist or would reject its inputs. An input is not checked if it
/// refers to a value that is known only during the run. All inputs are checked again before each step.
pub async fn check_tasks(playbook: &Playbook, values: &Values, source: &Source) -> Vec<Problem> {
    let mut problems = Vec::new();
    let masked = playbook.mask_inputs(values);
    for step in playbook.all_steps() {
        let Work::Request(request) = &step.work else { continue };
        for request in [Some(request), step.undo.as_ref()].into_iter().flatten() {
            let Request::Task { inputs: written, .. } = request else { continue };
            let is_open =
                |name: &String| written.get(name).is_some_and(|input| is_open(input, values));
            let expanded = request.expand(values);
            let secret = expanded.secret_inputs(&request.expand(&masked));
            if let Err(message) = check(&expanded, &secret, is_open, source).await {
                let key = format!("step {:?}, task", step.name);
                problems.push(Problem { line: step.line, key, message });
            }
        }
    }
    problems
}

/// Finds a task and checks its inputs, except for those with a value that is not known yet.
async fn check(
    request: &Request,
    secret: &BTreeSet<String>,
    is_open: impl Fn(&String) -> bool,
    source: &Source,
) -> Result<(), String> {
    let (mut task, mut inputs, noop) = find(request, secret, source).await?;
    if let Some(parameters) = &mut task.metadata.parameters {
        inputs.retain(|name, _| !(is_open(name) && parameters.contains_key(name)));
        parameters.retain(|name, _| !is_open(name));
    }
    task.inputs(inputs, noop).map(drop).map_err(|error| one_line(&error))
}

/// Finds a task and checks its inputs.
pub(super) async fn prepare(asked: &Asked, source: &Source) -> Result<Ready, String> {
    let request = asked.to_send();
    let (task, inputs, noop) =
        find(request, &request.secret_inputs(&asked.request), source).await?;
    let inputs = task.inputs(inputs, noop).map_err(|error| one_line(&error))?;
    Ok(Ready { task, inputs })
}

/// Finds a task. Its inputs with a `secret` value are marked as sensitive, so that no message
/// contains them.
async fn find(
    request: &Request,
    secret: &BTreeSet<String>,
    source: &Source,
) -> Result<(Task, Map<String, Value>, Noop), String> {
    let Request::Task { task, inputs, environment, noop, .. } = request else {
        return Err("this request is not a task".to_owned());
    };
    let name: TaskName = task.parse().map_err(|error| one_line(&error))?;
    let mut task = source.task(&name, environment).await.map_err(|error| one_line(&error))?;
    for (name, parameter) in task.metadata.parameters.iter_mut().flatten() {
        parameter.sensitive |= secret.contains(name);
    }
    let noop = if *noop { Noop::Yes } else { Noop::No };
    let inputs = inputs.iter().map(|(name, value)| (name.clone(), as_wanted(&task, name, value)));
    let inputs = inputs.collect();
    Ok((task, inputs, noop))
}

/// Returns a number or boolean as a string if the task wants a string. The parser of playbooks ensures
/// that this does not change its characters.
fn as_wanted(task: &Task, name: &str, value: &Value) -> Value {
    match value {
        Value::Bool(_) | Value::Number(_) => task.value(name, &value.to_string()),
        Value::Null | Value::String(_) | Value::Array(_) | Value::Object(_) => value.clone(),
    }
}

/// Returns the id of a task run. A repeated request has the same id.
pub(super) fn task_id(prefix: &str, ask: AskId) -> Result<TaskId, String> {
    format!("{prefix:0<20.20}{:012x}", ask.0).parse().map_err(|error| one_line(&error))
}

/// Returns the answer of a node as steps see it: the output of the task, and its `exitcode`.
pub(super) fn answer(outcome: &Outcome) -> Answer {
    let mut data: Map<String, Value> = outcome.output.clone();
    if let Some(code) = outcome.exit_code {
        data.insert("exitcode".to_owned(), code.into());
    }
    let (status, message) = match outcome.state {
        State::Succeeded => (0, String::new()),
        State::Running => (5, "still running".to_owned()),
        State::Failed | State::NotRun | State::Silent => (1, outcome.reason.clone()),
    };
    let lacks_result = matches!(outcome.state, State::Running | State::Silent);
    Answer { status, message, data: Value::Object(data), lacks_result, ..Answer::default() }
}

/// Returns true if a playbook runs tasks.
pub(crate) fn has_tasks(playbook: &Playbook) -> bool {
    let is_task = |request: &Request| matches!(request, Request::Task { .. });
    playbook.all_steps().iter().any(|step| step.requests().any(is_task))
}
