//! The picture of one request: a row for each region that took part, on a common time scale.

use std::{collections::BTreeMap, time::Duration};

use antiphon_core::RegionId;
use maud::{Html, html};

use crate::{
    console::page::mark,
    drawing::Mark,
    output::{human, summary::Detail},
    resource::{
        Total,
        drops::meaning,
        requests::{Merged, Outcome, Problem, RegionOutcome},
    },
};

/// Width of the time scale, in units of the drawing.
const WIDTH: f64 = 1000.0;
/// Width of the narrowest bar, so that it stays visible.
const BAR_MIN: f64 = 6.0;

/// The times when a region's gateways first and last handled the request.
type Seen = (Duration, Duration);

pub(super) fn picture(request: &Merged, outcome: &Outcome, detail: Detail) -> Html {
    let seen = seen(request);
    let first = seen.values().map(|(first, _)| *first).min().unwrap_or_default();
    let last = seen.values().map(|(_, last)| *last).max().unwrap_or_default();
    let since = |at: Duration| at.saturating_sub(first);
    let whole = since(last).max(Duration::from_millis(1));
    let x = |at: Duration| since(at).as_secs_f64() / whole.as_secs_f64() * (WIDTH - BAR_MIN);
    let slowest = seen.iter().max_by_key(|(_, (_, last))| *last).map(|(region, _)| *region);
    let (listed, others): (Vec<_>, Vec<_>) = outcome.regions.iter().partition(|(region, part)| {
        let stands_out = part.has_client || !part.problems.is_empty() || slowest == Some(*region);
        detail == Detail::Whole || stands_out
    });
    let answers = others.iter().filter_map(|(_, part)| part.answers).total();
    html! {
        div class="way" role="group" aria-label="Regions that handled the request" {
            div class="lane axis" aria-hidden="true" { span {} div { span { "0" } span { (human::round_trip(whole)) } } }
            @for (region, part) in listed {
                @let seen = seen.get(region);
                div class="lane" {
                    b { (region) }
                    svg viewBox={ "0 0 " (WIDTH) " 16" } preserveAspectRatio="none" aria-hidden="true" {
                        rect class="rail" x="0" y="7" width=(WIDTH) height="2" {}
                        @if let Some((begin, end)) = seen {
                            rect class=(if part.problems.is_empty() { "bar" } else { "bar problem" }) x=(format!("{:.0}", x(*begin))) y="2"
                                width=(format!("{:.0}", (x(*end) - x(*begin)).max(BAR_MIN))) height="12" {}
                        }
                    }
                    div class="words" {
                        (words(part))
                        @if let Some((begin, end)) = seen {
                            small { " · " (human::round_trip(since(*begin))) " to " (human::round_trip(since(*end))) }
                        }
                        @for problem in &part.problems { (explained(problem)) }
                    }
                }
            }
        }
        @if !others.is_empty() {
            p class="none" { (human::count(others.len() as u64, "other region")) " without a problem: " (human::count(answers, "answer")) }
        }
        @for problem in outcome.refused.iter().chain(&outcome.unanswered) { (explained(problem)) }
    }
}

fn seen(request: &Merged) -> BTreeMap<&RegionId, Seen> {
    let mut seen: BTreeMap<&RegionId, Seen> = BTreeMap::new();
    for part in &request.parts {
        let (first, last) = (part.record.first, part.record.last);
        let known = seen.entry(&part.region).or_insert((first, last));
        *known = (known.0.min(first), known.1.max(last));
    }
    seen
}

fn words(part: &RegionOutcome) -> String {
    let answers = part.answers.map(|count| human::count(count, "answer"));
    human::list(part.words().into_iter().chain(answers))
}

/// Returns a problem with the meaning of its reason.
fn explained(problem: &Problem) -> Html {
    html! {
        div class="problem" {
            (mark(Mark::Problem)) (problem)
            @if let Some(reason) = problem.reason { ": " (meaning(reason)) }
        }
    }
}
