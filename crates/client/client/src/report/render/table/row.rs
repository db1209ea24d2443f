//! The lines of one row: its cells, the names of its nodes, and the values that fit in no cell.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use super::excerpt::LongValue;
use super::layout::{BELOW, GAP, Layout, Regions, region_name};
use super::lines::{self, Filled, INDENT, Text, fill, pad, pad_left, width_of};
use super::pattern::Oddity;
use super::shape::wording_of_column;
use super::sum_label::{Kind, Summary};
use crate::replies::grouping::{Members, Ranges, Word};

/// The number of lines up to which names stay in their column. More get the whole width.
const NAME_CELL_LINES_MAX: usize = 3;
/// The label of successful replies that have no value to show.
const OK: &str = "ok";
const NAMED_BELOW: &str = "named below";
/// The label of nodes that have failed in this run.
pub(super) const FAILED: &str = "failed";
/// The name of the only value of a failure.
pub(super) const MESSAGE: &str = "message";

/// The maximum number of lines for the parts of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Detail {
    pub(super) name_lines: usize,
    pub(super) value_lines: usize,
}

impl Detail {
    pub(super) const ALL: Self = Self { name_lines: usize::MAX, value_lines: usize::MAX };
    pub(super) const LEAST: Self = Self { name_lines: 1, value_lines: 1 };
    /// No lines for names and regions below the row.
    pub(super) const BARE: Self = Self { name_lines: 0, value_lines: 1 };
}

/// The beginning of a row.
#[derive(Clone, Copy)]
pub(super) enum Label<'g> {
    /// The value for each column.
    Values(&'g [Cow<'g, str>]),
    /// Nodes that are only counted.
    Count(&'static str),
    /// Nodes without values, with a message that may be empty.
    Gap(&'static str, &'g str),
    /// Regions whose nodes cannot be counted.
    Blind(&'static str, &'g BTreeSet<&'g str>),
    /// The nodes of other rows.
    Sum(Summary<'g>),
}

/// A row without the values that are printed below it.
pub(super) struct Start<'a> {
    pub(super) text: Text,
    pub(super) long_values: Vec<LongValue<'a>>,
}

pub(super) struct Row<'g> {
    label: Label<'g>,
    pub(super) members: Cow<'g, Members<'g>>,
    /// The text that replaces a long list of names at a terminal, such as "all others".
    pub(super) stand_in: Option<&'static str>,
    /// True if the lines after the table name its nodes.
    pub(super) are_names_elsewhere: bool,
    /// The rarest way in which its long values differ from those of most nodes. Only set at a terminal.
    pub(super) oddity: Option<Oddity>,
    /// Its values without their names, times and numbers. Empty unless rows were merged by their shapes.
    pub(super) wording: &'g str,
    /// The lines that each of its long values keeps, if this is the commonest failure at a terminal.
    pub(super) pinned_lines: Option<usize>,
    /// Folded only once, although a row may be tried with several amounts of detail.
    ranges: OnceCell<Ranges<'g>>,
}

/// The names of a row's nodes, in their column or below the cells.
#[derive(Default)]
struct Names {
    in_column: Vec<String>,
    below: Vec<String>,
    is_cut: bool,
}

impl<'g> Row<'g> {
    pub(super) fn new(label: Label<'g>, members: &'g Members<'g>) -> Self {
        Self { members: Cow::Borrowed(members), ..Self::owning(label, Members::default()) }
    }

    pub(super) fn owning(label: Label<'g>, members: Members<'g>) -> Self {
        Self {
            label,
            members: Cow::Owned(members),
            stand_in: None,
            are_names_elsewhere: false,
            oddity: None,
            wording: "",
            pinned_lines: None,
            ranges: OnceCell::new(),
        }
    }

    /// Returns this row for another choice of rows.
    pub(super) fn borrowed(&self) -> Row<'_> {
        let Self { oddity, are_names_elsewhere, .. } = *self;
        Row { oddity, are_names_elsewhere, ..Row::new(self.label, &self.members) }
    }

    /// Returns a row of the same kind with other values, or another message.
    pub(super) fn with_values(self, values: &'g [Cow<'g, str>], members: &'g Members<'g>) -> Self {
        let label = match self.label {
            Label::Values(_) => Label::Values(values),
            Label::Gap(text, _) => Label::Gap(text, values.first().map_or("", |value| value)),
            Label::Count(_) | Label::Blind(..) | Label::Sum(_) => self.label,
        };
        Self::new(label, members)
    }

    /// Returns the value in a column. A message counts as the value in all of them.
    pub(super) fn value(&self, column: usize) -> &'g str {
        match self.label {
            Label::Values(values) => values.get(column).map_or("", |value| value),
            Label::Gap(_, message) => message,
            Label::Count(_) | Label::Blind(..) | Label::Sum(_) => "",
        }
    }

    /// Returns true if its nodes have reported a failure, in this run or an earlier one.
    pub(super) fn has_failed(&self) -> bool {
        matches!(self.label, Label::Gap(text, _) if text.starts_with(FAILED))
    }

    /// Returns the maximum number of lines for each of its long values.
    pub(super) fn value_lines(&self, detail: Detail) -> usize {
        detail.value_lines.max(self.pinned_lines.unwrap_or(0))
    }

    /// Returns the width of a label that spans the columns of the values. It includes a message that fits
    /// into `room`.
    pub(super) fn label_width(&self, room: usize) -> Option<usize> {
        match &self.label {
            Label::Values(_) | Label::Sum(_) => None,
            Label::Count(text) | Label::Blind(text, _) => Some(text.len()),
            Label::Gap(text, message) => {
                Some(with_message(text, message, room).map_or(text.len(), |(it, _)| width_of(&it)))
            }
        }
    }

    pub(super) fn kind(&self) -> Kind<'g> {
        match &self.label {
            Label::Values(values) => Kind::Value(values.first().map_or("", |value| value)),
            Label::Gap(text, _) | Label::Count(text) | Label::Blind(text, _) => Kind::Failure(text),
            Label::Sum(summary) => summary.kind,
        }
    }

    /// Returns all lines of the row, without leaving anything out.
    pub(super) fn lines(&self, layout: &Layout<'_>) -> Vec<String> {
        let Start { mut text, long_values } = self.start(layout, Detail::ALL);
        text.lines.extend(long_values.into_iter().flat_map(|value| value.lines(layout.width)));
        text.lines
    }

    pub(super) fn start<'a>(&'a self, layout: &'a Layout<'_>, detail: Detail) -> Start<'a> {
        let mut below = Start { text: Text::default(), long_values: Vec::new() };
        let label = self.label(layout, &mut below);
        let mut by_region = BTreeMap::new();
        self.members.count_by_region(&mut by_region);
        let names = self.names(layout, detail);
        let mut in_column = names.in_column.into_iter();
        let mut cells = vec![label];
        cells.extend(self.numbers(&by_region, layout));
        cells.extend(in_column.next());
        let mut lines = vec![cells.join(GAP)];
        lines.extend(in_column.map(|line| " ".repeat(layout.names_start) + &line));
        lines.extend(names.below.into_iter().map(|line| format!("{INDENT}{line}")));
        let mut text = Text { lines, is_cut: names.is_cut };
        if matches!(layout.regions, Regions::Lists) {
            text.append(region_list(&by_region, layout, detail));
        }
        text.append(below.text);
        Start { text, ..below }
    }

    /// Returns the cells before the numbers. Adds what does not fit to `below`.
    fn label<'a>(&'a self, layout: &'a Layout<'_>, below: &mut Start<'a>) -> String {
        let width = layout.label_width;
        match &self.label {
            Label::Values(values) => {
                let mut cells = Vec::new();
                for (index, (column, text)) in layout.columns.iter().zip(*values).enumerate() {
                    let cell = layout.cell(index, text);
                    if cell.is_none() {
                        let wording = wording_of_column(self.wording, index);
                        below.long_values.push(LongValue {
                            name: Some(&column.name),
                            text,
                            wording,
                        });
                    }
                    cells.extend(column.width.map(|it| pad(cell.as_deref().unwrap_or(BELOW), it)));
                }
                pad(&if cells.is_empty() { OK.to_owned() } else { cells.join(GAP) }, width)
            }
            Label::Sum(summary) => summary.fitted_label(layout, below),
            Label::Count(text) => pad(text, width),
            Label::Gap(text, message) => {
                let (text, name, rest) = match with_message(text, message, width) {
                    Some((text, rest)) => (text, None, rest),
                    None => ((*text).to_owned(), Some(MESSAGE), *message),
                };
                let value = LongValue { name, text: rest, wording: "" };
                below.long_values.extend((!rest.is_empty()).then_some(value));
                layout.style.yellow(&pad(&text, width))
            }
            Label::Blind(text, _) => layout.style.yellow(&pad(text, width)),
        }
    }

    /// Returns the cells with the number of all nodes, and of those in each region.
    fn numbers(&self, by_region: &BTreeMap<Option<&str>, u64>, layout: &Layout<'_>) -> Vec<String> {
        let blind = if let Label::Blind(_, regions) = self.label { Some(regions) } else { None };
        let all = if blind.is_some() { "?".to_owned() } else { self.members.count().to_string() };
        let mut cells = vec![pad_left(&all, layout.count_width)];
        let Regions::Columns(regions) = &layout.regions else { return cells };
        // A job does not store the regions of the nodes that are done, so any region may have some.
        let is_unplaced = matches!(self.label, Label::Count(_)) && by_region.contains_key(&None);
        for (region, width) in regions {
            let is_unknown = match (blind, region) {
                _ if is_unplaced => true,
                // Without a region, the row is about all of them.
                (Some(blind), _) if blind.is_empty() => true,
                (_, Some(region)) => blind.unwrap_or(&layout.unreached).contains(region),
                (_, None) => false,
            };
            let none = if is_unknown { "?" } else { "-" };
            let count = by_region.get(region).map_or_else(|| none.to_owned(), u64::to_string);
            cells.push(pad_left(&count, *width));
        }
        cells
    }

    fn names(&self, layout: &Layout<'_>, detail: Detail) -> Names {
        if self.are_names_elsewhere {
            let text = (NAMED_BELOW.len() <= layout.names_width()).then(|| NAMED_BELOW.to_owned());
            return Names { in_column: Vec::from_iter(text), ..Names::default() };
        }
        let (total, names): (u64, Vec<&str>) = match &self.label {
            Label::Count(_) => return Names::default(),
            Label::Blind(_, regions) => (regions.len() as u64, regions.iter().copied().collect()),
            Label::Values(_) | Label::Gap(..) | Label::Sum(_) if self.ranges.get().is_some() => {
                (self.members.count(), Vec::new())
            }
            Label::Values(_) | Label::Gap(..) | Label::Sum(_) => {
                let short = |name: &'g str| name.strip_suffix(layout.domain).unwrap_or(name);
                (
                    self.members.count(),
                    self.members.nodes.iter().map(|node| short(node.name)).collect(),
                )
            }
        };
        let ranges = self.ranges.get_or_init(|| Ranges::of(names.into_iter()));
        let within = |width: usize, lines_max: usize| -> Filled {
            let whole = fill(ranges.words(width), total, width, lines_max);
            if whole.omitted == 0 {
                return whole;
            }
            // A range must leave room for the number of omitted names.
            let room = width.saturating_sub(lines::more(total).len() + 1);
            fill(ranges.words(room), total, width, lines_max)
        };
        let width = layout.names_width();
        let in_column = within(width, detail.name_lines.clamp(1, NAME_CELL_LINES_MAX));
        let unnamed = total - self.named(total);
        let is_whole = in_column.omitted == unnamed;
        let fits = in_column.fits(width);
        let stand_in = self.stand_in.filter(|_| detail != Detail::ALL);
        let stand_in = stand_in.filter(|_| !is_whole || !fits || in_column.lines.len() > 1);
        if let Some(text) = stand_in.filter(|text| text.len() <= width) {
            return Names { in_column: vec![text.to_owned()], ..Names::default() };
        }
        if fits && (is_whole || detail.name_lines <= 1) {
            return Names { in_column: in_column.lines, below: Vec::new(), is_cut: !is_whole };
        }
        if detail.name_lines == 0 {
            return Names { is_cut: true, ..Names::default() };
        }
        let below = within(layout.width - INDENT.len(), (detail.name_lines - 1).max(1));
        let is_cut = below.omitted > unnamed;
        match stand_in.filter(|_| is_cut || below.lines.len() > 1) {
            Some(text) => Names { below: vec![text.to_owned()], ..Names::default() },
            None => Names { in_column: Vec::new(), below: below.lines, is_cut },
        }
    }

    /// Returns how many of the row's `total` nodes or regions have a name.
    fn named(&self, total: u64) -> u64 {
        if self.members.unnamed.is_empty() { total } else { self.members.nodes.len() as u64 }
    }
}

/// Returns a label followed by the first line of its message, if that fits, and the other lines.
fn with_message<'m>(label: &str, message: &'m str, width: usize) -> Option<(String, &'m str)> {
    let message = message.trim();
    let (first, rest) = message.split_once('\n').unwrap_or((message, ""));
    let first = lines::cell(first, width.checked_sub(label.len() + ": ".len())?)?;
    (!first.is_empty()).then(|| (format!("{label}: {first}"), rest))
}

/// Returns the lines that list a row's regions, beginning with those that have most of its nodes.
fn region_list(
    by_region: &BTreeMap<Option<&str>, u64>,
    layout: &Layout<'_>,
    detail: Detail,
) -> Text {
    const LEAD: &str = "regions: ";
    if detail.name_lines == 0 {
        return Text { lines: Vec::new(), is_cut: !by_region.is_empty() };
    }
    let mut regions: Vec<_> = by_region.iter().collect();
    regions.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    let words = regions.iter().map(|(region, count)| Word {
        text: format!("{} ({count})", region_name(**region)),
        count: 1,
    });
    let width = layout.width - INDENT.len() - LEAD.len();
    let filled = fill(words, regions.len() as u64, width, detail.name_lines);
    let line = |(index, line): (usize, String)| {
        format!("{INDENT}{}{line}", pad(if index == 0 { LEAD } else { "" }, LEAD.len()))
    };
    let is_cut = filled.omitted > 0;
    Text { lines: filled.lines.into_iter().enumerate().map(line).collect(), is_cut }
}
