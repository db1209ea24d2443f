//! The timeline of a run, from the counts of each second.

use antiphon_sim::Second;

use super::picture::timeline::{Panel, Series, Span, Timeline};
use crate::simulation::Run;

/// The colour of requests.
const REQUESTS: usize = 0;
/// The colour of answers.
const ANSWERS: usize = 4;
/// The colours of the most frequent drop reasons, in this order. All others have the last one.
const REASONS: [usize; 6] = [1, 2, 3, 5, 6, 7];

/// Returns the timeline: the faults above charts of requests, answers, and drops by reason.
pub(super) fn timeline(run: &Run) -> Timeline {
    let outcome = &run.outcome;
    let faults = run.subject.scenario.faults();
    let seconds = shown(run);
    let spans = faults.into_iter().map(|(at, until, label)| Span {
        from: at.as_secs_f64(),
        to: until.map(|until| until.as_secs_f64()),
        label,
    });
    let series = |name: &str, colour, value: &dyn Fn(&Second) -> u64| Series {
        name: name.to_owned(),
        colour,
        values: seconds.iter().map(value).collect(),
    };
    let asked = Panel {
        title: "Requests".to_owned(),
        series: vec![series("made by clients", REQUESTS, &|second| second.requests)],
    };
    let delivered = Panel {
        title: "Answers".to_owned(),
        series: vec![series("that reached clients", ANSWERS, &|second| second.delivered)],
    };
    let mut panels = vec![asked, delivered];
    if !outcome.drops.is_empty() {
        panels.push(Panel { title: "Drops".to_owned(), series: drops(run, seconds) });
    }
    Timeline { seconds: seconds.len(), spans: spans.collect(), marks: marks(run), panels }
}

/// Returns the times of the violations, at most one for each second.
fn marks(run: &Run) -> Vec<f64> {
    let mut marks: Vec<f64> =
        run.outcome.violations.iter().map(|seen| seen.at.as_secs_f64()).collect();
    marks.dedup_by(|at, last| *at - *last < 1.0);
    marks
}

/// Returns the seconds of the scenario, and the later ones until the last answer or drop.
fn shown(run: &Run) -> &[Second] {
    let seconds = run.outcome.seconds.as_slice();
    let busy = |second: &Second| second.delivered > 0 || !second.drops.is_empty();
    let last = seconds.iter().rposition(busy).map_or(0, |last| last + 1);
    let whole = usize::try_from(run.subject.scenario.run_for.0.as_secs()).unwrap_or(usize::MAX);
    seconds.get(..last.max(whole).min(seconds.len())).unwrap_or_default()
}

/// Returns the drops of each reason, the most frequent one first.
fn drops(run: &Run, seconds: &[Second]) -> Vec<Series> {
    let mut reasons: Vec<(&'static str, u64)> =
        run.outcome.drops.iter().map(|(reason, count)| (*reason, *count)).collect();
    reasons.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let [.., last] = REASONS;
    let colours = REASONS.into_iter().chain(std::iter::repeat(last));
    let series = |((reason, _), colour): ((&'static str, u64), usize)| Series {
        name: reason.to_owned(),
        colour,
        values: seconds
            .iter()
            .map(|second| second.drops.get(reason).copied().unwrap_or(0))
            .collect(),
    };
    reasons.into_iter().zip(colours).map(series).collect()
}
