//! Finds the value of an output in a reply, for `--group-by` and `--show-if`.

mod last_run;

use std::borrow::Cow;

use serde_json::{Map, Value};

pub(crate) use self::last_run::{DETAIL, LastRun, RESULT};
use crate::replies::puppet_run::{RESOURCES, resources_text};
use crate::request::ddl::Action;

/// The output with the resources of a followed Puppet run, if they are only pending.
pub(crate) const WOULD_CHANGE: &str = "would_change";

/// An output of an action, or a value that is nested in it, such as `summary.resources.failed`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Output {
    /// The name for people.
    pub(crate) name: String,
    path: String,
    /// The value if a reply lacks the output.
    default: Option<Value>,
    source: Source,
}

/// The way in which the value of an output is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Reply,
    /// The value is the [`RESULT`] or [`DETAIL`] of the Puppet run that the reply describes.
    LastRun,
    /// The reply has a list of resources, which is shown with one on each line.
    Resources,
    /// The same list, if the result is `pending`.
    PendingResources,
}

/// A name that the DDL of an action does not declare.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the action {action} has no output {name:?}; its outputs are {known}")]
pub(crate) struct UnknownOutput {
    action: String,
    name: String,
    known: String,
}

impl Output {
    /// Returns the output at this path, whatever a DDL declares.
    pub(crate) fn at(path: &str) -> Self {
        Self { name: path.to_owned(), path: path.to_owned(), default: None, source: Source::Reply }
    }

    /// Returns this output under another name.
    pub(crate) fn named(self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self }
    }

    /// Returns the output of an action that a user has named. Its case does not matter, because headings
    /// are printed in capitals. If the DDL declares no outputs, every name is accepted.
    pub(crate) fn of(agent: &str, action: &Action, typed: &str) -> Result<Self, UnknownOutput> {
        let added = LastRun::is_in_replies(agent, action).then_some([RESULT, DETAIL]);
        let added = added.into_iter().flatten();
        if let Some(name) = added.clone().find(|name| name.eq_ignore_ascii_case(typed)) {
            return Ok(Self { source: Source::LastRun, ..Self::at(name) });
        }
        if agent == "puppet" && action.name == "runonce" && action.output.contains_key(RESOURCES) {
            for (name, source) in
                [(RESOURCES, Source::Resources), (WOULD_CHANGE, Source::PendingResources)]
            {
                if name.eq_ignore_ascii_case(typed) {
                    return Ok(Self { source, ..Self::at(RESOURCES).named(name) });
                }
            }
        }
        if action.output.is_empty() {
            return Ok(Self::at(typed));
        }
        let find = |is_same: fn(&str, &str) -> bool| {
            action.output.iter().rev().find_map(|(name, declared)| {
                let (head, rest) = typed.split_at_checked(name.len())?;
                let is_named = is_same(head, name) && (rest.is_empty() || rest.starts_with('.'));
                let default = declared.default.clone().filter(|_| rest.is_empty());
                is_named.then(|| Self { default, ..Self::at(&format!("{name}{rest}")) })
            })
        };
        find(str::eq).or_else(|| find(str::eq_ignore_ascii_case)).ok_or_else(|| UnknownOutput {
            action: action.name.clone(),
            name: typed.to_owned(),
            known: action
                .output
                .keys()
                .map(String::as_str)
                .chain(added)
                .collect::<Vec<_>>()
                .join(", "),
        })
    }

    /// Returns true for the outputs that the client derives from the summary of a Puppet run.
    pub(crate) fn describes_last_run(&self) -> bool {
        self.source == Source::LastRun
    }

    /// Returns true if the values are those of [`LastRun::RESULTS`].
    pub(crate) fn is_run_result(&self) -> bool {
        self.source == Source::LastRun && self.path == RESULT
    }

    /// Returns the value in the data of a reply. An absent value is null.
    pub(crate) fn value<'a>(&'a self, data: &'a Map<String, Value>) -> Cow<'a, Value> {
        if self.source == Source::LastRun {
            return Cow::Owned(self.added_text("", data).into());
        }
        if self.source == Source::PendingResources && !is_pending(data) {
            return Cow::Owned(Value::Null);
        }
        let in_other_case = || data.iter().find(|(key, _)| key.eq_ignore_ascii_case(&self.path));
        let value = in_object(data, &self.path).or_else(|| Some(in_other_case()?.1));
        Cow::Borrowed(value.or(self.default.as_ref()).unwrap_or(&Value::Null))
    }

    /// Returns the value in the reply of a node as [`text`].
    pub(crate) fn text<'a>(&'a self, node: &str, data: &'a Map<String, Value>) -> Cow<'a, str> {
        match self.source {
            Source::LastRun => self.added_text(node, data),
            Source::PendingResources if !is_pending(data) => "".into(),
            Source::Resources | Source::PendingResources => resources_text(data).into(),
            Source::Reply => match self.value(data) {
                Cow::Borrowed(value) => text(value),
                Cow::Owned(value) => text(&value).into_owned().into(),
            },
        }
    }

    fn added_text(&self, node: &str, data: &Map<String, Value>) -> Cow<'static, str> {
        let run = LastRun::of(node, data);
        if self.is_run_result() { run.result().into() } else { run.detail().into() }
    }
}

fn is_pending(data: &Map<String, Value>) -> bool {
    data.get(RESULT).is_some_and(|result| result == "pending")
}

/// Follows a path through an object. Keys may contain dots themselves, as in the replies of `get_facts`.
fn in_object<'a>(object: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    object.get(path).or_else(|| {
        path.rmatch_indices('.').find_map(|(dot, _)| {
            let (key, rest) = (path.get(..dot)?, path.get(dot + 1..)?);
            in_value(object.get(key)?, rest)
        })
    })
}

fn in_value<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    if let Some(object) = value.as_object() {
        return in_object(object, path);
    }
    let element = |index: &str| value.as_array()?.get(index.parse::<usize>().ok()?);
    match path.split_once('.') {
        Some((index, rest)) => in_value(element(index)?, rest),
        None => element(path),
    }
}

/// Returns a value as text: a string without its quotes, nothing for null, and otherwise JSON. Line feeds
/// and spaces at the end are left out, because the output of a command usually has some.
pub(crate) fn text(value: &Value) -> Cow<'_, str> {
    match value {
        Value::Null => "".into(),
        Value::Bool(true) => "true".into(),
        Value::Bool(false) => "false".into(),
        Value::String(text) => text.trim_end().into(),
        Value::Number(_) | Value::Array(_) | Value::Object(_) => value.to_string().into(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn dots_reach_nested_values_and_keys_with_dots() {
        let data = json!({"values": {"os.release": {"major": "12"}}, "logs": [{"level": "err"}]});
        let value = |path| Output::at(path).value(data.as_object().unwrap()).into_owned();
        assert_eq!(value("values.os.release.major"), "12");
        assert_eq!(value("logs.0.level"), "err");
        assert_eq!(value("logs.1.level"), Value::Null);
        assert_eq!(value("values.os"), Value::Null);
    }
}
