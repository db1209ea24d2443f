//! The widths of the table's columns.

use std::collections::{BTreeMap, BTreeSet};

use super::lines::{self, pad, pad_left, width_of};
use super::{Form, Rows, WIDTH};
use crate::replies::grouping::{Blind, Groups, common_domain};
use crate::report::render::Style;

/// The space between two columns.
pub(super) const GAP: &str = "  ";
/// The name of the column or list entry for nodes whose region no reply and no gateway has shown.
pub(super) const UNKNOWN_REGION: &str = "unknown";
/// The text in the cell of a value that is printed below its row.
pub(super) const BELOW: &str = "(below)";

const NODES: &str = "NODES";
const WHICH: &str = "WHICH";
/// The heading of the first column if no value has one.
const RESULT: &str = "RESULT";

/// The width that values leave for the names. Only the columns of regions may take it.
const NAMES_WIDTH_MIN: usize = 18;
/// The width of the longest label of a row without values.
const LABEL_WIDTH: usize = 22;
/// The width that the message of a failure leaves for the other columns, if it widens the first one.
const BESIDE_MESSAGE_WIDTH: usize = 48;
/// The width to which the names of outputs are cut. Nodes may choose them.
const HEADING_CHARACTERS_MAX: usize = 30;

/// The way in which a table shows regions.
#[derive(Debug)]
pub(super) enum Regions<'g> {
    /// The fleet has no gateways.
    None,
    /// Each region has a column of this width.
    Columns(Vec<(Option<&'g str>, usize)>),
    /// The regions are too many for columns, so each row lists its own.
    Lists,
}

/// An output by which the replies are grouped.
#[derive(Debug)]
pub(super) struct Column {
    pub(super) name: String,
    /// `None` if all its values are printed below their rows.
    pub(super) width: Option<usize>,
    /// True if its values are the client's own words, which need no quotes.
    is_own: bool,
}

#[derive(Debug)]
pub(super) struct Layout<'g> {
    pub(super) width: usize,
    pub(super) columns: Vec<Column>,
    /// The width of all cells with values together, which the label of another row spans.
    pub(super) label_width: usize,
    /// The width up to which labels may grow.
    label_width_max: usize,
    pub(super) count_width: usize,
    pub(super) regions: Regions<'g>,
    /// The regions in which no number is known to be 0.
    pub(super) unreached: BTreeSet<&'g str>,
    /// The position at which the names begin.
    pub(super) names_start: usize,
    /// The end of all names, which is printed only once.
    pub(super) domain: &'g str,
    /// The width of the longest name without that domain, followed by the number of further ones.
    name_width: usize,
    pub(super) style: Style,
}

impl<'g> Layout<'g> {
    pub(super) fn new(groups: &'g Groups<'g>, rows: &Rows<'_>, width: usize, form: Form) -> Self {
        let mut totals = BTreeMap::new();
        groups.members().for_each(|members| members.count_by_region(&mut totals));
        let all = totals.values().copied().fold(0, u64::saturating_add);
        let count_width = NODES.len().max(digits(all));
        for region in groups.blind.values().flatten() {
            totals.entry(Some(*region)).or_default();
        }
        let free = width.saturating_sub(count_width + GAP.len());
        // Names are as easy to read below their row, but the numbers of regions are not.
        let regions = Regions::new(&totals, free.saturating_sub(LABEL_WIDTH), form);
        let room = (free - regions.width()).saturating_sub(NAMES_WIDTH_MIN + GAP.len());
        let room = room.max(LABEL_WIDTH);
        let columns = columns(groups, rows, room);
        let cells = width_together(columns.iter().filter_map(|column| column.width));
        let message_width = room.min(width.max(WIDTH) - BESIDE_MESSAGE_WIDTH);
        let labels = rows.all().filter_map(|row| row.label_width(message_width));
        let label_width = labels.chain([cells, RESULT.len()]).max().unwrap_or(0);
        let is_unreached = |reason: &Blind| matches!(reason, Blind::Away | Blind::Unreached);
        let unreached = groups.blind.iter().filter(|(reason, _)| is_unreached(reason));
        let names = groups.members().flat_map(|members| &members.nodes).map(|node| node.name);
        let longest = names.clone().map(str::len).max().unwrap_or(0);
        let domain = if names.clone().nth(1).is_some() { common_domain(names) } else { "" };
        Self {
            width,
            columns,
            label_width,
            label_width_max: room,
            count_width,
            names_start: label_width + count_width + regions.width() + 2 * GAP.len(),
            regions,
            unreached: unreached.flat_map(|(_, regions)| regions).copied().collect(),
            domain,
            name_width: longest - domain.len() + " ".len() + lines::more(all).len(),
            style: form.style,
        }
    }

    /// Makes room for the labels of rows that sum up others: for `(1234 other values)`, and as far as
    /// possible for one of the `wanted` width.
    pub(super) fn widen_labels(&mut self, wanted: usize) {
        let more = wanted.clamp(LABEL_WIDTH, self.label_width_max).saturating_sub(self.label_width);
        self.label_width += more;
        self.names_start += more;
    }

    /// Returns the width of the column with the names.
    pub(super) fn names_width(&self) -> usize {
        self.width.saturating_sub(self.names_start)
    }

    /// Returns true if the column with the names may be too narrow for the first name of a row.
    pub(super) fn has_narrow_names(&self) -> bool {
        self.names_width() < self.name_width
    }

    /// Returns the text for a value in a column, unless it is printed below its row.
    pub(super) fn cell(&self, index: usize, value: &str) -> Option<String> {
        let Column { width, is_own, .. } = self.columns.get(index)?;
        let cell = if *is_own { lines::cell } else { lines::value_cell };
        let cell = cell(value, width.unwrap_or(0))?;
        Some(if cell.is_empty() { "-".to_owned() } else { cell })
    }

    pub(super) fn header(&self) -> String {
        let headings = self.columns.iter();
        let headings: Vec<_> = headings
            .filter_map(|column| Some(pad(&column.name.to_uppercase(), column.width?)))
            .collect();
        let label = if headings.is_empty() { RESULT.to_owned() } else { headings.join(GAP) };
        let mut cells = vec![pad(&label, self.label_width), pad_left(NODES, self.count_width)];
        if let Regions::Columns(regions) = &self.regions {
            let name =
                |(region, width): &(Option<&str>, usize)| pad_left(&region_name(*region), *width);
            cells.extend(regions.iter().map(name));
        }
        let short = || (WHICH.len() <= self.names_width()).then(|| WHICH.to_owned());
        cells.extend(self.names_heading().or_else(short));
        self.style.bright(&cells.join(GAP))
    }

    /// Returns the heading that names the common domain, if there is one and it fits.
    pub(super) fn names_heading(&self) -> Option<String> {
        let heading = format!("{WHICH} ({})", self.domain);
        (!self.domain.is_empty() && width_of(&heading) <= self.names_width()).then_some(heading)
    }
}

impl<'g> Regions<'g> {
    fn new(totals: &BTreeMap<Option<&'g str>, u64>, room: usize, form: Form) -> Self {
        if !form.has_regions {
            return Self::None;
        }
        let width = |(region, total): (&Option<&'g str>, &u64)| {
            (*region, width_of(&region_name(*region)).max(digits(*total)))
        };
        let mut columns: Vec<_> = totals.iter().map(width).collect();
        columns.sort_by_key(|(region, _)| region.is_none());
        Some(Self::Columns(columns))
            .filter(|columns| columns.width() <= room)
            .unwrap_or(Self::Lists)
    }

    /// Returns the width of the regions' columns, with the space before each.
    fn width(&self) -> usize {
        match self {
            Self::Columns(columns) => columns.iter().map(|(_, width)| GAP.len() + width).sum(),
            Self::None | Self::Lists => 0,
        }
    }
}

pub(super) fn region_name(region: Option<&str>) -> String {
    lines::one_line(region.unwrap_or(UNKNOWN_REGION))
}

/// Returns the columns for the values. While they need more than `room`, the widest one gets narrower,
/// and its longest values move below their rows.
fn columns(groups: &Groups<'_>, rows: &Rows<'_>, room: usize) -> Vec<Column> {
    let names = groups.columns.iter();
    let names: Vec<_> = names
        .map(|name| crate::text::cut(&lines::one_line(name), HEADING_CHARACTERS_MAX))
        .collect();
    let possible = |(index, name): (usize, &String)| {
        let values = rows.values.iter().map(|row| row.value(index));
        possible_widths(values, width_of(&name.to_uppercase()), room)
    };
    let mut widths: Vec<_> = names.iter().enumerate().map(possible).collect();
    while width_together(widths.iter().filter_map(|widths| widths.last().copied())) > room {
        widths.iter_mut().max_by_key(|widths| widths.last().copied()).and_then(BTreeSet::pop_last);
    }
    let column = |(index, (name, widths)): (usize, (String, BTreeSet<usize>))| Column {
        name,
        width: widths.last().copied(),
        is_own: groups.result_column == Some(index),
    };
    names.into_iter().zip(widths).enumerate().map(column).collect()
}

/// Returns the widths up to `room` with which a column would show another of its values.
fn possible_widths<'v>(
    values: impl Iterator<Item = &'v str>,
    heading: usize,
    room: usize,
) -> BTreeSet<usize> {
    let mut widths = BTreeSet::new();
    let mut has_long_value = false;
    for value in values.filter(|value| !value.is_empty()) {
        match lines::value_cell(value, room) {
            Some(cell) => drop(widths.insert(width_of(&cell))),
            None => has_long_value = true,
        }
    }
    if widths.is_empty() && !has_long_value {
        widths.insert(1);
    }
    let widest = widths.last().copied();
    let with_margins = widths.into_iter().map(|width| {
        let has_values_below = has_long_value || Some(width) != widest;
        width.max(heading).max(if has_values_below { BELOW.len() } else { 0 })
    });
    with_margins.filter(|width| *width <= room).collect()
}

fn width_together(widths: impl Iterator<Item = usize>) -> usize {
    widths.map(|width| width + GAP.len()).sum::<usize>().saturating_sub(GAP.len())
}

fn digits(number: u64) -> usize {
    number.to_string().len()
}
