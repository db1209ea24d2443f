//! Formats replies and summaries as `choria req` does.

use std::collections::BTreeSet;

use antiphon_output::human;
use serde_json::{Map, Value};

use super::layout::Layout;
use super::pretty::pretty;
use super::style::Style;
use crate::replies::aggregate::{Summary, summarise};
use crate::replies::puppet_run::package_error_in;
use crate::replies::results::{Results, RpcReply};
use crate::request::ddl::{Action, Display};
use crate::text::{clean, column};

/// The replies to show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Show {
    /// The replies that the DDL of the action selects.
    #[default]
    Described,
    /// Successful replies.
    Ok,
    /// Failed replies.
    Failed,
    /// All replies.
    All,
    /// No replies.
    None,
}

impl Show {
    fn shows(self, action: &Action, has_succeeded: bool) -> bool {
        let wanted = match (self, action.display) {
            (Self::Described, Display::Ok) | (Self::Ok, _) => Some(true),
            (Self::Described, Display::Failed) | (Self::Failed, _) => Some(false),
            (Self::Described, Display::Always) | (Self::All, _) => None,
            (Self::None, _) => return false,
        };
        wanted.is_none_or(|ok| ok == has_succeeded)
    }
}

/// Formats the selected replies. Failures come first, and otherwise the order of arrival is kept.
/// With `verbose`, shows the data as it was received.
pub fn replies(
    results: &Results,
    action: &Action,
    show: Show,
    verbose: bool,
    layout: impl Into<Layout>,
) -> String {
    let layout: Layout = layout.into();
    let mut out = String::new();
    for reply in shown(results, action, show) {
        out.push_str(&header(reply, layout.style));
        if verbose {
            out.push_str(&as_received(reply));
        } else if reply.status.is_ok() {
            out.push_str(&outputs(reply, action, layout));
        } else {
            let package_error = package_error_in(&reply.message);
            let message = layout.indent(package_error.as_ref().unwrap_or(&reply.message), 4);
            out.push_str(&format!("    {}\n\n", layout.style.yellow(&message)));
        }
    }
    out
}

/// Formats the results of `--wait` like [`replies`]. A failure keeps its outputs, because the output of a
/// command is what explains its exit code.
pub(crate) fn result_blocks(
    results: &Results,
    action: &Action,
    show: Show,
    verbose: bool,
    layout: Layout,
) -> String {
    let block = |reply: &RpcReply| {
        let name = if reply.status.is_ok() {
            reply.sender.clone()
        } else {
            layout.style.red(&reply.sender)
        };
        let body = if verbose { as_received(reply) } else { outputs(reply, action, layout) };
        format!("{name}\n{body}")
    };
    shown(results, action, show).map(block).collect()
}

/// Returns the selected replies, beginning with the failures.
fn shown<'a>(
    results: &'a Results,
    action: &'a Action,
    show: Show,
) -> impl Iterator<Item = &'a RpcReply> {
    let (good, failed): (Vec<_>, Vec<_>) =
        results.replies.iter().partition(|reply| reply.status.is_ok());
    failed
        .into_iter()
        .chain(good)
        .filter(move |reply| show.shows(action, results.has_succeeded(reply)))
}

fn as_received(reply: &RpcReply) -> String {
    format!("   {}\n\n", pretty(&Value::Object(reply.data.clone()), 3))
}

/// Returns the names of the nodes with selected replies, one on each line. Each name occurs once,
/// at the position of its first reply.
pub(crate) fn senders(results: &Results, action: &Action, show: Show) -> String {
    let mut seen = BTreeSet::new();
    let shown =
        results.replies.iter().filter(|reply| show.shows(action, results.has_succeeded(reply)));
    let first = shown.filter(|reply| seen.insert(reply.sender.as_str()));
    first.map(|reply| format!("{}\n", reply.sender)).collect()
}

fn header(reply: &RpcReply, style: Style) -> String {
    let text = reply.status.text();
    let text = match reply.status.0 {
        1 | 5.. => style.red(text),
        _ => style.yellow(text),
    };
    format!("{}\n", format!("{:<40} {text}", reply.sender).trim_end())
}

/// Formats each output of a reply as a right-aligned `heading: value` line, sorted by the names of
/// the outputs.
fn outputs(reply: &RpcReply, action: &Action, layout: Layout) -> String {
    let mut data: Map<String, Value> = reply.data.clone();
    action.fill_in_outputs(&mut data);
    // The names of outputs come from the node, so they may contain control characters.
    let heading = |name: &str| clean(action.heading(name)).into_owned();
    let width = column(data.keys().map(|name| heading(name))) + 3;
    let mut names: Vec<_> = data.iter().collect();
    names.sort_by_key(|(name, _)| *name);
    let mut out = String::new();
    for (name, value) in names {
        let heading = heading(name);
        let heading = layout.indent(&heading, 3);
        let line = format!("{heading:>width$}: {}", text(value, width + 2, layout));
        out.push_str(line.trim_end());
        out.push('\n');
        if value.is_array() || value.is_object() {
            out.push('\n');
        }
    }
    out.push('\n');
    out
}

fn text(value: &Value, prefix: usize, layout: Layout) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => layout.indent(&clean(text), prefix).into_owned(),
        Value::Array(_) | Value::Object(_) => pretty(value, prefix),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

/// Formats each summary on one line if none has several entries, and otherwise like [`summaries`].
pub(crate) fn brief_summaries(results: &Results, action: &Action, layout: Layout) -> String {
    let mut out = String::new();
    let all = summarise(action, &results.replies);
    let is_alone = all.len() == 1;
    for (output, summary) in all {
        match summary.lines().as_slice() {
            [] => {}
            [line] if !line.contains('\n') => {
                let mut title = format!("Summary of {}:", action.heading(&output));
                let mut text = line.trim().to_owned();
                if let Summary::Counts { counts, format: None } = &summary
                    && let Some((value, count)) = counts.first_key_value()
                {
                    text = format!("{value} on {}", human::count(*count, "node"));
                    // The heading can seem to contradict the value, as in "Enabled: disabled".
                    if is_alone {
                        "Summary:".clone_into(&mut title);
                    }
                }
                out.push_str(&format!("{} {text}\n", layout.style.bright(&title)));
            }
            [_, ..] => return summaries(results, action, layout),
        }
    }
    out
}

/// Formats a block for each summary, sorted by the names of the outputs.
pub fn summaries(results: &Results, action: &Action, layout: impl Into<Layout>) -> String {
    let layout: Layout = layout.into();
    let style = layout.style;
    let mut out = String::new();
    for (output, summary) in summarise(action, &results.replies) {
        let title = format!("Summary of {}:", action.heading(&output));
        out.push_str(&format!("{}\n\n", style.bright(&title)));
        let lines = summary.lines();
        if lines.is_empty() {
            out.push_str(&format!("   {}\n", style.yellow("No summary received")));
        }
        for line in lines {
            // Choria does not indent an entry with several lines, which is usually a chart.
            let is_from_node = matches!(summary, Summary::Counts { .. });
            if line.contains('\n') && !(layout.terminal.is_some() && is_from_node) {
                out.push_str(&format!("{line}\n"));
            } else {
                out.push_str(&format!("   {}\n", layout.indent(&line, 3)));
            }
        }
        out.push('\n');
    }
    out
}
