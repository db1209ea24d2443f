//! Checks the requests of a playbook against the DDLs of their agents.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use antiphon_playbook::{
    ActionRules, Condition, Playbook, Problem, Request, Step, Values, Work, as_text,
};
use serde_json::{Map, Value};

use super::webhook::Webhook;
use crate::request::ddl::{Action, AgentDdl, InputError, find, load};
use crate::run::rollout::followed_work;

/// The names that have a value only while a playbook runs.
const LATER: [&str; 3] = ["region", "failed", "error"];

/// Returns every request that agents would reject or that cannot be sent, and every invalid condition. `values` contains
/// the known values. An input is not checked if it refers to an unknown value.
pub fn check(playbook: &Playbook, values: &Values, libraries: &[PathBuf]) -> Vec<Problem> {
    let mut problems = Vec::new();
    let masked = playbook.mask_inputs(values);
    for step in playbook.all_steps() {
        problems.extend(check_conditions(&step, values, &masked));
        let Work::Request(request) = &step.work else { continue };
        let undo = step.undo.as_ref().map(|undo| ("undo", undo, [].as_slice()));
        let key = if request.is_for_nodes() { "action" } else { "webhook" };
        for (key, request, expect) in
            [(key, request, step.expect.as_slice())].into_iter().chain(undo)
        {
            if let Err(message) = check_request(request, expect, (values, &masked), libraries) {
                problems.push(Problem { line: step.line, key: place(&step, key), message });
            }
        }
    }
    problems
}

/// Returns the timeout of each agent that a playbook uses, with `more` time for the transport.
pub(crate) fn timeouts(
    playbook: &Playbook,
    libraries: &[PathBuf],
    more: Duration,
) -> BTreeMap<String, Duration> {
    let steps = playbook.all_steps();
    let requests = steps.iter().flat_map(|step| step.requests());
    let agents = requests.filter_map(|request| match request {
        Request::Action { agent, .. } => Some(agent),
        Request::Task { .. } | Request::Command { .. } | Request::Webhook { .. } => None,
    });
    let timeout = |agent: &String| {
        let ddl = find(agent, libraries).ok()?;
        Some((agent.clone(), ddl.timeout().saturating_add(more)))
    };
    agents.filter_map(timeout).collect()
}

/// Returns the inputs of an action as nodes expect them: converted, checked, and with default
/// values. The error does not contain the values of `secret` inputs.
pub(super) fn data(
    ddl: &AgentDdl,
    action: &str,
    inputs: &Map<String, Value>,
    secret: &BTreeSet<String>,
) -> Result<Map<String, Value>, String> {
    let action = ddl.action(action).map_err(|error| error.to_string())?;
    checked(action, inputs, secret).map_err(|error| error.to_string())
}

fn checked(
    action: &Action,
    inputs: &Map<String, Value>,
    secret: &BTreeSet<String>,
) -> Result<Map<String, Value>, InputError> {
    // Actions convert the names of inputs to lower case.
    let is_secret = |name: &str| secret.iter().any(|secret| secret.eq_ignore_ascii_case(name));
    action.inputs(&pairs(inputs)).map_err(|error| error.redacted(is_secret))
}

pub(super) fn place(step: &Step, key: &str) -> String {
    format!("step {:?}, {key}", step.name)
}

fn check_request(
    request: &Request,
    expect: &[Condition],
    (values, masked): (&Values, &Values),
    libraries: &[PathBuf],
) -> Result<(), String> {
    let Request::Action { agent, .. } = request else { return check_webhook(request, values) };
    let loaded = load(agent, libraries).map_err(|error| error.to_string())?;
    check_action(request, expect, (values, masked), &loaded.ddl).map_err(|refusal| {
        // The damaged file may be the one that describes what is refused.
        loaded.warning().map(|warning| format!("{refusal} ({warning})")).unwrap_or(refusal)
    })
}

fn check_webhook(request: &Request, values: &Values) -> Result<(), String> {
    let (Request::Webhook { url, .. }, Request::Webhook { method, headers, .. }) =
        (request, request.expand(values))
    else {
        return Ok(());
    };
    // An input may leave the URL empty, together with a condition that skips the step.
    let url = if url.contains("${") { "/" } else { url };
    Webhook { url, method: &method, headers: &headers, body: None }.request().map(drop)
}

fn check_action(
    request: &Request,
    expect: &[Condition],
    (values, masked): (&Values, &Values),
    ddl: &AgentDdl,
) -> Result<(), String> {
    let Request::Action { agent, action, inputs, follow } = request else { return Ok(()) };
    let described = ddl.action(action).map_err(|error| error.to_string())?;
    let action = &match followed_work(agent, action) {
        _ if !follow => described.clone(),
        Some(work) => work.with_result_outputs(described.clone()),
        None => {
            return Err(format!("follow works only with {}", ActionRules::followed_actions('.')));
        }
    };
    for (name, written) in inputs.iter().filter(|(name, _)| !request.rules().is_script(name)) {
        let is_list =
            written.as_str().is_some_and(|text| text.replace(' ', "") == "${batch.nodes}");
        if is_list && action.input.get(&name.to_lowercase()).is_some_and(|it| it.kind != "array") {
            return Err(format!(
                "${{batch.nodes}} is a list, but the input {name} does not take one"
            ));
        }
    }
    let expanded = request.expand(values);
    let secret = expanded.secret_inputs(&request.expand(masked));
    let Request::Action { inputs: expanded, .. } = &expanded else { return Ok(()) };
    match checked(action, expanded, &secret) {
        Err(InputError::Invalid { name, .. } | InputError::WrongType { name, .. })
            if inputs.get(&name).is_some_and(|written| is_open(written, values)) => {}
        Err(error) => return Err(error.to_string()),
        Ok(_) => {}
    }
    expect.iter().try_for_each(|condition| {
        check_output(action, condition).map_err(|error| match check_output(described, condition) {
            Ok(()) => format!(
                "{error}; to test the first reply instead of the result, write follow: false"
            ),
            Err(_) => error,
        })
    })
}

/// Returns the conditions whose regular expression is invalid with these values.
fn check_conditions(step: &Step, values: &Values, masked: &Values) -> Vec<Problem> {
    let conditions = [("when", &step.when), ("expect", &step.expect)];
    let conditions = conditions
        .into_iter()
        .flat_map(|(key, all)| all.iter().map(move |condition| (key, condition)));
    let problem = |(key, condition): (&str, &Condition)| {
        let mut message = condition.valid(values).err()?;
        if condition.valid(masked).err().as_ref() != Some(&message) {
            message = format!(
                "{:?} with its secret input is not a valid regular expression",
                condition.value
            );
        }
        let is_known = !is_open(&Value::from(condition.value.as_str()), values);
        is_known.then(|| Problem { line: step.line, key: place(step, key), message })
    };
    conditions.filter_map(problem).collect()
}

fn check_output(action: &Action, condition: &Condition) -> Result<(), String> {
    let output = condition.path.split('.').next().unwrap_or_default();
    if action.output.is_empty() || action.output.contains_key(output) {
        return Ok(());
    }
    let known: Vec<_> = action.output.keys().map(String::as_str).collect();
    let name = &action.name;
    Err(format!("{name} has no output {output:?}; its outputs are {}", known.join(", ")))
}

/// Returns true if a value refers to a name that has no value yet.
pub(super) fn is_open(written: &Value, values: &Values) -> bool {
    let text = written.to_string();
    let names = text.split("${").skip(1).filter_map(|rest| rest.split('}').next());
    names.map(str::trim).any(|name| LATER.contains(&name) || !values.contains_key(name))
}

fn pairs(inputs: &Map<String, Value>) -> Vec<String> {
    inputs.iter().map(|(name, value)| format!("{name}={}", as_text(value))).collect()
}
