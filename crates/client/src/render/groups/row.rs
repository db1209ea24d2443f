//! The lines of one row: its cells, the names of its nodes, and the values that fit in no cell.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use antiphon_output::human;

use super::layout::{BELOW, GAP, Layout, Regions, region_name};
use super::lines::{self, Filled, fill, pad, pad_left, width_of};
use crate::grouping::{Members, Ranges, Word};

/// The start of the lines below a row's cells.
const INDENT: &str = "    ";
/// The start of the further lines of a value. It keeps a node's text from passing for a row.
const QUOTE: &str = "    | ";
/// The number of lines up to which names stay in their column. More get the whole width.
const NAME_CELL_LINES_MAX: usize = 3;
/// The label of successful replies that have no value to show.
const OK: &str = "ok";

/// The maximum number of lines for the parts of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Detail {
    pub(super) name_lines: usize,
    pub(super) value_lines: usize,
}

impl Detail {
    pub(super) const ALL: Self = Self { name_lines: usize::MAX, value_lines: usize::MAX };
    pub(super) const LEAST: Self = Self { name_lines: 1, value_lines: 1 };
}

/// The beginning of a row.
pub(super) enum Label<'g> {
    /// The value for each column.
    Values(&'g [Cow<'g, str>]),
    /// Nodes that are only counted.
    Count(&'static str),
    /// Nodes without values, with a message that may be empty.
    Gap(Cow<'static, str>, &'g str),
    /// Regions whose nodes cannot be counted.
    Blind(&'static str, &'g BTreeSet<&'g str>),
}

pub(super) struct Row<'g> {
    label: Label<'g>,
    pub(super) members: Cow<'g, Members<'g>>,
    /// The text that replaces a long list of names at a terminal, such as "all others".
    pub(super) stand_in: Option<&'static str>,
    /// Folded only once, although a row may be tried with several amounts of detail.
    ranges: OnceCell<Ranges<'g>>,
}

/// The names of a row's nodes, in their column or below the cells.
#[derive(Default)]
struct Names {
    in_column: Vec<String>,
    below: Vec<String>,
}

impl<'g> Row<'g> {
    pub(super) fn new(label: Label<'g>, members: &'g Members<'g>) -> Self {
        Self { label, members: Cow::Borrowed(members), stand_in: None, ranges: OnceCell::new() }
    }

    pub(super) fn owning(label: Label<'g>, members: Members<'g>) -> Self {
        Self { label, members: Cow::Owned(members), stand_in: None, ranges: OnceCell::new() }
    }

    /// Returns the width of a label that spans the columns of the values. It includes a message that fits
    /// into `room`.
    pub(super) fn label_width(&self, room: usize) -> Option<usize> {
        match &self.label {
            Label::Values(_) => None,
            Label::Count(text) | Label::Blind(text, _) => Some(text.len()),
            Label::Gap(text, message) => {
                Some(with_message(text, message, room).map_or(text.len(), |text| width_of(&text)))
            }
        }
    }

    /// Returns the value in the first column, if the row has values.
    pub(super) fn first_value(&self) -> Option<&str> {
        let Label::Values(values) = self.label else { return None };
        values.first().map(|value| &**value)
    }

    pub(super) fn lines(&self, layout: &Layout<'_>, detail: Detail) -> Vec<String> {
        let mut long_values = Vec::new();
        let label = self.label(layout, &mut long_values);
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
        if matches!(layout.regions, Regions::Lists) {
            lines.extend(region_list(&by_region, layout, detail));
        }
        for (name, value) in long_values {
            lines.extend(long_value(name, value, layout.width, detail));
        }
        lines
    }

    /// Returns the cells before the numbers. Adds the values that do not fit to `long_values`, with their names.
    fn label<'l>(
        &self,
        layout: &'l Layout<'_>,
        long_values: &mut Vec<(&'l str, &'g str)>,
    ) -> String {
        let width = layout.label_width;
        match &self.label {
            Label::Values(values) => {
                let mut cells = Vec::new();
                for (column, value) in layout.columns.iter().zip(*values) {
                    let cell = lines::value_cell(value, column.width.unwrap_or(0));
                    if cell.is_none() {
                        long_values.push((&column.name, value));
                    }
                    let text = cell
                        .as_deref()
                        .map_or(BELOW, |text| if text.is_empty() { "-" } else { text });
                    cells.extend(column.width.map(|width| pad(text, width)));
                }
                pad(&if cells.is_empty() { OK.to_owned() } else { cells.join(GAP) }, width)
            }
            Label::Count(text) => pad(text, width),
            Label::Gap(text, message) => {
                let text = with_message(text, message, width).unwrap_or_else(|| {
                    long_values.extend((!message.is_empty()).then_some(("message", *message)));
                    text.clone().into_owned()
                });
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
        let (total, names): (u64, Vec<&str>) = match &self.label {
            Label::Count(_) => return Names::default(),
            Label::Blind(_, regions) => (regions.len() as u64, regions.iter().copied().collect()),
            Label::Values(_) | Label::Gap(..) if self.ranges.get().is_some() => {
                (self.members.count(), Vec::new())
            }
            Label::Values(_) | Label::Gap(..) => {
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
        let in_column = within(width, detail.name_lines.min(NAME_CELL_LINES_MAX));
        let is_whole = in_column.omitted == total - self.named(total);
        let stand_in = self.stand_in.filter(|_| detail != Detail::ALL);
        if let Some(text) = stand_in.filter(|_| !is_whole || in_column.lines.len() > 1) {
            return Names { in_column: vec![text.to_owned()], below: Vec::new() };
        }
        if in_column.fits(width) && (is_whole || detail.name_lines == 1) {
            return Names { in_column: in_column.lines, below: Vec::new() };
        }
        let below = within(layout.width - INDENT.len(), (detail.name_lines - 1).max(1));
        Names { in_column: Vec::new(), below: below.lines }
    }

    /// Returns how many of the row's `total` nodes or regions have a name.
    fn named(&self, total: u64) -> u64 {
        if self.members.unnamed.is_empty() { total } else { self.members.nodes.len() as u64 }
    }
}

/// Returns a label followed by its message, if that fits.
fn with_message(label: &str, message: &str, width: usize) -> Option<String> {
    let message = lines::cell(message, width.checked_sub(label.len() + ": ".len())?)?;
    (!message.is_empty()).then(|| format!("{label}: {message}"))
}

/// Returns the lines that list a row's regions, beginning with those that have most of its nodes.
fn region_list(
    by_region: &BTreeMap<Option<&str>, u64>,
    layout: &Layout<'_>,
    detail: Detail,
) -> Vec<String> {
    const LEAD: &str = "regions: ";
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
    filled.lines.into_iter().enumerate().map(line).collect()
}

/// Returns the lines of a value that is printed below its row.
fn long_value(name: &str, value: &str, width: usize, detail: Detail) -> Vec<String> {
    let lead = format!("{INDENT}{name}: ");
    if let Some(text) = lines::cell(value, width.saturating_sub(width_of(&lead))) {
        return vec![lead + &text];
    }
    let mut wrapped = Vec::new();
    value.trim_end().lines().for_each(|line| lines::wrap(line, width - QUOTE.len(), &mut wrapped));
    let omitted = wrapped.len().saturating_sub(detail.value_lines) as u64;
    wrapped.truncate(detail.value_lines);
    let mut lines = vec![match omitted {
        0 => lead.trim_end().to_owned(),
        _ => format!("{lead}({} not shown)", human::count(omitted, "more line")),
    }];
    lines.extend(wrapped.iter().map(|line| format!("{QUOTE}{line}").trim_end().to_owned()));
    lines
}
