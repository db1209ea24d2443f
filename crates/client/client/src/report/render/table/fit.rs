//! Fits the table on a screen: first shortens names and values, then merges rows of the same shape, and
//! finally sums up rows.

use super::excerpt::{self, Agreements};
use super::layout::Layout;
use super::lines::{self, Text};
use super::pattern::Patterns;
use super::row::{Detail, MESSAGE, Row};
use super::shape::{LEGEND, Majority, Shape, Wordings};
use super::summary::{Planned, SummedUp, sum_up};
use super::{Form, Rows, Table, notes};
use crate::replies::grouping::Groups;

/// The last note of a table that leaves something out. It does not advise to repeat the command, which
/// may have changed the nodes.
pub(super) const SHORTENED: &str =
    "Shortened to fit the screen. In a pipe, --group prints the whole table";
/// The same if the command has printed the whole table too.
const SHORTENED_COPY: &str = "Shortened to fit the screen. Scroll up for the whole table";

/// The amounts of detail, from the most to the least.
const DETAILS: [Detail; 5] = [
    Detail { name_lines: 6, value_lines: 20 },
    Detail { name_lines: 3, value_lines: 8 },
    Detail { name_lines: 2, value_lines: 4 },
    Detail { name_lines: 1, value_lines: 2 },
    Detail::LEAST,
];

/// The lines that the commonest failure keeps of its message, in a table of at least [`ROOMY`] lines.
const FAILURE_LINES: usize = 3;
const ROOMY: usize = 12;

/// The groups, and the space for their table.
#[derive(Clone, Copy)]
pub(super) struct Screen<'g> {
    pub(super) groups: &'g Groups<'g>,
    pub(super) form: Form,
    pub(super) width: usize,
    pub(super) lines: usize,
}

/// One choice of rows for the screen.
struct Draft<'d, 'g> {
    screen: Screen<'d>,
    rows: &'d Rows<'g>,
    layout: Layout<'d>,
    agreements: Agreements<'d>,
    has_marks: bool,
}

impl<'g> Screen<'g> {
    pub(super) fn table(self, mut rows: Rows<'g>) -> Table {
        let layout = Layout::new(self.groups, &rows, self.width, self.form);
        let texts = Patterns::of_values(&layout, &mut rows.values);
        self.pin_commonest_failure(&mut rows);
        let agreements = Agreements { texts: &texts, wordings: &Patterns::default() };
        let exact = Draft { screen: self, rows: &rows, layout, agreements, has_marks: false };
        let fitting = exact.with_all_rows().or_else(|| self.with_shapes(&rows, &texts));
        fitting.unwrap_or_else(|| exact.summed_up())
    }

    /// Returns the table with rows of the same shape merged, or `None` if there are no such rows.
    fn with_shapes(self, rows: &Rows<'g>, texts: &Patterns<'_>) -> Option<Table> {
        let values = Wordings::of(&rows.values, self.groups.columns.iter().map(String::as_str));
        let failures = Wordings::of(&rows.failures, [MESSAGE].into_iter());
        let room = excerpt::text_width(self.width);
        if values.count() + failures.count() < self.lines {
            let [of_values, of_failures] =
                [&values, &failures].map(|wordings| wordings.shapes(Majority::Simple, room));
            let both = [of_values.as_deref(), of_failures.as_deref()];
            // A few values may fit as they are once many failures are merged, or the other way round.
            let longer = match both {
                [Some(_), Some(_)] if rows.values.len() > rows.failures.len() => [both[0], None],
                [Some(_), Some(_)] => [None, both[1]],
                _ => [None, None],
            };
            let fitting = [longer, both]
                .into_iter()
                .find_map(|shapes| self.shaped(rows, shapes, texts, |draft| draft.with_all_rows()));
            if fitting.is_some() {
                return fitting;
            }
        }
        let shapes = [&values, &failures].map(|it| it.shapes(Majority::NineInTen, room));
        self.shaped(rows, shapes.each_ref().map(Option::as_deref), texts, |draft| {
            Some(draft.with_all_rows().unwrap_or_else(|| draft.summed_up()))
        })
    }

    /// Replaces the values and the failures with their shapes, and lets `print` make a table of that.
    fn shaped(
        self,
        rows: &Rows<'g>,
        [values, failures]: [Option<&[Shape<'_, 'g>]>; 2],
        texts: &Patterns<'_>,
        print: impl Fn(Draft<'_, '_>) -> Option<Table>,
    ) -> Option<Table> {
        fn rows_of<'r>(shapes: Option<&'r [Shape<'_, '_>]>, rows: &'r [Row<'_>]) -> Vec<Row<'r>> {
            match shapes {
                Some(shapes) => shapes.iter().map(Shape::row).collect(),
                None => rows.iter().map(Row::borrowed).collect(),
            }
        }
        values.or(failures)?;
        let mut rows = Rows {
            values: rows_of(values, &rows.values),
            counted: rows_of(None, &rows.counted),
            failures: rows_of(failures, &rows.failures),
            gaps: rows_of(None, &rows.gaps),
        };
        rows.arrange();
        self.pin_commonest_failure(&mut rows);
        let layout = Layout::new(self.groups, &rows, self.width, self.form);
        let wordings = Patterns::of_wordings(&layout, &rows.values);
        let agreements = Agreements { texts, wordings: &wordings };
        print(Draft { screen: self, rows: &rows, layout, agreements, has_marks: true })
    }

    /// Marks the row that must not be summed up. Nodes that were not run, or whose result is unknown, only
    /// count if none has failed.
    fn pin_commonest_failure(self, rows: &mut Rows<'_>) {
        let first_column = self.groups.columns.first().map(String::as_str);
        let is_failed = |row: &&mut Row<'_>| match first_column {
            Some("exitcode") => !matches!(row.value(0), "0" | ""),
            Some(_) | None => self.groups.result_column == Some(0) && row.value(0) == "failed",
        };
        // The output of a command is worth fewer lines than a message, because it has two streams.
        let value = rows.values.iter_mut().find(is_failed).map(|row| (true, row, 1));
        let lines = if self.lines >= ROOMY { FAILURE_LINES } else { 1 };
        let failures = rows.failures.iter_mut().map(|row| (row.has_failed(), row, lines));
        let candidates = failures.chain(value).rev();
        if let Some((_, row, lines)) =
            candidates.max_by_key(|(has_failed, row, _)| (*has_failed, row.members.count()))
        {
            row.pinned_lines = Some(lines);
        }
    }
}

impl Draft<'_, '_> {
    /// Returns the table with all rows, if they fit.
    fn with_all_rows(&self) -> Option<Table> {
        let height = self.height();
        if self.rows.all().nth(height).is_some() {
            return None;
        }
        let rows: Vec<_> = self.rows.all().collect();
        let text = self.texts(&rows, &DETAILS).find(|text| self.fits(text, height))?;
        Some(self.table(text))
    }

    fn summed_up(mut self) -> Table {
        let first_height = self.height();
        let odd_nodes = self.agreements.texts.totals(&self.rows.values, self.layout.width);
        let reserved = self.note_on_cut().len() + usize::from(odd_nodes.is_some());
        let mut summed_up =
            sum_up(self.rows, &mut self.layout, first_height.saturating_sub(reserved));
        // Wider labels may have moved the common domain from its heading into a note.
        let height = self.height();
        if height < first_height {
            summed_up = sum_up(self.rows, &mut self.layout, height.saturating_sub(reserved));
        }
        let SummedUp { rows: planned, totals } = summed_up;
        let rows: Vec<_> = planned.iter().map(Planned::row).collect();
        let totals: Vec<_> = totals.into_iter().chain(odd_nodes).collect();
        let height = height.saturating_sub(totals.len());
        let fitting = self.texts(&rows, &DETAILS).find(|text| self.fits(text, height));
        let bare = || self.texts(&rows, &[Detail::BARE]).next();
        let mut lines = fitting.or_else(bare).unwrap_or_default().lines;
        lines.extend(totals);
        self.table(Text { lines, is_cut: true })
    }

    /// Returns the lines of the rows with each amount of detail.
    fn texts<'a>(
        &'a self,
        rows: &'a [&Row<'_>],
        details: &'a [Detail],
    ) -> impl Iterator<Item = Text> {
        let layout = &self.layout;
        let long_values = rows.iter().map(|row| row.start(layout, Detail::BARE).long_values);
        let excerpts = excerpt::compare(long_values.collect(), self.agreements, layout.width);
        details.iter().map(move |detail| {
            let mut text = Text { lines: Vec::new(), is_cut: self.has_marks };
            for (row, excerpts) in rows.iter().zip(&excerpts) {
                text.append(row.start(layout, *detail).text);
                for excerpt in excerpts {
                    text.append(excerpt.text(layout.width, row.value_lines(*detail)));
                }
            }
            text
        })
    }

    /// Returns the number of lines between the header and the notes.
    fn height(&self) -> usize {
        self.screen.lines.saturating_sub(1 + self.notes().len())
    }

    fn fits(&self, text: &Text, height: usize) -> bool {
        text.lines.len() + usize::from(text.is_cut) * self.note_on_cut().len() <= height
    }

    fn notes(&self) -> Vec<String> {
        let mut notes = notes(self.screen.groups, &self.layout);
        notes.extend(self.has_marks.then(|| LEGEND.to_owned()));
        notes
    }

    fn note_on_cut(&self) -> Vec<String> {
        let mut note = Vec::new();
        let text = if self.screen.form.follows_whole { SHORTENED_COPY } else { SHORTENED };
        lines::wrap(text, self.layout.width, &mut note);
        note
    }

    fn table(&self, Text { mut lines, is_cut }: Text) -> Table {
        lines.extend(self.notes());
        lines.extend(is_cut.then(|| self.note_on_cut()).into_iter().flatten());
        Table { is_cut, ..Table::new(&self.layout, lines) }
    }
}
