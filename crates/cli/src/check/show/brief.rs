//! The results for a large fabric, on one screen.

use antiphon_admin::Severity;

use super::{Checked, cell, columns, next_of, state_of};
use crate::{
    check::Answer,
    output::{
        render,
        screen::Screen,
        summary::{names, shorten_lists},
        table::{Cell, Table},
    },
};

/// The lines of a small terminal, without that of the prompt.
const LINES_MAX: usize = 23;
/// The most findings of one check.
const FINDINGS_MAX: usize = 10;
/// The findings that are shown as examples of a check with more than that.
const EXAMPLES: usize = 2;
/// The most lines of one finding.
const FINDING_LINES_MAX: usize = 3;

/// The amount that is shown of each check that found a fault.
#[derive(Clone, Copy, Debug)]
enum Share {
    /// This number of findings, and the advice.
    Findings(usize),
    /// The first finding, cut to this number of lines.
    Lines(usize),
}

/// Returns as much of each fault as fits, and the number of the other checks. Every check that
/// found a fault has a line, even if the screen is then too small.
pub(super) fn table(checked: &Checked, screen: Screen) -> String {
    let faults = checked.faults();
    let unknown = checked.answers.iter().filter(|answer| answer.outcome.gap().is_some());
    let unknown = names(unknown.map(|answer| answer.check.code));
    let unknown = unknown.map(|codes| format!("incomplete: {codes}\n")).unwrap_or_default();
    let end = format!("{unknown}{}-o wide lists everything\n", checked.summary());
    if faults.is_empty() {
        return end;
    }
    let draw = |share| {
        let lines = match share {
            Share::Findings(_) => FINDING_LINES_MAX,
            Share::Lines(lines) => lines,
        };
        let mut table = Table::new(columns()).cut_after(lines);
        table.rows = faults.iter().flat_map(|answer| rows(answer, share)).collect();
        format!("{}\n{end}", render::table(&table, screen))
    };
    let shares = (1..=FINDINGS_MAX).rev().map(Share::Findings).chain([Share::Lines(2)]);
    let fitting = shares.map(&draw).find(|text| text.lines().count() <= LINES_MAX);
    fitting.unwrap_or_else(|| draw(Share::Lines(1)))
}

fn rows(answer: &Answer, share: Share) -> Vec<Vec<Cell>> {
    let all = &answer.outcome.findings;
    let Some(first) = all.first() else { return Vec::new() };
    let row = |severity: Severity, text: &str| -> Vec<Cell> {
        vec![answer.check.code.into(), cell(state_of(severity)), shorten_lists(text).into()]
    };
    let Share::Findings(most) = share else {
        // The number comes first, because the end of the line may be cut off.
        let count = if all.len() > 1 { format!("(1 of {}) ", all.len()) } else { String::new() };
        return vec![row(first.severity, &format!("{count}{}", first.text))];
    };
    let note = |text: String| -> Vec<Cell> { vec!["".into(), "".into(), text.into()] };
    let listed = if all.len() > FINDINGS_MAX { most.min(EXAMPLES) } else { most };
    let mut rows: Vec<_> =
        all.iter().take(listed).map(|finding| row(finding.severity, &finding.text)).collect();
    if all.len() > listed {
        rows.push(note(format!("and {} more of this kind", all.len() - listed)));
    }
    rows.push(note(format!("-> {}", next_of(answer, first))));
    rows
}
