//! Formats grouped replies as a table, with the number of nodes in each region.

mod layout;
mod lines;
mod row;

use std::collections::HashSet;

use antiphon_output::human;

use self::layout::Layout;
use self::row::{Detail, Label, Row};
use super::Style;
use crate::grouping::{Blind, Groups, Members, Status};
use crate::text::some_nodes;

/// The width of the table, unless the terminal is narrower.
const WIDTH: usize = 80;
/// The width below which the table does not shrink.
const WIDTH_MIN: usize = 50;
/// The number of nodes that the note about repeated replies names.
const REPEATED_NAMED: usize = 3;

/// The amounts of detail for a terminal, from the most to the least.
const DETAILS: [Detail; 4] = [
    Detail { name_lines: 6, value_lines: 20 },
    Detail { name_lines: 3, value_lines: 8 },
    Detail { name_lines: 2, value_lines: 4 },
    Detail::LEAST,
];

/// The form in which a table is printed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Form {
    /// The space at a terminal. Without it, the table has all rows and names.
    pub(crate) space: Option<Space>,
    /// False if the fleet has no gateways, so that there are no regions to show.
    pub(crate) has_regions: bool,
    /// False if failed nodes are only counted, because they are named on another stream.
    pub(crate) names_failures: bool,
    pub(crate) style: Style,
}

/// The part of a terminal that a table may fill.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub(crate) columns: usize,
    pub(crate) lines: usize,
}

/// The rows of a table. Only those with values or with messages can be too many for a screen.
struct Rows<'g> {
    values: Vec<Row<'g>>,
    /// The rows that only count nodes, which come before the failures.
    counted: Vec<Row<'g>>,
    failures: Vec<Row<'g>>,
    gaps: Vec<Row<'g>>,
}

/// Formats the table. At a terminal, it first shortens names and values, and then sums up the last rows.
pub(crate) fn groups_text(groups: &Groups<'_>, form: Form) -> String {
    let width = form.space.map_or(WIDTH, |space| space.columns.clamp(WIDTH_MIN, WIDTH));
    let rows = Rows::of(groups, form);
    let mut layout = Layout::new(groups, &rows, width, form);
    let height = |space: Space, layout: &Layout<'_>| {
        space.lines.saturating_sub(1 + notes(groups, layout).len())
    };
    let fitted = form.space.map(|space| {
        rows.fitted(&layout, height(space, &layout)).unwrap_or_else(|| {
            layout.widen_labels();
            rows.summed_up(&layout, height(space, &layout))
        })
    });
    let whole = rows.all().filter(|_| form.space.is_none());
    let whole = whole.flat_map(|row| row.lines(&layout, Detail::ALL));
    let body = fitted.into_iter().flatten().chain(whole);
    let lines = [layout.header()].into_iter().chain(body).chain(notes(groups, &layout));
    lines.map(|line| line + "\n").collect()
}

/// Returns the lines that follow the rows.
fn notes(groups: &Groups<'_>, layout: &Layout<'_>) -> Vec<String> {
    let mut notes = Vec::new();
    if !layout.domain.is_empty() && layout.names_heading().is_none() {
        lines::wrap(&format!("All names end in {}", layout.domain), layout.width, &mut notes);
    }
    let is_empty = |index: usize| {
        groups
            .values
            .iter()
            .all(|(values, _)| values.get(index).is_none_or(|value| value.is_empty()))
    };
    for (index, column) in layout.columns.iter().enumerate() {
        if !groups.values.is_empty() && is_empty(index) {
            lines::wrap(
                &format!("No reply has a value for {}", column.name),
                layout.width,
                &mut notes,
            );
        }
    }
    if !groups.repeated.is_empty() {
        let nodes = some_nodes(groups.repeated.iter().copied(), REPEATED_NAMED);
        let note = format!("Replied more than once, and counted once: {nodes}");
        lines::wrap(&note, layout.width, &mut notes);
    }
    notes
}

impl<'g> Rows<'g> {
    fn of(groups: &'g Groups<'g>, form: Form) -> Self {
        let values = groups.values.iter();
        let values = values.map(|(values, members)| Row::new(Label::Values(values), members));
        let mut rows = Self {
            values: values.collect(),
            counted: Vec::new(),
            failures: Vec::new(),
            gaps: Vec::new(),
        };
        let mut unnamed_failures = Members::default();
        for (status, members) in &groups.others {
            let counted = |text: &'static str| Row::new(Label::Count(text), members);
            let gap =
                |text: &'static str, message| Row::new(Label::Gap(text.into(), message), members);
            match *status {
                Status::NotSelected => rows.counted.push(counted("not selected")),
                Status::NotComparable => rows.counted.push(counted("not a number")),
                Status::DoneEarlier => rows.counted.push(counted("done in earlier runs")),
                Status::LeftOut => rows.counted.push(counted("left out")),
                Status::NotAsked => rows.counted.push(counted("not asked yet")),
                Status::Failed(_) if !form.names_failures => unnamed_failures.extend(members),
                Status::Failed(message) => rows.failures.push(gap("failed", message)),
                Status::FailedEarlier(message) => {
                    rows.failures.push(gap("failed earlier", message))
                }
                Status::NotRun(reason) => rows.failures.push(gap("not run", reason)),
                Status::Unknown(reason) => rows.failures.push(gap("unknown", reason)),
                Status::Unreported(reason) => rows.failures.push(gap("state not reported", reason)),
                Status::Running => rows.gaps.push(gap("still running", "")),
                Status::Unexpected => rows.gaps.push(gap("unexpected reply", "")),
                Status::Namesake => rows.gaps.push(gap("no result (same name)", "")),
                Status::Silent => rows.gaps.push(gap("silent (no reply)", "")),
                Status::Missed => rows.gaps.push(gap("missed (offline)", "")),
                Status::MaybeMissed => rows.gaps.push(gap("missed (may not match)", "")),
            }
        }
        rows.failures.sort_by_key(|row| std::cmp::Reverse(row.members.count()));
        if unnamed_failures.count() > 0 {
            rows.counted.push(Row::owning(Label::Count("failed"), unnamed_failures));
        }
        for (reason, regions) in &groups.blind {
            let text = match reason {
                Blind::Uncertain => "perhaps missed",
                Blind::Away => "site is away",
                Blind::Unreached => "region not reached",
            };
            rows.gaps.push(Row::owning(Label::Blind(text, regions), Members::default()));
        }
        // "All others" would include the nodes of a row that has no names.
        let all: u64 = groups.values.iter().map(|(_, members)| members.count()).sum();
        if let Some(first) = rows.values.first_mut().filter(|_| rows.counted.is_empty()) {
            let is_alone =
                groups.values.len() + groups.others.len() == 1 && groups.blind.is_empty();
            let name = if is_alone { "all" } else { "all others" };
            first.stand_in = (first.members.count() * 2 > all).then_some(name);
        }
        rows
    }

    fn all(&self) -> impl Iterator<Item = &Row<'g>> {
        [&self.values, &self.counted, &self.failures, &self.gaps].into_iter().flatten()
    }

    /// Returns the lines of all rows, with as much detail as `height` lines allow, if they fit at all.
    fn fitted(&self, layout: &Layout<'_>, height: usize) -> Option<Vec<String>> {
        DETAILS.into_iter().find_map(|detail| {
            let lines = self.all().flat_map(|row| row.lines(layout, detail));
            Some(lines.take(height + 1).collect::<Vec<_>>()).filter(|lines| lines.len() <= height)
        })
    }

    /// Returns the lines of the first values and failures, each followed by one row for the rest.
    fn summed_up(&self, layout: &Layout<'_>, height: usize) -> Vec<String> {
        let least = |rows: &[Row<'_>]| -> Vec<String> {
            rows.iter().flat_map(|row| row.lines(layout, Detail::LEAST)).collect()
        };
        let (counted, gaps) = (least(&self.counted), least(&self.gaps));
        let height = height.saturating_sub(counted.len() + gaps.len());
        // Each value of the first column comes first once, so that many outputs of a command do not push
        // out the node with another exit code.
        let mut seen = HashSet::new();
        let (firsts, further): (Vec<_>, Vec<_>) =
            self.values.iter().partition(|row| seen.insert(row.first_value()));
        let values = [firsts, further].concat();
        let values = |height| first_rows(&values, Rest::Values, layout, height);
        // Failures may take half of the space, and more if the values leave it.
        let for_failures = height.saturating_sub(values(height / 2).len());
        let failures =
            first_rows(&Vec::from_iter(&self.failures), Rest::Failures, layout, for_failures);
        [values(height.saturating_sub(failures.len())), counted, failures, gaps].concat()
    }
}

/// The kind of rows that one row sums up.
#[derive(Clone, Copy)]
enum Rest {
    Values,
    Failures,
}

/// Returns the lines of as many rows as fit, and of one row with all further nodes.
fn first_rows(rows: &[&Row<'_>], rest: Rest, layout: &Layout<'_>, height: usize) -> Vec<String> {
    let mut shown: Vec<Vec<String>> = Vec::new();
    let used = |shown: &[Vec<String>]| shown.iter().map(Vec::len).sum::<usize>();
    for row in rows {
        if used(&shown) > height {
            break;
        }
        shown.push(row.lines(layout, Detail::LEAST));
    }
    if used(&shown) <= height || rows.len() == 1 {
        return shown.concat();
    }
    // A table without any value would be useless, even on a tiny screen.
    let shown_min = match rest {
        Rest::Values => 1,
        Rest::Failures => 0,
    };
    loop {
        shown.truncate(shown.len().saturating_sub(1).max(shown_min));
        let hidden = rows.get(shown.len()..).unwrap_or_default();
        let mut members = Members::default();
        hidden.iter().for_each(|row| members.extend(&row.members));
        let count = |noun| human::count(hidden.len() as u64, noun);
        let label = match rest {
            Rest::Values => format!("({})", count("other value")),
            Rest::Failures => format!("failed ({})", count("reason")),
        };
        let last = Row::owning(Label::Gap(label.into(), ""), members).lines(layout, Detail::LEAST);
        if used(&shown) + last.len() <= height || shown.len() == shown_min {
            return [shown.concat(), last].concat();
        }
    }
}

#[cfg(test)]
mod tests;
