//! `antiphon observe`: the collectives that the gateways of a region only observe, and what they
//! would do with the requests.

use std::{collections::BTreeMap, time::Duration};

use antiphon_admin::Report;
use antiphon_core::{DropReason, ObservedView, RegionId, Snapshot};
use antiphon_wire::Collective;
use schemars::JsonSchema;
use serde::Serialize;

use super::{
    Total,
    document::{Header, Timestamp},
};
use crate::{
    output::{
        human,
        table::{Cell, Column, Table, Tone},
    },
    source::view::View,
};

/// Returns a summary in one sentence, and one row for each collective.
pub fn tables(report: &Report) -> Vec<Table> {
    let summary =
        summary(report).unwrap_or_else(|| "this gateway forwards all requests".to_owned());
    vec![Table::pairs(vec![("observed", summary.into())]), rows(report)]
}

/// The requests of one collective that a gateway has observed, with the time of its report.
type Observed<'a> = (&'a ObservedView, Duration);

/// Returns one row for each region and collective that is observed, for `--all-gateways`.
pub fn by_region(view: &View) -> Table {
    let mut table = Table::new(columns()).or_say("all requests are forwarded");
    table.columns.insert(0, Column::words("REGION"));
    for (region, observed) in longest(view) {
        table.rows.extend(observed.into_values().map(|observed| {
            let mut row = row(observed);
            row.insert(0, region.as_str().into());
            row
        }));
    }
    table
}

/// Returns what the gateways of each region would have done, in one sentence. Regions that forward
/// all requests are left out.
pub fn summaries(view: &View) -> Vec<(&RegionId, String)> {
    let regions = longest(view).into_iter();
    regions
        .map(|(region, observed)| (region, sentence(&observed.into_values().collect::<Vec<_>>())))
        .collect()
}

/// Returns what each region observes. Every observing gateway of a region counts all requests, so the
/// one that has counted for longest is chosen. A collective that another gateway of the region
/// forwards is left out.
fn longest(view: &View) -> BTreeMap<&RegionId, BTreeMap<&Collective, Observed<'_>>> {
    let mut regions: BTreeMap<&RegionId, BTreeMap<&Collective, Observed<'_>>> = BTreeMap::new();
    for report in view.reports() {
        let core = &report.core;
        let ours = core.regions.iter().find(|region| region.ours);
        let is_forwarded = |name: &Collective| {
            let mut forwarded = ours.into_iter().flat_map(|region| &region.collectives);
            forwarded.any(|forwarded| forwarded == name.as_str())
        };
        for observed in core.observed.iter().filter(|view| !is_forwarded(&view.collective)) {
            let of_region = regions.entry(&core.region).or_default();
            let known = of_region.entry(&observed.collective).or_insert((observed, report.at));
            if observed.since.unwrap_or(report.at) < known.0.since.unwrap_or(known.1) {
                *known = (observed, report.at);
            }
        }
    }
    regions
}

fn columns() -> Vec<Column> {
    vec![
        Column::words("COLLECTIVE"),
        Column::words("REQUESTS ARE"),
        Column::numbers("FOR"),
        Column::numbers("REQUESTS"),
        Column::numbers("TO OTHERS"),
        Column::numbers("REFUSED"),
        Column::words("REASONS"),
    ]
}

fn rows(report: &Report) -> Table {
    let mut table = Table::new(columns()).or_say("the region exports no collective");
    table.rows = report.core.observed.iter().map(|view| row((view, report.at))).collect();
    table.rows.extend(forwarded(&report.core).map(|collective| {
        let how = match report.daemon.settings.observe.contains(collective) {
            true => Cell::from("forwarded until a restart").tone(Tone::Warning),
            false => Cell::from("forwarded").tone(Tone::Good),
        };
        let mut row = vec![collective.into(), how];
        row.extend(["-"; 5].map(Cell::from));
        row
    }));
    table
}

fn row((view, at): Observed<'_>) -> Vec<Cell> {
    let reasons = view.refused.iter().map(|(reason, count)| format!("{reason} {count}"));
    vec![
        view.collective.as_str().into(),
        "observed".into(),
        Cell::optional(view.since.map(|since| human::span(at.saturating_sub(since)))),
        view.requests.into(),
        view.elsewhere.into(),
        view.refused.values().total().into(),
        human::list(reasons).into(),
    ]
}

/// Returns the collectives that our region exports, without those that this gateway only observes.
fn forwarded(core: &Snapshot) -> impl Iterator<Item = &str> {
    let ours = core.regions.iter().filter(|region| region.ours);
    let observed =
        |name: &&String| core.observed.iter().any(|view| view.collective.as_str() == name.as_str());
    let names = ours.flat_map(|region| &region.collectives);
    names.filter(move |name| !observed(name)).map(String::as_str)
}

/// Returns what the gateway would have done with the requests that it observed, in one sentence.
/// Returns `None` if it observes nothing.
pub fn summary(report: &Report) -> Option<String> {
    let observed = &report.core.observed;
    if observed.is_empty() {
        return report
            .core
            .observes
            .then(|| "nothing, because it exports no collective".to_owned());
    }
    Some(sentence(&observed.iter().map(|view| (view, report.at)).collect::<Vec<_>>()))
}

fn sentence(observed: &[Observed<'_>]) -> String {
    let spans = observed.iter().filter_map(|(view, at)| Some(at.saturating_sub(view.since?)));
    let Some(longest) = spans.max() else {
        return "nothing yet: the gateway waits for its broker or for other gateways".to_owned();
    };
    let sum = |of: fn(&ObservedView) -> u64| observed.iter().map(|(view, _)| of(view)).total();
    let span = span(longest);
    let by_policy = sum(|view| {
        let refused = view.refused.iter().filter(|(reason, _)| is_by_policy(**reason));
        refused.map(|(_, count)| count).total()
    });
    let (requests, elsewhere) = (sum(|view| view.requests), sum(|view| view.elsewhere));
    let noun = if requests == 1 { "request" } else { "requests" };
    let [requests, elsewhere, by_policy] = [requests, elsewhere, by_policy].map(grouped);
    format!(
        "in the last {span}: {requests} {noun}; {elsewhere} would have gone to other regions; your \
         policy would have refused {by_policy}"
    )
}

/// Returns true if the operators of the region decide about such a refusal.
fn is_by_policy(reason: DropReason) -> bool {
    matches!(
        reason,
        DropReason::PolicyExport
            | DropReason::CallerUnproved
            | DropReason::RateLimited
            | DropReason::Halted
    )
}

/// Formats the time for which requests are counted. A day is `24 hours`.
fn span(span: Duration) -> String {
    const DAY: Duration = Duration::from_secs(24 * 3600);
    if span >= DAY { "24 hours".to_owned() } else { human::span(span) }
}

/// Formats a number with a comma between groups of three digits.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// What a gateway would do with the requests that it only observes.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.observe.v1")]
pub struct Document<'a> {
    #[serde(flatten)]
    header: Header<'a>,
    /// True if the gateway only observes, and forwards nothing.
    observes: bool,
    /// The collectives that the region exports. Those that the gateway observes come first.
    collectives: Vec<Entry<'a>>,
}

/// One collective.
#[derive(Debug, Default, Serialize, JsonSchema)]
struct Entry<'a> {
    /// Its name.
    collective: &'a str,
    /// True if the gateway only observes its requests. Then the other fields count them.
    observed: bool,
    /// Since when requests are counted, at most 24 hours ago, RFC 3339 in UTC; null if none are.
    since: Option<Timestamp>,
    /// The number of requests. Every observing gateway of a region counts all of them.
    requests: u64,
    /// Requests that would have gone to other regions.
    elsewhere: u64,
    /// Requests that would have been refused, by reason.
    refused: BTreeMap<DropReason, u64>,
}

/// Returns the collectives for programs.
pub fn document(report: &Report) -> Document<'_> {
    let core = &report.core;
    let observed = core.observed.iter().map(|view| Entry {
        collective: view.collective.as_str(),
        observed: true,
        since: view.since.map(Into::into),
        requests: view.requests,
        elsewhere: view.elsewhere,
        refused: view.refused.clone(),
    });
    let forwarded = forwarded(core).map(|collective| Entry { collective, ..Entry::default() });
    let collectives = observed.chain(forwarded).collect();
    Document { header: report.into(), observes: core.observes, collectives }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_numbers_have_commas() {
        let texts = [0, 12, 999, 1204, 1_234_567].map(grouped);
        assert_eq!(texts, ["0", "12", "999", "1,204", "1,234,567"]);
    }
}
