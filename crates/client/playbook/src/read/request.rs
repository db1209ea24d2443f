//! The parser of a step's request, and of the request that undoes it.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::table::{Field, Reader, Table};
use crate::{ActionRules, Request, Revision, Step, Work, yaml::characters};

const ENVIRONMENT_DEFAULT: &str = "production";

/// Returns the request of a step, and its `follow`.
pub(super) fn of_step(
    reader: &mut Reader,
    table: &mut Table<'_>,
    kind: &'static str,
) -> (Option<Request>, Option<bool>) {
    let has_conditions = table.has_items("expect");
    let follow = written_follow(reader, table, kind).or_else(|| implied_follow(reader));
    let mut request = request(reader, table, kind);
    if let Some(request) = &mut request {
        let rules = request.rules();
        // If the reply comes at the end of the work, the step's own conditions are enough to judge it.
        let default = rules.runs_in_background() || (rules.followed.is_some() && !has_conditions);
        set_follow(request, follow.unwrap_or(default));
    }
    (request, follow)
}

/// Returns the request of an undo, and its `follow`.
pub(super) fn of_undo(
    reader: &mut Reader,
    field: &Field<'_>,
    step: &Step,
) -> Option<(Request, Option<bool>)> {
    const UNDOES: [&str; 3] = ["action", "task", "command"];
    let mut table = reader.table(field)?;
    let kinds: Vec<_> = UNDOES.into_iter().filter(|kind| table.has(kind)).collect();
    let [kind] = kinds.as_slice() else {
        reader.problem(field, "expected exactly one of action, task and command".to_owned());
        return None;
    };
    let written = written_follow(reader, &mut table, kind);
    let request = request(reader, &mut table, kind);
    reader.finish(table, &format!("undo with {kind}"));
    let mut request = request?;
    let follow = written.or_else(|| inherited_follow(step, &request, reader));
    // An undo often starts the daemon that its step has stopped, and that would never end.
    let default = request.rules().followed.is_some() && !request.rules().may_start_daemon;
    set_follow(&mut request, follow.unwrap_or(default));
    Some((request, follow))
}

/// Returns the `follow` that an undo without that key takes from its step.
fn inherited_follow(step: &Step, undo: &Request, reader: &Reader) -> Option<bool> {
    let rules = undo.rules();
    let inherits_true = if rules.may_start_daemon {
        // After any other step, the author may mean to leave a process running.
        matches!(&step.work, Work::Request(request) if request.rules().may_start_daemon)
    } else {
        rules.followed.is_some() && !rules.runs_in_background()
    };
    step.follow.filter(|follow| !follow || inherits_true).or_else(|| implied_follow(reader))
}

fn written_follow(reader: &mut Reader, table: &mut Table<'_>, kind: &str) -> Option<bool> {
    if kind != "action" {
        return None;
    }
    table.take("follow").and_then(|field| reader.boolean(&field))
}

/// Returns `Some(false)` if the rules of an earlier release apply, which followed nothing by default.
fn implied_follow(reader: &Reader) -> Option<bool> {
    reader.rules.follows_only_if_written.then_some(false)
}

fn set_follow(request: &mut Request, is_followed: bool) {
    if let Request::Action { follow, .. } = request {
        *follow = is_followed;
    }
}

/// Parses a request, without its `follow`.
fn request(reader: &mut Reader, table: &mut Table<'_>, kind: &'static str) -> Option<Request> {
    let request = match kind {
        "action" => action(reader, table),
        "task" => task(reader, table),
        "command" => command(reader, table),
        _ => webhook(reader, table),
    }?;
    // The playbook of an older run must still open. That run skips the request instead.
    if let Some(name) = request.unsafe_placeholder()
        && reader.rules.revision >= Revision::V0_11
        && let Some(field) = table.take(if request.is_for_nodes() { "inputs" } else { kind })
    {
        let variable = name.to_uppercase();
        let message = format!(
            "${{{name}}} contains text from nodes, which would run as a part of this script: use a local command with env: {{{variable}: \"${{{name}}}\"}}, and let its script read \"${variable}\""
        );
        reader.problem(&field, message);
    }
    Some(request)
}

fn action(reader: &mut Reader, table: &mut Table<'_>) -> Option<Request> {
    let field = table.take("action")?;
    let (agent, action) = characters(field.node).and_then(|it| it.split_once('.')).unzip();
    let rules = ActionRules::of(agent.unwrap_or_default(), action.unwrap_or_default());
    let inputs = table.take("inputs").map(|field| action_inputs(reader, &field, rules));
    let text = reader.plain(&field)?;
    let parts: Vec<_> = text.split('.').collect();
    match parts.as_slice() {
        [agent, action] if !agent.is_empty() && !action.is_empty() => Some(Request::Action {
            agent: (*agent).to_owned(),
            action: (*action).to_owned(),
            inputs: inputs.unwrap_or_default(),
            follow: false,
        }),
        _ => {
            let example = text.replace(char::is_whitespace, ".");
            let hint = if example == text { "package.status" } else { &example };
            reader.problem(
                &field,
                format!("{text:?} is not of the form agent.action, such as {hint}"),
            );
            None
        }
    }
}

fn action_inputs(
    reader: &mut Reader,
    field: &Field<'_>,
    rules: &ActionRules,
) -> Map<String, Value> {
    let entries = reader.entries(field);
    let input = |(name, field): (&str, Field<'_>)| {
        let value =
            if rules.is_script(name) { reader.script(&field) } else { reader.value(&field) };
        Some((name.to_owned(), value?))
    };
    entries.into_iter().filter_map(input).collect()
}

fn command(reader: &mut Reader, table: &mut Table<'_>) -> Option<Request> {
    let program = table.take("command")?;
    let env = table.take("env").map(|field| texts_by_name(reader, &field)).unwrap_or_default();
    reader.variables = env.keys().cloned().collect();
    let program = reader.program(&program);
    reader.variables.clear();
    Some(Request::Command { program, env })
}

fn task(reader: &mut Reader, table: &mut Table<'_>) -> Option<Request> {
    let task = table.take("task").and_then(|field| {
        let task = reader.plain(&field)?;
        let good = |word: &str| {
            word.starts_with(|first: char| first.is_ascii_lowercase())
                && word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        };
        if !task.split("::").all(good) {
            reader.problem(&field, format!("{task:?} is not a task name: write module::task"));
        }
        Some(task)
    });
    let inputs = table.take("inputs").map(|field| reader.map(&field)).unwrap_or_default();
    let run_as = table.take("run_as").and_then(|field| reader.text(&field));
    let environment = table.take("environment").and_then(|field| reader.text(&field));
    let noop = table.take("noop").and_then(|field| reader.boolean(&field)).unwrap_or(false);
    let environment = environment.unwrap_or_else(|| ENVIRONMENT_DEFAULT.to_owned());
    Some(Request::Task { task: task?, inputs, run_as, environment, noop })
}

fn webhook(reader: &mut Reader, table: &mut Table<'_>) -> Option<Request> {
    let url = table.take("webhook").and_then(|field| {
        let url = reader.text(&field)?;
        let known = ["http://", "https://", "${"].iter().any(|start| url.starts_with(start));
        if !known {
            reader.problem(&field, format!("{url:?} is not an http:// or https:// URL"));
        }
        Some(url)
    });
    let method = table.take("method").and_then(|field| reader.plain(&field));
    let headers = table.take("headers").map(|field| texts_by_name(reader, &field));
    let body = table.take("body").and_then(|field| reader.value(&field));
    Some(Request::Webhook {
        url: url?,
        method: method.unwrap_or_else(|| "POST".to_owned()),
        headers: headers.unwrap_or_default(),
        body,
    })
}

pub(super) fn texts_by_name(reader: &mut Reader, field: &Field<'_>) -> BTreeMap<String, String> {
    let entries = reader.entries(field);
    let text = |(name, field): (&str, Field<'_>)| Some((name.to_owned(), reader.text(&field)?));
    entries.into_iter().filter_map(text).collect()
}
