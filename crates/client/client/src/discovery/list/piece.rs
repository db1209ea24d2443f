//! The content of a list without its comments, in the same form for all formats.

use std::ops::ControlFlow;

/// The receiver of the pieces of a list, which may end the walk with a result.
pub(super) type Visit<'a, B> = &'a mut dyn FnMut(Piece<'_>) -> ControlFlow<B>;

/// A part of a list. Each cell is between a start and its end.
pub(super) enum Piece<'a> {
    /// The start of a row of a table, or of an object.
    Row,
    /// The start of a list in JSON or YAML.
    List,
    End,
    Cell(Cell<'a>),
}

/// A cell of a table, or a key or value.
pub(super) struct Cell<'a> {
    pub(super) text: &'a str,
    pub(super) line: usize,
    /// The number of the cell in its row, or in JSON and YAML that of its first character. From 1.
    pub(super) column: usize,
    pub(super) role: Role<'a>,
}

#[derive(Clone, Copy)]
pub(super) enum Role<'a> {
    /// A header or key.
    Label,
    /// Any other text, with its header or key.
    Value(Option<&'a str>),
}
