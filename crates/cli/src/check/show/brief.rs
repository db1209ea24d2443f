//! The results for a large fabric, on one screen.

use std::collections::BTreeMap;

use super::{Checked, cell, columns, next_of, state_of};
use crate::{
    check::{Answer, Finding, State},
    output::{
        human, render,
        screen::Screen,
        summary::shorten_lists,
        table::{Cell, Table},
    },
};

/// The lines of a small terminal, without that of the prompt.
const LINES_MAX: usize = 23;
/// The most findings of one check that are listed. Of more, the first is shown as an example.
const FINDINGS_MAX: usize = 10;

/// The amount that is shown of each check that found a fault.
#[derive(Clone, Copy, Debug)]
struct Share {
    findings: usize,
    /// The lines after which a row is cut off.
    lines: usize,
    has_advice: bool,
}

/// The shares that are tried, from the largest to the smallest.
const SHARES: [Share; 6] = [
    Share { findings: FINDINGS_MAX, lines: 4, has_advice: true },
    Share { findings: 3, lines: 3, has_advice: true },
    Share { findings: FINDINGS_MAX, lines: 2, has_advice: false },
    Share { findings: 3, lines: 2, has_advice: false },
    Share { findings: 1, lines: 2, has_advice: false },
    Share { findings: 1, lines: 1, has_advice: false },
];

/// Returns as much of each fault as fits, and the number of the other checks. Every check that
/// found a fault has a line, even if the screen is then too small.
pub(super) fn table(checked: &Checked, screen: Screen) -> String {
    let faults = checked.faults();
    let mut text = String::new();
    for share in SHARES {
        let mut table = Table::new(columns()).cut_after(share.lines);
        table.rows = faults.iter().flat_map(|answer| rows(answer, share)).collect();
        text = with_totals(checked, table, screen);
        if text.lines().count() <= LINES_MAX {
            break;
        }
    }
    text
}

/// Draws a table of faults, with one row for all checks without a result, and the summary.
pub(super) fn with_totals(checked: &Checked, mut table: Table, screen: Screen) -> String {
    table.rows.extend(unknown(checked));
    let drawn = render::table(&table, screen);
    format!("{drawn}\n{}-o wide lists everything, --explain CODE has advice\n", checked.summary())
}

fn rows(answer: &Answer, share: Share) -> Vec<Vec<Cell>> {
    let all = &answer.outcome.findings;
    let listed = if all.len() > FINDINGS_MAX { 1 } else { share.findings };
    let row = |(index, finding): (usize, &Finding)| -> Vec<Cell> {
        // The number comes first, because the end of the row may be cut off.
        let number = (all.len() > listed).then(|| format!("({} of {}) ", index + 1, all.len()));
        let text = number.unwrap_or_default() + &shorten_lists(&finding.text);
        vec![answer.check.code.into(), cell(state_of(finding.severity)), text.into()]
    };
    let advice = all.first().filter(|_| share.has_advice).map(|first| next_of(answer, first));
    let advice = advice.map(|next| vec!["".into(), "".into(), format!("-> {next}").into()]);
    all.iter().take(listed).enumerate().map(row).chain(advice).collect()
}

/// Returns one row for all checks that could not look at everything, with the most frequent reason.
fn unknown(checked: &Checked) -> Option<Vec<Cell>> {
    let mut reasons: BTreeMap<&str, u64> = BTreeMap::new();
    let unknown = checked.answers.iter().filter(|answer| answer.outcome.findings.is_empty());
    for reason in unknown.filter_map(|answer| answer.outcome.gap()) {
        *reasons.entry(reason).or_default() += 1;
    }
    let (reason, most) = reasons.iter().max_by_key(|(_, checks)| **checks)?;
    let all: u64 = reasons.values().sum();
    let text =
        if *most == all { (*reason).to_owned() } else { format!("{most} of them: {reason}") };
    Some(vec![human::count(all, "check").into(), cell(State::Unknown), text.into()])
}
