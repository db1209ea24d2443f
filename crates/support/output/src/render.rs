//! Draws tables as text, with their widths and colours.

use comfy_table::{
    Attribute, CellAlignment, Color, ColumnConstraint, ContentArrangement, Row, Width, presets,
};

use crate::{
    screen::Screen,
    table::{Align, Cell, Column, Room, Table, Tone},
};

/// The number of blanks between columns.
const GAP: u16 = 2;
/// The length up to which words are kept whole. It is enough for ids and most host names.
const WORD_MAX: u16 = 48;
/// The width that wrapped text needs to be readable.
const WRAPPED_MIN: u16 = 16;

/// Formats a table as text. Every line ends with a newline.
///
/// If the table is too wide, optional columns are left out, starting with the rightmost. If it is
/// still too wide, texts are wrapped. A table with columns of [`Room::IfWordsFit`] keeps its words whole.
pub fn table(table: &Table, screen: Screen) -> String {
    let mut shown: Vec<Shown<'_>> = table
        .columns
        .iter()
        .enumerate()
        .map(|(index, column)| Shown::of(table, index, column))
        .collect();
    if let Some(width) = screen.width {
        leave_out(&mut shown, Room::IfWide, width, Shown::natural_width);
        leave_out(&mut shown, Room::IfWordsFit, width, Shown::readable_width);
        if table.columns.iter().any(|column| column.room == Room::IfWordsFit) {
            share(&mut shown, width);
        }
    }
    lines(&draw(table, &shown, screen))
}

/// A column that is drawn, with the widths of its content.
struct Shown<'a> {
    /// Its position in the table.
    index: usize,
    column: &'a Column,
    /// The width of its longest text.
    text: u16,
    /// The width of its longest word that is kept whole.
    word: u16,
    /// The width that it gets. If `None`, the library chooses it, and may break words.
    fixed: Option<u16>,
}

impl<'a> Shown<'a> {
    fn of(table: &Table, index: usize, column: &'a Column) -> Self {
        let cells = table.rows.iter().filter_map(|row| row.get(index));
        let texts = cells.map(|cell| cell.text.as_str()).chain([column.name]);
        let width = |text: &str| u16::try_from(text.chars().count()).unwrap_or(u16::MAX);
        let text = texts.clone().map(width).max().unwrap_or_default();
        let word = texts.flat_map(|text| text.split(' ')).map(width).max().unwrap_or_default();
        Self { index, column, text, word: word.min(WORD_MAX), fixed: None }
    }

    /// Returns the width that the column takes if there is room.
    fn natural_width(&self) -> u16 {
        self.column.width_max.map_or(self.text, |most| self.text.min(most))
    }

    /// Returns the least width at which the column has whole words, and is not a narrow strip.
    fn readable_width(&self) -> u16 {
        self.natural_width().min(WRAPPED_MIN).max(self.word)
    }
}

/// Removes columns with this condition, from the right, until the others fit.
fn leave_out<'a>(
    shown: &mut Vec<Shown<'a>>,
    room: Room,
    width: u16,
    needed: fn(&Shown<'a>) -> u16,
) {
    while total(shown, needed) > width.into()
        && let Some(last) = shown.iter().rposition(|shown| shown.column.room == room)
    {
        shown.remove(last);
    }
}

/// Shares the width among the columns: first for whole words, then for whole texts. The narrowest
/// column grows first, so the longest words are broken if any must be.
fn share<'a>(shown: &mut [Shown<'a>], width: u16) {
    let mut left = u64::from(width).saturating_sub(total(shown, |_| 1));
    for column in shown.iter_mut() {
        column.fixed = Some(1);
    }
    let goals: [fn(&Shown<'a>) -> u16; 2] = [|column| column.word, Shown::natural_width];
    for goal in goals {
        while left > 0
            && let Some(narrowest) = shown
                .iter_mut()
                .filter(|column| column.fixed < Some(goal(column)))
                .min_by_key(|column| column.fixed)
        {
            narrowest.fixed = narrowest.fixed.map(|fixed| fixed + 1);
            left -= 1;
        }
    }
}

/// Returns the width of a table whose columns have these widths.
fn total<'a>(shown: &[Shown<'a>], width: impl Fn(&Shown<'a>) -> u16) -> u64 {
    let with_gaps = shown.iter().map(|column| u64::from(width(column)) + u64::from(GAP));
    with_gaps.sum::<u64>().saturating_sub(GAP.into())
}

fn lines(drawn: &comfy_table::Table) -> String {
    drawn.trim_fmt().lines().flat_map(|line| [line.trim_end(), "\n"]).collect()
}

fn draw(table: &Table, shown: &[Shown<'_>], screen: Screen) -> comfy_table::Table {
    let mut drawn = comfy_table::Table::new();
    drawn.load_style(presets::NOTHING);
    if screen.colour {
        drawn.enforce_styling().style_text_only();
    } else {
        drawn.force_no_tty();
    }
    if let Some(width) = screen.width {
        drawn.set_width(width).set_content_arrangement(ContentArrangement::Dynamic);
    }
    if table.has_header() {
        drawn.set_header(shown.iter().map(|shown| header(shown.column, screen)));
    }
    for row in &table.rows {
        let cells = shown.iter().filter_map(|shown| row.get(shown.index));
        let mut drawn_row = Row::from(cells.map(|cell| paint(cell, screen)));
        if let Some(lines) = table.lines_max {
            drawn_row.max_height(lines);
        }
        drawn.add_row(drawn_row);
    }
    style_columns(&mut drawn, shown);
    drawn
}

fn style_columns(drawn: &mut comfy_table::Table, shown: &[Shown<'_>]) {
    let last = shown.len().saturating_sub(1);
    for (place, (target, shown)) in drawn.column_iter_mut().zip(shown).enumerate() {
        let Shown { column, fixed, .. } = *shown;
        let gap = if place == last { 0 } else { GAP };
        target.set_padding((0, gap));
        if let Some(fixed) = fixed {
            target.set_constraint(ColumnConstraint::Absolute(Width::Fixed(
                fixed.saturating_add(gap),
            )));
        } else if let Some(most) = column.width_max {
            target.set_constraint(ColumnConstraint::UpperBoundary(Width::Fixed(most + gap)));
        }
        target.set_cell_alignment(match column.align {
            Align::Left => CellAlignment::Left,
            Align::Right => CellAlignment::Right,
        });
    }
}

fn header(column: &Column, screen: Screen) -> comfy_table::Cell {
    let cell = comfy_table::Cell::new(column.name);
    if screen.colour { cell.add_attribute(Attribute::Bold) } else { cell }
}

fn paint(cell: &Cell, screen: Screen) -> comfy_table::Cell {
    let text = comfy_table::Cell::new(&cell.text);
    let colour = match cell.tone {
        Tone::Plain => return text,
        Tone::Good => Color::DarkGreen,
        Tone::Warning => Color::DarkYellow,
        Tone::Problem => Color::DarkRed,
    };
    if screen.colour { text.fg(colour) } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: Screen = Screen { width: Some(20), colour: false };

    fn sample() -> Table {
        let columns =
            vec![Column::words("NAME"), Column::numbers("COST"), Column::words("WHERE").if_wide()];
        let mut table = Table::new(columns);
        table.rows.push(vec!["eu-1".into(), 7.into(), "eu-1.example.net:7440".into()]);
        table
    }

    #[test]
    fn a_column_that_needs_room_goes_before_anything_is_wrapped() {
        assert_eq!(super::table(&sample(), PLAIN), "NAME  COST\neu-1     7\n");
    }

    #[test]
    fn every_column_is_shown_where_there_is_room() {
        let wide = Screen { width: Some(60), ..PLAIN };
        let shown = "NAME  COST  WHERE\neu-1     7  eu-1.example.net:7440\n";
        assert_eq!(super::table(&sample(), wide), shown);
        assert_eq!(super::table(&sample(), Screen { width: None, ..PLAIN }), shown);
    }

    #[test]
    fn columns_are_left_out_before_a_word_is_broken() {
        let columns =
            vec![Column::words("ID"), Column::words("WHO").if_words_fit(), Column::words("WHY")];
        let row = vec!["8ac1f2d34b".into(), "alice".into(), "it is too late".into()];
        let table = Table::new(columns).with_rows([row]);
        assert_eq!(
            super::table(&table, PLAIN),
            "ID          WHY\n8ac1f2d34b  it is\n            too late\n"
        );
        let wider = super::table(&table, Screen { width: Some(33), ..PLAIN });
        assert!(wider.ends_with("8ac1f2d34b  alice  it is too late\n"), "{wider}");
    }

    #[test]
    fn a_long_text_is_cut_after_the_limit_of_the_table() {
        let mut table = Table::new(vec![Column::words("NOTES")]).cut_after(1);
        table.rows.push(vec!["a text of more than twenty characters".into()]);
        assert_eq!(super::table(&table, PLAIN), "NOTES\na text of more than…\n");
    }

    #[test]
    fn colours_appear_only_where_they_are_wanted() {
        let mut table = Table::pairs(vec![("state", Cell::from("up").tone(Tone::Good))]);
        assert_eq!(super::table(&table, PLAIN), "state  up\n");
        let coloured = super::table(&table, Screen { colour: true, ..PLAIN });
        assert!(coloured.contains("\u{1b}["), "{coloured:?}");
        table.rows.clear();
        assert_eq!(super::table(&table, PLAIN), "");
    }
}
