//! Names the halts that a new halt or lift has ended, and those that a new halt has left in force.

use std::time::Duration;

use antiphon_admin::orders::name_halt;
use antiphon_core::{ORDER_LASTS_MAX, Order, OrderGiven, OrderTerms, OrderView, ReplacedHalt};

use crate::{
    output::CommandLine,
    resource::halts::{lifted, with_subject},
};

const SHARED: &str = "a region has only one halt of these requests, so antiphon resume here also \
                      ends the earlier one (warning)";

/// Returns the lines for the operator whose command `given` has led to the order `ours`.
pub(super) fn notes(given: &OrderGiven, ours: &OrderView, known: &[OrderView]) -> Vec<String> {
    if !given.stop.is_halt() {
        return Vec::new();
    }
    if !given.is_stop {
        let mut ended = lifted::among(known);
        ended.retain(|lifted| lifted.halt.stop == given.stop && lifted.lift == ours.id());
        let names = ended.iter().map(|lifted| name_halt(lifted.region, lifted.halt));
        return names.map(|halt| format!("lifted {halt}")).collect();
    }
    let mut lines = Vec::new();
    if given.terms == OrderTerms::NoShorten {
        lines.push(format!("in force: {}", name_halt(&ours.region, &ours.order)));
        let lasts = ours.order.until.saturating_sub(ours.order.made);
        let has_kept_earlier = ours.order.reason != given.reason;
        let replaced = ours.replaced.iter().find(|old| old.order.reason != given.reason);
        if !has_kept_earlier && let Some(old) = replaced {
            lines.push(format!("this replaces {}", name_halt(&ours.region, &old.order)));
        }
        if given.lasts.is_some_and(|given| lasts > given) || has_kept_earlier || replaced.is_some()
        {
            lines.push(SHARED.to_owned());
        }
    } else {
        for old in &ours.replaced {
            if old.order.until > ours.order.until {
                lines.extend(shortening(old, ours));
            } else if old.order.reason != ours.order.reason {
                lines.push(format!("this replaces {}", name_halt(&ours.region, &old.order)));
                lines.push(SHARED.to_owned());
            }
        }
    }
    let others = known
        .iter()
        .filter(|view| view.holds && view.order.stop == given.stop && view.region != ours.region);
    lines.extend(
        others.map(|view| format!("also in force: {}", name_halt(&view.region, &view.order))),
    );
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
    lines
}

/// Returns the command that gives a halt again, at the time `now`.
fn restoring(halt: &Order, now: Duration) -> CommandLine {
    let command = if halt.is_forever() {
        CommandLine::new("antiphon halt")
    } else {
        let left = halt.until.saturating_sub(now).min(ORDER_LASTS_MAX);
        let minutes = left.as_secs().div_ceil(60).max(1);
        CommandLine::new("antiphon halt").option("--for", format!("{minutes}m"))
    };
    let command = with_subject(command, &halt.stop);
    if halt.reason.is_empty() { command } else { command.option("--reason", &halt.reason) }
}
