//! The result for a fabric without faults: that there are none, and what could not be checked.

use std::cmp::Reverse;

use super::Checked;
use crate::{
    check::{Answer, State, end_to_end, facts::Proof},
    output::{human, summary::shorten_lists, text::clean_line},
};

/// The words with which every format for people reports that no check has found a fault.
pub(super) const VERDICT: &str = "No problems found";
/// The most reasons that get a line, so that the screen has at most five.
const REASONS_MAX: usize = 3;

/// The checks that have no result for the same reason.
struct Gap<'a> {
    reason: &'a str,
    answers: Vec<&'a Answer>,
    /// True for the checks that need a ping, if none was sent.
    lacks_ping: bool,
}

/// Returns the verdict, a line for each of the main reasons why checks have no result, and the option
/// that shows the rest.
pub(super) fn screen(checked: &Checked) -> String {
    let gaps = gaps(checked);
    let count = |gaps: &[Gap<'_>]| gaps.iter().map(|gap| gap.answers.len() as u64).sum::<u64>();
    let mut text =
        format!("{VERDICT}: {} passed", human::count(checked.count(State::Good), "check"));
    if checked.accepted() > 0 {
        text += &format!(" (with {})", human::count(checked.accepted(), "accepted warning"));
    }
    if !gaps.is_empty() {
        text += &format!(", and {} could not be completed", count(&gaps));
    }
    text += ".\n";
    let (listed, others) = gaps.split_at(gaps.len().min(REASONS_MAX));
    text.extend(listed.iter().map(|gap| format!("  {}\n", clean_line(&line(gap)))));
    match count(others) {
        0 => text + "Add -o wide to see every check.\n",
        more => {
            text + &format!(
                "Add -o wide to see every check, including {more} more without a result.\n"
            )
        }
    }
}

/// Returns the gaps, beginning with the one that concerns the most checks.
fn gaps(checked: &Checked) -> Vec<Gap<'_>> {
    let has_pinged = checked.pairs.iter().any(|pair| match pair.proof {
        Proof::Ping { .. } | Proof::Silence { .. } => true,
        Proof::Probe { .. } | Proof::ProbeLost { .. } | Proof::Nothing { .. } => false,
    });
    let mut gaps: Vec<Gap<'_>> = Vec::new();
    for answer in &checked.answers {
        let Some(reason) = answer.outcome.gap() else { continue };
        let lacks_ping = !has_pinged && end_to_end::NEED_PINGS.contains(&answer.check.code);
        let is_same = |gap: &&mut Gap<'_>| gap.reason == reason || gap.lacks_ping && lacks_ping;
        match gaps.iter_mut().find(is_same) {
            Some(gap) => gap.answers.push(answer),
            None => gaps.push(Gap { reason, answers: vec![answer], lacks_ping }),
        }
    }
    gaps.sort_by_key(|gap| Reverse(gap.answers.len()));
    gaps
}

fn line(Gap { reason, answers, lacks_ping }: &Gap<'_>) -> String {
    let reason = shorten_lists(reason);
    match answers.as_slice() {
        [only] => format!("{} ({}): {reason}", only.check.code, only.check.title),
        many if *lacks_ping => {
            let why = reason
                .strip_prefix(end_to_end::NOT_PINGED)
                .map_or_else(|| format!(": {reason}"), str::to_owned);
            format!("Whether nodes reply was not tested ({} checks){why}", many.len())
        }
        many => format!("{} checks: {reason}", many.len()),
    }
}
