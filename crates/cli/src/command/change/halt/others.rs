//! Names the other halts of a subject that a new halt or lift has ended, or has left in force.

use std::time::Duration;

use antiphon_admin::orders::name_halt;
use antiphon_core::{ORDER_LASTS_MAX, Order, OrderGiven, OrderTerms, OrderView, ReplacedHalt};

use crate::{
    output::CommandLine,
    resource::halts::{lifted, with_subject},
};

/// Returns the lines for the operator whose command `given` has led to the order `ours`.
pub(super) fn notes(given: &OrderGiven, ours: &OrderView, known: &[OrderView]) -> Vec<String> {
    if !given.stop.is_halt() {
        return Vec::new();
    }
    let is_other = |view: &&OrderView| {
        view.holds && view.order.stop == given.stop && view.region != ours.region
    };
    let others: Vec<_> =
        known.iter().filter(is_other).map(|view| name_halt(&view.region, &view.order)).collect();
    let mut lines = Vec::new();
    if !given.is_stop {
        let mut ended = lifted::among(known);
        ended.retain(|lifted| lifted.halt.stop == given.stop && lifted.lift == ours.id());
        lines.extend(
            ended.iter().map(|lifted| format!("lifted {}", name_halt(lifted.region, lifted.halt))),
        );
        lines.extend(others.iter().map(|halt| format!("still in force: {halt}")));
        return lines;
    }
    if given.terms == OrderTerms::NoShorten {
        lines.push(format!("in force: {}", name_halt(&ours.region, &ours.order)));
    } else {
        let shortened = ours.replaced.iter().filter(|old| old.order.until > ours.order.until);
        lines.extend(shortened.flat_map(|old| shortening(old, ours)));
    }
    lines.extend(others.iter().map(|halt| format!("also in force: {halt}")));
    if !others.is_empty() {
        let resume = with_subject(CommandLine::new("antiphon resume --own"), &given.stop);
        lines.push(format!("to lift only the halt of this region: {resume}"));
    }
    lines
}

/// Returns the warning that the halt `ours` has replaced a longer one.
fn shortening(old: &ReplacedHalt, ours: &OrderView) -> Vec<String> {
    let mut lines =
        vec![format!("this shortens {} (warning)", name_halt(&ours.region, &old.order))];
    let command = restoring(&old.order, ours.order.made);
    match old.lifted_by.as_ref().map(|lift| &lift.id.region) {
        // A gateway does not know the policies of other regions, so it cannot name those that differ.
        Some(region) => lines.extend([
            format!(
                "region {region} had lifted it, but it still applied in any region that does not \
                 accept that lift"
            ),
            format!("to restore it, also where it was lifted: {command}"),
        ]),
        None => lines.push(format!("to restore it: {command}")),
    }
    lines.push("with --no-shorten, a halt never replaces a longer one".to_owned());
    lines
}

/// Returns the command that gives a halt again, at the time `now`.
fn restoring(halt: &Order, now: Duration) -> CommandLine {
    let command = if halt.is_forever() {
        CommandLine::new("antiphon halt --forever")
    } else {
        let left = halt.until.saturating_sub(now).min(ORDER_LASTS_MAX);
        let minutes = left.as_secs().div_ceil(60).max(1);
        CommandLine::new("antiphon halt").option("--for", format!("{minutes}m"))
    };
    let command = with_subject(command, &halt.stop);
    if halt.reason.is_empty() { command } else { command.option("--reason", &halt.reason) }
}
