//! Searches a list of nodes to spare for names that its reader has not taken for entries.
//!
//! Labels cannot show which columns hold nodes: `Host` may be the hypervisor of the machine under
//! `VM Name`. So each word of the list is compared with the nodes that would act.

use std::collections::HashSet;
use std::ops::ControlFlow;

use antiphon_wire::Identity;

use super::piece::{Cell, Piece, Role};
use super::row::{Label, words};
use super::spellings::{ROW_NAMES_MAX, Spellings, is_abbreviation};
use super::{BYTE_ORDER_MARK, ListFormat, Syntax, documents, is_full_name, table};
use crate::text::cut;

/// The limit for mentions that wait for the end of their row. Beyond it, the first one counts.
const PENDING_MAX: usize = 1_000;

/// The length to which a word or label in a message is cut.
const SHOWN_CHARACTERS_MAX: usize = 255;

/// The text of a list that has more than names. It is parsed again for each search, because its
/// words would take many times the memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ListText {
    pub(super) text: String,
    pub(super) format: ListFormat,
}

/// A word that a search has found, with its place.
struct Mention<T> {
    word: String,
    line: usize,
    column: usize,
    label: Option<String>,
    meaning: T,
}

/// A row or list whose end was not reached.
struct Open<T> {
    is_row: bool,
    /// The names of spared nodes in the row. Limit: [`ROW_NAMES_MAX`].
    spared: Vec<String>,
    /// Limit: [`PENDING_MAX`].
    pending: Vec<Mention<T>>,
}

impl ListText {
    /// Checks that no word names a node that would act. Words in `spared` mean exactly those nodes.
    ///
    /// # Errors
    /// Returns the place of such a word, and how to go on.
    pub(super) fn check(
        &self,
        spared: &HashSet<&str>,
        acting: &Spellings<'_>,
    ) -> Result<(), String> {
        let node_of = |word: &str, _: Role<'_>| {
            // `10` is not the short name of `10.0.0.1`.
            let has_short_name = |node: &Identity| node.as_str().contains(char::is_alphabetic);
            acting.similar_to(word).filter(|node| has_short_name(node) || node.as_str() == word)
        };
        let is_certain = |word: &str, node: &&Identity| node.as_str().eq_ignore_ascii_case(word);
        self.find(spared, node_of, is_certain).map_or(Ok(()), |it| Err(self.describe(&it)))
    }

    /// Returns the first word that is not in `spared`, and looks like the name of a host.
    pub(super) fn first_host_name(&self, spared: &HashSet<&str>) -> Option<String> {
        let host = |word: &str, role: Role<'_>| is_like_host(word, role).then_some(());
        self.find(spared, host, |_, ()| false).map(|mention| mention.word)
    }

    /// Returns the first word that has a meaning. Unless that is certain, the word may instead be the
    /// short name of its row's node: beside `db1.eu.example.net`, `db1` is not `db1.us.example.net`.
    fn find<T>(
        &self,
        spared: &HashSet<&str>,
        meaning_of: impl Fn(&str, Role<'_>) -> Option<T>,
        is_certain: impl Fn(&str, &T) -> bool,
    ) -> Option<Mention<T>> {
        let mut open: Vec<Open<T>> = Vec::new();
        let mut visit = |piece: Piece<'_>| {
            match piece {
                Piece::Row | Piece::List => {
                    let is_row = matches!(piece, Piece::Row);
                    open.push(Open { is_row, spared: Vec::new(), pending: Vec::new() });
                }
                Piece::Cell(cell) => {
                    if let Some(row) = open.last_mut() {
                        row.add_cell(&cell, spared, &meaning_of)?;
                    }
                }
                Piece::End => end_row(&mut open, &is_certain)?,
            }
            ControlFlow::Continue(())
        };
        let found = match self.syntax() {
            Syntax::Table => table::visit(self.content(), self.format, &mut visit),
            Syntax::Documents => documents::visit(self.content(), &mut visit),
        };
        found.break_value()
    }

    fn content(&self) -> &str {
        self.text.trim_start_matches(BYTE_ORDER_MARK)
    }

    fn syntax(&self) -> Syntax {
        Syntax::of(self.content(), self.format)
    }

    fn describe(&self, mention: &Mention<&Identity>) -> String {
        let Mention { word, line, column, label, meaning: node } = mention;
        let label = label.as_ref().map(|label| format!(" ({label})")).unwrap_or_default();
        let name = if word == node.as_str() {
            format!("names {node}, which")
        } else {
            format!("has {word}, and {node}")
        };
        let steps = match self.syntax() {
            Syntax::Table => {
                "list that node, or give the column the header hostname; to run the action there, remove that column"
            }
            Syntax::Documents => {
                "list that node; to run the action there, remove that key or value"
            }
        };
        format!(
            "line {line}, column {column}{label} {name} would not be left out; to exclude it, {steps}"
        )
    }
}

impl<T> Open<T> {
    fn add_cell(
        &mut self,
        cell: &Cell<'_>,
        spared: &HashSet<&str>,
        meaning_of: impl Fn(&str, Role<'_>) -> Option<T>,
    ) -> ControlFlow<Mention<T>> {
        let Cell { text, line, column, role } = *cell;
        let label = match role {
            Role::Label if Label::is_only_label(text) => return ControlFlow::Continue(()),
            Role::Label => None,
            Role::Value(label) => label.filter(|label| !label.is_empty()),
        };
        // Dashes and underscores also make arrows and emphasis, as in `db1->db2`.
        for word in words(text).map(|word| word.trim_matches(['-', '_', '.'])) {
            if spared.contains(word) {
                if self.is_row && self.spared.len() < ROW_NAMES_MAX {
                    self.spared.push(word.to_owned());
                }
            } else if let Some(meaning) = meaning_of(word, role) {
                let word = cut(word, SHOWN_CHARACTERS_MAX);
                let label = label.map(|label| cut(label, SHOWN_CHARACTERS_MAX));
                self.add(Mention { word, line, column, label, meaning })?;
            }
        }
        ControlFlow::Continue(())
    }

    fn add(&mut self, mention: Mention<T>) -> ControlFlow<Mention<T>> {
        self.pending.push(mention);
        if self.pending.len() > PENDING_MAX {
            return ControlFlow::Break(self.pending.swap_remove(0));
        }
        ControlFlow::Continue(())
    }
}

/// Ends the innermost row or list. Breaks with a mention that no name of its row explains.
fn end_row<T>(
    open: &mut Vec<Open<T>>,
    is_certain: impl Fn(&str, &T) -> bool,
) -> ControlFlow<Mention<T>> {
    let Some(Open { spared, pending, .. }) = open.pop() else { return ControlFlow::Continue(()) };
    let mut unexplained = pending.into_iter().filter(|Mention { word, meaning, .. }| {
        let is_meant =
            |name: &String| name.eq_ignore_ascii_case(word) || is_abbreviation(word, name);
        is_certain(word, meaning) || !spared.iter().any(is_meant)
    });
    match open.last_mut() {
        // An object without a name, such as that of the facts, describes the node of the one around it.
        Some(outer) if spared.is_empty() => unexplained.try_for_each(|mention| outer.add(mention)),
        Some(_) | None => unexplained.next().map_or(ControlFlow::Continue(()), ControlFlow::Break),
    }
}

/// Returns true for a full host name, for a short one with a digit, and for a word under a label such
/// as `Standby host`.
fn is_like_host(word: &str, role: Role<'_>) -> bool {
    if !word.starts_with(char::is_alphabetic) {
        // Sizes and times have dots and letters too, as in `1.5GB`.
        let domain = word.rsplit('.').next().unwrap_or_default();
        return is_full_name(word) && domain.chars().all(char::is_alphabetic);
    }
    let Role::Value(label) = role else { return is_full_name(word) };
    is_full_name(word)
        || word.contains(char::is_numeric)
        || label.and_then(Label::of).is_some_and(|label| label != Label::Name)
}

#[cfg(test)]
mod tests;
