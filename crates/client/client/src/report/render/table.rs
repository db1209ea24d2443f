//! Formats grouped replies as a table, with the number of nodes in each region.

mod excerpt;
mod fit;
mod layout;
mod lines;
mod pattern;
mod row;
mod shape;
mod sum_label;
mod summary;

use self::fit::Screen;
use self::layout::Layout;
use self::lines::INDENT;
use self::row::{FAILED, Label, Row};
pub(crate) use self::shape::wording_of_message;
use super::Style;
use crate::replies::grouping::{Blind, Groups, Members, Status};
use crate::text::{cut, some_nodes};

/// The width of the table in a pipe.
const WIDTH: usize = 80;
/// The width below which the table does not shrink.
const WIDTH_MIN: usize = 50;
/// The number of nodes that the note about repeated replies names.
const REPEATED_NAMED: usize = 3;
/// The number of outputs that the note about `--group-by` names, and the length to which it cuts them.
const CHOICES_NAMED: usize = 16;
const CHOICE_CHARACTERS_MAX: usize = 30;
const FEW_ARE_EQUAL: &str =
    "Few replies are equal. To compare only some outputs, use --group-by with any of:";

/// The form in which a table is printed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Form {
    /// The space at a terminal. Without it, the table has all rows and names.
    pub(crate) space: Option<Space>,
    /// False if the fleet has no gateways, so that there are no regions to show.
    pub(crate) has_regions: bool,
    /// False if failed nodes are only counted, because they are named on another stream.
    pub(crate) names_failures: bool,
    /// False if missed nodes are only counted, because the lines after the table name them.
    pub(crate) names_missed: bool,
    /// True if the whole table is printed above a shortened one.
    pub(crate) follows_whole: bool,
    pub(crate) style: Style,
}

/// The part of a terminal that a table may fill.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub(crate) columns: usize,
    pub(crate) lines: usize,
}

/// A formatted table.
#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) text: String,
    /// True if it leaves something out to fit the screen.
    pub(crate) is_cut: bool,
}

/// The rows of a table. Only those with values or with messages can be too many for a screen.
struct Rows<'g> {
    values: Vec<Row<'g>>,
    /// The rows that only count nodes, which come before the failures.
    counted: Vec<Row<'g>>,
    failures: Vec<Row<'g>>,
    gaps: Vec<Row<'g>>,
}

impl Table {
    /// Formats the table.
    pub(crate) fn of(groups: &Groups<'_>, form: Form) -> Self {
        let rows = Rows::of(groups, form);
        if let Some(Space { columns, lines }) = form.space {
            return Screen { groups, form, width: columns.max(WIDTH_MIN), lines }.table(rows);
        }
        let layout = Layout::new(groups, &rows, WIDTH, form);
        let lines = rows.all().flat_map(|row| row.lines(&layout));
        Self::new(&layout, lines.chain(notes(groups, &layout)))
    }

    fn new(layout: &Layout<'_>, lines: impl IntoIterator<Item = String>) -> Self {
        let lines = [layout.header()].into_iter().chain(lines);
        Self { text: lines.map(|line| line + "\n").collect(), is_cut: false }
    }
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
    if !groups.choices.is_empty() {
        let names = groups.choices.iter().map(|name| cut(name, CHOICE_CHARACTERS_MAX));
        let names: Vec<_> = names.collect();
        let names = some_nodes(names.iter().map(String::as_str), CHOICES_NAMED);
        lines::wrap(FEW_ARE_EQUAL, layout.width, &mut notes);
        let mut list = Vec::new();
        lines::wrap(&names, layout.width - INDENT.len(), &mut list);
        notes.extend(list.iter().map(|line| format!("{INDENT}{line}")));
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
            let gap = |text: &'static str, message| Row::new(Label::Gap(text, message), members);
            let missed = |text| {
                let mut row = gap(text, "");
                row.are_names_elsewhere = !form.names_missed;
                row
            };
            match *status {
                Status::NotSelected => rows.counted.push(counted("not selected")),
                Status::NotComparable => rows.counted.push(counted("not a number")),
                Status::DoneEarlier => rows.counted.push(counted("done in earlier runs")),
                Status::LeftOut => rows.counted.push(counted("left out")),
                Status::NotAsked => rows.counted.push(counted("not asked yet")),
                Status::Failed(_) if !form.names_failures => unnamed_failures.extend(members),
                Status::Failed(message) => rows.failures.push(gap(FAILED, message)),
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
                Status::Missed => rows.gaps.push(missed("missed (offline)")),
                Status::MaybeMissed => rows.gaps.push(missed("missed (may not match)")),
            }
        }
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
        rows.arrange();
        rows
    }

    /// Puts the largest rows first, and gives the first one a stand-in if it has most nodes.
    fn arrange(&mut self) {
        for rows in [&mut self.values, &mut self.failures] {
            rows.sort_by_cached_key(|row| std::cmp::Reverse(row.members.count()));
        }
        let all: u64 = self.values.iter().map(|row| row.members.count()).sum();
        let name = if self.all().nth(1).is_none() { "all" } else { "all others" };
        // "All others" would include the nodes of a row that has no names.
        if let Some(first) = self.values.first_mut().filter(|_| self.counted.is_empty()) {
            first.stand_in = (first.members.count() * 2 > all).then_some(name);
        }
    }

    fn all(&self) -> impl Iterator<Item = &Row<'g>> {
        [&self.values, &self.counted, &self.failures, &self.gaps].into_iter().flatten()
    }
}

#[cfg(test)]
mod tests;
