//! The label of a row that sums up others.

use antiphon_output::human;

use super::excerpt::LongValue;
use super::layout::{BELOW, Layout};
use super::lines::{INDENT, pad, width_of};
use super::row::Start;

/// The part of their labels that rows must share to be summed up.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Kind<'g> {
    /// The value in the first column.
    Value(&'g str),
    /// The label of nodes without values.
    Failure(&'static str),
    /// Nothing, because even the values in the first column are too many.
    AnyValue,
}

/// The label of a row that stands for several, such as `disabled (15 messages)`.
#[derive(Clone, Copy)]
pub(super) struct Summary<'g> {
    pub(super) kind: Kind<'g>,
    pub(super) rows: usize,
    /// True if other rows of this kind are shown.
    pub(super) is_rest: bool,
}

impl<'g> Summary<'g> {
    /// Returns the label, however wide it is.
    pub(super) fn label(self, layout: &Layout<'_>) -> String {
        let shared = self.shared(layout).unwrap_or_else(|| BELOW.to_owned());
        // Without the name of its column, `0 (297 variants)` would read like a number of nodes.
        let column = layout.columns.first().filter(|_| shared.parse::<i64>().is_ok());
        let name = column.map_or("", |column| &column.name);
        let label = format!("{name} {shared} {}", self.remark(layout));
        label.trim_start().to_owned()
    }

    /// Returns the label within its column. Adds what does not fit to `below`.
    pub(super) fn fitted_label<'a>(self, layout: &'a Layout<'_>, below: &mut Start<'a>) -> String
    where
        'g: 'a,
    {
        below.text.is_cut = true;
        let shared = self.shared(layout);
        if let (None, Kind::Value(text), Some(column)) =
            (&shared, self.kind, layout.columns.first())
        {
            below.long_values.push(LongValue { name: Some(&column.name), text, wording: "" });
        }
        let shared = shared.unwrap_or_else(|| BELOW.to_owned());
        let short =
            format!("{shared} ({} {})", self.rows, if self.is_rest { "more" } else { "rows" });
        let mut labels = [self.label(layout), short].into_iter();
        let label =
            labels.find(|label| width_of(label) <= layout.label_width).unwrap_or_else(|| {
                below.text.lines.push(format!("{INDENT}{}", self.remark(layout)));
                shared
            });
        let label = pad(&label, layout.label_width);
        match self.kind {
            Kind::Value(_) => label,
            Kind::Failure(_) | Kind::AnyValue => layout.style.yellow(&label),
        }
    }

    /// Returns what the rows share, unless it is too long for the first column.
    fn shared(self, layout: &Layout<'_>) -> Option<String> {
        match self.kind {
            Kind::Value(value) => layout.cell(0, value),
            Kind::Failure(label) => Some(label.to_owned()),
            Kind::AnyValue => Some(String::new()),
        }
    }

    fn remark(self, layout: &Layout<'_>) -> String {
        let noun = match (self.kind, layout.columns.get(1)) {
            (Kind::Failure(_), _) => "reason",
            (Kind::AnyValue, _) => "other value",
            (Kind::Value(_), Some(column)) if column.name.ends_with("message") => "message",
            (Kind::Value(_), _) => "variant",
        };
        let more = if self.is_rest { "more " } else { "" };
        format!("({})", human::count(self.rows as u64, &format!("{more}{noun}")))
    }
}
