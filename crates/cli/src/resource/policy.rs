//! `antiphon policy show` and `policy apply`: the policy in force with its counts, and what a new
//! policy would change.

mod document;

use antiphon_admin::Report;
use antiphon_core::{
    PolicyTrial, PolicyView,
    policy::{Change, Direction, Effect, Halts, Judged, Policy, Rate, Rule},
};

pub use self::document::{Applied, Document, applied, document};
use super::some;
use crate::output::{
    human,
    table::{Cell, Column, Table, Tone},
};

/// Width of the column for conditions, which are lists of names.
const CONDITION_WIDTH: u16 = 40;

/// Returns the source of the policy, and one row for each rule in the order of evaluation.
pub fn tables(report: &Report) -> Vec<Table> {
    vec![origin(report), rules(&report.core.policy)]
}

fn origin(report: &Report) -> Table {
    let (facts, view) = (&report.daemon.policy, &report.core.policy);
    let source = some(&facts.source).unwrap_or("the default: no policy file is configured");
    let by = some(&facts.by).map(|by| format!(", put in force by {by}")).unwrap_or_default();
    let since = view.since.map(|since| report.at.saturating_sub(since));
    let since = since.map(|since| format!(", for {}", human::span(since))).unwrap_or_default();
    let mut pairs = vec![
        ("source", Cell::from(format!("{source}{since}{by}"))),
        ("limits", limits(view).into()),
    ];
    pairs.extend(other_regions(&view.policy));
    if let Some(refused) = &facts.refused {
        let first = refused.problems.first().map_or("", String::as_str);
        let ago = human::span(report.at.saturating_sub(refused.at));
        let text = format!("{ago} ago, of {}, by {}: {first}", refused.source, refused.by);
        pairs.push(("refused", Cell::from(text).tone(Tone::Problem)));
    }
    Table::pairs(pairs)
}

/// Returns what other regions may do, as far as that differs from the default.
fn other_regions(policy: &Policy) -> Vec<(&'static str, Cell)> {
    let mut pairs = Vec::new();
    if !policy.shut_out.is_empty() {
        pairs.push(("shut out", Cell::from(human::list(&policy.shut_out)).tone(Tone::Warning)));
    }
    if let Some(carriers) = &policy.carriers {
        let none = || "none: messages use only direct links".to_owned();
        pairs.push((
            "carriers",
            if carriers.is_empty() { none() } else { human::list(carriers) }.into(),
        ));
    }
    if policy.halts == Halts::Separate {
        pairs.push(("halts", "only the region that gave a halt can lift it".into()));
    }
    if !policy.nodes.is_empty() {
        let of_region = |(region, patterns)| format!("{region}: {}", human::list(patterns));
        let all: Vec<String> = policy.nodes.0.iter().map(of_region).collect();
        pairs.push(("nodes", all.join("; ").into()));
    }
    pairs
}

fn limits(view: &PolicyView) -> String {
    let limits = &view.policy.limits;
    let rate =
        |of: &str, rate: Rate| format!("{of} {} a second, {} at once", rate.per_second, rate.burst);
    let caller = limits.caller.map(|limit| rate("a caller", limit));
    let region = limits.region.map(|limit| rate("a region", limit));
    let each = limits.regions.iter().map(|(name, limit)| rate(name.as_str(), *limit));
    let answers = limits.answers.map(|limit| rate("answers of a region", limit));
    let events = limits.events.map(|limit| rate("events of a region", limit));
    let requests = caller.into_iter().chain(region).chain(each);
    let all: Vec<String> = requests.chain(answers).chain(events).collect();
    if all.is_empty() { "none".to_owned() } else { all.join("; ") }
}

fn rules(view: &PolicyView) -> Table {
    let columns = vec![
        Column::words("DIRECTION"),
        Column::words("RULE"),
        Column::words("EFFECT"),
        Column::words("WHERE").at_most(CONDITION_WIDTH),
        Column::numbers("MESSAGES"),
    ];
    let mut table = Table::new(columns);
    for direction in Direction::ALL {
        let list = view.policy.rules(direction);
        table.rows.extend(list.rules.iter().map(|rule| {
            row(
                direction,
                &rule.name,
                rule.effect,
                condition(rule),
                hits(view, direction, Some(&rule.name)),
            )
        }));
        let rest = "no rule matches".to_owned();
        table.rows.push(row(direction, "-", list.otherwise, rest, hits(view, direction, None)));
    }
    table
}

fn row(
    direction: Direction,
    name: &str,
    effect: Effect,
    condition: String,
    hits: u64,
) -> Vec<Cell> {
    vec![direction.label().into(), name.into(), effect_cell(effect), condition.into(), hits.into()]
}

fn effect_cell(effect: Effect) -> Cell {
    Cell::from(effect.label()).tone(match effect {
        Effect::Allow => Tone::Plain,
        Effect::Deny => Tone::Warning,
    })
}

fn condition(rule: &Rule) -> String {
    let list = |name: &str, texts: Vec<String>| {
        (!texts.is_empty()).then(|| format!("{name} {}", texts.join(", ")))
    };
    let texts = |patterns: &[antiphon_core::policy::Pattern]| {
        patterns.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    let parts = [
        list("from", rule.from.iter().map(ToString::to_string).collect()),
        list("to", rule.to.iter().map(ToString::to_string).collect()),
        list("collective", texts(&rule.collectives)),
        list("agent", texts(&rule.agents)),
        list("action", texts(&rule.actions)),
        list("caller", texts(&rule.callers)),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    if parts.is_empty() { "always".to_owned() } else { parts.join("; ") }
}

fn hits(view: &PolicyView, direction: Direction, rule: Option<&str>) -> u64 {
    let found = view.hits.iter();
    let mut found = found.filter(|hit| hit.direction == direction && hit.rule.as_deref() == rule);
    found.next().map_or(0, |hit| hit.count)
}

/// Returns the requests that a new policy would treat differently.
pub fn changes(trial: &PolicyTrial) -> Table {
    let columns = vec![
        Column::words("DIRECTION"),
        Column::words("FROM"),
        Column::words("TO"),
        Column::words("COLLECTIVE"),
        Column::words("AGENT"),
        Column::words("ACTION").if_wide(),
        Column::words("CALLER").at_most(CONDITION_WIDTH),
        Column::numbers("MESSAGES"),
        Column::words("NOW"),
        Column::words("THEN"),
    ];
    let rows = trial.changes.iter().map(change_row);
    let empty = if trial.returning_halts.is_empty() {
        "nothing changes for the requests of the last minutes"
    } else {
        "the rules decide as before, but halts come into force"
    };
    Table::new(columns).or_say(empty).with_rows(rows)
}

fn change_row(change: &Change) -> Vec<Cell> {
    vec![
        change.direction.label().into(),
        change.from.as_str().into(),
        change.to.as_str().into(),
        change.collective.as_str().into(),
        change.agent.as_str().into(),
        Cell::optional(change.action.as_deref()),
        change.caller.as_str().into(),
        change.count.into(),
        judged(&change.before),
        judged(&change.after),
    ]
}

fn judged(judged: &Judged) -> Cell {
    let rule = judged.rule.as_deref().map(|rule| format!(" ({rule})")).unwrap_or_default();
    match judged.effect {
        Some(effect) => format!("{}{rule}", effect.label()).into(),
        None => Cell::from("depends on the action").tone(Tone::Warning),
    }
}
