//! HTML for the tables of the reading commands.

use maud::{Html, html};

use crate::{
    drawing::tone_class,
    output::table::{Align, Cell, Table, Tone},
};

/// Returns a table as HTML. A table without a header becomes a list of names and values.
pub(super) fn table(table: &Table) -> Html {
    if table.rows.is_empty() {
        return html! { p class="none" { (table.empty.as_deref().unwrap_or("nothing")) } };
    }
    if !table.has_header() {
        return pairs(table);
    }
    let class = |index: usize| {
        let column = table.columns.get(index);
        column.filter(|column| column.align == Align::Right).map(|_| "n")
    };
    html! {
        div class="wide" tabindex="0" role="group" aria-label="Table" {
            table {
                thead { tr {
                    @for (index, column) in table.columns.iter().enumerate() {
                        th scope="col" class=[class(index)] { (head(column.name)) }
                    }
                } }
                tbody {
                    @for row in &table.rows { tr {
                        @for (index, cell) in row.iter().enumerate() {
                            td class=[class(index)] { (value(cell)) }
                        }
                    } }
                }
            }
        }
    }
}

fn pairs(table: &Table) -> Html {
    html! {
        dl class="pairs" {
            @for row in &table.rows {
                @if let [name, rest @ ..] = row.as_slice() {
                    dt { (name.text) }
                    dd { @for cell in rest { (value(cell)) } }
                }
            }
        }
    }
}

/// Returns a column's name with only its first letter in upper case, except for `RTT`.
fn head(name: &str) -> String {
    if name == "RTT" {
        return name.to_owned();
    }
    let mut letters = name.chars();
    let first: String = letters.by_ref().take(1).collect();
    first + &letters.as_str().to_lowercase()
}

fn value(cell: &Cell) -> Html {
    if cell.tone == Tone::Plain {
        return html! { (cell.text) };
    }
    html! { span class=(tone_class(cell.tone)) { (cell.text) } }
}
