//! Formats grouped replies as a table, with the number of nodes in each region.

mod excerpt;
mod layout;
mod lines;
mod pattern;
mod row;
mod sum_label;
mod summary;

use self::layout::Layout;
use self::lines::{INDENT, Text};
use self::pattern::Patterns;
use self::row::{Detail, Label, Row};
use self::summary::{Planned, SummedUp, sum_up};
use super::Style;
use crate::grouping::{Blind, Groups, Members, Status};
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
/// The last note of a table that leaves something out. It does not advise to repeat the command, which
/// may have changed the nodes.
const SHORTENED: &str = "Shortened to fit the screen. In a pipe, --group prints the whole table";

/// The amounts of detail for a terminal, from the most to the least.
const DETAILS: [Detail; 5] = [
    Detail { name_lines: 6, value_lines: 20 },
    Detail { name_lines: 3, value_lines: 8 },
    Detail { name_lines: 2, value_lines: 4 },
    Detail { name_lines: 1, value_lines: 2 },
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

/// Formats the table.
pub(crate) fn groups_text(groups: &Groups<'_>, form: Form) -> String {
    let width = form.space.map_or(WIDTH, |space| space.columns.max(WIDTH_MIN));
    let mut rows = Rows::of(groups, form);
    let mut layout = Layout::new(groups, &rows, width, form);
    let shortened = form.space.map(|space| shorten(groups, &mut rows, &mut layout, space.lines));
    let Text { lines: shortened, is_cut } = shortened.unwrap_or_default();
    let whole = rows.all().filter(|_| form.space.is_none()).flat_map(|row| row.lines(&layout));
    let mut notes = notes(groups, &layout);
    notes.extend(is_cut.then(|| note_on_cut(width)).into_iter().flatten());
    let lines = [layout.header()].into_iter().chain(shortened).chain(whole).chain(notes);
    lines.map(|line| line + "\n").collect()
}

/// Returns the lines of the rows for a table of `lines_max` lines. First shortens names and values, and
/// then sums up rows.
fn shorten(
    groups: &Groups<'_>,
    rows: &mut Rows<'_>,
    layout: &mut Layout<'_>,
    lines_max: usize,
) -> Text {
    let patterns = Patterns::learn(groups, layout, &mut rows.values);
    let rows = &*rows;
    let height = |layout: &Layout<'_>| lines_max.saturating_sub(1 + notes(groups, layout).len());
    let (first_height, note) = (height(layout), note_on_cut(layout.width).len());
    let fits = |text: &Text, height| text.lines.len() + usize::from(text.is_cut) * note <= height;
    if rows.all().nth(first_height).is_none() {
        let all: Vec<_> = rows.all().collect();
        let mut drafts = drafts(&all, layout, &patterns, &DETAILS);
        if let Some(text) = drafts.find(|text| fits(text, first_height)) {
            return text;
        }
    }
    let odd_nodes = patterns.totals(&rows.values, layout.width);
    let reserved = note + usize::from(odd_nodes.is_some());
    let mut summed_up = sum_up(rows, layout, first_height.saturating_sub(reserved));
    // Wider labels may have moved the common domain from its heading into a note.
    let height = height(layout);
    if height < first_height {
        summed_up = sum_up(rows, layout, height.saturating_sub(reserved));
    }
    let SummedUp { rows: planned, totals } = summed_up;
    let rows: Vec<_> = planned.iter().map(Planned::row).collect();
    let totals: Vec<_> = totals.into_iter().chain(odd_nodes).collect();
    let height = height.saturating_sub(totals.len());
    let fitting = drafts(&rows, layout, &patterns, &DETAILS).find(|text| fits(text, height));
    let bare = || drafts(&rows, layout, &patterns, &[Detail::BARE]).next();
    let mut lines = fitting.or_else(bare).unwrap_or_default().lines;
    lines.extend(totals);
    Text { lines, is_cut: true }
}

/// Returns the lines of the rows with each amount of detail.
fn drafts<'a>(
    rows: &'a [&Row<'_>],
    layout: &'a Layout<'_>,
    patterns: &Patterns<'_>,
    details: &'a [Detail],
) -> impl Iterator<Item = Text> {
    let long_values = rows.iter().map(|row| row.start(layout, Detail::BARE).long_values);
    let excerpts = excerpt::compare(long_values.collect(), patterns, layout.width);
    details.iter().map(move |detail| {
        let mut text = Text::default();
        for (row, excerpts) in rows.iter().zip(&excerpts) {
            text.append(row.start(layout, *detail).text);
            for excerpt in excerpts {
                text.append(excerpt.text(layout.width, detail.value_lines));
            }
        }
        text
    })
}

fn note_on_cut(width: usize) -> Vec<String> {
    let mut note = Vec::new();
    lines::wrap(SHORTENED, width, &mut note);
    note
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
}

#[cfg(test)]
mod tests;
