//! Chooses the rows to sum up if a screen has no room for all.
//!
//! The first column usually answers the user's question, and the others add detail: 18 nodes are
//! `disabled`, with 15 different messages. So rows with the same first value form a *family*, and so do
//! failures with the same label. Every family gets a row, such as `disabled (15 messages)`, before any gets a
//! second one. Only if even that is too much do families share the row `(12 other values)`.
//!
//! Among rows and among families, the most frequent and the rarest take turns. The former show what is
//! normal, and the latter are what the user is looking for. But rows with an [`Oddity`] come right after
//! the first normal one, because sizes mean nothing if each node has its own row. The commonest failure is
//! *pinned*: it keeps its row before anything else gets a line.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use super::Rows;
use super::layout::{Layout, Regions};
use super::lines::width_of;
use super::pattern::Oddity;
use super::row::{Detail, Label, Row};
use super::sum_label::{Kind, Summary};
use crate::replies::grouping::Members;

/// The rows of a table that is summed up.
pub(super) struct SummedUp<'r, 'g> {
    pub(super) rows: Vec<Planned<'r, 'g>>,
    /// The line with the numbers of nodes in the families that have several rows.
    pub(super) totals: Option<String>,
}

pub(super) enum Planned<'r, 'g> {
    Kept(&'r Row<'g>),
    Sum(Box<Row<'g>>),
}

struct Family<'r, 'g> {
    kind: Kind<'g>,
    /// The most frequent comes first.
    rows: Vec<&'r Row<'g>>,
    nodes: u64,
    /// The indexes of the rows that are not summed up.
    kept: Vec<usize>,
}

/// The way in which the heights of rows are measured.
#[derive(Clone, Copy)]
struct Measure<'l> {
    layout: &'l Layout<'l>,
    detail: Detail,
}

/// Returns rows that count all nodes within `height` lines, unless the screen is tiny. Widens the layout's
/// first column for their labels.
pub(super) fn sum_up<'r, 'g>(
    rows: &'r Rows<'g>,
    layout: &mut Layout<'_>,
    height: usize,
) -> SummedUp<'r, 'g> {
    let (mut values, mut failures) = (families(&rows.values), families(&rows.failures));
    let likely = values.iter().take(height).chain(&failures).filter(|it| it.rows.len() > 1);
    let widths = likely.map(|family| width_of(&family.rest(family.rows.len()).label(layout)));
    layout.widen_labels(widths.max().unwrap_or(0));
    let layout = &*layout;
    let fixed = |measure: Measure<'_>| -> usize {
        let rows = rows.counted.iter().chain(&rows.gaps).map(|row| measure.row(row));
        rows.chain(failures.iter().map(|family| family.least_height(measure))).sum()
    };
    let spare_lines = |measure: Measure<'_>| {
        let free = height.checked_sub(fixed(measure))?;
        values.iter().try_fold(free, |free, family| free.checked_sub(family.least_height(measure)))
    };
    let [least, bare] = [Detail::LEAST, Detail::BARE].map(|detail| Measure { layout, detail });
    let fitting = [least, bare].into_iter().find_map(|it| Some((it, spare_lines(it)?)));
    let mut others = None;
    let (measure, mut free) = fitting.unwrap_or_else(|| {
        let free = height.saturating_sub(fixed(bare));
        others = merge_families(&mut values, bare, free);
        (bare, 0)
    });
    let has_several = values.len() + failures.len() > 1;
    let may_split = values.iter().chain(&failures).any(|family| family.rows.len() > 1);
    let has_totals = has_several && may_split && free > 0;
    free -= usize::from(has_totals);
    let mut all: Vec<_> = values.iter_mut().chain(&mut failures).collect();
    all.sort_by_key(|family| family.nodes);
    keep_rows(&mut all, measure, free);
    let totals = totals(&all, layout).filter(|_| has_totals);

    let mut planned: Vec<_> = values.iter().flat_map(Family::planned).collect();
    planned.extend(others.map(|row| Planned::Sum(Box::new(row))));
    planned.extend(rows.counted.iter().map(Planned::Kept));
    planned.extend(failures.iter().flat_map(Family::planned));
    planned.extend(rows.gaps.iter().map(Planned::Kept));
    SummedUp { rows: planned, totals }
}

/// Returns the families of these rows, beginning with the largest.
fn families<'r, 'g>(rows: &'r [Row<'g>]) -> Vec<Family<'r, 'g>> {
    let mut families = Vec::new();
    let mut positions = HashMap::new();
    for row in rows {
        let kind = row.kind();
        let position = *positions.entry(kind).or_insert(families.len());
        if position == families.len() {
            families.push(Family { kind, rows: Vec::new(), nodes: 0, kept: Vec::new() });
        }
        let family = families.get_mut(position).expect("each kind has a family");
        family.kept.extend(row.pinned_lines.map(|_| family.rows.len()));
        family.rows.push(row);
        family.nodes = family.nodes.saturating_add(row.members.count());
    }
    families.sort_by_key(|family| Reverse(family.nodes));
    families
}

/// Keeps the families that fit into `height` lines beside one row for all others, and returns that row.
fn merge_families<'g>(
    families: &mut Vec<Family<'_, 'g>>,
    measure: Measure<'_>,
    height: usize,
) -> Option<Row<'g>> {
    let mut free = height.saturating_sub(1);
    let mut kept = HashSet::new();
    let pinned = families.iter().enumerate().filter(|(_, family)| !family.kept.is_empty());
    let others = by_interest(families, |family| family.nodes, Family::oddity);
    for (index, family) in pinned.chain(others.filter(|(_, family)| family.kept.is_empty())) {
        let needed = family.least_height(measure);
        // A table without any value would be useless, even on a tiny screen.
        if needed > free && !kept.is_empty() {
            break;
        }
        free = free.saturating_sub(needed);
        kept.insert(index);
    }
    let count = families.len() - kept.len();
    let mut members = Members::default();
    for (index, family) in std::mem::take(families).into_iter().enumerate() {
        if kept.contains(&index) {
            families.push(family);
        } else {
            family.rows.iter().for_each(|row| members.extend(&row.members));
        }
    }
    families.sort_by_key(|family| family.oddity().is_some());
    let summary = Summary { kind: Kind::AnyValue, rows: count, is_rest: false };
    (count > 0).then(|| Row::owning(Label::Sum(summary), members))
}

/// Lets the families take turns in keeping one more row, while `free` lines remain.
fn keep_rows(families: &mut [&mut Family<'_, '_>], measure: Measure<'_>, mut free: usize) {
    // The lines of such a row are counted already.
    for family in families.iter_mut().filter(|family| family.is_one_short_row(measure)) {
        family.kept.push(0);
    }
    // Each row takes a line, and the last one may take the place of the sum.
    let rows_max = free + 2;
    let turns = families.iter().map(|family| {
        let order = by_interest(&family.rows, |row| row.members.count(), |row| row.oddity);
        let order = order.map(|(index, _)| index).filter(|index| !family.kept.contains(index));
        family.kept.iter().copied().chain(order).take(rows_max).collect::<Vec<_>>()
    });
    let turns: Vec<_> = turns.collect();
    let mut has_grown = true;
    while std::mem::take(&mut has_grown) {
        for (family, order) in families.iter_mut().zip(&turns) {
            let kept = family.kept.len();
            let Some(&next) = order.get(kept) else { continue };
            let row = family.rows.get(next).map_or(0, |row| measure.row(row));
            let available = free + family.sum_height(kept, measure);
            if let Some(left) = available.checked_sub(row + family.sum_height(kept + 1, measure)) {
                free = left;
                family.kept.push(next);
                has_grown = true;
            }
        }
    }
}

/// Returns items that are sorted by falling size in the order in which they get a place on the screen.
fn by_interest<T>(
    items: &[T],
    size: impl Fn(&T) -> u64,
    oddity: impl Fn(&T) -> Option<Oddity>,
) -> impl Iterator<Item = (usize, &T)> {
    // Each oddity gets one place before any gets a second.
    let mut turns = HashMap::<_, usize>::new();
    let mut odd = Vec::new();
    for (index, item) in items.iter().enumerate() {
        if let Some(oddity) = oddity(item) {
            let turn = turns.entry(oddity).or_default();
            *turn += 1;
            odd.push((*turn, oddity, index));
        }
    }
    odd.sort_unstable();
    let normal = items.iter().position(|item| oddity(item).is_none());
    let odd = odd.into_iter().map(|(_, _, index)| index);
    let mut seen = HashSet::new();
    let order = normal.into_iter().chain(odd).chain(from_both_ends(items, size));
    order
        .filter(move |index| seen.insert(*index))
        .filter_map(|index| Some((index, items.get(index)?)))
}

/// Returns the indexes of items that are sorted by falling size in the order largest, smallest, second
/// largest, and so on. Each appears twice.
fn from_both_ends<T>(items: &[T], size: impl Fn(&T) -> u64) -> impl Iterator<Item = usize> {
    // Items of one size keep their order, so that equally rare rows are not taken from two ends.
    let mut end = items.len();
    let smallest = std::iter::from_fn(move || {
        let (rest, _) = items.split_at(end);
        let least = size(rest.last()?);
        let start = rest.partition_point(|item| size(item) > least);
        Some(start..std::mem::replace(&mut end, start))
    });
    (0..items.len()).zip(smallest.flatten()).flat_map(<[usize; 2]>::from)
}

/// Returns the line that spares the reader from adding up the rows of a family.
fn totals(families: &[&mut Family<'_, '_>], layout: &Layout<'_>) -> Option<String> {
    const LEAD: &str = "Nodes in total:";
    let split = families.iter().filter(|family| family.rows.len() > 1 && !family.kept.is_empty());
    let mut line = LEAD.to_owned();
    for family in split {
        let nodes = family.nodes;
        let total = match (family.kind, layout.columns.first()) {
            (Kind::Failure(label), _) => format!("{nodes} {label}"),
            (Kind::Value(value), Some(column)) => match layout.cell(0, value) {
                Some(cell) => format!("{nodes} with {} {cell}", column.name),
                None => continue,
            },
            (Kind::Value(_), None) | (Kind::AnyValue, _) => continue,
        };
        let longer = format!("{line}{} {total}", if line == LEAD { "" } else { "," });
        if width_of(&longer) <= layout.width {
            line = longer;
        }
    }
    (line != LEAD).then_some(line)
}

impl<'r, 'g> Family<'r, 'g> {
    /// Returns the oddity of a family that has only odd rows.
    fn oddity(&self) -> Option<Oddity> {
        self.rows.iter().map(|row| row.oddity).min().flatten()
    }

    /// Returns the number of lines that the family needs at least, while it keeps only a pinned row.
    fn least_height(&self, measure: Measure<'_>) -> usize {
        if let Some(pinned) = self.kept.first().and_then(|index| self.rows.get(*index)) {
            return measure.row(pinned) + self.sum_height(1, measure);
        }
        match self.rows.as_slice() {
            [only] => measure.row(only).min(self.sum_height(0, measure)),
            _ => self.sum_height(0, measure),
        }
    }

    /// Returns true if the family has one row that is not kept yet, and that a sum would not make shorter.
    fn is_one_short_row(&self, measure: Measure<'_>) -> bool {
        self.kept.is_empty()
            && matches!(self.rows.as_slice(), [only] if measure.row(only) <= self.sum_height(0, measure))
    }

    /// Returns the number of lines of the row that sums up all but `kept` rows.
    fn sum_height(&self, kept: usize, measure: Measure<'_>) -> usize {
        self.summary(kept).map_or(0, |summary| measure.sum(summary))
    }

    fn summary(&self, kept: usize) -> Option<Summary<'g>> {
        let rows = self.rows.len() - kept;
        (rows > 0).then(|| Summary { is_rest: kept > 0, ..self.rest(rows) })
    }

    fn rest(&self, rows: usize) -> Summary<'g> {
        Summary { kind: self.kind, rows, is_rest: true }
    }

    /// Returns the rows that are kept, in their order, and the sum of the others.
    fn planned(&self) -> Vec<Planned<'r, 'g>> {
        let mut planned = Vec::new();
        let mut members = Members::default();
        for (index, row) in self.rows.iter().enumerate() {
            if self.kept.contains(&index) {
                planned.push(Planned::Kept(row));
            } else {
                members.extend(&row.members);
            }
        }
        // Long values are compared with the first one on the screen, so that one must be normal.
        planned.sort_by_key(|planned| planned.row().oddity.is_some());
        let sum = self.summary(self.kept.len()).map(|it| Row::owning(Label::Sum(it), members));
        planned.extend(sum.map(|row| Planned::Sum(Box::new(row))));
        planned
    }
}

impl Measure<'_> {
    fn row(self, row: &Row<'_>) -> usize {
        let start = row.start(self.layout, self.detail);
        let lines_max = row.value_lines(self.detail);
        let values =
            start.long_values.iter().map(|value| value.height(self.layout.width, lines_max));
        start.text.lines.len() + values.sum::<usize>()
    }

    /// Returns the height of a sum without collecting its nodes, of which there may be very many.
    fn sum(self, summary: Summary<'_>) -> usize {
        let without_nodes = self.row(&Row::owning(Label::Sum(summary), Members::default()));
        if self.detail == Detail::BARE {
            return without_nodes;
        }
        let has_region_list = matches!(self.layout.regions, Regions::Lists);
        without_nodes + usize::from(has_region_list) + usize::from(self.layout.has_narrow_names())
    }
}

impl<'g> Planned<'_, 'g> {
    pub(super) fn row(&self) -> &Row<'g> {
        match self {
            Self::Kept(row) => row,
            Self::Sum(row) => row,
        }
    }
}
