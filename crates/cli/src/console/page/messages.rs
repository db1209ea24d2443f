//! The Messages page: a matrix of the messages between regions. Each cell opens its details.

mod pairs;

use std::collections::BTreeMap;

use antiphon_admin::Report;
use antiphon_core::{DropExample, GatewayId, RegionId};
use maud::{Html, html};

use super::{Page, warnings};
use crate::{
    console::{
        poller::Now,
        traffic::{Counts, Pair, Traffic},
        url::PageUrl,
    },
    drawing::map::CROWDED,
    output::human,
    resource::drops::meaning,
};

/// Most examples that are shown.
const EXAMPLES_MAX: usize = 10;

pub(super) fn page(now: &Now, url: &PageUrl) -> Page {
    let names = |key: &str| url.get(key).and_then(|name| now.fabric.region(name));
    let chosen =
        names("from").zip(names("to")).map(|(from, to)| (from.name.clone(), to.name.clone()));
    let detail = match &chosen {
        Some(pair) => detail(now, pair, url),
        None => {
            html! { p class="hint" { "Choose a cell to see why messages were dropped, with examples." } }
        }
    };
    if now.fabric.is_large() {
        // The details come first, because the list may be longer than the screen.
        let detail = if chosen.is_some() {
            detail
        } else {
            html! {}
        };
        return Page::new(
            "Messages",
            vec![("gaps", gaps(now)), ("cell", detail), ("matrix", pairs::pairs(&now.traffic))],
        );
    }
    let matrix = matrix(now, chosen.as_ref());
    Page::new("Messages", vec![("gaps", gaps(now)), ("matrix", matrix), ("cell", detail)])
}

/// Returns a warning for each gateway that does not report, because the totals lack its messages.
fn gaps(now: &Now) -> Html {
    // A gateway that has stopped is no longer asked, so it is not among the silent ones.
    let gone = now.traffic.counted.iter().filter(|(_, (_, last))| *last < now.fabric.at);
    let mut missing: BTreeMap<_, _> =
        gone.map(|(gateway, (region, _))| (gateway, (region, "it no longer reports"))).collect();
    for silent in &now.view.silent {
        if silent.away {
            missing.remove(&silent.gateway);
        } else {
            missing.insert(&silent.gateway, (&silent.region, silent.reason.as_str()));
        }
    }
    let lines = missing.into_iter().map(|(gateway, (region, reason))| {
        format!("records are missing from {gateway} of {region}, so totals are too low: {reason}")
    });
    warnings(&lines.collect::<Vec<_>>())
}

fn matrix(now: &Now, chosen: Option<&Pair>) -> Html {
    let regions: Vec<&RegionId> = now.fabric.regions.iter().map(|region| &region.name).collect();
    let crowded = regions.len() >= CROWDED;
    html! {
        section aria-label="From region to region" {
            div class="bar" { h2 { "From region to region" } p class="hint" { "since the gateways started; the curves show the last five minutes" } }
            div class="wide" tabindex="0" role="group" aria-label="Matrix" {
                table class={ "matrix" @if crowded { " crowded" } } {
                    thead { tr {
                        td { "from ↓ to →" }
                        @for to in &regions { th scope="col" { span { (to) } } }
                    } }
                    tbody { @for from in &regions { tr {
                        th scope="row" { (from) }
                        @for to in &regions {
                            @if from == to { td class="none" { "·" } }
                            @else {
                                @let pair = ((*from).clone(), (*to).clone());
                                td class=[(chosen == Some(&pair)).then_some("chosen")] { (cell(&now.traffic, &pair, crowded)) }
                            }
                        }
                    } } }
                }
            }
        }
    }
}

fn cell(traffic: &Traffic, pair: &Pair, crowded: bool) -> Html {
    let Some(counts) = traffic.total.get(pair) else {
        return html! { span class="none" { "–" } };
    };
    let (from, to) = pair;
    let href = PageUrl::new("/messages").with("from", from.as_str()).with("to", to.as_str());
    let amiss = counts.failed();
    let words = format!("{from} to {to}: {}", words(counts));
    html! {
        a href=(href) title=(words) {
            span class="unseen" { (from) " to " (to) ": " }
            @if crowded {
                b class=[(amiss > 0).then_some("warning")] { (short(if amiss > 0 { amiss } else { counts.sent })) }
            } @else {
                (line(&traffic.line(pair)))
                b { (short(counts.sent)) " sent" }
                @if amiss > 0 { span class="warning" { (short(amiss)) " lost" } }
                @else { span { "none lost" } }
            }
        }
    }
}

fn words(counts: &Counts) -> String {
    let Counts { sent, delivered, in_doubt, pending, .. } = counts;
    let lost = counts.lost();
    format!(
        "{sent} sent, {delivered} delivered, {lost} dropped, {in_doubt} in doubt, {pending} on their way"
    )
}

/// Shortens a count, such as `950`, `1.2k`, `35k` or `4.1M`.
fn short(count: u64) -> String {
    let scaled = |unit: u64, name: &str| match count / unit {
        whole @ 0..10 if !(count / (unit / 10)).is_multiple_of(10) => {
            format!("{whole}.{}{name}", count / (unit / 10) % 10)
        }
        whole => format!("{whole}{name}"),
    };
    match count {
        0..1_000 => count.to_string(),
        1_000..1_000_000 => scaled(1_000, "k"),
        1_000_000..1_000_000_000 => scaled(1_000_000, "M"),
        _ => scaled(1_000_000_000, "G"),
    }
}

/// Draws a line of the messages sent in each step.
fn line(values: &[u64]) -> Html {
    let most = values.iter().copied().max().unwrap_or(0).max(1) as f64;
    let last = values.len().saturating_sub(1).max(1) as f64;
    let point = |(index, value): (usize, &u64)| {
        format!("{:.1},{:.1}", index as f64 / last * 100.0, 23.0 - *value as f64 / most * 21.0)
    };
    let points: Vec<String> = values.iter().enumerate().map(point).collect();
    let points = points.join(" ");
    html! {
        svg class="spark" viewBox="0 0 100 24" preserveAspectRatio="none" aria-hidden="true" {
            polygon points={ "0,24 " (points) " 100,24" } {}
            polyline points=(points) {}
        }
    }
}

fn detail(now: &Now, pair: &Pair, url: &PageUrl) -> Html {
    let (from, to) = pair;
    let counts = now.traffic.total.get(pair).cloned().unwrap_or_default();
    let numbers = [
        ("sent", counts.sent),
        ("delivered", counts.delivered),
        ("dropped", counts.lost()),
        ("in doubt", counts.in_doubt),
        ("on their way", counts.pending),
    ];
    let examples = examples(now, pair);
    let title = format!("From {from} to {to}");
    html! {
        section aria-label=(title) {
            div class="bar" { h2 id="chosen" tabindex="-1" { (title) } a class="close" href=(url.without("from").without("to")) data-close="" aria-label="Close" { "×" } }
            dl class="numbers" { @for (name, count) in numbers { div { dt { (name) } dd { (count) } } } }
            @if counts.in_doubt > 0 { p class="hint" { "In doubt: it is unknown whether these messages arrived, because a gateway or a link failed while it carried them. They are not sent again." } }
            @if !counts.dropped.is_empty() {
                div class="wide" tabindex="0" role="group" aria-label="Reasons" { table {
                    thead { tr { th scope="col" { "Reason" } th scope="col" class="n" { "Messages" } th scope="col" { "Meaning" } } }
                    tbody { @for (reason, count) in &counts.dropped {
                        tr { td { b { (reason) } } td class="n" { (count) } td { (meaning(*reason)) } }
                    } }
                } }
            }
            @if !examples.is_empty() {
                h3 { "Latest drops on the way from " (from) " to " (to) }
                div class="wide" tabindex="0" role="group" aria-label="Examples" { table {
                    thead { tr { th scope="col" { "Time" } th scope="col" { "Gateway" } th scope="col" { "Reason" } th scope="col" { "Subject" } th scope="col" { "Request" } } }
                    tbody { @for (gateway, example) in examples { tr {
                        td { (human::moment(example.at).get(11..19).unwrap_or_default()) }
                        td { (gateway) }
                        td { (example.dropped.reason) }
                        td class="text" { (example.dropped.subject) }
                        td { @if let Some(request) = &example.dropped.request { a href=(PageUrl::new("/requests").with("id", &request.to_string())) { (request) } } }
                    } } }
                } }
            }
            p { a href=(PageUrl::new("/explain").with("from", from.as_str()).with("to", to.as_str())) { "How messages get from " (from) " to " (to) } }
        }
    }
}

fn examples<'a>(now: &'a Now, (from, to): &Pair) -> Vec<(&'a GatewayId, &'a DropExample)> {
    let mut all = Vec::new();
    for Report { core, .. } in now.view.reports() {
        // Reports of 0.10.0 do not name the origin. Most messages are dropped where they enter.
        let matching = core.examples.iter().filter(|example| {
            example.from.as_ref().unwrap_or(&core.region) == from
                && example.dropped.to.as_ref() == Some(to)
        });
        all.extend(matching.map(|example| (&core.gateway, example)));
    }
    all.sort_by_key(|(_, example)| std::cmp::Reverse(example.at));
    all.truncate(EXAMPLES_MAX);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_short() {
        for (count, text) in [
            (0, "0"),
            (999, "999"),
            (1_000, "1k"),
            (1_250, "1.2k"),
            (35_999, "35k"),
            (4_100_000, "4.1M"),
        ] {
            assert_eq!(short(count), text);
        }
    }
}
