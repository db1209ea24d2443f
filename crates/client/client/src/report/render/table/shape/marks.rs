//! Replaces the fields that differ within a row with marks, such as `<time>` or `<12..99>`.

use super::fields::{Field, FieldKind};
use super::quantity::magnitude;
use crate::report::render::table::lines::width_of;

/// A field of a row's first value that differs in its other values.
pub(super) struct Mark<'t> {
    pub(super) field: Field<'t>,
    /// The mark with the lowest and the highest value, if the values have an order.
    range: Option<String>,
}

impl<'t> Mark<'t> {
    /// Returns `None` if all values are the same.
    pub(super) fn of(field: Field<'t>, values: impl Iterator<Item = &'t str>) -> Option<Self> {
        let mut others = values.filter(|value| *value != field.text).peekable();
        others.peek()?;
        let has_order = !matches!(field.kind, FieldKind::Name | FieldKind::Id);
        Some(Self { field, range: has_order.then(|| range(field, others)).flatten() })
    }

    fn without_range(&self) -> &'static str {
        match self.field.kind {
            FieldKind::Name => "<node>",
            FieldKind::Number | FieldKind::Percentage => "<n>",
            FieldKind::Time => "<time>",
            FieldKind::Id => "<id>",
        }
    }

    fn end(&self) -> usize {
        self.field.start + self.field.text.len()
    }
}

fn range<'t>(field: Field<'t>, others: impl Iterator<Item = &'t str>) -> Option<String> {
    let Field { kind, text: first, .. } = field;
    // Without a unit, `15.10` may be a version, which comes after `15.9`.
    let is_plain = |text: &str| {
        kind == FieldKind::Percentage || !text.contains('.') || text.ends_with(char::is_alphabetic)
    };
    let magnitude = |text: &str| magnitude(text).filter(|_| is_plain(text));
    let mut lowest = (magnitude(first)?, first);
    let mut highest = lowest;
    for text in others {
        let value = magnitude(text)?;
        if value < lowest.0 {
            lowest = (value, text);
        } else if value >= highest.0 {
            highest = (value, text);
        }
    }
    Some(format!("<{}..{}>", lowest.1, highest.1))
}

/// Returns a value with its marks, which are in the order of their positions.
pub(super) fn insert(text: &str, marks: &[&Mark<'_>], width: usize) -> String {
    let (mut marked, mut start, mut marks) = (String::new(), 0, marks);
    for line in text.split_inclusive('\n') {
        let end = start + line.len();
        let (own, later) = marks.split_at(marks.partition_point(|mark| mark.field.start < end));
        marked.push_str(&fitted_line(text, start..end, own, width));
        (start, marks) = (end, later);
    }
    marked
}

/// Returns one line of a text with as many ranges as fit into `width`. A percentage always keeps its range,
/// and so does a line that must be wrapped anyway.
fn fitted_line(
    text: &str,
    line: std::ops::Range<usize>,
    marks: &[&Mark<'_>],
    width: usize,
) -> String {
    let part = |start: usize, end: usize| text.get(start..end).unwrap_or_default();
    let with_ranges_up_to = |longest: usize| {
        let (mut marked, mut copied) = (String::new(), line.start);
        for mark in marks {
            let is_percentage = mark.field.kind == FieldKind::Percentage;
            let range =
                mark.range.as_deref().filter(|range| is_percentage || range.len() <= longest);
            marked.extend([part(copied, mark.field.start), range.unwrap_or(mark.without_range())]);
            copied = mark.end();
        }
        marked + part(copied, line.end)
    };
    let mut lengths: Vec<_> = marks.iter().flat_map(|mark| &mark.range).map(String::len).collect();
    lengths.sort_unstable();
    lengths.dedup();
    let mut drafts = lengths.into_iter().rev().chain([0]).map(with_ranges_up_to);
    let fitting = drafts.find(|draft| width_of(draft.trim_end()) <= width);
    fitting.unwrap_or_else(|| with_ranges_up_to(usize::MAX))
}
