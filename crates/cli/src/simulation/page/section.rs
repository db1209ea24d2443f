//! The section of one run on the page.

use std::fmt::Write as _;

use antiphon_core::DropReason;
use antiphon_sim::{ClientResults, Outcome, Percentiles};

use super::{picture::Escaped, seen::timeline, topology::map};
use crate::{
    drawing::tone_class,
    output::human,
    resource::drops::meaning,
    simulation::{
        Run,
        tables::{self, share, took},
    },
};

/// The greatest number of violations in the list. The number of further ones is shown.
const SHOWN_MAX: usize = 12;
/// The greatest number of regions whose map leaves room for the tables next to it.
const BESIDE_MAX: usize = 12;

/// Returns the section of a run. It is expanded if the run has failed or is the only one.
pub(super) fn section(number: usize, run: &Run, alone: bool) -> String {
    let outcome = &run.outcome;
    let open = if alone || !outcome.is_good() { " open" } else { "" };
    let mut section = format!(
        "<details class=\"run\" id=\"run-{number}\"{open}>\n<summary><h2>{}, seed {}</h2> {}</summary>\n\
         <p class=\"about\">{}</p>\n",
        Escaped(run.name()),
        outcome.seed,
        verdict(outcome),
        Escaped(&run.subject.scenario.about),
    );
    section.push_str(&facts(run));
    if !outcome.is_good() {
        section.push_str(&violations(outcome));
    }
    let beside = if outcome.regions.len() > BESIDE_MAX { "below" } else { "beside" };
    let _written = write!(
        section,
        "<h3>Timeline</h3>\n{}\n<div class=\"{beside}\"><div><h3>Topology</h3>\n{}</div>\n\
         <div><h3>Time until the last answer, by the clients' region</h3>\n{}\n{}</div></div>\n\
         <pre>{}</pre>\n</details>\n",
        timeline(run).svg(),
        map(&run.subject.scenario).svg().into_string(),
        percentiles(outcome),
        drops(outcome),
        Escaped(run.again().as_str()),
    );
    section
}

/// Returns the verdict with its colour.
pub(super) fn verdict(outcome: &Outcome) -> String {
    let verdict = tables::verdict(outcome);
    format!(
        "<span class=\"verdict {}\">{}</span>",
        tone_class(verdict.tone),
        Escaped(&verdict.text)
    )
}

fn facts(run: &Run) -> String {
    let outcome = &run.outcome;
    let mut facts = String::from("<dl class=\"facts\">\n");
    let mut fact = |name: &str, value: &str, note: &str| {
        let (value, note) = (Escaped(value), Escaped(note));
        let _written =
            writeln!(facts, "<div><dt>{name}</dt><dd>{value}<small>{note}</small></dd></div>");
    };
    let complete = share(outcome.complete, outcome.requests);
    let in_time = share(outcome.answers - outcome.late, outcome.expected);
    let slow = format!("p99 {}, max {}", took(outcome.took.p99), took(outcome.took.max));
    let dropped: u64 = outcome.drops.values().sum();
    let alarms: u64 = outcome.alarms.values().sum();
    let names = human::list(outcome.alarms.keys());
    fact(
        "Simulated",
        &human::span(outcome.simulated),
        &format!("in {}", human::round_trip(run.wall)),
    );
    fact("Requests", &outcome.requests.to_string(), &format!("{complete} complete"));
    fact("Answers", &in_time, &tables::answers(outcome));
    fact("Last answer", &took(outcome.took.p50), &slow);
    fact("Dropped", &dropped.to_string(), "each with a reason");
    fact("In doubt", &outcome.in_doubt.to_string(), "units at the end");
    fact("Alarms", &alarms.to_string(), &names);
    facts.push_str("</dl>\n");
    facts
}

fn violations(outcome: &Outcome) -> String {
    let mut table = String::from(
        "<h3>Violated invariants</h3>\n<table class=\"wide\">\
         <tr><th class=\"n\">at<th>invariant<th>details</tr>\n",
    );
    for seen in outcome.violations.iter().take(SHOWN_MAX) {
        let _written = writeln!(
            table,
            "<tr><td class=\"n\">{:.3}s<td class=\"problem\">{}<td>{}</tr>",
            seen.at.as_secs_f64(),
            seen.invariant,
            Escaped(&seen.what),
        );
    }
    let more = outcome.violations.len().saturating_sub(SHOWN_MAX);
    if more > 0 {
        let _written = writeln!(table, "<tr><td><td><td>and {more} more</tr>");
    }
    table.push_str("</table>\n");
    table
}

fn percentiles(outcome: &Outcome) -> String {
    let mut table = String::from(
        "<table class=\"wide\"><tr><th>region<th class=\"n\">requests<th class=\"n\">complete\
         <th class=\"n\">p50<th class=\"n\">p90<th class=\"n\">p99<th class=\"n\">max</tr>\n",
    );
    let all = ClientResults {
        requests: outcome.requests,
        complete: outcome.complete,
        took: outcome.took,
    };
    let asking = outcome.regions.iter().filter(|(_, asking)| asking.requests > 0);
    let rows = asking.map(|(name, asking)| (name.as_str(), asking));
    for (name, asking) in rows.chain([("all", &all)]) {
        let Percentiles { p50, p90, p99, max } = asking.took;
        let times = [p50, p90, p99, max].map(|time| format!("<td class=\"n\">{}", took(time)));
        let _written = writeln!(
            table,
            "<tr><td>{}<td class=\"n\">{}<td class=\"n\">{}{}</tr>",
            Escaped(name),
            asking.requests,
            share(asking.complete, asking.requests),
            times.concat(),
        );
    }
    table.push_str("</table>\n");
    table
}

fn drops(outcome: &Outcome) -> String {
    if outcome.drops.is_empty() {
        return String::new();
    }
    let mut table = String::from(
        "<h3>Dropped messages</h3>\n<table class=\"wide\">\
         <tr><th>reason<th class=\"n\">messages<th>meaning</tr>\n",
    );
    for (label, count) in &outcome.drops {
        let meaning = DropReason::from_label(label).map_or("", meaning);
        let _written = writeln!(table, "<tr><td>{label}<td class=\"n\">{count}<td>{meaning}</tr>");
    }
    table.push_str("</table>\n");
    table
}
