//! Formats the report of a run as an HTML page that needs no other files.
//!
//! People pass such a page on, and the output of a command can contain secrets. So the page has only the
//! lines of it that a job keeps too.

use std::borrow::Cow;
use std::sync::LazyLock;

use antiphon_playbook::{HERE, Name, NodeProgress, Purpose, url_forms};
use maud::{DOCTYPE, Html, html};
use regex::Regex;
use serde_json::Value;

use super::describe::unfinished_nodes;
use super::report::{Answered, NodeGroup, Report, Requested};
use crate::environment::program::without_standard_output;
use crate::replies::last_lines::LastLines;
use crate::replies::puppet_run::{RESOURCES, RESOURCES_INCOMPLETE};

const STYLE: &str = include_str!("page.css");

/// The maximum number of nodes to list for one request. More nodes would make the page slow. `-o
/// json` contains all of them.
const NODES_MAX: usize = 500;

/// Returns the report as an HTML page.
pub fn page(report: &Report) -> String {
    let state = report.state_word();
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width, initial-scale=1";
            title { (report.run) ": " (state) }
            style { (Html::from_already_escaped_const(STYLE)) }
            main {
                h1 {
                    (report.playbook) " "
                    span class={ "state " (state.split(' ').next().unwrap_or_default()) } { (state) }
                }
                p { (report.about) }
                table.facts {
                    tr { th { "run" } td { (report.run) } }
                    tr { th { "caller" } td { (report.caller) } }
                    tr { th { "started" } td { (report.begun) } }
                    tr { th { "duration" } td { (took(report.took_ms)) } }
                }
                @if let Some(error) = &report.error { p.error { (without_quoted_output(error)) } }
                @if let Some(line) = report.lack_of_effect() { p { strong { (line) } } }
                @if !report.regions.is_empty() { (regions(report)) }
                (problems(report))
                (groups("Left in the middle of their steps", &report.midway_groups()))
                (groups("Undone early", &report.undone_groups()))
                @if !report.in_effect.is_empty() {
                    h2 { "Still in effect while the run is paused" }
                    table {
                        @for kept in &report.in_effect {
                            tr { td { (kept.step) } td { (unfinished_nodes(&kept.nodes)) } }
                        }
                    }
                }
                h2 { "Requests" }
                @for request in &report.requests { (requested(request, report)) }
            }
        }
    };
    page.into_string()
}

fn groups(heading: &str, groups: &[NodeGroup]) -> Html {
    html! {
        @if !groups.is_empty() {
            h2 { (heading) }
            table { @for group in groups { tr { td { (group.label) } td { (group.nodes) } } } }
        }
    }
}

/// Returns the table of regions. A bar is green for the changed nodes that have passed all their steps.
fn regions(report: &Report) -> Html {
    let count = |region: &Name, is_wanted: &dyn Fn(&Name) -> bool| {
        report.node_regions.iter().filter(|(node, of)| *of == region && is_wanted(node)).count()
    };
    let is_good = |node: &Name| {
        report.changed.contains(node)
            && !report.failed.contains_key(node)
            && report.progress.get(node) == Some(&NodeProgress::Complete)
    };
    html! {
        h2 { "Regions" }
        table {
            tr { th { "region" } th.n { "nodes" } th.n { "given a change" } th.n { "failed" } th {} }
            @for (region, nodes) in &report.regions {
                @let changed = count(region, &|node| report.changed.contains(node));
                @let failed = count(region, &|node| report.failed.contains_key(node));
                tr {
                    td { (region) } td.n { (nodes) } td.n { (changed) } td.n { (failed) }
                    td { (bar(count(region, &is_good), failed, *nodes)) }
                }
            }
        }
    }
}

/// Returns the mark for a failure that `allow_failed` has allowed, and nothing for any other.
fn allowance(step: &str, node: &Name, report: &Report) -> &'static str {
    let is_allowed = report.allowed_failures.contains(&(step.to_owned(), node.clone()));
    if is_allowed { " (allowed by allow_failed)" } else { "" }
}

fn problems(report: &Report) -> Html {
    let last_lines = report.last_lines();
    let reason = |node: &Name, why: &str| {
        let lines = last_lines.get(&**node).cloned().unwrap_or_default();
        let mark = report.failed_steps.get(node).map(|step| allowance(step, node, report));
        lines.stored_with(&without_quoted_output(why)) + mark.unwrap_or_default()
    };
    html! {
        @if !report.failed.is_empty() {
            h2 { "Failed" }
            table { @for (node, why) in &report.failed { tr { td { (node) } td { (reason(node, why)) } } } }
        }
        @if !report.unknown.is_empty() {
            h2 { "Result unknown" }
            table {
                @for (node, steps) in &report.unknown { tr { td { (node) } td { (steps.join(", ")) } } }
            }
        }
        @if !report.unconfirmed.is_empty() {
            h2 { "Unconfirmed Puppet run" }
            table { @for node in &report.unconfirmed { tr { td { (node) } } } }
        }
        @if !(report.missing_regions.is_empty() && report.away_regions.is_empty()) {
            h2 { "Regions not reached" }
            table { @for lost in report.missing_regions.iter().chain(&report.away_regions) { tr { td { (lost.region) } td { (lost.reason) } } } }
        }
        @if !report.skipped.is_empty() {
            h2 { "Skipped" }
            table { @for node in &report.skipped { tr { td { (node) } td { "missed: no reply before its first step" } } } }
        }
        @if !report.left.is_empty() {
            h2 { "Not undone" }
            table {
                @for left in &report.left {
                    @let nodes: Vec<_> = left.nodes.iter().map(|node| name(node)).collect();
                    tr { td { (left.step) } td { (nodes.join(", ")) } td { (without_quoted_output(&left.why)) } }
                }
            }
        }
    }
}

fn requested(request: &Requested, report: &Report) -> Html {
    let answers = request.nodes.values();
    let good = answers.clone().filter(|answered| answered.is_good()).count();
    let bad = answers.filter(|answered| answered.failure.is_some()).count();
    let all = request.nodes.len();
    html! {
        details {
            summary {
                span.at { (took(request.at_ms)) } " "
                @if request.purpose == Purpose::Undo { "undo " }
                (request.step)
                @if request.attempt > 1 { ", attempt " (request.attempt) }
                " " (bar(good, bad, all)) " " (good) " of " (all)
            }
            p { code { (without_output_of_error(&request.request, report)) } }
            table {
                @for (node, answered) in request.nodes.iter().take(NODES_MAX) {
                    (answer(node, answered, request, report))
                }
                @if all > NODES_MAX { tr { td colspan="4" { "and " (all - NODES_MAX) " more" } } }
            }
        }
    }
}

fn answer(node: &Name, answered: &Answered, request: &Requested, report: &Report) -> Html {
    let region = answered.region.as_deref().unwrap_or_default();
    let text = match (answered.status, &answered.failure, answered.message.as_str()) {
        (None, ..) => "no answer".to_owned(),
        (Some(_), Some(why), _) => {
            answered.last_lines(node).stored_with(&without_quoted_output(why))
        }
        (Some(_), None, "") if answered.data.is_null() => "good".to_owned(),
        (Some(_), None, "") => without_output(&answered.data).to_string(),
        (Some(_), None, message) => without_standard_output(message).to_owned(),
    };
    let text = without_output_of_error(&text, report);
    let class = if answered.is_good() { "good" } else { "bad" };
    let is_failed_step = !answered.is_good() && request.purpose == Purpose::Do;
    let mark = if is_failed_step { allowance(&request.step, node, report) } else { "" };
    let at = answered.at_ms.map(took).unwrap_or_default();
    html! { tr class=(class) { td { (name(node)) } td { (region) } td { (at) } td { (text) (mark) } } }
}

/// Returns a text without the output that a hook has got through `${error}`.
fn without_output_of_error(text: &str, report: &Report) -> String {
    let Some(error) = &report.error else { return text.to_owned() };
    let shown = without_quoted_output(error);
    // An input that is a list or a map is shown as JSON, which escapes the error once more.
    let escaped = |text: &str| {
        let json = Value::from(text).to_string();
        json.get(1..json.len() - 1).unwrap_or_default().to_owned()
    };
    let text = text.replace(error, &shown).replace(&escaped(error), &escaped(&shown));
    let in_urls = url_forms(error).into_iter().zip(url_forms(&shown));
    in_urls.fold(text, |text, (error, shown)| text.replace(&error, &shown))
}

/// Returns the data of an answer without what a command has printed, and without the titles of resources.
fn without_output(data: &Value) -> Value {
    let Some(outputs) = data.as_object() else { return data.clone() };
    let is_titles = |name: &str| name == RESOURCES && outputs.contains_key(RESOURCES_INCOMPLETE);
    let kept = outputs.iter().filter(|(name, _)| !LastLines::is_source(name) && !is_titles(name));
    kept.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Returns the reason for a failure without the output that a failed `expect` or program quotes.
fn without_quoted_output(why: &str) -> Cow<'_, str> {
    static QUOTED: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"\b((?:stdout|stderr|resources)(?:\.[0-9]+)?) is "(\\.|[^"\\])*""#)
            .expect("the expression is valid")
    });
    QUOTED.replace_all(without_standard_output(why), "$1 is not shown here")
}

fn name(node: &str) -> &str {
    if node == HERE { "this host" } else { node }
}

fn bar(good: usize, bad: usize, of: usize) -> Html {
    let share = |part: usize| (part * 100).checked_div(of).unwrap_or_default();
    html! {
        span.bar {
            span.g style={ "width:" (share(good)) "%" } {}
            span.b style={ "width:" (share(bad)) "%" } {}
        }
    }
}

/// Formats a duration in minutes, seconds and tenths: `1:02.5`.
fn took(ms: u64) -> String {
    let (minutes, seconds, tenths) = (ms / 60_000, ms / 1000 % 60, ms / 100 % 10);
    format!("{minutes}:{seconds:02}.{tenths}")
}
